//! What became of each message of one consumer group, until the promise of delivery has judged it.
//!
//! **Invariant:** pure. Events may come in any order, since a consumer can be quicker than the producer's journal.
//! A message is forgotten once it is judged, so a run of any length needs the same memory.

use crate::suite::fixtures::delivery::{Entry, Outcome, Tally, judge};
use anyhow::Context as _;
use jiff::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// Begins the label of a transaction that rolls back.
pub(super) const ROLLED_BACK: &str = "rollback";
const LABELS_SHOWN: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Acknowledged,
    Declined,
    Finished,
    DeadLetter,
}

#[derive(Debug, Default)]
struct Record {
    is_acknowledged: bool,
    /// Of its last event, or when it is due if that is later.
    time: Timestamp,
    entry: Entry,
}

impl Record {
    fn is_owed(&self) -> bool {
        self.is_acknowledged && self.entry.outcome == Outcome::Unfinished
    }
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    records: BTreeMap<String, Record>,
    pub(super) tally: Tally,
}

impl Ledger {
    /// The time of an acknowledgement is that at which the message is due.
    pub(super) fn record(
        &mut self,
        label: &str,
        event: Event,
        time: Timestamp,
    ) -> anyhow::Result<()> {
        if label.starts_with(ROLLED_BACK) {
            let is_hidden = event == Event::Acknowledged;
            anyhow::ensure!(is_hidden, "{label} was rolled back, and is delivered");
            return Ok(());
        }
        let record = self.records.entry(label.to_owned()).or_default();
        record.time = record.time.max(time);
        let entry = &mut record.entry;
        match event {
            Event::Acknowledged => record.is_acknowledged = true,
            Event::Declined => entry.has_failed = true,
            // A finished copy does not excuse a dead letter on which no listener failed.
            Event::Finished if entry.outcome == Outcome::DeadLetter => {}
            Event::Finished => entry.outcome = Outcome::Finished,
            Event::DeadLetter => entry.outcome = Outcome::DeadLetter,
        }
        Ok(())
    }

    /// Since when the group has been owed a message, if it is owed any.
    pub(super) fn owed_since(&self) -> Option<Timestamp> {
        let owed = self.records.values().filter(|it| it.is_owed());
        owed.map(|it| it.time).min()
    }

    /// Judges and forgets the messages to which nothing has happened since this time.
    pub(super) fn settle(&mut self, before: Timestamp) -> anyhow::Result<()> {
        let old = self.records.extract_if(.., |_, it| it.time < before);
        let mut entries = Vec::new();
        let mut suspects = Vec::new();
        for ((label, record), number) in old.filter(|(_, it)| it.is_acknowledged).zip(0..) {
            let entry = Entry {
                number,
                ..record.entry
            };
            let is_suspect = judge([&entry], &BTreeSet::new(), &[]).is_err();
            if is_suspect && suspects.len() < LABELS_SHOWN {
                suspects.push(format!("{number} is {label}, of {}", record.time));
            }
            entries.push(entry);
        }
        let judged = judge(&entries, &BTreeSet::new(), &[]);
        self.tally += judged.with_context(|| format!("message {}", suspects.join("; ")))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Event::{Acknowledged, DeadLetter, Declined, Finished};
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn ledger(events: &[(&str, Event)]) -> Ledger {
        let mut ledger = Ledger::default();
        for (&(label, event), second) in events.iter().zip(1..) {
            ledger.record(label, event, at(second)).unwrap();
        }
        ledger
    }

    #[test]
    fn finished_messages_and_dead_letters_are_counted_and_forgotten_in_any_order_of_events() {
        let mut ledger = ledger(&[
            ("a", Finished),
            ("a", Acknowledged),
            ("b", Acknowledged),
            ("b", Declined),
            ("b", DeadLetter),
            ("unacknowledged", Declined),
        ]);
        assert_eq!(ledger.owed_since(), None);
        ledger.settle(at(100)).unwrap();
        let tally = ledger.tally.to_string();
        assert_eq!(tally, "1 finished, 1 dead letters, 0 reported as lost");
        assert!(ledger.records.is_empty());
    }

    #[test]
    fn an_unfinished_message_is_owed_until_it_is_overdue_and_then_named() {
        let mut ledger = ledger(&[("late", Acknowledged), ("late", Declined)]);
        ledger.settle(at(2)).unwrap();
        assert_eq!(ledger.owed_since(), Some(at(2)));
        let error = ledger.settle(at(3)).unwrap_err();
        assert!(error.to_string().contains("0 is late"), "{error}");
    }

    #[test]
    fn a_dead_letter_without_a_failure_is_a_fault_even_if_a_copy_was_finished() {
        let mut ledger = ledger(&[("a", Acknowledged), ("a", DeadLetter), ("a", Finished)]);
        assert!(ledger.settle(at(100)).is_err());
    }

    #[test]
    fn a_transaction_that_rolled_back_is_not_owed_and_must_not_be_delivered() {
        let mut ledger = ledger(&[("rollback1", Acknowledged)]);
        assert_eq!(ledger.owed_since(), None);
        assert!(ledger.record("rollback1", Finished, at(9)).is_err());
    }
}
