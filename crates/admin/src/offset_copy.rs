//! Gives a consumer group the offsets of another.
//!
//! Each queue is reset rather than cloned (code 314), because running members would overwrite a cloned offset with their
//! next commit.
//!
//! **Invariant:** only a queue in which the source has an offset is touched, and a broker's offsets are all read before
//! one is set. Retries belong to their group, and are not copied. Each queue that is left out is reported, and so is each
//! offset that was set before a failure.

use rmq_types::{GroupName, QueueOffset, TopicName, pop::popped_topic, system};
use serde::Serialize;

use crate::{
    AdminClient, AskError, QueueProgress, ResetTo, Scope, Stepwise, TargetError, answers::Steps,
    holds_originals,
};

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

/// Why the offset of a queue is not copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Uncopied {
    /// The source has none there.
    NoOffset,
    /// The queue holds retries, which the destination does not read.
    Retries,
    /// The queue holds dead letters, or belongs to the system.
    SystemTopic,
}

/// A queue of a broker in which the destination does not go on where the source is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UncopiedQueue {
    /// The topic.
    pub topic: String,
    /// The queue's ID.
    pub queue: u32,
    /// Why.
    pub reason: Uncopied,
    /// The messages there that the source has not consumed.
    pub unread: i64,
    /// The offset that the destination keeps in a queue where the source has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stays_at: Option<u64>,
}

impl UncopiedQueue {
    fn of(progress: &QueueProgress, reason: Uncopied) -> Self {
        Self {
            topic: progress.topic.clone(),
            queue: progress.queue.id,
            reason,
            unread: progress.lag(),
            stays_at: None,
        }
    }
}

/// What a copy came to on one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopyOutcome {
    /// The offsets that were set, or that a dry run would set.
    pub moves: Vec<CopiedOffset>,
    /// The queues that were left out.
    pub uncopied: Vec<UncopiedQueue>,
}

impl OffsetCopy<'_> {
    /// Whether a stored topic can hold the source's retries of the topic in question.
    fn concerns_retries(&self, stored: &str) -> bool {
        let source = self.source.as_str();
        let popped = popped_topic(stored, source);
        let is_popped = popped != stored && self.topic.is_none_or(|it| it.as_str() == popped);
        is_popped || stored == system::retry_topic(source)
    }
}

impl AdminClient {
    /// Copies the offsets on each master of `scope` (codes 208, 14 and 222).
    pub async fn copy_offsets(
        &self,
        copy: OffsetCopy<'_>,
        scope: &Scope,
    ) -> Result<Stepwise<CopyOutcome>, TargetError> {
        let work = |addr: String| async move {
            let mut made = CopyOutcome::default();
            let outcome = self.copy_offsets_at(&addr, copy, &mut made).await;
            Ok(Steps { made, outcome })
        };
        Ok(Stepwise::of(self.ask_scope(scope, work).await?))
    }

    async fn copy_offsets_at(
        &self,
        addr: &str,
        copy: OffsetCopy<'_>,
        made: &mut CopyOutcome,
    ) -> Result<(), AskError> {
        let mut moves = Vec::new();
        for progress in self.source_queues(addr, copy).await? {
            let topic = TopicName::parse(&progress.topic).ok();
            let Some(topic) = topic.filter(|it| holds_originals(it.as_str())) else {
                let reason = if progress.topic.starts_with(system::RETRY_PREFIX) {
                    Uncopied::Retries
                } else {
                    Uncopied::SystemTopic
                };
                if progress.lag() > 0 {
                    made.uncopied.push(UncopiedQueue::of(&progress, reason));
                }
                continue;
            };
            let queue = progress.queue.id;
            let before = self
                .committed(addr, copy.destination, &topic, queue)
                .await?
                .map(QueueOffset::get);
            // The progress has 0 for a queue without an offset.
            let Some(offset) = self.committed(addr, copy.source, &topic, queue).await? else {
                made.uncopied.push(UncopiedQueue {
                    stays_at: before,
                    ..UncopiedQueue::of(&progress, Uncopied::NoOffset)
                });
                continue;
            };
            let first = self.min_offset(addr, &topic, queue).await?;
            let end = self.max_offset(addr, &topic, queue).await?;
            let moved = CopiedOffset {
                topic: progress.topic,
                queue,
                from: before,
                to: offset.min(end).max(first).get(),
            };
            moves.push((topic, moved));
        }
        for (topic, moved) in moves {
            if !copy.dry_run {
                let to = ResetTo::Offset(QueueOffset::new(moved.to));
                self.reset_at(addr, copy.destination, &topic, Some(moved.queue), to)
                    .await
                    .outcome?;
            }
            made.moves.push(moved);
        }
        Ok(())
    }

    /// The source's progress in the topics to copy, and in their retries.
    async fn source_queues(
        &self,
        addr: &str,
        copy: OffsetCopy<'_>,
    ) -> Result<Vec<QueueProgress>, AskError> {
        let mut queues = self
            .progress_at(addr, copy.source, copy.topic)
            .await?
            .queues;
        if copy.topic.is_some_and(|it| holds_originals(it.as_str())) {
            let all = self.progress_at(addr, copy.source, None).await?.queues;
            queues.extend(
                all.into_iter()
                    .filter(|it| copy.concerns_retries(&it.topic)),
            );
        }
        Ok(queues)
    }
}
