//! `kubectl rmq status`: a cluster on one screen.
//!
//! **Invariant:** says what stands in the status that the operator wrote, and whether an operator still runs;
//! what is as it should be takes one line, what is not takes one each.

use super::{Server, archive, freshness, members};
use crate::text_table;
use kube::api::ListParams;
use rmq_operator::run::Guarded;
use rmq_operator_api::{
    BrokerGroup, BrokerGroupStatus, MemberRole, RocketMQCluster, RocketMQClusterStatus, WaitingOn,
};
use std::fmt::Write as _;

/// Conditions that are good news when they are False.
const BAD_WHEN_TRUE: [&str; 4] = ["Degraded", "Paused", "Hibernated", "DeletionBlocked"];
/// Conditions that only speak of work under way.
const OF_WORK: [&str; 3] = ["Progressing", "Quiesced", "Stable"];

pub(super) async fn show(server: &Server, cluster: Option<&str>) -> anyhow::Result<String> {
    let clusters = if let Some(name) = cluster {
        vec![server.cluster(name).await?]
    } else {
        // Kinds may be newer than this program.
        let api = server.api::<Guarded<RocketMQCluster>>();
        let all = api.list(&ListParams::default()).await?.items.into_iter();
        all.map(|cluster| Ok(cluster.0?))
            .collect::<anyhow::Result<Vec<_>>>()?
    };
    anyhow::ensure!(
        !clusters.is_empty(),
        "there is no RocketMQCluster in namespace {}",
        server.namespace
    );
    let groups = server.api::<Guarded<BrokerGroup>>();
    let groups = groups.list(&ListParams::default()).await?.items;
    let groups: Vec<_> = groups
        .into_iter()
        .filter_map(|group| group.0.ok())
        .collect();
    let screens = clusters.iter().map(|cluster| {
        let name = cluster.metadata.name.as_deref().unwrap_or_default();
        let own = groups.iter().filter(|group| group.spec.cluster == name);
        let screen = screen(cluster, &own.collect::<Vec<_>>());
        freshness::marked(&server.client, cluster, screen)
    });
    Ok(futures::future::join_all(screens).await.join("\n\n"))
}

/// The screen of one cluster.
fn screen(cluster: &RocketMQCluster, groups: &[&BrokerGroup]) -> String {
    let name = cluster.metadata.name.as_deref().unwrap_or_default();
    let Some(status) = &cluster.status else {
        return format!("{name}: the operator has not reconciled this cluster yet");
    };
    let mut text = String::new();
    let phase = status.phase.map(|phase| phase.to_string());
    let version = status.version.as_ref().and_then(|v| v.current.as_deref());
    let _ = writeln!(
        text,
        "{name}: {}, version {}\n",
        phase.unwrap_or_default(),
        version.unwrap_or("unknown")
    );
    text.push_str(&text_table::render(
        &["PART", "READY", "WHERE"],
        parts(status),
    ));
    let outside = outside(status);
    if !outside.is_empty() {
        let head = ["FROM OUTSIDE", "WHERE"];
        let _ = write!(text, "\n\n{}", text_table::render(&head, outside));
    }
    let mut groups = groups.to_vec();
    groups.sort_by_key(|group| group.spec.index);
    if !groups.is_empty() {
        let head = [
            "GROUP", "MASTER", "EPOCH", "INSYNC", "READABLE", "WRITABLE", "LAG", "STEP",
        ];
        let rows = groups.iter().map(|group| row(group));
        let _ = write!(text, "\n\n{}", text_table::render(&head, rows));
    }
    let statuses = groups.iter().filter_map(|group| group.status.as_ref());
    if let Some(table) = members::table(statuses.clone()) {
        let _ = write!(text, "\n\n{table}");
        let read_at = statuses.filter_map(|status| Some(status.log_ends_at.as_ref()?.0));
        if let Some(at) = read_at.min() {
            let _ = write!(text, "\nlog ends as of {at} or later");
        }
    }
    let mut told = archive::lines(status);
    told.extend(super::migration::lines(status));
    told.extend(self::told(status, &groups));
    if !told.is_empty() {
        let _ = write!(text, "\n\n{}", told.join("\n"));
    }
    text
}

