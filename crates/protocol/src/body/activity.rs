//! A broker's summary of all its topics and groups, and the names that a user may see.
//!
//! An absent number is unknown, which is not the same as zero.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{GroupFacts, LetterCounts, Rates, TopicConfig, json_body};

/// Response to `GET_SUMMARY`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Activity {
    /// Every consumer group.
    pub groups: Vec<GroupActivity>,
    /// Every topic.
    pub topics: Vec<TopicActivity>,
    /// By group, the facts that decide its diagnosis, as of the broker's last sample. They name no unique ID, and only
    /// a group that lags has flows. Only `GET_SUMMARY` has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub facts: Option<BTreeMap<String, GroupFacts>>,
}

/// A topic on one broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TopicActivity {
    /// The topic's name.
    pub name: String,
    /// Its attribute `message.type`.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// Its permission bits.
    pub perm: i32,
    /// Its readable queues.
    pub queues: i32,
    /// Messages that have not expired.
    pub messages: Option<i64>,
    /// Their size in the log, estimated from the newest ones.
    pub bytes: Option<i64>,
    /// Messages stored per second, over the last minute.
    pub rate: Option<f64>,
}

impl TopicActivity {
    /// Adds the same topic on another broker. A figure that one of them lacks is unknown.
    pub fn add(&mut self, other: &Self) {
        let sum = |a: Option<i64>, b: Option<i64>| Some(a?.saturating_add(b?));
        self.perm |= other.perm;
        self.queues = self.queues.saturating_add(other.queues);
        self.messages = sum(self.messages, other.messages);
        self.bytes = sum(self.bytes, other.bytes);
        self.rate = self.rate.zip(other.rate).map(|(a, b)| a + b);
    }
}

impl From<&TopicConfig> for TopicActivity {
    fn from(config: &TopicConfig) -> Self {
        Self {
            name: config.topic_name.clone(),
            kind: config.attributes.get("message.type").cloned(),
            perm: config.perm,
            queues: config.read_queue_nums,
            messages: None,
            bytes: None,
            rate: None,
        }
    }
}

/// A consumer group on one broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct GroupActivity {
    /// The group's name.
    pub name: String,
    /// Whether the group may consume.
    pub enabled: bool,
    /// Whether its clients broadcast, and so keep their own offsets.
    pub broadcasting: bool,
    /// Whether it consumes by pop, as all gRPC clients do.
    pub pops: bool,
    /// Connected clients.
    pub clients: Option<usize>,
    /// Its dead letters.
    pub dead_letters: Option<LetterCounts>,
    /// How fast its messages arrive and are finished.
    pub rates: Option<Rates>,
    /// Its backlog in each topic, retry topics included.
    pub topics: Vec<TopicBacklog>,
}

/// What a group has yet to consume of one topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TopicBacklog {
    /// The topic's name.
    pub topic: String,
    /// Messages that no client has received.
    pub ready: i64,
    /// Messages that were received and not acknowledged.
    pub in_flight: i64,
    /// The age of the oldest of all these.
    pub oldest_millis: Option<i64>,
    /// Messages delivered per second, over the last minute.
    pub rate: f64,
}

impl super::OffsetWrapper {
    /// Splits the lag into ready and in-flight messages. Those before `first` have expired.
    #[must_use]
    pub fn ready_and_in_flight(&self, first: i64) -> (i64, i64) {
        let end = self.broker_offset.max(0);
        let committed = self.consumer_offset.max(first).clamp(0, end);
        let delivered = self.pull_offset.clamp(committed, end);
        (end - delivered, delivered - committed)
    }
}

/// Response to `GET_VISIBLE_NAMES`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct VisibleNames {
    /// Whether the broker authenticates its clients.
    pub authentication: bool,
    /// Nothing is hidden from the user, and the other fields are left empty.
    pub everything: bool,
    /// Whether the user may read the state of the cluster.
    pub cluster: bool,
    /// The topics that the user may read about.
    pub topics: BTreeSet<String>,
    /// The groups that the user may read about.
    pub groups: BTreeSet<String>,
    /// For each action that changes something, such as `Delete`, the resources on which the user has
    /// it, such as `Topic:orders`. `Read` stands for `Sub` or `Get`. `None` if the broker does not say.
    pub changes: Option<BTreeMap<String, BTreeSet<String>>>,
}

json_body!(Activity, VisibleNames);

#[cfg(test)]
mod tests {
    use crate::body::OffsetWrapper;

    #[test]
    fn a_backlog_is_never_negative_and_leaves_out_expired_messages() {
        let split = |consumer_offset, pull_offset, first| {
            let offsets = OffsetWrapper {
                broker_offset: 100,
                consumer_offset,
                pull_offset,
                last_timestamp: 0,
            };
            offsets.ready_and_in_flight(first)
        };
        assert_eq!(split(10, 30, 0), (70, 20));
        assert_eq!(split(-1, -1, 0), (100, 0));
        assert_eq!(split(10, 30, 60), (40, 0));
        assert_eq!(split(i64::MAX, 0, 0), (0, 0));
    }
}
