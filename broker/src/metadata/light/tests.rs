//! The table of light offsets, its file and its copies, beside a made-up log.

use std::{collections::BTreeMap, fs, sync::Arc};

use rmq_protocol::body::ConsumerOffsets;
use tempfile::TempDir;

use super::*;
use crate::metadata::{Changes, OffsetTable};

const LITE: &str = "%LMQ%$T$a";
const MQTT: (&str, &str) = ("%LMQ%home%+%é@x", "%LMQ%GID@@@a,b");

/// The end of the log, and the extent of every queue.
#[derive(Clone, Debug)]
struct Log(Arc<Mutex<(u64, Option<Extent>)>>);

impl Log {
    /// Queues of ten messages, in a log of 1,000 bytes.
    fn new() -> Self {
        let log = Self(Arc::default());
        log.set(1000, 0..10, 0);
        log
    }

    fn set(&self, end: u64, offsets: std::ops::Range<i64>, log_start: u64) {
        let (min, next) = (offsets.start, offsets.end);
        *self.0.lock() = (
            end,
            Some(Extent {
                min,
                next,
                log_start,
            }),
        );
    }

    fn open(&self, folder: &TempDir) -> LightOffsets {
        LightOffsets::open(folder.path(), Box::new(self.clone())).unwrap()
    }
}

impl Extents for Log {
    fn log_end(&self) -> u64 {
        self.0.lock().0
    }

    fn extent(&self, _queue: &str) -> Option<Extent> {
        self.0.lock().1
    }
}

fn commit(table: &LightOffsets, names: (&str, &str), offset: i64) {
    table.update(names, |_| Some(Position::committed(offset)));
}

fn offset(table: &LightOffsets) -> Option<i64> {
    table.get(LITE, "G").map(|it| it.offset)
}

fn all(table: &LightOffsets) -> BTreeMap<(String, String), i64> {
    let mut all = BTreeMap::new();
    table.each_offset(|queue, group, offset| {
        all.insert((queue.to_owned(), group.to_owned()), offset);
    });
    all
}

fn fill(table: &LightOffsets, count: usize, offset: i64) {
    for number in 0..count {
        let queue = light::lite_queue("a-parent-with-a-long-name", &format!("session-{number:08}"));
        commit(table, (&queue, "a-group-with-a-long-name"), offset);
    }
}

#[test]
fn a_stored_change_keeps_the_offsets_of_a_topic_that_is_named_like_a_light_queue() {
    let folder = TempDir::new().unwrap();
    let table = OffsetTable::open(folder.path(), Box::new(Log::new())).unwrap();
    table.follow(ConsumerOffsets {
        offset_table: [("%LMQ%old@G".to_owned(), [(0, 3), (1, 4)].into())].into(),
        ..ConsumerOffsets::default()
    });
    let committed = [0, 1].map(|queue| table.committed("%LMQ%old", "G", queue));
    assert_eq!(committed, [Some(3), Some(4)]);
}

#[test]
fn an_offset_from_before_its_queue_was_created_again_reads_as_the_start() {
    let (log, folder) = (Log::new(), TempDir::new().unwrap());
    let table = log.open(&folder);
    commit(&table, (LITE, "G"), 5);
    table.flush().unwrap();
    log.set(3000, 0..7, 1100);
    assert_eq!(offset(&table), Some(0));
    assert_eq!(offset(&log.open(&folder)), Some(0));
    commit(&table, (LITE, "G"), 5);
    assert_eq!(offset(&table), Some(5));
}

#[test]
fn a_commit_beyond_the_end_of_its_queue_skips_no_message() {
    let (log, folder) = (Log::new(), TempDir::new().unwrap());
    let table = log.open(&folder);
    commit(&table, (LITE, "G"), 500);
    assert_eq!(offset(&table), Some(0));
    commit(&table, (LITE, "G"), 4);
    commit(&table, (LITE, "G"), 500);
    assert_eq!(offset(&table), Some(4));
}

