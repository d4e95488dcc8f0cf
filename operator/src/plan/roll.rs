//! Rolling updates: which pod is restarted next, and why the others wait.
//!
//! **Invariant:** NameServers before controllers before brokers, broken outdated pods before working
//! ones, replicas before masters, whose place an updated replica takes first; one pod of a group at a
//! time; a roll goes on only over healthy updated pods, the
//! first of which was healthy for the time of the canary, and within maintenance windows. All of it from the pods alone: a restart of
//! the operator or a newer template changes nothing but the answer.

use super::{Draft, controllers, fallback, members};
use crate::model::window::opens_at;
use crate::model::{
    Answer, Change, Component, Desired, GroupSeen, GroupWanted, ObjectsState, Observed, PodSeen,
    RestartReason, Risk, SetSeen, Step, SwitchReason, Wait, WaitKind,
};
use rmq_operator_api::UpdateType;
use rmq_types::Timestamp;

/// How long a rollout spares a member that was too slow as master. It cannot wait for ever: the update may be the cure.
const SLOWNESS_MILLIS: i64 = 15 * 60_000;

pub(super) fn plan(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    if observed.has_unread_template() {
        let reason = "Kubernetes has not observed the latest template yet";
        draft.wait(Component::Shared, None, WaitKind::Provisioning, reason);
        return;
    }
    fallback::plan(draft);
    if !anything_outdated(observed) {
        return;
    }
    if let Some(reason) = not_ours(draft) {
        draft.wait(Component::Shared, None, WaitKind::Approval, reason);
        return;
    }
    if let Some(pod) = halted(draft) {
        let loss = "working pods are replaced, and may fail in the same way";
        draft.request(&resumption(pod), loss);
    }
    wait_for_window(draft);
    if name_servers(draft) || controllers::roll(draft) {
        // Their rollout may take long, or wait for the very brokers that are down.
        for (index, seen) in &observed.groups {
            let stopped = to_mend(seen).filter(|(pod, _)| pod.is_stopped());
            if let Some((pod, why)) = stopped.filter(|_| !draft.disturbs(*index)) {
                draft.step(restart(Component::Group(*index), pod, why));
            }
        }
        return;
    }
    let mut indexes: Vec<i32> = outdated_groups(observed).collect();
    indexes.sort_by_key(|index| (!has_stuck_outdated(&observed.groups[index]), *index));
    let held = held(draft, Component::Shared);
    for index in indexes {
        group(draft, index, held.as_ref());
    }
}

/// Why no working pod of `component` may be replaced: the roll has halted, or a role that is rolled before it
/// is not back yet.
pub(super) fn held(draft: &Draft<'_>, component: Component) -> Option<Wait> {
    let (servers, controllers) = (&draft.observed.name_servers, &draft.observed.controllers);
    let by_servers = || match servers.pods.iter().find(|pod| !servers.responds(pod)) {
        Some(pod) => Some(held_by(pod, WaitKind::Rollout)),
        None => away(servers.set.as_ref(), &servers.pods, Component::NameServers),
    };
    let by_controllers = || match controllers
        .pods
        .iter()
        .find(|pod| !controllers.responds(pod))
    {
        Some(pod) => Some(held_by(pod, WaitKind::Rollout)),
        None => away(
            controllers.set.as_ref(),
            &controllers.pods,
            Component::Controllers,
        ),
    };
    let halt = halted(draft).map(|pod| held_by(pod, WaitKind::RolloutHalted));
    let wait = match (halt.or_else(|| fallback::wait(draft.observed)), component) {
        (Some(wait), _) => wait,
        (None, Component::NameServers) => return None,
        (None, Component::Controllers) => by_servers()?,
        (None, _) => by_servers().or_else(by_controllers)?,
    };
    Some(Wait { component, ..wait })
}

