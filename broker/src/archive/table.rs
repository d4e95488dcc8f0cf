//! What every member knows about the archive: how far it reaches, whether the group is sealed, and whether it still
//! needs the source of its restore.
//!
//! The progress is a cache of the catalogue. A master logs it only when it reaches another log file or moves back,
//! so logging it does not keep the uploader busy.
//!
//! **Invariant:** the hold on the log and the refusal of writes always follow this table. State of another
//! incarnation is ignored, so a restored cluster is not sealed and holds its whole log.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rmq_archive::Origin;
use rmq_protocol::{
    body::{ArchiveStatus, SealState},
    header::GET_ARCHIVE_STATUS,
    remoting::response_code,
};
use rmq_store::{Hold, MessageStore};
use rmq_types::{CommitLogOffset, MasterEpoch};
use serde::{Deserialize, Serialize};

use super::Archive;
use crate::{
    config::{Settings, WhenFull},
    files::{LoadError, PersistError, read_json, write_json},
    metadata::{Changes, TakeOverError},
    restore,
    shared::{ReplicatedTable, Shared},
};

const FILE: &str = "archive.json";

/// The content of the table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Progress {
    /// A published catalogue covers the log below this offset.
    pub(super) archived_offset: u64,
    pub(super) is_sealed: bool,
}

/// The file, and each change in the log.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    incarnation: String,
    progress: Progress,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
}

#[derive(Debug, Default)]
struct State {
    progress: Progress,
    origin: Option<Origin>,
    is_unsaved: bool,
    is_unsent: bool,
}

pub(super) struct Table {
    shared: Arc<Shared>,
    /// Empty without an archive.
    incarnation: String,
    state: Mutex<State>,
    /// Locked while the file is written.
    path: Mutex<PathBuf>,
}

/// Keeps the log from `from` on for the archive, if there is one.
pub(crate) fn hold_log(store: &MessageStore, settings: &Settings, from: u64) {
    let hold = match settings.archive_when_full {
        WhenFull::Gap => Hold::UntilForced,
        WhenFull::RefuseSends => Hold::Always,
    };
    let from = settings.has_archive().then(|| CommitLogOffset::new(from));
    store.hold_log("archive", hold, from);
}

impl Table {
    pub(super) fn open(shared: Arc<Shared>, folder: &Path) -> Result<Self, LoadError> {
        let (path, settings) = (folder.join(FILE), shared.settings.get());
        let stored: Option<Stored> = read_json(&path, |text| serde_json::from_slice(text))?;
        let incarnation = Some(&settings.archive_incarnation).filter(|_| settings.has_archive());
        let table = Self {
            incarnation: incarnation.cloned().unwrap_or_default(),
            state: Mutex::default(),
            path: Mutex::new(path),
            shared,
        };
        if settings.has_archive() {
            // Counts only until the table itself says something.
            table.state.lock().origin = restore::origin(&settings)?;
        }
        if let Some(stored) = stored {
            // Replaced, so that an old seal does not come back with an old incarnation.
            table.state.lock().is_unsaved = stored.incarnation != table.incarnation;
            table.take_over(&stored);
        }
        table.truncate();
        Ok(table)
    }

    pub(super) fn get(&self) -> Progress {
        self.state.lock().progress
    }

    /// The source of the group's restore, until the group's own archive has all that it retains.
    pub(super) fn origin(&self) -> Option<Origin> {
        self.state.lock().origin.clone()
    }

    /// On a master: the source may be deleted, so a retention that is lengthened later must not look for it.
    pub(super) fn release_origin(&self) {
        let mut state = self.state.lock();
        if let Some(origin) = state.origin.take() {
            (state.is_unsaved, state.is_unsent) = (true, self.is_replicated());
            let incarnation = origin.place.incarnation;
            tracing::info!(
                incarnation,
                "this group no longer needs the source of its restore"
            );
        }
    }

