//! Topics that keep their order: their fixed list of queues, and what brokers store and exchange to change it.
//!
//! The messages that were sent under one version of the list form a *part*, which has that version's number.
//!
//! **Invariant:** plans are totally ordered, and a later plan compares greater.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::body::json_body;

/// The attribute with which a topic asks for a fixed list. Its only value is `true`.
pub const ATTRIBUTE: &str = "keep.order";
/// Asks any master of the field `topic` for an [`OrderStatus`].
pub const GET_ORDER: i32 = 11_060;
/// Gives the leader of the field `topic` an [`OrderChange`].
pub const CHANGE_ORDER: i32 = 11_061;
/// One master offers another its [`OrderPlan`] of the field `topic`, and receives an [`OrderReport`].
pub const SYNC_ORDER: i32 = 11_062;
/// A field of a send: the version of the list from which a proxy chose the queue.
pub const STAMP: &str = "qlv";
/// Begins the remark of a send that was not stored, and can succeed with a newer route.
pub const CHANGING: &str = "the topic's list of queues is changing";
/// How long sends without a stamp are refused after a change. Clients refresh their routes every 30 s.
pub const PAUSE_MILLIS: i64 = 33_000;

/// The number of queues by broker group.
pub type QueueCounts = BTreeMap<String, u32>;

/// Whether a topic with these attributes keeps its order.
pub fn is_kept(attributes: &BTreeMap<String, String>) -> bool {
    attributes.get(ATTRIBUTE).is_some_and(|it| it == "true")
}

/// The queues among which producers choose.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueList {
    /// When the first version was fixed, in milliseconds since 1970. It tells a list from one that was given up.
    pub fixed_at: i64,
    /// 0 until the list is fixed.
    pub version: u64,
    /// The queues.
    pub queues: QueueCounts,
}

/// Whether a list has a group, and only legal names and counts.
pub fn is_legal(queues: &QueueCounts) -> bool {
    !queues.is_empty()
        && queues.iter().all(|(name, count)| {
            rmq_types::BrokerName::check(name).is_ok()
                && (1..=rmq_types::limits::QUEUES_MAX).contains(count)
        })
}

/// What all broker groups of a topic agree on. Only the first group of the list, its *leader*, writes the next plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OrderPlan {
    /// The list in force.
    pub list: QueueList,
    /// Counts the plans.
    pub step: u64,
    /// The next list.
    pub wanted: Option<QueueCounts>,
    /// No send is accepted.
    pub is_closed: bool,
    /// Some consumer group has yet to reach the newest part.
    pub is_draining: bool,
    /// The broker groups of earlier lists that still serve earlier parts.
    pub former: BTreeSet<String>,
    /// The oldest retained part, which every consumer group may read.
    pub floor: u64,
    /// The newest part that a consumer group may read, if that is beyond the floor.
    pub cleared: BTreeMap<String, u64>,
    /// The part up to which a person has given up a consumer group's order.
    pub given_up: BTreeMap<String, u64>,
}

/// What one broker group stores with such a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct KeptOrder {
    /// The latest plan that it knows.
    pub plan: OrderPlan,
    /// The earlier parts, oldest first, each with its end in every queue.
    pub ends: Vec<(u64, Vec<i64>)>,
    /// The end of the pause for sends without a stamp, in milliseconds since 1970.
    pub paused_until: i64,
    /// The consumer groups whose offsets were reset after the plan cleared them.
    pub reset: BTreeSet<String>,
    /// The plan may be outdated, as after a restore.
    pub is_held: bool,
}

/// How far a consumer group is on one broker group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartProgress {
    /// The first part that it has not finished.
    pub part: u64,
    /// What it has left before the newest part.
    pub messages: u64,
}

/// What decides whether a new consumer group may pass the barrier while a broker group does not respond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Newcomers {
    /// A group that asks to begin at the end gets nothing of the earlier parts here.
    pub skip_old_part: bool,
    /// The groups that are further in a queue than the barrier lets them read. One that is not cleared began there.
    pub beyond_barrier: BTreeSet<String>,
}

/// Response to [`SYNC_ORDER`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OrderReport {
    /// Absent if the group lacks the topic or the attribute. It survives a failover.
    pub order: Option<KeptOrder>,
    /// The queues that consumers see.
    pub readable: u32,
    /// The queues that producers would see without a list.
    pub writable: u32,
    /// By consumer group.
    pub readers: BTreeMap<String, PartProgress>,
    /// The progress of any other consumer group.
    pub stranger: PartProgress,
    /// Absent if `order` is.
    pub newcomers: Option<Newcomers>,
    /// The unread messages of lite topics by consumer group, and the open transactions, while a change is wanted.
    pub lite: BTreeMap<String, u64>,
    /// Whether remoting producers send to the topic, or may.
    pub has_remoting_producers: bool,
}

/// Body of [`CHANGE_ORDER`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OrderChange {
    /// The next list. The present one cancels a change that waits.
    pub wanted: Option<QueueCounts>,
    /// A consumer group, or a broker group of an earlier list, for which nobody is to wait.
    pub give_up: Option<String>,
}

/// How far a change of the list is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OrderPhase {
    /// The brokers have yet to agree on the first list.
    #[default]
    Fixing,
    /// No change is under way.
    Stable,
    /// A change cannot begin yet, and sends go on.
    Waiting,
    /// Sends are refused until every master has closed the old list.
    Closing,
    /// The new list is open, and some consumer group still reads the old part.
    Draining,
}

impl std::fmt::Display for OrderPhase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}

/// A consumer group that has not finished the old part.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrderBlocker {
    /// `%LMQ%` stands for lite topics without a subscriber, and `%TRANSACTIONS%` for open transactions.
    pub group: String,
    /// What it has left.
    pub messages: u64,
}

/// Response to [`GET_ORDER`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OrderStatus {
    /// How far the change is.
    pub phase: OrderPhase,
    /// The version of the list in force.
    pub version: u64,
    /// That list.
    pub queues: QueueCounts,
    /// The next list.
    pub wanted: Option<QueueCounts>,
    /// Who still reads the old part.
    pub blockers: Vec<OrderBlocker>,
    /// The broker groups that are unreachable or not ready, a sentence each.
    pub waits_for: Vec<String>,
    /// Whether remoting producers send to the topic, or may.
    pub has_remoting_producers: bool,
    /// For how much longer their sends are refused.
    pub pause_millis_left: u64,
}

impl OrderStatus {
    /// The list that the topic will have.
    pub fn target(&self) -> &QueueCounts {
        self.wanted.as_ref().unwrap_or(&self.queues)
    }
}

json_body!(OrderPlan, OrderReport, OrderStatus, OrderChange: REQUEST_ENTRIES_MAX);
