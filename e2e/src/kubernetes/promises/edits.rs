//! Edits of a running cluster: what takes effect at once, what by a roll, what is refused, and what
//! stops, for a while or for good.
//!
//! **Invariant:** a live key changes no pod; a roll that meets a broken pod touches no second one.

use super::super::command::until;
use super::super::rocketmq::{CHANGE, condition, is};
use super::super::{Found, NotHere};
use super::replicas::Group;
use std::time::{Duration, Instant};

/// What the design promises of a live key.
const LIVE: Duration = Duration::from_secs(10);
/// What the design promises of a pod that cannot run.
pub(super) const TOLD: Duration = Duration::from_secs(30);

/// A key that brokers take while they run, then one that they read when they start.
pub(super) fn configuration(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let before = cluster.pods()?;
    let started = Instant::now();
    cluster.patch(r#"{"spec":{"brokers":{"config":{"fileReservedTime":"17"}}}}"#)?;
    cluster.until(LIVE, "the live key is applied", |object| {
        is(object, "ConfigApplied")
    })?;
    let live = started.elapsed().as_secs_f64();
    anyhow::ensure!(cluster.pods()? == before, "a live key changed pods");
    cluster.patch(r#"{"spec":{"brokers":{"config":{"serverSelectorThreads":"2"}}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let after = cluster.pods()?;
    let brokers = |pods: &[(String, u64, String)]| -> Vec<String> {
        let brokers = pods.iter().filter(|pod| pod.0.contains("broker"));
        brokers.map(|pod| pod.2.clone()).collect()
    };
    let (old, new) = (brokers(&before), brokers(&after));
    anyhow::ensure!(
        new.len() == 2 && !new.iter().any(|uid| old.contains(uid)),
        "{after:?}"
    );
    Ok(format!("(live key after {live:.1} s)"))
}

/// The one image that nodes have plays the added containers: the sidecar is a NameServer of nobody.
pub(super) fn additions(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    cluster.patch(
        r#"{"spec":{"configFiles":{"broker.conf":"deleteWhen = 03"},"brokers":{"podTemplate":{
            "securityContext":{"supplementalGroups":[3000]},
            "volumes":[{"name":"own","mountPath":"/own","readOnly":false,"emptyDirSize":"8Mi"}],
            "initContainers":[{"name":"first","args":["--version"]}],
            "sidecars":[{"name":"beside","args":
                ["namesrv","--data=/own","--listen=127.0.0.1:0","--http=127.0.0.1:0"]}]}}}}"#,
    )?;
    cluster.until_ready(CHANGE)?;
    let name = cluster.named("broker-0-0");
    let pod = (cluster.namespace(), "pod", name.as_str());
    kube.until_object(pod, CHANGE, "one has ended, the other runs", |pod| {
        let added = &pod["status"]["initContainerStatuses"];
        added[0]["state"]["terminated"]["exitCode"] == 0 && added[1]["ready"] == true
    })?;
    let namespace = cluster.namespace();
    let files = kube.text(&format!("/api/v1/namespaces/{namespace}/configmaps"))?;
    anyhow::ensure!(files.contains("deleteWhen=03"), "{files}");
    Ok(String::new())
}

/// An image that is not there: the first pod stops, the roll stops, the second is left alone.
pub(super) fn broken_image(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let before = cluster.pods()?;
    let (repository, tag) = kube.image();
    let patch = |tag: &str| {
        format!(
            r#"{{"spec":{{"image":{{"repository":"{repository}","tag":"{tag}","pullPolicy":"Never"}}}}}}"#
        )
    };
    cluster.patch(&patch("not-there"))?;
    let started = Instant::now();
    cluster.until(
        TOLD,
        "the status names a pod whose image is missing",
        |object| {
            condition(object, "Degraded") == ("True", "ImagePullFailed")
                && object["status"]["rollout"]["waitingOn"]["pod"].is_string()
        },
    )?;
    let seconds = started.elapsed().as_secs_f64();
    let changed =
        |now: &[(String, u64, String)]| before.iter().filter(|pod| !now.contains(pod)).count();
    anyhow::ensure!(changed(&cluster.pods()?) <= 1, "{:?}", cluster.pods()?);
    cluster.patch(&patch(tag))?;
    cluster.until_ready(CHANGE)?;
    Ok(format!("(told after {seconds:.1} s)"))
}

/// A disk grows in place.
pub(super) fn disk(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let classes = kube
        .text("/apis/storage.k8s.io/v1/storageclasses")?
        .replace(' ', "");
    anyhow::ensure!(
        classes.contains(r#""allowVolumeExpansion":true"#),
        NotHere("no class of volumes lets them grow")
    );
    let before = cluster.pods()?;
    cluster.patch(r#"{"spec":{"brokers":{"storage":{"size":"2Gi"}}}}"#)?;
    let name = format!("data-{}", cluster.named("broker-0-0"));
    let claim = (cluster.namespace(), "pvc", name.as_str());
    kube.until_object(claim, CHANGE, "the claim has grown", |claim| {
        claim["status"]["capacity"]["storage"] == "2Gi"
    })?;
    cluster.until_ready(CHANGE)?;
    anyhow::ensure!(cluster.pods()? == before, "growing a disk changed pods");
    Ok(String::new())
}

/// Nothing is written while the cluster is paused, and all of it after.
pub(super) fn pause(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let name = &*cluster.named("namesrv");
    cluster.patch(r#"{"spec":{"operation":{"paused":true}}}"#)?;
    cluster.until(CHANGE, "the status says so", |object| is(object, "Paused"))?;
    let words = ["-n", cluster.namespace(), "delete", "service", name];
    kube.kubectl(&words)?;
    // A status that speaks of the newer generation shows that the operator has looked since.
    cluster.patch(r#"{"spec":{"nameServer":{"replicas":2}}}"#)?;
    cluster.until(CHANGE, "the edit was seen", |_| true)?;
    let service = kube.get(cluster.namespace(), "service", name)?;
    anyhow::ensure!(service.is_none(), "a Service was made while paused");
    cluster.patch(r#"{"spec":{"operation":{"paused":false}}}"#)?;
    let place = (cluster.namespace(), "service", name);
    kube.until_object(place, CHANGE, "the Service is there again", |_| true)?;
    cluster.until_ready(CHANGE)?;
    Ok(String::new())
}

/// Every pod stops, and starts again over the same disks.
pub(super) fn hibernated(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let topic = &cluster.new_topic()?;
    cluster.send_and_count(topic, 10, 10)?;
    cluster.patch(r#"{"spec":{"operation":{"hibernated":true}}}"#)?;
    cluster.until(CHANGE, "the status says so", |object| {
        is(object, "Hibernated")
    })?;
    until(CHANGE, "no pod runs", || Ok(cluster.pods()?.is_empty()))?;
    cluster.patch(r#"{"spec":{"operation":{"hibernated":false}}}"#)?;
    let started = Instant::now();
    cluster.until_ready(CHANGE)?;
    let seconds = started.elapsed().as_secs_f64();
    group.until_in_sync("2/2")?;
    cluster.send_and_count(topic, 5, 15)?;
    Ok(format!("(Ready again after {seconds:.1} s)"))
}
