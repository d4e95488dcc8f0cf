//! Offsets as a Java broker with `enableLmq` has them: all in `lmqConsumerOffset.json`, where those of `%LMQ%` groups
//! are a table of their own.
//!
//! **Invariant:** that file is read only if Java wrote it last, and is replaced by ours as soon as its offsets are saved.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufWriter, Read as _, Write as _},
    path::Path,
};

use rmq_protocol::body::ConsumerOffsets;
use rmq_types::light;

use super::OffsetTable;
use crate::files::{self, LoadError, PersistError};

const FILE: &str = "lmqConsumerOffset.json";
/// How ours begins. Java ignores that member, and drops it when it writes the file.
const OURS: &[u8] = br#"{"rmqExport":true,"#;

/// The committed offsets of both tables, by `topic@group` and queue.
pub(crate) fn committed_in(offsets: ConsumerOffsets) -> BTreeMap<String, BTreeMap<i32, i64>> {
    let mut all = offsets.offset_table;
    for (key, offset) in offsets.lmq_offset_table {
        all.entry(key).or_default().insert(0, offset);
    }
    all
}

/// The topic and the group of a key. Light queues and `%LMQ%` groups may have an `@` in their names.
pub(super) fn split_key(key: &str) -> Option<(&str, &str)> {
    if !light::is_light(key) {
        return key.split_once('@');
    }
    let at = key.find("@%LMQ%").or_else(|| key.rfind('@'))?;
    Some((&key[..at], &key[at + 1..]))
}

/// The content of Java's file, if it is newer than the `ordinary` one.
pub(super) fn newer_offsets(
    folder: &Path,
    ordinary: &ConsumerOffsets,
) -> Result<Option<ConsumerOffsets>, LoadError> {
    let (path, mut start) = (folder.join(FILE), [0; OURS.len()]);
    let read = File::open(&path).and_then(|mut file| file.read_exact(&mut start));
    if read.is_ok() && start == OURS {
        return Ok(None);
    }
    // Version 4 notes no time in the file.
    let age = |offsets: &ConsumerOffsets, name: &str| {
        let modified = fs::metadata(folder.join(name)).and_then(|it| it.modified());
        (offsets.data_version.timestamp, modified.ok())
    };
    let theirs = files::read_json(&path, ConsumerOffsets::from_json)?;
    Ok(theirs.filter(|it| age(it, FILE) >= age(ordinary, OffsetTable::FILE)))
}

impl OffsetTable {
    /// Writes Java's ordinary file, and this one if there are light offsets or the folder has one. That takes as long
    /// as the table is, so only an orderly stop and a restore do it.
    pub(crate) fn export_for_java(&self) -> Result<(), PersistError> {
        self.flush_whole()?;
        let path = self.file.lock().path.with_file_name(FILE);
        if self.light.len() == 0 && !path.exists() {
            return Ok(());
        }
        let written = rmq_files::replace_with(&path, |file| self.export(BufWriter::new(file)));
        written.map_err(|source| PersistError { path, source })
    }

    fn export(&self, mut out: BufWriter<&mut File>) -> io::Result<()> {
        let ConsumerOffsets {
            mut offset_table,
            reset_offset_table,
            ..
        } = self.lock().whole();
        for (key, resets) in reset_offset_table {
            offset_table.entry(key).or_default().extend(resets);
        }
        out.write_all(OURS)?;
        for (is_own_table, head) in [
            (false, r#""offsetTable":{"#),
            (true, r#","lmqOffsetTable":{"#),
        ] {
            let (mut outcome, mut separator) = (out.write_all(head.as_bytes()), "");
            let mut add = |key: String, value: &str| {
                if outcome.is_ok() {
                    outcome = write!(out, "{separator}{}:{value}", serde_json::Value::from(key));
                    separator = ",";
                }
            };
            for (key, queues) in std::mem::take(&mut offset_table) {
                let queues: Vec<_> = queues.iter().map(|(id, at)| format!("{id}:{at}")).collect();
                add(key, &format!("{{{}}}", queues.join(",")));
            }
            self.light.each_offset(|queue, group, offset| {
                let key = || format!("{queue}@{group}");
                match (light::is_light(group), is_own_table) {
                    (true, true) => add(key(), &offset.to_string()),
                    (false, false) => add(key(), &format!("{{0:{offset}}}")),
                    _ => {}
                }
            });
            outcome?;
            out.write_all(b"}")?;
        }
        out.write_all(b"}")?;
        out.flush()
    }
}
