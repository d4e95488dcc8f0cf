//! The addresses that running brokers have told their clients and replicas.
//!
//! **Invariant:** a broker learns address and port at its start, so both stay good until its pod is
//! replaced: its Services follow another port only then, and one that was deleted asks for its old address.

use super::objects::ClusterHandle;
use super::workloads::{ordinal_of, pod_address};
use crate::build::config::Keys;
use crate::build::network::BrokerPorts;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use rmq_operator_api::ListenerSpec;
use rmq_operator_api::keys::LABEL_GROUP;
use rmq_protocol::java_properties;
use std::collections::BTreeSet;

/// A port with which the program of a pod was started.
fn port_of(pod: &Pod, name: &str) -> Option<i32> {
    let containers = pod.spec.as_ref()?.containers.iter();
    let mut ports = containers.flat_map(|container| container.ports.iter().flatten());
    let port = ports.find(|port| port.name.as_deref() == Some(name))?;
    Some(port.container_port)
}

/// Where the broker of a pod listens, whatever the manifest says by now.
pub(crate) fn broker_address(pod: &Pod) -> Result<String, String> {
    named(pod, "remoting")
}

/// Where a pod has the port of this name.
pub(crate) fn named(pod: &Pod, name: &str) -> Result<String, String> {
    let port = port_of(pod, name).ok_or_else(|| format!("the pod has no port {name}"))?;
    pod_address(pod, port)
}

/// The ports with which the brokers' present pods were started.
pub(crate) fn broker_ports(handle: ClusterHandle<'_>) -> BrokerPorts {
    let pods = &handle.context.stores.pods;
    let mut ports = BrokerPorts::new();
    for pod in pods.of_cluster(handle.namespace(), &handle.cluster.name_any()) {
        if let Some(Ok(index)) = pod.labels().get(LABEL_GROUP).map(|index| index.parse())
            && let Some(port) = port_of(&pod, "remoting")
        {
            ports.entry(index).or_default().insert(port);
        }
    }
    ports
}

/// The Services that lead to pods of group `index` with an earlier port: they stay as they are.
pub(crate) fn still_used(handle: ClusterHandle<'_>, index: i32) -> BTreeSet<String> {
    let build = handle.build();
    let stores = &handle.context.stores;
    let (names, label) = (build.names(), index.to_string());
    let kind_of = |name: &str| handle.service(name)?.spec.as_ref()?.type_.clone();
    let mut used = BTreeSet::new();
    for pod in stores.pods.of_cluster(handle.namespace(), names.cluster()) {
        let own = pod.name_any();
        if pod.labels().get(LABEL_GROUP) == Some(&label)
            && let (Some(port), Some(ordinal)) = (port_of(&pod, "remoting"), ordinal_of(&own))
            && port != build.broker_port(index)
        {
            used.insert(names.node_port(index, port + ordinal * ListenerSpec::MEMBER_PORTS_APART));
            used.insert(names.broker_pod_replication(index, ordinal));
            // A load balancer must be there before the pod that tells its address.
            if !build.is_balanced() || kind_of(&own).as_deref() == Some("LoadBalancer") {
                used.insert(own);
            }
        }
    }
    used.retain(|name| kind_of(name).is_some());
    used
}

/// What the configuration file of a pod of group `index` has for a key.
pub(crate) fn in_file(
    handle: ClusterHandle<'_>,
    index: i32,
    pod: &str,
    key: &str,
) -> Option<String> {
    file(handle, index, pod)?.remove(key)
}

/// The configuration file of a pod of group `index`.
pub(crate) fn file(handle: ClusterHandle<'_>, index: i32, pod: &str) -> Option<Keys> {
    let maps = &handle.context.stores.config_maps;
    let files = maps.named(handle.namespace(), &handle.build().names().group(index))?;
    let text = files.data.as_ref()?.get(&format!("{pod}.conf"))?;
    java_properties::parse_map(text.as_bytes()).ok()
}
