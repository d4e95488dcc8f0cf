//! The gateways of gRPC clients.
//!
//! **Invariant:** clients use the address that the status tells.

use super::super::Found;
use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::command::timeout;
use super::super::no_room::NoRoom;
use super::super::rocketmq::{CHANGE, READY, RocketMq, condition, message};
use anyhow::Context as _;
use rmq_net::x509::{self, Validity};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use serde_json::Value;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

const GREETING: Duration = Duration::from_secs(5);

pub(super) fn check(kube: &KubeCluster) -> Found {
    let cluster = up(kube, "gateway", "{replicas: 2}")?;
    let deployment = "deployment/gateway-proxy";
    let limit = timeout(CHANGE);
    let rollout = ["rollout", "status", deployment, &limit];
    kube.kubectl(&[&["-n", cluster.namespace()], &rollout[..]].concat())?;
    send_and_receive(&cluster)
}

pub(super) fn within_brokers(kube: &KubeCluster) -> Found {
    let cluster = up(kube, "gateway-local", "{mode: Local}")?;
    send_and_receive(&cluster)
}

/// The brokers are the proxies, so their readiness decides whether the Service has endpoints.
pub(super) fn within_brokers_and_one_name_server(kube: &KubeCluster) -> Found {
    let spec = "{nameServer: {replicas: 2}, proxy: {mode: Local}, \
                brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}}";
    let (cluster, _) = RocketMq::up(kube, "gateway-half", spec)?;
    let namespace = cluster.namespace();
    let broker = cluster.named("broker-0-0");
    let count_losses = || {
        let log = kube.kubectl(&["-n", namespace, "logs", &broker])?;
        anyhow::Ok(log.matches("not registered with the NameServer").count())
    };
    let at_start = count_losses()?;
    let _no_room = NoRoom::for_pods_of(&cluster)?;
    kube.kubectl(&[
        "-n",
        namespace,
        "delete",
        "pod",
        &cluster.named("namesrv-1"),
        "--wait=false",
    ])?;
    crate::until(CHANGE, "the broker has lost the NameServer", || {
        Ok(count_losses()? > at_start)
    })?;
    // The kubelet would need some more probes to notice a failure.
    kube.text(&format!(
        "{}/{broker}:5557/proxy/readyz",
        path_of(namespace, "pod")?
    ))?;
    let object = cluster.until(CHANGE, "the status lacks a NameServer", |object| {
        object["status"]["nameServers"]["ready"] == 1
    })?;
    anyhow::ensure!(
        object["status"]["groups"]["ready"] == 1,
        "{}",
        object["status"]
    );
    exchange(&cluster, &object)
}

fn up<'a>(kube: &'a KubeCluster, name: &str, proxy: &str) -> anyhow::Result<RocketMq<'a>> {
    let spec = format!(
        "{{nameServer: {{replicas: 1}}, proxy: {proxy}, \
         brokers: {{groups: 1, replicasPerGroup: 0, storage: {{size: 1Gi}}}}}}"
    );
    Ok(RocketMq::up(kube, name, &spec)?.0)
}

pub(super) fn send_and_receive(cluster: &RocketMq<'_>) -> Found {
    exchange(cluster, &cluster.until_ready(READY)?)
}

fn exchange(cluster: &RocketMq<'_>, object: &Value) -> Found {
    let endpoints = &object["status"]["endpoints"];
    let gateway = endpoints["proxyGrpc"]
        .as_str()
        .context("no gateway is told")?;
    let broker = endpoints["brokers"][0].as_str().unwrap_or_default();
    let (_, broker) = broker.split_once(' ').context("no broker is told")?;
    // Without a warm-up, which could receive all there is.
    let load = ["bench", "grpc", "-d", "2s", "--warmup", "0s"];
    let load = [&load[..], &["--broker", broker, gateway]].concat();
    let mut said = cluster.try_rocketmq(&load)?;
    // A node may learn of the gateway a moment later than the status.
    crate::until(READY, "the gateway is reached", || {
        let is_refused = said.err.contains("cannot connect to");
        if is_refused {
            said = cluster.try_rocketmq(&load)?;
        }
        Ok(!is_refused)
    })?;
    anyhow::ensure!(said.ok, "{}{}", said.err.trim(), said.out.trim());
    Ok(String::new())
}

/// A certificate of a Secret, which comes later than the cluster. The ports are those of this promise alone.
pub(super) fn with_certificate(kube: &KubeCluster) -> Found {
    kube.own()?;
    let cluster = RocketMq::prepare(kube, "tls")?;
    cluster.apply(
        "{nameServer: {replicas: 1}, \
         proxy: {replicas: 1, tls: {mode: Required, secretRef: {name: gateway}}}, \
         listeners: [{name: outside, type: NodePort, port: 30931}], \
         brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}}",
    )?;
    cluster.until(
        CHANGE,
        "the status says that the gateway is missing",
        |object| {
            condition(object, "Ready") == ("False", "NotReady")
                && message(object, "Ready").contains("proxies")
        },
    )?;
    let folder = tempfile::tempdir()?;
    let issued = x509::self_signed(&["gateway.test".to_owned()], Validity::ALWAYS)?;
    let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes())?;
    let write = |option, name, pem: &str| -> anyhow::Result<String> {
        let path = folder.path().join(name);
        std::fs::write(&path, pem)?;
        Ok(format!("--{option}={}", path.display()))
    };
    let files = [
        write("cert", "tls.crt", &issued.certificate)?,
        write("key", "tls.key", &issued.key)?,
    ];
    let secret = ["create", "secret", "tls", "gateway", &files[0], &files[1]];
    kube.kubectl(&[&["-n", cluster.namespace()], &secret[..]].concat())?;
    let object = cluster.until_ready(CHANGE)?;
    let told = object["status"]["endpoints"]["outside"]["proxyGrpc"].as_str();
    let told = told.context("no gateway is told for clients outside")?;
    let at: SocketAddr = told.split(';').next().unwrap_or_default().parse()?;
    let mut refusal = None;
    // A node may learn of the gateway a moment later than the status.
    crate::until(
        READY,
        "it greets with the certificate of the Secret",
        || {
            refusal = greet(at, &certificate).err();
            Ok(refusal.is_none())
        },
    )
    .with_context(|| format!("{refusal:?}"))?;
    Ok(format!("({at})"))
}

/// Greets as a client that trusts this certificate alone.
fn greet(at: SocketAddr, certificate: &CertificateDer<'static>) -> anyhow::Result<()> {
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone())?;
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = ServerName::try_from("gateway.test")?;
    let mut client = ClientConnection::new(Arc::new(config), name)?;
    let mut stream = TcpStream::connect_timeout(&at, GREETING)?;
    stream.set_read_timeout(Some(GREETING))?;
    client.complete_io(&mut stream)?;
    anyhow::ensure!(!client.is_handshaking(), "it hung up");
    Ok(())
}
