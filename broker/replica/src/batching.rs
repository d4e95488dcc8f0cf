//! When new bytes wait for more, because a transfer costs both brokers about the same however small it is.
//!
//! They wait in three cases. While the master's own flush waits for more, its transfers do too. A near replica gets a
//! small transfer once it has acknowledged the previous one. A spare replica, which the quorum does without, gets one
//! every [`WAIT_MILLIS_MAX`]. Replicas are ranked by who acknowledged the most, and who did so first, so the spare one
//! takes over from a replica that is late. With sync flush a round trip includes a flush. Slow ones vary too much to rely
//! on one replica, so only a near replica makes another one spare.
//!
//! **Invariant:** this decides only when bytes are sent, never what counts as acknowledged. Nothing waits for longer
//! than [`WAIT_MILLIS_MAX`], and nothing waits where a failover would lose it.

use std::cmp::Reverse;

use rmq_types::{BrokerId, CommitLogOffset, Moment};

use crate::{AckRule, LinkId, Master, follower::Follower};

/// The longest that bytes, or the news that they are acknowledged, are kept from a replica.
const WAIT_MILLIS_MAX: u64 = 10;
/// An acknowledgement is late once the clock has advanced by this much.
pub(crate) const LATE_MILLIS: u64 = 2;
/// From this size on, a transfer does not wait for the one in flight.
const SMALL_BYTES: u64 = 32 * 1024;

impl Master {
    /// Lets nothing wait from now on, so that any member can take over from a master that stops.
    pub fn stop_batching(&mut self) {
        self.batches = false;
    }

    /// Says where the bytes begin whose flush on this master waits for more, if it does.
    pub fn note_forming_batch(&mut self, start: Option<CommitLogOffset>) {
        self.forming_batch = start;
    }

    /// When to ask [`Master::next_transfer`] again after it gave nothing, unless the log grows or the replica
    /// acknowledges before that.
    #[must_use]
    pub fn transfer_due(&self, now: Moment, link: LinkId) -> Moment {
        let due = self.follower_of(link).map(|(_, follower)| {
            let owes = follower.told.min(follower.sent) < self.log_end;
            follower.sent_at.plus_millis(if owes {
                WAIT_MILLIS_MAX
            } else {
                self.options.heartbeat
            })
        });
        // Another replica's acknowledgement may bring the news at any moment.
        due.filter(|due| *due > now)
            .unwrap_or(now.plus_millis(WAIT_MILLIS_MAX))
    }

    /// Whether a link has unsent bytes that wait for more.
    pub(crate) fn holds_back(&self, now: Moment, link: LinkId) -> bool {
        let Some((id, follower)) = self.follower_of(link) else {
            return false;
        };
        let unsent = self.log_end.get().saturating_sub(follower.sent.get());
        let may_wait = self.batches
            && self.rule != AckRule::Async
            && !self.lease.fenced(now)
            && self.set().contains(id)
            && (1..u64::from(self.options.batch_bytes_max)).contains(&unsent)
            && now.since(follower.sent_at) < WAIT_MILLIS_MAX;
        let answers_soon =
            follower.is_near && follower.awaited_since.is_some() && !follower.is_late(now);
        let lacks_only_batch = self.forming_batch.is_some_and(|it| follower.sent >= it);
        may_wait
            && (lacks_only_batch
                || (answers_soon && unsent < SMALL_BYTES)
                || self.is_spare(now, follower))
    }

    /// Whether punctual replicas that rank above this one satisfy the rule in every set that may be in force.
    fn is_spare(&self, now: Moment, follower: &Follower) -> bool {
        let rank = |it: &Follower| (it.acked, Reverse(it.place));
        let is_punctual = |it: &Follower| {
            it.in_transfer && !it.is_late(now) && (it.is_near || !self.options.sync_flush)
        };
        self.change.sets().all(|set| {
            let members = set.iter().filter_map(|id| self.followers.get(id));
            let above = members.filter(|it| is_punctual(it) && rank(it) > rank(follower));
            1 + above.count() >= self.rule.holders(set.len())
        })
    }

    fn follower_of(&self, link: LinkId) -> Option<(&BrokerId, &Follower)> {
        self.followers.iter().find(|(_, it)| it.link == Some(link))
    }
}
