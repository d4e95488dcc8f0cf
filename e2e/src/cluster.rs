//! A cluster of ours, started as the README starts it.
//!
//! **Invariant:** ports are free ones, data is in a folder of its own that goes with the fixture,
//! and only the `rocketmq up` process is this fixture's child: the roles are its children.

mod builder;
pub(crate) mod logs;
pub mod manifest;

pub use builder::Builder;
pub(crate) use builder::await_json;

use crate::poll::until_every;
use crate::process::{End, Process};
use crate::report::ClusterReport;
use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

const QUICKLY: Duration = Duration::from_millis(1);
const RESTART: Duration = Duration::from_secs(90);

/// A running cluster.
#[derive(Debug)]
pub struct Cluster {
    up: Process,
    report: ClusterReport,
    broker_pid: u32,
    manifest: String,
    data: tempfile::TempDir,
}

impl Cluster {
    /// Starts `examples/quickstart.yaml` and waits until all is ready.
    pub fn up() -> anyhow::Result<Self> {
        Self::builder(manifest::example("quickstart.yaml")?).start()
    }

    /// Prepares a cluster of this [manifest].
    pub fn builder(manifest: impl Into<String>) -> Builder {
        Builder::new(manifest.into())
    }

    /// Its manifest, without what the test has drawn.
    pub(crate) fn manifest(&self) -> &str {
        &self.manifest
    }

    /// Stops the cluster as Ctrl-C does, and returns its folder.
    pub(crate) fn stop(mut self) -> anyhow::Result<tempfile::TempDir> {
        self.up.end(End::Orderly)?;
        Ok(self.data)
    }

    /// The folder that holds the cluster's folder and the log of `up`.
    pub(crate) fn root(&self) -> &Path {
        self.data.path()
    }

    /// What runs and where, as it was at the start.
    pub fn report(&self) -> &ClusterReport {
        &self.report
    }

    /// NameServer addresses as clients want them.
    pub fn name_servers(&self) -> String {
        let addresses = self
            .report
            .name_servers
            .iter()
            .map(|ns| ns.address.as_str());
        addresses.collect::<Vec<_>>().join(";")
    }

    /// Address of the first gateway.
    pub fn gateway(&self) -> &str {
        let proxies = self.report.proxies.first();
        proxies.map_or("", |proxy| &proxy.address)
    }

    /// Address of the first broker.
    pub fn broker(&self) -> &str {
        self.report
            .brokers
            .first()
            .map_or("", |broker| &broker.address)
    }

    /// Ends the first broker and waits until `up` has started it again.
    pub fn restart_broker(&mut self, how: End) -> anyhow::Result<()> {
        let signal = match how {
            End::Orderly => Signal::TERM,
            End::Kill => Signal::KILL,
        };
        self::signal(self.broker_pid, signal)?;
        let old = self.broker_pid;
        crate::until(RESTART, "the broker started again", || {
            self.broker_pid = self.latest_broker_pid()?.unwrap_or(old);
            Ok(self.broker_pid != old && TcpStream::connect(self.broker()).is_ok())
        })
        .with_context(|| format!("the log of `rocketmq up` ends with: {}", self.up.log_tail()))
    }

    /// Kills the first broker, and then once for each of `again` what is started in its place, so
    /// long after it took its folder; then waits until one is ready.
    pub(crate) fn kill_broker(&mut self, again: &[Duration]) -> anyhow::Result<()> {
        let folder = self.broker_data_dir();
        let mut killed = Vec::new();
        let mut victim = self.broker_pid;
        let mut rest = again.iter();
        loop {
            signal(victim, Signal::KILL)?;
            killed.push(victim);
            let Some(delay) = rest.next() else {
                break;
            };
            until_every(QUICKLY, RESTART, "the broker's next process", || {
                victim = owner_of(&folder).unwrap_or(victim);
                Ok(!killed.contains(&victim))
            })?;
            std::thread::park_timeout(*delay);
        }
        self.await_other_broker(&killed)
    }

    /// Kills the first broker, lets `meanwhile` change its folder while nothing runs there, and
    /// waits until it is ready again.
    pub(crate) fn kill_broker_and(
        &mut self,
        meanwhile: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let folder = self.broker_data_dir();
        let lock = File::open(folder.join("process.lock")).context("the broker has no lock")?;
        let killed = self.broker_pid;
        signal(self.up.pid(), Signal::STOP)?;
        let changed = signal(killed, Signal::KILL)
            .and_then(|()| {
                until_every(QUICKLY, RESTART, "the end of the broker", || {
                    Ok(lock.try_lock().is_ok())
                })
            })
            .and_then(|()| meanwhile(&folder));
        // The next broker needs it.
        drop(lock);
        signal(self.up.pid(), Signal::CONT)?;
        changed?;
        self.await_other_broker(&[killed])
    }

