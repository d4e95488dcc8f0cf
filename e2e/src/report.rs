//! The JSON line that `rocketmq up -o json` prints when the cluster is ready.
//!
//! **Invariant:** only the fields that tests use are read; more may come.

use anyhow::Context as _;
use serde::Deserialize;

/// What runs and where.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReport {
    /// The cluster's name as clients know it.
    pub cluster: String,
    /// The NameServers.
    pub name_servers: Vec<NameServerReport>,
    /// The brokers.
    pub brokers: Vec<BrokerReport>,
    /// The controllers.
    #[serde(default)]
    pub controllers: Vec<ControllerReport>,
    /// The gateways.
    #[serde(default)]
    pub proxies: Vec<ProxyReport>,
}

impl ClusterReport {
    pub(crate) fn parse(line: &str) -> anyhow::Result<Self> {
        serde_json::from_str(line).with_context(|| format!("cannot read {line}"))
    }
}

/// A NameServer.
#[derive(Clone, Debug, Deserialize)]
pub struct NameServerReport {
    /// Where clients connect.
    pub address: String,
    /// Its process.
    pub pid: u32,
    /// Where its metrics are read.
    pub metrics: Option<String>,
    /// Where its health is read.
    pub health: Option<String>,
}

/// A controller.
#[derive(Clone, Debug, Deserialize)]
pub struct ControllerReport {
    /// Its name in the cluster's table.
    pub name: String,
    /// Where brokers and tools connect.
    pub address: String,
    /// Its process.
    #[serde(default)]
    pub pid: u32,
    /// Where its metrics are read.
    #[serde(default)]
    pub metrics: String,
}

/// A gateway.
#[derive(Clone, Debug, Deserialize)]
pub struct ProxyReport {
    /// Where 5.x clients connect.
    pub address: String,
    /// Where its metrics are read.
    #[serde(default)]
    pub metrics: String,
}

/// A broker.
#[derive(Clone, Debug, Deserialize)]
pub struct BrokerReport {
    /// Its name in the cluster's table.
    #[serde(default)]
    pub name: String,
    /// The broker group, which clients call the broker name.
    pub group: String,
    /// 0 for the master.
    pub id: u64,
    /// Master or replica.
    pub role: String,
    /// Where clients connect.
    pub address: String,
    /// Its process.
    pub pid: u32,
    /// Where its metrics are read.
    pub metrics: Option<String>,
    /// Where its health is read.
    pub health: Option<String>,
}
