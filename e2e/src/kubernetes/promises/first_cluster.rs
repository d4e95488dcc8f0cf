//! A first cluster: from `kubectl apply` to messages.
//!
//! **Invariant:** the time counts from the manifest to the condition that a user waits for, and
//! clients use the addresses that the status tells.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::rocketmq::{CHANGE, READY, RocketMq, condition, message};
use super::replicas::Group;
use rmq_types::build::VERSION;
use serde_json::Value;

/// Three NameServers, three controllers and two groups of three brokers.
pub(super) fn whole(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let object = cluster.until_ready(READY)?;
    let status = &object["status"];
    anyhow::ensure!(status["nameServers"]["ready"] == 3, "{status}");
    anyhow::ensure!(status["groups"]["writable"] == 2, "{status}");
    let servers = cluster.name_servers()?;
    anyhow::ensure!(servers.split(';').count() == 3, "{servers}");
    cluster.admin(&["topic", "create", "hello", "--cluster", cluster.name()])?;
    cluster.send_and_count("hello", 20, 20)?;
    // A master that answers the operator late is not counted until the next look.
    crate::poll::until_done(READY, "kubectl get tells of both groups", || {
        columns(cluster)
    })?;
    Ok(format!("(Ready after {:.1} s)", group.ready_after))
}

/// What `kubectl get` prints of it.
fn columns(cluster: &RocketMq<'_>) -> anyhow::Result<()> {
    let table = cluster
        .kube
        .kubectl(&["-n", cluster.namespace(), "get", "rmq"])?;
    for column in ["READY", "GROUPS", "WRITABLE", "VERSION", "STATUS", "AGE"] {
        anyhow::ensure!(table.contains(column), "no column {column}:\n{table}");
    }
    anyhow::ensure!(table.contains("2/2"), "{table}");
    let table = cluster
        .kube
        .kubectl(&["-n", cluster.namespace(), "get", "rmqbg"])?;
    for word in [
        "MASTER",
        "INSYNC",
        "LAG",
        "STEP",
        &cluster.named("broker-0-"),
        &cluster.named("broker-1-"),
    ] {
        anyhow::ensure!(table.contains(word), "no {word}:\n{table}");
    }
    Ok(())
}

/// Nothing but a version.
pub(super) fn minimal(kube: &KubeCluster) -> Found {
    let cluster = RocketMq::prepare(kube, "minimal")?;
    cluster.apply(&format!("{{version: {VERSION}}}"))?;
    let object = cluster.until_ready(READY)?;
    let spec = &object["spec"];
    anyhow::ensure!(spec["nameServer"]["replicas"] == 3, "{spec}");
    anyhow::ensure!(spec["brokers"]["groups"] == 2, "{spec}");
    anyhow::ensure!(spec["brokers"]["storage"]["size"] == "20Gi", "{spec}");
    let phase: &Value = &object["status"]["phase"];
    anyhow::ensure!(phase == "Ready", "the phase is {phase}");
    Ok(String::new())
}

/// The ConfigMap that names its image comes later.
pub(super) fn from_catalog(kube: &KubeCluster) -> Found {
    let cluster = RocketMq::prepare(kube, "catalog")?;
    cluster.apply(
        "{imageCatalogRef: {name: images}, nameServer: {replicas: 1}, \
         brokers: {groups: 1, replicasPerGroup: 0, storage: {size: 1Gi}}}",
    )?;
    cluster.until(CHANGE, "the status names the ConfigMap", |object| {
        condition(object, "Ready") == ("False", "InvalidSpec")
            && message(object, "Ready").contains("ConfigMap images")
    })?;
    anyhow::ensure!(cluster.pods()?.is_empty(), "an image was guessed");
    kube.apply(&format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: images, namespace: {}}}\n\
         data: {{\"{VERSION}\": \"{}\"}}\n",
        cluster.namespace(),
        kube.image_name()
    ))?;
    cluster.until_ready(READY)?;
    Ok(String::new())
}

/// A cluster whose NameServers are those of another one, and which `kubectl scale` makes larger.
pub(super) fn with_foreign_name_servers(kube: &KubeCluster) -> Found {
    let spec = |prefix: &str, name_server: &str| {
        format!(
            "{{nameServer: {{{name_server}}}, \
             brokers: {{namePrefix: {prefix}, groups: 1, replicasPerGroup: 0, storage: {{size: 1Gi}}}}}}"
        )
    };
    let (host, _) = RocketMq::up(kube, "host", &spec("host", "replicas: 1"))?;
    let foreign = format!("externalRef: ['{}']", host.name_servers()?);
    let (guest, _) = RocketMq::up(kube, "guest", &spec("guest", &foreign))?;
    kube.kubectl(&[
        "-n",
        guest.namespace(),
        "scale",
        "rmq/guest",
        "--replicas=2",
    ])?;
    guest.until(CHANGE, "two groups take sends", |object| {
        object["status"]["groups"]["writable"] == 2
    })?;
    let pods = guest.pods()?;
    anyhow::ensure!(
        !pods.iter().any(|pod| pod.0.contains("namesrv")),
        "{pods:?}"
    );
    host.admin(&["topic", "create", "t", "--cluster", "guest"])?;
    host.send_and_count("t", 10, 10)?;
    // The host's own pods use TLS, which the guest's brokers lack.
    kube.plugin(
        host.namespace(),
        &["admin", "host", "--", "send", "t", "hello"],
    )?;
    Ok(String::new())
}
