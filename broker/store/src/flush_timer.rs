//! How long flushes take, and for how long the current one has waited.
//!
//! **Invariant:** the lock here is never held while the disk is waited for, so a hung volume can be reported.

use std::time::{Duration, Instant};

use rmq_locks::Mutex;

use crate::store::MessageStore;

/// The flushes of the log, and the probes that stand in for them while the store is idle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushTimes {
    /// How many have finished.
    pub count: u64,
    /// Their total duration.
    pub total: Duration,
    /// The duration of the last one.
    pub last: Duration,
    /// For how long one has been under way without any finishing.
    pub waiting: Duration,
}

#[derive(Debug, Default)]
struct Flushes {
    finished: FlushTimes,
    under_way: usize,
    waiting_since: Option<Instant>,
}

#[derive(Debug, Default)]
pub(crate) struct FlushTimer(Mutex<Flushes>);

impl FlushTimer {
    /// How many flushes have finished.
    pub(crate) fn count(&self) -> u64 {
        self.0.lock().finished.count
    }

    pub(crate) fn time<T>(&self, flush: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        {
            let mut flushes = self.0.lock();
            flushes.under_way += 1;
            flushes.waiting_since.get_or_insert(began);
        }
        let outcome = flush();
        let took = began.elapsed();
        let mut flushes = self.0.lock();
        flushes.under_way -= 1;
        flushes.waiting_since = (flushes.under_way > 0).then_some(began + took);
        flushes.finished.count += 1;
        flushes.finished.total += took;
        flushes.finished.last = took;
        outcome
    }
}

impl MessageStore {
    /// How long flushes take. Waits for no disk.
    pub fn flush_times(&self) -> FlushTimes {
        let flushes = self.core().flush_timer.0.lock();
        let since = flushes.waiting_since;
        FlushTimes {
            waiting: since.map_or(Duration::ZERO, |since| since.elapsed()),
            ..flushes.finished
        }
    }
}
