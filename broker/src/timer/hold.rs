//! The timers' part in the hold on the log, and the delayed messages that become timers to leave a file.
//!
//! **Invariant:** what the timer thread has published covers every record: those that it has not indexed count as
//! pending.

use std::sync::atomic::Ordering;

use rmq_protocol::{
    body::LossCause,
    message::properties::{self, names},
    timer::Slot,
};
use rmq_store::Demand;
use rmq_types::{CommitLogOffset, limits::PROPERTIES_BYTES_MAX, system::TIMER_TOPIC};

use super::{
    Timers,
    record::{FIRST_OFFSET, ROLLED_FROM},
    request::{TIMES, push_target},
};
use crate::shared::{Shared, Waiting, first_record_from, losses::GroupQueue};

/// What would make Java delay a message again, or make it a recall or a rolled copy.
const OF_AN_EARLIER_WAIT: [&str; 9] = [
    names::DELAY,
    names::REAL_TOPIC,
    names::REAL_QID,
    names::TIMER_OUT_MS,
    names::TIMER_ROLL_TIMES,
    names::TIMER_DEL_UNIQKEY,
    names::CRC32,
    ROLLED_FROM,
    FIRST_OFFSET,
];

/// What the timer thread has found in its index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Indexed {
    /// The records of the timer queue below this offset are indexed.
    pub(super) queue_end: i64,
    /// The log offset of the oldest pending one.
    pub(super) oldest: Option<CommitLogOffset>,
    /// No pending one is due before this time.
    pub(super) first_due: i64,
}

/// Records the loss of a timer message under its log offset, because the index does not know its queue offset.
pub(super) fn record_loss(shared: &Shared, log_offset: u64, cause: LossCause) {
    let queue = GroupQueue::of_waiting(TIMER_TOPIC, 0);
    let offset = log_offset.cast_signed();
    shared.losses().dropped(queue, offset..offset + 1, cause);
}

impl Timers {
    /// The properties with which a stored message waits in the timer queue, until it goes to a queue of `topic` at the
    /// time `due`. `None` if it cannot be a timer, because they are too long or timers are switched off.
    pub(crate) fn properties_to_wait(
        &self,
        stored: &[u8],
        topic: &str,
        queue_id: u32,
        due: i64,
    ) -> Option<Vec<u8>> {
        let mut text = Vec::with_capacity(stored.len() + 32);
        let dropped = [OF_AN_EARLIER_WAIT.as_slice(), TIMES.as_slice()].concat();
        properties::copy_without(stored, &dropped, &mut text);
        push_target(&mut text, Slot::ending_at(due), topic, queue_id);
        // A Java broker that takes this store over would not deliver it without its timer wheel.
        let is_enabled = self.shared.settings.get().timer_wheel_enable;
        (is_enabled && text.len() <= PROPERTIES_BYTES_MAX).then_some(text)
    }

    /// A time before which every timer below this offset of the timer queue has been delivered.
    pub(crate) fn delivered_before(&self, queue_end: i64) -> i64 {
        let indexed = *self.indexed.lock();
        if indexed.queue_end >= queue_end {
            indexed.first_due
        } else {
            i64::MIN
        }
    }
}

impl Waiting for Timers {
    fn first_unfinished(&self) -> Option<CommitLogOffset> {
        let indexed = *self.indexed.lock();
        let unread = || first_record_from(&self.shared.store, TIMER_TOPIC, 0, indexed.queue_end);
        indexed.oldest.or_else(unread)
    }

    /// Timers also leave a file that has merely expired, because they may wait much longer than files are retained.
    fn vacate(&self, demand: Demand) {
        let below = demand.wanted_below.get();
        self.roll_below.store(below, Ordering::Release);
        if below > 0 {
            self.scheduler.wake();
        }
    }
}
