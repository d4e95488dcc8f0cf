//! Sends stored records into a live topic, as their consumers received them.
//!
//! **Invariant:** a message leaves only after the one before it in its source queue is confirmed, so neither a
//! refusal nor a failover reorders a queue or a lite topic. Queues are sent side by side. Knows no archive.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use rmq_protocol::{
    lite,
    message::{
        Record,
        properties::{self, names},
    },
    remoting::{Command, request_code},
};
use rmq_types::TopicName;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::{
    AdminClient, AskError, Queue, SendError, SendStatus, TopicRoute,
    client::request,
    redrive,
    send::{as_produced, send_header},
};

/// Queues of one call that have a message in flight.
const QUEUES_AT_ONCE: usize = 64;
/// How long one message is tried, which outlasts a failover.
const PATIENCE: Duration = Duration::from_mins(1);
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Beyond what a resent dead letter loses: the rest of a transaction, and what would route a message elsewhere.
const DROPPED: [&str; 11] = [
    names::PGROUP,
    names::TRANSACTION_ID,
    names::TRANSACTION_CHECK_TIMES,
    names::TRAN_PREPARED_QUEUE_OFFSET,
    names::CHECK_IMMUNITY_TIME_IN_SECONDS,
    names::TIMER_DEL_UNIQKEY,
    names::TIMER_DELAY_LEVEL,
    names::INNER_MULTI_DISPATCH,
    names::INNER_MULTI_QUEUE_OFFSET,
    names::INNER_NUM,
    names::INNER_BASE,
];

/// The queues of the target topic on one broker group. A replay that resumes must use the same again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplayTarget {
    /// The group.
    pub broker: String,
    /// Its write queues.
    pub queues: u32,
    /// The topic's type is `PRIORITY`, so a queue stands for a priority.
    pub has_priorities: bool,
    /// The topic's type is `LITE`, so a message goes to the lite topic that it names.
    #[serde(default)]
    pub has_lite_topics: bool,
}

impl ReplayTarget {
    fn queue_for(&self, source: i32) -> i32 {
        let (source, queues) = (source.unsigned_abs(), self.queues.max(1));
        if self.has_priorities {
            source.min(queues - 1) as i32
        } else {
            (source % queues) as i32
        }
    }

    /// The lite topic that a record will be in.
    fn lite_topic<'a>(&self, record: &Record<'a>) -> Option<&'a str> {
        properties::get_str(record.properties, names::LITE_TOPIC).filter(|_| self.has_lite_topics)
    }

    /// Whether a lite topic has records in several source queues, which then cannot be sent side by side.
    fn shares_lite_topic(&self, records: &[Record<'_>]) -> bool {
        let mut queues = BTreeMap::new();
        records.iter().any(|record| {
            let lite = self.lite_topic(record);
            lite.is_some_and(|lite| {
                *queues.entry(lite).or_insert(record.queue_id) != record.queue_id
            })
        })
    }

    /// `home` is the queue of the record's lite topic.
    fn request(
        &self,
        topic: &str,
        record: &Record<'_>,
        home: Option<&Queue>,
    ) -> Result<Command, ReplayError> {
        let mut dropped = [&redrive::DROPPED[..], &DROPPED[..]].concat();
        // The broker would choose the queue by it.
        dropped.extend((!self.has_priorities).then_some(names::PRIORITY));
        dropped.extend(home.is_none().then_some(names::LITE_TOPIC));
        let mut kept = Vec::with_capacity(record.properties.len());
        properties::copy_without(record.properties, &dropped, &mut kept);
        properties::push(&mut kept, names::WAIT, b"true");
        let offset = record.physical_offset;
        let kept = String::from_utf8(kept).map_err(|_| ReplayError::NotText { offset })?;
        let queue = match home {
            Some(home) => (home.broker.as_str(), home.id as i32),
            None => (self.broker.as_str(), self.queue_for(record.queue_id)),
        };
        let header = as_produced(record, send_header(topic, queue, &kept));
        Ok(request(request_code::SEND_MESSAGE_V2, &header).with_body(record.body.to_vec()))
    }
}

/// Why a message was not sent.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The broker refused it, or did not confirm it in time.
    #[error("cannot send the message from log offset {offset}: {cause}")]
    Broker {
        /// Where the source stored it.
        offset: i64,
        /// The last failure.
        cause: AskError,
    },
    /// No request can carry it.
    #[error("the properties of the message from log offset {offset} are not UTF-8")]
    NotText {
        /// Where the source stored it.
        offset: i64,
    },
}

