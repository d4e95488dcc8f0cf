//! How a test starts `rocketmq up`.
//!
//! **Invariant:** ports are free ones, and the manifest and the log of every run lie beside its data. A start that
//! fails keeps its folder and names it.

use super::{Cluster, program};
use crate::access::password_of;
use crate::process::Process;
use crate::report::ClusterReport;
use crate::variant;
use anyhow::Context as _;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// Longer than the controllers wait for a member that does not return.
const START: Duration = Duration::from_secs(90);

/// A cluster that does not run yet. It comes from [`Cluster::builder`].
#[derive(Debug)]
pub struct Builder {
    manifest: String,
    command: Option<Command>,
    folder: Option<TempDir>,
    arguments: Vec<String>,
    users: Vec<String>,
    is_kept: bool,
}

impl Builder {
    pub(super) fn new(manifest: String) -> Self {
        Self {
            manifest,
            command: None,
            folder: None,
            arguments: Vec::new(),
            users: Vec::new(),
            is_kept: false,
        }
    }

    /// Runs another binary than the one under test.
    pub fn binary(self, binary: &Path) -> Self {
        self.command(Command::new(binary))
    }

    /// Runs a command that ends with the binary. The roles inherit its environment, limits and namespaces.
    pub fn command(mut self, command: Command) -> Self {
        self.command = Some(command);
        self
    }

    /// Uses this folder instead of a new one. It may hold the data of an earlier run.
    pub fn folder(mut self, folder: TempDir) -> Self {
        self.folder = Some(folder);
        self
    }

    /// Adds arguments of `rocketmq up`.
    pub fn arguments(mut self, arguments: &[&str]) -> Self {
        self.arguments
            .extend(arguments.iter().map(|it| (*it).to_owned()));
        self
    }

    pub fn without_console(self) -> Self {
        self.arguments(&["--no-console"])
    }

    /// Starts a process again at most so many seconds after its end. By default the wait doubles with each crash.
    pub fn restart_within(self, seconds: u32) -> Self {
        self.arguments(&["--restart-wait-max", &seconds.to_string()])
    }

    /// Gives these users of the manifest their [passwords](password_of) in place of random ones.
    pub fn users(mut self, users: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.users.extend(users.into_iter().map(Into::into));
        self
    }

    /// Keeps the logs and the data until [`Cluster::discard_data`], which a test calls once it has passed.
    pub fn kept_on_failure(mut self) -> Self {
        self.is_kept = true;
        self
    }

    /// Starts the cluster with the I/O threads and the flush mode that the test has drawn, and waits until it is ready.
    pub fn start(mut self) -> anyhow::Result<Cluster> {
        let mut data = match self.folder.take() {
            Some(folder) => folder,
            None => TempDir::with_prefix("rmq-cluster-").context("no temporary folder")?,
        };
        let is_kept = self.is_kept;
        let drawn = variant::manifest(&self.manifest)?;
        let manifest = std::mem::replace(&mut self.manifest, drawn);
        data.disable_cleanup(true);
        let mut up = self.spawn(&data.path().join("cluster"), &data.path().join("up.yaml"))?;
        let report = await_json(&mut up).and_then(|line| ClusterReport::parse(&line));
        let report = report.with_context(|| format!("logs and data: {}", data.path().display()))?;
        data.disable_cleanup(is_kept);
        let master = report.brokers.first().context("a cluster without broker")?;
        Ok(Cluster {
            broker_pid: master.pid,
            up,
            report,
            manifest,
            data,
        })
    }

    /// Only starts `up`, for a test that owns the folder `data`, sets the variant itself, or expects no ready cluster.
    /// The manifest is written to `file` as it is, and the log gets that name with the extension `log`.
    pub(crate) fn spawn(self, data: &Path, file: &Path) -> anyhow::Result<Process> {
        fs::write(file, self.manifest)?;
        let passwords = data.join("security/users");
        for user in &self.users {
            fs::create_dir_all(&passwords)?;
            fs::write(passwords.join(user), password_of(user))?;
        }
        let mut command = match self.command {
            Some(command) => command,
            None => Command::new(program()?),
        };
        command.arg("up").arg(file).args(self.arguments);
        command
            .args(["--ports", "free", "-o", "json", "--data"])
            .arg(data);
        Process::start("rocketmq up", command, &file.with_extension("log"))
    }
}

/// The line that `up` prints once it is ready.
pub(crate) fn await_json(up: &mut Process) -> anyhow::Result<String> {
    up.wait_for_line(START, "line that says what runs", |line| {
        line.starts_with('{').then(|| line.to_owned())
    })
}
