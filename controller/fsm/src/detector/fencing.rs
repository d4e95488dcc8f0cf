//! The part of a group's watch that reads what members report about their logs: when a master is given up,
//! who is asked to fence, who counts as an elector, and why a group waits.
//!
//! **Invariant:** once members are asked to fence an epoch, that epoch ends.

use std::collections::BTreeMap;

use rmq_types::{
    BrokerId, BrokerName, MasterEpoch, Moment, Timestamp,
    member::{Contact, Directive, HistoryId, LogTrust, WaitCause, histories_differ},
};

use super::{
    Asking, LostReason, Waiting, evidence,
    member::Member,
    phase::Phase,
    watch::{Step, Watch},
};
use crate::{
    choose::Ballot,
    command::{
        AckPolicy, Election, ElectionPolicy, Guard, MasterStanding, Progress, ReplicaFacts, Trigger,
    },
    config::Settings,
    elect::first_wait,
    state::BrokerGroup,
};

/// The holder of an id that has been silent for this long may be replaced by a process at another address.
const HOLDER_SILENCE_MILLIS: u64 = 2000;

/// See [`super::Detector::holder_silence`]. `began` is when this controller came to lead.
pub(super) fn holder_silence(
    watch: Option<&Watch>,
    now: Moment,
    began: Moment,
    broker: BrokerId,
) -> Option<u64> {
    let Some(holder) = watch.and_then(|watch| watch.members.get(&broker)) else {
        // This leader may be too new to have heard it.
        return (now.since(began) < HOLDER_SILENCE_MILLIS).then_some(u64::MAX);
    };
    let silence = now.since(holder.heard_at);
    let left = holder.report().is_some_and(|report| report.leaving);
    // After a proxy closed its connection, a living holder is back with its next heartbeat.
    let patience = HOLDER_SILENCE_MILLIS / if holder.connected { 1 } else { 2 };
    (silence < patience && !left).then_some(silence)
}

impl Watch {
    /// What the leader knows beyond the members' reports, for an election.
    pub(super) fn guard(&self, now: Moment, settings: &Settings) -> Guard {
        let waited = |since| now.since(since) >= settings.restart_wait_millis;
        Guard {
            confirmed: self.epoch.confirmed,
            waited: self.epoch.restart_wait_since.is_some_and(waited),
            ..Guard::default()
        }
    }

    /// The instructions for `broker` in the response to its heartbeat.
    pub(super) fn directive(&self, group: &BrokerGroup, broker: BrokerId) -> Directive {
        let log = group.log();
        let headless = group.master().is_none() && group.epoch() > MasterEpoch::default();
        // A master that served through the loss of the controllers is not fenced while it may be adopted.
        let fences_rebuild = matches!(self.epoch.phase, Phase::Vacant(it) if it.fences_rebuild);
        let spared = log.rebuilding && !fences_rebuild;
        let ends = self.is_master_lost(group) || (headless && !spared);
        let holder = group.replicas().get(&broker).and_then(|one| one.holder);
        Directive {
            history: log.history,
            fence: ends.then_some(group.epoch()),
            elected: log.elected,
            discard: log.discard,
            generation: holder.map_or(0, |holder| holder.generation),
            rebuilding: log.rebuilding,
            lagging: self.is_supervised(group).then(|| self.lagging()),
            straggler: self.straggler(),
        }
    }

    /// Whether the master can get a lease from its replicas, so that the end of the controllers' lease proves nothing.
    pub(super) fn may_be_vouched_for(&self) -> bool {
        let master = self.master_member();
        master.is_none_or(|master| master.report().is_some())
    }

