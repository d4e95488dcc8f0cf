//! Requests of the kill suite, over one connection to the broker.
//!
//! **Invariant:** every request has a deadline, and an answer is either what was asked for or an error
//! that names the request. Nothing is sent twice.

use super::message::{self, Queue};
use crate::client::{Caller, field, records};
use crate::requests::{self, Batch, send_header_v1, topic_header};
use crate::suite::fixtures::ledger::{Found, Stored};
use anyhow::Context as _;
use rmq_protocol::body::{DelayOffsets, TopicConfigWrapper};
use rmq_protocol::header::{QueryMessage, SendMessageV1};
use rmq_protocol::message::OffsetId;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::remoting::{Command, request_code as code, response_code as answer};
use rmq_types::system::SCHEDULE_TOPIC;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(20);
const PULL_MESSAGES: i32 = 512;
const READER: &str = "kill-reader";
const COMMITTER: &str = "kill-committer";

/// What became of a send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Sent {
    /// Acknowledged: the place of each message.
    Stored(Vec<(i64, Stored)>),
    /// Answered, but not with success.
    Refused(i32),
}

/// A connection to the broker.
#[derive(Clone, Debug)]
pub(super) struct Wire {
    caller: Caller,
    broker: String,
    seed: u64,
}

impl Wire {
    /// A connection of its own, opened with the first request.
    pub(super) fn new(broker: &str, seed: u64) -> Self {
        Self {
            caller: Caller::new(PATIENCE),
            broker: broker.to_owned(),
            seed,
        }
    }

    async fn call(&self, command: Command) -> anyhow::Result<Command> {
        self.caller.call(&self.broker, command).await
    }

    async fn ask(&self, command: Command) -> anyhow::Result<Command> {
        self.caller.ask(&self.broker, command).await
    }

    /// Sends messages `first..first + count` to one queue: alone by 10 or 310, several by 320.
    pub(super) async fn send(&self, queue: Queue, first: u64, count: u64) -> anyhow::Result<Sent> {
        let answer = self.call(self.send_command(queue, first, count)).await?;
        if answer.code != answer::SUCCESS {
            return Ok(Sent::Refused(answer.code));
        }
        let offset: i64 = field(&answer, "queueOffset")?;
        let queue_id: u8 = field(&answer, "queueId")?;
        anyhow::ensure!(
            queue_id == queue.queue,
            "message {first} was sent to {queue}, the answer says queue {queue_id}"
        );
        let ids = answer.ext.get("msgId").context("an answer without msgId")?;
        let mut stored = Vec::new();
        for (index, id) in ids.split(',').enumerate() {
            let index = index as u64;
            let id = OffsetId::parse(id).with_context(|| format!("msgId {id}"))?;
            anyhow::ensure!(
                id.host.to_string() == self.broker,
                "msgId of {} from broker {}",
                id.host,
                self.broker
            );
            let place = Stored {
                number: first + index,
                physical: id.offset,
            };
            stored.push((offset + index as i64, place));
        }
        anyhow::ensure!(
            stored.len() as u64 == count,
            "{count} messages were sent, the answer has {} ids",
            stored.len()
        );
        Ok(Sent::Stored(stored))
    }

    /// Sends a message that comes a second later; whether it was acknowledged.
    pub(super) async fn send_delayed(&self, queue: Queue, number: u64) -> anyhow::Result<bool> {
        let mut text = message::properties(self.seed, number);
        properties::push(&mut text, names::DELAY, b"1");
        let topic = queue.topic_name();
        let header = header(&topic, queue, Some(&text));
        let command = requests::send(&header.into(), message::body(self.seed, number, queue));
        Ok(self.call(command).await?.code == answer::SUCCESS)
    }

    /// How many of those the broker has stored and still has to deliver.
    pub(super) async fn delayed_owed(&self) -> anyhow::Result<i64> {
        let end = requests::max_offset(SCHEDULE_TOPIC, 0);
        let end: i64 = field(&self.ask(end).await?, "offset")?;
        let progress = self.ask(Command::request(code::GET_ALL_DELAY_OFFSET));
        let by_level = DelayOffsets::from_json(&progress.await?.body)?.offset_table;
        Ok(end - by_level.get(&1).copied().unwrap_or(0))
    }

    fn send_command(&self, queue: Queue, first: u64, count: u64) -> Command {
        let properties = |number| message::properties(self.seed, number);
        let body = |number| message::body(self.seed, number, queue);
        let topic = queue.topic_name();
        if count > 1 {
            let mut batch = Batch::default();
            for number in first..first + count {
                batch.add(&body(number), &properties(number));
            }
            return batch.send(header(&topic, queue, None).into());
        }
        let text = properties(first);
        let header = header(&topic, queue, Some(&text));
        if first.is_multiple_of(2) {
            requests::send_v1(&header, body(first))
        } else {
            requests::send(&header.into(), body(first))
        }
    }

    /// Creates a topic.
    pub(super) async fn create_topic(&self, topic: &str, queues: i32) -> anyhow::Result<()> {
        let command = requests::create_topic(&topic_header(topic, queues));
        self.ask(command).await.map(|_| ())
    }

