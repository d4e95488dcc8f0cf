//! The suite `kubernetes-fixture`: a run of the Kubernetes tests that is cut short leaves nothing on the host.
//!
//! **Invariant:** each test starts another runner, in a process group of its own, and signals only that group.

use super::command::{self, Progress, until};
use super::docker::{self, Docker, docker};
use super::inventory::Inventory;
use super::own::{NODES, name_in_run};
use super::{Found, tools};
use crate::process::Process;
use crate::suite::{Case, Chosen, table};
use anyhow::{Context as _, ensure};
use rustix::process::{Pid, Signal, kill_process_group};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const START: Duration = Duration::from_mins(10);
const CLEAN_UP: Duration = Duration::from_mins(1);

type Test = fn(&Host<'_>) -> Found;

const TESTS: &[(&str, Test)] = &[
    ("Ctrl-C while the nodes start leaves nothing", |host| {
        signalled_at_start(host, Signal::INT)
    }),
    ("a killed runner leaves nothing", |host| {
        signalled_at_start(host, Signal::KILL)
    }),
    (
        "Ctrl-C during a test, with a frozen node, leaves nothing",
        interrupted_in_test,
    ),
    ("a node that fails to start leaves nothing", failed_start),
];

pub(crate) fn tests() -> Vec<String> {
    table::names(TESTS)
}

pub(crate) fn run(chosen: &Chosen) -> anyhow::Result<Vec<Case>> {
    let folder = tempfile::tempdir()?;
    let had_daemon = docker::answers();
    let daemon = Docker::ready(folder.path(), Progress::start())?;
    let (image, _) = tools::node_image()?;
    drop(daemon);
    let host = Host {
        folder: folder.path(),
        image: &image,
        had_daemon,
    };
    Ok(chosen.in_turn(TESTS, |(_, test)| test(&host)))
}

#[derive(Clone, Copy)]
struct Host<'a> {
    folder: &'a Path,
    image: &'a str,
    /// If not, each runner starts a Docker daemon, which must end too.
    had_daemon: bool,
}

/// A runner of the suite `kubernetes`.
struct Run<'a> {
    host: Host<'a>,
    runner: Process,
    cluster: String,
}

impl<'a> Run<'a> {
    fn start(host: Host<'a>) -> anyhow::Result<Self> {
        let mut command = Command::new("env");
        // A shell's background jobs inherit a SIGINT that is ignored.
        command.arg("--default-signal=INT");
        command.arg(std::env::current_exe()?);
        command.args(["run", "kubernetes", "--only", "[readme]"]);
        command.env("E2E_NODE_IMAGE", host.image);
        // A runner that is interrupted does not delete its temporary folder.
        command.env("TMPDIR", host.folder);
        for variable in ["E2E_KEEP", "E2E_KIND", "E2E_KUBECONFIG"] {
            command.env_remove(variable);
        }
        command.process_group(0);
        let runner = Process::start("the runner", command, &host.folder.join("runner.log"))?;
        Ok(Self {
            host,
            cluster: name_in_run(runner.pid()),
            runner,
        })
    }

    fn inventory(&self) -> Inventory<'_> {
        Inventory {
            cluster: &self.cluster,
            image: self.host.image,
        }
    }

    fn await_progress(&mut self, words: &str) -> anyhow::Result<()> {
        until(START, words, || {
            let has_ended = self.runner.status()?.is_some();
            let log = std::fs::read_to_string(self.runner.log())?;
            ensure!(log.contains(words) || !has_ended, "the runner ended: {log}");
            Ok(log.contains(words))
        })
    }

    /// As a terminal does.
    fn signal_group(&self, signal: Signal) -> anyhow::Result<()> {
        let group = Pid::from_raw(i32::try_from(self.runner.pid())?);
        Ok(kill_process_group(group.context("no process id")?, signal)?)
    }

    fn ensure_nothing_is_left(mut self) -> Found {
        until(CLEAN_UP, "the runner ends", || {
            Ok(self.runner.status()?.is_some())
        })?;
        if !self.host.had_daemon {
            until(CLEAN_UP, "the runner's Docker daemon ends", || {
                Ok(!Path::new("/var/run/docker.pid").exists())
            })?;
        }
        ensure!(docker::answers() == self.host.had_daemon);
        let _daemon = Docker::ready(self.host.folder, Progress::start())?;
        let mut left = Vec::new();
        until(CLEAN_UP, "nothing is left", || {
            left = self.inventory().list()?;
            Ok(left.is_empty())
        })
        .with_context(|| format!("{left:?}"))?;
        Ok(String::new())
    }
}

fn signalled_at_start(host: &Host<'_>, signal: Signal) -> Found {
    let mut run = Run::start(*host)?;
    run.await_progress("starting a control plane")?;
    // The fixture is then creating the second node.
    until(START, "the first node runs", || {
        Ok(run.inventory().running_nodes()? > 0)
    })?;
    run.signal_group(signal)?;
    run.ensure_nothing_is_left()
}

fn interrupted_in_test(host: &Host<'_>) -> Found {
    let mut run = Run::start(*host)?;
    run.await_progress("begins  [helm-install]")?;
    // An inventory that found nothing would pass every test here.
    let all = run.inventory().list()?;
    let count = |kind| all.iter().filter(|it| it.starts_with(kind)).count();
    let counts = ["container", "volume", "network"].map(count);
    ensure!(counts == [NODES, NODES, 1] && count("rule") > 0, "{all:?}");
    docker(&["pause", &format!("{}-1", run.cluster)])?;
    run.signal_group(Signal::INT)?;
    run.ensure_nothing_is_left()
}

fn failed_start(host: &Host<'_>) -> Found {
    let _daemon = Docker::ready(host.folder, Progress::start())?;
    let image = format!("rocketmq-e2e-broken-node:{}", std::process::id());
    let mut build = Command::new("docker");
    build.args(["build", "--quiet", "--network=none", "--tag", &image, "-"]);
    // The node's first script then finds no command.
    let dockerfile = format!("FROM {}\nENV PATH=/nowhere\n", host.image);
    command::output(build, Some(&dockerfile))?;
    let found = Run::start(Host {
        image: &image,
        had_daemon: true,
        ..*host
    })
    .and_then(|mut run| {
        run.await_progress(&format!("{}-0 stopped", run.cluster))?;
        run.ensure_nothing_is_left()
    });
    docker(&["rmi", &image])?;
    found
}
