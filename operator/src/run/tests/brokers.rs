//! A NameServer and the brokers of two groups without replicas that answer over loopback, and the pods in
//! which they start and stop.
//!
//! **Invariant:** all that they know is in a [`Scene`], so that a copy of one goes on from the same moment.
//! A pod that was deleted stays away for one pass.

use super::*;
use bytes::{Buf as _, BytesMut};
use rmq_net::tls::Transport;
use rmq_protocol::body::{Holding, HoldingKind, Holdings, OtherReaders};
use rmq_protocol::header::TABLE_VERSION_FIELD;
use rmq_protocol::java_properties;
use rmq_protocol::remoting::{Command, Serializer, Split, request_code as code, split_frame};
use std::sync::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const PERMISSION: &str = "brokerPermission";
/// Where the pods of the groups are, at the port of the NameServer.
const HOSTS: [&str; 2] = ["127.0.0.2", "127.0.0.3"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Broker {
    pub(super) config: BTreeMap<String, String>,
    pub(super) runs: bool,
    pub(super) starts: u32,
    /// It stays so until the operator takes it back.
    pub(super) registered: bool,
    /// Messages that are not consumed: one less with each pass in which it runs and takes no sends.
    pub(super) left: u32,
    /// What it lists besides those.
    pub(super) holds: Holdings,
    /// What it answers instead of the usual, by request code.
    pub(super) says: BTreeMap<i32, String>,
    /// The manifest that it was given last for its archive.
    pub(super) manifest: Option<String>,
    /// The one topic that it can have.
    pub(super) orders: moves::Orders,
    pub(super) limits: limits::Limits,
    /// The version of its tables; an older broker names none.
    pub(super) table_version: Option<&'static str>,
    /// The version of each table that it has sent.
    pub(super) tables_sent: Vec<&'static str>,
}

impl Broker {
    pub(super) fn takes_sends(&self) -> bool {
        self.runs && self.config[PERMISSION] == "6"
    }

    /// Reads its file; its disk remembers the permission.
    pub(super) fn start(&mut self, file: &str, port: u16) {
        let kept = self.config.remove_entry(PERMISSION);
        self.config = java_properties::parse_map(file.as_bytes()).unwrap();
        self.config.extend(kept);
        self.config
            .insert("listenPort".to_owned(), port.to_string());
        (self.runs, self.registered) = (true, true);
        self.starts += 1;
    }

    /// From now on it lists so many old messages of `orders`.
    pub(super) fn hold(&mut self, kind: HoldingKind, count: u64) {
        self.holds = Holdings {
            items: vec![Holding::counted(kind, "orders", None, count)],
            newest_at: Some(1),
        };
    }

    /// As on a real broker, a topic has a reader if the request names one.
    fn holdings(&self, request: &Command) -> Holdings {
        let others = OtherReaders::from_json(&request.body).unwrap().readers;
        let mut all = self.holds.clone();
        for item in &mut all.items {
            let reader = others.get(&item.topic).and_then(|groups| groups.first());
            if item.kind == HoldingKind::NoReader && reader.is_some() {
                (item.kind, item.group) = (HoldingKind::Unread, reader.cloned());
            }
        }
        let left = Holding::counted(
            HoldingKind::Unread,
            "orders",
            Some("billing"),
            self.left.into(),
        );
        all.items.extend((self.left > 0).then_some(left));
        all
    }

    fn versioned_table(&mut self, request: &Command) -> Option<Command> {
        let tables = [
            code::GET_ALL_TOPIC_CONFIG,
            code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
        ];
        let version = self
            .table_version
            .filter(|_| tables.contains(&request.code))?;
        let response = Command::success(request.opaque).with_ext(TABLE_VERSION_FIELD, version);
        if request.ext.get(TABLE_VERSION_FIELD) == Some(version) {
            return Some(response.with_body("{}"));
        }
        self.tables_sent.push(version);
        Some(response.with_body(self.answer(request)))
    }

    pub(super) fn answer(&mut self, request: &Command) -> String {
        match request.code {
            asked if let Some(body) = self.says.get(&asked) => body.clone(),
            code::GET_BROKER_CONFIG => java_properties::write(&self.config),
            code::UPDATE_BROKER_CONFIG => {
                self.config
                    .extend(java_properties::parse_map(&request.body).unwrap());
                String::new()
            }
            rmq_protocol::header::PUT_ARCHIVE_MANIFEST => {
                self.manifest = String::from_utf8(request.body.to_vec()).ok();
                String::new()
            }
            rmq_protocol::header::GET_HOLDINGS => json!(self.holdings(request)).to_string(),
            code::GET_BROKER_CONSUME_STATS => {
                let queue = json!({"brokerName": "b", "queueId": 0, "topic": "orders"});
                let offsets = json!({"brokerOffset": self.left});
                let stats = format!(r#"{{"offsetTable":{{{queue}:{offsets}}}}}"#);
                format!(r#"{{"consumeStatsList":[{{"billing":[{stats}]}}]}}"#)
            }
            _ => "{}".to_owned(),
        }
    }
}

fn name_server(brokers: &mut [Broker; 2], request: &Command) -> String {
    let mut table = json!({});
    for broker in brokers.iter_mut().filter(|broker| broker.registered) {
        let name = broker.config["brokerName"].as_str();
        table[name] = json!({"cluster": broker.config["brokerClusterName"], "brokerAddrs": {"0": broker.config["brokerIP1"]}});
        if request.code == code::UNREGISTER_BROKER {
            broker.registered = request.ext.get("brokerName") != Some(name);
        }
    }
    if request.code == code::GET_BROKER_CLUSTER_INFO {
        json!({"brokerAddrTable": table}).to_string()
    } else if request.code == rmq_protocol::header::GET_ROSTER {
        // It remembers no group, so upkeep is always due, which must not unsettle a cluster.
        "{}".to_owned()
    } else {
        String::new()
    }
}

/// The brokers of the scene whose pass it is.
type Answering = Arc<Mutex<[Broker; 2]>>;

/// The codes of the requests that any server has received.
type Requests = Arc<Mutex<BTreeSet<i32>>>;

fn reply(all: &Answering, requests: &Requests, group: Option<usize>) -> Reply {
    let requests = Arc::clone(requests);
    let all = Arc::clone(all);
    Arc::new(move |request| {
        requests.lock().unwrap().insert(request.code);
        let mut all = all.lock().unwrap();
        let body = match group {
            Some(index) if let Some(table) = all[index].versioned_table(request) => return table,
            Some(index) if let Some(answer) = all[index].limits.answer(request) => return answer,
            Some(index) if let Some(answer) = all[index].orders.answer(request) => return answer,
            Some(index) => all[index].answer(request),
            None => name_server(&mut all, request),
        };
        Command::success(request.opaque).with_body(body)
    })
}

/// What a server answers.
pub(super) type Reply = Arc<dyn Fn(&Command) -> Command + Send + Sync>;

pub(super) async fn listen(listener: TcpListener, reply: Reply) {
    let mut talks = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let _ = stream.set_nodelay(true);
        talks.spawn(talk(stream, Arc::clone(&reply)));
    }
}

pub(super) async fn talk(mut stream: impl Transport, reply: Reply) -> std::io::Result<()> {
    let (mut read, mut out) = (BytesMut::new(), BytesMut::new());
    while stream.read_buf(&mut read).await? > 0 {
        while let Split::Frame { frame, consumed } = split_frame(&read, 1 << 20).unwrap() {
            let request = Command::decode(frame).unwrap();
            read.advance(consumed);
            reply(&request).encode(Serializer::Json, &mut out);
        }
        stream.write_all(&out.split()).await?;
    }
    Ok(())
}

/// Listeners on one free port: at 127.0.0.1, and then at each of `hosts`.
pub(super) async fn bind(hosts: &[&str]) -> (u16, Vec<TcpListener>) {
    rmq_testing::eventually("a port is free at all hosts", async || {
        let mut all = vec![TcpListener::bind("127.0.0.1:0").await.unwrap()];
        let port = all[0].local_addr().unwrap().port();
        for host in hosts {
            all.push(TcpListener::bind((*host, port)).await.ok()?);
        }
        Some((port, all))
    })
    .await
}

#[derive(Clone)]
pub(super) struct Scene {
    pub(super) world: World,
    pub(super) brokers: [Broker; 2],
    pub(super) port: u16,
    answering: Answering,
    requests: Requests,
    _listeners: Arc<JoinSet<()>>,
}

impl Scene {
    /// A manifest with a listener of this type, and nothing made of it yet.
    pub(super) async fn new(listener: &str) -> Self {
        let (answering, mut listeners) = (Answering::default(), JoinSet::new());
        let requests = Requests::default();
        let (port, sockets) = bind(&HOSTS).await;
        for (socket, broker) in sockets.into_iter().zip([None, Some(0), Some(1)]) {
            listeners.spawn(listen(socket, reply(&answering, &requests, broker)));
        }
        let mut world = World::new();
        world.edit(&json!({
            "nameServer": {"externalRef": [format!("127.0.0.1:{port}")]},
            "listeners": [{"name": "clients", "type": listener, "port": port}],
        }));
        Self {
            world,
            brokers: Default::default(),
            port,
            answering,
            requests,
            _listeners: Arc::new(listeners),
        }
    }

    /// Ends the brokers whose pods are gone, or else starts those that are missing.
    fn run_pods(&mut self) {
        let pod = |index: usize| path(Kind::Pod, &format!("shop-broker-{index}-0"));
        let mut ended = 0;
        for (index, broker) in self.brokers.iter_mut().enumerate() {
            if broker.runs && !self.world.objects.contains_key(&pod(index)) {
                broker.runs = false;
                ended += 1;
            } else if broker.runs && !broker.takes_sends() {
                broker.left = broker.left.saturating_sub(1);
            }
        }
        if ended > 0 {
            assert!(
                self.brokers.iter().any(|broker| broker.runs),
                "both are away"
            );
            return;
        }
        make_pods(&mut self.world);
        for (index, host) in HOSTS.into_iter().enumerate() {
            if !self.brokers[index].runs && self.world.objects.contains_key(&pod(index)) {
                let since = "2020-01-01T00:00:00Z";
                let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": since});
                let status = json!({"podIP": host, "conditions": [ready]});
                self.world.put(&pod(index), json!({"status": status}));
                self.start(index);
            }
        }
    }

    fn start(&mut self, index: usize) {
        let group = format!("shop-broker-{index}");
        let files = &self.world.objects[&path(Kind::ConfigMap, &group)]["data"];
        let file = files[format!("{group}-0.conf")].as_str().unwrap();
        self.brokers[index].start(file, self.port);
        let set = &self.world.objects[&path(Kind::StatefulSet, &group)];
        let mut claim = set["spec"]["volumeClaimTemplates"][0].clone();
        let name = format!("data-{group}-0");
        claim["metadata"]["name"] = json!(name);
        claim["status"] = json!({"phase": "Bound"});
        let at = path(Kind::PersistentVolumeClaim, &name);
        // A StatefulSet takes a claim that exists as it is.
        if let Some(kept) = self.world.objects.get(&at) {
            claim["spec"] = kept["spec"].clone();
        }
        self.world.put(&at, claim);
    }

    /// One pass of a new operator that ends after `writes_max` writes; what it wrote, or none at rest.
    pub(super) async fn pass(&mut self, writes_max: usize) -> Option<Vec<String>> {
        let before = self.brokers.clone();
        self.run_pods();
        self.answering.lock().unwrap().clone_from(&self.brokers);
        let writes = pass(&mut self.world, writes_max).await;
        self.brokers.clone_from(&self.answering.lock().unwrap());
        (!writes.is_empty() || self.brokers != before).then_some(writes)
    }

    /// Passes of one operator that keeps what it has learned, with a `change` after the first.
    pub(super) async fn without_restart(&mut self, change: impl FnOnce(&mut Self)) {
        let (client, mut server) = mock::pair();
        let mut context = context(client, &self.world);
        let mut change = Some(change);
        for _ in 0..PASSES_MAX {
            self.run_pods();
            self.answering.lock().unwrap().clone_from(&self.brokers);
            context.stores = stores(&self.world);
            let cluster = context.stores.cluster("mq", "shop").unwrap();
            let look = Box::pin(async {
                cluster.reconcile(&context).await.unwrap();
            });
            serve_on(&mut self.world, &mut server, usize::MAX, look).await;
            self.brokers.clone_from(&self.answering.lock().unwrap());
            if let Some(change) = change.take() {
                change(self);
            }
        }
    }

    /// One look at the `Topic` called `second`.
    pub(super) async fn look_at_topic(&mut self) -> usize {
        self.answering.lock().unwrap().clone_from(&self.brokers);
        let writes = foreign::look_at_second(&mut self.world).await;
        self.brokers.clone_from(&self.answering.lock().unwrap());
        writes
    }

    pub(super) async fn settle(&mut self) {
        for _ in 0..2 * PASSES_MAX {
            if self.pass(usize::MAX).await.is_none() {
                return;
            }
        }
        panic!("never at rest: {}", self.status());
    }

    /// The codes of the requests since the last call.
    pub(super) fn take_requests(&self) -> BTreeSet<i32> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }

    pub(super) fn status(&self) -> &Value {
        &self.world.objects[&path(Kind::RocketMQCluster, "shop")]["status"]
    }

    pub(super) fn group_status(&self, index: usize) -> &Value {
        &self.world.objects[&path(Kind::BrokerGroup, &format!("shop-broker-{index}"))]["status"]
    }

    pub(super) fn condition(&self, kind: &str) -> &Value {
        let mut all = self.status()["conditions"].as_array().unwrap().iter();
        all.find(|condition| condition["type"] == kind).unwrap()
    }

    #[track_caller]
    pub(super) fn assert_stable(&self) {
        assert_eq!(
            self.condition("Stable")["status"],
            "True",
            "{}",
            self.status()
        );
    }

    pub(super) fn starts(&self) -> [u32; 2] {
        self.brokers.each_ref().map(|broker| broker.starts)
    }
}
