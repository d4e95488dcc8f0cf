//! The roster: every broker group that has registered here and was not forgotten on purpose.
//!
//! It is a namespace of the KV configuration, so it survives a restart, and older NameServers keep
//! it without reading it. Deleting a group's key forgets the group.
//!
//! **Invariant:** a group never leaves the roster by stopping, unregistering or timing out.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{Roster, RosterEntry},
    header::{GetRoster, ROSTER_NAMESPACE},
};

use super::{
    call::{Call, Handled},
    core::Core,
    housekeeper::Job,
};
use crate::route::REMEMBERED_GROUPS_MAX;

/// Most members that are remembered of one group.
const MEMBERS_MAX: usize = 64;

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
    let registered = core.read().table.roster_entry(broker);
    if let Some(registered) = registered
        && updated(core, broker, &registered).is_some()
    {
        // If the queue is full, the group's next registration tries again.
        let _ = core.jobs.push(Job::Enroll(broker.to_owned(), registered));
    }
}

/// Writes the KV file, so it runs on the housekeeping thread.
pub(super) fn store(core: &Core, broker: &str, registered: &RosterEntry) {
    let Some(entry) = updated(core, broker, registered) else {
        return;
    };
    let value = String::from_utf8_lossy(&entry.to_json()).into_owned();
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
        state.table.roster_entry(broker)
    };
    if let Some(registered) = registered {
        store(core, broker, &registered);
    }
}

/// The group's entry with the registered members in it; `None` if there is nothing to store.
fn updated(core: &Core, broker: &str, registered: &RosterEntry) -> Option<RosterEntry> {
    let kv = core.kv.table();
    let stored = kv.get(ROSTER_NAMESPACE, broker).and_then(parse);
    let count = kv.namespace(ROSTER_NAMESPACE).map_or(0, BTreeMap::len);
    if stored.is_none() && count >= REMEMBERED_GROUPS_MAX {
        return None;
    }
    let mut entry = registered.clone();
    for (id, addr) in stored.iter().flat_map(|stored| &stored.members) {
        // A member changes its id when it becomes master.
        let has_moved = registered.members.values().any(|other| other == addr);
        if !has_moved && entry.members.len() < MEMBERS_MAX {
            entry.members.entry(*id).or_insert_with(|| addr.clone());
        }
    }
    (stored.as_ref() != Some(&entry)).then_some(entry)
}

fn parse(value: &str) -> Option<RosterEntry> {
    RosterEntry::from_json(value.as_bytes()).ok()
}
