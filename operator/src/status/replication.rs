//! What is told of controllers, replicas and reading from them.
//!
//! **Invariant:** what the controllers could not be asked is unknown, and never bad news of a replica.

use super::conditions::{Conditions, Truth};
use super::health::wanted;
use super::{Facts, view};
use crate::model::units::{rounded_bytes, sized};
use crate::model::{Answer, BrokerSeen, GroupSeen, PodSeen, Step, held};
use rmq_admin::{QuorumTrouble, ReplicaLag, no_successor_warning};
use rmq_operator_api::{
    ConditionReason as R, ConditionType as T, ReadCandidate, ReadMode, ReadRouting,
};
use rmq_protocol::body::SealState;

/// Whether clients can send to a group: its master takes sends, and enough members have everything.
pub(super) fn is_writable(facts: &Facts<'_>, index: i32, group: &GroupSeen) -> bool {
    works(facts, index, group) && !is_sealed(facts, index, group)
}

fn works(facts: &Facts<'_>, index: i32, group: &GroupSeen) -> bool {
    group.is_writable() && lacking(facts, index, group).is_none() && !misleads_clients(group)
}

/// Whether the master's dead address is the one for clients. It may be only the one for replicas.
fn misleads_clients(group: &GroupSeen) -> bool {
    let master = group.master().and_then(|ordinal| group.broker(ordinal));
    master.is_some_and(|master| {
        let intended = master.intended_address.as_ref();
        master.has_dead_address && intended.is_some_and(|it| *it != master.address)
    })
}

/// The message for a master that responds to the operator, but not at the address that it advertises.
pub(super) fn dead_address(group: &GroupSeen) -> Option<String> {
    let master = group.master().filter(|at| group.has_dead_address(*at))?;
    Some(format!(
        "pod {} advertises an address that no Service has, and must restart",
        group.pod(master)?.name
    ))
}

/// Whether a seal is all that keeps a group from accepting sends. The plan treats such a group like any other.
pub(super) fn is_sealed(facts: &Facts<'_>, index: i32, group: &GroupSeen) -> bool {
    let mut archives = facts.observed.archive.uploads.groups.iter();
    let archive = archives.find(|it| it.name == group.broker_name);
    let seal = archive.and_then(|it| Some(it.status()?.seal));
    seal.is_some_and(|it| it != SealState::Open) && works(facts, index, group)
}

/// Members in sync and how many the master requires, when there are fewer.
pub(super) fn lacking(facts: &Facts<'_>, index: i32, group: &GroupSeen) -> Option<(usize, usize)> {
    let sync = group.sync.as_ref().filter(|sync| sync.quorum)?;
    let wanted = facts.desired.groups.get(&index)?;
    let master = group.master().and_then(|ordinal| group.broker(ordinal));
    let running = master.and_then(BrokerSeen::minimum);
    let min = running.map_or_else(|| group.required(Some(wanted), |_| false), |it| it as usize);
    (sync.in_sync.len() < min).then_some((sync.in_sync.len(), min))
}

/// The message for a master that would accept sends if it had more members in sync.
pub(super) fn too_few(facts: &Facts<'_>, index: i32, group: &GroupSeen) -> Option<String> {
    let master = group.broker(group.master()?)?;
    let is_open = master.takes_sends() && !master.store_closed && !group.follows();
    let (has, min) = lacking(facts, index, group).filter(|_| is_open)?;
    let remedy = remedy(facts, group, has);
    Some(format!(
        "{has} members are in sync, but replication.minInSync requires {min}: {remedy}"
    ))
}

/// What ends the outage of a group whose master `has` too few members in sync.
fn remedy(facts: &Facts<'_>, group: &GroupSeen, has: usize) -> String {
    let is_lowered = group.minimum.is_some_and(|it| it.in_sync as usize <= has);
    let remedy = if is_lowered {
        "its master has yet to take the lower minimum".to_owned()
    } else {
        format!("restore a member, or lower replication.minInSync to {has} and accept fewer copies")
    };
    let paused = facts
        .desired
        .paused
        .then(|| "the cluster is paused".to_owned());
    match paused.or_else(|| held(facts.observed, facts.desired)) {
        Some(why) => format!("{remedy}; no edit reaches the brokers while {why}"),
        None => remedy,
    }
}

/// The group whose master is lost and whose next one the controllers choose now.
pub(super) fn failing_over(facts: &Facts<'_>) -> Option<String> {
    let mut groups = wanted(facts).filter_map(|(_, group)| group);
    let group = groups.find(|group| !facts.desired.hibernated && fails_over(group))?;
    Some(format!("{} is electing a new master", group.broker_name))
}

