//! What a consumer that catches up from disk does to the latency of sends to another topic.
//!
//! **Invariant:** every run starts with a backlog that is not in the page cache, and fails unless the kernel
//! confirms that the broker read the consumed messages from the disk.

use crate::compare;
use crate::generator::{Window, bench, fill};
use crate::options::Options;
use crate::results::{Figure, Figures, Row};
use crate::systems::{Deployment, Setup, System};
use anyhow::Context as _;
use rmq_e2e::process::output;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

pub(crate) const NAME: &str = "catch-up: from disk, no memory limit";
/// The consumer runs this much longer than the sends, which take a moment to connect.
const OVERLAP: Duration = Duration::from_millis(200);
const SEND_RATE: u32 = 10_000;
const BACKLOG: &str = "--topic=backlog";
const MESSAGES_PER_MIB: u64 = 1024;

const ALONE: &str = "alone";
/// Four times the send rate. It leaves CPU free, so it shows the effect of the disk alone.
const PACED: &str = "paced consumer";
const UNPACED: &str = "unpaced consumer";

pub(crate) fn measure(options: &Options) -> anyhow::Result<Vec<Row>> {
    let setup = Setup {
        // The scrub would read the start of the backlog into the cache, and add to the reads from disk.
        has_scrub: false,
        ..Setup::ONE_BROKER
    };
    let mut broker = Deployment::start(System::Ours, &setup, options)?;
    let messages = options.backlog_mib.unwrap_or(6144) * MESSAGES_PER_MIB;
    fill(&broker.endpoints.master, BACKLOG, messages)?;
    let consumers = [ALONE, PACED, UNPACED];
    let mut row = compare::row(NAME, &consumers, options.rounds(), |index| {
        // The kernel does not evict pages that a running broker has mapped.
        let rocketmq = broker.rocketmq.as_ref().context("no broker")?;
        rocketmq.restart(&mut broker.servers, evict)?;
        match consumers[index] {
            ALONE => send(&broker.endpoints.master, options.window()),
            // A lagging consumer gets at most 8 messages from a pull.
            PACED => send_beside(&broker, "--max=8 --rate=5000", options.window()),
            _ => send_beside(&broker, "", options.window()),
        }
    })?;
    row.rate = Some(SEND_RATE);
    row.judge(PACED, &[Figure::P99Micros.goal(1.5, ALONE)]);
    row.judge(UNPACED, &[Figure::P99Micros.goal(2.0, ALONE)]);
    // Sends must not be spared by leaving the consumer behind.
    if row.value(PACED, Figure::ConsumedPerSecond) < Some(3.6 * f64::from(SEND_RATE)) {
        row.missed.push(format!("the {PACED} fell behind"));
    }
    Ok(vec![row])
}

fn send(broker: &str, window: Window) -> anyhow::Result<Figures> {
    Ok(bench(broker, &format!("send --rate={SEND_RATE}"), window)?.figures())
}

fn send_beside(broker: &Deployment, pace: &str, window: Window) -> anyhow::Result<Figures> {
    let address = &broker.endpoints.master;
    let pid = broker.servers.pid_at(address)?;
    let before = read_mib(pid)?;
    let pull = format!("pull -c8 --fill=0 --no-create {BACKLOG} {pace}");
    let longer = Window::without_warmup(window.warmup + window.duration + OVERLAP);
    let (sent, pulled) = std::thread::scope(|scope| {
        let consumer = scope.spawn(|| bench(address, &pull, longer));
        (send(address, window), consumer.join())
    });
    let mut figures = sent?;
    let pulled = pulled.ok().context("the consumer panicked")??;
    let read = read_mib(pid)? - before;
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
