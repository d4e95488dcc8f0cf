//! The controllers or the NameServers, with their volumes.

use super::{
    Component, Desired, ObjectsState, Observed, PodSeen, SetSeen, Step, Storage, VolumePhase,
    VolumeSeen,
};

/// The controllers or the NameServers.
pub(crate) struct Servers<'a> {
    pub(crate) set: &'a SetSeen,
    pub(crate) pods: &'a [PodSeen],
    pub(crate) responding: Vec<&'a PodSeen>,
    pub(crate) wanted: &'a Storage,
    pub(crate) objects: ObjectsState,
    pub(crate) component: Component,
    observed: &'a Observed,
}

impl<'a> Servers<'a> {
    pub(crate) fn of(
        observed: &'a Observed,
        desired: &'a Desired,
        component: Component,
    ) -> Option<Self> {
        let (pods, responding, objects, wanted) = if component == Component::Controllers {
            let it = &observed.controllers;
            (
                &it.pods,
                it.responding().collect(),
                it.objects,
                &desired.controllers.storage,
            )
        } else {
            let it = &observed.name_servers;
            (
                &it.pods,
                it.responding().collect(),
                it.objects,
                &desired.name_servers.storage,
            )
        };
        let set = component.set(observed).filter(|set| !set.deleting)?;
        Some(Self {
            set,
            pods,
            responding,
            wanted,
            objects,
            component,
            observed,
        })
    }

    pub(crate) fn volume(&self, pod: &PodSeen) -> Option<&'a VolumeSeen> {
        let mut all = self.observed.cluster.volumes.iter();
        all.find(|it| it.name.strip_prefix("data-") == Some(&pod.name))
    }

    pub(crate) fn is_misplaced(&self, pod: &PodSeen) -> bool {
        pod.stranded
            || self
                .volume(pod)
                .is_some_and(|it| it.is_outdated(Some(self.set), self.wanted))
    }

    /// Whether nothing is lost with the pod's claim.
    pub(crate) fn is_blank(&self, pod: &PodSeen) -> bool {
        !pod.ready
            && self
                .volume(pod)
                .is_none_or(|it| it.phase != VolumePhase::Bound)
    }

    /// Why the pod cannot move at all, with the remedy.
    pub(crate) fn refusal(&self, pod: &PodSeen) -> Option<String> {
        let alone = || {
            format!(
                "no other server holds its state: run three {}",
                self.component
            )
        };
        let class = self.set.class_problem.clone();
        class.or_else(|| (self.set.replicas < 2 && !self.is_blank(pod)).then(alone))
    }

    pub(crate) fn replace(&self, pod: &PodSeen) -> Step {
        Step::ReplaceServer {
            component: self.component,
            claim: self.volume(pod).map(|it| (it.name.clone(), it.uid.clone())),
            pod: (pod.name.clone(), pod.uid.clone()),
        }
    }
}

/// Whether a claim is that of a controller that is not there any more.
pub(crate) fn is_unused_controller_disk(
    observed: &Observed,
    desired: &Desired,
    claim: &str,
) -> bool {
    let seen = &observed.controllers;
    let of = claim.strip_prefix(&format!("data-{}-controller-", desired.name));
    let ordinal = of.and_then(|ordinal| ordinal.parse::<i32>().ok());
    let running = seen.set.as_ref().map_or(i32::MAX, |set| set.replicas);
    running > 0
        && !seen.members.is_empty()
        && ordinal.is_some_and(|ordinal| {
            ordinal >= running.max(desired.controllers.target)
                && !seen.members.contains(&ordinal)
                && !seen.pods.iter().any(|pod| pod.ordinal == ordinal)
        })
}
