//! The runner of the suites: starts a cluster, runs one suite of official clients against it, and
//! says what came of it.
//!
//! **Invariant:** the last line of `run` is `N passed, N failed`, with the skipped ones when there are some;
//! the exit code is 0 only if nothing failed.

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use rmq_e2e::suite::{
    self, ArchiveOptions, CampaignOptions, CostOptions, GapsOptions, Outcome, Results, Suite,
};
use rmq_e2e::{Against, CompareOptions, compare_java, send_command};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Debug, Parser)]
#[command(about = "Runs the official clients against a cluster")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List or run tests of all suites, with the options and the output of `cargo test`
    Test(libtest_mimic::Arguments),
    /// Run one suite
    Run {
        /// Which one
        #[arg(value_enum)]
        suite: Suite,
        /// The server: ours, or the Java one (to test the suite itself)
        #[arg(long, value_enum, default_value = "ours")]
        against: Against,
        /// Only these tests: Java classes (A,B or package.A#method), Go's -run, or a part of a scenario's name
        #[arg(long)]
        only: Option<String>,
        /// How many kills the suite `kill` makes [default: 25, or E2E_KILL_ROUNDS]
        #[arg(long)]
        rounds: Option<u32>,
        /// Where the tools' own output goes [default: a file in the temporary folder]
        #[arg(long, value_name = "FILE")]
        log: Option<PathBuf>,
        /// Also write the results as JSON
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
    /// Compare our servers with Apache RocketMQ, Kafka, NATS and the floor broker under the same loads
    ///
    /// Measures the release build, or the binary in ROCKETMQ_BIN: build with --release first,
    /// and leave the computer alone. Succeeds if every row meets its goals.
    #[command(visible_alias = "compare")]
    CompareJava(CompareOptions),
    /// Measure how exact and how cheap quotas are, and what a busy neighbour costs a paced client
    ///
    /// Build with --release first, and leave the host alone. Succeeds if every row meets its goals.
    CompareQuotas(rmq_e2e::QuotaOptions),
    /// Measure lite topics beside Apache RocketMQ, and what a million of them cost
    ///
    /// Build with --release first, and leave the host alone. E2E_BEFORE_LITE_BIN names a build without
    /// lite topics, for the row of plain sends. Succeeds if every row meets its goals.
    CompareLite(rmq_e2e::LiteOptions),
    /// Move, freeze and kill the master of a group of three, ours and Java's, and print what it cost
    ///
    /// Measures the same build as compare-java. Succeeds if ours lose nothing and pause less in every
    /// event.
    CompareFailover {
        /// Only groups whose names hold this: ours, Java, quorum, defaults, strict
        #[arg(long)]
        only: Option<String>,
    },
    /// Measure failed sends and gaps of official clients with default settings, on our servers and Java's
    ///
    /// The events are two switchovers, a rolling restart, a killed master and a killed replica. Measures
    /// the same build as compare-java. Succeeds if ours lose nothing and keep order in every event.
    CompareGaps(GapsOptions),
    /// Inject random faults into clusters of `rocketmq up`, and check that nothing is lost
    ///
    /// Kills, pauses, power cuts, damaged volumes, lost controllers and closed connections, under a
    /// light load. A cluster that fails keeps its folder, and the command that repeats it is printed.
    Campaign(CampaignOptions),
    /// Take clusters of `rocketmq up` through random changes, and check them against a model
    ///
    /// A life that fails keeps its folder, and is reduced to the few steps that repeat the failure.
    Lifecycle(suite::LifecycleOptions),
    /// Measure this build beside an earlier commit, and print the ratios of the medians
    ///
    /// Build with --release first, and leave the host alone. Succeeds if every ratio is within its
    /// limit.
    CompareCost(CostOptions),
    /// Measure what an archive costs a broker, and how fast a restore is
    ///
    /// Build with --release first, and leave the host alone. Succeeds if every row meets its goal.
    CompareArchive(ArchiveOptions),
    /// Measure reads from the bucket, compaction, and what a long history costs a broker
    ///
    /// Build this runner and the binary with --release first, and leave the host alone. Succeeds if
    /// every row meets its goal.
    CompareRetention(suite::RetentionOptions),
    /// Used by the suites: ask the runner to restart the broker
    Restart {
        /// The runner's socket
        #[arg(long)]
        socket: PathBuf,
        /// orderly or kill
        how: String,
    },
}

fn main() -> ExitCode {
    let result = match Cli::parse().command {
        Command::Test(arguments) => suite::test(arguments),
        Command::Restart { socket, how } => send_command(&socket, &how).map(|()| true),
        Command::CompareJava(options) => compare_java(&options),
        Command::CompareQuotas(options) => rmq_e2e::compare_quotas(&options),
        Command::CompareLite(options) => rmq_e2e::compare_lite(&options),
        Command::CompareFailover { only } => suite::compare_failover(only.as_deref()),
        Command::CompareGaps(options) => suite::compare_gaps(&options),
        Command::Campaign(options) => suite::run_campaign(&options),
        Command::Lifecycle(options) => suite::run_lifecycle(&options),
        Command::CompareCost(options) => suite::compare_cost(&options),
        Command::CompareArchive(options) => suite::compare_archive(&options),
        Command::CompareRetention(options) => suite::compare_retention(&options),
        Command::Run {
            suite,
            against,
            only,
            rounds,
            log,
            report,
        } => {
            let log = log.unwrap_or_else(|| {
                std::env::temp_dir().join(format!("rmq-e2e-{}.log", std::process::id()))
            });
            suite::run(suite, against, only.as_deref(), rounds, &log)
                .and_then(|results| show(&results, report, &log))
        }
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn show(results: &Results, report: Option<PathBuf>, log: &std::path::Path) -> anyhow::Result<bool> {
    let mut out = std::io::stdout().lock();
    for case in &results.cases {
        let mark = match case.outcome {
            Outcome::Passed => "ok     ",
            Outcome::Failed => "FAILED ",
            Outcome::Skipped => "skipped",
        };
        writeln!(out, "{mark} {}", case.name)?;
        for line in case.detail.lines() {
            writeln!(out, "          {line}")?;
        }
    }
    if let Some(path) = report {
        std::fs::write(&path, serde_json::to_vec_pretty(results)?)
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    let failed = results.count(Outcome::Failed);
    let skipped = results.count(Outcome::Skipped);
    if failed > 0 {
        writeln!(out, "the tools' own output: {}", log.display())?;
    }
    write!(
        out,
        "{} passed, {failed} failed",
        results.count(Outcome::Passed)
    )?;
    if skipped > 0 {
        write!(out, ", {skipped} skipped")?;
    }
    writeln!(out)?;
    Ok(failed == 0)
}
