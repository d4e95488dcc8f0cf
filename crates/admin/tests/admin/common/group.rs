//! Controllers and a group of two brokers, as far as elections and switchovers can see them.

use std::sync::{Arc, Mutex};

use rmq_admin::{AdminClient, Controllers};
use rmq_net::{IoThreads, Listener, Request};
use rmq_protocol::{
    body::{
        BrokerData, BrokerReplicasInfo, ClusterInfo, EpochEntry, EpochEntryCache, KvTable,
        MemberLog, PastElection, ReplicaIdentity, ReplicasInfo, TopicConfig, TopicConfigWrapper,
    },
    header::FENCE_WRITES,
    remoting::{Command, request_code as req, response_code as resp},
};
use rmq_types::{
    BrokerName,
    health::{Impairment, ImpairmentKind},
};

use super::{Answering, client, error, field, listen, nobody, ok};

pub(crate) const GROUP: &str = "a";

/// What the whole group is at a time.
#[derive(Default)]
pub(crate) struct World {
    pub master: i64,
    pub epoch: i32,
    pub fenced: bool,
    /// Addresses of brokers 1 and 2.
    pub brokers: Vec<String>,
    /// Elections are refused.
    pub stubborn: bool,
    pub elections: usize,
    /// The id of a Java broker, which knows no fence.
    pub java: Option<i64>,
    /// Messages of the present epoch.
    pub written: i64,
    /// The master's topics.
    pub topics: &'static [&'static str],
    /// Those before its last change.
    pub earlier_topics: &'static [&'static str],
    /// The replica has the earlier topics in so many more responses.
    pub topic_lag: usize,
    /// The id of a broker whose volume hangs, so that every request to it fails.
    pub hung: Option<i64>,
    /// Whether the controllers know of that. They do once a request has failed.
    pub is_hang_known: bool,
    /// Whether they then elect broker 2 by themselves.
    pub fails_over: bool,
    /// What the request for an election said about a loss, while a broker hung.
    pub consent: String,
}

pub(crate) type Shared = Arc<Mutex<World>>;

struct Controller {
    world: Shared,
    leads: bool,
}

impl Answering for Controller {
    fn answer(&self, request: &Request<'_>) -> Command {
        let mut world = self.world.lock().unwrap();
        match request.header.code {
            req::CONTROLLER_GET_METADATA_INFO => ok().with_ext("isLeader", self.leads.to_string()),
            _ if !self.leads => error(resp::CONTROLLER_NOT_LEADER, "another one leads"),
            req::CONTROLLER_GET_SYNC_STATE_DATA => ok().with_body(world.replicas().to_json()),
            req::CONTROLLER_ELECT_MASTER if world.stubborn => {
                error(resp::CONTROLLER_ELECT_MASTER_FAILED, "nobody fits")
            }
            req::CONTROLLER_ELECT_MASTER => {
                if world.hung.is_some() {
                    field(request, "rmqAcknowledgeDataLoss").clone_into(&mut world.consent);
                }
                world.elections += 1;
                world.master = field(request, "brokerId").parse().unwrap();
                world.epoch += 1;
                world.fenced = false;
                ok().with_ext("masterBrokerId", world.master.to_string())
                    .with_ext("masterAddress", world.address(world.master))
                    .with_ext("masterEpoch", world.epoch.to_string())
            }
            _ => error(resp::REQUEST_CODE_NOT_SUPPORTED, "fake"),
        }
    }
}

struct Member {
    world: Shared,
    id: i64,
}

impl Answering for Member {
    fn answer(&self, request: &Request<'_>) -> Command {
        let mut world = self.world.lock().unwrap();
        let is_java = world.java == Some(self.id);
        match request.header.code {
            _ if world.hung == Some(self.id) => {
                world.is_hang_known = true;
                if world.fails_over {
                    world.master = 2;
                    world.epoch = 4;
                }
                error(resp::SYSTEM_BUSY, "hung")
            }
            req::GET_BROKER_EPOCH_CACHE => {
                let epoch = EpochEntry {
                    epoch: world.epoch,
                    start_offset: 100,
                    end_offset: i64::MAX,
                };
                let cache = EpochEntryCache {
                    broker_name: GROUP.to_owned(),
                    epoch_list: vec![epoch],
                    max_offset: 100 + world.written,
                    ..EpochEntryCache::default()
                };
                ok().with_body(cache.to_json())
            }
            req::GET_ALL_TOPIC_CONFIG => {
                let lacks = world.master != self.id && world.topic_lag > 0;
                world.topic_lag -= usize::from(lacks);
                let mut all = TopicConfigWrapper::default();
                let names = if lacks {
                    world.earlier_topics
                } else {
                    world.topics
                };
                for &name in names {
                    all.topic_config_table
                        .insert(name.to_owned(), TopicConfig::named(name));
                }
                ok().with_body(all.to_json())
            }
            req::GET_BROKER_RUNTIME_INFO => {
                let version = (!is_java).then(|| ("rmqVersion".to_owned(), "0.3.0".to_owned()));
                let table = version.into_iter().collect();
                ok().with_body(KvTable { table }.to_json())
            }
            req::GET_ALL_SUBSCRIPTIONGROUP_CONFIG => ok().with_body("{}"),
            FENCE_WRITES if is_java => error(resp::REQUEST_CODE_NOT_SUPPORTED, "Java"),
            req::UPDATE_BROKER_CONFIG => {
                world.fenced = true;
                ok()
            }
            FENCE_WRITES => {
                world.fenced = field(request, "millis") != "0";
                ok().with_ext("fencedOffset", "100")
            }
            req::SEND_MESSAGE_V2 if world.master == self.id && !world.fenced => {
                world.written += 1;
                ok()
            }
            _ => error(resp::SERVICE_NOT_AVAILABLE, "no master"),
        }
    }
}

