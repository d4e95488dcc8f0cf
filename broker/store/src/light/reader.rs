//! Reads one light queue by following its links back from the newest entry.
//!
//! **Invariant:** sees the queue as it was when the reader was made, and holds no lock between calls. It reads only the
//! entries on its way, so a reader that keeps up touches no file.

use std::{io, ops::Range, sync::Arc};

use rmq_protocol::message::Record;

use super::{
    entries::damaged,
    entry::{Entry, STRIDES, Slot},
    index::Index,
    record::Change,
};
use crate::{queue::unit::Unit, read::Patience};

/// A light queue at one moment.
#[derive(Clone, Debug)]
pub(crate) struct Reader<'a> {
    index: Arc<Index>,
    name: &'a str,
    pub(super) slot: Slot,
    patience: Patience,
}

impl<'a> Reader<'a> {
    pub(crate) fn find(index: Arc<Index>, name: &'a str, patience: Patience) -> Option<Self> {
        let slot = index.slots.get(name)?;
        Some(Self::new(index, name, slot, patience))
    }

    pub(super) fn new(index: Arc<Index>, name: &'a str, slot: Slot, patience: Patience) -> Self {
        Self {
            index,
            name,
            slot,
            patience,
        }
    }

    pub(crate) fn next(&self) -> u64 {
        self.slot.next
    }

    /// Whether `record` is message `index` of this queue.
    pub(crate) fn holds(&self, record: &Record<'_>, index: u64) -> bool {
        let change = Change::parse(record.topic, record.sys_flag, record.properties);
        change.is_some_and(|it| !it.deletes && it.queues().any(|it| it == (self.name, index)))
    }

    /// Has the index rebuilt, because an entry does not lead to its record.
    pub(crate) fn report_mismatch(&self) {
        let cause = format_args!("an entry of {:?} does not lead to its record", self.name);
        self.index.mark_stale(&cause);
    }

    /// The oldest entry of those at the end of the queue for which `is_late` holds. `may_be_late` spares reads: it is
    /// given the stride and the target of a link, and the queue offset that the walk has reached.
    fn oldest(
        &self,
        patience: Patience,
        may_be_late: impl Fn(u64, u64, u64) -> bool,
        is_late: impl Fn(&Entry) -> bool,
    ) -> io::Result<Option<Entry>> {
        let (mut links, mut reached, mut oldest) = (self.slot.links, self.slot.next, None);
        for (level, stride) in STRIDES.into_iter().enumerate().rev() {
            while may_be_late(stride, links.get(level), reached)
                && let Some(entry) = self.index.entry(links.get(level), patience)?
                && is_late(&entry)
            {
                (links, reached, oldest) = (entry.links, entry.index, Some(entry));
            }
        }
        Ok(oldest)
    }

    /// The queue offset behind the last entry whose record ends at or below `limit`.
    pub(crate) fn end_below(&self, limit: u64) -> io::Result<u64> {
        if self.slot.end <= limit {
            return Ok(self.slot.next);
        }
        let first = self.index.entries.first_that_may_pass(limit);
        let may_be_late = |_, number, _| number >= first;
        let hidden = self.oldest(self.patience, may_be_late, |it| it.end() > limit)?;
        Ok(hidden.map_or(self.slot.next, |entry| entry.index))
    }

    /// The first queue offset whose record is in a log that begins at `log_min`.
    pub(crate) fn min(&self, log_min: u64) -> io::Result<u64> {
        self.find_min(log_min, self.patience)
    }

    /// The same, or a lower one if it would take a wait for the disk.
    pub(crate) fn min_at_once(&self, log_min: u64) -> u64 {
        let found = self.find_min(log_min, Patience::InMemory);
        found.unwrap_or(self.slot.min)
    }

    /// The same, or a lower one if it would take any read.
    pub(super) fn known_min(&self, log_min: u64) -> u64 {
        let is_empty = self.slot.end <= log_min;
        if is_empty {
            self.slot.next
        } else {
            self.slot.min
        }
    }

    fn find_min(&self, log_min: u64, patience: Patience) -> io::Result<u64> {
        if self.slot.start >= log_min || self.slot.end <= log_min {
            return Ok(self.known_min(log_min));
        }
        let Some(first) = self.oldest(patience, |_, _, _| true, |it| it.offset >= log_min)? else {
            return Ok(self.slot.next);
        };
        // Any snapshot may have the old values or the new ones.
        self.index.slots.update(self.name, |stored| {
            if let Some(slot) = stored.as_mut().filter(|it| it.start == self.slot.start) {
                (slot.min, slot.start) = (first.index, first.offset);
            }
        });
        Ok(first.index)
    }

    /// Appends a unit for each of the queue offsets `wanted`, or nothing if it fails. For offsets without an entry,
    /// `missing` is given the part of the log in which their records must have been.
    pub(crate) fn units(
        &self,
        wanted: Range<u64>,
        missing: impl Fn(Range<u64>) -> Unit,
        out: &mut Vec<Unit>,
    ) -> io::Result<()> {
        let start = out.len();
        let read = self.units_backwards(wanted, missing, out);
        if read.is_err() {
            out.truncate(start);
        }
        out[start..].reverse();
        read
    }

    fn units_backwards(
        &self,
        wanted: Range<u64>,
        missing: impl Fn(Range<u64>) -> Unit,
        out: &mut Vec<Unit>,
    ) -> io::Result<()> {
        let mut end = wanted.end.min(self.slot.next);
        let may_be_late =
            |stride: u64, _, reached: u64| reached.saturating_sub(1) / stride * stride >= end;
        let later = self.oldest(self.patience, may_be_late, |it| it.index >= end)?;
        let mut link = later.map_or(self.slot.links, |it| it.links).get(0);
        let mut before = later.map_or(u64::MAX, |it| it.offset);
        while end > wanted.start {
            let entry = self.index.entry(link, self.patience)?;
            let after = entry.map_or(0, |it| it.index + 1);
            // After a repair the log may have a record that this index lacks.
            if after > end || (after < end && self.index.is_stale()) {
                self.report_mismatch();
                return Err(damaged(link));
            }
            if after < end {
                let unit = missing(entry.map_or(0, |it| it.end()).min(before)..before);
                out.extend((after.max(wanted.start)..end).map(|_| unit));
            }
            let Some(entry) = entry.filter(|it| it.index >= wanted.start) else {
                break;
            };
            out.push(entry.unit());
            (end, link, before) = (entry.index, entry.links.get(0), entry.offset);
        }
        Ok(())
    }
}
