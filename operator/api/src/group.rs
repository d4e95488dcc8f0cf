//! `BrokerGroup`: one broker group, for machines and for `kubectl get rmqbg`.
//!
//! **Invariant:** its spec is written by the operator alone, from the `RocketMQCluster` that owns it;
//! its status has what brokers report, rounded so that a healthy group at rest is never written.

use crate::quantity::ByteQuantity;
use crate::words::words;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Desired state of a broker group. The operator writes it; edit the `RocketMQCluster` instead.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[kube(
    group = "rocketmq.rs",
    version = "v1alpha1",
    kind = "BrokerGroup",
    doc = "A broker group of a RocketMQCluster. Written by the operator; edit the cluster instead.",
    namespaced,
    status = "BrokerGroupStatus",
    derive = "PartialEq",
    shortname = "rmqbg",
    category = "rocketmq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(name = "Broker", type_ = "string", json_path = ".spec.brokerName"),
    printcolumn(
        name = "Master",
        type_ = "string",
        json_path = ".status.currentMaster.pod"
    ),
    printcolumn(name = "Epoch", type_ = "integer", json_path = ".status.epoch"),
    printcolumn(
        name = "InSync",
        type_ = "string",
        json_path = ".status.summary.inSync"
    ),
    printcolumn(
        name = "Readable",
        type_ = "string",
        json_path = ".status.summary.readable"
    ),
    printcolumn(name = "Writable", type_ = "boolean", json_path = ".status.writable"),
    printcolumn(name = "Lag", type_ = "string", json_path = ".status.summary.lag"),
    printcolumn(name = "Step", type_ = "string", json_path = ".status.summary.step"),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Why",
        type_ = "string",
        json_path = ".status.unwritableReason",
        priority = 1
    ),
    validation = Rule::new(
        "self.spec.cluster == oldSelf.spec.cluster && self.spec.index == oldSelf.spec.index && \
         self.spec.brokerName == oldSelf.spec.brokerName"
    ).message("cluster, index and brokerName of a BrokerGroup are immutable")
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BrokerGroupSpec {
    /// Name of the `RocketMQCluster`.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// Zero-based index of the group.
    #[schemars(range(min = 0, max = 127))]
    pub index: i32,
    /// Broker name of the group, as it appears in routes.
    #[schemars(length(min = 1, max = 127))]
    pub broker_name: String,
    /// Number of members, including the master.
    #[schemars(range(min = 1, max = 9))]
    pub members: i32,
    /// Minimum number of in-sync members that the group needs to accept sends.
    #[schemars(range(min = 1, max = 9))]
    pub min_in_sync: i32,
    /// Size of each member's volume.
    pub storage_size: ByteQuantity,
    /// Whether the group is to be drained and then removed.
    #[serde(default)]
    pub drain: bool,
}

words! {
    /// How far the removal of a group has come.
    DrainPhase {
        /// It takes no sends any more.
        Cordoned,
        /// Consumers have messages left.
        Draining,
        /// Nothing is left.
        Drained,
        /// No NameServer knows it any more.
        Unregistered,
        /// Its pods are gone.
        Removed,
    }
}

words! {
    /// What a member of a group does.
    MemberRole {
        /// Takes sends.
        Master,
        /// Copies from the master.
        Replica,
        /// Copies from the master and may be read, but is never in sync nor elected.
        Learner,
        /// Is catching up for the first time.
        Joining,
        /// Copies from the master, and somebody took it out of service.
        Fenced,
        /// Nobody could ask it.
        Unknown,
    }
}

/// Observed state of a broker group.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerGroupStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: Option<i64>,
    /// Epoch of the current master, or 0 without controllers.
    #[serde(default)]
    pub epoch: i64,
    /// Epoch of the in-sync set, or 0 without controllers.
    #[serde(default)]
    pub sync_state_set_epoch: i64,
    /// The current master. Absent while the group has none.
    pub current_master: Option<MasterStatus>,
    /// Pod of the previous master, while the group has none.
    pub last_master: Option<String>,
    /// Pod that is about to become master.
    pub target_master: Option<String>,
    /// The change that is in progress on the group.
    pub transition: Option<Transition>,
    /// Broker IDs of the in-sync members.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub in_sync: Vec<i64>,
    /// Minimum number of in-sync members that the group needs to accept sends.
    #[serde(default)]
    pub min_in_sync: i32,
    /// Whether the group accepts sends.
    #[serde(default)]
    pub writable: bool,
    /// Why the group does not accept sends.
    pub unwritable_reason: Option<String>,
    /// Why the controllers have not elected a master, and how to resolve it.
    pub waiting: Option<WaitingStatus>,
    /// When the controllers last rebuilt their record of the group from its members.
    pub rebuilt_at: Option<Time>,
    /// The latest epoch whose election may have lost acknowledged messages: it was forced, or no member
    /// had the whole log.
    pub lossy_epoch: Option<i64>,
    /// Ordinals of the members whose volumes hold confirmed messages that the master lacks, even if
    /// their pods are down. The operator deletes such a volume only if the loss is acknowledged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 17))]
    pub diverged: Vec<i32>,
    /// When the log end offsets in `members` were read. If nothing else changes, they are updated
    /// every five minutes.
    pub log_ends_at: Option<Time>,
    /// Whether the group may ever have accepted sends. It is set once the group's metadata is
    /// complete, before the group is opened for sends.
    #[serde(default)]
    pub opened: bool,
    /// Live configuration keys that the operator has set. It resets them when they are removed from
    /// the manifest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub managed_keys: Vec<String>,
    /// Status of each member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 18))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["pod".into()]))]
    pub members: Vec<MemberStatus>,
    /// Where slow consumers are directed to read.
    pub read_routing: Option<ReadRouting>,
    /// Whether the NameServers agree on the group's routes.
    pub routes: Option<RoutesStatus>,
    /// Progress of the group's removal.
    pub drain: Option<DrainStatus>,
    /// Values for the columns of `kubectl get`.
    #[serde(default)]
    pub summary: GroupSummary,
    /// Number of failovers caused by the loss of a master.
    #[serde(default)]
    pub failover_count: i64,
    /// The most recent master changes, newest first, at most 10.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 10))]
    pub history: Vec<crate::status::FailoverRecord>,
    /// Standard Kubernetes conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

impl BrokerGroupStatus {
    /// Whether the group accepts sends, or would without its seal.
    #[must_use]
    pub fn is_working(&self) -> bool {
        let sealed = crate::ConditionReason::Sealed.as_str();
        self.writable || self.conditions.iter().any(|it| it.reason == sealed)
    }

    /// The pod that is master, or was last while nobody is.
    #[must_use]
    pub fn newest_master(&self) -> Option<&str> {
        let now = self.current_master.as_ref().map(|master| &master.pod);
        now.or(self.last_master.as_ref()).map(String::as_str)
    }
}

/// Texts of the columns of `kubectl get rmqbg`.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupSummary {
    /// Number of in-sync members out of all, such as `2/3`.
    pub in_sync: String,
    /// Number of members that serve pulls out of all, such as `3/3`.
    pub readable: String,
    /// Lag of the slowest replica, such as `0` or `12Mi`.
    pub lag: String,
    /// The step in progress, or `Idle`.
    pub step: String,
}