/// What became of some records.
#[derive(Debug, Default)]
pub struct Replayed {
    /// The positions of those that are stored. Of each source queue, these are the first.
    pub sent: Vec<usize>,
    /// Attempts that failed after the broker may have stored the message.
    pub retries: u64,
    /// Why the others were not sent.
    pub error: Option<ReplayError>,
}

/// Sends records to one topic.
#[derive(Debug)]
pub struct Replayer {
    admin: AdminClient,
    topic: TopicName,
    route: Mutex<TopicRoute>,
    /// Decides the queues of lite topics. A route that is read during a failover may lack a group.
    first_route: TopicRoute,
}

impl AdminClient {
    /// Prepares to replay into a topic that exists.
    pub async fn replayer(&self, topic: &TopicName) -> Result<Replayer, SendError> {
        let route = self.route(topic).await?;
        Ok(Replayer {
            admin: self.clone(),
            topic: topic.clone(),
            route: Mutex::new(route.clone()),
            first_route: route,
        })
    }
}

impl Replayer {
    /// The groups at which the topic takes messages, by name; at least one. Every group must have a master,
    /// because its messages would otherwise go to another.
    pub async fn targets(&self) -> Result<Vec<ReplayTarget>, SendError> {
        let route = self.route.lock().clone();
        let queues = route.write_queues();
        let mut targets = Vec::new();
        for group in route.masters() {
            let broker = group.broker.unwrap_or_default();
            let Some(addr) = route.master(&broker) else {
                return Err(SendError::Broker(AskError::NoMaster { broker }));
            };
            let count = queues.iter().filter(|it| it.broker == broker).count();
            if count == 0 {
                continue;
            }
            let config = self.admin.topic_config(addr, &self.topic).await;
            let config = config.map_err(SendError::Broker)?;
            let kind = config.and_then(|mut it| it.attributes.remove("message.type"));
            targets.push(ReplayTarget {
                broker,
                queues: count as u32,
                has_priorities: kind.as_deref() == Some("PRIORITY"),
                has_lite_topics: kind.as_deref() == Some(lite::MESSAGE_TYPE),
            });
        }
        if targets.is_empty() {
            return Err(SendError::NoQueue {
                topic: self.topic.clone(),
                wanted: "writable queue".to_owned(),
                have: Vec::new(),
            });
        }
        Ok(targets)
    }

