//! The Deployment of a component whose pods keep nothing.

use super::labels::{Component, matching};
use super::{Build, Kind, Object};
use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

/// Completes `spec` with what all components have in common.
pub(super) fn of(
    build: &Build<'_>,
    component: Component,
    mut spec: DeploymentSpec,
    owner: &OwnerReference,
) -> Object {
    spec.revision_history_limit = Some(3);
    spec.selector = matching(build.selector(component, None));
    let name = build.names().role(component);
    let deployment = Deployment {
        metadata: build.metadata(name, build.labels(component, None), owner),
        spec: Some(spec),
        status: None,
    };
    Object::typed(Kind::Deployment, &deployment)
}

/// One pod, or none while the cluster hibernates.
pub(super) fn single(
    build: &Build<'_>,
    component: Component,
    template: PodTemplateSpec,
    owner: &OwnerReference,
) -> Object {
    let spec = DeploymentSpec {
        replicas: Some(i32::from(!build.cluster.spec.operation.hibernated)),
        template,
        ..DeploymentSpec::default()
    };
    of(build, component, spec, owner)
}
