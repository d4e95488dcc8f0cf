//! The values that a shell passes to the detector, and those that it gets back.

use std::collections::BTreeSet;

use rmq_types::{
    BrokerId, BrokerName, MasterEpoch, Moment, SyncStateSetEpoch, Timestamp,
    health::ImpairmentKind,
    member::{Directive, MemberReport, WaitCause},
};

use crate::{
    command::{CleanBrokerData, Election, ElectionPolicy, Progress, Settle},
    outcome::Refusal,
};

/// A connection of a broker, numbered by the shell and never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// What a broker reports about itself every 500 ms (request 904).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// The broker's group.
    pub group: BrokerName,
    /// The broker's id.
    pub broker: BrokerId,
    /// The connection over which the heartbeat arrived.
    pub connection: ConnectionId,
    /// The epoch of the last entry of the broker's log; −1 if it was not reported.
    pub epoch: i32,
    /// The end of the broker's log; −1 if it was not reported.
    pub max_offset: i64,
    /// Among members with equal logs, an election prefers the one with the smaller priority.
    pub priority: i32,
    /// The silence after which the broker no longer counts as alive, if it has chosen one.
    pub timeout_millis: Option<u64>,
    /// The fields that Java brokers do not send.
    pub ours: Option<OurHeartbeat>,
}

/// The part of a heartbeat that Java brokers do not send.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OurHeartbeat {
    /// Identifies the broker's process: it changes with each start.
    pub incarnation: u64,
    /// Counts the heartbeats of an incarnation, so that the leader can ignore one that arrives late.
    pub sequence: u64,
    /// The newest round that the broker has seen in an [`Answer`] or an [`Action::AskReports`].
    pub round: u64,
    /// The broker has fenced its writes. It accepts none until it gets a lease for a heartbeat that it sent after
    /// the fence ended.
    pub fenced: bool,
    /// Set by a master once every member of this set holds what earlier epochs acknowledged.
    pub settled: Option<(MasterEpoch, SyncStateSetEpoch)>,
    /// The broker is named as the master of this epoch but cannot lead it, for example because it has restarted.
    pub declined: Option<MasterEpoch>,
    /// See [`crate::ReplicaFacts::may_lack`].
    pub may_lack: bool,
    /// The report about the broker's log and health.
    pub member: MemberReport,
}

/// The response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The group's epoch as the leader knows it.
    pub epoch: MasterEpoch,
    /// The sender is master and may take writes until a lease after its sending of the heartbeat.
    pub lease: bool,
    /// The latest round of reports, which the broker repeats in its next heartbeat.
    pub round: u64,
    /// Instructions for the member, such as an epoch to fence.
    pub directive: Directive,
}

/// Why a group has no master.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// What the election waits for.
    pub cause: WaitCause,
    /// Registered members that are not running.
    pub missing: Vec<BrokerId>,
    /// How many members are running.
    pub present: usize,
    /// How many the group should have.
    pub expected: usize,
    /// The running member with the longest log.
    pub best: Option<BrokerId>,
    /// When the election goes ahead without the missing members.
    pub until: Option<Moment>,
}

/// What the shell must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Ask these brokers for a heartbeat at once, telling them the round.
    AskReports {
        /// The group.
        group: BrokerName,
        /// The group's living members.
        brokers: BTreeSet<BrokerId>,
        /// The round.
        round: u64,
    },
    /// Propose this election to the log.
    Elect(Election),
    /// Propose this to the Raft log, and report any outcome with [`super::Detector::settle_decided`].
    Settle(Settle),
    /// Propose [`crate::Command::Record`]. A proposal that is lost is made good by the next one.
    Record(Vec<Progress>),
    /// Members know a later state of the group than the controllers. Propose this to drop the record, which
    /// is then rebuilt from their claims; report any outcome with [`super::Detector::rebuild_decided`].
    Rebuild(CleanBrokerData),
    /// Log that the master of this epoch is lost.
    MasterLost {
        /// The group.
        group: BrokerName,
        /// The epoch that ends.
        epoch: MasterEpoch,
        /// Why the master was given up.
        reason: LostReason,
    },
}

/// Why the leader gives a master up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostReason {
    /// No heartbeat for the whole detection time.
    Silence,
    /// The master's connection was closed, and it did not return: its replicas cannot reach it, or its lease ran out.
    Closed,
    /// The master's process has restarted, or has declined to take office.
    Restarted,
    /// The master reported that it is shutting down.
    Goodbye,
    /// A member has fenced the epoch at the request of an earlier leader.
    Fenced,
    /// The master cannot write to its volume, and another member can take over.
    StorageFailed,
    /// The master has accepted nothing, and a member has returned with a longer log.
    Superseded,
    /// The master runs but makes no progress, and another member can take over.
    Stalled(ImpairmentKind),
}

/// When and with which rules an election is asked for.
#[derive(Clone, Copy, Debug)]
pub struct Asking<'a> {
    /// The leader's monotonic time.
    pub now: Moment,
    /// The wall-clock time, for the history of elections.
    pub wall: Timestamp,
    /// The group.
    pub group: &'a BrokerName,
    /// How the next epoch acknowledges, and whether the election may lose messages.
    pub policy: ElectionPolicy,
}

/// What to do about an election that was asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Asked {
    /// Propose this election to the Raft log.
    Propose(Election),
    /// Ask again at this moment, or after the next heartbeat of the group.
    Wait(Moment),
    /// The wanted broker cannot be elected; the master was not disturbed.
    Refuse(Refusal),
}
