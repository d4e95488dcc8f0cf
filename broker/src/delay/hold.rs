//! The delay levels' part in the hold on the log, and their way out of a file that the volume needs.
//!
//! A copy at the end of the level's queue would start its delay again, behind younger messages. So the messages in
//! such a file become timers with the same due time, which Java delivers too. A file that has
//! merely expired stays until its messages are due.
//!
//! **Invariant:** a level delivers nothing while messages that have left it as timers are due before it, unless the
//! timers stand still. After a change of master any level may have such messages.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use rmq_locks::{Mutex, rank};
use rmq_protocol::message::Record;
use rmq_store::{Demand, MessageStore};
use rmq_types::{
    CommitLogOffset,
    system::{SCHEDULE_TOPIC, TIMER_TOPIC},
};

use super::{
    Delays, Target,
    deliver::{self, Outcome},
    table::Level,
};
use crate::{
    shared::{QueueCursor, Stop, Waiting, copy, first_record_from},
    timer::Timers,
};

/// Messages that leave one level in one round, during which the other levels wait.
const MOVES_MAX: i64 = 4096;
/// How long a level waits for timers that make no progress. A late message is worse than one out of order.
const STANDSTILL_MAX: Duration = Duration::from_secs(30);

impl Waiting for Delays {
    fn first_unfinished(&self) -> Option<CommitLogOffset> {
        let store = &self.shared.store;
        let first_of = |level: Level| {
            let progress = self.table.durable_progress(level.number);
            first_record_from(store, SCHEDULE_TOPIC, level.queue_id, progress)
        };
        self.table.levels(store).filter_map(first_of).min()
    }

    fn vacate(&self, demand: Demand) {
        let below = demand.needed_below.get();
        self.move_below.store(below, Ordering::Release);
        if below > 0 {
            self.scheduler.wake();
        }
    }
}

/// Moves the level's messages out of the files that the volume needs. Returns whether more can be moved at once.
pub(super) fn move_oldest(delays: &Delays, level: Level) -> bool {
    let shared = &delays.shared;
    let below = delays.move_below.load(Ordering::Acquire);
    let start = delays.table.progress(level.number).unwrap_or(0);
    if below == 0 || shared.waits_for_refill(SCHEDULE_TOPIC, level.queue_id, start) {
        return false;
    }
    let mut moved = 0;
    let mut cursor = QueueCursor::new(SCHEDULE_TOPIC, level.queue_id, start);
    let stop = cursor.read(shared, |offset, record| {
        deliver::skip_to(delays, level, offset);
        let _delivering = delays.delivering.lock();
        if moved == MOVES_MAX
            || record.physical_offset.unsigned_abs() >= below
            || !shared.role.is_in_office()
            || move_one(delays, level, offset, record) == Outcome::Refused
        {
            return ControlFlow::Break(());
        }
        moved += 1;
        delays.table.advance(level.number, offset + 1, shared.now());
        ControlFlow::Continue(())
    });
    deliver::skip_to(delays, level, cursor.next);
    if moved > 0 {
        delays.overtaking.guard(&shared.store, level);
        tracing::info!(
            level = level.number,
            messages = moved,
            "moved delayed messages out of a log file that the volume needs"
        );
    }
    stop == Stop::Paused && moved == MOVES_MAX
}

fn move_one(delays: &Delays, level: Level, offset: i64, record: &Record<'_>) -> Outcome {
    let shared = &delays.shared;
    let Some(target) = deliver::current_target(shared, record) else {
        return Outcome::Finished;
    };
    let Target { topic, queue_id } = target;
    // The entry has the delay that the level had when the message was stored.
    let entry = (shared.store).entry_of(SCHEDULE_TOPIC, level.queue_id, offset);
    let stated = entry.map(|(.., due)| due);
    let stated = stated.filter(|due| deliver::is_sound_due(record, *due));
    let due = stated.unwrap_or(record.stored_at + level.delay_millis);
    let due = due.min(shared.now().millis() + level.delay_millis);
    let Some(text) = (delays.timers).properties_to_wait(record.properties, topic, queue_id, due)
    else {
        tracing::warn!(
            topic,
            "delivering a delayed message early: the volume needs its log file, and it cannot become a timer"
        );
        return deliver::append_to_target(shared, record, target);
    };
    let timer = copy::of(record, (TIMER_TOPIC, 0), &text);
    match shared.store.append_one_above_limit(&timer) {
        Ok(_) => Outcome::Finished,
        Err(error) => deliver::after_failure(shared, record, topic, &error),
    }
}

/// Keeps levels from overtaking their own earlier messages that have become timers.
#[derive(Debug, Default)]
pub(super) struct Overtaking {
    /// By the level's number.
    guarded: Mutex<BTreeMap<i32, Guard>, rank::Inner>,
}

#[derive(Debug)]
struct Guard {
    /// The level's messages lie below this offset of the timer queue.
    timer_queue_end: i64,
    /// How far the timers had come while the level waited for them, and when that last changed.
    last_progress: Option<(i64, Instant)>,
}

impl Overtaking {
    /// Notes that the timer queue, as it is now, may have messages of this level.
    pub(super) fn guard(&self, store: &MessageStore, level: Level) {
        if let Some(timer_queue_end) = store.next_queue_offset(TIMER_TOPIC, 0) {
            let guard = Guard {
                timer_queue_end,
                last_progress: None,
            };
            self.guarded.lock().insert(level.number, guard);
        }
    }

    /// Whether the level's next message, which came due at `due`, must wait for timers.
    pub(super) fn must_wait(&self, timers: &Timers, level: Level, due: i64) -> bool {
        let mut guarded = self.guarded.lock();
        let Some(guard) = guarded.get_mut(&level.number) else {
            return false;
        };
        let reached = timers.delivered_before(guard.timer_queue_end);
        let unchanged = guard.last_progress.filter(|(before, _)| *before == reached);
        let since = unchanged.map_or_else(Instant::now, |(_, since)| since);
        guard.last_progress = Some((reached, since));
        // A timer's slot may end one millisecond after the time that it was given.
        let must_wait = reached <= due + 1 && since.elapsed() < STANDSTILL_MAX;
        if !must_wait {
            guarded.remove(&level.number);
        }
        must_wait
    }
}