struct NameServer {
    world: Shared,
}

impl Answering for NameServer {
    fn answer(&self, _request: &Request<'_>) -> Command {
        let world = self.world.lock().unwrap();
        let mut info = ClusterInfo::default();
        let data = BrokerData {
            broker_addrs: [(0, world.address(world.master))].into(),
            broker_name: GROUP.to_owned(),
            ..BrokerData::default()
        };
        info.broker_addr_table.insert(GROUP.to_owned(), data);
        ok().with_body(info.to_json())
    }
}

impl World {
    fn address(&self, id: i64) -> String {
        self.brokers[id as usize - 1].clone()
    }

    fn replicas(&self) -> BrokerReplicasInfo {
        let hang = Impairment {
            kind: ImpairmentKind::HungVolume,
            millis: 3000,
        };
        let member = |id: i64| ReplicaIdentity {
            alive: true,
            broker_address: self.address(id),
            broker_id: id,
            broker_name: GROUP.to_owned(),
            // Controllers report the log of a Java broker too.
            log: Some(MemberLog {
                impairment: (self.is_hang_known && self.hung == Some(id)).then_some(hang),
                ..MemberLog::default()
            }),
            ..ReplicaIdentity::default()
        };
        let election = |epoch, master, cause| PastElection {
            epoch,
            master_broker_id: Some(master),
            cause,
            ..PastElection::default()
        };
        let info = ReplicasInfo {
            elections: vec![
                election(3, 1, None),
                election(self.epoch, self.master, self.fails_over.then_some(hang)),
            ],
            in_sync_replicas: vec![member(1), member(2)],
            master_address: Some(self.address(self.master)),
            master_broker_id: Some(self.master),
            master_epoch: self.epoch,
            ..ReplicasInfo::default()
        };
        BrokerReplicasInfo {
            replicas_info_table: [(GROUP.to_owned(), info)].into(),
        }
    }
}

pub(crate) struct Rig {
    pub world: Shared,
    pub admin: AdminClient,
    pub controllers: Controllers,
    _listeners: Vec<Listener>,
    _io: IoThreads,
}

/// Broker 1 is master in epoch 3; the first controller is dead, the second follows, the third leads.
pub(crate) fn rig() -> Rig {
    let io = IoThreads::start(1, "fake-io").unwrap();
    let world = Shared::default();
    let mut listeners = Vec::new();
    let mut serve = |listener: Listener| {
        let addr = listener.local_addr().to_string();
        listeners.push(listener);
        addr
    };
    let asked = Arc::default();
    let shared = || Arc::clone(&world);
    let brokers: Vec<String> = [1, 2]
        .map(|id| {
            let world = shared();
            serve(listen(&io, &Arc::new(Member { world, id }), &asked))
        })
        .into();
    let mut controllers = vec![nobody()];
    for leads in [false, true] {
        let world = shared();
        controllers.push(serve(listen(
            &io,
            &Arc::new(Controller { world, leads }),
            &asked,
        )));
    }
    let world_of_name_server = NameServer { world: shared() };
    let name_server = serve(listen(&io, &Arc::new(world_of_name_server), &asked));
    *world.lock().unwrap() = World {
        master: 1,
        epoch: 3,
        brokers,
        ..World::default()
    };
    let admin = client(&[name_server]);
    Rig {
        controllers: admin.controllers_at(&controllers),
        admin,
        world,
        _listeners: listeners,
        _io: io,
    }
}

pub(crate) fn group() -> BrokerName {
    BrokerName::parse(GROUP).unwrap()
}
