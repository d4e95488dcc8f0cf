//! What durability costs: this build beside the earlier commit, in one run.
//!
//! **Invariant:** the two sides take turns under the same load, so that a busy host slows both. A run
//! in which a request failed, or in which the scrub did not do as it was told, is an error.

use crate::Options;
use crate::results::{Figure, Row};
use crate::row::Goal;
use crate::turns::{bench, fill};
use anyhow::Context as _;
use rmq_e2e::cluster::{Cluster, manifest, program};
use rmq_e2e::poll::until_done;
use rmq_e2e::suite::baseline_binary;
use rmq_e2e::suite::durability::rig::LIMIT;
use rmq_e2e::suite::fixtures::group::Group;
use rmq_e2e::suite::fixtures::load::Shared;
use rmq_e2e::suite::fixtures::run::Run;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// A rate of 0 switches the scrub off. Without a pause between passes it runs all the time.
const SCRUB_RATE: &str = "scrubBytesPerSecond";
const SCRUB_PAUSE: (&str, &str) = ("scrubIntervalSeconds", "0");
const SCRUBBED: &str = "rocketmq_store_scrubbed_bytes_total";

pub(crate) const NAMES: [&str; 4] = [PULLS, "cost: quorum sends", COPY, SCRUB];
const PULLS: &str = "cost: cached pulls";
const COPY: &str = "cost: latency during a copy";
const SCRUB: &str = "cost: latency during the scrub";
pub(crate) const BUILDS: [&str; 2] = [crate::results::EARLIER, crate::results::OURS];

pub(crate) fn measure(name: &str, options: &Options) -> anyhow::Result<Row> {
    match name {
        COPY => copy(options, &start(&program()?)?),
        SCRUB => scrub(options, &start(&program()?)?),
        _ => rates(name, options),
    }
}

