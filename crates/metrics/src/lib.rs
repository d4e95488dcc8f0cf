//! The text of a metrics endpoint. Each role keeps its own counters, and adds them to a [`Page`] when it is scraped.
//!
//! **Invariant:** every series carries the page's common labels, and label values are escaped. This crate knows no
//! metric by name.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod histogram;
mod limit;

use std::fmt::{Display, Write as _};
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus::proto::{self, LabelPair, Metric, MetricFamily, MetricType};
use prometheus::{Registry, TextEncoder};

pub use histogram::{Histogram, Snapshot};
pub use limit::{LastScrape, Limit, Merge};

/// Names and values of labels.
pub type Labels<'a> = &'a [(&'a str, &'a str)];
type OwnedLabels = Vec<(String, String)>;

/// The name, type and help text of a metric.
#[derive(Clone, Copy, Debug)]
pub struct About {
    name: &'static str,
    kind: MetricType,
    help: &'static str,
    unit: Option<&'static str>,
    merge: Merge,
}

/// Describes a gauge.
pub const fn gauge(name: &'static str, help: &'static str) -> About {
    About {
        name,
        kind: MetricType::GAUGE,
        help,
        unit: None,
        merge: Merge::Sum,
    }
}

/// Describes a counter.
pub const fn counter(name: &'static str, help: &'static str) -> About {
    About {
        kind: MetricType::COUNTER,
        ..gauge(name, help)
    }
}

/// Describes a histogram.
pub const fn histogram(name: &'static str, help: &'static str) -> About {
    About {
        kind: MetricType::HISTOGRAM,
        ..gauge(name, help)
    }
}

impl About {
    /// For a gauge whose series beyond a [`Limit`] must not be added up.
    pub const fn merged_by(self, merge: Merge) -> Self {
        Self { merge, ..self }
    }

    /// Serves the metric a second time, with `unit` as a suffix. Java's exporter has appended units since 5.1, but its
    /// documentation and older dashboards use the bare names.
    pub const fn unit(self, unit: &'static str) -> Self {
        Self {
            unit: Some(unit),
            ..self
        }
    }
}

/// The value of a gauge or counter.
pub trait Value {
    /// The value as Prometheus stores it.
    fn number(self) -> f64;
}

macro_rules! values {
    (|$it:ident| $number:expr; $($kind:ty),*) => {$(
        impl Value for $kind {
            fn number(self) -> f64 {
                let convert = |$it: Self| $number;
                convert(self)
            }
        }
    )*};
}
values!(|it| it; f64);
values!(|it| f64::from(it); bool, u8, i32, u32);
values!(|it| it as f64; i64, u64, usize);
values!(|it| it.load(Ordering::Relaxed) as f64; &AtomicU64);

impl<T: Value + Copy> Value for &T {
    fn number(self) -> f64 {
        (*self).number()
    }
}

/// Appends metrics to the response of one scrape. Each metric must be added only once.
#[derive(Debug)]
pub struct Page<'a> {
    out: &'a mut String,
    common: Labels<'a>,
    limit: Option<Limit<'a>>,
    merged: Vec<(&'static str, usize)>,
}

impl<'a> Page<'a> {
    /// A page without common labels.
    pub fn new(out: &'a mut String) -> Self {
        Self::with_labels(out, &[])
    }

    /// A page whose series all carry `common`.
    pub fn with_labels(out: &'a mut String, common: Labels<'a>) -> Self {
        Self {
            out,
            common,
            limit: None,
            merged: Vec::new(),
        }
    }

    /// Bounds the metrics that are added from now on.
    #[must_use]
    pub fn limited(mut self, limit: Limit<'a>) -> Self {
        self.limit = Some(limit);
        self
    }

    /// The metrics that have exceeded the limit, each with the number of series that lost their names.
    pub fn merged(&self) -> Vec<(&'static str, usize)> {
        self.merged.clone()
    }

    /// Adds a gauge with one series.
    pub fn gauge(&mut self, name: &'static str, help: &'static str, value: impl Value) {
        self.series(gauge(name, help), &[], value);
    }

    /// Adds a counter with one series.
    pub fn counter(&mut self, name: &'static str, help: &'static str, value: impl Value) {
        self.series(counter(name, help), &[], value);
    }

