//! Our side of the events: one group of three and a proxy, as `rocketmq up` runs them.
//!
//! **Invariant:** the servers have their default settings, except while readers are sent to replicas.

use super::applications::{Applications, Endpoints, LOCKED_TOPIC, QUEUES};
use super::events::{AFTERMATH, Servers};
use super::journal::now;
use crate::client::Caller;
use crate::cluster::{Cluster, manifest, program};
use crate::poll::until_done;
use crate::process::End;
use crate::suite::fixtures::group::{Group, Processes as _, Role};
use anyhow::Context as _;
use rmq_admin::ConfigMap;
use rmq_protocol::body::{LockBatchRequest, LockBatchResponse, MessageQueue};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rustix::process::Signal;
use std::time::Duration;

pub(super) const REPLICA_KILLED: &str = "replica with readers killed and restarted";

const SERVERS: &str = "controller: {replicas: 3}, proxy: {replicas: 1}, \
    brokers: {groups: 1, replicasPerGroup: 2, replication: {ack: Quorum}}";
const READY: Duration = Duration::from_secs(90);
const REQUEST: Duration = Duration::from_secs(10);
/// Messages that a replica must have delivered to count as serving readers.
const SERVED: i64 = 100;

/// The running cluster.
#[derive(Debug)]
pub struct Ours {
    pub(super) group: Group,
    /// For each change of master, how many locked queues the new master gave to another client.
    pub(super) stolen_locks: Vec<usize>,
}

impl Ours {
    /// Starts the cluster and the applications.
    pub fn start() -> anyhow::Result<(Self, Applications)> {
        let cluster = Cluster::builder(manifest::cluster("unnoticed", SERVERS))
            .restart_within(1)
            .start()?;
        let group = Group::of(cluster, program()?)?;
        group.create_topic()?;
        group.await_whole()?;
        Applications::create_topics(|arguments| group.admin_verb(arguments).map(drop))?;
        let load = Applications::start(&Endpoints {
            name_servers: group.cluster.name_servers(),
            proxy: group.cluster.gateway().to_owned(),
            network_of: None,
        })?;
        let stolen_locks = Vec::new();
        let ours = Self {
            group,
            stolen_locks,
        };
        Ok((ours, load))
    }

    /// Sends all readers to the replicas, and kills one that serves some.
    pub fn kill_read_replica(&mut self, load: &mut Applications) -> anyhow::Result<()> {
        load.through(REPLICA_KILLED, AFTERMATH, || {
            self.prefer_replicas(true)?;
            let replica = until_done(READY, "a replica that serves readers", || {
                for replica in self.replicas()? {
                    let name = self.name_of(&replica)?;
                    if self.group.metric(&name, "rocketmq_messages_out_total")? >= SERVED {
                        return Ok(replica);
                    }
                }
                anyhow::bail!("no replica has delivered {SERVED} messages")
            })?;
            self.restart(&replica, End::Kill)?;
            self.prefer_replicas(false)?;
            Ok(None)
        })
    }

    fn prefer_replicas(&self, preferred: bool) -> anyhow::Result<()> {
        let keys = ConfigMap::from([("slaveReadPreferred".to_owned(), preferred.to_string())]);
        for member in self.members() {
            let setting = self.group.admin.set_broker_config(&member, &keys);
            self.group.runtime.block_on(setting)?;
        }
        Ok(())
    }

    /// Asks the master for the queues that the orderly consumers hold, and releases any that it grants.
    fn try_to_steal_locks(&mut self) -> anyhow::Result<()> {
        let queues = (0..QUEUES).map(|queue_id| MessageQueue {
            broker_name: self.group.name.to_string(),
            queue_id,
            topic: LOCKED_TOPIC.to_owned(),
        });
        let request = LockBatchRequest {
            client_id: "third-consumer".to_owned(),
            consumer_group: LOCKED_TOPIC.to_owned(),
            mq_set: queues.collect(),
            only_this_broker: false,
        };
        let master = self.master()?;
        let response = self.group.runtime.block_on(async {
            let caller = Caller::new(REQUEST);
            let call = |code| {
                let command = Command::request(code).with_body(request.to_json());
                caller.call(&master, command)
            };
            let response = call(request_code::LOCK_BATCH_MQ).await?;
            call(request_code::UNLOCK_BATCH_MQ).await?;
            anyhow::Ok(response)
        })?;
        anyhow::ensure!(
            response.code == response_code::SUCCESS,
            "{master} answered a lock request with code {}: {}",
            response.code,
            response.remark.unwrap_or_default()
        );
        let granted = LockBatchResponse::from_json(&response.body)?.lock_ok_mq_set;
        self.stolen_locks.push(granted.len());
        Ok(())
    }

    fn name_of(&self, address: &str) -> anyhow::Result<String> {
        let member = self.group.members().find(|one| one.address == address);
        let member = member.with_context(|| format!("{address} is not a member"))?;
        Ok(member.name.clone())
    }
}

impl Servers for Ours {
    fn members(&self) -> Vec<String> {
        self.group.cluster.addresses(Role::Broker)
    }

    fn master(&self) -> anyhow::Result<String> {
        Ok(self.group.master()?.addr)
    }

    fn switch_over(&mut self, to: &str) -> anyhow::Result<()> {
        let in_sync = self.group.decided_soon()?.in_sync_replicas;
        let successor = in_sync.iter().find(|member| member.broker_address == to);
        let id = successor.with_context(|| format!("{to} is not in sync"))?;
        let (name, id) = (self.group.name.as_str(), id.broker_id.to_string());
        self.group
            .admin_verb(&["switchover", "--group", name, "--to", &id])?;
        self.group.await_whole()?;
        anyhow::ensure!(self.master()? == to, "{to} did not become master");
        self.try_to_steal_locks()
    }

    fn restart(&mut self, member: &str, how: End) -> anyhow::Result<u64> {
        let (name, was_master) = (self.name_of(member)?, self.master()? == member);
        let signal = match how {
            End::Orderly => Signal::TERM,
            End::Kill => Signal::KILL,
        };
        eprintln!("{}: {signal:?} to {name}", jiff::Timestamp::now());
        let old = self.group.signal(&name, signal)?;
        self.group.await_next_process(&name, old)?;
        let started = now();
        until_done(READY, "the restarted member is ready", || {
            let response = self.group.http_get(&name, "/readyz")?;
            anyhow::ensure!(response.split(' ').nth(1) == Some("200"), "{response}");
            Ok(())
        })?;
        self.group.await_whole()?;
        if was_master {
            self.try_to_steal_locks()?;
        }
        Ok(started)
    }
}
