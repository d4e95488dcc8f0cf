//! The GRPCRoute behind a real Gateway, under Java's gRPC client with default settings.
//!
//! **Invariant:** Traefik runs in the network of a node, and the client on the host, which has no route to the
//! proxies. So every call passes the Gateway.

use super::super::replicas::Group;
use super::{Background, items, network::on_node};
use crate::kubernetes::rocketmq::{CHANGE, RocketMq};
use crate::kubernetes::{Found, own::address};
use crate::packages;
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use anyhow::{Context as _, ensure};
use rmq_net::x509::{self, Validity};
use serde_json::json;
use std::net::SocketAddr;
use std::process::Command;

const KINDS: &str =
    "backendtlspolicies gatewayclasses gateways grpcroutes httproutes referencegrants tlsroutes";
/// At two a second, they outlast the minute after which Traefik would end a stream by default.
const MESSAGES: usize = 140;

pub(in super::super) fn check(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    kube.own()?;
    let node = kube.nodes().last().context("the cluster has no node")?;
    let entrance = SocketAddr::new(address(node)?.parse()?, crate::ports::free()?);
    create_gateway(cluster, entrance.port())?;
    let _servers = start(cluster, entrance)?;
    cluster.patch(
        r#"{"spec":{"proxy":{"replicas":2,"grpcRoute":{"parentRefs":[{"name":"edge"}]}}}}"#,
    )?;
    cluster.until_ready(CHANGE)?;
    crate::poll::until_done(CHANGE, "the Gateway accepts the route", || {
        let routes = super::owned(cluster, "grpcroutes")?;
        let status = &routes.first().context("no route")?["status"]["parents"][0];
        let holds = |kind: &str| {
            items(&status["conditions"]).any(|it| it["type"] == kind && it["status"] == "True")
        };
        ensure!(holds("Accepted") && holds("ResolvedRefs"), "{status}");
        Ok(())
    })?;
    send_and_receive(group, entrance)?;
    cluster.patch(r#"{"spec":{"proxy":{"replicas":1,"grpcRoute":null}}}"#)?;
    Ok(format!("({MESSAGES} messages through {entrance})"))
}

fn create_gateway(cluster: &RocketMq<'_>, port: u16) -> anyhow::Result<()> {
    let module = packages::go_module("sigs.k8s.io/gateway-api@v1.5.1")?;
    let kube = cluster.kube;
    for kind in KINDS.split(' ') {
        let file = format!(
            "{}/config/crd/standard/gateway.networking.k8s.io_{kind}.yaml",
            module.display()
        );
        kube.kubectl(&["apply", "--server-side", "--force-conflicts", "-f", &file])?;
    }
    let issued = x509::self_signed(&["gateway.test".to_owned()], Validity::ALWAYS)?;
    let metadata = json!({"name": "edge", "namespace": cluster.namespace()});
    let version = "gateway.networking.k8s.io/v1";
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/tls",
         "stringData": {"tls.crt": issued.certificate, "tls.key": issued.key}},
        {"apiVersion": version, "kind": "GatewayClass", "metadata": {"name": "traefik"},
         "spec": {"controllerName": "traefik.io/gateway-controller"}},
        {"apiVersion": version, "kind": "Gateway", "metadata": metadata,
         "spec": {"gatewayClassName": "traefik", "listeners": [
            {"name": "https", "protocol": "HTTPS", "port": port, "tls": {"certificateRefs": [{"name": "edge"}]}},
         ]}},
    ]});
    crate::poll::until_done(CHANGE, "the new kinds are served", || {
        kube.apply(&objects.to_string())
    })
}

/// Traefik, and its way to the API server.
fn start(cluster: &RocketMq<'_>, entrance: SocketAddr) -> anyhow::Result<[Background; 2]> {
    let (kube, port) = (cluster.kube, crate::ports::free()?);
    let proxy = kube.kubectl_command(&["proxy", &format!("--port={port}")]);
    let proxy = Background::start(on_node(kube, &proxy)?, "Starting to serve")?;
    let mut traefik = Command::new(packages::conda("traefik", "traefik")?);
    traefik
        .args([
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            "--log.level=INFO",
        ])
        .arg(format!("--entryPoints.https.address={entrance}"))
        .arg("--entryPoints.https.transport.respondingTimeouts.readTimeout=0")
        .arg(format!(
            "--providers.kubernetesGateway.endpoint=http://127.0.0.1:{port}"
        ))
        .arg(format!(
            "--providers.kubernetesGateway.namespaces={}",
            cluster.namespace()
        ));
    let mut traefik = on_node(kube, &traefik)?;
    // With either, it would prefer another cluster to the endpoint.
    traefik
        .env_remove("KUBECONFIG")
        .env_remove("KUBERNETES_SERVICE_HOST");
    Ok([Background::start(traefik, "Starting provider")?, proxy])
}

fn send_and_receive(group: &Group<'_>, entrance: SocketAddr) -> anyhow::Result<()> {
    let cluster = &group.cluster;
    let (topic, folder) = (cluster.new_topic()?, tempfile::tempdir()?);
    cluster.admin(&["group", "create", "routed", "--cluster", cluster.name()])?;
    let mut jobs = Jobs::start(&[Library::Grpc], folder.path())?;
    let place = format!("{entrance} {topic} {UNSIGNED}");
    jobs.order(Library::Grpc, &format!("push routed {place}"))?;
    jobs.order(Library::Grpc, &format!("send sender {place} {MESSAGES} 2"))?;
    for job in ["sender", "routed"] {
        jobs.await_job(job, "every message", |it| {
            ensure!(it.errors.is_empty(), "{:?}", it.errors);
            Ok(it.done.len() >= MESSAGES)
        })?;
    }
    Ok(())
}
