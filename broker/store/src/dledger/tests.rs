//! Conversions of folders that are laid out as a DLedger broker leaves them.

use std::{collections::BTreeMap, fs, os::unix::fs::FileExt as _};

use rmq_protocol::message::{Record, body_crc, record::MAGIC_FILLER};
use rmq_types::{SystemClock, system};
use tempfile::TempDir;

use super::{entry::HEADER, *};
use crate::{MessageStore, NoListener, StoreOptions, queue::unit::Unit};

const FILE: u64 = 4096;
const QUEUE_UNITS: u64 = 10;
const STORED_AT: i64 = 1_700_000_000_000;
const DELAY: i64 = 7000;

/// The folder of member `n0`, and a place for the target.
struct Old {
    dir: TempDir,
    at: u64,
    index: i64,
    is_plain: bool,
    ends: BTreeMap<String, u64>,
}

impl Old {
    fn new(at: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let old = Self {
            dir,
            at,
            index: 0,
            is_plain: false,
            ends: BTreeMap::new(),
        };
        old.put("config/topics.json", 0, b"{}");
        old.put("dledger-n0/currterm", 0, b"currTerm=2\nvoteLeader=n0\n");
        old
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("old").join(name)
    }

    fn put(&self, name: &str, at: u64, bytes: &[u8]) -> fs::File {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut options = fs::OpenOptions::new();
        let file = options
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .unwrap();
        file.write_all_at(bytes, at).unwrap();
        file
    }

    fn put_log(&self, at: u64, bytes: &[u8]) {
        let folder = if self.is_plain {
            "commitlog"
        } else {
            "dledger-n0/data"
        };
        let name = format!("{folder}/{:020}", at - at % FILE);
        self.put(&name, at % FILE, bytes).set_len(FILE).unwrap();
    }

    fn close_file(&mut self) {
        let left = (FILE - self.at % FILE) as i32;
        let words = if self.is_plain {
            [left, MAGIC_FILLER]
        } else {
            [-1, left]
        };
        self.put_log(self.at, words.map(i32::to_be_bytes).as_flattened());
        self.at += left as u64;
    }

    fn enter(&mut self, topic: &str, unit: Unit) {
        let index = self.ends.get(topic).copied().unwrap_or(0);
        let base = (index - index % QUEUE_UNITS) * 20;
        let name = format!("consumequeue/{topic}/0/{base:020}");
        let file = self.put(&name, index % QUEUE_UNITS * 20, &unit.encode());
        file.set_len(QUEUE_UNITS * 20).unwrap();
        self.ends.insert(topic.to_owned(), index + 1);
    }

    /// Returns the record's log offset.
    fn send(&mut self, topic: &str, body: &str) -> u64 {
        self.send_with(topic, body, b"")
    }

    fn send_with(&mut self, topic: &str, body: &str, properties: &[u8]) -> u64 {
        if self.at % FILE > FILE - 300 {
            self.close_file();
        }
        let offset = self.at + if self.is_plain { 0 } else { HEADER as u64 };
        let host = "127.0.0.1:10911".parse().unwrap();
        let record = Record {
            body_crc: body_crc(body.as_bytes()),
            queue_id: 0,
            flag: 0,
            queue_offset: self.ends.get(topic).copied().unwrap_or(0) as i64,
            physical_offset: offset as i64,
            sys_flag: 0,
            born_at: STORED_AT,
            born_host: host,
            stored_at: STORED_AT,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: body.as_bytes(),
            topic,
            properties,
        };
        let mut bytes = vec![0; record.encoded_len()];
        let size = record.encode_into(&mut bytes).unwrap() as u32;
        self.append(&bytes);
        let tags_code = if topic == system::SCHEDULE_TOPIC {
            STORED_AT + DELAY
        } else {
            0
        };
        self.enter(
            topic,
            Unit {
                offset,
                size,
                tags_code,
            },
        );
        offset
    }

    fn append(&mut self, record: &[u8]) {
        let entry = frame(self.at, self.index, 2, record);
        let bytes = if self.is_plain { record } else { &entry };
        self.put_log(self.at, bytes);
        self.at += bytes.len() as u64;
        self.index += 1;
    }

    fn send_numbers(&mut self, numbers: std::ops::Range<u32>) -> Vec<u64> {
        numbers
            .map(|n| self.send("orders", &n.to_string()))
            .collect()
    }

