//! Starting the client suites of other languages against a cluster.
//!
//! **Invariant:** the exit code of the tool alone decides nothing: its report of single tests does;
//! a failing tool whose report shows no failure is an error.

use super::{Case, Outcome, go, junit};
use crate::access::ROOT;
use crate::cluster::{program, project_root};
use crate::control::Control;
use crate::java::SHORT_LIVED;
use crate::maven;
use crate::target::{Against, Target};
use anyhow::Context as _;
use std::fs::File;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};

const JAVA: &str = "e2e/clients/java";
const JAVA_GRPC: &str = "e2e/clients/java-grpc";

/// Runs classes of the Java project.
pub(super) fn java(
    against: Against,
    tests: &str,
    jvm: &[&str],
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    java_project(JAVA, Target::start(against)?, tests, jvm, log)
}

/// Runs classes of the project with the Java client of gRPC, which has its own dependencies.
pub(super) fn java_grpc(
    against: Against,
    only: Option<&str>,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    java_grpc_on(Target::start(against)?, only.unwrap_or("*Test"), log)
}

/// The same on servers that the caller has started.
pub(super) fn java_grpc_on(target: Target, tests: &str, log: &Path) -> anyhow::Result<Vec<Case>> {
    java_project(JAVA_GRPC, target, tests, &[], log)
}

fn java_project(
    project: &str,
    target: Target,
    tests: &str,
    jvm: &[&str],
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    let mut classpath = maven::classpath(&project_root().join(project), &[])?;
    if project == JAVA {
        // The project's own jars are those of the reference servers. A NameServer's include the client and mqadmin.
        classpath = format!(
            "{}:{classpath}",
            crate::java::Release::V5_5_1.classpath("namesrv")?
        );
    }
    // The report, and the clients' logs and local offsets: of this run alone.
    let home = log.with_extension("home");
    if home.exists() {
        std::fs::remove_dir_all(&home).context("cannot remove what an earlier run left")?;
    }
    let mut command = Command::new("java");
    command
        .args(SHORT_LIVED)
        .args(["-ea", "-Drocketmq.client.rebalance.waitInterval=2000"])
        .args(jvm)
        .arg(format!("-Duser.home={}", home.display()))
        .args(["-cp", &classpath])
        .args(junit::arguments(tests, &home))
        // For `rocketmq admin`. Servers without access control ignore them.
        .env("ROCKETMQ_ACCESS_KEY", ROOT.user)
        .env("ROCKETMQ_SECRET_KEY", ROOT.password);
    let status = run(target, command, log, None)?;
    let cases = junit::read(&home)?;
    check(status, &cases, log)?;
    Ok(cases)
}

/// Runs the tests with the Go client.
pub(super) fn go(against: Against, only: Option<&str>, log: &Path) -> anyhow::Result<Vec<Case>> {
    go_module("e2e/clients/go", against, only, log)
}

/// Runs the tests with the Go client of gRPC, a module with its own dependencies.
pub(super) fn go_grpc(
    against: Against,
    only: Option<&str>,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    go_module("e2e/clients/go-grpc", against, only, log)
}

fn go_module(
    module: &str,
    against: Against,
    only: Option<&str>,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    let events = log.with_extension("json");
    let mut command = Command::new("go");
    // Tests that say they may run beside others mostly wait: more of them than there are processors.
    command
        .args(["test", "-count=1", "-timeout=20m", "-parallel=16", "-json"])
        .args(["-vet=off", "-run", only.unwrap_or("."), "./..."])
        .current_dir(project_root().join(module));
    let output = File::create(&events).context("cannot write the events of go test")?;
    let status = run(Target::start(against)?, command, log, Some(output))?;
    let text = std::fs::read_to_string(&events)?;
    let cases = go::read(&text);
    check(status, &cases, &events)?;
    Ok(cases)
}

/// Runs the script with the Python client; its lines are those of `go test -json`.
pub(super) fn python_grpc(
    against: Against,
    only: Option<&str>,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    let mut command = python_command("gateway.py")?;
    command.args(only);
    script(against, command, log)
}

/// Installs the Python client, and returns the command that runs a file with it.
pub(super) fn python_command(file: &str) -> anyhow::Result<Command> {
    let project = project_root().join("e2e/clients/python");
    let venv = project.join("target/venv");
    let python = venv.join("bin/python");
    if !python.is_file() {
        let mut make = Command::new("python3");
        make.args(["-m", "venv"]).arg(&venv);
        done(
            make,
            "python3 -m venv (Debian: apt-get install python3-venv)",
        )?;
    }
    let mut install = Command::new(&python);
    install
        .args(["-m", "pip", "install", "-q", "--disable-pip-version-check"])
        .args(["-r", "requirements.txt"])
        .current_dir(&project);
    done(install, "pip install")?;
    let mut command = Command::new(&python);
    command.arg(file).current_dir(&project);
    Ok(command)
}

