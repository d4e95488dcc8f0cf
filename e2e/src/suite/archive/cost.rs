//! What an archive costs a single broker, and how fast a restore is, as ratios within one run.
//!
//! **Invariant:** both sides of a row get the same load, of bodies that compress about 2:1. A run in which a send
//! failed is an error. The bucket is MinIO on this host, and its CPU time is not the broker's.

use super::lab::{GROUP, Lab, json_lines};
use super::lone::Lone;
use crate::bucket::{ACCESS_KEY, Fault, NAME, SECRET_KEY, Store};
use crate::cluster::program;
use crate::process::output;
use anyhow::Context as _;
use serde_json::Value;
use std::fmt::Write as _;
use std::io::Write as _;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

pub(super) const MIB: f64 = 1_048_576.0;
pub(super) const ROUNDS: usize = 3;
const SAMPLE: Duration = Duration::from_millis(20);
/// About 23 MiB of log in a second.
const FILLING: &str = "--batch 10 --rate 2000 --connections 4 --warmup 0";
/// Fills the smallest log with several full objects, so that the uploader has all of its buffers.
const SMALL_SECONDS: f64 = 4.0;

/// `rmq-e2e compare-archive`
#[derive(Debug, clap::Args)]
pub struct ArchiveOptions {
    /// Seconds that one run of sends is measured; requests are counted for twice as long
    #[arg(short, long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Measure only these
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Subject>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Subject {
    /// CPU time and latency of sends
    Sends,
    /// Requests to the bucket
    Requests,
    /// Memory, and the restore of the log that it was measured with
    Size,
}

#[derive(Debug)]
pub(super) struct Row {
    name: &'static str,
    baseline: f64,
    measured: f64,
    /// What the ratio of the two must be.
    goal: RangeInclusive<f64>,
}

impl Row {
    pub(super) fn at_most(name: &'static str, [baseline, measured]: [f64; 2], limit: f64) -> Self {
        Self {
            name,
            baseline,
            measured,
            goal: f64::NEG_INFINITY..=limit,
        }
    }

    pub(super) fn at_least(name: &'static str, [baseline, measured]: [f64; 2], limit: f64) -> Self {
        Self {
            name,
            baseline,
            measured,
            goal: limit..=f64::INFINITY,
        }
    }

    pub(super) fn holds(&self) -> bool {
        self.goal.contains(&(self.measured / self.baseline))
    }
}

/// Measures and prints the table. Returns whether every row meets its goal.
pub fn compare_archive(options: &ArchiveOptions) -> anyhow::Result<bool> {
    type Measure = fn(&Lab, u32) -> anyhow::Result<Vec<Row>>;
    let subjects: [(Subject, Measure); 3] = [
        (Subject::Sends, sends),
        (Subject::Requests, requests),
        (Subject::Size, |lab, _| size(lab)),
    ];
    let mut rows = Vec::new();
    let measured = subjects.iter().try_for_each(|(subject, measure)| {
        if options.only.is_empty() || options.only.contains(subject) {
            rows.extend(Lab::run(Store::Minio, |lab| measure(lab, options.seconds))?);
        }
        anyhow::Ok(())
    });
    print(&rows)?;
    measured.map(|()| rows.iter().all(Row::holds))
}

pub(super) fn print(rows: &[Row]) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{:<60}  BASELINE  MEASURED  RATIO  GOAL", "")?;
    for row in rows {
        let (name, baseline, measured) = (row.name, row.baseline, row.measured);
        let goal = if row.goal.end().is_finite() {
            format!("at most {}", row.goal.end())
        } else {
            format!("at least {}", row.goal.start())
        };
        let (ratio, mark) = (
            measured / baseline,
            if row.holds() { "" } else { ": MISSED" },
        );
        writeln!(
            out,
            "{name:<60}{baseline:>10.1}{measured:>10.1}{ratio:>7.2}  {goal}{mark}"
        )?;
    }
    Ok(())
}

/// A running broker with the default size of log files, and with an archive if it has an interval.
fn start<'a>(lab: &'a Lab, interval: Option<&str>) -> anyhow::Result<Lone<'a>> {
    let mut lone = match interval {
        Some(_) => Lone::archiving(lab, "source")?,
        None => Lone::new(lab, "plain")?,
    };
    if let Some(millis) = interval {
        lone.set("archiveIntervalMillis", millis);
    }
    lone.set("mappedFileSizeCommitLog", "1073741824");
    lone.serve_topic()?;
    Ok(lone)
}

/// The report of `rocketmq bench send`.
pub(super) fn bench(address: &str, seconds: f64, options: &str) -> anyhow::Result<Value> {
    run_bench(seconds, &format!("send {address} --random 50 {options}"))
}

