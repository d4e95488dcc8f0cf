//! The state machine for openraft: commands go to `rmq_controller_fsm::apply`, snapshots to the disk.
//!
//! **Invariant:** the state in memory is the last snapshot on the disk with the log applied to it;
//! the log learns of a snapshot once it is stored and purges nothing before, so a start finds everything again.

use std::{
    io::Cursor,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder, StorageIOError, storage::RaftStateMachine,
};
use parking_lot::{RwLock, RwLockReadGuard};
use rmq_controller_fsm::{Snapshot, State, StoredSnapshot, apply};
use tokio::sync::watch;

use crate::{
    disk::{Disk, DiskError, SNAPSHOT, SNAPSHOT_META},
    log::on_disk,
    types::{Applied, Entry, LogId, Membership, SnapshotMeta, StorageError, Types},
};

/// Why a stored snapshot is not taken. Corruption, or a newer program's data.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotUnusable {
    #[error(transparent)]
    Disk(#[from] DiskError),
    #[error("cannot decode the snapshot: {0}")]
    Syntax(#[from] serde_json::Error),
    #[error("{0}")]
    Content(#[from] rmq_controller_fsm::SnapshotError),
}

/// The state as readers see it; clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedState(Arc<RwLock<State>>);

impl SharedState {
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, State> {
        self.0.read()
    }

    fn replace(&self, state: State) {
        *self.0.write() = state;
    }
}

/// The state machine.
#[derive(Debug)]
pub(crate) struct Machine {
    snapshots: Snapshots,
    state: SharedState,
    last_applied: Option<LogId>,
    membership: Membership,
}

fn parse(bytes: &[u8]) -> Result<State, SnapshotUnusable> {
    let stored: StoredSnapshot = serde_json::from_slice(bytes)?;
    Ok(stored.into_state()?)
}

impl Machine {
    /// With what the last snapshot holds.
    pub(crate) fn open(disk: Arc<Disk>) -> Result<Self, SnapshotUnusable> {
        let meta: Option<SnapshotMeta> = disk.get(SNAPSHOT_META)?;
        let last_applied = meta.as_ref().and_then(|meta| meta.last_log_id);
        let machine = Self {
            state: SharedState::default(),
            last_applied,
            membership: meta.map(|meta| meta.last_membership).unwrap_or_default(),
            snapshots: Snapshots {
                disk,
                stored: watch::Sender::new(last_applied),
            },
        };
        if let Some(bytes) = machine.snapshots.disk.bytes(SNAPSHOT)? {
            machine.state.replace(parse(&bytes)?);
        }
        Ok(machine)
    }

    /// Reports the last entry that a stored snapshot holds. It closes when the state machine fails.
    pub(crate) fn stored(&self) -> watch::Receiver<Option<LogId>> {
        self.snapshots.stored.subscribe()
    }

    pub(crate) fn state(&self) -> SharedState {
        self.state.clone()
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), StorageError> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Applied>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut state = self.state.0.write();
        let mut results = Vec::new();
        for entry in entries {
            self.last_applied = Some(entry.log_id);
            let outcome = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(command) => Some(apply(&mut state, &command)),
                EntryPayload::Membership(members) => {
                    self.membership = Membership::new(Some(entry.log_id), members);
                    None
                }
            };
            results.push(Applied(outcome));
        }
        Ok(results)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            snapshots: self.snapshots.clone(),
            state: self.state.read().clone(),
            last_applied: self.last_applied,
            membership: self.membership.clone(),
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Cursor<Vec<u8>>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Box<Cursor<Vec<u8>>>,
    ) -> Result<(), StorageError> {
        let bytes = snapshot.into_inner();
        let signature = Some(meta.signature());
        let state = parse(&bytes).map_err(|error| {
            let error = openraft::AnyError::error(error.to_string());
            StorageIOError::read_snapshot(signature, error)
        })?;
        self.snapshots.store(meta.clone(), bytes).await?;
        self.state.replace(state);
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<openraft::Snapshot<Types>>, StorageError> {
        let read = |disk: &Disk| {
            let meta: Option<SnapshotMeta> = disk.get(SNAPSHOT_META)?;
            Ok(meta.zip(disk.bytes(SNAPSHOT)?))
        };
        let found = on_disk(&self.snapshots.disk, read, |error| {
            StorageIOError::read_snapshot(None, error)
        });
        let found = found.await?;
        Ok(found.map(|(meta, bytes)| openraft::Snapshot {
            meta,
            snapshot: Box::new(Cursor::new(bytes)),
        }))
    }
}

/// Where snapshots are stored; clones share it.
#[derive(Clone, Debug)]
struct Snapshots {
    disk: Arc<Disk>,
    stored: watch::Sender<Option<LogId>>,
}

impl Snapshots {
    async fn store(&self, meta: SnapshotMeta, bytes: Vec<u8>) -> Result<(), StorageError> {
        let signature = Some(meta.signature());
        let last = meta.last_log_id;
        let write = move |disk: &Disk| disk.put_snapshot(&meta, bytes);
        let failed = |error| StorageIOError::write_snapshot(signature, error);
        on_disk(&self.disk, write, failed).await?;
        self.stored
            .send_modify(|stored| *stored = last.max(*stored));
        Ok(())
    }
}

/// Makes a snapshot of the state as it was when this was made.
#[derive(Debug)]
pub(crate) struct Builder {
    snapshots: Snapshots,
    state: State,
    last_applied: Option<LogId>,
    membership: Membership,
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Result<openraft::Snapshot<Types>, StorageError> {
        static MADE: AtomicU64 = AtomicU64::new(1);
        let last = self.last_applied.map(|id| (id.leader_id.term, id.index));
        let (term, index) = last.unwrap_or_default();
        let made = MADE.fetch_add(1, Ordering::Relaxed);
        let meta = SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
            snapshot_id: format!("{term}-{index}-{made}"),
        };
        let bytes = serde_json::to_vec(&Snapshot::of(&self.state)).map_err(|error| {
            let error = openraft::AnyError::error(error.to_string());
            StorageIOError::write_snapshot(Some(meta.signature()), error)
        })?;
        self.snapshots.store(meta.clone(), bytes.clone()).await?;
        tracing::debug!(
            id = meta.snapshot_id,
            bytes = bytes.len(),
            "created a snapshot"
        );
        Ok(openraft::Snapshot {
            meta,
            snapshot: Box::new(Cursor::new(bytes)),
        })
    }
}