/// Measures the reference (0) and the other side (1) in turn.
pub(crate) fn in_turn(
    name: &str,
    sides: [&'static str; 2],
    goal: Goal,
    options: &Options,
    mut measure: impl FnMut(usize) -> anyhow::Result<f64>,
) -> anyhow::Result<Row> {
    let series = options.turns().take(&sides, |side| {
        Ok([(goal.figure, measure(usize::from(side == sides[1]))?)].into())
    })?;
    let mut row = Row::new(name, series);
    row.compare(sides[1], sides[0], &[goal]);
    Ok(row)
}

/// One figure of a load on the group's master.
pub(crate) fn run(
    options: &Options,
    group: &Group,
    load: &str,
    figure: Figure,
) -> anyhow::Result<f64> {
    bench(&group.master()?.addr, load, options.window())?.figure(figure)
}

/// Sends at a quarter of what the group can take, so that latency is not the length of a queue.
fn paced(options: &Options, group: &Group) -> anyhow::Result<String> {
    group.await_whole()?;
    let highest = run(options, group, "send", Figure::MessagesPerSecond)?;
    Ok(format!("send --rate={:.0}", highest / 4.0))
}

/// A group of three with default settings.
pub(crate) fn start(binary: &Path) -> anyhow::Result<Group> {
    let manifest = manifest::cluster("durable", "brokers: {groups: 1, replicasPerGroup: 2}");
    let cluster = Cluster::builder(manifest)
        .binary(binary)
        .restart_within(1)
        .start()?;
    let group = Group::of(cluster, binary.to_owned())?;
    group.create_topic()?;
    Ok(group)
}

fn rates(name: &str, options: &Options) -> anyhow::Result<Row> {
    let groups = [start(&baseline_binary()?)?, start(&program()?)?];
    for group in &groups {
        group.await_whole()?;
        fill(&group.master()?.addr, "", 50_000)?;
    }
    let load = if name == PULLS {
        "pull --fill=0"
    } else {
        "send"
    };
    let figure = Figure::MessagesPerSecond;
    in_turn(name, BUILDS, figure.goal(0.95), options, |side| {
        groups[side].await_whole()?;
        run(options, &groups[side], load, figure)
    })
}

fn scrub(options: &Options, group: &Group) -> anyhow::Result<Row> {
    let pace = paced(options, group)?;
    let master = group.master()?;
    let config = group
        .runtime
        .block_on(group.admin.broker_config(&master.addr))?;
    let default = config.get(SCRUB_RATE).context("this build has no scrub")?;
    let scrubbed = || group.metric(&master.name, SCRUBBED);
    let goal = Figure::P99Micros.goal(1.1);
    in_turn(SCRUB, ["without", "with"], goal, options, |side| {
        let keys = [(SCRUB_RATE, ["0", default][side]), SCRUB_PAUSE];
        let keys = BTreeMap::from(keys.map(|(key, value)| (key.to_owned(), value.to_owned())));
        for member in group.members() {
            group
                .runtime
                .block_on(group.admin.set_broker_config(&member.address, &keys))?;
        }
        let idle = scrubbed()?;
        if side == 1 {
            until_done(LIMIT, "a running scrub", || {
                anyhow::ensure!(scrubbed()? > idle, "{SCRUBBED} stays at {idle}");
                Ok(())
            })?;
        }
        let before = scrubbed()?;
        let p99 = run(options, group, &pace, goal.figure)?;
        let bytes = scrubbed()? - before;
        eprintln!("  the master scrubbed {} KiB meanwhile", bytes / 1024);
        anyhow::ensure!(side == 0 || bytes > 0, "the scrub rested during the run");
        Ok(p99)
    })
}

/// A pair takes sends at the scrub's pace, while the third member is stopped or copies at the rate of a move.
fn copy(options: &Options, group: &Group) -> anyhow::Result<Row> {
    const RATE: i64 = 32 << 20;
    let pace = paced(options, group)?;
    let (master, third) = (group.master()?, group.replica()?);
    let end = |addr: &str| {
        group
            .runtime
            .block_on(group.admin.runtime(addr))?
            .log_end
            .context("no log")
    };
    let keys = BTreeMap::from([("haCopyBytesPerSecond".to_owned(), RATE.to_string())]);
    group
        .runtime
        .block_on(group.admin.set_broker_config(&master.addr, &keys))?;
    let goal = Figure::P99Micros.goal(2.0);
    in_turn(COPY, ["without", "with"], goal, options, |side| {
        group.signal(&third.name, Signal::STOP)?;
        group.await_set(2, "a pair")?;
        let stopped_at = end(&master.addr)?;
        while end(&master.addr)? < stopped_at + 6 * RATE {
            run(options, group, "send", Figure::MessagesPerSecond)?;
        }
        group.signal(&third.name, [Signal::STOP, Signal::KILL][side])?;
        // The master is asked, because a request to a member that restarts could wait for longer than the copy takes.
        until_done(LIMIT, "a running copy", || {
            let status = group
                .runtime
                .block_on(group.admin.ha_status(&master.addr))?;
            let links = status.ha_connection_info;
            let copies = links
                .iter()
                .any(|it| !it.in_sync && it.slave_ack_offset > stopped_at);
            anyhow::ensure!(side == 0 || copies, "the master's links: {links:?}");
            Ok(())
        })?;
        let p99 = run(options, group, &pace, goal.figure)?;
        anyhow::ensure!(
            group.decided()?.in_sync_replicas.len() == 2,
            "the copy ended first: lower --duration"
        );
        group.signal(&third.name, Signal::CONT)?;
        group.await_whole().map(|()| p99)
    })
}

/// Each side has two fresh clusters, one after the other, in the order baseline, now, now, baseline.
pub(crate) fn failovers(_: &str, options: &Options) -> anyhow::Result<Vec<Row>> {
    let binaries = [baseline_binary()?, program()?];
    let (mut kills, mut pauses) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for side in [0, 1, 1, 0] {
        let mut run = Run::on(start(&binaries[side])?, Arc::new(Shared::new()))?;
        for _ in 0..options.rounds.div_ceil(2) {
            let (pause, kill) = (run.switch_over()?, run.kill_master()?);
            pauses[side].push(pause.as_secs_f64() * 1e3);
            kills[side].push(kill.as_secs_f64() * 1e3);
        }
        run.verdict()?;
    }
    let row = |name, [earlier, ours]: [Vec<f64>; 2]| {
        Row::pair(
            name,
            Figure::PauseMillis.goal(1.5),
            [(BUILDS[0], &earlier), (BUILDS[1], &ours)],
        )
    };
    Ok(vec![row("master killed", kills), row("switchover", pauses)])
}
