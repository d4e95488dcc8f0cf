//! All topics and consumer groups of one broker, to compare brokers and to copy them.
//!
//! **Invariant:** what a broker makes for itself (system topics and groups, topics named like it or
//! its cluster, retry and dead-letter topics) is left out, so that brokers that serve the same are
//! equal here.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{GroupPatience, PERM_WRITE, SubscriptionGroupConfig, TopicConfig},
    order::is_kept,
    remoting::{Command, request_code},
};
use rmq_types::system;

use crate::{
    AdminClient, AskError, Extract, client::request, pages::read_topics, topic::create_header,
};

/// Topics and consumer groups of one broker, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// Topics.
    pub topics: BTreeMap<String, TopicConfig>,
    /// Consumer groups.
    pub groups: BTreeMap<String, SubscriptionGroupConfig>,
}

impl Metadata {
    /// What every group that takes sends needs: not the topics that are `placed` on chosen groups or keep their order, nor those
    /// that take no sends here, which may be what is left of one that has moved away.
    #[must_use]
    pub fn shared(mut self, placed: &BTreeSet<String>) -> Self {
        self.topics.retain(|_, topic| is_shared(topic, placed));
        self
    }

    /// Those of which `other` has none of the same name.
    #[must_use]
    pub fn missing_in(mut self, other: &Self) -> Self {
        (self.topics).retain(|name, _| !other.topics.contains_key(name));
        (self.groups).retain(|name, _| !other.groups.contains_key(name));
        self
    }
}

/// The hash of a name, and that of its settings if they are shared.
type Hashed = (u64, Option<u64>);

/// A broker's [`Metadata`] as hashes, which are small enough to keep between reconciles.
#[derive(Clone, Debug, Default)]
pub struct MetadataHashes {
    topics: Extract<Hashed>,
    groups: Extract<Hashed>,
}

impl MetadataHashes {
    /// By a hash of each topic's and group's name, a hash of its settings; none for a topic that is not
    /// [`Metadata::shared`].
    #[must_use]
    pub fn by_name(&self, placed: &BTreeSet<String>) -> BTreeMap<u64, Option<u64>> {
        let rows = self.topics.rows().iter().chain(self.groups.rows());
        let mut all: BTreeMap<_, _> = rows.copied().collect();
        for topic in placed {
            all.entry(hash_name(b"t", topic))
                .and_modify(|it| *it = None);
        }
        all
    }
}

fn hash_name(kind: &[u8], name: &str) -> u64 {
    fnv(fnv(FNV_START, kind), name.as_bytes())
}

fn hash_topic(name: &str, topic: &TopicConfig) -> Hashed {
    let settings = is_shared(topic, &BTreeSet::new()).then(|| fnv(FNV_START, &topic.to_json()));
    (hash_name(b"t", name), settings)
}

fn hash_group(name: &str, group: &SubscriptionGroupConfig) -> Hashed {
    (
        hash_name(b"g", name),
        Some(fnv(FNV_START, &group.to_json())),
    )
}

fn is_shared(topic: &TopicConfig, placed: &BTreeSet<String>) -> bool {
    topic.perm & PERM_WRITE != 0
        && !placed.contains(&topic.topic_name)
        && !is_kept(&topic.attributes)
}

const FNV_START: u64 = 0xcbf2_9ce4_8422_2325;

