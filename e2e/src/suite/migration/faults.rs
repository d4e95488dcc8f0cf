//! Migrations that are interrupted, aborted or undone.
//!
//! **Invariant:** every test ends with the history checker, on the master that the old NameServer names.

use super::remote::ballast;
use super::stage::{GROUPS, LIMIT, ORDERED, PLAIN, Stage};
use crate::poll::until_done;
use crate::process::End;
use anyhow::Context as _;
use rmq_protocol::body::MigrationPhase as Phase;
use rustix::process::Signal;
use std::fs;

/// In seconds. The load of the history asks for a new route after each failure.
const QUICK_REFRESH: u32 = 5;
/// How often a cut-over may abort itself in one test.
const ABORTS_MAX: usize = 3;

#[derive(Clone, Copy, Debug)]
pub(super) enum Victim {
    /// The member of ours that leads.
    Follower,
    OldMaster,
}

/// Kills and restarts the victim once in each phase, or as soon after a short one as it is seen.
pub(super) fn kill_in_each_phase(stage: &mut Stage, victim: Victim) -> anyhow::Result<String> {
    stage.remote.add_ballast(&stage.masters[0].address, 4)?;
    let load = stage.insisting_load()?;
    stage.start_followers(&[("migrateMaxBytesPerSecond", "400000".to_owned())])?;
    let (mut hit, mut aborts) = (Vec::new(), 0);
    let (leader, status) =
        stage.await_status(0, "a part of the copy", |it| it.copied_offset > 0)?;
    kill(stage, victim, &leader)?;
    hit.push(status.phase);
    let leader = stage.await_phase(0, Phase::Following)?;
    kill(stage, victim, &leader)?;
    hit.push(Phase::Following);
    stage.await_phase(0, Phase::Following)?;
    stage.begin_cut_over(QUICK_REFRESH)?;
    for phase in [
        Phase::Draining,
        Phase::Fencing,
        Phase::Promoting,
        Phase::Merging,
    ] {
        loop {
            let (leader, status) = stage.await_status(0, &format!("{phase:?}"), |it| {
                it.phase >= phase || it.phase == Phase::Following
            })?;
            if status.phase >= phase {
                kill(stage, victim, &leader)?;
                hit.push(status.phase);
                break;
            }
            aborts += 1;
            anyhow::ensure!(aborts <= ABORTS_MAX, "after kills in {hit:?}: {status:?}");
            stage.await_sends().context("after an abort")?;
            stage.begin_cut_over(QUICK_REFRESH)?;
        }
    }
    let (_, status) = stage.await_status(0, "the end", |it| it.phase == Phase::Completed)?;
    anyhow::ensure!(status.stray_bytes == 0, "{status:?}");
    stage.expect_our_route(0)?;
    expect_open(stage)?;
    stage.stop(load)?;
    Ok(format!(
        "killed in {hit:?}, {aborts} aborts; {}",
        stage.judge()?
    ))
}

fn kill(stage: &mut Stage, victim: Victim, leader: &str) -> anyhow::Result<()> {
    match victim {
        Victim::Follower => {
            stage.ours.end(leader, End::Kill)?;
            stage.ours.start(&[leader])
        }
        Victim::OldMaster => {
            stage.masters[0].end(End::Kill)?;
            stage.masters[0].start()
        }
    }
}

/// Waits until the applications' topics take sends on every group.
fn expect_open(stage: &Stage) -> anyhow::Result<()> {
    until_done(LIMIT, "every group in the write routes", || {
        for topic in stage.plan.topics() {
            let open = stage.remote.writable(&stage.name_server.address, topic)?;
            anyhow::ensure!(
                open == GROUPS[..stage.plan.groups],
                "{topic} is open on {open:?}"
            );
        }
        Ok(())
    })
}