/// Who takes sends.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MasterStatus {
    /// Name of the pod.
    pub pod: String,
    /// Broker ID.
    pub broker_id: i64,
    /// Address that the master has registered.
    pub address: String,
    /// When this member became master.
    pub since: Time,
}

/// What is being done to a group.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Transition {
    /// Type of change: `RollingUpdate`, `Switchover`, `ScaleOut`, `ScaleIn`, `ExpandVolume`,
    /// `ReplaceVolume`, `Move` or `Fence`.
    pub op: String,
    /// Current step of the change.
    pub step: String,
    /// When the change started.
    pub started_at: Time,
    /// Time after which the change is overdue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    /// Reason for the change.
    pub reason: String,
}

/// A member of a group.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the pod.
    pub pod: String,
    /// Ordinal of the pod in its StatefulSet.
    pub ordinal: i32,
    /// Broker ID. Absent if the broker could not be queried.
    pub broker_id: Option<i64>,
    /// Role of the member. A `Learner` replicates but is never in sync or elected. `Joining`: it is
    /// catching up for the first time. `Fenced`: it replicates but was taken out of service.
    /// `Unknown`: it could not be queried.
    pub role: MemberRole,
    /// Whether the member is in sync with the master.
    pub in_sync: bool,
    /// Whether the member serves pulls.
    pub readable: bool,
    /// Lag behind the master in bytes, rounded.
    pub lag_bytes: i64,
    /// Lag behind the master in milliseconds, rounded, as reported by the master.
    pub lag_millis: Option<i64>,
    /// Version that the member reports, or else that of its pod's template.
    pub version: Option<String>,
    /// Commit that the member was built from. Absent if it reports none.
    pub commit: Option<String>,
    /// Revision of the pod's template.
    pub revision: Option<String>,
    /// Node that the pod runs on.
    pub node: Option<String>,
    /// Zone of that node (`topology.kubernetes.io/zone`).
    pub zone: Option<String>,
    /// Name of the member's PVC.
    pub pvc: Option<String>,
    /// Number of container restarts.
    pub restarts: i32,
    /// Whether the member can be restarted safely now.
    pub safety: SafetyStatus,
    /// State of the member's log and volume. Absent if unknown.
    pub log: Option<LogStatus>,
}

