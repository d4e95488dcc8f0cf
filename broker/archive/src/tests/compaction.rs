//! Compaction, expiry and the copy from a restore's source, through crashes, forks and damage.

use std::sync::atomic::Ordering::Relaxed;

use rmq_protocol::retention::AgreedTime;

use super::{fixture::*, retaining::*};
use crate::*;

#[test]
fn a_head_keeps_version_1_and_all_its_objects_until_compaction_begins() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.load(30);
    assert_eq!(group.writer.head().version(), 1);
    assert_eq!(group.writer.head().line.start, 0);
    group.run(1);
    assert_eq!(group.writer.head().version(), 2);
    assert!(group.writer.head().line.start > 0);
    group.assert_whole("a");
    let time = group.now - 9 * HOUR;
    let end = plan(&storage.memory, Some(time)).unwrap().end;
    assert_restores(&storage.memory, Some(time), &group.log[..end as usize]);
    storage.take();
    group.compact();
    assert_eq!(storage.take(), (0, 0));
}

#[test]
fn a_group_without_retention_compacts_nothing() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[]);
    group.run(30);
    let head = group.writer.head();
    assert!(head.version() == 1 && head.line.start > 0);
    assert_eq!(group.folder_bytes(), 0);
}

#[test]
fn each_topic_expires_by_its_own_retention_and_a_longer_one_brings_back_no_holes() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000), ("b", 20)]);
    group.run(100);
    group.assert_whole("a");
    let usage = done(group.reader().usage(&storage)).unwrap();
    assert!((80..120).contains(&usage["b"].messages), "{usage:?}");
    group.retention.topics.insert("b".into(), 1000 * HOUR);
    group.run(2);
    let kept = read(&group.reader(), &storage, "b", 0).unwrap();
    assert!(kept.len() == 46 && group.sent("b", 0).ends_with(&kept));

    group.retention.topics.clear();
    group.run(13);
    group.rest();
    assert_eq!(group.folder_bytes(), 0);
}

#[test]
fn small_segments_are_merged_and_what_they_replace_stays_for_the_grace_period() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    for _ in 0..40 {
        let (earlier, sent) = (group.writer.head().line.end > 0)
            .then(|| (group.reader(), group.sent("a", 0).len()))
            .unzip();
        group.run(1);
        let read = earlier.map(|it| read(&it, &storage, "a", 0).unwrap().len());
        assert_eq!(read, sent);
    }
    group.rest();
    assert!(keys(&storage.memory, ".seg").len() <= 14);
    assert_eq!(group.folder_bytes(), group.compacted().stored_bytes());
}

#[test]
fn a_lost_response_or_a_crash_at_any_request_loses_nothing_and_leaves_nothing() {
    for (request, crashes) in (1..).flat_map(|it| [(it, false), (it, true)]) {
        let storage = Metered::default();
        let mut group = Group::new(&storage, &[("a", 1000), ("b", 4)]);
        group.run(5);
        group.load(5);
        storage.take();
        storage.fails_at.store(request, Relaxed);
        while let Ok(next) = group.step()
            && next != Next::Idle
        {}
        storage.fails_at.store(0, Relaxed);
        if storage.take().0 < request {
            assert!(request > 20);
            return;
        }
        if crashes {
            group.fail_over(group.retention.volume_start..group.end());
        }
        group.assert_whole("a");
        // Topic b expires during the first rest, which makes new garbage.
        group.rest();
        group.rest();
        group.assert_whole("a");
        assert_eq!(group.folder_bytes(), group.compacted().stored_bytes());
    }
}

#[test]
fn a_deposed_master_that_goes_on_compacting_leaves_only_orphans_which_are_deleted() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.run(10);
    let mut deposed = group.fail_over(0..group.end());
    group.run(1);
    let before = group.folder_bytes();
    deposed.note_retention(group.retention.clone());
    let earlier = group.now - HOUR;
    while done(deposed.compact(&storage, AgreedTime::assumed(earlier)))
        .unwrap()
        .next
        == Next::Continue
    {}
    assert!(group.folder_bytes() > before);
    let published = done(deposed.publish(&storage, POLICY, AgreedTime::assumed(earlier)));
    assert!(published.unwrap_err().ends_writer());
    group.rest();
    group.assert_whole("a");
    assert_eq!(group.folder_bytes(), group.compacted().stored_bytes());
}

