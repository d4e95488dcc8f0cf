//! Opening a folder: where the log ends, and queues that agree with it.
//!
//! The checkpoint says below which offset queue entries are on the disk. From there the log is walked,
//! each record checked, each missing entry made again. A bad record is kept as damage or ends the log
//! ([`crate::extent`]); the rest is then zeroed, so that a stale record can never follow a new one.
//! Queue files are only probed for their
//! last trusted entry. If a queue turns out to lack more (its folder or a file was lost), the walk
//! starts again further back. **Invariant:** afterwards every queue is dense and unique and names only
//! records that are in the log, and everything is on the disk, except queue entries for which it has no
//! room: those wait in memory, and the checkpoint with them.

mod finish;
mod queues;

use std::{fs, io, ops::Range, sync::Arc};

use rmq_protocol::message::{Record, record::RECORD_BYTES_MIN};
use rmq_types::CommitLogOffset;
use rustc_hash::FxHashMap;

use crate::{
    boot,
    checkpoint::{Checkpoint, Inventory},
    core::Parts,
    cut, dispatch,
    error::OpenError,
    extent::{self, Evidence, LogEnd},
    folder::{Folder, Tombstones},
    index::Index,
    integrity::{
        PENDING_MAX,
        check::{Checked, Checker, Framed, View},
        damage::{Damage, Ranges},
        sums::{Pending, Sums},
    },
    light::Change,
    log::{self, Segment, walk},
    options::{RecoveryProgress, StoreListener, StoreOptions},
    queue::{Queue, Replayed, files::Files, table::Table, unit::Unit},
    storage::{Disk, DiskAction, is_full},
    tails::Tails,
};

/// Entries made in memory before they are written.
const ADDED_MAX: usize = 2_000_000;
/// Progress is told four times for each file of the log, but after no fewer bytes than these.
const PROGRESS_BYTES_MIN: u64 = 1024 * 1024;

/// What opening found and did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// The last owner shut down in order.
    pub clean: bool,
    /// First byte of the log.
    pub log_min: u64,
    /// Behind its last record.
    pub log_end: u64,
    /// Bytes of log walked.
    pub scanned_bytes: u64,
    /// Records walked.
    pub records: u64,
    /// Queue entries made again.
    pub rebuilt_entries: u64,
    /// Bytes behind the last good record that were not zero ended the log early.
    pub torn_tail: bool,
    /// Ranges of the log that hold no sound record and were kept.
    pub damaged: Vec<(u64, u64)>,
    /// Ranges that the log had and this start found missing. An empty range is a loss of unknown size.
    pub lost: Vec<(u64, u64)>,
    /// Topics with queues.
    pub topics: usize,
    /// Queues.
    pub queues: usize,
    /// Clients could read the log below this when the checkpoint was last written; not behind the end.
    pub confirmed: CommitLogOffset,
    /// The host went down or the volume was mounted again while the store wrote without waiting for its
    /// disk, or the log has lost bytes: acknowledged messages may be missing. Stays so at later starts until
    /// [`MessageStore::set_whole`](crate::MessageStore::set_whole).
    pub may_lack_acknowledged: bool,
}

