//! Answers and reads that wait until enough brokers hold a message.
//!
//! **Invariant:** nothing leaves before the master's machine acknowledged its place, and what it
//! acknowledged leaves with the event that brought it: there is no timer between.

use rmq_store::MessageStore;
use rmq_types::CommitLogOffset;
use std::sync::atomic::Ordering;

use super::state::Replication;
use crate::{
    arrival,
    core::{Core, lock},
    pop,
};

/// Tells the machine where the log begins and ends.
fn look(store: &MessageStore, master: &mut rmq_replica::Master) {
    let bounds = store.log_bounds();
    master.log(bounds.min, bounds.last_file, bounds.end);
}

impl Replication {
    /// The log has grown. On the appending thread.
    pub(crate) fn log_grew(&self, core: &Core, end: CommitLogOffset) {
        if self.is_master() {
            let now = self.now();
            lock(&self.growth).grew(now, end);
        }
        if self.is_alone() {
            self.advance(core);
        }
        self.grown.notify_waiters();
    }

    /// The disk has the log up to here. On the flushing thread.
    pub(crate) fn log_flushed(&self, core: &Core, upto: CommitLogOffset) {
        let master = self.with_master(|master, _| {
            look(&core.store, master);
            master.flushed(upto);
        });
        match master {
            Some(()) => self.release(core),
            None => self.flushed.notify_one(),
        }
    }

    /// Looks at the log and lets go what may go.
    pub(super) fn advance(&self, core: &Core) {
        self.with_master(|master, _| look(&core.store, master));
        self.release(core);
    }

    /// Lets go what is acknowledged.
    pub(crate) fn release(&self, core: &Core) {
        if !self.is_master() {
            return;
        }
        let upto = self.acknowledged();
        if self.released.fetch_max(upto.get(), Ordering::AcqRel) >= upto.get() {
            return;
        }
        if self.waits() {
            core.store.bound_reads(Some(upto));
        }
        arrival::answer_parked(core, core.parked.take_durable(upto));
        pop::durable(core, upto);
    }

    /// Lets readers of a replica see what its master says is acknowledged.
    pub(super) fn show(&self, core: &Core, confirmed: CommitLogOffset) {
        let before = self.released.fetch_max(confirmed.get(), Ordering::AcqRel);
        if before < confirmed.get() {
            core.store.bound_reads(Some(confirmed));
        }
    }

    /// Whoever waits for this broker as it was is answered by what it is now.
    pub(crate) fn answer_waiting(core: &std::sync::Arc<Core>) {
        let waiting = lock(&core.holds).drain();
        core.arrivals.set_waiting(0);
        for waiter in waiting {
            arrival::answer_pull(core, &waiter.what);
        }
        for held in core.pops.waits.drain() {
            crate::handler::pop::answer_last(core, &held);
        }
    }
}
