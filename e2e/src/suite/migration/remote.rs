//! Single requests to servers of any release.
//!
//! **Invariant:** only codes that 4.5 knows go to a Java server, which does not respond to others.

use crate::client::Caller;
use crate::poll::patience;
use crate::requests::{self, send_header, topic_header};
use anyhow::Context as _;
use rmq_net::ClientSecurity;
use rmq_protocol::body::{ClusterInfo, MigrationStatus, TopicRouteData};
use rmq_protocol::header::{CreateTopic, GET_MIGRATION_STATUS};
use rmq_protocol::remoting::{Command, request_code as code};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

const REQUEST: Duration = Duration::from_secs(10);
pub(super) const QUEUES: i32 = 4;
/// The topic that only makes a log long.
pub(super) const BALLAST: &str = "ballast";
const BALLAST_BYTES: usize = 4096;
const BALLAST_SENDERS: usize = 8;

pub(crate) struct Remote {
    caller: Caller,
    pub(super) runtime: Runtime,
}

impl Remote {
    pub(crate) fn new(security: ClientSecurity) -> anyhow::Result<Self> {
        let mut runtime = Builder::new_multi_thread();
        Ok(Self {
            caller: Caller::secured(security, REQUEST * patience()),
            runtime: runtime.worker_threads(1).enable_all().build()?,
        })
    }

    /// Fails unless the response is a success.
    pub(super) fn call(&self, address: &str, request: Command) -> anyhow::Result<Command> {
        self.runtime.block_on(self.caller.ask(address, request))
    }

    pub(crate) fn create_topic(&self, broker: &str, topic: &str) -> anyhow::Result<()> {
        self.put_topic(broker, topic, QUEUES, 6)
    }

    pub(super) fn put_topic(
        &self,
        broker: &str,
        topic: &str,
        queues: i32,
        perm: i32,
    ) -> anyhow::Result<()> {
        let request = requests::create_topic(&CreateTopic {
            perm,
            ..topic_header(topic, queues)
        });
        self.call(broker, request).map(drop)
    }

    pub(super) fn delete_topic(&self, broker: &str, topic: &str) -> anyhow::Result<()> {
        let request = Command::request(code::DELETE_TOPIC_IN_BROKER).with_ext("topic", topic);
        self.call(broker, request).map(drop)
    }

    /// Returns the response, whatever its code.
    pub(super) fn exchange(&self, address: &str, request: Command) -> anyhow::Result<Command> {
        self.runtime.block_on(self.caller.call(address, request))
    }

    /// Makes a broker's log longer by at least so many MiB.
    pub(super) fn add_ballast(&self, broker: &str, mebibytes: usize) -> anyhow::Result<()> {
        let each = (mebibytes << 20) / BALLAST_BYTES / BALLAST_SENDERS;
        let sender = |_| {
            let caller = self.caller.clone();
            let broker = broker.to_owned();
            async move {
                for _ in 0..each {
                    caller.ask(&broker, ballast()).await?;
                }
                anyhow::Ok(())
            }
        };
        self.runtime.block_on(async {
            let senders: JoinSet<_> = (0..BALLAST_SENDERS).map(sender).collect();
            senders.join_all().await.into_iter().collect()
        })
    }

    pub(super) fn config(&self, broker: &str) -> anyhow::Result<BTreeMap<String, String>> {
        let response = self.call(broker, Command::request(code::GET_BROKER_CONFIG))?;
        let pairs = str::from_utf8(&response.body)?.lines();
        let pairs = pairs.filter_map(|line| line.split_once('='));
        Ok(pairs.map(|(key, it)| (key.into(), it.into())).collect())
    }

    pub(super) fn set(&self, broker: &str, line: &'static str) -> anyhow::Result<()> {
        let request = Command::request(code::UPDATE_BROKER_CONFIG).with_body(line);
        self.call(broker, request).map(drop)
    }

    pub(super) fn log_end(&self, broker: &str) -> anyhow::Result<u64> {
        self.runtime_number(broker, "commitLogMaxOffset")
    }

    pub(super) fn runtime_number(&self, broker: &str, key: &str) -> anyhow::Result<u64> {
        let response = self.call(broker, Command::request(code::GET_BROKER_RUNTIME_INFO))?;
        let figures: serde_json::Value = serde_json::from_slice(&response.body)?;
        let number = figures["table"][key].as_str();
        Ok(number.with_context(|| format!("no {key}"))?.parse()?)
    }

    pub(super) fn status(&self, broker: &str) -> anyhow::Result<MigrationStatus> {
        let response = self.call(broker, Command::request(GET_MIGRATION_STATUS))?;
        Ok(MigrationStatus::from_json(&response.body)?)
    }

    /// A group's addresses by id.
    pub(super) fn members(
        &self,
        name_server: &str,
        group: &str,
    ) -> anyhow::Result<BTreeMap<i64, String>> {
        let response = self.call(name_server, Command::request(code::GET_BROKER_CLUSTER_INFO))?;
        let mut groups = ClusterInfo::from_json(&response.body)?.broker_addr_table;
        Ok(groups.remove(group).unwrap_or_default().broker_addrs)
    }

    /// The groups to which producers send a topic's messages.
    pub(super) fn writable(&self, name_server: &str, topic: &str) -> anyhow::Result<Vec<String>> {
        let request = requests::route(topic);
        let route = TopicRouteData::from_json(&self.call(name_server, request)?.body)?;
        let open = route.queue_datas.into_iter().filter(|it| it.perm & 2 != 0);
        let mut groups: Vec<_> = open.map(|queues| queues.broker_name).collect();
        groups.sort();
        Ok(groups)
    }
}

/// A send to [`BALLAST`].
pub(super) fn ballast() -> Command {
    requests::send(&send_header(BALLAST, 0), vec![b'.'; BALLAST_BYTES])
}
