//! Parts of the requests that the runner makes itself, without an official client.

use rmq_protocol::header::SendMessageV2;

/// The header of a single send without properties. If the send creates its topic, that gets four queues.
pub fn send_header(topic: &str, queue_id: i32) -> SendMessageV2<'_> {
    SendMessageV2 {
        producer_group: "e2e-producer".into(),
        topic: topic.into(),
        default_topic: "TBW102".into(),
        default_topic_queue_nums: 4,
        queue_id,
        sys_flag: 0,
        born_timestamp: jiff::Timestamp::now().as_millisecond(),
        flag: 0,
        properties: Some("".into()),
        reconsume_times: Some(0),
        unit_mode: false,
        max_reconsume_times: None,
        batch: false,
        broker_name: None,
    }
}

/// The header of a send to a lite topic.
pub fn lite_header<'a>(parent: &'a str, queue_id: i32, lite: &str) -> SendMessageV2<'a> {
    SendMessageV2 {
        properties: Some(format!("__LITE_TOPIC\u{1}{lite}\u{2}").into()),
        ..send_header(parent, queue_id)
    }
}
