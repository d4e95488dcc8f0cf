//! `Topic`: a topic on every broker group of a cluster, groups that come later too, or on chosen ones.
//!
//! **Invariant:** a topic that somebody else made is adopted, never emptied; deleting the object,
//! or moving the topic, deletes messages only with `deletionPolicy: Delete`.

use crate::defaults;
use crate::duration::LongDurationText;
use crate::quota::TopicQuota;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired state of a topic.
#[serde_with::skip_serializing_none]
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "Topic",
    doc = "A topic on the broker groups of a RocketMQCluster.",
    namespaced,
    status = "TopicStatus",
    derive = "PartialEq",
    shortname = "rmqt",
    category = "rocketmq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Topic", type_ = "string", json_path = ".status.topic"),
    printcolumn(name = "Type", type_ = "string", json_path = ".spec.type"),
    printcolumn(name = "Queues", type_ = "integer", json_path = ".spec.writeQueues"),
    printcolumn(name = "Applied", type_ = "string", json_path = ".status.summary"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = r#".status.conditions[?(@.type=="Ready")].status"#
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Retention",
        type_ = "string",
        json_path = ".status.stored.retention",
        priority = 1
    ),
    printcolumn(
        name = "Oldest",
        type_ = "date",
        json_path = ".status.stored.oldestMessageAt",
        priority = 1
    ),
    validation = Rule::new("has(self.spec.topic) || self.metadata.name.size() <= 127")
        .message("set spec.topic: metadata.name exceeds the 127-byte limit for a topic name")
)]
#[x_kube(
    validation = Rule::new("self.cluster == oldSelf.cluster").message("cluster is immutable"),
    validation = Rule::new(crate::team::SAME_HOME).message("clusterNamespace is immutable"),
    validation = Rule::new(
        "has(self.topic) == has(oldSelf.topic) && (!has(self.topic) || self.topic == oldSelf.topic)"
    ).message("topic is immutable"),
    validation = Rule::new("self.type == oldSelf.type")
        .message("type is immutable, because consumers rely on it: create a new topic instead"),
    validation = Rule::new("self.readQueues >= self.writeQueues")
        .message(crate::rules::READ_QUEUES),
    validation = Rule::new("!has(self.liteTopicExpiry) || self.type == 'Lite'")
        .message(crate::rules::EXPIRY_NEEDS_LITE),
    validation = Rule::new(
        "!has(self.topic) || !(self.topic.startsWith('%RETRY%') || self.topic.startsWith('%DLQ%') \
         || self.topic.startsWith('rmq_sys_') || self.topic == 'SCHEDULE_TOPIC_XXXX')"
    ).message(crate::rules::NOT_A_SYSTEM_NAME)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicSpec {
    /// Name of the `RocketMQCluster`.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// Namespace of the cluster, whose `spec.teams` must list this object's. Defaults to the object's own. Immutable.
    #[schemars(length(min = 1, max = 63))]
    pub cluster_namespace: Option<String>,
    /// Name of the topic. Defaults to `metadata.name`. Immutable.
    #[schemars(length(min = 1, max = 127), regex(pattern = r"^[%|a-zA-Z0-9_-]+$"))]
    pub topic: Option<String>,
    /// Message type of the topic. Immutable.
    #[serde(default, rename = "type")]
    pub kind: TopicType,
    /// Number of write queues on each broker group.
    #[serde(default = "defaults::topic_queues")]
    #[schemars(range(min = 1, max = 1024))]
    pub write_queues: i32,
    /// Number of read queues on each broker group. Surplus queues stay readable until they are drained.
    #[serde(default = "defaults::topic_queues")]
    #[schemars(range(min = 1, max = 1024))]
    pub read_queues: i32,
    /// Whether clients may send, consume, or both.
    #[serde(default)]
    pub permission: TopicPermission,
    /// Zero-based indexes of the broker groups that host the topic. If omitted, all groups host it.
    /// Changing the list moves the topic: a removed group stops accepting sends and stays readable
    /// until its messages are consumed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128), inner(range(min = 0, max = 127)))]
    pub groups: Vec<i32>,
    /// Gives the topic a fixed list of queues, so that outages and scaling reorder no key. New broker
    /// groups then join it only through `groups`. If omitted, the brokers' setting stays.
    pub keep_order: Option<bool>,
    /// Lets every change of the fixed list refuse remoting producers for up to 35 s. Otherwise each
    /// such change waits for `kubectl rmq confirm`.
    pub allow_pause: Option<bool>,
    /// How long messages can be read, such as `36h` or `400d`. More than the log's retention needs
    /// `archive` on the cluster; less hides messages and frees no space on the volumes. Shortening it
    /// waits for `kubectl rmq confirm`. If omitted, the cluster's default applies.
    pub retention: Option<LongDurationText>,
    /// With `type: Lite`: how long after its last message a lite topic is deleted, consumed or not.
    /// Whole minutes from `1m` to `30d`. Shortening it waits for
    /// `kubectl rmq confirm`. If omitted, lite topics do not expire.
    pub lite_topic_expiry: Option<LongDurationText>,
    /// Limits on each broker group, for all clients of the topic together.
    pub quota: Option<TopicQuota>,
    /// What happens to the topic when this object is deleted, and on a group that the topic has
    /// left. `Retain`: nothing. `Delete`: it is deleted, with its messages.
    #[serde(default)]
    pub deletion_policy: ObjectDeletionPolicy,
    /// How an existing topic with different settings is treated. `Full`: it is updated.
    /// `AdoptOnly`: the difference is reported and the topic is left unchanged.
    #[serde(default)]
    pub managed: ManagedMode,
}

