//! The results file. `cargo xtask` compiles this module too, to generate tables and charts from it.
//!
//! **Invariant:** it holds the values of every run and how they were measured, but no date, path or verdict.

use crate::ratio::{Interval, Ratio, median};
use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

/// The committed file, from the root of the workspace.
pub(crate) const FILE: &str = "e2e/benchmarks/results.json";
pub(crate) const OURS: &str = "ours";
/// A second copy of ours.
pub(crate) const ITSELF: &str = "itself";
pub(crate) const RELEASE: &str = "release";
pub(crate) const FLOOR: &str = "floor";
pub(crate) const JAVA: &str = "Java";
pub(crate) const KAFKA: &str = "Kafka";
pub(crate) const NATS: &str = "NATS JetStream";
/// The row of the official clients at full speed.
pub(crate) const HIGHEST: &str = "highest rate";
/// A server that responds to less than this share of a fixed rate has fallen behind.
pub(crate) const PACE_MIN: f64 = 0.95;

/// By the name of the scenario.
pub(crate) type Results = BTreeMap<String, Measured>;

/// A file that does not exist has no results.
pub(crate) fn read(path: &Path) -> anyhow::Result<Results> {
    if !path.exists() {
        return Ok(Results::new());
    }
    serde_json::from_slice(&std::fs::read(path)?)
        .with_context(|| format!("{} does not hold results; name a new file", path.display()))
}

/// The part of a scenario's name before the colon.
pub(crate) fn family(name: &str) -> &str {
    name.split_once(':').map_or(name, |(family, _)| family)
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Measured {
    pub(crate) method: Method,
    pub(crate) rows: Vec<Row>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Method {
    pub(crate) host: String,
    pub(crate) is_release: bool,
    pub(crate) runs: u32,
    /// The length of a run, unless it lasts until its work is done.
    pub(crate) seconds: Option<f64>,
    /// The other options that were given and that change what is measured.
    pub(crate) options: Vec<String>,
}

/// Several contenders under one load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    /// The messages a second that each contender was offered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate: Option<u32>,
    /// Whether the contenders took turns, so that the runs with one index are of one round.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_paired: bool,
    pub(crate) series: Vec<Series>,
    pub(crate) notes: Vec<String>,
    /// The pairs of contenders whose ratios are printed.
    #[serde(skip)]
    pub(crate) compared: Vec<[String; 2]>,
    #[serde(skip)]
    pub(crate) missed: Vec<String>,
    /// The goals whose limit lies within the interval.
    #[serde(skip)]
    pub(crate) undecided: Vec<String>,
}

impl Row {
    pub(crate) fn new(name: &str, series: Vec<Series>) -> Self {
        Self {
            name: name.to_owned(),
            series,
            ..Self::default()
        }
    }

    pub(crate) fn of(&self, name: &str) -> Option<&Series> {
        self.series.iter().find(|it| it.name == name)
    }

    pub(crate) fn value(&self, name: &str, figure: Figure) -> Option<f64> {
        self.of(name)?.value(figure)
    }

    /// The median of the rounds' ratios, or without rounds the ratio of the two values.
    pub(crate) fn ratio(&self, of: &str, to: &str, figure: Figure) -> Option<f64> {
        if self.is_paired {
            return Some(self.by_round(of, to, figure)?.median);
        }
        let ratio = self.value(of, figure)? / self.value(to, figure)?;
        ratio.is_finite().then_some(ratio)
    }

    /// The 95% confidence interval of that ratio, which takes at least six rounds.
    pub(crate) fn interval(&self, of: &str, to: &str, figure: Figure) -> Option<Interval> {
        self.by_round(of, to, figure)
            .filter(|_| self.is_paired)?
            .interval
    }

    fn by_round(&self, of: &str, to: &str, figure: Figure) -> Option<Ratio> {
        let rounds = self.of(of)?.runs.iter().zip(&self.of(to)?.runs);
        Ratio::of(rounds.filter_map(|(of, to)| Some(of.get(&figure)? / to.get(&figure)?)))
    }

    /// The ratio, and in brackets its interval.
    pub(crate) fn ratio_cell(&self, of: &str, to: &str, figure: Figure) -> Option<String> {
        let ratio = self.ratio(of, to, figure)?;
        Some(match self.interval(of, to, figure) {
            // With two decimals, it would read as zero.
            _ if ratio > 0.0 && ratio < 0.005 => "below 0.01".to_owned(),
            Some(Interval { low, high }) => {
                format!("{} [{}–{}]", number(ratio), number(low), number(high))
            }
            None => number(ratio),
        })
    }

    /// Whether a contender kept up with the rate, if there is one, and nothing failed.
    pub(crate) fn is_sustained(&self, name: &str) -> bool {
        let value = |figure| self.value(name, figure).unwrap_or(0.0);
        let least = f64::from(self.rate.unwrap_or(0)) * PACE_MIN;
        value(Figure::MessagesPerSecond) >= least && value(Figure::Failures) < 1.0
    }
}

/// All runs of one contender.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Series {
    pub(crate) name: String,
    pub(crate) runs: Vec<Figures>,
}

