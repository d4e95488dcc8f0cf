//! A pop client of our own: every answer checked, nothing sent twice.
//!
//! **Invariant:** bodies are the numbers of their messages, so that each one can be told from every
//! other; a handle is built as the official clients build it.

use crate::requests::send_header;
use anyhow::Context as _;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::body::SubscriptionGroupConfig;
use rmq_protocol::header::{
    AckMessage, CreateTopic, DecodeHeader as _, POP_INIT_MIN, PopMessage, PopMessageResponse,
    SendMessageV2,
};
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::pop::{ReceiptHandle, parse_start_offsets};
use rmq_protocol::remoting::{Command, request_code as code, response_code as answer};
use rmq_types::pop::PopTopic;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const PATIENCE: Duration = Duration::from_secs(20);
const QUEUES: i32 = 4;

/// Milliseconds since the epoch.
pub(super) fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    i64::try_from(now.unwrap_or_default().as_millis()).unwrap_or(i64::MAX)
}

/// A message that was popped.
#[derive(Debug)]
pub(super) struct Popped {
    /// Its number.
    pub(super) number: usize,
    /// When it may come again, in milliseconds since the epoch.
    pub(super) visible_at: i64,
    queue: i32,
    offset: i64,
    handle: String,
}

/// A client with a connection of its own.
#[derive(Clone, Debug)]
pub(super) struct Popper {
    client: Client,
    broker: String,
    /// The broker's name in handles.
    name: String,
    topic: &'static str,
    group: &'static str,
    invisible: Duration,
}

impl Popper {
    pub(super) fn new(
        (broker, name): (&str, &str),
        (topic, group): (&'static str, &'static str),
        invisible: Duration,
    ) -> Self {
        Self {
            client: Client::new(ClientOptions::default()),
            broker: broker.to_owned(),
            name: name.to_owned(),
            topic,
            group,
            invisible,
        }
    }

    /// The same client with another connection.
    pub(super) fn another(&self) -> Self {
        Self {
            client: Client::new(ClientOptions::default()),
            ..self.clone()
        }
    }

    async fn call(&self, command: Command) -> anyhow::Result<Command> {
        let request = command.code;
        let answer = self.client.call(&self.broker, command, PATIENCE).await;
        answer.with_context(|| format!("request {request}"))
    }

    async fn ask(&self, command: Command) -> anyhow::Result<Command> {
        let request = command.code;
        let answer = self.call(command).await?;
        anyhow::ensure!(
            answer.code == answer::SUCCESS,
            "request {request} was answered with {}: {}",
            answer.code,
            answer.remark.unwrap_or_default()
        );
        Ok(answer)
    }

    /// Makes topic and group.
    pub(super) async fn prepare(&self) -> anyhow::Result<()> {
        let topic = CreateTopic {
            topic: self.topic.into(),
            default_topic: "TBW102".into(),
            read_queue_nums: QUEUES,
            write_queue_nums: QUEUES,
            perm: 6,
            topic_filter_type: "SINGLE_TAG".into(),
            topic_sys_flag: Some(0),
            order: false,
            attributes: None,
            force: None,
        };
        self.ask(Command::request(code::UPDATE_AND_CREATE_TOPIC).with_header(&topic))
            .await?;
        let group = SubscriptionGroupConfig::named(self.group).to_json();
        let group = Command::request(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP).with_body(group);
        self.ask(group).await.map(drop)
    }

    /// Sends a message; success means that it was acknowledged.
    pub(super) async fn send(&self, number: usize) -> anyhow::Result<()> {
        let header = SendMessageV2 {
            properties: Some(format!("UNIQ_KEY\u{1}{number:032X}\u{2}").into()),
            ..send_header(self.topic, i32::try_from(number).unwrap_or(0) % QUEUES)
        };
        let command = Command::request(code::SEND_MESSAGE_V2)
            .with_header(&header)
            .with_body(number.to_string());
        self.ask(command).await.map(drop)
    }

    /// Pops up to 32 messages; none if there is none.
    pub(super) async fn pop(&self, wait: Duration) -> anyhow::Result<Vec<Popped>> {
        let millis = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        let header = PopMessage {
            consumer_group: self.group.into(),
            topic: self.topic.into(),
            queue_id: -1,
            max_msg_nums: 32,
            invisible_time: millis(self.invisible),
            poll_time: millis(wait),
            born_time: now(),
            init_mode: POP_INIT_MIN,
            exp_type: None,
            exp: None,
            order: false,
            attempt_id: None,
        };
        let command = Command::request(code::POP_MESSAGE).with_header(&header);
        let answer = self.call(command).await?;
        match answer.code {
            answer::SUCCESS => Popped::all_of(&answer, &self.name),
            answer::POLLING_TIMEOUT | answer::PULL_NOT_FOUND | answer::POLLING_FULL => {
                Ok(Vec::new())
            }
            other => anyhow::bail!(
                "a pop was answered with {other}: {}",
                answer.remark.unwrap_or_default()
            ),
        }
    }

    /// Acknowledges a message.
    pub(super) async fn ack(&self, message: &Popped) -> anyhow::Result<()> {
        self.ask(message.ack_request(self.topic, self.group)?)
            .await
            .map(drop)
    }
}

impl Popped {
    /// The messages of a response from the broker of this name.
    pub(super) fn all_of(answer: &Command, broker_name: &str) -> anyhow::Result<Vec<Self>> {
        let header = PopMessageResponse::decode(&answer.ext).context("a pop's header")?;
        let starts = parse_start_offsets(header.start_offset_info.as_deref().unwrap_or_default())?;
        let mut rest = &answer.body[..];
        let mut popped = Vec::new();
        while !rest.is_empty() {
            let (record, length) = Record::decode(rest).context("a popped record")?;
            rest = rest.get(length..).unwrap_or_default();
            let given = properties::get_str(record.properties, names::POP_CK);
            let topic = PopTopic::of(record.topic);
            let start = starts
                .iter()
                .find(|start| start.topic == topic && start.queue_id == record.queue_id)
                .map_or(record.queue_offset, |start| start.offset);
            let built = || {
                let handle = ReceiptHandle {
                    start_offset: start,
                    pop_time: header.pop_time,
                    invisible_time: header.invisible_time,
                    revive_queue_id: header.revive_qid,
                    topic,
                    broker_name: broker_name.into(),
                    queue_id: record.queue_id,
                    queue_offset: Some(record.queue_offset),
                    commit_log_offset: None,
                };
                handle.to_string()
            };
            popped.push(Self {
                number: std::str::from_utf8(record.body)?.parse()?,
                visible_at: header.pop_time + header.invisible_time,
                queue: record.queue_id,
                offset: record.queue_offset,
                handle: given.map_or_else(built, str::to_owned),
            });
        }
        Ok(popped)
    }

    pub(super) fn ack_request(&self, topic: &str, group: &str) -> anyhow::Result<Command> {
        let handle = ReceiptHandle::parse_of_message(&self.handle)?;
        let header = AckMessage {
            consumer_group: group.into(),
            topic: handle.topic.stored_topic(topic, group).into(),
            queue_id: self.queue,
            extra_info: self.handle.clone().into(),
            offset: self.offset,
            lite_topic: None,
        };
        Ok(Command::request(code::ACK_MESSAGE).with_header(&header))
    }
}
