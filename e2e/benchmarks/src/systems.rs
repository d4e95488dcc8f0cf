//! The systems that are compared, and how each is started.
//!
//! **Invariant:** all systems of a scenario get the same flush mode, security and kind of client.

mod client;
mod floor;
mod kafka;
mod log;
mod nats;
mod rocketmq;
mod servers;

use crate::options::Options;
use crate::results::{FLOOR, ITSELF, JAVA, KAFKA, NATS, OURS, RELEASE};
use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use std::time::Duration;

pub(crate) use client::Client;
pub(crate) use log::Trimmer;
pub(crate) use rocketmq::RocketMq;
pub(crate) use servers::{MEMBERS, Servers};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum System {
    Ours,
    /// A second copy of ours, without the keys of --set, which shows how small a difference can be seen
    Itself,
    /// The last release, or the binary of --release
    Release,
    /// Only the work that no broker could skip
    Floor,
    Java,
    Kafka,
    Nats,
}

impl System {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ours => OURS,
            Self::Itself => ITSELF,
            Self::Release => RELEASE,
            Self::Floor => FLOOR,
            Self::Java => JAVA,
            Self::Kafka => KAFKA,
            Self::Nats => NATS,
        }
    }
}

pub(crate) fn names(systems: &[System]) -> Vec<&'static str> {
    systems.iter().map(|it| it.name()).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flush {
    Async,
    Sync,
    /// Each flush takes so much longer than on the host's volume.
    SlowSync(Duration),
}

/// The official clients of RocketMQ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clients {
    Remoting,
    /// Remoting, with a producer that fills batches.
    Batching,
    /// Through a proxy.
    Grpc,
}

/// How the systems of a scenario are configured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    /// Three members, two of which acknowledge, or else one broker.
    pub(crate) is_replicated: bool,
    pub(crate) flush: Flush,
    /// Of our brokers; `None` leaves the number to them.
    pub(crate) io_threads: Option<u32>,
    /// Whether our brokers verify their log in the background.
    pub(crate) has_scrub: bool,
    /// With TLS and credentials.
    pub(crate) is_secured: bool,
    pub(crate) has_proxy: bool,
    /// `None` if the load comes from `rocketmq bench`.
    pub(crate) clients: Option<Clients>,
}

impl Setup {
    pub(crate) const ONE_BROKER: Self = Self {
        is_replicated: false,
        flush: Flush::Async,
        io_threads: None,
        has_scrub: true,
        is_secured: false,
        has_proxy: false,
        clients: None,
    };

    pub(crate) fn members(&self) -> usize {
        if self.is_replicated { MEMBERS } else { 1 }
    }
}

/// Where a system's clients connect.
#[derive(Debug, Default)]
pub(crate) struct Endpoints {
    /// What its official client is given.
    bootstrap: String,
    /// The only broker, or the master. Kafka and NATS have none.
    pub(crate) master: String,
    pub(crate) proxy: String,
}

/// A system that is up.
pub(crate) struct Deployment {
    pub(crate) system: System,
    pub(crate) endpoints: Endpoints,
    pub(crate) client: Option<Client>,
    pub(crate) rocketmq: Option<RocketMq>,
    /// Whether it is stopped while others have their turn.
    is_pausable: bool,
    // Dropped last: the client writes into its folder.
    pub(crate) servers: Servers,
}

impl Deployment {
    pub(crate) fn start(system: System, setup: &Setup, options: &Options) -> anyhow::Result<Self> {
        eprintln!("{}: starting", system.name());
        let mut deployment = Self {
            system,
            endpoints: Endpoints::default(),
            client: None,
            rocketmq: None,
            // Idle, Java's servers use a third of a core. All others use a few percent.
            is_pausable: system == System::Java && !options.no_pause,
            servers: Servers::new()?,
        };
        match deployment.launch(setup, options) {
            Ok(()) => Ok(deployment),
            Err(error) => Err(deployment.servers.explain(error).context(system.name())),
        }
    }

    fn launch(&mut self, setup: &Setup, options: &Options) -> anyhow::Result<()> {
        let servers = &mut self.servers;
        self.endpoints = match self.system {
            System::Kafka => kafka::start(servers)?,
            System::Nats => nats::start(servers)?,
            System::Floor => floor::start(servers, setup)?,
            System::Ours | System::Itself | System::Release | System::Java => {
                let rocketmq = RocketMq::new(servers, setup, self.system, options)?;
                self.rocketmq.insert(rocketmq).start(servers)?
            }
        };
        if setup.clients.is_some() {
            self.client = Some(Client::start(self, setup, options)?);
        }
        Ok(())
    }

    /// The epoch of the master, if there are elections.
    pub(crate) fn epoch(&self) -> anyhow::Result<Option<i32>> {
        self.rocketmq
            .as_ref()
            .map_or(Ok(None), |it| it.epoch(&self.servers))
    }

    /// Stops the processes of a system whose idle load would disturb the others.
    pub(crate) fn pause(&self) -> anyhow::Result<()> {
        self.signal(Signal::STOP)
    }

    pub(crate) fn resume(&self) -> anyhow::Result<()> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        if !self.is_pausable {
            return Ok(());
        }
        let client = self.client.as_ref().map(Client::pid);
        for pid in self.servers.pids().into_iter().chain(client) {
            let pid = Pid::from_raw(pid.try_into()?).context("a process has no ID")?;
            kill_process(pid, signal)?;
        }
        Ok(())
    }
}
