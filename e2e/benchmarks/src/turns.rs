//! Runs a load on several contenders in turn, and reads the reports of the load generators.
//!
//! **Invariant:** a turn starts with no dirty pages of another contender, and only if the disk has room for it.

use crate::results::{Figure, Figures, Series};
use crate::{Options, backed};
use anyhow::Context as _;
use rmq_e2e::cluster::program;
use serde::{Deserialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::Duration;

const RESERVE_MIB: u64 = 4096;
/// What a run is assumed to write at most.
const MIB_PER_SECOND: u64 = 1024;
/// What the fastest loads add to the page cache.
const BACKED_MIB_PER_SECOND: f64 = 768.0;
/// A neighbour runs this much longer than the measured load, which takes a moment to connect.
const OVERLAP: Duration = Duration::from_millis(200);
/// The messages that loads of cached reads go through, again and again.
pub(crate) const CACHED_MESSAGES: u64 = 179_200;

/// The times of one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) warmup: Duration,
    pub(crate) duration: Duration,
}

impl Window {
    /// For a load that ends by itself.
    pub(crate) const UNTIL_DONE: Self = Self::without_warmup(Duration::from_mins(3));

    pub(crate) const fn without_warmup(duration: Duration) -> Self {
        Self {
            warmup: Duration::ZERO,
            duration,
        }
    }

    /// As options of `rocketmq bench`.
    pub(crate) fn arguments(self) -> [String; 2] {
        [
            format!("--warmup={}ms", self.warmup.as_millis()),
            format!("--duration={}ms", self.duration.as_millis()),
        ]
    }
}

/// How often and how long contenders run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turns {
    pub(crate) rounds: u32,
    pub(crate) window: Window,
}

