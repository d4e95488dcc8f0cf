//! The web console of a cluster on this host, as a process of its own.
//!
//! **Invariant:** the cluster does not depend on it. It takes a free port when the
//! wanted one is in use, and stops when its standard input closes, so it cannot outlive the run.

use crate::backoff::Backoff;
use crate::folder;
use crate::ready_line::ReadyLine;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::{Instant, sleep, timeout};

/// Time limit of a start and of a stop.
const PATIENCE: Duration = Duration::from_secs(30);

/// How to start the console.
#[derive(Clone, Debug)]
pub struct ConsolePlan {
    /// The `rocketmq` binary.
    pub program: PathBuf,
    /// The flags that say how to reach the cluster.
    pub arguments: Vec<OsString>,
    /// The wanted address.
    pub listen: SocketAddr,
    /// The log file, which includes the audit lines.
    pub log: PathBuf,
}

/// A running console.
#[derive(Debug)]
pub struct LocalConsole {
    process: Child,
    /// Kept apart, because waiting for a child closes its standard input.
    stdin: Option<ChildStdin>,
    /// With the address that it got, so that a restart keeps its URL.
    plan: ConsolePlan,
    /// Its address and process id.
    pub ready: ReadyLine,
}

impl ConsolePlan {
    /// Starts the console and waits until it listens.
    pub async fn start(&self) -> io::Result<LocalConsole> {
        match self.start_on(self.listen).await {
            Err(_) if self.listen.port() != 0 => {
                self.start_on(SocketAddr::new(self.listen.ip(), 0)).await
            }
            started => started,
        }
    }

    async fn start_on(&self, listen: SocketAddr) -> io::Result<LocalConsole> {
        let log = folder::open_log(&self.log)?;
        let log_from = log.metadata()?.len();
        let mut command = Command::new(&self.program);
        // These variables are meant for the user's own tools, perhaps for another cluster.
        for (name, _) in std::env::vars_os() {
            let prefixes = ["ROCKETMQ_TLS", "ROCKETMQ_ACCESS_KEY", "ROCKETMQ_SECRET_KEY"];
            if prefixes
                .iter()
                .any(|it| name.to_string_lossy().starts_with(it))
            {
                command.env_remove(name);
            }
        }
        let mut process = command
            .args([
                "console",
                "--allow-changes",
                "--ready-line",
                "--stop-with-stdin",
            ])
            .arg(format!("--listen={listen}"))
            .args(&self.arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let ready = timeout(PATIENCE, ReadyLine::read(process.stdout.take())).await?;
        let ready = ready.ok_or_else(|| {
            let words = folder::last_words(&self.log, log_from);
            io::Error::other(words.unwrap_or_else(|| "it exited without any output".to_owned()))
        })?;
        Ok(LocalConsole {
            stdin: process.stdin.take(),
            process,
            plan: Self {
                listen: ready.address,
                ..self.clone()
            },
            ready,
        })
    }
}

impl LocalConsole {
    /// Restarts the console whenever it exits, with the delays of the servers, and reports each step. Never returns.
    pub async fn supervise(&mut self, wait_max: Duration, report: impl Fn(String)) {
        let mut backoff = Backoff::new(wait_max);
        loop {
            let since = Instant::now();
            let _ = self.process.wait().await;
            let delay = backoff.crashed(since.elapsed());
            report(format!(
                "the console has exited and restarts in {} s; see {}",
                delay.as_secs(),
                self.plan.log.display()
            ));
            sleep(delay).await;
            match Box::pin(self.plan.start()).await {
                Ok(started) => {
                    *self = started;
                    report(format!(
                        "the console is ready (pid {}, http://{})",
                        self.ready.pid, self.ready.address
                    ));
                }
                Err(error) => {
                    report(format!("warning: cannot start the console: {error}"));
                    // The backoff may be zero.
                    sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }

    /// Lets running changes finish, and stops the console.
    pub async fn stop(mut self) {
        self.stdin = None;
        let _ = timeout(PATIENCE, self.process.wait()).await;
    }
}
