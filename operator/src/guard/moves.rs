//! What holds when a server gives up a volume that works.
//!
//! **Invariant:** a broker group keeps its number of whole copies, and the controllers keep a majority.

use super::{Case, Invariant, Refusal};
use crate::model::{Component, GroupSeen, GroupWanted, PodSeen, Servers, moves};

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
        component: Component,
        claim: Option<&(String, String)>,
        (name, uid): &(String, String),
    ) -> Result<(), Refusal> {
        let Some(servers) = Servers::of(self.observed, self.desired, component) else {
            return self.refuse(Invariant::I6, "its StatefulSet was not found");
        };
        let pod = self.same_pod(servers.pods, name, uid)?;
        let is_same = servers.volume(pod).map(|it| &it.uid) == claim.map(|(_, uid)| uid);
        self.ensure(
            is_same,
            Invariant::I7,
            "the volume has been replaced since it was observed",
        )?;
        let is_lost = pod.lost_node.is_some() && self.desired.replace_lost_after_millis().is_some();
        self.ensure(
            is_lost || servers.is_misplaced(pod),
            Invariant::I9,
            "its volume can stay",
        )?;
        if servers.is_blank(pod) && !(is_lost && component == Component::Controllers) {
            return Ok(());
        }
        let all = servers.set.replicas.max(0) as usize;
        let others = servers
            .responding
            .iter()
            .filter(|it| it.name != *name)
            .count();
        let has_enough = others > 0 && (is_lost || others + 1 >= all);
        self.ensure(
            has_enough,
            Invariant::I4,
            format!("only {others} other {component} are ready"),
        )?;
        if component != Component::Controllers {
            return Ok(());
        }
        let seen = &self.observed.controllers;
        let answers = seen
            .views
            .get(&pod.ordinal)
            .is_some_and(|it| it.known().is_some());
        self.ensure(
            !(is_lost && answers),
            Invariant::I5,
            "the node is lost, but its controller still responds",
        )?;
        self.ensure(
            others * 2 > all
                && seen.members.len() == all
                && seen.leader(servers.set.replicas).is_some(),
            Invariant::I5,
            "the other controllers are not a majority with a leader",
        )
    }
}
