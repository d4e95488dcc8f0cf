//! Subscription groups: list, create or change, delete.
//!
//! **Invariant:** a setting that was not named keeps its value; a group that is new gets Java's
//! defaults. Progress is in `progress`.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{GroupPatience, SubscriptionGroupConfig},
    header::{DeleteGroup, GroupHeader, NAMES_FIELD, NAMES_MAX},
    remoting::{Command, request_code, response_code},
};
use rmq_types::{GroupName, TopicName, pop::popped_topic, system};

use crate::{
    AdminClient, Answers, AskError, GroupMode, LiteChange, RetryDelays, Scope, Target, TargetError,
    TopicDeletion, answers::ask_all, client::request, pages::read_groups, topic_delete::Reach,
};

/// Settings to give a group; what is `None` keeps its value, or gets the default in a new group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupChange {
    /// Whether the group may consume at all.
    pub consume_enable: Option<bool>,
    /// Whether it may consume as broadcast.
    pub broadcast_enable: Option<bool>,
    /// Whether its pops are in order.
    pub ordered: Option<bool>,
    /// Deliveries before the dead-letter topic.
    pub retry_max: Option<u32>,
    /// Queues of its retry topic.
    pub retry_queues: Option<u32>,
    /// The waits before its retries.
    pub retry_delays: Option<RetryDelays>,
    /// Whether it pulls or pops.
    pub mode: Option<GroupMode>,
    /// How long it may leave a message waiting before it is reported as stuck.
    pub patience: Option<GroupPatience>,
    /// Its binding to lite topics.
    pub lite: LiteChange,
}

impl GroupChange {
    /// The settings of a group after the change.
    #[must_use]
    pub fn apply(&self, mut config: SubscriptionGroupConfig) -> SubscriptionGroupConfig {
        if let Some(enable) = self.consume_enable {
            config.consume_enable = enable;
        }
        if let Some(enable) = self.broadcast_enable {
            config.consume_broadcast_enable = enable;
        }
        if let Some(ordered) = self.ordered {
            config.consume_message_orderly = ordered;
        }
        if let Some(max) = self.retry_max {
            config.retry_max_times = i32::try_from(max).unwrap_or(i32::MAX);
        }
        if let Some(queues) = self.retry_queues {
            config.retry_queue_nums = i32::try_from(queues).unwrap_or(i32::MAX);
        }
        if let Some(delays) = &self.retry_delays {
            delays.apply(&mut config);
        }
        if let Some(mode) = self.mode {
            mode.apply(&mut config);
        }
        if let Some(patience) = self.patience {
            patience.apply(&mut config);
        }
        self.lite.apply(&mut config);
        config
    }
}

/// What creating or changing came to on one broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupOutcome {
    /// It is there now.
    Created,
    /// It was there with these settings; nothing was sent.
    Unchanged,
    /// It was changed from these settings.
    Changed(Box<SubscriptionGroupConfig>),
}

/// What deleting a group came to.
#[derive(Debug)]
pub struct GroupDeletion {
    /// Each broker.
    pub brokers: Answers<()>,
    /// Its retry topic; none if there was none or a broker failed.
    pub retry_topic: Option<TopicDeletion>,
    /// Its dead-letter topic; none if there was none, it was to be kept or a broker failed.
    pub dead_letters: Option<TopicDeletion>,
}

impl GroupDeletion {
    /// True if all that was to go is gone.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let gone =
            |topic: &Option<TopicDeletion>| topic.as_ref().is_none_or(TopicDeletion::is_complete);
        self.brokers.is_complete() && gone(&self.retry_topic) && gone(&self.dead_letters)
    }
}

/// All groups of one broker, by name.
pub type Groups = BTreeMap<String, SubscriptionGroupConfig>;

impl AdminClient {
    /// All groups of every broker of `scope` (code 201).
    pub async fn groups(&self, scope: &Scope) -> Result<Answers<Groups>, TargetError> {
        self.ask_scope(scope, |addr| async move { self.groups_at(&addr).await })
            .await
    }

    /// The settings of a group on each broker of `scope`. Rights on this group are enough.
    pub async fn find_group(
        &self,
        group: &GroupName,
        scope: &Scope,
    ) -> Result<Answers<Option<SubscriptionGroupConfig>>, TargetError> {
        let work = |addr: String| async move { self.find_group_at(&addr, group).await };
        self.ask_scope(scope, work).await
    }

    /// Whether each broker of `scope` has a group. A user who may not list all groups needs rights on this one only.
    pub async fn has_group(
        &self,
        group: &GroupName,
        scope: &Scope,
    ) -> Result<Answers<bool>, TargetError> {
        let work = |addr: String| async move { self.has_group_at(&addr, group).await };
        self.ask_scope(scope, work).await
    }

