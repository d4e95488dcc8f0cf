//! What Prometheus' own operator reads: where figures are, and which of them a person must look at.
//!
//! **Invariant:** every alert names its cluster by the label that the PodMonitor puts on each figure, so
//! that several clusters in one Prometheus never answer for each other.

use super::{Build, HTTP_PORT_NAME, Kind, Object};
use crate::security::files::CA_CERT;
use Condition::{Counted, Expiring, NearLimit, Pod, Stored, While};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use rmq_operator_api::LinkStage;
use rmq_operator_api::keys::{LABEL_CLUSTER, LABEL_GROUP, LABEL_ROLE};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The page of the manual that has a section for each alert.
const RUNBOOKS: &str = "docs/kubernetes/runbooks.md";
const SENDS: &str = "request_code=~\"send_message|send_message_v2|send_batch_message\"";

/// The controllers that respond and know a leader. A pod that is gone has no series at all, so alerts compare this
/// count with the size of the quorum.
const AGREEING: &str =
    "count(rocketmq_controller_leads{SELF} unless on (pod) rocketmq_ready{SELF} == 0)";

/// When an alert holds. `SELF` in an expression stands for the cluster's own series, `OPERATOR` for the operator's
/// series about it, `SENDS` for the requests that send messages, and `CANDIDATES` for the number of a group's members
/// that are not learners. `EXPANDS_AT` is the threshold of `autoExpand`, or 0. `CONTROLLERS` is their number in the
/// manifest, `MAJORITY` more than half of it, and [`AGREEING`] counts those that work.
#[derive(Clone, Copy)]
enum Condition {
    /// While this expression has a result.
    While(&'static str),
    /// While this comparison holds for a pod's metric.
    Pod(&'static str, &'static str),
    /// For this long after a counter has risen. The last field aggregates the pods, unless it is empty.
    Counted(&'static str, &'static str, &'static str),
    /// For an hour after a gauge that survives restarts has risen.
    Stored(&'static str),
    /// While a certificate, with these metrics for its end and lifetime, is within so many days of its end.
    Expiring(&'static str, &'static str, i64),
    /// While a volume's usage is within so many points of the broker's limit, and `autoExpand` has had its turn.
    NearLimit(u8),
}

/// A certificate is renewed with a third of its life left, and may then wait for a new CA until a sixth is left.
/// So no alert fires before only one part in this many is left.
const LAST_PART: i64 = 8;
const DAY_SECONDS: i64 = 86_400;

/// Name, condition, for how long, severity, and what it means.
const ALERTS: [(&str, Condition, &str, &str, &str); 49] = [
    (
        "RocketMQPodDown",
        Pod("up", "== 0"),
        "2m",
        "warning",
        "a pod does not respond to metrics scrapes",
    ),
    (
        "RocketMQNoControllerLeads",
        // The value is the number of controllers that respond. The leader knows how many of them vote, which is
        // fewer than the manifest's while some are being added.
        While(
            "(count(rocketmq_controller_leads{SELF}) or 0 * count(up{SELF,pod=~\".+-controller-[0-9]+\"})) \
             unless (max(rocketmq_controller_leads{SELF}) == 1 and AGREEING * 2 > \
             max(rocketmq_controller_voters{SELF} and on (pod) rocketmq_controller_leads{SELF} == 1))",
        ),
        "1m",
        "critical",
        "the controllers have no leader, so a lost master is not replaced: {{ if lt $value MAJORITY.0 }}only \
             {{ $value }} of CONTROLLERS can be reached; start the others{{ else }}{{ $value }} of CONTROLLERS \
             respond; check their volumes for slow flushes, and the links between them{{ end }}",
    ),
    (
        "RocketMQRivalLeaders",
        While("sum(rocketmq_controller_leads{SELF}) > 1"),
        "1m",
        "warning",
        "more than one controller claims to lead: check their volumes, and the links between them",
    ),
    (
        "RocketMQQuorumDegraded",
        While("AGREEING < CONTROLLERS >= MAJORITY and max(rocketmq_controller_leads{SELF}) == 1"),
        "5m",
        "warning",
        "only {{ $value }} of CONTROLLERS controllers follow a leader{{ if eq $value MAJORITY.0 }}, so failover \
             stops if one more fails{{ end }}: kubectl rmq status names the others",
    ),
    (
        "RocketMQGroupNotWritable",
        // A group that restores or stands by is not expected to accept sends. Nor is one that is down
        // and was last seen doing so, without having opened its store, or one that has not cut over yet.
        While(
            "max by (rocketmq_rs_group) (rocketmq_replication_writable{SELF} or up{SELF,rocketmq_rs_group!=\"\"} == 0 \
             unless on (rocketmq_rs_group) (rocketmq_restore_planned_bytes{SELF} or \
             last_over_time(rocketmq_restore_planned_bytes{SELF}[1d]) unless on (rocketmq_rs_group) \
             last_over_time(rocketmq_store_io_fault{SELF}[1d]))) == 0 \
             unless on (rocketmq_rs_group) (last_over_time(rocketmq_migration_phase{SELF}[1d]) unless on (rocketmq_rs_group) \
             last_over_time(rocketmq_migration_phase{SELF,phase=~\"Promoting|Merging|Completed\"}[1d]))",
        ),
        "1m",
        "critical",
        "no member of a broker group accepts sends",
    ),
    (
        "RocketMQGroupWaiting",
        While("max(rocketmq_controller_groups_waiting{SELF}) > 0"),
        "1m",
        "critical",
        "a broker group is waiting for a master: kubectl rmq status shows the cause and the \
             command to run",
    ),
    (
        "RocketMQMemberDiverged",
        Pod("rocketmq_replication_diverged", "== 1"),
        "1m",
        "critical",
        "a member has a diverged or foreign log and cannot rejoin its group: kubectl rmq \
             status shows the command to run",
    ),
    (
        "RocketMQMemberUntrusted",
        Pod("rocketmq_replication_trusted", "== 0"),
        "15m",
        "warning",
        "a member has not caught up since it started, so an election cannot rely on its log",
    ),
    (
        "RocketMQControllersUnreachable",
        Pod("rocketmq_replication_controllers_reachable", "== 0"),
        "2m",
        "warning",
        "a broker cannot reach any controller",
    ),
    (
        "RocketMQStorageFault",
        Pod("rocketmq_store_io_fault", "== 1"),
        "1m",
        "critical",
        "a broker cannot read or write its volume",
    ),
    (
        "RocketMQVolumeHung",
        Pod("rocketmq_store_volume_wait_seconds", "> 10"),
        "0m",
        "critical",
        "flushes on {{ $labels.pod }} have hung for {{ printf \"%.0f\" $value }} s",
    ),
    (
        "RocketMQMemberCutOff",
        While(
            "max without (rocketmq_rs_role) (rocketmq_replication_impaired{SELF,kind=~\"NoReplicas|NoNameServer\"}) == 1",
        ),
        "1m",
        "critical",
        "{{ $labels.pod }} runs, but is cut off from servers that it needs ({{ $labels.kind }})",
    ),
    (
        "RocketMQClockUnconfirmed",
        Pod("rocketmq_clock_unconfirmed", "== 1"),
        "15m",
        "warning",
        "the clock of {{ $labels.pod }} disagrees with those of the other servers",
    ),
    (
        "RocketMQStoredStateFull",
        While(
            "max by (rocketmq_rs_group) (sum without (kind, user) (rocketmq_state_bytes{SELF,pool=\"stored\"}) / \
             rocketmq_state_limit_bytes{SELF,pool=\"stored\"}) > 0.9",
        ),
        "5m",
        "warning",
        "a broker group is near storedStateBytesMax, at which it refuses new topics, consumer groups and offsets",
    ),
    (
        "RocketMQMemberSlow",
        // A broker without controllers reports no impairment.
        While(
            "max without (rocketmq_rs_role, kind) (rocketmq_replication_impaired{SELF,kind=~\"SlowVolume|Starved\"} == 1 or \
             rate(rocketmq_store_flush_seconds_total{SELF}[2m]) / rate(rocketmq_store_flushes_total{SELF}[2m]) > 2)",
        ),
        "5m",
        "warning",
        "{{ $labels.pod }} has a slow volume or too little processor time",
    ),
    (
        "RocketMQSendsFailing",
        // The wait is longer than the window, so one failover does not fire it. Only a proxy counts the sends that
        // reach no broker.
        While(
            "sum by (rocketmq_rs_group) (rate(rocketmq_rpc_latency_count{SELF,SENDS,response_code!=\"success\"}[2m])) / \
             sum by (rocketmq_rs_group) (rate(rocketmq_rpc_latency_count{SELF,SENDS}[2m])) > 0.05 or \
             sum by (rocketmq_rs_group) (rate(rocketmq_proxy_requests_total{SELF,rpc=\"SendMessage\",code!=\"20000\"}[2m])) / \
             sum by (rocketmq_rs_group) (rate(rocketmq_proxy_requests_total{SELF,rpc=\"SendMessage\"}[2m])) > 0.05",
        ),
        "3m",
        "critical",
        "more than 5% of the sends to a broker group or to the proxies fail",
    ),
    (
        "RocketMQSendsSlow",
        While(
            "sum by (rocketmq_rs_group) (rate(rocketmq_rpc_latency_sum{SELF,SENDS}[2m])) / \
             sum by (rocketmq_rs_group) (rate(rocketmq_rpc_latency_count{SELF,SENDS}[2m])) > 250",
        ),
        "5m",
        "warning",
        "sends to a broker group take more than 250 ms on average",
    ),
    (
        "RocketMQBrokerNotReady",
        While(
            "max without (rocketmq_rs_role) (rocketmq_ready{SELF,rocketmq_rs_group!=\"\"}) == 0 \
             unless on (rocketmq_rs_group) rocketmq_restore_planned_bytes{SELF}",
        ),
        "10m",
        "warning",
        "{{ $labels.pod }} runs but is not ready",
    ),
    (
        "RocketMQInSyncSetSmall",
        While(
            "max by (rocketmq_rs_group) (rocketmq_replication_in_sync_brokers{SELF} and \
             rocketmq_replication_master{SELF} == 1) < CANDIDATES",
        ),
        "15m",
        "warning",
        "a broker group has fewer members in sync than it should, so the next fault may stop it",
    ),
    (
        "RocketMQNoSuccessor",
        // The set keeps a lost replica for the sake of `minInSync`, so the master's report on each replica counts.
        While(
            "max by (rocketmq_rs_group) (rocketmq_replication_master{SELF} == 1) * CANDIDATES > 1 \
             unless on (rocketmq_rs_group) (rocketmq_replication_lag_bytes{SELF,in_sync=\"true\"} and on (rocketmq_rs_group) \
             (rocketmq_replication_master{SELF} == 0 unless on (pod) (rocketmq_replication_trusted{SELF} == 0 or \
             rocketmq_store_io_fault{SELF} == 1 or rocketmq_replication_impaired{SELF,kind=\"HungVolume\"} == 1)))",
        ),
        "5m",
        "warning",
        "no replica of a broker group could take over, so losing its master now stops the group",
    ),
    (
        "RocketMQLogDamaged",
        Pod("rocketmq_store_damaged_ranges", "> 0"),
        "5m",
        "critical",
        "a log has damaged records that no member has repaired",
    ),
    (
        "RocketMQDamageRepaired",
        Counted("rocketmq_store_damage_repaired_total", "1h", ""),
        "0m",
        "warning",
        "a broker repaired damaged records from another member: check its volume",
    ),
    (
        "RocketMQTruncatedMessagesSaved",
        Stored("rocketmq_store_saved_tails"),
        "0m",
        "info",
        "a member truncated its log and saved the messages: rocketmq admin truncated list shows them",
    ),
    (
        "RocketMQReplicaBehind",
        While("max by (rocketmq_rs_group) (rocketmq_replication_lag_bytes{SELF}) > 268435456"),
        "10m",
        "warning",
        "a replica is more than 256 MiB behind its master",
    ),
    (
        "RocketMQDiskNearlyFull",
        NearLimit(3),
        "1m",
        "warning",
        "the volume of {{ $labels.pod }} is {{ $value }}% full, near the level at which the broker \
             deletes messages early or refuses sends: enlarge it",
    ),
    (
        "RocketMQInodesNearlyFull",
        Pod("rocketmq_storage_inodes_used_percent", ">= 90"),
        "1m",
        "warning",
        "the volume of {{ $labels.pod }} has used {{ $value }}% of its inodes: enlarge it, or delete unused topics",
    ),
    (
        "RocketMQOpenFilesExhausted",
        Counted("rocketmq_open_files_refused_connections_total", "10m", ""),
        "0m",
        "warning",
        "{{ $labels.pod }} closes new connections because it is near its limit of open files: raise that limit",
    ),
    (
        "RocketMQOneWayRefused",
        // The wait is longer than the window, so the refusals of one failover do not fire it.
        Counted(
            "rocketmq_oneway_refused_total",
            "10m",
            "max by (request_code, cause) ",
        ),
        "15m",
        "warning",
        "one-way requests with code {{ $labels.request_code }} keep being refused ({{ $labels.cause }}), and their \
             clients are not told",
    ),
    (
        "RocketMQMessagesAtRisk",
        While(
            "min by (consumer_group) (rocketmq_consumer_time_to_loss_seconds{SELF} and on (pod) \
             rocketmq_storage_disk_used_percent{SELF} > EXPANDS_AT)",
        ),
        "1m",
        "critical",
        "a volume deletes unread messages of {{ $labels.consumer_group }} in {{ $value | humanizeDuration }} \
             at the present rate: enlarge it, or start or add consumers",
    ),
    (
        "RocketMQMessagesLost",
        While(
            "max by (consumer_group, topic, cause) (rocketmq_consumer_last_loss_timestamp_seconds{SELF}) > time() - 3600",
        ),
        "0m",
        "warning",
        "messages of {{ $labels.topic }} were lost before they were consumed ({{ $labels.cause }}): \
             rocketmq admin group progress lists them",
    ),
    (
        "RocketMQConsumersBehind",
        While("max by (consumer_group, topic) (rocketmq_consumer_lag_latency{SELF}) > 1800000"),
        "10m",
        "warning",
        "a consumer group has an unconsumed message that is more than 30 minutes old",
    ),
    (
        "RocketMQDeadLetters",
        Counted(
            "rocketmq_send_to_dlq_messages_total",
            "10m",
            "max by (consumer_group) ",
        ),
        "0m",
        "warning",
        "messages of a consumer group were moved to the dead-letter queue",
    ),
    (
        "RocketMQQuotaThrottling",
        While(
            "max by (kind, name, limit) (rate(rocketmq_quota_throttled_seconds_total{SELF}[5m])) > 0.5",
        ),
        "10m",
        "warning",
        "a quota slows a user, topic or consumer group most of the time: rocketmq admin quota usage shows it",
    ),
    (
        "RocketMQQuotaRefusing",
        Counted(
            "rocketmq_quota_refused_total",
            "10m",
            "max by (kind, name, limit) ",
        ),
        "0m",
        "warning",
        "a quota has refused requests, which clients see as errors: rocketmq admin quota usage shows it",
    ),
    (
        "RocketMQCertificateEnds",
        Expiring(
            "rocketmq_proxy_certificate_end_timestamp_seconds",
            "rocketmq_proxy_certificate_lifetime_seconds",
            14,
        ),
        "1h",
        "warning",
        "the proxy certificate expires soon or has expired",
    ),
    (
        "RocketMQTlsCertificateExpiring",
        Expiring(
            "rocketmq_tls_certificate_expiry_timestamp_seconds",
            "rocketmq_tls_certificate_lifetime_seconds",
            7,
        ),
        "1h",
        "warning",
        "a certificate or CA that a server uses expires soon or has expired",
    ),
    (
        "RocketMQTlsReloadFailing",
        Pod("rocketmq_tls_reload_failing", "== 1"),
        "10m",
        "warning",
        "a server cannot load its renewed certificate and keeps the old one",
    ),
    (
        "RocketMQObjectLost",
        While("max(rocketmq_operator_object_lost{OPERATOR}) == 1"),
        "2m",
        "critical",
        "the CA is lost, or a Secret or another object without which pods cannot start: delete no pod; kubectl rmq \
             status names the object",
    ),
    (
        "RocketMQArchiveFailing",
        While("max by (rocketmq_rs_group) (rocketmq_archive_failing{SELF}) == 1"),
        "2m",
        "warning",
        "a broker group cannot write to its archive: rocketmq admin archive status shows the cause",
    ),
    (
        "RocketMQArchiveBehind",
        While(
            "max by (rocketmq_rs_group) (rocketmq_archive_behind_seconds{SELF} - rocketmq_archive_interval_seconds{SELF}) > 120",
        ),
        "10m",
        "critical",
        "a broker group's archive is behind, so a disaster would lose more than one interval",
    ),
    (
        "RocketMQArchiveGap",
        // Only the master has the series, so it pauses during a failover.
        While("max by (rocketmq_rs_group) (max_over_time(rocketmq_archive_gaps{SELF}[5m])) > 0"),
        "0m",
        "warning",
        "a broker group's archive lacks a part of its log, which no restore can bring back",
    ),
    (
        "RocketMQArchiveCheckFailing",
        While("max by (rocketmq_rs_group) (rocketmq_archive_check_failing{SELF}) == 1"),
        "5m",
        "critical",
        "a broker group has lost objects of its archive or cannot check it: rocketmq admin archive status shows the cause",
    ),
    (
        "RocketMQArchiveReadsFailing",
        While(
            "sum by (rocketmq_rs_group, reason) (rate(rocketmq_archive_read_failures_total{SELF}[5m])) > 0",
        ),
        "10m",
        "warning",
        "a broker cannot read retained messages from the archive, so their consumers wait",
    ),
    (
        "RocketMQArchiveMessagesSkipped",
        Counted("rocketmq_archive_read_skipped_messages_total", "1h", ""),
        "0m",
        "warning",
        "a consumer skipped retained messages that the archive lacks",
    ),
    (
        "RocketMQStandbyBehind",
        While("max by (rocketmq_rs_group) (rocketmq_standby_behind_seconds{SELF}) > 1200"),
        "5m",
        "warning",
        "a standby is more than 20 minutes behind its source",
    ),
    (
        "RocketMQRestoreFailing",
        While("max by (rocketmq_rs_group) (rocketmq_restore_failing{SELF}) == 1"),
        "5m",
        "warning",
        "a restore or a standby cannot go on: kubectl rmq status shows the cause",
    ),
    (
        "RocketMQMigrationFailing",
        While(
            "max by (rocketmq_rs_group) (rocketmq_migration_failing{SELF} + rocketmq_migration_stray_bytes{SELF}) > 0",
        ),
        "2m",
        "warning",
        "a broker group cannot go on with its migration, or its old master has taken messages since the \
             cut-over: kubectl rmq status shows which",
    ),
    (
        "RocketMQOrderedTopicClosed",
        While("max by (topic) (rocketmq_order_closed{SELF}) == 1"),
        "2m",
        "critical",
        "a topic that keeps its order refuses sends until its masters agree on its queues",
    ),
    (
        "RocketMQOrderedScalingLate",
        While("max by (topic) (rocketmq_order_changing{SELF}) == 1"),
        "1h",
        "warning",
        "a topic that keeps its order has been changing its queues for an hour",
    ),
];

impl Condition {
    /// A pod's series end and begin anew when its role label changes, so every expression looks past that label.
    /// A series that begins above zero has risen, although `increase` does not say so.
    fn expression(self) -> String {
        match self {
            While(expression) => expression.to_owned(),
            Pod(metric, test) => {
                format!("max without (rocketmq_rs_role) ({metric}{{SELF}}) {test}")
            }
            Counted(metric, time, over) => {
                let now = format!("max without (rocketmq_rs_role) ({metric}{{SELF}})");
                let before = format!("last_over_time({now}[5m:30s] offset {time}) or 0 * {now}");
                format!("{over}(increase({now}[{time}:30s]) > 0 or {now} - ({before})) > 0")
            }
            Stored(metric) => {
                // A new pod has another address and the same volume.
                let now = format!("max without (rocketmq_rs_role, instance) ({metric}{{SELF}})");
                let before = format!("last_over_time({now}[1d:1m] offset 1h) or 0 * {now}");
                format!("({now} > min_over_time({now}[1h:1m]) or {now} - ({before})) > 0")
            }
            NearLimit(points) => {
                let of_pod = |metric| {
                    format!(
                        "max without (rocketmq_rs_role, storage_type, storage_medium) ({metric}{{SELF}})"
                    )
                };
                let used = of_pod("rocketmq_storage_disk_used_percent");
                let limit = of_pod("rocketmq_storage_disk_limit_percent");
                format!(
                    "{used} > {limit} - {points} and ({used} > EXPANDS_AT or {used} >= {limit})"
                )
            }
            Expiring(end, lifetime, days) => {
                let (end, most) = (format!("{end}{{SELF}}"), days * DAY_SECONDS);
                let ahead = format!("clamp_max({lifetime}{{SELF}} / {LAST_PART}, {most})");
                format!("min({end} - {ahead}) - time() < 0")
            }
        }
    }
}

/// Where Prometheus finds the figures of every pod.
pub(super) fn pod_monitor(build: &Build<'_>, owner: &OwnerReference) -> Option<Object> {
    if !build.cluster.spec.monitoring.pod_monitor {
        return None;
    }
    let selector = BTreeMap::from([(LABEL_CLUSTER, build.names().cluster())]);
    let mut endpoint = json!({"path": "/metrics", "port": HTTP_PORT_NAME});
    if build.security().tls.metrics && build.stage().links >= LinkStage::Dial {
        endpoint["scheme"] = json!("https");
        endpoint["tlsConfig"] = json!({
            "ca": {"secret": {"key": CA_CERT, "name": build.names().ca_cert_secret()}},
            "serverName": build.names().peer_name(),
        });
    }
    let spec = json!({
        "podMetricsEndpoints": [endpoint],
        "podTargetLabels": [LABEL_CLUSTER, LABEL_GROUP, LABEL_ROLE],
        "selector": {"matchLabels": selector},
    });
    Some(object(build, Kind::PodMonitor, &spec, owner))
}

/// What a person must look at.
pub(super) fn rules(build: &Build<'_>, owner: &OwnerReference) -> Option<Object> {
    if !build.cluster.spec.monitoring.rules {
        return None;
    }
    let names = build.names();
    let own = format!(
        "namespace=\"{}\",rocketmq_rs_cluster=\"{}\"",
        names.namespace(),
        names.cluster()
    );
    let of_operator = format!(
        "cluster_namespace=\"{}\",cluster_name=\"{}\"",
        names.namespace(),
        names.cluster()
    );
    let runbooks = build
        .cluster
        .spec
        .monitoring
        .runbook_url
        .as_deref()
        .unwrap_or(RUNBOOKS);
    let candidates = crate::spec::ha_keys::candidates(&build.cluster.spec).to_string();
    let auto_expand = build.cluster.spec.brokers.storage.auto_expand.as_ref();
    let expands_at = auto_expand.map_or(0, |it| it.threshold_percent).to_string();
    let controllers = crate::spec::ha_keys::controllers(&build.cluster.spec);
    let with_quorum = |text: &str| {
        text.replace("CONTROLLERS", &controllers.to_string())
            .replace("MAJORITY", &(controllers / 2 + 1).to_string())
    };
    let rules: Vec<Value> = ALERTS
        .iter()
        .map(|(name, condition, time, severity, text)| {
            let expression = with_quorum(&condition.expression())
                .replace("AGREEING", AGREEING)
                .replace("SENDS", SENDS)
                .replace("EXPANDS_AT", &expands_at)
                .replace("CANDIDATES", &candidates);
            json!({
                "alert": name,
                "annotations": {
                    "runbook_url": format!("{runbooks}#{}", name.to_lowercase()),
                    "summary": format!("{}: {}", names.cluster(), with_quorum(text)),
                },
                "expr": expression.replace("SELF", &own).replace("OPERATOR", &of_operator),
                "for": time,
                // Aggregations drop these labels, and Alertmanager would merge the alerts of two clusters.
                "labels": {
                    "namespace": names.namespace(),
                    "rocketmq_rs_cluster": names.cluster(),
                    "severity": severity,
                },
            })
        })
        .collect();
    let spec = json!({"groups": [{"name": names.cluster(), "rules": rules}]});
    Some(object(build, Kind::PrometheusRule, &spec, owner))
}

fn object(build: &Build<'_>, kind: Kind, spec: &Value, owner: &OwnerReference) -> Object {
    let name = build.names().cluster().to_owned();
    let mut labels = build.cluster.spec.monitoring.labels.clone();
    labels.extend(build.cluster_labels());
    Object::custom(kind, &build.metadata(name, labels, owner), spec)
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_alert_has_a_runbook() {
        let page = include_str!("../../../docs/kubernetes/runbooks.md");
        for (name, ..) in super::ALERTS {
            assert!(page.contains(&format!("\n## {name}\n")), "{name}");
        }
    }
}
