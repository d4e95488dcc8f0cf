//! Topic and ConsumerGroup objects.
//!
//! **Invariant:** what an object says is on every group, later ones too; deleting it deletes no
//! message unless it said so.

use super::super::Found;
use super::super::command::{timeout, until};
use super::super::rocketmq::{CHANGE, RocketMq, SPREAD, is};
use super::replicas::Group;
use std::time::Duration;

pub(super) fn check(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let (namespace, name) = (cluster.namespace(), cluster.name());
    kube.apply(&format!(
        r"
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata: {{name: kept, namespace: {namespace}}}
spec: {{cluster: {name}, writeQueues: 3, readQueues: 3, retention: 90m, quota: {{sendMessagesPerSecond: 777}}}}
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata: {{name: gone, namespace: {namespace}}}
spec: {{cluster: {name}, topic: Gone_Topic, deletionPolicy: Delete}}
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata: {{name: billing, namespace: {namespace}}}
spec: {{cluster: {name}, quota: {{readBytesPerSecond: 1Mi}}}}
"
    ))?;
    for (kind, name) in [("rmqt", "kept"), ("rmqt", "gone"), ("rmqcg", "billing")] {
        kube.until_object(
            (namespace, kind, name),
            CHANGE,
            "the object is Ready",
            |object| is(object, "Ready"),
        )?;
    }
    cluster.send_and_count("kept", 4, 4)?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":2}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let later = |topic: &str| cluster.admin(&["send", topic, "x", "--broker-group", "broker-1"]);
    later("kept")?;
    later("Gone_Topic")?;
    retention_and_quotas(cluster)?;
    let limit = timeout(Duration::from_secs(25));
    for object in ["rmqt/kept", "rmqt/gone"] {
        kube.slow_kubectl(&["-n", namespace, "delete", object, &limit])?;
    }
    until(SPREAD, "the topic that should go is gone", || {
        Ok(!cluster.admin(&["topic", "list"])?.contains("Gone_Topic"))
    })?;
    let topics = cluster.admin(&["topic", "list"])?;
    anyhow::ensure!(
        topics.contains("kept"),
        "a topic that should stay is gone: {topics}"
    );
    Ok(String::new())
}

/// Both reach a group that was added later, and follow an edit of the object.
fn retention_and_quotas(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let (kube, namespace) = (cluster.kube, cluster.namespace());
    let quotas = || cluster.admin(&["quota", "list", "-b", "broker-1", "-o", "json"]);
    until(CHANGE, "the later group has both quotas", || {
        let listed = quotas()?;
        Ok(listed.contains(r#""sendMessagesPerSecond":777"#)
            && listed.contains(r#""readBytesPerSecond":1048576"#))
    })?;
    let expect_retention = |retention: &str| {
        let what = format!("the status shows a retention of {retention}");
        kube.until_object((namespace, "rmqt", "kept"), CHANGE, &what, |object| {
            is(object, "Ready") && object["status"]["stored"]["retention"] == retention
        })
    };
    expect_retention("90m")?;
    let edit = r#"{"spec":{"retention":"3h","quota":null}}"#;
    kube.kubectl(&[
        "-n",
        namespace,
        "patch",
        "rmqt/kept",
        "--type=merge",
        "-p",
        edit,
    ])?;
    expect_retention("3h")?;
    until(SPREAD, "the topic's quota is gone", || {
        Ok(!quotas()?.contains("sendMessagesPerSecond"))
    })
}
