//! A cluster of our own: one control plane and two workers, which the fixture in `e2e/kind` starts and holds.
//!
//! **Invariant:** the fixture removes the cluster when this value is dropped, or when this process ends in any way. A
//! kept cluster goes with the next run that starts another.

use super::command::Progress;
use super::docker::docker;
use super::inventory::Inventory;
use crate::process::{End, Process};
use anyhow::Context as _;
use std::io::{PipeWriter, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The control plane and two workers.
pub(super) const NODES: usize = 3;
const START: Duration = Duration::from_mins(10);
/// Name of a cluster that is kept between runs.
const KEPT: &str = "rmq-e2e";

/// How a cluster is started.
#[derive(Clone, Copy, Debug)]
pub(super) struct Launch<'a> {
    /// The binary of `e2e/kind`.
    pub(super) fixture: &'a Path,
    /// Where the fixture's log goes.
    pub(super) folder: &'a Path,
    pub(super) keep: bool,
    pub(super) progress: Progress,
}

/// A running cluster.
#[derive(Debug)]
pub(super) struct OwnCluster {
    name: String,
    image: String,
    /// None if the cluster is kept.
    fixture: Option<Fixture>,
}

#[derive(Debug)]
struct Fixture {
    process: Process,
    /// The kernel closes it when this process ends, and the fixture then removes the cluster.
    input: PipeWriter,
}

impl OwnCluster {
    /// Starts one, or finds the one that an earlier run kept.
    pub(super) fn up(image: &str, launch: Launch<'_>) -> anyhow::Result<Self> {
        let Launch { keep, progress, .. } = launch;
        let name = if keep {
            KEPT.to_owned()
        } else {
            name_in_run(std::process::id())
        };
        let mut cluster = Self {
            name,
            image: image.to_owned(),
            fixture: None,
        };
        if keep && cluster.inventory().running_nodes()? == NODES {
            progress.say("the cluster of an earlier run is still there");
            return Ok(cluster);
        }
        progress.say("starting a control plane and two workers");
        let mut fixture = cluster.start(launch)?;
        for node in cluster.nodes() {
            await_node(&node)?;
        }
        progress.say("every node is Ready");
        if keep {
            writeln!(fixture.input, "keep")?;
            fixture.await_line("kept")?;
            let kubectl =
                format!("docker exec {KEPT}-0 kubectl --kubeconfig /etc/kubernetes/admin.conf");
            progress.say(&format!("it stays after this run: {kubectl} get pods -A"));
        } else {
            cluster.fixture = Some(fixture);
        }
        Ok(cluster)
    }

    fn start(&self, launch: Launch<'_>) -> anyhow::Result<Fixture> {
        let family = if is_ipv6() { "ipv6" } else { "ipv4" };
        let mut command = Command::new(launch.fixture);
        command.args([&self.name, &self.image, &NODES.to_string(), family]);
        command.args(launch.keep.then_some("kept"));
        // The library knows neither Docker's contexts nor `E2E_KEEP`.
        let endpoint = "--format={{.Endpoints.docker.Host}}";
        if std::env::var_os("DOCKER_HOST").is_none() {
            command.env("DOCKER_HOST", docker(&["context", "inspect", endpoint])?);
        }
        command.env_remove("TESTCONTAINERS_COMMAND");
        // Ctrl-C must not interrupt the docker commands with which it cleans up.
        command.process_group(0);
        let (reader, input) = std::io::pipe()?;
        let log = launch.folder.join("fixture.log");
        let process = Process::start_with_input("the kind fixture", command, &log, reader.into())?;
        let mut fixture = Fixture { process, input };
        fixture.await_line("started")?;
        Ok(fixture)
    }

