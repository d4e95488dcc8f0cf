//! The status of a `RocketMQCluster`.
//!
//! **Invariant:** every condition is set in every status, so that waiting for one always ends. `Archived`,
//! `Restored` and `Migrated` are set only in clusters that have an archive, a restore or a migration, and
//! `Reconciling` and `Stalled` only while they are true.

use super::conditions::{Conditions, Truth, phase};
use super::{Facts, health, replication};
use crate::build::{PROXY_PORT, PROXY_REMOTING_PORT};
use crate::model::consent::Progress;
use crate::model::units::{time, timestamp};
use crate::model::{Answer, Component, GroupSeen, PodSeen, Wait, WaitKind, too_old};
use rmq_admin::{ClusterView, GroupView};
use rmq_operator_api::{
    BrokerGroupStatus, ConditionReason as R, ConditionType as T, ControllersStatus, Endpoints,
    GroupCounts, NameServerStatus, NameServersStatus, OutsideEndpoints, ProxiesStatus,
    RocketMQClusterStatus, RolloutStatus, VersionStatus, WaitingOn, is_downgrade,
};

/// Most names in `groups.degraded` and `hiddenMessages`.
const NAMED_MAX: usize = 20;

/// The status of the cluster; `members` are those of its groups.
#[must_use]
pub fn cluster(facts: &Facts<'_>, members: &[BrokerGroupStatus]) -> RocketMQClusterStatus {
    let empty = RocketMQClusterStatus::default();
    let previous = facts.previous.unwrap_or(&empty);
    let version = version(facts, previous);
    let (archive, restore) = (super::archive::status(facts), super::restore::status(facts));
    let mut all = conditions(facts, previous, &version);
    if let Some(status) = &archive {
        super::archive::condition(facts, status, &mut all);
    }
    if let Some(status) = &restore {
        super::restore::conditions(facts, status, &mut all);
    }
    let migration = super::migration::status(facts);
    if let Some(status) = &migration {
        super::migration::conditions(facts, status, &mut all);
    }
    quiet(facts, &mut all);
    super::kstatus::conditions(facts, &mut all);
    // Stopped brokers have yet to start with what was confirmed.
    let is_finished = all.is_true(T::Stable) && !facts.desired.hibernated;
    // A broker forgets its former archive only when it has published to the new one.
    let has_left_archives = archive.as_ref().is_none_or(|status| {
        all.is_true(T::Archived) && status.source_may_be_deleted != Some(false)
    });
    let consent = &facts.observed.cluster.consent;
    let conditions = all.finish();
    RocketMQClusterStatus {
        observed_generation: Some(facts.desired.generation),
        operator_version: Some(facts.operator_version.to_owned()),
        operator_lease: previous.operator_lease.clone(),
        version: Some(version),
        phase: Some(phase(&conditions)),
        endpoints: Some(endpoints(facts)),
        name_servers: Some(name_servers(facts)),
        controllers: controllers(facts, previous, members),
        proxies: proxies(facts),
        groups: Some(groups(facts)),
        hidden_messages: hidden_messages(facts),
        // A cluster that has never had TLS has nothing to report here.
        security: Some(facts.observed.security.status.clone()).filter(|now| {
            previous.security.is_some() || *now != rmq_operator_api::SecurityStatus::default()
        }),
        archive,
        default_user_quota: previous.default_user_quota.clone(),
        teams: previous.teams.clone(),
        restore,
        migration,
        rollout: rollout(facts, previous),
        waiting_on: facts
            .plan
            .waits
            .first()
            .map(|wait| waiting_on(facts, wait, previous.waiting_on.as_ref())),
        last_failover: members
            .iter()
            .filter_map(|group| group.history.first())
            .max_by_key(|record| (record.detected_at.0, record.epoch))
            .or(previous.last_failover.as_ref())
            .cloned(),
        failover_count: members.iter().map(|group| group.failover_count).sum(),
        selector: Some(facts.selector.to_owned()),
        pending_confirmations: facts.plan.confirmations.clone(),
        confirmation_round: consent.next_round(Progress::finished_if(is_finished)),
        given_up_archives: if is_finished && has_left_archives {
            Vec::new()
        } else {
            previous.given_up_archives.clone()
        },
        conditions,
    }
}

