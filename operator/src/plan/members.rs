//! Groups with replicas: how many members run, who is made master, who is forgotten.
//!
//! **Invariant:** a single broker gets replicas only after the controllers have made it master; any other
//! group starts all its members, because an election waits for them. A group shrinks only by members of
//! whom none is master. A change of master names the epoch in which it was decided, and the controllers
//! may refuse it.

use super::Draft;
use crate::model::{
    BrokerSeen, Component, DISK_FULL_PERMILLE, GroupSeen, GroupWanted, PodSeen, Step, SwitchReason,
    SyncStateSeen, VolumePhase, WaitKind,
};

/// So much more room, thousandths, has the disk for which a master leaves a full one: the two do not
/// change places again when both are full.
const ROOM_PERMILLE: u32 = 100;

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    let Some(sync) = &seen.sync else {
        return;
    };
    if let Some(pod) = forced(seen, sync) {
        draft.step(Step::ForceMaster {
            group: index,
            pod: pod.name.clone(),
            ordinal: pod.ordinal,
            epoch: sync.epoch,
        });
    } else if let Some((pod, why)) = successor(draft, index, seen, wanted) {
        draft.step(switch_over(index, pod, sync.epoch, why));
    } else if let Some(broker_id) = left(seen, sync, wanted) {
        draft.step(Step::ForgetMember {
            group: index,
            broker_id,
        });
    }
}

/// The step that makes `pod` master.
pub(super) fn switch_over(group: i32, pod: &PodSeen, epoch: i64, why: SwitchReason) -> Step {
    Step::SwitchOver {
        group,
        pod: pod.name.clone(),
        ordinal: pod.ordinal,
        epoch,
        why,
    }
}

/// The pod that shall be master whatever is lost: while nobody is, while the master hangs, or to settle a divergence.
fn forced<'a>(seen: &'a GroupSeen, sync: &SyncStateSeen) -> Option<&'a PodSeen> {
    let mut pods = seen.pods.iter();
    let open = sync.master.is_none() || sync.is_waiting() || seen.hung_master().is_some();
    pods.find(|pod| {
        pod.force_asked == Some(sync.epoch) && (open || seen.settles_divergence(pod.ordinal))
    })
}

/// Who shall take the master's place, and why.
fn successor<'a>(
    draft: &mut Draft<'_>,
    index: i32,
    seen: &'a GroupSeen,
    wanted: &GroupWanted,
) -> Option<(&'a PodSeen, SwitchReason)> {
    let epoch = seen.sync.as_ref()?.epoch;
    let master = seen.pod(seen.master().or_else(|| seen.hung_master())?)?;
    let asked = seen
        .pods
        .iter()
        .find(|pod| pod.promote_asked == Some(epoch) && pod.ordinal != master.ordinal);
    let stays = |pod: &PodSeen| {
        pod.ordinal < wanted.candidates() || seen.temporary_ordinal() == Some(pod.ordinal)
    };
    // One that cannot follow keeps no master from leaving.
    let leaves = !stays(master) || master.fence_asked || has_to_leave(seen, master).is_some();
    let fits = |pod: &PodSeen| seen.successor(|fit| fit.ordinal == pod.ordinal).is_some();
    if let Some(pod) = asked.filter(|pod| !leaves || fits(pod) || seen.is_hung(master.ordinal)) {
        return Some((pod, SwitchReason::Asked));
    }
    let (found, why) = if !stays(master) {
        let why = if master.ordinal < wanted.members {
            SwitchReason::Learns
        } else {
            SwitchReason::Shrinks
        };
        (
            seen.successor(|pod| stays(pod) && !loses_disk(seen, pod)),
            why,
        )
    } else if master.fence_asked && wanted.has_heirs(seen) {
        (seen.successor(|_| true), SwitchReason::Fenced)
    } else if let Some(why) = has_to_leave(seen, master) {
        (seen.successor(|pod| may_follow(seen, pod, why)), why)
    } else {
        return Some((roomier(seen, master, wanted)?, SwitchReason::DiskFull));
    };
    if found.is_none() {
        nobody_follows(draft, index, master, why);
    }
    found.map(|pod| (pod, why))
}

