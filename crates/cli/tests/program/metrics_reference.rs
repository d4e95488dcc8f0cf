//! Generates and checks `docs/reference/metrics.md`.
//!
//! Types, labels and help texts are scraped from running servers. The tables below supply only what
//! a scrape cannot show, and the sources are searched for metric names so that none is left out.

use crate::cluster::FREE;
use crate::program::{Running, assert_reference_is_current, get, run, write};
use rmq_testing::blocking::eventually;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

const HEAD: &str = "\
<!-- Generated from running servers: cargo xtask generate -->
# Metrics

Every metric of the [broker](#broker), [NameServer](#nameserver), [controller](#controller), [proxy](#proxy) and
[operator](#operator). Each process serves them in the Prometheus text format at `/metrics`, on port 5557 in Kubernetes.
[Monitoring](../kubernetes/monitoring.md) describes scraping and the alert rules.

A metric with labels has no series until there is something to report. A histogram is served as `_bucket` (with the
label `le`), `_sum` and `_count` series.
";

/// Title, name prefix and introduction. A metric belongs to the longest prefix that matches.
const SECTIONS: [(&str, &[&str], &str); 6] = [
    (
        "Every process",
        &[
            "process_",
            "rocketmq_build_info",
            "rocketmq_oneway_",
            "rocketmq_open_files_",
            "rocketmq_ready",
            "rocketmq_tls_",
        ],
        "`process_resident_memory_bytes` and `process_threads` are available only on Linux. The labels of\n\
         `rocketmq_oneway_refused_total` are explained under [one-way requests](../internals/client-requests.md#refused-one-way-requests).",
    ),
    (
        "Broker",
        &["rocketmq_"],
        "Every series also has the labels `cluster`, `node_type` and `node_id`, and those set in `metricsLabel`.\n\
         The `rocketmq_replication_` metrics exist only in controller mode. Some metrics are served under two names,\n\
         with and without a unit suffix, because dashboards for Apache RocketMQ use both.",
    ),
    (
        "NameServer",
        &["rocketmq_namesrv_"],
        "Each NameServer reports its own route table.",
    ),
    (
        "Controller",
        &["rocketmq_controller_"],
        "Each controller reports its own copy of the replicated state.",
    ),
    (
        "Proxy",
        &["rocketmq_proxy_"],
        "A broker started with `--enable-proxy` serves these metrics together with its own.",
    ),
    (
        "Operator",
        &["rocketmq_operator_"],
        "Labels contain no names of objects, except those of clusters.",
    ),
];

/// Labels that the introductions mention once instead of in every row.
const COMMON_LABELS: [&str; 4] = ["cluster", "node_type", "node_id", "le"];

const GROUP_LABELS: &str = "consumer_group topic is_retry is_system";
const TIMER_LABELS: &str = "storage_type storage_medium topic";
const CREATE_LABELS: &str = "invocation_status is_system";

/// Name, type and labels of the metrics that may have no series in the scrape. A series that does
/// appear must agree. The operator is not scraped, because it needs a Kubernetes API server.
#[rustfmt::skip]
const DECLARED: &[(&str, &str, &str)] = &[
    ("process_resident_memory_bytes", "gauge", ""),
    ("process_threads", "gauge", ""),
    ("rocketmq_archive_behind_bytes", "gauge", ""),
    ("rocketmq_archive_behind_seconds", "gauge", ""),
    ("rocketmq_archive_check_failing", "gauge", ""),
    ("rocketmq_archive_checked_timestamp_seconds", "gauge", ""),
    ("rocketmq_archive_compacted_bytes", "gauge", ""),
    ("rocketmq_archive_compaction_behind_bytes", "gauge", ""),
    ("rocketmq_archive_failing", "gauge", ""),
    ("rocketmq_archive_failures_total", "counter", "reason"),
    ("rocketmq_archive_gaps", "gauge", ""),
    ("rocketmq_archive_interval_seconds", "gauge", ""),
    ("rocketmq_archive_read_cache_bytes", "gauge", ""),
    ("rocketmq_archive_read_failures_total", "counter", "reason"),
    ("rocketmq_archive_read_fetched_bytes_total", "counter", ""),
    ("rocketmq_archive_read_messages_total", "counter", ""),
    ("rocketmq_archive_read_requests_total", "counter", ""),
    ("rocketmq_archive_read_skipped_messages_total", "counter", ""),
    ("rocketmq_archive_read_waiting_requests", "gauge", ""),
    ("rocketmq_archive_requests_total", "counter", "operation"),
    ("rocketmq_archive_sealed", "gauge", ""),
    ("rocketmq_archive_source_needed", "gauge", ""),
    ("rocketmq_archive_stored_bytes", "gauge", ""),
    ("rocketmq_archive_topic_bytes", "gauge", "topic"),
    ("rocketmq_archive_uploaded_bytes_total", "counter", ""),
    ("rocketmq_archive_uploading", "gauge", ""),
    ("rocketmq_archive_window_end_timestamp_seconds", "gauge", ""),
    ("rocketmq_archive_window_start_timestamp_seconds", "gauge", ""),
    ("rocketmq_consumer_connections", "gauge", "consumer_group language version consume_mode protocol_type is_system"),
    ("rocketmq_consumer_dead_letters", "gauge", "consumer_group state"),
    ("rocketmq_consumer_group_create_execution_time", "histogram", CREATE_LABELS),
    ("rocketmq_consumer_inflight_messages", "gauge", GROUP_LABELS),
    ("rocketmq_consumer_lag_latency", "gauge", GROUP_LABELS),
    ("rocketmq_consumer_lag_messages", "gauge", GROUP_LABELS),
    ("rocketmq_consumer_last_loss_timestamp_seconds", "gauge", "consumer_group topic cause"),
    ("rocketmq_consumer_lost_messages", "gauge", "consumer_group topic cause"),
    ("rocketmq_consumer_queueing_latency", "gauge", GROUP_LABELS),
    ("rocketmq_consumer_ready_messages", "gauge", GROUP_LABELS),
    ("rocketmq_consumer_time_to_loss_seconds", "gauge", "consumer_group topic"),
    ("rocketmq_delay_message_latency", "histogram", TIMER_LABELS),
    ("rocketmq_lite_clients", "gauge", "consumer_group topic"),
    ("rocketmq_lite_subscriptions", "gauge", "consumer_group topic"),
    ("rocketmq_lite_subscriptions_refused_total", "counter", "consumer_group topic"),
    ("rocketmq_lite_topics", "gauge", "topic"),
    ("rocketmq_lite_topics_expired_total", "counter", "topic"),
    ("rocketmq_messages_out_total", "counter", GROUP_LABELS),
    ("rocketmq_metrics_merged_series", "gauge", "metric"),
    ("rocketmq_migration_behind_bytes", "gauge", ""),
    ("rocketmq_migration_failing", "gauge", ""),
    ("rocketmq_migration_phase", "gauge", "phase"),
    ("rocketmq_migration_stray_bytes", "gauge", ""),
    ("rocketmq_oneway_refused_total", "counter", "client request_code cause"),
    ("rocketmq_operator_drift_corrections_total", "counter", "kind"),
    ("rocketmq_operator_failovers_total", "counter", "planned"),
    ("rocketmq_operator_group_events_total", "counter", "reason"),
    ("rocketmq_operator_leader", "gauge", ""),
    ("rocketmq_operator_object_lost", "gauge", "cluster_name cluster_namespace"),
    ("rocketmq_operator_queue_depth", "gauge", "kind"),
    ("rocketmq_operator_reconcile_errors_total", "counter", "kind reason"),
    ("rocketmq_operator_reconcile_seconds", "histogram", "kind"),
    ("rocketmq_operator_reconciles_running", "gauge", "kind"),
    ("rocketmq_operator_writes_total", "counter", "kind"),
    ("rocketmq_pop_revive_lag", "gauge", "queue_id"),
    ("rocketmq_pop_revive_retry_messages_total", "counter", "put_status consumer_group topic"),
    ("rocketmq_producer_connections", "gauge", "language version protocol_type"),
    ("rocketmq_proxy_certificate_end_timestamp_seconds", "gauge", ""),
    ("rocketmq_proxy_certificate_lifetime_seconds", "gauge", ""),
    ("rocketmq_order_changing", "gauge", "topic"),
    ("rocketmq_order_closed", "gauge", "topic"),
    ("rocketmq_order_list_version", "gauge", "topic"),
    ("rocketmq_quota_limit", "gauge", "kind name limit"),
    ("rocketmq_quota_refused_total", "counter", "kind name limit"),
    ("rocketmq_quota_throttled_seconds_total", "counter", "kind name limit"),
    ("rocketmq_quota_used", "gauge", "kind name limit"),
    ("rocketmq_replication_lag_bytes", "gauge", "broker_id in_sync"),
    ("rocketmq_restore_done_bytes", "gauge", ""),
    ("rocketmq_restore_failing", "gauge", ""),
    ("rocketmq_restore_failures_total", "counter", "reason"),
    ("rocketmq_restore_planned_bytes", "gauge", ""),
    ("rocketmq_send_to_dlq_messages_total", "counter", "consumer_group topic is_system"),
    ("rocketmq_standby_behind_seconds", "gauge", ""),
    ("rocketmq_state_bytes", "gauge", "kind pool user"),
    ("rocketmq_state_refused_total", "counter", "kind pool user"),
    ("rocketmq_throughput_out_total", "counter", GROUP_LABELS),
    ("rocketmq_half_messages", "gauge", "topic"),
    ("rocketmq_commit_messages_total", "counter", "topic"),
    ("rocketmq_rollback_messages_total", "counter", "topic"),
    ("rocketmq_finish_message_latency", "histogram", "topic"),
    ("rocketmq_transaction_checks_total", "counter", "topic"),
    ("rocketmq_transactions_abandoned_total", "counter", "topic"),
    ("rocketmq_timer_dequeue_total", "counter", TIMER_LABELS),
    ("rocketmq_timer_enqueue_total", "counter", TIMER_LABELS),
    ("rocketmq_timing_messages", "gauge", TIMER_LABELS),
    ("rocketmq_tls_certificate_expiry_timestamp_seconds", "gauge", "certificate"),
    ("rocketmq_tls_certificate_lifetime_seconds", "gauge", "certificate"),
    ("rocketmq_tls_handshake_failures_total", "counter", ""),
    ("rocketmq_tls_reload_failing", "gauge", ""),
    ("rocketmq_topic_create_execution_time", "histogram", CREATE_LABELS),
    ("rocketmq_topic_oldest_message_timestamp_seconds", "gauge", "topic"),
    ("rocketmq_topic_retention_seconds", "gauge", "topic"),
];

#[derive(Debug, Default)]
struct Metric {
    kind: String,
    help: Option<String>,
    /// Separated by spaces; `None` until a series has been seen.
    labels: Option<String>,
}

type Metrics = BTreeMap<String, Metric>;

/// Starts one server of each kind and a replica, sends and pulls messages, and scrapes the servers.
fn scrape() -> Metrics {
    let folder = tempfile::tempdir().unwrap();
    let start = |role: &str, name: &str, own: &[&str]| {
        let data = folder.path().join(name).display().to_string();
        let common = ["--listen", FREE, "--http", FREE, "--ready-line", "--data"];
        let mut running = Running::start(&[&[role], &common[..], &[&data], own].concat());
        let ready = running.json();
        let field = |name: &str| ready[name].as_str().unwrap().to_owned();
        (running, field("address"), field("health"))
    };
    let (_namesrv, names, namesrv_http) = start("namesrv", "namesrv", &[]);
    let (_controller, controllers, controller_http) = start("controller", "controller", &[]);
    let ports = "grpcServerPort: 0\nremotingListenPort: 0\n";
    let ports = write(folder.path(), "proxy.yaml", ports);
    let member = [
        "-n",
        &names,
        "--controllers",
        &controllers,
        "--advertise=127.0.0.1",
    ];
    let with_proxy = [&member[..], &["--enable-proxy", "--proxy-config", &ports]].concat();
    let (mut master, broker, broker_http) = start("broker", "master", &with_proxy);
    let line = master.said("serving gRPC clients");
    let proxy = format!("127.0.0.1:{}", line.trim().rsplit_once(':').unwrap().1);
    let (mut replica, _, _) = start("broker", "replica", &member);
    replica.said("connected to the master");

    // Traffic gives most metrics a series. A command may fail until the routes are complete.
    for command in [
        format!("admin -n {names} topic create orders -q 1"),
        format!("admin -n {names} group create billing"),
        format!("admin -n {names} send orders hello"),
        format!("admin -n {names} consume orders -g billing --from first --max 1"),
        format!("bench grpc -d 1ms --warmup 0s --broker {broker} {proxy}"),
    ] {
        let args: Vec<&str> = command.split(' ').collect();
        eventually(&command, || run(&args).status.success());
    }

    let mut metrics = Metrics::new();
    for http in [namesrv_http, controller_http, broker_http] {
        parse(&get(&http, "/metrics").unwrap().1, &mut metrics);
    }
    metrics
}

fn parse(text: &str, metrics: &mut Metrics) {
    let mut family = "";
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, help) = rest.split_once(' ').unwrap();
            metrics.entry(name.to_owned()).or_default().help = Some(help.to_owned());
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').unwrap();
            kind.clone_into(&mut metrics.entry(name.to_owned()).or_default().kind);
            family = name;
        } else {
            assert!(line.starts_with(family), "{line} has no # TYPE line");
            let pairs = line.split(['{', ',']).skip(1);
            let labels: Vec<&str> = pairs
                .filter_map(|pair| Some(pair.split_once("=\"")?.0))
                .filter(|label| !COMMON_LABELS.contains(label))
                .collect();
            let labels = labels.join(" ");
            let known = &mut metrics.get_mut(family).unwrap().labels;
            assert_eq!(
                known.get_or_insert_with(|| labels.clone()),
                &labels,
                "{line}"
            );
        }
    }
}

