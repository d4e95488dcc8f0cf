//! The draws, the shrinking and the model, without processes.

use super::judge::{Sight, judge, judge_lags};
use super::model::{Model, Progress, Queue, Source, Stage};
use super::shape::{Binary, Course};
use super::step::Step;
use super::*;
use crate::suite::fixtures::delivery::{self, Habit};
use crate::suite::fixtures::history::Seen;

const QUEUE: Queue = Queue {
    source: Source::Topic(Topic::Audit),
    group: 0,
    id: 1,
};

/// The model after these steps. `Start` sends the messages 0 and 1 to [`QUEUE`].
fn model_after(steps: &str, is_confirmed: bool) -> Model {
    let life: Life = steps.parse().unwrap();
    let (mut course, mut model) = (
        Course::before(life.first_shape()),
        Model::new(life.first_shape()),
    );
    for (_, step) in life.played() {
        course = course.after(step).unwrap();
        match step {
            Step::Change(change) => model.change(change, course.shape, is_confirmed),
            Step::Event(event) => model.undergo(event),
            Step::Read => {
                for progress in model
                    .messages
                    .iter_mut()
                    .flat_map(|it| it.progress.values_mut())
                {
                    *progress = Progress::Consumed;
                }
            }
            _ => (0..2).for_each(|it| model.acknowledge(it, QUEUE, Stage::At(it as i64))),
        }
    }
    model
}

fn sight_of(numbers: &[u64]) -> Sight {
    let seen = |(number, offset): (&u64, i64)| Seen {
        queue: QUEUE.id,
        offset,
        number: Some(*number),
    };
    let stored = numbers.iter().zip(0..).map(seen).collect();
    Sight {
        queues: [(QUEUE, stored)].into(),
        ..Sight::default()
    }
}

#[test]
fn an_archive_may_lack_messages_only_if_the_log_was_deleted_while_it_was_turned_off() {
    for (steps, may_lack) in [
        ("ArchiveOn Start ArchiveOff Expire ArchiveOn", true),
        ("ArchiveOn Start ArchiveOff ArchiveOn Expire", false),
        ("ArchiveOn Start Expire ArchiveOff ArchiveOn", false),
        ("Start Fill ArchiveOn", false),
    ] {
        let causes = model_after(steps, true).causes;
        assert_eq!(
            causes.contains(&delivery::Cause::Damaged),
            may_lack,
            "{steps}"
        );
    }
}

#[test]
fn a_message_may_go_only_when_it_has_expired_was_consumed_or_is_given_up() {
    for (steps, may_go, may_go_if_confirmed) in [
        ("Start Expire", true, true),
        ("Start RemoveQueues(Audit)", false, true),
        ("Start RemoveQueues(Orders)", false, false),
        ("Start Read RemoveQueues(Audit)", true, true),
        (
            "DeleteConsumer(Pullers) DeleteConsumer(Poppers) Start Read RemoveQueues(Audit)",
            false,
            true,
        ),
        (
            "ArchiveOn RetainByDefault Start Read RemoveQueues(Audit)",
            false,
            true,
        ),
        (
            "ArchiveOn RetainByDefault Start Expire AddReplica PassWindow",
            false,
            false,
        ),
        (
            "ArchiveOn RetainByDefault Start Expire ArchiveOff",
            false,
            true,
        ),
        ("ArchiveOn RetainByDefault Start ArchiveOff", false, false),
        (
            "Start ShortenRetention(Audit) Restart LengthenRetention(Audit)",
            false,
            false,
        ),
    ] {
        for (is_confirmed, expected) in [(false, may_go), (true, may_go_if_confirmed)] {
            let judged = judge(&mut model_after(steps, is_confirmed), &Sight::default());
            assert_eq!(
                judged.is_ok(),
                expected,
                "{steps}, confirmed: {is_confirmed}"
            );
        }
    }
}

