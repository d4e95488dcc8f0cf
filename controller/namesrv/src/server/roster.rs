//! The roster: every broker group that has registered here and was not forgotten on purpose.
//!
//! It is a namespace of the KV configuration, so it survives a restart. Deleting a group's key forgets the group.
//!
//! **Invariant:** a group never leaves the roster by stopping, unregistering or timing out.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{Roster, RosterEntry},
    header::{GetRoster, ROSTER_NAMESPACE},
};
use serde::Deserialize;

use super::{
    call::{Call, Handled},
    core::Core,
    housekeeper::Job,
};
use crate::{
    kv::KvConfig,
    route::{REMEMBERED_GROUPS_MAX, RouteTable},
};

/// Most members that are remembered of one group.
const MEMBERS_MAX: usize = 64;
/// Most namespaces that are remembered of one group.
const NAMESPACES_MAX: usize = 1024;

/// What the route table knows of a group.
pub(super) struct Registered {
    entry: RosterEntry,
    /// `None` while only replicas have registered.
    namespaces: Option<BTreeSet<String>>,
}

impl Registered {
    fn of(table: &RouteTable, broker: &str) -> Option<Self> {
        let bounded = |all: &BTreeSet<String>| all.iter().take(NAMESPACES_MAX).cloned().collect();
        Some(Self {
            entry: table.roster_entry(broker)?,
            namespaces: table.namespaces_of(broker).map(bounded),
        })
    }
}

/// The field of a group's value that only NameServers read.
#[derive(Default, Deserialize)]
struct StoredNamespaces {
    namespaces: BTreeSet<String>,
}

/// Tells an empty table the namespaces of the groups that it expects.
pub(super) fn await_groups(kv: &KvConfig, table: &mut RouteTable) {
    let kv = kv.table();
    for (broker, value) in kv.namespace(ROSTER_NAMESPACE).into_iter().flatten() {
        table.await_group(broker, namespaces_in(value));
    }
}

pub(super) fn get(core: &Core, call: &Call<'_>) -> Handled {
    let header: GetRoster<'_> = call.fields()?;
    let kv = core.kv.table();
    let values = kv.namespace(ROSTER_NAMESPACE).into_iter().flatten();
    let stored: BTreeMap<_, _> = values
        .filter_map(|(name, value)| Some((name.clone(), parse(value)?)))
        .collect();
    let groups = core.read().table.roster(stored, header.topic.as_deref());
    Ok(call.success().with_body(Roster { groups }.to_json()))
}

/// Has the housekeeper store a group's registered members, unless they are stored already.
pub(super) fn note(core: &Core, broker: &str) {
    let registered = Registered::of(&core.read().table, broker);
    if let Some(registered) = registered
        && updated(core, broker, &registered).is_some()
    {
        // If the queue is full, the group's next registration tries again.
        let _ = core.jobs.push(Job::Enroll(broker.to_owned(), registered));
    }
}

/// Writes the KV file, so it runs on the housekeeping thread.
pub(super) fn store(core: &Core, broker: &str, registered: &Registered) {
    let Some(value) = updated(core, broker, registered) else {
        return;
    };
    if let Err(error) = core.kv.put(ROSTER_NAMESPACE, broker, &value) {
        tracing::warn!(
            broker, %error,
            "cannot store the broker group; after a restart this NameServer will not report it as \
             missing"
        );
    }
}

/// Completes the deletion of a group's key. Members that are still registered stay expected.
pub(super) fn forget(core: &Core, broker: &str) {
    let registered = {
        let mut state = core.write();
        state.table.forget_departure(broker);
        Registered::of(&state.table, broker)
    };
    if let Some(registered) = registered {
        store(core, broker, &registered);
    }
}

/// The group's value with the registered members and namespaces in it; `None` if there is nothing to store.
fn updated(core: &Core, broker: &str, registered: &Registered) -> Option<String> {
    let kv = core.kv.table();
    let value = kv.get(ROSTER_NAMESPACE, broker);
    let stored = value.and_then(parse);
    let count = kv.namespace(ROSTER_NAMESPACE).map_or(0, BTreeMap::len);
    if stored.is_none() && count >= REMEMBERED_GROUPS_MAX {
        return None;
    }
    let mut entry = registered.entry.clone();
    for (id, addr) in stored.iter().flat_map(|stored| &stored.members) {
        // A member changes its id when it becomes master.
        let has_moved = registered.entry.members.values().any(|other| other == addr);
        if !has_moved && entry.members.len() < MEMBERS_MAX {
            entry.members.entry(*id).or_insert_with(|| addr.clone());
        }
    }
    let known = value.map(namespaces_in).unwrap_or_default();
    let namespaces = registered.namespaces.as_ref().unwrap_or(&known);
    if stored.as_ref() == Some(&entry) && *namespaces == known {
        return None;
    }
    let mut value = serde_json::to_value(entry).ok()?;
    if !namespaces.is_empty() {
        value["namespaces"] = namespaces.iter().map(String::as_str).collect();
    }
    Some(value.to_string())
}

fn namespaces_in(value: &str) -> BTreeSet<String> {
    let stored: StoredNamespaces = serde_json::from_str(value).unwrap_or_default();
    stored.namespaces
}

fn parse(value: &str) -> Option<RosterEntry> {
    RosterEntry::from_json(value.as_bytes()).ok()
}