    /// Adds a metric with one series that has labels or a unit.
    pub fn series(&mut self, about: About, labels: Labels<'_>, value: impl Value) {
        self.family(about, |family| family.sample(labels, value));
    }

    /// Adds a metric with one series for each value of `label`.
    pub fn by(
        &mut self,
        about: About,
        label: &str,
        rows: impl IntoIterator<Item = (impl Display, impl Value)>,
    ) {
        self.family(about, |family| {
            for (key, value) in rows {
                family.sample(&[(label, &key.to_string())], value);
            }
        });
    }

    /// Adds a metric whose series `fill` supplies.
    pub fn family(&mut self, about: About, fill: impl FnOnce(&mut Family<'_>)) {
        let mut all = Vec::new();
        fill(&mut Family { series: &mut all });
        let (shown, merged) = match &mut self.limit {
            Some(limit) => limit.apply(about, all),
            None => (all, 0),
        };
        if merged > 0 {
            self.merged.push((about.name, merged));
        }
        let mut family = MetricFamily::default();
        family.set_help(about.help.to_owned());
        family.set_field_type(about.kind);
        let shown = shown.into_iter();
        family.set_metric(
            shown
                .map(|it| it.into_metric(about.kind, self.common))
                .collect(),
        );
        let suffixed = about.unit.map(|unit| format!("{}_{unit}", about.name));
        for name in std::iter::once(about.name.to_owned()).chain(suffixed) {
            family.set_name(name);
            self.encode(&family);
        }
    }

    /// Adds the metrics of a registry as they are, without the common labels.
    pub fn registry(&mut self, registry: &Registry) {
        // The encoder refuses only empty families, which `gather` leaves out.
        let _ = TextEncoder.encode_utf8(&registry.gather(), self.out);
    }

    fn encode(&mut self, family: &MetricFamily) {
        let (name, kind) = (family.name(), family.get_field_type());
        match TextEncoder.encode_to_string(std::slice::from_ref(family)) {
            // Java writes the bound 10 as `10.0` and the encoder as `10`, which would be another series.
            Ok(text) if kind == MetricType::HISTOGRAM => {
                let bucket = format!("{name}_bucket");
                for line in text.split_inclusive('\n') {
                    match line.rsplit_once("\"} ") {
                        Some((head, value))
                            if head.starts_with(&bucket) && !head.ends_with("+Inf") =>
                        {
                            self.out.extend([head, ".0\"} ", value]);
                        }
                        _ => self.out.push_str(line),
                    }
                }
            }
            Ok(text) => self.out.push_str(&text),
            // The encoder refuses a family without series, but its description shows that the metric exists.
            Err(_) => {
                let (help, kind) = (family.help(), format!("{kind:?}").to_lowercase());
                let _ = writeln!(self.out, "# HELP {name} {help}\n# TYPE {name} {kind}");
            }
        }
    }
}

/// The series of one metric.
#[derive(Debug)]
pub struct Family<'a> {
    series: &'a mut Vec<Series>,
}

impl Family<'_> {
    /// Adds a series of a gauge or counter.
    pub fn sample(&mut self, labels: Labels<'_>, value: impl Value) {
        self.series.push(Series {
            labels: owned(labels),
            values: vec![value.number()],
            bounds: Vec::new(),
        });
    }

    /// Adds a series of a histogram.
    pub fn distribution(&mut self, labels: Labels<'_>, values: &Snapshot) {
        let buckets = values.upto.iter().map(|(_, count)| *count);
        let numbers = [values.count, values.sum].into_iter().chain(buckets);
        self.series.push(Series {
            labels: owned(labels),
            values: numbers.map(Value::number).collect(),
            bounds: values.upto.iter().map(|(bound, _)| *bound).collect(),
        });
    }
}

fn owned(labels: Labels<'_>) -> OwnedLabels {
    let pair = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
    labels.iter().map(pair).collect()
}

#[derive(Clone, Debug)]
struct Series {
    labels: OwnedLabels,
    /// One value, or a histogram's count, sum and buckets.
    values: Vec<f64>,
    /// Of those buckets.
    bounds: Vec<u64>,
}

