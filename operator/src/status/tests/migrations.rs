//! What the status says of a migration, and how seldom it changes.

use super::*;
use crate::plan::tests::migrations::{enter, following};
use rmq_admin::{OldConsumer, OldConsumers, Report};
use rmq_protocol::body::MigrationPhase;

fn look(
    world: &World,
    desired: &Desired,
    before: Option<&RocketMQClusterStatus>,
) -> RocketMQClusterStatus {
    let plan = plan(&world.observed, desired, world.now);
    cluster(&facts(world, desired, &plan, before), &[])
}

#[test]
fn followers_are_neither_ready_nor_broken() {
    let (mut world, desired) = following("brokers: {groups: 2, replicasPerGroup: 2}");
    let status = look(&world, &desired, None);
    assert_eq!(status.phase, Some(Phase::Migrating));
    for (kind, truth, reason) in [
        (T::Ready, "False", R::Migrating),
        (T::Available, "False", R::Migrating),
        (T::Migrated, "False", R::Following),
        (T::Degraded, "False", R::AllHealthy),
        (T::RoutesConsistent, "True", R::Agreed),
        (T::ReplicationHealthy, "True", R::AllInSync),
    ] {
        assert!(
            says(&status, kind, truth, reason),
            "{:?}",
            condition(&status, kind)
        );
    }
    // So the NameServers are not told to expect it.
    assert!(is_being_made(&one_group(&world, &desired, 0, None)));

    enter(&mut world, 0, MigrationPhase::Merging);
    let status = look(&world, &desired, Some(&status));
    assert_eq!(status.phase, Some(Phase::Migrating));
    assert!(says(&status, T::Available, "True", R::WritesServed));
    assert!(says(&status, T::Migrated, "False", R::CuttingOver));
}

#[test]
fn a_group_that_fails_after_its_cut_over_is_not_hidden_by_a_follower() {
    let (mut world, desired) = following("brokers: {groups: 2}");
    enter(&mut world, 1, MigrationPhase::Completed);
    let before = look(&world, &desired, None);
    let group = world.observed.groups.get_mut(&1).unwrap();
    group.brokers.insert(0, Answer::Unknown("gone".to_owned()));
    let seen = group.migration.as_mut().unwrap();
    (seen.report, seen.was_promoted) = (Report::Silent("gone".into()), true);
    let status = look(&world, &desired, Some(&before));
    assert_eq!(status.phase, Some(Phase::Unavailable));
    assert!(says(&status, T::Migrated, "Unknown", R::NoResponse));
    let entry = &status.migration.unwrap().groups[1];
    assert!(entry.promoted_at.is_some() && entry.problem.is_some());
}

#[test]
fn stray_messages_degrade_the_cluster_and_long_lists_are_bounded() {
    let (mut world, desired) = following("brokers: {groups: 1}");
    enter(&mut world, 0, MigrationPhase::Completed);
    assert!(says(
        &look(&world, &desired, None),
        T::Migrated,
        "True",
        R::Completed
    ));
    let report = enter(&mut world, 0, MigrationPhase::Completed);
    (report.stray_bytes, report.stray_messages) = (9, vec!["id".to_owned(); 99]);
    let consumer = OldConsumer {
        group: "billing".to_owned(),
        client_id: "a@1".to_owned(),
    };
    world.observed.migration.consumers = Some(OldConsumers {
        on_old: vec![consumer; 99],
        ..OldConsumers::default()
    });
    let status = look(&world, &desired, None);
    assert!(says(&status, T::Degraded, "True", R::StrayMessages));
    let migration = status.migration.unwrap();
    assert_eq!(migration.groups[0].stray_messages.len(), 20);
    let consumers = migration.consumers.unwrap();
    assert_eq!((consumers.on_old_count, consumers.on_old.len()), (99, 50));
}

#[test]
fn the_lag_is_written_every_fifteen_seconds_and_a_phase_at_once() {
    let (mut world, desired) = following("brokers: {groups: 1}");
    enter(&mut world, 0, MigrationPhase::Copying).behind_bytes = 9_000_000;
    let first = look(&world, &desired, None);
    enter(&mut world, 0, MigrationPhase::Copying).behind_bytes = 5_000_000;
    assert_eq!(look(&world, &desired, Some(&first)), first);
    world.now = world.now.plus_millis(16_000);
    let second = look(&world, &desired, Some(&first));
    assert_eq!(
        second.migration.as_ref().unwrap().groups[0].behind_bytes,
        Some(5_000_000)
    );
    enter(&mut world, 0, MigrationPhase::Following);
    assert!(says(
        &look(&world, &desired, Some(&second)),
        T::Migrated,
        "False",
        R::Following
    ));
}