/// Whether a pod may be replaced now: outside the windows only one that cannot run, or of which somebody
/// asked it.
pub(super) fn may_go_now(draft: &Draft<'_>, pod: &PodSeen) -> bool {
    let token = draft.desired.update.restart_token.as_ref();
    let asked = pod.restart_asked || (token.is_some() && pod.restart_token.as_ref() != token);
    let is_open = opens_at(&draft.desired.update.windows, draft.now).is_none();
    !pod.stranded && (asked || pod.is_broken() || is_open)
}

/// Whether a move replaces the working pods of a group instead.
pub(super) fn yields_to_move(seen: &GroupSeen) -> bool {
    seen.temporary.is_some() || seen.pods.iter().any(|pod| pod.stranded)
}

/// A move waits for every replica to be in sync, which a former learner can only be after a restart.
fn is_left_to_move(draft: &Draft<'_>, index: i32, pod: &PodSeen) -> bool {
    let seen = &draft.observed.groups[&index];
    let wanted = draft.desired.groups.get(&index);
    let is_candidate = seen.temporary_ordinal() == Some(pod.ordinal)
        || wanted.is_some_and(|wanted| pod.ordinal < wanted.candidates());
    let is_awaited = is_candidate && !pod.stranded && !seen.in_sync(pod.ordinal);
    yields_to_move(seen) && !is_awaited
}

/// A move replaces a working pod, so it waits for whatever a rollout waits for.
pub(super) fn why_move_waits(
    draft: &Draft<'_>,
    component: Component,
    pod: &PodSeen,
) -> Option<String> {
    let observed = draft.observed;
    let mut earlier = outdated_name_servers(observed).chain(outdated_controllers(observed));
    let reason = if opens_at(&draft.desired.update.windows, draft.now).is_some() {
        Some("the next copy begins in the next maintenance window")
    } else if earlier.any(|it| !it.stranded) {
        Some("the rollout of NameServers and controllers comes first")
    } else {
        not_ours(draft).filter(|_| pod.is_outdated(newest(component.set(observed))))
    };
    let held = held(draft, component).map(|wait| wait.reason);
    reason.map(str::to_owned).or(held)
}

/// Says that pods wait for a window, if some do.
fn wait_for_window(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    let Some(at) = opens_at(&draft.desired.update.windows, draft.now) else {
        return;
    };
    let pods = outdated_name_servers(observed)
        .chain(outdated_controllers(observed))
        .chain(observed.groups.values().flat_map(outdated));
    let left = pods.filter(|pod| !may_go_now(draft, pod)).count();
    if left > 0 {
        let wait = Wait {
            component: Component::Shared,
            pod: None,
            kind: WaitKind::Approval,
            reason: format!("{left} pods will be replaced in the next maintenance window"),
            // Late is only what was not begun when the window is over.
            deadline: Some(at.plus_millis(24 * 3_600_000)),
        };
        draft.wait_until(wait, at);
    }
}

/// What keeps working pods from being replaced.
pub(super) fn held_by(pod: &PodSeen, kind: WaitKind) -> Wait {
    let reason = match (&pod.stuck, kind) {
        (Some(stuck), WaitKind::RolloutHalted) => format!(
            "the updated pod {} is not running ({:?}: {}); if an edit is the cause, correct or revert it",
            pod.name, stuck.reason, stuck.message
        ),
        _ => format!("pod {} is not ready", pod.name),
    };
    Wait {
        component: Component::Shared,
        pod: Some(pod.name.clone()),
        kind,
        reason,
        deadline: None,
    }
}

/// What is waited for while a pod of a set is not there at all: right after it was deleted, say.
pub(super) fn away(set: Option<&SetSeen>, pods: &[PodSeen], component: Component) -> Option<Wait> {
    let set = set.filter(|set| set.lacks_pods(pods))?;
    Some(Wait {
        component,
        pod: None,
        kind: WaitKind::Rollout,
        reason: format!(
            "{} of {} pods of {component} exist",
            pods.len(),
            set.replicas
        ),
        deadline: None,
    })
}

