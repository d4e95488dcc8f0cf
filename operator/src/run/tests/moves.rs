//! A topic that goes from one broker group to another, or loses queues.

use super::brokers::{Reply, Scene, listen};
use super::*;
use rmq_protocol::body::{HoldingKind, SubscriptionGroupConfig, TopicConfig};
use rmq_protocol::header::GET_ROSTER;
use rmq_protocol::remoting::{Command, request_code as code, response_code};

/// What a broker has of the topic `orders`, which the consumer group `billing` reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Orders {
    config: Option<TopicConfig>,
    /// What was changed, in order.
    pub(super) changes: Vec<String>,
}

impl Orders {
    pub(super) fn answer(&mut self, request: &Command) -> Option<Command> {
        let field = |name: &str| request.ext.get(name).unwrap();
        let with = |code: i32| Some(Command::response(request.opaque, code));
        let success = Command::success(request.opaque);
        let change = match request.code {
            code::GET_TOPIC_CONFIG => match &self.config {
                Some(config) => return Some(success.with_body(config.to_json())),
                None => return with(response_code::TOPIC_NOT_EXIST),
            },
            code::GET_ALL_TOPIC_CONFIG => {
                let table = json!({"topicConfigTable": {"orders": self.config.as_ref()?}});
                return Some(success.with_body(table.to_string()));
            }
            code::QUERY_CONSUMER_OFFSET => return with(response_code::QUERY_NOT_FOUND),
            code::UPDATE_AND_CREATE_TOPIC => {
                let mut config = TopicConfig::named("orders");
                config.read_queue_nums = field("readQueueNums").parse().unwrap();
                config.write_queue_nums = field("writeQueueNums").parse().unwrap();
                config.perm = field("perm").parse().unwrap();
                if request.ext.get("attributes").is_some() {
                    config.attributes = [("message.type".into(), "NORMAL".into())].into();
                }
                self.config = Some(config);
                format!("permission {}", field("perm"))
            }
            code::DELETE_TOPIC_IN_BROKER => {
                self.config = None;
                "deleted".to_owned()
            }
            code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => "a consumer group".to_owned(),
            code::UPDATE_CONSUMER_OFFSET => {
                format!("{} at {}", field("consumerGroup"), field("commitOffset"))
            }
            _ => return None,
        };
        self.changes.push(change);
        Some(success)
    }
}

fn place(scene: &mut Scene, spec: &Value) {
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic", "metadata": {"name": "second"},
        "spec": {"cluster": "shop", "topic": "orders", "readQueues": 1, "writeQueues": 1},
    });
    scene.world.put(&path(Kind::Topic, "second"), object);
    let spec = json!({"spec": spec});
    scene.world.put(&path(Kind::Topic, "second"), spec);
}

async fn status(scene: &mut Scene) -> Value {
    scene.look_at_topic().await;
    scene.world.objects[&path(Kind::Topic, "second")]["status"].clone()
}

/// The topic is on the first group, with 100 messages that `billing` has not read.
async fn on_first(deletion: &str) -> Scene {
    let mut scene = Scene::new("Internal").await;
    scene.world.edit(&json!({"scaleIn": {"quietPeriod": "1h"}}));
    scene.settle().await;
    place(
        &mut scene,
        &json!({"groups": [0], "deletionPolicy": deletion}),
    );
    assert_eq!(status(&mut scene).await["applied"], json!(["broker-0"]));
    assert_eq!(scene.brokers[1].orders, Orders::default());
    let billing = SubscriptionGroupConfig::named("billing");
    let groups = json!({"subscriptionGroupTable": {"billing": billing}});
    scene.brokers[0].hold(HoldingKind::NoReader, 100);
    scene.brokers[0].says = [
        (code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, groups.to_string()),
        (
            code::QUERY_TOPIC_CONSUME_BY_WHO,
            json!({"groupList": ["billing"]}).to_string(),
        ),
    ]
    .into();
    scene.brokers[0].orders.changes.clear();
    scene
}

fn closed_long_ago(scene: &mut Scene) {
    let first =
        json!({"broker": "broker-0", "closedAt": "2020-01-01T00:00:00Z", "remainingMessages": 0});
    let status = json!({"status": {"leaving": [first], "shrinking": [first]}});
    scene.world.put(&path(Kind::Topic, "second"), status);
}

#[track_caller]
fn assert_waits(status: &Value, words: &str) {
    let ready = &status["conditions"][0];
    assert_eq!(ready["status"], "False", "{status}");
    assert!(ready["message"].to_string().contains(words), "{status}");
}

