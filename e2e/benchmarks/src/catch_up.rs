//! What a consumer that catches up from disk does to the latency of sends to another topic.
//!
//! **Invariant:** every run starts with a backlog that is not in the page cache, and fails unless the kernel
//! confirms that the broker read the consumed messages from the disk.

use crate::Options;
use crate::alone::{Alone, Side};
use crate::cgroup::Container;
use crate::results::{Figure, Figures, Row};
use crate::turns::{Priority, Window, bench, bench_at, beside, fill};
use anyhow::Context as _;
use rmq_e2e::process::output;
use rmq_net::ClientSecurity;
use std::path::Path;
use std::process::Command;

pub(crate) const NAMES: [&str; 2] = ["catch-up: from disk, no memory limit", LIMITED];
const LIMITED: &str = "catch-up: from disk, cgroup of 512 MiB";
const LIMIT_MIB: u64 = 512;
const SEND_RATE: f64 = 10_000.0;
const BACKLOG: &str = "--topic=backlog";
const MESSAGES_PER_MIB: u64 = 1024;

const ALONE: &str = "alone";
/// Four times the send rate. It leaves CPU free, so it shows the effect of the disk alone.
const PACED: &str = "paced consumer";
const UNPACED: &str = "unpaced consumer";

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    measure_with(name, options, 6144, Priority::Equal)
}

/// The same with other defaults for the consumer's backlog and priority.
pub(crate) fn measure_with(
    name: &str,
    options: &Options,
    mib: u64,
    priority: Priority,
) -> anyhow::Result<Row> {
    let (turns, priority) = (
        options.turns(),
        options.neighbour_priority.unwrap_or(priority),
    );
    let limit = (name == LIMITED)
        .then(|| Container::create(LIMIT_MIB, None))
        .transpose();
    let limit = limit.context("memory cgroups are not available; this row needs root on Linux")?;
    // The scrub would read the start of the backlog into the cache, and add to the reads from disk.
    let keys = [
        options.keys(),
        vec![("scrubBytesPerSecond", "0".to_owned())],
    ]
    .concat();
    let mut broker = Alone::start_with(Side::Ours, &keys, ClientSecurity::default())?;
    fill(
        &broker.address,
        BACKLOG,
        options.backlog_mib.unwrap_or(mib) * MESSAGES_PER_MIB,
    )?;
    let series = turns.take(&[ALONE, PACED, UNPACED], |consumer| {
        // The kernel does not evict pages that a running broker has mapped.
        broker.restart(limit.as_ref(), evict)?;
        if limit.is_some() {
            // A container that has run for a while is at its limit, and reclaims a page for each new one.
            fill(
                &broker.address,
                "--topic=recent",
                LIMIT_MIB * MESSAGES_PER_MIB,
            )?;
            rustix::fs::sync();
        }
        match consumer {
            ALONE => send(&broker.address, turns.window),
            // A lagging consumer gets at most 8 messages from a pull.
            PACED => send_beside(&broker, "--max=8 --rate=5000", turns.window, priority),
            _ => send_beside(&broker, "", turns.window, priority),
        }
    })?;
    let mut row = Row::new(name, series);
    for (consumer, limit) in [(PACED, 1.5), (UNPACED, 2.0)] {
        row.compare(consumer, ALONE, &[Figure::P99Micros.goal(limit)]);
        row.require_pace(consumer, SEND_RATE);
    }
    // Sends must not be spared by leaving the consumer behind.
    if row.value(PACED, Figure::ConsumedPerSecond) < Some(3.6 * SEND_RATE) {
        row.missed.push(format!("the {PACED} fell behind"));
    }
    Ok(row)
}

fn send(broker: &str, window: Window) -> anyhow::Result<Figures> {
    let mut figures = bench(broker, &format!("send --rate={SEND_RATE}"), window)?.figures();
    // It would charge the consumer's cost to the sends.
    figures.remove(&Figure::CpuMicrosPerMessage);
    Ok(figures)
}

fn send_beside(
    broker: &Alone<'_>,
    pace: &str,
    window: Window,
    priority: Priority,
) -> anyhow::Result<Figures> {
    let (address, before) = (broker.address.as_str(), read_mib(broker.pid())?);
    let pull = format!("pull -c8 --fill=0 --no-create {BACKLOG} {pace}");
    let consume = |longer| bench_at(priority, address, &pull, longer);
    let (mut figures, pulled) = beside(window, || send(address, window), consume)?;
    let read = read_mib(broker.pid())? - before;
    let consumed = pulled.messages / MESSAGES_PER_MIB as f64;
    anyhow::ensure!(
        read >= consumed,
        "the broker delivered {consumed:.0} MiB but read only {read:.0} MiB from disk; \
         raise --backlog-mib, and set TMPDIR to a folder on a disk"
    );
    *figures.entry(Figure::Failures).or_default() += pulled.failures();
    figures.insert(Figure::ConsumedPerSecond, pulled.messages / pulled.seconds);
    figures.insert(Figure::DiskMibPerSecond, read / pulled.seconds);
    Ok(figures)
}

/// Drops the commit log and the consume queues from the page cache.
fn evict(store: &Path) -> anyhow::Result<()> {
    rustix::fs::sync();
    let mut find = Command::new("find");
    find.args([store.join("commitlog"), store.join("consumequeue")]);
    output(find.args("-type f -exec dd if={} iflag=nocache count=0 ;".split(' '))).map(drop)
}

/// What a process has read from block devices so far.
fn read_mib(pid: u32) -> anyhow::Result<f64> {
    let path = format!("/proc/{pid}/io");
    let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    let bytes = text
        .lines()
        .find_map(|line| line.strip_prefix("read_bytes: "));
    Ok(bytes
        .context("the kernel reports no read_bytes")?
        .parse::<f64>()?
        / f64::from(1 << 20))
}
