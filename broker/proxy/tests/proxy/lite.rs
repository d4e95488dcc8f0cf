//! Lite topics, seen by a client of the proxy.

use futures::{StreamExt as _, stream};
use rmq_protocol::body::{OffsetOption, OffsetOptionType, SubscriptionGroupConfig};
use rmq_protocol::header::NotifyUnsubscribeLite;
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_protocol::{lite, shard};
use rmq_proxy::Options;
use rmq_proxy::proto::v2::LiteSubscriptionAction::{CompleteAdd, PartialAdd, PartialRemove};
use rmq_proxy::proto::v2::offset_option::OffsetType;
use rmq_proxy::proto::v2::telemetry_command::Command as Told;
use rmq_proxy::proto::v2::{self, ClientType, Code, settings::PubSub};
use rmq_testing::{eventually, soon};
use tonic::Streaming;

use crate::common::{
    Received, Stage, call, consumer, endpoints, message, named, receive, received, record,
};

const A: &str = "h:1";
const B: &str = "h:2";

/// Two brokers with the parent topic `t` and its lite group `g`, whose clients may have three subscriptions.
async fn stage_with(change: impl FnOnce(&mut Options)) -> Stage {
    let stage = Stage::with(&[("a", A), ("b", B)], change).await;
    let mut group = SubscriptionGroupConfig::named("g");
    for (key, value) in [(lite::BIND_TOPIC, "t"), (lite::CLIENT_QUOTA, "3")] {
        group.attributes.insert(key.into(), value.into());
    }
    stage.fake.set(|state| {
        state.topics.insert("t".into(), Some("LITE".into()));
        state.groups.insert("g".into(), group);
    });
    stage
}

async fn stage() -> Stage {
    stage_with(|_| {}).await
}

fn change(action: v2::LiteSubscriptionAction, names: &[&str]) -> v2::SyncLiteSubscriptionRequest {
    v2::SyncLiteSubscriptionRequest {
        action: action.into(),
        topic: named("t"),
        group: named("g"),
        lite_topic_set: names.iter().map(|name| (*name).to_owned()).collect(),
        ..v2::SyncLiteSubscriptionRequest::default()
    }
}

async fn sync(stage: &Stage, request: v2::SyncLiteSubscriptionRequest) -> Code {
    let answer = stage
        .client
        .clone()
        .sync_lite_subscription(call(request))
        .await;
    answer.unwrap().into_inner().status.unwrap().code()
}

fn set_at(stage: &Stage, addr: &str) -> Vec<String> {
    let set = stage.fake.state().lite.sets.get(addr).cloned();
    set.unwrap_or_default().0.into_iter().collect()
}

/// A change that reached a broker through another proxy.
fn put_set(stage: &Stage, addr: &str, names: &[&str], is_complete: bool) {
    let set = (
        names.iter().map(|name| (*name).to_owned()).collect(),
        is_complete,
    );
    stage
        .fake
        .set(|state| drop(state.lite.sets.insert(addr.into(), set)));
}

async fn open(stage: &Stage, settings: v2::Settings) -> Streaming<v2::TelemetryCommand> {
    let first = v2::TelemetryCommand {
        status: None,
        command: Some(Told::Settings(settings)),
    };
    let commands = call(stream::iter([first]).chain(stream::pending()));
    stage
        .client
        .clone()
        .telemetry(commands)
        .await
        .unwrap()
        .into_inner()
}

fn lite_consumer() -> v2::Settings {
    v2::Settings {
        client_type: Some(ClientType::LitePushConsumer.into()),
        ..consumer()
    }
}

async fn introduced(stage: &Stage) -> Streaming<v2::TelemetryCommand> {
    let mut answers = open(stage, lite_consumer()).await;
    assert!(answers.message().await.unwrap().is_some());
    answers
}

