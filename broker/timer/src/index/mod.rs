//! The pending timers in order of delivery: the newest entries in memory, the others in sorted runs.
//!
//! **Invariant:** the manifest describes the index as of one record of the log, its anchor. A failed
//! write leaves the index usable. Memory holds a bounded number of entries, and a third of a byte for
//! each of the others.

mod entry;
mod run;
mod scan;

use std::{collections::BTreeMap, io, ops::RangeInclusive};

use serde::{Deserialize, Serialize};

pub(crate) use entry::{Entry, Key, Value};
use run::{Run, RunWriter};
use scan::Scan;

use crate::{Anchor, Files, Progress, Timer, TimerKind};

/// An index of another format is rebuilt.
const FORMAT: u32 = 2;
/// Small runs are merged when there are this many.
const MERGE_RUNS: usize = 8;
/// A run is small up to this many times the entries of memory. Larger runs are never merged, which
/// bounds how long a merge delays deliveries.
const SMALL_RUN_FACTOR: usize = 2;

/// Why the index cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IndexError {
    /// It is rebuilt from the log.
    #[error("cannot read run {run} of the timer index, which will be rebuilt: {cause}")]
    Damaged {
        /// The number of the file.
        run: u64,
        /// What is wrong with it.
        cause: String,
    },
    /// The write is tried again.
    #[error("cannot write the timer index: {0}")]
    Write(#[from] io::Error),
}

/// The pending messages of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicTimers {
    /// The topic.
    pub topic: String,
    /// How many messages are pending.
    pub pending: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The newest record, timer or progress, that the index reflects.
    pub(crate) anchor: Option<Anchor>,
    /// Every timer record that starts below this offset is indexed.
    pub(crate) indexed: u64,
    pub(crate) progress: Progress,
    /// By the hash of the name.
    pub(crate) topics: BTreeMap<u64, TopicTimers>,
    runs: Vec<Run>,
    last_run: u64,
}

impl Manifest {
    fn checksum(json: &[u8]) -> [u8; 4] {
        (crc32fast::hash(json) ^ FORMAT).to_be_bytes()
    }

    fn load(files: &mut impl Files) -> Option<Self> {
        let bytes = files.manifest()?;
        let (json, _) = bytes
            .split_last_chunk()
            .filter(|(json, sum)| Self::checksum(json) == **sum)?;
        let mut manifest: Self = serde_json::from_slice(json).ok()?;
        for run in &mut manifest.runs {
            run.load(files).ok()?;
        }
        Some(manifest)
    }
}

#[derive(Debug)]
pub(crate) struct Index<F> {
    pub(crate) files: F,
    pub(crate) manifest: Manifest,
    recent: BTreeMap<Key, Value>,
    /// No pending record of `recent` starts below this offset.
    recent_oldest: Option<u64>,
    /// The runs that the stored manifest lists.
    stored_runs: Vec<u64>,
    /// The work that a restart would repeat, in records and entries.
    pub(crate) changes: usize,
}

impl<F: Files> Index<F> {
    /// The index as of its last checkpoint; empty if that cannot be read.
    pub(crate) fn open(mut files: F) -> Self {
        let manifest = Manifest::load(&mut files).unwrap_or_default();
        Self {
            files,
            stored_runs: manifest.runs.iter().map(|run| run.id).collect(),
            manifest,
            recent: BTreeMap::new(),
            recent_oldest: None,
            changes: 0,
        }
    }

    pub(crate) fn clear(&mut self) {
        self.manifest = Manifest::default();
        self.recent.clear();
        self.recent_oldest = None;
        self.stored_runs.clear();
        self.changes = 1;
    }

