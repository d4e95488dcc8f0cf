//! Moves to another class, a smaller size and another node, under the official Java client.
//!
//! **Invariant:** a volume counts as a whole copy from when its member is first in sync until its claim is gone.

use super::super::cluster::KubeCluster;
use super::super::container::Container;
use super::super::minio::Minio;
use super::super::rocketmq::{CHANGE, RocketMq, is, message};
use super::super::{Found, operator};
use super::history;
use super::platform::zones::with_zones;
use super::replicas::{Group, SINGLE, SPEC, light};
use super::under_load::{observe, opened};
use crate::poll::until_every;
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub(super) const SECOND_CLASS: &str = "second";
const MINUTE: Duration = Duration::from_mins(1);

pub(super) fn add_class(kube: &KubeCluster) -> anyhow::Result<()> {
    kube.own()?;
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": SECOND_CLASS},
        "provisioner": "node-agent.test/local", "volumeBindingMode": "WaitForFirstConsumer",
    });
    // Another test may create it at the same moment.
    kube.apply(&class.to_string())
        .or_else(|_| kube.apply(&class.to_string()))
}

/// A pair with retained history, after two edits that are refused.
pub(super) fn class(kube: &KubeCluster) -> Found {
    const PORT: u16 = 31611;
    add_class(kube)?;
    let (minio, cluster) = (Minio::start(kube)?, RocketMq::prepare(kube, "class")?);
    let spec = history::spec(&minio.offer_to(cluster.namespace())?, 1, PORT);
    let spec = spec.replacen('{', "{controller: {replicas: 1}, ", 1);
    let group = Group::up_in(cluster, "class", (&spec, "2/2"))?;
    let cluster = &group.cluster;
    let sent = history::fill(cluster)?;
    refused(
        cluster,
        &json!({"storage": {"class": "absent"}}),
        "absent does not exist",
    )?;
    ensure_planned(cluster, ("size", "2Mi"), "its log does not fit")?;
    for pod in ["class-broker-0-0", "class-broker-0-1"] {
        history::expire(&Container::of(kube, cluster.namespace(), pod)?)?;
    }
    ensure_planned(cluster, ("class", SECOND_CLASS), "copies: 3, each of ")?;
    let old = claims(cluster, "broker")?;
    let found = unnoticed(&group, &json!({"storage": {"class": SECOND_CLASS}}))?;
    ensure_all(cluster, "broker", "/spec/storageClassName", SECOND_CLASS)?;
    for claim in &old {
        let name = claim["spec"]["volumeName"].as_str().context("no volume")?;
        let policy = kube.kubectl(&[
            "get",
            "pv",
            name,
            "-o=jsonpath={.spec.persistentVolumeReclaimPolicy}",
        ])?;
        ensure!(policy.trim() == "Retain", "{name} has the policy {policy}");
        kube.kubectl(&[
            "patch",
            "pv",
            name,
            "-p",
            r#"{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}"#,
        ])?;
    }
    history::read_from_bucket(&group, PORT, &sent)?;
    Ok(found)
}

/// A broker without replicas finds no node, and then another one with half the volume.
pub(super) fn node(kube: &KubeCluster) -> Found {
    kube.own()?;
    let spec = light()
        .replace("replicasPerGroup: 1", "replicasPerGroup: 0")
        .replace(", terminationGracePeriod: 10s", "");
    let group = Group::up_as(kube, "pool", (&opened(&spec, 31621), SINGLE))?;
    let cluster = &group.cluster;
    refused(
        cluster,
        &json!({"podTemplate": {"nodeSelector": {"pool": "absent"}}}),
        "member 1 cannot run",
    )?;
    let node = || anyhow::Ok(group.until_in_sync(SINGLE)?["members"][0]["node"].take());
    let old = node()?;
    let rule = json!({"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [old]});
    let nodes = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}});
    let edit = json!({"podTemplate": {"affinity": {"nodeAffinity": nodes}}, "storage": {"retainPolicy": "Delete"}});
    let placed = unnoticed(&group, &edit)?;
    ensure!(node()? != old, "the broker is still on {old}");
    let halved = unnoticed(&group, &json!({"storage": {"size": "512Mi"}}))?;
    ensure_all(cluster, "broker", "/status/capacity/storage", "512Mi")?;
    Ok(format!("{placed} {halved}"))
}

