//! Sends numbers to light queues and reads them back.

use std::collections::BTreeMap;

use rmq_protocol::message::{Record, properties};
use rmq_store::*;
use rmq_types::CommitLogOffset;

use super::{message, put, request};

pub(crate) const PARENT: &str = "chat";

/// Properties that name light queues.
pub(crate) fn naming(names: &[&str]) -> Vec<u8> {
    let list = names.join(",");
    properties::with(
        b"",
        properties::names::INNER_MULTI_DISPATCH,
        list.as_bytes(),
    )
}

pub(crate) fn send(store: &MessageStore, names: &[&str], number: u64) -> Appended {
    let (body, text) = (number.to_be_bytes(), naming(names));
    store.append_one(&message(PARENT, 0, &body, &text)).unwrap()
}

/// Appends plain messages until the log has begun another file.
pub(crate) fn pad(store: &MessageStore) {
    let file = store.log_bounds().last_file;
    while store.log_bounds().last_file == file {
        put(store, "padding", 0, &[0; 3000]);
    }
}

/// All numbers in a light queue; checks that its offsets are dense.
pub(crate) fn numbers(store: &MessageStore, name: &str) -> Vec<u64> {
    let (mut found, mut at) = (Vec::new(), 0);
    loop {
        let outcome = store.read(&request(name, 0, at));
        match outcome.status {
            ReadStatus::Found => {
                assert_eq!(
                    outcome.queue_offsets,
                    (at..outcome.next).collect::<Vec<_>>()
                );
            }
            ReadStatus::OffsetTooSmall if at == 0 => {}
            ReadStatus::OffsetOverflowOne => return found,
            other => assert_eq!(other, ReadStatus::Found, "{name} at {at}"),
        }
        for bytes in &outcome.messages {
            let body = Record::decode(bytes).unwrap().0.body;
            found.push(u64::from_be_bytes(body.try_into().unwrap()));
        }
        at = outcome.next;
    }
}

pub(crate) fn listed(store: &MessageStore, prefix: &str) -> BTreeMap<String, LightQueue> {
    let (mut all, mut cursor) = (BTreeMap::new(), Some(0));
    while let Some(at) = cursor {
        cursor = store.light_queues(prefix, at, |name, queue| {
            assert_eq!(all.insert(name.to_owned(), queue), None);
        });
    }
    all
}

/// Gives a replica what it lacks of its master's log.
pub(crate) fn copy_log(master: &MessageStore, replica: &MessageStore) {
    while replica.log_bounds().end < master.max_offset() {
        let at = replica.log_bounds().end;
        replica
            .append_part(at, &master.log_part(at, 1000).unwrap())
            .unwrap();
    }
}

pub(crate) fn scrub_all(store: &MessageStore) {
    assert!(store.scrub(CommitLogOffset::new(0), u64::MAX).unwrap().done);
}
