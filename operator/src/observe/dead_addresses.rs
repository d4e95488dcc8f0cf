//! Finds the brokers that advertise a ClusterIP which no Service has, as they do after a restore of the namespace.
//!
//! **Invariant:** an address that is merely outdated, and still leads to the broker, does not count.

use crate::live::addresses::still_used;
use crate::live::objects::{ClusterHandle, cluster_ip};
use crate::model::{Answer, GroupSeen};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use rmq_operator_api::AdvertisedFrom;
use std::net::IpAddr;

pub(super) fn add(handle: ClusterHandle<'_>, index: i32, group: &mut GroupSeen) {
    let Ok(facts) = handle.facts(index) else {
        return;
    };
    let build = handle.build();
    let uses_cluster_ip =
        build.advertised_from() == AdvertisedFrom::Service && !build.is_balanced();
    for (ordinal, answer) in &mut group.brokers {
        let name = build.names().broker_pod(index, *ordinal);
        let Answer::Known(broker) = answer else {
            continue;
        };
        let Ok(pod) = handle.pod(&name) else {
            continue;
        };
        let is_dead = |key: &str, intended: Option<&String>| {
            let both = broker.config.get(key).zip(intended);
            both.is_some_and(|(has, intended)| has != intended && leads_nowhere(handle, has))
        };
        let for_clients = uses_cluster_ip
            && !has_own_address(&pod)
            && is_dead("brokerIP1", facts.addresses.get(&name))
            && !keeps_outside_service(handle, index);
        let for_replicas = broker.config.get("brokerIP2") != broker.config.get("brokerIP1")
            && is_dead("brokerIP2", facts.replication.get(&name));
        broker.has_dead_address = for_clients || for_replicas;
    }
}

/// Whether the pod was started under a listener that advertises the address of the pod or of its node.
fn has_own_address(pod: &Pod) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut arguments = containers.flat_map(|container| container.args.iter().flatten());
    arguments.any(|argument| argument == "--advertise")
}

/// Whether the group still has a load balancer or a node port of an earlier listener, whose address is no ClusterIP.
fn keeps_outside_service(handle: ClusterHandle<'_>, index: i32) -> bool {
    still_used(handle, index)
        .iter()
        .filter_map(|name| handle.service(name)?.spec.as_ref()?.type_.clone())
        .any(|kind| kind != "ClusterIP")
}

fn leads_nowhere(handle: ClusterHandle<'_>, host: &str) -> bool {
    let services = &handle.context.stores.services;
    let services = services.of_cluster(handle.namespace(), &handle.cluster.name_any());
    let mut addresses = services.iter().filter_map(|service| cluster_ip(service));
    host.parse::<IpAddr>().is_ok() && !addresses.any(|address| address == host)
}