/// Receives from broker `a`, which has a message for each of these lite topics and offsets.
async fn pop(stage: &Stage, messages: &[(&str, i64)]) -> Received {
    for (at, (name, offset)) in (0..).zip(messages) {
        let properties = format!(
            "__LITE_TOPIC\u{1}{name}\u{2}INNER_MULTI_DISPATCH\u{1}%LMQ%x,%LMQ%$t${name}\u{2}\
             INNER_MULTI_QUEUE_OFFSET\u{1}99,{offset}\u{2}"
        );
        stage
            .fake
            .set(|state| state.waiting.push_back(record(at, &properties, b"m")));
    }
    let mut request = receive("g", "t");
    request.auto_renew = true;
    received(&mut stage.client.clone(), call(request))
        .await
        .unwrap()
}

async fn ack(stage: &Stage, receipt_handle: String) -> Code {
    let request = call(v2::AckMessageRequest {
        group: named("g"),
        topic: named("t"),
        entries: vec![v2::AckMessageEntry {
            receipt_handle,
            ..v2::AckMessageEntry::default()
        }],
    });
    let answer = stage.client.clone().ack_message(request).await;
    answer.unwrap().into_inner().status.unwrap().code()
}

#[tokio::test]
async fn a_lite_message_goes_to_its_home_queue_and_a_full_broker_says_so() {
    let mut stage = stage().await;
    for (number, code) in [0, 0, 0, 0, response_code::LMQ_QUOTA_EXCEEDED]
        .into_iter()
        .enumerate()
    {
        let name = format!("session-{number}");
        let mut one = message("t", "id");
        one.system_properties.as_mut().unwrap().lite_topic = Some(name.clone());
        stage.fake.set(|state| state.send_code = Some(code));
        let request = call(v2::SendMessageRequest {
            messages: vec![one],
        });
        let answer = stage
            .client
            .send_message(request)
            .await
            .unwrap()
            .into_inner();
        let expected = if code == 0 {
            Code::Ok
        } else {
            Code::LiteTopicQuotaExceeded
        };
        assert_eq!(answer.status.unwrap().code(), expected);
        let sent = stage.fake.state().sent[number].clone();
        let home = shard::index(&name, 8).unwrap() as usize;
        assert_eq!(
            (&*sent.addr, sent.queue as usize),
            ([A, B][home / 4], home % 4)
        );
        assert!(
            sent.properties
                .contains(&format!("__LITE_TOPIC\u{1}{name}\u{2}"))
        );
    }
}

#[tokio::test]
async fn a_lite_consumer_gets_its_limits_and_is_told_to_keep_order() {
    let stage = stage().await;
    let told = open(&stage, lite_consumer()).await.message().await.unwrap();
    let Some(Told::Settings(v2::Settings {
        pub_sub: Some(PubSub::Subscription(it)),
        ..
    })) = told.unwrap().command
    else {
        panic!("no settings");
    };
    assert_eq!(
        (
            it.lite_subscription_quota(),
            it.max_lite_topic_size(),
            it.fifo()
        ),
        (3, 64, true)
    );
}

#[tokio::test]
async fn a_consumer_of_the_wrong_kind_is_refused_until_its_group_has_changed() {
    let stage = stage().await;
    let refused = open(&stage, consumer()).await.message().await.unwrap_err();
    assert!(refused.message().contains("is a lite group"), "{refused}");
    stage
        .fake
        .set(|state| state.groups.get_mut("g").unwrap().attributes.clear());
    assert!(open(&stage, consumer()).await.message().await.is_ok());
    let refused = open(&stage, lite_consumer())
        .await
        .message()
        .await
        .unwrap_err();
    assert!(refused.message().contains("lite.bind.topic"), "{refused}");
}

#[tokio::test]
async fn a_subscription_reaches_every_broker_with_its_offset_option() {
    let stage = stage().await;
    let mut request = change(PartialAdd, &["x", "y"]);
    request.offset_option = Some(v2::OffsetOption {
        offset_type: Some(OffsetType::TailN(5)),
    });
    assert_eq!(sync(&stage, request).await, Code::Ok);
    assert_eq!(sync(&stage, change(PartialRemove, &["x"])).await, Code::Ok);
    assert_eq!([set_at(&stage, A), set_at(&stage, B)], [["y"], ["y"]]);
    let option = OffsetOption {
        kind: OffsetOptionType::TailN,
        value: 5,
    };
    assert_eq!(
        stage.fake.state().lite.changes[0].offset_option,
        Some(option)
    );
}

