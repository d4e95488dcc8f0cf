//! What one team's requests cost another, and what they reveal of it.

use rmq_protocol::{
    body::{
        QuotaKind::{Topic, User},
        QuotaLimit::{Connections, ReadBytesPerSecond, SendBytesPerSecond, SendMessagesPerSecond},
    },
    remoting::{Command, request_code as code},
};

use super::{PASSWORD, Secured, acl_request, login, pull, send};
use crate::tests::{fixture::Pulled, ok, quota::batch_of, refused};

const OWN: &[&str] = &["Topic:T=All", "Group:G*=All"];

fn large(topic: &str) -> Command {
    send(topic).with_body("x".repeat(10_000))
}

fn request(code: i32, fields: &'static str) -> Command {
    let fields = fields.split(' ').filter_map(|field| field.split_once('='));
    fields.fold(Command::request(code), |command, (name, value)| {
        command.with_ext(name, value)
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_returns_free_only_as_much_as_it_has_read() {
    let broker = Secured::start("").await;
    let app = broker.user("app", OWN).await;
    broker.topic("%RETRY%G", 1).await;
    broker.topic("%DLQ%G", 1).await;
    broker.quota(User, "app", &[(SendBytesPerSecond, 1)]).await;
    ok(broker.call_as(&app, large("T")).await);
    let offset = Pulled::from(broker.call(pull("G", "T")).await).offsets[0];
    let back = request(code::CONSUMER_SEND_MSG_BACK, "group=G delayLevel=1");
    let back = back.with_ext("offset", offset.to_string());
    let retry = large("%RETRY%G").with_ext("i", "RETRY_TOPIC\u{1}T");
    for returned in [back, retry] {
        ok(broker.call_as(&app, pull("G", "T")).await);
        for new in [large("%RETRY%G"), large("%DLQ%G")] {
            refused(&broker.call_as(&app, new).await, 215, "the user app");
        }
        ok(broker.call_as(&app, returned.clone()).await);
        refused(&broker.call_as(&app, returned).await, 215, "the user app");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_that_fit_the_clients_time_limit_are_slowed_and_a_refusal_states_the_rule() {
    let broker = Secured::start("").await;
    broker
        .quota(Topic, "T", &[(SendMessagesPerSecond, 100)])
        .await;
    for count in [250, 250, 2000] {
        ok(broker.call(batch_of("T", count)).await);
    }
    refused(&broker.call(send("T")).await, 215, "quotaHoldMillis");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_bears_its_own_debt_at_a_topics_quota() {
    let broker = Secured::start("").await;
    let (big, small) = (
        broker.user("big", OWN).await,
        broker.user("small", OWN).await,
    );
    broker
        .quota(Topic, "T", &[(SendBytesPerSecond, 1000)])
        .await;
    let huge = send("T").with_body("x".repeat(1 << 20));
    ok(broker.call_as(&big, huge).await);
    for _ in 0..3 {
        ok(broker.call_as(&small, send("T")).await);
        refused(&broker.call_as(&big, send("T")).await, 215, "the topic T");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_send_that_is_not_stored_leaves_no_debt() {
    let broker = Secured::start("").await;
    let app = broker.user("app", OWN).await;
    for (kind, name) in [(Topic, "T"), (User, "app")] {
        broker.quota(kind, name, &[(SendBytesPerSecond, 1)]).await;
    }
    let wrong = large("T").with_ext("e", "7");
    refused(&broker.call_as(&app, wrong).await, 29, "queueId");
    ok(broker.call_as(&app, large("T")).await);
    refused(&broker.call_as(&app, send("T")).await, 215, "quota");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_use_neither_the_read_quota_of_a_topics_consumers_nor_a_users_connections() {
    let broker = Secured::start("quotaHoldMillis=10").await;
    let grants = ["Topic:T=Sub", "Topic:Secret=Pub", "Group:G=Sub"];
    let (app, console) = (broker.user("app", &grants).await, login("app", PASSWORD));
    ok(broker.call(large("T")).await);
    broker.quota(User, "app", &[(Connections, 1)]).await;
    let browse = || pull("TOOLS_CONSUMER", "T");
    let by_hand = send("Secret").with_ext("a", "CLIENT_INNER_PRODUCER");
    ok(broker.call_as(&console, browse()).await);
    ok(broker.call_as(&console, by_hand).await);
    broker.quota(Topic, "T", &[(ReadBytesPerSecond, 1)]).await;
    ok(broker.call(browse()).await);
    ok(broker.call_as(&app, pull("G", "T")).await);
    ok(broker.call(browse()).await);
    // The tools' group is no way around the quota for a mere consumer.
    refused(&broker.call_as(&app, browse()).await, 215, "the topic T");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_cannot_claim_to_come_from_a_topic_that_its_sender_may_not_use() {
    let broker = Secured::start("").await;
    let app = broker.user("app", OWN).await;
    broker.topic("%DLQ%G", 1).await;
    for claim in [
        "RETRY_TOPIC\u{1}Secret",
        "RETRY_TOPIC\u{1}T\u{2}DLQ_ORIGIN_TOPIC\u{1}Secret",
        "DLQ_ORIGIN_TOPIC\u{1}%RETRY%G_Secret",
    ] {
        let to = |topic| broker.call_as(&app, send(topic).with_ext("i", claim));
        refused(&to("%DLQ%G").await, 16, "Topic:Secret");
        ok(to("T").await);
    }
    let stored = ok(broker.call(pull("G", "T")).await);
    assert!(!String::from_utf8_lossy(&stored.body).contains("Secret"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_further_name_in_a_request_needs_its_right() {
    let broker = Secured::start("").await;
    broker.send("T", "x").await;
    broker.group("G2").await;
    broker.commit("G2", ("Secret", 0), 0).await;
    let bind = r#"{"groupName":"G3","attributes":{"+lite.bind.topic":"Secret"}}"#;
    #[rustfmt::skip]
    let cases = [
        ("Topic:Secret", Command::request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP).with_body(bind)),
        ("Topic:Secret", request(code::GET_CONSUME_STATS, "consumerGroup=G topic=Secret")),
        ("Topic:Secret", request(code::GET_CONSUME_STATS, "consumerGroup=G topicList=T;Secret")),
        ("Topic:Secret", request(code::QUERY_CONSUME_TIME_SPAN, "group=G topic=Secret")),
        ("Topic:Secret", request(code::CLONE_GROUP_OFFSET, "srcGroup=G2 destGroup=G offline=true")),
        ("Group:H", request(code::QUERY_CORRECTION_OFFSET, "topic=T compareGroup=H")),
        ("Group:H", request(code::QUERY_CONSUME_QUEUE, "topic=T queueId=0 index=0 count=1 consumerGroup=H")),
    ];
    let app = broker.user("app", OWN).await;
    let wider = [OWN, &["Topic:Secret=Sub", "Group:H=Get"]].concat();
    let wider = broker.user("wider", &wider).await;
    for (resource, request) in cases {
        refused(&broker.call_as(&app, request.clone()).await, 16, resource);
        ok(broker.call_as(&wider, request).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deny_on_lite_topics_is_refused_because_their_parent_decides() {
    let broker = Secured::start("").await;
    broker.user("app", OWN).await;
    for grant in ["Topic:%LMQ%$T$a=Sub", "Topic:%LMQ%$T$*=Sub"] {
        let allow = acl_request("app", &[grant]);
        let deny = String::from_utf8_lossy(&allow.body).replace("Allow", "Deny");
        refused(&broker.call(allow.with_body(deny)).await, 29, "parent");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_is_deleted_with_its_offsets_leaves_no_request_mode_to_pay_for() {
    let broker = Secured::start("").await;
    let mode = r#"{"consumerGroup":"G","topic":"T","mode":"POP"}"#;
    ok(broker
        .call(Command::request(code::SET_MESSAGE_REQUEST_MODE).with_body(mode))
        .await);
    for (fields, left) in [("groupName=G", 1), ("groupName=G cleanOffset=true", 0)] {
        ok(broker
            .call(request(code::DELETE_SUBSCRIPTIONGROUP, fields))
            .await);
        assert_eq!(broker.shared().tables.modes().len(), left);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_returned_in_a_namespace_is_stored_with_the_origin_that_was_checked() {
    let broker = Secured::start("").await;
    let app = broker
        .user("app", &["Topic:dev%T=All", "Group:dev%G=All"])
        .await;
    for topic in ["dev%T", "dev%Secret", "%DLQ%dev%G"] {
        broker.topic(topic, 1).await;
    }
    broker.group("dev%G").await;
    let forged = send("%DLQ%dev%G").with_ext("i", "RETRY_TOPIC\u{1}Secret");
    refused(&broker.call_as(&app, forged).await, 16, "Topic:dev%Secret");
    let prefixed = send("%DLQ%dev%G");
    let beside = send("%DLQ%G").with_ext("ns", "dev").with_ext("nsd", "true");
    for letter in [prefixed, beside] {
        ok(broker
            .call_as(&app, letter.with_ext("i", "RETRY_TOPIC\u{1}T"))
            .await);
    }
    let stored = ok(broker.call(pull("G", "%DLQ%dev%G")).await);
    let text = String::from_utf8_lossy(&stored.body);
    assert_eq!(text.matches("RETRY_TOPIC\u{1}dev%T").count(), 2, "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_may_subscribe_to_its_pop_retries_on_a_broker_without_their_topic() {
    let broker = Secured::start("").await;
    let app = broker.user("app", &["Topic:far=Sub", "Group:G=Sub"]).await;
    let beat = |retries| {
        let body = crate::tests::fixture::heartbeat("c", "G", &["far", retries]);
        Command::request(code::HEART_BEAT).with_body(body.to_json())
    };
    ok(broker.call_as(&app, beat("%RETRY%G_far")).await);
    refused(&broker.call_as(&app, beat("%RETRY%G_x")).await, 16, "G_x");
    broker.group("G_far").await;
    broker.topic("%RETRY%G_far", 1).await;
    refused(
        &broker.call_as(&app, beat("%RETRY%G_far")).await,
        16,
        "G_far",
    );
}
