//! Turning a range of the log into an object.
//!
//! **Invariant:** only whole records that are sound, and stand at the offset that they state, enter an object.

use std::collections::BTreeMap;

use bytes::Bytes;
use rmq_protocol::body::ArchiveWindow;
use rmq_protocol::message::{Record, record, sys_flag};

use super::{
    MAGIC, OBJECT_LOG_BYTES_MAX, VERSION,
    index::{Block, Index, Queue, Slot},
};
use crate::{ArchiveError, DeletedTopic};

/// A block ends before the record that would take it past this size. A reader of one queue fetches whole blocks.
const BLOCK_BYTES: usize = 256 * 1024;

/// An object that is ready to be written.
pub(crate) struct Encoded {
    pub(crate) bytes: Bytes,
    pub(crate) checksum: u32,
    /// How many bytes of the log it holds.
    pub(crate) length: usize,
    /// The least and the greatest store time; 0 if it holds only a filler.
    pub(crate) stored: ArchiveWindow,
}

/// Topic, the offset of its creation, and queue id.
type QueueKey<'a> = (&'a str, u64, u32);
const NO_QUEUE: QueueKey<'static> = ("", 0, 0);

/// Encodes the sound, whole records at the start of `log`, whose first byte is at the log offset `from`.
pub(crate) fn encode(
    from: u64,
    log: &[u8],
    previous: u32,
    deleted: &[DeletedTopic],
) -> Result<Encoded, ArchiveError> {
    let log = &log[..log.len().min(OBJECT_LOG_BYTES_MAX)];
    let (queues, length) = group(from, log, deleted)?;
    let mut index = Index {
        from,
        length: length as u32,
        previous,
        ..Index::default()
    };
    let mut blocks = Blocks::new(length);
    for ((topic, created_at, id), slots) in queues {
        for slot in &slots {
            blocks.add(&log[slot.range()]);
        }
        if topic.is_empty() {
            blocks.close();
        }
        let (topic, records) = (topic.to_owned(), slots.len() as u32);
        index.queues.push(Queue {
            topic,
            created_at,
            id,
            records,
        });
        index.records.extend(slots);
    }
    blocks.close();
    index.blocks = blocks.closed;

    let mut bytes = blocks.out;
    let (start, text) = (bytes.len(), index.encode());
    bytes.extend(lz4_flex::block::compress(&text));
    for number in [(bytes.len() - start) as u32, text.len() as u32, VERSION] {
        bytes.extend(number.to_be_bytes());
    }
    let checksum = crc32fast::hash(&bytes[start..]);
    bytes.extend(checksum.to_be_bytes());
    bytes.extend(MAGIC);

    let times = || {
        index
            .records
            .iter()
            .map(|it| it.stored_at)
            .filter(|it| *it != 0)
    };
    let (from, to) = (times().min().unwrap_or(0), times().max().unwrap_or(0));
    Ok(Encoded {
        bytes: bytes.into(),
        checksum,
        length,
        stored: ArchiveWindow { from, to },
    })
}

/// The records of each queue, and the bytes that they fill.
fn group<'a>(
    from: u64,
    log: &'a [u8],
    deleted: &[DeletedTopic],
) -> Result<(BTreeMap<QueueKey<'a>, Vec<Slot>>, usize), ArchiveError> {
    let mut deletions: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for it in deleted {
        deletions.entry(&it.topic).or_default().push(it.offset);
    }
    let mut queues: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut at = 0;
    while at == 0 || at < log.len() {
        let offset = from + at as u64;
        let (record, size) = match first(offset, &log[at..]) {
            Ok(found) => found,
            Err(error) if at == 0 => return Err(error),
            Err(_) => break,
        };
        let queued = record.filter(|it| sys_flag::enters_queue(it.sys_flag));
        let key = queued.map_or(NO_QUEUE, |record| {
            let earlier = deletions.get(record.topic).into_iter().flatten();
            let created_at = earlier.filter(|it| **it <= offset).max();
            (
                record.topic,
                created_at.copied().unwrap_or(0),
                record.queue_id as u32,
            )
        });
        queues.entry(key).or_default().push(Slot {
            at: at as u32,
            size: size as u32,
            queue_offset: record.map_or(0, |it| it.queue_offset),
            stored_at: record.map_or(0, |it| it.stored_at),
        });
        at += size;
    }
    Ok((queues, at))
}

/// The record that `bytes` begin with, or `None` for a filler, and its size.
fn first(offset: u64, bytes: &[u8]) -> Result<(Option<Record<'_>>, usize), ArchiveError> {
    let (size, magic) = record::peek(bytes).ok_or(ArchiveError::Incomplete(8))?;
    let is_known = [record::MAGIC_V1, record::MAGIC_V2, record::MAGIC_FILLER].contains(&magic);
    let size = size as usize;
    if !is_known || !(8..=OBJECT_LOG_BYTES_MAX).contains(&size) {
        return Err(ArchiveError::Unsound(offset));
    }
    if size > bytes.len() {
        return Err(ArchiveError::Incomplete(size));
    }
    if magic == record::MAGIC_FILLER {
        return Ok((None, size));
    }
    match Record::decode(bytes) {
        Ok((record, _))
            if record.physical_offset as u64 == offset && record.verify_body().is_ok() =>
        {
            Ok((Some(record), size))
        }
        _ => Err(ArchiveError::Unsound(offset)),
    }
}

/// The front of an object, and the block that is being filled.
struct Blocks {
    out: Vec<u8>,
    closed: Vec<Block>,
    open: Vec<u8>,
    records: u32,
    scratch: Vec<u8>,
}

impl Blocks {
    fn new(length: usize) -> Self {
        // Room for a log that does not compress; pages that stay unused cost nothing, and growing would copy.
        let mut out = Vec::with_capacity(length + length / 8 + 1024);
        out.extend(MAGIC);
        Self {
            out,
            closed: Vec::new(),
            open: Vec::new(),
            records: 0,
            scratch: Vec::new(),
        }
    }

    fn add(&mut self, record: &[u8]) {
        if self.open.len() + record.len() > BLOCK_BYTES {
            self.close();
        }
        self.open.extend_from_slice(record);
        self.records += 1;
    }

    fn close(&mut self) {
        if self.records == 0 {
            return;
        }
        let room = lz4_flex::block::get_maximum_output_size(self.open.len());
        self.scratch.resize(room.max(self.scratch.len()), 0);
        let packed = lz4_flex::block::compress_into(&self.open, &mut self.scratch);
        let packed = packed.ok().filter(|length| *length < self.open.len());
        let stored = packed.map_or(&self.open[..], |length| &self.scratch[..length]);
        self.out.extend_from_slice(stored);
        self.closed.push(Block {
            is_compressed: packed.is_some(),
            stored_bytes: stored.len() as u32,
            records: self.records,
            checksum: crc32fast::hash(stored),
        });
        self.open.clear();
        self.records = 0;
    }
}
