//! Moving delayed messages to their topics when they are due.

use std::{cell::Cell, ops::ControlFlow, time::Duration};

use rmq_protocol::message::{
    Record,
    properties::{self, names},
};
use rmq_store::{AppendError, ErrorClass};
use rmq_types::system;

use super::{Delays, queue_of};
use crate::{
    metrics::{MessageType, Stat, Stats},
    shared::{QueueCursor, Shared, Stop, copy},
};

/// Longest sleep: progress is written and a changed clock is noticed this often.
const NAP: Duration = Duration::from_secs(1);

/// Pause after a target that cannot be written now.
const RETRY: Duration = Duration::from_millis(500);

/// Under which the scheduler's reads are counted.
const OWN_KEY: &str = "SCHEDULE_TOPIC_XXXX@SCHEDULE_CONSUMER";

/// The scheduler's thread.
pub(crate) fn run(delays: &Delays) {
    delays.scheduler.wake();
    while delays.scheduler.wait() {
        let mut wait = NAP;
        // A replica delivers nothing and keeps what its master told: it may be elected after a power cut.
        let levels = if delays.shared.role.is_in_office() {
            delays.table.levels.len()
        } else {
            0
        };
        for level in 1..=levels as i32 {
            match deliver_level(delays, level) {
                Next::At(millis) => wait = wait.min(Duration::from_millis(millis.max(1) as u64)),
                Next::Later => wait = wait.min(RETRY),
                Next::Nothing => {}
            }
        }
        if let Err(error) = delays.table.flush(&delays.shared.store) {
            tracing::warn!(%error, "cannot save the delay offsets");
            delays.shared.tables.health().note(&error);
        }
        delays.scheduler.wake_in(wait);
    }
}

enum Next {
    /// The next message is due in so many milliseconds.
    At(i64),
    /// The next message cannot be read, or its target cannot be written now.
    Later,
    /// The queue is at its end.
    Nothing,
}

fn deliver_level(delays: &Delays, level: i32) -> Next {
    let Some(queue) = queue_of(level) else {
        return Next::Nothing;
    };
    // Both from one look: a queue that cannot be read for a moment would put its end before its beginning.
    let Some(seen) = delays
        .shared
        .store
        .queue_bounds(system::SCHEDULE_TOPIC, queue)
    else {
        return Next::Nothing;
    };
    let progress = delays.table.progress(level).unwrap_or(0);
    let shared = &delays.shared;
    if shared.waits_for_refill(system::SCHEDULE_TOPIC, queue, progress) {
        return Next::Later;
    }
    let start = progress.clamp(seen.min, seen.max);
    let now = delays.shared.now();
    if progress < seen.min && delays.table.progress(level).is_some() {
        tracing::error!(
            level,
            messages = seen.min - progress,
            "delayed messages were deleted with their log file before they were delivered"
        );
        delays.table.advance(level, seen.min, now);
    }
    let next_due = Cell::new(None);
    let is_due = |due: i64| {
        // A due time beyond the level's delay means that the clock went back: deliver now. That takes a
        // fresh reading, because the message may have arrived after `now`.
        let ready =
            due <= now.millis() || due > delays.shared.now().millis() + delays.table.delay(level);
        next_due.set((!ready).then_some(due));
        ready
    };
    let mut refused = false;
    let mut cursor = QueueCursor::new(system::SCHEDULE_TOPIC, queue, start);
    let stop = cursor.read_while(&delays.shared, is_due, |offset, record| {
        if let Some(due) = due_despite_entry(delays, level, offset, record) {
            next_due.set(Some(due));
            return ControlFlow::Break(());
        }
        let _delivering = delays.delivering.lock();
        refused = !(delays.shared.role.is_in_office() && deliver(&delays.shared, record));
        if refused {
            return ControlFlow::Break(());
        }
        delays.table.advance(level, offset + 1, now);
        ControlFlow::Continue(())
    });
    if cursor.next > start {
        // Also past records that have expired or are beyond repair.
        delays.table.advance(level, cursor.next, now);
    }
    match next_due.get() {
        _ if refused || stop == Stop::Blocked => Next::Later,
        Some(due) => Next::At(due - delays.shared.now().millis()),
        None => Next::Nothing,
    }
}

/// When a message is due that only damage to its queue entry makes look due now. A level that was changed
/// since, or a clock that stepped back, leaves whole seconds between the store time and the time in the entry.
fn due_despite_entry(delays: &Delays, level: i32, offset: i64, record: &Record<'_>) -> Option<i64> {
    let due = record.stored_at + delays.table.delay(level);
    if !(record.stored_at..due).contains(&delays.shared.now().millis()) {
        return None;
    }
    let store = &delays.shared.store;
    let (.., stated) = store.entry_of(system::SCHEDULE_TOPIC, queue_of(level)?, offset)?;
    let delay = stated.saturating_sub(record.stored_at);
    (delay <= 0 || delay % 1000 != 0).then_some(due)
}

/// Moves one message to its real topic; `false`: try again later.
fn deliver(shared: &Shared, record: &Record<'_>) -> bool {
    let Some(topic) = properties::get_str(record.properties, names::REAL_TOPIC) else {
        tracing::error!(
            offset = record.physical_offset,
            "skipping a delayed message that has no target topic"
        );
        return true;
    };
    let queue = properties::get_str(record.properties, names::REAL_QID);
    let queue_id = queue.and_then(|text| text.parse().ok()).unwrap_or(0u32);
    let target = copy::target_queue(shared, record, topic, queue_id);
    let Some(queue_id) = target.filter(|_| topic != system::TRANS_HALF_TOPIC) else {
        tracing::warn!(
            topic,
            "dropping a delayed message because its topic was deleted"
        );
        return true;
    };
    let mut text = Vec::with_capacity(record.properties.len() + 16);
    let dropped = [names::TIMER_DELIVER_MS, names::TIMER_DELAY_SEC, names::WAIT];
    properties::copy_without(record.properties, &dropped, &mut text);
    properties::push(&mut text, names::WAIT, b"false");
    let again = copy::of(record, (topic, queue_id), &text);
    match shared.store.append_one(&again) {
        Ok(appended) => {
            count(&shared.stats, topic, u64::from(appended.bytes));
            true
        }
        Err(error) => keep_or_drop(topic, &error),
    }
}

/// Counts a delivery as Java does: the scheduler is a group that reads the schedule topic.
fn count(stats: &Stats, topic: &str, bytes: u64) {
    stats.add(Stat::GroupGetNums, OWN_KEY, 1);
    stats.add(Stat::GroupGetSize, OWN_KEY, bytes);
    stats.stored(topic, MessageType::Delay, (1, bytes));
}

fn keep_or_drop(topic: &str, error: &AppendError) -> bool {
    let dropped = error.class() == ErrorClass::Caller;
    tracing::warn!(topic, %error, dropped, "cannot deliver a delayed message");
    dropped
}
