//! The Java cluster that is migrated: a NameServer, and brokers without controllers.
//!
//! **Invariant:** a broker keeps its address, its store and its configuration file, which a cut-over rewrites.

use crate::java::{Release, broker_conf, for_tests};
use crate::ports;
use crate::process::{End, Process, in_network_of};
use anyhow::Context as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(super) const CLUSTER: &str = "Installed";
const START: Duration = Duration::from_mins(2);
const NAME_SERVER: &str = "org.apache.rocketmq.namesrv.NamesrvStartup";
const BROKER: &str = "org.apache.rocketmq.broker.BrokerStartup";
const CONF: &str = "server.conf";
/// A broker walks its whole timer wheel for each report of its figures, which takes most of a second without the
/// second compiler. A cut-over asks for several reports while sends wait.
const BOTH_COMPILERS: &[&str] = &["-XX:TieredStopAtLevel=4"];

/// The network in which the Java servers run.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    /// The address that they advertise.
    pub(crate) ip: String,
    /// A process in whose network namespace they run, if not in the runner's.
    pub(crate) of: Option<u32>,
}

impl Network {
    pub(super) fn loopback() -> Self {
        let ip = "127.0.0.1".to_owned();
        Self { ip, of: None }
    }
}

/// One JVM, which is killed when this is dropped.
pub(crate) struct Server {
    pub(crate) address: String,
    pub(super) home: PathBuf,
    release: Release,
    network: Network,
    main: &'static str,
    conf: String,
    process: Option<Process>,
}

impl Server {
    /// A running NameServer.
    pub(crate) fn name_server(
        release: Release,
        network: Network,
        root: &Path,
    ) -> anyhow::Result<Self> {
        let port = ports::free()?;
        let mut server = Self {
            address: format!("{}:{port}", network.ip),
            home: root.join("old-namesrv"),
            release,
            network,
            main: NAME_SERVER,
            conf: format!("listenPort={port}\n"),
            process: None,
        };
        server.restore_conf()?;
        server.start()?;
        Ok(server)
    }

    /// A broker of this NameServer that is not started yet. It is a master unless `keys` say otherwise.
    pub(crate) fn broker(&self, group: &str, keys: &[(&str, String)]) -> anyhow::Result<Self> {
        let port = ports::free()?;
        let home = self.home.with_file_name(format!("old-{group}-{port}"));
        let mut own = vec![
            ("brokerClusterName", CLUSTER.to_owned()),
            ("brokerName", group.to_owned()),
            ("brokerIP1", self.network.ip.clone()),
            ("brokerIP2", self.network.ip.clone()),
            ("namesrvAddr", self.address.clone()),
            ("osPageCacheBusyTimeOutMills", "10000".to_owned()),
        ];
        if self.release >= Release::V5_3 {
            own.extend(for_tests());
            // Java's default, because a follower learns only the timer progress that was flushed.
            own.push(("timerFlushIntervalMs", "1000".to_owned()));
        }
        let server = Self {
            address: format!("{}:{port}", self.network.ip),
            conf: broker_conf(port, &home.join("store"), &[&own, keys].concat()),
            home,
            release: self.release,
            network: self.network.clone(),
            main: BROKER,
            process: None,
        };
        server.restore_conf()?;
        Ok(server)
    }

    /// Writes the original configuration file, as a container does at each start.
    pub(super) fn restore_conf(&self) -> anyhow::Result<()> {
        fs::create_dir_all(self.home.join("conf"))?;
        Ok(fs::write(self.home.join(CONF), &self.conf)?)
    }

    pub(super) fn store(&self) -> PathBuf {
        self.home.join("store")
    }

    /// Returns once it serves. A static broker has registered by then.
    pub(crate) fn start(&mut self) -> anyhow::Result<()> {
        let has_timer_wheel = self.release.is_v5() && self.main == BROKER;
        let options = if has_timer_wheel { BOTH_COMPILERS } else { &[] };
        let mut command = self.release.server(&self.home, self.main, options)?;
        command.arg("-c").arg(self.home.join(CONF));
        if let Some(pid) = self.network.of {
            command = in_network_of(pid, &command);
        }
        let name = format!("the Java server {}", self.address);
        let mut process = Process::start(&name, command, &self.home.join("stderr"))?.disposable();
        let is_ready = |line: &str| line.contains("boot success").then_some(());
        process.wait_for_line(START, "ready line", is_ready)?;
        self.process = Some(process);
        Ok(())
    }

    pub(crate) fn end(&mut self, how: End) -> anyhow::Result<()> {
        let process = self.process.take();
        process.context("the Java server does not run")?.end(how)
    }
}
