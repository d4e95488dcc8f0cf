//! Members that are stalled or slow, and pods that cannot end.

use super::*;
use crate::model::{Answer, ElectionSeen, GroupSeen};
use rmq_types::health::{
    Impairment, ImpairmentKind,
    ImpairmentKind::{HungVolume, SlowVolume},
};

const THREE: &str =
    "brokers: {groups: 1, replicasPerGroup: 2}, updateStrategy: {canary: {soak: 10s}}";
const HOUR: i64 = 3_600_000;

pub(crate) fn first_group(world: &mut World) -> &mut GroupSeen {
    world.observed.groups.get_mut(&0).unwrap()
}

pub(crate) fn impair(world: &mut World, ordinal: i32, kind: ImpairmentKind, millis: u64) {
    let group = first_group(world);
    let id = group.member_id(ordinal).unwrap();
    let known = group.sync.as_mut().unwrap().members.get_mut(&id).unwrap();
    known.log.get_or_insert_default().impairment = Some(Impairment { kind, millis });
}

/// Only the controllers still hear from the member.
pub(crate) fn silence(world: &mut World, ordinal: i32) {
    let group = first_group(world);
    group
        .brokers
        .insert(ordinal, Answer::Unknown("timed out".to_owned()));
    let address = replication::address(0, ordinal);
    group.identify_silent([(ordinal, address.as_str())].into_iter());
}

/// The controllers elect a member now, because of what was wrong with the master.
pub(crate) fn elect(world: &mut World, ordinal: i32, kind: Option<ImpairmentKind>) {
    let at = world.now;
    let group = first_group(world);
    let master = group.member_id(ordinal);
    let sync = group.sync.as_mut().unwrap();
    sync.epoch += 1;
    sync.master = master;
    sync.elections.push(ElectionSeen {
        at,
        epoch: sync.epoch,
        master,
        planned: true,
        cause: kind.map(|kind| Impairment { kind, millis: 1000 }),
    });
}

/// Member 1 was master until now, and was too slow.
pub(super) fn leave_for_slowness(world: &mut World) {
    elect(world, 1, None);
    elect(world, 0, Some(SlowVolume));
    for pod in &mut first_group(world).pods {
        pod.labels.epoch += 2;
    }
}

fn steps(world: &World, desired: &Desired) -> Vec<Step> {
    plan(&world.observed, desired, world.now).steps
}

fn next_master(world: &World, desired: &Desired) -> Option<i32> {
    steps(world, desired)
        .into_iter()
        .find_map(|step| match step {
            Step::SwitchOver { ordinal, .. } | Step::ForceMaster { ordinal, .. } => Some(ordinal),
            _ => None,
        })
}

/// A rollout in which only this member is left.
fn rolling(spec: &str, ordinal: i32) -> (World, Desired) {
    let (mut world, desired) = running(spec);
    world.settle(&desired, HOUR);
    member(&mut world, ordinal).restart_asked = true;
    (world, desired)
}

#[test]
fn a_rollout_hands_over_to_the_healthiest_member_and_goes_on_when_all_are_slow() {
    let (mut world, desired) = rolling(THREE, 0);
    assert_eq!(next_master(&world, &desired), Some(1));
    let mut left = world.clone();
    leave_for_slowness(&mut left);
    assert_eq!(next_master(&left, &desired), Some(2));
    impair(&mut world, 1, SlowVolume, 900);
    assert_eq!(next_master(&world, &desired), Some(2));
    impair(&mut world, 2, SlowVolume, 900);
    assert_eq!(next_master(&world, &desired), Some(1));
}

#[test]
fn the_rollout_of_a_pair_waits_before_it_returns_to_a_member_that_was_too_slow() {
    let (mut world, desired) = rolling(&THREE.replace("Group: 2", "Group: 1"), 0);
    leave_for_slowness(&mut world);
    assert_eq!(steps(&world, &desired), []);
    world.now = world.now.plus_millis(HOUR);
    assert_eq!(next_master(&world, &desired), Some(1));
}

#[test]
fn a_rollout_restarts_no_member_beside_a_hung_one() {
    let (mut world, desired) = rolling(THREE, 2);
    assert_eq!(restarts(&steps(&world, &desired)), ["a-broker-0-2"]);
    impair(&mut world, 1, HungVolume, 12_000);
    let plan = plan(&world.observed, &desired, world.now);
    assert_eq!(plan.steps, []);
    assert_eq!(
        plan.waits[0].reason,
        "flushes on a-broker-0-1 have hung for 12 s"
    );
}

#[test]
fn a_silent_master_is_replaced_on_request_only_if_the_controllers_know_that_it_hangs() {
    for is_forced in [false, true] {
        let (mut world, desired) = running(THREE);
        silence(&mut world, 0);
        let successor = member(&mut world, 2);
        successor.ready = false;
        successor.force_asked = is_forced.then_some(1);
        successor.promote_asked = (!is_forced).then_some(1);
        assert_eq!(next_master(&world, &desired), None);
        impair(&mut world, 0, HungVolume, 12_000);
        assert_eq!(next_master(&world, &desired), Some(2));
    }
}

#[test]
fn a_pod_that_cannot_end_keeps_neither_the_master_label_nor_others_from_taking_over() {
    for responds in [false, true] {
        let (mut world, mut desired) = running(THREE);
        member(&mut world, 0).deleting = true;
        if !responds {
            silence(&mut world, 0);
        }
        elect(&mut world, 1, Some(HungVolume));
        member(&mut world, 2).promote_asked = Some(2);
        let config = &mut desired.groups.get_mut(&0).unwrap().live_config;
        config.insert("fileReservedTime".to_owned(), "7".to_owned());
        assert_eq!(next_master(&world, &desired), Some(2));
        for step in steps(&world, &desired) {
            // It would fail, and hold up the steps after it.
            assert!(!matches!(step, Step::PushBrokerConfig { ordinal: 0, .. }));
            if matches!(step, Step::LabelPod { .. }) {
                world.apply(&step, &desired);
            }
        }
        let is_selected = |at| member(&mut world, at).labels.role.as_deref() == Some("master");
        assert_eq!([0, 1, 2].map(is_selected), [false, true, false]);
    }
}
