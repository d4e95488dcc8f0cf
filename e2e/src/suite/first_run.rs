//! What a new user runs first: the release archive, `up` as on macOS, and the client examples of `docs/develop/clients.md`.
//!
//! **Invariant:** the examples run from their own files, with nothing but addresses in their environment.
//! Each one gets a new cluster, so it cannot depend on what another one created.

use super::{Case, Chosen};
use crate::cluster::{Cluster, manifest, program, project_root};
use crate::java::SHORT_LIVED;
use crate::maven;
use crate::poll::until_done;
use crate::process::{End, Process, output};
use crate::report::ClusterReport;
use anyhow::Context as _;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);
/// Messages that each example producer sends.
const MESSAGES: usize = 3;
const BODY: &str = "good morning";
const CREATE: &[&str] = &["topic", "create", "hello"];
const SEND: &[&str] = &["send", "hello", BODY];

/// A test, which gets an empty directory.
type Test = fn(&Path) -> anyhow::Result<()>;

pub(super) const TESTS: [(&str, Test); 8] = [
    (
        "the binary of the release archive runs a cluster outside the checkout",
        release_archive,
    ),
    ("the Python example receives what it sends", |scratch| {
        example(scratch, || python(scratch))
    }),
    (
        "the Python example of lite topics receives the sessions that it follows, in order",
        |scratch| despite_timeouts(|| lite_topics(scratch)),
    ),
    ("the Java gRPC example receives what it sends", |scratch| {
        example(scratch, || java("java-grpc", scratch))
    }),
    (
        "the Java remoting example receives what it sends",
        |scratch| example(scratch, || java("java-remoting", scratch)),
    ),
    (
        "with the fallbacks for macOS a replicated cluster keeps a message across a restart",
        portable_cluster,
    ),
    ("the Go example receives what it sends", |scratch| {
        example(scratch, || go(scratch))
    }),
    (
        "scripts of the last release give the same JSON and exit status",
        super::scripts::of_the_last_release,
    ),
];

pub(super) fn run(chosen: &Chosen) -> Vec<Case> {
    chosen.side_by_side(&TESTS, |(_, test)| {
        let scratch = tempfile::tempdir().context("cannot create a temporary directory")?;
        test(scratch.path()).map(|()| String::new())
    })
}

fn release_archive(scratch: &Path) -> anyhow::Result<()> {
    let unpacked = pack_and_unpack(scratch)?;
    for file in [
        "LICENSE",
        "README.md",
        "examples/quickstart.yaml",
        "examples/clients/go/go.mod",
        "completions/rocketmq.bash",
    ] {
        let size = unpacked.join(file).metadata().map_or(0, |file| file.len());
        anyhow::ensure!(size > 0, "{file} is missing from the archive, or empty");
    }
    let installed = |name: &str| {
        let mut command = Command::new(unpacked.join(name));
        command.env_clear().current_dir(scratch);
        command
    };
    let help = output(installed("kubectl-rmq").arg("--help"))?;
    anyhow::ensure!(help.contains("uncordon"), "not the plugin's help: {help}");

    let rocketmq = || installed("rocketmq");
    with_cluster(&rocketmq, &[], scratch, &[CREATE, SEND])
}

fn portable_cluster(scratch: &Path) -> anyhow::Result<()> {
    let program = program()?.canonicalize()?;
    let rocketmq = || {
        let mut command = Command::new(&program);
        command
            .env("ROCKETMQ_TEST_PORTABLE", "1")
            .current_dir(scratch);
        command
    };
    let manifest = project_root().join("examples/ha.yaml");
    with_cluster(&rocketmq, &[&manifest], scratch, &[CREATE, SEND])?;
    with_cluster(&rocketmq, &[&manifest], scratch, &[])
}

/// Runs `rocketmq up` and the `admin` commands, checks that the message of [`SEND`] is there, and stops.
fn with_cluster(
    rocketmq: &dyn Fn() -> Command,
    manifest: &[&Path],
    scratch: &Path,
    commands: &[&[&str]],
) -> anyhow::Result<()> {
    let mut up = rocketmq();
    up.args(["up", "--ports", "free", "-o", "json"])
        .args(manifest);
    let mut up = Process::start("rocketmq up", up, &scratch.join("up.log"))?;
    let report: ClusterReport =
        up.wait_for_line(LIMIT, "report", |line| serde_json::from_str(line).ok())?;
    let name_server = &report
        .name_servers
        .first()
        .context("no NameServer")?
        .address;
    let admin = |words: &[&str]| output(rocketmq().args(["admin", "-n", name_server]).args(words));
    for words in commands {
        admin(words)?;
    }
    until_done(LIMIT, "the message can be read", || {
        let read = admin(&["consume", "hello", "--from", "first", "--no-follow"])?;
        anyhow::ensure!(read.contains(BODY), "the topic holds only: {read}");
        Ok(())
    })?;
    up.end(End::Orderly)
}

/// Packs the binary under test, verifies and unpacks the archive as a user does, and returns its directory.
fn pack_and_unpack(scratch: &Path) -> anyhow::Result<PathBuf> {
    // Most of a debug binary is symbols, which are slow to compress.
    let stripped = scratch.join("stripped");
    output(
        Command::new("strip")
            .arg("-o")
            .arg(&stripped)
            .arg(program()?),
    )?;
    let mut dist = Command::new(std::env::current_exe()?.with_file_name("xtask"));
    dist.args(["dist", "--program"]).arg(&stripped);
    let archive = output(dist.arg("--out").arg(scratch))?;
    let archive = archive.trim();
    let checksum = format!("{archive}.sha256");
    output(
        Command::new("sha256sum")
            .args(["-c", &checksum])
            .current_dir(scratch),
    )?;
    output(
        Command::new("tar")
            .args(["-xzf", archive])
            .current_dir(scratch),
    )?;
    Ok(archive.trim_end_matches(".tar.gz").into())
}

