//! A cluster of our own: one control plane and two workers as containers of the node image.
//!
//! **Invariant:** nothing of a node leaves the computer: the host drops what comes from the nodes'
//! bridge and would go anywhere else. Containers, network and that rule go with the owner, and what
//! a run that was killed left behind goes with the next one. A kept cluster goes with the next run that
//! does not keep its own.

use super::command::Progress;
use super::docker::docker;
use super::tools;
use anyhow::Context as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

const WORKERS: usize = 2;
const START: Duration = Duration::from_mins(10);
const LABEL: &str = "rocketmq-e2e";
/// Name of a cluster that is kept between runs.
const KEPT: &str = "rmq-e2e";
/// Its label, where others have the process that started them.
const KEPT_BY_NOBODY: &str = "kept";

/// A running cluster.
#[derive(Debug)]
pub(super) struct OwnCluster {
    name: String,
    image: String,
    keep: bool,
}

impl OwnCluster {
    /// Starts one, or finds the one that an earlier run kept.
    pub(super) fn up(image: &str, keep: bool, progress: Progress) -> anyhow::Result<Self> {
        remove_leftovers(keep)?;
        let name = if keep {
            KEPT.to_owned()
        } else {
            format!("rmq-e2e-{}", std::process::id())
        };
        let cluster = Self {
            name,
            image: image.to_owned(),
            keep,
        };
        if keep && cluster.runs()? {
            progress.say("the cluster of an earlier run is still there");
            return Ok(cluster);
        }
        progress.say("starting a control plane and two workers");
        cluster.remove()?;
        cluster.make_network()?;
        for number in 0..=WORKERS {
            let started = cluster.start_node(number);
            started.with_context(|| format!("cannot start node {}", cluster.node(number)))?;
        }
        // Everything waits for the API server: twice a worker's part of busy cores.
        docker(&["update", "--cpu-shares", "2048", &cluster.node(0)])?;
        for number in 0..=WORKERS {
            cluster.await_node(number)?;
        }
        progress.say("every node is Ready");
        if keep {
            let look =
                format!("docker exec {KEPT}-0 kubectl --kubeconfig /etc/kubernetes/admin.conf");
            progress.say(&format!("it stays after this run: {look} get pods -A"));
        }
        Ok(cluster)
    }

