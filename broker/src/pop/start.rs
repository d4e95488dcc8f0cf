//! Bringing back what was in flight, and the last writes of a stop.
//!
//! **Invariant:** records are given to their queues before any pop is served, and the former marks stay in place
//! until all of them count again.

use std::{collections::BTreeMap, sync::Arc};

use rmq_pop::{Actions, InFlightMark, OrderState, Recovery};
use rmq_types::QueueOffset;

use super::{
    Cell, Place, Pops,
    group_marks::{Key, epoch_of_tables},
    marks::{self, BLOCKS_MAX, Former, Kept},
    replay::{Inherited, Machine, Replay},
    revive,
    step::{Carried, carry_out, locked},
    wheel,
};
use crate::{
    config::FlushDiskType,
    files::{LoadError, PersistError},
    shared::Shared,
};

/// The part of a recovery that must precede the first send, because it depends on where the queues end.
pub(super) fn prepare(pops: &Pops) -> Result<Inherited, LoadError> {
    wheel::deliver(pops);
    make_readable(&pops.shared)?;
    let store = &pops.shared.store;
    let end = |(topic, _, queue): &Key| store.next_queue_offset(topic, *queue).unwrap_or(0) as u64;
    let own_batches = pops.load_orders()?;
    // Later ones count: this broker's own marks are newer than those in the log, its batches older.
    let (marks, batches) = pops.group_marks.take_inherited();
    let marks = marks.into_iter().chain(pops.marks.take_former());
    let marks = marks.map(|former| {
        let key = (former.stored.clone(), former.group.clone(), former.queue);
        let kept = before(end(&key), former.kept);
        (key, Former { kept, ..former })
    });
    let batches = own_batches.into_iter().chain(batches);
    let mut orders: BTreeMap<Key, OrderState> = batches
        .map(|(topic, group, queue, state)| ((topic, group, queue), state))
        .collect();
    orders.retain(|key, order| order.end.get() <= end(key));
    Ok(Inherited {
        marks: marks.collect(),
        orders,
    })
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

/// The recovered cells, each with what its queue asks for.
pub(super) struct Installed(Vec<(Arc<Cell>, Actions)>);

/// Every record was read: moves the machines into cells, where offsets, marks and ordered batches complete them.
pub(super) fn install(pops: &Pops, mut replay: Replay) -> Installed {
    for ((_, noted), position) in pops.revive.queues().zip(replay.positions) {
        *noted.lock() = position.noted;
    }
    let mut cells = Vec::new();
    for (key, mut machine) in replay.machines {
        let (topic, group, _) = &key;
        if replay.deleted_topics.contains(topic) || replay.deleted_groups.contains(group) {
            machine.queue.deleted(&mut machine.asked);
            revive::resolve_all(pops, &machine.asked);
            continue;
        }
        let former = replay.inherited.marks.remove(&key);
        let order = replay.inherited.orders.get(&key);
        cells.push(install_one(pops, machine, former, order));
    }
    if let Err(error) = pops.marks.adopt() {
        tracing::warn!(
            %error,
            "cannot replace the pop recovery marks; those of the previous run remain on disk"
        );
    }
    Installed(cells)
}

fn install_one(
    pops: &Pops,
    mut machine: Machine,
    former: Option<Former>,
    order: Option<&OrderState>,
) -> (Arc<Cell>, Actions) {
    let cell = pops
        .cells
        .get_or_make(machine.place, pops.options, &pops.marks);
    let (topic, group, id) = cell.place.key();
    let kept = former.as_ref().map(|one| one.kept).unwrap_or_default();
    let (reset, stored) = pops.offsets().reset_pending(topic, group, id);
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
        unfinished: former.filter(|_| !reset).and_then(|one| one.unfinished),
        ordered: kept.ordered || ordered_group,
    };
    locked(pops, &cell, &mut machine.asked, |queue, now, out| {
        *queue = machine.queue;
        if let Some(order) = order {
            queue.recover_order(now, order);
        }
        queue.recovered(now, &recovery, out);
    });
    if let Some(committed) = committed.filter(|_| !reset) {
        pops.offsets().commit(topic, group, id, committed as i64);
    }
    (cell, machine.asked)
}

impl Installed {
    pub(super) fn carry_out(self, pops: &Pops) {
        let queues = self.0.len();
        for (cell, mut out) in self.0 {
            carry_out(pops, &cell, &mut out, &mut Carried::default());
        }
        for (number, noted) in pops.revive.queues() {
            revive::advance(pops, number, &mut noted.lock());
        }
        if queues > 0 {
            let (in_flight, _, bytes) = pops.totals();
            tracing::info!(queues, in_flight, bytes, "restored in-flight messages");
        }
    }
}

/// Writes what only memory holds; a later start needs no mark then.
pub(crate) fn close(pops: &Pops) {
    if pops.recovery.cancel() {
        return;
    }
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
