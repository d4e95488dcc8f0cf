//! What a group that is removed waits for, and what it keeps when it comes back.

use super::brokers::Scene;
use super::*;
use rmq_protocol::body::{Holding, HoldingKind, Holdings, TopicConfig};
use rmq_protocol::remoting::request_code as code;
use rmq_types::{Clock as _, SystemClock};

async fn running() -> Scene {
    let mut scene = Scene::new("Internal").await;
    scene.settle().await;
    scene
}

/// Asks for one group; the status of the other one, which must stay.
async fn kept(scene: &mut Scene) -> Value {
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    scene.settle().await;
    assert!(scene.brokers[1].runs, "it was removed");
    scene.group_status(1).clone()
}

async fn assert_goes(scene: &mut Scene) {
    scene.settle().await;
    assert!(!scene.brokers[1].runs, "{}", scene.group_status(1));
}

/// No consumer group has an offset anywhere.
async fn without_readers() -> Scene {
    let mut scene = running().await;
    for broker in &mut scene.brokers {
        broker.says = [(code::GET_BROKER_CONSUME_STATS, "{}".to_owned())].into();
    }
    scene
}

fn give_up(scene: &mut Scene, values: &[&str]) {
    scene.world.edit(&json!({"scaleIn": {"giveUp": values}}));
}

const EXPENDABLE: [&str; 3] = ["DeadLetters", "History", "TopicsWithoutReader"];

#[tokio::test]
async fn what_a_consumer_will_get_is_waited_for_and_named_whatever_is_given_up() {
    let start = running().await;
    for (policy, kind, words) in [
        (
            "WaitConsumed",
            HoldingKind::Timer,
            "3 pending timer messages",
        ),
        (
            "WaitConsumed",
            HoldingKind::Light,
            "of orders in light queues",
        ),
        ("WaitRetention", HoldingKind::Delayed, "3 delayed messages"),
        (
            "WaitRetention",
            HoldingKind::Transaction,
            "3 open transactions",
        ),
    ] {
        let mut scene = start.clone();
        scene.world.edit(&json!({"scaleIn": {"policy": policy}}));
        give_up(&mut scene, &EXPENDABLE);
        scene.brokers[1].hold(kind, 3);
        let status = kept(&mut scene).await;
        assert_eq!(status["drain"]["remainingMessages"], 3);
        assert!(
            status["transition"]["reason"].to_string().contains(words),
            "{status}"
        );
        scene.brokers[1].hold(HoldingKind::Consumed, 3);
        assert_goes(&mut scene).await;
    }
}

#[tokio::test]
async fn what_no_consumer_waits_for_goes_only_with_the_value_that_the_status_names() {
    let start = without_readers().await;
    for (kind, value) in [
        (HoldingKind::DeadLetter, "DeadLetters"),
        (HoldingKind::History, "History"),
        (HoldingKind::NoReader, "TopicsWithoutReader"),
        (HoldingKind::LightNoReader, "TopicsWithoutReader"),
    ] {
        let mut scene = start.clone();
        scene.brokers[1].hold(kind, 5);
        let others: Vec<_> = EXPENDABLE.into_iter().filter(|it| *it != value).collect();
        give_up(&mut scene, &others);
        kept(&mut scene).await;
        let why = scene.status()["waitingOn"]["reason"].to_string();
        let remedy = format!("add {value} to the cluster's spec.scaleIn.giveUp");
        assert!(why.contains("of orders") && why.contains(&remedy), "{why}");
        give_up(&mut scene, &[value]);
        assert_goes(&mut scene).await;
    }
}

#[tokio::test]
async fn what_cannot_be_counted_is_waited_for_and_never_reported_as_zero() {
    let mut scene = running().await;
    scene.brokers[1].holds.items = vec![Holding::unknown(HoldingKind::Timer, "not indexed yet")];
    let drain = &kept(&mut scene).await["drain"];
    assert_eq!(drain["remainingMessages"], Value::Null);
    assert!(drain["waitingFor"].to_string().contains("not indexed yet"));
}

#[tokio::test]
async fn unread_messages_of_a_long_retention_do_not_expire_with_the_log() {
    let mut scene = running().await;
    (scene.world).edit(&json!({"scaleIn": {"policy": "WaitRetention", "giveUp": ["History"]}}));
    scene.brokers[1].hold(HoldingKind::Unread, 4);
    let history = Holding::counted(HoldingKind::History, "orders", None, 9);
    scene.brokers[1].holds.items.push(history);
    assert_eq!(kept(&mut scene).await["drain"]["remainingMessages"], 4);
    scene.brokers[1].hold(HoldingKind::Unread, 4);
    assert_goes(&mut scene).await;
}

