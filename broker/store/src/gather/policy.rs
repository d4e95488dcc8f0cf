//! Whether a flush waits for more messages.
//!
//! It does if messages arrive while flushes run, and fast enough to complete a batch within the longest wait. A rate
//! alone cannot tell whether waiting is harmless: senders that wait for their acknowledgements send less when flushes
//! wait. So the policy measures the rate without waiting, and stops waiting as soon as the rate falls below that.
//!
//! **Invariant:** it reads no clock. It never delays a load whose messages each have a flush of their own.

use std::time::Duration;

/// Messages that complete a batch. Each further one would save less and add as much latency.
pub(super) const BATCH_MESSAGES: u64 = 4;
/// How long the rate is measured.
const SAMPLE: Duration = Duration::from_millis(250);
/// How long flushes wait before the rate is measured again.
const TRIAL: Duration = Duration::from_secs(10);
/// Without waiting, at least this many messages must already share a flush on average.
const SHARING_MIN: f64 = 1.0 + 1.0 / 16.0;
/// The part of the measured rate that senders must keep up.
const RATE_KEPT: f64 = 0.9;
/// How many messages they may fall behind that. Random arrivals rarely fall behind so far.
const SHORTFALL_MAX: f64 = 48.0;
/// How long flushes do not wait after the rate fell. It doubles whenever that happens again.
const REST_MIN: Duration = Duration::from_millis(500);
const REST_MAX: Duration = Duration::from_secs(16);

/// What happened between the beginnings of two flushes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cycle {
    pub(super) messages: u64,
    pub(super) time: Duration,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Policy {
    phase: Phase,
    /// The cycles of this phase.
    total: Total,
    /// Those without a pause, which would make the senders seem slower than they are.
    unpaused: Total,
    last_rest: Duration,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Measuring,
    Gathering {
        /// The measured messages a second.
        rate: f64,
        shortfall: f64,
    },
    Resting,
}

#[derive(Debug, Default)]
struct Total {
    flushes: u64,
    messages: u64,
    time: Duration,
}

impl Total {
    fn add(&mut self, cycle: Cycle) {
        self.flushes += 1;
        self.messages += cycle.messages;
        self.time += cycle.time;
    }

    /// Messages a second.
    fn rate(&self) -> f64 {
        self.messages as f64 / self.time.as_secs_f64()
    }

    /// Whether messages arrive while flushes run, but too few to complete a batch.
    fn has_partial_batches(&self) -> bool {
        let sharing = self.messages as f64 / self.flushes as f64;
        (SHARING_MIN..BATCH_MESSAGES as f64).contains(&sharing)
    }
}

fn completes_batch(rate: f64, within: Duration) -> bool {
    rate * within.as_secs_f64() >= BATCH_MESSAGES as f64
}

impl Cycle {
    /// Whether it is too long for a wait and a flush, and so has a pause of the senders or of the disk in it.
    fn has_pause(self, limit: Duration) -> bool {
        self.time > 2 * limit
    }
}

impl Policy {
    pub(super) fn is_gathering(&self) -> bool {
        matches!(self.phase, Phase::Gathering { .. })
    }

    /// Takes the next cycle. `limit` is the longest wait.
    pub(super) fn note(&mut self, cycle: Cycle, limit: Duration) {
        self.total.add(cycle);
        if !cycle.has_pause(limit) {
            self.unpaused.add(cycle);
        }
        if let Some(next) = self.next_phase(cycle, limit) {
            self.phase = next;
            self.total = Total::default();
            self.unpaused = Total::default();
        }
    }

