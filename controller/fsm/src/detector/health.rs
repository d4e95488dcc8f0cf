//! The part of a group's watch that replaces a master which is alive and does not work well.
//!
//! A stalled master is treated as lost: the others fence its epoch, which needs nothing from it. Any other
//! impaired master can cooperate, so it is replaced by a switchover.
//!
//! **Invariant:** a master is replaced only while a member of the set is much better, so nothing moves when all
//! suffer alike. The election itself follows the usual rules, and is never unclean.

use std::{cmp::Reverse, collections::BTreeMap};

use rmq_types::{
    BrokerId, Moment,
    health::{HealthReport, Impairment, ImpairmentKind, Subset},
    member::LogTrust,
};

use super::{
    Asking, LostReason, evidence,
    member::Member,
    moves::Move,
    phase::{Loss, Phase},
    watch::{Step, Watch},
};
use crate::{
    choose::Ballot,
    command::{AckPolicy, Election, ReplicaFacts},
    config::Settings,
    state::BrokerGroup,
};

/// A successor must be this many times as fast as the master.
pub(super) const BETTER_FACTOR: u64 = 4;
/// After a stall of this length, a successor that is merely slow is better than none.
const LONG_STALL_MILLIS: u64 = 6000;
const LONG_STALL_FACTOR: u64 = 2;
/// A stall must outlast two heartbeats, because members recover from a common one at different moments.
const STALL_PATIENCE_MILLIS: u64 = 1000;
pub(super) const SLOW_PATIENCE_MILLIS: u64 = 15_000;
/// Members register every 30 s, so the others may not have noticed yet that the NameServers are down.
const NAME_SERVER_PATIENCE_MILLIS: u64 = 45_000;
/// Heartbeats and samples may be this much older than each other.
const REPORT_SKEW_MILLIS: u64 = 1000;
/// The pause after a switchover that failed.
const REST_MILLIS: u64 = 30_000;
/// A move has ended the outage once a master has worked for this long.
const OUTAGE_OVER_MILLIS: u64 = 10_000;

/// How long the master of one epoch has been impaired or healthy, and the switchover that replaces it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Suspicion {
    /// Since when the master has been impaired while a better member could take over.
    since: Option<Moment>,
    /// Since when the master has been stalled while a member could take over, at least from a long stall.
    stalled_since: Option<Moment>,
    /// Since when the master has served its clients, even if slowly.
    works_since: Option<Moment>,
    /// The switchover that is under way.
    pub(super) switchover: Option<Move>,
    /// When the last switchover began.
    pub(super) tried_at: Option<Moment>,
}

impl Member {
    pub(super) fn health(&self) -> Option<HealthReport> {
        self.report()?.health
    }

    fn is_recent(&self, now: Moment, settings: &Settings) -> bool {
        now.since(self.heard_at) <= settings.lease_millis / 2
    }
}

impl ReplicaFacts {
    /// What the member reports to be wrong with it.
    #[must_use]
    pub fn impairment(&self) -> Option<Impairment> {
        self.member?.health?.impairment
    }

    fn delay_millis(&self) -> u64 {
        let health = self.member.and_then(|report| report.health);
        health.map_or(u64::MAX, |health| health.delay_millis)
    }

    /// Whether clients would be much better off with this member than with a master that suffers from `cause`.
    fn is_better_than(&self, cause: Impairment) -> bool {
        let is_unregistered = |own: Impairment| own.kind == ImpairmentKind::NoNameServer;
        let is_long_stall = cause.kind.is_stall() && cause.millis >= LONG_STALL_MILLIS;
        let factor = if is_long_stall {
            LONG_STALL_FACTOR
        } else {
            BETTER_FACTOR
        };
        self.delay_millis().saturating_mul(factor) <= cause.millis
            && self.member.is_some_and(|report| !report.storage_failed)
            && (cause.kind.is_stall() || !self.impairment().is_some_and(is_unregistered))
    }
}

/// Whether a master makes no progress, or is so slow that most of its sends fail.
fn is_stalled(health: HealthReport) -> bool {
    let kind = health.impairment.map(|it| it.kind);
    kind.is_some_and(|kind| kind.is_stall() || (kind.is_slowness() && health.blocks_sends))
}

/// What a master that makes no progress will report once its stall is long.
fn as_long_stall(mut health: HealthReport) -> Option<HealthReport> {
    let stall = health.impairment.as_mut().filter(|it| it.kind.is_stall())?;
    stall.millis = stall.millis.max(LONG_STALL_MILLIS);
    Some(health)
}

pub(super) fn is_old(since: Option<Moment>, now: Moment, millis: u64) -> bool {
    since.is_some_and(|since| now.since(since) >= millis)
}

impl Watch {
    /// Whether these rules apply: no member of the set, and no connected one, is Java's.
    pub(super) fn is_supervised(&self, group: &BrokerGroup) -> bool {
        self.members.iter().all(|(id, member)| {
            let is_registered = group.replicas().get(id).is_some_and(|one| !one.replaced);
            let counts = group.set().contains(id) || (is_registered && member.connected);
            !counts || member.health().is_some()
        })
    }

