//! Requests of the failover suite: what a client needs to find a master, send and read.
//!
//! **Invariant:** nothing is sent twice, and every request has a deadline. Sends and pulls are served by the broker
//! that gets them or not at all, so that the history shows which member acted as master.

use super::history::Seen;
use crate::requests::{lite_header, send_header};
use anyhow::Context as _;
use rmq_net::{Client, ClientOptions};
use rmq_protocol::body::{LockBatchRequest, LockBatchResponse, MessageQueue, TopicRouteData};
use rmq_protocol::header::{DIRECT_FIELD, GetRoute, PullMessage};
use rmq_protocol::message::{OffsetId, Record};
use rmq_protocol::remoting::{Command, request_code as code, response_code as answer};
use std::time::Duration;

/// The topic, which only the first group has.
pub(super) const TOPIC: &str = "failover";
/// Its queues.
pub(super) const QUEUES: u8 = 4;
/// Its lite topics, if it is a parent.
pub(super) const LITE_TOPICS: u8 = 64;

/// The consumer that locks queues.
pub(super) const LOCK_HOLDER: &str = "failover-client";

const ROUTE: Duration = Duration::from_secs(1);
const PULL: Duration = Duration::from_secs(5);
const CALL: Duration = Duration::from_secs(30);
const PULL_MESSAGES: i32 = 256;
const MARK: &[u8] = b"failover";
const BODY_BYTES: usize = 256;

/// An answer to a send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    /// Stored: its place in the queue and in the log.
    Stored(i64, i64),
    /// Not stored, or not known to be.
    Refused(i32),
}

/// What a pull gave.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Pulled {
    pub(super) messages: Vec<Seen>,
    pub(super) next: i64,
    /// Whom to ask next; 0 is the master.
    pub(super) suggested: i64,
}

/// Connections to everybody.
#[derive(Clone, Debug)]
pub(super) struct Wire {
    client: Client,
    name_server: String,
    is_lite: bool,
}

impl Wire {
    pub(super) fn new(name_server: &str) -> Self {
        let options = ClientOptions {
            connect_timeout: ROUTE,
            ..ClientOptions::default()
        };
        Self {
            client: Client::new(options),
            name_server: name_server.to_owned(),
            is_lite: false,
        }
    }

    /// From now on, each message also goes to its lite topic.
    pub(super) fn use_lite_topics(&mut self) {
        self.is_lite = true;
    }

    /// Any other request.
    pub(super) async fn call(&self, broker: &str, request: Command) -> anyhow::Result<Command> {
        Ok(self.client.call(broker, request, CALL).await?)
    }

    /// The topic's brokers by id, as clients are told now.
    async fn route(&self) -> Option<TopicRouteData> {
        let header = GetRoute {
            topic: TOPIC.into(),
            accept_standard_json_only: Some(true),
        };
        let command = Command::request(code::GET_ROUTEINFO_BY_TOPIC).with_header(&header);
        let answer = self.client.call(&self.name_server, command, ROUTE).await;
        TopicRouteData::from_json(&answer.ok()?.body).ok()
    }

    /// Address of the broker with this id.
    pub(super) async fn broker(&self, id: i64) -> Option<String> {
        let route = self.route().await?;
        let group = route.broker_datas.into_iter().next()?;
        group.broker_addrs.get(&id).cloned()
    }

    /// Sends message `number` to its queue. An error: nobody knows what became of it.
    pub(super) async fn send(
        &self,
        broker: &str,
        number: u64,
        patience: Duration,
    ) -> anyhow::Result<Sent> {
        let command = if self.is_lite {
            lite_send_request(number)
        } else {
            send_request(number)
        };
        let command = command.with_ext(DIRECT_FIELD, "true");
        let answer = self.client.call(broker, command, patience).await?;
        if answer.code != answer::SUCCESS {
            return Ok(Sent::Refused(answer.code));
        }
        let offset: i64 = field(&answer, "queueOffset")?;
        let id = answer.ext.get("msgId").context("an answer without msgId")?;
        let id = OffsetId::parse(id).with_context(|| format!("msgId {id}"))?;
        Ok(Sent::Stored(offset, id.offset))
    }

    /// Locks the first queue for a consumer group, as an ordered consumer does.
    pub(super) async fn lock(&self, broker: &str, name: &str, group: &str) -> anyhow::Result<()> {
        let request = lock_request(name, group, LOCK_HOLDER);
        let granted = self.try_lock(broker, &request).await?;
        anyhow::ensure!(granted, "{broker} did not grant the lock");
        Ok(())
    }

