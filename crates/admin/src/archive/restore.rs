//! The state of a restore or a standby, as every tool judges it from the brokers' `/restore` endpoints.
//!
//! **Invariant:** pure. A restore is complete, and a standby sealed, only if every group says so.

use itertools::Itertools as _;
use rmq_protocol::body::{ArchiveGap, ArchiveProblem, RestorePhase, RestoreStatus};

use super::Report;

/// The endpoint on a broker's HTTP port that serves a [`RestoreStatus`].
pub const RESTORE_PATH: &str = "/restore";

/// A standby is behind beyond this distance. An idle source writes only every ten minutes.
pub const STANDBY_BEHIND_MILLIS: u64 = 1_200_000;

/// Reads a response of [`RESTORE_PATH`]. A broker without that endpoint restores nothing.
#[must_use]
pub fn restore_report(status: u16, body: &str) -> Report<RestoreStatus> {
    match (status, RestoreStatus::from_json(body.as_bytes())) {
        (404, _) => Report::Absent,
        (200, Ok(status)) => Report::Given(status),
        (200, Err(error)) => Report::Silent(format!("{RESTORE_PATH} is malformed: {error}").into()),
        _ => Report::Silent(format!("{RESTORE_PATH} responded with HTTP {status}").into()),
    }
}

/// The restore of a whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreView {
    /// Every expected broker group.
    pub groups: Vec<GroupRestore>,
}

/// The restore of one broker group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRestore {
    /// The group's name.
    pub name: String,
    /// What the member that restores reports.
    pub report: Report<RestoreStatus>,
}

/// What is wrong with a group's restore, from the most serious to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTrouble<'a> {
    /// It does not get on.
    Failing(&'a ArchiveProblem),
    /// The member that restores did not respond, for this reason.
    Silent(&'a str),
    /// A standby is this many milliseconds behind its source.
    Behind(u64),
    /// These ranges are missing or damaged in the source.
    Gaps(&'a [ArchiveGap]),
}

impl RestoreTrouble<'_> {
    /// One word, fit for a condition or for JSON.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Failing(problem) => &problem.reason,
            Self::Silent(_) => "NoResponse",
            Self::Behind(_) => "Behind",
            Self::Gaps(_) => "Gap",
        }
    }

    const fn rank(self) -> u8 {
        match self {
            Self::Failing(_) => 0,
            Self::Silent(_) => 1,
            Self::Behind(_) => 2,
            Self::Gaps(_) => 3,
        }
    }
}

impl GroupRestore {
    /// What the member that restores reports.
    #[must_use]
    pub fn status(&self) -> Option<&RestoreStatus> {
        self.report.status()
    }

    /// Its step; `None` if it does not respond. A group with nothing to restore has completed.
    #[must_use]
    pub fn phase(&self) -> Option<RestorePhase> {
        match &self.report {
            Report::Given(status) => Some(status.phase),
            Report::Absent => Some(RestorePhase::Completed),
            Report::Silent(_) => None,
        }
    }

    /// What is wrong, the most serious first.
    #[must_use]
    pub fn troubles(&self) -> Vec<RestoreTrouble<'_>> {
        let Some(status) = self.status() else {
            return Vec::from_iter(self.report.silence().map(RestoreTrouble::Silent));
        };
        let mut all = Vec::from_iter(status.problem.as_ref().map(RestoreTrouble::Failing));
        // A sealed source writes nothing more, so its standby lacks nothing however old it is.
        let follows = status.phase != RestorePhase::Completed && !status.is_sealed;
        let behind = status.behind_millis;
        let behind = behind.filter(|millis| follows && *millis > STANDBY_BEHIND_MILLIS);
        all.extend(behind.map(RestoreTrouble::Behind));
        if !status.gaps.is_empty() {
            all.push(RestoreTrouble::Gaps(&status.gaps));
        }
        all
    }
}

