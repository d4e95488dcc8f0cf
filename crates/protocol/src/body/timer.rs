//! What a broker reports about its pending timer messages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{DataVersion, json_body};

/// Response to `LIST_TIMERS`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PendingTimers {
    /// The messages of all topics by due time, earliest first. Empty if a topic was requested.
    pub buckets: Vec<TimerBucket>,
    /// The first messages that match the request, earliest first.
    pub messages: Vec<PendingTimer>,
    /// The broker's time, in milliseconds.
    pub now: i64,
    /// Pending messages by topic.
    pub topics: BTreeMap<String, u64>,
    /// Records that the broker has not indexed yet, and that the other fields leave out.
    pub unindexed: u64,
}

impl PendingTimers {
    /// The pending messages of all reported topics.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.topics.values().copied().fold(0, u64::saturating_add)
    }
}

/// The messages that are due after those of the previous bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TimerBucket {
    /// How many there are.
    pub count: u64,
    /// They are due within this many seconds: 0 for overdue messages, `None` in the last bucket.
    pub within_seconds: Option<u32>,
}

/// A message that waits for its time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PendingTimer {
    /// When it is due, in milliseconds.
    pub due_at: i64,
    /// Its keys, separated by spaces.
    pub keys: Option<String>,
    /// The broker's id of its record in the timer topic.
    pub offset_id: String,
    /// The queue that will receive it.
    pub queue_id: u32,
    /// Recalls it.
    pub recall_handle: String,
    /// Its tag.
    pub tags: Option<String>,
    /// The topic that will receive it.
    pub topic: String,
    /// The producer's id of it.
    pub unique_id: String,
}

/// Response to `GET_TIMER_METRICS` (61): `TimerMetricsSerializeWrapper`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TimerMetrics {
    /// A Java replica copies the counts when this changes.
    pub data_version: DataVersion,
    /// By topic.
    pub timing_count: BTreeMap<String, TimingCount>,
}

/// `TimerMetrics.Metric`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TimingCount {
    /// Pending messages.
    pub count: i64,
    /// When they were counted, in milliseconds.
    pub time_stamp: i64,
}

json_body!(PendingTimers, TimerMetrics);
