//! What a `RocketMQCluster` is: the status columns of `kubectl get rmqc`.
//!
//! **Invariant:** addresses come from what NameServers and brokers report, never from a guess; the
//! phase is derived from the conditions and carries nothing more.

use crate::archive_status::{ClusterArchiveStatus, ClusterRestoreStatus};
use crate::cluster::security::SecurityStatus;
use crate::condition::Phase;
use crate::migration_status::ClusterMigrationStatus;
use crate::quota::DefaultUserQuotaStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Observed state of a cluster.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RocketMQClusterStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: Option<i64>,
    /// Version of the operator that wrote this status.
    pub operator_version: Option<String>,
    /// The operator's Lease, as `NAMESPACE/NAME`. While nobody renews it, this status is stale.
    pub operator_lease: Option<String>,
    /// Current and target versions of the servers.
    pub version: Option<VersionStatus>,
    /// One word for people; derived from the conditions.
    pub phase: Option<Phase>,
    /// Addresses that clients connect to.
    pub endpoints: Option<Endpoints>,
    /// Status of the NameServers.
    pub name_servers: Option<NameServersStatus>,
    /// Status of the controllers. Absent if there are none.
    pub controllers: Option<ControllersStatus>,
    /// Status of the proxies. Absent if there are none.
    pub proxies: Option<ProxiesStatus>,
    /// Numbers of desired, ready, readable and writable broker groups.
    pub groups: Option<GroupCounts>,
    /// Topics with messages beyond their read queues, such as `orders on broker-0`. Consumers get
    /// those only if the number of read queues is raised again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub hidden_messages: Vec<String>,
    /// Security settings in effect, and the state of the certificates.
    pub security: Option<SecurityStatus>,
    /// How far `spec.defaultUserQuota`, or its removal, is applied.
    pub default_user_quota: Option<DefaultUserQuotaStatus>,
    /// The grants in force, and what their teams use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub teams: Vec<crate::TeamStatus>,
    /// State of the archive. Absent without `spec.archive`.
    pub archive: Option<Box<ClusterArchiveStatus>>,
    /// State of the restore. Absent unless the cluster was created with `spec.restoreFrom`.
    pub restore: Option<Box<ClusterRestoreStatus>>,
    /// State of the migration. Absent unless the cluster was created with `spec.migrateFrom`.
    pub migration: Option<Box<ClusterMigrationStatus>>,
    /// The current or most recent rolling update.
    pub rollout: Option<RolloutStatus>,
    /// What the operator is waiting for before it continues.
    pub waiting_on: Option<WaitingOn>,
    /// The most recent master change.
    pub last_failover: Option<FailoverRecord>,
    /// Number of failovers caused by the loss of a master, summed over the existing groups.
    #[serde(default)]
    pub failover_count: i64,
    /// Label selector of the masters, one pod for each broker group, for autoscalers.
    pub selector: Option<String>,
    /// Changes that wait for a confirmation. `kubectl rmq confirm` lists and approves them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_confirmations: Vec<crate::PendingConfirmation>,
    /// Rises when confirmed changes are complete, so that their tokens cannot be used again.
    pub confirmation_round: Option<i64>,
    /// URLs of the archives that a token has given up, until all brokers run without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up_archives: Vec<String>,
    /// Standard Kubernetes conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// Current and target versions of the servers.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VersionStatus {
    /// Version that all pods run.
    pub current: Option<String>,
    /// Version that the cluster should run.
    pub target: Option<String>,
}

/// Addresses that clients connect to.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Endpoints {
    /// NameServer addresses in the format that clients expect: `a:9876;b:9876`.
    pub name_server: String,
    /// Proxy address for gRPC clients. Absent without proxies.
    pub proxy_grpc: Option<String>,
    /// Proxy address for remoting (4.x) clients, which use it as their NameServer address. Absent
    /// without proxies.
    pub proxy_remoting: Option<String>,
    /// Registered broker addresses, for display: `broker-0 10.0.0.7:10911`. The clients of the
    /// first listener receive these addresses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub brokers: Vec<String>,
    /// Addresses for clients outside Kubernetes. Absent if the cluster is not exposed.
    pub outside: Option<OutsideEndpoints>,
    /// Addresses for the clients of each additional listener, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 4))]
    pub listeners: BTreeMap<String, OutsideEndpoints>,
}

