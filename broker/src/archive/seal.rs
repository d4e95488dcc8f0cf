//! Stopping a group's writes for a planned promotion, and resuming them.
//!
//! A sealed master refuses every request that would change something, runs no timers, delays or checks, and its
//! store takes only the broker's own bookkeeping.
//!
//! **Invariant:** the newest head is marked as sealed only while the group takes no writes: the mark is written after
//! no failover can undo the seal, and cleared before the seal is lifted.

use super::{Archive, tenure::is_settled};
use crate::shared::{Capability, Failure, Needs, Shared, change_log};

/// A master's progress with the mark in the bucket.
#[derive(Debug, Default)]
pub(super) struct Sealing {
    /// The log holds the seal, and everything that came before it, below this offset.
    end: Option<u64>,
    /// Every later master will hold that much.
    is_settled: bool,
    /// A marked head may be the newest.
    may_be_marked: bool,
    /// The seal is lifted once the uploader has found no successor in the archive.
    awaits_survey: bool,
    /// The successor that it found, until a request has been refused for it.
    successor: Option<String>,
    /// Writes resume as soon as the mark is cleared.
    is_lifting: bool,
}

impl Sealing {
    pub(super) fn inherited(is_sealed: bool) -> Self {
        Self {
            may_be_marked: is_sealed,
            ..Self::default()
        }
    }

    /// Fails once for each survey that found a successor, so that a later request looks again.
    pub(super) fn check_successor(&mut self) -> Result<(), Failure> {
        self.successor.take().map_or(Ok(()), |id| {
            Err(Failure::system(format!(
                "the group stays sealed, because incarnation {id:?} in its archive was restored from this \
                 cluster. If that is a promoted standby, use it: both sites would take writes. Otherwise run \
                 `rocketmq admin archive unseal --force`"
            )))
        })
    }
}

/// Appends every change of the tables, offsets included, and returns whether all are in the log.
pub(super) fn log_changes(shared: &Shared) -> bool {
    change_log::replicate(shared) && {
        change_log::note_progress(shared);
        change_log::replicate(shared)
    }
}

impl Archive {
    /// Stops the group's writes. The uploader writes the mark.
    pub(super) fn seal(&self) -> Result<(), Failure> {
        let (shared, mut sealing) = (&self.shared, self.sealing.lock());
        shared.role.check_role(Needs::Master)?;
        (sealing.is_lifting, sealing.awaits_survey) = (false, false);
        sealing.successor = None;
        if self.table.get().is_sealed {
            return Ok(());
        }
        shared.role.require(Capability::Archive, "a seal")?;
        shared
            .role
            .gate()
            .between_requests(|| shared.role.set_sealed(true));
        // A change of the tables that was admitted before ends first.
        drop(shared.tables.writing());
        // What only memory holds must reach the log before the store refuses it.
        shared.each_subsystem(|it| it.seal());
        self.table.update(|progress| progress.is_sealed = true);
        if let Err(error) = self.table.save() {
            self.table.update(|progress| progress.is_sealed = false);
            shared.each_subsystem(|it| it.wake());
            return Err(error.into());
        }
        self.table.announce();
        shared.each_subsystem(|it| it.wake());
        tracing::warn!("this broker group is sealed, and refuses writes until it is unsealed");
        Ok(())
    }

    /// Resumes the writes: at once if no head can be marked, otherwise when the uploader has cleared the mark.
    /// Unless it `is_forced`, the uploader first looks for a standby that the mark has let take over.
    pub(super) fn unseal(&self, is_forced: bool) -> Result<(), Failure> {
        let mut sealing = self.sealing.lock();
        self.shared.role.check_role(Needs::Progress)?;
        if is_forced || !sealing.may_be_marked {
            (sealing.awaits_survey, sealing.successor) = (false, None);
            sealing.is_lifting = self.table.get().is_sealed;
        } else {
            sealing.check_successor()?;
            sealing.awaits_survey = !sealing.is_lifting && self.table.get().is_sealed;
        }
        self.lift(&mut sealing)
    }

    /// Whether an unseal waits for [`Self::note_successor`].
    pub(super) fn wants_survey(&self) -> bool {
        self.sealing.lock().awaits_survey
    }

    /// `found` is an incarnation of the archive that was restored from this one.
    pub(super) fn note_successor(&self, found: Option<String>) {
        let mut sealing = self.sealing.lock();
        if std::mem::take(&mut sealing.awaits_survey) {
            (sealing.is_lifting, sealing.successor) = (found.is_none(), found);
        }
    }

    /// Whether the seal is final, so that the uploader should mark the head.
    pub(super) fn wants_mark(&self) -> bool {
        let (shared, mut sealing) = (&self.shared, self.sealing.lock());
        if sealing.is_lifting || !self.table.get().is_sealed {
            return false;
        }
        if sealing.end.is_none() && log_changes(shared) {
            let end = shared.store.max_offset().get();
            sealing.end = shared.store.flush().is_ok().then_some(end);
        }
        sealing.is_settled |= sealing.end.is_some_and(|end| is_settled(&shared.role, end));
        sealing.is_settled
    }

    /// Whether writes wait for a head without the mark.
    pub(super) fn wants_mark_cleared(&self) -> bool {
        self.sealing.lock().is_lifting
    }

    /// Whether a head that covers the log up to `end` is to be marked. If so, it counts as written from now on.
    pub(super) fn begin_mark(&self, end: u64) -> bool {
        let mut sealing = self.sealing.lock();
        let is_covered = sealing.end.is_some_and(|sealed| sealed <= end);
        let marks = is_covered && sealing.is_settled && !sealing.is_lifting;
        sealing.may_be_marked |= marks;
        marks
    }

    /// The newest head, which the master of `term` wrote, has no mark.
    pub(super) fn note_unmarked(&self, term: u64) {
        let mut sealing = self.sealing.lock();
        if self.shared.role.term() != term {
            return;
        }
        sealing.may_be_marked = false;
        if let Err(failure) = self.lift(&mut sealing) {
            tracing::warn!(
                reason = failure.remark,
                "cannot finish lifting the seal; unseal the group again"
            );
        }
    }

    fn lift(&self, sealing: &mut Sealing) -> Result<(), Failure> {
        if !sealing.is_lifting || sealing.may_be_marked {
            return Ok(());
        }
        *sealing = Sealing::default();
        let shared = &self.shared;
        shared.role.check_role(Needs::Progress)?;
        // A successor or a restart that lacks this change is sealed again. It marks the end of its own log, so
        // nothing that is sent meanwhile is lost.
        self.table.update(|progress| progress.is_sealed = false);
        self.table.announce();
        log_changes(shared);
        shared.each_subsystem(|it| it.wake());
        tracing::warn!("this broker group is unsealed, and accepts writes again");
        // The next checkpoint retries after a failure.
        self.table.save().map_err(|error| {
            Failure::system(format!(
                "the group accepts writes, but may be sealed again after a restart: {error}"
            ))
        })
    }
}
