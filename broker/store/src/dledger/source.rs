//! What the folder of a DLedger broker holds beside its log, and what of that a conversion cannot carry.
//!
//! **Invariant:** opens every file for reading only. Its shared lock keeps a broker from starting meanwhile.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use rmq_protocol::{
    body::{ConsumerOffsets, TopicQueueMappingFile},
    java_properties,
    json::JsonError,
};
use rmq_types::system;
use rustix::{fs::FlockOperation, io::Errno};

use super::{ConvertError, ConvertOptions, INCOMPLETE, Loss, entry::Form};
use crate::{
    platform,
    queue::unit::{UNIT, Unit},
};

/// Folders that show a feature whose data is not converted.
const UNSUPPORTED: [(&str, &str); 8] = [
    ("compaction/compactionLog", "compacted topics"),
    ("batchconsumequeue", "batch consume queues"),
    ("consumequeue_rocksdb", "the ends of queues, in RocksDB"),
    ("kvStore", "popped messages, in RocksDB"),
    ("config/rdb", "topics, groups and offsets, in RocksDB"),
    ("config/topics", "topics, in RocksDB"),
    ("config/subscriptionGroups", "consumer groups, in RocksDB"),
    ("config/consumerOffsets", "consumer offsets, in RocksDB"),
];

#[derive(Debug)]
pub(super) struct LogFile {
    pub(super) path: PathBuf,
    pub(super) base: u64,
    pub(super) length: u64,
    pub(super) form: Form,
}

/// Where one of Java's consume queues ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueueEnd {
    pub(super) next: u64,
    pub(super) last: Unit,
}

#[derive(Debug)]
pub(super) struct Source {
    pub(super) root: PathBuf,
    /// In the order of the log; the last one is DLedger's.
    pub(super) files: Vec<LogFile>,
    pub(super) queues: BTreeMap<String, BTreeMap<u32, QueueEnd>>,
    pub(super) queue_file_bytes: Option<u64>,
    /// What the checkpoint says, which may lag.
    pub(super) committed_index: Option<i64>,
    /// Transactions below this offset of the half queue have ended.
    pub(super) half_progress: i64,
    pub(super) stopped_cleanly: bool,
    pub(super) losses: Vec<Loss>,
    _lock: Option<File>,
}

impl Source {
    pub(super) fn open(options: &ConvertOptions) -> Result<Self, ConvertError> {
        let root = &options.from;
        let (member, id) = find_member(root)?;
        let lock = lock(root)?;
        let data = options.dledger_data.clone();
        let plain = options.commit_log.clone();
        if let Some(plain) = &plain {
            fs::metadata(plain).map_err(ConvertError::io("read", plain))?;
        }
        let files = log_files(
            &plain.unwrap_or_else(|| root.join("commitlog")),
            &data.unwrap_or_else(|| member.join("data")),
        )?;
        let offsets = table(root, "consumerOffset.json", ConsumerOffsets::from_json)?;
        let half = format!("{}@CID_RMQ_SYS_TRANS", system::TRANS_HALF_TOPIC);
        let half_progress = offsets.and_then(|all| all.offset_table.get(&half)?.get(&0).copied());
        let committed = property(&member.join("checkpoint"), "committedIndex");
        let mut source = Self {
            root: root.clone(),
            files,
            queues: BTreeMap::new(),
            queue_file_bytes: None,
            committed_index: committed.and_then(|text| text.parse().ok()),
            half_progress: half_progress.unwrap_or(0),
            stopped_cleanly: !root.join("abort").exists(),
            losses: Vec::new(),
            _lock: lock,
        };
        source.read_queues()?;
        source.check_member(&member, &id);
        source.check_features()?;
        Ok(source)
    }

