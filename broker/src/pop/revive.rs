//! The records of the revive topic: written, noted, and up to where they are done with.
//!
//! **Invariant:** a record is announced to its revive queue before it is appended, so the offset of
//! the revive group never passes one that is not noted yet. No lock is held meanwhile: what the log
//! lets go with a record may write others on the same thread. A record counts as written when a
//! message in its place would be answered: on the disk, or on enough replicas.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use rmq_pop::{AckWrite, Action, CheckpointWrite, RecordKey, ReviveQueue};
use rmq_protocol::{
    message::properties::{self, names},
    pop::{
        ACK_TAG, AckRecord, BATCH_ACK_TAG, CHECKPOINT_LEAD_MILLIS, CHECKPOINT_TAG, CheckpointRecord,
    },
};
use rmq_store::{AppendError, Appended};
use rmq_types::{
    ClusterName, CommitLogOffset, QueueOffset,
    pop::{REVIVE_GROUP, REVIVE_QUEUES, revive_topic},
};

use super::{Cell, Pops, step};
use crate::{config::Identity, shared::copy, sync::unless_nested};

/// How the writing of a checkpoint went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recorded {
    /// It stands there.
    At(QueueOffset),
    /// It counts when the log is kept up to here.
    Later(CommitLogOffset),
    /// It does not.
    Failed,
}

/// A record that waits for its flush.
#[derive(Debug)]
struct Pending {
    end: CommitLogOffset,
    cell: Arc<Cell>,
    key: RecordKey,
    at: QueueOffset,
}

/// The revive topic of this broker.
#[derive(Debug)]
pub(crate) struct Revive {
    topic: String,
    queues: Vec<Mutex<ReviveQueue>>,
    /// Bounded by the machine: at twice its limit of unsaved checkpoints a queue gives nothing.
    pending: Mutex<VecDeque<Pending>>,
}

impl Revive {
    pub(super) fn new(cluster: &ClusterName) -> Self {
        let queues = (0..REVIVE_QUEUES).map(|_| Mutex::default());
        Self {
            topic: revive_topic(cluster.as_str()),
            queues: queues.collect(),
            pending: Mutex::default(),
        }
    }

    /// Its name.
    pub(super) fn topic(&self) -> &str {
        &self.topic
    }

    /// Nobody waits for records any more.
    pub(super) fn forget_pending(&self) {
        self.pending.lock().clear();
    }

    /// Its queues.
    pub(super) fn queues(&self) -> impl Iterator<Item = (u8, &Mutex<ReviveQueue>)> {
        (0..).zip(&self.queues)
    }

    pub(super) fn queue(&self, number: u8) -> Option<&Mutex<ReviveQueue>> {
        self.queues.get(usize::from(number))
    }

    /// Records not done with, by queue.
    pub(crate) fn lags(&self) -> impl Iterator<Item = (u8, usize)> {
        self.queues()
            .map(|(number, queue)| (number, queue.lock().lag()))
    }
}

pub(super) fn write_checkpoint(pops: &Pops, cell: &Arc<Cell>, write: &CheckpointWrite) -> Recorded {
    let record = checkpoint_record(&pops.shared.identity, cell, write);
    let deliver_at = record.revive_time().saturating_sub(CHECKPOINT_LEAD_MILLIS);
    let message = (CHECKPOINT_TAG, record.key(), deliver_at, record.to_json());
    match append(pops, write.revive_queue, &message, 1) {
        Ok(appended) => {
            let at = appended.queue_offset;
            pops.counters.checkpoints_written.add(1);
            if !pops.shared.answers_late(&pops.shared.settings.get()) {
                return Recorded::At(at);
            }
            let (end, cell, key) = (appended.end, Arc::clone(cell), write.key);
            let pending = Pending { end, cell, key, at };
            pops.revive.pending.lock().push_back(pending);
            // The flush may have passed before.
            durable(pops, pops.shared.kept_offset());
            Recorded::Later(end)
        }
        Err(error) => {
            let place = &cell.place;
            tracing::warn!(topic = %place.stored, group = %place.group, queue = place.queue, %error,
                "cannot write a pop checkpoint; will retry");
            Recorded::Failed
        }
    }
}

fn checkpoint_record(
    identity: &Identity,
    cell: &Cell,
    write: &CheckpointWrite,
) -> CheckpointRecord {
    let start = write.start.get();
    let diff = |offset: &QueueOffset| i32::try_from(offset.get() - start).unwrap_or(i32::MAX);
    CheckpointRecord {
        bit_map: write.done_bits as i32,
        broker_name: Some(identity.name.to_string()),
        group: cell.place.group.to_string(),
        offset_diffs: Some(write.messages.iter().map(diff).collect()),
        invisible_time: write.invisible_millis.into(),
        count: write.messages.len() as i8,
        pop_time: write.pop_time.millis(),
        queue_id: cell.place.queue as i32,
        revive_offset: 0,
        put_again: None,
        start_offset: start as i64,
        suspended: false,
        topic: cell.place.stored.to_string(),
    }
}

