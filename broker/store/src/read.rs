//! Reading a queue (`DefaultMessageStore.getMessage`): the nine statuses and where to go on.
//!
//! **Invariant:** reads never create a queue, never wait for a writer's disk, and hand out nothing
//! above the confirm offset. Records are verified, unless the store is busy and this process appended them
//! recently and they are still in memory. The same holds for the tags code of a message that is skipped. The
//! caller's filters see tags codes and whole records.

use std::{
    io,
    ops::Range,
    sync::{Arc, atomic::Ordering},
    time::Instant,
};

use rmq_protocol::message::{Record, properties, record};

use rmq_types::{CommitLogOffset, Timestamp, system::SCHEDULE_TOPIC};

use crate::{
    any_queue::AnyQueue,
    core::Core,
    error::ReadAtError,
    health::Source,
    integrity::{
        check::{Checked, View},
        scan,
    },
    log::{self, Segment},
    mmap::RecordSlice,
    options::ReadLimits,
    queue::unit::Unit,
};

/// What to read.
#[derive(Clone, Copy)]
pub struct ReadRequest<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The queue.
    pub queue_id: u32,
    /// First index wanted; any number.
    pub offset: i64,
    /// Most messages.
    pub max_messages: usize,
    /// Most bytes; one message comes whatever its size.
    pub max_bytes: usize,
    /// Takes or leaves a message by its tags code. Called in the order of the queue, and for a few entries
    /// beyond the end of the read.
    pub filter: &'a dyn Fn(i64) -> bool,
}

impl std::fmt::Debug for ReadRequest<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "ReadRequest({}@{} from {})",
            self.topic, self.queue_id, self.offset
        )
    }
}

/// How a read went (`GetMessageStatus`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadStatus {
    /// There are messages.
    Found,
    /// The filter left nothing.
    NoMatchedMessage,
    /// The messages asked for were deleted from the log meanwhile.
    MessageWasRemoving,
    /// The queue's files cannot be read or rebuilt now; the next offset is the same.
    OffsetFoundNull,
    /// Beyond the end.
    OffsetOverflowBadly,
    /// Exactly at the end.
    OffsetOverflowOne,
    /// Below the first message.
    OffsetTooSmall,
    /// There is no such queue.
    NoMatchedLogicQueue,
    /// The queue never had a message.
    NoMessageInQueue,
    /// The next message is on the disk only, and the reader would not wait for it. Not of Java, whose
    /// readers have threads to wait with.
    NotInMemory,
    /// The message at `next` is damaged, and readers are [held](crate::MessageStore::hold_at_damage) until
    /// it is repaired. Not of Java.
    Damaged,
    /// The message at `next` has left the volume, and the caller is fetching it. The store itself says
    /// [`Self::OffsetTooSmall`]. Not of Java.
    Elsewhere,
}

impl ReadStatus {
    /// Java's name, which stands in remarks.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Found => "FOUND",
            Self::NoMatchedMessage => "NO_MATCHED_MESSAGE",
            Self::MessageWasRemoving => "MESSAGE_WAS_REMOVING",
            Self::OffsetFoundNull => "OFFSET_FOUND_NULL",
            Self::OffsetOverflowBadly => "OFFSET_OVERFLOW_BADLY",
            Self::OffsetOverflowOne => "OFFSET_OVERFLOW_ONE",
            Self::OffsetTooSmall => "OFFSET_TOO_SMALL",
            Self::NoMatchedLogicQueue => "NO_MATCHED_LOGIC_QUEUE",
            Self::NoMessageInQueue => "NO_MESSAGE_IN_QUEUE",
            Self::NotInMemory => "NOT_IN_MEMORY",
            Self::Damaged => "DAMAGED",
            Self::Elsewhere => "ELSEWHERE",
        }
    }
}

/// What came of a read.
#[derive(Clone, Debug)]
pub struct ReadOutcome {
    /// How it went.
    pub status: ReadStatus,
    /// Where to read next.
    pub next: i64,
    /// First index in the queue.
    pub min: i64,
    /// Behind the last index that may be read.
    pub max: i64,
    /// The records.
    pub messages: Vec<RecordSlice>,
    /// Queue index of each record.
    pub queue_offsets: Vec<i64>,
    /// Their bytes.
    pub bytes: usize,
    /// The reader is further behind than 40 % of memory.
    pub cold: bool,
}

