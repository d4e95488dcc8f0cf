//! What a move looks like to somebody who watches the status and the events.

use super::*;
use crate::model::Step;
use rmq_operator_api::EventKind;

fn spec(replicas: i32, class: &str) -> String {
    format!(
        "controller: {{replicas: 3}}, brokers: {{groups: 1, replicasPerGroup: {replicas}, storage: {{class: {class}}}}}"
    )
}

/// What Kubernetes shows while a volume is replaced: first its PVC terminates, and then its pod cannot be created.
fn moments(world: &World, step: &Step) -> Vec<World> {
    let Step::ReplaceVolume { ordinal, .. } = step else {
        return Vec::new();
    };
    let mut first = world.clone();
    let group = first.observed.groups.get_mut(&0).unwrap();
    group.volumes.get_mut(ordinal).unwrap().deleting = true;
    let mut second = first.clone();
    let group = second.observed.groups.get_mut(&0).unwrap();
    group.pods.retain(|pod| pod.ordinal != *ordinal);
    group.brokers.remove(ordinal);
    let set = group.set.as_mut().unwrap();
    set.refused = Some("pvc is being deleted".to_owned());
    set.awaits_claim_deletion = true;
    vec![first, second]
}

fn assert_calm(world: &World, desired: &Desired, status: &mut RocketMQClusterStatus) {
    let plan = plan(&world.observed, desired, world.now);
    let after = cluster(&facts(world, desired, &plan, Some(status)), &[]);
    assert!(
        matches!(after.phase, Some(Phase::Ready | Phase::Updating)),
        "{:?}",
        after.conditions
    );
    let of_steps = plan.steps.iter().filter_map(of_step);
    for note in of_steps.chain(of_change(Some(status), &after)) {
        assert_eq!(note.reason.kind(), EventKind::Normal, "{note:?}");
        assert!(!note.text.contains("lost"), "{note:?}");
    }
    *status = after;
}

#[test]
fn a_healthy_move_shows_no_fault_and_no_warning() {
    for (replicas, is_in_place) in [(0, false), (1, false), (2, false), (2, true)] {
        let (mut world, _, mut status) = running(&spec(replicas, "slow"));
        let mut desired = desired(&spec(replicas, "fast"));
        desired.groups.get_mut(&0).unwrap().moves_in_place = is_in_place;
        for _ in 0..40 {
            world.settle(&desired, 5_000);
            assert_calm(&world, &desired, &mut status);
            for step in plan(&world.observed, &desired, world.now).steps {
                for moment in moments(&world, &step) {
                    assert_calm(&moment, &desired, &mut status);
                }
                world.apply(&step, &desired);
            }
        }
        assert!(says(&status, T::Stable, "True", R::QuiescedAndHealthy));
        assert_eq!(status.phase, Some(Phase::Ready));
    }
}

#[test]
fn a_move_whose_member_cannot_run_is_degraded() {
    let (mut world, _, status) = running(&spec(1, "slow"));
    world.no_room.insert("a-broker-0-2".to_owned());
    let status = run(&mut world, &desired(&spec(1, "fast")), Some(status), 12);
    assert_eq!(status.phase, Some(Phase::Degraded));
}

#[test]
fn a_pod_that_is_stuck_after_the_last_replacement_does_not_prolong_the_move() {
    let (mut world, same, before) = running(&spec(1, "slow"));
    let moving = run(
        &mut world.clone(),
        &desired(&spec(1, "fast")),
        Some(before),
        3,
    );
    world.observed.controllers.pods[0].ready = false;
    let plan = Plan::default();
    let is_moving = |world: &World| {
        let status = cluster(&facts(world, &same, &plan, Some(&moving)), &[]);
        says(&status, T::Progressing, "True", R::Moving)
    };
    assert!(is_moving(&world));
    world.observed.controllers.pods[0].stuck = Some(Stuck {
        reason: StuckReason::CrashLoop,
        message: String::new(),
    });
    assert!(!is_moving(&world));
}
