//! The target for an archive's segments and index nodes, and for the reader of its queues.
//!
//! **Invariant:** the parts are stored as they are and get their checksums here, so the fuzzer changes rows, locators
//! and tops themselves.

use std::{
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use rmq_archive::{IndexCache, MemoryStorage, Place, Queue, Reader, at_once};
use rmq_protocol::message::Record;
use serde_json::{Value, json};

use crate::archive::with_checksum;

/// Between bars: what follows the one record of a segment's block, the segment's rows, its locator, and the rows of
/// the node above it.
pub(crate) const TREE: &[u8] =
    b"|\x01a\0\0\x01\0\0\x02\0\x01\x5c\x5c\0CHECKSUM|\0\0\0|\x01a\0\0\x01\0\0\x02\0\x01\x5c\x5c\0\0";

pub(crate) fn segments(data: &[u8]) {
    let _ = read_tree(data);
    // As a top too, of a segment and of a node.
    for level in [0, 1] {
        let mut object = Vec::new();
        let top = append(&mut object, data);
        let key = ["compacted/r.seg", "compacted/r.node"][level];
        let _ = read(&[(key, object.into())], compacted_line(level, top));
    }
}

/// How many records were read, by queue offset and by log offset together.
pub(crate) fn read_tree(data: &[u8]) -> Option<usize> {
    let mut sections = data.splitn(4, |byte| *byte == b'|');
    let mut segment = record()?;
    segment.extend_from_slice(sections.next()?);
    let rows = with_checksum(sections.next()?, &segment);
    let rows = append(&mut segment, &rows);
    let locator = append(&mut segment, sections.next()?);
    let top = [
        &[0, 1, 1, b'a', 0][..],
        &numbers(rows),
        &[1, 0],
        &numbers(locator),
    ];
    let top = append(&mut segment, &top.concat());

    let mut node = Vec::new();
    let rows = append(&mut node, sections.next()?);
    let child = [&[1, 1, b's', 0, 100, 1][..], &numbers(top)].concat();
    let top = [&child[..], &[1, 1, b'a', 0], &numbers(rows), &[0]];
    let top = append(&mut node, &top.concat());
    let objects = [
        ("compacted/s.seg", segment.into()),
        ("compacted/r.node", node.into()),
    ];
    read(&objects, compacted_line(1, top))
}

/// Reads a log object by ranges.
pub(crate) fn read_plain(object: &Bytes, range: Range<u64>) {
    let footer = object.last_chunk::<8>().and_then(|it| it.first_chunk());
    let mut line = line(&range);
    line["entries"] = json!([{
        "from": range.start, "to": range.end, "stored": {"from": 1, "to": 9}, "name": "o",
        "bytes": object.len(), "checksum": footer.map(|it| u32::from_be_bytes(*it)),
    }]);
    let _ = read(&[("objects/o", object.clone())], line);
}

fn read(objects: &[(&str, Bytes)], line: Value) -> Option<usize> {
    let place = Place {
        cluster: "c".into(),
        incarnation: "i".into(),
        group: "g".into(),
    };
    let storage = MemoryStorage::default();
    for (name, bytes) in objects {
        let key = format!("{}/{name}", place.folder());
        storage.objects().insert(key, bytes.clone());
    }
    let cache = Arc::new(IndexCache::new(1 << 20));
    let reader = Reader::new(place, serde_json::from_value(line).ok()?, cache);
    let queue = Queue::new("a", 0);
    let _ = at_once(reader.usage(&storage));
    let _ = at_once(reader.segment_from(&storage, 0));
    let _ = at_once(reader.offset_at(&storage, &queue, 2));
    let _ = at_once(reader.record_at(&storage, 8));
    let found = at_once(reader.record_at(&storage, 0))?;
    let mut records = usize::from(found.is_ok_and(|it| it.is_some()));
    for extent in at_once(reader.extents(&storage, &queue, 0))?.ok()? {
        records += at_once(extent.fetch(&storage))?.map_or(0, |it| it.len());
    }
    Some(records)
}

fn line(range: &Range<u64>) -> Value {
    json!({
        "history": 1, "lineage": [], "fileBytes": 8, "start": range.start, "end": range.end, "completeAt": 9,
        "gaps": [], "deletedTopics": [], "bases": [], "pages": [], "entries": [],
    })
}

fn compacted_line(level: usize, [at, stored, length, checksum]: [u32; 4]) -> Value {
    let top = json!({"at": at, "storedBytes": stored, "length": length, "checksum": checksum});
    let root =
        json!({"name": "r", "level": level, "from": 0, "to": 100, "totalBytes": 1, "top": top});
    let mut line = line(&(100..100));
    line["compacted"] = json!({"to": 100, "root": root});
    line
}

/// Appends a part, and returns its position, its two lengths and its checksum.
fn append(object: &mut Vec<u8>, part: &[u8]) -> [u32; 4] {
    let (at, length) = (object.len() as u32, part.len() as u32);
    object.extend_from_slice(part);
    [at, length, length, crc32fast::hash(part)]
}

fn numbers(part: [u32; 4]) -> Vec<u8> {
    let bytes = |number: u32| {
        [0, 7, 14, 21, 28].map(|shift| (number >> shift) as u8 & 0x7f | u8::from(shift < 28) << 7)
    };
    part.map(bytes).concat()
}

fn record() -> Option<Vec<u8>> {
    let host = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let record = Record {
        body_crc: 0,
        queue_id: 0,
        flag: 0,
        queue_offset: 0,
        physical_offset: 0,
        sys_flag: 0,
        born_at: 1,
        born_host: host,
        stored_at: 1,
        store_host: host,
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        body: b"",
        topic: "a",
        properties: b"",
    };
    let mut bytes = vec![0; record.encoded_len()];
    record.encode_into(&mut bytes).ok()?;
    Some(bytes)
}
