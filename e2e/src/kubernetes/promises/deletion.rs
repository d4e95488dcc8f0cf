//! Deleting a cluster.
//!
//! **Invariant:** a protected cluster stays until its name is said; disks follow their policy; and
//! nothing else is left behind.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, RocketMq};
use std::time::Duration;

const GRACE: Duration = Duration::from_secs(30);

pub(super) fn check(kube: &KubeCluster) -> Found {
    for (policy, kept) in [("Retain", true), ("Delete", false)] {
        let name = if kept { "kept" } else { "wiped" };
        let spec = format!(
            "{{nameServer: {{replicas: 1}}, deletionPolicy: {{protect: true, pvc: \
             {policy}}}, brokers: {{groups: 1, replicasPerGroup: 0, storage: {{size: 1Gi, \
             retainPolicy: {policy}}}, terminationGracePeriod: 5s}}}}"
        );
        let (cluster, _) = RocketMq::up(kube, name, &spec)?;
        let object = format!("rmq/{name}");
        let namespace = cluster.namespace();
        let before = cluster.pods()?;
        let delete = ["-n", namespace, "delete", &object, "--wait=false"];
        let word = format!("rocketmq.rs/allow-deletion={name}");
        let said = kube.try_kubectl(&delete, None)?;
        anyhow::ensure!(!said.ok && said.err.contains(&word), "{said:?}");
        anyhow::ensure!(cluster.pods()? == before, "a protected cluster lost pods");
        kube.kubectl(&["-n", namespace, "annotate", &object, &word])?;
        kube.kubectl(&delete)?;
        let labels = format!("rocketmq.rs/cluster={name}");
        let kinds = "rmqbg,statefulsets,deployments,services,configmaps,serviceaccounts,pods,pdb,networkpolicies";
        until(CHANGE, "everything is gone", || {
            Ok(kube.get(namespace, "rmq", name)?.is_none()
                && cluster.pods()?.is_empty()
                && kube.list(namespace, kinds, &labels)?.is_empty())
        })?;
        until(GRACE, "the disk follows its policy", || {
            let claims = kube.kubectl(&["-n", namespace, "get", "pvc", "-o", "name"])?;
            Ok(claims.contains("data-") == kept)
        })?;
    }
    with_namespace(kube)
}

/// Protection does not keep a namespace from being deleted.
fn with_namespace(kube: &KubeCluster) -> Found {
    let cluster = RocketMq::prepare(kube, "doomed")?;
    cluster.apply("{operation: {hibernated: true}}")?;
    cluster.until(CHANGE, "the finalizer is set", |object| {
        object["metadata"]["finalizers"].is_array()
    })?;
    let namespace = cluster.namespace().to_owned();
    drop(cluster);
    until(CHANGE, "the cluster goes with its namespace", || {
        Ok(kube.get(&namespace, "rmq", "doomed")?.is_none())
    })?;
    Ok(String::new())
}
