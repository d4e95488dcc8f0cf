//! Routes as the clients of an additional listener see them.
//!
//! A broker registers one address, which servers use, and one more per additional listener. A NameServer has a port per
//! additional listener and swaps the addresses in its responses there. The operator pushes those addresses and the
//! members' zones as live keys (`plan/placement.rs`), so neither is part of a pod's template.
//!
//! **Invariant:** such a client receives only addresses of its listener. A member that has none is left out,
//! because the client could not reach it.

use std::collections::BTreeMap;

use rmq_config::syntax::HostPort;
use rmq_protocol::body::{BrokerData, ClusterInfo, TopicRouteData};

use super::RouteTable;

/// The addresses of one broker, by the name of the listener.
pub type ListenerAddresses = BTreeMap<String, HostPort>;

impl RouteTable {
    /// Translates a route; `None` if no broker of it has an address for the listener.
    #[must_use]
    pub fn route_for(&self, listener: &str, mut route: TopicRouteData) -> Option<TopicRouteData> {
        let groups = &mut route.broker_datas;
        groups.retain_mut(|group| self.translate(listener, group));
        let is_listed = |name: &str| groups.iter().any(|group| group.broker_name == name);
        route
            .queue_datas
            .retain(|queues| is_listed(&queues.broker_name));
        route.filter_server_table.clear();
        (!route.broker_datas.is_empty()).then_some(route)
    }

    /// All clusters and groups, with the addresses of a listener.
    #[must_use]
    pub fn cluster_info_for(&self, listener: &str) -> ClusterInfo {
        let mut info = self.cluster_info();
        let groups = &mut info.broker_addr_table;
        groups.retain(|_, group| self.translate(listener, group));
        for names in info.cluster_addr_table.values_mut() {
            names.retain(|name| groups.contains_key(name));
        }
        info
    }

    /// The address that some broker has for a listener.
    #[must_use]
    pub fn any_address_for(&self, listener: &str) -> Option<&str> {
        let mut members = self
            .groups
            .values()
            .flat_map(|group| group.members.values());
        members.find_map(|member| member.listeners.get(listener).map(HostPort::as_str))
    }

    /// Replaces the addresses of a group, and returns whether any are left.
    fn translate(&self, listener: &str, data: &mut BrokerData) -> bool {
        let group = self.groups.get(data.broker_name.as_str());
        let translated = data.broker_addrs.iter().filter_map(|(id, addr)| {
            let address = group?.member_at(addr)?.listeners.get(listener)?;
            Some((*id, address.as_str().to_owned()))
        });
        data.broker_addrs = translated.collect();
        !data.broker_addrs.is_empty()
    }
}
