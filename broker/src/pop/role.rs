//! Pops when the broker's role changes: a master serves them, a replica knows nothing of them.

use rmq_pop::Actions;

use super::{Pops, step};

/// Writes every checkpoint and ack that only memory holds. Who gives messages out or changes their
/// time asks under the queue's lock whether this broker leads: after a fence none comes behind this.
pub(crate) fn save_all(pops: &Pops) {
    for cell in pops.cells.all() {
        step(pops, &cell, |queue, _, out| queue.save_all(out));
    }
}

/// This broker is not master any more: what was in flight is the new master's, which finds it in the
/// log. Nothing is written for it here.
pub(crate) fn forget_all(pops: &Pops) {
    pops.recovery.cancel();
    for cell in pops.cells.take_all() {
        if let Some(slot) = cell.slot {
            pops.marks.free(slot);
        }
        let mut state = cell.lock();
        state.gone = true;
        // What follows from it would commit offsets.
        state.queue.deleted(&mut Actions::new());
    }
    pops.revive.forget_pending();
    pops.group_marks.forget_moved();
}

/// Another broker is master: the marks of this one say nothing any more, also after its next start.
pub(crate) fn forget_former(pops: &Pops) {
    // A promotion that failed after it had begun is followed by no demotion.
    pops.recovery.cancel();
    drop(pops.marks.take_former());
    if let Err(error) = pops.marks.adopt() {
        tracing::warn!(
            %error,
            "cannot replace the pop recovery marks; the file on disk is outdated"
        );
    }
    pops.note_order();
    if let Err(error) = pops.flush_orders() {
        tracing::warn!(
            %error,
            "cannot save the in-flight batches of ordered groups; the file on disk is outdated"
        );
    }
}
