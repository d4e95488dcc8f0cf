//! The archive: a restore to any moment of the window gives the confirmed log and the tables of that moment,
//! and every retained message can be read.
//!
//! `SIM_SEEDS=2000 cargo test --profile sim -p rmq-sim archive:: -- --nocapture` runs more seeds, from
//! `SIM_FIRST` on.

use rmq_sim::archive::{
    Bug, Counts, RUN_HOURS, Report, Violation, run, run_emptying, run_retaining,
};

/// Every test run checks the seeds below this one without a bug.
const USUAL_SEEDS: u64 = 2;

fn number(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).map_or(otherwise, |text| {
        text.parse().expect("SIM_FIRST and SIM_SEEDS are numbers")
    })
}

type Run = fn(u64, Option<Bug>) -> Report;

/// Checks that no seed breaks a promise, and that each of the counted things has happened.
fn holds<const N: usize>(run: Run, seeds_max: u64, counted: fn(Counts) -> [u64; N]) {
    let first = number("SIM_FIRST", 0);
    let seeds = number("SIM_SEEDS", rmq_testing::effort(USUAL_SEEDS, 8)).min(seeds_max);
    let (mut total, mut failed) = (Counts::default(), Vec::new());
    for seed in first..first + seeds {
        let report = run(seed, None);
        total += report.counts;
        if let Some(violation) = report.violation {
            if failed.is_empty() {
                println!("{}", report.story);
            }
            failed.push((seed, violation));
        }
    }
    println!("{} hours: {total:?}", seeds as i64 * RUN_HOURS);
    assert_eq!(failed, []);
    assert!(seeds < 8 || !counted(total).contains(&0), "{total:?}");
}

#[test]
fn every_restore_gives_its_moment_over_all_seeds() {
    holds(run, u64::MAX, |it| {
        [
            it.restores,
            it.forks,
            it.deposed_heads,
            it.disasters,
            it.gaps,
            it.expired,
        ]
    });
}

#[test]
fn every_retained_message_stays_readable_and_nothing_is_left_behind_over_all_seeds() {
    // Such a run takes several times as long.
    holds(run_retaining, 200, |it| {
        [
            it.compacted_reads,
            it.deposed_steps,
            it.compacted_forks,
            it.swept,
        ]
    });
}

#[test]
fn an_empty_volume_after_a_change_of_replicas_continues_its_history_or_reports_it() {
    // The group of the first seed still shares a branch with its archive. The broker of the second shares nothing.
    for (report, event) in [
        (run_retaining(8, None), "a forced election, at 53248"),
        (run_emptying(35), "volume is emptied"),
    ] {
        assert!(report.story.contains(event), "{}", report.story);
        assert_eq!(report.violation, None, "{}", report.story);
    }
}

#[test]
fn history_that_is_set_aside_although_a_branch_is_shared_is_found() {
    let report = run_retaining(8, Some(Bug::EmptyVolumeForgetsBranches));
    assert_eq!(
        report.violation,
        Some(Violation::Unreadable),
        "{}",
        report.story
    );
}

fn is_found(bug: Bug, expected: &[Violation]) {
    is_found_by(run, 0, bug, expected);
}

/// The search begins at `first`, which saves time while that seed finds the bug.
fn is_found_by(run: Run, first: u64, bug: Bug, expected: &[Violation]) {
    let fails = |seed: &u64| {
        run(*seed, Some(bug))
            .violation
            .is_some_and(|it| expected.contains(&it))
    };
    let found = (first..first + 60).find(fails);
    let seed = found.expect("a seed finds the bug");
    println!("{bug:?} is found by seed {seed}");
    if seed >= USUAL_SEEDS {
        assert_eq!(run(seed, None).violation, None);
    }
}

#[test]
fn a_single_broker_that_begins_no_branch_at_its_start_is_found() {
    is_found(Bug::NoBranchAtStart, &[Violation::WrongBytes]);
}

#[test]
fn a_master_that_uploads_unconfirmed_bytes_is_found() {
    is_found(Bug::UploadsUnconfirmed, &[Violation::Unconfirmed]);
}

#[test]
fn a_successor_that_does_not_go_back_to_the_fork_is_found() {
    is_found(Bug::IgnoresFork, &[Violation::WrongBytes]);
}

#[test]
fn a_volume_that_deletes_files_before_they_are_archived_is_found() {
    is_found(Bug::NoHold, &[Violation::NeedlessGap]);
}

#[test]
fn a_restore_without_the_retained_log_is_found() {
    is_found(Bug::IgnoresRetention, &[Violation::StartsTooLate]);
}

#[test]
fn a_restore_that_moves_its_end_after_an_interruption_is_found() {
    is_found(Bug::PlansAgain, &[Violation::WrongEnd]);
}

#[test]
fn a_line_that_drops_retained_messages_before_compaction_begins_is_found() {
    is_found_by(
        run_retaining,
        7,
        Bug::NoHoldForRetention,
        &[Violation::Unreadable],
    );
}

#[test]
fn a_master_that_compacts_without_its_topics_is_found() {
    is_found_by(
        run_retaining,
        2,
        Bug::CompactsWithoutTopics,
        &[Violation::Unreadable],
    );
}

#[test]
fn a_deleted_topic_that_is_served_as_its_successor_is_found() {
    is_found_by(
        run_retaining,
        0,
        Bug::IgnoresDeletion,
        &[Violation::WrongMessage],
    );
}

#[test]
fn a_compactor_that_keeps_expired_messages_is_found() {
    is_found_by(run_retaining, 22, Bug::KeepsExpired, &[Violation::Expired]);
}

#[test]
fn a_deletion_within_the_grace_period_is_found() {
    is_found_by(run_retaining, 0, Bug::NoGrace, &[Violation::DeletedEarly]);
}

#[test]
fn a_successor_that_leaves_garbage_behind_is_found() {
    is_found_by(
        run_retaining,
        0,
        Bug::SuccessorDeletesNothing,
        &[Violation::LeftBehind],
    );
}

#[test]
fn a_compactor_that_goes_by_the_wall_clock_is_found() {
    let losses = [Violation::Unreadable, Violation::DeletedEarly];
    is_found_by(run_retaining, 0, Bug::CompactsByWallClock, &losses);
}
