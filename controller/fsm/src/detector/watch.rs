//! What the leader knows about one broker group, and the steps of its periodic tick.
//!
//! [`Watch`] holds what outlasts an election, [`EpochWatch`] what lasts for one master epoch, and [`Phase`] what
//! lasts for one phase of that epoch. Each is replaced as a whole, so no field is ever reset.

use std::collections::{BTreeMap, BTreeSet};

use rmq_types::{BrokerId, BrokerName, MasterEpoch, Moment, Timestamp, member::LogMark};

use super::{
    Action, Asking,
    health::Suspicion,
    lease::Lease,
    member::Member,
    moves::RecentMoves,
    phase::{Phase, Round, Rounds, Vacancy},
    straggler::SlowReplica,
};
use crate::{
    command::{Clean, CleanBrokerData, ElectionPolicy, Settle, Unclean},
    config::Settings,
    state::BrokerGroup,
};

/// The leader's knowledge of one broker group.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    /// When this leader began to watch the group.
    pub(super) began: Moment,
    /// The newest heartbeat of each member.
    pub(super) members: BTreeMap<BrokerId, Member>,
    pub(super) epoch: EpochWatch,
    pub(super) record: GroupRecord,
    /// When an elected process last declined to take office.
    pub(super) declined_at: Option<Moment>,
    pub(super) recent_moves: RecentMoves,
    /// The members that were on the side of a master which reached too few replicas. They are forgotten once a
    /// master works again.
    pub(super) cut_off: BTreeSet<BrokerId>,
    /// The `minInSyncReplicas` that the last master reported. Replicas do not report it.
    pub(super) min_in_sync: Option<u32>,
}

/// What becomes of the group's entry in the replicated state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum GroupRecord {
    #[default]
    InUse,
    /// The members know later decisions than the entry has, so the leader has proposed to drop it. The watch
    /// proposes nothing more, and is discarded once that proposal is decided.
    Dropping,
}

/// The leader's knowledge of one master epoch.
#[derive(Clone, Debug, Default)]
pub(super) struct EpochWatch {
    pub(super) number: MasterEpoch,
    pub(super) master: Option<BrokerId>,
    pub(super) phase: Phase,
    pub(super) lease: Lease,
    /// The newest confirm offset that the master has reported.
    pub(super) confirmed: LogMark,
    /// Since when an election has waited only for members that have not returned from a restart.
    pub(super) restart_wait_since: Option<Moment>,
    pub(super) undecided: Undecided,
    pub(super) suspicion: Suspicion,
    /// The members that seem to share a cut with the master. They count as cut off once that master is lost, because
    /// it can then no longer report the stall.
    pub(super) suspected_side: BTreeSet<BrokerId>,
    pub(super) slow_replica: Option<SlowReplica>,
    #[cfg(debug_assertions)]
    pub(super) checked: Option<super::invariants::Checked>,
}

/// The commands that the leader has proposed to the Raft log without knowing their outcome yet. No second one of the
/// same kind is proposed meanwhile. They belong to no phase, because the phase can change while they are in flight.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Undecided {
    pub(super) election: bool,
    pub(super) settle: bool,
}

/// The arguments of a tick of one group.
pub(super) struct Step<'a> {
    pub(super) now: Moment,
    pub(super) wall: Timestamp,
    pub(super) name: &'a BrokerName,
    pub(super) group: &'a BrokerGroup,
    pub(super) settings: &'a Settings,
}

impl Step<'_> {
    /// The terms of an election that the leader starts by itself, which is never unclean.
    pub(super) fn asking(&self) -> Asking<'_> {
        Asking {
            now: self.now,
            wall: self.wall,
            group: self.name,
            policy: ElectionPolicy {
                ack: self.settings.ack,
                unclean: Unclean::Forbidden,
            },
        }
    }
}

