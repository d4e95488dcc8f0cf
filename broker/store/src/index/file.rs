//! One index file (`IndexFile`, `IndexHeader`).
//!
//! | field | bytes | at |
//! |---|---|---|
//! | store time of the first, last indexed record | 8, 8 | 0, 8 |
//! | log offset of the first, last indexed record | 8, 8 | 16, 24 |
//! | slots in use | 4 | 32 |
//! | next entry number, from 1 on | 4 | 36 |
//! | slots: number of the newest entry, 0 = none | 4 each | 40 |
//! | entries: hash i32, log offset i64, seconds since the first record i32, number of the next older entry of the slot i32 | 20 each | 40 + 4 · slots |
//!
//! **Invariant:** an entry's link is smaller than its own number, so chains end. Blocks are allocated
//! before they are written. Knows hashes only, no keys.

use std::{
    fs::OpenOptions,
    io,
    num::Wrapping,
    path::{Path, PathBuf},
};

use crate::{
    mmap::Pages,
    storage::{Disk, DiskAction},
};

const HEADER: usize = 40;
const SLOT: usize = 4;
/// As many bytes of empty slots as are looked at together.
const EMPTY: [u8; 1024 * SLOT] = [0; 1024 * SLOT];
const ENTRY: usize = 20;
/// Entry bytes allocated in one step.
const STEP: usize = 4 * 1024 * 1024;

const BEGIN_TIME: usize = 0;
const END_TIME: usize = 8;
const BEGIN_OFFSET: usize = 16;
const END_OFFSET: usize = 24;
const SLOTS_USED: usize = 32;
const COUNT: usize = 36;

/// Sizes of all files of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape {
    pub(super) slots: u32,
    pub(super) entries: u32,
}

impl Shape {
    pub(super) const fn bytes(self) -> usize {
        HEADER + self.slots as usize * SLOT + self.entries as usize * ENTRY
    }

    const fn entry_at(self, number: i32) -> usize {
        HEADER + self.slots as usize * SLOT + number as usize * ENTRY
    }

    const fn slot_at(self, hash: i32) -> usize {
        HEADER + (hash as u32 % self.slots) as usize * SLOT
    }
}

/// An entry of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hit {
    pub(super) offset: u64,
    /// Store time of the record, cut to seconds after the file's first record.
    pub(super) about: i64,
}

/// An open file.
#[derive(Debug)]
pub(super) struct IndexFile {
    pages: Pages,
    path: PathBuf,
    shape: Shape,
    allocated: usize,
}

