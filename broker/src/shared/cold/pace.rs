//! When the threads for cold reads rest. Pure: time is an argument.
//!
//! **Invariant:** they rest only while the broker has other work, and only for CPU time, not for waits on the disk.

use std::time::{Duration, Instant};

/// For so long after a send or a cached read, another is expected.
const BUSY_FOR: Duration = Duration::from_millis(100);
/// A shorter rest would be lengthened much by the timer's slack, so it is added to the next.
const REST_MIN: Duration = Duration::from_micros(300);
/// Other reads wait behind a thread that rests.
const REST_MAX: Duration = Duration::from_millis(100);

/// Whether the broker has other work.
#[derive(Debug, Default)]
pub(super) struct Activity {
    log_end: Option<u64>,
    busy_until: Option<Instant>,
}

impl Activity {
    /// Takes the end of the log, and whether a cached read was served since the last call.
    pub(super) fn is_busy(&mut self, log_end: u64, has_read: bool, now: Instant) -> bool {
        let has_written = self
            .log_end
            .replace(log_end)
            .is_some_and(|it| it != log_end);
        if has_written || has_read {
            self.busy_until = Some(now + BUSY_FOR);
        }
        self.busy_until.is_some_and(|until| now < until)
    }
}

/// The rest that one thread owes.
#[derive(Debug, Default)]
pub(super) struct Owed(Duration);

impl Owed {
    /// Adds the CPU time of a read, which may be `percent` of the thread's time. Returns the rest that is due.
    pub(super) fn after(&mut self, worked: Duration, percent: u32) -> Option<Duration> {
        self.0 += worked * 100_u32.saturating_sub(percent) / percent.max(1);
        (self.0 >= REST_MIN).then(|| std::mem::take(&mut self.0).min(REST_MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sends_and_cached_reads_count_as_other_work_for_a_while() {
        let (mut activity, start) = (Activity::default(), Instant::now());
        assert!(!activity.is_busy(7, false, start));
        assert!(activity.is_busy(8, false, start));
        assert!(activity.is_busy(8, false, start + BUSY_FOR / 2));
        assert!(!activity.is_busy(8, false, start + BUSY_FOR));
        assert!(activity.is_busy(8, true, start + BUSY_FOR));
    }

    #[test]
    fn a_thread_rests_in_proportion_to_its_work_but_neither_briefly_nor_long() {
        let (mut owed, micros) = (Owed::default(), Duration::from_micros);
        assert_eq!(owed.after(micros(60), 25), None);
        assert_eq!(owed.after(micros(60), 25), Some(micros(360)));
        assert_eq!(owed.after(Duration::from_secs(1), 100), None);
        assert_eq!(owed.after(Duration::from_secs(1), 25), Some(REST_MAX));
    }
}
