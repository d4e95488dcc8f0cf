//! The index of a log object: its blocks, and where each record stands by queue, time and log offset.
//!
//! **Invariant:** the records of a parsed index fill its range and its blocks exactly.

use std::ops::Range;

use super::OBJECT_LOG_BYTES_MAX;
use crate::{
    error::Damage,
    numbers::{Input, difference, put, put_all, put_text},
};

/// The shortest piece of a log: a filler's size and magic.
const PIECE_BYTES_MIN: u32 = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Index {
    pub(super) from: u64,
    pub(super) length: u32,
    /// The checksum of the object before this one; 0 if there is none.
    pub(super) previous: u32,
    pub(super) blocks: Vec<Block>,
    pub(super) queues: Vec<Queue>,
    /// In the order of the queues and of the blocks.
    pub(super) records: Vec<Slot>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) is_compressed: bool,
    pub(super) stored_bytes: u32,
    pub(super) records: u32,
    pub(super) checksum: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Queue {
    /// Empty for the bytes that belong to no queue.
    pub(super) topic: String,
    /// Where an earlier topic of this name was deleted; 0 if none is known.
    pub(super) created_at: u64,
    pub(super) id: u32,
    pub(super) records: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Slot {
    /// From the start of the object's range.
    pub(super) at: u32,
    pub(super) size: u32,
    pub(super) queue_offset: i64,
    /// 0 for a filler.
    pub(super) stored_at: i64,
}

impl Slot {
    pub(super) fn range(&self) -> Range<usize> {
        self.at as usize..self.at as usize + self.size as usize
    }
}

impl Index {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(64 + self.records.len() * 8);
        put_all(
            &mut out,
            [self.from, self.length.into(), self.previous.into()],
        );
        put(&mut out, self.blocks.len() as u64);
        for block in &self.blocks {
            let Block {
                is_compressed,
                stored_bytes,
                records,
                checksum,
            } = *block;
            put_all(
                &mut out,
                [is_compressed.into(), stored_bytes, records, checksum].map(u64::from),
            );
        }
        put(&mut out, self.queues.len() as u64);
        for queue in &self.queues {
            put_text(&mut out, &queue.topic);
            put_all(
                &mut out,
                [queue.created_at, queue.id.into(), queue.records.into()],
            );
        }
        let mut last = Slot::default();
        for slot in &self.records {
            let at = difference(slot.at.into(), last.at.into());
            let queue_offset = difference(slot.queue_offset, last.queue_offset);
            let stored_at = difference(slot.stored_at, last.stored_at);
            put_all(&mut out, [at, slot.size.into(), queue_offset, stored_at]);
            last = *slot;
        }
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Damage> {
        let index = Input(bytes).index().filter(Self::is_consistent);
        index.ok_or(Damage::Malformed)
    }

    fn is_consistent(&self) -> bool {
        let in_blocks: u64 = self.blocks.iter().map(|it| u64::from(it.records)).sum();
        let mut ranges: Vec<_> = self.records.iter().map(|it| (it.at, it.size)).collect();
        ranges.sort_unstable();
        let end = ranges.iter().try_fold(0, |end: u32, &(at, size)| {
            end.checked_add(size)
                .filter(|_| at == end && size >= PIECE_BYTES_MIN)
        });
        in_blocks == self.records.len() as u64
            && end == Some(self.length)
            && self.from.checked_add(self.length.into()).is_some()
    }
}

impl Input<'_> {
    fn index(mut self) -> Option<Index> {
        let mut index = Index {
            from: self.number()?,
            length: self
                .small()
                .filter(|it| *it as usize <= OBJECT_LOG_BYTES_MAX)?,
            previous: self.small()?,
            ..Index::default()
        };
        let most = index.length / PIECE_BYTES_MIN;
        for _ in 0..self.small().filter(|count| *count <= most)? {
            index.blocks.push(Block {
                is_compressed: self.small().filter(|codec| *codec <= 1)? == 1,
                stored_bytes: self.small()?,
                records: self.small()?,
                checksum: self.small()?,
            });
        }
        let mut records: u32 = 0;
        for _ in 0..self.small().filter(|count| *count <= most)? {
            let queue = self.queue()?;
            records = records
                .checked_add(queue.records)
                .filter(|it| *it <= most)?;
            index.queues.push(queue);
        }
        let mut last = Slot::default();
        for _ in 0..records {
            last = Slot {
                at: self.after(last.at.into())?.try_into().ok()?,
                size: self.small()?,
                queue_offset: self.after(last.queue_offset)?,
                stored_at: self.after(last.stored_at)?,
            };
            index.records.push(last);
        }
        self.0.is_empty().then_some(index)
    }

    fn queue(&mut self) -> Option<Queue> {
        Some(Queue {
            topic: self.text()?.to_owned(),
            created_at: self.number()?,
            id: self.small()?,
            records: self.small()?,
        })
    }
}
