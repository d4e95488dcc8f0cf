//! Retention and quotas, against masters that store what they are sent.

use super::brokers::Scene;
use super::*;
use rmq_admin::Quotas;
use rmq_protocol::body::{Quota, QuotaEntry, QuotaKind, QuotaList, TopicConfig};
use rmq_protocol::header::{GET_RETENTION, LIST_QUOTAS, PREVIEW_RETENTION, SET_QUOTAS};
use rmq_protocol::remoting::{Command, request_code as code, response_code};
use rmq_protocol::retention::Retention;

/// The quotas of a broker and, if it `has_topics`, those.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Limits {
    pub(super) quotas: Quotas,
    has_topics: bool,
    pub(super) topics: BTreeMap<String, TopicConfig>,
}

impl Limits {
    pub(super) fn answer(&mut self, request: &Command) -> Option<Command> {
        let success = Command::success(request.opaque);
        match request.code {
            LIST_QUOTAS => {
                let all = self.quotas.clone().into_iter();
                let all = all.map(|((kind, name), quota)| QuotaEntry { kind, name, quota });
                let quotas = all.collect();
                Some(success.with_body(QuotaList { quotas }.to_json()))
            }
            SET_QUOTAS => {
                for it in QuotaList::from_json(&request.body).unwrap().quotas {
                    self.quotas.insert((it.kind, it.name), it.quota);
                }
                self.quotas.retain(|_, quota| !quota.is_empty());
                Some(success)
            }
            _ if self.has_topics => self.about_topic(request, success),
            _ => None,
        }
    }

    /// Every topic has 1,234 messages that any shorter retention removes, and as many lite topics.
    fn about_topic(&mut self, request: &Command, success: Command) -> Option<Command> {
        let name = request.ext.get("topic").unwrap_or_default();
        let millis = |it: Option<Retention>| it.map_or(72 * 3_600_000, Retention::millis);
        let now = millis(
            self.topics
                .get(name)
                .and_then(|it| Retention::of(&it.attributes)),
        );
        let body = match request.code {
            code::GET_TOPIC_CONFIG => match self.topics.get(name) {
                Some(config) => return Some(success.with_body(config.to_json())),
                None => {
                    return Some(Command::response(
                        request.opaque,
                        response_code::TOPIC_NOT_EXIST,
                    ));
                }
            },
            code::UPDATE_AND_CREATE_TOPIC => {
                let config = self.topics.entry(name.to_owned());
                let config = config.or_insert_with(|| TopicConfig::named(name));
                config.read_queue_nums = request.ext.get("readQueueNums")?.parse().unwrap();
                config.write_queue_nums = config.read_queue_nums;
                for change in request.ext.get("attributes")?.split(',') {
                    match change[1..].split_once('=') {
                        Some((key, value)) => config.attributes.insert(key.into(), value.into()),
                        None => config.attributes.remove(&change[1..]),
                    };
                }
                json!({})
            }
            PREVIEW_RETENTION => {
                let next = millis(request.ext.get("retention").map(|it| it.parse().unwrap()));
                let removed = if next < now { 1234 } else { 0 };
                json!({"currentMillis": now, "nextMillis": next, "removedMessages": removed})
            }
            code::GET_PARENT_TOPIC_INFO => json!({"topic": name, "liteTopicCount": 1234}),
            GET_RETENTION => json!({"topics": [
                {"topic": name, "retentionMillis": now, "archivedBytes": 600, "oldestMessageAt": 1000},
            ]}),
            _ => return None,
        };
        Some(success.with_body(body.to_string()))
    }
}

pub(super) async fn scene(spec: &Value) -> Scene {
    let mut scene = Scene::new("Internal").await;
    scene.world.edit(spec);
    scene.settle().await;
    for broker in &mut scene.brokers {
        broker.limits.has_topics = true;
    }
    scene
}

/// Changes the object `second`, reconciles it, and returns its status.
pub(super) async fn edit(scene: &mut Scene, kind: Kind, change: Value) -> Value {
    let at = path(kind, "second");
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": kind.to_string(),
        "metadata": {"name": "second"}, "spec": {"cluster": "shop"},
    });
    scene.world.put(&at, object);
    scene.world.put(&at, change);
    scene.look_at_topic().await;
    scene.world.objects[&at]["status"].clone()
}

fn confirming(value: &str) -> Value {
    json!({"metadata": {"annotations": {"rocketmq.rs/allow-retention": value}}})
}

pub(super) fn retentions<'a>(scene: &'a Scene, topic: &str) -> [&'a str; 2] {
    scene.brokers.each_ref().map(|broker| {
        let attributes = &broker.limits.topics[topic].attributes;
        attributes.get("retention").map_or("", String::as_str)
    })
}

