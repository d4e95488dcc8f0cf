//! Clients of the proxy while a server is frozen, and after a change of master.

use rmq_protocol::body::HeartbeatData;
use rmq_protocol::remoting::{Command, request_code as req, response_code as resp};
use rmq_proxy::proto::v2::{self, Code};
use rmq_testing::{eventually, soon};

use crate::common::{
    Fake, Stage, State, call, consumer, endpoints, message, named, receive, received, record,
};
use crate::members::Member;
use crate::remoting::Front;
use crate::sends::code;

const TWO_GROUPS: [(&str, &str); 2] = [("a", "h:1"), ("b", "h:2")];

async fn with_frozen(addr: &'static str) -> Stage {
    let fake = Fake::new(&TWO_GROUPS);
    fake.set(|state| state.frozen.push(addr));
    Stage::before(fake, |options| {
        options.name_servers.push("other:9876".into());
    })
    .await
}

fn heartbeat(without_sub: bool) -> Command {
    let beat = HeartbeatData {
        client_id: "c".into(),
        heartbeat_fingerprint: 1,
        without_sub,
        ..HeartbeatData::default()
    };
    Command::request(req::HEART_BEAT).with_body(beat.to_json())
}

fn pull() -> Command {
    Command::request(req::PULL_MESSAGE)
        .with_ext("topic", "t")
        .with_ext("bname", "a")
}

fn fail_over(state: &mut State) {
    state.down.push("h:1".into());
    state.moved = Some("h:2");
}

fn second_knows_the_client(state: &State) -> bool {
    state.beats.iter().any(|(_, addr, _)| addr == "h:2")
}

/// The code of the first pull that reaches a broker.
async fn pulled(front: &Front) -> i32 {
    eventually("a pull reaches a broker", async || {
        Some(front.call(pull()).await.code).filter(|code| *code != resp::SYSTEM_ERROR)
    })
    .await
}

async fn start_producer(mut stage: Stage) {
    let query = call(v2::QueryRouteRequest {
        topic: named("t"),
        endpoints: endpoints(),
    });
    let route = soon(stage.client.query_route(query)).await.unwrap();
    assert_eq!(route.into_inner().message_queues.len(), 8);
}

#[tokio::test]
async fn a_client_starts_while_the_first_name_server_is_frozen() {
    start_producer(with_frozen("ns:9876").await).await;
}

#[tokio::test]
async fn a_client_starts_while_the_first_broker_of_its_topic_is_frozen() {
    start_producer(with_frozen("h:1").await).await;
}

#[tokio::test]
async fn a_consumer_is_registered_behind_a_frozen_master() {
    let mut stage = with_frozen("h:1").await;
    let group = rmq_protocol::body::SubscriptionGroupConfig::named("g");
    stage.fake.state().groups.insert("g".into(), group);
    let _member = soon(Member::join(&mut stage.client, "c", consumer())).await;
    stage.fake.until(second_knows_the_client).await;
}

#[tokio::test]
async fn a_new_group_consumes_while_a_master_without_its_topic_is_frozen() {
    let mut stage = with_frozen("h:2").await;
    stage.fake.set(|state| {
        state.unrelated = Some("b");
        state.no_wait = true;
    });
    let _member = soon(Member::join(&mut stage.client, "c", consumer())).await;
    let got = soon(received(&mut stage.client, call(receive("g", "t")))).await;
    assert_eq!(got.unwrap().code(), Code::MessageNotFound);
}

#[tokio::test]
async fn a_remoting_client_gets_its_responses_while_a_master_is_frozen() {
    let front = Front::new(&TWO_GROUPS).await;
    front.stage.fake.set(|state| state.frozen.push("h:1"));
    for request in [
        heartbeat(false),
        Command::request(req::CHECK_CLIENT_CONFIG),
        Command::request(req::UNREGISTER_CLIENT),
    ] {
        assert_eq!(front.call(request).await.code, resp::SUCCESS);
    }
}

#[tokio::test]
async fn unordered_sends_avoid_a_master_that_hangs() {
    let mut stage = Stage::with(&TWO_GROUPS, |_| {}).await;
    assert_eq!(code(&mut stage, vec![message("t", "id")]).await, Code::Ok);
    let fake = &stage.fake;
    fake.set(|state| state.frozen.push("h:1"));
    let mut hanging = Vec::new();
    eventually("four sends in a row succeed", async || {
        for _ in 0..4 {
            let before = fake.state().unanswered.len();
            let mut client = stage.client.clone();
            let request = call(v2::SendMessageRequest {
                messages: vec![message("t", "id")],
            });
            let mut send = Box::pin(async move { client.send_message(request).await.unwrap() });
            let response = tokio::select! {
                response = &mut send => Some(response.into_inner()),
                () = fake.until(|state| state.unanswered.len() > before) => None,
            };
            let Some(response) = response else {
                hanging.push(send);
                return false;
            };
            assert_eq!(response.status.unwrap().code(), Code::Ok);
        }
        true
    })
    .await;
}

