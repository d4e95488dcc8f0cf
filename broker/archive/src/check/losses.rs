//! What checks have found missing, and the window that remains.
//!
//! **Invariant:** unlike a gap, a loss leaves its objects in the catalogue, so it ends when they are put back.

use std::ops::Range;

use rmq_protocol::body::{ArchiveGap, ArchiveWindow};
use serde::{Deserialize, Serialize};

use crate::{Head, Incarnation, Line};

/// Ranges in one list. The last one also covers all further losses.
const RANGES_MAX: usize = 256;

/// The ranges of a line whose objects are missing or have another size, in the order of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Losses {
    pub(super) log: Vec<ArchiveGap>,
    pub(super) compacted: Vec<ArchiveGap>,
}

impl Losses {
    pub(crate) const fn is_empty(&self) -> bool {
        self.log.is_empty() && self.compacted.is_empty()
    }
}

/// Replaces the losses within `range` by those that were `found` there. Returns whether other offsets are lost now.
pub(super) fn replace(
    losses: &mut Vec<ArchiveGap>,
    range: &Range<u64>,
    found: Vec<ArchiveGap>,
) -> bool {
    let before = std::mem::take(losses);
    let within = |from: u64, to: u64| {
        before.iter().map(move |it| ArchiveGap {
            from: it.from.max(from),
            to: it.to.min(to),
            ..it.clone()
        })
    };
    let all = within(0, range.start)
        .chain(found)
        .chain(within(range.end, u64::MAX));
    for loss in all.filter(|it| it.from < it.to) {
        let is_full = losses.len() == RANGES_MAX;
        match losses.last_mut().filter(|it| is_full || it.to >= loss.from) {
            Some(last) => (last.to, last.stored.to) = (loss.to, last.stored.to.max(loss.stored.to)),
            None => losses.push(loss),
        }
    }
    let offsets = |it: &ArchiveGap| (it.from, it.to);
    !before.iter().map(offsets).eq(losses.iter().map(offsets))
}

impl Line {
    /// The losses among its log objects that have neither expired nor been truncated.
    pub(super) fn lost_log(&self) -> impl Iterator<Item = &ArchiveGap> {
        let all = self.losses.log.iter();
        all.filter(|it| it.to > self.start && it.from < self.end)
    }
}

impl Head {
    /// What the last checks have found missing. Each reason names one of the objects.
    pub fn losses(&self) -> impl Iterator<Item = &ArchiveGap> {
        self.lines()
            .flat_map(|line| line.losses.compacted.iter().chain(line.lost_log()))
    }

    /// The newest part of [`Self::window`] in which no restore needs a log object that is lost or in another archive.
    pub fn recoverable(&self) -> Option<ArchiveWindow> {
        let (window, mut whole_since) = (self.window()?, Some(i64::MIN));
        for line in self.lines() {
            let lost_to = line.lost_log().map(|it| it.to).max().unwrap_or(0);
            for base in line.bases_until(line.end) {
                whole_since = (base.log_start >= lost_to).then_some(whole_since.unwrap_or(base.at));
            }
            // The log went on without this archive. Its lineage cannot tell, because it may have changed meanwhile.
            whole_since.take_if(|_| line.replaced_at.is_some() && line.end < self.line.start);
        }
        let from = window.from.max(whole_since?);
        Some(ArchiveWindow {
            from,
            to: window.to.max(from),
        })
    }
}

impl Incarnation {
    /// The part of [`Self::window`] that the groups' losses leave.
    pub fn recoverable(&self) -> Option<ArchiveWindow> {
        let mut damaged = self
            .groups
            .iter()
            .filter(|it| it.head.recoverable() != it.head.window());
        damaged.try_fold(self.window()?, |window, group| {
            let from = window.from.max(group.head.recoverable()?.from);
            Some(ArchiveWindow {
                from,
                to: window.to.max(from),
            })
        })
    }
}
