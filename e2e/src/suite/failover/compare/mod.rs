//! A master that is moved, frozen and killed, with our servers and with Java's, in one table.
//!
//! **Invariant:** one group runs at a time, under the load and the judge of the failover suite. A group
//! that could not be measured is an error, never a lead of the others.

pub(in crate::suite) mod figures;

use crate::cluster::program;
use crate::java::JavaTools;
use crate::suite::fixtures::history::judge;
use crate::suite::fixtures::load::{Load, Shared};
use crate::suite::fixtures::trio::{Keys, Trio};
use crate::suite::fixtures::verdict::read_all;
use anyhow::Context as _;
use figures::{Cost, longest_pause};
use rustix::process::Signal;
use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

/// Longest pause that is waited out.
const WRITABLE: Duration = Duration::from_mins(1);
const CAUGHT_UP: Duration = Duration::from_secs(10);
/// Sends that are acknowledged before the first event, so that a JVM has compiled their path.
const WARM: usize = 5000;
/// And before and after each: a master that takes one send and stalls has not ended the pause.
const STEADY: usize = 500;

const STRICT: Keys = &[
    ("inSyncReplicas", "2"),
    ("minInSyncReplicas", "2"),
    ("allAckInSyncStateSet", "true"),
];
const OURS: [(&str, Keys); 2] = [
    ("ours, quorum", &[("inSyncReplicas", "2")]),
    ("ours, strict", STRICT),
];
const JAVA: [(&str, Keys); 2] = [("Java, defaults", &[]), ("Java, strict", STRICT)];

/// What happens to the master. The kill is last, so that nobody has to be started again.
const EVENTS: [(&str, Option<Signal>); 3] = [
    ("switchover", None),
    ("master frozen", Some(Signal::STOP)),
    ("master killed", Some(Signal::KILL)),
];

/// What came of one group.
struct Row {
    name: &'static str,
    /// By event.
    costs: Vec<Cost>,
    acknowledged: usize,
    /// All that the judge found.
    faults: usize,
}

/// Measures the groups whose names hold `only` and prints the table. Answers whether ours had no fault,
/// and a shorter pause than every group of Java in every event.
pub fn compare_failover(only: Option<&str>) -> anyhow::Result<bool> {
    let wanted = |(name, _): &(&str, Keys)| only.is_none_or(|part| name.contains(part));
    let (mut ours, mut java) = (Vec::new(), Vec::new());
    for (name, keys) in OURS.into_iter().filter(wanted) {
        ours.push(measure(name, None, keys).context(name)?);
    }
    if JAVA.iter().any(wanted) {
        let tools = JavaTools::prepare()?.for_servers();
        for (name, keys) in JAVA.into_iter().filter(wanted) {
            java.push(measure(name, Some(&tools), keys).context(name)?);
        }
    }
    anyhow::ensure!(ours.len() + java.len() > 0, "no group has such a name");
    print_table(ours.iter().chain(&java))?;
    let behind: Vec<String> = ours.iter().flat_map(|row| row.behind(&java)).collect();
    let mut out = std::io::stdout().lock();
    if !behind.is_empty() {
        writeln!(out, "not ahead: {}", behind.join("; "))?;
    } else if !ours.is_empty() && !java.is_empty() {
        writeln!(out, "ahead in every figure")?;
    }
    Ok(behind.is_empty())
}

impl Row {
    /// Where it is not ahead.
    fn behind(&self, others: &[Self]) -> Vec<String> {
        let mut behind = Vec::new();
        if self.faults > 0 || self.costs.iter().any(|cost| !cost.ended) {
            behind.push(format!("{}: faults", self.name));
        }
        for other in others {
            for ((own, their), (event, _)) in self.costs.iter().zip(&other.costs).zip(EVENTS) {
                if !own.is_ahead_of(their) {
                    behind.push(format!("{} against {}: {event}", self.name, other.name));
                }
            }
        }
        behind
    }
}

fn print_table<'a>(rows: impl Iterator<Item = &'a Row>) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(
        out,
        "Longest time without an acknowledged send, and acknowledged messages lost ({}).\n\
         Late: answered after more than 3 s, when the official producer would have given up.",
        program()?.display()
    )?;
    write!(out, "{:<16}", "group")?;
    for (event, _) in EVENTS {
        write!(out, "{event:<32}")?;
    }
    writeln!(out, "acknowledged  faults")?;
    for row in rows {
        write!(out, "{:<16}", row.name)?;
        for cost in &row.costs {
            write!(out, "{:<32}", cost.to_string())?;
        }
        writeln!(out, "{:<14}{}", row.acknowledged, row.faults)?;
    }
    Ok(())
}

fn measure(name: &'static str, java: Option<&JavaTools>, keys: Keys) -> anyhow::Result<Row> {
    eprintln!("{name}: starts");
    let trio = Trio::start(java, keys)?;
    let shared = Arc::new(Shared::new());
    let load = Load::start(trio.group.runtime.handle(), &shared, &trio.group.wire);
    await_acks(&shared, WARM)?;
    // Each with the first acknowledgement whose loss would be put down to it.
    let mut played = Vec::new();
    for (event, signal) in EVENTS {
        trio.await_whole()
            .with_context(|| format!("before: {event}"))?;
        let first = if played.is_empty() {
            0
        } else {
            shared.history().acks.len()
        };
        let cost = play(&trio, &shared, signal).context(event)?;
        eprintln!("{name}: {event}: {} ms", cost.pause.as_millis());
        played.push((first, cost));
    }
    trio.group.runtime.block_on(load.stop(CAUGHT_UP))?;
    let master = trio.master()?;
    let last =
        trio.group
            .runtime
            .block_on(read_all(&trio.group.admin, &trio.group.wire, &master))?;
    let stored = last.stored.iter().filter_map(|seen| seen.number).collect();
    let history = shared.history();
    let mut rest = history.acks.as_slice();
    for (first, cost) in played.iter_mut().rev() {
        let (earlier, own) = rest.split_at(*first);
        cost.count_lost(own, &stored);
        rest = earlier;
    }
    let (examples, faults) = judge(&history, &last);
    for fault in examples.iter().take(3) {
        eprintln!("{name}: {fault}");
    }
    Ok(Row {
        name,
        costs: played.into_iter().map(|(_, cost)| cost).collect(),
        acknowledged: history.acks.len(),
        faults,
    })
}

/// Signals the master, or moves it; one that was frozen goes on once another takes sends.
fn play(trio: &Trio, shared: &Shared, signal: Option<Signal>) -> anyhow::Result<Cost> {
    await_acks(shared, STEADY)?;
    let old = trio.master()?;
    let began = shared.now();
    match signal {
        Some(signal) => trio.group.cluster.signal(&old, signal)?,
        None => trio.switch_over()?,
    }
    let taken_over = shared.ack_after(began, Some(&old), WRITABLE);
    let ended = trio.group.runtime.block_on(taken_over).is_some();
    if ended {
        await_acks(shared, STEADY)?;
    }
    let during = began..shared.now();
    if signal == Some(Signal::STOP) {
        trio.group.cluster.signal(&old, Signal::CONT)?;
    }
    Ok(Cost {
        pause: longest_pause(&shared.history().acks, &during),
        ended,
        ..Cost::default()
    })
}

fn await_acks(shared: &Shared, more: usize) -> anyhow::Result<()> {
    let wanted = shared.history().acks.len() + more;
    crate::until(WRITABLE, "sends that are acknowledged", || {
        Ok(shared.history().acks.len() >= wanted)
    })
}
