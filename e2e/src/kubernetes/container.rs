//! The container of a pod as its node has it: what can be done to it without an API server.
//!
//! **Invariant:** only on nodes that are containers of this computer, and only to the process that was found.

use super::cluster::KubeCluster;
use super::docker::docker;
use anyhow::Context as _;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

/// containerd wants a name for each program that is started in a container.
static NEXT: AtomicU32 = AtomicU32::new(0);

/// The first container of a pod.
#[derive(Clone, Debug)]
pub(super) struct Container {
    node: String,
    id: String,
    pid: String,
    /// The address of its pod.
    pub(super) address: String,
}

impl Container {
    /// The one that runs now.
    pub(super) fn of(kube: &KubeCluster, namespace: &str, pod: &str) -> anyhow::Result<Self> {
        let object = kube.get(namespace, "pod", pod)?;
        let object = object.with_context(|| format!("pod {pod} is not there"))?;
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let node = text(&object["spec"]["nodeName"]).context("it has no node")?;
        let address = text(&object["status"]["podIP"]).context("it has no address")?;
        let url = text(&object["status"]["containerStatuses"][0]["containerID"]);
        let url = url.context("it has no container")?;
        let id = url.rsplit('/').next().unwrap_or_default().to_owned();
        let tasks = docker(&["exec", &node, "ctr", "-n", "k8s.io", "task", "ls"])?;
        let task = tasks.lines().find(|line| line.starts_with(&id));
        let pid = task.and_then(|line| line.split_whitespace().nth(1));
        let pid = pid.context("its container has no process")?.to_owned();
        Ok(Self {
            node,
            id,
            pid,
            address,
        })
    }

    /// SIGKILL. A pod that is deleted, even by force, hears SIGTERM first.
    pub(super) fn kill(&self) -> anyhow::Result<()> {
        self.signal("SIGKILL")
    }

    /// Sends the signal of this name to its process.
    pub(super) fn signal(&self, name: &str) -> anyhow::Result<()> {
        self.task(&["kill", "--signal", name, &self.id]).map(drop)
    }

    /// Writes a line to its process's standard error.
    pub(super) fn write_to_log(&self, line: &str) -> anyhow::Result<()> {
        let script = format!(r#"echo "$0" >>/proc/{}/fd/2"#, self.pid);
        docker(&["exec", &self.node, "sh", "-c", &script, line]).map(drop)
    }

    /// Whether its process has ended, which may be long after its pod was deleted by force.
    pub(super) fn has_ended(&self) -> anyhow::Result<bool> {
        let tasks = self.task(&["ls"])?;
        let task = tasks.lines().find(|line| line.starts_with(&self.id));
        Ok(task.is_none_or(|line| line.contains("STOPPED")))
    }

    /// The most that its process has had resident so far, in MiB.
    pub(super) fn peak_mib(&self) -> anyhow::Result<u64> {
        let file = format!("/proc/{}/status", self.pid);
        let status = docker(&["exec", &self.node, "cat", &file])?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kib = line.and_then(|line| line.split_whitespace().next());
        Ok(kib.context("no VmHWM")?.parse::<u64>()? / 1024)
    }

    /// The names of its process's threads.
    pub(super) fn thread_names(&self) -> anyhow::Result<BTreeSet<String>> {
        // A thread can end between the listing and the read.
        let line = format!("cd /proc/{}/task && (cat */comm || true)", self.pid);
        let names = docker(&["exec", &self.node, "sh", "-c", &line])?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// A program of its image, which must succeed.
    pub(super) fn exec(&self, words: &[&str]) -> anyhow::Result<String> {
        let name = format!("e2e-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        self.task(&[&["exec", "--exec-id", &name, &self.id], words].concat())
    }

    /// A program of its node, in the pod's network.
    pub(super) fn in_network(&self, words: &[&str]) -> anyhow::Result<String> {
        docker(
            &[
                &["exec", &self.node, "nsenter", "-n", "-t", &self.pid],
                words,
            ]
            .concat(),
        )
    }

    /// A line for its node's shell, in a folder of the container.
    pub(super) fn in_folder(&self, folder: &str, line: &str) -> anyhow::Result<String> {
        let line = format!("cd /proc/{}/root{folder} && {line}", self.pid);
        docker(&["exec", &self.node, "sh", "-c", &line])
    }

    fn task(&self, words: &[&str]) -> anyhow::Result<String> {
        docker(&[&["exec", &self.node, "ctr", "-n", "k8s.io", "task"], words].concat())
    }
}