    fn options(&self, accept_losses: bool) -> ConvertOptions {
        ConvertOptions {
            from: self.path(""),
            to: self.dir.path().join("new"),
            delay_levels: vec![1000],
            accept_losses,
            ..ConvertOptions::default()
        }
    }

    fn convert(&self) -> Conversion {
        convert(&self.options(false), &Arc::default()).unwrap()
    }

    fn losses(&self) -> Vec<&'static str> {
        let conversion = self.convert();
        assert!(!conversion.is_written && !self.options(false).to.exists());
        conversion.losses.iter().map(|loss| loss.id).collect()
    }

    fn open_new(&self) -> MessageStore {
        let host = "127.0.0.1:1".parse().unwrap();
        let mut options = StoreOptions::new(self.options(false).to, host);
        (options.segment_bytes, options.queue_file_units) = (FILE, QUEUE_UNITS as u32);
        options.reserved_for = std::time::Duration::from_hours(1_000_000);
        options.disk_force_clean_percent = 100;
        let opened = MessageStore::open(options, Arc::new(NoListener), Arc::new(SystemClock));
        let (store, report) = opened.unwrap();
        assert!(
            report.clean && report.damaged.is_empty() && report.lost.is_empty(),
            "{report:?}"
        );
        store
    }
}

fn body_at(store: &MessageStore, topic: &str, index: i64) -> Option<String> {
    let slice = store
        .read_at(store.log_offset_of(topic, 0, index).ok()??)
        .ok()?;
    let (record, _) = Record::decode(&slice).unwrap();
    Some(String::from_utf8(record.body.to_vec()).unwrap())
}

fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for path in source::children(folder).unwrap().into_values() {
        all.extend(contents(&path));
        all.insert(path.clone(), fs::read(path).unwrap_or_default());
    }
    all
}

#[test]
fn a_log_that_was_static_before_keeps_its_queue_offsets_and_the_source_is_untouched() {
    let mut old = Old::new(FILE);
    old.ends.insert("orders".to_owned(), 20);
    old.is_plain = true;
    let mut offsets = old.send_numbers(20..70);
    old.close_file();
    old.is_plain = false;
    old.append(b"");
    offsets.extend(old.send_numbers(70..150));
    let table = br#"{"offsetTable":{"orders@billing":{0:77}}}"#;
    old.put("config/consumerOffset.json", 0, table);
    old.put("lock", 0, b"lock");
    let before = contents(&old.path(""));

    let conversion = old.convert();
    assert_eq!((conversion.messages, conversion.losses), (130, Vec::new()));
    assert_eq!(contents(&old.path("")), before);
    let to = old.options(false).to;
    assert_eq!(
        fs::read(to.join("config/consumerOffset.json")).unwrap(),
        table
    );
    assert!(!to.join(INCOMPLETE).exists());
    let store = old.open_new();
    for index in 20..150 {
        assert_eq!(body_at(&store, "orders", index), Some(index.to_string()));
    }
    assert_eq!(store.next_queue_offset("orders", 0), Some(150));
    assert!(
        offsets
            .iter()
            .all(|at| store.read_at(CommitLogOffset::new(*at)).is_err())
    );
}

#[test]
fn expired_queues_go_on_deleted_topics_stay_deleted_and_delays_keep_their_times() {
    let mut old = Old::new(FILE);
    for offset in 0..13 {
        old.enter(
            "quiet",
            Unit {
                offset,
                size: 100,
                tags_code: 0,
            },
        );
    }
    old.send("gone", "a");
    old.send(system::SCHEDULE_TOPIC, "b");
    old.send(system::SCHEDULE_TOPIC, "c");
    fs::remove_dir_all(old.path("consumequeue/gone")).unwrap();

    let notes = old.convert().notes.join("\n");
    assert!(
        notes.contains("1 message(s) of gone") && notes.contains("lasts 7000 ms"),
        "{notes}"
    );
    let queue = format!("consumequeue/{}/0/{:020}", system::SCHEDULE_TOPIC, 0);
    let queue = fs::read(old.options(false).to.join(queue)).unwrap();
    assert_eq!(Unit::decode(&queue).unwrap().tags_code, STORED_AT + DELAY);
    let store = old.open_new();
    assert_eq!(store.next_queue_offset("quiet", 0), Some(13));
    assert_eq!(store.queues("gone"), [0; 0]);
}

#[test]
fn a_tail_that_dledger_truncated_is_not_carried() {
    let mut old = Old::new(0);
    let first = old.send("orders", "kept") as usize;
    let log = fs::read(old.path(&format!("dledger-n0/data/{:020}", 0))).unwrap();
    old.put_log(old.at, &frame(old.at, 1, 1, &log[first..old.at as usize]));
    let conversion = old.convert();
    assert_eq!((conversion.messages, conversion.is_written), (1, true));
}

