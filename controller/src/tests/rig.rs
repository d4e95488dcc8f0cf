//! Controllers on free ports and brokers that are made of requests.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::{Condvar, Mutex};
use rmq_net::{
    Client, ClientOptions, IoThreads, ReservedPort, admission::AdmissionOptions, tls::TlsSettings,
};
use rmq_protocol::{
    body::SyncStateSet,
    header::{
        AlterSyncStateSet, ApplyBrokerId, CLAIM_FIELD, ControllerHeartbeat,
        ControllerHeartbeatResponse, DIRECTIVE_FIELD, DecodeHeader, ElectMaster, MEMBER_FIELD,
        RegisterBrokerToController,
    },
    remoting::{Command, request_code, response_code},
};
use rmq_raft::WriteHook;
use rmq_testing::eventually;
use rmq_types::{
    MasterEpoch, SystemClock,
    member::{Claim, Continuity, Directive, MemberReport, VolumeId},
};
use tempfile::TempDir;

use crate::{Controller, ControllerOptions, Peer, StartError};

pub(super) const WITHIN: Duration = Duration::from_secs(10);

/// A controller's volume, which a test can slow down.
#[derive(Default)]
pub(super) struct Volume {
    /// The time that each write takes; `Duration::MAX` hangs.
    flush: Mutex<Duration>,
    changed: Condvar,
    waiting: AtomicBool,
}

impl Volume {
    pub(super) fn flush_in(&self, time: Duration) {
        *self.flush.lock() = time;
        self.changed.notify_all();
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.waiting.load(Ordering::Relaxed)
    }

    fn write(&self) {
        let mut flush = self.flush.lock();
        let time = *flush;
        self.waiting.store(!time.is_zero(), Ordering::Relaxed);
        self.changed.wait_for(&mut flush, time);
        self.waiting.store(false, Ordering::Relaxed);
    }
}

pub(super) struct Rig {
    pub(super) volumes: Vec<Arc<Volume>>,
    ports: Vec<ReservedPort>,
    dirs: Vec<TempDir>,
    pub(super) controllers: Vec<Option<Controller>>,
    pub(super) client: Client,
    seeds: BTreeMap<String, String>,
    /// For controllers that start from now on.
    pub(super) tls: TlsSettings,
    pub(super) admission: AdmissionOptions,
    io: IoThreads,
}

impl Drop for Rig {
    /// A runtime does not end while one of its writes hangs.
    fn drop(&mut self) {
        for volume in &self.volumes {
            volume.flush_in(Duration::ZERO);
        }
    }
}

impl Rig {
    /// Started controllers with keys of the replicated configuration.
    pub(super) fn start(count: usize, seeds: &[(&str, &str)]) -> Self {
        let free: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let seeds = seeds
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let mut rig = Self {
            volumes: (0..count).map(|_| Arc::default()).collect(),
            ports: (0..count)
                .map(|_| ReservedPort::take(free).unwrap())
                .collect(),
            dirs: (0..count).map(|_| TempDir::new().unwrap()).collect(),
            controllers: (0..count).map(|_| None).collect(),
            client: Client::new(ClientOptions::default()),
            seeds: seeds.collect(),
            tls: TlsSettings::default(),
            admission: AdmissionOptions::default(),
            io: IoThreads::start(1, "controller-test").unwrap(),
        };
        for id in 0..count {
            rig.start_one(id);
        }
        rig
    }

    pub(super) fn start_one(&mut self, id: usize) {
        self.try_start(id).unwrap();
    }

    pub(super) async fn restart(&mut self, id: usize) {
        self.controllers[id].take().unwrap().shutdown().await;
        self.start_again(id).await;
    }

    pub(super) async fn start_again(&mut self, id: usize) {
        eventually("its file is released", async || self.try_start(id).is_ok()).await;
    }

    /// Freezes the one thread on which all controllers run.
    pub(super) async fn pause(&self, time: Duration) {
        let frozen = self.io.handles()[0].spawn(async move {
            Condvar::new().wait_for(&mut Mutex::new(()).lock(), time);
        });
        frozen.await.unwrap();
    }