#[tokio::test]
async fn a_consumer_group_that_has_read_a_topic_on_another_broker_only_is_waited_for() {
    let mut scene = running().await;
    store_unread_orders(&mut scene);
    let drain = &kept(&mut scene).await["drain"];
    assert_eq!(drain["remainingMessages"], 7);
    assert_eq!(drain["slowestGroup"], "billing");
}

#[tokio::test]
async fn a_kept_volume_is_named_unless_its_group_was_drained_since_it_was_last_open() {
    let mut scene = running().await;
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    assert_goes(&mut scene).await;
    scene.assert_stable();
    scene.world.edit(&json!({"brokers": {"groups": 2}}));
    scene.settle().await;
    // As after a deletion of the cluster, which takes everything of the group but its volume.
    let claim = path(Kind::PersistentVolumeClaim, "data-shop-broker-1-0");
    (scene.world.objects).retain(|at, _| *at == claim || !at.contains("shop-broker-1"));
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    scene.settle().await;
    let degraded = scene.condition("Degraded");
    assert_eq!(degraded["reason"], "VolumeNotDrained");
    for words in ["data-shop-broker-1-0", "brokers.groups to 2"] {
        assert!(
            degraded["message"].to_string().contains(words),
            "{degraded}"
        );
    }
    let given_up = json!({"metadata": {"annotations": {"rocketmq.rs/drained": "true"}}});
    scene.world.put(&claim, given_up);
    scene.settle().await;
    assert_eq!(scene.condition("Degraded")["status"], "False");
}

#[tokio::test]
async fn the_status_names_a_topic_with_messages_beyond_its_read_queues() {
    let mut scene = running().await;
    let runtime = json!({"table": {"hiddenMessages_orders": "3"}}).to_string();
    scene.brokers[1].says = [(code::GET_BROKER_RUNTIME_INFO, runtime)].into();
    scene.settle().await;
    assert_eq!(
        scene.status()["hiddenMessages"],
        json!(["orders on broker-1"])
    );
}

fn silence_first_group(scene: &mut Scene) {
    let pod = path(Kind::Pod, "shop-broker-0-0");
    scene.world.put(&pod, json!({"status": {"podIP": null}}));
}

/// The second group holds seven old messages of `orders`, and no consumer has been there. They may go if none reads it.
fn store_unread_orders(scene: &mut Scene) {
    give_up(scene, &["TopicsWithoutReader"]);
    scene.brokers[1].hold(HoldingKind::NoReader, 7);
    scene.brokers[1].says = [
        (code::GET_BROKER_CONSUME_STATS, "{}".to_owned()),
        (code::GET_ALL_TOPIC_CONFIG, with_queues(1)),
    ]
    .into();
}

fn assert_waits_for_first_group(status: &Value) {
    let why = status["transition"]["reason"].to_string();
    let wanted = "cannot list the consumer groups of the topics on broker-0";
    assert!(why.contains(wanted), "{status}");
}

#[tokio::test]
async fn a_group_with_messages_waits_for_a_silent_group_whose_consumers_were_never_seen() {
    let mut scene = running().await;
    store_unread_orders(&mut scene);
    silence_first_group(&mut scene);
    assert_waits_for_first_group(&kept(&mut scene).await);
}

#[tokio::test]
async fn a_drain_that_depends_on_no_consumer_does_not_wait_for_a_silent_group() {
    for policy in ["WaitConsumed", "WaitRetention"] {
        let mut scene = running().await;
        if policy == "WaitRetention" {
            store_unread_orders(&mut scene);
        }
        let change = |scene: &mut Scene| {
            let spec = json!({"scaleIn": {"policy": policy}, "brokers": {"groups": 1}});
            scene.world.edit(&spec);
        };
        silence_first_group(&mut scene);
        scene.without_restart(change).await;
        assert!(!scene.brokers[1].runs, "{}", scene.group_status(1));
    }
}

fn lose_first_group_and_remove_second(scene: &mut Scene) {
    silence_first_group(scene);
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
}

#[tokio::test]
async fn the_consumers_that_a_silent_group_had_are_waited_for_and_the_group_itself_is_not() {
    for has_consumer in [true, false] {
        let mut scene = running().await;
        store_unread_orders(&mut scene);
        if !has_consumer {
            scene.brokers[0].says = [(code::GET_BROKER_CONSUME_STATS, "{}".to_owned())].into();
        }
        scene
            .without_restart(lose_first_group_and_remove_second)
            .await;
        assert_eq!(scene.brokers[1].runs, has_consumer);
        if has_consumer {
            assert_eq!(scene.group_status(1)["drain"]["remainingMessages"], 7);
        }
    }
}

