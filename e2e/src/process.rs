//! A child process whose output is read and which does not outlive its owner.
//!
//! **Invariant:** dropping a [`Process`] ends the child: first with the signal for an orderly stop,
//! then by force; a disposable one by force at once.
//! Only this very child is ever signalled, by its pid, while it has not been reaped.

use crate::violations;
use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Lines of standard output that nobody has read yet; more are dropped.
const LINES_MAX: usize = 1024;
/// A Java broker takes a quarter of a minute on a computer that does nothing else.
const ORDERLY: Duration = Duration::from_mins(1);

/// How a process is ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// SIGTERM: an orderly stop.
    Orderly,
    /// SIGKILL: a crash.
    Kill,
}

/// A running child.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    /// Never locked: it lets threads share the owner of a process.
    lines: Mutex<Receiver<String>>,
    log: PathBuf,
    when_dropped: End,
}

impl Process {
    /// Starts a command; standard error goes to `log`, standard output is read line by line.
    pub fn start(name: &str, command: Command, log: &Path) -> anyhow::Result<Self> {
        Self::start_with_input(name, command, log, Stdio::null())
    }

    /// As [`Process::start`], for a command that reads standard input.
    pub fn start_with_input(
        name: &str,
        mut command: Command,
        log: &Path,
        input: Stdio,
    ) -> anyhow::Result<Self> {
        let errors =
            File::create(log).with_context(|| format!("cannot write {}", log.display()))?;
        violations::collect_from(&mut command);
        let mut child = command
            .stdin(input)
            .stdout(Stdio::piped())
            .stderr(errors)
            .spawn()
            .with_context(|| format!("cannot start {name}: {}", command.get_program().display()))?;
        let stdout = child.stdout.take().context("no standard output")?;
        let (sender, lines) = sync_channel(LINES_MAX);
        std::thread::Builder::new()
            .name(format!("{name}-output"))
            .spawn(move || forward(stdout, &sender))
            .context("cannot start a thread")?;
        Ok(Self {
            name: name.to_owned(),
            child,
            lines: Mutex::new(lines),
            log: log.to_owned(),
            when_dropped: End::Orderly,
        })
    }

    /// For one without children, whose orderly stop is slow: it is killed when it is dropped.
    pub fn disposable(mut self) -> Self {
        self.when_dropped = End::Kill;
        self
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Where its standard error goes.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// The first line of standard output for which `pick` has an answer.
    pub fn wait_for_line<T>(
        &mut self,
        limit: Duration,
        what: &str,
        pick: impl Fn(&str) -> Option<T>,
    ) -> anyhow::Result<T> {
        let limit = limit * crate::poll::patience();
        let deadline = Instant::now() + limit;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let lines = self.lines.get_mut().unwrap_or_else(PoisonError::into_inner);
            match lines.recv_timeout(left) {
                Ok(line) => {
                    if let Some(found) = pick(&line) {
                        return Ok(found);
                    }
                }
                Err(RecvTimeoutError::Timeout) => anyhow::bail!(
                    "{} gave no {what} within {} s; its log ends with: {}",
                    self.name,
                    limit.as_secs(),
                    self.log_tail()
                ),
                Err(RecvTimeoutError::Disconnected) => anyhow::bail!(
                    "{} ended ({}) before its {what}; its log ends with: {}",
                    self.name,
                    self.child.wait()?,
                    self.log_tail()
                ),
            }
        }
    }

    /// How it has ended, if it has.
    pub(crate) fn status(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Makes the run fail if the process has crashed, whether or not its test noticed.
    fn record_crash(&mut self) -> anyhow::Result<()> {
        let Some(status) = self.status()?.filter(|it| violations::is_crash(*it)) else {
            return Ok(());
        };
        violations::record(&format!(
            "{} ended with {status}; its log ends with: {}",
            self.name,
            self.log_tail()
        ))
    }

    /// Ends the process and waits until it is gone.
    pub fn end(&mut self, how: End) -> anyhow::Result<()> {
        if self.status()?.is_some() {
            return Ok(());
        }
        if how == End::Orderly {
            let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw);
            kill_process(pid.context("a pid that is no pid")?, Signal::TERM)?;
            let ended = crate::until(ORDERLY, "the end of a process", || {
                Ok(self.status()?.is_some())
            });
            if ended.is_ok() {
                return Ok(());
            }
        }
        self.child.kill()?;
        self.child.wait()?;
        anyhow::ensure!(
            how == End::Kill,
            "{} did not stop within {} s of SIGTERM; its log ends with: {}",
            self.name,
            ORDERLY.as_secs(),
            self.log_tail()
        );
        Ok(())
    }

    /// The last lines of its log.
    pub fn log_tail(&self) -> String {
        tail(&self.log, 30)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Err(error) = self
            .end(self.when_dropped)
            .and_then(|()| self.record_crash())
        {
            eprintln!("{error:#}");
        }
    }
}

fn forward(stdout: impl Read, sender: &std::sync::mpsc::SyncSender<String>) {
    for line in BufReader::new(stdout).lines() {
        let Ok(line) = line else { return };
        // A full queue means that nobody waits for lines any more; reading goes on all the same.
        let _ = sender.try_send(line);
    }
}

/// The last lines of a text file, or why it cannot be read.
pub(crate) fn tail(path: &Path, lines: usize) -> String {
    match std::fs::read(path) {
        Ok(bytes) => {
            let text = String::from_utf8_lossy(&bytes);
            let all: Vec<&str> = text.lines().collect();
            let from = all.len().saturating_sub(lines);
            format!("\n{}", all.get(from..).unwrap_or_default().join("\n"))
        }
        Err(error) => format!("({error})"),
    }
}

/// The same program and arguments in the network namespace of a process.
pub(crate) fn in_network_of(pid: u32, inner: &Command) -> Command {
    let mut command = Command::new("nsenter");
    command.args(["--net", "--target", &pid.to_string()]);
    command.arg(inner.get_program()).args(inner.get_args());
    command
}

/// The standard output of a command that must succeed.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.stdin(Stdio::null()).output();
    let name = command.get_program().display();
    let output = output.with_context(|| format!("cannot start {name}"))?;
    let [stdout, stderr] =
        [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    anyhow::ensure!(
        output.status.success(),
        "{name} ended with {}: {stdout}{stderr}",
        output.status
    );
    Ok(stdout.into_owned())
}
