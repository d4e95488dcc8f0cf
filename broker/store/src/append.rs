//! The append path: one short critical section for a whole group of messages.
//!
//! Outside it: checks, CRCs, queue look-ups. Inside: offsets are assigned, records are encoded into
//! pages that were made ready before, queue tails grow. **Invariant:** a record is published before its
//! queue entry, so whoever finds an entry can read its record; and no allocation, system call or wait
//! happens per message, unless it names light queues. A full file or missing pages are met once per many messages, in [`make_room`].
//!
//! [`make_room`]: Appender::make_room

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use rmq_locks::MutexGuard;
use rmq_protocol::message::{body_crc, record, record::Record, sys_flag};
use rmq_types::{CommitLogOffset, QueueOffset, Timestamp, TopicName, limits};
use smallvec::SmallVec;

use crate::{
    core::{Core, NOT_APPENDING, POISONED, UNBOUND},
    error::AppendError,
    health::Source,
    held::{self, Arrived, Target},
    integrity::sums::{Pending, Sum},
    light::{self, Change},
    log::Segment,
    mmap::Writer,
    options::{Arrival, FlushMode},
    queue::{Queue, table::QUEUES_MAX, unit::Unit},
    recent_starts::RecentStarts,
    storage::{self, DiskAction},
};

/// Bytes that must stay free behind a record (`END_FILE_MIN_BLANK_LENGTH`).
const FILLER_HEAD: u64 = 8;
/// An append that has caught up with the preparer makes this part of what is made ahead, and all others
/// wait for it.
const CATCH_UP: u64 = 64;
/// Messages of a group whose bookkeeping needs no heap.
const GROUP: usize = 64;

/// A message to append.
#[derive(Clone, Copy, Debug)]
pub struct Append<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its queue.
    pub queue_id: u32,
    /// What its queue entry carries: the tag's hash, or a delivery time.
    pub tags_code: i64,
    /// The user's flag.
    pub flag: i32,
    /// System flag bits.
    pub sys_flag: i32,
    /// When the producer made it, ms.
    pub born_at: i64,
    /// Who made it.
    pub born_host: SocketAddr,
    /// How often it was handed back.
    pub reconsume_times: i32,
    /// Offset of its half message.
    pub prepared_transaction_offset: i64,
    /// Its body.
    pub body: &'a [u8],
    /// Its properties text.
    pub properties: &'a [u8],
}

/// Where a message went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Start of its record.
    pub offset: CommitLogOffset,
    /// Behind its record: on the disk once the durable offset is here.
    pub end: CommitLogOffset,
    /// Index in its queue.
    pub queue_offset: QueueOffset,
    /// Time in the record.
    pub stored_at: Timestamp,
    /// Bytes of the record.
    pub bytes: u32,
}

/// What only the holder of the append lock may touch.
#[derive(Debug)]
pub(crate) struct Appender {
    writer: Writer,
    segment: Arc<Segment>,
    /// Store time of the last record.
    pub(crate) last_stored_at: i64,
    /// Queues with new entries since the last round of queue writes.
    pub(crate) dirty: Vec<Arc<Queue>>,
    /// Number of the present round, from 1.
    pub(crate) round: u32,
    /// Entries made since then.
    pub(crate) dirty_units: usize,
    /// Messages that may be read once they are on the disk.
    pub(crate) pending: Arrived,
    /// The beginning of the next record, of which a master has sent no more yet. It is not in the file,
    /// so that a file never holds part of a record that will not come.
    pub(crate) torn: Vec<u8>,
    /// Checksums of the records appended since they were last written.
    pub(crate) sums: Vec<Pending>,
    pub(crate) recent_starts: RecentStarts,
    /// Room for properties to which the offsets of light queues are added.
    properties: Vec<u8>,
}

/// A message that passed its checks.
struct Ready {
    queue: Option<Arc<Queue>>,
    crc: i32,
    bytes: u64,
    may_be_light: bool,
}

impl Appender {
    pub(crate) fn new(segment: Arc<Segment>, writer: Writer, last_stored_at: i64) -> Self {
        Self {
            writer,
            segment,
            last_stored_at,
            dirty: Vec::new(),
            round: 1,
            dirty_units: 0,
            pending: Vec::new(),
            torn: Vec::new(),
            sums: Vec::new(),
            recent_starts: RecentStarts::default(),
            properties: Vec::new(),
        }
    }

    /// Writes in another file from now on: the log was cut or begins anew.
    pub(crate) fn go_on(
        &mut self,
        segment: Arc<Segment>,
        writer: Writer,
        stored_at: i64,
        torn: Vec<u8>,
    ) {
        self.segment = segment;
        self.writer = writer;
        self.last_stored_at = stored_at;
        self.torn = torn;
        self.recent_starts = RecentStarts::default();
    }