/// The template that the pods of a set shall have.
pub(super) fn newest(set: Option<&SetSeen>) -> Option<&str> {
    set?.update_revision.as_deref()
}

fn outdated_groups(observed: &Observed) -> impl Iterator<Item = i32> + '_ {
    observed
        .groups
        .iter()
        .filter(|(_, group)| outdated(group).next().is_some())
        .map(|(index, _)| *index)
}

pub(super) fn outdated(group: &GroupSeen) -> impl Iterator<Item = &PodSeen> {
    let revision = newest(group.set.as_ref());
    group
        .pods
        .iter()
        .filter(move |pod| pod.is_outdated(revision) || has_old_address(group, pod))
}

/// Whether a broker tells clients another address than its new file has: it reads that at its start.
fn has_old_address(group: &GroupSeen, pod: &PodSeen) -> bool {
    let broker = group.broker(pod.ordinal);
    group.objects == ObjectsState::Same
        && broker.is_some_and(|broker| {
            let intended = broker.intended_address.as_ref();
            broker.has_dead_address || intended.is_some_and(|intended| *intended != broker.address)
        })
}

/// Whether a broker tells an address that its load balancer has no more. A switchover would ask it there in
/// vain. With another port the old address stays good until the pod is replaced.
fn lost_its_balancer(observed: &Observed, group: &GroupSeen, pod: &PodSeen) -> bool {
    let moved = || {
        let broker = group.broker(pod.ordinal)?;
        let (old, old_port) = broker.address.rsplit_once(':')?;
        let (new, new_port) = broker.intended_address.as_ref()?.rsplit_once(':')?;
        Some(old != new && old_port == new_port)
    };
    observed.cluster.tells_balancers && has_old_address(group, pod) && moved() == Some(true)
}

fn has_stuck_outdated(group: &GroupSeen) -> bool {
    outdated(group).any(PodSeen::is_broken)
}

fn outdated_name_servers(observed: &Observed) -> impl Iterator<Item = &PodSeen> {
    let revision = newest(observed.name_servers.set.as_ref());
    observed
        .name_servers
        .pods
        .iter()
        .filter(move |pod| pod.is_outdated(revision))
}

fn outdated_controllers(observed: &Observed) -> impl Iterator<Item = &PodSeen> {
    let controllers = &observed.controllers;
    let revision = newest(controllers.set.as_ref());
    controllers
        .pods
        .iter()
        .filter(move |pod| pod.is_outdated(revision))
}

fn anything_outdated(observed: &Observed) -> bool {
    outdated_name_servers(observed).next().is_some()
        || outdated_controllers(observed).next().is_some()
        || outdated_groups(observed).next().is_some()
}

/// Whether pods are outdated, or may turn out to be once Kubernetes has seen what is being applied.
pub(super) fn is_under_way(draft: &Draft<'_>) -> bool {
    let applies =
        |step: &Step| matches!(step, Step::Apply { component } if *component != Component::Shared);
    anything_outdated(draft.observed)
        || draft.observed.has_unread_template()
        || draft.plan.steps.iter().any(applies)
}

/// Whether the operator replaces pods by itself.
pub(super) fn is_ours(desired: &Desired) -> bool {
    desired.update.kind == UpdateType::RoleAware
}

/// Whether the outdated pods of `component` that do not run are replaced now. Only controllers wait for the NameServers.
pub(super) fn mends_now(draft: &Draft<'_>, component: Component) -> bool {
    let follows_servers = outdated_name_servers(draft.observed).next().is_some();
    not_ours(draft).is_none() && !(component == Component::Controllers && follows_servers)
}

