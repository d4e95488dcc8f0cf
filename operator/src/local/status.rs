//! The status of a cluster on this computer: the same types that the operator writes.
//!
//! **Invariant:** a function of its arguments. What groups and NameServers are comes from a
//! [`Survey`], that is from what they said; of the processes only their readiness is used.

mod group;

use crate::local::columns::{Columns, Extra, columns};
use crate::local::plan::LocalPlan;
use crate::status::group_counts;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use rmq_admin::{Availability, ClusterView, GroupSight, GroupView, Survey};
use rmq_operator_api::{
    BrokerGroup, ConditionReason as Reason, ConditionType, ControllersStatus, Endpoints,
    GroupCounts, NameServerStatus, NameServersStatus, Phase, RocketMQCluster,
    RocketMQClusterStatus, VersionStatus,
};
use serde_json::json;
use std::time::Duration;

pub use group::group_status;

/// What is known besides the survey.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// What shall run.
    pub plan: &'a LocalPlan,
    /// Names of the processes that are not ready.
    pub not_ready: &'a [String],
    /// When it was asked.
    pub now: Timestamp,
}

/// The cluster's status; `called` gives an address its name, if it has one.
#[must_use]
pub fn cluster_status(
    survey: &Survey,
    facts: &Facts<'_>,
    called: &dyn Fn(&str) -> Option<String>,
) -> RocketMQClusterStatus {
    let view = planned_view(survey, facts.plan);
    let groups = group_counts(&view, view.groups.iter().filter(|group| !group.is_ready()));
    let name_servers = name_servers(survey);
    let conditions = conditions(&view, facts, &groups, &name_servers);
    let addresses = survey.name_servers.iter().map(|server| server.addr.clone());
    let masters = survey.groups.iter().filter_map(|group| {
        let master = group.master()?;
        Some(format!("{} {}", group.broker, master.addr))
    });
    RocketMQClusterStatus {
        version: Some(VersionStatus {
            current: Some(facts.plan.program_version.clone()),
            target: Some(facts.plan.version_asked.clone()),
        }),
        phase: Some(phase(&conditions)),
        endpoints: Some(Endpoints {
            name_server: addresses.collect::<Vec<_>>().join(";"),
            brokers: masters.collect(),
            ..Endpoints::default()
        }),
        name_servers: Some(name_servers),
        groups: Some(groups),
        controllers: controllers(survey, facts, called),
        last_failover: own_groups(survey, facts.plan)
            .filter_map(|group| group::history(group, called).into_iter().next())
            .max_by_key(|record| record.detected_at.0),
        conditions,
        ..RocketMQClusterStatus::default()
    }
}

/// Absent without any.
fn controllers(
    survey: &Survey,
    facts: &Facts<'_>,
    called: &dyn Fn(&str) -> Option<String>,
) -> Option<ControllersStatus> {
    let all = &survey.controllers;
    let answers = all.iter().filter(|controller| controller.belief.is_ok());
    let leads = |belief: &rmq_admin::ControllerBelief| belief.leads && belief.leader.is_some();
    let leader = all
        .iter()
        .find(|controller| controller.belief.as_ref().is_ok_and(leads))
        .map(|controller| called(&controller.addr).unwrap_or_else(|| controller.addr.clone()));
    let wanted = facts.plan.controllers.len().max(all.len());
    (wanted > 0).then(|| ControllersStatus {
        desired: count(wanted),
        ready: count(answers.count()),
        leader,
        term: None,
        rebuilt_at: own_groups(survey, facts.plan)
            .filter_map(|group| group.decided.as_ref()?.rebuilt_at)
            .max()
            .and_then(|millis| Timestamp::from_millisecond(millis).ok().map(Time)),
    })
}

/// The view of the groups that the plan has, each with its planned number of members.
fn planned_view(survey: &Survey, plan: &LocalPlan) -> ClusterView {
    let mut view = ClusterView::of(survey);
    let seen = std::mem::take(&mut view.groups);
    for name in plan.groups() {
        let found = seen.iter().find(|group| group.name == name);
        view.groups.push(GroupView {
            expected_members: plan.members_of(&name),
            name,
            ..found.cloned().unwrap_or_default()
        });
    }
    view
}

