//! A token bucket that may go into debt, and the recent rate of what passes it.
//!
//! **Invariant:** pure. A request passes whenever the bucket has no debt, whatever its size, so no message is too
//! large for a quota. Over any time, at most the rate, one burst and one request pass.

use std::time::{Duration, Instant};

/// An idle bucket saves up this many seconds of its rate.
pub(super) const BURST_SECONDS: f64 = 0.5;
/// A recent rate covers between one and two such periods.
const PERIOD: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    per_second: f64,
    /// Negative while it is in debt.
    balance: f64,
    at: Instant,
}

impl Bucket {
    /// A full bucket.
    pub(super) fn new(per_second: u64, now: Instant) -> Self {
        let per_second = per_second.max(1) as f64;
        Self {
            per_second,
            balance: per_second * BURST_SECONDS,
            at: now,
        }
    }

    fn balance(&self, now: Instant) -> f64 {
        let earned = now.saturating_duration_since(self.at).as_secs_f64() * self.per_second;
        (self.balance + earned).min(self.per_second * BURST_SECONDS)
    }

    /// How much can be taken without a debt.
    pub(super) fn room(&self, now: Instant) -> u64 {
        self.balance(now) as u64
    }

    /// How long until the debt is paid.
    pub(super) fn wait(&self, now: Instant) -> Duration {
        let balance = self.balance(now);
        if balance >= 0.0 {
            return Duration::ZERO;
        }
        Duration::try_from_secs_f64(-balance / self.per_second).unwrap_or(Duration::MAX)
    }

    /// Takes an amount, or gives a negative one back. Threads may bring their times out of order.
    pub(super) fn take(&mut self, amount: f64, now: Instant) {
        self.balance = self.balance(now) - amount;
        self.at = self.at.max(now);
    }
}

/// The amount of the current period and of the one before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recent {
    began: Instant,
    current: u64,
    previous: Option<u64>,
}

impl Recent {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            began: now,
            current: 0,
            previous: None,
        }
    }

    fn at(self, now: Instant) -> Self {
        match now.saturating_duration_since(self.began) {
            age if age < PERIOD => self,
            age if age < 2 * PERIOD => Self {
                began: self.began + PERIOD,
                current: 0,
                previous: Some(self.current),
            },
            _ => Self::new(now),
        }
    }

    pub(super) fn add(&mut self, amount: u64, now: Instant) {
        *self = self.at(now);
        self.current = self.current.saturating_add(amount);
    }

    pub(super) fn per_second(self, now: Instant) -> f64 {
        let this = self.at(now);
        let before = this.previous.map_or(Duration::ZERO, |_| PERIOD);
        let time = before + now.saturating_duration_since(this.began);
        let amount = this.current.saturating_add(this.previous.unwrap_or(0));
        amount as f64 / time.as_secs_f64().max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn senders_that_never_pause_achieve_the_rate(
            rate in 50u64..2_000, size in 1u64..10, senders in 1usize..16,
        ) {
            let start = Instant::now();
            let (mut bucket, mut sent) = (Bucket::new(rate, start), 0);
            let mut free_at = vec![start; senders];
            loop {
                let next = free_at.iter_mut().min().unwrap();
                let now = *next;
                // A timer is late by up to a millisecond.
                *next += bucket.wait(now) + Duration::from_millis(1);
                bucket.take(size as f64, now);
                if *next > start + Duration::from_secs(30) {
                    break;
                }
                sent += size;
            }
            let possible = rate.min(1000 * size * senders as u64) * 30;
            let ratio = sent as f64 / possible as f64;
            prop_assert!((0.97..=1.03).contains(&ratio), "{ratio}");
        }

        #[test]
        fn no_span_of_time_passes_more_than_the_rate_a_burst_and_one_request(
            rate in 1u64..10_000,
            requests in prop::collection::vec((0u64..2_000, 1u64..5_000), 1..60),
        ) {
            let mut now = Instant::now();
            let (mut bucket, mut passed) = (Bucket::new(rate, now), Vec::new());
            for (pause, amount) in requests {
                now += Duration::from_millis(pause);
                passed.push((now + bucket.wait(now), amount));
                bucket.take(amount as f64, now);
            }
            for (first, (from, _)) in passed.iter().enumerate() {
                let mut before = 0;
                for (to, amount) in &passed[first..] {
                    let seconds = to.saturating_duration_since(*from).as_secs_f64() + BURST_SECONDS;
                    prop_assert!(before as f64 <= seconds * rate as f64 + 0.01);
                    before += amount;
                }
            }
        }

        #[test]
        fn a_sender_within_the_rate_never_waits(
            rate in 1u64..100_000, amounts in prop::collection::vec(1u64..100_000, 1..60),
        ) {
            let mut now = Instant::now();
            let mut bucket = Bucket::new(rate, now);
            for amount in amounts {
                prop_assert_eq!(bucket.wait(now), Duration::ZERO);
                bucket.take(amount as f64, now);
                now += Duration::from_secs_f64(amount as f64 / rate as f64);
            }
        }
    }

    #[test]
    fn neither_an_earlier_time_nor_a_refund_earns_more_than_a_burst() {
        let start = Instant::now();
        let later = start + Duration::from_secs(1);
        let mut bucket = Bucket::new(100, start);
        bucket.take(50.0, later);
        bucket.take(100.0, start);
        assert_eq!(bucket.wait(later), Duration::from_secs(1));
        bucket.take(-1000.0, later);
        assert_eq!(bucket.room(later), 50);
    }

    #[test]
    fn the_recent_rate_follows_the_traffic_and_ends_with_it() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut recent = Recent::new(start);
        for second in 0..23 {
            recent.add(100, at(second));
            assert_eq!(recent.per_second(at(second + 1)) as u64, 100);
        }
        assert_eq!(recent.per_second(at(33)) as u64, 0);
    }
}
