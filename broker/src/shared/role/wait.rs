//! Lets threads sleep until a condition over atomic values holds.
//!
//! **Invariant:** a change that is followed by [`Condition::notify`] is never missed. Without a waiter, a
//! notification makes no system call.

use std::time::Duration;

use rmq_locks::{Condvar, Mutex};

#[derive(Debug, Default)]
pub(super) struct Condition {
    /// Held by a waiter from its check of the condition until it sleeps.
    checking: Mutex<()>,
    changed: Condvar,
}

impl Condition {
    pub(super) fn notify(&self) {
        drop(self.checking.lock());
        self.changed.notify_all();
    }

    /// Blocks until `holds` is true. It must take no lock.
    pub(super) fn wait(&self, holds: impl Fn() -> bool) {
        let mut guard = self.checking.lock();
        while !holds() {
            self.changed.wait(&mut guard);
        }
    }

    /// Returns whether `holds` became true within `limit`. It must take no lock.
    pub(super) fn wait_for(&self, limit: Duration, holds: impl Fn() -> bool) -> bool {
        let mut guard = self.checking.lock();
        let wait = self
            .changed
            .wait_while_for(&mut guard, |()| !holds(), limit);
        !wait.timed_out() || holds()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[test]
    fn two_threads_that_take_turns_miss_no_notification() {
        let condition = Condition::default();
        let turn = AtomicU32::new(0);
        let play = |first: u32| {
            for own in (first..200).step_by(2) {
                let is_own = || turn.load(Ordering::Acquire) == own;
                assert!(condition.wait_for(Duration::from_hours(1), is_own));
                turn.store(own + 1, Ordering::Release);
                condition.notify();
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| play(1));
            play(0);
        });
    }

    #[test]
    fn a_wait_ends_at_its_limit() {
        assert!(!Condition::default().wait_for(Duration::ZERO, || false));
    }
}
