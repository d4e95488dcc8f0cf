//! Consumers that lag read from replicas.
//!
//! **Invariant:** nobody is sent to a member that is away, and the status names who answers.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::no_room::NoRoom;
use super::super::rocketmq::CHANGE;
use super::replicas::{Group, kill, light};
use anyhow::Context as _;

/// More than `admin consume` reads ahead, because a group whose pulls have reached the end no longer lags.
const SENT: u32 = 1000;

pub(super) fn check(kube: &KubeCluster) -> Found {
    // Whoever is not at the end lags.
    let key = "brokers: {config: {accessMessageInMemoryMaxRatio: \"0\"}, ";
    let spec = light().replace("brokers: {", key);
    let group = Group::up_as(kube, "reads", (&spec, "2/2"))?;
    let cluster = &group.cluster;
    let create = [
        "topic",
        "create",
        "t",
        "--cluster",
        "reads",
        "--queues",
        "1",
    ];
    cluster.admin(&create)?;
    cluster.admin(&["group", "create", "late", "--cluster", "reads"])?;
    cluster.send_and_count("t", SENT, SENT)?;
    let named = |what: &str| {
        let status = group.until(CHANGE, what, |status| {
            status["readRouting"]["suggestedBrokerId"].is_i64()
        })?;
        let id = status["readRouting"]["suggestedBrokerId"].as_i64();
        let master = status["currentMaster"]["brokerId"].as_i64();
        anyhow::ensure!(id != master, "readers are sent to the master: {status}");
        id.context("no replica is named")
    };
    let replica = named("a replica is named")?;
    let read = [
        "consume", "t", "--group", "late", "--from", "first", "--max",
    ];
    cluster.admin(&[&read[..], &["1"]].concat())?;
    let said = cluster.admin(&["status"])?;
    let choice = format!("late: {replica} ");
    anyhow::ensure!(said.contains(&choice), "no word of {choice:?}: {said}");
    let master = group.master()?;
    let no_room = NoRoom::for_pods_of(cluster)?;
    kill(kube, cluster.namespace(), &master)?;
    group.until_moved(CHANGE, &master)?;
    group.until_sent("t")?;
    group.until(CHANGE, "readers stay with the only member", |status| {
        let reads = &status["readRouting"];
        reads["fallbackToMaster"] == true && reads["suggestedBrokerId"].is_null()
    })?;
    let all = SENT.to_string();
    cluster.admin(&[&read[..], &[&all]].concat())?;
    drop(no_room);
    let now = named("the old master is named")?;
    anyhow::ensure!(
        now != replica,
        "{now} is master, and readers are sent to it"
    );
    cluster.until_ready(CHANGE)?;
    Ok(String::new())
}
