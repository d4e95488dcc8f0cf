//! Official clients with default settings that send or consume on order, many of them in one process.
//!
//! A process takes one order from each line of its input. A consumer's group has the job's name.
//!
//! ```text
//! send     NAME ADDRESS TOPIC USER PASSWORD COUNT PER_SECOND   from four threads, with bodies of 1,000 bytes
//! send     NAME ADDRESS TOPIC USER PASSWORD COUNT PER_SECOND LITE_TOPIC   gRPC only
//! lite     NAME ADDRESS TOPIC USER PASSWORD LITE_TOPIC...      gRPC only; its labels are LITE_TOPIC/NUMBER
//! mqadmin  NAME ADDRESS -     USER PASSWORD ARGUMENT...
//! KIND     NAME ADDRESS TOPIC USER PASSWORD                    a push consumer
//! gate     OFFSET                                              from this offset on, a message takes 500 ms
//! ```
//!
//! The kinds of consumers are `push`, `orderly` and `pop`; `retry` and `retry-pop`, which decline each message once;
//! and `reject`, which makes each a dead letter. A body that is consumed begins with its label, `QUEUE/OFFSET`, and a
//! full stop. A line of the journal has the job, the event, its time in milliseconds and a text, between tabs.
//!
//! **Invariant:** no client repeats a call that failed, and every failure is in the journal.

use crate::cluster::project_root;
use crate::java::SHORT_LIVED;
use crate::maven;
use crate::poll::until_every;
use crate::process::{Process, output};
use anyhow::Context as _;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, PipeWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// In place of a user and a password.
pub(crate) const UNSIGNED: &str = "- -";
const START: Duration = Duration::from_mins(2);
/// Longer than a route refresh followed by the invisible time of a pop whose response was lost.
const LIMIT: Duration = Duration::from_secs(150);
const POLL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Library {
    Java,
    /// Knows the kinds `send`, `push` and `orderly`.
    Go,
    /// Java's client of gRPC. Order and dead letters follow the group's settings.
    Grpc,
}

impl Library {
    pub(super) const ALL: [Self; 3] = [Self::Java, Self::Go, Self::Grpc];

    fn command(self, home: &Path) -> anyhow::Result<Command> {
        let project = |name: &str| project_root().join("e2e").join(name);
        let (name, main) = match self {
            Self::Java => ("java", "rmq.e2e.jobs.RemotingJobs"),
            Self::Grpc => ("java-grpc", "rmq.e2e.grpc.GrpcJobs"),
            Self::Go => {
                let (mut build, binary) = (Command::new("go"), home.join("jobs"));
                build.args(["build", "-buildvcs=false", "-o"]).arg(&binary);
                output(build.arg("./jobs").current_dir(project("go")))?;
                return Ok(Command::new(binary));
            }
        };
        let mut command = Command::new("java");
        command
            .args(SHORT_LIVED)
            .arg(format!("-Duser.home={}", home.display()))
            .args(["-cp", &maven::classpath(&project(name), &[])?, main]);
        Ok(command)
    }
}

/// What one job has recorded.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// A text for each acknowledged send, the label of each consumed message, or the output of mqadmin.
    pub(crate) done: Vec<String>,
    /// The time of each, in milliseconds since 1970.
    pub(super) done_at: Vec<u64>,
    /// The labels of the messages that the consumer has declined.
    pub(super) declined: Vec<String>,
    pub(super) errors: Vec<String>,
    began: u64,
}

impl Progress {
    /// From before the first request until after the last response.
    pub(super) fn span(&self) -> Duration {
        let last = self.done_at.iter().max();
        Duration::from_millis(last.map_or(0, |last| last.saturating_sub(self.began)))
    }
}

struct Worker {
    library: Library,
    process: Process,
    orders: PipeWriter,
    journal: BufReader<File>,
    partial_line: String,
}

/// One process for each library. They are killed when this is dropped.
pub(crate) struct Jobs {
    workers: Vec<Worker>,
    progress: HashMap<String, Progress>,
}

