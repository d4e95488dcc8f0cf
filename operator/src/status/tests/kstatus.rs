//! What Helm's `--wait` and Flux conclude from a cluster's status.

use super::*;
use crate::model::{Component, Step, Wait, WaitKind};

const SPEC: &str = "brokers: {groups: 1, replicasPerGroup: 0}";

/// The rules of their library, kstatus, for a status of the current generation.
fn verdict(status: &RocketMQClusterStatus) -> &'static str {
    let holds = |kind| conditions::holds(&status.conditions, kind);
    if holds(T::Reconciling) {
        "InProgress"
    } else if holds(T::Stalled) {
        "Failed"
    } else if holds(T::Ready) {
        "Current"
    } else {
        "InProgress"
    }
}

fn waiting(kind: WaitKind) -> Plan {
    let mut plan = Plan::default();
    plan.waits.push(Wait {
        component: Component::Group(0),
        pod: None,
        kind,
        reason: "why".to_owned(),
        deadline: None,
    });
    plan
}

#[test]
fn a_version_that_is_held_back_fails_although_the_cluster_is_ready() {
    let (mut world, mut desired, status) = running(SPEC);
    assert_eq!(verdict(&status), "Current");
    desired.operator_version = Some("0.1.0".to_owned());
    desired.version = "9.0.0".to_owned();
    let plan = plan(&world.observed, &desired, world.now);
    let status = cluster(&facts(&world, &desired, &plan, Some(&status)), &[]);
    assert_eq!(verdict(&status), "Failed");
    assert!(says(&status, T::Stalled, "True", R::UnknownVersion));
    desired.version = "0.1.0".to_owned();
    let status = run(&mut world, &desired, Some(status), 2);
    assert_eq!(verdict(&status), "Current");
}

#[test]
fn a_rollout_is_awaited_unless_it_has_halted_or_is_deferred() {
    let (world, desired, before) = running(SPEC);
    let component = Component::Group(0);
    for (kind, step, expected) in [
        (WaitKind::Rollout, None, "InProgress"),
        (WaitKind::Move, None, "InProgress"),
        (WaitKind::Approval, None, "Current"),
        (
            WaitKind::Approval,
            Some(Step::Apply { component }),
            "InProgress",
        ),
        (WaitKind::RolloutHalted, None, "Failed"),
        // The edit that cures a halt must not fail for that halt.
        (
            WaitKind::RolloutHalted,
            Some(Step::Apply { component }),
            "InProgress",
        ),
    ] {
        let mut plan = waiting(kind);
        plan.steps.extend(step);
        let status = cluster(&facts(&world, &desired, &plan, Some(&before)), &[]);
        assert_eq!(verdict(&status), expected, "{plan:?}");
    }
}

#[test]
fn a_rollout_that_has_halted_for_want_of_a_node_is_still_awaited() {
    let (mut world, desired, before) = running(SPEC);
    world.observed.groups.get_mut(&0).unwrap().pods[0].stuck = Some(Stuck {
        reason: StuckReason::Unschedulable,
        message: "no node has enough memory".to_owned(),
    });
    let plan = waiting(WaitKind::RolloutHalted);
    let status = cluster(&facts(&world, &desired, &plan, Some(&before)), &[]);
    assert_eq!(verdict(&status), "InProgress");
    assert!(
        condition(&status, T::Reconciling)
            .message
            .contains("memory")
    );
}

#[test]
fn pausing_a_ready_cluster_ends_the_wait() {
    let (mut world, mut desired, status) = running(SPEC);
    desired.paused = true;
    let status = run(&mut world, &desired, Some(status), 1);
    assert_eq!(verdict(&status), "Current");
}

#[test]
fn a_deferred_rollout_hides_no_fault() {
    let (world, desired, before) = running(SPEC);
    let mut refused = world.clone();
    refused.observed.upkeep.claim_settings.pending = Some("its driver refuses it".to_owned());
    let mut undrained = world;
    undrained
        .observed
        .cluster
        .undrained_volumes
        .extend([(1, "data".to_owned())]);
    let plan = waiting(WaitKind::Approval);
    for (world, cause) in [(refused, "refuses"), (undrained, "never drained")] {
        let status = cluster(&facts(&world, &desired, &plan, Some(&before)), &[]);
        assert_eq!(verdict(&status), "InProgress", "{cause}");
        assert!(condition(&status, T::Reconciling).message.contains(cause));
    }
}
