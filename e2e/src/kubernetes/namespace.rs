//! A namespace of one test.
//!
//! **Invariant:** it goes with its owner, with all that is in it; nobody waits for that.

use super::cluster::KubeCluster;
use super::command;
use super::rocketmq::READY;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// What all of them have.
pub(super) const LABEL: &str = "rocketmq-e2e=test";
const GONE: Duration = Duration::from_mins(3);
static NEXT: AtomicU32 = AtomicU32::new(0);

/// A namespace.
#[derive(Debug)]
pub(super) struct Namespace<'a> {
    cluster: &'a KubeCluster,
    name: String,
}

impl<'a> Namespace<'a> {
    /// Makes one in which only pods without rights may run.
    pub(super) fn new(cluster: &'a KubeCluster, purpose: &str) -> anyhow::Result<Self> {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("e2e-{purpose}-{}-{number}", std::process::id());
        cluster.crashes.claim(&name);
        let label = LABEL.replace('=', ": ");
        cluster.write(
            "POST",
            "/api/v1/namespaces",
            &format!(
                "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {name}\n  labels:\n    \
             {label}\n    pod-security.kubernetes.io/enforce: restricted\n"
            ),
        )?;
        let namespace = Self { cluster, name };
        let account = (namespace.name(), "serviceaccount", "default");
        cluster.until_object(account, READY, "the namespace takes pods", |_| true)?;
        Ok(namespace)
    }

    /// Waits until the namespaces of earlier tests are gone, with what Kubernetes writes about that.
    pub(super) fn until_alone(&self) -> anyhow::Result<()> {
        command::until(GONE, "the namespaces of earlier tests are gone", || {
            let words = ["get", "namespaces", "-l", LABEL, "-o", "name"];
            let all = self.cluster.kubectl(&words)?;
            Ok(all.lines().all(|line| line.ends_with(&self.name)))
        })
    }

    /// Its name.
    pub(super) fn name(&self) -> &str {
        &self.name
    }
}

impl Drop for Namespace<'_> {
    fn drop(&mut self) {
        let path = format!("/api/v1/namespaces/{}", self.name);
        if let Err(error) = self.cluster.write("DELETE", &path, "") {
            eprintln!("{error:#}");
        }
    }
}
