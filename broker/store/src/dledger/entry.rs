//! Reads the entries of one log file of a DLedger broker. FORMAT.md has the layout.
//!
//! **Invariant:** does no I/O of its own, and holds one entry at a time. An entry is given only if it states its own
//! position and continues the Raft log, because DLedger leaves the bytes of a truncated tail where they are.

use std::io::{self, Read};

use rmq_protocol::message::record::{self, Record};

/// Bytes in front of the record of a DLedger entry.
pub(super) const HEADER: usize = 48;
/// The bytes that tell a blank from an entry, and that every file has room for.
pub(super) const HEAD: usize = 8;
const MAGIC_BLANK: i32 = -1;
/// A larger size is taken for damage, which bounds the memory.
const ENTRY_BYTES_MAX: u64 = 256 << 20;

/// How the records of a file are framed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// An ordinary commit log, from before the broker used DLedger.
    Plain,
    DLedger,
}

/// The place of an entry in the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) index: i64,
    term: i64,
}

/// What comes next in a file.
#[derive(Debug)]
pub(super) enum Entry<'a> {
    /// A sound record, its bytes and its log offset.
    Record(Record<'a>, &'a [u8], u64),
    /// An entry without a message, which a new leader appends.
    Empty,
    /// A whole entry whose record is damaged.
    Damaged,
    /// The blank that closes a file.
    Blank,
    /// The end of the log, or damage after which the next entry cannot be found.
    End,
}

/// The entries of one file. Nothing follows [`Entry::Blank`] or [`Entry::End`].
#[derive(Debug)]
pub(super) struct Entries<R> {
    input: R,
    form: Form,
    base: u64,
    end: u64,
    /// The log offset of the next entry.
    pub(super) at: u64,
    /// The last entry, of this file or an earlier one.
    pub(super) last: Option<Place>,
    bytes: Vec<u8>,
}

impl<R: Read> Entries<R> {
    pub(super) fn new(input: R, form: Form, base: u64, length: u64, last: Option<Place>) -> Self {
        Self {
            input,
            form,
            base,
            end: base.saturating_add(length),
            at: base,
            last,
            bytes: Vec::new(),
        }
    }

    pub(super) fn read(&mut self) -> io::Result<Entry<'_>> {
        self.bytes.clear();
        if !self.fill(HEAD)? {
            return Ok(Entry::End);
        }
        let (skipped, size) = match (self.form, record::peek(&self.bytes)) {
            (Form::Plain, Some((_, record::MAGIC_FILLER)))
            | (Form::DLedger, Some((MAGIC_BLANK, _))) => return Ok(Entry::Blank),
            (Form::Plain, Some((size, record::MAGIC_V1 | record::MAGIC_V2))) => (0, size),
            (Form::DLedger, Some((1.., size))) => (HEADER, size),
            _ => return Ok(Entry::End),
        };
        let size = usize::try_from(size).unwrap_or(0);
        if size < skipped.max(HEAD) || !self.fill(size)? || !self.advance(size) {
            return Ok(Entry::End);
        }
        let (bytes, offset) = (&self.bytes[skipped..], self.at - (size - skipped) as u64);
        Ok(match Record::decode(bytes) {
            _ if bytes.is_empty() => Entry::Empty,
            Ok((record, length)) if length == bytes.len() && is_sound(&record) => {
                Entry::Record(record, bytes, offset)
            }
            _ => Entry::Damaged,
        })
    }

    /// Reads until `size` bytes of the entry are in memory; false if the file has no room for them.
    fn fill(&mut self, size: usize) -> io::Result<bool> {
        if size as u64 > (self.end - self.at).min(ENTRY_BYTES_MAX) {
            return Ok(false);
        }
        let missing = (size - self.bytes.len()) as u64;
        let mut input = self.input.by_ref().take(missing);
        Ok(input.read_to_end(&mut self.bytes)? as u64 == missing)
    }

    /// Moves past the entry in memory, if it belongs here.
    fn advance(&mut self, size: usize) -> bool {
        let number = |at: usize| Some(i64::from_be_bytes(*self.bytes.get(at..)?.first_chunk()?));
        let position_at = match self.form {
            Form::Plain => record::PHYSICAL_OFFSET_AT,
            Form::DLedger => 24,
        };
        if number(position_at) != Some(self.at as i64) {
            return false;
        }
        if let (Form::DLedger, Some(index), Some(term)) = (self.form, number(8), number(16)) {
            // Entries may be missing between two files, which the caller reports.
            let continues = self.last.is_none_or(|last| {
                let follows =
                    index > last.index && (self.at == self.base || index - 1 == last.index);
                follows && term >= last.term
            });
            if !continues {
                return false;
            }
            self.last = Some(Place { index, term });
        }
        self.at += size as u64;
        true
    }
}

/// The store takes anything else for the end of its log.
fn is_sound(record: &Record<'_>) -> bool {
    record.queue_offset >= 0 && !crate::log::walk::is_torn(record) && record.verify_body().is_ok()
}

/// Reads any bytes as a file of each form, for the fuzz target. Returns the number of sound records.
pub fn count_records(file: &[u8]) -> usize {
    let mut count = 0;
    for form in [Form::Plain, Form::DLedger] {
        let mut entries = Entries::new(file, form, 0, file.len() as u64, None);
        loop {
            match entries.read() {
                Ok(Entry::Record(_, bytes, offset)) => {
                    debug_assert!(file[offset as usize..].starts_with(bytes));
                    count += 1;
                }
                Ok(Entry::Empty | Entry::Damaged) => {}
                Ok(Entry::Blank | Entry::End) | Err(_) => break,
            }
        }
    }
    count
}

/// The DLedger entry that holds `record`, for tests and the seeds of the fuzz target.
pub fn frame(position: u64, index: i64, term: i64, record: &[u8]) -> Vec<u8> {
    let mut entry = 1_i32.to_be_bytes().to_vec();
    entry.extend(((HEADER + record.len()) as i32).to_be_bytes());
    entry.extend(index.to_be_bytes());
    entry.extend(term.to_be_bytes());
    entry.extend(position.to_be_bytes());
    entry.extend([0; 12]);
    entry.extend((record.len() as i32).to_be_bytes());
    entry.extend(record);
    entry
}
