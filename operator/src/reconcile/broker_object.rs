//! What the kinds that live on brokers have in common: the cluster they name, their
//! condition, their finalizer.
//!
//! **Invariant:** an object is applied to the brokers of groups that are there now; each look goes
//! over all of them again, so that a group that comes later gets it too. Nothing is deleted on a
//! broker without `deletionPolicy: Delete`, and nothing is written to one while its cluster is paused or too old.

use crate::live::masters::undrained;
use crate::live::objects::ClusterHandle;
use crate::live::versions;
use crate::model::{Change, Consent};
use crate::runtime::context::Context;
use crate::status::Truth;
use crate::teams::AdmissionError;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt as _};
use rmq_admin::Answers;
use rmq_operator_api::keys::ANNOTATION_SKIP_CLEANUP;
use rmq_operator_api::{ConditionReason, ConditionType, PendingConfirmation, RocketMQCluster};
use std::time::Duration;

/// Between two looks at an object that is as it should be.
pub(crate) const AT_REST: Duration = Duration::from_mins(1);
/// Between two looks at one that is not.
pub(crate) const BUSY: Duration = Duration::from_secs(5);
/// Most groups that are named as missing, so that the advice after them is not cut off.
const NAMED_MAX: usize = 10;

/// The cluster that an object names, in its own namespace.
pub(crate) fn cluster_of<K: Resource>(
    context: &Context,
    object: &K,
    name: &str,
) -> Option<RocketMQCluster> {
    let namespace = object.meta().namespace.as_deref().unwrap_or_default();
    context.stores.cluster(namespace, name)
}

/// What is said of an object while its cluster is paused. It is not ready then, so it is looked at every
/// [`BUSY`] and goes on that soon after the pause.
pub(crate) fn paused(cluster: &RocketMQCluster) -> Option<(ConditionReason, String)> {
    cluster.is_paused().then(|| {
        let text = format!(
            "RocketMQCluster {} is paused: nothing is changed or deleted on its brokers until it is resumed",
            cluster.name_any()
        );
        (ConditionReason::ClusterPaused, text)
    })
}

/// What is said of an object while its cluster has servers that are too old. They might misread today's requests.
pub(crate) fn too_old(handle: ClusterHandle<'_>) -> Option<(ConditionReason, String)> {
    let server = versions::old_server(handle)?;
    let text = format!("RocketMQCluster {}: {server}", handle.cluster.name_any());
    Some((ConditionReason::VersionTooOld, text))
}

/// The groups that were asked.
pub(crate) fn names(asked: &Answers<()>) -> Vec<String> {
    asked
        .iter()
        .map(|answer| answer.target.label().to_owned())
        .collect()
}

/// Whether what an object with these conditions means is its own to delete: it was not turned down for
/// another, which may have gone a moment ago, and none that stays means the same.
pub(crate) fn is_sole_owner<'a, K: Resource>(
    mut told: impl Iterator<Item = &'a Condition>,
    namesakes: &[K],
) -> bool {
    let conflict = ConditionReason::NameConflict.to_string();
    let goes = |other: &K| other.meta().deletion_timestamp.is_some();
    !told.any(|condition| condition.reason == conflict) && namesakes.iter().all(goes)
}

/// Whether the user gives up what brokers have of an object that is being deleted.
pub(crate) fn skips_cleanup<K: Resource>(object: &K) -> bool {
    let annotations = object.meta().annotations.as_ref();
    let word = annotations.and_then(|all| all.get(ANNOTATION_SKIP_CLEANUP));
    word.is_some_and(|word| word == "true")
        || Consent::new(object.meta(), None).approves(&Change::SkipCleanup)
}

/// The confirmation that ends the wait of an object which is [`not_deleted`]. A deletion happens once, so it needs no round.
pub(crate) fn cleanup_request<K: Resource>(
    object: &K,
    reason: ConditionReason,
) -> Option<PendingConfirmation> {
    let waits =
        object.meta().deletion_timestamp.is_some() && reason == ConditionReason::Unreachable;
    let loss =
        "it stays in effect on the brokers that have not deleted it, and no object manages it";
    waits.then(|| Consent::new(object.meta(), None).request(&Change::SkipCleanup, loss))
}

