//! Retention and quotas, from a manifest and from `rocketmq admin`.

use crate::cluster::Cluster;
use rmq_testing::blocking::eventually;
use serde_json::{Value, json};

const MANIFEST: &str = "\
apiVersion: rocketmq.rs/v1alpha1
kind: RocketMQCluster
metadata: {name: shop}
spec:
  version: 0.1.0
  nameServer: {replicas: 1}
  brokers: {groups: 2, replicasPerGroup: 0, config: {mappedFileSizeCommitLog: '8388608'}}
  defaultUserQuota: {connections: 50}
---
apiVersion: rocketmq.rs/v1alpha1
kind: Topic
metadata: {name: audit}
spec: {cluster: shop, retention: 36h, quota: {sendBytesPerSecond: 1Mi}}
---
apiVersion: rocketmq.rs/v1alpha1
kind: ConsumerGroup
metadata: {name: billing}
spec: {cluster: shop, deadLetterRetention: 2d, quota: {readMessagesPerSecond: 7}}
";

impl Cluster {
    fn hours(&self, topic: &str) -> Vec<i64> {
        let list = self.admin("topic retention");
        let rows = list["topics"].as_array().unwrap().iter();
        let own = rows.filter(|row| row["topic"] == topic);
        own.map(|row| row["retentionMillis"].as_i64().unwrap() / 3_600_000)
            .collect()
    }
}

#[test]
fn a_shorter_retention_is_previewed_and_needs_a_confirmation() {
    let cluster = Cluster::of(MANIFEST);
    assert_eq!(cluster.hours("audit"), [36, 36]);
    assert_eq!(cluster.hours("%DLQ%billing"), [48, 48]);
    eventually("the topic takes a message", || {
        cluster.attempt("send audit kept").1.is_none()
    });
    let preview = cluster.admin("topic alter audit --retention 1h --dry-run");
    assert_eq!(preview["needsConfirmation"], true, "{preview}");
    assert_eq!(preview["removedMessages"], 0);
    cluster.assert_refused("topic alter audit --retention 1h", "pass --yes");
    cluster.assert_refused("topic alter audit -a retention=1h", "pass --yes");
    cluster.assert_refused("topic alter audit --retention 400d", "archive");
    let (preview, error) = cluster.attempt("topic alter audit --retention 400d --dry-run");
    assert_eq!((preview, error.is_some()), (Value::Null, true));
    assert_eq!(cluster.hours("audit"), [36, 36]);
    cluster.admin("topic alter audit --retention 1h --yes");
    assert_eq!(cluster.hours("audit"), [1, 1]);
    cluster.admin("topic alter audit --retention default");
    cluster.admin("topic alter audit --retention default --perm r");
    assert_eq!(cluster.hours("audit"), [72, 72]);
    cluster.admin("topic create events --retention 2h");
    assert_eq!(cluster.hours("events"), [2, 2]);
}

#[test]
fn quotas_of_a_manifest_reach_every_group_and_are_changed_one_by_one() {
    let cluster = Cluster::of(MANIFEST);
    let quota = |whose: &str| cluster.admin(&format!("quota list {whose}"))["quotas"][0].clone();
    assert_eq!(quota("--default-user")["quota"], json!({"connections": 50}));
    assert_eq!(
        quota("--group billing")["brokers"],
        json!(["broker-0", "broker-1"])
    );
    cluster.admin("quota set --topic audit --read-messages-per-second 2k");
    let both = json!({"readMessagesPerSecond": 2000, "sendBytesPerSecond": 1 << 20});
    assert_eq!(quota("--topic audit")["quota"], both);
    let usage = cluster.admin("quota usage --topic audit");
    assert_eq!(usage["usage"][1]["broker"], "broker-1", "{usage}");
    cluster.admin("quota set --topic audit -b broker-0 --send-bytes-per-second none");
    assert_eq!(quota("--topic audit")["differs"], true);
    cluster.assert_refused(
        "quota set --group billing --connections 1",
        "cannot have the limit",
    );
    cluster.assert_refused("quota set --connections 1", "whose quota");
    cluster.admin("quota delete --topic audit");
    assert_eq!(quota("--topic audit"), Value::Null);
    cluster.assert_refused("quota delete --topic audit", "nothing to delete");
}
