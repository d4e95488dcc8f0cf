//! What the status says of an archive and of a restore, and how seldom it changes.

use super::*;
use crate::plan::tests::restores::restoring;
use rmq_admin::{GroupArchive, GroupRestore, Report};
use rmq_protocol::body::{
    ArchiveProblem, ArchiveStatus, ArchiveWindow, RestorePhase, RestoreStatus,
};

/// The status after `before`, which the record of a restore comes from.
fn look(world: &World, desired: &Desired, before: &RocketMQClusterStatus) -> RocketMQClusterStatus {
    let mut desired = desired.clone();
    desired.restore = before.restore.clone().or(desired.restore);
    let plan = plan(&world.observed, &desired, world.now);
    cluster(&facts(world, &desired, &plan, Some(before)), &[])
}

fn events(before: &RocketMQClusterStatus, after: &RocketMQClusterStatus) -> Vec<EventReason> {
    let notes = of_change(Some(before), after).into_iter();
    notes.map(|note| note.reason).collect()
}

fn problem(reason: &str, message: &str) -> ArchiveProblem {
    ArchiveProblem {
        reason: reason.to_owned(),
        message: message.to_owned(),
        since: 0,
    }
}

fn uploading(to: i64, problem: Option<ArchiveProblem>) -> Report<ArchiveStatus> {
    Report::Given(ArchiveStatus {
        is_uploading: true,
        window: Some(ArchiveWindow { from: 1500, to }),
        problem,
        ..ArchiveStatus::default()
    })
}

fn upload(world: &mut World, reports: [Report<ArchiveStatus>; 2]) {
    let names = ["broker-0", "broker-1"].map(str::to_owned).into_iter();
    let groups = names
        .zip(reports)
        .map(|(name, report)| GroupArchive { name, report });
    world.observed.archive.uploads.groups = groups.collect();
}

fn archiving() -> (World, Desired, RocketMQClusterStatus) {
    let (mut world, desired) = (World::new(), desired("archive: {url: 's3://a'}"));
    let before = run(&mut world, &desired, None, 30);
    upload(&mut world, [uploading(9900, None), uploading(20_000, None)]);
    let status = look(&world, &desired, &before);
    (world, desired, status)
}

#[test]
fn the_window_is_what_all_groups_share_and_moves_once_a_minute() {
    let (mut world, desired, first) = archiving();
    assert!(says(&first, T::Archived, "True", R::UpToDate));
    let summary = |status: &RocketMQClusterStatus| status.archive.clone().unwrap().summary;
    assert_eq!(summary(&first), "1970-01-01T00:00:02Z/1970-01-01T00:00:09Z");
    upload(
        &mut world,
        [uploading(30_000, None), uploading(30_000, None)],
    );
    world.now = world.now.plus_millis(59_000);
    assert_eq!(look(&world, &desired, &first), first);
    world.now = world.now.plus_millis(1_000);
    let second = look(&world, &desired, &first);
    assert!(summary(&second).ends_with("00:00:30Z"));
    world.now = world.now.plus_millis(600_000);
    assert_eq!(look(&world, &desired, &second), second);
}

#[test]
fn a_failure_or_a_silent_group_is_named_at_once_and_the_cluster_stays_ready() {
    let (mut world, desired, first) = archiving();
    for (word, reason) in [("AccessDenied", R::AccessDenied), ("Novel", R::Failing)] {
        let denied = uploading(9900, Some(problem(word, "grant it")));
        upload(&mut world, [denied.clone(), denied]);
        let status = look(&world, &desired, &first);
        assert!(says(&status, T::Archived, "False", reason));
        let message = &condition(&status, T::Archived).message;
        assert_eq!(message, "broker-0, broker-1: grant it");
        assert_eq!(events(&first, &status), [EventReason::ArchiveUnhealthy]);
        assert_eq!(status.phase, Some(Phase::Ready));
    }
    upload(
        &mut world,
        [uploading(9900, None), Report::Silent("away".into())],
    );
    let status = look(&world, &desired, &first);
    assert!(says(&status, T::Archived, "Unknown", R::NoResponse));
    let archive = status.archive.unwrap();
    assert_eq!(archive.silent_groups, ["broker-1"]);
    assert_eq!(archive.recoverable_to, None);
}

fn report(world: &mut World, incarnations: [&str; 2], status: &RestoreStatus) {
    let group = |(index, incarnation): (usize, &str)| GroupRestore {
        name: format!("broker-{index}"),
        report: Report::Given(RestoreStatus {
            incarnation: incarnation.to_owned(),
            ..status.clone()
        }),
    };
    world.observed.archive.restore.groups =
        incarnations.into_iter().enumerate().map(group).collect();
}

