//! One pass over the old log: which records are carried, and what the log shows to be lost.
//!
//! **Invariant:** a record is left out only if it is reported, as damage or as that of a deleted topic.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::BufReader,
};

use rmq_protocol::message::{Record, sys_flag};
use rmq_types::system;

use super::{
    ConvertError, Loss, Progress, Step,
    entry::{Entries, Entry, Form, Place},
    source::{LogFile, Source},
    target::LogWriter,
};

/// No more open transactions than these are remembered.
const OPEN_MAX: usize = 1_000_000;

#[derive(Debug)]
pub(super) struct Pass<'a> {
    source: &'a Source,
    /// Every live record below this offset has an entry in Java's queues.
    dispatched: u64,
    last: Option<Place>,
    /// Behind the last entry.
    end: u64,
    /// Where the log broke off. It is damage once an entry follows.
    broken_at: Option<u64>,
    /// The first damaged offset, and the number of such places.
    damage: Option<(u64, u64)>,
    open_transactions: BTreeSet<u64>,
    pub(super) messages: u64,
    pub(super) bytes: u64,
    /// Milliseconds by the queue of a delay level, as Java's queue entries show them.
    pub(super) delays: BTreeMap<i32, i64>,
    deleted: BTreeMap<String, u64>,
}

impl<'a> Pass<'a> {
    /// Reads the whole log, and copies it if there is a writer.
    pub(super) fn run(
        source: &'a Source,
        mut writer: Option<&mut LogWriter>,
        progress: &Progress,
    ) -> Result<Self, ConvertError> {
        let ends = source.queues.values().flat_map(BTreeMap::values);
        let mut pass = Self {
            source,
            dispatched: ends.map(|end| end.last.offset).max().unwrap_or(0),
            last: None,
            end: source.files.first().map_or(0, |file| file.base),
            broken_at: None,
            damage: None,
            open_transactions: BTreeSet::new(),
            messages: 0,
            bytes: 0,
            delays: BTreeMap::new(),
            deleted: BTreeMap::new(),
        };
        let (start, total) = (pass.end, source.files.iter().map(|it| it.length).sum());
        let mut expected = start;
        for file in &source.files {
            if file.base != expected {
                pass.broken_at.get_or_insert(expected);
            }
            expected = file.base + file.length;
            let report = |at: u64| progress.set(Step::Copying, at.saturating_sub(start), total);
            pass.read_file(file, writer.as_deref_mut(), report)?;
        }
        let is_short =
            pass.last.map_or(-1, |last| last.index) < source.committed_index.unwrap_or(-1);
        if is_short || (pass.dispatched > 0 && pass.dispatched >= pass.end) {
            pass.note_damage(pass.end);
        }
        Ok(pass)
    }

    fn read_file(
        &mut self,
        file: &LogFile,
        mut writer: Option<&mut LogWriter>,
        report: impl Fn(u64),
    ) -> Result<(), ConvertError> {
        let input = File::open(&file.path).map_err(ConvertError::io("open", &file.path))?;
        let input = BufReader::with_capacity(1 << 20, input);
        let mut entries = Entries::new(input, file.form, file.base, file.length, self.last);
        loop {
            let at = entries.at;
            match entries
                .read()
                .map_err(ConvertError::io("read", &file.path))?
            {
                Entry::Record(record, bytes, offset) => {
                    if self.take(&record, offset) {
                        self.messages += 1;
                        self.bytes += bytes.len() as u64;
                        if let Some(writer) = writer.as_deref_mut() {
                            writer.append(bytes, record.stored_at)?;
                        }
                    }
                }
                Entry::Empty => {}
                Entry::Damaged => self.note_damage(at),
                Entry::Blank => return Ok(()),
                // Java creates the next file of an ordinary log ahead of its use.
                Entry::End if at == file.base && self.is_last_plain(file) => return Ok(()),
                Entry::End => {
                    self.broken_at.get_or_insert(at);
                    return Ok(());
                }
            }
            if let Some(broken_at) = self.broken_at.take() {
                self.note_damage(broken_at);
            }
            (self.last, self.end) = (entries.last, entries.at);
            report(self.end);
        }
    }

    fn is_last_plain(&self, file: &LogFile) -> bool {
        let last = self.source.files.iter().rfind(|it| it.form == Form::Plain);
        last.is_some_and(|last| last.base == file.base)
    }

    fn note_damage(&mut self, at: u64) {
        self.damage.get_or_insert((at, 0)).1 += 1;
    }

    /// Whether the record is carried.
    fn take(&mut self, record: &Record<'_>, offset: u64) -> bool {
        let queues = self.source.queues.get(record.topic);
        let end = queues.and_then(|queues| queues.get(&(record.queue_id as u32)));
        let index = record.queue_offset as u64;
        // Java deletes a topic's queues and leaves its records, which a rebuild would bring back.
        if self.source.stopped_cleanly
            && offset < self.dispatched
            && sys_flag::enters_queue(record.sys_flag)
            && end.is_none_or(|end| index >= end.next)
        {
            *self.deleted.entry(record.topic.to_owned()).or_default() += 1;
            return false;
        }
        match record.topic {
            system::SCHEDULE_TOPIC => {
                let last = end.map(|end| end.last).filter(|last| last.offset == offset);
                let delay = last.and_then(|last| last.tags_code.checked_sub(record.stored_at));
                if let Some(delay) = delay.filter(|delay| *delay > 0) {
                    self.delays.insert(record.queue_id, delay);
                }
            }
            system::TRANS_HALF_TOPIC
                if record.queue_offset >= self.source.half_progress
                    && self.open_transactions.len() < OPEN_MAX =>
            {
                self.open_transactions.insert(index);
            }
            system::TRANS_OP_HALF_TOPIC => {
                for ended in rmq_transaction::decode_ops(record.body) {
                    self.open_transactions.remove(&ended);
                }
            }
            _ => {}
        }
        true
    }

    pub(super) fn losses(&self) -> Vec<Loss> {
        let mut losses = Vec::new();
        if let Some((first, places)) = self.damage {
            let message = format!(
                "the log is damaged or incomplete in {places} place(s), first at offset {first}, and the \
                 messages there are lost; convert the folder of a member whose log is whole"
            );
            losses.push(Loss::new("damage", message));
        }
        if !self.open_transactions.is_empty() {
            let message = format!(
                "{} transaction(s) are open. Producers end a transaction by its log offset, which changes, \
                 so these end only by a check, and one that was just committed is delivered twice; stop \
                 the transactional producers a minute before the brokers",
                self.open_transactions.len()
            );
            losses.push(Loss::new("open-transactions", message));
        }
        losses
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let deleted = self.deleted.iter().map(|(topic, count)| {
            format!(
                "{count} message(s) of {topic} are left out, because Java had deleted their queues"
            )
        });
        let mut notes: Vec<_> = deleted.collect();
        if let (Some(last), Some(committed)) = (self.last, self.source.committed_index)
            && last.index > committed
        {
            notes.push(format!(
                "the last {} entries are beyond DLedger's checkpoint; they are carried, although their \
                 sends may have failed",
                last.index.saturating_sub(committed)
            ));
        }
        notes
    }
}
