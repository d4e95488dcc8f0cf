//! An empty member on the node that the member with the log needs.

use super::*;
use crate::model::{Answer, BrokerSeen, GroupSeen, Stuck, StuckReason, VolumeMark};

const PAIR: &str = "nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 1}";

type Edit = fn(&mut GroupSeen);

fn newcomer(seen: &mut GroupSeen) -> &mut BrokerSeen {
    match seen.brokers.get_mut(&0) {
        Some(Answer::Known(broker)) => broker,
        other => unreachable!("{other:?}"),
    }
}

/// The members whose volumes are replaced when member 0 is empty and runs on the node of member 1's volume.
fn replaced_after(edit: Edit) -> Vec<i32> {
    let (mut world, desired) = running(PAIR);
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.sync.as_mut().unwrap().master = None;
    seen.brokers.remove(&1);
    newcomer(seen).broker_id = 3;
    newcomer(seen).store.end = Some(0);
    seen.volumes.get_mut(&0).unwrap().created_at = world.now;
    seen.pods[0].ready = false;
    seen.pods[0].node = Some("n1".to_owned());
    seen.pods[1].ready = false;
    seen.pods[1].node = None;
    seen.pods[1].created_at = world.now;
    seen.pods[1].volume_nodes = ["n1".to_owned()].into();
    seen.pods[1].stuck = Some(Stuck {
        reason: StuckReason::Unschedulable,
        message: "0/2 nodes are available".to_owned(),
    });
    edit(seen);
    let steps = plan(&world.observed, &desired, world.now).steps;
    let replaced = steps.iter().filter_map(|step| match step {
        Step::ReplaceVolume { ordinal, .. } => Some(*ordinal),
        _ => None,
    });
    replaced.collect()
}

#[test]
fn an_empty_member_yields_its_node_to_the_member_with_the_log() {
    assert_eq!(replaced_after(|_| {}), [0]);
}

#[test]
fn a_member_whose_claim_is_already_deleted_still_yields_its_node() {
    let half_done: Edit = |seen| seen.volumes.get_mut(&0).unwrap().deleting = true;
    assert_eq!(replaced_after(half_done), [0]);
}

#[test]
fn an_empty_member_yields_to_a_volume_that_was_restored_later() {
    let restored: Edit = |seen| {
        let later = seen.volumes[&0].created_at.plus_millis(1_000);
        let volume = seen.volumes.get_mut(&1).unwrap();
        volume.created_at = later;
        volume.has_source = true;
    };
    assert_eq!(replaced_after(restored), [0]);
}

#[test]
fn a_volume_that_may_hold_something_stays() {
    let edits: [Edit; 11] = [
        |seen| seen.volumes.get_mut(&0).unwrap().has_source = true,
        |seen| seen.volumes.get_mut(&0).unwrap().mark = Some(VolumeMark::Kept),
        |seen| seen.pods[0].force_asked = seen.sync.as_ref().map(|sync| sync.epoch),
        |seen| newcomer(seen).store.end = Some(1),
        |seen| newcomer(seen).store.end = None,
        |seen| newcomer(seen).store.saved_tails = 1,
        |seen| newcomer(seen).store.storage_fault = Some("unreadable".to_owned()),
        |seen| seen.brokers.clear(),
        |seen| seen.sync.as_mut().unwrap().in_sync = [3].into(),
        |seen| seen.sync.as_mut().unwrap().master = Some(2),
        |seen| seen.sync.as_mut().unwrap().quorum = false,
    ];
    for (index, edit) in edits.into_iter().enumerate() {
        assert!(replaced_after(edit).is_empty(), "edit {index}");
    }
}

#[test]
fn an_empty_member_stays_if_it_is_fenced_or_its_node_would_not_help() {
    let edits: [Edit; 8] = [
        |seen| seen.pods[1].created_at = seen.pods[1].created_at.plus_millis(-120_000),
        |seen| seen.pods[0].fence_asked = true,
        |seen| seen.pods[0].node = Some("n2".to_owned()),
        |seen| seen.pods[0].node_closed = true,
        |seen| seen.pods[1].stuck = None,
        |seen| seen.volumes.get_mut(&1).unwrap().deleting = true,
        |seen| seen.volumes.get_mut(&1).unwrap().created_at = seen.volumes[&0].created_at,
        |seen| seen.sync.as_mut().unwrap().in_sync.clear(),
    ];
    for (index, edit) in edits.into_iter().enumerate() {
        assert!(replaced_after(edit).is_empty(), "edit {index}");
    }
}
