//! What the kinds that live on brokers have in common: the cluster they name, its brokers, their
//! condition, their finalizer.
//!
//! **Invariant:** an object is applied to the brokers of groups that are there now; each look goes
//! over all of them again, so that a group that comes later gets it too. Nothing is deleted on a
//! broker without `deletionPolicy: Delete`, and nothing is written to one while its cluster is paused.

use super::retention::Applied;
use crate::build::migrate;
use crate::run::cluster::addresses::broker_address;
use crate::run::cluster::objects::Parts;
use crate::run::runtime::context::Context;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt};
use rmq_admin::{Answers, AskError};
use rmq_operator_api::keys::ANNOTATION_SKIP_CLEANUP;
use rmq_operator_api::{
    ConditionReason, ConditionType, DrainPhase, GroupMigrationStatus, ManagedSetting,
    RocketMQCluster,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// Between two looks at an object that is as it should be.
pub(crate) const AT_REST: Duration = Duration::from_mins(1);
/// Between two looks at one that is not.
pub(crate) const BUSY: Duration = Duration::from_secs(5);
/// Most groups that are named as missing, so that the advice after them is not cut off.
const NAMED_MAX: usize = 10;

/// The broker of one group.
pub(crate) struct Master {
    /// Name of the group in routes.
    pub(crate) broker: String,
    /// Where it listens; the error is why it cannot be asked.
    pub(crate) address: Result<String, String>,
}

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

/// The master of every group of a cluster, as its status names it: any member may be it.
pub(crate) fn masters(context: &Context, cluster: &RocketMQCluster) -> Vec<Master> {
    let parts = Parts { context, cluster };
    let all = 0..cluster.spec.brokers.groups;
    all.map(|index| master(parts, index)).collect()
}

/// The masters of the groups that are being removed and not drained yet.
pub(crate) fn masters_that_go(context: &Context, cluster: &RocketMQCluster) -> Vec<Master> {
    let parts = Parts { context, cluster };
    let going = undrained(parts).split_off(&cluster.spec.brokers.groups);
    going.into_iter().map(|at| master(parts, at)).collect()
}

fn master(parts: Parts<'_>, index: i32) -> Master {
    Master {
        broker: parts.build().names().broker_name(index),
        address: master_address(parts, index).and_then(|address| {
            let entry = migrate::entry(parts.cluster, index);
            if entry.is_some_and(GroupMigrationStatus::follows) {
                return Err("it takes no changes before its cut-over".to_owned());
            }
            Ok(address)
        }),
    }
}

/// Groups that have a `BrokerGroup` and may have messages.
pub(crate) fn undrained(parts: Parts<'_>) -> BTreeSet<i32> {
    let (stores, name) = (&parts.context.stores, parts.cluster.name_any());
    let groups = stores.groups.of_cluster(parts.namespace(), &name);
    let undrained = groups.iter().filter_map(|group| {
        let group = group.0.as_ref().ok()?;
        let drain = group.status.as_ref().and_then(|s| s.drain.as_ref());
        let drained = drain.is_some_and(|drain| drain.phase >= DrainPhase::Drained);
        (!drained).then_some(group.spec.index)
    });
    undrained.collect()
}

/// Where the master that a group's status names listens.
pub(crate) fn master_address(parts: Parts<'_>, index: i32) -> Result<String, String> {
    let status = parts.group(index).and_then(|group| group.status);
    let master = status.and_then(|status| status.current_master);
    let pod = master.ok_or("it has no master")?.pod;
    broker_address(&*parts.pod(&pod)?).map_err(|reason| format!("pod {pod}: {reason}"))
}

/// What came of one object on every broker.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Groups that have it as it is written.
    pub(crate) applied: Vec<String>,
    /// Why others have not.
    pub(crate) failed: Vec<String>,
    /// Groups that have it otherwise, and it is to be left so.
    pub(crate) differs: Vec<String>,
    /// What groups wait to have confirmed.
    pub(crate) held: Vec<String>,
    /// A broker refused it.
    pub(crate) refused: bool,
    /// What is still to come on groups that it, or a part of it, shall leave.
    pub(crate) pending: Vec<String>,
}

