//! A bound on the series of each metric that name something, such as a topic. The others are merged into series
//! with the name [`OTHER`].
//!
//! A gauge names its largest values, so that alerts still find the worst cases. A counter keeps the names that it
//! has, because a rate needs an unbroken series.
//!
//! **Invariant:** every series counts either under its name or under [`OTHER`], and a merged counter never falls.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};

use prometheus::proto::MetricType;

use crate::{About, OwnedLabels, Series};

/// Stands for all names beyond the limit. No topic or group can have it.
const OTHER: &str = "(other)";

/// How the values of a gauge's series combine.
#[derive(Clone, Copy, Debug)]
pub enum Merge {
    /// For amounts.
    Sum,
    /// For ages and flags.
    Max,
    /// For the time of the oldest thing.
    Min,
}

/// The bound of one scrape.
#[derive(Debug)]
pub struct Limit<'a> {
    /// The labels whose values are names.
    pub labels: &'a [&'a str],
    /// How many series of each metric keep their names.
    pub named_max: usize,
    /// What the scrape before has left.
    pub last: &'a mut LastScrape,
}

/// What a [`Limit`] remembers between scrapes.
#[derive(Debug, Default)]
pub struct LastScrape {
    hasher: RandomState,
    metrics: BTreeMap<&'static str, LastMetric>,
}

#[derive(Debug, Default)]
struct LastMetric {
    /// By the hash of their labels.
    series: HashMap<u64, LastSeries>,
    others: BTreeMap<OwnedLabels, Series>,
}

#[derive(Debug)]
struct LastSeries {
    is_named: bool,
    values: Vec<f64>,
}

impl Limit<'_> {
    /// The series to show in place of `all`, and how many of `all` were merged.
    pub(crate) fn apply(&mut self, about: About, all: Vec<Series>) -> (Vec<Series>, usize) {
        let is_name = |label: &str| self.labels.contains(&label);
        let has_name = |series: &Series| series.labels.iter().any(|it| is_name(&it.0));
        if !all.first().is_some_and(has_name) {
            self.last.metrics.remove(about.name);
            return (all, 0);
        }
        let hash = |series: &Series| self.last.hasher.hash_one(&series.labels);
        let keys: Vec<u64> = all.iter().map(hash).collect();
        let last = self.last.metrics.entry(about.name).or_default();
        let is_gauge = about.kind == MetricType::GAUGE;
        let named = last.choose(&all, &keys, is_gauge, self.named_max);
        let merged = all.len().saturating_sub(self.named_max);
        let before = std::mem::replace(&mut last.series, HashMap::with_capacity(all.len()));
        if is_gauge || merged == 0 {
            last.others.clear();
        }
        let mut shown = Vec::new();
        for ((mut series, key), is_named) in all.into_iter().zip(keys).zip(named) {
            if is_named || !is_gauge {
                let values = series.values.clone();
                last.series.insert(key, LastSeries { is_named, values });
            }
            if is_named {
                shown.push(series);
                continue;
            }
            if let Some(before) = before.get(&key).filter(|_| !is_gauge) {
                keep_growth(&mut series.values, &before.values);
            }
            for (_, name) in series.labels.iter_mut().filter(|it| is_name(&it.0)) {
                OTHER.clone_into(name);
            }
            last.add_other(series, about.merge);
        }
        shown.extend(last.others.values().cloned());
        (shown, merged)
    }
}

impl LastMetric {
    /// Whether each series keeps its name.
    fn choose(&self, all: &[Series], keys: &[u64], is_gauge: bool, max: usize) -> Vec<bool> {
        let mut named = vec![true; all.len()];
        if all.len() <= max {
            return named;
        }
        let was_named = |key| self.series.get(key).is_some_and(|it| it.is_named);
        let were_named: Vec<bool> = keys.iter().map(was_named).collect();
        let mut ranked: Vec<usize> = (0..all.len()).collect();
        ranked.select_nth_unstable_by(max, |&one, &other| {
            let by_value = all[other].values[0].total_cmp(&all[one].values[0]);
            let by_past = were_named[other].cmp(&were_named[one]);
            let order = if is_gauge {
                by_value.then(by_past)
            } else {
                by_past.then(by_value)
            };
            order.then(one.cmp(&other))
        });
        for index in &ranked[max..] {
            named[*index] = false;
        }
        named
    }

