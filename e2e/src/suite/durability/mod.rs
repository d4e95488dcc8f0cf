//! Groups whose volumes are damaged and whose controllers are lost, with real processes.
//!
//! **Invariant:** every test has a cluster of its own under `rocketmq up`, keeps one intact copy of
//! every acknowledged message, never acknowledges data loss, and ends with the history checker.

mod campaign;
pub(super) mod controllers;
pub mod quorum;
mod relay;
pub mod rig;
pub(super) mod stall;
mod timers;
mod transactions;
pub(super) mod upgrade;
pub(super) mod volume;
mod volumes;

use crate::cluster::program;
use crate::suite::{Case, Chosen};
use crate::variant;
use rig::{Rig, Shape};
use rmq_testing::Flush;

pub use campaign::{CampaignOptions, run_campaign};
pub use stall::{build_preload, hang_volume};

type Play = fn() -> anyhow::Result<String>;

/// The longest first: they run side by side.
pub(super) const CASES: &[(&str, Play)] = &[
    (
        "a group of three survives random faults",
        campaign::short_of_three,
    ),
    (
        "a group of two behind proxies survives random faults",
        campaign::short_of_two,
    ),
    (
        "no timer is lost, early or delivered after its recall through switchovers and kills",
        || on(Shape::THREE, timers::through_changes_of_master),
    ),
    (
        "each committed transaction is delivered once through switchovers and kills",
        || on(Shape::THREE, transactions::through_changes_of_master),
    ),
    (
        "sends, pops, acks, commits and locks go on while all controllers are down",
        || on(Shape::THREE, controllers::all_down),
    ),
    (
        "a group goes on, and can fail over, after all controllers are wiped",
        || on(Shape::THREE, controllers::wiped_while_running),
    ),
    (
        "an intact member is master after all controllers and the first broker are wiped",
        controllers::wiped_with_first_broker,
    ),
    (
        "a proxy that closes the controllers' connections causes no election",
        || on(Shape::THREE, controllers::clean_closes),
    ),
    (
        "admin status fails when no controller answers and no group takes sends",
        || on(Shape::TWO, controllers::status_fails),
    ),
    (
        "a member with an empty commit log that returns first waits for the other",
        || on(Shape::TWO, volumes::empty_log_returns_first),
    ),
    (
        "a member restored from a snapshot that returns first erases nothing",
        || on(Shape::TWO, volumes::snapshot_returns_first),
    ),
    (
        "a replica seeded with a copy of the master's folder gets an id of its own",
        || on(Shape::THREE, volumes::cloned),
    ),
    (
        "a flipped byte on the master is repaired from a replica, and a new replica gets past it",
        || on(Shape::THREE, volumes::flipped),
    ),
    (
        "the longest log is elected after a power cut of all members",
        || {
            // Only then can a power cut take records that a member has acknowledged.
            variant::keep_flush(Flush::Async);
            on(Shape::THREE, volumes::power_cut)
        },
    ),
    (
        "a master that cannot write its store is not ready and hands over",
        || on(Shape::THREE, volumes::unwritable),
    ),
    (
        "the only replica hangs, and sends go on within five seconds",
        || on(Shape::TWO, volumes::hung_replica),
    ),
];

fn on(shape: Shape, play: fn(&mut Rig) -> anyhow::Result<String>) -> anyhow::Result<String> {
    Rig::start(shape, &program()?)?.judge(play)
}

pub(super) fn run(cases: &[(&str, Play)], chosen: &Chosen) -> Vec<Case> {
    chosen.side_by_side(cases, |(_, play)| play())
}
