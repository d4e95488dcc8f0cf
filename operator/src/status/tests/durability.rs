//! Log ends, trust and damage, groups that wait, and controllers that are away or rebuilt.

use super::*;
use crate::model::BrokerSeen;
use crate::plan::tests::durability::stay_out;
use crate::plan::tests::impaired::{elect, first_group, impair, silence};
use rmq_operator_api::Trust;
use rmq_protocol::body::{LogTrust, WaitCause, Waiting};
use rmq_types::health::ImpairmentKind::{HungVolume, SlowVolume};

const THREE: &str = "brokers: {groups: 1, replicasPerGroup: 2}";

fn broker(world: &mut World, ordinal: i32) -> &mut BrokerSeen {
    let brokers = &mut world.observed.groups.get_mut(&0).unwrap().brokers;
    match brokers.get_mut(&ordinal) {
        Some(Answer::Known(broker)) => broker,
        other => panic!("{other:?}"),
    }
}

fn sync(world: &mut World) -> &mut crate::model::SyncStateSeen {
    world
        .observed
        .groups
        .get_mut(&0)
        .unwrap()
        .sync
        .as_mut()
        .unwrap()
}

/// The statuses and the group's events after a change to a healthy cluster.
fn after(
    change: impl FnOnce(&mut World),
) -> (RocketMQClusterStatus, BrokerGroupStatus, Vec<EventReason>) {
    let (mut world, desired, status) = running(THREE);
    let before = one_group(&world, &desired, 0, None);
    change(&mut world);
    let group = one_group(&world, &desired, 0, Some(&before));
    let again = one_group(&world, &desired, 0, Some(&group));
    assert_eq!(again, group, "the status does not rest");
    assert_eq!(of_group_change(0, Some(&group), &again), []);
    let plan = plan(&world.observed, &desired, world.now);
    let facts = facts(&world, &desired, &plan, Some(&status));
    let notes = of_group_change(0, Some(&before), &group);
    let reasons = notes.iter().map(|note| note.reason).collect();
    (
        cluster(&facts, std::slice::from_ref(&group)),
        group,
        reasons,
    )
}

#[test]
fn a_waiting_group_names_the_cause_and_the_command_and_has_no_member_in_sync() {
    let (status, group, events) = after(|world| {
        sync(world).master = None;
        sync(world).waiting = Some(Waiting {
            cause: WaitCause::ConflictingLogs,
            best: Some(2),
            ..Waiting::default()
        });
    });
    let command =
        "kubectl rmq -n default elect a --group 0 --to a-broker-0-1 --acknowledge-data-loss";
    assert_eq!(group.waiting.unwrap().command.as_deref(), Some(command));
    assert_eq!(group.summary.in_sync, "0/3");
    assert!(group.members.iter().all(|member| !member.in_sync));
    assert!(says(&status, T::Degraded, "True", R::GroupWaiting));
    assert!(says(
        &status,
        T::ReplicationHealthy,
        "False",
        R::BelowMinInSync
    ));
    assert!(condition(&status, T::Ready).message.ends_with(command));
    assert!(events.contains(&EventReason::GroupWaiting), "{events:?}");
}

#[test]
fn diverged_and_foreign_members_degrade_a_cluster_that_stays_available() {
    let keep = "elect a --group 0 --to a-broker-0-0 --acknowledge-data-loss";
    for (trust, reason, command) in [
        (LogTrust::Diverged, R::MemberDiverged, keep),
        (
            LogTrust::Foreign,
            R::ForeignLog,
            "replace a --pod a-broker-0-2",
        ),
    ] {
        let (status, group, events) = after(|world| stay_out(world, 2, trust));
        assert!(says(&status, T::Degraded, "True", reason));
        assert!(says(&status, T::Available, "True", R::WritesServed));
        let message = &condition(&status, T::Degraded).message;
        assert!(message.contains(command), "{message}");
        assert_eq!(group.summary.readable, "2/3");
        let shown = group.members[2].log.as_ref().and_then(|log| log.trust);
        assert_eq!(shown, Trust::from_word(&format!("{trust:?}")));
        assert_eq!(events, [EventReason::from_word(reason.as_str()).unwrap()]);
    }
}

#[test]
fn a_volume_that_fails_because_it_is_full_is_reported_as_disk_pressure() {
    let (status, _, _) = after(|world| {
        broker(world, 1).store.storage_fault = Some("the store's disk is full".to_owned());
        broker(world, 1).disk_used_permille = 950;
    });
    assert!(says(&status, T::Degraded, "True", R::DiskPressure));
}

#[test]
fn storage_faults_and_damage_degrade_the_cluster_and_a_repair_is_only_an_event() {
    let (status, _, events) = after(|world| {
        broker(world, 1).store.storage_fault = Some("read-only file system".to_owned());
    });
    assert!(says(&status, T::Degraded, "True", R::StorageFault));
    assert_eq!(events, [EventReason::StorageFault]);
    let (status, _, events) = after(|world| broker(world, 1).store.damaged_ranges = 1);
    assert!(says(&status, T::Degraded, "True", R::LogDamaged));
    assert_eq!(events, [EventReason::LogDamaged]);
    let (status, _, events) = after(|world| broker(world, 1).store.damage_repaired = 1);
    assert!(says(&status, T::Degraded, "False", R::AllHealthy));
    assert_eq!(events, [EventReason::DamageRepaired]);
}

