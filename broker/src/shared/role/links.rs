//! Links to other members, each a task that can be ended from here.
//!
//! **Invariant:** a link that is closed is forgotten; ended ones are forgotten with the next new one.

use std::sync::atomic::Ordering;

use rmq_replica::LinkId;
use tokio::task::AbortHandle;

use super::Role;
use crate::shared::Replication;

impl Replication {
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
        for (_, task) in std::mem::take(&mut *self.links.lock()) {
            task.abort();
        }
    }
}