fn conditions<'a>(
    facts: &Facts<'_>,
    previous: &'a RocketMQClusterStatus,
    version: &VersionStatus,
) -> Conditions<'a> {
    let generation = facts.desired.generation;
    let mut all = Conditions::new(&previous.conditions, generation, time(facts.now));
    health::ready(facts, &mut all);
    health::available(facts, &mut all);
    replication::conditions(facts, &mut all);
    super::zones::condition(facts, &mut all);
    super::zones::masters(facts, &mut all);
    health::routes(facts, &mut all);
    health::progressing(facts, &mut all);
    health::degraded(facts, &mut all);
    super::nodes::condition(facts, &mut all);
    health::config(facts, &mut all);
    super::storage::set(facts, &mut all);
    super::security::condition(facts, &mut all);
    if let Some(why) = &facts.observed.upkeep.claim_settings.pending
        && all.is_true(T::StorageReady)
    {
        all.set(T::StorageReady, Truth::False, R::SettingsPending, why);
    }
    if !facts.problems.is_empty() {
        let message = "the manifest cannot be applied; see the Ready condition";
        all.set(T::ConfigApplied, Truth::False, R::InvalidSpec, message);
    }
    let (truth, reason, message) = version_supported(facts, version);
    all.set(T::VersionSupported, truth, reason, &message);
    if reason == R::VersionTooOld && facts.problems.is_empty() {
        let message = "the manifest is not applied; see the VersionSupported condition";
        all.set(T::ConfigApplied, Truth::Unknown, reason, message);
    }
    asked(facts, &mut all);
    all
}

fn version_supported(facts: &Facts<'_>, version: &VersionStatus) -> (Truth, R, String) {
    let target = &facts.desired.version;
    let current = version.current.as_ref();
    let newer = current.filter(|current| is_downgrade(current, target));
    match (too_old(facts.desired), newer) {
        (Some(message), _) if facts.desired.old_server.is_some() => {
            (Truth::False, R::VersionTooOld, message)
        }
        (_, Some(current)) => {
            let message = format!(
                "{target} is older than the running version {current} and may be unable to \
                     read its files"
            );
            (Truth::False, R::DowngradeForbidden, message)
        }
        _ if is_downgrade(target, facts.operator_version) => {
            let message = format!(
                "{target} is newer than this operator, {}: upgrade the operator first",
                facts.operator_version
            );
            (Truth::Unknown, R::UnknownVersion, message)
        }
        (Some(message), None) => (Truth::False, R::VersionTooOld, message),
        (None, None) => {
            let message = "the operator supports this version".to_owned();
            (Truth::True, R::Supported, message)
        }
    }
}

/// What the user asked for besides the cluster itself.
fn asked(facts: &Facts<'_>, all: &mut Conditions<'_>) {
    let desired = facts.desired;
    for (kind, asked, message) in [
        (
            T::Paused,
            desired.paused,
            "the operator only updates this status",
        ),
        (T::Hibernated, desired.hibernated, "the pods are stopped"),
    ] {
        let (reason, message) = if asked {
            (R::UserRequested, message)
        } else {
            (R::NotRequested, "not requested")
        };
        all.set(kind, Truth::of(asked), reason, message);
    }
    if desired.deletion_blocked {
        let message = "deletionPolicy.protect is true: set it to false, or set the annotation \
             rocketmq.rs/allow-deletion to the cluster's name";
        all.set(T::DeletionBlocked, Truth::True, R::Protected, message);
    } else {
        all.set(
            T::DeletionBlocked,
            Truth::False,
            R::NotRequested,
            "not requested",
        );
    }
}

