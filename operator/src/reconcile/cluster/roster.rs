//! Tells the NameServers which broker groups to expect, so that tools notice a missing one.
//!
//! A NameServer learns of groups by itself, but a new pod has forgotten those that are down, and none
//! can know that a group was scaled in.

use crate::execute::Hands;
use crate::model::GroupSeen;
use futures::future::join_all;
use std::collections::BTreeMap;

/// A failure changes nothing for clients, and the next reconcile tries again.
pub(super) async fn align(hands: &Hands<'_>) {
    let Hands {
        parts,
        desired,
        observed,
    } = *hands;
    if desired.paused || desired.faulty || desired.hibernated {
        return;
    }
    let seen = |index: i32| observed.groups.get(&index);
    let has_served = |index: &i32| seen(*index).is_some_and(GroupSeen::has_served);
    let served = desired.groups.iter().filter(|(index, _)| has_served(index));
    let wanted: BTreeMap<String, usize> = served
        .map(|(_, group)| (group.broker_name.clone(), group.members.max(0) as usize))
        .collect();
    let is_removed = |name: &str| {
        let index = parts.cluster.spec.brokers.index_of(name);
        index.is_some_and(|index| {
            !desired.groups.contains_key(&index) && seen(index).is_none_or(|it| it.set.is_none())
        })
    };
    let (admin, cluster) = (hands.admin(), parts.cluster.cluster_name());
    let views = observed.name_servers.views.iter();
    let addresses: Vec<String> = views
        .filter(|(_, view)| view.known().is_some())
        .filter_map(|(name, _)| parts.name_server_address(name).ok())
        .collect();
    let mut calls = Vec::new();
    for address in &addresses {
        calls.push(admin.align_roster(address, cluster, &wanted, &is_removed));
    }
    for outcome in join_all(calls).await {
        if let Err(error) = outcome {
            tracing::debug!(%error, "cannot update the broker groups that a NameServer expects");
        }
    }
}
