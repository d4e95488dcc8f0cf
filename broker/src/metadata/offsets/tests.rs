//! The table of offsets, with its file and its journal.

use std::fs;

use rmq_types::Timestamp;

use super::*;

fn table() -> (tempfile::TempDir, OffsetTable) {
    let folder = tempfile::tempdir().unwrap();
    let table = OffsetTable::open(folder.path(), Box::new(())).unwrap();
    (folder, table)
}

#[test]
fn only_the_first_offset_in_a_light_queue_is_saved_ahead_of_the_periodic_write() {
    let (folder, table) = table();
    table.commit("%LMQ%a", "g", 0, 0);
    table.save_starts(Timestamp::default());
    let after_crash = OffsetTable::open(folder.path(), Box::new(())).unwrap();
    assert!(after_crash.light().contains("%LMQ%a", "g"));
    table.commit("%LMQ%a", "g", 0, 0);
    assert!(!table.has_new_start());
}

#[test]
fn a_pending_reset_wins_over_commits_until_it_is_taken() {
    let (_folder, table) = table();
    table.commit("t", "g", 0, 100);
    table.set_reset("t", "g", 0, 5);
    assert_eq!(table.commit("t", "g", 0, 120), Pending::Reset);
    assert_eq!(table.committed("t", "g", 0), Some(5));
    assert_eq!(table.take_reset("t", "g", 0), Some(5));
    assert_eq!(table.take_reset("t", "g", 0), None);
    assert_eq!(table.commit("t", "g", 0, 6), Pending::None);
    assert_eq!(table.committed("t", "g", 0), Some(6));
}

#[test]
fn offsets_are_there_after_a_flush_and_a_new_start() {
    let (folder, table) = table();
    table.commit("t", "%RETRY%g", 3, 7);
    table.flush(Timestamp::from_millis(1)).unwrap();
    let again = OffsetTable::open(folder.path(), Box::new(())).unwrap();
    assert_eq!(again.committed("t", "%RETRY%g", 3), Some(7));
}

#[test]
fn flushes_of_several_threads_take_turns() {
    let (folder, table) = table();
    let commit_and_flush = |queue| {
        for offset in 1..=5 {
            table.commit("t", "g", queue, offset);
            table.flush(Timestamp::from_millis(1)).unwrap();
        }
    };
    std::thread::scope(|scope| {
        for queue in 0..4 {
            scope.spawn(move || commit_and_flush(queue));
        }
    });
    let again = OffsetTable::open(folder.path(), Box::new(())).unwrap();
    assert!((0..4).all(|queue| again.committed("t", "g", queue) == Some(5)));
}

#[test]
fn a_deleted_topic_or_group_leaves_no_offset_of_any_kind() {
    let (_folder, table) = table();
    table.commit("t", "g", 0, 1);
    table.reserve("t", "g", 0);
    assert!(table.note_pull("t", "g", 0, (0, 2)));
    table.commit("u", "g", 0, 1);
    table.remove_topic("t");
    assert!(table.pulled("t", "g", 0).is_none());
    table.remove_group("g");
    let left = table.snapshot();
    assert!(left.offset_table.is_empty() && left.pull_offset_table.is_empty());
}

#[test]
fn a_replica_that_follows_the_news_has_the_same_progress() {
    let (_folder, master) = table();
    let (_other, replica) = table();
    master.commit("t", "old", 0, 3);
    master.commit("again", "g", 1, 9);
    master.note_changes();
    assert!(master.take_news(10).is_none());
    replica.take_over(master.snapshot());
    master.commit("t", "g", 0, 7);
    master.commit("t", "g", 1, 8);
    master.set_reset("t", "h", 2, 5);
    master.remove_group("old");
    master.remove_topic("again");
    master.commit("again", "g", 0, 1);
    let mut parts = 0;
    while let Some(news) = master.take_news(2) {
        replica.follow(news);
        parts += 1;
    }
    assert_eq!(parts, 2);
    let (mut here, mut there) = (master.snapshot(), replica.snapshot());
    (here.data_version, there.data_version) = Default::default();
    assert_eq!(here, there);
    assert_eq!(replica.committed("t", "h", 2), Some(5));
}

#[test]
fn an_offset_behind_the_end_of_a_cut_queue_is_taken_back() {
    let (_folder, table) = table();
    table.commit("t", "g", 0, 1000);
    table.commit("t", "g", 1, 10);
    table.set_reset("t", "g", 2, 950);
    for short in [0, 2] {
        assert!(table.exceeds(|_| |queue| if queue == short { 900 } else { 1000 }));
    }
    table.clip(|_| |_| 900);
    assert!(!table.exceeds(|_| |_| 900));
    assert_eq!(table.committed("t", "g", 0), Some(900));
    assert_eq!(table.committed("t", "g", 1), Some(10));
    assert_eq!(table.take_reset("t", "g", 2), Some(900));
}