fn quiet(facts: &Facts<'_>, all: &mut Conditions<'_>) {
    let next = if facts.desired.paused {
        Some("operation.paused is true".to_owned())
    } else if !facts.problems.is_empty() {
        Some("the manifest cannot be applied".to_owned())
    } else if !facts.observed.fresh {
        Some("the state of the cluster is not known yet".to_owned())
    } else {
        let waits = &facts.plan.waits;
        let failed = waits.iter().find(|wait| wait.kind.is_failure());
        let step = facts.plan.first_change().map(ToString::to_string);
        failed
            .map(|wait| wait.reason.clone())
            .or(step)
            .or_else(|| waits.first().map(|wait| wait.reason.clone()))
    };
    if let Some(message) = next {
        all.set(T::Quiesced, Truth::False, R::StillReconciling, &message);
        all.set(T::Stable, Truth::False, R::StillReconciling, &message);
        return;
    }
    let message = "no changes are pending";
    all.set(T::Quiesced, Truth::True, R::NothingToDo, message);
    let healthy = all.is_true(T::Ready)
        && all.is_true(T::RoutesConsistent)
        && all.is_true(T::ConfigApplied)
        && all.is_true(T::StorageReady)
        && !all.is_true(T::Degraded);
    if healthy {
        let message = "no changes are pending and all components are healthy";
        all.set(T::Stable, Truth::True, R::QuiescedAndHealthy, message);
    } else {
        let usual = "no changes are pending, but some components are unhealthy";
        let followers = super::migration::followers(facts);
        all.set(
            T::Stable,
            Truth::False,
            R::Unstable,
            followers.as_deref().unwrap_or(usual),
        );
    }
}

fn version(facts: &Facts<'_>, previous: &RocketMQClusterStatus) -> VersionStatus {
    let mut running: Vec<&str> = health::pods(facts)
        .filter_map(|pod| pod.version.as_deref())
        .collect();
    running.sort_unstable();
    running.dedup();
    let before = previous.version.as_ref().and_then(|v| v.current.clone());
    // One that never served has no say: the way back from it stays open.
    let serves = before.is_none() || health::pods(facts).all(PodSeen::is_healthy);
    VersionStatus {
        current: match running.as_slice() {
            [one] if serves => Some((*one).to_owned()),
            _ => before,
        },
        target: Some(facts.desired.version.clone()),
    }
}

fn endpoints(facts: &Facts<'_>) -> Endpoints {
    let mut brokers: Vec<String> = health::wanted(facts)
        .filter_map(|(_, group)| {
            let group = group?;
            let master = group.broker(group.master()?)?;
            Some(format!("{} {}", group.broker_name, master.address))
        })
        .collect();
    brokers.truncate(128);
    let gateway = |port: i32| facts.proxy_host.map(|host| format!("{host}:{port}"));
    Endpoints {
        name_server: facts.desired.name_server_list(),
        proxy_grpc: gateway(PROXY_PORT),
        proxy_remoting: gateway(PROXY_REMOTING_PORT),
        brokers,
        listeners: facts.observed.listeners.clone(),
        outside: Some(facts.observed.outside.clone())
            .filter(|outside| *outside != OutsideEndpoints::default()),
    }
}

/// While the pods are stopped the number stays: it is the one with which they come back.
fn controllers(
    facts: &Facts<'_>,
    previous: &RocketMQClusterStatus,
    groups: &[BrokerGroupStatus],
) -> Option<ControllersStatus> {
    let seen = &facts.observed.controllers;
    let wanted = facts.desired.controllers.target;
    let before = previous.controllers.as_ref().map_or(0, |c| c.desired);
    let desired = if facts.desired.hibernated {
        before
    } else {
        wanted
    };
    let leader = seen.leader(wanted);
    (desired > 0).then(|| ControllersStatus {
        desired,
        ready: count(seen.responding().count()),
        leader: seen
            .pods
            .iter()
            .find(|pod| Some(pod.ordinal) == leader)
            .map(|pod| pod.name.clone()),
        term: seen.term.filter(|_| leader.is_some()),
        rebuilt_at: (groups.iter().filter_map(|group| group.rebuilt_at.clone()))
            .max_by_key(|at| at.0),
    })
}

