//! Brokers enforce quotas for the clients of both ports.

use rmq_auth::Credentials;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::body::{QuotaList, QuotaUsageList};
use rmq_protocol::header::{GET_QUOTA_USAGE, SET_QUOTAS};
use rmq_protocol::remoting::{Command, response_code};
use rmq_proxy::proto::v2::Code;
use rmq_testing::eventually;
use serde_json::{Value, json};

use super::calls::Caller;
use super::rig::{PASSWORD, Rig, SECURED, Setup, Trust, WITHIN, send};
use crate::common::message;

async fn set(rig: &Rig, kind: &str, name: &str, quota: Value) {
    let list = json!({"quotas": [{"kind": kind, "name": name, "quota": quota}]});
    let list = QuotaList::from_json(list.to_string().as_bytes()).unwrap();
    let request = Command::request(SET_QUOTAS).with_body(list.to_json());
    rig.brokers[0].done(request).await;
}

async fn holds(rig: &Rig) {
    eventually("the send is held", async || {
        let usage = rig.brokers[0].done(Command::request(GET_QUOTA_USAGE)).await;
        QuotaUsageList::from_json(&usage.body).unwrap().held_bytes > 0
    })
    .await;
}

async fn send_bytes(caller: &Caller, bytes: usize) -> Code {
    let mut message = message("t", "id");
    message.body = vec![b'x'; bytes].into();
    caller.send_all(vec![message]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_users_sends_through_both_ports_use_one_quota() {
    for trust in [Trust::Certificates, Trust::SharedSecret] {
        let rig = Rig::start(Setup { trust, ..SECURED }).await;
        set(&rig, "User", "alice", json!({"sendBytesPerSecond": 1})).await;
        let (alice, bob) = (rig.user("alice").await, rig.user("bob").await);
        assert_eq!(send_bytes(&alice, 1000).await, Code::Ok);
        assert_eq!(alice.send("t").await, Code::TooManyRequests);
        assert_eq!(bob.send("t").await, Code::Ok);

        let mut request = send("t", "");
        Credentials::new("alice", PASSWORD).sign(&mut request);
        let addr = rig.proxy.remoting_addr().unwrap().to_string();
        let client = Client::new(ClientOptions::default());
        let response = client.call(&addr, request, WITHIN).await.unwrap();
        assert_eq!(response.code, response_code::FLOW_CONTROL);
        assert!(response.remark.unwrap().contains("the user alice"));
        rig.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_send_delays_no_other_user_of_the_proxys_connection() {
    let broker = "authenticationEnabled=true\nauthorizationEnabled=true\nquotaHoldMillis=60000\n";
    let rig = Rig::start(Setup { broker, ..SECURED }).await;
    set(&rig, "User", "alice", json!({"sendBytesPerSecond": 1000})).await;
    let (alice, bob) = (rig.user("alice").await, rig.user("bob").await);
    assert_eq!(bob.send("t").await, Code::Ok);
    assert_eq!(send_bytes(&alice, 55_000).await, Code::Ok);
    let meanwhile = async {
        holds(&rig).await;
        assert_eq!(bob.send("t").await, Code::Ok);
        set(&rig, "User", "alice", json!({})).await;
    };
    let (code, ()) = tokio::join!(Box::pin(alice.send("t")), Box::pin(meanwhile));
    assert_eq!(code, Code::Ok);
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receive_is_shortened_and_then_waits_for_its_groups_quota() {
    let rig = Rig::start(SECURED).await;
    let alice = rig.user("alice").await;
    for _ in 0..2 {
        assert_eq!(send_bytes(&alice, 1000).await, Code::Ok);
    }
    set(&rig, "ConsumerGroup", "g", json!({"readBytesPerSecond": 1})).await;
    assert_eq!(alice.poll("t").await.messages.len(), 1);
    let meanwhile = async {
        holds(&rig).await;
        set(&rig, "ConsumerGroup", "g", json!({})).await;
    };
    let (received, ()) = tokio::join!(Box::pin(alice.poll("t")), Box::pin(meanwhile));
    assert_eq!(received.messages.len(), 1);
    rig.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_grpc_connection_counts_although_the_broker_sees_only_the_proxys() {
    let rig = Rig::start(SECURED).await;
    set(&rig, "User", "alice", json!({"connections": 1})).await;
    let (first, second) = (rig.user("alice").await, rig.user("alice").await);
    assert_eq!(first.send("t").await, Code::Ok);
    assert_eq!(second.send("t").await, Code::TooManyRequests);
    assert_eq!(first.send("t").await, Code::Ok);
    rig.stop().await;
}
