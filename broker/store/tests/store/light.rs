//! Light queues: one record in several queues, through restarts, replicas, damage and folders of other programs.

use std::{
    fs, io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use crate::common::{light::*, *};
use rmq_protocol::message::{Record, properties};
use rmq_store::*;
use rmq_types::{CommitLogOffset, Timestamp};

const A: &str = "%LMQ%$chat$a";
const B: &str = "%LMQ%$chat$b";
const MQTT: &str = "%LMQ%home%+%";

type Harm = fn(&Path);

/// Sends the numbers to `A`, and every third also to `B`.
fn fill(store: &MessageStore, numbers: std::ops::Range<u64>) {
    for number in numbers {
        let names: &[&str] = if number.is_multiple_of(3) {
            &[A, B]
        } else {
            &[A]
        };
        send(store, names, number);
    }
}

fn assert_filled(store: &MessageStore, count: u64) {
    assert_eq!(numbers(store, A), (0..count).collect::<Vec<_>>());
    assert_eq!(numbers(store, B), (0..count).step_by(3).collect::<Vec<_>>());
}

fn entries_files(root: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(root.join("light")).unwrap();
    let mut files: Vec<_> = all.map(|file| file.unwrap().path()).collect();
    files.retain(|path| !path.ends_with("snapshot"));
    files.sort();
    files
}

fn overwrite(path: &Path, at: u64, bytes: &[u8]) {
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(bytes, at).unwrap();
}

#[test]
fn a_record_enters_each_light_queue_that_it_names_and_states_the_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    send(&store, &[A], 0);
    let second = send(&store, &[A, "plain", MQTT, A], 1);
    let bytes = store.read_at(second.offset).unwrap();
    let record = Record::decode(&bytes).unwrap().0;
    let stated = properties::get_str(record.properties, "INNER_MULTI_QUEUE_OFFSET");
    assert_eq!(
        (stated, second.bytes as usize),
        (Some("1,,0,1"), bytes.len())
    );
    assert_eq!(
        (numbers(&store, A), numbers(&store, MQTT)),
        (vec![0, 1], vec![1])
    );
    assert_eq!(bodies(&store, PARENT, 0).len(), 2);
    assert_eq!(store.topics_on_disk(), [PARENT]);
    assert_eq!(
        (store.light_queue_count(), store.lite_topic_count("chat")),
        (2, 1)
    );
    assert_eq!(
        store.read(&request(B, 0, 0)).status,
        ReadStatus::NoMatchedLogicQueue
    );
    assert_eq!(store.queue_bounds(A, 1), None);
    assert_eq!(
        store.log_offset_of(MQTT, 0, 0).unwrap(),
        Some(second.offset)
    );
    assert_eq!(store.entry_of(A, 0, 2), None);
    assert_eq!(store.queue_end_at(A, 0, second.offset), Some(1));
}

#[test]
fn a_retry_enters_no_light_queue_and_a_caller_cannot_forge_a_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    send(&store, &[A], 0);
    let text = properties::with(&naming(&[A]), "INNER_MULTI_QUEUE_OFFSET", b"1");
    store
        .append_one(&message("%RETRY%g", 0, b"x", &text))
        .unwrap();
    let forged = store.append_one(&message(rmq_types::light::DELETIONS_TOPIC, 0, b"", &text));
    assert!(matches!(forged, Err(AppendError::Topic(_))));
    assert_eq!(numbers(&store, A), [0]);
}

#[test]
fn offsets_that_would_make_the_properties_too_long_refuse_the_message() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let text = properties::with(&naming(&[A]), "PAD", &vec![b'x'; 32_720]);
    assert!(text.len() <= 32_767);
    let refused = store.append_one(&message(PARENT, 0, b"x", &text));
    assert!(matches!(
        refused,
        Err(AppendError::PropertiesTooLong { .. })
    ));
    assert_eq!(
        (store.light_queue_count(), store.max_offset().get()),
        (0, 0)
    );
}