    /// Whether a master whose connection was closed at `since` is gone: no replica is linked to it, and either a replica
    /// has lost it or its lease is over.
    pub(super) fn is_gone(&self, step: &Step<'_>, since: Moment) -> bool {
        let now = step.now;
        if step.group.ack() == AckPolicy::Async && now.since(since) < step.settings.grace_millis {
            return false;
        }
        let witnesses = self.alive(now, step.group);
        let says = |contact| {
            let mut reports = witnesses.values().filter_map(|facts| facts.member);
            reports.any(|report| report.contact == contact)
        };
        !says(Contact::Linked) && (says(Contact::Lost) || self.is_lease_over(now))
    }

    /// The running members, each `fresh` if the old master can acknowledge nothing more with its help.
    pub(super) fn electors(
        &self,
        now: Moment,
        group: &BrokerGroup,
        settings: &Settings,
    ) -> BTreeMap<BrokerId, ReplicaFacts> {
        let mut alive = self.alive(now, group);
        if self.epoch.phase.is_releasing() {
            return alive;
        }
        for (id, facts) in &mut alive {
            let (Some(report), Some(member)) = (facts.member, self.members.get(id)) else {
                continue;
            };
            // A fence does not stop a master that acknowledges alone: its leases must have run out, also one
            // that this member vouched for before it restarted.
            let remembers = facts.is_unbroken()
                || Some(*id) == group.master()
                || now.since(member.first_heard_at) > settings.lease_millis;
            let quiet = group.ack() != AckPolicy::Async
                || self.epoch.phase.has_master_stopped()
                || (self.is_lease_over(now) && remembers);
            facts.fresh = report.fenced >= group.epoch() && quiet;
        }
        self.avoid_impaired(group, &mut alive);
        evidence::weigh(group, &mut alive);
        alive
    }

    /// The election as it would be if every running member had fenced the epoch.
    pub(super) fn outlook(&self, now: Moment, name: &BrokerName, group: &BrokerGroup) -> Election {
        let mut alive = self.alive(now, group);
        for facts in alive.values_mut() {
            facts.fresh = true;
        }
        self.avoid_impaired(group, &mut alive);
        evidence::weigh(group, &mut alive);
        let asking = Asking {
            now,
            wall: Timestamp::from_millis(0),
            group: name,
            policy: ElectionPolicy::default(),
        };
        asking.election(alive, MasterStanding::Lost, Trigger::Leader)
    }

    /// The [outlook](Self::outlook) with this leader's guard.
    fn guarded_outlook(
        &self,
        now: Moment,
        name: &BrokerName,
        group: &BrokerGroup,
        settings: &Settings,
    ) -> Election {
        Election {
            guard: self.guard(now, settings),
            ..self.outlook(now, name, group)
        }
    }

    /// Whether an election that now gives `winner` would end better once every running member has fenced: with a
    /// log that extends an idle master's, or with a healthy member in place of a failed one.
    pub(super) fn has_better_outlook(&self, step: &Step<'_>, winner: Option<BrokerId>) -> bool {
        let outlook = self.guarded_outlook(step.now, step.name, step.group, step.settings);
        let ballot = Ballot::new(step.group, &outlook);
        let judged = winner.or(step.group.master());
        let report = judged.and_then(|id| outlook.alive.get(&id)?.member);
        let has_failed = report.is_some_and(|report| report.storage_failed);
        ballot.extending().is_some() || (has_failed && ballot.healthy_winner().is_some())
    }

    /// Ends the epoch of a living master where its members' reports call for it.
    pub(super) fn review_reports(&mut self, step: &Step<'_>) {
        let (now, group) = (step.now, step.group);
        let Some(master) = group.master() else {
            return;
        };
        if self.epoch.phase.is_lost() {
            return;
        }
        let living = self.members.values().filter(|member| member.is_alive(now));
        let reports = living.filter_map(Member::report);
        let mut reports = reports.filter(|one| !histories_differ(one.history, group.log().history));
        if reports.clone().any(|report| report.fenced == group.epoch()) {
            self.lose(now, LostReason::Fenced);
            return;
        }
        if !reports.any(|report| report.storage_failed || report.ahead.is_some()) {
            return;
        }
        let outlook = self.guarded_outlook(now, step.name, group, step.settings);
        let own = self.members.get(&master).filter(|own| own.is_alive(now));
        let own = own.and_then(Member::report);
        let ballot = Ballot::new(group, &outlook);
        if ballot.extending().is_some() {
            self.lose(now, LostReason::Superseded);
        } else if own.is_some_and(|own| own.storage_failed) && ballot.healthy_winner().is_some() {
            self.lose(now, LostReason::StorageFailed);
        }
    }

