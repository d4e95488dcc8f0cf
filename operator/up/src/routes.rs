//! Whether the NameServers know every broker, asked as any client would.
//!
//! **Invariant:** a cluster is ready when each NameServer answers with each broker at its address, and
//! with a master of each group; a role's own word about itself is not enough.

use rmq_admin::{AdminClient, AdminOptions, ClientSecurity};
use rmq_protocol::body::ClusterInfo;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(3);
const MASTER: i64 = 0;

/// Ids by address, as registered; 0 is the master.
pub(crate) type Seats = BTreeMap<String, i64>;

/// A broker as routes should show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Expected {
    pub(crate) group: String,
    /// None if controllers give it one.
    pub(crate) id: Option<u64>,
    pub(crate) address: SocketAddr,
}

/// Asks every NameServer; the error names the first thing that is missing.
pub(crate) async fn complete(
    name_servers: &[String],
    brokers: &[Expected],
    security: &ClientSecurity,
) -> Result<Seats, String> {
    let mut found = Seats::new();
    for name_server in name_servers {
        let options = AdminOptions {
            timeout: DEADLINE,
            security: security.clone(),
            ..AdminOptions::default()
        };
        let (_, info) = AdminClient::new(std::slice::from_ref(name_server), options)
            .cluster_info()
            .await
            .map_err(|error| error.to_string())?;
        if let Some(broker) = brokers.iter().find(|broker| !knows(&info, broker)) {
            return Err(format!(
                "{} at {} to register with NameServer {name_server}",
                broker.group, broker.address
            ));
        }
        if let Some(broker) = brokers.iter().find(|broker| !has_master(&info, broker)) {
            return Err(format!("a master for {}", broker.group));
        }
        found = seats(&info);
    }
    Ok(found)
}

/// Who is registered with which id.
pub(crate) fn seats(info: &ClusterInfo) -> Seats {
    let groups = info.broker_addr_table.values();
    let members = groups.flat_map(|group| &group.broker_addrs);
    members.map(|(id, addr)| (addr.clone(), *id)).collect()
}

fn knows(info: &ClusterInfo, broker: &Expected) -> bool {
    let group = info.broker_addr_table.get(&broker.group);
    let address = broker.address.to_string();
    let mut found = group.into_iter().flat_map(|group| &group.broker_addrs);
    let wanted = broker.id.map(|id| i64::try_from(id).unwrap_or(i64::MAX));
    found.any(|(id, addr)| *addr == address && wanted.is_none_or(|wanted| wanted == *id))
}

fn has_master(info: &ClusterInfo, broker: &Expected) -> bool {
    let group = info.broker_addr_table.get(&broker.group);
    group.is_some_and(|group| group.broker_addrs.contains_key(&MASTER))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_protocol::body::BrokerData;

    #[test]
    fn a_broker_is_known_by_group_address_and_the_id_if_it_has_one() {
        let mut group = BrokerData::default();
        group.broker_addrs.insert(0, "127.0.0.1:10911".to_owned());
        group.broker_addrs.insert(3, "127.0.0.1:10931".to_owned());
        let mut replicas = BrokerData::default();
        replicas
            .broker_addrs
            .insert(2, "127.0.0.1:10941".to_owned());
        let mut info = ClusterInfo::default();
        info.broker_addr_table.insert("broker-0".to_owned(), group);
        info.broker_addr_table
            .insert("broker-1".to_owned(), replicas);
        let broker = |group: &str, id, port| Expected {
            group: group.to_owned(),
            id,
            address: SocketAddr::from(([127, 0, 0, 1], port)),
        };
        assert!(knows(&info, &broker("broker-0", Some(0), 10911)));
        assert!(knows(&info, &broker("broker-0", None, 10931)));
        assert!(!knows(&info, &broker("broker-0", Some(1), 10911)));
        assert!(!knows(&info, &broker("broker-0", None, 10921)));
        assert!(!knows(&info, &broker("broker-1", None, 10911)));
        assert!(has_master(&info, &broker("broker-0", None, 10931)));
        assert!(!has_master(&info, &broker("broker-1", None, 10941)));
        assert_eq!(seats(&info)["127.0.0.1:10931"], 3);
    }
}
