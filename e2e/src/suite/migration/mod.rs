//! The suite `migrate`: our brokers take over from Apache's own, which run without controllers.
//!
//! **Invariant:** every test has a Java cluster of its own, so most run side by side.

mod due;
mod faults;
mod light;
mod live;
mod messages;
mod old;
mod past;
mod rate;
mod remote;
mod routes;
mod stage;

use crate::java::{LIGHT_QUEUES, Release};
use crate::suite::{Case, Chosen, table};
use faults::Victim;
use stage::{Plan, Stage};

pub(crate) use live::{PAUSE_MAX, UNCOMMITTED};
pub(crate) use old::{Network, Server};
pub(crate) use remote::Remote;

/// Java's brokers of version 5 are busy even at rest.
const LANES: usize = 2;

type Test = (&'static str, Plan, fn(&mut Stage) -> anyhow::Result<String>);

const CORE: &[Test] = &[(
    "a 4.9 master and slave are taken over within the announced pause, and cannot take the route back",
    Plan::PAIR,
    live::migrate,
)];

const OTHERS: &[Test] = &[
    (
        "two groups are taken over without a failed send to an unordered topic",
        Plan::TWO_GROUPS,
        live::migrate,
    ),
    (
        "a 4.5 master and slave are taken over",
        Plan {
            release: Release::V4_5,
            ..Plan::PAIR
        },
        live::migrate,
    ),
    (
        "a 4.7.1 master with a past is taken over",
        past::plan(Release::V4_7),
        past::cut_over,
    ),
    (
        "a 4.9.4 master with a past is taken over",
        past::plan(Release::V4_9_4),
        past::cut_over,
    ),
    (
        "a 5.1.4 master with a past is taken over",
        past::plan(Release::V5_1),
        past::cut_over,
    ),
    (
        "a 5.3.1 master with a past is taken over",
        past::plan(Release::V5_3),
        past::cut_over,
    ),
    (
        "a 5.5.1 master with a past is taken over",
        past::plan(Release::V5_5_1),
        past::cut_over,
    ),
    (
        "a master with its tables in RocksDB is taken over while it runs",
        Plan {
            release: Release::V5_3,
            keys: &[("storeType", "defaultRocksDB")],
            ..Plan::LONE
        },
        due::cut_over,
    ),
    (
        "an abort makes up for what was skipped behind the fence",
        past::plan(Release::V5_1),
        due::abort,
    ),
    (
        "light queues, lite topics and their offsets are taken over",
        Plan {
            release: Release::V5_5,
            keys: &LIGHT_QUEUES,
            ..Plan::LONE
        },
        light::take_over,
    ),
    (
        "a master with ACL 1.0 is taken over with an administrator's keys",
        Plan {
            acl: true,
            ..Plan::LONE
        },
        live::migrate,
    ),
    (
        "the printed manifests take over under rocketmq up",
        Plan::PAIR,
        live::under_up,
    ),
    (
        "the users of ACL 2.0 are served from the promotion on, with their old passwords",
        Plan {
            release: Release::V5_5,
            acl: true,
            ..Plan::LONE
        },
        live::with_users,
    ),
    (
        "a single follower that is killed in each phase goes on",
        Plan::TWO_GROUPS,
        |stage| faults::kill_in_each_phase(stage, Victim::Follower),
    ),
    (
        "a group whose leading follower is killed in each phase goes on",
        Plan {
            members: 2,
            ..Plan::TWO_GROUPS
        },
        |stage| faults::kill_in_each_phase(stage, Victim::Follower),
    ),
    (
        "an old master that is killed in each phase loses nothing",
        Plan::TWO_GROUPS,
        |stage| faults::kill_in_each_phase(stage, Victim::OldMaster),
    ),
    (
        "an abort reopens a drained group",
        Plan::TWO_GROUPS,
        faults::abort,
    ),
    (
        "an abort restores the settings that were changed for the fence",
        Plan {
            release: Release::V5_5,
            ..Plan::LONE
        },
        faults::abort,
    ),
    (
        "a restart that undoes the fence is noticed, and the stray message is named",
        Plan::LONE,
        faults::undo_fence,
    ),
    (
        "the way back to Java keeps what both masters acknowledged",
        Plan::LONE,
        faults::go_back,
    ),
    (
        "a follower does not stand in for the dead slave of a SYNC_MASTER",
        Plan {
            slave: true,
            keys: &[("brokerRole", "SYNC_MASTER")],
            ..Plan::LONE
        },
        faults::lose_sync_slave,
    ),
    (
        "a converted DLedger folder keeps queue offsets, consumer offsets and delays",
        Plan {
            groups: 0,
            ..Plan::LONE
        },
        routes::convert,
    ),
    (
        "an old group drains into ours without a failed send",
        Plan {
            keys: &[("transactionCheckInterval", "5000")],
            ..Plan::LONE
        },
        routes::drain,
    ),
];

const ALONE: &[Test] = &[
    // The announced pause holds only if the master has a spare core, and these two brokers leave none for a neighbour.
    (
        "a 5.5 master and slave are taken over with timers and pop",
        Plan {
            release: Release::V5_5,
            ..Plan::PAIR
        },
        live::migrate,
    ),
    // A neighbour would distort the rate.
    (
        "a follower and a Java slave copy a long log",
        Plan {
            file_bytes: rate::FILE_BYTES,
            ..Plan::LONE
        },
        rate::compare,
    ),
];

pub(super) fn tests() -> Vec<String> {
    table::names(CORE)
}

pub(super) fn other_tests() -> Vec<String> {
    table::names(&[ALONE, OTHERS].concat())
}

pub(super) fn run(chosen: &Chosen) -> Vec<Case> {
    let play = |(_, plan, play): &Test| Stage::run(*plan, play);
    let mut cases = chosen.in_turn(ALONE, play);
    cases.extend(chosen.side_by_side_in(LANES, &[CORE, OTHERS].concat(), play));
    cases
}
