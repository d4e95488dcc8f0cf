//! Scaling with topics that keep their order, by kubectl alone.
//!
//! **Invariant:** every change of a list meets a backlog, and no pause is allowed before a status has asked for it.

use super::super::cluster::KubeCluster;
use super::super::command::until;
use super::super::docker::is_root;
use super::super::rocketmq::{CHANGE, RocketMq, is, message};
use super::super::{Found, NotHere, operator};
use super::replicas::{Group, SINGLE};
use super::under_load::tools;
use super::unnoticed::endpoints;
use crate::suite::unnoticed::Applications;
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::time::Duration;

const REMOTING: &str = "java5-keyed";
const LITE: &str = "lite-keyed";
const GRPC: &str = "grpc-keyed";
const TOPICS: [&str; 3] = [REMOTING, GRPC, LITE];
/// Sends to each topic before and after a change, while its consumer crawls.
const BACKLOG: usize = 500;
/// One route refresh and five seconds.
const PAUSE_MAX: Duration = Duration::from_secs(35);

/// 2 → 1 groups. It is short enough for CI because a gRPC producer waits for no route refresh.
pub(super) fn scaled_in(kube: &KubeCluster) -> Found {
    tools(kube)?;
    ensure!(is_root(), NotHere("entering a node's network needs root"));
    let spec = "{nameServer: {replicas: 1}, proxy: {replicas: 1}, scaleIn: {quietPeriod: 2s}, \
                brokers: {groups: 2, replicasPerGroup: 0, storage: {size: 1Gi}, terminationGracePeriod: 10s}}";
    let group = Group::up_as(kube, "fewer", (spec, SINGLE))?;
    let owner = Owner(&group.cluster);
    owner.declare(GRPC)?;
    owner.until_listed(&[GRPC], 1, &["broker-0", "broker-1"])?;
    let mut load = Applications::start_on(&[GRPC], &endpoints(&group)?)?;
    load.through_backlog("one group", BACKLOG, || {
        owner.scale(1)?;
        owner.until_blocked(GRPC)
    })?;
    load.through("the removal", Duration::ZERO, || {
        owner.until_listed(&[GRPC], 2, &["broker-0"])?;
        owner.until_groups(1).map(|()| None)
    })?;
    judge(load)
}

/// 2 → 3 → 1 groups under official clients, while the operator is killed again and again.
pub(super) fn under_load(kube: &KubeCluster) -> Found {
    tools(kube)?;
    ensure!(is_root(), NotHere("entering a node's network needs root"));
    let spec = "{nameServer: {replicas: 1}, proxy: {replicas: 1}, scaleIn: {quietPeriod: 35s}, \
                brokers: {groups: 2, replicasPerGroup: 0, storage: {size: 1Gi}, terminationGracePeriod: 10s}}";
    let group = Group::up_as(kube, "order", (spec, SINGLE))?;
    let owner = Owner(&group.cluster);
    TOPICS.iter().try_for_each(|topic| owner.declare(topic))?;
    operator::kill_leader(kube)?;
    owner.until_listed(&TOPICS, 1, &["broker-0", "broker-1"])?;
    owner.0.admin(&["topic", "create", "java5-plain"])?;
    owner.0.admin(&["group", "create", "java5-plain"])?;
    let topics = [&["java5-plain"][..], &TOPICS].concat();
    let mut load = Applications::start_on(&topics, &endpoints(&group)?)?;

    load.through("a third group", Duration::ZERO, || {
        owner.scale(3)?;
        owner.0.until_ready(CHANGE)?;
        let route = owner.0.admin(&["topic", "route", REMOTING])?;
        ensure!(!route.contains("broker-2"), "{route}");
        Ok(None)
    })?;
    load.through_backlog("18 queues on three groups", BACKLOG, || {
        let spec = json!({"groups": [0, 1, 2], "writeQueues": 6, "readQueues": 6});
        TOPICS
            .iter()
            .try_for_each(|topic| owner.edit(topic, &spec))?;
        owner.confirm_and_kill(1)
    })?;
    load.through("the drain", Duration::ZERO, || {
        owner.until_listed(&TOPICS, 2, &["broker-0", "broker-1", "broker-2"])?;
        owner.check_plan().map(|()| None)
    })?;
    load.through_backlog("4 queues on one group", BACKLOG, || {
        owner.scale(1)?;
        let spec = json!({"groups": null, "writeQueues": 4, "readQueues": 4});
        owner.edit(REMOTING, &spec)?;
        for topic in &TOPICS[1..] {
            owner.edit(topic, &json!({"groups": null}))?;
        }
        owner.confirm_and_kill(2)
    })?;
    load.through("the removal", Duration::ZERO, || {
        owner.until_listed(&TOPICS, 3, &["broker-0"])?;
        operator::kill_leader(kube)?;
        owner.until_groups(1).map(|()| None)
    })?;
    judge(load)
}