words! {
    /// Whether an election may rely on the member's log. `Trusted`: it has been master or caught up
    /// with one since it started. `Restarted`: it has not caught up since a restart. `LostBytes`:
    /// it may have lost data to a power failure or missing files. `Behind`: its log ends before a
    /// confirmed offset. `Diverged`: it holds confirmed messages that the master lacks. `Foreign`:
    /// its log belongs to another history.
    Trust {
        /// It has been master, or has caught up with one, since its process started.
        Trusted,
        /// It has restarted and has not caught up with a master since.
        Restarted,
        /// It may have lost bytes: a power cut, or missing files.
        LostBytes,
        /// Its log ends before an offset that the group has confirmed.
        Behind,
        /// It holds confirmed messages that the master lacks, and refuses to truncate them.
        Diverged,
        /// Its log belongs to another history. It stays out, untouched.
        Foreign,
    }
}

/// A member's log and volume.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogStatus {
    /// Offset at which the log starts. Absent if that is 0.
    pub start: Option<i64>,
    /// End offset of the log in bytes, as of `logEndsAt`.
    pub end: Option<i64>,
    /// Whether an election may rely on it; absent when the controllers do not report it.
    pub trust: Option<Trust>,
    /// Damaged ranges that are not repaired yet.
    pub damaged_ranges: i64,
    /// Damaged ranges found since the broker started.
    pub damage_found: i64,
    /// Damaged ranges repaired from other members since the broker started.
    pub damage_repaired: i64,
    /// Truncated log tails that are saved on the volume; `rocketmq admin truncated list` shows them.
    pub saved_tails: i64,
    /// Why the broker cannot use its volume.
    pub storage_fault: Option<String>,
    /// What is wrong, and what to do about it.
    pub problem: Option<String>,
    /// Why the member is stalled or slow although it runs, as the controllers last heard.
    pub impairment: Option<ImpairmentStatus>,
}

