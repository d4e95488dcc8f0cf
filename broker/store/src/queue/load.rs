//! Finds out where a queue on the disk ends, without reading it.
//!
//! Entries whose records lie below `below` were written and forced before the checkpoint that says so,
//! and records of a queue ascend: so the last such entry is found by halving. Whatever stands behind
//! it, partly written units and files of odd length included, is written anew from the log.
//! **Invariant:** nothing at or beyond `below` is trusted. Changes no file.

use std::{io, ops::Range};

use super::{
    files::{Files, QueueName},
    start::{Block, first_retained},
    unit::{UNIT, Unit},
};

/// Entries that are read on each side of a probe, because the next probes are mostly near it.
const NEIGHBOURS: u64 = 16;

/// What the files of a queue say.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loaded {
    /// First index in the files.
    pub(crate) min: u64,
    /// Index behind the last trusted entry.
    pub(crate) next: u64,
    /// Where the last trusted record starts.
    pub(crate) last_offset: Option<u64>,
    /// Where it ends; 0 without one.
    pub(crate) last_end: u64,
    /// Whether something stands behind the trusted entries.
    pub(crate) stale: bool,
    /// The start of the log, once `min` is the first entry whose record it holds.
    pub(crate) records_from: Option<u64>,
}

impl Loaded {
    /// Moves `min` past the expired entries while the files are open. Otherwise the first pull of every queue would
    /// wait for the disk on an I/O thread, and after a change of master they all come at once.
    pub(crate) fn skip_expired(&mut self, files: &Files, name: QueueName<'_>, log_min: u64) {
        if self.min >= self.next {
            return;
        }
        let next = self.next;
        let read = |index, around: Range<u64>| {
            files.block(name, index, around.start..around.end.min(next))
        };
        // After an error, the first pull tries again and reports it.
        if let Ok(first) = first_retained(self.min..next, log_min, read) {
            self.min = first;
            self.records_from = Some(log_min);
        }
    }
}

/// Looks at the files of a queue; `hint` is where it ended when it was last seen whole, which spares
/// most probes.
pub(crate) fn load(
    files: &Files,
    name: QueueName<'_>,
    below: u64,
    hint: Option<u64>,
) -> io::Result<Loaded> {
    let bases = files.list(name.topic, name.queue_id)?;
    let Some(first) = bases.first() else {
        return Ok(Loaded::default());
    };
    let min = first / UNIT as u64;
    let mut block = Block::default();
    let mut unit = |index: u64| -> io::Result<Option<Unit>> {
        if !block.holds(index) {
            let around = index.saturating_sub(NEIGHBOURS)..index + NEIGHBOURS;
            block = files.block(name, index, around)?;
        }
        Ok(block.units_from(index).first().copied().flatten())
    };
    for (age, base) in bases.iter().rev().enumerate() {
        files.open_for_probes(name, *base)?;
        let mut trusted = |index: u64| -> io::Result<bool> {
            Ok(unit(index)?.is_some_and(|unit| unit.is_blank() || unit.end() <= below))
        };
        let start = base / UNIT as u64;
        if !trusted(start)? {
            continue;
        }
        let next = trusted_end(start..start + files.file_units(), hint, trusted)?;
        let last = unit(next - 1)?.filter(|unit| !unit.is_blank());
        let stale = age > 0 || behind(files, name, next)?;
        let Some(last) = last else {
            // Only fillers: the entries behind them are gone.
            return Ok(Loaded {
                min: next,
                next,
                stale,
                ..Loaded::default()
            });
        };
        return Ok(Loaded {
            min,
            next,
            last_offset: Some(last.offset),
            last_end: last.end(),
            stale,
            records_from: None,
        });
    }
    Ok(Loaded {
        min,
        next: min,
        stale: true,
        ..Loaded::default()
    })
}

/// The index behind the last trusted entry of a file whose first entry is trusted.
fn trusted_end(
    file: Range<u64>,
    hint: Option<u64>,
    mut trusted: impl FnMut(u64) -> io::Result<bool>,
) -> io::Result<u64> {
    let mut low = file.start + 1;
    if let Some(hint) = hint.filter(|hint| (low + 1..=file.end).contains(hint))
        && trusted(hint - 1)?
    {
        low = hint;
    }
    // Most queues end near where they were seen, or are short: steps double from there.
    let mut high = low;
    let mut stride = 1;
    while high < file.end && trusted(high)? {
        low = high + 1;
        high = (high + stride).min(file.end);
        stride *= 2;
    }
    while low < high {
        let middle = low.midpoint(high);
        if trusted(middle)? {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}

/// Whether anything was written at `index`, whole or in part.
fn behind(files: &Files, name: QueueName<'_>, index: u64) -> io::Result<bool> {
    if index.is_multiple_of(files.file_units()) {
        return Ok(false);
    }
    Ok(files
        .raw(name, index)?
        .is_none_or(|bytes| bytes != [0; UNIT]))
}
