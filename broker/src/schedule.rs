//! Delayed delivery by level: messages rest in `SCHEDULE_TOPIC_XXXX`, one queue per level, and move
//! to their real topic when their time has come (`ScheduleMessageService`).
//!
//! Progress stands in `delayOffset.json`. **Invariant:** progress moves only past messages that were
//! appended to their target or can never be, and into the file once the disk has those; after a crash or a
//! power cut a message may come twice, never not at all.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex, PoisonError},
    time::Duration,
};

use rmq_protocol::{
    body::{DataVersion, DelayOffsets},
    message::{
        Record,
        properties::{self, names},
    },
};
use rmq_store::{AppendError, ErrorClass, MessageStore, ReadRequest, ReadStatus};
use rmq_types::{CommitLogOffset, Timestamp, system};

use crate::{
    copy,
    core::{Core, lock},
    metadata::{LoadError, PersistError, read_json, write_json},
    metrics::MessageType,
    stats::Stat,
};

/// What a delivery adds to the properties of a message: `WAIT=false` with its two separators.
pub(crate) const ADDED_BYTES: usize = names::WAIT.len() + "false".len() + 2;
/// Longest sleep: progress is written and a changed clock is noticed this often.
const NAP: Duration = Duration::from_secs(1);
/// Pause after a target that cannot be written now.
const RETRY: Duration = Duration::from_millis(500);
/// Under which the scheduler's reads are counted.
const OWN_KEY: &str = "SCHEDULE_TOPIC_XXXX@SCHEDULE_CONSUMER";
/// Messages moved in one read.
const BATCH: usize = 32;

