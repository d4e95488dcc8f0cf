//! `Operation`: something done once, with a trace of how it ended.
//!
//! **Invariant:** an operation is begun once, ends in `Succeeded` or `Failed`, and is never begun
//! again after its end; whether it is done is read off the cluster, so that a restart of the
//! operator in between changes nothing. What was asked for and not done in time is taken back before
//! the operation ends, except for seals, promotions and cut-overs.

mod cut_over;
mod drain;
mod finished;
mod mastership;
mod offsets;
mod promote;
mod rebalance;
mod replace;
mod restart;
mod seal;
mod target;

use super::broker_object;
use crate::build::labels::Component;
use crate::build::{Kind, Names};
use crate::live::objects::ClusterHandle;
use crate::live::workloads::{is_of, is_over};
use crate::runtime::context::{Context, ReconcileError};
use crate::runtime::control::{Again, Reconcile};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use rmq_operator_api::keys::{
    ANNOTATION_REPLACE, ANNOTATION_RESTART, ANNOTATION_RESTART_OPERATION,
};
use rmq_operator_api::{
    ConditionReason, Operation, OperationPhase, OperationStatus, OperationType, RocketMQCluster,
};
use serde_json::json;
use std::time::Duration;

/// Between two looks at an operation that goes on.
const BUSY: Duration = Duration::from_secs(3);
/// After something was written down that is now to be done.
const AT_ONCE: Duration = Duration::from_millis(100);

/// How an operation stands.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Standing {
    /// What is meant was found; it is written down before it is asked for.
    Chosen {
        pod: String,
        epoch: i64,
    },
    /// The disk that is replaced; it is written down before anybody is asked.
    Replacing {
        disk: String,
        text: String,
    },
    /// Done on these broker groups, or on all.
    Partly {
        applied: Vec<String>,
        done: bool,
        text: String,
    },
    Running(String),
    Succeeded(String),
    Failed(ConditionReason, String),
}

impl Reconcile for Operation {
    async fn reconcile(&self, context: &Context) -> Result<Again, ReconcileError> {
        let status = self.status.clone().unwrap_or_default();
        let now = Timestamp::now();
        if let Some(finished) = &status.finished_at {
            return finished::keep_or_expire(self, context, finished.0).await;
        }
        let started = status.started_at.as_ref().map_or(now, |time| time.0);
        let late = passed(now, started) > self.spec.timeout.get();
        let standing = if let Some(outcome) = finished::earlier_outcome(self) {
            outcome
        } else if late {
            withdraw(self, context).await?;
            let last = status.message.as_deref().unwrap_or("it never started");
            let text = format!("not finished within {}: {last}", self.spec.timeout);
            Standing::Failed(ConditionReason::NotReady, text)
        } else {
            match broker_object::cluster_of(context, self, &self.spec.cluster) {
                Some(cluster) => work(self, context, &cluster, started).await?,
                None => Standing::Failed(
                    ConditionReason::ClusterNotFound,
                    format!("RocketMQCluster {} does not exist", self.spec.cluster),
                ),
            }
        };
        let again = match standing {
            Standing::Chosen { .. } => Some(AT_ONCE),
            Standing::Running(_)
            | Standing::Replacing { .. }
            | Standing::Partly { done: false, .. } => Some(BUSY),
            Standing::Partly { done: true, .. } | Standing::Succeeded(_) | Standing::Failed(..) => {
                None
            }
        };
        let status = told(self, &status, standing, (started, now));
        context
            .write_status(self, self.status.as_ref(), &status)
            .await?;
        Ok(context.succeeded(self, again))
    }
}

fn passed(now: Timestamp, since: Timestamp) -> Duration {
    Duration::from_secs(u64::try_from(now.as_second() - since.as_second()).unwrap_or(0))
}

async fn work(
    operation: &Operation,
    context: &Context,
    cluster: &RocketMQCluster,
    started: Timestamp,
) -> Result<Standing, ReconcileError> {
    let spec = &operation.spec;
    if !operation.has_started() {
        if let Some((reason, why)) = broker_object::too_old(ClusterHandle { context, cluster }) {
            return Ok(Standing::Failed(reason, why));
        }
        let namespace = operation.namespace().unwrap_or_default();
        let mut pods = context.stores.pods.of_cluster(&namespace, &spec.cluster);
        let roles = [
            Component::Broker,
            Component::Controller,
            Component::NameServer,
        ];
        pods.retain(|pod| roles.iter().any(|role| is_of(pod, *role)));
        let existing = pods.iter().map(|pod| pod.name_any()).collect();
        if let Some(why) = target::impossible(spec, cluster, existing) {
            return Ok(Standing::Failed(ConditionReason::InvalidSpec, why));
        }
    }
    match spec.kind {
        OperationType::Restart if spec.group.is_none() && spec.pod.is_none() => {
            restart(operation, context, cluster).await
        }
        OperationType::Restart => restart::work(operation, context, started).await,
        OperationType::ReplaceReplica => replace::work(operation, context).await,
        OperationType::Switchover | OperationType::ForceElect => {
            let group = Names::of(cluster).group(spec.group.unwrap_or_default());
            mastership::work(operation, context, &group).await
        }
        OperationType::DrainGroup => {
            let group = Names::of(cluster).group(spec.group.unwrap_or_default());
            drain::work(operation, context, &group).await
        }
        OperationType::Rebalance => rebalance::work(operation, context, cluster).await,
        OperationType::ResetOffsets => Ok(offsets::work(operation, context, cluster).await),
        OperationType::Seal | OperationType::Unseal => {
            Ok(Box::pin(seal::work(operation, context, cluster)).await)
        }
        OperationType::CutOver | OperationType::AbortCutOver => {
            Ok(Box::pin(cut_over::work(operation, context, cluster)).await)
        }
        OperationType::Promote => {
            Box::pin(promote::work(operation, context, cluster, started)).await
        }
    }
}