/// Why the operator does not replace pods, if it does not.
pub(super) fn not_ours(draft: &Draft<'_>) -> Option<&'static str> {
    let update = &draft.desired.update;
    let (observed, token) = (draft.observed, update.restart_token.as_ref());
    match update.kind {
        UpdateType::RoleAware => None,
        UpdateType::OnDelete => {
            Some("updateStrategy.type is OnDelete: delete outdated pods to replace them")
        }
        UpdateType::Supervised => {
            let groups = observed.groups.values().flat_map(outdated);
            let asked = outdated_name_servers(observed)
                .chain(outdated_controllers(observed))
                .chain(groups)
                .any(|pod| token.is_some() && pod.restart_token.as_ref() != token);
            (!asked).then_some(
                "updateStrategy.type is Supervised: change the annotation \
                     rocketmq.rs/restart to continue",
            )
        }
    }
}

/// Whether NameServers are rolled or waited for, so that brokers are not.
fn name_servers(draft: &mut Draft<'_>) -> bool {
    let observed = draft.observed;
    let component = Component::NameServers;
    let set = observed.name_servers.set.as_ref();
    let mut pods: Vec<&PodSeen> = outdated_name_servers(observed)
        .filter(|pod| !pod.deleting && !fallback::is_beyond_help(set, pod))
        .collect();
    // The broken first, then the highest ordinal.
    pods.sort_by_key(|pod| (!pod.is_broken(), std::cmp::Reverse(pod.ordinal)));
    let Some(pod) = pods.iter().find(|pod| may_go_now(draft, pod)) else {
        return outdated_name_servers(observed).any(|pod| pod.deleting);
    };
    let why = if pod.is_broken() {
        RestartReason::StuckWithOldTemplate
    } else {
        RestartReason::of(pod)
    };
    let all = &observed.name_servers.pods;
    let updated: Vec<&PodSeen> = all
        .iter()
        .filter(|other| !pods.iter().any(|outdated| outdated.name == other.name))
        .collect();
    if !pod.is_broken() {
        if let Some(wait) = held(draft, component) {
            draft.plan.waits.push(wait);
            return true;
        }

        if let Some(broken) = all
            .iter()
            .find(|other| other.name != pod.name && !other.is_healthy())
        {
            let reason = format!("NameServer {} is not ready", broken.name);
            draft.wait(
                component,
                Some(broken.name.clone()),
                WaitKind::Rollout,
                &reason,
            );
            return true;
        }
        if let Some(reason) = not_registered(observed, &pod.name) {
            draft.wait(
                component,
                Some(pod.name.clone()),
                WaitKind::Rollout,
                &reason,
            );
            return true;
        }
        if let Some(wait) = soaking(draft, component, &updated) {
            draft.wait_until(wait.0, wait.1);
            return true;
        }
    }
    draft.step(restart(component, pod, why));
    true
}

/// What a NameServer other than `leaving` lacks, of the brokers that run.
fn not_registered(observed: &Observed, leaving: &str) -> Option<String> {
    if observed.name_servers.pods.len() <= 1 {
        return None;
    }
    let running: Vec<&str> = observed
        .groups
        .values()
        .filter(|group| group.is_readable())
        .map(|group| group.broker_name.as_str())
        .collect();
    observed
        .name_servers
        .views
        .iter()
        .filter(|(address, _)| !address.starts_with(&format!("{leaving}.")))
        .find_map(|(address, view)| match view {
            Answer::Unknown(why) => Some(format!("NameServer {address} does not respond: {why}")),
            Answer::Known(view) => running
                .iter()
                .find(|name| !view.brokers.contains_key(**name))
                .map(|name| format!("{name} is not registered with {address} yet")),
        })
}

/// What stopped the roll: an updated pod that cannot run.
pub(super) fn halted<'a>(draft: &Draft<'a>) -> Option<&'a PodSeen> {
    first_broken(draft.observed, |pod| may_halt(draft, pod))
}

/// Whether the failure of this updated pod would halt the rollout.
pub(super) fn may_halt(draft: &Draft<'_>, pod: &PodSeen) -> bool {
    let update = &draft.desired.update;
    update.auto_pause && !update.approved && !draft.is_approved(&resumption(pod))
}

