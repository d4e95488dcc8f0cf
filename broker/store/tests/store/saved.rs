//! Tails of the log that are saved before a truncation.

use crate::common::{harm::*, *};
use rmq_protocol::message::Record;
use rmq_store::*;

fn saved_offsets(store: &MessageStore, id: u64) -> Vec<i64> {
    let (mut from, mut offsets) = (0, Vec::new());
    loop {
        let bytes = store.read_saved(id, from, 1000).unwrap();
        if bytes.is_empty() {
            return offsets;
        }
        from += bytes.len() as u64;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (record, len) = Record::decode(rest).unwrap();
            offsets.push(record.queue_offset);
            rest = &rest[len..];
        }
    }
}

#[test]
fn a_tail_is_saved_once_from_the_start_of_its_first_record_and_outlives_truncation_and_crash() {
    let (dir, sent) = stopped(1000);
    let (store, _) = open(dir.path());
    assert_eq!(store.save_tail(sent[999].end, at(0)).unwrap(), None);
    let save = || store.save_tail(sent[300].offset.advance(9), sent[400].end);
    let tail = save().unwrap().unwrap();
    assert_eq!((tail.start, tail.end), (sent[300].offset, sent[999].end));
    assert!(tail.messages == 700 && tail.has_confirmed());
    assert_eq!(save().unwrap(), Some(tail));
    store.cut(sent[300].offset).unwrap();
    drop(store);
    let (store, _) = open(dir.path());
    assert_eq!(store.saved_tails(), [tail]);
    assert_eq!(
        saved_offsets(&store, tail.id),
        (300..1000).collect::<Vec<_>>()
    );
    assert!(store.read_saved(tail.id, 1, 1000).is_err());
    assert!(store.delete_saved(tail.id).unwrap() && !store.delete_saved(tail.id).unwrap());
    assert!(store.saved_tails().is_empty() && store.read_saved(tail.id, 0, 1).is_err());
}

#[test]
fn only_unconfirmed_records_give_way_when_the_folder_is_full() {
    let (dir, sent) = stopped(99);
    let (store, _) = open_with(StoreOptions {
        saved_bytes_max: 30 * u64::from(sent[50].bytes),
        ..options(dir.path())
    });
    let save = |from: usize, confirmed: usize| {
        let saved = store.save_tail(sent[from].offset, sent[confirmed].offset);
        saved.map(Option::unwrap)
    };
    let (unconfirmed, confirmed) = (save(89, 89).unwrap(), save(79, 98).unwrap());
    assert_eq!(store.saved_tails(), [unconfirmed, confirmed]);
    let refused = save(50, 61).unwrap_err().to_string();
    assert!(refused.contains("rocketmq admin truncated"), "{refused}");
    assert_eq!(store.saved_tails(), [unconfirmed, confirmed]);
    let partial = save(50, 55).unwrap();
    assert_eq!(store.saved_tails(), [confirmed, partial]);
    assert_eq!(
        saved_offsets(&store, partial.id),
        (50..60).collect::<Vec<_>>()
    );
}
