//! The redb file of a controller: log, vote, snapshot, and whose file it is.
//!
//! | table | key | value |
//! |---|---|---|
//! | `log` | index | entry as JSON |
//! | `meta` | `owner`, `vote`, `purged`, `standing`, `snapshot-meta`, `snapshot` | JSON |
//!
//! **Invariant:** every write is one transaction that is on the disk when the call returns. Every checksum is
//! verified when the file is opened, and a damaged file keeps the controller out; nothing is skipped.
//!
//! The vote and the end of the log are also in memory, for those who must not wait for the volume.

use std::{
    ops::RangeBounds,
    path::{Path, PathBuf},
};

use parking_lot::Mutex;
use redb::{
    Database, DatabaseError, ReadableDatabase, ReadableTable, StorageError, TableDefinition,
    WriteTransaction,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::watch;

use crate::{
    types::{Entry, LogId, SnapshotMeta, Vote},
    volume::{Access, Volume, WriteHook},
};

const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
/// Entries of one read stay below this, though at least one is given.
const READ_BYTES_MAX: usize = 1024 * 1024;
/// Pages that redb may keep in memory.
const CACHE_BYTES: usize = 8 * 1024 * 1024;

pub(crate) const OWNER: &str = "owner";
const VOTE: &str = "vote";
pub(crate) const PURGED: &str = "purged";
pub(crate) const STANDING: &str = "standing";
pub(crate) const SNAPSHOT_META: &str = "snapshot-meta";
pub(crate) const SNAPSHOT: &str = "snapshot";

/// Why the file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The file cannot be opened: rights, or another process.
    #[error("cannot open {path}: {source}")]
    Open {
        /// The file.
        path: PathBuf,
        /// What redb said.
        source: Box<redb::Error>,
    },
    /// The file is not as it was written.
    #[error(
        "{path} is damaged ({source}). Start this controller with an empty data folder; on Kubernetes, \
         delete its PVC and its pod. It then copies the state from the other controllers, or rebuilds it \
         from the brokers"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What redb said.
        source: Box<redb::Error>,
    },
    /// Reading or writing failed.
    #[error("cannot access the controller's data file: {0}")]
    Io(#[source] Box<redb::Error>),
    /// What stands there is not what was written: corruption, or a newer program's.
    #[error("cannot decode {what} in the controller's data file: {source}")]
    Decode {
        /// The key, or the index of an entry.
        what: String,
        /// What is wrong.
        source: serde_json::Error,
    },
    /// A value cannot be written: a defect.
    #[error("cannot encode {what}: {source}")]
    Encode {
        /// The key.
        what: String,
        /// What is wrong.
        source: serde_json::Error,
    },
}

fn io(source: impl Into<redb::Error>) -> DiskError {
    DiskError::Io(Box::new(source.into()))
}

fn open_error(path: &Path, source: impl Into<redb::Error>) -> DiskError {
    use std::io::ErrorKind::{InvalidData, UnexpectedEof};
    let path = path.to_owned();
    let source = Box::new(source.into());
    let is_damaged = match &*source {
        // No release has written an older format of redb's.
        redb::Error::Corrupted(_) | redb::Error::UpgradeRequired(_) => true,
        redb::Error::Io(error) => matches!(error.kind(), InvalidData | UnexpectedEof),
        _ => false,
    };
    if is_damaged {
        DiskError::Damaged { path, source }
    } else {
        DiskError::Open { path, source }
    }
}

/// Runs `open`, and deletes a file that it has created and could not write, as on a full volume. Such a file has never
/// held a vote, yet every later start would refuse it as damaged.
fn without_half_made_file(
    path: &Path,
    open: impl FnOnce() -> Result<Database, DatabaseError>,
) -> Result<Database, DiskError> {
    let is_new = matches!(path.try_exists(), Ok(false));
    open().map_err(|error| {
        // Another error may mean that another process has created the file meanwhile.
        if is_new && matches!(error, DatabaseError::Storage(StorageError::Io(_))) {
            // If this fails too, the next start reports the file with its remedy.
            let _ = std::fs::remove_file(path);
        }
        open_error(path, error)
    })
}

