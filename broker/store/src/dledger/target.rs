//! The new folder: its log, its queues and Java's tables.
//!
//! **Invariant:** everything is built inside [`INCOMPLETE`], which is removed last, so no broker opens a folder
//! that is half written. Only what a conversion wrote is ever deleted.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use rmq_protocol::message::record::{MAGIC_FILLER, PHYSICAL_OFFSET_AT};
use rmq_types::{SystemClock, system};
use rustix::fs::FlockOperation;

use super::{
    ConvertError, ConvertOptions, INCOMPLETE, Progress,
    entry::HEAD,
    source::{Source, children},
};
use crate::{MessageStore, StoreOptions, queue::unit::UNIT};

/// Java's tables that a broker reads. None of them holds a log offset.
const TABLES: [&str; 7] = [
    "topics.json",
    "subscriptionGroup.json",
    "consumerOffset.json",
    "delayOffset.json",
    "consumerOrderInfo.json",
    "messageRequestMode.json",
    "timercheck",
];

/// Lists, inside [`INCOMPLETE`], what is being moved out of it.
const MOVED: &str = "moved";

#[derive(Debug)]
pub(super) struct Target {
    root: PathBuf,
    work: PathBuf,
    was_created: bool,
    _lock: File,
}

impl Target {
    /// Takes a folder that is missing, empty, or that of an interrupted conversion.
    pub(super) fn open(options: &ConvertOptions) -> Result<Self, ConvertError> {
        let root = &options.to;
        let refuse = |why: &str| Err(ConvertError::Refused(format!("{} {why}", root.display())));
        let read = [&options.dledger_data, &options.commit_log];
        let mut read = read.into_iter().flatten().chain([&options.from]);
        if read.any(|folder| is_inside(root, folder)) {
            return refuse("is inside the source, which is only read; name another folder");
        }
        let was_created = !root.exists();
        fs::create_dir_all(root).map_err(ConvertError::io("create", root))?;
        let lock = File::open(root).map_err(ConvertError::io("open", root))?;
        // Some network file systems lock no folder, which is no reason to refuse them.
        let locked = rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive);
        if locked == Err(rustix::io::Errno::AGAIN) {
            return refuse("is being filled by another conversion; wait for it");
        }
        let work = root.join(INCOMPLETE);
        let moved = fs::read_to_string(work.join(MOVED)).unwrap_or_default();
        let mut present = children(root)?;
        present.retain(|name, _| name != "lost+found" && name != INCOMPLETE);
        if present
            .keys()
            .any(|name| !moved.lines().any(|it| it == name))
        {
            return refuse("is not empty; name an empty or new folder");
        }
        for path in present.values().chain(children(&work)?.values()) {
            remove(path).map_err(ConvertError::io("remove", path))?;
        }
        let log = work.join("commitlog");
        let made = fs::create_dir_all(&log).and_then(|()| lock.sync_all());
        made.map_err(ConvertError::io("create", &log))?;
        Ok(Self {
            root: root.clone(),
            work,
            was_created,
            _lock: lock,
        })
    }

    /// A log that begins at `start`, a multiple of `file_bytes`.
    pub(super) fn log(&self, start: u64, file_bytes: u64) -> Result<LogWriter, ConvertError> {
        let folder = self.work.join("commitlog");
        Ok(LogWriter {
            file: create(&folder, start, file_bytes)?,
            folder,
            file_bytes,
            at: start,
            stored_at: 0,
        })
    }

    /// Derives the queues from the log, and lets those whose messages have expired go on where they ended.
    pub(super) fn build_queues(
        &self,
        source: &Source,
        file_bytes: u64,
        delays: BTreeMap<i32, i64>,
        progress: &Arc<Progress>,
    ) -> Result<(), ConvertError> {
        let mut options = StoreOptions::new(&self.work, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        options.segment_bytes = file_bytes;
        if let Some(bytes) = source.queue_file_bytes {
            options.queue_file_units = (bytes / UNIT as u64) as u32;
        }
        // No file may expire here.
        options.reserved_for = Duration::from_hours(1_000_000);
        options.disk_force_clean_percent = 100;
        options.tags_code_of = Some(Arc::new(move |record| {
            let delay = delays.get(&record.queue_id);
            let delay = delay.filter(|_| record.topic == system::SCHEDULE_TOPIC)?;
            Some(record.stored_at.saturating_add(*delay))
        }));
        let listener = Arc::<Progress>::clone(progress);
        let (store, _) = MessageStore::open(options, listener, Arc::new(SystemClock))?;
        let failed = || ConvertError::io("write the queues in", &self.work);
        for (topic, queues) in &source.queues {
            for (id, end) in queues {
                let extended = store.extend_queue(topic, *id, end.next as i64);
                extended.map_err(failed())?;
            }
        }
        let (log_end, stored_at) = (store.max_offset(), store.state().last_stored_at);
        let ends = source.queues.iter().filter_map(|(name, queues)| {
            Some((name.as_str(), queues.get(&0)?.next as i64, stored_at))
        });
        store.extend_light_queues(ends, log_end);
        store.shutdown().map_err(failed())
    }

    pub(super) fn copy_tables(&self, source: &Source) -> Result<(), ConvertError> {
        let folder = self.work.join("config");
        fs::create_dir_all(&folder).map_err(ConvertError::io("create", &folder))?;
        for (name, from) in children(&source.root.join("config"))? {
            if TABLES.contains(&name.trim_end_matches(".bak")) {
                let bytes = fs::read(&from).map_err(ConvertError::io("read", &from))?;
                let to = folder.join(name);
                rmq_files::replace(&to, &bytes).map_err(ConvertError::io("write", &to))?;
            }
        }
        Ok(())
    }

    /// Makes the folder a store.
    pub(super) fn finish(&self) -> Result<(), ConvertError> {
        let parts = children(&self.work)?;
        let names: Vec<&str> = parts.keys().map(String::as_str).collect();
        let finish = || {
            rmq_files::replace(&self.work.join(MOVED), names.join("\n").as_bytes())?;
            for (name, path) in &parts {
                fs::rename(path, self.root.join(name))?;
            }
            File::open(&self.root)?.sync_all()?;
            fs::remove_dir_all(&self.work)?;
            File::open(&self.root)?.sync_all()
        };
        finish().map_err(ConvertError::io("move the store into", &self.root))
    }

    /// Gives the space back. What cannot be removed stays marked as incomplete.
    pub(super) fn discard(self) {
        if fs::remove_dir_all(&self.work).is_ok() && self.was_created {
            let _ = fs::remove_dir(&self.root);
        }
    }
}

