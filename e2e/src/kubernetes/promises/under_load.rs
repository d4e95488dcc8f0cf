//! Rolls and faults while the official Java client sends and consumes from outside.
//!
//! **Invariant:** nothing tells the client what happens, and it consumes every message that was acknowledged.

use super::super::cluster::KubeCluster;
use super::super::container::Container;
use super::super::cut::Cut;
use super::super::own::address;
use super::super::rocketmq::{CHANGE, TOOLBOX, with_version};
use super::super::{Found, NotHere, earlier, operator, skew};
use super::faults::without_api_server;
use super::replicas::{FAILOVER, Group, SPEC};
use crate::java::JavaTools;
use crate::suite::{Endurance, Said};
use anyhow::Context as _;
use rmq_types::build::VERSION;
use std::sync::LazyLock;
use std::time::Instant;

/// Compiled once: two runs of Maven in one folder would undo each other.
static TOOLS: LazyLock<anyhow::Result<JavaTools>> = LazyLock::new(JavaTools::prepare);

pub(super) fn new_version(kube: &KubeCluster) -> Found {
    tools(kube)?;
    roll_from(kube, &earlier::stand_in(kube)?, 30921)
}

pub(super) fn from_last_release(kube: &KubeCluster) -> Found {
    tools(kube)?;
    roll_from(kube, &earlier::load(kube)?, 31921)
}

/// A change of `spec.version` gives every pod of every role another image, and no send fails.
fn roll_from(kube: &KubeCluster, earlier: &str, port: u16) -> Found {
    // A stopping broker forwards until clients have refreshed their routes, which needs the default grace period.
    let spec = SPEC.replace(", terminationGracePeriod: 10s", "");
    let spec = with_version(&spec, earlier);
    let group = Group::up_as(kube, "update", (&opened(&spec, port), "2/2"))?;
    let (found, said) = observe(&group, || {
        let cluster = &group.cluster;
        cluster.set_version(VERSION)?;
        let object = cluster.until_ready(2 * CHANGE)?;
        let failovers = object["status"]["failoverCount"]
            .as_u64()
            .unwrap_or_default();
        anyhow::ensure!(
            failovers == 0,
            "a master went without handing over: {}",
            object["status"]
        );
        let version = &object["status"]["version"];
        anyhow::ensure!(version["current"] == VERSION, "the status has {version}");
        let pods = kube.list(cluster.namespace(), "pods", "rocketmq.rs/cluster=update")?;
        for pod in &pods {
            let image = pod["spec"]["containers"][0]["image"]
                .as_str()
                .unwrap_or_default();
            anyhow::ensure!(
                image == kube.image_name(),
                "{} has {image}",
                pod["metadata"]["name"]
            );
        }
        Ok(format!("{} pods from {earlier}", pods.len()))
    })?;
    said.ensure_no_failure()?;
    Ok(format!("({found}; {said})"))
}

/// The nodes' clocks are a minute apart: a master is moved, the next is killed, the third is cut off.
pub(super) fn skewed_clocks(kube: &KubeCluster) -> Found {
    tools(kube)?;
    let image = skew::image(kube)?;
    let spec = of_three().replace("nameServer:", &format!("image: {image}, nameServer:"));
    let group = Group::up_as(kube, "clocks", (&opened(&spec, 30941), "3/3"))?;
    endure(&group, || {
        let namespace = group.cluster.namespace();
        let apart = skew::seconds_apart(kube, namespace, "rocketmq.rs/cluster=clocks")?;
        group.switch_over(&[])?;
        group.until_in_sync("3/3")?;

        let master = group.master()?;
        Container::of(kube, namespace, &master)?.kill()?;
        group.until_moved(FAILOVER, &master)?;
        group.until_in_sync("3/3")?;

        // The client outside still reaches it, so nothing but the end of its lease keeps it from taking sends.
        let master = group.master()?;
        let cut = Cut::off(kube, namespace, &master)?;
        group.until_moved(FAILOVER, &master)?;
        drop(cut);
        group.until_in_sync("3/3")?;
        Ok(format!("clocks {apart} s apart"))
    })
}

/// With neither operator nor API server the master is cut off, and then killed.
pub(super) fn no_control_plane(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    endure(group, || {
        let topic = &cluster.new_topic()?;
        let (before, servers) = (group.master()?, cluster.name_servers()?);
        let master = Container::of(kube, cluster.namespace(), &before)?;
        let client = Container::of(kube, cluster.namespace(), TOOLBOX)?;
        let send = [
            "rocketmq",
            "admin",
            "send",
            topic,
            "hello",
            "--timeout",
            "1",
            "--namesrv",
            &servers,
        ];
        let fail_over = || {
            let started = Instant::now();
            let cut = Cut::around(&master)?;
            crate::until(FAILOVER, "a send is taken", || {
                Ok(client.exec(&send).is_ok())
            })?;
            let seconds = started.elapsed().as_secs_f64();
            drop(cut);
            master.kill()?;
            Ok(seconds)
        };
        let seconds = operator::without(kube, || without_api_server(kube, fail_over))?;
        group.until_moved(CHANGE, &before)?;
        group.until_in_sync("3/3")?;
        Ok(format!("a send was taken {seconds:.1} s after the cut"))
    })
}

/// One member on each node.
pub(super) fn of_three() -> String {
    SPEC.replace("replicasPerGroup: 1", "replicasPerGroup: 2")
}

/// A spec with a node port, which no other cluster may have.
pub(super) fn opened(spec: &str, port: u16) -> String {
    let listener =
        format!("listeners: [{{name: outside, type: NodePort, port: {port}}}], brokers:");
    spec.replace("brokers:", &listener)
}

/// Any node leads to the NameServers, at the port before that of the first broker.
pub(super) fn name_server_outside(kube: &KubeCluster, port: u64) -> Found {
    let node = kube.nodes().first().context("no node")?;
    Ok(format!("{}:{}", address(node)?, port - 1))
}

pub(super) fn tools(kube: &KubeCluster) -> anyhow::Result<&'static JavaTools> {
    kube.own()?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let has_maven = std::env::split_paths(&path).any(|folder| folder.join("mvn").exists());
    anyhow::ensure!(has_maven, NotHere("there is no Maven"));
    TOOLS.as_ref().map_err(|error| anyhow::anyhow!("{error:#}"))
}

/// Lets `happen` happen under load to a cluster that is [`opened`].
fn endure(group: &Group<'_>, happen: impl FnOnce() -> Found) -> Found {
    let (found, said) = observe(group, happen)?;
    Ok(format!("({found}; {said})"))
}

/// As [`endure`], and returns the client's counts.
pub(super) fn observe(
    group: &Group<'_>,
    happen: impl FnOnce() -> Found,
) -> anyhow::Result<(String, Said)> {
    observe_on(group, &group.cluster.new_topic()?, happen)
}

/// As [`observe`], on a topic that is there.
pub(super) fn observe_on(
    group: &Group<'_>,
    topic: &str,
    happen: impl FnOnce() -> Found,
) -> anyhow::Result<(String, Said)> {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let tools = tools(kube)?;
    let port = cluster.object()?["spec"]["listeners"][0]["port"].as_u64();
    let port = port.context("it has no listener")?;
    let name_server = name_server_outside(kube, port)?;
    let folder = tempfile::tempdir().context("no temporary folder")?;
    let mut client = Endurance::start(tools, &name_server, topic, folder.path())?;
    let found = happen()?;
    Ok((found, client.finish()?))
}