    /// Has the fixture remove the cluster, and fails if anything of it is left. A kept cluster stays.
    pub(super) fn remove(mut self) -> anyhow::Result<()> {
        let Some(mut fixture) = self.fixture.take() else {
            return Ok(());
        };
        fixture.process.end(End::Orderly)?;
        let left = self.inventory().list()?;
        anyhow::ensure!(
            left.is_empty(),
            "the fixture left {left:?}; its log ends with: {}",
            fixture.process.log_tail()
        );
        Ok(())
    }

    pub(super) fn is_kept(&self) -> bool {
        self.fixture.is_none()
    }

    /// Names of its nodes, the control plane first.
    pub(super) fn nodes(&self) -> Vec<String> {
        (0..NODES).map(|number| self.node(number)).collect()
    }

    /// Writes a kubeconfig into `folder`.
    pub(super) fn kubeconfig(&self, folder: &Path) -> anyhow::Result<PathBuf> {
        let node = self.node(0);
        let text = docker(&["exec", &node, "cat", "/etc/kubernetes/admin.conf"])?;
        let server = format!("server: https://{}:6443", address(&node)?);
        let text: Vec<String> = text
            .lines()
            .map(|line| match line.split_once("server: ") {
                Some((indent, _)) => format!("{indent}{server}"),
                None => line.to_owned(),
            })
            .collect();
        let path = folder.join("kubeconfig");
        std::fs::write(&path, text.join("\n"))?;
        Ok(path)
    }

    /// Copies the control plane's kubectl into `folder`.
    pub(super) fn kubectl(&self, folder: &Path) -> anyhow::Result<PathBuf> {
        let kubectl = folder.join("kubectl");
        let inside = format!("{}:/usr/bin/kubectl", self.node(0));
        docker(&["cp", "-L", &inside, &kubectl.to_string_lossy()])?;
        Ok(kubectl)
    }

    /// Fails unless the rule that keeps packets on the host is in place.
    pub(super) fn check_isolation(&self) -> anyhow::Result<()> {
        let wanted = format!("-A FORWARD -i {0} ! -o {0} -j DROP", self.name);
        let rules = self.inventory().rules()?;
        anyhow::ensure!(
            rules.contains(&wanted),
            "the rule that keeps packets on the host is not among {rules:?}"
        );
        Ok(())
    }

    fn node(&self, number: usize) -> String {
        format!("{}-{number}", self.name)
    }

    fn inventory(&self) -> Inventory<'_> {
        Inventory {
            cluster: &self.name,
            image: &self.image,
        }
    }
}

impl Fixture {
    fn await_line(&mut self, wanted: &str) -> anyhow::Result<()> {
        let what = format!("line `{wanted}`");
        let pick = |line: &str| (line == wanted).then_some(());
        self.process.wait_for_line(START, &what, pick)
    }
}

/// The name of the cluster that the runner with this process id starts.
pub(super) fn name_in_run(pid: u32) -> String {
    format!("rmq-e2e-{pid}")
}

fn await_node(name: &str) -> anyhow::Result<()> {
    let what = format!("node {name} is Ready");
    let ready = crate::poll::until_every(Duration::from_secs(2), START, &what, || {
        let log = docker(&["logs", "--tail", "50", name])?;
        anyhow::ensure!(
            docker(&["inspect", "-f", "{{.State.Running}}", name])? == "true",
            "{name} stopped"
        );
        Ok(log
            .lines()
            .any(|line| line.starts_with("cluster-up: ready")))
    });
    ready.with_context(|| {
        let log = docker(&["logs", "--tail", "60", name]);
        format!("its log ends with:\n{}", log.unwrap_or_default())
    })
}

/// Whether nodes, pods and Services have only IPv6 addresses in Kubernetes.
pub(super) fn is_ipv6() -> bool {
    std::env::var_os("E2E_IP_FAMILY").is_some_and(|family| family == "ipv6")
}

/// The address of a node on its bridge.
pub(super) fn address(node: &str) -> anyhow::Result<String> {
    let format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    docker(&["inspect", "-f", format, node])
}
