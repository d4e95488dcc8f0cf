//! What a change of master asks of every queue is answered from memory, because there may be 100,000 of them.

use std::{fs, path::Path, time::UNIX_EPOCH};

use rmq_store::{MessageStore, ReadStatus};

use crate::common::{open, put, request};

/// Opening a file of the topic fails from now on.
fn make_unreadable(root: &Path, topic: &str) {
    let folder = root.join("consumequeue").join(topic);
    fs::remove_dir_all(&folder).unwrap();
    fs::write(folder, "no folder").unwrap();
}

fn fill_log_file(store: &MessageStore) {
    for _ in 0..70 {
        put(store, "Ballast", 0, &[0; 1000]);
    }
}

fn expire_first_file(store: &MessageStore, root: &Path) {
    let first = fs::File::open(root.join("commitlog").join("0".repeat(20))).unwrap();
    first.set_modified(UNIX_EPOCH).unwrap();
    assert_eq!(store.delete_expired(true).log_files, 1);
}

#[test]
fn the_first_pull_at_the_end_of_a_queue_reads_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    put(&store, "T", 0, b"0");
    store.checkpoint().unwrap();
    make_unreadable(dir.path(), "T");
    let outcome = store.read(&request("T", 0, 1));
    assert_eq!(outcome.status, ReadStatus::OffsetOverflowOne);
}

#[test]
fn after_a_restart_the_first_pull_at_the_end_of_an_old_queue_reads_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    put(&store, "T", 0, b"expires");
    fill_log_file(&store);
    put(&store, "T", 0, b"stays");
    expire_first_file(&store, dir.path());
    store.shutdown().unwrap();
    drop(store);
    let (store, _) = open(dir.path());
    make_unreadable(dir.path(), "T");
    let outcome = store.read(&request("T", 0, 2));
    assert_eq!(outcome.status, ReadStatus::OffsetOverflowOne);
    assert_eq!(store.min_queue_offset("T", 0), Some(1));
    assert_eq!(store.queue_end_at("T", 0, store.min_offset()), Some(1));
}

#[test]
fn a_start_on_several_threads_finds_the_end_of_every_queue() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let length = |number: i64| 1 + number % 40;
    for number in 0..150 {
        for _ in 0..length(number) {
            put(&store, &format!("T{number}"), 1, b"x");
        }
    }
    store.shutdown().unwrap();
    drop(store);
    let (store, report) = open(dir.path());
    assert_eq!(report.rebuilt_entries, 0);
    for number in 0..150 {
        let ends = store.next_queue_offsets(&format!("T{number}"));
        assert_eq!(ends, [0, length(number)]);
    }
}

#[test]
fn the_digest_of_a_recent_record_reads_no_queue_file() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    fill_log_file(&store);
    let record = put(&store, "T", 0, b"compared");
    let expected = store.digest(record.offset..record.end).unwrap();
    put(&store, "T", 0, b"later");
    store.checkpoint().unwrap();
    make_unreadable(dir.path(), "T");
    assert_eq!(store.digest(record.offset..record.end), Some(expected));
}

#[test]
fn digests_after_a_truncation_are_those_that_a_restart_finds() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let kept = put(&store, "T", 0, b"kept");
    fill_log_file(&store);
    store.cut(kept.end).unwrap();
    let records: Vec<_> = (0..100).map(|_| put(&store, "T", 0, &[1; 777])).collect();
    let digests = |store: &MessageStore| -> Vec<u32> {
        let ranges = records.iter().map(|it| it.offset.advance(9)..it.end);
        ranges.map(|range| store.digest(range).unwrap()).collect()
    };
    let before = digests(&store);
    store.shutdown().unwrap();
    drop(store);
    assert_eq!(digests(&open(dir.path()).0), before);
}
