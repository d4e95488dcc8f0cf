//! Plans, what they say is lacking, and the choice of an incarnation.

use super::fixture::*;
use crate::*;

#[test]
fn a_restore_ends_before_the_first_later_record_although_times_step_back() {
    let storage = MemoryStorage::default();
    let mut master = Master::first(&storage, place("i"), 1, HOUR);
    let ends = master.send_at(1..=1);
    master.send_at(3..=3);
    master.send_at(2..=2);
    assert_restores(&storage, Some(2 * HOUR), &master.log[..ends[0]]);
}

#[test]
fn a_gap_is_named_by_the_plans_that_need_it() {
    let storage = MemoryStorage::default();
    let mut master = Master::first(&storage, place("i"), 1, HOUR);
    let ends = master.send_at(1..=1);
    push(&mut master.log, ("t", 0), b"lost", 2 * HOUR);
    master
        .writer
        .skip_to(master.log.len() as u64, 2 * HOUR, "the volume was full");
    master.send_at(3..=3);
    assert_eq!(plan(&storage, None).unwrap().gaps[0].from, ends[0] as u64);
    let inside = plan(&storage, Some(2 * HOUR - 1)).unwrap();
    assert_eq!(
        (inside.end, &*inside.gaps[0].reason),
        (ends[0] as u64, "the volume was full")
    );
}

#[test]
fn a_damaged_head_a_lost_page_and_a_swapped_object_are_each_named() {
    let storage = MemoryStorage::default();
    let ends = Master::first(&storage, place("i"), 1, HOUR).send_at(1..=8);
    let (heads, pages, objects) = (
        keys(&storage, "heads"),
        keys(&storage, ".page"),
        keys(&storage, ".log"),
    );
    storage.objects().insert(heads[0].clone(), "junk".into());
    storage.objects().remove(&pages[0]);
    let other = storage.objects()[&objects[5]].clone();
    storage.objects().insert(objects[4].clone(), other);

    let plan = plan(&storage, None).unwrap();
    assert_eq!(plan.end, ends[6] as u64);
    assert!(plan.gaps[0].reason.contains(&heads[0]));
    let pieces = |from: usize| {
        done(
            plan.line
                .pieces(&storage, &plan.place, from as u64..plan.end),
        )
        .unwrap()
    };
    assert!(matches!(&pieces(0)[..], [Piece::Gap(gap)] if gap.reason.contains(&pages[0])));
    let Piece::Object(entry) = &pieces(ends[3])[0] else {
        unreachable!()
    };
    let error = done(Object::fetch(&storage, &plan.place, entry)).unwrap_err();
    assert_eq!(error, Damage::Swapped.at(&objects[4]));
}

#[test]
fn a_time_long_after_the_end_of_the_archive_needs_an_acknowledgement() {
    let storage = MemoryStorage::default();
    Master::first(&storage, place("i"), 1, HOUR).send_at(1..=1);
    assert_eq!(plan(&storage, Some(HOUR + IDLE_MILLIS)).unwrap().gaps, []);
    let late = plan(&storage, Some(2 * HOUR)).unwrap();
    assert_eq!(
        late.gaps[0].reason,
        "the archive ends at 1970-01-01T01:00:00Z"
    );
}

#[test]
fn a_standby_truncates_at_a_fork_and_does_not_follow_an_empty_volume() {
    let storage = MemoryStorage::default();
    let mut old = Master::first(&storage, place("i"), 1, HOUR);
    let ends = old.send_at(1..=2);
    let followed = plan(&storage, None).unwrap();
    let resume = || {
        plan(&storage, None)
            .unwrap()
            .resume_after(&followed, followed.end)
    };
    old.successor(ends[0], 3 * HOUR).send_at(4..=6);
    assert_eq!(resume(), Ok(ends[0] as u64));
    Master::first(&storage, place("i"), 1, 7 * HOUR).send_at(8..=8);
    assert!(matches!(resume(), Err(ArchiveError::Replaced { .. })));
}

