//! Keeps the half records of open transactions when their log files are to be deleted.
//!
//! **Invariant:** every member pins its log from the published progress on, which passes a record only when its
//! end or its copy can no longer be lost. The master copies what a deletion waits for to the end of the log.

use rmq_transaction::{Ledger, Log as _, Unavailable};
use rmq_types::{CommitLogOffset, system::TRANS_HALF_TOPIC};

use super::{
    Transactions,
    half::{HalfRecord, Origin},
    log::Queues,
};
use crate::shared::copy;

/// Copies in one round, for which commits wait.
const MOVES_MAX: usize = 200;

pub(super) fn pin_log(transactions: &Transactions) {
    let (queues, store) = (transactions.queues(), &transactions.shared.store);
    let first = queues.progress().half;
    let from = (first < queues.ends().half).then(|| log_offset(queues, first));
    store.pin_log_for("transactions", from);
}

/// Too low rather than too high, where the queue cannot be read.
fn log_offset(queues: Queues<'_>, offset: u64) -> CommitLogOffset {
    let entry = queues.0.store.entry_of(TRANS_HALF_TOPIC, 0, offset as i64);
    entry.map(|(at, ..)| at).unwrap_or_default()
}

/// Moves the oldest transactions out of the files that the store wants to delete. Returns whether more may follow.
pub(super) fn move_oldest(
    mut queues: Queues<'_>,
    ledger: &mut Ledger,
) -> Result<bool, Unavailable> {
    let shared = queues.0;
    let below = shared.store.expiry_waits_for();
    let oldest = ledger.open().iter().take(MOVES_MAX);
    let oldest: Vec<_> = oldest
        .take_while(|(offset, _)| log_offset(queues, **offset) < below)
        .map(|(offset, open)| (*offset, open.checks))
        .collect();
    for &(offset, checks) in &oldest {
        let bytes = queues.read(TRANS_HALF_TOPIC, offset)?;
        if let Some(half) = bytes.as_deref().and_then(HalfRecord::decode) {
            let (text, identity) = half.moved(checks);
            let copy = copy::of(&half.record, (TRANS_HALF_TOPIC, 0), &text);
            let stored = shared.store.append_to_reserve(&copy);
            let stored = stored.map_err(|error| Unavailable(error.to_string()))?;
            ledger.moved(offset, stored.queue_offset.get(), identity);
        } else {
            tracing::error!(
                offset,
                "the half message of an open transaction was deleted or damaged"
            );
            ledger.discard(offset);
        }
        ledger.record(&mut queues)?;
    }
    Ok(oldest.len() == MOVES_MAX)
}

/// After a recovery: a crash may have come between a copy and the op record of its original.
pub(super) fn discard_originals(queues: Queues<'_>, ledger: &mut Ledger) {
    let open = ledger.open().iter();
    let originals: Vec<Origin> = open
        .filter(|(_, open)| open.half.copied_after_checks.is_some())
        .filter_map(|(offset, _)| {
            let bytes = queues.read(TRANS_HALF_TOPIC, *offset).ok()??;
            HalfRecord::decode(&bytes)?.moved_from
        })
        .collect();
    for Origin { queue_offset, .. } in originals {
        if ledger.open().contains_key(&queue_offset) {
            ledger.discard(queue_offset);
        }
    }
}
