//! Puts a file that another member still has in front of the log.
//!
//! The copy grows in a folder inside the log's own, which is on the same disk and which Java skips.
//! **Invariant:** a file joins the log only when it is whole and sound and its queue
//! entries are on the disk. Until then those entries look like entries of an expired file.

use std::{
    fs::{self, File},
    io,
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::{Duration, UNIX_EPOCH},
};

use rmq_protocol::message::Record;
use rmq_types::CommitLogOffset;
use rustc_hash::FxHashMap;

use crate::{
    core::{Core, POISONED, SHUT_DOWN, UNUSABLE},
    dispatch,
    light::Verifier,
    log::{Segment, file_name, walk},
    queue::{Queue, unit::Unit},
    storage::DiskAction,
    store::MessageStore,
    upkeep,
};

/// Queue entries, or records for the index, that are handled at once.
const BATCH: usize = 100_000;
/// A larger jump in a queue's indexes is not filled with blanks.
const BLANKS_MAX: u64 = 1_000_000;
/// Percent that must stay free below `diskSpaceCleanForciblyRatio`, so that the file is not deleted again.
const ROOM_MARGIN: u64 = 1;

impl MessageStore {
    /// The file before the first one, unless there never was one or it would have expired by now. May wait
    /// for the disk.
    pub fn missing_file(&self) -> Option<Range<CommitLogOffset>> {
        let core = self.core();
        let min = core.chain.min();
        let base = min.checked_sub(core.chain.segment_bytes())?;
        if min <= core.chain.retention.expired_below() {
            return None;
        }
        // A file is last written when the first record of the next one is.
        let age = core.clock.agreed().age_of(self.earliest_time()?.millis());
        (age < core.tuned.get().reserved_for.as_millis() as i64)
            .then(|| CommitLogOffset::new(base)..CommitLogOffset::new(min))
    }

    /// Whether one more file leaves the disk below the usage at which files are deleted early.
    pub fn has_room_for_file(&self) -> bool {
        let core = self.core();
        upkeep::check_disk(core);
        let limits = core.tuned.get();
        let limit = limits.disk_force_clean_percent;
        let total = self.disk_space().map_or(u64::MAX, |(all, _)| all.max(1));
        let share = (core.chain.segment_bytes() * 100).div_ceil(total);
        let used = u64::from(core.log_disk_used.load(Ordering::Relaxed));
        used + share + ROOM_MARGIN <= u64::from(limit.min(limits.disk_full_percent))
    }

    /// Writes a peer's [verified range](Self::verified_range) into the copy of the file that starts at
    /// `base`.
    pub fn write_refill(
        &self,
        base: CommitLogOffset,
        at: CommitLogOffset,
        bytes: &[u8],
    ) -> io::Result<()> {
        rmq_locks::disk_access();
        let core = self.core();
        let position = at.get().checked_sub(base.get());
        let position = position.filter(|at| at + bytes.len() as u64 <= core.chain.segment_bytes());
        let position =
            position.ok_or_else(|| invalid("the bytes lie outside the file", at.get()))?;
        core.disk.before(DiskAction::RepairLog)?;
        fs::create_dir_all(folder(core))?;
        let mut options = File::options();
        options.write(true).create(true).truncate(position == 0);
        let file = options.open(copy_of(core, base.get()))?;
        file.write_all_at(bytes, position)?;
        // In steps: one flush of the whole file would keep the disk from the log's own flushes.
        file.sync_data()
    }

    /// Makes the copy that starts at `base` the first file of the log. `end_of` says where a queue ended in
    /// the peer's log at the end of that file, and 0 if it had no message by then: the records of topics
    /// that were deleted stay out of reach.
    ///
    /// # Errors
    /// If the copy is not whole and sound, the log no longer begins at its end, or the disk fails.
    pub fn finish_refill(
        &self,
        base: CommitLogOffset,
        end_of: impl Fn(&str, u32) -> u64,
    ) -> io::Result<()> {
        let core = self.core();
        let written_at = self.earliest_time().unwrap_or_else(|| core.clock.now());
        let path = copy_of(core, base.get());
        let file = File::options().write(true).open(&path)?;
        if file.metadata()?.len() != core.chain.segment_bytes() {
            return Err(invalid("the copy of the file is incomplete", base.get()));
        }
        // It expires when the original does.
        file.set_modified(UNIX_EPOCH + Duration::from_millis(written_at.millis().unsigned_abs()))?;
        file.sync_all()?;
        adopt(core, &path, base.get(), end_of)?;
        self.abandon_refill();
        Ok(())
    }

