//! Waiting for a condition with a deadline.
//!
//! **Invariant:** a wait that ends without its condition is an error that says what was awaited.

use rmq_testing::blocking::within;
use std::time::Duration;

pub(crate) use rmq_testing::patience;

const PAUSE: Duration = Duration::from_millis(50);

/// Asks again and again until the condition holds; `Err` names what did not happen.
pub fn until(
    limit: Duration,
    what: &str,
    condition: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    until_every(PAUSE, limit, what, condition)
}

/// As [`until`], with the pause between two questions.
pub fn until_every(
    pause: Duration,
    limit: Duration,
    what: &str,
    mut condition: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let limit = limit * patience();
    within(limit, pause, || {
        condition().map(|holds| holds.then_some(())).transpose()
    })
    .unwrap_or_else(|| anyhow::bail!("not within {} s: {what}", limit.as_secs()))
}

/// Tries again and again until it succeeds; `Err` has the last failure.
pub fn until_done<T>(
    limit: Duration,
    what: &str,
    mut work: impl FnMut() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut last = Err(anyhow::anyhow!("not tried"));
    let waited = until(limit, what, || {
        last = work();
        Ok(last.is_ok())
    });
    match waited {
        Ok(()) => last,
        Err(late) => last.map_err(|error| error.context(late)),
    }
}
