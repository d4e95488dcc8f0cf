//! What a group, a topic or some queues wait for before they go: one rule for all three.
//!
//! **Invariant:** pure. Whatever a broker lists is waited for, counted or not, unless it was consumed or given up.

use super::units::rounded;
use rmq_admin::Remains;
use rmq_operator_api::Expendable;
use rmq_protocol::body::{HoldingKind, Holdings};
use rmq_types::Timestamp;

const HOUR_MILLIS: i64 = 3_600_000;
/// The value of `scaleIn.giveUp` for each kind that has one.
const EXPENDABLE: [(HoldingKind, Expendable); 4] = [
    (HoldingKind::DeadLetter, Expendable::DeadLetters),
    (HoldingKind::History, Expendable::History),
    (HoldingKind::NoReader, Expendable::TopicsWithoutReader),
    (HoldingKind::LightNoReader, Expendable::TopicsWithoutReader),
];

/// What is left in a part of a broker. Its numbers are rounded, so that a status settles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// What is waited for, and how to give it up; none if nothing is.
    pub waiting_for: Option<String>,
    /// It is a fixed list of queues, whose keys could not be sent without the group. Even `Force` waits for that.
    pub keeps_order: bool,
    /// The messages among that which could be counted.
    pub remaining: i64,
    /// The consumer group with the most.
    pub slowest_group: Option<String>,
    /// When the newest message on the volume was stored.
    pub newest_at: Option<Timestamp>,
    /// Hours messages are kept (`fileReservedTime`); read only for `WaitRetention`.
    pub retention_hours: i64,
}

impl Backlog {
    /// What a broker's list leaves to wait for.
    #[must_use]
    pub fn of(holdings: &Holdings, give_up: &[Expendable]) -> Self {
        let given_up = EXPENDABLE.iter().filter(|(_, it)| give_up.contains(it));
        let given_up: Vec<HoldingKind> = given_up.map(|(kind, _)| *kind).collect();
        let mut remains = Remains::of(holdings, &given_up);
        let round = |count: u64| rounded(i64::try_from(count).unwrap_or(i64::MAX));
        let remaining = round(remains.messages());
        let slowest_group = remains.slowest_group().map(str::to_owned);
        for item in &mut remains.items {
            item.messages = item.messages.map(|count| round(count).unsigned_abs());
        }
        Self {
            waiting_for: (!remains.is_clear()).then(|| describe(&remains)),
            remaining,
            slowest_group,
            newest_at: holdings.newest_at.map(Timestamp::from_millis),
            ..Self::default()
        }
    }

    /// Whether every message on the volume is older than the log's retention.
    #[must_use]
    pub fn has_log_expired(&self, now: Timestamp) -> bool {
        let kept = self.retention_hours.saturating_mul(HOUR_MILLIS);
        self.newest_at.is_none_or(|newest| now.since(newest) > kept)
    }
}

fn describe(remains: &Remains) -> String {
    let mut values: Vec<String> = EXPENDABLE
        .iter()
        .filter(|(kind, _)| remains.items.iter().any(|item| item.kind == *kind))
        .map(|(_, value)| format!("{value:?}"))
        .collect();
    values.dedup();
    if values.is_empty() {
        return format!("it still holds {remains}");
    }
    format!(
        "it still holds {remains}; to give up what no consumer is waiting for, add {} to the \
         cluster's spec.scaleIn.giveUp",
        values.join(" and ")
    )
}
