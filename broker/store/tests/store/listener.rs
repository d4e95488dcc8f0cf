//! The listener runs under no lock of the store, so it may call the store.

use std::{
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc::sync_channel,
    },
    thread,
};

use crate::common::*;
use rmq_store::*;
use rmq_testing::blocking::eventually;
use rmq_types::CommitLogOffset;

type Reaction = Box<dyn FnOnce() + Send>;

/// Reacts once, to the next flush or failure.
#[derive(Default)]
struct Reacting(Mutex<Option<Reaction>>);

impl Reacting {
    fn open(options: StoreOptions) -> (MessageStore, Arc<Self>) {
        let listener = Arc::new(Self::default());
        let (store, _) = MessageStore::open(options, listener.clone(), HandClock::at(1)).unwrap();
        (store, listener)
    }

    fn once(&self, reaction: impl FnOnce() + Send + 'static) {
        *self.0.lock().unwrap() = Some(Box::new(reaction));
    }

    fn react(&self) {
        let reaction = self.0.lock().unwrap().take();
        if let Some(reaction) = reaction {
            reaction();
        }
    }
}

impl StoreListener for Reacting {
    fn arrived(&self, _topic: &str, _queue_id: u32, _arrivals: &[Arrival]) {}

    fn durable(&self, _upto: CommitLogOffset) {
        self.react();
    }

    fn poisoned(&self, _reason: &str) {
        self.react();
    }
}

/// Fails if `reaction` does not return when `cause` has made the store call its listener.
fn assert_may_react(options: StoreOptions, cause: fn(&MessageStore), reaction: fn(&MessageStore)) {
    let (store, listener) = Reacting::open(options);
    let (done, awaited) = sync_channel(1);
    let same = store.clone();
    listener.once(move || {
        reaction(&same);
        done.send(()).unwrap();
    });
    let causing = thread::spawn(move || cause(&store));
    assert_eq!(awaited.recv_timeout(rmq_testing::limit()), Ok(()));
    causing.join().unwrap();
}

fn append_and_flush(store: &MessageStore) {
    put(store, "t", 0, b"body");
    store.flush().unwrap();
}

fn append_and_checkpoint(store: &MessageStore) {
    put(store, "t", 0, b"body");
    store.checkpoint().unwrap();
}

#[test]
fn the_listener_of_a_flush_may_append_and_flush() {
    let dir = tempfile::tempdir().unwrap();
    assert_may_react(options(dir.path()), append_and_flush, append_and_flush);
}

#[test]
fn the_listener_of_the_flush_in_a_checkpoint_may_write_a_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    assert_may_react(
        options(dir.path()),
        append_and_checkpoint,
        append_and_checkpoint,
    );
}

#[test]
fn the_listener_of_a_failed_write_may_take_the_append_lock() {
    struct WritesFail;
    impl FaultHook for WritesFail {
        fn before(&self, action: DiskAction) -> io::Result<()> {
            if action == DiskAction::WriteLog {
                return Err(io::Error::other("on purpose"));
            }
            Ok(())
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions {
        faults: Some(Arc::new(WritesFail)),
        ..options(dir.path())
    };
    let append = |store: &MessageStore| {
        store
            .append_one(&message("t", 0, b"body", b""))
            .unwrap_err();
    };
    assert_may_react(options, append, |store| store.bound_reads(None));
}

/// Hangs in the first flush of records, and then fails the next flush of prepared pages when the test says so.
#[derive(Default)]
struct FailingVolume {
    is_flush_hanging: AtomicBool,
    is_preparer_waiting: AtomicBool,
    may_preparer_fail: AtomicBool,
    may_flush_end: AtomicBool,
}

impl FaultHook for FailingVolume {
    fn before(&self, action: DiskAction) -> io::Result<()> {
        let is_set = |flag: &AtomicBool| flag.load(Ordering::SeqCst);
        if action == DiskAction::SyncLog {
            self.is_flush_hanging.store(true, Ordering::SeqCst);
            eventually("the flush may end", || is_set(&self.may_flush_end));
        }
        if action == DiskAction::SettleLog && is_set(&self.is_flush_hanging) {
            self.is_preparer_waiting.store(true, Ordering::SeqCst);
            eventually("the preparer may fail", || is_set(&self.may_preparer_fail));
            return Err(io::Error::other("on purpose"));
        }
        Ok(())
    }
}

#[test]
fn the_listener_hears_of_a_failed_preparation_while_a_flush_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let volume = Arc::new(FailingVolume::default());
    let (store, listener) = Reacting::open(StoreOptions {
        flush: FlushMode::Sync,
        faults: Some(volume.clone()),
        ..options(dir.path())
    });
    let (heard, awaited) = sync_channel(1);
    listener.once(move || heard.send(thread::current()).unwrap());
    eventually("the log needs more pages", || {
        put(&store, "t", 0, &[0; 8000]);
        volume.is_preparer_waiting.load(Ordering::SeqCst)
    });
    volume.may_preparer_fail.store(true, Ordering::SeqCst);
    let reporter = awaited.recv_timeout(rmq_testing::limit()).unwrap();
    volume.may_flush_end.store(true, Ordering::SeqCst);
    assert_eq!(reporter.name(), Some("store-prepare"));
}

#[test]
fn a_truncation_returns_only_after_the_listener_has_heard_of_an_earlier_flush() {
    let dir = tempfile::tempdir().unwrap();
    let (store, listener) = Reacting::open(options(dir.path()));
    let first = put(&store, "t", 0, b"stays").end;
    let (entered, has_entered) = sync_channel(1);
    let has_heard = Arc::new(AtomicBool::new(false));
    let same = store.clone();
    let heard = Arc::clone(&has_heard);
    listener.once(move || {
        entered.send(()).unwrap();
        eventually("the truncation", || same.max_offset() == first);
        // Waits for the locks of the truncation, after which nothing else holds it up.
        same.checkpoint().unwrap();
        heard.store(true, Ordering::SeqCst);
    });
    thread::scope(|scope| {
        scope.spawn(|| append_and_flush(&store));
        has_entered.recv_timeout(rmq_testing::limit()).unwrap();
        store.cut(first).unwrap();
        assert!(has_heard.load(Ordering::SeqCst));
    });
}

#[test]
fn a_quiet_append_is_reported_when_its_caller_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let heard = Arc::new(Heard::default());
    let (store, _) =
        MessageStore::open(options(dir.path()), heard.clone(), HandClock::at(1)).unwrap();
    store
        .append_to_reserve_quietly(&message("t", 3, b"body", b""))
        .unwrap();
    store.notify_listener();
    let told = heard.wait(|told| !told.arrivals.is_empty());
    assert_eq!(told.arrivals, [("t".into(), 3, 0)]);
}
