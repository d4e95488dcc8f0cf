//! Three Java consumers, of which one hangs: the status names it, and their group goes from pull to pop and back.
//!
//! **Invariant:** every message has its own body, so a repeated one cannot hide a lost one. The group is changed only
//! through its object, and no working consumer is restarted.

use super::super::Found;
use super::super::cluster::KubeCluster;
use super::super::rocketmq::{CHANGE, RocketMq, TOOLBOX, condition, is, message};
use super::replicas::{Group, kill, light};
use super::under_load::{name_server_outside, opened, tools};
use crate::poll::until_done;
use crate::suite::fixtures::jobs::{Jobs, Library, UNSIGNED};
use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;

const NAME: &str = "modes";
const PORT: u16 = 31741;
const TOPIC: &str = "orders";
const GROUP: &str = "billing";
const HUNG: &str = "hung";
const BATCH: usize = 120;

pub(super) fn check(kube: &KubeCluster) -> Found {
    tools(kube)?;
    let group = Group::up_as(kube, NAME, (&opened(&light(), PORT), "2/2"))?;
    let mut logs = tempfile::tempdir()?;
    let found = play(&group, logs.path());
    logs.disable_cleanup(found.is_err());
    found.with_context(|| format!("the clients' logs: {}", logs.path().display()))
}

fn play(group: &Group<'_>, logs: &Path) -> Found {
    let cluster = &group.cluster;
    let mut shop = Shop {
        cluster,
        consumers: Jobs::start(&[Library::Java], logs)?,
        sent: 0,
    };
    shop.apply("Topic", TOPIC, json!({"readQueues": 6, "writeQueues": 6}))?;
    shop.apply("ConsumerGroup", GROUP, json!({"patience": "1m"}))?;
    let address = name_server_outside(cluster.kube, PORT.into())?;
    let consumer = |kind: &str, name: &str| {
        format!("{kind} {GROUP} {address} {TOPIC} {UNSIGNED} instance={name}")
    };
    let mut hung = Jobs::start(&[Library::Java], &logs.join(HUNG))?;
    hung.order(Library::Java, &format!("{} blocks=", consumer("pop", HUNG)))?;
    for name in ["first", "second"] {
        shop.consumers
            .order(Library::Java, &consumer("pop", name))?;
    }
    shop.until("three members", |it| it["status"]["members"] == 3)?;
    shop.send("broker-0")?;
    let stuck = shop.until("the hung consumer is named", |it| {
        condition(it, "Consuming") == ("False", "OffsetStuck")
            && message(it, "Consuming").contains(&format!("@{HUNG}"))
    })?;
    ensure!(is(&stuck, "Ready"), "a stuck group is not Ready: {stuck}");
    let backlog = shop.missing()?.len();
    ensure!(backlog > 0, "the hung consumer holds nothing back");

    shop.apply("ConsumerGroup", GROUP, json!({"mode": "Pop"}))?;
    shop.until_consumed("the backlog")?;

    // Under pull, the hung consumer would block some of these queues too.
    cluster.patch(r#"{"spec":{"brokers":{"groups":2}}}"#)?;
    cluster.until_ready(CHANGE)?;
    shop.send("broker-1")?;
    shop.send("broker-0")?;
    let master = group.master()?;
    kill(cluster.kube, cluster.namespace(), &master)?;
    group.until_moved(CHANGE, &master)?;
    group.until_in_sync("2/2")?;
    shop.send("broker-0")?;
    shop.until_consumed("the messages of the scale-out and the failover")?;

    // Its replacement declines each message once.
    drop(hung);
    shop.consumers
        .order(Library::Java, &consumer("retry-pop", "declining"))?;
    until_done(CHANGE, "pops that stay in flight", || {
        shop.send("broker-1")?;
        let declined = &shop.consumers.progress(GROUP)?.declined;
        ensure!(!declined.is_empty(), "nothing was declined");
        Ok(())
    })?;
    shop.apply("ConsumerGroup", GROUP, json!({"mode": "Pull"}))?;
    shop.until_consumed("the pops that were in flight")?;
    shop.send("broker-0")?;
    shop.until_consumed("the messages under pull")?;
    shop.until("a healthy group without lag", |it| {
        is(it, "Consuming") && it["status"]["lag"] == 0
    })?;
    Ok(format!(
        "({} messages, of which {backlog} were stuck)",
        shop.sent
    ))
}

struct Shop<'a> {
    cluster: &'a RocketMq<'a>,
    consumers: Jobs,
    /// The bodies are the numbers below this one.
    sent: usize,
}

impl Shop<'_> {
    /// Returns once the brokers have the object.
    fn apply(&self, kind: &str, name: &str, mut spec: Value) -> anyhow::Result<()> {
        let kube = self.cluster.kube;
        let namespace = self.cluster.namespace();
        spec["cluster"] = NAME.into();
        let object = json!({
            "apiVersion": "rocketmq.rs/v1alpha1", "kind": kind,
            "metadata": {"name": name, "namespace": namespace}, "spec": spec,
        });
        kube.apply(&object.to_string())?;
        let plural = format!("{}s", kind.to_lowercase());
        kube.until_object((namespace, &plural, name), CHANGE, "it is applied", |it| {
            is(it, "Ready") && it["status"]["observedGeneration"] == it["metadata"]["generation"]
        })
        .map(drop)
    }

    fn until(&self, what: &str, holds: impl FnMut(&Value) -> bool) -> anyhow::Result<Value> {
        let place = (self.cluster.namespace(), "rmqcg", GROUP);
        self.cluster
            .kube
            .until_object(place, 2 * CHANGE, what, holds)
    }

    /// Sends a batch over the queues of one broker group.
    fn send(&mut self, broker: &str) -> anyhow::Result<()> {
        let cluster = self.cluster;
        let bodies: Vec<_> = (self.sent..self.sent + BATCH)
            .map(|it| it.to_string())
            .collect();
        let servers = cluster.name_servers()?;
        let exec = [
            "-n",
            cluster.namespace(),
            "exec",
            "-i",
            TOOLBOX,
            "--",
            "rocketmq",
        ];
        let send = [
            "admin",
            "send",
            TOPIC,
            "--broker-group",
            broker,
            "--namesrv",
            &servers,
        ];
        cluster.until_toolbox()?;
        until_done(CHANGE, "a batch is sent", || {
            let said = cluster
                .kube
                .try_kubectl(&[exec, send].concat(), Some(&bodies.join("\n")))?;
            ensure!(said.ok, "{}", said.err);
            Ok(())
        })?;
        self.sent += BATCH;
        Ok(())
    }

    fn missing(&mut self) -> anyhow::Result<BTreeSet<usize>> {
        let mut missing: BTreeSet<_> = (0..self.sent).collect();
        let progress = self.consumers.progress(GROUP)?;
        ensure!(progress.errors.is_empty(), "{:?}", progress.errors);
        for body in &progress.done {
            missing.remove(&body.parse()?);
        }
        Ok(missing)
    }

    /// The hung consumer can take a message several times, and hold it for a minute each time.
    fn until_consumed(&mut self, what: &str) -> anyhow::Result<()> {
        self.cluster.kube.progress.say(&format!("consuming {what}"));
        until_done(3 * CHANGE, what, || {
            let missing = self.missing()?;
            ensure!(missing.is_empty(), "not consumed: {missing:?}");
            Ok(())
        })
    }
}
