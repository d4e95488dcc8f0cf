//! The processes of one system, their certificate, and the containers of its brokers.
//!
//! **Invariant:** every server is started here, so the CPU time of all of them is counted.

use crate::alone::Usage;
use crate::cgroup::Container;
use crate::jit;
use anyhow::Context as _;
use rmq_e2e::ports;
use rmq_e2e::process::Process;
use rmq_net::tls::TestCluster;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(super) const MEMBERS: usize = 3;
pub(super) const START: Duration = Duration::from_mins(3);
const LIMIT_MIB: u64 = 256;
const LIMIT_MILLICORES: u64 = 500;

/// What a server is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Broker,
    /// A NameServer or a controller.
    Coordinator,
    Proxy,
}

pub(super) struct Servers {
    pub(super) certificates: TestCluster,
    /// Whether there are TLS and credentials.
    pub(super) is_secured: bool,
    pub(super) is_limited: bool,
    // Dropped in this order: a cgroup must be empty, and the servers write into the folder.
    processes: Vec<Process>,
    containers: Vec<Container>,
    folder: tempfile::TempDir,
}

impl Servers {
    pub(super) fn new(is_secured: bool, is_limited: bool) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("no temporary folder")?;
        Ok(Self {
            certificates: TestCluster::create(folder.path())?,
            is_secured,
            is_limited,
            processes: Vec::new(),
            containers: Vec::new(),
            folder,
        })
    }

    pub(super) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// A path in the folder, which has `ca.crt`, `tls.crt` and `tls.key` from the start.
    pub(super) fn file(&self, name: &str) -> String {
        self.folder().join(name).display().to_string()
    }

    /// Creates the folder of a server, with its configuration in `server.conf`.
    pub(super) fn home(&self, name: &str, conf: &str) -> anyhow::Result<PathBuf> {
        let home = self.folder().join(name);
        std::fs::create_dir(&home)?;
        std::fs::write(home.join("server.conf"), conf)?;
        Ok(home)
    }

    pub(super) fn jvm_options(&self, kind: Kind) -> Vec<&'static str> {
        let heap: &[_] = match kind {
            // The rest is for classes, compiled code, threads, buffers and the page cache.
            Kind::Broker if self.is_limited => &[
                "-Xmx96m",
                "-Xss512k",
                "-XX:+ExitOnOutOfMemoryError",
                "-XX:+UseSerialGC",
            ],
            Kind::Broker | Kind::Proxy => rmq_e2e::java::AS_A_SERVER,
            Kind::Coordinator => &["-Xms256m", "-Xmx256m"],
        };
        [heap, jit::STEADY].concat()
    }

    /// Starts a server and waits for nothing.
    pub(super) fn launch(
        &mut self,
        kind: Kind,
        home: &Path,
        mut command: Command,
    ) -> anyhow::Result<()> {
        if kind == Kind::Broker && self.is_limited {
            let container = Container::create(LIMIT_MIB, Some(LIMIT_MILLICORES))
                .context("cgroups are not available; this row needs root on Linux")?;
            command = container.confine(&command);
            self.containers.push(container);
        }
        let process = Process::start("server", command, &home.join("server.err"))?;
        self.processes.push(process.disposable());
        Ok(())
    }

    /// Tries until it succeeds, or until a server has ended.
    pub(super) fn await_done<T>(
        &self,
        what: &str,
        mut work: impl FnMut() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        rmq_e2e::poll::until_done(START, what, || match self.usages() {
            Ok(_) => work().map(Ok),
            Err(ended) => Ok(Err(ended)),
        })?
    }

    pub(super) fn await_ports(&self, addresses: &[String]) -> anyhow::Result<()> {
        addresses.iter().try_for_each(|address| {
            let what = format!("a server at {address}");
            self.await_done(&what, || Ok(TcpStream::connect(address).map(drop)?))
        })
    }

    /// Fails if a server has ended.
    pub(super) fn usages(&self) -> anyhow::Result<Vec<Usage>> {
        let usage = |it: &Process| {
            let log = || format!("{}: {}", it.log().display(), it.log_tail());
            Usage::of(it.pid()).with_context(log)
        };
        self.processes.iter().map(usage).collect()
    }

    /// The name of each server's folder, and its process id.
    pub(super) fn pids(&self) -> Vec<(String, u32)> {
        let named = |it: &Process| {
            let home = it.log().iter().nth_back(1).unwrap_or_default();
            (home.display().to_string(), it.pid())
        };
        self.processes.iter().map(named).collect()
    }

    pub(super) fn throttled_periods(&self) -> u64 {
        self.containers
            .iter()
            .map(Container::throttled_periods)
            .sum()
    }

    /// Why the system failed. A server that has ended is the cause of whatever its clients saw.
    pub(super) fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        self.usages().err().unwrap_or(error)
    }

    pub(super) fn killed_for_memory(&self) -> Option<String> {
        let was_killed = self.containers.iter().any(Container::was_killed_for_memory);
        was_killed.then(|| format!("the kernel killed a broker that exceeded {LIMIT_MIB} MiB"))
    }
}

/// A free address on loopback for each member.
pub(super) fn addresses() -> anyhow::Result<Vec<String>> {
    let address = |_| Ok(format!("127.0.0.1:{}", ports::free()?));
    (0..MEMBERS).map(address).collect()
}
