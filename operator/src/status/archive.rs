//! `status.archive` and the condition `Archived`.
//!
//! **Invariant:** figures that move with time or traffic cause a status write once a minute at most, and the condition
//! has only those of the status.

use super::Facts;
use super::conditions::{Conditions, Truth};
use crate::model::units::{rounded, shortened, time, timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use rmq_admin::{ArchiveTrouble, ArchiveView};
use rmq_operator_api::{ClusterArchiveStatus, ConditionReason as R, ConditionType as T, GapStatus};
use rmq_protocol::body::{ArchiveGap, ArchiveProblem, SealState};
use rmq_types::Timestamp;

const FIGURES_MILLIS: i64 = 60_000;
/// Most gaps and notes in a status.
pub(super) const LISTED_MAX: usize = 20;

pub(super) fn status(facts: &Facts<'_>) -> Option<Box<ClusterArchiveStatus>> {
    let view = &facts.observed.archive.uploads;
    let groups = view.groups.iter();
    let gaps = gaps(groups.filter_map(|it| Some((it.name.as_str(), it.status()?.gaps.as_slice()))));
    let before = facts.previous.and_then(|status| status.archive.as_deref());
    // The source of a moved archive is named only until its history is copied.
    let reporting = (view.statuses()).filter(|it| it.is_uploading && it.window.is_some());
    let all_report = reporting.count() == view.groups.len().max(1);
    let mut fresh = ClusterArchiveStatus {
        incarnation: facts.desired.incarnation.clone()?,
        checked_at: view.checked_at().map(at),
        behind_seconds: whole(view.behind_millis() / 1000),
        behind_bytes: rounded(whole(view.behind_bytes())),
        stored_bytes: rounded(whole(view.stored_bytes())),
        sealed: view.seal() == SealState::Sealed,
        source_may_be_deleted: (view.source_may_be_deleted())
            .or_else(|| Some(before?.source_may_be_deleted? || all_report)),
        gaps,
        silent_groups: view.silent().map(|(name, _)| name.to_owned()).collect(),
        updated_at: Some(time(facts.now)),
        ..ClusterArchiveStatus::default()
    };
    set_window(&mut fresh, view);
    let held = before.filter(|before| is_current(before, &fresh, facts.now));
    Some(Box::new(held.cloned().unwrap_or(fresh)))
}

/// Fills in the recoverable window and its summary.
pub fn set_window(status: &mut ClusterArchiveStatus, view: &ArchiveView) {
    // Both ends move inwards to whole seconds, so that either can be restored as it is written.
    let ends = view.window().map(|it| (up(it.from), at(it.to)));
    if let Some((from, to)) = ends.filter(|(from, to)| from.0 <= to.0) {
        status.summary = match view.gap_count() {
            0 => format!("{}/{}", from.0, to.0),
            count => format!("{}/{} (gaps: {count})", from.0, to.0),
        };
        (status.recoverable_from, status.recoverable_to) = (Some(from), Some(to));
    }
}

/// Whether `before` may stay: it has the same figures, or recent ones and nothing else has changed.
fn is_current(before: &ClusterArchiveStatus, fresh: &ClusterArchiveStatus, now: Timestamp) -> bool {
    let state = |it: &ClusterArchiveStatus| {
        let lists = (it.gaps.clone(), it.silent_groups.clone());
        let has_window = it.recoverable_to.is_some();
        let flags = (it.sealed, has_window, it.source_may_be_deleted);
        (it.incarnation.clone(), flags, lists)
    };
    let figures = |it: &ClusterArchiveStatus| {
        let bytes = (it.behind_bytes, it.stored_bytes);
        (
            it.summary.clone(),
            it.behind_seconds,
            bytes,
            it.checked_at.clone(),
        )
    };
    let is_recent = is_within(before.updated_at.as_ref(), FIGURES_MILLIS, now);
    state(before) == state(fresh) && (is_recent || figures(before) == figures(fresh))
}

pub(super) fn condition(
    facts: &Facts<'_>,
    status: &ClusterArchiveStatus,
    conditions: &mut Conditions<'_>,
) {
    let (truth, reason, message) = judge(facts, status);
    conditions.set(T::Archived, truth, reason, &message);
}

fn judge(facts: &Facts<'_>, status: &ClusterArchiveStatus) -> (Truth, R, String) {
    let (seen, desired) = (&facts.observed.archive, facts.desired);
    if let Some(why) = &seen.upload_files {
        return (Truth::False, R::SecretUnavailable, why.clone());
    }
    if desired.hibernated {
        let message = "operation.hibernated is true".to_owned();
        return (Truth::Unknown, R::Stopped, message);
    }
    if desired.groups.keys().all(|index| desired.restores(*index)) {
        let message = "archiving begins when the restore is complete".to_owned();
        return (Truth::Unknown, R::Restoring, message);
    }
    if super::migration::serves_nobody(facts) {
        let message = "a group begins to archive after its cut-over".to_owned();
        return (Truth::Unknown, R::Migrating, message);
    }
    let troubles = seen.uploads.troubles();
    if let Some((_, worst)) = troubles.first() {
        let (truth, reason) = match worst {
            ArchiveTrouble::Failing(problem) | ArchiveTrouble::Unreadable(problem) => {
                (Truth::False, reason_of(T::Archived, problem))
            }
            ArchiveTrouble::Gaps(_) => (Truth::False, R::Gap),
            ArchiveTrouble::Behind(_) => (Truth::False, R::Behind),
            ArchiveTrouble::Silent(_) => (Truth::Unknown, R::NoResponse),
            ArchiveTrouble::NotArchiving => (Truth::False, R::NotArchiving),
            ArchiveTrouble::NoWindow => (Truth::False, R::FirstUpload),
        };
        let texts = troubles.iter().map(|(name, it)| (*name, describe(*it)));
        return (truth, reason, by_group(texts));
    }
    let (reason, message) = match seen.uploads.seal() {
        _ if status.sealed => (
            R::Sealed,
            "every group has archived its end, and accepts no writes until an Unseal operation",
        ),
        SealState::Open => (R::UpToDate, "every group uploads its log in time"),
        SealState::Sealing | SealState::Sealed => (
            R::Sealing,
            "some groups have stopped their writes: a Seal operation completes that, and an Unseal takes it back",
        ),
    };
    (Truth::True, reason, message.to_owned())
}

fn describe(trouble: ArchiveTrouble<'_>) -> String {
    match trouble {
        ArchiveTrouble::Failing(problem) | ArchiveTrouble::Unreadable(problem) => problem.message.clone(),
        ArchiveTrouble::Gaps(_) => {
            "a part of the log was deleted before it was archived; see status.archive.gaps".to_owned()
        }
        ArchiveTrouble::Behind(_) => {
            "uploads do not keep up; see status.archive.behindSeconds and the broker key archiveMaxBytesPerSecond"
                .to_owned()
        }
        ArchiveTrouble::Silent(why) => format!("no report: {why}"),
        ArchiveTrouble::NotArchiving => "the master has not begun to upload".to_owned(),
        ArchiveTrouble::NoWindow => "the first upload is not complete".to_owned(),
    }
}

/// Each text once, after the groups that it is about: they usually share their troubles.
pub(crate) fn by_group<'a>(texts: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let mut all: Vec<(Vec<&str>, String)> = Vec::new();
    for (name, text) in texts {
        match all.iter_mut().find(|(_, known)| *known == text) {
            Some((names, _)) => names.push(name),
            None => all.push((vec![name], text)),
        }
    }
    let line = |(names, text): (Vec<&str>, String)| {
        format!("{}: {text}", shortened(&names.join(", "), 200))
    };
    all.into_iter().map(line).collect::<Vec<_>>().join("; ")
}

