//! What a broker of this project reports about the retention of its topics.
//!
//! Times are milliseconds since 1970. An absent number is unknown, which is not the same as zero.

use serde::{Deserialize, Serialize};

use super::{ArchiveProblem, json_body};

/// Response to `GET_RETENTION`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RetentionReport {
    /// Whether the broker has an archive, without which no retention can exceed the log's.
    pub has_archive: bool,
    /// How long the volumes keep the log: `fileReservedTime`.
    pub log_millis: i64,
    /// Why the figures of the archive are absent or old.
    pub problem: Option<ArchiveProblem>,
    /// The topics, sorted by name.
    pub topics: Vec<TopicRetention>,
}

/// A topic on one broker group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TopicRetention {
    /// Its share of the archive, after compression. Absent without an archive.
    pub archived_bytes: Option<u64>,
    /// How long its lite topics keep a message, if that is less than the retention: they are not read from the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lite_millis: Option<i64>,
    /// When the oldest message that can be read was stored. Absent if there is none.
    pub oldest_message_at: Option<i64>,
    /// The retention in force.
    pub retention_millis: i64,
    /// Which setting decides it.
    pub source: RetentionSource,
    /// The topic's name.
    pub topic: String,
}

/// The setting that decides a topic's retention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RetentionSource {
    /// The topic's attribute `retention` or `reserve.time`.
    Topic,
    /// The broker's `archiveRetentionMillis`.
    Archive,
    /// None: messages go with their log files.
    #[default]
    Log,
}

/// Response to `PREVIEW_RETENTION`. A retention that would be refused gets that refusal instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RetentionPreview {
    /// The retention in force.
    pub current_millis: i64,
    /// Whether the archive shrinks in time. Otherwise messages are only hidden: the volumes never shrink.
    pub frees_space: bool,
    /// Messages that could still be read.
    pub kept_messages: u64,
    /// The retention after the change.
    pub next_millis: i64,
    /// Messages that can be read now, and could not be read after the change.
    pub removed_messages: u64,
}

impl RetentionPreview {
    /// Whether the change is guarded like a deletion.
    #[must_use]
    pub const fn shortens(&self) -> bool {
        self.next_millis < self.current_millis || self.removed_messages > 0
    }
}

json_body!(RetentionReport, RetentionPreview);