#[test]
fn rebuilt_controllers_and_a_lossy_election_are_reported_once() {
    let (status, group, events) = after(|world| {
        sync(world).rebuilt_at = Some(world.now);
        sync(world).lossy_epoch = Some(1);
    });
    assert!(group.rebuilt_at.is_some());
    assert_eq!(status.controllers.unwrap().rebuilt_at, group.rebuilt_at);
    assert_eq!(
        events,
        [EventReason::ControllersRebuilt, EventReason::LossyElection]
    );
}

#[test]
fn a_cluster_stays_available_while_its_controllers_are_away() {
    let (status, group, events) = after(|world| {
        world.observed.controllers.views.clear();
        sync(world).quorum = false;
    });
    assert!(group.writable && events.is_empty(), "{events:?}");
    assert!(says(&status, T::Available, "True", R::WritesServed));
    let message = &condition(&status, T::Ready).message;
    assert!(
        message.contains("1 of 1 groups still accept sends"),
        "{message}"
    );
}

#[test]
fn traffic_alone_changes_the_status_only_every_five_minutes() {
    let (mut world, desired, _) = running(THREE);
    let end = |status: &BrokerGroupStatus| status.members[0].log.as_ref().unwrap().end;
    broker(&mut world, 0).store.end = Some(100);
    let first = one_group(&world, &desired, 0, None);
    broker(&mut world, 0).store.end = Some(200);
    world.now = world.now.plus_millis(299_000);
    assert_eq!(one_group(&world, &desired, 0, Some(&first)), first);
    broker(&mut world, 1).store.damage_found = 1;
    assert_eq!(
        end(&one_group(&world, &desired, 0, Some(&first))),
        Some(200)
    );
    broker(&mut world, 1).store.damage_found = 0;
    world.now = world.now.plus_millis(1_000);
    let later = one_group(&world, &desired, 0, Some(&first));
    assert_eq!(end(&later), Some(200));
    world.now = world.now.plus_millis(3_600_000);
    assert_eq!(one_group(&world, &desired, 0, Some(&later)), later);
}

#[test]
fn a_hung_master_is_named_whether_or_not_it_responds() {
    let culprit = "flushes on a-broker-0-0 have hung for 12 s";
    for responds in [true, false] {
        let (status, group, _) = after(|world| {
            impair(world, 0, HungVolume, 12_000);
            if !responds {
                silence(world, 0);
            }
        });
        assert!(says(&status, T::Degraded, "True", R::VolumeHung));
        assert_eq!(condition(&status, T::Degraded).message, culprit);
        assert!(
            condition(&status, T::Ready)
                .message
                .ends_with("a-broker-0-0 have hung for 12 s")
        );
        let log = group.members[0].log.clone().unwrap();
        assert_eq!(log.impairment.unwrap().message, culprit);
        let notes = of_change(None, &status);
        assert!(notes.iter().any(|it| it.reason == EventReason::VolumeHung));
    }
}

#[test]
fn slowness_leaves_a_cluster_ready_and_is_named_in_the_history_of_the_move() {
    let (status, group, _) = after(|world| {
        impair(world, 0, SlowVolume, 1000);
        elect(world, 1, Some(SlowVolume));
    });
    assert!(says(&status, T::Ready, "True", R::AllComponentsReady));
    assert!(says(&status, T::Degraded, "False", R::AllHealthy));
    let record = status.last_failover.unwrap();
    assert_eq!(record.reason, "flushes on a-broker-0-0 take 1000 ms");
    assert_eq!(
        (record.cause.as_deref(), group.failover_count),
        (Some("SlowVolume"), 1)
    );
}

#[test]
fn a_time_that_grows_or_wavers_seldom_changes_the_status() {
    let writes = |kind, millis: fn(u64) -> u64| {
        let (mut world, desired, _) = running(THREE);
        let mut status = one_group(&world, &desired, 0, None);
        let changes = (0..100).filter(|pass| {
            impair(&mut world, 0, kind, millis(*pass));
            first_group(&mut world).steady_impairments(&status);
            let next = one_group(&world, &desired, 0, Some(&status));
            std::mem::replace(&mut status, next) != status
        });
        changes.count()
    };
    assert_eq!(writes(HungVolume, |pass| 3000 + pass * 1000), 6);
    assert_eq!(writes(SlowVolume, |pass| 800 + pass % 2 * 400), 1);
}

#[test]
fn a_master_at_its_bound_on_stored_state_degrades_a_cluster_that_stays_ready() {
    let (status, _, _) = after(|world| broker(world, 0).state_warning = Some("is full".to_owned()));
    assert!(says(&status, T::Degraded, "True", R::StoredStateFull));
    assert!(says(&status, T::Ready, "True", R::AllComponentsReady));
}