    /// Changes the table on this member, and applies it to the store.
    pub(super) fn update(&self, change: impl FnOnce(&mut Progress)) {
        let (shared, mut state) = (&self.shared, self.state.lock());
        let before = state.progress;
        change(&mut state.progress);
        let after = state.progress;
        state.is_unsaved |= after != before;
        hold_log(&shared.store, &shared.settings.get(), after.archived_offset);
        if after.is_sealed != before.is_sealed {
            shared.role.set_sealed(after.is_sealed);
            shared.store.seal_appends(after.is_sealed);
        }
    }

    /// On a master: the published catalogue ends at `offset`.
    pub(super) fn note_archived(&self, offset: u64) {
        let file = self.shared.settings.get().mapped_file_size_commit_log.get() as u64;
        let before = self.get().archived_offset;
        self.update(|progress| progress.archived_offset = offset);
        if offset < before || offset / file > before / file {
            self.announce();
        }
    }

    /// Has the table logged with the next changes.
    pub(super) fn announce(&self) {
        self.state.lock().is_unsent = self.is_replicated();
    }

    pub(super) fn save(&self) -> Result<(), PersistError> {
        let path = self.path.lock();
        let mut state = self.state.lock();
        if !std::mem::take(&mut state.is_unsaved) {
            return Ok(());
        }
        let text = self.text_of(&state);
        drop(state);
        write_json(&path, &text).inspect_err(|_| self.state.lock().is_unsaved = true)
    }

    /// The text of a change that sets the table to `state`.
    fn text_of(&self, state: &State) -> Vec<u8> {
        let stored = Stored {
            incarnation: self.incarnation.clone(),
            progress: state.progress,
            origin: state.origin.clone(),
        };
        serde_json::to_vec(&stored).unwrap_or_default()
    }

    fn is_replicated(&self) -> bool {
        !self.incarnation.is_empty() && self.shared.role.is_member()
    }

    fn take_over(&self, stored: &Stored) {
        if !self.incarnation.is_empty() && stored.incarnation == self.incarnation {
            self.update(|progress| *progress = stored.progress);
            let mut state = self.state.lock();
            state.is_unsaved |= state.origin != stored.origin;
            state.origin.clone_from(&stored.origin);
        }
    }

    fn truncate(&self) {
        let end = self.shared.store.max_offset().get();
        self.update(|progress| progress.archived_offset = progress.archived_offset.min(end));
    }
}

impl ReplicatedTable for Archive {
    fn name(&self) -> &'static str {
        FILE
    }

    fn queue_changes(&self, out: &Changes) {
        let mut state = self.table.state.lock();
        if std::mem::take(&mut state.is_unsent) {
            out.push(FILE, self.table.text_of(&state));
        }
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        self.table.take_over(&serde_json::from_slice(change)?);
        Ok(())
    }

    fn snapshot(&self, out: &Changes) {
        if self.table.is_replicated() {
            let state = self.table.state.lock();
            out.push(FILE, self.table.text_of(&state));
        }
    }

    fn request_code(&self) -> Option<i32> {
        self.is_on().then_some(GET_ARCHIVE_STATUS)
    }

    fn is_absent(&self, response_code: i32) -> bool {
        response_code == response_code::REQUEST_CODE_NOT_SUPPORTED
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        let status: ArchiveStatus = serde_json::from_slice(whole)?;
        if status.is_uploading {
            let is_released = status.source.is_some_and(|it| it.may_be_deleted);
            self.table.take_over(&Stored {
                origin: self.table.origin().filter(|_| !is_released),
                incarnation: status.incarnation,
                progress: Progress {
                    archived_offset: status.archived_offset,
                    is_sealed: status.seal != SealState::Open,
                },
            });
        }
        Ok(())
    }

    /// A former master may hold a change that never reached this one.
    fn lead(&self, _epoch: MasterEpoch) -> Result<(), PersistError> {
        self.table.announce();
        Ok(())
    }

    fn truncate(&self) {
        self.table.truncate();
    }
}
