//! The options of all scenarios.

use crate::results::{BASELINE, EARLIER, FLOOR, JAVA, KAFKA, NATS, OURS};
use crate::turns::{Priority, Turns, Window};
use anyhow::Context as _;
use std::path::PathBuf;
use std::time::Duration;

/// Measures the release build, or the binary in ROCKETMQ_BIN. Leave the host alone meanwhile.
///
/// Succeeds if every row meets its goals.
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
    /// Only these, where systems run one after the other [default: all that a scenario has]
    #[arg(long, alias = "servers", value_enum, num_args = 0.., value_delimiter = ',')]
    pub(crate) systems: Option<Vec<System>>,
    /// Runs of each load on each system; also the number of kills and starts
    #[arg(short = 'n', long, alias = "runs", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..1000))]
    pub(crate) rounds: u32,
    /// How long one run is measured [default: see --list]
    #[arg(short, long, short_alias = 's', alias = "seconds", value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    /// How long each run warms up
    #[arg(long, default_value = "1s", value_parser = duration)]
    pub(crate) warmup: Duration,
    /// The longest that a new JVM warms up, until its compiler settles; each further load gets a quarter, and a system of three members twice as much
    #[arg(long, default_value = "60s", value_parser = duration)]
    pub(crate) jvm_warmup: Duration,
    /// Messages a second for replicated systems, 0 for idle; those above 90% of a system's highest rate are skipped
    #[arg(long, value_delimiter = ',')]
    pub(crate) rates: Option<Vec<u32>>,
    /// How long secured producers of RocketMQ and Kafka wait to fill a batch; 0 turns RocketMQ's batching off
    #[arg(long, default_value = "5ms", value_parser = duration)]
    pub(crate) linger: Duration,
    /// Size of a backlog [default: 2048 for backlog, 6144 for catch-up, 1536 for quotas, 1024 for retention]
    #[arg(long, alias = "mib", value_parser = clap::value_parser!(u64).range(16..=65_536))]
    pub(crate) backlog_mib: Option<u64>,
    /// How long a server is idle before it is looked at
    #[arg(long, alias = "idle-seconds", default_value = "24s", value_parser = duration)]
    pub(crate) rest: Duration,
    /// Only the groups of `failover` whose names contain this: ours, Java, quorum, defaults, strict
    #[arg(long)]
    pub(crate) groups: Option<String>,
    /// Messages a second of the paced replay from the bucket
    #[arg(long, default_value_t = 40_000, value_parser = clap::value_parser!(u32).range(100..))]
    pub(crate) pace: u32,
    /// Priority of a neighbour's load generator [default: idle for quotas, equal for catch-up]
    #[arg(long, value_enum)]
    pub(crate) neighbour_priority: Option<Priority>,
    /// How many topics of 8 queues are created
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(2..))]
    pub(crate) topics: u32,
    /// Divides the size of all groups of `large`, to try it out
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10))]
    pub(crate) divisor: u32,
    /// When a broker is cut off that creates them, and again one that makes their queues' files
    #[arg(long, default_value_t = 180)]
    pub(crate) limit_seconds: u64,
    /// How much log a broker has when it is killed
    #[arg(long, default_value_t = 10_240)]
    pub(crate) log_mib: u32,
    /// How many timers are sent; the row of pending timers also measures ten times as many
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) timers: u32,
    /// The largest number of lite topics; Java gets a tenth of it, and "few" is a thousandth
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1000..))]
    pub(crate) lite_topics: u64,
    /// Connections of each load on lite topics
    #[arg(short, long, default_value_t = 64)]
    pub(crate) connections: u32,
    /// Requests in flight on each of them
    #[arg(short = 'w', long, default_value_t = 1)]
    pub(crate) inflight: u32,
    /// Where the Java broker has the queues of lite topics
    #[arg(long, value_enum, default_value = "rocksdb")]
    pub(crate) java_store: JavaStore,
    /// How long the rates are measured against their quotas
    #[arg(long, default_value = "30s", value_parser = duration)]
    pub(crate) rate_duration: Duration,
    /// More lines for the configuration of our brokers in the replicated scenarios, backlog, catch-up and quotas, such as coldReadCpuPercent=10
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    pub(crate) set: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Output {
    #[default]
    Table,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum System {
    Ours,
    /// Ours with a single I/O thread
    OneThread,
    /// Release 0.3.0, or the binary in E2E_RELEASE_0_3_BIN
    Release,
    /// Release 0.2.0, or the binary in E2E_FORMAT_3_BIN
    Baseline,
    /// Only the work that no broker could skip
    Floor,
    Java,
    Kafka,
    Nats,
}

impl System {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ours => OURS,
            Self::OneThread => "one I/O thread",
            Self::Release => EARLIER,
            Self::Baseline => BASELINE,
            Self::Floor => FLOOR,
            Self::Java => JAVA,
            Self::Kafka => KAFKA,
            Self::Nats => NATS,
        }
    }
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum JavaStore {
    /// In RocksDB
    Rocksdb,
    /// In a mapped file each, so no more than the kernel lets a process map: 65,530 by default
    Files,
}

impl Options {
    pub(crate) fn turns(&self) -> Turns {
        Turns {
            rounds: self.rounds,
            window: self.window(),
        }
    }

    pub(crate) fn window(&self) -> Window {
        Window {
            warmup: self.warmup,
            duration: self.duration.unwrap_or_default(),
        }
    }

    pub(crate) fn wants(&self, system: System) -> bool {
        self.systems
            .as_ref()
            .is_none_or(|all| all.contains(&system))
    }

    pub(crate) fn keys(&self) -> Vec<(&str, String)> {
        let pairs = self.set.iter();
        pairs.map(|(key, it)| (key.as_str(), it.clone())).collect()
    }
}

/// The options on the command line that belong to the method, beside the number and the length of runs.
pub(crate) fn given(matches: &clap::ArgMatches) -> Vec<String> {
    // A warm-up that was too short leaves a note.
    const OTHERS: &str = "Options words only list save results output systems rounds duration rates groups jvm_warmup";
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

fn key_and_value(text: &str) -> anyhow::Result<(String, String)> {
    let (key, value) = text.split_once('=').context("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn the_method_names_what_changes_a_measurement_and_no_path() {
        let line = "bench group --results a/b.json --systems ours -s 2 --mib 64 --set a=b";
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
