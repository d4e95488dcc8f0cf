//! What happens to the network, case by case.
//!
//! **Invariant:** a case begins and ends with a whole network and a whole group. Where it says nothing
//! else, clients reach every node all the time, an old master too: the verdict says whether two took
//! sends.

use super::fleet::{
    BROKERS, CONTROLLERS, Fleet, NAME_SERVER, NEW_CONTROLLER, REPLICATION_PORT, START, at,
    await_start,
};
use super::lab::{Fault, apart};
use crate::suite::fixtures::chance::{Chance, seed};
use std::thread::park_timeout;
use std::time::Duration;

/// Longer than the lease of a master and the patience of the controllers together.
const CUT: Duration = Duration::from_secs(10);
const RESETS: u32 = 16;
const RESET_EVERY: Duration = Duration::from_millis(500);
const RESET_FOR: Duration = Duration::from_millis(40);
/// Of a hundred packets.
const PACKETS_LOST: u32 = 10;

fn others(all: &[usize], one: usize) -> Vec<usize> {
    all.iter().copied().filter(|node| *node != one).collect()
}

pub(super) fn told(what: &str, took_over: Duration, whole: Duration) -> String {
    let (took_over, whole) = (took_over.as_millis(), whole.as_millis());
    format!("{what} → first accepted send: {took_over} ms; healed → all in sync: {whole} ms")
}

/// Controllers and master do not hear each other; replicas and clients reach all of them.
pub(super) fn without_controllers(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let master = fleet.master()?;
    let moment = fleet.faults(&apart(&[master], &CONTROLLERS))?;
    let time = fleet.await_ack(moment, Some(master))?;
    Ok(told("cut off", time, fleet.heal()?))
}

/// The master reaches clients only.
pub(super) fn alone(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let master = fleet.master()?;
    let everybody: Vec<usize> = (NAME_SERVER..=BROKERS[2]).collect();
    let moment = fleet.faults(&apart(&[master], &others(&everybody, master)))?;
    let time = fleet.await_ack(moment, Some(master))?;
    Ok(told("cut off", time, fleet.heal()?))
}

/// Two of three brokers hold everything and reach no controller; the third may lack something, so
/// nobody can be elected before they are back.
pub(super) fn with_one_replica(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let master = fleet.master()?;
    let replicas = others(&BROKERS, master);
    let inside = [master, replicas[0]];
    let outside = [&CONTROLLERS[..], &[NAME_SERVER, replicas[1]]].concat();
    fleet.faults(&apart(&inside, &outside))?;
    park_timeout(CUT);
    let whole = fleet.heal()?;
    fleet.await_ack(fleet.run.shared.now(), None)?;
    Ok(format!("healed → all in sync: {} ms", whole.as_millis()))
}

/// The old leader still hears the old master, and neither can do harm.
pub(super) fn with_the_leader(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let (master, leader) = (fleet.master()?, fleet.leader()?);
    let outside = [others(&CONTROLLERS, leader), others(&BROKERS, master)].concat();
    let moment = fleet.faults(&apart(&[master, leader], &outside))?;
    let time = fleet.await_ack(moment, Some(master))?;
    Ok(told("cut off", time, fleet.heal()?))
}

/// What the master says is lost, then what is said to it.
pub(super) fn one_way(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let mut said = Vec::new();
    for from_master in [true, false] {
        let master = fleet.master()?;
        let faults = CONTROLLERS.map(|controller| {
            if from_master {
                Fault::OneWay(master, controller)
            } else {
                Fault::OneWay(controller, master)
            }
        });
        let moment = fleet.faults(&faults)?;
        let time = fleet.await_ack(moment, Some(master))?;
        let what = if from_master { "mute" } else { "deaf" };
        said.push(told(what, time, fleet.heal()?));
    }
    Ok(said.join("; "))
}

/// Two controllers, the leader one of them, reach each other through the third only.
pub(super) fn bridge(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let leader = fleet.leader()?;
    let other = others(&CONTROLLERS, leader)[0];
    fleet.faults(&apart(&[leader], &[other]))?;
    park_timeout(CUT);
    let time = fleet.await_ack(fleet.run.shared.now(), None)?;
    let whole = fleet.heal()?;
    let (time, whole) = (time.as_millis(), whole.as_millis());
    Ok(format!(
        "a send after ten seconds: {time} ms; healed → all in sync: {whole} ms"
    ))
}

/// Every link between a master and its replicas ends twice a second.
pub(super) fn resets(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    for _ in 0..RESETS {
        fleet.faults(&[Fault::Reset(REPLICATION_PORT)])?;
        park_timeout(RESET_FOR);
        fleet.faults(&[])?;
        park_timeout(RESET_EVERY.saturating_sub(RESET_FOR));
        fleet.await_ack(fleet.run.shared.now(), None)?;
    }
    let whole = fleet.heal()?;
    crate::until(START, "one link for each replica, and no more", || {
        Ok(fleet.links(fleet.master()?)? == BROKERS.len() - 1)
    })?;
    Ok(format!(
        "{RESETS} resets, sends went on after each; at the end all were in sync after {} ms",
        whole.as_millis()
    ))
}