/// Nothing is lost or overtaken, and only remoting producers pause.
fn judge(mut load: Applications) -> Found {
    let pause = |topic: &str| PAUSE_MAX * u32::from(topic == REMOTING);
    let reports = load.finish()?;
    let tables = reports.iter().map(|it| it.within(usize::MAX, pause));
    let tables: anyhow::Result<Vec<_>> = tables.collect();
    let tables = tables.with_context(|| load.logs())?;
    load.discard_logs()?;
    Ok(format!("\n{}", tables.join("\n")))
}

/// An autoscaler changes its mind at each stage, and the first group is emptied.
pub(super) fn reversals(kube: &KubeCluster) -> Found {
    const TOPIC: &str = "orders";
    let spec = "{nameServer: {replicas: 1}, controller: {replicas: 1}, scaleIn: {quietPeriod: 2s}, brokers: \
                {groups: 2, replicasPerGroup: 1, storage: {size: 1Gi, retainPolicy: Delete}, terminationGracePeriod: 10s}}";
    let (cluster, _) = RocketMq::up(kube, "reversed", spec)?;
    let (owner, namespace) = (Owner(&cluster), cluster.namespace());
    owner.declare(TOPIC)?;
    owner.until_listed(&[TOPIC], 1, &["broker-0", "broker-1"])?;
    cluster.admin(&["send", TOPIC, "read", "--count", "8"])?;
    cluster.read_by(TOPIC, TOPIC)?;
    let selector = cluster.object()?["status"]["selector"].clone();
    let selected = kube.list(namespace, "pods", selector.as_str().context("no selector")?)?;
    ensure!(
        selected.len() == 2,
        "{selector} does not match one pod of each group"
    );

    owner.scale(4)?;
    until(CHANGE, "the new groups", || {
        Ok(kube.list(namespace, "rmqbg", "")?.len() == 4)
    })?;
    owner.scale(1)?;
    owner.until_kept("broker-1", "it lists this group")?;
    cluster.admin(&["send", TOPIC, "unread", "--broker-group", "broker-1"])?;
    owner.scale(2)?;
    owner.until_groups(2)?;
    owner.until_listed(&[TOPIC], 1, &["broker-0", "broker-1"])?;

    let first = cluster.named("broker-0");
    owner.kubectl(&["annotate", "rmqbg", &first, "rocketmq.rs/cordon=true"])?;
    owner.until_kept("broker-0", "it lists this group")?;
    owner.edit(TOPIC, &json!({"allowPause": true}))?;
    owner.until_kept("broker-0", "orders has not finished")?;
    owner.kubectl(&["annotate", "rmqbg", &first, "rocketmq.rs/cordon-"])?;
    ensure!(cluster.read_by(TOPIC, TOPIC)? == 1, "the backlog is gone");
    owner.until_listed(&[TOPIC], 2, &["broker-1"])?;

    owner.scale(1)?;
    let claim = format!("data-{}", cluster.named("broker-1-0"));
    until(CHANGE, "the deletion of a volume", || {
        let found = kube.get(namespace, "pvc", &claim)?;
        Ok(found.is_none_or(|it| it["metadata"]["deletionTimestamp"].is_string()))
    })?;
    owner.scale(2)?;
    owner.until_groups(2)?;
    owner.until_listed(&[TOPIC], 3, &["broker-0"])?;
    cluster.admin(&[
        "send",
        &cluster.new_topic()?,
        "again",
        "--broker-group",
        "broker-1",
    ])?;
    Ok(String::new())
}

struct Owner<'a>(&'a RocketMq<'a>);