#[test]
fn an_offset_never_lies_beyond_the_end_of_its_queue() {
    let (log, folder) = (Log::new(), TempDir::new().unwrap());
    let table = log.open(&folder);
    let reset = Position {
        offset: i64::MAX,
        is_reset: true,
    };
    table.update((LITE, "G"), |_| Some(reset));
    assert_eq!(offset(&table), Some(10));
    log.set(600, 0..6, 0);
    table.clip();
    log.set(2000, 0..20, 0);
    assert_eq!(offset(&table), Some(6));
}

#[test]
fn a_write_appends_only_what_changed_and_the_file_stays_in_proportion() {
    let (log, folder) = (Log::new(), TempDir::new().unwrap());
    let table = log.open(&folder);
    let bytes = || {
        table.flush().unwrap();
        fs::metadata(folder.path().join(file::NAME)).unwrap().len()
    };
    fill(&table, 12_000, 1);
    let whole = bytes();
    commit(&table, MQTT, 3);
    assert!((whole + 1..whole + 200).contains(&bytes()));
    for offset in 2..6 {
        fill(&table, 12_000, offset);
        assert!(bytes() < 3 * whole);
    }
    table.remove(MQTT.0, MQTT.1);
    bytes();
    assert_eq!(all(&log.open(&folder)), all(&table));
    assert_eq!(table.len(), 12_000);
}

#[test]
fn a_torn_or_damaged_line_leaves_the_offset_before_it_and_later_writes_count() {
    for is_torn in [true, false] {
        let (log, folder) = (Log::new(), TempDir::new().unwrap());
        let table = log.open(&folder);
        for offset in [3, 7] {
            commit(&table, (LITE, "G"), offset);
            table.flush().unwrap();
        }
        let path = folder.path().join(file::NAME);
        let text = fs::read_to_string(&path).unwrap();
        let harmed = if is_torn {
            text[..text.len() - 5].to_owned()
        } else {
            text.replace("[7,", "[9,")
        };
        fs::write(&path, harmed).unwrap();
        let table = log.open(&folder);
        assert_eq!((offset(&table), table.had_damage()), (Some(3), !is_torn));
        commit(&table, (LITE, "G"), 4);
        table.flush().unwrap();
        let table = log.open(&folder);
        assert_eq!((offset(&table), table.had_damage()), (Some(4), false));
    }
}

#[test]
fn a_replica_that_takes_the_pages_and_follows_the_changes_has_the_same_offsets() {
    let (log, folders) = (Log::new(), [(); 2].map(|()| TempDir::new().unwrap()));
    let (master, replica) = (log.open(&folders[0]), log.open(&folders[1]));
    fill(&master, 5000, 1);
    commit(&master, (LITE, "H"), 2);
    commit(&replica, (LITE, "only-here"), 2);
    let (mut pages, mut next) = (Vec::new(), Some(0));
    while let Some(number) = next {
        let page;
        (page, next) = master.page(number);
        pages.push(page);
    }
    assert_eq!(pages.len(), 3);
    replica.take_over(&pages.concat()).unwrap();

    master.note_changes();
    commit(&master, MQTT, 4);
    master.remove_lite_topic(LITE);
    let changes = Changes::default();
    master.queue_changes(&changes);
    while let Some(change) = changes.first() {
        replica.follow(&change.text).unwrap();
        changes.done();
    }
    replica.flush().unwrap();
    let copied = all(&log.open(&folders[1]));
    assert_eq!(copied, all(&master));
    assert_eq!(copied[&(MQTT.0.to_owned(), MQTT.1.to_owned())], 4);
    assert_eq!(copied.len(), 5001);
}

#[test]
fn an_offset_in_a_lite_topic_takes_at_most_60_bytes() {
    let folder = TempDir::new().unwrap();
    let table = Log::new().open(&folder);
    fill(&table, 100_000, 1);
    let bytes = table.rows.bytes();
    assert!(bytes <= 60 * 100_000, "{bytes}");
}
