//! Gives a consumer group the offsets of another.
//!
//! Each queue is reset rather than cloned (code 314), because running members would overwrite a cloned offset with their
//! next commit.
//!
//! **Invariant:** only a queue in which the source has an offset is touched, and a broker's offsets are all read before
//! one is set. Retries belong to their group, and are not copied.

use rmq_types::{GroupName, QueueOffset, TopicName};
use serde::Serialize;

use crate::{AdminClient, Answers, AskError, ResetTo, Scope, TargetError, holds_originals};

/// Which offsets to copy.
#[derive(Clone, Copy, Debug)]
pub struct OffsetCopy<'a> {
    /// The group whose offsets are read.
    pub source: &'a GroupName,
    /// The group that gets them.
    pub destination: &'a GroupName,
    /// Only this topic, instead of all that the source reads.
    pub topic: Option<&'a TopicName>,
    /// Read the offsets, but set none.
    pub dry_run: bool,
}

/// How the destination moves in one queue of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CopiedOffset {
    /// The topic.
    pub topic: String,
    /// The queue's ID.
    pub queue: u32,
    /// The destination's offset before, if it had one.
    pub from: Option<u64>,
    /// The source's offset, or the nearest one that the queue still has.
    pub to: u64,
}

impl AdminClient {
    /// Copies the offsets on each master of `scope` (codes 208, 14 and 222).
    pub async fn copy_offsets(
        &self,
        copy: OffsetCopy<'_>,
        scope: &Scope,
    ) -> Result<Answers<Vec<CopiedOffset>>, TargetError> {
        let work = |addr: String| async move { self.copy_offsets_at(&addr, copy).await };
        self.ask_scope(scope, work).await
    }

    async fn copy_offsets_at(
        &self,
        addr: &str,
        copy: OffsetCopy<'_>,
    ) -> Result<Vec<CopiedOffset>, AskError> {
        let mut moves = Vec::new();
        for progress in self
            .progress_at(addr, copy.source, copy.topic)
            .await?
            .queues
        {
            let topic = TopicName::parse(&progress.topic).ok();
            let Some(topic) = topic.filter(|it| holds_originals(it.as_str())) else {
                continue;
            };
            let queue = progress.queue.id;
            // The progress has 0 for a queue without an offset.
            let Some(offset) = self.committed(addr, copy.source, &topic, queue).await? else {
                continue;
            };
            let first = self.min_offset(addr, &topic, queue).await?;
            let end = self.max_offset(addr, &topic, queue).await?;
            let before = self
                .committed(addr, copy.destination, &topic, queue)
                .await?;
            let moved = CopiedOffset {
                topic: progress.topic,
                queue,
                from: before.map(QueueOffset::get),
                to: offset.min(end).max(first).get(),
            };
            moves.push((topic, moved));
        }
        for (topic, moved) in moves.iter().filter(|_| !copy.dry_run) {
            let to = ResetTo::Offset(QueueOffset::new(moved.to));
            self.reset_at(addr, copy.destination, topic, Some(moved.queue), to)
                .await?;
        }
        Ok(moves.into_iter().map(|(_, moved)| moved).collect())
    }
}