#[tokio::test]
async fn a_namespace_prefixes_the_parent_and_the_group_but_not_the_lite_topic() {
    let stage = stage().await;
    let mut group = SubscriptionGroupConfig::named("n%g");
    group
        .attributes
        .insert(lite::BIND_TOPIC.into(), "n%t".into());
    stage.fake.set(|state| {
        state.topics.insert("n%t".into(), Some("LITE".into()));
        state.groups.insert("n%g".into(), group);
    });
    let mut request = change(PartialAdd, &["x"]);
    for name in [&mut request.topic, &mut request.group] {
        name.as_mut().unwrap().resource_namespace = "n".into();
    }
    assert_eq!(sync(&stage, request).await, Code::Ok);
    let sent = stage.fake.state().lite.changes[0].clone();
    assert_eq!([sent.topic, sent.group], ["n%t", "n%g"]);
    assert_eq!(set_at(&stage, A), ["x"]);
}

#[tokio::test]
async fn bad_subscriptions_and_those_over_a_limit_have_their_codes() {
    let stage = stage_with(|options| options.limits.lite_subscription_rate_max = 1).await;
    let one = || change(PartialAdd, &["x"]);
    for (request, code) in [
        (change(PartialAdd, &["a b"]), Code::IllegalLiteTopic),
        (
            change(CompleteAdd, &["a", "b", "c", "d"]),
            Code::LiteSubscriptionQuotaExceeded,
        ),
        (
            v2::SyncLiteSubscriptionRequest { action: 9, ..one() },
            Code::BadRequest,
        ),
        (
            v2::SyncLiteSubscriptionRequest {
                topic: named("fifo"),
                ..one()
            },
            Code::IllegalTopic,
        ),
        (
            v2::SyncLiteSubscriptionRequest {
                group: named("h"),
                ..one()
            },
            Code::IllegalConsumerGroup,
        ),
    ] {
        assert_eq!(sync(&stage, request).await, code);
    }
    assert!(stage.fake.state().lite.changes.is_empty());
    stage
        .fake
        .set(|state| state.lite.code = Some(response_code::LITE_SUBSCRIPTION_QUOTA_EXCEEDED));
    assert_eq!(
        sync(&stage, one()).await,
        Code::LiteSubscriptionQuotaExceeded
    );
    assert_eq!(sync(&stage, one()).await, Code::TooManyRequests);
    stage.clock.advance(1_000);
    assert_eq!(sync(&stage, one()).await, Code::Ok);
}

#[tokio::test]
async fn a_new_master_gets_the_set_within_the_next_receive() {
    // Python's client sends no whole set when it starts.
    for first in [CompleteAdd, PartialAdd] {
        let stage = stage().await;
        assert_eq!(sync(&stage, change(first, &["x"])).await, Code::Ok);
        assert_eq!(sync(&stage, change(PartialAdd, &["y"])).await, Code::Ok);
        stage.fake.set(|state| state.lite.sets.clear());
        put_set(&stage, A, &["z"], false);
        assert_eq!(pop(&stage, &[("x", 0)]).await.messages.len(), 1);
        assert_eq!(set_at(&stage, A), ["x", "y", "z"]);
    }
}

#[tokio::test]
async fn a_whole_set_does_not_wait_for_a_frozen_master_which_gets_it_later() {
    let stage = stage().await;
    assert_eq!(pop(&stage, &[]).await.code(), Code::MessageNotFound);
    stage.fake.set(|state| state.frozen.push(A));
    let whole = sync(&stage, change(CompleteAdd, &["x"]));
    assert_eq!(soon(whole).await, Code::Ok);
    assert_eq!(set_at(&stage, B), ["x"]);
    stage.fake.set(|state| state.frozen.clear());
    assert_eq!(pop(&stage, &[("x", 0)]).await.messages.len(), 1);
    assert_eq!(set_at(&stage, A), ["x"]);
}

