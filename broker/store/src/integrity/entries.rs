//! Rebuilds consume queue entries from the log while the store is open.
//!
//! A start checks only where each queue ends. An entry in the middle that is missing or wrong is noticed
//! by the reader that needs it, or by the scrub, and rebuilt here. **Invariant:** an entry that names a
//! record with its topic, queue and index is never replaced, and no queue offset ever moves.

use std::{collections::BTreeMap, io, ops::Range, sync::Arc};

use rmq_protocol::message::Record;

use super::{
    check::{Checked, Framed, View},
    scan::{Scan, Step},
};
use crate::{
    core::Core,
    dispatch,
    light::Verifier,
    log::walk,
    queue::{Queue, files::Files, unit::Unit},
};

/// Most entries rebuilt in one walk.
const RUN_MAX: u64 = 1_000_000;

/// Whether `record` is message `index` of `queue`.
pub(crate) fn belongs(record: &Record<'_>, queue: &Queue, index: u64) -> bool {
    record.queue_offset as u64 == index
        && record.queue_id as u32 == queue.id
        && record.topic == &*queue.topic
}

/// Whether `unit` names message `index` of `queue`.
fn resolves(core: &Core, queue: &Queue, index: u64, unit: Unit) -> bool {
    let Ok(slice) = core.chain.record_at(unit.offset) else {
        return false;
    };
    matches!(
        walk::entry_at(&slice, unit.offset, 0, false),
        walk::Entry::Record(record, len) if len == unit.size as usize && belongs(&record, queue, index)
    )
}

/// The queue id and entry that a record makes, unless its topic was deleted.
fn entry_of(core: &Core, framed: &Framed<'_>) -> Option<(u32, Unit)> {
    let (id, tags_code) = dispatch::entry_of(&core.options, &framed.record)?;
    let unit = Unit {
        offset: framed.range().start,
        size: framed.bytes.len() as u32,
        tags_code,
    };
    let deleted_below = core.tombstones.lock().below(framed.record.topic);
    (unit.offset >= deleted_below).then_some((id, unit))
}

/// Entries that a walk of the log expects to meet next, by the serial number of their queue.
#[derive(Debug, Default)]
pub(crate) struct ReadAhead(BTreeMap<u64, (u64, Vec<Unit>)>);

impl ReadAhead {
    const ENTRIES: u64 = 64;
    const QUEUES_MAX: usize = 1024;

    /// Entry `index` of a queue. One that differs from `expected` is read again, because it may have been rebuilt.
    fn unit(
        &mut self,
        files: &Files,
        queue: &Queue,
        index: u64,
        expected: Unit,
    ) -> io::Result<Option<Unit>> {
        if self.0.len() >= Self::QUEUES_MAX {
            self.0.clear();
        }
        let (first, units) = self.0.entry(queue.name().serial).or_default();
        if !(*first..*first + units.len() as u64).contains(&index) {
            *first = index;
            units.clear();
            queue.units(files, index, Self::ENTRIES, u64::MAX, units)?;
        }
        match units.get((index - *first) as usize) {
            Some(unit) if *unit == expected => Ok(Some(expected)),
            _ => queue.unit(files, index),
        }
    }
}

/// Compares a sound record with its queue entry and rebuilds the entry if it is wrong. Returns `false`
/// if the queues contradict the record, whose header may then be damaged without a checksum to show it.
pub(crate) fn check(
    core: &Core,
    scan: &Scan<'_>,
    framed: &Framed<'_>,
    ahead: &mut ReadAhead,
) -> io::Result<bool> {
    let record = &framed.record;
    let Some((id, unit)) = entry_of(core, framed) else {
        return Ok(true);
    };
    let index = record.queue_offset as u64;
    let queue = core.table.get(record.topic, id);
    let Some(queue) = queue.filter(|queue| index < queue.next()) else {
        return Ok(false);
    };
    match ahead.unit(&core.table.files, &queue, index, unit)? {
        Some(stored) if (stored.offset, stored.size) == (unit.offset, unit.size) => {
            // A delivery time depends on settings that may have changed since.
            let special = core.options.tags_code_of.as_ref();
            if stored != unit && special.and_then(|code| code(record)).is_none() {
                store(core, scan, &queue, &[(index, unit)])?;
            } else if index < queue.min(&core.table.files, core.chain.min())?
                && unit.offset >= core.chain.min()
            {
                // A wrong entry further on misled the search for the queue's first message.
                store(core, scan, &queue, &[(index, stored)])?;
            }
        }
        Some(stored) if resolves(core, &queue, index, stored) => return Ok(false),
        _ => rebuild(core, &queue, (index, unit.offset), index)?,
    }
    Ok(true)
}