fn resumption(broken: &PodSeen) -> Change {
    Change::ResumeRollout {
        pod: broken.name.clone(),
        revision: broken.revision.clone(),
    }
}

/// An updated pod that cannot run, while others have an older template.
#[must_use]
pub fn halted_by(observed: &Observed) -> Option<&PodSeen> {
    first_broken(observed, |_| true)
}

pub(super) fn first_broken(
    observed: &Observed,
    counts: impl Fn(&PodSeen) -> bool,
) -> Option<&PodSeen> {
    if !anything_outdated(observed) {
        return None;
    }
    let (servers, controllers) = (&observed.name_servers, &observed.controllers);
    // That there is no room for one more member says nothing about the template.
    let extras = observed
        .groups
        .values()
        .filter_map(|it| it.pod(it.temporary?.ordinal));
    let unplaced: Vec<_> = extras.filter(|pod| pod.node.is_none()).collect();
    let sets = observed
        .groups
        .values()
        .map(|group| (&group.pods, group.set.as_ref()));
    [
        (&servers.pods, servers.set.as_ref()),
        (&controllers.pods, controllers.set.as_ref()),
    ]
    .into_iter()
    .chain(sets)
    .find_map(|(pods, set)| {
        let revision = newest(set)?;
        pods.iter().find(|pod| {
            pod.is_broken()
                && !pod.deleting
                && pod.revision.as_deref() == Some(revision)
                && !unplaced.contains(pod)
                && counts(pod)
        })
    })
}

fn group(draft: &mut Draft<'_>, index: i32, held: Option<&Wait>) {
    let component = Component::Group(index);
    let observed = draft.observed;
    let Some(seen) = observed.groups.get(&index) else {
        return;
    };
    if draft.disturbs(index) {
        return;
    }
    if let Some((pod, why)) = to_mend(seen) {
        draft.step(restart(component, pod, why));
        return;
    }
    // What is being applied may take members away, or make the pods current again.
    if draft.plan.steps.contains(&Step::Apply { component }) {
        return;
    }
    let is_due = |pod: &PodSeen| may_go_now(draft, pod) || seen.has_dead_address(pod.ordinal);
    let Some(pod) = next(seen, |pod| {
        is_due(pod) && !is_left_to_move(draft, index, pod)
    }) else {
        return;
    };
    if let Some(held) = held {
        draft.plan.waits.push(Wait {
            component,
            ..held.clone()
        });
        return;
    }
    if let Some(hung) = seen.pods.iter().find(|pod| seen.is_hung(pod.ordinal)) {
        let reason = seen.culprit(hung.ordinal).unwrap_or_default();
        draft.wait(
            component,
            Some(hung.name.clone()),
            WaitKind::Rollout,
            &reason,
        );
        return;
    }
    let mut others = seen.pods.iter();
    if let Some(other) = others.find(|pod| !pod.is_healthy() || pod.fence_asked) {
        let name = &other.name;
        let reason = if other.fence_asked {
            format!("pod {name} is fenced (rocketmq.rs/fence)")
        } else {
            format!("pod {name} is not ready")
        };
        draft.wait(component, Some(name.clone()), WaitKind::Rollout, &reason);
        return;
    }
    if let Some(wait) = away(seen.set.as_ref(), &seen.pods, component) {
        draft.plan.waits.push(wait);
        return;
    }
    if let Some(other) = behind(draft, index, seen) {
        let reason = format!("pod {} has not caught up with its master", other.name);
        let name = Some(other.name.clone());
        draft.wait(component, name, WaitKind::Rollout, &reason);
        return;
    }
    let updated: Vec<&PodSeen> = observed.groups.values().flat_map(updated_pods).collect();
    if let Some((wait, at)) = soaking(draft, component, &updated) {
        draft.wait_until(wait, at);
        return;
    }
    let leads = seen.master() == Some(pod.ordinal);
    if leads && hands_over(draft, index, seen) && !lost_its_balancer(observed, seen, pod) {
        take_over(draft, index, seen, pod);
        return;
    }
    let wanted = draft.desired.groups.get(&index);
    if let Some(reason) = unsafe_to_restart(seen, wanted, pod)
        .or_else(|| leaver(draft, index, pod))
        .or_else(|| still_addressed(seen, pod.ordinal).map(str::to_owned))
    {
        let name = Some(pod.name.clone());
        draft.wait(component, name, WaitKind::Rollout, &reason);
        return;
    }
    let why = if has_old_address(seen, pod) {
        RestartReason::AddressChanged
    } else {
        RestartReason::of(pod)
    };
    draft.step(restart(component, pod, why));
}

