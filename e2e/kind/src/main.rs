//! The fixture of the Kubernetes tests: starts the nodes of a kind cluster through `testcontainers`, and holds them.
//!
//! It prints `started` once every container runs. When its standard input closes or a signal arrives, it removes the
//! cluster and exits. On the line `keep`, it prints `kept` and exits with the cluster running.
//!
//! **Invariant:** the cluster does not outlive the process that holds the other end of standard input, however that
//! one ends, unless it asked to keep the cluster.
#![forbid(unsafe_code)]

mod cluster;
mod docker;
mod leftovers;
mod network;
mod node;
mod release;

use anyhow::Context as _;
use cluster::Cluster;
use network::Network;
use node::Node;
use release::{Release, Releases};
use std::io::Write as _;

#[tokio::main(worker_threads = 1)]
async fn main() -> anyhow::Result<()> {
    let mut releases = Releases::listen()?;
    let cluster = Cluster::from_arguments(std::env::args().skip(1))?;
    leftovers::remove(&cluster.image)?;
    let network = Network::create(&cluster)?;
    let mut nodes = Vec::new();
    let held = hold(&cluster, &mut nodes, &mut releases).await;
    if matches!(held, Ok(Release::Keep)) {
        std::mem::forget((nodes, network));
        return say("kept");
    }
    // After an error, the remaining nodes and the network are removed as they are dropped, in this order.
    for node in nodes {
        node.rm().await.context("cannot remove a node")?;
    }
    drop(network);
    held.map(drop)
}

/// Starts the nodes into `nodes`, and waits until they are released.
async fn hold(
    cluster: &Cluster,
    nodes: &mut Vec<Node>,
    releases: &mut Releases,
) -> anyhow::Result<Release> {
    for number in 0..cluster.size {
        // A start is never cancelled: Docker would still create the container, and nobody would own it.
        nodes.push(Box::pin(node::start(cluster, number)).await?);
        if let Some(release) = releases.pending().await {
            return Ok(release);
        }
    }
    say("started")?;
    Ok(releases.next().await)
}

fn say(line: &str) -> anyhow::Result<()> {
    writeln!(std::io::stdout(), "{line}").context("cannot write to standard output")
}
