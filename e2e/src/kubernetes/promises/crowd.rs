//! One operator with the limits of its chart, and many clusters.
//!
//! **Invariant:** the clusters are objects only. Their pods are made, so that the operator has them in its memory,
//! but wait for a scheduler that is not there.

use super::super::Found;
use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::container::Container;
use super::super::namespace::Namespace;
use super::super::operator;
use super::super::rocketmq::CHANGE;
use anyhow::Context as _;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const CLUSTERS: usize = 50;
const WATCHED: Duration = Duration::from_mins(30);
/// A restart is counted for good, so looks may be seldom.
const PAUSE: Duration = Duration::from_secs(10);

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let leader = operator::leader(kube)?;
    let pod = kube.get(operator::NAMESPACE, "pod", &leader)?;
    let pod = pod.context("the leader is gone")?;
    let limit = pod["spec"]["containers"][0]["resources"]["limits"]["memory"].as_str();
    let limit = limit.context("the chart sets no limit of memory")?;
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

    // One that hangs is not started again either.
    let edit = r#"[{"op": "add", "path": "/spec/brokers/config", "value": {"deleteWhen": "03"}}]"#;
    let edited = Instant::now();
    for number in 0..CLUSTERS {
        kube.write("PATCH", &format!("{path}/c{number}"), edit)?;
    }
    until(CHANGE, "every cluster's status speaks of its edit", || {
        let all = kube.list(namespace.name(), "rmq", "")?;
        let seen = |one: &&Value| one["status"]["observedGeneration"] == 2;
        Ok(all.iter().filter(seen).count() == CLUSTERS)
    })?;
    let seconds = edited.elapsed().as_secs_f64();
    let pods = kube.list(namespace.name(), "pods", "")?.len();
    anyhow::ensure!(pods >= CLUSTERS, "only {pods} pods were made");
    let peak = Container::of(kube, operator::NAMESPACE, &leader)?.peak_mib()?;
    anyhow::ensure!(lives(kube)? == before, "the edits ended an operator");
    Ok(format!(
        "({pods} pods; at most {peak} MiB of {limit}; all were edited in {seconds:.1} s at the end)"
    ))
}

/// The usual sizes of everything.
fn manifest(number: usize) -> Value {
    let unplaced = json!({"podTemplate": {"schedulerName": "nobody"}});
    json!({
        "apiVersion": "rocketmq.rs/v1alpha1",
        "kind": "RocketMQCluster",
        "metadata": {"name": format!("c{number}")},
        "spec": {"version": "0.1.0", "nameServer": unplaced, "controller": unplaced, "brokers": unplaced},
    })
}

/// Each pod of the operator, how often it was started again, and how it ended the last time.
fn lives(kube: &KubeCluster) -> anyhow::Result<Vec<String>> {
    let life = |pod: &Value| {
        let status = &pod["status"]["containerStatuses"][0];
        let (restarts, last) = (&status["restartCount"], &status["lastState"]);
        format!("{} {restarts} {last}", pod["metadata"]["name"])
    };
    Ok(operator::pods(kube)?.iter().map(life).collect())
}
