//! One operator with the limits of its chart, and many clusters.
//!
//! **Invariant:** the clusters are objects only. Their pods are made, so that the operator has them in its memory,
//! but no node takes them.

use super::super::Found;
use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::container::Container;
use super::super::namespace::Namespace;
use super::super::operator;
use super::super::rocketmq::CHANGE;
use anyhow::Context as _;
use rmq_types::build::VERSION;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const CLUSTERS: usize = 50;
const WATCHED: Duration = Duration::from_mins(30);
/// A restart is counted for good, so looks may be seldom.
const PAUSE: Duration = Duration::from_secs(10);

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let leader = operator::leader(kube)?;
    let limit = memory_limit(kube, &leader)?;
    let before = lives(kube)?;

    let namespace = Namespace::new(kube, "crowd")?;
    let path = path_of(namespace.name(), "rmq")?;
    for number in 0..CLUSTERS {
        kube.write("POST", &path, &manifest(number).to_string())?;
    }
    let started = Instant::now();
    while started.elapsed() < WATCHED {
        std::thread::park_timeout(PAUSE);
        let now = lives(kube)?;
        anyhow::ensure!(now == before, "operators were {before:?} and are {now:?}");
    }

    let peak = Container::of(kube, operator::NAMESPACE, &leader)?.peak_mib()?;
    let pods = kube.list(namespace.name(), "pods", "")?.len();
    anyhow::ensure!(pods >= CLUSTERS, "only {pods} pods were made");
    // One that hangs is not started again either.
    let edited = edit_all(kube, namespace.name(), "03")?;
    anyhow::ensure!(lives(kube)? == before, "the edits ended an operator");
    let so_far = format!("{pods} pods; at most {peak} MiB of {limit}; all edited in {edited:.1} s");

    // The next one finds all of it at once.
    let pods = path_of(operator::NAMESPACE, "pod")?;
    kube.write("DELETE", &format!("{pods}/{leader}"), "")?;
    operator::leader(kube)?;
    let by_next = edit_all(kube, namespace.name(), "05");
    let by_next = by_next.with_context(|| format!("{so_far}; but by the next operator"))?;
    Ok(format!(
        "({so_far}, by the next operator in {by_next:.1} s)"
    ))
}

/// Gives the seconds until every status speaks of it.
fn edit_all(kube: &KubeCluster, namespace: &str, hour: &str) -> anyhow::Result<f64> {
    let started = Instant::now();
    let edit =
        json!([{"op": "add", "path": "/spec/brokers/config", "value": {"deleteWhen": hour}}]);
    let path = path_of(namespace, "rmq")?;
    for number in 0..CLUSTERS {
        kube.write("PATCH", &format!("{path}/c{number}"), &edit.to_string())?;
    }
    until(CHANGE, "every cluster's status speaks of its edit", || {
        let all = kube.list(namespace, "rmq", "")?;
        let seen =
            |one: &&Value| one["status"]["observedGeneration"] == one["metadata"]["generation"];
        Ok(all.iter().filter(seen).count() == CLUSTERS)
    })?;
    Ok(started.elapsed().as_secs_f64())
}

/// The usual sizes of everything.
fn manifest(number: usize) -> Value {
    let unplaced = json!({"podTemplate": {"nodeSelector": {"node": "none"}}});
    json!({
        "apiVersion": "rocketmq.rs/v1alpha1",
        "kind": "RocketMQCluster",
        "metadata": {"name": format!("c{number}")},
        "spec": {"version": VERSION, "nameServer": unplaced, "controller": unplaced, "brokers": unplaced},
    })
}

pub(super) fn memory_limit(kube: &KubeCluster, leader: &str) -> anyhow::Result<String> {
    let pod = kube.get(operator::NAMESPACE, "pod", leader)?;
    let pod = pod.context("the leader is gone")?;
    let limit = pod["spec"]["containers"][0]["resources"]["limits"]["memory"].as_str();
    Ok(limit
        .context("the chart sets no limit of memory")?
        .to_owned())
}

/// Each pod of the operator, how often it was started again, and how it ended the last time.
pub(super) fn lives(kube: &KubeCluster) -> anyhow::Result<Vec<String>> {
    let life = |pod: &Value| {
        let status = &pod["status"]["containerStatuses"][0];
        let (restarts, last) = (&status["restartCount"], &status["lastState"]);
        format!("{} {restarts} {last}", pod["metadata"]["name"])
    };
    Ok(operator::pods(kube)?.iter().map(life).collect())
}
