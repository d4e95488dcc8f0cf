//! Who has run a topic's send quota into debt, so that the others need not wait for that debt.
//!
//! **Invariant:** pure. Each user may send at an equal part of the rate, and nobody waits longer than the whole debt
//! takes. Everything still counts against the whole rate, which therefore holds in the long run.

use std::time::{Duration, Instant};

use rustc_hash::FxHashMap;

use super::bucket::BURST_SECONDS;

/// A user keeps its part of the rate for so long after it has paid its debt.
const ACTIVE_FOR: Duration = Duration::from_secs(5);

/// When each user will have paid for its sends. Empty while the quota has no debt.
#[derive(Debug, Default)]
pub(super) struct Debtors(FxHashMap<Box<str>, Instant>);

impl Debtors {
    pub(super) fn wait(&self, user: &str, now: Instant) -> Duration {
        let due = self.0.get(user);
        due.map_or(Duration::ZERO, |due| due.saturating_duration_since(now))
    }

    /// Notes sends that take `seconds` of the whole rate, or a refund if that is negative. `debt` includes them.
    pub(super) fn charge(&mut self, user: &str, seconds: f64, debt: Duration, now: Instant) {
        if debt.is_zero() {
            return self.0.clear();
        }
        let owed = self.0.remove(user).map(|due| {
            due.saturating_duration_since(now).as_secs_f64()
                - now.saturating_duration_since(due).as_secs_f64()
        });
        self.0.retain(|_, due| *due + ACTIVE_FOR > now);
        // A user that is alone has had the burst of the whole quota.
        let least = if self.0.is_empty() {
            0.0
        } else {
            -BURST_SECONDS
        };
        let owed = owed.unwrap_or(least).max(least) + seconds * (self.0.len() + 1) as f64;
        let span = Duration::try_from_secs_f64(owed.abs()).unwrap_or(debt);
        let due = if owed < 0.0 {
            now.checked_sub(span)
        } else {
            now.checked_add(span.min(debt))
        };
        self.0.insert(user.into(), due.unwrap_or(now));
    }
}
