//! What timers need from a commit log.
//!
//! **Invariant:** reads return confirmed records only. Appends are ordered, so a log that has a progress
//! record also has the copies that were appended before it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Progress;

/// The log cannot be read or written now; the call is repeated later.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// Identifies a record, to notice that a log was truncated and has grown again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Anchor {
    /// Where the record starts.
    pub offset: u64,
    /// Tells it from another record at the same offset.
    pub stamp: u64,
}

/// A record of the timer queue.
#[derive(Clone, Debug)]
pub struct Record {
    /// Where it is.
    pub anchor: Anchor,
    /// `None` if there is nothing to deliver.
    pub timer: Option<Timer>,
}

/// What the index needs of a timer record.
#[derive(Clone, Debug)]
pub struct Timer {
    /// The earliest time of delivery.
    pub due: i64,
    /// The topic that receives the message.
    pub topic: Arc<str>,
    /// The [hash](Self::hash) of the message's unique key.
    pub id: u64,
    /// A checksum of the body and of whatever else tells apart messages that were sent under one key.
    pub body_crc: u32,
    /// What the record means.
    pub kind: TimerKind,
}

impl Timer {
    /// FNV-1a. Progress records hold these hashes, so the function must never change.
    pub fn hash(text: &[u8]) -> u64 {
        text.iter().fold(0xCBF2_9CE4_8422_2325, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3)
        })
    }
}

/// What a timer record means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimerKind {
    /// A message as its producer sent it.
    Message,
    /// A copy that replaces an earlier record, so that the earlier one can expire.
    Rolled,
    /// Such a copy that states the offset of the record that it replaces. Only that tells identical messages
    /// from repeated copies of one.
    RolledFrom(u64),
    /// Cancels the messages with the same due time, topic and id.
    Recall,
}

/// Consecutive records of the timer queue.
#[derive(Clone, Debug, Default)]
pub struct Chunk {
    /// In the order of the log. Empty only if there are no more.
    pub records: Vec<Record>,
    /// More confirmed records follow.
    pub more: bool,
}

/// Where a timer record is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// To its topic: it is delivered.
    Topic,
    /// To the end of the timer queue: it is rolled.
    TimerQueue,
}

/// The commit log of one member.
pub trait Log {
    /// Records that start below this offset are confirmed.
    fn confirmed(&self) -> u64;
    /// An offset above the start of every timer and progress record, confirmed or not.
    fn end(&self) -> u64;
    /// Whether the log still has this record.
    fn holds(&self, anchor: Anchor) -> Result<bool, Unavailable>;
    /// Timer records that start at `from` or above.
    fn read(&mut self, from: u64) -> Result<Chunk, Unavailable>;
    /// The last progress record.
    fn progress(&mut self) -> Result<Option<(Anchor, Progress)>, Unavailable>;
    /// The progress of a Java broker that wrote this log; Java keeps it outside the log.
    fn inherited(&self) -> Option<Progress> {
        None
    }
    /// Copies the first records at these offsets, at least one, and returns how many it is done with.
    /// That includes those that can never be copied.
    fn copy(&mut self, offsets: &[u64], to: Destination) -> Result<usize, Unavailable>;
    /// Appends a progress record.
    fn append_progress(&mut self, progress: &Progress) -> Result<(), Unavailable>;
}
