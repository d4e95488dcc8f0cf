//! What `up` prints and does while brokers restore.

use super::watch::{Aim, Step, Watch};
use rmq_admin::{GroupRestore, Report, RestoreView};
use rmq_protocol::body::{ArchiveGap, ArchiveProblem, RestorePhase, RestoreStatus};
use std::time::Duration;

fn status(phase: RestorePhase) -> RestoreStatus {
    RestoreStatus {
        phase,
        behind_millis: Some(12_000),
        done_bytes: 1 << 30,
        total_bytes: 4 << 30,
        incarnation: "first".to_owned(),
        restored_to: Some(0),
        ..RestoreStatus::default()
    }
}

fn failing(reason: &str) -> RestoreStatus {
    RestoreStatus {
        gaps: Vec::from_iter((reason == "Gaps").then(ArchiveGap::default)),
        problem: Some(ArchiveProblem {
            reason: reason.to_owned(),
            message: "why".to_owned(),
            since: 0,
        }),
        ..status(RestorePhase::Copying)
    }
}

fn look(watch: &mut Watch, statuses: &[RestoreStatus], seconds: u64) -> (String, Step) {
    let groups = ('a'..).zip(statuses).map(|(name, status)| GroupRestore {
        name: name.to_string(),
        report: Report::Given(status.clone()),
    });
    let view = RestoreView {
        groups: groups.collect(),
    };
    let (lines, step) = watch.look(&view, Duration::from_secs(seconds));
    (lines.join("\n"), step)
}

#[test]
fn a_restore_shows_its_share_and_the_time_left_and_ends_with_its_notes() {
    let mut watch = Watch::new(Aim::Complete);
    let copying = [RestoreStatus {
        seconds_left: Some(90),
        ..status(RestorePhase::Copying)
    }];
    let line = "restoring: 1.0 GiB of 4.0 GiB (25%), 1 min 30 s left";
    let lines = [0, 1, 2, 864_000].map(|at| look(&mut watch, &copying, at));
    assert_eq!(
        lines,
        [line, "", line, line].map(|it| (it.to_owned(), Step::Wait))
    );
    let done = RestoreStatus {
        notes: vec!["set a password".to_owned()],
        ..status(RestorePhase::Completed)
    };
    let end = "restored a to 1970-01-01T00:00:00.000Z from incarnation first (4.0 GiB)\n\
               note: set a password";
    assert_eq!(
        look(&mut watch, &[done], 864_001),
        (end.to_owned(), Step::Done)
    );
}

#[test]
fn an_outage_is_printed_once_and_a_gap_ends_the_restore_with_its_flag() {
    let mut watch = Watch::new(Aim::Complete);
    let away = [failing("Unreachable")];
    let (lines, step) = look(&mut watch, &away, 0);
    assert!(lines.starts_with("warning: a cannot go on and keeps trying: why"));
    assert_eq!(
        (step, look(&mut watch, &away, 10).0),
        (Step::Wait, String::new())
    );
    let (_, step) = look(&mut watch, &[failing("Gaps")], 11);
    assert!(matches!(step, Step::Refuse(why) if why.ends_with("with --accept-gaps")));
}

#[test]
fn a_lost_bucket_ends_neither_a_forced_promotion_nor_a_standby_that_has_caught_up() {
    let lost = [failing("BucketMissing")];
    let step = |aim| look(&mut Watch::new(aim), &lost, 0).1;
    assert_eq!(
        [step(Aim::Force), step(Aim::Follow)],
        [Step::Wait, Step::Wait]
    );
    assert_eq!(
        step(Aim::CatchUp),
        Step::Refuse("cannot restore a: why".to_owned())
    );
    assert!(matches!(step(Aim::AwaitSeals), Step::Refuse(why) if why.ends_with("--force")));
}

#[test]
fn a_standby_is_announced_once_and_then_shows_its_lag_every_minute() {
    let mut watch = Watch::new(Aim::CatchUp);
    let following = [status(RestorePhase::Following)];
    let line = "standby: 12 s behind, complete until 1970-01-01T00:00:00.000Z".to_owned();
    assert_eq!(
        look(&mut watch, &following, 0),
        (line.clone(), Step::Announce)
    );
    assert_eq!(look(&mut watch, &[status(RestorePhase::Copying)], 30).0, "");
    assert_eq!(look(&mut watch, &following, 60), (line, Step::Wait));
}

#[test]
fn a_planned_promotion_begins_only_when_every_group_holds_its_seal() {
    let mut watch = Watch::new(Aim::AwaitSeals);
    let open = status(RestorePhase::Following);
    let sealed = RestoreStatus {
        is_sealed: true,
        ..open.clone()
    };
    let (line, step) = look(&mut watch, &[sealed.clone(), open], 0);
    assert!(line.starts_with("waiting for the seal of b: ") && line.ends_with("last 12 s"));
    let both = [sealed.clone(), sealed];
    let steps = [1, 2].map(|at| look(&mut watch, &both, at).1);
    assert_eq!((step, steps), (Step::Wait, [Step::Promote, Step::Wait]));
}

#[test]
fn a_promotion_does_not_ask_for_a_seal_before_it_has_read_the_source() {
    let restarted = RestoreStatus {
        source_written_at: None,
        ..status(RestorePhase::Following)
    };
    let mut watch = Watch::new(Aim::Complete);
    assert_eq!(look(&mut watch, &[restarted], 0).0, "promoting");
}