/// The two commands of an example that has been built.
pub(super) struct Example {
    pub(super) producer: Command,
    pub(super) consumer: Command,
}

fn project(name: &str) -> PathBuf {
    project_root().join("examples/clients").join(name)
}

pub(super) fn java(name: &str, scratch: &Path) -> anyhow::Result<Example> {
    let project = project(name);
    // Called for its build only: the class path below is the documented one.
    maven::classpath(&project, &[])?;
    let [producer, consumer] = ["example.OrderProducer", "example.OrderConsumer"].map(|class| {
        let mut command = Command::new("java");
        command
            .args(SHORT_LIVED)
            .arg(format!("-Duser.home={}", scratch.display()))
            .args(["-cp", "target/classes:target/dependency/*", class])
            .current_dir(&project);
        command
    });
    Ok(Example { producer, consumer })
}

pub(super) fn go(scratch: &Path) -> anyhow::Result<Example> {
    // `go run` would not pass a signal on to the consumer.
    let mut build = Command::new("go");
    build.args(["build", "-buildvcs=false", "-o"]).arg(scratch);
    output(build.arg("./...").current_dir(project("go")))?;
    let [producer, consumer] =
        ["producer", "consumer"].map(|name| Command::new(scratch.join(name)));
    Ok(Example { producer, consumer })
}

fn python(scratch: &Path) -> anyhow::Result<Example> {
    Ok(Example {
        producer: python_script("producer.py", scratch)?,
        consumer: python_script("consumer.py", scratch)?,
    })
}

fn python_script(script: &str, scratch: &Path) -> anyhow::Result<Command> {
    // Two tests share the virtual environment.
    static INSTALLATION: Mutex<()> = Mutex::new(());
    let _turn = INSTALLATION.lock();
    let project = project("python");
    let venv = project.join(".venv");
    if !venv.join("bin/pip").is_file() {
        output(Command::new("python3").args(["-m", "venv"]).arg(&venv))?;
    }
    let mut install = Command::new(venv.join("bin/pip"));
    install.args(["install", "--no-compile", "--disable-pip-version-check"]);
    output(install.arg("-r").arg(project.join("requirements.txt")))?;
    let mut command = Command::new(venv.join("bin/python"));
    // The client writes its log below the home directory.
    command.arg(project.join(script)).env("HOME", scratch);
    Ok(command)
}

/// Runs the example of `docs/develop/lite-topics.md` on its manifest.
fn lite_topics(scratch: &Path) -> anyhow::Result<()> {
    let mut example = python_script("lite_topics.py", scratch)?;
    let cluster = Cluster::builder(manifest::example("lite-topics.yaml")?).start()?;
    let printed = output(example.env("GRPC_ADDR", cluster.gateway()))?;
    for session in ["chat-1", "chat-2"] {
        let prefix = format!("received {session}: ");
        let turns = printed
            .lines()
            .filter_map(|line| line.strip_prefix(&prefix));
        anyhow::ensure!(
            turns.eq(["turn 1", "turn 2", "turn 3"]),
            "{session} is incomplete or out of order: {printed}"
        );
    }
    Ok(())
}

fn example(scratch: &Path, build: impl Fn() -> anyhow::Result<Example>) -> anyhow::Result<()> {
    despite_timeouts(|| exchange(scratch, build()?))
}

/// Tests an example. The clients' default timeout of three seconds includes loading their own code, which
/// can take longer on a busy host. So a client that reports a timeout gets two more attempts.
pub(super) fn despite_timeouts(test: impl Fn() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let timed_out = |error: &anyhow::Error| {
        let text = format!("{error:#}").to_lowercase();
        text.contains("timeout") || text.contains("deadline")
    };
    for _ in 0..2 {
        match test() {
            Err(error) if timed_out(&error) => eprintln!("trying again after: {error:#}"),
            outcome => return outcome,
        }
    }
    test()
}

/// Runs the producer and then the consumer, which must print the same message ids and bodies.
fn exchange(scratch: &Path, mut example: Example) -> anyhow::Result<()> {
    let cluster = Cluster::up()?;
    // A host name, as on Kubernetes.
    let name_servers = cluster.name_servers().replace("127.0.0.1", "localhost");
    let addresses = [
        ("NAMESRV_ADDR", name_servers.as_str()),
        ("GRPC_ADDR", cluster.gateway()),
    ];
    let create = ["admin", "topic", "create", "orders"];
    output(Command::new(program()?).args(create).envs(addresses))?;
    example.producer.envs(addresses);
    example.consumer.envs(addresses);

    let mut producer = Process::start(
        "the producer",
        example.producer,
        &scratch.join("producer.log"),
    )?;
    let sent = messages(&mut producer, "sent ")?;
    let mut consumer = Process::start(
        "the consumer",
        example.consumer,
        &scratch.join("consumer.log"),
    )?
    .disposable();
    let received = messages(&mut consumer, "received ")?;
    anyhow::ensure!(received == sent, "sent {sent:?}, but received {received:?}");
    Ok(())
}

/// The first [`MESSAGES`] different lines that begin with `prefix`, without it.
pub(super) fn messages(client: &mut Process, prefix: &str) -> anyhow::Result<BTreeSet<String>> {
    let what = format!("line \"{prefix}ID: BODY\"");
    let mut messages = BTreeSet::new();
    while messages.len() < MESSAGES {
        let pick = |line: &str| line.strip_prefix(prefix).map(str::to_owned);
        messages.insert(client.wait_for_line(LIMIT, &what, pick)?);
    }
    Ok(messages)
}
