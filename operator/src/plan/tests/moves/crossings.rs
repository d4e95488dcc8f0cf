//! Moves that meet other changes, at each of their steps.

use super::*;

/// Applies `change` after each step of a move in turn.
fn at_each_step(shape: &'static str, change: impl Fn(Run)) {
    let mut run = Run::of(shape).edit(FAST);
    assert!((0..200).any(|_| {
        change(run.clone());
        run.pass(1).is_idle()
    }));
}

fn passes(run: &mut Run, count: usize) {
    for _ in 0..count {
        run.pass(usize::MAX);
    }
}

fn switchovers(run: &Run) -> usize {
    run.steps
        .iter()
        .filter(|it| matches!(it, Step::SwitchOver { .. }))
        .count()
}

#[test]
fn a_second_edit_takes_over() {
    for storage in [
        "class: other, size: 20Gi",
        "class: fast, size: 40Gi",
        "size: 10Gi",
    ] {
        at_each_step(PAIR, |run| run.edit(storage).finish());
    }
}

#[test]
fn a_rollout_ends_too() {
    at_each_step(PAIR, |mut run| {
        run.world.template = "t2".to_owned();
        run.finish();
    });
}

#[test]
fn a_template_that_cannot_run_is_taken_back() {
    at_each_step(PAIR, |mut run| {
        (run.world.template, run.world.bad_template) = ("t2".to_owned(), Some("t2".to_owned()));
        passes(&mut run, 20);
        assert!(run.group().is_writable());
        run.world.template = "t1".to_owned();
        run.finish();
    });
}

#[test]
fn the_cluster_hibernates_and_wakes() {
    at_each_step(PAIR, |mut run| {
        run.desired = desired(&(spec(PAIR, FAST) + ", operation: {hibernated: true}"));
        passes(&mut run, 10);
        run.edit(FAST).finish();
    });
}

#[test]
fn a_fenced_member_keeps_its_volume_until_the_fence_is_lifted() {
    at_each_step(PAIR, |mut run| {
        run.pass(0);
        let old = run.volumes().remove(0);
        run.group().pods[0].fence_asked = true;
        passes(&mut run, 40);
        assert!(run.volumes().contains(&old) && run.group().is_writable());
        run.group().pods[0].fence_asked = false;
        run.finish();
    });
}

#[test]
fn the_old_nodes_are_cordoned_first() {
    for shape in SHAPES {
        let mut run = Run::of(shape).edit(FAST);
        run.group()
            .pods
            .iter_mut()
            .for_each(|it| it.node_closed = true);
        run.finish();
        assert!(switchovers(&run) <= 2, "{shape}: {:#?}", texts(&run.steps));
    }
}

#[test]
fn the_master_returns_to_its_zone_only_afterwards() {
    let mut run = Run::of("replicasPerGroup: 1, placement: {masterZone: z0}").edit(FAST);
    run.world.replication.get_mut(&0).unwrap().copy_passes = 60;
    for _ in 0..300 {
        for pod in &mut run.group().pods {
            pod.zone = Some(format!("z{}", pod.ordinal));
        }
        run.pass(usize::MAX);
    }
    assert_eq!((switchovers(&run), run.group().master()), (2, Some(0)));
}

#[test]
fn a_group_that_gains_or_loses_a_replica_keeps_two_whole_copies() {
    for (from, to) in [(PAIR, "replicasPerGroup: 2"), ("replicasPerGroup: 2", PAIR)] {
        at_each_step(from, |mut run| {
            (run.shape, run.least) = (to, 2);
            let mut run = run.edit(&format!("{FAST}, retainPolicy: Delete"));
            run.finish();
        });
    }
}

#[test]
fn a_rollout_goes_on_once_a_move_without_room_is_reverted() {
    let mut run = Run::of(PAIR).edit(FAST).without_room(2);
    passes(&mut run, 30);
    run.world.template = "t2".to_owned();
    passes(&mut run, 30);
    let mut run = run.edit(OLD);
    run.finish();
    assert!(
        restarts(&run.steps).contains(&"a-broker-0-1"),
        "{:?}",
        run.pass(0)
    );
}

#[test]
fn a_move_without_room_holds_up_no_restart_in_another_group() {
    let spec = |storage| spec(PAIR, storage).replace("groups: 1", "groups: 2");
    let (mut world, _) = running(&spec(OLD));
    world.no_room.insert("a-broker-0-2".to_owned());
    pass(&mut world, &desired(&spec(FAST)), 30);
    world.observed.groups.get_mut(&1).unwrap().pods[1].restart_asked = true;
    let (steps, last) = pass(&mut world, &desired(&spec(FAST)), 30);
    assert_eq!(restarts(&steps), ["a-broker-1-1"], "{last:?}");
}

#[test]
fn a_group_that_waits_for_room_can_be_removed() {
    let two = |storage| spec(PAIR, storage).replace("groups: 1", "groups: 2");
    let (mut world, _) = running(&two(OLD));
    world.no_room.insert("a-broker-1-2".to_owned());
    pass(&mut world, &desired(&two(FAST)), 100);
    assert!(world.observed.groups[&1].temporary_ordinal().is_some());
    assert!(run(&mut world, &desired(&spec(PAIR, FAST))).contains(&Step::RemoveGroup { group: 1 }));
}

#[test]
fn a_move_in_place_keeps_the_only_undamaged_copy() {
    let mut run = Run::of(PAIR).edit(FAST);
    run.desired.groups.get_mut(&0).unwrap().moves_in_place = true;
    run.least = 1;
    run.reports = |at, broker| broker.store.damaged_ranges = (at == 0).into();
    let sound = run.volumes().remove(1);
    passes(&mut run, 6);
    assert!(run.volumes().contains(&sound));
}

#[test]
fn no_master_is_handed_to_a_new_volume_that_is_full() {
    let mut run = Run::of(PAIR).edit("size: 10Gi");
    run.reports = |at, broker| {
        broker.disk_used_permille = if at == 0 { 460 } else { 920 };
        broker.serves_old_routes = at == 0;
    };
    passes(&mut run, 60);
    assert_eq!(switchovers(&run), 0);
}
