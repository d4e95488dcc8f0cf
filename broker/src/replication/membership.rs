//! The shell around [`Membership`]: its file, and fencing an epoch when the controllers ask for it.
//!
//! **Invariant:** a role of a fenced epoch has ended before the fence is written, and both happen on the
//! replication thread, so the end of the log cannot move in that epoch once the fence is reported.

use std::{path::Path, sync::Arc};

use rmq_replica::{Membership, Record};
use rmq_types::{CommitLogOffset, member::VolumeId};

use super::role;
use crate::{
    config::{Identity, Settings},
    files::{LoadError, PersistError, read_json, write_json},
    shared::{
        Replication, Shared,
        role::{Options, random_id},
    },
};

/// Reads the file. A volume whose file cannot be parsed joins as a new member and keeps its log.
pub(super) fn load(path: &Path, address: &str) -> Result<Membership, LoadError> {
    let stored = match read_json(path, |text| serde_json::from_slice::<Record>(text)) {
        Err(error @ LoadError::Corrupt { .. }) => {
            tracing::warn!(
                %error,
                "the membership file is corrupt; this broker joins its group as a new member"
            );
            None
        }
        other => other?,
    };
    Ok(Membership::new(stored, VolumeId(random_id()), address))
}

/// Records where the group's part of the log ends, if this store was a member of one.
pub(super) fn note_start_alone(path: &Path, end: CommitLogOffset) {
    let Ok(Some(mut record)) = read_json(path, |text| serde_json::from_slice::<Record>(text))
    else {
        return;
    };
    tracing::warn!(
        file = %path.display(),
        "this store was a member of a group, but enableControllerMode is false: if it takes \
         messages now, it can rejoin the group only as a diverged member. Delete this file and its \
         .bak if it has left the group for good"
    );
    record.leave_at(end);
    if let Err(error) = write_json(path, serde_json::json!(record).to_string().as_bytes()) {
        tracing::warn!(%error, "cannot record where this store left its group");
    }
}

/// The addresses of the other members when this broker last ran in a group. An unreadable file is reported when
/// the store is opened.
pub(crate) fn remembered_members(settings: &Settings, identity: &Identity) -> Vec<String> {
    if !settings.enable_controller_mode {
        return Vec::new();
    }
    let text = std::fs::read(Options::of(settings).membership_file).unwrap_or_default();
    let members = serde_json::from_slice::<Record>(&text).map(|record| record.members);
    let (own, members) = (identity.advertised(), members.unwrap_or_default());
    members
        .into_values()
        .filter(|other| *other != own)
        .collect()
}

impl Replication {
    /// Writes the file if it has changed. Waits for the disk.
    pub(crate) fn save_membership(&self) -> Result<(), PersistError> {
        let mut failure = self.membership_file.lock();
        let Some(record) = self.state().membership.unsaved() else {
            return Ok(());
        };
        let text = serde_json::json!(record).to_string();
        let written = write_json(&self.options.membership_file, text.as_bytes());
        let mut state = self.state();
        state.membership.saved(record, written.is_ok());
        state.membership_failed = written.is_err();
        drop(state);
        if let (Err(error), None) = (&written, *failure) {
            tracing::error!(%error, "cannot save this broker's group membership");
        }
        *failure = written.is_err().then(|| self.now());
        written
    }
}

/// After a failed write, the file is tried again this much later.
const RETRY_MILLIS: u64 = 1000;

/// Ends the role that this broker may no longer have, and brings the file up to date.
pub(super) fn maintain(shared: &Arc<Shared>, replication: &Replication) {
    let (fence, ousted, known) = {
        let mut state = replication.state();
        let foreign = state.membership.is_foreign() && state.known_epoch().get() > 0;
        let ousted = std::mem::take(&mut state.disowned) || foreign;
        (state.membership.fence_due(), ousted, state.known_epoch())
    };
    if ousted {
        role::step_down(shared, replication);
    }
    if let Some(epoch) = fence {
        if known <= epoch && replication.is_master() {
            role::step_down(shared, replication);
        } else if known <= epoch {
            replication.close_links();
        }
        replication.state().membership.fenced(epoch);
    }
    let failed_at = *replication.membership_file.lock();
    let rested = failed_at.is_none_or(|at| replication.now().since(at) >= RETRY_MILLIS);
    if fence.is_some() || rested {
        // A failure is logged, and heartbeats report it as one of the storage.
        let _ = replication.save_membership();
    }
    if let Some(epoch) = fence {
        replication.beat.notify_one();
        tracing::info!(%epoch, "fenced the epoch for an election");
    }
}
