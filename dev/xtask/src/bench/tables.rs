//! The generated tables of the page on performance, and of the reference of measurements. Pure.
//!
//! **Invariant:** every table is followed by how it was measured, and by whatever went wrong meanwhile.

use super::{SYSTEMS, bars, curves, headline, label, rows, sizing, title};
use crate::results::Figure::{
    self, AnonymousMib, CallsPerMessage, ConsumedPerSecond, CorePercent, CpuMicrosPerMessage,
    FailedSends, Failures, FlushesPerMessage, GapMillis, Kib, MessagesPerSecond, Millis, P50Micros,
    P99Micros, P999Micros, PauseMillis, ResidentMib, SendP50Micros, SendP99Micros,
    WakeUpsPerMessage, WakeUpsPerSecond,
};
use crate::results::{HIGHEST, ITSELF, JAVA, Method, OURS, Results, Row, family, number};
use std::collections::BTreeSet;

/// A family of scenarios, its heading, what it measures, and the figures that the page shows.
type Section = (&'static str, &'static str, &'static str, &'static [Figure]);

const SYNC_FIGURES: &[Figure] = &[
    MessagesPerSecond,
    CpuMicrosPerMessage,
    WakeUpsPerMessage,
    CallsPerMessage,
    FlushesPerMessage,
    P50Micros,
    P99Micros,
];
const FULL_FIGURES: &[Figure] = &[
    MessagesPerSecond,
    CpuMicrosPerMessage,
    P99Micros,
    P999Micros,
];

const SECTIONS: &[Section] = &[
    (
        "recommended",
        "The recommended settings",
        "A broker group of three with `flush: Sync`, four I/O threads and two acknowledgements, in plaintext, under the default Java producer and push\n\
         consumer. Costs are those of all servers, NameServers and controllers included. Latency is end to end.",
        SYNC_FIGURES,
    ),
    (
        "full",
        "At full load",
        "The same broker group under `rocketmq bench send`, without a consumer. Each connection has one send in flight, and the single one has 64.\n\
         Latency is that of a send.",
        FULL_FIGURES,
    ),
    (
        "batches",
        "One broker with batches",
        "One broker with async flush and one I/O thread for every two cores, under `rocketmq bench send` over 64 connections. Latency is that of a send.",
        FULL_FIGURES,
    ),
    (
        "cloud",
        "On a cloud volume",
        "A broker group of three with `flush: Sync` and four I/O threads, where each flush takes 2 ms longer. Apache RocketMQ delivers a message\n\
         before it is flushed, and this project only afterwards.",
        &[
            CpuMicrosPerMessage,
            WakeUpsPerMessage,
            CallsPerMessage,
            FlushesPerMessage,
            P50Micros,
            P99Micros,
            SendP50Micros,
            SendP99Micros,
        ],
    ),
    (
        "proxied",
        "gRPC and pop",
        "Java's gRPC producer and push consumer at their defaults, through one proxy to a broker group of three with async flush and one I/O thread\n\
         for every two cores. Costs include the proxy.",
        &[
            MessagesPerSecond,
            CpuMicrosPerMessage,
            WakeUpsPerMessage,
            P99Micros,
        ],
    ),
    (
        "waits",
        "How long applications wait",
        "The longest time without an acknowledged send, and without a delivery, for Java's clients at their defaults. The broker group of three has\n\
         `flush: Sync`, four I/O threads and two acknowledgements. A killed master is started again at once.",
        &[PauseMillis, GapMillis, FailedSends],
    ),
    (
        "group",
        "A broker group of three",
        "A broker group of three in plaintext, with async flush, one I/O thread for every two cores and two acknowledgements, under the default Java producer and push\n\
         consumer. Costs are those of all servers, NameServers and controllers included. Latency is end to end.",
        &[
            CorePercent,
            WakeUpsPerSecond,
            CpuMicrosPerMessage,
            WakeUpsPerMessage,
            CallsPerMessage,
            P50Micros,
            P99Micros,
        ],
    ),
    (
        "secured",
        "With TLS and credentials",
        "Three members, two acknowledgements, TLS and credentials, and each system's official client. Our brokers have async flush and one I/O thread.\n\
         RocketMQ's producer batches as Kafka's\n\
         does, with `autoBatch`, which is not its default. Latency is end to end.",
        &[MessagesPerSecond, CpuMicrosPerMessage, P99Micros],
    ),
    (
        "backlog",
        "Reading a backlog",
        "Pulls of a backlog that was just written to one broker, with async flush and one I/O thread.",
        &[MessagesPerSecond, CpuMicrosPerMessage],
    ),
    (
        "catch-up",
        "Catching up from disk",
        "One broker with async flush and one I/O thread takes 10,000 sends a second while a consumer catches up. A lower `coldReadCpuPercent`\n\
         protects sends further, and slows the consumer. Latency is that of a send.",
        &[ConsumedPerSecond, P50Micros, P99Micros],
    ),
    (
        "laptop",
        "A cluster on a laptop",
        "A new NameServer, broker and proxy, with async flush and one I/O thread: the time until the first message is consumed,\n\
         and the memory of all processes at rest.",
        &[Millis, ResidentMib],
    ),
    (
        "large",
        "A large, old broker group",
        "A broker group of three with 10,000 topics of 8 queues, 30,000 subscriptions, 80,000 waiting pulls, 200,000 pops in flight, a million timers\n\
         and 1 GB of past offset changes, beside a tenth of all that. Java has the tenth's topics, subscriptions and pulls only. Sends are those\n\
         of the default Java producer, 50 ms apart; the probe asks for the route after every failure. Brokers have async flush and one I/O thread.",
        &[
            FailedSends,
            PauseMillis,
            Figure::ProbePauseMillis,
            MessagesPerSecond,
            Figure::CpuMillis,
            AnonymousMib,
            Kib,
        ],
    ),
    (
        ITSELF,
        "How small a difference can be seen",
        "Two broker groups of one binary with the recommended settings. A ratio that is no further from 1 than these shows no difference.",
        SYNC_FIGURES,
    ),
];

