//! Groups with replicas: made, switched over, rolled, and going on when their master is gone.
//!
//! **Invariant:** what was acknowledged before a master went is read after it, and the status says who
//! took its place.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::timeout;
use super::super::operator;
use super::super::rocketmq::{CHANGE, READY, RocketMq, is};
use anyhow::Context as _;
use serde_json::Value;
use std::time::{Duration, Instant};

pub(super) const SPEC: &str = "{nameServer: {replicas: 1}, controller: {replicas: 3}, brokers: \
                    {groups: 1, replicasPerGroup: 1, storage: {size: 1Gi}, terminationGracePeriod: \
                    10s}, updateStrategy: {canary: {soak: 1s}}}";
/// Members in sync where there is no replica to wait for.
pub(super) const SINGLE: &str = "1/1";
/// What the design promises of a group whose master is gone without a word.
pub(super) const FAILOVER: Duration = Duration::from_secs(30);

/// [`SPEC`] with one controller, which is enough where none is lost.
pub(super) fn light() -> String {
    SPEC.replace("controller: {replicas: 3}", "controller: {replicas: 1}")
}

/// A cluster, and its first group.
pub(super) struct Group<'a> {
    pub(super) cluster: RocketMq<'a>,
    /// Seconds from its manifest to Ready.
    pub(super) ready_after: f64,
    name: String,
}

impl<'a> Group<'a> {
    /// One of this spec, once as many members are in sync as it says.
    pub(super) fn up_as(
        kube: &'a KubeCluster,
        name: &str,
        (spec, in_sync): (&str, &str),
    ) -> anyhow::Result<Self> {
        Self::up_in(RocketMq::prepare(kube, name)?, name, (spec, in_sync))
    }

    /// As [`Self::up_as`], in a namespace that was prepared for a cluster of this name.
    pub(super) fn up_in(
        cluster: RocketMq<'a>,
        name: &str,
        (spec, in_sync): (&str, &str),
    ) -> anyhow::Result<Self> {
        let ready_after = cluster.begin(spec)?;
        let object = cluster.object()?;
        let prefix = object["spec"]["brokers"]["namePrefix"].as_str();
        let name = format!("{name}-{}-0", prefix.unwrap_or("broker"));
        let group = Self {
            cluster,
            ready_after,
            name,
        };
        if in_sync != SINGLE {
            group.until_in_sync(in_sync)?;
        }
        Ok(group)
    }

    /// Waits for the group's status and gives it.
    pub(super) fn until(
        &self,
        limit: Duration,
        what: &str,
        mut holds: impl FnMut(&Value) -> bool,
    ) -> anyhow::Result<Value> {
        let place = (self.cluster.namespace(), "rmqbg", self.name.as_str());
        let mut object = self
            .cluster
            .kube
            .until_object(place, limit, what, |group| holds(&group["status"]))?;
        Ok(object["status"].take())
    }

    /// Waits until the group takes a send; gives the seconds until then. No try waits long for a
    /// master that is gone.
    pub(super) fn until_sent(&self, topic: &str) -> anyhow::Result<f64> {
        let started = Instant::now();
        crate::until(FAILOVER, "a send is taken", || {
            let send = ["send", topic, "again", "--timeout", "1"];
            Ok(self.cluster.try_admin(&send)?.ok)
        })?;
        Ok(started.elapsed().as_secs_f64())
    }

    /// Waits until another pod than `before` is master, and gives the group's status.
    pub(super) fn until_moved(&self, limit: Duration, before: &str) -> anyhow::Result<Value> {
        self.until(limit, "another member is master", |status| {
            let master = status["currentMaster"]["pod"].as_str();
            master.is_some_and(|master| master != before)
        })
    }

    /// `kubectl rmq switchover` with these options, until the status tells of it.
    pub(super) fn switch_over(&self, options: &[&str]) -> anyhow::Result<()> {
        let (cluster, before) = (&self.cluster, self.master()?);
        let words = [&["switchover", cluster.name(), "--group", "0"], options].concat();
        cluster.kube.plugin(cluster.namespace(), &words)?;
        self.until_moved(CHANGE, &before).map(|_| ())
    }

