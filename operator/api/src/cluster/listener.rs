//! Where clients reach the brokers, and which address they are told.
//!
//! **Invariant:** the cluster's own pods use the first listener. Each further one has its own NameServer
//! address, whose routes carry its addresses. Without listeners, clients are told the address of each pod's own Service.

use crate::rules;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A way for clients to reach the brokers.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new(
        "self.type != 'NodePort' || (self.port >= 30000 && self.port <= 32767)"
    ).message(rules::NODE_PORT_RANGE)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ListenerSpec {
    /// Name of the listener, also used in the names of Services.
    #[schemars(
        length(min = 1, max = 12),
        regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,
    /// Port of the brokers. For `NodePort` and `HostPort` this is the base port: group `g` uses
    /// `port + g`, and the NodePort of its member `m` is `port + g + 100 * m`.
    #[serde(default = "crate::defaults::listener_port")]
    #[schemars(range(min = 1024, max = 65_535))]
    pub port: i32,
    /// How each broker is exposed. `Internal`: a ClusterIP Service, for clients inside Kubernetes.
    /// `NodePort`: a port on every node. `LoadBalancer`: its own load balancer. `HostPort`: a port
    /// on its own node, which the pods must be permitted to use.
    #[serde(default, rename = "type")]
    pub kind: ListenerType,
    /// Address that brokers advertise to clients. Defaults to `HostIP` for `NodePort` and
    /// `HostPort` listeners, and to `Service` for the others.
    pub advertised: Option<AdvertisedSpec>,
    /// IP family of the Services of an additional listener, on a dual-stack cluster. Defaults to the
    /// cluster's primary family. To change it, rename the listener.
    pub ip_family: Option<IpFamily>,
    /// Annotations for the Services, such as settings for a cloud provider's load balancers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    pub annotations: BTreeMap<String, String>,
}

/// How each broker is exposed.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum ListenerType {
    /// A ClusterIP Service of each broker: clients inside the cluster.
    #[default]
    Internal,
    /// A port of every node for each broker.
    NodePort,
    /// A load balancer for each broker.
    LoadBalancer,
    /// A port of the broker's own node. Pods need the right to such a port.
    HostPort,
}

/// A version of the Internet Protocol.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum IpFamily {
    /// Version 4.
    IPv4,
    /// Version 6.
    IPv6,
}

/// Which address clients are told.
#[serde_with::skip_serializing_none]
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[x_kube(
    validation = Rule::new("has(self.template) == (self.from == 'Template')")
        .message(rules::TEMPLATE_GIVEN),
    validation = Rule::new("has(self.annotation) == (self.from == 'Annotation')")
        .message(rules::ANNOTATION_GIVEN)
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AdvertisedSpec {
    /// Source of the address. `Service`: the ClusterIP or load balancer address of the broker's
    /// Service. `PodIP`: the pod's address. `HostIP`: the node's address. `Annotation`: the pod
    /// annotation named in `annotation`. `Template`: the value of `template`.
    pub from: AdvertisedFrom,
    /// Address template, in which `{group}`, `{pod}`, `{cluster}` and `{namespace}` are
    /// substituted.
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^([a-z0-9.-]|\{(group|pod|cluster|namespace)\})+$")
    )]
    pub template: Option<String>,
    /// Name of the pod annotation that holds the address.
    #[schemars(length(min = 1, max = 317))]
    pub annotation: Option<String>,
}

/// Where an advertised address comes from.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum AdvertisedFrom {
    /// The Service of the broker: its ClusterIP, or what the load balancer gives.
    Service,
    /// The pod's own address.
    PodIP,
    /// The address of the pod's node.
    HostIP,
    /// An annotation of the pod, as some networks write it.
    Annotation,
    /// A name of your own.
    Template,
}

/// [`rules::LISTENER_CHANGE`] in CEL. Replicas must reach their master at its old address during the roll:
/// its Service is kept by its old port, and a load balancer would take that Service too early.
pub(super) fn change_rule() -> String {
    let usual = crate::defaults::listener_port();
    let of = |spec: &str| {
        let some = format!("has({spec}.listeners) && {spec}.listeners.size() > 0");
        let it = format!("{spec}.listeners[0]");
        (
            format!("({some} ? {it}.port : {usual})"),
            format!("({some} ? {it}.type : 'Internal')"),
            format!("({some} && has({it}.advertised) ? {it}.advertised.from : '')"),
        )
    };
    let ((port, kind, from), (old_port, old_kind, old_from)) = (of("self"), of("oldSelf"));
    format!(
        "oldSelf.operation.hibernated || \
         oldSelf.brokers.replicasPerGroup + oldSelf.brokers.learnersPerGroup == 0 || \
         ({port} == {old_port} ? {kind} == {old_kind} && {from} == {old_from} \
         : {kind} != 'LoadBalancer' || {old_kind} == 'LoadBalancer')"
    )
}

impl ListenerSpec {
    /// Where its address comes from, said or not.
    #[must_use]
    pub fn advertised_from(&self) -> AdvertisedFrom {
        match (&self.advertised, self.kind) {
            (Some(advertised), _) => advertised.from,
            (None, ListenerType::NodePort | ListenerType::HostPort) => AdvertisedFrom::HostIP,
            (None, ListenerType::Internal | ListenerType::LoadBalancer) => AdvertisedFrom::Service,
        }
    }

    /// From the NodePort of one member of a group to that of the next.
    pub const MEMBER_PORTS_APART: i32 = 100;

    /// The port of a member's Service. Members cannot share a NodePort: from a pod of the same node it leads
    /// to any of them.
    #[must_use]
    pub fn port_of_member(&self, group: i32, ordinal: i32) -> i32 {
        let apart = if self.kind == ListenerType::NodePort {
            Self::MEMBER_PORTS_APART
        } else {
            0
        };
        self.port_of(group)
            .saturating_add(ordinal.saturating_mul(apart))
    }

    /// The port at which the brokers of group `group` listen.
    #[must_use]
    pub fn port_of(&self, group: i32) -> i32 {
        match self.kind {
            ListenerType::NodePort | ListenerType::HostPort => self.port.saturating_add(group),
            ListenerType::Internal | ListenerType::LoadBalancer => self.port,
        }
    }

    /// What is wrong in it, apart from single fields.
    #[must_use]
    pub fn problems(&self) -> Vec<&'static str> {
        let mut found = Vec::new();
        if self.kind == ListenerType::NodePort && !(30_000..=32_767).contains(&self.port) {
            found.push(rules::NODE_PORT_RANGE);
        }
        if let Some(advertised) = &self.advertised {
            if advertised.template.is_some() != (advertised.from == AdvertisedFrom::Template) {
                found.push(rules::TEMPLATE_GIVEN);
            }
            if advertised.annotation.is_some() != (advertised.from == AdvertisedFrom::Annotation) {
                found.push(rules::ANNOTATION_GIVEN);
            }
        }
        found
    }
}
