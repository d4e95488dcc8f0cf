//! Edits that come faster than they can be carried out.
//!
//! **Invariant:** whatever was asked for in between, the manifest that stands in the end is carried
//! out, nothing is lost, and no operator fell.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::operator;
use super::replicas::{Group, SPEC};
use rmq_testing::Chance;
use serde_json::Value;
use std::time::{Duration, Instant};

/// How long edits are made, unless `E2E_EDITS_SECONDS` says otherwise; the design speaks of two hours.
const EDITED_SECONDS: u64 = 60;
/// Chooses them, unless `E2E_EDITS_SEED` does.
const SEED: u64 = 668;
/// Longest time between two of them.
const PAUSE_MILLIS: u64 = 4000;
/// From the last one to rest.
const SETTLED: Duration = Duration::from_mins(6);

/// Some are refused: alone, or after others.
const EDITS: &[&str] = &[
    r#"{"brokers":{"config":{"fileReservedTime":"17"}}}"#,
    r#"{"brokers":{"config":{"serverSelectorThreads":"2"}}}"#,
    r#"{"brokers":{"config":{"serverSelectorThreads":null}}}"#,
    r#"{"brokers":{"groups":2}}"#,
    r#"{"brokers":{"groups":1}}"#,
    r#"{"brokers":{"groups":-1}}"#,
    r#"{"brokers":{"replicasPerGroup":0}}"#,
    r#"{"brokers":{"replicasPerGroup":1}}"#,
    r#"{"brokers":{"replication":{"minInSync":2}}}"#,
    r#"{"brokers":{"replication":{"minInSync":1}}}"#,
    r#"{"nameServer":{"replicas":2}}"#,
    r#"{"nameServer":{"replicas":1}}"#,
    r#"{"controller":{"resources":{"requests":{"cpu":"51m"}}}}"#,
    r#"{"image":{"tag":"not-there","pullPolicy":"Never"}}"#,
    r#"{"image":null}"#,
    r#"{"version":"0.0.9"}"#,
    concat!(r#"{"version":""#, env!("CARGO_PKG_VERSION"), r#""}"#),
    r#"{"proxy":{"replicas":1}}"#,
    r#"{"proxy":null}"#,
    r#"{"operation":{"paused":true}}"#,
    r#"{"operation":{"paused":false}}"#,
    r#"{"operation":{"hibernated":true}}"#,
    r#"{"operation":{"hibernated":false}}"#,
];

pub(super) fn check(kube: &KubeCluster) -> Found {
    let group = Group::up_as(kube, "edits", (SPEC, "2/2"))?;
    let cluster = &group.cluster;
    cluster.admin(&["topic", "create", "t", "--cluster", "edits"])?;
    cluster.send_and_count("t", 10, 10)?;
    let spec = cluster.object()?["spec"].take();
    let before = operators(kube)?;
    let seconds = std::env::var("E2E_EDITS_SECONDS").ok();
    let seconds = seconds.and_then(|text| text.parse().ok());
    let limit = Duration::from_secs(seconds.unwrap_or(EDITED_SECONDS));
    let seed = std::env::var("E2E_EDITS_SEED").map_or(Ok(SEED), |text| text.parse())?;
    let mut chance = Chance(seed);
    let (mut taken, mut refused) = (0, 0);
    let started = Instant::now();
    while started.elapsed() < limit {
        let edit = chance.pick(EDITS);
        match cluster.patch(&format!("{{\"spec\":{edit}}}")) {
            Ok(()) => taken += 1,
            Err(_) => refused += 1,
        }
        kube.progress.say(edit);
        let pause = chance.below(PAUSE_MILLIS);
        std::thread::park_timeout(Duration::from_millis(pause));
    }
    cluster.replace_spec(&spec)?;
    let ended = Instant::now();
    cluster.until_ready(SETTLED)?;
    let settled = ended.elapsed().as_secs_f64();
    group.until_in_sync("2/2")?;
    cluster.send_and_count("t", 5, 15)?;
    let after = operators(kube)?;
    anyhow::ensure!(after == before, "an operator fell: {before:?}, {after:?}");
    Ok(format!(
        "({taken} edits, {refused} refused ones, at rest {settled:.1} s after the last)"
    ))
}

/// The operators with how often each was started again.
fn operators(kube: &KubeCluster) -> anyhow::Result<Vec<(String, u64)>> {
    let pods = operator::pods(kube)?;
    let one = |pod: &Value| {
        let restarts = pod["status"]["containerStatuses"][0]["restartCount"].as_u64();
        let name = pod["metadata"]["name"].as_str()?;
        Some((name.to_owned(), restarts?))
    };
    let mut seen: Vec<_> = pods.iter().filter_map(one).collect();
    seen.sort();
    anyhow::ensure!(!seen.is_empty(), "no operator runs");
    Ok(seen)
}
