//! Timer messages on the wire and in the log: the stored time, recall handles and Java's checkpoint.
//!
//! **Invariant:** a Java broker reads each of these forms as we do, to the precision of its timer wheel.

use std::fmt;

use base64::{Engine as _, engine::general_purpose::URL_SAFE};

use crate::body::DataVersion;

/// The tag of the record that a recall appends.
pub const RECALL_TAG: &str = "_RECALL_TAG_";
/// The queue of the timer topic that holds the master's progress records. Java uses only queue 0.
pub const PROGRESS_QUEUE: u32 = 1;
/// In runtime information: with a topic appended, its pending timer messages. Alone, those whose topic
/// is not known yet.
pub const PENDING_TIMERS_PREFIX: &str = "pendingTimers_";
/// The coarsest precision of Java's timer wheel, and its default.
pub const JAVA_SLOT_MILLIS: i64 = 1000;
/// Every precision of Java's timer wheel is a multiple of this.
const JAVA_SLOT_MILLIS_MIN: i64 = 100;
/// Longer than any handle that a broker makes.
const HANDLE_BYTES_MAX: usize = 2048;

/// The value of `TIMER_OUT_MS`: the start of the interval at whose end a message is due.
///
/// Java's interval is a slot of its wheel, ours is one millisecond. We never store a multiple of 100,
/// which tells the two apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot(pub i64);

impl Slot {
    /// The slot of a message that must not be delivered before `time`.
    #[must_use]
    pub const fn ending_at(time: i64) -> Self {
        let slot = Self(time.saturating_sub(1));
        if slot.is_javas() { Self(time) } else { slot }
    }

    /// The slot that a recall handle names.
    #[must_use]
    pub const fn of_handle_time(time: i64) -> Self {
        Self(time.saturating_sub(1))
    }

    /// How a recall handle names this slot.
    #[must_use]
    pub const fn handle_time(self) -> i64 {
        self.0.saturating_add(1)
    }

    /// When its messages are delivered.
    #[must_use]
    pub const fn due(self) -> i64 {
        self.0
            .saturating_add(if self.is_javas() { JAVA_SLOT_MILLIS } else { 1 })
    }

    const fn is_javas(self) -> bool {
        self.0 % JAVA_SLOT_MILLIS_MIN == 0
    }
}

/// What a producer needs to recall a timer message (`RecallMessageHandle`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecallHandle<S = String> {
    /// The topic of the message.
    pub topic: S,
    /// The broker group that holds it.
    pub broker_name: S,
    /// When it is due.
    pub slot: Slot,
    /// The producer's id of the message.
    pub unique_key: S,
}

/// The text is not a recall handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("recall handle is invalid: pass the handle from the send result unchanged")]
pub struct InvalidRecallHandle;

impl<S: fmt::Display> RecallHandle<S> {
    /// The text that producers get.
    #[must_use]
    pub fn encode(&self) -> String {
        let Self {
            topic,
            broker_name,
            slot,
            unique_key,
        } = self;
        URL_SAFE.encode(format!(
            "v1 {topic} {broker_name} {} {unique_key}",
            slot.handle_time()
        ))
    }
}

impl RecallHandle {
    /// Reads what [`Self::encode`] or a Java broker wrote.
    pub fn decode(text: &str) -> Result<Self, InvalidRecallHandle> {
        if text.len() > HANDLE_BYTES_MAX {
            return Err(InvalidRecallHandle);
        }
        let bytes = URL_SAFE.decode(text).map_err(|_| InvalidRecallHandle)?;
        let plain = String::from_utf8(bytes).map_err(|_| InvalidRecallHandle)?;
        let words: Vec<&str> = plain.splitn(5, ' ').collect();
        let ["v1", topic, broker_name, time, unique_key] = words[..] else {
            return Err(InvalidRecallHandle);
        };
        // The key is copied into message properties, whose separators are control characters.
        if words.contains(&"") || plain.contains(char::is_control) {
            return Err(InvalidRecallHandle);
        }
        Ok(Self {
            topic: topic.to_owned(),
            broker_name: broker_name.to_owned(),
            slot: Slot::of_handle_time(time.parse().map_err(|_| InvalidRecallHandle)?),
            unique_key: unique_key.to_owned(),
        })
    }
}

/// The progress of Java's timer wheel: the file `config/timercheck` and the response to code 60.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimerCheckpoint {
    /// The slots before this time are delivered.
    pub read_time: i64,
    /// That applies to the records of the timer queue below this offset.
    pub queue_offset: i64,
    /// Changes with the other two.
    pub version: DataVersion,
}

impl TimerCheckpoint {
    /// The 56 bytes. The position in Java's timer log is 0, so that Java checks all of that log.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let DataVersion {
            counter,
            state_version,
            timestamp,
        } = self.version;
        let offset = self.queue_offset;
        let words = [
            self.read_time,
            0,
            offset,
            offset,
            state_version,
            timestamp,
            counter,
        ];
        words.map(i64::to_be_bytes).concat()
    }

    /// `None` if the bytes end before the master's queue offset.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let word = |index: usize| Some(i64::from_be_bytes(*bytes.get(index * 8..)?.first_chunk()?));
        Some(Self {
            read_time: word(0)?,
            queue_offset: word(3)?,
            version: DataVersion {
                state_version: word(4).unwrap_or(0),
                timestamp: word(5).unwrap_or(0),
                counter: word(6).unwrap_or(0),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_never_due_early_and_javas_is_due_at_the_end_of_its_second() {
        for time in 900..2100 {
            let slot = Slot::ending_at(time);
            assert!((time..=time + 1).contains(&slot.due()), "{time}");
            assert_eq!(slot.0 / 1000, (time - 1) / 1000, "Java's slot of {time}");
        }
        assert_eq!(Slot(5000).due(), 6000);
    }

    #[test]
    fn a_recall_handle_has_javas_form_and_anything_else_is_refused() {
        let text = URL_SAFE.encode("v1 orders broker-a 5001 ID");
        let handle = RecallHandle::decode(&text).unwrap();
        assert_eq!(
            (handle.slot, handle.unique_key.as_str()),
            (Slot(5000), "ID")
        );
        assert_eq!(handle.encode(), text);
        let long = format!("v1 t b 1 {}", "k".repeat(2000));
        for plain in [
            "",
            "v2 t b 1 k",
            "v1 t b 1",
            "v1 t b x k",
            "v1 t b 1 k\x02a\x01b",
            &long,
        ] {
            assert!(
                RecallHandle::decode(&URL_SAFE.encode(plain)).is_err(),
                "{plain}"
            );
        }
        assert!(RecallHandle::decode("not base64").is_err());
    }
}
