//! Pops and copies whose messages are being fetched from the archive.
//!
//! **Invariant:** no queue stays locked, and no thread waits, during a fetch. A pop goes on to its other queues, and
//! is woken as by an arrival.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use rmq_pop::Actions;

use super::{
    Cell, Pops,
    copies::{self, Copy},
    step::{Carried, carry_out},
    wake_cell,
};
use crate::shared::{Position, Shared};

/// Pops look again this often, because a reset may have moved their queue.
const LOOK_EVERY: Duration = Duration::from_secs(1);

fn position(cell: &Cell, offset: i64) -> Position {
    Position {
        topic: cell.place.stored.as_str().to_owned(),
        id: cell.place.queue,
        offset,
    }
}

pub(super) fn is_fetching(cell: &Cell) -> bool {
    cell.is_fetching.load(Ordering::Acquire)
}

pub(super) fn wake_when_fetched(pops: &Pops, cell: &Arc<Cell>, offset: i64) {
    if cell.is_fetching.swap(true, Ordering::AcqRel) {
        return;
    }
    let (message, this, cell) = (position(cell, offset), pops.this.clone(), Arc::clone(cell));
    pops.shared
        .when_fetched(message, Some(LOOK_EVERY), move |shared, _| {
            cell.is_fetching.store(false, Ordering::Release);
            if let Some(pops) = this
                .upgrade()
                .filter(|_| !shared.reads.elsewhere.is_closed())
            {
                wake_cell(&pops, &cell);
            }
        });
}

fn needs_fetch(shared: &Shared, cell: &Cell, copy: Copy) -> bool {
    let (place, queues) = (&cell.place, shared.queues());
    queues.fetch(
        place.stored.as_str(),
        place.queue,
        copy.offset().get() as i64,
    );
    !queues.is_answered()
}

/// Returns the copies that can be made now, and makes the others as their messages arrive. Left to the queue's
/// own retries, which take seconds, they could find their messages evicted every time.
pub(super) fn postpone(pops: &Pops, cell: &Arc<Cell>, copies: Vec<Copy>) -> Vec<Copy> {
    let shared = &pops.shared;
    if copies.is_empty() || !shared.reads_archive(cell.place.stored.as_str()) {
        return copies;
    }
    let (later, now): (Vec<_>, _) = copies
        .into_iter()
        .partition(|copy| needs_fetch(shared, cell, *copy));
    let Some(first) = later.first() else {
        return now;
    };
    let message = position(cell, first.offset().get() as i64);
    let (this, cell) = (pops.this.clone(), Arc::clone(cell));
    shared.when_fetched(message, None, move |shared, is_fetched| {
        let is_void = shared.reads.elsewhere.is_closed() || cell.lock().gone;
        let Some(pops) = this.upgrade().filter(|_| !is_void) else {
            return;
        };
        // Without their messages they fail, and the queue asks for them again later.
        let copies = if is_fetched {
            postpone(&pops, &cell, later)
        } else {
            later
        };
        let mut more = Actions::new();
        copies::make(&pops, &cell, &copies, &mut more);
        carry_out(&pops, &cell, &mut more, &mut Carried::default());
    });
    now
}
