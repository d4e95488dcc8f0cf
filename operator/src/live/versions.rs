//! Finds the servers, and the manifests, whose version is too old for this operator.
//!
//! **Invariant:** it reads only the watches' caches, so every reconciler and `kubectl rmq plan` reach the same verdict.
//! A cluster counts as stopped only when it has no such pod, and no workload that would create one.

use super::objects::ClusterHandle;
use super::servers::ROLES;
use super::workloads::is_over;
use crate::model::OldServer;
use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt as _;
use rmq_operator_api::keys::{LABEL_COMPONENT, LABEL_GROUP};
use rmq_operator_api::{
    OLDEST_VERSION, Problem, image_version, is_downgrade, is_too_old, too_old_problem,
};

const LABEL_VERSION: &str = "app.kubernetes.io/version";

/// The field of the manifest that asks for a version which is too old.
pub(crate) fn old_manifest(handle: ClusterHandle<'_>) -> Option<Problem> {
    too_old_problem(&handle.cluster.spec).filter(|_| refuses_old_versions(handle))
}

/// The first pod that is too old, or else the first workload that would create one.
pub(crate) fn old_server(handle: ClusterHandle<'_>) -> Option<OldServer> {
    if !refuses_old_versions(handle) {
        return None;
    }
    old_pod(handle).or_else(|| old_workload(handle))
}

/// `kubectl rmq plan` also predicts what an earlier operator does, which is the one that takes a cluster to
/// [`OLDEST_VERSION`].
fn refuses_old_versions(handle: ClusterHandle<'_>) -> bool {
    is_downgrade(&handle.context.options.version, OLDEST_VERSION)
}

fn old_pod(handle: ClusterHandle<'_>) -> Option<OldServer> {
    let stores = &handle.context.stores;
    let pods = stores
        .pods
        .of_cluster(handle.namespace(), &handle.cluster.name_any());
    let old = pods.iter().filter(|pod| !is_over(pod)).filter_map(|pod| {
        let version = old_version(&pod.metadata, pod.spec.as_ref())
            .or_else(|| reported_version(handle, &pod.metadata).filter(|it| is_too_old(it)))?;
        let object = format!("pod {}", pod.name_any());
        Some(OldServer { object, version })
    });
    old.min()
}

fn old_workload(handle: ClusterHandle<'_>) -> Option<OldServer> {
    let stores = &handle.context.stores;
    let names = handle.build().names();
    let of_template = |object: String, replicas: Option<i32>, template: &PodTemplateSpec| {
        let version = old_version(template.metadata.as_ref()?, template.spec.as_ref())?;
        (replicas != Some(0)).then_some(OldServer { object, version })
    };
    let sets = stores
        .stateful_sets
        .of_cluster(names.namespace(), names.cluster());
    let old_sets = sets.iter().filter_map(|set| {
        let spec = set.spec.as_ref()?;
        let object = format!("StatefulSet {}", set.name_any());
        of_template(object, spec.replicas, &spec.template)
    });
    old_sets.min().or_else(|| {
        let proxies = stores
            .deployments
            .named(names.namespace(), &names.proxy())?;
        let spec = proxies.spec.as_ref()?;
        let object = format!("Deployment {}", proxies.name_any());
        of_template(object, spec.replicas, &spec.template)
    })
}

/// The version of a server's pod or template, if it is too old. The label has `spec.version`, which a tag overrides.
fn old_version(metadata: &ObjectMeta, spec: Option<&PodSpec>) -> Option<String> {
    let component = label(metadata, LABEL_COMPONENT)?;
    ROLES.iter().find(|role| role.as_str() == component)?;
    // Injected sidecars may come first.
    let server = spec.and_then(|spec| spec.containers.iter().find(|it| it.name == component));
    let tag = server.and_then(|server| image_version(server.image.as_ref()?));
    let version = tag.or_else(|| label(metadata, LABEL_VERSION))?;
    is_too_old(version).then(|| version.to_owned())
}

/// The version that a broker has reported, which is all that is known of an image whose tag is not a version.
fn reported_version(handle: ClusterHandle<'_>, pod: &ObjectMeta) -> Option<String> {
    let index = label(pod, LABEL_GROUP)?.parse().ok()?;
    let name = handle.build().names().group(index);
    let groups = &handle.context.stores.groups;
    let group = groups.named(handle.namespace(), &name)?;
    let members = &group.0.as_ref().ok()?.status.as_ref()?.members;
    let member = members
        .iter()
        .find(|member| Some(&member.pod) == pod.name.as_ref())?;
    // The status repeats the label until the broker has responded.
    let version = member.version.clone();
    version.filter(|version| Some(version.as_str()) != label(pod, LABEL_VERSION))
}

fn label<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(key).map(String::as_str)
}
