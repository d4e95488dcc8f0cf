//! Ordered groups: one batch of a queue at a time.

use rmq_protocol::{
    pop::{OrderInfoFile, parse_order_counts},
    remoting::request_code as code,
};
use rmq_testing::eventually;

use super::{
    TestBroker, ok,
    pop_client::{ASK, Ask, GROUP, TOPIC},
    refused,
};

const ORDER: Ask = Ask { order: true, ..ASK };
const SHORT: Ask = Ask {
    invisible: 1000,
    ..ORDER
};

async fn with_messages(lines: &str) -> TestBroker {
    let broker = TestBroker::to_pop(1, lines).await;
    for body in ["1", "2", "3", "4"] {
        broker.send(TOPIC, body).await;
    }
    broker
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_behind_a_batch_comes_before_all_of_it_is_acked() {
    let broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 3, ..ORDER }).await;
    assert_eq!(first.bodies(), ["1", "2", "3"]);
    assert_eq!(first.header().revive_qid, 999);
    assert_eq!(broker.pop(&ORDER).await.command.code, 210);
    ok(broker.ack_of(&first.messages[1]).await);
    assert_eq!(broker.committed(GROUP, TOPIC).await, "0");
    ok(broker.ack_of(&first.messages[0]).await);
    assert_eq!(broker.committed(GROUP, TOPIC).await, "2");
    assert_eq!(broker.pop(&ORDER).await.command.code, 210);
    ok(broker.ack_of(&first.messages[2]).await);
    let next = broker.pop(&ORDER).await;
    assert_eq!(next.bodies(), ["4"]);
    // Twice is no fault, what is none of the batch is one.
    ok(broker.ack_of(&first.messages[2]).await);
    let mut strange = next.messages[0].clone();
    strange.offset = 4;
    refused(&broker.ack_of(&strange).await, 13, "not in flight");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_is_replayed_from_its_first_unacked_message_with_its_counts() {
    let broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 3, ..ORDER }).await;
    ok(broker.ack_of(&first.messages[1]).await);
    for index in [0, 2] {
        ok(broker.change(&first.messages[index], 0).await.0);
    }
    let again = broker.pop_waiting(&ORDER).await;
    assert_eq!(again.bodies(), ["1", "2", "3"]);
    let counts = again.header().order_count_info.unwrap().into_owned();
    let counts = parse_order_counts(&counts).unwrap();
    let of = |offset| {
        counts
            .iter()
            .find(|one| one.offset == offset)
            .map(|one| one.count)
    };
    assert_eq!(
        (of(Some(0)), of(Some(2)), of(None)),
        (Some(1), Some(1), Some(1))
    );
    // The first delivery's handles are stale; saying so is no fault.
    ok(broker.ack_of(&first.messages[0]).await);
    assert_eq!(broker.committed(GROUP, TOPIC).await, "0");
    broker.ack_all(&again).await;
    assert_eq!(broker.pop(&ORDER).await.bodies(), ["4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attempt_with_a_name_too_long_to_keep_is_refused_and_holds_nothing() {
    let broker = with_messages("").await;
    let long = Ask {
        attempt: Some("x".repeat(257).leak()),
        ..ORDER
    };
    let remark = broker.pop(&long).await.command.remark.unwrap();
    assert!(remark.contains("attemptId is longer"), "{remark}");
    assert!(!broker.pop(&ORDER).await.messages.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_same_attempt_gets_the_same_messages_again_and_another_waits() {
    let broker = with_messages("").await;
    let mine = Ask {
        max: 1,
        attempt: Some("x"),
        ..ORDER
    };
    assert_eq!(broker.pop(&mine).await.bodies(), ["1"]);
    assert_eq!(broker.pop(&mine).await.bodies(), ["1"]);
    let other = Ask {
        attempt: Some("y"),
        ..mine
    };
    assert_eq!(broker.pop(&other).await.command.code, 210);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_ordered_pop_is_woken_by_the_ack_of_the_batch_before_it() {
    let broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 3, ..ORDER }).await;
    let long = Ask {
        poll: 1_000_000,
        ..ORDER
    };
    let acking = async {
        let fields = [
            ("consumerGroup", GROUP),
            ("topic", TOPIC),
            ("queueId", "-1"),
        ];
        eventually("the pop waits", async || {
            let answer = ok(broker.ask_with(code::POLLING_INFO, &fields).await);
            answer.ext.get("pollingNum") == Some("1")
        })
        .await;
        broker.ack_all(&first).await;
    };
    let (next, ()) = tokio::join!(broker.pop(&long), acking);
    assert_eq!(next.bodies(), ["4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_time_of_an_ordered_message_keeps_its_handle() {
    let broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 1, ..ORDER }).await;
    let (answer, changed) = broker.change(&first.messages[0], 0).await;
    ok(answer);
    assert_eq!(
        changed.receipt().pop_time,
        first.messages[0].receipt().pop_time
    );
    let again = broker.pop_waiting(&ORDER).await;
    assert_eq!(again.bodies(), ["1"]);
    broker.ack_all(&again).await;
    let (answer, changed) = broker.change(&again.messages[0], 5000).await;
    ok(answer);
    assert_eq!(changed.receipt().pop_time, 0, "it was consumed already");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ordered_message_that_always_fails_is_a_dead_letter_and_blocks_its_queue_no_more() {
    let broker = with_messages("").await;
    let body = format!(r#"{{"groupName":"{GROUP}","retryMaxTimes":1}}"#);
    ok(broker
        .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, body)
        .await);
    let ask = Ask { max: 1, ..SHORT };
    for _ in 0..2 {
        assert_eq!(broker.pop_waiting(&ask).await.bodies(), ["1"]);
    }
    assert_eq!(broker.pop_waiting(&ask).await.bodies(), ["2"]);
    assert_eq!(broker.pull("tool", ("%DLQ%G", 0), 0).await.bodies, ["1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_stays_in_flight_over_a_restart_and_its_handles_count() {
    let mut broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 2, ..ORDER }).await;
    ok(broker.ack_of(&first.messages[0]).await);
    broker.restart().await;
    let path = broker.folder().join("config/consumerOrderInfo.json");
    let file = OrderInfoFile::from_json(&std::fs::read(path).unwrap()).unwrap();
    let info = &file.table["T@G"][&0];
    assert_eq!(
        (info.commit_bits, info.offsets.as_slice()),
        (1, [0, 1].as_slice())
    );
    assert_eq!(broker.pop(&ORDER).await.command.code, 210);
    ok(broker.ack_of(&first.messages[1]).await);
    assert_eq!(broker.pop(&ORDER).await.bodies(), ["3", "4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_kill_an_ordered_group_waits_and_gets_its_messages_again_in_order() {
    let mut broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 2, ..SHORT }).await;
    assert_eq!(first.bodies(), ["1", "2"]);
    broker.kill();
    broker.start_again().await;
    let again = broker.pop_waiting(&ORDER).await;
    assert_eq!(again.bodies()[..2], ["1", "2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_two_kills_without_a_file_of_batches_an_ordered_group_skips_nothing() {
    let mut broker = with_messages("").await;
    let first = broker.pop(&Ask { max: 2, ..SHORT }).await;
    assert_eq!(first.bodies(), ["1", "2"]);
    for _ in 0..2 {
        broker.kill();
        // On a slow computer it was written.
        super::storage::remove_table(broker.folder(), "consumerOrderInfo.json");
        broker.start_again().await;
    }
    let again = broker.pop_waiting(&ORDER).await;
    assert_eq!(again.bodies(), ["1", "2", "3", "4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_comes_again_in_parts_no_larger_than_asked_for_each_after_the_acks_of_the_last() {
    let broker = TestBroker::to_pop(1, "").await;
    // The one that is filtered out lets a read run further than the part.
    for (body, tag) in [("1", "a"), ("-", "b"), ("2", "a"), ("3", "a"), ("4", "a")] {
        ok(broker.send_to((TOPIC, 0), body, &[("TAGS", tag)]).await);
    }
    let ask = |max| Ask {
        max,
        tags: Some("a"),
        ..ORDER
    };
    for message in &broker.pop(&ask(4)).await.messages {
        ok(broker.change(message, 0).await.0);
    }
    for wanted in [["1", "2"], ["3", "4"]] {
        let part = broker.pop(&ask(2)).await;
        assert_eq!(part.bodies(), wanted);
        assert_eq!(broker.pop(&ask(2)).await.command.code, 210);
        broker.ack_all(&part).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_in_flight_of_a_queue_that_is_not_read_any_more_are_changed_and_acked() {
    for ask in [ORDER, ASK] {
        let broker = TestBroker::to_pop(2, "").await;
        ok(broker.send_to((TOPIC, 1), "a", &[]).await);
        let popped = broker.pop(&ask).await;
        broker.topic(TOPIC, 1).await;
        let (answer, changed) = broker.change(&popped.messages[0], 300_000).await;
        ok(answer);
        ok(broker.ack_of(&changed).await);
        let fields = [("consumerGroup", GROUP), ("topic", TOPIC), ("queueId", "1")];
        let answer = ok(broker.ask_with(code::QUERY_CONSUMER_OFFSET, &fields).await);
        assert_eq!(answer.ext.get("offset"), Some("1"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeated_attempt_gets_its_own_batch_before_the_messages_of_other_queues() {
    let broker = TestBroker::to_pop(16, "").await;
    for queue in 0..16 {
        ok(broker
            .send_to((TOPIC, queue), &queue.to_string(), &[])
            .await);
    }
    let ask = Ask {
        max: 1,
        attempt: Some("lost"),
        ..ORDER
    };
    let lost = broker.pop(&ask).await;
    for _ in 0..4 {
        assert_eq!(broker.pop(&ask).await.bodies(), lost.bodies());
    }
}
