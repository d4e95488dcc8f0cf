//! The ratio of two contenders that took turns, and how far it can be trusted. Pure.
//!
//! Invariant: a ratio is formed within each round, so that whatever slowed the whole round cancels. The interval
//! assumes only that rounds are independent, and nothing about their distribution.

/// The least probability with which an interval contains the true median.
const CONFIDENCE: f64 = 0.95;

/// The ratios of all rounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Ratio {
    /// Their median.
    pub median: f64,
    /// The smallest and the largest.
    pub range: Interval,
    /// The 95% confidence interval of the median. Fewer than six rounds have none.
    pub interval: Option<Interval>,
}

/// Two bounds, both included.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Interval {
    /// The lower bound.
    pub low: f64,
    /// The upper bound.
    pub high: f64,
}

impl Ratio {
    /// From one ratio for each round. Those that are not finite are left out.
    pub fn of(rounds: impl IntoIterator<Item = f64>) -> Option<Self> {
        let ratios = sorted(rounds);
        let without = |extremes: usize| {
            Some(Interval {
                low: *ratios.get(extremes)?,
                high: *ratios.iter().nth_back(extremes)?,
            })
        };
        Some(Self {
            median: median(ratios.iter().copied())?,
            range: without(0)?,
            interval: extremes_outside(ratios.len()).and_then(without),
        })
    }
}

/// The middle one of the finite values, or the mean of the middle two.
pub fn median(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let values = sorted(values);
    let lower = values.get(values.len().checked_sub(1)? / 2)?;
    Some(f64::midpoint(*lower, *values.get(values.len() / 2)?))
}

fn sorted(values: impl IntoIterator<Item = f64>) -> Vec<f64> {
    let mut values: Vec<_> = values.into_iter().filter(|it| it.is_finite()).collect();
    values.sort_by(f64::total_cmp);
    values
}

/// How many values at each end lie outside the interval.
///
/// Each round falls below the true median as a coin falls heads. An interval without the `k` smallest values misses
/// on that side if at most `k` rounds do so, which has a binomial probability.
fn extremes_outside(rounds: usize) -> Option<usize> {
    // As a logarithm, because the probability of no heads in a thousand rounds is too small for a float.
    let mut log_exactly = -(rounds as f64) * std::f64::consts::LN_2;
    let mut at_most = 0.0;
    let is_confident = |heads: &usize| {
        at_most += log_exactly.exp();
        log_exactly += ((rounds - heads) as f64 / (heads + 1) as f64).ln();
        2.0 * at_most <= 1.0 - CONFIDENCE
    };
    (0..rounds).take_while(is_confident).last()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_number_lies_between_the_middle_two() {
        assert_eq!(median([10.0, 1.0, 2.0]), Some(2.0));
        assert_eq!(median([1.0, 2.0, f64::NAN, 4.0, 10.0]), Some(3.0));
        assert_eq!(median([]), None);
    }

    #[test]
    fn the_interval_leaves_out_as_many_rounds_as_the_sign_test_allows() {
        let outside = [0, 5, 6, 8, 9, 12, 15, 100].map(extremes_outside);
        assert_eq!(outside[..2], [None, None]);
        assert_eq!(outside[2..], [0, 0, 1, 2, 3, 39].map(Some));
        assert_eq!(extremes_outside(2000), Some(955));
    }

    #[test]
    fn one_disturbed_round_in_nine_widens_the_range_but_not_the_interval() {
        let ratio = Ratio::of([1.0, 0.9, 1.1, 7.0, 1.0, 0.8, 1.2, 1.0, 1.0]).unwrap();
        let between = |low, high| Interval { low, high };
        let expected = Ratio {
            median: 1.0,
            range: between(0.8, 7.0),
            interval: Some(between(0.9, 1.2)),
        };
        assert_eq!(ratio, expected);
    }

    #[test]
    fn equal_contenders_differ_in_at_most_one_of_twenty_comparisons() {
        for rounds in 6..=12 {
            // Each bit says who won a round, so these are all outcomes, and they are equally likely.
            let outcomes = 0..1_u32 << rounds;
            let false_alarms = outcomes.clone().filter(|bits| {
                let ratios = (0..rounds).map(|at| if bits >> at & 1 == 1 { 1.1 } else { 0.9 });
                let interval = Ratio::of(ratios).unwrap().interval.unwrap();
                !(interval.low..=interval.high).contains(&1.0)
            });
            assert!(false_alarms.count() * 20 <= outcomes.len(), "{rounds}");
        }
    }
}
