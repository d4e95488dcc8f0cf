//! A cluster in that network: one NameServer, three controllers, one group of three brokers.
//!
//! **Invariant:** the fleet ends before its network. A process is started again by a case and by
//! nobody else.

use super::lab::{self, Fault, Lab, address};
use super::names::{self, Names};
use crate::cluster::program;
use crate::poll::until_done;
use crate::process::End;
use crate::server::await_port;
use crate::suite::fixtures::group::{Group, Role};
use crate::suite::fixtures::load::Shared;
use crate::suite::fixtures::nodes::Nodes;
use crate::suite::fixtures::run::Run;
use crate::variant;
use anyhow::Context as _;
use rmq_types::TopicName;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pub(super) const NAME_SERVER: usize = 0;
pub(super) const CONTROLLERS: [usize; 3] = [1, 2, 3];
pub(super) const BROKERS: [usize; 3] = [4, 5, 6];
/// A controller that comes later.
pub(super) const NEW_CONTROLLER: usize = 7;
const NODES: u8 = 8;
pub(super) const CONTROLLER_PORT: u16 = 9878;
/// Port of brokers for their replicas.
pub(super) const REPLICATION_PORT: u16 = 10_912;

const CLUSTER: &str = "network";
pub(super) const GROUP: &str = "cut-off";
pub(super) const START: Duration = Duration::from_mins(1);

/// The group under load and its network, in which servers are known by the number of their node.
#[derive(Debug)]
pub(super) struct Fleet {
    pub(super) run: Run<Nodes>,
    lab: Lab,
    /// Where processes find each other by name, once they do.
    names: Option<Names>,
}

impl Fleet {
    /// Starts everything, and producers that go on until the verdict: some ask who is master, and one
    /// for each broker insists on it.
    pub(super) fn start() -> anyhow::Result<Self> {
        let lab = Lab::enter(NODES)?;
        let mut nodes = Nodes::new(CLUSTER, GROUP)?;
        for node in 0..NEW_CONTROLLER {
            begin(&mut nodes, &lab, None, node)?;
        }
        let group = Group::on(nodes)?;
        group.create_topic()?;
        let mut run = Run::on(group, Arc::new(Shared::new()))?;
        run.insist(&BROKERS.map(at));
        let names = None;
        Ok(Self { run, lab, names })
    }

    pub(super) fn group(&self) -> &Group<Nodes> {
        &self.run.group
    }

    /// Starts the process of a node.
    pub(super) fn begin(&mut self, node: usize) -> anyhow::Result<()> {
        let nodes = &mut self.run.group.cluster;
        begin(nodes, &self.lab, self.names.as_ref(), node)
    }

    /// Ends every process as a crash does and starts it again: now it knows the others by name.
    pub(super) fn go_by_name(&mut self) -> anyhow::Result<Names> {
        let names = Names::new(self.group().cluster.folder.path().join("etc"))?;
        self.names = Some(names.clone());
        for node in NAME_SERVER..NEW_CONTROLLER {
            self.kill(node)?;
            self.begin(node)?;
        }
        self.group().await_whole()?;
        Ok(names)
    }

