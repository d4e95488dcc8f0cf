//! The compacted part of a line: the records of retained topics, in a tree of immutable objects.
//!
//! Segments are its leaves and hold the records. Index nodes say which queues and times each child has. The head
//! names only the root, so it does not grow with the history.
//!
//! **Invariant:** a record counts only below [`Compacted::to`] and above its topic's [`Floor`].

pub(crate) mod node;
pub(crate) mod segment;
pub(crate) mod tree;

use std::collections::BTreeMap;

use rmq_protocol::body::{ArchiveGap, ArchiveWindow};
use serde::{Deserialize, Serialize};

use crate::{DeletedTopic, Head, Origin};
use node::{Link, Span};

/// Gaps that are listed one by one.
const GAPS_MAX: usize = 256;

/// What a line keeps for the topics' retention.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Compacted {
    /// The log is compacted below this offset.
    pub to: u64,
    /// The ranges whose records were lost before or after they were compacted.
    pub gaps: Vec<ArchiveGap>,
    /// Where the older history is, until it is copied.
    pub origin: Option<Origin>,
    /// How far that copy is, if the line had compacted its own log before. Otherwise it has reached [`Self::to`].
    pub(crate) copied_to: Option<u64>,
    /// The log offset at which the history begins. Earlier releases did not record it.
    pub(crate) from: Option<u64>,
    pub(crate) root: Option<Link>,
    /// Only for topics of which the tree still holds dead records.
    pub(crate) floors: BTreeMap<String, Floor>,
}

/// A topic's records below this log offset or before this time are gone for good. Otherwise a retention that is
/// shortened and lengthened again would bring back a queue with holes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Floor {
    pub(crate) offset: u64,
    pub(crate) time: i64,
}

/// The trees of all lines at one time. What was written before it and is in none of them is garbage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Mark {
    pub(crate) at: i64,
    /// The grace period begins here, for until then readers found an earlier head.
    pub(crate) published_at: i64,
    pub(crate) roots: Vec<Link>,
}

impl Compacted {
    /// The size of its segments and index nodes.
    pub fn stored_bytes(&self) -> u64 {
        self.root.as_ref().map_or(0, |root| root.total_bytes)
    }

    /// The log offset that the copy from the origin has reached.
    pub fn copied_to(&self) -> u64 {
        self.copied_to.unwrap_or(self.to)
    }

    pub(crate) fn floor(&self, topic: &str) -> Floor {
        self.floors.get(topic).copied().unwrap_or_default()
    }

    /// Takes over a deletion that its line forgets.
    pub(crate) fn forget(&mut self, deleted: &DeletedTopic) {
        if self.root.is_some() || self.origin.is_some() {
            let floor = self.floors.entry(deleted.topic.clone()).or_default();
            floor.offset = floor.offset.max(deleted.offset);
        }
    }

    /// The tree keeps the records from `end` on until the compactor has rewritten their segments.
    pub(crate) fn truncate(&mut self, end: u64) {
        self.to = self.to.min(end);
        self.gaps.retain(|gap| gap.from < end);
        let floors = self.floors.values_mut().map(|floor| &mut floor.offset);
        for offset in floors.chain(self.gaps.iter_mut().map(|gap| &mut gap.to)) {
            *offset = end.min(*offset);
        }
    }

    pub(crate) fn add_gap(&mut self, gap: ArchiveGap) {
        let at = self.gaps.partition_point(|it| it.from <= gap.from);
        self.gaps.insert(at, gap);
        self.gaps.dedup();
        if self.gaps.len() > GAPS_MAX {
            let second = self.gaps.remove(1);
            let first = &mut self.gaps[0];
            first.to = first.to.max(second.to);
            first.stored = ArchiveWindow {
                from: first.stored.from.min(second.stored.from),
                to: first.stored.to.max(second.stored.to),
            };
        }
    }
}

impl Floor {
    /// Hides a whole topic.
    pub(crate) const ALL: Self = Self {
        offset: u64::MAX,
        time: 0,
    };

    pub(crate) fn max(self, other: Self) -> Self {
        Self {
            offset: self.offset.max(other.offset),
            time: self.time.max(other.time),
        }
    }

    pub(crate) const fn hides(self, log_offset: u64, stored_at: i64) -> bool {
        log_offset < self.offset || stored_at < self.time
    }

    pub(crate) const fn hides_all(self, span: &Span) -> bool {
        self.hides(span.last_log, span.newest)
    }

    pub(crate) const fn hides_some(self, span: &Span) -> bool {
        self.hides(span.first_log, span.oldest)
    }

    /// About how much of `amount` it hides, if that is spread evenly over a span.
    pub(crate) fn hidden_of(self, span: &Span, amount: u64) -> u64 {
        if self.hides_all(span) {
            return amount;
        }
        let share = |hidden: u64, all: u64| {
            (u128::from(amount) * u128::from(hidden) / (u128::from(all) + 1)) as u64
        };
        let by_time = share(
            self.time.max(span.oldest).abs_diff(span.oldest),
            span.newest.abs_diff(span.oldest),
        );
        let by_offset = share(
            self.offset.saturating_sub(span.first_log),
            span.last_log.abs_diff(span.first_log),
        );
        by_time.max(by_offset)
    }
}

impl Head {
    /// The roots of all its lines.
    pub(crate) fn roots(&self) -> Vec<Link> {
        let parts = self.lines().filter_map(|line| line.compacted.as_ref());
        let mut roots: Vec<_> = parts.filter_map(|it| it.root.clone()).collect();
        roots.dedup();
        roots
    }
}
