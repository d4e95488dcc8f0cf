//! How long a watch that broke waits before it begins again.
//!
//! **Invariant:** waits grow while it breaks again and again. Beginning is no success yet: only time without
//! a failure makes the next wait short again.

use super::backoff::spread;
use std::time::Duration;
use tokio::time::Instant;

const FIRST: Duration = Duration::from_millis(800);
const LAST: Duration = Duration::from_secs(20);
/// After so long without a failure the next one is the first again.
const CALM: Duration = Duration::from_mins(1);

/// See the module.
pub(super) struct WatchWaits {
    name: String,
    failures: u32,
    /// When the last wait is over.
    until: Option<Instant>,
}

impl WatchWaits {
    /// Those of the watch of `name`: watches that break together begin again one after the other.
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            failures: 0,
            until: None,
        }
    }
}

impl Iterator for WatchWaits {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        let now = Instant::now();
        if self.until.is_some_and(|until| now > until + CALM) {
            self.failures = 0;
        }
        let plain = rmq_types::Backoff::new(FIRST, LAST).after(self.failures);
        self.failures = self.failures.saturating_add(1);
        let wait = spread(plain, self.failures, &self.name);
        self.until = Some(now + wait);
        Some(wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waits_grow_and_are_short_again_after_a_calm_time() {
        let mut waits = WatchWaits::new("pods");
        let first = waits.next().unwrap();
        for _ in 0..8 {
            tokio::time::advance(waits.next().unwrap()).await;
        }
        assert!(waits.next().unwrap() >= LAST.mul_f64(0.8));
        tokio::time::advance(LAST * 2 + CALM).await;
        assert!(waits.next().unwrap() <= first.mul_f64(1.5));
    }
}
