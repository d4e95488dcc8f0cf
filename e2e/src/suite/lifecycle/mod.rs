//! The lifecycle test: real processes go through a random life of sends, changes and events, and a model says what
//! each consumer must get.
//!
//! **Invariant:** a seed repeats the steps, though not the timing of the processes. Only [`host`] knows `rocketmq up`.

mod clients;
mod consumer;
mod draw;
mod ending;
mod host;
mod judge;
mod model;
mod play;
mod producer;
mod shape;
mod shrink;
mod step;
#[cfg(test)]
mod tests;

use crate::lanes::side_by_side_in;
use crate::suite::fixtures::chance;
use crate::suite::{Case, Chosen};
use crate::variant;
use anyhow::Context as _;
use draw::{Draw, Pair, pairs_of};
use judge::Breach;
use play::At;
use rmq_testing::Variant;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::mem::discriminant;
use std::time::Instant;

pub(crate) use clients::Clients;
pub(crate) use play::{Attempt, Driver, Outcome, play};
pub(crate) use shape::Shape;
pub(crate) use step::{Change, Consumer, Event, Life, Topic};

/// Lives mostly wait for restarts and timers.
const LANES: usize = 6;
/// The seeds of the usual run, and the changes of each.
const USUAL: ([u64; 4], usize) = ([1, 2, 3, 4], 6);
/// Lives that join those seeds, for faults that few lives meet.
const CHOSEN: &[&str] = &[
    "ArchiveOn ShortenRetention(Orders) Start ArchiveOff LengthenRetention(Orders) Send(Plain,Orders) Expire Restart",
    "ArchiveOn RetainByDefault AddReplica Start Send(Batch,Orders) Expire RemoveReplica ArchiveOff AddReplica",
    "ArchiveOn RetainByDefault Start Send(InFlight,Orders) Expire DeleteConsumer(Poppers) CreateConsumer(Poppers) Expire",
];
/// Lives that join the long run, in which a barrier meets other changes while messages wait on both of its sides.
const IN_ORDER: &[&str] = &[
    "ArchiveOn Start KeepOrder Send(Ordered,Orders) Send(Timer,Orders) AddGroup Send(Ordered,Orders) Kill Quota Restore \
     Read Send(Batch,Orders) MoveTopic(Orders) Send(Ordered,Orders) Promote",
    "AddReplica AddGroup KeepOrder Start Send(Ordered,Orders) AddQueues(Orders) Send(Ordered,Orders) Kill SecurityOn \
     Read Send(Ordered,Orders) Send(Transactional,Orders) RemoveQueues(Orders) Send(Ordered,Orders) Expire",
    "AddGroup Start Send(Lite,Sessions) Upgrade KeepOrder Read MoveTopic(Sessions) Send(Lite,Sessions) \
     MoveTopic(Orders) MoveTopic(Audit) Read RemoveGroup Send(Ordered,Audit) DeleteConsumer(Pullers) CreateConsumer(Pullers)",
    "AddGroup Start Send(Transactional,Audit) RemoveGroup KeepOrder AddGroup",
];
/// Lives that join the long run, one for each way in which a stored message could miss its consumer.
const OF_DELIVERY: &[&str] = &[
    "Start Send(Plain,Orders) Jobs Fill",
    "Start Send(Delayed,Orders) Send(Timer,Orders) Send(Retried,Orders) Send(InFlight,Audit) Fill",
    "Start Workers(Pop) Workers(Impatient) Jobs",
    "Start Workers(Pop) Workers(Slow) Jobs",
    "Start Workers(Pop) Jobs Restart Workers(Pull) Workers(Balancing)",
    "Start Jobs Workers(Simple)",
    "Start Workers(Pop) Jobs Fill Jobs Kill",
    "Start Send(Delayed,Orders) Send(Retried,Orders) Send(InFlight,Audit) Upgrade Fill",
    "SwitchMode Start Send(Plain,Orders) Expire Upgrade Jobs",
    "Start Send(Timer,Orders) Send(Retried,Orders) Upgrade Jobs Fill",
    "Start Workers(Simple) Jobs Restart Workers(Fifo)",
    "Start Workers(Pop) Jobs Workers(Namespaced) Jobs Workers(Pull) Jobs Workers(Prefixed)",
    "Start Send(Lite,Sessions) Read Kill Send(Lite,Sessions) Fill",
    "ArchiveOn LengthenRetention(Audit) Start Send(Batch,Audit) ArchiveOff Send(Batch,Audit) Expire ArchiveOn \
     Send(Batch,Audit) DeleteConsumer(Poppers) Fill CreateConsumer(Poppers)",
];
/// Lives that join the long run, in which the upgrade meets compacted history with pending messages of every kind, and
/// messages on both sides of a barrier.
const OF_UPGRADE: &[&str] = &[
    "AddReplica SecurityOn ArchiveOn LengthenRetention(Audit) Start Send(Batch,Audit) Read Send(Ordered,Audit) Expire \
     PassWindow Send(Lite,Sessions) Read Send(Lite,Sessions) Send(Transactional,Audit) Send(Dead,Orders) \
     Send(InFlight,Orders) Send(Retried,Orders) Send(Timer,Audit) Upgrade Send(Lite,Sessions) Read Expire PassWindow",
    "ArchiveOn KeepOrder Start Send(Ordered,Orders) AddGroup Send(Ordered,Orders) Upgrade Send(Ordered,Orders) Read \
     AddQueues(Orders) Send(Ordered,Orders)",
];
/// The seed and the changes of the long run, which covers every pair.
const LONG: (u64, usize) = (1, 1068);