    /// Names of its nodes, the control plane first.
    pub(super) fn nodes(&self) -> Vec<String> {
        (0..=WORKERS).map(|number| self.node(number)).collect()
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

    fn node(&self, number: usize) -> String {
        format!("{}-{number}", self.name)
    }

    fn runs(&self) -> anyhow::Result<bool> {
        let filter = format!("label={LABEL}={}", self.label());
        let image = format!("ancestor={}", self.image);
        let words = ["ps", "-q", "--filter", &filter, "--filter", &image];
        Ok(docker(&words)?.lines().count() == WORKERS + 1)
    }

    /// Whom it belongs to: the process that started it, or nobody.
    fn label(&self) -> String {
        if self.keep {
            KEPT_BY_NOBODY.to_owned()
        } else {
            std::process::id().to_string()
        }
    }

    fn make_network(&self) -> anyhow::Result<()> {
        let label = format!("{LABEL}={}", self.label());
        let bridge = format!("com.docker.network.bridge.name={}", self.name);
        docker(&[
            "network", "create", "--label", &label, "-o", &bridge, &self.name,
        ])?;
        self.rule("-I")
    }

    /// Fails unless the rule that keeps packets on the host is in place.
    pub(super) fn check_isolation(&self) -> anyhow::Result<()> {
        self.rule("-C")
            .context("the rule that keeps packets on the host is missing")
    }

    /// Adds or takes away the rule that keeps packets on the computer.
    fn rule(&self, verb: &str) -> anyhow::Result<()> {
        let name = &self.name;
        self.iptables(&[verb, "FORWARD", "-i", name, "!", "-o", name, "-j", "DROP"])
            .map(|_| ())
    }

    /// The node's iptables on the host's network.
    fn iptables(&self, words: &[&str]) -> anyhow::Result<String> {
        let mut all = vec!["run", "--rm", "--privileged", "--network", "host"];
        // Else docker would copy what the image has there into a volume.
        all.extend(["--tmpfs", "/var"]);
        all.extend(["--entrypoint", "/usr/sbin/iptables", &self.image, "-w"]);
        all.extend(words);
        docker(&all)
    }

    fn start_node(&self, number: usize) -> anyhow::Result<()> {
        let name = self.node(number);
        let role = if number == 0 {
            "control-plane"
        } else {
            "worker"
        };
        let family = if is_ipv6() { "ipv6" } else { "ipv4" };
        let label = format!("{LABEL}={}", self.label());
        let variables = [
            format!("CLUSTER_ROLE={role}"),
            format!("CLUSTER_IP_FAMILY={family}"),
            format!("CLUSTER_SERVER={}", self.node(0)),
        ];
        let mut create = vec!["create", "--name", &name, "--hostname", &name];
        create.extend(["--network", &self.name, "--label", &label]);
        create.extend(["--privileged", "--cgroupns", "private"]);
        create.extend(["--mount", "type=tmpfs,target=/run"]);
        create.extend(["--mount", "type=tmpfs,target=/tmp"]);
        // The volume has no name, so it goes with the container. Containerd cannot work on an overlay.
        create.extend(["--mount", "type=volume,target=/var"]);
        create.extend(variables.iter().flat_map(|it| ["--env", it]));
        create.extend(["--entrypoint", "/bin/sh", &self.image, "/kind/node-start"]);
        docker(&create)?;
        let folder = tools::workspace().join("e2e/kubernetes-node");
        // With the dot, Docker copies the folder's files and not the folder.
        for source in ["start/.", "image/Corefile"] {
            let source = format!("{}/{source}", folder.display());
            docker(&["cp", &source, &format!("{name}:/kind/")])?;
        }
        docker(&["start", &name]).map(drop)
    }

    fn await_node(&self, number: usize) -> anyhow::Result<()> {
        let name = self.node(number);
        let what = format!("node {name} is Ready");
        let ready = crate::poll::until_every(Duration::from_secs(2), START, &what, || {
            let log = docker(&["logs", "--tail", "50", &name])?;
            anyhow::ensure!(
                docker(&["inspect", "-f", "{{.State.Running}}", &name])? == "true",
                "{name} stopped"
            );
            Ok(log
                .lines()
                .any(|line| line.starts_with("cluster-up: ready")))
        });
        ready.with_context(|| {
            let log = docker(&["logs", "--tail", "60", &name]);
            format!("its log ends with:\n{}", log.unwrap_or_default())
        })
    }

    fn remove(&self) -> anyhow::Result<()> {
        remove_containers(&format!("label={LABEL}={}", self.label()))?;
        if docker(&["network", "inspect", &self.name]).is_ok() {
            // It may be gone, when the run before was stopped in between.
            let _ = self.rule("-D");
            docker(&["network", "rm", &self.name])?;
        }
        Ok(())
    }
}

impl Drop for OwnCluster {
    fn drop(&mut self) {
        if !self.keep
            && let Err(error) = self.remove()
        {
            eprintln!("{error:#}");
        }
    }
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

fn remove_containers(filter: &str) -> anyhow::Result<()> {
    let ids = docker(&["ps", "-aq", "--filter", filter])?;
    if ids.is_empty() {
        return Ok(());
    }
    let mut words = vec!["rm", "-f", "-v"];
    words.extend(ids.lines());
    docker(&words).map(|_| ())
}

/// Removes what runs that are gone left behind; a kept cluster only when nobody wants to keep one.
fn remove_leftovers(keep: bool) -> anyhow::Result<()> {
    let format = format!("{{{{.Label \"{LABEL}\"}}}}");
    let filter = format!("label={LABEL}");
    let owners = docker(&["ps", "-a", "--filter", &filter, "--format", &format])?;
    let networks = docker(&["network", "ls", "--filter", &filter, "--format", &format])?;
    for owner in owners.lines().chain(networks.lines()) {
        let gone = owner.parse::<u32>().is_ok_and(|pid| {
            pid != std::process::id() && !Path::new(&format!("/proc/{pid}")).exists()
        });
        if gone || (!keep && owner == KEPT_BY_NOBODY) {
            let filter = format!("label={LABEL}={owner}");
            remove_containers(&filter)?;
            for network in docker(&["network", "ls", "-q", "--filter", &filter])?.lines() {
                docker(&["network", "rm", network])?;
            }
        }
    }
    Ok(())
}
