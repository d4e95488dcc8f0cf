//! Lets cluster-autoscaler evict pods that have an `emptyDir`, which it otherwise takes for data worth keeping.
//!
//! **Invariant:** running pods are annotated, not their templates: a changed template would restart them.

use crate::build::Kind;
use crate::build::overlay::VOLUME_PREFIX;
use crate::build::pod::DATA;
use crate::live::objects::Parts;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::json;

/// The names of volumes, separated by commas.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// A failure holds nothing up: the next reconcile tries again.
pub(super) async fn annotate(parts: Parts<'_>) {
    let (context, namespace) = (parts.context, parts.namespace());
    let pods = &context.stores.pods;
    for pod in pods.of_cluster(namespace, &parts.cluster.name_any()) {
        let Some(list) = completed_list(&pod) else {
            continue;
        };
        let patch = json!({"metadata": {"uid": pod.uid(), "annotations": {SAFE_TO_EVICT: list}}});
        let name = pod.name_any();
        if let Err(error) = (context.writer.merge(namespace, Kind::Pod, &name, &patch)).await {
            tracing::warn!(pod = name, %error, "cannot mark a pod's scratch volumes for the autoscaler");
            return;
        }
    }
}

/// The pod's list with the scratch volumes that it lacks, if any. Injected volumes are left to their injector.
fn completed_list(pod: &Pod) -> Option<String> {
    let listed = pod.annotations().get(SAFE_TO_EVICT);
    let mut names: Vec<&str> = listed.map_or_else(Vec::new, |list| list.split(',').collect());
    let before = names.len();
    for volume in pod.spec.as_ref()?.volumes.as_ref()? {
        let name = volume.name.as_str();
        let is_ours = name == DATA || name.starts_with(VOLUME_PREFIX);
        if is_ours && volume.empty_dir.is_some() && !names.contains(&name) {
            names.push(name);
        }
    }
    (names.len() > before && pod.metadata.deletion_timestamp.is_none()).then(|| names.join(","))
}
