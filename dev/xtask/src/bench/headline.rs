//! The figures that the README gives in words, and the rows in which Apache RocketMQ is better. Pure.
//!
//! **Invariant:** a sentence is left out unless both systems have all of its figures.

use super::{rows, title};
use crate::results::Figure::{
    self, CpuMicrosPerMessage, FlushesPerMessage, Millis, P50Micros, PauseMillis, ResidentMib,
};
use crate::results::{JAVA, OURS, Results, Row, number};

/// One figure of both systems.
#[derive(Clone, Copy)]
struct Pair {
    ours: f64,
    java: f64,
    ratio: f64,
}

impl Pair {
    fn of(row: &Row, figure: Figure) -> Option<Self> {
        Some(Self {
            ours: row.value(OURS, figure)?,
            java: row.value(JAVA, figure)?,
            ratio: row.ratio(OURS, JAVA, figure)?,
        })
    }

    fn find(results: &Results, family: &str, name: &str, figure: Figure) -> Option<Self> {
        let row = rows(results, family)
            .into_iter()
            .find(|it| title(it) == name)?;
        Self::of(row, figure)
    }

    fn percent(self) -> String {
        format!("{:.0}%", 100.0 * self.ratio)
    }
}

/// A number in the next larger unit, such as seconds for milliseconds, with about two digits.
fn thousandth(value: f64) -> String {
    let value = value / 1000.0;
    let decimals = usize::from(value < 10.0) + usize::from(value < 1.0);
    format!("{value:.decimals$}")
}

pub(super) fn readme(results: &Results) -> String {
    let sentences = [cpu, failover, footprint, where_java_leads];
    let items = sentences.iter().filter_map(|sentence| sentence(results));
    let items: Vec<_> = items.map(|it| format!("- {it}\n")).collect();
    if items.is_empty() {
        return String::new();
    }
    items.concat() + "\n"
}

fn cpu(results: &Results) -> Option<String> {
    let at = |rate| Pair::find(results, "recommended", rate, CpuMicrosPerMessage);
    Some(format!(
        "**Less CPU.** Three brokers that flush every message need {} of Java's CPU at 500 messages a second, and {} at 2,500.",
        at("500 messages/s")?.percent(),
        at("2,500 messages/s")?.percent()
    ))
}

fn failover(results: &Results) -> Option<String> {
    let pause = Pair::find(results, "waits", "Master killed, remoting", PauseMillis)?;
    Some(format!(
        "**Shorter failovers.** When the master is killed and started again, sends pause for {} s. With Java's brokers they pause for {} s.",
        thousandth(pause.ours),
        thousandth(pause.java)
    ))
}

fn footprint(results: &Results) -> Option<String> {
    let of = |figure| Pair::find(results, "laptop", "Laptop cluster", figure);
    let time = of(Millis)?;
    let memory = of(ResidentMib)?;
    Some(format!(
        "**A small start.** A cluster on a laptop is ready in {} s and needs {:.0} MiB. Java's takes {} s and {:.0} MiB.",
        thousandth(time.ours),
        memory.ours,
        thousandth(time.java),
        memory.java
    ))
}

fn where_java_leads(results: &Results) -> Option<String> {
    let latency = Pair::find(results, "cloud", "500 messages/s", P50Micros)?;
    let flushes = Pair::find(
        results,
        "recommended",
        "2,500 messages/s",
        FlushesPerMessage,
    )?;
    Some(format!(
        "**Where Java is better.** On a cloud volume at a low rate, it delivers in {} ms and this project in {} ms, because Java does not\n  \
         wait for the flush. At 2,500 messages a second, this project flushes {} times as often.",
        thousandth(latency.java),
        thousandth(latency.ours),
        number(flushes.ratio)
    ))
}

/// A list item for each of these figures of a row in which Apache RocketMQ is better.
pub(super) fn losses(section: &str, row: &Row, figures: &[Figure]) -> Vec<String> {
    let loss = |&figure: &Figure| {
        // Where Java has none of something, there is no ratio.
        let is_lost = match row.ratio(OURS, JAVA, figure) {
            Some(ratio) => figure.is_worse(ratio, 1.0),
            None => figure.is_worse(row.value(OURS, figure)?, row.value(JAVA, figure)?),
        };
        let cell = row
            .interval(OURS, JAVA, figure)
            .and(row.ratio_cell(OURS, JAVA, figure));
        let ratio = cell.map(|it| format!(" (ratio {it})")).unwrap_or_default();
        is_lost.then(|| format!("- {section}, {}: {}{ratio}\n", title(row), figure.title()))
    };
    figures.iter().filter_map(loss).collect()
}