/// Three members in three zones, so the temporary one shares a zone.
pub(super) fn zones(kube: &KubeCluster) -> Found {
    add_class(kube)?;
    let spec = light().replace(
        "replicasPerGroup: 1",
        "replicasPerGroup: 2, placement: {antiAffinity: Preferred}",
    );
    with_zones(&Group::up_as(kube, "zonal", (&spec, "3/3"))?, |group| {
        let cluster = &group.cluster;
        let brokers = || {
            cluster.kube.list(
                cluster.namespace(),
                "pods",
                "app.kubernetes.io/component=broker",
            )
        };
        let zone_count = || {
            let pods = brokers()?;
            let nodes: BTreeSet<_> = pods
                .iter()
                .map(|pod| pod["spec"]["nodeName"].as_str())
                .collect();
            anyhow::Ok(nodes.len())
        };
        ensure!(
            zone_count()? == 3,
            "the members begin in fewer than three zones"
        );
        let edit = json!({"storage": {"class": SECOND_CLASS, "retainPolicy": "Delete"}});
        let mut ready_pods = BTreeSet::new();
        watch(group, &edit, |_| {
            let pods = brokers()?;
            let ready = pods.iter().filter(|pod| is(pod, "Ready"));
            ready_pods.extend(ready.map(|pod| pod["metadata"]["uid"].to_string()));
            Ok(())
        })?;
        ensure!(zone_count()? == 3, "the move has lost a zone");
        // Three old members, the temporary one and three new ones.
        ensure!(
            ready_pods.len() <= 7,
            "the move restarted a pod: {ready_pods:?}"
        );
        Ok(String::new())
    })
}

/// `replace` of a healthy master copies first, and leaves the other member its volume.
pub(super) fn replace(kube: &KubeCluster) -> Found {
    kube.own()?;
    let spec = light().replace(", terminationGracePeriod: 10s", "");
    let group = Group::up_as(kube, "renew", (&opened(&spec, 31681), "2/2"))?;
    let (cluster, namespace) = (&group.cluster, group.cluster.namespace());
    let (old, pod) = (uids(cluster)?, group.master()?);
    let operation = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Operation", "metadata": {"name": "replace", "namespace": namespace},
        "spec": {"cluster": "renew", "type": "ReplaceReplica", "pod": pod},
    });
    let (_, said) = observe(&group, || {
        kube.apply(&operation.to_string())?;
        follow(&group, (&old, 1), |_| Ok(()))
    })?;
    said.ensure_no_failure()?;
    super::operations::ended(cluster, "replace")?;
    let claim = json!(format!("data-{pod}")).to_string();
    ensure!(
        uids(cluster)?.get(&claim) != old.get(&claim),
        "{pod} has kept its volume"
    );
    Ok(format!("({said})"))
}

/// The operator, the new member and the master are killed during each copy of one move, and in the other phases of a
/// second move. One move would not do, because a failover can take the place of its switchover.
pub(super) fn kills(kube: &KubeCluster) -> Found {
    const PHASES: [&str; 3] = [" is starting", " was master", " is leaving"];
    add_class(kube)?;
    let group = Group::up_as(kube, "kills", (&opened(&light(), 31631), "2/2"))?;
    let cluster = &group.cluster;
    // At the lowest rate, this much takes 20 s to copy.
    cluster.admin(&[
        "send",
        &cluster.new_topic()?,
        &"x".repeat(100_000),
        "--count",
        "100",
    ])?;
    let edit = json!({"storage": {"size": "512Mi", "retainPolicy": "Delete"}, "config": {"haCopyBytesPerSecond": "524288"}});
    let (mut copies, mut phases) = (BTreeSet::new(), BTreeSet::new());
    let (_, said) = observe(&group, || {
        watch(&group, &edit, |reason| {
            let copying = reason
                .split_once(" has copied ")
                .and_then(|it| it.0.rsplit(' ').next());
            if let Some(pod) = copying.filter(|pod| copies.insert((*pod).to_owned())) {
                Container::of(kube, cluster.namespace(), pod)?.kill()?;
                kill_master_and_operator(&group)?;
            }
            Ok(())
        })?;
        ensure_all(cluster, "broker", "/status/capacity/storage", "512Mi")?;
        let edit = json!({"storage": {"class": SECOND_CLASS}, "config": null});
        watch(&group, &edit, |reason| {
            let phase = PHASES.into_iter().find(|it| reason.contains(it));
            if phase.is_some_and(|it| phases.insert(it)) {
                kill_master_and_operator(&group)?;
                // The temporary member has no process yet as it starts, and none any more as it leaves.
                let temporary = Container::of(kube, cluster.namespace(), "kills-broker-0-2");
                drop(temporary.and_then(|it| it.kill()));
            }
            Ok(())
        })
    })?;
    ensure!(copies.len() == 3, "only {copies:?} reported progress");
    ensure!(phases.len() == PHASES.len(), "only {phases:?} were seen");
    ensure_all(cluster, "broker", "/spec/storageClassName", SECOND_CLASS)?;
    Ok(format!("({said})"))
}