    /// Deletes what was copied so far, also by an earlier process.
    pub fn abandon_refill(&self) {
        rmq_locks::disk_access();
        if let Err(error) = rmq_files::if_present(fs::remove_dir_all(folder(self.core()))) {
            tracing::warn!(%error, "cannot delete an unfinished copy of a log file");
        }
    }
}

fn folder(core: &Core) -> PathBuf {
    core.chain.dir().join("refill")
}

fn copy_of(core: &Core, base: u64) -> PathBuf {
    folder(core).join(file_name(base))
}

fn invalid(what: &str, at: u64) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{what} at offset {at}"))
}

/// The last records of one queue in the file whose indexes ascend. Earlier ones are of a deleted topic.
#[derive(Debug)]
struct Run {
    /// The index and entry of its first record.
    first: (u64, Unit),
    last_index: u64,
    /// Where its last record ends.
    end: u64,
    /// Where the queue's last record before the run ends; 0 if there is none.
    deleted_below: u64,
    /// The queue, if the run belongs to it.
    queue: Option<Arc<Queue>>,
    /// Entries that are not written yet, and the index of the next one.
    waiting: Vec<(u64, Unit)>,
    next: u64,
}

type Runs<'a> = FxHashMap<(&'a str, u32), Run>;

/// Hands every record of a whole file to `take`, with its queue and entry if it has one.
fn each_record<'a>(
    core: &Core,
    segment: &'a Segment,
    check_crc: bool,
    mut take: impl FnMut(Record<'a>, Option<(u32, Unit)>) -> io::Result<()>,
) -> io::Result<()> {
    let (bytes, mut position) = (segment.region.bytes(), 0);
    loop {
        let offset = segment.base + position as u64;
        match walk::entry_at(bytes, segment.base, position, check_crc) {
            walk::Entry::Record(record, len) => {
                let entry = dispatch::entry_of(&core.options, &record).map(|(id, tags_code)| {
                    let size = len as u32;
                    let unit = Unit {
                        offset,
                        size,
                        tags_code,
                    };
                    (id, unit)
                });
                take(record, entry)?;
                position += len;
            }
            walk::Entry::Filler => return Ok(()),
            walk::Entry::End => return Err(invalid("the copy has no valid record", offset)),
        }
    }
}

fn find_runs<'a>(core: &Core, segment: &'a Segment) -> io::Result<Runs<'a>> {
    let mut runs = Runs::default();
    each_record(core, segment, true, |record, entry| {
        let Some((id, unit)) = entry else {
            return Ok(());
        };
        let index = record.queue_offset as u64;
        let run = runs.get_mut(&(record.topic, id));
        let deleted_below = run.as_ref().map_or(0, |run| run.end);
        if let Some(run) = run.filter(|run| run.last_index < index) {
            (run.last_index, run.end) = (index, unit.end());
            return Ok(());
        }
        let run = Run {
            first: (index, unit),
            last_index: index,
            end: unit.end(),
            deleted_below,
            queue: None,
            waiting: Vec::new(),
            next: index,
        };
        runs.insert((record.topic, id), run);
        Ok(())
    })?;
    Ok(runs)
}

fn adopt(core: &Core, path: &Path, base: u64, end_of: impl Fn(&str, u32) -> u64) -> io::Result<()> {
    let len = core.chain.segment_bytes();
    let copy = Segment::open_read_only(path, base, len)?;
    let mut runs = find_runs(core, &copy)?;
    // Keeps truncation, expiry and repairs out.
    let mut rounds = core.rounds.lock();
    if let Some(refusal) = core.refusal_but(!(POISONED | SHUT_DOWN | UNUSABLE)) {
        return Err(io::Error::other(refusal.to_string()));
    }
    if core.chain.min() != copy.end() {
        return Err(invalid("the log no longer begins", copy.end()));
    }
    for ((topic, id), run) in &mut runs {
        run.queue = queue_of(core, (topic, *id), run, end_of(topic, *id))?;
    }
    note_deletions(core, &runs)?;
    write_entries(core, &copy, &mut runs)?;
    let place = core.chain.dir().join(file_name(base));
    let segment = Segment::open(path, base, len, len, core.options.log_way())?;
    fs::rename(path, &place)?;
    core.chain.push_front(Arc::new(segment.moved_to(place)));
    File::open(core.chain.dir())?.sync_all()?;
    for run in runs.values() {
        // Readers have kept each queue's first index at the old start of the log until now.
        if let Some(queue) = &run.queue {
            let files = &core.table.files;
            core.table.with_io(|| queue.replace(files, &[run.first]))?;
        }
    }
    restore_indexes(core, &copy)?;
    upkeep::write_queues_in(core, &mut rounds)
}

