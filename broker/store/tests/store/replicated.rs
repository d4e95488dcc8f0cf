//! A log that is copied to another store, cut, sealed and shown up to a bound.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use crate::common::*;
use proptest::prelude::*;
use rmq_store::*;
use rmq_testing::blocking::eventually;
use rmq_types::CommitLogOffset;

const SEGMENT: u64 = 4096;

fn small(root: &Path, sync: bool) -> StoreOptions {
    let options = options(root);
    StoreOptions {
        segment_bytes: SEGMENT,
        flush: if sync { FlushMode::Sync } else { options.flush },
        ..options
    }
}

fn listened(options: StoreOptions) -> (MessageStore, Arc<Heard>) {
    let heard = Arc::new(Heard::default());
    let (store, _) = MessageStore::open(options, heard.clone(), HandClock::at(1)).unwrap();
    (store, heard)
}

fn end(store: &MessageStore) -> u64 {
    store.log_bounds().end.get()
}

fn at(offset: u64) -> CommitLogOffset {
    CommitLogOffset::new(offset)
}

/// Copies what `to` lacks, in pieces of the sizes that `size` gives.
fn stream(from: &MessageStore, to: &MessageStore, mut size: impl FnMut() -> usize) {
    let mut piece = Vec::new();
    let mut next = end(to);
    loop {
        let part = from.log_part(at(next), size().max(1)).unwrap();
        next += part.len() as u64;
        piece.extend_from_slice(&part);
        // A piece may be of several files.
        if piece.len() > size() || part.is_empty() {
            to.append_part(at(next - piece.len() as u64), &piece)
                .unwrap();
            piece.clear();
        }
        if part.is_empty() {
            return;
        }
    }
}

/// The log's files with all their bytes.
fn files(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(root.join("commitlog")).unwrap() {
        let entry = entry.unwrap();
        let bytes = std::fs::read(entry.path()).unwrap();
        // One that was made ahead is no part of the log yet.
        if bytes.iter().any(|byte| *byte != 0) {
            files.insert(entry.file_name().into(), bytes);
        }
    }
    files
}

type Entries = BTreeMap<(String, u32), Vec<(u64, u32, i64)>>;

fn entries(store: &MessageStore) -> Entries {
    let mut all = Entries::new();
    for topic in store.topics_on_disk() {
        for queue in store.queues(&topic) {
            let next = store.next_queue_offset(&topic, queue).unwrap();
            let units = (0..next).map(|index| {
                let (offset, size, code) = store.entry_of(&topic, queue, index).unwrap();
                (offset.get(), size, code)
            });
            let units: Vec<_> = units.collect();
            if !units.is_empty() {
                all.insert((topic.clone(), queue), units);
            }
        }
    }
    all
}