/// Moves a master from a node or a disk that goes, whatever a manifest says. A member that takes no sends yet
/// does not follow one that does.
pub(super) fn leave(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    let master = seen.master().and_then(|ordinal| seen.pod(ordinal));
    let (Some(sync), Some(master)) = (&seen.sync, master) else {
        return;
    };
    let Some(why) = has_to_leave(seen, master) else {
        return;
    };
    let is_open = |pod: &PodSeen| {
        let broker = seen.broker(pod.ordinal);
        broker.is_some_and(BrokerSeen::takes_sends)
    };
    let serves = is_open(master);
    let fits = |pod: &PodSeen| (is_open(pod) || !serves) && may_follow(seen, pod, why);
    if let Some(pod) = seen.successor(fits) {
        draft.step(switch_over(index, pod, sync.epoch, why));
    } else {
        nobody_follows(draft, index, master, why);
    }
}

/// Why the master cannot stay where it is, if so.
fn has_to_leave(seen: &GroupSeen, master: &PodSeen) -> Option<SwitchReason> {
    // A terminating master hands over by itself.
    if seen.pods.len() <= 1 || master.deleting {
        None
    } else if master.node_closed {
        Some(SwitchReason::NodeCloses)
    } else if loses_disk(seen, master) {
        Some(SwitchReason::DiskGoes)
    } else {
        None
    }
}

/// Two members that both lose their disks would hand mastership back and forth.
fn may_follow(seen: &GroupSeen, pod: &PodSeen, why: SwitchReason) -> bool {
    why != SwitchReason::DiskGoes || !loses_disk(seen, pod)
}

fn nobody_follows(draft: &mut Draft<'_>, index: i32, master: &PodSeen, why: SwitchReason) {
    let reason = format!(
        "{}, and no other member is ready, in sync and on a schedulable node",
        why.as_str()
    );
    let pod = Some(master.name.clone());
    draft.wait(Component::Group(index), pod, WaitKind::Succession, &reason);
}

/// The member whose disk has room, while that of the master is full.
fn roomier<'a>(seen: &'a GroupSeen, master: &PodSeen, wanted: &GroupWanted) -> Option<&'a PodSeen> {
    let used = |pod: &PodSeen| Some(seen.broker(pod.ordinal)?.disk_used_permille);
    let full = used(master).filter(|used| *used >= DISK_FULL_PERMILLE)?;
    seen.successor(|pod| {
        pod.ordinal < wanted.candidates()
            && used(pod).is_some_and(|used| used + ROOM_PERMILLE <= full)
    })
}

fn loses_disk(seen: &GroupSeen, pod: &PodSeen) -> bool {
    seen.is_replaced_at_once(pod) || seen.volume_is(pod.ordinal, VolumePhase::Lost)
}

/// A member that the controllers know and that no disk holds any more. Nobody can say so while a pod
/// is away, or while a disk is kept that may be its own; a replaced id has none.
fn left(seen: &GroupSeen, sync: &SyncStateSeen, wanted: &GroupWanted) -> Option<i64> {
    let all_there = seen.pods.len() == wanted.members.max(0) as usize
        && seen
            .pods
            .iter()
            .all(|pod| pod.is_healthy() && seen.broker(pod.ordinal).is_some());
    let kept = seen
        .volumes
        .keys()
        .any(|ordinal| seen.pod(*ordinal).is_none());
    let ids: Vec<i64> = seen
        .known_brokers()
        .map(|(_, broker)| broker.broker_id)
        .collect();
    let known = ids.iter().all(|id| sync.members.contains_key(id));
    if !all_there || !known {
        return None;
    }
    let mut others = sync.members.iter();
    let gone = others.find(|(id, member)| {
        !ids.contains(id)
            && (member.replaced || !kept)
            && !member.alive
            && !sync.in_sync.contains(id)
            && sync.master != Some(**id)
    });
    gone.map(|(id, _)| *id)
}
