//! A group of brokers with one controller. What must happen is asked for until it has.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rmq_controller::{Controller, ControllerOptions, Peer};
use rmq_net::{Client, ClientOptions, IoThreads, ReservedPort};
use rmq_protocol::{
    body::HaRuntimeInfo,
    header::ElectMaster,
    remoting::{Command, request_code as code},
};
use rmq_store::FaultHook;
use rmq_testing::eventually;
use rmq_types::SystemClock;
use tempfile::TempDir;

use super::super::{TestBroker, ok, pull_header, send_header};
use crate::replication::standing;

/// Longest wait for one answer; whoever does not answer is asked again.
const WITHIN: Duration = Duration::from_secs(5);

pub(super) struct Group {
    pub(super) brokers: Vec<TestBroker>,
    pub(super) client: Client,
    controller: Option<Controller>,
    pub(super) options: ControllerOptions,
    pub(super) controller_address: String,
    _port: ReservedPort,
    _folder: TempDir,
    // Dropped last: the controller's connections run here.
    io: IoThreads,
}

impl Group {
    /// Started brokers; `lines` are more of `broker.conf`, `seeds` keys of the controllers.
    pub(super) async fn start(count: usize, lines: &str, seeds: &[(&str, &str)]) -> Self {
        let free: SocketAddr = ([127, 0, 0, 1], 0).into();
        let port = ReservedPort::take(free).unwrap();
        let folder = TempDir::new().unwrap();
        let io = IoThreads::start(1, "controller").unwrap();
        let peer = Peer {
            name: "n0".to_owned(),
            address: port.addr().to_string(),
        };
        let seeds = seeds.iter();
        let options = ControllerOptions {
            peers: BTreeMap::from([(0, peer)]),
            listen: Some(port.addr()),
            seeds: seeds
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
            ..ControllerOptions::new(folder.path())
        };
        let controller = Controller::start(&io, options.clone(), Arc::new(SystemClock)).unwrap();
        let controller_address = port.addr().to_string();
        let mut group = Self {
            brokers: Vec::new(),
            client: Client::new(ClientOptions::default()),
            controller: Some(controller),
            options,
            controller_address,
            _port: port,
            _folder: folder,
            io,
        };
        for _ in 0..count {
            group.join(lines).await;
        }
        group
    }

    /// Starts another broker with such lines.
    pub(super) async fn join(&mut self, lines: &str) {
        self.join_on(None, lines).await;
    }

    /// The same, on a disk that may fail.
    pub(super) async fn join_on(&mut self, faults: Option<Arc<dyn FaultHook>>, lines: &str) {
        let address = &self.controller_address;
        // Most tests ask what each member does by itself.
        let direct = if lines.contains("forwardToMaster") {
            ""
        } else {
            "forwardToMaster=false\n"
        };
        let lines = format!(
            "enableControllerMode=true\ncontrollerAddr={address}\nslaveTimeout=20000\n{direct}{lines}"
        );
        self.brokers
            .push(TestBroker::start_on(faults, &lines).await);
    }

    /// Ends the controller in order.
    pub(super) async fn stop_controller(&mut self) {
        self.controller.take().unwrap().shutdown().await;
    }

    /// Gives the stopped controller an empty volume.
    pub(super) fn wipe_controller(&mut self) {
        self.options.store_path.push("next");
    }

    /// Starts it again.
    pub(super) async fn start_controller(&mut self) {
        self.controller = Some(
            eventually("the controller starts", async || {
                let options = self.options.clone();
                // The one before lets go of its file a moment later.
                Controller::start(&self.io, options, Arc::new(SystemClock)).ok()
            })
            .await,
        );
    }

    /// Asks a broker, which may be gone.
    pub(super) async fn ask(&self, broker: usize, command: Command) -> Option<Command> {
        let address = self.brokers[broker].address();
        self.client.call(address, command, WITHIN).await.ok()
    }

    /// How a broker stands in the group.
    pub(super) async fn status(&self, broker: usize) -> Option<HaRuntimeInfo> {
        let answer = self.ask(broker, Command::request(code::GET_BROKER_HA_STATUS));
        let answer = answer.await?;
        HaRuntimeInfo::from_json(&answer.body).ok()
    }

    /// Another test may have taken the port of a broker that has stopped.
    fn running(&self) -> Vec<usize> {
        let all = 0..self.brokers.len();
        all.filter(|it| self.brokers[*it].is_running()).collect()
    }

    /// The broker that takes messages.
    pub(super) async fn master(&self) -> usize {
        eventually("a master takes messages", async || {
            for broker in self.running() {
                let status = self.status(broker).await;
                if status.is_some_and(|status| status.master)
                    && self.try_send(broker, "rmq-test", "?").await == Some(0)
                {
                    return Some(broker);
                }
            }
            None
        })
        .await
    }

