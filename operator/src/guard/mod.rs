//! The operator's safety rules, as predicates over the observed state, the desired state and one step.
//!
//! **Invariant:** no step is taken that [`check`] refuses. The plan asks it, and so does the executor, which observes
//! the cluster again before a step that cannot be undone. The guard imports nothing from the plan, so that a mistake
//! there does not approve itself.

mod access;
mod disks;
mod groups;
mod holds;
mod marks;
mod members;
mod metadata;
mod moves;
mod pod_ends;
mod pods;

pub(crate) use metadata::{Metadata, metadata};

use crate::model::{Component, Desired, Observed, Step};
use std::fmt;

/// The invariants that a step could break. The others hold by construction: failover needs no
/// operator (I16), every step is made from cluster state alone (I8), fences end by themselves (I14),
/// waits have ends (I13, [`crate::model::WaitKind::late_after_millis`]), a plan at rest is empty (I15).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// At most one writable master in a group.
    I1,
    /// The last member in sync is never taken away.
    I2,
    /// Enough members in sync are left.
    I3,
    /// At most one pod of a group and so many groups are disturbed by us.
    I4,
    /// A controller restarts only if the others are a majority.
    I5,
    /// Nothing is disturbed on a stale view, without quorum, or between epochs.
    I6,
    /// What is deleted is what was seen.
    I7,
    /// Disks of members in sync stay; others go by policy only.
    I9,
    /// Labels never go back to an older epoch.
    I10,
    /// The old master is unlabelled before the new one is labelled.
    I11,
    /// Lists of addresses never become empty or lose entries by a failed look-up.
    I12,
    /// Acknowledged messages survive every planned step.
    I18,
    /// Nothing is taken from a manifest that cannot be carried out.
    Manifest,
    /// A paused cluster gets no write but its status.
    Paused,
    /// No server or client loses access that the manifest gives it.
    Access,
    /// No pod is restarted that could not start again.
    Start,
}

/// Why a step is not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("step '{step}' is blocked by safety rule {invariant:?}: {why}")]
pub struct Refusal {
    /// What was to be done.
    pub step: String,
    /// What it would break.
    pub invariant: Invariant,
    /// How.
    pub why: String,
}

/// Whether `step` may be taken after `before` of the same pass.
pub fn check(
    observed: &Observed,
    desired: &Desired,
    step: &Step,
    before: &[Step],
) -> Result<(), Refusal> {
    let case = Case {
        observed,
        desired,
        step,
        before,
    };
    case.pause()?;
    case.manifest()?;
    case.disruption()?;
    case.successor_starts()?;
    match step {
        Step::AddFinalizer
        | Step::ApplySecrets
        | Step::PushNameServerConfig { .. }
        | Step::PushControllerConfig { .. }
        | Step::AddController { .. }
        | Step::CopyMetadata { .. }
        | Step::RefillNameServers
        | Step::SetTemporary { .. }
        | Step::MarkDrained { .. } => Ok(()),
        Step::RemoveFinalizer => case.finalizer(),
        Step::SetSecurityStage(stage) => case.security_stage(*stage),
        Step::Upkeep(upkeep) => case.upkeep(upkeep),
        Step::Apply { component } => case.apply(*component),
        Step::PushBrokerConfig { group, keys, .. } => case.push(*group, keys),
        Step::OpenGroup { group, ordinal } => case.open(*group, *ordinal),
        Step::CloseGroup { group, .. } => case.close(*group),
        Step::FencePod {
            group,
            pod,
            uid,
            alone,
            ..
        } => case.fence(*group, pod, uid, *alone),
        Step::LabelPod {
            group,
            pod,
            uid,
            role,
            epoch,
            ..
        } => case.label(*group, pod, uid, (role, *epoch)),
        Step::RestartPod {
            component,
            pod,
            uid,
            ordinal,
            ..
        } => case.restart(*component, pod, uid, *ordinal),
        Step::RemovePod { component, pod } => case.remove_pod(*component, pod),
        Step::RemoveController { ordinal } => case.remove_controller(*ordinal),
        Step::ShrinkControllers { replicas } => case.shrink_controllers(*replicas),
        Step::SwitchOver {
            group,
            ordinal,
            epoch,
            ..
        } => case.switch_over(*group, *ordinal, *epoch),
        Step::ForceMaster {
            group,
            ordinal,
            epoch,
            ..
        } => case.force_master(*group, *ordinal, *epoch),
        Step::ForgetMember { group, broker_id } => case.forget(*group, *broker_id),
        Step::GrowVolume { claim, bytes, .. } => case.grow(claim, *bytes),
        Step::RecreateSet { component, uid } => case.same_set(component.set(observed), uid),
        Step::SetFallback {
            component,
            revision,
        } => case.fall_back(*component, revision.as_deref()),
        Step::ReplaceServer {
            component,
            claim,
            pod,
        } => case.replace_server(*component, claim.as_ref(), pod),
        Step::ReplaceVolume {
            group,
            ordinal,
            claim,
            pod,
        } => case.replace(*group, *ordinal, claim.as_ref(), pod.as_ref()),
        Step::MarkVolume { group, claim, mark } => case.mark_volume(*group, claim, *mark),
        Step::StopGroup { group, uid } => case.stop(*group, uid),
        Step::Unregister { group, from, .. } => case.unregister(*group, from),
        Step::DeleteVolume { group, claim, uid } => case.delete_volume(*group, claim, uid),
        Step::DeleteOwnVolume { claim, uid } => case.delete_own_volume(claim, uid),
        Step::RemoveGroup { group } => case.remove(*group),
    }
}

