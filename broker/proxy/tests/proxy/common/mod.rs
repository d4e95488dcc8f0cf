//! A cluster behind the proxy that exists only in memory, its state open to the test, and clients
//! of the proxy.
#![expect(clippy::unnecessary_wraps, reason = "the wire's fields are options")]

mod client;
pub(crate) mod lite;
pub(crate) mod settings;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use rmq_net::{CallError, ClientOptions};
use rmq_protocol::body::{
    BrokerData, ClusterInfo, HeartbeatData, QueueData, SubscriptionGroupConfig, TopicConfig,
    TopicRouteData,
};
use rmq_protocol::header::{
    AckMessage, ChangeInvisibleTime, ChangeInvisibleTimeResponse, DecodeHeader as _, PopMessage,
    PopMessageResponse, SendBack, SendMessageResponse, SendMessageV2,
};
use rmq_protocol::message::Record;
use rmq_protocol::order::{QueueList, STAMP};
use rmq_protocol::remoting::{Command, request_code as req, response_code as resp};
use rmq_proxy::proto::v2::{self, Code};
use rmq_proxy::{Answer, Clocks, Options, Peer, ProxyServer, RemotingPort, Upstream};
use rmq_types::{Clock, Moment, Timestamp};
use tokio::sync::watch;
use tonic::transport::Channel;
use tonic::{Request, Status};

pub(crate) use client::Client;

/// The clock of a test: it stands until it is moved.
#[derive(Debug, Default)]
pub(crate) struct TestClock {
    passed: AtomicI64,
    /// By how much the wall clock was set.
    stepped: AtomicI64,
    unread: Mutex<Duration>,
}

impl TestClock {
    pub(crate) fn advance(&self, millis: i64) {
        self.passed.fetch_add(millis, Ordering::SeqCst);
    }

    /// Requests count as having waited this long in a paused process.
    pub(crate) fn pause(&self, length: Duration) {
        *self.unread.lock().unwrap() = length;
    }

    /// Sets the wall clock; no time passes.
    pub(crate) fn step(&self, millis: i64) {
        self.stepped.fetch_add(millis, Ordering::SeqCst);
    }
}

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        let moved = self.passed.load(Ordering::SeqCst) + self.stepped.load(Ordering::SeqCst);
        Timestamp::from_millis(NOW + moved)
    }
}

impl Clocks for TestClock {
    fn steady(&self) -> Moment {
        Moment::from_millis(self.passed.load(Ordering::SeqCst).unsigned_abs())
    }

    fn unread_for(&self) -> Duration {
        *self.unread.lock().unwrap()
    }
}

/// What was sent to a broker.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub addr: String,
    pub code: i32,
    pub queue: i32,
    pub properties: String,
    pub stamp: Option<String>,
    pub body: Vec<u8>,
}

/// What a handle was given back with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Given {
    pub topic: String,
    pub handle: String,
    pub invisible: i64,
}

