//! A switchover, a roll, a drain and a lost node, under official clients with default settings.
//!
//! **Invariant:** the clients run in the network of the control plane node, so they use the brokers' ClusterIP
//! Services as applications in the cluster do. The node that is drained and lost is a worker without the proxy.

use super::super::cluster::KubeCluster;
use super::super::command::timeout;
use super::super::docker::{is_root, process_id};
use super::super::outage::Outage;
use super::super::rocketmq::CHANGE;
use super::super::{Found, NotHere};
use super::replicas::Group;
use super::under_load::tools;
use crate::suite::unnoticed::{AFTERMATH, Applications, Endpoints, EventReport, ROUTE_REFRESH};
use anyhow::Context as _;
use serde_json::Value;
use std::time::Duration;

const NAME: &str = "unnoticed";
/// The termination grace period is the default, because a stopping broker forwards within it.
///
/// A drain keeps the API server, the kubelet and the operator busy at the moment of the handover. With the default
/// requests, which suit an optimised build, the servers that share a node with them get too little of two cores.
const SPEC: &str = "{nameServer: {replicas: 3}, proxy: {replicas: 1}, \
                    controller: {replicas: 3, resources: {requests: {cpu: 150m, memory: 64Mi}}}, \
                    brokers: {groups: 1, replicasPerGroup: 2, storage: {size: 1Gi}, \
                              resources: {requests: {cpu: 300m, memory: 256Mi}}}, \
                    updateStrategy: {canary: {soak: 1s}}}";
const ALL: &str = "3/3";

pub(super) fn check(kube: &KubeCluster) -> Found {
    tools(kube)?;
    anyhow::ensure!(is_root(), NotHere("entering a node's network needs root"));
    let group = Group::up_as(kube, NAME, (SPEC, ALL))?;
    let cluster = &group.cluster;
    let target = Target::choose(&group)?;
    Applications::create_topics(|arguments| cluster.admin(arguments).map(drop))?;
    let mut load = Applications::start(&endpoints(&group)?)?;
    // At their usual pace, nine producers and the dev build use up two cores before Kubernetes has done anything.
    load.send_gently()?;

    load.through("switchover", ROUTE_REFRESH, || {
        group.switch_over(&[]).map(|()| None)
    })?;
    load.through("rolling update of the configuration", AFTERMATH, || {
        roll(&group).map(|()| None)
    })?;
    load.through("drain of the master's node", AFTERMATH, || {
        target.make_master(&group)?;
        target.drain(&group).map(|()| None)
    })?;
    // Only a master that the clients' routes name is a loss to them.
    load.through("switchover to the node", ROUTE_REFRESH, || {
        target.make_master(&group).map(|()| None)
    })?;
    let mut outage = None;
    load.through("loss of the master's node", AFTERMATH, || {
        outage = Some(Outage::of(&target.node)?);
        let status = group.until(CHANGE, "the status records the failover", |status| {
            let latest = &status["history"][0];
            latest["from"] == target.pod.as_str() && latest["writableAt"].is_string()
        })?;
        elected_at(&status).map(Some)
    })?;
    let reports = load.finish()?;
    drop(outage);
    group.until_in_sync(ALL)?;
    cluster.until_ready(CHANGE)?;

    let (lost, planned) = reports.split_last().context("no event was recorded")?;
    let verdicts = planned.iter().map(EventReport::no_send_failed);
    let verdicts: Vec<Found> = verdicts.chain([lost.nothing_lost_or_reordered()]).collect();
    let passed = verdicts.iter().all(Result::is_ok);
    let text = |verdict: Found| verdict.unwrap_or_else(|error| format!("FAILED: {error:#}"));
    let tables = verdicts
        .into_iter()
        .map(text)
        .collect::<Vec<_>>()
        .join("\n");
    anyhow::ensure!(passed, "{}\n{tables}", load.logs());
    load.discard_logs()?;
    Ok(format!("\n{tables}"))
}

pub(super) fn pods(group: &Group<'_>, component: &str) -> anyhow::Result<Vec<Value>> {
    let cluster = &group.cluster;
    let labels = format!(
        "rocketmq.rs/cluster={},app.kubernetes.io/component={component}",
        cluster.name()
    );
    let pods = cluster.kube.list(cluster.namespace(), "pods", &labels)?;
    anyhow::ensure!(!pods.is_empty(), "no pod has the labels {labels}");
    Ok(pods)
}