#[test]
fn a_fork_inside_the_compacted_part_hides_and_then_removes_what_follows_it() {
    // The second is older than every log object.
    for position in [71, 11] {
        let storage = Metered::default();
        let mut group = Group::new(&storage, &[("a", 1000)]);
        group.run(40);
        let fork = group.sent("a", 0)[position].log_offset;
        group.fail_over(group.sent("a", 0)[position - 4].log_offset..fork);
        group.load(3);
        group.assert_whole("a");
        group.run(3);
        group.assert_whole("a");
        assert_eq!(group.reader().gaps().count(), 0);
    }
}

#[test]
fn a_topic_that_is_created_again_has_none_of_its_predecessors_messages() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.run(20);
    let (old, offset) = (group.sent("a", 0)[3].log_offset, group.end());
    let topic = "a".to_owned();
    group.writer.note_deleted([DeletedTopic { offset, topic }]);
    group.queues.retain(|(topic, _), _| topic != "a");
    for _ in 0..20 {
        group.run(1);
        group.assert_whole("a");
        assert_eq!(done(group.reader().record_at(&storage, old)), Ok(None));
    }
    let first = done(group.reader().segment_from(&storage, 0)).unwrap();
    assert!(first.unwrap().log.end > offset);
}

#[test]
fn accepted_damage_and_a_gap_become_recorded_gaps_and_the_rest_is_compacted() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.writer.accept_damage(true);
    group.load(3);
    storage.flip(&keys(&storage.memory, ".log")[1], 9);
    assert!(read(&group.reader(), &storage, "a", 0).is_err());
    group.send("a", 0, 40);
    group.writer.skip_to(group.end(), group.now, "full");
    group.run(20);
    let reader = group.reader();
    let kept = read(&reader, &storage, "a", 0).unwrap();
    assert_eq!(offsets(&kept[..6]), [0, 1, 4, 5, 7, 8]);
    let reasons: Vec<_> = reader.gaps().map(|it| it.reason.as_str()).collect();
    assert!(matches!(reasons[..], [first, "full"] if first.contains("checksum")));
}

/// Restores the group to ten hours ago, under a new incarnation.
fn restore(group: &mut Group<'_>) {
    let plan = plan(&group.storage.memory, Some(group.now - 10 * HOUR)).unwrap();
    group.place = place("restored");
    group.retention.origin = Some(plan.origin());
    group.fail_over(plan.start()..plan.end);
    group.load(2);
}

#[test]
fn a_restored_group_reads_from_its_source_until_it_has_copied_even_a_topic_that_was_deleted_there()
{
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000), ("b", 1000)]);
    group.run(40);
    let (offset, topic) = (group.end(), "a".to_owned());
    group.writer.note_deleted([DeletedTopic { offset, topic }]);
    let retained = group.retention.topics.remove_entry("a");
    group.run(5);
    group.retention.topics.extend(retained);
    restore(&mut group);
    let source = keys(&storage.memory, "/i/");
    while group
        .writer
        .head()
        .line
        .compacted
        .as_ref()
        .is_none_or(|it| it.to == 0)
    {
        group.step().unwrap();
    }
    group.fail_over(group.retention.volume_start..group.end());

    let own = group.reader();
    let older = own.of_ancestor(done(own.origin().unwrap().trace(&[&storage])).0.remove(0));
    let both = [older, own].map(|it| read(&it, &storage, "a", 0).unwrap());
    assert!(both.concat() == group.sent("a", 0));
    assert!(group.writer.origin().is_some());
    group.compact();
    assert_eq!(group.writer.origin(), None);
    assert_eq!(keys(&storage.memory, "/i/"), source);
    storage
        .memory
        .objects()
        .retain(|key, _| !source.contains(key));
    group.assert_whole("a");
    group.assert_whole("b");
}

#[test]
fn a_source_that_is_gone_is_an_error_until_the_copy_is_given_up() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.run(30);
    restore(&mut group);
    storage
        .memory
        .objects()
        .retain(|key, _| !key.contains("/i/"));
    let error = (0..9).find_map(|_| group.step().err()).unwrap();
    assert_eq!(error.to_string(), "the object orders/i/a/heads is missing");
    group.writer.abandon_origin(group.now);
    group.compact();
    let reader = group.reader();
    assert_eq!((reader.origin(), reader.gaps().count()), (None, 1));
    let kept = read(&reader, &storage, "a", 0).unwrap();
    assert!(kept.len() == 6 && group.sent("a", 0).ends_with(&kept));
}

#[test]
fn a_mark_from_a_clock_that_was_ahead_puts_off_no_sweep() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 1000)]);
    group.run(20);
    assert!(group.folder_bytes() > 0);
    let mark = group.writer.head.mark.as_mut().unwrap();
    mark.at += 10_000 * HOUR;
    mark.published_at = mark.at;
    group.now += 2000 * HOUR;
    group.rest();
    assert_eq!(group.folder_bytes(), 0);
}