/// What the brokers know.
#[derive(Debug, Default)]
pub(crate) struct State {
    /// Kind of each topic; every broker has it, with 4 queues.
    pub topics: BTreeMap<String, Option<String>>,
    pub groups: BTreeMap<String, SubscriptionGroupConfig>,
    /// Messages to be popped, as records.
    pub waiting: VecDeque<Vec<u8>>,
    pub order_counts: Option<String>,
    pub sent: Vec<Sent>,
    pub popped: Vec<(String, String, i64)>,
    /// The attempt id of each pop.
    pub attempts: Vec<Option<String>>,
    pub acked: Vec<Given>,
    pub changed: Vec<Given>,
    /// Changes after which the delivery does not count.
    pub suspended: usize,
    pub dead: Vec<(i64, i32, Option<String>)>,
    pub ended: Vec<i32>,
    /// Answers to the next sends, pops, acks, in place of success.
    pub send_code: Option<i32>,
    /// What the answers to sends say.
    pub send_remark: Option<&'static str>,
    pub pop_code: Option<i32>,
    pub ack_code: Option<i32>,
    /// Where all masters are now.
    pub moved: Option<&'static str>,
    /// The group of which only a replica is there.
    pub masterless: Option<&'static str>,
    /// The version of every topic's fixed list.
    pub list_version: Option<u64>,
    pub routes_asked: usize,
    /// Topics of the namespace `dev` whose brokers are all away.
    pub unavailable: Vec<&'static str>,
    /// Addresses nobody listens at.
    pub down: Vec<String>,
    /// Addresses that never respond. No deadline applies, so a proxy that waits for one fails its test.
    pub frozen: Vec<&'static str>,
    /// The next request of this code to this address is served a second late, even if nobody waits for it any more.
    pub next_is_late: Option<(i32, &'static str)>,
    /// How many such requests have been served.
    pub served_late: usize,
    /// The codes of the requests that went there.
    pub unanswered: Vec<i32>,
    /// Remoting clients' requests go over sockets, to brokers that the test listens for.
    pub relays_over_sockets: bool,
    /// The NameServer that lists no broker.
    pub empty_name_server: Option<&'static str>,
    /// The group that has none of the topics.
    pub unrelated: Option<&'static str>,
    /// Pops that found nothing return at once.
    pub no_wait: bool,
    pub pops_now: usize,
    /// How often a broker was asked for a sign of life.
    pub probes: usize,
    /// By how much the brokers' clock is ahead of the proxy's, in milliseconds.
    pub ahead: i64,
    /// The brokers do not say what time it is, as Java's.
    pub no_time: bool,
    /// Heartbeats by their line, with the address they went to.
    pub beats: Vec<(usize, String, HeartbeatData)>,
    /// What came over lines of single clients, except heartbeats.
    pub lined: Vec<(usize, String, i32)>,
    /// Lines that have ended.
    pub ended_lines: Vec<usize>,
    pub lite: lite::Brokers,
}

/// The cluster.
pub(crate) struct Fake {
    state: Mutex<State>,
    clock: Arc<TestClock>,
    changes: watch::Sender<u64>,
    brokers: Vec<(&'static str, &'static str)>,
    /// The clients that have lines of their own.
    peers: Mutex<Vec<Arc<dyn Peer>>>,
    own: Weak<Self>,
}

impl std::fmt::Debug for Fake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Fake")
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}

/// A NameServer that knows no topic yet.
pub(crate) const NEW_NAME_SERVER: &str = "new:9876";

pub(crate) const NOW: i64 = 1_700_000_000_000;

impl Fake {
    pub(crate) fn new(brokers: &[(&'static str, &'static str)]) -> Arc<Self> {
        Arc::new_cyclic(|own| Self {
            state: Mutex::default(),
            clock: Arc::default(),
            changes: watch::Sender::new(0),
            brokers: brokers.to_vec(),
            peers: Mutex::default(),
            own: own.clone(),
        })
    }

