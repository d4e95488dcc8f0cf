//! A cluster of the last release rolls to this code and back, under timers, transactions and lite topics.
//!
//! **Invariant:** each history spans both versions, and a roll replaces one process at a time. A roll kills nothing, so
//! it may repeat no timer.

use super::Play;
use super::controllers::{fail_over, wipe_all};
use super::rig::{LIMIT, Rig, Shape};
use crate::cluster::program;
use crate::poll::until_done;
use crate::suite::fixtures::timers::TimerHistory;
use crate::suite::fixtures::transactions::TransactionHistory;
use crate::suite::fixtures::wire::TOPIC;
use crate::suite::fixtures::{last_release, progress};
use crate::suite::lite::Stage;
use crate::suite::{Case, Chosen};
use anyhow::{Context as _, ensure};
use rmq_types::QueueOffset;
use rustix::process::Signal;
use std::path::Path;

pub(in crate::suite) const CASES: &[(&str, Play)] = &[
    (
        "the last release rolls to this code and back, controllers first",
        || roll_and_return(Shape::THREE, [Role::Controllers, Role::Brokers]),
    ),
    (
        "the last release rolls to this code and back, brokers first",
        || roll_and_return(Shape::THREE, [Role::Brokers, Role::Controllers]),
    ),
    (
        "a pair of the last release rolls to this code and back",
        || roll_and_return(Shape::TWO, [Role::Controllers, Role::Brokers]),
    ),
];

#[derive(Clone, Copy, Debug)]
enum Role {
    Controllers,
    Brokers,
}

pub(in crate::suite) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    // Built first, so that no test runs beside a compiler.
    last_release::binary()?;
    Ok(super::run(CASES, chosen))
}

fn roll_and_return(shape: Shape, order: [Role; 2]) -> anyhow::Result<String> {
    let release = last_release::binary()?;
    Stage::run_on(shape, &release, |stage| {
        let rig = stage.rig;
        let name_servers = rig.group().cluster.name_servers();
        let mut timers = TimerHistory::new(&name_servers)?;
        let transactions = TransactionHistory::new(&name_servers)?;
        transactions.add(20)?;
        let committed = leave_two_epochs(rig)?;
        for (direction, binary) in [("forward", &program()?), ("back", &release)] {
            let mut roll = || {
                let repeated = timers.verdict()?.repeated;
                stage.through(LIMIT, |rig| {
                    timers.during(|| transactions.during(|| roll_to(rig, binary, order)))
                })?;
                let verdict = timers.verdict()?;
                ensure!(
                    verdict.repeated == repeated,
                    "{verdict}, of them {repeated} before the roll"
                );
                transactions.during(|| check_recovery(rig, committed))
            };
            roll().with_context(|| format!("in the roll {direction}"))?;
        }
        // Only now: the way back must read what the controllers of both versions have written.
        wipe_all(rig)?;
        check_recovery(rig, committed).context("under wiped controllers")?;
        Ok(format!(
            "{}; {}",
            timers.verdict()?,
            transactions.verdict()?
        ))
    })
}

/// Leaves messages of two epochs and a consumer offset, which it returns.
fn leave_two_epochs(rig: &Rig) -> anyhow::Result<QueueOffset> {
    let group = rig.group();
    rig.fill(500)?;
    fail_over(rig)?;
    group.admin_verb(progress::CREATE)?;
    let committed = until_done(LIMIT, "a commit", || {
        let master = group.master()?.addr;
        group
            .runtime
            .block_on(progress::commit_end(&group.admin, &master, TOPIC))
    })?;
    rig.fill(100)?;
    Ok(committed)
}

fn roll_to(rig: &Rig, binary: &Path, order: [Role; 2]) -> anyhow::Result<()> {
    rig.launcher.install(binary)?;
    restart(rig, "namesrv-0")?;
    order.into_iter().try_for_each(|role| match role {
        Role::Controllers => (rig.controllers.iter()).try_for_each(|name| restart(rig, name)),
        Role::Brokers => roll_brokers(rig),
    })?;
    restart(rig, "proxy-0")
}

/// As the operator does it: the replicas, a switchover, and then the former master.
fn roll_brokers(rig: &Rig) -> anyhow::Result<()> {
    let names = rig.master_first()?;
    names[1..].iter().try_for_each(|name| restart(rig, name))?;
    rig.run.switch_over()?;
    rig.fill(100)?;
    restart(rig, &names[0])
}

fn restart(rig: &Rig, name: &str) -> anyhow::Result<()> {
    rig.stop(&[name], Signal::TERM)?;
    rig.resume(&[name])?;
    let group = rig.group();
    for controller in &group.cluster.report().controllers {
        until_done(LIMIT, "a controller that answers", || {
            let asked = group.admin.controller_belief(&controller.address);
            Ok(group.runtime.block_on(asked)?)
        })?;
    }
    rig.fill(100)
}

/// The rolled cluster fails over, and still has its offset.
fn check_recovery(rig: &Rig, committed: QueueOffset) -> anyhow::Result<()> {
    let group = rig.group();
    fail_over(rig)?;
    let master = group.master()?.addr;
    let kept = group
        .runtime
        .block_on(progress::committed(&group.admin, &master, TOPIC))?;
    ensure!(
        kept == Some(committed),
        "committed {committed:?}, read {kept:?}"
    );
    Ok(())
}
