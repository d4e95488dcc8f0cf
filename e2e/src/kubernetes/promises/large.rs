//! An operator with its chart's memory limit adds a group to a large cluster, and drains it again.
//!
//! **Invariant:** the runner reaches the brokers from inside the network namespace of one of its own nodes.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::container::Container;
use super::super::docker::process_id;
use super::super::operator;
use super::super::rocketmq::{CHANGE, RocketMq};
use super::crowd::{lives, memory_limit};
use crate::suite::large::{LargeBroker, Size};
use anyhow::Context as _;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use serde_json::Value;
use std::fs::File;
use std::os::fd::AsFd as _;
use std::time::Instant;

const SPEC: &str = "{nameServer: {replicas: 1}, \
                    brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 4Gi}}, \
                    scaleIn: {policy: WaitConsumed, quietPeriod: 10s}}";

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let leader = operator::leader(kube)?;
    let limit = memory_limit(kube, &leader)?;
    let before = lives(kube)?;
    let (cluster, _) = RocketMq::up(kube, "large", SPEC)?;
    at_broker(&cluster, "broker-0-0", |broker| {
        broker.create_topics_and_groups()?;
        broker.commit_all(0)
    })?;

    let scale_out = scale_out(&cluster)?;
    // The operator has copied the tables, so these requests find their topics and groups.
    let unread = at_broker(&cluster, "broker-1-0", |broker| {
        broker.commit_all(0)?;
        broker.send_to_every_queue()
    })?;
    let scale_in = scale_in(&cluster, unread)?;

    let after = lives(kube)?;
    anyhow::ensure!(
        after == before,
        "operators were {before:?} and are {after:?}"
    );
    let peak = Container::of(kube, operator::NAMESPACE, &leader)?.peak_mib()?;
    Ok(format!(
        "(added in {scale_out:.0} s, removed in {scale_in:.0} s; the operator had at most {peak} MiB of {limit})"
    ))
}

/// Returns the seconds until the second group takes sends.
fn scale_out(cluster: &RocketMq<'_>) -> anyhow::Result<f64> {
    let started = Instant::now();
    cluster.patch(r#"{"spec":{"brokers":{"groups":2}}}"#)?;
    cluster.until(CHANGE, "both groups take sends", |object| {
        object["status"]["groups"]["writable"] == 2
    })?;
    let seconds = started.elapsed().as_secs_f64();
    cluster.until_ready(CHANGE)?;
    Ok(seconds)
}

/// Returns the seconds from the last commit until the second group is gone.
fn scale_in(cluster: &RocketMq<'_>, unread: u64) -> anyhow::Result<f64> {
    let kube = cluster.kube;
    let name = cluster.named("broker-1");
    cluster.patch(r#"{"spec":{"brokers":{"groups":1}}}"#)?;
    let counts_all = |group: &Value| group["status"]["drain"]["remainingMessages"] == unread;
    let group = (cluster.namespace(), "rmqbg", name.as_str());
    kube.until_object(
        group,
        CHANGE,
        "the drain counts every unread message",
        counts_all,
    )?;
    at_broker(cluster, "broker-1-0", |broker| broker.commit_all(1))?;
    let started = Instant::now();
    until(CHANGE, "the group is gone", || {
        Ok(kube.get(cluster.namespace(), "rmqbg", &name)?.is_none())
    })?;
    let seconds = started.elapsed().as_secs_f64();
    cluster.until_ready(CHANGE)?;
    Ok(seconds)
}

/// Works with a broker on a thread of its own, because a thread cannot leave the node's network again.
fn at_broker<T: Send>(
    cluster: &RocketMq<'_>,
    pod: &str,
    work: impl FnOnce(&LargeBroker) -> anyhow::Result<T> + Send,
) -> anyhow::Result<T> {
    let kube = cluster.kube;
    let container = Container::of(kube, cluster.namespace(), &cluster.named(pod))?;
    let broker = LargeBroker {
        address: format!("{}:10911", container.address),
        size: Size::divided_by(1)?,
    };
    let node = kube.nodes().last().context("the cluster has no node")?;
    let pid = process_id(node)?;
    let network = File::open(format!("/proc/{pid}/ns/net"))?;
    let inside = || {
        move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))?;
        work(&broker)
    };
    let joined = std::thread::scope(|scope| scope.spawn(inside).join());
    joined.ok().context("the requests to the broker panicked")?
}
