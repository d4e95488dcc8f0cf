//! Topics: list, create, alter, status.
//!
//! **Invariant:** creating never changes a topic that exists with other settings, and altering
//! changes nothing but what was asked. Deleting is in `topic_delete`.

use std::collections::{BTreeMap, BTreeSet};

use rmq_protocol::{
    body::{TopicConfig, TopicFilterType, TopicList, TopicStatsTable},
    header::{CreateTopic, GetTopicsByCluster, TopicHeader},
    remoting::{Command, request_code, response_code},
    retention,
};
use rmq_types::{ClusterName, Timestamp, TopicName, system};

use crate::{
    AdminClient, Answers, AskError, NameServerError, Queue, Scope, TargetError,
    answers::ask_all,
    client::{body, refused, request},
};

/// Settings of a topic that is created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSettings {
    /// Queues consumers see, on each broker.
    pub read_queues: u32,
    /// Queues producers see, on each broker.
    pub write_queues: u32,
    /// 4 read + 2 write (+ 1 inherit).
    pub perm: u8,
    /// Whether the topic is ordered across brokers: its queues are fixed at the NameServers.
    pub ordered: bool,
    /// Attributes such as `message.type`.
    pub attributes: BTreeMap<String, String>,
}

impl Default for TopicSettings {
    /// As `mqadmin updateTopic`: 8 queues, readable and writable.
    fn default() -> Self {
        Self {
            read_queues: 8,
            write_queues: 8,
            perm: 6,
            ordered: false,
            attributes: BTreeMap::new(),
        }
    }
}

impl TopicSettings {
    /// Whether a topic on a broker has these settings already. Attributes it has beyond these do
    /// not count.
    #[must_use]
    pub fn match_config(&self, config: &TopicConfig) -> bool {
        let attributes = &config.attributes;
        config.read_queue_nums == self.read_queues as i32
            && config.write_queue_nums == self.write_queues as i32
            && config.perm == i32::from(self.perm)
            && config.order == self.ordered
            && self
                .attributes
                .iter()
                .all(|(name, value)| attributes.get(name) == Some(value))
    }

    fn config(&self, topic: &TopicName) -> TopicConfig {
        TopicConfig {
            read_queue_nums: self.read_queues as i32,
            write_queue_nums: self.write_queues as i32,
            perm: self.perm.into(),
            order: self.ordered,
            attributes: self.attributes.clone(),
            ..TopicConfig::named(topic.as_str())
        }
    }
}

/// What to change of a topic; what is `None` stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicChange {
    /// Queues consumers see.
    pub read_queues: Option<u32>,
    /// Queues producers see.
    pub write_queues: Option<u32>,
    /// 4 read + 2 write (+ 1 inherit).
    pub perm: Option<u8>,
    /// Whether the topic is ordered.
    pub ordered: Option<bool>,
    /// Attributes to set.
    pub set: BTreeMap<String, String>,
    /// Attributes to take away.
    pub remove: BTreeSet<String>,
}

impl TopicChange {
    /// The settings of a topic after the change.
    #[must_use]
    pub fn apply(&self, before: &TopicConfig) -> TopicConfig {
        let mut after = before.clone();
        if let Some(queues) = self.read_queues {
            after.read_queue_nums = queues as i32;
        }
        if let Some(queues) = self.write_queues {
            after.write_queue_nums = queues as i32;
        }
        if let Some(perm) = self.perm {
            after.perm = i32::from(perm);
        }
        if let Some(ordered) = self.ordered {
            after.order = ordered;
        }
        after.attributes.extend(self.set.clone());
        after
            .attributes
            .retain(|name, _| !self.remove.contains(name));
        after
    }

    fn header<'a>(&self, after: &'a TopicConfig) -> CreateTopic<'a> {
        let set = self
            .set
            .iter()
            .map(|(name, value)| format!("+{name}={value}"));
        let removed = self.remove.iter().map(|name| format!("-{name}"));
        create_header(after, set.chain(removed))
    }
}

/// The request that gives a topic these settings. Brokers take attributes as changes: `+name=value`
/// or `-name`.
pub(crate) fn create_header(
    topic: &TopicConfig,
    attributes: impl Iterator<Item = String>,
) -> CreateTopic<'_> {
    let attributes = attributes.collect::<Vec<_>>().join(",");
    CreateTopic {
        topic: topic.topic_name.as_str().into(),
        default_topic: system::AUTO_CREATE_TOPIC.into(),
        read_queue_nums: topic.read_queue_nums,
        write_queue_nums: topic.write_queue_nums,
        perm: topic.perm,
        topic_filter_type: match topic.topic_filter_type {
            TopicFilterType::SingleTag => "SINGLE_TAG".into(),
            TopicFilterType::MultiTag => "MULTI_TAG".into(),
        },
        topic_sys_flag: Some(topic.topic_sys_flag),
        order: topic.order,
        attributes: (!attributes.is_empty()).then(|| attributes.into()),
        force: None,
    }
}

