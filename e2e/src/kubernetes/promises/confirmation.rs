//! `kubectl rmq confirm` and the annotation `rocketmq.rs/confirm`, with the generations and UIDs of a real API server.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, RocketMq, is};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

const SPEC: &str = "{nameServer: {replicas: 1}, brokers: {groups: 2, replicasPerGroup: 0, \
                    storage: {size: 1Gi}, terminationGracePeriod: 5s}}";
const TOPIC: &str = "audit";

pub(super) fn check(kube: &KubeCluster) -> Found {
    let (cluster, _) = RocketMq::up(kube, "consent", SPEC)?;
    shorten_retention(&cluster)?;
    skip_drain(&cluster)?;
    Ok(String::new())
}

fn shorten_retention(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let kube = cluster.kube;
    let namespace = cluster.namespace();
    let topic = |retention: &str, token: &str| {
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic",
            "metadata": {"name": TOPIC, "namespace": namespace, "annotations": {"rocketmq.rs/confirm": token}},
            "spec": {"cluster": cluster.name(), "retention": retention},
        });
        object.to_string()
    };
    let until_stored = |retention: &str| {
        kube.until_object(
            (namespace, "rmqt", TOPIC),
            CHANGE,
            "the retention is applied",
            |topic| is(topic, "Ready") && topic["status"]["stored"]["retention"] == retention,
        )
    };
    kube.apply(&topic("9h", ""))?;
    until_stored("9h")?;
    for broker in ["broker-0", "broker-1"] {
        cluster.admin(&["send", TOPIC, "hello", "--broker-group", broker])?;
    }

    // As in Git: the token arrives with its edit, and then stays.
    let token = planned_token(cluster, 2, &[topic("3h", "")])?;
    for retention in ["3h", "9h"] {
        kube.apply(&topic(retention, &token))?;
        until_stored(retention)?;
    }
    kube.apply(&topic("3h", &token))?;
    let second = pending_token(cluster, "Topic")?;
    ensure!(second != token, "a repeated edit has the same token");
    ensure!(
        kube.plugin(namespace, &["confirm", &token]).is_err(),
        "a stale token was accepted"
    );

    kube.kubectl(&["-n", namespace, "delete", "rmqt", TOPIC])?;
    // The new object reaches the generation that the first token was made for.
    for retention in ["9h", "3h"] {
        kube.apply(&topic(retention, &token))?;
    }
    let third = pending_token(cluster, "Topic")?;
    let listed = kube.plugin(namespace, &["confirm"])?;
    ensure!(
        listed.contains(&third) && listed.contains("would remove"),
        "{listed}"
    );
    kube.plugin(namespace, &["confirm", &third])?;
    until_stored("3h").map(drop)
}

/// Nobody reads the topic, so the drain would wait for its message.
fn skip_drain(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let kube = cluster.kube;
    let planned = planned_token(cluster, 1, &[])?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":1}}}"#)?;
    let pending = pending_token(cluster, "RocketMQCluster")?;
    ensure!(
        pending == planned,
        "the plan printed {planned}, but the status has {pending}"
    );
    kube.plugin(cluster.namespace(), &["confirm", &pending])?;
    until(CHANGE, "the group is gone", || {
        Ok(kube
            .get(cluster.namespace(), "rmqbg", &cluster.named("broker-1"))?
            .is_none())
    })
}

/// The token that `plan` prints for so many groups and these other objects.
fn planned_token(cluster: &RocketMq<'_>, groups: u8, others: &[String]) -> anyhow::Result<String> {
    let mut manifest = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster",
        "metadata": {"name": cluster.name(), "namespace": cluster.namespace()},
        "spec": cluster.object()?["spec"],
    });
    manifest["spec"]["brokers"]["groups"] = groups.into();
    let mut documents = vec![manifest.to_string()];
    documents.extend_from_slice(others);
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, documents.join("\n---\n"))?;
    let words = ["plan", "-f", &file.path().display().to_string()];
    let plan = cluster.kube.plugin(cluster.namespace(), &words)?;
    let token = plan.lines().find_map(|line| line.strip_prefix("  token: "));
    token
        .map(str::to_owned)
        .with_context(|| format!("the plan has no token: {plan}"))
}

/// Waits until `confirm` lists an unconfirmed change of this kind.
pub(super) fn pending_token(cluster: &RocketMq<'_>, kind: &str) -> anyhow::Result<String> {
    let mut token = None;
    until(CHANGE, "a change waits for a confirmation", || {
        let listed = cluster
            .kube
            .plugin(cluster.namespace(), &["confirm", "-o", "json"])?;
        for line in listed.lines() {
            let entry: Value = serde_json::from_str(line)?;
            if entry["kind"] == kind && entry["confirmed"] == false {
                token = entry["token"].as_str().map(str::to_owned);
            }
        }
        Ok(token.is_some())
    })?;
    token.context("no token")
}
