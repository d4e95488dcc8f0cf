//! Replicas of a broker group as the controller and the HA link describe them.

use std::collections::{BTreeMap, BTreeSet};

use rmq_types::health::Impairment;
pub use rmq_types::member::{LogTrust, WaitCause};
use serde::{Deserialize, Serialize};

use super::{BrokerMemberGroup, json_body};

/// `SyncStateSet`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SyncStateSet {
    /// Broker ids.
    pub sync_state_set: BTreeSet<i64>,
    /// Epoch of the set.
    pub sync_state_set_epoch: i32,
}

/// `ElectMasterResponseBody`, answer to code 1002.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ElectMasterResponse {
    /// The group after the election.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_member_group: Option<BrokerMemberGroup>,
    /// Broker ids.
    pub sync_state_set: BTreeSet<i64>,
}

/// `BrokerReplicasInfo`, answer to code 1006.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BrokerReplicasInfo {
    /// By broker name.
    pub replicas_info_table: BTreeMap<String, ReplicasInfo>,
}

/// `ReplicasInfo`: one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicasInfo {
    /// Members of the SyncStateSet.
    pub in_sync_replicas: Vec<ReplicaIdentity>,
    /// The master's address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_address: Option<String>,
    /// The master's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_broker_id: Option<i64>,
    /// Epoch of the master.
    pub master_epoch: i32,
    /// The others.
    pub not_in_sync_replicas: Vec<ReplicaIdentity>,
    /// Epoch of the SyncStateSet.
    pub sync_state_set_epoch: i32,
    /// Ours: the last elections, oldest first.
    #[serde(rename = "rmqElections", skip_serializing_if = "Vec::is_empty")]
    pub elections: Vec<PastElection>,
    /// Ours: why the group has no master.
    #[serde(rename = "rmqWaiting", skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
    /// Ours: when the controllers rebuilt their record of the group from its members, in milliseconds
    /// since 1970.
    #[serde(rename = "rmqRebuiltAt", skip_serializing_if = "Option::is_none")]
    pub rebuilt_at: Option<i64>,
}

/// Why a group has no master, as the controllers' leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Waiting {
    /// What the election waits for.
    pub cause: WaitCause,
    /// Registered members that are not running.
    pub missing: Vec<i64>,
    /// How many members are running.
    pub present: u32,
    /// How many members the group should have.
    pub expected: u32,
    /// The running member with the longest log: a forced election of it loses the least.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub best: Option<i64>,
    /// The election goes ahead by itself after this many milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining_millis: Option<u64>,
}

/// What a running member last reported about its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemberLog {
    /// The epoch of the end of the log.
    pub epoch: i32,
    /// The end of the log, in bytes.
    pub end: i64,
    /// Whether an election may rely on the log.
    pub trust: LogTrust,
    /// The member cannot write to its volume.
    pub storage_failed: bool,
    /// The log has damaged records that are not repaired yet.
    pub damaged: bool,
    /// Where the log begins, in bytes; absent if it is empty or the member does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<u64>,
    /// How many bytes another running member holds before `start`.
    pub short_by: u64,
    /// Why the member does not work as it should, although it runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impairment: Option<Impairment>,
}

/// An election that was held; Java's controllers do not tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PastElection {
    /// When, in milliseconds since 1970.
    pub at: i64,
    /// The epoch that began.
    pub epoch: i32,
    /// The master's id; none if nobody could be elected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_broker_id: Option<i64>,
    /// Acknowledged messages may have been lost.
    pub unclean: bool,
    /// Asked for while the master before it counted as alive: a switchover, not a failover.
    pub planned: bool,
    /// All members were back, and even the longest log ended before a confirmed offset.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// What was wrong with the master before it, if the controllers replaced that master while it ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Impairment>,
}

/// `ReplicaIdentity`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaIdentity {
    /// Whether the controller has heard of it lately.
    pub alive: bool,
    /// Its address.
    pub broker_address: String,
    /// Its id.
    pub broker_id: i64,
    /// Its group.
    pub broker_name: String,
    /// Ours: its log, while it is running.
    #[serde(rename = "rmqLog", skip_serializing_if = "Option::is_none")]
    pub log: Option<MemberLog>,
    /// Ours: another id has registered at its address since, so its volume is gone.
    #[serde(rename = "rmqReplaced", skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
}

/// `EpochEntryCache`, answer to code 1007.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct EpochEntryCache {
    /// The broker's id.
    pub broker_id: i64,
    /// Its group.
    pub broker_name: String,
    /// Its cluster.
    pub cluster_name: String,
    /// Epochs, oldest first.
    pub epoch_list: Vec<EpochEntry>,
    /// End of its log.
    pub max_offset: i64,
}

/// `EpochEntry`: commit log offsets of one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct EpochEntry {
    /// Exclusive; `i64::MAX` while open.
    pub end_offset: i64,
    /// The epoch.
    pub epoch: i32,
    /// Inclusive.
    pub start_offset: i64,
}

impl Default for EpochEntry {
    fn default() -> Self {
        Self {
            end_offset: i64::MAX,
            epoch: 0,
            start_offset: 0,
        }
    }
}

/// `HARuntimeInfo`, answer to code 907.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HaRuntimeInfo {
    /// On a replica: its link to the master.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ha_client_runtime_info: Option<HaClientInfo>,
    /// On a master: its replicas.
    pub ha_connection_info: Vec<HaConnectionInfo>,
    /// Replicas in sync.
    pub in_sync_slave_nums: i32,
    /// Whether the asked broker is a master.
    pub master: bool,
    /// End of the master's log.
    pub master_commit_log_max_offset: i64,
}

/// `HAConnectionRuntimeInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HaConnectionInfo {
    /// The replica's address.
    pub addr: String,
    /// Bytes behind.
    pub diff: i64,
    /// Whether it is in sync.
    pub in_sync: bool,
    /// What it has acknowledged.
    pub slave_ack_offset: i64,
    /// Where the transfer stands.
    pub transfer_from_where: i64,
    /// Speed.
    pub transferred_byte_in_second: i64,
}

/// `HAClientRuntimeInfo`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HaClientInfo {
    /// Last read, in milliseconds.
    pub last_read_timestamp: i64,
    /// Last write, in milliseconds.
    pub last_write_timestamp: i64,
    /// The master's address.
    pub master_addr: String,
    /// How far the master has flushed.
    pub master_flush_offset: i64,
    /// End of the replica's log.
    pub max_offset: i64,
    /// Speed.
    pub transferred_byte_in_second: i64,
}

json_body!(
    SyncStateSet: REQUEST_ENTRIES_MAX,
    ElectMasterResponse,
    BrokerReplicasInfo,
    EpochEntryCache,
    HaRuntimeInfo
);
