//! Whole clusters whose pods return from a backup, and advertise the addresses of Services that are gone.

use super::*;
use crate::model::Answer;
use std::collections::BTreeSet;

const PAIRS: &str = "controller: {replicas: 1}, brokers: {groups: 2, replicasPerGroup: 1}";

struct Restored {
    world: World,
    desired: Desired,
    /// The UIDs of the brokers' restored pods.
    misaddressed: BTreeSet<String>,
}

impl Restored {
    fn new(spec: &str) -> Self {
        let (world, desired) = running(spec);
        let pods = world.observed.groups.values().flat_map(|it| &it.pods);
        let misaddressed = pods.map(|pod| pod.uid.clone()).collect();
        Self {
            world,
            desired,
            misaddressed,
        }
    }

    fn observe(&mut self) {
        self.world.settle(&self.desired, 5_000);
        for (index, group) in &mut self.world.observed.groups {
            for pod in &group.pods {
                if let Some(Answer::Known(broker)) = group.brokers.get_mut(&pod.ordinal) {
                    broker.has_dead_address = self.misaddressed.contains(&pod.uid);
                }
            }
            if group.master().is_some_and(|at| group.has_dead_address(at))
                && let Some(truth) = self.world.replication.get_mut(index)
            {
                truth.in_sync = truth.master.into_iter().collect();
                group.sync = Some(truth.seen(true));
                // A replica that cannot reach its master is not ready.
                let master = group.master();
                for pod in &mut group.pods {
                    pod.ready &= master == Some(pod.ordinal);
                }
            }
        }
    }

    /// Returns the last plan.
    fn run(&mut self, passes: usize) -> Plan {
        let mut last = Plan::default();
        for _ in 0..passes {
            self.observe();
            last = plan(&self.world.observed, &self.desired, self.world.now);
            for step in &last.steps {
                self.world.apply(step, &self.desired);
            }
        }
        last
    }

    /// The groups that have no master which clients can reach.
    fn unreachable(&self) -> Vec<i32> {
        let groups = self.world.observed.groups.iter();
        let lost = groups.filter(|(_, it)| it.master().is_none_or(|at| it.has_dead_address(at)));
        lost.map(|(index, _)| *index).collect()
    }
}

#[test]
fn a_broker_that_cannot_start_keeps_no_other_group_unreachable() {
    for (spec, stuck, expected) in [
        ("brokers: {groups: 4, replicasPerGroup: 1}", 1, &[][..]),
        ("brokers: {groups: 4, replicasPerGroup: 0}", 0, &[0][..]),
    ] {
        let mut restored = Restored::new(spec);
        restored.world.no_room.insert(format!("a-broker-0-{stuck}"));
        member(&mut restored.world, stuck).ready = false;
        let last = restored.run(6);
        assert_eq!(restored.unreachable(), expected, "{spec}: {last:?}");
    }
}

#[test]
fn a_group_that_is_being_drained_becomes_reachable_for_its_consumers() {
    let mut restored = Restored::new(PAIRS);
    restored.world.backlog.insert(1, 5);
    restored.desired = desired(&PAIRS.replace("groups: 2", "groups: 1"));
    pass(&mut restored.world, &restored.desired, 5);
    let last = restored.run(100);
    assert_eq!(restored.unreachable(), [0; 0], "{last:?}");
    restored.world.backlog.clear();
    assert!(restored.run(100).is_idle());
    assert_eq!(restored.world.observed.groups.len(), 1);
}

#[test]
fn no_master_restarts_into_a_template_that_has_halted_the_rollout() {
    let mut restored = Restored::new(PAIRS);
    let good = std::mem::replace(&mut restored.world.template, "bad".to_owned());
    restored.world.bad_template = Some("bad".to_owned());
    pass(&mut restored.world, &restored.desired, 10);
    let master = member(&mut restored.world, 0).uid.clone();
    // As for an operator that may not read the earlier template.
    restored.observe();
    let mut observed = restored.world.observed.clone();
    for group in observed.groups.values_mut() {
        group.set.as_mut().unwrap().fallback = None;
    }
    let steps = plan(&observed, &restored.desired, restored.world.now).steps;
    assert_eq!(restarts(&steps), [""; 0]);

    let last = restored.run(10);
    assert!(
        last.waits
            .iter()
            .any(|it| it.kind == WaitKind::RolloutHalted)
    );
    let pod = member(&mut restored.world, 0);
    assert_ne!(pod.uid, master);
    assert_eq!(pod.revision.as_ref(), Some(&good));

    restored.world.template = good;
    assert!(restored.run(100).is_idle());
    assert_eq!(restored.unreachable(), [0; 0]);
}

#[test]
fn a_master_that_would_find_no_node_waits_until_the_manifest_allows_its_own() {
    let mut restored = Restored::new(PAIRS);
    member(&mut restored.world, 0).stranded = true;
    let last = restored.run(20);
    assert_eq!(restored.unreachable(), [0]);
    let names_remedy = last.waits.iter().any(|it| it.reason.contains("allow them"));
    assert!(names_remedy, "{last:?}");

    member(&mut restored.world, 0).stranded = false;
    let last = restored.run(100);
    assert!(last.is_idle(), "{last:?}");
    assert_eq!(restored.unreachable(), [0; 0]);
}
