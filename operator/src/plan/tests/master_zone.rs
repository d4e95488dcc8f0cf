//! Masters return to their preferred zone.

use super::*;
use crate::model::{Answer, BrokerSeen};
use rmq_types::health::ImpairmentKind::Starved;

const SPEC: &str = "nameServer: {replicas: 1}, updateStrategy: {canary: {soak: 10m}}, \
                    brokers: {groups: 2, replicasPerGroup: 1, placement: {masterZone: z1}}";

/// Each pod is in the zone of its ordinal, so the first masters are in the wrong one.
fn settle(world: &mut World, desired: &Desired, millis: i64) {
    world.settle(desired, millis);
    for pod in world
        .observed
        .groups
        .values_mut()
        .flat_map(|it| &mut it.pods)
    {
        pod.zone = Some(format!("z{}", pod.ordinal));
    }
}

fn is_return(step: &Step) -> bool {
    matches!(
        step,
        Step::SwitchOver {
            why: SwitchReason::Zone,
            ..
        }
    )
}

fn after(world: &mut World, desired: &Desired, millis: i64) -> Plan {
    settle(world, desired, millis);
    let plan = plan(&world.observed, desired, world.now);
    for step in &plan.steps {
        world.apply(step, desired);
    }
    plan
}

fn one_group() -> (World, Desired) {
    running(&SPEC.replace("groups: 2", "groups: 1"))
}

#[test]
fn masters_move_to_the_zone_one_at_a_time_and_nothing_waits_for_them() {
    let (mut world, desired) = running(SPEC);
    let mut returns = Vec::new();
    for _ in 0..40 {
        let plan = after(&mut world, &desired, 10_000);
        assert_eq!(plan.waits, []);
        returns.push(plan.steps.into_iter().filter(is_return).count());
    }
    returns.retain(|count| *count > 0);
    assert_eq!(returns, [1, 1]);
    assert!(
        world
            .observed
            .groups
            .values()
            .all(|it| it.master() == Some(1))
    );
}

#[test]
fn a_zone_that_keeps_losing_the_master_waits_twice_as_long_each_time() {
    let (mut world, desired) = one_group();
    let minutes_until_return = |world: &mut World| {
        let now = world.now;
        world.replication.get_mut(&0).unwrap().elect(Some(1), now);
        let mut plans = (0..400).map(|_| after(world, &desired, 20_000));
        assert!(plans.any(|plan| plan.steps.iter().any(is_return)));
        world.now.since(now) / 60_000
    };
    let waits = [(); 14].map(|()| minutes_until_return(&mut world));
    assert_eq!(waits[..6], [1, 2, 4, 8, 16, 32]);
    assert_eq!(waits[6..], [64; 8]);
    after(&mut world, &desired, 9 * 3_600_000);
    assert_eq!(minutes_until_return(&mut world), 1);
}

#[test]
fn no_master_returns_to_a_member_that_could_not_keep_it() {
    fn broker(world: &mut World) -> &mut BrokerSeen {
        match world
            .observed
            .groups
            .get_mut(&0)
            .unwrap()
            .brokers
            .get_mut(&1)
        {
            Some(Answer::Known(broker)) => broker,
            _ => unreachable!("it runs"),
        }
    }
    let (mut world, desired) = one_group();
    settle(&mut world, &desired, 3_600_000);
    let returns = |change: fn(&mut World)| {
        let mut world = world.clone();
        change(&mut world);
        plan(&world.observed, &desired, world.now)
            .steps
            .iter()
            .any(is_return)
    };
    assert!(returns(|_| ()));
    assert!(!returns(|it| member(it, 1).ready_since = Some(it.now)));
    assert!(!returns(|it| member(it, 1).node_closed = true));
    assert!(!returns(|it| member(it, 1).fence_asked = true));
    assert!(!returns(|it| member(it, 1).replace_asked = true));
    assert!(!returns(|it| member(it, 1).zone = None));
    assert!(!returns(|it| broker(it).disk_used_permille = 900));
    assert!(!returns(|it| broker(it).store_closed = true));
    assert!(!returns(|it| impaired::impair(it, 1, Starved, 400)));
}

#[test]
fn masters_return_once_after_a_rollout_and_not_during_it() {
    let (mut world, desired) = running(SPEC);
    let hours = |world: &mut World| -> Vec<Step> {
        (0..120)
            .flat_map(|_| after(world, &desired, 120_000).steps)
            .collect()
    };
    hours(&mut world);
    world.template = "t2".to_owned();
    let steps = hours(&mut world);
    let last_restart = steps
        .iter()
        .rposition(|it| matches!(it, Step::RestartPod { .. }));
    assert!(last_restart < steps.iter().position(is_return));
    assert_eq!(steps.into_iter().filter(is_return).count(), 2);
}

#[test]
fn no_master_returns_within_a_day_to_a_member_that_was_too_slow() {
    let (mut world, desired) = one_group();
    settle(&mut world, &desired, 3_600_000);
    impaired::leave_for_slowness(&mut world);
    let returns = |hours: i64| {
        let now = world.now.plus_millis(hours * 3_600_000);
        plan(&world.observed, &desired, now)
            .steps
            .iter()
            .any(is_return)
    };
    assert_eq!([1, 23, 24].map(returns), [false, false, true]);
}
