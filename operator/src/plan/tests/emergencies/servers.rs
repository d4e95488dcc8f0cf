//! The settings that each broker runs with, and its readiness, laid over the simulated world.
//!
//! **Invariant:** in the world, a ready pod is one whose process runs. What the operator sees is derived from that by the
//! broker's rules: `Master::admit`, `Replication::ready`, `Registrar::is_registered` and `restart_safety`.

use super::super::world::{World, is_learner};
use crate::model::pod::UNREADY_AFTER_MILLIS;
use crate::model::{
    Answer, BrokerSeen, GroupSeen, ObjectsState, Observed, PodSeen, Risk, Stuck, StuckReason,
};
use crate::spec::ha_keys::{HOLDERS, MIN_IN_SYNC, Minimum};
use rmq_protocol::body::{WaitCause, Waiting};
use rmq_types::Timestamp;
use std::collections::BTreeMap;

type Keys = BTreeMap<String, String>;

#[derive(Clone, Debug)]
struct Process {
    keys: Keys,
    unready_since: Option<Timestamp>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Servers {
    /// What the group's ConfigMap has.
    pub(super) file: Option<Minimum>,
    /// By the UID of the pod.
    processes: BTreeMap<String, Process>,
    /// The keys that were changed at run time, by the UID of the volume.
    overrides: BTreeMap<String, Keys>,
}

/// The pod of the controllers' master, if it runs.
pub(super) fn master(world: &World) -> Option<&PodSeen> {
    let group = world.observed.groups.get(&0)?;
    let ordinal = world.replication.get(&0)?.master_ordinal(group)?;
    group.pod(ordinal).filter(|pod| pod.ready)
}

/// One NameServer is enough.
fn is_registered(world: &World) -> bool {
    world.observed.name_servers.pods.iter().any(|pod| pod.ready)
}

impl Servers {
    /// Processes that have started read their files.
    pub(super) fn start(&mut self, world: &World) {
        let Some((group, file)) = world.observed.groups.get(&0).zip(self.file) else {
            return;
        };
        for pod in group.pods.iter().filter(|pod| pod.ready) {
            self.processes.entry(pod.uid.clone()).or_insert_with(|| {
                let mut keys = Keys::from(file.keys());
                let stored = self.overrides.get(&group.volumes[&pod.ordinal].uid);
                keys.extend(stored.cloned().unwrap_or_default());
                Process {
                    keys,
                    unready_since: None,
                }
            });
        }
    }

    /// Sends keys to a member.
    pub(super) fn push(&mut self, group: &GroupSeen, ordinal: i32, keys: &Keys) {
        let pod = group.pod(ordinal).unwrap();
        let process = self.processes.get_mut(&pod.uid).unwrap();
        process.keys.extend(keys.clone());
        let volume = group.volumes[&ordinal].uid.clone();
        self.overrides
            .entry(volume)
            .or_default()
            .extend(keys.clone());
    }

    pub(super) fn minimum_of(&self, pod: &PodSeen) -> usize {
        self.processes[&pod.uid].keys[MIN_IN_SYNC].parse().unwrap()
    }

    pub(super) fn holders_of(&self, pod: &PodSeen) -> i32 {
        self.processes[&pod.uid].keys[HOLDERS].parse().unwrap()
    }

    /// Whether a master admits sends.
    pub(super) fn admits(&self, world: &World) -> bool {
        master(world).is_some_and(|pod| world.replication[&0].in_sync.len() >= self.minimum_of(pod))
    }

    /// What the operator observes while `minimum` is in force.
    pub(super) fn observe(&mut self, world: &World, minimum: Minimum) -> Observed {
        let mut observed = world.observed.clone();
        let admits = self.admits(world);
        let master = master(world).map(|pod| pod.ordinal);
        let Some(group) = observed.groups.get_mut(&0) else {
            return observed;
        };
        group.minimum = Some(minimum);
        if self.file != Some(minimum) {
            group.objects = group.objects.min(ObjectsState::Differ);
        }
        for pod in group.pods.iter_mut().filter(|pod| pod.ready) {
            let leads = master == Some(pod.ordinal);
            if let Some(Answer::Known(broker)) = group.brokers.get_mut(&pod.ordinal) {
                broker.risks = self.risks(world, pod, broker);
                broker.fenced = leads && !admits;
                broker.config.extend(self.processes[&pod.uid].keys.clone());
                let learns = is_learner(pod).to_string();
                broker.config.insert("asyncLearner".to_owned(), learns);
            }
            // A replica is ready while it gets the log, whether or not it is in sync.
            let is_ready = if leads { admits } else { master.is_some() };
            let is_ready = is_ready && is_registered(world);
            self.probe(pod, is_ready, world.now);
        }
        if let Some(sync) = group.sync.as_mut().filter(|sync| sync.master.is_none()) {
            let cause = WaitCause::MembersDown;
            sync.waiting = Some(Waiting {
                cause,
                ..Waiting::default()
            });
        }
        observed
    }

    fn probe(&mut self, pod: &mut PodSeen, is_ready: bool, now: Timestamp) {
        let since = &mut self.processes.get_mut(&pod.uid).unwrap().unready_since;
        *since = since.or(Some(now)).filter(|_| !is_ready);
        pod.ready = is_ready;
        if since.is_some_and(|since| now.since(since) >= UNREADY_AFTER_MILLIS) {
            pod.stuck = Some(Stuck {
                reason: StuckReason::NotReady,
                message: "it is running but does not become ready".to_owned(),
            });
        }
    }

    fn risks(&self, world: &World, pod: &PodSeen, broker: &BrokerSeen) -> Vec<Risk> {
        let Some(sync) = &world.observed.groups[&0].sync else {
            return Vec::new();
        };
        let in_set = sync.in_sync.contains(&broker.broker_id);
        let least = self.minimum_of(pod);
        let mut risks = Vec::new();
        // Former members count for as long as the controllers know them.
        if sync.members.len() <= least {
            risks.push(Risk::StructurallyUnsafe);
        } else if in_set && sync.in_sync.len() == 1 {
            risks.push(Risk::LastInSync);
        } else if in_set && sync.in_sync.len() <= least {
            risks.push(Risk::WouldDropBelowMinInSync);
        }
        if sync.master.is_none() || !(in_set || is_learner(pod)) {
            risks.push(Risk::Recovering);
        }
        risks
    }
}
