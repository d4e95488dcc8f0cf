//! The brokers that objects are applied to: pods for the operator, and processes for `rocketmq up`.

use super::quota::QuotaTables;
use rmq_admin::AdminClient;
use rmq_types::Timestamp;

/// The broker groups of one cluster, and the means to reach them.
pub trait Brokers: Sync {
    /// The client for all requests.
    fn admin(&self) -> &AdminClient;

    /// The masters of the groups in the manifest.
    fn masters(&self) -> Vec<Master>;

    /// The masters of the groups that are being removed and may still have consumers.
    fn draining_masters(&self) -> Vec<Master>;

    /// The groups that a topic's fixed list of queues may name.
    fn hosts(&self) -> Vec<Host>;

    /// The generation of the cluster's manifest; 0 outside Kubernetes.
    fn cluster_generation(&self) -> i64;

    /// The cache of the masters' quotas.
    fn quota_tables(&self) -> &QuotaTables;
}

/// The master of one broker group.
#[derive(Debug)]
pub struct Master {
    /// The group's index.
    pub index: i32,
    /// The group's name in routes.
    pub broker: String,
    /// Where it listens, or why it cannot be reached.
    pub address: Result<String, String>,
}

/// A broker group that a fixed list of queues may name.
#[derive(Clone, Debug)]
pub struct Host {
    /// Its index.
    pub index: i32,
    /// Its name in routes.
    pub broker: String,
    /// Its master, once the group has been opened.
    pub address: Option<String>,
    /// Whether it is being drained.
    pub leaves: bool,
    /// When that began, if no edit of the cluster has caused it.
    pub cordoned_since: Option<Timestamp>,
}
