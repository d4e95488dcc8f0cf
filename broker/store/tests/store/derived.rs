//! Queue entries, the key index and the store's lists are checked against the log or a checksum.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::common::{harm::*, *};
use rmq_protocol::message::properties;
use rmq_store::*;

/// Where the entries of an index file with the tests' 100 slots begin; the first is unused.
const ENTRIES: u64 = 40 + 4 * 100;

fn tag(name: &str) -> Vec<u8> {
    let mut text = Vec::new();
    properties::push(&mut text, "TAGS", name.as_bytes());
    text
}

fn subscribed(store: &MessageStore, name: &str) -> Vec<i64> {
    let code = properties::tags_code(&tag(name));
    let (mut next, mut offsets) = (0, Vec::new());
    loop {
        let outcome = store.read(&ReadRequest {
            filter: &|found| found == code,
            ..request("T", 0, next)
        });
        offsets.extend(outcome.queue_offsets);
        if outcome.next <= next {
            return offsets;
        }
        next = outcome.next;
    }
}

fn with_large_queue_files(root: &Path) -> MessageStore {
    let options = StoreOptions {
        queue_file_units: 1000,
        ..options(root)
    };
    open_with(options).0
}

/// Messages with the tags `b` and `c` in turn, whose hashes differ in one bit.
fn tagged(count: usize) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let store = with_large_queue_files(dir.path());
    for name in ["b", "c"].iter().cycle().take(count) {
        let text = tag(name);
        store.append_one(&message("T", 0, b"x", &text)).unwrap();
    }
    store.shutdown().unwrap();
    dir
}

#[test]
fn a_subscriber_gets_a_message_whose_entry_has_the_hash_of_another_tag() {
    let dir = tagged(300);
    let path = dir.path().join("consumequeue/T/0/00000000000000000000");
    let sound = fs::read(&path).unwrap();
    for index in [0, 2, 130, 298] {
        flip_in(&path, index * 20 + 19);
    }
    let store = with_large_queue_files(dir.path());
    let even: Vec<i64> = (0..300).step_by(2).collect();
    assert_eq!(subscribed(&store, "b"), even);
    assert!(fs::read(&path).unwrap() == sound, "the entries are mended");
}

#[test]
fn entries_with_a_checksum_are_skipped_without_reading_their_records() {
    let dir = tagged(256);
    // The body of the first record, which a read of that record would report as damage.
    flip(dir.path(), 88);
    let store = with_large_queue_files(dir.path());
    assert_eq!(subscribed(&store, "c").len(), 128);
    assert!(!store.has_damage());
    assert_eq!(subscribed(&store, "b").len(), 127);
    assert!(store.has_damage());
}

fn index_file(root: &Path) -> PathBuf {
    let mut files = fs::read_dir(root.join("index")).unwrap();
    files.next().unwrap().unwrap().path()
}

fn found_keys(store: &MessageStore) -> usize {
    let found = |number: &u32| {
        by_key(store, "T", &format!("k{number}"));
        indexed(store);
        by_key(store, "T", &format!("k{number}")).len() == 1
    };
    (0..20).filter(found).count()
}

#[test]
fn a_lookup_rebuilds_an_index_whose_header_slots_or_entries_were_zeroed() {
    for (from, len) in [(0, 40), (40, 400), (ENTRIES, 500), (40, 900), (0, 940)] {
        let (dir, _) = stopped(20);
        let (store, _) = open(dir.path());
        write_at(&index_file(dir.path()), from, &vec![0; len]);
        assert_eq!(found_keys(&store), 20, "{len} bytes at {from}");
    }
}

#[test]
fn the_scrub_mends_any_field_of_the_index() {
    let entry = ENTRIES + 20 * 7;
    let fields = [
        2,
        10,
        21,
        30,
        39,
        entry + 3,
        entry + 11,
        entry + 13,
        entry + 19,
    ];
    for position in fields.into_iter().map(Some).chain([None]) {
        let (dir, _) = stopped(20);
        let path = index_file(dir.path());
        let sound = fs::read(&path).unwrap();
        let slot = (40..ENTRIES).find(|at| sound[*at as usize] != 0);
        flip_in(&path, position.or(slot).unwrap());
        let (store, _) = open(dir.path());
        indexed(&store);
        scrub_all(&store);
        indexed(&store);
        assert!(
            store.index_rebuilds() > 0 || position == Some(39),
            "byte {position:?}"
        );
        let mended = index_file(dir.path());
        assert!(fs::read(&mended).unwrap() == sound, "byte {position:?}");
        assert_eq!(found_keys(&store), 20, "byte {position:?}");
    }
}

#[test]
fn the_scrub_leaves_a_sound_index_of_several_files_alone() {
    let dir = tempfile::tempdir().unwrap();
    let clock = HandClock::at(1_700_000_000_000);
    let options = StoreOptions {
        index_entries: 8,
        ..options(dir.path())
    };
    let (store, _) = MessageStore::open(options, Arc::new(NoListener), clock.clone()).unwrap();
    for step in [700, 2500, -9000, 1, 40_000].into_iter().cycle().take(40) {
        clock.advance(step);
        store
            .append_one(&message("T", 0, b"x", &keys("a b a c")))
            .unwrap();
    }
    indexed(&store);
    scrub_all(&store);
    assert!(!by_key(&store, "T", "a").is_empty());
    assert_eq!(store.index_rebuilds(), 0);
}

#[test]
fn keys_of_a_deleted_topic_are_not_found_in_a_new_one_of_that_name() {
    for is_replica in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path());
        let put = |body: &[u8]| store.append_one(&message("T", 0, body, &keys("k")));
        let end = put(b"old").unwrap().end;
        if is_replica {
            store.delete_topic_below("T", end).unwrap();
        } else {
            store.delete_topic("T").unwrap();
        }
        put(b"new").unwrap();
        indexed(&store);
        assert_eq!(by_key(&store, "T", "k"), [b"new"]);
    }
}

#[test]
fn a_changed_digit_in_the_list_of_deleted_topics_hides_no_message() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    assert!((100..900).contains(&put(&store, "T", 0, &[0; 50]).end.get()));
    store.delete_topic("T").unwrap();
    send(&store, 0..3);
    let copy = crash_copy(dir.path());
    write_at(&copy.path().join("deletedtopics"), 0, b"9");
    assert_eq!(consumed(&open(copy.path()).0), [0, 1, 2]);
}
