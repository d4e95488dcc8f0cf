//! One broker group under constant sends, with zones and Service addresses.
//!
//! **Invariant:** it keeps its own account of which volumes hold every acknowledged message, and checks each step and
//! each election against that. It reads no mark for this.

use super::*;
use crate::build::config::LEARNER;
use crate::model::{Answer, GroupSeen, TemporaryPhase};
use std::collections::{BTreeMap, BTreeSet};

/// What a person edits.
#[derive(Clone, Debug)]
pub(super) struct Manifest {
    pub(super) replicas: i32,
    pub(super) learners: i32,
    pub(super) class: &'static str,
    pub(super) gibibytes: u8,
    pub(super) policy: &'static str,
}

#[derive(Clone)]
pub(super) struct Life {
    pub(super) world: World,
    pub(super) manifest: Manifest,
    /// The annotation of the `BrokerGroup`.
    recorded: Option<TemporaryPhase>,
    /// The UIDs of the volumes that hold every acknowledged message.
    holders: BTreeSet<String>,
    /// The UIDs of the pods that were started from a restored ConfigMap.
    misaddressed: BTreeSet<String>,
    pub(super) zones: Zones,
    steps: Vec<Step>,
}

impl Manifest {
    fn desired(&self) -> Desired {
        desired(&format!(
            "nameServer: {{replicas: 1}}, controller: {{replicas: 1}}, updateStrategy: {{canary: {{soak: 5s}}}}, \
             brokers: {{groups: 1, replicasPerGroup: {}, learnersPerGroup: {}, \
             storage: {{class: {}, size: {}Gi, retainPolicy: {}}}}}",
            self.replicas, self.learners, self.class, self.gibibytes, self.policy
        ))
    }

    pub(super) const fn members(&self) -> i32 {
        self.replicas + self.learners + 1
    }
}

impl Life {
    pub(super) fn new(manifest: Manifest, zones: usize) -> Self {
        let mut life = Self {
            world: World::new(),
            manifest,
            recorded: None,
            holders: BTreeSet::new(),
            misaddressed: BTreeSet::new(),
            zones: Zones::new(zones),
            steps: Vec::new(),
        };
        life.comes_to_rest();
        life.world.replication.get_mut(&0).unwrap().copy_passes = 3;
        life.steps.clear();
        life
    }

    pub(super) fn group(&mut self) -> &mut GroupSeen {
        self.world.observed.groups.get_mut(&0).unwrap()
    }

    /// One reconcile, of an operator that dies after `steps_max` steps.
    pub(super) fn pass(&mut self, steps_max: usize) -> Plan {
        let desired = self.manifest.desired();
        self.settle(&desired);
        let plan = plan(&self.world.observed, &desired, self.world.now);
        for step in plan.steps.iter().take(steps_max) {
            if let Step::SetTemporary { phase, .. } = step {
                self.recorded = *phase;
            }
            self.world.apply(step, &desired);
            self.steps.push(step.clone());
            let mut volumes = self.world.observed.volumes();
            let has_copy = volumes.any(|it| self.holders.contains(&it.uid) && !it.deleting);
            assert!(
                has_copy || self.holders.is_empty(),
                "the last copy is gone: {}",
                self.story()
            );
        }
        plan
    }

    fn settle(&mut self, desired: &Desired) {
        let members = self.manifest.members();
        if let Some(group) = self.world.observed.groups.get_mut(&0) {
            group.temporary = group.marks().temporary(members, self.recorded);
        }
        let before = self.world.replication.get(&0).cloned().unwrap_or_default();
        self.world.settle(desired, 5_000);
        let Some(group) = self.world.observed.groups.get_mut(&0) else {
            return;
        };
        self.zones.schedule(group, members);
        let truth = self.world.replication.get_mut(&0).unwrap();
        for pod in &group.pods {
            if let Some(Answer::Known(broker)) = group.brokers.get_mut(&pod.ordinal) {
                broker.has_dead_address = self.misaddressed.contains(&pod.uid);
                let learns = world::is_learner(pod)
                    && group.temporary.is_none_or(|it| it.ordinal != pod.ordinal);
                broker.config.insert(LEARNER.to_owned(), learns.to_string());
                // The plan compares a learner's log with its master's.
                let is_whole = !truth.copying.contains_key(&broker.broker_id);
                broker.max_offset = i64::from(is_whole) << 30;
            }
        }
        let Some(master) = group.master() else {
            return;
        };
        if group.has_dead_address(master) {
            truth.in_sync = truth.master.into_iter().collect();
            truth.copying.extend(before.copying);
            group
                .sync
                .as_mut()
                .unwrap()
                .in_sync
                .clone_from(&truth.in_sync);
        }
        let is_whole =
            self.holders.is_empty() || self.holders.contains(&group.volumes[&master].uid);
        if group.is_writable() {
            self.holders.clear();
        }
        let volumes = group.volumes.iter();
        let in_sync = volumes.filter(|(at, _)| truth.in_sync.contains(&truth.id(group, **at)));
        self.holders
            .extend(in_sync.map(|(_, volume)| volume.uid.clone()));
        assert!(is_whole, "the master lacks messages: {}", self.story());
    }

