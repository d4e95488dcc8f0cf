//! Bringing back what was in flight, and the last writes of a stop.
//!
//! **Invariant:** records are given to their queues before any pop is served, each once and in the
//! order of their revive queue; the former marks stay in place until all of them count again.

use std::{collections::BTreeMap, ops::ControlFlow, sync::Arc};

use rmq_pop::{
    Actions, InFlightMark, Invisible, Now, Queue, Recovery, ReviveQueue, SavedCheckpoint,
};
use rmq_protocol::{
    message::{
        Record,
        properties::{self, names},
    },
    pop::{AckRecord, CheckpointRecord, ReviveRecord},
};
use rmq_types::{QueueOffset, Timestamp, pop::REVIVE_GROUP};

use super::{
    Cell, Place, Pops,
    group_marks::epoch_of_tables,
    marks::{self, BLOCKS_MAX, Former, Kept},
    orders::Saved,
    revive,
    step::{Carried, carry_out, locked},
    wheel,
};
use crate::{
    config::FlushDiskType,
    files::{LoadError, PersistError},
    shared::{QueueCursor, Shared, Stop},
};

/// What was found so far. What the queues ask for is carried out when every record was read: an
/// offset of the revive group that moved earlier would pass over the others.
#[derive(Default)]
struct Recovered {
    cells: BTreeMap<(String, String, u32), Arc<Cell>>,
    asked: Vec<(Arc<Cell>, Actions)>,
}

impl Recovered {
    fn event<R>(
        &mut self,
        pops: &Pops,
        cell: &Arc<Cell>,
        event: impl FnOnce(&mut Queue, Now, &mut Actions) -> R,
    ) -> R {
        let mut out = Actions::new();
        let result = locked(pops, cell, &mut out, event);
        if !out.is_empty() {
            self.asked.push((Arc::clone(cell), out));
        }
        result
    }
}

/// Brings back every queue. Not on an io thread; no request is served yet.
pub(crate) fn recover(pops: &Pops) -> Result<(), LoadError> {
    wheel::deliver(pops);
    make_readable(&pops.shared)?;
    let mut cells = Recovered::default();
    for (number, noted) in pops.revive.queues() {
        let topic = pops.revive.topic();
        let stored = pops.offsets().committed(topic, REVIVE_GROUP, number.into());
        let stored = stored.and_then(|offset| u64::try_from(offset).ok());
        let from = ReviveQueue::from_java_offset(stored.map(QueueOffset::new));
        *noted.lock() = ReviveQueue::new(from);
        recover_queue(pops, number, from, &mut cells)?;
    }
    // Later ones count: this broker's own marks are newer than those in the log, its batches older.
    let (mut marks, batches) = pops.group_marks.take_inherited();
    marks.extend(pops.marks.take_former());
    let mut orders = pops.load_orders()?;
    orders.extend(batches);
    for former in &marks {
        let place = (former.stored.as_str(), former.group.as_str(), former.queue);
        cell_at(pops, place, &mut cells);
    }
    for (topic, group, queue, _) in &orders {
        cell_at(pops, (topic, group, *queue), &mut cells);
    }
    finish(pops, cells, &marks, orders);
    if let Err(error) = pops.marks.adopt() {
        tracing::warn!(
            %error,
            "cannot replace the pop recovery marks; those of the previous run remain on disk"
        );
    }
    Ok(())
}

/// With `SYNC_FLUSH`, a record that was just imported can be read only once it is on the disk.
fn make_readable(shared: &Shared) -> Result<(), LoadError> {
    let is_sync = shared.settings.get().flush_disk_type == FlushDiskType::Sync;
    if is_sync && shared.store.durable_offset() < shared.store.max_offset() {
        let path = "commitlog".into();
        (shared.store.flush()).map_err(|source| LoadError::Io { path, source })?;
    }
    Ok(())
}

/// In a restored folder: moves the marks that its log ends with into the files from which the first start
/// recovers.
pub(crate) fn save_inherited(pops: &Pops) -> Result<(), PersistError> {
    wheel::deliver(pops);
    let (epoch, end) = (
        epoch_of_tables(&pops.shared.tables),
        pops.shared.store.max_offset(),
    );
    pops.group_marks.inherit(Some(epoch), end);
    let (inherited, batches) = pops.group_marks.take_inherited();
    for former in inherited {
        let place = Place::of_stored(&former.stored, &former.group, former.queue);
        let Some(slot) = place.and_then(|place| pops.marks.take_slot(&place)) else {
            continue;
        };
        pops.marks.write(slot, &former.kept);
        if let Some(mut list) = former.unfinished {
            // A master's last report can be longer than a slot. What is left out must not count as finished.
            if let Some((block, _)) = list.blocks.get(BLOCKS_MAX) {
                list.until = list.until.min(QueueOffset::new(block.saturating_mul(32)));
            }
            list.blocks.truncate(BLOCKS_MAX);
            pops.marks.write_unfinished(slot, &list);
        }
    }
    pops.marks.adopt().map_err(|source| PersistError {
        path: pops.orders_path.with_file_name(marks::FILE),
        source,
    })?;
    pops.write_orders(batches)
}

