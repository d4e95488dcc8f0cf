//! What a group that is removed waits for.

use super::brokers::Scene;
use super::*;
use rmq_protocol::remoting::request_code as code;

/// An answer about one queue of `orders`.
fn of_queue(id: i32, offsets: &Value) -> String {
    let queue = json!({"brokerName": "broker-1", "queueId": id, "topic": "orders"});
    format!(r#"{{"offsetTable":{{{queue}:{offsets}}}}}"#)
}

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

#[tokio::test]
async fn messages_in_a_queue_that_is_read_and_no_longer_written_are_waited_for() {
    let mut scene = running().await;
    let left = of_queue(7, &json!({"brokerOffset": 9, "consumerOffset": 4}));
    scene.brokers[1].says.insert(code::GET_CONSUME_STATS, left);
    assert_eq!(kept(&mut scene).await["drain"]["remainingMessages"], 5);
    scene.brokers[1].says.clear();
    assert_goes(&mut scene).await;
}

#[tokio::test]
async fn a_consumer_group_that_has_read_a_topic_on_another_broker_only_is_waited_for() {
    let mut scene = running().await;
    let nobody = (code::GET_BROKER_CONSUME_STATS, "{}".to_owned());
    let stored = of_queue(0, &json!({"minOffset": 2, "maxOffset": 9}));
    scene.brokers[1].says = [nobody.clone(), (code::GET_TOPIC_STATS_INFO, stored)].into();
    let drain = &kept(&mut scene).await["drain"];
    assert_eq!(drain["remainingMessages"], 7);
    assert_eq!(drain["slowestGroup"], "billing");
    // What nobody reads anywhere is not.
    scene.brokers[0].says = [nobody].into();
    assert_goes(&mut scene).await;
}

#[tokio::test]
async fn no_group_is_called_drained_while_another_cannot_say_who_reads_there() {
    let mut scene = running().await;
    let pod = path(Kind::Pod, "shop-broker-0-0");
    let status = scene.world.objects[&pod]["status"].clone();
    scene.world.put(&pod, json!({"status": {"podIP": null}}));
    let why = kept(&mut scene).await["transition"]["reason"].to_string();
    assert!(why.contains("broker-0 does not say who reads"), "{why}");
    scene.world.put(&pod, json!({"status": status}));
    assert_goes(&mut scene).await;
}

#[tokio::test]
async fn what_a_tool_has_not_read_after_a_look_at_a_topic_is_not_waited_for() {
    let mut scene = running().await;
    let left = of_queue(0, &json!({"brokerOffset": 9, "consumerOffset": 4}));
    let of = |group: &str| {
        let stats = format!(r#"{{"consumeStatsList":[{{"{group}":[{left}]}}]}}"#);
        [(code::GET_BROKER_CONSUME_STATS, stats)].into()
    };
    scene.brokers[1].says = of("billing");
    assert_eq!(kept(&mut scene).await["drain"]["remainingMessages"], 5);
    scene.brokers[1].says = of(rmq_admin::TOOLS_GROUP);
    assert_goes(&mut scene).await;
}
