//! Options that change while the store is open.

use std::{sync::Arc, time::Duration};

use rmq_store::{MessageStore, NoListener, ReadLimits, Tuning};

use crate::common::{HandClock, open_with, options, put, request};

fn tuning() -> Tuning {
    Tuning {
        reserved_for: Duration::from_hours(72),
        delete_when: Vec::new(),
        disk_max_used_percent: 100,
        disk_force_clean_percent: 100,
        disk_full_percent: 100,
        read_limits: ReadLimits::default(),
        flush_interval: Duration::from_millis(10),
        flush_delay_max: Duration::ZERO,
    }
}

#[test]
fn a_shorter_retention_deletes_files_of_an_open_store() {
    let folder = tempfile::tempdir().unwrap();
    // By this clock every file is some decades old.
    let clock = HandClock::at(4_000_000_000_000);
    let options = options(folder.path());
    let (store, _) = MessageStore::open(options, Arc::new(NoListener), clock).unwrap();
    store.retune(Tuning {
        reserved_for: Duration::from_hours(2_000_000),
        ..tuning()
    });
    while store.state().log_files < 3 {
        put(&store, "t", 0, &[7; 1024]);
    }
    assert_eq!(store.delete_expired(true).log_files, 0);
    store.retune(tuning());
    assert!(store.delete_expired(true).log_files > 0);
}

#[test]
fn limits_of_reads_count_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let (store, _) = open_with(options(folder.path()));
    for _ in 0..3 {
        put(&store, "t", 0, b"body");
    }
    let mut tuned = tuning();
    tuned.read_limits.memory_messages = 2;
    store.retune(tuned);
    assert_eq!(store.read(&request("t", 0, 0)).messages.len(), 2);
}

#[test]
fn a_shorter_flush_interval_does_not_wait_for_the_old_one() {
    let folder = tempfile::tempdir().unwrap();
    let (store, _) = open_with(options(folder.path()));
    // The flusher begins its pause with the first of these.
    while store.state().log_files < 10 {
        put(&store, "t", 0, &[7; 1024]);
    }
    put(&store, "t", 0, b"last");
    store.retune(tuning());
    rmq_testing::blocking::eventually("the log is flushed", || {
        store.durable_offset() == store.max_offset()
    });
}
