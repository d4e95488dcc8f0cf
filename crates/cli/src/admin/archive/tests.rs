//! The screens of `admin archive`, and when its waits end.

use rmq_admin::{AskError, GroupArchive, Report};
use rmq_protocol::{
    body::{ArchiveGap, ArchiveProblem, ArchiveStatus, ArchiveWindow, SealState},
    remoting::response_code,
};

use super::{change::*, *};
use crate::admin::output::json_line;

const NOON: i64 = 1_896_091_200_000;

fn sound() -> ArchiveStatus {
    ArchiveStatus {
        archived_offset: 4096,
        behind_bytes: 2048,
        behind_millis: 12_000,
        checked_at: Some(NOON),
        incarnation: "20300130T090000Z-1a2b3c4d".to_owned(),
        interval_millis: 30_000,
        is_uploading: true,
        stored_bytes: 3 << 30,
        url: "s3://backups/rocketmq".to_owned(),
        window: Some(ArchiveWindow {
            from: NOON - 86_400_000,
            to: NOON,
        }),
        ..ArchiveStatus::default()
    }
}

fn troubled() -> ArchiveStatus {
    ArchiveStatus {
        behind_millis: 3_900_000,
        gaps: vec![ArchiveGap {
            from: 0,
            to: 1 << 30,
            reason: "the volume was full".to_owned(),
            stored: ArchiveWindow {
                from: NOON - 7_200_000,
                to: NOON - 3_600_000,
            },
        }],
        problem: Some(ArchiveProblem {
            message: "the bucket denied the write".to_owned(),
            reason: "AccessDenied".to_owned(),
            since: NOON,
        }),
        ..sound()
    }
}

fn view<const N: usize>(reports: [Report<ArchiveStatus>; N]) -> ArchiveView {
    let groups = (0..).zip(reports).map(|(index, report)| GroupArchive {
        name: format!("broker-{index}"),
        report,
    });
    ArchiveView {
        groups: groups.collect(),
    }
}

fn silent() -> Report<ArchiveStatus> {
    Report::Silent("broker group broker-1 has no master".into())
}

fn refusal(code: i32) -> AskError {
    AskError::Refused {
        addr: "host:1".to_owned(),
        request: 1,
        code,
        remark: String::new(),
    }
}

#[test]
fn the_screen_and_the_json_are_as_documented() {
    let both = view([Report::Given(sound()), Report::Given(troubled())]);
    let screen = include_str!("../goldens/archive.txt");
    assert_eq!(text::screen(&both), screen.trim_end());
    let partial = view([Report::Given(sound()), silent()]);
    let json = include_str!("../goldens/archive.json");
    assert_eq!(json_line(&partial).unwrap(), json.trim_end());
}

#[test]
fn a_silent_group_is_never_taken_for_one_without_an_archive() {
    let none = view([Report::Absent]);
    assert_eq!(text::screen(&none), text::NO_ARCHIVE);
    assert!(require_sound(&none).is_ok());
    let unknown = view([Report::Absent, silent()]);
    assert!(text::screen(&unknown).ends_with("the recoverable window is unknown"));
    let error = require_sound(&unknown).unwrap_err().to_string();
    assert!(error.starts_with("the archive of broker-1 is unknown"));
}

#[test]
fn the_status_fails_with_the_worst_trouble_and_not_during_the_first_upload() {
    let error = require_sound(&view([Report::Given(troubled())])).unwrap_err();
    assert!(error.to_string().ends_with("denied the write (and 2 more)"));
    assert!(require_sound(&view([Report::Given(sound()), Report::Absent])).is_err());
    let first = ArchiveStatus {
        window: None,
        ..sound()
    };
    assert!(require_sound(&view([Report::Given(first)])).is_ok());
}

#[test]
fn the_status_fails_on_what_a_check_or_a_reader_has_found() {
    let (mut checked, mut read) = (sound(), sound());
    (checked.check_problem, read.read_problem) = (troubled().problem, troubled().problem);
    for status in [checked, read] {
        let error = require_sound(&view([Report::Given(status)])).unwrap_err();
        assert!(
            error.to_string().starts_with("broker-0: the bucket"),
            "{error}"
        );
    }
}

#[test]
fn no_group_is_sealed_while_another_cannot_be() {
    for other in [silent(), Report::Absent] {
        let view = view([Report::Given(sound()), other]);
        let error = check(Goal::Sealed, &view).unwrap_err().to_string();
        assert!(error.starts_with("nothing was sealed"), "{error}");
        assert!(check(Goal::Open { is_forced: false }, &view).is_ok());
    }
    assert!(check(Goal::Flushed, &view([Report::Absent])).is_err());
}

#[test]
fn a_flush_waits_for_what_was_confirmed_at_its_first_response() {
    let mut pursuit = Pursuit::new(Goal::Flushed);
    assert!(pursuit.observe("broker-0", &Ok(Some(sound()))));
    assert!(!pursuit.observe("broker-0", &Ok(Some(sound()))));
    assert!(!pursuit.needs_request("broker-0"));
    let pending = pursuit.pending(&view([Report::Given(sound())]));
    assert_eq!(pending, ["broker-0 has 2.0 KiB left to upload"]);
    assert!(pursuit.outcome(&pending).is_err());
    let later = ArchiveStatus {
        archived_offset: 6144,
        ..sound()
    };
    assert!(pursuit.pending(&view([Report::Given(later)])).is_empty());
}

#[test]
fn a_seal_is_requested_again_of_a_new_master_that_is_open() {
    let sealing = ArchiveStatus {
        seal: SealState::Sealing,
        ..sound()
    };
    let mut pursuit = Pursuit::new(Goal::Sealed);
    for _ in 0..2 {
        pursuit.observe("broker-0", &Ok(Some(sealing.clone())));
        assert!(!pursuit.needs_request("broker-0"));
    }
    assert_eq!(pursuit.pending(&view([Report::Given(sealing)])).len(), 1);
    pursuit.observe("broker-0", &Ok(Some(sound())));
    assert!(pursuit.needs_request("broker-0"));
}

#[test]
fn a_busy_master_is_asked_again_and_a_denial_ends_the_wait_with_an_error() {
    let mut pursuit = Pursuit::new(Goal::Sealed);
    pursuit.observe("broker-0", &Err(refusal(response_code::SYSTEM_BUSY)));
    assert!(pursuit.needs_request("broker-0"));
    pursuit.observe("broker-0", &Err(refusal(response_code::NO_PERMISSION)));
    assert!(pursuit.pending(&view([Report::Given(sound())])).is_empty());
    let error = pursuit.outcome(&[]).unwrap_err().to_string();
    assert!(error.contains("NO_PERMISSION") && error.contains("archive unseal"));
}
