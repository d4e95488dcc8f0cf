//! Which member succeeds a lost master, or why none can yet.
//!
//! The grounds for an election, strongest first:
//!
//! 1. Enough electors have run without a restart. Their logs are what they acknowledged, and every
//!    acknowledgement involved one of them.
//! 2. Enough electors are trusted but some have restarted, so a volume may have been restored from a
//!    snapshot. The election waits for the whole set, for a limited time.
//! 3. Every member is back. No copy is out of sight, so the longest log is the best there is.
//!
//! **Invariant:** only members that have fenced the ending epoch count, and on the first two grounds the
//! winner holds the confirm offset that the controllers remember.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use rmq_types::{
    BrokerId, MasterEpoch,
    member::{Continuity, LogMark, LogTrust, MemberReport, WaitCause, histories_differ},
};

use crate::{
    command::{Election, ReplicaFacts, Trigger},
    state::BrokerGroup,
};

/// The grounds on which a member is elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Grounds {
    /// Enough electors have run without a restart.
    Unbroken,
    /// The winner has the longest log of all that could be heard.
    Longest,
    /// The last master accepted nothing, and the winner's log extends that master's.
    Extends,
}

type Members = BTreeMap<BrokerId, ReplicaFacts>;

impl ReplicaFacts {
    /// A Java member sends no report, and is taken at its word.
    fn report(&self) -> MemberReport {
        self.member.unwrap_or(MemberReport {
            continuity: Continuity::Unbroken,
            ..MemberReport::default()
        })
    }

    pub(crate) fn is_unbroken(&self) -> bool {
        self.report().continuity == Continuity::Unbroken
    }

    pub(crate) fn is_foreign(&self, group: &BrokerGroup) -> bool {
        histories_differ(self.report().history, group.log.history)
    }

    pub(crate) fn holds(&self, mark: LogMark) -> bool {
        // A Java broker does not record an epoch in which nothing was written.
        let recent = self.member.is_none() || self.epoch >= mark.epoch.get();
        recent && self.max_offset.max(0).unsigned_abs() >= mark.offset
    }

    /// Whether an election may rely on this member's log.
    pub(crate) fn trust(&self, group: &BrokerGroup, confirmed: LogMark) -> LogTrust {
        let report = self.report();
        if self.is_foreign(group) || report.unrelated {
            LogTrust::Foreign
        } else if report.ahead.is_some() {
            LogTrust::Diverged
        } else if self.may_lack {
            LogTrust::LostBytes
        } else if self.is_unbroken() {
            LogTrust::Trusted
        } else if self.holds(confirmed) {
            LogTrust::Restarted
        } else {
            LogTrust::Behind
        }
    }

    /// An empty log ranks lowest even if its list of epochs has survived.
    fn position(&self) -> (i32, i64) {
        if self.max_offset <= 0 {
            return (0, 0);
        }
        (self.epoch.max(0), self.max_offset)
    }
}

/// The members of an election, with what is known of the group's log.
pub(crate) struct Ballot<'a> {
    group: &'a BrokerGroup,
    /// The running members of the group's history that have fenced the ending epoch.
    heard: Members,
    /// The longest log among the running members of that history, also those that have not fenced yet.
    furthest: (i32, i64),
    confirmed: LogMark,
    waited: bool,
    designated: Option<BrokerId>,
}

impl<'a> Ballot<'a> {
    pub(crate) fn new(group: &'a BrokerGroup, election: &Election) -> Self {
        let first = group.epoch == MasterEpoch::default();
        let mut heard = election.alive.clone();
        heard.retain(|id, facts| group.replicas.contains_key(id) && !facts.is_foreign(group));
        let furthest = heard.values().map(ReplicaFacts::position).max();
        heard.retain(|_, facts| facts.fresh || first);
        Self {
            group,
            heard,
            furthest: furthest.unwrap_or_default(),
            confirmed: election.guard.confirmed.max(group.log.confirmed),
            waited: election.guard.waited,
            designated: match election.trigger {
                Trigger::Designated(id) => Some(id),
                Trigger::Leader | Trigger::Broker(_) => None,
            },
        }
    }

