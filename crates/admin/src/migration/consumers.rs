//! Which consumers still use the old NameServers. Producers do not report theirs.
//!
//! **Invariant:** a consumer that cannot be asked is listed as unknown, and never counts as one that has moved.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::ConsumerRunningInfo, header::GetConsumerRunningInfo, remoting::request_code,
};
use rmq_types::GroupName;

use crate::{AdminClient, AskError, answers::in_parallel, client::request, split_addresses};

/// Where Java's and Go's clients report their NameServers.
const NAME_SERVERS: &str = "PROP_NAMESERVER_ADDR";

/// The consumers that are connected to some brokers, by the NameServers that they use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldConsumers {
    /// Those that name an old NameServer.
    pub on_old: Vec<OldConsumer>,
    /// The addresses that the others name. One may be another name of an old NameServer.
    pub other_addresses: BTreeSet<String>,
    /// Brokers and consumers that could not be asked, a line each.
    pub unknown: Vec<String>,
}

/// A consumer that uses an old NameServer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldConsumer {
    /// Its consumer group.
    pub group: String,
    /// Its client id.
    pub client_id: String,
}

impl OldConsumers {
    pub(super) fn add(&mut self, who: OldConsumer, named: Result<String, String>, old: &[String]) {
        let (group, id) = (&who.group, &who.client_id);
        match named.map(|text| split_addresses(&text)) {
            Ok(named) if named.iter().any(|addr| old.contains(addr)) => self.on_old.push(who),
            Ok(named) if !named.is_empty() => self.other_addresses.extend(named),
            Ok(_) => self.unknown.push(format!(
                "consumer {id} of {group} does not report its NameServers"
            )),
            Err(why) => self
                .unknown
                .push(format!("consumer {id} of {group}: {why}")),
        }
    }
}

impl AdminClient {
    /// Asks each consumer of the masters at these addresses, old or new, which NameServers it uses
    /// (codes 201, 203 and 307). This takes a request for each group and each consumer.
    pub async fn old_consumers(&self, masters: &[String], old: &[String]) -> OldConsumers {
        let mut found = OldConsumers::default();
        let mut consumers = BTreeMap::new();
        for addr in masters {
            match self.consumers_at(addr).await {
                Ok(more) => consumers.extend(more.into_iter().map(|who| (who, addr.clone()))),
                Err(error) => found.unknown.push(error.to_string()),
            }
        }
        let asked = in_parallel(consumers.into_iter().collect(), |(who, addr)| async move {
            let (group, client_id) = who;
            let who = OldConsumer { group, client_id };
            let named = self.name_servers_of(&addr, &who).await;
            (who, named.map_err(|error| error.to_string()))
        });
        for (who, named) in asked.await {
            found.add(who, named, old);
        }
        found
    }

    /// The group and the client id of each consumer.
    async fn consumers_at(&self, addr: &str) -> Result<Vec<(String, String)>, AskError> {
        let groups = self.groups_at(addr).await?.into_keys();
        let groups: Vec<GroupName> = groups.flat_map(|name| GroupName::parse(&name)).collect();
        let asked = in_parallel(groups, |group| async move {
            (self.members(addr, &group).await, group)
        });
        let mut consumers = Vec::new();
        for (members, group) in asked.await {
            let members = members?.connections.into_iter();
            consumers.extend(members.map(|member| (group.to_string(), member.client_id)));
        }
        Ok(consumers)
    }

    async fn name_servers_of(&self, addr: &str, who: &OldConsumer) -> Result<String, AskError> {
        let header = GetConsumerRunningInfo {
            consumer_group: who.group.as_str().into(),
            client_id: who.client_id.as_str().into(),
            jstack_enable: false,
        };
        let request = request(request_code::GET_CONSUMER_RUNNING_INFO, &header);
        let info = self.fetch(addr, request, ConsumerRunningInfo::from_json);
        let named = info.await?.properties.remove(NAME_SERVERS);
        Ok(named.unwrap_or_default())
    }
}
