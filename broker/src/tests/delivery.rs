//! One group's state of one message.

use rmq_protocol::{
    body::{DeliveryStage, QueueDelivery},
    header::GET_DELIVERY,
    remoting::{Command, request_code},
};

use super::{
    TestBroker, ok,
    pop_client::{ASK, Ask, GROUP, TOPIC},
};

async fn with_four_messages() -> TestBroker {
    let broker = TestBroker::to_pop(1, "").await;
    for body in ["0", "1", "2", "3"] {
        broker.send(TOPIC, body).await;
    }
    broker
}

async fn delivery(broker: &TestBroker, offset: &str) -> QueueDelivery {
    let fields = [
        ("consumerGroup", GROUP),
        ("topic", TOPIC),
        ("queueId", "0"),
        ("offset", offset),
    ];
    QueueDelivery::from_json(&ok(broker.ask_with(GET_DELIVERY, &fields).await).body).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_are_acknowledged_out_of_order_each_have_their_own_state() {
    let broker = with_four_messages().await;
    let popped = broker.pop(&Ask { max: 3, ..ASK }).await;
    for index in [0, 2] {
        ok(broker.ack_of(&popped.messages[index]).await);
    }
    for (offset, stage) in [
        ("0", DeliveryStage::Finished),
        ("1", DeliveryStage::InFlight),
        ("2", DeliveryStage::Finished),
        ("3", DeliveryStage::Waiting),
    ] {
        let state = delivery(&broker, offset).await;
        assert_eq!((state.stage, state.oldest, state.ordered), (stage, 1, None));
        assert_eq!(state.visible_at.is_some(), offset == "1");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_unacknowledged_message_blocks_an_ordered_queue() {
    let broker = with_four_messages().await;
    let ask = Ask {
        max: 2,
        order: true,
        ..ASK
    };
    let popped = broker.pop(&ask).await;
    ok(broker.ack_of(&popped.messages[0]).await);
    ok(broker.change(&popped.messages[1], 0).await.0);
    let again = broker.pop_waiting(&ask).await;
    let head = delivery(&broker, "3").await.ordered.unwrap();
    assert_eq!((head.offset, head.behind, head.deliveries), (1, 2, Some(2)));
    broker.ack_all(&again).await;
    assert_eq!(delivery(&broker, "3").await.ordered, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_marks_the_unacknowledged_messages_as_skipped_and_a_restart_keeps_the_marks() {
    let mut broker = with_four_messages().await;
    let popped = broker.pop(&Ask { max: 3, ..ASK }).await;
    for index in [0, 2] {
        ok(broker.ack_of(&popped.messages[index]).await);
    }
    let to_the_end = [
        ("group", GROUP),
        ("topic", TOPIC),
        ("timestamp", "-1"),
        ("isForce", "true"),
    ];
    ok(broker
        .ask_with(request_code::INVOKE_BROKER_TO_RESET_OFFSET, &to_the_end)
        .await);
    broker.restart().await;
    for (offset, skipped) in [("0", false), ("1", true), ("2", false), ("3", true)] {
        assert_eq!(delivery(&broker, offset).await.skipped, skipped, "{offset}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_locked_queue_names_the_client_that_holds_it() {
    let broker = with_four_messages().await;
    assert_eq!(delivery(&broker, "2").await, QueueDelivery::default());
    let lock = r#"{"consumerGroup":"G","clientId":"c1","mqSet":[{"topic":"T","brokerName":"b","queueId":0}]}"#;
    ok(broker
        .call(Command::request(request_code::LOCK_BATCH_MQ).with_body(lock))
        .await);
    let head = delivery(&broker, "2").await.ordered.unwrap();
    assert_eq!(
        (head.offset, head.behind, head.client_id.as_deref()),
        (0, 3, Some("c1"))
    );
}
