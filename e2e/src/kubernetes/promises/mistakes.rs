//! Slips in commands and manifests.
//!
//! **Invariant:** what cannot work is refused at once or stops at one pod, and what is unambiguous is accepted.

use super::super::Found;
use super::super::rocketmq::{CHANGE, condition, is};
use super::replicas::Group;
use anyhow::Context as _;

pub(super) fn impossible_targets(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    for (line, expected) in [
        (
            "switchover --group broker-0 --to nosuch",
            "cannot be the target",
        ),
        ("restart --pod nosuch", "cannot be the target"),
        ("restart --group 7", "has no group 7"),
        (
            "reset-offsets --consumer-group g --topic nosuch --to first",
            "no broker has",
        ),
    ] {
        let words: Vec<&str> = line
            .split(' ')
            .chain([cluster.name(), "--timeout=1m"])
            .collect();
        let refusal = cluster.kube.plugin(cluster.namespace(), &words).err();
        let refusal = format!(
            "{:#}",
            refusal.with_context(|| format!("{line} succeeded"))?
        );
        anyhow::ensure!(refusal.contains(expected), "{refusal}");
    }
    let verified = cluster.admin(&["verify", "--group", "0"])?;
    anyhow::ensure!(verified.contains("broker-0"), "{verified}");
    Ok(String::new())
}

pub(super) fn unquoted_config(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    cluster.patch(r#"{"spec":{"brokers":{"config":{"fileReservedTime":19,"autoCreateSubscriptionGroup":true}}}}"#)?;
    cluster.until_ready(CHANGE)?;
    let files = cluster
        .kube
        .get(cluster.namespace(), "configmap", &cluster.named("broker-0"))?;
    let files = files.context("no ConfigMap")?["data"].to_string();
    for line in ["fileReservedTime=19", "autoCreateSubscriptionGroup=true"] {
        anyhow::ensure!(files.contains(line), "{files}");
    }
    Ok(String::new())
}

/// The cluster has controllers and one NameServer.
pub(super) fn missing_image(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    // Earlier tests on this cluster add NameServers.
    cluster.patch(r#"{"spec":{"nameServer":{"replicas":1}}}"#)?;
    cluster.until_ready(CHANGE)?;
    crate::until(CHANGE, "the other NameServers are gone", || {
        let pods = cluster.pods()?;
        Ok(pods
            .iter()
            .filter(|(name, ..)| name.contains("-namesrv-"))
            .count()
            == 1)
    })?;
    let mut replaced = cluster.pods()?;
    cluster.patch(r#"{"spec":{"image":{"tag":"not-there","pullPolicy":"Never"}}}"#)?;
    cluster.until(
        CHANGE,
        "the roll halts and the cluster is not Available",
        |object| {
            object["status"]["phase"] == "Halted"
                && condition(object, "Available") == ("False", "NoNameServer")
        },
    )?;
    let now = cluster.pods()?;
    replaced.retain(|pod| !now.contains(pod));
    anyhow::ensure!(replaced.len() == 1, "{replaced:?}");
    let returned = returns_with_the_working_image(group);
    cluster.patch(r#"{"spec":{"image":null}}"#)?;
    returned
}

/// A controller is lost while the rollout has halted. A broker would not become ready without the NameServer.
fn returns_with_the_working_image(group: &Group<'_>) -> Found {
    let cluster = &group.cluster;
    let kube = cluster.kube;
    let name = cluster.named("controller-0");
    let place = (cluster.namespace(), "pod", name.as_str());
    let before = kube.until_object(place, CHANGE, "it is ready", |pod| is(pod, "Ready"))?;
    super::replicas::kill(kube, cluster.namespace(), &name)?;
    kube.until_object(place, CHANGE, "it is back with its image", |pod| {
        pod["metadata"]["uid"] != before["metadata"]["uid"]
            && pod["spec"]["containers"][0]["image"] == before["spec"]["containers"][0]["image"]
            && is(pod, "Ready")
    })?;
    Ok(String::new())
}