impl Jobs {
    /// The clients' logs go to `folder`.
    pub(crate) fn start(libraries: &[Library], folder: &Path) -> anyhow::Result<Self> {
        let start = |&library: &Library| {
            let name = format!("{library:?}");
            let home = folder.join(&name);
            std::fs::create_dir_all(&home)?;
            let journal = home.join("journal.tsv");
            File::create(&journal)?;
            let mut command = library.command(&home)?;
            command.arg(&journal).env("HOME", &home);
            let ((input, orders), log) = (std::io::pipe()?, home.join("stderr.log"));
            let mut process =
                Process::start_with_input(&name, command, &log, input.into())?.disposable();
            let started = |line: &str| (line == "started").then_some(());
            process.wait_for_line(START, "first line", started)?;
            anyhow::Ok(Worker {
                library,
                process,
                orders,
                journal: BufReader::new(File::open(&journal)?),
                partial_line: String::new(),
            })
        };
        Ok(Self {
            workers: libraries.iter().map(start).collect::<Result<_, _>>()?,
            progress: HashMap::new(),
        })
    }

    pub(crate) fn order(&mut self, library: Library, line: &str) -> anyhow::Result<()> {
        let worker = self.workers.iter_mut().find(|it| it.library == library);
        let worker = worker.with_context(|| format!("no {library:?} client runs"))?;
        writeln!(worker.orders, "{line}").with_context(|| worker.process.log_tail())
    }

    /// Lets a library's consumers run up to this offset of each queue, and crawl from there.
    pub(crate) fn gate(&mut self, library: Library, offset: u64) -> anyhow::Result<()> {
        self.order(library, &format!("gate {offset}"))
    }

    /// Runs mqadmin in the Java client's process, and returns what it printed on one line.
    pub(super) fn mqadmin(
        &mut self,
        name_servers: &str,
        login: &str,
        arguments: &str,
    ) -> anyhow::Result<String> {
        let name = format!("mqadmin-{}", self.progress.len());
        let line = format!("mqadmin {name} {name_servers} - {login} {arguments}");
        self.order(Library::Java, &line)?;
        let said = self.await_done(&name, 1)?.done.concat();
        anyhow::ensure!(!said.contains("Exception"), "mqadmin {arguments}: {said}");
        Ok(said)
    }

    /// Waits until a job has so many sends or deliveries. Fails at its first error.
    pub(super) fn await_done(&mut self, name: &str, count: usize) -> anyhow::Result<&Progress> {
        self.await_job(name, &format!("{count} done"), |it| {
            anyhow::ensure!(it.errors.is_empty(), "{name} failed: {}", it.errors[0]);
            Ok(it.done.len() >= count)
        })
    }

    /// Waits until a job has begun, which a `lite` job does when it has subscribed.
    pub(super) fn await_begun(&mut self, name: &str) -> anyhow::Result<()> {
        self.await_job(name, "its beginning", |it| {
            anyhow::ensure!(it.errors.is_empty(), "{name} failed: {}", it.errors[0]);
            Ok(it.began > 0)
        })
        .map(drop)
    }

    pub(crate) fn await_job(
        &mut self,
        name: &str,
        what: &str,
        mut holds: impl FnMut(&Progress) -> anyhow::Result<bool>,
    ) -> anyhow::Result<&Progress> {
        let waited = until_every(POLL, LIMIT, what, || holds(self.progress(name)?));
        let progress = self.progress(name)?;
        let (done, last) = (progress.done.len(), progress.done.last());
        waited.with_context(|| format!("{name} has {done} done, the last {last:?}"))?;
        Ok(progress)
    }

    pub(super) fn progress(&mut self, name: &str) -> anyhow::Result<&Progress> {
        for worker in &mut self.workers {
            while worker.journal.read_line(&mut worker.partial_line)? > 0 {
                if let Some(line) = worker.partial_line.strip_suffix('\n') {
                    add(&mut self.progress, line)
                        .with_context(|| format!("cannot read the journal line {line:?}"))?;
                    worker.partial_line.clear();
                }
            }
        }
        Ok(self.progress.entry(name.to_owned()).or_default())
    }
}

fn add(all: &mut HashMap<String, Progress>, line: &str) -> anyhow::Result<()> {
    let [name, event, time, text] = *line.split('\t').collect::<Vec<_>>() else {
        anyhow::bail!("it does not have four fields");
    };
    let progress = all.entry(name.to_owned()).or_default();
    match event {
        "began" => progress.began = time.parse()?,
        "done" => {
            progress.done_at.push(time.parse()?);
            progress.done.push(text.to_owned());
        }
        "declined" => progress.declined.push(text.to_owned()),
        "error" => progress.errors.push(text.to_owned()),
        _ => anyhow::bail!("unknown event"),
    }
    Ok(())
}