    /// Offset of the next record.
    pub(crate) fn at(&self) -> u64 {
        self.segment.base + self.writer.at() as u64
    }

    /// Sees to it that `bytes` and a filler can be written at once.
    fn make_room(&mut self, core: &Core, bytes: u64) -> Result<(), AppendError> {
        let remaining = self.writer.remaining();
        if bytes + FILLER_HEAD > remaining as u64 {
            let mut filler = [0; FILLER_HEAD as usize];
            filler[..4].copy_from_slice(&(remaining as i32).to_be_bytes());
            filler[4..].copy_from_slice(&record::MAGIC_FILLER.to_be_bytes());
            self.roll(core, &filler[..remaining.min(FILLER_HEAD as usize)])?;
        }
        self.make_ready(core, bytes)
    }

    /// Sees to it that `bytes` and a filler's head meet no missing page.
    pub(crate) fn make_ready(&mut self, core: &Core, bytes: u64) -> Result<(), AppendError> {
        let needed = self.writer.at() as u64 + bytes + FILLER_HEAD;
        if needed > self.segment.ready() {
            let ahead = needed.max(self.writer.at() as u64 + core.options.prepare_bytes / CATCH_UP);
            self.segment
                .prepare_for_append(self.writer.at() as u64, ahead, &core.disk)
                .map_err(|error| refused(core, &error))?;
        }
        Ok(())
    }

    /// Ends the file with a filler, of which the first bytes are given and the rest is zero, and goes
    /// on in the next one.
    pub(crate) fn roll(&mut self, core: &Core, filler: &[u8]) -> Result<(), AppendError> {
        let at = self.writer.at() as u64;
        self.segment
            .prepare_for_append(at, at + filler.len() as u64, &core.disk)
            .map_err(|error| refused(core, &error))?;
        let (next, writer) = core
            .next_segment(self.segment.end())
            .map_err(|error| refused(core, &error))?;
        if let Some(room) = self.writer.room(filler.len()) {
            room.copy_from_slice(filler);
        }
        self.writer.advance(self.writer.remaining());
        self.commit(core)?;
        core.advance_end(next.base);
        self.segment = next;
        self.writer = writer;
        core.preparer.ring();
        Ok(())
    }

    /// Bytes left in the file.
    pub(crate) fn remaining(&self) -> usize {
        self.writer.remaining()
    }

    /// Copies a whole record to the end of the log.
    pub(crate) fn copy(&mut self, core: &Core, record: &[u8]) -> Result<(), AppendError> {
        self.make_ready(core, record.len() as u64)?;
        let room = self
            .writer
            .room(record.len())
            .ok_or(AppendError::RecordTooLong {
                bytes: record.len(),
                segment: self.segment.len(),
            })?;
        room.copy_from_slice(record);
        self.writer.advance(record.len());
        Ok(())
    }

    /// Appends a message that may name light queues, with their offsets in its properties.
    fn append_light(
        &mut self,
        core: &Core,
        message: &Append<'_>,
        ready: &mut Ready,
        now: Timestamp,
    ) -> Result<Appended, AppendError> {
        let Some(change) = Change::parse(message.topic, message.sys_flag, message.properties)
        else {
            return self.append_one(core, message, ready, now);
        };
        let (index, mut room) = (core.light.index(), std::mem::take(&mut self.properties));
        let (change, properties) = if change.deletes {
            (change, message.properties)
        } else {
            change.with_offsets(message.properties, |name| index.next_of(name), &mut room)
        };
        ready.bytes = ready.bytes - message.properties.len() as u64 + properties.len() as u64;
        check_properties_fit(properties)?;
        check_record_fits(core, ready.bytes as usize)?;
        let appended = self.append_one(
            core,
            &Append {
                properties,
                ..*message
            },
            ready,
            now,
        )?;
        let record = appended.offset.get()..appended.end.get();
        let is_told = core.bound.load(Ordering::Relaxed) == UNBOUND;
        let arrived = is_told.then_some(&mut self.pending);
        light::dispatch(core, &index, change, (record, now.millis()), arrived);
        self.properties = room;
        Ok(appended)
    }