    /// Times the wait for restarted members. Once a group that is being rebuilt could elect a master, its members are
    /// asked to fence.
    pub(super) fn review_wait(&mut self, step: &Step<'_>) {
        let outlook = self.guarded_outlook(step.now, step.name, step.group, step.settings);
        let choice = Ballot::new(step.group, &outlook).choose();
        match choice {
            Err(WaitCause::RestartedMembers) => {
                self.epoch.restart_wait_since.get_or_insert(step.now);
            }
            // A conflict may show only once the wait is over, which must then not begin again.
            Ok(_) | Err(WaitCause::ConflictingLogs) => {}
            Err(_) => self.epoch.restart_wait_since = None,
        }
        if let Phase::Vacant(vacancy) = &mut self.epoch.phase
            && step.group.log().rebuilding
            && choice.is_ok()
            && !vacancy.fences_rebuild
        {
            vacancy.fences_rebuild = true;
            // The responses to the next heartbeats carry the fence, so those are requested at once.
            if let Some(round) = &mut vacancy.round {
                round.is_announced = false;
            }
        }
    }

    /// What the master has reported and the replicated state does not have yet.
    pub(super) fn progress(&self, step: &Step<'_>) -> Option<Progress> {
        let (group, log) = (step.group, step.group.log());
        let master = self.members.get(&group.master()?)?.report();
        let master = master.filter(|_| !self.is_master_lost(group))?;
        // A Java member cannot store a history id.
        let is_ours = |id| self.members.get(id).and_then(Member::report).is_some();
        let named = log.history.is_none()
            && group.set().iter().all(is_ours)
            && self.alive(step.now, group).keys().all(is_ours);
        let history = master.history.unwrap_or(HistoryId::from(master.volume));
        (named || self.epoch.confirmed > log.confirmed).then(|| Progress {
            group: step.name.clone(),
            epoch: group.epoch(),
            confirmed: self.epoch.confirmed,
            history: named.then_some(history),
        })
    }

    pub(super) fn logs(
        &self,
        now: Moment,
        group: &BrokerGroup,
    ) -> BTreeMap<BrokerId, (ReplicaFacts, LogTrust)> {
        let confirmed = self.epoch.confirmed.max(group.log().confirmed);
        let alive = self.alive(now, group).into_iter();
        alive
            .map(|(id, facts)| (id, (facts, facts.trust(group, confirmed))))
            .collect()
    }

    pub(super) fn waiting(
        &self,
        now: Moment,
        name: &BrokerName,
        group: &BrokerGroup,
        settings: &Settings,
    ) -> Waiting {
        let outlook = self.guarded_outlook(now, name, group, settings);
        let ballot = Ballot::new(group, &outlook);
        let cause = if group.epoch() == MasterEpoch::default() {
            first_wait(&ballot)
        } else {
            ballot.choose().err()
        };
        let since = self
            .epoch
            .restart_wait_since
            .filter(|_| cause == Some(WaitCause::RestartedMembers));
        let missing = ballot.missing();
        Waiting {
            cause: cause.unwrap_or(WaitCause::Electing),
            present: ballot.present(),
            expected: match ballot.expected() {
                0 => ballot.present() + missing.len(),
                expected => expected,
            },
            missing,
            best: ballot.longest(),
            until: since.map(|since| since.plus_millis(settings.restart_wait_millis)),
        }
    }
}