    fn try_start(&mut self, id: usize) -> Result<(), StartError> {
        let peers = (0u64..).zip(&self.ports).map(|(id, port)| {
            let peer = Peer {
                name: format!("n{id}"),
                address: port.addr().to_string(),
            };
            (id, peer)
        });
        let options = ControllerOptions {
            peers: peers.collect(),
            id: id as u64,
            listen: Some(self.ports[id].addr()),
            seeds: self.seeds.clone(),
            tls: self.tls.clone(),
            admission: self.admission.clone(),
            ..ControllerOptions::new(self.dirs[id].path())
        };
        let volume = Arc::clone(&self.volumes[id]);
        let hook = WriteHook::new(move || volume.write());
        // As in the binary, a controller works on its I/O thread.
        let handles = self.io.handles();
        let _entered = handles[0].enter();
        let clock = Arc::new(SystemClock);
        let controller = Controller::start_with_hook(&self.io, options, clock, hook)?;
        self.controllers[id] = Some(controller);
        Ok(())
    }

    pub(super) fn address(&self, id: usize) -> String {
        self.ports[id].addr().to_string()
    }

    /// The controller that leads, once one does.
    pub(super) async fn leader(&self) -> usize {
        let leads = |it: &Option<Controller>| it.iter().any(|it| it.probe().figures().leads);
        let leader = async || self.controllers.iter().position(leads);
        eventually("a controller leads", leader).await
    }

    /// Asks whoever leads, until somebody does.
    pub(super) async fn ask(&self, command: Command) -> Command {
        use response_code::{CONTROLLER_NOT_LEADER, SYSTEM_BUSY};
        eventually("the leader answers", async || {
            let leader = self.address(self.leader().await);
            let answer = self
                .client
                .call(&leader, command.clone(), WITHIN)
                .await
                .ok();
            answer.filter(|it| ![CONTROLLER_NOT_LEADER, SYSTEM_BUSY].contains(&it.code))
        })
        .await
    }
}

/// A broker as the controllers see one. Its connections are its own, as a process' are.
pub(super) struct FakeBroker {
    pub(super) id: i64,
    pub(super) client: Client,
    session: Mutex<Session>,
}

/// What a [`FakeBroker`] remembers of its heartbeats and their responses.
#[derive(Default)]
struct Session {
    sequence: i64,
    round: i64,
    /// The newest epoch that had a master.
    epoch: i32,
    fenced: MasterEpoch,
    has_lease: bool,
}

pub(super) const GROUP: &str = "broker-a";

impl FakeBroker {
    pub(super) fn new(id: i64) -> Self {
        Self {
            id,
            client: Client::new(ClientOptions::default()),
            session: Mutex::default(),
        }
    }

    /// A broker that has taken its id and has registered.
    pub(super) async fn register(rig: &Rig, id: i64) -> Self {
        let broker = Self::new(id);
        let applied = rig
            .ask(apply_id(id, &format!("127.0.0.1:{};1", 20_000 + id)))
            .await;
        assert_eq!(applied.code, 0, "{:?}", applied.remark);
        let claim = Claim {
            volume: VolumeId(id.unsigned_abs()),
            incarnation: id.unsigned_abs(),
            ..Claim::default()
        };
        let request = register(id).with_ext(CLAIM_FIELD, serde_json::json!(claim).to_string());
        let registered = rig.ask(request).await;
        assert_eq!(registered.code, 0, "{:?}", registered.remark);
        broker
    }

    pub(super) fn heartbeat(&self, max_offset: i64) -> Command {
        let report = MemberReport {
            volume: VolumeId(self.id.unsigned_abs()),
            continuity: Continuity::Unbroken,
            fenced: self.session.lock().fenced,
            ..MemberReport::default()
        };
        self.heartbeat_without_report(max_offset)
            .with_ext(MEMBER_FIELD, serde_json::json!(report).to_string())
    }

