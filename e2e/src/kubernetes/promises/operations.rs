//! Operations: by the plugin, and as objects.
//!
//! **Invariant:** an operation ends by itself, says how, and changes nothing that it was not asked for.

use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, READY, RocketMq, SPREAD};
use super::super::{Found, NotHere};
use super::disks::member;
use super::replicas::{Group, light};
use anyhow::Context as _;
use serde_json::Value;

/// The pod of one group, then every pod.
pub(super) fn restarted(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let restart = ["restart", cluster.name()];
    let first = cluster.pods()?;
    kube.plugin(
        cluster.namespace(),
        &[&restart[..], &["--group", "1"]].concat(),
    )?;
    let second = cluster.pods()?;
    let stayed = first.iter().filter(|pod| second.contains(pod));
    let stayed: Vec<&str> = stayed.map(|pod| pod.0.as_str()).collect();
    anyhow::ensure!(
        stayed == ["broker-0-0", "namesrv-0"].map(|pod| cluster.named(pod)),
        "group 1 alone was to be restarted, and these stayed: {stayed:?}"
    );
    let said = kube.plugin(cluster.namespace(), &restart)?;
    let third = cluster.pods()?;
    anyhow::ensure!(
        !third.iter().any(|pod| second.contains(pod)),
        "a pod was left out: {third:?}"
    );
    cluster.until_ready(CHANGE)?;
    Ok(format!("({})", said.trim()))
}

/// A group of consumers reads again, then a group of brokers is emptied and opened again.
pub(super) fn drained(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let namespace = cluster.namespace();
    let create = ["topic", "create", "t", "--cluster", cluster.name()];
    cluster.admin(&[&create[..], &["--queues", "1"]].concat())?;
    cluster.admin(&["group", "create", "billing", "--cluster", cluster.name()])?;
    let send = ["send", "t", "hello", "--broker-group", "broker-1"];
    let read = |wanted: usize| -> anyhow::Result<()> {
        let read = cluster.read_by("billing", "t")?;
        anyhow::ensure!(read == wanted, "{read} messages were read, not {wanted}");
        Ok(())
    };
    cluster.admin(&send)?;
    read(1)?;
    let reset = [
        "reset-offsets",
        cluster.name(),
        "--consumer-group",
        "billing",
    ];
    let first = ["--topic", "t", "--to", "first"];
    kube.plugin(namespace, &[reset, first].concat())?;
    read(1)?;

    cluster.admin(&send)?;
    let of_group = [cluster.name(), "--group", "1"];
    let drain = [&["drain"], &of_group[..], &["--no-wait"]].concat();
    let made = kube.plugin(namespace, &drain)?;
    let mut words = made.split([' ', ';', ':', ',', '\n']);
    let operation = words.find(|word| word.starts_with(cluster.name()));
    let operation = operation.with_context(|| format!("no operation is named: {made}"))?;
    let name = cluster.named("broker-1");
    let group = (namespace, "rmqbg", name.as_str());
    kube.until_object(group, CHANGE, "the group takes no sends", |group| {
        let drain = &group["status"]["drain"];
        drain["phase"] == "Draining" && drain["remainingMessages"] == 1
    })?;
    let refused = cluster.try_admin(&send)?;
    anyhow::ensure!(!refused.ok, "it took a send: {}", refused.out);
    let waits = kube.get(namespace, "rmqop", operation)?.unwrap_or_default();
    anyhow::ensure!(
        waits["status"]["finishedAt"].is_null(),
        "it ended while a message was left: {}",
        waits["status"]
    );
    read(1)?;
    ended(cluster, operation)?;
    kube.plugin(namespace, &[&["uncordon"], &of_group[..]].concat())?;
    until(CHANGE, "it takes sends again", || {
        Ok(cluster.try_admin(&send)?.ok)
    })?;
    cluster.until_ready(CHANGE)?;
    Ok(String::new())
}

