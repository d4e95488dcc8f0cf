//! The index of a log object, fetched without its blocks.

use std::ops::Range;

use super::{FOOTER_BYTES, MAGIC, index::Index, read_index};
use crate::{ArchiveError, Entry, Storage, error::Damage, part::Part};

/// A record, and the block that holds it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Located {
    pub(crate) log_offset: u64,
    pub(crate) queue_offset: u64,
    pub(crate) stored_at: i64,
    pub(crate) block: Part,
}

#[derive(Debug)]
pub(crate) struct Outline {
    index: Index,
    /// Each with the position in the index after its last record.
    blocks: Vec<(usize, Part)>,
}

impl Outline {
    pub(crate) async fn fetch(
        storage: &impl Storage,
        key: &str,
        entry: &Entry,
    ) -> Result<Self, ArchiveError> {
        // The catalogue does not give the index's size. This much holds it unless the records are very small.
        let mut wanted = entry.bytes / 64 + 1024;
        let mut tail = bytes::Bytes::new();
        for _ in 0..2 {
            let range = entry.bytes.saturating_sub(wanted)..entry.bytes;
            let found = storage.get_range(key, range).await?;
            tail = found.ok_or_else(|| Damage::Missing.at(key))?;
            let footer = tail.last_chunk::<FOOTER_BYTES>();
            let packed = footer.and_then(|it| it.first_chunk::<4>());
            wanted = packed.map_or(0, |it| {
                u64::from(u32::from_be_bytes(*it)) + FOOTER_BYTES as u64
            });
            if wanted <= tail.len() as u64 {
                break;
            }
        }
        let (index, checksum) = read_index(&tail, entry.bytes).map_err(|error| error.at(key))?;
        if checksum != entry.checksum {
            return Err(Damage::Swapped.at(key));
        }
        let (mut blocks, mut at, mut first) = (Vec::new(), MAGIC.len() as u32, 0);
        for block in &index.blocks {
            let end = first + block.records as usize;
            let part = Part {
                at,
                stored_bytes: block.stored_bytes,
                length: index.records[first..end].iter().map(|it| it.size).sum(),
                checksum: block.checksum,
            };
            blocks.push((end, part));
            (at, first) = (at.saturating_add(block.stored_bytes), end);
        }
        Ok(Self { index, blocks })
    }

    /// About how much memory it takes.
    pub(crate) fn weight(&self) -> usize {
        size_of_val(&self.index.records[..]) + 96 * (self.index.queues.len() + self.blocks.len())
    }

    /// The records of one queue that begin within `log`, in order.
    pub(crate) fn queue(&self, topic: &str, id: u32, log: &Range<u64>) -> Vec<Located> {
        let (mut found, mut first) = (Vec::new(), 0);
        for queue in &self.index.queues {
            let end = first + queue.records as usize;
            if queue.id == id && queue.topic == topic {
                let all = (first..end).filter_map(|position| self.locate(position));
                found.extend(all.filter(|it| log.contains(&it.log_offset)));
            }
            first = end;
        }
        found
    }

    /// The record or filler that begins at a log offset.
    pub(crate) fn at(&self, log_offset: u64) -> Option<Located> {
        let at = log_offset.checked_sub(self.index.from)?;
        let mut slots = self.index.records.iter();
        self.locate(slots.position(|it| u64::from(it.at) == at)?)
    }

    fn locate(&self, position: usize) -> Option<Located> {
        let slot = self.index.records.get(position)?;
        let block = self.blocks.partition_point(|(end, _)| *end <= position);
        Some(Located {
            log_offset: self.index.from + u64::from(slot.at),
            queue_offset: slot.queue_offset as u64,
            stored_at: slot.stored_at,
            block: self.blocks.get(block)?.1,
        })
    }
}
