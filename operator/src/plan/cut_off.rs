//! Restarts the members whose outdated configuration keeps their group from serving, as after a restore of its objects.
//!
//! **Invariant:** one at a time, the master first. A rollout or a move would wait for ever for the group to be healthy.

use super::{Draft, roll};
use crate::model::{Component, GroupSeen, ObjectsState, PodSeen, RestartReason, WaitKind};

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    let has_new_files = seen.objects == ObjectsState::Same;
    if !has_new_files || draft.desired.hibernated || draft.disturbs(index) {
        return;
    }
    for pod in &seen.pods {
        if pod.stranded && seen.is_cut_off(pod) {
            let reason = "it must restart to rejoin its group, but the manifest excludes the nodes of its volume: \
                 allow them until the cluster is stable";
            draft.wait(
                Component::Group(index),
                Some(pod.name.clone()),
                WaitKind::Rollout,
                reason,
            );
        }
    }
    let next = seen
        .pods
        .iter()
        .filter(|pod| seen.is_cut_off(pod) && !pod.deleting && !pod.stranded)
        .min_by_key(|pod| seen.master() != Some(pod.ordinal));
    let Some(pod) = next.filter(|_| roll::not_ours(draft).is_none()) else {
        return;
    };
    // It may still serve clients, and would not come back with a template that has halted the rollout.
    if roll::halted(draft).is_some() && may_not_return(seen, pod) {
        return;
    }
    let why = if seen.has_dead_address(pod.ordinal) {
        RestartReason::AddressChanged
    } else {
        RestartReason::TemplateChanged
    };
    draft.step(roll::restart(Component::Group(index), pod, why));
}

/// Whether the pod would get a template that no member of its group is known to run with.
fn may_not_return(seen: &GroupSeen, pod: &PodSeen) -> bool {
    let newest = roll::newest(seen.set.as_ref());
    let proves =
        |other: &PodSeen| !other.is_outdated(newest) && seen.broker(other.ordinal).is_some();
    let falls_back = seen.set.as_ref().is_some_and(|set| set.fallback.is_some());
    pod.is_outdated(newest) && !falls_back && !seen.pods.iter().any(proves)
}