/// What creating or altering came to on one broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicOutcome {
    /// It is there now.
    Created,
    /// It is there with exactly these settings; nothing was sent.
    Unchanged,
    /// It was changed from these settings.
    Changed(Box<TopicConfig>),
    /// Create: it exists with these other settings; nothing was sent.
    Differs(Box<TopicConfig>),
    /// Alter: this broker does not have it; nothing was sent.
    Absent,
}

/// Bounds of one queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueStatus {
    /// The queue.
    pub queue: Queue,
    /// Its first offset.
    pub min: i64,
    /// The offset its next message gets.
    pub max: i64,
    /// When its last message was stored; none if it has none.
    pub last_stored_at: Option<Timestamp>,
}

impl AdminClient {
    /// Every topic the NameServers know (code 206).
    pub async fn topics(&self) -> Result<BTreeSet<String>, NameServerError> {
        let request = Command::request(request_code::GET_ALL_TOPIC_LIST_FROM_NAMESERVER);
        let (_, list) = self
            .ask_name_servers_for(&request, TopicList::from_json)
            .await?;
        Ok(list.topic_list)
    }

    /// Every topic of one cluster (code 224).
    pub async fn topics_of(
        &self,
        cluster: &ClusterName,
    ) -> Result<BTreeSet<String>, NameServerError> {
        let header = GetTopicsByCluster {
            cluster: cluster.as_str().into(),
        };
        let request = request(request_code::GET_TOPICS_BY_CLUSTER, &header);
        let (_, list) = self
            .ask_name_servers_for(&request, TopicList::from_json)
            .await?;
        Ok(list.topic_list)
    }

    /// Settings of a topic on one broker (code 351); `None` if it is not there.
    pub async fn topic_config(
        &self,
        addr: &str,
        topic: &TopicName,
    ) -> Result<Option<TopicConfig>, AskError> {
        let code = request_code::GET_TOPIC_CONFIG;
        let header = TopicHeader {
            topic: topic.as_str().into(),
        };
        let answer = self.exchange(addr, request(code, &header)).await?;
        match answer.code {
            response_code::SUCCESS => {
                let config = body(addr, code, &answer, TopicConfig::from_json)?;
                Ok(Some(config))
            }
            response_code::TOPIC_NOT_EXIST => Ok(None),
            _ => Err(refused(addr, code, answer)),
        }
    }

    /// Creates a topic on every broker of `scope` (code 17).
    pub async fn create_topic(
        &self,
        topic: &TopicName,
        settings: &TopicSettings,
        scope: &Scope,
    ) -> Result<Answers<TopicOutcome>, TargetError> {
        let work = |addr: String| async move { self.create_topic_at(&addr, topic, settings).await };
        let answers = self.ask_scope(scope, work).await?;
        if settings.ordered {
            self.add_order(topic, &answers, settings.write_queues)
                .await?;
        }
        Ok(answers)
    }

    async fn create_topic_at(
        &self,
        addr: &str,
        topic: &TopicName,
        settings: &TopicSettings,
    ) -> Result<TopicOutcome, AskError> {
        match self.topic_config(addr, topic).await {
            Ok(Some(config)) if settings.match_config(&config) => {
                return Ok(TopicOutcome::Unchanged);
            }
            Ok(Some(config)) => return Ok(TopicOutcome::Differs(Box::new(config))),
            Ok(None) => {}
            // Brokers before 5.0 do not know the request.
            Err(error) if error.is_unsupported() => {}
            Err(error) => return Err(error),
        }
        self.put_topic_config(addr, &settings.config(topic)).await?;
        Ok(TopicOutcome::Created)
    }

    /// Changes a topic on every broker of `scope` that has it (codes 351 and 17).
    pub async fn alter_topic(
        &self,
        topic: &TopicName,
        change: &TopicChange,
        scope: &Scope,
    ) -> Result<Answers<TopicOutcome>, TargetError> {
        let work = |addr: String| async move { self.alter_topic_at(&addr, topic, change).await };
        self.ask_scope(scope, work).await
    }

