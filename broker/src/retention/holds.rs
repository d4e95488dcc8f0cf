//! Keeping the log under delayed messages and pop checkpoints. Timers and transactions keep it themselves.
//!
//! An archive lets the volumes keep less than a delay or an invisible time lasts, and such records are only ever
//! read from the volume.
//!
//! **Invariant:** a hold follows replicated progress, so it is the same on every member. Without an archive there
//! is none.

use rmq_pop::ReviveQueue;
use rmq_store::{Hold, MessageStore};
use rmq_types::{
    CommitLogOffset, QueueOffset,
    pop::{REVIVE_GROUP, revive_topic},
    system::SCHEDULE_TOPIC,
};

use crate::{
    config::parse_levels,
    shared::{ReplicatedTable, Shared},
};

/// May wait for the disk.
pub(super) fn update(shared: &Shared, delays: &dyn ReplicatedTable) {
    let settings = shared.settings.get();
    if !settings.has_archive() {
        return;
    }
    let count = parse_levels(&settings.message_delay_level).map_or(0, |it| it.len());
    let levels = delays.positions();
    hold(&shared.store, ("delays", SCHEDULE_TOPIC), |queue| {
        let level = levels.iter().find(|(_, id, _)| *id == queue);
        // The messages of a level that was removed are never delivered.
        let is_served = (queue as usize) < count;
        is_served.then(|| level.map_or(0, |(.., offset)| *offset))
    });
    let revive = revive_topic(shared.identity.cluster.as_str());
    hold(&shared.store, ("pops", &revive), |queue| {
        let stored = (shared.tables.offsets()).committed(&revive, REVIVE_GROUP, queue as i32);
        let stored = stored.and_then(|offset| u64::try_from(offset).ok());
        Some(ReviveQueue::from_java_offset(stored.map(QueueOffset::new)).get() as i64)
    });
}

/// Holds the log from the first record of `topic` that is at or behind the `progress` of its queue.
fn hold(
    store: &MessageStore,
    (holder, topic): (&'static str, &str),
    progress: impl Fn(u32) -> Option<i64>,
) {
    let first_pending = |queue: u32| {
        let bounds = store.queue_bounds(topic, queue)?;
        let first = progress(queue)?.max(bounds.min);
        // Too low rather than too high, where the queue cannot be read.
        let at = || store.log_offset_of(topic, queue, first).ok().flatten();
        (first < bounds.next).then(|| at().unwrap_or(CommitLogOffset::new(0)))
    };
    let from = store.queues(topic).into_iter().filter_map(first_pending);
    store.hold_log(holder, Hold::UntilForced, from.min());
}