/// Messages of several topics and sizes; some have keys, some enter no queue.
fn fill(store: &MessageStore, lengths: &[u16]) {
    for (number, length) in lengths.iter().enumerate() {
        let text = keys(&format!("k{number}"));
        let body = vec![number as u8; usize::from(*length)];
        let topic = ["A", "%RETRY%b"][number % 2];
        let mut message = message(topic, number as u32 % 3, &body, &text);
        if number % 7 == 3 {
            message.sys_flag = 4;
        }
        store.append_one(&message).unwrap();
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: rmq_testing::effort(12, 40), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_log_that_is_copied_in_any_pieces_is_the_same_in_every_byte_and_queue(
        lengths in proptest::collection::vec(0u16..1500, 1..60),
        pieces in proptest::collection::vec(1usize..3000, 1..20),
        sync: bool,
        other: bool,
    ) {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let (master, _) = listened(small(dirs[0].path(), sync));
        let (replica, heard) = listened(small(dirs[1].path(), other));
        let mut sizes = pieces.iter().copied().cycle();
        for part in lengths.chunks(20) {
            fill(&master, part);
            stream(&master, &replica, || sizes.next().unwrap_or(1));
        }
        prop_assert_eq!(master.log_bounds(), replica.log_bounds());
        prop_assert!(files(dirs[0].path()) == files(dirs[1].path()));
        prop_assert_eq!(entries(&master), entries(&replica));
        if !other {
            replica.flush().unwrap();
        }
        let told = heard.wait(|told| told.durable == end(&master));
        let count = entries(&master).values().map(Vec::len).sum::<usize>();
        prop_assert_eq!(told.arrivals.len(), count);
        indexed(&replica);
        prop_assert_eq!(by_key(&replica, "A", "k0").len(), lengths.chunks(20).len());
        // And the replica's own disk says the same after a crash.
        let copy = crash_copy(dirs[1].path());
        let (again, _) = open_with(small(copy.path(), other));
        prop_assert_eq!(entries(&master), entries(&again));
    }
}

#[test]
fn bytes_that_do_not_follow_or_are_no_record_are_refused_and_those_before_them_stay() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (master, _) = open_with(small(dirs[0].path(), false));
    let (replica, _) = open_with(small(dirs[1].path(), false));
    let ends: Vec<_> = (0..3)
        .map(|_| put(&master, "T", 0, b"body").end.get())
        .collect();
    let mut log = master.log_part(at(0), usize::MAX).unwrap().to_vec();
    assert_eq!(log.len() as u64, ends[2]);
    replica.append_part(at(0), &log[..50]).unwrap();
    let gap = replica.append_part(at(10), &log[10..]);
    assert!(matches!(gap, Err(AppendPartError::NotAtEnd { .. })));
    // A body that was changed on the way.
    log[ends[1] as usize + 88] ^= 1;
    let damaged = replica.append_part(at(50), &log[50..]);
    assert_eq!(damaged, Err(AppendPartError::NoRecord(at(ends[1]))));
    assert_eq!(end(&replica), ends[1]);
    assert_eq!(bodies(&replica, "T", 0).len(), 2);
    log[ends[1] as usize + 88] ^= 1;
    replica
        .append_part(at(ends[1]), &log[ends[1] as usize..])
        .unwrap();
    assert_eq!(entries(&master), entries(&replica));
    for header in [[0xff; 8], [0; 8]] {
        let refused = replica.append_part(at(ends[2]), &header);
        assert_eq!(refused, Err(AppendPartError::NoRecord(at(ends[2]))));
    }
}

#[test]
fn a_replica_whose_disk_is_full_goes_on_where_it_stopped_when_there_is_room() {
    struct Full(AtomicBool);
    impl FaultHook for Full {
        fn before(&self, action: DiskAction) -> std::io::Result<()> {
            let full = self.0.load(Ordering::SeqCst);
            if full && action == DiskAction::AllocateLog {
                return Err(std::io::Error::from_raw_os_error(28));
            }
            Ok(())
        }
    }
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (master, _) = open_with(options(dirs[0].path()));
    for _ in 0..100 {
        put(&master, "T", 0, &[1; 1000]);
    }
    let full = Arc::new(Full(true.into()));
    let (replica, _) = open_with(StoreOptions {
        faults: Some(full.clone()),
        // Used more than allowed: that is for the master to mind.
        disk_full_percent: 0,
        ..options(dirs[1].path())
    });
    let part = master.log_part(at(0), usize::MAX).unwrap();
    let refused = replica.append_part(at(0), &part);
    assert_eq!(refused, Err(AppendPartError::Store(AppendError::DiskFull)));
    full.0.store(false, Ordering::SeqCst);
    let before = end(&replica);
    eventually("the replica appends again", || {
        let part = master.log_part(at(before), 5_000).unwrap();
        replica.append_part(at(before), &part).is_ok()
    });
    stream(&master, &replica, || 10_000);
    assert_eq!(entries(&master), entries(&replica));
}

