//! What holds when a server gives up its volume.
//!
//! **Invariant:** a broker group keeps its number of whole copies, and the controllers keep a majority.

use super::{Case, Invariant, Refusal};
use crate::observe::{GroupSeen, PodSeen};
use crate::plan::{Component, GroupWanted, moves};

impl Case<'_> {
    pub(super) fn move_member(
        &self,
        group: &GroupSeen,
        wanted: &GroupWanted,
        pod: &PodSeen,
    ) -> Result<(), Refusal> {
        let at = pod.ordinal;
        let is_covered = (group.extra().is_some() || wanted.moves_in_place)
            && moves::incomplete(group, wanted, at).is_none();
        self.ensure(
            is_covered,
            Invariant::I9,
            "the group would have fewer whole copies of its log",
        )?;
        // An evicted pod cannot return to a volume that its new template excludes.
        let is_lossless = !wanted.acks_alone
            && group
                .sync
                .as_ref()
                .is_some_and(|it| it.lossy_epoch.is_none());
        self.ensure(
            (pod.is_healthy() && group.broker(at).is_some()) || (pod.stranded && pod.is_broken() && is_lossless),
            Invariant::I18,
            "the member is not ready, and may hold messages that the others lack: wait for it, or use `kubectl rmq replace`",
        )
    }

    pub(super) fn replace_server(
        &self,
        of: Component,
        pod: &str,
        uid: &str,
    ) -> Result<(), Refusal> {
        let seen = &self.observed.controllers;
        let pods = [&seen.pods[..], &self.observed.name_servers.pods].concat();
        let pod = self.same_pod(&pods, pod, uid)?;
        self.ensure(pod.lost_node.is_some(), Invariant::I9, "its node is back")?;
        let view = seen.views.get(&pod.ordinal).and_then(|it| it.known());
        let leader = seen.leader(self.desired.controllers.replicas);
        self.ensure(
            of != Component::Controllers || (view.is_none() && leader.is_some()),
            Invariant::I5,
            "the controller still responds, or the others are not a majority with a leader",
        )
    }
}
