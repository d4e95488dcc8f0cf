//! NameServers and broker groups come and go while clients work.
//!
//! **Invariant:** a pod that is not asked to change is the same pod after it, by its UID, and was
//! not started again.

use super::super::Found;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, RocketMq, SPREAD};
use super::replicas::Group;
use serde_json::Value;
use std::time::Instant;

pub(super) const SMALL: &str = "{nameServer: {replicas: 3}, \
                     brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}, \
                     scaleIn: {policy: WaitConsumed, quietPeriod: 10s}}";

/// NameServers 3 → 5 → 3.
pub(super) fn name_servers(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let before = cluster.pods()?;
    for (count, sent) in [(5_i64, 10), (3, 15)] {
        cluster.patch(&format!(
            "{{\"spec\":{{\"nameServer\":{{\"replicas\":{count}}}}}}}"
        ))?;
        cluster.until(
            CHANGE,
            "as many NameServers as were asked for know the broker",
            |object| {
                let servers = &object["status"]["nameServers"];
                let pods = servers["pods"]
                    .as_array()
                    .map(Vec::as_slice)
                    .unwrap_or_default();
                servers["ready"] == count
                    && pods.len() == usize::try_from(count).unwrap_or_default()
                    && pods.iter().all(|pod| pod["registeredBrokers"] == 1)
            },
        )?;
        cluster.until_ready(CHANGE)?;
        cluster.send_and_count(topic, 5, sent)?;
        same_pods(&before, &cluster.pods()?)?;
    }
    until(CHANGE, "the pods of the others are gone", || {
        Ok(cluster.pods()? == before)
    })?;
    Ok(String::new())
}

/// Groups 1 → 2, with a topic that the new one must know before it takes sends.
pub(super) fn groups_out(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    cluster.admin(&[
        "topic",
        "create",
        "orders",
        "--cluster",
        cluster.name(),
        "--queues",
        "3",
    ])?;
    cluster.send_and_count("orders", 5, 5)?;
    let before = cluster.pods()?;
    let started = Instant::now();
    cluster.patch(r#"{"spec":{"brokers":{"groups":2}}}"#)?;
    cluster.until(CHANGE, "both groups take sends", |object| {
        object["status"]["groups"]["writable"] == 2
    })?;
    let seconds = started.elapsed().as_secs_f64();
    same_pods(&before, &cluster.pods()?)?;
    cluster.until_ready(CHANGE)?;
    cluster.admin(&[
        "send",
        "orders",
        "of the new group",
        "--broker-group",
        "broker-1",
    ])?;
    let route = cluster.admin(&["topic", "route", "orders"])?;
    anyhow::ensure!(
        route.contains("broker-0") && route.contains("broker-1"),
        "{route}"
    );
    Ok(format!("(writable after {seconds:.1} s)"))
}

/// Groups 2 → 1: the messages that are not consumed yet are waited for.
pub(super) fn groups_in(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    make_backlog(cluster)?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":1}}}"#)?;
    until_drains(cluster, &cluster.named("broker-1"))?;
    let read = cluster.read_by("billing", "orders")?;
    anyhow::ensure!(read == 4, "{read} messages were left, not 4");
    until(CHANGE, "the group is gone", || {
        Ok(kube
            .get(cluster.namespace(), "rmqbg", &cluster.named("broker-1"))?
            .is_none())
    })?;
    cluster.until_ready(CHANGE)?;
    until(SPREAD, "no NameServer knows the group", || {
        Ok(!cluster.admin(&["cluster", "list"])?.contains("broker-1"))
    })?;
    let claims = kube.kubectl(&["-n", cluster.namespace(), "get", "pvc", "-o", "name"])?;
    anyhow::ensure!(
        claims.contains(&cluster.named("broker-1-0")),
        "its disk is gone: {claims}"
    );
    Ok(String::new())
}

/// Groups 2 → 1 → 2 before the last one is empty.
pub(super) fn groups_stay(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    make_backlog(cluster)?;
    let before = cluster.pods()?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":1}}}"#)?;
    until_drains(cluster, &cluster.named("broker-1"))?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":2}}}"#)?;
    let started = Instant::now();
    cluster.until_ready(CHANGE)?;
    let seconds = started.elapsed().as_secs_f64();
    cluster.admin(&["send", "orders", "again", "--broker-group", "broker-1"])?;
    let read = cluster.read_by("billing", "orders")?;
    anyhow::ensure!(read == 5, "{read} messages were left, not 5");
    same_pods(&before, &cluster.pods()?)?;
    Ok(format!("(it took sends again after {seconds:.1} s)"))
}

/// The last of two groups gets four messages that a group of consumers has not read yet.
fn make_backlog(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let name = cluster.name();
    // One queue: what was read of it once makes the rest a backlog.
    let create = ["topic", "create", "orders", "--queues", "1"];
    cluster.admin(&[&create[..], &["--cluster", name]].concat())?;
    cluster.admin(&["group", "create", "billing", "--cluster", name])?;
    let send = ["send", "orders", "hello", "--broker-group", "broker-1"];
    cluster.admin(&send)?;
    cluster.read_by("billing", "orders")?;
    cluster.admin(&[&send[..], &["--count", "4"]].concat())?;
    Ok(())
}

/// Waits until a group that shall go takes no more sends.
fn until_drains(cluster: &RocketMq<'_>, name: &str) -> anyhow::Result<()> {
    let group = (cluster.namespace(), "rmqbg", name);
    let what = "the group drains";
    let drains = |group: &Value| group["status"]["drain"]["phase"] == "Draining";
    cluster.kube.until_object(group, CHANGE, what, drains)?;
    let refused =
        cluster.try_admin(&["send", "orders", "too late", "--broker-group", "broker-1"])?;
    anyhow::ensure!(
        !refused.ok,
        "a group that drains took a send: {}",
        refused.out
    );
    Ok(())
}

fn same_pods(
    before: &[(String, u64, String)],
    now: &[(String, u64, String)],
) -> anyhow::Result<()> {
    for pod in before {
        anyhow::ensure!(now.contains(pod), "{pod:?} was there, now: {now:?}");
    }
    Ok(())
}