fn own_groups<'a>(survey: &'a Survey, plan: &LocalPlan) -> impl Iterator<Item = &'a GroupSight> {
    let own = plan.groups();
    survey
        .groups
        .iter()
        .filter(move |group| own.contains(&group.broker))
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

fn name_servers(survey: &Survey) -> NameServersStatus {
    let servers = &survey.name_servers;
    let skew: usize = survey.groups.iter().map(|g| g.missing_on.len()).sum();
    NameServersStatus {
        desired: count(servers.len()),
        ready: count(servers.iter().filter(|s| s.brokers.is_ok()).count()),
        route_skew: count(skew),
        managed_keys: Vec::new(),
        pods: servers
            .iter()
            .map(|server| NameServerStatus {
                name: server.addr.clone(),
                registered_brokers: server.brokers.as_ref().ok().map(|brokers| count(*brokers)),
            })
            .collect(),
    }
}

fn conditions(
    view: &ClusterView,
    facts: &Facts<'_>,
    groups: &GroupCounts,
    name_servers: &NameServersStatus,
) -> Vec<Condition> {
    let condition = |kind: ConditionType, holds: bool, reason: Reason, message: String| Condition {
        type_: kind.to_string(),
        status: if holds { "True" } else { "False" }.to_owned(),
        reason: reason.to_string(),
        message,
        last_transition_time: Time(facts.now),
        observed_generation: None,
    };
    let (ready, why) = if name_servers.ready < name_servers.desired {
        (
            Reason::NameServersUnavailable,
            "a NameServer is not responding".to_owned(),
        )
    } else if groups.writable < groups.desired {
        let names = groups.degraded.join(", ");
        (
            Reason::GroupNotWritable,
            format!("groups that do not accept sends: {names}"),
        )
    } else if !facts.not_ready.is_empty() || groups.ready < groups.desired {
        (
            Reason::NotReady,
            format!("not ready: {}", facts.not_ready.join(", ")),
        )
    } else {
        (Reason::AllComponentsReady, String::new())
    };
    let available = match view.availability() {
        Availability::NoNameServer => Reason::NoNameServer,
        Availability::NoWritableGroup => Reason::AllGroupsDown,
        Availability::Serving => Reason::WritesServed,
    };
    let routes = if name_servers.route_skew > 0 {
        Reason::BrokerMissingOnNameServer
    } else {
        Reason::Agreed
    };
    let holds = |reason: Reason, good: Reason| reason == good;
    vec![
        condition(
            ConditionType::Ready,
            holds(ready, Reason::AllComponentsReady),
            ready,
            why,
        ),
        condition(
            ConditionType::Available,
            holds(available, Reason::WritesServed),
            available,
            String::new(),
        ),
        condition(
            ConditionType::RoutesConsistent,
            holds(routes, Reason::Agreed),
            routes,
            String::new(),
        ),
    ]
}

fn phase(conditions: &[Condition]) -> Phase {
    let holds = |kind: ConditionType| {
        let named = |condition: &&Condition| condition.type_ == kind.as_str();
        conditions
            .iter()
            .find(named)
            .is_some_and(|condition| condition.status == "True")
    };
    if !holds(ConditionType::Available) {
        Phase::Unavailable
    } else if holds(ConditionType::Ready) {
        Phase::Ready
    } else {
        Phase::Degraded
    }
}

/// What `kubectl get rmq` would show.
#[must_use]
pub fn cluster_columns(name: &str, age: Duration, status: &RocketMQClusterStatus) -> Columns {
    let extra = Extra {
        name: Some(name.to_owned()),
        age: Some(age),
    };
    columns::<RocketMQCluster>(&[(extra, json!({ "status": status }))])
}

/// What `kubectl get rmqbg` would show, without name and age.
#[must_use]
pub fn group_columns(
    groups: &[GroupSight],
    now: Timestamp,
    called: &dyn Fn(&str) -> Option<String>,
) -> Columns {
    let object = |group: &GroupSight| {
        let spec = json!({ "cluster": group.cluster, "brokerName": group.broker });
        let status = group_status(group, now, called);
        (Extra::default(), json!({ "spec": spec, "status": status }))
    };
    columns::<BrokerGroup>(&groups.iter().map(object).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests;