/// The open file.
#[derive(Debug)]
pub(crate) struct Disk {
    db: Database,
    hook: WriteHook,
    volume: Volume,
    /// Set before it is written, so it is never below a vote that a peer has heard of.
    vote: watch::Sender<Option<Vote>>,
    last_log_id: Mutex<Option<LogId>>,
}

impl Disk {
    /// Opens or makes the file.
    pub(crate) fn open(path: &Path, hook: WriteHook) -> Result<Self, DiskError> {
        let db = without_half_made_file(path, || {
            Database::builder()
                .set_cache_size(CACHE_BYTES)
                // Otherwise redb verifies its checksums only after a crash.
                .set_check_integrity_on_open(true)
                .create(path)
        })?;
        let disk = Self {
            db,
            hook,
            volume: Volume::default(),
            vote: watch::Sender::new(None),
            last_log_id: Mutex::default(),
        };
        // Tables exist before anybody reads.
        disk.write(|write| {
            write.open_table(LOG).map_err(io)?;
            write.open_table(META).map_err(io)?;
            Ok(())
        })?;
        disk.vote.send_replace(disk.get(VOTE)?);
        disk.note_last_log_id()?;
        Ok(disk)
    }

    pub(crate) fn volume(&self) -> &Volume {
        &self.volume
    }

    /// The newest vote, which may not be on the disk yet.
    pub(crate) fn vote(&self) -> Option<Vote> {
        *self.vote.borrow()
    }

    /// Reports every change of [`Disk::vote`].
    pub(crate) fn votes(&self) -> watch::Receiver<Option<Vote>> {
        self.vote.subscribe()
    }

    /// Sets the vote, and other keys together with it.
    pub(crate) fn put_vote(
        &self,
        vote: Vote,
        mut with: Vec<(&str, Vec<u8>)>,
    ) -> Result<(), DiskError> {
        with.push((VOTE, encode(VOTE, &vote)?));
        self.write(|write| {
            self.vote.send_replace(Some(vote));
            insert(write, &with)
        })
    }

