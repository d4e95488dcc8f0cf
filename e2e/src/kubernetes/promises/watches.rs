//! An operator with a thousand objects, whose watches break, expire and go silent.
//!
//! **Invariant:** it is a process of this host behind a relay, and has no Lease: losing one would make it list everything
//! again, and hide what a watch has missed.

use super::super::api::path_of;
use super::super::cluster::KubeCluster;
use super::super::namespace::Namespace;
use super::super::relay::{Passage, Relay};
use super::super::rocketmq::CHANGE;
use super::super::{Found, operator};
use super::faults::without_api_server;
use crate::poll::until_every;
use crate::process::Process;
use serde_json::{Value, json};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const OLD: Range<usize> = 0..1000;
/// The manual's 40 s, and time for the reconciles.
const RECOVERY: Duration = Duration::from_mins(1);
/// Between two lists of a thousand objects.
const PAUSE: Duration = Duration::from_secs(1);

pub(super) fn check(kube: &KubeCluster) -> Found {
    kube.own()?;
    let namespace = Namespace::new(kube, "watches")?;
    let topics = Topics {
        kube,
        namespace: namespace.name(),
    };
    operator::without(kube, || through_faults(&topics))
}

fn through_faults(topics: &Topics<'_>) -> Found {
    let folder = tempfile::tempdir()?;
    let relay = Relay::to(topics.kube.api_socket()?)?;
    topics.create(OLD)?;
    let operator = start_operator(&relay, topics.namespace, folder.path())?;
    topics.until_reconciled(CHANGE, "the operator has started")?;
    let at_rest = topics.list("old")?;

    relay.set(Passage::Cut);
    topics.create(1000..1010)?;
    relay.set(Passage::Open);
    let broken = topics.until_reconciled(RECOVERY, "the watches were broken")?;

    relay.set(Passage::Silenced);
    topics.create(1010..1020)?;
    let silent = topics.until_reconciled(RECOVERY, "the watches went silent")?;

    // An API server that starts knows no earlier changes.
    relay.set(Passage::Cut);
    topics.create(1020..1030)?;
    without_api_server(topics.kube, || Ok(()))?;
    relay.set(Passage::Open);
    let expired = topics.until_reconciled(CHANGE, "the watches expired")?;
    let log = std::fs::read_to_string(operator.log())?;
    anyhow::ensure!(
        log.contains("too old resource version"),
        "no watch expired: {}",
        operator.log_tail()
    );

    anyhow::ensure!(
        topics.list("old")? == at_rest,
        "objects at rest were written"
    );
    Ok(format!(
        "(reconciled {broken:.0} s after a break, {silent:.0} s after silence, {expired:.0} s after expiry)"
    ))
}

fn start_operator(relay: &Relay, namespace: &str, folder: &Path) -> anyhow::Result<Process> {
    let kubeconfig = json!({
        "current-context": "relay",
        "contexts": [{"name": "relay", "context": {"cluster": "relay"}}],
        "clusters": [{"name": "relay", "cluster": {"server": format!("http://{}", relay.address)}}],
    });
    let file = folder.join("kubeconfig");
    std::fs::write(&file, kubeconfig.to_string())?;
    let mut command = Command::new(crate::cluster::program()?);
    command.env("KUBECONFIG", file);
    command.args(["operator", "--no-lease", "--http", "127.0.0.1:0"]);
    command.args(["--namespace", namespace, "--watch-namespaces", namespace]);
    Ok(Process::start("operator", command, &folder.join("operator.log"))?.disposable())
}

/// Topics of a cluster that does not exist, which their status reports without a broker.
struct Topics<'a> {
    kube: &'a KubeCluster,
    namespace: &'a str,
}

impl Topics<'_> {
    fn create(&self, numbers: Range<usize>) -> anyhow::Result<()> {
        let path = path_of(self.namespace, "rmqt")?;
        for number in numbers {
            let age = if OLD.contains(&number) { "old" } else { "new" };
            // New names lie between the old ones, on both pages of a list.
            let name = format!("t{}-{number}", number % 10);
            let topic = json!({
                "apiVersion": "rocketmq.rs/v1alpha1", "kind": "Topic",
                "metadata": {"name": name, "labels": {age: "yes"}}, "spec": {"cluster": "missing"},
            });
            self.kube.write("POST", &path, &topic.to_string())?;
        }
        Ok(())
    }

    fn list(&self, labels: &str) -> anyhow::Result<Vec<Value>> {
        self.kube.list(self.namespace, "rmqt", labels)
    }

    /// Returns the seconds until each has a status.
    fn until_reconciled(&self, limit: Duration, after: &str) -> anyhow::Result<f64> {
        let started = Instant::now();
        let what = format!("every topic has a status after {after}");
        until_every(PAUSE, limit, &what, || {
            // An API server that has just started may not serve the kind yet.
            let all = self.list("");
            Ok(all.is_ok_and(|all| all.iter().all(|it| it["status"]["observedGeneration"] == 1)))
        })?;
        Ok(started.elapsed().as_secs_f64())
    }
}
