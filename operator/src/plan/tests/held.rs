//! Manifests that are not carried out, and what is done for their clusters all the same.

use super::*;

const THREE: &str = "nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 2}";
/// Nothing in it is as in the other one.
const OTHER: &str = "nameServer: {replicas: 3}, brokers: {groups: 2, replicasPerGroup: 0, \
                     storage: {size: 30Gi}, config: {fileReservedTime: \"1\"}}";
const MOVED: &str = "make a-broker-0-1 master: the master's node is unschedulable";

fn faulty() -> Desired {
    let mut desired = desired(OTHER);
    desired.faulty = true;
    desired
}

/// Time passes in a cluster that was made from `made`; its objects are not those of the next manifest.
fn settle(world: &mut World, made: &Desired) {
    world.settle(made, 5_000);
    let observed = &mut world.observed;
    observed.cluster.objects = ObjectsState::Differ;
    observed.name_servers.objects = ObjectsState::Differ;
    for group in observed.groups.values_mut() {
        group.objects = ObjectsState::Differ;
    }
}

/// Some passes with another manifest; what was done but for labels, and the last plan.
fn pass_with(world: &mut World, made: &Desired, next: &Desired) -> (Vec<String>, Plan) {
    let (mut told, mut last) = (Vec::new(), Plan::default());
    for _ in 0..6 {
        settle(world, made);
        last = plan(&world.observed, next, world.now);
        for step in &last.steps {
            world.apply(step, made);
            if !matches!(step, Step::LabelPod { .. }) {
                told.push(step.to_string());
            }
        }
    }
    (told, last)
}

fn close_node(world: &mut World, ordinal: i32) {
    member(world, ordinal).node_closed = true;
}

fn roles(world: &World) -> Vec<Option<&str>> {
    let pods = world.observed.groups[&0].pods.iter();
    pods.map(|pod| pod.labels.role.as_deref()).collect()
}

#[test]
fn of_a_manifest_with_a_fault_nothing_is_carried_out_and_labels_follow_the_master() {
    let (mut world, made) = running(THREE);
    let (told, last) = pass_with(&mut world, &made, &faulty());
    assert_eq!((told, last), (Vec::new(), Plan::default()));
    let second = world.replication[&0].id(&world.observed.groups[&0], 1);
    let now = world.now;
    let controllers = world.replication.get_mut(&0).unwrap();
    controllers.elect(Some(second), now);
    let (told, last) = pass_with(&mut world, &made, &faulty());
    assert_eq!((told, last), (Vec::new(), Plan::default()));
    assert_eq!(
        roles(&world),
        [Some("replica"), Some("master"), Some("replica")]
    );
}

#[test]
fn a_master_leaves_a_node_that_is_drained_whatever_is_wrong_with_the_manifest() {
    let (mut world, made) = running(THREE);
    close_node(&mut world, 0);
    let (told, last) = pass_with(&mut world, &made, &faulty());
    assert_eq!((told, last), (vec![MOVED.to_owned()], Plan::default()));
    close_node(&mut world, 1);
    close_node(&mut world, 2);
    let (told, last) = pass_with(&mut world, &made, &faulty());
    assert_eq!(told, Vec::<String>::new());
    assert_eq!(last.waits[0].kind, WaitKind::Succession);
}

#[test]
fn no_member_follows_a_master_before_it_may_take_sends_as_well() {
    let (mut world, made) = running(THREE);
    for ordinal in [1, 2] {
        world.apply(&Step::CloseGroup { group: 0, ordinal }, &made);
    }
    close_node(&mut world, 0);
    let (told, _) = pass_with(&mut world, &made, &faulty());
    let opened = "open group 0 for sends";
    assert_eq!(told, [opened, opened, MOVED]);
    assert!(world.observed.groups[&0].is_writable());
}

#[test]
fn a_group_that_a_manifest_with_a_fault_leaves_out_is_looked_after_like_the_others() {
    let (mut world, made) = running(&THREE.replace("groups: 1", "groups: 2"));
    for ordinal in [1, 2] {
        world.apply(&Step::CloseGroup { group: 1, ordinal }, &made);
    }
    world.observed.groups.get_mut(&1).unwrap().pods[0].node_closed = true;
    let mut fewer = desired(THREE);
    fewer.faulty = true;
    let (told, last) = pass_with(&mut world, &made, &fewer);
    let (opened, moved) = ("open group 1 for sends", MOVED.replace("0-1", "1-1"));
    assert_eq!(told, [opened, opened, moved.as_str()]);
    assert_eq!(last, Plan::default());
}

#[test]
fn the_guard_lets_nothing_pass_that_a_manifest_with_a_fault_asks_for() {
    let (mut world, made) = running(THREE);
    settle(&mut world, &made);
    let steps = plan(&world.observed, &desired(OTHER), world.now).steps;
    assert!(steps.len() > 3, "{steps:?}");
    for step in &steps {
        let refusal = guard::check(&world.observed, &faulty(), step, &[]).unwrap_err();
        assert_eq!(refusal.invariant, guard::Invariant::Manifest, "{refusal}");
    }
}

#[test]
fn a_version_that_cannot_follow_is_told_and_masters_are_looked_after() {
    for (version, why) in [
        ("0.0.9", "older than the running version 0.1.0"),
        ("0.2.0", "newer than this operator, 0.1.0"),
    ] {
        let (mut world, made) = running(THREE);
        close_node(&mut world, 0);
        let mut next = desired(OTHER);
        next.version = version.to_owned();
        next.operator_version = Some("0.1.0".to_owned());
        let (told, last) = pass_with(&mut world, &made, &next);
        assert_eq!(told, [MOVED]);
        assert_eq!(last.waits[0].kind, WaitKind::Approval);
        assert!(last.waits[0].reason.contains(why), "{last:?}");
    }
}