impl Series {
    fn into_metric(self, kind: MetricType, common: Labels<'_>) -> Metric {
        let mut metric = Metric::default();
        if let [count, sum, buckets @ ..] = self.values.as_slice() {
            let buckets = self.bounds.iter().zip(buckets).map(|(bound, count)| {
                let mut bucket = proto::Bucket::default();
                bucket.set_upper_bound(bound.number());
                bucket.set_cumulative_count(*count as u64);
                bucket
            });
            let mut histogram = proto::Histogram::default();
            histogram.set_bucket(buckets.collect());
            histogram.set_sample_count(*count as u64);
            histogram.set_sample_sum(*sum);
            metric.set_histogram(histogram);
        } else if kind == MetricType::COUNTER {
            let mut counter = proto::Counter::default();
            counter.set_value(self.values[0]);
            metric.set_counter(counter);
        } else {
            let mut gauge = proto::Gauge::default();
            gauge.set_value(self.values[0]);
            metric.set_gauge(gauge);
        }
        let pair = |(name, value)| {
            let mut pair = LabelPair::default();
            pair.set_name(name);
            pair.set_value(value);
            pair
        };
        let labels = owned(common).into_iter().chain(self.labels);
        metric.set_label(labels.map(pair).collect());
        metric
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_family_with_a_unit_stands_there_under_both_names() {
        let mut text = String::new();
        let mut page = Page::with_labels(&mut text, &[("cluster", "c")]);
        let about = gauge("wait", "How long.").unit("milliseconds");
        page.family(about, |family| family.sample(&[("topic", "T")], 5));
        assert_eq!(
            text,
            "# HELP wait How long.\n# TYPE wait gauge\nwait{cluster=\"c\",topic=\"T\"} 5\n\
             # HELP wait_milliseconds How long.\n# TYPE wait_milliseconds gauge\n\
             wait_milliseconds{cluster=\"c\",topic=\"T\"} 5\n"
        );
    }

    #[test]
    fn a_distribution_has_its_buckets_then_sum_and_count() {
        let mut text = String::new();
        let mut page = Page::new(&mut text);
        let values = Snapshot {
            upto: vec![(1, 2), (10, 3)],
            count: 4,
            sum: 77,
        };
        page.family(histogram("size", "Bytes."), |family| {
            family.distribution(&[("topic", "T")], &values);
        });
        let lines: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "size_bucket{topic=\"T\",le=\"1.0\"} 2",
                "size_bucket{topic=\"T\",le=\"10.0\"} 3",
                "size_bucket{topic=\"T\",le=\"+Inf\"} 4",
                "size_sum{topic=\"T\"} 77",
                "size_count{topic=\"T\"} 4",
            ]
        );
    }

    #[test]
    fn what_would_end_a_label_is_escaped() {
        let mut text = String::new();
        let mut page = Page::with_labels(&mut text, &[("a", "x\"}\n\\")]);
        page.family(gauge("g", "G."), |family| family.sample(&[], 1));
        assert!(text.ends_with("g{a=\"x\\\"}\\n\\\\\"} 1\n"));
    }

    #[test]
    fn a_metric_without_series_is_still_described() {
        let mut text = String::new();
        let mut page = Page::new(&mut text);
        page.by(counter("none_total", "None."), "code", [(0, 0); 0]);
        page.by(counter("some_total", "Some."), "code", [(10, u32::MAX)]);
        page.gauge("up", "Up.", true);
        assert_eq!(
            text,
            "# HELP none_total None.\n# TYPE none_total counter\n\
             # HELP some_total Some.\n# TYPE some_total counter\nsome_total{code=\"10\"} 4294967295\n\
             # HELP up Up.\n# TYPE up gauge\nup 1\n"
        );
    }

    #[test]
    fn a_label_that_resembles_a_bound_is_left_as_it_is() {
        let mut text = String::new();
        let values = Histogram::new(&[7]).snapshot();
        Page::new(&mut text).family(histogram("h", "H."), |family| {
            family.distribution(&[("a", "le=\"7\"} ")], &values);
        });
        for line in [
            r#"h_bucket{a="le=\"7\"} ",le="7.0"} 0"#,
            r#"h_count{a="le=\"7\"} "} 0"#,
        ] {
            assert!(text.lines().any(|found| found == line), "{line} in {text}");
        }
    }
}
