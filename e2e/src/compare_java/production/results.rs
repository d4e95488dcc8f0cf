//! What was measured of each system, and the rows and goals that follow from it. Pure.
//!
//! **Invariant:** a system that failed or was not run is named in a note. In the production set-up, the goals against
//! it count as missed.

use super::super::row::{Figure, Figures, Goal, JAVA, OURS, PACE_MIN, Row, Series};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "snake_case")]
pub(super) enum System {
    Ours,
    Java,
    Kafka,
    Nats,
}

impl System {
    pub(super) const ALL: [Self; 4] = [Self::Ours, Self::Java, Self::Kafka, Self::Nats];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Ours => OURS,
            Self::Java => JAVA,
            Self::Kafka => "Kafka",
            Self::Nats => "NATS JetStream",
        }
    }

    fn goals_at_the_highest_rate(self) -> Vec<Goal> {
        vec![Figure::MessagesPerSecond.goal(if self == Self::Java { 3.0 } else { 1.0 })]
    }

    fn goals_at_an_equal_rate(self) -> Vec<Goal> {
        vec![
            Figure::CpuMicrosPerMessage.goal(if self == Self::Java { 0.125 } else { 0.5 }),
            Figure::P99Micros.goal(1.0),
            Figure::P999Micros.goal(1.0),
        ]
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Measured {
    pub(super) highest: Vec<Figures>,
    /// Runs by rate.
    pub(super) fixed: BTreeMap<u32, Vec<Figures>>,
    /// Of a master, from the start of the load to its end. Kafka and NATS are not asked.
    pub(super) elections: Option<i32>,
    pub(super) throttled_periods: u64,
    pub(super) notes: Vec<String>,
    pub(super) failure: Option<String>,
}

impl Measured {
    pub(super) fn highest_rate(&self) -> Option<f64> {
        summary(&self.highest).remove(&Figure::MessagesPerSecond)
    }

    /// The summary of the runs at a rate, if the system kept up with it and no send failed.
    pub(super) fn sustained(&self, rate: u32) -> Option<Figures> {
        let figures = summary(self.fixed.get(&rate)?);
        let kept_up = *figures.get(&Figure::MessagesPerSecond)? >= f64::from(rate) * PACE_MIN;
        (kept_up && figures.get(&Figure::Failures) <= Some(&0.0)).then_some(figures)
    }
}

fn summary(runs: &[Figures]) -> Figures {
    Series::new("", runs.to_vec()).summary
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Results(pub(super) BTreeMap<System, Measured>);

impl Results {
    /// A row for each fixed rate, and one for the highest. Under limits, only our own health is a goal.
    pub(super) fn rows(&self, name: &str, rates: &[u32], is_limited: bool) -> Vec<Row> {
        let goals = |goals: fn(System) -> Vec<Goal>| (!is_limited).then_some(goals);
        let equal = self.equal_rate(rates);
        let mut rows = Vec::new();
        for &rate in rates {
            let share = equal.and_then(|(it, share)| (it == rate).then_some(share));
            let mut row = self.row(
                &format!("{name}: {rate} messages/s"),
                |it| it.fixed.get(&rate),
                share.and(goals(System::goals_at_an_equal_rate)),
            );
            if let Some(share) = share {
                let percent = share * 100.0;
                row.notes.push(format!(
                    "the equal rate: {percent:.0}% of the slowest system's highest rate"
                ));
                if self
                    .0
                    .get(&System::Ours)
                    .and_then(|it| it.sustained(rate))
                    .is_none()
                {
                    row.missed.push(format!("{OURS} did not sustain the rate"));
                }
            }
            rows.extend((share.is_some() || !row.series.is_empty()).then_some(row));
        }
        let mut highest = self.row(
            &format!("{name}: highest rate"),
            |it| Some(&it.highest).filter(|runs| !runs.is_empty()),
            goals(System::goals_at_the_highest_rate),
        );
        self.add_health(&mut highest, is_limited);
        rows.push(highest);
        rows
    }

    /// The rate nearest to half of the slowest system's highest rate, and its share of that.
    fn equal_rate(&self, rates: &[u32]) -> Option<(u32, f64)> {
        let working = self.0.values().filter(|it| it.failure.is_none());
        let slowest = working
            .filter_map(Measured::highest_rate)
            .reduce(f64::min)?;
        let shares = rates.iter().map(|it| (*it, f64::from(*it) / slowest));
        shares.min_by(|a, b| (a.1 - 0.5).abs().total_cmp(&(b.1 - 0.5).abs()))
    }

    fn row(
        &self,
        name: &str,
        runs: impl Fn(&Measured) -> Option<&Vec<Figures>>,
        goals: Option<fn(System) -> Vec<Goal>>,
    ) -> Row {
        let systems = self.0.iter();
        let series =
            systems.filter_map(|(system, it)| Some(Series::new(system.name(), runs(it)?.clone())));
        let mut row = Row::new(name, series.collect());
        let has = |system| self.0.get(&system).and_then(&runs).is_some();
        for peer in System::ALL.into_iter().skip(1) {
            if goals.is_some() || (has(System::Ours) && has(peer)) {
                row.compare(
                    OURS,
                    peer.name(),
                    &goals.map(|of| of(peer)).unwrap_or_default(),
                );
            }
        }
        row.require_no_failures(OURS);
        row
    }

    fn add_health(&self, row: &mut Row, is_limited: bool) {
        for system in System::ALL {
            let mut note = |text: &str| row.notes.push(format!("{}: {text}", system.name()));
            let Some(measured) = self.0.get(&system) else {
                note("not run");
                continue;
            };
            for text in &measured.notes {
                note(text);
            }
            if let Some(failure) = &measured.failure {
                note(&format!("failed: {failure}"));
            } else if is_limited {
                note(&format!(
                    "throttled in {} periods of 100 ms",
                    measured.throttled_periods
                ));
            }
            if let Some(elections) = measured.elections {
                note(&format!("{elections} elections of a master"));
            }
        }
        match self
            .0
            .get(&System::Ours)
            .map(|it| (it.elections, it.throttled_periods))
        {
            Some((Some(0), 0)) if is_limited => {
                row.missed.push(format!(
                    "{OURS} was never throttled, so the absence of elections shows nothing"
                ));
            }
            Some((Some(0), _)) => {}
            Some((Some(_), _)) => row
                .missed
                .push(format!("{OURS} elected a master under load")),
            _ => row.missed.push(format!("{OURS} did not run to the end")),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const RATES: [u32; 3] = [5000, 10_000, 20_000];

    /// A system with this highest rate, and this cost and latency at every rate below it.
    pub(in super::super) fn measured(highest: f64, cost: f64) -> Measured {
        let run = |rate| {
            let costs = [
                Figure::CpuMicrosPerMessage,
                Figure::P99Micros,
                Figure::P999Micros,
            ];
            let mut figures = Figures::from(costs.map(|figure| (figure, cost)));
            figures.insert(Figure::MessagesPerSecond, rate);
            vec![figures]
        };
        let rates = RATES.into_iter().filter(|rate| f64::from(*rate) < highest);
        Measured {
            highest: run(highest),
            fixed: rates.map(|rate| (rate, run(f64::from(rate)))).collect(),
            elections: Some(0),
            throttled_periods: 9,
            ..Measured::default()
        }
    }

    fn leading() -> Results {
        Results(BTreeMap::from([
            (System::Ours, measured(60_000.0, 10.0)),
            (System::Java, measured(19_000.0, 80.0)),
            (System::Kafka, measured(40_000.0, 20.0)),
            (System::Nats, measured(30_000.0, 20.0)),
        ]))
    }

    fn missed(results: &Results, is_limited: bool) -> Vec<String> {
        let rows = results.rows("set-up", &RATES, is_limited).into_iter();
        rows.flat_map(|row| row.missed).collect()
    }

    #[test]
    fn goals_are_judged_at_the_rate_nearest_to_half_of_the_slowest_system() {
        let mut results = leading();
        assert_eq!(missed(&results, false), [""; 0]);
        results.0.insert(System::Java, measured(19_000.0, 70.0));
        let rows = results.rows("set-up", &RATES, false);
        let counts: Vec<_> = rows.iter().map(|row| row.missed.len()).collect();
        assert_eq!(counts, [0, 1, 0, 0]);
        assert!(rows[1].notes[0].contains("53%"));
    }

    #[test]
    fn a_peer_that_cannot_run_is_named_and_misses_goals_only_without_limits() {
        let mut results = leading();
        let failure = Some("killed".to_owned());
        results.0.insert(
            System::Java,
            Measured {
                failure,
                ..Measured::default()
            },
        );
        assert_eq!(missed(&results, false).len(), 4);
        assert_eq!(missed(&results, true), [""; 0]);
        let last = results.rows("set-up", &RATES, true).pop().unwrap();
        assert!(last.notes.contains(&"Java: failed: killed".to_owned()));
    }

    #[test]
    fn under_limits_ours_must_be_throttled_and_keep_its_master() {
        for (elections, throttled_periods, reason) in [
            (Some(1), 9, "elected"),
            (Some(0), 0, "never throttled"),
            (None, 9, "did not run"),
        ] {
            let mut results = leading();
            let ours = Measured {
                elections,
                throttled_periods,
                ..measured(60_000.0, 10.0)
            };
            results.0.insert(System::Ours, ours);
            assert!(missed(&results, true).concat().contains(reason), "{reason}");
        }
    }

    #[test]
    fn a_rate_that_was_not_kept_up_is_not_sustained() {
        let mut slow = measured(60_000.0, 10.0);
        slow.fixed.insert(40_000, slow.fixed[&20_000].clone());
        assert!(slow.sustained(20_000).is_some() && slow.sustained(40_000).is_none());
    }

    #[test]
    fn saved_results_give_the_same_rows() {
        let saved: Results =
            serde_json::from_str(&serde_json::to_string(&leading()).unwrap()).unwrap();
        let table = |it: &Results| format!("{:?}", it.rows("set-up", &RATES, false));
        assert_eq!(table(&saved), table(&leading()));
    }
}
