//! Runs `rocketmq bench`, and reads the reports of all load generators.
//!
//! **Invariant:** every system gets its load from the same binary, which is ours.

use crate::host::require_space;
use crate::results::{Figure, Figures};
use anyhow::Context as _;
use rmq_e2e::cluster::program;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::Duration;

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
}

/// One run, as `rocketmq bench` reports it. The official clients report a part of it.
#[derive(Debug, Deserialize)]
pub(crate) struct Report {
    pub(crate) seconds: f64,
    pub(crate) messages: f64,
    /// With those of the warm-up, if the run had one.
    acknowledged: Option<f64>,
    stolen_cpu_percent: Option<f64>,
    latency_micros: Option<Latencies>,
    /// Until the acknowledgement, where `latency_micros` is until a consumer has the message.
    send_micros: Option<Latencies>,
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
    pub(crate) cpu_micros_per_message: f64,
}

impl Report {
    /// From the first request to the last.
    pub(crate) fn all_messages(&self) -> f64 {
        self.acknowledged.unwrap_or(self.messages)
    }

    pub(crate) fn failures(&self) -> f64 {
        self.errors.values().sum::<f64>() + self.lost_connections + self.unanswered
    }

    pub(crate) fn figures(&self) -> Figures {
        let mut figures = Figures::from([
            (Figure::MessagesPerSecond, self.messages / self.seconds),
            (Figure::Failures, self.failures()),
        ]);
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
        if let Some(latency) = &self.send_micros {
            figures.insert(Figure::SendP50Micros, latency.p50);
            figures.insert(Figure::SendP99Micros, latency.p99);
        }
        figures
    }
}

/// Runs `rocketmq bench LOAD` against a server for the time of a window. Spaces separate the arguments in `load`.
pub(crate) fn bench(address: &str, load: &str, window: Window) -> anyhow::Result<Report> {
    let output = Command::new(program()?)
        .args(["bench", "-o", "json"])
        .args(load.split_whitespace())
        .arg(format!("--warmup={}ms", window.warmup.as_millis()))
        .arg(format!("--duration={}ms", window.duration.as_millis()))
        .arg(address)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start rocketmq bench")?;
    // It also ends with a failure when it has a report of failed requests.
    let reports: Option<Vec<Report>> = serde_json::from_slice(&output.stdout).ok();
    let report = reports.and_then(|mut all| all.pop());
    report.with_context(|| format!("bench {load} ended with {} and no report", output.status))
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
}
