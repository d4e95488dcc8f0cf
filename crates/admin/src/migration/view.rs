//! What the responses of a group's members amount to.
//!
//! **Invariant:** a group's status is that of the member that leads it, because the others may be behind.

use rmq_protocol::body::{MigrationPhase, MigrationStatus, ReplicasInfo};

use crate::{Cause, Report};

/// The migration of several groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MigrationView {
    /// By name, followed by those that could not be found.
    pub groups: Vec<GroupMigration>,
}

/// The migration of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMigration {
    /// The group's name, or the address of a broker that did not respond with it.
    pub name: String,
    /// Its status. `Absent`: it does not migrate.
    pub report: Report<MigrationStatus>,
    /// How it is cut over.
    pub route: MigrationRoute,
    /// The addresses that were asked.
    pub members: Vec<String>,
    /// Why members did not respond, a line each.
    pub silent_members: Vec<String>,
}

/// How a group takes over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MigrationRoute {
    /// It does not migrate, or does not respond.
    Unknown,
    /// Its master follows a static Java master.
    Follower {
        /// The address of the member that copies and cuts over.
        master: String,
    },
    /// It has Java members under controllers.
    Switchover {
        /// The controllers' addresses.
        controllers: Vec<String>,
        /// The id of the member of this project that can take over.
        to: Option<i64>,
    },
}

impl GroupMigration {
    pub(super) fn silent(name: &str, why: Cause) -> Self {
        Self {
            name: name.to_owned(),
            report: Report::Silent(why),
            route: MigrationRoute::Unknown,
            members: Vec::new(),
            silent_members: Vec::new(),
        }
    }
}

pub(super) struct Member {
    pub(super) addr: String,
    pub(super) seen: Result<Seen, Cause>,
}

pub(super) struct Seen {
    pub(super) is_java: bool,
    pub(super) log_end: u64,
    pub(super) status: Option<MigrationStatus>,
}

/// `decided`: the controllers' addresses, and what they say of the group.
pub(super) fn judge(
    name: &str,
    members: &[Member],
    decided: Option<&(Vec<String>, ReplicasInfo)>,
) -> GroupMigration {
    let mut silent = members.iter().filter_map(|it| it.seen.as_ref().err());
    let silent_members: Vec<String> = silent.clone().map(Cause::to_string).collect();
    let denial = silent.find(|it| it.is_denial());
    let statuses = || responding(members).filter_map(|(at, it)| Some((at, it.status.as_ref()?)));
    let master = decided.and_then(|(_, info)| info.master_address.as_deref());
    // A deposed master may still believe that it leads.
    let leading = statuses().filter(|(_, status)| status.is_leading);
    let leading = leading.max_by_key(|(addr, status)| (Some(*addr) == master, status.phase));
    let unknown = |why: &str| {
        let causes = std::iter::once(why).chain(silent_members.iter().map(String::as_str));
        let why = causes.collect::<Vec<_>>().join("; ");
        let why = match denial {
            Some(denial) => denial.reworded(why),
            None => why.into(),
        };
        (Report::Silent(why), MigrationRoute::Unknown)
    };
    let (report, route) = if let Some((addr, status)) = leading {
        let master = addr.to_owned();
        (
            Report::Given(status.clone()),
            MigrationRoute::Follower { master },
        )
    } else if statuses().next().is_some() {
        unknown("no member that responds is the master")
    } else if let Some(found) = decided.and_then(|decided| mixed(members, decided)) {
        found
    } else if responding(members).next().is_none() {
        unknown("no member responds")
    } else if decided.is_some() && !responding(members).any(|(addr, _)| Some(addr) == master) {
        unknown("no member that responds is the master")
    } else {
        (Report::Absent, MigrationRoute::Unknown)
    };
    GroupMigration {
        name: name.to_owned(),
        report,
        route,
        members: members.iter().map(|it| it.addr.clone()).collect(),
        silent_members,
    }
}

fn responding(members: &[Member]) -> impl Iterator<Item = (&str, &Seen)> {
    let all = members.iter();
    all.filter_map(|it| Some((it.addr.as_str(), it.seen.as_ref().ok()?)))
}

/// A group with members of both kinds, whose master responds.
fn mixed(
    members: &[Member],
    (controllers, info): &(Vec<String>, ReplicasInfo),
) -> Option<(Report<MigrationStatus>, MigrationRoute)> {
    let (java, _) = responding(members).find(|(_, seen)| seen.is_java)?;
    let ours = || responding(members).filter(|(_, seen)| !seen.is_java);
    let copied_offset = ours().map(|(_, seen)| seen.log_end).max()?;
    let (source, master) =
        responding(members).find(|(addr, _)| Some(*addr) == info.master_address.as_deref())?;
    let fit = ours().filter_map(|(addr, seen)| {
        let mut in_sync = info.in_sync_replicas.iter();
        let found = in_sync.find(|it| it.alive && !it.replaced && it.broker_address == addr)?;
        Some((seen.log_end, found.broker_id))
    });
    let to = fit.max().map(|(_, id)| id);
    let status = if master.is_java {
        MigrationStatus {
            behind_bytes: master.log_end.saturating_sub(copied_offset),
            copied_offset,
            is_leading: true,
            phase: to.map_or(MigrationPhase::Copying, |_| MigrationPhase::Following),
            source: source.to_owned(),
            ..MigrationStatus::default()
        }
    } else {
        switched_over(java)
    };
    let controllers = controllers.clone();
    Some((
        Report::Given(status),
        MigrationRoute::Switchover { controllers, to },
    ))
}

/// The status of a group whose Java master has become a replica.
pub(super) fn switched_over(source: &str) -> MigrationStatus {
    let note = "the Java brokers are replicas now; stop each one, then run `rocketmq admin controller forget` for it";
    MigrationStatus {
        is_leading: true,
        notes: vec![note.to_owned()],
        phase: MigrationPhase::Completed,
        source: source.to_owned(),
        ..MigrationStatus::default()
    }
}