    fn read_queues(&mut self) -> Result<(), ConvertError> {
        for (topic, folder) in children(&self.root.join("consumequeue"))? {
            for (id, folder) in children(&folder)? {
                let Ok(id) = id.parse() else { continue };
                for file in numbered(&folder, Form::Plain)?.iter().rev() {
                    let end = queue_end(file).map_err(ConvertError::io("read", &file.path))?;
                    if let Some(end) = end {
                        self.queues
                            .entry(topic.clone())
                            .or_default()
                            .insert(id, end);
                        self.queue_file_bytes = self.queue_file_bytes.max(Some(file.length));
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    fn check_member(&mut self, member: &Path, id: &str) {
        // A leader has voted for itself in its term.
        let vote = property(&member.join("currterm"), "voteLeader");
        if let Some(leader) = vote.filter(|vote| !vote.is_empty() && vote != id) {
            let message = format!(
                "member {id} last voted for {leader}, so it was not the leader and may lack acknowledged \
                 messages and recent offsets; convert the folder of the last leader"
            );
            self.losses.push(Loss::new("not-leader", message));
        }
        if !self.stopped_cleanly {
            let message = "the broker did not stop cleanly, so the last seconds of consumer and delay \
                           offsets may be missing, which repeats messages; start the group, and stop it \
                           with SIGTERM, the leader first";
            self.losses.push(Loss::new("unclean-stop", message));
        }
    }

    fn check_features(&mut self) -> Result<(), ConvertError> {
        let mut found = Vec::new();
        for (folder, what) in UNSUPPORTED {
            if !children(&self.root.join(folder))?.is_empty() {
                found.push(format!("{folder} holds {what}"));
            }
        }
        let name = "topicQueueMapping.json";
        let mapping = table(&self.root, name, TopicQueueMappingFile::from_json)?;
        let topics = mapping.unwrap_or_default().topic_queue_mapping_info_map;
        found.extend(topics.keys().map(|it| format!("{it} is a static topic")));
        if table(&self.root, "topics.json", |_| Ok(()))?.is_none() {
            found.push("config/topics.json is missing, with the settings of the topics".to_owned());
        }
        self.losses.extend(found.into_iter().map(|what| {
            let message = format!("{what}, which cannot be carried; drain this group instead");
            Loss::new("unsupported", message)
        }));
        Ok(())
    }
}

/// The folder `dledger-<id>`, and the id.
fn find_member(root: &Path) -> Result<(PathBuf, String), ConvertError> {
    fs::metadata(root).map_err(ConvertError::io("read", root))?;
    let mut members = children(root)?.into_iter().filter_map(|(name, path)| {
        let id = name.strip_prefix("dledger-")?.to_owned();
        (path.is_dir() && name != INCOMPLETE).then_some((path, id))
    });
    let root = root.display();
    match (members.next(), members.next()) {
        (Some(member), None) => Ok(member),
        (None, _) => Err(ConvertError::Refused(format!(
            "{root} has no folder dledger-<id>; name the storePathRootDir of a DLedger broker. The folder \
             of any other Java broker needs no conversion"
        ))),
        (Some(_), Some(_)) => Err(ConvertError::Refused(format!(
            "{root} has several folders dledger-<id>; move away all but that of its dLegerSelfId"
        ))),
    }
}

fn lock(root: &Path) -> Result<Option<File>, ConvertError> {
    let path = root.join("lock");
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(ConvertError::io("open", &path))?,
    };
    match platform::lock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::AGAIN | Errno::ACCESS) => Err(ConvertError::Refused(format!(
            "a broker is running on {}; stop it first",
            root.display()
        ))),
        Err(error) => Err(ConvertError::io("lock", &path)(error.into())),
    }
}

fn log_files(plain: &Path, data: &Path) -> Result<Vec<LogFile>, ConvertError> {
    let entries = numbered(data, Form::DLedger)?;
    let Some(first) = entries.first().map(|file| file.base) else {
        return Err(ConvertError::Refused(format!(
            "{} has no log file; if storePathDLedgerCommitLog moved them, name that folder with \
             --dledger-data",
            data.display()
        )));
    };
    let mut files = numbered(plain, Form::Plain)?;
    files.retain(|file| file.base < first);
    files.extend(entries);
    match files.iter().find(|file| file.length > 1 << 31) {
        None => Ok(files),
        Some(file) => Err(ConvertError::Refused(format!(
            "{} is larger than any log file; move it away",
            file.path.display()
        ))),
    }
}

/// The names and paths in a folder; none if it is missing or a file.
pub(super) fn children(folder: &Path) -> Result<BTreeMap<String, PathBuf>, ConvertError> {
    use io::ErrorKind::{NotADirectory, NotFound};
    let listed = match fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => {
            return Ok(BTreeMap::new());
        }
        listed => listed.and_then(Iterator::collect::<io::Result<Vec<_>>>),
    };
    let named = |it: fs::DirEntry| (it.file_name().to_string_lossy().into_owned(), it.path());
    let listed = listed.map_err(ConvertError::io("read", folder))?;
    Ok(listed.into_iter().map(named).collect())
}

/// The files that are named by an offset, in order.
fn numbered(folder: &Path, form: Form) -> Result<Vec<LogFile>, ConvertError> {
    let mut files = Vec::new();
    for (name, path) in children(folder)? {
        let base = name.parse::<u64>().ok();
        if let Some(base) = base.filter(|base| name.len() == 20 && *base < 1 << 62) {
            let metadata = fs::metadata(&path).map_err(ConvertError::io("read", &path))?;
            files.push(LogFile {
                path,
                base,
                length: metadata.len(),
                form,
            });
        }
    }
    Ok(files)
}

/// Finds the last written entry by halving; `None` if the file has none.
fn queue_end(queue: &LogFile) -> io::Result<Option<QueueEnd>> {
    let file = File::open(&queue.path)?;
    let (mut low, mut high, mut last) = (0, queue.length / UNIT as u64, None);
    while low < high {
        let (middle, mut bytes) = (low + (high - low) / 2, [0; UNIT]);
        file.read_exact_at(&mut bytes, middle * UNIT as u64)?;
        match Unit::decode(&bytes).filter(Unit::is_written) {
            Some(unit) => (low, last) = (middle + 1, Some(unit)),
            None => high = middle,
        }
    }
    let next = queue.base / UNIT as u64 + low;
    Ok(last.map(|last| QueueEnd { next, last }))
}

fn property(path: &Path, key: &str) -> Option<String> {
    let text = fs::read(path).ok()?;
    java_properties::parse_map(&text).ok()?.remove(key)
}

/// One of Java's JSON files. As in Java, the backup stands in for a file that is missing or empty.
fn table<T>(
    root: &Path,
    name: &str,
    parse: fn(&[u8]) -> Result<T, JsonError>,
) -> Result<Option<T>, ConvertError> {
    let path = root.join("config").join(name);
    for path in [path.clone(), rmq_files::backup_of(&path)] {
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            read => read.map_err(ConvertError::io("read", &path))?,
        };
        if !bytes.is_empty() {
            return parse(&bytes).map(Some).map_err(|error| {
                ConvertError::Refused(format!(
                    "{} is damaged ({error}); replace it with its .bak file or another member's",
                    path.display()
                ))
            });
        }
    }
    Ok(None)
}
