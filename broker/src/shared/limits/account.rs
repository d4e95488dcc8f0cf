//! What one user, topic or group may use, and what it has used.
//!
//! **Invariant:** pure. Only what was charged counts as used; a reservation merely takes a place in time.

use std::time::{Duration, Instant};

use rmq_protocol::body::{LimitUsage, Quota, QuotaLimit};
use rmq_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::{
    bucket::{Bucket, Recent},
    debtors::Debtors,
};

/// A limit counts as throttling for so long after it has held or refused a request.
const THROTTLING_FOR: Duration = Duration::from_secs(10);
/// A read that has to wait gets one part in so many of a second's quota, so that all queues get their turn soon.
const TURNS_PER_SECOND: u64 = 20;
/// The size of a message until one has been read.
const FIRST_MESSAGE_BYTES: u64 = 4096;

/// The most that a user can save up to return free: what a Java consumer buffers for one queue.
const RETURNABLE_BYTES_MAX: u64 = 100 << 20;

/// The direction of messages. Its value is the index of its first rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flow {
    Send = 0,
    Read = 2,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Amount {
    pub(crate) messages: u64,
    pub(crate) bytes: u64,
}

impl Amount {
    pub(crate) const UNLIMITED: Self = Self {
        messages: u64::MAX,
        bytes: u64::MAX,
    };

    fn zip(self, other: Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            messages: combine(self.messages, other.messages),
            bytes: combine(self.bytes, other.bytes),
        }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_add)
    }

    pub(crate) fn minus(self, other: Self) -> Self {
        self.zip(other, u64::saturating_sub)
    }

    pub(crate) fn least(self, other: Self) -> Self {
        self.zip(other, u64::min)
    }

    pub(crate) const fn covers(self, other: Self) -> bool {
        self.messages >= other.messages && self.bytes >= other.bytes
    }

    /// The index of each rate of `flow`, with its part of this amount.
    const fn parts(self, flow: Flow) -> [(usize, u64); 2] {
        [
            (flow as usize, self.messages),
            (flow as usize + 1, self.bytes),
        ]
    }
}

/// The reads of one member that the others have yet to hear of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Share {
    pub(crate) read: Amount,
    /// The limit that has held or refused a request, and how many it has refused.
    pub(crate) throttled: Option<(QuotaLimit, u64)>,
}

#[derive(Clone, Copy, Debug)]
struct Rate {
    bucket: Option<Bucket>,
    recent: Recent,
}

#[derive(Clone, Copy, Debug, Default)]
struct Throttled {
    /// The end of the latest hold.
    until: Option<Instant>,
    time: Duration,
    refused: u64,
}

/// Both arrays are indexed by [`QuotaLimit`].
#[derive(Debug)]
pub(super) struct Account {
    rates: [Rate; 4],
    throttled: [Throttled; 7],
    own: Quota,
    /// With the limits of the default.
    quota: Quota,
    message_bytes: u64,
    unshared: Share,
    /// What was read and has not been sent back.
    returnable: Amount,
    debtors: Debtors,
}

impl Account {
    /// An account without limits.
    pub(super) fn new(now: Instant) -> Self {
        let rate = Rate {
            bucket: None,
            recent: Recent::new(now),
        };
        Self {
            rates: [rate; 4],
            throttled: Default::default(),
            own: Quota::default(),
            quota: Quota::default(),
            message_bytes: FIRST_MESSAGE_BYTES,
            unshared: Share::default(),
            returnable: Amount::default(),
            debtors: Debtors::default(),
        }
    }

    pub(super) const fn quota(&self) -> Quota {
        self.quota
    }

    /// A rate that changes begins without debt. Returns whether one has changed.
    pub(super) fn set(&mut self, own: Quota, default: Quota, now: Instant) -> bool {
        let (quota, mut has_changed) = (own.or(default), false);
        for (rate, limit) in self.rates.iter_mut().zip(QuotaLimit::ALL) {
            if quota.get(limit) != self.quota.get(limit) {
                rate.bucket = quota.get(limit).map(|value| Bucket::new(value, now));
                has_changed = true;
            }
        }
        (self.own, self.quota) = (own, quota);
        has_changed
    }