/// `rmq-e2e lifecycle`
#[derive(Debug, clap::Args)]
pub struct LifecycleOptions {
    /// The seed of the lives [default: E2E_FAILOVER_SEED, or a new one]
    #[arg(long)]
    seed: Option<u64>,
    /// How many changes to make; E2E_LANES says how many clusters run at a time
    #[arg(long, default_value_t = LONG.1)]
    changes: usize,
    /// Play these steps, as a failure prints them, instead of random ones; can be repeated
    #[arg(long, conflicts_with_all = ["seed", "changes"])]
    steps: Vec<String>,
    /// Print the steps of each life on a line, for --steps, and play none
    #[arg(long)]
    list: bool,
    /// Draw no upgrade, which needs a build of the last release
    #[arg(long)]
    no_upgrade: bool,
    /// Report a life that fails without reducing it to the steps that it needs
    #[arg(long)]
    no_shrink: bool,
}

/// Plays the lives and prints what came of them. Returns whether all passed.
pub fn run_lifecycle(options: &LifecycleOptions) -> anyhow::Result<bool> {
    let seed = options.seed.unwrap_or_else(chance::seed);
    let mut draw = Draw::new(seed, !options.no_upgrade);
    let possible = draw.missing.clone();
    let given = options.steps.iter().map(|steps| steps.parse());
    let mut lives = given.collect::<anyhow::Result<Vec<Life>>>()?;
    if lives.is_empty() {
        lives = draw.lives_with_workers(options.changes);
    }
    if options.list {
        for life in &lives {
            writeln!(std::io::stdout(), "{life}")?;
        }
        return Ok(true);
    }
    let started = Instant::now();
    let lives: Vec<_> = lives.into_iter().zip(variants(seed)).collect();
    let results = play_all(&lives, !options.no_shrink)?;
    let (mut out, mut covered, mut changes) = (std::io::stdout().lock(), BTreeSet::new(), 0);
    for ((life, _), result) in lives.iter().zip(&results) {
        if let Err(failure) = result {
            writeln!(out, "FAILED {failure:#}")?;
        } else {
            covered.extend(pairs_of(life));
            changes += life.changes();
        }
    }
    let failed = results.iter().filter(|it| it.is_err()).count();
    writeln!(
        out,
        "{}\n{changes} changes and {} of {} pairs in {} s; lives: {} passed, {failed} failed",
        coverage(&possible, &covered),
        covered.len(),
        possible.len(),
        started.elapsed().as_secs(),
        lives.len() - failed
    )?;
    Ok(failed == 0)
}