    fn append_one(
        &mut self,
        core: &Core,
        message: &Append<'_>,
        ready: &mut Ready,
        now: Timestamp,
    ) -> Result<Appended, AppendError> {
        self.make_room(core, ready.bytes)?;
        let offset = self.at();
        debug_assert!(
            self.writer.at() as u64 + ready.bytes <= self.segment.ready(),
            "a record is written to pages that are not allocated"
        );
        let mut record = record_of(core, message, (ready.crc, offset, now));
        let appended = Appended {
            offset: CommitLogOffset::new(offset),
            end: CommitLogOffset::new(offset + ready.bytes),
            queue_offset: QueueOffset::new(0),
            stored_at: now,
            bytes: ready.bytes as u32,
        };
        if !sys_flag::enters_queue(message.sys_flag) {
            self.write(&record, ready.bytes)?;
            return Ok(appended);
        }
        let queue = ready
            .queue
            .get_or_insert_with(|| core.table.get_or_create(message.topic, message.queue_id));
        // As recovery would: a delayed message is due by the time in its own record.
        let special = core.options.tags_code_of.as_ref();
        let tags_code = special
            .and_then(|code| code(&record))
            .unwrap_or(message.tags_code);
        let mut begun = queue.begin();
        if begun.is_none() {
            // Its topic was deleted since it was looked up.
            drop(begun);
            *queue = core.table.get_or_create(message.topic, message.queue_id);
            begun = queue.begin();
        }
        let Some(appending) = begun else {
            return Err(AppendError::TopicDeleted);
        };
        let index = appending.index();
        record.queue_offset = index as i64;
        self.write(&record, ready.bytes)?;
        let unit = Unit {
            offset,
            size: ready.bytes as u32,
            tags_code,
        };
        if appending.push(unit, self.round) {
            self.dirty.push(Arc::clone(queue));
        }
        self.dirty_units += 1;
        Ok(Appended {
            queue_offset: QueueOffset::new(index),
            ..appended
        })
    }

    /// Has the arrival of a message reported later: after its flush, or after a quiet append.
    fn defer_arrival(&mut self, message: &Append<'_>, ready: &Ready, appended: &Appended) {
        if let Some(queue) = &ready.queue
            && sys_flag::enters_queue(message.sys_flag)
        {
            let arrival = Arrival {
                queue_offset: appended.queue_offset,
                tags_code: message.tags_code,
            };
            let target = Target::Queue(Arc::clone(queue));
            self.pending.push((target, arrival));
        }
    }

    /// Lets readers see what was written. After an error nothing more is appended: queues may have
    /// entries of records that the log does not have, which no reader is given, since none is
    /// confirmed.
    pub(crate) fn commit(&mut self, core: &Core) -> Result<(), AppendError> {
        let committed = core
            .disk
            .before(DiskAction::WriteLog)
            .and_then(|()| self.writer.commit());
        committed.map_err(|error| {
            let reason = format!("commit log write failed: {error}");
            core.poison(&reason);
            AppendError::Poisoned(reason)
        })
    }

    /// Encodes into the room that was made.
    fn write(&mut self, record: &Record<'_>, bytes: u64) -> Result<(), AppendError> {
        let segment = self.segment.len();
        let too_long = AppendError::RecordTooLong {
            bytes: bytes as usize,
            segment,
        };
        let room = self.writer.room(bytes as usize).ok_or(too_long)?;
        record
            .encode_into(room)
            .map_err(|_| AppendError::RecordTooLong {
                bytes: bytes as usize,
                segment,
            })?;
        let sum = Sum::of(record, room);
        self.writer.advance(bytes as usize);
        self.note_record(record.physical_offset as u64, sum);
        Ok(())
    }

    /// Remembers where a new record starts, and queues its checksum for writing.
    pub(crate) fn note_record(&mut self, offset: u64, sum: Sum) {
        self.recent_starts.note(offset);
        if self.sums.len() < crate::integrity::PENDING_MAX {
            self.sums.push((offset, sum));
        }
    }
}

/// The record of a message at `offset` of the log; its queue offset is not known yet.
fn record_of<'a>(
    core: &Core,
    message: &Append<'a>,
    (body_crc, offset, now): (i32, u64, Timestamp),
) -> Record<'a> {
    Record {
        body_crc,
        queue_id: message.queue_id as i32,
        flag: message.flag,
        queue_offset: 0,
        physical_offset: offset as i64,
        sys_flag: message.sys_flag,
        born_at: message.born_at,
        born_host: message.born_host,
        stored_at: now.millis(),
        store_host: core.options.store_host,
        reconsume_times: message.reconsume_times,
        prepared_transaction_offset: message.prepared_transaction_offset,
        body: message.body,
        topic: message.topic,
        properties: message.properties,
    }
}