fn read_limits(scene: &Scene) -> [Option<u64>; 2] {
    scene.brokers.each_ref().map(|broker| {
        let quota = broker.limits.quotas.values().next();
        quota.and_then(|it| it.read_messages_per_second)
    })
}

fn reading(limit: u64) -> Quota {
    Quota {
        read_messages_per_second: Some(limit),
        ..Quota::default()
    }
}

#[tokio::test]
async fn a_retention_grows_at_once_and_shrinks_or_goes_only_with_its_annotation() {
    for (kind, field, topic, shown) in [
        (Kind::Topic, "retention", "second", "stored"),
        (
            Kind::ConsumerGroup,
            "deadLetterRetention",
            "%DLQ%second",
            "deadLetters",
        ),
    ] {
        let mut scene = scene(&json!({})).await;
        let group = rmq_protocol::body::SubscriptionGroupConfig {
            consume_broadcast_enable: false,
            ..rmq_protocol::body::SubscriptionGroupConfig::named("second")
        };
        let groups = json!({"subscriptionGroupTable": {"second": group}}).to_string();
        for broker in &mut scene.brokers {
            (broker.says).insert(code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, groups.clone());
        }
        edit(&mut scene, kind, json!({"spec": {field: "30d"}})).await;
        let status = edit(&mut scene, kind, json!({"spec": {field: "400d"}})).await;
        assert_eq!(retentions(&scene, topic), ["400d"; 2], "{status}");
        let stored = json!({"retention": "400d", "archivedBytes": 1200, "oldestMessageAt": "1970-01-01T00:00:01Z"});
        assert_eq!(status[shown], stored, "{status}");

        edit(&mut scene, kind, json!({"spec": {field: "4d"}})).await;
        let ready = &edit(&mut scene, kind, confirming("40d")).await["conditions"][0];
        assert_eq!(ready["reason"], "RetentionNotConfirmed", "{ready}");
        let message = ready["message"].as_str().unwrap();
        assert!(message.contains("about 1300 messages") && message.contains("allow-retention=4d"));
        assert_eq!(retentions(&scene, topic), ["400d"; 2]);
        edit(&mut scene, kind, confirming("96h")).await;
        assert_eq!(retentions(&scene, topic), ["4d"; 2]);

        edit(&mut scene, kind, json!({"spec": {field: null}})).await;
        assert_eq!(retentions(&scene, topic), ["4d"; 2]);
        let status = edit(&mut scene, kind, confirming("default")).await;
        assert_eq!(retentions(&scene, topic), [""; 2]);
        assert_eq!(status["managedSettings"], Value::Null);
        let status = edit(&mut scene, kind, json!({"spec": {field: "0s"}})).await;
        assert_eq!(status["conditions"][0]["reason"], "InvalidSpec");
    }
}

#[tokio::test]
async fn an_expiry_of_lite_topics_grows_or_goes_at_once_and_shrinks_only_with_its_annotation() {
    let mut scene = scene(&json!({})).await;
    let minutes = |scene: &Scene| {
        let both = scene.brokers.each_ref();
        both.map(|it| it.limits.topics["second"].attributes["lite.topic.expiration"].clone())
    };
    let expiry = |text: Value| json!({"spec": {"type": "Lite", "liteTopicExpiry": text}});
    let status = edit(&mut scene, Kind::Topic, expiry(json!("1h"))).await;
    assert_eq!(minutes(&scene), ["60"; 2]);
    assert_eq!(status["liteTopics"], 2500, "{status}");
    edit(&mut scene, Kind::Topic, expiry(json!("1d"))).await;
    assert_eq!(minutes(&scene), ["1440"; 2]);

    let ready = &edit(&mut scene, Kind::Topic, expiry(json!("2h"))).await["conditions"][0];
    assert_eq!(ready["reason"], "RetentionNotConfirmed", "{ready}");
    let message = ready["message"].as_str().unwrap();
    assert!(message.contains("about 1300 lite topics") && message.contains("expiry=2h"));
    for (value, wanted) in [("3h", "1440"), ("120m", "120")] {
        let annotations = json!({"rocketmq.rs/allow-lite-topic-expiry": value});
        let change = json!({"metadata": {"annotations": annotations}});
        edit(&mut scene, Kind::Topic, change).await;
        assert_eq!(minutes(&scene), [wanted; 2]);
    }

    let status = edit(&mut scene, Kind::Topic, expiry(Value::Null)).await;
    assert_eq!(minutes(&scene), ["-1"; 2]);
    assert_eq!(status["managedSettings"], Value::Null);
    let status = edit(&mut scene, Kind::Topic, expiry(json!("31d"))).await;
    assert_eq!(status["conditions"][0]["reason"], "InvalidSpec");
}

