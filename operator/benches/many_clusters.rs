//! The operator as a process beside an API server in memory: how soon an edit of one of many clusters
//! is applied, and how much memory that needs.
//!
//!     cargo build --profile image --package rocketmq
//!     ROCKETMQ_BIN=$PWD/target/image/rocketmq cargo bench -p rmq-operator --example many_clusters -- 100 1000
//!
//! Each number is a count of clusters, and the last is compared with the first. A cluster has four groups whose
//! pods never start, so it is reconciled every 5 s and not every 30 s.
//! With the word `teams`, they count namespaces of 50 objects that share one cluster. Without arguments, both run.
//! Without `ROCKETMQ_BIN` it is `target/debug/rocketmq`.

#[path = "../src/run/tests/api_server.rs"]
#[expect(dead_code, reason = "tests use more of it")]
mod api_server;
#[path = "../src/run/tests/team_cluster.rs"]
mod team_cluster;

use anyhow::Context as _;
use api_server::{ApiServer, Request};
use axum::serve::ListenerExt as _;
use serde_json::json;
use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

const CLUSTERS: &str = "/apis/rocketmq.rs/v1alpha1/namespaces/mq/rocketmqclusters";
/// Edits of which the time to their application is measured.
const EDITS: usize = 600;
/// Every cluster is reconciled at least twice in this time.
const REST: Duration = Duration::from_secs(13);