/// The levels and how far each has come.
#[derive(Debug)]
pub(crate) struct DelayTable {
    path: PathBuf,
    /// Delay of level 1, 2, … in milliseconds.
    levels: Vec<i64>,
    offsets: Mutex<Offsets>,
    /// What goes into the file once the disk has the log up to there.
    waiting: Mutex<Option<(CommitLogOffset, DelayOffsets)>>,
    wake: Condvar,
    signal: Mutex<Signal>,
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

#[derive(Debug, Default)]
struct Signal {
    arrived: bool,
    stop: bool,
}

/// `1s 5s 10s …` in milliseconds; units s, m, h, d.
pub(crate) fn parse_levels(text: &str) -> Result<Vec<i64>, String> {
    let levels: Result<Vec<i64>, String> = text
        .split_whitespace()
        .map(|item| {
            let bad =
                || format!("messageDelayLevel: {item:?} is not a delay such as 10s, 2m, 1h or 1d");
            let (unit, digits) = match item.char_indices().last() {
                Some((at, 's')) => (1_000, &item[..at]),
                Some((at, 'm')) => (60_000, &item[..at]),
                Some((at, 'h')) => (3_600_000, &item[..at]),
                Some((at, 'd')) => (86_400_000, &item[..at]),
                _ => return Err(bad()),
            };
            let number: i64 = digits.parse().map_err(|_| bad())?;
            number
                .checked_mul(unit)
                .filter(|millis| *millis > 0)
                .ok_or_else(bad)
        })
        .collect();
    match levels {
        Ok(levels) if levels.is_empty() => {
            Err("messageDelayLevel must list at least one delay".to_owned())
        }
        other => other,
    }
}

impl DelayTable {
    /// Reads progress from `folder`.
    pub(crate) fn open(folder: &Path, levels: Vec<i64>) -> Result<Self, LoadError> {
        let path = folder.join("delayOffset.json");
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
            wake: Condvar::new(),
            signal: Mutex::default(),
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

    /// Says that a delayed message arrived.
    pub(crate) fn arrived(&self) {
        lock(&self.signal).arrived = true;
        self.wake.notify_one();
    }

    /// Ends the scheduler.
    pub(crate) fn stop(&self) {
        lock(&self.signal).stop = true;
        self.wake.notify_all();
    }

    /// The table as code 45 and the file have it.
    #[must_use]
    pub(crate) fn snapshot(&self) -> DelayOffsets {
        let offsets = lock(&self.offsets);
        DelayOffsets {
            data_version: offsets.version,
            offset_table: offsets.by_level.clone(),
        }
    }

    /// The table, if it moved since the last time that replicas were told.
    #[must_use]
    pub(crate) fn take_news(&self) -> Option<DelayOffsets> {
        let moved = std::mem::take(&mut lock(&self.offsets).news);
        moved.then(|| self.snapshot())
    }

    /// Takes a master's table in place of this one.
    pub(crate) fn take_over(&self, whole: DelayOffsets) {
        let mut offsets = lock(&self.offsets);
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
        lock(&self.offsets).written_at
    }

    /// Takes progress back that lies behind the end of its queue, which `end` says: what will stand there
    /// are other messages.
    pub(crate) fn clip(&self, end: impl Fn(u32) -> i64) {
        // What waits for the disk may lie behind it too.
        let mut clipped = lock(&self.waiting).take().is_some();
        let mut offsets = lock(&self.offsets);
        for (level, offset) in &mut offsets.by_level {
            let end = queue_of(*level).map(&end);
            if let Some(end) = end.filter(|end| *offset > *end) {
                *offset = end;
                clipped = true;
            }
        }
        offsets.changed |= clipped;
        offsets.news |= clipped;
    }

    /// Writes the file if anything moved, as far as the disk has what was delivered: `store` flushes at a
    /// pace of its own, and a later call writes the rest.
    pub(crate) fn flush(&self, store: &MessageStore) -> Result<(), PersistError> {
        let mut waiting = lock(&self.waiting);
        loop {
            if waiting.is_none() {
                if !std::mem::take(&mut lock(&self.offsets).changed) {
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
                .inspect_err(|_| lock(&self.offsets).changed = true)?;
            lock(&self.offsets).written_at = table.data_version.timestamp;
        }
    }

    fn progress(&self, level: i32) -> Option<i64> {
        lock(&self.offsets).by_level.get(&level).copied()
    }

    fn advance(&self, level: i32, offset: i64, now: Timestamp) {
        let mut offsets = lock(&self.offsets);
        if offsets.by_level.insert(level, offset) != Some(offset) {
            offsets.changed = true;
            offsets.news = true;
            let version = offsets.version;
            offsets.version = version.next(version.state_version, now.millis());
        }
    }

    /// Sleeps until woken, at most `limit`; `false`: stop.
    fn nap(&self, limit: Duration) -> bool {
        let mut signal = lock(&self.signal);
        if !signal.arrived && !signal.stop {
            signal = self
                .wake
                .wait_timeout(signal, limit)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
        }
        signal.arrived = false;
        !signal.stop
    }
}

/// The scheduler's thread.
pub(crate) fn run(core: &Arc<Core>) {
    let mut wait = Duration::ZERO;
    while core.delays.nap(wait.min(NAP)) {
        wait = NAP;
        // A replica delivers nothing and keeps what its master told: it may be elected after a power cut.
        let levels = if core.leads() {
            core.delays.levels.len()
        } else {
            0
        };
        for level in 1..=levels as i32 {
            match deliver_level(core, level) {
                Next::At(millis) => wait = wait.min(Duration::from_millis(millis.max(1) as u64)),
                Next::Later => wait = wait.min(RETRY),
                Next::Nothing => {}
            }
        }
        if let Err(error) = core.delays.flush(&core.store) {
            tracing::warn!(%error, "cannot save the delay offsets");
            core.write_health.note(&error);
        }
    }
}

enum Next {
    /// The next message is due in so many milliseconds.
    At(i64),
    /// A target cannot be written now.
    Later,
    /// The queue is at its end.
    Nothing,
}

/// The queue in which messages of a level rest.
pub(crate) fn queue_of(level: i32) -> Option<u32> {
    u32::try_from(level.checked_sub(1)?).ok()
}

fn deliver_level(core: &Core, level: i32) -> Next {
    let Some(queue) = queue_of(level) else {
        return Next::Nothing;
    };
    // Both from one look: a queue that cannot be read for a moment would put its end before its beginning.
    let Some(seen) = core.store.queue_bounds(system::SCHEDULE_TOPIC, queue) else {
        return Next::Nothing;
    };
    let progress = core.delays.progress(level).unwrap_or(0);
    let mut offset = progress.clamp(seen.min, seen.max);
    while offset < seen.max {
        let now = core.now();
        let latest = now.millis() + core.delays.delay(level);
        let due_in = std::cell::Cell::new(None);
        let filter = |due: i64| {
            // A due time beyond the level's delay means that the clock went back: deliver now.
            let is_due = due <= now.millis() || due > latest;
            if due_in.get().is_none() && !is_due {
                due_in.set(Some(due - now.millis()));
            }
            due_in.get().is_none()
        };
        let outcome = core.read_queue(&ReadRequest {
            topic: system::SCHEDULE_TOPIC,
            queue_id: queue,
            offset,
            max_messages: BATCH,
            max_bytes: 4 << 20,
            filter: &filter,
        });
        for (record, index) in outcome.messages.iter().zip(&outcome.queue_offsets) {
            if !deliver(core, record) {
                return Next::Later;
            }
            offset = index + 1;
            core.delays.advance(level, offset, now);
        }
        if let Some(millis) = due_in.get() {
            return Next::At(millis);
        }
        match outcome.status {
            ReadStatus::Found => {}
            _ if outcome.next > offset => {
                offset = outcome.next;
                core.delays.advance(level, offset, now);
            }
            _ => return Next::Nothing,
        }
    }
    Next::Nothing
}

/// Moves one message to its real topic; `false`: try again later.
fn deliver(core: &Core, record: &[u8]) -> bool {
    let Ok((record, _)) = Record::decode(record) else {
        tracing::error!("skipping a delayed message that cannot be decoded");
        return true;
    };
    let Some(topic) = properties::get_str(record.properties, names::REAL_TOPIC) else {
        tracing::error!(
            offset = record.physical_offset,
            "skipping a delayed message that has no target topic"
        );
        return true;
    };
    if topic == system::TRANS_HALF_TOPIC || core.topics.get(topic).is_none() {
        tracing::warn!(
            topic,
            "dropping a delayed message because its target topic no longer exists"
        );
        return true;
    }
    let queue = properties::get_str(record.properties, names::REAL_QID);
    let queue_id = queue.and_then(|text| text.parse().ok()).unwrap_or(0u32);
    let mut text = Vec::with_capacity(record.properties.len() + 16);
    let dropped = [
        names::DELAY,
        names::TIMER_DELIVER_MS,
        names::TIMER_DELAY_SEC,
        names::WAIT,
    ];
    properties::copy_without(record.properties, &dropped, &mut text);
    properties::push(&mut text, names::WAIT, b"false");
    let again = copy::of(&record, (topic, queue_id), &text);
    match core.store.append_one(&again) {
        Ok(appended) => {
            count(core, topic, u64::from(appended.bytes));
            true
        }
        Err(error) => keep_or_drop(topic, &error),
    }
}

/// Counts a delivery as Java does: the scheduler is a group that reads the schedule topic.
fn count(core: &Core, topic: &str, bytes: u64) {
    core.stats.add(Stat::GroupGetNums, OWN_KEY, 1);
    core.stats.add(Stat::GroupGetSize, OWN_KEY, bytes);
    core.stats.stored(topic, MessageType::Delay, (1, bytes));
}

fn keep_or_drop(topic: &str, error: &AppendError) -> bool {
    let dropped = error.class() == ErrorClass::Caller;
    tracing::warn!(topic, %error, dropped, "cannot deliver a delayed message");
    dropped
}

#[cfg(test)]
mod tests {
    use rmq_store::{Append, FlushMode, NoListener, StoreOptions};
    use rmq_types::SystemClock;

    use super::*;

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
