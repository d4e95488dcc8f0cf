//! Members that somebody takes out of service and puts back.

use super::*;
use crate::model::GroupSeen;

const PAIR: &str = "nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 1}, \
                    updateStrategy: {canary: {soak: 10s}}";
const FIRST_OUT: &str = "fence pod a-broker-0-0 as requested";
const SECOND_OUT: &str = "fence pod a-broker-0-1 as requested";

fn ask(world: &mut World, ordinal: i32, fenced: bool) {
    member(world, ordinal).fence_asked = fenced;
}

fn group(world: &World) -> &GroupSeen {
    &world.observed.groups[&0]
}

#[test]
fn a_replica_is_found_by_nobody_until_the_word_is_taken_back() {
    let (mut world, desired) = running(PAIR);
    ask(&mut world, 1, true);
    assert_eq!(texts(&run(&mut world, &desired)), [SECOND_OUT]);
    let seen = group(&world);
    assert!(seen.broker(1).unwrap().name_servers().is_empty());
    let labels = &seen.pod(1).unwrap().labels;
    assert_eq!(
        (labels.role.as_deref(), labels.readable, labels.in_sync),
        (Some("fenced"), false, true)
    );
    assert!(seen.is_writable() && seen.is_readable());
    ask(&mut world, 1, false);
    let steps = run(&mut world, &desired);
    assert_eq!(texts(&steps), ["send namesrvAddr to broker 1 of group 0"]);
    let labels = &group(&world).pod(1).unwrap().labels;
    assert_eq!(
        (labels.role.as_deref(), labels.readable),
        (Some("replica"), true)
    );
}

#[test]
fn a_master_hands_over_before_it_leaves() {
    let (mut world, desired) = running(PAIR);
    ask(&mut world, 0, true);
    let moved = "make a-broker-0-1 master: the master is being fenced";
    assert_eq!(texts(&run(&mut world, &desired)), [moved, FIRST_OUT]);
    assert!(group(&world).is_writable());
}

#[test]
fn a_master_whom_nobody_in_service_can_follow_goes_on_and_the_plan_says_why() {
    let (mut world, desired) = running(PAIR);
    ask(&mut world, 0, true);
    ask(&mut world, 1, true);
    let (steps, last) = pass(&mut world, &desired, 4);
    assert_eq!(texts(&steps), [SECOND_OUT]);
    assert!(group(&world).is_writable());
    let wait = &last.waits[0];
    assert_eq!(wait.kind, WaitKind::Succession);
    assert!(
        wait.reason
            .starts_with("the master is being fenced, and no other")
    );
}

#[test]
fn a_member_out_of_service_that_has_to_be_master_serves_until_another_one_can() {
    let (mut world, desired) = running(PAIR);
    ask(&mut world, 1, true);
    run(&mut world, &desired);
    let id = world.replication[&0].id(group(&world), 1);
    let now = world.now;
    let controllers = world.replication.get_mut(&0).unwrap();
    controllers.elect(Some(id), now);
    assert_eq!(
        texts(&run(&mut world, &desired)),
        [
            "send namesrvAddr to broker 1 of group 0",
            "make a-broker-0-0 master: the master is being fenced",
            SECOND_OUT,
        ]
    );
}

#[test]
fn the_only_member_of_a_group_is_shut_and_opened_again() {
    let (mut world, desired) = running("brokers: {groups: 2}");
    ask(&mut world, 0, true);
    assert_eq!(texts(&run(&mut world, &desired)), [FIRST_OUT]);
    let seen = group(&world);
    assert!(seen.broker(0).unwrap().is_shut());
    assert!(!seen.is_writable() && !seen.is_readable());
    ask(&mut world, 0, false);
    let steps = run(&mut world, &desired);
    assert_eq!(texts(&steps), ["open group 0 for sends"]);
    assert!(group(&world).is_writable());
}

#[test]
fn the_pod_of_a_member_out_of_service_stays_and_its_group_is_not_rolled() {
    let (mut world, desired) = running(PAIR);
    ask(&mut world, 1, true);
    run(&mut world, &desired);
    world.template = "t2".to_owned();
    let (steps, last) = pass(&mut world, &desired, 80);
    let brokers = restarts(&steps);
    assert!(
        !brokers.iter().any(|pod| pod.contains("broker")),
        "{brokers:?}"
    );
    let why = "pod a-broker-0-1 is fenced (rocketmq.rs/fence)";
    assert!(last.waits.iter().any(|wait| wait.reason == why), "{last:?}");
    let pod = group(&world).pod(1).unwrap();
    let restart = roll::restart(Component::Group(0), pod, RestartReason::Asked);
    assert!(guard::check(&world.observed, &desired, &restart, &[]).is_err());
    ask(&mut world, 1, false);
    let steps = run(&mut world, &desired);
    assert!(restarts(&steps).contains(&"a-broker-0-1"));
}

#[test]
fn the_guard_takes_out_only_whom_somebody_named_and_no_master_that_has_heirs() {
    let (mut world, desired) = running(PAIR);
    let fence = |world: &World, ordinal: i32, alone: bool| {
        let pod = group(world).pod(ordinal).unwrap();
        let step = Step::FencePod {
            group: 0,
            pod: pod.name.clone(),
            uid: pod.uid.clone(),
            ordinal,
            alone,
        };
        guard::check(&world.observed, &desired, &step, &[])
    };
    assert!(fence(&world, 1, false).is_err());
    ask(&mut world, 0, true);
    ask(&mut world, 1, true);
    assert!(fence(&world, 1, false).is_ok());
    assert!(fence(&world, 1, true).is_err());
    assert!(fence(&world, 0, true).is_err() && fence(&world, 0, false).is_err());
}