#[test]
fn every_offset_of_a_long_queue_is_found_by_number_time_and_tag() {
    let (dir, clock) = (tempfile::tempdir().unwrap(), HandClock::at(0));
    let (store, _) =
        MessageStore::open(options(dir.path()), Arc::new(NoListener), clock.clone()).unwrap();
    let tagged = properties::with(&naming(&[A]), "TAGS", b"rare");
    let mut offsets = Vec::new();
    for number in 0..9000 {
        clock.set(1000 + number * 10);
        let text = if number == 8500 {
            tagged.clone()
        } else {
            naming(&[A])
        };
        offsets.push(
            store
                .append_one(&message(PARENT, 0, b"x", &text))
                .unwrap()
                .offset,
        );
    }
    store.checkpoint().unwrap();
    for (index, offset) in (0..).zip(offsets) {
        assert_eq!(store.log_offset_of(A, 0, index).unwrap(), Some(offset));
    }
    let time = Timestamp::from_millis(1000 + 4321 * 10);
    assert_eq!(
        store.offset_by_time(A, 0, time, Boundary::Lower),
        Some(4321)
    );
    assert_eq!(store.store_time_of(A, 0, 4321), Some(time));
    let is_rare = |code| code == properties::tags_code(&tagged);
    let outcome = store.read(&ReadRequest {
        filter: &is_rare,
        ..request(A, 0, 8200)
    });
    assert_eq!(outcome.queue_offsets, [8500]);
}

#[test]
fn a_message_is_shown_and_announced_once_it_may_be_read() {
    for flush in [FlushMode::Sync, options(Path::new("")).flush] {
        let (dir, heard) = (tempfile::tempdir().unwrap(), Arc::new(Heard::default()));
        let options = StoreOptions {
            flush,
            ..options(dir.path())
        };
        let (store, _) = MessageStore::open(options, heard.clone(), HandClock::at(1)).unwrap();
        let has = |index| move |told: &Told| told.arrivals.contains(&(A.into(), 0, index));
        let first = send(&store, &[A], 0);
        heard.wait(has(0));
        store.bound_reads(Some(first.end));
        let second = send(&store, &[A], 1);
        store.flush().unwrap();
        let bounds = QueueBounds {
            min: 0,
            max: 1,
            next: 2,
        };
        assert_eq!(
            (store.queue_bounds(A, 0), numbers(&store, A)),
            (Some(bounds), vec![0])
        );
        assert!(!has(1)(&heard.told.lock().unwrap()));
        store.bound_reads(Some(second.end));
        heard.wait(has(1));
        assert_eq!(numbers(&store, A), [0, 1]);
    }
}

#[test]
fn a_deletion_spares_a_queue_with_a_newer_message_and_reaches_a_replica() {
    let (dirs, heard) = (
        [(); 2].map(|()| tempfile::tempdir().unwrap()),
        Arc::new(Heard::default()),
    );
    let (store, _) = open(dirs[0].path());
    let (replica, _) =
        MessageStore::open(options(dirs[1].path()), heard.clone(), HandClock::at(1)).unwrap();
    fill(&store, 0..2);
    let mut deleted = Vec::new();
    store
        .delete_light_queues(&[(A, 1), (B, 1), (MQTT, 1)], |name| {
            deleted.push(name.to_owned());
        })
        .unwrap();
    assert_eq!(deleted, [B]);
    send(&store, &[B], 7);
    copy_log(&store, &replica);
    for member in [&store, &replica] {
        assert_eq!(
            (numbers(member, A), numbers(member, B)),
            (vec![0, 1], vec![7])
        );
        assert_eq!(member.next_queue_offset(B, 0), Some(1));
    }
    let told = heard.wait(|told| told.arrivals.contains(&(A.into(), 0, 1)));
    assert_eq!(told.deleted, [B]);
}

#[test]
fn many_queues_are_listed_in_slices_need_no_files_and_go_with_their_parent() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open_with(StoreOptions {
        segment_bytes: 4 << 20,
        ..options(dir.path())
    });
    for group in 0..400 {
        let names: Vec<_> = (0..50)
            .map(|it| format!("%LMQ%$chat$session-{:011}", group * 50 + it))
            .collect();
        send(
            &store,
            &names.iter().map(String::as_str).collect::<Vec<_>>(),
            group,
        );
    }
    send(&store, &["%LMQ%$chatter$a"], 0);
    store.checkpoint().unwrap();
    assert_eq!(entries_files(dir.path()).len(), 2);
    let state = store.light_state();
    assert!(state.memory_bytes <= 125 * 20_000, "{state:?}");
    let mut slice = 0;
    assert!(store.light_queues("", 0, |_, _| slice += 1).is_some() && slice < 2000);
    assert_eq!(listed(&store, "%LMQ%$chat$").len(), 20_000);
    let mut deleted = 0;
    store.delete_lite_topics("chat", |_| deleted += 1).unwrap();
    assert_eq!((deleted, store.lite_topic_count("chat")), (20_000, 0));
    let crashed = crash_copy(dir.path());
    let (store, _) = open_with(StoreOptions {
        segment_bytes: 4 << 20,
        ..options(crashed.path())
    });
    assert!(listed(&store, "").into_keys().eq(["%LMQ%$chatter$a"]));
}

