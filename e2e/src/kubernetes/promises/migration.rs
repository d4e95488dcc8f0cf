//! A migration from a Java master and slave, by the commands of the guide, while the operator is restarted.
//!
//! **Invariant:** the Java servers and the clients run in the network of the control plane node, so they and the
//! pods reach each other. The clients know only the old NameServer.

use super::super::cluster::KubeCluster;
use super::super::docker::{is_root, process_id};
use super::super::own::address;
use super::super::rocketmq::{CHANGE, RocketMq, is};
use super::super::{Found, NotHere, operator};
use super::under_load::tools;
use crate::java::Release;
use crate::poll::patience;
use crate::process::End;
use crate::suite::migration::{Network, PAUSE_MAX, Remote, Server, UNCOMMITTED};
use crate::suite::unnoticed::{AFTERMATH, Applications, Endpoints};
use anyhow::{Context as _, ensure};
use rmq_net::ClientSecurity;
use serde_json::Value;
use std::time::Duration;

const NAME: &str = "moved";
const GROUP: &str = "broker-a";
const ORDERED: &str = "old-ordered";
const TOPICS: [&str; 4] = ["old-plain", ORDERED, "old-delayed", "old-tx"];

pub(super) fn check(kube: &KubeCluster) -> Found {
    tools(kube)?;
    ensure!(is_root(), NotHere("entering a node's network needs root"));
    let node = kube.nodes().first().context("no node")?;
    let network = Network {
        ip: address(node)?,
        of: Some(process_id(node)?),
    };
    let folder = tempfile::tempdir()?;
    let name_server = Server::name_server(Release::V4_9, network.clone(), folder.path())?;
    let mut brokers = start_brokers(&name_server)?;
    let endpoints = Endpoints {
        name_servers: name_server.address.clone(),
        proxy: String::new(),
        network_of: network.of,
    };
    let mut load = Applications::start_of(Release::V4_9, &TOPICS, &endpoints, None)?;
    let cluster = RocketMq::prepare(kube, NAME)?;
    load.through("check, manifests and following", Duration::ZERO, || {
        follow(&cluster, &name_server.address).map(|()| None)
    })?;
    load.through("cut-over", Duration::ZERO, || {
        cut_over(&cluster).map(|()| None)
    })?;
    load.through("the old brokers stop", AFTERMATH, || {
        let mut brokers = brokers.iter_mut();
        brokers
            .try_for_each(|it| it.end(End::Orderly))
            .map(|()| None)
    })?;
    let reports = load.finish()?;
    let pause = Duration::from_secs(PAUSE_MAX) * patience();
    let verdicts = [
        reports[0].no_send_failed(),
        reports[1].within(UNCOMMITTED, |_| pause),
        reports[2].no_send_failed(),
    ];
    let tables: anyhow::Result<Vec<_>> = verdicts.into_iter().collect();
    let tables = tables.with_context(|| load.logs())?;
    load.discard_logs()?;
    cluster.until_ready(CHANGE)?;
    Ok(format!("\n{}", tables.join("\n")))
}

/// A master with the topics, and its slave.
fn start_brokers(name_server: &Server) -> anyhow::Result<[Server; 2]> {
    let files = ("mappedFileSizeCommitLog", (16 << 20).to_string());
    let mut master = name_server.broker(GROUP, std::slice::from_ref(&files))?;
    master.start()?;
    let remote = Remote::new(ClientSecurity::default())?;
    for topic in TOPICS {
        remote.create_topic(&master.address, topic)?;
    }
    let keys = [
        files,
        ("brokerRole", "SLAVE".into()),
        ("brokerId", "1".into()),
    ];
    let mut slave = name_server.broker(GROUP, &keys)?;
    slave.start()?;
    Ok([master, slave])
}

fn follow(cluster: &RocketMq<'_>, old: &str) -> anyhow::Result<()> {
    let migrate = |words: &[&str]| {
        let said = cluster.try_rocketmq(&[&["migrate", "--namesrv", old], words].concat())?;
        ensure!(said.ok, "migrate {words:?}: {}{}", said.out, said.err);
        Ok(said.out)
    };
    migrate(&["check"])?;
    let manifests = migrate(&[
        "manifests",
        "--name",
        NAME,
        "--namespace",
        cluster.namespace(),
    ])?;
    cluster.kube.apply(&manifests)?;
    operator::without(cluster.kube, || Ok(()))?;
    let following = cluster.until(CHANGE, "the group keeps up", |it| phase(it) == "Following");
    following.map(drop)
}

/// Restarts the operator whenever its status shows another phase.
fn cut_over(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let (kube, namespace) = (cluster.kube, cluster.namespace());
    let words = [
        "cutover",
        NAME,
        "--group",
        GROUP,
        "--ordered-topics",
        ORDERED,
    ];
    std::thread::scope(|scope| {
        let command = scope.spawn(|| kube.plugin(namespace, &words));
        let mut last = Value::from("Following");
        loop {
            let object = cluster.until(CHANGE, "the next phase", |it| *phase(it) != last)?;
            last = phase(&object).clone();
            if last == "Completed" || command.is_finished() {
                break;
            }
            operator::without(kube, || Ok(()))?;
        }
        command.join().ok().context("the command panicked")?
    })?;
    let migrated = cluster.until(CHANGE, "the migration has ended", |it| is(it, "Migrated"));
    migrated.map(drop)
}

fn phase(object: &Value) -> &Value {
    &object["status"]["migration"]["groups"][0]["phase"]
}
