//! What the status says about logs: their ends, trust and damage, and groups that wait for a master.
//!
//! **Invariant:** every command in it runs as written, without a shell in a pod. Log ends move with
//! traffic, so they alone cause a status write only after an interval.

use super::{Facts, view};
use crate::model::logs::{self, Remedies};
use crate::model::units::{sized, time, timestamp};
use crate::model::{DISK_FULL_PERMILLE, GroupSeen, PodSeen, StuckReason};
use rmq_admin::Fault;
use rmq_operator_api::{BrokerGroupStatus, ConditionReason, LogStatus, Trust, WaitingStatus};
use rmq_types::Timestamp;

/// Least time between two writes for new log ends: in a group that takes sends, and in one that does not.
const LOG_ENDS_MILLIS: i64 = 300_000;
const LOG_ENDS_UNWRITABLE_MILLIS: i64 = 10_000;

/// The `kubectl rmq` commands for one group.
struct Plugin<'a> {
    facts: &'a Facts<'a>,
    index: i32,
    seen: &'a GroupSeen,
    /// A pod with the id that stands for it, for one whose broker does not answer.
    subject: Option<(i64, &'a PodSeen)>,
}

impl Plugin<'_> {
    fn command(&self, verb: &str) -> String {
        let desired = self.facts.desired;
        format!(
            "kubectl rmq -n {} {verb} {}",
            desired.namespace, desired.name
        )
    }
}

impl Remedies for Plugin<'_> {
    fn name(&self, id: i64) -> String {
        match self.subject {
            Some((subject, pod)) if subject == id => pod.name.clone(),
            _ => super::history::pod_of(self.seen, id),
        }
    }

    fn elect(&self, id: i64) -> String {
        let (command, group, pod) = (self.command("elect"), self.index, self.name(id));
        format!("{command} --group {group} --to {pod} --acknowledge-data-loss")
    }

    fn log_end(&self, id: i64) -> Option<i64> {
        Some(self.seen.sync.as_ref()?.members.get(&id)?.log?.end)
    }

    fn replace(&self, id: i64) -> String {
        format!("{} --pod {}", self.command("replace"), self.name(id))
    }
}

/// The log of one member.
pub(super) fn log(
    facts: &Facts<'_>,
    index: i32,
    seen: &GroupSeen,
    pod: &PodSeen,
) -> Option<LogStatus> {
    let (broker, diverged) = (
        seen.broker(pod.ordinal),
        seen.diverged.contains(&pod.ordinal),
    );
    let impairment = seen.impairment(pod.ordinal);
    if broker.is_none() && !diverged && impairment.is_none() {
        return None;
    }
    let own = broker.map(|broker| broker.store.clone());
    let mut log = logs::merged(own.unwrap_or_default(), seen.log(pod.ordinal));
    if diverged && log.trust.is_none() {
        log.trust = Some(Trust::Diverged);
    }
    let id = broker.map_or(crate::model::NO_ID, |broker| broker.broker_id);
    let plugin = Plugin {
        facts,
        index,
        seen,
        subject: Some((id, pod)),
    };
    let master = seen.sync.as_ref().and_then(|sync| sync.master);
    log.problem = logs::problem(&log, id, master, &plugin);
    if matches!(logs::fault(&log), Some(Fault::Storage(_))) && is_full(seen, pod.ordinal) {
        log.problem = Some(format!(
            "has a full volume: {}",
            room_for(seen, pod.ordinal)
        ));
    }
    log.impairment = impairment.map(|it| logs::impairment(it, &pod.name));
    Some(log)
}

/// Why the controllers elect no master.
pub(super) fn waiting(facts: &Facts<'_>, index: i32, seen: &GroupSeen) -> Option<WaitingStatus> {
    let plugin = Plugin {
        facts,
        index,
        seen,
        subject: None,
    };
    let mut status = logs::waiting(seen.sync.as_ref()?.waiting.as_ref()?, &plugin);
    let is_out_of_room = |pod: &&PodSeen| {
        let broker = seen.broker(pod.ordinal);
        is_full(seen, pod.ordinal)
            && broker.is_some_and(|it| it.store_closed || it.store.storage_fault.is_some())
    };
    if let Some(pod) = seen.pods.iter().find(is_out_of_room) {
        let advice = format!(
            "the volume of pod {} is full: {}",
            pod.name,
            room_for(seen, pod.ordinal)
        );
        if seen.pods.iter().all(|pod| is_out_of_room(&pod)) {
            // Nobody is away, and a master that is elected by force could store nothing either.
            status.message = advice;
            status.command = None;
        } else {
            status.message = format!("{advice}; {}", status.message);
        }
    }
    // The controllers know the absent members by id only.
    if let Some(pod) = seen.pods.iter().find(|p| seen.broker(p.ordinal).is_none()) {
        let why = pod.stuck.as_ref();
        let why = why.map_or("it does not respond", |stuck| &stuck.message);
        status.message = format!("{} (pod {}: {why})", status.message, pod.name);
    }
    Some(status)
}