/// The cell of a queue whose topic and group are still there.
fn cell_at(
    pops: &Pops,
    (stored, group, queue): (&str, &str, u32),
    cells: &mut Recovered,
) -> Option<Arc<Cell>> {
    let key = (stored.to_owned(), group.to_owned(), queue);
    if let Some(known) = cells.cells.get(&key) {
        return Some(Arc::clone(known));
    }
    if pops.shared.tables.topic(stored).is_err() || !pops.shared.tables.groups().contains(group) {
        return None;
    }
    let place = Place::of_stored(stored, group, queue)?;
    let cell = pops.cells.get_or_make(place, pops.options, &pops.marks);
    cells.cells.insert(key, Arc::clone(&cell));
    Some(cell)
}

/// Fails if the queue cannot be read now: messages that were popped and never acked would be lost.
fn recover_queue(
    pops: &Pops,
    number: u8,
    from: QueueOffset,
    cells: &mut Recovered,
) -> Result<(), LoadError> {
    let topic = pops.revive.topic();
    let mut cursor = QueueCursor::new(topic, number.into(), from.get() as i64);
    let stop = cursor.read(&pops.shared, |offset, record| {
        let at = QueueOffset::new(offset as u64);
        let parts = recover_record(pops, record, (number, at), cells);
        if let Some(noted) = pops.revive.queue(number) {
            noted.lock().note(at, parts);
        }
        ControlFlow::Continue(())
    });
    if stop == Stop::End {
        return Ok(());
    }
    Err(LoadError::Io {
        path: format!("consumequeue/{topic}/{number}").into(),
        source: std::io::Error::other(
            "its records cannot be read at the moment; see the broker's log output",
        ),
    })
}

/// Gives a record to its queue; says how many parts of it are open.
fn recover_record(
    pops: &Pops,
    record: &Record<'_>,
    (number, at): (u8, QueueOffset),
    cells: &mut Recovered,
) -> u32 {
    let tag = properties::get_str(record.properties, names::TAGS).unwrap_or_default();
    match ReviveRecord::decode(tag, record.body) {
        Ok(ReviveRecord::Checkpoint(checkpoint)) => {
            recover_checkpoint(pops, &checkpoint, (number, at), cells)
        }
        Ok(ReviveRecord::Ack(ack)) => {
            recover_acks(pops, &of_one(ack), cells);
            0
        }
        Ok(ReviveRecord::BatchAck(acks)) => {
            recover_acks(pops, &acks, cells);
            0
        }
        Err(error) => {
            tracing::error!(
                revive_queue = number, offset = %at.get(), %error,
                "skipping an invalid revive record"
            );
            0
        }
    }
}

fn of_one(ack: AckRecord) -> AckRecord {
    AckRecord {
        ack_offsets: vec![ack.ack_offset],
        ..ack
    }
}

fn recover_checkpoint(
    pops: &Pops,
    record: &CheckpointRecord,
    (number, at): (u8, QueueOffset),
    cells: &mut Recovered,
) -> u32 {
    let (Ok(queue), Ok(start)) = (
        u32::try_from(record.queue_id),
        u64::try_from(record.start_offset),
    ) else {
        return 0;
    };
    let messages = match record.messages() {
        Ok(messages) => messages,
        Err(error) => {
            tracing::error!(%error, "skipping an invalid pop checkpoint");
            return 0;
        }
    };
    let messages: Vec<(QueueOffset, bool)> = messages
        .into_iter()
        .map(|(offset, open)| (QueueOffset::new(offset), open))
        .collect();
    let invisible = Invisible::of_change(record.invisible_time.max(0));
    let Ok(invisible) = invisible else { return 0 };
    let Some(cell) = cell_at(pops, (&record.topic, &record.group, queue), cells) else {
        return 0;
    };
    let saved = SavedCheckpoint {
        start: QueueOffset::new(start),
        pop_time: Timestamp::from_millis(record.pop_time),
        invisible,
        revive_queue: number,
        revive_offset: at,
        messages: &messages,
    };
    cells.event(pops, &cell, |queue, now, out| {
        queue.recover_checkpoint(now, &saved, out)
    })
}