impl ReadOutcome {
    /// One without messages.
    #[must_use]
    pub fn empty(status: ReadStatus, next: i64, min: i64, max: i64) -> Self {
        Self {
            status,
            next,
            min,
            max,
            messages: Vec::new(),
            queue_offsets: Vec::new(),
            bytes: 0,
            cold: false,
        }
    }
}

/// Entries fetched at a time; a `Selection` has one bit for each.
const CHUNK: u64 = 64;
/// Log so near to the end is taken to be in memory.
pub(crate) const NEAR: u64 = 64 * 1024 * 1024;
/// One page tells of so much log around it: disks read ahead, and memory is taken back, in larger parts.
const LOOKED_AT: u64 = 256 * 1024;

/// A read ends once its record filter has rejected this many bytes, so that it does not hold its thread.
const REJECTED_BYTES_MAX: usize = 1024 * 1024;

/// What the check of a skipped entry counts as, in bytes read.
const CHECK_COST: usize = 256;

/// How many entries ahead of a read the CPU cache is filled.
const PREFETCH_AHEAD: usize = 6;
/// Of a longer record, the CPU predicts the rest by itself.
const PREFETCH_BYTES_MAX: usize = 2048;

/// Selects messages by their encoded records.
pub type RecordFilter<'a> = &'a dyn Fn(&[u8]) -> bool;

/// Whether a read waits for log that is on the disk only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// It does.
    Waits,
    /// It ends before it, and before older log unless a long range of that is in memory.
    InMemory,
}

pub(crate) fn read(
    core: &Core,
    request: &ReadRequest<'_>,
    patience: Patience,
    selects: Option<RecordFilter<'_>>,
) -> ReadOutcome {
    let Some(queue) = AnyQueue::find(core, request.topic, request.queue_id, patience) else {
        return ReadOutcome::empty(ReadStatus::NoMatchedLogicQueue, 0, 0, 0);
    };
    let (mut outcome, broken) = read_queue(core, request, &queue, patience, selects);
    if !broken || !outcome.messages.is_empty() {
        return outcome;
    }
    if patience == Patience::InMemory {
        // Rebuilding the entry walks the log.
        outcome.status = ReadStatus::NotInMemory;
        return outcome;
    }
    if let Err(error) = queue.mend(core, outcome.next as u64) {
        core.health.fail(Source::Repair, &error);
    }
    let (mut outcome, broken) = read_queue(core, request, &queue, patience, selects);
    if broken && outcome.next == request.offset {
        outcome.status = ReadStatus::OffsetFoundNull;
    }
    outcome
}

/// The second value says that the read ended at a queue entry that does not lead to its record.
fn read_queue(
    core: &Core,
    request: &ReadRequest<'_>,
    queue: &AnyQueue<'_>,
    patience: Patience,
    selects: Option<RecordFilter<'_>>,
) -> (ReadOutcome, bool) {
    let limit = core.confirmed();
    let bounds = queue
        .end_below(core, limit)
        .and_then(|max| Ok((queue.min(core)?, max)));
    let (min, max) = match bounds {
        Ok((min, max)) => (min.min(max) as i64, max as i64),
        Err(error) => {
            let here = request.offset;
            let outcome = ReadOutcome::empty(status_after(core, &error), here, 0, here.max(0));
            return (outcome, false);
        }
    };
    let status = match request.offset {
        _ if max == 0 => Some((ReadStatus::NoMessageInQueue, 0)),
        offset if offset < min => Some((ReadStatus::OffsetTooSmall, min)),
        offset if offset == max => Some((ReadStatus::OffsetOverflowOne, offset)),
        offset if offset > max => Some((ReadStatus::OffsetOverflowBadly, max)),
        _ => None,
    };
    match status {
        Some((status, next)) => (ReadOutcome::empty(status, next, min, max), false),
        None => Scan::new(core, request, queue, (limit, patience), selects).run(min, max),
    }
}