impl IndexFile {
    pub(super) fn create(path: &Path, shape: Shape, disk: &Disk) -> io::Result<Self> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path)?;
        file.set_len(shape.bytes() as u64)?;
        let pages = Pages::open(file, shape.bytes())?;
        let mut made = Self {
            pages,
            path: path.to_path_buf(),
            shape,
            allocated: 0,
        };
        if let Err(error) = made.allocate(HEADER + shape.slots as usize * SLOT + ENTRY, disk) {
            let _ = std::fs::remove_file(path);
            return Err(error);
        }
        made.set_i32(COUNT, 1);
        Ok(made)
    }

    pub(super) fn open(path: &Path, shape: Shape) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let pages = Pages::open(file, shape.bytes())?;
        Ok(Self {
            pages,
            path: path.to_path_buf(),
            shape,
            allocated: 0,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    fn allocate(&mut self, upto: usize, disk: &Disk) -> io::Result<()> {
        if upto <= self.allocated {
            return Ok(());
        }
        let end = upto.next_multiple_of(STEP).min(self.shape.bytes());
        disk.before(DiskAction::WriteIndex)?;
        self.pages.allocate(self.allocated, end - self.allocated)?;
        self.allocated = end;
        Ok(())
    }

    fn i32(&self, at: usize) -> i32 {
        let rest = self.pages.bytes().get(at..).unwrap_or_default();
        rest.first_chunk().copied().map_or(0, i32::from_be_bytes)
    }

    fn i64(&self, at: usize) -> i64 {
        let rest = self.pages.bytes().get(at..).unwrap_or_default();
        rest.first_chunk().copied().map_or(0, i64::from_be_bytes)
    }

    fn set(&mut self, at: usize, value: &[u8]) {
        if let Some(part) = self.pages.bytes_mut().get_mut(at..at + value.len()) {
            part.copy_from_slice(value);
        }
    }

    fn set_i32(&mut self, at: usize, value: i32) {
        self.set(at, &value.to_be_bytes());
    }

    fn set_i64(&mut self, at: usize, value: i64) {
        self.set(at, &value.to_be_bytes());
    }

    /// Number of the next entry.
    fn count(&self) -> i32 {
        self.i32(COUNT).clamp(1, self.shape.entries as i32)
    }

    pub(super) fn entries(&self) -> u64 {
        self.count() as u64 - 1
    }

    pub(super) fn is_full(&self) -> bool {
        self.count() >= self.shape.entries as i32
    }

    pub(super) fn begin_time(&self) -> i64 {
        self.i64(BEGIN_TIME)
    }

    pub(super) fn end_time(&self) -> i64 {
        self.i64(END_TIME)
    }

    pub(super) fn begin_offset(&self) -> u64 {
        self.i64(BEGIN_OFFSET).max(0) as u64
    }

    pub(super) fn end_offset(&self) -> u64 {
        self.i64(END_OFFSET).max(0) as u64
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count() <= 1
    }

    /// Adds an entry; `false` if the file is full.
    pub(super) fn put(
        &mut self,
        hash: i32,
        offset: u64,
        stored_at: i64,
        disk: &Disk,
    ) -> io::Result<bool> {
        let number = self.count();
        if self.is_full() {
            return Ok(false);
        }
        let entry = self.shape.entry_at(number);
        self.allocate(entry + ENTRY, disk)?;
        let slot = self.shape.slot_at(hash);
        let before = self.i32(slot);
        let older = if before > 0 && before < number {
            before
        } else {
            0
        };
        let begin = self.begin_time();
        let seconds = if begin <= 0 {
            0
        } else {
            (stored_at - begin).max(0) / 1000
        };
        let mut bytes = [0; ENTRY];
        bytes[..4].copy_from_slice(&hash.to_be_bytes());
        bytes[4..12].copy_from_slice(&(offset as i64).to_be_bytes());
        let seconds = seconds.min(i64::from(i32::MAX)) as i32;
        bytes[12..16].copy_from_slice(&seconds.to_be_bytes());
        bytes[16..].copy_from_slice(&older.to_be_bytes());
        self.set(entry, &bytes);
        self.set_i32(slot, number);
        if number == 1 {
            self.set_i64(BEGIN_OFFSET, offset as i64);
            self.set_i64(BEGIN_TIME, stored_at);
        }
        if older == 0 {
            let used = self.i32(SLOTS_USED);
            self.set_i32(SLOTS_USED, used.saturating_add(1));
        }
        self.set_i64(END_OFFSET, offset as i64);
        self.set_i64(END_TIME, stored_at);
        self.set_i32(COUNT, number + 1);
        Ok(true)
    }

    /// Drops the entries of records at or behind `end`, as if they had never been added.
    pub(super) fn cut(&mut self, end: u64) {
        let before = self.count();
        let mut count = before;
        while count > 1 {
            let number = count - 1;
            let at = self.shape.entry_at(number);
            if (self.i64(at + 4).max(0) as u64) < end {
                break;
            }
            let (slot, older) = (self.shape.slot_at(self.i32(at)), self.i32(at + 16));
            if self.i32(slot) == number {
                self.set_i32(slot, if older < number { older } else { 0 });
                if older == 0 {
                    let used = self.i32(SLOTS_USED);
                    self.set_i32(SLOTS_USED, (used - 1).max(0));
                }
            }
            self.set(at, &[0; ENTRY]);
            count = number;
        }
        if count == before {
            return;
        }
        self.set_i32(COUNT, count);
        let last = self.shape.entry_at(count - 1);
        let seconds = i64::from(self.i32(last + 12));
        self.set_i64(END_OFFSET, self.i64(last + 4));
        // An entry knows whole seconds: the end of its last one covers the record.
        self.set_i64(END_TIME, self.begin_time() + seconds * 1000 + 999);
    }

    /// The entries of a hash, newest first.
    pub(super) fn hits(&self, hash: i32) -> impl Iterator<Item = Hit> + '_ {
        let count = self.count();
        let begin = self.begin_time();
        let mut number = self.i32(self.shape.slot_at(hash));
        std::iter::from_fn(move || {
            while number > 0 && number < count {
                let at = self.shape.entry_at(number);
                let older = self.i32(at + 16);
                let found = self.i32(at) == hash;
                let offset = self.i64(at + 4).max(0) as u64;
                let about = begin + i64::from(self.i32(at + 12)) * 1000;
                number = if older < number { older } else { 0 };
                if found {
                    return Some(Hit { offset, about });
                }
            }
            None
        })
    }

    /// Whether the file may be built on after a crash. Any page that was not synced may be an old one:
    /// then a slot names an entry that was not counted, or not the newest of its chain, or an entry
    /// is blank or out of order. Entries of records below `synced` are on the disk for certain.
    pub(super) fn is_consistent(&self, synced: u64) -> bool {
        let count = self.i32(COUNT);
        if count < 1 || count > self.shape.entries as i32 {
            return false;
        }
        let slots_end = HEADER + self.shape.slots as usize * SLOT;
        let Some(slots) = self.pages.bytes().get(HEADER..slots_end) else {
            return false;
        };
        // Most slots of a young file are empty: a part without any is passed over in one comparison.
        let used = slots
            .chunks(EMPTY.len())
            .filter(|part| EMPTY.get(..part.len()) != Some(*part));
        let mut used = used.flat_map(|part| part.chunks_exact(SLOT));
        let slots_sound = used.all(|slot| {
            slot.try_into()
                .is_ok_and(|slot| (0..count).contains(&i32::from_be_bytes(slot)))
        });
        slots_sound && self.newest_are_sound(count, synced)
    }

    fn newest_are_sound(&self, count: i32, synced: u64) -> bool {
        // One bit for each slot whose newest entry was met.
        let mut met = vec![0u64; self.shape.slots as usize / 64 + 1];
        let begin = self.i64(BEGIN_OFFSET).max(0);
        let mut later = self.i64(END_OFFSET);
        for number in (1..count).rev() {
            let at = self.shape.entry_at(number);
            let (hash, offset, older) = (self.i32(at), self.i64(at + 4), self.i32(at + 16));
            let blank = hash == 0 && offset == 0;
            let in_order = (begin..=later).contains(&offset) && (0..number).contains(&older);
            if blank || !in_order || (number == count - 1 && offset != later) {
                return false;
            }
            if (offset as u64) < synced {
                break;
            }
            let slot = hash as u32 % self.shape.slots;
            let (word, bit) = (slot as usize / 64, 1 << (slot % 64));
            if met.get(word).is_some_and(|word| word & bit == 0) {
                if self.i32(self.shape.slot_at(hash)) != number {
                    return false;
                }
                if let Some(word) = met.get_mut(word) {
                    *word |= bit;
                }
            }
            later = offset;
        }
        true
    }

    fn offset_of(&self, number: i32) -> u64 {
        self.i64(self.shape.entry_at(number) + 4).max(0) as u64
    }

    /// The slot of an entry's hash holds this number.
    fn head_of(&self, number: i32) -> i32 {
        self.i32(self.shape.slot_at(self.i32(self.shape.entry_at(number))))
    }

    pub(super) fn covers(&self, offset: u64) -> bool {
        !self.is_empty() && (self.begin_offset()..=self.end_offset()).contains(&offset)
    }

    /// Whether the first and the last entry agree with the header and with their slots.
    pub(super) fn has_sound_ends(&self) -> bool {
        let last = self.count() - 1;
        if self.is_empty() {
            return self.i32(self.shape.entry_at(1)) == 0;
        }
        (self.offset_of(1), self.offset_of(last)) == (self.begin_offset(), self.end_offset())
            && (1..=last).contains(&self.head_of(1))
            && self.head_of(last) == last
    }

    /// Whether every entry can be reached from its slot. Reads the whole file in order, and needs no memory.
    ///
    /// Since links lead backwards, that is so exactly if each entry is named once: by its slot, or by another entry of
    /// that slot. The entries and the names are compared by the sums of their fingerprints.
    pub(super) fn has_sound_chains(&self) -> bool {
        let mut entries = Wrapping(0);
        let mut named = Wrapping(0);
        for number in 1..self.count() {
            let at = self.shape.entry_at(number);
            let slot = self.i32(at) as u32 % self.shape.slots;
            let older = self.i32(at + 16);
            if older >= number {
                return false;
            }
            entries += fingerprint(slot, number);
            named += fingerprint(slot, older);
        }
        for slot in 0..self.shape.slots {
            named += fingerprint(slot, self.i32(HEADER + slot as usize * SLOT));
        }
        entries == named
    }

    /// The hashes under which a lookup with a window around `stored_at` finds the record at `offset`, if the
    /// chains are sound.
    pub(super) fn hashes_of(&self, offset: u64, stored_at: i64) -> impl Iterator<Item = i32> + '_ {
        let (mut low, mut high) = (1, self.count());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.offset_of(middle) < offset {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        let begin = self.begin_time();
        let has_right_header = (low > 1 || begin == stored_at)
            && (offset < self.end_offset() || self.end_time() >= stored_at);
        let seconds = (stored_at.saturating_sub(begin) / 1000).clamp(0, i32::MAX.into());
        (low..self.count())
            .take_while(move |number| has_right_header && self.offset_of(*number) == offset)
            .filter_map(move |number| {
                let at = self.shape.entry_at(number);
                // Java counts the time of the first entry from the end of the previous file.
                let is_timely =
                    number == 1 || begin <= 0 || i64::from(self.i32(at + 12)) == seconds;
                is_timely.then(|| self.i32(at))
            })
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.pages.sync()
    }

    pub(super) fn release(&mut self) {
        self.pages.release();
    }
}