    /// Sends records of one source group, given in the order of its log. A failure ends only its own queue.
    pub async fn send(&self, target: &ReplayTarget, records: &[Record<'_>]) -> Replayed {
        let mut queues: BTreeMap<i32, Vec<_>> = BTreeMap::new();
        let is_serial = target.shares_lite_topic(records);
        for (position, record) in records.iter().enumerate() {
            let queue = if is_serial { 0 } else { record.queue_id };
            let queue = queues.entry(queue).or_default();
            queue.push((position, record));
        }
        let mut outcomes = stream::iter(queues.into_values())
            .map(|queue| self.send_queue(target, queue))
            .buffer_unordered(QUEUES_AT_ONCE);
        let mut all = Replayed::default();
        while let Some(outcome) = outcomes.next().await {
            all.sent.extend(outcome.sent);
            all.retries += outcome.retries;
            all.error = all.error.or(outcome.error);
        }
        all
    }

    async fn send_queue(
        &self,
        target: &ReplayTarget,
        queue: Vec<(usize, &Record<'_>)>,
    ) -> Replayed {
        let mut outcome = Replayed::default();
        for (position, record) in queue {
            if let Err(error) = self.send_one(target, record, &mut outcome.retries).await {
                outcome.error = Some(error);
                break;
            }
            outcome.sent.push(position);
        }
        outcome
    }

    async fn send_one(
        &self,
        target: &ReplayTarget,
        record: &Record<'_>,
        retries: &mut u64,
    ) -> Result<(), ReplayError> {
        let home = (target.lite_topic(record)).and_then(|lite| self.first_route.home(lite));
        let send = target.request(self.topic.as_str(), record, home.as_ref())?;
        let broker = home.as_ref().map_or(&target.broker, |home| &home.broker);
        let deadline = Instant::now() + PATIENCE;
        loop {
            let master = self.route.lock().master(broker).map(str::to_owned);
            let outcome = match master {
                Some(addr) => self.admin.tell(&addr, send.clone()).await,
                None => Err(AskError::no_master(broker)),
            };
            let Err(cause) = outcome else {
                return Ok(());
            };
            // A message that is stored but not confirmed can still be lost, so it is sent again.
            let is_unconfirmed = cause.code().and_then(SendStatus::from_code).is_some();
            if !(is_unconfirmed || cause.is_retryable()) || Instant::now() >= deadline {
                let offset = record.physical_offset;
                return Err(ReplayError::Broker { offset, cause });
            }
            *retries += u64::from(!cause.is_unsent());
            sleep(RETRY_AFTER).await;
            if let Ok(route) = self.admin.registered_route(&self.topic).await {
                *self.route.lock() = route;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::{
        header::SendMessageV2,
        message::{body_crc, sys_flag},
    };

    use super::*;
    use crate::client::fields;

    fn record(queue_id: i32, properties: &[u8]) -> Record<'_> {
        Record {
            body_crc: body_crc(b"body"),
            queue_id,
            flag: 9,
            queue_offset: 0,
            physical_offset: 0,
            sys_flag: sys_flag::COMPRESSED | sys_flag::TRANSACTION_COMMIT,
            born_at: 7,
            born_host: "127.0.0.1:5".parse().unwrap(),
            stored_at: 8,
            store_host: "127.0.0.1:10911".parse().unwrap(),
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"body",
            topic: "old",
            properties,
        }
    }

    fn target(has_priorities: bool, has_lite_topics: bool) -> ReplayTarget {
        ReplayTarget {
            broker: "a".to_owned(),
            queues: 4,
            has_priorities,
            has_lite_topics,
        }
    }

    fn sent(has_priorities: bool, properties: &[u8]) -> (String, [i64; 4]) {
        let send = target(has_priorities, false).request("new", &record(5, properties), None);
        parts(&send.unwrap())
    }

    fn parts(send: &Command) -> (String, [i64; 4]) {
        let header: SendMessageV2<'_> = fields("", 0, &send.ext).unwrap();
        let numbers = [
            header.queue_id.into(),
            header.flag.into(),
            header.sys_flag.into(),
            header.born_timestamp,
        ];
        (header.properties.unwrap().into_owned(), numbers)
    }

    #[test]
    fn a_replayed_message_keeps_its_flags_and_is_neither_delayed_nor_half_nor_rerouted() {
        let text = b"KEYS\x01k\x02DELAY\x013\x02TIMER_DELAY_SEC\x019\x02TRAN_MSG\x01true\x02\
            _SYS_MSG_PRIORITY_\x015\x02INNER_MULTI_DISPATCH\x01q\x02__SHARDINGKEY\x01s\x02";
        let (properties, numbers) = sent(false, text);
        assert_eq!(
            properties,
            "KEYS\x01k\x02__SHARDINGKEY\x01s\x02WAIT\x01true\x02"
        );
        assert_eq!(numbers, [1, 9, sys_flag::COMPRESSED.into(), 7]);
    }

    #[test]
    fn a_replay_into_a_priority_topic_keeps_the_priority_and_never_wraps_it_around() {
        let (properties, [queue, ..]) = sent(true, b"_SYS_MSG_PRIORITY_\x015\x02");
        assert!(properties.starts_with("_SYS_MSG_PRIORITY_\x015\x02"));
        assert_eq!(queue, 3);
    }

    #[test]
    fn a_message_keeps_its_lite_topic_only_where_the_target_has_lite_topics() {
        let text = b"__LITE_TOPIC\x01s1\x02INNER_MULTI_DISPATCH\x01%LMQ%$old$s1\x02";
        assert_eq!(target(false, false).lite_topic(&record(5, text)), None);
        assert_eq!(sent(false, text).0, "WAIT\x01true\x02");
        let home = Queue {
            broker: "b".to_owned(),
            id: 3,
        };
        let send = target(false, true).request("new", &record(5, text), Some(&home));
        let (properties, [queue, ..]) = parts(&send.unwrap());
        assert_eq!(properties, "__LITE_TOPIC\x01s1\x02WAIT\x01true\x02");
        assert_eq!(queue, 3);
    }

    #[test]
    fn source_queues_that_share_a_lite_topic_are_not_sent_side_by_side() {
        let (one, other) = (b"__LITE_TOPIC\x01s1\x02", b"__LITE_TOPIC\x01s2\x02");
        let target = target(false, true);
        assert!(!target.shares_lite_topic(&[record(0, one), record(1, other), record(0, one)]));
        assert!(target.shares_lite_topic(&[record(0, one), record(1, other), record(1, one)]));
    }
}
