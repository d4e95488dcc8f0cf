//! Lets a thread of the store sleep until the log has grown.
//!
//! **Invariant:** no wake-up is lost. The thread sets its mark and then looks at the log; an append moves the log and
//! then looks at the mark. Both have a fence between the two steps.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering, fence};
use std::thread::{self, Thread};
use std::time::Duration;

/// Belongs to the one thread that waits on it.
#[derive(Debug, Default)]
pub(crate) struct Bell {
    /// The end of the log that the thread waits for; 0 while it does not wait.
    mark: AtomicU64,
    thread: OnceLock<Thread>,
}

impl Bell {
    /// Sleeps until `end` reaches `mark`, at most for `limit`, and says whether it was called. May return early.
    pub(crate) fn wait(&self, end: &AtomicU64, mark: u64, limit: Duration) -> bool {
        self.thread.get_or_init(thread::current);
        self.mark.store(mark, Ordering::Release);
        fence(Ordering::SeqCst);
        let is_reached = end.load(Ordering::Acquire) >= mark;
        if !is_reached {
            thread::park_timeout(limit);
        }
        self.mark.swap(0, Ordering::AcqRel) == 0 || is_reached
    }

    /// Wakes the thread if it waits for no more than `end`.
    pub(crate) fn reached(&self, end: u64) {
        if (1..=end).contains(&self.mark.load(Ordering::Relaxed)) {
            self.ring();
        }
    }

    /// Ends the thread's wait, or else its next one.
    pub(crate) fn ring(&self) {
        self.mark.swap(0, Ordering::AcqRel);
        self.thread.get().into_iter().for_each(Thread::unpark);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_threads_that_wait_for_each_other_miss_no_wake_up() {
        let (end, bells) = (AtomicU64::new(0), [Bell::default(), Bell::default()]);
        let play = |side: usize| {
            for turn in (side as u64..4000).step_by(2) {
                while end.load(Ordering::Acquire) < turn {
                    bells[side].wait(&end, turn, Duration::from_hours(1));
                }
                end.store(turn + 1, Ordering::Release);
                fence(Ordering::SeqCst);
                bells[1 - side].reached(turn + 1);
            }
        };
        thread::scope(|scope| {
            scope.spawn(|| play(1));
            play(0);
        });
        assert!(bells[0].wait(&end, 4000, Duration::ZERO));
        assert!(!bells[0].wait(&end, 4001, Duration::ZERO));
    }
}
