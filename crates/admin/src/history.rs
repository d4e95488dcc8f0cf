//! What brokers remember of a group beyond its offsets: its subscriptions, and its resent dead letters.
//!
//! **Invariant:** a broker that does not keep this, such as Java's, counts as remembering nothing.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{Expression, GroupHistory, MessageModel, ResentRange, Subscriptions},
    header::{ConsumerGroupHeader, GET_GROUP_HISTORY, MARK_RESENT, MarkResent},
};
use rmq_types::GroupName;

use crate::{
    AdminClient, Answers, AskError, Found, Members, ReadError, answers::in_parallel,
    client::request, offset::wire,
};

/// Tells which of a group's dead letters were resent. It asks each broker once.
#[derive(Debug)]
pub struct ResentLetters {
    admin: AdminClient,
    group: GroupName,
    brokers: BTreeMap<String, Vec<ResentRange>>,
}

impl ResentLetters {
    /// Whether a dead letter of the group was resent.
    pub async fn contains(&mut self, letter: &Found) -> Result<bool, ReadError> {
        let broker = &letter.queue.broker;
        if !self.brokers.contains_key(broker) {
            // Replicas have the marks too, and still serve the letters while there is no master.
            let (_, mut cluster) = self.admin.cluster_info().await?;
            let members = cluster.broker_addr_table.remove(broker);
            let addr = members.and_then(|it| it.broker_addrs.into_values().next());
            let addr = addr.ok_or_else(|| AskError::no_master(broker))?;
            let history = self.admin.history_at(&addr, &self.group).await?;
            self.brokers.insert(broker.clone(), history.resent);
        }
        let offset = wire(letter.message.queue_offset);
        let mut ranges = self.brokers.get(broker).into_iter().flatten();
        Ok(ranges.any(|it| it.queue == letter.queue.id && (it.start..it.end).contains(&offset)))
    }
}

impl AdminClient {
    pub(crate) async fn history_at(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<GroupHistory, AskError> {
        let header = ConsumerGroupHeader {
            consumer_group: group.as_str().into(),
        };
        let request = request(GET_GROUP_HISTORY, &header);
        match self.fetch(addr, request, GroupHistory::from_json).await {
            Err(error) if error.is_unsupported() => Ok(GroupHistory::default()),
            history => history,
        }
    }

    /// A group's history on the brokers that have just responded. Members connect to all of them, so the
    /// one that knows the most is taken.
    pub async fn group_history<T>(&self, group: &GroupName, brokers: &Answers<T>) -> GroupHistory {
        let addrs = brokers
            .successes()
            .filter_map(|(target, _)| target.addr.clone());
        let histories = in_parallel(addrs.collect(), |addr: String| async move {
            self.history_at(&addr, group).await.ok()
        });
        let knows = |it: &GroupHistory| {
            (
                it.conflicts.len(),
                it.last.broadcasting,
                it.last.topics.len(),
            )
        };
        let histories = histories.await.into_iter().flatten();
        histories.max_by_key(knows).unwrap_or_default()
    }

    /// How a group subscribes on a broker now, or how it did last if it is offline.
    pub(crate) async fn subscriptions_at(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<Subscriptions, AskError> {
        let Members {
            how: Some(online), ..
        } = self.members(addr, group).await?
        else {
            return Ok(self.history_at(addr, group).await?.last);
        };
        let topics = online.subscription_table.iter();
        Ok(Subscriptions {
            broadcasting: online.message_model == MessageModel::Broadcasting,
            topics: topics
                .map(|(topic, it)| (topic.clone(), Expression::of(it)))
                .collect(),
        })
    }

    /// Prepares to look up which dead letters of a group were resent.
    #[must_use]
    pub fn resent_letters(&self, group: &GroupName) -> ResentLetters {
        ResentLetters {
            admin: self.clone(),
            group: group.clone(),
            brokers: BTreeMap::new(),
        }
    }

    pub(crate) async fn mark_resent(
        &self,
        group: &GroupName,
        letter: &Found,
    ) -> Result<(), ReadError> {
        let addr = self.master_of(&letter.queue.broker).await?;
        let header = MarkResent {
            consumer_group: group.as_str().into(),
            queue_id: letter.queue.id as i32,
            offset: wire(letter.message.queue_offset),
        };
        match self.ask(&addr, request(MARK_RESENT, &header)).await {
            Err(error) if !error.is_unsupported() => Err(error.into()),
            _ => Ok(()),
        }
    }
}
