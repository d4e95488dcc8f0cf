//! `rmq-e2e compare`: our servers beside Apache RocketMQ, Kafka, NATS and the floor broker.
//!
//! **Invariant:** servers use the same disk and take turns under each load. A row is printed as soon as it
//! is measured. One that fails is reported as failed, and the other rows still run.

mod alone;
mod backed;
mod baseline;
mod catch_up;
mod cgroup;
mod expire;
mod idle;
mod jit;
mod laptop;
pub(crate) mod lite;
mod loads;
mod order;
mod peers;
mod plot;
mod production;
pub(crate) mod quotas;
mod restart;
mod retained;
mod row;
mod security;
mod timers;
mod topics;
mod turns;

use crate::cluster::program;
use anyhow::Context as _;
use loads::{LOADS, SharedJava};
use row::Row;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use turns::{Turns, Window};

/// Which rows are measured, and how large.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Only rows whose names contain one of these, such as: send pull quorum floor peers disk idle laptop production containers retained baseline keepOrder
    #[arg(long, num_args = 1.., value_delimiter = '|', value_name = "PART")]
    only: Vec<String>,
    /// Runs of each load on each server; also the number of kills
    #[arg(short = 'n', long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// How long one run is measured
    #[arg(short, long, default_value = "4s", value_parser = duration)]
    duration: Duration,
    /// How long each run warms up
    #[arg(long, default_value = "1s", value_parser = duration)]
    warmup: Duration,
    /// The longest that a new JVM warms up, until its compiler settles; each further load gets a quarter, and a system of three members twice as much
    #[arg(long, default_value = "60s", value_parser = duration)]
    jvm_warmup: Duration,
    /// Size of the backlog for catching up from disk; it must last the consumer for a whole run
    #[arg(long, default_value_t = 6144, value_parser = clap::value_parser!(u32).range(1..))]
    backlog_mib: u32,
    /// How many topics of 8 queues are created
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(2..))]
    topics: u32,
    /// When a broker is cut off that creates them, and again one that makes their queues' files
    #[arg(long, default_value_t = 180)]
    limit_seconds: u64,
    /// How long an idle broker rests, and then how long it is watched
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..))]
    idle_seconds: u64,
    /// How much log a broker has when it is killed
    #[arg(long, default_value_t = 10_240)]
    log_mib: u32,
    /// How many timers are sent; the row of pending timers also measures ten times as many
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    timers: u32,
    /// Tables for people, or one JSON line per row with the tables on standard error
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
    /// Plot the server CPU per message of single sends, batches and reads
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    production: production::Plan,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

impl Output {
    fn print(self, row: &Row) -> anyhow::Result<()> {
        match self {
            Self::Table => writeln!(std::io::stdout(), "{row}")?,
            Self::Json => {
                eprintln!("{row}");
                writeln!(std::io::stdout(), "{}", serde_json::to_string(row)?)?;
            }
        }
        Ok(())
    }
}

impl Options {
    fn turns(&self) -> Turns {
        Turns {
            rounds: self.rounds,
            window: self.window(),
        }
    }

    fn window(&self) -> Window {
        Window {
            warmup: self.warmup,
            duration: self.duration,
        }
    }
}

/// `10s`, `500ms`, `2m` or plain seconds.
fn duration(text: &str) -> anyhow::Result<Duration> {
    Ok(match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds)?,
        Err(_) => text.parse::<jiff::SignedDuration>()?.try_into()?,
    })
}

/// The names of the rows that contain one of the parts, in the order in which they run.
fn select(parts: &[String]) -> anyhow::Result<Vec<&'static str>> {
    let mut names = vec![peers::FLOOR, catch_up::UNLIMITED, catch_up::LIMITED];
    names.extend([peers::SINGLE, peers::BATCHES, peers::READS]);
    names.extend(LOADS.iter().map(|load| load.name));
    names.extend([expire::NAME, security::CONNECTIONS, security::PIPELINED]);
    names.extend([laptop::NAME, idle::NAME, topics::NAME, restart::NAME]);
    names.extend([timers::DELIVERY, timers::PENDING]);
    names.extend([retained::NAME, baseline::SENDS, baseline::PULLS]);
    names.extend([order::SENDS, order::PULLS, order::POPS]);
    names.extend([production::UNLIMITED, production::LIMITED]);
    select_from(names, parts)
}

fn select_from(
    mut names: Vec<&'static str>,
    parts: &[String],
) -> anyhow::Result<Vec<&'static str>> {
    for part in parts {
        let is_known = names.iter().any(|name| name.contains(part));
        anyhow::ensure!(
            is_known,
            "no row contains {part:?}; the rows are: {}",
            names.join("; ")
        );
    }
    names.retain(|name| parts.is_empty() || parts.iter().any(|part| name.contains(part)));
    Ok(names)
}

