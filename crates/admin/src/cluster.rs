//! The brokers of a cluster and how they are doing.
//!
//! **Invariant:** a broker that does not answer stays in the list with the reason.

use rmq_protocol::{
    body::{ClusterInfo, KvTable},
    remoting::{Command, request_code},
};
use rmq_types::{BrokerId, ClusterName};

use crate::{AdminClient, Answers, AskError, BrokerRuntime, Target, TargetError, answers::ask_all};

impl AdminClient {
    /// Every broker of one cluster or of all, replicas included, with what it says of itself.
    pub async fn brokers(
        &self,
        cluster: Option<&ClusterName>,
    ) -> Result<Answers<BrokerRuntime>, TargetError> {
        let (addr, info) = self.expected_brokers().await?;
        let members = members(&info, cluster, addr)?;
        let admin = self.clone();
        Ok(ask_all(members, move |_, addr| {
            let admin = admin.clone();
            async move { admin.runtime(&addr).await }
        })
        .await)
    }

    /// What one broker says of itself.
    pub async fn runtime(&self, addr: &str) -> Result<BrokerRuntime, AskError> {
        let request = Command::request(request_code::GET_BROKER_RUNTIME_INFO);
        let keys = self.fetch(addr, request, KvTable::from_json).await?;
        Ok(BrokerRuntime::from(&keys))
    }
}

fn members(
    info: &ClusterInfo,
    wanted: Option<&ClusterName>,
    addr: String,
) -> Result<Vec<Target>, TargetError> {
    let known = || info.cluster_addr_table.keys().cloned().collect::<Vec<_>>();
    if info.cluster_addr_table.is_empty() {
        return Err(TargetError::NoBroker { addr });
    }
    let mut members = Vec::new();
    let mut found = false;
    for (cluster, brokers) in &info.cluster_addr_table {
        if wanted.is_some_and(|wanted| wanted.as_str() != cluster) {
            continue;
        }
        found = true;
        for data in brokers
            .iter()
            .filter_map(|broker| info.broker_addr_table.get(broker))
        {
            if data.broker_addrs.is_empty() {
                members.push(Target::master(data));
            }
            for (id, addr) in &data.broker_addrs {
                members.push(Target {
                    cluster: Some(cluster.clone()),
                    broker: Some(data.broker_name.clone()),
                    id: BrokerId::new(u64::try_from(*id).unwrap_or(u64::MAX)),
                    addr: Some(addr.clone()),
                });
            }
        }
    }
    match wanted {
        Some(name) if !found => Err(TargetError::NoSuchCluster {
            name: name.to_string(),
            known: known(),
        }),
        _ => Ok(members),
    }
}
