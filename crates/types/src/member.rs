//! What a member of a broker group tells the controllers about its volume and its log, and what they
//! tell it in return. Brokers produce these values, controllers decide on them, and they travel and are
//! stored as JSON.
//!
//! **Invariant:** every field has a default that claims nothing, so a later release may add fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use crate::{
    BrokerId, MasterEpoch, SyncStateSetEpoch,
    health::{HealthReport, Straggler, Subset},
};

/// A random number that a member draws when it first uses a volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VolumeId(pub u64);

/// Identifies one log and all its copies. Two logs of different histories share no record, even where
/// their epochs and offsets are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HistoryId(pub u64);

impl From<VolumeId> for HistoryId {
    /// A history is named after the volume of the master that began it.
    fn from(volume: VolumeId) -> Self {
        Self(volume.0)
    }
}

impl fmt::Display for HistoryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Whether two logs are known to be of different histories. A log without a history id is compared by
/// its epochs alone.
#[must_use]
pub fn histories_differ(a: Option<HistoryId>, b: Option<HistoryId>) -> bool {
    a.zip(b).is_some_and(|(a, b)| a != b)
}

/// An offset in the log, with the epoch of the last byte before it. The epoch tells a log that holds
/// those bytes from one that is merely as long.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct LogMark {
    /// The offset.
    pub offset: u64,
    /// The epoch in which the byte before it was written.
    pub epoch: MasterEpoch,
}

/// Identifies a decision of the controllers about a group: an election or a change of the SyncStateSet.
/// Later decisions compare greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GroupVersion {
    /// The master epoch.
    pub epoch: MasterEpoch,
    /// The epoch of the SyncStateSet.
    pub set_epoch: SyncStateSetEpoch,
}

/// Which confirmed bytes a member may truncate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Discard {
    /// Those of a log that ends before this epoch: a person acknowledged the loss, or the epoch before
    /// it acknowledged without replicas.
    pub before: MasterEpoch,
    /// Those of a log that ends in this epoch, whose master accepted nothing and gave way to a longer log.
    pub void: Option<MasterEpoch>,
}

impl Discard {
    /// Whether a log whose newest epoch is `last` may lose confirmed bytes.
    #[must_use]
    pub fn covers(self, last: MasterEpoch) -> bool {
        last < self.before || self.void == Some(last)
    }

    /// Everything that either of the two allows.
    #[must_use]
    pub fn merged(self, other: Self) -> Self {
        Self {
            before: self.before.max(other.before),
            void: self.void.max(other.void),
        }
    }
}

/// What a member can vouch for about its own log. A volume can only be swapped or restored while the
/// process is down, so a process that has seen its log complete knows that it still is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Continuity {
    /// This process has been master, or has caught up with one.
    Unbroken,
    /// It has not, and the volume last ran at another address: it may be a copy.
    Moved,
    /// It has not.
    #[default]
    #[serde(other)]
    Restarted,
}

/// A replica's contact with its master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Contact {
    /// The replication link is up.
    Linked,
    /// The last attempt to reach the master failed.
    Lost,
    /// Neither.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What a member knows of the last epoch in which it was master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Led {
    /// The epoch.
    pub epoch: MasterEpoch,
    /// Every later master must hold the log up to here.
    pub confirmed: LogMark,
    /// It has accepted nothing in this epoch.
    pub idle: bool,
}

/// A member refuses to follow a master because it would have to truncate confirmed bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ahead {
    /// The epoch of that master.
    pub of: MasterEpoch,
    /// The member holds everything that the master had when the epoch began.
    pub extends: bool,
}