#[test]
fn a_store_without_light_queues_has_no_folder_for_them() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let (store, _) = open(dir.path());
        put(&store, "%LMQ%ordinary", 0, b"x");
        store.shutdown().unwrap();
    }
    assert_eq!(bodies(&open(dir.path()).0, "%LMQ%ordinary", 0).len(), 2);
    assert!(!dir.path().join("light").exists());
}

#[test]
fn a_lost_or_damaged_index_is_rebuilt_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    fill(&store, 0..600);
    store.shutdown().unwrap();
    drop(store);
    assert!(
        !verify_folder(dir.path(), |_, _| {})
            .unwrap()
            .light_index_damaged
    );
    let harms: [(Harm, bool); 4] = [
        (
            |root| fs::remove_dir_all(root.join("light")).unwrap(),
            false,
        ),
        (
            |root| fs::remove_file(&entries_files(root)[1]).unwrap(),
            true,
        ),
        (
            |root| overwrite(&root.join("light/snapshot"), 20, b"harm"),
            true,
        ),
        (
            |root| overwrite(&root.join("light/snapshot"), 100, b"harm"),
            true,
        ),
    ];
    for (harm, is_seen_offline) in harms {
        let copy = crash_copy(dir.path());
        harm(copy.path());
        let report = verify_folder(copy.path(), |_, _| {}).unwrap();
        assert_eq!(report.light_index_damaged, is_seen_offline);
        let (store, _) = open(copy.path());
        fill(&store, 600..610);
        assert_filled(&store, 610);
    }
}

#[test]
fn a_damaged_entry_is_noticed_by_a_reader_or_the_scrub_and_hides_no_message() {
    for is_scrubbed in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path());
        fill(&store, 0..600);
        store.checkpoint().unwrap();
        scrub_all(&store);
        assert!(!store.light_state().rebuilding);
        overwrite(&entries_files(dir.path())[0], 52 * 5, &[0xFF; 100]);
        if is_scrubbed {
            scrub_all(&store);
        } else {
            let outcome = store.read(&request(A, 0, 0));
            assert_eq!(
                (outcome.status, outcome.next),
                (ReadStatus::OffsetFoundNull, 0)
            );
        }
        std::thread::scope(|scope| {
            scope.spawn(|| fill(&store, 600..900));
            store.repair_light_index().unwrap();
        });
        assert_eq!((store.light_state().rebuilds, store.io_fault()), (1, None));
        assert_filled(&store, 900);
        assert_filled(&open(crash_copy(dir.path()).path()).0, 900);
    }
}

#[test]
fn a_held_reader_waits_at_a_record_that_lost_its_names_until_it_is_repaired() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let sent: Vec<_> = (0..3).map(|number| send(&store, &[A], number)).collect();
    let good = store.verified_range(sent[1].offset, sent[1].end).unwrap();
    store.shutdown().unwrap();
    drop(store);
    fs::remove_dir_all(dir.path().join("light")).unwrap();
    overwrite(
        &dir.path().join(format!("commitlog/{:020}", 0)),
        sent[1].end.get() - 40,
        b"harm",
    );
    let (store, _) = open(dir.path());
    store.hold_at_damage(true);
    let outcome = store.read(&request(A, 0, 1));
    assert_eq!((outcome.status, outcome.next), (ReadStatus::Damaged, 1));
    store.repair(sent[1].offset, &good).unwrap();
    assert_ne!(store.read(&request(A, 0, 1)).queue_offsets, [2]);
    store.repair_light_index().unwrap();
    assert_eq!(numbers(&store, A), [0, 1, 2]);
}