impl RestoreView {
    /// The step of the slowest group. One that does not respond has not got beyond planning.
    #[must_use]
    pub fn phase(&self) -> RestorePhase {
        let phases = self.groups.iter().map(|it| it.phase().unwrap_or_default());
        let slowest = phases.min_by_key(|phase| match phase {
            RestorePhase::Planning => 0,
            RestorePhase::Waiting => 1,
            RestorePhase::Copying => 2,
            RestorePhase::Following => 3,
            RestorePhase::Rebuilding => 4,
            RestorePhase::Completed => 5,
        });
        slowest.unwrap_or_default()
    }

    /// Whether every group has completed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.phase() == RestorePhase::Completed
    }

    /// The groups that did not respond, and why.
    pub fn silent(&self) -> impl Iterator<Item = (&str, &str)> {
        let groups = self.groups.iter();
        groups.filter_map(|group| Some((group.name.as_str(), group.report.silence()?)))
    }

    /// What is wrong with which group, the most serious first.
    #[must_use]
    pub fn troubles(&self) -> Vec<(&str, RestoreTrouble<'_>)> {
        let mut all = Vec::new();
        for group in &self.groups {
            let name = group.name.as_str();
            all.extend(group.troubles().into_iter().map(|it| (name, it)));
        }
        all.sort_by_key(|(_, trouble)| trouble.rank());
        all
    }

    /// The groups that stand in the way of a planned promotion: they are not known to hold a sealed end.
    #[must_use]
    pub fn unsealed(&self) -> Vec<&GroupRestore> {
        let lacks_seal = |group: &&GroupRestore| {
            let is_sealed = group.status().is_some_and(|status| status.is_sealed);
            !is_sealed && group.phase() != Some(RestorePhase::Completed)
        };
        self.groups.iter().filter(lacks_seal).collect()
    }

    /// Bytes on the volumes and bytes to restore, of the groups that respond.
    #[must_use]
    pub fn bytes(&self) -> (u64, u64) {
        self.statuses().fold((0, 0), |(done, total), status| {
            (
                status.done_bytes.saturating_add(done),
                status.total_bytes.saturating_add(total),
            )
        })
    }

    /// How much of the log is on the volumes, rounded down; `None` while a group does not know its size.
    #[must_use]
    pub fn percent(&self) -> Option<u8> {
        if self.phase() == RestorePhase::Planning {
            return None;
        }
        let (done, total) = self.bytes();
        let percent = (u128::from(done.min(total)) * 100).checked_div(total.into());
        u8::try_from(percent.unwrap_or(100)).ok()
    }

    /// The longest estimate; groups restore at the same time.
    #[must_use]
    pub fn seconds_left(&self) -> Option<u64> {
        self.statuses().filter_map(|it| it.seconds_left).max()
    }

    /// The distance of the standby group that is furthest behind, of those that respond.
    #[must_use]
    pub fn behind_millis(&self) -> Option<u64> {
        self.statuses().filter_map(|it| it.behind_millis).max()
    }

    /// The moment that all groups that respond hold, or will hold.
    #[must_use]
    pub fn restored_to(&self) -> Option<i64> {
        self.statuses().filter_map(|it| it.restored_to).min()
    }

    /// When the source last wrote to the archive of any group.
    #[must_use]
    pub fn source_written_at(&self) -> Option<i64> {
        self.statuses().filter_map(|it| it.source_written_at).max()
    }

    /// The first time after which the source may delete what a group needs.
    #[must_use]
    pub fn deadline(&self) -> Option<i64> {
        self.statuses().filter_map(|it| it.deadline).min()
    }

    /// What the person who restores should know, each note once.
    #[must_use]
    pub fn notes(&self) -> Vec<&str> {
        let notes = self.statuses().flat_map(|status| &status.notes);
        notes.map(String::as_str).unique().collect()
    }

    /// The statuses of the groups that gave one.
    pub fn statuses(&self) -> impl Iterator<Item = &RestoreStatus> {
        self.groups.iter().filter_map(GroupRestore::status)
    }
}
