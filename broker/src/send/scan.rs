//! One pass over a message's properties: what the broker itself must know of them.

use rmq_protocol::message::properties::{self, names};
use rmq_types::java_hash_behind;

use crate::metrics::MessageType;

/// Properties that only the broker may set; a client's are taken out (a forged `REAL_TOPIC` would
/// send a message anywhere).
pub(super) const INTERNAL: [&str; 11] = [
    names::POP_CK,
    names::REAL_TOPIC,
    names::REAL_QID,
    names::TIMER_OUT_MS,
    names::TIMER_ENQUEUE_MS,
    names::TIMER_DEQUEUE_MS,
    names::TIMER_ROLL_TIMES,
    names::CLUSTER,
    names::MSG_REGION,
    names::TRACE_ON,
    names::INNER_NUM,
];

/// Properties by which the store fills light queues, and which the broker therefore writes itself.
pub(super) const DISPATCH: [&str; 2] =
    [names::INNER_MULTI_DISPATCH, names::INNER_MULTI_QUEUE_OFFSET];

/// What stood there.
#[derive(Debug, Default)]
pub(super) struct Scan<'a> {
    /// Hash of the tag, 0 without one.
    pub(super) tags_code: i64,
    /// The client's id, UTF-8.
    pub(super) unique_key: Option<&'a [u8]>,
    /// The sender does not wait for flush or replicas.
    pub(super) no_wait: bool,
    /// Delay level as text.
    pub(super) delay: Option<&'a [u8]>,
    /// A half message.
    pub(super) transaction: bool,
    /// A timer message.
    pub(super) timer: bool,
    /// Its priority as text.
    pub(super) priority: Option<&'a [u8]>,
    /// It has a sharding key.
    pub(super) sharded: bool,
    /// The lite topic that it is addressed to.
    pub(super) lite: Option<&'a [u8]>,
    /// The names of light queues.
    pub(super) dispatch: Option<&'a [u8]>,
    /// Something of [`DISPATCH`] is there.
    pub(super) has_dispatch: bool,
    /// It names a topic that it came from.
    pub(super) has_origin: bool,
    /// Something of [`INTERNAL`] is there.
    pub(super) internal: bool,
}

impl Scan<'_> {
    /// The type of the message, in the order in which Java looks.
    pub(super) fn kind(&self) -> MessageType {
        if self.transaction {
            MessageType::Transaction
        } else if self.sharded {
            MessageType::Fifo
        } else if self.delay.is_some() || self.timer {
            MessageType::Delay
        } else if self.priority.is_some() {
            MessageType::Priority
        } else if self.lite.is_some() {
            MessageType::Lite
        } else {
            MessageType::Normal
        }
    }
}

/// Names as bytes: a match on those looks at single bytes, one on texts at each text in turn.
mod raw {
    use rmq_protocol::message::properties::names;

    macro_rules! raw {
        ($($name:ident)*) => { $(pub(super) const $name: &[u8] = names::$name.as_bytes();)* };
    }
    raw! {
        TAGS UNIQ_KEY WAIT DELAY TRAN_MSG SHARDING_KEY PRIORITY RETRY_TOPIC DLQ_ORIGIN_TOPIC
        TIMER_DELAY_SEC TIMER_DELAY_MS TIMER_DELIVER_MS TIMER_DEL_UNIQKEY
        POP_CK REAL_TOPIC REAL_QID TIMER_OUT_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS TIMER_ROLL_TIMES
        CLUSTER MSG_REGION TRACE_ON INNER_NUM LITE_TOPIC INNER_MULTI_DISPATCH INNER_MULTI_QUEUE_OFFSET
    }
}

pub(super) fn scan(text: &[u8]) -> Scan<'_> {
    let as_text = |value| properties::is_text(value).then_some(value);
    let mut found = Scan::default();
    for (name, value) in properties::iter(text) {
        match name {
            raw::TAGS => {
                let tags = as_text(value).unwrap_or_default();
                found.tags_code = i64::from(java_hash_behind(0, tags));
            }
            raw::UNIQ_KEY => found.unique_key = as_text(value),
            raw::LITE_TOPIC => found.lite = Some(value).filter(|it| !it.is_empty()),
            raw::INNER_MULTI_DISPATCH => (found.dispatch, found.has_dispatch) = (Some(value), true),
            raw::INNER_MULTI_QUEUE_OFFSET => found.has_dispatch = true,
            raw::WAIT => found.no_wait = value.eq_ignore_ascii_case(b"false"),
            raw::DELAY => found.delay = Some(value),
            raw::TRAN_MSG => found.transaction = value.eq_ignore_ascii_case(b"true"),
            raw::TIMER_DELAY_SEC
            | raw::TIMER_DELAY_MS
            | raw::TIMER_DELIVER_MS
            | raw::TIMER_DEL_UNIQKEY => found.timer = true,
            raw::PRIORITY => found.priority = Some(value),
            raw::SHARDING_KEY => found.sharded = true,
            raw::RETRY_TOPIC | raw::DLQ_ORIGIN_TOPIC => found.has_origin = true,
            // Those of `INTERNAL`.
            raw::POP_CK
            | raw::REAL_TOPIC
            | raw::REAL_QID
            | raw::TIMER_OUT_MS
            | raw::TIMER_ENQUEUE_MS
            | raw::TIMER_DEQUEUE_MS
            | raw::TIMER_ROLL_TIMES
            | raw::CLUSTER
            | raw::MSG_REGION
            | raw::TRACE_ON
            | raw::INNER_NUM => found.internal = true,
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_pass_finds_everything_the_broker_needs() {
        let found = scan(b"TAGS\x01TagA\x02UNIQ_KEY\x01id\x02WAIT\x01false\x02DELAY\x013");
        assert_eq!(found.tags_code, 2_598_919);
        assert_eq!(found.unique_key, Some(&b"id"[..]));
        assert!(found.no_wait && !found.internal && !found.timer);
        assert_eq!(found.delay, Some(&b"3"[..]));
    }

    #[test]
    fn forged_internal_properties_are_noticed() {
        for name in INTERNAL {
            assert!(
                scan(format!("{name}\x01x\x02").as_bytes()).internal,
                "{name}"
            );
        }
    }

    #[test]
    fn hostile_property_texts_are_read_without_harm() {
        for text in [
            &b"\x01\x02"[..],
            b"\xFF\x01\xFE\x02",
            b"k",
            b"k\x01",
            b"\x02\x02\x02",
        ] {
            assert!(scan(text).unique_key.is_none());
        }
    }
}