/// The status of a read that could not get at a queue's entries.
fn status_after(core: &Core, error: &io::Error) -> ReadStatus {
    match error.kind() {
        io::ErrorKind::WouldBlock => return ReadStatus::NotInMemory,
        // The index of light queues is damaged and being rebuilt, which is no fault of the volume.
        io::ErrorKind::InvalidData => {}
        _ => core.health.fail(Source::Read, error),
    }
    ReadStatus::OffsetFoundNull
}

/// One walk over a queue's entries.
struct Scan<'a> {
    core: &'a Core,
    limits: ReadLimits,
    request: &'a ReadRequest<'a>,
    queue: &'a AnyQueue<'a>,
    limit: u64,
    log_end: u64,
    cold_bytes: u64,
    patience: Patience,
    selects: Option<RecordFilter<'a>>,
    rejected_bytes: usize,
    /// The part of the log that was last found in memory.
    cached_part: Option<u64>,
    segment: Option<Arc<Segment>>,
    outcome: ReadOutcome,
    verifier: scan::Scan<'a>,
    /// Records below this offset are verified.
    verify_below: u64,
    /// All others are too.
    verify_all: bool,
    /// Entries were passed whose records are deleted or damaged.
    removed: bool,
    /// It ended at an entry that must be rebuilt.
    broken: bool,
    /// The entries that were last compared with their checksum, and whether they matched.
    verified_entries: (Range<u64>, bool),
}

/// What the filter says of the entries of one chunk. It is asked once for each, in their order.
#[derive(Default)]
struct Selection {
    asked: usize,
    bits: u64,
}

impl Selection {
    #[inline]
    fn has(&mut self, units: &[Unit], position: usize, filter: &dyn Fn(i64) -> bool) -> bool {
        for unit in units.get(self.asked..=position).unwrap_or_default() {
            self.bits |= u64::from(filter(unit.tags_code)) << self.asked;
            self.asked += 1;
        }
        self.bits & (1 << position) != 0
    }
}

/// Why an entry yields no record.
enum Missing {
    Damaged,
    /// The record has expired, or the entry is wrong.
    Elsewhere,
}

impl<'a> Scan<'a> {
    fn new(
        core: &'a Core,
        request: &'a ReadRequest<'a>,
        queue: &'a AnyQueue<'a>,
        (limit, patience): (u64, Patience),
        selects: Option<RecordFilter<'a>>,
    ) -> Self {
        let verifier = scan::Scan::new(core);
        let cold_bytes = core.options.memory_bytes / 100 * 40;
        let cold_below = verifier.end.saturating_sub(cold_bytes);
        Self {
            core,
            limits: core.tuned.get().read_limits,
            request,
            queue,
            limit,
            log_end: verifier.end,
            cold_bytes,
            patience,
            selects,
            rejected_bytes: 0,
            cached_part: None,
            segment: None,
            outcome: ReadOutcome::empty(ReadStatus::NoMatchedMessage, request.offset, 0, 0),
            verifier,
            verify_below: core.integrity.fresh_from().max(cold_below),
            verify_all: core.integrity.has_allowance(),
            removed: false,
            broken: false,
            verified_entries: (0..0, false),
        }
    }