#[tokio::test]
async fn a_topic_is_opened_at_its_new_place_and_leaves_the_old_one_when_it_is_consumed() {
    for (deletion, end) in [("Delete", &["deleted"][..]), ("Retain", &[])] {
        let mut scene = on_first(deletion).await;
        place(&mut scene, &json!({"groups": [1]}));
        let told = status(&mut scene).await;
        let arrival = [
            "permission 4",
            "a consumer group",
            "billing at 0",
            "permission 6",
        ];
        assert_eq!(scene.brokers[1].orders.changes, arrival);
        assert_eq!(told["leaving"][0]["remainingMessages"], 100);
        closed_long_ago(&mut scene);
        assert_waits(
            &status(&mut scene).await,
            "100 unread messages of orders for billing",
        );
        scene.brokers[0].hold(HoldingKind::Consumed, 100);
        let ready = &status(&mut scene).await["conditions"][0];
        assert_eq!(ready["status"], "True", "{ready}");
        assert_eq!(
            scene.brokers[0].orders.changes,
            [&["permission 4"], end].concat()
        );
        assert_eq!(scene.brokers[1].orders.changes, arrival);
    }
}

#[tokio::test]
async fn a_topic_that_somebody_opens_again_is_closed_and_its_producers_are_waited_for_anew() {
    let mut scene = on_first("Delete").await;
    scene.brokers[0].hold(HoldingKind::Consumed, 100);
    place(&mut scene, &json!({"groups": [1]}));
    closed_long_ago(&mut scene);
    assert_waits(&status(&mut scene).await, "producers may still have");
    assert_eq!(scene.brokers[0].orders.changes, ["permission 4"]);
}

#[tokio::test]
async fn a_topic_stays_open_while_no_group_that_it_is_meant_for_takes_sends() {
    let mut scene = on_first("Delete").await;
    place(&mut scene, &json!({"groups": [1, 2]}));
    assert_waits(&status(&mut scene).await, "the cluster has no group 2");
    place(&mut scene, &json!({"groups": [1]}));
    let closed = json!({"status": {"writable": false}});
    let group = path(Kind::BrokerGroup, "shop-broker-1");
    scene.world.put(&group, closed);
    assert_waits(&status(&mut scene).await, "do not accept sends yet");
    assert_eq!(scene.brokers[0].orders.changes, Vec::<String>::new());
}

#[tokio::test]
async fn a_group_that_is_added_does_not_get_a_topic_that_is_meant_for_others() {
    let mut scene = Scene::new("Internal").await;
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    scene.settle().await;
    place(&mut scene, &json!({"groups": [0]}));
    scene.look_at_topic().await;
    scene.world.edit(&json!({"brokers": {"groups": 2}}));
    scene.settle().await;
    assert!(scene.brokers[0].orders.config.is_some() && scene.brokers[1].takes_sends());
    assert_eq!(scene.brokers[1].orders, Orders::default());
}

#[tokio::test]
async fn a_topic_is_not_opened_and_its_time_not_forgotten_while_its_readers_are_unknown() {
    let mut scene = on_first("Delete").await;
    let says = scene.brokers[0].says.clone();
    let garbled = (code::QUERY_TOPIC_CONSUME_BY_WHO, "?".to_owned());
    scene.brokers[0].says.extend([garbled.clone()]);
    place(&mut scene, &json!({"groups": [1]}));
    assert_waits(
        &status(&mut scene).await,
        "cannot list the topic's consumer groups on broker-0",
    );
    assert_eq!(scene.brokers[1].orders, Orders::default());
    scene.brokers[0].says = says;
    scene.look_at_topic().await;
    closed_long_ago(&mut scene);
    scene.brokers[0].says.extend([garbled]);
    let told = status(&mut scene).await;
    assert_eq!(told["leaving"][0]["closedAt"], "2020-01-01T00:00:00Z");
}

#[tokio::test]
async fn a_move_deletes_lite_topics_and_history_only_when_they_are_given_up() {
    let start = on_first("Delete").await;
    for (kind, value) in [
        (HoldingKind::LightNoReader, "TopicsWithoutReader"),
        (HoldingKind::History, "History"),
    ] {
        let mut scene = start.clone();
        scene.brokers[0].hold(kind, 20);
        place(&mut scene, &json!({"groups": [1]}));
        scene.look_at_topic().await;
        closed_long_ago(&mut scene);
        assert_waits(&status(&mut scene).await, value);
        assert!(scene.brokers[0].orders.config.is_some());
        scene.world.edit(&json!({"scaleIn": {"giveUp": [value]}}));
        scene.look_at_topic().await;
        assert_eq!(scene.brokers[0].orders.config, None);
    }
}

#[tokio::test]
async fn a_move_that_deletes_nothing_does_not_wait_for_history() {
    let mut scene = on_first("Retain").await;
    scene.brokers[0].hold(HoldingKind::History, 20);
    place(&mut scene, &json!({"groups": [1]}));
    scene.look_at_topic().await;
    closed_long_ago(&mut scene);
    assert_eq!(status(&mut scene).await["conditions"][0]["status"], "True");
}

