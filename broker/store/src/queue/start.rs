//! Finds the first entry of a queue whose record has not expired.
//!
//! **Invariant:** entries are read in blocks, so a search costs about ten reads even among the blanks with which a
//! late replica's queue begins.

use std::{io, ops::Range};

use super::unit::Unit;

/// How many blank or damaged entries in a row are looked past: more than a page of the file holds.
const RUN_MAX: u64 = 256;

/// Consecutive entries; `None` for one that is missing.
#[derive(Debug, Default)]
pub(super) struct Block {
    pub(super) first: u64,
    pub(super) units: Vec<Option<Unit>>,
}

impl Block {
    pub(super) fn holds(&self, index: u64) -> bool {
        (self.first..self.first + self.units.len() as u64).contains(&index)
    }

    /// The entries from `index` on, which is not before the block.
    pub(super) fn units_from(&self, index: u64) -> &[Option<Unit>] {
        let skipped = (index - self.first) as usize;
        self.units.get(skipped..).unwrap_or_default()
    }
}

/// The first of `entries` whose record is in a log that starts at `log_min`. `read` returns the entry at an index, and
/// as many of a range around it as one read gives.
pub(super) fn first_retained(
    entries: Range<u64>,
    log_min: u64,
    read: impl FnMut(u64, Range<u64>) -> io::Result<Block>,
) -> io::Result<u64> {
    let first = entries.start;
    let mut search = Search {
        first,
        log_min,
        block: Block::default(),
        read,
    };
    if search.is_retained(first)? {
        return Ok(first);
    }
    let mut left = entries;
    loop {
        while !left.is_empty() {
            let middle = left.start.midpoint(left.end);
            if search.is_retained(middle)? {
                left.end = middle;
            } else {
                left.start = middle + 1;
            }
        }
        // Entries with damaged offsets look expired, and must not hide those before them.
        match search.retained_before(left.start)? {
            Some(earlier) => left = first..earlier,
            None => return Ok(left.start),
        }
    }
}

struct Search<Read> {
    first: u64,
    log_min: u64,
    /// The result of the last read.
    block: Block,
    read: Read,
}

impl<Read: FnMut(u64, Range<u64>) -> io::Result<Block>> Search<Read> {
    /// The entries from `index` to the end of a block that holds it.
    fn units_from(&mut self, index: u64) -> io::Result<&[Option<Unit>]> {
        if !self.block.holds(index) {
            let earlier = self.first.max(index.saturating_sub(2 * RUN_MAX));
            self.block = (self.read)(index, earlier..index + RUN_MAX)?;
        }
        Ok(self.block.units_from(index))
    }

    fn run_start(&self, index: u64) -> u64 {
        self.first.max(index.saturating_sub(RUN_MAX))
    }

    fn is_retained(&mut self, probe: u64) -> io::Result<bool> {
        let log_min = self.log_min;
        for index in (self.run_start(probe)..=probe).rev() {
            let witness = match self.units_from(index)? {
                // A blank for a lost message counts as the entry before it does.
                [Some(unit), ..] if unit.is_blank() => continue,
                [Some(unit), ..] => Some(unit),
                // A missing entry is rebuilt when it is read, so it is retained unless a later one has expired.
                // The next one is skipped, because the damage may end inside it.
                later => later.iter().flatten().filter(|it| !it.is_blank()).nth(1),
            };
            return Ok(witness.is_none_or(|unit| unit.offset >= log_min));
        }
        Ok(false)
    }

    /// An entry shortly before `end` that counts as retained.
    fn retained_before(&mut self, end: u64) -> io::Result<Option<u64>> {
        for index in (self.run_start(end)..end).rev() {
            let is_blank = matches!(self.units_from(index)?, [Some(unit), ..] if unit.is_blank());
            if !is_blank && self.is_retained(index)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_entry_behind_any_number_of_blanks_is_found_in_a_dozen_reads() {
        let stored = Unit {
            offset: 5000,
            size: 100,
            ..Unit::BLANK
        };
        for blanks in [0, 1, 255, 257, 1000, 123_456, 299_990] {
            let mut reads = 0;
            let unit = |index| Some(if index < blanks { Unit::BLANK } else { stored });
            let found = first_retained(0..blanks + 10, 4096, |_, range| {
                reads += 1;
                Ok(Block {
                    first: range.start,
                    units: range.map(unit).collect(),
                })
            });
            assert_eq!(found.unwrap(), blanks);
            assert!(reads <= 12, "{reads} reads behind {blanks} blanks");
        }
    }

    fn record(index: u64) -> Unit {
        Unit {
            offset: index * 100,
            size: 100,
            ..Unit::BLANK
        }
    }

    /// The entries in `damaged` read as `found`.
    fn first_with(damaged: &Range<u64>, found: Option<Unit>) -> u64 {
        first_of(|index| {
            if damaged.contains(&index) {
                found
            } else {
                Some(record(index))
            }
        })
    }

    /// Of 1,000 entries, the first 216 have expired.
    fn first_of(unit: impl Fn(u64) -> Option<Unit>) -> u64 {
        let read = |_, range: Range<u64>| {
            Ok(Block {
                first: range.start,
                units: (range.start..range.end.min(1000)).map(&unit).collect(),
            })
        };
        first_retained(0..1000, 21_600, read).unwrap()
    }

    #[test]
    fn up_to_a_page_of_damaged_entries_hides_no_message_before_them() {
        for length in [1, 2, 6, 206] {
            for start in (217..1000).step_by(7) {
                let damaged = start..start + length;
                assert_eq!(first_with(&damaged, Some(record(0))), 216, "{damaged:?}");
                assert_eq!(first_with(&damaged, None), 216, "{damaged:?}");
            }
        }
    }

    #[test]
    fn zeroed_pages_that_end_inside_an_entry_hide_no_message() {
        for start in [100, 230, 400] {
            let first = first_of(|index| match index {
                500 => Some(record(0)),
                _ if (start..500).contains(&index) => None,
                _ => Some(record(index)),
            });
            assert_eq!(first, start.min(216));
        }
    }

    #[test]
    fn a_missing_entry_has_expired_only_if_a_later_one_has() {
        for missing in [0..1, 0..205, 125..126, 213..214] {
            assert_eq!(first_with(&missing, None), 216, "{missing:?}");
        }
        assert_eq!(first_with(&(210..220), None), 210);
    }
}