#[test]
fn a_new_replica_may_begin_with_the_newest_file_and_continues_its_queues() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (master, _) = open_with(small(dirs[0].path(), false));
    for _ in 0..60 {
        put(&master, "T", 0, &[7; 300]);
    }
    let bounds = master.log_bounds();
    assert!(bounds.last_file > bounds.min);
    let (replica, _) = open_with(small(dirs[1].path(), false));
    let part = master.log_part(bounds.last_file, 150).unwrap();
    replica.append_part(bounds.last_file, &part).unwrap();
    stream(&master, &replica, || 100);
    assert_eq!(replica.log_bounds().min, bounds.last_file);
    let check = |store: &MessageStore| {
        let min = store.min_queue_offset("T", 0).unwrap();
        assert!(min > 0);
        assert_eq!(store.max_queue_offset("T", 0), Some(60));
        assert_eq!(bodies(store, "T", 0).len() as i64, 60 - min);
    };
    check(&replica);
    let copy = crash_copy(dirs[1].path());
    check(&open_with(small(copy.path(), false)).0);
    replica.seal().unwrap();
    assert_eq!(put(&replica, "T", 0, b"next").queue_offset.get(), 60);
    assert_eq!(replica.log_part(at(0), 1).map(|part| part.len()).ok(), None);
}

#[test]
fn a_log_cut_at_any_byte_ends_there_after_a_crash_too_and_takes_the_rest_again() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let (master, _) = open_with(small(dirs[0].path(), false));
    let (replica, _) = open_with(small(dirs[1].path(), false));
    while master.log_bounds().last_file.get() == 0 {
        put(&master, "T", 0, &[1; 900]);
    }
    put(&master, "T", 1, b"2");
    stream(&master, &replica, || 1000);
    let all = entries(&master);
    let ends: Vec<u64> = all
        .values()
        .flatten()
        .map(|(offset, size, _)| offset + u64::from(*size))
        .collect();
    let last = end(&master);
    // Into the file before the last one: its filler and its last record.
    for to in (SEGMENT - 300..=last).rev() {
        replica.cut(at(to)).unwrap();
        assert_eq!(end(&replica), to);
        let whole = ends.iter().copied().filter(|end| *end <= to).count();
        let count = |store: &MessageStore| entries(store).values().map(Vec::len).sum::<usize>();
        assert_eq!(count(&replica), whole, "cut to {to}");
        if to % 16 != 0 && !ends.contains(&to) {
            continue;
        }
        let copy = crash_copy(dirs[1].path());
        let (again, report) = open_with(small(copy.path(), false));
        assert!(!report.torn_tail && report.log_end <= to, "{report:?}");
        assert_eq!(count(&again), whole, "cut to {to}, then a crash");
        stream(&master, &again, || 77);
        assert_eq!(entries(&again), all);
    }
    stream(&master, &replica, || 77);
    assert_eq!(entries(&replica), all);
    assert!(files(dirs[0].path()) == files(dirs[1].path()));
    for outside in [last + 1, u64::MAX] {
        let refused = replica.cut(at(outside));
        assert!(matches!(refused, Err(CutError::Outside { .. })));
    }
}

#[test]
fn a_cut_takes_queues_keys_and_confirm_offset_with_it_and_new_messages_take_their_places() {
    for sync in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open_with(small(dir.path(), sync));
        let put = |body: &[u8], key: &str| {
            let text = keys(key);
            let message = message("T", 0, body, &text);
            store.append_one(&message).unwrap()
        };
        let kept = (0..70).map(|_| put(&[1; 200], "old"));
        let kept = kept.collect::<Vec<_>>()[69];
        for _ in 0..70 {
            put(&[2; 200], "gone");
        }
        store.flush().unwrap();
        indexed(&store);
        store.checkpoint().unwrap();
        let held = store.log_part(kept.end, 100).unwrap();
        let before = held.to_vec();
        store.cut(kept.end).unwrap();
        let new = put(&[3; 100], "new");
        assert_eq!((new.offset, new.queue_offset.get()), (kept.end, 70));
        assert_eq!(&*held, before, "bytes that somebody holds stay");
        store.flush().unwrap();
        let check = |store: &MessageStore| {
            let found = bodies(store, "T", 0);
            assert_eq!((found.len(), found[69][0], found[70][0]), (71, 1, 3));
            indexed(store);
            assert!(by_key(store, "T", "gone").is_empty());
            assert_eq!(by_key(store, "T", "old").len(), 64);
            assert_eq!(by_key(store, "T", "new").len(), 1);
        };
        check(&store);
        let copy = crash_copy(dir.path());
        let (again, report) = open_with(small(copy.path(), sync));
        assert_eq!(report.confirmed, kept.end);
        check(&again);
        store.shutdown().unwrap();
        drop(store);
        let (again, report) = open_with(small(dir.path(), sync));
        assert!(report.clean);
        check(&again);
    }
}

