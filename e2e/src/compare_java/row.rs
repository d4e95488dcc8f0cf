//! The result of one row: medians for each server, ratios between them, and the goals that were missed. Pure.
//!
//! **Invariant:** a figure that was not measured is absent, and a goal for it counts as missed.

use super::alone::median;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(super) const OURS: &str = "ours";
pub(super) const JAVA: &str = "Java";
/// A server that responds to less than this share of a fixed rate has fallen behind.
pub(super) const PACE_MIN: f64 = 0.95;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Figure {
    MessagesPerSecond,
    RequestsPerSecond,
    P50Micros,
    P99Micros,
    P999Micros,
    MaxMicros,
    CpuMicrosPerMessage,
    ResidentMib,
    Failures,
    /// Time that the hypervisor took, in percent of a core. It inflates tail latencies.
    StealPercent,
    ConsumedPerSecond,
    DiskMibPerSecond,
    FloodPerSecond,
    ClientMicrosPerMessage,
    /// What JIT compilers still use, in percent of a core.
    CompilerPercent,
    AnonymousMib,
}

impl Figure {
    fn title(self) -> &'static str {
        match self {
            Self::MessagesPerSecond => "messages/s",
            Self::RequestsPerSecond => "requests/s",
            Self::P50Micros => "p50 µs",
            Self::P99Micros => "p99 µs",
            Self::P999Micros => "p99.9 µs",
            Self::MaxMicros => "max µs",
            Self::CpuMicrosPerMessage => "CPU µs/msg",
            Self::ResidentMib => "RSS MiB",
            Self::Failures => "failures",
            Self::StealPercent => "steal %",
            Self::ConsumedPerSecond => "consumed/s",
            Self::DiskMibPerSecond => "disk MiB/s",
            Self::FloodPerSecond => "flood/s",
            Self::ClientMicrosPerMessage => "client µs",
            Self::CompilerPercent => "JIT %",
            Self::AnonymousMib => "anon MiB",
        }
    }

    /// The median, except where it would hide a single bad run.
    fn summarize(self, runs: &[Figures]) -> f64 {
        let values = runs.iter().filter_map(|run| run.get(&self).copied());
        match self {
            Self::Failures => values.sum(),
            Self::MaxMicros => values.fold(0.0, f64::max),
            _ => median(&values.collect::<Vec<_>>()),
        }
    }

    /// A goal for the ratio of this figure: a lower limit for the message rate, otherwise an upper limit.
    pub(super) const fn goal(self, limit: f64) -> Goal {
        Goal {
            figure: self,
            limit,
        }
    }
}

pub(super) type Figures = BTreeMap<Figure, f64>;

#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    pub(super) figure: Figure,
    limit: f64,
}

/// All runs of one contender.
#[derive(Debug, Serialize)]
pub(super) struct Series {
    pub(super) name: &'static str,
    pub(super) summary: Figures,
    pub(super) runs: Vec<Figures>,
}

impl Series {
    pub(super) fn new(name: &'static str, runs: Vec<Figures>) -> Self {
        let figures = runs.iter().flat_map(Figures::keys);
        let summary = figures.map(|it| (*it, it.summarize(&runs))).collect();
        Self {
            name,
            summary,
            runs,
        }
    }
}

#[derive(Debug, Serialize)]
struct Ratios {
    of: &'static str,
    to: &'static str,
    figures: Figures,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) series: Vec<Series>,
    ratios: Vec<Ratios>,
    pub(super) notes: Vec<String>,
    pub(super) missed: Vec<String>,
    error: Option<String>,
}

impl Row {
    pub(super) fn new(name: &str, series: Vec<Series>) -> Self {
        Self {
            name: name.to_owned(),
            series,
            ..Self::default()
        }
    }

    pub(super) fn failed(name: &str, error: &anyhow::Error) -> Self {
        Self {
            name: name.to_owned(),
            missed: vec!["not measured".to_owned()],
            error: Some(format!("{error:#}")),
            ..Self::default()
        }
    }

    fn summary(&self, name: &str) -> Option<&Figures> {
        Some(&self.series.iter().find(|it| it.name == name)?.summary)
    }

    pub(super) fn value(&self, name: &str, figure: Figure) -> Option<f64> {
        self.summary(name)?.get(&figure).copied()
    }

    /// Divides one contender's figures by another's and checks the goals. The first must have no failures.
    pub(super) fn compare(&mut self, of: &'static str, to: &'static str, goals: &[Goal]) {
        let own = self.summary(of).into_iter().flatten();
        let figures: Figures = own
            .filter_map(|(figure, value)| Some((*figure, value / self.value(to, *figure)?)))
            .filter(|(_, ratio)| ratio.is_finite())
            .collect();
        for &Goal { figure, limit } in goals {
            let ratio = figures.get(&figure).copied().unwrap_or(f64::NAN);
            let is_met = if figure == Figure::MessagesPerSecond {
                ratio >= limit
            } else {
                ratio <= limit
            };
            if !is_met {
                let title = figure.title();
                self.missed.push(format!(
                    "{title} of {of} / {to} is {ratio:.2}, goal {limit}"
                ));
            }
        }
        self.require_no_failures(of);
        self.ratios.push(Ratios { of, to, figures });
    }

