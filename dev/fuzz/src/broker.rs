//! Targets for the files that the broker itself reads at its start.
//!
//! **Invariant:** each input gets a new folder, in memory where the host has `/dev/shm`, because every one is flushed.

use rmq_broker::dledger::frame;
use rmq_protocol::message::record::RECORD_BYTES_MIN;
use tempfile::TempDir;

const SLOT: usize = 2048;
const NAMES_AT: usize = 52;
const LIST_AT: usize = 576;

/// Lines without a checksum are accepted, so these need none.
pub(crate) const JOURNAL: &[u8] = br#"{"version":{"counter":1,"stateVersion":0,"timestamp":5},"put":[{"topicName":"T","readQueueNums":4,"writeQueueNums":4,"perm":6,"attributes":{"message.type":"FIFO"}},{"topicName":"U"}]}
{"version":{"counter":2,"stateVersion":0,"timestamp":6},"remove":["U"]}
{"version":{"counter":3,"#;

pub(crate) const LIGHT_OFFSETS: &[u8] =
    br#"{"write":1,"rows":[["%LMQ%$T$a","G",[5,900]],["%LMQ%a%+","%LMQ%c@d",[-3,7]]]}
{"write":2,"rows":[["%LMQ%$T$a","G",null]]}
{"write":3,"#;

pub(crate) fn folder() -> TempDir {
    let made = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    made.expect("a temporary folder")
}

pub(crate) fn journal(data: &[u8]) {
    rmq_broker::fuzz::journal(folder().path(), data).expect("the folder is writable");
}

pub(crate) fn light_offsets(data: &[u8]) {
    rmq_broker::fuzz::light_offsets(folder().path(), data).expect("the folder is writable");
}

pub(crate) fn dledger_log(data: &[u8]) {
    let records = rmq_broker::dledger::count_records(data);
    assert!(records * RECORD_BYTES_MIN <= 2 * data.len());
}

/// Each of Java's records, in an entry behind an empty one and in front of a blank.
pub(crate) fn dledger_seeds() -> Vec<Vec<u8>> {
    let file = |record: Vec<u8>| {
        let mut file = frame(0, 7, 1, b"");
        file.extend(frame(file.len() as u64, 8, 1, &record));
        file.extend([0xff, 0xff, 0xff, 0xff, 0, 0, 0, 8]);
        file
    };
    let records = crate::Seeds::Golden(&["record."]).inputs();
    records.into_iter().map(file).collect()
}

pub(crate) fn pop_marks(data: &[u8]) {
    for file in [data, &sealed_marks(data)] {
        rmq_broker::fuzz::pop_marks(folder().path(), file).expect("the folder is writable");
    }
}

/// Fills in the three CRCs of each slot, wherever its lengths fit.
pub(crate) fn sealed_marks(data: &[u8]) -> Vec<u8> {
    let mut file = data.to_vec();
    file.resize(data.len().next_multiple_of(SLOT), 0);
    for slot in file.chunks_mut(SLOT) {
        let short = |at: usize| usize::from(u16::from_le_bytes([slot[at], slot[at + 1]]));
        let names_end = NAMES_AT + short(44) + short(46);
        let list_end = LIST_AT + 16 + 8 * short(LIST_AT + 4);
        for (at, end) in [(LIST_AT, list_end), (40, names_end), (0, 40)] {
            if let Some(crc) = slot.get(at + 4..end).map(crc32fast::hash) {
                slot[at..at + 4].copy_from_slice(&crc.to_le_bytes());
            }
        }
    }
    file
}

/// Queue 0 of topic `T` and group `G`, with a mark, a committed offset and one block of unfinished messages.
pub(crate) fn pop_mark_seeds() -> Vec<Vec<u8>> {
    let mut slot = vec![0; LIST_AT + 24];
    let head = [
        (4, 3),
        (8, 64),
        (16, 90),
        (24, 200),
        (32, 30),
        (44, 1),
        (46, 1),
    ];
    let list = [(4, 1), (8, 90), (20, 5)].map(|(at, byte)| (LIST_AT + at, byte));
    for (at, byte) in head.into_iter().chain(list) {
        slot[at] = byte;
    }
    slot[NAMES_AT..NAMES_AT + 2].copy_from_slice(b"TG");
    vec![slot]
}