#[test]
fn cuts_disturb_neither_readers_nor_the_threads_that_write_queues_index_and_pages() {
    for sync in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let options = StoreOptions {
            segment_bytes: 16 * SEGMENT,
            flush: if sync {
                FlushMode::Sync
            } else {
                FlushMode::Async {
                    interval: Duration::from_millis(1),
                }
            },
            queue_flush_interval: Duration::from_millis(2),
            ..options(dir.path())
        };
        let (store, heard) = listened(options.clone());
        let done = AtomicBool::new(false);
        let mut left: Vec<(u32, u64)> = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    for queue in 0..3 {
                        let from = store.max_queue_offset("T", queue).unwrap_or(0) - 20;
                        let outcome = store.read(&request("T", queue, from.max(0)));
                        for record in &outcome.messages {
                            let (record, _) =
                                rmq_protocol::message::Record::decode(record).unwrap();
                            assert_eq!(record.verify_body(), Ok(()));
                        }
                    }
                }
            });
            for round in 0..60u32 {
                for number in 0..60 {
                    let text = keys("k");
                    let body = round.to_be_bytes().repeat(1 + number as usize * 5);
                    let message = message("T", number % 3, &body, &text);
                    let end = store.append_one(&message).unwrap().end.get();
                    left.push((round, end));
                }
                let kept = left.len() - (round as usize * 7) % 59;
                left.truncate(kept);
                store.cut(at(left[kept - 1].1)).unwrap();
            }
            done.store(true, Ordering::Relaxed);
        });
        assert!(heard.told.lock().unwrap().poisoned.is_empty());
        let check = |store: &MessageStore| {
            store.flush().unwrap();
            let mut found: Vec<u32> = (0..3)
                .flat_map(|queue| bodies(store, "T", queue))
                .map(|body| u32::from_be_bytes(body[..4].try_into().unwrap()))
                .collect();
            found.sort_unstable();
            assert!(found.iter().eq(left.iter().map(|(round, _)| round)));
            indexed(store);
            assert_eq!(by_key(store, "T", "k").len(), 64);
        };
        check(&store);
        drop(store);
        check(&open_with(options).0);
    }
}

/// Copies the folder before each thing that a cut does to the disk.
struct Steps {
    root: PathBuf,
    on: AtomicBool,
    copies: Mutex<Vec<tempfile::TempDir>>,
}

impl FaultHook for Steps {
    fn before(&self, action: DiskAction) -> std::io::Result<()> {
        let cutting = matches!(action, DiskAction::CutLog | DiskAction::WriteCheckpoint);
        if cutting && self.on.load(Ordering::SeqCst) {
            self.copies.lock().unwrap().push(crash_copy(&self.root));
        }
        Ok(())
    }
}

#[test]
fn a_crash_in_the_middle_of_a_cut_leaves_the_old_log_or_the_cut_one() {
    let dir = tempfile::tempdir().unwrap();
    let steps = Arc::new(Steps {
        root: dir.path().into(),
        on: false.into(),
        copies: Mutex::default(),
    });
    let options = StoreOptions {
        faults: Some(steps.clone()),
        ..small(dir.path(), false)
    };
    let (store, _) = open_with(options);
    let ends: Vec<_> = (0..40)
        .map(|_| put(&store, "T", 0, &[1; 400]).end)
        .collect();
    store.checkpoint().unwrap();
    steps.on.store(true, Ordering::SeqCst);
    store.cut(ends[9]).unwrap();
    steps.on.store(false, Ordering::SeqCst);
    let copies = std::mem::take(&mut *steps.copies.lock().unwrap());
    assert!(copies.len() > 4, "{}", copies.len());
    for (step, copy) in copies.iter().enumerate() {
        let (again, _) = open_with(small(copy.path(), false));
        let expected = if step == 0 { 40 } else { 10 };
        assert_eq!(bodies(&again, "T", 0).len(), expected, "step {step}");
        assert_eq!(
            put(&again, "T", 0, b"next").queue_offset.get(),
            expected as u64
        );
    }
}

