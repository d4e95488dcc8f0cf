//! One group's topology, its route, and how long its sends pause.
//!
//! **Invariant:** a group is given a route only if its master could be read.

use std::collections::BTreeSet;

use rmq_admin::{Cause, Inventory, JavaVersion, OldGroup, OldMaster};
use rmq_protocol::body::PERM_WRITE;
use rmq_types::{BrokerName, ClusterName};
use serde::Serialize;

use super::{Findings, features, names_of, user_topics};

/// A client's route refresh, and the cut-over itself.
const CUT_OVER_SECONDS: u32 = 35;
const SWITCHOVER_SECONDS: u32 = 5;
/// From this share of its volume on, a Java broker is close to deleting files before their time.
const DISK_RATIO_MAX: f64 = 0.8;
/// The releases that the migration suites take over from.
const TESTED: [JavaVersion; 8] = [
    (4, 5, 2),
    (4, 7, 1),
    (4, 9, 4),
    (4, 9, 7),
    (5, 1, 4),
    (5, 3, 1),
    (5, 5, 0),
    (5, 5, 1),
];
pub(super) const DRAIN: &str =
    "drain the group: add new groups, close this one to sends, and let consumers finish it";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) enum Topology {
    Single,
    MasterSlave,
    DLedger,
    Controller,
    Unknown,
}

/// How a group gets here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(in crate::migrate) enum Route {
    /// Copy the running master's log, and cut over.
    Follow,
    /// Join the group under its controllers, and become master.
    Switchover,
    /// Stop the group, and convert its leader's folder.
    Convert,
    /// Add other groups, and let consumers finish this one.
    Drain,
    /// It could not be read, or is here already.
    None,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::migrate) struct GroupView {
    pub(in crate::migrate) name: String,
    pub(super) version: Option<String>,
    pub(super) topology: Topology,
    pub(super) master: Option<String>,
    pub(super) members: Vec<Member>,
    pub(in crate::migrate) log_bytes: Option<u64>,
    pub(in crate::migrate) route: Route,
    /// The longest pause of unordered sends; `None` if it depends on a person.
    pub(super) pause_seconds: Option<u32>,
    pub(super) ordered_pause_seconds: Option<u32>,
}

#[derive(Debug, Serialize)]
pub(super) struct Member {
    id: i64,
    address: String,
}

pub(super) fn judge(
    inventory: &Inventory,
    group: &OldGroup,
    ordered: &BTreeSet<String>,
    found: &mut Findings,
) -> GroupView {
    let members = group.members.clone().into_iter();
    let mut view = GroupView {
        name: group.name.clone(),
        version: None,
        topology: Topology::Unknown,
        master: group.members.get(&0).cloned(),
        members: members
            .map(|(id, address)| Member { id, address })
            .collect(),
        log_bytes: None,
        route: Route::None,
        pause_seconds: None,
        ordered_pause_seconds: None,
    };
    let master = match &group.master {
        Ok(master) => master,
        Err(why) => {
            unreadable(why, found);
            return view;
        }
    };
    let log = master.runtime.log_end.zip(master.runtime.log_start);
    view.log_bytes = log.map(|(end, start)| end.saturating_sub(start.max(0)).max(0) as u64);
    view.version = master.version.map(dotted);
    view.topology = topology(group, master);
    if let Some(own) = &master.runtime.rmq_version {
        view.version = Some(own.clone());
        found.fine(
            "migrated",
            "the master is not a Java broker, so nothing is left to move",
        );
        return view;
    }
    features::of_master(master, (&inventory.cluster, &group.name), found);
    view.route = route(inventory, group, master, view.topology, found);
    if let Some(version) = master
        .version
        .filter(|it| view.route != Route::Drain && !TESTED.contains(it))
    {
        found.step(
            "untested-release",
            &format!("a migration from {} was never tested; the tested releases are {}", dotted(version), names_of(TESTED.map(dotted))),
            "rehearse it on a test cluster of that release with your kinds of messages, or upgrade to a tested one",
        );
    }
    (view.pause_seconds, view.ordered_pause_seconds) = match view.route {
        Route::Follow => {
            before_following(group, master, found);
            (
                Some(pause(inventory, group, master, ordered, found)),
                Some(CUT_OVER_SECONDS),
            )
        }
        Route::Switchover => (Some(SWITCHOVER_SECONDS), Some(SWITCHOVER_SECONDS)),
        Route::Drain => (Some(0), None),
        Route::Convert | Route::None => (None, None),
    };
    view
}

fn dotted((major, minor, patch): JavaVersion) -> String {
    format!("{major}.{minor}.{patch}")
}

fn unreadable(why: &Cause, found: &mut Findings) {
    let message = format!("the master cannot be read: {why}");
    // ACL 1.0 refuses with a general code, and the name of its exception.
    if why.is_denial() || why.contains("AclException") {
        let action =
            "sign as an administrator of the old cluster, with --access-key and --secret-key-file";
        found.blocks("denied", &message, action);
    } else {
        let action = "start the master, or run this command where its address can be reached";
        found.blocks("master-unreachable", &message, action);
    }
}

fn topology(group: &OldGroup, master: &OldMaster) -> Topology {
    if master.is_on("enableDLegerCommitLog") {
        Topology::DLedger
    } else if master.is_on("enableControllerMode") {
        Topology::Controller
    } else if group.members.len() > 1 {
        Topology::MasterSlave
    } else {
        Topology::Single
    }
}

