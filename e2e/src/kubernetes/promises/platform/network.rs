//! How clients reach a cluster: in its IP family, through several listeners, and through a port forward.

use super::super::{gateway, replicas::Group};
use super::{Background, define_optional_kinds, owned, text};
use crate::kubernetes::cluster::KubeCluster;
use crate::kubernetes::rocketmq::{CHANGE, READY, RocketMq, SPREAD};
use crate::kubernetes::{Found, api::path_of, command, docker::process_id, own::is_ipv6, tools};
use crate::poll::until_done;
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::process::Command;

pub(in super::super) fn ip_family(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    cluster.kube.own()?;
    for pod in owned(cluster, "pod")? {
        let addresses = pod["status"]["podIPs"].to_string();
        ensure!(addresses.contains('.') != is_ipv6(), "{addresses}");
    }
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 5, 5)?;
    let read = cluster.admin(&[
        "consume", topic, "--from", "first", "--max", "1", "-o", "json",
    ])?;
    let message: Value = serde_json::from_str(&read)?;
    for field in ["bornHost", "storeHost"] {
        let host: SocketAddr = text(&message[field]).parse()?;
        ensure!(host.is_ipv6() == is_ipv6(), "{message}");
    }
    let digits = if is_ipv6() { 56 } else { 32 };
    ensure!(text(&message["offsetId"]).len() == digits, "{message}");
    group.switch_over(&[])?;
    cluster.send_and_count(topic, 5, 10)?;
    gateway::send_and_receive(cluster)?;
    Ok(format!("(stored at {})", text(&message["storeHost"])))
}

