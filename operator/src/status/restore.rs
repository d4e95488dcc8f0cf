//! `status.restore`, the condition `Restored`, and what a restore means for the other conditions.
//!
//! **Invariant:** a group that is complete stays so, and so does the whole restore. A group that has another
//! incarnation than the first never becomes complete, so it is never opened.

use super::Facts;
use super::archive::{LISTED_MAX, at, by_group, gaps, is_within, reason_of, whole};
use super::conditions::{Conditions, Truth};
use crate::model::GroupSeen;
use crate::model::units::{rounded, shortened, time};
use rmq_admin::RestoreTrouble;
use rmq_admin::text::duration;
use rmq_operator_api::{
    ClusterRestorePhase as Phase, ClusterRestoreStatus, ConditionReason as R, ConditionType as T,
    GroupRestoreStatus,
};
use rmq_protocol::body::{RestorePhase, RestoreStatus};

const PROGRESS_MILLIS: i64 = 15_000;
const STANDBY_MILLIS: i64 = 60_000;

/// The broker keys that a broker's remedies name, with the fields that set them.
const FIELDS: [(&str, &str); 4] = [
    ("restoreAcceptGaps", "restoreFrom.acceptGaps"),
    ("restoreIncarnation", "restoreFrom.incarnation"),
    ("restoreTime", "restoreFrom.time"),
    ("restoreUrl", "restoreFrom.url"),
];

pub(super) fn status(facts: &Facts<'_>) -> Option<Box<ClusterRestoreStatus>> {
    let before = facts.desired.restore.as_deref()?;
    let mut fresh = before.clone();
    if before.is_completed() {
        return Some(Box::new(fresh));
    }
    note_state(facts, &mut fresh);
    let pace = if fresh.phase == Some(Phase::Standby) {
        STANDBY_MILLIS
    } else {
        PROGRESS_MILLIS
    };
    if fresh != *before || !is_within(before.updated_at.as_ref(), pace, facts.now) {
        note_figures(facts, &mut fresh);
    }
    if fresh != *before {
        fresh.updated_at = Some(time(facts.now));
    }
    Some(Box::new(fresh))
}

fn note_state(facts: &Facts<'_>, status: &mut ClusterRestoreStatus) {
    let seen = &facts.observed.archive;
    let view = &seen.restore;
    let mut chosen = view.statuses().map(|it| &it.incarnation);
    if status.incarnation.is_none() {
        status.incarnation = chosen.find(|it| !it.is_empty()).cloned();
    }
    let outdated = restored_earlier(status);
    for group in &mut status.groups {
        if group.completed_at.is_none() {
            note_group(facts, status.incarnation.as_deref(), group);
        }
    }
    let is_over = status.groups.iter().all(|it| it.completed_at.is_some());
    status.phase = Some(match status.promotion {
        _ if is_over => Phase::Completed,
        Some(_) => Phase::Promoting,
        None if status.standby => Phase::Standby,
        None => Phase::Restoring,
    });
    status.sealed = view.groups.iter().all(|group| {
        // A pod that has restarted since its restore no longer says it.
        group.status().map_or(status.sealed, |it| it.is_sealed)
    }) && status.standby;
    // A broker that resumes after a restart does not list them again.
    let mut missing = seen.missing_groups.clone();
    missing.extend(status.missing_groups.iter().cloned());
    missing.retain(|name| status.group(name).is_none());
    status.missing_groups = missing.into_iter().take(128).collect();
    let reported = view.groups.iter();
    let reported = reported.filter_map(|it| Some((it.name.as_str(), it.status()?.gaps.as_slice())));
    let is_reported = |name: &str| reported.clone().any(|(group, _)| group == name);
    status.gaps.retain(|gap| !is_reported(&gap.group));
    status.gaps.extend(gaps(reported));
    status.gaps.sort_by(|a, b| a.group.cmp(&b.group));
    status.gaps.truncate(LISTED_MAX);
    for note in view.notes().into_iter().chain(outdated.as_deref()) {
        let note = shortened(note, 1024);
        if !status.notes.contains(&note) && status.notes.len() < LISTED_MAX {
            status.notes.push(note);
        }
    }
}

