//! What holds when a member gets an empty disk, or would lose the one it has.
//!
//! **Invariant:** no acknowledged message goes with a disk: enough other members have everything, or the disk
//! is lost or empty, or the user said of this very pod that it may have the only copy.

use super::{Case, Invariant, Refusal};
use crate::model::{GroupSeen, GroupWanted, ObjectId, PodSeen, Step, VolumePhase};

impl Case<'_> {
    pub(super) fn replace(
        &self,
        index: i32,
        ordinal: i32,
        claim: Option<&ObjectId>,
        pod: Option<&ObjectId>,
    ) -> Result<(), Refusal> {
        let group = self.group(index)?;
        self.same_disk(group, ordinal, claim, pod)?;
        let member = self.desired.groups.get(&index).zip(group.pod(ordinal));
        let moving = member.filter(|(wanted, pod)| group.must_move(pod, wanted));
        let yields_node = member.is_some_and(|(_, pod)| group.must_yield_node(pod));
        if yields_node || moving.is_some_and(|(_, pod)| group.is_blank(pod)) {
            return Ok(());
        }
        let volume = group.volumes.get(&ordinal);
        let lost = volume.is_none_or(|volume| volume.phase == VolumePhase::Lost);
        self.can_spare(index, group, ordinal)?;
        let alone = group.pods.iter().all(|other| other.ordinal == ordinal);
        let follows = group.sync.is_none() || group.master().is_some_and(|id| id != ordinal);
        self.ensure(
            alone || follows,
            Invariant::I2,
            "another member must become master first",
        )?;
        if let Some((wanted, pod)) = moving {
            self.move_member(group, wanted, pod)?;
            return self.others_stay(index, group, ordinal, lost);
        }
        let asked = group.pod(ordinal).is_some_and(|pod| pod.replace_asked);
        if !asked
            && !lost
            && let Some(pod) = group.pod(ordinal).filter(|pod| pod.lost_node.is_some())
            && let Some(wanted) = self.desired.groups.get(&index)
            && wanted.replace_lost_after_millis.is_some()
        {
            self.others_hold_everything(group, pod, wanted)?;
            return self.others_stay(index, group, ordinal, lost);
        }
        self.ensure(
            asked || (lost && !alone && group.sync.is_some()),
            Invariant::I9,
            "this volume holds the only copy: annotate the pod to confirm that it may be \
                 discarded",
        )?;
        self.others_stay(index, group, ordinal, lost)
    }

    /// Whether a member on a lost node may be given up without asking anybody.
    fn others_hold_everything(
        &self,
        group: &GroupSeen,
        pod: &PodSeen,
        wanted: &GroupWanted,
    ) -> Result<(), Refusal> {
        let Some(sync) = group
            .sync
            .as_ref()
            .filter(|_| group.is_abandoned(pod.ordinal))
        else {
            return self.refuse(
                Invariant::I9,
                "the node is lost, but its broker still responds",
            );
        };
        self.ensure(
            group.others_in_sync(pod.ordinal) == sync.in_sync.len(),
            Invariant::I9,
            "the controllers still count an unreachable member as in sync",
        )?;
        // A silent replica keeps the labels of the last epoch that it followed. A former master's say nothing.
        let followed = if pod.labels.role.as_deref() == Some("replica") {
            pod.labels.epoch
        } else {
            0
        };
        let lossy = if wanted.acks_alone {
            Some(sync.epoch)
        } else {
            sync.lossy_epoch
        };
        self.ensure(
        lossy.is_none_or(|epoch| epoch <= followed),
        Invariant::I18,
        "with ack: Async or after a forced election, the member may hold acknowledged messages that the others \
             lack: use `kubectl rmq replace` to give them up",
    )
    }

    /// One disk in a pass, and the one that was seen.
    fn same_disk(
        &self,
        group: &GroupSeen,
        ordinal: i32,
        claim: Option<&ObjectId>,
        pod: Option<&ObjectId>,
    ) -> Result<(), Refusal> {
        let mut before = self.before.iter();
        let elsewhere = before.any(|step| matches!(step, Step::ReplaceVolume { .. }));
        self.ensure(
            !elsewhere,
            Invariant::I9,
            "another volume is being replaced in this reconcile",
        )?;
        let volume = group.volumes.get(&ordinal);
        let seen_claim = volume.map(ObjectId::from);
        let seen_pod = group.pod(ordinal);
        let same_pod = pod.is_none_or(|ObjectId { name, uid }| {
            seen_pod.is_some_and(|seen| seen.name == *name && seen.uid == *uid)
        });
        self.ensure(
            claim.cloned() == seen_claim && same_pod,
            Invariant::I7,
            "the volume or the pod has been replaced since it was observed",
        )
    }

    /// Whether the group can do without what a member's disk has.
    fn can_spare(&self, index: i32, group: &GroupSeen, ordinal: i32) -> Result<(), Refusal> {
        let pod = group.pod(ordinal);
        let wanted = self.desired.groups.get(&index);
        let others = group.others_in_sync(ordinal);
        let volume = group.volumes.get(&ordinal);
        if volume.is_none_or(|volume| volume.phase != VolumePhase::Bound) {
            // A broker that still runs may serve what its lost disk had.
            let serves = group.sync.is_some() && group.broker(ordinal).is_some();
            let asked = pod.is_some_and(|pod| pod.replace_asked);
            let min = group.required(wanted, |other| other != ordinal);
            return self.ensure(
                asked || !serves || others >= min,
                Invariant::I9,
                "too few other members have all messages",
            );
        }
        self.spares_diverged(group, ordinal)?;
        if others == 0 {
            return self.ensure(
                pod.is_some_and(|pod| pod.loss_accepted),
                Invariant::I9,
                "no other member has all messages: discarding what may be the only copy \
                     requires an Operation with acknowledgeDataLoss: true",
            );
        }
        // One that nobody can ask may have everything.
        let whole = group.in_sync(ordinal) || group.broker(ordinal).is_none();
        let required = group.required(wanted, |other| other != ordinal);
        let least = wanted.map_or(1, enough).max(required);
        self.ensure(
            others >= least || !whole || pod.is_some_and(|pod| pod.loss_accepted),
            Invariant::I9,
            format!("{others} other members have all messages, but {least} are required"),
        )
    }

    /// The volume of a diverged member has confirmed messages that no other member has.
    pub(super) fn spares_diverged(&self, group: &GroupSeen, ordinal: i32) -> Result<(), Refusal> {
        let accepted = group.pod(ordinal).is_some_and(|pod| pod.loss_accepted);
        self.ensure(
            accepted || !group.diverged.contains(&ordinal),
            Invariant::I9,
            format!(
                "member {ordinal} has diverged and holds the only copy of confirmed \
                     messages: resolve this with a forced election, or replace its volume with \
                     acknowledgeDataLoss: true"
            ),
        )
    }

    /// Whether a pod may end without the only copy of anything: a disk that somebody deleted goes with its pod.
    pub(super) fn keeps_disk(&self, group: &GroupSeen, pod: &PodSeen) -> Result<(), Refusal> {
        let goes = group.disk_goes(pod.ordinal);
        if goes {
            self.spares_diverged(group, pod.ordinal)?;
        }
        self.ensure(
            !goes || pod.loss_accepted || group.others_in_sync(pod.ordinal) > 0,
            Invariant::I9,
            "its PVC was deleted and will be removed with the pod, and no other member has \
                 all messages",
        )
    }

    /// Whether all pods of a group may end together, as they do when the cluster hibernates: if somebody
    /// deleted the disk of one, a member whose disk stays must have everything.
    pub(super) fn hibernate(&self, index: i32) -> Result<(), Refusal> {
        let group = self.observed.groups.get(&index);
        let Some(group) = group.filter(|_| self.desired.hibernated) else {
            return Ok(());
        };
        let sleeps = group.set.as_ref().is_some_and(|set| set.replicas == 0);
        for pod in &group.pods {
            if !sleeps && !pod.deleting && group.disk_goes(pod.ordinal) {
                self.spares_diverged(group, pod.ordinal)?;
            }
        }
        let keeps = |pod: &PodSeen| !group.disk_goes(pod.ordinal) && group.in_sync(pod.ordinal);
        if sleeps || group.pods.iter().any(keeps) {
            return Ok(());
        }
        let loses =
            |pod: &&PodSeen| group.disk_goes(pod.ordinal) && !pod.deleting && !pod.loss_accepted;
        match group.pods.iter().find(loses) {
            None => Ok(()),
            Some(pod) => self.refuse(
                Invariant::I9,
                format!(
                    "the PVC of {} was deleted and will be removed with the pod, and no \
                         member that keeps its volume has all messages",
                    pod.name
                ),
            ),
        }
    }

    /// Whether nobody else of the group is away, and no other group where the member still serves.
    fn others_stay(
        &self,
        index: i32,
        group: &GroupSeen,
        ordinal: i32,
        lost: bool,
    ) -> Result<(), Refusal> {
        // A temporary member that finds no room holds up no repair.
        let mut pods = group
            .pods
            .iter()
            .filter(|it| group.temporary.map(|extra| extra.ordinal) != Some(it.ordinal));
        let others_down = pods.any(|other| other.ordinal != ordinal && !other.is_healthy());
        // One that was deleted a moment ago is in no list.
        let set = group.set.as_ref();
        let away = !lost && set.is_some_and(|set| set.lacks_pods(&group.pods));
        self.ensure(
            // A member that stays out serves nobody, and others may be unready for lack of it.
            (!others_down && !away) || group.stays_out(ordinal),
            Invariant::I4,
            "another member of the group is not ready",
        )?;
        self.ensure(
            !group.pods.iter().any(|pod| pod.fence_asked),
            Invariant::I4,
            "a member of the group is fenced, so the group's pods are left in place",
        )?;
        let serves = group.pod(ordinal).is_some_and(PodSeen::is_healthy);
        if serves && !lost {
            self.room_for_one_more(index)?;
        }
        Ok(())
    }
}

/// How many others must have everything when a disk goes that works: as many as the group needs to take
/// sends, and a majority where so many are left. Two disks that go one after the other leave more than one
/// copy then.
fn enough(wanted: &GroupWanted) -> usize {
    let candidates = wanted.candidates();
    let majority = (candidates / 2 + 1).min(candidates - 1);
    wanted.min_in_sync.max(majority).max(1) as usize
}
