//! Moves the members of a group to new volumes: add a temporary member, replace each member in place, the master
//! last, and remove the temporary one.
//!
//! **Invariant:** a volume goes only while all other members, the temporary one included, hold what it holds. So the
//! number of whole copies never falls, unless a person has allowed it. Who still has to move follows from the
//! volumes, so a reverted edit is a move like any other.

mod blocker;
mod copy;
pub(crate) mod servers;

pub(super) use copy::copy_rate;

use super::{Draft, marks, members, roll, volumes};
use crate::model::units::rounded;
use crate::model::{
    Change, Component, GroupSeen, GroupWanted, ObjectsState, PodSeen, ProvisionError, Step,
    SwitchReason, TemporaryPhase, VolumeMark, VolumePhase, WaitKind,
};
use blocker::{Blocker, MoveError, RoomRemedy};
use copy::{Progress, first_incomplete};
use std::cmp::Reverse;

/// The rest of a volume is for indexes, and keeps it below the mark at which a broker deletes unexpired files.
const LOG_PERCENT_MAX: i64 = 70;
/// What a move without a temporary member puts at risk.
pub(crate) const IN_PLACE_LOSS: &str =
    "the group has one copy fewer while each member copies the log";

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    let mut remaining = seen.members_to_move(wanted);
    if remaining.is_empty() && seen.temporary.is_none() {
        return;
    }
    remaining.sort_by_key(|pod| {
        let serves = pod.is_healthy() && !seen.disk_goes(pod.ordinal);
        let is_master = seen.master() == Some(pod.ordinal);
        (serves, !pod.replace_asked, is_master, Reverse(pod.ordinal))
    });
    let is_in_place = draft.observed.may_move_in_place(seen, wanted);
    let state = Move {
        draft,
        group: index,
        seen,
        wanted,
        remaining,
        is_in_place,
    };
    let activity = match state.next() {
        Next::Wait(blocker) => {
            // A requested replacement frees the very storage that the driver may lack.
            let is_requested = seen.pods.iter().any(|pod| pod.replace_asked);
            let lacks_room = matches!(
                blocker,
                Blocker::CannotRun { .. } | Blocker::ZoneHeld { .. }
            ) || (is_requested && matches!(blocker, Blocker::NoVolume(_)));
            if lacks_room
                && !is_in_place
                && let Some(change) = Change::move_in_place(seen, wanted)
            {
                draft.request(&change, IN_PLACE_LOSS);
            }
            blocker.to_string()
        }
        Next::Step(step) => {
            let activity = step.to_string();
            if !draft.disturbs(index) {
                draft.step(step);
            }
            activity
        }
    };
    // The move explains better why a pod is not ready.
    let component = Component::Group(index);
    let waits = &mut draft.plan.waits;
    waits.retain(|wait| wait.component != component || wait.kind != WaitKind::Provisioning);
    let reason = format!("moving {}: {activity}", seen.broker_name);
    draft.wait(component, None, WaitKind::Move, &reason);
}

/// A drain asks every member, so a group that is being removed gives up a temporary one that cannot run.
pub(super) fn abandon(draft: &mut Draft<'_>, group: i32) {
    let Some(seen) = draft.observed.groups.get(&group) else {
        return;
    };
    let temporary = seen.temporary.and_then(|it| seen.pod(it.ordinal));
    let Some(pod) = temporary.filter(|pod| pod.is_broken()) else {
        return;
    };
    if seen.temporary_ordinal().is_some() {
        let phase = Some(TemporaryPhase::Leaving);
        draft.step(Step::SetTemporary { group, phase });
    } else if seen.mark(pod.ordinal).is_some() {
        marks::set(draft, group, seen, pod.ordinal, Some(VolumeMark::Kept));
    }
}

