//! The targets for an archive's log objects and catalogues.
//!
//! **Invariant:** compression and the outer checksums are added here, so the fuzzer changes an index or a head itself.

use bytes::Bytes;
use rmq_archive::{Catalogue, Head, MemoryStorage, Object, Place, RestorePlan, at_once};

/// An object of one filler, at offset 8: the length of its one block, the block, and its index.
pub(crate) const OBJECT: &[u8] =
    b"\x08\0\0\0\x08\xcb\xd4\x31\x94\x08\x08\0\x01\0\x08\x01CHECKSUM\x01\0\0\0\x01\0\x08\0\0";
pub(crate) const HEAD: &[u8] = br#"{"beganAt":1,"writtenAt":9,"isSealed":false,"earlier":[],
"policy":{"intervalMillis":1,"windowMillis":99,"graceMillis":1},
"line":{"history":1,"lineage":[{"epoch":1,"name":1,"start":0}],"fileBytes":8,"start":0,"end":24,"completeAt":9,
"gaps":[{"from":8,"to":16,"stored":{"from":3,"to":4}}],"deletedTopics":[],"bases":[{"at":2,"logStart":0,"from":0,"to":8}],
"pages":[{"from":0,"to":8,"stored":{"from":1,"to":2},"name":"1/p","bytes":1,"checksum":1,"firstHour":1}],
"entries":[{"from":16,"to":24,"stored":{"from":5,"to":8},"name":"1/o","bytes":1,"checksum":1}]}}"#;

pub(crate) fn objects(data: &[u8]) {
    // As they are too, for the footer and the compression.
    for bytes in [Some(data.to_vec()), sealed_object(data)]
        .into_iter()
        .flatten()
    {
        let _ = read_object(bytes);
    }
}

pub(crate) fn read_object(bytes: Vec<u8>) -> Option<Bytes> {
    let bytes = Bytes::from(bytes);
    let object = Object::parse("key", bytes.clone()).ok()?;
    object.first_after(1);
    crate::compacted::read_plain(&bytes, object.range());
    object.records_of("a", 0..u64::MAX).ok()?;
    object.log(object.range()).ok()
}

/// Each `CHECKSUM` in an index becomes the checksum of the blocks.
pub(crate) fn with_checksum(mut rest: &[u8], blocks: &[u8]) -> Vec<u8> {
    let sum = crc32fast::hash(blocks);
    let sum =
        [0, 7, 14, 21, 28].map(|shift| (sum >> shift) as u8 & 0x7f | u8::from(shift < 28) << 7);
    let mut index = Vec::new();
    while let Some((first, others)) = rest.split_first() {
        let after = rest.strip_prefix(b"CHECKSUM");
        index.extend_from_slice(after.map_or(std::slice::from_ref(first), |_| &sum));
        rest = after.unwrap_or(others);
    }
    index
}

pub(crate) fn sealed_object(data: &[u8]) -> Option<Vec<u8>> {
    let (length, rest) = data.split_first()?;
    let (blocks, rest) = rest.split_at_checked(usize::from(*length))?;
    let index = with_checksum(rest, blocks);
    let mut covered = lz4_flex::block::compress(&index);
    covered.extend(
        [covered.len() as u32, index.len() as u32, 1]
            .map(u32::to_be_bytes)
            .concat(),
    );
    Some(
        [
            b"RMQA",
            blocks,
            &covered,
            &crc32fast::hash(&covered).to_be_bytes(),
            b"RMQA",
        ]
        .concat(),
    )
}

pub(crate) fn catalogues(data: &[u8]) {
    let _ = Head::parse("key", data);
    let _ = plan_from(data);
}

pub(crate) fn plan_from(text: &[u8]) -> Option<RestorePlan> {
    let mut bytes = [
        *b"RMQD",
        1_u32.to_be_bytes(),
        (text.len() as u32).to_be_bytes(),
    ]
    .concat();
    bytes.extend(lz4_flex::block::compress(text));
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    let place = Place {
        cluster: "c".into(),
        incarnation: "i".into(),
        group: "g".into(),
    };
    let head = Head::parse("key", &bytes).ok()?;
    let (storage, catalogue) = (
        MemoryStorage::default(),
        Catalogue {
            place,
            head,
            damaged_heads: Vec::new(),
        },
    );
    let _ = at_once(RestorePlan::new(&storage, &catalogue, Some(6)));
    let plan = at_once(RestorePlan::new(&storage, &catalogue, None))?.ok()?;
    plan.line.stored_bytes();
    let _ = at_once(
        plan.line
            .pieces(&storage, &plan.place, plan.start()..plan.end),
    );
    Some(plan)
}
