//! A topic move and a scale-in, while the old group has timer messages and an open transaction.
//!
//! **Invariant:** the test itself ends the last timer and the transaction, so no status that it expects can pass by.

use super::super::Found;
use super::super::command::until;
use super::super::rocketmq::{CHANGE, RocketMq, is, message};
use super::platform::call_broker;
use super::replicas::Group;
use crate::client::Receipt;
use crate::requests::{self, commit_header};
use anyhow::{Context as _, ensure};
use rmq_protocol::message::OffsetId;
use serde_json::Value;

/// The broker group that is left.
const OLD: &str = "broker-1";
/// The producer group and the consumer group.
const CLIENTS: &str = "billing";

pub(super) fn topic_move(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let (namespace, name) = (cluster.namespace(), cluster.name());
    let place = |group: u8| {
        kube.apply(&format!(
            "{{apiVersion: rocketmq.rs/v1alpha1, kind: Topic, metadata: {{name: moved, namespace: {namespace}}}, \
             spec: {{cluster: {name}, groups: [{group}], writeQueues: 1, readQueues: 1, deletionPolicy: Delete}}}}"
        ))
    };
    let object = (namespace, "rmqt", "moved");
    place(1)?;
    kube.until_object(object, CHANGE, "the topic is there", |topic| {
        is(topic, "Ready")
    })?;
    let undelivered = Undelivered::send(cluster, "moved")?;
    place(0)?;
    undelivered.end_one_by_one(|| {
        let topic = kube.get(namespace, "rmqt", "moved")?.unwrap_or_default();
        Ok(message(&topic, "Ready").to_owned())
    })?;
    kube.until_object(object, CHANGE, "the topic has moved", |topic| {
        is(topic, "Ready")
    })?;
    Ok(String::new())
}

pub(super) fn scale_in(group: &Group<'_>) -> Found {
    let (cluster, kube) = (&group.cluster, group.cluster.kube);
    let old_group = || kube.get(cluster.namespace(), "rmqbg", &cluster.named(OLD));
    let topic = cluster.new_topic()?;
    let undelivered = Undelivered::send(cluster, &topic)?;
    cluster.patch(r#"{"spec":{"brokers":{"groups":1}}}"#)?;
    undelivered.end_one_by_one(|| {
        let group = old_group()?.context("the group was removed too early")?;
        Ok(group["status"]["transition"]["reason"].to_string())
    })?;
    until(CHANGE, "the group is gone", || Ok(old_group()?.is_none()))?;
    Ok(String::new())
}

/// A timer that is due soon, one that is not, and a half message.
struct Undelivered<'a> {
    cluster: &'a RocketMq<'a>,
    topic: &'a str,
    /// The results of `admin send`.
    late_timer: Value,
    half: Value,
}

impl<'a> Undelivered<'a> {
    fn send(cluster: &'a RocketMq<'a>, topic: &'a str) -> anyhow::Result<Self> {
        let send = |options: &[&str]| -> anyhow::Result<Value> {
            let send = ["send", topic, "hello", "-b", OLD, "-q", "0", "-o", "json"];
            Ok(serde_json::from_str(
                &cluster.admin(&[&send, options].concat())?,
            )?)
        };
        // With a consumer that has read everything, nothing else is left to wait for.
        cluster.admin(&["group", "create", CLIENTS, "--cluster", cluster.name()])?;
        send(&[])?;
        cluster.read_by(CLIENTS, topic)?;
        let late_timer = send(&["--delay", "1d"])?;
        let half = send(&["-p", "TRAN_MSG=true", "-p", &format!("PGROUP={CLIENTS}")])?;
        // Longer than the quiet period, after which an empty group would be left.
        send(&["--delay", "20s"])?;
        Ok(Self {
            cluster,
            topic,
            late_timer,
            half,
        })
    }

    /// Checks that the `reason` in the status names what is left, and that the closed group still delivers.
    fn end_one_by_one(&self, reason: impl Fn() -> anyhow::Result<String>) -> anyhow::Result<()> {
        let until_waiting = |for_timers: bool| {
            crate::poll::until_done(CHANGE, "the status names what is left", || {
                let reason = reason()?;
                ensure!(reason.contains("open transaction"), "{reason}");
                ensure!(
                    reason.contains("pending timer message") == for_timers,
                    "{reason}"
                );
                Ok(())
            })
        };
        until_waiting(true)?;
        self.until_one_is_read("the early timer is delivered")?;
        until_waiting(true)?;
        let handle = self.late_timer["recallHandle"].as_str();
        self.cluster
            .admin(&["timer", "recall", handle.context("no recall handle")?])?;
        until_waiting(false)?;
        self.commit()?;
        self.until_one_is_read("the committed message is delivered")
    }

    fn until_one_is_read(&self, what: &str) -> anyhow::Result<()> {
        until(CHANGE, what, || {
            let read = self.cluster.read_by(CLIENTS, self.topic)?;
            ensure!(read <= 1, "{read} messages were read, not 1");
            Ok(read == 1)
        })
    }

    fn commit(&self) -> anyhow::Result<()> {
        let text = |field: &str| self.half[field].as_str().unwrap_or_default();
        let half = Receipt {
            queue_offset: self.half["offset"].as_i64().context("no offset")?,
            log_offset: OffsetId::parse(text("offsetId"))?.offset,
        };
        let header = commit_header(self.topic, CLIENTS, half, text("uniqueId").to_owned());
        let commit = requests::end_transaction(&header);
        let pod = self.cluster.named(&format!("{OLD}-0"));
        let response = call_broker(self.cluster, &pod, commit)?;
        ensure!(response.code == 0, "{response:?}");
        Ok(())
    }
}
