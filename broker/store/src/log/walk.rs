//! Walks the records of one log file.
//!
//! **Invariant:** a record is given only if it states its own offset, its parts fill its size, and it
//! passes its CRC where asked. What no CRC covers shows a torn write by its zeros: neither a topic nor
//! the end of a properties text holds one. Does not follow to the next file.

use std::ops::Range;

use rmq_protocol::message::record::{self, Record};

use super::Segment;

/// How many records ahead of a walk the CPU cache is filled.
const PREFETCH_RECORDS: usize = 4;
/// The end of a record that usually holds its topic and properties.
pub(crate) const TAIL_BYTES: usize = 256;

/// What stands at a position of a file.
#[derive(Debug)]
pub(crate) enum Entry<'a> {
    /// A record and its length.
    Record(Record<'a>, usize),
    /// The file ends here; the next record starts the next file.
    Filler,
    /// Neither: the end of the log, or damage.
    End,
}

/// Reads the entry at `position` of a file that starts at `base`.
pub(crate) fn entry_at(bytes: &[u8], base: u64, position: usize, check_crc: bool) -> Entry<'_> {
    let Some(rest) = bytes.get(position..) else {
        return Entry::End;
    };
    if let Some((_, record::MAGIC_FILLER)) = record::peek(rest) {
        return Entry::Filler;
    }
    match Record::decode(rest) {
        Ok((record, len))
            if record.physical_offset == (base + position as u64) as i64
                && record.queue_offset >= 0
                && !is_torn(&record)
                && (!check_crc || record.verify_body().is_ok()) =>
        {
            Entry::Record(record, len)
        }
        _ => Entry::End,
    }
}

/// Hands the whole records of one file that lie in `range` to `take`, at most `most` entries. Gives where
/// it stopped: behind the last entry, or at the record that `take` refused, with its error.
pub(crate) fn records<E>(
    segment: &Segment,
    range: Range<u64>,
    most: usize,
    mut take: impl FnMut(&Record<'_>) -> Result<(), E>,
) -> (u64, Result<(), E>) {
    let bytes = segment.region.bytes();
    let (mut at, end) = (range.start, range.end);
    for _ in 0..most {
        if at >= end.min(segment.end()) {
            break;
        }
        match entry_at(bytes, segment.base, (at - segment.base) as usize, false) {
            // The range may end inside a record.
            Entry::Record(_, len) if at + len as u64 > end => break,
            Entry::Record(record, len) => {
                // Records often have one size. The CPU cannot predict the jumps over their bodies.
                let boundary = (at - segment.base) as usize + PREFETCH_RECORDS * len;
                let start = boundary.saturating_sub(TAIL_BYTES);
                (segment.region).prefetch(start, TAIL_BYTES + record::RECORD_BYTES_MIN);
                if let Err(error) = take(&record) {
                    return (at, Err(error));
                }
                at += len as u64;
            }
            Entry::Filler => at = segment.end(),
            // Damage. Readers and the scrub report it.
            Entry::End => at = resume(segment, at..end.min(segment.end())),
        }
    }
    (at, Ok(()))
}

/// Where records go on after the damage at the start of `range`; its end if they do not.
pub(crate) fn resume(segment: &Segment, range: Range<u64>) -> u64 {
    let (bytes, base) = (segment.region.bytes(), segment.base);
    let found = find(
        bytes,
        base,
        range.start + 1..range.end,
        |at| match entry_at(bytes, base, (at - base) as usize, true) {
            Entry::Record(..) => true,
            Entry::Filler => {
                let head = record::peek(&bytes[(at - base) as usize..]);
                head.is_some_and(|(size, _)| size as u64 == segment.end() - at)
            }
            Entry::End => false,
        },
    );
    found.unwrap_or(range.end)
}

/// The first offset in `range` that has the magic of a record or filler and that `accept` takes. `bytes`
/// begin at log offset `base`.
pub(crate) fn find(
    bytes: &[u8],
    base: u64,
    range: Range<u64>,
    mut accept: impl FnMut(u64) -> bool,
) -> Option<u64> {
    const ZEROS: [u8; 256] = [0; 256];
    let mut at = range.start.max(base);
    while at < range.end {
        let rest = bytes.get((at - base) as usize..)?;
        let (_, magic) = record::peek(rest)?;
        if at.is_multiple_of(ZEROS.len() as u64) && rest[4..].starts_with(&ZEROS) {
            at += ZEROS.len() as u64;
            continue;
        }
        let known = matches!(
            magic,
            record::MAGIC_V1 | record::MAGIC_V2 | record::MAGIC_FILLER
        );
        if known && accept(at) {
            return Some(at);
        }
        at += 1;
    }
    None
}

/// Whether the part behind the body ends in zeros, as a write cut at a sector leaves it. Appends refuse
/// such properties, so no sound record looks like this.
pub(crate) fn is_torn(record: &Record<'_>) -> bool {
    record.topic.bytes().any(|byte| byte == 0) || record.properties.last() == Some(&0)
}
