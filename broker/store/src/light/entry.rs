//! The two values of the index, and their bytes: an entry for each message, and a slot for each queue.
//!
//! **Invariant:** an entry holds the links that its queue had before it. Links only lead to lower numbers, so every
//! walk ends.

use bytes::{Buf as _, BufMut as _};

use crate::queue::unit::Unit;

/// No queue offset is this high, so sums of them cannot overflow.
pub(super) const INDEX_MAX: u64 = 1 << 55;
/// The link of each level leads to the newest entry that began a block of this many queue offsets.
pub(super) const STRIDES: [u64; 4] = [1, 16, 256, 8192];
/// Bytes of an entry in its file.
pub(super) const ENTRY_BYTES: usize = 52;
const LINK_BYTES: usize = 6;
/// No entry has a number this high.
pub(super) const NUMBER_MAX: u64 = 1 << (8 * LINK_BYTES);

/// The number of an entry for each level; 0 for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Links([[u8; LINK_BYTES]; STRIDES.len()]);

impl Links {
    pub(super) fn get(&self, level: usize) -> u64 {
        self.0[level].as_slice().get_uint(LINK_BYTES)
    }

    fn set(&mut self, level: usize, number: u64) {
        self.0[level].copy_from_slice(&number.to_be_bytes()[8 - LINK_BYTES..]);
    }

    fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let mut links = Self::default();
        bytes.try_copy_to_slice(links.0.as_flattened_mut()).ok()?;
        Some(links)
    }
}

/// A message in one light queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) offset: u64,
    pub(super) size: u32,
    pub(super) tags_code: i32,
    pub(super) index: u64,
    pub(super) links: Links,
}

impl Entry {
    pub(super) fn unit(&self) -> Unit {
        Unit {
            offset: self.offset,
            size: self.size,
            tags_code: self.tags_code.into(),
        }
    }

    pub(super) fn end(&self) -> u64 {
        self.unit().end()
    }

    /// Whether all its links are lower than its own `number`.
    pub(super) fn leads_back(&self, number: u64) -> bool {
        (0..STRIDES.len()).all(|level| self.links.get(level) < number)
    }

    pub(super) fn encode(&self, number: u64, out: &mut Vec<u8>) {
        let start = out.len();
        out.put_u64(self.offset);
        out.put_u32(self.size);
        out.put_i32(self.tags_code);
        out.put_u64(self.index);
        out.put_slice(self.links.0.as_flattened());
        let crc = checksum(number, &out[start..]);
        out.put_u32(crc);
    }

    /// `None` unless these are the bytes of entry `number`.
    pub(super) fn decode(number: u64, bytes: &[u8]) -> Option<Self> {
        let (mut fields, crc) = bytes.split_last_chunk()?;
        if u32::from_be_bytes(*crc) != checksum(number, fields) {
            return None;
        }
        let entry = Self {
            offset: fields.try_get_u64().ok()?,
            size: fields.try_get_u32().ok()?,
            tags_code: fields.try_get_i32().ok()?,
            index: fields.try_get_u64().ok()?,
            links: Links::decode(&mut fields)?,
        };
        (entry.leads_back(number) && entry.size > 0 && entry.index < INDEX_MAX).then_some(entry)
    }
}

/// A CRC-32 that begins with a position, so that sound bytes in the wrong place fail it.
pub(super) fn checksum(position: u64, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(position as u32);
    hasher.update(bytes);
    hasher.finalize()
}

/// All that memory holds of a queue. The default stands for no queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Slot {
    pub(super) next: u64,
    /// The first queue offset, unless the log has expired beyond `start`.
    pub(super) min: u64,
    /// Where the record of `min` starts.
    pub(super) start: u64,
    /// Where the last record ends.
    pub(super) end: u64,
    pub(super) stored_at: i64,
    pub(super) links: Links,
}

impl Slot {
    pub(super) fn has_entries(&self) -> bool {
        self.links.get(0) != 0
    }

    /// Makes `entry`, which has the slot's links, the newest one.
    pub(super) fn push(&mut self, number: u64, entry: &Entry, stored_at: i64) {
        let is_first = !self.has_entries();
        if is_first {
            (self.min, self.start) = (entry.index, entry.offset);
        }
        let last = self.next.saturating_sub(1);
        for (level, stride) in STRIDES.into_iter().enumerate() {
            if is_first || level == 0 || entry.index / stride != last / stride {
                self.links.set(level, number);
            }
        }
        (self.next, self.end, self.stored_at) = (entry.index + 1, entry.end(), stored_at);
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        for word in [self.next, self.min, self.start, self.end] {
            out.put_u64(word);
        }
        out.put_i64(self.stored_at);
        out.put_slice(self.links.0.as_flattened());
    }

    pub(super) fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let slot = Self {
            next: bytes.try_get_u64().ok()?,
            min: bytes.try_get_u64().ok()?,
            start: bytes.try_get_u64().ok()?,
            end: bytes.try_get_u64().ok()?,
            stored_at: bytes.try_get_i64().ok()?,
            links: Links::decode(bytes)?,
        };
        (slot.min <= slot.next && slot.next <= INDEX_MAX).then_some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_refused_in_another_place_and_with_any_bit_changed() {
        let mut entry = Entry {
            offset: 1 << 40,
            size: 200,
            tags_code: -7,
            index: 16,
            links: Links::default(),
        };
        entry.links.set(1, 1 << 33);
        let (number, mut bytes) = (1 << 34, Vec::new());
        entry.encode(number, &mut bytes);
        assert_eq!(bytes.len(), ENTRY_BYTES);
        assert_eq!(Entry::decode(number, &bytes), Some(entry));
        assert_eq!(Entry::decode(number + 1, &bytes), None);
        for bit in 0..ENTRY_BYTES * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Entry::decode(number, &changed), None, "{bit}");
        }
    }
}