/// Why a running member is stalled or slow.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ImpairmentStatus {
    /// The cause: `HungVolume`, `NoReplicas`, `NoNameServer`, `SlowVolume` or `Starved`.
    pub kind: String,
    /// For slowness, the typical delay; otherwise, how long the cause has lasted. The operator updates it
    /// when it has doubled or halved.
    pub millis: i64,
    /// The same for people, with the member's name.
    pub message: String,
}

impl LogStatus {
    /// The length of the log.
    #[must_use]
    pub fn bytes(&self) -> i64 {
        let start = self.start.unwrap_or(0);
        self.end.map_or(0, |end| end.saturating_sub(start).max(0))
    }
}

/// Why the controllers elect no master.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WaitingStatus {
    /// Cause of the wait: `FirstElection`, `Rebuilding`, `RestartedMembers`, `MembersDown`,
    /// `UntrustedMembers`, `ConflictingLogs` or `Electing`.
    pub cause: String,
    /// Explanation of the cause, with the next step to take.
    pub message: String,
    /// Whether the wait will end without intervention, given the members that are running.
    pub ends_by_itself: bool,
    /// The command that elects the running member with the longest log. It may lose acknowledged
    /// messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

impl std::fmt::Display for WaitingStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)?;
        match &self.command {
            Some(command) => write!(
                f,
                ". To elect the longest running log now, which may lose acknowledged messages: {command}"
            ),
            None => Ok(()),
        }
    }
}

/// Whether a member may be restarted.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SafetyStatus {
    /// Whether a restart is safe.
    pub safe: bool,
    /// Reasons why a restart is unsafe, and other warnings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub risks: Vec<String>,
}

/// Where slow consumers are directed to read.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReadRouting {
    /// The read mode in effect: `Off`, `OnSlowConsume` or `PreferReplica`.
    pub mode: String,
    /// Replicas that consumers may read from, least lag first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 17))]
    pub candidates: Vec<ReadCandidate>,
    /// Broker ID that is suggested to consumers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suggested_broker_id: Option<i64>,
    /// Whether consumers are directed back to the master.
    pub fallback_to_master: bool,
    /// Reason for the current routing.
    pub reason: String,
    /// Where consumers that name their zone read, with `readFromReplica.preferSameZone`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 17))]
    pub zones: Vec<ZoneReads>,
}

/// Where the consumers of one zone read.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ZoneReads {
    /// Name of the zone.
    pub zone: String,
    /// Pods in the zone that serve its consumers. If empty, they read from another zone.
    #[schemars(length(max = 9))]
    pub pods: Vec<String>,
    /// Reason for the choice.
    pub reason: String,
}

/// A replica that consumers may read from.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReadCandidate {
    /// Name of the pod.
    pub pod: String,
    /// Broker ID.
    pub broker_id: i64,
    /// Lag behind the master in bytes, rounded.
    pub lag_bytes: i64,
}

/// Whether NameServers agree about a group.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RoutesStatus {
    /// Whether all reachable NameServers have the same registrations for the group.
    pub name_servers_agree: bool,
    /// NameServers that lack the group, or lack a member that another NameServer has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9))]
    pub missing_on: Vec<String>,
}

/// How far the removal of a group has come.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DrainStatus {
    /// Phase of the removal. `Cordoned`: the group accepts no sends. `Draining`: unconsumed
    /// messages remain. `Drained`: none remain. `Unregistered`: no NameServer lists the group.
    /// `Removed`: its pods are gone.
    pub phase: DrainPhase,
    /// When the removal started.
    pub since: Time,
    /// When the routes stopped offering the group for sends.
    pub closed_at: Option<Time>,
    /// Messages that are waited for, once for each reason, rounded up to two significant digits.
    /// Never 0 while producers may still send, or something cannot be counted.
    pub remaining_messages: Option<i64>,
    /// The consumer group with the most unconsumed messages.
    pub slowest_group: Option<String>,
    /// What the group still holds, and how to give it up.
    pub waiting_for: Option<String>,
}
