//! What happens when in a run of a given length, and the clock that its threads share.
//!
//! **Invariant:** a run of any length has the same stages and about as many connections, so a short one notices the
//! same leak for each connection as a long one.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Connections to each server, beside those of the clients.
const CONNECTIONS: u32 = 30_000;
const SAMPLES: u32 = 600;
/// In less time a server has not finished warming up, which looks like growth.
pub(super) const SHORTEST_JUDGED: Duration = Duration::from_mins(8);

#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    pub(super) length: Duration,
}

impl Schedule {
    /// Until then faults may end processes. A restart would hide the growth of a process, so later faults end none.
    pub(super) fn end_of_restarts(self) -> Duration {
        self.length / 3
    }

    /// From then on, nothing may keep growing.
    pub(super) fn end_of_warm_up(self) -> Duration {
        self.length / 2
    }

    pub(super) fn retention(self) -> Duration {
        (self.length / 16).clamp(Duration::from_secs(30), Duration::from_mins(3))
    }

    pub(super) fn between_connections(self) -> Duration {
        (self.length / CONNECTIONS).max(Duration::from_millis(10))
    }

    pub(super) fn between_samples(self) -> Duration {
        (self.length / SAMPLES).max(Duration::from_secs(1))
    }
}

/// Paces the threads of a run, and ends all of them when one ends.
#[derive(Debug)]
pub(super) struct Clock {
    began: Instant,
    is_stopped: Mutex<bool>,
    stopping: Condvar,
}

impl Clock {
    pub(super) fn start() -> Self {
        Self {
            began: Instant::now(),
            is_stopped: Mutex::new(false),
            stopping: Condvar::new(),
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Waits, and returns whether the run goes on.
    pub(super) fn pause(&self, pause: Duration) -> bool {
        let guard = self.is_stopped.lock();
        let guard = guard.unwrap_or_else(PoisonError::into_inner);
        let waited = self.stopping.wait_timeout_while(guard, pause, |it| !*it);
        let (is_stopped, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !*is_stopped
    }

    /// The same up to a time of the run.
    pub(super) fn pause_until(&self, time: Duration) -> bool {
        self.pause(time.saturating_sub(self.elapsed()))
    }

    /// Runs one thread's work, and stops the others afterwards, also after a panic.
    pub(super) fn stop_after<T>(&self, work: impl FnOnce() -> T) -> T {
        let _stopper = Stopper(self);
        work()
    }
}

struct Stopper<'a>(&'a Clock);

impl Drop for Stopper<'_> {
    fn drop(&mut self) {
        let guard = self.0.is_stopped.lock();
        *guard.unwrap_or_else(PoisonError::into_inner) = true;
        self.0.stopping.notify_all();
    }
}
