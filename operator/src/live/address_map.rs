//! The contents of a cluster's address map: each broker's advertised address and the ClusterIP behind it.
//!
//! **Invariant:** both addresses belong to one Service, so they lead to the same pod, also while another stands in.

use super::objects::{ClusterHandle, cluster_ip};
use super::workloads::{ordinal_of, socket_text};
use crate::build::address_map::FILE;
use rmq_net::dial::AddressMap;

/// What the ConfigMap should hold.
pub(crate) fn text(handle: ClusterHandle<'_>) -> String {
    let build = handle.build();
    let stores = &handle.context.stores;
    let line = |index: i32, pod: &str, host: &str| {
        let ordinal = ordinal_of(pod)?;
        let direct = cluster_ip(&*handle.service(&build.client_service(index, ordinal))?)?;
        let port = build.advertised_port(index, ordinal);
        Some(format!(
            "{} {}\n",
            socket_text(host, port),
            socket_text(&direct, port)
        ))
    };
    let mut text = String::new();
    for group in stores
        .groups
        .of_cluster(handle.namespace(), build.names().cluster())
    {
        if let Ok(group) = &group.0
            && let Ok(facts) = handle.facts(group.spec.index)
        {
            let addresses = facts.addresses.iter();
            text.extend(addresses.filter_map(|(pod, host)| line(group.spec.index, pod, host)));
        }
    }
    text
}

/// What it holds now, for the operator's own connections.
pub(crate) fn published(handle: ClusterHandle<'_>) -> AddressMap {
    let maps = &handle.context.stores.config_maps;
    let map = maps.named(handle.namespace(), &handle.build().names().address_map());
    let text = map.as_ref().and_then(|map| map.data.as_ref()?.get(FILE));
    AddressMap::parse(text.map_or("", String::as_str))
}
