//! The producers and consumers that are connected to the masters.
//!
//! **Invariant:** a consumer group is asked about only if it may have members, so idle ones cost no request.

use rmq_protocol::body::ConsumerConnection;
use rmq_types::{GroupName, TopicName, system};
use serde::Serialize;

use crate::{
    AdminClient, Answers, AskError, Scope, SummaryParts, TargetError, answers::in_parallel,
    holds_originals, text,
};

/// Whose connections to list.
#[derive(Clone, Copy, Debug)]
pub enum ConnectionsOf<'a> {
    /// All producers and consumers.
    Cluster,
    /// The consumers that subscribe to a topic. Producers do not tell brokers their topics.
    Topic(&'a TopicName),
    /// The members of a consumer group.
    Group(&'a GroupName),
}

/// What a client does in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ClientRole {
    /// It is in a consumer group.
    Consumer,
    /// It is in a producer group.
    Producer,
}

/// One client in one group, as a broker sees it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientConnection {
    /// What it does.
    pub role: ClientRole,
    /// Its producer group or consumer group.
    pub group: String,
    /// The ID that it has given itself.
    pub client_id: String,
    /// Where the connection comes from. For a client of a proxy, that is the proxy.
    pub address: String,
    /// The language of its library.
    pub language: String,
    /// The version of its library, such as `5.3.1`.
    pub version_name: String,
    /// The topics to which its consumer group subscribes.
    pub topics: Vec<String>,
}

impl AdminClient {
    /// The connections to each master of `scope` (codes 203 and 328).
    pub async fn connections(
        &self,
        of: ConnectionsOf<'_>,
        scope: &Scope,
    ) -> Result<Answers<Vec<ClientConnection>>, TargetError> {
        let work = |addr: String| async move { Box::pin(self.connections_at(&addr, of)).await };
        self.ask_scope(scope, work).await
    }

    async fn connections_at(
        &self,
        addr: &str,
        of: ConnectionsOf<'_>,
    ) -> Result<Vec<ClientConnection>, AskError> {
        let mut found = Vec::new();
        let names = match of {
            ConnectionsOf::Group(group) => vec![group.to_string()],
            ConnectionsOf::Topic(topic) => Vec::from_iter(self.readers_at(addr, topic).await?),
            ConnectionsOf::Cluster => {
                found = self.producer_connections_at(addr).await?;
                let groups = self.summary_at(addr, SummaryParts::Members).await?.groups;
                let online = groups.into_iter().filter(|it| it.clients != Some(0));
                online.map(|it| it.name).collect()
            }
        };
        let groups = names.iter().flat_map(|name| GroupName::parse(name));
        let asked = in_parallel(groups.collect(), |group: GroupName| async move {
            let members = self.members(addr, &group).await?;
            Ok::<_, AskError>(consumers(&group, members.how.unwrap_or_default()))
        });
        for members in asked.await {
            found.extend(members?);
        }
        if let ConnectionsOf::Topic(topic) = of {
            // A reader may only have offsets left in the topic.
            found.retain(|it| it.topics.iter().any(|name| name == topic.as_str()));
        }
        Ok(found)
    }

    async fn producer_connections_at(&self, addr: &str) -> Result<Vec<ClientConnection>, AskError> {
        let mut groups = self.producers_at(addr).await?.data;
        // Every Java client has this one, also a consumer.
        groups.remove(system::INNER_PRODUCER_GROUP);
        let all = groups.into_iter().flat_map(|(group, members)| {
            members.into_iter().map(move |it| ClientConnection {
                role: ClientRole::Producer,
                group: group.clone(),
                client_id: it.client_id,
                address: it.remote_ip,
                language: it.language,
                version_name: text::version(it.version),
                topics: Vec::new(),
            })
        });
        Ok(all.collect())
    }
}

fn consumers(group: &GroupName, members: ConsumerConnection) -> Vec<ClientConnection> {
    let mut topics: Vec<_> = members.subscription_table.into_keys().collect();
    topics.retain(|it| holds_originals(it));
    let all = members
        .connection_set
        .into_iter()
        .map(|it| ClientConnection {
            role: ClientRole::Consumer,
            group: group.to_string(),
            client_id: it.client_id,
            address: it.client_addr,
            language: it.language,
            version_name: text::version(it.version),
            topics: topics.clone(),
        });
    all.collect()
}
