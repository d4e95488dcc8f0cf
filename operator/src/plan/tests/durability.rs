//! Groups that wait for a master, and members whose logs have diverged or are foreign.

use super::*;
use crate::model::{GroupSeen, MemberKnown, SyncStateSeen};
use rmq_protocol::body::{LogTrust, MemberLog, WaitCause, Waiting};

const THREE: &str = "brokers: {groups: 1, replicasPerGroup: 2}";

fn group(world: &mut World) -> &mut GroupSeen {
    world.observed.groups.get_mut(&0).unwrap()
}

fn sync(world: &mut World) -> &mut SyncStateSeen {
    group(world).sync.as_mut().unwrap()
}

/// Takes a member out of the set, as the shell sees it.
pub(crate) fn stay_out(world: &mut World, ordinal: i32, trust: LogTrust) {
    let id = group(world).broker(ordinal).unwrap().broker_id;
    sync(world).in_sync.remove(&id);
    sync(world).members.get_mut(&id).unwrap().log = Some(MemberLog {
        trust,
        ..MemberLog::default()
    });
    member(world, ordinal).ready = false;
    if trust == LogTrust::Diverged {
        group(world).diverged.insert(ordinal);
    }
}

fn steps(world: &World, desired: &Desired) -> Vec<String> {
    texts(&plan(&world.observed, desired, world.now).steps)
}

#[test]
fn a_waiting_group_is_forced_although_members_of_its_set_are_running() {
    for epoch in [0, 1] {
        let (mut world, desired) = running(THREE);
        member(&mut world, 1).force_asked = Some(epoch);
        let sync = sync(&mut world);
        (sync.master, sync.epoch) = (None, epoch);
        sync.waiting = Some(Waiting {
            cause: WaitCause::UntrustedMembers,
            ..Waiting::default()
        });
        let forced = "make a-broker-0-1 master although messages may be lost";
        assert_eq!(steps(&world, &desired), [forced]);
    }
}

#[test]
fn a_divergence_is_settled_for_the_master_or_the_diverged_member_and_for_no_other() {
    for (ordinal, is_forced) in [(0, true), (1, false), (2, true)] {
        let (mut world, desired) = running(THREE);
        stay_out(&mut world, 2, LogTrust::Diverged);
        member(&mut world, ordinal).force_asked = Some(1);
        assert_eq!(
            steps(&world, &desired).len(),
            usize::from(is_forced),
            "{ordinal}"
        );
    }
}

#[test]
fn the_volume_of_a_diverged_member_is_replaced_only_when_the_loss_is_acknowledged() {
    let (mut world, desired) = running(THREE);
    stay_out(&mut world, 2, LogTrust::Diverged);
    member(&mut world, 2).replace_asked = true;
    let refused = plan(&world.observed, &desired, world.now);
    assert!(texts(&refused.steps).is_empty(), "{refused:?}");
    assert!(
        refused
            .waits
            .iter()
            .any(|wait| wait.reason.contains("has diverged"))
    );
    member(&mut world, 2).loss_accepted = true;
    let replace = "replace the volume of member 2 of group 0 with an empty one";
    assert_eq!(steps(&world, &desired), [replace]);
}

#[test]
fn a_diverged_volume_outlives_a_scale_in_that_deletes_volumes() {
    let spec = |replicas: i32| {
        format!(
            "brokers: {{groups: 1, replicasPerGroup: {replicas}, storage: {{retainPolicy: Delete}}}}"
        )
    };
    let (mut world, _) = running(&spec(2));
    group(&mut world).diverged.insert(2);
    pass(&mut world, &desired(&spec(1)), 10);
    let group = group(&mut world);
    assert_eq!((group.pods.len(), group.volumes.len()), (2, 3));
}

#[test]
fn a_foreign_member_is_replaced_although_another_one_stays_out_too() {
    let (mut world, desired) = running(THREE);
    stay_out(&mut world, 1, LogTrust::Foreign);
    stay_out(&mut world, 2, LogTrust::Foreign);
    member(&mut world, 2).replace_asked = true;
    let replace = "replace the volume of member 2 of group 0 with an empty one";
    assert_eq!(steps(&world, &desired), [replace]);
}

#[test]
fn a_replaced_id_is_forgotten_while_the_id_of_a_retained_volume_is_kept() {
    let (mut world, _) = running(THREE);
    let two = desired("brokers: {groups: 1, replicasPerGroup: 1}");
    run(&mut world, &two);
    let replaced = MemberKnown {
        replaced: true,
        ..MemberKnown::default()
    };
    sync(&mut world).members.insert(9, replaced);
    let forget = "remove broker 9 of group 0 from the controllers' records";
    assert_eq!(steps(&world, &two), [forget]);
}