#[tokio::test]
async fn only_unordered_sends_avoid_a_master_whose_flushes_time_out() {
    let mut stage = Stage::with(&TWO_GROUPS, |_| {}).await;
    let mut ordered = message("fifo", "id");
    let system = ordered.system_properties.as_mut().unwrap();
    system.message_group = Some("key".into());
    system.message_type = v2::MessageType::Fifo.into();
    eventually("unordered sends go elsewhere", async || {
        stage
            .fake
            .set(|state| state.send_code = Some(resp::FLUSH_DISK_TIMEOUT));
        for one in [
            ordered.clone(),
            message("t", "1"),
            message("t", "2"),
            ordered.clone(),
        ] {
            code(&mut stage, vec![one]).await;
        }
        let sent = std::mem::take(&mut stage.fake.state().sent);
        assert_eq!(sent[0].addr, sent[3].addr);
        sent[1..3].iter().all(|it| it.addr != sent[0].addr)
    })
    .await;
}

#[tokio::test]
async fn a_new_master_has_the_subscription_before_the_first_pull() {
    let front = Front::new(&[("a", "h:1")]).await;
    front.call(heartbeat(false)).await;
    front.call(heartbeat(true)).await;
    assert_eq!(pulled(&front).await, resp::PULL_NOT_FOUND);
    assert_eq!(front.stage.fake.state().beats.len(), 2);
    front.stage.fake.set(fail_over);
    assert_eq!(pulled(&front).await, resp::PULL_NOT_FOUND);
}

#[tokio::test]
async fn polls_of_both_protocols_end_when_their_frozen_master_is_replaced() {
    let front = Front::new(&[("a", "h:1")]).await;
    let fake = &front.stage.fake;
    let mut client = front.stage.client.clone();
    fake.set(|state| state.no_wait = true);
    front.call(heartbeat(false)).await;
    assert_eq!(pulled(&front).await, resp::PULL_NOT_FOUND);
    let group = rmq_protocol::body::SubscriptionGroupConfig::named("g");
    fake.state().groups.insert("g".into(), group);
    let mut receives = async || {
        received(&mut client, call(receive("g", "t")))
            .await
            .unwrap()
            .code()
    };
    assert_eq!(receives().await, Code::MessageNotFound);

    fake.set(|state| state.frozen.push("h:1"));
    let elect = async {
        let polls = [req::POP_MESSAGE, req::PULL_MESSAGE];
        fake.until(|state| polls.iter().all(|code| state.unanswered.contains(code)))
            .await;
        fake.set(|state| state.moved = Some("h:2"));
    };
    let both = async { tokio::join!(receives(), front.call(pull()), elect) };
    let (popped, pull, ()) = soon(both).await;
    assert_eq!(popped, Code::ProxyTimeout);
    assert_eq!(pull.code, resp::SYSTEM_ERROR);
    assert_eq!(receives().await, Code::MessageNotFound);
    assert_eq!(pulled(&front).await, resp::PULL_NOT_FOUND);
}

#[tokio::test]
async fn a_pop_stays_at_a_former_master_that_responds() {
    let mut stage = Stage::new().await;
    let fake = &stage.fake;
    let switch_over = async {
        fake.until(|state| state.pops_now == 1).await;
        fake.set(|state| state.moved = Some("h:2"));
        fake.until(|state| state.probes >= 2).await;
        fake.set(|state| state.waiting.push_back(record(0, "", b"m")));
    };
    let (got, ()) = tokio::join!(
        received(&mut stage.client, call(receive("g", "t"))),
        switch_over
    );
    assert_eq!(got.unwrap().messages.len(), 1);
}

#[tokio::test]
async fn a_master_that_has_forgotten_the_subscription_gets_it_again() {
    let front = Front::new(&[("a", "h:1")]).await;
    front.call(heartbeat(false)).await;
    front.stage.fake.set(|state| state.beats.clear());
    pulled(&front).await;
    assert_eq!(pulled(&front).await, resp::PULL_NOT_FOUND);
}

#[tokio::test]
async fn a_client_that_has_unregistered_is_not_brought_back_at_a_new_master() {
    let front = Front::new(&[("a", "h:1")]).await;
    front.call(heartbeat(false)).await;
    front.call(Command::request(req::UNREGISTER_CLIENT)).await;
    front.stage.fake.set(fail_over);
    assert_eq!(pulled(&front).await, resp::SUBSCRIPTION_NOT_EXIST);
}

#[tokio::test]
async fn idle_clients_of_both_protocols_are_registered_with_a_new_master() {
    let mut front = Front::new(&[("a", "h:1")]).await;
    front.call(heartbeat(false)).await;
    let stage = &mut front.stage;
    let _member = Member::join(&mut stage.client, "grpc", consumer()).await;
    stage.fake.until(|state| state.beats.len() == 2).await;
    stage.fake.set(fail_over);
    // The first send fails at the lookup of its topic's type, which reveals the change.
    code(stage, vec![message("t", "id")]).await;
    assert_eq!(code(stage, vec![message("t", "id")]).await, Code::Ok);
    for client in ["c", "grpc"] {
        let is_known = |state: &State| {
            state
                .beats
                .iter()
                .any(|(_, addr, beat)| addr == "h:2" && beat.client_id == client)
        };
        stage.fake.until(is_known).await;
    }
}

#[tokio::test]
async fn the_masters_come_from_the_next_name_server_if_the_first_knows_none() {
    let fake = Fake::new(&TWO_GROUPS);
    fake.set(|state| state.empty_name_server = Some("ns:9876"));
    let mut stage = Stage::before(fake, |options| {
        options.name_servers.push("other:9876".into());
    })
    .await;
    let _member = soon(Member::join(&mut stage.client, "c", consumer())).await;
    stage.fake.until(second_knows_the_client).await;
}
