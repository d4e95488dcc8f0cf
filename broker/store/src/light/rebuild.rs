//! Replaces the index of an open store: when it disagrees with the log, and when the log is truncated or cleared.
//!
//! **Invariant:** the old index serves until the new one has reached the end of the log. A rebuild holds the append
//! lock only for its last piece, and begins again if the log was truncated or repaired under it.

use std::{
    io,
    ops::Range,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use rmq_protocol::message::Record;

use super::{
    index::Index,
    load::{Log, PIECE},
    record::Change,
    save::{self, snapshot_in},
};
use crate::{
    core::Core, health::Source, integrity::scan::Scan, read::Patience, store::MessageStore,
    upkeep::Stop,
};

/// Between two checks whether a rebuild is due.
const PAUSE: Duration = Duration::from_millis(500);
/// Log that is left for the replay under the append lock.
const LAST_PIECE: u64 = 256 * 1024;
/// After so many attempts to catch up, appends wait for whatever is left.
const CATCH_UPS: usize = 16;

/// Compares records, given in the order of the log, with their entries. A difference has the index rebuilt.
#[derive(Debug)]
pub(crate) struct Verifier<'a> {
    core: &'a Core,
    index: Arc<Index>,
    /// The entry after those of the last record.
    next: u64,
}

impl<'a> Verifier<'a> {
    pub(crate) fn new(core: &'a Core) -> Self {
        Self {
            core,
            index: core.light.index(),
            next: 0,
        }
    }

    pub(crate) fn check(&mut self, record: &Record<'_>) {
        let Some(change) = Change::of(record).filter(|_| !self.index.is_stale()) else {
            return;
        };
        let offset = record.physical_offset as u64;
        if change.queues().next().is_none() || self.has_entries(change, offset) {
            return;
        }
        self.next = self.first_at(offset, self.index.entries.numbers());
        if !self.has_entries(change, offset) && offset >= self.core.chain.min() {
            let cause = format_args!("it lacks the record at offset {offset}");
            self.index.mark_stale(&cause);
        }
    }

    fn has_entries(&mut self, change: Change<'_>, offset: u64) -> bool {
        let end = self.index.entries.numbers().end;
        change.queues().all(|(_, index)| {
            let number = self.next;
            self.next += 1;
            let expected = (offset, index, change.tags_code);
            number < end
                && matches!(
                    self.index.entry(number, Patience::Waits),
                    Ok(Some(entry)) if (entry.offset, entry.index, entry.tags_code) == expected
                )
        })
    }

    /// The first of `numbers` whose record starts at or after `offset`.
    fn first_at(&self, offset: u64, mut numbers: Range<u64>) -> u64 {
        while !numbers.is_empty() {
            let middle = u64::midpoint(numbers.start, numbers.end);
            match self.index.entry(middle, Patience::Waits) {
                Ok(Some(entry)) if entry.offset >= offset => numbers.end = middle,
                _ => numbers.start = middle + 1,
            }
        }
        numbers.start
    }
}

impl MessageStore {
    /// Rebuilds the index of light queues now if it was found to disagree with the log, as the store soon does by
    /// itself. Reads the whole log.
    pub fn repair_light_index(&self) -> io::Result<()> {
        rebuild_if_stale(self.core(), &|| false)
    }
}

pub(crate) fn rebuild_loop(core: &Core, stop: &Stop) {
    let mut pause = PAUSE;
    while !stop.wait(pause) {
        let began = Instant::now();
        if !core.health.has(Source::Folder)
            && let Err(error) = rebuild_if_stale(core, &|| stop.is_set())
        {
            core.health.fail(Source::Repair, &error);
        }
        // Each file of a refill may ask for another rebuild.
        pause = PAUSE.max(began.elapsed());
    }
}

fn rebuild_if_stale(core: &Core, is_stopped: &dyn Fn() -> bool) -> io::Result<()> {
    let light = &core.light;
    let _only_one = light.rebuilding.lock();
    if !light.index().is_stale() {
        return Ok(());
    }
    let generation = light.next_generation();
    light.building.store(generation, Ordering::Release);
    let rebuilt = rebuild(core, Index::empty(&light.folder, generation), is_stopped);
    light.building.store(0, Ordering::Release);
    if light.index().entries.generation != generation {
        light.delete_files(|of, _| of == generation)?;
    }
    rebuilt
}

fn rebuild(core: &Core, index: Index, is_stopped: &dyn Fn() -> bool) -> io::Result<()> {
    let (scan, from) = {
        let _between_truncations = core.rounds.lock();
        (Scan::new(core), core.chain.min())
    };
    let (mut log, mut at) = (Log::new(&core.chain, &core.integrity.sums, scan.end), from);
    while at < log.end {
        if is_stopped() || !scan.is_current() {
            return Ok(());
        }
        at = log.replay(&index, at, log.end.min(at + PIECE))?;
    }
    // Keeps truncation, expiry, repairs and snapshots out.
    let _rounds = core.rounds.lock();
    if !scan.is_current() {
        return Ok(());
    }
    for range in std::mem::take(&mut log.damaged) {
        if let Some(segment) = core.chain.find(range.start) {
            scan.note(&segment, range);
        }
    }
    let old = core.light.index();
    // If the log has expired beyond the replay, the old index knows what that part held.
    at = at.max(core.chain.min());
    log.carry_ends(&old, &index, at);
    for _ in 0..CATCH_UPS {
        log.end = core.end();
        if log.end.saturating_sub(at) > LAST_PIECE {
            at = log.replay(&index, at, log.end)?;
        }
    }
    index.use_from(old.first_record().unwrap_or(at));
    index.saved.lock().is_outdated = true;
    if core.chain.min() < from {
        index.mark_stale(&"older log files have been added");
    }
    let appender = core.appender.lock();
    log.end = core.end();
    log.replay(&index, at, log.end)?;
    core.light.replace(index);
    drop(appender);
    core.light.rebuilds.fetch_add(1, Ordering::Relaxed);
    tracing::info!("rebuilt the index of light queues");
    save::save_if_due(core)
}

/// Follows a log that was truncated to `end` and is on the disk. Nothing is appended meanwhile.
pub(crate) fn cut(core: &Core, end: u64) -> io::Result<()> {
    let (light, old) = (&core.light, core.light.index());
    let Some(first_record) = old.first_record() else {
        return Ok(());
    };
    if old.changed_until.load(Ordering::Acquire) <= end {
        old.use_from(end);
        *old.draft.lock() = None;
        let mut saved = old.saved.lock();
        saved.is_outdated |= saved.at > end;
    } else {
        let _writing = light.writing.lock();
        let was_stale = old.is_stale();
        let mut log = Log::new(&core.chain, &core.integrity.sums, end);
        let index = light.load(&mut log, Some(first_record))?;
        log.carry_ends(&old, &index, end);
        if was_stale {
            index.mark_stale(&"a rebuild was due when the log was truncated");
        }
        light.replace(index);
    }
    light.save_at_rest(&core.chain, end);
    Ok(())
}

/// Forgets all light queues, durably.
pub(crate) fn clear(core: &Core) -> io::Result<()> {
    let light = &core.light;
    let _writing = light.writing.lock();
    light.replace(Index::empty(&light.folder, light.next_generation()));
    if !light.folder.path.exists() {
        return Ok(());
    }
    let snapshot = snapshot_in(&light.folder.path);
    rmq_files::remove_if_present(&snapshot)?;
    rmq_files::sync_folder(&snapshot)?;
    light.delete_files(|_, _| true)
}
