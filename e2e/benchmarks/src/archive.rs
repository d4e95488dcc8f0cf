//! What an archive costs a single broker, and how fast a restore is, as ratios within one run.
//!
//! **Invariant:** both sides of a row get the same load, of bodies that compress about 2:1. A run in which a send
//! failed misses its goal. The bucket is MinIO on this host, and its CPU time is not the broker's.

use crate::Options;
use crate::alone::Usage;
use crate::results::{Figure, Row};
use crate::turns::{Window, bench};
use anyhow::Context as _;
use rmq_e2e::bucket::{ACCESS_KEY, Fault, NAME, SECRET_KEY, Store};
use rmq_e2e::process::output;
use rmq_e2e::suite::archive::lab::{GROUP, Lab, json_lines};
use rmq_e2e::suite::archive::lone::Lone;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

pub(crate) const MIB: f64 = 1_048_576.0;
pub(crate) const NAMES: [&str; 2] = ["archive: sends", "archive: requests"];
pub(crate) const PACED: &str = "send --random 50 --rate 10000";
const SAMPLE: Duration = Duration::from_millis(20);
/// About 23 MiB of log in a second.
const FILLING: &str = "--batch 10 --rate 2000 --connections 4";
/// Fills the smallest log with several full objects, so that the uploader has all of its buffers.
const SMALL_SECONDS: f64 = 4.0;

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    Lab::run(Store::Minio, |lab| match name {
        "archive: sends" => sends(lab, options),
        "archive: requests" => requests(lab, 2.0 * options.window().duration.as_secs_f64()),
        _ => size(lab, options.rounds),
    })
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

fn send(address: &str, seconds: f64, load: &str) -> anyhow::Result<()> {
    let window = Window::without_warmup(Duration::from_secs_f64(seconds));
    let report = bench(address, &format!("send --random 50 {load}"), window)?;
    report.figure(Figure::MessagesPerSecond).map(drop)
}

/// The interval is as short as the warm-up, so that every run holds the uploads of its own sends.
fn sends(lab: &Lab, options: &Options) -> anyhow::Result<Vec<Row>> {
    const SIDES: [&str; 3] = ["no archive", "archive", "bucket away"];
    let (off, on) = (start(lab, None)?, start(lab, Some("2000"))?);
    let proxy = lab.bucket.proxy()?;
    lab.bucket.yield_cores()?;
    let mut turns = options.turns();
    turns.window.warmup = Duration::from_secs(2);
    let series = turns.take(&SIDES, |side| {
        let lone = if side == SIDES[0] { &off } else { &on };
        proxy.set((side == SIDES[2]).then_some(Fault::Away));
        let report = bench(&lone.address, PACED, turns.window)?;
        proxy.set(None);
        on.group.flush_archive()?;
        Ok(report.figures())
    })?;
    let mut row = Row::new("10,000 sends a second", series);
    let goals = [
        Figure::P99Micros.goal(1.5),
        Figure::CpuMicrosPerMessage.goal(1.5),
    ];
    row.compare(SIDES[1], SIDES[0], &goals);
    row.compare(SIDES[2], SIDES[0], &goals[..1]);
    // On a host that cannot keep the rate, all sides would measure only a queue.
    for side in SIDES {
        row.require_pace(side, 10_000.0);
        row.require_no_failures(side);
    }
    Ok(vec![row])
}

fn requests(lab: &Lab, seconds: f64) -> anyhow::Result<Vec<Row>> {
    let hourly = |lab: &Lab, queues: &str| {
        let (lone, proxy) = (start(lab, Some("1000"))?, lab.bucket.proxy()?);
        let load = format!("--rate 5000 {queues}");
        // Creates the topics, and the files of all their queues.
        send(&lone.address, 3.0, &load)?;
        lone.group.flush_archive()?;
        let before = proxy.requests();
        send(&lone.address, seconds, &format!("{load} --no-create"))?;
        lone.group.flush_archive()?;
        anyhow::Ok((proxy.requests() - before) as f64 * 3600.0 / seconds)
    };
    let few = hourly(lab, "--queues 10")?;
    let many = Lab::run(Store::Minio, |lab| hourly(lab, "--topics 1000 --queues 10"))?;
    Ok(vec![Row::pair(
        "interval of 1 s",
        Figure::RequestsPerHour.goal(1.1),
        [("10 queues", &[few]), ("10,000 queues", &[many])],
    )])
}

fn size(lab: &Lab, rounds: u32) -> anyhow::Result<Vec<Row>> {
    let (off, mut on) = (start(lab, None)?, start(lab, Some("30000"))?);
    let proxy = lab.bucket.proxy()?;
    let added = |seconds: f64, fault| {
        let with = peak_memory(&on, || {
            proxy.set(fault);
            std::thread::scope(|scope| {
                let address = &off.address;
                let other = scope.spawn(move || send(address, seconds, FILLING));
                send(&on.address, seconds, FILLING)?;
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
    let added = |name, limit, (reference, base), mib| {
        Row::pair(
            name,
            Figure::Mib.goal(limit),
            [(reference, &[base]), ("measured", &[mib])],
        )
    };
    Ok(vec![
        added(
            "added memory, tenfold log",
            1.5,
            ("short log", small),
            large,
        ),
        added(
            "added memory after an outage",
            1.5,
            ("short log", small),
            late,
        ),
        added("most added memory", 1.0, ("limit", 128.0), most),
        restore(lab, rounds)?,
    ])
}

/// MiB that a process holds apart from the pages of files.
pub(crate) fn memory(pid: u32) -> anyhow::Result<f64> {
    Ok(Usage::of(pid)?.anonymous_mib)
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
pub(crate) fn download(lab: &Lab, keys: &[String], folder: &Path) -> anyhow::Result<Command> {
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
fn restore(lab: &Lab, rounds: u32) -> anyhow::Result<Row> {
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

    let (mut plain, mut restored) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        let began = Instant::now();
        let status = json_lines(&output(&mut restore)?)?
            .pop()
            .unwrap_or_default();
        let mib = status["doneBytes"].as_f64().context("no doneBytes")? / MIB;
        restored.push(mib / began.elapsed().as_secs_f64());
        std::fs::remove_dir_all(&data)?;

        let began = Instant::now();
        output(&mut download)?;
        let (mut log, chunk) = (std::fs::File::create(&file)?, vec![1; 1 << 20]);
        (0..mib as usize).try_for_each(|_| log.write_all(&chunk))?;
        log.sync_all()?;
        plain.push(mib / began.elapsed().as_secs_f64());
        std::fs::remove_file(&file)?;
    }
    Ok(Row::pair(
        "restore of a log",
        Figure::MibPerSecond.goal(0.5),
        [("download and write", &plain), ("restore", &restored)],
    ))
}