/// Sends a request about users to the master of every group that clients may still use, or will after its cut-over.
pub(crate) async fn on_every_master<F>(parts: Parts<'_>, request: impl Fn(String) -> F) -> Outcome
where
    F: Future<Output = Result<(), AskError>>,
{
    let mut all = undrained(parts);
    all.extend(0..parts.cluster.spec.brokers.groups);
    let mut outcome = Outcome::default();
    for index in all {
        let broker = parts.build().names().broker_name(index);
        match master_address(parts, index) {
            Ok(address) => outcome.record(broker, Box::pin(request(address)).await.map(|()| true)),
            Err(why) => outcome.failed.push(format!("{broker}: {why}")),
        }
    }
    outcome
}

/// The groups that were asked.
pub(crate) fn names(asked: &Answers<()>) -> Vec<String> {
    asked
        .iter()
        .map(|answer| answer.target.label().to_owned())
        .collect()
}

impl Outcome {
    /// Notes whether a broker has the object as it is written.
    pub(crate) fn record(&mut self, broker: String, applied: Result<impl Into<Applied>, AskError>) {
        match applied.map(Into::into) {
            Ok(Applied::Yes) => self.applied.push(broker),
            Ok(Applied::Differs) => self.differs.push(broker),
            Ok(Applied::Held(why)) => self.held.push(format!("{broker}: {why}")),
            Err(error) => {
                self.refused |= error.code().is_some();
                self.failed.push(format!("{broker}: {error}"));
            }
        }
    }

    /// The groups, if it succeeded on all of them.
    pub(crate) fn into_complete(self) -> Result<Vec<String>, String> {
        if self.failed.is_empty() {
            Ok(self.applied)
        } else {
            Err(self.failed.join("; "))
        }
    }

    fn outstanding(&self) -> usize {
        self.failed.len() + self.differs.len() + self.held.len()
    }

    /// The optional settings that brokers may have from an object: those that are `set` in its spec, and those
    /// recorded `before` until every group has dropped them. A retention that no group took is not the operator's.
    pub(crate) fn managed(
        &self,
        before: &[ManagedSetting],
        set: &[(ManagedSetting, bool)],
    ) -> Vec<ManagedSetting> {
        let reached_any = !self.applied.is_empty();
        let is_done = reached_any && self.outstanding() == 0;
        let managed = set.iter().filter(|(setting, is_set)| {
            let is_taken = *is_set && (reached_any || *setting == ManagedSetting::Quota);
            is_taken || (before.contains(setting) && !is_done)
        });
        managed.map(|(setting, _)| *setting).collect()
    }

    pub(crate) fn summary(&self) -> String {
        let all = self.applied.len() + self.outstanding();
        format!("{}/{all}", self.applied.len())
    }

    /// Status, reason and text of the condition `Ready`.
    pub(crate) fn verdict(&self) -> (bool, ConditionReason, String) {
        if self.outstanding() == 0 && self.pending.is_empty() {
            let all = self.applied.len();
            let text = format!("applied to all {all} broker groups");
            return (true, ConditionReason::Applied, text);
        }
        let mut told = [&self.held[..], &self.failed[..]].concat();
        told.extend(
            self.differs
                .iter()
                .map(|broker| format!("{broker} has different settings (managed: AdoptOnly)")),
        );
        told.extend_from_slice(&self.pending);
        let reason = if self.refused {
            ConditionReason::RefusedByBroker
        } else if self.held.is_empty() {
            ConditionReason::PartlyApplied
        } else {
            ConditionReason::RetentionNotConfirmed
        };
        (false, reason, told.join("; "))
    }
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
}

/// Names the groups of a cluster that were not `asked` to delete something: NameServers forget a group that is
/// down. One that is being removed counts until it is drained, for it may still be asked to stay.
pub(crate) fn passed_over(
    context: &Context,
    cluster: &RocketMQCluster,
    asked: &[String],
) -> Option<String> {
    let mut indexes = undrained(Parts { context, cluster });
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

/// The condition `Ready`; its time changes only with its status.
pub(crate) fn ready(
    old: &[Condition],
    generation: Option<i64>,
    (status, reason, message): (bool, ConditionReason, String),
) -> Condition {
    let type_ = ConditionType::Ready.to_string();
    let status = if status { "True" } else { "False" }.to_owned();
    let before = old
        .iter()
        .find(|condition| condition.type_ == type_ && condition.status == status);
    Condition {
        last_transition_time: before.map_or_else(
            // Whole seconds, as the API server keeps them.
            || Time(Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default()),
            |condition| condition.last_transition_time.clone(),
        ),
        message: message.chars().take(1024).collect(),
        observed_generation: generation,
        reason: reason.to_string(),
        status,
        type_,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn a_group_that_lacks_the_object_is_named() {
        let mut outcome = Outcome {
            applied: vec!["broker-0".to_owned()],
            ..Outcome::default()
        };
        assert!(outcome.verdict().0);
        outcome.failed.push("broker-1: no answer".to_owned());
        let (status, reason, text) = outcome.verdict();
        assert_eq!((status, reason), (false, ConditionReason::PartlyApplied));
        assert!(text.contains("broker-1"), "{text}");
        assert_eq!(outcome.summary(), "1/2");
    }
}
