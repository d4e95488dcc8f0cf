//! Who may connect to the pods of a cluster.
//!
//! **Invariant:** the port of replication is for members of the same group only. Pods of the
//! cluster and the operator always reach the ports of clients, whatever `allowFrom` says. What pods
//! connect to is not restricted. Ports are numbers, because OVN-Kubernetes takes a named port for all ports.

use super::labels::{Component, matching};
use super::{Build, CONTROLLER_PORT, HTTP_PORT, Kind, Object, PROXY_PORT, PROXY_REMOTING_PORT};
use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rmq_operator_api::PeerSpec;
use rmq_operator_api::keys::LABEL_CLUSTER;
use std::collections::{BTreeMap, BTreeSet};

/// The ports at which brokers listen for clients, by group.
pub type BrokerPorts = BTreeMap<i32, BTreeSet<i32>>;

/// What the operator's chart calls its pods, whatever the release is called.
const OPERATOR: &str = "rocketmq-operator";
/// Label that Kubernetes gives every namespace.
const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// The namespace from which a policy lets the operator in, if it names one.
pub(crate) fn operator_namespace(policy: &NetworkPolicy) -> Option<String> {
    let label = |selector: Option<&LabelSelector>, key: &str| {
        selector?.match_labels.as_ref()?.get(key).cloned()
    };
    let rules = policy.spec.as_ref()?.ingress.iter().flatten();
    let mut peers = rules.flat_map(|rule| rule.from.iter().flatten());
    let operator = peers.find(|peer| {
        label(peer.pod_selector.as_ref(), "app.kubernetes.io/name").as_deref() == Some(OPERATOR)
    })?;
    label(operator.namespace_selector.as_ref(), NAMESPACE_NAME)
}

pub(super) fn name_server(build: &Build<'_>, owner: &OwnerReference) -> Option<Object> {
    let mut of_clients = vec![build.cluster.spec.name_server.port];
    // When a listener is removed, pods that are not replaced yet serve the others at their earlier ports.
    if build.additional_listeners().next().is_some() {
        of_clients.extend(build.listener_pod_ports());
    }
    let rules = vec![
        rule(&of_clients, build.clients()),
        rule(&[HTTP_PORT], Vec::new()),
    ];
    policy(build, (Component::NameServer, None), rules, owner)
}

/// Controllers speak to brokers, to each other and to the operator, and to nobody else.
pub(super) fn controller(build: &Build<'_>, owner: &OwnerReference) -> Option<Object> {
    let rules = vec![
        rule(&[CONTROLLER_PORT], build.family()),
        rule(&[HTTP_PORT], Vec::new()),
    ];
    policy(build, (Component::Controller, None), rules, owner)
}

pub(super) fn proxy(build: &Build<'_>, owner: &OwnerReference) -> Option<Object> {
    let rules = vec![
        rule(&[PROXY_PORT, PROXY_REMOTING_PORT], build.clients()),
        rule(&[HTTP_PORT], Vec::new()),
    ];
    policy(build, (Component::Proxy, None), rules, owner)
}

/// For the console and the dashboard. Unlike elsewhere, an empty list lets nobody in.
pub(super) fn only_from(
    build: &Build<'_>,
    (component, port): (Component, i32),
    allowed: &[PeerSpec],
    owner: &OwnerReference,
) -> Option<Object> {
    let peers: Vec<_> = allowed.iter().map(peer).collect();
    let rules = Vec::from_iter((!peers.is_empty()).then(|| rule(&[port], peers)));
    policy(build, (component, None), rules, owner)
}

/// The policy of all brokers, and one for each group if groups listen at different ports: the client port of
/// one is then the replication port of another. `running` keeps the ports of pods open until they are replaced.
pub(super) fn brokers(
    build: &Build<'_>,
    owner: &OwnerReference,
    running: &BrokerPorts,
) -> Vec<Object> {
    let mut groups = running.clone();
    for index in 0..build.cluster.spec.brokers.groups {
        let ports = groups.entry(index).or_default();
        ports.insert(build.broker_port(index));
    }
    let (mut policies, mut common) = (Vec::new(), BTreeSet::new());
    for (index, ports) in groups {
        if build.broker_port(0) == build.broker_port(1) {
            common.extend(ports);
        } else {
            let pods = (Component::Broker, Some(index));
            policies.extend(policy(build, pods, of_brokers(build, &ports), owner));
        }
    }
    let mut rules = of_brokers(build, &common);
    if build.has_local_proxies() {
        rules.push(rule(&[PROXY_PORT, PROXY_REMOTING_PORT], build.clients()));
    }
    rules.push(rule(&[HTTP_PORT], Vec::new()));
    policies.extend(policy(build, (Component::Broker, None), rules, owner));
    policies
}