/// The report of `rocketmq bench` with the words of `line`.
pub(super) fn run_bench(seconds: f64, line: &str) -> anyhow::Result<Value> {
    let mut command = Command::new(program()?);
    command.args(["bench", "-o", "json"]).args(line.split(' '));
    command.args(["--duration", &seconds.to_string()]);
    let [report]: [Value; 1] = serde_json::from_str(&output(&mut command)?)?;
    let error = &report["first_error"];
    anyhow::ensure!(error.is_null(), "a request failed: {error}");
    Ok(report)
}

pub(super) fn figure(report: &Value, path: &str) -> anyhow::Result<f64> {
    let value = report.pointer(path).and_then(Value::as_f64);
    value.with_context(|| format!("no {path} in {report}"))
}

pub(super) fn median<const N: usize>(mut samples: [f64; N]) -> f64 {
    samples.sort_by(f64::total_cmp);
    samples[N / 2]
}

/// The interval is as short as the warm-up, so that every run holds the uploads of its own sends.
fn sends(lab: &Lab, seconds: u32) -> anyhow::Result<Vec<Row>> {
    let (off, on) = (start(lab, None)?, start(lab, Some("2000"))?);
    let proxy = lab.bucket.proxy()?;
    lab.bucket.yield_cores()?;
    let sides = [(&off, None), (&on, None), (&on, Some(Fault::Away))];
    let (mut cpu, mut p99) = ([[0.0; ROUNDS]; 3], [[0.0; ROUNDS]; 3]);
    let mut slowest = f64::INFINITY;
    for round in 0..ROUNDS {
        for side in (0..sides.len()).map(|turn| (round + turn) % sides.len()) {
            let (lone, fault) = sides[side];
            proxy.set(fault);
            let report = bench(&lone.address, seconds.into(), "--rate 10000 --warmup 2s")?;
            proxy.set(None);
            on.group.flush_archive()?;
            slowest = slowest.min(figure(&report, "/rate")?);
            cpu[side][round] = figure(&report, "/server/cpu_micros_per_message")?;
            p99[side][round] = figure(&report, "/latency_micros/p99")?;
        }
    }
    let status = on.group.archive_status()?;
    let ratio = status.archived_offset as f64 / status.stored_bytes as f64;
    eprintln!("off, on, away: CPU {cpu:.1?} µs, p99 {p99:.0?} µs; compression {ratio:.2}:1");
    let (cpu, p99) = (cpu.map(median), p99.map(median));
    Ok(vec![
        // On a host that cannot keep the rate, both sides would measure only a queue.
        Row::at_least(
            "sends a second: asked for, slowest run",
            [10_000.0, slowest],
            0.95,
        ),
        Row::at_most(
            "broker CPU a message, µs: archive off, on",
            [cpu[0], cpu[1]],
            1.5,
        ),
        Row::at_most("send p99, µs: archive off, on", [p99[0], p99[1]], 1.5),
        Row::at_most(
            "send p99, µs: archive off, bucket away",
            [p99[0], p99[2]],
            1.5,
        ),
    ])
}

fn requests(lab: &Lab, seconds: u32) -> anyhow::Result<Vec<Row>> {
    let hourly = |lab: &Lab, queues: &str| {
        let (lone, proxy) = (start(lab, Some("1000"))?, lab.bucket.proxy()?);
        let load = format!("--rate 5000 --warmup 0 {queues}");
        // Creates the topics, and the files of all their queues.
        bench(&lone.address, 3.0, &load)?;
        lone.group.flush_archive()?;
        let (before, seconds) = (proxy.requests(), f64::from(2 * seconds));
        bench(&lone.address, seconds, &format!("{load} --no-create"))?;
        lone.group.flush_archive()?;
        anyhow::Ok((proxy.requests() - before) as f64 * 3600.0 / seconds)
    };
    let few = hourly(lab, "--queues 10")?;
    let many = Lab::run(Store::Minio, |lab| hourly(lab, "--topics 1000 --queues 10"))?;
    let name = "requests an hour, interval 1 s: 10 queues, 10,000";
    Ok(vec![Row::at_most(name, [few, many], 1.1)])
}

