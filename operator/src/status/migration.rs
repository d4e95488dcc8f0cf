//! `status.migration` and the condition `Migrated`.
//!
//! **Invariant:** figures that move with traffic cause a status write every 15 seconds at most. That a group has taken
//! over is never forgotten, and the record outlasts `migrateFrom`.

use super::archive::{LISTED_MAX, at, by_group, is_within, whole};
use super::conditions::{Conditions, Truth};
use super::{Facts, count, health};
use crate::model::units::{rounded, rounded_bytes, shortened, time};
use crate::model::{GroupMigrationSeen, GroupSeen};
use rmq_admin::{OldConsumers, Report};
use rmq_operator_api::{
    ClusterMigrationStatus, ConditionReason as R, ConditionType as T, GroupMigrationPhase as Phase,
    GroupMigrationStatus, MigrationConsumers,
};
use rmq_protocol::body::{ArchiveProblem, MigrationPhase};

const FIGURES_MILLIS: i64 = 15_000;
const CONSUMERS_MAX: usize = 50;
const NOTES_MAX: usize = 10;
const TEXT_MAX: usize = 512;

/// Why a follower accepts no sends.
pub(super) const FOLLOWS: &str =
    "it copies its Java master, and serves nobody until a CutOver operation";

/// The groups of the manifest that migrate.
fn groups<'a>(facts: &Facts<'a>) -> impl Iterator<Item = (&'a GroupSeen, &'a GroupMigrationSeen)> {
    health::wanted(facts).filter_map(|(_, group)| Some((group?, group?.migration.as_ref()?)))
}

/// The message about the groups that have not cut over, if there are any.
pub(super) fn followers(facts: &Facts<'_>) -> Option<String> {
    let following = groups(facts).filter(|(group, _)| group.follows());
    let text =
        by_group(following.map(|(group, _)| (group.broker_name.as_str(), FOLLOWS.to_owned())));
    Some(text).filter(|text| !text.is_empty())
}

/// Whether no group is meant to serve yet: a group that does not migrate is opened after those that do.
pub(super) fn serves_nobody(facts: &Facts<'_>) -> bool {
    let mut all = facts.observed.groups.values();
    followers(facts).is_some()
        && all.all(|it| it.follows() || (it.migration.is_none() && !it.opened))
}

pub(super) fn status(facts: &Facts<'_>) -> Option<Box<ClusterMigrationStatus>> {
    let before = facts.previous.and_then(|it| it.migration.as_deref());
    let entries: Vec<_> = groups(facts)
        .map(|(group, seen)| {
            let name = &group.broker_name;
            entry(name, seen, before.and_then(|it| it.group(name)))
        })
        .collect();
    if entries.is_empty() {
        let mut kept = before?.clone();
        kept.consumers = None;
        kept.groups.retain(|it| it.promoted_at.is_some());
        return (!kept.groups.is_empty()).then(|| Box::new(kept));
    }
    let asked = facts.observed.migration.consumers.as_ref();
    let mut fresh = ClusterMigrationStatus {
        groups: entries,
        consumers: (asked.map(|it| consumers(facts, it))).or_else(|| before?.consumers.clone()),
        credentials_secret: facts.desired.migration_secret.clone(),
        updated_at: Some(time(facts.now)),
    };
    if let Some(before) = before {
        let is_recent = is_within(before.updated_at.as_ref(), FIGURES_MILLIS, facts.now);
        let is_alike = before
            .groups
            .iter()
            .map(state)
            .eq(fresh.groups.iter().map(state));
        if (is_recent && is_alike) || before.groups == fresh.groups {
            fresh.groups.clone_from(&before.groups);
            fresh.updated_at.clone_from(&before.updated_at);
        }
    }
    Some(Box::new(fresh))
}

/// What is written at once when it changes.
fn state(it: &GroupMigrationStatus) -> (&str, Phase, [bool; 3]) {
    let marks = [
        it.problem.is_some(),
        it.stray_bytes.is_some(),
        it.promoted_at.is_some(),
    ];
    (it.name.as_str(), it.phase, marks)
}

fn entry(
    name: &str,
    seen: &GroupMigrationSeen,
    before: Option<&GroupMigrationStatus>,
) -> GroupMigrationStatus {
    let text = |text: &str| (!text.is_empty()).then(|| shortened(text, TEXT_MAX));
    let known = GroupMigrationStatus {
        name: name.to_owned(),
        phase: Phase::Unknown,
        source: before.and_then(|it| it.source.clone()),
        behind_bytes: None,
        detail: None,
        problem: None,
        promoted_at: before.and_then(|it| it.promoted_at.clone()),
        stray_bytes: before.and_then(|it| it.stray_bytes),
        stray_messages: before
            .map(|it| it.stray_messages.clone())
            .unwrap_or_default(),
        notes: Vec::new(),
    };
    match &seen.report {
        Report::Silent(why) => GroupMigrationStatus {
            problem: text(why),
            ..known
        },
        Report::Absent => GroupMigrationStatus {
            phase: Phase::NotMigrating,
            problem: text("its brokers ignore migrateFrom: choose a version that can migrate"),
            ..known
        },
        Report::Given(status) => {
            let behind = whole(status.behind_bytes);
            let behind = if rounded_bytes(behind) == 0 {
                0
            } else {
                rounded(behind)
            };
            GroupMigrationStatus {
                phase: phase(status.phase),
                source: text(&status.source),
                behind_bytes: (status.phase < MigrationPhase::Promoting).then_some(behind),
                detail: text(&status.detail),
                problem: status.problem.as_ref().map(migration_problem),
                promoted_at: status.promoted_at.map(at).or(known.promoted_at),
                stray_bytes: Some(whole(status.stray_bytes)).filter(|bytes| *bytes > 0),
                stray_messages: first(&status.stray_messages, LISTED_MAX),
                notes: first(&status.notes, NOTES_MAX),
                ..known
            }
        }
    }
}