fn kill_master_and_operator(group: &Group<'_>) -> anyhow::Result<()> {
    let cluster = &group.cluster;
    Container::of(cluster.kube, cluster.namespace(), &group.master()?)?.kill()?;
    operator::kill_leader(cluster.kube)
}

/// The volumes of controllers and NameServers grow, and then move with what they hold.
pub(super) fn servers(kube: &KubeCluster) -> Found {
    add_class(kube)?;
    let spec = SPEC.replace(
        "nameServer: {replicas: 1}",
        "nameServer: {replicas: 2, storage: {size: 1Gi}}",
    );
    let group = Group::up_as(kube, "servers", (&spec, "2/2"))?;
    let cluster = &group.cluster;
    cluster.admin(&["topic", "create", "ledger", "--ordered"])?;
    let (pods, before) = (cluster.pods()?, group.until_in_sync("2/2")?);
    for (field, value, pointer) in [
        ("size", "3Gi", "/status/capacity/storage"),
        ("class", SECOND_CLASS, "/spec/storageClassName"),
    ] {
        ensure!(cluster.pods()? == pods, "growing volumes changed pods");
        let edit = json!({"storage": {field: value}});
        cluster.patch(&json!({"spec": {"controller": edit, "nameServer": edit}}).to_string())?;
        cluster.until(2 * CHANGE, "the change is complete", |it| is(it, "Stable"))?;
        ensure_all(cluster, "controller", pointer, value)?;
        ensure_all(cluster, "namesrv", pointer, value)?;
    }
    for pod in ["servers-namesrv-0", "servers-namesrv-1"] {
        let server = Container::of(kube, cluster.namespace(), pod)?;
        server
            .in_folder("/var/lib/rocketmq", "grep -r ledger .")
            .context("a KV entry is lost")?;
    }
    let after = group.until_in_sync("2/2")?;
    ensure!(
        ["epoch", "rebuiltAt"]
            .iter()
            .all(|key| after[key] == before[key]),
        "{after}"
    );
    group.switch_over(&[])?;
    Ok(String::new())
}

fn claims(cluster: &RocketMq<'_>, component: &str) -> anyhow::Result<Vec<Value>> {
    cluster.kube.list(
        cluster.namespace(),
        "pvc",
        &format!("app.kubernetes.io/component={component}"),
    )
}

/// The UIDs of the brokers' claims, by their names in JSON.
pub(super) fn uids(cluster: &RocketMq<'_>) -> anyhow::Result<BTreeMap<String, Value>> {
    let all = claims(cluster, "broker")?.into_iter();
    Ok(all
        .map(|mut it| {
            (
                it["metadata"]["name"].to_string(),
                it["metadata"]["uid"].take(),
            )
        })
        .collect())
}

pub(super) fn ensure_all(
    cluster: &RocketMq<'_>,
    component: &str,
    pointer: &str,
    value: &str,
) -> anyhow::Result<()> {
    let all = claims(cluster, component)?;
    let found: BTreeSet<_> = all.iter().map(|it| it.pointer(pointer)?.as_str()).collect();
    ensure!(
        found == BTreeSet::from([Some(value)]),
        "{pointer} of the {component} claims is {found:?}"
    );
    Ok(())
}

fn ensure_planned(
    cluster: &RocketMq<'_>,
    (field, value): (&str, &str),
    words: &str,
) -> anyhow::Result<()> {
    let mut spec = cluster.object()?["spec"].take();
    spec["brokers"]["storage"][field] = value.into();
    let manifest = json!({"apiVersion": "rocketmq.rs/v1alpha1", "kind": "RocketMQCluster", "metadata": {"name": cluster.name()}, "spec": spec});
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, manifest.to_string())?;
    let plan = cluster.kube.plugin(
        cluster.namespace(),
        &["plan", "-f", &file.path().display().to_string()],
    )?;
    ensure!(plan.contains(words), "{plan}");
    Ok(())
}

