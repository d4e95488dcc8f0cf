//! A whole new cluster, as on a laptop: the time until its first message is consumed, and its idle memory.
//!
//! **Invariant:** both sides start a NameServer, a broker and a proxy in turn, and have the same client.
//! The memory is that of every process, so ours includes `up` and the console.

use crate::Options;
use crate::alone::{Side, each_side};
use crate::idle::let_pass;
use crate::results::{Figure, Figures, Row};
use anyhow::Context as _;
use rmq_e2e::cluster::{Cluster, program};
use rmq_e2e::java::JavaServer;
use rmq_e2e::poll::until_done;
use rmq_e2e::process::output;
use std::process::Command;
use std::time::{Duration, Instant};

const LIMIT: Duration = Duration::from_mins(1);

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    let goals = [Figure::Millis.goal(0.1), Figure::ResidentMib.goal(0.1)];
    let mut rows = each_side(&[name], options, &goals, |side| {
        let runs = match side {
            Side::Java(tools) => starts(options, || {
                let mut server = JavaServer::start_with(tools, &[])?;
                server.gateway()?;
                Ok((server.name_servers().to_owned(), server))
            }),
            _ => starts(options, || Cluster::up().map(|it| (it.name_servers(), it))),
        };
        Ok(vec![runs?])
    })?;
    Ok(rows.remove(0))
}

/// The time of each start, and the memory after the last one.
fn starts<T>(
    options: &Options,
    start: impl Fn() -> anyhow::Result<(String, T)>,
) -> anyhow::Result<Vec<Figures>> {
    let mut runs = Vec::new();
    for round in 1..=options.rounds {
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
        let mut run = Figures::from([(Figure::Millis, begun.elapsed().as_secs_f64() * 1e3)]);
        anyhow::ensure!(read.trim() == "hello", "consumed {read:?}");
        if round == options.rounds {
            let_pass(options.rest);
            run.insert(
                Figure::ResidentMib,
                mib_below(&std::process::id().to_string())?,
            );
        }
        runs.push(run);
    }
    Ok(runs)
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