    pub(crate) async fn has_group_at(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<bool, AskError> {
        Ok(self.find_group_at(addr, group).await?.is_some())
    }

    /// The list comes first, because a Java broker creates a group that is asked for by name.
    async fn find_group_at(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<Option<SubscriptionGroupConfig>, AskError> {
        match self.groups_including(addr, &[group.as_str()]).await {
            Err(error) if error.code() == Some(response_code::NO_PERMISSION) => {}
            listed => return Ok(listed?.remove(group.as_str())),
        }
        let header = GroupHeader {
            group: group.as_str().into(),
        };
        let request = request(request_code::GET_SUBSCRIPTIONGROUP_CONFIG, &header);
        match self
            .fetch(addr, request, SubscriptionGroupConfig::from_json)
            .await
        {
            Err(error) if error.code() == Some(response_code::SUBSCRIPTION_GROUP_NOT_EXIST) => {
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    /// All groups of the broker at `addr` (code 201).
    pub async fn groups_at(&self, addr: &str) -> Result<Groups, AskError> {
        let request = Command::request(request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
        self.fetch_pages(addr, request, read_groups, Extend::extend)
            .await
    }

    /// Those of these groups that the broker at `addr` has (code 201). Java's brokers add all their others.
    pub async fn groups_including(&self, addr: &str, names: &[&str]) -> Result<Groups, AskError> {
        if names.is_empty() {
            return Ok(Groups::new());
        }
        let mut request = Command::request(request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
        if names.len() <= NAMES_MAX {
            request.ext.set(NAMES_FIELD, names.join(","));
        }
        self.fetch_pages(addr, request, read_groups, Extend::extend)
            .await
    }

    /// Creates a group on every broker of `scope`, or changes it where it is (codes 201 and 200).
    pub async fn put_group(
        &self,
        group: &GroupName,
        change: &GroupChange,
        scope: &Scope,
    ) -> Result<Answers<GroupOutcome>, TargetError> {
        let work = |addr: String| async move { self.put_group_at(&addr, group, change).await };
        self.ask_scope(scope, work).await
    }

    async fn put_group_at(
        &self,
        addr: &str,
        group: &GroupName,
        change: &GroupChange,
    ) -> Result<GroupOutcome, AskError> {
        let before = self.find_group_at(addr, group).await?;
        let is_new = before.is_none();
        let before = before.unwrap_or_else(|| SubscriptionGroupConfig::named(group.as_str()));
        let after = change.apply(before.clone());
        if after == before && !is_new {
            return Ok(GroupOutcome::Unchanged);
        }
        self.change_group_config(addr, Some(&before), &after)
            .await?;
        if is_new {
            return Ok(GroupOutcome::Created);
        }
        Ok(GroupOutcome::Changed(Box::new(before)))
    }

    /// Deletes a group on every broker of `scope`, then its retry topic unless another group shares it, and
    /// its dead letters unless they are to be kept (codes 207, 215, 216).
    pub async fn delete_group(
        &self,
        group: &GroupName,
        clean_offsets: bool,
        keep_dead_letters: bool,
        scope: &Scope,
    ) -> Result<GroupDeletion, TargetError> {
        let targets = self.targets(scope).await?;
        let header = DeleteGroup {
            group_name: group.as_str().into(),
            clean_offset: clean_offsets,
        };
        let reach = Reach::of(scope);
        let delete = &reach.mark(request(request_code::DELETE_SUBSCRIPTIONGROUP, &header));
        let work = |addr: String| async move { self.tell(&addr, delete.clone()).await };
        let brokers = ask_all(targets.clone(), work).await;
        let mut deletion = GroupDeletion {
            brokers,
            retry_topic: None,
            dead_letters: None,
        };
        if !deletion.brokers.is_complete() {
            return Ok(deletion);
        }
        if let Ok(topic) = TopicName::parse(&system::retry_topic(group.as_str()))
            && !self.may_be_shared(&topic, group, &targets).await
        {
            deletion.retry_topic = self.delete_own_topic(&topic, targets.clone(), reach).await;
        }
        if !keep_dead_letters
            && let Ok(topic) = TopicName::parse(&system::dlq_topic(group.as_str()))
        {
            deletion.dead_letters = self.delete_own_topic(&topic, targets, reach).await;
        }
        Ok(deletion)
    }

    /// Whether another group may have retries in the retry topic of `group`: `%RETRY%a_b` also serves the pops of
    /// the topic `b` by the group `a`. A broker that does not say counts as a yes.
    async fn may_be_shared(
        &self,
        topic: &TopicName,
        group: &GroupName,
        targets: &[Target],
    ) -> bool {
        if !group.as_str().contains('_') {
            return false;
        }
        let pops_it = |reader: &String| popped_topic(topic.as_str(), reader) != topic.as_str();
        for addr in targets.iter().filter_map(|it| it.addr.as_deref()) {
            match self.readers_at(addr, topic).await {
                Ok(readers) if !readers.iter().any(pops_it) => {}
                Ok(_) | Err(_) => return true,
            }
        }
        false
    }

    /// Deletes a topic that may not be there. Brokers are asked in any case, for a topic that no
    /// NameServer knows yet may be there; but then there is nothing to tell unless it failed.
    async fn delete_own_topic(
        &self,
        topic: &TopicName,
        targets: Vec<Target>,
        reach: Reach,
    ) -> Option<TopicDeletion> {
        let was_there = self.registered_route(topic).await.is_ok();
        let deletion = self.delete_topic_at(topic, targets, None, reach).await;
        (was_there || !deletion.is_complete()).then_some(deletion)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_keeps_what_it_does_not_name() {
        let before = SubscriptionGroupConfig {
            retry_max_times: 3,
            consume_message_orderly: true,
            ..SubscriptionGroupConfig::named("g")
        };
        let change = GroupChange {
            consume_enable: Some(false),
            ..GroupChange::default()
        };
        let after = change.apply(before.clone());
        assert_eq!(
            after,
            SubscriptionGroupConfig {
                consume_enable: false,
                ..before
            }
        );
    }
}
