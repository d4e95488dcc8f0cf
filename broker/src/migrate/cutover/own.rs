//! The steps of a cut-over that read or change this group's own store and tables.
//!
//! **Invariant:** the tables are changed only while this broker serves as the promoted master.

use std::{collections::BTreeMap, sync::Arc};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rmq_protocol::{
    body::{ConsumerOffsets, PERM_WRITE, SubscriptionGroupWrapper, TopicConfig, TopicStatsTable},
    remoting::{Command, request_code as code},
};
use rmq_types::system;

use super::{
    CutOvers,
    machine::DIFFERS,
    old::{IN_FLIGHT, topic_request},
    record::Record,
};
use crate::{
    files::PersistError,
    metadata::committed_in,
    migrate::follow::Problem,
    shared::{Shared, change_log},
};

/// Committed offsets by `topic@group` and queue.
pub(super) type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

fn differs(what: &str) -> Problem {
    let message = format!("the copy differs from the old master: {what}");
    Problem::new(DIFFERS, message)
}

/// The offsets of users' groups that have changed since `before`. The others would undo a reset in this group.
pub(super) fn news(before: &Offsets, now: &Offsets) -> Offsets {
    let mut news = now.clone();
    news.retain(|key, queues| {
        let known = before.get(key);
        queues.retain(|id, offset| known.and_then(|it| it.get(id)) != Some(offset));
        // The old master's checks and revivals count for nothing once it cannot write.
        let group = key.split_once('@').map(|(_, group)| group);
        !queues.is_empty() && group.is_some_and(|it| !system::is_system_group(it))
    });
    news
}

impl CutOvers {
    /// Copies the rest, and returns the end of the log if the queue ends and the tables are the old master's.
    pub(super) async fn compare(&self, addr: &str) -> Result<u64, Problem> {
        let end = self.follower.catch_up().await?;
        let (tables, topics) = (&self.shared.tables, self.topics(addr).await?);
        let shape = |it: &TopicConfig| (it.read_queue_nums, it.write_queue_nums, it.perm);
        for (name, theirs) in &topics {
            if tables.topics().get(name).map(|it| shape(&it)) != Some(shape(theirs)) {
                return Err(differs(&format!("topic {name} has other settings")));
            }
        }
        let request = Command::request(code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
        let groups = self.fetch(addr, request, SubscriptionGroupWrapper::from_json);
        let mut groups = groups.await?.subscription_group_table.into_keys();
        if let Some(name) = groups.find(|name| !tables.groups().contains(name)) {
            return Err(differs(&format!("it lacks the consumer group {name}")));
        }
        let compared = stream::iter(topics.into_keys())
            .map(|topic| async move { self.compare_queues(addr, &topic).await });
        let compared = compared.buffer_unordered(IN_FLIGHT);
        compared.try_collect::<Vec<()>>().await?;
        Ok(end)
    }

    async fn compare_queues(&self, addr: &str, topic: &str) -> Result<(), Problem> {
        let request = topic_request(code::GET_TOPIC_STATS_INFO, topic);
        let stats = self
            .fetch(addr, request, TopicStatsTable::from_json)
            .await?;
        for (queue, theirs) in stats.offset_table {
            let Ok(id) = u32::try_from(queue.queue_id) else {
                continue;
            };
            let (ours, theirs) = (self.queue_end(topic, id), theirs.max_offset);
            if ours != theirs {
                return Err(differs(&format!(
                    "queue {id} of {topic} ends at {ours} and not at {theirs}"
                )));
            }
        }
        Ok(())
    }

    fn queue_end(&self, topic: &str, id: u32) -> i64 {
        let stored = self.shared.store.next_queue_offset(topic, id);
        let log = self.shared.role.change_log();
        let expired = log.map(|log| log.old_queues.end_of(topic, id));
        stored.max(expired).unwrap_or(0)
    }

    /// Runs a change of the tables off the runtime's threads.
    async fn change(
        &self,
        change: impl FnOnce(&Shared) -> Result<(), PersistError> + Send + 'static,
    ) -> Result<(), Problem> {
        if self.shared.role.is_migrating() || !self.follower.is_leading() {
            return Err(Problem::new("NotServing", "this broker does not serve yet"));
        }
        let shared = Arc::clone(&self.shared);
        let changed = tokio::task::spawn_blocking(move || change(&shared)).await;
        let changed = changed.map_err(|error| Problem::new("Storage", error.to_string()))?;
        changed.map_err(|error| Problem::new("Storage", error.to_string()))
    }

    pub(super) async fn reopen(&self, record: &Record) -> Result<(), Problem> {
        let drained = record.drained.clone();
        self.change(move |shared| {
            let closed = drained.into_iter().filter_map(|(name, perm)| {
                let topic = shared.tables.topics().get(&name)?;
                (topic.perm == perm & !PERM_WRITE).then(|| TopicConfig {
                    perm,
                    ..TopicConfig::clone(&topic)
                })
            });
            shared.put_topics(closed.collect())
        })
        .await?;
        // The record moves on next, and a later master would not repeat this.
        let (shared, end) = (Arc::clone(&self.shared), self.shared.store.max_offset());
        let is_replicated = tokio::task::spawn_blocking(move || {
            let member = shared.role.member();
            member.is_none_or(|it| it.await_acknowledged(end, std::time::Duration::from_secs(1)))
        });
        if is_replicated.await.unwrap_or(false) {
            return Ok(());
        }
        let message = "the replicas do not have the topics' permissions yet";
        Err(Problem::new("ReplicasBehind", message))
    }

    pub(super) async fn register(&self) -> Result<(), Problem> {
        self.change(|shared| {
            let touched = shared.tables.topics().touch(shared.now());
            change_log::replicate(shared);
            shared.registrar.refresh();
            touched
        })
        .await
    }

    /// `merged` is the old master's table at the last merge.
    pub(super) async fn merge(&self, record: &Record, merged: &mut Offsets) -> Result<(), Problem> {
        let request = Command::request(code::GET_ALL_CONSUMER_OFFSET);
        let theirs = self.fetch(&record.source, request, ConsumerOffsets::from_json);
        let theirs = committed_in(theirs.await?);
        // Asked afterwards, so that no offset counts a message that this group lacks.
        if self.look(&record.source).await?.log_end > record.end {
            return Ok(());
        }
        let offsets = ConsumerOffsets {
            offset_table: news(merged, &theirs),
            ..ConsumerOffsets::default()
        };
        self.change(|shared| {
            shared.tables.offsets().merge(offsets);
            Ok(())
        })
        .await?;
        *merged = theirs;
        Ok(())
    }
}
