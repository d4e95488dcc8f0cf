//! The dashboards, the alert rules and the KEDA example, against a Prometheus that scrapes a cluster under load.

use super::super::gateway;
use super::super::replicas::{Group, kill};
use super::prometheus::Prometheus;
use super::{define_optional_kinds, items, owned, text};
use crate::kubernetes::no_room::NoRoom;
use crate::kubernetes::rocketmq::{CHANGE, RocketMq};
use crate::kubernetes::{Found, operator, tools};
use crate::poll::until_done;
use anyhow::{Context as _, ensure};
use serde_json::Value;
use std::time::Duration;

/// Several scrapes.
const SCRAPED: Duration = Duration::from_secs(30);
/// Metrics that have no series on a healthy cluster without a certificate, an archive, a restore or a migration.
const RARE: [&str; 15] = [
    "rocketmq_consumer_last_loss_timestamp_seconds",
    "rocketmq_consumer_lost_",
    "rocketmq_consumer_time_to_loss_seconds",
    "rocketmq_oneway_refused_total",
    "rocketmq_quota_",
    "rocketmq_topic_oldest_message_timestamp_seconds",
    "rocketmq_archive_",
    "rocketmq_migration_",
    "rocketmq_restore_done_bytes",
    "rocketmq_restore_failing",
    "rocketmq_standby_behind_seconds",
    "rocketmq_send_to_dlq_messages_total",
    "rocketmq_proxy_certificate_end_timestamp_seconds",
    "rocketmq_operator_reconcile_errors_total",
    "rocketmq_operator_drift_corrections_total",
];
/// Alerts that join several conditions, and so have no one threshold.
const JOINED: [&str; 4] = [
    "RocketMQNoControllerLeads",
    "RocketMQQuorumDegraded",
    "RocketMQNoSuccessor",
    "RocketMQDiskNearlyFull",
];