/// Follows the links of the part of `path` that exists.
fn is_inside(path: &Path, folder: &Path) -> bool {
    let path = std::path::absolute(path).unwrap_or_default();
    let existing = path.ancestors().find_map(|part| part.canonicalize().ok());
    let both = existing.zip(folder.canonicalize().ok());
    both.is_some_and(|(path, folder)| path.starts_with(folder))
}

fn remove(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    }
}

/// Writes records into the files of an ordinary commit log.
#[derive(Debug)]
pub(super) struct LogWriter {
    folder: PathBuf,
    file_bytes: u64,
    file: BufWriter<File>,
    at: u64,
    stored_at: i64,
}

impl LogWriter {
    /// Appends a sound record, with its new log offset.
    pub(super) fn append(&mut self, record: &[u8], stored_at: i64) -> Result<(), ConvertError> {
        let left = self.file_bytes - self.at % self.file_bytes;
        if (record.len() + HEAD) as u64 > left {
            self.write(&[&(left as i32).to_be_bytes(), &MAGIC_FILLER.to_be_bytes()])?;
            self.close()?;
            self.at += left;
            self.file = create(&self.folder, self.at, self.file_bytes)?;
        }
        let (front, rest) = record.split_at(PHYSICAL_OFFSET_AT);
        self.write(&[front, &self.at.to_be_bytes(), &rest[8..]])?;
        self.at += record.len() as u64;
        self.stored_at = stored_at;
        Ok(())
    }

    fn write(&mut self, parts: &[&[u8]]) -> Result<(), ConvertError> {
        let written = parts.iter().try_for_each(|part| self.file.write_all(part));
        written.map_err(ConvertError::io("write to", &self.folder))
    }

    /// Forces the current file to the disk. It gets the time of its last record, from which its retention counts.
    pub(super) fn close(&mut self) -> Result<(), ConvertError> {
        let time = UNIX_EPOCH.checked_add(Duration::from_millis(self.stored_at.unsigned_abs()));
        let closed = self.file.flush().and_then(|()| {
            if let Some(time) = time.filter(|_| self.stored_at > 0) {
                self.file.get_ref().set_modified(time)?;
            }
            self.file.get_ref().sync_all()?;
            File::open(&self.folder)?.sync_all()
        });
        closed.map_err(ConvertError::io("write to", &self.folder))
    }
}

fn create(folder: &Path, base: u64, length: u64) -> Result<BufWriter<File>, ConvertError> {
    let path = folder.join(format!("{base:020}"));
    let file = File::create_new(&path).and_then(|file| file.set_len(length).map(|()| file));
    let file = file.map_err(ConvertError::io("create", &path))?;
    Ok(BufWriter::with_capacity(1 << 20, file))
}
