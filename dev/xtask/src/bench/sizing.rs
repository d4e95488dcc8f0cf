//! The table that answers "how many brokers do I need?". Pure.
//!
//! **Invariant:** it has only rates that the recommended group reached without a failure, and only from one host.

use super::title;
use crate::results::Figure::{
    CpuMicrosPerMessage, MasterMicrosPerMessage, MessagesPerSecond, MibPerSecond,
};
use crate::results::{HIGHEST, OURS, Results, Row, family, number};

const INTRODUCTION: &str = "## How many brokers do I need?

The highest rate of one broker group of three with the recommended settings, and the cores that its servers then use. Divide your peak rate by
that of the nearest load, and leave room for consumers and for a replica that catches up. Here the three members and the client share one
host and one volume, so a broker group with hosts of its own reaches more.

| Load | messages/s | MiB/s | Cores of all servers | Cores of the master |
| --- | --- | --- | --- | --- |
";

/// `None` until the scenario `full` has results.
pub(super) fn section(results: &Results) -> Option<String> {
    let of = |wanted| Some(results.iter().find(|(name, _)| family(name) == wanted)?.1);
    let full = of("full")?;
    let host = &full.method.host;
    let mut lines: Vec<_> = full
        .rows
        .iter()
        .filter_map(|row| line(&title(row), row))
        .collect();
    let recommended = of("recommended").filter(|it| it.method.host == *host);
    let highest = recommended.and_then(|it| it.rows.iter().find(|row| row.name == HIGHEST));
    lines.extend(highest.and_then(|row| line("1 KiB, sent and consumed by Java's clients", row)));
    let lines = lines.concat();
    Some(format!(
        "{INTRODUCTION}{lines}\nMedians of the tables below, on {host}.\n\n"
    ))
}

fn line(load: &str, row: &Row) -> Option<String> {
    let ours = row.of(OURS).filter(|_| row.is_sustained(OURS))?;
    let rate = ours.value(MessagesPerSecond)?;
    let cores = |figure| Some(number(rate * ours.value(figure)? / 1e6));
    Some(format!(
        "| {load} | {} | {} | {} | {} |\n",
        number(rate),
        number(ours.value(MibPerSecond)?),
        cores(CpuMicrosPerMessage)?,
        cores(MasterMicrosPerMessage)?
    ))
}