fn parts(status: &RocketMQClusterStatus) -> Vec<[String; 3]> {
    let endpoints = status.endpoints.clone().unwrap_or_default();
    let mut rows = Vec::new();
    let of = |ready: i32, desired: i32| format!("{ready}/{desired}");
    if let Some(servers) = &status.name_servers {
        let ready = of(servers.ready, servers.desired);
        rows.push(["NameServers".to_owned(), ready, endpoints.name_server]);
    }
    if let Some(controllers) = &status.controllers {
        let leader = controllers.leader.as_ref();
        let leader = leader.map_or_else(|| "no leader".to_owned(), |pod| format!("leader: {pod}"));
        let ready = of(controllers.ready, controllers.desired);
        rows.push(["controllers".to_owned(), ready, leader]);
    }
    if let Some(groups) = &status.groups {
        let writable = format!("{} writable", groups.writable);
        rows.push(["groups".to_owned(), groups.summary.clone(), writable]);
    }
    let proxies = status.proxies.as_ref();
    let ready = proxies.map(|proxies| of(proxies.ready, proxies.desired));
    if ready.is_some() || endpoints.proxy_grpc.is_some() {
        // Gateways without pods of their own are the brokers.
        let ready = ready.unwrap_or_else(|| "in brokers".to_owned());
        let at = endpoints.proxy_grpc.unwrap_or_default();
        rows.push(["proxies".to_owned(), ready, at]);
    }
    rows
}

/// Where clients outside Kubernetes begin.
fn outside(status: &RocketMQClusterStatus) -> Vec<[String; 2]> {
    let endpoints = status.endpoints.as_ref();
    let told = endpoints.and_then(|endpoints| endpoints.outside.clone());
    let told = told.unwrap_or_default();
    [
        ("NameServers", told.name_server),
        ("gRPC", told.proxy_grpc),
        ("4.x via proxies", told.proxy_remoting),
    ]
    .into_iter()
    .filter_map(|(part, at)| Some([part.to_owned(), at?]))
    .collect()
}

fn row(group: &BrokerGroup) -> [String; 8] {
    let empty = BrokerGroupStatus::default();
    let status = group.status.as_ref().unwrap_or(&empty);
    let master = match (&status.current_master, &status.last_master) {
        (Some(master), _) => master.pod.clone(),
        (None, Some(_)) => "none".to_owned(),
        (None, None) => String::new(),
    };
    [
        group.spec.broker_name.clone(),
        master,
        status.epoch.to_string(),
        status.summary.in_sync.clone(),
        status.summary.readable.clone(),
        if status.writable { "yes" } else { "no" }.to_owned(),
        status.summary.lag.clone(),
        status.summary.step.clone(),
    ]
}

