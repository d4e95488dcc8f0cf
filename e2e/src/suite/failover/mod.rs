//! A cluster of three controllers and groups of three, and everything that may happen to a master,
//! while producers and a consumer go on.
//!
//! **Invariant:** the cluster is `examples/ha.yaml` as `rocketmq up` runs it. The last case judges what
//! all clients saw in all others; the times in the details are told and not judged.
//!
//! `--rounds` or `E2E_FAILOVER_ROUNDS` says how many kills and switchovers there are.

pub(super) mod java;
mod java_controller;
mod minimum;
mod mixed;
mod mqadmin;
pub(super) mod network;

use super::fixtures::progress;
use super::fixtures::run::Run;
use super::{Case, Chosen, Outcome};
use anyhow::Context as _;

pub(crate) use java::{Endurance, Said};
pub(super) use mixed::secured::play as secured_mixed_group;

const ROUNDS: u32 = 6;
const ROUNDS_MAX: u32 = 500;

type Play = fn(&mut Run, u32) -> anyhow::Result<String>;

pub(super) const CASES: &[(&str, Play)] = &[
    ("a killed master is replaced", |run, rounds| {
        run.kills(rounds)
    }),
    (
        "the next master knows how far consumers were",
        progress::through_kills,
    ),
    ("a master moves on purpose", |run, rounds| {
        run.switchovers(rounds)
    }),
    (
        "a frozen master is replaced and knows it when it wakes",
        |run, _| run.freeze(),
    ),
    (
        "a master and the controllers' leader are killed together",
        |run, _| run.kill_with_leader(),
    ),
    (
        "all members are killed, and the last master comes back last",
        |run, _| run.kill_all(),
    ),
    (
        "a replica that lost its disk is whole again and can be master",
        |run, _| run.lose_disk(),
    ),
    (
        "a reader far behind is served by a replica until it is near the end",
        |run, _| run.read_from_replica(),
    ),
    (
        "in a group of its own, a master without replicas follows its minimum without a restart",
        |_, _| minimum::lowered_and_raised(),
    ),
];
const VERDICT: &str = "nothing that was acknowledged is lost, and there never were two masters";

/// Runs all cases on one cluster; after one that failed the others are skipped.
pub(super) fn run(chosen: &Chosen, rounds: Option<u32>) -> anyhow::Result<Vec<Case>> {
    let rounds = rounds_of(rounds)?;
    let mut run = Run::start()?;
    let mut cases = chosen.until_failure(CASES, |(_, play)| play(&mut run, rounds));
    cases.push(Case::of(VERDICT, run.verdict()));
    if cases.iter().any(|case| case.outcome == Outcome::Failed) {
        run.group.cluster.keep_data();
    }
    Ok(cases)
}

/// How often things are repeated that are.
fn rounds_of(asked: Option<u32>) -> anyhow::Result<u32> {
    let rounds = match (asked, std::env::var("E2E_FAILOVER_ROUNDS")) {
        (Some(rounds), _) => rounds,
        (None, Ok(text)) => text
            .parse()
            .with_context(|| format!("E2E_FAILOVER_ROUNDS={text} is no whole number"))?,
        (None, Err(_)) => ROUNDS,
    };
    anyhow::ensure!(
        (1..=ROUNDS_MAX).contains(&rounds),
        "{rounds} rounds: there may be 1 to {ROUNDS_MAX}"
    );
    Ok(rounds)
}
