//! `rocketmq archive replay` into a real local cluster.

use super::bucket::{Archive, BEGIN, Stored, damage, order};
use super::{json, said};
use crate::cluster::Cluster;
use crate::program::{Running, refusal};
use rmq_testing::blocking::eventually;
use rmq_types::{limits, system};
use serde_json::Value;

/// A cluster with the topic `copy`, which has two queues.
fn with_copy() -> Cluster {
    let cluster = Cluster::start();
    cluster.admin("topic create copy -q2 -amessage.type=DELAY");
    cluster
}

impl Cluster {
    fn replay<'a>(&'a self, archive: &'a Archive, args: &[&'a str]) -> Vec<&'a str> {
        let state: &str = self.store("state").display().to_string().leak();
        let first = ["replay", "--topic=orders", "--timeout=30", "--state", state];
        archive.args(&[&first[..], &["--namesrv", &self.name_server], args].concat())
    }

    fn queue(&self, id: &str) -> Vec<Value> {
        self.json(&["consume", "copy", "--from=first", "--no-follow", "-q", id])
    }

    fn bodies(&self, queue: &str) -> Vec<String> {
        let body = |it: &Value| it["body"].as_str().unwrap().to_owned();
        self.queue(queue).iter().map(body).collect()
    }
}

const ALL: [&str; 2] = ["--from=first", "--to-topic=copy"];

#[tokio::test]
async fn a_replay_sends_the_range_of_all_groups_once_in_order_and_as_it_was_delivered() {
    let archive = Archive::new();
    let properties = "TAGS\x01red\x02KEYS\x01k\x02UNIQ_KEY\x01id\x02__SHARDINGKEY\x01s\x02a\x011\x02\
                      DELAY\x0118\x02TRAN_MSG\x01true\x02REAL_TOPIC\x01orders\x02";
    let delivered = Stored {
        properties,
        ..order("delayed", 12)
    };
    let waiting = Stored {
        topic: system::SCHEDULE_TOPIC,
        at: 11,
        ..delivered
    };
    let mut first = archive.group("shop", "broker-0").await;
    let early = [order("early", 9), order("first", 10), waiting, delivered];
    first.upload(&early).await;
    first.upload(&[order("last", 20), order("late", 21)]).await;
    let mut second = archive.group("shop", "broker-1").await;
    let elsewhere = Stored {
        queue: 7,
        ..order("elsewhere", 15)
    };
    second.upload(&[elsewhere]).await;

    let cluster = with_copy();
    let absent = refusal(&cluster.replay(&archive, &["--from=first"]));
    assert!(absent.contains("topic create orders"), "{absent}");
    let from = format!("--from={}", BEGIN + 10);
    let until = format!("--until={}", BEGIN + 20);
    let replay = cluster.replay(&archive, &["--to-topic=copy", &from, &until]);
    let counted = json(&[&replay[..], &["--dry-run"]].concat(), true);
    assert_eq!(counted[0]["messages"], 4);
    assert!(cluster.queue("0").is_empty());
    for _ in 0..2 {
        assert_eq!(json(&replay, true)[0]["messages"], 4);
    }
    assert_eq!(cluster.bodies("0"), ["first", "delayed", "last"]);
    assert_eq!(cluster.bodies("1"), ["elsewhere"]);
    let queue = cluster.queue("0");
    let kept = ["TAGS", "KEYS", "UNIQ_KEY", "__SHARDINGKEY", "a"];
    let kept = kept.map(|name| queue[1]["properties"][name].as_str().unwrap());
    assert_eq!(kept, ["red", "k", "id", "s", "1"]);
    assert!(refusal(&cluster.replay(&archive, &ALL)).contains("belongs to another replay"));
}

#[tokio::test]
async fn a_replay_keeps_the_order_of_a_lite_topic_that_spans_queues() {
    let archive = Archive::new();
    let properties = "__LITE_TOPIC\x01s1\x02INNER_MULTI_DISPATCH\x01%LMQ%$orders$s1\x02";
    let stored =
        [("one", 3, 10), ("two", 0, 11), ("three", 3, 12)].map(|(body, queue, at)| Stored {
            queue,
            properties,
            ..order(body, at)
        });
    archive
        .group("shop", "broker-0")
        .await
        .upload(&stored)
        .await;
    let cluster = with_copy();
    cluster.json(&["topic", "create", "sessions", "--lite"]);
    json(
        &cluster.replay(&archive, &["--from=first", "--to-topic=sessions"]),
        true,
    );
    eventually("the lite topic has its messages", || {
        let messages = cluster.json(&["lite", "messages", "sessions", "s1"]);
        messages
            .iter()
            .map(|it| &it["body"])
            .eq(["one", "two", "three"].iter())
    });
}

