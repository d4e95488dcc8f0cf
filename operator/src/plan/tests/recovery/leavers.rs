//! The volumes of members that the manifest no longer has.

use super::*;
use crate::model::TemporaryPhase;

#[test]
fn an_election_that_waits_for_a_running_member_recalls_no_leftover_volume() {
    let spec = |replicas| {
        format!("controller: {{replicas: 1}}, brokers: {{groups: 1, replicasPerGroup: {replicas}}}")
    };
    let (mut world, _) = running(&spec(2));
    let desired = desired(&spec(1));
    run(&mut world, &desired);
    let group = world.observed.groups.get_mut(&0).unwrap();
    assert_eq!(group.volumes[&2].mark, None);
    // The members respond to the operator, and the controllers do not hear them.
    let sync = group.sync.as_mut().unwrap();
    sync.master = None;
    for member in sync.members.values_mut() {
        member.alive = false;
    }
    let steps = plan(&world.observed, &desired, world.now).steps;
    let recalls = steps.iter().any(|it| matches!(it, Step::MarkVolume { .. }));
    assert!(!recalls, "{steps:?}");
}

#[test]
fn a_temporary_member_that_breaks_as_it_leaves_goes_by_either_remedy() {
    let is_leaving = |life: &Life| {
        let temporary = life.world.observed.groups[&0].temporary;
        temporary.is_some_and(|it| it.phase == TemporaryPhase::Leaving)
    };
    let mut life = stages(1).into_iter().find(is_leaving).unwrap();
    life.world.no_room.insert("a-broker-0-2".to_owned());
    member(&mut life.world, 2).ready = false;
    for _ in 0..5 {
        life.pass(usize::MAX);
    }
    let waits = life.pass(usize::MAX).waits;
    let names_remedy = waits.iter().any(|it| it.reason.contains("repair its pod"));
    assert!(names_remedy, "{waits:?}");

    let mut repaired = life.clone();
    repaired.world.no_room.clear();
    repaired.comes_to_rest();
    life.group().volumes.remove(&2);
    life.comes_to_rest();
}
