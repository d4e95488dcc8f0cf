//! The suite `lite`: lite topics are as safe as every other queue.
//!
//! **Invariant:** the load's topic is a parent, so the history checker judges both its queues and its lite topics.
//! The consumer is Java's gRPC client with default settings, and subscribes once.

mod calls;
mod faults;
mod lifetime;
mod paths;
mod reader;
mod stage;
mod verdict;

use crate::suite::{Case, Chosen, Outcome, table};

pub(super) use stage::Stage;

type OnStage = fn(&mut Stage<'_>) -> anyhow::Result<String>;
type Alone = fn() -> anyhow::Result<String>;

/// These share one cluster. The kill comes first, while the load still creates lite topics.
const SHARED: &[(&str, OnStage)] = &[
    (
        "subscriptions and offsets come back after the master is killed",
        faults::kill_master,
    ),
    (
        "subscriptions and offsets come back after a switchover",
        faults::switch_over,
    ),
    (
        "subscriptions outlive a proxy that is killed",
        faults::kill_proxy,
    ),
    (
        "a former master forwards sends, subscriptions, pops and acknowledgements",
        paths::forwarded,
    ),
    (
        "the quotas of a parent slow the sends and reads of its lite topics",
        paths::quotas,
    ),
    (
        "the scrub repairs a damaged message of a lite topic",
        faults::damage_record,
    ),
];
const VERDICT: &str = "every member has every lite topic whole and in order";

/// The longest first: they run side by side.
pub(super) const OTHERS: &[(&str, Alone)] = &[
    (
        "lite topics stay in order through repeated kills, switchovers and proxy restarts",
        || Stage::run(faults::repeatedly),
    ),
    (
        "an idle lite topic expires on every member with its offsets, and stays gone",
        lifetime::expiry,
    ),
    (
        "lite topics outlive a lost volume, a power cut, and the loss of master and proxy together",
        || {
            // Its power cut takes acknowledged records, which a synchronous flush rules out.
            crate::variant::keep_flush(rmq_testing::Flush::Async);
            Stage::run(faults::disasters)
        },
    ),
    (
        "a restored cluster has its lite topics, and a consumer goes on from its offsets",
        lifetime::restore,
    ),
];

pub(super) fn tests() -> Vec<String> {
    table::names(SHARED)
}

pub(super) fn run(chosen: &Chosen) -> Vec<Case> {
    let mut cases = Vec::new();
    let verdict = Stage::run(|stage| {
        cases = chosen.in_turn(SHARED, |(_, play)| play(stage));
        // An error keeps the cluster's folder.
        anyhow::ensure!(
            cases.iter().all(|case| case.outcome == Outcome::Passed),
            "a test above failed"
        );
        Ok(format!("after {} tests", cases.len()))
    });
    cases.push(Case::of(VERDICT, verdict));
    cases
}

pub(super) fn run_others(chosen: &Chosen) -> Vec<Case> {
    chosen.side_by_side(OTHERS, |(_, play)| play())
}
