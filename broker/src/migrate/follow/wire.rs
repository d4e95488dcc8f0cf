//! The bytes of a static master's replication port: frames of an offset, a length and a piece of the log. Pure.
//!
//! **Invariant:** only whole records leave, because this broker's replicas are never sent part of one.

use bytes::{Bytes, BytesMut};
use rmq_protocol::message::record;

use super::Problem;

const HEAD_BYTES: usize = 12;

/// The log as it arrives over one connection.
#[derive(Debug)]
pub(super) struct Incoming {
    /// What the master is told, at first and as a sign of life.
    report: u64,
    head: Vec<u8>,
    /// What the present frame still lacks.
    missing: usize,
    /// The offset of `log`.
    at: u64,
    log: BytesMut,
}

impl Incoming {
    pub(super) fn starting_at(start: u64) -> Self {
        let mut log = BytesMut::new();
        // A report of 0 asks for the newest file. The byte that a report of 1 skips is the top of a record's length.
        if start == 0 {
            log.extend_from_slice(&[0]);
        }
        Self {
            report: start.max(1),
            head: Vec::with_capacity(HEAD_BYTES),
            missing: 0,
            at: start,
            log,
        }
    }

    /// It never changes: a later offset would acknowledge sends in the place of the master's slave.
    pub(super) fn report(&self) -> [u8; 8] {
        self.report.to_be_bytes()
    }

    /// The offset of the first byte that has not been taken.
    pub(super) fn at(&self) -> u64 {
        self.at
    }

    /// The offset of the next byte to arrive.
    pub(super) fn next(&self) -> u64 {
        self.at + self.log.len() as u64
    }

    pub(super) fn feed(&mut self, mut bytes: &[u8]) -> Result<(), Problem> {
        while !bytes.is_empty() {
            if self.missing > 0 {
                let (piece, rest) = bytes.split_at(self.missing.min(bytes.len()));
                self.log.extend_from_slice(piece);
                self.missing -= piece.len();
                bytes = rest;
                continue;
            }
            let (piece, rest) = bytes.split_at((HEAD_BYTES - self.head.len()).min(bytes.len()));
            self.head.extend_from_slice(piece);
            bytes = rest;
            if self.head.len() == HEAD_BYTES {
                self.begin_frame()?;
            }
        }
        Ok(())
    }

    fn begin_frame(&mut self) -> Result<(), Problem> {
        let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, it| sum << 8 | u64::from(*it));
        let (offset, length) = self.head.split_at(8);
        let (offset, length) = (number(offset), number(length));
        self.head.clear();
        if length > 0 && offset != self.next() {
            let message = format!(
                "the old master's replication port sent offset {offset} instead of {}; check migrateHaAddress",
                self.next()
            );
            return Err(Problem::new("BadResponse", message));
        }
        self.missing = length as usize;
        Ok(())
    }

    /// Takes what has arrived below the offset `end`.
    pub(super) fn take_below(&mut self, end: u64) -> Bytes {
        self.take(end.min(self.next()).saturating_sub(self.at) as usize)
    }

    /// Takes the whole records and fillers of a log whose files have `file_bytes`.
    pub(super) fn take_records(&mut self, file_bytes: u64) -> Result<Bytes, Problem> {
        let mut whole = 0;
        while let Some((size, magic)) = self.log.get(whole..).and_then(record::peek) {
            let (at, size) = (self.at + whole as u64, u64::try_from(size).unwrap_or(0));
            let is_known = [record::MAGIC_V1, record::MAGIC_V2, record::MAGIC_FILLER];
            if !is_known.contains(&magic) || !(8..=file_bytes - at % file_bytes).contains(&size) {
                if whole == 0 {
                    return Err(damaged(at));
                }
                break;
            }
            if at + size > self.next() {
                break;
            }
            whole += size as usize;
        }
        Ok(self.take(whole))
    }

    fn take(&mut self, length: usize) -> Bytes {
        self.at += length as u64;
        self.log.split_to(length).freeze()
    }
}

pub(super) fn damaged(offset: u64) -> Problem {
    let message = format!(
        "the old master's log has no valid record at offset {offset}; restore that file from its slave, or wait \
         until it has expired there and then empty the volumes of this group"
    );
    Problem::new("SourceDamaged", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(size: usize, magic: i32) -> Vec<u8> {
        let mut bytes = [(size as i32).to_be_bytes(), magic.to_be_bytes()].concat();
        bytes.resize(size, 7);
        bytes
    }

    fn frame(offset: u64, piece: &[u8]) -> Vec<u8> {
        let length = (piece.len() as u32).to_be_bytes();
        [&offset.to_be_bytes()[..], &length, piece].concat()
    }

    #[test]
    fn a_log_that_begins_at_zero_arrives_in_whole_records_however_it_is_split() {
        let log = [
            entry(100, record::MAGIC_V1),
            entry(28, record::MAGIC_FILLER),
            entry(100, record::MAGIC_V2),
        ]
        .concat();
        let wire = [frame(1, &log[1..50]), frame(50, &[]), frame(50, &log[50..])].concat();
        for step in [1, 5, 13, 1000] {
            let (mut incoming, mut taken) = (Incoming::starting_at(0), Vec::new());
            for piece in wire.chunks(step) {
                incoming.feed(piece).unwrap();
                taken.extend(incoming.take_records(128).unwrap());
                assert!([0, 100, 128, 228].contains(&taken.len()));
                assert_eq!(incoming.report(), 1_u64.to_be_bytes());
            }
            assert_eq!(taken, log);
        }
    }

    #[test]
    fn a_gap_and_a_record_that_is_none_are_problems() {
        let mut incoming = Incoming::starting_at(128);
        assert!(incoming.feed(&frame(256, b"x")).is_err());
        for bad in [entry(100, 5), entry(200, record::MAGIC_V1)] {
            let mut incoming = Incoming::starting_at(128);
            incoming.feed(&frame(128, &bad)).unwrap();
            assert_eq!(incoming.take_records(128), Err(damaged(128)));
        }
    }
}
