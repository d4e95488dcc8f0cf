//! Members that run, but cannot do their part with the configuration that they started with.
//!
//! **Invariant:** a restart ends each of these states, so none causes a second one.

use super::{GroupSeen, PodSeen};
use crate::build::config::LEARNER;

impl GroupSeen {
    /// [`super::BrokerSeen::has_dead_address`] of member `ordinal`.
    pub(crate) fn has_dead_address(&self, ordinal: i32) -> bool {
        self.broker(ordinal).is_some_and(|it| it.has_dead_address)
    }

    /// Whether nobody can reach the member, or an election needs it and it was started as a learner. A replica that is
    /// in sync with a master does its part whatever it advertises.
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
        let learns = broker.config.get(LEARNER).is_some_and(|it| it == "true");
        let newest = self
            .set
            .as_ref()
            .and_then(|set| set.update_revision.as_deref());
        broker.has_dead_address || (in_sync && learns && pod.is_outdated(newest))
    }
}
