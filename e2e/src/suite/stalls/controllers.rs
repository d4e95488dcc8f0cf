//! Failovers while controllers are slow, unreachable, paused, hung or damaged.
//!
//! **Invariant:** a killed process stays down until another member takes sends, so its return cannot end the outage.

use super::cases::{SLOW_FLUSHES, without_election};
use super::stage::Kind;
use crate::poll::until_done;
use crate::suite::durability::controllers::fail_over;
use crate::suite::durability::quorum::{self, WATCHED};
use crate::suite::durability::rig::{LIMIT, Rig};
use crate::suite::durability::stall::{LIVE_WITHIN, Stall, Stalled, await_live, await_takeover};
use crate::suite::unnoticed::EventReport;
use anyhow::Context as _;
use rmq_net::CLIENT_TIMEOUT;
use rustix::process::Signal;
use std::thread::park_timeout;
use std::time::Duration;

/// Twice the goal for controllers whose flushes take a second.
const SLOW_FAILOVER: Duration = Duration::from_secs(40);

pub(super) fn all_slow(kind: Kind) -> anyhow::Result<String> {
    kind.with_clients(EventReport::nothing_lost_or_reordered, |rig, clients| {
        let mut time = Duration::ZERO;
        clients.through("the fault", Duration::ZERO, || {
            let mut faults = Vec::new();
            for name in &rig.controllers {
                faults.push(Stalled::begin(rig, name, SLOW_FLUSHES)?);
            }
            time = lose_master_and_leader(rig, SLOW_FAILOVER)?;
            Ok(None)
        })?;
        Ok(format!("sends after {} ms", time.as_millis()))
    })
}

/// Kills both, and starts them again once another member takes sends. Returns how long that took.
fn lose_master_and_leader(rig: &Rig, limit: Duration) -> anyhow::Result<Duration> {
    let master = rig.group().master()?;
    let leader = rig.group().controllers_leader_first()?.remove(0);
    let moment = rig.run.shared.now();
    rig.stop(&[&leader, &master.name], Signal::KILL)?;
    let time = await_takeover(rig, &master, moment, limit)?;
    rig.resume(&[&leader, &master.name])?;
    Ok(time)
}

/// A follower has the fault for a while. Then the leader has it, and the master dies.
pub(super) fn one_bad(kind: Kind, stall: Stall) -> anyhow::Result<String> {
    kind.with_clients(EventReport::nothing_lost_or_reordered, |rig, clients| {
        let group = rig.group();
        clients.through("a bad follower", Duration::ZERO, || {
            without_election(rig, || {
                let before = group.controllers_leader_first()?;
                let fault = Stalled::begin(rig, &before[1], stall)?;
                park_timeout(WATCHED);
                await_live(rig, CLIENT_TIMEOUT)?;
                fault.end()?;
                let leader = group.controllers_leader_first()?.remove(0);
                anyhow::ensure!(leader != before[1], "{leader} took the lead with its fault");
                Ok(())
            })?;
            Ok(None)
        })?;
        let mut time = Duration::ZERO;
        clients.through("a bad leader, and the kill", Duration::ZERO, || {
            time = quorum::fail_over_beside(rig, stall)?;
            without_election(rig, || group.controllers_leader_first().map(drop))?;
            Ok(None)
        })?;
        Ok(format!(
            "no election before the kill, and sends {} ms after it",
            time.as_millis()
        ))
    })
}

pub(super) fn flipped_bit(kind: Kind) -> anyhow::Result<String> {
    kind.with_clients(EventReport::nothing_lost_or_reordered, |rig, clients| {
        let mut complaint = String::new();
        clients.through("the fault", Duration::ZERO, || {
            let damaged = rig.group().controllers_leader_first()?.remove(1);
            let address = rig.group().master()?.addr;
            quorum::damage(rig, &damaged, |bytes| change_last_digit(bytes, &address))?;
            complaint = until_done(LIMIT, "a controller that reports its damage", || {
                let line = rig.find_in_log(&damaged, "damaged")?;
                line.with_context(|| format!("{damaged} has logged none"))
            })?;
            fail_over(rig)?;
            check_stays_out(rig, &damaged)?;
            quorum::rebuild(rig, &damaged)?;
            // Only with its vote can the next leader be elected.
            lose_master_and_leader(rig, LIVE_WITHIN)?;
            Ok(None)
        })?;
        Ok(complaint)
    })
}

/// Flips one bit of an address, which still decodes. The file also has obsolete copies that cannot be told from the
/// current ones, so all are changed.
fn change_last_digit(bytes: &mut [u8], address: &str) -> anyhow::Result<()> {
    let mut ends = Vec::new();
    for (start, window) in bytes.windows(address.len()).enumerate() {
        if window == address.as_bytes() {
            ends.push(start + address.len() - 1);
        }
    }
    anyhow::ensure!(!ends.is_empty(), "the controller's state lacks {address}");
    for end in ends {
        bytes[end] ^= 1;
    }
    Ok(())
}

fn check_stays_out(rig: &Rig, name: &str) -> anyhow::Result<()> {
    let group = rig.group();
    let mut controllers = group.cluster.report().controllers.iter();
    let controller = controllers.find(|controller| controller.name == name);
    let address = &controller.context("no such controller")?.address;
    let belief = group
        .runtime
        .block_on(group.admin.controller_belief(address));
    let takes_part = belief.is_ok_and(|belief| belief.leader.is_some());
    anyhow::ensure!(!takes_part, "{name} takes part with a damaged state");
    Ok(())
}
