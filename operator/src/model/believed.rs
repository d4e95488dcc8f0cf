//! Servers that respond although Kubernetes takes their nodes for lost.
//!
//! **Invariant:** a node on which a server responds is not powered off. An API server that returns from an outage marks
//! every node until its kubelet has reported again, so such a mark counts only once it has lasted.

use super::{Component, Observed, PodSeen, StuckReason};
use rmq_types::Timestamp;
use std::collections::BTreeSet;

/// How long a response outweighs the mark. After this time Kubernetes evicts the node's pods.
const BELIEVED_MILLIS: i64 = 300_000;

impl Observed {
    /// The pods whose servers have responded to the operator.
    fn responding_pods(&self) -> impl Iterator<Item = &PodSeen> {
        let name_servers = self.name_servers.pods.iter().filter(|pod| {
            let mut views = self.name_servers.views.iter();
            views
                .any(|(at, view)| at.split('.').next() == Some(&pod.name) && view.known().is_some())
        });
        let controllers = self.controllers.pods.iter().filter(|pod| {
            let view = self.controllers.views.get(&pod.ordinal);
            view.is_some_and(|view| view.known().is_some())
        });
        let brokers = self.groups.values().flat_map(|group| {
            let pods = group.pods.iter();
            pods.filter(|pod| group.broker(pod.ordinal).is_some())
        });
        name_servers.chain(controllers).chain(brokers)
    }

    /// The nodes on which a server responds.
    pub(crate) fn responding_nodes(&self) -> BTreeSet<String> {
        let pods = self.responding_pods();
        pods.filter_map(|pod| pod.node.clone()).collect()
    }

    /// Takes back the recent marks that a response refutes.
    pub(crate) fn believe_servers(&mut self, now: Timestamp) {
        let alive = self.responding_nodes();
        let responding: BTreeSet<String> =
            self.responding_pods().map(|it| it.name.clone()).collect();
        let is_refuted = |pod: &PodSeen| {
            let node = pod
                .lost_node
                .as_ref()
                .map(|it| &it.name)
                .or(pod.node.as_ref());
            pod.is_newly_marked(now) && node.is_some_and(|node| alive.contains(node))
        };
        let groups = self.groups.keys().copied().map(Component::Group);
        let components = groups.chain([Component::NameServers, Component::Controllers]);
        let servers: Vec<&PodSeen> = components.flat_map(|it| it.pods(self)).collect();
        let has_false_mark = servers.iter().any(|pod| is_refuted(pod));
        let asked: BTreeSet<String> = servers.iter().filter_map(|pod| pod.node.clone()).collect();
        for pod in &mut self.proxies.pods {
            // Proxies are not asked, so a node that has nothing else is judged by the other nodes.
            let is_unasked = pod.node.as_ref().is_some_and(|node| !asked.contains(node));
            if is_refuted(pod) || (has_false_mark && is_unasked && pod.is_newly_marked(now)) {
                pod.regain_node();
            }
        }
        let brokers = self.groups.values_mut().flat_map(|group| &mut group.pods);
        let others = self
            .name_servers
            .pods
            .iter_mut()
            .chain(&mut self.controllers.pods);
        for pod in brokers.chain(others).filter(|pod| is_refuted(pod)) {
            pod.regain_node();
            pod.ready = responding.contains(&pod.name);
        }
    }
}

impl PodSeen {
    /// A pod keeps its mark for a while after its node has lost it.
    fn is_newly_marked(&self, now: Timestamp) -> bool {
        let is_marked = self
            .stuck
            .as_ref()
            .is_some_and(|it| it.reason == StuckReason::NodeLost);
        let of_node = self.lost_node.as_ref().and_then(|node| node.since);
        let since = of_node.or(self.unready_since);
        is_marked && since.is_some_and(|since| now.since(since) < BELIEVED_MILLIS)
    }

    fn regain_node(&mut self) {
        self.lost_node = None;
        self.stuck = None;
    }
}