    fn add_other(&mut self, series: Series, merge: Merge) {
        let Some(other) = self.others.get_mut(&series.labels) else {
            self.others.insert(series.labels.clone(), series);
            return;
        };
        for (total, value) in other.values.iter_mut().zip(series.values) {
            *total = match merge {
                Merge::Sum => *total + value,
                Merge::Max => total.max(value),
                Merge::Min => total.min(value),
            };
        }
    }
}

/// A sum of whole counters would fall with each deletion, which Prometheus takes for a restart.
fn keep_growth(values: &mut [f64], before: &[f64]) {
    let has_restarted = values.iter().zip(before).any(|(now, then)| now < then);
    if !has_restarted {
        for (now, then) in values.iter_mut().zip(before) {
            *now -= then;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Page, Snapshot, counter, gauge, histogram};

    fn scrape(last: &mut LastScrape, named_max: usize, fill: impl FnOnce(&mut Page)) -> String {
        let mut text = String::new();
        let limit = Limit {
            labels: &["t"],
            named_max,
            last,
        };
        fill(&mut Page::new(&mut text).limited(limit));
        let series: Vec<_> = text.lines().filter(|it| !it.starts_with('#')).collect();
        series.join("; ").replace('"', "")
    }

    #[test]
    fn a_gauge_names_its_largest_values_and_keeps_a_name_until_another_is_larger() {
        let mut last = LastScrape::default();
        for (merge, values, expected) in [
            (Merge::Sum, [2, 9, 3], "g{t=b} 9; g{t=(other)} 5"),
            (Merge::Sum, [0, 0, 0], "g{t=b} 0; g{t=(other)} 0"),
            (Merge::Max, [2, 3, 9], "g{t=c} 9; g{t=(other)} 3"),
            (Merge::Min, [2, 3, 9], "g{t=c} 9; g{t=(other)} 2"),
        ] {
            let found = scrape(&mut last, 1, |page| {
                let rows = ["a", "b", "c"].into_iter().zip(values);
                page.by(gauge("g", "G.").merged_by(merge), "t", rows);
                assert_eq!(page.merged(), [("g", 2)]);
            });
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_merged_counter_rises_only_by_what_was_counted_when_names_and_the_limit_change() {
        let mut last = LastScrape::default();
        let mut shown = |max, rows: &[(&str, i32)]| {
            scrape(&mut last, max, |page| {
                page.by(counter("c", "C."), "t", rows.iter().copied());
            })
        };
        let first = shown(1, &[("a", 9), ("b", 2), ("c", 3)]);
        assert_eq!(first, "c{t=a} 9; c{t=(other)} 5");
        let deleted = shown(1, &[("a", 9), ("b", 12)]);
        assert_eq!(deleted, "c{t=a} 9; c{t=(other)} 15");
        let created_again = shown(1, &[("a", 9), ("b", 1)]);
        assert_eq!(created_again, "c{t=a} 9; c{t=(other)} 16");
        assert_eq!(shown(0, &[("a", 10), ("b", 1)]), "c{t=(other)} 17");
        assert_eq!(shown(2, &[("a", 10), ("b", 1)]), "c{t=a} 10; c{t=b} 1");
    }

    #[test]
    fn histograms_merge_by_bucket_and_other_labels_are_not_limited() {
        let values = Snapshot {
            upto: vec![(1, 2)],
            count: 3,
            sum: 7,
        };
        let found = scrape(&mut LastScrape::default(), 0, |page| {
            page.family(histogram("h", "H."), |family| {
                family.distribution(&[("t", "a"), ("k", "x")], &values);
                family.distribution(&[("t", "b"), ("k", "x")], &values);
            });
            page.by(gauge("g", "G."), "k", [("x", 1)]);
        });
        assert_eq!(
            found,
            "h_bucket{t=(other),k=x,le=1.0} 4; h_bucket{t=(other),k=x,le=+Inf} 6; \
             h_sum{t=(other),k=x} 14; h_count{t=(other),k=x} 6; g{k=x} 1"
        );
    }
}