fn add_declared(metrics: &mut Metrics) {
    for &(name, kind, labels) in DECLARED {
        metrics.entry(name.to_owned()).or_insert_with(|| Metric {
            kind: kind.to_owned(),
            ..Metric::default()
        });
        for name in [
            name.to_owned(),
            format!("{name}_milliseconds"),
            format!("{name}_seconds"),
        ] {
            if let Some(metric) = metrics.get_mut(&name) {
                let found = metric.labels.get_or_insert_with(|| labels.to_owned());
                let found = (metric.kind.as_str(), found.as_str());
                assert_eq!(found, (kind, labels), "correct {name} in DECLARED");
            }
        }
    }
}

/// Takes the help texts of the metrics that were not scraped from the sources, where each follows its name.
fn add_descriptions(metrics: &mut Metrics) {
    for file in [
        "broker/proxy/src/tls.rs",
        "broker/src/admin/retention.rs",
        "broker/src/archive/checking.rs",
        "broker/src/archive/read/mod.rs",
        "broker/src/archive/report.rs",
        "broker/src/migrate/cutover/requests.rs",
        "broker/src/order/mod.rs",
        "broker/src/quota/usage.rs",
        "crates/cli/src/observe/process.rs",
        "crates/net/src/tls/server.rs",
        "operator/src/runtime/metrics.rs",
    ] {
        let source = production_code(&Path::new(ROOT).join(file));
        let literals: Vec<&str> = source.split('"').skip(1).step_by(2).collect();
        for pair in literals.windows(2) {
            if let Some(metric) = metrics.get_mut(pair[0]) {
                let words = pair[1].split_whitespace().filter(|word| *word != "\\");
                let help = words.collect::<Vec<_>>().join(" ");
                let help = format!("{}.", help.trim_end_matches('.'));
                metric.help.get_or_insert(help);
            }
        }
    }
}

