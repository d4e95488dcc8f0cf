//! The bytes of a snapshot: a header and the slots of all queues, in blocks with checksums.
//!
//! **Invariant:** both directions hold one block in memory, whatever the number of queues. A later row of a name
//! replaces an earlier one. The rows of sound blocks are read even if another block is damaged.

use std::{io::Read, ops::Range};

use bytes::{Buf as _, BufMut as _};
use rmq_types::light;

use super::entry::{NUMBER_MAX, Slot, checksum};

pub(super) const MAGIC: [u8; 8] = *b"RMQL\0\0\0\x01";
/// A block ends with the row that reaches this size.
const BLOCK_BYTES: usize = 32 * 1024;
const BLOCK_BYTES_MAX: usize = 2 * BLOCK_BYTES;

/// What a snapshot says besides its rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) generation: u64,
    pub(super) file_entries: u64,
    /// The numbers of the entries that are on the disk.
    pub(super) entries: Range<u64>,
    /// The log offset at which the rows were true.
    pub(super) at: u64,
    /// The end of the last record that changed a queue.
    pub(super) changed_until: u64,
    /// A checksum of the log just before `at`, by which another log of the same length is noticed; 0 for none.
    pub(super) anchor: u32,
    pub(super) is_stale: bool,
}

impl Header {
    fn encode(&self, out: &mut Vec<u8>) {
        let Range { start, end } = self.entries;
        for word in [self.generation, self.file_entries, start, end, self.at] {
            out.put_u64(word);
        }
        out.put_u64(self.changed_until);
        out.put_u32(self.anchor);
        out.put_u8(self.is_stale.into());
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut word = || bytes.try_get_u64().ok();
        let (generation, file_entries, entries) = (word()?, word()?, word()?..word()?);
        let (at, changed_until) = (word()?, word()?);
        let is_possible = u32::try_from(generation).is_ok()
            && (1..NUMBER_MAX).contains(&file_entries)
            && (1..=entries.end).contains(&entries.start)
            && entries.end < NUMBER_MAX;
        let header = Self {
            generation,
            file_entries,
            entries,
            at,
            changed_until,
            anchor: bytes.try_get_u32().ok()?,
            is_stale: bytes.try_get_u8().ok()? != 0,
        };
        is_possible.then_some(header)
    }
}

/// Appends the block with this number, from 1.
pub(super) fn put_block(number: u64, content: &[u8], out: &mut Vec<u8>) {
    out.put_u32(content.len() as u32);
    out.put_u32(checksum(number, content));
    out.put_slice(content);
}

/// Makes the bytes of a snapshot.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    /// Whole blocks, which the caller writes and clears.
    pub(super) ready: Vec<u8>,
    block: Vec<u8>,
    blocks: u64,
}

impl Encoder {
    pub(super) fn new(header: &Header) -> Self {
        let mut encoder = Self::default();
        encoder.ready.put_slice(&MAGIC);
        header.encode(&mut encoder.block);
        encoder.end_block();
        encoder
    }

    fn end_block(&mut self) {
        self.blocks += 1;
        put_block(self.blocks, &self.block, &mut self.ready);
        self.block.clear();
    }

    pub(super) fn row(&mut self, name: &str, slot: &Slot) {
        self.block.put_u8(name.len() as u8);
        self.block.put_slice(name.as_bytes());
        slot.encode(&mut self.block);
        if self.block.len() >= BLOCK_BYTES {
            self.end_block();
        }
    }

    /// The remaining bytes, which end with an empty block.
    pub(super) fn finish(mut self) -> Vec<u8> {
        if !self.block.is_empty() {
            self.end_block();
        }
        self.end_block();
        self.ready
    }
}

/// What was read of a snapshot.
#[derive(Debug, Default)]
pub(super) struct Decoded {
    pub(super) header: Option<Header>,
    /// The header and every row were read.
    pub(super) is_whole: bool,
    pub(super) bytes: u64,
}

/// Passes every row that can be read to `take`. A read error counts as damage.
pub(super) fn decode(mut from: impl Read, mut take: impl FnMut(&str, Slot)) -> Decoded {
    let (mut decoded, mut head, mut block) = (Decoded::default(), [0; 8], Vec::new());
    if from.read_exact(&mut head).is_err() || head != MAGIC {
        return decoded;
    }
    decoded.bytes = MAGIC.len() as u64;
    let (mut number, mut all_sound) = (0, true);
    while from.read_exact(&mut head).is_ok() {
        number += 1;
        let mut fields = head.as_slice();
        let (len, crc) = (fields.get_u32() as usize, fields.get_u32());
        block.resize(len.min(BLOCK_BYTES_MAX), 0);
        if len > BLOCK_BYTES_MAX || from.read_exact(&mut block).is_err() {
            break;
        }
        decoded.bytes += (head.len() + len) as u64;
        if crc != checksum(number, &block) {
            all_sound = false;
        } else if number == 1 {
            decoded.header = Header::decode(&block);
        } else if block.is_empty() {
            decoded.is_whole = all_sound && decoded.header.is_some();
            break;
        } else {
            all_sound &= decode_rows(&block, &mut take).is_some();
        }
    }
    decoded
}

fn decode_rows(mut bytes: &[u8], take: &mut impl FnMut(&str, Slot)) -> Option<()> {
    while let Ok(len) = bytes.try_get_u8() {
        let name = std::str::from_utf8(bytes.split_off(..usize::from(len))?).ok()?;
        light::check(name).ok()?;
        take(name, Slot::decode(&mut bytes)?);
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(rows: u64) -> (Header, Vec<u8>) {
        let header = Header {
            generation: 2,
            file_entries: 256,
            entries: 256..300,
            at: 9000,
            changed_until: 8000,
            anchor: 7,
            is_stale: true,
        };
        let mut encoder = Encoder::new(&header);
        for next in 1..=rows {
            let slot = Slot {
                next,
                ..Slot::default()
            };
            encoder.row(&format!("%LMQ%{next}"), &slot);
        }
        (header, encoder.finish())
    }

    fn read(bytes: &[u8]) -> (Decoded, u64) {
        let mut rows = 0;
        let decoded = decode(bytes, |name, slot| {
            assert_eq!(name, format!("%LMQ%{}", slot.next));
            rows += 1;
        });
        (decoded, rows)
    }

    #[test]
    fn a_snapshot_that_is_short_or_changed_anywhere_is_not_whole() {
        let (header, bytes) = snapshot(3);
        let (decoded, rows) = read(&bytes);
        assert_eq!(
            (decoded.header, decoded.is_whole, rows),
            (Some(header), true, 3)
        );
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x10;
            assert!(
                !read(&changed).0.is_whole && !read(&bytes[..at]).0.is_whole,
                "{at}"
            );
        }
    }

    #[test]
    fn damage_costs_only_the_rows_of_its_block() {
        let (_, mut bytes) = snapshot(2000);
        bytes[1000] ^= 1;
        let (decoded, rows) = read(&bytes);
        assert!(!decoded.is_whole && (1500..2000).contains(&rows), "{rows}");
    }
}
