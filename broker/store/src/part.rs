//! The log as bytes, for brokers that copy it: parts are read where a master sends, and appended where
//! a replica takes them.
//!
//! **Invariant:** what a replica has is byte for byte what its master has at the same offsets, fillers
//! included, and its queues are those that the master's records state. Only whole, sound records come
//! into a file; the beginning of one waits in memory for its rest, which is less than a file.

use std::sync::{Arc, atomic::Ordering};

use rmq_protocol::message::record;
use rmq_types::{CommitLogOffset, QueueOffset};

use crate::{
    append::Appender,
    core::{CLOSED, Core, OVER_LIMIT, UNBOUND},
    cut, dispatch,
    error::{AppendError, AppendPartError, ReadAtError},
    held::{self, Arrived, Target},
    integrity::{scan, sums::Sum},
    light::{self, Change},
    log::walk,
    mmap::RecordSlice,
    options::{Arrival, FlushMode},
    queue::unit::Unit,
};

/// Bytes that must stay free behind a record.
const FILLER_HEAD: usize = 8;
/// Memory for the beginning of a record that is kept for the next one.
const TORN_KEPT: usize = 64 * 1024;

/// The log as replicas see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBounds {
    /// First byte.
    pub min: CommitLogOffset,
    /// First byte of the newest file: where a replica may begin that wants no older messages.
    pub last_file: CommitLogOffset,
    /// Behind the last byte; inside a record where a master has sent part of one.
    pub end: CommitLogOffset,
    /// While a flush waits for more messages: where its batch begins.
    pub forming_batch: Option<CommitLogOffset>,
}

/// Bytes of the log; holds their file's mapping alive. Bytes that are not in memory are read from the
/// disk by whoever looks at them.
pub type LogPart = RecordSlice;

pub(crate) fn bounds(core: &Core) -> LogBounds {
    let end = core.received();
    let (first, last) = {
        let segments = core.chain.segments();
        let base = |segment: Option<&Arc<crate::log::Segment>>| segment.map_or(0, |one| one.base);
        (base(segments.first()), base(segments.last()))
    };
    LogBounds {
        min: CommitLogOffset::new(first),
        last_file: CommitLogOffset::new(last),
        end: CommitLogOffset::new(end),
        forming_batch: (core.batch.is_forming())
            .then(|| CommitLogOffset::new(core.durable.load(Ordering::Acquire))),
    }
}

/// Bytes from `from` on: at most `max`, of one file, none behind the last whole record.
pub(crate) fn read(core: &Core, from: u64, max: usize) -> Result<LogPart, ReadAtError> {
    let outside = ReadAtError::Outside(CommitLogOffset::new(from));
    let end = core.end();
    let left = end.checked_sub(from).ok_or(outside)?;
    let segment = core.chain.find(from).ok_or(outside)?;
    let mut len = left.min(segment.end() - from).min(max as u64);
    // A replica that keeps up asks for bytes that were written a moment ago, and costs no verification.
    let checkpointed = core.queues_durable.load(Ordering::Acquire);
    let old = from < checkpointed.max(core.integrity.fresh_from()) || left > crate::read::NEAR;
    if len > 0 && old {
        len = scan::sound_until(core, &segment, from..from + len)? - from;
    }
    let start = (from - segment.base) as usize;
    segment.region.slice(start, len as usize).ok_or(outside)
}

/// Appends the master's bytes at `at`.
pub(crate) fn append(core: &Core, at: u64, bytes: &[u8]) -> Result<(), AppendPartError> {
    // A limit on the disk's use is the master's to keep: what it took, its replicas take.
    if let Some(refusal) = core.refusal_but(OVER_LIMIT | CLOSED) {
        return Err(refusal.into());
    }
    if at != core.received() && core.received() == core.chain.min() {
        cut::begin_at(core, at)?;
    }
    let sync = core.options.flush == FlushMode::Sync;
    let mut appender = core.appender.lock();
    if let Some(refusal) = core.refusal_but(OVER_LIMIT | CLOSED) {
        return Err(refusal.into());
    }
    let start = appender.at();
    let end = start + appender.torn.len() as u64;
    if at != end {
        return Err(AppendPartError::NotAtEnd {
            at: CommitLogOffset::new(at),
            end: CommitLogOffset::new(end),
        });
    }
    let bounded = core.bound.load(Ordering::Relaxed) != UNBOUND;
    let mut taking = Taking {
        core,
        appender: &mut appender,
        arrived: (!bounded).then(Arrived::new),
    };
    let taken = taking.take(bytes);
    let mut arrived = taking.arrived.unwrap_or_default();
    if let Err(error) = appender.commit(core) {
        drop(appender);
        crate::notify::deliver(core);
        return Err(error.into());
    }
    if sync {
        appender.pending.append(&mut arrived);
    }
    let end = appender.at();
    let received = end + appender.torn.len() as u64;
    core.last_stored_at
        .store(appender.last_stored_at, Ordering::Relaxed);
    core.advance_end(end);
    core.received.store(received, Ordering::Release);
    drop(appender);
    core.appended(end);
    if bounded {
        held::appended(core, start);
    } else {
        held::tell(core, &arrived);
    }
    taken
}

