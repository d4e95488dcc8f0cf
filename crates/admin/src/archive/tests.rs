//! The judgements of an archive and of a restore.

use rmq_protocol::body::{
    ArchiveGap, ArchiveProblem, ArchiveWindow, RestorePhase, RestoreStatus, SealState,
};

use super::*;

fn archiving(change: impl FnOnce(&mut ArchiveStatus)) -> Report<ArchiveStatus> {
    let mut status = ArchiveStatus {
        url: "file:///archive".to_owned(),
        interval_millis: 30_000,
        is_uploading: true,
        window: Some(ArchiveWindow { from: 10, to: 90 }),
        ..ArchiveStatus::default()
    };
    change(&mut status);
    Report::Given(status)
}

fn archive<const N: usize>(reports: [Report<ArchiveStatus>; N]) -> ArchiveView {
    let groups = ('a'..).zip(reports).map(|(name, report)| GroupArchive {
        name: name.to_string(),
        report,
    });
    ArchiveView {
        groups: groups.collect(),
    }
}

fn restoring(
    phase: RestorePhase,
    change: impl FnOnce(&mut RestoreStatus),
) -> Report<RestoreStatus> {
    let mut status = RestoreStatus {
        phase,
        ..RestoreStatus::default()
    };
    change(&mut status);
    Report::Given(status)
}

fn restore<const N: usize>(reports: [Report<RestoreStatus>; N]) -> RestoreView {
    let groups = ('a'..).zip(reports).map(|(name, report)| GroupRestore {
        name: name.to_string(),
        report,
    });
    RestoreView {
        groups: groups.collect(),
    }
}

fn silent<T>() -> Report<T> {
    Report::Silent("refused".into())
}

#[test]
fn the_window_of_a_cluster_is_what_all_groups_share_and_unknown_without_one_of_them() {
    let later = || archiving(|it| it.window = Some(ArchiveWindow { from: 20, to: 99 }));
    let shared = archive([archiving(|_| {}), later()]).window();
    assert_eq!(shared, Some(ArchiveWindow { from: 20, to: 90 }));
    for other in [silent(), Report::Absent, archiving(|it| it.window = None)] {
        assert_eq!(archive([later(), other]).window(), None);
    }
}

#[test]
fn troubles_of_all_groups_come_in_the_order_of_their_weight() {
    let problem = ArchiveProblem {
        reason: "AccessDenied".to_owned(),
        ..ArchiveProblem::default()
    };
    let view = archive([
        archiving(|it| it.window = None),
        Report::Absent,
        silent(),
        archiving(|it| it.behind_millis = 150_001),
        archiving(|it| it.gaps.push(ArchiveGap::default())),
        archiving(|it| it.problem = Some(problem)),
        archiving(|it| it.behind_millis = 150_000),
    ]);
    let troubles = view.troubles();
    let named = troubles.iter().map(|(name, it)| (*name, it.reason()));
    let wanted = [
        ("f", "AccessDenied"),
        ("e", "Gap"),
        ("d", "Behind"),
        ("c", "NoResponse"),
        ("b", "NotArchiving"),
        ("a", "FirstUpload"),
    ];
    assert_eq!(named.collect::<Vec<_>>(), wanted);
}

#[test]
fn a_cluster_is_sealed_only_when_every_group_says_so() {
    let sealed = || archiving(|it| it.seal = SealState::Sealed);
    assert_eq!(archive([sealed(), sealed()]).seal(), SealState::Sealed);
    for other in [silent(), Report::Absent, archiving(|_| {})] {
        assert_eq!(archive([sealed(), other]).seal(), SealState::Sealing);
    }
    let open = archive([archiving(|_| {}), silent()]);
    assert_eq!(open.seal(), SealState::Open);
    assert_eq!(archive([]).seal(), SealState::Open);
}

#[test]
fn a_flush_ends_at_the_offset_of_its_request_although_sends_go_on() {
    let then = ArchiveStatus {
        archived_offset: 100,
        behind_bytes: 50,
        ..ArchiveStatus::default()
    };
    let at = |offset, behind| {
        let now = archiving(|it| (it.archived_offset, it.behind_bytes) = (offset, behind));
        archive([now]).groups[0].has_caught_up_with(&then)
    };
    assert_eq!([at(149, 9), at(150, 9), at(120, 0)], [false, true, true]);
    let replica = archive([archiving(|it| it.is_uploading = false)]);
    assert!(!replica.groups[0].has_caught_up_with(&then));
}

#[test]
fn a_restore_is_as_far_as_its_slowest_group_and_never_complete_without_a_response() {
    let done = || {
        restoring(RestorePhase::Completed, |it| {
            (it.done_bytes, it.total_bytes) = (100, 100);
        })
    };
    let copying = restoring(RestorePhase::Copying, |it| {
        (it.done_bytes, it.total_bytes, it.seconds_left) = (99, 100, Some(7));
    });
    let view = restore([done(), copying]);
    let progress = (view.phase(), view.percent(), view.seconds_left());
    assert_eq!(progress, (RestorePhase::Copying, Some(99), Some(7)));
    assert!(restore([done(), Report::Absent]).is_complete());
    let partial = restore([done(), silent()]);
    assert_eq!((partial.is_complete(), partial.percent()), (false, None));
    assert_eq!(
        partial.troubles(),
        [("b", RestoreTrouble::Silent("refused"))]
    );
}

#[test]
fn a_standby_of_a_sealed_source_is_not_behind_and_only_such_a_one_may_be_promoted() {
    let old = STANDBY_BEHIND_MILLIS + 1;
    let standby = |is_sealed| {
        restoring(RestorePhase::Following, |it| {
            (it.behind_millis, it.is_sealed) = (Some(old), is_sealed);
        })
    };
    let view = restore([standby(true), standby(false), silent()]);
    assert_eq!(view.troubles()[1..], [("b", RestoreTrouble::Behind(old))]);
    assert_eq!(view.unsealed(), [&view.groups[1], &view.groups[2]]);
}

#[test]
fn only_a_missing_endpoint_means_that_a_broker_restores_nothing() {
    assert_eq!(restore_report(404, "not found"), Report::Absent);
    let copying = restore_report(200, r#"{"phase":"Copying","ofALaterRelease":1}"#);
    assert_eq!(copying, restoring(RestorePhase::Copying, |_| {}));
    for (status, body) in [(200, "<html>"), (503, "{}")] {
        assert!(restore_report(status, body).silence().is_some(), "{body}");
    }
}