    /// Waits until the members in sync are these, such as `2/2`.
    pub(super) fn until_in_sync(&self, members: &str) -> anyhow::Result<Value> {
        self.until(CHANGE, "every member is in sync", |status| {
            status["summary"]["inSync"] == members
        })
    }

    /// The member of a pair that `pod` is not.
    pub(super) fn other_than(&self, pod: &str) -> String {
        let ordinal = u8::from(pod.ends_with("-0"));
        format!("{}-{ordinal}", self.name)
    }

    /// The pod that is master.
    pub(super) fn master(&self) -> anyhow::Result<String> {
        let status = self.until(READY, "somebody is master", |status| {
            status["currentMaster"]["pod"].is_string()
        })?;
        let pod = status["currentMaster"]["pod"].as_str();
        pod.map(str::to_owned).context("no master")
    }
}

/// Controllers, a replica, and what `kubectl get` says of them.
pub(super) fn made(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let kinds = ["QuorumHealthy", "ReplicationHealthy", "ReadReplicasServing"];
    let object = cluster.until(
        READY,
        "controllers and replica are told as healthy",
        |object| kinds.iter().all(|kind| is(object, kind)),
    )?;
    let status = &object["status"];
    anyhow::ensure!(status["controllers"]["ready"] == 3, "{status}");
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 10, 10)?;
    let table = kube.kubectl(&["-n", cluster.namespace(), "get", "rmqbg"])?;
    anyhow::ensure!(table.contains("2/2"), "{table}");
    Ok(String::new())
}

/// An `Operation` moves mastership; nothing is lost, and the old master follows.
pub(super) fn switched_over(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 10, 10)?;
    let before = group.master()?;
    let namespace = cluster.namespace();
    kube.apply(&format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: Operation\nmetadata: {{name: move, namespace: \
         {namespace}}}\nspec: {{cluster: {}, type: Switchover, group: 0}}\n",
        cluster.name()
    ))?;
    let place = (namespace, "rmqop", "move");
    let operation = kube.until_object(place, CHANGE, "the operation ends", |operation| {
        operation["status"]["finishedAt"].is_string()
    })?;
    let status = &operation["status"];
    anyhow::ensure!(status["phase"] == "Succeeded", "{status}");
    group.until(READY, "the status names the move", |status| {
        status["currentMaster"]["pod"] != before.as_str() && status["history"][0]["planned"] == true
    })?;
    cluster.send_and_count(topic, 5, 15)?;
    Ok(format!(
        "({})",
        status["message"].as_str().unwrap_or_default()
    ))
}

/// Deletes a pod and gives it no time.
pub(super) fn kill(kube: &KubeCluster, namespace: &str, pod: &str) -> anyhow::Result<()> {
    let words = [
        "-n",
        namespace,
        "delete",
        "pod",
        pod,
        "--grace-period=0",
        "--force",
    ];
    kube.kubectl(&words).map(|_| ())
}

/// The master's pod is killed while no operator runs.
pub(super) fn failed_over(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 10, 10)?;
    let before = group.master()?;
    let routed = || -> anyhow::Result<Value> {
        let said = cluster.try_admin(&["topic", "route", topic, "-o", "json"])?;
        let route: Value = serde_json::from_str(&said.out).unwrap_or_default();
        Ok(route["brokers"][0]["addresses"]["0"].clone())
    };
    let address = routed()?;
    anyhow::ensure!(address.is_string(), "no route leads to the master");
    let failovers = cluster.object()?["status"]["failoverCount"].as_u64();
    let seconds = operator::without(kube, || {
        kill(kube, cluster.namespace(), &before)?;
        let started = Instant::now();
        // Until its node has heard of it, the old one still takes sends.
        crate::until(FAILOVER, "routes name another master", || {
            routed().map(|now| now.is_string() && now != address)
        })?;
        group.until_sent(topic)?;
        Ok(started.elapsed().as_secs_f64())
    })?;
    cluster.send_and_count(topic, 4, 15)?;
    group.until(CHANGE, "the status names the failover", |status| {
        status["history"][0]["from"] == before.as_str() && status["history"][0]["planned"] == false
    })?;
    group.until_in_sync("2/2")?;
    cluster.until(CHANGE, "the cluster counts it", |object| {
        object["status"]["failoverCount"] == failovers.unwrap_or_default() + 1
    })?;
    Ok(format!(
        "(a send was taken {seconds:.1} s after the kill, without an operator)"
    ))
}

