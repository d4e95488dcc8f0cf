//! The state as a snapshot: a version and the state, for any serde format.
//!
//! **Invariant:** a snapshot of another version, or one whose state breaks a rule, is refused, not
//! mended.

use serde::{Deserialize, Serialize};

use crate::state::State;

/// The newest format of the replicated state.
pub const SNAPSHOT_VERSION: u32 = 2;

/// A snapshot to be written.
#[derive(Debug, Serialize)]
pub struct Snapshot<'a> {
    version: u32,
    state: &'a State,
}

impl<'a> Snapshot<'a> {
    /// Of `state`.
    #[must_use]
    pub fn of(state: &'a State) -> Self {
        Self {
            version: state.format(),
            state,
        }
    }
}

/// A snapshot that was read, not yet believed.
#[derive(Debug, Deserialize)]
pub struct StoredSnapshot {
    version: u32,
    state: State,
}

/// Why a snapshot is not taken. Both are corruption or a newer program's data: never skipped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// Written by another version of this program.
    #[error(
        "the snapshot has version {0}, but this binary reads only versions 1 to {SNAPSHOT_VERSION}"
    )]
    Version(u32),
    /// The state breaks a rule.
    #[error("the state in the snapshot is inconsistent: {0}")]
    Broken(String),
}

impl StoredSnapshot {
    /// The state, if it may be believed.
    pub fn into_state(self) -> Result<State, SnapshotError> {
        if !(1..=SNAPSHOT_VERSION).contains(&self.version) {
            return Err(SnapshotError::Version(self.version));
        }
        self.state.check().map_err(SnapshotError::Broken)?;
        Ok(self.state)
    }
}
