//! Certificates from the user's own Secrets, and metrics over HTTPS.
//!
//! **Invariant:** servers and clients have different CAs, and neither is the cluster's. The client with a certificate
//! is the console's pod, set up as the manual describes.

use super::super::platform::define_optional_kinds;
use super::{apply, kubectl, object, until_applied};
use crate::kubernetes::Found;
use crate::kubernetes::cluster::KubeCluster;
use crate::kubernetes::rocketmq::{CHANGE, RocketMq, TOOLBOX};
use crate::poll::until_done;
use anyhow::{Context as _, ensure};
use rmq_net::x509::{self, Issued, Validity};
use rmq_types::build::VERSION;
use serde_json::json;

pub(in super::super) fn check(kube: &KubeCluster) -> Found {
    define_optional_kinds(kube)?;
    let cluster = &RocketMq::prepare(kube, "certified")?;
    create(cluster)?;
    let send = "admin send orders hello --namesrv certified-namesrv:9876";
    let public = format!("{send} --tls-ca /client/ca.crt --tls-server-name mq.test");
    for line in [send, public.as_str()] {
        until_done(CHANGE, line, || in_console(cluster, line))?;
    }
    let anonymous = cluster.try_admin(&["send", "orders", "hello", "--tls-insecure"])?;
    ensure!(!anonymous.ok, "served without a certificate: {anonymous:?}");
    scrape(cluster)?;
    Ok(String::new())
}

fn create(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let servers = x509::authority("servers", Validity::ALWAYS)?;
    let clients = x509::authority("clients", Validity::ALWAYS)?;
    let secret = |name: &str, issuer: &Issued, trusted: &Issued| {
        let own = x509::issue(issuer, name, &["mq.test".to_owned()], Validity::ALWAYS)?;
        anyhow::Ok(json!({
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "namespace": cluster.namespace()},
            "stringData": {"tls.crt": own.certificate, "tls.key": own.key, "ca.crt": trusted.certificate},
        }))
    };
    let tls = json!({
        "mode": "Required",
        "metrics": true,
        "secretRef": {"name": "server"},
        "clientCertificates": {"required": true, "caSecretRef": {"name": "server"}},
    });
    let console = json!({
        "volumes": [{"name": "client", "mountPath": "/client", "secret": "client"}],
        "env": [
            {"name": "ROCKETMQ_TLS_CERT", "value": "/client/tls.crt"},
            {"name": "ROCKETMQ_TLS_KEY", "value": "/client/tls.key"},
        ],
    });
    let spec = json!({
        "version": VERSION,
        "nameServer": {"replicas": 1},
        "brokers": {"groups": 1, "replicasPerGroup": 0, "storage": {"size": "1Gi"}},
        "console": {"podTemplate": console},
        "monitoring": {"podMonitor": true},
        "security": {"tls": tls},
    });
    let objects = [
        secret("server", &servers, &clients)?,
        secret("client", &clients, &servers)?,
        object(cluster, "RocketMQCluster", cluster.name(), spec),
        object(cluster, "Topic", "orders", json!({})),
    ];
    apply(cluster, &objects)?;
    cluster.until_ready(CHANGE)?;
    until_applied(cluster, "rmqt", "orders")
}

fn in_console(cluster: &RocketMq<'_>, line: &str) -> anyhow::Result<String> {
    let line = format!("exec deployment/certified-console -- rocketmq {line}");
    kubectl(cluster, &line.split(' ').collect::<Vec<_>>())
}

/// Requests a broker's metrics with nothing but what the PodMonitor tells Prometheus.
fn scrape(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let field = |path: &str| {
        let output = format!("-o=jsonpath={{.spec.podMetricsEndpoints[0].{path}}}");
        kubectl(cluster, &["get", "podmonitor", cluster.name(), &output])
    };
    let (secret, key) = (
        field("tlsConfig.ca.secret.name")?,
        field("tlsConfig.ca.secret.key")?,
    );
    let output = format!("-o=go-template={{{{index .data {key:?} | base64decode}}}}");
    let ca = kubectl(cluster, &["get", "secret", &secret, &output])?;
    let pod = cluster
        .kube
        .get(cluster.namespace(), "pod", "certified-broker-0-0")?
        .unwrap_or_default();
    let ip = pod["status"]["podIP"].as_str().context("no pod address")?;
    let address = std::net::SocketAddr::new(ip.parse()?, 5557);
    let line = format!(
        "-n {} exec -i {TOOLBOX} -- rocketmq health {}://{address}/metrics --tls-ca /dev/stdin --tls-server-name {}",
        cluster.namespace(),
        field("scheme")?,
        field("tlsConfig.serverName")?
    );
    let words: Vec<_> = line.split(' ').collect();
    let said = cluster.kube.try_kubectl(&words, Some(&ca))?;
    ensure!(said.ok, "{said:?}");
    let plain = cluster.try_rocketmq(&["health", &format!("http://{address}/metrics")])?;
    ensure!(plain.err.contains("403"), "{plain:?}");
    Ok(())
}