/// What needs a person, as a reason and message of `Degraded`. A pod that cannot run comes first, since
/// it is the likely cause; one that is merely not ready is a symptom.
pub(super) fn fault(
    facts: &Facts<'_>,
    index: i32,
    seen: &GroupSeen,
) -> Option<(ConditionReason, String)> {
    let mut stuck = seen.pods.iter().filter_map(|pod| pod.stuck.as_ref());
    if stuck.any(|stuck| stuck.reason != StuckReason::NotReady) {
        return None;
    }
    let group = view::group(facts, index, seen);
    if group.is_blocked() && seen.has_served() {
        let message = format!(
            "{} has no master: {}",
            group.name,
            waiting(facts, index, seen)?
        );
        return Some((ConditionReason::GroupWaiting, message));
    }
    let Some((member, fault)) = group.fault() else {
        let hung = seen.pods.iter().find(|pod| seen.is_hung(pod.ordinal))?;
        return Some((ConditionReason::VolumeHung, seen.culprit(hung.ordinal)?));
    };
    let pod = seen.pod(member.id as i32)?;
    let used = seen
        .broker(pod.ordinal)
        .map_or(0, |it| it.disk_used_permille);
    // A full volume needs room, not a repair, and alerts know it by its own reason.
    if matches!(fault, Fault::Storage(_)) && used >= DISK_FULL_PERMILLE {
        return Some(disk_pressure(seen, pod.ordinal, used));
    }
    let problem = log(facts, index, seen, pod)?.problem?;
    Some((logs::reason(fault), format!("pod {} {problem}", pod.name)))
}

/// The reason and message of `Degraded` for a member whose volume is full.
pub(super) fn disk_pressure(
    seen: &GroupSeen,
    ordinal: i32,
    used_permille: u32,
) -> (ConditionReason, String) {
    let (group, percent) = (&seen.broker_name, used_permille / 10);
    let message = format!(
        "the volume of member {ordinal} of {group} is {percent} % full: {}",
        room_for(seen, ordinal)
    );
    (ConditionReason::DiskPressure, message)
}

fn is_full(seen: &GroupSeen, ordinal: i32) -> bool {
    let broker = seen.broker(ordinal);
    broker.is_some_and(|it| it.disk_used_permille >= DISK_FULL_PERMILLE)
}

/// The remedy for a full volume. An empty one of the same size would fill with the same log.
fn room_for(seen: &GroupSeen, ordinal: i32) -> String {
    let volume = seen.volumes.get(&ordinal);
    let size = volume.map(|it| format!(" above {}", sized(it.requested.cast_signed())));
    format!(
        "expand it by raising brokers.storage.size{}, or lower fileReservedTime",
        size.unwrap_or_default()
    )
}

/// Keeps the log ends of `previous` when nothing else has changed and they are recent enough.
pub(super) fn pace_log_ends(
    mut fresh: BrokerGroupStatus,
    previous: &BrokerGroupStatus,
    now: Timestamp,
) -> BrokerGroupStatus {
    fresh.log_ends_at.clone_from(&previous.log_ends_at);
    let mut held = fresh.clone();
    for member in &mut held.members {
        let before = previous.members.iter().find(|one| one.pod == member.pod);
        if let Some(log) = &mut member.log {
            log.end = before.and_then(|before| before.log.as_ref()?.end);
        }
    }
    let interval = if fresh.is_working() {
        LOG_ENDS_MILLIS
    } else {
        LOG_ENDS_UNWRITABLE_MILLIS
    };
    let read_at = previous.log_ends_at.as_ref();
    let recent = read_at.is_some_and(|at| now.since(timestamp(at)) < interval);
    if held == fresh || (recent && held == *previous) {
        return held;
    }
    fresh.log_ends_at = Some(time(now));
    fresh
}
