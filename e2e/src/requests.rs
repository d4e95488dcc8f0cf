//! The requests that tests make themselves, without an official client. [`crate::client`] sends them.
//!
//! **Invariant:** a request has the defaults of the official clients. Where tests differ in a field, a function
//! returns the header, and the test overrides that field.

use crate::client::Receipt;
use bytes::Bytes;
use rmq_protocol::body::{HeartbeatData, SubscriptionGroupConfig};
use rmq_protocol::header::{
    AckMessage, ChangeInvisibleTime, CreateTopic, EndTransaction, GetRoute, POP_INIT_MIN,
    PopMessage, PullMessage, QueryConsumerOffset, QueueHeader, SendBack, SendMessageV1,
    SendMessageV2, UpdateConsumerOffset,
};
use rmq_protocol::message::{BatchItem, batch, sys_flag};
use rmq_protocol::remoting::{Command, request_code as code};

const DEFAULT_TOPIC: &str = "TBW102";

/// Milliseconds since the epoch.
pub fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// The header of a single send without properties. If the send creates its topic, that gets four queues.
pub fn send_header(topic: &str, queue_id: i32) -> SendMessageV2<'_> {
    send_header_v1(topic, queue_id).into()
}

/// The same with the long field names of the oldest clients.
pub fn send_header_v1(topic: &str, queue_id: i32) -> SendMessageV1<'_> {
    SendMessageV1 {
        producer_group: "e2e-producer".into(),
        topic: topic.into(),
        default_topic: DEFAULT_TOPIC.into(),
        default_topic_queue_nums: 4,
        queue_id,
        sys_flag: 0,
        born_timestamp: now(),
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

pub fn send(header: &SendMessageV2<'_>, body: impl Into<Bytes>) -> Command {
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(header)
        .with_body(body)
}

pub fn send_v1(header: &SendMessageV1<'_>, body: impl Into<Bytes>) -> Command {
    Command::request(code::SEND_MESSAGE)
        .with_header(header)
        .with_body(body)
}

/// The messages of one send.
#[derive(Clone, Debug, Default)]
pub struct Batch(Vec<u8>);

impl Batch {
    pub fn add(&mut self, body: &[u8], properties: &[u8]) {
        let item = BatchItem {
            flag: 0,
            body,
            properties,
        };
        assert!(
            batch::push(&mut self.0, &item),
            "a test's message is too long for a batch"
        );
    }

    pub fn send(self, mut header: SendMessageV2<'_>) -> Command {
        header.batch = true;
        Command::request(code::SEND_BATCH_MESSAGE)
            .with_header(&header)
            .with_body(self.0)
    }
}

/// The header that commits the half message at these offsets.
pub fn commit_header<'a>(
    topic: &'a str,
    producer_group: &'a str,
    half: Receipt,
    unique_id: String,
) -> EndTransaction<'a> {
    EndTransaction {
        topic: Some(topic.into()),
        producer_group: producer_group.into(),
        tran_state_table_offset: half.queue_offset,
        commit_log_offset: half.log_offset,
        commit_or_rollback: sys_flag::TRANSACTION_COMMIT,
        from_transaction_check: false,
        msg_id: unique_id.into(),
        transaction_id: None,
    }
}

pub fn end_transaction(header: &EndTransaction<'_>) -> Command {
    Command::request(code::END_TRANSACTION).with_header(header)
}

/// A pull of at most `max` messages, which does not wait for new ones.
pub fn pull(group: &str, topic: &str, queue_id: i32, offset: i64, max: i32) -> Command {
    pull_with(&PullMessage::of_all(group, topic, queue_id, offset, max))
}

pub fn pull_with(header: &PullMessage<'_>) -> Command {
    Command::request(code::PULL_MESSAGE).with_header(header)
}

/// Hands the message at a log offset back for a retry.
pub fn send_back(
    group: &str,
    topic: &str,
    log_offset: i64,
    delay_level: i32,
    max_reconsume_times: Option<i32>,
) -> Command {
    Command::request(code::CONSUMER_SEND_MSG_BACK).with_header(&SendBack {
        offset: log_offset,
        group: group.into(),
        delay_level,
        origin_msg_id: None,
        origin_topic: Some(topic.into()),
        unit_mode: false,
        max_reconsume_times,
    })
}

