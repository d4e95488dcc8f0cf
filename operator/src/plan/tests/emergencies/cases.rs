//! Single emergencies and edits.

use super::run::{Manifest, Planted, Run, Violation};
use super::{BAD_IMAGE, LONG_MILLIS, PRODUCTION};

fn production() -> Run {
    Run::at_rest(PRODUCTION)
}

fn restarted(run: &Run) -> Vec<&str> {
    let pods = run
        .story
        .iter()
        .filter_map(|line| line.strip_prefix("  restart pod "));
    pods.filter_map(|line| line.split(':').next()).collect()
}

fn lose_replicas(run: &mut Run) {
    run.lose(1, true);
    run.lose(2, true);
    run.passes(4).unwrap();
    assert!(!run.is_writable);
}

#[test]
fn with_two_of_three_members_down_a_lower_minimum_ends_the_outage() {
    let mut run = production();
    lose_replicas(&mut run);
    assert!(run.advice().contains("lower replication.minInSync to 1"));
    assert_eq!(run.lower_to(1), Ok(()), "{}", run.tell());
    assert_eq!(restarted(&run), [""; 0]);

    let mut run = production();
    run.planted = Some(Planted::NeedsRestart);
    lose_replicas(&mut run);
    assert_eq!(run.lower_to(1), Err(Violation::AdviceFailed));
}

#[test]
fn a_group_gives_up_its_replicas_and_its_minimum_in_one_edit_without_refusing_a_send() {
    let alone = |run: &Run| Manifest {
        replicas: 0,
        min_in_sync: 1,
        ..run.manifest
    };
    let mut run = production();
    run.edit(alone(&run));
    assert_eq!((run.rest(), run.refusals), (Ok(()), 0), "{}", run.tell());
    assert_eq!(restarted(&run), [""; 0]);

    let mut run = production();
    run.planted = Some(Planted::JudgesByManifest);
    run.edit(alone(&run));
    assert_eq!(run.rest(), Err(Violation::EditStoppedSends));
}

#[test]
fn the_minimum_changes_in_both_directions_without_a_restart() {
    let mut run = production();
    for min_in_sync in [3, 1, 2] {
        run.edit(Manifest {
            min_in_sync,
            ..PRODUCTION
        });
        assert_eq!((run.rest(), run.refusals), (Ok(()), 0), "{}", run.tell());
    }
    assert_eq!(restarted(&run), [""; 0]);
}

#[test]
fn a_higher_minimum_waits_for_the_members_that_it_needs() {
    let mut run = production();
    run.lose(2, true);
    run.edit(Manifest {
        min_in_sync: 3,
        ..PRODUCTION
    });
    run.passes(10).unwrap();
    let says = "minInSync rises from 2 to 3 once that many members are ready and in sync";
    assert!(run.plan.waits.iter().any(|wait| wait.reason == says));
    assert_eq!(run.recorded, 2);
    run.world.no_room.clear();
    assert_eq!((run.rest(), run.refusals), (Ok(()), 0), "{}", run.tell());
}

#[test]
fn a_minimum_that_needs_every_member_waits_for_the_rollout_of_the_same_edit() {
    let mut run = production();
    run.edit(Manifest {
        min_in_sync: 3,
        image: "new-2",
        ..PRODUCTION
    });
    assert_eq!((run.rest(), run.refusals), (Ok(()), 0), "{}", run.tell());
}

#[test]
fn a_single_broker_accepts_sends_while_the_replicas_of_its_higher_minimum_copy() {
    let mut run = Run::at_rest(Manifest {
        replicas: 0,
        min_in_sync: 1,
        ..PRODUCTION
    });
    run.edit(PRODUCTION);
    assert_eq!((run.rest(), run.refusals), (Ok(()), 0), "{}", run.tell());
}

#[test]
fn replicas_get_a_mended_template_although_their_master_has_long_been_unready_for_lack_of_them() {
    let mut run = production();
    lose_replicas(&mut run);
    run.pass(LONG_MILLIS, usize::MAX).unwrap();
    run.edit(Manifest {
        image: "new-2",
        ..PRODUCTION
    });
    run.passes(40).unwrap();
    assert!(
        ["a-broker-0-1", "a-broker-0-2"]
            .iter()
            .all(|pod| restarted(&run).contains(pod)),
        "{}",
        run.tell()
    );
}

#[test]
fn a_pod_that_is_lost_around_the_halt_of_a_rollout_returns_with_the_image_that_works() {
    for passes in 0..12 {
        let mut run = production();
        run.edit(Manifest {
            image: BAD_IMAGE,
            ..PRODUCTION
        });
        run.passes(2 + passes).unwrap();
        run.lose(1, false);
        run.passes(12).unwrap();
        assert!(
            run.group().pods.iter().all(|pod| pod.ready),
            "{}",
            run.tell()
        );
        let writes = run.world.writes;
        run.passes(5).unwrap();
        assert_eq!(run.world.writes, writes);
        run.correct_image();
        assert_eq!((run.rest(), run.refusals), (Ok(()), 0), "{}", run.tell());
    }
}
