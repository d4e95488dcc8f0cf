//! The status of a `BrokerGroup`.
//!
//! **Invariant:** who is master, who is in sync and where they are is what brokers and controllers
//! said. Where they say that nobody is master, nobody is named; a group that nobody could ask keeps
//! its master and says that nobody could be asked.

use super::conditions::{Conditions, Truth, find};
use super::health::{missing_on, name_server_name};
use super::history::{EVICTION, HAND_OVER, history};
use super::replication::{dead_address, is_sealed, is_writable, read_routing, said, too_few};
use super::{Facts, durability, view};
use crate::model::units::{rounded_bytes, rounded_millis, shortened, sized, time};
use crate::model::{
    Answer, Change, Component, GroupSeen, GroupWanted, NO_ID, PodSeen, Step, WaitKind, held,
};
use crate::plan::{member_role, unsafe_to_restart};
use rmq_operator_api::{
    BrokerGroupStatus, ConditionReason as R, ConditionType as T, DrainPhase, DrainStatus,
    GroupSummary, MasterStatus, MemberStatus, RoutesStatus, SafetyStatus, Transition,
};

/// The status of group `index`; `generation` is that of its own object.
#[must_use]
pub fn group(
    facts: &Facts<'_>,
    index: i32,
    generation: Option<i64>,
    previous: Option<&BrokerGroupStatus>,
) -> BrokerGroupStatus {
    let (missing, empty) = (GroupSeen::default(), BrokerGroupStatus::default());
    let seen = facts.observed.groups.get(&index).unwrap_or(&missing);
    let previous = previous.unwrap_or(&empty);
    let wanted = facts.desired.groups.get(&index);
    let current_master = master(facts, seen, previous);
    let writable = is_writable(facts, index, seen);
    let (history, failover_count) = history(seen, previous);
    let lacks = facts.observed.cluster.lacks.get(&Component::Group(index));
    let could_start = lacks.is_none_or(|all| all.iter().all(|lack| lack.missing().is_none()));
    let members: Vec<MemberStatus> = seen
        .pods
        .iter()
        .map(|pod| MemberStatus {
            log: durability::log(facts, index, seen, pod),
            version: version(seen, pod, previous),
            ..member(seen, wanted, pod, could_start)
        })
        .collect();
    let in_sync = in_sync_ids(seen);
    let sync = seen.sync.as_ref();
    let rebuilt_at = sync.and_then(|sync| sync.rebuilt_at).map(time);
    let transition = transition(facts, index, seen, previous);
    let drain = drain(facts, index, seen, previous);
    let status = BrokerGroupStatus {
        observed_generation: generation,
        epoch: seen.sync.as_ref().map_or(0, |sync| sync.epoch),
        sync_state_set_epoch: seen.sync.as_ref().map_or(0, |sync| sync.set_epoch),
        history,
        failover_count,
        last_master: previous
            .newest_master()
            .filter(|_| current_master.is_none())
            .map(str::to_owned),
        current_master,
        target_master: successor(facts, index),
        summary: summary(
            (&members, wanted.map_or(0, |wanted| wanted.members)),
            running_in_sync(seen),
            transition.as_ref(),
            drain.as_ref(),
        ),
        transition,
        in_sync,
        min_in_sync: minimum(facts, index, seen, previous.min_in_sync),
        writable,
        unwritable_reason: (!writable).then(|| shortened(&unwritable(facts, index, seen), 1024)),
        waiting: durability::waiting(facts, index, seen),
        rebuilt_at: rebuilt_at.or_else(|| previous.rebuilt_at.clone()),
        lossy_epoch: sync
            .and_then(|sync| sync.lossy_epoch)
            .or(previous.lossy_epoch),
        diverged: seen.diverged.iter().copied().collect(),
        log_ends_at: None,
        // Also of one that somebody else opened.
        opened: seen.opened
            || previous.opened
            || seen.known_brokers().any(|(_, broker)| broker.takes_sends()),
        managed_keys: managed(facts, index, seen),
        members,
        read_routing: Some(read_routing(facts, seen)),
        routes: Some(routes(facts, seen)),
        drain,
        conditions: conditions(facts, index, seen, previous, generation),
    };
    durability::pace_log_ends(status, previous, facts.now)
}