impl Series {
    /// Drops what JSON cannot hold, and digits that are only noise.
    pub(crate) fn new(name: &str, mut runs: Vec<Figures>) -> Self {
        for run in &mut runs {
            run.retain(|_, value| {
                *value = (*value * 1000.0).round() / 1000.0;
                value.is_finite()
            });
        }
        Self {
            name: name.to_owned(),
            runs,
        }
    }

    /// Runs that have one figure each.
    #[cfg(test)]
    pub(crate) fn single(name: &str, figure: Figure, values: &[f64]) -> Self {
        Self::new(
            name,
            values.iter().map(|it| [(figure, *it)].into()).collect(),
        )
    }

    pub(crate) fn values(&self, figure: Figure) -> Vec<f64> {
        self.runs
            .iter()
            .filter_map(|run| run.get(&figure).copied())
            .collect()
    }

    /// The median, except where it would hide a single bad run.
    pub(crate) fn value(&self, figure: Figure) -> Option<f64> {
        let values = self.values(figure);
        let most = values.iter().copied().reduce(f64::max)?;
        Some(match figure {
            Figure::Failures => values.iter().sum(),
            Figure::MaxMicros => most,
            _ => median(values)?,
        })
    }

    /// The value, and the range of the runs if they differ.
    pub(crate) fn cell(&self, figure: Figure) -> Option<String> {
        let value = number(self.value(figure)?);
        let values = self.values(figure).into_iter();
        let least = number(values.clone().reduce(f64::min)?);
        let most = number(values.reduce(f64::max)?);
        Some(if least == most {
            value
        } else {
            format!("{value} ({least}–{most})")
        })
    }
}

/// What one run measured.
pub(crate) type Figures = BTreeMap<Figure, f64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Figure {
    MessagesPerSecond,
    RequestsPerSecond,
    P50Micros,
    P99Micros,
    P999Micros,
    MaxMicros,
    /// Until the acknowledgement, where the other latencies are end to end.
    SendP50Micros,
    SendP99Micros,
    CpuMicrosPerMessage,
    /// The part of it that the master uses.
    MasterMicrosPerMessage,
    ResidentMib,
    Failures,
    /// Time that the hypervisor took, in percent of a core. It inflates tail latencies.
    StealPercent,
    ConsumedPerSecond,
    DiskMibPerSecond,
    ClientMicrosPerMessage,
    /// What JIT compilers still use, in percent of a core.
    CompilerPercent,
    AnonymousMib,
    CorePercent,
    WakeUpsPerMessage,
    WakeUpsPerSecond,
    CallsPerMessage,
    CallsPerSecond,
    FlushesPerMessage,
    Millis,
    PauseMillis,
    /// The pause of a producer that asks for the route after every failure.
    ProbePauseMillis,
    CpuMillis,
    GapMillis,
    FailedSends,
    Kib,
    MibPerSecond,
}

impl Figure {
    /// More is better only for a rate of work.
    pub(crate) fn is_worse(self, value: f64, than: f64) -> bool {
        match self {
            Self::MessagesPerSecond | Self::ConsumedPerSecond | Self::MibPerSecond => value < than,
            _ => value > than,
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::MessagesPerSecond => "messages/s",
            Self::RequestsPerSecond => "requests/s",
            Self::P50Micros => "p50, µs",
            Self::P99Micros => "p99, µs",
            Self::P999Micros => "p99.9, µs",
            Self::MaxMicros => "max, µs",
            Self::CpuMicrosPerMessage => "CPU, µs a message",
            Self::MasterMicrosPerMessage => "the master's part, µs",
            Self::SendP50Micros => "p50 of sends, µs",
            Self::SendP99Micros => "p99 of sends, µs",
            Self::ResidentMib => "resident memory, MiB",
            Self::Failures => "failures",
            Self::StealPercent => "steal %",
            Self::ConsumedPerSecond => "consumed/s",
            Self::DiskMibPerSecond => "disk MiB/s",
            Self::ClientMicrosPerMessage => "client µs",
            Self::CompilerPercent => "JIT %",
            Self::AnonymousMib => "anonymous memory, MiB",
            Self::CorePercent => "CPU, % of a core",
            Self::WakeUpsPerMessage => "wake-ups a message",
            Self::WakeUpsPerSecond => "wake-ups/s",
            Self::CallsPerMessage => "system calls a message",
            Self::CallsPerSecond => "system calls/s",
            Self::FlushesPerMessage => "flushes a message",
            Self::Millis => "time, ms",
            Self::PauseMillis => "pause of sends, ms",
            Self::ProbePauseMillis => "pause of the probe, ms",
            Self::CpuMillis => "CPU, ms",
            Self::GapMillis => "consumer gap, ms",
            Self::FailedSends => "failed sends",
            Self::Kib => "KiB",
            Self::MibPerSecond => "MiB/s",
        }
    }
}

/// At least three significant digits for values from 1 up, and commas between thousands.
pub(crate) fn number(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    match value.round() as u64 {
        _ if value == 0.0 => "0".to_owned(),
        ..1000 => format!("{value:.decimals$}"),
        whole @ 1000..1_000_000 => format!("{},{:03}", whole / 1000, whole % 1000),
        _ => format!("{:.2} million", value / 1e6),
    }
}
