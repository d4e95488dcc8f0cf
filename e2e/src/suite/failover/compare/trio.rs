//! A NameServer, a controller and a group of three: all ours, or all Java's.
//!
//! **Invariant:** both kinds are started from the same keys and asked the same questions; times of
//! heartbeats and elections are the defaults of each.

use super::super::group::{Group, MEMBERS, Processes as _, Role};
use super::super::nodes::Nodes;
use super::super::wire::TOPIC;
use crate::java::JavaTools;
use anyhow::Context as _;
use rmq_admin::Elect;
use rmq_types::TopicName;

const GROUP: &str = "compared";
pub(in super::super) const CLUSTER: &str = "Compared";

/// Lines of `broker.conf`.
pub(crate) type Keys = &'static [(&'static str, &'static str)];

/// Everything that runs for one row of the table.
pub(crate) struct Trio {
    pub(in super::super) group: Group<Nodes>,
    is_java: bool,
}

impl Trio {
    /// Starts Java's servers if there are tools, else ours, and creates the topic.
    pub(crate) fn start(java: Option<&JavaTools>, keys: Keys) -> anyhow::Result<Self> {
        let mut nodes = Nodes::new(CLUSTER, GROUP)?;
        nodes.launch(Role::NameServer, java, &[])?;
        // The least; the keys of the brokers may ask for more.
        let ack = [("replicationAck", "Quorum:2".to_owned())];
        let ack: &[_] = if java.is_some() { &[] } else { &ack };
        nodes.launch(Role::Controller, java, ack)?;
        let keys = keys.iter().map(|(key, value)| (*key, (*value).to_owned()));
        let keys: Vec<_> = keys.collect();
        for _ in 0..MEMBERS {
            nodes.add(Role::Broker, java, &keys)?;
        }
        let brokers = nodes.addresses(Role::Broker);
        nodes.start(&brokers.iter().map(String::as_str).collect::<Vec<_>>())?;
        let group = Group::on(nodes)?;
        group.create_topic()?;
        let is_java = java.is_some();
        Ok(Self { group, is_java })
    }

    /// The master's address, as the controller has it.
    pub(crate) fn master(&self) -> anyhow::Result<String> {
        self.group.master_address()
    }

    /// Waits until all are in sync, clients find the master, and all know the topic: a Java replica
    /// asks for topics every ten seconds, and one that is elected before has none.
    pub(crate) fn await_whole(&self) -> anyhow::Result<()> {
        let (group, topic) = (&self.group, TopicName::parse(TOPIC)?);
        let knows = |broker: &String| {
            let asking = group.admin.topic_config(broker, &topic);
            matches!(group.runtime.block_on(asking), Ok(Some(_)))
        };
        let mut in_sync = 0;
        let waited = group.await_decided("a master with every replica in sync", |decided| {
            in_sync = decided.in_sync_replicas.len();
            in_sync == MEMBERS
                && group.is_routed(decided)
                && group.cluster.addresses(Role::Broker).iter().all(knows)
        });
        // A Java replica may stay out for good after a change of master; the other can still take over.
        if waited.is_err() && self.is_java && in_sync == MEMBERS - 1 {
            eprintln!("a Java replica is not in sync: the next event meets a group of two");
            return Ok(());
        }
        waited.map(drop)
    }

    /// Moves the master as each is meant to: `admin switchover`, or the request of `mqadmin electMaster`.
    pub(in super::super) fn switch_over(&self) -> anyhow::Result<()> {
        let group = &self.group;
        if !self.is_java {
            let words = ["switchover", "--group", GROUP];
            return group.admin_verb(&words).map(drop);
        }
        let decided = group.decided_soon()?;
        let mut ids = decided.in_sync_replicas.iter().map(|one| one.broker_id);
        let next = ids.find(|id| Some(*id) != decided.master_broker_id);
        let wanted = Elect {
            id: Some(next.context("no replica is in sync")?),
            expected_epoch: None,
            acknowledge_data_loss: false,
        };
        // An election must not be repeated, so it gets the long time limit of the admin client.
        let controllers = group.admin.controllers_at(group.controllers.addresses());
        let election = controllers.elect(&group.name, &wanted);
        group.runtime.block_on(election)?;
        Ok(())
    }
}
