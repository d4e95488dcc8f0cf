//! Judges a row against its goals. Pure.
//!
//! **Invariant:** a goal is met or missed only if the whole interval of its ratio lies on one side of the limit. A
//! ratio without an interval is judged by its value.

use crate::results::{Figure, RELEASE, Row};

/// A limit for the ratio of a figure to that of another contender: a lower one for a rate of work, otherwise an upper one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Goal {
    pub(crate) figure: Figure,
    limit: Limit,
    /// A second limit, which is enough too.
    alternative: Option<Limit>,
}

#[derive(Clone, Copy, Debug)]
struct Limit {
    ratio: f64,
    to: &'static str,
}

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Met,
    /// The interval contains the limit.
    Undecided,
    Missed,
}

impl Figure {
    pub(crate) const fn goal(self, ratio: f64, to: &'static str) -> Goal {
        Goal {
            figure: self,
            limit: Limit { ratio, to },
            alternative: None,
        }
    }
}

impl Goal {
    pub(crate) const fn or(self, ratio: f64, to: &'static str) -> Self {
        Self {
            alternative: Some(Limit { ratio, to }),
            ..self
        }
    }
}

impl Row {
    /// Checks that a contender had no failures, kept up with the rate, and met its goals against those that ran.
    pub(crate) fn judge(&mut self, of: &str, goals: &[Goal]) {
        if self.of(of).is_none() {
            return;
        }
        if !self.is_sustained(of) {
            self.missed
                .push(format!("{of} had failures or fell behind"));
        }
        for goal in goals {
            if self.of(goal.limit.to).is_none() {
                continue;
            }
            self.show_ratios(of, goal.limit.to);
            let limits = [Some(goal.limit), goal.alternative].into_iter().flatten();
            let limits: Vec<_> = limits.filter(|it| self.of(it.to).is_some()).collect();
            let texts = limits.iter().map(|it| self.describe(of, goal.figure, *it));
            let text = texts.collect::<Vec<_>>().join("; or ");
            match limits
                .iter()
                .map(|it| self.verdict(of, goal.figure, *it))
                .min()
            {
                Some(Verdict::Missed) => self.missed.push(text),
                Some(Verdict::Undecided) => self.undecided.push(text),
                Some(Verdict::Met) | None => {}
            }
        }
    }

    /// Checks that none of these figures is worse than that of the last release by more than its interval.
    pub(crate) fn require_no_regression(&mut self, of: &str, figures: &[Figure]) {
        let limit = Limit {
            ratio: 1.0,
            to: RELEASE,
        };
        for &figure in figures {
            let has_interval = self.interval(of, RELEASE, figure).is_some();
            if has_interval && self.verdict(of, figure, limit) == Verdict::Missed {
                self.missed.push(self.describe(of, figure, limit));
            }
        }
    }

    /// A figure that was not measured misses its goal.
    fn verdict(&self, of: &str, figure: Figure, limit: Limit) -> Verdict {
        let Some(ratio) = self.ratio(of, limit.to, figure) else {
            return Verdict::Missed;
        };
        let interval = self.interval(of, limit.to, figure);
        let ends = interval.map_or([ratio; 2], |it| [it.low, it.high]);
        match ends.map(|end| figure.is_worse(end, limit.ratio)) {
            [false, false] => Verdict::Met,
            [true, true] => Verdict::Missed,
            _ => Verdict::Undecided,
        }
    }

    fn describe(&self, of: &str, figure: Figure, limit: Limit) -> String {
        let Limit { ratio, to } = limit;
        let found = self.ratio_cell(of, to, figure);
        let found = found.as_deref().unwrap_or("not measured");
        format!(
            "{} of {of} / {to} is {found}, goal {ratio:.2}",
            figure.title()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::Figure::{CpuMicrosPerMessage as Cpu, MessagesPerSecond};
    use crate::results::{FLOOR, JAVA, OURS, Series};

    /// Its ratios to the others range from 0.8 to 1.2.
    fn row(figure: Figure, others: &[&str]) -> Row {
        let mut series = vec![Series::single(
            OURS,
            figure,
            &[8.0, 9.0, 10.0, 10.0, 11.0, 12.0],
        )];
        series.extend(
            others
                .iter()
                .map(|it| Series::single(it, figure, &[10.0; 6])),
        );
        Row {
            is_paired: true,
            ..Row::new("load", series)
        }
    }

    fn verdict(mut row: Row, goal: Goal) -> Verdict {
        row.judge(OURS, &[goal]);
        match [row.missed.len(), row.undecided.len()] {
            [0, 0] => Verdict::Met,
            [0, _] => Verdict::Undecided,
            _ => Verdict::Missed,
        }
    }

    #[test]
    fn a_goal_is_decided_only_by_the_whole_interval_and_more_is_better_only_for_a_rate() {
        use Verdict::{Met, Missed, Undecided};
        let verdicts = |figure: Figure| {
            [0.7, 1.1, 1.3].map(|it| verdict(row(figure, &[JAVA]), figure.goal(it, JAVA)))
        };
        assert_eq!(verdicts(Cpu), [Missed, Undecided, Met]);
        assert_eq!(verdicts(MessagesPerSecond), [Met, Undecided, Missed]);
    }

    #[test]
    fn either_of_two_limits_is_enough_if_its_contender_ran() {
        let goal = Cpu.goal(0.45, JAVA).or(1.25, FLOOR);
        assert_eq!(verdict(row(Cpu, &[JAVA, FLOOR]), goal), Verdict::Met);
        assert_eq!(verdict(row(Cpu, &[JAVA]), goal), Verdict::Missed);
    }

    #[test]
    fn a_goal_without_a_measurement_is_missed() {
        let goal = Figure::P99Micros.goal(9.0, JAVA);
        assert_eq!(verdict(row(Cpu, &[JAVA]), goal), Verdict::Missed);
    }

    #[test]
    fn one_run_with_a_failure_or_a_rate_that_is_not_reached_misses_the_row() {
        let failed = Series::single(OURS, Figure::Failures, &[0.0, 1.0, 0.0]);
        let slow = Row {
            rate: Some(12),
            ..row(MessagesPerSecond, &[])
        };
        for row in [Row::new("load", vec![failed]), slow] {
            assert_eq!(verdict(row, Cpu.goal(1.0, JAVA)), Verdict::Missed);
        }
    }

    #[test]
    fn a_regression_is_a_difference_beyond_the_interval() {
        let mut row = row(Cpu, &[RELEASE]);
        row.require_no_regression(OURS, &[Cpu]);
        assert!(row.missed.is_empty() && row.undecided.is_empty());
        row.series[1] = Series::single(RELEASE, Cpu, &[5.0; 6]);
        row.require_no_regression(OURS, &[Cpu]);
        let text = "CPU, µs a message of ours / release is 2.00 [1.60–2.40], goal 1.00";
        assert_eq!(row.missed, [text]);
    }
}
