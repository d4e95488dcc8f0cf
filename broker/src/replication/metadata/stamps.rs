//! How new each table's file was when the mark of replicated changes was written.
//!
//! The mark says that the files hold every change before it. That is false once a file was deleted or
//! replaced by an older copy. **Invariant:** stamps are written after the tables and before the mark, so
//! a table that is behind its stamp has lost changes.

use std::path::Path;

use rmq_protocol::body::DataVersion;
use serde::{Deserialize, Serialize};

use crate::{
    core::Core,
    metadata::{PersistError, read_json, write_json},
};

const FILE: &str = "replicatedTables.json";

/// The age of every table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Stamps {
    /// The mark that they were written with.
    pub(super) mark: i64,
    /// The tables were known to lack changes.
    pub(super) incomplete: bool,
    topics: DataVersion,
    groups: DataVersion,
    /// Times in the files of offsets and of delays, in milliseconds.
    offsets: i64,
    delays: i64,
    /// Request modes have no version, but none is ever removed.
    modes: usize,
}

impl Stamps {
    /// Of the files as they are now.
    pub(super) fn of(core: &Core, mark: i64, incomplete: bool) -> Self {
        Self {
            mark,
            incomplete,
            topics: core.topics.version(),
            groups: core.groups.version(),
            offsets: core.offsets.written_at(),
            delays: core.delays.written_at(),
            modes: core.modes.len(),
        }
    }

    /// `None` if they are missing or unreadable.
    pub(super) fn load(folder: &Path) -> Option<Self> {
        let parse = |text: &[u8]| serde_json::from_slice(text);
        read_json(&folder.join(FILE), parse).ok().flatten()
    }

    /// Waits for the disk.
    pub(super) fn store(&self, folder: &Path) -> Result<(), PersistError> {
        let text = serde_json::json!(self).to_string();
        write_json(&folder.join(FILE), text.as_bytes())
    }

    /// The files that are older than they were at `earlier`.
    pub(super) fn behind(&self, earlier: &Self) -> Vec<&'static str> {
        let topics = self.topics.compare(&earlier.topics).is_lt();
        let groups = self.groups.compare(&earlier.groups).is_lt();
        [
            ("topics.json", topics),
            ("subscriptionGroup.json", groups),
            (super::OFFSETS, self.offsets < earlier.offsets),
            (super::DELAYS, self.delays < earlier.delays),
            (super::REQUEST_MODES_FILE, self.modes < earlier.modes),
        ]
        .into_iter()
        .filter_map(|(file, behind)| behind.then_some(file))
        .collect()
    }
}
