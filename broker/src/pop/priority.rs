//! When a pop follows priorities: the topic's type and the group attribute `priority.factor`.
//!
//! **Invariant:** a priority is a queue, so only the order in which a pop reads the queues changes.

use rmq_pop::plan::QueueOrder;
use rmq_protocol::body::{SubscriptionGroupConfig, TopicConfig};

use crate::{config::Settings, metadata::PRIORITY_FACTOR};

fn parse_factor(text: &str) -> Option<u32> {
    text.parse().ok().filter(|factor| *factor <= 100)
}

pub(super) fn applies_to(topic: &TopicConfig) -> bool {
    topic
        .attributes
        .get("message.type")
        .is_some_and(|it| it == "PRIORITY")
}

/// The order of the queues for a pop that is not ordered.
pub(super) fn queue_order(
    topic: &TopicConfig,
    group: &SubscriptionGroupConfig,
    settings: &Settings,
    random: u32,
) -> QueueOrder {
    let factor = || {
        group
            .attributes
            .get(PRIORITY_FACTOR)
            .and_then(|text| parse_factor(text))
            .unwrap_or(100)
    };
    // The plan draws from the low digits of the same number.
    if !applies_to(topic) || (random >> 16) % 100 >= factor() {
        QueueOrder::Random
    } else if settings.priority_order_asc {
        QueueOrder::Descending
    } else {
        QueueOrder::Ascending
    }
}
