//! What can happen to a volume, done to the data folder of a process.
//!
//! **Invariant:** a folder is changed only while its process is down, except for a flipped bit. The log is read from its files,
//! without the store's code.

use crate::suite::fixtures::wire::TOPIC;
use anyhow::Context as _;
use rmq_protocol::message::Record;
use rustix::fs::{Advice, fadvise};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

const SECTOR: usize = 512;

/// A record in a commit log file.
#[derive(Clone, Debug)]
pub(in crate::suite) struct Stored {
    file: PathBuf,
    /// Its position in that file.
    at: u64,
    /// Its offset in the log.
    pub(super) offset: u64,
    pub(super) bytes: Vec<u8>,
    /// The position of its body in `bytes`, if the load sent it.
    pub(in crate::suite) body: Option<usize>,
}

impl Stored {
    /// Flips one bit on the disk.
    pub(in crate::suite) fn flip(&self, byte: usize, bit: usize) -> anyhow::Result<()> {
        let mut bytes = self.bytes.clone();
        *bytes.get_mut(byte).context("the record is shorter")? ^= 1 << bit;
        self.overwrite(&bytes)
    }

    /// Zeroes a sector's worth of the file from the middle of this record on.
    pub(super) fn zero_sector(&self) -> anyhow::Result<()> {
        let half = self.bytes.len() / 2;
        let left = fs::metadata(&self.file)?.len() - self.at;
        let mut bytes = self.bytes[..half].to_vec();
        bytes.resize((half + SECTOR).min(left as usize), 0);
        self.overwrite(&bytes)
    }

    /// Whether the file holds the bytes that it held when this was read.
    pub(in crate::suite) fn is_intact(&self) -> bool {
        let mut now = vec![0; self.bytes.len()];
        let read = File::open(&self.file).and_then(|file| file.read_exact_at(&mut now, self.at));
        read.is_ok() && now == self.bytes
    }

    fn overwrite(&self, bytes: &[u8]) -> anyhow::Result<()> {
        let file = File::options().write(true).open(&self.file)?;
        file.write_all_at(bytes, self.at)?;
        file.sync_data()?;
        // Damage comes from the disk, so the next reader must not find the file in the page cache.
        Ok(fadvise(&file, 0, None, Advice::DontNeed)?)
    }
}

/// The files of the commit log, oldest first, each with its first offset.
pub(super) fn log_files(data: &Path) -> Vec<(u64, PathBuf)> {
    let entries = fs::read_dir(data.join("commitlog")).into_iter().flatten();
    let named =
        |entry: fs::DirEntry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path()));
    let mut files: Vec<_> = entries.flatten().filter_map(named).collect();
    files.sort();
    files
}

/// The records of every file, each file up to the first bytes that are not a record.
pub(in crate::suite) fn records(data: &Path) -> Vec<Stored> {
    let mut records = Vec::new();
    for (start, file) in log_files(data) {
        // A running broker may have deleted it.
        let content = fs::read(&file).unwrap_or_default();
        let mut at = 0;
        while let Ok((record, length)) = Record::decode(&content[at..]) {
            let bytes = &content[at..at + length];
            let body = record.body.as_ptr().addr() - bytes.as_ptr().addr();
            records.push(Stored {
                file: file.clone(),
                at: at as u64,
                offset: start + at as u64,
                bytes: bytes.to_vec(),
                body: (record.topic == TOPIC).then_some(body),
            });
            at += length;
        }
    }
    records
}

pub(super) fn log_end(data: &Path) -> u64 {
    let last = records(data).pop();
    last.map_or(0, |last| last.offset + last.bytes.len() as u64)
}

/// The offset of the first file of the log.
pub(in crate::suite) fn log_start(data: &Path) -> Option<u64> {
    log_files(data).first().map(|(start, _)| *start)
}

/// Removes up to so many of the oldest files, but not the one with the newest records.
pub(super) fn remove_oldest_log_files(data: &Path, count: usize) -> anyhow::Result<()> {
    let newest = records(data).pop().context("the log is empty")?.file;
    let files = log_files(data).into_iter().take(count);
    let mut older = files.filter(|(_, file)| *file < newest);
    older.try_for_each(|(_, file)| remove(&file))
}

/// Removes everything in a folder.
pub(in crate::suite) fn wipe(folder: &Path) -> anyhow::Result<()> {
    remove(folder)?;
    Ok(fs::create_dir(folder)?)
}

/// Removes a file or a folder, if it exists.
pub(super) fn remove(path: &Path) -> anyhow::Result<()> {
    let removed = if path.is_dir() {
        fs::remove_dir_all(path)
    } else if path.exists() {
        fs::remove_file(path)
    } else {
        Ok(())
    };
    removed.with_context(|| format!("cannot remove {}", path.display()))
}

/// Removes the file with the newest records, and the empty files after it.
pub(super) fn remove_newest_log_file(data: &Path) -> anyhow::Result<()> {
    let newest = records(data).pop().context("the log is empty")?.file;
    let mut files = log_files(data)
        .into_iter()
        .filter(|(_, file)| *file >= newest);
    files.try_for_each(|(_, file)| remove(&file))
}

/// Replaces `to` with a copy of `from`. Holes in files stay holes.
pub(super) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    remove(to)?;
    let mut command = Command::new("cp");
    let output = command
        .args(["-a", "--sparse=always"])
        .args([from, to])
        .output();
    let output = output.context("cannot run cp")?;
    let said = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "cp: {said}");
    Ok(())
}

/// Leaves the folder of a killed broker as a power cut would: the host has booted again, and the last
/// `lost` records never reached the disk.
pub(in crate::suite) fn cut_power(data: &Path, lost: usize) -> anyhow::Result<()> {
    let boot = data.join("boot");
    let line = fs::read_to_string(&boot).context("the store has no boot file")?;
    let (_, rest) = line.split_once(' ').context("a boot file without words")?;
    fs::write(boot, format!("00000000-0000-4000-8000-000000000000 {rest}"))?;
    let records = records(data);
    let mut tail = records.iter().rev().take(lost);
    tail.try_for_each(|record| record.overwrite(&vec![0; record.bytes.len()]))
}
