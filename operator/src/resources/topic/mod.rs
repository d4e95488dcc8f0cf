//! A `Topic` on the brokers.
//!
//! **Invariant:** [`apply`] hides no message. It leaves the queues and groups that the spec removes to its caller,
//! which knows how long it can wait for their consumers.

pub mod order;
mod placement;

pub(crate) use placement::Readers;
pub use placement::{Found, Place, Placed, apply};

use super::{lite, retention};
use rmq_operator_api::{ManagedMode, Topic};
use rmq_protocol::body::TopicConfig;
use rmq_protocol::lite::is_parent;
use rmq_protocol::order::{ATTRIBUTE as KEEP_ORDER, is_kept};
use rmq_protocol::retention::ATTRIBUTE;

/// Attribute of a topic that says what its messages are.
const MESSAGE_TYPE: &str = "message.type";

/// Pure: the topic as it is written, over what a broker has. Only a new topic gets its retention and the expiry
/// of its lite topics here: a change of either is guarded.
pub fn wanted(topic: &Topic, has: Option<&TopicConfig>) -> TopicConfig {
    let mut wanted = has
        .cloned()
        .unwrap_or_else(|| TopicConfig::named(topic.topic_name()));
    wanted.read_queue_nums = topic.spec.read_queues;
    if is_kept(&wanted.attributes) {
        // The brokers set the write queues from the list.
        wanted.read_queue_nums = wanted.read_queue_nums.max(wanted.write_queue_nums);
    } else {
        wanted.write_queue_nums = topic.spec.write_queues;
    }
    if topic.spec.keep_order == Some(true) {
        wanted
            .attributes
            .insert(KEEP_ORDER.to_owned(), "true".to_owned());
    }
    wanted.perm = topic.spec.permission.bits();
    let kind = topic.spec.kind.attribute();
    // Java writes nothing for plain messages; both mean the same.
    if has.is_none() || wanted.attributes.contains_key(MESSAGE_TYPE) || kind != "NORMAL" {
        wanted
            .attributes
            .insert(MESSAGE_TYPE.to_owned(), kind.to_owned());
    }
    let retention = topic.spec.retention.as_ref().filter(|_| has.is_none());
    if let Some(Ok(retention)) = retention.map(retention::parse) {
        let text = retention.to_string();
        wanted.attributes.insert(ATTRIBUTE.to_owned(), text);
    }
    if let (None, Ok(Some(expiry))) = (has, lite::lite_topic_expiry(topic)) {
        wanted.attributes.extend([expiry.attribute()]);
    }
    wanted
}

/// The topic as it is written, except for what would hide messages of the topic that a broker `has`.
fn harmless(topic: &Topic, has: Option<&TopicConfig>) -> TopicConfig {
    let mut config = wanted(topic, has);
    if let Some(has) = has.filter(|_| topic.spec.managed == ManagedMode::Full) {
        let queues = has.read_queue_nums.max(has.write_queue_nums);
        config.read_queue_nums = config.read_queue_nums.max(queues);
        if is_parent(&has.attributes)
            && let Some(kind) = has.attributes.get(MESSAGE_TYPE)
        {
            config
                .attributes
                .insert(MESSAGE_TYPE.to_owned(), kind.clone());
        }
    }
    config
}

/// Whether the spec removes queues or lite topics that a broker `has`, which [`apply`] leaves in place.
pub fn shrinks(topic: &Topic, has: Option<&TopicConfig>) -> bool {
    harmless(topic, has) != wanted(topic, has)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::TopicSpec;
    use serde_json::json;

    fn topic(spec: serde_json::Value) -> Topic {
        let spec: TopicSpec = serde_json::from_value(spec).unwrap();
        Topic::new("orders", spec)
    }

    #[test]
    fn what_the_object_does_not_say_keeps_its_value() {
        let topic = topic(json!({"cluster": "c", "writeQueues": 4, "readQueues": 8}));
        let mut has = TopicConfig::named("orders");
        has.topic_sys_flag = 3;
        has.attributes.insert("x".to_owned(), "y".to_owned());
        let wanted = wanted(&topic, Some(&has));
        assert_eq!((wanted.write_queue_nums, wanted.read_queue_nums), (4, 8));
        assert_eq!(wanted.topic_sys_flag, 3);
        assert_eq!(wanted.attributes, has.attributes);
    }

    #[test]
    fn a_new_topic_says_what_its_messages_are() {
        let topic = topic(json!({"cluster": "c", "type": "Fifo", "permission": "ReadOnly"}));
        let wanted = wanted(&topic, None);
        assert_eq!(wanted.topic_name, "orders");
        assert_eq!(wanted.attributes[MESSAGE_TYPE], "FIFO");
        assert_eq!(wanted.perm, 4);
    }
}
