//! The steps of a cut-over that read or change this group's own store and tables.
//!
//! **Invariant:** the tables are changed only while this broker serves as the promoted master.

use std::{collections::BTreeMap, sync::Arc};

use rmq_protocol::{
    body::{ConsumerOffsets, PERM_WRITE, TopicConfig},
    remoting::{Command, request_code as code},
};
use rmq_types::system;

use super::{CutOvers, record::Record};
use crate::{
    files::PersistError,
    metadata::committed_in,
    migrate::follow::Problem,
    shared::{Shared, change_log},
};

/// Committed offsets by `topic@group` and queue.
pub(super) type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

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

/// Java 4 keeps the offsets of a deleted topic, with which groups would skip the messages of a new one. Lite topics
/// are deleted by a record, which a follower cannot append.
fn forget_deleted_topics(shared: &Shared) {
    let _nobody_creates_one = shared.tables.writing();
    let deleted = shared.role.migration().get().deleted_topics.into_keys();
    for topic in deleted.filter(|it| !shared.tables.topics().contains(it)) {
        shared.tables.offsets().remove_topic(&topic);
        if shared.store.lite_topic_count(&topic) > 0
            && let Err(error) = shared.store.delete_lite_topics(&topic, |_| {})
        {
            tracing::warn!(topic, %error, "cannot delete the lite topics of a deleted topic");
        }
    }
}

impl CutOvers {
    /// Runs `work` on a thread that may wait for the disk.
    pub(super) async fn on_worker<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let shared = Arc::clone(&self.shared);
        let done = tokio::task::spawn_blocking(move || work(&shared)).await;
        done.map_err(|error| Problem::new("Storage", error.to_string()))
    }

    /// Runs a change of the tables off the runtime's threads.
    async fn change(
        &self,
        change: impl FnOnce(&Shared) -> Result<(), PersistError> + Send + 'static,
    ) -> Result<(), Problem> {
        if self.shared.role.is_migrating() || !self.follower.is_leading() {
            return Err(Problem::new("NotServing", "this broker does not serve yet"));
        }
        let changed = self.on_worker(change).await?;
        changed.map_err(|error| Problem::new("Storage", error.to_string()))
    }

    pub(super) async fn reopen(&self, record: &Record) -> Result<(), Problem> {
        let drained = record.drained.clone();
        self.change(move |shared| {
            forget_deleted_topics(shared);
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
            shared.peers.registrar.refresh();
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
        let mut offset_table = news(merged, &theirs);
        offset_table.retain(|key, _| {
            let topic = key.split_once('@').map_or("", |(topic, _)| topic);
            self.shared.store.deleted_below(topic).get() < record.end
        });
        let offsets = ConsumerOffsets {
            offset_table,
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
