//! A segment: the retained records of a range of the log, with blocks of its own for each queue.
//!
//! **Invariant:** the queue offsets within a block are consecutive. So a block never mixes a deleted topic with
//! its successor.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use rmq_protocol::{
    body::{ArchiveGap, ArchiveWindow},
    message::{Record, record},
};

use super::node::{Link, MAGIC, Row, Span, Top, summarise};
use crate::{
    ArchiveError, Place, Storage,
    error::Damage,
    numbers::{Input, put_all},
    part::Part,
    storage::clip,
};

/// Records in one part of the index by log offset.
const LOCATOR_RECORDS: usize = 4096;

/// The records in `bytes`, each with its range there. Fillers are skipped.
pub(crate) fn records(bytes: &[u8]) -> impl Iterator<Item = (Record<'_>, Range<usize>)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        loop {
            let rest = bytes.get(at..)?;
            let size = usize::try_from(record::peek(rest)?.0).ok()?.max(8);
            let range = at..at + size;
            at = range.end;
            if let Ok((record, _)) = Record::decode(rest)
                && range.end <= bytes.len()
            {
                return Some((record, range));
            }
        }
    })
}

struct Item<'a> {
    queue: (&'a str, u32),
    log_offset: u64,
    queue_offset: u64,
    stored_at: i64,
    bytes: &'a [u8],
}

impl Item<'_> {
    fn span(&self) -> Span {
        Span {
            first: self.queue_offset,
            end: self.queue_offset.saturating_add(1),
            first_log: self.log_offset,
            last_log: self.log_offset,
            oldest: self.stored_at,
            newest: self.stored_at,
            records: 1,
            stored_bytes: 0,
            length: self.bytes.len() as u64,
        }
    }
}

/// An object that is ready to be written.
pub(crate) struct Encoded {
    pub(crate) bytes: Bytes,
    pub(crate) top: Part,
    /// One row for each queue.
    pub(crate) summary: Vec<Row>,
}

/// Encodes whole records, which may be in any order.
pub(crate) fn encode(unsorted: &[u8], block_bytes: usize) -> Encoded {
    let items = records(unsorted).map(|(record, range)| Item {
        queue: (record.topic, record.queue_id as u32),
        log_offset: record.physical_offset as u64,
        queue_offset: record.queue_offset as u64,
        stored_at: record.stored_at,
        bytes: &unsorted[range],
    });
    let mut items: Vec<_> = items.collect();
    items.sort_unstable_by_key(|it| (it.queue, it.log_offset));

    // Pages that stay unused cost nothing, and growing would copy.
    let mut object = Vec::with_capacity(unsorted.len() + unsorted.len() / 8 + 1024);
    object.extend(MAGIC);
    let (mut rows, mut located) = (Vec::<Row>::new(), Vec::with_capacity(items.len()));
    let (mut rest, mut block) = (&items[..], Vec::new());
    while let Some(first) = rest.split_off_first() {
        let mut span = first.span();
        block.clear();
        block.extend_from_slice(first.bytes);
        located.push((first.log_offset, rows.len()));
        while let Some(next) = rest.first()
            && (next.queue, next.queue_offset) == (first.queue, span.end)
            && block.len() + next.bytes.len() <= block_bytes
        {
            span.join(&next.span());
            block.extend_from_slice(next.bytes);
            located.push((next.log_offset, rows.len()));
            rest = &rest[1..];
        }
        let part = Part::write(&mut object, &block);
        span.stored_bytes = part.stored_bytes.into();
        let same = rows.last().filter(|row| *row.topic == *first.queue.0);
        let topic = same.map_or_else(|| Arc::from(first.queue.0), |row| row.topic.clone());
        rows.push(Row {
            topic,
            id: first.queue.1,
            span,
            at: part.at,
            checksum: part.checksum,
        });
    }
    let mut top = Top::default();
    let places = top.write_rows(&mut object, &rows);
    located.sort_unstable();
    for run in located.chunks(LOCATOR_RECORDS) {
        let part = Part::write(&mut object, &encode_locator(run, &places));
        top.locators.push((run[0].0, part));
    }
    let top = top.write(&mut object);
    Encoded {
        bytes: object.into(),
        top,
        summary: summarise(&rows),
    }
}

fn encode_locator(located: &[(u64, usize)], places: &[(u32, u32)]) -> Vec<u8> {
    let (mut out, mut last) = (Vec::new(), 0);
    for &(offset, row) in located {
        let (chunk, row) = places[row];
        put_all(&mut out, [offset - last, chunk.into(), row.into()]);
        last = offset;
    }
    out
}

/// The chunk and the row of the block that holds the record at a log offset.
pub(crate) fn locate(locator: &[u8], log_offset: u64) -> Option<(usize, usize)> {
    let (mut input, mut offset) = (Input(locator), 0_u64);
    loop {
        offset = offset.checked_add(input.number()?)?;
        let place = (input.small()? as usize, input.small()? as usize);
        if offset >= log_offset {
            return (offset == log_offset).then_some(place);
        }
    }
}

/// A segment that was fetched whole and whose rows are sound.
pub(crate) struct Whole {
    key: String,
    bytes: Bytes,
    top: Top,
    pub(crate) rows: Vec<Row>,
}

impl Whole {
    pub(crate) async fn fetch(
        storage: &impl Storage,
        place: &Place,
        link: &Link,
    ) -> Result<Self, ArchiveError> {
        let key = link.key(place);
        let bytes = storage.get(&key).await?;
        let bytes = bytes.ok_or_else(|| Damage::Missing.at(&key))?;
        let (top, rows) = Top::parse(&bytes, link).map_err(|damage| damage.at(&key))?;
        Ok(Self {
            key,
            bytes,
            top,
            rows,
        })
    }

    pub(crate) fn open(&self, part: Part) -> Result<Bytes, ArchiveError> {
        let opened = part.open(clip(&self.bytes, &part.range()));
        opened.map_err(|damage| damage.at(&self.key))
    }

    /// Checks the index by log offset, which nothing else needs of a whole segment.
    pub(crate) fn check_locators(&self) -> Result<(), ArchiveError> {
        let mut parts = self.top.locators.iter();
        parts.try_for_each(|(_, part)| self.open(*part).map(drop))
    }
}

/// The gap that these records leave if they cannot be read.
pub(crate) fn lost(span: &Span, error: &ArchiveError) -> ArchiveGap {
    ArchiveGap {
        from: span.first_log,
        to: span.last_log.saturating_add(1),
        stored: ArchiveWindow {
            from: span.oldest,
            to: span.newest,
        },
        reason: error.to_string(),
    }
}
