//! A user's share of the limits that all users have in common.

use std::time::Duration;

use rmq_net::Client;
use rmq_protocol::remoting::{Command, request_code as code};
use rmq_testing::eventually;
use serde_json::{Value, json};

use super::{Secured, pull, send};
use crate::{
    metrics::Stat,
    tests::{
        TestBroker,
        fixture::{Pulled, heartbeat},
        ok, refused,
    },
};

const ALL: &[&str] = &["*=All"];

fn request(code: i32, fields: &str) -> Command {
    let fields = fields.split(' ').filter_map(|it| it.split_once('='));
    fields.fold(Command::request(code), |mut command, (name, value)| {
        command.ext.push(name.to_owned(), value.to_owned());
        command
    })
}

fn with_body(code: i32, body: &Value) -> Command {
    Command::request(code).with_body(body.to_string())
}

pub(in crate::tests) fn commit(number: usize) -> Command {
    let fields = format!("topic=%LMQ%{number} consumerGroup=%LMQ%g queueId=0 commitOffset=0");
    request(code::UPDATE_CONSUMER_OFFSET, &fields)
}

fn send_with(topic: &str, properties: &str) -> Command {
    let mut command = send(topic);
    command
        .ext
        .set("i", properties.replace('=', "\u{1}").replace(' ', "\u{2}"));
    command
}

fn subscribe(number: usize) -> Command {
    let entry = json!({"clientId": format!("c{number}"), "group": "L", "topic": "P", "liteTopicSet": ["a"]});
    with_body(
        code::LITE_SUBSCRIPTION_CTL,
        &json!({"subscriptionSet": [entry]}),
    )
}

fn pop(topic: &str, millis: u32) -> Command {
    let fields = format!(
        "topic={topic} consumerGroup=G queueId=0 maxMsgNums=1 invisibleTime={millis} pollTime=0 initMode=0"
    );
    request(code::POP_MESSAGE, &fields)
}

impl TestBroker {
    /// The number of requests that pass before one is refused in the name of `key`.
    async fn fits(&self, user: &Client, key: &str, make: impl Fn(usize) -> Command) -> usize {
        for number in 0..1000 {
            let response = self.call_as(user, make(number)).await;
            if response.remark.is_some_and(|it| it.contains(key)) {
                return number;
            }
        }
        panic!("{key} refuses nothing");
    }

    async fn passes_later(&self, user: &Client, request: Command) {
        eventually("the ledger has room again", async || {
            self.let_pass(Duration::from_secs(1));
            self.call_as(user, request.clone()).await.code == 0
        })
        .await;
    }