    /// A broker asks the client of a line.
    pub(crate) async fn ask(&self, line: usize, question: Command) -> Option<Command> {
        let peer = Arc::clone(&self.peers.lock().unwrap()[line]);
        peer.asked(question).await
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Changes the state, and wakes who waits for it.
    pub(crate) fn set(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.changes.send_modify(|count| *count += 1);
    }

    /// Waits until the state is as wanted.
    pub(crate) async fn until(&self, wanted: impl Fn(&State) -> bool) {
        let mut changes = self.changes.subscribe();
        let reached = async {
            while !wanted(&self.state()) {
                changes.changed().await.unwrap();
            }
        };
        let patience = Duration::from_mins(1);
        let in_time = tokio::time::timeout(patience, reached).await.is_ok();
        assert!(in_time, "never reached: {:?}", self.state());
    }

    fn route(&self, topic: &str) -> Command {
        self.state().routes_asked += 1;
        if !self.state().topics.contains_key(topic) {
            return Command::response(0, resp::TOPIC_NOT_EXIST).with_remark("no route");
        }
        let version = self.state().list_version;
        let queues = self.brokers.iter().map(|it| (it.0.to_owned(), 4)).collect();
        let mut data = TopicRouteData {
            queue_list: version.map(|version| QueueList {
                fixed_at: 1,
                version,
                queues,
            }),
            broker_datas: self.broker_datas(),
            queue_datas: self
                .brokers
                .iter()
                .map(|(name, _)| QueueData {
                    broker_name: (*name).to_owned(),
                    perm: 6,
                    read_queue_nums: 4,
                    topic_sys_flag: 0,
                    write_queue_nums: 4,
                })
                .collect(),
            ..TopicRouteData::default()
        };
        if let Some(name) = self.state().unrelated {
            data.broker_datas.retain(|it| it.broker_name != name);
            data.queue_datas.retain(|it| it.broker_name != name);
        }
        Command::success(0).with_body(data.to_json())
    }

    fn broker_datas(&self) -> Vec<BrokerData> {
        let moved = self.state().moved;
        let masterless = self.state().masterless;
        let id = |name| (masterless == Some(name)).into();
        let brokers = self.brokers.iter();
        brokers
            .map(|&(name, addr)| BrokerData {
                broker_addrs: [(id(name), moved.unwrap_or(addr).to_owned())].into(),
                broker_name: name.to_owned(),
                cluster: "c".into(),
                ..BrokerData::default()
            })
            .collect()
    }

    fn cluster(&self) -> Command {
        let mut info = ClusterInfo::default();
        for broker in self.broker_datas() {
            info.broker_addr_table
                .insert(broker.broker_name.clone(), broker);
        }
        Command::success(0).with_body(info.to_json())
    }

    fn send(&self, addr: &str, cmd: &Command) -> Command {
        let header = SendMessageV2::decode(&cmd.ext).unwrap();
        let mut offset = 0;
        let mut code = resp::SUCCESS;
        let remark = self.state().send_remark.unwrap_or_default();
        self.set(|state| {
            code = state.send_code.take().unwrap_or(code);
            offset = state.sent.len() as i64;
            state.sent.push(Sent {
                stamp: cmd.ext.get(STAMP).map(str::to_owned),
                addr: addr.to_owned(),
                code: cmd.code,
                queue: header.queue_id,
                properties: header.properties.as_deref().unwrap_or_default().to_owned(),
                body: cmd.body.to_vec(),
            });
        });
        let stored = SendMessageResponse {
            msg_id: "7F00000100002A9F0000000000001234".into(),
            queue_id: header.queue_id,
            queue_offset: offset,
            transaction_id: None,
            batch_uniq_id: None,
            recall_handle: None,
        };
        Command::response(0, code)
            .with_header(&stored)
            .with_remark(remark)
    }

    async fn pop(&self, cmd: &Command) -> Command {
        let header = PopMessage::decode(&cmd.ext).unwrap();
        let mut changes = self.changes.subscribe();
        let mut code = None;
        self.set(|state| {
            state.pops_now += 1;
            code = state.pop_code.take();
            state
                .attempts
                .push(header.attempt_id.as_deref().map(str::to_owned));
            let expression = header.exp.as_deref().unwrap_or_default().to_owned();
            let group = header.consumer_group.to_string();
            state
                .popped
                .push((group, expression, header.invisible_time));
        });
        if let Some(code) = code {
            return Command::response(0, code);
        }
        let now = self.clock.now().millis() + self.state().ahead;
        if header.born_time != 0 && now - header.born_time - header.poll_time > 500 {
            return Command::response(0, resp::POLLING_TIMEOUT);
        }
        let wait = Duration::from_millis(header.poll_time as u64);
        let arrived = async {
            while self.state().waiting.is_empty() && !self.state().no_wait {
                changes.changed().await.unwrap();
            }
        };
        let _ = tokio::time::timeout(wait, arrived).await;
        let mut state = self.state();
        let max = usize::try_from(header.max_msg_nums).unwrap();
        let count = state.waiting.len().min(max);
        let body: Vec<u8> = state.waiting.drain(..count).flatten().collect();
        if body.is_empty() {
            return Command::response(0, resp::POLLING_TIMEOUT);
        }
        let answer = PopMessageResponse {
            pop_time: now,
            invisible_time: header.invisible_time,
            revive_qid: 1,
            rest_num: 0,
            start_offset_info: Some("0 0 0".into()),
            msg_offset_info: Some("0 0 0".into()),
            order_count_info: state.order_counts.clone().map(Into::into),
        };
        Command::success(0).with_header(&answer).with_body(body)
    }

    fn ack(&self, cmd: &Command) -> Command {
        let header = AckMessage::decode(&cmd.ext).unwrap();
        let mut code = resp::SUCCESS;
        self.set(|state| {
            code = state.ack_code.take().unwrap_or(code);
            state
                .lite
                .settled
                .extend(header.lite_topic.as_deref().map(str::to_owned));
            state.acked.push(Given {
                topic: header.topic.to_string(),
                handle: header.extra_info.to_string(),
                invisible: 0,
            });
        });
        Command::response(0, code)
    }

    fn change(&self, cmd: &Command) -> Command {
        let header = ChangeInvisibleTime::decode(&cmd.ext).unwrap();
        let old: Vec<i64> = header
            .extra_info
            .split(' ')
            .map(|field| field.parse().unwrap_or(0))
            .collect();
        self.set(|state| {
            state.suspended += usize::from(cmd.ext.get("suspend") == Some("true"));
            state
                .lite
                .settled
                .extend(header.lite_topic.as_deref().map(str::to_owned));
            state.changed.push(Given {
                topic: header.topic.to_string(),
                handle: header.extra_info.to_string(),
                invisible: header.invisible_time,
            });
        });
        if self.state().lite.is_acked {
            return Command::response(0, resp::NO_MESSAGE);
        }
        let answer = ChangeInvisibleTimeResponse {
            pop_time: old[1] + 50_000,
            invisible_time: header.invisible_time,
            revive_qid: 2,
        };
        Command::success(0).with_header(&answer)
    }

    fn send_back(&self, cmd: &Command) -> Command {
        let header = SendBack::decode(&cmd.ext).unwrap();
        self.set(|state| {
            let topic = header.origin_topic.as_deref().map(str::to_owned);
            state.dead.push((header.offset, header.delay_level, topic));
        });
        Command::success(0)
    }

    async fn answer(&self, addr: &str, cmd: Command) -> Command {
        let field = |name: &str| cmd.ext.get(name).unwrap_or_default().to_owned();
        match cmd.code {
            req::GET_KV_CONFIG => {
                self.set(|state| state.probes += 1);
                Command::response(0, resp::REQUEST_CODE_NOT_SUPPORTED)
            }
            req::GET_ROUTEINFO_BY_TOPIC if addr == NEW_NAME_SERVER => {
                Command::response(0, resp::TOPIC_NOT_EXIST)
            }
            req::GET_ROUTEINFO_BY_TOPIC
                if field("ns") == "dev" && self.state().unavailable.contains(&&*field("topic")) =>
            {
                Command::response(0, resp::SERVICE_NOT_AVAILABLE).with_remark("unavailable")
            }
            req::GET_ROUTEINFO_BY_TOPIC => self.route(&field("topic")),
            req::GET_BROKER_CLUSTER_INFO => self.cluster(),
            req::GET_TOPIC_CONFIG => {
                let mut config = TopicConfig::named(field("topic"));
                if let Some(Some(kind)) = self.state().topics.get(&field("topic")) {
                    config
                        .attributes
                        .insert("message.type".into(), kind.clone());
                }
                Command::success(0).with_body(config.to_json())
            }
            req::GET_SUBSCRIPTIONGROUP_CONFIG => match self.state().groups.get(&field("group")) {
                Some(group) => Command::success(0).with_body(group.to_json()),
                None => Command::response(0, resp::SUBSCRIPTION_GROUP_NOT_EXIST),
            },
            req::SEND_MESSAGE_V2 | req::SEND_BATCH_MESSAGE => self.send(addr, &cmd),
            req::POP_LITE_MESSAGE | req::LITE_SUBSCRIPTION_CTL | req::GET_LITE_CLIENT_INFO => {
                let (mut answer, now) = (None, self.clock.now().millis());
                self.set(|state| answer = Some(lite::answer(state, addr, &cmd, now)));
                answer.unwrap()
            }
            req::POP_MESSAGE => {
                let answer = self.pop(&cmd).await;
                self.set(|state| state.pops_now -= 1);
                answer
            }
            req::POLLING_INFO if self.state().no_time => Command::success(0),
            req::POLLING_INFO => {
                let now = self.clock.now().millis() + self.state().ahead;
                Command::success(0).with_ext("rmqNow", now.to_string())
            }
            req::PULL_MESSAGE => {
                let is_subscribed = self
                    .state()
                    .beats
                    .iter()
                    .any(|(_, at, beat)| at == addr && !beat.without_sub);
                let code = if is_subscribed {
                    resp::PULL_NOT_FOUND
                } else {
                    resp::SUBSCRIPTION_NOT_EXIST
                };
                Command::response(0, code)
            }
            req::UNREGISTER_CLIENT | req::CHECK_CLIENT_CONFIG => Command::success(0),
            req::ACK_MESSAGE => self.ack(&cmd),
            req::CHANGE_MESSAGE_INVISIBLETIME => self.change(&cmd),
            req::CONSUMER_SEND_MSG_BACK => self.send_back(&cmd),
            req::END_TRANSACTION if field("msgId") == "unknown" => {
                Command::response(0, resp::SYSTEM_ERROR)
                    .with_remark("no half message has this id and these offsets")
            }
            req::END_TRANSACTION => {
                let how = field("commitOrRollback").parse().unwrap();
                self.set(|state| state.ended.push(how));
                Command::success(0)
            }
            code => Command::response(0, resp::REQUEST_CODE_NOT_SUPPORTED)
                .with_remark(format!("fake: {code}")),
        }
    }
}

/// Connections of one client alone.
#[derive(Debug)]
struct Line {
    fake: Arc<Fake>,
    number: usize,
}

impl Drop for Line {
    fn drop(&mut self) {
        self.fake.set(|state| state.ended_lines.push(self.number));
    }
}

impl Upstream for Line {
    fn call<'a>(&'a self, addr: &'a str, cmd: Command, within: Duration) -> Answer<'a> {
        if self.fake.state().frozen.contains(&addr) {
            return self.fake.call(addr, cmd, within);
        }
        if cmd.code == req::HEART_BEAT {
            let beat = HeartbeatData::from_json(&cmd.body).unwrap();
            self.fake.set(|state| {
                state.beats.push((self.number, addr.to_owned(), beat));
            });
            return Box::pin(async { Ok(Command::success(0)) });
        }
        let came = (self.number, addr.to_owned(), cmd.code);
        self.fake.set(|state| state.lined.push(came));
        self.fake.call(addr, cmd, within)
    }

