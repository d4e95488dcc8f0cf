//! Faults of a single controller, for the campaign and the suite `stalls`.
//!
//! **Invariant:** the other controllers stay intact, so they are a majority and hold every decision.

use super::rig::Rig;
use super::stall::{LIVE_WITHIN, Stall, Stalled, await_live, await_takeover};
use super::volume;
use anyhow::Context as _;
use rmq_net::CLIENT_TIMEOUT;
use rustix::process::Signal;
use std::thread::park_timeout;
use std::time::Duration;

/// Longer than an election of the controllers and their detection of a lost master together.
pub(in crate::suite) const WATCHED: Duration = Duration::from_secs(10);
const STATE_FILE: &str = "raft.redb";

/// Stalls the controllers' leader, which must cause no election, and then kills the master. Returns the time from that
/// kill to the next acknowledged send.
pub(in crate::suite) fn fail_over_beside(rig: &Rig, stall: Stall) -> anyhow::Result<Duration> {
    let leader = rig.group().controllers_leader_first()?.remove(0);
    let master = rig.group().master()?;
    let epoch = newest_epoch(rig)?;
    let fault = Stalled::begin(rig, &leader, stall)?;
    park_timeout(WATCHED);
    await_live(rig, CLIENT_TIMEOUT)?;
    anyhow::ensure!(
        newest_epoch(rig)? == epoch,
        "there was an election while the master was healthy"
    );
    let moment = rig.run.shared.now();
    rig.begin_stop(&master.name, Signal::KILL)?;
    let time = await_takeover(rig, &master, moment, LIVE_WITHIN)?;
    fault.end()?;
    rig.restart(&master.name)?;
    Ok(time)
}

/// The members are asked, since a bad leader may not respond.
fn newest_epoch(rig: &Rig) -> anyhow::Result<i32> {
    let group = rig.group();
    let mut epochs = Vec::new();
    for member in group.members() {
        let log = group
            .runtime
            .block_on(group.admin.epochs(&member.address))?;
        epochs.extend(log.epoch_list.iter().map(|entry| entry.epoch));
    }
    epochs.into_iter().max().context("no member has an epoch")
}

/// Stops a controller cleanly, changes the bytes of its state, and lets it start. That start may fail.
pub(in crate::suite) fn damage(
    rig: &Rig,
    name: &str,
    change: impl FnOnce(&mut [u8]) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    rig.stop(&[name], Signal::TERM)?;
    let path = rig.data(name).join(STATE_FILE);
    let mut bytes =
        std::fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
    change(&mut bytes)?;
    std::fs::write(path, bytes)?;
    rig.note(&format!("start {name} with a damaged state"));
    rig.launcher.release(name)
}

/// The remedy for damage: the controller starts with an empty volume, and copies the state from the others.
pub(in crate::suite) fn rebuild(rig: &Rig, name: &str) -> anyhow::Result<()> {
    rig.keep_down(name)?;
    volume::wipe(&rig.data(name))?;
    rig.resume(&[name])
}
