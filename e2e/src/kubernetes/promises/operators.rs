//! Operators come and go; clusters stay.
//!
//! **Invariant:** no pod of a cluster changes because an operator did.

use super::super::Found;
use super::super::operator;
use super::super::rocketmq::{CHANGE, READY};
use super::replicas::Group;
use std::time::Instant;

/// The one that works is killed: the other one takes over and does what is asked then.
pub(super) fn leader_lost(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let before = cluster.pods()?;
    let leader = operator::leader(kube)?;
    operator::kill_leader(kube)?;
    let started = Instant::now();
    cluster.patch(r#"{"spec":{"nameServer":{"replicas":2}}}"#)?;
    cluster.until(READY, "the edit was carried out", |object| {
        object["status"]["nameServers"]["ready"] == 2
    })?;
    let seconds = started.elapsed().as_secs_f64();
    let now = operator::leader(kube)?;
    anyhow::ensure!(now != leader, "{now} leads still");
    let after = cluster.pods()?;
    anyhow::ensure!(before.iter().all(|pod| after.contains(pod)), "{after:?}");
    Ok(format!(
        "(an edit was carried out {seconds:.1} s after the kill)"
    ))
}

/// Installed again over clusters that run.
pub(super) fn reinstalled(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 3, 3)?;
    let before = cluster.pods()?;
    kube.helm(&[
        "uninstall",
        operator::RELEASE,
        "-n",
        operator::NAMESPACE,
        "--wait",
    ])?;
    anyhow::ensure!(
        cluster.pods()? == before,
        "uninstalling the operator changed pods"
    );
    cluster.send_and_count(topic, 3, 6)?;
    operator::install(kube)?;
    // An edit that is carried out shows that the new operator has looked at everything.
    cluster.patch(r#"{"spec":{"nameServer":{"replicas":3}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let after = cluster.pods()?;
    anyhow::ensure!(before.iter().all(|pod| after.contains(pod)), "{after:?}");
    Ok(String::new())
}

/// `kubectl rmq status` with and without an operator.
pub(super) fn stale_status(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let status = || {
        cluster
            .kube
            .plugin(cluster.namespace(), &["status", cluster.name()])
    };
    let until_current = || {
        crate::until(READY, "the status is shown without a doubt", || {
            let said = status()?;
            Ok(said.starts_with(cluster.name()) && !said.contains("note: "))
        })
    };
    until_current()?;
    let said = operator::without(cluster.kube, status)?;
    let first = said.lines().next().unwrap_or_default();
    anyhow::ensure!(
        first.contains("is stale: no operator has renewed"),
        "{said}"
    );
    until_current()?;
    Ok(String::new())
}
