//! The state of a cluster's archive, as every tool judges it.
//!
//! **Invariant:** pure. The cluster has a window or a seal only if every group reports one. Tools
//! choose the words, and have no rules of their own.

use rmq_protocol::body::{ArchiveGap, ArchiveProblem, ArchiveStatus, ArchiveWindow, SealState};

use super::Report;
use crate::Gap;

/// Bytes wait for one interval by design. A group is behind when they have waited this much longer.
const UPLOAD_ALLOWANCE_MILLIS: u64 = 120_000;

/// The archive of a whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ArchiveView {
    /// Every expected broker group.
    pub groups: Vec<GroupArchive>,
}

/// The archive of one broker group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupArchive {
    /// The group's name.
    pub name: String,
    /// What its master reports.
    pub report: Report<ArchiveStatus>,
}

/// What is wrong with a group's archive, from the most serious to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveTrouble<'a> {
    /// Its master cannot write to the bucket.
    Failing(&'a ArchiveProblem),
    /// Objects are missing, or a check or a consumer cannot read them.
    Unreadable(&'a ArchiveProblem),
    /// These ranges of its log cannot be restored.
    Gaps(&'a [ArchiveGap]),
    /// Its oldest byte outside the archive has waited for this many milliseconds.
    Behind(u64),
    /// Its master did not respond, for this reason.
    Silent(&'a str),
    /// Its master has no archive, or has not begun to upload.
    NotArchiving,
    /// It has no moment yet to which it can be restored.
    NoWindow,
}

impl ArchiveTrouble<'_> {
    /// One word, fit for a condition or for JSON.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Failing(problem) | Self::Unreadable(problem) => &problem.reason,
            Self::Gaps(_) => "Gap",
            Self::Behind(_) => "Behind",
            Self::Silent(_) => "NoResponse",
            Self::NotArchiving => "NotArchiving",
            Self::NoWindow => "FirstUpload",
        }
    }

    const fn rank(self) -> u8 {
        match self {
            Self::Failing(_) => 0,
            Self::Unreadable(_) | Self::Gaps(_) => 1,
            Self::Behind(_) => 2,
            Self::Silent(_) => 3,
            Self::NotArchiving => 4,
            Self::NoWindow => 5,
        }
    }
}

impl GroupArchive {
    /// What its master reports, if it has an archive.
    #[must_use]
    pub fn status(&self) -> Option<&ArchiveStatus> {
        self.report.status()
    }

    /// What is wrong, given that the group should have an archive; the most serious first.
    #[must_use]
    pub fn troubles(&self) -> Vec<ArchiveTrouble<'_>> {
        let status = match &self.report {
            Report::Given(status) => status,
            Report::Absent => return vec![ArchiveTrouble::NotArchiving],
            Report::Silent(why) => return vec![ArchiveTrouble::Silent(why)],
        };
        let mut all = Vec::from_iter(status.problem.as_ref().map(ArchiveTrouble::Failing));
        let found = status.check_problem.iter().chain(&status.read_problem);
        all.extend(found.map(ArchiveTrouble::Unreadable));
        if !status.gaps.is_empty() {
            all.push(ArchiveTrouble::Gaps(&status.gaps));
        }
        let allowed = status.interval_millis;
        if status.behind_millis > allowed.saturating_add(UPLOAD_ALLOWANCE_MILLIS) {
            all.push(ArchiveTrouble::Behind(status.behind_millis));
        }
        if !status.is_uploading {
            all.push(ArchiveTrouble::NotArchiving);
        } else if status.window.is_none() && status.check_problem.is_none() {
            all.push(ArchiveTrouble::NoWindow);
        }
        all
    }

    /// Whether the archive holds everything that was confirmed when the master reported `then`.
    #[must_use]
    pub fn has_caught_up_with(&self, then: &ArchiveStatus) -> bool {
        let end = then.archived_offset.saturating_add(then.behind_bytes);
        self.status().is_some_and(|now| {
            // A failover can cut the log before that end.
            let has_all = now.archived_offset >= end || now.behind_bytes == 0;
            has_all && now.is_uploading && now.window.is_some()
        })
    }
}