#[tokio::test]
async fn surplus_queues_are_closed_to_sends_then_drained_and_then_closed_to_reads() {
    let mut scene = on_first("Retain").await;
    let queues = |scene: &Scene| {
        let config = scene.brokers[0].orders.config.as_ref().unwrap();
        (config.write_queue_nums, config.read_queue_nums)
    };
    place(&mut scene, &json!({"readQueues": 16, "writeQueues": 16}));
    scene.look_at_topic().await;
    place(&mut scene, &json!({"readQueues": 8, "writeQueues": 8}));
    assert_eq!(
        status(&mut scene).await["shrinking"][0]["remainingMessages"],
        100
    );
    closed_long_ago(&mut scene);
    assert_waits(&status(&mut scene).await, "100 unread messages");
    assert_eq!(queues(&scene), (8, 16));

    scene.brokers[0].hold(HoldingKind::Consumed, 100);
    place(&mut scene, &json!({"readQueues": 4, "writeQueues": 4}));
    assert_waits(&status(&mut scene).await, "producers may still have");
    assert_eq!(queues(&scene), (4, 16));
    closed_long_ago(&mut scene);
    assert_eq!(status(&mut scene).await["conditions"][0]["status"], "True");
    assert_eq!(queues(&scene), (4, 4));
}

#[tokio::test]
async fn an_adopted_parent_keeps_its_type_while_its_lite_topics_hold_messages() {
    let mut scene = on_first("Retain").await;
    let config = scene.brokers[0].orders.config.as_mut().unwrap();
    config.attributes = [("message.type".into(), "LITE".into())].into();
    scene.brokers[0].hold(HoldingKind::Light, 20);
    closed_long_ago(&mut scene);
    assert_waits(&status(&mut scene).await, "in light queues");
    assert_eq!(scene.brokers[0].orders.changes, Vec::<String>::new());
}

#[tokio::test]
async fn the_last_group_of_a_topic_is_not_closed_until_the_topic_names_another() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    place(&mut scene, &json!({"groups": [1]}));
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    scene.settle().await;
    assert!(scene.brokers[1].takes_sends());
    let told = scene.status().to_string();
    assert!(
        told.contains("Topic second is not on any remaining"),
        "{told}"
    );
    place(&mut scene, &json!({"groups": [0]}));
    scene.settle().await;
    assert!(!scene.brokers[1].runs);
}

#[tokio::test]
async fn a_consumer_group_has_no_lag_while_a_broker_group_does_not_report() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let at = path(Kind::ConsumerGroup, "second");
    let object = json!({
        "apiVersion": "rocketmq.rs/v1alpha1", "kind": "ConsumerGroup",
        "metadata": {"name": "second"}, "spec": {"cluster": "shop"},
    });
    scene.world.put(&at, object);
    scene.look_at_topic().await;
    assert_eq!(scene.world.objects[&at]["status"]["lag"], 0);
    let pod = path(Kind::Pod, "shop-broker-1-0");
    scene.world.objects.remove(&pod);
    scene.look_at_topic().await;
    assert_eq!(scene.world.objects[&at]["status"]["lag"], Value::Null);
}

#[tokio::test]
async fn a_name_server_is_told_to_expect_a_lost_group_and_to_forget_only_a_removed_one() {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    let cluster = &scene.brokers[0].config["brokerClusterName"];
    let of = |cluster: &str| json!({"entry": {"cluster": cluster}});
    let roster = json!({"groups": {
        "broker-0": of(cluster), "broker-2": of(cluster), "java-0": of(cluster), "broker-3": of("other"),
    }});
    let changes = Arc::new(parking_lot::Mutex::new(BTreeSet::new()));
    let noted = Arc::clone(&changes);
    let reply: Reply = Arc::new(move |request| {
        let success = Command::success(request.opaque);
        if let Some(key) = request.ext.get("key") {
            noted.lock().insert((request.code, key.to_owned()));
        }
        match request.code {
            GET_ROSTER => success.with_body(roster.to_string()),
            code::GET_BROKER_CLUSTER_INFO => success.with_body("{}".to_owned()),
            _ => success,
        }
    });
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap().to_string();
    let mut server = tokio::task::JoinSet::new();
    server.spawn(listen(socket, reply));
    let spec = json!({"nameServer": {"externalRef": [address]}});
    scene.world.edit(&spec);
    scene.pass(usize::MAX).await;
    let expected = [
        (code::PUT_KV_CONFIG, "broker-1".to_owned()),
        (code::DELETE_KV_CONFIG, "broker-2".to_owned()),
    ];
    assert_eq!(*changes.lock(), expected.into());
}
