//! Reads the properties of a record of the timer queue, as we and Java write them.
//!
//! **Invariant:** depends on the record alone, so every member derives the same index.

use std::str::FromStr;

use rmq_protocol::{
    message::{
        Record,
        properties::{self, names},
    },
    timer::{RECALL_TAG, Slot},
};
use rmq_timer::TimerKind;
use rmq_types::system;

/// Ours, on a rolled copy: `ROLLS:OFFSET`, with the offset of the record that it replaces. Java leaves it as it
/// is when it rolls the copy again, so it counts only if `ROLLS` is the record's count.
pub(super) const ROLLED_FROM: &str = "TIMER_ROLLED_FROM";

/// In a rolled copy: the log offset of the record that was first stored for its message. A roll takes only some records
/// to the end of the log, so their own offsets no longer say in which order they were sent.
pub(super) const FIRST_OFFSET: &str = "TIMER_FIRST_OFFSET";

/// The offset by which messages with the same due time are ordered.
pub(super) fn first_offset(record: &Record<'_>) -> i64 {
    let noted = properties::get(record.properties, FIRST_OFFSET);
    noted.and_then(number).unwrap_or(record.physical_offset)
}

/// What a timer record says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimerRecord<'a> {
    pub(super) topic: &'a str,
    pub(super) queue_id: u32,
    pub(super) slot: Slot,
    /// The unique key of the message; in a recall, that of its target.
    pub(super) key: &'a [u8],
    pub(super) kind: TimerKind,
    pub(super) rolls: u32,
}

impl<'a> TimerRecord<'a> {
    /// `None` without a time or a topic, and for the records of Java's pop, which our pop imports.
    pub(super) fn parse(text: &'a [u8]) -> Option<Self> {
        let [topic, queue_id, slot, key, recalled, rolls, rolled_from] = find(
            text,
            [
                names::REAL_TOPIC,
                names::REAL_QID,
                names::TIMER_OUT_MS,
                names::UNIQ_KEY,
                names::TIMER_DEL_UNIQKEY,
                names::TIMER_ROLL_TIMES,
                ROLLED_FROM,
            ],
        );
        let topic = str::from_utf8(topic?).ok()?;
        if topic.starts_with(system::REVIVE_TOPIC_PREFIX) {
            return None;
        }
        let rolls = rolls.and_then(number).unwrap_or(0);
        let original = rolled_from
            .and_then(|value| str::from_utf8(value).ok()?.split_once(':'))
            .filter(|(count, _)| count.parse() == Ok(rolls))
            .and_then(|(_, offset)| offset.parse().ok());
        let record = Self {
            topic,
            queue_id: queue_id.and_then(number).unwrap_or(0),
            slot: Slot(number(slot?)?),
            key: key.unwrap_or_default(),
            kind: if rolls > 0 {
                original.map_or(TimerKind::Rolled, TimerKind::RolledFrom)
            } else {
                TimerKind::Message
            },
            rolls,
        };
        Some(recalled.map_or(record, |key| record.recalling(key, text)))
    }

    fn recalling(self, key: &'a [u8], text: &[u8]) -> Self {
        // Some Java versions write `topic+key`.
        let bare = key
            .strip_prefix(self.topic.as_bytes())
            .and_then(|rest| rest.strip_prefix(b"+"));
        // Java rounds the slot of a recall, but keeps the handle's time, which names ours exactly.
        let [tag, time] = find(text, [names::TAGS, names::TIMER_DELIVER_MS]);
        let handle_time = time
            .filter(|_| tag == Some(RECALL_TAG.as_bytes()))
            .and_then(number);
        Self {
            slot: handle_time.map_or(self.slot, Slot::of_handle_time),
            key: bare.unwrap_or(key),
            kind: TimerKind::Recall,
            ..self
        }
    }
}

/// The values of several properties, in one pass.
pub(super) fn find<'a, const N: usize>(text: &'a [u8], names: [&str; N]) -> [Option<&'a [u8]>; N] {
    let mut values = [None; N];
    for (name, value) in properties::iter(text) {
        if let Some(index) = names.iter().position(|wanted| wanted.as_bytes() == name) {
            values[index] = Some(value);
        }
    }
    values
}

pub(super) fn number<T: FromStr>(value: &[u8]) -> Option<T> {
    str::from_utf8(value).ok()?.parse().ok()
}

pub(super) fn push_number(text: &mut Vec<u8>, name: &str, number: i64) {
    properties::push(text, name, itoa::Buffer::new().format(number).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recall_by_java_names_its_target_in_either_form_and_with_the_handles_time() {
        for key in ["ID", "T+ID"] {
            let text = format!(
                "REAL_TOPIC=T;TIMER_OUT_MS=5000;TAGS=_RECALL_TAG_;TIMER_DELIVER_MS=5432;\
                 TIMER_DEL_UNIQKEY={key}"
            );
            let text = text.replace('=', "\x01").replace(';', "\x02");
            let record = TimerRecord::parse(text.as_bytes()).unwrap();
            assert_eq!(record.kind, TimerKind::Recall);
            assert_eq!((record.key, record.slot.due()), (&b"ID"[..], 5432));
        }
    }
}