#[test]
fn an_incarnation_is_chosen_only_if_no_other_could_be_meant() {
    let storage = MemoryStorage::default();
    let chosen = |named, time| {
        let found = done(survey(&storage, "orders")).unwrap();
        choose("orders", &found, named, time)
            .map(|it| it.id.clone())
            .map_err(|it| it.to_string())
    };
    assert!(chosen(None, None).unwrap_err().contains("holds no cluster"));
    let mut first = Master::first(&storage, place("i"), 1, HOUR);
    first.send_at(1..=2);
    let source = Source {
        restored_from: Some("i".into()),
        ..first.source.clone()
    };
    Master::open(&storage, place("j"), Vec::new(), source, 3 * HOUR).send_at(4..=4);
    assert_eq!(chosen(None, None).unwrap(), "j");
    assert_eq!(chosen(None, Some(2 * HOUR)).unwrap(), "i");

    // The first one lives on, so the second was a drill.
    first.send_at(5..=5);
    let error = chosen(None, None).unwrap_err();
    assert!(
        error.contains("several") && error.contains("i (") && error.contains("j ("),
        "{error}"
    );
    assert_eq!(chosen(Some("i"), None).unwrap(), "i");
}

/// A cluster that was restored from `i`, and has written at `now`.
fn copy(storage: &MemoryStorage, now: i64) -> Master<'_> {
    let mut copy = Master::first(storage, place("j"), 1, now);
    copy.writer.head.restored_from = Some("i".into());
    copy.send(now + 1).unwrap();
    copy
}

fn latest(storage: &MemoryStorage) -> Option<String> {
    let found = done(survey(storage, "orders")).unwrap();
    Some(choose("orders", &found, None, None).ok()?.id.clone())
}

#[test]
fn a_copy_of_an_idle_source_is_the_latest_only_once_it_has_outlived_or_replaced_it() {
    for takes_over in [false, true] {
        let storage = MemoryStorage::default();
        Master::first(&storage, place("i"), 1, HOUR).send_at(1..=1);
        let mut copy = copy(&storage, HOUR + 10);
        assert_eq!(latest(&storage), None);
        if takes_over {
            copy.writer.note_takeover();
            copy.send(HOUR + 20).unwrap();
        } else {
            copy.send_at(2..=2);
        }
        assert_eq!(latest(&storage).unwrap(), "j");
    }
}

#[test]
fn a_later_seal_does_not_make_a_drill_the_successor() {
    let storage = MemoryStorage::default();
    let mut source = Master::first(&storage, place("i"), 1, HOUR);
    source.send_at(1..=1);
    copy(&storage, 2 * HOUR);
    source.writer.note_sealed(true);
    source.send_at(3..=3);
    assert_eq!(latest(&storage), None);
}

#[test]
fn a_group_belongs_to_the_moments_between_its_addition_and_its_removal() {
    let storage = MemoryStorage::default();
    let named = |group: &str| Place {
        group: group.to_owned(),
        ..place("i")
    };
    let mut first = Master::first(&storage, named("a"), 1, HOUR);
    first.send_at(1..=1);
    Master::first(&storage, named("b"), 1, 2 * HOUR).send_at(2..=2);
    for (hour, groups) in [(3, "a b"), (4, "a"), (5, "a b"), (6, "a")] {
        first
            .writer
            .note_manifest(format!("spec: 1\n# broker groups: {groups}\n"));
        first.send_at(hour..=hour);
    }
    let found = done(survey(&storage, "orders")).unwrap();
    let counts = [1, 2, 3, 4, 5, 6].map(|hour| found[0].groups_at(Some(hour * HOUR)).len());
    assert_eq!(counts, [1, 2, 2, 1, 2, 1]);
    assert_eq!(found[0].window().unwrap().to, 6 * HOUR);
}