    /// The winner, or what the election waits for.
    pub(crate) fn choose(&self) -> Result<(BrokerId, Grounds), WaitCause> {
        if let Some(winner) = self.extending() {
            return Ok((winner, Grounds::Extends));
        }
        if let Some(winner) = self
            .healthy_winner()
            .or_else(|| self.by_unbroken(&self.heard))
        {
            debug_assert!(
                self.holds_confirmed(winner) && self.group.is_elector(winner),
                "the winner lacks confirmed messages, or was never in the set"
            );
            return Ok((winner, Grounds::Unbroken));
        }
        // Restarted members may have gone back in time, so they do not outvote a longer log that is in sight.
        let reached = self.heard.values().map(ReplicaFacts::position).max();
        if reached.unwrap_or_default() < self.furthest {
            return Err(WaitCause::Electing);
        }
        let longest = self.best(&self.heard);
        let holding = longest.filter(|id| self.holds_confirmed(*id));
        let trusted = self.is_enough(&self.heard, |facts| self.is_trusted(facts));
        if let Some(winner) = holding.filter(|_| trusted && !self.has_conflict()) {
            let complete = self.waited
                || self.is_back(self.group.electors())
                || self.check_all_are_back().is_ok();
            return complete
                .then_some((winner, Grounds::Longest))
                .ok_or(WaitCause::RestartedMembers);
        }
        self.check_all_are_back()?;
        if self.has_conflict() {
            return Err(WaitCause::ConflictingLogs);
        }
        let winner = longest.ok_or(WaitCause::UntrustedMembers)?;
        Ok((winner, Grounds::Longest))
    }

    /// The winner of an election that needs no member whose storage has failed.
    pub(crate) fn healthy_winner(&self) -> Option<BrokerId> {
        let mut healthy = self.heard.clone();
        healthy.retain(|_, facts| !facts.report().storage_failed);
        self.by_unbroken(&healthy)
    }

    /// A member whose log extends that of a master which has accepted nothing.
    pub(crate) fn extending(&self) -> Option<BrokerId> {
        let epoch = self.group.epoch;
        let led = self.heard.get(&self.group.master?)?.report().led?;
        if led.epoch != epoch || !led.idle {
            return None;
        }
        let mut longer = self.heard.clone();
        longer.retain(|_, facts| {
            let ahead = facts.report().ahead;
            ahead.is_some_and(|ahead| ahead.of == epoch && ahead.extends)
        });
        self.best(&longer)
    }

    fn by_unbroken(&self, members: &Members) -> Option<BrokerId> {
        if !self.is_enough(members, |facts| facts.is_unbroken() && !facts.may_lack) {
            return None;
        }
        let mut candidates = members.clone();
        candidates.retain(|id, facts| self.group.is_elector(*id) && self.is_trusted(facts));
        self.best(&candidates)
            .filter(|id| self.holds_confirmed(*id))
    }

    fn holds_confirmed(&self, id: BrokerId) -> bool {
        let facts = self.heard.get(&id);
        facts.is_some_and(|facts| facts.holds(self.confirmed))
    }

    fn is_trusted(&self, facts: &ReplicaFacts) -> bool {
        !facts.may_lack && (facts.is_unbroken() || facts.holds(self.confirmed))
    }

    /// Whether the members that `count` meet every set of members that can have acknowledged a message.
    fn is_enough(&self, members: &Members, counts: impl Fn(&ReplicaFacts) -> bool) -> bool {
        let counted = |ids: &BTreeSet<BrokerId>| {
            let found = ids.iter().filter_map(|id| members.get(id));
            found.filter(|facts| counts(facts)).count()
        };
        let group = self.group;
        // A replica takes over an epoch only after it has copied everything before it. That is as good as
        // the master's own report of it, which a master that dies early never sends.
        let mut of_set = group.set.iter().filter_map(|id| members.get(id));
        let copied = of_set.any(|facts| counts(facts) && facts.epoch >= self.last_led_epoch());
        let earlier = group.unsettled.as_ref().filter(|_| !copied);
        counted(&group.set) >= group.ack.electors_needed(group.set.len())
            && earlier.is_none_or(|set| counted(&set.members) >= set.needed)
    }

