//! The replication of a table that most groups never fill, and that Java members do not have.
//!
//! **Invariant:** a table that has never changed writes nothing to the log.

use rmq_protocol::remoting::response_code;
use rmq_types::CommitLogOffset;

use super::{ReplicatedTable, Shared, Stamp, Subsystem};
use crate::metadata::{Changes, ConfigTable, Kind, TakeOverError};

/// A feature with one such table, from which it derives what requests read.
pub(crate) trait OptionalTable: Subsystem {
    type Row: Kind;
    /// The request to which a member responds with the whole table.
    const REQUEST_CODE: i32;
    /// The key of the table's stamp.
    const STAMP: &'static str;

    fn table(&self) -> &ConfigTable<Self::Row>;

    /// The table has taken this change from another member or, without one, all its rows.
    fn refresh_after(&self, change: Option<&[u8]>);
}

impl Shared {
    /// Has such a table log its changes and report its failed writes.
    pub(crate) fn attach_table<K: Kind>(&self, table: &ConfigTable<K>) {
        table.report_to(self.tables.health());
        if let Some(replication) = self.role.member() {
            table.note_changes(&replication.change_log().changes);
            // A file that is older than its journal then falls behind its stamp, and is rebuilt from the log.
            table.rewind();
        } else if let Some(log) = self.role.change_log() {
            table.note_own_changes(&log.changes);
        }
    }
}

impl<T: OptionalTable> ReplicatedTable for T {
    fn name(&self) -> &'static str {
        ConfigTable::<T::Row>::FILE
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        self.table().follow_record(change)?;
        self.refresh_after(Some(change));
        Ok(())
    }

    fn snapshot(&self, out: &Changes) {
        if self.table().version().counter > 0 {
            self.table().queue_whole(self.name(), out);
        }
    }

    fn request_code(&self) -> Option<i32> {
        Some(T::REQUEST_CODE)
    }

    fn is_absent(&self, code: i32) -> bool {
        code == response_code::REQUEST_CODE_NOT_SUPPORTED
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        self.table().take_over(whole)?;
        self.refresh_after(None);
        Ok(())
    }

    /// Takes the newer table whole, because a union would bring deleted rows back.
    fn merge(&self, whole: &[u8], _is_complete: bool) -> Result<(), TakeOverError> {
        self.table().follow_whole(whole)?;
        self.refresh_after(None);
        Ok(())
    }

    fn forget(&self) {
        self.table().forget_version();
    }

    fn stamp(&self) -> Option<(&'static str, Stamp)> {
        Some((T::STAMP, Stamp::Number(self.table().version().counter)))
    }
}