/// A pinned image may be of another version than the pod's label says, so a broker's report outlasts its silence.
fn version(seen: &GroupSeen, pod: &PodSeen, previous: &BrokerGroupStatus) -> Option<String> {
    let reported = if let Some(broker) = seen.broker(pod.ordinal) {
        broker.version.clone()
    } else {
        let mut members = previous.members.iter();
        let before = members.find(|it| it.pod == pod.name && it.revision == pod.revision);
        before.and_then(|member| member.version.clone())
    };
    reported.or_else(|| pod.version.clone())
}

/// The minimum in force. It follows the manifest only while that is carried out.
fn minimum(facts: &Facts<'_>, index: i32, seen: &GroupSeen, previous: i32) -> i32 {
    let is_held = facts.desired.paused || held(facts.observed, facts.desired).is_some();
    match facts.desired.groups.get(&index) {
        _ if is_held && previous > 0 => previous,
        Some(wanted) => seen.next_minimum(wanted),
        None => seen.minimum.map_or(previous, |minimum| minimum.in_sync),
    }
}

/// Whether there is a master to be in sync with, as far as is known.
fn has_master(seen: &GroupSeen) -> bool {
    seen.sync.as_ref().is_none_or(|sync| sync.master.is_some())
}

fn in_sync_ids(seen: &GroupSeen) -> Vec<i64> {
    let Some(sync) = &seen.sync else {
        let brokers = seen.known_brokers();
        let whole = brokers.filter(|(ordinal, _)| seen.in_sync(*ordinal));
        return whole.map(|(_, broker)| broker.broker_id).collect();
    };
    let replaced = |id: &i64| sync.members.get(id).is_some_and(|member| member.replaced);
    let ids = sync.in_sync.iter().copied();
    ids.filter(|id| has_master(seen) && !replaced(id)).collect()
}

/// Members of the in-sync set that the operator or the controllers hear from. The set itself outlives its members.
pub(super) fn running_in_sync(seen: &GroupSeen) -> usize {
    let sync = seen.sync.as_ref().filter(|sync| sync.quorum);
    let runs = |id: &i64| {
        let member = sync.and_then(|sync| sync.members.get(id));
        member.is_some_and(|member| member.alive)
            || seen
                .known_brokers()
                .any(|(_, broker)| broker.broker_id == *id)
    };
    in_sync_ids(seen).into_iter().filter(runs).count()
}

/// Whether a group was never seen writable. It is called opened before that.
pub(crate) fn is_being_made(status: &BrokerGroupStatus) -> bool {
    let ready = find(&status.conditions, T::Ready);
    let reasons = [R::Provisioning, R::Migrating].map(R::as_str);
    !status.writable && ready.is_none_or(|ready| reasons.contains(&ready.reason.as_str()))
}

/// Who becomes master by the step that is taken now: the next look knows the move for a planned one.
fn successor(facts: &Facts<'_>, index: i32) -> Option<String> {
    facts.plan.steps.iter().find_map(|step| match step {
        Step::SwitchOver { group, pod, .. } if *group == index => Some(pod.clone()),
        _ => None,
    })
}

/// Why clients cannot send to the group.
pub(crate) fn unwritable(facts: &Facts<'_>, index: i32, seen: &GroupSeen) -> String {
    if let (None, Some(waiting)) = (seen.master(), durability::waiting(facts, index, seen)) {
        return format!("it has no master: {waiting}");
    }
    if is_sealed(facts, index, seen) {
        return "it is sealed; unless a standby was promoted, run `kubectl rmq unseal`".to_owned();
    }
    let why = obstacle(facts, index, seen);
    if lost_master(seen) {
        return format!("it has no master: {why}");
    }
    why
}

/// Whether the controllers say that nobody is master any more.
fn lost_master(seen: &GroupSeen) -> bool {
    let sync = seen.sync.as_ref();
    sync.is_some_and(|sync| sync.quorum && sync.epoch > 0 && sync.master.is_none())
}