/// One part on its way into the log.
struct Taking<'a> {
    core: &'a Core,
    appender: &'a mut Appender,
    /// Messages that may be read at once or after a flush; `None` while reads are bounded.
    arrived: Option<Arrived>,
}

impl Taking<'_> {
    fn take(&mut self, mut bytes: &[u8]) -> Result<(), AppendPartError> {
        while !bytes.is_empty() {
            if !self.appender.torn.is_empty() {
                bytes = self.complete(bytes)?;
                continue;
            }
            match self.size_of(bytes)? {
                Some(size) if size <= bytes.len() => {
                    let (whole, rest) = bytes.split_at(size);
                    self.whole(whole)?;
                    bytes = rest;
                }
                _ => {
                    self.appender.torn.extend_from_slice(bytes);
                    break;
                }
            }
        }
        Ok(())
    }

    /// Adds to the record that was begun; gives the bytes behind it.
    fn complete<'b>(&mut self, bytes: &'b [u8]) -> Result<&'b [u8], AppendPartError> {
        let size = self.size_of(&self.appender.torn)?;
        let missing = size.unwrap_or(8) - self.appender.torn.len();
        let (now, rest) = bytes.split_at(missing.min(bytes.len()));
        self.appender.torn.extend_from_slice(now);
        if size == Some(self.appender.torn.len()) {
            let mut torn = std::mem::take(&mut self.appender.torn);
            self.whole(&torn)?;
            torn.clear();
            torn.shrink_to(TORN_KEPT);
            self.appender.torn = torn;
        }
        Ok(rest)
    }

    /// Bytes of the record or filler that begins with `head`; `None` if there is too little of it.
    fn size_of(&self, head: &[u8]) -> Result<Option<usize>, AppendPartError> {
        let Some((size, magic)) = record::peek(head) else {
            return Ok(None);
        };
        let (size, left) = (
            usize::try_from(size).unwrap_or(0),
            self.appender.remaining(),
        );
        let fits = match magic {
            record::MAGIC_FILLER => size == left,
            record::MAGIC_V1 | record::MAGIC_V2 => {
                size >= record::RECORD_BYTES_MIN && size + FILLER_HEAD <= left
            }
            _ => false,
        };
        fits.then_some(Some(size)).ok_or_else(|| self.no_record())
    }

    fn no_record(&self) -> AppendPartError {
        AppendPartError::NoRecord(CommitLogOffset::new(self.appender.at()))
    }

    fn whole(&mut self, bytes: &[u8]) -> Result<(), AppendPartError> {
        let at = self.appender.at();
        let record = match walk::entry_at(bytes, at, 0, true) {
            walk::Entry::Record(record, len) if len == bytes.len() => record,
            walk::Entry::Filler => {
                let last = bytes.iter().rposition(|byte| *byte != 0);
                let filler = bytes.get(..=last.unwrap_or(0)).unwrap_or_default();
                return Ok(self.appender.roll(self.core, filler)?);
            }
            _ => return Err(self.no_record()),
        };
        self.appender.copy(self.core, bytes)?;
        self.appender.note_record(at, Sum::of(&record, bytes));
        self.appender.last_stored_at = record.stored_at;
        if let Some((id, tags_code)) = dispatch::entry_of(&self.core.options, &record) {
            let unit = Unit {
                offset: at,
                size: bytes.len() as u32,
                tags_code,
            };
            let index = record.queue_offset as u64;
            self.enter(record.topic, id, index, unit)?;
        }
        if let Some(change) = Change::of(&record) {
            let (core, place) = (self.core, (at..at + bytes.len() as u64, record.stored_at));
            light::dispatch(
                core,
                &core.light.index(),
                change,
                place,
                self.arrived.as_mut(),
            );
        }
        Ok(())
    }

    /// Adds the queue entry that a record states.
    fn enter(&mut self, topic: &str, id: u32, index: u64, unit: Unit) -> Result<(), AppendError> {
        let table = &self.core.table;
        let Some(mut queue) = table.of_record(topic, id) else {
            return Ok(());
        };
        if queue.is_gone() {
            // Its topic was deleted since it was looked up.
            queue = table.get_or_create(topic, id);
        }
        let follows = queue.begin().filter(|next| next.index() == index);
        let dirty = follows.map(|appending| appending.push(unit, self.appender.round));
        let dirty = if let Some(dirty) = dirty {
            dirty
        } else {
            // The queue begins here, or begins anew after its topic was deleted: rare, and as in recovery.
            let replayed = table.with_io(|| {
                // A record counts over the place at which its empty queue was told to begin.
                if queue.last_offset().is_none() && index < queue.next() {
                    queue.restart(&table.files, index)?;
                }
                queue.replay(&table.files, index, unit, true)
            });
            replayed.map_err(|error| {
                // The record is in the log: only recovery can give it its entry now.
                let reason = format!("cannot start a consume queue: {error}");
                self.core.poison(&reason);
                AppendError::Poisoned(reason)
            })?;
            true
        };
        if dirty {
            self.appender.dirty.push(Arc::clone(&queue));
        }
        self.appender.dirty_units += 1;
        if let Some(arrived) = &mut self.arrived {
            let arrival = Arrival {
                queue_offset: QueueOffset::new(index),
                tags_code: unit.tags_code,
            };
            arrived.push((Target::Queue(queue), arrival));
        }
        Ok(())
    }
}
