//! What every member knows about the archive: how far it reaches, whether the group is sealed, and whether it still
//! needs the source of its restore.
//!
//! The progress is a cache of the catalogue. A master logs it only when it reaches another log file or moves back,
//! so logging it does not keep the uploader busy.
//!
//! **Invariant:** the hold on the log and the refusal of writes always follow this table. Another incarnation's
//! changes in the log are ignored, so a restored cluster is not sealed. The folder's own file always counts.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use rmq_archive::{EndedRetentions, Origin};
use rmq_locks::{Mutex, rank};
use rmq_protocol::{
    body::{ArchiveStatus, SealState},
    header::GET_ARCHIVE_STATUS,
    remoting::response_code,
};
use rmq_store::{Hold, MessageStore};
use rmq_types::{CommitLogOffset, MasterEpoch};
use serde::{Deserialize, Serialize};

use super::{Archive, memory::Memory, shortened};
use crate::{
    config::{Settings, WhenFull},
    error::StartError,
    files::{PersistError, read_json, write_json},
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
#[derive(Debug, Default, Serialize, Deserialize)]
struct Stored {
    incarnation: String,
    progress: Progress,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
    #[serde(default)]
    memory: Memory,
    #[serde(default, skip_serializing_if = "EndedRetentions::is_empty")]
    ended: EndedRetentions,
}

/// What a replica gets when it asks for the whole table.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Whole {
    #[serde(flatten)]
    pub(super) status: ArchiveStatus,
    #[serde(default, rename = "endedRetentions")]
    pub(super) ended: EndedRetentions,
}

#[derive(Debug, Default)]
struct State {
    progress: Progress,
    origin: Option<Origin>,
    memory: Memory,
    ended: EndedRetentions,
    /// The part of `ended` that the log lacks. Replicas merge it, so a change need not repeat the rest.
    unsent_ended: EndedRetentions,
    /// Without its archive, the volume is all that keeps the retained messages.
    holds_all: bool,
    is_unsaved: bool,
    is_unsent: bool,
}

pub(super) struct Table {
    shared: Arc<Shared>,
    /// That of the last archive, if there is none now. Empty if there never was one.
    incarnation: String,
    state: Mutex<State, rank::Inner>,
    /// Held for a whole [`Self::update`]. A seal waits for the appends that are under way, so `state` is free meanwhile.
    updating: Mutex<(), rank::File>,
    /// Locked while the file is written.
    path: Mutex<PathBuf, rank::File>,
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
    pub(super) fn open(shared: Arc<Shared>, folder: &Path) -> Result<Self, StartError> {
        let (path, settings) = (folder.join(FILE), shared.settings.get());
        let stored: Option<Stored> = read_json(&path, |text| serde_json::from_slice(text))?;
        let Stored {
            mut incarnation,
            mut progress,
            mut origin,
            mut memory,
            mut ended,
        } = stored.unwrap_or_default();
        ended.merge(&shortened::by_default(&shared, memory.default_millis));
        if incarnation.is_empty() {
            origin = restore::origin(&settings)?.or(origin);
        }
        let mut holds_all = false;
        if settings.has_archive() {
            if progress.is_sealed {
                memory.check_stays(&settings).map_err(StartError::Setting)?;
            }
            if memory.arrive(&settings, &incarnation, progress.archived_offset > 0) {
                progress.archived_offset = 0;
            }
            incarnation.clone_from(&settings.archive_incarnation);
        } else if !incarnation.is_empty() {
            holds_all = memory
                .leave(&shared, progress)
                .map_err(StartError::Setting)?;
        }
        let state = State {
            origin,
            memory,
            ended,
            holds_all,
            is_unsaved: !incarnation.is_empty(),
            ..State::default()
        };
        let table = Self {
            shared,
            incarnation,
            state: Mutex::new(state),
            updating: Mutex::default(),
            path: Mutex::new(path),
        };
        table.update(|own| *own = progress);
        table.truncate();
        // A full volume must start and upload, because that is what frees it.
        if let Err(error) = table.save() {
            tracing::warn!(%error, "cannot save which archive this folder uses; will retry");
        }
        Ok(table)
    }

    pub(super) fn memory(&self) -> Memory {
        self.state.lock().memory.clone()
    }

    /// On a master: changes what the group remembers.
    pub(super) fn remember(&self, change: impl FnOnce(&mut Memory)) {
        let mut state = self.state.lock();
        let before = state.memory.clone();
        change(&mut state.memory);
        if state.memory != before {
            (state.is_unsaved, state.is_unsent) = (true, self.is_replicated(&state));
        }
    }

    /// The retentions that ended within the recovery window.
    pub(super) fn ended(&self) -> EndedRetentions {
        // The settings change a moment before this table hears of it.
        self.note_shorter_default();
        shortened::within_window(&self.shared, &self.state.lock().ended)
    }

    /// Returns whether the table has changed. That of a folder which never had an archive does not.
    pub(super) fn note_ended(&self, ended: &EndedRetentions) -> bool {
        let mut state = self.state.lock();
        let has_changed = !self.incarnation.is_empty() && state.ended.merge(ended);
        if has_changed {
            state.ended = shortened::within_window(&self.shared, &state.ended);
            state.is_unsaved = true;
            if self.is_replicated(&state) {
                state.is_unsent = true;
                state.unsent_ended.merge(ended);
            }
        }
        has_changed
    }

    fn note_shorter_default(&self) {
        let before = self.state.lock().memory.default_millis;
        self.note_ended(&shortened::by_default(&self.shared, before));
    }

