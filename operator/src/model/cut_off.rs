//! Members that run, but cannot do their part with the configuration that they started with.
//!
//! **Invariant:** a restart ends each of these states, so none causes a second one.

use super::{GroupSeen, PodSeen};

impl GroupSeen {
    /// [`super::BrokerSeen::has_dead_address`] of member `ordinal`.
    pub(crate) fn has_dead_address(&self, ordinal: i32) -> bool {
        self.broker(ordinal).is_some_and(|it| it.has_dead_address)
    }

    /// Whether nobody can reach the member, or an election needs it and it was started as a learner.
    /// A replica that is in sync with a master does its part whatever it advertises.
    pub(crate) fn is_cut_off(&self, pod: &PodSeen) -> bool {
        let Some(broker) = self.broker(pod.ordinal) else {
            return false;
        };
        let Some(sync) = &self.sync else {
            return broker.has_dead_address && self.pods.len() == 1;
        };
        let in_sync = self.in_sync(pod.ordinal);
        if let Some(master) = sync.master {
            let follows = master != broker.broker_id && pod.ready && in_sync;
            return broker.has_dead_address && !follows;
        }
        let newest = self
            .set
            .as_ref()
            .and_then(|set| set.update_revision.as_deref());
        broker.has_dead_address || (in_sync && broker.learns() && pod.is_outdated(newest))
    }

    /// Whether the group goes on as it is without the member: it is not ready, and its master does not count on it.
    pub(crate) fn is_out_of_service(&self, pod: &PodSeen) -> bool {
        let Some(sync) = self.sync.as_ref().filter(|sync| sync.quorum) else {
            return false;
        };
        let id = self.member_id(pod.ordinal);
        !pod.ready
            && pod.lost_node.is_none()
            && self.master().is_some_and(|master| master != pod.ordinal)
            && id.is_some_and(|id| !sync.in_sync.contains(&id))
    }
}