    /// What [`Self::alter_topic`] would come to (code 351).
    pub async fn preview_alter(
        &self,
        topic: &TopicName,
        change: &TopicChange,
        scope: &Scope,
    ) -> Result<Answers<TopicOutcome>, TargetError> {
        let work = |addr: String| async move {
            Ok(match self.topic_config(&addr, topic).await? {
                None => TopicOutcome::Absent,
                Some(before) if change.apply(&before) == before => TopicOutcome::Unchanged,
                Some(before) => TopicOutcome::Changed(Box::new(before)),
            })
        };
        self.ask_scope(scope, work).await
    }

    /// Changes a topic on the broker at `addr`.
    pub async fn alter_topic_at(
        &self,
        addr: &str,
        topic: &TopicName,
        change: &TopicChange,
    ) -> Result<TopicOutcome, AskError> {
        let Some(before) = self.topic_config(addr, topic).await? else {
            return Ok(TopicOutcome::Absent);
        };
        let after = change.apply(&before);
        if after == before {
            return Ok(TopicOutcome::Unchanged);
        }
        // Brokers refuse to remove an attribute that a topic lacks, but "no retention of its own" is a valid wish.
        let mut change = change.clone();
        if !before.attributes.contains_key(retention::ATTRIBUTE) {
            change.remove.remove(retention::ATTRIBUTE);
        }
        let code = request_code::UPDATE_AND_CREATE_TOPIC;
        self.ask(addr, request(code, &change.header(&after)))
            .await?;
        Ok(TopicOutcome::Changed(Box::new(before)))
    }

    /// Bounds of every queue of a topic, from the masters that have it (codes 105 and 202).
    pub async fn topic_status(
        &self,
        topic: &TopicName,
    ) -> Result<Answers<Vec<QueueStatus>>, NameServerError> {
        let route = self.route(topic).await?;
        let work = |addr: String| async move { self.topic_status_at(&addr, topic).await };
        Ok(ask_all(route.masters(), work).await)
    }

    /// Bounds of every queue of a topic on the broker at `addr` (code 202).
    pub async fn topic_status_at(
        &self,
        addr: &str,
        topic: &TopicName,
    ) -> Result<Vec<QueueStatus>, AskError> {
        let code = request_code::GET_TOPIC_STATS_INFO;
        let header = TopicHeader {
            topic: topic.as_str().into(),
        };
        let request = request(code, &header);
        let table = self
            .fetch(addr, request, TopicStatsTable::from_json)
            .await?;
        let mut queues: Vec<_> = table
            .offset_table
            .into_iter()
            .map(|(queue, bounds)| QueueStatus {
                queue: queue.into(),
                min: bounds.min_offset,
                max: bounds.max_offset,
                last_stored_at: stored_at(bounds.last_update_timestamp),
            })
            .collect();
        queues.sort_by(|a, b| a.queue.cmp(&b.queue));
        Ok(queues)
    }
}

/// Times of queues without a message are 0 or negative.
pub(crate) fn stored_at(millis: i64) -> Option<Timestamp> {
    (millis > 0).then(|| Timestamp::from_millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_touches_only_what_it_names() {
        let before = TopicConfig {
            attributes: [("message.type".to_owned(), "FIFO".to_owned())].into(),
            topic_filter_type: TopicFilterType::MultiTag,
            topic_sys_flag: 2,
            ..TopicConfig::named("T")
        };
        let change = TopicChange {
            perm: Some(4),
            ..TopicChange::default()
        };
        let after = change.apply(&before);
        assert_eq!(
            after,
            TopicConfig {
                perm: 4,
                ..before.clone()
            }
        );
        let header = change.header(&after);
        assert_eq!(header.attributes, None);
        assert_eq!(header.topic_filter_type, "MULTI_TAG");
        assert_eq!(header.topic_sys_flag, Some(2));
    }

    #[test]
    fn attributes_are_set_and_removed_in_the_brokers_grammar() {
        let change = TopicChange {
            set: [("message.type".to_owned(), "FIFO".to_owned())].into(),
            remove: ["reserve.time".to_owned()].into(),
            ..TopicChange::default()
        };
        let after = TopicConfig::named("T");
        let header_text = change.header(&after).attributes;
        assert_eq!(
            header_text.as_deref(),
            Some("+message.type=FIFO,-reserve.time")
        );
    }

    #[test]
    fn settings_match_a_config_that_has_more_attributes() {
        let settings = TopicSettings::default();
        let mut config = TopicConfig {
            read_queue_nums: 8,
            write_queue_nums: 8,
            ..TopicConfig::named("T")
        };
        config
            .attributes
            .insert("queue.type".into(), "SimpleCQ".into());
        assert!(settings.match_config(&config));
        config.perm = 4;
        assert!(!settings.match_config(&config));
    }
}
