//! Finds an empty member that has taken the node which the member with the log needs.
//!
//! **Invariant:** only a new volume yields, to an older or a restored one, so two members never take turns.

use super::{GroupSeen, PodSeen, StuckReason, VolumeMark};

/// A pod that had waited this long when the claim was created has had its chance at the node, so it waits for another
/// reason. This ends a series of replacements that do not help.
const CONTEST_MILLIS: i64 = 120_000;

impl GroupSeen {
    /// Whether `pod` must give up its node and its empty volume, so that the group can elect a master.
    ///
    /// The scheduler reserves no node for a pod that has yet to be placed. If members start together, one with a new
    /// claim can take the only node on which another one's volume works, and its own volume then ties it there.
    pub(crate) fn must_yield_node(&self, pod: &PodSeen) -> bool {
        self.awaits_election()
            && self.holds_nothing(pod.ordinal)
            && !pod.node_closed
            && !self.pods.iter().any(|member| member.fence_asked)
            && self.pods.iter().any(|other| self.displaces(pod, other))
    }

    /// Whether the group has had a master, has none now, and nobody is forcing one. Meanwhile an empty log stays empty.
    fn awaits_election(&self) -> bool {
        let Some(sync) = &self.sync else {
            return false;
        };
        let is_forced = |pod: &PodSeen| pod.force_asked == Some(sync.epoch);
        sync.master.is_none() && !sync.in_sync.is_empty() && !self.pods.iter().any(is_forced)
    }

    /// Whether the member itself reports an empty volume, and neither an election nor a person counts on it.
    fn holds_nothing(&self, ordinal: i32) -> bool {
        let is_empty = self.broker(ordinal).is_some_and(|broker| {
            let store = &broker.store;
            store.end == Some(0) && store.saved_tails == 0 && store.storage_fault.is_none()
        });
        let volume = self.volumes.get(&ordinal);
        let is_kept = volume.is_some_and(|it| it.has_source || it.mark == Some(VolumeMark::Kept));
        is_empty && !is_kept && !self.in_sync(ordinal) && !self.stays_out(ordinal)
    }

    /// Whether `other` has an older or restored volume and no node, and could use the node of `pod`.
    fn displaces(&self, pod: &PodSeen, other: &PodSeen) -> bool {
        let Some(node) = &pod.node else {
            return false;
        };
        let own = self.volumes.get(&pod.ordinal);
        let Some((own, others)) = own.zip(self.volumes.get(&other.ordinal)) else {
            return false;
        };
        let reason = other.stuck.as_ref().map(|stuck| stuck.reason);
        reason == Some(StuckReason::Unschedulable)
            && other.volume_nodes.contains(node)
            && (others.has_source || others.created_at < own.created_at)
            && own.created_at.since(other.created_at) < CONTEST_MILLIS
            && !others.deleting
    }
}
