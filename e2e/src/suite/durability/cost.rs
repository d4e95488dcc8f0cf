//! What durability costs: this build beside the earlier commit, in one run.
//!
//! **Invariant:** the two sides take turns under the same load, so that a busy host slows both. A run
//! in which a request failed, or in which the scrub did not do as it was told, is an error.

use super::earlier::{FORMAT_2, baseline_binary};
use super::rig::{LIMIT, manifest};
use crate::cluster::{Cluster, program};
use crate::poll::until_done;
use crate::suite::fixtures::group::Group;
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::run::Run;
use anyhow::Context as _;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

/// A rate of 0 switches the scrub off. Without a pause between passes it runs all the time.
const SCRUB_RATE: &str = "scrubBytesPerSecond";
const SCRUB_PAUSE: (&str, &str) = ("scrubIntervalSeconds", "0");
const SCRUBBED: &str = "rocketmq_store_scrubbed_bytes_total";

/// `rmq-e2e compare-cost`
#[derive(Debug, clap::Args)]
pub struct CostOptions {
    /// How often each side is measured
    #[arg(short = 'n', long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// How long one run is measured, as `rocketmq bench` takes it
    #[arg(short, long, default_value = "2s")]
    duration: String,
    /// Measure only these
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Subject>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Subject {
    Sends,
    Pulls,
    Scrub,
    Copy,
    Failover,
}

impl CostOptions {
    fn wants(&self, subject: Subject) -> bool {
        self.only.is_empty() || self.only.contains(&subject)
    }

    /// Measures the baseline (0) and this build (1) in turn. Which goes first alternates.
    fn in_turn(
        &self,
        what: &str,
        mut measure: impl FnMut(usize) -> anyhow::Result<f64>,
    ) -> anyhow::Result<[Vec<f64>; 2]> {
        let mut samples = [Vec::new(), Vec::new()];
        for round in 0..self.rounds as usize {
            for side in [round % 2, 1 - round % 2] {
                samples[side].push(measure(side).context(what.to_owned())?);
            }
            let [baseline, now] = samples.each_ref().map(|side| side[round]);
            eprintln!(
                "{what} [{}/{}]: {baseline:.0}, now {now:.0}",
                round + 1,
                self.rounds
            );
        }
        Ok(samples)
    }

    /// One figure of a run of `rocketmq bench` against the group's master.
    fn bench(&self, group: &Group, words: &[&str], figure: &str) -> anyhow::Result<f64> {
        group.await_whole()?;
        self.bench_now(group, words, figure)
    }

    fn bench_now(&self, group: &Group, words: &[&str], figure: &str) -> anyhow::Result<f64> {
        let output = Command::new(program()?)
            .args(["bench", "-o", "json"])
            .args(words)
            .args(["--warmup", "500ms", "--duration", &self.duration])
            .arg(group.master()?.addr)
            .output()
            .context("cannot run rocketmq bench")?;
        let said = String::from_utf8_lossy(&output.stderr);
        anyhow::ensure!(output.status.success(), "rocketmq bench: {said}");
        let [report]: [Value; 1] = serde_json::from_slice(&output.stdout)?;
        let error = &report["first_error"];
        anyhow::ensure!(error.is_null(), "a request failed: {error}");
        let value = report.pointer(figure).and_then(Value::as_f64);
        value.with_context(|| format!("no {figure} in {report}"))
    }
}

/// What the ratio of this build to the baseline must be.
#[derive(Clone, Copy, Debug)]
enum Limit {
    AtLeast(f64),
    AtMost(f64),
}

#[derive(Debug)]
struct Row {
    name: &'static str,
    limit: Limit,
    /// Of the baseline, and of this build.
    samples: [Vec<f64>; 2],
}

impl Row {
    fn medians(&self) -> [f64; 2] {
        self.samples.clone().map(|mut side| {
            side.sort_by(f64::total_cmp);
            f64::midpoint(side[(side.len() - 1) / 2], side[side.len() / 2])
        })
    }