pub(in super::super) fn check(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    define_optional_kinds(kube)?;
    cluster.patch(r#"{"spec":{"monitoring":{"podMonitor":true,"rules":true}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let monitor = owned(cluster, "podmonitors")?
        .pop()
        .context("no PodMonitor")?;
    let rules = owned(cluster, "prometheusrules")?
        .pop()
        .context("no PrometheusRule")?;
    let pods = [owned(cluster, "pod")?, operator::pods(kube)?].concat();
    let prometheus = Prometheus::start(kube, &pods, &monitor, &rules)?;
    group.switch_over(&[])?;
    lag_is_counted_once(cluster, &prometheus)?;
    // Only such a topic has the metrics of order.
    let ordered = ["topic", "create", "ordered", "-a", "keep.order=true"];
    cluster.admin(&[&ordered[..], &["--cluster", cluster.name()]].concat())?;
    // Only a consumer group that has a dead letter has their counts.
    let dead_letters = "%DLQ%billing";
    cluster.admin(&["topic", "create", dead_letters, "--cluster", cluster.name()])?;
    cluster.admin(&["send", dead_letters, "hello"])?;
    let mut queries = dashboard_queries(cluster)?;
    let panels = queries.len();
    let alerts: Vec<_> = items(&rules["spec"]["groups"][0]["rules"]).collect();
    for alert in &alerts {
        let expression = text(&alert["expr"]);
        if JOINED.contains(&text(&alert["alert"])) {
            queries.extend(selectors(expression));
            continue;
        }
        // Without its threshold, the expression must have a value.
        let value = before_threshold(expression)?;
        // No send fails here, so the successes show that the labels are right.
        queries.push(value.replace("code!=", "code="));
    }
    until_done(SCRAPED, "every query returns data", || {
        gateway::send_and_receive(cluster)?;
        let mut empty = Vec::new();
        for query in &queries {
            let has_data = prometheus
                .query(query)?
                .iter()
                .any(|value| value.is_finite());
            if !has_data && !RARE.iter().any(|name| query.contains(name)) {
                empty.push(query);
            }
        }
        ensure!(empty.is_empty(), "no data: {empty:#?}");
        Ok(())
    })?;
    alerts_follow_a_fault(cluster, &prometheus)?;
    Ok(format!(
        "({panels} dashboard queries, {} alerts)",
        alerts.len()
    ))
}

/// Each metric of an expression, with the labels by which it is selected.
fn selectors(expression: &str) -> impl Iterator<Item = String> {
    expression.split_inclusive('}').filter_map(|part| {
        let (before, labels) = part.rsplit_once('{')?;
        let metric = before.rsplit(['(', ' ']).next()?;
        Some(format!("{metric}{{{labels}"))
    })
}

/// An alert's expression up to its last comparison, which exceptions may follow.
fn before_threshold(expression: &str) -> anyhow::Result<String> {
    let comparisons = [" == ", " > ", " >= ", " < "].map(|it| expression.rfind(it));
    let last = comparisons.into_iter().flatten().max();
    let value = &expression[..last.with_context(|| format!("no threshold: {expression}"))?];
    // The comparison may be inside an aggregation.
    let unclosed = value.matches('(').count() - value.matches(')').count();
    Ok(format!("{value}{}", ")".repeat(unclosed)))
}

/// The master and its replica both report the backlog.
fn lag_is_counted_once(cluster: &RocketMq<'_>, prometheus: &Prometheus) -> anyhow::Result<()> {
    cluster.admin(&[
        "topic",
        "create",
        "orders",
        "--queues",
        "1",
        "--cluster",
        cluster.name(),
    ])?;
    cluster.admin(&["group", "create", "billing", "--cluster", cluster.name()])?;
    cluster.admin(&["send", "orders", "hello"])?;
    cluster.read_by("billing", "orders")?;
    cluster.admin(&["send", "orders", "hello", "--count", "40"])?;
    let example =
        std::fs::read_to_string(tools::workspace().join("examples/keda/scaled-object.yaml"))?;
    let example: Value = serde_saphyr::from_str(&example)?;
    let query = text(&example["spec"]["triggers"][0]["metadata"]["query"])
        .replace("default", cluster.namespace())
        .replace("shop", cluster.name());
    until_done(SCRAPED, "KEDA's query returns the backlog", || {
        let lag = prometheus.query(&query)?;
        ensure!(lag == [40.0], "{query}: {lag:?}");
        Ok(())
    })
}

/// The queries of all panels and variables, filled in as Grafana would.
fn dashboard_queries(cluster: &RocketMq<'_>) -> anyhow::Result<Vec<String>> {
    let rendered = cluster.kube.helm(&[
        "template",
        "charts/operator",
        "--set=monitoring.dashboards.enabled=true",
        "--show-only=templates/dashboards.yaml",
    ])?;
    let config_map: Value = serde_saphyr::from_str(&rendered)?;
    let mut queries = Vec::new();
    for file in config_map["data"]
        .as_object()
        .context("no dashboards")?
        .values()
    {
        let dashboard: Value = serde_json::from_str(text(file))?;
        let panels = dashboard["panels"]
            .as_array()
            .with_context(|| format!("no panels: {dashboard}"))?;
        queries.extend(
            panels
                .iter()
                .map(|panel| text(&panel["targets"][0]["expr"]).to_owned()),
        );
        queries.extend(
            items(&dashboard["templating"]["list"]).filter_map(|variable| {
                let arguments = text(&variable["query"]).strip_prefix("label_values(")?;
                let (series, label) = arguments.strip_suffix(')')?.rsplit_once(", ")?;
                Some(format!("{series} unless on ({label}) vector(0)"))
            }),
        );
    }
    let fill = |query: &String| {
        query
            .replace("$namespace", cluster.namespace())
            .replace("$cluster", cluster.name())
            .replace("$operator", operator::NAMESPACE)
            .replace("$group", ".*")
            .replace("$__rate_interval", "2m")
    };
    Ok(queries.iter().map(fill).collect())
}

fn alerts_follow_a_fault(cluster: &RocketMq<'_>, prometheus: &Prometheus) -> anyhow::Result<()> {
    // The volumes are folders of the host, whose disk may be nearly full.
    let unexpected = r#"ALERTS{severity!="info",alertname!="RocketMQDiskNearlyFull"}"#;
    crate::until(SCRAPED, "a healthy cluster has no alert", || {
        Ok(prometheus.query(unexpected)?.is_empty())
    })?;
    let no_room = NoRoom::for_pods_of(cluster)?;
    let controller = cluster.named("controller-0");
    kill(cluster.kube, cluster.namespace(), &controller)?;
    for name in ["RocketMQPodDown", "RocketMQControllersUnreachable"] {
        let active = format!("ALERTS{{alertname={name:?}}}");
        crate::until(SCRAPED, &active, || {
            Ok(!prometheus.query(&active)?.is_empty())
        })?;
    }
    drop(no_room);
    // On a quiet cluster, the scheduler would try the pending pod again only after five minutes.
    kill(cluster.kube, cluster.namespace(), &controller)
}