/// Nothing answers at the load balancers, so the cluster works only if its own pods do not use them.
pub(in super::super) fn listeners(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    cluster.kube.own()?;
    let topic = &cluster.new_topic()?;
    let before = pods_except_name_servers(cluster)?;
    let listeners = json!([
        {"name": "inside"},
        {"name": "nodes", "type": "NodePort", "port": 31511},
        {"name": "cloud", "type": "LoadBalancer", "port": 9000},
    ]);
    cluster.patch(&json!({"spec": {"listeners": listeners}}).to_string())?;
    for part in ["namesrv-cloud", "cloud-0-0", "cloud-0-1", "proxy-cloud"] {
        assign_balancer(cluster, part)?;
    }
    let object = cluster.until_ready(CHANGE)?;
    let endpoints = &object["status"]["endpoints"]["listeners"];
    ensure!(
        endpoints["cloud"]["proxyGrpc"] == "proxy-cloud.invalid:8081",
        "{endpoints}"
    );
    let nodes = text(&endpoints["nodes"]["nameServer"]);
    let inside = cluster.name_servers()?;
    let cloud = format!("{}:9876", cluster.named("namesrv-cloud"));
    let ports = [":10911", ":31511", ".invalid:9000"];
    for (server, own) in [inside.as_str(), nodes, cloud.as_str()]
        .into_iter()
        .zip(ports)
    {
        until_done(SPREAD, "routes have the listener's addresses", || {
            let route = cluster.try_rocketmq(&["admin", "topic", "route", topic, "-n", server])?;
            let fits = |port: &&str| route.out.contains(port) == (*port == own);
            ensure!(ports.iter().all(fits), "{server}: {route:?}");
            Ok(())
        })?;
    }
    let send_from_outside = || {
        until_done(SPREAD, "a client outside sends", || {
            let mut send = rocketmq(&["admin", "send", topic, "hello", "-n", nodes])?;
            // The host has no address on the nodes' IPv6 network.
            if is_ipv6() {
                send = on_node(cluster.kube, &send)?;
            }
            command::output(send, None)
        })
    };
    send_from_outside()?;
    group.switch_over(&[])?;
    send_from_outside()?;
    cluster.send_and_count(topic, 1, 3)?;
    gateway::send_and_receive(cluster)?;
    cluster.patch(r#"{"spec":{"listeners":null}}"#)?;
    cluster.until_ready(CHANGE)?;
    for service in owned(cluster, "service")? {
        ensure!(
            service["spec"]["type"] == "ClusterIP",
            "left over: {service}"
        );
    }
    ensure!(
        before == pods_except_name_servers(cluster)?,
        "a listener restarted more than the NameServers"
    );
    Ok(format!("({nodes})"))
}

fn pods_except_name_servers(cluster: &RocketMq<'_>) -> anyhow::Result<Vec<String>> {
    let pods = cluster.pods()?.into_iter();
    Ok(pods
        .filter(|(name, ..)| !name.contains("namesrv"))
        .map(|(.., uid)| uid)
        .collect())
}

fn assign_balancer(cluster: &RocketMq<'_>, part: &str) -> anyhow::Result<()> {
    let (kube, name) = (cluster.kube, cluster.named(part));
    kube.until_object(
        (cluster.namespace(), "service", &name),
        CHANGE,
        "it exists",
        |_| true,
    )?;
    let balancer = json!({"ingress": [{"hostname": format!("{part}.invalid")}]});
    let patch = json!([{"op": "add", "path": "/status/loadBalancer", "value": balancer}]);
    let path = format!("{}/{name}/status", path_of(cluster.namespace(), "service")?);
    kube.write("PATCH", &path, &patch.to_string())
}

pub(in super::super) fn grpc_route(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    define_optional_kinds(cluster.kube)?;
    for (route, count) in [
        (json!({"parentRefs": [{"name": "edge"}]}), 1),
        (Value::Null, 0),
    ] {
        cluster.patch(&json!({"spec": {"proxy": {"grpcRoute": route}}}).to_string())?;
        cluster.until_ready(CHANGE)?;
        let routes = owned(cluster, "grpcroutes")?;
        ensure!(routes.len() == count, "{routes:?}");
    }
    Ok(String::new())
}

/// The manual's port numbers are fixed, so kubectl and the clients use the loopback of a node.
pub(in super::super) fn port_forward(kube: &KubeCluster) -> Found {
    kube.own()?;
    let cluster = RocketMq::prepare(kube, "quickstart")?;
    let example = tools::workspace().join("examples/quickstart.yaml");
    kube.kubectl(&[
        "-n",
        cluster.namespace(),
        "apply",
        "-f",
        &example.to_string_lossy(),
    ])?;
    let object = cluster.until_ready(READY)?;
    cluster.admin(&["topic", "create", "orders", "--cluster", "DefaultCluster"])?;
    let forward = kube.kubectl_command(&[
        "-n",
        cluster.namespace(),
        "port-forward",
        "service/quickstart-proxy",
        "8080",
        "8081",
    ]);
    let _forward = Background::start(on_node(kube, &forward)?, "127.0.0.1:8081")?;
    let run = |line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        command::output(on_node(kube, &rocketmq(&words)?)?, None)
    };
    let route = until_done(SPREAD, "a route", || {
        run("admin -n 127.0.0.1:8080 topic route orders")
    })?;
    ensure!(route.contains("127.0.0.1:8080"), "{route}");
    run("admin -n 127.0.0.1:8080 send orders hello")?;
    let read = run("admin -n 127.0.0.1:8080 consume orders --from first --max 1")?;
    ensure!(read.contains("hello"), "{read}");
    // The benchmark needs the broker only to create its topic.
    let broker = text(&object["status"]["endpoints"]["brokers"][0]);
    let broker = broker.trim_start_matches("broker-0 ");
    run(&format!(
        "bench grpc -c 1 -d 2s --warmup 0s --broker {broker} 127.0.0.1:8081"
    ))?;
    Ok(String::new())
}

fn rocketmq(words: &[&str]) -> anyhow::Result<Command> {
    let mut command = Command::new(crate::cluster::program()?);
    command.args(words);
    Ok(command)
}

/// Runs a command of the host in the network namespace of a node.
pub(super) fn on_node(kube: &KubeCluster, command: &Command) -> anyhow::Result<Command> {
    let node = kube.nodes().last().context("the cluster has no node")?;
    let pid = process_id(node)?.to_string();
    let mut entered = Command::new("nsenter");
    entered.args(["--net", "--target", &pid, "--"]);
    entered.arg(command.get_program()).args(command.get_args());
    Ok(entered)
}
