//! Which part of which plan a folder holds. Pure.
//!
//! **Invariant:** `held` begins at a file, ends between two records, and holds the bytes of the plan's log. It
//! shrinks at a fork and when old files expire, but never because the source has lost its own data.

use std::ops::Range;

use rmq_archive::{ArchiveError, Base, RestorePlan};
use rmq_protocol::body::ArchiveGap;
use serde::{Deserialize, Serialize};

/// A restore that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Filling {
    /// The archive that was asked for.
    pub(super) url: String,
    /// The moment that was asked for.
    pub(super) time: Option<i64>,
    pub(super) plan: RestorePlan,
    /// A standby made the plan, so its end is not final.
    pub(super) follows: bool,
    /// The part of the log that is on the volume.
    pub(super) held: Range<u64>,
    /// The newest moment of which everything is held.
    pub(super) holds_until: Option<i64>,
    /// The snapshot of the last plan that was held completely. A later catalogue may no longer list it.
    pub(super) base: Option<Base>,
    /// Held ranges that the source could not give.
    pub(super) filled: Vec<ArchiveGap>,
    /// When the source last wrote its catalogue.
    pub(super) source_written_at: i64,
    /// When any group of the source last did.
    #[serde(default)]
    pub(super) cluster_written_at: Option<i64>,
}

impl Filling {
    /// An empty folder.
    pub(super) fn new(url: &str, time: Option<i64>, plan: RestorePlan) -> Self {
        Self {
            url: url.to_owned(),
            time,
            held: plan.start()..plan.start(),
            plan,
            follows: false,
            holds_until: None,
            base: None,
            filled: Vec::new(),
            source_written_at: 0,
            cluster_written_at: None,
        }
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.plan.line.file_bytes
    }

    /// Goes on with a later plan of the same group.
    pub(super) fn adopt(&mut self, plan: RestorePlan) -> Result<(), ArchiveError> {
        let held = self.held.end;
        let mut resume = 0;
        if !self.held.is_empty() {
            resume = plan.resume_after(&self.plan, held)?;
            let (ours, theirs) = (&self.plan.line.lineage, &plan.line.lineage);
            if resume < held && ours.common_end(held, theirs, u64::MAX) == Some(held) {
                // No fork: the newest catalogue is lost, and this folder is ahead of the one before it.
                self.plan.is_sealed = false;
                return Ok(());
            }
            // Only a failover drops a tail. A broker without replicas that has less was rolled back.
            if resume < held && (theirs.epoch() == 0 || resume <= self.held.start) {
                let folder = plan.place.folder();
                return Err(ArchiveError::Replaced { folder });
            }
        }
        self.plan = plan;
        let is_cut = |gap: &&ArchiveGap| gap.from < resume && resume < gap.to;
        let resume = self.filled.iter().find(is_cut).map_or(resume, |it| it.from);
        self.hold(self.held.start..resume);
        Ok(())
    }

    /// Keeps only `held`, a part of what is held now. If the plan cannot continue it, it begins again.
    pub(super) fn hold(&mut self, held: Range<u64>) {
        let start = self.plan.start();
        if held.is_empty() || held.end < start {
            (self.held, self.holds_until) = (start..start, None);
        } else {
            self.held = held;
        }
        let held = self.held.clone();
        self.filled
            .retain(|gap| gap.from < held.end && gap.to > held.start);
        self.base = self.base.filter(|base| contains(&held, base));
    }

    /// Deletes nothing that the plan needs.
    pub(super) fn forget_older(&mut self) {
        self.hold(self.held.start.max(self.plan.start())..self.held.end);
    }

    /// What the plan has behind the held part.
    pub(super) fn lacking_end(&self) -> Range<u64> {
        self.held.end..self.plan.end.max(self.held.end)
    }

    /// What it has before it: a new master may keep older files than the last one did.
    pub(super) fn lacking_start(&self) -> Range<u64> {
        self.plan.start().min(self.held.start)..self.held.start
    }

    pub(super) fn total_bytes(&self) -> u64 {
        self.plan.end.saturating_sub(self.plan.start())
    }

    pub(super) fn lacking_bytes(&self) -> u64 {
        let (start, end) = (self.lacking_start(), self.lacking_end());
        (start.end - start.start) + (end.end - end.start)
    }

    /// Notes that the whole plan is held.
    pub(super) fn complete(&mut self) {
        (self.base, self.holds_until) = (Some(self.plan.base), Some(self.plan.reaches));
        self.forget_older();
    }

    /// Whether the source has stopped its writes and all of them are here.
    pub(super) fn is_sealed(&self) -> bool {
        let has_lost_end = self.plan.gaps.iter().any(|gap| gap.from == gap.to);
        self.plan.is_sealed && !has_lost_end && self.lacking_bytes() == 0
    }

    /// The gaps of the plan that have not been acknowledged by filling them.
    pub(super) fn open_gaps(&self) -> Vec<ArchiveGap> {
        let is_open = |gap: &&ArchiveGap| gap.from == gap.to || gap.to > self.held.end;
        self.plan.gaps.iter().filter(is_open).cloned().collect()
    }

    /// The gaps of the plan, and the objects that were found damaged.
    pub(super) fn gaps(&self) -> Vec<ArchiveGap> {
        let mut gaps = self.plan.gaps.clone();
        let is_planned = |gap: &ArchiveGap| {
            let mut planned = self.plan.gaps.iter();
            planned.any(|it| it.from <= gap.from && gap.to <= it.to)
        };
        gaps.extend(self.filled.iter().filter(|it| !is_planned(it)).cloned());
        gaps.sort_by_key(|gap| gap.from);
        gaps
    }

    /// Whether a gap has taken a part of this snapshot.
    pub(super) fn is_damaged(&self, base: &Base) -> bool {
        let mut filled = self.filled.iter();
        filled.any(|gap| gap.from < base.to && base.from < gap.to)
    }

    /// The newest snapshot that is held, if possible an intact one.
    pub(super) fn held_base(&self) -> Option<Base> {
        let listed = self.plan.line.bases_until(self.held.end);
        let held = listed
            .chain(&self.base)
            .filter(|it| contains(&self.held, it));
        let best = held.max_by_key(|base| (!self.is_damaged(base), base.from))?;
        Some(Base {
            log_start: self.held.start,
            ..*best
        })
    }
}

fn contains(held: &Range<u64>, base: &Base) -> bool {
    held.start <= base.from && base.to <= held.end
}