    /// Ends the process of a node as a crash does.
    pub(super) fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        self.run.group.cluster.end(&at(node), End::Kill)
    }

    /// Waits until the present process of a node has written this to its log.
    pub(super) fn await_logged(&self, node: usize, words: &str) -> anyhow::Result<()> {
        let process = self.group().cluster.process(&at(node))?;
        crate::until(START, words, || {
            Ok(String::from_utf8_lossy(&std::fs::read(process.log())?).contains(words))
        })
        .with_context(|| process.log_tail())
    }

    /// Connections that a broker has taken at its port for replicas, and not closed.
    pub(super) fn links(&self, node: usize) -> anyhow::Result<usize> {
        let mut command = self.lab.at(node, &PathBuf::from("ss"))?;
        command.args(["-Htn", "state", "established", "state", "close-wait"]);
        let output = command
            .arg(format!("sport = :{REPLICATION_PORT}"))
            .output()?;
        Ok(String::from_utf8_lossy(&output.stdout).lines().count())
    }

    /// Takes away what a node that does not run has on its disk.
    pub(super) fn wipe(&self, node: usize) -> anyhow::Result<()> {
        std::fs::remove_dir_all(self.group().cluster.data_of(&at(node))).context("the data stays")
    }

    /// The node of the master, once the controllers have a leader to say it.
    pub(super) fn master(&self) -> anyhow::Result<usize> {
        node_among(BROKERS, &self.group().master_address()?)
    }

    /// The node of the controllers' leader, once there is one.
    pub(super) fn leader(&self) -> anyhow::Result<usize> {
        node_among(CONTROLLERS, &self.group().leader()?)
    }

    /// Waits for an acknowledged send that began after `moment`, of another broker than that of `not_by`.
    pub(super) fn await_ack(&self, moment: u64, not_by: Option<usize>) -> anyhow::Result<Duration> {
        self.run.await_ack_except(moment, not_by.map(at).as_deref())
    }

    /// Waits until somebody else has sent to this topic at the present master.
    pub(super) fn await_sends_to(&self, topic: &str) -> anyhow::Result<()> {
        let group = self.group();
        let (master, topic) = (group.master_address()?, TopicName::parse(topic)?);
        let mut first = None;
        crate::until(Duration::from_secs(90), "sends to the master", || {
            let end = group.admin.max_offset(&master, &topic, 0);
            let end = group.runtime.block_on(end);
            Ok(end.is_ok_and(|end| end > *first.get_or_insert(end)))
        })
    }

    /// Runs `rocketmq admin` again while it is refused: controllers count one that came back once they heard it.
    pub(super) fn verb_soon(&self, arguments: &[&str]) -> anyhow::Result<()> {
        let verb = || self.group().admin_verb(arguments);
        until_done(START, "a command that succeeds", verb).map(drop)
    }

    /// Heals the network, and waits until all members are in sync and clients find their master. Gives
    /// how long it took.
    pub(super) fn heal(&self) -> anyhow::Result<Duration> {
        let moment = self.faults(&[])?;
        self.group().await_whole()?;
        Ok(Duration::from_micros(self.run.shared.now() - moment))
    }

    /// Other faults from now on.
    pub(super) fn faults(&self, faults: &[Fault]) -> anyhow::Result<u64> {
        lab::set(faults)?;
        Ok(self.run.shared.now())
    }

    /// Heals the network, stops the load and judges everything that clients saw.
    pub(super) fn verdict(&mut self) -> anyhow::Result<String> {
        self.faults(&[])?;
        self.run.verdict()
    }

    /// Leaves logs and data when this value goes, and says where.
    pub(super) fn keep_data(&mut self) {
        let folder = &mut self.run.group.cluster.folder;
        folder.disable_cleanup(true);
        eprintln!("logs and data: {}", folder.path().display());
    }
}

fn begin(nodes: &mut Nodes, lab: &Lab, names: Option<&Names>, node: usize) -> anyhow::Result<()> {
    let known_as = |node: usize| match names {
        Some(_) => format!("{}:{}", names::host(node), port(node)),
        None => at(node),
    };
    let conf = match role(node) {
        Role::NameServer => String::new(),
        Role::Controller => {
            let newest = (node == NEW_CONTROLLER).then_some(node);
            let peers = CONTROLLERS.into_iter().chain(newest);
            let peers = peers.map(|peer| format!("n{peer}-{}", known_as(peer)));
            format!(
                "controllerDLegerPeers={}\ncontrollerDLegerSelfId=n{node}\nreplicationAck=Quorum:2\n",
                peers.collect::<Vec<_>>().join(";")
            )
        }
        Role::Broker => variant::broker_conf(&format!(
            "brokerClusterName={CLUSTER}\nbrokerName={GROUP}\nbrokerIP1={ip}\nbrokerIP2={ip}\n\
             haListenPort={REPLICATION_PORT}\nmappedFileSizeCommitLog=67108864\n\
             namesrvAddr={}\nenableControllerMode=true\ncontrollerAddr={}\n",
            known_as(NAME_SERVER),
            CONTROLLERS.map(known_as).join(";"),
            ip = address(node),
        )),
    };
    let command = match names {
        Some(names) => names.at(lab, node, &program()?)?,
        None => lab.at(node, &program()?)?,
    };
    nodes.run(command, role(node), at(node), conf)
}

fn node_among(nodes: [usize; 3], address: &str) -> anyhow::Result<usize> {
    let found = nodes.into_iter().find(|node| at(*node) == address);
    found.with_context(|| format!("{address} is none of the nodes {nodes:?}"))
}

fn role(node: usize) -> Role {
    match node {
        NAME_SERVER => Role::NameServer,
        node if BROKERS.contains(&node) => Role::Broker,
        _ => Role::Controller,
    }
}

/// `host:port` of a node.
pub(super) fn at(node: usize) -> String {
    format!("{}:{}", address(node), port(node))
}

fn port(node: usize) -> u16 {
    match role(node) {
        Role::NameServer => 9876,
        Role::Controller => CONTROLLER_PORT,
        Role::Broker => 10_911,
    }
}

/// Waits until a node takes connections again.
pub(super) fn await_start(node: usize) -> anyhow::Result<()> {
    await_port(&at(node))
}