    /// How much can pass without a debt, or else the longest wait and the limit that causes it.
    pub(super) fn room(&self, flow: Flow, now: Instant) -> Result<Amount, (Duration, QuotaLimit)> {
        let buckets = [0, 1].map(|at| self.rates[flow as usize + at].bucket.as_ref());
        let waits = buckets.map(|one| one.map_or(Duration::ZERO, |one| one.wait(now)));
        let longest = usize::from(waits[1] > waits[0]);
        if !waits[longest].is_zero() {
            return Err((waits[longest], QuotaLimit::ALL[flow as usize + longest]));
        }
        let [messages, bytes] = buckets.map(|one| one.map_or(u64::MAX, |one| one.room(now)));
        Ok(Amount { messages, bytes })
    }

    /// The same for one user's sends to a topic, which do not wait for the debts of other users.
    pub(super) fn room_of(
        &self,
        user: &str,
        now: Instant,
    ) -> Result<Amount, (Duration, QuotaLimit)> {
        self.room(Flow::Send, now)
            .or_else(|(debt, limit)| match self.debtors.wait(user, now) {
                Duration::ZERO => Ok(Amount::default()),
                own => Err((own.min(debt), limit)),
            })
    }

    /// Follows a charge or, with a `sign` of -1, a refund of a user's sends to a topic.
    pub(super) fn attribute(&mut self, user: &str, amount: Amount, sign: f64, now: Instant) {
        let [by_count, by_size] = amount.parts(Flow::Send).map(|(at, part)| {
            let rate = self.quota.get(QuotaLimit::ALL[at]);
            rate.map_or(0.0, |rate| part as f64 / rate.max(1) as f64)
        });
        let debt = self.room(Flow::Send, now).err().map(|(wait, _)| wait);
        self.debtors.charge(
            user,
            sign * by_count.max(by_size),
            debt.unwrap_or_default(),
            now,
        );
    }

    /// Whether so much was read and not yet sent back. If so, it now has been.
    pub(super) fn take_back(&mut self, amount: Amount) -> bool {
        let was_read = self.returnable.covers(amount);
        if was_read {
            self.returnable = self.returnable.minus(amount);
        }
        was_read
    }

    /// The most messages that one read should return now.
    pub(super) fn read_size(&self, now: Instant) -> u64 {
        let most = |limit: QuotaLimit| {
            let room = self.rates[limit as usize].bucket.map(|one| one.room(now));
            let turn = self.quota.get(limit).map(|rate| rate / TURNS_PER_SECOND);
            room.max(turn).unwrap_or(u64::MAX)
        };
        let by_bytes = most(QuotaLimit::ReadBytesPerSecond) / self.message_bytes;
        most(QuotaLimit::ReadMessagesPerSecond).min(by_bytes).max(1)
    }

    /// Counts what has passed, or will pass, on this member.
    pub(super) fn charge(&mut self, flow: Flow, amount: Amount, now: Instant) {
        self.count(flow, amount, now);
        if flow == Flow::Read {
            self.message_bytes = (amount.bytes / amount.messages.max(1)).max(1);
            self.unshared.read = self.unshared.read.plus(amount);
        }
    }

    fn count(&mut self, flow: Flow, amount: Amount, now: Instant) {
        self.adjust(flow, amount, 1.0, now);
        if flow == Flow::Read {
            self.returnable = self.returnable.plus(amount);
            self.returnable.bytes = self.returnable.bytes.min(RETURNABLE_BYTES_MAX);
        }
        for (at, part) in amount.parts(flow) {
            self.rates[at].recent.add(part, now);
        }
    }

    pub(super) fn adjust(&mut self, flow: Flow, amount: Amount, sign: f64, now: Instant) {
        for (at, part) in amount.parts(flow) {
            if let Some(bucket) = &mut self.rates[at].bucket {
                bucket.take(sign * part as f64, now);
            }
        }
    }