    /// The names of all topics.
    pub(super) async fn topics(&self) -> anyhow::Result<Vec<String>> {
        let answer = self
            .ask(Command::request(code::GET_ALL_TOPIC_CONFIG))
            .await?;
        let table = TopicConfigWrapper::from_json(&answer.body)?.topic_config_table;
        Ok(table.into_keys().collect())
    }

    /// First offset and end of a queue.
    pub(super) async fn bounds(&self, queue: Queue) -> anyhow::Result<(i64, i64)> {
        let min = requests::min_offset(&queue.topic_name(), queue.queue.into());
        let max = requests::max_offset(&queue.topic_name(), queue.queue.into());
        let min = field(&self.ask(min).await?, "offset")?;
        let max = field(&self.ask(max).await?, "offset")?;
        Ok((min, max))
    }

    /// Reads a queue from an offset to its end.
    pub(super) async fn read(&self, queue: Queue, from: i64) -> anyhow::Result<Vec<Found<Queue>>> {
        let mut found = Vec::new();
        let mut offset = from;
        let mut retries = 0..10_000;
        loop {
            let answer = self.call(pull(queue, offset)).await?;
            match answer.code {
                answer::SUCCESS => {}
                answer::PULL_NOT_FOUND | answer::PULL_OFFSET_MOVED => return Ok(found),
                // The broker has had to fetch the records from the disk.
                answer::PULL_RETRY_IMMEDIATELY if retries.next().is_some() => continue,
                code => anyhow::bail!(
                    "pull of {queue} offset {offset} was answered with {code}: {}",
                    answer.remark.unwrap_or_default()
                ),
            }
            self.decode(queue, &answer.body, &mut found)
                .with_context(|| format!("{queue}, pulled from offset {offset}"))?;
            let next: i64 = field(&answer, "nextBeginOffset")?;
            anyhow::ensure!(
                next > offset,
                "pull of {queue} offset {offset} goes on at {next}"
            );
            offset = next;
        }
    }

    fn decode(
        &self,
        queue: Queue,
        body: &[u8],
        found: &mut Vec<Found<Queue>>,
    ) -> anyhow::Result<()> {
        for record in records(body)? {
            let in_place =
                record.topic == queue.topic_name() && record.queue_id == i32::from(queue.queue);
            anyhow::ensure!(
                in_place,
                "a record of topic {} queue {}",
                record.topic,
                record.queue_id
            );
            let whole = record.verify_body().is_ok();
            let message = message::recognize(self.seed, record.body)
                .filter(|(number, _)| whole && has_key(record.properties, *number));
            found.push(Found {
                offset: record.queue_offset,
                message,
                physical: record.physical_offset,
            });
        }
        Ok(())
    }

    /// How many messages of a topic the index has for the key of message `number`.
    pub(super) async fn count_by_key(&self, topic: &str, number: u64) -> anyhow::Result<usize> {
        let header = QueryMessage {
            topic: topic.to_owned().into(),
            key: message::key(number).into(),
            max_num: 32,
            begin_timestamp: 0,
            end_timestamp: i64::MAX,
        };
        let answer = self
            .call(Command::request(code::QUERY_MESSAGE).with_header(&header))
            .await?;
        let body: &[u8] = if answer.code == answer::SUCCESS {
            &answer.body
        } else {
            &[]
        };
        let mut count = 0;
        for record in records(body)? {
            let message = message::recognize(self.seed, record.body);
            anyhow::ensure!(
                message.is_some_and(|(found, _)| found == number),
                "the index gives another message for the key of message {number}"
            );
            count += 1;
        }
        Ok(count)
    }

    /// Commits the progress of a group.
    pub(super) async fn commit(&self, queue: Queue, offset: i64) -> anyhow::Result<()> {
        let command =
            requests::commit_offset(COMMITTER, &queue.topic_name(), queue.queue.into(), offset);
        self.ask(command).await.map(|_| ())
    }

    /// The progress of a group; 0 if it has none.
    pub(super) async fn committed(&self, queue: Queue) -> anyhow::Result<i64> {
        let command = requests::query_offset(
            COMMITTER,
            &queue.topic_name(),
            queue.queue.into(),
            Some(true),
        );
        let answer = self.call(command).await?;
        if answer.code == answer::QUERY_NOT_FOUND {
            return Ok(0);
        }
        anyhow::ensure!(
            answer.code == answer::SUCCESS,
            "the progress in {queue} was answered with {}",
            answer.code
        );
        field(&answer, "offset")
    }
}

/// `topic@group` of the group that commits, as it stands in the broker's file.
pub(super) fn progress_key(queue: Queue) -> String {
    format!("{}@{COMMITTER}", queue.topic_name())
}

fn header<'a>(topic: &'a str, queue: Queue, properties: Option<&'a [u8]>) -> SendMessageV1<'a> {
    SendMessageV1 {
        properties: properties.map(String::from_utf8_lossy),
        ..send_header_v1(topic, queue.queue.into())
    }
}

fn pull(queue: Queue, offset: i64) -> Command {
    requests::pull(
        READER,
        &queue.topic_name(),
        queue.queue.into(),
        offset,
        PULL_MESSAGES,
    )
}

fn has_key(text: &[u8], number: u64) -> bool {
    properties::get_str(text, names::KEYS) == Some(message::key(number).as_str())
}