/// What is waited for, what happened last, and what is not as it should be.
fn told(status: &RocketMQClusterStatus, groups: &[&BrokerGroup]) -> Vec<String> {
    let mut lines = Vec::new();
    let waits = |wait: &WaitingOn| {
        let late = if wait.late { ", longer than usual" } else { "" };
        format!(
            "waiting on {}: {} (since {}{late})",
            wait.pod, wait.reason, wait.since.0
        )
    };
    let rollout = status.rollout.as_ref();
    let rolling = rollout.and_then(|rollout| rollout.waiting_on.as_ref());
    lines.extend(rolling.into_iter().chain(&status.waiting_on).map(waits));
    lines.dedup();
    lines.extend(status.pending_confirmations.iter().map(|request| {
        format!(
            "run `kubectl rmq confirm` if you want to {}",
            crate::say::visible(&request.change)
        )
    }));
    lines.extend(status.hidden_messages.iter().map(|topic| {
        format!("topic {topic} has messages beyond its read queues: raise them to serve those")
    }));
    if let Some(last) = &status.last_failover {
        let pause = last.rto_millis.map(|millis| format!(" after {millis} ms"));
        lines.push(format!(
            "last master change: {} to {} in epoch {} at {}{}: {}",
            last.group,
            last.to,
            last.epoch,
            last.detected_at.0,
            pause.unwrap_or_default(),
            last.reason
        ));
    }
    for condition in &status.conditions {
        let kind = condition.type_.as_str();
        let bad = if BAD_WHEN_TRUE.contains(&kind) {
            condition.status == "True"
        } else {
            // What was not asked for is not missed, and a restore has lines of its own.
            let is_state = ["Disabled", "Restoring", "Standby"].contains(&&*condition.reason);
            condition.status == "False" && !is_state
        };
        if bad && !OF_WORK.contains(&kind) {
            lines.push(format!(
                "{kind} {}: {}",
                condition.reason, condition.message
            ));
        }
    }
    let unwritable = groups.iter().filter_map(|group| {
        let why = group.status.as_ref()?.unwritable_reason.as_ref()?;
        Some(format!(
            "{} does not accept sends: {why}",
            group.spec.broker_name
        ))
    });
    // The groups of a standby are closed on purpose.
    if status.restore.as_ref().is_none_or(|it| it.is_completed()) {
        lines.extend(unwritable);
    }
    for group in groups {
        let notes = |status| members::notes(&group.spec.broker_name, status);
        lines.extend(group.status.iter().flat_map(notes));
    }
    let members = groups.iter().filter_map(|group| group.status.as_ref());
    let members = members.flat_map(|status| &status.members);
    let fenced = members.filter(|member| member.role == MemberRole::Fenced);
    lines.extend(
        fenced.map(|member| format!("{} is out of service (rocketmq.rs/fence)", member.pod)),
    );
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn cluster(status: &Value) -> RocketMQCluster {
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster",
            "metadata": {"name": "shop"}, "spec": {"version": "0.1.0"}, "status": status,
        });
        serde_json::from_value(object).unwrap()
    }

    fn group(index: i32, reason: Option<&str>) -> BrokerGroup {
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": "BrokerGroup",
            "metadata": {"name": "shop-broker-0"},
            "spec": {
                "cluster": "shop", "index": index, "brokerName": format!("broker-{index}"),
                "members": 2, "minInSync": 1, "storageSize": "1Gi",
            },
            "status": {
                "epoch": 4, "writable": reason.is_none(), "unwritableReason": reason,
                "currentMaster": {
                    "pod": format!("shop-broker-{index}-1"), "brokerId": 2,
                    "address": "10.0.0.1:10911", "since": "2026-01-01T00:00:00Z",
                },
                "summary": {"inSync": "2/2", "readable": "2/2", "lag": "0", "step": "Idle"},
            },
        });
        serde_json::from_value(object).unwrap()
    }

    #[test]
    fn gateways_within_the_brokers_have_an_address_and_no_pods_to_count() {
        let status = json!({
            "phase": "Ready", "version": {"current": "0.1.0"},
            "endpoints": {"nameServer": "a:9876", "proxyGrpc": "shop-proxy.mq.svc:8081"},
        });
        let screen = screen(&cluster(&status), &[]);
        let wanted = "proxies  in brokers  shop-proxy.mq.svc:8081";
        assert!(screen.contains(wanted), "{screen}");
    }

    #[test]
    fn a_healthy_cluster_is_a_table_of_parts_and_one_of_groups() {
        let status = json!({
            "phase": "Ready", "version": {"current": "0.1.0"},
            "endpoints": {"nameServer": "a:9876;b:9876", "proxyGrpc": "shop-proxy.mq.svc:8081"},
            "nameServers": {"desired": 2, "ready": 2},
            "controllers": {"desired": 3, "ready": 3, "leader": "shop-controller-1"},
            "groups": {"desired": 2, "ready": 2, "summary": "2/2", "writable": 2},
            "proxies": {"desired": 1, "ready": 1},
        });
        let groups = [group(1, None), group(0, None)];
        let screen = screen(&cluster(&status), &[&groups[0], &groups[1]]);
        let wanted = "\
shop: Ready, version 0.1.0

PART         READY  WHERE
NameServers  2/2    a:9876;b:9876
controllers  3/3    leader: shop-controller-1
groups       2/2    2 writable
proxies      1/1    shop-proxy.mq.svc:8081

GROUP     MASTER           EPOCH  INSYNC  READABLE  WRITABLE  LAG  STEP
broker-0  shop-broker-0-1  4      2/2     2/2       yes       0    Idle
broker-1  shop-broker-1-1  4      2/2     2/2       yes       0    Idle";
        assert_eq!(screen, wanted);
    }

    #[test]
    fn addresses_for_clients_outside_follow_the_parts() {
        let status = json!({
            "phase": "Ready", "version": {"current": "0.1.0"},
            "endpoints": {"nameServer": "a:9876", "outside": {
                "nameServer": "10.0.0.1:30910;10.0.0.2:30910", "proxyGrpc": "10.0.0.1:30909",
            }},
            "nameServers": {"desired": 1, "ready": 1},
        });
        let screen = screen(&cluster(&status), &[]);
        let wanted = "\
NameServers  1/1    a:9876

FROM OUTSIDE  WHERE
NameServers   10.0.0.1:30910;10.0.0.2:30910
gRPC          10.0.0.1:30909";
        assert!(screen.ends_with(wanted), "{screen}");
    }

    #[test]
    fn a_group_without_master_and_a_member_out_of_service_are_named() {
        let mut group = group(0, Some("it has no master: pod p is not ready"));
        let status = group.status.as_mut().unwrap();
        status.last_master = status.current_master.take().map(|master| master.pod);
        let member = json!({
            "pod": "shop-broker-0-0", "ordinal": 0, "role": "Fenced", "inSync": true,
            "readable": false, "lagBytes": 0, "restarts": 0, "safety": {"safe": true},
        });
        status.members = vec![serde_json::from_value(member).unwrap()];
        let screen = screen(&cluster(&json!({"phase": "Degraded"})), &[&group]);
        assert!(screen.contains("\nbroker-0  none    4 "), "{screen}");
        let wanted = "\nshop-broker-0-0 is out of service (rocketmq.rs/fence)";
        assert!(screen.ends_with(wanted), "{screen}");
    }

    #[test]
    fn what_is_waited_for_and_what_is_wrong_follows_in_lines() {
        let condition = |kind: &str, status: &str, reason: &str, message: &str| {
            json!({
                "type": kind, "status": status, "reason": reason, "message": message,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let status = json!({
            "phase": "Degraded",
            "waitingOn": {"pod": "p", "reason": "it is slow", "since": "2026-01-01T00:00:00Z"},
            "lastFailover": {
                "group": "broker-0", "to": "q", "epoch": 4, "reason": "the master was lost",
                "detectedAt": "2026-01-01T00:00:00Z", "rtoMillis": 700, "planned": false,
            },
            "conditions": [
                condition("Degraded", "True", "PodCrashLoop", "pod p: ended"),
                condition("ReadReplicasServing", "False", "Disabled", "no"),
                condition("Stable", "False", "Unstable", "no"),
            ],
        });
        let group = group(0, Some("nobody leads"));
        let screen = screen(&cluster(&status), &[&group]);
        let lines: Vec<&str> = screen.lines().rev().take(4).collect();
        assert_eq!(
            lines,
            [
                "broker-0 does not accept sends: nobody leads",
                "Degraded PodCrashLoop: pod p: ended",
                "last master change: broker-0 to q in epoch 4 at 2026-01-01T00:00:00Z after 700 ms: the master was lost",
                "waiting on p: it is slow (since 2026-01-01T00:00:00Z)",
            ]
        );
    }
}