    /// Makes later reads wait behind one of so many messages. Returns what must be given to [`Self::release`].
    pub(super) fn reserve(&mut self, messages: u64, now: Instant) -> Amount {
        let bytes = messages.saturating_mul(self.message_bytes);
        let amount = Amount { messages, bytes };
        self.adjust(Flow::Read, amount, 1.0, now);
        amount
    }

    pub(super) fn release(&mut self, reserved: Amount, now: Instant) {
        self.adjust(Flow::Read, reserved, -1.0, now);
    }

    /// Holds that overlap count once.
    pub(super) fn note_hold(&mut self, limit: QuotaLimit, now: Instant, until: Instant) {
        let throttled = &mut self.throttled[limit as usize];
        let from = throttled.until.map_or(now, |end| end.max(now));
        throttled.time += until.saturating_duration_since(from);
        throttled.until = Some(from.max(until));
        let refused = self.unshared.throttled.map_or(0, |(_, refused)| refused);
        self.unshared.throttled = Some((limit, refused));
    }

    pub(super) fn note_refusals(&mut self, limit: QuotaLimit, count: u64, now: Instant) {
        self.note_hold(limit, now, now);
        let total = &mut self.throttled[limit as usize].refused;
        *total = total.saturating_add(count);
        if let Some((_, refused)) = &mut self.unshared.throttled {
            *refused = refused.saturating_add(count);
        }
    }

    pub(super) fn take_share(&mut self) -> Share {
        std::mem::take(&mut self.unshared)
    }

    /// Counts what another member has done within the last `period`. It is not passed on.
    pub(super) fn add_share(&mut self, share: Share, period: Duration, now: Instant) {
        let own = self.unshared;
        self.count(Flow::Read, share.read, now);
        if let Some((limit, refused)) = share.throttled {
            self.note_hold(limit, now.checked_sub(period).unwrap_or(now), now);
            self.note_refusals(limit, refused, now);
        }
        self.unshared = own;
    }

    /// `counts`: the connections, the topics and the consumer groups. `wall` is the time of day at `now`.
    pub(super) fn usage(&self, counts: [u64; 3], now: Instant, wall: Timestamp) -> Vec<LimitUsage> {
        let rates = self.rates.iter().map(|rate| rate.recent.per_second(now));
        let used = rates.chain(counts.map(|count| count as f64));
        let all = QuotaLimit::ALL.into_iter().zip(used).map(|(limit, used)| {
            let (allowed, throttled) = (self.quota.get(limit), self.throttled[limit as usize]);
            let ago = (throttled.until).map(|until| now.saturating_duration_since(until));
            LimitUsage {
                allowed,
                is_default: allowed.is_some() && self.own.get(limit).is_none(),
                is_throttling: ago.is_some_and(|ago| ago < THROTTLING_FOR),
                last_throttled_at: ago.map(|ago| wall.millis() - ago.as_millis() as i64),
                limit,
                refused: throttled.refused,
                throttled_millis: throttled.time.as_millis() as u64,
                used,
            }
        });
        all.filter(|one| one.allowed.is_some() || (one.limit.is_rate() && one.used > 0.0))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use QuotaLimit::{ReadBytesPerSecond, ReadMessagesPerSecond};
    use proptest::prelude::*;

    use super::*;

    fn account(limit: QuotaLimit, value: u64, now: Instant) -> Account {
        let mut account = Account::new(now);
        let quota = Quota::default().with(limit, Some(value));
        account.set(quota, Quota::default(), now);
        account
    }

    fn messages(messages: u64) -> Amount {
        let bytes = messages * 1000;
        Amount { messages, bytes }
    }

    #[test]
    fn a_debt_names_its_limit_and_ends_only_when_that_rate_changes() {
        let now = Instant::now();
        let mut account = account(ReadBytesPerSecond, 2000, now);
        account.charge(Flow::Read, messages(5), now);
        let debt = Err((Duration::from_secs(2), ReadBytesPerSecond));
        assert_eq!(account.room(Flow::Read, now), debt);
        assert_eq!(account.room(Flow::Send, now), Ok(Amount::UNLIMITED));
        let more = account.quota().with(QuotaLimit::Topics, Some(1));
        assert!(!account.set(more, Quota::default(), now));
        assert_eq!(account.room(Flow::Read, now), debt);
        let raised = more.with(ReadBytesPerSecond, Some(8000));
        assert!(account.set(raised, Quota::default(), now));
        assert_eq!(account.read_size(now), 4);
    }

    #[test]
    fn overlapping_holds_count_once_and_stop_counting_as_throttling() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut account = account(ReadMessagesPerSecond, 1, start);
        for (from, until) in [(0, 2), (1, 3), (1, 2), (5, 6)] {
            account.note_hold(ReadMessagesPerSecond, at(from), at(until));
        }
        let usage = |second| account.usage([0; 3], at(second), Timestamp::from_millis(50_000));
        assert_eq!(usage(7)[0].throttled_millis, 4000);
        assert_eq!(usage(7)[0].last_throttled_at, Some(49_000));
        assert!(usage(7)[0].is_throttling && !usage(17)[0].is_throttling);
    }