#[tokio::test]
async fn the_empty_set_of_a_starting_client_does_not_wait_while_every_master_is_frozen() {
    let stage = stage().await;
    assert_eq!(pop(&stage, &[]).await.code(), Code::MessageNotFound);
    stage.fake.set(|state| state.frozen.extend([A, B]));
    assert_eq!(soon(sync(&stage, change(CompleteAdd, &[]))).await, Code::Ok);
}

#[tokio::test]
async fn a_whole_set_that_a_master_applies_late_does_not_undo_the_next_change() {
    let stage = stage().await;
    assert_eq!(pop(&stage, &[]).await.code(), Code::MessageNotFound);
    let late = (request_code::LITE_SUBSCRIPTION_CTL, A);
    stage.fake.set(|state| state.next_is_late = Some(late));
    assert_eq!(sync(&stage, change(CompleteAdd, &[])).await, Code::Ok);
    assert_eq!(sync(&stage, change(PartialAdd, &["x"])).await, Code::Ok);
    eventually("the master has served the whole set", async || {
        stage.fake.state().served_late == 1
    })
    .await;
    assert_eq!(set_at(&stage, A), ["x"]);
    assert_eq!(pop(&stage, &[("x", 0)]).await.messages.len(), 1);
}

#[tokio::test]
async fn a_restarted_proxy_takes_the_set_from_another_broker_and_invents_none() {
    let stage = stage().await;
    assert_eq!(pop(&stage, &[]).await.code(), Code::MessageNotFound);
    assert!(stage.fake.state().lite.changes.is_empty());
    put_set(&stage, B, &["x"], true);
    pop(&stage, &[]).await;
    assert_eq!(set_at(&stage, A), ["x"]);
}

#[tokio::test]
async fn changes_through_another_proxy_survive_the_loss_of_every_master() {
    let stage = stage().await;
    assert_eq!(sync(&stage, change(CompleteAdd, &["old"])).await, Code::Ok);
    put_set(&stage, A, &["new"], true);
    stage.clock.advance(5_000);
    stage.fake.until(|state| state.lite.reads > 0).await;
    stage.fake.set(|state| state.lite.sets.clear());
    pop(&stage, &[]).await;
    assert_eq!(set_at(&stage, A), ["new"]);
}

#[tokio::test]
async fn a_group_without_a_master_stays_assigned_and_takes_no_offset_option() {
    let mut stage = stage().await;
    stage.fake.set(|state| state.masterless = Some("a"));
    let request = call(v2::QueryAssignmentRequest {
        topic: named("t"),
        group: named("g"),
        endpoints: endpoints(),
    });
    let answer = stage.client.query_assignment(request).await.unwrap();
    assert_eq!(answer.into_inner().assignments.len(), 2);
    assert_eq!(pop(&stage, &[]).await.code(), Code::InternalServerError);
    let mut request = change(PartialAdd, &["x"]);
    assert_eq!(sync(&stage, request.clone()).await, Code::Ok);
    request.offset_option = Some(v2::OffsetOption {
        offset_type: Some(OffsetType::Offset(1)),
    });
    assert_eq!(sync(&stage, request).await, Code::InternalServerError);
}

#[tokio::test]
async fn a_displaced_client_is_told_and_does_not_get_the_lite_topic_back() {
    let stage = stage().await;
    let mut answers = introduced(&stage).await;
    assert_eq!(
        sync(&stage, change(CompleteAdd, &["x", "y"])).await,
        Code::Ok
    );
    stage.fake.until(|state| !state.beats.is_empty()).await;
    stage.fake.set(|state| state.lite.sets.clear());
    let notice = Command::request(request_code::NOTIFY_UNSUBSCRIBE_LITE).with_header(
        &NotifyUnsubscribeLite {
            lite_topic: "x".into(),
            consumer_group: "g".into(),
            client_id: "c".into(),
        },
    );
    stage.fake.ask(0, notice).await;
    let told = answers.message().await.unwrap().unwrap().command;
    assert!(matches!(told, Some(Told::NotifyUnsubscribeLiteCommand(it)) if it.lite_topic == "x"));
    pop(&stage, &[]).await;
    assert_eq!(set_at(&stage, A), ["y"]);
}

