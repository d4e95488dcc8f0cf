//! Ways to damage a store folder, and to see what a store still gives.

use std::{fs, os::unix::fs::FileExt, path::Path};

use rmq_store::*;
use rmq_types::CommitLogOffset;

use super::*;

pub(crate) const FILE: u64 = 64 * 1024;

pub(crate) fn at(offset: u64) -> CommitLogOffset {
    CommitLogOffset::new(offset)
}

pub(crate) fn log_file(root: &Path, offset: u64) -> std::path::PathBuf {
    root.join(format!("commitlog/{:020}", offset / FILE * FILE))
}

pub(crate) fn write_at(path: &Path, position: u64, bytes: &[u8]) {
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(bytes, position).unwrap();
}

pub(crate) fn resize(path: &Path, len: u64) {
    let file = fs::File::options().write(true).open(path).unwrap();
    file.set_len(len).unwrap();
}

pub(crate) fn flip_in(path: &Path, position: u64) {
    let byte = fs::read(path).unwrap()[position as usize];
    write_at(path, position, &[byte ^ 0x01]);
}

/// Flips one bit of the log.
pub(crate) fn flip(root: &Path, offset: u64) {
    flip_in(&log_file(root, offset), offset % FILE);
}

/// Appends messages to queue 0 of `T`; message `n` has the key `k<n>`.
pub(crate) fn send(store: &MessageStore, numbers: std::ops::Range<u32>) -> Vec<Appended> {
    let one = |number: u32| {
        let (body, text) = (format!("body {number}"), keys(&format!("k{number}")));
        let message = message("T", 0, body.as_bytes(), &text);
        store.append_one(&message).unwrap()
    };
    numbers.map(one).collect()
}

/// A folder with `count` such messages, after an orderly stop.
pub(crate) fn stopped(count: u32) -> (tempfile::TempDir, Vec<Appended>) {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path());
    let sent = send(&store, 0..count);
    indexed(&store);
    store.shutdown().unwrap();
    (dir, sent)
}

/// The offsets that a consumer of that queue gets; each message must be the one sent there.
pub(crate) fn consumed(store: &MessageStore) -> Vec<i64> {
    let (mut next, mut offsets) = (0, Vec::new());
    loop {
        let outcome = store.read(&request("T", 0, next));
        for (slice, index) in outcome.messages.iter().zip(&outcome.queue_offsets) {
            let (record, _) = Record::decode(slice).unwrap();
            assert_eq!(record.body, format!("body {index}").as_bytes());
            assert_eq!(record.properties, keys(&format!("k{index}")));
            offsets.push(*index);
        }
        if outcome.next <= next {
            return offsets;
        }
        next = outcome.next;
    }
}

pub(crate) fn all_but(count: i64, missing: &[i64]) -> Vec<i64> {
    (0..count).filter(|at| !missing.contains(at)).collect()
}

pub(crate) fn range_of(one: &Appended) -> DamagedRange {
    DamagedRange {
        start: one.offset,
        end: one.end,
    }
}

/// One pass of the scrub, in small steps. Returns the sound records.
pub(crate) fn scrub_all(store: &MessageStore) -> u64 {
    let (mut from, mut records) = (at(0), 0);
    loop {
        let step = store.scrub(from, 5_000).unwrap();
        records += step.records;
        if step.done {
            return records;
        }
        assert!(step.next > from);
        from = step.next;
    }
}

pub(crate) fn repair_all(store: &MessageStore, peer: &MessageStore) {
    while let Some(range) = store.damage().ranges.first() {
        let copy = peer.verified_range(range.start, range.end).unwrap();
        store.repair(range.start, &copy).unwrap();
    }
}

/// Copies the log in parts that begin and end inside records.
pub(crate) fn replicate(master: &MessageStore, replica: &MessageStore) -> Result<(), ReadAtError> {
    loop {
        let end = replica.log_bounds().end;
        let part = master.log_part(end, 77)?;
        if part.is_empty() {
            return Ok(());
        }
        replica.append_part(end, &part).unwrap();
    }
}
