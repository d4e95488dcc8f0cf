//! Lite topics when the master changes, and at a member that is not the master.

use std::{sync::Arc, time::Duration};

use rmq_net::{Client, ClientOptions, Connection, Outbox, Request, Service};
use rmq_protocol::{
    body::LiteAction,
    remoting::{Command, request_code as code},
};
use rmq_testing::soon;
use tokio::sync::mpsc;

use super::{
    super::{
        TestBroker,
        fixture::PATIENCE,
        lite::{control, messages, pop_header, pop_request, shown},
        ok, refused,
    },
    Group,
    pop_handover::{fail_over, switch_over},
};

async fn bound(lines: &str, attributes: &str) -> (Group, usize) {
    let group = Group::start(2, &format!("forwardToMaster=true\n{lines}"), &[]).await;
    let master = group.in_sync(1).await;
    group.brokers[master].bind(attributes).await;
    (group, master)
}

/// What the proxy does at a new master.
async fn resubscribe(broker: &TestBroker, names: &str) {
    let mut header = pop_header("x", 20_000);
    header.can_resubscribe = true;
    let pop = Command::request(code::POP_LITE_MESSAGE).with_header(&header);
    refused(&broker.call(pop).await, 24, "whole set");
    ok((broker.call(control(LiteAction::CompleteAdd, "x", names, None))).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn after_a_switchover_batches_stay_in_flight_and_their_handles_count() {
    let (group, first) = bound("", "").await;
    let old = &group.brokers[first];
    old.subscribe("x", "a b").await;
    old.send_lite("a0 a1").await;
    let popped = old.pop_lite("x").await;
    old.ack_lite(&popped[..1]).await;
    old.send_lite("a2").await;

    let new = &group.brokers[switch_over(&group, first).await];
    group.in_sync(1).await;
    new.send_lite("b0").await;
    // Through the former master, which forwards.
    resubscribe(old, "a b").await;
    assert_eq!(shown(&old.receive("x").await), "b0");
    old.ack_lite(&popped[1..]).await;
    assert_eq!(shown(&new.receive("x").await), "a2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn after_a_failover_delivery_resumes_at_the_offsets_and_expired_lite_topics_stay_away() {
    let (mut group, first) = bound("liteTtlCheckInterval=100\n", "").await;
    let old = &group.brokers[first];
    old.subscribe("x", "a b c").await;
    old.send_lite("c0 c1").await;
    old.ack_lite(&old.pop_lite("x").await).await;
    for broker in &group.brokers {
        broker.let_pass(Duration::from_mins(61));
    }
    (old.lite_metric_reaches("rocketmq_lite_topics_expired_total", "1")).await;
    old.send_lite("a0 a1").await;
    let popped = old.pop_lite("x").await;
    old.ack_lite(&popped[..1]).await;
    old.send_lite("b0").await;

    let second = fail_over(&mut group, first).await;
    let new = &group.brokers[second];
    assert_eq!(new.lite_metric("rocketmq_lite_topics"), "2");
    resubscribe(new, "a").await;
    new.ack_lite(&popped).await;
    assert_eq!(shown(&new.receive("x").await), "a1");
    new.subscribe("x", "b c").await;
    assert_eq!(shown(&new.receive("x").await), "b0");
    new.send_lite("c2").await;
    assert_eq!(shown(&new.receive("x").await), "c2");
}

/// Passes on the lite topics that a client is told to drop.
struct Notices(mpsc::Sender<String>);

impl Service for Notices {
    fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], _out: &mut Outbox) {
        let notices = requests.iter();
        for request in notices.filter(|it| it.header.code == code::NOTIFY_UNSUBSCRIBE_LITE) {
            let field = |name| request.header.ext.get(name).unwrap();
            let fields = ["clientId", "consumerGroup", "liteTopic"].map(field);
            self.0.try_send(fields.join(" ")).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_displaced_client_is_told_through_a_relay_and_again_if_it_repeats_its_set() {
    let (group, master) = bound("", r#","+lite.sub.model":"Exclusive""#).await;
    let (sender, mut notices) = mpsc::channel(4);
    let client = Client::new(ClientOptions {
        on_request: Some(Arc::new(Notices(sender))),
        ..ClientOptions::default()
    });
    let replica = group.brokers[1 - master].address();
    let call = async |command| client.call(replica, command, PATIENCE).await.unwrap();
    let whole_set = || control(LiteAction::CompleteAdd, "x", "a b", None);
    ok(call(whole_set()).await);

    let master = &group.brokers[master];
    master.subscribe("y", "a").await;
    assert_eq!(soon(notices.recv()).await.unwrap(), "x L a");
    ok(call(whole_set()).await);
    assert_eq!(soon(notices.recv()).await.unwrap(), "x L a");
    master.send_lite("a0 b0").await;
    assert_eq!(shown(&messages(call(pop_request("x", 20_000)).await)), "b0");
    assert_eq!(shown(&master.receive("y").await), "a0");
}
