//! A small disk for one broker, which a test can fill.
//!
//! **Invariant:** it lies in the memory of a node, within a bound, and goes with its owner. The broker's
//! StatefulSet finds the claim by its name and makes none of its own.

use super::cluster::KubeCluster;
use super::command::until;
use super::docker::docker;
use super::rocketmq::CHANGE;
use anyhow::Context as _;

/// Its bytes. What a broker takes ahead of its first messages is less than half.
const BYTES: u64 = 128 * 1024 * 1024;
/// What is left when it is full: brokers refuse sends from 90 % on, and a replica still needs some room.
const LEFT: u64 = BYTES / 20;

/// A disk that is there until this is dropped.
#[derive(Debug)]
pub(super) struct SmallDisk<'a> {
    kube: &'a KubeCluster,
    node: String,
    volume: String,
    path: String,
}

impl<'a> SmallDisk<'a> {
    /// The disk of a member of the first group of a cluster that is yet to be made, on a worker that no other
    /// ordinal gets.
    pub(super) fn make(
        kube: &'a KubeCluster,
        (namespace, cluster): (&str, &str),
        ordinal: usize,
    ) -> anyhow::Result<Self> {
        // The first node is the control plane.
        let node = kube.nodes().get(ordinal + 1);
        let node = node.context("no worker is left")?.clone();
        let volume = format!("{namespace}-{ordinal}");
        let path = format!("/mnt/{volume}");
        docker(&["exec", &node, "mkdir", "-p", &path])?;
        let options = format!("size={BYTES},mode=0777");
        let mount = ["mount", "-t", "tmpfs", "-o", &options, &volume, &path];
        docker(&[&["exec", &node][..], &mount].concat())?;
        let disk = Self {
            kube,
            node,
            volume,
            path,
        };
        kube.apply(&disk.manifest((namespace, cluster), ordinal))?;
        Ok(disk)
    }

    /// A volume and the claim that the StatefulSet would make. They say the size that the manifest asks for.
    fn manifest(&self, (namespace, cluster): (&str, &str), ordinal: usize) -> String {
        let (node, volume, path) = (&self.node, &self.volume, &self.path);
        let claim = format!("data-{cluster}-broker-0-{ordinal}");
        format!(
            r#"
apiVersion: v1
kind: PersistentVolume
metadata: {{name: {volume}}}
spec:
  capacity: {{storage: 1Gi}}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  local: {{path: {path}}}
  claimRef: {{namespace: {namespace}, name: {claim}}}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions: [{{key: kubernetes.io/hostname, operator: In, values: [{node}]}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {claim}
  namespace: {namespace}
  labels:
    app.kubernetes.io/name: rocketmq
    app.kubernetes.io/instance: {cluster}
    app.kubernetes.io/component: broker
    rocketmq.rs/cluster: {cluster}
    rocketmq.rs/group: "0"
spec:
  accessModes: [ReadWriteOnce]
  storageClassName: ""
  volumeName: {volume}
  resources: {{requests: {{storage: 1Gi}}}}
"#
        )
    }

    /// Fills it with a file that is not the broker's.
    pub(super) fn fill(&self) -> anyhow::Result<()> {
        let file = self.file();
        until(CHANGE, "the disk is full", || {
            let free = self.free_bytes()?;
            let bytes = free.checked_sub(LEFT).filter(|bytes| *bytes > 0);
            let bytes = bytes.context("it is full already")?.to_string();
            match docker(&["exec", &self.node, "fallocate", "-l", &bytes, &file]) {
                // The broker allocates its files in the background. If the two allocations overlap, both can fail and
                // be undone, so the free space does not show that it has tried.
                Err(error) if error.to_string().contains("No space left") => Ok(false),
                result => result.map(|_| true),
            }
        })
    }

    fn free_bytes(&self) -> anyhow::Result<u64> {
        let free = ["df", "--output=avail", "-B1", &self.path];
        let said = docker(&[&["exec", &self.node][..], &free].concat())?;
        let free = said.lines().next_back().map(str::trim);
        let free = free.and_then(|bytes| bytes.parse::<u64>().ok());
        free.with_context(|| format!("df says no number of bytes: {said}"))
    }

    /// Takes that file away.
    pub(super) fn clear(&self) -> anyhow::Result<()> {
        docker(&["exec", &self.node, "rm", &self.file()]).map(|_| ())
    }

    fn file(&self) -> String {
        format!("{}/of-somebody-else", self.path)
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        let words = ["delete", "pv", &self.volume, "--wait=false"];
        let deleted = self.kube.kubectl(&words).map(|_| ());
        // A pod that still ends keeps it until then.
        let unmounted = docker(&["exec", &self.node, "umount", "--lazy", &self.path]);
        let removed = unmounted.and_then(|_| docker(&["exec", &self.node, "rmdir", &self.path]));
        for result in [deleted, removed.map(|_| ())] {
            if let Err(error) = result {
                eprintln!("{error:#}");
            }
        }
    }
}
