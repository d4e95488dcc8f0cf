//! Judges a row against its goals, and prints it. Pure.
//!
//! **Invariant:** a figure that was not measured is absent, and a goal for it counts as missed.

use crate::results::{Figure, Figures, PACE_MIN, Row, Series, number};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;

impl Figure {
    /// A goal for the ratio of this figure: a lower limit for a rate of work, otherwise an upper limit.
    pub(crate) const fn goal(self, limit: f64) -> Goal {
        Goal {
            figure: self,
            limit,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Goal {
    pub(crate) figure: Figure,
    limit: f64,
}

impl Row {
    /// One figure of a reference and of what is measured against it.
    pub(crate) fn pair(name: &str, goal: Goal, sides: [(&str, &[f64]); 2]) -> Self {
        let series = sides.map(|(name, values)| Series::single(name, goal.figure, values));
        let mut row = Self::new(name, series.into());
        row.compare(sides[1].0, sides[0].0, &[goal]);
        row
    }

    /// As [`Self::compare`], for contenders that `--systems` may have left out.
    pub(crate) fn compare_if_run(&mut self, of: &str, to: &str, goals: &[Goal]) {
        self.require_no_failures(of);
        if self.of(of).and(self.of(to)).is_some() {
            self.compare(of, to, goals);
        }
    }

    /// Divides one contender's figures by another's and checks the goals. The first must have no failures.
    pub(crate) fn compare(&mut self, of: &str, to: &str, goals: &[Goal]) {
        for &Goal { figure, limit } in goals {
            let ratio = self.ratio(of, to, figure).unwrap_or(f64::NAN);
            let is_met = match figure {
                Figure::MessagesPerSecond | Figure::MibPerSecond | Figure::TopicsPerSecond => {
                    ratio >= limit
                }
                _ => ratio <= limit,
            };
            if !is_met {
                let title = figure.title();
                self.missed.push(format!(
                    "{title} of {of} / {to} is {ratio:.2}, goal {limit:.2}"
                ));
            }
        }
        self.require_no_failures(of);
        self.compared.push([of, to].map(String::from));
    }

    pub(crate) fn require_no_failures(&mut self, name: &str) {
        let goal = format!("{name} had failures");
        if self.value(name, Figure::Failures) > Some(0.0) && !self.missed.contains(&goal) {
            self.missed.push(goal);
        }
    }

    /// Checks that a contender kept up with a fixed rate of requests.
    pub(crate) fn require_pace(&mut self, name: &str, rate: f64) {
        if self.value(name, Figure::RequestsPerSecond) < Some(rate * PACE_MIN) {
            self.missed
                .push(format!("{name} fell behind {rate:.0} requests/s"));
        }
    }

    fn figures(&self) -> BTreeSet<Figure> {
        let runs = self.series.iter().flat_map(|it| &it.runs);
        runs.flat_map(Figures::keys).copied().collect()
    }

    /// The line of `-o json`.
    pub(crate) fn to_json(&self) -> Value {
        let each = |value: &dyn Fn(Figure) -> Option<f64>| -> Figures {
            let figures = self.figures().into_iter();
            figures.filter_map(|it| Some((it, value(it)?))).collect()
        };
        let series = self.series.iter().map(|it| {
            let summary = each(&|figure| it.value(figure));
            json!({"name": it.name, "summary": summary, "runs": it.runs})
        });
        let ratios = self.compared.iter().map(|[of, to]| {
            let figures = each(&|figure| self.ratio(of, to, figure));
            json!({"of": of, "to": to, "figures": figures})
        });
        let (series, ratios): (Value, Value) = (series.collect(), ratios.collect());
        json!({"name": self.name, "series": series, "ratios": ratios, "notes": self.notes, "missed": self.missed})
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{:26}", self.name, "")?;
        let names = self.series.iter().map(|it| it.name.clone());
        for name in names.chain(self.compared.iter().map(|it| it.join(" / "))) {
            write!(f, " {name:>24}")?;
        }
        for figure in self.figures() {
            write!(f, "\n  {:24}", figure.title())?;
            let values = self.series.iter().map(|it| it.cell(figure));
            let pairs = self.compared.iter();
            for cell in values.chain(pairs.map(|[of, to]| self.ratio(of, to, figure).map(number))) {
                write!(f, " {:>24}", cell.as_deref().unwrap_or("-"))?;
            }
        }
        writeln!(f)?;
        for line in &self.notes {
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
    use crate::results::{JAVA, OURS};

    /// Our runs beside a single Java run with the value 10.
    fn row(figure: Figure, ours: &[f64], goals: &[Goal]) -> Row {
        let mut row = Row::new(
            "load",
            vec![
                Series::single(OURS, figure, ours),
                Series::single(JAVA, figure, &[10.0]),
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
        let row = row(Figure::P99Micros, &[9.0, 1.0, 4.0, 6.0], &[]);
        let table = row.to_string();
        let words: Vec<_> = table.split_whitespace().collect();
        assert_eq!(
            words.join(" "),
            "load ours Java ours / Java p99, µs 5.00 (1.00–9.00) 10.0 0.50"
        );
        let json = row.to_json();
        assert_eq!(json["series"][1]["summary"]["p99_micros"], 10.0);
        assert_eq!(json["ratios"][0]["figures"]["p99_micros"], 0.5);
    }
}
