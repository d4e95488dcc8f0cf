//! The time by which transactions are checked and abandoned.
//!
//! **Invariant:** it is monotonic, so a step of the wall clock neither abandons a transaction nor delays a check.
//! The agreed time only says how old a record is when it is first read.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};

use rmq_protocol::message::Record;
use rmq_types::CommitLogOffset;

use crate::{config::Settings, shared::Shared};

/// This master reads its own half records within this time.
const OWN_AGE_MILLIS_MAX: i64 = 1000;
/// However old an inherited transaction looks, its producers get this long to connect and be asked.
const GRACE_MILLIS: i64 = 60_000;
/// The default of `fileReservedTime`. Volumes that keep less because of an archive do not shorten a transaction.
const ARCHIVED_HOURS_MIN: i64 = 72;

/// The age at which an open transaction is abandoned.
pub(super) fn age_millis_max(settings: &Settings) -> i64 {
    let least = ARCHIVED_HOURS_MIN * i64::from(settings.has_archive());
    settings.file_reserved_time.get().max(least) * 3_600_000 / 4 * 3
}

#[derive(Debug)]
pub(super) struct LedgerClock {
    started: Instant,
    /// Records from this log offset on were stored by this master.
    own_from: AtomicU64,
}

impl LedgerClock {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            own_from: AtomicU64::new(u64::MAX),
        }
    }

    pub(super) fn promote(&self, log_end: CommitLogOffset) {
        self.own_from.store(log_end.get(), Ordering::Release);
    }

    /// Milliseconds since the broker started.
    pub(super) fn now(&self) -> i64 {
        self.started.elapsed().as_millis() as i64
    }

    /// When a record was stored, by this clock.
    pub(super) fn stored_at(&self, shared: &Shared, record: &Record<'_>) -> i64 {
        let is_own = record.physical_offset.unsigned_abs() >= self.own_from.load(Ordering::Acquire);
        let age_max = if is_own {
            OWN_AGE_MILLIS_MAX
        } else {
            (age_millis_max(&shared.settings.get()) - GRACE_MILLIS).max(0)
        };
        let age = shared.agreed().age_of(record.stored_at);
        self.now() - age.clamp(0, age_max)
    }
}
