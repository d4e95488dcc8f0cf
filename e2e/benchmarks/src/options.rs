//! The options of all scenarios.

use crate::generator::Window;
use crate::systems::System;
use anyhow::Context as _;
use std::path::PathBuf;
use std::time::Duration;

/// Measures the release build, or the binary in ROCKETMQ_BIN. Leave the host alone meanwhile.
///
/// Succeeds unless a goal is missed. A goal whose limit lies within the interval of its ratio is undecided.
#[derive(Clone, Debug, clap::Parser)]
#[command(bin_name = "cargo xtask bench", args_override_self = true)]
pub(crate) struct Options {
    /// Families of scenarios, or parts of their names [default: all]
    pub(crate) words: Vec<String>,
    /// Of those, only the scenarios whose names contain one of these
    #[arg(long, num_args = 1.., value_delimiter = '|', value_name = "PART")]
    pub(crate) only: Vec<String>,
    /// List the scenarios instead of running them
    #[arg(long)]
    pub(crate) list: bool,
    /// Merge the results into the committed file, from which the manual is generated
    #[arg(long, conflicts_with = "results")]
    pub(crate) save: bool,
    /// Merge the results into this file
    #[arg(long, value_name = "FILE.json")]
    pub(crate) results: Option<PathBuf>,
    /// Tables for people, or one JSON line per row with the tables on standard error
    #[arg(short, long, value_enum, default_value = "table")]
    pub(crate) output: Output,
    /// The systems to compare, as far as a scenario can run them [default: its own]
    #[arg(long, value_enum, num_args = 0.., value_delimiter = ',')]
    systems: Option<Vec<System>>,
    /// The binary of the system `release` [default: E2E_LAST_RELEASE_BIN, or else a build of the last release]
    #[arg(long, value_name = "FILE")]
    release: Option<PathBuf>,
    /// Rounds, in each of which every system has one turn; ratios have an interval from 6 on [default: see --list]
    #[arg(short = 'n', long, value_parser = clap::value_parser!(u32).range(1..1000))]
    pub(crate) rounds: Option<u32>,
    /// How long one turn is measured [default: see --list]
    #[arg(short, long, value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// How long the load runs before that in each turn
    #[arg(long, default_value = "1s", value_parser = duration)]
    warmup: Duration,
    /// The longest that a system with a new JVM warms up, until its cost settles; each further load gets a quarter
    #[arg(long, default_value = "120s", value_parser = duration)]
    pub(crate) jvm_warmup: Duration,
    /// Let Java's servers run while other systems have their turn
    #[arg(long)]
    pub(crate) no_pause: bool,
    /// The rates of the official clients: messages a second, 0 for idle, or `highest` [default: those of the scenario]
    #[arg(long, value_delimiter = ',', value_parser = rate)]
    pub(crate) rates: Option<Vec<Rate>>,
    /// Of the loads of `rocketmq bench`, only those whose names contain one of these, such as "64 KiB"
    #[arg(long, num_args = 1.., value_name = "PART")]
    pub(crate) shapes: Vec<String>,
    /// How long secured producers of RocketMQ and Kafka wait to fill a batch; 0 turns RocketMQ's batching off
    #[arg(long, default_value = "5ms", value_parser = duration)]
    pub(crate) linger: Duration,
    /// Size of a backlog [default: 2048 for backlog, 6144 for catch-up]
    #[arg(long, value_parser = clap::value_parser!(u64).range(16..=65_536))]
    pub(crate) backlog_mib: Option<u64>,
    /// How long the cluster of `laptop` is idle before its memory is read
    #[arg(long, default_value = "24s", value_parser = duration)]
    pub(crate) rest: Duration,
    /// Divides the size of all groups of `large`, to try it out
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10))]
    pub(crate) divisor: u32,
    /// One more line for the configuration of the brokers of `ours`, except in laptop, waits and large
    #[arg(long, value_name = "KEY=VALUE", value_parser = line)]
    pub(crate) set: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Output {
    #[default]
    Table,
    Json,
}

/// Ordered as they are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rate {
    Highest,
    /// Messages a second; 0 is idle.
    Fixed(u32),
}

impl Options {
    pub(crate) fn rounds(&self) -> u32 {
        self.rounds.unwrap_or(1)
    }

    pub(crate) fn window(&self) -> Window {
        Window {
            warmup: self.warmup,
            duration: self.duration.unwrap_or_default(),
        }
    }

    /// A scenario's `usual` systems, or those of them and of its `further` ones that `--systems` names.
    pub(crate) fn systems(&self, usual: &[System], further: &[System]) -> Vec<System> {
        let wanted = self.systems.as_deref().unwrap_or(usual);
        let possible = usual.iter().chain(further).copied();
        possible.filter(|it| wanted.contains(it)).collect()
    }

    pub(crate) fn wants(&self, system: System) -> bool {
        !self.systems(&[system], &[]).is_empty()
    }

    /// The binary of a system of this project.
    pub(crate) fn binary(&self, system: System) -> anyhow::Result<PathBuf> {
        match system {
            System::Release => self
                .release
                .clone()
                .map_or_else(rmq_e2e::suite::last_release_binary, Ok),
            _ => rmq_e2e::cluster::program(),
        }
    }
}

/// The options on the command line that belong to the method, beside the number and the length of runs.
pub(crate) fn given(matches: &clap::ArgMatches) -> Vec<String> {
    // A warm-up that was too short leaves a note.
    const OTHERS: &str = "Options words only list save results output systems release rounds duration rates shapes jvm_warmup";
    let mut given = Vec::new();
    for id in matches.ids().map(clap::Id::as_str) {
        let is_given = matches.value_source(id) == Some(clap::parser::ValueSource::CommandLine);
        if is_given && OTHERS.split(' ').all(|other| other != id) {
            let values = matches.get_raw(id).into_iter().flatten();
            given.extend(values.map(|it| format!("--{}={}", id.replace('_', "-"), it.display())));
        }
    }
    given.sort();
    given
}

/// `10s`, `500ms`, `2m` or plain seconds.
fn duration(text: &str) -> anyhow::Result<Duration> {
    Ok(match text.parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds)?,
        Err(_) => text.parse::<jiff::SignedDuration>()?.try_into()?,
    })
}

fn rate(text: &str) -> anyhow::Result<Rate> {
    match text {
        "highest" => Ok(Rate::Highest),
        _ => text
            .parse()
            .map(Rate::Fixed)
            .context("expected a number or `highest`"),
    }
}

fn line(text: &str) -> anyhow::Result<String> {
    anyhow::ensure!(text.contains('='), "expected KEY=VALUE");
    Ok(format!("{text}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn the_method_names_what_changes_a_measurement_and_no_path() {
        let line = "bench group --results a/b.json --release c/d --systems ours -d 2 --backlog-mib 64 --set a=b";
        let matches = Options::command().get_matches_from(line.split(' '));
        assert_eq!(given(&matches), ["--backlog-mib=64", "--set=a=b"]);
    }

    #[test]
    fn durations_are_written_as_for_bench() {
        for text in ["1.5", "1.5s", "1500ms"] {
            assert_eq!(duration(text).unwrap(), Duration::from_millis(1500));
        }
        assert!(duration("-1s").is_err() && duration("soon").is_err());
    }
}
