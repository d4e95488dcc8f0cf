//! Every suite, with its depth, labels, needs and company. To add one, add a row.
//!
//! **Invariant:** a run keeps the order of the rows. Lints come first. Of the suites that run side by side, those
//! that wait most come first, and leave time for the background.

use super::needs::Need::{
    Arm64, Browser, Cluster, Docker, Go, Java, Network, NewGo, Openssl, Registry, Scripts,
};
use super::row::Depth::{Ci, Full, Usual, Weekly};
use super::row::Kind::{Cargo, CargoTest, Runner, Rust};
use super::row::Row;
use super::schedule::Turn::{Alone, Background, Exclusive, Together};

pub(super) const RUST: &str = "rust";
pub(super) const BINARIES: &str = "build-binaries";
/// The production image, whose build checks its size.
pub(super) const IMAGE: &str = "build-image";
/// Without `--bins`, which would also compile this tool again, and the fuzzer's driver.
pub(super) const BUILD_BINARIES: &str = "build --workspace --bin=rocketmq --bin=rmq-e2e";
/// The variable that puts the dev build into the image of the Kubernetes tests.
pub(super) const DEV_IMAGE: (&str, &str) = ("E2E_IMAGE_ARCHIVE", "program");
/// The dev build is slow.
const PATIENT: (&str, &str) = ("E2E_PATIENCE", "3");

