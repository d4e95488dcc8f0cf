//! The volumes of controllers and NameServers: they grow, move, and are replaced with a lost node.
//!
//! **Invariant:** one server at a time gets an empty volume, and the guard sees to it that the others hold its state.

use super::{Draft, roll};
use crate::model::{
    Component, ObjectsState, PodSeen, Servers, Step, VolumePhase, VolumeSeen, WaitKind,
};

pub(super) fn plan(draft: &mut Draft<'_>, component: Component) {
    let (observed, desired) = (draft.observed, draft.desired);
    let Some(servers) = Servers::of(observed, desired, component) else {
        return;
    };
    if desired.hibernated || servers.objects != ObjectsState::Same {
        return;
    }
    let (set, pods) = (servers.set, servers.pods);
    if let (Component::NameServers, Some(uid)) = (component, &observed.name_servers.replaced)
        && servers
            .responding
            .iter()
            .filter(|pod| pod.uid != *uid)
            .count()
            >= set.replicas as usize
    {
        draft.step(Step::RefillNameServers);
    }
    for pod in pods {
        grow(draft, &servers, pod);
    }
    let after = desired.replace_lost_after_millis();
    let lost = pods.iter().find(|pod| pod.is_lost_for(after, draft.now));
    let leader = observed.controllers.leader(set.replicas);
    let misplaced = pods
        .iter()
        .filter(|pod| servers.is_misplaced(pod) && pod.lost_node.is_none());
    let next = misplaced.min_by_key(|pod| {
        let stays = pod.is_healthy() && servers.volume(pod).is_some_and(|it| !it.deleting);
        (stays, leader == Some(pod.ordinal))
    });
    let refusal = next.and_then(|pod| servers.refusal(pod));
    if set.storage != *servers.wanted && set.storage.bytes > 0 && refusal.is_none() {
        let uid = set.uid.clone();
        draft.step(Step::RecreateSet { component, uid });
    } else if let Some(pod) = lost {
        draft.step(servers.replace(pod));
    } else if let Some(pod) = next {
        let turn = || {
            roll::lets_move(draft, component, pod)
                .err()
                .filter(|_| pod.ready)
        };
        let obstacle = refusal.or_else(turn);
        if obstacle.is_none() && !pod.deleting && set.update_revision.is_some() {
            draft.step(servers.replace(pod));
        }
        let why = obstacle
            .as_deref()
            .unwrap_or("it gets a new volume while the others run");
        let reason = format!("moving {}: {why}", pod.name);
        draft.wait(component, Some(pod.name.clone()), WaitKind::Move, &reason);
    }
}

fn grow(draft: &mut Draft<'_>, servers: &Servers<'_>, pod: &PodSeen) {
    let (component, bytes) = (servers.component, servers.wanted.bytes);
    let stays = |it: &&VolumeSeen| {
        it.phase == VolumePhase::Bound && !it.deleting && !servers.is_misplaced(pod)
    };
    let Some(volume) = servers.volume(pod).filter(stays) else {
        return;
    };
    let claim = volume.name.clone();
    if volume.requested < bytes {
        draft.step(Step::GrowVolume {
            component,
            claim,
            bytes,
        });
    } else if volume.is_growing() {
        let reason = format!("volume {claim} is being expanded");
        draft.wait(component, None, WaitKind::Volume, &reason);
    }
}
