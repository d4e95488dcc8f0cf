//! A light queue in the views that other queues have: lag, message state, deletion and retention.

use std::time::Duration;

use rmq_protocol::{
    body::{ConsumeStats, ConsumeStatsList, DeliveryStage, Holdings, QueueDelivery},
    header::{GET_DELIVERY, GET_HOLDINGS},
    remoting::request_code as code,
};
use rmq_testing::eventually;

use super::{DEVICE, QUEUE, with_parent};
use crate::tests::{
    TestBroker, ok,
    pop_client::{ASK, Ask},
    rebuild::delete_topic,
    refused,
};

const LAG: &str = "rocketmq_consumer_lag_messages";
const POP: Ask = Ask {
    topic: QUEUE,
    queue: 0,
    ..ASK
};

/// The ready and the in-flight messages of each row of a group's progress.
async fn rows(broker: &TestBroker, group: &str, topic: &str) -> Vec<(i64, i64)> {
    let fields = [("consumerGroup", group), ("topic", topic)];
    let response = ok(broker.ask_with(code::GET_CONSUME_STATS, &fields).await);
    let table = ConsumeStats::from_json(&response.body)
        .unwrap()
        .offset_table;
    table.values().map(|it| it.ready_and_in_flight(0)).collect()
}

async fn held(broker: &TestBroker, topic: &str) -> u64 {
    let response = ok(broker.ask_with(GET_HOLDINGS, &[("topic", topic)]).await);
    let items = Holdings::from_json(&response.body).unwrap().items;
    items.iter().map(|it| it.messages.unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lag_in_any_number_of_light_queues_is_one_row_and_one_series() {
    let mut broker = with_parent("").await;
    let names: Vec<_> = (0..100).map(|it| format!("{QUEUE}${it}")).collect();
    broker.dispatch(&names.join(","), &["x"; 5]).await;
    for name in &names {
        broker.commit("G", (name, 0), 1).await;
        broker.commit(DEVICE, (name, 0), 2).await;
    }
    broker.restart().await;
    broker.let_pass(Duration::from_mins(1));
    broker.beat("x", "G", &["other"]).await;
    assert_eq!(rows(&broker, "G", "").await, [(400, 0)]);
    assert_eq!(rows(&broker, "G", &names[0]).await, [(4, 0)]);
    assert_eq!(rows(&broker, DEVICE, &names[0]).await, [(3, 0)]);
    assert_eq!(broker.lite_metric(LAG), "400");
    assert!(!broker.metrics().contains(QUEUE));
    let all = broker.ask_with(code::GET_BROKER_CONSUME_STATS, &[("isOrder", "false")]);
    let all = ConsumeStatsList::from_json(&ok(all.await).body).unwrap();
    assert_eq!(all.total_diff, 400);
    let activity = crate::tests::summary::figures(&broker).await;
    let group = activity.groups.iter().find(|it| it.name == "G").unwrap();
    assert_eq!(group.topics[0].ready, 400);
    assert!(group.topics[0].oldest_millis >= Some(60_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_popped_from_a_light_queue_is_in_flight_also_after_its_checkpoint_is_written() {
    let mut broker = with_parent("").await;
    broker.dispatch(QUEUE, &["x"; 5]).await;
    broker.pop_waiting(&Ask { max: 2, ..POP }).await;
    assert_eq!(rows(&broker, "G", "").await, [(3, 2)]);
    broker.restart().await;
    assert_eq!(rows(&broker, "G", "").await, [(3, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_message_is_waiting_in_flight_or_finished() {
    use DeliveryStage::{Finished, InFlight, Waiting};
    let broker = TestBroker::start_with("").await;
    broker.bind("").await;
    broker.subscribe("x", "a").await;
    broker.send_lite("a0 a1 a2").await;
    let popped = broker.receive("x").await;
    broker
        .ack_lite(&[popped[0].clone(), popped[2].clone()])
        .await;
    broker.send_lite("a3").await;
    for (offset, stage) in [
        ("0", Finished),
        ("1", InFlight),
        ("2", Finished),
        ("3", Waiting),
    ] {
        let fields = [
            ("consumerGroup", "L"),
            ("topic", "%LMQ%$P$a"),
            ("queueId", "0"),
            ("offset", offset),
        ];
        let response = ok(broker.ask_with(GET_DELIVERY, &fields).await);
        let found = QueueDelivery::from_json(&response.body).unwrap();
        assert_eq!((found.stage, found.oldest), (stage, 1), "{offset}");
        assert_eq!(found.visible_at.is_some(), stage == InFlight);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_message_past_its_retention_is_neither_lag_nor_held() {
    let broker = TestBroker::start_with("").await;
    broker.bind("").await;
    broker.subscribe("x", "a b").await;
    broker.send_lite("a0 a1 b0").await;
    broker.age(Duration::from_mins(10));
    broker.send_lite("a2").await;
    for (retention, all, of_a) in [("+retention=5m", 1, 1), ("+retention=1h", 4, 3)] {
        ok(broker.retain("P", retention).await);
        assert_eq!(rows(&broker, "L", "").await, [(all, 0)]);
        assert_eq!(rows(&broker, "L", "%LMQ%$P$a").await, [(of_a, 0)]);
        assert_eq!(held(&broker, "P").await, all.unsigned_abs());
        assert_eq!(held(&broker, "%LMQ%$P$a").await, of_a.unsigned_abs());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_has_expired_or_gone_with_its_topic_is_no_lag_in_a_light_queue() {
    let broker = with_parent("").await;
    broker.dispatch(QUEUE, &["old"; 3]).await;
    broker.commit("G", (QUEUE, 0), 1).await;
    broker.age(Duration::from_hours(2));
    broker.dispatch(QUEUE, &["new"]).await;
    ok(broker.retain("T", "+retention=1h").await);
    assert_eq!(rows(&broker, "G", "").await, [(1, 0)]);
    delete_topic(&broker, "T").await;
    assert_eq!(rows(&broker, "G", "").await, [(0, 0)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_retries_of_a_light_queue_are_deleted_with_it() {
    for (is_listed, invisible) in [(false, 100), (true, 100), (false, 600_000)] {
        let mut broker = with_parent("").await;
        let ask = Ask {
            topic: "%LMQ%a#",
            ..POP
        };
        broker.dispatch(ask.topic, &["old"]).await;
        broker.pop_waiting(&Ask { invisible, ..ask }).await;
        eventually("a short invisible time ends", async || {
            invisible > 100 || broker.light_end("%RETRY%G_%LMQ%a|23").await == 1
        })
        .await;
        broker.restart().await;
        if is_listed {
            let list = r#"{"topicList":["%LMQ%a#"]}"#.to_owned();
            ok(broker
                .ask_body(code::DELETE_TOPIC_IN_BROKER_LIST, list)
                .await);
        } else {
            delete_topic(&broker, ask.topic).await;
        }
        broker.dispatch(ask.topic, &["new"]).await;
        broker.restart().await;
        assert_eq!(broker.pop_waiting(&ask).await.bodies(), ["new"]);
        assert_eq!(rows(&broker, "G", "").await, [(0, 1)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_with_a_comma_is_an_empty_queue() {
    let broker = with_parent("").await;
    let (topic, device) = ("%LMQ%p2p%a,b%", "%LMQ%a,b");
    assert_eq!(broker.pull(device, (topic, 0), 0).await.answer.code, 19);
    broker.commit(device, (topic, 0), 0).await;
    assert_eq!(broker.light_end(topic).await, 0);
    assert_eq!(
        broker.pop(&Ask { topic, ..POP }).await.command.code,
        broker.pop(&POP).await.command.code
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_in_a_light_queue_is_cloned_by_the_name_of_the_queue() {
    let broker = with_parent("").await;
    broker.group("H").await;
    broker.dispatch(QUEUE, &["1", "2"]).await;
    broker.commit("G", (QUEUE, 0), 1).await;
    let fields = [
        ("srcGroup", "G"),
        ("destGroup", "H"),
        ("topic", QUEUE),
        ("offline", "true"),
    ];
    ok(broker.ask_with(code::CLONE_GROUP_OFFSET, &fields).await);
    assert_eq!(broker.light_offset("H", QUEUE).await, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parent_is_refused_a_retention_beyond_the_log_and_one_that_has_it_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let lines = format!(
        "archiveUrl=file://{}\narchiveIncarnation=one\n",
        folder.path().display()
    );
    let mut broker = with_parent(&lines).await;
    ok(broker.retain("plain", "+retention=30d").await);
    for (topic, change) in [
        ("T", "+retention=30d"),
        ("T", "+reserve.time=720"),
        ("new", "+message.type=LITE,+retention=30d"),
        ("plain", "+message.type=LITE"),
    ] {
        refused(
            &broker.retain(topic, change).await,
            29,
            "lite topics are not read from the archive",
        );
    }
    ok(broker.retain("T", "+retention=72h").await);
    assert_eq!(broker.retention_of("T").await.lite_millis, None);

    broker.restart_with("fileReservedTime=1\n").await;
    assert_eq!(broker.retention_of("T").await.lite_millis, Some(3_600_000));
    assert_eq!(broker.retention_of("plain").await.lite_millis, None);
    ok(broker.retain("T", "+lite.topic.expiration=60").await);
    ok(broker.retain("T", "+retention=48h").await);
}
