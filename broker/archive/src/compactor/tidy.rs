//! Choosing the segments to rewrite: those that have expired in part or in whole, and small neighbours.
//!
//! **Invariant:** a rewrite drops about a fifth of a segment, or makes it half as large again. So a record is
//! rewritten only a few times, and expired records take about a fifth of the compacted part at most.

use std::ops::Range;

use rmq_protocol::body::{ArchiveGap, ArchiveWindow};
use rmq_protocol::retention::AgreedTime;

use super::batch::{Batch, Input, Rules};
use crate::{
    ArchiveError, Storage, Writer,
    compacted::{node::Link, tree::Child},
};

/// A segment is rewritten when one part in this many has expired.
const SEGMENT_WASTE: u64 = 5;
/// A node is searched when one part in this many has expired.
const NODE_WASTE: u64 = 16;

/// What the rules leave of a child.
#[derive(Clone, Copy, Debug, Default)]
struct Weight {
    stored: u64,
    /// An estimate.
    expired: u64,
    /// No more bytes of records are kept.
    kept: u64,
}

impl Weight {
    fn of(child: &Child, rules: &Rules) -> Self {
        let mut sum = Self::default();
        for row in child.rows.iter() {
            let (floor, span) = (rules.floor(&row.topic), &row.span);
            sum.stored = sum.stored.saturating_add(span.stored_bytes);
            let expired = floor.hidden_of(span, span.stored_bytes);
            sum.expired = sum.expired.saturating_add(expired);
            if !floor.hides_all(span) {
                sum.kept = sum.kept.saturating_add(span.length);
            }
        }
        sum
    }

    const fn wastes(self, one_in: u64) -> bool {
        self.expired.saturating_mul(one_in) >= self.stored
    }
}

/// The first run of neighbours that is worth a rewrite and begins at or after `first`.
fn choose(weights: &[Weight], first: usize, bytes_max: u64) -> Option<Range<usize>> {
    let kept = |run: Range<usize>| weights[run].iter().map(|it| it.kept);
    let sum = |run: Range<usize>| kept(run).fold(0, u64::saturating_add);
    (first..weights.len()).find_map(|start| {
        let ends = (start + 2..=weights.len()).take_while(|end| sum(start..*end) <= bytes_max);
        if !weights[start].wastes(SEGMENT_WASTE) {
            let is_even = |end: &usize| {
                kept(start..*end).all(|it| it <= sum(start..*end).saturating_mul(2) / 3)
            };
            return ends.filter(is_even).last().map(|end| start..end);
        }
        let wasteful = ends.take_while(|end| weights[end - 1].wastes(SEGMENT_WASTE));
        let end = wasteful.last().unwrap_or(start + 1);
        // No later search may come here, so what is left joins a small predecessor now.
        let joins = start > 0
            && sum(start - 1..end) <= bytes_max
            && weights[start - 1].kept / 2 < sum(start..end);
        Some(start - usize::from(joins)..end)
    })
}

/// The batch that replaces these segments by their records below `end`.
fn rewrite(segments: &[Child], rules: Rules, end: u64) -> Option<Batch> {
    let replaced = segments.first()?.link.from..segments.last()?.link.to;
    let is_read = |it: &&Child| it.link.from < end && Weight::of(it, &rules).kept > 0;
    let unread = segments.iter().rev().filter(is_read).map(|segment| {
        let spans = || segment.rows.iter().map(|row| row.span);
        let gap = ArchiveGap {
            from: segment.link.from,
            to: segment.link.to.min(end),
            stored: ArchiveWindow {
                from: spans().map(|it| it.oldest).min().unwrap_or(0),
                to: spans().map(|it| it.newest).max().unwrap_or(0),
            },
            reason: String::new(),
        };
        (segment.link.clone(), gap)
    });
    let (from, unread) = (replaced.start, unread.collect());
    Some(Batch::new(
        Input::Segments { replaced, unread },
        from,
        rules,
    ))
}

impl Writer {
    fn root(&self) -> Option<&Link> {
        self.head.line.compacted.as_ref()?.root.as_ref()
    }

    /// Begins to remove the records beyond a fork from the last segments.
    pub(super) async fn begin_trimming(
        &mut self,
        storage: &impl Storage,
        now: AgreedTime,
    ) -> Result<(), ArchiveError> {
        let end = self.head.line.compacted.as_ref().map_or(0, |it| it.to);
        let rules = self.rules(storage, now).await?;
        let mut path = self.tree(storage).path(self.root(), u64::MAX).await?;
        let (node, _) = path.pop().unwrap_or_default();
        let first = node.partition_point(|it| it.link.to <= end);
        self.compactor.batch = rewrite(&node[first..], rules, end);
        Ok(())
    }

    /// Searches the next lowest node that may have work, and begins a batch if it has.
    pub(super) async fn tidy(
        &mut self,
        storage: &impl Storage,
        now: AgreedTime,
    ) -> Result<(), ArchiveError> {
        let Some(mut link) = self.root().cloned() else {
            return Ok(());
        };
        let (from, end) = (self.compactor.tidied_to.unwrap_or(0), link.to);
        let rules = self.rules(storage, now).await?;
        let (reached, batch) = loop {
            let node = self.tree(storage).node(&link).await?;
            let weights: Vec<_> = node.iter().map(|it| Weight::of(it, &rules)).collect();
            let first = node.partition_point(|it| it.link.to <= from);
            if link.level == 1 {
                let bytes_max = self.compactor.sizes().segment_bytes as u64;
                break match choose(&weights, first, bytes_max) {
                    Some(run) => (node[run.end - 1].link.to, rewrite(&node[run], rules, end)),
                    None => (link.to, None),
                };
            }
            // Records expire at the old end, and small segments gather at the new one.
            let has_work = |at: &usize| {
                let is_at_an_end = node[*at].link.to == end || (from == 0 && *at == 0);
                is_at_an_end || weights[*at].wastes(NODE_WASTE)
            };
            match (first..node.len()).find(has_work) {
                Some(at) => link = node[at].link.clone(),
                None => break (link.to, None),
            }
        };
        let compactor = &mut self.compactor;
        if compactor.tidied_to.is_none() {
            let period = (self.head.policy.grace_millis / 4).clamp(1000, 3_600_000);
            compactor.tidy_due = now.cutoff(0).saturating_add(period);
        }
        compactor.tidied_to = Some(reached).filter(|it| *it > from && *it < end);
        compactor.batch = batch;
        Ok(())
    }
}
