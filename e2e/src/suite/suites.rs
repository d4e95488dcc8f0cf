//! The suites of the runner: how each lists and runs its tests.
//!
//! **Invariant:** each has a row in `dev/xtask/src/test/catalogue.rs` too, which says when it runs. A test there
//! checks that.

use super::archive::retention;
use super::differential::listed::Extent;
use super::runner::Draw::{OfName, OfSeed, OnlyThreads};
use super::runner::{List, Suite};
use super::table::names;
use super::{
    admin_java, archive, arm64, clients, console, differential, durability, failover, first_run,
    formats, kill, laptop, large, lifecycle, lite, lite_limits, long, manual, migration, order,
    outages, quotas, security, sql, stalls, stuck, swap, unnoticed,
};
use crate::kubernetes::{self, Set};

const BINARY_TESTS: &str = "SyncSendTest,BatchSendTest,PushConsumerTest,LitePullConsumerTest,RetryDeadLetterTest,TagsTest,PropertiesTest";
const BINARY_HEADERS: &[&str] = &["-Drocketmq.serialize.type=ROCKETMQ"];
const NO_TESTS: List = || Ok(Vec::new());

#[rustfmt::skip]
pub(super) const SUITES: &[Suite] = &[
    Suite::new("java", "The official Java client, JSON headers",
        |it| clients::java(it.against, it.only.unwrap_or("rmq.e2e.clients.*Test"), &[], it.log)).draws(OnlyThreads).any_server(),
    Suite::new("java-binary", "A part of the Java suite with binary headers",
        |it| clients::java(it.against, it.only.unwrap_or(BINARY_TESTS), BINARY_HEADERS, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("mqadmin", "The official mqadmin",
        |it| clients::java(it.against, it.only.unwrap_or("rmq.e2e.mqadmin.*Test"), &[], it.log)).draws(OnlyThreads).any_server(),
    Suite::new("admin-java", "`rocketmq admin` against the Java server, whatever `--against` says",
        |it| admin_java::run(it.chosen, it.log))
        .lists(|| Ok(admin_java::tests())).any_server(),
    Suite::new("sql", "The SQL92 selector against Java's classes, without a server",
        |it| sql::run(it.rounds, it.log)).any_server(),
    Suite::new("differential", "Every remoting request and its variations, sent to our broker and to Java's 5.5 and 4.9",
        |it| Ok(differential::remoting::run(Extent::Whole, it.only, it.log))).any_server(),
    Suite::new("differential-sample", "The same with variations of only the requests that clients send",
        |it| Ok(differential::remoting::run(Extent::Sample, it.only, it.log))).any_server(),
    Suite::new("go", "The official Go client",
        |it| clients::go(it.against, it.only, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("java-grpc", "The official Java client of gRPC",
        |it| clients::java_grpc(it.against, it.only, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("python-grpc", "The official Python client of gRPC",
        |it| clients::python_grpc(it.against, it.only, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("node-grpc", "The official Node client of gRPC",
        |it| clients::node_grpc(it.against, it.only, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("go-grpc", "The official Go client of gRPC",
        |it| clients::go_grpc(it.against, it.only, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("rust-grpc", "The official Rust client of gRPC",
        |it| clients::rust_grpc(it.against, it.only, it.log)).draws(OnlyThreads).any_server(),
    Suite::new("differential-grpc", "Every gRPC method, valid and varied, beside Java's proxy, whatever `--against` says",
        |it| differential::grpc::run(it.chosen, it.log))
        .lists(differential::grpc::tests).any_server(),
    Suite::new("lite-limits", "The expiry of lite topics, a broker's limits on them, and their permissions",
        |it| lite_limits::run(it.against, it.only, it.log)).any_server(),
    Suite::new("security", "The Java clients with right and wrong credentials, with and without TLS",
        |it| security::run(it.chosen, it.log))
        .lists(|| Ok(security::tests())),
    Suite::new("security-others", "The same with every other official client and tool, and a secured group with a Java broker",
        |it| security::run(it.chosen, it.log))
        .lists(|| Ok(security::other_tests())),
    Suite::new("first-run", "The release archive and the client examples, against our server whatever `--against` says",
        |it| Ok(first_run::run(it.chosen)))
        .lists(|| Ok(names(&first_run::TESTS))).any_server(),
    Suite::new("laptop", "The recipes for Compose and Testcontainers",
        |it| laptop::run(it.chosen))
        .lists(|| Ok(laptop::tests())),
    Suite::new("manual", "The commands of the manual's tutorials and everyday tasks, as they are written",
        |it| manual::run(it.chosen))
        .lists(manual::tests),
    Suite::new("console", "The web console and the manual's site in headless Chromium, against our server whatever `--against` says",
        |it| console::run(it.only, it.log)).any_server(),
    Suite::new("swap", "Store folders handed between the Java broker and ours",
        |it| swap::run(it.against, it.chosen, it.log))
        .lists(|| Ok(swap::tests())).any_server(),
    Suite::new("swap-timers", "The same with pending timer messages",
        |it| swap::timers::run(it.against, it.chosen, it.log))
        .lists(|| Ok(swap::timers::tests())).any_server(),
    Suite::new("swap-transactions", "The same with open transactions",
        |it| swap::transactions::run(it.against, it.log)).any_server(),
    Suite::new("swap-light", "The same with light queues and lite topics",
        |it| swap::light::run(it.against, it.log)).any_server(),
    Suite::new("kill", "Our broker, killed at random moments under load",
        |it| kill::run(it.chosen, it.rounds))
        .lists(|| Ok(kill::tests())).draws(OfName),
    Suite::new("failover", "Groups with replicas, whose masters are killed, frozen and moved",
        |it| failover::run(it.chosen, it.rounds))
        .lists(|| Ok(names(failover::CASES))).draws(OfSeed),
    Suite::new("failover-network", "A group whose members and controllers are cut off from each other",
        |it| failover::network::run(it.chosen, it.rounds))
        .lists(|| Ok(failover::network::tests())).draws(OfName),
    Suite::new("failover-java", "The official Java client while masters are killed, frozen and moved",
        |it| failover::java::run(it.chosen))
        .lists(|| Ok(names(failover::java::CASES))).draws(OfName),
    Suite::new("unnoticed", "Official clients with default settings through switchovers, kills and a rolling restart",
        |it| unnoticed::run(it.chosen))
        .lists(|| Ok(unnoticed::tests())).draws(OfName),
    Suite::new("durability", "Groups whose volumes are damaged and whose controllers are lost, and a short random campaign",
        |it| Ok(durability::run(durability::CASES, it.chosen)))
        .lists(|| Ok(names(durability::CASES))).draws(OfName),
    Suite::new("stalls", "Slow and hung volumes, starved processes, partial links and wrong clocks",
        |it| Ok(stalls::run(it.chosen)))
        .lists(|| Ok(names(stalls::TESTS))).draws(OfName),
    Suite::new("large", "A large, old group through its life. It needs a release build",
        |it| large::life::run(it.chosen))
        .lists(|| Ok(names(large::life::PASSES))),
    Suite::new("long", "The production example for twenty minutes, and a planted leak that must fail such a run",
        |it| Ok(it.chosen.in_turn(long::TESTS, |(_, play)| play())))
        .lists(|| Ok(names(long::TESTS))),
    Suite::new("formats", "Stopped clusters and archives of every format, opened from stored folders",
        |it| formats::run(it.chosen))
        .lists(formats::tests).draws(OfName),
    Suite::new("upgrade", "A cluster of the last release, rolled to this code and back under timers, transactions and lite topics",
        |it| durability::upgrade::run(it.chosen))
        .lists(|| Ok(names(durability::upgrade::CASES))).draws(OfName),
    Suite::new("archive", "Clusters that archive to MinIO, Garage and a folder, and are lost and restored",
        |it| Ok(archive::run(archive::CORE, it.chosen)))
        .lists(|| Ok(names(archive::CORE))).draws(OfName),
    Suite::new("archive-others", "The same with every official client, Azurite, TLS, and a Java broker on a restored folder",
        |it| Ok(archive::run(archive::OTHERS, it.chosen)))
        .lists(|| Ok(names(archive::OTHERS))).draws(OfName),
    Suite::new("retention", "Topics that outlive the volumes, read from MinIO by official clients",
        |it| Ok(archive::run(retention::CORE, it.chosen)))
        .lists(|| Ok(names(retention::CORE))).draws(OfName),
    Suite::new("retention-others", "The same through an outage of the bucket that lasts a minute",
        |it| Ok(archive::run(retention::OTHERS, it.chosen)))
        .lists(|| Ok(names(retention::OTHERS))).draws(OfName),
    Suite::new("lifecycle", "A few short lives of a cluster: random changes, checked against a model",
        |it| lifecycle::run(lifecycle::usual()?, it.chosen))
        .lists(|| Ok(names(&lifecycle::usual()?))).any_server(),
    Suite::new("lifecycle-others", "The same with 1,000 changes, which cover every pair of changes",
        |it| lifecycle::run(lifecycle::others()?, it.chosen))
        .lists(|| Ok(names(&lifecycle::others()?))).any_server(),
    Suite::new("quotas", "Official clients under every kind of quota, on every path",
        |it| quotas::run(it.chosen))
        .lists(|| Ok(quotas::tests())).draws(OfName),
    Suite::new("stuck", "Each cause of a stuck consumer group, and healthy groups, with official clients",
        |it| stuck::run(it.chosen))
        .lists(|| Ok(stuck::tests())),
    Suite::new("outages", "Lost controllers under a real Prometheus, no open files or inodes left, and a volume that is mounted again",
        |it| Ok(outages::run(it.chosen)))
        .lists(|| Ok(names(outages::TESTS))),
    Suite::new("lite", "Lite topics through a kill, a switchover, a proxy restart, damage and quotas",
        |it| Ok(lite::run(it.chosen)))
        .lists(|| Ok(lite::tests())).draws(OfName),
    Suite::new("lite-others", "The same through more faults, their expiry and a restore",
        |it| Ok(lite::run_others(it.chosen)))
        .lists(|| Ok(names(lite::OTHERS))).draws(OfName),
    Suite::new("order", "Topics that keep their order, through changes of their queues, kills, an outage and an upgrade",
        |it| Ok(order::run(it.chosen)))
        .lists(|| Ok(names(order::TESTS))).draws(OfName),
    Suite::new("migrate", "A Java 4.9 master and slave that our group takes over from, under the official client",
        |it| Ok(migration::run(it.chosen)))
        .lists(|| Ok(migration::tests())),
    Suite::new("migrate-others", "The same from other releases, through faults, and by the other routes",
        |it| Ok(migration::run(it.chosen)))
        .lists(|| Ok(migration::other_tests())),
    Suite::new("charts", "The Helm charts, without a cluster",
        |it| kubernetes::charts::run(it.chosen))
        .lists(|| Ok(kubernetes::charts::tests())).any_server(),
    Suite::new("release", "A signed release in a registry on loopback, verified and installed on a new Kubernetes",
        |it| kubernetes::release::run(it.chosen))
        .lists(|| Ok(kubernetes::release::tests())).any_server(),
    Suite::new("arm64", "The binary of the arm64 image under emulation, with the official Java clients",
        |it| arm64::run(it.chosen))
        .lists(|| Ok(names(arm64::TESTS))),
    Suite::new("kubernetes", "Image, charts and operator on a real Kubernetes",
        |it| kubernetes::run(Set::Usual, it.chosen))
        .lists(|| Ok(kubernetes::tests(Set::Usual))).any_server(),
    Suite::new("kubernetes-fixture", "A run on Kubernetes that is interrupted, killed or cannot start leaves nothing",
        |it| kubernetes::interruptions::run(it.chosen))
        .lists(|| Ok(kubernetes::interruptions::tests())).any_server(),
    Suite::new("kubernetes-soak", "What must hold on Kubernetes for up to half an hour",
        |it| kubernetes::run(Set::Soaks, it.chosen))
        .lists(|| Ok(kubernetes::tests(Set::Soaks))).any_server(),
    Suite::new("kubernetes-tools", "No test: makes helm and the node image for `kubernetes`, and must end before that begins",
        |_| kubernetes::prepare())
        .lists(NO_TESTS).any_server(),
];