impl Turns {
    /// Calls `run` for each name in each round. Who goes first changes from round to round.
    pub(crate) fn take(
        self,
        names: &[&'static str],
        mut run: impl FnMut(&str) -> anyhow::Result<Figures>,
    ) -> anyhow::Result<Vec<Series>> {
        let mut runs = vec![Vec::new(); names.len()];
        let seconds = (self.window.warmup + self.window.duration).as_secs();
        for round in 0..self.rounds as usize {
            for side in (0..names.len()).map(|turn| (round + turn) % names.len()) {
                require_space(seconds * MIB_PER_SECOND)?;
                rustix::fs::sync();
                runs[side].push(run(names[side]).context(names[side])?);
            }
        }
        Ok(names
            .iter()
            .zip(runs)
            .map(|(name, runs)| Series::new(name, runs))
            .collect())
    }

    /// The same with memory that is already backed.
    pub(crate) fn take_backed(
        self,
        names: &[&'static str],
        mut run: impl FnMut(&str) -> anyhow::Result<Figures>,
    ) -> anyhow::Result<Vec<Series>> {
        let seconds = (self.window.warmup + self.window.duration).as_secs_f64();
        self.take(names, |name| {
            let _backed = backed::memory((seconds * BACKED_MIB_PER_SECOND) as u64)?;
            run(name)
        })
    }
}

/// [`Turns::take_backed`] as the options say.
pub(crate) fn take_turns(
    names: &[&'static str],
    options: &Options,
    run: impl FnMut(&str) -> anyhow::Result<Figures>,
) -> anyhow::Result<Vec<Series>> {
    options.turns().take_backed(names, run)
}

/// Runs a load that takes `window`, and beside it a neighbour, which is given a window that outlasts it.
pub(crate) fn beside<T>(
    window: Window,
    load: impl FnOnce() -> anyhow::Result<T>,
    neighbour: impl FnOnce(Window) -> anyhow::Result<Report> + Send,
) -> anyhow::Result<(T, Report)> {
    let longer = Window::without_warmup(window.warmup + window.duration + OVERLAP);
    let (own, other) = std::thread::scope(|scope| {
        let neighbour = scope.spawn(move || neighbour(longer));
        (load(), neighbour.join())
    });
    Ok((own?, other.ok().context("the neighbour panicked")??))
}

/// How a load generator competes for the cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Priority {
    /// As the servers
    Equal,
    /// Only for a core that nothing else wants
    Idle,
}

/// Fails unless the temporary folder has room for this much, and a reserve.
pub(crate) fn require_space(mib: u64) -> anyhow::Result<()> {
    let folder = std::env::temp_dir();
    let volume = rustix::fs::statvfs(&folder)?;
    let (free, needed) = ((volume.f_bavail * volume.f_frsize) >> 20, mib + RESERVE_MIB);
    anyhow::ensure!(
        free >= needed,
        "{} has {free} MiB free and the next run needs {needed}; use fewer or shorter runs, or set TMPDIR",
        folder.display()
    );
    Ok(())
}

/// One run, as `rocketmq bench` reports it. The generators for Kafka and NATS report a part of it.
#[derive(Debug, Deserialize)]
pub(crate) struct Report {
    pub(crate) seconds: f64,
    pub(crate) messages: f64,
    /// Over the whole run.
    #[serde(default)]
    pub(crate) acknowledged: f64,
    requests: Option<f64>,
    stolen_cpu_percent: Option<f64>,
    latency_micros: Option<Latencies>,
    pub(crate) server: Option<ServerUse>,
    #[serde(default)]
    errors: BTreeMap<String, f64>,
    #[serde(default)]
    lost_connections: f64,
    #[serde(default)]
    unanswered: f64,
    /// Acknowledged messages that a consumer beside the producer did not get.
    #[serde(default)]
    pub(crate) unconsumed: u64,
}

#[derive(Debug, Deserialize)]
struct Latencies {
    p50: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ServerUse {
    pub(crate) pid: u32,
    pub(crate) cpu_micros_per_message: f64,
    pub(crate) rss_mib: f64,
}

impl Report {
    pub(crate) fn failures(&self) -> f64 {
        self.errors.values().sum::<f64>() + self.lost_connections + self.unanswered
    }

    /// One figure of a run in which no request may fail.
    pub(crate) fn figure(&self, figure: Figure) -> anyhow::Result<f64> {
        anyhow::ensure!(self.failures() < 1.0, "requests failed: {self:?}");
        self.figures()
            .remove(&figure)
            .with_context(|| format!("no {figure:?} in {self:?}"))
    }

    pub(crate) fn failures_with(&self, code: i32) -> f64 {
        self.errors.get(&code.to_string()).copied().unwrap_or(0.0)
    }

    pub(crate) fn figures(&self) -> Figures {
        let mut figures = Figures::from([
            (Figure::MessagesPerSecond, self.messages / self.seconds),
            (Figure::Failures, self.failures()),
        ]);
        if let Some(requests) = self.requests {
            figures.insert(Figure::RequestsPerSecond, requests / self.seconds);
        }
        if let Some(percent) = self.stolen_cpu_percent {
            figures.insert(Figure::StealPercent, percent);
        }
        // Without a message, the other figures are zeros that would pass for good results.
        if self.messages < 1.0 {
            return figures;
        }
        if let Some(latency) = &self.latency_micros {
            figures.insert(Figure::P50Micros, latency.p50);
            figures.insert(Figure::P99Micros, latency.p99);
            figures.insert(Figure::P999Micros, latency.p999);
            figures.insert(Figure::MaxMicros, latency.max);
        }
        if let Some(server) = &self.server {
            figures.insert(Figure::CpuMicrosPerMessage, server.cpu_micros_per_message);
            figures.insert(Figure::ResidentMib, server.rss_mib);
        }
        figures
    }
}

/// Runs `rocketmq bench ARGUMENTS` against a server.
pub(crate) fn bench_reports<T: DeserializeOwned>(
    address: &str,
    arguments: &[&str],
) -> anyhow::Result<T> {
    reports_at(Priority::Equal, address, arguments)
}

fn reports_at<T: DeserializeOwned>(
    priority: Priority,
    address: &str,
    arguments: &[&str],
) -> anyhow::Result<T> {
    let mut command = match priority {
        Priority::Equal => Command::new(program()?),
        Priority::Idle => {
            let mut chrt = Command::new("chrt");
            chrt.args(["--idle", "0"]).arg(program()?);
            chrt
        }
    };
    let output = command
        .args(["bench", "-o", "json"])
        .args(arguments)
        .arg(address)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start rocketmq bench")?;
    // It also ends with a failure when it has a report of failed requests.
    serde_json::from_slice(&output.stdout).with_context(|| {
        format!(
            "bench {} ended with {} and no report",
            arguments.join(" "),
            output.status
        )
    })
}

/// Runs `rocketmq bench LOAD` for the time of a window. Spaces separate the arguments in `load`.
pub(crate) fn bench(address: &str, load: &str, window: Window) -> anyhow::Result<Report> {
    bench_at(Priority::Equal, address, load, window)
}

/// The same at a chosen priority.
pub(crate) fn bench_at(
    priority: Priority,
    address: &str,
    load: &str,
    window: Window,
) -> anyhow::Result<Report> {
    let length = if load == "latency" {
        // This load takes a number of messages, and sends one every 5 ms.
        format!("--count={}", window.duration.as_millis() / 5 + 1)
    } else {
        window.arguments().join(" ")
    };
    let arguments: Vec<_> = load.split_whitespace().chain(length.split(' ')).collect();
    reports_at::<Vec<_>>(priority, address, &arguments)?
        .pop()
        .context("bench printed no report")
}

/// Stores messages of 1 KiB in the topic that the options of `bench pull` in `topic` describe.
pub(crate) fn fill(broker: &str, topic: &str, messages: u64) -> anyhow::Result<()> {
    // A record is up to a quarter larger than its body.
    require_space(messages / 800)?;
    let load = format!("pull -c1 --fill={messages} {topic}");
    bench(
        broker,
        &load,
        Window::without_warmup(Duration::from_millis(500)),
    )
    .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_in_which_every_request_failed_has_no_latency() {
        let text = r#"{"seconds":2,"messages":0,"errors":{"2":3},"unanswered":1,
            "latency_micros":{"p50":0,"p99":0,"p999":0,"max":0}}"#;
        let report: Report = serde_json::from_str(text).unwrap();
        let expected = [(Figure::MessagesPerSecond, 0.0), (Figure::Failures, 4.0)];
        assert_eq!(report.figures(), Figures::from(expected));
    }

    #[test]
    fn a_run_that_could_fill_the_disk_is_refused() {
        let error = require_space(1 << 60).unwrap_err();
        assert!(error.to_string().contains("TMPDIR"));
    }
}
