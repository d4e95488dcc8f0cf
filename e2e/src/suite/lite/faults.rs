//! What happens to masters, proxies and volumes while lite topics are written and consumed.
//!
//! **Invariant:** every test leaves the group whole.

use super::calls::LIMIT;
use super::stage::{Stage, UNAIDED};
use crate::poll::{until, until_done};
use crate::suite::durability::controllers::fail_over;
use crate::suite::durability::rig::Rig;
use crate::suite::durability::volume;
use anyhow::Context as _;
use rustix::process::Signal;

const PROXY: [&str; 1] = ["proxy-0"];
const ROUNDS: usize = 4;

pub(super) fn kill_master(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    stage.through(UNAIDED, |rig| fail_over(rig).map(drop))
}

pub(super) fn switch_over(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    stage.through(UNAIDED, |rig| rig.run.switch_over().map(drop))
}

pub(super) fn kill_proxy(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    stage.through(UNAIDED, |rig| restart_proxy(rig, Signal::KILL))
}

fn restart_proxy(rig: &Rig, signal: Signal) -> anyhow::Result<()> {
    rig.stop(&PROXY, signal)?;
    rig.burst();
    rig.resume(&PROXY)
}

/// The member with the repaired copy ends as the master, whose lite topics are judged.
pub(super) fn damage_record(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    stage.through(UNAIDED, |rig| {
        let group = rig.group();
        let damaged = group.replica()?;
        let records = volume::records(&rig.data(&damaged.name));
        let mut sent = records.iter().filter_map(|it| Some((it, it.body?)));
        let (record, body) = sent.next().context("the log has no message")?;
        // While the member runs, because a start would check the end of the log and copy it again.
        record.flip(body + 100, 0)?;
        until(LIMIT, "the repair of the record", || {
            // Its exit code reports the damage.
            group.admin_output(&["verify", "--group", group.name.as_str()])?;
            let repairs = group.metric(&damaged.name, "rocketmq_store_damage_repaired_total")?;
            Ok(repairs > 0 && record.is_intact())
        })?;
        promote(rig, damaged.id)
    })
}

fn promote(rig: &Rig, id: i64) -> anyhow::Result<()> {
    let (group, to) = (rig.group(), id.to_string());
    until_done(LIMIT, "the chosen member as master", || {
        if group.master()?.id != id {
            group.admin_verb(&["switchover", "--group", group.name.as_str(), "--to", &to])?;
        }
        Ok(())
    })
}

pub(super) fn repeatedly(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    let mut lines = Vec::new();
    for _ in 0..ROUNDS {
        lines.push(format!("kill: {}", kill_master(stage)?));
        lines.push(format!("switchover: {}", switch_over(stage)?));
    }
    let stopped = stage.through(UNAIDED, |rig| restart_proxy(rig, Signal::TERM))?;
    lines.push(format!("proxy stopped: {stopped}"));
    lines.push(format!("proxy killed: {}", kill_proxy(stage)?));
    Ok(lines.join("\n"))
}

pub(super) fn disasters(stage: &mut Stage<'_>) -> anyhow::Result<String> {
    let replaced = stage.through(UNAIDED, |rig| {
        let emptied = rig.group().replica()?.name;
        rig.stop(&[&emptied], Signal::KILL)?;
        volume::wipe(&rig.data(&emptied))?;
        rig.resume(&[&emptied])?;
        rig.settle()?;
        let set = rig.group().decided_soon()?.in_sync_replicas;
        let is_emptied = |id: &i64| rig.group().member(*id).is_ok_and(|it| it.name == emptied);
        let id = set.iter().map(|it| it.broker_id).find(is_emptied);
        promote(rig, id.context("the emptied member is not in sync")?)
    })?;
    let cut = stage.through(UNAIDED, |rig| {
        let names = rig.master_first()?;
        rig.stop(&names, Signal::KILL)?;
        // The replicas lose nothing, so every acknowledged message has a copy.
        for (name, lost) in names.iter().zip([20, 0, 0]) {
            volume::cut_power(&rig.data(name), lost)?;
        }
        rig.resume(&names)
    })?;
    // Only the client knows its subscriptions now, and repeats them every 30 s.
    let together = stage.through(LIMIT, |rig| {
        rig.stop(&PROXY, Signal::KILL)?;
        fail_over(rig)?;
        rig.resume(&PROXY)
    })?;
    Ok(format!(
        "lost volume: {replaced}\npower cut: {cut}\nmaster and proxy: {together}"
    ))
}
