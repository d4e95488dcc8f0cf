//! A user who writes to a cluster's object all the time that the operator does.
//!
//! **Invariant:** each write adds a label of its own, so that none can hide the loss of an earlier one.

use super::super::Found;
use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::rocketmq::{READY, RocketMq, is};
use rmq_types::build::VERSION;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const BETWEEN_WRITES: Duration = Duration::from_millis(100);

/// From its first moment, when it gets its finalizer, until it is made; and through an edit.
pub(super) fn check(kube: &KubeCluster) -> Found {
    let cluster = RocketMq::prepare(kube, "labelled")?;
    let all = path_of(cluster.namespace(), "rmq")?;
    let path = format!("{all}/{}", cluster.name());
    let manifest = json!({
        "apiVersion": "rocketmq.rs/v1alpha1",
        "kind": "RocketMQCluster",
        "metadata": {"name": cluster.name(), "labels": {"l0": "kept"}},
        "spec": {
            "version": VERSION,
            "nameServer": {"replicas": 1},
            "brokers": {"groups": 1, "replicasPerGroup": 0, "storage": {"size": "1Gi"}},
        },
    });
    kube.write("POST", &all, &manifest.to_string())?;
    let started = Instant::now();
    let mut written = 1;
    let add = |place: &str, value: Value| {
        let patch = json!([{"op": "add", "path": place, "value": value}]);
        kube.write("PATCH", &path, &patch.to_string())
    };
    let mut write_until_done = |what: &str| {
        crate::poll::until_every(Duration::ZERO, READY, what, || {
            // By the clock, so that slow answers do not lower the rate.
            let due = started + BETWEEN_WRITES * written;
            std::thread::park_timeout(due.saturating_duration_since(Instant::now()));
            add(&format!("/metadata/labels/l{written}"), "kept".into())?;
            written += 1;
            is_done(&cluster.object()?, written)
        })
    };
    write_until_done("the cluster is made")?;
    let before = cluster.pods()?;
    add("/spec/nameServer/replicas", 2.into())?;
    write_until_done("the edit is carried out")?;
    let seconds = started.elapsed().as_secs_f64();

    let meta = &cluster.object()?["metadata"];
    anyhow::ensure!(meta["finalizers"][0].is_string(), "no finalizer: {meta}");
    let after = cluster.pods()?;
    let stayed = before.iter().all(|pod| after.contains(pod));
    anyhow::ensure!(stayed && after.len() == before.len() + 1, "{after:?}");
    let mut events = kube.list(cluster.namespace(), "events", "")?;
    events.retain(|event| {
        event["type"] == "Warning" && event["involvedObject"]["kind"] == "RocketMQCluster"
    });
    // That is told of every NameServer that is added.
    events.retain(|event| event["reason"] != "NoLongerReady");
    // And that of every manifest without a memory limit.
    events.retain(|event| event["reason"] != "MemoryUnbounded");
    anyhow::ensure!(events.is_empty(), "warnings: {}", Value::from(events));
    Ok(format!("({written} labels in {seconds:.1} s)"))
}

/// Whether nothing is left to do; an error if a label is lost or the status tells of a fault.
fn is_done(object: &Value, written: u32) -> anyhow::Result<bool> {
    let (meta, status) = (&object["metadata"], &object["status"]);
    let lost = (0..written).find(|number| meta["labels"][format!("l{number}")] != "kept");
    anyhow::ensure!(lost.is_none(), "label {lost:?} is lost: {meta}");
    anyhow::ensure!(!is(object, "Degraded"), "{status}");
    let seen = status["observedGeneration"] == meta["generation"];
    Ok(seen && is(object, "Ready") && is(object, "Stable"))
}