/// An outdated pod that serves nobody, and so waits for no other. Those whose containers do not run come first, and the
/// master last: it may be unready only for lack of them.
fn to_mend(seen: &GroupSeen) -> Option<(&PodSeen, RestartReason)> {
    let pod = outdated(seen)
        .filter(|pod| !pod.deleting && !pod.fence_asked && !pod.stranded)
        .filter(|pod| !fallback::is_beyond_help(seen.set.as_ref(), pod))
        .filter(|pod| pod.is_broken() || (pod.restart_asked && seen.is_out_of_service(pod)))
        .min_by_key(|pod| (!pod.is_stopped(), seen.master() == Some(pod.ordinal)))?;
    let why = if pod.is_broken() {
        RestartReason::StuckWithOldTemplate
    } else {
        RestartReason::Asked
    };
    Some((pod, why))
}

/// An updated replica that does not have everything yet: it is waited for before the next pod goes.
fn behind<'a>(draft: &Draft<'_>, index: i32, seen: &'a GroupSeen) -> Option<&'a PodSeen> {
    seen.sync.as_ref()?;
    let wanted = draft.desired.groups.get(&index)?;
    let revision = newest(seen.set.as_ref());
    seen.pods.iter().find(|pod| {
        !pod.is_outdated(revision) && !wanted.learns(pod.ordinal) && !seen.in_sync(pod.ordinal)
    })
}

/// Why a master does not restart yet: a member that is about to go, or to be a learner, would be elected meanwhile.
fn leaver(draft: &Draft<'_>, index: i32, pod: &PodSeen) -> Option<String> {
    let seen = draft.observed.groups.get(&index)?;
    let wanted = draft.desired.groups.get(&index)?;
    if seen.master() != Some(pod.ordinal) {
        return None;
    }
    seen.pods.iter().find_map(|other| {
        let (name, at) = (&other.name, other.ordinal);
        if at >= wanted.members {
            return Some(format!("pod {name} must leave the group first"));
        }
        (wanted.learns(at) && seen.in_sync(at))
            .then(|| format!("pod {name} must become a learner first"))
    })
}

/// Why a former master neither restarts nor leaves yet. It could forward requests while it stops, but a short grace period
/// would cut that off, and so would the removal of its Service.
pub(super) fn still_addressed(seen: &GroupSeen, ordinal: i32) -> Option<&'static str> {
    let is_addressed = seen.broker(ordinal)?.serves_old_routes && !seen.is_hung(ordinal);
    is_addressed.then_some("clients may still send to it until they have refreshed their routes")
}

/// Whether another member takes the master's place before it restarts.
fn hands_over(draft: &Draft<'_>, index: i32, seen: &GroupSeen) -> bool {
    // A follower has no clients to spare, and a switchover needs routes.
    let Some(wanted) = draft.desired.groups.get(&index).filter(|_| !seen.follows()) else {
        return false;
    };
    !draft.desired.update.master_in_place && wanted.has_heirs(seen)
}

