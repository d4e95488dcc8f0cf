//! `--cluster` and `--broker`: which brokers a verb is for.

use rmq_admin::{BrokerRef, Scope};
use rmq_types::ClusterName;

#[derive(Debug, clap::Args)]
pub(super) struct ScopeArgs {
    /// Use only the masters of this cluster; required for creating when there are several clusters
    #[arg(short = 'c', long, value_name = "NAME", conflicts_with = "broker")]
    cluster: Option<ClusterName>,
    /// Use only this broker, by name or address; can be repeated
    #[arg(
        short = 'b',
        long,
        visible_alias = "broker-group",
        value_name = "NAME|ADDRESS"
    )]
    broker: Vec<BrokerRef>,
}

impl ScopeArgs {
    /// What was asked for; `otherwise` if nothing was.
    pub(super) fn scope_or(&self, otherwise: Scope) -> Scope {
        match &self.cluster {
            Some(cluster) => Scope::Cluster(cluster.clone()),
            None if self.broker.is_empty() => otherwise,
            None => Scope::Brokers(self.broker.clone()),
        }
    }
}