    fn run(mut self, min: i64, max: i64) -> (ReadOutcome, bool) {
        self.outcome.min = min;
        self.outcome.max = max;
        let units_max = (self.limits.filter_bytes / crate::queue::unit::UNIT)
            .max(self.request.max_messages) as u64;
        let start = self.request.offset as u64;
        let mut at = start;
        let mut units = Vec::with_capacity(CHUNK as usize);
        let chunk = match self.queue {
            AnyQueue::Own(_) => CHUNK,
            // Each entry is a read of its own. One more than is wanted ends the walk without another chunk.
            AnyQueue::Light(_) => {
                (self.request.max_messages as u64).clamp(CHUNK / 8, CHUNK - 1) + 1
            }
        };
        'chunks: while at < max as u64 && at - start < units_max {
            units.clear();
            let want = chunk.min(units_max - (at - start)).min(max as u64 - at);
            let read = self
                .queue
                .units(self.core, at, want, self.limit, &mut units);
            let failed = read.err().map(|error| status_after(self.core, &error));
            if units.is_empty() {
                // What a disk, or a want of open files, hides is not passed over.
                self.broken = failed.is_none();
                if at == start {
                    self.outcome.status = failed.unwrap_or(ReadStatus::OffsetFoundNull);
                }
                break;
            }
            let (mut selection, filter) = (Selection::default(), self.request.filter);
            let mut prefetched = 0;
            self.segment(units[0].offset);
            for (position, unit) in units.iter().enumerate() {
                let room = (self.request.max_messages).saturating_sub(self.outcome.messages.len());
                while prefetched < units.len().min(position + PREFETCH_AHEAD) {
                    if prefetched < position + room && selection.has(&units, prefetched, filter) {
                        self.prefetch(&units[prefetched]);
                    }
                    prefetched += 1;
                }
                if !self.take(unit, at, selection.has(&units, position, filter)) {
                    break 'chunks;
                }
                at += 1;
            }
        }
        self.outcome.next = at as i64;
        if self.verify_all {
            self.core
                .integrity
                .charge(self.outcome.bytes + self.rejected_bytes);
            // It refills the allowance.
            self.core.hasher.reached(u64::MAX);
        }
        if !self.outcome.messages.is_empty() {
            self.outcome.status = ReadStatus::Found;
        } else if self.removed && self.outcome.status == ReadStatus::NoMatchedMessage {
            self.outcome.status = ReadStatus::MessageWasRemoving;
        }
        (self.outcome, self.broken)
    }

    /// A read jumps from record to record, which the CPU cannot predict.
    fn prefetch(&self, unit: &Unit) {
        if let Some(segment) = &self.segment
            && (segment.base..segment.end()).contains(&unit.offset)
        {
            let (start, size) = ((unit.offset - segment.base) as usize, unit.size as usize);
            // A record filter reads both ends, and may reject the body.
            let head = match self.selects {
                Some(_) => record::RECORD_BYTES_MIN,
                None => PREFETCH_BYTES_MAX,
            };
            segment.region.prefetch(start, head.min(size));
            let tail = size.saturating_sub(head).min(log::walk::TAIL_BYTES);
            segment.region.prefetch(start + size - tail, tail);
        }
    }

    /// Looks at one entry; `false` if the answer is full before it.
    fn take(&mut self, unit: &Unit, index: u64, is_selected: bool) -> bool {
        if self.request.max_messages == 0 || self.rejected_bytes >= REJECTED_BYTES_MAX {
            return false;
        }
        let size = unit.size as usize;
        let behind = self.log_end.saturating_sub(unit.offset);
        if unit.is_blank() {
            return true;
        }
        if self.is_full(size, behind > self.cold_bytes) {
            return false;
        }
        // Before the filter: the tag of a damaged message may not be known.
        if self.core.integrity.damage.containing(unit.offset).is_some() {
            return self.passes_damage(unit);
        }
        if !is_selected && self.has_right_tag(unit, index) {
            return true;
        }
        if behind > NEAR && self.is_on_disk(unit) {
            self.core.cold.extend_to(unit.end());
            // Older pages leave memory first, and read-ahead brings back more than was asked for.
            self.verify_below = self.verify_below.max(self.log_end - NEAR);
            self.core.integrity.verify_below(self.log_end - NEAR);
            if self.patience == Patience::InMemory {
                self.outcome.status = ReadStatus::NotInMemory;
                return false;
            }
        }
        match self.record(unit, index) {
            Ok(record) if !is_selected => {
                self.rejected_bytes += size;
                self.broken = !has_tag_of(unit, &record, self.queue, index);
                !self.broken
            }
            Ok(record) if self.selects.is_some_and(|selects| !selects(&record)) => {
                self.rejected_bytes += size;
                true
            }
            Ok(record) => {
                self.outcome.bytes += size;
                self.outcome.messages.push(record);
                self.outcome.queue_offsets.push(index as i64);
                self.outcome.cold = behind > self.cold_bytes;
                true
            }
            Err(Missing::Damaged) => self.passes_damage(unit),
            Err(Missing::Elsewhere) => {
                let gone = match self.queue {
                    AnyQueue::Own(_) => self.queue.min(self.core).is_ok_and(|min| index < min),
                    AnyQueue::Light(_) => unit.offset < self.core.chain.min(),
                };
                self.removed |= gone;
                self.broken = !gone;
                gone
            }
        }
    }

    /// Whether the tags code of an entry can be believed without verifying its record or waiting for the disk.
    #[inline]
    fn has_right_tag(&mut self, unit: &Unit, index: u64) -> bool {
        if unit.offset >= self.verify_below && !self.verify_all {
            return true;
        }
        if !self.verified_entries.0.contains(&index) {
            self.verified_entries = match self.queue {
                AnyQueue::Own(queue) if *queue.topic != *SCHEDULE_TOPIC => {
                    self.rejected_bytes += if self.verify_all { CHECK_COST } else { 0 };
                    queue.verify_entries(&self.core.table.files, index)
                }
                // Delivery times are not hashes of tags, and each entry of a light queue has its own checksum.
                _ => (0..u64::MAX, true),
            };
        }
        self.verified_entries.1 || self.log_confirms_tag(unit, index)
    }

    fn log_confirms_tag(&mut self, unit: &Unit, index: u64) -> bool {
        let (queue, is_near) = (self.queue, self.log_end.saturating_sub(unit.offset) <= NEAR);
        self.rejected_bytes += CHECK_COST;
        self.segment(unit.offset).is_some_and(|segment| {
            (is_near
                || segment
                    .region
                    .is_cached((unit.offset - segment.base) as usize))
                && log::record_in(segment, unit.offset)
                    .is_ok_and(|record| has_tag_of(unit, &record, queue, index))
        })
    }

    /// Whether the reader goes on after a damaged message.
    fn passes_damage(&mut self, unit: &Unit) -> bool {
        let integrity = &self.core.integrity;
        let held = integrity.hold.load(Ordering::Acquire)
            && !integrity.damage.ranges().is_skipped(unit.offset);
        // After a repair or a truncation, what looked damaged may be sound.
        if held || !self.verifier.is_current() {
            self.outcome.status = ReadStatus::Damaged;
            return false;
        }
        self.removed = true;
        true
    }

    fn segment(&mut self, offset: u64) -> Option<&Arc<Segment>> {
        let holds = |segment: &Arc<Segment>| (segment.base..segment.end()).contains(&offset);
        if !self.segment.as_ref().is_some_and(holds) {
            self.segment = self.core.chain.find(offset);
        }
        self.segment.as_ref()
    }

    /// Whether the message counts as on the disk only. A reader that waits saves the probes of log that was so before.
    fn is_on_disk(&mut self, unit: &Unit) -> bool {
        let was_on_disk = self.core.cold.contains(unit.offset);
        if was_on_disk {
            // What has come back from the disk is verified, whoever fetched it.
            self.verify_below = self.verify_below.max(unit.end());
        }
        (was_on_disk && self.patience != Patience::InMemory) || !self.is_in_memory(unit)
    }

    /// Whether the message is in the page cache, or gone from the log.
    fn is_in_memory(&mut self, unit: &Unit) -> bool {
        let end = unit.offset.saturating_add(u64::from(unit.size));
        (unit.offset / LOOKED_AT..end.div_ceil(LOOKED_AT)).all(|part| {
            if self.cached_part == Some(part) {
                return true;
            }
            let (core, is_busy) = (self.core, !self.verify_all);
            let at = unit.offset.max(part * LOOKED_AT);
            let Some(segment) = self.segment(at) else {
                return true;
            };
            let probe = || {
                let is_cached_beyond = if core.cold.contains(at) {
                    crate::cold::is_cached_again(core, at)
                } else {
                    !crate::cold::is_cold_beyond(core, at)
                };
                is_cached_beyond && segment.region.is_cached((at - segment.base) as usize)
            };
            let cached = if is_busy {
                core.cold.is_cached(part, Instant::now(), probe)
            } else {
                probe()
            };
            if cached {
                self.cached_part = Some(part);
            }
            cached
        }) && self.has_checksum_in_memory(unit)
    }

    fn has_checksum_in_memory(&mut self, unit: &Unit) -> bool {
        if unit.offset >= self.verify_below {
            return true;
        }
        let base = self.segment(unit.offset).map(|segment| segment.base);
        base.is_none_or(|base| self.verifier.checker.slots.is_cached(base, unit.offset))
    }

    fn record(&mut self, unit: &Unit, index: u64) -> Result<RecordSlice, Missing> {
        self.segment(unit.offset);
        let segment = self.segment.as_ref().ok_or(Missing::Elsewhere)?;
        let slice = log::record_in(segment, unit.offset).map_err(|_| Missing::Elsewhere)?;
        if slice.len() != unit.size as usize {
            return Err(Missing::Elsewhere);
        }
        let recent = unit.offset >= self.verify_below && !self.verify_all;
        if recent && states_index(&slice, self.queue, index) {
            return Ok(slice);
        }
        match self.verifier.checker.check(View::of(segment), unit.offset) {
            Checked::Sound(framed) if self.queue.holds(&framed.record, index) => Ok(slice),
            Checked::Sound(_) | Checked::Filler => Err(Missing::Elsewhere),
            _ => {
                self.verifier.note(segment, unit.offset..unit.end());
                Err(Missing::Damaged)
            }
        }
    }

    fn is_full(&self, size: usize, cold: bool) -> bool {
        let (count, bytes) = (self.outcome.messages.len(), self.outcome.bytes);
        if count == 0 {
            return false;
        }
        let limits = &self.limits;
        let (most, most_bytes) = if cold {
            (limits.disk_messages, limits.disk_bytes)
        } else {
            (limits.memory_messages, limits.memory_bytes)
        };
        count >= self.request.max_messages.min(most)
            || bytes + size > self.request.max_bytes.min(most_bytes)
    }
}

