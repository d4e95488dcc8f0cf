//! State that reaches the replicas as changes in the log. `app/open.rs` lists the tables.
//!
//! **Invariant:** replication knows a table only through this trait, and replicas skip unknown tables.

use bytes::Bytes;
use rmq_types::{CommitLogOffset, MasterEpoch};

use super::{Stamp, Subsystem};
use crate::{
    files::PersistError,
    metadata::{Changes, TakeOverError},
};

/// A table that every member of a group holds. [`Subsystem::checkpoint`] writes its file.
pub(crate) trait ReplicatedTable: Subsystem {
    /// Its name in the log, without spaces.
    fn name(&self) -> &'static str;

    /// On a master: queues what has changed since the last call, unless the table queues each change itself.
    fn queue_changes(&self, _out: &Changes) {}

    /// On a replica: applies the change that is stored at `at`. Recent changes may be applied again.
    fn apply(&self, change: &[u8], at: CommitLogOffset) -> Result<(), TakeOverError>;

    /// Queues changes that hold the whole table. A table that queues each change itself does this under the
    /// same lock, so that no change overtakes the snapshot.
    fn snapshot(&self, _out: &Changes) {}

    /// The name of its snapshots in the log, if they have another format than its changes.
    fn snapshot_name(&self) -> &'static str {
        self.name()
    }

    /// Applies a snapshot that has a name of its own.
    fn apply_snapshot(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        self.restore(whole)
    }

    /// The request to which a member responds with the whole table, in one page or several.
    fn request_code(&self) -> Option<i32> {
        None
    }

    /// Makes one response of several pages. It has the version of the first, because later changes may be missing.
    fn join_pages(&self, pages: &[Bytes]) -> Result<Vec<u8>, TakeOverError> {
        Ok(pages.concat())
    }

    /// Whether a member that refuses that request with this code merely has no such table.
    fn is_absent(&self, _response_code: i32) -> bool {
        false
    }

    /// Replaces the table by the master's response to that request.
    fn restore(&self, _whole: &[u8]) -> Result<(), TakeOverError> {
        Ok(())
    }

    /// Whether a member's response shows that it has not read the log up to `epoch`.
    fn is_outdated(&self, _whole: &[u8], _epoch: MasterEpoch) -> Result<bool, TakeOverError> {
        Ok(false)
    }

    /// On a master that has lost changes: adds what another member's response holds. `is_complete`: that
    /// member has lost none.
    fn merge(&self, _whole: &[u8], _is_complete: bool) -> Result<(), TakeOverError> {
        Ok(())
    }

    /// No member has the lost changes: adds what the store shows of them.
    fn reconstruct(&self) -> Result<(), PersistError> {
        Ok(())
    }

    /// This broker becomes master and has applied every change in its log. Repeated after a failure.
    fn lead(&self, _epoch: MasterEpoch) -> Result<(), PersistError> {
        Ok(())
    }

    /// Changes were skipped because they were damaged or had expired.
    fn missed(&self) {}

    /// A snapshot follows that replaces this table: drops what that would leave behind, and any version by which
    /// it would be ignored.
    fn forget(&self) {}

    /// Whether progress may lie beyond the end of its queue. If none does, a promotion skips [`Self::positions`] and
    /// [`Self::truncate`].
    fn may_exceed_log(&self) -> bool {
        true
    }

    /// Takes back progress beyond the end of its queue, after the log has lost its tail.
    fn truncate(&self) {}

    /// Topic, queue and offset of each read position. A queue that this log has no record of begins there.
    fn positions(&self) -> Vec<(Box<str>, u32, i64)> {
        Vec::new()
    }

    /// A key, and the growing version of the table's file on the disk. A start detects a lost file by it.
    fn stamp(&self) -> Option<(&'static str, Stamp)> {
        None
    }

    /// At a start, before the stamps are compared: what the table itself knows about its file. `is_unstamped`:
    /// this member has applied changes but has no stamps.
    fn check_file(&self, _is_unstamped: bool) -> FileState {
        FileState::Current
    }
}

/// Whether the file of a table holds the changes that this member has applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileState {
    Current,
    /// It may not, so the log is replayed.
    Doubtful,
    /// It does not, so the tables are incomplete until they are rebuilt.
    Lost,
}

impl FileState {
    pub(crate) fn lost_if(is_lost: bool) -> Self {
        if is_lost { Self::Lost } else { Self::Current }
    }
}