/// Gives a repaired record its entry, at the end of its queue if nothing there knew of it.
pub(crate) fn restore(core: &Core, scan: &Scan<'_>, records: &[Framed<'_>]) -> io::Result<()> {
    let mut changes: BTreeMap<u64, (Arc<Queue>, Vec<_>)> = BTreeMap::new();
    let files = &core.table.files;
    let mut light = Verifier::new(core);
    for framed in records {
        light.check(&framed.record);
        let Some((id, unit)) = entry_of(core, framed) else {
            continue;
        };
        let Some(queue) = core.table.of_record(framed.record.topic, id) else {
            continue;
        };
        let index = framed.record.queue_offset as u64;
        if index >= queue.next() {
            let mut appender = core.appender.lock();
            if index >= queue.next() {
                core.table
                    .with_io(|| queue.replay(files, index, unit, true))?;
                appender.dirty.push(queue);
            }
            continue;
        }
        let stored = queue.unit(files, index)?;
        let taken = |stored: Unit| {
            stored == unit
                || (stored.offset != unit.offset && resolves(core, &queue, index, stored))
        };
        if !stored.is_some_and(taken) {
            let serial = queue.name().serial;
            let change = changes.entry(serial).or_insert((queue, Vec::new()));
            change.1.push((index, unit));
        }
    }
    for (queue, units) in changes.into_values() {
        store(core, scan, &queue, &units)?;
    }
    Ok(())
}

/// Rebuilds entry `index`, which a reader could not follow, and the wrong entries around it.
pub(crate) fn rebuild_around(core: &Core, queue: &Queue, index: u64) -> io::Result<()> {
    let files = &core.table.files;
    let min = queue.min(files, core.chain.min())?;
    let good = |index| -> io::Result<Option<Unit>> {
        let unit = queue.unit(files, index)?;
        Ok(unit.filter(|unit| resolves(core, queue, index, *unit)))
    };
    if !(min..queue.next()).contains(&index) {
        return Ok(());
    }
    if let Some(unit) = good(index)? {
        let mut scan = Scan::new(core);
        if let Some(segment) = core.chain.find(unit.offset)
            && let Checked::Sound(framed) = scan.checker.check(View::of(&segment), unit.offset)
        {
            check(core, &scan, &framed, &mut ReadAhead::default())?;
        }
        return Ok(());
    }
    let mut first = (min, 0);
    for before in (min..index).rev() {
        if let Some(unit) = good(before)? {
            first = (before + 1, unit.end());
            break;
        }
    }
    rebuild(core, queue, first, index)
}

/// Rebuilds the entries from index `first` on by walking the log from the record boundary `from`, until
/// an entry above `wanted` is right.
fn rebuild(core: &Core, queue: &Queue, (first, from): (u64, u64), wanted: u64) -> io::Result<()> {
    let files = &core.table.files;
    let mut scan = Scan::new(core);
    let mut stop = queue.end_below(files, scan.end)?.min(wanted + RUN_MAX);
    let mut found = BTreeMap::new();
    let mut at = from;
    'walk: while at < scan.end {
        at = at.max(core.chain.min());
        let Some(segment) = core.chain.find(at) else {
            break;
        };
        while at < segment.end().min(scan.end) {
            let (step, next) = scan.step(&segment, at);
            at = next;
            let Step::Record(framed) = step else { continue };
            let index = framed.record.queue_offset as u64;
            if !(first..=stop).contains(&index) || !belongs(&framed.record, queue, index) {
                continue;
            }
            let Some((_, unit)) = entry_of(core, &framed) else {
                continue;
            };
            found.insert(index, unit);
            let stored = queue.unit(files, index)?;
            if index > wanted && stored.is_some_and(|stored| stored.offset == unit.offset) {
                stop = stop.min(index + 1);
                break 'walk;
            }
            if queue.last_offset() == Some(unit.offset) {
                break 'walk;
            }
        }
    }
    let (mut changes, mut after) = (Vec::new(), from);
    for index in first..stop {
        let stored = queue.unit(files, index)?;
        let unit = match (stored, found.range(index..).next()) {
            (Some(stored), _) if resolves(core, queue, index, stored) => stored,
            (_, Some((own, unit))) if *own == index => *unit,
            (_, later) => {
                let before = later.map_or(at, |(_, unit)| unit.offset);
                stand_in(core, &mut scan, stored, after..before)
            }
        };
        after = after.max(unit.offset);
        if stored != Some(unit) {
            changes.push((index, unit));
        }
    }
    store(core, &scan, queue, &changes)
}

/// The entry for a message that no sound record in `range` claims.
fn stand_in(core: &Core, scan: &mut Scan<'_>, stored: Option<Unit>, range: Range<u64>) -> Unit {
    let damage = &core.integrity.damage;
    if let Some(stored) = stored.filter(|unit| !unit.is_blank() && range.contains(&unit.offset)) {
        // Without a checksum, only the entry shows that the record's header has changed.
        if let Some(segment) = core.chain.find(stored.offset)
            && let Checked::Sound(framed) = scan.checker.check(View::of(&segment), stored.offset)
            && !framed.summed
            && framed.range().end == stored.end()
        {
            scan.note(&segment, framed.range());
        }
        if damage.containing(stored.offset).is_some() {
            return stored;
        }
    }
    damage.ranges().placeholder(range).unwrap_or(Unit::BLANK)
}

/// Durably replaces entries, given in ascending order.
fn store(core: &Core, scan: &Scan<'_>, queue: &Queue, units: &[(u64, Unit)]) -> io::Result<()> {
    let Some((first, _)) = units.first() else {
        return Ok(());
    };
    tracing::warn!(
        topic = %queue.topic,
        queue = queue.id,
        first,
        entries = units.len(),
        "consume queue entries were missing or wrong: rebuilding them from the commit log"
    );
    let written = core.table.with_io(|| {
        if !scan.is_current() {
            return Ok(Vec::new());
        }
        queue.replace(&core.table.files, units)
    })?;
    written.iter().try_for_each(std::fs::File::sync_data)
}