/// Differs for every entry of every slot, and is 0 for none. The steps are those of SplitMix64: with a linear hash,
/// entries that have changed their slots would keep their sum.
fn fingerprint(slot: u32, number: i32) -> u64 {
    if number == 0 {
        return 0;
    }
    let mut bits = u64::from(slot) << 32 | u64::from(number as u32);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const SHAPE: Shape = Shape {
        slots: 7,
        entries: 20,
    };

    fn file(dir: &Path) -> IndexFile {
        IndexFile::create(&dir.join("20260101000000000"), SHAPE, &Disk::default()).unwrap()
    }

    #[test]
    fn bytes_stand_where_the_table_says() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        assert!(index.put(8, 1000, 50_000, &Disk::default()).unwrap());
        assert!(index.put(1, 2000, 52_999, &Disk::default()).unwrap());
        index.sync().unwrap();
        let bytes = std::fs::read(index.path()).unwrap();
        assert_eq!(bytes.len(), 40 + 28 + 400);
        let word = |at: usize| i64::from_be_bytes(bytes[at..at + 8].try_into().unwrap());
        let half = |at: usize| i32::from_be_bytes(bytes[at..at + 4].try_into().unwrap());
        assert_eq!(
            [word(0), word(8), word(16), word(24)],
            [50_000, 52_999, 1000, 2000]
        );
        assert_eq!((half(32), half(36)), (1, 3));
        assert_eq!(half(40 + 4), 2);
        let second = 40 + 28 + 2 * 20;
        assert_eq!(
            (
                half(second),
                word(second + 4),
                half(second + 12),
                half(second + 16)
            ),
            (1, 2000, 2, 1)
        );
    }

    #[test]
    fn all_keys_of_a_full_file_are_found_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        for number in 1..20 {
            assert!(
                index
                    .put(number, number as u64 * 10, 1_000, &Disk::default())
                    .unwrap()
            );
        }
        assert!(index.is_full());
        assert!(!index.put(1, 1, 1, &Disk::default()).unwrap());
        let path = index.path().to_path_buf();
        drop(index);
        let index = IndexFile::open(&path, SHAPE).unwrap();
        assert!(index.is_consistent(0));
        for number in 1..20 {
            let offsets: Vec<_> = index.hits(number).map(|hit| hit.offset).collect();
            assert_eq!(offsets, [number as u64 * 10]);
        }
    }

    #[test]
    fn a_cut_file_is_as_if_the_later_entries_had_never_been() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        let mut before = Vec::new();
        for number in 1..20 {
            before.push(index.pages.bytes().to_vec());
            let stored_at = 1_000 + i64::from(number) * 400;
            index
                .put(number * 3, number as u64 * 10, stored_at, &Disk::default())
                .unwrap();
        }
        for number in (2..20).rev() {
            index.cut(number as u64 * 10);
            assert!(index.is_consistent(0));
            let expected = &before[number as usize - 1];
            let bytes = index.pages.bytes();
            assert_eq!(bytes[..END_TIME], expected[..END_TIME]);
            assert_eq!(bytes[BEGIN_OFFSET..], expected[BEGIN_OFFSET..]);
            let end = i64::from_be_bytes(expected[END_TIME..BEGIN_OFFSET].try_into().unwrap());
            assert!((end..end + 1000).contains(&index.end_time()));
        }
        index.cut(0);
        assert!(index.is_empty());
    }

    #[test]
    fn a_header_behind_its_slots_is_noticed_and_no_chain_runs_forever() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        for number in 1..6 {
            index.put(3, number, 1_000, &Disk::default()).unwrap();
        }
        index.set_i32(COUNT, 3);
        assert!(!index.is_consistent(0));
        index.set_i32(COUNT, 6);
        let at = SHAPE.entry_at(5) + 16;
        index.set_i32(at, 5);
        assert!(!index.is_consistent(0));
        assert_eq!(index.hits(3).count(), 1);
    }

    #[test]
    fn old_pages_among_new_ones_are_noticed_whichever_they_are() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        for number in 1..10 {
            index
                .put(number, number as u64 * 10, 1_000, &Disk::default())
                .unwrap();
        }
        assert!(index.is_consistent(0));
        // A slot that still names the entry before its newest one.
        let slot = SHAPE.slot_at(9);
        index.set_i32(slot, 2);
        assert!(!index.is_consistent(0));
        assert!(!index.is_consistent(90));
        assert!(index.is_consistent(91), "synced, so it is not looked at");
        index.set_i32(slot, 9);
        assert!(index.is_consistent(0));
        // Entries that were never written.
        for number in [1, 5, 9] {
            let at = SHAPE.entry_at(number);
            let kept: [u8; ENTRY] = index.pages.bytes()[at..at + ENTRY].try_into().unwrap();
            index.set(at, &[0; ENTRY]);
            assert!(!index.is_consistent(0), "entry {number}");
            index.set(at, &kept);
            assert!(index.is_consistent(0));
        }
        // Entries of an earlier life, out of order.
        index.set_i64(SHAPE.entry_at(4) + 4, 60);
        assert!(!index.is_consistent(0));
    }

    /// Follows each chain, as a lookup does.
    fn reaches_every_entry_and_nothing_else(index: &IndexFile) -> bool {
        let slot_of = |number| SHAPE.slot_at(index.i32(SHAPE.entry_at(number)));
        (0..SHAPE.slots as i32).all(|hash| {
            let slot = SHAPE.slot_at(hash);
            let mut next = index.i32(slot);
            let mut newest_first = (1..index.count()).rev().filter(|it| slot_of(*it) == slot);
            let is_linked = newest_first.all(|number| {
                std::mem::replace(&mut next, index.i32(SHAPE.entry_at(number) + 16)) == number
            });
            is_linked && next == 0
        })
    }

    #[test]
    fn two_slots_that_have_exchanged_their_chains_are_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        for hash in [1, 2] {
            index.put(hash, 10, 1_000, &Disk::default()).unwrap();
        }
        assert!(index.has_sound_chains());
        index.set_i32(SHAPE.slot_at(1), 2);
        index.set_i32(SHAPE.slot_at(2), 1);
        assert!(!index.has_sound_chains());
    }

    #[test]
    fn a_chain_that_names_each_entry_once_but_leads_forwards_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let mut index = file(dir.path());
        for offset in [10, 20] {
            index.put(3, offset, 1_000, &Disk::default()).unwrap();
        }
        index.set_i32(SHAPE.slot_at(3), 1);
        index.set_i32(SHAPE.entry_at(1) + 16, 2);
        index.set_i32(SHAPE.entry_at(2) + 16, 0);
        assert!(!index.has_sound_chains());
    }

    proptest! {
        #[test]
        fn chains_count_as_sound_exactly_if_following_them_reaches_every_entry(
            hashes in vec(0..30, 1..20),
            damage in vec((0..3, 0..20, -1..21), 0..4),
        ) {
            let dir = tempfile::tempdir().unwrap();
            let mut index = file(dir.path());
            for hash in hashes {
                index.put(hash, 10, 1_000, &Disk::default()).unwrap();
            }
            for (field, number, value) in damage {
                let at = match field {
                    0 => SHAPE.slot_at(number),
                    1 => SHAPE.entry_at(number),
                    _ => SHAPE.entry_at(number) + 16,
                };
                index.set_i32(at, value);
            }
            prop_assert_eq!(index.has_sound_chains(), reaches_every_entry_and_nothing_else(&index));
        }
    }
}