impl Owner<'_> {
    fn kubectl(&self, words: &[&str]) -> anyhow::Result<()> {
        let words = [&["-n", self.0.namespace()], words].concat();
        self.0.kube.kubectl(&words).map(drop)
    }

    fn scale(&self, groups: u32) -> anyhow::Result<()> {
        self.kubectl(&[
            "scale",
            "rmq",
            self.0.name(),
            &format!("--replicas={groups}"),
        ])
    }

    fn manifest(&self, kind: &str, name: &str, spec: &Value) -> String {
        let metadata = json!({"name": name, "namespace": self.0.namespace()});
        json!({"apiVersion": "rocketmq.rs/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}).to_string()
    }

    /// A topic with a fixed list, and a consumer group of the same name.
    fn declare(&self, name: &str) -> anyhow::Result<()> {
        let (cluster, kube) = (self.0.name(), self.0.kube);
        let (kind, group) = match name {
            LITE => ("Lite", json!({"cluster": cluster, "lite": {"topic": name}})),
            _ => ("Fifo", json!({"cluster": cluster, "orderly": true})),
        };
        let topic = json!({"cluster": cluster, "type": kind, "keepOrder": true, "writeQueues": 4, "readQueues": 4});
        kube.apply(&self.manifest("Topic", name, &topic))?;
        kube.apply(&self.manifest("ConsumerGroup", name, &group))?;
        let object = (self.0.namespace(), "rmqcg", name);
        kube.until_object(object, CHANGE, "the consumer group", |it| is(it, "Ready"))
            .map(drop)
    }

    fn edit(&self, topic: &str, spec: &Value) -> anyhow::Result<()> {
        let patch = json!({"spec": spec}).to_string();
        self.kubectl(&["patch", "rmqt", topic, "--type=merge", "-p", &patch])
    }

    fn until_topic(
        &self,
        topic: &str,
        what: &str,
        holds: impl Fn(&Value, &Value) -> bool,
    ) -> anyhow::Result<()> {
        let object = (self.0.namespace(), "rmqt", topic);
        let found = self.0.kube.until_object(object, CHANGE, what, |it| {
            it["status"]["observedGeneration"] == it["metadata"]["generation"]
                && holds(it, &it["status"]["order"])
        });
        found.map(drop)
    }

    fn until_listed(&self, topics: &[&str], version: u32, brokers: &[&str]) -> anyhow::Result<()> {
        topics.iter().try_for_each(|topic| {
            self.until_topic(topic, "the list is stable", |it, order| {
                is(it, "Ready") && order["version"] == version && order["brokers"] == json!(brokers)
            })
        })
    }

    /// Kills the operator as the list of the remoting producers closes, and again while all lists wait or drain.
    fn confirm_and_kill(&self, version: u32) -> anyhow::Result<()> {
        let word = format!("rocketmq.rs/allow-pause={version}");
        self.until_topic(REMOTING, "the request for a confirmation", |it, _| {
            message(it, "Ready").contains(&word)
        })?;
        self.kubectl(&["annotate", "--overwrite", "rmqt", REMOTING, &word])?;
        operator::kill_leader(self.0.kube)?;
        TOPICS.iter().try_for_each(|it| self.until_blocked(it))?;
        operator::kill_leader(self.0.kube)
    }

    fn until_blocked(&self, topic: &str) -> anyhow::Result<()> {
        let phase = if topic == LITE { "Waiting" } else { "Draining" };
        self.until_topic(topic, "the slow consumer group is named", |_, order| {
            order["phase"] == phase && order["blockedBy"] == json!([topic])
        })
    }

    /// The plan of a scale-in with an edited topic says who would pause.
    fn check_plan(&self) -> anyhow::Result<()> {
        let (name, mut spec) = (self.0.name(), self.0.object()?["spec"].clone());
        spec["brokers"]["groups"] = 1.into();
        let topic = json!({"cluster": name, "keepOrder": true, "groups": [0]});
        let documents = [
            self.manifest("RocketMQCluster", name, &spec),
            self.manifest("Topic", REMOTING, &topic),
        ];
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, documents.join("\n---\n"))?;
        let words = ["plan", "-f", &file.path().display().to_string()];
        let plan = self.0.kube.plugin(self.0.namespace(), &words)?;
        for words in [
            "java5-keyed: its keys move in order; remoting producers pause",
            "grpc-keyed: its keys move in order; it has no remoting",
            r#"java5-keyed on {"broker-0": 8}; the change would pause"#,
        ] {
            ensure!(plan.contains(words), "{plan}");
        }
        Ok(())
    }

    fn until_kept(&self, broker: &str, words: &str) -> anyhow::Result<()> {
        let name = self.0.named(broker);
        let group = (self.0.namespace(), "rmqbg", name.as_str());
        let waits = |it: &Value| {
            it["status"]["drain"]["waitingFor"]
                .to_string()
                .contains(words)
        };
        self.0
            .kube
            .until_object(group, CHANGE, words, waits)
            .map(drop)
    }

    fn until_groups(&self, count: usize) -> anyhow::Result<()> {
        self.0.until(CHANGE, "the end of the scaling", |it| {
            is(it, "Stable") && it["status"]["groups"]["writable"] == count
        })?;
        until(CHANGE, "the other groups are gone", || {
            Ok(self.0.kube.list(self.0.namespace(), "rmqbg", "")?.len() == count)
        })
    }
}
