//! The target for the timer index: its manifest and its runs.
//!
//! An input is the manifest's JSON, a NUL byte, and the entries of the runs. **Invariant:** the directories and
//! checksums that a fuzzer cannot guess are computed here, and every other field is the input's.

use rmq_timer::{Files as _, Limits, MemoryFiles, TimerError, Timers};
use serde_json::{Value, json};

const FORMAT: u32 = 2;
const KEY_BYTES: usize = 24;
const ENTRY_BYTES: usize = 38;
const BLOCK_ENTRIES: usize = 128;

pub(crate) fn runs(data: &[u8]) {
    if let Some(files) = sealed(data) {
        let _ = exercise(files);
    }
}

/// Drops the timers below offset 3, stores the index and opens it again. Returns how many are pending then.
pub(crate) fn exercise(files: MemoryFiles) -> Result<u64, TimerError> {
    let mut timers = Timers::open(files, Limits::default());
    timers.is_pending(2, 2)?;
    timers.drop_deleted(|_| 3)?;
    timers.checkpoint()?;
    let mut timers = Timers::open(timers.files().clone(), Limits::default());
    timers.list(None, i64::MIN, usize::MAX)?;
    timers.due_by(i64::MAX)
}

pub(crate) fn sealed(data: &[u8]) -> Option<MemoryFiles> {
    let (text, mut rest) = data.split_at(data.iter().position(|byte| *byte == 0)?);
    rest = &rest[1..];
    let mut manifest: Value = serde_json::from_slice(text).ok()?;
    let mut files = MemoryFiles::default();
    for run in manifest.get_mut("runs")?.as_array_mut()? {
        let (id, count) = (run["id"].as_u64()?, run["entries"].as_u64()?);
        let entries;
        (entries, rest) =
            rest.split_at((count as usize).min(rest.len() / ENTRY_BYTES) * ENTRY_BYTES);
        let mut directory = Vec::new();
        for (number, block) in entries.chunks(BLOCK_ENTRIES * ENTRY_BYTES).enumerate() {
            directory.extend_from_slice(&block[..KEY_BYTES]);
            directory.extend(((number * BLOCK_ENTRIES) as i64).to_be_bytes());
            directory.extend(crc32fast::hash(block).to_be_bytes());
        }
        run["directory_crc"] = crc32fast::hash(&directory).into();
        files.append(id, &[entries, &directory].concat()).ok()?;
    }
    let mut text = serde_json::to_vec(&manifest).ok()?;
    text.extend((crc32fast::hash(&text) ^ FORMAT).to_be_bytes());
    files.set_manifest(&text).ok()?;
    Some(files)
}

/// Indexes with a run of one block, with a run of two blocks, and with enough runs for a merge.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    vec![seed(1, 3), seed(1, 130), seed(8, 2)]
}

fn seed(runs: u64, entries: u64) -> Vec<u8> {
    let count = runs * entries;
    let key = |number: u64| json!({"due": number, "id": number, "offset": number});
    let run = |id: u64| {
        let (first, last) = ((id - 1) * entries + 1, id * entries);
        json!({"id": id, "entries": entries, "first": key(first), "last": key(last), "oldest": first})
    };
    let listed: Vec<Value> = (1..=runs).map(run).collect();
    let manifest = json!({
        "anchor": {"offset": count, "stamp": 1},
        "indexed": count + 1,
        "progress": {"steps": [{"below": count, "through": key(0)}]},
        "topics": {"7": {"topic": "T", "pending": count}},
        "runs": listed,
        "last_run": runs,
    });
    let mut bytes = format!("{manifest}\0").into_bytes();
    for number in 1..=count {
        bytes.extend([number, number, number, 7].map(u64::to_be_bytes).concat());
        bytes.extend([0; 6]);
    }
    bytes
}