fn obstacle(facts: &Facts<'_>, index: i32, seen: &GroupSeen) -> String {
    if let Some(culprit) = seen.hung_master().and_then(|ordinal| seen.culprit(ordinal)) {
        return culprit;
    }
    if let Some(why) = dead_address(seen).or_else(|| too_few(facts, index, seen)) {
        return why;
    }
    let master = seen.master().and_then(|ordinal| seen.broker(ordinal));
    if let Some(fault) = master.and_then(|master| master.store.storage_fault.as_ref()) {
        return format!("its master cannot use its volume: {fault}");
    }
    let unruled = seen.sync.as_ref().is_some_and(|sync| !sync.quorum);
    if unruled && master.is_some_and(|master| master.fenced) {
        return "the controllers have no leader, and the group's master has restarted or lost its \
             replicas: the cluster's condition QuorumHealthy says what to do"
            .to_owned();
    }
    if let Some(pod) = seen.pods.iter().find(|pod| pod.stuck.is_some()) {
        let message = pod
            .stuck
            .as_ref()
            .map_or("", |stuck| stuck.message.as_str());
        return format!("pod {}: {message}", pod.name);
    }
    if let Some(pod) = seen.pods.iter().find(|pod| !pod.is_healthy()) {
        return format!("pod {} is not ready", pod.name);
    }
    let Some(ordinal) = seen.master() else {
        if let Some(why) = seen.set.as_ref().and_then(|set| set.refused.as_ref()) {
            return format!("one of its pods cannot be created: {why}");
        }
        let why = seen.brokers.values().find_map(|answer| match answer {
            Answer::Unknown(why) => Some(why.as_str()),
            Answer::Known(_) => None,
        });
        return match why {
            Some(why) => format!("its broker does not respond: {why}"),
            None if lost_master(seen) => {
                "no running member is known to have every acknowledged message".to_owned()
            }
            None => "it has no master".to_owned(),
        };
    };
    match seen.broker(ordinal) {
        Some(_) if seen.follows() => super::migration::FOLLOWS.to_owned(),
        Some(_) if seen.is_fenced(ordinal) => "its master is fenced (rocketmq.rs/fence)".to_owned(),
        Some(broker) if !broker.recovered => "its master is loading its store".to_owned(),
        Some(broker) if !broker.takes_sends() && seen.cordoned => {
            "it is cordoned (rocketmq.rs/cordon)".to_owned()
        }
        Some(broker) if !broker.takes_sends() && seen.drain_since.is_some() => {
            "it is being removed and no longer accepts sends".to_owned()
        }
        Some(broker) if !broker.takes_sends() => {
            "it is read-only until the operator opens it for sends".to_owned()
        }
        Some(broker) if broker.fenced => {
            "its master has no lease, or too few members are in sync".to_owned()
        }
        Some(broker) if broker.store_closed => {
            "its master's volume is full, or a write to it failed".to_owned()
        }
        // The master works, so another member keeps the group from being ready.
        _ => match view::group(facts, index, seen).absences().first() {
            Some(problem) => view::not_ready(&view::wanted(facts), *problem).1,
            None => "the cause is unknown".to_owned(),
        },
    }
}

fn master(
    facts: &Facts<'_>,
    seen: &GroupSeen,
    previous: &BrokerGroupStatus,
) -> Option<MasterStatus> {
    let Some((ordinal, broker)) = seen
        .master()
        .and_then(|ordinal| Some((ordinal, seen.broker(ordinal)?)))
    else {
        return silent_master(seen, previous);
    };
    let pod = seen.pod(ordinal)?.name.clone();
    let before = previous.current_master.as_ref();
    let since = before
        .filter(|before| before.pod == pod && before.broker_id == broker.broker_id)
        .map_or_else(|| time(facts.now), |before| before.since.clone());
    Some(MasterStatus {
        pod,
        broker_id: broker.broker_id,
        address: broker.address.clone(),
        since,
    })
}

/// The master from before, which does not answer: it is none any more once the controllers say so, or
/// once its pod is gone.
fn silent_master(seen: &GroupSeen, previous: &BrokerGroupStatus) -> Option<MasterStatus> {
    let before = previous.current_master.as_ref()?;
    let ruled = seen.sync.as_ref().filter(|sync| sync.quorum);
    let still = ruled.is_none_or(|sync| sync.master == Some(before.broker_id));
    let there = seen.pods.iter().any(|pod| pod.name == before.pod);
    (still && there).then(|| before.clone())
}