#[tokio::test]
async fn a_group_that_got_a_topic_of_a_silent_group_later_waits_for_that_group() {
    let mut scene = running().await;
    scene.brokers[0].says = [
        (code::GET_BROKER_CONSUME_STATS, "{}".to_owned()),
        (code::GET_ALL_TOPIC_CONFIG, with_queues(1)),
    ]
    .into();
    let change = |scene: &mut Scene| {
        lose_first_group_and_remove_second(scene);
        store_unread_orders(scene);
    };
    scene.without_restart(change).await;
    assert_waits_for_first_group(scene.group_status(1));
}

#[tokio::test]
async fn an_empty_group_stays_while_producers_may_send_to_it_by_an_old_route() {
    let mut scene = running().await;
    scene.world.edit(&json!({"scaleIn": {"quietPeriod": "1h"}}));
    let assert_waits = |status: Value| {
        let why = status["transition"]["reason"].to_string();
        assert!(why.contains("old route"), "{status}");
        assert_eq!(status["drain"]["remainingMessages"], Value::Null);
    };
    assert_waits(kept(&mut scene).await);
    let long_ago = json!({"status": {"drain": {"closedAt": "2020-01-01T00:00:00Z"}}});
    let group = path(Kind::BrokerGroup, "shop-broker-1");
    scene.world.put(&group, long_ago);
    scene.brokers[1].holds.newest_at = Some(SystemClock.now().millis());
    assert_waits(kept(&mut scene).await);
    scene.brokers[1].holds = Holdings::default();
    assert_goes(&mut scene).await;
}

/// All topics of a broker: `orders`.
fn with_queues(queues: i32) -> String {
    let mut orders = TopicConfig::named("orders");
    (orders.read_queue_nums, orders.write_queue_nums) = (queues, queues);
    json!({"topicConfigTable": {"orders": orders}}).to_string()
}

#[tokio::test]
async fn reconciles_fetch_each_version_of_a_table_once() {
    let mut scene = running().await;
    for broker in &mut scene.brokers {
        broker.table_version = Some("1");
    }
    scene
        .without_restart(|scene| scene.brokers[1].table_version = Some("2"))
        .await;
    assert_eq!(scene.brokers[0].tables_sent, ["1", "1"]);
    assert_eq!(scene.brokers[1].tables_sent, ["1", "1", "2", "2"]);
}

#[tokio::test]
async fn a_group_that_is_asked_for_again_keeps_its_queues_unless_its_disk_is_new() {
    for (permission, is_overwritten) in [("4", false), ("5", true)] {
        let mut scene = running().await;
        for (broker, queues) in scene.brokers.iter_mut().zip([4, 16]) {
            broker.says = [(code::GET_ALL_TOPIC_CONFIG, with_queues(queues))].into();
        }
        // Something is copied either way.
        let groups = json!({"subscriptionGroupTable": {"billing": {"groupName": "billing"}}});
        let groups = (code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, groups.to_string());
        scene.brokers[0].says.extend([groups.clone()]);
        let closed = ("brokerPermission".to_owned(), permission.to_owned());
        scene.brokers[1].config.extend([closed]);
        scene.pass(usize::MAX).await;
        let changes = &scene.brokers[1].orders.changes;
        assert_eq!(
            changes.len(),
            1 + usize::from(is_overwritten),
            "{changes:?}"
        );
        scene.brokers[1].says.extend([groups]);
        scene.pass(usize::MAX).await;
        assert!(scene.brokers[1].takes_sends());
    }
}

#[tokio::test]
async fn a_name_that_another_cluster_has_at_the_name_servers_is_neither_taken_nor_unregistered() {
    let mut scene = Scene::new("Internal").await;
    let other = [
        ("brokerClusterName", "host"),
        ("brokerName", "broker-1"),
        ("brokerIP1", "127.0.0.9"),
    ];
    scene.brokers[1].config = other.map(|(key, value)| (key.into(), value.into())).into();
    scene.brokers[1].registered = true;
    scene.settle().await;
    assert_eq!(scene.starts(), [1, 0]);
    let status = scene.status().to_string();
    assert!(
        status.contains("cluster host already has a group broker-1"),
        "{status}"
    );
    scene.world.edit(&json!({"brokers": {"groups": 1}}));
    scene.settle().await;
    assert!(scene.brokers[1].registered);
}
