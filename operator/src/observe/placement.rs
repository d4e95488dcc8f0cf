//! Where pods are: their zones, and their addresses on additional listeners.
//!
//! **Invariant:** reads only the caches. An address that Kubernetes has not assigned yet is left out.

use super::outside;
use crate::build::PROXY_PORT;
use crate::build::listeners::Additional;
use crate::live::objects::{ClusterHandle, balancer, cluster_ip};
use crate::live::workloads::{ordinal_of, socket_text};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;
use rmq_operator_api::keys::{LABEL_GROUP, LABEL_ZONE};
use rmq_operator_api::{AdvertisedFrom, ListenerType, OutsideEndpoints};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The zone of a pod's node. Recent Kubernetes versions also copy the label to the pod.
pub(super) fn zone(handle: ClusterHandle<'_>, pod: &Pod) -> Option<String> {
    let of_node = || {
        let name = pod.spec.as_ref()?.node_name.as_ref()?;
        let node = handle
            .context
            .stores
            .nodes
            .as_ref()?
            .get(&ObjectRef::new(name))?;
        node.labels().get(LABEL_ZONE).cloned()
    };
    let zone = of_node().or_else(|| pod.labels().get(LABEL_ZONE).cloned());
    zone.filter(|zone| !zone.is_empty())
}

/// The addresses of a broker's pod, by the name of the additional listener.
pub(super) fn listener_addresses(handle: ClusterHandle<'_>, pod: &Pod) -> BTreeMap<String, String> {
    let listeners = handle.build().additional_listeners();
    listeners
        .filter_map(|it| Some((it.spec.name.clone(), address(handle, it, pod)?)))
        .collect()
}

fn address(handle: ClusterHandle<'_>, listener: Additional<'_>, pod: &Pod) -> Option<String> {
    let (spec, name) = (listener.spec, pod.name_any());
    let index = pod.labels().get(LABEL_GROUP)?.parse().ok()?;
    let ordinal = ordinal_of(&name)?;
    let service = handle.service(&listener.member_name(index, ordinal))?;
    let host = match spec.advertised_from() {
        AdvertisedFrom::Service if spec.kind == ListenerType::LoadBalancer => balancer(&service),
        AdvertisedFrom::Service => cluster_ip(&service),
        AdvertisedFrom::HostIP => outside::host_ip(pod, spec.ip_family).cloned(),
        AdvertisedFrom::Template => handle.build().advertised_template(spec, index, &name),
        // Validation refuses these.
        AdvertisedFrom::PodIP | AdvertisedFrom::Annotation => None,
    };
    Some(socket_text(&host?, spec.port_of_member(index, ordinal)))
}

/// Where the clients of each additional listener connect first.
pub(super) fn endpoints(
    handle: ClusterHandle<'_>,
    pods: &[Arc<Pod>],
) -> BTreeMap<String, OutsideEndpoints> {
    let of_listener = |listener: Additional<'_>| {
        let nodes = outside::nodes(pods, listener.spec.ip_family);
        let at = |name: &str, port_name: &str, port: i32| {
            let service = handle.service(name)?;
            if listener.spec.kind == ListenerType::Internal {
                return Some(format!("{name}.{}.svc:{port}", handle.namespace()));
            }
            outside::addresses(&service, port_name, &nodes)
        };
        let port = handle.cluster.spec.name_server.port;
        let endpoints = OutsideEndpoints {
            name_server: at(&listener.name_server_name(), "remoting", port),
            proxy_grpc: at(&listener.proxy_name(), "grpc", PROXY_PORT),
            proxy_remoting: None,
        };
        (listener.spec.name.clone(), endpoints)
    };
    handle
        .build()
        .additional_listeners()
        .map(of_listener)
        .collect()
}
