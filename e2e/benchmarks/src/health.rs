//! What a healthy group pays for watching its members' health and clocks.
//!
//! **Invariant:** both clusters run for the whole scenario, with default settings, so a busy host slows both.

use crate::Options;
use crate::durability::{BUILDS, in_turn, run, start};
use crate::idle::let_pass;
use crate::replicated::threads::Reading;
use crate::results::{Figure, Row};
use rmq_e2e::cluster::program;
use rmq_e2e::suite::fixtures::group::Group;
use rmq_e2e::suite::health_baseline_binary;
use std::time::{Duration, Instant};

pub(crate) const SENDS: &str = "health: quorum sends";
pub(crate) const IDLE: &str = "health: idle cluster";

/// In the order of [`BUILDS`].
fn start_both() -> anyhow::Result<[Group; 2]> {
    let groups = [start(&health_baseline_binary()?)?, start(&program()?)?];
    groups.iter().try_for_each(Group::await_whole)?;
    Ok(groups)
}

pub(crate) fn sends(name: &str, options: &Options) -> anyhow::Result<Row> {
    let groups = start_both()?;
    let goal = Figure::MessagesPerSecond.goal(0.97);
    in_turn(name, BUILDS, goal, options, |side| {
        groups[side].await_whole()?;
        run(options, &groups[side], "send", goal.figure)
    })
}

pub(crate) fn idle(name: &str, options: &Options) -> anyhow::Result<Row> {
    let groups = start_both()?;
    let_pass(options.rest);
    let goal = Figure::CorePercent.goal(1.1);
    in_turn(name, BUILDS, goal, options, |side| {
        core_percent(&groups[side], options.window().duration)
    })
}

/// The share of a core that all servers use during the next `time`.
fn core_percent(group: &Group, time: Duration) -> anyhow::Result<f64> {
    let report = group.cluster.report();
    let mut pids: Vec<u32> = report.brokers.iter().map(|it| it.pid).collect();
    for controller in &report.controllers {
        pids.push(group.pid_of(&controller.name)?);
    }
    pids.extend(report.name_servers.iter().map(|it| it.pid));
    let before = pids.iter().map(|pid| Reading::of(*pid));
    let before: Vec<Reading> = before.collect::<anyhow::Result<_>>()?;
    let began = Instant::now();
    let_pass(time);
    let mut seconds = 0.0;
    for (pid, before) in pids.into_iter().zip(&before) {
        let threads = Reading::of(pid)?.since(before, "");
        seconds += threads.iter().map(|thread| thread.seconds).sum::<f64>();
    }
    Ok(100.0 * seconds / began.elapsed().as_secs_f64())
}