    pub(crate) fn scan(&mut self, keys: RangeInclusive<Key>) -> Result<Scan<'_, F>, IndexError> {
        Scan::new(&mut self.files, &mut self.manifest.runs, &self.recent, keys)
    }

    /// Applies the timer record at `offset`.
    pub(crate) fn add(&mut self, offset: u64, timer: &Timer) -> Result<(), IndexError> {
        let key = Key {
            due: timer.due,
            id: timer.id,
            offset,
        };
        if self.manifest.progress.is_finished(key) {
            return Ok(());
        }
        let value = Value {
            topic: Timer::hash(timer.topic.as_bytes()),
            body_crc: timer.body_crc,
            is_recall: timer.kind == TimerKind::Recall,
            is_tombstone: false,
        };
        match timer.kind {
            TimerKind::Message => {}
            // The recall stays in the index, because a rolled copy of its target may follow it.
            TimerKind::Recall => {
                for earlier in self.same_id(key, value.topic)? {
                    self.remove(earlier);
                }
            }
            TimerKind::Rolled | TimerKind::RolledFrom(_) => {
                let earlier = self.same_id(key, value.topic)?;
                if earlier.iter().any(|entry| entry.value.is_recall) {
                    return Ok(());
                }
                let is_replaced = |entry: &&Entry| match timer.kind {
                    TimerKind::RolledFrom(original) => entry.key.offset == original,
                    _ => entry.value == value,
                };
                if let Some(original) = earlier.iter().find(is_replaced) {
                    self.remove(*original);
                }
            }
        }
        self.recent.insert(key, value);
        self.recent_oldest.get_or_insert(offset);
        if !value.is_recall {
            let empty = || TopicTimers {
                topic: timer.topic.to_string(),
                pending: 0,
            };
            self.manifest
                .topics
                .entry(value.topic)
                .or_insert_with(empty)
                .pending += 1;
        }
        Ok(())
    }

    fn same_id(&mut self, key: Key, topic: u64) -> Result<Vec<Entry>, IndexError> {
        let mut scan = self.scan(key.at_offset(0)..=key)?;
        let mut found = Vec::new();
        while let Some(entry) = scan.next_entry()? {
            if entry.value.topic == topic {
                found.push(entry);
            }
        }
        Ok(found)
    }

    fn remove(&mut self, Entry { key, value }: Entry) {
        if self.recent.remove(&key).is_none() {
            self.recent.insert(
                key,
                Value {
                    is_tombstone: true,
                    ..value
                },
            );
        }
        uncount(&mut self.manifest.topics, value);
    }

    /// Removes the messages that start below the offset which `below` has for the hash of their topic.
    pub(crate) fn remove_below(
        &mut self,
        below: &BTreeMap<u64, u64>,
        memory_entries: usize,
    ) -> Result<(), IndexError> {
        let mut from = Key::MIN;
        loop {
            let (mut scan, mut found) = (self.scan(from..=Key::MAX)?, Vec::new());
            while found.len() < memory_entries
                && let Some(entry) = scan.next_entry()?
            {
                from = entry.key;
                let limit = below.get(&entry.value.topic);
                if !entry.value.is_recall && limit.is_some_and(|limit| from.offset < *limit) {
                    found.push(entry);
                }
            }
            drop(scan);
            self.changes += found.len();
            for entry in &found {
                self.remove(*entry);
            }
            if found.len() < memory_entries {
                return Ok(());
            }
            self.checkpoint(memory_entries)?;
        }
    }

    /// Discards up to `limit` finished entries from the front, and returns the first key that is left.
    pub(crate) fn discard_finished(&mut self, limit: usize) -> Result<Option<Key>, IndexError> {
        let Manifest {
            runs,
            topics,
            progress,
            ..
        } = &mut self.manifest;
        let mut scan = Scan::new(&mut self.files, runs, &self.recent, Key::MIN..=Key::MAX)?;
        let mut discarded = 0;
        let first = loop {
            match scan.next_entry()? {
                Some(entry) if discarded < limit && progress.is_finished(entry.key) => {
                    uncount(topics, entry.value);
                    discarded += 1;
                }
                entry => break entry.map(|entry| entry.key),
            }
        };
        drop(scan);
        self.changes += discarded;
        let kept = first.unwrap_or(Key::MAX);
        runs.retain(|run| kept <= run.last);
        for run in runs {
            run.first = run.first.max(kept);
        }
        while let Some(entry) = self
            .recent
            .first_entry()
            .filter(|entry| *entry.key() < kept)
        {
            entry.remove();
        }
        if self.recent.is_empty() {
            self.recent_oldest = None;
        }
        Ok(first)
    }

    /// No pending record that is indexed starts below this offset; `None` if there is none.
    pub(crate) fn oldest(&self) -> Option<u64> {
        let of_runs = self.manifest.runs.iter().map(|run| run.oldest);
        let oldest = of_runs.chain(self.recent_oldest).min()?;
        Some(oldest.max(self.manifest.progress.floor()))
            .filter(|oldest| *oldest < self.manifest.indexed)
    }

    /// The number of messages before `key`.
    pub(crate) fn count_before(&mut self, key: Key) -> Result<u64, IndexError> {
        let mut count: i64 = self
            .recent
            .range(..key)
            .map(|(_, value)| value.weight())
            .sum();
        for run in &mut self.manifest.runs {
            count += run.weight_before(&mut self.files, key)?;
        }
        Ok(count.max(0) as u64)
    }

    /// Moves the entries of memory to a run, merging small runs into it, and stores the manifest.
    pub(crate) fn checkpoint(&mut self, memory_entries: usize) -> Result<(), IndexError> {
        let Manifest { runs, last_run, .. } = &mut self.manifest;
        // A crash or a failed write may have left a part of a run under the next number.
        let mut known: Vec<u64> = runs.iter().map(|run| run.id).collect();
        known.extend(&self.stored_runs);
        self.files.retain(&known)?;
        runs.sort_by_key(Run::remaining);
        let small =
            runs.partition_point(|run| run.remaining() <= memory_entries * SMALL_RUN_FACTOR);
        let merged = if small >= MERGE_RUNS { MERGE_RUNS } else { 0 };
        *last_run += 1;
        let mut writer = RunWriter::new(*last_run);
        let all = Key::MIN..=Key::MAX;
        let mut scan = Scan::new(&mut self.files, &mut runs[..merged], &self.recent, all)?;
        while let Some(entry) = scan.next_entry()? {
            writer.push(scan.files, entry)?;
        }
        drop(scan);
        runs.splice(..merged, writer.finish(&mut self.files)?);
        self.recent.clear();
        self.recent_oldest = None;

        let mut bytes = serde_json::to_vec(&self.manifest).map_err(io::Error::other)?;
        bytes.extend(Manifest::checksum(&bytes));
        self.files.set_manifest(&bytes)?;
        self.changes = 0;
        self.stored_runs = self.manifest.runs.iter().map(|run| run.id).collect();
        Ok(self.files.retain(&self.stored_runs)?)
    }
}

fn uncount(topics: &mut BTreeMap<u64, TopicTimers>, value: Value) {
    if let Some(count) = topics.get_mut(&value.topic).filter(|_| !value.is_recall) {
        count.pending -= 1;
        if count.pending == 0 {
            topics.remove(&value.topic);
        }
    }
}
