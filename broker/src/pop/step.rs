//! An event of a queue, and carrying out what follows from it.
//!
//! **Invariant:** under the queue's lock the offset table, the mark and the alarm are brought up to
//! date, so they never go back behind another thread's; everything else happens after the lock is
//! free, in the order that was asked. No answer leaves before the mark that it depends on is kept.

use std::sync::Arc;

use rmq_pop::{Action, Actions, Now, Queue, RecordKey};
use rmq_types::{CommitLogOffset, Moment, QueueOffset};

use super::{
    Cell, Pops, archived,
    cell::State,
    copies, handler,
    marks::{BLOCKS_MAX, Kept, Slot},
    revive::{self, Recorded},
};
use crate::shared::Tables;

/// How long a committed offset may be ahead of the one that a killed process leaves, ms.
const KEEP_AFTER_MILLIS: u64 = 100;

thread_local! {
    static SPARE: std::cell::Cell<Actions> = const { std::cell::Cell::new(Vec::new()) };
}

/// What became of the records that were asked for.
#[derive(Debug, Default)]
pub(crate) struct Carried {
    failed: Vec<RecordKey>,
    late: Option<CommitLogOffset>,
}

impl Carried {
    /// Whether a record could not be written.
    pub(crate) fn has_failed(&self, key: RecordKey) -> bool {
        self.failed.contains(&key)
    }

    /// Up to where the log has to be kept for the others to count; `None`: they do.
    pub(crate) fn late(&self) -> Option<CommitLogOffset> {
        self.late
    }
}

/// Gives an event to a queue and carries out what follows.
pub(crate) fn step<R>(
    pops: &Pops,
    cell: &Arc<Cell>,
    event: impl FnOnce(&mut Queue, Now, &mut Actions) -> R,
) -> R {
    step_on(pops, cell, event).0
}

/// As [`step`]; also says how records went.
pub(crate) fn step_on<R>(
    pops: &Pops,
    cell: &Arc<Cell>,
    event: impl FnOnce(&mut Queue, Now, &mut Actions) -> R,
) -> (R, Carried) {
    let mut out = SPARE.take();
    let result = locked(pops, cell, &mut out, event);
    let mut carried = Carried::default();
    if !out.is_empty() {
        carry_out(pops, cell, &mut out, &mut carried);
    }
    SPARE.set(out);
    (result, carried)
}

/// The event alone; what follows is in `out`.
pub(super) fn locked<R>(
    pops: &Pops,
    cell: &Arc<Cell>,
    out: &mut Actions,
    event: impl FnOnce(&mut Queue, Now, &mut Actions) -> R,
) -> R {
    let now = pops.now();
    let first = out.len();
    let mut state = cell.lock();
    let committed_before = state.queue.committed();
    let next_before = state.queue.next();
    let result = event(&mut state.queue, now, out);
    if state.gone {
        return result;
    }
    let (topic, group) = (cell.place.topic.as_str(), cell.place.group.as_str());
    match (state.bytes(), &mut state.charge) {
        (bytes, Some(charge)) => charge.resize(bytes),
        _ => state.charge_to(&pops.shared.access.ledger.reader(topic, group)),
    }
    let commits = out[first..].iter().rev();
    let last = commits.filter_map(|action| match action {
        Action::Commit(offset) => Some(*offset),
        _ => None,
    });
    if let Some(offset) = last.into_iter().next() {
        // After a return to pull, the end of an old pop must not take back what was pulled since.
        let only_finishes =
            committed_before.is_some_and(|it| it < offset) && state.queue.next() == next_before;
        let (stored, _, id) = cell.place.key();
        if !only_finishes || pops.offsets().committed(stored, group, id) < Some(offset.get() as i64)
        {
            commit(&pops.shared.tables, cell, offset);
        }
    }
    pops.shared.process.tempo.stir();
    keep(pops, cell, &mut state, now);
    if pops.shared.role.change_log().is_some() {
        pops.group_marks.note(cell, &mut state);
    }
    result
}

fn commit(tables: &Tables, cell: &Cell, offset: QueueOffset) {
    let place = &cell.place;
    tables.offsets().commit(
        place.stored.as_str(),
        place.group.as_str(),
        place.queue as i32,
        offset.get() as i64,
    );
}

/// At most [`KEEP_AFTER_MILLIS`] later. All queues share these times, so that one wake-up serves them all.
const fn next_write_after(millis: u64) -> u64 {
    (millis + 1).next_multiple_of(KEEP_AFTER_MILLIS)
}