fn copied(phase: RestorePhase, done_bytes: u64) -> RestoreStatus {
    RestoreStatus {
        phase,
        done_bytes,
        total_bytes: 100,
        ..RestoreStatus::default()
    }
}

#[test]
fn a_restore_shows_its_progress_at_a_pace_and_a_remedy_in_the_words_of_the_manifest() {
    let (mut world, desired) = restoring("brokers: {groups: 2}", false);
    report(&mut world, ["a", "a"], &copied(RestorePhase::Copying, 40));
    let first = look(&world, &desired, &RocketMQClusterStatus::default());
    assert_eq!(first.phase, Some(Phase::Restoring));
    assert!(condition(&first, T::Ready).message.starts_with("40 %"));
    let mut later = copied(RestorePhase::Copying, 50);
    report(&mut world, ["a", "a"], &later);
    assert_eq!(look(&world, &desired, &first), first);
    world.now = world.now.plus_millis(15_000);
    assert_eq!(
        look(&world, &desired, &first).restore.unwrap().percent,
        Some(50)
    );
    later.problem = Some(problem("Gaps", "set restoreAcceptGaps=true"));
    report(&mut world, ["a", "a"], &later);
    let status = look(&world, &desired, &first);
    assert!(says(&status, T::Restored, "False", R::Gaps));
    let message = &condition(&status, T::Restored).message;
    assert!(message.contains("restoreFrom.acceptGaps"), "{message}");
    assert_eq!(events(&first, &status), [EventReason::RestoreStalled]);
}

#[test]
fn a_restore_ends_when_all_groups_have_a_master_and_the_same_incarnation() {
    let (_, desired) = restoring("brokers: {groups: 2}", false);
    let mut world = World::new();
    run(
        &mut world,
        &super::desired("brokers: {groups: 2}"),
        None,
        30,
    );
    let mut ended = copied(RestorePhase::Completed, 100);
    ended.notes.push("alice needs a new password".to_owned());
    report(&mut world, ["a", "b"], &ended);
    let first = look(&world, &desired, &RocketMQClusterStatus::default());
    assert!(says(&first, T::Restored, "False", R::IncarnationMismatch));
    let groups = &first.restore.as_ref().unwrap().groups;
    assert!(groups[0].completed_at.is_some() && groups[1].completed_at.is_none());
    report(&mut world, ["a", "a"], &ended);
    let last = look(&world, &desired, &first);
    assert!(says(&last, T::Restored, "True", R::Completed));
    assert!(condition(&last, T::Restored).message.contains("alice"));
    assert!(events(&first, &last).contains(&EventReason::RestoreCompleted));
    world.observed.archive.restore.groups.clear();
    assert_eq!(look(&world, &desired, &last).restore, last.restore);
}

#[test]
fn a_standby_shows_its_lag_and_is_neither_degraded_nor_in_progress() {
    let (mut world, desired) = restoring("brokers: {replicasPerGroup: 1}", true);
    let mut following = copied(RestorePhase::Following, 100);
    following.behind_millis = Some(42_000);
    report(&mut world, ["a", "a"], &following);
    let status = look(&world, &desired, &RocketMQClusterStatus::default());
    assert_eq!(status.phase, Some(Phase::Standby));
    assert!(says(&status, T::Degraded, "False", R::AllHealthy));
    assert!(says(&status, T::Progressing, "False", R::Idle));
    assert_eq!(status.restore.unwrap().behind_seconds, Some(42));
}

#[test]
fn a_sealed_cluster_is_not_writable_and_says_why() {
    let (mut world, desired, open) = archiving();
    let sealed = Report::Given(ArchiveStatus {
        seal: rmq_protocol::body::SealState::Sealed,
        ..ArchiveStatus::default()
    });
    upload(&mut world, [sealed.clone(), sealed]);
    let status = look(&world, &desired, &open);
    assert!(says(&status, T::Ready, "False", R::Sealed));
    assert!(says(&status, T::Degraded, "False", R::AllHealthy));
    assert_eq!(status.groups.as_ref().unwrap().writable, 0);
    let group = one_group(&world, &desired, 0, None);
    assert!(!group.writable && group.is_working());
    assert!(group.unwritable_reason.unwrap().contains("unseal"));

    upload(&mut world, [uploading(9900, None), uploading(9900, None)]);
    assert_eq!(look(&world, &desired, &status).phase, Some(Phase::Ready));
}