    fn line(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        self.fake.line(peer)
    }
}

impl Upstream for Fake {
    fn relay(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        if self.state().relays_over_sockets {
            return rmq_net::Client::new(ClientOptions::default()).relay(peer);
        }
        self.line(peer)
    }

    fn line(&self, peer: Arc<dyn Peer>) -> Arc<dyn Upstream> {
        let mut peers = self.peers.lock().unwrap();
        peers.push(peer);
        Arc::new(Line {
            fake: self.own.upgrade().unwrap(),
            number: peers.len() - 1,
        })
    }

    fn call<'a>(&'a self, addr: &'a str, cmd: Command, within: Duration) -> Answer<'a> {
        Box::pin(async move {
            if self.state().down.iter().any(|down| down == addr) {
                return Err(CallError::Connect {
                    addr: addr.to_owned(),
                    source: std::io::ErrorKind::ConnectionRefused.into(),
                });
            }
            let code = cmd.code;
            if self.state().frozen.contains(&addr) {
                self.set(|state| state.unanswered.push(code));
                return std::future::pending().await;
            }
            let mut late = None;
            self.set(|state| late = state.next_is_late.take_if(|it| *it == (code, addr)));
            if let Some((_, addr)) = late {
                let fake = self.own.upgrade().unwrap();
                #[expect(clippy::disallowed_methods, reason = "it must outlive its caller")]
                let serving = tokio::spawn(async move {
                    tokio::time::sleep(Duration::from_secs(1)).await;
                    let answer = fake.answer(addr, cmd).await;
                    fake.set(|state| state.served_late += 1);
                    answer
                });
                return Ok(serving.await.unwrap());
            }
            if code == req::GET_BROKER_CLUSTER_INFO && self.state().empty_name_server == Some(addr)
            {
                return Ok(Command::success(0).with_body(ClusterInfo::default().to_json()));
            }
            // What a broker gets has gone over a wire: names are text.
            let answer = tokio::time::timeout(within, self.answer(addr, cmd)).await;
            answer.map_err(|_| CallError::Timeout {
                addr: addr.to_owned(),
                code,
                after: within,
            })
        })
    }
}

/// A record as a broker gives it.
pub(crate) fn record(offset: i64, properties: &str, body: &[u8]) -> Vec<u8> {
    let record = Record {
        body_crc: rmq_protocol::message::body_crc(body),
        queue_id: 0,
        flag: 0,
        queue_offset: offset,
        physical_offset: 1_000 + offset,
        sys_flag: 0,
        born_at: NOW,
        born_host: ([127, 0, 0, 1], 9).into(),
        stored_at: NOW,
        store_host: ([127, 0, 0, 1], 10911).into(),
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body,
        topic: "t",
        properties: properties.as_bytes(),
    };
    let mut bytes = vec![0; record.encoded_len()];
    record.encode_into(&mut bytes).unwrap();
    bytes
}

/// A proxy in front of a fake cluster.
pub(crate) struct Stage {
    pub proxy: ProxyServer,
    pub fake: Arc<Fake>,
    pub clock: Arc<TestClock>,
    pub client: Client,
}

impl Stage {
    pub(crate) async fn new() -> Self {
        Self::with(&[("a", "h:1")], |_| {}).await
    }