fn fnv(state: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(state, |state, byte| {
        (state ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

impl AdminClient {
    /// Every topic of the broker at `addr`, by name (code 21).
    pub async fn topic_configs_at(
        &self,
        addr: &str,
    ) -> Result<BTreeMap<String, TopicConfig>, AskError> {
        let request = Command::request(request_code::GET_ALL_TOPIC_CONFIG);
        self.fetch_pages(addr, request, read_topics, Extend::extend)
            .await
    }

    /// The hashes of [`Self::metadata`]. Only a table that has changed since `known` is fetched.
    pub async fn metadata_hashes(
        &self,
        addr: &str,
        cluster: &str,
        broker: &str,
        mut known: MetadataHashes,
    ) -> Result<MetadataHashes, AskError> {
        let topic = |name: String, it: TopicConfig| {
            (!is_own_topic(&name, cluster, broker)).then(|| hash_topic(&name, &it))
        };
        let group = |name: String, it: SubscriptionGroupConfig| {
            (!system::is_system_group(&name)).then(|| hash_group(&name, &it))
        };
        self.refresh_topics(addr, &mut known.topics, topic).await?;
        self.refresh_groups(addr, &mut known.groups, group).await?;
        Ok(known)
    }

    /// Topics and groups of the broker at `addr`, of the group `broker` in `cluster` (codes 21 and
    /// 201).
    pub async fn metadata(
        &self,
        addr: &str,
        cluster: &str,
        broker: &str,
    ) -> Result<Metadata, AskError> {
        let mut topics = self.topic_configs_at(addr).await?;
        topics.retain(|name, _| !is_own_topic(name, cluster, broker));
        let mut groups = self.groups_at(addr).await?;
        groups.retain(|name, _| !system::is_system_group(name));
        Ok(Metadata { topics, groups })
    }

    /// Gives the broker at `addr` what `from` has and `has` lacks or has otherwise; says how many
    /// topics and groups that were (codes 17 and 200).
    pub async fn copy_metadata(
        &self,
        addr: &str,
        has: &Metadata,
        from: &Metadata,
    ) -> Result<usize, AskError> {
        let mut copied = 0;
        for (name, topic) in &from.topics {
            if has.topics.get(name) != Some(topic) {
                self.put_topic_config(addr, topic).await?;
                copied += 1;
            }
        }
        for (name, group) in &from.groups {
            if has.groups.get(name) != Some(group) {
                self.change_group_config(addr, has.groups.get(name), group)
                    .await?;
                copied += 1;
            }
        }
        Ok(copied)
    }

    /// Gives a consumer group of the broker at `addr` these settings. Other attributes stay (code 200).
    pub async fn put_group_config(
        &self,
        addr: &str,
        group: &SubscriptionGroupConfig,
    ) -> Result<(), AskError> {
        self.change_group_config(addr, None, group).await
    }

    /// The same, and removes the attributes that only `before` has.
    pub async fn change_group_config(
        &self,
        addr: &str,
        before: Option<&SubscriptionGroupConfig>,
        after: &SubscriptionGroupConfig,
    ) -> Result<(), AskError> {
        // Brokers take attributes as changes: `+name` or `-name`.
        let set = after.attributes.iter();
        // A Java broker can have copied these attributes, but refuses any request that names them.
        let is_ours =
            |name: &str| name == SubscriptionGroupConfig::MODE || name == GroupPatience::ATTRIBUTE;
        let set = set.filter(|(name, value)| {
            !is_ours(name) || before.and_then(|it| it.attributes.get(*name)) != Some(*value)
        });
        let set = set.map(|(name, value)| (format!("+{name}"), value.clone()));
        let removed = (before.into_iter().flat_map(|it| it.attributes.keys()))
            .filter(|name| !after.attributes.contains_key(*name))
            .map(|name| (format!("-{name}"), String::new()));
        let group = SubscriptionGroupConfig {
            attributes: set.chain(removed).collect(),
            ..after.clone()
        };
        let code = request_code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP;
        let put = Command::request(code).with_body(group.to_json());
        let mut result = self.tell(addr, put).await;
        if let Err(AskError::Refused { remark, .. }) = &mut result {
            if is_unknown(remark, SubscriptionGroupConfig::MODE) {
                "Java's broker has no mode for a whole group; use `mqadmin setConsumeMode` for each topic"
                    .clone_into(remark);
            } else if is_unknown(remark, GroupPatience::ATTRIBUTE) {
                "Java's broker has no patience for a group; leave the patience out"
                    .clone_into(remark);
            }
        }
        result
    }

    /// Makes a topic of the broker at `addr` exactly so (code 17).
    pub async fn put_topic_config(&self, addr: &str, topic: &TopicConfig) -> Result<(), AskError> {
        let set = topic.attributes.iter();
        let set = set.map(|(name, value)| format!("+{}={value}", name.trim_start_matches('+')));
        let header = create_header(topic, set);
        let code = request_code::UPDATE_AND_CREATE_TOPIC;
        self.tell(addr, request(code, &header)).await
    }
}

/// Whether a refusal names this attribute as unknown, as Java's do.
fn is_unknown(remark: &str, attribute: &str) -> bool {
    let cause = remark.split(';').next().unwrap_or_default();
    cause.contains("unsupported") && cause.contains(attribute)
}

/// Whether a broker creates the topic by itself, rather than for a user.
pub fn is_own_topic(name: &str, cluster: &str, broker: &str) -> bool {
    system::is_system_topic(name)
        || name == cluster
        || name == broker
        || name.starts_with(system::RETRY_PREFIX)
        || name.starts_with(system::DLQ_PREFIX)
        || name.starts_with(system::REVIVE_TOPIC_PREFIX)
        || name.starts_with(system::SYNC_MEMBER_TOPIC_PREFIX)
        || name.ends_with(system::REPLY_TOPIC_SUFFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_broker_makes_for_itself_is_no_metadata_of_the_cluster() {
        for own in [
            "shop",
            "broker-0",
            "%RETRY%g",
            "%DLQ%g",
            "SCHEDULE_TOPIC_XXXX",
            "shop_REPLY_TOPIC",
            "rmq_sys_REVIVE_LOG_shop",
            "TBW102",
        ] {
            assert!(is_own_topic(own, "shop", "broker-0"), "{own}");
        }
        assert!(!is_own_topic("orders", "shop", "broker-0"));
    }

    #[test]
    fn a_topic_that_is_placed_or_takes_no_sends_is_not_shared() {
        let mut all = Metadata::default();
        for (name, perm) in [("open", 6), ("placed", 6), ("left", 4)] {
            let mut topic = TopicConfig::named(name);
            topic.perm = perm;
            all.topics.insert(name.to_owned(), topic);
        }
        let placed = ["placed".to_owned()].into();
        assert_eq!(hash_topic("left", &all.topics["left"]).1, None);
        let shared = all.shared(&placed);
        assert_eq!(shared.topics.keys().collect::<Vec<_>>(), ["open"]);
    }

    #[test]
    fn only_a_refusal_of_the_mode_itself_is_put_down_to_the_version() {
        let is_unknown_mode = |remark| is_unknown(remark, SubscriptionGroupConfig::MODE);
        assert!(is_unknown_mode(
            "unsupported attribute: +consume.mode; expected one of priority.factor"
        ));
        assert!(!is_unknown_mode(
            "unsupported attribute: +x; expected one of consume.mode"
        ));
    }

    #[test]
    fn other_settings_are_told_from_another_name() {
        let mut one = Metadata::default();
        one.topics.insert("a".to_owned(), TopicConfig::named("a"));
        let mut other = one.clone();
        let hashes = |of: &Metadata| hash_topic("a", &of.topics["a"]);
        assert_eq!(hashes(&one), hashes(&other));
        other.topics.get_mut("a").unwrap().read_queue_nums = 4;
        assert_ne!(hashes(&one), hashes(&other));
        assert_eq!(hashes(&one).0, hashes(&other).0);
        let group = SubscriptionGroupConfig::named("a");
        other.groups.insert("a".to_owned(), group);
        assert_ne!(hashes(&other).0, hash_group("a", &other.groups["a"]).0);
        let missing = other.missing_in(&one);
        assert_eq!((missing.topics.len(), missing.groups.len()), (0, 1));
    }
}
