//! `Rebalance`: masters are moved until nodes have about as many each.
//!
//! **Invariant:** one master at a time, and only to a member that has everything. Each move makes the
//! fullest node less full, so that there is an end; it has come only when no member is still to come that
//! would take a master.

use super::{Standing, annotate, mastership};
use crate::build::Kind;
use crate::runtime::context::{Context, ReconcileError};
use crate::spec::ha_keys;
use itertools::Itertools as _;
use kube::ResourceExt as _;
use rmq_operator_api::{
    BrokerGroupStatus, ConditionReason, MemberRole, MemberStatus, Operation, OperationType,
    RocketMQCluster,
};
use std::collections::BTreeMap;

/// One look.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    cluster: &RocketMQCluster,
) -> Result<Standing, ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    let groups = context
        .stores
        .groups
        .of_cluster(&namespace, &operation.spec.cluster);
    let mut statuses: Vec<BrokerGroupStatus> = groups
        .iter()
        .filter_map(|group| group.0.as_ref().ok()?.status.clone())
        .collect();
    statuses.retain(|status| status.drain.is_none());
    if statuses.iter().all(|status| status.epoch == 0) {
        let text = "no group of this cluster is managed by a controller".to_owned();
        return Ok(Standing::Failed(ConditionReason::NeedsController, text));
    }
    if let Some(busy) = statuses.iter().find(|status| !status.is_working()) {
        let why = busy.unwritable_reason.as_deref().unwrap_or_default();
        return Ok(Standing::Running(format!(
            "a group does not accept sends: {why}"
        )));
    }
    let zone = cluster.spec.brokers.placement.master_zone.as_ref();
    let Some((pod, epoch)) = next(&statuses, |it| is_fit(it, zone)) else {
        let learners = cluster.spec.brokers.learners_per_group.max(0);
        let candidates = ha_keys::members(&cluster.spec) - learners;
        return Ok(match awaited(&statuses, candidates) {
            Some(why) => Standing::Running(why),
            None => Standing::Succeeded(told(&masters(&statuses))),
        });
    };
    let chosen = operation.status.as_ref();
    let chosen = chosen.and_then(|status| status.pod.as_deref().zip(status.epoch));
    if chosen != Some((&pod, epoch)) {
        return Ok(Standing::Chosen { pod, epoch });
    }
    let word = mastership::word(OperationType::Switchover);
    let there = context.stores.pods.named(&namespace, &pod);
    let value = epoch.to_string();
    if there.is_some_and(|there| there.annotations().get(word) != Some(&value)) {
        annotate(context, &namespace, (Kind::Pod, &pod), (word, Some(&value))).await?;
    }
    Ok(Standing::Running(format!("making pod {pod} master")))
}

/// Masters by node; nodes with members and without a master too.
fn masters(groups: &[BrokerGroupStatus]) -> BTreeMap<&str, usize> {
    let mut count = BTreeMap::new();
    for member in groups.iter().flat_map(|group| &group.members) {
        if let Some(node) = &member.node {
            *count.entry(node.as_str()).or_default() +=
                usize::from(member.role == MemberRole::Master);
        }
    }
    count
}

/// Whether a member can take its master's place now, and keep it where masters prefer a zone.
fn is_fit(member: &MemberStatus, zone: Option<&String>) -> bool {
    let stays = zone.is_none() || member.zone.as_ref() == zone;
    let is_healthy = member
        .log
        .as_ref()
        .is_none_or(|log| log.impairment.is_none());
    stays && is_healthy && member.role == MemberRole::Replica && member.in_sync
}

/// Who has to come before anybody can say that masters are even; `candidates` members of a group may be its
/// master, those with the lowest ordinals.
fn awaited(groups: &[BrokerGroupStatus], candidates: i32) -> Option<String> {
    let counts = |member: &&MemberStatus| member.ordinal < candidates;
    for group in groups {
        let members = group.members.iter().filter(counts);
        let there = members.filter(|member| member.node.is_some()).count();
        if there < candidates.max(0) as usize {
            return Some(format!("a group has {there} of {candidates} members"));
        }
    }
    // Whom somebody took out of service stays there.
    let comes = |member: &MemberStatus| {
        counts(&member) && !member.in_sync && member.role != MemberRole::Fenced
    };
    let (pod, _) = next(groups, comes)?;
    Some(format!("pod {pod} should become master but is not in sync"))
}