/// Whether a group with a log of this length can move at all.
pub(crate) fn check(
    seen: &GroupSeen,
    wanted: &GroupWanted,
    log_bytes: i64,
) -> Result<(), MoveError> {
    let largest = seen
        .members_to_move(wanted)
        .into_iter()
        .filter(|pod| !seen.is_blank(pod))
        .filter_map(|pod| seen.volumes.get(&pod.ordinal))
        .map(|volume| volume.requested)
        .max();
    let Some(largest) = largest else {
        // There is nothing to copy.
        return Ok(());
    };
    let needed = (log_bytes / LOG_PERCENT_MAX).saturating_mul(100);
    if wanted.storage.bytes < largest.min(needed.unsigned_abs()) {
        let mebibytes = rounded((needed >> 20) + 1);
        return Err(MoveError::VolumeTooSmall { mebibytes });
    }
    if let Some(problem) = seen.set.as_ref().and_then(|set| set.class_problem.clone()) {
        return Err(MoveError::StorageClass(problem));
    }
    if let Some(risk) = seen.zone_risk(wanted) {
        return Err(MoveError::StorageClass(risk));
    }
    if seen.sync.is_none() {
        return Err(MoveError::NoControllers);
    }
    Ok(())
}

/// What a move does in this reconcile.
enum Next {
    Step(Step),
    Wait(Blocker),
}

/// The move of one group.
struct Move<'a> {
    draft: &'a Draft<'a>,
    group: i32,
    seen: &'a GroupSeen,
    wanted: &'a GroupWanted,
    /// The members that have yet to move, in their order.
    remaining: Vec<&'a PodSeen>,
    /// Whether it may go on without a temporary member.
    is_in_place: bool,
}