fn take_over(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, master: &PodSeen) {
    let revision = newest(seen.set.as_ref());
    let epoch = seen.sync.as_ref().map_or(0, |sync| sync.epoch);
    let is_updated = |pod: &PodSeen| !pod.is_outdated(revision);
    let is_rested = |pod: &PodSeen| {
        let slow_at = seen.left_for_slowness_at(pod.ordinal);
        slow_at.is_none_or(|at| draft.now.since(at) >= SLOWNESS_MILLIS)
    };
    if let Some(pod) = seen.successor(|pod| is_updated(pod) && is_rested(pod)) {
        let step = members::switch_over(index, pod, epoch, SwitchReason::Update);
        draft.step(step);
        return;
    }
    let reason = if seen.successor(is_updated).is_some() {
        "the member that would take over was too slow as master a short while ago"
    } else {
        "no updated member is in sync to take over as master"
    };
    let (component, pod) = (Component::Group(index), Some(master.name.clone()));
    draft.wait(component, pod, WaitKind::Rollout, reason);
}

fn updated_pods(group: &GroupSeen) -> impl Iterator<Item = &PodSeen> {
    let revision = newest(group.set.as_ref());
    group
        .pods
        .iter()
        .filter(move |pod| revision.is_some() && pod.revision.as_deref() == revision)
        .filter(|pod| !pod.restart_asked && !pod.blocks_expansion)
}

/// The canary's time, if no updated pod was healthy for so long.
pub(super) fn soaking(
    draft: &Draft<'_>,
    component: Component,
    updated: &[&PodSeen],
) -> Option<(Wait, Timestamp)> {
    let soak = draft.desired.update.soak_millis;
    let longest = updated
        .iter()
        .filter(|pod| pod.is_healthy())
        .filter_map(|pod| pod.ready_since)
        .min();
    let first = updated.first()?;
    let since = longest.unwrap_or(draft.now);
    let at = since.plus_millis(soak);
    if longest.is_some() && at <= draft.now {
        return None;
    }
    let wait = Wait {
        component,
        pod: Some(first.name.clone()),
        kind: WaitKind::Rollout,
        reason: format!("{} must be healthy for {} s first", first.name, soak / 1000),
        deadline: None,
    };
    Some((wait, at))
}

/// The outdated pod that goes first: out of sync, then the highest ordinal, the master last.
fn next(seen: &GroupSeen, may_go: impl Fn(&PodSeen) -> bool) -> Option<&PodSeen> {
    outdated(seen)
        .filter(|pod| !pod.deleting && may_go(pod))
        .min_by_key(|pod| {
            (
                seen.master() == Some(pod.ordinal),
                seen.in_sync(pod.ordinal),
                std::cmp::Reverse(pod.ordinal),
            )
        })
}

/// Why a healthy member must not be restarted now.
pub(crate) fn unsafe_to_restart(
    seen: &GroupSeen,
    wanted: Option<&GroupWanted>,
    pod: &PodSeen,
) -> Option<String> {
    let Some(broker) = seen.broker(pod.ordinal) else {
        return Some("its broker has not reported whether a restart is safe".to_owned());
    };
    // A broker counts learners and former members among those who could stand in for it, and would wait for them for ever.
    let needs_all =
        wanted.is_some_and(|it| it.may_be_in_sync(seen) <= seen.required(wanted, |_| true));
    let risks: Vec<&str> = broker
        .risks
        .iter()
        .filter(|risk| risk.blocks())
        .filter(|risk| {
            !(needs_all && matches!(risk, Risk::LastInSync | Risk::WouldDropBelowMinInSync))
        })
        .map(|risk| Risk::as_str(*risk))
        .collect();
    (!risks.is_empty()).then(|| format!("its broker reports {}", risks.join(", ")))
}

pub(super) fn restart(component: Component, pod: &PodSeen, why: RestartReason) -> Step {
    Step::RestartPod {
        component,
        pod: pod.name.clone(),
        uid: pod.uid.clone(),
        ordinal: pod.ordinal,
        why,
    }
}