/// Recovers the folder.
pub(crate) fn recover(
    folder: &Folder,
    options: &StoreOptions,
    listener: &dyn StoreListener,
) -> Result<(Parts, RecoveryReport), OpenError> {
    let clean = !folder.was_aborted();
    folder.mark_open()?;
    let root = &folder.root;
    let cache = boot::PageCache::of(&folder.root, &folder.log);
    let last_run = boot::last_run(root, &cache, !clean);
    // After the marker: the sync of this file's folder keeps the marker too.
    let may_lack_acknowledged = boot::note(root, &cache, !clean, options.flush)
        .map_err(OpenError::io("write", root.join("boot")))?;
    let mut checkpoint =
        Checkpoint::load(root).map_err(OpenError::io("read", root.join("checkpoint")))?;
    let io = |source| OpenError::io("recover", root)(source);
    let mut report = RecoveryReport {
        clean,
        may_lack_acknowledged,
        ..RecoveryReport::default()
    };
    let missing = extent::missing_parts(&folder.log, &checkpoint, options.segment_bytes)?;
    for (base, part) in &missing {
        note_loss(&mut report, options, part.clone()).map_err(io)?;
        extent::restore_file(&folder.log, *base, options.segment_bytes).map_err(io)?;
    }
    let segments = map_log(folder, options, checkpoint.cut_to)?;
    let (tails, sums) = (Tails::load(root), Sums::new(root));
    let evidence = Evidence::gather(&checkpoint, tails.as_ref(), last_run, &segments, &sums);
    let evidence = evidence.map_err(io)?;
    sums.truncate(evidence.sums_below).map_err(io)?;
    checkpoint.cut_to = None;
    let files = Files::new(root.join("consumequeue"), options.queue_file_units);
    let mut recovery = Recovery {
        options,
        listener,
        segments,
        table: Table::new(files),
        tombstones: Tombstones::load(root),
        trusted: evidence.trusted,
        evidence,
        checker: Checker::new(&sums),
        damage: Ranges::default(),
        new_sums: Vec::new(),
        stale: Vec::new(),
        cut_queues: false,
        first_light_record: None,
        last_stored_at: checkpoint.log_time,
        report,
    };
    let own = checkpoint.inventory.is_some();
    let imported = own && checkpoint.light_from.is_some();
    recovery.load_queues(tails.as_ref(), imported).map_err(io)?;
    let mut from = recovery.start(tails.as_ref());
    if own && tails.is_none() {
        tracing::warn!("the file queuetails is missing: checking all queues against the whole log");
        from = 0;
    }
    from = from.min(missing.first().map_or(from, |(base, _)| *base));
    if own {
        recovery.load_damage();
    }
    let end = recovery.replay(from).map_err(io)?;
    if let Some(tails) = tails.filter(|tails| own && tails.log_end <= end) {
        recovery.keep_offsets(&tails).map_err(io)?;
    }
    recovery.finish(folder, checkpoint, end, &sums, io)
}

/// Maps the log files, after finishing a truncation that a crash interrupted.
fn map_log(
    folder: &Folder,
    options: &StoreOptions,
    cut_to: Option<u64>,
) -> Result<Vec<Arc<Segment>>, OpenError> {
    let bytes = options.segment_bytes;
    let mut found = log::list(&folder.log, bytes)?;
    if let Some(to) = cut_to {
        cut::finish(&folder.log, &mut found, to, bytes)
            .map_err(OpenError::io("truncate the log in", &folder.log))?;
    }
    let mut segments = Vec::with_capacity(found.len());
    for file in &found {
        let segment = Segment::open(&file.path, file.base, bytes, bytes, options.log_way())
            .map_err(OpenError::io("map", &file.path))?;
        segments.push(Arc::new(segment));
    }
    Ok(segments)
}

/// Durably records that the log has lost `range`, before recovery overwrites the evidence.
fn note_loss(
    report: &mut RecoveryReport,
    options: &StoreOptions,
    range: Range<u64>,
) -> io::Result<()> {
    tracing::error!(
        from = range.start,
        to = range.end,
        "the commit log has lost bytes: acknowledged messages may be missing from this broker"
    );
    report.lost.push((range.start, range.end));
    report.may_lack_acknowledged = true;
    boot::set_lacking(&options.root, options.flush, true)
}

struct Recovery<'a> {
    options: &'a StoreOptions,
    listener: &'a dyn StoreListener,
    segments: Vec<Arc<Segment>>,
    table: Table,
    tombstones: Tombstones,
    trusted: u64,
    evidence: Evidence,
    checker: Checker<'a>,
    damage: Ranges,
    /// Checksums for the sound records that were walked and had none.
    new_sums: Vec<Pending>,
    stale: Vec<Arc<Queue>>,
    cut_queues: bool,
    /// The first walked record that names a light queue.
    first_light_record: Option<u64>,
    last_stored_at: i64,
    report: RecoveryReport,
}

