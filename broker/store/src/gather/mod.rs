//! Group commit: with sync flush, a flush may wait briefly for more messages to share it.
//!
//! A flush costs a group about the same for one message as for several. The wait begins when the previous flush ends.
//! The append that completes the batch ends it, and [`policy`] decides whether there is one. The listener hears of a
//! batch when the wait ends, so that replicas get it in one transfer and flush it once too.
//!
//! **Invariant:** this decides only when a flush begins, never what counts as flushed. The flusher touches no disk
//! while it waits, so a hung volume cannot prolong a wait. The listener hears of every append.

mod policy;

use std::{
    sync::atomic::{AtomicU64, Ordering, fence},
    time::Instant,
};

use self::policy::{BATCH_MESSAGES, Cycle, Policy};
use crate::{
    bell::Bell,
    core::{CLOSED, Core},
    notify,
};

/// What appends and the flusher share.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// Messages appended since the store was opened. Those of a master's log do not count: the master has gathered them.
    appended: AtomicU64,
    /// The count of `appended` that the flusher waits for; 0 while it does not wait.
    complete_at: AtomicU64,
    bell: Bell,
}

impl Batch {
    /// Counts appended messages. The caller holds the appender's lock, and has published them.
    pub(crate) fn add(&self, messages: usize) {
        self.appended.fetch_add(messages as u64, Ordering::SeqCst);
    }

    /// Whether the flusher waits for more messages.
    pub(crate) fn is_forming(&self) -> bool {
        self.count() < self.complete_at.load(Ordering::SeqCst)
    }

    /// Wakes the flusher if it waits for a batch that is complete. The caller has put a fence after [`Self::add`].
    pub(crate) fn wake_if_complete(&self) {
        self.bell.reached(self.count());
    }

    /// Ends the flusher's wait, if there is one.
    pub(crate) fn end_wait(&self) {
        self.bell.reached(u64::MAX);
    }

    fn count(&self) -> u64 {
        self.appended.load(Ordering::SeqCst)
    }
}

/// The flusher's side.
pub(crate) struct Gatherer<'a> {
    core: &'a Core,
    policy: Policy,
    /// When the last flush began.
    flushed_at: Instant,
    /// The count of messages at that moment.
    flushed_count: u64,
}

impl<'a> Gatherer<'a> {
    pub(crate) fn new(core: &'a Core) -> Self {
        Self {
            core,
            policy: Policy::default(),
            flushed_at: Instant::now(),
            flushed_count: 0,
        }
    }

    /// Waits until the next batch is complete or overdue, if the policy says so.
    pub(crate) fn await_batch(&self) {
        let batch = &self.core.batch;
        let complete_at = self.flushed_count + BATCH_MESSAGES;
        // A former master's policy still describes the sends that it took.
        let takes_sends = !self.core.refuses(CLOSED);
        if !self.policy.is_gathering() || !takes_sends || batch.count() >= complete_at {
            return;
        }
        let limit = self.core.tuned.get().flush_delay_max;
        batch.complete_at.store(complete_at, Ordering::SeqCst);
        batch.bell.wait(&batch.appended, complete_at, limit);
        batch.complete_at.store(0, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        // The append that completes a batch tells the listener itself.
        if batch.count() < complete_at {
            let notifications = &self.core.notifications;
            notifications.queue(|events| events.has_appended = true);
            notify::deliver(self.core);
        }
    }

    /// Tells the policy that a flush begins.
    pub(crate) fn note_flush(&mut self) {
        let now = Instant::now();
        let count = self.core.batch.count();
        let cycle = Cycle {
            messages: count - self.flushed_count,
            time: now - self.flushed_at,
        };
        self.policy
            .note(cycle, self.core.tuned.get().flush_delay_max);
        self.flushed_at = now;
        self.flushed_count = count;
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, thread, time::Duration};

    use rmq_testing::blocking::eventually;
    use rmq_types::{CommitLogOffset, SystemClock};

    use super::*;
    use crate::{Append, Arrival, FlushMode, MessageStore, StoreListener, StoreOptions};

    const HOUR: Duration = Duration::from_hours(1);

    #[derive(Default)]
    struct HeardEnd(AtomicU64);

    impl StoreListener for HeardEnd {
        fn appended(&self, end: CommitLogOffset) {
            self.0.fetch_max(end.get(), Ordering::SeqCst);
        }
        fn arrived(&self, _topic: &str, _queue_id: u32, _arrivals: &[Arrival]) {}
        fn durable(&self, _upto: CommitLogOffset) {}
        fn poisoned(&self, _reason: &str) {}
    }

    fn put(store: &MessageStore) {
        let message = Append {
            topic: "t",
            queue_id: 0,
            tags_code: 0,
            flag: 0,
            sys_flag: 0,
            born_at: 1,
            born_host: store.core().options.store_host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"body",
            properties: b"",
        };
        store.append_one(&message).unwrap();
    }

    /// Lets a gatherer wait for the last message of a batch, and checks what `end_wait` leaves behind.
    fn check_end_of_wait(end_wait: impl FnOnce(&MessageStore, &thread::Thread)) {
        let folder = tempfile::tempdir().unwrap();
        let options = StoreOptions {
            // The store's own flusher then stays out of the way.
            flush: FlushMode::Async { interval: HOUR },
            queue_flush_interval: HOUR,
            flush_delay_max: HOUR,
            segment_bytes: 64 * 1024,
            disk_full_percent: 100,
            index_enabled: false,
            ..StoreOptions::new(folder.path(), "127.0.0.1:1".parse().unwrap())
        };
        let heard = Arc::new(HeardEnd::default());
        let (store, _) = MessageStore::open(options, heard.clone(), Arc::new(SystemClock)).unwrap();
        let store = Arc::new(store);
        let flusher = thread::spawn({
            let store = Arc::clone(&store);
            move || {
                let mut gatherer = Gatherer::new(store.core());
                let shared_flush = Cycle {
                    messages: 2,
                    time: Duration::from_secs(1),
                };
                gatherer.policy.note(shared_flush, HOUR);
                gatherer.await_batch();
            }
        });
        eventually("the wait begins", || {
            store.log_bounds().forming_batch == Some(CommitLogOffset::new(0))
        });
        (1..BATCH_MESSAGES).for_each(|_| put(&store));
        assert_eq!(heard.0.load(Ordering::SeqCst), 0);
        end_wait(&store, flusher.thread());
        eventually("the wait ends", || flusher.is_finished());
        let bounds = store.log_bounds();
        assert_eq!(bounds.forming_batch, None);
        assert_eq!(heard.0.load(Ordering::SeqCst), bounds.end.get());
    }

    #[test]
    fn the_append_that_completes_a_batch_ends_the_wait_and_reports_the_whole_batch() {
        check_end_of_wait(|store, _| put(store));
    }

    #[test]
    fn a_flush_by_another_thread_ends_the_wait() {
        check_end_of_wait(|store, _| {
            store.core().flush_log().unwrap();
        });
    }

    #[test]
    fn a_wait_that_ends_without_a_complete_batch_reports_what_has_come() {
        // To the gatherer, an early return is the same as the end of its time.
        check_end_of_wait(|_, flusher| flusher.unpark());
    }
}