    pub(super) fn master_health(&self) -> Option<HealthReport> {
        self.master_member()?.health()
    }

    /// The members that the master keeps in the set although they are behind.
    pub(super) fn lagging(&self) -> Subset {
        self.master_health().unwrap_or_default().lagging
    }

    /// Makes an election avoid members that are impaired or cut off, where its rules leave a choice.
    pub(super) fn avoid_impaired(
        &self,
        group: &BrokerGroup,
        members: &mut BTreeMap<BrokerId, ReplicaFacts>,
    ) {
        let master_is_stalled = self.epoch.phase.deposed_for().is_some()
            || self.master_health().is_some_and(is_stalled);
        let cannot_work = |id: BrokerId, facts: &ReplicaFacts| {
            facts.impairment().is_some_and(|one| one.kind.is_stall())
                || (master_is_stalled && Some(id) == group.master())
                || self.cut_off.contains(&id)
        };
        let is_impaired = |id: BrokerId, facts: &ReplicaFacts| {
            facts.impairment().is_some() || cannot_work(id, facts)
        };
        if !members.iter().any(|(id, facts)| is_impaired(*id, facts)) {
            return;
        }
        evidence::rank_by(members, is_impaired);
        // A master that acknowledges alone has acknowledged every byte of the longest log.
        if group.ack() == AckPolicy::Async {
            return;
        }
        // An election skips a member with failed storage if the others are enough for an election.
        for (id, facts) in members {
            let is_skipped = cannot_work(*id, facts);
            if let Some(report) = &mut facts.member {
                report.storage_failed |= is_skipped;
            }
        }
    }

    /// The other members that can be expected to fence: they were just heard, and their volumes work.
    pub(super) fn responsive(
        &self,
        now: Moment,
        group: &BrokerGroup,
        settings: &Settings,
    ) -> BTreeMap<BrokerId, ReplicaFacts> {
        let own = self.master_health().and_then(|health| health.impairment);
        let hang = own.filter(|own| own.kind == ImpairmentKind::HungVolume);
        // An idle member may not have noticed yet that its volume hangs too.
        let has_flushed = |member: &Member| {
            hang.zip(member.health()).is_none_or(|(hang, health)| {
                health.flush_age_millis <= hang.millis.saturating_sub(REPORT_SKEW_MILLIS)
            })
        };
        let mut members = self.alive(now, group);
        members.retain(|id, facts| {
            Some(*id) != group.master()
                && self
                    .members
                    .get(id)
                    .is_some_and(|member| member.is_recent(now, settings) && has_flushed(member))
                && facts.impairment().is_none_or(|one| !one.kind.is_stall())
        });
        members
    }

    pub(super) fn can_elect_without_master(
        &self,
        asking: Asking<'_>,
        group: &BrokerGroup,
        settings: &Settings,
    ) -> bool {
        let responsive = self.responsive(asking.now, group, settings);
        let mut outlook = self.outlook(asking.now, asking.group, group);
        outlook.alive.retain(|id, _| responsive.contains_key(id));
        // It has no guard, because the master's newest confirm offset may be newer than the others' heartbeats.
        let ballot = Ballot::new(group, &outlook);
        ballot.healthy_winner().is_some()
    }

    /// The move that the master's `health` and the present reports of the others call for.
    fn wanted_move(&self, step: &Step<'_>, health: HealthReport) -> Option<Move> {
        let group = step.group;
        let cause = health.impairment.filter(|_| self.is_supervised(group))?;
        let mut better = self.responsive(step.now, group, step.settings);
        better.retain(|_, facts| {
            facts.is_better_than(cause)
                && facts.trust(group, self.epoch.confirmed) == LogTrust::Trusted
        });
        // After a stall, the successor has to do without this master.
        let is_enough = better.len() >= health.min_in_sync as usize;
        let is_stall = is_stalled(health);
        let (is_outage, would_help) = match cause.kind {
            ImpairmentKind::NoReplicas => (true, is_enough),
            ImpairmentKind::HungVolume if !health.blocks_sends => {
                (false, is_enough && health.moves_when_slow)
            }
            ImpairmentKind::HungVolume | ImpairmentKind::NoNameServer => (true, true),
            ImpairmentKind::SlowVolume | ImpairmentKind::Starved => {
                (is_stall, is_stall || health.moves_when_slow)
            }
            ImpairmentKind::Unknown => return None,
        };
        better.retain(|id, _| would_help && group.set().contains(id));
        if !is_stall {
            // A master that works is not given up for one that would serve less.
            let in_sync = health.lagging.complement(group.set(), group.set_epoch());
            let start = self.master_member()?.report()?.start;
            better.retain(|id, facts| {
                let is_whole = facts
                    .member
                    .is_some_and(|it| !it.damaged && it.start <= start);
                is_whole && in_sync.contains(id)
            });
        }
        let (to, _) = better.into_iter().min_by_key(|(_, facts)| {
            let is_impaired = facts.impairment().is_some();
            (is_impaired, facts.priority, Reverse(facts.max_offset))
        })?;
        Some(Move {
            cause,
            to,
            is_stall,
            is_outage,
        })
    }