/// The pod among those that fit that is to be master next, and the epoch that this ends.
fn next(
    groups: &[BrokerGroupStatus],
    fit: impl Fn(&MemberStatus) -> bool,
) -> Option<(String, i64)> {
    let count = masters(groups);
    let load = |node: Option<&String>| node.and_then(|node| count.get(node.as_str())).copied();
    let mut best: Option<(usize, &str, i64)> = None;
    for group in groups {
        let mut members = group.members.iter();
        let master = members.find(|member| member.role == MemberRole::Master);
        let Some(full) = master.and_then(|master| load(master.node.as_ref())) else {
            continue;
        };
        for member in group.members.iter().filter(|member| fit(member)) {
            let gain = load(member.node.as_ref()).map_or(0, |there| full.saturating_sub(there));
            if gain > 1 && best.is_none_or(|(most, ..)| gain > most) {
                best = Some((gain, &member.pod, group.epoch));
            }
        }
    }
    best.map(|(_, pod, epoch)| (pod.to_owned(), epoch))
}

fn told(masters: &BTreeMap<&str, usize>) -> String {
    let each = |(node, count)| format!("{node} {count}");
    format!("masters by node: {}", masters.iter().map(each).join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rmq_operator_api::SafetyStatus;

    /// Group `index` with members on these nodes, of whom the one at `master` is it.
    fn group(index: usize, nodes: &[usize], master: usize, in_sync: bool) -> BrokerGroupStatus {
        let member = |(ordinal, node): (usize, &usize)| MemberStatus {
            pod: format!("c-broker-{index}-{ordinal}"),
            ordinal: i32::try_from(ordinal).unwrap(),
            broker_id: None,
            role: if ordinal == master {
                MemberRole::Master
            } else {
                MemberRole::Replica
            },
            in_sync,
            readable: true,
            lag_bytes: 0,
            lag_millis: None,
            version: None,
            commit: None,
            revision: None,
            node: Some(format!("node-{node}")),
            zone: None,
            pvc: None,
            restarts: 0,
            safety: SafetyStatus::default(),
            log: None,
        };
        BrokerGroupStatus {
            epoch: 1,
            members: nodes.iter().enumerate().map(member).collect(),
            ..BrokerGroupStatus::default()
        }
    }

    #[test]
    fn a_master_goes_from_the_fullest_node_to_a_member_in_sync_on_the_emptiest() {
        let groups = [group(0, &[0, 1], 0, true), group(1, &[0, 2], 0, true)];
        let moved = Some(("c-broker-0-1".to_owned(), 1));
        assert_eq!(next(&groups, |it| is_fit(it, None)), moved);
        let behind = [group(0, &[0, 1], 0, false), group(1, &[0, 2], 0, false)];
        assert_eq!(next(&behind, |it| is_fit(it, None)), None);
        let even = [group(0, &[0, 1], 1, true), group(1, &[0, 2], 0, true)];
        assert_eq!(next(&even, |it| is_fit(it, None)), None);
        assert_eq!(
            told(&masters(&even)),
            "masters by node: node-0 1, node-1 1, node-2 0"
        );
    }

    #[test]
    fn members_that_would_take_a_master_are_waited_for_and_learners_are_not() {
        let behind = [group(0, &[0, 1], 0, false), group(1, &[0, 2], 0, false)];
        let why = awaited(&behind, 2).unwrap();
        assert!(why.contains("c-broker-0-1"), "{why}");
        assert_eq!(awaited(&behind, 1), None);
        let even = [group(0, &[0, 1], 1, false), group(1, &[0, 2], 0, false)];
        assert_eq!(awaited(&even, 2), None);
        assert!(awaited(&even, 3).unwrap().contains("2 of 3"));
    }

    #[test]
    fn no_master_is_moved_out_of_the_preferred_zone() {
        let mut groups = [group(0, &[0, 1, 2], 0, true), group(1, &[0, 1], 0, true)];
        for (group, ordinal) in [(0, 0), (0, 2), (1, 0)] {
            groups[group].members[ordinal].zone = Some("a".to_owned());
        }
        assert_eq!(
            next(&groups, |it| is_fit(it, Some(&"a".to_owned()))),
            Some(("c-broker-0-2".to_owned(), 1))
        );
    }

    proptest! {
        #[test]
        fn moves_come_to_an_end_and_leave_no_better_one(
            groups in prop::collection::vec((0..6_usize, 0..3_usize), 1..12),
        ) {
            let mut groups: Vec<_> = groups
                .iter()
                .enumerate()
                .map(|(index, (node, master))| {
                    group(index, &[*node, (node + 1) % 6, (node + 3) % 6], *master, true)
                })
                .collect();
            for _ in 0..groups.len() * 6 {
                let Some((pod, _)) = next(&groups, |it| is_fit(it, None)) else {
                    return Ok(());
                };
                for group in &mut groups {
                    if group.members.iter().any(|member| member.pod == pod) {
                        for member in &mut group.members {
                            let is = member.pod == pod;
                            member.role = if is { MemberRole::Master } else { MemberRole::Replica };
                        }
                    }
                }
            }
            prop_assert!(false, "no end");
        }
    }
}
