//! A log object: one contiguous range of the log, grouped by queue.
//!
//! **Invariant:** no byte leaves an object before the checksum that covers it was compared.

mod encode;
mod index;
mod outline;

use std::{borrow::Cow, ops::Range};

use bytes::Bytes;

use crate::{
    ArchiveError, Entry, Place, Storage,
    document::unpack,
    error::{Damage, ParseError},
};
use index::{Block, Index, Slot};

pub(crate) use encode::{Encoded, encode};
pub(crate) use outline::{Located, Outline};

/// The most bytes of the log in one object; more than the longest record.
pub const OBJECT_LOG_BYTES_MAX: usize = 64 << 20;
const MAGIC: [u8; 4] = *b"RMQA";
const VERSION: u32 = 1;
/// Two lengths of the index, the version, the checksum and the magic.
const FOOTER_BYTES: usize = 20;

/// An object whose index is sound. Its blocks are checked when they are read.
#[derive(Debug)]
pub struct Object {
    key: String,
    bytes: Bytes,
    index: Index,
    checksum: u32,
}

impl Object {
    /// Reads the object that an entry of the catalogue names.
    pub async fn fetch(
        storage: &impl Storage,
        place: &Place,
        entry: &Entry,
    ) -> Result<Self, ArchiveError> {
        let key = place.object(&entry.name);
        let bytes = storage.get(&key).await?;
        let object = Self::parse(&key, bytes.ok_or_else(|| Damage::Missing.at(&key))?)?;
        let range = object.range();
        if object.checksum != entry.checksum || entry.from < range.start || entry.to > range.end {
            return Err(Damage::Swapped.at(&key));
        }
        Ok(object)
    }

    /// Reads the index. `key` is for errors.
    pub fn parse(key: &str, bytes: Bytes) -> Result<Self, ArchiveError> {
        if !bytes.starts_with(&MAGIC) {
            return Err(Damage::Checksum.at(key));
        }
        let (index, checksum) =
            read_index(&bytes, bytes.len() as u64).map_err(|error| error.at(key))?;
        Ok(Self {
            key: key.to_owned(),
            bytes,
            index,
            checksum,
        })
    }

    /// The log offsets that it holds. After a fork, the catalogue counts only a part of them.
    pub fn range(&self) -> Range<u64> {
        self.index.from..self.index.from + u64::from(self.index.length)
    }

    /// The checksum of the object that was uploaded before it; 0 after a gap and at the start of a log.
    pub fn previous(&self) -> u32 {
        self.index.previous
    }

    /// The log offset of the first record that was stored after `time`.
    pub fn first_after(&self, time: i64) -> Option<u64> {
        let later = self.index.records.iter().filter(|it| it.stored_at > time);
        later.map(|it| self.index.from + u64::from(it.at)).min()
    }

    /// The log within `range`, byte for byte. Checks every block.
    pub fn log(&self, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        let mut log = vec![0; self.index.length as usize];
        self.read(0..self.index.records.len(), |slot, record| {
            log[slot.range()].copy_from_slice(record);
        })?;
        let within = |offset: u64| (offset.saturating_sub(self.index.from) as usize).min(log.len());
        let (from, to) = (within(range.start), within(range.end));
        Ok(Bytes::from(log).slice(from.min(to)..to))
    }

    /// The records in a topic's queues that begin within `range`, with their log offsets, in the log's order.
    pub fn records_of(
        &self,
        topic: &str,
        range: Range<u64>,
    ) -> Result<Vec<(u64, Vec<u8>)>, ArchiveError> {
        // Queues are sorted by topic, so those of one topic are neighbours.
        let count = |is_counted: &dyn Fn(&str) -> bool| -> usize {
            let queues = self.index.queues.iter().filter(|it| is_counted(&it.topic));
            queues.map(|it| it.records as usize).sum()
        };
        let mut found = Vec::new();
        self.read(
            count(&|it| it < topic)..count(&|it| it <= topic),
            |slot, record| {
                let offset = self.index.from + u64::from(slot.at);
                if range.contains(&offset) {
                    found.push((offset, record.to_vec()));
                }
            },
        )?;
        found.sort_unstable_by_key(|(offset, _)| *offset);
        Ok(found)
    }

