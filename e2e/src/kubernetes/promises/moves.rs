//! What goes elsewhere while a cluster lives: a topic to another group, NameServers to another port.
//!
//! **Invariant:** every message is read once, wherever it was sent to.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::{timeout, until};
use super::super::rocketmq::{CHANGE, RocketMq, SPREAD, is, message};
use super::replicas::Group;
use serde_json::Value;

/// From the first of two groups to the second, with 100 messages that a consumer group has not read.
pub(super) fn topic(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let (namespace, name) = (cluster.namespace(), cluster.name());
    let place = |group: u8, what: &str, holds: fn(&Value) -> bool| {
        cluster.kube.apply(&format!(
            "{{apiVersion: rocketmq.rs/v1alpha1, kind: Topic, metadata: {{name: moved, namespace: {namespace}}}, \
             spec: {{cluster: {name}, groups: [{group}], writeQueues: 1, readQueues: 1, deletionPolicy: Delete}}}}"
        ))?;
        let object = (namespace, "rmqt", "moved");
        cluster.kube.until_object(object, CHANGE, what, holds)
    };
    place(0, "the topic is there", |topic| is(topic, "Ready"))?;
    cluster.admin(&["group", "create", "movers", "--cluster", name])?;
    cluster.admin(&["send", "moved", "first"])?;
    cluster.read_by("movers", "moved")?;
    cluster.admin(&["send", "moved", "before", "--count", "100"])?;
    let waits = place(1, "the topic waits for its consumers", |topic| {
        topic["status"]["leaving"][0]["remainingMessages"] == 100
    })?;
    let told = message(&waits, "Ready");
    anyhow::ensure!(told.contains("of moved for movers"), "{told}");
    let after = ["send", "moved", "after", "--count", "10"];
    cluster.admin(&[&after[..], &["--broker-group", "broker-1"]].concat())?;
    let read = cluster.read_by("movers", "moved")?;
    anyhow::ensure!(read == 110, "{read} messages were read, not 110");
    place(1, "the topic has moved", |topic| is(topic, "Ready"))?;
    until(SPREAD, "the route has the new group alone", || {
        let route = cluster.admin(&["topic", "route", "moved"])?;
        Ok(route.contains("broker-1") && !route.contains("broker-0"))
    })?;
    cluster.send_and_count("moved", 1, 11)?;
    // Its group could not be removed by the next promise.
    let delete = ["-n", namespace, "delete", "rmqt/moved", &timeout(CHANGE)];
    cluster.kube.slow_kubectl(&delete)?;
    Ok(String::new())
}

/// The dashboard's image is not there: its pod is admitted, and the cluster does not wait for it.
pub(super) fn name_servers(kube: &KubeCluster) -> Found {
    let spec = "{nameServer: {replicas: 1, port: 19876}, \
                brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}, \
                dashboard: {image: 'localhost/no-dashboard:1'}}";
    let (cluster, _) = RocketMq::up(kube, "ported", spec)?;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let rolls = dashboard_knows(&cluster, ":19876")?;
    cluster.patch(r#"{"spec":{"nameServer":{"replicas":3}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let rolled = dashboard_knows(&cluster, "namesrv-2")? - rolls;
    anyhow::ensure!(rolled == 1, "the dashboard was changed {rolled} times");
    cluster.patch(r#"{"spec":{"operation":{"hibernated":true}}}"#)?;
    until(CHANGE, "no pod runs", || Ok(cluster.pods()?.is_empty()))?;
    cluster.patch(
        r#"{"spec":{"operation":{"hibernated":false},"nameServer":{"replicas":1,"port":29876}}}"#,
    )?;
    cluster.until_ready(CHANGE)?;
    dashboard_knows(&cluster, ":29876")?;
    cluster.send_and_count(topic, 5, 10)?;
    Ok(String::new())
}

/// Waits until a pod of the dashboard has the NameServers of the status; gives its Deployment's generation.
fn dashboard_knows(cluster: &RocketMq<'_>, among: &str) -> anyhow::Result<i64> {
    let (kube, namespace) = (cluster.kube, cluster.namespace());
    let servers = cluster.name_servers()?;
    anyhow::ensure!(servers.contains(among), "{servers}");
    until(
        CHANGE,
        "a pod of the dashboard knows the NameServers",
        || {
            let pods = kube.list(namespace, "pods", "app.kubernetes.io/component=dashboard")?;
            let knows = |pod: &Value| pod["spec"]["containers"][0]["env"][0]["value"] == *servers;
            Ok(pods.iter().any(knows))
        },
    )?;
    let found = kube.get(namespace, "deployment", &cluster.named("dashboard"))?;
    let generation = found.and_then(|found| found["metadata"]["generation"].as_i64());
    generation.ok_or_else(|| anyhow::anyhow!("the dashboard has no Deployment"))
}
