//! The network of the nodes, and the host's rule that drops what would leave it.
//!
//! `testcontainers` could create the network too, but only together with its first container, and with a bridge whose
//! name is not known before. The rule would then come after that node has started.
//!
//! **Invariant:** the rule is in place before any node starts, and is deleted only when the network has no node left.

use crate::cluster::Cluster;
use crate::docker::docker;

/// It is removed when it is dropped.
#[derive(Debug)]
pub(crate) struct Network<'a> {
    cluster: &'a Cluster,
}

impl<'a> Network<'a> {
    pub(crate) fn create(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let name = &cluster.name;
        let bridge = format!("--opt=com.docker.network.bridge.name={name}");
        let labels = cluster
            .labels()
            .map(|(key, value)| format!("--label={key}={value}"));
        let mut words = vec!["network", "create", &bridge];
        words.extend(labels.iter().map(String::as_str));
        words.push(name);
        docker(&words)?;
        let network = Self { cluster };
        rule("-I", name, &cluster.image)?;
        Ok(network)
    }
}

impl Drop for Network<'_> {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.cluster.name, &self.cluster.image) {
            eprintln!("{error:#}");
        }
    }
}

/// Removes a network, which Docker refuses while a node runs in it, and then its rule, if it has one.
pub(crate) fn remove(name: &str, image: &str) -> anyhow::Result<()> {
    docker(&["network", "rm", name])?;
    if rule("-C", name, image).is_ok() {
        rule("-D", name, image)?;
    }
    Ok(())
}

/// Inserts, checks or deletes the rule with the node image's iptables, since the user may not be root.
fn rule(verb: &str, bridge: &str, image: &str) -> anyhow::Result<()> {
    let mut words = vec!["run", "--rm", "--privileged", "--network", "host"];
    // Otherwise Docker would copy what the image has there into a volume.
    words.extend(["--tmpfs", "/var"]);
    words.extend(["--entrypoint", "/usr/sbin/iptables", image, "-w", verb]);
    words.extend(["FORWARD", "-i", bridge, "!", "-o", bridge, "-j", "DROP"]);
    docker(&words).map(drop)
}
