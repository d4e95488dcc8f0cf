//! Groups that need a hand: disks that were deleted, pods that wait for each other, words left behind.

use super::*;
use crate::model::{Stuck, StuckReason};
use rmq_operator_api::DrainPhase;

const THREE: &str = "nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 2}";

#[test]
fn disks_of_members_that_are_still_to_come_stay_whatever_the_policy() {
    let spec = "brokers: {groups: 1, replicasPerGroup: 2, storage: {retainPolicy: Delete}}";
    let (mut world, desired) = running(spec);
    // Somebody deleted its BrokerGroup: the set begins with one member again.
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.set.as_mut().unwrap().replicas = 1;
    seen.pods.truncate(1);
    seen.brokers.retain(|ordinal, _| *ordinal == 0);
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(texts(&steps), Vec::<String>::new());
    let volume = &world.observed.groups[&0].volumes[&2];
    let delete = Step::DeleteVolume {
        group: 0,
        claim: volume.name.clone(),
        uid: volume.uid.clone(),
    };
    let refusal = guard::check(&world.observed, &desired, &delete, &[]).unwrap_err();
    assert_eq!(refusal.invariant, guard::Invariant::I9, "{refusal}");
}

#[test]
fn members_that_do_not_run_get_a_mended_template_although_none_of_them_is_ready() {
    let (mut world, desired) = running(THREE);
    world.bad_template = Some("bad".to_owned());
    for ordinal in 0..3 {
        let pod = member(&mut world, ordinal);
        pod.ready = false;
        pod.revision = Some("bad".to_owned());
    }
    let steps = run(&mut world, &desired);
    assert_eq!(
        restarts(&steps),
        ["a-broker-0-0", "a-broker-0-1", "a-broker-0-2"]
    );
    assert!(world.observed.groups[&0].is_writable());
}

#[test]
fn members_that_wait_for_a_mount_get_a_mended_template_although_both_do() {
    let (mut world, desired) = running(THREE);
    for ordinal in [1, 2] {
        let pod = member(&mut world, ordinal);
        (pod.ready, pod.revision) = (false, Some("bad".to_owned()));
        pod.stuck = Some(Stuck {
            reason: StuckReason::VolumeAttach,
            message: "configmap \"agent\" not found".to_owned(),
        });
        let seen = world.observed.groups.get_mut(&0).unwrap();
        seen.brokers.remove(&ordinal);
    }
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(restarts(&steps), ["a-broker-0-1"]);
}

#[test]
fn a_cluster_that_sleeps_is_deleted_with_its_disks_although_no_controller_runs() {
    let (mut world, _) = running(THREE);
    let mut asleep = desired(&format!("{THREE}, operation: {{hibernated: true}}"));
    pass(&mut world, &asleep, 4);
    assert!(!world.observed.groups[&0].sync.as_ref().unwrap().quorum);
    (asleep.deleting, asleep.delete_volumes_with_cluster) = (true, true);
    let steps = run(&mut world, &asleep);
    assert!(world.observed.groups[&0].volumes.is_empty());
    assert_eq!(steps.last(), Some(&Step::RemoveFinalizer));
}

#[test]
fn a_pod_whose_disk_somebody_deleted_is_not_rolled_while_it_has_the_only_copy() {
    let (mut world, desired) = running("nameServer: {replicas: 1}, brokers: {groups: 1}");
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.volumes.get_mut(&0).unwrap().deleting = true;
    world.template = "t2".to_owned();
    let (steps, last) = pass(&mut world, &desired, 60);
    assert_eq!(restarts(&steps), ["a-namesrv-0"]);
    let why = "its PVC was deleted and will be removed with the pod";
    let mut waits = last.waits.iter();
    assert!(waits.any(|wait| wait.reason.contains(why)), "{last:?}");
}

#[test]
fn where_every_member_is_needed_a_disk_goes_when_a_loss_is_accepted() {
    let pair = "brokers: {groups: 1, replicasPerGroup: 1, replication: {minInSync: 2}}";
    let (mut world, mut desired) = running(pair);
    desired.groups.get_mut(&0).unwrap().moves_in_place = true;
    member(&mut world, 1).replace_asked = true;
    let (steps, _) = pass(&mut world, &desired, 4);
    assert_eq!(texts(&steps), Vec::<String>::new());
    member(&mut world, 1).loss_accepted = true;
    let told = texts(&run(&mut world, &desired));
    assert_eq!(
        told[0],
        "replace the volume of member 1 of group 0 with an empty one"
    );
}

#[test]
fn a_master_leaves_its_node_although_somebody_asked_for_a_member_that_cannot_follow() {
    let (mut world, desired) = running(THREE);
    member(&mut world, 0).node_closed = true;
    member(&mut world, 2).promote_asked = Some(1);
    member(&mut world, 2).ready = false;
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(
        texts(&steps),
        ["make a-broker-0-1 master: the master's node is unschedulable"]
    );
}

