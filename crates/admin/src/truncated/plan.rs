//! What to do with one record of a saved tail: send it as its producer did, or say why not.
//!
//! **Invariant:** decides from the record alone. Keys, tags, the user's properties, the unique id and a
//! compressed body stay as they are.

use rmq_protocol::{
    header::SendMessageV2,
    message::{
        Record,
        properties::{self, names},
        sys_flag,
    },
    timer::Slot,
};
use rmq_types::system;

use crate::send::{as_produced, send_header};

/// Queues of a topic that a stock producer's send creates.
const DEFAULT_QUEUES: i32 = 4;
/// What brokers add, or what would make the master treat the message as a half message again.
const DROPPED: [&str; 6] = [
    names::REAL_TOPIC,
    names::REAL_QID,
    names::TRAN_MSG,
    names::CLUSTER,
    names::WAIT,
    // Java's checksum of the whole record.
    "__CRC32#",
];

/// See the module.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Plan<'a> {
    Send(Resend<'a>),
    /// It is no message of a user.
    Skip(&'static str),
    /// It is one, and cannot be sent.
    Refuse(&'static str),
}

/// A message as it is sent again.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Resend<'a> {
    pub(super) topic: &'a str,
    pub(super) queue: i32,
    /// It was waiting for its delay, which starts over.
    pub(super) delayed: bool,
    properties: String,
}

pub(super) fn plan<'a>(record: &Record<'a>) -> Plan<'a> {
    let text = |name| properties::get_str(record.properties, name);
    if record.topic == system::TIMER_TOPIC {
        // The original of a rolled copy is pending again, because its progress record was truncated too.
        if record.queue_id != 0 || text(names::TIMER_ROLL_TIMES).is_some() {
            return Plan::Skip("internal record");
        }
    } else if text(names::TIMER_DEQUEUE_MS).is_some() {
        return Plan::Skip("delivered copy of a timer message");
    }
    let delayed = [system::SCHEDULE_TOPIC, system::TIMER_TOPIC].contains(&record.topic);
    let (topic, queue) = if delayed {
        let Some(topic) = text(names::REAL_TOPIC) else {
            return Plan::Refuse("the delayed message has no target topic");
        };
        let queue = text(names::REAL_QID).and_then(|id| id.parse().ok());
        (topic, queue.unwrap_or(0))
    } else {
        (record.topic, record.queue_id)
    };
    if topic == system::TRANS_HALF_TOPIC || !sys_flag::enters_queue(record.sys_flag) {
        return Plan::Skip("uncommitted transaction");
    }
    let internal = system::is_system_topic(topic) && topic != system::BENCHMARK_TOPIC;
    if internal || topic.ends_with(system::REPLY_TOPIC_SUFFIX) {
        return Plan::Skip("internal record");
    }
    // The offset that its consumer committed afterwards was truncated too, so the original comes again.
    if topic.starts_with(system::RETRY_PREFIX) || topic.starts_with(system::DLQ_PREFIX) {
        return Plan::Skip("retry or dead-letter copy");
    }
    if record.verify_body().is_err() {
        return Plan::Refuse("its body fails its checksum");
    }
    let mut kept = Vec::with_capacity(record.properties.len());
    let slot = text(names::TIMER_OUT_MS).and_then(|slot| slot.parse().ok());
    if let Some(slot) = slot.filter(|_| record.topic == system::TIMER_TOPIC) {
        // A timer keeps its time, by which a recall finds it.
        let times = [
            names::TIMER_DELAY_SEC,
            names::TIMER_DELAY_MS,
            names::TIMER_DELIVER_MS,
        ];
        properties::copy_without(
            record.properties,
            &[&DROPPED[..], &times].concat(),
            &mut kept,
        );
        let due = Slot(slot).due().to_string();
        properties::push(&mut kept, names::TIMER_DELIVER_MS, due.as_bytes());
    } else {
        properties::copy_without(record.properties, &DROPPED, &mut kept);
    }
    properties::push(&mut kept, names::WAIT, b"true");
    String::from_utf8(kept).map_or(Plan::Refuse("its properties are not UTF-8"), |properties| {
        Plan::Send(Resend {
            topic,
            queue,
            delayed,
            properties,
        })
    })
}