/// What messages of a topic are.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum TopicType {
    /// Plain messages.
    #[default]
    Normal,
    /// Messages in order of each message group.
    Fifo,
    /// Messages that appear later.
    Delay,
    /// Messages that are committed or rolled back.
    Transaction,
    /// Messages that are consumed by priority; each queue is one priority.
    Priority,
    /// Messages in lite topics: ordered queues that their first message creates.
    Lite,
}

impl TopicType {
    /// Value of the topic's attribute `message.type`.
    #[must_use]
    pub const fn attribute(self) -> &'static str {
        match self {
            Self::Normal => "NORMAL",
            Self::Fifo => "FIFO",
            Self::Delay => "DELAY",
            Self::Transaction => "TRANSACTION",
            Self::Priority => "PRIORITY",
            Self::Lite => "LITE",
        }
    }
}

/// What clients may do with a topic.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum TopicPermission {
    /// Send and consume.
    #[default]
    ReadWrite,
    /// Consume.
    ReadOnly,
    /// Send.
    WriteOnly,
}

impl TopicPermission {
    /// RocketMQ's number: 4 reads, 2 writes.
    #[must_use]
    pub const fn bits(self) -> i32 {
        match self {
            Self::ReadWrite => 6,
            Self::ReadOnly => 4,
            Self::WriteOnly => 2,
        }
    }
}

/// What deleting an object does to what brokers have.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum ObjectDeletionPolicy {
    /// Nothing.
    #[default]
    Retain,
    /// It is deleted on every broker, with its messages or offsets.
    Delete,
}

/// Whether what exists and differs is changed.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum ManagedMode {
    /// It is made as the object says.
    #[default]
    Full,
    /// What is missing is made; what differs is reported and left.
    AdoptOnly,
}

/// Observed state of a topic.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: Option<i64>,
    /// Name of the topic.
    pub topic: Option<String>,
    /// Names of the broker groups on which the topic matches this spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub applied: Vec<String>,
    /// Broker groups that still host the topic although `spec.groups` does not list them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub leaving: Vec<LeavingGroup>,
    /// Broker groups that keep more than `spec.readQueues` queues readable until those are drained.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub shrinking: Vec<LeavingGroup>,
    /// The fixed list of queues, and how far its change is. Present with `keepOrder`.
    pub order: Option<TopicOrderStatus>,
    /// What the brokers hold. Present if the topic or the cluster's `archive` has a `retention`, and
    /// every broker group reports.
    pub stored: Option<StoredStatus>,
    /// Number of lite topics, rounded up to two significant digits. Present with `type: Lite`, if
    /// every broker group reports.
    pub lite_topics: Option<i64>,
    /// Settings that the operator removes from the brokers when they leave the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub managed_settings: Vec<ManagedSetting>,
    /// Number of up-to-date broker groups out of those that should host the topic, such as `2/2`.
    #[serde(default)]
    pub summary: String,
    /// Changes that wait for a confirmation. `kubectl rmq confirm` lists and approves them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_confirmations: Vec<crate::PendingConfirmation>,
    /// Rises when confirmed changes are complete, so that their tokens cannot be used again.
    pub confirmation_round: Option<i64>,
    /// Standard Kubernetes conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// The fixed list of queues of a topic.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicOrderStatus {
    /// `Fixing`, `Stable`, `Waiting`, `Closing` or `Draining`.
    pub phase: String,
    /// Version of the list, which every change raises.
    pub version: i64,
    /// Names of the broker groups in the list.
    pub brokers: Vec<String>,
    /// Consumer groups that still read the old part.
    pub blocked_by: Vec<String>,
    /// Whether the topic has remoting producers, which a change would pause.
    pub remoting_producers: bool,
}

/// What the brokers hold of a topic.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StoredStatus {
    /// The retention in force; the shortest, if the broker groups differ.
    pub retention: String,
    /// Its share of the archive in bytes, rounded. Absent without an archive.
    pub archived_bytes: Option<i64>,
    /// When the oldest message that can be read was stored. Absent if there is none.
    pub oldest_message_at: Option<Time>,
}

/// An optional setting that the operator has applied.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum ManagedSetting {
    /// The quota.
    Quota,
    /// The retention of the topic, or of the dead letters.
    Retention,
    /// The expiry of a topic's lite topics, or a consumer group's binding to them.
    Lite,
}

/// A broker group that a topic, or some of its queues, is leaving.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LeavingGroup {
    /// Broker name of the group.
    pub broker: String,
    /// When the topic or the queues were closed for sends on this group.
    pub closed_at: Time,
    /// Messages that are waited for on this group, once for each reason, rounded.
    pub remaining_messages: i64,
    /// What those are, and how to give them up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting_for: Option<String>,
}

impl Topic {
    /// The topic's name.
    #[must_use]
    pub fn topic_name(&self) -> &str {
        self.spec
            .topic
            .as_deref()
            .or(self.metadata.name.as_deref())
            .unwrap_or_default()
    }
}