impl Move<'_> {
    fn next(&self) -> Next {
        let phase = self.seen.temporary.map(|temporary| temporary.phase);
        if phase.is_some_and(|phase| phase != TemporaryPhase::Needed) {
            self.finish()
        } else if self.leaves_early() {
            self.remove_temporary()
        } else if let Some(pod) = self.remaining.first() {
            self.move_member(pod)
        } else if let Some(blocker) = self.copy_blocker(self.spare_ordinal()) {
            Next::Wait(blocker)
        } else {
            self.remove_temporary()
        }
    }

    fn move_member(&self, pod: &PodSeen) -> Next {
        let Self { seen, wanted, .. } = *self;
        if let Err(error) = check(seen, wanted, seen.log_bytes()) {
            let has_controllers = self.draft.desired.controllers.target > 0;
            return Next::Wait(match error {
                MoveError::NoControllers if has_controllers => Blocker::JoinsControllers,
                error => Blocker::Impossible(error),
            });
        }
        if !self.are_objects_current() {
            return Next::Wait(Blocker::ObjectsOutdated);
        }
        if pod.deleting {
            return Next::Wait(Blocker::Terminating(pod.name.clone()));
        }
        if !seen.is_blank(pod) {
            if seen.temporary_ordinal().is_none() && !self.is_in_place {
                return self.add_temporary(pod);
            }
            let blocker = self
                .zone_blocker(pod)
                .or_else(|| self.copy_blocker(pod.ordinal));
            if let Some(blocker) = blocker.or_else(|| self.schedule_blocker(pod)) {
                return Next::Wait(blocker);
            }
        }
        self.vacate(pod.ordinal)
            .unwrap_or_else(|| Next::Step(volumes::replace(self.group, seen, pod)))
    }

    fn add_temporary(&self, first: &PodSeen) -> Next {
        if let Some(blocker) = self.schedule_blocker(first) {
            return Next::Wait(blocker);
        }
        // A volume that a scale-in has left at this ordinal is out of date.
        self.clear_spare_ordinal()
            .unwrap_or_else(|| self.set_temporary(Some(TemporaryPhase::Needed)))
    }

    fn remove_temporary(&self) -> Next {
        self.vacate(self.spare_ordinal())
            .unwrap_or_else(|| self.set_temporary(Some(TemporaryPhase::Leaving)))
    }

    fn finish(&self) -> Next {
        match self.clear_spare_ordinal() {
            None | Some(Next::Wait(Blocker::KeptVolume(_))) => self.set_temporary(None),
            Some(next) => next,
        }
    }

    fn set_temporary(&self, phase: Option<TemporaryPhase>) -> Next {
        let group = self.group;
        Next::Step(Step::SetTemporary { group, phase })
    }

    /// The ordinal that the temporary member has, or would have.
    const fn spare_ordinal(&self) -> i32 {
        self.wanted.members
    }

    /// Whether a new pod would get the manifest's template and volume.
    fn are_objects_current(&self) -> bool {
        let set = self.seen.set.as_ref();
        set.is_some_and(|set| set.storage == self.wanted.storage)
            && self.seen.objects == ObjectsState::Same
            && !self.draft.observed.has_unread_template()
    }

    /// Whether the temporary member leaves before the move is complete.
    fn leaves_early(&self) -> bool {
        let Self { seen, wanted, .. } = *self;
        let Some(ordinal) = seen.temporary_ordinal() else {
            return false;
        };
        let is_empty = !seen.volume_is(ordinal, VolumePhase::Bound)
            || seen.pod(ordinal).is_some_and(|pod| seen.is_blank(pod));
        // After a second edit, only a new temporary volume shows whether the driver keeps the members' zones.
        let is_dispensable = (!seen.in_sync(ordinal)
            || (seen.spans_zones(wanted) && !self.remaining.is_empty()))
            && (is_empty || first_incomplete(seen, wanted, ordinal).is_none());

        let is_misplaced = |pod: &PodSeen| seen.is_misplaced(pod, &wanted.storage);
        let is_useless = self.remaining.is_empty() || seen.pod(ordinal).is_some_and(is_misplaced);
        // It may occupy the node or the quota that the last member needs.
        let is_unschedulable = |pod: &PodSeen| pod.is_broken() && pod.node.is_none();
        let is_refused = |at| seen.pod(at).is_none() && seen.why_not_running(at).is_some();
        let is_in_the_way = is_empty
            || seen.pods.iter().any(is_unschedulable)
            || (0..=ordinal).any(is_refused)
            || self
                .remaining
                .iter()
                .any(|pod| self.zone_blocker(pod).is_some());
        (is_dispensable && is_useless) || (self.is_in_place && is_in_the_way)
    }

    /// What remains to be done until the spare ordinal has neither a pod nor a PVC.
    fn clear_spare_ordinal(&self) -> Option<Next> {
        let seen = self.seen;
        let ordinal = self.spare_ordinal();
        let is_in_set = seen.set.as_ref().is_none_or(|set| set.replicas > ordinal);
        let is_in_use = seen.mark(ordinal).is_some_and(VolumeMark::is_in_use);
        if is_in_use && seen.why_not_running(ordinal).is_some() {
            return Some(Next::Wait(Blocker::CannotLeave(ordinal)));
        }
        if is_in_set || is_in_use || seen.pod(ordinal).is_some() || seen.disk_goes(ordinal) {
            return Some(Next::Wait(Blocker::Leaving(ordinal)));
        }
        let volume = seen.volumes.get(&ordinal)?;
        if volume.mark == Some(VolumeMark::Kept) {
            return Some(Next::Wait(Blocker::KeptVolume(volume.name.clone())));
        }
        Some(Next::Step(Step::DeleteVolume {
            group: self.group,
            claim: volume.name.clone(),
            uid: volume.uid.clone(),
        }))
    }

    /// What remains to be done until no client sends to member `ordinal`.
    fn vacate(&self, ordinal: i32) -> Option<Next> {
        let Self { seen, wanted, .. } = *self;
        if seen.master() != Some(ordinal) {
            let has_clients = seen.broker(ordinal)?.serves_old_routes;
            return has_clients.then_some(Next::Wait(Blocker::FormerMaster(ordinal)));
        }
        let epoch = seen.sync.as_ref()?.epoch;
        // A successor that stays saves a second switchover.
        let stays =
            |pod: &PodSeen| pod.ordinal < wanted.candidates() && !seen.must_move(pod, wanted);
        // Any other member would hand mastership back.
        let may_lead = |pod: &PodSeen| {
            pod.ordinal < wanted.candidates() || seen.temporary_ordinal() == Some(pod.ordinal)
        };
        let Some(successor) = seen.successor(stays).or_else(|| seen.successor(may_lead)) else {
            return Some(Next::Wait(Blocker::NoSuccessor));
        };
        let step = members::switch_over(self.group, successor, epoch, SwitchReason::Moves);
        Some(Next::Step(step))
    }

    /// Why no other copy may begin now. A repair, or what a person has requested, waits for nothing.
    fn schedule_blocker(&self, pod: &PodSeen) -> Option<Blocker> {
        let Self { draft, seen, .. } = *self;
        if pod.replace_asked || pod.is_broken() || seen.disk_goes(pod.ordinal) {
            return None;
        }
        if let Some(why) = roll::why_move_waits(draft, Component::Group(self.group), pod) {
            Some(Blocker::UpdateStrategy(why))
        } else if seen.temporary_ordinal().is_some() {
            None
        } else if seen.follows() || seen.is_cutting_over() {
            Some(Blocker::CutOver)
        } else if !roll::yields_to_move(seen) && roll::outdated(seen).next().is_some() {
            Some(Blocker::Rollout)
        } else if moving_groups(draft) >= draft.desired.update.max_unavailable_groups {
            Some(Blocker::OtherGroup)
        } else {
            None
        }
    }

    /// Whether the class and size stay. The driver has granted them before, so it refuses only for lack of room.
    fn keeps_storage(&self) -> bool {
        let Self { seen, wanted, .. } = *self;
        let volume = self
            .remaining
            .first()
            .and_then(|pod| seen.volumes.get(&pod.ordinal));
        volume.is_some_and(|it| {
            it.requested == wanted.storage.bytes
                && !it.is_outdated(seen.set.as_ref(), &wanted.storage)
        })
    }

    fn room_remedy(&self) -> RoomRemedy {
        match Change::move_in_place(self.seen, self.wanted) {
            Some(_) if !self.is_in_place => RoomRemedy::RoomOrInPlace,
            _ => RoomRemedy::RoomOnly,
        }
    }

    /// Why a replacement would not take the member to a free zone.
    fn zone_blocker(&self, pod: &PodSeen) -> Option<Blocker> {
        Some(Blocker::ZoneHeld {
            zone: self.seen.zone_held_from(pod, self.wanted)?.clone(),
            ordinal: pod.ordinal,
            remedy: self.room_remedy(),
        })
    }

    /// Why the other members cannot do without member `leaving` yet.
    fn copy_blocker(&self, leaving: i32) -> Option<Blocker> {
        let Self { seen, wanted, .. } = *self;
        let ordinal = first_incomplete(seen, wanted, leaving)?;
        if let Some(error) = seen
            .pod(ordinal)
            .and_then(|pod| pod.provision_error.clone())
            && !(matches!(error, ProvisionError::Refused { .. }) && self.keeps_storage())
        {
            return Some(Blocker::NoVolume(error));
        }
        if let Some(why) = seen.why_not_running(ordinal) {
            let class = wanted.storage.class.as_deref().unwrap_or("(default)");
            return Some(Blocker::CannotRun {
                remedy: self.room_remedy(),
                ordinal,
                class: class.to_owned(),
                why: why.to_owned(),
            });
        }
        if seen.in_sync(ordinal) {
            return Some(Blocker::Unfit(ordinal));
        }
        let copies_left = self.remaining.len() as i64 + 1;
        let progress = Progress::of(seen, ordinal, copies_left, self.draft.now);
        Some(progress.map_or(Blocker::Starting(ordinal), Blocker::Copying))
    }
}

/// The groups that have a temporary member, or get one in this reconcile.
fn moving_groups(draft: &Draft<'_>) -> usize {
    let groups = draft.observed.groups.iter();
    let moving = groups.filter(|(index, seen)| {
        seen.temporary.is_some() && draft.desired.groups.contains_key(index)
    });
    let steps = draft.plan.steps.iter();
    let beginning = steps.filter(|step| matches!(step, Step::SetTemporary { .. }));
    moving.count() + beginning.count()
}