/// Whether nobody leads although a member answers that has everything.
fn fails_over(group: &GroupSeen) -> bool {
    let Some(sync) = group.sync.as_ref().filter(|sync| sync.quorum) else {
        return false;
    };
    // A master that is silent in a ready pod may still serve others.
    let lost = sync.master.is_none() || (group.master().is_none() && group.unready() > 0);
    let mut heirs = group.known_brokers();
    lost && group.opened
        && !sync.is_waiting()
        && heirs.any(|(_, broker)| sync.in_sync.contains(&broker.broker_id))
}

/// The move of a master that was asked for in this pass.
pub(super) fn switching_over(facts: &Facts<'_>) -> Option<String> {
    let mut steps = facts.plan.steps.iter();
    let moves = |step: &&Step| matches!(step, Step::SwitchOver { .. } | Step::ForceMaster { .. });
    steps.find(moves).map(ToString::to_string)
}

/// QuorumHealthy, ReplicationHealthy and ReadReplicasServing.
pub(super) fn conditions(facts: &Facts<'_>, conditions: &mut Conditions<'_>) {
    quorum(facts, conditions);
    members(facts, conditions);
    reads(facts, conditions);
}

fn wants_replicas(facts: &Facts<'_>) -> bool {
    facts.desired.groups.values().any(|group| group.members > 1)
}

fn quorum(facts: &Facts<'_>, conditions: &mut Conditions<'_>) {
    let seen = &facts.observed.controllers;
    let asked = facts.desired.controllers.replicas;
    let quorum = seen.quorum(asked);
    let agree = matches!(quorum.trouble, None | Some(QuorumTrouble::NoSpare));
    let leader = Answer::Known(seen.leader(asked));
    let agrees = |pod: &&PodSeen| seen.views.get(&pod.ordinal) == Some(&leader);
    let ready = seen.responding().filter(agrees).count();
    let (truth, reason, message) = if facts.desired.hibernated {
        let message = "operation.hibernated is true".to_owned();
        (Truth::Unknown, R::NoController, message)
    } else if asked == 0 {
        let message = "there are no controllers: no group has replicas".to_owned();
        (Truth::Unknown, R::NoController, message)
    } else if agree && ready < asked as usize {
        // Only Kubernetes knows of a pod that is ending, or that has yet to join.
        let message = format!("{ready} of {asked} controllers are ready and agree on the leader");
        (Truth::False, R::MinorityLagging, message)
    } else {
        return view::set_quorum(conditions, &quorum);
    };
    conditions.set(T::QuorumHealthy, truth, reason, &message);
}

fn members(facts: &Facts<'_>, conditions: &mut Conditions<'_>) {
    let mut set = |truth, reason, message: &str| {
        conditions.set(T::ReplicationHealthy, truth, reason, message);
    };
    if !wants_replicas(facts) {
        let message = "each group has only a master, as configured";
        return set(Truth::True, R::SingleMember, message);
    }
    let groups = || wanted(facts).filter_map(|(index, group)| Some((index, group?)));
    let known = |group: &GroupSeen| group.sync.as_ref().is_some_and(|sync| sync.quorum);
    if let Some((_, group)) = groups().find(|(_, group)| !known(group)) {
        let name = &group.broker_name;
        let message = format!("the controllers have not reported the in-sync members of {name}");
        return set(Truth::Unknown, R::Unreachable, &message);
    }
    let masterless = |group: &GroupSeen| group.sync.as_ref().is_some_and(|s| s.master.is_none());
    if let Some((_, group)) = groups().find(|(_, group)| masterless(group)) {
        let message = format!("{} has no master to be in sync with", group.broker_name);
        return set(Truth::False, R::BelowMinInSync, &message);
    }
    let below = groups().find_map(|(index, group)| Some((group, lacking(facts, index, group)?)));
    if let Some((group, (has, min))) = below {
        let name = &group.broker_name;
        let remedy = remedy(facts, group, has);
        let message = format!("{name} has {has} members in sync, but {min} are required: {remedy}");
        return set(Truth::False, R::BelowMinInSync, &message);
    }
    let mut views = groups().map(|(index, group)| view::group(facts, index, group));
    let exposed = views.find(|group| group.lacks_successor);
    let exposed = exposed.map(|group| no_successor_warning(&group.name));
    if let Some(pod) = groups().find_map(|(_, group)| unheard(group)) {
        let message = format!(
            "pod {} is running, but the controllers receive no heartbeat from it{}",
            pod.name,
            exposed.map(|it| format!("; {it}")).unwrap_or_default()
        );
        return set(Truth::False, R::Unreachable, &message);
    }
    if let Some(message) = exposed {
        return set(Truth::False, R::NoSuccessor, &message);
    }
    for (index, name) in &facts.desired.groups {
        let all = facts.desired.groups[index].members - facts.desired.groups[index].learners;
        let group = facts.observed.groups.get(index);
        let in_sync = group.map_or(0, super::group::running_in_sync);
        if in_sync < all.max(0) as usize {
            let message = format!(
                "{in_sync} of {all} members of {} are in sync",
                name.broker_name
            );
            return set(Truth::False, R::ReplicaLagging, &message);
        }
    }
    let message = "all members are in sync";
    set(Truth::True, R::AllInSync, message);
}

