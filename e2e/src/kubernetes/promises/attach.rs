//! A pod whose disk is still attached to another node.
//!
//! **Invariant:** disks of the nodes here are attached by nobody, so the test plays Kubernetes' part: the pod waits
//! (for a scheduler that is not there, which says nothing), and gets the event of the attach-detach controller.

use super::super::Found;
use super::super::api::path_of;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, RocketMq, condition, message};
use super::edits::TOLD;
use super::replicas::Group;
use serde_json::{Value, json};
use std::time::Instant;

const SCHEDULER: &str = "nobody";

pub(super) fn check(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let before = cluster.pods()?;
    let set_scheduler = |name: Value| {
        let patch = json!({"spec": {"brokers": {"podTemplate": {"schedulerName": name}}}});
        cluster.patch(&patch.to_string())
    };
    set_scheduler(SCHEDULER.into())?;
    let pod = until_one_waits(cluster)?;
    let started = Instant::now();
    let events = path_of(cluster.namespace(), "event")?;
    cluster
        .kube
        .write("POST", &events, &event_of(&pod).to_string())?;
    let name = pod["metadata"]["name"].as_str().unwrap_or_default();
    let object = cluster.until(TOLD, "the status names the disk", |object| {
        condition(object, "Degraded") == ("True", "VolumeAttachConflict")
    })?;
    let seconds = started.elapsed().as_secs_f64();
    let told = message(&object, "Degraded");
    anyhow::ensure!(
        told.contains(name) && told.contains("Multi-Attach"),
        "{told}"
    );
    let now = cluster.pods()?;
    let mut others = before.iter().filter(|pod| pod.0 != name);
    anyhow::ensure!(others.all(|pod| now.contains(pod)), "{now:?}");
    set_scheduler(Value::Null)?;
    Ok(format!("(told after {seconds:.1} s)"))
}

/// The first pod of the roll.
fn until_one_waits(cluster: &RocketMq<'_>) -> anyhow::Result<Value> {
    let mut found = None;
    until(CHANGE, "the roll has made a pod", || {
        let pods = cluster.kube.list(cluster.namespace(), "pods", "")?;
        let waits = |pod: &Value| pod["spec"]["schedulerName"] == SCHEDULER;
        found = pods.into_iter().find(waits);
        Ok(found.is_some())
    })?;
    Ok(found.unwrap_or_default())
}

fn event_of(pod: &Value) -> Value {
    let pod = &pod["metadata"];
    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": "attach-"},
        "involvedObject": {
            "apiVersion": "v1", "kind": "Pod",
            "namespace": pod["namespace"], "name": pod["name"], "uid": pod["uid"],
        },
        "source": {"component": "attachdetach-controller"},
        "type": "Warning",
        "reason": "FailedAttachVolume",
        "message": "Multi-Attach error for volume \"pvc-1\" Volume is already exclusively attached to one node \
                    and can't be attached to another",
    })
}
