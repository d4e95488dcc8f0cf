//! The store's folder: lock, abort marker, tombstones and names of its parts.
//!
//! **Invariant:** the lock is taken before anything is read or written, and held until the store is
//! dropped. Java locks the same file with `fcntl`, so both kinds are taken. Layouts are in FORMAT.md.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
};

pub(crate) use rmq_files::replace;
use rustc_hash::FxHashMap;
use rustix::fs::FlockOperation;

use crate::{error::OpenError, platform, storage::is_full};

/// The locked folder.
#[derive(Debug)]
pub(crate) struct Folder {
    pub(crate) root: PathBuf,
    pub(crate) log: PathBuf,
    lock: File,
}

impl Drop for Folder {
    /// Closing is not enough: a child process that is being started shares the file, and so its lock.
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

impl Folder {
    /// Makes what is missing and takes the lock.
    pub(crate) fn lock(root: &Path, log: Option<&Path>) -> Result<Self, OpenError> {
        let log = log.map_or_else(|| root.join("commitlog"), Path::to_path_buf);
        for dir in [root, &log, &root.join("consumequeue"), &root.join("index")] {
            fs::create_dir_all(dir).map_err(OpenError::io("create", dir))?;
        }
        let path = root.join("lock");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(OpenError::io("open", &path))?;
        match platform::lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::ACCESS) => {
                return Err(OpenError::InUse(root.to_path_buf()));
            }
            Err(error) => return Err(OpenError::io("lock", &path)(error.into())),
        }
        Ok(Self {
            root: root.to_path_buf(),
            log,
            lock: file,
        })
    }

    fn abort(&self) -> PathBuf {
        self.root.join("abort")
    }

    /// Whether the last owner did not shut down in order.
    pub(crate) fn was_aborted(&self) -> bool {
        self.abort().exists()
    }

    /// Leaves the marker that stands while the store is open; on a full disk an empty one does.
    pub(crate) fn mark_open(&self) -> Result<(), OpenError> {
        let path = self.abort();
        match fs::write(&path, std::process::id().to_string()) {
            Err(error) if is_full(&error) && path.exists() => Ok(()),
            written => written.map_err(OpenError::io("write", &path)),
        }
    }

    /// Takes the marker away.
    pub(crate) fn mark_closed(&self) -> io::Result<()> {
        rmq_files::remove_if_present(&self.abort())
    }
}

/// Topics that were deleted, with the end of the log at that time: recovery does not bring their
/// records back. One line each: offset, space, topic. Its checksum, if it has one, is the next line.
#[derive(Debug, Default)]
pub(crate) struct Tombstones {
    path: PathBuf,
    below: FxHashMap<String, u64>,
    /// The last deletions before the start of the log, because an archive may still hold their records.
    expired: FxHashMap<String, u64>,
    /// Deletions since the store was opened.
    pub(crate) added: u64,
}

const CHECKSUM_LINE: &str = "crc ";
/// Precedes the offset of an expired deletion.
const EXPIRED_MARK: char = '~';
const EXPIRED_MAX: usize = 1024;

fn tombstone_lines(topic: &str, offset: impl std::fmt::Display) -> String {
    let line = format!("{offset} {topic}");
    format!(
        "{line}\n{CHECKSUM_LINE}{}\n",
        crc32fast::hash(line.as_bytes())
    )
}

impl Tombstones {
    /// Reads the file; a line that makes no sense is passed over.
    pub(crate) fn load(root: &Path) -> Self {
        let path = root.join("deletedtopics");
        let text = fs::read(&path).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let following = text.lines().skip(1).chain([""]);
        let entries = text.lines().zip(following).filter_map(|(line, next)| {
            let (offset, topic) = line.split_once(' ')?;
            let is_expired = offset.starts_with(EXPIRED_MARK);
            let offset: u64 = offset.trim_start_matches(EXPIRED_MARK).parse().ok()?;
            let crc = next.strip_prefix(CHECKSUM_LINE);
            if crc.is_some_and(|crc| crc.parse() != Ok(crc32fast::hash(line.as_bytes()))) {
                tracing::error!(
                    file = %path.display(), line,
                    "skipping a damaged line; messages of that deleted topic may be found again"
                );
                return None;
            }
            Some((is_expired, (topic.to_string(), offset)))
        });
        let (expired, below): (Vec<_>, Vec<_>) = entries.partition(|it| it.0);
        Self {
            below: below.into_iter().map(|it| it.1).collect(),
            expired: expired.into_iter().map(|it| it.1).collect(),
            path,
            added: 0,
        }
    }