/// The families on the page about performance. All others are in the reference.
const MAIN: [&str; 5] = ["recommended", "full", "cloud", "waits", "laptop"];

/// The chart, the table for sizing, the main tables, and the rows of all tables in which Apache RocketMQ is better.
pub(super) fn page(results: &Results) -> String {
    let chart = bars::draw(results)
        .map(|_| "![Server CPU per message, by load and system](performance.svg)\n\n");
    let mut page = chart.unwrap_or_default().to_owned();
    page.extend(sizing::section(results));
    page.push_str(&sections(results, |family| MAIN.contains(&family)));
    let mut losses = Vec::new();
    for &(family, heading, _, figures) in SECTIONS {
        for row in rows(results, family) {
            let shown = figures.iter().filter(|it| is_telling(row, **it));
            losses.extend(headline::losses(
                heading,
                row,
                &shown.copied().collect::<Vec<_>>(),
            ));
        }
    }
    if !losses.is_empty() {
        page.push_str("## Where Apache RocketMQ is better\n\n");
        page.extend(losses);
        page.push('\n');
    }
    page
}

/// The tables that [`page`] leaves out.
pub(super) fn reference(results: &Results) -> String {
    sections(results, |family| !MAIN.contains(&family))
}

fn sections(results: &Results, is_wanted: impl Fn(&str) -> bool) -> String {
    let mut parts = Vec::new();
    let mut host = String::new();
    for &(family, heading, text, figures) in SECTIONS.iter().filter(|it| is_wanted(it.0)) {
        let Some(table) = table(&rows(results, family), figures) else {
            continue;
        };
        let chart = if family == "secured" && curves::draw(results).is_some() {
            "![End-to-end p99 against the rate](../latency.svg)\n\n"
        } else {
            ""
        };
        let mut method = method(results, family, &mut host);
        if table.contains(" [") {
            method.push_str("\nA ratio is the median of those of the rounds, with its 95% confidence interval in brackets.");
        }
        parts.push(format!(
            "## {heading}\n\n{text}\n\n{chart}{table}\n\n{method}\n\n"
        ));
    }
    parts.concat()
}

/// A fixed rate is in the row's name, and latency at the highest only measures a queue.
fn is_telling(row: &Row, figure: Figure) -> bool {
    match figure {
        MessagesPerSecond => row.rate.is_none(),
        P50Micros | P99Micros => row.name != HIGHEST,
        _ => true,
    }
}

