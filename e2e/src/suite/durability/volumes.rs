//! Tests in which a member's volume is emptied, restored, cloned, damaged or stuck.
//!
//! **Invariant:** no test gives a command to recover; the group must do it by itself.

use super::controllers::{fail_over, failing_status};
use super::rig::{LIMIT, Rig};
use super::volume;
use crate::poll::{patience, until, until_done};
use anyhow::Context as _;
use rmq_protocol::body::WaitCause;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::thread::park_timeout;
use std::time::Duration;

/// How long a group that must wait is watched.
const WATCHED: Duration = Duration::from_secs(3);
const HUNG_REPLICA_MAX: Duration = Duration::from_secs(5);

pub(super) fn empty_log_returns_first(rig: &mut Rig) -> anyhow::Result<String> {
    rig.fill(500)?;
    let damaged = rig.group().replica()?.name;
    returns_first(rig, &damaged, |data| volume::wipe(&data.join("commitlog")))
}

pub(super) fn snapshot_returns_first(rig: &mut Rig) -> anyhow::Result<String> {
    rig.fill(100)?;
    let damaged = rig.group().master()?.name;
    let snapshot = rig.group().cluster.root().join("snapshot");
    rig.snapshot(&damaged, &snapshot)?;
    rig.fill(400)?;
    returns_first(rig, &damaged, |data| volume::copy(&snapshot, data))
}

/// Kills both members, damages one and starts it alone. The group must wait, and say why.
fn returns_first(
    rig: &Rig,
    damaged: &str,
    damage: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<String> {
    rig.stop(&rig.brokers, Signal::KILL)?;
    damage(&rig.data(damaged))?;
    let moment = rig.run.shared.now();
    let takes_no_sends = || {
        let history = rig.run.shared.history();
        let acknowledged = history.acks.iter().any(|ack| ack.began > moment);
        anyhow::ensure!(!acknowledged, "{damaged} lost messages and is master");
        Ok(())
    };
    rig.resume(&[damaged])?;
    let mut cause = WaitCause::Electing;
    until(LIMIT, "controllers that say why the group waits", || {
        takes_no_sends()?;
        let waiting = rig.group().decided().ok().and_then(|group| group.waiting);
        let waiting = waiting.filter(|waiting| waiting.present == 1);
        cause = waiting.map_or(WaitCause::Electing, |waiting| waiting.cause);
        Ok(cause != WaitCause::Electing)
    })?;
    park_timeout(WATCHED);
    failing_status(rig)?;
    takes_no_sends()?;
    let other = rig.brokers.iter().find(|name| *name != damaged);
    rig.resume(&[other.context("a group of one")?])?;
    Ok(format!("it waited with {cause:?}"))
}

pub(super) fn cloned(rig: &mut Rig) -> anyhow::Result<String> {
    rig.fill(200)?;
    let (master, replica) = (rig.group().master()?, rig.group().replica()?);
    rig.stop(&[&replica.name], Signal::TERM)?;
    rig.snapshot(&master.name, &rig.data(&replica.name))?;
    rig.resume(&[&replica.name])?;
    rig.settle()?;
    let identity = |name: &String| fs::read_to_string(rig.data(name).join("brokerIdentity"));
    let ids: BTreeSet<String> = rig.brokers.iter().map(identity).collect::<Result<_, _>>()?;
    anyhow::ensure!(ids.len() == rig.brokers.len(), "shared ids: {ids:?}");
    let kept = rig.group().member(master.id)?.name;
    anyhow::ensure!(kept == master.name, "{kept} took the id of {}", master.name);
    Ok(format!("{ids:?}; {}", fail_over(rig)?))
}

pub(super) fn flipped(rig: &mut Rig) -> anyhow::Result<String> {
    // The damaged record is files away from the end, where a start does not look.
    rig.fill(1500)?;
    let group = rig.group();
    let damaged = group.master()?;
    rig.stop(&[&damaged.name], Signal::TERM)?;
    let records = volume::records(&rig.data(&damaged.name));
    let mut sent = records
        .iter()
        .filter_map(|record| Some((record, record.body?)));
    let (record, body) = sent.nth(4).context("too few records")?;
    record.flip(body + 100, 0)?;
    rig.resume(&[&damaged.name])?;
    rig.settle()?;
    let to = damaged.id.to_string();
    until_done(LIMIT, "the damaged member as master", || {
        if group.master()?.id != damaged.id {
            group.admin_verb(&["switchover", "--group", group.name.as_str(), "--to", &to])?;
        }
        Ok(())
    })?;
    rig.settle()?;

    let new = group.replica()?.name;
    rig.stop(&[&new], Signal::TERM)?;
    volume::wipe(&rig.data(&new))?;
    rig.resume(&[&new])?;
    rig.settle()?;
    until(LIMIT, "the repair of the record", || Ok(record.is_intact()))?;
    until(LIMIT, "a metric that counts the repair", || {
        Ok(group.metric(&damaged.name, "rocketmq_store_damage_repaired_total")? > 0)
    })?;
    Ok(format!("repaired at offset {}", record.offset))
}

pub(super) fn power_cut(rig: &mut Rig) -> anyhow::Result<String> {
    rig.fill(500)?;
    let mut names = rig.master_first()?;
    rig.stop(&names, Signal::KILL)?;
    // The last master loses most. The replica with the longer log loses nothing and returns last.
    names[1..].sort_by_key(|name| volume::log_end(&rig.data(name)));
    for (name, lost) in names.iter().zip([40, 20, 0]) {
        volume::cut_power(&rig.data(name), lost)?;
    }
    let (short, longest) = names.split_at(2);
    rig.resume(short)?;
    until(LIMIT, "controllers that say why the group waits", || {
        let waiting = rig.group().decided().ok().and_then(|group| group.waiting);
        Ok(waiting.is_some_and(|waiting| waiting.present == 2))
    })?;
    failing_status(rig)?;
    rig.resume(longest)?;
    rig.settle()?;
    Ok(format!("{} is master", rig.group().master()?.name))
}

pub(super) fn unwritable(rig: &mut Rig) -> anyhow::Result<String> {
    let group = rig.group();
    let master = group.master()?;
    // Permissions do not stop root. With a file in the folder's place, no log file can be made.
    let log = rig.data(&master.name).join("commitlog");
    let aside = group.cluster.root().join("commitlog");
    let moment = rig.run.shared.now();
    rig.while_frozen(&master.name, || {
        fs::rename(&log, &aside)?;
        Ok(fs::write(&log, "")?)
    })?;
    until(LIMIT, "a broker that is not ready", || {
        rig.burst();
        let response = group.http_get(&master.name, "/readyz")?;
        let figures = group.runtime.block_on(group.admin.runtime(&master.addr))?;
        Ok(response.split(' ').nth(1) == Some("503") && figures.store_closed)
    })?;
    let time = rig.run.await_ack(moment, Some(&master))?;
    rig.while_frozen(&master.name, || {
        fs::remove_file(&log)?;
        Ok(fs::rename(&aside, &log)?)
    })?;
    Ok(format!("another master after {} ms", time.as_millis()))
}

pub(super) fn hung_replica(rig: &mut Rig) -> anyhow::Result<String> {
    let replica = rig.group().replica()?;
    let time = rig.while_frozen(&replica.name, || {
        rig.run.await_ack(rig.run.shared.now(), None)
    })?;
    let said = format!("sends stopped for {} ms", time.as_millis());
    anyhow::ensure!(time < HUNG_REPLICA_MAX * patience(), "{said}");
    Ok(said)
}