/// The queue that `run` leads up to; `None` if its topic was deleted. `end` is the peer's end of the queue.
fn queue_of(
    core: &Core,
    (topic, id): (&str, u32),
    run: &Run,
    end: u64,
) -> io::Result<Option<Arc<Queue>>> {
    let (table, deleted_below) = (&core.table, core.tombstones.lock().below(topic));
    if run.last_index >= end || run.first.1.offset < deleted_below {
        return Ok(None);
    }
    let Some(queue) = table.of_record(topic, id) else {
        return Ok(None);
    };
    if queue.last_offset().is_none() {
        // No message may get an index meanwhile.
        let _appender = core.appender.lock();
        table.with_io(|| queue.begin_at(&table.files, end))?;
    }
    let first = queue.min(&table.files, core.chain.min())?;
    Ok((run.last_index < first).then_some(queue))
}

/// Keeps a later rebuild of the queues from bringing back the deleted topics that the file has records of.
fn note_deletions(core: &Core, runs: &Runs<'_>) -> io::Result<()> {
    // By topic: the end of its last deleted record, and the start of its first living one.
    let mut topics: FxHashMap<&str, (u64, u64)> = FxHashMap::default();
    for ((topic, _), run) in runs {
        let (deleted, living) = topics.entry(topic).or_insert((0, u64::MAX));
        if run.queue.is_some() {
            *deleted = run.deleted_below.max(*deleted);
            *living = run.first.1.offset.min(*living);
        } else {
            *deleted = run.end.max(*deleted);
        }
    }
    let mut tombstones = core.tombstones.lock();
    for (topic, (deleted, living)) in topics {
        let is_new = tombstones.below(topic) < deleted && deleted <= living;
        if is_new && rmq_types::TopicName::check(topic).is_ok() {
            tombstones.add(topic, deleted)?;
        }
    }
    Ok(())
}

fn write_entries<'a>(core: &Core, copy: &'a Segment, runs: &mut Runs<'a>) -> io::Result<()> {
    let mut waiting = 0;
    each_record(core, copy, false, |record, entry| {
        let Some((id, unit)) = entry else {
            return Ok(());
        };
        let run = runs.get_mut(&(record.topic, id));
        let Some(run) = run.filter(|run| run.queue.is_some() && unit.offset >= run.first.1.offset)
        else {
            return Ok(());
        };
        let index = record.queue_offset as u64;
        if index - run.next <= BLANKS_MAX {
            // The messages of a discarded range keep their indexes.
            let blanks = (run.next..index).map(|index| (index, Unit::BLANK));
            run.waiting.extend(blanks);
        }
        run.waiting.push((index, unit));
        run.next = index + 1;
        waiting += 1;
        if waiting % BATCH == 0 {
            write_waiting(core, runs)?;
        }
        Ok(())
    })?;
    write_waiting(core, runs)?;
    core.disk.before(DiskAction::SyncQueue)?;
    crate::platform::sync_tree(core.table.files.dir())
}

fn write_waiting(core: &Core, runs: &mut Runs<'_>) -> io::Result<()> {
    let files = &core.table.files;
    for run in runs.values_mut() {
        let units = std::mem::take(&mut run.waiting);
        let Some((queue, (first, _))) = run.queue.as_ref().zip(units.first()) else {
            continue;
        };
        core.table.with_io(|| {
            let file_start = first - first % files.file_units();
            if !queue.is_gone() && files.unit(queue.name(), file_start)?.is_none() {
                files.fill_before(queue.name(), *first)?;
            }
            queue.replace(files, &units)
        })?;
    }
    Ok(())
}

/// Has the key index begin again at the first record whose keys it lacks, and that of light queues rebuilt if it
/// lacks one.
fn restore_indexes(core: &Core, copy: &Segment) -> io::Result<()> {
    let (mut records, mut light) = (Vec::new(), Verifier::new(core));
    each_record(core, copy, false, |record, _| {
        light.check(&record);
        records.push(record);
        if records.len() == BATCH {
            core.index.restore(records.iter())?;
            records.clear();
        }
        Ok(())
    })?;
    core.index.restore(records.iter())
}