fn size(lab: &Lab) -> anyhow::Result<Vec<Row>> {
    let (off, mut on) = (start(lab, None)?, start(lab, Some("30000"))?);
    let proxy = lab.bucket.proxy()?;
    let added = |seconds: f64, fault| {
        let with = peak_memory(&on, || {
            proxy.set(fault);
            std::thread::scope(|scope| {
                let address = &off.address;
                let other = scope.spawn(move || bench(address, seconds, FILLING));
                bench(&on.address, seconds, FILLING)?;
                other.join().ok().context("a load panicked")?
            })?;
            proxy.set(None);
            on.group.flush_archive().map(drop)
        })?;
        let without = memory(off.group.cluster.process(&off.address)?.pid())?;
        let log = on.group.archive_status()?.archived_offset as f64 / MIB;
        eprintln!("log of {log:.0} MiB: {without:.1} MiB without an archive, {with:.1} MiB with");
        anyhow::Ok(with - without)
    };
    let small = added(SMALL_SECONDS, None)?;
    let large = added(9.0 * SMALL_SECONDS, None)?;
    let late = added(5.0 * SMALL_SECONDS, Some(Fault::Away))?;
    on.destroy()?;
    drop(off);
    let most = small.max(large).max(late);
    Ok(vec![
        Row::at_most(
            "added memory, MiB: a log, one ten times as large",
            [small, large],
            1.5,
        ),
        Row::at_most(
            "added memory, MiB: that log, after an outage",
            [small, late],
            1.5,
        ),
        Row::at_most(
            "added memory, MiB: the limit, the most of these",
            [128.0, most],
            1.0,
        ),
        restore(lab)?,
    ])
}

/// MiB that a process holds apart from the pages of files.
pub(super) fn memory(pid: u32) -> anyhow::Result<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"));
    let kib = line.and_then(|line| line.split_whitespace().next());
    Ok(kib.context("no RssAnon")?.parse::<f64>()? / 1024.0)
}

fn peak_memory(lone: &Lone, work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let pid = lone.group.cluster.process(&lone.address)?.pid();
    let (running, stopped) = mpsc::sync_channel::<()>(0);
    std::thread::scope(|scope| {
        let sampler = scope.spawn(move || {
            let mut peak = memory(pid)?;
            while stopped.recv_timeout(SAMPLE) == Err(RecvTimeoutError::Timeout) {
                peak = peak.max(memory(pid)?);
            }
            Ok(peak)
        });
        let done = work();
        drop(running);
        done?;
        sampler.join().ok().context("the sampler panicked")?
    })
}

/// A command that fetches these objects from MinIO, four at a time, and drops them. Its list goes to `folder`.
pub(super) fn download(lab: &Lab, keys: &[String], folder: &Path) -> anyhow::Result<Command> {
    let (address, list) = (&lab.bucket.direct, folder.join("objects"));
    let mut lines = String::new();
    for key in keys {
        writeln!(
            lines,
            "url = http://{address}/{NAME}/{key}\noutput = /dev/null"
        )?;
    }
    std::fs::write(&list, lines)?;
    let mut command = lab.bucket.command("curl");
    command
        .args(["-sS", "--fail", "--fail-early"])
        .args(["--parallel", "--parallel-max", "4"])
        .args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user"])
        .arg(format!("{ACCESS_KEY}:{SECRET_KEY}"))
        .args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--config"])
        .arg(list);
    Ok(command)
}

/// Both sides go to MinIO directly, and find its files in the page cache.
fn restore(lab: &Lab) -> anyhow::Result<Row> {
    let (endpoint, home) = (
        format!("http://{}", lab.bucket.direct),
        lab.folder("restore")?,
    );
    let objects = lab.bucket.objects()?.into_iter().map(|(key, _)| key);
    let keys: Vec<_> = objects.filter(|key| key.contains(".log")).collect();
    let mut download = download(lab, &keys, home.path())?;
    let (data, file) = (home.path().join("data"), home.path().join("written"));
    let mut restore = lab.bucket.archive_command(&endpoint)?;
    restore.args(["restore", "-o", "json", "--group", GROUP, "--store"]);
    restore.arg(&data);

    let (mut plain, mut restored) = ([0.0; ROUNDS], [0.0; ROUNDS]);
    for round in 0..ROUNDS {
        let began = Instant::now();
        let status = json_lines(&output(&mut restore)?)?
            .pop()
            .unwrap_or_default();
        let mib = figure(&status, "/doneBytes")? / MIB;
        restored[round] = mib / began.elapsed().as_secs_f64();
        std::fs::remove_dir_all(&data)?;

        let began = Instant::now();
        output(&mut download)?;
        let (mut log, chunk) = (std::fs::File::create(&file)?, vec![1; 1 << 20]);
        (0..mib as usize).try_for_each(|_| log.write_all(&chunk))?;
        log.sync_all()?;
        plain[round] = mib / began.elapsed().as_secs_f64();
        std::fs::remove_file(&file)?;
    }
    eprintln!("download and write {plain:.0?} MiB/s, restore {restored:.0?} MiB/s");
    let name = "MiB of log a second: download and write, restore";
    Ok(Row::at_least(name, [plain, restored].map(median), 0.5))
}