#[test]
fn a_lower_commit_is_taken() {
    let (_folder, table) = table();
    table.commit("t", "g", 0, 10);
    table.commit("t", "g", 0, 4);
    assert_eq!(table.committed("t", "g", 0), Some(4));
}

const NOW: Timestamp = Timestamp::from_millis(1);
const JOURNAL: &str = "consumerOffset.json.journal";

/// A table whose file is too large to be written at every checkpoint.
fn large_table() -> (tempfile::TempDir, OffsetTable) {
    let (folder, table) = table();
    for topic in 0..400 {
        for queue in 0..8 {
            table.commit(&format!("t{topic}"), "g", queue, 1);
        }
    }
    table.flush(NOW).unwrap();
    (folder, table)
}

fn reopened(folder: &tempfile::TempDir) -> OffsetTable {
    OffsetTable::open(folder.path(), Box::new(())).unwrap()
}

fn file_for_java(folder: &tempfile::TempDir) -> ConsumerOffsets {
    ConsumerOffsets::from_json(&fs::read(folder.path().join(OffsetTable::FILE)).unwrap()).unwrap()
}

#[test]
fn a_large_table_writes_only_what_has_moved_and_a_crash_loses_none_of_it() {
    let (folder, table) = large_table();
    let before = file_for_java(&folder);
    for group in 0..20 {
        table.commit("t0", &format!("new{group}"), 0, 7);
        table.save_starts(NOW);
    }
    table.commit("t1", "g", 0, 9);
    table.set_reset("t2", "g", 0, 0);
    table.remove_topic("t3");
    table.checkpoint(NOW).unwrap();
    assert_eq!(file_for_java(&folder), before);
    assert!(fs::metadata(folder.path().join(JOURNAL)).unwrap().len() < 21 * 400);
    let again = reopened(&folder);
    assert_eq!(again.snapshot(), table.snapshot());
    assert_eq!(again.written_at(), table.written_at());
}

#[test]
fn a_replica_journals_the_changes_that_it_follows() {
    let (_other, master) = table();
    let (folder, replica) = large_table();
    master.note_changes();
    master.commit("t", "g", 0, 5);
    replica.follow(master.take_news(1).unwrap());
    replica.checkpoint(NOW).unwrap();
    assert_eq!(reopened(&folder).committed("t", "g", 0), Some(5));
}

#[test]
fn the_file_for_java_is_whole_after_a_stop_a_restart_or_sixty_checkpoints() {
    let (folder, table) = large_table();
    let commit = |offset| {
        table.commit("t0", "g", 0, offset);
        table.flush(NOW).unwrap();
    };
    let in_file = || file_for_java(&folder).offset_table["t0@g"][&0];
    commit(2);
    table.export_for_java().unwrap();
    assert_eq!(in_file(), 2);
    commit(3);
    for _ in 0..60 {
        assert_eq!(in_file(), 2);
        table.checkpoint(NOW).unwrap();
    }
    assert_eq!(in_file(), 3);
    commit(4);
    reopened(&folder).checkpoint(NOW).unwrap();
    assert_eq!(in_file(), 4);
}

#[test]
fn a_file_that_java_wrote_after_a_crash_wins_over_the_journal() {
    let (folder, table) = large_table();
    table.commit("t0", "g", 0, 2);
    table.flush(NOW).unwrap();
    let mut file = file_for_java(&folder);
    file.offset_table.insert("t0@g".into(), [(0, 50)].into());
    fs::write(folder.path().join(OffsetTable::FILE), file.to_json_pretty()).unwrap();
    assert_eq!(reopened(&folder).committed("t0", "g", 0), Some(50));
}

#[test]
fn a_damaged_line_of_the_journal_makes_the_table_older_and_keeps_the_later_lines() {
    let (folder, table) = large_table();
    let whole_at = table.written_at();
    for topic in ["t0", "t1"] {
        table.commit(topic, "g", 0, 2);
        table.flush(NOW).unwrap();
    }
    let path = folder.path().join(JOURNAL);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace("t0@g", "t9@g")).unwrap();
    let again = reopened(&folder);
    assert_eq!(again.written_at(), whole_at);
    assert_eq!(again.committed("t9", "g", 0), Some(1));
    assert_eq!(again.committed("t1", "g", 0), Some(2));
}
