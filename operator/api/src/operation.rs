//! `Operation`: something done once to a cluster, with a trace of who asked and how it ended.
//!
//! **Invariant:** an operation never changes; it ends, and stays `ttlAfterFinished`. Types that need
//! controllers end at once with the reason `NeedsController` in a cluster without any.

use crate::defaults;
use crate::duration::DurationText;
use crate::words::words;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// What shall be done.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "Operation",
    doc = "Something done once to a RocketMQCluster.",
    namespaced,
    status = "OperationStatus",
    derive = "PartialEq",
    shortname = "rmqop",
    category = "rocketmq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Type", type_ = "string", json_path = ".spec.type"),
    printcolumn(name = "Group", type_ = "integer", json_path = ".spec.group"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Step", type_ = "string", json_path = ".status.step"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.message",
        priority = 1
    ),
    validation = Rule::new("self.spec == oldSelf.spec").message(crate::rules::OPERATION_IMMUTABLE)
)]
#[x_kube(
    validation = Rule::new("self.type != 'Switchover' || has(self.group)")
        .message(crate::rules::SWITCHOVER_NEEDS_GROUP),
    validation = Rule::new("self.type != 'DrainGroup' || has(self.group)")
        .message(crate::rules::DRAIN_NEEDS_GROUP),
    validation = Rule::new("self.type != 'ReplaceReplica' || has(self.pod)")
        .message(crate::rules::REPLACE_NEEDS_POD),
    validation = Rule::new(
        "self.type != 'ForceElect' || \
         (has(self.group) && has(self.pod) && self.acknowledgeDataLoss)"
    ).message(crate::rules::FORCE_ELECT_NEEDS),
    validation = Rule::new(
        "self.type != 'ResetOffsets' || (has(self.consumerGroup) && has(self.topic) && \
         has(self.to) && has(self.time) == (self.to == 'Time'))"
    ).message(crate::rules::RESET_NEEDS)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OperationSpec {
    /// Name of the `RocketMQCluster`, in the same namespace.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// What shall be done.
    #[serde(rename = "type")]
    pub kind: OperationType,
    /// To which broker group, counted from 0; to all when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 127))]
    pub group: Option<i32>,
    /// To which pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub pod: Option<String>,
    /// Name of a consumer group, for `ResetOffsets`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 120), regex(pattern = r"^[%|a-zA-Z0-9_-]+$"))]
    pub consumer_group: Option<String>,
    /// The topic on which it goes on elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 127), regex(pattern = r"^[%|a-zA-Z0-9_-]+$"))]
    pub topic: Option<String>,
    /// Where it goes on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<ResetPlace>,
    /// With `to: Time`: at the first message stored then or later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// That messages may be lost is understood.
    #[serde(default)]
    pub acknowledge_data_loss: bool,
    /// After this long it fails.
    #[serde(default = "defaults::operation_timeout")]
    pub timeout: DurationText,
    /// How long the object stays after its end.
    #[serde(default = "defaults::operation_ttl")]
    pub ttl_after_finished: DurationText,
}

words! {
    /// What an operation does.
    OperationType {
        /// Makes another member master: `pod`, or the fittest one. Needs controllers.
        Switchover,
        /// Restarts pods in order: all, those of `group`, or `pod` alone.
        Restart,
        /// Takes write permission from a group and waits until it is consumed. It stays without until
        /// the annotation `rocketmq.rs/cordon` of its BrokerGroup is gone (`kubectl rmq uncordon`).
        DrainGroup,
        /// Moves masters, one at a time, until nodes have about as many each. Needs controllers.
        Rebalance,
        /// Lets a consumer group go on at another place of a topic.
        ResetOffsets,
        /// Gives a member an empty disk.
        ReplaceReplica,
        /// Makes a member master that may lack messages: in a group that waits for a master, or to settle
        /// a divergence by naming the present master or the diverged member. Needs controllers.
        ForceElect,
    }
}

words! {
    /// Where a consumer group goes on.
    ResetPlace {
        /// At the oldest message.
        First,
        /// After the newest message.
        Last,
        /// At a time.
        Time,
    }
}

words! {
    /// How far an operation is.
    OperationPhase {
        /// Seen, not begun.
        Pending,
        /// Begun.
        Running,
        /// Done.
        Succeeded,
        /// Not done, and the message says why.
        Failed,
    }
}

/// How an operation goes.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OperationStatus {
    /// How far it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<OperationPhase>,
    /// What is being done.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// What happened, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The pod that is to become master.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// Epoch of the group's master when it was asked to move: it is done only in that epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// Broker names of the groups on which it is done already, so that it is not done there again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub applied: Vec<String>,
    /// When it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// Conditions in the sense of the Kubernetes API conventions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

impl OperationSpec {
    /// An operation of a kind on a whole cluster, with the usual times.
    #[must_use]
    pub fn new(cluster: &str, kind: OperationType) -> Self {
        Self {
            cluster: cluster.to_owned(),
            kind,
            group: None,
            pod: None,
            consumer_group: None,
            topic: None,
            to: None,
            time: None,
            acknowledge_data_loss: false,
            timeout: defaults::operation_timeout(),
            ttl_after_finished: defaults::operation_ttl(),
        }
    }
}
