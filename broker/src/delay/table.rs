//! How far each delay level has been delivered, and the file that records it.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use parking_lot::Mutex;
use rmq_protocol::{
    body::{DataVersion, DelayOffsets},
    message::properties::names,
};
use rmq_store::MessageStore;
use rmq_types::{CommitLogOffset, Timestamp, system::SCHEDULE_TOPIC};

use crate::files::{LoadError, PersistError, read_json, write_json};

/// What a delivery adds to the properties of a message: `WAIT=false` with its two separators.
pub(crate) const ADDED_BYTES: usize = names::WAIT.len() + "false".len() + 2;

/// The levels and how far each has come.
#[derive(Debug)]
pub(crate) struct DelayTable {
    path: PathBuf,
    /// Delay of level 1, 2, … in milliseconds.
    pub(super) levels: Vec<i64>,
    offsets: Mutex<Offsets>,
    /// What goes into the file once the disk has the log up to there.
    waiting: Mutex<Option<(CommitLogOffset, DelayOffsets)>>,
}

#[derive(Debug, Default)]
struct Offsets {
    by_level: BTreeMap<i32, i64>,
    version: DataVersion,
    changed: bool,
    /// Moved since replicas heard of it.
    news: bool,
    /// The time in the file on the disk; 0 without a file.
    written_at: i64,
}

impl DelayTable {
    /// Reads progress from `folder`.
    pub(crate) fn open(folder: &Path, levels: Vec<i64>) -> Result<Self, LoadError> {
        let path = folder.join(super::FILE);
        let file = read_json(&path, DelayOffsets::from_json)?.unwrap_or_default();
        Ok(Self {
            path,
            levels,
            offsets: Mutex::new(Offsets {
                by_level: file.offset_table,
                version: file.data_version,
                changed: false,
                news: false,
                written_at: file.data_version.timestamp,
            }),
            waiting: Mutex::default(),
        })
    }

    /// Level 18 at most, and never beyond the last one configured.
    #[must_use]
    pub(crate) fn clamp(&self, level: i32) -> i32 {
        level.min(self.levels.len() as i32)
    }

    /// Delay of a level, in milliseconds.
    #[must_use]
    pub(crate) fn delay(&self, level: i32) -> i64 {
        let index = usize::try_from(self.clamp(level) - 1).unwrap_or(0);
        self.levels.get(index).copied().unwrap_or(1000)
    }

    /// The table as code 45 and the file have it.
    #[must_use]
    pub(crate) fn snapshot(&self) -> DelayOffsets {
        let offsets = self.offsets.lock();
        DelayOffsets {
            data_version: offsets.version,
            offset_table: offsets.by_level.clone(),
        }
    }

    /// The table, if it moved since the last time that replicas were told.
    #[must_use]
    pub(crate) fn take_news(&self) -> Option<DelayOffsets> {
        let moved = std::mem::take(&mut self.offsets.lock().news);
        moved.then(|| self.snapshot())
    }

    /// Takes a master's table in place of this one.
    pub(crate) fn take_over(&self, whole: DelayOffsets) {
        let mut offsets = self.offsets.lock();
        offsets.changed |= offsets.by_level != whole.offset_table;
        offsets.by_level = whole.offset_table;
        offsets.version = whole.data_version;
    }

    /// Takes the progress of another member where it is further on.
    pub(crate) fn merge(&self, theirs: &DelayOffsets, now: Timestamp) {
        for (level, offset) in &theirs.offset_table {
            if self.progress(*level) < Some(*offset) {
                self.advance(*level, *offset, now);
            }
        }
    }

    /// The time in the file on the disk; 0 without a file.
    pub(crate) fn written_at(&self) -> i64 {
        self.offsets.lock().written_at
    }

    /// Takes progress back that lies beyond the end of its queue, where new messages would be skipped. It goes
    /// on with the first message that was not due yet when the progress last moved.
    pub(crate) fn clip(&self, store: &MessageStore) {
        // What waits for the disk may lie behind it too.
        let mut clipped = self.waiting.lock().take().is_some();
        let mut offsets = self.offsets.lock();
        let moved_at = offsets.version.timestamp;
        for (level, offset) in &mut offsets.by_level {
            let Some(queue) = queue_of(*level) else {
                continue;
            };
            let bounds = store
                .queue_bounds(SCHEDULE_TOPIC, queue)
                .unwrap_or_default();
            if *offset <= bounds.next {
                continue;
            }
            let is_waiting = |index: &i64| {
                let entry = store.entry_of(SCHEDULE_TOPIC, queue, *index);
                entry.is_some_and(|(.., due)| due > moved_at)
            };
            let waiting = (bounds.min..bounds.next).rev().take_while(is_waiting);
            let corrected = waiting.last().unwrap_or(bounds.next);
            tracing::warn!(
                level,
                offset = *offset,
                end = bounds.next,
                corrected,
                "the progress of a delay level lies beyond the end of its queue; correcting it"
            );
            (*offset, clipped) = (corrected, true);
        }
        offsets.changed |= clipped;
        offsets.news |= clipped;
    }

