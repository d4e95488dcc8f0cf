//! Controllers that are rolled and lost, and groups that can never lose a member safely.
//!
//! **Invariant:** a majority of controllers is there as long as the operator alone takes them away, and
//! no step waits for what cannot happen.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::no_room::NoRoom;
use super::super::rocketmq::{CHANGE, condition, is};
use super::replicas::{Group, kill, light};
use anyhow::Context as _;
use std::time::Duration;

const LOOK: Duration = Duration::from_millis(200);

/// Every controller gets a new template: one after the other, the leader last.
pub(super) fn rolled(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let topic = &cluster.new_topic()?;
    let object = cluster.until_ready(CHANGE)?;
    let leader = object["status"]["controllers"]["leader"].as_str();
    let leader = leader.context("nobody leads")?.to_owned();
    let master = group.master()?;
    let pods = [0, 1, 2].map(|ordinal| cluster.named(&format!("controller-{ordinal}")));
    // All at one moment.
    let look = || -> anyhow::Result<[(Option<String>, bool); 3]> {
        let all = kube.list(
            cluster.namespace(),
            "pods",
            "app.kubernetes.io/component=controller",
        )?;
        Ok(pods.each_ref().map(|name| {
            let pod = all
                .iter()
                .find(|pod| pod["metadata"]["name"] == name.as_str());
            let uid = pod.and_then(|pod| pod["metadata"]["uid"].as_str().map(str::to_owned));
            (uid, pod.is_some_and(|pod| is(pod, "Ready")))
        }))
    };
    let before = look()?;
    cluster.patch(r#"{"spec":{"controller":{"resources":{"requests":{"cpu":"51m"}}}}}"#)?;
    let mut order: Vec<&String> = Vec::new();
    crate::poll::until_every(LOOK, CHANGE, "every controller is another pod", || {
        let now = look()?;
        let ready = now.iter().filter(|(_, ready)| *ready).count();
        anyhow::ensure!(ready >= 2, "{ready} controllers are left: {now:?}");
        for (at, name) in pods.iter().enumerate() {
            if now[at].0 != before[at].0 && !order.contains(&name) {
                order.push(name);
            }
        }
        Ok(order.len() == pods.len())
    })?;
    anyhow::ensure!(
        order.last().is_some_and(|last| **last == leader),
        "{leader} led, and the order was {order:?}"
    );
    let seconds = group.until_sent(topic)?;
    cluster.until_ready(CHANGE)?;
    anyhow::ensure!(group.master()? == master, "the master has changed");
    cluster.send_and_count(topic, 5, 6)?;
    Ok(format!(
        "(a send was taken {seconds:.1} s after the leader's pod was another one)"
    ))
}

/// Controllers 3 → 1 → 3: masters stay, and sends are taken.
pub(super) fn scaled(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let master = group.master()?;
    for (count, sent) in [(1, 10), (3, 15)] {
        cluster.patch(&format!(
            "{{\"spec\":{{\"controller\":{{\"replicas\":{count}}}}}}}"
        ))?;
        cluster.until_ready(CHANGE)?;
        until(CHANGE, "so many controllers have a pod", || {
            let pods = cluster.pods()?;
            Ok(pods
                .iter()
                .filter(|pod| pod.0.contains("controller"))
                .count()
                == count)
        })?;
        anyhow::ensure!(group.master()? == master, "the master has changed");
        cluster.send_and_count(topic, 5, sent)?;
    }
    Ok(String::new())
}

/// The leader is killed, then a majority is away.
pub(super) fn lost(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let before = cluster.pods()?;
    let object = cluster.until_ready(CHANGE)?;
    let leader = object["status"]["controllers"]["leader"].as_str();
    let leader = leader.context("nobody leads")?;
    kill(kube, cluster.namespace(), leader)?;
    let seconds = group.until_sent(topic)?;
    let place = (cluster.namespace(), "pod", leader);
    kube.until_object(place, CHANGE, "it is back", |pod| is(pod, "Ready"))?;
    cluster.until_ready(CHANGE)?;
    let no_room = NoRoom::for_pods_of(cluster)?;
    for ordinal in [0, 1] {
        let pod = cluster.named(&format!("controller-{ordinal}"));
        kill(kube, cluster.namespace(), &pod)?;
    }
    cluster.until(CHANGE, "the status says that nobody leads", |object| {
        condition(object, "QuorumHealthy") == ("False", "NoLeader")
    })?;
    let read = ["consume", topic, "--from", "first", "--max", "5"];
    cluster.admin(&read)?;
    // Longer than a lease: by then only its replica keeps the master writable.
    std::thread::park_timeout(Duration::from_secs(5));
    cluster.send_and_count(topic, 3, 9)?;
    let object = cluster.object()?;
    anyhow::ensure!(is(&object, "Available"), "{}", object["status"]);
    drop(no_room);
    cluster.until_ready(CHANGE)?;
    let brokers = |pods: &[(String, u64, String)]| -> Vec<(String, u64, String)> {
        let brokers = pods.iter().filter(|pod| pod.0.contains("broker"));
        brokers.cloned().collect()
    };
    let after = cluster.pods()?;
    anyhow::ensure!(brokers(&after) == brokers(&before), "{after:?}");
    group.until_sent(topic)?;
    cluster.send_and_count(topic, 4, 14)?;
    Ok(format!(
        "(a send was taken {seconds:.1} s after the leader was killed)"
    ))
}

/// Two members, and both must have every message: a roll cannot keep that, and ends nevertheless.
pub(super) fn never_safe(kube: &KubeCluster) -> Found {
    let spec = light().replace(
        "replicasPerGroup: 1",
        "replicasPerGroup: 1, replication: {minInSync: 2}",
    );
    let group = Group::up_as(kube, "unsafe", (&spec, "2/2"))?;
    let cluster = &group.cluster;
    cluster.admin(&["topic", "create", "t", "--cluster", "unsafe"])?;
    cluster.send_and_count("t", 5, 5)?;
    cluster.patch(r#"{"spec":{"brokers":{"config":{"serverSelectorThreads":"2"}}}}"#)?;
    cluster.until_ready(CHANGE)?;
    cluster.send_and_count("t", 5, 10)?;
    Ok(String::new())
}