#[rustfmt::skip]
pub(super) const CATALOGUE: &[Row] = &[
    Row::new("clippy", Ci, "lint", Cargo("clippy --workspace --all-targets --features=rmq-benchmarks/harness -- -Dwarnings")),
    Row::new("clippy-kind", Full, "lint", Cargo(
        "clippy --locked --manifest-path=e2e/kind/Cargo.toml --target-dir=target/kind --all-targets -- -Dwarnings",
    )).sources("e2e/kind"),
    Row::new("tidy", Ci, "lint", Cargo("xtask tidy")).sources("*.md docs charts crds examples"),

    Row::build(BINARIES, Cargo(BUILD_BINARIES)),
    Row::ahead_of(RUST, "build-tests", Cargo("build --workspace --tests")),
    // With `--workspace`, Cargo would spend a minute on the crates that have `doctest = false`.
    Row::new("doc", Usual, "rust", CargoTest("--package=rmq-selector --package=rmq-e2e --doc"))
        .turn(Background).sources("crates/selector"),
    Row::suite("failover", Usual, "faults").turn(Alone),
    Row::suite("java", Usual, "clients").needs(&[Java]).sources("e2e/clients/java"),
    Row::suite("java-grpc", Usual, "clients grpc").needs(&[Java]).sources("e2e/clients/java-grpc"),
    Row::new(RUST, Usual, "rust", Rust).needs(&[Openssl]),

    Row::ahead_of("kubernetes", "build-node", Runner("kubernetes-tools")),
    Row::suite("lifecycle", Ci, "lifecycle").turn(Alone),
    Row::suite("formats", Ci, "storage release").turn(Alone).sources("e2e/stored"),
    Row::suite("durability", Full, "faults storage").turn(Alone).sample(&[
        "an intact member is master after all controllers and the first broker are wiped",
        "a member with an empty commit log that returns first waits for the other",
        "the longest log is elected after a power cut of all members",
    ]),
    Row::suite("charts", Ci, "kubernetes").needs(&[Go]).sources("charts"),
    Row::suite("go", Ci, "clients").needs(&[Java, Go]).sources("e2e/clients/go"),
    Row::suite("mqadmin", Ci, "clients").needs(&[Java]),
    Row::suite("security", Ci, "security").needs(&[Java]),
    Row::suite("differential-sample", Ci, "beside-java").needs(&[Java]).repeat(),
    Row::suite("kill", Full, "faults storage").sample(&[
        "a log that lost its last acknowledged message",
        "async flush: every acknowledged message",
    ]),

    Row::new("rust-thorough", Full, "rust", Rust).needs(&[Openssl]).with(&[("RMQ_THOROUGH", "1")]).repeat(),
    Row::new("benchmark-harness", Full, "rust", CargoTest("--package=rmq-benchmarks --features=rmq-benchmarks/harness"))
        .sources("e2e/benchmarks"),
    Row::ahead_of("rust-grpc", "build-rust-client", Cargo(
        "build --locked --manifest-path=e2e/clients/rust-grpc/Cargo.toml --target-dir=e2e/clients/rust-grpc/target",
    )),
    Row::new("simulation", Full, "faults", CargoTest("--profile=sim --package=rmq-sim"))
        .with(&[("SIM_SEEDS", "2000")]).turn(Background).sources("dev/sim"),
    Row::suite("lite", Full, "lite faults").turn(Alone).needs(&[Java]),
    Row::suite("archive", Full, "archive").turn(Alone).needs(&[Java]),
    Row::suite("retention", Full, "archive").turn(Alone).needs(&[Java, Go]),
    Row::suite("migrate", Full, "migration").turn(Alone).needs(&[Java]).sources("e2e/src/suite/migration"),
    Row::suite("failover-network", Full, "faults").turn(Alone).needs(&[Network]),
    Row::suite("failover-java", Full, "faults").turn(Alone).needs(&[Java]),
    Row::suite("archive-others", Full, "archive").turn(Alone).needs(&[Java, Go, Scripts]),
    Row::suite("retention-others", Full, "archive").turn(Alone).needs(&[Java, Go]),
    Row::suite("lifecycle-others", Full, "lifecycle").turn(Alone),
    Row::suite("lite-others", Full, "lite faults").turn(Alone).needs(&[Java]),
    Row::suite("order", Full, "lifecycle").turn(Alone).needs(&[Java, Go]),
    Row::suite("stuck", Full, "operations").turn(Exclusive).needs(&[Java]),
    Row::suite("outages", Full, "faults operations").turn(Alone).needs(&[Java]),
    Row::suite("migrate-others", Full, "migration").turn(Alone).needs(&[Java]),
    Row::suite("differential", Full, "beside-java").needs(&[Java]),
    Row::suite("differential-grpc", Full, "beside-java grpc").needs(&[Java]),
    Row::suite("console", Full, "operations").needs(&[Java, Browser]).sources("e2e/console crates/console site"),
    Row::suite("unnoticed", Full, "faults").needs(&[Java, Go]),
    Row::suite("lite-limits", Full, "lite").needs(&[Java]),
    Row::suite("swap", Full, "beside-java storage").needs(&[Java]),
    Row::suite("swap-light", Full, "beside-java storage lite").needs(&[Java]),
    Row::suite("swap-timers", Full, "beside-java storage").needs(&[Java]),
    Row::suite("swap-transactions", Full, "beside-java storage").needs(&[Java]),
    // The variable makes a debug build use the code that replaces the calls of Linux on macOS.
    Row::new("portable", Full, "storage", CargoTest("--package=rmq-store --test=store"))
        .patterns(&["damage::", "index::", "power_cut::", "recovery::", "replicated::"])
        .with(&[("ROCKETMQ_TEST_PORTABLE", "1")]).turn(Together),
    Row::suite("first-run", Full, "manual release").needs(&[Java, Go, Scripts]).sources("examples/clients"),
    // On a busy host, Java's clients spend their default timeout on loading classes.
    Row::suite("manual", Full, "manual").turn(Exclusive).needs(&[Java]).sources("docs/start docs/develop docs/everyday"),
    Row::suite("java-binary", Full, "clients").needs(&[Java]),
    Row::suite("admin-java", Full, "beside-java").needs(&[Java]),
    Row::suite("sql", Full, "beside-java").needs(&[Java]),
    Row::suite("python-grpc", Full, "clients grpc").needs(&[Java, Scripts]).sources("e2e/clients/python"),
    Row::suite("node-grpc", Full, "clients grpc").needs(&[Java, Scripts]).sources("e2e/clients/node-grpc"),
    Row::suite("go-grpc", Full, "clients grpc").needs(&[Java, NewGo]).sources("e2e/clients/go-grpc"),
    Row::suite("rust-grpc", Full, "clients grpc").needs(&[Java]).sources("e2e/clients/rust-grpc"),
    // On a busy host its clients are too slow to reach their quotas.
    Row::suite("quotas", Full, "operations").turn(Exclusive).needs(&[Java, Go]),
    // It installs clients into the folders of their own suites.
    Row::suite("security-others", Full, "security").turn(Exclusive).needs(&[Java, Go, Scripts]),
    // Docker changes the network, and the Compose example takes the standard ports.
    Row::suite("laptop", Full, "manual").turn(Exclusive).needs(&[Java, Go, Docker]),
    // On a busy host its healthy members are slow too.
    Row::suite("stalls", Full, "faults").turn(Exclusive).needs(&[Java]).sample(&[
        "production: a master whose volume hangs is replaced",
        "pair: SIGTERM moves a hung master",
    ]),
    Row::suite("upgrade", Full, "lifecycle release").turn(Alone).needs(&[Java]),

    Row::build(IMAGE, Cargo("xtask image")),
    // A name in brackets cannot match another test's sentence, so the run fails if one of them is renamed.
    Row::suite("kubernetes", Full, "kubernetes").turn(Exclusive).needs(&[Cluster]).with(&[DEV_IMAGE, PATIENT])
        .sources("e2e/src/kubernetes e2e/kubernetes-node e2e/kind").sample(&[
            "[readme]", "[crash-noticed]", "[replicas-ready]", "[failover-without-operator]", "[switchover]", "[roll-under-load]",
            "[topics-and-groups]", "[teams]", "[scale-in-order]", "[move-replace]", "[confirmation]",
        ]),
    Row::new("kubernetes-ipv6", Full, "kubernetes", Runner("kubernetes")).needs(&[Cluster])
        .with(&[DEV_IMAGE, PATIENT, ("E2E_IP_FAMILY", "ipv6")]).patterns(&["platform-"]).repeat(),
    Row::suite("kubernetes-fixture", Full, "kubernetes").turn(Exclusive).needs(&[Cluster])
        .with(&[DEV_IMAGE, PATIENT]).sources("e2e/kind"),
    Row::suite("release", Full, "release").turn(Exclusive).needs(&[Registry]).with(&[PATIENT]),
    Row::new("image", Full, "release", Cargo("xtask image")),

    Row::suite("kubernetes-soak", Weekly, "kubernetes soak").turn(Exclusive).needs(&[Cluster]).after(IMAGE),
    // It needs a release build in `ROCKETMQ_BIN`.
    Row::suite("large", Weekly, "soak").turn(Exclusive).needs(&[Java]),
    Row::suite("long", Weekly, "soak").turn(Exclusive).needs(&[Java]),
    Row::build("build-arm64", Cargo("xtask image --arch arm64 --out target/image/arm64.tar")),
    Row::suite("arm64", Weekly, "release").turn(Exclusive).needs(&[Java, Arm64]).after("build-arm64"),
];

