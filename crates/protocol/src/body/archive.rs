//! What a broker of this project reports about its archive, and about a restore from one.
//!
//! Times are milliseconds since 1970. No field ever holds a credential.

use serde::{Deserialize, Serialize};

use super::json_body;

/// Response to `GET_ARCHIVE_STATUS`. Only a master, or a broker without replicas, fills in more than the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ArchiveStatus {
    /// The log is in the archive below this offset.
    pub archived_offset: u64,
    /// Confirmed bytes that are not in the archive yet.
    pub behind_bytes: u64,
    /// How long the oldest of those bytes has waited; 0 if there are none.
    pub behind_millis: u64,
    /// What the check of the objects has found missing, or why it fails.
    pub check_problem: Option<ArchiveProblem>,
    /// When the last complete check began.
    pub checked_at: Option<i64>,
    /// The part of `stored_bytes` that holds only retained topics, because no restore needs it any more.
    pub compacted_bytes: u64,
    /// The newest ranges of the log that the archive lacks.
    pub gaps: Vec<ArchiveGap>,
    /// The id under which this cluster writes.
    pub incarnation: String,
    /// The most time between two uploads.
    pub interval_millis: u64,
    /// Whether this member is the one that uploads.
    pub is_uploading: bool,
    /// CRC-32 of the cluster's manifest in the archive.
    pub manifest_checksum: Option<u32>,
    /// What a person should know although nothing fails, such as the earlier store that a removed group needs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Why the last attempt to write failed; gone after the next success.
    pub problem: Option<ArchiveProblem>,
    /// Why this member, or a replica of this master, has failed to read for a consumer within the last minute.
    pub read_problem: Option<ArchiveProblem>,
    /// When this master last uploaded objects again that the bucket had lost.
    pub repaired_at: Option<i64>,
    /// Whether the group has stopped its writes for a planned promotion.
    pub seal: SealState,
    /// The archive from which the group was restored, if it was.
    pub source: Option<RestoreSource>,
    /// Size of the objects that the catalogue lists.
    pub stored_bytes: u64,
    /// Where the archive is; empty if there is none.
    pub url: String,
    /// The moments to which the group can be restored.
    pub window: Option<ArchiveWindow>,
}

/// Whether a restored group still depends on the archive that it came from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RestoreSource {
    /// The incarnation that was restored.
    pub incarnation: String,
    /// The group's own archive holds everything that the group retains, so the source may be deleted.
    pub may_be_deleted: bool,
    /// An estimate of the bytes that are still to be copied.
    pub remaining_bytes: u64,
}

/// A span of time, both ends included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ArchiveWindow {
    /// The first moment.
    pub from: i64,
    /// The last moment.
    pub to: i64,
}

/// A range of the log that cannot be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ArchiveGap {
    /// Its first byte.
    pub from: u64,
    /// What happened to it.
    pub reason: String,
    /// Its records were stored within this time.
    pub stored: ArchiveWindow,
    /// The byte after its last.
    pub to: u64,
}

/// Why an archive cannot be written or read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ArchiveProblem {
    /// A sentence with the cause and the remedy.
    pub message: String,
    /// One word, fit for a condition: `BadCredentials`, `BucketMissing`, `AccessDenied`, `Unreachable` and others.
    pub reason: String,
    /// When the failures began.
    pub since: i64,
}

/// How far a group is with stopping its writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SealState {
    /// The group takes writes.
    #[default]
    Open,
    /// It takes none, and still uploads its end.
    Sealing,
    /// The archive holds its end and the seal.
    Sealed,
}

/// The body of the `/restore` endpoint of a broker that was started with a source to restore from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RestoreStatus {
    /// A standby's distance from its source: the age of the newest moment that it holds completely.
    pub behind_millis: Option<u64>,
    /// The source may delete objects that this restore needs after this time.
    pub deadline: Option<i64>,
    /// Bytes of the log that are on the volume.
    pub done_bytes: u64,
    /// Ranges that are missing or damaged in the source.
    pub gaps: Vec<ArchiveGap>,
    /// The incarnation that is restored.
    pub incarnation: String,
    /// Whether the source has sealed this group, and the volume holds everything before the seal.
    pub is_sealed: bool,
    /// What the person who restores should know, such as the users who need a new password.
    pub notes: Vec<String>,
    /// What the broker is doing.
    pub phase: RestorePhase,
    /// Why it does not get on.
    pub problem: Option<ArchiveProblem>,
    /// The moment that the volume holds, or will hold when the restore ends.
    pub restored_to: Option<i64>,
    /// An estimate of the time left.
    pub seconds_left: Option<u64>,
    /// When the source last wrote to the archive.
    pub source_written_at: Option<i64>,
    /// Bytes of the log to restore.
    pub total_bytes: u64,
}

/// The steps of a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestorePhase {
    /// Reading the catalogue and choosing the source.
    #[default]
    Planning,
    /// Waiting for the member that restores, to copy its log.
    Waiting,
    /// Downloading the log.
    Copying,
    /// A standby that has caught up and polls for more.
    Following,
    /// Rebuilding the tables from the log.
    Rebuilding,
    /// The restore is over, or this volume needed none.
    Completed,
}

json_body!(ArchiveStatus, RestoreStatus);