/// Takes back what was asked for: nothing of it happens after the operation has ended.
async fn withdraw(operation: &Operation, context: &Context) -> Result<(), ReconcileError> {
    let spec = &operation.spec;
    let word = match spec.kind {
        OperationType::Restart if spec.group.is_none() && spec.pod.is_none() => return Ok(()),
        OperationType::DrainGroup => {
            let cluster = broker_object::cluster_of(context, operation, &spec.cluster);
            let Some(cluster) = cluster else {
                return Ok(());
            };
            let group = Names::of(&cluster).group(spec.group.unwrap_or_default());
            return drain::withdraw(operation, context, &group).await;
        }
        OperationType::ResetOffsets
        | OperationType::Seal
        | OperationType::Unseal
        | OperationType::CutOver
        | OperationType::AbortCutOver
        | OperationType::Promote => return Ok(()),
        OperationType::Restart => return restart::withdraw(operation, context).await,
        // A copy can take far longer than the default timeout.
        OperationType::ReplaceReplica if replace::is_copying(operation, context) => return Ok(()),
        OperationType::ReplaceReplica => ANNOTATION_REPLACE,
        OperationType::Switchover | OperationType::ForceElect | OperationType::Rebalance => {
            mastership::word(spec.kind)
        }
    };
    let namespace = operation.namespace().unwrap_or_default();
    let chosen = operation.status.as_ref().and_then(|s| s.pod.clone());
    let Some(pod) = chosen.or_else(|| spec.pod.clone()) else {
        return Ok(());
    };
    let asked = context.stores.pods.named(&namespace, &pod);
    if asked.is_some_and(|pod| pod.annotations().contains_key(word)) {
        annotate(context, &namespace, (Kind::Pod, &pod), (word, None)).await?;
    }
    Ok(())
}

/// Writes an annotation of an object, or takes it away.
async fn annotate(
    context: &Context,
    namespace: &str,
    (kind, name): (Kind, &str),
    (key, value): (&str, Option<&str>),
) -> Result<(), ReconcileError> {
    let patch = json!({"metadata": {"annotations": {key: value}}});
    context.writer.merge(namespace, kind, name, &patch).await?;
    context.metrics.wrote(&kind.to_string());
    Ok(())
}

/// Asks the cluster for a restart and waits until every pod is of that restart and ready.
async fn restart(
    operation: &Operation,
    context: &Context,
    cluster: &RocketMQCluster,
) -> Result<Standing, ReconcileError> {
    let uid = operation.uid().unwrap_or_default();
    let namespace = cluster.namespace().unwrap_or_default();
    let begun = operation
        .status
        .as_ref()
        .is_some_and(|status| status.phase == Some(OperationPhase::Running));
    if !begun {
        let patch = json!({"metadata": {"annotations": {ANNOTATION_RESTART_OPERATION: uid}}});
        context
            .writer
            .merge(
                &namespace,
                Kind::RocketMQCluster,
                &cluster.name_any(),
                &patch,
            )
            .await?;
        return Ok(Standing::Running("requested a rolling restart".to_owned()));
    }
    let Some(token) = cluster
        .restart_token()
        .filter(|token| token.ends_with(&uid))
    else {
        let text = "another restart was requested in the meantime".to_owned();
        return Ok(Standing::Failed(ConditionReason::NameConflict, text));
    };
    let name = cluster.name_any();
    let mut pods = context.stores.pods.of_cluster(&namespace, &name);
    pods.retain(|pod| {
        !is_over(pod) && !is_of(pod, Component::Console) && !is_of(pod, Component::Dashboard)
    });
    let done = pods.iter().filter(|pod| is_done(pod, &token)).count();
    // One that was deleted a moment ago is in no list.
    let made = restart::made(context, &namespace, &name, None) + gateways(context, cluster);
    let all = pods.len().max(made);
    let text = format!("{done}/{all} pods restarted and ready");
    Ok(if all > 0 && done == all {
        Standing::Succeeded(text)
    } else {
        Standing::Running(text)
    })
}