/// Where clients outside Kubernetes begin: addresses separated by semicolons, of which each leads there.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OutsideEndpoints {
    /// NameServer addresses.
    pub name_server: Option<String>,
    /// Proxy address for gRPC clients.
    pub proxy_grpc: Option<String>,
    /// Proxy address for remoting (4.x) clients.
    pub proxy_remoting: Option<String>,
}

/// NameServers in numbers.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NameServersStatus {
    /// Desired number of pods.
    pub desired: i32,
    /// Number of ready pods.
    pub ready: i32,
    /// Number of broker registrations that some NameServers have and others lack.
    pub route_skew: i32,
    /// Status of each NameServer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9))]
    pub pods: Vec<NameServerStatus>,
    /// Live configuration keys that the operator has set. It resets them when they are removed from
    /// the manifest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub managed_keys: Vec<String>,
}

/// One NameServer.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NameServerStatus {
    /// Name of the pod, or the address of an external NameServer.
    pub name: String,
    /// Number of broker groups registered with this NameServer. Absent if it does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registered_brokers: Option<i32>,
}

/// Gateways in numbers.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProxiesStatus {
    /// Desired number of pods.
    pub desired: i32,
    /// Number of ready pods.
    pub ready: i32,
}

/// Controllers in numbers.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ControllersStatus {
    /// Desired number of pods.
    pub desired: i32,
    /// Number of ready pods.
    pub ready: i32,
    /// Pod of the Raft leader.
    pub leader: Option<String>,
    /// Raft term of the leader.
    pub term: Option<i64>,
    /// When the controllers last rebuilt their record of a group from its members, after losing
    /// their state.
    pub rebuilt_at: Option<Time>,
}

/// Broker groups in numbers.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupCounts {
    /// Desired number of groups.
    pub desired: i32,
    /// Number of groups that exist, whether they are ready or not. Autoscalers read it.
    pub existing: i32,
    /// Number of groups whose members are all ready.
    pub ready: i32,
    /// `ready/desired`, for `kubectl get`.
    pub summary: String,
    /// Number of groups that serve pulls.
    pub readable: i32,
    /// Number of groups that accept sends.
    pub writable: i32,
    /// Names of the degraded groups, at most 20.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub degraded: Vec<String>,
}

/// A roll.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStatus {
    /// Revision being rolled out: that of the first component that is not fully updated.
    pub id: String,
    /// Component being updated: `namesrv` or a broker name.
    pub component: Option<String>,
    /// Number of pods that have the new template.
    pub updated: i32,
    /// Total number of pods.
    pub total: i32,
    /// `updated/total` and what the update is waiting for, for `kubectl get`.
    pub summary: String,
    /// Whether the update was halted because an updated pod did not become healthy.
    pub halted: bool,
    /// What the update is waiting for.
    pub waiting_on: Option<WaitingOn>,
}

/// What something waits for.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitingOn {
    /// The pod or component that the operator is waiting for.
    pub pod: String,
    /// One-sentence reason for the wait.
    pub reason: String,
    /// When the wait started.
    pub since: Time,
    /// Whether the wait is taking longer than expected.
    #[serde(default)]
    pub late: bool,
}

/// One change of master.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FailoverRecord {
    /// Broker name of the group.
    pub group: String,
    /// Pod of the previous master.
    pub from: Option<String>,
    /// Pod of the new master.
    pub to: String,
    /// Epoch of the new master.
    pub epoch: i64,
    /// Reason for the change.
    pub reason: String,
    /// The kind of the previous master's impairment, if it was replaced while it ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// When the loss of the master was detected.
    pub detected_at: Time,
    /// When the group accepted sends again.
    pub writable_at: Option<Time>,
    /// Milliseconds from `detectedAt` to `writableAt`.
    pub rto_millis: Option<i64>,
    /// Whether the change was a planned switchover.
    pub planned: bool,
}
