//! A whole new cluster, as on a laptop: the time until its first message is consumed, and its idle memory.
//!
//! **Invariant:** both sides start a NameServer, a broker and a proxy in turn, and have the same client.
//! The memory is that of every process, so ours includes `up` and the console.

use super::alone::median;
use super::idle::let_pass;
use super::row::{JAVA, OURS, Row};
use crate::cluster::{Cluster, program};
use crate::java::{JavaServer, JavaTools};
use crate::poll::until_done;
use crate::process::output;
use anyhow::Context as _;
use std::process::Command;
use std::time::{Duration, Instant};

pub(super) const NAME: &str = "laptop cluster";
const LIMIT: Duration = Duration::from_mins(1);

pub(super) fn measure(rounds: u32, rest: Duration) -> anyhow::Result<Row> {
    let tools = JavaTools::prepare_for_measurements()?;
    let ours = side(rounds, rest, || {
        let cluster = Cluster::up()?;
        Ok((cluster.name_servers(), cluster))
    })?;
    let java = side(rounds, rest, || {
        let mut server = JavaServer::start_with(&tools, &[])?;
        server.gateway()?;
        Ok((server.name_servers().to_owned(), server))
    })?;
    let mut row = Row::new(NAME, Vec::new());
    for (who, (seconds, mib)) in [(OURS, ours), (JAVA, java)] {
        row.notes.push(format!(
            "{who}: first message consumed after {seconds:.2} s, {mib:.0} MiB when idle"
        ));
    }
    for (what, share) in [("time", ours.0 / java.0), ("memory", ours.1 / java.1)] {
        if share > 0.1 {
            row.missed
                .push(format!("more than a tenth of Java's {what}"));
        }
    }
    Ok(row)
}

/// The median seconds of the starts, and the MiB after the last one.
fn side<T>(
    rounds: u32,
    rest: Duration,
    start: impl Fn() -> anyhow::Result<(String, T)>,
) -> anyhow::Result<(f64, f64)> {
    let (mut seconds, mut mib) = (Vec::new(), 0.0);
    for round in 1..=rounds {
        let begun = Instant::now();
        let (address, _servers) = start()?;
        let admin = |line: &str| {
            until_done(LIMIT, line, || {
                output(
                    Command::new(program()?)
                        .args(["admin", "-n", &address])
                        .args(line.split(' ')),
                )
            })
        };
        admin("topic create first")?;
        admin("send first hello")?;
        let read = admin("consume first --from first --max 1 --body-only")?;
        seconds.push(begun.elapsed().as_secs_f64());
        anyhow::ensure!(read.trim() == "hello", "consumed {read:?}");
        if round == rounds {
            let_pass(rest);
            mib = mib_below(&std::process::id().to_string())?;
        }
    }
    Ok((median(&seconds), mib))
}

/// The proportional set size of a process's descendants, in which a page that they share counts once.
fn mib_below(pid: &str) -> anyhow::Result<f64> {
    let mut mib = 0.0;
    for entry in std::fs::read_dir("/proc")?.flatten() {
        let field = |file: &str, key: &str| {
            let text = std::fs::read_to_string(entry.path().join(file)).ok()?;
            let mut words = text.split_whitespace().skip_while(|word| *word != key);
            words.nth(1).map(str::to_owned)
        };
        if field("status", "PPid:").as_deref() == Some(pid) {
            let kib = field("smaps_rollup", "Pss:").context("a server has ended")?;
            mib += kib.parse::<f64>()? / 1024.0 + mib_below(&entry.file_name().to_string_lossy())?;
        }
    }
    Ok(mib)
}