fn refused(core: &Core, error: &std::io::Error) -> AppendError {
    if storage::is_full(error) {
        core.note_full();
        AppendError::DiskFull
    } else {
        core.health.fail(Source::Log, error);
        AppendError::Allocate(error.to_string())
    }
}

fn check_properties_fit(properties: &[u8]) -> Result<(), AppendError> {
    let (bytes, max) = (properties.len(), limits::PROPERTIES_BYTES_MAX);
    if bytes > max {
        return Err(AppendError::PropertiesTooLong { bytes, max });
    }
    Ok(())
}

fn check_record_fits(core: &Core, bytes: usize) -> Result<(), AppendError> {
    let segment = core.chain.segment_bytes();
    if bytes as u64 + FILLER_HEAD > segment {
        return Err(AppendError::RecordTooLong { bytes, segment });
    }
    Ok(())
}

/// Checks one message and does what needs no lock.
fn check(
    core: &Core,
    message: &Append<'_>,
    last: Option<&Ready>,
    terms: Terms,
) -> Result<Ready, AppendError> {
    let max = core.options.message_bytes_max;
    if message.body.len() > max {
        return Err(AppendError::BodyTooLong {
            bytes: message.body.len(),
            max,
        });
    }
    check_properties_fit(message.properties)?;
    if message.properties.last() == Some(&0) {
        return Err(AppendError::PropertiesTorn);
    }
    if message.queue_id >= QUEUES_MAX {
        return Err(AppendError::QueueId(message.queue_id));
    }
    let same = last
        .and_then(|last| last.queue.as_ref())
        .filter(|queue| queue.id == message.queue_id && *queue.topic == *message.topic);
    let queue = match same {
        Some(queue) => Some(Arc::clone(queue)),
        None => core.table.get(message.topic, message.queue_id),
    };
    if queue.is_none() && !terms.is_own {
        TopicName::check(message.topic).map_err(AppendError::Topic)?;
    }
    let hosts = [message.born_host, core.options.store_host];
    let wide = hosts.iter().filter(|host| host.is_ipv6()).count() * 12;
    let version = usize::from(message.topic.len() > record::V1_TOPIC_BYTES_MAX);
    let bytes = record::RECORD_BYTES_MIN
        + wide
        + version
        + message.topic.len()
        + message.body.len()
        + message.properties.len();
    check_record_fits(core, bytes)?;
    Ok(Ready {
        queue,
        crc: body_crc(message.body),
        bytes: bytes as u64,
        may_be_light: light::may_name_queues(message.properties),
    })
}

/// Shows since when an append holds the lock, until it ends in whatever way.
struct UnderWay<'a> {
    core: &'a Core,
    began: Instant,
}

impl<'a> UnderWay<'a> {
    fn since(core: &'a Core, now: Timestamp) -> Self {
        core.appending_since.store(now.millis(), Ordering::Relaxed);
        Self {
            core,
            began: Instant::now(),
        }
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        let held = self.began.elapsed().as_nanos() as u64;
        self.core.append_nanos.fetch_add(held, Ordering::Relaxed);
        self.core
            .appending_since
            .store(NOT_APPENDING, Ordering::Relaxed);
    }
}

/// Takes the append lock, unless somebody keeps it for longer than `patience`. A free lock costs no look at
/// a clock.
fn take_turn(
    core: &Core,
    patience: Option<Duration>,
) -> Result<MutexGuard<'_, Appender>, AppendError> {
    let Some(waited) = patience else {
        return Ok(core.appender.lock());
    };
    let turn = core.appender.try_lock_for(waited);
    turn.ok_or(AppendError::Busy { waited })
}

/// How a group is appended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Terms {
    /// Refusals that do not count.
    pub(crate) passed_over: u8,
    /// The longest wait for the lock.
    pub(crate) patience: Option<Duration>,
    /// The records are the store's own, whose topic no caller may name.
    pub(crate) is_own: bool,
    /// The caller holds a lock that the listener may need, so the calls to the listener are only queued.
    pub(crate) is_quiet: bool,
}

/// Appends one message.
pub(crate) fn append_alone(
    core: &Core,
    terms: Terms,
    message: &Append<'_>,
) -> Result<Appended, AppendError> {
    let mut results = Vec::with_capacity(1);
    append(core, terms, std::slice::from_ref(message), &mut results);
    results.pop().unwrap_or(Err(AppendError::ShutDown))
}