pub(super) fn write_acks(pops: &Pops, cell: &Cell, write: &AckWrite) {
    let place = &cell.place;
    let deliver_at = write.pop_time.plus_millis(write.invisible_millis.into());
    let offsets = write.messages.iter().map(|one| one.get() as i64);
    let (tag, ack_offset, ack_offsets) = match *write.messages.as_slice() {
        [one] => (ACK_TAG, one.get() as i64, Vec::new()),
        _ => (BATCH_ACK_TAG, -1, offsets.collect()),
    };
    let record = AckRecord {
        ack_offset,
        ack_offsets,
        broker_name: Some(pops.shared.identity.name.to_string()),
        group: place.group.to_string(),
        pop_time: write.pop_time.millis(),
        queue_id: place.queue as i32,
        start_offset: write.start.get() as i64,
        topic: place.stored.to_string(),
    };
    let message = (tag, record.key(), deliver_at.millis(), record.to_json());
    match append(pops, write.revive_queue, &message, 0) {
        Ok(_) => pops.counters.acks_written.add(1),
        Err(error) => {
            tracing::warn!(topic = %place.stored, group = %place.group, queue = place.queue, %error,
                "cannot write an ack; its message may be redelivered after a restart");
        }
    }
}

/// Appends a record and notes it.
fn append(
    pops: &Pops,
    queue: u8,
    (tag, key, deliver_at, body): &(&str, String, i64, Vec<u8>),
    parts: u32,
) -> Result<Appended, AppendError> {
    let mut text = Vec::with_capacity(128 + key.len());
    properties::push(&mut text, names::UNIQ_KEY, key.as_bytes());
    properties::push(&mut text, names::TAGS, tag.as_bytes());
    properties::push(&mut text, names::WAIT, b"false");
    let deliver_at = deliver_at.to_string();
    properties::push(&mut text, names::TIMER_DELIVER_MS, deliver_at.as_bytes());
    let revive = &pops.revive;
    let message = copy::own(&pops.shared, revive.topic(), queue.into(), body, &text);
    let Some(noted) = revive.queue(queue) else {
        return pops.shared.store.append_one(&message);
    };
    let begun = noted.lock().begin();
    let appended = pops.shared.store.append_one(&message);
    let mut noted = noted.lock();
    if let Ok(appended) = &appended {
        noted.note(appended.queue_offset, parts);
    }
    noted.end(begun);
    appended
}

/// A record is done with.
pub(super) fn resolved(pops: &Pops, queue: u8, at: QueueOffset) {
    let revive = &pops.revive;
    let Some(noted) = revive.queue(queue) else {
        return;
    };
    let mut noted = noted.lock();
    noted.resolved(at);
    advance(pops, queue, &mut noted);
}

/// Notes the records that a queue without a cell is done with.
pub(super) fn resolve_all(pops: &Pops, actions: &[Action]) {
    for action in actions {
        if let Action::Resolved {
            revive_queue,
            revive_offset,
        } = action
        {
            resolved(pops, *revive_queue, *revive_offset);
        }
    }
}

/// Commits what the revive queue is done with.
pub(super) fn advance(pops: &Pops, queue: u8, noted: &mut ReviveQueue) {
    if noted.advance().is_some()
        && let Some(offset) = noted.java_offset()
    {
        let topic = pops.revive.topic();
        pops.offsets()
            .commit(topic, REVIVE_GROUP, queue.into(), offset.get() as i64);
    }
}

thread_local! {
    /// This thread tells queues of their records: what they write then may let go further ones.
    static TELLS: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// The log is kept below `upto`: records below count as written.
pub(crate) fn durable(pops: &Pops, upto: CommitLogOffset) {
    unless_nested(&TELLS, || {
        while let Some(one) = next_kept(pops, upto) {
            step(pops, &one.cell, |queue, _, out| {
                queue.record_written(one.key, one.at, out);
            });
        }
    });
}

fn next_kept(pops: &Pops, upto: CommitLogOffset) -> Option<Pending> {
    let upto = upto.max(pops.shared.kept_offset());
    let mut pending = pops.revive.pending.lock();
    let ready = pending.front().is_some_and(|one| one.end <= upto);
    if ready { pending.pop_front() } else { None }
}