pub(super) fn lossy(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let moment = fleet.faults(&[Fault::Some(PACKETS_LOST)])?;
    park_timeout(CUT);
    let before = acknowledged_since(fleet, moment);
    Ok(format!(
        "{before} sends acknowledged in {} s; healed → all in sync: {} ms",
        CUT.as_secs(),
        fleet.heal()?.as_millis()
    ))
}

fn acknowledged_since(fleet: &Fleet, moment: u64) -> usize {
    let history = fleet.run.shared.history();
    let acks = history.acks.iter();
    acks.filter(|ack| ack.began >= moment).count()
}

/// All brokers end, and come back one after the other, the last master first, then last.
pub(super) fn any_order(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let mut times = Vec::new();
    for master_first in [true, false] {
        let master = fleet.master()?;
        let mut order = others(&BROKERS, master);
        order.insert(if master_first { 0 } else { 2 }, master);
        for node in BROKERS {
            fleet.kill(node)?;
        }
        let moment = fleet.run.shared.now();
        for node in order {
            fleet.begin(node)?;
            await_start(node)?;
        }
        times.push(fleet.await_ack(moment, None)?.as_millis());
        fleet.group().await_whole()?;
    }
    Ok(format!("all killed → first accepted send: {times:?} ms"))
}

/// The controllers' leader comes back without its disk, while another controller is away.
pub(super) fn lost_disk(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let leader = fleet.leader()?;
    let away = others(&CONTROLLERS, leader)[0];
    fleet.kill(leader)?;
    fleet.wipe(leader)?;
    fleet.await_ack(fleet.run.shared.now(), None)?;
    fleet.kill(away)?;
    fleet.begin(leader)?;
    // It may have promised something that only the one that is away knows: both come back.
    fleet.begin(away)?;
    fleet.await_logged(leader, "votes again")?;
    fleet.group().await_whole()?;
    // Without the third, the one that lost its disk is needed for every decision.
    let third = others(&others(&CONTROLLERS, leader), away)[0];
    fleet.kill(third)?;
    let master = fleet.master()?;
    fleet.kill(master)?;
    let time = fleet.await_ack(fleet.run.shared.now(), None)?;
    fleet.begin(third)?;
    fleet.begin(master)?;
    fleet.group().await_whole()?;
    Ok(format!(
        "it voted again; killed master → first accepted send: {} ms",
        time.as_millis()
    ))
}

/// A new controller takes the place of the leader, whom brokers know and it not; later the old one comes
/// back.
pub(super) fn replaced(fleet: &mut Fleet, _: u32) -> anyhow::Result<String> {
    let old = fleet.leader()?;
    let named = |node: usize| (format!("n{node}"), format!("n{node}={}", at(node)));
    let ((old_id, old_place), (new_id, new_place)) = (named(old), named(NEW_CONTROLLER));
    fleet.kill(old)?;
    fleet.begin(NEW_CONTROLLER)?;
    fleet.verb_soon(&["controller", "add", &new_place])?;
    fleet.verb_soon(&["controller", "remove", &old_id])?;
    // With one of the others away the new one is needed for every decision.
    let away = others(&CONTROLLERS, old)[0];
    fleet.kill(away)?;
    let master = fleet.master()?;
    let moment = fleet.run.shared.now();
    fleet.kill(master)?;
    let time = fleet.await_ack(moment, Some(master))?;
    for node in [away, master, old] {
        fleet.begin(node)?;
    }
    await_start(old)?;
    fleet.verb_soon(&["controller", "add", &old_place])?;
    fleet.verb_soon(&["controller", "remove", &new_id])?;
    fleet.kill(NEW_CONTROLLER)?;
    fleet.group().await_whole()?;
    Ok(format!(
        "killed master → first accepted send: {} ms",
        time.as_millis()
    ))
}

/// Cuts at random, each healed or not before the next one.
pub(super) fn at_random(fleet: &mut Fleet, rounds: u32) -> anyhow::Result<String> {
    let seed = seed();
    let mut chance = Chance(seed);
    for _ in 0..rounds {
        let mut faults = Vec::new();
        for a in NAME_SERVER..=BROKERS[2] {
            for b in NAME_SERVER..=BROKERS[2] {
                if a != b && chance.below(5) == 0 {
                    faults.push(Fault::OneWay(a, b));
                }
            }
        }
        if chance.below(4) == 0 {
            faults = vec![Fault::Some(30)];
        }
        fleet.faults(&faults)?;
        park_timeout(Duration::from_millis(500 + chance.below(6000)));
        if chance.below(2) == 0 {
            fleet.heal()?;
        }
    }
    let whole = fleet.heal()?;
    fleet.await_ack(fleet.run.shared.now(), None)?;
    Ok(format!(
        "{rounds} times, seed {seed}; healed → all in sync: {} ms",
        whole.as_millis()
    ))
}
