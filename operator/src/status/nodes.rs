//! The condition `NodesHealthy`.
//!
//! **Invariant:** the message names each lost node, its pods and the next step, and changes only when they do.

use super::conditions::{Conditions, Truth};
use super::{Facts, health};
use crate::model::units::shortened;
use rmq_operator_api::{ConditionReason as R, ConditionType as T};
use std::collections::BTreeMap;

/// Leaves room in a condition's message for the next step.
const LIST_MAX: usize = 450;

pub(super) fn condition(facts: &Facts<'_>, conditions: &mut Conditions<'_>) {
    match lost(facts) {
        Some(message) => conditions.set(T::NodesHealthy, Truth::False, R::NodeLost, &message),
        None => conditions.set(
            T::NodesHealthy,
            Truth::True,
            R::AllHealthy,
            "no node is lost",
        ),
    }
}

/// Describes the lost nodes, if there are any.
pub(super) fn lost(facts: &Facts<'_>) -> Option<String> {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for pod in health::pods(facts).chain(&facts.observed.proxies.pods) {
        if let Some(node) = &pod.lost_node {
            nodes.entry(&node.name).or_default().push(&pod.name);
        }
    }
    let alive = facts.observed.responding_nodes();
    let Some(first) = nodes.keys().copied().find(|node| !alive.contains(*node)) else {
        let first = nodes.keys().next()?;
        return Some(format!(
            "Kubernetes has lost contact with node {first}, but servers on it respond. Repair its kubelet or its link \
             to the API server, and do not taint it as out of service while it runs"
        ));
    };
    nodes.retain(|node, _| !alive.contains(*node));
    let list: Vec<String> = nodes
        .iter()
        .map(|(node, pods)| format!("node {node} is lost, with {}", pods.join(", ")))
        .collect();
    Some(format!(
        "{}. Restore the node or, once it is powered off, release its pods and network volumes with `kubectl taint \
         node {first} node.kubernetes.io/out-of-service=:NoExecute`{}",
        shortened(&list.join("; "), LIST_MAX),
        replacement(facts).as_deref().unwrap_or(". With brokers.replaceOnLostNodeAfter, the operator replaces each server whose state the others hold")
    ))
}

/// How a member whose volume is lost with the node gets another.
fn replacement(facts: &Facts<'_>) -> Option<String> {
    let desired = facts.desired;
    desired.groups.iter().find_map(|(index, wanted)| {
        let group = facts.observed.groups.get(index).filter(|group| wanted.has_heirs(group))?;
        let pod = group.pods.iter().find(|pod| pod.lost_node.is_some())?;
        let confirmed = pod.lost_node.as_ref()?.since.is_some();
        Some(match wanted.replace_lost_after_millis.filter(|_| confirmed) {
            Some(millis) => format!(". After {} s the operator replaces each broker whose messages the other members have", millis / 1000),
            None => format!(". If the volume is lost too, run `kubectl rmq -n {} replace {} --pod {}`", desired.namespace, desired.name, pod.name),
        })
    })
}
