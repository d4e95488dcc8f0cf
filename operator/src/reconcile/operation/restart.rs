//! `Restart`: every pod, those of one group, or one pod.
//!
//! **Invariant:** pods are only asked for their restart; the plan takes them in their turn. Which are
//! done is read off the pods: those that were made after the operation began.

use super::{Standing, annotate};
use crate::build::Kind;
use crate::build::labels::Component;
use crate::live::workloads::is_of;
use crate::runtime::context::{Context, ReconcileError};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use rmq_operator_api::Operation;
use rmq_operator_api::keys::{ANNOTATION_RESTART_POD, LABEL_GROUP};
use std::sync::Arc;

/// One look at an operation that began at `started`.
pub(super) async fn work(
    operation: &Operation,
    context: &Context,
    started: Timestamp,
) -> Result<Standing, ReconcileError> {
    let begun = operation.status.as_ref();
    if begun.is_none_or(|status| status.started_at.is_none()) {
        // The time from which on pods count as new is written down first.
        return Ok(Standing::Running("started".to_owned()));
    }
    let namespace = operation.namespace().unwrap_or_default();
    let pods = meant(operation, context);
    if pods.is_empty() {
        let text = "no pod matches this operation".to_owned();
        return Ok(Standing::Running(text));
    }
    let mut left = Vec::new();
    for pod in pods.iter().filter(|pod| !is_done(pod, started)) {
        if is_older(pod, started) && !is_asked(pod) {
            let word = (ANNOTATION_RESTART_POD, Some("true"));
            annotate(context, &namespace, (Kind::Pod, &pod.name_any()), word).await?;
        }
        left.push(pod.name_any());
    }
    let spec = &operation.spec;
    // A pod that is named alone was found.
    let group = spec.group.filter(|_| spec.pod.is_none());
    let made = group.map_or(1, |group| {
        made(context, &namespace, &spec.cluster, Some(group))
    });
    let (done, all) = (pods.len() - left.len(), pods.len().max(made));
    let text = format!("{done}/{all} pods restarted and ready");
    Ok(match left.first() {
        Some(next) => Standing::Running(format!("{text}; waiting for {next}")),
        None if done < all => Standing::Running(format!("{text}; the others are missing")),
        None => Standing::Succeeded(text),
    })
}

/// How many pods the StatefulSets of a cluster make, or those of one group: one that was deleted a moment ago
/// is in no list.
pub(super) fn made(context: &Context, namespace: &str, cluster: &str, group: Option<i32>) -> usize {
    let group = group.map(|group| group.to_string());
    let sets = context.stores.stateful_sets.of_cluster(namespace, cluster);
    let of_group = |set: &&Arc<StatefulSet>| {
        group.is_none() || set.labels().get(LABEL_GROUP) == group.as_ref()
    };
    let specs = sets
        .iter()
        .filter(of_group)
        .filter_map(|set| set.spec.as_ref());
    let replicas = specs.map(|spec| spec.replicas.unwrap_or(1).max(0) as usize);
    replicas.sum()
}

/// Takes back what was asked for and not done.
pub(super) async fn withdraw(
    operation: &Operation,
    context: &Context,
) -> Result<(), ReconcileError> {
    let namespace = operation.namespace().unwrap_or_default();
    for pod in meant(operation, context).iter().filter(|pod| is_asked(pod)) {
        let word = (ANNOTATION_RESTART_POD, None);
        annotate(context, &namespace, (Kind::Pod, &pod.name_any()), word).await?;
    }
    Ok(())
}

/// Pods that the operator restarts itself and that the operation names. Gateways roll with their
/// Deployment.
fn meant(operation: &Operation, context: &Context) -> Vec<Arc<Pod>> {
    let namespace = operation.namespace().unwrap_or_default();
    let spec = &operation.spec;
    let mut pods = context.stores.pods.of_cluster(&namespace, &spec.cluster);
    let group = spec.group.map(|group| group.to_string());
    let met = |wish: Option<&String>, has: Option<&String>| wish.is_none() || wish == has;
    pods.retain(|pod| {
        let label = |key: &str| pod.labels().get(key);
        !is_of(pod, Component::Proxy)
            && !is_of(pod, Component::Console)
            && !is_of(pod, Component::Dashboard)
            && met(group.as_ref(), label(LABEL_GROUP))
            && met(spec.pod.as_ref(), Some(&pod.name_any()))
    });
    pods
}

fn is_asked(pod: &Pod) -> bool {
    pod.annotations().contains_key(ANNOTATION_RESTART_POD)
}

/// Whether a pod was made before that time.
pub(super) fn is_older(pod: &Pod, started: Timestamp) -> bool {
    let made = pod.metadata.creation_timestamp.as_ref();
    made.is_some_and(|made| made.0 < started)
}

fn is_done(pod: &Pod, started: Timestamp) -> bool {
    !is_older(pod, started) && super::is_ready(pod)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_pod_is_done_when_it_was_made_after_the_operation_began_and_is_ready() {
        let began: Timestamp = "2026-01-01T00:00:10Z".parse().unwrap();
        let pod = |made: &str, ready: &str| -> Pod {
            serde_json::from_value(json!({
                "metadata": {"creationTimestamp": made},
                "status": {"conditions": [{"type": "Ready", "status": ready}]},
            }))
            .unwrap()
        };
        assert!(is_done(&pod("2026-01-01T00:00:11Z", "True"), began));
        assert!(!is_done(&pod("2026-01-01T00:00:11Z", "False"), began));
        assert!(!is_done(&pod("2026-01-01T00:00:09Z", "True"), began));
    }
}
