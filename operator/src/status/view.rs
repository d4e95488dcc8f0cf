//! The operator's observations as the [`ClusterView`] that every tool judges a cluster by.

use super::{Facts, health, replication};
use crate::observe::{Answer, GroupSeen};
use rmq_admin::{ClusterView, GroupView, MemberView, Presence, ServerView};

/// The NameServers, and the groups that the manifest asks for, in the order of their indexes.
pub(super) fn wanted(facts: &Facts<'_>) -> ClusterView {
    let name_servers = facts.observed.name_servers.views.iter();
    let name_servers = name_servers.map(|(addr, view)| ServerView {
        addr: addr.clone(),
        leads: false,
        error: match view {
            Answer::Known(_) => None,
            Answer::Unknown(why) => Some(why.clone()),
        },
    });
    let groups = health::wanted(facts).map(|(index, seen)| {
        let desired = &facts.desired.groups[&index];
        GroupView {
            name: desired.broker_name.clone(),
            expected_members: desired.members.max(0) as usize,
            ..seen.map_or_else(GroupView::default, |seen| group(facts, index, seen))
        }
    });
    ClusterView {
        name_servers: name_servers.collect(),
        groups: groups.collect(),
        ..ClusterView::default()
    }
}

/// As [`wanted`], followed by the groups that are being removed, which may still serve.
pub(super) fn running(facts: &Facts<'_>) -> ClusterView {
    let mut view = wanted(facts);
    let groups = facts.observed.groups.iter();
    let leaving = groups.filter(|(index, _)| !facts.desired.groups.contains_key(index));
    view.groups
        .extend(leaving.map(|(index, seen)| group(facts, *index, seen)));
    view
}

/// A member's presence is its pod's readiness. Routes and in-sync sets have conditions of their own.
fn group(facts: &Facts<'_>, index: i32, seen: &GroupSeen) -> GroupView {
    let members = seen.pods.iter().map(|pod| MemberView {
        id: pod.ordinal.into(),
        addr: pod.name.clone(),
        presence: if pod.is_healthy() {
            Presence::Responding
        } else {
            Presence::Silent("its pod is not ready".to_owned())
        },
        in_sync: None,
        fault: None,
    });
    GroupView {
        name: seen.broker_name.clone(),
        master_works: seen.is_writable(),
        readable: Some(seen.is_readable()),
        writable: Some(replication::is_writable(facts, index, seen)),
        expected_members: seen.pods.len(),
        members: members.collect(),
        missing_on: Vec::new(),
    }
}
