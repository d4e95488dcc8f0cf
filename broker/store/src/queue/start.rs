//! Finds the first entry of a queue whose record has not expired.
//!
//! **Invariant:** entries are read in blocks, so a search costs about ten reads even among the blanks with which a
//! late replica's queue begins.

use std::{io, ops::Range};

use super::unit::Unit;

/// Blanks in a row that are looked past for the entry before them.
const BLANK_RUN_MAX: u64 = 256;

/// Consecutive entries; `None` for one that is missing.
#[derive(Debug, Default)]
pub(super) struct Block {
    pub(super) first: u64,
    pub(super) units: Vec<Option<Unit>>,
}

/// The first of `entries` whose record is in a log that starts at `log_min`. `read` returns the entry at an index, and
/// as many of a range around it as one read gives.
pub(super) fn first_retained(
    entries: Range<u64>,
    log_min: u64,
    mut read: impl FnMut(u64, Range<u64>) -> io::Result<Block>,
) -> io::Result<u64> {
    let first = entries.start;
    let mut block = Block::default();
    let mut is_retained = |probe: u64| -> io::Result<bool> {
        let from = first.max(probe.saturating_sub(BLANK_RUN_MAX));
        // A blank for a lost message counts as the entry before it does.
        for index in (from..=probe).rev() {
            if !(block.first..block.first + block.units.len() as u64).contains(&index) {
                let earlier = first.max(from.saturating_sub(BLANK_RUN_MAX));
                block = read(index, earlier..probe + BLANK_RUN_MAX)?;
            }
            match block.units.get((index - block.first) as usize) {
                Some(Some(unit)) if unit.is_blank() => {}
                Some(Some(unit)) => return Ok(unit.offset >= log_min),
                // A missing entry is rebuilt when it is read; it must not hide those before it.
                Some(None) | None => return Ok(true),
            }
        }
        Ok(false)
    };
    if is_retained(first)? {
        return Ok(first);
    }
    let mut left = entries;
    loop {
        while !left.is_empty() {
            let middle = left.start.midpoint(left.end);
            if is_retained(middle)? {
                left.end = middle;
            } else {
                left.start = middle + 1;
            }
        }
        // An entry with a damaged offset looks expired, and must not hide those before it.
        if left.start < first + 2 || !is_retained(left.start - 2)? {
            return Ok(left.start);
        }
        left = first..left.start - 2;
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
}
