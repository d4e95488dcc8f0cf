//! Where clients outside Kubernetes begin: what the Services of NameServers and gateways were given.
//!
//! **Invariant:** an address is told once Kubernetes has given it, never before, and as long as pods stay
//! where they are it is told in the same words.

use crate::live::objects::{ClusterHandle, balancer};
use crate::live::workloads::socket_text;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::ResourceExt as _;
use rmq_operator_api::keys::LABEL_GROUP;
use rmq_operator_api::{IpFamily, ListenerType, OutsideEndpoints};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Any node leads to a NodePort; so many are named, so that one may be away.
const NODES_MAX: usize = 3;

/// Looks at the Services as they are; `pods` are those of the cluster.
pub(super) fn look(handle: ClusterHandle<'_>, pods: &[Arc<Pod>]) -> OutsideEndpoints {
    let nodes = nodes(pods, None);

    let names = handle.build().names();
    let servers = handle.service(&names.name_server());
    let proxies = handle.service(&names.proxy());
    let of = |service: Option<&Service>, port: &str| addresses(service?, port, &nodes);
    OutsideEndpoints {
        name_server: of(servers.as_deref(), "remoting"),
        proxy_grpc: of(proxies.as_deref(), "grpc"),
        proxy_remoting: of(proxies.as_deref(), "remoting"),
    }
}

/// Services whose load balancers have no address, each after its group if it has one.
pub(super) fn pending(handle: ClusterHandle<'_>) -> BTreeSet<(Option<i32>, String)> {
    let mut listeners = handle.cluster.spec.listeners.iter();
    if !listeners.any(|listener| listener.kind == ListenerType::LoadBalancer) {
        return BTreeSet::new();
    }
    let waiting = |service: &Arc<Service>| {
        let balanced = service.spec.as_ref()?.type_.as_deref()? == "LoadBalancer";
        let group = service
            .labels()
            .get(LABEL_GROUP)
            .and_then(|index| index.parse().ok());
        (balanced && balancer(service).is_none()).then(|| (group, service.name_any()))
    };
    let services = &handle.context.stores.services;
    let all = services.of_cluster(handle.namespace(), &handle.cluster.name_any());
    all.iter().filter_map(waiting).collect()
}

/// Nodes that run something of the cluster, in order.
pub(super) fn nodes(pods: &[Arc<Pod>], family: Option<IpFamily>) -> Vec<String> {
    let all: BTreeSet<&String> = pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none())
        .filter_map(|pod| host_ip(pod, family))
        .collect();
    all.into_iter().take(NODES_MAX).cloned().collect()
}

/// The address of a pod's node; without a family, the primary one.
pub(super) fn host_ip(pod: &Pod, family: Option<IpFamily>) -> Option<&String> {
    let status = pod.status.as_ref()?;
    let others = status.host_ips.iter().flatten().map(|host| &host.ip);
    let mut all = status.host_ip.iter().chain(others);
    all.find(|ip| family.is_none_or(|family| ip.contains(':') == (family == IpFamily::IPv6)))
}

/// Where the port with this name is reached from outside, if it is.
pub(super) fn addresses(service: &Service, name: &str, nodes: &[String]) -> Option<String> {
    let spec = service.spec.as_ref()?;
    let mut ports = spec.ports.iter().flatten();
    let port = ports.find(|port| port.name.as_deref() == Some(name))?;
    let (hosts, number) = match spec.type_.as_deref()? {
        "NodePort" => (nodes.to_vec(), port.node_port?),
        "LoadBalancer" => (vec![balancer(service)?], port.port),
        _ => return None,
    };
    let all: Vec<String> = hosts.iter().map(|host| socket_text(host, number)).collect();
    (!all.is_empty()).then(|| all.join(";"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn service(kind: &str, ingress: &Value) -> Service {
        let object = json!({
            "spec": {"type": kind, "ports": [
                {"name": "grpc", "port": 8081, "nodePort": 30909},
                {"name": "remoting", "port": 8080},
            ]},
            "status": {"loadBalancer": {"ingress": ingress}},
        });
        serde_json::from_value(object).unwrap()
    }

    fn pod(host: Option<&str>) -> Arc<Pod> {
        Arc::new(serde_json::from_value(json!({"status": {"hostIP": host}})).unwrap())
    }

    #[test]
    fn a_dual_stack_node_is_named_in_the_family_of_the_listener() {
        let ips = json!([{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]);
        let pod = json!({"status": {"hostIP": "10.0.0.1", "hostIPs": ips}});
        let pods = [Arc::new(serde_json::from_value(pod).unwrap())];
        assert_eq!(nodes(&pods, None), ["10.0.0.1"]);
        assert_eq!(nodes(&pods, Some(IpFamily::IPv6)), ["fd00::1"]);
    }

    #[test]
    fn a_node_port_is_told_with_some_nodes_in_the_same_order_whatever_that_of_the_pods() {
        let hosts = ["10.0.0.4", "10.0.0.2", "10.0.0.3", "10.0.0.2", "10.0.0.1"];
        let mut pods: Vec<Arc<Pod>> = hosts.iter().map(|host| pod(Some(host))).collect();
        pods.push(pod(None));
        let found = nodes(&pods, None);
        pods.reverse();
        assert_eq!(found, nodes(&pods, None));
        let service = service("NodePort", &json!([]));
        let told = addresses(&service, "grpc", &found);
        let wanted = "10.0.0.1:30909;10.0.0.2:30909;10.0.0.3:30909";
        assert_eq!(told.as_deref(), Some(wanted));
        // No port was given for it yet, or no pod runs.
        assert_eq!(addresses(&service, "remoting", &found), None);
        assert_eq!(addresses(&service, "grpc", &[]), None);
    }

    #[test]
    fn a_load_balancer_is_told_once_it_is_there_and_a_service_for_pods_never() {
        let nodes = ["10.0.0.1".to_owned()];
        let there = service("LoadBalancer", &json!([{"hostname": "mq.example.com"}]));
        let told = addresses(&there, "remoting", &nodes);
        assert_eq!(told.as_deref(), Some("mq.example.com:8080"));
        let coming = service("LoadBalancer", &json!([]));
        assert_eq!(addresses(&coming, "remoting", &nodes), None);
        let inside = service("ClusterIP", &json!([]));
        assert_eq!(addresses(&inside, "grpc", &nodes), None);
    }
}
