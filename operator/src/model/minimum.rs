//! How many members a group needs for sends: by its manifest, by the minimum in force, and by what its members run.
//!
//! **Invariant:** the minimum in force falls with the manifest's at once, and rises to it only when the group loses
//! no send by that. What a step may take away is judged by what the members run.

use super::{BrokerSeen, GroupSeen, GroupWanted, ObjectsState, PodSeen};
use crate::build::config::LEARNER;
use crate::spec::ha_keys::MIN_IN_SYNC;

/// Why a higher `minInSync` is not in force yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RaiseWaits {
    #[error("that many members are ready and in sync")]
    Members,
    #[error("the rollout is complete, which it would leave no member to spare")]
    Rollout,
}

impl BrokerSeen {
    /// The `minInSync` that it runs with.
    pub(crate) fn minimum(&self) -> Option<i32> {
        self.config.get(MIN_IN_SYNC)?.trim().parse().ok()
    }

    /// Whether it was started as a learner.
    pub(crate) fn learns(&self) -> bool {
        self.config.get(LEARNER).is_some_and(|is| is == "true")
    }
}

impl GroupSeen {
    /// How many members must stay in sync for sends to go on under any master that `may_lead` admits.
    pub(crate) fn required(
        &self,
        wanted: Option<&GroupWanted>,
        may_lead: impl Fn(i32) -> bool,
    ) -> usize {
        let in_force = self.minimum.map(|minimum| minimum.in_sync);
        let least = in_force.or(wanted.map(|wanted| wanted.min_in_sync));
        let running = self
            .known_brokers()
            .filter(|(ordinal, broker)| may_lead(*ordinal) && !broker.learns())
            .filter_map(|(_, broker)| broker.minimum());
        running.chain(least).fold(1, i32::max) as usize
    }

    /// Why the manifest's higher minimum must wait, if it must.
    pub(crate) fn why_raise_waits(&self, wanted: &GroupWanted) -> Option<RaiseWaits> {
        if self.minimum?.in_sync >= wanted.min_in_sync || self.is_unused() {
            return None;
        }
        let is_known = self.sync.as_ref().is_some_and(|sync| sync.quorum);
        let counts = |pod: &&PodSeen| {
            pod.ordinal < wanted.candidates() && pod.is_healthy() && self.in_sync(pod.ordinal)
        };
        if !is_known || self.pods.iter().filter(counts).count() < wanted.min_in_sync as usize {
            return Some(RaiseWaits::Members);
        }
        let set = self.set.as_ref();
        let newest = set.and_then(|set| set.update_revision.as_deref());
        let may_roll = self.objects != ObjectsState::Same
            || newest.is_none()
            || self.pods.iter().any(|pod| pod.is_outdated(newest));
        (may_roll && wanted.candidates() <= wanted.min_in_sync).then_some(RaiseWaits::Rollout)
    }

    /// The minimum for the status to record, which puts it in force.
    pub(crate) fn next_minimum(&self, wanted: &GroupWanted) -> i32 {
        let held = self.why_raise_waits(wanted).and(self.minimum);
        held.map_or(wanted.min_in_sync, |minimum| minimum.in_sync)
    }
}
