//! The description that lies beside a stored cluster, and the names that its writer and its checks share.
//!
//! **Invariant:** it holds what the writing cluster acknowledged. A message is known by its number, which is its body.

use anyhow::Context as _;
use rmq_admin::ConfigMap;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const FILE: &str = "contents.json";

/// Plain and batched messages, which are also searched by key.
pub(super) const ORDERS: &str = "orders";
/// Pulls [`ORDERS`], and has a retry and a dead letter.
pub(super) const PULLERS: &str = "pullers";
pub(super) const JOBS: &str = "jobs";
/// Pops [`JOBS`].
pub(super) const POPPERS: &str = "poppers";
pub(super) const TIMERS: &str = "timers";
/// The topic and the producer group of transactions.
pub(super) const PAYMENTS: &str = "payments";
/// The parent of the lite topics.
pub(super) const SESSIONS: &str = "sessions";
pub(super) const LITE_TOPICS: [&str; 2] = ["chat-0", "chat-1"];
/// A topic whose fixed list grows from one queue to two.
pub(super) const LEDGER: &str = "ledger";
/// Reads [`LEDGER`], and so keeps its list draining.
pub(super) const TELLERS: &str = "tellers";
/// The namespace of the NameServer's entries.
pub(super) const NAMESPACE: &str = "stored";

/// What not every format has.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum,
)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Feature {
    Timers,
    Transactions,
    Users,
    /// Lite topics and light queues.
    Lite,
    /// With history that only its compacted objects have.
    Archive,
    /// A fixed list of queues.
    KeptOrder,
}

pub(super) type Features = BTreeSet<Feature>;

/// A queue, written as `TOPIC/ID`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Queue {
    pub(super) topic: String,
    pub(super) id: i32,
}

impl Queue {
    pub(super) fn new(topic: &str, id: i32) -> Self {
        let topic = topic.to_owned();
        Self { topic, id }
    }
}

impl From<Queue> for String {
    fn from(queue: Queue) -> Self {
        format!("{}/{}", queue.topic, queue.id)
    }
}

impl TryFrom<String> for Queue {
    type Error = anyhow::Error;

    fn try_from(text: String) -> anyhow::Result<Self> {
        let (topic, id) = text.split_once('/').context("a queue is TOPIC/ID")?;
        Ok(Self::new(topic, id.parse()?))
    }
}

/// A timer of [`TIMERS`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Timer {
    pub(super) number: u64,
    pub(super) due_at: i64,
    pub(super) recall_handle: String,
}

/// A half message of [`PAYMENTS`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Half {
    pub(super) number: u64,
    pub(super) queue_offset: i64,
    pub(super) log_offset: i64,
}

/// The change of [`LEDGER`]'s list.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Drain {
    pub(super) list_version: u64,
    /// The offset in the first queue that [`TELLERS`] must reach before they get anything newer.
    pub(super) barrier: i64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Contents {
    pub(super) written_by: String,
    pub(super) features: Features,
    pub(super) name_server_entries: BTreeMap<String, String>,
    pub(super) controller_settings: ConfigMap,
    /// The log offset at which each master epoch begins.
    pub(super) epochs: BTreeMap<i32, i64>,
    /// The number of queues of each topic.
    pub(super) topics: BTreeMap<String, i32>,
    /// The limit of retries of each consumer group.
    pub(super) consumer_groups: BTreeMap<String, i32>,
    pub(super) offsets: BTreeMap<String, BTreeMap<Queue, i64>>,
    /// The messages of each queue, from offset 0 on.
    pub(super) queues: BTreeMap<Queue, Vec<u64>>,
    /// Delayed messages, timers and retries that were pending at the stop. They follow those above, in this order.
    pub(super) due: BTreeMap<Queue, Vec<u64>>,
    /// What [`POPPERS`] are owed: messages that are in flight, and unread ones.
    pub(super) unacknowledged: BTreeSet<u64>,
    /// It is due in decades.
    pub(super) distant_timer: Option<Timer>,
    pub(super) open_transaction: Option<Half>,
    pub(super) drain: Option<Drain>,
    /// The number of the next message.
    pub(super) next_number: u64,
}

impl Contents {
    pub(super) fn read(folder: &Path) -> anyhow::Result<Self> {
        let path = folder.join(FILE);
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(&path)?)?);
        read().with_context(|| format!("cannot read {}", path.display()))
    }

    pub(super) fn write(&self, folder: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        Ok(std::fs::write(folder.join(FILE), text)?)
    }

    pub(super) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    pub(super) fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    /// Notes a message at the end of a queue, and returns the offset that it must have.
    pub(super) fn append(&mut self, queue: &Queue, number: u64) -> i64 {
        let messages = self.queues.entry(queue.clone()).or_default();
        messages.push(number);
        messages.len() as i64 - 1
    }

    pub(super) fn summary(&self) -> String {
        let all = self.queues.values().chain(self.due.values());
        let messages: usize = all.map(Vec::len).sum();
        format!("{messages} messages in {} queues", self.queues.len())
    }
}

pub(super) fn key_of(number: u64) -> String {
    format!("key-{number}")
}

pub(super) fn tag_of(number: u64) -> String {
    format!("tag-{number}")
}

pub(super) fn unique_id_of(number: u64) -> String {
    format!("{number:032X}")
}
