//! Pods that are lost while a rollout has halted, and pods that serve nobody.

use super::*;
use crate::model::{Stuck, StuckReason};

const THREE: &str = "nameServer: {replicas: 2}, brokers: {groups: 1, replicasPerGroup: 2}";

fn halted() -> (World, Desired) {
    let (mut world, desired) = running(THREE);
    world.template = "bad".to_owned();
    world.bad_template = Some("bad".to_owned());
    pass(&mut world, &desired, 10);
    (world, desired)
}

#[test]
fn a_name_server_and_a_controller_return_with_the_template_that_works() {
    let (mut world, desired) = halted();
    world.observed.name_servers.pods.remove(0);
    world.observed.controllers.pods.remove(0);
    let (steps, last) = pass(&mut world, &desired, 10);
    assert_eq!(texts(&steps), [""; 0]);
    assert!(world.observed.name_servers.pods[0].ready && world.observed.controllers.pods[0].ready);
    assert!(
        last.waits
            .iter()
            .any(|it| it.kind == WaitKind::RolloutHalted)
    );
}

#[test]
fn a_rollout_goes_on_with_its_own_template_when_the_image_has_arrived() {
    let (mut world, desired) = halted();
    member(&mut world, 1).deleting = true;
    pass(&mut world, &desired, 4);
    world.bad_template = None;
    let steps = run(&mut world, &desired);
    assert_eq!(restarts(&steps).len(), 7);
    let pods = &world.observed.groups[&0].pods;
    assert!(
        pods.iter()
            .all(|pod| pod.revision.as_deref() == Some("bad"))
    );
}

#[test]
fn a_pod_that_fails_with_the_earlier_template_too_is_not_replaced_again_and_again() {
    let (mut world, desired) = halted();
    world.no_room.insert("a-controller-1".to_owned());
    world.observed.controllers.pods.remove(1);
    let (steps, _) = pass(&mut world, &desired, 10);
    assert_eq!(texts(&steps), [""; 0]);
}

#[test]
fn a_container_that_is_between_two_crashes_ends_no_fallback() {
    let (mut world, desired) = halted();
    world.observed.name_servers.pods[1].stuck = None;
    assert_eq!(plan(&world.observed, &desired, world.now).steps, []);
}

#[test]
fn a_replica_that_serves_nobody_is_restarted_on_request_beside_one_that_is_down() {
    let (mut world, desired) = running(THREE);
    member(&mut world, 1).ready = false;
    member(&mut world, 1).restart_asked = true;
    member(&mut world, 2).ready = false;
    member(&mut world, 2).stuck = Some(Stuck {
        reason: StuckReason::Unschedulable,
        message: String::new(),
    });
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(restarts(&steps), [""; 0], "the master still counts on it");
    let sync = world.observed.groups.get_mut(&0).unwrap().sync.as_mut();
    sync.unwrap().in_sync = [1].into();
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(restarts(&steps), ["a-broker-0-1"]);
}
