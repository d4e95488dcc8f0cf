//! Times, sizes and progress as people read them.
//!
//! **Invariant:** progress is whole lines on standard error, a few seconds apart, so that it suits a log too.

use std::time::{Duration, Instant};

use rmq_admin::text::duration;
pub(super) use rmq_admin::text::size;
use rmq_protocol::body::ArchiveGap;
use rmq_types::{Clock as _, SystemClock};

pub(super) use crate::admin::archive::text::{moment, span};
use crate::{
    admin::time,
    say::{say, visible},
};

pub(super) const PROGRESS_EVERY: Duration = Duration::from_secs(2);

/// Reads a point in time or an age, in milliseconds since 1970.
pub(super) fn read_time(text: &str) -> anyhow::Result<i64> {
    Ok(time::parse(text, SystemClock.now())?.millis())
}

/// One line, whatever the bucket gives as the reason.
pub(super) fn gap(group: &str, gap: &ArchiveGap) -> String {
    // A check does not read the times of a segment.
    if gap.stored.to == 0 {
        return visible(&format!("{group} lacks messages: {}", gap.reason));
    }
    visible(&format!(
        "{group} lacks messages stored from {}: {}",
        span(gap.stored),
        gap.reason
    ))
}

/// `1.0 GiB of 4.0 GiB (25%), 1 min 30 s left`
pub(super) fn share(done: u64, total: u64, seconds_left: Option<u64>) -> String {
    let percent = (u128::from(done) * 100 / u128::from(total.max(1))).min(100);
    let left = seconds_left.map(|it| format!(", {} left", duration(it.saturating_mul(1000))));
    let left = left.unwrap_or_default();
    format!("{} of {} ({percent}%){left}", size(done), size(total))
}

/// Reports how far a command is through a known number of bytes.
pub(super) struct Meter {
    total: u64,
    done: u64,
    began: Instant,
    reported: Instant,
}

impl Meter {
    pub(super) fn new(total: u64) -> Self {
        let now = Instant::now();
        Self {
            total,
            done: 0,
            began: now,
            reported: now,
        }
    }

    pub(super) fn advance(&mut self, bytes: u64, what: impl FnOnce() -> String) {
        self.done = self.done.saturating_add(bytes);
        if self.reported.elapsed() < PROGRESS_EVERY {
            return;
        }
        self.reported = Instant::now();
        let left = self.total.saturating_sub(self.done) as f64 / self.done as f64;
        let left = (self.done > 0).then(|| (self.began.elapsed().as_secs_f64() * left) as u64);
        say!("{}: {}", what(), share(self.done, self.total, left));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_whose_start_is_unknown_does_not_begin_in_1970() {
        let mut lost = ArchiveGap::default();
        lost.stored.to = 1_700_000_000_000;
        assert!(gap("a", &lost).contains("from the beginning to 2023-11-14"));
    }

    #[test]
    fn progress_names_the_share_and_the_time_left_even_of_nothing() {
        assert_eq!(
            share(1 << 30, 4 << 30, Some(90)),
            "1.0 GiB of 4.0 GiB (25%), 1 min 30 s left"
        );
        assert_eq!(share(0, 0, None), "0 B of 0 B (0%)");
    }
}