/// Measures the selected rows. Returns whether all of them were measured and met their goals.
pub fn compare_java(options: &Options) -> anyhow::Result<bool> {
    let names = select(&options.only)?;
    anyhow::ensure!(
        options.plot.is_none() || names.iter().any(|name| plot::shows(name)),
        "--plot shows none of the selected rows; add `peers` to --only"
    );
    anyhow::ensure!(
        options.production.latency_plot.is_none() || names.contains(&production::UNLIMITED),
        "--latency-plot shows none of the selected rows; add `production` to --only"
    );
    eprintln!("Ours is {}.", program()?.display());
    let (mut rows, mut java, begun) = (Vec::new(), SharedJava::default(), Instant::now());
    let mut report = |row: Row| {
        options.output.print(&row)?;
        rows.push(row);
        if let Some(path) = &options.plot {
            std::fs::write(path, plot::draw(&rows))
                .with_context(|| format!("cannot write {}", path.display()))?;
        }
        anyhow::Ok(())
    };
    for (number, name) in (1..).zip(&names) {
        let seconds = begun.elapsed().as_secs();
        eprintln!("[{number}/{}, {seconds} s] {name}", names.len());
        let measured = if let Some(load) = LOADS.iter().find(|load| load.name == *name) {
            load.measure(&mut java, options, &mut report)
        } else if [production::UNLIMITED, production::LIMITED].contains(name) {
            java.stop();
            production::measure(name, options)
                .and_then(|rows| rows.into_iter().try_for_each(&mut report))
        } else {
            java.stop();
            measure(name, options).and_then(&mut report)
        };
        if let Err(error) = measured {
            // The Java broker may be the cause, so the next row gets a new one.
            java.stop();
            report(Row::failed(name, &error))?;
        }
    }
    Ok(summarize(&rows, begun))
}

/// Measures and prints one row for each name. Returns whether all of them were measured and met their goals.
fn measure_each(
    names: &[&str],
    output: Output,
    measure: impl Fn(&str) -> anyhow::Result<Row>,
) -> anyhow::Result<bool> {
    let (mut rows, begun) = (Vec::new(), Instant::now());
    for (number, name) in (1..).zip(names) {
        let seconds = begun.elapsed().as_secs();
        eprintln!("[{number}/{}, {seconds} s] {name}", names.len());
        let row = measure(name).unwrap_or_else(|error| Row::failed(name, &error));
        output.print(&row)?;
        rows.push(row);
    }
    Ok(summarize(&rows, begun))
}

/// Lists the missed goals. Returns whether there are none.
fn summarize(rows: &[Row], begun: Instant) -> bool {
    for row in rows.iter().filter(|row| !row.missed.is_empty()) {
        eprintln!("missed in {}: {}", row.name, row.missed.join("; "));
    }
    let met = rows.iter().filter(|row| row.missed.is_empty()).count();
    let seconds = begun.elapsed().as_secs();
    eprintln!(
        "{met} of {} rows met their goals, in {seconds} s",
        rows.len()
    );
    met == rows.len()
}

/// Measures a row that starts all of its servers itself.
fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let rest = Duration::from_secs(options.idle_seconds);
    match name {
        peers::FLOOR => peers::floor(options),
        peers::SINGLE | peers::BATCHES | peers::READS => peers::measure(name, options),
        catch_up::UNLIMITED | catch_up::LIMITED => catch_up::measure(name, options),
        laptop::NAME => laptop::measure(options.rounds, rest),
        retained::NAME => retained::measure(options),
        baseline::SENDS | baseline::PULLS => baseline::measure(name, options),
        order::SENDS | order::PULLS | order::POPS => order::measure(name, options),
        expire::NAME => alone::in_turn(name, |broker| expire::measure(&broker.address)),
        idle::NAME => alone::in_turn(name, |broker| idle::measure(broker, rest)),
        timers::DELIVERY => alone::in_turn(name, |broker| timers::delivery(broker, options.timers)),
        timers::PENDING => {
            alone::in_turn(name, |broker| timers::pending(broker, options.timers, rest))
        }
        security::CONNECTIONS | security::PIPELINED => {
            alone::in_turn(name, |broker| security::measure(broker, name, options))
        }
        topics::NAME => alone::in_turn(name, |broker| topics::measure(broker, options)),
        _ => alone::in_turn(name, |broker| {
            restart::measure(broker, u64::from(options.log_mib) << 20, options.rounds)
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_parts_select_the_rows_of_each() {
        let words = [
            "open loop",
            "nobody",
            "topics",
            "idle",
            "kill",
            "floor",
            "quorum",
        ];
        assert_eq!(select(&words.map(String::from)).unwrap().len(), words.len());
        assert!(select(&[]).unwrap().len() > LOADS.len());
    }

    #[test]
    fn a_misspelled_part_is_refused_although_another_matches() {
        let error = select(&["send".into(), "qourum".into()]).unwrap_err();
        assert!(error.to_string().contains("qourum"));
    }

    #[test]
    fn durations_are_written_as_for_bench() {
        for text in ["1.5", "1.5s", "1500ms"] {
            assert_eq!(duration(text).unwrap(), Duration::from_millis(1500));
        }
        assert!(duration("-1s").is_err() && duration("soon").is_err());
    }
}
