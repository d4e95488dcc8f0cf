//! Reading a system queue in order.
//!
//! **Invariant:** the cursor passes a record only after its reader has taken it, or if it has expired or is
//! damaged beyond repair.

use std::{cell::Cell, ops::ControlFlow};

use rmq_protocol::message::Record;
use rmq_store::{ReadRequest, ReadStatus};

use super::Shared;

const BATCH_RECORDS: usize = 256;
const BATCH_BYTES: usize = 4 << 20;

/// A position in a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueCursor<'a> {
    topic: &'a str,
    queue_id: u32,
    /// The offset of the next record.
    pub(crate) next: i64,
}

/// Why a read ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// Every committed record was read.
    End,
    /// The reader did not take the next record.
    Paused,
    /// The next record cannot be read now, for example until it is repaired.
    Blocked,
}

impl<'a> QueueCursor<'a> {
    pub(crate) fn new(topic: &'a str, queue_id: u32, next: i64) -> Self {
        Self {
            topic,
            queue_id,
            next,
        }
    }

    /// Gives each record and its offset to `take` until that breaks. May wait for the disk.
    pub(crate) fn read(
        &mut self,
        shared: &Shared,
        take: impl FnMut(i64, &Record<'_>) -> ControlFlow<()>,
    ) -> Stop {
        self.read_while(shared, |_| true, take)
    }

    /// As [`Self::read`], but pauses at the first tags code that `is_ready` rejects, without reading its record.
    pub(crate) fn read_while(
        &mut self,
        shared: &Shared,
        is_ready: impl Fn(i64) -> bool,
        mut take: impl FnMut(i64, &Record<'_>) -> ControlFlow<()>,
    ) -> Stop {
        let paused = Cell::new(false);
        let filter = |tags_code: i64| {
            paused.set(paused.get() || !is_ready(tags_code));
            !paused.get()
        };
        loop {
            let from = self.next;
            let outcome = shared.read_queue(&ReadRequest {
                topic: self.topic,
                queue_id: self.queue_id,
                offset: from,
                max_messages: BATCH_RECORDS,
                max_bytes: BATCH_BYTES,
                filter: &filter,
            });
            for (bytes, &offset) in outcome.messages.iter().zip(&outcome.queue_offsets) {
                self.next = offset;
                match Record::decode(bytes) {
                    Ok((record, _)) if take(offset, &record).is_break() => return Stop::Paused,
                    Ok(_) => {}
                    Err(error) => tracing::error!(
                        topic = self.topic, queue = self.queue_id, offset, %error,
                        "skipping a record that cannot be decoded"
                    ),
                }
                self.next = offset + 1;
            }
            if paused.take() {
                // The store asks about a few entries beyond a full batch.
                if outcome.messages.is_empty() || outcome.next > self.next {
                    return Stop::Paused;
                }
                continue;
            }
            match outcome.status {
                ReadStatus::OffsetOverflowOne
                | ReadStatus::OffsetOverflowBadly
                | ReadStatus::NoMatchedLogicQueue
                | ReadStatus::NoMessageInQueue => return Stop::End,
                _ if outcome.next <= from => return Stop::Blocked,
                _ => self.next = outcome.next,
            }
        }
    }
}