/// A member that copies gets an empty disk once, and copies everything anew.
pub(super) fn replaced(kube: &KubeCluster) -> Found {
    let learner = "replicasPerGroup: 0, learnersPerGroup: 1";
    let spec = light().replace("replicasPerGroup: 1", learner);
    let group = Group::up_as(kube, "copy", (&spec, "1/2"))?;
    let cluster = &group.cluster;
    cluster.admin(&["topic", "create", "t", "--cluster", "copy"])?;
    // So much that the status calls a member without it behind.
    cluster.admin(&["send", "t", &"x".repeat(8192), "--count", "20"])?;
    let (namespace, pod) = (cluster.namespace(), "copy-broker-0-1");
    let claim = (namespace, "pvc", "data-copy-broker-0-1");
    let before = kube.get(claim.0, claim.1, claim.2)?.context("no claim")?;
    let status = group.until(READY, "the member has an id", |status| {
        member(status, pod)["brokerId"].is_i64()
    })?;
    kube.apply(&format!(
        "apiVersion: rocketmq.rs/v1alpha1\nkind: Operation\nmetadata: {{name: replace, namespace: \
         {namespace}}}\nspec: {{cluster: copy, type: ReplaceReplica, pod: {pod}}}\n"
    ))?;
    let is_other =
        |claim: &Value, than: &Value| claim["metadata"]["uid"] != than["metadata"]["uid"];
    let after = kube.until_object(claim, CHANGE, "another disk is there", |claim| {
        is_other(claim, &before)
    })?;
    ended(cluster, "replace")?;
    group.until(CHANGE, "another member has copied everything", |now| {
        let now = member(now, pod);
        now["brokerId"].is_i64()
            && now["brokerId"] != member(&status, pod)["brokerId"]
            && now["readable"] == true
            && now["lagBytes"] == 0
    })?;
    cluster.until_ready(CHANGE)?;
    let last = kube.get(claim.0, claim.1, claim.2)?.context("no claim")?;
    anyhow::ensure!(!is_other(&last, &after), "the disk was replaced twice");
    Ok(String::new())
}

/// Both masters are brought to one node, and one of them leaves it.
pub(super) fn rebalanced(kube: &KubeCluster) -> Found {
    let spec = light().replace("groups: 1", "groups: 2");
    let (cluster, _) = RocketMq::up(kube, "even", &spec)?;
    let (first, second) = (members(&cluster, 0)?, members(&cluster, 1)?);
    let shared = first.iter().find_map(|one| {
        let other = second.iter().find(|other| other.node == one.node);
        other.map(|other| (one, other))
    });
    let Some((one, other)) = shared else {
        anyhow::bail!(NotHere("no node has members of both groups"));
    };
    for (group, member) in [("0", one), ("1", other)] {
        let to = ["switchover", "even", "--group", group, "--to", &member.pod];
        kube.plugin(cluster.namespace(), &to)?;
    }
    // Only members in sync may take a master, and a group's status may follow that of an operation.
    let on_one_node = || -> anyhow::Result<bool> {
        let node_of = |group| {
            let master = members(&cluster, group)?
                .into_iter()
                .find(|member| member.is_master);
            master
                .map(|master| master.node)
                .context("a group has no master")
        };
        Ok(node_of(0)? == node_of(1)?)
    };
    until(SPREAD, "both masters are on one node", on_one_node)?;
    let said = kube.plugin(cluster.namespace(), &["rebalance", "even"])?;
    until(SPREAD, "the masters are on two nodes", || {
        Ok(!on_one_node()?)
    })?;
    cluster.until_ready(CHANGE)?;
    Ok(format!("({})", said.trim()))
}

struct Member {
    pod: String,
    node: String,
    is_master: bool,
}

/// The members of a group, once all are in sync.
fn members(cluster: &RocketMq<'_>, group: i32) -> anyhow::Result<Vec<Member>> {
    let name = format!("even-broker-{group}");
    let place = (cluster.namespace(), "rmqbg", name.as_str());
    let what = "every member is in sync under a master";
    let group = cluster.kube.until_object(place, READY, what, |group| {
        let status = &group["status"];
        status["summary"]["inSync"] == "2/2" && status["currentMaster"]["pod"].is_string()
    })?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let members = group["status"]["members"].as_array().into_iter().flatten();
    let members = members.map(|member| Member {
        pod: text(&member["pod"]),
        node: text(&member["node"]),
        is_master: member["pod"] == group["status"]["currentMaster"]["pod"],
    });
    Ok(members.collect())
}

/// Waits for the end of an operation, which must be a good one.
pub(super) fn ended(cluster: &RocketMq<'_>, name: &str) -> anyhow::Result<()> {
    let place = (cluster.namespace(), "rmqop", name);
    let what = "the operation ends";
    let operation = cluster
        .kube
        .until_object(place, CHANGE, what, |operation| {
            operation["status"]["finishedAt"].is_string()
        })?;
    let status = &operation["status"];
    anyhow::ensure!(status["phase"] == "Succeeded", "{status}");
    Ok(())
}
