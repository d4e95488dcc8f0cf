//! `minInSync` is edited during an outage, and together with the size of its group.
//!
//! **Invariant:** no broker restarts for it.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::no_room::NoRoom;
use super::super::rocketmq::{CHANGE, condition, message};
use super::replicas::{Group, kill, light};
use super::under_load::{observe, opened, tools};

/// Three members, of which two must be in sync.
fn production() -> String {
    let replicas = "replicasPerGroup: 2, replication: {minInSync: 2}";
    light().replace("replicasPerGroup: 1", replicas)
}

fn replicas(group: &Group<'_>) -> anyhow::Result<Vec<String>> {
    let master = group.master()?;
    let pods = (0..3).map(|ordinal| group.cluster.named(&format!("broker-0-{ordinal}")));
    Ok(pods.filter(|pod| *pod != master).collect())
}

/// Two of three members are down, and the user does what the status advises.
pub(super) fn lowered_in_an_outage(kube: &KubeCluster) -> Found {
    let group = Group::up_as(kube, "outage", (&production(), "3/3"))?;
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let name = group.master()?;
    let master = || anyhow::Ok(cluster.pods()?.into_iter().find(|pod| pod.0 == name));
    let before = master()?;
    let no_room = NoRoom::for_pods_of(cluster)?;
    for pod in replicas(&group)? {
        kill(kube, cluster.namespace(), &pod)?;
    }
    cluster.until(CHANGE, "the status advises a lower minimum", |object| {
        condition(object, "ReplicationHealthy") == ("False", "BelowMinInSync")
            && message(object, "ReplicationHealthy").contains("lower replication.minInSync to 1")
    })?;
    cluster.patch(r#"{"spec":{"brokers":{"replication":{"minInSync":1}}}}"#)?;
    let seconds = group.until_sent(topic)?;

    cluster.patch(r#"{"spec":{"brokers":{"replication":{"minInSync":2}}}}"#)?;
    cluster.until(CHANGE, "the higher minimum is observed", |object| {
        object["status"]["observedGeneration"] == object["metadata"]["generation"]
    })?;
    cluster.admin(&["send", topic, "still accepted"])?;
    drop(no_room);
    group.until(CHANGE, "the higher minimum is in force", |status| {
        status["minInSync"] == 2
    })?;
    cluster.until_ready(CHANGE)?;
    anyhow::ensure!(master()? == before, "the master has restarted");
    Ok(format!("(a send was taken {seconds:.1} s after the edit)"))
}

/// `replicasPerGroup: 0` and `minInSync: 1` in one edit, under the official Java client.
pub(super) fn lowered_with_the_replicas(kube: &KubeCluster) -> Found {
    tools(kube)?;
    let group = Group::up_as(kube, "alone", (&opened(&production(), 30971), "3/3"))?;
    let cluster = &group.cluster;
    let first = cluster.named("broker-0-0");
    let brokers = || {
        let mut pods = cluster.pods()?;
        pods.retain(|pod| pod.0.contains("-broker-"));
        anyhow::Ok(pods)
    };
    let mut stays = brokers()?;
    stays.retain(|pod| pod.0 == first);
    let (_, said) = observe(&group, || {
        let edit = r#"{"spec":{"brokers":{"replicasPerGroup":0,"replication":{"minInSync":1}}}}"#;
        cluster.patch(edit)?;
        crate::until(
            CHANGE,
            "only the first member is left, and has not restarted",
            || Ok(brokers()? == stays),
        )?;
        cluster.until_ready(CHANGE)?;
        Ok(String::new())
    })?;
    said.ensure_no_failure()?;
    Ok(format!("({said})"))
}