    /// Writes the file if anything moved, as far as the disk has what was delivered: `store` flushes at a
    /// pace of its own, and a later call writes the rest.
    pub(crate) fn flush(&self, store: &MessageStore) -> Result<(), PersistError> {
        let mut waiting = self.waiting.lock();
        loop {
            if waiting.is_none() {
                if !std::mem::take(&mut self.offsets.lock().changed) {
                    return Ok(());
                }
                let table = self.snapshot();
                *waiting = Some((store.max_offset(), table));
            }
            let durable = store.durable_offset();
            let Some((_, table)) = waiting.take_if(|(end, _)| *end <= durable) else {
                return Ok(());
            };
            write_json(&self.path, &table.to_json_pretty())
                .inspect_err(|_| self.offsets.lock().changed = true)?;
            self.offsets.lock().written_at = table.data_version.timestamp;
        }
    }

    pub(super) fn progress(&self, level: i32) -> Option<i64> {
        self.offsets.lock().by_level.get(&level).copied()
    }

    pub(super) fn advance(&self, level: i32, offset: i64, now: Timestamp) {
        let mut offsets = self.offsets.lock();
        if offsets.by_level.insert(level, offset) != Some(offset) {
            offsets.changed = true;
            offsets.news = true;
            let version = offsets.version;
            offsets.version = version.next(version.state_version, now.millis());
        }
    }
}

/// The queue in which messages of a level rest.
pub(crate) fn queue_of(level: i32) -> Option<u32> {
    u32::try_from(level.checked_sub(1)?).ok()
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, time::Duration};

    use rmq_store::{Append, FlushMode, NoListener, StoreOptions};
    use rmq_types::SystemClock;

    use super::*;
    use crate::config::parse_levels;

    /// A store that flushes only when it is told to.
    fn store(folder: &Path) -> MessageStore {
        let never = Duration::from_hours(1);
        let options = StoreOptions {
            segment_bytes: 64 * 1024,
            prepare_bytes: 16 * 1024,
            flush: FlushMode::Async { interval: never },
            queue_flush_interval: never,
            disk_max_used_percent: 100,
            disk_force_clean_percent: 100,
            disk_full_percent: 100,
            ..StoreOptions::new(folder, "127.0.0.1:10911".parse().unwrap())
        };
        let (listener, clock) = (Arc::new(NoListener), Arc::new(SystemClock));
        MessageStore::open(options, listener, clock).unwrap().0
    }

    #[test]
    fn progress_is_written_once_the_disk_has_what_was_delivered() {
        let folder = tempfile::tempdir().unwrap();
        let store = store(&folder.path().join("store"));
        let table = DelayTable::open(folder.path(), vec![1_000]).unwrap();
        let delivered = Append {
            topic: "T",
            queue_id: 0,
            tags_code: 0,
            flag: 0,
            sys_flag: 0,
            born_at: 1,
            born_host: "127.0.0.1:1".parse().unwrap(),
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"x",
            properties: b"",
        };
        let written = || {
            let there = DelayTable::open(folder.path(), vec![1_000]).unwrap();
            there.progress(1)
        };
        for progress in 1..3 {
            store.append_one(&delivered).unwrap();
            table.advance(1, progress, Timestamp::from_millis(1));
            table.flush(&store).unwrap();
        }
        assert_eq!(written(), None);
        store.flush().unwrap();
        table.flush(&store).unwrap();
        assert_eq!(written(), Some(2));
    }

    #[test]
    fn levels_are_read_with_their_units_and_bad_ones_named() {
        assert_eq!(
            parse_levels("1s 2m 3h 1d").unwrap(),
            [1_000, 120_000, 10_800_000, 86_400_000]
        );
        for bad in ["", "5", "x s", "0s", "-1s", "9999999999999999d"] {
            assert!(parse_levels(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_level_beyond_the_last_is_the_last() {
        let folder = tempfile::tempdir().unwrap();
        let table = DelayTable::open(folder.path(), vec![1_000, 5_000]).unwrap();
        assert_eq!(table.clamp(18), 2);
        assert_eq!(table.delay(18), 5_000);
        assert_eq!(table.delay(1), 1_000);
    }
}