    async fn lite_pair(&self, wildcard: &str) {
        let parent = json!({"topicName": "P", "attributes": {"message.type": "LITE"}});
        ok(self
            .call(with_body(
                code::UPDATE_AND_CREATE_TOPIC_LIST,
                &json!({"topicConfigList": [parent]}),
            ))
            .await);
        let group =
            json!({"groupName": "L", "attributes": {"lite.bind.topic": "P", wildcard: "true"}});
        ok(self
            .call(with_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &group))
            .await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_user_can_use_up_a_shared_limit() {
    type Case = (&'static str, fn(usize) -> Command);
    let cases: [Case; 6] = [
        ("lightOffsetsMax=40", commit),
        ("maxLiteSubscriptionCount=40", subscribe),
        ("autoCreateTopicMax=40", |it| send(&format!("t{it}"))),
        ("autoCreateSubscriptionGroupMax=40", |it| {
            pull(&format!("g{it}"), "T")
        }),
        // These queues do not exist until the messages are due.
        ("maxLmqConsumeQueueNum=40", |it| {
            send_with("T", &format!("DELAY=18 INNER_MULTI_DISPATCH=%LMQ%{it}"))
        }),
        ("transactionOpenMax=40", |_| {
            let mut half = send_with("T", "TRAN_MSG=true PGROUP=p");
            half.ext.set("f", "4");
            half
        }),
    ];
    let broker = Secured::start(&(cases.map(|it| it.0).join("\n") + "\nenableLmqQuota=true")).await;
    broker.lite_pair("-lite.sub.wildcard").await;
    ok(broker.call(send("T")).await);
    let (first, second) = (broker.user("a", ALL).await, broker.user("b", ALL).await);
    for (key, make) in cases {
        let count = broker.fits(&first, key, make).await;
        assert!((10..=20).contains(&count), "{key}: {count}");
        ok(broker.call_as(&second, make(1000)).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_gives_no_new_allowance_and_a_deletion_does() {
    let mut secured = Secured::start("lightOffsetsMax=40").await;
    let (user, broker) = (secured.user("a", ALL).await, &mut secured.broker);
    assert_eq!(broker.fits(&user, "lightOffsetsMax", commit).await, 20);
    broker.restart().await;
    let user = super::login("a", super::PASSWORD);
    refused(&broker.call_as(&user, commit(20)).await, 2017, "the user a");
    ok(broker.call_as(&user, commit(0)).await);
    ok(broker
        .call_as(
            &user,
            request(code::DELETE_SUBSCRIPTIONGROUP, "groupName=%LMQ%g"),
        )
        .await);
    broker.passes_later(&user, commit(20)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_credentials_data_over_the_bound_stays_usable_and_does_not_grow() {
    let mut broker = TestBroker::start().await;
    ok(broker.call(send("T")).await);
    ok(broker.call(commit(0)).await);
    broker.group("G").await;
    broker.commit("G", ("T", 0), 0).await;
    broker.restart_with("storedStateBytesMax=1").await;
    broker.beat("c", "G", &["T"]).await;
    for known in [send("T"), commit(0), pull("G", "T"), pop("T", 60_000)] {
        ok(broker.call(known).await);
    }
    refused(&broker.call(commit(1)).await, 2017, "storedStateBytesMax=1");
    refused(&broker.call(send("U")).await, 215, "storedStateBytesMax=1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heartbeats_and_popped_queues_are_charged_until_they_are_gone() {
    let broker = Secured::start("sessionStateBytesMax=1048576").await;
    let (first, second) = (broker.user("a", ALL).await, broker.user("b", ALL).await);
    let beat = |it: usize| {
        let data = heartbeat("c", &format!("g{it}"), &[&"t".repeat(20_000)]);
        Command::request(code::HEART_BEAT).with_body(data.to_json())
    };
    let count = broker.fits(&first, "sessionStateBytesMax", beat).await;
    ok(broker.call_as(&first, beat(0)).await);
    broker.topic("Wide", 1000).await;
    let wide = |it: usize| {
        let mut request = pop("Wide", 60_000);
        request.ext.set("queueId", it.to_string());
        request
    };
    assert!(broker.fits(&second, "sessionStateBytesMax", wide).await > 50);
    ok(broker
        .call(request(code::DELETE_TOPIC_IN_BROKER, "topic=Wide"))
        .await);
    ok(broker
        .call_as(
            &first,
            request(code::UNREGISTER_CLIENT, "clientID=c consumerGroup=g0"),
        )
        .await);
    broker.passes_later(&first, beat(count)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_retry_topics_of_light_queues_count_against_the_user_who_popped() {
    let broker = Secured::start("autoCreateTopicMax=40").await;
    let (first, second) = (broker.user("a", ALL).await, broker.user("b", ALL).await);
    let queues: Vec<_> = (0..60).map(|it| format!("%LMQ%{it}")).collect();
    ok(broker
        .call(send_with(
            "T",
            &format!("INNER_MULTI_DISPATCH={}", queues.join(",")),
        ))
        .await);
    for queue in &queues {
        broker.call_as(&first, pop(queue, 100)).await;
    }
    let is_refusal =
        |it: &str| it.starts_with("rocketmq_state_refused_total") && !it.ends_with(" 0");
    eventually("a retry topic is refused", async || {
        broker.metrics().lines().any(is_refusal)
    })
    .await;
    refused(
        &broker.call_as(&first, pop("%LMQ%new", 100)).await,
        215,
        "autoCreateTopicMax",
    );
    ok(broker.call_as(&second, send("New")).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_group_without_room_for_offsets_is_told_so_and_later_gets_the_rest() {
    let broker = Secured::start("lightOffsetsMax=4").await;
    broker.lite_pair("lite.sub.wildcard").await;
    for number in 0..4 {
        ok(broker
            .call(send_with(
                "P",
                &format!("INNER_MULTI_DISPATCH=%LMQ%$P${number}"),
            ))
            .await);
    }
    let user = broker.user("a", ALL).await;
    let fields = "topic=P consumerGroup=L clientId=c maxMsgNum=1 invisibleTime=600000 pollTime=200";
    let pop = request(code::POP_LITE_MESSAGE, fields);
    broker.fits(&user, "lightOffsetsMax", |_| pop.clone()).await;
    ok(broker
        .ask_body(code::UPDATE_BROKER_CONFIG, "lightOffsetsMax=40")
        .await);
    broker.passes_later(&user, pop).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bound_lowered_far_below_its_use_lets_others_read_and_can_be_raised_again() {
    let broker = Secured::start("").await;
    let (first, second) = (broker.user("a", ALL).await, broker.user("b", ALL).await);
    ok(broker.call(send("T")).await);
    broker.topic("Wide", 1000).await;
    broker.group("G").await;
    for queue in 0..1000 {
        let mut wide = pop("Wide", 60_000);
        wide.ext.set("queueId", queue.to_string());
        broker.call_as(&first, wide).await;
    }
    ok(broker
        .ask_body(code::UPDATE_BROKER_CONFIG, "sessionStateBytesMax=1048576")
        .await);
    refused(
        &broker.call_as(&first, pop("T", 60_000)).await,
        2,
        "sessionStateBytesMax",
    );
    ok(broker.call_as(&second, pull("G", "T")).await);
    ok(broker
        .ask_body(code::UPDATE_BROKER_CONFIG, "sessionStateBytesMax=104857600")
        .await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_of_a_queue_that_does_not_exist_leaves_nothing_behind() {
    let broker = TestBroker::start().await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    let fields = "topic=T group=G queueId=7 timestamp=0 isForce=true";
    let reset = request(code::INVOKE_BROKER_TO_RESET_OFFSET, fields);
    assert!(
        broker
            .call(reset)
            .await
            .remark
            .unwrap()
            .contains("out of range")
    );
    assert!(!broker.shared().tables.offsets().contains("T", "G", 7));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_backs_and_pulls_of_lite_topics_pass_without_room_for_their_statistics() {
    let broker = TestBroker::start().await;
    broker.lite_pair("-lite.sub.wildcard").await;
    broker.group("G").await;
    broker.topic("%RETRY%G", 1).await;
    ok(broker
        .call(send_with("P", "INNER_MULTI_DISPATCH=%LMQ%$P$a"))
        .await);
    ok(broker.call(send("T")).await);
    let offset = Pulled::from(broker.call(pull("G", "T")).await).offsets[0];
    let fields = format!("group=G delayLevel=1 offset={offset}");
    let stats = &broker.shared().stats;
    for (bound, has_room) in [
        ("storedStateBytesMax=1", false),
        ("storedStateBytesMax=104857600", true),
    ] {
        ok(broker.ask_body(code::UPDATE_BROKER_CONFIG, bound).await);
        ok(broker
            .call(request(code::CONSUMER_SEND_MSG_BACK, &fields))
            .await);
        ok(broker.call(pull("G", "%LMQ%$P$a")).await);
        assert_eq!(stats.contains(Stat::SendBackNums, "T@G"), has_room);
        assert_eq!(stats.contains(Stat::GroupGetNums, "P@G"), has_room);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lite_group_keeps_no_statistics_of_a_former_parent() {
    let broker = TestBroker::start().await;
    broker.lite_pair("-lite.sub.wildcard").await;
    ok(broker.call(subscribe(0)).await);
    let stats = &broker.shared().stats;
    for (parent, is_kept) in [("P", true), ("Q", false)] {
        let group = json!({"groupName": "L", "attributes": {"+lite.bind.topic": parent}});
        ok(broker
            .call(with_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, &group))
            .await);
        assert_eq!(stats.contains(Stat::GroupAckNums, "P@L"), is_kept);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broadcast_consumers_and_tools_read_without_room_for_their_progress() {
    let mut broker = TestBroker::start().await;
    broker.topic("T", 1).await;
    broker.send("T", "x").await;
    broker.group("radio").await;
    broker.group("G").await;
    broker.restart_with("storedStateBytesMax=1").await;
    broker.broadcast("client", "radio", &["T"]).await;
    for group in ["radio", "TOOLS_CONSUMER"] {
        assert_eq!(broker.pull(group, ("T", 0), 0).await.bodies, ["x"]);
        let shared = broker.shared();
        assert!(!shared.tables.offsets().contains("T", group, 0));
        assert!(
            !shared
                .stats
                .contains(Stat::GroupGetNums, &format!("T@{group}"))
        );
    }
    refused(
        &broker.call(pull("G", "T")).await,
        215,
        "storedStateBytesMax",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_whose_transactions_fill_its_share_can_connect_a_producer_to_end_them() {
    let broker = Secured::start("sessionStateBytesMax=1048576").await;
    let user = broker.user("a", ALL).await;
    ok(broker.call(send("T")).await);
    let key = "sessionStateBytesMax";
    broker
        .fits(&user, key, |_| send_with("T", "TRAN_MSG=true"))
        .await;
    let beat = |number: usize| {
        let producers = json!([{"groupName": format!("p{number}")}]);
        with_body(
            code::HEART_BEAT,
            &json!({"clientID": "c", "producerDataSet": producers}),
        )
    };
    ok(broker.call_as(&user, beat(0)).await);
    assert!(broker.fits(&user, key, beat).await < 40);
}