/// A correction for one group, such as another time, does not reach the groups that are complete.
fn restored_earlier(status: &ClusterRestoreStatus) -> Option<String> {
    let newest = status.groups.iter().find(|it| it.completed_at.is_none())?;
    let earlier = status
        .groups
        .iter()
        .filter(|it| it.revision != newest.revision);
    let names: Vec<_> = earlier.map(|group| group.name.as_str()).collect();
    (!names.is_empty() && !status.standby).then(|| {
        format!(
            "a change of restoreFrom came after the restore of {}, and does not apply there",
            names.join(", ")
        )
    })
}

fn note_group(facts: &Facts<'_>, incarnation: Option<&str>, group: &mut GroupRestoreStatus) {
    let mut reports = facts.observed.archive.restore.groups.iter();
    let report = reports.find(|it| it.name == group.name);
    let report = report.and_then(|it| it.status());
    let mut groups = facts.observed.groups.values();
    let seen = groups.find(|seen| seen.broker_name == group.name);
    let has_ended = report.is_some_and(|it| it.phase == RestorePhase::Completed);
    // Another member can be master only with a copy of the restored log.
    let master = seen.and_then(GroupSeen::master);
    let is_formed = master.is_some_and(|ordinal| has_ended || ordinal > 0);
    group.step = report.map_or_else(|| "Unknown".to_owned(), |it| format!("{:?}", it.phase));
    if is_formed && !report.is_some_and(|it| strays(it, incarnation)) {
        "Completed".clone_into(&mut group.step);
        group.completed_at = Some(time(facts.now));
    }
}

fn strays(report: &RestoreStatus, incarnation: Option<&str>) -> bool {
    !report.incarnation.is_empty() && incarnation != Some(report.incarnation.as_str())
}

fn note_figures(facts: &Facts<'_>, status: &mut ClusterRestoreStatus) {
    let view = &facts.observed.archive.restore;
    let (is_over, follows) = (status.is_completed(), status.phase == Some(Phase::Standby));
    status.percent = view.percent().map(i32::from).filter(|_| !is_over);
    let left = view.seconds_left().filter(|_| !is_over);
    status.seconds_left = left.map(|seconds| rounded(whole(seconds)));
    let behind = view.behind_millis().filter(|_| follows);
    status.behind_seconds = behind.map(|millis| whole(millis / 1000));
    status.deadline = view.deadline().filter(|_| !is_over).map(at);
    for (field, millis) in [
        (&mut status.restored_to, view.restored_to()),
        (&mut status.source_written_at, view.source_written_at()),
    ] {
        if let Some(millis) = millis {
            *field = Some(at(millis));
        }
    }
}

/// Call it after the conditions that it replaces.
pub(super) fn conditions(
    facts: &Facts<'_>,
    status: &ClusterRestoreStatus,
    conditions: &mut Conditions<'_>,
) {
    if status.is_completed() {
        return conditions.set(T::Restored, Truth::True, R::Completed, &result(status));
    }
    if facts.desired.hibernated {
        let message = "operation.hibernated is true";
        return conditions.set(T::Restored, Truth::False, R::Stopped, message);
    }
    let follows = status.phase == Some(Phase::Standby);
    let usual = if follows { R::Standby } else { R::Restoring };
    let (reason, message) = obstacle(facts, status).unwrap_or_else(|| (usual, progress(status)));
    conditions.set(T::Restored, Truth::False, reason, &message);
    if facts.problems.is_empty() {
        conditions.set(T::Ready, Truth::False, usual, &message);
    }
    if !conditions.is_true(T::Available) {
        let message = "the groups accept sends once they are restored, or promoted in a standby";
        conditions.set(T::Available, Truth::False, usual, message);
    }
    if follows && facts.plan.is_idle() {
        let message = "the standby follows its source";
        conditions.set(T::Progressing, Truth::False, R::Idle, message);
    }
}