    /// The process of `rocketmq up`.
    pub(crate) fn up_pid(&self) -> u32 {
        self.up.pid()
    }

    /// Does `work` while `up` is stopped, so that what ends is not started again meanwhile.
    pub(crate) fn while_up_sleeps<T>(
        &self,
        work: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        signal(self.up.pid(), Signal::STOP)?;
        let done = work();
        signal(self.up.pid(), Signal::CONT)?;
        done
    }

    fn await_other_broker(&mut self, killed: &[u32]) -> anyhow::Result<()> {
        until_every(QUICKLY, RESTART, "the broker ready again", || {
            let ready = self.latest_broker_pid()?.unwrap_or_default();
            self.broker_pid = ready;
            Ok(ready != 0 && !killed.contains(&ready))
        })
        .with_context(|| format!("the log of `rocketmq up` ends with: {}", self.up.log_tail()))
    }

    /// Folder of the cluster's data and logs.
    pub(crate) fn data_dir(&self) -> PathBuf {
        self.data.path().join("cluster")
    }

    /// Folder of the first broker's data.
    pub(crate) fn broker_data_dir(&self) -> PathBuf {
        let brokers = self.report.brokers.first();
        let name = brokers.map_or("", |broker| &broker.name);
        self.data_of(name)
    }

    /// Folder of a server's data.
    pub(crate) fn data_of(&self, name: &str) -> PathBuf {
        self.data_dir().join(name).join("data")
    }

    /// The process that runs this server now, and not one of an earlier start.
    pub(crate) fn pid_of(&self, name: &str) -> anyhow::Result<u32> {
        owner_of(&self.data_of(name))
    }

    /// Signals that process, and returns it.
    pub(crate) fn signal(&self, name: &str, which: Signal) -> anyhow::Result<u32> {
        let pid = self.pid_of(name)?;
        signal(pid, which).with_context(|| format!("the process of {name}"))?;
        Ok(pid)
    }

    /// Fails if a server has panicked in any of its starts.
    pub(crate) fn refuse_panics(&self) -> anyhow::Result<()> {
        logs::refuse_panics(&self.data_dir())
    }

    /// Leaves the data when this value goes.
    pub(crate) fn keep_data(&mut self) {
        self.data.disable_cleanup(true);
    }

    /// Undoes [`Self::keep_data`].
    pub(crate) fn discard_data(&mut self) {
        self.data.disable_cleanup(false);
    }

    /// `up` writes "NAME is ready (pid N, …)" for a process that came back.
    fn latest_broker_pid(&self) -> anyhow::Result<Option<u32>> {
        let name = self
            .report
            .brokers
            .first()
            .map_or("", |broker| &broker.name);
        let start = format!("{name} is ready (pid ");
        let log = std::fs::read_to_string(self.up.log())?;
        let mut pids = log.lines().filter_map(|line| {
            let rest = line.strip_prefix(&start)?;
            rest.split(',').next()?.parse().ok()
        });
        Ok(pids.next_back())
    }

    /// The last lines of its log.
    pub fn log_tail(&self) -> String {
        self.up.log_tail()
    }
}

/// The process that has a server's data folder now.
pub(crate) fn owner_of(data: &Path) -> anyhow::Result<u32> {
    let path = data.join("process.lock");
    let text = std::fs::read_to_string(&path)
        .with_context(|| format!("{} cannot be read", path.display()))?;
    let pid = text.trim().parse();
    pid.with_context(|| format!("{} has no pid", path.display()))
}

pub(crate) fn signal(process: u32, signal: Signal) -> anyhow::Result<()> {
    let pid = i32::try_from(process).ok().and_then(Pid::from_raw);
    kill_process(pid.context("a pid that is no pid")?, signal)
        .with_context(|| format!("cannot signal process {process}"))
}

/// The binary under test: `ROCKETMQ_BIN`, else the release build, else the debug build.
pub fn program() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("ROCKETMQ_BIN") {
        let path = PathBuf::from(path);
        anyhow::ensure!(
            path.is_file(),
            "ROCKETMQ_BIN is no file: {}",
            path.display()
        );
        return Ok(path);
    }
    let target = std::env::var_os("CARGO_TARGET_DIR")
        .map_or_else(|| project_root().join("target"), PathBuf::from);
    ["release/rocketmq", "debug/rocketmq"]
        .iter()
        .map(|path| target.join(path))
        .find(|path| path.is_file())
        .context("no rocketmq binary: run `cargo build`, or set ROCKETMQ_BIN")
}

/// The folder of the workspace.
pub fn project_root() -> PathBuf {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent().unwrap_or(own).to_owned()
}