    fn next_phase(&mut self, cycle: Cycle, limit: Duration) -> Option<Phase> {
        match &mut self.phase {
            Phase::Measuring => (self.total.time >= SAMPLE).then(|| {
                let is_fast = completes_batch(self.total.rate(), limit);
                let is_steady = self.unpaused.time >= SAMPLE / 2;
                if is_fast && is_steady && self.unpaused.has_partial_batches() {
                    Phase::Gathering {
                        rate: self.unpaused.rate(),
                        shortfall: 0.0,
                    }
                } else {
                    Phase::Measuring
                }
            }),
            // The limit has been lowered.
            Phase::Gathering { rate, .. } if !completes_batch(*rate, limit) => {
                Some(Phase::Measuring)
            }
            Phase::Gathering { rate, shortfall } => {
                if !cycle.has_pause(limit) {
                    let expected = RATE_KEPT * *rate * cycle.time.as_secs_f64();
                    *shortfall = (*shortfall + expected - cycle.messages as f64).max(0.0);
                }
                if *shortfall > SHORTFALL_MAX {
                    self.last_rest = (2 * self.last_rest).clamp(REST_MIN, REST_MAX);
                    return Some(Phase::Resting);
                }
                (self.total.time >= TRIAL).then(|| {
                    self.last_rest = Duration::ZERO;
                    Phase::Measuring
                })
            }
            Phase::Resting => (self.total.time >= self.last_rest).then_some(Phase::Measuring),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const LIMIT_MICROS: u64 = 2000;
    const FLUSH_MICROS: u64 = 250;
    const RUN_SECONDS: u64 = 60;
    const RUN_MICROS: u64 = RUN_SECONDS * 1_000_000;

    #[derive(Clone, Copy, Debug)]
    enum Senders {
        /// They send at random moments, whatever is acknowledged.
        Independent { per_second: u64 },
        /// Each sends again so long after its acknowledgement.
        Waiting { count: u64, micros: u64 },
    }

    #[derive(Debug, Default, PartialEq)]
    struct Outcome {
        flushes: u64,
        messages: u64,
        /// Messages whose flush waited.
        delayed: u64,
    }

    /// Plays a minute of flushes.
    fn play(senders: Senders, limit: u64) -> Outcome {
        let mut random = rmq_testing::Chance::spread(7);
        let mut arrivals: BTreeSet<u64> = match senders {
            Senders::Independent { per_second } => (0..RUN_SECONDS * per_second)
                .map(|_| random.below(RUN_MICROS))
                .collect(),
            Senders::Waiting { count, .. } => (0..count).map(|it| it * 100).collect(),
        };
        let mut policy = Policy::default();
        let mut outcome = Outcome::default();
        let mut began = 0;
        while let Some(&first) = arrivals.first().filter(|it| **it < RUN_MICROS) {
            let idle_at = began + FLUSH_MICROS;
            let undelayed = first.max(idle_at);
            let mut begins = undelayed;
            if policy.is_gathering() {
                let complete = arrivals.iter().nth(BATCH_MESSAGES as usize - 1);
                begins = begins.max((idle_at + limit).min(*complete.unwrap_or(&u64::MAX)));
            }
            let later = arrivals.split_off(&(begins + 1));
            let messages = std::mem::replace(&mut arrivals, later).len() as u64;
            let time = Duration::from_micros(begins - began);
            policy.note(Cycle { messages, time }, Duration::from_micros(limit));
            outcome.flushes += 1;
            outcome.messages += messages;
            outcome.delayed += if begins > undelayed { messages } else { 0 };
            if let Senders::Waiting { micros, .. } = senders {
                for _ in 0..messages {
                    let again = begins + FLUSH_MICROS + micros + random.below(50);
                    (again..u64::MAX).find(|at| arrivals.insert(*at));
                }
            }
            began = begins;
        }
        outcome
    }

    #[test]
    fn independent_senders_at_a_middle_rate_need_half_the_flushes() {
        for per_second in [2500, 5000] {
            let senders = Senders::Independent { per_second };
            let gathered = play(senders, LIMIT_MICROS);
            let plain = play(senders, 0);
            assert_eq!(plain.delayed, 0);
            assert!(
                2 * gathered.flushes <= plain.flushes,
                "{gathered:?} {plain:?}"
            );
        }
    }

    #[test]
    fn nothing_waits_at_a_low_rate_at_a_high_one_or_for_a_sender_that_is_alone() {
        for senders in [
            Senders::Independent { per_second: 500 },
            Senders::Waiting {
                count: 1,
                micros: 50,
            },
            Senders::Waiting {
                count: 16,
                micros: 50,
            },
        ] {
            assert_eq!(play(senders, LIMIT_MICROS).delayed, 0, "{senders:?}");
        }
    }

    #[test]
    fn senders_that_wait_for_acknowledgements_keep_nine_tenths_of_their_rate() {
        for count in [2, 4, 5, 7] {
            for micros in [100, 400, 1500] {
                let senders = Senders::Waiting { count, micros };
                let gathered = play(senders, LIMIT_MICROS);
                let plain = play(senders, 0);
                assert!(
                    100 * gathered.messages >= 89 * plain.messages,
                    "{senders:?}: {gathered:?} {plain:?}"
                );
            }
        }
    }

    fn cycle(messages: u64, micros: u64) -> Cycle {
        let time = Duration::from_micros(micros);
        Cycle { messages, time }
    }

    /// It has measured 8,000 messages a second, around a pause of this length.
    fn gathering_after(pause: u64) -> Policy {
        let limit = Duration::from_micros(LIMIT_MICROS);
        let mut policy = Policy::default();
        policy.note(cycle(2, pause), limit);
        for _ in 0..(250_000 - pause).div_ceil(250) {
            policy.note(cycle(2, 250), limit);
        }
        assert!(policy.is_gathering());
        policy
    }

    #[test]
    fn a_pause_during_the_measurement_does_not_hide_that_waiting_slows_the_senders() {
        let mut policy = gathering_after(100_000);
        for _ in 0..100 {
            policy.note(cycle(4, 800), Duration::from_micros(LIMIT_MICROS));
        }
        assert!(!policy.is_gathering());
    }

    #[test]
    fn pauses_of_the_senders_do_not_end_the_waiting() {
        let mut policy = gathering_after(250);
        for _ in 0..100 {
            policy.note(cycle(1, 20_000), Duration::from_micros(LIMIT_MICROS));
        }
        assert!(policy.is_gathering());
    }

    #[test]
    fn waiting_ends_as_soon_as_it_is_turned_off() {
        let mut policy = gathering_after(250);
        policy.note(cycle(2, 250), Duration::ZERO);
        assert!(!policy.is_gathering());
    }

    #[test]
    fn senders_that_cannot_complete_a_batch_are_delayed_for_under_one_message_in_a_thousand() {
        let senders = Senders::Waiting {
            count: 3,
            micros: 100,
        };
        let outcome = play(senders, LIMIT_MICROS);
        assert!(outcome.delayed > 0, "the policy never tried");
        assert!(1000 * outcome.delayed < outcome.messages, "{outcome:?}");
    }
}