fn proxies(facts: &Facts<'_>) -> Option<ProxiesStatus> {
    let seen = &facts.observed.proxies;
    (seen.exists || facts.desired.proxies > 0).then_some(ProxiesStatus {
        desired: facts.desired.proxies,
        ready: seen.ready,
    })
}

fn name_servers(facts: &Facts<'_>) -> NameServersStatus {
    let seen = &facts.observed.name_servers;
    let gaps = health::route_gaps(facts);
    let pods = seen.views.iter().map(|(address, view)| NameServerStatus {
        name: health::name_server_name(facts, address),
        registered_brokers: match view {
            Answer::Known(view) => i32::try_from(view.brokers.len()).ok(),
            Answer::Unknown(_) => None,
        },
    });
    let external = facts.desired.name_servers.replicas == 0 && !facts.desired.hibernated;
    let ready = if external {
        seen.views
            .values()
            .filter(|view| view.known().is_some())
            .count()
    } else {
        seen.responding().count()
    };
    NameServersStatus {
        desired: if external {
            count(facts.desired.name_servers.addresses.len())
        } else {
            facts.desired.name_servers.replicas
        },
        ready: count(ready),
        route_skew: count(gaps.values().map(Vec::len).sum()),
        pods: pods.take(9).collect(),
        managed_keys: managed_keys(facts),
    }
}

/// Live keys of NameServers that are asked for, or were and may still be in force somewhere.
fn managed_keys(facts: &Facts<'_>) -> Vec<String> {
    let wanted = &facts.desired.name_servers;
    let mut keys = wanted.managed_defaults.clone();
    keys.retain(|key, default| {
        facts.observed.name_servers.views.values().any(|view| {
            let has = view.known().and_then(|view| view.config.get(key));
            has.is_none_or(|has| !default.eq_ignore_ascii_case(has.trim()))
        })
    });
    keys.extend(wanted.live_config.clone());
    keys.into_keys().collect()
}

fn groups(facts: &Facts<'_>) -> GroupCounts {
    let view = super::view::wanted(facts);
    let served = health::wanted(facts).map(|(_, seen)| seen.is_some_and(GroupSeen::has_served));
    let groups = view.groups.iter().zip(served);
    let degraded = groups.filter(|(group, served)| *served && !group.is_ready());
    let existing = facts.observed.groups.values().filter(|it| it.set.is_some());
    GroupCounts {
        existing: count(existing.count()),
        ..group_counts(&view, degraded.map(|(group, _)| group))
    }
}

/// No condition reports these: nobody can tell whether they were given up on purpose.
fn hidden_messages(facts: &Facts<'_>) -> Vec<String> {
    let named = facts.observed.groups.values().flat_map(|group| {
        let master = group.master().and_then(|ordinal| group.broker(ordinal));
        let topics = master.into_iter().flat_map(|it| &it.hidden_topics);
        topics.map(|topic| format!("{topic} on {}", group.broker_name))
    });
    named.take(NAMED_MAX).collect()
}

/// Renders the groups of a view; `degraded` are those to name.
pub fn group_counts<'a>(
    view: &ClusterView,
    degraded: impl Iterator<Item = &'a GroupView>,
) -> GroupCounts {
    let (ready, desired) = (view.count(GroupView::is_ready), view.groups.len());
    let degraded = degraded.take(NAMED_MAX);
    GroupCounts {
        desired: count(desired),
        existing: count(desired),
        ready: count(ready),
        summary: format!("{ready}/{desired}"),
        readable: count(view.count(GroupView::is_readable)),
        writable: count(view.count(GroupView::is_writable)),
        degraded: degraded.map(|group| group.name.clone()).collect(),
    }
}