#[test]
fn an_unread_message_that_leaves_the_volumes_must_be_reported_unless_it_was_given_up() {
    for (steps, is_kept) in [
        ("Start Expire", false),
        ("Start Fill", false),
        ("Start ShortenRetention(Audit)", false),
        ("Start RemoveQueues(Audit)", true),
        ("Start DeleteTopic(Audit)", true),
        (
            "Start Expire DeleteConsumer(Pullers) CreateConsumer(Pullers)",
            true,
        ),
    ] {
        let model = model_after(steps, true);
        let entries = ending::entries(&model, Consumer::Pullers);
        let judged = delivery::judge(&entries, &model.causes, &[]);
        assert_eq!(judged.is_ok(), is_kept, "{steps}");
    }
}

#[test]
fn deleted_reordered_and_skipped_messages_and_a_wrong_lag_are_breaches() {
    let (mut model, mut sight) = (model_after("Start", false), sight_of(&[0, 1]));
    assert_eq!(judge(&mut model, &sight), Ok(()));
    let mut recreated = model_after("Start DeleteTopic(Audit) CreateTopic(Audit)", false);
    assert!(matches!(
        judge(&mut recreated, &sight),
        Err(Breach::Back(_))
    ));
    assert!(matches!(
        judge(&mut model, &sight_of(&[1, 0])),
        Err(Breach::Disorder(_))
    ));
    sight.positions.insert((Consumer::Pullers, QUEUE), 1);
    assert!(matches!(judge(&mut model, &sight), Err(Breach::Skipped(_))));
    assert!(matches!(
        judge(&mut model_after("Start Read", false), &sight),
        Err(Breach::Rewound(_))
    ));
    for lag in 1..=3 {
        sight.lags.insert((Consumer::Pullers, QUEUE.source, 0), lag);
        assert_eq!(judge_lags(&model, &sight).is_ok(), lag == 2);
    }
}

#[test]
fn the_long_run_covers_every_possible_pair_and_its_lives_are_read_from_their_text() {
    let mut draw = Draw::new(LONG.0, true);
    let possible = draw.missing.clone();
    let lives = draw.lives_with_workers(LONG.1);
    let covered: BTreeSet<_> = lives.iter().flat_map(pairs_of).collect();
    assert_eq!(possible.symmetric_difference(&covered).next(), None);
    assert_eq!(lives.iter().map(Life::changes).sum::<usize>(), LONG.1);
    for life in lives {
        assert_eq!(life.to_string().parse::<Life>().unwrap(), life);
    }
}

#[test]
fn a_fill_releases_a_message_that_was_due_only_if_it_has_deleted_the_open_file() {
    let mut model = Model::new(Course::new(Binary::Tested).shape);
    model.acknowledge(0, QUEUE, Stage::Due);
    model.undergo(Event::Fill);
    assert_eq!(model.promised().count(), 1);
    model.delete_open_file();
    assert_eq!(model.promised().count(), 0);
    assert!(!model.messages[0].subscribers.is_empty());
}

#[test]
fn the_long_lives_keep_order_switch_modes_bound_memory_fill_volumes_change_workers_and_upgrade() {
    let lives: Vec<_> = others().unwrap().into_iter().map(|it| it.1).collect();
    let steps = [
        Step::Jobs,
        Step::Event(Event::Fill),
        Step::Change(Change::KeepOrder),
        Step::Change(Change::Bound),
        Step::Change(Change::SwitchMode),
        Step::Event(Event::Squeeze),
        Step::Change(Change::Upgrade),
    ];
    for step in steps.into_iter().chain(Habit::ALL.map(Step::Workers)) {
        let count = lives.iter().filter(|it| it.steps().contains(&step)).count();
        assert!(count >= 10, "only {count} lives have {step}");
    }
}

#[test]
fn a_failure_shrinks_to_the_steps_that_cause_it_and_those_that_they_need() {
    let life = "AddGroup ArchiveOn Start Read Expire Quota Kill MoveArchive Restart SecurityOn";
    let fails = |life: &Life| {
        let mut later = life
            .played()
            .skip_while(|(_, step)| *step != Step::Event(Event::Expire));
        later
            .find(|(_, step)| *step == Step::Change(Change::MoveArchive))
            .map(|(index, _)| index)
    };
    let shortest = shrink::shrink(&life.parse().unwrap(), 7, fails);
    assert_eq!(shortest.to_string(), "ArchiveOn Start Expire MoveArchive");
}
