//! Light queues follow a simple model through seeded sends, deletions, truncations, expiry, restarts and power cuts.
//!
//! A power cut leaves the log as far as it was synced, and the entries that a snapshot counts. Everything else in
//! `light/` may hold anything.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
};

use crate::common::{light::*, *};
use rmq_store::*;
use rmq_testing::Chance;
use rmq_types::CommitLogOffset;

const SEGMENT: u64 = 8192;
const QUEUES: u64 = 6;

/// What a record did to one queue: it added a number, or deleted the queue.
struct Event {
    end: u64,
    queue: String,
    number: Option<u64>,
}

/// Remembers the entries files as they were at their last sync.
struct Synced {
    folder: PathBuf,
    files: Mutex<BTreeMap<PathBuf, Vec<u8>>>,
}

fn files_in(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(folder).into_iter().flatten();
    let paths = paths.map(|file| file.unwrap().path());
    paths
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

impl FaultHook for Synced {
    fn before(&self, action: DiskAction) -> io::Result<()> {
        if action == DiskAction::SyncLight {
            *self.files.lock().unwrap() = files_in(&self.folder);
        }
        Ok(())
    }
}

struct Run {
    dir: tempfile::TempDir,
    synced: Arc<Synced>,
    events: Vec<Event>,
    chance: Chance,
    sent: u64,
}

impl Run {
    fn open(&self) -> MessageStore {
        let options = StoreOptions {
            segment_bytes: SEGMENT,
            index_enabled: false,
            faults: Some(self.synced.clone()),
            ..options(self.dir.path())
        };
        // By this clock every file has expired.
        let clock = HandClock::at(i64::MAX / 4);
        MessageStore::open(options, Arc::new(NoListener), clock)
            .unwrap()
            .0
    }

    fn name(&mut self) -> String {
        // Some queues are long, and some so idle that their records expire.
        let among = 1 + self.chance.below(QUEUES);
        format!("%LMQ%$chat${}", self.chance.below(among))
    }

    fn send(&mut self, store: &MessageStore) {
        let mut names = vec![self.name(), self.name()];
        names.dedup();
        self.sent += 1;
        let end = send(
            store,
            &names.iter().map(String::as_str).collect::<Vec<_>>(),
            self.sent,
        )
        .end
        .get();
        let number = Some(self.sent);
        self.events
            .extend(names.into_iter().map(|queue| Event { end, queue, number }));
    }

    fn delete(&mut self, store: &MessageStore) {
        let queue = self.name();
        if let Some(next) = store.next_queue_offset(&queue, 0) {
            let end = store
                .delete_light_queues(&[(&queue, next)], |_| {})
                .unwrap()
                .get();
            self.events.push(Event {
                end,
                queue,
                number: None,
            });
        }
    }

    fn cut(&mut self, store: &MessageStore) {
        let back = self.chance.below(30) as usize;
        let log_min = store.min_offset().get();
        let stays = self
            .events
            .iter()
            .rev()
            .nth(back)
            .filter(|it| it.end > log_min);
        let Some(end) = stays.map(|event| event.end) else {
            return;
        };
        // A truncation below the snapshot forgets a deleted queue whose records have all expired.
        let mut cut_off = self.events.iter().filter(|it| it.end > end);
        if log_min > 0 && cut_off.any(|it| it.number.is_none()) {
            return;
        }
        store.cut(CommitLogOffset::new(end)).unwrap();
        self.events.retain(|event| event.end <= end);
    }

    fn cut_power(&mut self, store: MessageStore) -> MessageStore {
        let durable = store.durable_offset().get();
        drop(store);
        let log = fs::read_dir(self.dir.path().join("commitlog")).unwrap();
        for path in log.map(|file| file.unwrap().path()) {
            let base: u64 = path.file_name().unwrap().to_str().unwrap().parse().unwrap();
            let kept = durable.saturating_sub(base).min(SEGMENT);
            let file = fs::File::options().write(true).open(path).unwrap();
            file.write_all_at(&vec![0; (SEGMENT - kept) as usize], kept)
                .unwrap();
        }
        let synced = self.synced.files.lock().unwrap().clone();
        for (path, mut bytes) in files_in(&self.synced.folder) {
            let old = synced.get(&path).map_or(&[][..], Vec::as_slice);
            if !path.ends_with("snapshot") {
                for (at, byte) in bytes
                    .iter_mut()
                    .enumerate()
                    .filter(|(at, _)| (at / 512).is_multiple_of(2))
                {
                    *byte = old.get(at).copied().unwrap_or(0xA5);
                }
                fs::write(path, bytes).unwrap();
            }
        }
        self.events.retain(|event| event.end <= durable);
        self.open()
    }

    fn check(&self, store: &MessageStore, context: &str) {
        let mut model: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
        for event in &self.events {
            match event.number {
                Some(number) => model
                    .entry(&event.queue)
                    .or_default()
                    .push((event.end, number)),
                None => drop(model.remove(&*event.queue)),
            }
        }
        let listed = listed(store, "");
        assert_eq!(
            listed.keys().collect::<Vec<_>>(),
            model.keys().collect::<Vec<_>>(),
            "{context}"
        );
        assert_eq!(store.lite_topic_count(PARENT), model.len(), "{context}");
        let log_min = store.min_offset().get();
        for (name, messages) in model {
            let kept = messages.iter().filter(|(end, _)| *end > log_min);
            let kept: Vec<_> = kept.map(|(_, number)| *number).collect();
            assert_eq!(numbers(store, name), kept, "{context} {name}");
            let (min, next) = ((messages.len() - kept.len()) as i64, messages.len() as i64);
            let bounds = QueueBounds {
                min,
                max: next,
                next,
            };
            assert_eq!(
                store.queue_bounds(name, 0),
                Some(bounds),
                "{context} {name}"
            );
        }
    }
}

fn run(seed: u64) {
    let dir = tempfile::tempdir().unwrap();
    let synced = Arc::new(Synced {
        folder: dir.path().join("light"),
        files: Mutex::default(),
    });
    let mut run = Run {
        dir,
        synced,
        events: Vec::new(),
        chance: Chance(seed),
        sent: 0,
    };
    let mut store = run.open();
    for step in 0..80 {
        let action = run.chance.below(14);
        match action {
            0 => run.delete(&store),
            1 => run.cut(&store),
            2 => store.checkpoint().unwrap(),
            3 => store.flush().unwrap(),
            4 => store = run.cut_power(store),
            5 => {
                store.shutdown().unwrap();
                drop(store);
                store = run.open();
            }
            6 if seed % 2 == 1 => _ = store.delete_expired(true),
            7 => pad(&store),
            _ => (0..run.chance.below(20)).for_each(|_| run.send(&store)),
        }
        run.check(
            &store,
            &format!("seed {seed}, step {step}, action {action}"),
        );
    }
    scrub_all(&store);
    assert!(!store.light_state().rebuilding, "seed {seed}");
}

#[test]
fn light_queues_follow_the_model_through_truncations_expiry_and_power_cuts() {
    let seeds = std::env::var("LIGHT_SEEDS").map_or(8, |seeds| seeds.parse().unwrap());
    (0..seeds).for_each(run);
}

#[test]
fn entries_files_go_with_the_log_and_the_ends_of_their_queues_stay() {
    let dir = tempfile::tempdir().unwrap();
    let open = || {
        MessageStore::open(
            options(dir.path()),
            Arc::new(NoListener),
            HandClock::at(i64::MAX / 4),
        )
    };
    let (store, _) = open().unwrap();
    for number in 0..1000 {
        send(&store, &["%LMQ%a"], number);
    }
    pad(&store);
    store.checkpoint().unwrap();
    assert_eq!(files_in(&dir.path().join("light")).len(), 5);
    store.delete_expired(true);
    assert_eq!(files_in(&dir.path().join("light")).len(), 2);
    drop(store);
    let (store, _) = open().unwrap();
    send(&store, &["%LMQ%a"], 7);
    assert_eq!(numbers(&store, "%LMQ%a"), [7]);
    assert_eq!(store.min_queue_offset("%LMQ%a", 0), Some(1000));
}