    fn are_replicas_silent(&self, step: &Step<'_>) -> bool {
        let mut members = self.members.iter();
        members.all(|(id, member)| {
            Some(*id) == step.group.master() || !member.is_recent(step.now, step.settings)
        })
    }

    /// Begins to replace a master that has been impaired for long enough.
    pub(super) fn review_health(&mut self, step: &Step<'_>) {
        let now = step.now;
        if self.epoch.phase.is_lost() {
            self.cut_off.append(&mut self.epoch.suspected_side);
            return;
        }
        if self.epoch.undecided.election {
            return;
        }
        let health = self.master_health();
        let side = health.map(|health| self.suspected_side(step, health));
        self.epoch.suspected_side = side.unwrap_or_default();
        let reported = health.map(|health| health.min_in_sync);
        self.min_in_sync = reported.filter(|count| *count > 0).or(self.min_in_sync);
        if let Some(health) = health.filter(|health| is_stalled(*health)) {
            self.review_reach(step, health);
        }
        let wanted = health.and_then(|health| self.wanted_move(step, health));
        let stall = wanted.filter(|wanted| wanted.is_stall);
        // The patience runs while a slow successor waits for the stall to become long, and not only after that.
        let foreseen = stall.or_else(|| self.wanted_move(step, as_long_stall(health?)?));
        let works = health.is_some_and(|health| {
            !is_stalled(health) && health.impairment.is_none_or(|own| own.kind.is_slowness())
        });
        // A successor that stands still at times would otherwise have to outlast the patience in one of its turns.
        let is_unchanged = health.is_some_and(is_stalled) && self.are_replicas_silent(step);
        let suspicion = &mut self.epoch.suspicion;
        suspicion.works_since = works.then(|| suspicion.works_since.unwrap_or(now));
        if is_old(suspicion.works_since, now, OUTAGE_OVER_MILLIS) {
            self.recent_moves.end_outage();
            self.cut_off.clear();
        }
        suspicion.since = wanted.map(|_| suspicion.since.unwrap_or(now));
        if !is_unchanged {
            suspicion.stalled_since = foreseen.map(|_| suspicion.stalled_since.unwrap_or(now));
        }
        let Some(wanted) = wanted.filter(|wanted| self.has_lasted(step, *wanted)) else {
            return;
        };
        // A master that acknowledges alone must first stop, so that a replica can get everything.
        if stall.is_some() && step.group.ack() != AckPolicy::Async {
            if self.can_elect_without_master(step.asking(), step.group, step.settings)
                && self.recent_moves.admit(now, wanted)
            {
                self.depose(now, wanted.cause);
            }
            return;
        }
        let tried_at = self.epoch.suspicion.tried_at;
        if self.epoch.phase.is_holding()
            && tried_at.is_none_or(|at| now.since(at) >= REST_MILLIS)
            && self.recent_moves.admit(now, wanted)
        {
            self.epoch.suspicion.switchover = Some(wanted);
            self.epoch.suspicion.tried_at = Some(now);
        }
    }

    fn has_lasted(&self, step: &Step<'_>, wanted: Move) -> bool {
        let Suspicion {
            since,
            stalled_since,
            ..
        } = self.epoch.suspicion;
        let (since, patience) = match wanted.cause.kind {
            ImpairmentKind::NoNameServer => (since, NAME_SERVER_PATIENCE_MILLIS),
            _ if wanted.is_stall => (stalled_since, STALL_PATIENCE_MILLIS),
            _ => (since, SLOW_PATIENCE_MILLIS),
        };
        is_old(since, step.now, patience)
    }

    /// Gives up a living master because of `cause`, so that the other members fence its epoch.
    pub(super) fn depose(&mut self, now: Moment, cause: Impairment) {
        self.epoch.phase = Phase::Lost(Loss {
            impairment: Some(cause),
            ..Loss::new(now, LostReason::Stalled(cause.kind))
        });
    }

    /// Elects as if the members whose volumes hang were dead, so that they are not in the next set and no send waits
    /// for their removal. They stay if the set would be too small without them.
    pub(super) fn leave_out_hung_members(&self, group: &BrokerGroup, election: &mut Election) {
        let Some(min_in_sync) = self.min_in_sync else {
            return;
        };
        let is_hung = |facts: &ReplicaFacts| {
            let kind = facts.impairment().map(|it| it.kind);
            kind == Some(ImpairmentKind::HungVolume)
        };
        let mut without = election.clone();
        without.alive.retain(|_, facts| !is_hung(facts));
        let stays = |id: &&BrokerId| without.alive.get(id).is_some_and(|facts| !facts.may_lack);
        let staying = group.set().iter().filter(stays).count();
        let winner = evidence::unbroken_winner(group, &without);
        let is_same = winner.is_some() && winner == evidence::unbroken_winner(group, election);
        if is_same && staying >= min_in_sync as usize {
            *election = without;
        }
    }
}