fn obstacle(facts: &Facts<'_>, status: &ClusterRestoreStatus) -> Option<(R, String)> {
    let seen = &facts.observed.archive;
    if let Some(why) = &seen.restore_files {
        return Some((R::SecretUnavailable, why.clone()));
    }
    let incarnation = status.incarnation.as_deref();
    let mut groups = seen.restore.groups.iter();
    let stray =
        groups.find_map(|it| Some((&it.name, it.status().filter(|it| strays(it, incarnation))?)));
    if let Some((name, report)) = stray {
        let message = format!(
            "{name} restores incarnation {}, but another group chose {}: delete the cluster and its \
             volumes, and create it again with restoreFrom.incarnation",
            report.incarnation,
            incarnation.unwrap_or_default()
        );
        return Some((R::IncarnationMismatch, message));
    }
    let troubles = seen.restore.troubles().into_iter();
    let troubles: Vec<_> = troubles
        .filter_map(|(name, trouble)| Some((name, describe(trouble)?)))
        .collect();
    if let Some(&(_, (reason, _))) = troubles.first() {
        let texts = troubles.into_iter().map(|(name, (_, text))| (name, text));
        return Some((reason, by_group(texts)));
    }
    (!status.missing_groups.is_empty()).then(|| {
        let names = status.missing_groups.join(", ");
        let message = format!(
            "the source's archive also has {names}: unless the source has removed them, raise \
             brokers.groups before the restore is complete"
        );
        (R::GroupsLeftOut, message)
    })
}

fn describe(trouble: RestoreTrouble<'_>) -> Option<(R, String)> {
    Some(match trouble {
        RestoreTrouble::Failing(problem) => {
            let with_field = |text: String, (key, field): &(&str, &str)| text.replace(key, field);
            let message = FIELDS.iter().fold(problem.message.clone(), with_field);
            (reason_of(T::Restored, problem), message)
        }
        RestoreTrouble::Silent(why) => (R::NoResponse, format!("no report: {why}")),
        RestoreTrouble::Behind(_) => (
            R::Behind,
            "the standby is behind; see behindSeconds and sourceWrittenAt in status.restore"
                .to_owned(),
        ),
        // Those that were not accepted are a problem.
        RestoreTrouble::Gaps(_) => return None,
    })
}

fn progress(status: &ClusterRestoreStatus) -> String {
    let time = |seconds: i64| duration(seconds.unsigned_abs().saturating_mul(1000));
    let follows = status.phase == Some(Phase::Standby);
    match (status.percent, status.seconds_left, status.behind_seconds) {
        _ if follows && status.sealed => {
            "the source is sealed, and the standby holds everything: it can be promoted".to_owned()
        }
        (Some(100), _, Some(behind)) => {
            format!("the standby is {} behind its source", time(behind))
        }
        (Some(100), ..) if !follows => {
            "the logs are copied; the groups rebuild their tables and start".to_owned()
        }
        (Some(percent), Some(left), _) => {
            format!(
                "{percent} % of the log is copied; about {} left",
                time(left)
            )
        }
        (Some(percent), None, _) => format!("{percent} % of the log is copied"),
        (None, ..) => "the groups read the archive's catalogue".to_owned(),
    }
}

fn result(status: &ClusterRestoreStatus) -> String {
    let moment = status.restored_to.as_ref();
    let mut parts = vec![match moment {
        Some(moment) => format!("the cluster was restored to {}", moment.0),
        None => "the cluster was restored".to_owned(),
    }];
    if !status.missing_groups.is_empty() {
        let names = status.missing_groups.join(", ");
        parts.push(format!("the source's {names} were left out"));
    }
    if !status.gaps.is_empty() {
        parts.push("status.restore.gaps lists what is missing".to_owned());
    }
    parts.extend(status.notes.iter().cloned());
    parts.join("; ")
}
