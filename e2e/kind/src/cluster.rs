//! Which cluster the command line asks for, and the labels by which its parts are found.
//!
//! **Invariant:** every container, volume and network of a cluster has both labels.

use anyhow::Context as _;

/// Its value is the process that holds the cluster, or [`KEPT`].
pub(crate) const OWNER_LABEL: &str = "rocketmq-e2e";
/// Its value is the cluster's name.
const CLUSTER_LABEL: &str = "rocketmq-e2e-cluster";
/// The owner of a cluster that stays between runs.
pub(crate) const KEPT: &str = "kept";

const USAGE: &str = "usage: rmq-e2e-kind NAME IMAGE NODES ipv4|ipv6 [kept]";

#[derive(Debug)]
pub(crate) struct Cluster {
    /// Also the name of its network and of that network's bridge.
    pub(crate) name: String,
    pub(crate) image: String,
    /// The number of nodes. The first is the control plane.
    pub(crate) size: usize,
    pub(crate) ip_family: String,
    owner: String,
}

impl Cluster {
    pub(crate) fn from_arguments(mut words: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        Ok(Self {
            name: words.next().context(USAGE)?,
            image: words.next().context(USAGE)?,
            size: words.next().context(USAGE)?.parse().context(USAGE)?,
            ip_family: words.next().context(USAGE)?,
            owner: match words.next().as_deref() {
                None => std::process::id().to_string(),
                Some(KEPT) => KEPT.to_owned(),
                Some(_) => anyhow::bail!(USAGE),
            },
        })
    }

    pub(crate) fn node_name(&self, number: usize) -> String {
        format!("{}-{number}", self.name)
    }

    pub(crate) fn labels(&self) -> [(String, String); 2] {
        [
            (OWNER_LABEL.to_owned(), self.owner.clone()),
            (CLUSTER_LABEL.to_owned(), self.name.clone()),
        ]
    }
}
