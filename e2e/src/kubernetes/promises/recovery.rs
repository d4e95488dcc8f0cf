//! Clusters whose objects are lost or restored, while their volumes stay.
//!
//! **Invariant:** the cluster comes to rest by itself, with every message.

use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, is};
use super::super::{Found, operator};
use super::drivers::{spec, until_complete};
use super::replicas::{Group, SINGLE, kill};
use super::storage::uids;
use anyhow::Context as _;
use serde_json::{Value, json};

/// The cluster is deleted and applied again while only the temporary member has the log.
pub(super) fn applied_again(kube: &KubeCluster) -> Found {
    let before = spec("standard").replace("0, storage: {", "0, storage: {retainPolicy: Delete, ");
    let after = before.replace("Delete, size: 1Gi", "Delete, size: 512Mi");
    let group = Group::up_as(kube, "again", (&before, SINGLE))?;
    let cluster = &group.cluster;
    let namespace = cluster.namespace();
    let topic = cluster.new_topic()?;
    cluster.send_and_count(&topic, 5, 5)?;
    // The finalizer holds the move at the point where the old claim is given up.
    let claim = "data-again-broker-0-0";
    let set_finalizers = |finalizers: Value| {
        let patch = json!({"metadata": {"finalizers": finalizers}}).to_string();
        kube.kubectl(&[
            "-n",
            namespace,
            "patch",
            "pvc",
            claim,
            "--type=merge",
            "-p",
            &patch,
        ])
    };
    set_finalizers(json!(["kubernetes.io/pvc-protection", "e2e.test/hold"]))?;
    cluster.apply(&after)?;
    kube.until_object(
        (namespace, "pvc", claim),
        CHANGE,
        "the old claim is deleted",
        |claim| claim["metadata"]["deletionTimestamp"].is_string(),
    )?;
    let temporary = kube.get(namespace, "pod", "again-broker-0-1")?;
    let temporary = temporary.context("there is no temporary member")?;
    cluster.delete()?;
    set_finalizers(Value::Null)?;
    // The scheduler's worst choice for the empty member is the only node on which the log's volume works.
    cluster.apply(&preferring(&after, &temporary["spec"]["nodeName"]))?;
    until_complete(cluster)?;
    cluster.send_and_count(&topic, 5, 10)?;
    until(CHANGE, "the temporary member's claim is gone", || {
        Ok(uids(cluster)?.len() == 1)
    })?;
    Ok(String::new())
}

/// The same manifest, with brokers that run on `node` if they can.
fn preferring(spec: &str, node: &Value) -> String {
    let rule = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let term = json!({"weight": 100, "preference": {"matchFields": [rule]}});
    let affinity = json!({"preferredDuringSchedulingIgnoredDuringExecution": [term]});
    let template = json!({"affinity": {"nodeAffinity": affinity}});
    spec.replace(
        "brokers: {",
        &format!("brokers: {{podTemplate: {template}, "),
    )
}

/// As after a restore by Velero: the Services have new addresses, and the pods start with the old ones.
pub(super) fn new_addresses(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let kube = cluster.kube;
    let namespace = cluster.namespace();
    let topic = cluster.new_topic()?;
    cluster.send_and_count(&topic, 5, 5)?;
    let members = ["broker-0-0", "broker-0-1"].map(|member| cluster.named(member));
    let restored = operator::without(kube, || {
        for member in &members {
            let mut service = kube
                .get(namespace, "service", member)?
                .context("no Service")?;
            service["spec"]["clusterIP"].take();
            service["spec"]["clusterIPs"].take();
            service["metadata"]["resourceVersion"].take();
            service["metadata"]["uid"].take();
            kube.kubectl(&["-n", namespace, "delete", "service", member])?;
            kube.write(
                "POST",
                &path_of(namespace, "service")?,
                &service.to_string(),
            )?;
            kill(kube, namespace, member)?;
        }
        let started = members.iter().map(|member| {
            kube.until_object(
                (namespace, "pod", member),
                CHANGE,
                "it has started again",
                |pod| {
                    pod["status"]["phase"] == "Running"
                        && pod["metadata"]["deletionTimestamp"].is_null()
                },
            )
        });
        started.collect::<anyhow::Result<Vec<_>>>()
    })?;
    for (member, old) in members.iter().zip(restored) {
        kube.until_object(
            (namespace, "pod", member),
            CHANGE,
            "the operator has restarted it",
            |pod| pod["metadata"]["uid"] != old["metadata"]["uid"] && is(pod, "Ready"),
        )?;
    }
    cluster.until_ready(CHANGE)?;
    group.until_in_sync("2/2")?;
    cluster.send_and_count(&topic, 5, 10)?;
    Ok(String::new())
}
