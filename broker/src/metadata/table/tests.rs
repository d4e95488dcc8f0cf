//! A table on its disk, and as the copy of a master's.

use super::*;

type Topics = ConfigTable<TopicConfig>;
const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

#[test]
fn a_change_is_there_after_a_crash_without_a_whole_write() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    table
        .put(vec![TopicConfig::named("a"), TopicConfig::named("b")], NOW)
        .unwrap();
    table.remove("a", NOW).unwrap();
    let version = table.version();
    drop(table);
    let table = Topics::open(folder.path()).unwrap();
    assert!(!table.contains("a") && table.contains("b"));
    assert_eq!(table.version(), version);
}

#[test]
fn a_compacted_table_reads_back_and_later_changes_follow_it() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    table.put(vec![TopicConfig::named("a")], NOW).unwrap();
    table.compact().unwrap();
    table.put(vec![TopicConfig::named("b")], NOW).unwrap();
    drop(table);
    assert_eq!(Topics::open(folder.path()).unwrap().len(), 2);
}

#[test]
fn settings_that_did_not_change_leave_the_version_alone() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    let put = || table.put(vec![TopicConfig::named("a")], NOW).unwrap();
    let version = put().unwrap().version;
    assert!(put().is_none());
    assert_eq!(table.version(), version);
}

#[test]
fn settings_that_are_made_up_do_not_replace_those_that_came_first() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    let given = TopicConfig {
        write_queue_nums: 3,
        ..TopicConfig::named("a")
    };
    table.put(vec![given.clone()], NOW).unwrap();
    let version = table.version();
    let made = |name| table.put_if_absent(TopicConfig::named(name), NOW).unwrap();
    assert!(made("a").is_none());
    assert_eq!(*table.get("a").unwrap(), given);
    assert_eq!(table.version(), version);
    assert_eq!(made("b").unwrap().names, ["b"]);
}

#[test]
fn a_replica_that_follows_every_noted_change_has_the_same_table() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (master, replica) = (
        Topics::open(here.path()).unwrap(),
        Topics::open(there.path()).unwrap(),
    );
    let changes = Arc::new(Changes::default());
    master.put(vec![TopicConfig::named("old")], NOW).unwrap();
    master.note_changes(&changes);
    let (version, values) = master.snapshot();
    let whole = TopicConfig::render(version, &values, &());
    assert!(replica.take_over(&whole).unwrap());
    assert!(!replica.take_over(&whole).unwrap());
    master.begin_state(3, NOW).unwrap();
    master.put(vec![TopicConfig::named("a")], NOW).unwrap();
    master.remove("old", NOW).unwrap();
    let mut gone = Vec::new();
    while let Some(change) = changes.first() {
        assert_eq!(change.table, TopicConfig::FILE);
        gone.extend(replica.follow(&change.text).unwrap());
        // Once more changes nothing.
        replica.follow(&change.text).unwrap();
        changes.done();
    }
    assert_eq!(gone, ["old"]);
    assert_eq!(replica.snapshot(), master.snapshot());
    assert_eq!(replica.version().state_version, 3);
    drop(replica);
    assert_eq!(
        Topics::open(there.path()).unwrap().snapshot(),
        master.snapshot()
    );
}

/// A master of epoch 1 with the topic `old` from before it had replicas, and a replica with its last change.
fn followed(here: &Path, there: &Path) -> (Topics, Topics) {
    let (master, replica) = (Topics::open(here).unwrap(), Topics::open(there).unwrap());
    let changes = Arc::new(Changes::default());
    master.put(vec![TopicConfig::named("old")], NOW).unwrap();
    master.note_changes(&changes);
    master.begin_state(1, NOW).unwrap();
    replica.follow(&changes.first().unwrap().text).unwrap();
    (master, replica)
}

#[test]
fn a_whole_table_is_taken_also_by_a_replica_that_has_its_version() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (master, replica) = followed(here.path(), there.path());
    let (version, values) = master.snapshot();
    assert_eq!(replica.version(), version);
    let whole = TopicConfig::render(version, &values, &());
    assert!(replica.take_over(&whole).unwrap());
    assert!(replica.contains("old"));
}

#[test]
fn a_replica_steps_no_version_until_it_is_master() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (master, replica) = followed(here.path(), there.path());
    let put = || replica.put(vec![TopicConfig::named("own")], NOW);
    replica.touch(NOW).unwrap();
    assert!(put().is_err());
    assert_eq!(replica.version(), master.version());
    replica.begin_state(2, NOW).unwrap();
    assert!(put().unwrap().is_some());
}

#[test]
fn a_table_of_topics_never_outgrows_a_frame_and_takes_others_when_some_are_gone() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    // A name stands twice in the table: each of these takes 4 MiB.
    let name = |letter: &str| letter.repeat(2 << 20);
    let put = |letter| table.put(vec![TopicConfig::named(name(letter))], NOW);
    for letter in ["a", "b", "c"] {
        put(letter).unwrap();
    }
    assert!(put("d").unwrap_err().to_string().contains("full"));
    table.remove(&name("a"), NOW).unwrap();
    put("d").unwrap();
}