#[test]
fn a_file_that_is_deleted_before_its_flush_harms_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open_with(small(dir.path(), false));
    fill(&store, &[400; 30]);
    let first = dir.path().join("commitlog").join("0".repeat(20));
    let first = std::fs::File::open(first).unwrap();
    first.set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(store.delete_expired(true).log_files, 1);
    store.flush().unwrap();
    assert_eq!(store.durable_offset(), store.log_bounds().end);
}

#[test]
fn a_cleared_store_takes_a_later_part_of_the_log_wherever_a_crash_came() {
    for sync in [false, true] {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let steps = Arc::new(Steps {
            root: dirs[1].path().into(),
            on: false.into(),
            copies: Mutex::default(),
        });
        let (master, _) = open_with(small(dirs[0].path(), false));
        let (replica, _) = open_with(StoreOptions {
            faults: Some(steps.clone()),
            ..small(dirs[1].path(), sync)
        });
        fill(&master, &[400; 30]);
        stream(&master, &replica, || 1000);
        replica.checkpoint().unwrap();
        let last_file = replica.log_bounds().last_file;
        assert!(!replica.is_expired());
        fill(&master, &[400; 30]);
        let from = master.log_bounds().last_file;
        fill(&master, &[400; 30]);
        steps.on.store(true, Ordering::SeqCst);
        replica.clear().unwrap();
        steps.on.store(false, Ordering::SeqCst);
        let copies = std::mem::take(&mut *steps.copies.lock().unwrap());
        let crashed = copies
            .iter()
            .map(|copy| open_with(small(copy.path(), sync)).0);
        for store in crashed.chain([replica]) {
            if end(&store) > 0 {
                assert_eq!(store.log_bounds().min, last_file);
                store.clear().unwrap();
            }
            assert_eq!((end(&store), store.topics_on_disk().len()), (0, 0));
            store
                .append_part(from, &master.log_part(from, 1).unwrap())
                .unwrap();
            stream(&master, &store, || 1000);
            store.flush().unwrap();
            let min = store.min_queue_offset("A", 0).unwrap() as usize;
            assert_eq!(bodies(&store, "A", 0), bodies(&master, "A", 0)[min..]);
            indexed(&store);
            assert_eq!(by_key(&store, "A", "k0").len(), 1);
        }
    }
}