/// The rows that the selector can choose.
pub(super) fn suites() -> impl Iterator<Item = &'static Row> {
    CATALOGUE.iter().filter(|row| row.depth().is_some())
}

#[cfg(test)]
mod tests {
    use super::super::row::Reason;
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn the_catalogue_and_the_runner_have_the_same_suites() {
        let table = include_str!("../../../../e2e/src/suite/suites.rs");
        let rows = table.split("\n    Suite::").skip(1);
        let of_runner: BTreeSet<_> = rows.filter_map(|row| row.split('"').nth(1)).collect();
        let named = CATALOGUE.iter().filter_map(|row| match row.kind {
            Runner(suite) => Some(suite),
            _ => None,
        });
        assert_eq!(named.collect::<BTreeSet<_>>(), of_runner);
    }

    #[test]
    fn names_are_unique_and_a_build_comes_before_its_suite() {
        let place = |name| CATALOGUE.iter().position(|row| row.name == name).unwrap();
        for (index, row) in CATALOGUE.iter().enumerate() {
            assert_eq!(place(row.name), index, "{}", row.name);
            assert!(row.build.is_none_or(|build| place(build) < index));
            if let Reason::AheadOf(suite) = row.reason {
                assert!(index < place(suite), "{}", row.name);
            }
        }
    }

    #[test]
    fn ci_and_the_weekly_workflow_reach_every_suite() {
        assert!(include_str!("../../../../.ci/run").contains("cargo xtask test --depth ci"));
        let workflow = include_str!("../../../../.github/workflows/scheduled.yaml");
        assert!(workflow.contains("cargo xtask test --slices -o json"));
        for row in suites().filter(|row| row.depth() == Some(Weekly)) {
            let command = format!("cargo xtask test {}::", row.name);
            assert!(
                workflow.contains(&command),
                "add `{command}` to scheduled.yaml"
            );
        }
    }
}
