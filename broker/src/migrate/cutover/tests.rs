//! The machine against a model of the old cluster, with a crash or a restart at every step.

mod model;

use rmq_protocol::body::{CutOver, MigrationPhase as Phase};

use super::{
    keys,
    machine::{Action, Machine},
    own::{Offsets, news},
    record::Record,
};
use model::{Place, World};

/// Runs until the machine has nothing to do or has watched for a while. `each` may interfere before each action,
/// and says whether the master crashes: `Some(true)` after that action took effect, `Some(false)` before.
fn run(
    world: &mut World,
    mut each: impl FnMut(usize, &mut World, &mut Machine) -> Option<bool>,
) -> (Machine, usize) {
    world.saved = Record::plan(world.survey(), &wanted()).unwrap();
    let (mut machine, mut watched) = (Machine::new(world.saved.clone()), 0);
    for step in 0..20_000 {
        let crash = each(step, world, &mut machine);
        let Some(action) = machine.next(world.now, world.is_promoted) else {
            return (machine, step);
        };
        if crash != Some(false) {
            let outcome = world.perform(&action, machine.record());
            machine.done(world.now, &action, outcome);
        }
        if crash.is_some() {
            machine = Machine::new(world.saved.clone());
        }
        watched += usize::from(world.saved.phase == Phase::Completed);
        if watched > 40 {
            return (machine, step - 30);
        }
    }
    panic!("the cut-over does not end: {machine:?}");
}

fn wanted() -> CutOver {
    CutOver {
        ordered_topics: vec!["ordered".to_owned()],
        route_refresh_millis: None,
    }
}

fn worlds() -> [World; 4] {
    [(true, true), (true, false), (false, true), (false, false)]
        .map(|(is_v5, has_other_group)| World::new(is_v5, has_other_group))
}

/// Calls `case` with a fresh world for each step of an undisturbed cut-over. Polls that repeat count twice.
fn at_every_step(case: impl Fn(usize, World)) {
    for world in worlds() {
        let (mut kinds, mut last) = (Vec::new(), None);
        let (_, steps) = run(&mut world.clone(), |_, world, machine| {
            let next = machine.clone().next(world.now, world.is_promoted);
            let next = next.as_ref().map(std::mem::discriminant);
            let state = (machine.record().phase, machine.detail().to_owned());
            kinds.push((state, std::mem::replace(&mut last, next), next));
            None
        });
        for (step, kind) in kinds.iter().enumerate().take(steps) {
            if kinds[..step].iter().filter(|it| *it == kind).count() < 2 {
                case(step, world.clone());
            }
        }
    }
}

fn assert_taken_over(world: &World) {
    assert_eq!(world.saved.phase, Phase::Completed);
    assert_eq!(world.dropped, 0, "a timer or a revival was dropped");
    assert!(!world.has_skipped, "a delayed message was lost");
    assert_eq!(world.log_end, world.copied + world.saved.stray_bytes);
    assert_eq!(world.routes, [Place::New, Place::New]);
    assert!(world.route_perms.values().all(|perm| *perm == 6));
    assert!(!world.takes_writes());
    assert_eq!(world.config[keys::ID], "1000");
    assert_eq!(world.slave_id, 1001);
}

fn assert_restored(world: &World) {
    assert_eq!(world.saved.phase, Phase::None);
    assert!(!world.is_promoted);
    assert_eq!(world.dropped, 0, "a timer or a revival was dropped");
    assert!(!world.has_skipped, "a delayed message was lost");
    assert_eq!(world.config, world.original);
    assert_eq!(world.routes, [Place::Old, Place::Old]);
    assert!(world.route_perms.values().all(|perm| *perm == 6));
    assert_eq!(world.slave_id, 1);
}

#[test]
fn sends_pause_briefly_and_only_after_clients_have_left_the_unordered_topics() {
    for mut world in worlds() {
        run(&mut world, |_, _, _| None);
        assert_taken_over(&world);
        let (fenced_at, routed_at) = (world.fenced_at.unwrap(), world.routed_at.unwrap());
        assert!(routed_at - fenced_at < 3000);
        if world.has_other_group {
            assert!(fenced_at >= world.drained_at.unwrap() + 30_000);
        } else {
            assert_eq!(world.drained_at, None);
            assert!(fenced_at < 8000);
        }
        assert!(world.merged_at >= routed_at + 60_000);
    }
}