fn member(
    seen: &GroupSeen,
    wanted: Option<&GroupWanted>,
    pod: &PodSeen,
    could_start: bool,
) -> MemberStatus {
    let broker = seen.broker(pod.ordinal);
    let end = seen
        .master()
        .and_then(|ordinal| seen.broker(ordinal))
        .map_or(0, |master| master.max_offset);
    let risks = broker.map(|b| b.risks.clone()).unwrap_or_default();
    let mut risks: Vec<String> = risks.iter().map(|risk| risk.as_str().to_owned()).collect();
    if seen.sync.is_none() && seen.pods.len() <= 1 {
        risks.push("structurallyUnsafe".to_owned());
    }
    MemberStatus {
        pod: pod.name.clone(),
        ordinal: pod.ordinal,
        broker_id: broker
            .map(|broker| broker.broker_id)
            .filter(|id| *id != NO_ID),
        role: member_role(seen, pod.ordinal),
        in_sync: has_master(seen) && seen.in_sync(pod.ordinal),
        readable: seen.serves_reads(pod.ordinal),
        lag_bytes: broker.map_or(0, |broker| {
            let behind = end.saturating_sub(broker.max_offset);
            rounded_bytes(said(seen, broker.broker_id).map_or(behind, |said| said.lag_bytes))
        }),
        lag_millis: broker
            .and_then(|broker| said(seen, broker.broker_id))
            .map(|said| rounded_millis(said.lag_millis)),
        version: None,
        commit: broker.and_then(|it| it.commit.clone()),
        revision: pod.revision.clone(),
        node: pod.node.clone(),
        zone: pod.zone.clone(),
        pvc: seen.volumes.get(&pod.ordinal).map(|v| v.name.clone()),
        restarts: pod.restarts,
        safety: SafetyStatus {
            safe: could_start && pod.is_healthy() && unsafe_to_restart(seen, wanted, pod).is_none(),
            risks,
        },
        log: None,
    }
}

/// A member whose pod is away is missing from what is there, and not from what there should be.
fn summary(
    (members, wanted): (&[MemberStatus], i32),
    in_sync: usize,
    transition: Option<&Transition>,
    drain: Option<&DrainStatus>,
) -> GroupSummary {
    let total = members.len().max(usize::try_from(wanted).unwrap_or(0));
    let readable = members.iter().filter(|member| member.readable).count();
    let lag = members.iter().map(|member| member.lag_bytes).max();
    GroupSummary {
        in_sync: format!("{in_sync}/{total}"),
        readable: format!("{readable}/{total}"),
        lag: sized(lag.unwrap_or_default()),
        step: match (drain, transition) {
            (Some(drain), _) => drain.phase.to_string(),
            (None, Some(transition)) => transition.op.clone(),
            (None, None) => "Idle".to_owned(),
        },
    }
}

/// Live keys that the operator has set and has to take back if they go.
fn managed(facts: &Facts<'_>, index: i32, seen: &GroupSeen) -> Vec<String> {
    let Some(wanted) = facts.desired.groups.get(&index) else {
        return seen.managed_keys.iter().cloned().collect();
    };
    let mut keys = seen.managed_keys.clone();
    keys.retain(|key| {
        let back = wanted.live_defaults.get(key);
        let default = |has: &String| back.is_some_and(|d| d.eq_ignore_ascii_case(has.trim()));
        // A member that is away has the key on its disk.
        let mut members = (0..wanted.members).chain(seen.brokers.keys().copied());
        back.is_some()
            && members.any(|ordinal| {
                let broker = seen.broker(ordinal);
                broker.is_none_or(|broker| !broker.config.get(key).is_some_and(default))
            })
    });
    keys.extend(wanted.live_config.keys().cloned());
    keys.into_iter().collect()
}

fn routes(facts: &Facts<'_>, seen: &GroupSeen) -> RoutesStatus {
    let missing: Vec<String> = missing_on(facts, seen)
        .into_iter()
        .map(|address| name_server_name(facts, address))
        .take(9)
        .collect();
    RoutesStatus {
        name_servers_agree: missing.is_empty() && !facts.observed.name_servers.views.is_empty(),
        missing_on: missing,
    }
}

/// Whether the plan ends the group's drain for good. A token that keeps the volumes does not, because the mark would
/// outlast it, and let a later edit delete them.
fn becomes_drained(facts: &Facts<'_>, index: i32, seen: &GroupSeen) -> bool {
    let scale_in = &facts.desired.scale_in;
    let consent = &facts.observed.cluster.consent;
    if !scale_in.delete_volumes && consent.approves(&Change::skip_drain(seen, scale_in)) {
        return false;
    }
    facts.plan.steps.iter().any(|step| {
        matches!(step, Step::MarkDrained { group } | Step::StopGroup { group, .. }
            | Step::DeleteVolume { group, .. } if *group == index)
    })
}

