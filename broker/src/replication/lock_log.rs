//! Queue locks in the log, so that the next master knows who holds them.
//!
//! A master appends a record for every grant, renewal and release. Replicas only store the records. A new master
//! replays those of the last lock period.
//!
//! | record | |
//! |---|---|
//! | topic, queue | `rmq_sys_SYNC_BROKER_MEMBER_<group>`, 1 |
//! | body | a [`LockChange`] as JSON |
//!
//! **Invariant:** records are appended under the lock of the table, so they have the order of its changes.
//! Ages are measured from the newest record and never between the clocks of two hosts.

use rmq_protocol::message::Record;
use rmq_store::{Boundary, ReadRequest};
use rmq_types::{CommitLogOffset, Timestamp};

use super::{Replication, metadata};
use crate::{
    core::{Core, lock},
    session::{LOCK_MILLIS, LockChange, QueueLocks},
};

const QUEUE: u32 = 1;
/// Queues in one record.
const QUEUES_MAX: usize = 256;

/// Appends a change, and returns the end of the log behind it. `None` for a broker without replicas, and when
/// the log takes nothing: consumers must be able to drain a full volume.
pub(crate) fn record_locks(core: &Core, change: &LockChange) -> Option<CommitLogOffset> {
    let replication = core.replication.as_ref().filter(|one| one.is_master())?;
    let mut end = None;
    for queues in change.queues.chunks(QUEUES_MAX) {
        let part = LockChange {
            group: change.group.clone(),
            client_id: change.client_id.clone(),
            queues: queues.to_vec(),
            held: change.held,
        };
        let body = serde_json::to_vec(&part).ok()?;
        match metadata::append_record(core, (replication.metadata.topic(), QUEUE), &body) {
            Ok(appended) => end = Some(appended),
            Err(error) => {
                tracing::debug!(%error, "a change of queue locks was not written to the log");
                return None;
            }
        }
    }
    end
}

/// Replaces the table of a new master by what the log says. The time without a master does not count against
/// the holders, who could not renew their locks.
pub(super) fn recover(core: &Core, replication: &Replication) {
    let mut locks = QueueLocks::default();
    let now = core.now();
    let changes = recent_changes(core, replication.metadata.topic());
    let newest = changes.last().map_or(0, |(at, _)| *at);
    for (at, change) in changes {
        let age = newest.saturating_sub(at).max(0);
        locks.replay(Timestamp::from_millis(now.millis() - age), change);
    }
    *lock(&core.locks) = locks;
}

/// The changes of the last lock period, each with its store time.
fn recent_changes(core: &Core, topic: &str) -> Vec<(i64, LockChange)> {
    let store = &core.store;
    let end = store.max_queue_offset(topic, QUEUE).unwrap_or(0);
    let first = store.store_time_of(topic, QUEUE, end - 1).and_then(|last| {
        let since = Timestamp::from_millis(last.millis() - LOCK_MILLIS);
        store.offset_by_time(topic, QUEUE, since, Boundary::Lower)
    });
    let mut next = first.unwrap_or(end);
    let mut changes = Vec::new();
    while next < end {
        let outcome = core.read_queue(&ReadRequest {
            topic,
            queue_id: QUEUE,
            offset: next,
            max_messages: 256,
            max_bytes: 4 << 20,
            filter: &|_| true,
        });
        for bytes in &outcome.messages {
            let record = Record::decode(bytes).ok().map(|(record, _)| record);
            let change = record.and_then(|record| {
                Some((record.stored_at, serde_json::from_slice(record.body).ok()?))
            });
            if change.is_none() {
                tracing::warn!("skipping an unreadable record of queue locks");
            }
            changes.extend(change);
        }
        // A damaged record is skipped: its holder's other renewals say the same.
        next = outcome.next.max(next + 1);
    }
    changes
}
