//! Sends at a fixed rate, whatever the answers do: the slowest of them, at our broker and at the Java one.
//!
//! **Invariant:** a send's time counts from when it was due, so a broker that falls behind shows it there; ours
//! is not ahead unless it keeps the pace.

use super::alone::median;
use super::{Outcome, compare};
use serde::Deserialize;
use std::fmt;

pub(super) const NAME: &str = "open loop, 20,000 × 1 KiB a second";
const RATE: &str = "--rate=20000";
/// Who answers fewer in a second has not kept the pace.
const RATE_MIN: f64 = 19_000.0;

/// One run of `bench compare`.
#[derive(Debug, Deserialize)]
pub(super) struct Run {
    rate: f64,
    latency_micros: Latencies,
}

#[derive(Debug, Deserialize)]
struct Latencies {
    p999: f64,
    max: f64,
}

/// Of all runs of one side.
struct Tail {
    rate: f64,
    p999_millis: f64,
    longest_millis: f64,
}

impl Tail {
    fn of(runs: &[Run]) -> Self {
        let all = |figure: fn(&Run) -> f64| runs.iter().map(figure).collect::<Vec<_>>();
        let longest = all(|run| run.latency_micros.max / 1e3).into_iter();
        Self {
            rate: median(&all(|run| run.rate)),
            p999_millis: median(&all(|run| run.latency_micros.p999 / 1e3)),
            longest_millis: longest.fold(0.0, f64::max),
        }
    }
}

impl fmt::Display for Tail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "p99.9 {:.1} ms, the longest of all runs {:.1} ms, {:.0}/s reached",
            self.p999_millis, self.longest_millis, self.rate
        )
    }
}

/// Lines with both, and whether ours was ahead.
pub(super) fn measure(brokers: (&str, &str), run: &[&str]) -> anyhow::Result<(String, bool)> {
    Ok(judge(&compare(&["send", RATE], brokers, run)?))
}

fn judge(outcome: &Outcome) -> (String, bool) {
    let (ours, java) = (Tail::of(&outcome.runs), Tail::of(&outcome.reference_runs));
    let failed = if outcome.clean { "" } else { ", WITH FAILURES" };
    let is_sooner =
        ours.p999_millis < java.p999_millis && ours.longest_millis < java.longest_millis;
    let text = format!("{NAME}\n  ours: {ours}{failed}\n  Java: {java}");
    (text, outcome.clean && ours.rate >= RATE_MIN && is_sooner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_ahead(rate: f64, longest: [f64; 3], clean: bool) -> bool {
        let run = |max| Run {
            rate,
            latency_micros: Latencies {
                p999: max / 2.0,
                max,
            },
        };
        let outcome = Outcome {
            clean,
            runs: longest.map(run).into(),
            reference_runs: vec![run(50e3)],
            ..Outcome::default()
        };
        judge(&outcome).1
    }

    #[test]
    fn one_long_stall_counts_although_the_other_runs_had_none() {
        assert!(is_ahead(20e3, [5e3, 9e3, 7e3], true));
        assert!(!is_ahead(20e3, [5e3, 90e3, 7e3], true));
    }

    #[test]
    fn who_fails_sends_or_does_not_keep_the_pace_is_not_ahead() {
        assert!(!is_ahead(20e3, [5e3, 9e3, 7e3], false));
        assert!(!is_ahead(15e3, [5e3, 9e3, 7e3], true));
    }
}