/// What a member reports with every heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemberReport {
    /// Its volume.
    pub volume: VolumeId,
    /// The history of its log, once it has one.
    pub history: Option<HistoryId>,
    /// What it can vouch for.
    pub continuity: Continuity,
    /// It acknowledges nothing in this epoch or an earlier one, and supports no lease in them.
    pub fenced: MasterEpoch,
    /// Whether it reaches its master.
    pub contact: Contact,
    /// The last epoch in which this process was master.
    pub led: Option<Led>,
    /// It holds confirmed bytes that the master lacks.
    pub ahead: Option<Ahead>,
    /// Its log has no epoch in common with the master's.
    pub unrelated: bool,
    /// It is shutting down and has stopped taking writes.
    pub leaving: bool,
    /// It cannot write to its volume.
    pub storage_failed: bool,
    /// Its log has damaged records that are not repaired yet.
    pub damaged: bool,
    /// How many members its configuration gives the group; 0 if it does not say.
    pub expected: u32,
    /// The offset at which its log begins; absent if the log is empty.
    pub start: Option<u64>,
    /// The newest decision that it knows of. Controllers that know less have gone back in time.
    pub known: GroupVersion,
    /// How well it works, if it says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<HealthReport>,
}

/// What a member presents when it registers. Controllers that lost their state rebuild it from these.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Claim {
    /// Its volume.
    pub volume: VolumeId,
    /// Its process.
    pub incarnation: u64,
    /// The history of its log.
    pub history: Option<HistoryId>,
    /// The highest epoch that it knows of; 0 on a volume that was never part of a group.
    pub epoch: MasterEpoch,
    /// What the controllers last allowed to be truncated.
    pub discard: Discard,
    /// The members that it last knew, with their addresses.
    pub members: BTreeMap<BrokerId, String>,
    /// It is master, and its replicas confirm that at this moment.
    pub serving: Option<Serving>,
    /// The [generation](Directive::generation) under which this process believes that it still holds the id. Absent
    /// from a process that has not held the id or knows that it was displaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}

/// A master that serves without controllers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Serving {
    /// Its epoch.
    pub epoch: MasterEpoch,
    /// Its SyncStateSet.
    pub set: BTreeSet<BrokerId>,
    /// The epoch of that set.
    pub set_epoch: SyncStateSetEpoch,
    /// Members that acknowledge a message, the master included; −1 for the whole set.
    pub acks: i32,
    /// Every member of the set holds what earlier epochs acknowledged.
    pub settled: bool,
}

/// What the controllers add to the response to a heartbeat once all of them understand fencing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Directive {
    /// The history of the group's log.
    pub history: Option<HistoryId>,
    /// Stop acknowledging this epoch, durably, and report.
    pub fence: Option<MasterEpoch>,
    /// The process whose report elected the master. No other process may take office.
    pub elected: Option<u64>,
    /// Which confirmed bytes may be truncated.
    pub discard: Discard,
    /// Rises with each registration under the member's id, so a master can tell the newest holder.
    pub generation: u64,
    /// The controllers are rebuilding their state: the response says nothing about roles.
    pub rebuilding: bool,
    /// The master's [`HealthReport::lagging`]. Present once every member reports its health: the controllers then
    /// replace a master that stalls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lagging: Option<Subset>,
    /// The master keeps this replica out of the set if every send would wait for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub straggler: Option<Straggler>,
}

/// What an election waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitCause {
    /// A new group waits for all its expected members.
    FirstElection,
    /// The controllers lost their state and wait for all members. A master that was serving goes on.
    Rebuilding,
    /// The running members have restarted, so they wait a limited time for the rest of the set.
    RestartedMembers,
    /// Too few members of the in-sync set are running.
    MembersDown,
    /// Enough members are running, but too few are trusted to hold every acknowledged message.
    UntrustedMembers,
    /// Members hold logs that cannot be compared; a person must choose one.
    ConflictingLogs,
    /// The election is under way. A cause that a later release adds also reads as this one.
    #[default]
    #[serde(other)]
    Electing,
}

/// Whether an election may rely on a member's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogTrust {
    /// The member has been master, or has caught up with one, since its process started.
    Trusted,
    /// The member knows that it may have lost bytes: a power cut, or missing files.
    LostBytes,
    /// The log ends before an offset that the group has confirmed.
    Behind,
    /// The member holds confirmed messages that the master lacks, and refuses to truncate them.
    Diverged,
    /// The log belongs to another history. The member stays out, untouched.
    Foreign,
    /// The member has restarted and has not caught up with a master since. A state that a later release
    /// adds also reads as this one.
    #[default]
    #[serde(other)]
    Restarted,
}
