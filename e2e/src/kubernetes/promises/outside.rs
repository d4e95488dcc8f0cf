//! Clients outside of Kubernetes, through a NodePort or a load balancer.
//!
//! **Invariant:** the address that a NameServer gives for a broker is one that the client outside
//! reaches, and the one that the manifest asks for.

use super::super::Found;
use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::own::address;
use super::super::rocketmq::{CHANGE, READY, RocketMq, SPREAD};
use super::replicas::Group;
use anyhow::Context as _;
use serde_json::json;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

const CONNECT: Duration = Duration::from_secs(5);

/// A group that runs gets a listener with another port.
pub(super) fn added(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    kube.own()?;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    cluster
        .patch(r#"{"spec":{"listeners":[{"name":"outside","type":"NodePort","port":30951}]}}"#)?;
    cluster.until_ready(CHANGE)?;
    let route = cluster.admin(&["topic", "route", topic])?;
    anyhow::ensure!(
        route.contains(":30951") || route.contains(":31051"),
        "{route}"
    );
    cluster.send_and_count(topic, 5, 10)?;
    Ok(String::new())
}

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let spec = "{nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: \
                0, storage: {size: 1Gi}}, listeners: [{name: outside, type: NodePort, port: \
                30911, advertised: {from: HostIP}}]}";
    let (cluster, _) = RocketMq::up(kube, "outside", spec)?;
    let object = cluster.until_ready(READY)?;
    let brokers = object["status"]["endpoints"]["brokers"].as_array();
    let told = brokers
        .and_then(|list| list.first())
        .and_then(|line| line.as_str());
    let told = told.context("the status tells no broker")?;
    let at = told.split_whitespace().last().unwrap_or_default();
    let socket: SocketAddr = at.parse().with_context(|| told.to_owned())?;
    let nodes: Vec<String> = kube
        .nodes()
        .iter()
        .map(|n| address(n))
        .collect::<Result<_, _>>()?;
    anyhow::ensure!(
        nodes.contains(&socket.ip().to_string()),
        "{told} is no node of {nodes:?}"
    );
    until_reached(socket).with_context(|| told.to_owned())?;
    let servers = object["status"]["endpoints"]["outside"]["nameServer"].as_str();
    let servers = servers.context("the status tells no NameServer for clients outside")?;
    for server in servers.split(';') {
        let socket: SocketAddr = server.parse().with_context(|| servers.to_owned())?;
        until_reached(socket).with_context(|| servers.to_owned())?;
    }
    Ok(format!("({told})"))
}

/// A node may learn of a pod a moment later than the status.
fn until_reached(socket: SocketAddr) -> anyhow::Result<()> {
    crate::until(SPREAD, "a connection is made", || {
        Ok(TcpStream::connect_timeout(&socket, CONNECT).is_ok())
    })
}

/// The test plays the cloud and gives each Service an address (of RFC 5737), which nodes then lead to its pods.
pub(super) fn balanced(kube: &KubeCluster) -> Found {
    const NAME_SERVER: &str = "192.0.2.1";
    const BROKER: &str = "192.0.2.2";
    kube.own()?;
    let cluster = RocketMq::prepare(kube, "balanced")?;
    cluster.apply(
        "{nameServer: {replicas: 1}, listeners: [{name: outside, type: LoadBalancer, port: 9000}], \
         brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}}",
    )?;
    let services = path_of(cluster.namespace(), "service")?;
    for (name, ip) in [
        ("balanced-namesrv", NAME_SERVER),
        ("balanced-broker-0-0", BROKER),
    ] {
        let place = (cluster.namespace(), "service", name);
        kube.until_object(place, READY, "a balancer is asked for", |service| {
            service["spec"]["type"] == "LoadBalancer"
        })?;
        let balancer = json!({"ingress": [{"ip": ip}]});
        let patch = json!([{"op": "add", "path": "/status/loadBalancer", "value": balancer}]);
        kube.write(
            "PATCH",
            &format!("{services}/{name}/status"),
            &patch.to_string(),
        )?;
    }
    cluster.until_ready(READY)?;
    let entrance = format!("{NAME_SERVER}:9876");
    cluster.until(READY, "the status tells the balancer", |object| {
        object["status"]["endpoints"]["outside"]["nameServer"] == entrance.as_str()
    })?;
    let topic = &cluster.new_topic()?;
    let route =
        cluster.try_rocketmq(&["admin", "topic", "route", topic, "--namesrv", &entrance])?;
    anyhow::ensure!(route.out.contains(&format!("{BROKER}:9000")), "{route:?}");
    cluster.send_and_count(topic, 5, 5)?;
    Ok(String::new())
}

/// The broker advertises loopback, as behind a tunnel, so other pods reach it only through the address map.
pub(super) fn bypassed(kube: &KubeCluster) -> Found {
    let spec = "{nameServer: {replicas: 1}, proxy: {replicas: 1}, \
        listeners: [{name: tunnel, type: NodePort, port: 30871, advertised: {from: Template, template: 127.0.0.1}}], \
        brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}}";
    let (cluster, _) = RocketMq::up(kube, "bypassed", spec)?;
    let send = ["admin", "send", "BenchmarkTest", "hello", "--namesrv"];
    let send_by = |server: &'static str| cluster.try_rocketmq(&[&send[..], &[server]].concat());
    crate::poll::until_done(READY, "a send through the proxy", || {
        let said = send_by("bypassed-proxy:8080")?;
        anyhow::ensure!(said.ok, "{said:?}");
        Ok(())
    })?;
    let direct = send_by("bypassed-namesrv:9876")?;
    anyhow::ensure!(direct.err.contains("127.0.0.1:30871"), "{direct:?}");
    Ok(String::new())
}
