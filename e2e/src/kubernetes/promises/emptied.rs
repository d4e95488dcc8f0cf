//! Volumes that are deleted together with their pods: those of all controllers, and that of a master.
//!
//! **Invariant:** the cluster recovers without a command, and every acknowledged message is read afterwards.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, READY, RocketMq};
use super::disks::member;
use super::replicas::Group;
use super::under_load::of_three;
use anyhow::Context as _;
use serde_json::Value;

/// Messages that are acknowledged before the fault.
const BEFORE: u32 = 200;

/// Every controller loses its volume while the brokers run.
pub(super) fn controllers(kube: &KubeCluster) -> Found {
    let group = Group::up_as(kube, "rebuilt", (&of_three(), "3/3"))?;
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, BEFORE, BEFORE)?;
    let before = group.until_in_sync("3/3")?;
    let brokers = || -> anyhow::Result<Vec<_>> {
        let pods = cluster.pods()?.into_iter();
        Ok(pods.filter(|pod| pod.0.contains("-broker-")).collect())
    };
    let running = brokers()?;

    let pods = [0, 1, 2].map(|ordinal| cluster.named(&format!("controller-{ordinal}")));
    empty_volumes(cluster, &pods)?;
    let after = group.until(CHANGE, "the controllers have rebuilt the group", |status| {
        status["rebuiltAt"].is_string() && status["waiting"].is_null() && is_whole(status)
    })?;
    anyhow::ensure!(
        after["epoch"].as_i64() >= before["epoch"].as_i64() && after["lossyEpoch"].is_null(),
        "before: {before}, after: {after}"
    );
    cluster.until_ready(CHANGE)?;
    cluster.until(READY, "the cluster's status says so", |object| {
        object["status"]["controllers"]["rebuiltAt"].is_string()
    })?;
    until(READY, "an event says so", || {
        cluster.has_event("ControllersRebuilt")
    })?;
    anyhow::ensure!(brokers()? == running, "brokers restarted: {:?}", brokers()?);
    holds(cluster, topic, BEFORE)?;

    // The new controllers can move the master, and the next one has everything too.
    group.switch_over(&[])?;
    cluster.send_and_count(topic, 5, BEFORE + 5)?;
    holds(cluster, topic, BEFORE + 5)?;
    Ok(format!(
        "(epoch {} became {})",
        before["epoch"], after["epoch"]
    ))
}

/// The master comes back with an empty volume.
pub(super) fn master(kube: &KubeCluster) -> Found {
    let group = Group::up_as(kube, "emptied", (&of_three(), "3/3"))?;
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, BEFORE, BEFORE)?;
    let pod = group.master()?;
    let old_id = member(&group.until_in_sync("3/3")?, &pod)["brokerId"].as_i64();
    let old_id = old_id.context("the master has no id")?;

    empty_volumes(cluster, std::slice::from_ref(&pod))?;
    let after = group.until(CHANGE, "the pod is in sync under a new id", |status| {
        let id = member(status, &pod)["brokerId"].as_i64();
        id.is_some_and(|id| id != old_id) && is_whole(status)
    })?;
    anyhow::ensure!(
        after["currentMaster"]["pod"] != pod.as_str() && after["lossyEpoch"].is_null(),
        "{after}"
    );
    cluster.until_ready(CHANGE)?;
    until(CHANGE, "the controllers have forgotten the old id", || {
        let said = cluster.try_admin(&["status", "-o", "json"])?;
        let status: Value = serde_json::from_str(&said.out).unwrap_or_default();
        let ids = status["brokerGroups"][0]["replicas"].as_array();
        Ok(said.ok && ids.is_some_and(|ids| ids.iter().all(|one| one["id"] != old_id)))
    })?;
    holds(cluster, topic, BEFORE)?;

    // The emptied member has copied everything: as master it serves it.
    group.switch_over(&["--to", &pod])?;
    cluster.send_and_count(topic, 5, BEFORE + 5)?;
    holds(cluster, topic, BEFORE + 5)?;
    Ok(format!(
        "(id {old_id} became {})",
        member(&after, &pod)["brokerId"]
    ))
}

/// Whether the group takes sends, with three trusted members in sync.
fn is_whole(status: &Value) -> bool {
    let mut members = status["members"].as_array().into_iter().flatten();
    status["writable"] == true
        && status["summary"]["inSync"] == "3/3"
        && members.all(|member| member["inSync"] == true && member["log"]["trust"] == "Trusted")
}

/// Checks that a topic has exactly this many messages, at distinct offsets.
fn holds(cluster: &RocketMq<'_>, topic: &str, count: u32) -> anyhow::Result<()> {
    let text = cluster.admin(&[
        "consume",
        topic,
        "--from",
        "first",
        "--no-follow",
        "-o",
        "json",
    ])?;
    let messages = text
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let places: std::collections::BTreeSet<_> = messages
        .filter_map(|message| message["queue"].as_u64().zip(message["offset"].as_u64()))
        .collect();
    anyhow::ensure!(
        u32::try_from(places.len())? == count,
        "{} of {count} acknowledged messages are in {topic}",
        places.len()
    );
    Ok(())
}

/// Deletes the claims of these pods and then the pods, and waits until each has a new volume.
fn empty_volumes(cluster: &RocketMq<'_>, pods: &[String]) -> anyhow::Result<()> {
    let (kube, namespace) = (cluster.kube, cluster.namespace());
    let claims: Vec<String> = pods.iter().map(|pod| format!("data-{pod}")).collect();
    let mut old = Vec::new();
    for claim in &claims {
        let object = kube.get(namespace, "pvc", claim)?;
        old.push(object.with_context(|| format!("no claim {claim}"))?["metadata"]["uid"].take());
    }
    for (kind, names) in [("pvc", claims.as_slice()), ("pod", pods)] {
        let mut words = vec!["-n", namespace, "delete", kind, "--wait=false"];
        words.extend(names.iter().map(String::as_str));
        kube.kubectl(&words)?;
    }
    for (claim, old) in claims.iter().zip(old) {
        until(CHANGE, &format!("{claim} is a new volume"), || {
            let now = kube.get(namespace, "pvc", claim)?;
            Ok(now.is_some_and(|now| {
                now["metadata"]["uid"] != old && now["status"]["phase"] == "Bound"
            }))
        })?;
    }
    Ok(())
}
