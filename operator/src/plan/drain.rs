//! A group that shall go: cordoned, drained, stopped, unregistered, removed.
//!
//! **Invariant:** before its pods go it is written into the group's status that it was drained; up to
//! then adding the group to the manifest again takes the removal back. Time alone never removes. Where that
//! status was lost, the group is made anew and drained again.

use super::Draft;
use crate::model::{Answer, Change, Component, Desired, GroupSeen, Observed, Step, Wait, WaitKind};
use rmq_operator_api::ScaleInPolicy;

/// Lets a removal end that has begun to delete volumes, although the manifest has the group again. The controllers
/// must forget the group first, or they would wait for its members for ever.
pub(crate) fn finish_removals(observed: &Observed, desired: &mut Desired) {
    let deletes = desired.scale_in.delete_volumes;
    desired.groups.retain(|index, wanted| {
        !observed.groups.get(index).is_some_and(|seen| {
            let left = seen.volumes.values().filter(|it| !it.deleting).count();
            let is_stopped = seen.is_marked_drained() && seen.set.is_none() && seen.pods.is_empty();
            deletes && is_stopped && left < wanted.members.max(0) as usize
        })
    });
}

pub(super) fn plan(draft: &mut Draft<'_>, index: i32) {
    let Some(seen) = draft.observed.groups.get(&index) else {
        return;
    };
    if !seen.has_objects && seen.set.is_none() && seen.pods.is_empty() {
        // Only kept disks are left, which nobody asked to delete, and what goes after its `BrokerGroup`.
        return;
    }
    let may_go = seen.is_marked_drained() || may_be_given_up(draft, index, seen);
    let set_goes = seen.set.as_ref().is_some_and(|set| set.deleting);
    if may_go && (seen.set.is_none() || set_goes) {
        clear_away(draft, index, seen);
        return;
    }
    if seen.objects.needs_apply() && !set_goes {
        let component = Component::Group(index);
        draft.step(Step::Apply { component });
    }
    if let Some(topic) = &seen.last_home_of
        && draft.desired.scale_in.policy != ScaleInPolicy::Force
    {
        let reason = format!("Topic {topic} is not on any remaining group: change its spec.groups");
        draft.wait(Component::Group(index), None, WaitKind::Drain, &reason);
        return;
    }
    if close(draft, index, seen) {
        return;
    }
    match drained(draft, index, seen) {
        Ok(()) if seen.is_marked_drained() || may_be_given_up(draft, index, seen) => {
            if let Some(set) = &seen.set {
                let uid = set.uid.clone();
                draft.step(Step::StopGroup { group: index, uid });
            }
        }
        Ok(()) => {
            draft.step(Step::MarkDrained { group: index });
        }
        Err(reason) => {
            if !may_be_given_up(draft, index, seen) && !keeps_order(seen) {
                let loss = format!("what is left in the group reaches no consumer: {reason}");
                draft.request(&Change::skip_drain(seen, &draft.desired.scale_in), &loss);
            }
            let deadline = seen
                .drain_since
                .map(|since| since.plus_millis(draft.desired.scale_in.timeout_millis));
            draft.plan.waits.push(Wait {
                component: Component::Group(index),
                pod: None,
                kind: WaitKind::Drain,
                reason,
                deadline,
            });
        }
    }
}

/// Closes a member that takes sends, if one does: the master first; its replicas too, for one of them may
/// become master while the group drains. One that was out of service gives its messages again.
pub(super) fn close(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) -> bool {
    let open = seen
        .known_brokers()
        .filter(|(ordinal, broker)| {
            broker.takes_sends() || (broker.is_shut() && !seen.is_fenced(*ordinal))
        })
        .map(|(ordinal, _)| ordinal)
        .min_by_key(|ordinal| (seen.master() != Some(*ordinal), *ordinal));
    if let Some(ordinal) = open {
        let group = index;
        draft.step(Step::CloseGroup { group, ordinal });
    }
    open.is_some()
}

/// Whether what is left in it may be lost, or it never took a message.
fn may_be_given_up(draft: &Draft<'_>, index: i32, seen: &GroupSeen) -> bool {
    draft.desired.scale_in.policy == ScaleInPolicy::Force
        || draft.desired.scale_in.skip.contains(&index)
        || draft.is_approved(&Change::skip_drain(seen, &draft.desired.scale_in))
        || seen.is_unused()
}

/// Whether a topic's fixed list of queues still names the group. No consent ends that wait.
fn keeps_order(seen: &GroupSeen) -> bool {
    matches!(&seen.backlog, Some(Answer::Known(backlog)) if backlog.keeps_order)
}

/// Whether nothing is left in it that somebody waits for; the text says what is.
fn drained(draft: &Draft<'_>, index: i32, seen: &GroupSeen) -> Result<(), String> {
    if may_be_given_up(draft, index, seen) && !keeps_order(seen) {
        return Ok(());
    }
    if draft.desired.hibernated {
        return Err(
            "the cluster is hibernated: the group will be drained when it resumes".to_owned(),
        );
    }
    let asked = seen.known_brokers().count();
    if asked == 0 || asked < seen.pods.len() {
        return Err(
            "cannot count the remaining messages: a broker of the group does not respond"
                .to_owned(),
        );
    }
    if seen.master().is_none() {
        return Err("cannot count the remaining messages: the group has no master".to_owned());
    }
    let backlog = match &seen.backlog {
        Some(Answer::Known(backlog)) => backlog,
        Some(Answer::Unknown(why)) => {
            return Err(format!("cannot count the remaining messages: {why}"));
        }
        None => return Err("the remaining messages have not been counted yet".to_owned()),
    };
    if draft.desired.scale_in.policy == ScaleInPolicy::WaitRetention
        && !backlog.has_log_expired(draft.now)
    {
        let hours = backlog.retention_hours;
        return Err(format!(
            "the newest message is still within the retention period of {hours} hours"
        ));
    }
    if let Some(reason) = &backlog.waiting_for {
        return Err(reason.clone());
    }
    if seen.may_get_sends(draft.now, draft.desired.scale_in.quiet_millis) {
        return Err("producers may still have the old route (scaleIn.quietPeriod)".to_owned());
    }
    Ok(())
}

/// Its set is gone or going: registration, disks, objects.
fn clear_away(draft: &mut Draft<'_>, index: i32, seen: &GroupSeen) {
    let component = Component::Group(index);
    if seen.set.is_some() || !seen.pods.is_empty() {
        draft.wait(
            component,
            None,
            WaitKind::Drain,
            "its pods are shutting down",
        );
        return;
    }
    let from: Vec<String> = draft
        .observed
        .name_servers
        .views
        .iter()
        .filter(|(_, view)| {
            view.known()
                .is_some_and(|view| view.brokers.contains_key(&seen.broker_name))
        })
        .map(|(address, _)| address.clone())
        .collect();
    if !from.is_empty() {
        draft.step(Step::Unregister {
            group: index,
            broker_name: seen.broker_name.clone(),
            from,
        });
        return;
    }
    let volume = seen.volumes.values().find(|volume| !volume.deleting);
    if let (true, Some(volume)) = (draft.desired.scale_in.delete_volumes, volume) {
        draft.step(Step::DeleteVolume {
            group: index,
            claim: volume.name.clone(),
            uid: volume.uid.clone(),
        });
        return;
    }
    draft.step(Step::RemoveGroup { group: index });
}
