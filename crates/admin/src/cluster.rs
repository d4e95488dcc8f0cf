//! The brokers of a cluster and how they are doing.
//!
//! **Invariant:** a broker that does not answer stays in the list with the reason.

use rmq_protocol::{
    body::KvTable,
    remoting::{Command, request_code},
};
use rmq_types::ClusterName;

use crate::{
    AdminClient, Answers, AskError, BrokerRuntime, Scope, Target, TargetError, answers::ask_all,
    target::resolve,
};

impl AdminClient {
    /// Every broker of one cluster or of all, replicas included, with what it says of itself.
    pub async fn brokers(
        &self,
        cluster: Option<&ClusterName>,
    ) -> Result<Answers<BrokerRuntime>, TargetError> {
        let (addr, info) = self.expected_brokers().await?;
        let scope = cluster.cloned().map_or(Scope::AllClusters, Scope::Cluster);
        let mut masters = resolve(&info, &scope, &addr)?;
        masters.sort_by(|a, b| a.cluster.cmp(&b.cluster));
        let groups = masters
            .iter()
            .filter_map(|master| info.broker_addr_table.get(master.label()));
        let members = groups.flat_map(Target::members).collect();
        Ok(ask_all(members, |addr| async move { self.runtime(&addr).await }).await)
    }

    /// What one broker says of itself.
    pub async fn runtime(&self, addr: &str) -> Result<BrokerRuntime, AskError> {
        let request = Command::request(request_code::GET_BROKER_RUNTIME_INFO);
        let keys = self.fetch(addr, request, KvTable::from_json).await?;
        Ok(BrokerRuntime::from(&keys))
    }
}