impl Resend<'_> {
    /// The header of its send to `group`.
    pub(super) fn header<'a>(&'a self, record: &Record<'_>, group: &'a str) -> SendMessageV2<'a> {
        let header = send_header(self.topic, (group, self.queue), &self.properties);
        SendMessageV2 {
            // The topic may have been created in the truncated part of the log.
            default_topic_queue_nums: DEFAULT_QUEUES.max(self.queue.saturating_add(1)),
            ..as_produced(record, header)
        }
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::message::body_crc;

    use super::*;

    fn record<'a>(topic: &'a str, properties: &'a [u8]) -> Record<'a> {
        Record {
            body_crc: body_crc(b"body"),
            queue_id: 2,
            flag: 9,
            queue_offset: 0,
            physical_offset: 0,
            sys_flag: sys_flag::COMPRESSED | sys_flag::TRANSACTION_COMMIT | sys_flag::BORN_HOST_V6,
            born_at: 5,
            born_host: "[::1]:5".parse().unwrap(),
            stored_at: 6,
            store_host: "127.0.0.1:10911".parse().unwrap(),
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"body",
            topic,
            properties,
        }
    }

    #[test]
    fn a_timer_is_resent_with_its_time_and_its_copies_are_skipped() {
        let text = b"REAL_TOPIC\x01T\x02TIMER_DELAY_SEC\x019\x02TIMER_OUT_MS\x015001\x02";
        let timer = Record {
            queue_id: 0,
            ..record(system::TIMER_TOPIC, text)
        };
        let Plan::Send(resend) = plan(&timer) else {
            panic!("the timer is not resent");
        };
        assert!(resend.properties.contains("TIMER_DELIVER_MS\x015002"));
        assert!(!resend.properties.contains("TIMER_DELAY_SEC"));
        for copy in [
            record(system::TIMER_TOPIC, b"TIMER_ROLL_TIMES\x011\x02"),
            record("T", b"TIMER_DEQUEUE_MS\x011\x02"),
        ] {
            assert!(matches!(
                plan(&Record {
                    queue_id: 0,
                    ..copy
                }),
                Plan::Skip(_)
            ));
        }
    }

    #[test]
    fn a_message_keeps_what_its_producer_set_and_loses_what_the_broker_added() {
        let text = b"KEYS\x01k\x02UNIQ_KEY\x01id\x02TRAN_MSG\x01true\x02CLUSTER\x01c\x02a\x011\x02";
        let record = record("T", text);
        let Plan::Send(message) = plan(&record) else {
            panic!("not sent");
        };
        let header = message.header(&record, "g");
        assert_eq!(
            header.properties.as_deref(),
            Some("KEYS\x01k\x02UNIQ_KEY\x01id\x02a\x011\x02WAIT\x01true\x02")
        );
        assert_eq!(
            (
                header.queue_id,
                header.flag,
                header.sys_flag,
                header.born_timestamp
            ),
            (2, 9, sys_flag::COMPRESSED, 5)
        );
    }

    #[test]
    fn a_delayed_message_goes_to_its_real_topic_with_its_delay() {
        let text = b"DELAY\x013\x02REAL_TOPIC\x01T\x02REAL_QID\x017\x02";
        let expected = Resend {
            topic: "T",
            queue: 7,
            delayed: true,
            properties: "DELAY\x013\x02WAIT\x01true\x02".to_owned(),
        };
        assert_eq!(
            plan(&record(system::SCHEDULE_TOPIC, text)),
            Plan::Send(expected)
        );
    }

    #[test]
    fn records_that_brokers_wrote_are_skipped_and_a_damaged_body_is_not_sent() {
        for (topic, text) in [
            ("rmq_sys_SYNC_BROKER_MEMBER_b", &b""[..]),
            ("rmq_sys_REVIVE_LOG_c", b""),
            ("%DLQ%g", b""),
            (system::TRANS_HALF_TOPIC, b""),
            (system::SCHEDULE_TOPIC, b"REAL_TOPIC\x01%RETRY%g\x02"),
        ] {
            assert!(
                matches!(plan(&record(topic, text)), Plan::Skip(_)),
                "{topic}"
            );
        }
        let damaged = Record {
            body: b"bodx",
            ..record("T", b"")
        };
        assert!(matches!(plan(&damaged), Plan::Refuse(_)));
    }

    proptest::proptest! {
        #[test]
        fn no_properties_make_planning_panic(text: Vec<u8>, queue: i32, delayed: bool) {
            let topic = if delayed { system::SCHEDULE_TOPIC } else { "T" };
            let record = Record { queue_id: queue, ..record(topic, &text) };
            if let Plan::Send(message) = plan(&record) {
                proptest::prop_assert_eq!(message.header(&record, "g").queue_id, message.queue);
            }
        }
    }
}
