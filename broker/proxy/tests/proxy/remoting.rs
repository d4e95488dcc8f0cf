//! Clients of the 4.x protocol, for whom the proxy is NameServer and broker.

use std::sync::Arc;
use std::time::Duration;

use crate::common::Stage;
use rmq_net::{Client, ClientOptions, Connection, Outbox, Request, Service};
use rmq_protocol::body::{HeartbeatData, TopicRouteData};
use rmq_protocol::header::{PopMessage, SendMessageV2};
use rmq_protocol::remoting::{Command, request_code as req, response_code as resp};
use rmq_proxy::{AccessAddr, RemotingPort};

const WITHIN: Duration = Duration::from_mins(1);

/// A client that answers every question with its own name.
struct Answers;

impl Service for Answers {
    fn serve(&self, _conn: &Arc<Connection>, requests: &[Request<'_>], out: &mut Outbox) {
        for request in requests.iter().filter(|request| request.wants_reply()) {
            out.send(&Command::success(request.header.opaque).with_remark("me"));
        }
    }
}

pub(crate) struct Front {
    pub(crate) stage: Stage,
    client: Client,
    pub(crate) addr: String,
}

impl Front {
    pub(crate) async fn new(brokers: &[(&'static str, &'static str)]) -> Self {
        let stage = Stage::with(brokers, |options| options.remoting = RemotingPort::At(0)).await;
        let addr = stage.proxy.remoting_addr().unwrap().to_string();
        let client = Client::new(ClientOptions {
            on_request: Some(Arc::new(Answers)),
            ..ClientOptions::default()
        });
        Self {
            stage,
            client,
            addr,
        }
    }

