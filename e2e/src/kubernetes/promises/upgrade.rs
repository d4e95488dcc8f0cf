//! `helm upgrade` from an earlier operator to this one.
//!
//! **Invariant:** the earlier operator creates a cluster of its own version, and pods are compared from when it has
//! nothing left to do. The chart and the CRDs are those of this tree.

use super::super::cluster::KubeCluster;
use super::super::rocketmq::{CHANGE, RocketMq, is, with_version};
use super::super::{Found, earlier, operator};
use super::replicas::Group;
use super::stage::with_proxy;
use rmq_types::build::VERSION;
use serde_json::{Value, json};

pub(super) fn check(kube: &KubeCluster) -> Found {
    let version = earlier::load(kube)?;
    let created = create_with_earlier_operator(kube, &version);
    // Whatever came of that, the next test needs this operator.
    operator::upgrade(kube, &[])?;
    let (cluster, before) = created?;
    let object = until_kept_by(&cluster, &kube.image_name(), "19")?;
    let after = cluster.pods()?;
    anyhow::ensure!(after == before, "pods were {before:?} and are {after:?}");
    let status = &object["status"];
    anyhow::ensure!(
        status["operatorVersion"] == VERSION
            && status["version"]["current"] == version.as_str()
            && is(&object, "VersionSupported"),
        "{status}"
    );
    Ok(format!("(from {version}; {} pods stayed)", after.len()))
}

/// What [`RocketMq::pods`] returns.
type Pods = Vec<(String, u64, String)>;

fn create_with_earlier_operator<'a>(
    kube: &'a KubeCluster,
    version: &str,
) -> anyhow::Result<(RocketMq<'a>, Pods)> {
    operator::upgrade(kube, &["--set-string", &format!("image.tag={version}")])?;
    // Until then, a pod of the tested operator may still hold the Lease.
    operator::leader(kube)?;
    let spec = with_version(&with_proxy(), version);
    let cluster = Group::up_as(kube, "upgraded", (&spec, "2/2"))?.cluster;
    until_kept_by(&cluster, &format!("{}:{version}", kube.image().0), "18")?;
    let pods = cluster.pods()?;
    Ok((cluster, pods))
}

/// Until an operator of this image leads, and has nothing left to do after an edit that needs no restart.
fn until_kept_by(cluster: &RocketMq<'_>, image: &str, hours: &str) -> anyhow::Result<Value> {
    let leader = operator::leader(cluster.kube)?;
    let pod = cluster.kube.get(operator::NAMESPACE, "pod", &leader)?;
    let has = &pod.unwrap_or_default()["spec"]["containers"][0]["image"];
    anyhow::ensure!(has == image, "{leader} leads with {has}");
    let edit = json!({"spec": {"brokers": {"config": {"fileReservedTime": hours}}}});
    cluster.patch(&edit.to_string())?;
    cluster.until_ready(CHANGE)
}