    pub(super) fn heartbeat_without_report(&self, max_offset: i64) -> Command {
        let mut session = self.session.lock();
        session.sequence += 1;
        let header = ControllerHeartbeat {
            cluster_name: Some("c".into()),
            broker_addr: Some(format!("127.0.0.1:{}", 20_000 + self.id).into()),
            broker_name: Some(GROUP.into()),
            broker_id: Some(self.id),
            epoch: Some(session.epoch),
            max_offset: Some(max_offset),
            confirm_offset: Some(0),
            heartbeat_timeout_mills: None,
            election_priority: None,
            incarnation: Some(self.id),
            sequence: Some(session.sequence),
            round: Some(session.round),
            fenced: Some(!session.has_lease),
            settled_master_epoch: None,
            settled_set_epoch: None,
            declined_master_epoch: None,
            may_lack: None,
        };
        Command::request(request_code::BROKER_HEARTBEAT).with_header(&header)
    }

    /// Beats once at a controller; whether it has a lease.
    pub(super) async fn beat(&self, address: &str, max_offset: i64) -> Option<bool> {
        let answer = self
            .client
            .call(address, self.heartbeat(max_offset), WITHIN)
            .await
            .ok()?;
        if answer.code != 0 {
            return None;
        }
        let header = ControllerHeartbeatResponse::decode(&answer.ext).unwrap();
        let directive = answer.ext.get(DIRECTIVE_FIELD).unwrap();
        let directive: Directive = serde_json::from_str(directive).unwrap();
        let mut session = self.session.lock();
        session.round = header.round.unwrap();
        session.has_lease = header.lease == Some(true);
        session.fenced = directive.fence.unwrap_or(session.fenced);
        if header.master_broker_id.is_some() {
            session.epoch = header.master_epoch.unwrap();
        }
        header.lease
    }

    /// Beats until the lease is as wanted.
    pub(super) async fn beat_until(&self, rig: &Rig, lease: bool) {
        eventually("the lease is as wanted", async || {
            self.beat(&rig.address(rig.leader().await), 0).await == Some(lease)
        })
        .await;
    }
}

pub(super) fn apply_id(id: i64, check_code: &str) -> Command {
    let header = ApplyBrokerId {
        cluster_name: "c".into(),
        broker_name: GROUP.into(),
        applied_broker_id: id,
        register_check_code: check_code.to_owned().into(),
    };
    Command::request(request_code::CONTROLLER_APPLY_BROKER_ID).with_header(&header)
}

pub(super) fn register(id: i64) -> Command {
    let header = RegisterBrokerToController {
        cluster_name: "c".into(),
        broker_name: GROUP.into(),
        broker_id: id,
        broker_address: format!("127.0.0.1:{}", 20_000 + id).into(),
        invoke_time: 0,
    };
    Command::request(request_code::CONTROLLER_REGISTER_BROKER).with_header(&header)
}

pub(super) fn elect(id: i64, designate: bool, expected: Option<i32>) -> Command {
    let header = ElectMaster {
        cluster_name: "c".into(),
        broker_name: GROUP.into(),
        broker_id: id,
        designate_elect: designate,
        invoke_time: 0,
        expected_master_epoch: expected,
        acknowledge_data_loss: None,
    };
    Command::request(request_code::CONTROLLER_ELECT_MASTER).with_header(&header)
}

pub(super) fn alter(master: i64, epoch: i32, set: &[i64], set_epoch: i32) -> Command {
    let header = AlterSyncStateSet {
        broker_name: GROUP.into(),
        master_broker_id: master,
        master_epoch: epoch,
        invoke_time: 0,
        renew: None,
    };
    let body = SyncStateSet {
        sync_state_set: set.iter().copied().collect::<BTreeSet<_>>(),
        sync_state_set_epoch: set_epoch,
    };
    Command::request(request_code::CONTROLLER_ALTER_SYNC_STATE_SET)
        .with_header(&header)
        .with_body(body.to_json())
}