    pub(crate) async fn call(&self, cmd: Command) -> Command {
        self.client.call(&self.addr, cmd, WITHIN).await.unwrap()
    }
}

pub(crate) fn send(broker: Option<&str>) -> Command {
    let header = SendMessageV2 {
        producer_group: "p".into(),
        topic: "t".into(),
        default_topic: "TBW102".into(),
        default_topic_queue_nums: 4,
        queue_id: 1,
        sys_flag: 0,
        born_timestamp: 0,
        flag: 0,
        properties: None,
        reconsume_times: None,
        unit_mode: false,
        max_reconsume_times: None,
        batch: false,
        broker_name: broker.map(|name| name.to_owned().into()),
    };
    Command::request(req::SEND_MESSAGE_V2)
        .with_header(&header)
        .with_body("hello")
}

#[tokio::test]
async fn a_route_names_the_proxy_for_every_broker() {
    let front = Front::new(&[("a", "h:1"), ("b", "h:2")]).await;
    let ask = |topic: &str| Command::request(req::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", topic);
    let answer = front.call(ask("t")).await;
    let route = TopicRouteData::from_json(&answer.body).unwrap();
    let addresses: Vec<_> = route
        .broker_datas
        .iter()
        .map(|broker| (&*broker.broker_name, broker.broker_addrs.clone()))
        .collect();
    let own = [(0, front.addr.clone())];
    assert_eq!(addresses, [("a", own.clone().into()), ("b", own.into())]);
    assert_eq!(front.call(ask("nothing")).await.code, resp::TOPIC_NOT_EXIST);
}

#[tokio::test]
async fn a_message_goes_to_the_broker_that_the_client_chose() {
    let front = Front::new(&[("a", "h:1"), ("b", "h:2")]).await;
    for name in ["b", "a", "b"] {
        assert_eq!(front.call(send(Some(name))).await.code, resp::SUCCESS);
    }
    let sent = front.stage.fake.state().sent.clone();
    let places: Vec<_> = sent.iter().map(|one| (&*one.addr, one.queue)).collect();
    assert_eq!(places, [("h:2", 1), ("h:1", 1), ("h:2", 1)]);
    let refused = front.call(send(None)).await;
    assert_eq!(refused.code, resp::INVALID_PARAMETER);
    assert!(refused.remark.unwrap().contains("bname"));
    let unserved = front
        .call(Command::request(req::UPDATE_AND_CREATE_TOPIC))
        .await;
    assert_eq!(unserved.code, resp::REQUEST_CODE_NOT_SUPPORTED);
}

#[tokio::test]
async fn an_old_client_that_names_no_broker_can_use_a_proxy_before_one() {
    let front = Front::new(&[("a", "h:1")]).await;
    assert_eq!(front.call(send(None)).await.code, resp::SUCCESS);
}

#[tokio::test]
async fn a_request_that_waited_through_a_long_pause_reaches_no_broker() {
    let front = Front::new(&[("a", "h:1")]).await;
    for (seconds, code, stored) in [
        (4, resp::SYSTEM_BUSY, 0),
        (2, resp::SUCCESS, 1),
        (0, resp::SUCCESS, 2),
    ] {
        front.stage.clock.pause(Duration::from_secs(seconds));
        assert_eq!(front.call(send(Some("a"))).await.code, code, "{seconds}");
        assert_eq!(front.stage.fake.state().sent.len(), stored, "{seconds}");
    }
}

#[tokio::test]
async fn messages_of_a_client_keep_their_order() {
    let front = Front::new(&[("a", "h:1")]).await;
    let calls = (0..200).map(|number: u32| {
        let cmd = send(Some("a")).with_body(number.to_string());
        front.client.call(&front.addr, cmd, WITHIN)
    });
    for answer in futures::future::join_all(calls).await {
        assert_eq!(answer.unwrap().code, resp::SUCCESS);
    }
    let sent = front.stage.fake.state().sent.clone();
    let bodies: Vec<_> = sent
        .iter()
        .map(|one| String::from_utf8_lossy(&one.body))
        .collect();
    assert!(
        bodies
            .iter()
            .enumerate()
            .all(|(at, body)| at.to_string() == *body),
        "{bodies:?}"
    );
}

#[tokio::test]
async fn the_message_for_which_a_route_is_asked_anew_is_not_overtaken() {
    let front = Front::new(&[("a", "h:1"), ("b", "h:2")]).await;
    let fake = &front.stage.fake;
    // Such a route is fresh for a moment only.
    fake.set(|state| state.masterless = Some("b"));
    while fake.state().routes_asked < 4 {
        let calls = (0..50_u8).map(|number| front.call(send(Some("a")).with_body(vec![number])));
        futures::future::join_all(calls.map(tokio::task::coop::unconstrained)).await;
        let sent = std::mem::take(&mut fake.state().sent);
        let numbers: Vec<_> = sent.iter().map(|one| one.body[0]).collect();
        assert_eq!(numbers, (0..50).collect::<Vec<u8>>());
    }
}

#[tokio::test]
async fn what_may_be_for_a_broker_that_is_away_is_refused_so_that_clients_try_again() {
    let front = Front::new(&[("a", "h:1"), ("b", "h:2")]).await;
    front.stage.fake.set(|state| state.masterless = Some("b"));
    for name in [Some("b"), Some("gone"), None] {
        let answer = front.call(send(name)).await;
        assert_eq!(answer.code, resp::SYSTEM_ERROR, "{name:?}");
    }
    assert!(front.stage.fake.state().sent.is_empty());
}

#[tokio::test]
async fn a_question_to_any_master_finds_the_new_one_after_one_failure() {
    let front = Front::new(&[("a", "h:1")]).await;
    let ask = || front.call(Command::request(req::GET_CONSUMER_LIST_BY_GROUP));
    ask().await;
    front.stage.fake.set(|state| {
        state.down.push("h:1".into());
        state.moved = Some("h:2");
    });
    ask().await;
    ask().await;
    assert_eq!(front.stage.fake.state().lined.last().unwrap().1, "h:2");
}

#[tokio::test]
async fn brokers_know_the_client_and_can_ask_it_until_it_goes() {
    let front = Front::new(&[("a", "h:1"), ("b", "h:2")]).await;
    let beat = HeartbeatData {
        client_id: "old".into(),
        ..HeartbeatData::default()
    };
    let beat = Command::request(req::HEART_BEAT).with_body(beat.to_json());
    assert_eq!(front.call(beat).await.code, resp::SUCCESS);
    let fake = &front.stage.fake;
    {
        let state = fake.state();
        let told: Vec<_> = state.beats.iter().map(|(_, addr, _)| &**addr).collect();
        assert_eq!(told, ["h:1", "h:2"]);
        assert_eq!(state.beats[0].2.client_id, "old");
    }
    let question = Command::request(req::GET_CONSUMER_RUNNING_INFO);
    let answer = fake.ask(0, question).await.unwrap();
    assert_eq!(answer.remark.as_deref(), Some("me"));
    front.client.close(&front.addr);
    fake.until(|state| state.ended_lines == [0]).await;
}

#[tokio::test]
async fn a_route_names_the_access_address_where_there_is_one() {
    let stage = Stage::with(&[("a", "h:1")], |options| {
        options.remoting = RemotingPort::At(0);
        options.remoting_access = AccessAddr::parse("mq.test:30908").unwrap();
    })
    .await;
    let addr = stage.proxy.remoting_addr().unwrap().to_string();
    let ask = Command::request(req::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", "t");
    let client = Client::new(ClientOptions::default());
    let answer = client.call(&addr, ask, WITHIN).await.unwrap();
    let route = TopicRouteData::from_json(&answer.body).unwrap();
    assert_eq!(route.broker_datas[0].broker_addrs[&0], "mq.test:30908");
}

#[tokio::test]
async fn bytes_that_one_client_has_waiting_make_the_proxy_busy_for_all_until_they_are_answered() {
    let stage = Stage::with(&[("a", "h:1")], |options| {
        options.remoting = RemotingPort::At(0);
        options.limits.remoting_bytes_max = 100_000;
    })
    .await;
    let addr = stage.proxy.remoting_addr().unwrap().to_string();
    let [one, other] = [(); 2].map(|()| Client::new(ClientOptions::default()));
    let code = async |client: &Client, cmd: Command, bytes: usize| {
        let answer = client.call(&addr, cmd.with_body(vec![7; bytes]), WITHIN);
        answer.await.unwrap().code
    };
    let waiting = Command::request(req::POP_MESSAGE).with_header(&PopMessage {
        consumer_group: "g".into(),
        topic: "t".into(),
        queue_id: -1,
        max_msg_nums: 1,
        invisible_time: 60_000,
        poll_time: 60_000,
        born_time: 0,
        init_mode: 0,
        exp_type: None,
        exp: None,
        order: false,
        attempt_id: None,
    });
    let meanwhile = async {
        stage.fake.until(|state| state.pops_now == 1).await;
        assert_eq!(code(&other, send(None), 60_000).await, resp::SYSTEM_BUSY);
        assert_eq!(code(&other, send(None), 100).await, resp::SUCCESS);
        stage.fake.set(|state| state.no_wait = true);
    };
    tokio::join!(code(&one, waiting, 60_000), meanwhile);
    // Alone, even one beyond the bound.
    assert_eq!(code(&other, send(None), 200_000).await, resp::SUCCESS);
}
