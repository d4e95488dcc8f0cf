//! The suite `order`: topics with `keep.order=true` through changes of their queues, outages and an upgrade.
//!
//! **Invariant:** official clients with default settings send 1,000 keys, and their journals are judged.

mod stage;

use super::fixtures::last_release;
use super::unnoticed::{EventReport, KEYED_TOPICS, ROUTE_REFRESH};
use super::{Case, Chosen};
use crate::cluster::{program, signal};
use rustix::process::Signal;
use stage::{LITE, Stage};
use std::time::Duration;

type Test = fn() -> anyhow::Result<String>;

pub(super) const TESTS: &[(&str, Test)] = &[
    (
        "from 8 to 16 to 4 queues no key is reordered, and only remoting producers pause",
        scale,
    ),
    (
        "a change resumes when masters and the proxy are killed in each phase",
        kills,
    ),
    (
        "no key moves while one group of three is down and the NameServer restarts",
        outage,
    ),
    (
        "no key moves when eleven groups are upgraded and then keep their order",
        upgrade,
    ),
];

/// One route refresh and five seconds.
const PAUSE_MAX: Duration = Duration::from_secs(35);
/// The sends on each side of a barrier while the consumers stall.
const BACKLOG: usize = 200;
/// The sends in which every key occurs.
const ALL_KEYS: usize = 2000;

pub(super) fn run(chosen: &Chosen) -> Vec<Case> {
    chosen.in_turn(TESTS, |(_, play)| play())
}

fn scale() -> anyhow::Result<String> {
    let stage = Stage::start(&program()?, (3, 0), &KEYED_TOPICS)?;
    stage.create(2, 4)?;
    stage.keep_order()?;
    let mut load = stage.load(&["java5-plain"])?;
    for (event, counts) in [
        ("16 queues on three groups", [6, 5, 5]),
        ("4 queues on one group", [0, 4, 0]),
    ] {
        load.through_backlog(event, BACKLOG, || {
            stage.check_previews(&counts)?;
            stage.wish(&counts)?;
            stage.await_blocked()
        })?;
        load.through("the drain", Duration::ZERO, || {
            stage.await_list(&counts).map(|()| None)
        })?;
    }
    let pause = |topic: &str| {
        if stage::is_remoting(topic) {
            PAUSE_MAX
        } else {
            Duration::ZERO
        }
    };
    let reports = load.finish()?;
    let tables = reports.iter().map(|it| it.within(usize::MAX, pause));
    stage.end(load, tables.collect())
}

fn kills() -> anyhow::Result<String> {
    let stage = Stage::start(&program()?, (2, 1), &["java5-keyed", "grpc-keyed", LITE])?;
    stage.create(2, 4)?;
    stage.keep_order()?;
    let mut load = stage.load(&[])?;
    load.through_backlog(
        "kills while a list closes, drains and waits",
        BACKLOG,
        || {
            let masters = stage.masters()?;
            stage.close_without(masters[1], &[3, 1])?;
            stage.kill(&masters)?;
            stage.await_blocked()?;
            stage.wish(&[0, 6])?;
            stage.kill(&stage.masters()?)?;
            stage.await_blocked()
        },
    )?;
    load.through("the second change", Duration::ZERO, || {
        stage.await_list(&[0, 6]).map(|()| None)
    })?;
    let reports = load.finish()?;
    let tables = reports.iter().map(EventReport::nothing_lost_or_reordered);
    stage.end(load, tables.collect())
}

fn outage() -> anyhow::Result<String> {
    let stage = Stage::start(&program()?, (3, 0), &KEYED_TOPICS)?;
    stage.create(3, 4)?;
    stage.keep_order()?;
    let mut load = stage.load(&[])?;
    load.await_sends(ALL_KEYS)?;
    let down = stage.keep_down(stage.masters()?[1])?;
    load.through(
        "a group is down",
        ROUTE_REFRESH + Duration::from_secs(10),
        || {
            signal(
                stage.group.cluster.report().name_servers[0].pid,
                Signal::KILL,
            )
            .map(|()| None)
        },
    )?;
    drop(down);
    stage.await_list(&[4, 4, 4])?;
    let table = load.finish()?[0].nothing_lost_or_reordered();
    let homes = stage.check_homes();
    stage.end(load, [table, homes].into_iter().collect())
}

fn upgrade() -> anyhow::Result<String> {
    let before = last_release::binary()?;
    let stage = Stage::start(&before, (11, 0), &KEYED_TOPICS[..4])?;
    stage.create(11, 1)?;
    let mut load = stage.load(&[])?;
    load.await_sends(ALL_KEYS)?;
    load.discard_logs()?;
    let stage = stage.upgrade()?;
    stage.keep_order()?;
    let mut load = stage.load(&[])?;
    load.await_sends(ALL_KEYS)?;
    let homes = stage.check_homes();
    stage.end(load, homes.map(|it| vec![it]))
}
