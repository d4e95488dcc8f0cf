//! The index that segments and index nodes share: rows sorted by queue, in small chunks, behind one top.
//!
//! **Invariant:** the rows of a queue are in one chunk, so a reader of one queue fetches the top and that chunk,
//! however many queues there are.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    Place,
    error::Damage,
    numbers::{Input, difference, put, put_all, put_text},
    part::Part,
    storage::clip,
};

pub(crate) const MAGIC: [u8; 4] = *b"RMQC";
/// A chunk ends with the queue that takes it to this many rows.
const CHUNK_ROWS: usize = 64;

/// The name, range and checksum of a segment or an index node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Link {
    /// Without the ending.
    pub(crate) name: String,
    /// 0 for a segment; a node is one above its children.
    pub(crate) level: u8,
    pub(crate) from: u64,
    pub(crate) to: u64,
    /// Of its object and all below it.
    pub(crate) total_bytes: u64,
    pub(crate) top: Part,
}

/// Records of one queue: a block of a segment, or all that a child of a node has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) first: u64,
    pub(crate) end: u64,
    pub(crate) first_log: u64,
    pub(crate) last_log: u64,
    pub(crate) oldest: i64,
    pub(crate) newest: i64,
    pub(crate) records: u64,
    pub(crate) stored_bytes: u64,
    pub(crate) length: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) topic: Arc<str>,
    pub(crate) id: u32,
    pub(crate) span: Span,
    /// The position of the block in its segment, or the number of the child.
    pub(crate) at: u32,
    /// Of the block; 0 in a node.
    pub(crate) checksum: u32,
}

/// Where the other parts of an object are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Top {
    pub(crate) children: Vec<Link>,
    /// Each with its first queue.
    pub(crate) chunks: Vec<(String, u32, Part)>,
    /// A segment's index by log offset. Each part comes with its first offset.
    pub(crate) locators: Vec<(u64, Part)>,
}

impl Link {
    /// The keys of its copies. A node has two, because everything below it depends on it.
    pub(crate) fn keys(&self, place: &Place) -> Vec<String> {
        let endings: &[&str] = match self.level {
            0 => &["seg"],
            _ => &["node", "copy"],
        };
        let key = |ending| format!("{}/{}.{ending}", place.compacted(), self.name);
        endings.iter().map(key).collect()
    }

    /// The key of its first copy.
    pub(crate) fn key(&self, place: &Place) -> String {
        self.keys(place).swap_remove(0)
    }
}

impl Span {
    pub(crate) fn join(&mut self, other: &Self) {
        *self = Self {
            first: self.first.min(other.first),
            end: self.end.max(other.end),
            first_log: self.first_log.min(other.first_log),
            last_log: self.last_log.max(other.last_log),
            oldest: self.oldest.min(other.oldest),
            newest: self.newest.max(other.newest),
            records: self.records.saturating_add(other.records),
            stored_bytes: self.stored_bytes.saturating_add(other.stored_bytes),
            length: self.length.saturating_add(other.length),
        };
    }
}

impl Row {
    pub(crate) fn queue(&self) -> (&str, u32) {
        (&self.topic, self.id)
    }

    /// For a row of a segment.
    pub(crate) const fn block(&self) -> Part {
        Part {
            at: self.at,
            stored_bytes: self.span.stored_bytes as u32,
            length: self.span.length as u32,
            checksum: self.checksum,
        }
    }
}

/// One row for each queue of these sorted rows.
pub(crate) fn summarise(rows: &[Row]) -> Vec<Row> {
    let joined = |rows: &[Row]| {
        let mut row = Row {
            at: 0,
            checksum: 0,
            ..rows[0].clone()
        };
        for other in &rows[1..] {
            row.span.join(&other.span);
        }
        row
    };
    let queues = rows.chunk_by(|a, b| a.queue() == b.queue());
    queues.map(joined).collect()
}

impl Top {
    /// Appends sorted rows to an object. Returns the chunk of each and its number there.
    pub(crate) fn write_rows(&mut self, object: &mut Vec<u8>, rows: &[Row]) -> Vec<(u32, u32)> {
        let (mut places, mut first, mut end) = (Vec::with_capacity(rows.len()), 0, 0);
        for queue in rows.chunk_by(|a, b| a.queue() == b.queue()) {
            end += queue.len();
            if end - first >= CHUNK_ROWS || end == rows.len() {
                let (chunk, number) = (&rows[first..end], self.chunks.len() as u32);
                places.extend((0..chunk.len() as u32).map(|row| (number, row)));
                let part = Part::write(object, &encode_rows(chunk));
                self.chunks
                    .push((chunk[0].topic.to_string(), chunk[0].id, part));
                first = end;
            }
        }
        places
    }