/// Runs the script with the Node client, as [`python_grpc`].
pub(super) fn node_grpc(
    against: Against,
    only: Option<&str>,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    let mut command = node_command("gateway.js")?;
    command.args(only);
    script(against, command, log)
}

/// Installs the Node client, and returns the command that runs a file with it.
pub(super) fn node_command(file: &str) -> anyhow::Result<Command> {
    let project = project_root().join("e2e/clients/node-grpc");
    let mut install = Command::new("npm");
    install
        .args(["install", "--silent", "--ignore-scripts"])
        .current_dir(&project);
    done(install, "npm install")?;
    let mut command = Command::new("node");
    command.arg(file).current_dir(&project);
    Ok(command)
}

/// Builds and runs the program with the Rust client, as [`python_grpc`]. It is a workspace of its own:
/// the client has older versions of the product's dependencies.
pub(super) fn rust_grpc(
    against: Against,
    only: Option<&str>,
    log: &Path,
) -> anyhow::Result<Vec<Case>> {
    let mut command = rust_command("rmq-e2e-rust-grpc")?;
    command.args(only);
    script(against, command, log)
}

/// Builds a binary with the Rust client, and returns the command that runs it.
pub(super) fn rust_command(binary: &str) -> anyhow::Result<Command> {
    let project = project_root().join("e2e/clients/rust-grpc");
    let mut build = Command::new("cargo");
    build
        .args(["build", "--quiet", "--locked", "--target-dir", "target"])
        .args(["--bin", binary])
        .current_dir(&project);
    done(build, "cargo build of the Rust client's program")?;
    let mut command = Command::new(project.join("target/debug").join(binary));
    command.current_dir(&project);
    Ok(command)
}

/// Runs a program that says how its tests ended as `go test -json` does.
fn script(against: Against, command: Command, log: &Path) -> anyhow::Result<Vec<Case>> {
    let events = log.with_extension("json");
    let output = File::create(&events).context("cannot write the events of the tests")?;
    let status = run(Target::start(against)?, command, log, Some(output))?;
    let cases = go::read(&std::fs::read_to_string(&events)?);
    check(status, &cases, log)?;
    Ok(cases)
}

pub(super) fn done(mut command: Command, what: &str) -> anyhow::Result<()> {
    let status = command.stdin(Stdio::null()).status();
    let status = status.with_context(|| format!("cannot start {what}"))?;
    anyhow::ensure!(status.success(), "{what} ended with {status}");
    Ok(())
}

/// Runs the tool with the addresses of a cluster, and stops the cluster. What the tool says goes to
/// `log`, its standard output to `events` if there are some.
fn run(
    target: Target,
    mut command: Command,
    log: &Path,
    events: Option<File>,
) -> anyhow::Result<ExitStatus> {
    // The suite's folder is not ours: a path must hold there as well.
    if let Some(program) = program().ok().and_then(|path| path.canonicalize().ok()) {
        command.env("ROCKETMQ_BIN", program);
    }
    let environment = target.environment();
    let target = Arc::new(Mutex::new(Some(target)));
    let control = Control::serve(Arc::clone(&target))?;
    let errors = File::create(log).with_context(|| format!("cannot write {}", log.display()))?;
    let stdout = events.map_or_else(|| errors.try_clone(), Ok)?;
    let status = command
        .envs(environment)
        .envs(control.environment()?)
        .stdin(Stdio::null())
        .stdout(stdout)
        .stderr(errors)
        .status()
        .with_context(|| format!("cannot start {}", command.get_program().display()))?;
    // Taken out of the control thread's hands, so that the server is stopped here.
    let target = target.lock().ok().and_then(|mut target| target.take());
    if let Some(target) = target.filter(|_| !status.success()) {
        eprintln!("the server's log ends with: {}", target.log_tail());
    }
    Ok(status)
}

pub(super) fn check(status: ExitStatus, cases: &[Case], log: &Path) -> anyhow::Result<()> {
    let failed = cases.iter().any(|case| case.outcome == Outcome::Failed);
    anyhow::ensure!(
        status.success() || failed,
        "the tool ended with {status} and reports no failed test: {}",
        crate::process::tail(log, 40)
    );
    Ok(())
}