    pub(super) fn follow_settings(&self) {
        self.note_shorter_default();
        if !self.incarnation.is_empty() {
            let mut state = self.state.lock();
            state.memory.follow(&self.shared.settings.get());
            state.holds_all &= !state.memory.is_given_up;
            state.is_unsaved = true;
        }
        self.update(|_| {});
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
            (state.is_unsaved, state.is_unsent) = (true, self.is_replicated(&state));
            let incarnation = origin.place.incarnation;
            tracing::info!(
                incarnation,
                "this group no longer needs the source of its restore"
            );
        }
    }

    /// Changes the table on this member, and applies it to the store.
    pub(super) fn update(&self, change: impl FnOnce(&mut Progress)) {
        let shared = &self.shared;
        let _updating = self.updating.lock();
        let before = self.get();
        let mut after = before;
        change(&mut after);
        let set_sealed = |is_sealed| {
            shared.role.set_sealed(is_sealed);
            shared.store.seal_appends(is_sealed);
        };
        // The table says "sealed" only while no message can be appended.
        if after.is_sealed && !before.is_sealed {
            set_sealed(true);
        }
        let mut state = self.state.lock();
        state.progress = after;
        state.is_unsaved |= after != before;
        if state.holds_all {
            let start = Some(CommitLogOffset::new(0));
            shared.store.hold_log("archive", Hold::UntilForced, start);
        } else {
            hold_log(&shared.store, &shared.settings.get(), after.archived_offset);
        }
        drop(state);
        if before.is_sealed && !after.is_sealed {
            set_sealed(false);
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
        let mut state = self.state.lock();
        state.is_unsent = self.is_replicated(&state);
    }

    pub(super) fn save(&self) -> Result<(), PersistError> {
        let path = self.path.lock();
        let mut state = self.state.lock();
        if !std::mem::take(&mut state.is_unsaved) {
            return Ok(());
        }
        let text = self.text_of(&state, &state.ended);
        drop(state);
        write_json(&path, &text).inspect_err(|_| self.state.lock().is_unsaved = true)
    }

    /// The text of a change that sets the table to `state`, and adds `ended` to its retentions.
    fn text_of(&self, state: &State, ended: &EndedRetentions) -> Vec<u8> {
        let stored = Stored {
            incarnation: self.incarnation.clone(),
            progress: state.progress,
            origin: state.origin.clone(),
            memory: state.memory.clone(),
            ended: shortened::within_window(&self.shared, ended),
        };
        serde_json::to_vec(&stored).unwrap_or_default()
    }

    /// Every member must know the source of a restore, in case the group gets an archive later.
    fn is_replicated(&self, state: &State) -> bool {
        let awaits_archive = self.incarnation.is_empty() && state.origin.is_some();
        self.shared.role.is_member() && (self.shared.settings.get().has_archive() || awaits_archive)
    }

    fn take_over(&self, stored: &Stored) {
        if stored.incarnation != self.incarnation || !self.shared.role.is_member() {
            return;
        }
        let mut state = self.state.lock();
        state.is_unsaved = true;
        state.origin.clone_from(&stored.origin);
        // In a rolling change of the default retention, a replica knows more than its master.
        state.ended = shortened::within_window(&self.shared, &state.ended);
        state.ended.merge(&stored.ended);
        let is_same_store = state.memory.take_over(&stored.memory);
        drop(state);
        self.update(|progress| {
            progress.is_sealed = stored.progress.is_sealed;
            if is_same_store {
                progress.archived_offset = stored.progress.archived_offset;
            }
        });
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
            let ended = std::mem::take(&mut state.unsent_ended);
            out.push(FILE, self.table.text_of(&state, &ended));
        }
    }

    fn apply(&self, change: &[u8], _at: CommitLogOffset) -> Result<(), TakeOverError> {
        self.table.take_over(&serde_json::from_slice(change)?);
        Ok(())
    }

    fn snapshot(&self, out: &Changes) {
        let state = self.table.state.lock();
        if self.table.is_replicated(&state) {
            out.push(FILE, self.table.text_of(&state, &state.ended));
        }
    }

    fn request_code(&self) -> Option<i32> {
        self.is_on().then_some(GET_ARCHIVE_STATUS)
    }

    fn is_absent(&self, response_code: i32) -> bool {
        response_code == response_code::REQUEST_CODE_NOT_SUPPORTED
    }

    fn restore(&self, whole: &[u8]) -> Result<(), TakeOverError> {
        let Whole { status, ended } = serde_json::from_slice(whole)?;
        // They belong to the topics, so they count before the master uploads and across a move of the archive.
        self.table.note_ended(&ended);
        if status.is_uploading {
            let is_released = status.source.is_some_and(|it| it.may_be_deleted);
            self.table.take_over(&Stored {
                origin: self.table.origin().filter(|_| !is_released),
                incarnation: status.incarnation,
                progress: Progress {
                    archived_offset: status.archived_offset,
                    is_sealed: status.seal != SealState::Open,
                },
                ..Stored::default()
            });
        }
        Ok(())
    }

    /// A former master may hold a change that never reached this one.
    fn lead(&self, _epoch: MasterEpoch) -> Result<(), PersistError> {
        let ended = self.table.ended();
        self.table.state.lock().unsent_ended = ended;
        self.table.announce();
        Ok(())
    }

    fn truncate(&self) {
        self.table.truncate();
    }
}