fn recover_acks(pops: &Pops, record: &AckRecord, cells: &mut Recovered) {
    let (Ok(queue), Ok(start)) = (
        u32::try_from(record.queue_id),
        u64::try_from(record.start_offset),
    ) else {
        return;
    };
    let Some(cell) = cell_at(pops, (&record.topic, &record.group, queue), cells) else {
        return;
    };
    let offsets = record.ack_offsets.iter();
    let offsets = offsets.filter_map(|&offset| u64::try_from(offset).ok().map(QueueOffset::new));
    cells.event(pops, &cell, |queue, _, out| {
        let pop_time = Timestamp::from_millis(record.pop_time);
        queue.recover_acks(QueueOffset::new(start), pop_time, offsets, out);
    });
}

/// What is kept of the messages before `end`, where their queue ends: a power cut may have taken those
/// behind it, and others will stand in their place.
fn before(end: u64, kept: Kept) -> Kept {
    let mark = kept.mark.map(|mark| InFlightMark {
        next: mark.next.min(QueueOffset::new(end)),
        ..mark
    });
    Kept {
        committed: kept.committed.map(|offset| offset.min(end)),
        mark,
        ..kept
    }
}

/// Every record was given: offsets, marks and ordered batches complete the picture.
fn finish(pops: &Pops, mut found: Recovered, marks: &[Former], orders: Vec<Saved>) {
    let mut orders: BTreeMap<_, _> = orders
        .into_iter()
        .map(|(topic, group, queue, state)| ((topic, group, queue), state))
        .collect();
    let marks: BTreeMap<_, _> = marks
        .iter()
        .map(|one| ((one.stored.as_str(), one.group.as_str(), one.queue), one))
        .collect();
    let cells = std::mem::take(&mut found.cells);
    let count = cells.len();
    for (key, cell) in cells {
        let (topic, group, queue) = (&key.0, &key.1, key.2);
        let end = pops
            .shared
            .store
            .next_queue_offset(topic, queue)
            .unwrap_or(0) as u64;
        let former = marks.get(&(topic.as_str(), group.as_str(), queue)).copied();
        let kept = before(end, former.map(|one| one.kept).unwrap_or_default());
        let (reset, stored) = pops.offsets().reset_pending(topic, group, queue as i32);
        let stored = stored.and_then(|offset| u64::try_from(offset).ok());
        // The table is some seconds old after a kill; a reset that nobody took counts over both.
        let committed = match (stored, kept.committed) {
            (Some(one), Some(other)) if !reset => Some(one.max(other)),
            (one, other) => one.or(other),
        };
        let ordered_group = pops.shared.tables.groups().get(group);
        let ordered_group = ordered_group.is_some_and(|config| config.consume_message_orderly);
        let recovery = Recovery {
            committed: committed.map(QueueOffset::new),
            mark: kept.mark.filter(|mark: &InFlightMark| mark.next.get() > 0),
            // After a reset that nobody took, what was finished is to come again.
            unfinished: former
                .filter(|_| !reset)
                .and_then(|one| one.unfinished.clone()),
            ordered: kept.ordered || ordered_group,
        };
        let order = orders.remove(&key).filter(|order| order.end.get() <= end);
        found.event(pops, &cell, |machine, now, out| {
            if let Some(order) = &order {
                machine.recover_order(now, order);
            }
            machine.recovered(now, &recovery, out);
        });
        if let Some(committed) = committed.filter(|_| !reset) {
            pops.offsets()
                .commit(topic, group, queue as i32, committed as i64);
        }
    }
    for (cell, mut out) in found.asked {
        carry_out(pops, &cell, &mut out, &mut Carried::default());
    }
    for (number, noted) in pops.revive.queues() {
        revive::advance(pops, number, &mut noted.lock());
    }
    if count > 0 {
        let (in_flight, _, bytes) = pops.totals();
        tracing::info!(
            queues = count,
            in_flight,
            bytes,
            "restored in-flight messages"
        );
    }
}

/// Writes what only memory holds; a later start needs no mark then.
pub(crate) fn close(pops: &Pops) {
    let mut left = 0;
    super::save_all(pops);
    if pops.shared.store.flush().is_ok() {
        revive::durable(pops, pops.shared.kept_offset());
    }
    for cell in pops.cells.all() {
        let state = cell.lock();
        if state.queue.mark().is_none() {
            continue;
        }
        left += 1;
        // Claims that came from a mark get no record, and their list is otherwise written a moment later.
        if let Some(slot) = cell.slot.filter(|_| !state.queue.is_ordered()) {
            let list = state.queue.unfinished(BLOCKS_MAX);
            pops.marks.write_unfinished(slot, &list);
        }
    }
    pops.note_order();
    if let Err(error) = pops.flush_orders() {
        tracing::warn!(%error, "cannot save the in-flight batches of ordered groups");
        left += 1;
    }
    if left == 0
        && let Err(error) = pops.marks.remove()
    {
        tracing::warn!(%error, "cannot remove the file of pop recovery marks");
    }
}
