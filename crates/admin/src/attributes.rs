//! What brokers would refuse in a change of a topic, for a dry run.
//!
//! **Invariant:** nothing here stops a change. Brokers decide, and those of Java or of a later release may know more.

use rmq_protocol::{
    lite, order,
    retention::{self, Retention},
};
use rmq_types::limits::QUEUES_MAX;

use crate::TopicChange;

const MESSAGE_TYPES: [&str; 8] = [
    "NORMAL",
    "FIFO",
    "DELAY",
    "TRANSACTION",
    "PRIORITY",
    lite::MESSAGE_TYPE,
    "MIXED",
    "UNSPECIFIED",
];

impl TopicChange {
    /// Why brokers are expected to refuse the change, as far as that does not depend on the topic.
    #[must_use]
    pub fn objections(&self) -> Vec<String> {
        let attributes = self.set.iter();
        let mut all: Vec<_> = attributes
            .filter_map(|(name, value)| objection(name, value))
            .collect();
        if self.read_queues.max(self.write_queues) > Some(QUEUES_MAX) {
            all.push(format!(
                "a topic has at most {QUEUES_MAX} queues on a broker"
            ));
        }
        all
    }
}

fn objection(name: &str, value: &str) -> Option<String> {
    let unless = |is_valid: bool, expected: &str| {
        (!is_valid).then(|| format!("attribute {name} cannot be {value:?}; expected {expected}"))
    };
    let is_within = |max: i64| value.parse().is_ok_and(|it: i64| (-1..=max).contains(&it));
    match name {
        "message.type" => unless(MESSAGE_TYPES.contains(&value), &MESSAGE_TYPES.join(", ")),
        "queue.type" | "cleanup.policy" => Some(format!(
            "attribute {name} cannot change after a topic is created"
        )),
        retention::ATTRIBUTE => unless(Retention::is_attribute(value), retention::EXPECTED),
        retention::JAVA_ATTRIBUTE => unless(is_within(i64::MAX), "hours, or -1"),
        order::ATTRIBUTE => unless(value == "true", "true"),
        lite::EXPIRATION => {
            let max = lite::EXPIRATION_MINUTES_MAX;
            unless(
                is_within(max.into()),
                &format!("minutes up to {max}, or -1"),
            )
        }
        _ => Some(format!("a topic has no attribute {name:?}")),
    }
}
