//! Links to other members, each a task that can be ended from here.
//!
//! **Invariant:** a link that is closed is forgotten; ended ones are forgotten with the next new one.

use std::{
    fmt,
    sync::{Arc, atomic::Ordering},
};

use parking_lot::Mutex;
use rmq_replica::{LinkId, ReplicaAction};
use rmq_types::CommitLogOffset;
use tokio::task::AbortHandle;

use super::Role;
use crate::shared::Replication;

/// A link to the master, as the flushing thread sees it.
pub(crate) trait Acknowledge: Send + Sync {
    /// Writes without waiting. Returns false if the link's task must finish that.
    fn try_acknowledge(&self, offset: CommitLogOffset) -> bool;
}

impl fmt::Debug for dyn Acknowledge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Acknowledge")
    }
}

/// Locked while it is used, so whoever empties it knows that no acknowledgement follows.
pub(super) type Lent = Mutex<Option<Arc<dyn Acknowledge>>>;

/// Takes the link back when it is dropped.
pub(crate) struct Loan<'a>(&'a Lent);

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        *self.0.lock() = None;
    }
}

impl Replication {
    /// Lets the flushing thread acknowledge over this link.
    pub(crate) fn lend_uplink(&self, uplink: Arc<dyn Acknowledge>) -> Loan<'_> {
        *self.uplink.lock() = Some(uplink);
        Loan(&self.uplink)
    }

    /// Tells the master that this replica's disk has the log up to here, or has the link's task do so.
    pub(super) fn acknowledge_flush(&self, upto: CommitLogOffset) {
        let is_done = self.uplink.lock().as_ref().is_some_and(|uplink| {
            match self.with_replica(|replica, now| replica.flushed(now, upto)) {
                Some(Some(ReplicaAction::Acknowledge(offset))) => uplink.try_acknowledge(offset),
                _ => false,
            }
        });
        if !is_done {
            self.flushed.notify_one();
        }
    }

    /// Whether a link to the master is to be made.
    pub(crate) fn wants_link(&self) -> bool {
        let state = self.state();
        let wants = matches!(&state.role, Role::Replica(replica) if replica.wants_link());
        wants
            && state.membership.may_act_in(state.known_epoch())
            && !self.dials.load(Ordering::Acquire)
    }

    /// A number for a new link.
    pub(crate) fn new_link(&self) -> LinkId {
        LinkId(self.last_link.fetch_add(1, Ordering::Relaxed) + 1)
    }

    /// Remembers how to end a link.
    pub(crate) fn keep_link(&self, link: LinkId, task: AbortHandle) {
        let mut links = self.links.lock();
        links.retain(|_, task| !task.is_finished());
        links.insert(link, task);
    }

    /// Closes a link.
    pub(crate) fn close_link(&self, link: LinkId) {
        if let Some(task) = self.links.lock().remove(&link) {
            task.abort();
        }
    }

    /// Closes every link.
    pub(crate) fn close_links(&self) {
        *self.uplink.lock() = None;
        for (_, task) in std::mem::take(&mut *self.links.lock()) {
            task.abort();
        }
    }
}