/// One walk over the log.
struct Pass {
    from: u64,
    first: bool,
    force: bool,
    /// Where queues that lack entries need the next walk to start.
    needed: Option<u64>,
    added: usize,
    reported: u64,
    /// By a queue's serial: a record that states index 0 behind other entries, until it is judged.
    doubted: FxHashMap<u64, (Arc<Queue>, Unit)>,
}

impl Recovery<'_> {
    fn log_min(&self) -> u64 {
        self.segments.first().map_or(0, |segment| segment.base)
    }

    /// Where the first walk must start so that queues which lost files are whole again.
    fn start(&self, tails: Option<&Tails>) -> u64 {
        let mut from = self.trusted;
        let Some(tails) = tails.filter(|tails| tails.log_end <= self.trusted) else {
            return from;
        };
        for tail in &tails.queues {
            let deleted_below = self.tombstones.below(&tail.topic);
            let queue = self.table.get(&tail.topic, tail.id);
            if deleted_below < tails.log_end
                && queue.as_ref().map_or(0, |queue| queue.next()) < tail.next
            {
                tracing::warn!(
                    topic = &*tail.topic,
                    queue = tail.id,
                    "queue files are missing: rebuilding from the log"
                );
                let last = queue.and_then(|queue| queue.last_offset());
                from = from.min(self.record_start(last.unwrap_or(0).max(deleted_below)));
            }
        }
        from
    }

    /// `offset` if a record starts there, or else the start of its file: a queue entry may be damaged.
    fn record_start(&self, offset: u64) -> u64 {
        let Some(segment) = self.segment_of(offset) else {
            return self.log_min();
        };
        match walk::entry_at(View::of(&segment).at(offset), offset, 0, false) {
            walk::Entry::End => segment.base,
            _ => offset,
        }
    }

    /// Takes over the damage that was known, unless checksums prove that it is gone.
    fn load_damage(&mut self) {
        for range in Damage::load(&self.options.root) {
            let Some(segment) = self.segment_of(range.start) else {
                continue;
            };
            let (mut at, end) = (range.start, range.end.min(segment.end()));
            while at < end {
                at = match self.checker.check(View::of(&segment), at) {
                    Checked::Sound(framed) if framed.summed => framed.range().end,
                    Checked::Filler => end,
                    _ => break,
                };
            }
            self.note_damage(at..end);
        }
    }

    /// Keeps queues from giving out an offset again whose record is damaged or has expired.
    fn keep_offsets(&mut self, tails: &Tails) -> io::Result<()> {
        for tail in &tails.queues {
            let known = self.table.get(&tail.topic, tail.id);
            let last = known.as_ref().and_then(|queue| queue.last_offset());
            let short = known.map_or(0, |queue| queue.next()) < tail.next;
            // A topic that was deleted since counts from 0 again.
            if !short || self.tombstones.below(&tail.topic) > 0 || last >= Some(tails.log_end) {
                continue;
            }
            let Some(queue) = self.table.of_record(&tail.topic, tail.id) else {
                continue;
            };
            self.bridge_damage(&queue, tail.next, tails.log_end);
            if queue.next() < tail.next && last < Some(self.log_min()) && self.log_min() > 0 {
                queue.restart(&self.table.files, tail.next - 1)?;
            }
            queue.fill_until(tail.next, Unit::BLANK);
            self.cut_queues = true;
        }
        Ok(())
    }

    /// Gives the entries below index `next` placeholders, if damage between the queue's last record and
    /// offset `before` can account for them.
    fn bridge_damage(&self, queue: &Queue, next: u64, before: u64) {
        let between = queue.last_offset().map_or(0, |last| last + 1)..before;
        let parts = self.damage.within(between.clone());
        let room = parts.map(|part| part.end - part.start).sum::<u64>() / RECORD_BYTES_MIN as u64;
        if next.saturating_sub(queue.next()) <= room
            && let Some(placeholder) = self.damage.placeholder(between)
        {
            queue.fill_until(next, placeholder);
        }
    }

    /// Walks from `from` until every queue is whole; gives the end of the log.
    fn replay(&mut self, from: u64) -> io::Result<u64> {
        let mut from = from.max(self.log_min());
        let mut end = None;
        for force in [false, false, true] {
            let mut pass = Pass {
                from,
                first: end.is_none(),
                force,
                needed: None,
                added: 0,
                reported: from,
                doubted: FxHashMap::default(),
            };
            let reached = self.walk(&mut pass, end)?;
            for (queue, unit) in std::mem::take(&mut pass.doubted).into_values() {
                self.judge(&mut pass, &queue, unit, None)?;
            }
            end = Some(end.unwrap_or(reached));
            match pass.needed {
                None => break,
                Some(needed) => from = self.record_start(needed),
            }
        }
        Ok(end.unwrap_or(from))
    }

    fn walk(&mut self, pass: &mut Pass, end: Option<u64>) -> io::Result<u64> {
        let mut at = pass.from;
        let total = self.segments.last().map_or(at, |last| last.end());
        while at < end.unwrap_or(total) {
            let Some(segment) = self.segment_of(at) else {
                break;
            };
            self.checker.bodies = at < self.trusted || self.options.check_crc_on_recover;
            match self.checker.check(View::of(&segment), at) {
                Checked::Sound(framed) => {
                    self.take(pass, &framed.record, at, framed.bytes.len())?;
                    if pass.first && !framed.summed && self.new_sums.len() < PENDING_MAX {
                        self.new_sums.push((at, framed.sum));
                    }
                    at = framed.range().end;
                }
                Checked::Filler => {
                    segment.region.release(0, segment.region.len());
                    at = segment.end();
                }
                bad => match self.pass_damage(pass, &segment, at, &bad)? {
                    Some(next) => at = next,
                    None => break,
                },
            }
            if pass.first {
                self.progress(pass, at, total);
            }
        }
        if pass.first {
            self.report.scanned_bytes = at - pass.from;
        }
        Ok(at)
    }

    fn segment_of(&self, offset: u64) -> Option<Arc<Segment>> {
        let index = offset.checked_sub(self.log_min())? / self.options.segment_bytes;
        self.segments.get(index as usize).cloned()
    }

    /// Handles the bad record at `at` and returns where the log goes on, or `None` if it ends there.
    fn pass_damage(
        &mut self,
        pass: &mut Pass,
        segment: &Segment,
        at: u64,
        bad: &Checked<'_>,
    ) -> io::Result<Option<u64>> {
        let (checker, found) = (&mut self.checker, (at, bad.end()));
        let (segments, time) = (&self.segments, self.last_stored_at);
        let next = match self
            .evidence
            .resume(checker, segments, segment, found, time)
        {
            Ok(next) => next,
            Err(end) => {
                let mut rest = View::of(segment).at(at).iter().take(4096);
                self.report.torn_tail |= pass.first && rest.any(|byte| *byte != 0);
                if let LogEnd::Hole { resumes } = end {
                    // It may be damage after all, and the records after it acknowledged.
                    note_loss(&mut self.report, self.options, at..resumes)?;
                }
                return Ok(None);
            }
        };
        match bad {
            Checked::BadBody(framed) => self.take(pass, &framed.record, at, framed.bytes.len())?,
            Checked::BadHeader(framed) if self.continues_queue(framed) => {
                self.take(pass, &framed.record, at, framed.bytes.len())?;
            }
            _ => {}
        }
        self.note_damage(at..next);
        Ok(Some(next))
    }

    /// Whether a record with a damaged header states exactly the next index of an existing queue, which
    /// a damaged field is unlikely to do.
    fn continues_queue(&self, framed: &Framed<'_>) -> bool {
        let record = &framed.record;
        let queue = self.table.get(record.topic, record.queue_id as u32);
        queue.is_some_and(|queue| queue.next() == record.queue_offset as u64)
    }

    fn note_damage(&mut self, range: Range<u64>) {
        if let Some(segment) = self.segment_of(range.start) {
            self.damage.add(range, segment.base..segment.end());
        }
    }

    fn progress(&mut self, pass: &mut Pass, at: u64, total: u64) {
        if at - pass.reported >= (self.options.segment_bytes / 4).max(PROGRESS_BYTES_MIN) {
            pass.reported = at;
            self.listener.progress(RecoveryProgress {
                scanned_bytes: at - pass.from,
                total_bytes: total - pass.from,
            });
        }
    }

    fn take(
        &mut self,
        pass: &mut Pass,
        record: &Record<'_>,
        at: u64,
        len: usize,
    ) -> io::Result<()> {
        if pass.first {
            self.report.records += 1;
            self.last_stored_at = record.stored_at;
        }
        if self.first_light_record.is_none_or(|first| at < first) && Change::of(record).is_some() {
            self.first_light_record = Some(at);
        }
        let Some((id, tags_code)) = dispatch::entry_of(self.options, record) else {
            return Ok(());
        };
        let deleted_below = self.tombstones.below(record.topic);
        if at < deleted_below {
            return Ok(());
        }
        let Some(queue) = self.table.of_record(record.topic, id) else {
            return Ok(());
        };
        let index = record.queue_offset as u64;
        let unit = Unit {
            offset: at,
            size: len as u32,
            tags_code,
        };
        let serial = queue.name().serial;
        if let Some((_, doubted)) = pass.doubted.remove(&serial) {
            self.judge(pass, &queue, doubted, Some(index))?;
        }
        let undeleted = deleted_below..at;
        if index == 0
            && queue
                .last_offset()
                .is_some_and(|last| undeleted.contains(&last))
        {
            pass.doubted.insert(serial, (queue, unit));
            return Ok(());
        }
        self.enter(pass, &queue, index, unit)
    }

    /// A record states index 0 behind other entries, and no deletion is noted between them. Either its
    /// topic was made again (Java notes no deletions, and a replica may hear of one late), or the field is
    /// damaged, which no CRC covers. The index of the queue's next record tells: it goes on from the one
    /// or from the other. Without such a record the queue's files do, which a deletion would have taken.
    fn judge(
        &mut self,
        pass: &mut Pass,
        queue: &Queue,
        unit: Unit,
        follower: Option<u64>,
    ) -> io::Result<()> {
        let made_again = match follower {
            Some(index) => index <= 1 || index < queue.next(),
            None => !queue.had_files(),
        };
        if made_again {
            return self.enter(pass, queue, 0, unit);
        }
        self.note_damage(unit.offset..unit.end());
        Ok(())
    }

    fn enter(&mut self, pass: &mut Pass, queue: &Queue, index: u64, unit: Unit) -> io::Result<()> {
        let walked_since_last = pass.from <= queue.last_offset().unwrap_or(0).max(self.log_min());
        if index > queue.next() && walked_since_last {
            self.bridge_damage(queue, index, unit.offset);
        }
        let lacks_start = queue.last_offset().is_none()
            && index > queue.next()
            && pass.from > self.log_min()
            && !pass.force;
        let replayed = if lacks_start {
            Replayed::Gap
        } else {
            queue.replay(&self.table.files, index, unit, pass.force)?
        };
        match replayed {
            Replayed::Known => {}
            Replayed::Added => {
                self.report.rebuilt_entries += 1;
                pass.added += 1;
                if pass.added >= ADDED_MAX {
                    pass.added = 0;
                    self.write_queues()?;
                }
            }
            Replayed::Gap => {
                let from = queue.last_offset().unwrap_or(0);
                pass.needed = Some(pass.needed.map_or(from, |needed| needed.min(from)));
            }
        }
        Ok(())
    }

    fn write_queues(&self) -> io::Result<()> {
        let disk = Disk(self.options.faults.clone());
        for queue in self.unwritten() {
            disk.before(DiskAction::WriteQueue)?;
            queue.flush(&self.table.files, u64::MAX)?;
        }
        Ok(())
    }

    /// Queues with entries that are in memory only.
    fn unwritten(&self) -> Vec<Arc<Queue>> {
        let mut queues = self.table.all();
        queues.retain(|queue| queue.has_tail());
        queues
    }

    /// Writes the entries that were made again; `false` if some must wait for room. They may if the
    /// checkpoint, left as it is, makes the next start walk the same log.
    fn write_queues_if_room(&self, checkpoint: &Checkpoint, end: u64) -> io::Result<bool> {
        let may_wait = checkpoint.queues_below == Some(self.trusted) && self.trusted <= end;
        match self.write_queues() {
            Err(error) if may_wait && is_full(&error) => {
                tracing::warn!(%error, "the disk is full or has no free inodes; keeping consume queue entries in memory");
                Ok(false)
            }
            written => written.map(|()| true),
        }
    }

    /// Opens the index and records what is on the disk now; `written` says whether all queue entries are.
    fn save_checkpoint(
        &self,
        folder: &Folder,
        checkpoint: &mut Checkpoint,
        end: u64,
        written: bool,
    ) -> io::Result<Index> {
        let (root, log_min) = (&folder.root, self.log_min());
        let index = Index::open(
            root,
            self.options,
            self.report.clean,
            checkpoint,
            log_min..end,
        )?;
        index.checkpoint(checkpoint);
        checkpoint.inventory = Some(Inventory {
            log_min,
            file_bytes: self.options.segment_bytes,
            index_entries: index.synced_entries(),
        });
        checkpoint.save(root)?;
        if written {
            Tails::of(&self.table, log_min..end).save_if_room(root)?;
        } else {
            // The old hint may be all that tells of lost files.
            Tails::forget_behind(root, end)?;
        }
        Ok(index)
    }

    /// Forces what the walk looked at or made to the disk: it may have been in memory only.
    fn force_to_disk(&self, log: &[Arc<Segment>], folder: &Folder, end: u64) -> io::Result<()> {
        let disk = Disk(self.options.faults.clone());
        for segment in log.iter().filter(|segment| segment.end() > self.trusted) {
            segment.region.release(0, segment.region.len());
            let from = self.trusted.max(segment.base) - segment.base;
            let upto = end.min(segment.end()).saturating_sub(segment.base);
            if upto > from {
                segment.region.sync(from as usize, (upto - from) as usize)?;
                disk.log_synced(segment.base + from, segment.base + upto);
            }
        }
        // After a crash, entries that the walk found in files may never have come to the disk either.
        let doubtful = !self.report.clean && self.report.records > 0;
        if doubtful || self.report.rebuilt_entries > 0 || self.cut_queues {
            crate::platform::sync_tree(&folder.root)?;
            disk.all_synced();
        }
        Ok(())
    }

    /// Deletes files behind the end, zeroes the rest of the last one and maps it for writing.
    fn cut_log(&mut self, folder: &Folder, end: u64) -> io::Result<Vec<Arc<Segment>>> {
        let bytes = self.options.segment_bytes;
        let mut kept = Vec::new();
        let mut current = None;
        for segment in std::mem::take(&mut self.segments) {
            if segment.end() <= end {
                kept.push(segment);
            } else if segment.base <= end {
                current = Some((segment.path.clone(), segment.base));
            } else {
                fs::remove_file(&segment.path)?;
            }
        }
        let last = match current {
            Some((path, base)) => {
                log::zero_from(&path, end - base, bytes)?;
                Segment::open(&path, base, bytes, end - base, self.options.log_way())?
            }
            None => Segment::create(&folder.log, end, bytes, self.options.log_way())?,
        };
        kept.push(Arc::new(last));
        self.segments.clone_from(&kept);
        Ok(kept)
    }
}
