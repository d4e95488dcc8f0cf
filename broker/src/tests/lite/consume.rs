//! Subscriptions, pops, acks and expiry on one broker.

use std::time::Duration;

use rmq_protocol::{
    body::{OffsetOptionType, QuotaKind, QuotaLimit},
    header::PopLiteMessage,
};

use super::{super::refused, *};
use crate::tests::wrong_clock::{Meets, YEAR};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_gets_its_lite_topics_in_order_from_their_first_message() {
    let broker = TestBroker::for_lite("", "").await;
    broker.send_lite("a0 c0 a1").await;
    broker.subscribe("x", "a b").await;
    broker.send_lite("b0").await;
    let first = broker.pop_lite("x").await;
    assert_eq!(shown(&first), "a0 a1 b0");
    broker.send_lite("a2 b1").await;
    broker.ack_lite(&first[1..]).await;
    assert_eq!(shown(&broker.pop_lite("x").await), "b1");

    ok(broker.call(first[0].change(0)).await);
    let again = broker.receive("x").await;
    assert_eq!(shown(&again), "a0' a1");
    broker.ack_lite(&first).await;
    refused(&broker.call(first[0].change(0)).await, 208, "in flight");
    assert!(broker.pop_lite("x").await.is_empty());
    broker.ack_lite(&again).await;
    assert_eq!(shown(&broker.pop_lite("x").await), "a2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_pop_is_woken_by_a_message_a_subscription_an_ack_and_a_reset() {
    let broker = TestBroker::for_lite("", "").await;
    let woken_by = async |event: &dyn Fn() -> Command| {
        let (response, ()) = tokio::join!(broker.call(pop_request("x", 25_000)), async {
            (broker.lite_metric_reaches("rocketmq_held_lite_pops", "1")).await;
            ok(broker.call(event()).await);
        });
        messages(response)
    };
    broker.send_lite("a0").await;
    let first = woken_by(&|| control(LiteAction::PartialAdd, "x", "a b", None)).await;
    assert_eq!(shown(&first), "a0");
    broker.send_lite("a1").await;
    let second = woken_by(&|| first[0].request(code::ACK_MESSAGE)).await;
    assert_eq!(shown(&second), "a1");
    let reset = || {
        Command::request(code::INVOKE_BROKER_TO_RESET_OFFSET)
            .with_ext("topic", "%LMQ%$P$a")
            .with_ext("group", "L")
            .with_ext("queueId", "0")
            .with_ext("offset", "0")
            .with_ext("timestamp", "-1")
            .with_ext("isForce", "true")
    };
    assert_eq!(shown(&woken_by(&reset).await), "a0 a1");
    let send = || {
        let mut header = super::super::send_header(("P", 0));
        header.properties = Some("__LITE_TOPIC\u{1}b\u{2}".into());
        let command = Command::request(code::SEND_MESSAGE_V2).with_header(&header);
        command.with_body("b0")
    };
    assert_eq!(shown(&woken_by(&send).await), "b0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_notification_takes_nothing_and_an_attempt_gets_its_batch_again() {
    let broker = TestBroker::for_lite("", "").await;
    let has_message = async || {
        let fields = [
            ("consumerGroup", "L"),
            ("topic", "P"),
            ("queueId", "-1"),
            ("pollTime", "0"),
            ("bornTime", "0"),
            ("isLiteConsumer", "true"),
            ("clientId", "x"),
        ];
        let response = ok(broker.ask_with(code::NOTIFICATION, &fields).await);
        response.ext.is_true("hasMsg")
    };
    broker.send_lite("a0").await;
    assert!(!has_message().await);
    broker.subscribe("x", "a").await;
    assert!(has_message().await);
    for (attempt, expected) in [("one", "a0"), ("two", ""), ("one", "a0")] {
        let request = pop_request("x", 0).with_ext("attemptId", attempt);
        assert_eq!(shown(&messages(broker.call(request).await)), expected);
    }
    assert!(!has_message().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_offset_option_says_where_a_subscription_begins() {
    use OffsetOptionType::{Offset, Policy, TailN, Timestamp};
    let broker = TestBroker::for_lite("", "").await;
    broker.send_lite("a0 a1").await;
    broker.let_pass(Duration::from_mins(2));
    let between = broker.shared().now().millis() - 60_000;
    broker.send_lite("a2").await;
    let subscribe = async |kind, value| {
        let option = Some(OffsetOption { kind, value });
        (broker.call(control(LiteAction::PartialAdd, "x", "a", option))).await
    };
    for (kind, value, expected) in [
        (TailN, 1, "a2"),
        (Policy, OffsetOption::POLICY_LAST, ""),
        (Policy, OffsetOption::POLICY_MIN, "a0 a1 a2"),
        (Offset, 1, "a1 a2"),
        (Timestamp, between, "a2"),
        (Offset, 99, ""),
    ] {
        ok(subscribe(kind, value).await);
        let popped = broker.pop_lite("x").await;
        assert_eq!(shown(&popped), expected, "{kind:?} {value}");
        broker.ack_lite(&popped).await;
    }
    broker.send_lite("a3").await;
    ok(subscribe(Policy, OffsetOption::POLICY_MAX).await);
    broker.send_lite("a4").await;
    assert_eq!(shown(&broker.pop_lite("x").await), "a4");
    refused(&subscribe(TailN, -1).await, 29, "out of range");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_beyond_a_quota_is_refused_until_another_is_removed() {
    let quota = r#","+lite.sub.client.quota":"2","+lite.sub.reset.offset.unsubscribe":"true""#;
    let broker = TestBroker::for_lite("maxLiteSubscriptionCount=3", quota).await;
    let ask = async |action, client, names| broker.call(control(action, client, names, None)).await;
    broker.subscribe("x", "a b").await;
    let beyond = ask(LiteAction::PartialAdd, "x", "c").await;
    refused(&beyond, 2018, "lite.sub.client.quota");
    let beyond = ask(LiteAction::CompleteAdd, "y", "c d").await;
    refused(&beyond, 2018, "maxLiteSubscriptionCount");
    broker.send_lite("a0").await;
    broker.ack_lite(&broker.pop_lite("x").await).await;
    ok(ask(LiteAction::PartialRemove, "x", "a").await);
    ok(ask(LiteAction::CompleteAdd, "y", "a d").await);
    assert_eq!(shown(&broker.pop_lite("y").await), "a0");
    ok(ask(LiteAction::CompleteRemove, "x", "").await);
    assert_eq!(broker.lite_metric("rocketmq_lite_subscriptions"), "2");
    let refusals = broker.lite_metric("rocketmq_lite_subscriptions_refused_total");
    assert_eq!(refusals, "2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_leaves_no_offset_in_a_lite_topic_that_does_not_exist() {
    let attributes = concat!(
        r#","+lite.sub.model":"Exclusive","+lite.sub.reset.offset.exclusive":"true""#,
        r#","+lite.sub.reset.offset.unsubscribe":"true""#,
    );
    let broker = TestBroker::for_lite("", attributes).await;
    let offsets = || broker.shared().tables.offsets().light().len();
    broker.subscribe("x", "a b").await;
    broker.send_lite("a0").await;
    broker.ack_lite(&broker.pop_lite("x").await).await;
    broker.subscribe("y", "a b").await;
    assert_eq!(shown(&broker.pop_lite("y").await), "a0");
    assert_eq!(offsets(), 1);

    let queue = [("topic", "%LMQ%$P$a")];
    ok(broker.ask_with(code::DELETE_TOPIC_IN_BROKER, &queue).await);
    let remove = control(LiteAction::PartialRemove, "y", "a b", None);
    ok(broker.call(remove).await);
    assert_eq!(offsets(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wildcard_group_gets_old_and_new_lite_topics() {
    let broker = TestBroker::for_lite("", r#","+lite.sub.wildcard":"true""#).await;
    broker.send_lite("a0").await;
    let single = control(LiteAction::PartialAdd, "x", "a", None);
    refused(&broker.call(single).await, 604, "wildcard");
    assert_eq!(broker.lite_metric("rocketmq_consumer_lag_messages"), "1");
    assert_eq!(shown(&broker.receive("x").await), "a0");
    broker.send_lite("b0").await;
    assert_eq!(shown(&broker.receive("y").await), "b0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_that_do_not_fit_the_binding_or_the_limits_are_refused() {
    type Change = fn(&mut PopLiteMessage<'_>);
    let broker = TestBroker::for_lite("", "").await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    let cases: [(Change, i32, &str); 7] = [
        (|it| it.topic = "T".into(), 29, "LITE"),
        (|it| it.topic = "none".into(), 17, "none"),
        (|it| it.consumer_group = "G".into(), 29, "lite.bind.topic"),
        (|it| it.consumer_group = "none".into(), 26, "none"),
        (|it| it.max_msg_num = 33, 29, "maxMsgNum"),
        (|it| it.client_id = "".into(), 29, "clientId"),
        (|it| it.can_resubscribe = true, 24, "whole set"),
    ];
    for (change, response, word) in cases {
        let mut header = pop_header("x", 0);
        change(&mut header);
        let request = Command::request(code::POP_LITE_MESSAGE).with_header(&header);
        refused(&broker.call(request).await, response, word);
    }
    let empty = broker.ask(code::LITE_SUBSCRIPTION_CTL).await;
    refused(&empty, 604, "no subscriptions");
    let bad_name = control(LiteAction::PartialAdd, "x", "a a$b", None);
    refused(&broker.call(bad_name).await, 29, "a$b");
    assert_eq!(broker.lite_metric("rocketmq_lite_subscriptions"), "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_delivery_resumes_from_the_disk_at_the_offset() {
    let mut broker = TestBroker::for_lite("", "").await;
    broker.subscribe("x", "a b").await;
    broker.send_lite("a0 a1 b0").await;
    broker.ack_lite(&broker.pop_lite("x").await[..1]).await;
    broker.restart_without_log_in_memory().await;
    broker.subscribe("x", "a").await;
    assert_eq!(shown(&broker.receive("x").await), "a1");
    broker.subscribe("x", "b").await;
    assert_eq!(shown(&broker.receive("x").await), "b0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_client_loses_its_subscriptions() {
    let lines = "liteSubscriptionCheckTimeoutMills=1000";
    let broker = TestBroker::for_lite(lines, "").await;
    broker.subscribe("x", "a").await;
    broker
        .lite_metric_reaches("rocketmq_lite_clients", "0")
        .await;
    assert_eq!(broker.lite_metric("rocketmq_lite_subscriptions"), "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_lite_topic_expires_and_its_subscriber_gets_the_next_one_from_the_start() {
    let broker = TestBroker::for_lite("liteTtlCheckInterval=100", "").await;
    broker.subscribe("x", "a b").await;
    broker.send_lite("a0 a1 b0").await;
    let old = broker.pop_lite("x").await;
    broker.ack_lite(&old[..2]).await;
    broker.let_pass(Duration::from_mins(50));
    broker.send_lite("c0").await;
    broker.let_pass(Duration::from_mins(11));
    let expired = "rocketmq_lite_topics_expired_total";
    broker.lite_metric_reaches(expired, "1").await;
    // `b` waits for its batch, and `c` is younger.
    assert_eq!(broker.lite_metric("rocketmq_lite_topics"), "2");
    broker.ack_lite(&old[2..]).await;
    broker.lite_metric_reaches(expired, "2").await;

    broker.send_lite("a2").await;
    broker.ack_lite(&old).await;
    let new = broker.receive("x").await;
    assert_eq!((shown(&new).as_str(), new[0].offset.as_str()), ("a2", "0"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_handles_of_a_deleted_lite_topic_do_not_count_in_its_successor() {
    let broker = TestBroker::for_lite("", "").await;
    broker.subscribe("x", "a").await;
    broker.send_lite("a0").await;
    let old = broker.pop_lite("x").await;
    let queue = [("topic", "%LMQ%$P$a")];
    ok(broker.ask_with(code::DELETE_TOPIC_IN_BROKER, &queue).await);
    broker.send_lite("a1").await;
    broker.ack_lite(&old).await;
    assert_eq!(shown(&broker.pop_lite("x").await), "a1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_pop_waits_for_the_read_quota_of_the_parent() {
    let broker = TestBroker::for_lite("", "").await;
    let allow = async |bytes| {
        let limit = [(QuotaLimit::ReadBytesPerSecond, bytes)];
        broker.quota(QuotaKind::Topic, "P", &limit).await;
    };
    broker.subscribe("x", "a b").await;
    allow(1).await;
    broker.send_lite("a0").await;
    assert_eq!(shown(&broker.pop_lite("x").await), "a0");
    broker.send_lite("b0").await;
    let (popped, ()) = tokio::join!(broker.receive("x"), async {
        broker.holds().await;
        allow(1 << 20).await;
    });
    assert_eq!(shown(&popped), "b0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_is_ahead_expires_only_the_lite_topics_that_are_idle() {
    for meets in [Meets::Running, Meets::Starting] {
        let lines = "liteTtlCheckInterval=100\nminLiteTTl=60000";
        let mut broker = TestBroker::for_lite(lines, "").await;
        // The stamps of a broker that has just started would count as unsure.
        broker.outlast_clock_wait();
        broker.send_lite("a0").await;
        broker.let_pass(Duration::from_mins(58));
        broker.send_lite("b0").await;
        broker.meet_clock_error(meets, YEAR).await;
        broker.let_pass(Duration::from_secs(121));
        let expired = "rocketmq_lite_topics_expired_total";
        broker.lite_metric_reaches(expired, "1").await;
        assert_eq!(broker.lite_metric("rocketmq_lite_topics"), "1");
    }
}