/// A broker may be newer than this operator, and know more reasons.
pub(super) fn reason_of(kind: T, problem: &ArchiveProblem) -> R {
    let known = R::from_word(&problem.reason).filter(|it| kind.reasons().contains(it));
    known.unwrap_or(R::Failing)
}

/// The newest gaps of these groups.
pub(super) fn gaps<'a>(
    groups: impl Iterator<Item = (&'a str, &'a [ArchiveGap])>,
) -> Vec<GapStatus> {
    let mut all = Vec::new();
    for (group, gaps) in groups {
        all.extend(gaps.iter().map(|gap| GapStatus {
            group: group.to_owned(),
            from: at(gap.stored.from),
            to: up(gap.stored.to),
            reason: shortened(&gap.reason, 256),
        }));
    }
    all.sort_by_key(|gap| std::cmp::Reverse(gap.to.0));
    all.truncate(LISTED_MAX);
    all
}

pub(super) fn is_within(since: Option<&Time>, millis: i64, now: Timestamp) -> bool {
    since.is_some_and(|since| now.since(timestamp(since)) < millis)
}

pub(super) fn at(millis: i64) -> Time {
    time(Timestamp::from_millis(millis))
}

fn up(millis: i64) -> Time {
    at(millis.saturating_add(999))
}

pub(super) fn whole(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
