//! Timers for periodic work that fall due together, because a wake-up costs more than most such work.
//!
//! **Invariant:** the wall clock sets only the phase. Whatever it does, no wait is longer than its period.

use std::time::{Duration, UNIX_EPOCH};

use tokio::time::{Interval, MissedTickBehavior, Sleep, interval_at, sleep};

/// Sleeps until the wall clock reaches the next multiple of `period`.
pub fn next_tick(period: Duration) -> Sleep {
    let past = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() % period.as_nanos().max(1);
    sleep(period.saturating_sub(Duration::from_nanos(past as u64)))
}

/// Ticks from [`next_tick`] on. For a `select!`, where a timer that is made anew can miss its tick.
#[must_use]
pub fn ticks(period: Duration) -> Interval {
    let mut ticks = interval_at(next_tick(period).deadline(), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}
