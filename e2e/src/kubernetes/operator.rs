//! The operator that all promises share, installed as the README installs it.
//!
//! **Invariant:** one release in one namespace; a run that finds it upgrades it.

use super::api::path_of;
use super::cluster::KubeCluster;
use super::command;
use serde_json::Value;
use std::time::Duration;

/// Release and namespace.
pub(super) const RELEASE: &str = "rocketmq-operator";
pub(super) const NAMESPACE: &str = "rocketmq-e2e-operator";
/// Release of the kinds.
pub(super) const CRDS: &str = "rocketmq-operator-crds";
/// From an edit of the Deployment to its end.
pub(super) const ROLL: Duration = Duration::from_mins(2);

/// Installs or upgrades both charts and waits until the operator works.
pub(super) fn install(cluster: &KubeCluster) -> anyhow::Result<()> {
    cluster.helm(&[
        "upgrade",
        "--install",
        CRDS,
        "charts/operator-crds",
        "--wait",
    ])?;
    upgrade(cluster, &[])
}

/// The shared release with these further options of helm.
pub(super) fn upgrade(cluster: &KubeCluster, options: &[&str]) -> anyhow::Result<()> {
    // All promises wait for it, so it gets more of busy cores than a broker.
    let values = ["--set", "watch.mode=all,resources.requests.cpu=250m"];
    release(cluster, (NAMESPACE, RELEASE), &[&values, options].concat())
}

/// A release of the operator's chart with the tests' image and these options of helm.
pub(super) fn release(
    cluster: &KubeCluster,
    (namespace, name): (&str, &str),
    options: &[&str],
) -> anyhow::Result<()> {
    let (repository, tag) = cluster.image();
    let repository = format!("image.repository={repository}");
    let tag = format!("image.tag={tag}");
    let words = [
        "upgrade",
        "--install",
        name,
        "charts/operator",
        "--namespace",
        namespace,
        "--create-namespace",
        "--set",
        &repository,
        "--set-string",
        &tag,
        // A tag that means another image in every run.
        "--set-string",
        &format!("podAnnotations.run=\"{}\"", std::process::id()),
        "--wait",
        &command::timeout(ROLL),
    ];
    cluster.helm(&[&words, options].concat()).map(|_| ())
}

/// Does something while no pod of the shared operator is there.
pub(super) fn without<T>(
    cluster: &KubeCluster,
    work: impl FnOnce() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let scale =
        |replicas| cluster.kubectl(&["-n", NAMESPACE, "scale", "deployment", RELEASE, replicas]);
    scale("--replicas=0")?;
    let gone = command::until(ROLL, "no operator runs", || {
        let pods = cluster.list(NAMESPACE, "pods", "pod-template-hash")?;
        Ok(pods.is_empty())
    });
    let done = gone.and_then(|()| work());
    scale("--replicas=2")?;
    done
}

/// Waits until a pod that stays holds the Lease, and gives its name.
pub(super) fn leader(cluster: &KubeCluster) -> anyhow::Result<String> {
    let mut holder = String::new();
    command::until(ROLL, "one of the operators leads", || {
        let lease = cluster
            .get(NAMESPACE, "lease", RELEASE)?
            .unwrap_or_default();
        let name = lease["spec"]["holderIdentity"].as_str();
        name.unwrap_or_default().clone_into(&mut holder);
        Ok(pods(cluster)?
            .iter()
            .any(|pod| pod["metadata"]["name"] == holder.as_str()))
    })?;
    Ok(holder)
}

/// Deletes the pod of the operator that leads, without a grace period.
pub(super) fn kill_leader(cluster: &KubeCluster) -> anyhow::Result<()> {
    let pod = format!("pod/{}", leader(cluster)?);
    let words = [
        "-n",
        NAMESPACE,
        "delete",
        &pod,
        "--force",
        "--grace-period=0",
    ];
    cluster.kubectl(&words).map(drop)
}

/// Its pods, without those that are ending.
pub(super) fn pods(cluster: &KubeCluster) -> anyhow::Result<Vec<Value>> {
    let mut pods = cluster.list(NAMESPACE, "pods", "pod-template-hash")?;
    pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    Ok(pods)
}

/// The sum of the lines that begin with `figure` in the metrics of an operator's pod.
pub(super) fn figure(cluster: &KubeCluster, pod: &str, figure: &str) -> anyhow::Result<u64> {
    let pods = path_of(NAMESPACE, "pod")?;
    let metrics = cluster.text(&format!("{pods}/{pod}:5557/proxy/metrics"))?;
    let lines = metrics.lines().filter(|line| line.starts_with(figure));
    let values = lines.filter_map(|line| line.rsplit(' ').next());
    Ok(values.map(str::parse::<u64>).sum::<Result<_, _>>()?)
}
