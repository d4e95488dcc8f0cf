//! Groups with replicas: how many members run, who is made master, who is forgotten.
//!
//! **Invariant:** a single broker gets replicas only after the controllers have made it master; any other
//! group starts all its members, because an election waits for them. A group shrinks only by members of
//! whom none is master. A change of master names the epoch in which it was decided, and the controllers
//! may refuse it.

use super::{Component, Draft, GroupWanted, Step, SwitchReason, WaitKind};
use crate::observe::{
    BrokerSeen, DISK_FULL_PERMILLE, GroupSeen, PodSeen, SyncStateSeen, VolumePhase,
};

/// So much more room, thousandths, has the disk for which a master leaves a full one: the two do not
/// change places again when both are full.
const ROOM_PERMILLE: u32 = 100;

/// How many members the set of a group has, when `wanted` shall run and `running` do. `master` is
/// the ordinal of the last master that the controllers chose; `volumes` are the ordinals that have a volume.
#[must_use]
pub fn members_now(wanted: i32, running: i32, master: Option<i32>, volumes: &[i32]) -> i32 {
    // The only pod of a group may still run without controllers. Replicas would wait for it, and it would
    // not be restarted while they are not ready.
    let others_have_data = volumes.iter().any(|ordinal| (1..wanted).contains(ordinal));
    let single = !others_have_data && (running == 1 || (running == 0 && volumes.contains(&0)));
    match master {
        Some(master) if master < wanted => wanted,
        // Also after all pods were stopped: it may be the only one that has everything.
        Some(master) => running.max(master + 1),
        None if single => 1,
        None => running.max(wanted).max(1),
    }
}

/// How many members of a group are not told to be learners, when `wanted` shall not be and `told` are not.
/// Replicas become learners only under a `master` that stays none: one of them may alone have everything.
#[must_use]
pub fn candidates_now(wanted: i32, told: i32, master: Option<i32>) -> i32 {
    match master {
        Some(master) if master < wanted => wanted,
        Some(master) => told.max(master + 1),
        None => told.max(wanted),
    }
}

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
    let stays =
        |pod: &PodSeen| pod.ordinal < wanted.candidates() || seen.extra() == Some(pod.ordinal);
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

#[cfg(test)]
mod tests {
    use super::members_now;
    use proptest::prelude::*;

    #[test]
    fn a_group_without_a_master_starts_every_member() {
        assert_eq!(members_now(3, 0, None, &[]), 3);
        assert_eq!(members_now(3, 0, None, &[0, 1, 2]), 3);
        assert_eq!(members_now(3, 1, None, &[0, 2]), 3);
        assert_eq!(members_now(1, 0, None, &[]), 1);
    }

    #[test]
    fn a_single_broker_gets_replicas_once_it_is_master() {
        assert_eq!(members_now(3, 0, None, &[0]), 1);
        assert_eq!(members_now(3, 1, None, &[0]), 1);
        assert_eq!(members_now(3, 1, Some(0), &[0]), 3);
    }

    #[test]
    fn a_group_shrinks_when_its_master_is_one_of_those_that_stay() {
        let now = |master| members_now(2, 3, master, &[0, 1, 2]);
        assert_eq!([Some(2), None, Some(1)].map(now), [3, 3, 2]);
    }

    proptest! {
        #[test]
        fn no_master_is_ever_taken_away(
            wanted in 1..9_i32, running in 0..9_i32, master in prop::option::of(0..9_i32),
            volumes in prop::collection::vec(0..9_i32, 0..3),
        ) {
            let now = members_now(wanted, running, master, &volumes);
            prop_assert!(now >= 1);
            if let Some(master) = master {
                prop_assert!(master < now, "{now}");
            }
            // And nothing goes back and forth.
            prop_assert_eq!(members_now(wanted, now, master, &volumes), now);
        }
    }
}