    /// The last entry that is known, whether it is still there or was purged.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        *self.last_log_id.lock()
    }

    fn note_last_log_id(&self) -> Result<(), DiskError> {
        let last = match self.last::<Entry>()? {
            Some(entry) => Some(entry.log_id),
            None => self.get(PURGED)?,
        };
        *self.last_log_id.lock() = last;
        Ok(())
    }

    fn write(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        self.volume.time(Access::Write, || {
            let write = self.db.begin_write().map_err(io)?;
            change(&write)?;
            self.hook.run();
            write.commit().map_err(io)
        })
    }

    /// The raw value of a key.
    pub(crate) fn bytes(&self, key: &str) -> Result<Option<Vec<u8>>, DiskError> {
        let read = self.db.begin_read().map_err(io)?;
        let table = read.open_table(META).map_err(io)?;
        let value = table.get(key).map_err(io)?;
        Ok(value.map(|value| value.value().to_vec()))
    }

    /// The value of a key.
    pub(crate) fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, DiskError> {
        let Some(bytes) = self.bytes(key)? else {
            return Ok(None);
        };
        decode(key, &bytes).map(Some)
    }

    /// Sets a key.
    pub(crate) fn put(&self, key: &str, value: &impl Serialize) -> Result<(), DiskError> {
        let value = encode(key, value)?;
        self.write(|write| insert(write, &[(key, value)]))
    }

    /// Replaces the snapshot, unless the stored one is later: a snapshot may be built while another is installed.
    pub(crate) fn put_snapshot(
        &self,
        meta: &SnapshotMeta,
        bytes: Vec<u8>,
    ) -> Result<(), DiskError> {
        let encoded = encode(SNAPSHOT_META, meta)?;
        self.write(|write| {
            let stored: Option<SnapshotMeta> = self.get(SNAPSHOT_META)?;
            if stored.is_some_and(|stored| stored.last_log_id > meta.last_log_id) {
                return Ok(());
            }
            insert(write, &[(SNAPSHOT_META, encoded), (SNAPSHOT, bytes)])
        })
    }

    /// Appends entries.
    pub(crate) fn append(&self, entries: &[(u64, Vec<u8>)]) -> Result<(), DiskError> {
        self.write(|write| {
            let mut table = write.open_table(LOG).map_err(io)?;
            for (index, entry) in entries {
                table.insert(index, entry.as_slice()).map_err(io)?;
            }
            Ok(())
        })?;
        self.note_last_log_id()
    }

    /// Removes entries, and sets keys in the same transaction.
    pub(crate) fn remove(
        &self,
        range: impl RangeBounds<u64>,
        values: &[(&str, Vec<u8>)],
    ) -> Result<(), DiskError> {
        self.write(|write| {
            let mut log = write.open_table(LOG).map_err(io)?;
            let bounds = (range.start_bound().cloned(), range.end_bound().cloned());
            log.retain_in(bounds, |_, _| false).map_err(io)?;
            insert(write, values)
        })?;
        self.note_last_log_id()
    }

    /// Entries from the beginning of a range; at least the first one, then as many as
    /// [`READ_BYTES_MAX`] holds if `limited`.
    pub(crate) fn entries<T: DeserializeOwned>(
        &self,
        range: impl RangeBounds<u64>,
        limited: bool,
    ) -> Result<Vec<T>, DiskError> {
        let read = self.db.begin_read().map_err(io)?;
        let table = read.open_table(LOG).map_err(io)?;
        let bounds = (range.start_bound().cloned(), range.end_bound().cloned());
        let mut entries = Vec::new();
        let mut bytes = 0;
        for item in table.range::<u64>(bounds).map_err(io)? {
            let (index, value) = item.map_err(io)?;
            bytes += value.value().len();
            if limited && bytes > READ_BYTES_MAX && !entries.is_empty() {
                break;
            }
            entries.push(decode(&format!("entry {}", index.value()), value.value())?);
        }
        Ok(entries)
    }

    /// The last entry.
    fn last<T: DeserializeOwned>(&self) -> Result<Option<T>, DiskError> {
        let read = self.db.begin_read().map_err(io)?;
        let table = read.open_table(LOG).map_err(io)?;
        let Some((index, value)) = table.last().map_err(io)? else {
            return Ok(None);
        };
        decode(&format!("entry {}", index.value()), value.value()).map(Some)
    }
}

fn insert(write: &WriteTransaction, values: &[(&str, Vec<u8>)]) -> Result<(), DiskError> {
    let mut table = write.open_table(META).map_err(io)?;
    for (key, value) in values {
        table.insert(*key, value.as_slice()).map_err(io)?;
    }
    Ok(())
}

/// A value as it is stored.
pub(crate) fn encode(what: &str, value: &impl Serialize) -> Result<Vec<u8>, DiskError> {
    serde_json::to_vec(value).map_err(|source| DiskError::Encode {
        what: what.to_owned(),
        source,
    })
}

fn decode<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, DiskError> {
    serde_json::from_slice(bytes).map_err(|source| DiskError::Decode {
        what: what.to_owned(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meet_full_volume(path: &Path) -> DiskError {
        let open = || {
            let file = std::fs::File::options()
                .create(true)
                .append(true)
                .open(path)?;
            file.set_len(file.metadata()?.len().max(4096))?;
            Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into())
        };
        without_half_made_file(path, open).unwrap_err()
    }

    #[test]
    fn a_full_volume_leaves_no_file_at_the_first_start_and_deletes_none_at_a_later_one() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raft.redb");
        let open = || Disk::open(&path, WriteHook::default()).unwrap();
        assert!(matches!(meet_full_volume(&path), DiskError::Open { .. }));
        open().put(SNAPSHOT, &1).unwrap();
        meet_full_volume(&path);
        assert!(open().bytes(SNAPSHOT).unwrap().is_some());
    }
}
