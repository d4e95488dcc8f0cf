//! What a broker of this project reports about damaged and truncated parts of its log.

use serde::{Deserialize, Serialize};

use super::json_body;

/// Response to `VERIFY_LOG`: the last requested pass, and the damage that is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Verification {
    /// Bytes that the pass has verified.
    pub checked_bytes: u64,
    /// The master with whose log the pass compared this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compared_with: Option<String>,
    /// The first of the ranges that are not repaired.
    pub damaged: Vec<LogDamage>,
    /// How many such ranges there are.
    pub damaged_ranges: u64,
    /// An offset at which that master holds another record than this log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs_at: Option<u64>,
    /// Ranges that were given up at the end of the pass.
    pub discarded: u64,
    /// Why the pass ended early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Unexpired log that another member holds from before this log's start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<LogDamage>,
    /// Why the log of a replica was not compared with its master's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_compared: Option<String>,
    /// Identifies the pass; 0 if none was requested since the broker started.
    pub pass: u64,
    /// Records that the pass has verified.
    pub records: u64,
    /// Ranges repaired since the pass began.
    pub repaired: u64,
    /// The pass, or the first attempt to repair what it found, is not over.
    pub running: bool,
    /// Bytes that the pass covers.
    pub total_bytes: u64,
}

/// A range of the log that fails verification.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LogDamage {
    /// The offset after its last byte.
    pub end: u64,
    /// A member that has not answered may have a good copy.
    pub repairable: bool,
    /// Its first byte.
    pub start: u64,
}

/// Response to `LIST_SAVED_TAILS`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SavedTails {
    /// The group of the broker.
    pub broker_name: String,
    /// Oldest first.
    pub tails: Vec<SavedTailInfo>,
}

/// The end of a log, saved before it was truncated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SavedTailInfo {
    /// Records below this offset were confirmed: their producers were told that they are stored.
    pub confirmed: u64,
    /// The offset after its last byte.
    pub end: u64,
    /// Names it on its broker.
    pub id: u64,
    /// Its records, the broker's own included.
    pub records: u64,
    /// When it was saved, in milliseconds.
    pub saved_at: i64,
    /// Its first byte.
    pub start: u64,
}

json_body!(Verification, SavedTails);
