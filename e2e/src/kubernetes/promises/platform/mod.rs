//! What clouds and their add-ons ask of a cluster: IP families, listeners, zones, user ids, GitOps, Prometheus.
//!
//! **Invariant:** every test here passes on an IPv4 and on an IPv6-only cluster (`E2E_IP_FAMILY=ipv6`).

pub(super) mod gitops;
pub(super) mod monitoring;
pub(super) mod network;
mod prometheus;
pub(super) mod traefik;
pub(super) mod user_ids;
pub(super) mod zones;

use crate::client::Caller;
use crate::kubernetes::cluster::KubeCluster;
use crate::kubernetes::rocketmq::{READY, RocketMq, SPREAD};
use crate::process::Process;
use rmq_protocol::remoting;
use serde_json::{Value, json};
use std::process::Command;

/// A server that runs beside a test.
struct Background {
    _process: Process,
    _folder: tempfile::TempDir,
}

impl Background {
    /// Starts it, and waits until it prints `ready`.
    fn start(command: Command, ready: &str) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let name = command.get_program().display().to_string();
        let mut process = Process::start(&name, command, &folder.path().join("log"))?.disposable();
        process.wait_for_line(READY, ready, |line| line.contains(ready).then_some(()))?;
        Ok(Self {
            _process: process,
            _folder: folder,
        })
    }
}

/// Sends a request that `rocketmq admin` has no command for, through a port forward.
pub(super) fn call_broker(
    cluster: &RocketMq<'_>,
    pod: &str,
    request: remoting::Command,
) -> anyhow::Result<remoting::Command> {
    let port = crate::ports::free()?;
    let words = [
        "-n",
        cluster.namespace(),
        "port-forward",
        pod,
        &format!("{port}:10911"),
    ];
    let _forward = Background::start(cluster.kube.kubectl_command(&words), "Forwarding from")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let response = runtime.block_on(async {
        Caller::new(SPREAD)
            .call(&format!("127.0.0.1:{port}"), request)
            .await
    })?;
    Ok(response)
}

/// Defines the optional kinds, without their schemas and controllers. The operator notices within a minute.
pub(super) fn define_optional_kinds(kube: &KubeCluster) -> anyhow::Result<()> {
    kube.own()?;
    for (group, kind) in [
        ("monitoring.coreos.com", "PodMonitor"),
        ("monitoring.coreos.com", "PrometheusRule"),
        ("gateway.networking.k8s.io", "GRPCRoute"),
    ] {
        let plural = format!("{}s", kind.to_lowercase());
        let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {
                "name": format!("{plural}.{group}"),
                "annotations": {"api-approved.kubernetes.io": "unapproved, for tests"},
            },
            "spec": {
                "group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
            },
        });
        kube.apply(&definition.to_string())?;
    }
    Ok(())
}

/// The cluster's objects of a kind.
fn owned(cluster: &RocketMq<'_>, kind: &str) -> anyhow::Result<Vec<Value>> {
    cluster
        .kube
        .list(cluster.namespace(), kind, "rocketmq.rs/cluster")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
