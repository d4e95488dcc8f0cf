//! How new each table's file was when the mark of replicated changes was written.
//!
//! The mark says that the files hold every change before it. That is false once a file was deleted or
//! replaced by an older copy. **Invariant:** stamps are written after the tables and before the mark, so
//! a table that is behind its stamp has lost changes.

use std::{collections::BTreeMap, path::Path};

use rmq_protocol::body::DataVersion;
use serde::{Deserialize, Serialize};

use crate::{
    files::{PersistError, read_json, write_json},
    shared::{ReplicatedTable, Shared},
};

const FILE: &str = "replicatedTables.json";

/// The version of a table's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Stamp {
    Number(i64),
    Version(DataVersion),
}

impl Stamp {
    fn is_before(self, other: Self) -> bool {
        match (self, other) {
            (Self::Number(this), Self::Number(other)) => this < other,
            (Self::Version(this), Self::Version(other)) => this.compare(&other).is_lt(),
            _ => false,
        }
    }
}

/// The age of every table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Stamps {
    /// The mark that they were written with.
    pub(crate) mark: i64,
    /// The tables were known to lack changes.
    pub(crate) incomplete: bool,
    /// By the key that each table gives its stamp.
    #[serde(flatten)]
    tables: BTreeMap<String, Stamp>,
}

impl Stamps {
    /// Of the files as they are now.
    pub(crate) fn of(shared: &Shared, mark: i64, incomplete: bool) -> Self {
        Self {
            mark,
            incomplete,
            tables: shared
                .replicated()
                .iter()
                .filter_map(|it| it.stamp())
                .map(|(key, version)| (key.to_owned(), version))
                .collect(),
        }
    }

    /// `None` if they are missing or unreadable.
    pub(crate) fn load(folder: &Path) -> Option<Self> {
        let parse = |text: &[u8]| serde_json::from_slice(text);
        read_json(&folder.join(FILE), parse).ok().flatten()
    }

    /// Waits for the disk.
    pub(crate) fn store(&self, folder: &Path) -> Result<(), PersistError> {
        let text = serde_json::json!(self).to_string();
        write_json(&folder.join(FILE), text.as_bytes())
    }

    /// Whether the file of `table` is older than it was when these stamps were written.
    pub(crate) fn is_ahead_of(&self, table: &dyn ReplicatedTable) -> bool {
        let is_older = |(key, now): (&str, Stamp)| {
            (self.tables.get(key)).is_some_and(|then| now.is_before(*then))
        };
        table.stamp().is_some_and(is_older)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn stamps_keep_the_format_that_older_releases_read_and_write() {
        let version = json!({"counter": 7, "stateVersion": 2, "timestamp": 9});
        let file = json!({"mark": 3, "incomplete": true, "topics": version, "offsets": 5});
        let stamps: Stamps = serde_json::from_str(&file.to_string()).unwrap();
        assert_eq!(json!(stamps), file);
        assert!(Stamp::Number(4).is_before(stamps.tables["offsets"]));
        assert!(Stamp::Version(DataVersion::default()).is_before(stamps.tables["topics"]));
    }
}