/// The status names the obstacle within a minute, and a revert leaves the same pods and volumes.
fn refused(cluster: &RocketMq<'_>, edit: &Value, words: &str) -> anyhow::Result<()> {
    let (spec, before) = (
        cluster.object()?["spec"].take(),
        (cluster.pods()?, uids(cluster)?),
    );
    cluster.patch(&json!({"spec": {"brokers": edit}}).to_string())?;
    cluster.until(MINUTE, words, |it| {
        is(it, "Available") && message(it, "StorageReady").contains(words)
    })?;
    cluster.replace_spec(&spec)?;
    cluster.until(CHANGE, "the revert is complete", |it| is(it, "Stable"))?;
    let after = (cluster.pods()?, uids(cluster)?);
    ensure!(after == before, "{before:?} became {after:?}");
    Ok(())
}

fn unnoticed(group: &Group<'_>, edit: &Value) -> Found {
    let cluster = &group.cluster;
    let earlier = warnings(cluster)?;
    let (_, said) = observe(group, || {
        watch(group, edit, |_| {
            let object = cluster.object()?;
            let is_degraded = is(&object, "Degraded") || object["status"]["phase"] == "Degraded";
            ensure!(!is_degraded, "{}", object["status"]);
            Ok(())
        })
    })?;
    said.ensure_no_failure()?;
    let new = &warnings(cluster)? - &earlier;
    ensure!(new.is_empty(), "a healthy move warned: {new:?}");
    Ok(format!("({said})"))
}

/// The warning events of the cluster and its groups.
fn warnings(cluster: &RocketMq<'_>) -> anyhow::Result<BTreeSet<String>> {
    let listed = cluster.kube.kubectl(&[
        "-n",
        cluster.namespace(),
        "get",
        "events",
        "--field-selector=type=Warning,involvedObject.apiVersion=rocketmq.rs/v1alpha1",
        r#"-o=jsonpath={range .items[*]}{.metadata.name} {.reason}: {.message}{"\n"}{end}"#,
    ])?;
    Ok(listed.lines().map(str::to_owned).collect())
}

/// Edits `spec.brokers`, and follows the move of all members.
fn watch(
    group: &Group<'_>,
    edit: &Value,
    meanwhile: impl FnMut(&str) -> anyhow::Result<()>,
) -> Found {
    let old = uids(&group.cluster)?;
    group
        .cluster
        .patch(&json!({"spec": {"brokers": edit}}).to_string())?;
    follow(group, (&old, 0), meanwhile)
}

/// Counts the whole copies until the move has ended, with `kept` of the `old` claims. `meanwhile` gets its phase.
fn follow(
    group: &Group<'_>,
    (old, kept): (&BTreeMap<String, Value>, usize),
    mut meanwhile: impl FnMut(&str) -> anyhow::Result<()>,
) -> Found {
    let cluster = &group.cluster;
    let (mut whole, mut last) = (BTreeMap::new(), Value::Null);
    until_every(
        Duration::from_millis(500),
        3 * CHANGE,
        "the end of the move",
        || {
            let now = uids(cluster)?;
            let status = group.until(CHANGE, "it has a status", Value::is_object)?;
            let exists = |uid: &Value| now.values().any(|it| it == uid);
            let mut is_current = true;
            for member in status["members"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|it| it["inSync"] == true)
            {
                let uid = now
                    .get(&member["pvc"].to_string())
                    .cloned()
                    .unwrap_or_default();
                is_current &= exists(whole.entry(member["brokerId"].to_string()).or_insert(uid));
            }
            let copies = whole.values().filter(|uid| exists(uid)).count();
            ensure!(
                copies >= old.len() || !is_current,
                "{copies} whole copies: {status}"
            );
            if status["transition"]["reason"] != last {
                last = status["transition"]["reason"].clone();
                cluster
                    .kube
                    .progress
                    .say(&format!("{}: {last}", cluster.name()));
            }
            meanwhile(last.as_str().unwrap_or_default())?;
            Ok(now.len() == old.len()
                && old.values().filter(|uid| exists(uid)).count() == kept
                && is(&cluster.object()?, "Stable"))
        },
    )?;
    Ok(String::new())
}
