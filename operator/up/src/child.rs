//! One running process: started with its own log, asked to stop, and its end told in words.
//!
//! **Invariant:** the child holds the other end of a pipe as its standard input and stops when that
//! closes, so it cannot outlive this process, however this one ends. It is in a process group of
//! its own: Ctrl-C reaches it only through us, in order.

use super::crash_record::record_crash;
use super::folder::{self, ClaimError};
use super::plan::{Others, ProcessPlan};
use super::ready_line::ReadyLine;
use rmq_operator::spec::ha_keys::EXPECTED_MEMBERS_VARIABLE;
use rmq_types::is_crash_signal;
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use tokio::process::{Child as Process, ChildStdin, ChildStdout, Command};

/// Tells a broker what writes its configuration.
pub const MANAGED_BY_VARIABLE: &str = "ROCKETMQ_MANAGED_BY";

/// How the account of an end by a signal begins.
pub(crate) const KILLED: &str = "was killed";

/// Why a process could not be started.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SpawnError {
    /// Its folder.
    #[error(transparent)]
    Folder(#[from] ClaimError),
    /// The program.
    #[error("cannot run {program}: {source}")]
    Run {
        /// Which.
        program: PathBuf,
        /// Why.
        source: std::io::Error,
    },
}

#[derive(Debug)]
pub(crate) struct Child {
    process: Process,
    pub(crate) pid: u32,
    /// Closed when this value goes: the child then stops.
    stdin: Option<ChildStdin>,
    stdout: Option<ChildStdout>,
    log: PathBuf,
    log_from: u64,
}

/// Where a child listens, and where the others are.
#[derive(Clone, Debug)]
pub(crate) struct Addresses {
    pub(crate) listen: SocketAddr,
    pub(crate) health: SocketAddr,
    pub(crate) others: Others,
}

impl Child {
    pub(crate) fn spawn(
        program: &Path,
        plan: &ProcessPlan,
        at: &Addresses,
    ) -> Result<Self, SpawnError> {
        let log = folder::prepare(plan)?;
        let log_from = log.metadata().map_or(0, |meta| meta.len());
        let expected = plan.expected_members;
        let mut process = Command::new(program)
            .envs(expected.map(|count| (EXPECTED_MEMBERS_VARIABLE, count.to_string())))
            .env(MANAGED_BY_VARIABLE, "up")
            .args(plan.args(at.listen, at.health, &at.others))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .process_group(0)
            .spawn()
            .map_err(|source| SpawnError::Run {
                program: program.to_owned(),
                source,
            })?;
        Ok(Self {
            pid: process.id().unwrap_or_default(),
            stdin: process.stdin.take(),
            stdout: process.stdout.take(),
            process,
            log: plan.log_path(),
            log_from,
        })
    }

    /// Waits for the line that says where the child listens. `None`: it will never come.
    pub(crate) fn listening(&mut self) -> impl Future<Output = Option<ReadyLine>> + use<> {
        ReadyLine::read(self.stdout.take())
    }

    /// Waits for the child's end.
    pub(crate) async fn ended(&mut self) -> std::io::Result<ExitStatus> {
        let status = self.process.wait().await?;
        if status.signal().is_some_and(is_crash_signal) {
            let words = folder::last_words(&self.log, self.log_from).unwrap_or_default();
            let log = self.log.display();
            record_crash(format_args!(
                "{log}: the process {}: {words}",
                describe(status)
            ));
        }
        Ok(status)
    }

    /// Asks for an orderly stop. After SIGTERM a broker would wait for its clients to move to another one.
    pub(crate) fn terminate(&mut self) {
        self.stdin = None;
    }

    /// Ends it without asking.
    pub(crate) fn kill(&mut self) {
        let _ = self.process.start_kill();
    }

    /// How it ended, in words.
    pub(crate) fn epitaph(&self, status: std::io::Result<ExitStatus>) -> String {
        let end = match status {
            Ok(status) => describe(status),
            Err(error) => format!("exited with an unknown status: {error}"),
        };
        if end.starts_with(KILLED) {
            return end;
        }
        match folder::last_words(&self.log, self.log_from) {
            Some(words) => format!("{end}: {words}"),
            None => format!("{end} without any output (log: {})", self.log.display()),
        }
    }
}

fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with code {code}"),
        (None, Some(signal)) => format!("{KILLED} by signal {signal}"),
        (None, None) => "ended".to_owned(),
    }
}