/// Keeps the mark if it changed, and sets the alarm.
fn keep(pops: &Pops, cell: &Arc<Cell>, state: &mut State, now: Now) {
    let steady = now.steady.millis();
    let mut at = state.queue.wake_at().map_or(u64::MAX, Moment::millis);
    if let Some(slot) = cell.slot {
        at = at.min(keep_unfinished(pops, slot, state, steady));
        let queue = &state.queue;
        let wanted = Kept {
            committed: queue.committed().map(QueueOffset::get),
            mark: queue.mark(),
            ordered: queue.is_ordered(),
        };
        if wanted != state.kept {
            // A mark is kept before the answer leaves. An offset, and that there is no mark any more,
            // are kept soon: until then a kill brings back what was acked a moment ago.
            let soon = next_write_after(state.written_at);
            let more = wanted.mark.is_some() && wanted.mark != state.kept.mark;
            if more || steady >= soon {
                pops.marks.write(slot, &wanted);
                state.kept = wanted;
                state.written_at = steady;
            } else {
                at = at.min(soon);
            }
        }
    }
    if at != u64::MAX && cell.arms(at) {
        pops.alarms.set(cell, at);
    }
}

/// Keeps the list of what is unfinished, while only memory knows it: soon, and before all else when
/// reading goes back, as the list would call finished what is to be read. Gives when to come again.
fn keep_unfinished(pops: &Pops, slot: Slot, state: &mut State, steady: u64) -> u64 {
    let queue = &state.queue;
    let goes_back = queue.next() < state.listed_until;
    let soon = next_write_after(state.listed_at);
    if !goes_back && (queue.is_ordered() || queue.mark().is_none()) {
        return u64::MAX;
    }
    if !goes_back && steady < soon {
        return soon;
    }
    let list = queue.unfinished(BLOCKS_MAX);
    pops.marks.write_unfinished(slot, &list);
    state.listed_until = list.until;
    state.listed_at = steady;
    u64::MAX
}

pub(super) fn carry_out(pops: &Pops, cell: &Arc<Cell>, out: &mut Actions, carried: &mut Carried) {
    let mut more = Actions::new();
    while !out.is_empty() {
        let copies: Vec<copies::Copy> = out.iter().filter_map(copies::Copy::of).collect();
        let copies = archived::postpone(pops, cell, copies);
        if !copies.is_empty() {
            cell.note_copies(&copies);
            copies::make(pops, cell, &copies, &mut more);
        }
        for action in out.drain(..) {
            match action {
                Action::WriteCheckpoint(write) => {
                    let key = write.key;
                    match revive::write_checkpoint(pops, cell, &write) {
                        Recorded::At(at) => locked(pops, cell, &mut more, |queue, _, out| {
                            queue.record_written(key, at, out);
                        }),
                        Recorded::Later(end) => carried.late = carried.late.max(Some(end)),
                        Recorded::Failed => {
                            carried.failed.push(key);
                            locked(pops, cell, &mut more, |queue, now, out| {
                                queue.record_failed(now, key, out);
                            });
                        }
                    }
                }
                Action::WriteAcks(write) => revive::write_acks(pops, cell, &write),
                Action::Resolved {
                    revive_queue,
                    revive_offset,
                } => revive::resolved(pops, revive_queue, revive_offset),
                Action::Wake => wake(pops, cell),
                // Done already: under the lock, or all together above.
                Action::Commit(_) | Action::Redeliver(_) | Action::DeadLetter(_) => {}
            }
        }
        std::mem::swap(out, &mut more);
    }
}

/// Wakes a pop that waits for this queue.
pub(super) fn wake(pops: &Pops, cell: &Cell) {
    let place = &cell.place;
    let queue = (!place.kind.is_retry()).then_some(place.queue);
    let woken = pops
        .waits
        .wake(place.topic.as_str(), place.group.as_str(), queue);
    handler::serve_woken(pops, woken);
}

/// What is in flight of a queue is void: its topic or group is gone.
pub(super) fn void(pops: &Pops, cell: &Arc<Cell>) {
    if let Some(slot) = cell.slot {
        pops.marks.free(slot);
    }
    let mut out = Actions::new();
    {
        let mut state = cell.lock();
        state.gone = true;
        state.queue.deleted(&mut out);
        pops.group_marks.note(cell, &mut state);
    }
    carry_out(pops, cell, &mut out, &mut Carried::default());
}
