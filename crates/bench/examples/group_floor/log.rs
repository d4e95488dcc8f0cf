//! The master's log: a ring in memory.
//!
//! **Invariant:** a record lies in one piece, because the last of a lap runs on into spare room behind the ring.

use std::ops::Range;

use anyhow::Result;
use rmq_protocol::message::Record;

pub(crate) struct Log {
    area: Vec<u8>,
    /// The length of the ring.
    pub(crate) lap: usize,
    /// The count of all bytes appended.
    pub(crate) end: usize,
    /// The records of this round, for the replicas.
    pub(crate) fresh: Vec<u8>,
}

impl Log {
    pub(crate) fn new(area: Vec<u8>) -> Self {
        Self {
            lap: area.len() - area.len() / 16,
            area,
            end: 0,
            fresh: Vec::new(),
        }
    }

    pub(crate) fn append(&mut self, record: &Record<'_>) -> Result<Range<usize>> {
        let room = &mut self.area[self.end % self.lap..];
        let bytes = record.encode_into(room)?;
        self.fresh.extend_from_slice(&room[..bytes]);
        self.end += bytes;
        Ok(self.end - bytes..self.end)
    }

    /// `None` once the record is overwritten.
    pub(crate) fn get(&self, place: &Range<usize>) -> Option<&[u8]> {
        (self.end - place.start <= self.lap)
            .then(|| &self.area[place.start % self.lap..][..place.len()])
    }
}