    pub(super) fn require_no_failures(&mut self, name: &str) {
        let goal = format!("{name}: requests failed");
        if self.value(name, Figure::Failures) > Some(0.0) && !self.missed.contains(&goal) {
            self.missed.push(goal);
        }
    }

    /// Checks that a contender kept up with a fixed rate of requests.
    pub(super) fn require_pace(&mut self, name: &str, rate: f64) {
        if self.value(name, Figure::RequestsPerSecond) < Some(rate * PACE_MIN) {
            self.missed
                .push(format!("{name} fell behind {rate:.0} requests/s"));
        }
    }
}

/// At least three significant digits for values from 1 up.
pub(super) fn number(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    format!("{value:.decimals$}")
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.name)?;
        let columns: BTreeSet<_> = self
            .series
            .iter()
            .flat_map(|it| it.summary.keys())
            .collect();
        if !columns.is_empty() {
            write!(f, "{:28}", "")?;
            for column in &columns {
                write!(f, "{:>11}", column.title())?;
            }
            writeln!(f)?;
        }
        let values = self
            .series
            .iter()
            .map(|it| (it.name.to_owned(), &it.summary));
        let ratios = self
            .ratios
            .iter()
            .map(|it| (format!("{} / {}", it.of, it.to), &it.figures));
        for (name, figures) in values.chain(ratios) {
            write!(f, "  {name:26}")?;
            for column in &columns {
                let cell = figures.get(*column).copied().map(number);
                write!(f, "{:>11}", cell.as_deref().unwrap_or("-"))?;
            }
            writeln!(f)?;
        }
        for line in self.notes.iter().chain(&self.error) {
            writeln!(f, "  {line}")?;
        }
        self.missed
            .iter()
            .try_for_each(|goal| writeln!(f, "  MISSED: {goal}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Our runs beside a single Java run with the value 10.
    fn row(figure: Figure, ours: &[f64], goals: &[Goal]) -> Row {
        let runs = |values: &[f64]| {
            values
                .iter()
                .map(|value| Figures::from([(figure, *value)]))
                .collect()
        };
        let mut row = Row::new(
            "load",
            vec![
                Series::new(OURS, runs(ours)),
                Series::new(JAVA, runs(&[10.0])),
            ],
        );
        row.compare(OURS, JAVA, goals);
        row
    }

    fn is_ahead(figure: Figure, ours: &[f64]) -> bool {
        row(figure, ours, &[figure.goal(1.0)]).missed.is_empty()
    }

    #[test]
    fn more_is_better_for_the_rate_and_less_for_everything_else() {
        assert!(is_ahead(Figure::MessagesPerSecond, &[11.0]));
        assert!(!is_ahead(Figure::MessagesPerSecond, &[9.0]));
        assert!(is_ahead(Figure::CpuMicrosPerMessage, &[9.0]));
        assert!(!is_ahead(Figure::CpuMicrosPerMessage, &[11.0]));
    }

    #[test]
    fn one_bad_run_counts_for_stalls_and_failures_but_not_for_percentiles() {
        assert!(is_ahead(Figure::P999Micros, &[5.0, 90.0, 7.0]));
        assert!(!is_ahead(Figure::MaxMicros, &[5.0, 90.0, 7.0]));
        assert!(!is_ahead(Figure::Failures, &[0.0, 1.0, 0.0]));
    }

    #[test]
    fn a_goal_without_a_measurement_is_missed() {
        let row = row(Figure::P50Micros, &[1.0], &[Figure::P99Micros.goal(1.0)]);
        assert_eq!(row.missed.len(), 1);
    }

    #[test]
    fn a_server_that_falls_behind_a_fixed_rate_misses_the_row() {
        let mut row = row(Figure::RequestsPerSecond, &[99.0], &[]);
        row.require_pace(OURS, 100.0);
        row.require_pace(OURS, 120.0);
        assert_eq!(row.missed, ["ours fell behind 120 requests/s"]);
    }

    #[test]
    fn the_table_and_json_show_values_and_ratios() {
        let row = row(Figure::P99Micros, &[5.0], &[]);
        let table = row.to_string();
        let words: Vec<_> = table.split_whitespace().collect();
        assert_eq!(
            words.join(" "),
            "load p99 µs ours 5.00 Java 10.0 ours / Java 0.50"
        );
        let json = serde_json::to_value(&row).unwrap();
        assert_eq!(json["series"][1]["summary"]["p99_micros"], 10.0);
        assert_eq!(json["ratios"][0]["figures"]["p99_micros"], 0.5);
    }
}