/// A step and everything it is judged by.
struct Case<'a> {
    observed: &'a Observed,
    desired: &'a Desired,
    step: &'a Step,
    before: &'a [Step],
}

impl Case<'_> {
    fn refuse<T>(&self, invariant: Invariant, why: impl fmt::Display) -> Result<T, Refusal> {
        Err(Refusal {
            step: self.step.to_string(),
            invariant,
            why: why.to_string(),
        })
    }

    fn ensure(
        &self,
        holds: bool,
        invariant: Invariant,
        why: impl fmt::Display,
    ) -> Result<(), Refusal> {
        if holds {
            Ok(())
        } else {
            self.refuse(invariant, why)
        }
    }

    /// What holds for everything that takes something from service or cannot be undone.
    fn disruption(&self) -> Result<(), Refusal> {
        if !self.step.is_disruptive() {
            return Ok(());
        }
        self.ensure(
            self.observed.fresh,
            Invariant::I6,
            "the state of the cluster is not known yet",
        )?;
        let component = self.step.component();
        let twice = self
            .before
            .iter()
            .any(|earlier| earlier.is_disruptive() && earlier.component() == component);
        self.ensure(
            !twice,
            Invariant::I4,
            format!("another step is already changing {component} in this reconcile"),
        )?;
        let quorum = match component {
            Component::Group(index) => self
                .observed
                .groups
                .get(&index)
                .and_then(|group| group.sync.as_ref())
                .is_none_or(|sync| {
                    // Controllers that rebuild their state beside a serving master can be forced.
                    sync.quorum
                        || (sync.is_waiting() && matches!(self.step, Step::ForceMaster { .. }))
                }),
            Component::Shared
            | Component::NameServers
            | Component::Controllers
            | Component::Proxies => true,
        };
        // Nobody starts the controllers of a cluster that is let go, and nothing of it is to be kept in service.
        self.ensure(
            quorum || self.desired.is_let_go(),
            Invariant::I6,
            "the controllers have no majority",
        )
    }

    fn finalizer(&self) -> Result<(), Refusal> {
        // Nothing in a namespace that is being deleted can be protected.
        let is_protected =
            self.desired.deletion_blocked && !self.observed.cluster.namespace_terminating;
        self.ensure(
            self.desired.deleting && !is_protected,
            Invariant::I9,
            "the cluster is protected against deletion",
        )
    }

    fn apply(&self, component: Component) -> Result<(), Refusal> {
        if let Component::Group(index) = component {
            self.hibernate(index)?;
            return self.shrink(index);
        }
        if component != Component::NameServers {
            return Ok(());
        }
        self.ensure(
            !self.desired.name_servers.addresses.is_empty(),
            Invariant::I12,
            "the list of NameServers would be empty",
        )?;
        let shrinks = self
            .observed
            .name_servers
            .set
            .as_ref()
            .is_some_and(|set| set.replicas > self.desired.name_servers.replicas);
        if !shrinks || self.desired.hibernated {
            return Ok(());
        }
        let wanted = &self.desired.name_servers.addresses;
        for group in self.observed.groups.values() {
            for (ordinal, broker) in group.known_brokers() {
                let left = broker
                    .name_servers()
                    .into_iter()
                    .find(|address| !wanted.iter().any(|known| known == address));
                if let Some(address) = left {
                    let name = &group.broker_name;
                    return self.refuse(
                        Invariant::I12,
                        format!("member {ordinal} of {name} still registers with {address}"),
                    );
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