#[tokio::test]
async fn a_quota_is_put_back_and_deleted_everywhere_only_once_the_object_has_had_one() {
    for (kind, of) in [
        (Kind::Topic, QuotaKind::Topic),
        (Kind::ConsumerGroup, QuotaKind::ConsumerGroup),
    ] {
        let mut scene = scene(&json!({})).await;
        let key = (of, "second".to_owned());
        scene.brokers[0].limits.quotas.insert(key, reading(9));
        edit(&mut scene, kind, json!({})).await;
        assert_eq!(read_limits(&scene), [Some(9), None]);
        let quota = json!({"readMessagesPerSecond": 5});
        edit(
            &mut scene,
            kind,
            json!({"spec": {"quota": quota, "managed": "AdoptOnly"}}),
        )
        .await;
        assert_eq!(read_limits(&scene), [Some(9), Some(5)]);
        edit(&mut scene, kind, json!({"spec": {"managed": "Full"}})).await;
        assert_eq!(read_limits(&scene), [Some(5); 2]);

        let at = path(Kind::Pod, "shop-broker-1-0");
        let pod = scene.world.objects.remove(&at).unwrap();
        edit(&mut scene, kind, json!({"spec": {"quota": null}})).await;
        assert_eq!(read_limits(&scene), [None, Some(5)]);
        scene.world.put(&at, pod);
        edit(&mut scene, kind, json!({})).await;
        assert_eq!(read_limits(&scene), [None; 2]);
    }
}

#[tokio::test]
async fn a_new_group_gets_the_quotas_of_the_others() {
    let mut scene = scene(&json!({"brokers": {"groups": 1}})).await;
    let key = (QuotaKind::User, "app".to_owned());
    scene.brokers[0].limits.quotas.insert(key, reading(9));
    scene.world.edit(&json!({"brokers": {"groups": 2}}));
    scene.settle().await;
    assert!(scene.brokers[1].takes_sends());
    assert_eq!(read_limits(&scene), [Some(9); 2]);
}

#[tokio::test]
async fn the_default_quota_of_users_comes_and_goes_without_a_restart() {
    let mut scene = scene(&json!({})).await;
    let starts = scene.starts();
    let quota = json!({"defaultUserQuota": {"readMessagesPerSecond": 5}});
    scene.world.edit(&quota);
    scene.settle().await;
    assert_eq!(read_limits(&scene), [Some(5); 2]);
    assert_eq!(
        scene.status()["defaultUserQuota"],
        json!({"summary": "2/2"})
    );
    scene.world.edit(&json!({"defaultUserQuota": null}));
    scene.settle().await;
    assert_eq!(read_limits(&scene), [None; 2]);
    assert_eq!(scene.status()["defaultUserQuota"], Value::Null);
    assert_eq!(scene.starts(), starts);
}

#[tokio::test]
async fn a_shorter_default_retention_reaches_no_file_before_its_annotation() {
    let mut scene = scene(&json!({"archive": {"url": "s3://a", "retention": "30d"}})).await;
    let files =
        |scene: &Scene| scene.world.objects[&path(Kind::ConfigMap, "shop-broker-0")].to_string();
    scene.world.edit(&json!({"archive": {"retention": "1d"}}));
    scene.settle().await;
    let status = scene.status().to_string();
    assert!(status.contains("about 2500 messages"), "{status}");
    assert!(files(&scene).contains("archiveRetentionMillis=2592000000"));
    (scene.world).put(&path(Kind::RocketMQCluster, "shop"), confirming("1d"));
    scene.settle().await;
    assert!(files(&scene).contains("archiveRetentionMillis=86400000"));
}

#[tokio::test]
async fn a_lower_file_reserved_time_needs_its_annotation_only_if_messages_are_older() {
    let hours = |it: &str| json!({"brokers": {"config": {"fileReservedTime": it}}});
    let mut scene = scene(&hours("876000")).await;
    let files =
        |scene: &Scene| scene.world.objects[&path(Kind::ConfigMap, "shop-broker-0")].to_string();
    // The brokers' oldest message is from 1970.
    for next in ["875000", "5"] {
        scene.world.edit(&hours(next));
        scene.settle().await;
        assert!(files(&scene).contains("fileReservedTime=875000"));
    }
    assert!(scene.status().to_string().contains("allow-retention=5h"));
    (scene.world).put(&path(Kind::RocketMQCluster, "shop"), confirming("5h"));
    scene.settle().await;
    assert!(files(&scene).contains("fileReservedTime=5"));
}
