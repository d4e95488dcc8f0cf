//! Reading a queue for a client, wherever its messages are.
//!
//! **Invariant:** a reader passes a message only if its filter rejects it, it has expired, or the catalogue shows
//! that the archive lacks it. The last case is logged and counted.

use std::sync::{Arc, atomic::Ordering};

use rmq_store::{Patience, QueueBounds, ReadOutcome, ReadRequest, ReadStatus};
use rmq_types::light;

use super::{ArchivedQueue, Chunk, Elsewhere, Pending, Tier, without_deletion};
use crate::shared::{Filter, Shared};

/// A read ends once its filter has rejected this many bytes, so that it does not hold its thread.
const REJECTED_BYTES_MAX: usize = 1 << 20;

pub(super) enum Located {
    /// The queue begins at this later offset.
    Expired(i64),
    In(Arc<Chunk>),
}

/// Needs the exact start of the queue only if the message is missing or too old.
pub(super) fn locate(
    tier: &dyn Tier,
    queue: &ArchivedQueue<'_>,
    offset: i64,
    reads_ahead: bool,
) -> Result<Located, Pending> {
    let known = tier.start(queue, queue.usual_lag());
    if offset >= known.unwrap_or_else(|(bound, _)| bound) {
        let chunk = tier.chunk(queue, offset, reads_ahead)?;
        if chunk
            .get(offset)
            .is_some_and(|it| it.stored_at >= queue.cutoff())
        {
            return Ok(Located::In(chunk));
        }
    }
    let start = tier.start(queue, 0).map_err(|(_, pending)| pending)?;
    if offset < start {
        return Ok(Located::Expired(start));
    }
    tier.chunk(queue, offset, reads_ahead).map(Located::In)
}

impl Elsewhere {
    fn note_gap(&self, request: &ReadRequest<'_>, next: i64) {
        tracing::error!(
            topic = ?request.topic,
            queue = request.queue_id,
            offset = request.offset,
            next,
            "a consumer is skipping messages that the archive lacks"
        );
        let count = next.abs_diff(request.offset);
        self.skipped.fetch_add(count, Ordering::Relaxed);
    }
}

impl Shared {
    /// Reads the retained messages that a subscription selects. `patience` is for the disk: what must be fetched
    /// from the archive is [`ReadStatus::Elsewhere`].
    #[inline]
    pub(crate) fn read_filtered(
        &self,
        request: &ReadRequest<'_>,
        filter: &Filter,
        patience: Patience,
    ) -> ReadOutcome {
        let (topic, id) = (request.topic, request.queue_id);
        if self.reads.starts.retained_start(topic, id) == 0 && !self.reads_archive(topic) {
            let mut outcome = self.read_volume(request, filter, patience);
            if light::is_light(topic) {
                self.hide_unretained(&mut outcome);
            }
            return outcome;
        }
        without_deletion(&self.store, || {
            self.read_retained(request, filter, patience)
        })
    }

    fn read_retained(
        &self,
        request: &ReadRequest<'_>,
        filter: &Filter,
        patience: Patience,
    ) -> ReadOutcome {
        let (topic, id, offset) = (request.topic, request.queue_id, request.offset);
        let volume = self.volume_bounds(topic, id);
        let bounds = self.queues().retained((topic, id), volume, false);
        let empty = |status, next| ReadOutcome::empty(status, next, bounds.min, bounds.max);
        if (self.reads.starts.retained_start(topic, id)..volume.min).contains(&offset)
            && let Some((tier, queue)) = self.archived((topic, id), volume.min)
        {
            return match locate(tier, &queue, offset, request.max_messages > 1) {
                Ok(Located::In(chunk)) => self.read_chunk(request, filter, &chunk, bounds),
                Ok(Located::Expired(start)) => ReadOutcome {
                    min: start,
                    ..empty(ReadStatus::OffsetTooSmall, start)
                },
                Err(_) => empty(ReadStatus::Elsewhere, offset),
            };
        }
        if offset < bounds.min && bounds.max > 0 {
            return empty(ReadStatus::OffsetTooSmall, bounds.min);
        }
        let mut outcome = self.read_volume(request, filter, patience);
        match outcome.status {
            // The queue's file could not be read for the bounds.
            ReadStatus::OffsetTooSmall => return empty(ReadStatus::OffsetFoundNull, offset),
            ReadStatus::OffsetFoundNull => {}
            _ => (outcome.min, outcome.max) = (bounds.min, bounds.max.max(outcome.max)),
        }
        outcome
    }

    fn read_chunk(
        &self,
        request: &ReadRequest<'_>,
        filter: &Filter,
        chunk: &Chunk,
        bounds: QueueBounds,
    ) -> ReadOutcome {
        let messages = chunk.since(request.offset);
        let first = messages.first().map_or(chunk.offsets.end, |it| it.offset);
        let mut outcome =
            ReadOutcome::empty(ReadStatus::NoMatchedMessage, first, bounds.min, bounds.max);
        if first > request.offset {
            self.reads.elsewhere.note_gap(request, first);
            outcome.status = ReadStatus::MessageWasRemoving;
            return outcome;
        }
        let most = self.settings.get().max_transfer_count_in_memory.get() as usize;
        let mut rejected = 0;
        for message in messages {
            let (count, size) = (outcome.messages.len(), message.record.len());
            let is_full = count >= request.max_messages.min(most)
                || (count > 0 && outcome.bytes + size > request.max_bytes);
            if is_full || message.offset != outcome.next || rejected >= REJECTED_BYTES_MAX {
                break;
            }
            outcome.next += 1;
            if filter.selects(&message.record) {
                outcome.status = ReadStatus::Found;
                outcome.bytes += size;
                outcome.messages.push(message.record.clone());
                outcome.queue_offsets.push(message.offset);
            } else {
                rejected += size;
            }
        }
        let count = outcome.messages.len() as u64;
        self.reads
            .elsewhere
            .served
            .fetch_add(count, Ordering::Relaxed);
        outcome
    }
}
