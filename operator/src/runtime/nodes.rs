//! Nodes that are being emptied or have stopped responding.
//!
//! **Invariant:** only the few fields that the operator uses are kept of a node. Without the right to read
//! nodes nothing is watched, and a master leaves its node when it is evicted.

use super::scope::{Guarded, Sender};
use super::store::Store;
use super::watch::{events, touched};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Node, NodeSpec, NodeStatus, Pod};
use kube::runtime::WatchStreamExt as _;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, Client, ResourceExt as _};
use rmq_operator_api::RocketMQCluster;
use rmq_operator_api::keys::LABEL_CLUSTER;
use rmq_types::Timestamp;
use std::collections::BTreeSet;
use tokio::task::JoinSet;

/// The label by which local volumes name their node. It may differ from the node's name.
pub(crate) const LABEL_HOSTNAME: &str = "kubernetes.io/hostname";
/// Taints by which programs that remove nodes say so.
const LEAVING: [&str; 3] = [
    "ToBeDeletedByClusterAutoscaler",
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
];

/// Watches nodes; one that closes, is lost or returns triggers a reconcile of every cluster with a pod on it.
pub(crate) fn watch(
    client: Client,
    pods: Store<Pod>,
    queue: Sender<RocketMQCluster>,
    tasks: &mut JoinSet<()>,
) -> Store<Node> {
    let (store, mut apply) = Store::watched(|_| None);
    let stream = events(Api::<Node>::all(client), None)
        .modify(strip)
        .map(move |seen| touched(seen, &mut apply));
    tasks.spawn(async move {
        let mut stream = std::pin::pin!(stream);
        while let Some(mut nodes) = stream.next().await {
            nodes.retain(|node| is_closed(node) || lost_since(node).is_some());
            nodes.dedup_by_key(|node| node.name_any());
            for node in nodes {
                for cluster in clusters_on(&node.name_any(), &pods) {
                    // A standby has no loop that reads the queue.
                    let _ = queue.send(cluster).await;
                }
            }
        }
    });
    store
}

/// A node has much that is of no interest here, such as the names of all its images.
fn strip(node: &mut Node) {
    let mut conditions = node
        .status
        .take()
        .and_then(|status| status.conditions)
        .unwrap_or_default();
    conditions.retain(|condition| condition.type_ == "Ready");
    node.status = Some(NodeStatus {
        conditions: Some(conditions),
        ..NodeStatus::default()
    });
    node.metadata.managed_fields = None;
    node.metadata.annotations = None;

    let spec = node.spec.take().unwrap_or_default();
    node.spec = Some(NodeSpec {
        taints: spec.taints,
        unschedulable: spec.unschedulable,
        ..NodeSpec::default()
    });
}

/// Whether a node takes no new pods because it is being emptied.
pub(crate) fn is_closed(node: &Node) -> bool {
    let Some(spec) = &node.spec else {
        return false;
    };
    let taints = spec.taints.iter().flatten();
    spec.unschedulable == Some(true)
        || taints
            .into_iter()
            .any(|taint| LEAVING.contains(&taint.key.as_str()))
}

/// Since when Kubernetes has given up waiting for the node's heartbeat, if it has.
pub(crate) fn lost_since(node: &Node) -> Option<Timestamp> {
    let mut conditions = node.status.as_ref()?.conditions.iter().flatten();
    let silent = conditions.find(|c| c.type_ == "Ready" && c.status == "Unknown")?;
    silent
        .last_transition_time
        .as_ref()
        .map(crate::model::units::timestamp)
}

fn clusters_on(node: &str, pods: &Store<Pod>) -> Vec<ObjectRef<Guarded<RocketMQCluster>>> {
    let pods = pods.state();
    let here = pods
        .iter()
        .filter(|pod| pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()) == Some(node));
    let names: BTreeSet<(String, String)> = here
        .filter_map(|pod| Some((pod.namespace()?, pod.labels().get(LABEL_CLUSTER)?.clone())))
        .collect();
    names
        .into_iter()
        .map(|(namespace, name)| ObjectRef::new(&name).within(&namespace))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_node_is_closed_by_its_mark_or_by_the_taint_of_who_removes_it() {
        let node = |spec: serde_json::Value| -> Node {
            let mut node = serde_json::from_value(json!({"spec": spec, "status": {}})).unwrap();
            strip(&mut node);
            node
        };
        let taint = |key: &str| json!({"taints": [{"key": key, "effect": "NoSchedule"}]});
        assert!(is_closed(&node(json!({"unschedulable": true}))));
        assert!(is_closed(&node(taint("karpenter.sh/disrupted"))));
        assert!(!is_closed(&node(taint("dedicated"))));
        assert!(!is_closed(&node(json!({}))));
    }
}
