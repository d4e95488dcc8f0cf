//! Elections that the leader starts by itself, because the master is lost or the group has none.
//!
//! The leader asks every living member for a new report, and proposes an election once enough of them have responded.

use std::collections::BTreeMap;

use rmq_types::{BrokerId, MasterEpoch, Moment};

use super::{
    Action, Asking, evidence,
    member::Member,
    phase::{Phase, Rounds},
    watch::{Step, Watch},
};
use crate::{
    command::{Election, Guard, MasterStanding, ReplicaFacts, Trigger},
    config::Settings,
    elect::{Decision, decide},
};

/// How long an election waits for the reports of members that are alive.
pub(super) const REPORTS_WAIT_MILLIS: u64 = 400;
/// How long an election waits for the report of the member that a living master is to give way to. Without that report
/// the master would be elected again, and would hide the messages that it lacks or delete those that it has no room for.
const SUCCESSOR_WAIT_MILLIS: u64 = 10_000;
/// A new leader elects nobody for this long unless it has heard every member, because any of them may show
/// that the replicated state is out of date.
const LISTEN_MILLIS: u64 = 1000;
/// After a winner has declined to take office, no member whose storage has failed is elected for this long.
const DECLINED_REST_MILLIS: u64 = 10_000;

impl Asking<'_> {
    /// An election among the `alive` members on these terms, without anything that the leader knows of the epoch.
    pub(super) fn election(
        self,
        alive: BTreeMap<BrokerId, ReplicaFacts>,
        standing: MasterStanding,
        trigger: Trigger,
    ) -> Election {
        Election {
            group: self.group.clone(),
            trigger,
            expected_epoch: None,
            standing,
            alive,
            policy: self.policy,
            at: self.wall,
            guard: Guard::default(),
            cause: None,
        }
    }
}

impl Watch {
    /// Adds what the leader knows of the watched epoch to an election, which can then end only that epoch.
    pub(super) fn stamp(&self, election: Election, now: Moment, settings: &Settings) -> Election {
        Election {
            expected_epoch: Some(self.epoch.number),
            guard: self.guard(now, settings),
            cause: self.epoch.phase.deposed_for(),
            ..election
        }
    }

    /// Collects the members' reports in every phase that leads to an election, and proposes a failover once it is due.
    pub(super) fn prepare_election(
        &mut self,
        step: &Step<'_>,
        rounds: &mut Rounds,
        actions: &mut Vec<Action>,
    ) {
        let without_master_since = match self.epoch.phase {
            Phase::Lost(loss) => Some(loss.since),
            // The first election of a group is held only when a broker requests it.
            Phase::Vacant(_) if self.epoch.number <= MasterEpoch::default() => return,
            Phase::Vacant(vacancy) => Some(vacancy.since),
            // The election of a switchover is proposed by whoever requested it.
            Phase::Releasing(_) => None,
            Phase::Unwatched | Phase::Holding | Phase::Closing { .. } => return,
        };
        let round = self.epoch.phase.round();
        if round.is_none_or(|round| round.is_early && self.is_lease_over(step.now)) {
            self.begin_round(step.now, rounds);
        }
        self.review_wait(step);
        let electors = self.electors(step.now, step.group, step.settings);
        actions.extend(self.announce_round(step, &electors));
        if let Some(since) = without_master_since {
            actions.extend(self.propose_failover(step, since, electors));
        }
    }

    /// Asks the living members for the reports of the latest round, once.
    fn announce_round(
        &mut self,
        step: &Step<'_>,
        alive: &BTreeMap<BrokerId, ReplicaFacts>,
    ) -> Option<Action> {
        let round = self.epoch.phase.round_mut()?;
        if round.is_announced || alive.is_empty() {
            return None;
        }
        round.is_announced = true;
        Some(Action::AskReports {
            group: step.name.clone(),
            brokers: alive.keys().copied().collect(),
            round: round.number,
        })
    }

    /// Whether this leader is too new to have heard every running member.
    fn is_listening(&self, step: &Step<'_>) -> bool {
        let mut registered = step.group.replicas().iter();
        step.now.since(self.began) < LISTEN_MILLIS
            && registered.any(|(id, one)| !one.replaced && !self.members.contains_key(id))
    }

    /// Whether `winner` would probably decline to take office: its storage has failed, and a winner declined lately.
    fn would_decline(&self, now: Moment, winner: BrokerId) -> bool {
        let report = self.members.get(&winner).and_then(Member::report);
        let lately = |at| now.since(at) < DECLINED_REST_MILLIS;
        report.is_some_and(|report| report.storage_failed) && self.declined_at.is_some_and(lately)
    }

    /// Proposes an election for a group that has been without a working master `since` then, unless more reports are
    /// worth waiting for. If nobody can be elected, the election only removes the lost master.
    fn propose_failover(
        &mut self,
        step: &Step<'_>,
        since: Moment,
        electors: BTreeMap<BrokerId, ReplicaFacts>,
    ) -> Option<Action> {
        let Step { now, group, .. } = *step;
        if self.epoch.undecided.election || self.is_listening(step) {
            return None;
        }
        // Whoever is alive may have the longer log, so all of them are heard, but not for ever.
        let all_heard = electors.values().all(|facts| facts.fresh);
        let election = step
            .asking()
            .election(electors, MasterStanding::Lost, Trigger::Leader);
        let mut election = self.stamp(election, now, step.settings);
        evidence::pass_over_short_log(group, &mut election);
        self.leave_out_hung_members(group, &mut election);
        // A member fences only once the lease that it vouched for is over.
        let fence_max = step.settings.lease_millis + 2 * REPORTS_WAIT_MILLIS;
        let fenced = all_heard || now.since(since) >= fence_max;
        let has_waited = |winner| {
            let millis = if self.has_better_outlook(step, winner) {
                SUCCESSOR_WAIT_MILLIS
            } else {
                REPORTS_WAIT_MILLIS
            };
            now.since(since) >= millis
        };
        let is_due = match decide(group, &election) {
            Ok(Decision::Elect { winner, .. }) if self.would_decline(now, winner) => false,
            Ok(Decision::Elect { winner, .. }) => all_heard || has_waited(Some(winner)),
            Ok(Decision::Clear) => has_waited(None) && fenced && self.is_lease_over(now),
            Ok(Decision::Stay) | Err(_) => false,
        };
        self.epoch.undecided.election = is_due;
        is_due.then_some(Action::Elect(election))
    }
}