impl ArchiveView {
    /// Whether any group reports an archive.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.statuses().next().is_some()
    }

    /// The groups that did not respond, and why.
    pub fn silent(&self) -> impl Iterator<Item = (&str, &str)> {
        let groups = self.groups.iter();
        groups.filter_map(|group| Some((group.name.as_str(), group.report.silence()?)))
    }

    /// The same groups, as other partial results name them.
    #[must_use]
    pub fn missing(&self) -> Vec<Gap> {
        let gaps = self.groups.iter().filter_map(|group| match &group.report {
            Report::Silent(why) => Some(Gap::new(&group.name, why.clone())),
            Report::Given(_) | Report::Absent => None,
        });
        gaps.collect()
    }

    /// What is wrong with which group, given that the cluster should have an archive; the most serious first.
    #[must_use]
    pub fn troubles(&self) -> Vec<(&str, ArchiveTrouble<'_>)> {
        let mut all = Vec::new();
        for group in &self.groups {
            let name = group.name.as_str();
            all.extend(group.troubles().into_iter().map(|it| (name, it)));
        }
        all.sort_by_key(|(_, trouble)| trouble.rank());
        all
    }

    /// The moments to which every group can be restored. It ends with the group that wrote least
    /// recently, which may merely be idle.
    #[must_use]
    pub fn window(&self) -> Option<ArchiveWindow> {
        let windows = self.groups.iter().map(|group| group.status()?.window);
        let windows: Vec<_> = windows.collect::<Option<_>>()?;
        let from = windows.iter().map(|window| window.from).max()?;
        let to = windows.iter().map(|window| window.to).min()?.max(from);
        Some(ArchiveWindow { from, to })
    }

    /// The oldest of the groups' last complete checks; `None` unless every group reports one.
    #[must_use]
    pub fn checked_at(&self) -> Option<i64> {
        self.groups.iter().map(|it| it.status()?.checked_at).min()?
    }

    /// `Sealed` if every group is, `Open` if none that responds has stopped its writes.
    #[must_use]
    pub fn seal(&self) -> SealState {
        let count = |state| self.statuses().filter(|it| it.seal == state).count();
        if count(SealState::Open) == self.statuses().count() {
            SealState::Open
        } else if count(SealState::Sealed) == self.groups.len() {
            SealState::Sealed
        } else {
            SealState::Sealing
        }
    }

    /// The longest wait of any group that responds.
    #[must_use]
    pub fn behind_millis(&self) -> u64 {
        let waits = self.statuses().map(|it| it.behind_millis);
        waits.max().unwrap_or(0)
    }

    /// Confirmed bytes outside the archive, of the groups that respond.
    #[must_use]
    pub fn behind_bytes(&self) -> u64 {
        let bytes = self.statuses().map(|it| it.behind_bytes);
        bytes.fold(0, u64::saturating_add)
    }

    /// Size of the archive, of the groups that respond.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        let bytes = self.statuses().map(|it| it.stored_bytes);
        bytes.fold(0, u64::saturating_add)
    }

    /// Whether a restored cluster has copied all that it retains from the archive that it came from. `None` if it
    /// was not restored, or if a group that may still need that archive does not say.
    #[must_use]
    pub fn source_may_be_deleted(&self) -> Option<bool> {
        let sources = self.statuses().filter_map(|it| it.source.as_ref());
        let may = sources.map(|it| it.may_be_deleted).min()?;
        let uploading = self.statuses().filter(|it| it.is_uploading).count();
        (!may || uploading == self.groups.len()).then_some(may)
    }

    /// How many gaps the groups that respond report.
    #[must_use]
    pub fn gap_count(&self) -> usize {
        self.statuses().map(|it| it.gaps.len()).sum()
    }

    /// The statuses of the groups that have an archive.
    pub fn statuses(&self) -> impl Iterator<Item = &ArchiveStatus> {
        self.groups.iter().filter_map(GroupArchive::status)
    }
}