    /// Passes on the records of the wanted topics that begin within `range`, and opens only their blocks.
    pub(crate) fn each_record(
        &self,
        is_wanted: impl Fn(&str) -> bool,
        range: &Range<u64>,
        mut take: impl FnMut(&[u8]),
    ) -> Result<(), ArchiveError> {
        // Neighbours are read together, because they can share a block.
        let is_read = |topic: &str| !topic.is_empty() && is_wanted(topic);
        let runs = (self.index.queues).chunk_by(|a, b| is_read(&a.topic) == is_read(&b.topic));
        let mut first = 0;
        for run in runs {
            let end = first + run.iter().map(|it| it.records as usize).sum::<usize>();
            if is_read(&run[0].topic) {
                self.read(first..end, |slot, record| {
                    if range.contains(&(self.index.from + u64::from(slot.at))) {
                        take(record);
                    }
                })?;
            }
            first = end;
        }
        Ok(())
    }

    /// Passes on the records at these positions of the index, and opens only their blocks.
    fn read(
        &self,
        wanted: Range<usize>,
        mut take: impl FnMut(&Slot, &[u8]),
    ) -> Result<(), ArchiveError> {
        let (mut start, mut first) = (MAGIC.len(), 0);
        for block in &self.index.blocks {
            let stored = &self.bytes[start..][..block.stored_bytes as usize];
            let slots = &self.index.records[first..][..block.records as usize];
            if first.max(wanted.start) < wanted.end.min(first + slots.len()) {
                let plain = open(block, stored, slots).map_err(|damage| damage.at(&self.key))?;
                let mut rest = &plain[..];
                for (position, slot) in (first..).zip(slots) {
                    let record;
                    (record, rest) = rest.split_at(slot.size as usize);
                    if wanted.contains(&position) {
                        take(slot, record);
                    }
                }
            }
            start += stored.len();
            first += slots.len();
        }
        Ok(())
    }
}

fn open<'a>(block: &Block, stored: &'a [u8], slots: &[Slot]) -> Result<Cow<'a, [u8]>, Damage> {
    let length = slots.iter().map(|it| it.size as usize).sum();
    if crc32fast::hash(stored) != block.checksum {
        Err(Damage::Checksum)
    } else if block.is_compressed {
        unpack(stored, length, OBJECT_LOG_BYTES_MAX).map(Cow::Owned)
    } else if stored.len() == length {
        Ok(Cow::Borrowed(stored))
    } else {
        Err(Damage::Malformed)
    }
}

/// The index and the checksum of an object of `size` bytes that ends with `tail`.
fn read_index(tail: &[u8], size: u64) -> Result<(Index, u32), ParseError> {
    let (front, footer) = tail
        .split_last_chunk::<FOOTER_BYTES>()
        .ok_or(Damage::Checksum)?;
    let (words, _) = footer.as_chunks::<4>();
    let [packed, length, version, checksum] = [0, 1, 2, 3].map(|at| u32::from_be_bytes(words[at]));
    let start = front
        .len()
        .checked_sub(packed as usize)
        .ok_or(Damage::Checksum)?;
    if words[4] != MAGIC || crc32fast::hash(&tail[start..front.len() + 12]) != checksum {
        return Err(Damage::Checksum.into());
    }
    if version > VERSION {
        return Err(ParseError::Newer(version));
    }
    let index = Index::decode(&unpack(
        &front[start..],
        length as usize,
        OBJECT_LOG_BYTES_MAX,
    )?)?;
    let stored: u64 = index
        .blocks
        .iter()
        .map(|it| u64::from(it.stored_bytes))
        .sum();
    if stored + u64::from(packed) + (MAGIC.len() + FOOTER_BYTES) as u64 != size {
        return Err(Damage::Checksum.into());
    }
    Ok((index, checksum))
}
