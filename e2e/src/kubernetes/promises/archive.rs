//! An archive that is turned on under load, a restore after the namespace was deleted, and a standby.
//!
//! **Invariant:** each of the three clusters has a namespace of its own, and they share only the bucket.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::minio::Minio;
use super::super::rocketmq::{CHANGE, RocketMq, condition, is};
use super::replicas::{Group, light};
use super::under_load::{observe_on, opened, tools};
use crate::bucket::SECRET_KEY;
use anyhow::ensure;
use std::collections::BTreeSet;

const NAME: &str = "archived";
const READERS: &str = "billing";

pub(super) fn check(kube: &KubeCluster) -> Found {
    tools(kube)?;
    let minio = Minio::start(kube)?;
    // A stopping broker forwards until clients have refreshed their routes, which needs the default grace period.
    let spec = light().replace(", terminationGracePeriod: 10s", "");
    let source = Group::up_as(kube, NAME, (&opened(&spec, 30981), "2/2"))?;
    let cluster = &source.cluster;
    let (topic, bucket) = (cluster.new_topic()?, minio.offer_to(cluster.namespace())?);
    let (_, said) = observe_on(&source, &topic, || {
        cluster.patch(&format!(
            r#"{{"spec": {{"archive": {{{bucket}, "interval": "2s"}}}}}}"#
        ))?;
        cluster.until_ready(2 * CHANGE)?;
        let object = cluster.until(CHANGE, "the log is archived", |it| is(it, "Archived"))?;
        ensure!(!object.to_string().contains(SECRET_KEY), "a key is shown");
        Ok(String::new())
    })?;
    said.ensure_no_failure()?;
    cluster.admin(&["group", "create", READERS, "--cluster", NAME])?;
    cluster.read_by(READERS, &topic)?;
    cluster.admin(&["send", &topic, "unread", "--count", "7"])?;
    cluster.admin(&["archive", "flush"])?;
    let archived = messages(cluster, &topic)?;

    let namespace = cluster.namespace().to_owned();
    drop(source);
    until(2 * CHANGE, "the namespace is gone", || {
        let left = ["get", "namespace", &namespace, "--ignore-not-found"];
        Ok(kube.kubectl(&left)?.trim().is_empty())
    })?;
    let restored = RocketMq::prepare(kube, NAME)?;
    restored.apply(&restoring(&minio, &restored, "standby: false")?)?;
    restored.until(CHANGE, "the restore has ended", |it| is(it, "Restored"))?;
    restored.until_ready(CHANGE)?;
    expect_messages(&restored, &topic, &archived)?;
    let unread = restored.read_by(READERS, &topic)?;
    ensure!(unread == 7, "the restored group has {unread} messages left");

    promote(&minio, &restored, &topic)?;
    Ok(format!("({said}; {} restored)", archived.len()))
}

/// Moves to a standby of `source`, which gets messages after the standby has caught up.
fn promote(minio: &Minio<'_>, source: &RocketMq<'_>, topic: &str) -> anyhow::Result<()> {
    let kube = source.kube;
    source.admin(&["archive", "flush"])?;
    // So soon after its restore, the source could be a drill, and is not chosen unless it is named.
    let object = source.until(CHANGE, "the log is archived", |it| is(it, "Archived"))?;
    let incarnation = &object["status"]["archive"]["incarnation"];
    let standby = RocketMq::prepare(kube, NAME)?;
    let choice = format!("standby: true, incarnation: {incarnation}");
    standby.apply(&restoring(minio, &standby, &choice)?)?;
    standby.until(CHANGE, "the cluster stands by", |it| {
        it["status"]["phase"] == "Standby"
    })?;
    source.admin(&["send", topic, "late", "--count", "5"])?;
    let all = messages(source, topic)?;
    kube.plugin(source.namespace(), &["seal", NAME])?;
    let refused = source.try_admin(&["send", topic, "sealed"])?;
    ensure!(!refused.ok, "a sealed cluster took a send: {}", refused.out);
    source.until(CHANGE, "the status says that it is sealed", |it| {
        condition(it, "Ready") == ("False", "Sealed")
    })?;
    kube.plugin(standby.namespace(), &["promote", NAME])?;
    standby.until_ready(CHANGE)?;
    expect_messages(&standby, topic, &all)?;
    standby.admin(&["send", topic, "promoted"]).map(drop)
}

/// A spec with these further fields in `restoreFrom`.
fn restoring(minio: &Minio<'_>, cluster: &RocketMq<'_>, choice: &str) -> Found {
    let bucket = minio.offer_to(cluster.namespace())?;
    let fields =
        format!("{{archive: {{{bucket}, interval: 2s}}, restoreFrom: {{{bucket}, {choice}}}, ");
    Ok(light().replacen('{', &fields, 1))
}

/// Every message with its place, times, properties and body.
fn messages(cluster: &RocketMq<'_>, topic: &str) -> anyhow::Result<BTreeSet<String>> {
    let read = ["consume", topic, "--from", "first", "--no-follow"];
    let text = cluster.admin(&[&read[..], &["-o", "json"]].concat())?;
    Ok(text.lines().map(str::to_owned).collect())
}

fn expect_messages(
    cluster: &RocketMq<'_>,
    topic: &str,
    wanted: &BTreeSet<String>,
) -> anyhow::Result<()> {
    let found = messages(cluster, topic)?;
    ensure!(
        found == *wanted,
        "{} messages instead of {}; first missing: {:?}",
        found.len(),
        wanted.len(),
        wanted.difference(&found).next()
    );
    Ok(())
}