#[test]
fn a_table_that_is_full_still_takes_the_topics_that_a_broker_needs() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    let filler = TopicConfig::named("a".repeat(TopicConfig::BYTES_MAX.unwrap() / 2));
    table.put_own(vec![filler], NOW).unwrap();
    assert!(table.put(vec![TopicConfig::named("b")], NOW).is_err());
    let settings = crate::config::Settings::default();
    crate::metadata::add_system_topics(&table, &settings, NOW).unwrap();
    assert!(table.contains(rmq_types::system::SCHEDULE_TOPIC));
}

#[test]
fn a_table_without_a_bound_counts_no_bytes() {
    let folder = tempfile::tempdir().unwrap();
    let table = ConfigTable::<SubscriptionGroupConfig>::open(folder.path()).unwrap();
    let group = SubscriptionGroupConfig::named("g");
    table.put(vec![group], NOW).unwrap();
    assert_eq!((table.len(), table.state.read().bytes), (1, 0));
}

#[test]
fn a_journal_cut_anywhere_keeps_every_whole_line() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    for name in ["a", "b", "c"] {
        table.put(vec![TopicConfig::named(name)], NOW).unwrap();
    }
    drop(table);
    let path = folder.path().join("topics.json.journal");
    let text = std::fs::read(&path).unwrap();
    for cut in 0..=text.len() {
        std::fs::write(&path, &text[..cut]).unwrap();
        let lines = text[..cut].split(|byte| *byte == b'\n').count() - 1;
        assert_eq!(Topics::open(folder.path()).unwrap().len(), lines);
    }
}

#[test]
fn a_file_cut_short_after_a_whole_write_loses_no_change() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["a", "b", "c"] {
        let table = Topics::open(folder.path()).unwrap();
        table.put(vec![TopicConfig::named(name)], NOW).unwrap();
        table.compact().unwrap();
        std::fs::write(folder.path().join(Topics::FILE), "{").unwrap();
    }
    assert_eq!(Topics::open(folder.path()).unwrap().len(), 3);
}

#[test]
fn a_changed_name_is_noticed_in_the_file_and_in_the_journal_and_later_changes_are_kept() {
    let folder = tempfile::tempdir().unwrap();
    let table = Topics::open(folder.path()).unwrap();
    table.put(vec![TopicConfig::named("t1")], NOW).unwrap();
    table.compact().unwrap();
    for name in ["t2", "t3"] {
        table.put(vec![TopicConfig::named(name)], NOW).unwrap();
    }
    drop(table);
    for (file, name) in [("topics.json", "t1"), ("topics.json.journal", "t2")] {
        let path = folder.path().join(file);
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, text.replace(name, "t9")).unwrap();
    }
    let table = Topics::open(folder.path()).unwrap();
    let known = ["t1", "t2", "t3", "t9"].map(|name| table.contains(name));
    assert_eq!(known, [true, false, true, false]);
    assert!(
        table.rewind(),
        "the lost change is to be taken from the log"
    );
}

#[test]
fn the_file_of_quotas_keeps_its_text() {
    let text =
        br#"{"dataVersion":{"counter":1,"stateVersion":2,"timestamp":3},"quotas":[{"key":"a"}]}"#;
    let file = StoredQuota::parse(text).unwrap();
    let rows: Vec<_> = file.values.into_iter().map(Arc::new).collect();
    assert_eq!(StoredQuota::render(file.version, &rows, &()), text);
}

/// A table that skips two checkpoints, with all its entries in the journal.
fn large(folder: &Path) -> Topics {
    let table = Topics::open(folder).unwrap();
    let numbers = 0..2 * file::ENTRIES_PER_CHECKPOINT;
    let topics = numbers.map(|it| TopicConfig::named(format!("t{it}")));
    table.put(topics.collect(), NOW).unwrap();
    table
}

#[test]
fn a_large_table_that_keeps_changing_is_written_less_often() {
    let folder = tempfile::tempdir().unwrap();
    let table = large(folder.path());
    let written = [(); 6].map(|()| {
        table.touch(NOW).unwrap();
        table.checkpoint().unwrap();
        table.journal.lock().is_empty()
    });
    assert_eq!(written, [false, false, true, false, false, true]);
}

#[test]
fn a_promotion_does_not_wait_for_the_write_of_a_large_table_and_its_changes_survive() {
    let folder = tempfile::tempdir().unwrap();
    let table = large(folder.path());
    let promote_meanwhile = |text: &[u8]| {
        assert!(!table.journal.is_locked());
        table.begin_state(7, NOW)?;
        table.remove("t0", NOW)?;
        files::write_json(&table.path, text)
    };
    for _ in 0..3 {
        table.checkpoint_with(promote_meanwhile).unwrap();
    }
    let after_crash = Topics::open(folder.path()).unwrap();
    assert_eq!(after_crash.version().state_version, 7);
    assert_eq!(after_crash.snapshot(), table.snapshot());
    assert!(!after_crash.rewind());
    for _ in 0..3 {
        table.checkpoint().unwrap();
    }
    assert!(table.journal.lock().is_empty());
}
