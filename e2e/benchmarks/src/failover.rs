//! A master that is moved, frozen and killed, with our servers and with Java's, in one table.
//!
//! **Invariant:** one group runs at a time, under the load and the judge of the failover suite. A group
//! that could not be measured is an error, never a lead of the others.

use crate::options::{Options, System};
use crate::results::{Figure, Figures, Row, Series};
use anyhow::Context as _;
use rmq_e2e::java::JavaTools;
use rmq_e2e::suite::fixtures::history::judge;
use rmq_e2e::suite::fixtures::load::{Load, Shared};
use rmq_e2e::suite::fixtures::pause::longest_pause;
use rmq_e2e::suite::fixtures::trio::{Keys, Trio};
use rmq_e2e::suite::fixtures::verdict::read_all;
use rustix::process::Signal;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

/// Longest pause that is waited out.
const WRITABLE: Duration = Duration::from_mins(1);
/// The official producer waits so long for an answer, in microseconds.
const CLIENT_WAITS: u64 = 3_000_000;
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

/// Ours must have no fault, and a shorter pause than every group of Java in every event.
pub(crate) fn measure(_: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    let mut rows = EVENTS.map(|(event, _)| Row::new(event, Vec::new()));
    let part = options.groups.as_deref().unwrap_or_default();
    for (system, groups) in [(System::Ours, OURS), (System::Java, JAVA)] {
        for (name, keys) in groups
            .into_iter()
            .filter(|it| options.wants(system) && it.0.contains(part))
        {
            let java = (system == System::Java)
                .then(JavaTools::prepare_for_measurements)
                .transpose()?;
            let runs = (0..options.rounds).map(|_| run(name, java.as_ref(), keys).context(name));
            let runs = runs.collect::<anyhow::Result<Vec<_>>>()?;
            for (event, row) in rows.iter_mut().enumerate() {
                let own = runs.iter().map(|run| run[event].clone());
                row.series.push(Series::new(name, own.collect()));
            }
        }
    }
    anyhow::ensure!(
        !rows[0].series.is_empty(),
        "--systems and --groups leave no group"
    );
    for row in &mut rows {
        for (ours, java) in OURS
            .iter()
            .flat_map(|ours| JAVA.map(|java| (ours.0, java.0)))
        {
            row.compare_if_run(ours, java, &[Figure::PauseMillis.goal(1.0)]);
        }
    }
    Ok(rows.into())
}

/// The figures of each event in a new group. What the judge finds counts as failures of the last.
fn run(name: &str, java: Option<&JavaTools>, keys: Keys) -> anyhow::Result<Vec<Figures>> {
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
        eprintln!("{name}: {event}: {:.0} ms", cost[&Figure::PauseMillis]);
        played.push((first, cost));
    }
    trio.group.runtime.block_on(load.stop(CAUGHT_UP))?;
    let master = trio.master()?;
    let last =
        trio.group
            .runtime
            .block_on(read_all(&trio.group.admin, &trio.group.wire, &master))?;
    let stored: HashSet<_> = last.stored.iter().filter_map(|seen| seen.number).collect();
    let history = shared.history();
    let mut rest = history.acks.as_slice();
    for (first, cost) in played.iter_mut().rev() {
        let (earlier, own) = rest.split_at(*first);
        let lost = own.iter().filter(|ack| !stored.contains(&ack.number));
        // A send that was answered later has failed for the official producer.
        let in_time = lost.filter(|ack| ack.ended - ack.began <= CLIENT_WAITS);
        cost.insert(Figure::Lost, in_time.count() as f64);
        rest = earlier;
    }
    let (examples, faults) = judge(&history, &last);
    for fault in examples.iter().take(3) {
        eprintln!("{name}: {fault}");
    }
    if let Some((_, cost)) = played.last_mut() {
        *cost.entry(Figure::Failures).or_default() += faults as f64;
    }
    Ok(played.into_iter().map(|(_, cost)| cost).collect())
}

/// Signals the master, or moves it; one that was frozen goes on once another takes sends.
fn play(trio: &Trio, shared: &Shared, signal: Option<Signal>) -> anyhow::Result<Figures> {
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
    let pause = longest_pause(&shared.history().acks, &during);
    Ok(Figures::from([
        (Figure::PauseMillis, pause.as_secs_f64() * 1e3),
        (Figure::Failures, f64::from(!ended)),
    ]))
}

fn await_acks(shared: &Shared, more: usize) -> anyhow::Result<()> {
    let wanted = shared.history().acks.len() + more;
    rmq_e2e::until(WRITABLE, "sends that are acknowledged", || {
        Ok(shared.history().acks.len() >= wanted)
    })
}