#[tokio::test]
async fn a_client_that_ends_loses_its_subscriptions_at_any_proxy() {
    let mut stage = stage().await;
    put_set(&stage, B, &["x"], true);
    let end = call(v2::NotifyClientTerminationRequest { group: named("g") });
    stage.client.notify_client_termination(end).await.unwrap();
    stage
        .fake
        .until(|state| state.lite.sets[B].0.is_empty())
        .await;
}

#[tokio::test]
async fn a_handle_alone_settles_its_message_in_the_lite_topic() {
    let mut stage = stage().await;
    stage
        .fake
        .set(|state| state.order_counts = Some("0;0 qo0%8 2;0;17".into()));
    let got = pop(&stage, &[("w", 7), ("x", 8), ("y", 0), ("z", 0)]).await;
    let system = got.messages[1].system_properties.as_ref().unwrap();
    assert_eq!(
        (
            system.lite_topic(),
            system.queue_offset(),
            system.delivery_attempt()
        ),
        ("x", 8, 3)
    );
    assert_eq!(system.message_type(), v2::MessageType::Lite);
    assert!(got.messages[1].user_properties.is_empty());
    // The last one has used up its attempts.
    assert_eq!(got.messages.len(), 3);
    stage.fake.until(|state| state.lite.settled == ["z"]).await;
    // Another proxy may have renewed them meanwhile.
    stage.clock.advance(120_000);
    assert_eq!(ack(&stage, got.handle(0)).await, Code::Ok);
    let suspend = call(v2::ChangeInvisibleDurationRequest {
        group: named("g"),
        topic: named("t"),
        receipt_handle: got.handle(1),
        invisible_duration: Some(prost_types::Duration::default()),
        suspend: Some(true),
        ..v2::ChangeInvisibleDurationRequest::default()
    });
    let changed = stage
        .client
        .change_invisible_duration(suspend)
        .await
        .unwrap();
    assert_eq!(
        ack(&stage, changed.into_inner().receipt_handle).await,
        Code::Ok
    );
    let forward = call(v2::ForwardMessageToDeadLetterQueueRequest {
        group: named("g"),
        topic: named("t"),
        receipt_handle: got.handle(2),
        ..v2::ForwardMessageToDeadLetterQueueRequest::default()
    });
    stage
        .client
        .forward_message_to_dead_letter_queue(forward)
        .await
        .unwrap();
    let state = stage.fake.state();
    assert_eq!(state.lite.settled, ["z", "w", "x", "x", "y"]);
    assert_eq!((state.suspended, state.dead.len()), (1, 2));
}

#[tokio::test]
async fn a_client_that_holds_too_many_renewed_messages_receives_again_when_they_are_settled() {
    let stage = stage_with(|options| options.limits.lite_renewed_max = 1).await;
    let _answers = introduced(&stage).await;
    pop(&stage, &[("x", 0), ("y", 0)]).await;
    assert_eq!(pop(&stage, &[]).await.code(), Code::MessageNotFound);
    for count in [2, 4] {
        stage.clock.advance(5_000);
        stage.fake.until(|state| state.changed.len() == count).await;
    }
    assert!(
        stage
            .fake
            .state()
            .changed
            .iter()
            .all(|it| it.invisible == 10_000)
    );
    assert_eq!(pop(&stage, &[]).await.code(), Code::TooManyRequests);
    // Their acks pass through another proxy.
    stage.fake.set(|state| state.lite.is_acked = true);
    stage.clock.advance(5_000);
    let receives = async { while pop(&stage, &[]).await.code() == Code::TooManyRequests {} };
    tokio::time::timeout(std::time::Duration::from_mins(1), receives)
        .await
        .unwrap();
    assert_eq!(stage.fake.state().changed.len(), 6);
}
