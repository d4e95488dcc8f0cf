//! Files that come back in front of the log, and checksums by which logs are compared.

use std::{fs, path::Path};

use crate::common::{harm::*, *};
use rmq_store::*;

/// A store with the newest file of `peer` alone.
fn late_copy(peer: &MessageStore, root: &Path) -> MessageStore {
    let (store, _) = open(root);
    let start = peer.log_bounds().last_file;
    let part = peer.log_part(start, usize::MAX).unwrap();
    store.append_part(start, &part).unwrap();
    store
}

fn refill(store: &MessageStore, peer: &MessageStore) {
    while let Some(file) = store.missing_file() {
        let bytes = peer.verified_range(file.start, file.end).unwrap();
        store.write_refill(file.start, file.start, &bytes).unwrap();
        let end_of = |topic: &str, id| peer.queue_end_at(topic, id, file.end).unwrap_or(0) as u64;
        store.finish_refill(file.start, end_of).unwrap();
    }
}

#[test]
fn a_refilled_log_serves_what_its_peer_does_also_after_a_crash_and_without_its_queues() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (peer, _) = open(dirs[0].path());
    for topic in ["Idle", "Deleted", "Again", "Again"] {
        put(&peer, topic, 0, b"old");
    }
    assert!(peer.delete_topic("Deleted").unwrap() && peer.delete_topic("Again").unwrap());
    put(&peer, "Again", 0, b"new");
    send(&peer, 0..1500);
    let store = late_copy(&peer, dirs[1].path());
    assert!(store.min_offset() >= at(2 * FILE) && store.min_queue_offset("T", 0) > Some(0));
    indexed(&store);
    refill(&store, &peer);
    let check = |store: &MessageStore| {
        for topic in ["T", "Idle", "Deleted", "Again"] {
            assert_eq!(bodies(store, topic, 0), bodies(&peer, topic, 0), "{topic}");
        }
        indexed(store);
        assert_eq!(by_key(store, "T", "k0"), [b"body 0"]);
        assert_eq!(store.next_queue_offset("Idle", 0), Some(1));
    };
    check(&store);
    let crashed = crash_copy(dirs[1].path());
    let (reopened, report) = open(crashed.path());
    assert_eq!((report.log_min, report.lost), (0, vec![]));
    check(&reopened);
    drop(reopened);
    fs::remove_dir_all(crashed.path().join("consumequeue")).unwrap();
    check(&open(crashed.path()).0);
}

#[test]
fn a_copy_that_is_damaged_or_incomplete_does_not_join_the_log() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (peer, _) = open(dirs[0].path());
    send(&peer, 0..1000);
    let store = late_copy(&peer, dirs[1].path());
    let file = store.missing_file().unwrap();
    let sound = peer.verified_range(file.start, file.end).unwrap();
    let mut flipped = sound.clone();
    flipped[90] ^= 1;
    for bytes in [&flipped[..], &sound[..1000]] {
        store.write_refill(file.start, file.start, bytes).unwrap();
        store.finish_refill(file.start, |_, _| 1000).unwrap_err();
        assert_eq!(store.min_offset(), file.end);
    }
    // The unfinished copy does not disturb a start.
    store.shutdown().unwrap();
    drop(store);
    assert_eq!(open(dirs[1].path()).0.min_offset(), file.end);
}

#[test]
fn a_file_that_would_have_expired_is_not_missed() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (peer, _) = open(dirs[0].path());
    send(&peer, 0..1000);
    late_copy(&peer, dirs[1].path()).shutdown().unwrap();
    let (store, _) = open_with(StoreOptions {
        reserved_for: std::time::Duration::ZERO,
        ..options(dirs[1].path())
    });
    assert!(store.min_offset() > at(0));
    assert_eq!(store.missing_file(), None);
}

#[test]
fn digests_differ_from_the_first_different_record_on_and_damage_has_none() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let [(one, _), (other, _)] = [open(dirs[0].path()), open(dirs[1].path())];
    let sent = send(&one, 0..1000);
    replicate(&one, &other).unwrap();
    let fork = sent[999].end;
    put(&one, "T", 0, b"one");
    put(&other, "T", 0, b"two");
    let both = |range: std::ops::Range<u64>| {
        [&one, &other].map(|store| store.digest(at(range.start)..at(range.end)))
    };
    for range in [0..fork.get(), FILE - 1..FILE, fork.get() - 1..fork.get()] {
        let [own, theirs] = both(range);
        assert!(own.is_some() && own == theirs);
    }
    let [own, theirs] = both(fork.get()..fork.get() + 1);
    assert!(own.is_some() && theirs.is_some() && own != theirs);
    flip(dirs[0].path(), sent[5].offset.get() + 90);
    assert_eq!(one.digest(at(0)..fork), None);
    assert_eq!(one.digest(fork..at(u64::MAX)), None);
}