/// Names the groups of a cluster that were not `asked` to delete something: NameServers forget a group that is
/// down. One that is being removed counts until it is drained, for it may still be asked to stay.
pub(crate) fn passed_over(
    context: &Context,
    cluster: &RocketMQCluster,
    asked: &[String],
) -> Option<String> {
    let mut indexes = undrained(ClusterHandle { context, cluster });
    indexes.extend(0..cluster.spec.brokers.groups);
    let missing: Vec<String> = indexes
        .into_iter()
        .map(|index| cluster.spec.brokers.broker_name(index))
        .filter(|name| !asked.contains(name))
        .take(NAMED_MAX)
        .collect();
    (!missing.is_empty()).then(|| {
        format!(
            "the NameServer has no registration for {}",
            missing.join(", ")
        )
    })
}

/// What is said of an object that waits for brokers to delete what it means.
pub(crate) fn not_deleted(why: &str) -> (ConditionReason, String) {
    let text = format!(
        "it has not been deleted on every broker: {why}; the operator keeps retrying unless \
             the annotation {ANNOTATION_SKIP_CLEANUP} is true"
    );
    (ConditionReason::Unreachable, text)
}

/// The condition `Ready`.
pub(crate) fn ready(
    old: &[Condition],
    generation: Option<i64>,
    (status, reason, message): (bool, ConditionReason, String),
) -> Condition {
    let message = message.chars().take(1024).collect();
    let kind = ConditionType::Ready.as_str();
    condition(
        old,
        generation,
        kind,
        Truth::of(status),
        reason.as_str(),
        message,
    )
}

/// A condition whose time changes only with its status.
pub(crate) fn condition(
    old: &[Condition],
    generation: Option<i64>,
    kind: &str,
    truth: Truth,
    reason: &str,
    message: String,
) -> Condition {
    let type_ = kind.to_owned();
    let status = truth.as_str().to_owned();
    let before = old
        .iter()
        .find(|condition| condition.type_ == type_ && condition.status == status);
    Condition {
        last_transition_time: before.map_or_else(
            // Whole seconds, as the API server keeps them.
            || Time(Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default()),
            |condition| condition.last_transition_time.clone(),
        ),
        message,
        observed_generation: generation,
        reason: reason.to_owned(),
        status,
        type_,
    }
}

/// `Ready`, and also `Stalled` if its reason says that somebody has to act.
pub(crate) fn conditions(ready: Condition) -> Vec<Condition> {
    let reason = ConditionReason::from_word(&ready.reason);
    let stalls = |reason: &ConditionReason| ConditionType::Stalled.reasons().contains(reason);
    // A grant that is applied together with the object comes into force a moment later.
    let awaits_grant = ready.message == AdmissionError::GrantNotAccepted.to_string();
    with_stalled(
        ready,
        reason.filter(|reason| stalls(reason) && !awaits_grant),
    )
}

/// Without `Stalled`, Helm and Flux take an object that is not ready for one that is still being applied.
pub(crate) fn with_stalled(ready: Condition, reason: Option<ConditionReason>) -> Vec<Condition> {
    let stalled = reason.map(|reason| Condition {
        type_: ConditionType::Stalled.to_string(),
        status: "True".to_owned(),
        reason: reason.to_string(),
        ..ready.clone()
    });
    std::iter::once(ready).chain(stalled).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_that_cannot_pass_by_itself_stalls_an_object() {
        let stalls = |(reason, text): (ConditionReason, String)| {
            let all = conditions(ready(&[], Some(1), (false, reason, text)));
            all.iter().any(|condition| condition.type_ == "Stalled")
        };
        assert!(stalls(AdmissionError::ClusterRights.into()));
        assert!(!stalls(AdmissionError::GrantNotAccepted.into()));
        assert!(!stalls((ConditionReason::RefusedByBroker, String::new())));
    }

    #[test]
    fn the_time_of_a_condition_changes_only_with_its_status() {
        let say = |old: &[Condition], status: bool, text: &str| {
            let reason = if status {
                ConditionReason::Applied
            } else {
                ConditionReason::PartlyApplied
            };
            ready(old, Some(1), (status, reason, text.to_owned()))
        };
        let mut first = say(&[], true, "a");
        first.last_transition_time = Time(Timestamp::UNIX_EPOCH);
        let same = say(std::slice::from_ref(&first), true, "b");
        assert_eq!(same.last_transition_time, first.last_transition_time);
        let other = say(std::slice::from_ref(&first), false, "c");
        assert_ne!(other.last_transition_time, first.last_transition_time);
    }
}
