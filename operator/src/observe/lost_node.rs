//! Finds the lost node that keeps a pod from running.
//!
//! **Invariant:** where Nodes can be read, they decide. A pod's own conditions count only where they cannot. A
//! pending pod is bound to a node only by the node affinity of its volume.

use super::DEADLINE;
use crate::model::{LostNode, PodSeen, StuckReason};
use crate::runtime::context::Context;
use crate::runtime::nodes::{LABEL_HOSTNAME, lost_since};
use crate::runtime::store::Store;
use k8s_openapi::api::core::v1::{Node, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim};
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt as _};
use std::sync::Arc;

/// The scheduler's note on a claim: the node for which its volume was provisioned. A zonal volume outlives it.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// `volume_node` is the result of [`node_of_volume`].
pub(crate) fn of(
    pod: &PodSeen,
    nodes: Option<&Store<Node>>,
    volume_node: Option<&String>,
) -> Option<LostNode> {
    // An empty store has not been filled yet.
    let Some(nodes) = nodes.filter(|nodes| !nodes.is_empty()) else {
        let suspected = pod.stuck.as_ref()?.reason == StuckReason::NodeLost;
        let name = pod.node.clone().filter(|_| suspected)?;
        return Some(LostNode { name, since: None });
    };
    let name = pod.node.as_ref().or(volume_node)?;
    let by_hostname = || {
        let mut all = nodes.state().into_iter();
        all.find(|node| node.labels().get(LABEL_HOSTNAME) == volume_node)
    };
    let node = match nodes.get(&ObjectRef::new(name)) {
        None if pod.node.is_none() => by_hostname(),
        found => Some(found?),
    };
    Some(match node {
        Some(node) => LostNode {
            name: node.name_any(),
            since: Some(lost_since(&node)?),
        },
        // Kubernetes removes the pods of a deleted node, and their replacements stay pending.
        None => LostNode {
            name: name.clone(),
            since: Some(pod.created_at),
        },
    })
}

/// The name or host name of the only node on which an unschedulable pod's volume works, if there is one.
pub(super) async fn node_of_volume(
    context: &Context,
    pod: &PodSeen,
    claims: &[Arc<PersistentVolumeClaim>],
) -> Option<String> {
    if context.stores.nodes.is_none() || pod.stuck.as_ref()?.reason != StuckReason::Unschedulable {
        return None;
    }
    let name = format!("data-{}", pod.name);
    let claim = claims.iter().find(|claim| claim.name_any() == name)?;
    let volume = claim.spec.as_ref()?.volume_name.as_ref()?;
    only_node_of(&volume_terms(context, volume).await?, claim)
}

/// The node affinity of a PersistentVolume, which is empty if it works anywhere. None if it cannot be read.
pub(super) async fn volume_terms(context: &Context, volume: &str) -> Option<Vec<NodeSelectorTerm>> {
    let api: Api<PersistentVolume> = Api::all(context.client.clone());
    let read = tokio::time::timeout(DEADLINE, api.get(volume)).await.ok()?;
    let read = read.inspect_err(|error| tracing::warn!(volume, %error, "cannot read a volume"));
    let required = read.ok()?.spec?.node_affinity.and_then(|it| it.required);
    Some(required.unwrap_or_default().node_selector_terms)
}

pub(super) fn only_node_of(
    terms: &[NodeSelectorTerm],
    claim: &PersistentVolumeClaim,
) -> Option<String> {
    let selected = claim.annotations().get(SELECTED_NODE);
    // Any one of the terms admits a node.
    let mut nodes = terms.iter().map(|term| only_node(term, selected));
    let first = nodes.next()??;
    nodes.all(|node| node == Some(first)).then(|| first.clone())
}

/// Drivers of local volumes have label keys of their own, whose value is the name of the `selected` node.
fn only_node<'a>(term: &'a NodeSelectorTerm, selected: Option<&String>) -> Option<&'a String> {
    let fields = term.match_fields.iter().flatten();
    let mut rules = fields.chain(term.match_expressions.iter().flatten());
    rules.find_map(|rule| {
        let [value] = rule.values.as_deref()? else {
            return None;
        };
        let is_node = matches!(rule.key.as_str(), LABEL_HOSTNAME | "metadata.name");
        (rule.operator == "In" && (is_node || Some(value) == selected)).then_some(value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_types::Timestamp;
    use serde_json::{Value, from_value, json};

    fn pod(node: Option<&str>, conditions: &Value) -> PodSeen {
        let pod = json!({
            "metadata": {"name": "a-0", "creationTimestamp": "1970-01-01T00:00:01Z"},
            "spec": {"containers": [], "nodeName": node}, "status": {"conditions": conditions},
        });
        PodSeen::of(
            &from_value(pod).unwrap(),
            &[],
            Timestamp::from_millis(60_000),
        )
    }

    fn nodes(name: &str, ready: &str) -> Store<Node> {
        let node = json!({"metadata": {"name": name}, "status": {"conditions": [
            {"type": "Ready", "status": ready, "lastTransitionTime": "1970-01-01T00:00:09Z"},
        ]}});
        Store::fixed([from_value(node).unwrap()], |_| None)
    }

    fn lost(millis: Option<i64>) -> LostNode {
        LostNode {
            name: "n1".to_owned(),
            since: millis.map(Timestamp::from_millis),
        }
    }

    #[test]
    fn a_pod_that_is_unready_without_a_reason_points_to_its_node_unless_the_node_is_ready() {
        let marked = json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]);
        let pod = pod(Some("n1"), &marked);
        assert_eq!(of(&pod, None, None), Some(lost(None)));
        assert_eq!(
            of(&pod, Some(&nodes("n1", "Unknown")), None),
            Some(lost(Some(9_000)))
        );
        assert_eq!(of(&pod, Some(&nodes("n1", "True")), None), None);
    }

    #[test]
    fn a_pending_pod_has_lost_the_deleted_node_that_its_volume_needs() {
        let pending = pod(None, &json!([{"type": "PodScheduled", "status": "False"}]));
        let (others, own) = (nodes("n2", "True"), "n1".to_owned());
        let of = |nodes: &Store<Node>, volume_node| of(&pending, Some(nodes), volume_node);
        assert_eq!(of(&others, Some(&own)), Some(lost(Some(1_000))));
        assert_eq!(of(&nodes("n1", "True"), Some(&own)), None);
        assert_eq!(of(&others, None), None);
    }
}
