//! What debug builds assert about a group's watch after each event.
//!
//! The assertions concern only the leader's own decisions, so no heartbeat and no request can fail one.

use rmq_types::{Moment, member::LogMark};

use super::{
    Action,
    member::Member,
    phase::{Phase, Rounds},
    watch::Watch,
};
use crate::command::{Election, MasterStanding, Unclean};

/// What the watch over an epoch held at its previous check.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checked {
    phase: Phase,
    granted_until: Moment,
    incarnation: Option<u64>,
    confirmed: LogMark,
}

impl Watch {
    /// Asserts what must hold now, and that nothing has gone back since the previous check of the same epoch.
    pub(super) fn check_invariants(&mut self, rounds: Rounds) {
        let epoch = &self.epoch;
        if matches!(epoch.phase, Phase::Unwatched) {
            return;
        }
        assert_eq!(
            matches!(epoch.phase, Phase::Vacant(_)),
            epoch.master.is_none(),
            "an epoch is vacant exactly if it has no master"
        );
        let round = epoch.phase.round();
        assert!(
            round.is_none_or(|round| round.number <= rounds.latest()),
            "members cannot repeat a round that responses to heartbeats do not carry yet"
        );
        let now = Checked {
            phase: epoch.phase,
            granted_until: epoch.lease.granted_until,
            incarnation: epoch.lease.incarnation,
            confirmed: epoch.confirmed,
        };
        if let Some(before) = self.epoch.checked.replace(now) {
            before.check_step_to(&now);
        }
    }

    /// Asserts what must hold of the elections among the `actions` that a tick of this group has added.
    pub(super) fn check_actions(&self, actions: &[Action]) {
        let mut elections = actions.iter().filter_map(|action| match action {
            Action::Elect(election) => Some(election),
            _ => None,
        });
        let Some(election) = elections.next() else {
            return;
        };
        assert!(
            elections.next().is_none(),
            "one tick proposed two elections"
        );
        assert_eq!(
            election.policy.unclean,
            Unclean::Forbidden,
            "the leader never starts an unclean election by itself"
        );
        self.check_election(election);
    }

    /// Asserts that an election which is about to be proposed claims no more than the leader knows.
    pub(super) fn check_election(&self, election: &Election) {
        let epoch = &self.epoch;
        assert!(
            epoch.undecided.election && election.expected_epoch == Some(epoch.number),
            "a proposed election could be proposed again, or could end a later epoch"
        );
        assert!(
            election.standing == MasterStanding::Holding || !epoch.phase.grants_leases(),
            "an election may replace a master that still gets leases"
        );
        if epoch.phase.is_releasing() {
            return;
        }
        for (id, facts) in election.alive.iter().filter(|(_, facts)| facts.fresh) {
            if facts.member.is_some() {
                let report = self.members.get(id).and_then(Member::report);
                assert!(
                    report.is_some_and(|report| report.fenced >= epoch.number),
                    "broker {id} counts as an elector but has not fenced the epoch"
                );
            } else {
                assert!(
                    epoch.phase.round().is_some_and(|round| !round.is_early),
                    "broker {id} cannot fence, and counts as an elector by a report from within the master's lease"
                );
            }
        }
    }
}

impl Checked {
    fn check_step_to(&self, now: &Self) {
        assert!(
            now.phase.is_lost() || !self.phase.is_lost(),
            "a lost master came back in the same epoch"
        );
        assert!(
            now.phase.has_master_stopped() || !self.phase.has_master_stopped(),
            "a master that has stopped counts as running again"
        );
        assert!(
            now.granted_until >= self.granted_until,
            "a lease that was granted was forgotten"
        );
        assert!(
            now.granted_until == self.granted_until || now.phase.grants_leases(),
            "a master that is released or lost got a lease"
        );
        assert!(
            self.incarnation.is_none() || now.incarnation == self.incarnation,
            "two processes can get leases in one epoch"
        );
        assert!(
            now.confirmed >= self.confirmed,
            "the master's confirm offset went back"
        );
    }
}
