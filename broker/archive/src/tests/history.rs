//! Retained history through new lineages, incarnations, lost volumes, mistakes and upgrades.

use rmq_protocol::retention::AgreedTime;

use super::{fixture::*, retaining::*};
use crate::*;

/// A group's volume at one moment.
struct Disk(Vec<u8>, Vec<((String, u32), usize)>);

impl Volume for Disk {
    fn holds(&self, log_offset: u64, record: &[u8]) -> bool {
        self.0[log_offset as usize..].starts_with(record)
    }

    fn queue_start(&self, topic: &str, id: u32) -> u64 {
        let found = self.1.iter().find(|it| it.0 == (topic.to_owned(), id));
        found.map_or(0, |it| it.1 as u64)
    }
}

impl Group<'_> {
    fn volume(&self) -> (Source, Disk) {
        let start = self.retention.volume_start;
        let source = Source {
            history: self.lineage.0[0].name,
            lineage: self.lineage.clone(),
            log: start..self.end(),
            file_bytes: 1,
            restored_from: None,
        };
        let queues = self.queues.iter();
        let starts = queues.map(|(queue, all)| {
            (
                queue.clone(),
                all.partition_point(|it| it.log_offset < start),
            )
        });
        (source, Disk(self.log.clone(), starts.collect()))
    }

    /// As when a broker gains or loses its replicas.
    fn change_lineage(&mut self) {
        self.now += 1;
        self.lineage = Lineage(vec![Branch {
            epoch: 1,
            name: self.now as u64,
            start: 0,
        }]);
    }

    /// Opens the archive as a broker does.
    fn start(&mut self) {
        self.now += 1;
        let ((source, disk), storage, now) = (self.volume(), self.storage, self.now);
        let opened = Writer::open_on(
            storage,
            self.place.clone(),
            (source.clone(), &disk),
            now as u64 * 1000,
            now,
        );
        self.writer = done(opened).unwrap();
        self.writer.note_retention(self.retention.clone());
        done(self.writer.salvage(storage, AgreedTime::assumed(now))).unwrap();
        done(self.writer.inherit((storage, &[]), (&source, &disk), now)).unwrap();
        done(self.writer.release_idle_ends(storage, now)).unwrap();
    }

    /// Changes the lineage as release 0.2.0 did, which began a line without the history.
    fn orphan(&mut self) {
        self.change_lineage();
        let opened = Writer::open(self.storage, place("i"), self.volume().0, 7 << 32, self.now);
        self.writer = done(opened).unwrap();
    }

    /// Rewrites the newest head with only the fields of that release.
    fn downgrade(&self, keeps_earlier: bool) {
        let mut head = self.writer.head().clone();
        head.earlier.retain(|_| keeps_earlier);
        for line in head.earlier.iter_mut().chain([&mut head.line]) {
            (line.ledger, line.compacted.as_mut().unwrap().from) = (None, None);
        }
        let key = keys(&self.storage.memory, "heads").remove(0);
        self.storage
            .memory
            .objects()
            .insert(key, document::encode(&head, 2));
    }

    /// Through all origins.
    fn served(&self, topic: &str) -> Vec<u64> {
        let mut readers = vec![self.reader()];
        let ancestors = readers[0]
            .origin()
            .map(|it| done(it.trace(&[self.storage])).0);
        for ancestor in ancestors.unwrap_or_default() {
            readers.insert(0, readers[0].of_ancestor(ancestor));
        }
        let mut all: Vec<Archived> = Vec::new();
        for reader in readers {
            let (last, found) = (
                all.last().map(|it| it.log_offset),
                read(&reader, self.storage, topic, 0),
            );
            all.extend(
                found
                    .unwrap()
                    .into_iter()
                    .filter(|it| Some(it.log_offset) > last),
            );
        }
        offsets(&all)
    }

    /// Checks every step of the copy, and what is left after the window and the grace period.
    fn assert_takes_over(&mut self) {
        self.load(1);
        while {
            for topic in ["a", "b"] {
                assert_eq!(self.served(topic), offsets(self.sent(topic, 0)));
            }
            self.writer.origin().is_some()
        } {
            self.step().unwrap();
        }
        assert_eq!(self.writer.head().set_aside().next(), None);
        self.run(14);
        self.rest();
        self.assert_whole("a");
        self.assert_whole("b");
        assert_eq!(
            (
                self.reader().gaps().count(),
                self.writer.head().earlier.len()
            ),
            (0, 0)
        );
    }
}

fn with_history(storage: &Metered) -> Group<'_> {
    let mut group = Group::new(storage, &[("a", 1000), ("b", 1000)]);
    group.run(20);
    group
}

#[test]
fn a_log_with_a_new_lineage_continues_its_line_and_so_does_a_standby() {
    let storage = Metered::default();
    let mut group = with_history(&storage);
    let followed = plan(&storage.memory, None).unwrap();
    group.change_lineage();
    group.start();
    assert_eq!(group.writer.next(), group.end());
    group.assert_takes_over();
    let later = plan(&storage.memory, None).unwrap();
    assert_eq!(
        later.resume_after(&followed, followed.end),
        Ok(followed.end)
    );
    assert_eq!(done(followed.origin().trace(&[&storage])).1, None);
}

#[test]
fn a_lost_end_is_set_aside_only_if_it_has_a_retained_message() {
    for (topic, count) in [("c", 0), ("a", 1)] {
        let storage = Metered::default();
        let mut group = with_history(&storage);
        group.send("c", 0, 40);
        let end = group.log.len();
        group.send(topic, 0, 40);
        group.upload();
        group.log.truncate(end);
        group.change_lineage();
        group.start();
        assert_eq!(group.writer.next(), group.end());
        assert_eq!(group.writer.head().set_aside().count(), count);
    }
}