#[test]
fn a_store_whose_cut_failed_half_way_takes_nothing_until_the_next_start_ends_the_cut() {
    struct Fails(AtomicBool);
    impl FaultHook for Fails {
        fn before(&self, action: DiskAction) -> std::io::Result<()> {
            let fails = self.0.load(Ordering::SeqCst);
            if fails && action == DiskAction::CutLog {
                return Err(std::io::Error::other("no"));
            }
            Ok(())
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let fault = Arc::new(Fails(false.into()));
    let options = StoreOptions {
        faults: Some(fault.clone()),
        ..small(dir.path(), false)
    };
    let (store, _) = open_with(options);
    let first = put(&store, "T", 0, b"1");
    put(&store, "T", 0, b"2");
    fault.0.store(true, Ordering::SeqCst);
    assert!(matches!(store.cut(first.end), Err(CutError::Io(_))));
    assert!(store.poison().is_some());
    assert!(matches!(store.cut(first.end), Err(CutError::Store(_))));
    assert!(store.seal().is_err());
    assert!(store.append_part(first.end, b"x").is_err());
    drop(store);
    let (store, _) = open_with(small(dir.path(), false));
    assert_eq!(bodies(&store, "T", 0), [b"1"]);
}

#[test]
fn a_sealed_log_ends_with_its_last_whole_record_and_goes_on_with_dense_queues() {
    for sync in [false, true] {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let (master, _) = open_with(small(dirs[0].path(), sync));
        let (replica, heard) = listened(small(dirs[1].path(), sync));
        let first = put(&master, "T", 0, b"1");
        put(&master, "T", 0, b"2");
        let part = master
            .log_part(at(0), first.end.get() as usize + 60)
            .unwrap();
        replica.append_part(at(0), &part).unwrap();
        assert_eq!(end(&replica), first.end.get() + 60);
        assert_eq!(replica.seal().unwrap(), first.end);
        assert_eq!(end(&replica), first.end.get());
        let next = put(&replica, "T", 0, b"3");
        assert_eq!((next.offset, next.queue_offset.get()), (first.end, 1));
        replica.flush().unwrap();
        heard.wait(|told| told.durable == next.end.get() && told.arrivals.len() == 2);
        let copy = crash_copy(dirs[1].path());
        let (again, _) = open_with(small(copy.path(), sync));
        assert_eq!(bodies(&again, "T", 0), [b"1", b"3"]);
    }
}

#[test]
fn readers_see_and_hear_of_messages_below_the_bound_alone() {
    for sync in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, heard) = listened(small(dir.path(), sync));
        let max = || store.max_queue_offset("T", 0).unwrap();
        let hear = |count: u64| {
            let told = heard.wait(|told| told.arrivals.len() as u64 >= count);
            let indexes: Vec<_> = told.arrivals.iter().map(|(_, _, index)| *index).collect();
            assert_eq!(indexes, (0..count).collect::<Vec<_>>());
        };
        let first = put(&store, "T", 0, &[0; 600]);
        store.flush().unwrap();
        hear(1);
        store.bound_reads(Some(first.end));
        let ends: Vec<_> = (0..20)
            .map(|_| put(&store, "T", 0, &[0; 600]).end)
            .collect();
        // Whether their entries are in memory or in a file.
        for written in [false, true] {
            if written {
                store.checkpoint().unwrap();
            }
            store.flush().unwrap();
            assert_eq!((max(), bodies(&store, "T", 0).len()), (1, 1));
            assert!(store.read_at(first.end).is_err());
            hear(1);
        }
        // Inside a record, which is not whole then.
        store.bound_reads(Some(at(ends[4].get() - 1)));
        hear(5);
        assert_eq!((max(), bodies(&store, "T", 0).len()), (5, 5));
        store.bound_reads(Some(ends[0]));
        assert_eq!(max(), 5, "it does not move back");
        store.bound_reads(Some(at(ends[19].get() + 10_000)));
        hear(21);
        // What comes below the bound is heard of at once, or when it is on the disk.
        put(&store, "T", 0, b"");
        store.flush().unwrap();
        hear(22);
        store.cut(ends[9]).unwrap();
        assert_eq!(max(), 11);
        put(&store, "T", 0, b"");
        assert_eq!(max(), 11);
        store.bound_reads(None);
        store.flush().unwrap();
        assert_eq!(max(), 12);
        let told = heard.wait(|told| told.arrivals.len() > 22);
        assert_eq!(told.arrivals[22], ("T".into(), 0, 11));
        put(&store, "T", 0, b"");
        store.flush().unwrap();
        heard.wait(|told| told.arrivals.len() > 23);
        assert_eq!(max(), 13);
    }
}

#[test]
fn a_long_log_that_comes_into_sight_at_once_is_told_from_near_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let (store, heard) = listened(StoreOptions {
        segment_bytes: 16 * 1024 * 1024,
        ..options(dir.path())
    });
    store.bound_reads(Some(at(0)));
    let body = vec![1; 1_000_000];
    let count = 80;
    for _ in 0..count {
        put(&store, "T", 0, &body);
    }
    store.bound_reads(Some(store.log_bounds().end));
    assert_eq!(store.max_queue_offset("T", 0), Some(count as i64));
    let told = heard.wait(|told| told.arrivals.last().is_some_and(|last| last.2 == count - 1));
    // Sixteen to a file.
    assert_eq!(told.arrivals.len(), 4 * 16);
}

#[test]
fn no_wake_up_is_lost_while_messages_and_bounds_come_from_different_threads() {
    for sync in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, heard) = listened(small(dir.path(), sync));
        let count = 3_000;
        std::thread::scope(|scope| {
            let appends = scope.spawn(|| {
                for _ in 0..count {
                    put(&store, "T", 0, b"body");
                }
            });
            let mut round = 0;
            while !appends.is_finished() {
                round += 1;
                let end = store.log_bounds().end;
                // A reader that waits must hear of each message after it could be read.
                store.bound_reads((round % 50 != 0).then_some(end));
                std::thread::yield_now();
            }
        });
        store.bound_reads(Some(store.log_bounds().end));
        let told = heard.wait(|told| {
            let indexes: std::collections::BTreeSet<_> =
                told.arrivals.iter().map(|(_, _, index)| *index).collect();
            indexes.len() == count
        });
        assert!(told.arrivals.len() < 2 * count, "{}", told.arrivals.len());
    }
}