fn main() -> anyhow::Result<()> {
    // `cargo bench` adds words of its own.
    let words = std::env::args().skip(1);
    let counts: Vec<usize> = words.filter_map(|word| word.parse().ok()).collect();
    let only_teams = std::env::args().any(|word| word == "teams");
    let or = |usual: [usize; 2]| {
        if counts.is_empty() {
            usual.to_vec()
        } else {
            counts.clone()
        }
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    if !only_teams {
        runtime.block_on(compare(&or([100, 1000])))?;
    }
    if only_teams || counts.is_empty() {
        let mut first = None;
        for count in or([20, 200]) {
            let limited =
                async { tokio::time::timeout(Duration::from_mins(15), measure_teams(count)).await };
            let figures = runtime.block_on(limited)??;
            let first = *first.get_or_insert(figures);
            let [time, cpu, memory] = [0, 1, 2].map(|at| figures[at] / first[at]);
            say(format_args!(
                "against the first: time {time:.1}, CPU {cpu:.1}, memory {memory:.1} times"
            ))?;
        }
    }
    Ok(())
}

/// The seconds and CPU seconds until all objects are Ready, and the memory at rest. The cluster's status is fixed.
async fn measure_teams(count: usize) -> anyhow::Result<[f64; 3]> {
    let (server, mut waiting) = (ApiServer::new(), Vec::new());
    let teams: Vec<_> = (0..count).map(|number| format!("t{number}")).collect();
    let grant = |team| json!({"namespaces": [team], "prefix": format!("{team}-"), "quota": {"topics": 30, "connections": 100}});
    let _master = team_cluster::start(&server, &teams.iter().map(grant).collect()).await?;
    for (team, next) in teams.iter().zip(teams.iter().cycle().skip(1)) {
        let permissions = json!([{"topics": [format!("{team}-*")], "actions": ["Sub"]}]);
        for number in 0..50 {
            let (kind, spec) = match number {
                0..5 => ("users", json!({"permissions": permissions})),
                5..10 => (
                    "aclpolicies",
                    json!({"user": format!("{next}-0"), "permissions": permissions}),
                ),
                10..20 => ("consumergroups", json!({})),
                _ => ("topics", json!({})),
            };
            let object = format!("{team}/{kind}/{team}-{number}");
            team_cluster::declare(&server, &object, spec);
            waiting.push(team_cluster::at(&object));
        }
    }
    let flag = format!("--team-namespaces={}", teams.join(","));
    let (operator, begun) = (Operator::start(&server, &[flag]).await?, Instant::now());
    for path in waiting {
        while server.get(&path).unwrap_or_default()["status"]["conditions"][0]["status"] != "True" {
            sleep(Duration::from_millis(20)).await;
        }
    }
    let (took, cpu) = (begun.elapsed().as_secs_f64(), operator.cpu_seconds()?);
    say(format_args!(
        "{count} teams: Ready after {took:.1} s and {cpu:.1} s of CPU"
    ))?;
    at_rest(&server).await;
    let before = server.writes().len();
    // Each object is due once a minute.
    sleep(Duration::from_secs(75)).await;
    let (writes, memory) = (server.writes().len() - before, operator.memory_mib()?);
    say(format_args!("at rest: {writes} writes, {memory} MiB"))?;
    Ok([took, cpu, memory as f64])
}

struct Measured {
    edit_p99: Duration,
    memory_mib: u64,
}

async fn compare(counts: &[usize]) -> anyhow::Result<()> {
    let idle = Operator::start(&ApiServer::new(), &[]).await?;
    sleep(Duration::from_secs(5)).await;
    say(format_args!("idle: {} MiB", idle.memory_mib()?))?;
    drop(idle);
    let mut all = Vec::new();
    for count in counts {
        let measured = tokio::time::timeout(Duration::from_mins(6), measure(*count)).await;
        all.push(measured.with_context(|| format!("{count} clusters took too long"))??);
    }
    if let [first, .., last] = &all[..] {
        let time = last.edit_p99.div_duration_f64(first.edit_p99);
        let memory = last.memory_mib as f64 / first.memory_mib as f64;
        say(format_args!(
            "last against first: edit p99 {time:.2} times, memory {memory:.2} times"
        ))?;
    }
    Ok(())
}

async fn measure(count: usize) -> anyhow::Result<Measured> {
    let server = ApiServer::new();
    let version = version().await?;
    for number in 0..count {
        server.put(&format!("{CLUSTERS}/c{number}"), cluster(&version));
    }
    let operator = Operator::start(&server, &[]).await?;
    let begun = Instant::now();
    let took = (at_rest(&server).await - begun).as_secs_f64();
    let objects = server.objects().len();
    say(format_args!(
        "{count} clusters: {objects} objects after {took:.1} s"
    ))?;

    let mut times = Vec::new();
    let (begun, reconciles) = (Instant::now(), operator.reconciles().await?);
    for edit in 0..EDITS {
        times.push(applied_after(&server, edit % count, edit).await);
        // Spreads the edits over several rounds of periodic reconciles.
        sleep(Duration::from_millis(40)).await;
    }
    let rate = (operator.reconciles().await? - reconciles) / begun.elapsed().as_secs_f64();
    times.sort();
    let at = |permille: usize| times[(times.len() - 1) * permille / 1000];
    say(format_args!(
        "from an edit to its application: p50 {:.1?}, p99 {:.1?}, at {rate:.0} reconciles/s",
        at(500),
        at(990)
    ))?;

    at_rest(&server).await;
    let before = server.writes().len();
    let reconciles = operator.reconciles().await?;
    sleep(REST).await;
    let reconciles = operator.reconciles().await? - reconciles;
    let writes = server.writes().split_off(before);
    say(format_args!(
        "writes in {reconciles} reconciles at rest: {}",
        writes.len()
    ))?;
    for path in writes.iter().collect::<std::collections::BTreeSet<_>>() {
        say(format_args!("  {path}"))?;
    }
    let memory_mib = operator.memory_mib()?;
    say(format_args!("memory: {memory_mib} MiB"))?;
    Ok(Measured {
        edit_p99: at(990),
        memory_mib,
    })
}

fn binary() -> String {
    let built = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/debug/rocketmq");
    std::env::var("ROCKETMQ_BIN").unwrap_or_else(|_| built.to_owned())
}

/// The binary's own version, because an operator builds no cluster of a later one.
async fn version() -> anyhow::Result<String> {
    let output = Command::new(binary()).arg("--version").output().await?;
    let line = String::from_utf8(output.stdout)?;
    let version = line.split_whitespace().nth(1);
    Ok(version.context("--version names no version")?.to_owned())
}

fn cluster(version: &str) -> serde_json::Value {
    // Nobody answers there, and nothing leaves this computer to find out.
    json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster",
        "spec": {
            "version": version,
            "nameServer": {"externalRef": ["127.0.0.1:1"]},
            "brokers": {"groups": 4, "replicasPerGroup": 0},
        },
    })
}

/// Waits until nothing was written for 5 s, and returns the time of the last write.
async fn at_rest(server: &ApiServer) -> Instant {
    let (mut count, mut written_at) = (0, Instant::now());
    while written_at.elapsed() < Duration::from_secs(5) {
        let now = server.writes().len();
        if now != count {
            (count, written_at) = (now, Instant::now());
        }
        sleep(Duration::from_millis(500)).await;
    }
    written_at
}

