//! Groups whose last members only follow, and members that become such or go while one of them is master.

use super::*;
use crate::model::{Answer, Risk};

fn spec(replicas: i32, more: &str) -> String {
    format!("brokers: {{groups: 1, replicasPerGroup: {replicas}, learnersPerGroup: 1, {more}}}")
}

/// A cluster at rest whose third member is master.
fn led_by_the_third(spec: &str) -> World {
    let (mut world, desired) = running(spec);
    member(&mut world, 2).promote_asked = Some(world.replication[&0].epoch);
    run(&mut world, &desired);
    world
}

/// All pods end, and nobody but the master has everything.
fn stop_with_one_copy(world: &mut World) {
    world.observed.groups.get_mut(&0).unwrap().pods.clear();
    let truth = world.replication.get_mut(&0).unwrap();
    truth.in_sync = truth.master.into_iter().collect();
}

#[test]
fn the_only_member_that_has_everything_becomes_a_learner_after_it_has_handed_over() {
    let mut world = led_by_the_third(&spec(2, ""));
    let fewer = desired(&spec(1, ""));
    let component = Component::Group(0);
    world.apply(&Step::Apply { component }, &fewer);
    stop_with_one_copy(&mut world);
    let told = texts(&run(&mut world, &fewer));
    let moved = "make a-broker-0-0 master: the master is about to become a learner";
    assert!(told.iter().any(|text| text == moved), "{told:?}");
    assert!(world::is_learner(member(&mut world, 2)));
}

#[test]
fn a_roll_does_not_wait_for_learners_to_be_in_sync() {
    for (replicas, risk) in [(0, Risk::LastInSync), (1, Risk::WouldDropBelowMinInSync)] {
        let all = format!("replication: {{minInSync: {}}}", replicas + 1);
        let (mut world, desired) = running(&spec(replicas, &all));
        let mut seen = world.observed.groups[&0].clone();
        if let Some(Answer::Known(broker)) = seen.brokers.get_mut(&0) {
            broker.risks.push(risk);
        }
        assert_eq!(
            unsafe_to_restart(&seen, desired.groups.get(&0), &seen.pods[0]),
            None
        );
        world.template = "t2".to_owned();
        let steps = run(&mut world, &desired);
        assert_eq!(restarts(&steps).last(), Some(&"a-broker-0-0"));
    }
}