    /// The newest epoch that had a master. Losing a master without a successor takes one epoch.
    fn last_led_epoch(&self) -> i32 {
        self.group.epoch.get() - i32::from(self.group.master.is_none())
    }

    /// Whether each of these ids is heard or known to be gone. A volume that moved may be a copy of one that
    /// is still away, and makes addresses useless for telling which volumes are gone.
    fn is_back(&self, mut ids: impl Iterator<Item = BrokerId>) -> bool {
        let moved = |facts: &ReplicaFacts| facts.report().continuity == Continuity::Moved;
        !self.heard.values().any(moved) && ids.all(|id| self.is_accounted_for(id))
    }

    fn is_accounted_for(&self, id: BrokerId) -> bool {
        let replaced = self.group.replicas.get(&id).is_none_or(|one| one.replaced);
        self.heard.contains_key(&id) || replaced
    }

    /// How many members the group should have by their configuration; 0 if none says.
    pub(crate) fn expected(&self) -> usize {
        let each = self.heard.values().map(|facts| facts.report().expected);
        each.max().unwrap_or(0) as usize
    }

    pub(crate) fn present(&self) -> usize {
        self.heard.len()
    }

    /// Registered members that are neither heard nor known to be gone.
    pub(crate) fn missing(&self) -> Vec<BrokerId> {
        let ids = self.group.replicas.keys().copied();
        ids.filter(|id| !self.is_accounted_for(*id)).collect()
    }

    /// Fails with the cause of the wait unless every member of the group is back.
    fn check_all_are_back(&self) -> Result<(), WaitCause> {
        let ids = || self.group.replicas.keys().copied();
        let (present, expected) = (self.present(), self.expected());
        let accounted = if expected == 0 {
            ids().all(|id| self.heard.contains_key(&id)) || self.is_back(ids())
        } else {
            self.missing().is_empty()
        };
        // An id that stays away although the group is complete belongs to a volume that was emptied and
        // came back at another address.
        let counted = expected > 0 && present >= expected;
        if present > 0 && present >= expected && (accounted || (counted && self.waited)) {
            Ok(())
        } else if counted {
            Err(WaitCause::RestartedMembers)
        } else if self.group.log.rebuilding {
            Err(WaitCause::Rebuilding)
        } else if self.is_enough(&self.heard, |_| true) {
            Err(WaitCause::UntrustedMembers)
        } else {
            Err(WaitCause::MembersDown)
        }
    }

    /// Whether the longest log may not contain the others: they are of several histories, or a longer one
    /// has lost its epochs.
    fn has_conflict(&self) -> bool {
        let filled = || self.heard.values().filter(|facts| facts.max_offset > 0);
        let histories: BTreeSet<_> = filled()
            .filter_map(|facts| facts.report().history)
            .collect();
        let (epoch, end) = filled()
            .map(ReplicaFacts::position)
            .max()
            .unwrap_or_default();
        histories.len() > 1 || (epoch > 0 && filled().any(|f| f.epoch <= 0 && f.max_offset > end))
    }

    /// The running member with the longest log.
    pub(crate) fn longest(&self) -> Option<BrokerId> {
        self.best(&self.heard)
    }

    /// The longest log of the highest epoch, or the designated member if it has one as long.
    fn best(&self, candidates: &Members) -> Option<BrokerId> {
        let (best, facts) = candidates.iter().max_by_key(|(id, facts)| {
            let report = facts.report();
            let sound = (!report.storage_failed, !report.damaged, !facts.may_lack);
            let preferred = (self.group.set.contains(id), Reverse((facts.priority, **id)));
            (facts.position(), sound, preferred)
        })?;
        let Some(wanted) = self.designated else {
            return Some(*best);
        };
        (candidates.get(&wanted)?.position() >= facts.position()).then_some(wanted)
    }
}
