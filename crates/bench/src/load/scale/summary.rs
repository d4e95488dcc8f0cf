//! The results of `bench scale`, as a table or as JSON.
//!
//! Invariant: every value is a median, and a value that was not measured is absent.

use std::io::{Write, stdout};
use std::time::Duration;

use anyhow::Result;
use serde::Serialize;

use super::scenario::Wake;
use crate::ratio::median;
use crate::report::new_table;
use crate::{Output, ScaleKind};

/// All measurements with one number of clients.
pub(super) struct Samples {
    pub(super) count: usize,
    pub(super) cpu_millis: Vec<f64>,
    pub(super) wakes: Vec<Wake>,
}

impl Samples {
    pub(super) fn new(count: usize) -> Self {
        Self {
            count,
            cpu_millis: Vec::new(),
            wakes: Vec::new(),
        }
    }

    fn medians(&self) -> Medians {
        let millis = |time: fn(&Wake) -> Duration| {
            let times = self.wakes.iter().map(time);
            median(times.map(|time| time.as_secs_f64() * 1000.0))
        };
        Medians {
            count: self.count,
            cpu_millis: median(self.cpu_millis.iter().copied()),
            send_millis: millis(|wake| wake.send),
            next_send_millis: millis(|wake| wake.next_send),
            delivery_millis: millis(|wake| wake.delivery),
        }
    }
}

#[derive(Serialize)]
struct Medians {
    count: usize,
    cpu_millis: Option<f64>,
    send_millis: Option<f64>,
    next_send_millis: Option<f64>,
    delivery_millis: Option<f64>,
}

/// The result for one kind of client.
#[derive(Serialize)]
pub(super) struct Growth {
    kind: ScaleKind,
    small: Medians,
    large: Medians,
    /// Absent if the smaller number used too little CPU time to measure.
    cpu_ratio: Option<f64>,
}

impl Growth {
    pub(super) fn new(kind: ScaleKind, small: &Samples, large: &Samples) -> Self {
        let (small, large) = (small.medians(), large.medians());
        let base = small.cpu_millis.filter(|millis| *millis > 0.0);
        let cpu_ratio = large
            .cpu_millis
            .zip(base)
            .map(|(millis, base)| millis / base);
        Self {
            kind,
            small,
            large,
            cpu_ratio,
        }
    }
}

pub(super) fn print(rows: &[Growth], output: Output) -> Result<()> {
    let mut out = stdout().lock();
    if output == Output::Json {
        writeln!(out, "{}", serde_json::to_string(rows)?)?;
        return Ok(());
    }
    let mut table = new_table(&[
        "kind",
        "count",
        "server CPU",
        "CPU ratio",
        "waking send",
        "next send",
        "last reader",
    ]);
    let cell = |value: Option<f64>, unit: &str| {
        value
            .map(|value| format!("{value:.1}{unit}"))
            .unwrap_or_default()
    };
    for row in rows {
        for (medians, ratio) in [(&row.small, None), (&row.large, row.cpu_ratio)] {
            table.add_row(vec![
                format!("{:?}", row.kind).to_lowercase(),
                medians.count.to_string(),
                cell(medians.cpu_millis, " ms"),
                cell(ratio, ""),
                cell(medians.send_millis, " ms"),
                cell(medians.next_send_millis, " ms"),
                cell(medians.delivery_millis, " ms"),
            ]);
        }
    }
    writeln!(out, "{table}")?;
    Ok(())
}
