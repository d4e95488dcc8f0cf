//! Which pod the Service of a lost member selects in place of its own.

use super::objects::ClusterHandle;
use crate::build::Object;
use crate::build::service::POD_NAME_LABEL;
use crate::spec::ha_keys;
use kube::ResourceExt as _;
use rmq_operator_api::AdvertisedFrom;
use rmq_operator_api::keys::ANNOTATION_STAND_IN;
use serde_json::json;

/// Only the address of a Service can be moved. That of a node or a pod is lost with it.
pub(crate) fn has_stand_ins(handle: ClusterHandle<'_>) -> bool {
    let build = handle.build();
    build.advertised_from() == AdvertisedFrom::Service
        && !build.is_node_port()
        && ha_keys::controllers(&handle.cluster.spec) > 0
        && build.members() > 1
}

/// Makes a Service that was built for its own pod select the stand-in that the live one names.
pub(crate) fn follow(handle: ClusterHandle<'_>, service: &mut Object) {
    if let Some(pod) = current(handle, &service.name).filter(|_| has_stand_ins(handle)) {
        service.value["spec"]["selector"][POD_NAME_LABEL] = json!(pod);
    }
}

pub(crate) fn current(handle: ClusterHandle<'_>, service: &str) -> Option<String> {
    let service = handle.service(service)?;
    service.annotations().get(ANNOTATION_STAND_IN).cloned()
}