#[test]
fn incarnations_that_follow_each_other_before_any_copy_has_ended_lose_nothing() {
    let storage = Metered::default();
    let mut group = with_history(&storage);
    for (id, hours) in [("j", 1), ("k", 3), ("l", 0)] {
        group.place = place(id);
        group.change_lineage();
        group.start();
        group.load(hours);
    }
    assert_eq!(group.writer.head().restored_from.as_deref(), Some("k"));
    group.assert_takes_over();
}

#[test]
fn a_group_that_returns_to_an_archive_takes_over_what_it_archived_elsewhere() {
    let storage = Metered::default();
    let mut group = with_history(&storage);
    for id in ["j", "i"] {
        group.place = place(id);
        group.start();
        group.assert_takes_over();
    }
}

#[test]
fn history_that_an_earlier_release_orphaned_is_taken_over_without_deleted_topics() {
    for keeps_earlier in [true, false] {
        let storage = Metered::default();
        let mut group = with_history(&storage);
        group.orphan();
        let (offset, topic) = (group.end(), "b".to_owned());
        group.writer.note_deleted([DeletedTopic { offset, topic }]);
        group.queues.retain(|(topic, _), _| topic != "b");
        group.run(if keeps_earlier { 4 } else { 20 });
        group.downgrade(keeps_earlier);
        assert_eq!(group.served("a")[0], 38);
        group.start();
        group.assert_takes_over();
    }
}

#[test]
fn an_upgrade_does_not_mistake_replaced_trees_for_orphans() {
    let storage = Metered::default();
    let mut group = Group::new(&storage, &[("a", 3)]);
    for _ in 0..8 {
        group.run(2);
        group.start();
    }
    group.run(1);
    group.downgrade(true);
    group.start();
    assert_eq!(group.writer.head().earlier, []);
}

#[test]
fn the_history_of_a_lost_volume_stays_restorable_until_it_expires_or_is_given_up() {
    for is_given_up in [false, true] {
        let storage = Metered::default();
        let mut group = with_history(&storage);
        let (log, sent) = (std::mem::take(&mut group.log), group.sent("a", 0).to_vec());
        group.queues.clear();
        group.retention.volume_start = 0;
        group.change_lineage();
        group.start();
        group.run(20);
        group.assert_whole("a");
        let gap = group.writer.head().set_aside().next().unwrap();
        assert_restores(&storage.memory, Some(gap.stored.to), &log);
        let line = plan(&storage.memory, Some(gap.stored.to)).unwrap().line;
        let reader = Reader::new(place("i"), line, IndexCache::new(0).into());
        assert!(read(&reader, &storage, "a", 0).unwrap() == sent);

        if is_given_up {
            group.writer.give_up(|name| gap.reason.ends_with(name));
        } else {
            group.now += 995 * HOUR;
        }
        group.rest();
        assert_eq!(group.writer.head().earlier, []);
    }
}

#[test]
fn a_shorter_retention_can_be_undone_through_a_failover_until_the_window_has_passed() {
    for (is_compacted, hours, is_whole) in [(true, 10, true), (false, 10, true), (true, 14, false)]
    {
        let storage = Metered::default();
        let mut group = Group::new(&storage, &[("a", 1000)]);
        group.load(20);
        if is_compacted {
            group.compact();
        }
        group.retention.topics.insert("a".into(), HOUR);
        group.start();
        group.run(hours / 2);
        group.start();
        group.run(hours / 2);
        group.retention.topics.insert("a".into(), 1000 * HOUR);
        group.run(1);
        assert_eq!(group.served("a") == offsets(group.sent("a", 0)), is_whole);
    }
}

#[test]
fn compaction_waits_for_a_missing_object_to_be_put_back() {
    for ending in [".seg", ".log"] {
        let storage = Metered::default();
        let mut group = Group::new(&storage, &[("a", 1000)]);
        group.run(2);
        let key = keys(&storage.memory, ending).pop().unwrap();
        let bytes = storage.memory.objects().remove(&key).unwrap();
        group.load(1);
        let errors: Vec<_> = (0..40).filter_map(|_| group.step().err()).collect();
        assert!(errors[0].to_string().contains(&key));
        storage.memory.objects().insert(key, bytes);
        group.run(2);
        group.assert_whole("a");
    }
}

#[test]
fn the_time_that_a_group_spent_in_another_archive_is_not_recoverable_in_the_first() {
    let storage = Metered::default();
    let mut group = with_history(&storage);
    let left_at = group.now;
    group.place = place("j");
    group.start();
    group.run(4);
    let returned_at = group.now;
    group.place = place("i");
    group.start();
    group.run(1);
    let head = group.writer.head();
    assert!(head.window().unwrap().from < left_at);
    assert!(head.recoverable().unwrap().from > returned_at);
    let listed = done(survey(&storage, &group.place.cluster)).unwrap();
    assert_eq!(listed[0].recoverable(), head.recoverable());
    let gaps = |time| plan(&storage.memory, Some(time)).unwrap().gaps.len();
    assert_eq!([left_at - HOUR, left_at + 1000].map(gaps), [0, 1]);
}

#[test]
fn the_time_away_from_an_archive_is_not_recoverable_if_the_group_gained_replicas_meanwhile() {
    let storage = Metered::default();
    let mut group = with_history(&storage);
    group.place = place("j");
    group.change_lineage();
    group.start();
    group.run(4);
    let returned_at = group.now;
    group.place = place("i");
    group.start();
    group.run(1);
    assert!(group.writer.head().recoverable().unwrap().from > returned_at);
}
