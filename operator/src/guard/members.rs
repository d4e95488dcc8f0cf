//! What holds for mastership and membership of groups with replicas.
//!
//! **Invariant:** who is master is moved only to a member that has everything, and only in the epoch in
//! which that was seen; a loss is taken only where somebody named the pod and the epoch.

use super::{Case, Invariant, Refusal};
use crate::model::{GroupSeen, SyncStateSeen};

impl Case<'_> {
    fn controlled<'g>(&self, group: &'g GroupSeen) -> Result<&'g SyncStateSeen, Refusal> {
        match &group.sync {
            Some(sync) => Ok(sync),
            None => self.refuse(Invariant::I6, "the group is not managed by a controller"),
        }
    }

    fn same_epoch(&self, sync: &SyncStateSeen, epoch: i64) -> Result<(), Refusal> {
        self.ensure(
            sync.epoch == epoch,
            Invariant::I6,
            format!("the epoch has changed to {}", sync.epoch),
        )
    }

    pub(super) fn switch_over(&self, index: i32, ordinal: i32, epoch: i64) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let sync = self.controlled(group)?;
        self.same_epoch(sync, epoch)?;
        self.ensure(
            !group.follows() && !group.is_cutting_over(),
            Invariant::I4,
            "the group has not completed its cut-over",
        )?;
        let Some(master) = group.master().or_else(|| group.hung_master()) else {
            return self.refuse(Invariant::I6, "the master does not respond");
        };
        self.ensure(
            master != ordinal,
            Invariant::I1,
            "the member is already master",
        )?;
        self.ensure(
            group.in_sync(ordinal),
            Invariant::I18,
            "the member does not have all messages",
        )?;
        let pod = group.pod(ordinal);
        let fenced = pod.is_some_and(|pod| pod.fence_asked);
        self.ensure(!fenced, Invariant::I2, "the member is fenced")?;
        // A replica is not ready while its master sends nothing.
        let healthy = pod.is_some_and(|pod| !pod.deleting && (pod.ready || group.is_hung(master)));
        self.ensure(healthy, Invariant::I2, "the member's pod is not ready")
    }

    /// Whom somebody named is taken out of service, and no master who could hand over.
    pub(super) fn fence(
        &self,
        index: i32,
        pod: &str,
        uid: &str,
        alone: bool,
    ) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let seen = self.same_pod(&group.pods, pod, uid)?;
        self.ensure(seen.fence_asked, Invariant::I3, "fencing was not requested")?;
        let leads = group.master() == Some(seen.ordinal);
        let wanted = self.desired.groups.get(&index);
        let heirs = wanted.is_some_and(|wanted| wanted.has_heirs(group));
        self.ensure(
            !(leads && heirs),
            Invariant::I2,
            "another member must become master first",
        )?;
        self.ensure(leads == alone, Invariant::I6, "the master has changed")
    }

    pub(super) fn force_master(&self, index: i32, ordinal: i32, epoch: i64) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let sync = self.controlled(group)?;
        self.same_epoch(sync, epoch)?;
        // The controllers have refused a safe election, or a person has to choose between two logs.
        let undecided =
            sync.is_waiting() || group.settles_divergence(ordinal) || group.hung_master().is_some();
        self.ensure(
            sync.master.is_none() || undecided,
            Invariant::I1,
            "the group has a master",
        )?;
        let pod = group.pod(ordinal);
        self.ensure(
            pod.is_some_and(|pod| pod.force_asked == Some(epoch)),
            Invariant::I18,
            "data loss has not been acknowledged for this epoch",
        )?;
        let whole = sync
            .in_sync
            .iter()
            .any(|id| sync.members.get(id).is_some_and(|member| member.alive));
        self.ensure(
            !whole || undecided,
            Invariant::I18,
            "a member with all messages is alive and will be elected without data loss",
        )
    }

    pub(super) fn forget(&self, index: i32, id: i64) -> Result<(), Refusal> {
        let group = self.group(index)?;
        let sync = self.controlled(group)?;
        let alive = sync.members.get(&id).is_none_or(|member| member.alive);
        let held = group
            .known_brokers()
            .any(|(_, broker)| broker.broker_id == id);
        self.ensure(
            !alive && !held && !sync.in_sync.contains(&id) && sync.master != Some(id),
            Invariant::I9,
            "the member is still running or still needed",
        )
    }

    /// A controller goes only if those that stay are sound by themselves.
    pub(super) fn remove_controller(&self, ordinal: i32) -> Result<(), Refusal> {
        let seen = &self.observed.controllers;
        let target = self.desired.controllers.target;
        self.ensure(
            ordinal >= target && target > 0,
            Invariant::I5,
            "the manifest still includes this controller",
        )?;
        let stay = seen.members.iter().filter(|member| **member != ordinal);
        let up = |member: &i32| {
            seen.pods
                .iter()
                .any(|p| p.ordinal == *member && p.is_healthy())
        };
        let (left, sound) = (
            stay.clone().count(),
            stay.filter(|member| up(member)).count(),
        );
        self.ensure(
            sound * 2 > left,
            Invariant::I5,
            format!("{sound} of the {left} remaining controllers are ready"),
        )
    }

    pub(super) fn shrink_controllers(&self, replicas: i32) -> Result<(), Refusal> {
        let seen = &self.observed.controllers;
        let free = !seen.members.is_empty() && seen.members.iter().all(|id| *id < replicas);
        self.ensure(
            free && replicas == self.desired.controllers.target,
            Invariant::I5,
            "a controller that would be stopped is still a member of the Raft group",
        )
    }

    /// A set that would have fewer members keeps its master and enough of those in sync.
    pub(super) fn shrink(&self, index: i32) -> Result<(), Refusal> {
        let Some(group) = self.observed.groups.get(&index) else {
            return Ok(());
        };
        let running = group.set.as_ref().map_or(0, |set| set.replicas);
        let Some(next) = group.members_next.filter(|next| *next < running) else {
            return Ok(());
        };
        if self.desired.hibernated || !self.desired.groups.contains_key(&index) {
            return Ok(());
        }
        self.ensure(
            group.sync.as_ref().is_none_or(|sync| sync.quorum),
            Invariant::I6,
            "the controllers have no majority",
        )?;
        self.ensure(
            group.master().is_some_and(|master| master < next),
            Invariant::I2,
            "the master would be removed",
        )?;
        if !(next..running).any(|ordinal| group.in_sync(ordinal)) {
            return Ok(());
        }
        self.enough_remain(index, group, next)
    }

    /// Whether the first `members` go on accepting sends by themselves, with the minimum that they run.
    pub(super) fn enough_remain(
        &self,
        index: i32,
        group: &GroupSeen,
        members: i32,
    ) -> Result<(), Refusal> {
        let min = group.required(self.desired.groups.get(&index), |ordinal| ordinal < members);
        let left = (0..members)
            .filter(|ordinal| group.in_sync(*ordinal))
            .count();
        self.ensure(
            left >= min,
            Invariant::I3,
            format!("only {left} in-sync members would remain, but {min} are required"),
        )
    }
}
