//! The store folder while it is filled: its lock, its log files and its room.
//!
//! **Invariant:** only the store's own files are ever deleted, and only in a folder that had none when the restore
//! began. Whoever still writes holds the lock, also after the restore was cancelled.

use std::{
    fs::{self, File, TryLockError},
    io,
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::RestoreError;
use crate::config::OVERRIDES_FILE;

const LOCK: &str = "restore.lock";
const LOG: &str = "commitlog";
/// What a broker keeps beside its log.
const DERIVED: [&str; 17] = [
    "abort",
    "boot",
    "brokerIdentity",
    "checkpoint",
    "checksums",
    "config",
    "consumequeue",
    "damage",
    "deletedtopics",
    "epochFileCheckpoint",
    "index",
    "light",
    "membership.json",
    "queuesums",
    "queuetails",
    "timerindex",
    "truncated",
];
/// What a volume's root and a folder of settings may hold without being a store.
const NOT_DATA: [&str; 2] = ["lost+found", OVERRIDES_FILE];

/// A locked store folder. Every method waits for the disk.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) root: PathBuf,
    pub(super) log: PathBuf,
    _lock: File,
}

/// The bytes of a volume.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    pub(super) free: u64,
    pub(super) used: u64,
}

impl Folder {
    /// Creates it if need be.
    pub(super) async fn lock(root: &Path) -> Result<Arc<Self>, RestoreError> {
        let root = root.to_owned();
        let locked = tokio::task::spawn_blocking(move || {
            let (log, path) = (root.join(LOG), root.join(LOCK));
            fs::create_dir_all(&log).map_err(RestoreError::io("create", &log))?;
            let file = File::create(&path).map_err(RestoreError::io("create", &path))?;
            match file.try_lock() {
                Ok(()) => Ok(Arc::new(Self {
                    root,
                    log,
                    _lock: file,
                })),
                Err(TryLockError::WouldBlock) => Err(RestoreError::InUse(root)),
                Err(TryLockError::Error(error)) => Err(RestoreError::io("lock", &path)(error)),
            }
        });
        locked.await?
    }

