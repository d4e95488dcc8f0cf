//! The suite `unnoticed`: switchovers, restarts and kills under official clients with default settings.
//!
//! **Invariant:** all clients run through the same events on one cluster. Tests assert on counts and on
//! order. Gaps are printed and never asserted on; `cargo xtask bench waits` measures them.

mod applications;
pub mod events;
pub mod figures;
mod journal;
mod ours;

use super::{Case, Chosen, Outcome};

pub use applications::{Applications, Endpoints};
pub(crate) use applications::{KEYED_TOPICS, Login};
pub(crate) use events::{AFTERMATH, ROUTE_REFRESH};
pub(crate) use figures::EventReport;
pub use journal::now;
pub use ours::Ours;

struct Test {
    name: &'static str,
    play: fn(&mut Ours, &mut Applications) -> anyhow::Result<()>,
    judge: fn(&EventReport) -> anyhow::Result<String>,
}

/// The kills come early, because a pop whose response they lose is delivered again only after a minute.
const TESTS: [Test; 4] = [
    Test {
        name: "a killed replica that serves readers fails no send and loses nothing",
        play: Ours::kill_read_replica,
        judge: EventReport::no_send_failed,
    },
    Test {
        name: "two switchovers in a row fail no send and keep order",
        play: |ours, load| events::switch_over_twice(ours, load),
        judge: EventReport::no_send_failed,
    },
    Test {
        name: "a killed master loses nothing that was acknowledged and keeps order",
        play: |ours, load| events::kill_master(ours, load),
        judge: EventReport::nothing_lost_or_reordered,
    },
    Test {
        name: "a rolling restart fails no send and keeps order",
        play: |ours, load| events::roll(ours, load),
        judge: EventReport::no_send_failed,
    },
];
const LOCKS: &str = "a new master gives no locked queue to another consumer";

pub(super) fn tests() -> Vec<String> {
    TESTS.map(|test| test.name.to_owned()).to_vec()
}

/// Runs the chosen tests. After an event that could not be completed the rest are skipped.
pub(super) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let (mut ours, mut load) = Ours::start()?;
    let (mut completed, mut others) = (Vec::new(), Vec::new());
    for test in TESTS.iter().filter(|test| chosen.has(test.name)) {
        if !others.is_empty() {
            others.push(Case::skipped(test.name, "an earlier event failed"));
        } else if let Err(error) = (test.play)(&mut ours, &mut load) {
            others.push(Case::of(test.name, Err(error)));
        } else {
            completed.push(test);
        }
    }
    let reports = completed.into_iter().zip(load.finish()?);
    let judged = reports.map(|(test, report)| Case::of(test.name, (test.judge)(&report)));
    let mut cases: Vec<Case> = judged.chain(others).collect();
    if !ours.stolen_locks.is_empty() {
        cases.push(Case::of(LOCKS, no_lock_was_stolen(&ours.stolen_locks)));
    }
    if cases.iter().any(|case| case.outcome == Outcome::Failed) {
        let cluster = &mut ours.group.cluster;
        cluster.keep_data();
        eprintln!(
            "{}, the servers' in {}",
            load.logs(),
            cluster.root().display()
        );
    } else {
        load.discard_logs()?;
    }
    Ok(cases)
}

fn no_lock_was_stolen(stolen: &[usize]) -> anyhow::Result<String> {
    anyhow::ensure!(
        stolen.iter().all(|count| *count == 0),
        "locked queues granted after each change of master: {stolen:?}"
    );
    Ok(format!("{} changes of master", stolen.len()))
}
