//! Objects that vanish from the store, and stores that list oddly.

use std::sync::Mutex;

use bytes::Bytes;
use proptest::prelude::*;

use rmq_protocol::retention::AgreedTime;

use super::{
    fixture::*,
    retaining::{Group, Metered},
};
use crate::*;

fn check_with(checker: &mut Checker, storage: &impl Storage, writer: &mut Writer, now: i64) {
    while checker.is_due(writer, now) {
        done(checker.step(storage, writer, now)).unwrap();
    }
}

/// Returns the number of losses.
fn check(storage: &impl Storage, writer: &mut Writer, now: i64) -> usize {
    check_with(&mut Checker::default(), storage, writer, now);
    assert_eq!(writer.head().checked_at, Some(now));
    writer.head().losses().count()
}

/// Uploads again what a volume with the log from `start` on has, in small objects.
fn mend(master: &mut Master<'_>, start: u64, now: i64) {
    while let Some((line, range)) = master.writer.mendable(start) {
        let log = &master.log[range.start as usize..range.end.min(range.start + 300) as usize];
        done(
            master
                .writer
                .mend(master.storage, (line, range.start), log, now),
        )
        .unwrap();
    }
    done(
        master
            .writer
            .publish(master.storage, POLICY, AgreedTime::assumed(now)),
    )
    .unwrap();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rmq_testing::effort(16, 64)))]

    #[test]
    fn whatever_is_deleted_the_window_is_true_and_is_whole_again_once_it_is_put_back(mask: u64, file in 0..5_u64) {
        let (storage, now) = (MemoryStorage::default(), 5 * HOUR);
        let mut master = Master::first(&storage, place("i"), 1, HOUR);
        let mut moments = Vec::new();
        for time in (HOUR..now).step_by(480_000) {
            master.send(time).unwrap();
            moments.push((time, master.log.len()));
        }
        let chosen = keys(&storage, "objects").into_iter().zip(0..).filter(|(_, at)| (mask >> at) & 1 == 1);
        let deleted: Vec<_> = chosen.filter_map(|(key, _)| storage.objects().remove_entry(&key)).collect();
        assert_eq!(check(&storage, &mut master.writer, now) == 0, deleted.is_empty());
        mend(&mut master, file * FILE_BYTES, now);
        let head = catalogue(&storage).head;
        assert!(head.losses().all(|it| it.to <= file * FILE_BYTES));
        let from = head.recoverable().unwrap().from;
        for (time, end) in moments.iter().filter(|it| it.0 >= from) {
            assert_restores(&storage, Some(*time), &master.log[..*end]);
        }

        storage.objects().extend(deleted);
        assert_eq!(check(&storage, &mut master.writer, now), 0);
        assert_eq!(master.writer.head().recoverable(), head.window());
        for (time, end) in moments {
            assert_restores(&storage, Some(time), &master.log[..end]);
        }
    }
}

#[test]
fn a_truncated_object_is_replaced_in_every_line_that_shares_it_with_the_volume() {
    let storage = MemoryStorage::default();
    let mut first = Master::first(&storage, place("i"), 0, HOUR);
    let ends = first.send_at(1..=3);
    let mut rolled_back = first.successor(ends[0], 4 * HOUR);
    rolled_back.send_at(5..=5);
    let key = keys(&storage, ".log").remove(0);
    storage.objects().insert(key, "short".into());
    assert_eq!(check(&storage, &mut rolled_back.writer, 5 * HOUR), 2);
    assert_eq!(rolled_back.writer.head().recoverable(), None);
    mend(&mut rolled_back, 0, 5 * HOUR);
    assert_restores(&storage, Some(3 * HOUR), &first.log);
    assert_restores(&storage, None, &rolled_back.log);
}

#[test]
fn every_missing_segment_is_named_and_a_node_is_written_again_from_its_copy() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000), ("b", 1000)]);
    group.run(40);
    group.rest();
    let all = keys(&storage.memory, "compacted");
    assert!(all.len() > 12);
    for key in all {
        let bytes = storage.memory.objects().remove(&key).unwrap();
        let losses = check(&storage, &mut group.writer, group.now);
        if key.contains(".seg") {
            assert!(
                losses == 1
                    && group
                        .writer
                        .head()
                        .losses()
                        .all(|it| it.reason.contains(&key))
            );
            storage.memory.objects().insert(key, bytes);
        } else {
            assert_eq!((losses, &storage.memory.objects()[&key]), (0, &bytes));
        }
    }
    storage
        .memory
        .objects()
        .retain(|key, _| !key.contains("compacted"));
    assert_eq!(check(&storage, &mut group.writer, group.now), 1);
}