/// Edits a cluster and waits until the file of its first group says the same.
async fn applied_after(server: &ApiServer, number: usize, value: usize) -> Duration {
    let spec = json!({"brokers": {"config": {"maxHashSlotNum": (value + 1000).to_string()}}});
    let line = format!("maxHashSlotNum={}", value + 1000);
    let map = format!("/api/v1/namespaces/mq/configmaps/c{number}-broker-0");
    let begun = Instant::now();
    server.put(&format!("{CLUSTERS}/c{number}"), json!({"spec": spec}));
    loop {
        let found = server.get(&map).unwrap_or_default();
        if found["data"].to_string().contains(&line) {
            return begun.elapsed();
        }
        sleep(Duration::from_millis(1)).await;
    }
}

/// `rocketmq operator`, and the server that it speaks to. Both end with this value.
struct Operator {
    process: Child,
    page: String,
    _folder: tempfile::TempDir,
    _server: tokio::task::JoinSet<()>,
}

impl Operator {
    async fn start(server: &ApiServer, flags: &[String]) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        // As a real API server does. Otherwise a watch event can wait 40 ms for the last one's acknowledgement.
        let listener = listener.tap_io(|stream| drop(stream.set_nodelay(true)));
        let served = server.clone();
        let router = axum::Router::new().fallback(async move |request| {
            let request = read(request).await;
            served.handle(&request)
        });
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(async move {
            let _ = axum::serve(listener, router).await;
        });
        let folder = tempfile::tempdir()?;
        let config = folder.path().join("config");
        let text = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "c",
            "clusters": [{"name": "c", "cluster": {"server": format!("http://{address}")}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "users": [{"name": "u", "user": {}}],
        });
        std::fs::write(&config, text.to_string())?;
        // Free a moment ago, and asked for again at once.
        let page = TcpListener::bind("127.0.0.1:0")
            .await?
            .local_addr()?
            .to_string();
        let process = Command::new(binary())
            .args([
                "operator",
                "--no-lease",
                "--watch-namespaces",
                "mq",
                "--http",
                &page,
            ])
            .args(flags)
            .env("KUBECONFIG", &config)
            .env("RUST_LOG", "error")
            .stderr(Stdio::inherit())
            .kill_on_drop(true)
            .spawn()
            .context("build it first: cargo build -p rocketmq")?;
        Ok(Self {
            process,
            page,
            _folder: folder,
            _server: tasks,
        })
    }

    fn cpu_seconds(&self) -> anyhow::Result<f64> {
        let id = self.process.id().context("the operator ended")?;
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat"))?;
        let ticks = stat.split(' ').skip(13).take(2).map(str::parse::<f64>);
        Ok(ticks.sum::<Result<f64, _>>()? / 100.0)
    }

    fn memory_mib(&self) -> anyhow::Result<u64> {
        let id = self.process.id().context("the operator ended")?;
        let status = std::fs::read_to_string(format!("/proc/{id}/status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let size = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
        Ok(size.context("no VmRSS")?.div_ceil(1024))
    }

    /// Reconciles of clusters so far.
    async fn reconciles(&self) -> anyhow::Result<f64> {
        let mut stream = TcpStream::connect(&self.page).await?;
        let request = "GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
        stream.write_all(request.as_bytes()).await?;
        let mut text = String::new();
        stream.read_to_string(&mut text).await?;
        let name = "rocketmq_operator_reconcile_seconds_count{kind=\"RocketMQCluster\"} ";
        let count = text.lines().find_map(|line| line.strip_prefix(name));
        Ok(count.context("the metrics count no reconciles")?.parse()?)
    }
}

async fn read(request: axum::extract::Request) -> Request {
    let (head, body) = request.into_parts();
    let bytes = axum::body::to_bytes(body, 16 << 20)
        .await
        .unwrap_or_default();
    let kind = head
        .headers
        .get("content-type")
        .and_then(|kind| kind.to_str().ok());
    Request {
        applies: kind.is_some_and(|kind| kind.contains("apply")),
        method: head.method,
        path: head.uri.path().to_owned(),
        query: head.uri.query().unwrap_or_default().to_owned(),
        body: serde_json::from_slice(&bytes).unwrap_or_default(),
    }
}

fn say(line: std::fmt::Arguments<'_>) -> anyhow::Result<()> {
    writeln!(std::io::stdout().lock(), "{line}")?;
    Ok(())
}
