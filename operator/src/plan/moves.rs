//! Moves the members of a group to new volumes: add a temporary member, replace each member in place, the master
//! last, and remove the temporary one.
//!
//! **Invariant:** a volume goes only while all other members, the temporary one included, hold what it holds. So the
//! number of whole copies never falls, unless a person has allowed it. Who still has to move follows from the
//! volumes, so a reverted edit is a move like any other.

use super::{Draft, members, roll, volumes};
use crate::model::SwitchReason::DiskGoes;
use crate::model::TemporaryPhase::{self, Leaving, Needed, NoRoom};
use crate::model::moves::{due, incomplete, is_blank, is_due};
use crate::model::units::{rounded, sized};
use crate::model::{
    BrokerSeen, Component, GroupSeen, GroupWanted, ObjectsState, PodSeen, Step, VolumePhase,
    WaitKind,
};
use rmq_operator_api::keys::ANNOTATION_MOVE_IN_PLACE;
use std::cmp::Reverse;

const COPY_RATE: &str = "haCopyBytesPerSecond";
/// 32 MiB, a quarter of what a cloud's basic SSD delivers.
const COPY_RATE_DEFAULT: &str = "33554432";
/// The rest of a volume is for indexes, and keeps it below the mark at which a broker deletes unexpired files.
const LOG_PERCENT_MAX: i64 = 70;
/// How long a requested replacement waits for a node for the temporary member.
const ROOM_WITHIN_MILLIS: i64 = 60_000;

/// Why the members that are due cannot move at all, with the remedy.
pub(crate) fn refusal(seen: &GroupSeen, wanted: &GroupWanted, log_bytes: i64) -> Option<String> {
    let size = |pod: &PodSeen| Some(seen.volumes.get(&pod.ordinal)?.requested);
    let due = due(seen, wanted).into_iter();
    let largest = due.filter(|it| !is_blank(seen, it)).map(size).max()??;
    let needed = (log_bytes / LOG_PERCENT_MAX).saturating_mul(100);
    if wanted.storage.bytes < largest.min(needed.unsigned_abs()) {
        return Some(format!(
            "its log does not fit: choose a storage size of at least {}Mi, or let messages expire first",
            rounded((needed >> 20) + 1)
        ));
    }
    let alone = "only controllers can hand its log over: set spec.controller.replicas";
    let class = seen.set.as_ref().and_then(|set| set.class_problem.clone());
    class.or_else(|| seen.sync.is_none().then(|| alone.to_owned()))
}

/// Limits copies while there is a temporary member, unless somebody has chosen a rate. A repair is not held back.
pub(super) fn copy_rate(
    seen: &GroupSeen,
    wanted: &GroupWanted,
    broker: &BrokerSeen,
) -> Option<(String, String)> {
    let is_chosen =
        wanted.live_config.contains_key(COPY_RATE) || seen.managed_keys.contains(COPY_RATE);
    let copies = seen.extra().is_some() && seen.pods.iter().all(|pod| pod.stuck.is_none());
    let rate = match broker.config.get(COPY_RATE)?.as_str() {
        "0" if copies => COPY_RATE_DEFAULT,
        COPY_RATE_DEFAULT if !copies => "0",
        _ => return None,
    };
    (!is_chosen).then(|| (COPY_RATE.to_owned(), rate.to_owned()))
}

pub(super) fn plan(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen, wanted: &GroupWanted) {
    let mut due = due(seen, wanted);
    if due.is_empty() && seen.temporary.is_none() {
        return;
    }
    due.sort_by_key(|pod| {
        let serves = pod.is_healthy() && !seen.disk_goes(pod.ordinal);
        let leads = seen.master() == Some(pod.ordinal);
        (serves, !pod.replace_asked, leads, Reverse(pod.ordinal))
    });
    let state = Move {
        draft,
        group: index,
        seen,
        wanted,
        due,
    };
    let next = state.next();
    let reason = next.as_ref().map_or_else(String::clone, Step::to_string);
    if let (Ok(step), false) = (next, draft.disturbs(index)) {
        draft.step(step);
    }
    // This wait explains better why a pod is not ready.
    let (component, waits) = (Component::Group(index), &mut draft.plan.waits);
    waits.retain(|it| it.component != component || it.kind != WaitKind::Provisioning);
    let reason = format!("moving {}: {reason}", seen.broker_name);
    draft.wait(component, None, WaitKind::Move, &reason);
}