fn drain(
    facts: &Facts<'_>,
    index: i32,
    seen: &GroupSeen,
    previous: &BrokerGroupStatus,
) -> Option<DrainStatus> {
    let before = previous.drain.as_ref();
    // A manifest that is not carried out begins no removal.
    let stays = facts.desired.groups.contains_key(&index)
        || (before.is_none() && held(facts.observed, facts.desired).is_some());
    if stays && !seen.cordoned {
        return None;
    }
    // A group that stays is never called drained: nothing of it may go.
    let marked = !stays && (seen.is_marked_drained() || becomes_drained(facts, index, seen));
    let registered = facts.observed.name_servers.views.values().any(|view| {
        view.known()
            .is_some_and(|view| view.brokers.contains_key(&seen.broker_name))
    });
    let gone = seen.set.is_none() && seen.pods.is_empty();
    // Silence does not say that sends have ended.
    let was_closed = before.is_some_and(|before| before.phase >= DrainPhase::Draining);
    let may_be_open = !was_closed && seen.master().is_none();
    let phase = if marked && gone && !registered {
        DrainPhase::Unregistered
    } else if marked {
        DrainPhase::Drained
    } else if may_be_open || seen.known_brokers().any(|(_, broker)| broker.takes_sends()) {
        DrainPhase::Cordoned
    } else {
        DrainPhase::Draining
    };
    let backlog = match &seen.backlog {
        Some(Answer::Known(backlog)) => Some(backlog),
        _ => None,
    };
    let quiet_millis = facts.desired.scale_in.quiet_millis;
    let waiting_for = backlog.and_then(|backlog| backlog.waiting_for.clone());
    let is_empty = waiting_for.is_none() && !seen.may_get_sends(facts.now, quiet_millis);
    Some(DrainStatus {
        phase,
        since: before.map_or_else(|| time(facts.now), |before| before.since.clone()),
        closed_at: (phase >= DrainPhase::Draining).then(|| {
            let told = before.and_then(|before| before.closed_at.clone());
            told.unwrap_or_else(|| time(facts.now))
        }),
        remaining_messages: backlog
            .map(|backlog| backlog.remaining)
            .filter(|left| *left > 0 || marked || is_empty),
        waiting_for,
        slowest_group: backlog.and_then(|backlog| backlog.slowest_group.clone()),
    })
}

fn transition(
    facts: &Facts<'_>,
    index: i32,
    seen: &GroupSeen,
    previous: &BrokerGroupStatus,
) -> Option<Transition> {
    let component = Component::Group(index);
    let step = facts
        .plan
        .steps
        .iter()
        .find(|step| step.component() == component && op_of_step(step).is_some());
    let mut waits = facts.plan.waits.iter();
    let wait = waits.find(|wait| wait.component == component);
    let (op, text, reason) = match (step, wait) {
        (Some(step), Some(wait)) if wait.kind.is_failure() => {
            (op_of_step(step)?, step.to_string(), wait.reason.clone())
        }
        (Some(step), Some(wait)) if wait.kind == WaitKind::Move => {
            ("Move", step.to_string(), wait.reason.clone())
        }
        (Some(step), _) => (op_of_step(step)?, step.to_string(), step.to_string()),
        (None, Some(wait)) if wait.kind == WaitKind::Provisioning && misses_member(seen) => {
            (RECOVERY, RECOVERY.to_owned(), wait.reason.clone())
        }
        (None, Some(wait)) => (
            op_of_wait(wait.kind),
            format!("{:?}", wait.kind),
            wait.reason.clone(),
        ),
        (None, None) => return None,
    };
    let before = previous
        .transition
        .as_ref()
        .filter(|before| before.op == op);
    Some(Transition {
        op: op.to_owned(),
        step: shortened(&text, 256),
        started_at: before.map_or_else(|| time(facts.now), |before| before.started_at.clone()),
        deadline: wait.and_then(|wait| wait.deadline).map(time),
        reason: shortened(&reason, 512),
    })
}

/// `transition.op` while a member is away that has run before.
const RECOVERY: &str = "WaitingForMember";

/// Whether a member that has served is away. The volume of each but the first is marked once its member has run.
fn misses_member(seen: &GroupSeen) -> bool {
    let mut members = 0..seen.set.as_ref().map_or(0, |set| set.replicas);
    let has_run = |at| at == 0 || seen.mark(at).is_some();
    seen.has_served()
        && members.any(|at| has_run(at) && !seen.pod(at).is_some_and(PodSeen::is_healthy))
}