#[test]
fn what_expiry_and_compaction_delete_during_a_pass_is_no_loss() {
    let (storage, mut checker) = (Metered::default(), Checker::default());
    let mut group = Group::new(&storage, &[("a", 30), ("b", 15)]);
    for _ in 0..80 {
        group.run(1);
        assert_eq!(
            done(checker.step(&storage, &mut group.writer, group.now)),
            Ok(false)
        );
    }
    assert!(group.writer.head().checked_at > Some(40 * HOUR));
}

#[test]
fn the_loss_of_the_oldest_object_is_found_long_before_the_next_pass() {
    let (storage, mut checker) = (MemoryStorage::default(), Checker::default());
    let mut master = Master::first(&storage, place("i"), 1, HOUR);
    for time in HOUR..HOUR + 400 {
        master.send(time).unwrap();
    }
    let (writer, logs) = (&mut master.writer, keys(&storage, ".log"));
    check_with(&mut checker, &storage, writer, 2 * HOUR);
    for (victim, seconds, losses) in [(200, 170, 0), (0, 340, 2)] {
        storage.objects().remove(&logs[victim]);
        check_with(&mut checker, &storage, writer, 2 * HOUR + seconds * 1000);
        assert_eq!(writer.head().losses().count(), losses);
    }
}

/// Keeps the emptied folders of 720 hours, and records the limit of each listing.
#[derive(Default)]
struct Odd {
    memory: MemoryStorage,
    lists_nothing: bool,
    limits: Mutex<Vec<usize>>,
}

impl Odd {
    fn take(&self) -> Vec<usize> {
        std::mem::take(&mut self.limits.lock().unwrap())
    }
}

impl Storage for Odd {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StorageError> {
        self.memory.put(key, bytes).await
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        self.memory.get(key).await
    }

    async fn list(&self, folder: &str, limit: usize) -> Result<Vec<String>, StorageError> {
        self.limits.lock().unwrap().push(limit);
        self.memory
            .list(folder, if self.lists_nothing { 0 } else { limit })
            .await
    }

    async fn folders(&self, _folder: &str) -> Result<Vec<String>, StorageError> {
        Ok((0..720).map(|hour| format!("{hour:07}")).collect())
    }

    async fn delete(&self, key: &str) -> Result<(), StorageError> {
        self.memory.delete(key).await
    }
}

#[test]
fn a_store_that_does_not_list_its_writes_fails_the_round_trip_and_every_head() {
    let mut storage = Odd::default();
    let trip = done(RoundTrip::begin(&storage, &place("i"))).unwrap();
    done(trip.end(&storage)).unwrap();
    assert!(storage.memory.objects().is_empty());

    storage.lists_nothing = true;
    let error = done(RoundTrip::begin(&storage, &place("i"))).unwrap_err();
    assert!(error.message.contains("virtualHosted"), "{error}");
    let mut writer = Master::first(&storage.memory, place("i"), 1, HOUR).writer;
    for _ in 0..2 {
        let error = done(writer.publish(&storage, POLICY, AgreedTime::assumed(HOUR))).unwrap_err();
        assert_eq!(error.reason(), "BadSettings");
    }
}

#[test]
fn emptied_folders_are_listed_once_and_few_at_a_time() {
    let storage = Odd::default();
    let mut master = Master::first(&storage.memory, place("i"), 1, HOUR);
    master.send(800 * HOUR).unwrap();
    for sweep in 0..50 {
        assert_eq!(done(master.writer.sweep(&storage)), Ok(0));
        assert_eq!(storage.take().len(), if sweep < 45 { 16 } else { 0 });
        assert_eq!(master.writer.is_sweep_unfinished(), sweep < 45);
    }
}

#[test]
fn writers_and_readers_list_only_the_newest_heads() {
    let storage = Odd::default();
    let mut master = Master::first(&storage.memory, place("i"), 1, HOUR);
    master.send_at(1..=6);
    done(
        master
            .writer
            .publish(&storage, POLICY, AgreedTime::assumed(7 * HOUR)),
    )
    .unwrap();
    done(master.writer.check(&storage)).unwrap();
    done(Catalogue::open(&storage, &place("i"))).unwrap();
    assert_eq!(storage.take(), [2, 2, 2]);
    assert_eq!(keys(&storage.memory, "heads").len(), 4);
}