fn rollout(facts: &Facts<'_>, previous: &RocketMQClusterStatus) -> Option<RolloutStatus> {
    let there = health::pods(facts).count();
    if there == 0 {
        return None;
    }
    // One that is being replaced may be away for a moment.
    let sets = facts.observed.groups.values().map(|group| &group.set);
    let sets = sets
        .chain([
            &facts.observed.name_servers.set,
            &facts.observed.controllers.set,
        ])
        .flatten();
    let wanted: usize = sets.map(|set| set.replicas.max(0) as usize).sum();
    let total = wanted.max(there);
    let outdated = health::pods_outdated(facts) + total - there;
    let wait = facts.plan.waits.iter().find(|wait| {
        matches!(
            wait.kind,
            WaitKind::Rollout | WaitKind::RolloutHalted | WaitKind::Approval
        )
    });
    let before = previous
        .rollout
        .as_ref()
        .and_then(|r| r.waiting_on.as_ref());
    let updated = total - outdated;
    let (component, id) = first_outdated(facts).unzip();
    let halted = facts
        .plan
        .waits
        .iter()
        .any(|wait| wait.kind == WaitKind::RolloutHalted);
    let mut summary = format!("{updated}/{total}");
    if halted {
        summary.push_str(" halted");
    } else if let Some(pod) = wait.and_then(|wait| wait.pod.as_ref()) {
        summary = format!("{summary} waiting on {pod}");
    }
    Some(RolloutStatus {
        id: id.unwrap_or_default(),
        component,
        updated: count(updated),
        total: count(total),
        summary,
        halted,
        waiting_on: wait.map(|wait| waiting_on(facts, wait, before)),
    })
}

/// The part that is rolled now, with the revision it gets.
fn first_outdated(facts: &Facts<'_>) -> Option<(String, String)> {
    let servers = &facts.observed.name_servers;
    let controllers = &facts.observed.controllers;
    let outdated = |name: &str, set: Option<&crate::model::SetSeen>, pods: &[PodSeen]| {
        let id = set?.update_revision.clone()?;
        let is_outdated = pods.iter().any(|pod| pod.is_outdated(Some(&id)));
        is_outdated.then(|| (name.to_owned(), id))
    };
    let mut groups = facts.observed.groups.values();
    outdated("namesrv", servers.set.as_ref(), &servers.pods)
        .or_else(|| outdated("controller", controllers.set.as_ref(), &controllers.pods))
        .or_else(|| groups.find_map(|it| outdated(&it.broker_name, it.set.as_ref(), &it.pods)))
}

/// The wait with the time since when it is the same one.
fn waiting_on(facts: &Facts<'_>, wait: &Wait, before: Option<&WaitingOn>) -> WaitingOn {
    let pod = wait.pod.clone().unwrap_or_else(|| match wait.component {
        Component::Group(index) => facts
            .observed
            .groups
            .get(&index)
            .map_or_else(|| wait.component.to_string(), |g| g.broker_name.clone()),
        Component::Shared
        | Component::NameServers
        | Component::Controllers
        | Component::Proxies => wait.component.to_string(),
    });
    let reason = crate::model::units::shortened(&wait.reason, 512);
    let since = before
        .filter(|before| before.pod == pod)
        .map_or_else(|| time(facts.now), |before| before.since.clone());
    let waited = facts.now.since(timestamp(&since));
    let late = wait
        .deadline
        .map_or(waited >= wait.kind.late_after_millis(), |at| {
            at <= facts.now
        });
    WaitingOn {
        pod,
        reason,
        since,
        late,
    }
}

/// A number as a status holds it.
pub fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}