/// A line for each change, with the changes and the kinds of message that it has followed.
fn coverage(possible: &BTreeSet<Pair>, covered: &BTreeSet<Pair>) -> String {
    let changes: BTreeSet<_> = covered.iter().map(|(_, change)| change).collect();
    let line = |change: &String| {
        let pairs = possible.iter().filter(|pair| pair.1 == *change);
        let (met, missed): (Vec<_>, Vec<_>) = pairs.partition(|pair| covered.contains(*pair));
        let names = |pairs: &[&Pair]| {
            pairs
                .iter()
                .map(|it| it.0.as_str())
                .collect::<Vec<_>>()
                .join(" ")
        };
        match missed.len() {
            0 => format!("{change:<18} after all {}", met.len()),
            few if few < met.len() => format!("{change:<18} after all but {}", names(&missed)),
            _ => format!("{change:<18} after {}", names(&met)),
        }
    };
    changes.into_iter().map(line).collect::<Vec<_>>().join("\n")
}

pub(super) fn usual() -> anyhow::Result<Vec<(String, Life)>> {
    let (seeds, changes) = USUAL;
    let drawn = seeds
        .into_iter()
        .flat_map(|seed| Draw::new(seed, false).lives(changes));
    let chosen = CHOSEN.iter().map(|steps| steps.parse());
    Ok(named(
        drawn.chain(chosen.collect::<anyhow::Result<Vec<Life>>>()?),
    ))
}

pub(super) fn others() -> anyhow::Result<Vec<(String, Life)>> {
    let mut lives = Draw::new(LONG.0, true).lives_with_workers(LONG.1);
    for steps in IN_ORDER.iter().chain(OF_DELIVERY).chain(OF_UPGRADE) {
        lives.push(steps.parse()?);
    }
    Ok(named(lives))
}

fn named(lives: impl IntoIterator<Item = Life>) -> Vec<(String, Life)> {
    let names = (1..).map(|number: u32| format!("life {number} keeps every promise"));
    names.zip(lives).collect()
}

pub(super) fn run(lives: Vec<(String, Life)>, chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let (names, lives): (Vec<_>, Vec<_>) = lives
        .into_iter()
        .zip(variants(0))
        .filter(|((name, _), _)| chosen.has(name))
        .map(|((name, life), drawn)| (name, (life, drawn)))
        .unzip();
    let results = names.iter().zip(play_all(&lives, false)?);
    Ok(results
        .map(|(name, result)| Case::of(name, result))
        .collect())
}

/// Lives take the variants in turn.
fn variants(seed: u64) -> impl Iterator<Item = Variant> {
    (0..).map(move |index| Variant::of_seed(seed.wrapping_add(index)))
}

fn play_all(
    lives: &[(Life, Variant)],
    shrinks: bool,
) -> anyhow::Result<Vec<anyhow::Result<String>>> {
    // Built first, so that no life runs beside a compiler.
    for (life, _) in lives {
        host::binary(&life.first_shape())?;
    }
    Ok(side_by_side_in(LANES, lives, |(life, drawn)| {
        let (played, _) = variant::under(Some(*drawn), || play_one(life, shrinks));
        match &played {
            Ok(figures) => eprintln!("ok: {figures}"),
            Err(error) => eprintln!("FAILED: {error:#}"),
        }
        played
    }))
}

fn play_one(life: &Life, shrinks: bool) -> anyhow::Result<String> {
    let started = Instant::now();
    let drawn = variant::drawn().context("the test has drawn no variant")?;
    let failure = match host::live(life, true) {
        Ok(tally) => {
            return Ok(format!(
                "{drawn}: {} changes in {} s; {tally}",
                life.changes(),
                started.elapsed().as_secs()
            ));
        }
        Err(failure) => failure,
    };
    let position = |error: &anyhow::Error| error.downcast_ref::<At>().map(|at| at.index);
    let kind = |error: &anyhow::Error| error.downcast_ref::<Breach>().map(discriminant);
    let shortest = match position(&failure).filter(|_| shrinks) {
        Some(failed) => {
            eprintln!("shrinking after: {failure:#}");
            shrink::shrink(life, failed, |shorter| {
                let again = host::live(shorter, false).err()?;
                position(&again).filter(|_| kind(&again) == kind(&failure))
            })
        }
        None => life.clone(),
    };
    Err(failure.context(format!("{drawn} rmq-e2e lifecycle --steps '{shortest}'")))
}