    /// Records of `topic` below this offset are gone.
    pub(crate) fn below(&self, topic: &str) -> u64 {
        if self.below.is_empty() {
            return 0;
        }
        self.below.get(topic).copied().unwrap_or(0)
    }

    /// Every topic with its offset, in no order.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&str, u64)> {
        let expired = self.expired.iter();
        let expired = expired.filter(|(topic, _)| !self.below.contains_key(*topic));
        expired
            .chain(&self.below)
            .map(|(topic, at)| (topic.as_str(), *at))
    }

    /// Notes deletions before the start of the log.
    pub(crate) fn add_expired(&mut self, mut all: Vec<(String, u64)>) -> io::Result<()> {
        all.retain(|(topic, offset)| self.expired.get(topic) < Some(offset));
        if all.is_empty() {
            return Ok(());
        }
        self.expired.extend(all);
        let mut all: Vec<_> = self.expired.drain().collect();
        all.sort_unstable_by_key(|(_, offset)| *offset);
        self.expired.extend(all.into_iter().rev().take(EXPIRED_MAX));
        self.save()
    }

    /// The log begins again, and may be another one.
    pub(crate) fn clear(&mut self) -> io::Result<()> {
        if self.all().next().is_none() {
            return Ok(());
        }
        self.below.clear();
        self.expired.clear();
        self.save()
    }

    /// Notes that `topic` was deleted when the log ended at `offset`.
    pub(crate) fn add(&mut self, topic: &str, offset: u64) -> io::Result<()> {
        rmq_locks::disk_access();
        self.below.insert(topic.to_string(), offset);
        self.added += 1;
        let mut file = OpenOptions::new()
            .append(true)
            .create(true)
            .open(&self.path)?;
        file.write_all(tombstone_lines(topic, offset).as_bytes())?;
        // Without this line a start would rebuild the topic's queues as lost ones.
        file.sync_data()
    }

    /// The log was cut to `end`: records that are written from there on are new ones.
    pub(crate) fn cut(&mut self, end: u64) -> io::Result<()> {
        if self.all().all(|(_, offset)| offset <= end) {
            return Ok(());
        }
        self.expired.retain(|_, offset| *offset <= end);
        for offset in self.below.values_mut() {
            *offset = end.min(*offset);
        }
        self.save()
    }

    /// Leaves topics whose records the log no longer has to [`Self::all`] alone.
    pub(crate) fn forget_below(&mut self, log_min: u64) -> io::Result<()> {
        let expired = self
            .below
            .extract_if(|_, offset| *offset <= log_min)
            .collect();
        self.add_expired(expired)
    }

    fn save(&self) -> io::Result<()> {
        let mut text = Vec::new();
        for (topic, offset) in &self.below {
            text.extend(tombstone_lines(topic, *offset).bytes());
        }
        for (topic, offset) in &self.expired {
            text.extend(tombstone_lines(topic, format!("{EXPIRED_MARK}{offset}")).bytes());
        }
        replace(&self.path, &text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_has_one_owner() {
        let dir = tempfile::tempdir().unwrap();
        let first = Folder::lock(dir.path(), None).unwrap();
        assert!(matches!(
            Folder::lock(dir.path(), None),
            Err(OpenError::InUse(_))
        ));
        drop(first);
        assert!(Folder::lock(dir.path(), None).is_ok());
    }

    #[test]
    fn tombstones_last_and_are_only_listed_once_their_log_has_expired() {
        let dir = tempfile::tempdir().unwrap();
        let mut stones = Tombstones::load(dir.path());
        stones.add("T", 10).unwrap();
        stones.add("T", 20).unwrap();
        stones.add("U", 5).unwrap();
        let mut stones = Tombstones::load(dir.path());
        assert_eq!(
            (stones.below("T"), stones.below("U"), stones.below("V")),
            (20, 5, 0)
        );
        stones.forget_below(5).unwrap();
        let stones = Tombstones::load(dir.path());
        assert_eq!((stones.below("T"), stones.below("U")), (20, 0));
        assert!(stones.all().any(|it| it == ("U", 5)));
    }
}