#[test]
fn a_late_replica_learns_old_ends_and_gets_old_messages_by_a_refill() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let ((master, _), (replica, _)) = (open(dirs[0].path()), open(dirs[1].path()));
    send(&master, &[MQTT], 5);
    fill(&master, 0..600);
    let (base, start) = (CommitLogOffset::new(0), CommitLogOffset::new(64 * 1024));
    replica
        .append_part(start, &master.log_part(start, 1000).unwrap())
        .unwrap();
    copy_log(&master, &replica);
    let time = Timestamp::from_millis(77);
    replica.extend_light_queues([(MQTT, 1, time), (A, 9999, time)], start);
    replica.checkpoint().unwrap();
    let crashed = crash_copy(dirs[1].path());
    let queues = listed(&open(crashed.path()).0, "");
    assert_eq!(
        queues[MQTT].bounds,
        QueueBounds {
            min: 1,
            max: 1,
            next: 1
        }
    );
    assert_eq!(
        (queues[MQTT].last_stored_at, queues[A].bounds.next),
        (time, 600)
    );
    replica
        .write_refill(base, base, &master.verified_range(base, start).unwrap())
        .unwrap();
    replica.finish_refill(base, |_, _| 601).unwrap();
    replica.repair_light_index().unwrap();
    assert_filled(&replica, 600);
    assert_eq!(numbers(&replica, MQTT), [5]);
    replica.clear().unwrap();
    assert_eq!(
        open(crash_copy(dirs[1].path()).path())
            .0
            .light_queue_count(),
        0
    );
}

/// Leaves the folder as Java does, or as an older release does that has opened it since.
fn make_javas(root: &Path, older_release_ran: bool) {
    fs::remove_dir_all(root.join("light")).unwrap();
    overwrite(&root.join("checkpoint"), 172, &[0; 100]);
    if !older_release_ran {
        fs::remove_file(root.join("queuetails")).unwrap();
        overwrite(&root.join("checkpoint"), 40, &[0; 200]);
    }
}

#[test]
fn a_java_folder_opens_with_its_light_queues_in_files_or_in_rocksdb() {
    for (has_files, older_release_ran) in [(true, false), (true, true), (false, false)] {
        let (dir, clock) = (tempfile::tempdir().unwrap(), HandClock::at(1_000_000));
        let (store, _) =
            MessageStore::open(options(dir.path()), Arc::new(NoListener), clock.clone()).unwrap();
        let expired = send(&store, &[MQTT], 0);
        pad(&store);
        fill(&store, 0..10);
        // Java's rule for recovery looks at none of these records.
        for _ in 0..3 {
            clock.advance(60_000);
            pad(&store);
        }
        store.shutdown().unwrap();
        drop(store);
        make_javas(dir.path(), older_release_ran);
        fs::remove_file(dir.path().join(format!("commitlog/{:020}", 0))).unwrap();
        let folder = dir.path().join("consumequeue").join(MQTT).join("0");
        if has_files {
            let mut units = vec![0; 50 * 20];
            units[8..12].copy_from_slice(&expired.bytes.to_be_bytes());
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(format!("{:020}", 0)), units).unwrap();
        } else {
            fs::create_dir(dir.path().join("consumequeue_rocksdb")).unwrap();
        }
        for _ in 0..2 {
            let (store, _) = open(dir.path());
            assert_filled(&store, 10);
            assert_eq!(store.next_queue_offset(MQTT, 0), has_files.then_some(1));
            assert!(!store.topics_on_disk().contains(&MQTT.to_owned()));
            assert_eq!(folder.exists(), has_files);
        }
    }
}

#[test]
fn a_log_that_another_program_continued_or_replaced_is_indexed_as_it_is_now() {
    for is_replaced in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path());
        fill(&store, 0..10);
        let shared = store.max_offset();
        if is_replaced {
            send(&store, &[A, MQTT], 99);
        }
        store.shutdown().unwrap();
        drop(store);
        // An older release changes the log and leaves `light/` and our part of the checkpoint alone.
        let before = crash_copy(dir.path());
        let (store, _) = open(dir.path());
        store.cut(shared).unwrap();
        fill(&store, 10..20);
        store.shutdown().unwrap();
        drop(store);
        fs::remove_dir_all(dir.path().join("light")).unwrap();
        fs::rename(before.path().join("light"), dir.path().join("light")).unwrap();
        let old = fs::read(before.path().join("checkpoint")).unwrap();
        overwrite(&dir.path().join("checkpoint"), 172, &old[172..]);
        let (store, _) = open(dir.path());
        assert_filled(&store, 20);
        let state = store.light_state();
        assert_eq!((state.queues, state.rebuilds), (2, u64::from(is_replaced)));
    }
}

#[derive(Default)]
struct Full(AtomicBool);