    /// Waits until a master has so many replicas in sync.
    pub(super) async fn in_sync(&self, replicas: i32) -> usize {
        eventually("the replicas are in sync", async || {
            for broker in self.running() {
                let status = self.status(broker).await;
                if status.is_some_and(|one| one.master && one.in_sync_slave_nums == replicas)
                    && self.has_had_lease(broker)
                    && (replicas == 0 || self.has_settled_set(broker, replicas as usize))
                {
                    return Some(broker);
                }
            }
            None
        })
        .await
    }

    /// A new master refuses changes until the response to its first heartbeat.
    fn has_had_lease(&self, master: usize) -> bool {
        let replication = self.brokers[master].shared().role.member().unwrap();
        replication.with_master(|master, _| master.lease_until().is_some()) == Some(true)
    }

    /// A replica that has just restarted is still in the master's set, while its removal may be under way.
    fn has_settled_set(&self, master: usize, replicas: usize) -> bool {
        let replication = self.brokers[master].shared().role.member().unwrap();
        let follows = |member: &usize| {
            let standing = standing(self.brokers[*member].shared());
            standing.is_some_and(|it| it.linked && it.trusted && it.epoch == replication.epoch())
        };
        let others = self.running().into_iter().filter(|it| *it != master);
        let followers = others.filter(follows).count();
        let is_settled = replication
            .with_master(|master, _| master.settled().is_some() && master.set().len() > replicas);
        followers >= replicas && is_settled == Some(true)
    }

    /// Sends to queue 0 of a topic, which is made if need be; gives the answer's code.
    pub(super) async fn try_send(&self, broker: usize, topic: &str, body: &str) -> Option<i32> {
        let command = Command::request(code::SEND_MESSAGE_V2)
            .with_header(&send_header((topic, 0)))
            .with_body(body.to_owned());
        Some(self.ask(broker, command).await?.code)
    }

    /// Sends until somebody acknowledges.
    pub(super) async fn send(&self, topic: &str, body: &str) {
        eventually("a send is acknowledged", async || {
            for broker in 0..self.brokers.len() {
                if self.try_send(broker, topic, body).await == Some(0) {
                    return Some(());
                }
            }
            None
        })
        .await;
    }

    /// Sends numbered messages.
    pub(super) async fn send_all(&self, topic: &str, numbers: std::ops::Range<u32>) {
        for number in numbers {
            self.send(topic, &number.to_string()).await;
        }
    }

    /// Every message of queue 0 that a broker shows, in order.
    pub(super) async fn read(&self, broker: usize, topic: &str) -> Vec<String> {
        let mut bodies = Vec::new();
        let mut next = 0;
        loop {
            let header = pull_header("G", (topic, 0), next);
            let pulled = self.brokers[broker].pull_as(&header).await;
            if pulled.bodies.is_empty() {
                return bodies;
            }
            bodies.extend(pulled.bodies.iter().cloned());
            next = pulled.next;
        }
    }

    /// Waits until a broker shows every one of these.
    pub(super) async fn has_all(&self, broker: usize, topic: &str, numbers: std::ops::Range<u32>) {
        let wanted: BTreeSet<String> = numbers.map(|number| number.to_string()).collect();
        eventually("all messages are readable", async || {
            let read: BTreeSet<String> = self.read(broker, topic).await.into_iter().collect();
            wanted.is_subset(&read)
        })
        .await;
    }

    /// Asks the controller, which must agree.
    pub(super) async fn control(&self, command: Command) -> Command {
        ok(self.ask_controller(command).await.unwrap())
    }

    /// Asks the controller, which may refuse.
    pub(super) async fn ask_controller(&self, command: Command) -> Option<Command> {
        let within = Duration::from_secs(15);
        let answer = self.client.call(&self.controller_address, command, within);
        answer.await.ok()
    }

    /// The request to move the master to a member that has every acknowledged message.
    pub(super) fn switchover(broker_id: i64, expected_master_epoch: Option<i32>) -> Command {
        Command::request(code::CONTROLLER_ELECT_MASTER).with_header(&ElectMaster {
            expected_master_epoch,
            ..election_of(broker_id)
        })
    }

    /// The request to elect a member whatever that loses.
    pub(super) fn forced_election(broker_id: i64) -> Command {
        Command::request(code::CONTROLLER_ELECT_MASTER).with_header(&ElectMaster {
            acknowledge_data_loss: Some(true),
            ..election_of(broker_id)
        })
    }

    /// Ends everything in order.
    pub(super) async fn stop(mut self) {
        for broker in &mut self.brokers {
            broker.stop().await;
        }
        if let Some(controller) = self.controller.take() {
            controller.shutdown().await;
        }
    }
}

fn election_of(broker_id: i64) -> ElectMaster<'static> {
    ElectMaster {
        cluster_name: "c".into(),
        broker_name: "b".into(),
        broker_id,
        designate_elect: true,
        invoke_time: 0,
        expected_master_epoch: None,
        acknowledge_data_loss: None,
    }
}