    /// Does `work` on a blocking thread.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, RestoreError> + Send + 'static,
    ) -> Result<T, RestoreError> {
        let folder = Arc::clone(self);
        tokio::task::spawn_blocking(move || work(&folder)).await?
    }

    /// Refuses a folder that holds a store.
    pub(super) fn check_empty(&self) -> Result<(), RestoreError> {
        for name in [LOG].into_iter().chain(DERIVED) {
            if let Some(found) = self.contents(name)?.pop() {
                return Err(RestoreError::HoldsData(found));
            }
        }
        Ok(())
    }

    /// Removes what [`Self::lock`] made, if nothing has been restored.
    pub(super) fn unlock_unused(&self) {
        // What cannot be removed does no harm to a later restore.
        if fs::remove_dir(&self.log).is_ok() {
            let _ = fs::remove_file(self.root.join(LOCK));
        }
    }

    /// Deletes what an interrupted rebuild left.
    pub(super) fn clear_derived(&self) -> Result<(), RestoreError> {
        for name in DERIVED {
            for path in self.contents(name)? {
                let removed = if path.is_dir() {
                    fs::remove_dir_all(&path)
                } else {
                    fs::remove_file(&path)
                };
                removed.map_err(RestoreError::io("delete", &path))?;
            }
        }
        Ok(())
    }

    /// A file, or what a folder holds: the folder itself may be a link or a mount point.
    fn contents(&self, name: &str) -> Result<Vec<PathBuf>, RestoreError> {
        let path = self.root.join(name);
        if !path.is_dir() {
            return Ok(Vec::from_iter(path.exists().then_some(path)));
        }
        let entries = fs::read_dir(&path).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let entries = entries.map_err(RestoreError::io("list", &path))?;
        let is_data = |entry: &&fs::DirEntry| {
            let name = entry.file_name();
            !NOT_DATA
                .iter()
                .any(|it| name.as_encoded_bytes().starts_with(it.as_bytes()))
        };
        let data = entries.iter().filter(is_data);
        Ok(data.map(fs::DirEntry::path).collect())
    }

    fn file(&self, base: u64) -> PathBuf {
        self.log.join(format!("{base:020}"))
    }

    /// Writes bytes of the log at their offset. Several threads may write different ranges.
    pub(super) fn write(&self, file_bytes: u64, at: u64, bytes: &[u8]) -> io::Result<()> {
        for part in by_file(at..at + bytes.len() as u64, file_bytes) {
            let within = part.start % file_bytes;
            let mut options = File::options();
            let options = options.write(true).create(true).truncate(false);
            let file = options.open(self.file(part.start - within))?;
            if file.metadata()?.len() != file_bytes {
                file.set_len(file_bytes)?;
            }
            let bytes = &bytes[(part.start - at) as usize..(part.end - at) as usize];
            file.write_all_at(bytes, within)?;
        }
        Ok(())
    }

    /// Fills a range of the log as the store fills damage that is discarded.
    pub(super) fn fill(&self, file_bytes: u64, range: Range<u64>) -> io::Result<()> {
        by_file(range, file_bytes).try_for_each(|part| {
            let ends_file = part.end.is_multiple_of(file_bytes);
            rmq_store::fill_lost(part, ends_file, |at, bytes| {
                self.write(file_bytes, at, bytes)
            })
        })
    }

    /// Makes a range of the log durable.
    pub(super) fn sync(&self, file_bytes: u64, range: Range<u64>) -> Result<(), RestoreError> {
        let files = by_file(range, file_bytes);
        let files = files.map(|part| self.file(part.start - part.start % file_bytes));
        for path in files.chain([self.log.clone()]) {
            let synced = File::open(&path).and_then(|file| file.sync_all());
            synced.map_err(RestoreError::io("sync", &path))?;
        }
        Ok(())
    }

    /// The first unbroken part of `held` whose files exist.
    pub(super) fn present(&self, file_bytes: u64, held: &Range<u64>) -> Range<u64> {
        let exists = |part: &Range<u64>| {
            let found = fs::metadata(self.file(part.start - part.start % file_bytes));
            found.is_ok_and(|it| it.len() >= part.end - part.start)
        };
        let parts = by_file(held.clone(), file_bytes).skip_while(|part| !exists(part));
        let whole = parts.take_while(exists).reduce(|a, b| a.start..b.end);
        whole.unwrap_or(held.start..held.start)
    }

    /// Deletes everything of the log but `held`. Records behind its end would count as part of the log.
    pub(super) fn keep(&self, file_bytes: u64, held: &Range<u64>) -> Result<(), RestoreError> {
        for path in self.contents(LOG)? {
            let name = path.file_name().and_then(|name| name.to_str());
            let Some(base) = name.and_then(|name| name.parse::<u64>().ok()) else {
                continue;
            };
            if !held.contains(&base) {
                fs::remove_file(&path).map_err(RestoreError::io("delete", &path))?;
            } else if held.end - base < file_bytes {
                let zeroed = File::options().write(true).open(&path).and_then(|file| {
                    file.set_len(held.end - base)?;
                    file.set_len(file_bytes)?;
                    file.sync_all()
                });
                zeroed.map_err(RestoreError::io("truncate", &path))?;
            }
        }
        self.sync(file_bytes, 0..0)
    }

    /// Of the volume that holds the log.
    pub(super) fn room(&self) -> Result<Room, RestoreError> {
        let found = rustix::fs::statvfs(&self.log).map_err(io::Error::from);
        let found = found.map_err(RestoreError::io("measure the volume of", &self.log))?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Ok(Room {
            free: bytes(found.f_bavail),
            used: bytes(found.f_blocks.saturating_sub(found.f_bfree)),
        })
    }
}

/// An entry of `root` that neither a new volume nor [`Folder::lock`] has made.
pub(super) fn foreign_entry(root: &Path) -> Option<PathBuf> {
    // The lock says what is wrong with a folder that cannot be listed.
    let mut entries = fs::read_dir(root).ok()?.flatten();
    let own = [LOCK, LOG, "lost+found"];
    let found = entries.find(|entry| !own.iter().any(|it| entry.file_name() == *it));
    found.map(|entry| entry.path())
}

/// The parts of `range` that lie in one file each.
fn by_file(mut range: Range<u64>, file_bytes: u64) -> impl Iterator<Item = Range<u64>> {
    std::iter::from_fn(move || {
        let start = range.clone().next()?;
        range.start = (start + 1).next_multiple_of(file_bytes).min(range.end);
        Some(start..range.start)
    })
}