/// Appends a group; `results` gets one answer per message, in order.
pub(crate) fn append(
    core: &Core,
    terms: Terms,
    group: &[Append<'_>],
    results: &mut Vec<Result<Appended, AppendError>>,
) {
    results.clear();
    results.reserve(group.len());
    if let Some(refusal) = core.refusal_of_message(terms.passed_over) {
        results.extend(group.iter().map(|_| Err(refusal.clone())));
        return;
    }
    let mut checked: SmallVec<[Result<Ready, AppendError>; GROUP]> = SmallVec::new();
    for message in group {
        let last = checked.last().and_then(|last| last.as_ref().ok());
        checked.push(check(core, message, last, terms));
    }
    let Some(mut written) = write_group(core, terms, group, &mut checked, results) else {
        if !terms.is_quiet && core.refuses(POISONED) {
            crate::notify::deliver(core);
        }
        return;
    };
    if terms.is_quiet {
        core.notifications.queue(|events| {
            events.has_appended = true;
            events.arrived.append(&mut written.deferred);
        });
        core.wake_threads_at(written.end);
        return;
    }
    core.appended(written.end);
    if written.is_bounded {
        held::appended(core, written.start);
    } else if core.options.flush != FlushMode::Sync {
        tell_arrivals(core, group, results);
        held::tell(core, &written.deferred);
    }
}

/// A group that is in the log, and of which the listener has not heard yet.
struct Written {
    start: u64,
    end: u64,
    /// Reads were bounded, so the arrivals are reported when the bound passes them.
    is_bounded: bool,
    /// The arrivals that the group's results do not show: those in light queues, and those of a quiet append.
    deferred: Arrived,
}

/// The part of [`append`] that holds the appender's lock. Returns `None` if the whole group has failed.
fn write_group(
    core: &Core,
    terms: Terms,
    group: &[Append<'_>],
    checked: &mut [Result<Ready, AppendError>],
    results: &mut Vec<Result<Appended, AppendError>>,
) -> Option<Written> {
    let mut appender = match take_turn(core, terms.patience) {
        Ok(appender) => appender,
        Err(busy) => {
            let errors = checked.iter().map(|one| one.as_ref().err());
            results.extend(errors.map(|error| Err(error.unwrap_or(&busy).clone())));
            return None;
        }
    };
    let sync = core.options.flush == FlushMode::Sync;
    // A bound on reads begins and ends only under this lock.
    let is_bounded = core.bound.load(Ordering::Relaxed) != UNBOUND;
    let defers_arrivals = (sync || terms.is_quiet) && !is_bounded;
    let start = appender.at();
    let now = core.clock.now();
    let _under_way = UnderWay::since(core, now);
    for (message, ready) in group.iter().zip(checked) {
        let answer = match (&mut *ready, core.refusal_of_message(terms.passed_over)) {
            (Err(error), _) => Err(error.clone()),
            (Ok(_), Some(refusal)) => Err(refusal),
            (Ok(ready), None) if ready.may_be_light => {
                appender.append_light(core, message, ready, now)
            }
            (Ok(ready), None) => appender.append_one(core, message, ready, now),
        };
        if let (true, Ok(appended), Ok(ready)) = (defers_arrivals, &answer, &*ready) {
            appender.defer_arrival(message, ready, appended);
        }
        results.push(answer);
    }
    let mut deferred = Arrived::new();
    if !sync {
        std::mem::swap(&mut deferred, &mut appender.pending);
    }
    if let Err(error) = appender.commit(core) {
        for result in results.iter_mut().filter(|result| result.is_ok()) {
            *result = Err(error.clone());
        }
        return None;
    }
    appender.last_stored_at = now.millis();
    core.last_stored_at.store(now.millis(), Ordering::Relaxed);
    let end = appender.at();
    core.advance_end(end);
    core.batch.add(results.iter().flatten().count());
    Some(Written {
        start,
        end,
        is_bounded,
        deferred,
    })
}

/// Tells the listener of a group's messages, a call for each run of one queue.
fn tell_arrivals(core: &Core, group: &[Append<'_>], results: &[Result<Appended, AppendError>]) {
    let mut run: SmallVec<[Arrival; GROUP]> = SmallVec::new();
    let mut of: Option<(&str, u32)> = None;
    for (message, result) in group.iter().zip(results) {
        let Ok(appended) = result else { continue };
        if !sys_flag::enters_queue(message.sys_flag) {
            continue;
        }
        let queue = (message.topic, message.queue_id);
        if of != Some(queue) {
            if let Some((topic, id)) = of {
                core.listener().arrived(topic, id, &run);
            }
            run.clear();
            of = Some(queue);
        }
        run.push(Arrival {
            queue_offset: appended.queue_offset,
            tags_code: message.tags_code,
        });
    }
    if let Some((topic, id)) = of {
        core.listener().arrived(topic, id, &run);
    }
}
