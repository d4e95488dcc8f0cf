//! How much a large group holds, and under which names. Pure.

use std::ops::Range;

pub(super) const QUEUES: i32 = 8;
/// Each queue has had two messages, of which the first has expired.
pub(super) const QUEUE_END: i64 = 2;
/// The consumer groups of each topic. One is online and at the end; the others are a message behind.
pub(super) const READERS: u32 = 3;
const TOPICS_OF_A_GROUP: u32 = 5;
pub(super) const POPS_OF_A_QUEUE: u32 = 250;
pub(super) const TOPIC_PREFIX: &str = "events-";
pub(super) const POP_GROUP: &str = "popping";
pub(super) const TIMER_TOPIC: &str = "reminders";

/// The full size, divided by a number.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    divisor: u32,
}

impl Size {
    pub fn divided_by(divisor: u32) -> anyhow::Result<Self> {
        anyhow::ensure!(
            (1..=100).contains(&divisor),
            "the divisor must be from 1 to 100"
        );
        Ok(Self { divisor })
    }

    /// Each is the only consumer of the group with its number, and has one connection.
    pub(super) fn clients(self) -> u32 {
        2000 / self.divisor
    }

    pub(super) fn groups(self) -> u32 {
        self.clients() * READERS
    }

    pub(super) fn topics(self) -> impl Iterator<Item = String> {
        (0..self.clients() * TOPICS_OF_A_GROUP).map(topic)
    }

    pub(super) fn queues(self) -> u64 {
        u64::from(self.clients() * TOPICS_OF_A_GROUP) * QUEUES as u64
    }

    pub(super) fn topics_of(self, group: u32) -> impl Iterator<Item = String> {
        let first = group % self.clients() * TOPICS_OF_A_GROUP;
        (first..first + TOPICS_OF_A_GROUP).map(topic)
    }

    pub(super) fn offline_groups(self) -> Range<u32> {
        self.clients()..self.groups()
    }

    /// Further topics, all of whose messages have expired.
    pub(super) fn quiet_topics(self) -> impl Iterator<Item = String> {
        (0..100 / self.divisor).map(|number| format!("quiet-{number}"))
    }

    /// Further topics, all of whose messages are in flight.
    pub(super) fn pop_topics(self) -> impl Iterator<Item = String> {
        (0..100 / self.divisor).map(|number| format!("jobs-{number}"))
    }

    pub(super) fn pops(self) -> u64 {
        queues_of(self.pop_topics()).count() as u64 * u64::from(POPS_OF_A_QUEUE)
    }

    pub(super) fn timers(self) -> u64 {
        1_000_000 / u64::from(self.divisor)
    }

    pub(super) fn offset_change_bytes(self) -> i64 {
        1_000_000_000 / i64::from(self.divisor)
    }
}

pub(super) fn topic(number: u32) -> String {
    format!("{TOPIC_PREFIX}{number:05}")
}

pub(super) fn group(number: u32) -> String {
    format!("service-{number:05}")
}

pub(super) fn queues_of(
    topics: impl Iterator<Item = String>,
) -> impl Iterator<Item = (String, i32)> {
    topics.flat_map(|topic| (0..QUEUES).map(move |queue| (topic.clone(), queue)))
}

pub(super) fn body(topic: &str, queue: i32, offset: i64) -> String {
    format!("{topic}/{queue}/{offset}")
}