/// Aborts once the old master has been changed, and then cuts over after all.
pub(super) fn abort(stage: &mut Stage) -> anyhow::Result<String> {
    let load = stage.insisting_load()?;
    stage.follow()?;
    let (old, name_server) = (&stage.masters[0].address, &stage.name_server.address);
    let before = stage.remote.config(old)?;
    stage.begin_cut_over(30)?;
    until_done(LIMIT, "a change of the old master", || {
        let is_drained = stage.remote.writable(name_server, PLAIN)? == GROUPS[1..];
        anyhow::ensure!(
            is_drained || stage.remote.config(old)? != before,
            "none yet"
        );
        Ok(())
    })?;
    let ordered = stage.remote.writable(name_server, ORDERED)?;
    anyhow::ensure!(
        ordered.len() == stage.plan.groups,
        "ordered keys moved to {ordered:?}"
    );
    stage.migrate_group(0, "abort")?;
    let after = stage.remote.config(old)?;
    let changed = before
        .iter()
        .filter(|(key, it)| after.get(*key) != Some(it));
    let changed: Vec<_> = changed.collect();
    anyhow::ensure!(
        changed.is_empty(),
        "these settings were not restored: {changed:?}"
    );
    anyhow::ensure!(
        stage.routed(0)? == *old,
        "the old master is not in the routes"
    );
    expect_open(stage)?;
    stage.await_sends()?;
    stage.await_phase(0, Phase::Following)?;
    stage.begin_cut_over(QUICK_REFRESH)?;
    stage.await_phase(0, Phase::Merging)?;
    stage.expect_our_route(0)?;
    stage.stop(load)?;
    stage.judge()
}

/// Returns our master, once it serves and the history's load has stopped.
pub(super) fn promote(stage: &mut Stage) -> anyhow::Result<String> {
    let load = stage.load()?;
    stage.follow()?;
    stage.begin_cut_over(QUICK_REFRESH)?;
    let master = stage.await_phase(0, Phase::Merging)?;
    stage.await_sends()?;
    stage.stop(load)?;
    Ok(master)
}

pub(super) fn undo_fence(stage: &mut Stage) -> anyhow::Result<String> {
    let master = promote(stage)?;
    // Frozen, so that the send below is sure to come before the new fence.
    stage.ours.signal(&master, Signal::STOP)?;
    let old = &mut stage.masters[0];
    old.end(End::Kill)?;
    old.restore_conf()?;
    old.start()?;
    let old = old.address.clone();
    let stray = until_done(LIMIT, "a stray send", || stage.remote.call(&old, ballast()))?;
    let id = stray.ext.get("msgId").context("no message id")?;
    stage.ours.signal(&master, Signal::CONT)?;
    stage.await_status(0, "a report of the stray message", |it| {
        it.stray_bytes > 0 && it.stray_messages.iter().any(|it| it == id)
    })?;
    until_done(LIMIT, "our route", || stage.expect_our_route(0))?;
    let is_fenced = stage.remote.call(&old, ballast()).is_err();
    anyhow::ensure!(is_fenced, "the old master still takes sends");
    stage.judge()
}

/// The way back of the guide: Java's broker starts with its original configuration on our master's folder.
pub(super) fn go_back(stage: &mut Stage) -> anyhow::Result<String> {
    let master = promote(stage)?;
    stage.ours.end(&master, End::Orderly)?;
    let old = &mut stage.masters[0];
    old.end(End::Orderly)?;
    fs::remove_dir_all(old.store())?;
    fs::rename(stage.ours.data_of(&master), old.store())?;
    old.restore_conf()?;
    old.start()?;
    let is_back = stage.routed(0)? == stage.masters[0].address;
    anyhow::ensure!(is_back, "the Java broker is not in the routes");
    stage.judge()
}

pub(super) fn lose_sync_slave(stage: &mut Stage) -> anyhow::Result<String> {
    let load = stage.load()?;
    stage.follow()?;
    stage.slave.as_mut().context("no slave")?.end(End::Kill)?;
    let died = stage.history.now();
    let follower = stage.followers[0][0].clone();
    await_unacknowledged_copies(stage)?;
    // A follower that resumes tells the master where its log ends, which counts as an acknowledgement.
    kill(stage, Victim::Follower, &follower)?;
    await_unacknowledged_copies(stage)?;
    let acks = stage.history.history().acks.clone();
    let unsafe_acks: Vec<_> = acks.iter().filter(|ack| ack.began > died).collect();
    anyhow::ensure!(
        unsafe_acks.is_empty(),
        "acknowledged without a slave: {unsafe_acks:?}"
    );
    stage.slave.as_mut().context("no slave")?.start()?;
    stage.await_sends()?;
    stage.begin_cut_over(QUICK_REFRESH)?;
    stage.await_phase(0, Phase::Merging)?;
    stage.stop(load)?;
    stage.judge()
}

/// Waits until the follower has copied a message, for which the master must not report success.
fn await_unacknowledged_copies(stage: &Stage) -> anyhow::Result<()> {
    let old = &stage.masters[0].address;
    stage.await_phase(0, Phase::Following)?;
    let is_refused = stage.remote.call(old, ballast()).is_err();
    anyhow::ensure!(is_refused, "the follower stood in for the slave");
    let end = stage.remote.log_end(old)?;
    stage
        .await_status(0, "the copy", |it| it.copied_offset >= end)
        .map(drop)
}
