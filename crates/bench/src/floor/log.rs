//! The floor's log: a ring in memory, and with sync flush also a ring in a file.
//!
//! Invariant: all room exists before the first request, and never grows. A record lies in memory in one piece.

use std::fs::File;
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use rmq_protocol::message::Record;

use crate::{FloorArgs, FlushMode};

const ZEROS: usize = 1 << 20;

/// See the module.
pub(super) struct Log {
    pub(super) area: Vec<u8>,
    pub(super) file: Option<LogFile>,
    /// Where the next record goes, counted over all laps. It skips the rest of a lap that is too short for a record.
    head: usize,
    /// The count of all bytes appended.
    pub(super) end: usize,
    /// The records of this round, if the file or a replica needs them.
    pub(super) fresh: Option<Vec<u8>>,
}

impl Log {
    pub(super) fn create(args: &FloorArgs) -> Result<Self> {
        let is_sync = args.flush == FlushMode::Sync;
        let file = is_sync.then(|| LogFile::create(&args.file, args.area));
        let file = file.transpose();
        Ok(Self {
            // Not zero: pages of zeros would be handed out only when first written.
            area: vec![1; args.area.max(1)],
            file: file.with_context(|| format!("cannot prepare {}", args.file.display()))?,
            head: 0,
            end: 0,
            fresh: (is_sync || !args.replicas.is_empty()).then(Vec::new),
        })
    }

    /// Returns the position for [`Self::get`].
    pub(super) fn append(&mut self, record: &Record<'_>) -> Result<Range<usize>> {
        let lap = self.area.len();
        let bytes = record.encoded_len();
        ensure!(
            bytes <= lap,
            "a message is larger than the log: raise --area"
        );
        if self.head % lap + bytes > lap {
            self.head = self.head.next_multiple_of(lap);
        }
        let room = &mut self.area[self.head % lap..][..bytes];
        record.encode_into(room)?;
        if let Some(fresh) = &mut self.fresh {
            fresh.extend_from_slice(room);
        }
        self.head += bytes;
        self.end += bytes;
        Ok(self.head - bytes..self.head)
    }

    /// `None` once the record is overwritten.
    pub(super) fn get(&self, position: &Range<usize>) -> Option<&[u8]> {
        let lap = self.area.len();
        (self.head - position.start <= lap)
            .then(|| &self.area[position.start % lap..][..position.len()])
    }

    /// Ends a round: with sync flush, its records are durable afterwards.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let Some(fresh) = self.fresh.as_mut().filter(|it| !it.is_empty()) else {
            return Ok(());
        };
        if let Some(file) = &mut self.file {
            file.store(fresh)?;
        }
        fresh.clear();
        Ok(())
    }
}

/// A file whose blocks are all written already, so that a flush has no metadata to write.
pub(super) struct LogFile {
    file: File,
    at: usize,
    bytes: usize,
}

impl LogFile {
    fn create(path: &Path, bytes: usize) -> io::Result<Self> {
        let mut file = File::create(path)?;
        let zeros = vec![0; ZEROS];
        for _ in 0..bytes.div_ceil(ZEROS) {
            file.write_all(&zeros)?;
        }
        file.sync_all()?;
        Ok(Self { file, at: 0, bytes })
    }

    /// One write and one flush.
    pub(super) fn store(&mut self, records: &[u8]) -> io::Result<()> {
        if self.at + records.len() > self.bytes {
            self.at = 0;
        }
        self.file.write_all_at(records, self.at as u64)?;
        self.at += records.len();
        self.file.sync_data()
    }
}
