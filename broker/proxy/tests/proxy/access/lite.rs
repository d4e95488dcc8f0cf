//! Lite topics in front of a real broker, with the permissions of their parent.

use rmq_auth::Credentials;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::remoting::{Command, request_code as code, response_code};
use rmq_proxy::proto::v2::{self, Code, telemetry_command::Command as Told};
use rmq_testing::eventually;
use serde_json::json;

use super::calls::Caller;
use super::rig::{PASSWORD, Rig, SECURED, WITHIN};
use crate::common::{consumer, message, named};

/// The topic `t` is a parent, and `g` is its exclusive group.
async fn rig() -> Rig {
    let rig = Rig::start(SECURED).await;
    let fields = "topic=t defaultTopic=TBW102 readQueueNums=1 writeQueueNums=1 perm=6 \
        topicFilterType=SINGLE_TAG order=false attributes=+message.type=LITE";
    let fields = fields.split(' ').filter_map(|field| field.split_once('='));
    let parent = Command::request(code::UPDATE_AND_CREATE_TOPIC);
    let parent = fields.fold(parent, |request, (name, value)| {
        request.with_ext(name, value)
    });
    rig.brokers[0].done(parent).await;
    let attributes = json!({"+lite.bind.topic": "t", "+lite.sub.model": "Exclusive"});
    let group = json!({"groupName": "g", "attributes": attributes}).to_string();
    let group = Command::request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP).with_body(group);
    rig.brokers[0].done(group).await;
    rig
}

async fn send(caller: &Caller, lite_topic: &str) -> Code {
    let mut one = message("t", "id");
    one.system_properties.as_mut().unwrap().lite_topic = Some(lite_topic.into());
    caller.send_all(vec![one]).await
}

async fn subscribe(caller: &Caller, lite_topic: &str) -> Code {
    let request = caller.request(v2::SyncLiteSubscriptionRequest {
        topic: named("t"),
        group: named("g"),
        lite_topic_set: vec![lite_topic.into()],
        ..v2::SyncLiteSubscriptionRequest::default()
    });
    let response = caller.client.clone().sync_lite_subscription(request).await;
    response.unwrap().into_inner().status.unwrap().code()
}

/// Receives and acknowledges the next message, and returns its lite topic and offset.
async fn consume(caller: &Caller) -> Option<(String, i64)> {
    let got = caller.poll("t").await;
    let system = got.messages.first()?.system_properties.as_ref()?;
    let request = caller.request(v2::AckMessageRequest {
        topic: named("t"),
        group: named("g"),
        entries: vec![v2::AckMessageEntry {
            receipt_handle: got.handle(0),
            ..v2::AckMessageEntry::default()
        }],
    });
    let response = caller.client.clone().ack_message(request).await.unwrap();
    assert_eq!(response.into_inner().status.unwrap().code(), Code::Ok);
    Some((system.lite_topic().to_owned(), system.queue_offset()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_needs_the_parents_permission_and_outlasts_a_broker_restart() {
    let mut rig = rig().await;
    let (alice, guest) = (rig.user("alice").await, rig.user("guest").await);
    assert_eq!(send(&guest, "x").await, Code::Unauthorized);
    assert_eq!(subscribe(&guest, "x").await, Code::Unauthorized);
    assert_eq!(subscribe(&alice, "x").await, Code::Ok);
    for name in ["other", "x"] {
        assert_eq!(send(&alice, name).await, Code::Ok);
    }
    assert_eq!(consume(&alice).await, Some(("x".into(), 0)));
    let restarted = rig.brokers.remove(0).restart_with("").await;
    rig.brokers.push(restarted);
    eventually("alice may send", async || {
        send(&alice, "x").await == Code::Ok
    })
    .await;
    assert_eq!(consume(&alice).await, Some(("x".into(), 1)));
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_remoting_client_takes_a_lite_topic_over_and_the_grpc_client_is_told() {
    let rig = rig().await;
    let alice = rig.user("alice").await;
    let settings = v2::Settings {
        client_type: Some(v2::ClientType::LitePushConsumer.into()),
        ..consumer()
    };
    let mut told = alice.stream(settings).await.unwrap();
    eventually("the group has a consumer", async || {
        rig.brokers[0].has_consumers("g").await
    })
    .await;
    assert_eq!(subscribe(&alice, "x").await, Code::Ok);
    assert_eq!(send(&alice, "x").await, Code::Ok);
    let change = json!({"action": "PARTIAL_ADD", "clientId": "bob", "group": "g", "topic": "t", "liteTopicSet": ["x"]});
    let take = Command::request(code::LITE_SUBSCRIPTION_CTL)
        .with_body(json!({"subscriptionSet": [change]}).to_string());
    let fields =
        "clientId=bob consumerGroup=g topic=t maxMsgNum=1 invisibleTime=60000 pollTime=20000";
    let fields = fields.split(' ').filter_map(|field| field.split_once('='));
    let pop = Command::request(code::POP_LITE_MESSAGE);
    let pop = fields.fold(pop, |request, (name, value)| request.with_ext(name, value));
    let addr = rig.proxy.remoting_addr().unwrap().to_string();
    let client = Client::new(ClientOptions::default());
    for (user, expected) in [
        ("guest", response_code::NO_PERMISSION),
        ("bob", response_code::SUCCESS),
    ] {
        for mut request in [take.clone(), pop.clone()] {
            Credentials::new(user, PASSWORD).sign(&mut request);
            let response = client.call(&addr, request, WITHIN).await.unwrap();
            assert_eq!(response.code, expected, "{:?}", response.remark);
        }
    }
    let notice = tokio::time::timeout(WITHIN, told.message()).await.unwrap();
    let notice = notice.unwrap().unwrap().command;
    assert!(matches!(notice, Some(Told::NotifyUnsubscribeLiteCommand(it)) if it.lite_topic == "x"));
    rig.stop().await;
}
