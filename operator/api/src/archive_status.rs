//! What the status of a cluster says about its archive and its restore.
//!
//! **Invariant:** figures that move by themselves are as of `updatedAt`. No field holds a credential.

use crate::words::words;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// State of the archive.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterArchiveStatus {
    /// ID under which this cluster writes. A cluster that is created again gets a new one.
    pub incarnation: String,
    /// First moment to which every group can be restored. Absent while a group reports none.
    pub recoverable_from: Option<Time>,
    /// Last such moment. An idle group advances it only every ten minutes.
    pub recoverable_to: Option<Time>,
    /// When the objects in the bucket were last checked, in the group where that is longest ago.
    pub checked_at: Option<Time>,
    /// The two moments and the number of gaps, for `kubectl get`.
    pub summary: String,
    /// How long the oldest message that is not archived has waited.
    pub behind_seconds: i64,
    /// Bytes that are not archived yet, rounded.
    pub behind_bytes: i64,
    /// Size of the archive in bytes, rounded.
    pub stored_bytes: i64,
    /// Whether every group has stopped its writes and archived its end.
    pub sealed: bool,
    /// After a restore: whether this archive holds all that the cluster retains. Until then, keep the
    /// source's archive and `spec.restoreFrom`.
    pub source_may_be_deleted: Option<bool>,
    /// The newest ranges that cannot be restored, at most 20.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub gaps: Vec<GapStatus>,
    /// Groups whose masters do not respond. The figures leave them out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub silent_groups: Vec<String>,
    /// When the figures were read. If nothing else changes, they are updated once a minute.
    pub updated_at: Option<Time>,
}

/// Messages of one group that the archive lacks.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GapStatus {
    /// Broker name of the group.
    pub group: String,
    /// The messages were stored at or after this time.
    pub from: Time,
    /// They were stored at or before this time.
    pub to: Time,
    /// What happened to them.
    pub reason: String,
}

words! {
    /// How far the restore of a cluster is.
    ClusterRestorePhase {
        /// Groups copy the archive.
        Restoring,
        /// Groups follow the archive.
        Standby,
        /// A standby becomes a cluster of its own.
        Promoting,
        /// Every group has its data.
        Completed,
    }
}

words! {
    /// How a standby was promoted.
    Promotion {
        /// After the source had sealed every group.
        Planned,
        /// Without waiting for seals.
        Forced,
    }
}

/// State of the restore.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterRestoreStatus {
    /// `Restoring`, `Standby`, `Promoting` or `Completed`. From `Completed` on, `restoreFrom` is
    /// ignored.
    pub phase: Option<ClusterRestorePhase>,
    /// The incarnation of the source that is restored.
    pub incarnation: Option<String>,
    /// Whether the cluster was created as a standby.
    pub standby: bool,
    /// How the standby was promoted: `Planned` or `Forced`. It overrides `restoreFrom.standby`.
    pub promotion: Option<Promotion>,
    /// Percentage of the log that is on the volumes.
    pub percent: Option<i32>,
    /// Estimate of the time left.
    pub seconds_left: Option<i64>,
    /// Of a standby: the age of the newest moment that every group holds.
    pub behind_seconds: Option<i64>,
    /// The moment that the groups hold, or will hold when the restore ends.
    pub restored_to: Option<Time>,
    /// When the source last wrote to the archive.
    pub source_written_at: Option<Time>,
    /// After this time the source may delete objects that the restore needs.
    pub deadline: Option<Time>,
    /// Whether the source has sealed every group, and the standby holds everything before the seals.
    pub sealed: bool,
    /// Groups of the source that this cluster lacks. Their messages are not restored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub missing_groups: Vec<String>,
    /// Ranges that are missing or damaged in the source, at most 20.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub gaps: Vec<GapStatus>,
    /// What you should know, such as the users who need a new password; at most 20.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 20))]
    pub notes: Vec<String>,
    /// The groups that are restored. Groups that are added after the restore start empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128))]
    pub groups: Vec<GroupRestoreStatus>,
    /// When the figures were read. If nothing else changes, they are updated every 15 seconds, and
    /// once a minute in a standby.
    pub updated_at: Option<Time>,
}

/// State of the restore of one group.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupRestoreStatus {
    /// Broker name of the group.
    pub name: String,
    /// What its first member is doing: `Planning`, `Copying`, `Following`, `Rebuilding` or
    /// `Completed`; `Unknown` if it does not respond.
    pub step: String,
    /// Hash of the restore settings that its pods have.
    pub revision: String,
    /// When the group had its data and a master. It never restores again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,
}

impl ClusterRestoreStatus {
    /// Whether the restore is over.
    #[must_use]
    pub fn is_completed(&self) -> bool {
        self.phase == Some(ClusterRestorePhase::Completed)
    }

    /// The entry of a group.
    #[must_use]
    pub fn group(&self, name: &str) -> Option<&GroupRestoreStatus> {
        self.groups.iter().find(|group| group.name == name)
    }
}