#[test]
fn damage_anywhere_is_refused_and_the_rest_is_carried_on_request() {
    // A body, the header of an entry in the first file, and one in the last file.
    for (number, shift) in [(3, 88), (3, -20), (58, -20)] {
        let mut old = Old::new(0);
        let offsets = old.send_numbers(0..60);
        old.put_log(offsets[number].saturating_add_signed(shift), b"\xff");
        assert_eq!(old.losses(), ["damage"]);
        assert!(
            convert(&old.options(true), &Arc::default())
                .unwrap()
                .is_written
        );
        let store = old.open_new();
        assert_eq!(body_at(&store, "orders", number as i64), None);
        assert_eq!(body_at(&store, "orders", 40).as_deref(), Some("40"));
        assert_eq!(store.next_queue_offset("orders", 0), Some(60));
    }
    let mut old = Old::new(0);
    old.send_numbers(0..90);
    fs::remove_file(old.path(&format!("dledger-n0/data/{FILE:020}"))).unwrap();
    assert_eq!(old.losses(), ["damage"]);
}

#[test]
fn every_loss_is_listed_at_once() {
    let mut old = Old::new(0);
    old.send(system::TRANS_HALF_TOPIC, "ended");
    old.send(system::TRANS_OP_HALF_TOPIC, "0");
    old.put("dledger-n0/currterm", 0, b"currTerm=2\nvoteLeader=n1\n");
    assert_eq!(old.losses(), ["not-leader"]);
    old.send(system::TRANS_HALF_TOPIC, "open");
    old.put("abort", 0, b"");
    old.put("batchconsumequeue/batches/0", 0, b"");
    old.put("dledger-n0/checkpoint", 0, b"committedIndex=9\n");
    let all = [
        "not-leader",
        "unclean-stop",
        "unsupported",
        "damage",
        "open-transactions",
    ];
    assert_eq!(old.losses(), all);
}

#[test]
fn only_an_empty_target_or_an_interrupted_one_is_filled() {
    let mut old = Old::new(0);
    old.send("orders", "a");
    let refusal = |to: PathBuf| {
        let options = ConvertOptions {
            to,
            ..old.options(false)
        };
        convert(&options, &Arc::default()).unwrap_err().to_string()
    };
    assert!(refusal(old.path("new/store")).contains("inside the source"));
    assert!(!old.path("new").exists());
    assert!(old.convert().is_written);
    let to = old.options(false).to;
    assert!(refusal(to.clone()).contains("is not empty"));

    // A kill while the parts were being moved into place.
    let names = source::children(&to)
        .unwrap()
        .into_keys()
        .collect::<Vec<_>>();
    fs::create_dir(to.join(INCOMPLETE)).unwrap();
    fs::write(to.join(INCOMPLETE).join("moved"), names.join("\n")).unwrap();
    assert!(old.convert().is_written);
    assert_eq!(body_at(&old.open_new(), "orders", 0).as_deref(), Some("a"));
}

#[test]
fn the_folder_of_a_running_broker_is_refused() {
    let mut old = Old::new(0);
    old.send("orders", "a");
    let _running = crate::folder::Folder::lock(&old.path(""), None).unwrap();
    let error = convert(&old.options(true), &Arc::default()).unwrap_err();
    assert!(error.to_string().contains("stop it first"), "{error}");
}

#[test]
fn light_queues_keep_their_messages_and_the_ends_of_expired_ones() {
    let mut old = Old::new(FILE);
    let unit = |offset| Unit {
        offset,
        size: 100,
        tags_code: 0,
    };
    old.enter("%LMQ%idle", unit(100));
    old.enter("%LMQ%busy", unit(200));
    let text = b"INNER_MULTI_DISPATCH\x01%LMQ%busy\x02INNER_MULTI_QUEUE_OFFSET\x011";
    let offset = old.send_with("orders", "second", text);
    old.enter("%LMQ%busy", unit(offset));
    assert_eq!(old.convert().losses, []);
    let store = old.open_new();
    assert_eq!(body_at(&store, "%LMQ%busy", 1).as_deref(), Some("second"));
    assert_eq!(store.next_queue_offset("%LMQ%idle", 0), Some(1));
    assert_eq!(store.topics_on_disk(), ["orders"]);
}