#[test]
fn a_group_whose_broker_group_is_deleted_while_it_drains_is_drained_again_before_its_disk_goes() {
    let (mut world, _) = running("nameServer: {replicas: 1}, brokers: {groups: 2}");
    world.backlog.insert(1, 5);
    let one = "nameServer: {replicas: 1}, brokers: {groups: 1, storage: {retainPolicy: Delete}}";
    let one = desired(one);
    pass(&mut world, &one, 3);
    // All but the disk goes with it; the one that is made in its place knows nothing of the past.
    let seen = world.observed.groups.get_mut(&1).unwrap();
    (seen.set, seen.opened, seen.older_disks) = (None, false, true);
    seen.drain_phase = Some(DrainPhase::Draining);
    seen.pods.clear();
    seen.brokers.clear();
    let delete = Step::DeleteVolume {
        group: 1,
        claim: seen.volumes[&0].name.clone(),
        uid: seen.volumes[&0].uid.clone(),
    };
    let refusal = guard::check(&world.observed, &one, &delete, &[]).unwrap_err();
    assert_eq!(refusal.invariant, guard::Invariant::I18, "{refusal}");
    let (steps, last) = pass(&mut world, &one, 8);
    assert_eq!(texts(&steps), ["apply objects of group 1"]);
    assert_eq!(
        last.waits[0].reason,
        "it still holds 5 unread messages of orders"
    );
    world.backlog.insert(1, 0);
    assert_eq!(
        texts(&run(&mut world, &one)),
        [
            "mark group 1 as drained",
            "stop group 1, which is drained",
            "delete volume data-a-broker-1-0",
            "delete the remaining objects of group 1",
        ]
    );
}

#[test]
fn a_group_is_not_called_drained_while_it_has_no_master() {
    let spec = "nameServer: {replicas: 1}, brokers: {replicasPerGroup: 1, groups:";
    let (mut world, _) = running(&format!("{spec} 2}}"));
    world.backlog.insert(1, 5);
    let one = desired(&format!("{spec} 1}}"));
    pass(&mut world, &one, 8);
    world.backlog.insert(1, 0);
    world.settle(&one, one.scale_in.quiet_millis);
    let sync = world.observed.groups.get_mut(&1).unwrap().sync.as_mut();
    let master = sync.unwrap().master.take();
    let said = plan(&world.observed, &one, world.now);
    assert_eq!(texts(&said.steps), Vec::<String>::new());
    let why = "cannot count the remaining messages: the group has no master";
    assert_eq!(said.waits[0].reason, why);
    let sync = world.observed.groups.get_mut(&1).unwrap().sync.as_mut();
    sync.unwrap().master = master;
    let steps = plan(&world.observed, &one, world.now).steps;
    assert_eq!(texts(&steps), ["mark group 1 as drained"]);
}

#[test]
fn a_group_does_not_sleep_while_the_only_copy_would_go_with_a_deleted_disk() {
    let (mut world, _) = running(THREE);
    let asleep = desired(&format!("{THREE}, operation: {{hibernated: true}}"));
    let delete = |world: &mut World, all: bool| {
        let seen = world.observed.groups.get_mut(&0).unwrap();
        for (ordinal, volume) in &mut seen.volumes {
            volume.deleting = all || *ordinal != 2;
        }
    };
    delete(&mut world, true);
    let (_, last) = pass(&mut world, &asleep, 4);
    assert_eq!(world.observed.groups[&0].pods.len(), 3);
    let why = "the PVC of a-broker-0-0 was deleted and will be removed with the pod";
    let mut waits = last.waits.iter();
    assert!(waits.any(|wait| wait.reason.contains(why)), "{last:?}");
    // The others copy everything from the one that stays.
    delete(&mut world, false);
    pass(&mut world, &asleep, 4);
    assert!(world.observed.groups[&0].pods.is_empty());
}

#[test]
fn a_master_whose_balancer_has_another_address_is_not_asked_at_the_old_one_to_hand_over() {
    let (mut world, desired) = running(THREE);
    pass(&mut world, &desired, 60);
    let seen = world.observed.groups.get_mut(&0).unwrap();
    let Some(crate::model::Answer::Known(master)) = seen.brokers.get_mut(&0) else {
        panic!("the master answers");
    };
    master.address = "192.0.2.1:10911".to_owned();
    master.intended_address = Some("192.0.2.2:10911".to_owned());
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert!(matches!(steps[..], [Step::SwitchOver { .. }]), "{steps:?}");
    world.observed.cluster.tells_balancers = true;
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(restarts(&steps), ["a-broker-0-0"]);
}