    /// The cluster is deleted and applied again.
    pub(super) fn lose_objects(&mut self) {
        self.world.lose_objects();
        self.recorded = None;
    }

    /// The pods start from the saved objects before the operator acts, and the Services have new addresses.
    pub(super) fn restore(&mut self, backup: &Self) {
        self.world.restore_objects(&backup.world);
        self.recorded = backup.recorded;
        self.manifest = backup.manifest.clone();
        self.pass(0);
        self.misaddressed = self
            .group()
            .pods
            .iter()
            .map(|pod| pod.uid.clone())
            .collect();
    }

    pub(super) fn comes_to_rest(&mut self) {
        let rests = (0..400).any(|_| (0..8).all(|_| self.pass(usize::MAX).is_idle()));
        assert!(rests, "no rest: {:?} {}", self.pass(0), self.story());
        let members = self.manifest.members();
        let group = &self.world.observed.groups[&0];
        assert!(
            group.is_writable() && group.temporary.is_none(),
            "{}",
            self.story()
        );
        assert_eq!(group.pods.len(), members as usize, "{}", self.story());
        assert!(
            (0..=self.manifest.replicas).all(|at| group.in_sync(at)),
            "{}",
            self.story()
        );
        assert!((0..members).all(|at| !group.has_dead_address(at)));
        if self.manifest.policy == "Delete" {
            let volumes = group.volumes.values();
            let ordinary = volumes.filter(|it| it.mark != Some(VolumeMark::Kept));
            assert_eq!(ordinary.count(), members as usize);
        }
        assert!(
            self.zones.are_kept(group),
            "a zone is lost: {}",
            self.story()
        );
    }

    fn story(&self) -> String {
        format!(
            "{:?} {:?}",
            self.manifest,
            texts(&self.steps[..self.steps.len().min(80)])
        )
    }
}

/// A scheduler that honours the spread, and otherwise chooses the worst zone.
#[derive(Clone)]
pub(super) struct Zones {
    pub(super) count: usize,
    /// By the UID of the volume.
    of_volumes: BTreeMap<String, usize>,
    /// The member that the spread leaves out.
    uncounted: Option<i32>,
    /// The size of the group so far.
    members: Option<i32>,
    /// Whether the zones are promised. They are not if the group was resized, which takes its members as they lie, or
    /// if a volume was made while the objects were being recreated.
    pub(super) are_promised: bool,
}

impl Zones {
    fn new(count: usize) -> Self {
        Self {
            count,
            of_volumes: BTreeMap::new(),
            uncounted: None,
            members: None,
            are_promised: true,
        }
    }

    fn schedule(&mut self, group: &GroupSeen, members: i32) {
        self.are_promised &= *self.members.get_or_insert(members) == members;
        let is_recreated = group.older_disks && group.pods.iter().all(|pod| !pod.ready);
        for (ordinal, volume) in &group.volumes {
            if self.of_volumes.contains_key(&volume.uid) {
                continue;
            }
            self.are_promised &= !is_recreated || *ordinal >= members;
            let placed = self.of_pods(group);
            let best = (0..self.count).min_by_key(|zone| {
                let here = placed.iter().filter(|(_, has)| *has == zone);
                let counted = here.clone().filter(|(at, _)| Some(**at) != self.uncounted);
                let lasting = here.filter(|(at, _)| **at < members);
                (counted.count(), std::cmp::Reverse(lasting.count()))
            });
            self.of_volumes.insert(volume.uid.clone(), best.unwrap());
        }
        let placed = self.of_pods(group).into_iter();
        let named = placed
            .map(|(at, zone)| (at, Some(zone.to_string())))
            .collect();
        let has_begun = self.uncounted.is_some() && group.set.is_some();
        let temporary = group
            .temporary
            .filter(|it| has_begun || it.misleads_spread(&named));
        self.uncounted = temporary.map(|it| it.ordinal);
    }

    fn of_pods(&self, group: &GroupSeen) -> BTreeMap<i32, usize> {
        let volumes = group
            .volumes
            .iter()
            .filter(|(at, _)| group.pod(**at).is_some());
        volumes
            .filter_map(|(at, volume)| Some((*at, *self.of_volumes.get(&volume.uid)?)))
            .collect()
    }

    fn are_kept(&self, group: &GroupSeen) -> bool {
        let used: BTreeSet<_> = self.of_pods(group).into_values().collect();
        !self.are_promised || used.len() == self.count.min(group.pods.len())
    }
}