#[test]
fn the_confirm_offset_and_a_possible_loss_are_known_at_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let (store, report) = open(dir.path());
    assert!(!report.may_lack_acknowledged);
    let first = put(&store, "T", 0, b"1");
    store.bound_reads(Some(first.end));
    put(&store, "T", 0, b"2");
    store.checkpoint().unwrap();
    let bytes = std::fs::read(dir.path().join("checkpoint")).unwrap();
    assert_eq!(bytes[32..40], first.end.get().to_be_bytes());
    drop(store);
    let (store, report) = open(dir.path());
    assert_eq!((report.clean, report.confirmed), (false, first.end));
    assert!(!report.may_lack_acknowledged, "only the process went down");
    drop(store);
    let boot = std::fs::read_to_string(dir.path().join("boot")).unwrap();
    let (_, rest) = boot.split_once(' ').unwrap();
    std::fs::write(dir.path().join("boot"), format!("another {rest}")).unwrap();
    let (store, report) = open(dir.path());
    assert!(report.may_lack_acknowledged);
    store.shutdown().unwrap();
    drop(store);
    let (store, report) = open(dir.path());
    assert!(report.clean && report.may_lack_acknowledged, "remembered");
    store.set_whole().unwrap();
    drop(store);
    assert!(!open(dir.path()).1.may_lack_acknowledged);
}

#[test]
fn a_queue_without_messages_goes_on_where_it_is_told_to_and_no_other_one_moves() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    put(&store, "T", 0, b"0");
    for queue in [0, 1] {
        store.begin_queue("T", queue, 7).unwrap();
    }
    let place = |appended: Appended| appended.queue_offset.get();
    assert_eq!(place(put(&store, "T", 0, b"1")), 1);
    assert_eq!(place(put(&store, "T", 1, b"7")), 7);
    store.begin_queue("T", 1, 20).unwrap();
    assert_eq!(place(put(&store, "T", 1, b"8")), 8);
    assert_eq!(store.min_queue_offset("T", 1), Some(7));
    drop(store);
    let (store, _) = open(dir.path());
    assert_eq!(store.next_queue_offset("T", 1), Some(9));
    assert_eq!(store.min_queue_offset("T", 1), Some(7));
}

#[test]
fn a_copied_record_counts_over_the_place_at_which_its_queue_was_told_to_begin() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [master, replica] = dirs.each_ref().map(|dir| open(dir.path()).0);
    master.begin_queue("T", 0, 5).unwrap();
    replica.begin_queue("T", 0, 7).unwrap();
    put(&master, "T", 0, b"5");
    stream(&master, &replica, || 1000);
    assert_eq!(replica.next_queue_offsets("T"), [6]);
}

#[test]
fn a_deletion_that_is_followed_late_takes_the_old_messages_only_and_outlives_a_crash() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [master, replica] = dirs.each_ref().map(|dir| open(dir.path()).0);
    for queue in [0, 0, 1, 1] {
        put(&master, "T", queue, b"old");
    }
    master.delete_topic("T").unwrap();
    let deleted = at(end(&master));
    put(&master, "T", 0, b"new");
    stream(&master, &replica, || 1000);
    replica.checkpoint().unwrap();
    for _ in 0..2 {
        assert!(!replica.delete_topic_below("T", deleted).unwrap());
    }
    let copy = crash_copy(dirs[1].path());
    for store in [replica, open(copy.path()).0] {
        assert_eq!(bodies(&store, "T", 0), [b"new"]);
        assert_eq!(put(&store, "T", 1, b"first").queue_offset.get(), 0);
        assert!(store.delete_topic_below("T", at(end(&store))).unwrap());
        assert!(store.queues("T").is_empty());
    }
}
