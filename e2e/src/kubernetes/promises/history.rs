//! A topic of 400 days lives through a cluster's growth, a failover and its deletion, by the manual's steps.
//!
//! **Invariant:** only the age of the log files is forged. Most messages have left the volume before the first change.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::container::Container;
use super::super::minio::Minio;
use super::super::rocketmq::{CHANGE, RocketMq, is};
use super::replicas::{FAILOVER, Group, SINGLE};
use super::under_load::{name_server_outside, opened, tools};
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use anyhow::{Context as _, ensure};
use std::collections::BTreeSet;

const NAME: &str = "shop";
const PORT: u16 = 30851;
const MESSAGES: u64 = 60;
const FILE_BYTES: u64 = 1 << 20;
/// Ten messages fill a log file.
const BODY_BYTES: usize = 100_000;
/// The log before this offset, with 50 of the messages, is only in the bucket.
const EXPIRED: u64 = 5 * FILE_BYTES;
const LOG: &str = "/var/lib/rocketmq/store/commitlog";

pub(super) fn check(kube: &KubeCluster) -> Found {
    tools(kube)?;
    let (minio, cluster) = (Minio::start(kube)?, RocketMq::prepare(kube, NAME)?);
    let bucket = minio.offer_to(cluster.namespace())?;
    let group = Group::up_in(cluster, NAME, (&spec(&bucket, 0, PORT), SINGLE))?;
    let (cluster, namespace) = (&group.cluster, group.cluster.namespace());
    let master = || Container::of(kube, namespace, &group.master()?);
    let sent = fill(cluster)?;
    expire(&master()?)?;

    cluster.apply(&spec(&bucket, 2, PORT))?;
    cluster.until_ready(2 * CHANGE)?;
    group.until_in_sync("3/3")?;
    let lost = group.master()?;
    master()?.kill()?;
    group.until_moved(FAILOVER, &lost)?;
    group.until_in_sync("3/3")?;
    cluster.delete()?;
    cluster.begin(&spec(&bucket, 2, PORT))?;

    read_from_bucket(&group, PORT, &sent)?;
    cluster.until(CHANGE, "the new cluster is archived", |it| {
        is(it, "Archived")
    })?;
    Ok(format!("({} messages)", sent.len()))
}

pub(super) fn expire(broker: &Container) -> anyhow::Result<()> {
    broker.in_folder(LOG, "touch -c -d '100 hours ago' *")?;
    until(CHANGE, "the old log files expire", || {
        Ok(log_start(broker)? >= EXPIRED)
    })
}

pub(super) fn read_from_bucket(
    group: &Group<'_>,
    port: u16,
    sent: &BTreeSet<String>,
) -> anyhow::Result<()> {
    let kube = group.cluster.kube;
    let master = Container::of(kube, group.cluster.namespace(), &group.master()?)?;
    let folder = tempfile::tempdir()?;
    let mut jobs = Jobs::start(&[Library::Java], folder.path())?;
    let name_server = name_server_outside(kube, port.into())?;
    jobs.gate(Library::Java, MESSAGES)?;
    jobs.order(
        Library::Java,
        &format!("push billing {name_server} audit {UNSIGNED}"),
    )?;
    jobs.await_job("billing", "every message", |it| {
        Ok(sent.iter().all(|label| it.done.contains(label)))
    })?;
    ensure!(log_start(&master)? >= EXPIRED, "the bucket was not needed");
    Ok(())
}

pub(super) fn spec(bucket: &str, replicas: u8, port: u16) -> String {
    let hours: Vec<String> = (0..24).map(|hour| format!("{hour:02}")).collect();
    let spec = format!(
        "{{nameServer: {{replicas: 1}}, archive: {{{bucket}}}, brokers: {{groups: 1, \
         replicasPerGroup: {replicas}, storage: {{size: 1Gi}}, \
         config: {{mappedFileSizeCommitLog: '{FILE_BYTES}', deleteWhen: '{}'}}}}}}",
        hours.join(";")
    );
    opened(&spec, port)
}

/// Creates the topic and a consumer group that has all of it left. Returns the labels of the messages.
pub(super) fn fill(cluster: &RocketMq<'_>) -> anyhow::Result<BTreeSet<String>> {
    let owner = cluster.name();
    let (kube, namespace) = (cluster.kube, cluster.namespace());
    for (kind, short, name, more) in [
        ("Topic", "rmqt", "audit", ", retention: 400d"),
        ("ConsumerGroup", "rmqcg", "billing", ""),
    ] {
        kube.apply(&format!(
            "{{apiVersion: rocketmq.rs/v1alpha1, kind: {kind}, \
             metadata: {{name: {name}, namespace: {namespace}}}, spec: {{cluster: {owner}{more}}}}}"
        ))?;
        kube.until_object((namespace, short, name), CHANGE, "it is applied", |it| {
            is(it, "Ready")
        })?;
    }
    let mut labels = BTreeSet::new();
    for number in 0..MESSAGES {
        let queue = (number % 8).to_string();
        let label = format!("{queue}/{}", number / 8);
        let body = format!("{label}.{}", "x".repeat(BODY_BYTES));
        cluster.admin(&["send", "audit", &body, "-b", "broker-0", "-q", &queue])?;
        labels.insert(label);
    }
    let reset = [
        "reset-offsets",
        owner,
        "--consumer-group=billing",
        "--topic=audit",
        "--to=first",
    ];
    kube.plugin(namespace, &reset)?;
    cluster.admin(&["archive", "flush"])?;
    Ok(labels)
}

fn log_start(broker: &Container) -> anyhow::Result<u64> {
    let files = broker.in_folder(LOG, "ls")?;
    let starts = files.lines().filter_map(|name| name.parse().ok());
    starts.min().context("the log has no file")
}