/// A drain asks every member, so a group that is being removed gives up a temporary one that cannot run.
pub(super) fn abandon(draft: &mut Draft<'_>, group: i32) {
    let (seen, phase) = (draft.observed.groups.get(&group), Some(Leaving));
    let extra = seen.and_then(|it| it.pod(it.extra()?));
    if extra.is_some_and(PodSeen::is_broken) {
        draft.step(Step::SetTemporary { group, phase });
    }
}

struct Move<'a> {
    draft: &'a Draft<'a>,
    group: i32,
    seen: &'a GroupSeen,
    wanted: &'a GroupWanted,
    /// The members that have yet to move, in their order.
    due: Vec<&'a PodSeen>,
}

/// The next step, or what is waited for.
type Next = Result<Step, String>;

impl Move<'_> {
    fn next(&self) -> Next {
        let Self { seen, wanted, .. } = *self;
        if seen.temporary.is_some_and(|it| it.phase != Needed) {
            let is_asked = seen.pods.iter().any(|pod| seen.is_replaced_at_once(pod));
            let end = (!is_asked).then(|| self.record(None));
            return self.clear_ordinal(end.ok_or_else(|| "a member is replaced in place".into()));
        }
        if let Some(phase) = self.given_up() {
            return self.vacate(wanted.members, self.record(Some(phase)));
        }
        let Some(pod) = self.due.first() else {
            self.others_are_whole(wanted.members)?;
            return self.vacate(wanted.members, self.record(Some(Leaving)));
        };
        refusal(seen, wanted, seen.log_bytes()).map_or(Ok(()), Err)?;
        let is_current = seen.set.as_ref().map(|set| &set.storage) == Some(&wanted.storage);
        let is_unread = self.draft.observed.has_unread_template();
        if !is_current || is_unread || seen.objects != ObjectsState::Same {
            return Err("its StatefulSet and Services are being updated".to_owned());
        }
        if pod.deleting {
            return Err(format!("pod {} is stopping", pod.name));
        }
        if !is_blank(seen, pod) {
            if seen.extra().is_none() && !wanted.moves_in_place {
                self.has_its_turn(pod)?;
                // A volume that a scale-in has left at this ordinal is out of date.
                return self.clear_ordinal(Ok(self.record(Some(Needed))));
            }
            self.others_are_whole(pod.ordinal)?;
            self.has_its_turn(pod)?;
        }
        self.vacate(pod.ordinal, volumes::replace(self.group, seen, pod))
    }

    fn record(&self, phase: Option<TemporaryPhase>) -> Step {
        let group = self.group;
        Step::SetTemporary { group, phase }
    }

    /// Whether the temporary member leaves before the move is complete.
    fn given_up(&self) -> Option<TemporaryPhase> {
        let Self { seen, wanted, .. } = *self;
        let at = seen.extra()?;
        let (pod, is_empty) = (seen.pod(at), !seen.volume_is(at, VolumePhase::Bound));
        let is_spare = !seen.in_sync(at) && (is_empty || incomplete(seen, wanted, at).is_none());
        let is_late = |it: &PodSeen| self.draft.now.since(it.created_at) >= ROOM_WITHIN_MILLIS;
        let has_run = pod.is_some_and(|it| it.labels.role.is_some());
        let has_no_room = !has_run && self.obstacle(at).is_some() && pod.is_none_or(is_late);
        let is_asked = self.due.iter().any(|pod| pod.replace_asked);
        if is_spare && has_no_room && is_asked && wanted.candidates() > 1 {
            return Some(NoRoom);
        }
        let is_useless =
            self.due.is_empty() || pod.is_some_and(|pod| seen.is_misplaced(pod, &wanted.storage));
        // It may occupy the node that the last member needs.
        let is_pending = |pod: &PodSeen| pod.is_broken() && pod.node.is_none();
        let is_in_the_way = is_empty || seen.pods.iter().any(is_pending);
        ((is_spare && is_useless) || (wanted.moves_in_place && is_in_the_way)).then_some(Leaving)
    }

    /// Why member `at` cannot run, in the words of Kubernetes.
    fn obstacle(&self, at: i32) -> Option<&String> {
        let refused = || self.seen.set.as_ref()?.refused.as_ref();
        let stuck = self.seen.pod(at).and_then(|pod| pod.stuck.as_ref());
        let why = stuck.map(|it| &it.message).or_else(refused);
        // Every new pod waits a moment for the old claim to go.
        why.filter(|it| !it.ends_with("is being deleted"))
    }

    /// Goes on with `then` once nothing is left at the temporary member's ordinal.
    fn clear_ordinal(&self, then: Next) -> Next {
        let (group, seen, at) = (self.group, self.seen, self.wanted.members);
        let runs = seen.pod(at).is_some() || seen.set.as_ref().is_none_or(|set| set.replicas > at);
        if runs || seen.disk_goes(at) {
            return Err(format!("member {at} is leaving"));
        }
        seen.volumes.get(&at).map_or(then, |volume| {
            let (claim, uid) = (volume.name.clone(), volume.uid.clone());
            Ok(Step::DeleteVolume { group, claim, uid })
        })
    }

    /// Whether another copy may begin now. What a person has asked for waits for nothing.
    fn has_its_turn(&self, pod: &PodSeen) -> Result<(), String> {
        let Self { draft, seen, .. } = *self;
        if pod.replace_asked || pod.is_broken() || seen.disk_goes(pod.ordinal) {
            return Ok(());
        }
        roll::lets_move(draft, Component::Group(self.group), pod)?;
        let begins = |step: &&Step| matches!(step, Step::SetTemporary { .. });
        let moving = draft.observed.groups.iter().filter(|(index, it)| {
            it.temporary.is_some() && draft.desired.groups.contains_key(index)
        });
        let moving = moving.count() + draft.plan.steps.iter().filter(begins).count();
        let reason = if seen.extra().is_some() {
            return Ok(());
        } else if seen.follows() || seen.is_cutting_over() {
            "its cut-over comes first"
        } else if !roll::yields_to_move(seen) && roll::outdated(seen).next().is_some() {
            "its rollout comes first"
        } else if moving >= draft.desired.update.max_unavailable_groups {
            "another group moves first (updateStrategy.maxUnavailableGroups)"
        } else {
            return Ok(());
        };
        Err(reason.to_owned())
    }

    /// Takes the step `then` once no client sends to member `at`.
    fn vacate(&self, at: i32, then: Step) -> Next {
        let Self { seen, wanted, .. } = *self;
        if seen.broker(at).is_some_and(|it| it.serves_old_routes) && seen.master() != Some(at) {
            return Err(format!(
                "member {at} was master, and may still have clients"
            ));
        }
        let Some(sync) = seen.sync.as_ref().filter(|_| seen.master() == Some(at)) else {
            return Ok(then);
        };
        let stays = seen.successor(|it| it.ordinal < wanted.members && !is_due(seen, wanted, it));
        let heir = stays.or_else(|| seen.successor(|_| true));
        let heir = heir.ok_or("no other member is in sync and on a schedulable node")?;
        Ok(members::switch_over(self.group, heir, sync.epoch, DiskGoes))
    }

    fn others_are_whole(&self, leaving: i32) -> Result<(), String> {
        let seen = self.seen;
        let Some(at) = incomplete(seen, self.wanted, leaving) else {
            return Ok(());
        };
        Err(if let Some(why) = self.obstacle(at) {
            let class = self.wanted.storage.class.as_deref().unwrap_or("(default)");
            format!(
                "member {at} cannot run with StorageClass {class}. Make room, revert the edit, or let a group with \
                 replicas go on with one copy fewer by annotating the cluster with {ANNOTATION_MOVE_IN_PLACE}=true: {why}"
            )
        } else if seen.in_sync(at) {
            format!("member {at} is unready or full, or lacks older parts of the log")
        } else {
            self.progress(at)
                .unwrap_or_else(|| format!("member {at} is starting"))
        })
    }

    /// The figures are coarse, because each change of the status causes another reconcile.
    fn progress(&self, at: i32) -> Option<String> {
        let seen = self.seen;
        let (master, pod) = (seen.broker(seen.master()?)?, seen.pod(at)?);
        let total = master.store.bytes().max(1);
        let copied = seen.broker(at)?.store.bytes().min(total);
        // A member that has restarted seems faster than it is.
        let limit: Option<i64> = master.config.get(COPY_RATE).and_then(|it| it.parse().ok());
        let rate = copied / (self.draft.now.since(pod.ready_since?) / 1000).max(1);
        let rate = limit.filter(|it| *it > 0).map_or(rate, |it| it.min(rate));
        let copies = self.due.len() as i64 + 1;
        let seconds = (total.saturating_mul(copies) - copied).checked_div(rate)?;
        Some(format!(
            "pod {} has copied {}% of {}; copies left: {copies}, about {} min",
            pod.name,
            copied.saturating_mul(20) / total * 5,
            sized(total),
            rounded(seconds / 60 + 1)
        ))
    }
}
