//! How long to wait: after a failure, and under a rate limit. Time is an argument, and the caller sleeps.

use std::time::{Duration, Instant};

use backon::{BackoffBuilder as _, ExponentialBuilder};

/// Pauses that double with each failure in a row, up to a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Backoff {
    /// Nothing has failed yet. Pauses are whole milliseconds.
    #[must_use]
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            failures: 0,
        }
    }

    /// The pause for a failure that follows so many `earlier` ones.
    #[must_use]
    pub fn after(&self, earlier: u32) -> Duration {
        let pauses = ExponentialBuilder::new().with_min_delay(self.first);
        let pauses = pauses.with_max_delay(self.longest).with_max_times(32);
        let pause = pauses.build().nth(earlier as usize);
        // The library multiplies in `f32`, which is off by some nanoseconds.
        let round = |it: Duration| Duration::from_millis(((it.as_micros() + 500) / 1000) as u64);
        pause.map_or(self.longest, round).min(self.longest)
    }

    /// The pause that the next failure will bring.
    #[must_use]
    pub fn pause(&self) -> Duration {
        self.after(self.failures)
    }

    /// Counts a failure and returns its pause.
    pub fn fail(&mut self) -> Duration {
        let pause = self.pause();
        self.failures = self.failures.saturating_add(1);
        pause
    }
}

/// Spaces steps of work so that they keep a rate. Idle time is not saved up, and a rate of 0 is no limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pacer(Option<(Instant, u64)>);

impl Pacer {
    /// The last step `began` then, and handled `amount` bytes or messages.
    #[must_use]
    pub const fn after(began: Instant, amount: u64) -> Self {
        Self(Some((began, amount)))
    }

    /// The time that `amount` takes at a rate.
    #[must_use]
    pub fn time_for(amount: u64, per_second: u64) -> Duration {
        let nanos = (u128::from(amount) * 1_000_000_000).checked_div(per_second.into());
        Duration::from_nanos(u64::try_from(nanos.unwrap_or(0)).unwrap_or(u64::MAX))
    }

    /// How long the next step must wait. The rate is an argument so that a new setting applies at once.
    #[must_use]
    pub fn wait(&self, per_second: u64, now: Instant) -> Duration {
        self.0.map_or(Duration::ZERO, |(began, amount)| {
            (began + Self::time_for(amount, per_second)).saturating_duration_since(now)
        })
    }

    /// Books the next step and returns when it may begin.
    pub fn reserve(&mut self, amount: u64, per_second: u64, now: Instant) -> Instant {
        let begins = now + self.wait(per_second, now);
        *self = Self::after(begins, amount);
        begins
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLI: Duration = Duration::from_millis(1);

    #[test]
    fn pauses_double_exactly_and_never_exceed_the_limit() {
        let mut backoff = Backoff::new(100 * MILLI, 3000 * MILLI);
        for millis in [100, 200, 400, 800, 1600, 3000, 3000] {
            assert_eq!(backoff.fail(), millis * MILLI);
        }
        assert_eq!(backoff.after(u32::MAX), 3000 * MILLI);
        assert_eq!(Backoff::new(9 * MILLI, MILLI).pause(), MILLI);
        let slow = Backoff::new(10_000 * MILLI, 300_000 * MILLI);
        assert_eq!(slow.after(4), 160_000 * MILLI);
    }

    #[test]
    fn a_changed_rate_applies_to_the_step_that_was_already_taken() {
        let start = Instant::now();
        let (pacer, now) = (Pacer::after(start, 100), start + 10 * MILLI);
        let waits = [1000, 2000, 100_000, 0].map(|rate| pacer.wait(rate, now).as_millis());
        assert_eq!(waits, [90, 40, 0, 0]);
        assert!(Pacer::after(start, u64::MAX).wait(1, now) > Duration::from_hours(1));
    }

    #[test]
    fn booked_steps_queue_up_and_idle_time_is_not_saved() {
        let (mut pacer, start) = (Pacer::default(), Instant::now());
        let begins = [0, 0, 1, 100, 100]
            .map(|at: u32| (pacer.reserve(5, 1000, start + at * MILLI) - start).as_millis());
        assert_eq!(begins, [0, 5, 10, 100, 105]);
    }
}