/// Replication is open to the brokers of all groups; a master checks their names.
fn of_brokers(build: &Build<'_>, ports: &BTreeSet<i32>) -> Vec<NetworkPolicyIngressRule> {
    // A rule without ports would open all of them.
    if ports.is_empty() {
        return Vec::new();
    }
    let peers = NetworkPolicyPeer {
        pod_selector: Some(matching(build.selector(Component::Broker, None))),
        ..NetworkPolicyPeer::default()
    };
    let of_clients: Vec<i32> = ports.iter().flat_map(|port| [*port, port - 2]).collect();
    let replication: Vec<i32> = ports.iter().map(|port| port + 1).collect();
    vec![
        rule(&of_clients, build.clients()),
        rule(&replication, vec![peers]),
    ]
}

impl Build<'_> {
    /// Who reaches the ports of clients; everybody when empty.
    fn clients(&self) -> Vec<NetworkPolicyPeer> {
        let allowed = &self.cluster.spec.network_policy.allow_from;
        if allowed.is_empty() {
            return Vec::new();
        }
        let mut peers = self.family();
        peers.extend(allowed.iter().map(peer));
        let teams = self.cluster.spec.teams.iter().flat_map(|it| &it.namespaces);
        peers.extend(teams.map(|name| NetworkPolicyPeer {
            namespace_selector: Some(matching([(NAMESPACE_NAME.to_owned(), name.clone())].into())),
            ..NetworkPolicyPeer::default()
        }));
        peers
    }

    /// The pods of this cluster, and the operator.
    fn family(&self) -> Vec<NetworkPolicyPeer> {
        let own = BTreeMap::from([(LABEL_CLUSTER.to_owned(), self.names().cluster().to_owned())]);
        let operator = BTreeMap::from([(
            NAMESPACE_NAME.to_owned(),
            self.site.operator_namespace.clone(),
        )]);
        let name = BTreeMap::from([("app.kubernetes.io/name".to_owned(), OPERATOR.to_owned())]);
        vec![
            NetworkPolicyPeer {
                pod_selector: Some(matching(own)),
                ..NetworkPolicyPeer::default()
            },
            NetworkPolicyPeer {
                namespace_selector: Some(matching(operator)),
                pod_selector: Some(matching(name)),
                ..NetworkPolicyPeer::default()
            },
        ]
    }
}

fn peer(spec: &PeerSpec) -> NetworkPolicyPeer {
    let selector =
        |labels: &BTreeMap<String, String>| (!labels.is_empty()).then(|| matching(labels.clone()));
    NetworkPolicyPeer {
        ip_block: spec.cidr.clone().map(|cidr| IPBlock { cidr, except: None }),
        namespace_selector: selector(&spec.namespaces),
        pod_selector: selector(&spec.pods),
    }
}

fn policy(
    build: &Build<'_>,
    (component, group): (Component, Option<i32>),
    rules: Vec<NetworkPolicyIngressRule>,
    owner: &OwnerReference,
) -> Option<Object> {
    let names = build.names();
    let name = group.map_or_else(|| names.role(component), |index| names.group(index));
    build.cluster.spec.network_policy.enabled.then(|| {
        Object::typed(
            Kind::NetworkPolicy,
            &NetworkPolicy {
                metadata: build.metadata(name, build.labels(component, group), owner),
                spec: Some(NetworkPolicySpec {
                    pod_selector: Some(matching(build.selector(component, group))),
                    policy_types: Some(vec!["Ingress".to_owned()]),
                    ingress: (!rules.is_empty()).then_some(rules),
                    ..NetworkPolicySpec::default()
                }),
            },
        )
    })
}

fn rule(ports: &[i32], from: Vec<NetworkPolicyPeer>) -> NetworkPolicyIngressRule {
    NetworkPolicyIngressRule {
        from: (!from.is_empty()).then_some(from),
        ports: Some(
            ports
                .iter()
                .map(|port| NetworkPolicyPort {
                    port: Some(IntOrString::Int(*port)),
                    protocol: Some("TCP".to_owned()),
                    ..NetworkPolicyPort::default()
                })
                .collect(),
        ),
    }
}