/// A key that needs a restart: the replica first, then the old master after a switchover.
pub(super) fn rolled(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let (before, epoch) = (group.master()?, group.until(READY, "an epoch", |_| true)?);
    cluster.patch(r#"{"spec":{"brokers":{"config":{"serverSelectorThreads":"2"}}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let after = group.until_in_sync("2/2")?;
    anyhow::ensure!(
        after["currentMaster"]["pod"] != before.as_str(),
        "the master was restarted under its clients: {after}"
    );
    anyhow::ensure!(after["failoverCount"] == epoch["failoverCount"], "{after}");
    cluster.send_and_count(topic, 5, 10)?;
    Ok(String::new())
}

/// Replicas 1 → 2 → 1; the member that is to go is master, and hands over first. Then a learner comes.
pub(super) fn scaled(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    for (replicas, in_sync, sent) in [(2, "3/3", 10), (1, "2/2", 15)] {
        cluster.patch(&format!(
            "{{\"spec\":{{\"brokers\":{{\"replicasPerGroup\":{replicas}}}}}}}"
        ))?;
        group.until_in_sync(in_sync)?;
        cluster.until_ready(CHANGE)?;
        cluster.send_and_count(topic, 5, sent)?;
        if replicas == 2 {
            group.switch_over(&["--to", &cluster.named("broker-0-2")])?;
        }
    }
    let status = group.until_moved(CHANGE, &cluster.named("broker-0-2"))?;
    anyhow::ensure!(status["history"][0]["planned"] == true, "{status}");
    with_learner(group, topic)?;
    Ok(String::new())
}

/// A third member that has every message and may be read, but is not among those in sync.
fn with_learner(group: &Group<'_>, topic: &str) -> anyhow::Result<()> {
    let cluster = &group.cluster;
    cluster.patch(r#"{"spec":{"brokers":{"learnersPerGroup":1}}}"#)?;
    cluster.until_ready(CHANGE)?;
    cluster.send_and_count(topic, 5, 20)?;
    group.until(CHANGE, "the learner follows, and only that", |status| {
        let learner = &status["members"][2];
        let follows =
            learner["role"] == "Learner" && learner["readable"] == true && learner["lagBytes"] == 0;
        follows && learner["inSync"] == false && status["summary"]["inSync"] == "2/3"
    })?;
    Ok(())
}

/// The master's node is drained: the master hands over, and the drain ends.
pub(super) fn drained(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let before = group.master()?;
    let pod = kube.get(cluster.namespace(), "pod", &before)?;
    let node = pod.and_then(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned));
    let node = node.context("the master runs nowhere")?;
    let drain = [
        "drain",
        &node,
        "--ignore-daemonsets",
        "--delete-emptydir-data",
        &format!("--pod-selector=rocketmq.rs/cluster={}", cluster.name()),
        &timeout(Duration::from_mins(2)),
    ];
    let started = Instant::now();

    let drained = kube.slow_kubectl(&drain);
    let seconds = started.elapsed().as_secs_f64();
    let moved = group.until_moved(CHANGE, &before);
    let sent = group.until_sent(topic);
    kube.kubectl(&["uncordon", &node])?;
    drained?;
    let status = moved?;
    anyhow::ensure!(status["history"][0]["planned"] == true, "{status}");
    sent.context("while the node was empty")?;
    group.until_in_sync("2/2")?;
    cluster.until_ready(CHANGE)?;
    cluster.send_and_count(topic, 5, 11)?;
    Ok(format!("(the node was empty after {seconds:.1} s)"))
}