fn with_old_server(spec: &str) -> Desired {
    let mut desired = desired(spec);
    desired.old_server = Some(crate::model::OldServer {
        object: "pod a-broker-0-0".to_owned(),
        version: "0.4.0".to_owned(),
    });
    desired
}

#[test]
fn servers_that_are_too_old_get_no_switchover_and_their_labels_follow_a_failover() {
    let (mut world, made) = running(THREE);
    let next = with_old_server(OTHER);
    close_node(&mut world, 0);
    let (told, last) = pass_with(&mut world, &made, &next);
    assert_eq!(told, Vec::<String>::new());
    assert_eq!(last.waits.len(), 1, "{last:?}");
    assert!(last.waits[0].reason.contains("runs 0.4.0"), "{last:?}");

    let switchover = plan(&world.observed, &faulty(), world.now).steps;
    assert_eq!(switchover[0].to_string(), MOVED);
    let edits = plan(&world.observed, &desired(OTHER), world.now).steps;
    for step in switchover.iter().chain(&edits) {
        let refusal = guard::check(&world.observed, &next, step, &[]).unwrap_err();
        assert_eq!(refusal.invariant, guard::Invariant::Manifest, "{refusal}");
    }

    let second = world.replication[&0].id(&world.observed.groups[&0], 1);
    let now = world.now;
    let controllers = world.replication.get_mut(&0).unwrap();
    controllers.elect(Some(second), now);
    pass_with(&mut world, &made, &next);
    assert_eq!(
        roles(&world),
        [Some("replica"), Some("master"), Some("replica")]
    );
}

#[test]
fn a_valid_manifest_that_hibernates_stops_every_server_of_a_cluster_that_is_too_old() {
    let (mut world, made) = running(THREE);
    let mut asleep = with_old_server(&format!("{THREE}, operation: {{hibernated: true}}"));
    asleep.faulty = true;
    assert_eq!(pass_with(&mut world, &made, &asleep).1, Plan::default());
    asleep.faulty = false;
    let (steps, _) = pass(&mut world, &asleep, 4);
    assert!(
        steps.iter().all(|step| matches!(step, Step::Apply { .. })),
        "{steps:?}"
    );
    let observed = &world.observed;
    assert_eq!(observed.name_servers.pods, []);
    assert_eq!(observed.controllers.pods, []);
    assert_eq!(observed.groups[&0].pods, []);
}

#[test]
fn a_cluster_whose_pods_are_all_away_takes_no_older_version_either() {
    let (mut world, mut awake) = running("brokers: {groups: 1}");
    let asleep = desired("brokers: {groups: 1}, operation: {hibernated: true}");
    run(&mut world, &asleep);
    awake.last_version = Some("0.2.0".to_owned());
    let (steps, last) = pass(&mut world, &awake, 2);
    assert!(steps.is_empty(), "{steps:?}");
    assert!(
        last.waits[0]
            .reason
            .contains("older than the running version 0.2.0")
    );
    awake.version = "0.2.0".to_owned();
    run(&mut world, &awake);
    assert!(world.observed.groups[&0].is_writable());
}

#[test]
fn from_a_version_that_never_served_there_is_a_way_back() {
    let (mut world, mut desired) = running("brokers: {groups: 1}");
    desired.last_version = Some("0.1.0".to_owned());
    let held = |world: &World, desired: &Desired| {
        let last = plan(&world.observed, desired, world.now);
        let waits = last.waits.iter();
        waits.filter(|wait| wait.kind == WaitKind::Approval).count()
    };
    let pod = |world: &mut World, ready: bool| {
        let group = world.observed.groups.get_mut(&0).unwrap();
        group.pods[0].version = Some("0.2.0".to_owned());
        group.pods[0].ready = ready;
    };
    pod(&mut world, false);
    assert_eq!(held(&world, &desired), 0);
    pod(&mut world, true);
    assert_eq!(held(&world, &desired), 1);
    // It served, and is away for a moment only.
    desired.last_version = Some("0.2.0".to_owned());
    pod(&mut world, false);
    assert_eq!(held(&world, &desired), 1);
}

#[test]
fn a_cluster_of_a_newer_version_is_made_once_the_operator_is_as_new() {
    let mut world = World::new();
    let mut desired = desired(THREE);
    world.settle(&desired, 0);
    let mut steps = |version: &str, operator: &str| {
        desired.version = version.to_owned();
        desired.operator_version = Some(operator.to_owned());
        plan(&world.observed, &desired, world.now).steps.len()
    };
    assert_eq!(steps("0.2.0", "0.1.0"), 0);
    assert_ne!(steps("0.2.0", "0.2.0"), 0);
    assert_ne!(steps("0.1.7", "0.1.0"), 0);
}

#[test]
fn a_paused_cluster_goes_when_somebody_lets_it_go_and_stays_while_it_is_protected() {
    let (mut world, mut desired) = running("brokers: {groups: 1}");
    desired.paused = true;
    desired.deleting = true;
    desired.deletion_blocked = true;
    let (steps, last) = pass(&mut world, &desired, 2);
    assert!(steps.is_empty() && last.is_idle(), "{last:?}");
    desired.deletion_blocked = false;
    let (steps, _) = pass(&mut world, &desired, 2);
    assert_eq!(steps, [Step::RemoveFinalizer]);
}