    /// Returns whether the broker granted the lock.
    pub(super) async fn try_lock(
        &self,
        broker: &str,
        request: &LockBatchRequest,
    ) -> anyhow::Result<bool> {
        let command = Command::request(code::LOCK_BATCH_MQ).with_body(request.to_json());
        let answer = self.client.call(broker, command, PULL).await?;
        anyhow::ensure!(
            answer.code == answer::SUCCESS,
            "{broker} refused a lock request with code {}: {}",
            answer.code,
            answer.remark.unwrap_or_default()
        );
        Ok(LockBatchResponse::from_json(&answer.body)?.lock_ok_mq_set == request.mq_set)
    }

    /// Reads on in a queue, without waiting for new messages.
    pub(super) async fn pull(
        &self,
        broker: &str,
        queue: u8,
        offset: i64,
    ) -> anyhow::Result<Pulled> {
        let header = PullMessage::of_all(
            "failover-consumer",
            TOPIC,
            queue.into(),
            offset,
            PULL_MESSAGES,
        );
        let command = Command::request(code::PULL_MESSAGE)
            .with_header(&header)
            .with_ext(DIRECT_FIELD, "true");
        let answer = self.client.call(broker, command, PULL).await?;
        let mut pulled = Pulled {
            next: offset,
            suggested: field(&answer, "suggestWhichBrokerId").unwrap_or(0),
            ..Pulled::default()
        };
        match answer.code {
            answer::SUCCESS => {}
            answer::PULL_NOT_FOUND | answer::PULL_RETRY_IMMEDIATELY | answer::PULL_OFFSET_MOVED => {
                return Ok(pulled);
            }
            other => anyhow::bail!(
                "{broker} answered a pull with {other}: {}",
                answer.remark.unwrap_or_default()
            ),
        }
        let mut rest: &[u8] = &answer.body;
        while !rest.is_empty() {
            let (record, length) = Record::decode(rest)?;
            let whole = record.verify_body().is_ok();
            pulled.messages.push(Seen {
                queue,
                offset: record.queue_offset,
                number: number_of(record.body).filter(|number| whole && queue_of(*number) == queue),
            });
            rest = rest.get(length..).unwrap_or_default();
        }
        pulled.next = field(&answer, "nextBeginOffset")?;
        Ok(pulled)
    }
}

/// The body of a lock or an unlock of the first queue of the broker group `name`.
pub(super) fn lock_request(name: &str, group: &str, client: &str) -> LockBatchRequest {
    LockBatchRequest {
        client_id: client.to_owned(),
        consumer_group: group.to_owned(),
        mq_set: vec![MessageQueue {
            broker_name: name.to_owned(),
            queue_id: 0,
            topic: TOPIC.to_owned(),
        }],
        only_this_broker: false,
    }
}

/// The send of message `number`, which a member may forward.
pub(super) fn send_request(number: u64) -> Command {
    let header = send_header(TOPIC, queue_of(number).into());
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(&header)
        .with_body(body(number))
}

fn lite_send_request(number: u64) -> Command {
    let header = lite_header(TOPIC, queue_of(number).into(), &lite_name(lite_of(number)));
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(&header)
        .with_body(body(number))
}

/// The lite topic of a message; each belongs to one queue. Half of the messages go to the first four. The others
/// move on after four messages each, so that lite topics begin all the time.
pub(super) fn lite_of(number: u64) -> u8 {
    let queues = u64::from(QUEUES);
    let row = if (number / queues).is_multiple_of(2) {
        0
    } else {
        1 + number / (8 * queues) % u64::from(LITE_TOPICS / QUEUES - 1)
    };
    row as u8 * QUEUES + queue_of(number)
}

pub(super) fn lite_name(index: u8) -> String {
    format!("lite-{index}")
}

/// The queue of a message.
pub(super) fn queue_of(number: u64) -> u8 {
    (number % u64::from(QUEUES)) as u8
}

pub(super) fn body(number: u64) -> Vec<u8> {
    let mut body = MARK.to_vec();
    body.extend(number.to_be_bytes());
    body.resize(BODY_BYTES, b'.');
    body
}

pub(super) fn number_of(body: &[u8]) -> Option<u64> {
    let digits = body.strip_prefix(MARK)?.first_chunk::<8>()?;
    (body.len() == BODY_BYTES).then(|| u64::from_be_bytes(*digits))
}

pub(super) fn field<T: std::str::FromStr>(answer: &Command, name: &str) -> anyhow::Result<T> {
    let text = answer.ext.get(name);
    let text = text.with_context(|| format!("an answer without {name}"))?;
    text.parse()
        .ok()
        .with_context(|| format!("{name} is {text:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_known_by_its_body() {
        assert_eq!(number_of(&body(77)), Some(77));
        assert_eq!(number_of(b"failover"), None);
        assert_eq!(number_of(&body(77)[1..]), None);
    }
}
