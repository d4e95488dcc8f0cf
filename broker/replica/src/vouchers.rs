//! The lease that a master gets from its replicas while no controller answers, and what it tells
//! controllers that return.
//!
//! **Invariant:** the members that vouch for a master include one of every group of members that could
//! elect another, and none of them reports a fence before its promise has ended.

use std::collections::BTreeSet;

use rmq_types::{
    BrokerId, Moment,
    member::{LogMark, Serving},
};

use crate::{ack::AckRule, master::Master};

impl Master {
    /// Whether to ask the replicas for a lease: less than half of a controller's lease of `lease_millis`
    /// is left. A master that gave way for a switchover waits for the controllers, which may have elected
    /// another on its word.
    #[must_use]
    pub fn needs_vouchers(&self, now: Moment, lease_millis: u64) -> bool {
        let first = self.change.began.plus_millis(lease_millis);
        let until = self.lease.until().unwrap_or(first);
        !self.is_deposed() && self.lease.is_armed(now) && until.since(now) < lease_millis / 2
    }

    /// A member has promised to report no fence before `until`, which counts from the sending of the request.
    /// The master vouches for itself once the others have had time to say that its epoch is over.
    pub fn vouched(&mut self, member: BrokerId, until: Moment) {
        if member == self.me || self.registered.contains(&member) {
            let known = self.vouchers.entry(member).or_default();
            *known = until.max(*known);
        }
    }

    /// The end of the lease that the replicas' promises add up to.
    pub(crate) fn vouched_until(&self) -> Option<Moment> {
        let own = *self.vouchers.get(&self.me)?;
        let mut until = own;
        for set in self.change.sets() {
            until = until.min(self.vouched_by(set)?);
        }
        Some(until)
    }

    fn vouched_by(&self, set: &BTreeSet<BrokerId>) -> Option<Moment> {
        // A Java replica cannot fence: elections count on the controllers' lease for it.
        let mut linked = set.iter().filter_map(|id| self.followers.get(id));
        if linked.any(|follower| follower.generation.is_none()) {
            return None;
        }
        let needed = match self.elected_rule {
            AckRule::Async => set.len(),
            rule => rule.holders(set.len()),
        };
        let promises = set.iter().filter_map(|id| self.vouchers.get(id));
        let mut promises: Vec<Moment> = promises.copied().collect();
        promises.sort_unstable_by(|a, b| b.cmp(a));
        promises.get(needed.checked_sub(1)?).copied()
    }

    /// What controllers without state need to adopt this master; nothing unless its replicas vouch for it.
    #[must_use]
    pub fn serving(&self, now: Moment) -> Option<Serving> {
        let vouched = self.vouched_until().is_some_and(|until| now < until);
        (vouched && !self.is_deposed() && self.lease.is_armed(now)).then(|| Serving {
            epoch: self.epoch(),
            set: self.set().clone(),
            set_epoch: self.set_epoch(),
            settled: self.settled().is_some(),
            acks: match self.elected_rule {
                AckRule::Async => 1,
                AckRule::Quorum(acks) => i32::try_from(acks).unwrap_or(i32::MAX),
                AckRule::AllInSync => -1,
            },
        })
    }

    /// Up to where every later master must hold the log. Where messages are acknowledged without replicas,
    /// that is only what the whole set holds.
    #[must_use]
    pub fn confirmed_mark(&self) -> LogMark {
        let mut offset = self.acknowledged();
        if self.elected_rule == AckRule::Async {
            for set in self.change.sets() {
                let held = AckRule::AllInSync.held(set, self.me, |id| self.position(id));
                offset = offset.min(held);
            }
        }
        let entries = self.epochs.entries().iter();
        let written_in = entries.rev().find(|entry| entry.start < offset);
        LogMark {
            offset: offset.get(),
            epoch: written_in.map(|entry| entry.epoch).unwrap_or_default(),
        }
    }
}
