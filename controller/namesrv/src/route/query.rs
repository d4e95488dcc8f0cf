//! Reading the table: lists of topics, members of a group, the parts of a route.
//!
//! **Invariant:** a question about one topic looks at that topic and its brokers only.

use super::{RouteTable, TopicSummary};

impl RouteTable {
    /// Topics of the table that a list covers, in no particular order.
    pub fn topics(&self, list: TopicSummary) -> impl Iterator<Item = &str> {
        self.topics
            .iter()
            .filter(move |(_, topic)| {
                topic
                    .entries
                    .first()
                    .is_some_and(|entry| list.covers(entry.queues.sys_flag))
            })
            .map(|(name, _)| name.as_str())
    }

    /// Topics that a cluster's brokers serve; each named once.
    pub fn topics_of_cluster(&self, cluster: &str) -> impl Iterator<Item = &str> {
        let brokers = self.clusters.get(cluster);
        self.topics
            .iter()
            .filter(move |(_, topic)| {
                brokers.is_some_and(|brokers| {
                    topic
                        .entries
                        .iter()
                        .any(|entry| brokers.contains(&entry.broker))
                })
            })
            .map(|(name, _)| name.as_str())
    }

    /// Names of all clusters and of all broker groups: topics of these names exist everywhere.
    pub fn system_topics(&self) -> impl Iterator<Item = &str> {
        self.clusters.iter().flat_map(|(cluster, brokers)| {
            std::iter::once(cluster.as_str()).chain(brokers.iter().map(AsRef::as_ref))
        })
    }

    /// The address of some broker.
    #[must_use]
    pub fn any_address(&self) -> Option<&str> {
        let first = self.clusters.values().find_map(|brokers| brokers.first())?;
        self.groups.get(first)?.addresses().next()
    }

    /// The members of a group; none when nobody registered under the name.
    #[must_use]
    pub fn members(&self, broker: &str) -> Vec<(u64, String)> {
        let group = self.groups.get(broker);
        let members = group.into_iter().flat_map(|group| &group.members);
        members
            .map(|(id, it)| (id.get(), it.addr.clone()))
            .collect()
    }
}