    fn holds(&self) -> bool {
        let [baseline, now] = self.medians();
        match self.limit {
            Limit::AtLeast(ratio) => now >= baseline * ratio,
            Limit::AtMost(ratio) => now <= baseline * ratio,
        }
    }
}

/// Measures and prints the table. Returns whether every ratio is within its limit.
pub fn compare_cost(options: &CostOptions) -> anyhow::Result<bool> {
    let binaries = [baseline_binary()?, program()?];
    let mut rows = Vec::new();
    let measured = rates(options, &binaries, &mut rows)
        .and_then(|()| failovers(options, &binaries, &mut rows));
    let mut out = std::io::stdout().lock();
    writeln!(
        out,
        "Medians for a group of three. Baseline: commit {FORMAT_2}; for the scrub and the copy, this build without \
         it.\n{:<32}{:>10}{:>10}{:>7}  LIMIT",
        "", "BASELINE", "NOW", "RATIO"
    )?;
    for row in &rows {
        let ([baseline, now], name) = (row.medians(), row.name);
        let limit = match row.limit {
            Limit::AtLeast(ratio) => format!("at least {ratio}"),
            Limit::AtMost(ratio) => format!("at most {ratio}"),
        };
        let (ratio, mark) = (now / baseline, if row.holds() { "" } else { ": MISSED" });
        writeln!(
            out,
            "{name:<32}{baseline:>10.0}{now:>10.0}{ratio:>7.2}  {limit}{mark}"
        )?;
    }
    measured.map(|()| rows.iter().all(Row::holds))
}

/// A group of three with default settings.
fn start(binary: &Path) -> anyhow::Result<Group> {
    let root = tempfile::tempdir().context("no temporary folder")?;
    let path = root.path().join("manifest.yaml");
    std::fs::write(&path, manifest("brokers: {groups: 1, replicasPerGroup: 2}"))?;
    let cluster = Cluster::up_in(root, binary, &path, &["--restart-wait-max", "1"])?;
    let group = Group::of(cluster, binary.to_owned())?;
    group.create_topic()?;
    Ok(group)
}

fn rates(
    options: &CostOptions,
    binaries: &[PathBuf; 2],
    rows: &mut Vec<Row>,
) -> anyhow::Result<()> {
    if options.only == [Subject::Failover] {
        return Ok(());
    }
    let groups = [start(&binaries[0])?, start(&binaries[1])?];
    let mut rate = |name, words: &[&str]| {
        let samples = options.in_turn(name, |side| options.bench(&groups[side], words, "/rate"))?;
        let limit = Limit::AtLeast(0.95);
        rows.push(Row {
            name,
            limit,
            samples,
        });
        anyhow::Ok(())
    };
    // Pulls first, while no writeback of the sends competes with them.
    if options.wants(Subject::Pulls) {
        for group in &groups {
            options.bench(group, &["pull", "--topic=pulled", "--fill=50000"], "/rate")?;
        }
        rate(
            "cached pulls, messages/s",
            &["pull", "--topic=pulled", "--fill=0"],
        )?;
    }
    if options.wants(Subject::Sends) {
        rate("quorum sends, messages/s", &["send"])?;
    }
    let [baseline, now] = groups;
    drop(baseline);
    if options.wants(Subject::Copy) {
        rows.push(copy(options, &now)?);
    }
    if options.wants(Subject::Scrub) {
        rows.push(scrub(options, &now)?);
    }
    Ok(())
}

/// Sends at a quarter of what the group can take, so that latency is not the length of a queue.
fn scrub(options: &CostOptions, group: &Group) -> anyhow::Result<Row> {
    let name = "send p99 with the scrub, µs";
    let pace = format!(
        "--rate={:.0}",
        options.bench(group, &["send"], "/rate")? / 4.0
    );
    let master = group.master()?;
    let config = group
        .runtime
        .block_on(group.admin.broker_config(&master.addr))?;
    let default = config.get(SCRUB_RATE).context("this build has no scrub")?;
    let scrubbed = || group.metric(&master.name, SCRUBBED);
    let samples = options.in_turn(name, |side| {
        let keys = [(SCRUB_RATE, ["0", default][side]), SCRUB_PAUSE];
        let keys = BTreeMap::from(keys.map(|(key, value)| (key.to_owned(), value.to_owned())));
        for member in group.members() {
            group
                .runtime
                .block_on(group.admin.set_broker_config(&member.address, &keys))?;
        }
        let idle = scrubbed()?;
        if side == 1 {
            until_done(LIMIT, "a running scrub", || {
                anyhow::ensure!(scrubbed()? > idle, "{SCRUBBED} stays at {idle}");
                Ok(())
            })?;
        }
        let before = scrubbed()?;
        let p99 = options.bench(group, &["send", &pace], "/latency_micros/p99")?;
        let bytes = scrubbed()? - before;
        eprintln!("  the master scrubbed {} KiB meanwhile", bytes / 1024);
        anyhow::ensure!(side == 0 || bytes > 0, "the scrub rested during the run");
        Ok(p99)
    })?;
    let limit = Limit::AtMost(1.1);
    Ok(Row {
        name,
        limit,
        samples,
    })
}

/// A pair takes sends at the scrub's pace, while the third member is stopped or copies at the rate of a move.
fn copy(options: &CostOptions, group: &Group) -> anyhow::Result<Row> {
    const RATE: i64 = 32 << 20;
    let name = "send p99 during a copy, µs";
    let pace = format!(
        "--rate={:.0}",
        options.bench(group, &["send"], "/rate")? / 4.0
    );
    let (master, third) = (group.master()?, group.replica()?);
    let end = |addr: &str| {
        group
            .runtime
            .block_on(group.admin.runtime(addr))?
            .log_end
            .context("no log")
    };
    let keys = BTreeMap::from([("haCopyBytesPerSecond".to_owned(), RATE.to_string())]);
    group
        .runtime
        .block_on(group.admin.set_broker_config(&master.addr, &keys))?;
    let samples = options.in_turn(name, |side| {
        group.signal(&third.name, Signal::STOP)?;
        group.await_set(2, "a pair")?;
        let stopped_at = end(&master.addr)?;
        while end(&master.addr)? < stopped_at + 6 * RATE {
            options.bench_now(group, &["send"], "/rate")?;
        }
        group.signal(&third.name, [Signal::STOP, Signal::KILL][side])?;
        until_done(LIMIT, "a running copy", || {
            anyhow::ensure!(
                side == 0 || end(&third.addr)? > stopped_at,
                "it has not begun"
            );
            Ok(())
        })?;
        let p99 = options.bench_now(group, &["send", &pace], "/latency_micros/p99")?;
        anyhow::ensure!(
            group.decided()?.in_sync_replicas.len() == 2,
            "the copy ended first: lower --duration"
        );
        group.signal(&third.name, Signal::CONT)?;
        group.await_whole().map(|()| p99)
    })?;
    let limit = Limit::AtMost(2.0);
    Ok(Row {
        name,
        limit,
        samples,
    })
}

/// Each side has two fresh clusters, one after the other, in the order baseline, now, now, baseline.
fn failovers(
    options: &CostOptions,
    binaries: &[PathBuf; 2],
    rows: &mut Vec<Row>,
) -> anyhow::Result<()> {
    if !options.wants(Subject::Failover) {
        return Ok(());
    }
    let (mut kills, mut pauses) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for side in [0, 1, 1, 0] {
        let mut run = Run::on(start(&binaries[side])?, Arc::new(Shared::new()))?;
        for _ in 0..options.rounds.div_ceil(2) {
            let (pause, kill) = (run.switch_over()?, run.kill_master()?);
            let whose = ["baseline", "now"][side];
            eprintln!("{whose}: switchover {pause:.0?}, kill {kill:.0?}");
            pauses[side].push(pause.as_secs_f64() * 1e3);
            kills[side].push(kill.as_secs_f64() * 1e3);
        }
        run.verdict()?;
    }
    let limit = Limit::AtMost(1.5);
    let times = [
        ("failover after a kill, ms", kills),
        ("switchover pause, ms", pauses),
    ];
    rows.extend(times.map(|(name, samples)| Row {
        name,
        limit,
        samples,
    }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_judged_by_medians_so_that_one_outlier_decides_nothing() {
        let row = |limit| Row {
            name: "",
            limit,
            samples: [vec![100.0, 900.0, 90.0], vec![1.0, 97.0, 95.0, 99.0]],
        };
        assert!(row(Limit::AtLeast(0.95)).holds() && !row(Limit::AtLeast(0.97)).holds());
        assert!(row(Limit::AtMost(0.97)).holds() && !row(Limit::AtMost(0.95)).holds());
    }
}
