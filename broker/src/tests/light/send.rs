//! Sends into light queues and lite topics.

use rmq_protocol::{
    message::batch::{self, BatchItem},
    remoting::{Command, request_code as code},
};

use super::{A, DISPATCH, LITE, QUEUE, with_parent};
use crate::{
    shared::Capability,
    tests::{
        ok, refused, send_header,
        transaction::{COMMIT, ROLLBACK, begin},
    },
};

const OFFSETS: &str = "INNER_MULTI_QUEUE_OFFSET";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_is_stored_once_and_enters_each_queue_once_at_an_offset_that_the_broker_chose() {
    let broker = with_parent("").await;
    broker.dispatch(QUEUE, &["1"]).await;
    let pairs = [
        (OFFSETS, "70,80,90"),
        (DISPATCH, "%LMQ%q,other,%LMQ%q,%LMQ%home%+%#%"),
    ];
    ok(broker.send_to(("T", 0), "2", &pairs).await);
    ok(broker
        .send_to(("T", 0), "3", &[(LITE, "a"), pairs[1]])
        .await);
    let pulled = broker.pull("G", (QUEUE, 0), 0).await;
    assert_eq!(pulled.bodies, ["1", "2"]);
    assert_eq!(pulled.property(1, DISPATCH), Some("%LMQ%q,%LMQ%home%+%#%"));
    assert_eq!(pulled.property(1, OFFSETS), Some("1,0"));
    assert_eq!(broker.light_bodies("%LMQ%home%+%#%").await, ["2"]);
    assert_eq!(broker.light_bodies(A).await, ["3"]);
    let parent = broker.pull("G", ("T", 0), 0).await;
    assert_eq!(parent.bodies, ["1", "2", "3"]);
    assert_eq!(parent.offsets[..2], pulled.offsets);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_message_of_a_batch_names_its_own_lite_topic_and_a_bad_one_refuses_all() {
    let broker = with_parent("").await;
    let send = async |names: [&str; 3]| {
        let mut body = Vec::new();
        for (name, text) in names.into_iter().zip([b"1", b"2", b"3"]) {
            let properties = format!("{LITE}\u{1}{name}\u{2}");
            let item = BatchItem {
                flag: 0,
                body: text,
                properties: properties.as_bytes(),
            };
            assert!(batch::push(&mut body, &item));
        }
        let request =
            Command::request(code::SEND_BATCH_MESSAGE).with_header(&send_header(("T", 0)));
        broker.call(request.with_body(body)).await
    };
    refused(&send(["a", "b", "a b"]).await, 13, "letters, digits");
    ok(send(["a", "b", "a"]).await);
    assert_eq!(broker.light_bodies(A).await, ["1", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_waits_enters_its_lite_topic_when_it_is_delivered_and_a_retry_never() {
    let broker = with_parent("messageDelayLevel=1s\n").await;
    let kept = begin(&broker, "committed", &[(LITE, "a")]).await;
    let dropped = begin(&broker, "rolled back", &[(LITE, "a")]).await;
    assert_eq!(broker.light_end(A).await, 0);
    ok(broker.call(dropped.end(ROLLBACK)).await);
    ok(broker.call(kept.end(COMMIT)).await);
    for (offset, wait) in [(1, ("DELAY", "1")), (2, ("TIMER_DELAY_SEC", "1"))] {
        ok(broker.send_to(("T", 0), wait.0, &[(LITE, "a"), wait]).await);
        assert_eq!(
            broker.pull_for("G", (A, 0), offset, 25_000).await.bodies,
            [wait.0]
        );
    }

    let first = broker.pull("G", (A, 0), 0).await.offsets[0].to_string();
    for (level, topic) in [("1", "%RETRY%G"), ("-1", "%DLQ%G")] {
        ok(broker.send_back("G", &first, level).await);
        let copy = broker.pull_for("G", (topic, 0), 0, 25_000).await;
        assert_eq!(copy.property(0, LITE), Some("a"), "{topic}");
    }
    ok(broker
        .send_to(
            ("%RETRY%G", 0),
            "by a client",
            &[(LITE, "a"), (DISPATCH, A)],
        )
        .await);
    assert_eq!(
        broker.light_bodies(A).await,
        ["committed", "DELAY", "TIMER_DELAY_SEC"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_that_breaks_a_rule_is_refused_with_that_rule_and_nothing_is_stored() {
    let broker = with_parent("").await;
    broker.topic("Plain", 1).await;
    let names = |count| {
        (0..count)
            .map(|it| format!("%LMQ%{it}"))
            .collect::<Vec<_>>()
            .join(",")
    };
    let (many, long) = (names(1001), "x".repeat(65));
    for (topic, pair, rule) in [
        ("Plain", (LITE, "a"), "message.type=LITE"),
        ("Plain", (DISPATCH, A), "must be sent to that topic"),
        ("T", (LITE, "a$b"), "letters, digits"),
        ("T", (DISPATCH, "%LMQ%$T$a$b"), "letters, digits"),
        ("T", (DISPATCH, "%LMQ%$T$a,%LMQ%$T$b"), "one lite topic"),
        ("T", (LITE, long.as_str()), "limit is 64"),
        ("T", (DISPATCH, "%LMQ%a,%LMQ%../b"), "slash"),
        ("T", (DISPATCH, many.as_str()), "more than 1000"),
    ] {
        refused(&broker.send_to((topic, 0), "x", &[pair]).await, 13, rule);
    }
    // They would fit without their offsets, which a delayed message gets too late to be refused.
    let (most, filler) = (names(1000), "x".repeat(22_000));
    let pairs = [(DISPATCH, &*most), ("filler", &*filler), ("DELAY", "1")];
    assert_eq!(broker.send_to(("T", 0), "x", &pairs).await.code, 13);
    refused(&broker.send_to((QUEUE, 0), "x", &[]).await, 16, DISPATCH);
    refused(&broker.retain(QUEUE, "").await, 29, "light queue");
    assert_eq!(broker.shared().store.light_queue_count(), 0);
    assert_eq!(broker.light_end("T").await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_quota_refuses_only_messages_that_need_a_new_queue() {
    let mut broker = with_parent("maxLmqConsumeQueueNum=2\nenableLmqQuota=true\n").await;
    broker.dispatch(QUEUE, &["1"]).await;
    let two_more = [(DISPATCH, "%LMQ%r,%LMQ%s")];
    refused(
        &broker.send_to(("T", 0), "x", &two_more).await,
        2017,
        "maxLmqConsumeQueueNum",
    );
    broker.dispatch(A, &["1", "2"]).await;
    assert_eq!(
        broker.send_to(("T", 0), "x", &[(LITE, "b")]).await.code,
        2017
    );
    broker.restart_with("enableLmqQuota=false\n").await;
    ok(broker.send_to(("T", 0), "x", &two_more).await);
    broker.restart_with("enableLmq=false\n").await;
    refused(
        &broker.send_to(("T", 0), "x", &two_more).await,
        13,
        "enableLmq=true",
    );
    assert_eq!(broker.light_bodies(A).await, ["1", "2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_new_is_written_while_a_member_is_a_java_broker() {
    let broker = with_parent("").await;
    let capabilities = broker.shared().role.capabilities();
    capabilities.set_missing([Capability::Native].into_iter());
    let group = r#"{"groupName":"L","attributes":{"+lite.bind.topic":"T"}}"#;
    let commit = [
        ("consumerGroup", "G"),
        ("topic", A),
        ("queueId", "0"),
        ("commitOffset", "0"),
    ];
    for response in [
        broker.send_to(("T", 0), "x", &[(LITE, "a")]).await,
        broker.retain("U", "+message.type=LITE").await,
        broker
            .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, group)
            .await,
        broker.ask_with(code::UPDATE_CONSUMER_OFFSET, &commit).await,
    ] {
        refused(&response, 14, "is a Java broker");
    }
    broker.send("T", "plain").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reply_enters_no_light_queue() {
    let broker = with_parent("").await;
    let mut header = send_header(("T", 0));
    header.properties = Some(format!("REPLY_TO_CLIENT\u{1}gone\u{2}{DISPATCH}\u{1}{A}").into());
    let reply = Command::request(code::SEND_REPLY_MESSAGE_V2).with_header(&header);
    broker.call(reply.with_body("x")).await;
    assert_eq!(broker.light_end("c_REPLY_TOPIC").await, 1);
    assert_eq!(broker.light_end(A).await, 0);
}
