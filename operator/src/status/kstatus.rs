//! A cluster's `Reconciling` and `Stalled`, which Helm and Flux read before `Ready`, through the library kstatus.
//!
//! **Invariant:** at most one of them is present, and it is true. `Stalled` can make those tools roll back at once,
//! so a fault that may pass by itself only keeps the cluster `Reconciling`.

use super::Facts;
use super::conditions::{Conditions, Truth};
use crate::model::{Component, WaitKind, held};
use rmq_operator_api::{ConditionReason as R, ConditionType as T};

/// Comes after all other conditions.
pub(super) fn conditions(facts: &Facts<'_>, all: &mut Conditions<'_>) {
    if let Some((reason, message)) = stalled(facts, all) {
        all.set(T::Stalled, Truth::True, reason, &message);
    } else if let Some((reason, message)) = reconciling(facts, all) {
        all.set(T::Reconciling, Truth::True, reason, &message);
    }
}

fn stalled(facts: &Facts<'_>, all: &Conditions<'_>) -> Option<(R, String)> {
    if !facts.problems.is_empty() {
        return Some((R::InvalidSpec, all.why(T::Ready)?.1));
    }
    if let Some(message) = held(facts.observed, facts.desired) {
        let reason = match all.why(T::VersionSupported)?.0 {
            reason @ (R::UnknownVersion | R::VersionTooOld) => reason,
            _ => R::DowngradeForbidden,
        };
        return Some((reason, message));
    }
    // A rollout also halts while an autoscaler adds a node, or a volume changes nodes.
    if matches!(
        all.why(T::Degraded)?.0,
        R::Unschedulable | R::VolumeAttachConflict | R::NodeLost
    ) {
        return None;
    }
    // A pending step may be the edit that ends the halt.
    all.why(T::Progressing)
        .filter(|(reason, _)| *reason == R::RolloutPaused && facts.plan.first_change().is_none())
}

fn reconciling(facts: &Facts<'_>, all: &Conditions<'_>) -> Option<(R, String)> {
    if all.is_true(T::Stable) || facts.desired.paused {
        return None;
    }
    // A standby or a hibernated cluster is at rest without being ready.
    if all.is_true(T::Quiesced) && !all.is_true(T::Ready) {
        return None;
    }
    let (reason, next) = all.why(T::Stable)?;
    // Helm prints this message when it gives up, so it names the cause.
    let fault = all.why(T::Degraded).filter(|_| all.is_true(T::Degraded));
    if is_deferred(facts) {
        // A volume may need the deferred restart to grow.
        let storage = all
            .why(T::StorageReady)
            .filter(|(why, _)| !matches!(why, R::AsRequested | R::ResizePending));
        return fault.or(storage).map(|(_, message)| (reason, message));
    }
    let lack = [T::StorageReady, T::ConfigApplied, T::RoutesConsistent]
        .into_iter()
        .find(|kind| reason == R::Unstable && !all.is_true(*kind));
    let cause = fault.or_else(|| all.why(lack?));
    Some((reason, cause.map_or(next, |(_, message)| message)))
}

/// Whether all that is left is a rollout that the manifest itself leaves to a person or a maintenance window.
fn is_deferred(facts: &Facts<'_>) -> bool {
    let waits = &facts.plan.waits;
    facts.plan.first_change().is_none()
        && waits.iter().any(|wait| wait.kind == WaitKind::Approval)
        && waits.iter().all(|wait| {
            matches!(
                (wait.kind, wait.component),
                (WaitKind::Approval, _) | (WaitKind::Rollout, Component::Proxies)
            )
        })
}