/// The header of a pop of 32 messages from any queue, which does not wait. A new group begins at the first message.
pub fn pop_header<'a>(group: &'a str, topic: &'a str, invisible_millis: i64) -> PopMessage<'a> {
    PopMessage {
        consumer_group: group.into(),
        topic: topic.into(),
        queue_id: -1,
        max_msg_nums: 32,
        invisible_time: invisible_millis,
        poll_time: 0,
        born_time: now(),
        init_mode: POP_INIT_MIN,
        exp_type: None,
        exp: None,
        order: false,
        attempt_id: None,
    }
}

pub fn pop(header: &PopMessage<'_>) -> Command {
    Command::request(code::POP_MESSAGE).with_header(header)
}

pub fn ack(header: &AckMessage<'_>) -> Command {
    Command::request(code::ACK_MESSAGE).with_header(header)
}

/// Makes the message that `ack` would acknowledge come again after so many milliseconds.
pub fn postpone(ack: AckMessage<'_>, millis: i64) -> Command {
    Command::request(code::CHANGE_MESSAGE_INVISIBLETIME).with_header(&ChangeInvisibleTime {
        consumer_group: ack.consumer_group,
        topic: ack.topic,
        queue_id: ack.queue_id,
        extra_info: ack.extra_info,
        offset: ack.offset,
        invisible_time: millis,
        lite_topic: ack.lite_topic,
    })
}

pub fn commit_offset(group: &str, topic: &str, queue_id: i32, offset: i64) -> Command {
    Command::request(code::UPDATE_CONSUMER_OFFSET).with_header(&UpdateConsumerOffset {
        consumer_group: group.into(),
        topic: topic.into(),
        queue_id,
        commit_offset: offset,
    })
}

/// Asks for a consumer group's committed offset. Without `zero_if_none`, the broker decides what a new group gets.
pub fn query_offset(
    group: &str,
    topic: &str,
    queue_id: i32,
    zero_if_none: Option<bool>,
) -> Command {
    Command::request(code::QUERY_CONSUMER_OFFSET).with_header(&QueryConsumerOffset {
        consumer_group: group.into(),
        topic: topic.into(),
        queue_id,
        set_zero_if_not_found: zero_if_none,
    })
}

pub fn min_offset(topic: &str, queue_id: i32) -> Command {
    about_queue(code::GET_MIN_OFFSET, topic, queue_id)
}

pub fn max_offset(topic: &str, queue_id: i32) -> Command {
    about_queue(code::GET_MAX_OFFSET, topic, queue_id)
}

fn about_queue(code: i32, topic: &str, queue_id: i32) -> Command {
    let topic = topic.into();
    Command::request(code).with_header(&QueueHeader { topic, queue_id })
}

pub fn heartbeat(data: &HeartbeatData) -> Command {
    Command::request(code::HEART_BEAT).with_body(data.to_json())
}

pub fn route(topic: &str) -> Command {
    Command::request(code::GET_ROUTEINFO_BY_TOPIC).with_header(&GetRoute {
        topic: topic.into(),
        accept_standard_json_only: Some(true),
    })
}

/// The header that creates a readable and writable topic.
pub fn topic_header(topic: &str, queues: i32) -> CreateTopic<'_> {
    CreateTopic {
        topic: topic.into(),
        default_topic: DEFAULT_TOPIC.into(),
        read_queue_nums: queues,
        write_queue_nums: queues,
        perm: 6,
        topic_filter_type: "SINGLE_TAG".into(),
        topic_sys_flag: Some(0),
        order: false,
        attributes: None,
        force: None,
    }
}

pub fn create_topic(header: &CreateTopic<'_>) -> Command {
    Command::request(code::UPDATE_AND_CREATE_TOPIC).with_header(header)
}

/// Creates a consumer group with the default settings.
pub fn create_group(group: &str) -> Command {
    let config = SubscriptionGroupConfig::named(group);
    Command::request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP).with_body(config.to_json())
}

/// The same request, for which no response is wanted.
pub fn one_way(request: Command) -> Command {
    Command {
        ext: request.ext,
        body: request.body,
        ..Command::oneway(request.code)
    }
}
