//! A producer and a consumer of a system's official client, in one process of `e2e/peers`.
//!
//! **Invariant:** it stays up between runs, so that it is as warm as its servers. A run in which an acknowledged
//! message was not consumed is an error.

use super::servers::{START, STEADY_JVM};
use super::{Clients, Deployment, Setup, System, nats};
use crate::generator::Report;
use crate::options::Options;
use rmq_e2e::access::{APPLICATION, ROOT};
use rmq_e2e::cluster::project_root;
use rmq_e2e::maven;
use rmq_e2e::process::Process;
use std::io::{PipeWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

pub(crate) struct Client {
    process: Process,
    input: PipeWriter,
}

impl Client {
    pub(super) fn start(
        deployment: &Deployment,
        setup: &Setup,
        options: &Options,
    ) -> anyhow::Result<Self> {
        let Deployment {
            servers, endpoints, ..
        } = deployment;
        let is_grpc = setup.clients == Some(Clients::Grpc);
        let mut command = match deployment.system {
            System::Nats => Command::new(nats::binaries()?.join("production")),
            System::Kafka => java("kafka", servers.folder())?,
            _ if is_grpc => java("grpc", servers.folder())?,
            _ => java("rocketmq", servers.folder())?,
        };
        let linger = match setup.clients {
            Some(Clients::Batching) => options.linger,
            _ => Duration::ZERO,
        };
        command
            .env(
                "LOAD_SERVERS",
                if is_grpc {
                    &endpoints.proxy
                } else {
                    &endpoints.bootstrap
                },
            )
            .env("LOAD_SECURED", setup.is_secured.to_string())
            .env("LOAD_CA", servers.file("ca.crt"))
            .env("LOAD_USER", APPLICATION.user)
            .env("LOAD_PASSWORD", APPLICATION.password)
            .env("LOAD_ROOT_USER", ROOT.user)
            .env("LOAD_ROOT_PASSWORD", ROOT.password)
            .env("LOAD_LINGER_MS", linger.as_millis().to_string());
        let (reader, input) = std::io::pipe()?;
        let log = servers.folder().join("client.err");
        let mut process =
            Process::start_with_input("the client", command, &log, reader.into())?.disposable();
        process.wait_for_line(START, "ready line", |line| (line == "ready").then_some(()))?;
        Ok(Self { process, input })
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Sends so many messages a second, or else as many as it can, and waits until it has consumed them.
    pub(crate) fn run(&mut self, rate: Option<u32>, time: Duration) -> anyhow::Result<Report> {
        writeln!(self.input, "{} {}", time.as_millis(), rate.unwrap_or(0))?;
        let parse = |line: &str| serde_json::from_str::<Report>(line).ok();
        let report = self
            .process
            .wait_for_line(2 * time + START, "report", parse)?;
        anyhow::ensure!(
            report.unconsumed == 0,
            "{} acknowledged messages were not consumed; the client's log: {}",
            report.unconsumed,
            self.process.log_tail()
        );
        if report.failures() > 0.0 {
            eprintln!(
                "sends failed; the client's log: {}",
                self.process.log_tail()
            );
        }
        Ok(report)
    }
}

/// The Java clients, in a JVM with short and rare pauses.
fn java(kind: &str, home: &Path) -> anyhow::Result<Command> {
    let classpath = maven::classpath(&project_root().join("e2e/peers/load"), &[])?;
    let mut command = Command::new("java");
    command
        .args(["-Xms1g", "-Xmx1g", "-Xmn768m", "-XX:+UseParallelGC"])
        .args(STEADY_JVM)
        .arg(format!("-Duser.home={}", home.display()))
        .args(["-cp", &classpath, "rmq.e2e.load.ProductionLoad", kind]);
    Ok(command)
}
