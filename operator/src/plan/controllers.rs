//! Controllers: their objects, the keys that they share, and how they are rolled.
//!
//! **Invariant:** one at a time, the leader last, and only while all others agree on who leads: those
//! that are left are a majority that has everything.

use super::Draft;
use super::fallback::is_beyond_help;
use super::name_servers::different;
use super::roll::{away, held, held_by, may_go_now, restart, soaking};
use crate::model::{
    Component, Desired, ObjectsState, Observed, PodSeen, RestartReason, Step, VolumeSeen, WaitKind,
};

pub(super) fn plan(draft: &mut Draft<'_>) {
    let seen = &draft.observed.controllers;
    let component = Component::Controllers;
    if seen.objects != ObjectsState::Same {
        draft.step(Step::Apply { component });
    }
    let wanted = &draft.desired.controllers;
    if wanted.replicas == 0 {
        return;
    }
    let ready = seen.pods.iter().filter(|pod| pod.is_healthy()).count();
    if ready < wanted.replicas as usize && seen.objects == ObjectsState::Same {
        let pod = seen.pods.iter().find(|pod| !pod.is_healthy());
        let reason = match pod.and_then(|pod| pod.stuck.as_ref()) {
            Some(stuck) => format!("{:?}: {}", stuck.reason, stuck.message),
            None => format!("{ready} of {} controllers are ready", wanted.replicas),
        };
        let name = pod.map(|pod| pod.name.clone());
        draft.wait(component, name, WaitKind::Provisioning, &reason);
    }
    if let Some(config) = &seen.config {
        let keys = different(&wanted.config, config);
        if !keys.is_empty() {
            draft.step(Step::PushControllerConfig { keys });
        }
    }
    super::surplus::plan(draft, component, seen.objects);
    members(draft);
}

/// Controllers that come or go: one at a time, those that come first. Who is not let in counts nowhere; who
/// was let go is stopped afterwards, and its disk, which says that it belongs to the group, goes.
fn members(draft: &mut Draft<'_>) {
    let seen = &draft.observed.controllers;
    let wanted = &draft.desired.controllers;
    if seen.members.is_empty() {
        return;
    }
    let answers = |ordinal: &i32| seen.views.get(ordinal).is_some_and(|v| v.known().is_some());
    let mut missing = (0..wanted.target).filter(|ordinal| !seen.members.contains(ordinal));
    let surplus = seen.members.range(wanted.target..).next_back().copied();
    if let Some(ordinal) = missing.clone().find(answers) {
        draft.step(Step::AddController { ordinal });
    } else if let Some(ordinal) = missing.next() {
        let reason = format!("controller {ordinal} does not respond yet");
        draft.wait(Component::Controllers, None, WaitKind::Scaling, &reason);
    } else if let Some(ordinal) = surplus {
        draft.step(Step::RemoveController { ordinal });
    } else if wanted.replicas > wanted.target {
        let replicas = wanted.target;
        draft.step(Step::ShrinkControllers { replicas });
    } else if let Some(volume) = unused(draft) {
        let (claim, uid) = (volume.name.clone(), volume.uid.clone());
        draft.step(Step::DeleteOwnVolume { claim, uid });
    }
}

/// The disk of a controller that was let go.
fn unused<'a>(draft: &Draft<'a>) -> Option<&'a VolumeSeen> {
    let observed = draft.observed;
    let mut volumes = observed.cluster.volumes.iter();
    volumes.find(|volume| !volume.deleting && is_unused(observed, draft.desired, &volume.name))
}

/// Whether brokers would find a leader among the controllers that they need.
pub(super) fn some_leads(draft: &Draft<'_>) -> bool {
    let wanted = draft.desired.controllers.replicas;
    wanted == 0 || draft.observed.controllers.leader(wanted).is_some()
}

/// Whether controllers are rolled or waited for, so that brokers are not.
pub(super) fn roll(draft: &mut Draft<'_>) -> bool {
    let seen = &draft.observed.controllers;
    let component = Component::Controllers;
    let newest = seen
        .set
        .as_ref()
        .and_then(|set| set.update_revision.as_deref());
    let leader = seen.leader(draft.desired.controllers.replicas);
    let mut outdated: Vec<&PodSeen> = seen
        .pods
        .iter()
        .filter(|pod| pod.is_outdated(newest))
        .collect();
    if outdated.is_empty() {
        return false;
    }
    outdated.retain(|pod| !pod.deleting && !is_beyond_help(seen.set.as_ref(), pod));
    outdated.sort_by_key(|pod| {
        (
            !pod.is_broken(),
            leader == Some(pod.ordinal),
            std::cmp::Reverse(pod.ordinal),
        )
    });
    if outdated.is_empty() {
        return true;
    }
    let Some(pod) = outdated.iter().find(|pod| may_go_now(draft, pod)) else {
        return false;
    };
    if pod.is_broken() {
        draft.step(restart(component, pod, RestartReason::StuckWithOldTemplate));
        return true;
    }
    if let Some(wait) = held(draft, component) {
        draft.plan.waits.push(wait);
        return true;
    }
    let wanted = &draft.desired.controllers;
    if !seen.members.is_empty() && !seen.members.iter().copied().eq(0..wanted.replicas) {
        draft.wait(
            component,
            None,
            WaitKind::Rollout,
            "controllers are being added or removed",
        );
        return true;
    }
    let others = || seen.pods.iter().filter(|other| other.name != pod.name);
    if let Some(broken) = others().find(|other| !other.is_healthy()) {
        let wait = held_by(broken, WaitKind::Rollout);
        draft
            .plan
            .waits
            .push(crate::model::Wait { component, ..wait });
        return true;
    }
    if let Some(wait) = away(seen.set.as_ref(), &seen.pods, component) {
        draft.plan.waits.push(wait);
        return true;
    }
    let agree = leader.is_some()
        && others().all(|other| {
            let view = seen.views.get(&other.ordinal);
            view.and_then(|view| view.known()) == Some(&leader)
        });
    if !agree && seen.pods.len() > 1 {
        let reason = "the controllers do not agree on a leader";
        draft.wait(component, Some(pod.name.clone()), WaitKind::Rollout, reason);
        return true;
    }
    let updated: Vec<&PodSeen> = others().filter(|pod| !pod.is_outdated(newest)).collect();
    if let Some((wait, at)) = soaking(draft, component, &updated) {
        draft.wait_until(wait, at);
        return true;
    }
    let why = RestartReason::of(pod);
    draft.step(restart(component, pod, why));
    true
}

/// Whether a claim is that of a controller that is not there any more.
fn is_unused(observed: &Observed, desired: &Desired, claim: &str) -> bool {
    let seen = &observed.controllers;
    let of = claim.strip_prefix(&format!("data-{}-controller-", desired.name));
    let ordinal = of.and_then(|ordinal| ordinal.parse::<i32>().ok());
    let running = seen.set.as_ref().map_or(i32::MAX, |set| set.replicas);
    running > 0
        && !seen.members.is_empty()
        && ordinal.is_some_and(|ordinal| {
            ordinal >= running.max(desired.controllers.target)
                && !seen.members.contains(&ordinal)
                && !seen.pods.iter().any(|pod| pod.ordinal == ordinal)
        })
}
