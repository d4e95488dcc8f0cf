//! Waiting for a condition.
//!
//! **Invariant:** a wait pauses between attempts, ends within its limit, and fails with the name of its condition.

#![expect(clippy::panic, reason = "a wait that ends in vain fails its test")]

use std::time::Duration;

/// The first pause, which doubles up to [`LONGEST_PAUSE`]: most conditions hold almost at once.
const FIRST_PAUSE: Duration = Duration::from_millis(1);
const LONGEST_PAUSE: Duration = Duration::from_millis(25);

/// The result of one check of a condition: `true`, or `Some` value, ends the wait.
pub trait Attempt {
    /// What the wait returns.
    type Value;

    /// The value, if the condition holds.
    fn value(self) -> Option<Self::Value>;
}

impl Attempt for bool {
    type Value = ();

    fn value(self) -> Option<()> {
        self.then_some(())
    }
}

impl<T> Attempt for Option<T> {
    type Value = T;

    fn value(self) -> Self {
        self
    }
}

/// The factor on every time limit: `E2E_PATIENCE`, for a busy host.
pub fn patience() -> u32 {
    let text = std::env::var("E2E_PATIENCE").unwrap_or_default();
    text.parse().unwrap_or(1).clamp(1, 100)
}

/// How long a test waits for one condition. Only a failing test waits that long.
pub fn limit() -> Duration {
    Duration::from_mins(2) * patience()
}

/// Awaits `work`, and fails the test if it does not end within the [`limit`].
pub async fn soon<T>(work: impl Future<Output = T>) -> T {
    let outcome = tokio::time::timeout(limit(), work).await;
    outcome.unwrap_or_else(|_| panic!("no result within {:?}", limit()))
}

/// Checks until the condition holds, and fails the test if it does not within the [`limit`].
pub async fn eventually<A: Attempt>(what: &str, mut check: impl AsyncFnMut() -> A) -> A::Value {
    let attempts = async {
        let mut pause = FIRST_PAUSE;
        loop {
            if let Some(value) = check().await.value() {
                return value;
            }
            tokio::time::sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 2);
        }
    };
    let outcome = tokio::time::timeout(limit(), attempts).await;
    outcome.unwrap_or_else(|_| panic!("not within {:?}: {what}", limit()))
}

/// The same wait for code without a runtime.
pub mod blocking {
    use super::{Attempt, FIRST_PAUSE, LONGEST_PAUSE, limit};
    use std::time::{Duration, Instant};

    /// Checks until the condition holds, and fails the test if it does not within the [`limit`].
    #[track_caller]
    pub fn eventually<A: Attempt>(what: &str, check: impl FnMut() -> A) -> A::Value {
        match attempts(limit(), FIRST_PAUSE, LONGEST_PAUSE, check) {
            Some(value) => value,
            None => panic!("not within {:?}: {what}", limit()),
        }
    }

    /// Checks, with `pause` between attempts, until the condition holds or `limit` has passed.
    pub fn within<A: Attempt>(
        limit: Duration,
        pause: Duration,
        check: impl FnMut() -> A,
    ) -> Option<A::Value> {
        attempts(limit, pause, pause, check)
    }

    fn attempts<A: Attempt>(
        limit: Duration,
        mut pause: Duration,
        longest_pause: Duration,
        mut check: impl FnMut() -> A,
    ) -> Option<A::Value> {
        let deadline = Instant::now() + limit;
        loop {
            let value = check().value();
            if value.is_some() || Instant::now() >= deadline {
                return value;
            }
            std::thread::park_timeout(pause);
            pause = longest_pause.min(pause * 2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_returns_the_first_value() {
        let mut attempts = [None, None, Some(3), Some(4)].into_iter();
        assert_eq!(blocking::eventually("a value", || attempts.next()?), 3);
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "the queue is empty")]
    async fn a_wait_in_vain_names_its_condition() {
        eventually("the queue is empty", async || false).await;
    }
}