impl FaultHook for Full {
    fn before(&self, action: DiskAction) -> io::Result<()> {
        if action == DiskAction::WriteLight && self.0.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

#[test]
fn without_room_for_the_index_the_store_opens_and_serves_from_memory() {
    let (dir, full) = (
        tempfile::tempdir().unwrap(),
        Arc::new(Full(AtomicBool::new(true))),
    );
    let options = StoreOptions {
        faults: Some(full.clone()),
        ..options(dir.path())
    };
    let (store, _) = open_with(options.clone());
    fill(&store, 0..600);
    assert!(store.checkpoint().is_err() && store.io_fault().is_some());
    drop(store);
    let (store, _) = open_with(options);
    assert_filled(&store, 600);
    full.0.store(false, Ordering::Relaxed);
    store.checkpoint().unwrap();
    assert_eq!(store.io_fault(), None);
    assert_filled(&store, 600);
}

#[test]
fn a_snapshot_that_is_written_during_appends_is_true_for_one_moment() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let name = |number: u64| format!("%LMQ%{}", number % 300);
    std::thread::scope(|scope| {
        let sender = scope.spawn(|| {
            for number in 0..6000 {
                send(&store, &[&name(number)], number);
            }
        });
        // The last snapshot is then one that raced with the sender.
        while !sender.is_finished() && store.next_queue_offset(&name(0), 0) < Some(10) {
            store.checkpoint().unwrap();
        }
    });
    drop(store);
    let (store, _) = open(dir.path());
    for first in 0..300 {
        assert_eq!(
            numbers(&store, &name(first)),
            (first..6000).step_by(300).collect::<Vec<_>>()
        );
    }
    scrub_all(&store);
    let state = store.light_state();
    assert_eq!((state.rebuilds, state.rebuilding), (0, false));
}

/// The log offset at which the snapshot in place was true.
fn snapshot_moment(root: &Path) -> Option<u64> {
    let bytes = fs::read(root.join("light/snapshot")).ok()?;
    Some(u64::from_be_bytes(bytes[48..56].try_into().unwrap()))
}

#[test]
fn a_master_whose_replicas_always_lag_still_gets_snapshots() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let mut confirmed = None;
    for round in 0..4 {
        store.bound_reads(Some(store.max_offset()));
        fill(&store, round * 100..round * 100 + 100);
        store.checkpoint().unwrap();
        assert_eq!(snapshot_moment(dir.path()), confirmed);
        confirmed = Some(store.max_offset().get());
    }
    let crashed = crash_copy(dir.path());
    let (store, _) = open(crashed.path());
    assert_filled(&store, 400);
    assert_eq!(store.light_state().rebuilds, 0);
    assert!(!crashed.path().join("light/snapshot.tmp").exists());
}

#[test]
fn a_snapshot_that_waits_for_confirmation_does_not_outlive_a_truncation() {
    for loses_light_records in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path());
        fill(&store, 0..100);
        let shared = store.max_offset();
        store.bound_reads(Some(shared));
        if loses_light_records {
            fill(&store, 100..110);
        }
        let lost = put(&store, "other", 0, b"lost").end.get();
        store.checkpoint().unwrap();
        store.cut(shared).unwrap();
        store.bound_reads(None);
        fill(&store, 100..120);
        store.checkpoint().unwrap();
        assert_ne!(snapshot_moment(dir.path()), Some(lost));
        let crashed = crash_copy(dir.path());
        let (store, _) = open(crashed.path());
        assert_filled(&store, 120);
        assert_eq!(store.light_state().rebuilds, 0);
    }
}

#[test]
fn messages_of_other_topics_do_not_have_idle_queues_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("light/snapshot");
    fill(&open(dir.path()).0, 0..10);
    for _ in 0..2 {
        let (store, _) = open(dir.path());
        // While it is open, no other file can get its inode.
        let before = fs::File::open(&path).unwrap();
        pad(&store);
        store.checkpoint().unwrap();
        assert_eq!(snapshot_moment(dir.path()), Some(store.max_offset().get()));
        assert_eq!(before.metadata().unwrap().nlink(), 1);
    }
    let (store, _) = open(dir.path());
    assert_filled(&store, 10);
    assert_eq!(store.light_state().rebuilds, 0);
    fs::remove_file(&path).unwrap();
    pad(&store);
    store.checkpoint().unwrap();
    assert_eq!(snapshot_moment(dir.path()), Some(store.max_offset().get()));
}
