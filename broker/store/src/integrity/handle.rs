//! What callers may ask about damage and I/O faults.
//!
//! **Invariant:** a thin handle: `scan`, `repair` and `health` do the work.

use std::{io, sync::atomic::Ordering};

use rmq_types::CommitLogOffset;

use super::{
    damage::DamageReport,
    repair,
    scan::{self, ScrubStep},
};
use crate::{
    error::{ReadAtError, RepairError},
    health,
    store::MessageStore,
};

impl MessageStore {
    /// Why the store cannot write or read now: a full or read-only volume, an I/O error, a folder that is
    /// gone. Clears by itself when the failed operation works again, unless the store is poisoned. Waits
    /// for no disk.
    pub fn io_fault(&self) -> Option<String> {
        health::fault(self.core())
    }

    /// Tests the folder now, as the store does by itself every second. Waits for the disk.
    pub fn probe_io(&self) {
        health::probe(self.core(), true);
    }

    /// The damage that is known. Waits for no disk.
    pub fn damage(&self) -> DamageReport {
        self.core().integrity.damage.ranges().report()
    }

    /// Whether any damage is unrepaired. Takes no lock.
    pub fn has_damage(&self) -> bool {
        self.core().integrity.damage.any()
    }

    /// Chooses what a queue reader does at a damaged record. By default it goes on with the next one. If
    /// held, it stops there with [`ReadStatus::Damaged`](crate::ReadStatus::Damaged) until
    /// the range is repaired or [skipped](Self::skip_damage), so that no consumer passes a message that a
    /// peer still has.
    pub fn hold_at_damage(&self, hold: bool) {
        self.core().integrity.hold.store(hold, Ordering::Release);
    }

    /// Lets held readers pass the damaged range that begins at `start`, until the store is opened again.
    /// The range stays in [`Self::damage`] and can still be repaired.
    pub fn skip_damage(&self, start: CommitLogOffset) {
        self.core().integrity.damage.ranges().skip(start.get());
    }

    /// Verifies about `max_bytes` of the log and the queue entries of its records. `from` is 0 or the
    /// `next` of an earlier step. Damage is added to [`Self::damage`]; wrong queue entries are rebuilt.
    /// Waits for the disk.
    pub fn scrub(&self, from: CommitLogOffset, max_bytes: u64) -> io::Result<ScrubStep> {
        scan::scrub(self.core(), from.get(), max_bytes)
    }

    /// Verified, whole records from `start` on, for a peer whose log is damaged there. A long range, or
    /// one with damage further on, yields only its first part. Waits for the disk.
    ///
    /// # Errors
    /// If `start` is outside the log, is damaged here too, or is no record boundary.
    pub fn verified_range(
        &self,
        start: CommitLogOffset,
        end: CommitLogOffset,
    ) -> Result<Vec<u8>, ReadAtError> {
        repair::copy(self.core(), start.get()..end.get())
    }

    /// Durably writes a peer's [verified range](Self::verified_range) over the damaged range that begins
    /// at `start`, or over its first part, and restores queue and index entries. The caller must know
    /// that the peer's log has the same history there.
    pub fn repair(&self, start: CommitLogOffset, bytes: &[u8]) -> Result<(), RepairError> {
        repair::repair(self.core(), start.get(), bytes)
    }

    /// Gives up the messages of the damaged range that begins at `start`: overwrites it with records that
    /// enter no queue, so that replicas can copy the log past it. No other message changes its offset.
    /// This cannot be undone, so it is for a person to decide when no good copy exists.
    pub fn discard_damage(&self, start: CommitLogOffset) -> Result<(), RepairError> {
        repair::discard(self.core(), start.get())
    }
}