impl EpochWatch {
    /// Begins to watch the current epoch of `group`, whose master may hold a lease until `granted_until`.
    fn begin(now: Moment, group: &BrokerGroup, granted_until: Moment) -> Self {
        let phase = match group.master() {
            Some(_) => Phase::Holding,
            None => Phase::Vacant(Vacancy {
                since: now,
                round: None,
                fences_rebuild: false,
            }),
        };
        Self {
            number: group.epoch(),
            master: group.master(),
            phase,
            lease: Lease {
                heard_at: now,
                granted_until,
                incarnation: group.master().and(group.log().elected),
            },
            ..Self::default()
        }
    }

    /// Whether this is the epoch, and the master, that the replicated state has now.
    pub(super) fn is_current(&self, group: &BrokerGroup) -> bool {
        !matches!(self.phase, Phase::Unwatched)
            && self.number == group.epoch()
            && self.master == group.master()
    }
}

impl Watch {
    /// Starts over with a new [`EpochWatch`] if the replicated state has another epoch or master.
    pub(super) fn follow(&mut self, now: Moment, group: &BrokerGroup, settings: &Settings) {
        if self.epoch.is_current(group) {
            return;
        }
        let granted_until = if matches!(self.epoch.phase, Phase::Unwatched) {
            self.began = now;
            // The previous leader may have granted a lease just before this one took over.
            now.plus_millis(settings.lease_millis)
        } else {
            now
        };
        self.epoch = EpochWatch::begin(now, group, granted_until);
    }

    /// Judges the master by the time and by the members' reports, and adds the actions that are due.
    pub(super) fn tick(&mut self, step: &Step<'_>, rounds: &mut Rounds, actions: &mut Vec<Action>) {
        self.review_deadlines(step);
        if self.record == GroupRecord::Dropping {
            return;
        }
        if self.is_behind(step.group) {
            self.record = GroupRecord::Dropping;
            actions.push(Action::Rebuild(CleanBrokerData {
                group: step.name.clone(),
                what: Clean::GroupEvenAlive,
                alive: BTreeSet::new(),
            }));
            return;
        }
        self.review_reports(step);
        self.review_health(step);
        self.review_replicas(step);
        actions.extend(self.switch_over(step, rounds));
        self.note_lapse(step.now, rounds);
        actions.extend(self.report_loss(step));
        actions.extend(self.propose_settle(step));
        self.prepare_election(step, rounds, actions);
    }

    /// Begins a new round of reports, so that earlier reports no longer count in the election.
    pub(super) fn begin_round(&mut self, now: Moment, rounds: &mut Rounds) {
        let is_early = !self.is_lease_over(now);
        match &mut self.epoch.phase {
            Phase::Vacant(vacancy) => vacancy.round = Some(rounds.begin(now)),
            Phase::Releasing(release) => release.round = rounds.begin(now),
            Phase::Lost(loss) => {
                loss.round = Some(Round {
                    is_early,
                    ..rounds.begin(now)
                });
            }
            Phase::Unwatched | Phase::Holding | Phase::Closing { .. } => {}
        }
    }

    /// Reports the loss of the master to the shell, once.
    fn report_loss(&mut self, step: &Step<'_>) -> Option<Action> {
        let Phase::Lost(loss) = &mut self.epoch.phase else {
            return None;
        };
        Some(Action::MasterLost {
            group: step.name.clone(),
            epoch: step.group.epoch(),
            reason: loss.unreported.take()?,
        })
    }

    /// Proposes to record that the whole set holds the messages of earlier epochs, once the master reports that.
    fn propose_settle(&mut self, step: &Step<'_>) -> Option<Action> {
        let group = step.group;
        let master = group.master()?;
        let reported = self.members.get(&master)?.ours?.settled?;
        let is_due = self.epoch.phase.is_holding()
            && !self.epoch.undecided.settle
            && group.unsettled().is_some()
            && reported == (group.epoch(), group.set_epoch());
        if !is_due {
            return None;
        }
        self.epoch.undecided.settle = true;
        Some(Action::Settle(Settle {
            group: step.name.clone(),
            master,
            master_epoch: group.epoch(),
            set_epoch: group.set_epoch(),
        }))
    }
}