/// How many pods the cluster's Deployment makes.
fn gateways(context: &Context, cluster: &RocketMQCluster) -> usize {
    let namespace = cluster.namespace().unwrap_or_default();
    let name = Names::of(cluster).proxy();
    let found = context.stores.deployments.named(&namespace, &name);
    let replicas = found.and_then(|found| found.spec.as_ref()?.replicas);
    replicas.unwrap_or_default().max(0) as usize
}

fn is_done(pod: &Pod, token: &str) -> bool {
    pod.annotations()
        .get(ANNOTATION_RESTART)
        .map(String::as_str)
        == Some(token)
        && is_ready(pod)
}

/// Ready, and not about to go.
fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.as_ref().and_then(|s| s.conditions.as_ref());
    pod.metadata.deletion_timestamp.is_none()
        && conditions
            .is_some_and(|all| all.iter().any(|c| c.type_ == "Ready" && c.status == "True"))
}

fn told(
    operation: &Operation,
    old: &OperationStatus,
    standing: Standing,
    (started, now): (Timestamp, Timestamp),
) -> OperationStatus {
    let chosen = match &standing {
        Standing::Chosen { pod, epoch } => Some((pod.clone(), *epoch)),
        _ => old.pod.clone().zip(old.epoch),
    };
    let noted = match &standing {
        Standing::Replacing { disk, .. } => Some(disk.clone()),
        _ => None,
    };
    let mut applied = old.applied.clone();
    let (phase, done, reason, text) = match standing {
        Standing::Partly {
            applied: on,
            done,
            text,
        } => {
            applied = on;
            let (phase, reason) = if done {
                (OperationPhase::Succeeded, ConditionReason::Applied)
            } else {
                (OperationPhase::Running, ConditionReason::PartlyApplied)
            };
            (phase, done, reason, text)
        }
        Standing::Chosen { pod, .. } => (
            OperationPhase::Running,
            false,
            ConditionReason::Provisioning,
            format!("making pod {pod} master"),
        ),
        Standing::Running(text) | Standing::Replacing { text, .. } => (
            OperationPhase::Running,
            false,
            ConditionReason::Provisioning,
            text,
        ),
        Standing::Succeeded(text) => (
            OperationPhase::Succeeded,
            true,
            ConditionReason::Applied,
            text,
        ),
        Standing::Failed(reason, text) => (OperationPhase::Failed, false, reason, text),
    };
    let ended = phase != OperationPhase::Running;
    let generation = operation.metadata.generation;
    let whole = |time: Timestamp| Time(Timestamp::from_second(time.as_second()).unwrap_or(time));
    OperationStatus {
        phase: Some(phase),
        pod: chosen.as_ref().map(|(pod, _)| pod.clone()),
        epoch: chosen.map(|(_, epoch)| epoch),
        step: Some(noted.unwrap_or_else(|| text.clone())),
        message: Some(text.clone()),
        applied,
        started_at: Some(old.started_at.clone().unwrap_or_else(|| whole(started))),
        finished_at: ended.then(|| whole(now)),
        conditions: broker_object::with_stalled(
            broker_object::ready(&old.conditions, generation, (done, reason, text)),
            (phase == OperationPhase::Failed).then_some(ConditionReason::Failing),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::OperationSpec;

    fn operation() -> Operation {
        let spec: OperationSpec =
            serde_json::from_value(json!({"cluster": "c", "type": "Restart"})).unwrap();
        Operation::new("o", spec)
    }

    #[test]
    fn an_operation_keeps_when_it_began_and_has_an_end_only_when_it_ended() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let standing = Standing::Running("1/2".to_owned());
        let first = told(
            &operation(),
            &OperationStatus::default(),
            standing,
            (at(5), at(5)),
        );
        assert_eq!(first.phase, Some(OperationPhase::Running));
        assert_eq!(first.finished_at, None);
        let standing = Standing::Succeeded("2/2".to_owned());
        let last = told(&operation(), &first, standing, (at(9), at(9)));
        assert_eq!(last.started_at, first.started_at);
        assert_eq!(last.finished_at, Some(Time(at(9))));
        assert_eq!(last.conditions[0].status, "True");
    }

    #[test]
    fn a_pod_is_restarted_when_it_is_of_that_restart_and_ready() {
        let pod = |token: &str, ready: &str| -> Pod {
            serde_json::from_value(json!({
                "metadata": {"annotations": {ANNOTATION_RESTART: token}},
                "status": {"conditions": [{"type": "Ready", "status": ready}]},
            }))
            .unwrap()
        };
        assert!(is_done(&pod("t", "True"), "t"));
        assert!(!is_done(&pod("t", "False"), "t"));
        assert!(!is_done(&pod("s", "True"), "t"));
    }
}