    proptest! {
        #[test]
        fn users_who_flood_a_topic_share_its_rate_and_a_modest_one_never_waits(
            batches in prop::collection::vec(5u64..500, 1..5),
        ) {
            let start = Instant::now();
            let mut topic = account(QuotaLimit::SendMessagesPerSecond, 100, start);
            // When each user sends next, and how much. The first sends one message a second.
            let mut users: Vec<_> = [1].into_iter().chain(batches).map(|size| (start, size)).collect();
            let mut total = 0;
            while users[0].0 < start + Duration::from_mins(10) {
                let at = (0..users.len()).min_by_key(|at| users[*at].0).unwrap();
                let ((now, size), name) = (users[at], at.to_string());
                let wait = topic.room_of(&name, now).err().map_or(Duration::ZERO, |it| it.0);
                prop_assert!(at > 0 || wait.is_zero());
                topic.charge(Flow::Send, messages(size), now);
                topic.attribute(&name, messages(size), 1.0, now);
                total += size;
                users[at].0 += wait + Duration::from_millis(if at == 0 { 1000 } else { 1 });
            }
            prop_assert!((57_000..=66_000).contains(&total), "{total}");
        }

        #[test]
        fn the_queues_of_two_members_share_one_rate_and_none_starves(
            rate in 100u64..2_000, queues in 2usize..24,
        ) {
            let (start, period) = (Instant::now(), Duration::from_millis(250));
            let mut members = [0, 1].map(|_| account(ReadMessagesPerSecond, rate, start));
            // When each queue's reader acts next, what it has reserved, and what it has read.
            let mut readers = vec![(start, None::<Amount>, 0u64); queues];
            let mut share_at = start + period;
            loop {
                let queue = (0..queues).min_by_key(|queue| readers[*queue].0).unwrap();
                let (next, reserved, read) = &mut readers[queue];
                let now = *next;
                while share_at <= now {
                    let shares = [1, 0].map(|other| members[other].take_share());
                    for (member, share) in members.iter_mut().zip(shares) {
                        member.add_share(share, period, share_at);
                    }
                    share_at += period;
                }
                if now > start + Duration::from_secs(30) {
                    break;
                }
                let account = &mut members[queue % 2];
                let mut size = account.read_size(now).min(32);
                if let Some(reserved) = reserved.take() {
                    account.release(reserved, now);
                    size = reserved.messages;
                } else if let Err((wait, _)) = account.room(Flow::Read, now) {
                    *reserved = Some(account.reserve(size, now));
                    *next += wait;
                    continue;
                }
                account.charge(Flow::Read, messages(size), now);
                *read += size;
                *next += Duration::from_millis(2);
            }
            let total: u64 = readers.iter().map(|one| one.2).sum();
            let ratio = total as f64 / (rate * 30) as f64;
            prop_assert!((0.95..=1.05).contains(&ratio), "{ratio}");
            prop_assert!(readers.iter().all(|one| one.2 * queues as u64 * 5 > total));
        }
    }
}