/// The quick check that a recent record is message `index` of `queue`.
#[inline]
fn states_index(bytes: &[u8], queue: &AnyQueue<'_>, index: u64) -> bool {
    if let AnyQueue::Light(queue) = queue {
        return Record::decode(bytes).is_ok_and(|(record, _)| queue.holds(&record, index));
    }
    bytes.get(record::QUEUE_OFFSET_AT..record::QUEUE_OFFSET_AT + 8) == Some(&index.to_be_bytes())
}

/// Whether `bytes` are message `index` of `queue`, and have the tag that `unit` states.
fn has_tag_of(unit: &Unit, bytes: &[u8], queue: &AnyQueue<'_>, index: u64) -> bool {
    Record::decode(bytes).is_ok_and(|(record, _)| {
        queue.holds(&record, index) && properties::tags_code(record.properties) == unit.tags_code
    })
}

/// Which of the messages around a time is meant (`BoundaryType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Boundary {
    /// The first one stored at or after the time; behind the last if there is none.
    Lower,
    /// The last one stored at or before the time; the first if there is none.
    Upper,
}

/// Store time of the message at `index` of a queue.
pub(crate) fn time_of(core: &Core, queue: &AnyQueue<'_>, index: u64) -> Option<Timestamp> {
    let unit = queue.unit(core, index).ok().flatten()?;
    if unit.is_blank() {
        return None;
    }
    stored_at(core, unit.offset).ok()
}

/// Store time of the record at `offset`.
pub(crate) fn stored_at(core: &Core, offset: u64) -> Result<Timestamp, ReadAtError> {
    let none = ReadAtError::NoRecord(CommitLogOffset::new(offset));
    let slice = core.chain.record_at(offset)?;
    let record = Record::decode(&slice).map_err(|_| none)?.0;
    Ok(Timestamp::from_millis(record.stored_at))
}

/// Index in a queue for a time.
pub(crate) fn offset_by_time(
    core: &Core,
    queue: &AnyQueue<'_>,
    time: Timestamp,
    boundary: Boundary,
) -> u64 {
    let max = queue.visible(core, core.confirmed());
    let min = queue.min(core).unwrap_or(0).min(max);
    let before = |index: u64| {
        time_of(core, queue, index).is_none_or(|stored| match boundary {
            Boundary::Lower => stored < time,
            Boundary::Upper => stored <= time,
        })
    };
    let (mut low, mut high) = (min, max);
    while low < high {
        let middle = low + (high - low) / 2;
        if before(middle) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    match boundary {
        Boundary::Lower => low,
        Boundary::Upper => low.saturating_sub(1).max(min),
    }
}