    /// Ends an object.
    pub(crate) fn write(&self, object: &mut Vec<u8>) -> Part {
        let mut out = Vec::new();
        put(&mut out, self.children.len() as u64);
        for child in &self.children {
            put_text(&mut out, &child.name);
            put_all(&mut out, [child.from, child.to, child.total_bytes]);
            child.top.put(&mut out);
        }
        put(&mut out, self.chunks.len() as u64);
        for (topic, id, part) in &self.chunks {
            put_text(&mut out, topic);
            put(&mut out, u64::from(*id));
            part.put(&mut out);
        }
        put(&mut out, self.locators.len() as u64);
        for (first, part) in &self.locators {
            put(&mut out, *first);
            part.put(&mut out);
        }
        Part::write(object, &out)
    }

    /// Children are one level lower, in order, and within the range of `link`, so every descent ends.
    pub(crate) fn decode(bytes: &[u8], link: &Link) -> Option<Self> {
        let (mut input, mut top, mut end) = (Input(bytes), Self::default(), link.from);
        for _ in 0..input.small()? {
            let child = Link {
                name: input.text()?.to_owned(),
                level: link.level.checked_sub(1)?,
                from: input.number().filter(|from| *from >= end)?,
                to: input.number().filter(|to| *to <= link.to)?,
                total_bytes: input.number()?,
                top: Part::take(&mut input)?,
            };
            end = Some(child.to).filter(|to| *to > child.from)?;
            top.children.push(child);
        }
        for _ in 0..input.small()? {
            let (topic, id) = (input.text()?.to_owned(), input.small()?);
            top.chunks.push((topic, id, Part::take(&mut input)?));
        }
        for _ in 0..input.small()? {
            top.locators
                .push((input.number()?, Part::take(&mut input)?));
        }
        (input.0.is_empty() && top.children.is_empty() == (link.level == 0)).then_some(top)
    }

    /// The chunk that holds a queue's rows, if it has any.
    pub(crate) fn chunk_of(&self, queue: (&str, u32)) -> Option<Part> {
        let after = (self.chunks).partition_point(|(topic, id, _)| (topic.as_str(), *id) <= queue);
        Some(self.chunks[..after].last()?.2)
    }

    /// The top and all rows of an object that was fetched whole.
    pub(crate) fn parse(object: &Bytes, link: &Link) -> Result<(Self, Vec<Row>), Damage> {
        let open = |part: Part| part.open(clip(object, &part.range()));
        let top = Self::decode(&open(link.top)?, link).ok_or(Damage::Malformed)?;
        let mut rows = Vec::new();
        for (_, _, part) in &top.chunks {
            rows.extend(decode_rows(&open(*part)?).ok_or(Damage::Malformed)?);
        }
        Ok((top, rows))
    }
}

fn encode_rows(rows: &[Row]) -> Vec<u8> {
    let (mut out, mut topic, mut last) = (Vec::new(), "", Span::default());
    for row in rows {
        put_text(&mut out, if *row.topic == *topic { "" } else { &row.topic });
        let span = row.span;
        put_all(
            &mut out,
            [
                row.id.into(),
                span.first,
                span.end.wrapping_sub(span.first),
                difference(span.first_log as i64, last.first_log as i64),
                span.last_log.wrapping_sub(span.first_log),
                difference(span.oldest, last.oldest),
                span.newest.abs_diff(span.oldest),
                span.records,
                span.stored_bytes,
                span.length,
                row.at.into(),
                row.checksum.into(),
            ],
        );
        (topic, last) = (&*row.topic, span);
    }
    out
}

pub(crate) fn decode_rows(bytes: &[u8]) -> Option<Vec<Row>> {
    let (mut input, mut rows) = (Input(bytes), Vec::<Row>::new());
    while !input.0.is_empty() {
        let topic = match input.text()? {
            "" => rows.last()?.topic.clone(),
            topic => topic.into(),
        };
        let last = rows.last().map(|row| row.span).unwrap_or_default();
        let (id, first) = (input.small()?, input.number()?);
        let end = first.checked_add(input.number()?)?;
        let first_log = input.after(last.first_log as i64)? as u64;
        let last_log = first_log.checked_add(input.number()?)?;
        let oldest = input.after(last.oldest)?;
        let span = Span {
            first,
            end,
            first_log,
            last_log,
            oldest,
            newest: oldest.checked_add_unsigned(input.number()?)?,
            records: input.number()?,
            stored_bytes: input.number()?,
            length: input.number()?,
        };
        rows.push(Row {
            topic,
            id,
            span,
            at: input.small()?,
            checksum: input.small()?,
        });
    }
    Some(rows)
}