/// Each contender has a column.
fn table(rows: &[&Row], figures: &[Figure]) -> Option<String> {
    let mut seen = BTreeSet::new();
    let mut names: Vec<_> = rows
        .iter()
        .flat_map(|row| &row.series)
        .filter(|it| figures.iter().any(|figure| it.value(*figure).is_some()))
        .map(|it| &*it.name)
        .filter(|it| seen.insert(*it))
        .collect();
    names.sort_by_key(|name| {
        SYSTEMS
            .iter()
            .take_while(|it| !name.starts_with(it.0))
            .count()
    });
    let ratio = match names[..] {
        [OURS, JAVA, ..] => Some("Ratio to Apache"),
        [OURS, ITSELF] => Some("Ratio"),
        _ => None,
    };
    let mut head = vec![String::new(); 2];
    head.extend(names.iter().map(|name| label(name)));
    head.extend(ratio.map(String::from));
    let rule = vec!["---".to_owned(); head.len()];
    let mut lines = vec![head, rule];
    for row in rows {
        let mut first = title(row);
        for &figure in figures {
            let cells = names.iter().map(|name| row.of(name)?.cell(figure));
            if !is_telling(row, figure) || cells.clone().all(|it| it.is_none()) {
                continue;
            }
            let ratio = ratio.map(|_| row.ratio_cell(OURS, names[1], figure));
            let mut line = vec![std::mem::take(&mut first), figure.title().to_owned()];
            line.extend(cells.chain(ratio).map(Option::unwrap_or_default));
            lines.push(line);
        }
    }
    let lines: Vec<_> = lines
        .iter()
        .map(|it| format!("| {} |", it.join(" | ")))
        .collect();
    (lines.len() > 2).then(|| lines.join("\n"))
}

/// Explains the empty cells of the fixed rates that the harness skips, because a system cannot safely reach them.
fn skipped_rates(rows: &[Row]) -> Vec<String> {
    let Some(highest) = rows.iter().find(|row| row.name == HIGHEST) else {
        return Vec::new();
    };
    let mut notes = Vec::new();
    for row in rows.iter().filter(|row| row.rate.is_some()) {
        let absent = highest
            .series
            .iter()
            .filter(|it| row.of(&it.name).is_none());
        for series in absent {
            if let Some(reached) = series.value(MessagesPerSecond) {
                notes.push(format!(
                    "{}: {} was not measured; its highest rate is {}.",
                    title(row),
                    label(&series.name),
                    number(reached)
                ));
            }
        }
    }
    notes
}

/// Names the host only if it is not `last_host`.
fn method(results: &Results, wanted: &str, last_host: &mut String) -> String {
    let mut lines = Vec::new();
    let mut notes = Vec::new();
    for (name, measured) in results.iter().filter(|(name, _)| family(name) == wanted) {
        let is_first = lines.is_empty();
        let Method {
            host,
            is_release,
            seconds,
            options,
            ..
        } = &measured.method;
        let series = measured.rows.iter().flat_map(|row| &row.series);
        let is_paired = measured.rows.iter().any(|row| row.is_paired);
        let runs = match series.map(|it| it.runs.len()).max() {
            Some(count @ 2..) if is_paired => format!("Median and range of {count} turns"),
            Some(count @ 2..) => format!("Median and range of {count} runs"),
            _ => "One run".to_owned(),
        };
        let length = seconds.map(|it| format!(" of {it} s")).unwrap_or_default();
        let command = format!("cargo xtask bench {wanted} {}", options.join(" "));
        let build = if *is_release {
            "the release build"
        } else {
            "a binary that is not a release build"
        };
        lines.push(format!(
            "{runs}{length} with {build}, by `{}`.",
            command.trim_end()
        ));
        if host != last_host && is_first {
            lines.push(format!("Servers and clients share {host}."));
            last_host.clone_from(host);
        } else if host != last_host {
            lines.push(format!("The scenario `{name}` ran on {host}."));
        }
        notes.extend(skipped_rates(&measured.rows));
        for row in &measured.rows {
            notes.extend(row.notes.iter().map(|note| format!("{}.", label(note))));
            for series in row.series.iter().filter(|it| !row.is_sustained(&it.name)) {
                let what = if series.value(Failures) > Some(0.0) {
                    "had failures"
                } else {
                    "fell behind"
                };
                notes.push(format!("{}: {} {what}.", title(row), label(&series.name)));
            }
        }
    }
    let mut seen = BTreeSet::new();
    lines.extend(notes);
    lines.retain(|line| seen.insert(line.clone()));
    lines.join("\n")
}
