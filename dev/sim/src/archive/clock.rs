//! The masters' wall clock, which is wrong for a minute now and then, and the time that the product makes of it.
//!
//! **Invariant:** it draws no random number, so it changes no other fault of a seed.

use std::cell::Cell;

use rmq_types::{
    AgreedTime, Moment, Timestamp,
    agreed::{Agreement, Reading},
};

use super::world::HOUR;

const MINUTE: i64 = 60_000;
/// No period of the archive divides it.
const BETWEEN_STEPS: i64 = 17 * MINUTE;
const ERRORS: [i64; 4] = [8 * HOUR, -8 * HOUR, 20_000 * HOUR, -20_000 * HOUR];

#[derive(Default)]
pub(super) struct HostClock(Cell<Option<Agreement>>);

impl HostClock {
    /// What the wall clock shows at a true time.
    pub(super) fn wall(now: i64) -> i64 {
        let error = ERRORS[(now / BETWEEN_STEPS) as usize % ERRORS.len()];
        now + error * i64::from(now % BETWEEN_STEPS < MINUTE)
    }

    /// Reviews the time as a broker does that has nobody to ask.
    pub(super) fn review(&self, now: i64) -> AgreedTime {
        let showing = |wall| Reading {
            wall: Timestamp::from_millis(wall),
            monotonic: Moment::from_millis(now.unsigned_abs()),
        };
        let start = || Agreement::start(showing(now), None, &[]);
        let mut agreement = self.0.get().unwrap_or_else(start);
        let reading = showing(Self::wall(now));
        agreement.review(reading, &[]);
        self.0.set(Some(agreement));
        agreement.time(reading)
    }
}