/// The text of a source file without its inline tests.
fn production_code(file: &Path) -> String {
    let mut text = std::fs::read_to_string(file).unwrap();
    text.truncate(text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len()));
    text
}

/// Collects the metric names that start a string literal, outside tests.
fn names_in_sources(path: &Path, names: &mut BTreeSet<String>) {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    if stem.ends_with("tests") || stem == "benches" {
        return;
    }
    if path.is_dir() {
        for entry in std::fs::read_dir(path).unwrap() {
            names_in_sources(&entry.unwrap().path(), names);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let code = production_code(path);
        let is_name = |letter: &char| letter.is_ascii_alphanumeric() || *letter == '_';
        for rest in code.split('"').skip(1) {
            if rest.starts_with("rocketmq_") || rest.starts_with("process_") {
                names.insert(rest.chars().take_while(is_name).collect());
            }
        }
    }
}

fn assert_complete(metrics: &Metrics) {
    let mut names = BTreeSet::new();
    for folder in [
        "broker",
        "controller",
        "operator",
        "crates/cli",
        "crates/net",
    ] {
        names_in_sources(&Path::new(ROOT).join(folder), &mut names);
    }
    // A label, not a metric.
    names.remove("rocketmq_rs_cluster");
    for name in &names {
        let is_listed = metrics.contains_key(name);
        assert!(is_listed, "{name} is in no scrape: add it to DECLARED");
    }
    for (name, ..) in DECLARED {
        let exists = names.contains(*name);
        assert!(exists, "{name} is in no source: remove it from DECLARED");
    }
}

fn section_of(name: &str) -> &'static str {
    let prefixes = SECTIONS
        .iter()
        .flat_map(|(title, prefixes, _)| prefixes.iter().map(move |prefix| (*prefix, *title)));
    let matching = prefixes.filter(|(prefix, _)| name.starts_with(prefix));
    let longest = matching.max_by_key(|(prefix, _)| prefix.len());
    longest
        .unwrap_or_else(|| panic!("{name} fits no section"))
        .1
}

fn render(metrics: &Metrics) -> String {
    let mut text = HEAD.to_owned();
    for (title, _, introduction) in SECTIONS {
        let columns = "| Metric | Type | Labels | Meaning |\n|---|---|---|---|";
        writeln!(text, "\n## {title}\n\n{introduction}\n\n{columns}").unwrap();
        for (name, metric) in metrics.iter().filter(|(name, _)| section_of(name) == title) {
            let Some(labels) = &metric.labels else {
                panic!("{name} has no series: add its labels to DECLARED");
            };
            let Some(help) = &metric.help else {
                panic!("{name} has no help text: add its file to add_descriptions");
            };
            let labels = labels.split_whitespace().map(|label| format!("`{label}`"));
            let labels = labels.collect::<Vec<_>>().join(", ");
            writeln!(text, "| `{name}` | {} | {labels} | {help} |", metric.kind).unwrap();
        }
    }
    text
}

#[test]
fn the_metrics_reference_lists_every_metric_as_it_is_served() {
    let mut metrics = scrape();
    add_declared(&mut metrics);
    add_descriptions(&mut metrics);
    assert_complete(&metrics);
    let text = render(&metrics);
    assert_reference_is_current("metrics.md", &text);
}