/// The clients cannot resolve the cluster's DNS names, so they are given the addresses behind them.
pub(super) fn endpoints(group: &Group<'_>) -> anyhow::Result<Endpoints> {
    let addresses = |component, port: u16| {
        let pods = pods(group, component)?;
        let ips = pods
            .iter()
            .filter_map(|pod| pod["status"]["podIP"].as_str());
        let addresses: Vec<String> = ips.map(|ip| format!("{ip}:{port}")).collect();
        anyhow::Ok(addresses.join(";"))
    };
    let control_plane = group.cluster.kube.nodes().first().context("no node")?;
    Ok(Endpoints {
        name_servers: addresses("namesrv", 9876)?,
        proxy: addresses("proxy", 8081)?,
        network_of: Some(process_id(control_plane)?),
    })
}

/// Changes a key that brokers read only when they start.
fn roll(group: &Group<'_>) -> anyhow::Result<()> {
    let before = pods(group, "broker")?;
    let cluster = &group.cluster;
    cluster.patch(r#"{"spec":{"brokers":{"config":{"serverSelectorThreads":"2"}}}}"#)?;
    cluster.until_ready(2 * CHANGE)?;
    group.until_in_sync(ALL)?;
    for pod in pods(group, "broker")? {
        let metadata = &pod["metadata"];
        let is_old = before
            .iter()
            .any(|old| old["metadata"]["uid"] == metadata["uid"]);
        anyhow::ensure!(!is_old, "{} was not replaced", metadata["name"]);
    }
    Ok(())
}

/// When the latest master was elected, in microseconds since 1970. The status has whole seconds.
fn elected_at(status: &Value) -> anyhow::Result<u64> {
    let at = status["history"][0]["writableAt"].as_str();
    let at = at.with_context(|| format!("the status has no election: {status}"))?;
    Ok(at.parse::<jiff::Timestamp>()?.as_microsecond() as u64)
}

/// The node that is drained and then lost, and its broker, which a local volume binds to it.
struct Target {
    node: String,
    pod: String,
}

impl Target {
    fn choose(group: &Group<'_>) -> anyhow::Result<Self> {
        let (proxies, brokers) = (pods(group, "proxy")?, pods(group, "broker")?);
        let runs_on = |pod: &Value, node: &str| pod["spec"]["nodeName"] == node;
        let workers = group.cluster.kube.nodes().iter().skip(1);
        let mut free = workers.filter(|node| !proxies.iter().any(|pod| runs_on(pod, node)));
        let found = free.find_map(|node| {
            let broker = brokers.iter().find(|pod| runs_on(pod, node))?;
            Some(Self {
                node: node.clone(),
                pod: broker["metadata"]["name"].as_str()?.to_owned(),
            })
        });
        found.context("no worker has a broker and no proxy")
    }

    fn make_master(&self, group: &Group<'_>) -> anyhow::Result<()> {
        if group.master()? != self.pod {
            group.switch_over(&["--to", &self.pod])?;
        }
        group.until_in_sync(ALL).map(drop)
    }

    /// Also evicts the operator's pods, so that the operator keeps running when the node is lost later.
    fn drain(&self, group: &Group<'_>) -> anyhow::Result<()> {
        let kube = group.cluster.kube;
        let limit = timeout(CHANGE);
        let evict = |labels: &str| {
            let selector = format!("--pod-selector={labels}");
            let options = ["--ignore-daemonsets", "--delete-emptydir-data"];
            kube.slow_kubectl(&[&["drain", &self.node, &selector, &limit], &options[..]].concat())
        };
        let drained = evict(&format!("rocketmq.rs/cluster={NAME}"))
            .and_then(|_| evict("app.kubernetes.io/name=rocketmq-operator"));
        // The node stays empty for long enough that a client which still used it would notice.
        std::thread::park_timeout(Duration::from_secs(5));
        kube.kubectl(&["uncordon", &self.node])?;
        drained?;
        group.until_in_sync(ALL)?;
        group.cluster.until_ready(CHANGE).map(drop)
    }
}