/// A member that answers and that the controllers take for dead: they would not elect it.
fn unheard(group: &GroupSeen) -> Option<&PodSeen> {
    let members = &group.sync.as_ref()?.members;
    let alive = |pod: &PodSeen| Some(members.get(&group.broker(pod.ordinal)?.broker_id)?.alive);
    group
        .pods
        .iter()
        .find(|pod| pod.is_healthy() && alive(pod) == Some(false))
}

fn reads(facts: &Facts<'_>, conditions: &mut Conditions<'_>) {
    let mut set = |truth, reason, message: &str| {
        conditions.set(T::ReadReplicasServing, truth, reason, message);
    };
    if facts.desired.reads.mode.is_off() {
        return set(
            Truth::False,
            R::Disabled,
            "brokers.readFromReplica.mode turns off reading from replicas",
        );
    }
    if !wants_replicas(facts) {
        let message = "there are no replicas to read from";
        return set(Truth::False, R::Disabled, message);
    }
    for (_, group) in wanted(facts) {
        let Some(group) = group else {
            return set(
                Truth::False,
                R::NoReadableReplica,
                "replicas are being created",
            );
        };
        if !candidates(facts, group).is_empty() {
            continue;
        }
        let name = &group.broker_name;
        if replicas(group).next().is_none() {
            let message = format!("no replica of {name} serves pulls");
            return set(Truth::False, R::NoReadableReplica, &message);
        }
        let most = sized(i64::try_from(facts.desired.reads.lag_bytes_max).unwrap_or(i64::MAX));
        let message = format!("every replica of {name} is more than {most} behind");
        return set(Truth::False, R::LagExceeded, &message);
    }
    let message = "lagging consumers are directed to replicas";
    set(Truth::True, R::Routed, message);
}

/// Members that answer pulls and are not master, with how far each is behind: as the master says, else
/// by the ends of both logs.
fn replicas(group: &GroupSeen) -> impl Iterator<Item = (&PodSeen, i64, i64)> {
    let master = group.master();
    let end = master.and_then(|ordinal| Some(group.broker(ordinal)?.max_offset));
    group.pods.iter().filter_map(move |pod| {
        let broker = group
            .broker(pod.ordinal)
            .filter(|_| group.serves_reads(pod.ordinal))?;
        let lag = said(group, broker.broker_id).map_or_else(
            || end.unwrap_or_default().saturating_sub(broker.max_offset),
            |said| said.lag_bytes,
        );
        (Some(pod.ordinal) != master).then_some((pod, broker.broker_id, lag.max(0)))
    })
}

/// What the master of a group says of a replica.
pub(super) fn said(group: &GroupSeen, broker_id: i64) -> Option<&ReplicaLag> {
    let master = group.broker(group.master()?)?;
    master.replicas.get(&broker_id)
}

/// Replicas that are near enough to be read from, the nearest first.
fn candidates(facts: &Facts<'_>, group: &GroupSeen) -> Vec<ReadCandidate> {
    let most = i64::try_from(facts.desired.reads.lag_bytes_max).unwrap_or(i64::MAX);
    let mut found: Vec<ReadCandidate> = replicas(group)
        .filter(|(_, id, lag)| said(group, *id).map_or(*lag <= most, |said| said.readable))
        .map(|(pod, broker_id, lag)| ReadCandidate {
            pod: pod.name.clone(),
            broker_id,
            lag_bytes: rounded_bytes(lag),
        })
        .collect();
    found.sort_by_key(|candidate| (candidate.lag_bytes, candidate.broker_id));
    found.truncate(8);
    found
}

/// Where the slow consumers of a group read.
pub(super) fn read_routing(facts: &Facts<'_>, group: &GroupSeen) -> ReadRouting {
    let mode = facts.desired.reads.mode;
    let several = group.pods.len() > 1;
    let candidates = if several && !mode.is_off() {
        candidates(facts, group)
    } else {
        Vec::new()
    };
    let reason = match (mode, several, candidates.as_slice()) {
        (_, false, _) => "the group has no replicas",
        (ReadMode::Never | ReadMode::Off, ..) => {
            "brokers.readFromReplica.mode turns off reading from replicas"
        }
        (_, _, []) => "every replica lags too far behind the master",
        (ReadMode::OnSlowConsume, ..) => "lagging consumers are directed to replicas",
        (ReadMode::PreferReplica, ..) => "consumers are directed to replicas",
    };
    ReadRouting {
        mode: if several && !mode.is_off() {
            format!("{mode:?}")
        } else {
            "Off".to_owned()
        },
        zones: super::zones::reads(facts, group, &candidates),
        suggested_broker_id: candidates.first().map(|first| first.broker_id),
        fallback_to_master: candidates.is_empty(),
        candidates,
        reason: reason.to_owned(),
    }
}