const fn op_of_step(step: &Step) -> Option<&'static str> {
    match step {
        Step::RestartPod { .. } => Some("RollingUpdate"),
        Step::SwitchOver { .. } | Step::ForceMaster { .. } => Some("Switchover"),
        Step::CopyMetadata { .. } | Step::OpenGroup { .. } => Some("ScaleOut"),
        Step::FencePod { .. } => Some("Fence"),
        Step::CloseGroup { .. }
        | Step::MarkDrained { .. }
        | Step::StopGroup { .. }
        | Step::RemovePod { .. }
        | Step::Unregister { .. }
        | Step::ForgetMember { .. }
        | Step::DeleteVolume { .. }
        | Step::RemoveGroup { .. } => Some("ScaleIn"),
        Step::GrowVolume { .. } | Step::RecreateSet { .. } => Some("ExpandVolume"),
        Step::ReplaceVolume { .. } => Some("ReplaceVolume"),
        Step::SetTemporary { .. } => Some("Move"),
        Step::AddFinalizer
        | Step::RemoveFinalizer
        | Step::DeleteOwnVolume { .. }
        | Step::ReplaceServer { .. }
        | Step::RefillNameServers
        | Step::SetFallback { .. }
        | Step::MarkVolume { .. }
        | Step::ApplySecrets
        | Step::SetSecurityStage(_)
        | Step::Upkeep(_)
        | Step::Apply { .. }
        | Step::PushNameServerConfig { .. }
        | Step::PushControllerConfig { .. }
        | Step::AddController { .. }
        | Step::RemoveController { .. }
        | Step::ShrinkControllers { .. }
        | Step::PushBrokerConfig { .. }
        | Step::LabelPod { .. } => None,
    }
}

const fn op_of_wait(kind: WaitKind) -> &'static str {
    match kind {
        WaitKind::Provisioning => "Provisioning",
        WaitKind::Rollout | WaitKind::RolloutHalted | WaitKind::Approval | WaitKind::Security => {
            "RollingUpdate"
        }
        WaitKind::Succession => "Switchover",
        WaitKind::NodeLost => "NodeLost",
        WaitKind::Eviction => EVICTION,
        WaitKind::HandOver => HAND_OVER,
        WaitKind::Drain => "ScaleIn",
        WaitKind::Restore => "Restore",
        WaitKind::Opening | WaitKind::Scaling => "ScaleOut",
        WaitKind::Move => "Move",
        WaitKind::Volume => "ExpandVolume",
        WaitKind::Config => "PushConfig",
        WaitKind::Deletion => "Deletion",
        WaitKind::Refused => "Refused",
        WaitKind::Failed | WaitKind::Incomplete => "Failed",
    }
}

fn conditions(
    facts: &Facts<'_>,
    index: i32,
    seen: &GroupSeen,
    previous: &BrokerGroupStatus,
    generation: Option<i64>,
) -> Vec<k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition> {
    let generation = generation.unwrap_or_default();
    let mut all = Conditions::new(&previous.conditions, generation, time(facts.now));
    let (truth, reason, message) = if facts.desired.hibernated {
        (
            Truth::False,
            R::Stopped,
            "operation.hibernated is true".to_owned(),
        )
    } else if view::group(facts, index, seen).is_ready() {
        (
            Truth::True,
            R::AllComponentsReady,
            "all members are running".to_owned(),
        )
    } else if is_sealed(facts, index, seen) {
        (Truth::False, R::Sealed, unwritable(facts, index, seen))
    } else if seen.follows() {
        (Truth::False, R::Migrating, unwritable(facts, index, seen))
    } else if is_writable(facts, index, seen) {
        (Truth::False, R::NotReady, obstacle(facts, index, seen))
    } else if seen.has_served() {
        (
            Truth::False,
            R::GroupNotWritable,
            unwritable(facts, index, seen),
        )
    } else {
        (
            Truth::False,
            R::Provisioning,
            unwritable(facts, index, seen),
        )
    };
    all.set(T::Ready, truth, reason, &message);
    let stuck = seen.pods.iter().find_map(|pod| {
        let stuck = pod.stuck.as_ref()?;
        let message = format!("pod {}: {}", pod.name, stuck.message);
        Some((stuck.reason.condition(), message))
    });
    match durability::fault(facts, index, seen).or(stuck) {
        Some((reason, message)) => all.set(T::Degraded, Truth::True, reason, &message),
        None => all.set(
            T::Degraded,
            Truth::False,
            R::AllHealthy,
            "no faults detected",
        ),
    }
    all.finish()
}