#[tokio::test]
async fn a_replay_that_is_interrupted_or_meets_damage_resumes_without_a_repeat() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    let bodies: Vec<_> = (0..2000).map(|number| number.to_string()).collect();
    let messages: Vec<_> = bodies.iter().map(|body| order(body, 10)).collect();
    group.upload(&messages[..1990]).await;
    group.upload(&[order("lost", 10)]).await;
    group.upload(&messages[1990..]).await;
    damage(&group.files("log")[1]);

    let cluster = with_copy();
    let replay = cluster.replay(&archive, &ALL);
    let slow = Running::start(&[&replay[..], &["--rate=5"]].concat());
    eventually("a message is sent", || !cluster.queue("0").is_empty());
    assert!(!slow.terminate().success());
    let stopped = refusal(&replay);
    assert!(stopped.contains("--accept-gaps"), "{stopped}");
    assert!(stopped.contains("1990 messages are sent"), "{stopped}");
    let report = json(&[&replay[..], &["--accept-gaps"]].concat(), true);
    assert_eq!(report[0]["groups"][0]["gaps"].as_array().unwrap().len(), 1);
    assert_eq!(cluster.bodies("0"), bodies);
}

#[tokio::test]
async fn a_refused_message_is_not_overtaken_and_other_queues_are_not_sent_again() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    let large = "x".repeat(limits::BODY_BYTES_MAX + 1);
    let other = Stored {
        queue: 1,
        ..order("other", 4)
    };
    let messages = [order("a", 1), order(&large, 2), order("b", 3), other];
    group.upload(&messages).await;
    let cluster = with_copy();
    for _ in 0..2 {
        let refused = refusal(&cluster.replay(&archive, &ALL));
        assert!(refused.contains("maxMessageSize"), "{refused}");
    }
    assert_eq!(cluster.bodies("0"), ["a"]);
    assert_eq!(cluster.bodies("1"), ["other"]);
}

#[tokio::test]
async fn only_a_gap_within_the_range_needs_to_be_accepted() {
    let archive = Archive::new();
    let mut group = archive.group("shop", "broker-0").await;
    group.upload(&[order("a", 10)]).await;
    group
        .writer
        .skip_to(4096, BEGIN + 20, "the volume was full");
    group.upload(&[order("b", 30)]).await;
    let count = |from: &str| {
        said(&archive.args(&["replay", "--topic=orders", "--dry-run", "--from", from]))
    };
    let (succeeded, text, error) = count("first");
    assert!(
        !succeeded && error.contains("the volume was full"),
        "{error}"
    );
    assert!(text.contains("would send 2 messages"), "{text}");
    let (succeeded, text, _) = count(&(BEGIN + 21).to_string());
    assert!(
        succeeded && text.contains("would send 1 messages"),
        "{text}"
    );
}

#[tokio::test]
async fn the_history_of_a_lost_log_and_that_of_its_successor_are_both_replayed() {
    const DAY: i64 = 86_400_000;
    let archive = Archive::new();
    for (starts, at) in [(&[0][..], 0), (&[0, 0], 3 * DAY)] {
        let mut group = archive.restart("shop", "broker-0", starts, at).await;
        group.upload(&[order("compacted", at + 10)]).await;
        group.compact().await;
        group.upload(&[order("plain", at + 2 * DAY)]).await;
        assert_eq!(group.writer.head().line.start, 1 << 20);
    }
    let args = ["replay", "--topic=orders", "--dry-run", "--from=first"];
    assert_eq!(json(&archive.args(&args), true)[0]["messages"], 4);
}

#[tokio::test]
async fn what_a_group_retained_while_it_archived_elsewhere_is_replayed_once() {
    let (archive, other) = (Archive::new(), Archive::new());
    let mut group = archive.group("shop", "broker-0").await;
    group.upload(&[order("before", 10)]).await;
    let mut away = other.group("shop", "broker-0").await;
    away.upload(&[order("before", 10), order("away", 20)]).await;
    away.compact().await;
    Box::pin(group.return_from(&away)).await;
    let args = archive.args(&["replay", "--topic=orders", "--dry-run", "--from=first"]);
    assert_eq!(json(&args, true)[0]["messages"], 2);
    assert!(said(&args).2.contains("broker-0 archived elsewhere"));
}
