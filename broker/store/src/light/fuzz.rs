//! The fuzz target for the formats of the index of light queues.
//!
//! **Invariant:** touches no file, and fills in the checksums that a fuzzer cannot guess.

use std::{path::PathBuf, sync::Arc};

use super::{
    Folder,
    entry::{ENTRY_BYTES, Entry, checksum},
    index::Index,
    reader::Reader,
    record::Change,
    snapshot::{self, MAGIC, put_block},
};
use crate::{queue::unit::Unit, read::Patience, storage::Disk};

/// A header, two entries, the row of their queue, and the properties of a third message.
pub fn seed() -> Vec<u8> {
    let words =
        |words: &[u64]| -> Vec<u8> { words.iter().flat_map(|it| it.to_be_bytes()).collect() };
    let links = |number: u8| [0, 0, 0, 0, 0, number].repeat(4);
    let header = [words(&[1, 256, 1, 3, 400, 400]), vec![0; 5]].concat();
    let entries = [
        words(&[0, 200 << 32, 0]),
        links(0),
        words(&[200, 200 << 32, 1]),
        links(1),
    ];
    let row = [b"\x06%LMQ%a".to_vec(), words(&[2, 0, 0, 400, 7]), links(2)].concat();
    let text = b"INNER_MULTI_DISPATCH\x01%LMQ%a\x02INNER_MULTI_QUEUE_OFFSET\x012".to_vec();
    let parts = [header, entries.concat(), row, text];
    let framed = parts.map(|part| [&(part.len() as u16).to_be_bytes()[..], &part].concat());
    framed.concat()
}

/// Reads `input` as a snapshot. Then reads it as parts that each follow their length: a header, entries, rows, and the
/// properties of records. Returns the number of messages that the queues have.
pub fn read_index(mut input: &[u8]) -> usize {
    snapshot::decode(input, |_, _| {});
    let mut parts = std::iter::from_fn(|| {
        let len = u16::from_be_bytes(input.split_off(..2)?.try_into().ok()?);
        input.split_off(..usize::from(len).min(input.len()))
    });
    let mut part = || parts.next().unwrap_or_default();
    let (header, entries, rows) = (part(), part(), part());
    let folder = Folder {
        path: PathBuf::new(),
        file_entries: 256,
        disk: Disk::default(),
    };
    let index = Arc::new(Index::empty(&folder, 1));
    for (number, fields) in (1..).zip(entries.chunks(ENTRY_BYTES - 4)) {
        let bytes = [fields, &checksum(number, fields).to_be_bytes()].concat();
        let Some(entry) = Entry::decode(number, &bytes) else {
            break;
        };
        index.entries.push(entry);
    }
    let mut file = MAGIC.to_vec();
    for (number, content) in (1..).zip([header, rows, &[]]) {
        put_block(number, content, &mut file);
    }
    let decoded = snapshot::decode(&file[..], |name, row| {
        index.change(name, |slot| *slot = row);
    });
    for (start, text) in (400..).step_by(200).zip(parts) {
        if let Some(change) = Change::parse("T", 0, text) {
            index.apply(change, start..start + 200, 0, |_, _| {});
        }
    }
    let slots = (0..index.slots.shards()).flat_map(|shard| index.slots_of(shard, ""));
    let mut units = Vec::new();
    for (name, slot) in slots.filter(|_| decoded.is_whole) {
        let reader = Reader::new(Arc::clone(&index), &name, slot, Patience::Waits);
        let _ = (reader.end_below(300), reader.min(100));
        for first in [slot.min, slot.next.saturating_sub(64).max(slot.min + 64)] {
            let _ = reader.units(first..first + 64, |_| Unit::BLANK, &mut units);
        }
    }
    units.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_is_a_queue_of_three_messages_and_no_changed_byte_makes_a_panic() {
        let seed = seed();
        assert_eq!(read_index(&seed), 3);
        for at in 0..seed.len() {
            for value in [3, 0xFF] {
                let mut changed = seed.clone();
                changed[at] = value;
                read_index(&changed);
            }
        }
    }
}