#[test]
fn a_crash_at_any_step_loses_nothing_and_never_takes_queues_from_an_ordered_topic() {
    at_every_step(|at, world| {
        for is_done in [false, true] {
            let mut world = world.clone();
            run(&mut world, |step, _, _| (step == at).then_some(is_done));
            assert_taken_over(&world);
            assert_eq!(world.saved.stray_bytes, 0);
            assert!(!world.has_moved_keys, "step {at}");
        }
    });
}

#[test]
fn a_response_that_is_lost_at_any_step_is_made_up_for() {
    at_every_step(|at, mut world| {
        run(&mut world, |step, world, _| {
            world.loses_response = step == at;
            None
        });
        assert_taken_over(&world);
    });
}

#[test]
fn an_abort_at_any_step_restores_everything_or_is_refused_even_if_it_crashes() {
    at_every_step(|at, world| {
        for crash_after in 1..12 {
            let (mut world, mut is_aborted) = (world.clone(), false);
            run(&mut world, |step, world, machine| {
                if step == at {
                    is_aborted = machine.abort(world.is_promoted).is_ok();
                }
                (step == at + crash_after).then_some(true)
            });
            if is_aborted {
                assert_restored(&world);
            } else {
                assert_taken_over(&world);
                return;
            }
        }
    });
}

#[test]
fn an_old_master_that_restarts_without_its_fence_is_fenced_again_and_its_writes_are_reported() {
    at_every_step(|at, mut world| {
        run(&mut world, |step, world, _| {
            if step == at {
                world.restart(false);
            }
            None
        });
        assert_taken_over(&world);
        let record = &world.saved;
        assert_eq!(record.stray_bytes > 0, !record.stray_messages.is_empty());
        assert!(!world.has_merged_strays, "step {at}");
    });
}

#[test]
fn an_old_master_that_restarts_with_its_rewritten_file_can_start_and_changes_nothing() {
    at_every_step(|at, mut world| {
        run(&mut world, |step, world, _| {
            if step == at {
                world.restart(true);
            }
            None
        });
        assert_taken_over(&world);
        assert_eq!(world.saved.stray_bytes, 0);
    });
}

#[test]
fn a_copy_that_stays_different_gives_the_writes_back_and_says_why() {
    let mut world = World::new(true, true);
    world.differs = true;
    run(&mut world, |_, _, _| None);
    assert_restored(&world);
    assert_eq!(world.saved.notes, ["the cut-over was aborted: queue 0"]);
    assert!(world.reopened_at - world.fenced_at.unwrap() < 8000);
}

#[test]
fn an_old_master_that_is_away_is_awaited_before_the_promotion_and_not_after_it() {
    let mut world = World::new(false, false);
    run(&mut world, |_, world, _| {
        let is_early = world.fenced_at.is_some() && world.now < 100_000;
        world.is_away = is_early || world.is_promoted;
        None
    });
    assert_eq!(world.saved.phase, Phase::Completed);
    assert!(world.routed_at.unwrap() > 100_000);
}

#[test]
fn nothing_is_changed_before_the_old_settings_are_saved() {
    let record = Record::plan(World::new(true, true).survey(), &wanted()).unwrap();
    assert_eq!(record.drained, [("plain".to_owned(), 6)].into());
    assert_eq!(Machine::new(record).next(0, false), Some(Action::Save));
}

#[test]
fn a_misspelt_ordered_topic_and_an_old_master_that_is_not_plain_are_refused() {
    let mut survey = World::new(true, true).survey();
    survey.unknown.push("ordres".to_owned());
    let refusal = Record::plan(survey, &wanted()).unwrap_err();
    assert!(refusal.contains("no topic ordres"));
    for (key, value) in [
        (keys::ROLE, "SLAVE"),
        (keys::REVIVE_SCAN, "-1"),
        ("enableDLegerCommitLog", "true"),
        ("transRocksDBEnable", "true"),
        ("popConsumerKVServiceEnable", "true"),
    ] {
        let mut survey = World::new(true, true).survey();
        survey.sight.config.insert(key.to_owned(), value.to_owned());
        assert!(Record::plan(survey, &wanted()).is_err(), "{key}");
    }
}

#[test]
fn only_new_commits_of_users_groups_are_merged() {
    let table = |second: i64| -> Offsets {
        let queues = [(0, 5), (1, second)];
        let keys = ["t@g", "t@CID_RMQ_SYS_TRANS"];
        keys.map(|key| (key.to_owned(), queues.into())).into()
    };
    let wanted: Offsets = [("t@g".to_owned(), [(1, 9)].into())].into();
    assert_eq!(news(&table(7), &table(9)), wanted);
}
