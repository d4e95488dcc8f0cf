//! The processes of one system, their folder and their certificate.
//!
//! **Invariant:** every server is started here, so the CPU time of all of them is counted.

use crate::host::usage::Usage;
use anyhow::Context as _;
use rmq_e2e::ports;
use rmq_e2e::process::{End, Process};
use rmq_net::tls::TestCluster;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

pub(crate) const MEMBERS: usize = 3;
pub(super) const START: Duration = Duration::from_mins(3);
/// Options of every JVM. Page faults of a new heap are no cost of a message, and a compiler thread that ended could
/// not be accounted.
pub(super) const STEADY_JVM: &[&str] = &[
    "-XX:+AlwaysPreTouch",
    "-XX:-UseDynamicNumberOfCompilerThreads",
];

pub(crate) struct Server {
    pub(crate) name: String,
    pub(crate) address: String,
    pub(crate) process: Process,
}

pub(crate) struct Servers {
    pub(super) certificates: TestCluster,
    pub(crate) all: Vec<Server>,
    // Dropped last: the servers write into it.
    folder: tempfile::TempDir,
}

impl Servers {
    pub(super) fn new() -> anyhow::Result<Self> {
        let folder = tempfile::tempdir().context("no temporary folder")?;
        Ok(Self {
            certificates: TestCluster::create(folder.path())?,
            all: Vec::new(),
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
        std::fs::create_dir_all(&home)?;
        std::fs::write(home.join("server.conf"), conf)?;
        Ok(home)
    }

    /// Starts the server whose [`Self::home`] has this name, and waits for nothing.
    pub(super) fn launch(
        &mut self,
        name: &str,
        address: &str,
        command: Command,
    ) -> anyhow::Result<()> {
        let log = self.folder().join(name).join("server.err");
        self.all.push(Server {
            name: name.to_owned(),
            address: address.to_owned(),
            process: Process::start(name, command, &log)?.disposable(),
        });
        Ok(())
    }

    /// Stops a server in order.
    pub(super) fn stop(&mut self, address: &str) -> anyhow::Result<()> {
        let mut stopped = self.all.extract_if(.., |it| it.address == address);
        stopped.try_for_each(|mut it| it.process.end(End::Orderly))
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
    pub(crate) fn usages(&self) -> anyhow::Result<Vec<Usage>> {
        let usage = |it: &Server| {
            let log = || format!("{}: {}", it.name, it.process.log_tail());
            Usage::of(it.process.pid()).with_context(log)
        };
        self.all.iter().map(usage).collect()
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.all.iter().map(|it| it.process.pid()).collect()
    }

    pub(crate) fn pid_at(&self, address: &str) -> anyhow::Result<u32> {
        let server = self.all.iter().find(|it| it.address == address);
        Ok(server
            .with_context(|| format!("no server runs at {address}"))?
            .process
            .pid())
    }

    /// Why the system failed. A server that has ended is the cause of whatever its clients saw.
    pub(crate) fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        self.usages().err().unwrap_or(error)
    }
}

/// So many free addresses on loopback.
pub(super) fn addresses(count: usize) -> anyhow::Result<Vec<String>> {
    let address = |_| Ok(format!("127.0.0.1:{}", ports::free()?));
    (0..count).map(address).collect()
}
