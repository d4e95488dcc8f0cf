//! The addresses that running brokers have told their clients and replicas.
//!
//! **Invariant:** a broker learns address and port at its start, so both stay good until its pod is
//! replaced: its Services follow another port only then, and one that was deleted asks for its old address.

use super::objects::Parts;
use super::workloads::{ordinal_of, pod_address};
use crate::apply::{Applied, ApplyError, Class};
use crate::build::config::Keys;
use crate::build::network::BrokerPorts;
use crate::build::{Kind, Object};
use k8s_openapi::api::core::v1::Pod;
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::keys::LABEL_GROUP;
use rmq_operator_api::{AdvertisedFrom, ListenerSpec};
use rmq_protocol::java_properties;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

/// Kubernetes tells that a Service is gone before it frees the address.
const FREED_WITHIN: Duration = Duration::from_secs(1);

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
pub(crate) fn broker_ports(parts: Parts<'_>) -> BrokerPorts {
    let (pods, mut ports) = (&parts.context.stores.pods, BrokerPorts::new());
    for pod in pods.of_cluster(parts.namespace(), &parts.cluster.name_any()) {
        if let Some(Ok(index)) = pod.labels().get(LABEL_GROUP).map(|index| index.parse())
            && let Some(port) = port_of(&pod, "remoting")
        {
            ports.entry(index).or_default().insert(port);
        }
    }
    ports
}

/// The Services that lead to pods of group `index` with an earlier port: they stay as they are.
pub(crate) fn still_used(parts: Parts<'_>, index: i32) -> BTreeSet<String> {
    let (build, stores) = (parts.build(), &parts.context.stores);
    let (names, label) = (build.names(), index.to_string());
    let kind_of = |name: &str| parts.service(name)?.spec.as_ref()?.type_.clone();
    let mut used = BTreeSet::new();
    for pod in stores.pods.of_cluster(parts.namespace(), names.cluster()) {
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

/// The address that the configuration files of group `index` have for a Service.
fn written_down(parts: Parts<'_>, index: i32, service: &str) -> Option<IpAddr> {
    let (build, names) = (parts.build(), parts.build().names());
    let inside = build.advertised_from() == AdvertisedFrom::Service && !build.is_balanced();
    let (pod, key) = (0..parts.members(index)).find_map(|ordinal| {
        let pod = names.broker_pod(index, ordinal);
        if service == names.broker_pod_replication(index, ordinal) {
            Some((pod, "brokerIP2"))
        } else {
            (inside && service == pod).then_some((pod, "brokerIP1"))
        }
    })?;
    in_file(parts, index, &pod, key)?.parse().ok()
}

/// What the configuration file of a pod of group `index` has for a key.
pub(crate) fn in_file(parts: Parts<'_>, index: i32, pod: &str, key: &str) -> Option<String> {
    file(parts, index, pod)?.remove(key)
}

/// The configuration file of a pod of group `index`.
pub(crate) fn file(parts: Parts<'_>, index: i32, pod: &str) -> Option<Keys> {
    let maps = &parts.context.stores.config_maps;
    let files = maps.named(parts.namespace(), &parts.build().names().group(index))?;
    let text = files.data.as_ref()?.get(&format!("{pod}.conf"))?;
    java_properties::parse_map(text.as_bytes()).ok()
}

/// Makes a deleted Service of group `index` anew at the address that it had; none if `object` is no such
/// Service, or if that address has been refused for [`FREED_WITHIN`]. Until then the error brings another pass.
pub(crate) async fn restore(
    parts: Parts<'_>,
    index: i32,
    object: &Object,
) -> Result<Option<Applied>, ApplyError> {
    let (context, namespace) = (parts.context, parts.namespace());

    if object.kind != Kind::Service || parts.service(&object.name).is_some() {
        return Ok(None);
    }
    let Some(address) = written_down(parts, index, &object.name) else {
        return Ok(None);
    };
    // The hash stays that of the Service as it is built, which is then found to be the same.
    let mut placed = object.clone();
    placed.value["spec"]["clusterIP"] = json!(address.to_string());
    let about = parts.cluster.object_ref(&());
    let (refusals, name) = (&context.refused_addresses, object.name.clone());
    match context.ensure(namespace, &placed, &about).await {
        Ok(applied) => {
            refusals.forget(&name, address);
            Ok(Some(applied))
        }
        Err(error) if error.class() != Class::Permanent => Err(error),
        Err(_) if refusals.note(&name, address) < FREED_WITHIN => {
            Err(ApplyError::AddressHeld { name, address })
        }
        Err(error) => {
            tracing::warn!(%address, %error, "the API server rejected the Service's previous address");
            Ok(None)
        }
    }
}
