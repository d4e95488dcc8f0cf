//! Makes a running group's messages old: their log files expire, and their objects leave the recovery window.
//!
//! **Invariant:** only the brokers delete anything. A test sets back the times of log files, and changes live keys.

use super::super::lab::LIMIT;
use super::feed::{BATCH, BODY_BYTES, Feed, Link};
use crate::poll::until_every;
use crate::suite::fixtures::group::{Group, Processes, Role};
use anyhow::Context as _;
use rmq_admin::ConfigMap;
use rmq_protocol::body::ArchiveStatus;
use rmq_protocol::remoting::{Command, request_code};
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// A topic without a retention, which moves the log on.
pub const BRIEF: Feed = Feed::new("brief", 4);
/// More than the default of `fileReservedTime`.
const AGE: Duration = Duration::from_hours(100);
const POLL: Duration = Duration::from_millis(200);
/// Polls without a change, after which compaction counts as finished.
const QUIET_POLLS: u32 = 10;

/// The address and the store folder of each member.
pub(super) type Volumes = Vec<(String, PathBuf)>;

impl Group {
    pub(super) fn volumes(&self) -> Volumes {
        let members = self.members();
        let volumes = members.map(|it| (it.address.clone(), self.data_of(&it.name)));
        volumes.collect()
    }
}

impl<P: Processes> Group<P> {
    /// Creates a feed's topic with `rocketmq admin`.
    pub fn create(&self, feed: &Feed, more: &[&str]) -> anyhow::Result<()> {
        let queues = feed.queues.to_string();
        let words = [&["topic", "create", feed.topic, "-q", &queues], more].concat();
        self.admin_verb(&words).map(drop)
    }

    /// Changes live keys on every member.
    pub(super) fn set_keys(&self, keys: &[(&str, &str)]) -> anyhow::Result<()> {
        let owned = |&(key, value): &(&str, &str)| (key.to_owned(), value.to_owned());
        let keys: ConfigMap = keys.iter().map(owned).collect();
        for member in self.cluster.addresses(Role::Broker) {
            let setting = self.admin.set_broker_config(&member, &keys);
            self.runtime.block_on(setting)?;
        }
        Ok(())
    }

    /// Has every member delete all that its log holds now. Returns the offset below which no log is left.
    pub fn expire(&self, volumes: &Volumes, file_bytes: u64) -> anyhow::Result<u64> {
        let end = self.flush_archive()?.archived_offset;
        let (master, mut padding) = (Link::to(&self.routed_master()?)?, BRIEF);
        // The file that is being written never expires.
        master.send(&mut padding, 2 * file_bytes / (BATCH * BODY_BYTES as u64))?;
        self.flush_archive()?;
        for (address, store) in volumes {
            let member = Link::to(address)?;
            until_every(POLL, LIMIT, "the end of old log files", || {
                backdate(store, end)?;
                member.ask(Command::request(request_code::DELETE_EXPIRED_COMMITLOG))?;
                Ok(log_start(store)? >= end)
            })
            .with_context(|| format!("{address} keeps its log below {end}"))?;
        }
        Ok(end)
    }

    /// Lifts the rate limit, and shortens the recovery window, so that no restore needs what has left the volumes.
    pub fn allow_compaction(&self) -> anyhow::Result<()> {
        self.set_keys(&[
            ("archiveRecoveryWindowMillis", "1000"),
            ("archiveGraceMillis", "1000"),
            ("archiveCompactionBytesPerSecond", "0"),
        ])
    }

    /// Waits until the archive holds at most so many bytes that are not compacted, and compaction rests.
    pub fn await_compacted(&self, plain_bytes: u64) -> anyhow::Result<ArchiveStatus> {
        let (mut last, mut quiet) = (0, 0);
        self.await_archive("the end of compaction", |it| {
            let compacted = it.compacted_bytes;
            quiet = if compacted == last { quiet + 1 } else { 0 };
            last = compacted;
            compacted > 0 && it.stored_bytes <= compacted + plain_bytes && quiet >= QUIET_POLLS
        })
    }
}

/// Makes the log files that begin below an offset older than the log's retention.
pub(in crate::suite) fn backdate(store: &Path, end: u64) -> anyhow::Result<()> {
    for (_, path) in log_files(store)?.iter().filter(|(start, _)| *start < end) {
        match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            file => file?.set_modified(SystemTime::now() - AGE)?,
        }
    }
    Ok(())
}

/// Each file of the commit log with its first offset, in order.
pub fn log_files(store: &Path) -> anyhow::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in store.join("commitlog").read_dir()? {
        let entry = entry?;
        if let Ok(start) = entry.file_name().to_string_lossy().parse() {
            files.push((start, entry.path()));
        }
    }
    files.sort();
    Ok(files)
}

pub(in crate::suite) fn log_start(store: &Path) -> anyhow::Result<u64> {
    Ok(log_files(store)?.first().context("the log has no file")?.0)
}