fn route(
    inventory: &Inventory,
    group: &OldGroup,
    master: &OldMaster,
    topology: Topology,
    found: &mut Findings,
) -> Route {
    let mut obstacles = features::obstacles(master, topology);
    if !master
        .version
        .is_some_and(|version| ((4, 5, 0)..(5, 6, 0)).contains(&version))
    {
        let name = master.runtime.version.as_deref().unwrap_or("unknown");
        obstacles.push(format!(
            "its version is {name}, and only 4.5 to 5.5 are taken over"
        ));
    }
    let broker = BrokerName::parse(&group.name).err();
    let cluster = ClusterName::parse(&inventory.cluster).err();
    obstacles.extend(broker.iter().chain(&cluster).map(ToString::to_string));
    for obstacle in &obstacles {
        let message = format!("the group's data cannot be taken over: {obstacle}");
        found.blocks("drain-only", &message, DRAIN);
    }
    match topology {
        _ if !obstacles.is_empty() => Route::Drain,
        Topology::DLedger => {
            found.step(
                "dledger",
                "a DLedger log cannot be copied while it runs, and its offset ids are not kept",
                "stop the group and run `rocketmq migrate convert` on the leader's folder, or drain the \
                 group to avoid downtime",
            );
            Route::Convert
        }
        Topology::Controller => {
            found.step(
                "controller-mode",
                "the group is taken over by brokers that join it under its controllers, which the operator cannot run",
                "start `rocketmq broker` in the group and run `rocketmq migrate cutover --controllers`, or drain the \
                 group to move it to the operator",
            );
            if !master.is_on("allAckInSyncStateSet") {
                found.step(
                    "all-ack",
                    "the master acknowledges sends that not every member in sync has",
                    "set allAckInSyncStateSet=true on every Java broker before the groups are mixed",
                );
            }
            Route::Switchover
        }
        Topology::Single | Topology::MasterSlave | Topology::Unknown => Route::Follow,
    }
}

fn before_following(group: &OldGroup, master: &OldMaster, found: &mut Findings) {
    let mut barred = master.value("configBlackList").split(';').map(str::trim);
    if barred.any(|key| ["brokerRole", "brokerId"].contains(&key)) {
        found.blocks(
            "fence",
            "configBlackList keeps a cut-over from changing brokerRole and brokerId",
            "remove those two from the list, and restart the broker",
        );
    }
    if master.is_on("enableSlaveActingMaster") {
        found.blocks(
            "acting-master",
            "with enableSlaveActingMaster, a slave would deliver timers and delays beside the new master",
            "set enableSlaveActingMaster=false on every member, and restart them",
        );
    }
    if master
        .runtime
        .disk_ratio
        .is_some_and(|ratio| ratio >= DISK_RATIO_MAX)
    {
        found.step(
            "disk",
            "the master's volume is more than 80% full, so it may delete files before they are copied",
            "make room on it first",
        );
    }
    if master.is_on("aclEnable") || master.has_users() {
        found.step(
            "users-late",
            "a group takes its users while it follows, and denies those that it lacks after its cut-over",
            "wait until the User objects are Ready before you cut over",
        );
    }
    if master.version >= Some((5, 0, 0))
        && master.groups.values().any(|it| it.consume_message_orderly)
    {
        found.step(
            "ordered-pops",
            "the master does not report its ordered pops in flight, so after a cut-over they wait for one route \
             refresh and 60 s",
            "if their invisible time is longer, set migrateOrderedPopWaitMillis to it on the new brokers",
        );
    }
    if group.members.len() > 1 {
        found.step(
            "slaves",
            "the old slaves serve as before during the copy, and get no messages after the cut-over",
            "stop them, and the old master, once the phase is Completed",
        );
    }
}

/// Unordered sends go to other groups during a cut-over, unless no other group takes their topic.
fn pause(
    inventory: &Inventory,
    group: &OldGroup,
    master: &OldMaster,
    ordered: &BTreeSet<String>,
    found: &mut Findings,
) -> u32 {
    let takes = |master: &OldMaster, topic: &str| {
        let permission = master
            .value("brokerPermission")
            .parse()
            .unwrap_or(PERM_WRITE);
        let topic = master.topics.get(topic);
        topic.is_some_and(|it| it.perm & permission & PERM_WRITE != 0 && it.write_queue_nums > 0)
    };
    let others = || {
        inventory
            .masters()
            .filter(|(other, _)| other.name != group.name)
    };
    let alone = user_topics(inventory, group, master).map(|(name, _)| name);
    let alone = alone.filter(|topic| takes(master, topic) && !ordered.contains(*topic));
    let alone = names_of(alone.filter(|topic| !others().any(|(_, it)| takes(it, topic))));
    if alone.is_empty() && others().next().is_some() {
        found.fine(
            "pause",
            "unordered sends go to the other groups during the cut-over, and do not fail",
        );
        return 0;
    }
    let topics = if others().next().is_some() {
        alone.as_str()
    } else {
        "any topic"
    };
    found.step(
        "pause",
        &format!(
            "sends to {topics} fail for up to {CUT_OVER_SECONDS} s during the cut-over, because no other group \
             takes them"
        ),
        "cut over when producers can retry for that long, or create the topics on a second group first",
    );
    CUT_OVER_SECONDS
}