const fn phase(phase: MigrationPhase) -> Phase {
    match phase {
        MigrationPhase::None => Phase::NotMigrating,
        MigrationPhase::Copying => Phase::Copying,
        MigrationPhase::Following => Phase::Following,
        MigrationPhase::Aborting => Phase::Aborting,
        MigrationPhase::Draining => Phase::Draining,
        MigrationPhase::Fencing => Phase::Fencing,
        MigrationPhase::Promoting => Phase::Promoting,
        MigrationPhase::Merging => Phase::Merging,
        MigrationPhase::Completed => Phase::Completed,
    }
}

/// A broker's problem, with a remedy that the user of a manifest can follow.
#[must_use]
pub fn migration_problem(problem: &ArchiveProblem) -> String {
    let text = match problem.reason.as_str() {
        "ControllerMode" => {
            "the Java master runs in controller mode, and the groups of a manifest cannot join its controllers: \
             restart the Java group as a static master and slaves, or add `rocketmq broker` members to it and run \
             `rocketmq migrate cutover --controllers`"
        }
        _ => problem.message.as_str(),
    };
    format!(
        "{}: {}",
        shortened(&problem.reason, 64),
        shortened(text, TEXT_MAX)
    )
}

fn first<'a>(texts: impl IntoIterator<Item = &'a String>, most: usize) -> Vec<String> {
    let texts = texts.into_iter().take(most);
    texts.map(|text| shortened(text, TEXT_MAX)).collect()
}

fn consumers(facts: &Facts<'_>, found: &OldConsumers) -> MigrationConsumers {
    let on_old = found.on_old.iter().take(CONSUMERS_MAX);
    MigrationConsumers {
        on_old_count: count(found.on_old.len()),
        on_old: on_old
            .map(|it| shortened(&format!("{} {}", it.group, it.client_id), TEXT_MAX))
            .collect(),
        other_addresses: first(&found.other_addresses, LISTED_MAX),
        unknown_count: count(found.unknown.len()),
        unknown: first(&found.unknown, LISTED_MAX),
        checked_at: Some(time(facts.now)),
    }
}

pub(super) fn conditions(
    facts: &Facts<'_>,
    status: &ClusterMigrationStatus,
    all: &mut Conditions<'_>,
) {
    if groups(facts).next().is_none() {
        return;
    }
    let (truth, reason, message) = judge(facts, status);
    all.set(T::Migrated, truth, reason, &message);
    if reason == R::StrayMessages && !all.is_true(T::Degraded) {
        all.set(T::Degraded, Truth::True, reason, &message);
    }
    if !facts.desired.hibernated && serves_nobody(facts) {
        all.set(
            T::Available,
            Truth::False,
            R::Migrating,
            "no group has cut over yet",
        );
    }
}

fn judge(facts: &Facts<'_>, status: &ClusterMigrationStatus) -> (Truth, R, String) {
    if facts.desired.hibernated {
        return (
            Truth::Unknown,
            R::Stopped,
            "operation.hibernated is true".to_owned(),
        );
    }
    let mut troubles: Vec<_> = (status.groups.iter())
        .filter_map(|it| Some((it.name.as_str(), trouble(it)?)))
        .collect();
    let worst = troubles
        .iter()
        .map(|(_, (rank, reason, _))| (*rank, *reason))
        .min();
    let Some((_, reason)) = worst else {
        let message = "every group has taken over; remove spec.migrateFrom once no client uses the old NameServers";
        return (Truth::True, R::Completed, message.to_owned());
    };
    if let Some(why) = &facts.observed.migration.secret_lack
        && reason != R::StrayMessages
    {
        return (Truth::False, R::SecretUnavailable, why.clone());
    }
    let truth = if reason == R::NoResponse {
        Truth::Unknown
    } else {
        Truth::False
    };
    troubles.sort_by_key(|(_, (rank, ..))| *rank);
    (
        truth,
        reason,
        by_group(troubles.into_iter().map(|(name, (.., text))| (name, text))),
    )
}

/// What keeps a group from being done; the lowest rank is the most urgent.
fn trouble(group: &GroupMigrationStatus) -> Option<(u8, R, String)> {
    Some(match (group.phase, &group.problem) {
        _ if group.stray_bytes.is_some() => {
            let text =
                "the old master has stored messages since the cut-over; see status.migration";
            (0, R::StrayMessages, text.to_owned())
        }
        (Phase::Unknown, why) => (2, R::NoResponse, why.clone().unwrap_or_default()),
        (_, Some(problem)) => (1, R::Failing, problem.clone()),
        (Phase::Completed, None) => return None,
        (Phase::Copying, None) => (4, R::Copying, "copying the old master's log".to_owned()),
        (Phase::Following, None) => (5, R::Following, "ready for a CutOver operation".to_owned()),
        (phase, None) => (
            3,
            R::CuttingOver,
            format!("the cut-over is in phase {phase}"),
        ),
    })
}
