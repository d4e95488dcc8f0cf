//! What a reader fetches: one block, as a plain range of an object.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;

use crate::{
    ArchiveError, Storage,
    compacted::{node::Row, segment::records},
    error::Damage,
    object::Located,
    part::Part,
};

/// The records of one queue in one block.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Extent {
    /// The object's key.
    pub key: String,
    /// The range of the object to fetch.
    pub bytes: Range<u64>,
    /// The queue offsets.
    pub offsets: Range<u64>,
    /// The log offsets within which its records begin.
    pub log: Range<u64>,
    topic: Arc<str>,
    id: u32,
    block: Part,
}

/// A record from the archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Archived {
    /// Its offset in its queue.
    pub queue_offset: u64,
    /// Its offset in the log.
    pub log_offset: u64,
    /// When it was stored.
    pub stored_at: i64,
    /// The record as the log held it. It shares the memory of its whole block.
    pub bytes: Bytes,
}

impl Extent {
    pub(super) fn of_row(key: String, row: &Row) -> Self {
        Self {
            key,
            bytes: row.block().range(),
            offsets: row.span.first..row.span.end,
            log: row.span.first_log..row.span.last_log.saturating_add(1),
            topic: row.topic.clone(),
            id: row.id,
            block: row.block(),
        }
    }

    /// From the first to the last of a queue's records in one block of a log object.
    pub(super) fn between(
        key: String,
        (topic, id): (&str, u32),
        first: &Located,
        last: &Located,
    ) -> Self {
        Self {
            key,
            bytes: first.block.range(),
            offsets: first.queue_offset..last.queue_offset.saturating_add(1),
            log: first.log_offset..last.log_offset.saturating_add(1),
            topic: topic.into(),
            id,
            block: first.block,
        }
    }

    /// The memory that its block takes when it is open.
    pub const fn record_bytes(&self) -> usize {
        self.block.length as usize
    }

    /// Checks and decompresses what was fetched from [`Self::bytes`]. The records are in order.
    pub fn open(&self, stored: Bytes) -> Result<Vec<Archived>, ArchiveError> {
        let block = self.block.open(stored).map_err(|it| it.at(&self.key))?;
        Ok(pick(&block, |topic, id, it| {
            (topic, id) == (&*self.topic, self.id) && self.log.contains(&it.log_offset)
        }))
    }

    /// Fetches and opens it, in one request.
    pub async fn fetch(&self, storage: &impl Storage) -> Result<Vec<Archived>, ArchiveError> {
        let stored = storage.get_range(&self.key, self.bytes.clone()).await?;
        self.open(stored.ok_or_else(|| Damage::Missing.at(&self.key))?)
    }
}

/// The records of an open block that are wanted, by topic, queue id and themselves.
pub(super) fn pick(
    block: &Bytes,
    is_wanted: impl Fn(&str, u32, &Archived) -> bool,
) -> Vec<Archived> {
    let picked = records(block).filter_map(|(record, range)| {
        let archived = Archived {
            queue_offset: record.queue_offset as u64,
            log_offset: record.physical_offset as u64,
            stored_at: record.stored_at,
            bytes: block.slice(range),
        };
        is_wanted(record.topic, record.queue_id as u32, &archived).then_some(archived)
    });
    picked.collect()
}