    pub(crate) async fn with(
        brokers: &[(&'static str, &'static str)],
        change: impl FnOnce(&mut Options),
    ) -> Self {
        Self::before(Fake::new(brokers), change).await
    }

    pub(crate) async fn before(fake: Arc<Fake>, change: impl FnOnce(&mut Options)) -> Self {
        fake.set(|state| {
            state.topics.insert("t".into(), None);
            state.topics.insert("fifo".into(), Some("FIFO".into()));
            state.topics.insert("mixed".into(), Some("MIXED".into()));
        });
        let clock = Arc::clone(&fake.clock);
        let mut options = Options {
            listen: SocketAddr::from(([127, 0, 0, 1], 0)),
            name_servers: vec!["ns:9876".into()],
            remoting: RemotingPort::Off,
            ..Options::default()
        };
        change(&mut options);
        let (way, time): (Arc<dyn Upstream>, Arc<dyn Clocks>) = (fake.clone(), clock.clone());
        let proxy = ProxyServer::start_with(options, time, way).await.unwrap();
        let client = connect(proxy.local_addr()).await;
        Self {
            proxy,
            fake,
            clock,
            client,
        }
    }
}

pub(crate) async fn connect(addr: SocketAddr) -> Client {
    let channel = Channel::from_shared(format!("http://{addr}"))
        .unwrap()
        .connect()
        .await
        .unwrap();
    Client::new(channel)
}

/// A request of client `c`.
pub(crate) fn call<T>(message: T) -> Request<T> {
    call_of("c", message)
}

pub(crate) fn call_of<T>(client: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert("x-mq-client-id", client.parse().unwrap());
    request
        .metadata_mut()
        .insert("x-mq-language", "RUST".parse().unwrap());
    request
}

pub(crate) fn named(name: &str) -> Option<v2::Resource> {
    Some(v2::Resource {
        resource_namespace: String::new(),
        name: name.to_owned(),
    })
}

/// Settings of a push consumer of group `g` on topic `t`.
pub(crate) fn consumer() -> v2::Settings {
    v2::Settings {
        client_type: Some(v2::ClientType::PushConsumer.into()),
        pub_sub: Some(v2::settings::PubSub::Subscription(v2::Subscription {
            group: named("g"),
            subscriptions: vec![v2::SubscriptionEntry {
                topic: named("t"),
                expression: None,
            }],
            ..v2::Subscription::default()
        })),
        ..v2::Settings::default()
    }
}

pub(crate) fn endpoints() -> Option<v2::Endpoints> {
    Some(v2::Endpoints {
        scheme: v2::AddressScheme::IPv4.into(),
        addresses: vec![v2::Address {
            host: "198.51.100.7".into(),
            port: 18_081,
        }],
    })
}

pub(crate) fn message(topic: &str, id: &str) -> v2::Message {
    v2::Message {
        topic: named(topic),
        user_properties: [("colour".to_owned(), "blue".to_owned())].into(),
        system_properties: Some(v2::SystemProperties {
            message_id: id.to_owned(),
            tag: Some("a".into()),
            ..v2::SystemProperties::default()
        }),
        body: "hello".into(),
    }
}

pub(crate) fn receive(group: &str, topic: &str) -> v2::ReceiveMessageRequest {
    v2::ReceiveMessageRequest {
        group: named(group),
        message_queue: Some(v2::MessageQueue {
            topic: named(topic),
            id: -1,
            broker: Some(v2::Broker {
                name: "a".into(),
                ..v2::Broker::default()
            }),
            ..v2::MessageQueue::default()
        }),
        batch_size: 32,
        invisible_duration: Some(prost_types::Duration {
            seconds: 30,
            nanos: 0,
        }),
        ..v2::ReceiveMessageRequest::default()
    }
}

/// What a receive gave.
#[derive(Debug, Default)]
pub(crate) struct Received {
    pub status: Option<v2::Status>,
    pub messages: Vec<v2::Message>,
    pub delivered_at: Option<prost_types::Timestamp>,
}

impl Received {
    pub(crate) fn code(&self) -> Code {
        self.status.as_ref().unwrap().code()
    }

    pub(crate) fn handle(&self, index: usize) -> String {
        let system = self.messages[index].system_properties.as_ref().unwrap();
        system.receipt_handle.clone().unwrap()
    }
}

pub(crate) async fn received(
    client: &mut Client,
    request: Request<v2::ReceiveMessageRequest>,
) -> Result<Received, Status> {
    use v2::receive_message_response::Content;
    let mut stream = client.receive_message(request).await?.into_inner();
    let mut received = Received::default();
    while let Some(part) = stream.message().await? {
        match part.content.unwrap() {
            Content::Status(status) => {
                assert!(received.messages.is_empty(), "the status comes first");
                received.status = Some(status);
            }
            Content::Message(message) => received.messages.push(message),
            Content::DeliveryTimestamp(at) => received.delivered_at = Some(at),
        }
    }
    Ok(received)
}
