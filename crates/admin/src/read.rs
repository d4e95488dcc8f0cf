//! Single messages: by queue offset, by the broker's id, by key.
//!
//! **Invariant:** a message that is given back lies at the place asked for, or carries the key asked
//! for: a broker's nearest guess is no answer.

use std::time::Duration;

use bytes::Bytes;
use rmq_protocol::{
    header::{PullMessage, PullMessageResponse, QueryMessage, ViewMessage},
    message::{OffsetId, properties::names},
    remoting::{Command, request_code, response_code},
};
use rmq_types::{QueueOffset, TopicName, limits};

use crate::{
    AdminClient, Answers, AskError, Message, Queue, ReadError, TopicRoute,
    answers::ask_all,
    client::{fields, refused, request},
    offset::wire,
    route::summary,
};

/// Pulls of one place before "again" is taken for "nothing".
const PULLS_MAX: u32 = 5;
/// A look-up of copies returns up to 64 bodies at once, so larger ones stay compressed.
const INDEXED_INFLATED_BYTES_MAX: usize = 64 * 1024;

/// The group that tools read with; every broker has it.
pub const TOOLS_GROUP: &str = rmq_types::system::TOOLS_GROUP;

/// A place in a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessagePlace {
    /// The topic.
    pub topic: TopicName,
    /// The broker group; needed only if several have the queue.
    pub broker: Option<String>,
    /// The queue.
    pub queue: u32,
    /// The offset.
    pub offset: QueueOffset,
}

/// What kind of key to look for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// A key the sender gave.
    Key,
    /// The producer's id of the message.
    UniqueId,
}

impl AdminClient {
    /// One pull. A broker that had to fetch the messages from its disk says "again" with the same offset: that
    /// is no end of a queue.
    pub(crate) async fn pull(
        &self,
        addr: &str,
        header: &PullMessage<'_>,
        within: Duration,
    ) -> Result<Command, AskError> {
        let mut left = PULLS_MAX;
        loop {
            let pull = request(request_code::PULL_MESSAGE, header);
            let answer = self.client().call(addr, pull, within).await?;
            let next = answer.ext.get("nextBeginOffset");
            let stays = next.and_then(|next| next.parse().ok()) == Some(header.queue_offset);
            left -= 1;
            if answer.code != response_code::PULL_RETRY_IMMEDIATELY || !stays || left == 0 {
                return Ok(answer);
            }
        }
    }

    /// The message at a place (codes 105 and 11), and the broker group it is on.
    pub async fn message_at(&self, place: &MessagePlace) -> Result<(Queue, Message), ReadError> {
        let route = self.route(&place.topic).await?;
        let queue = find_queue(&route, place)?;
        let addr = route.reader(&queue.broker).unwrap_or_default();
        let code = request_code::PULL_MESSAGE;
        let header = pull_header(TOOLS_GROUP, &place.topic, queue.id, place.offset, 1);
        let answer = self.pull(addr, &header, self.options.timeout).await?;
        match answer.code {
            response_code::SUCCESS => {
                let found = self.pulled(addr, &place.topic, &answer.body)?;
                match found.into_iter().find(|it| it.queue_offset == place.offset) {
                    Some(message) => Ok((queue, message)),
                    None => Err(no_message(&queue, place, &answer, addr)),
                }
            }
            response_code::PULL_NOT_FOUND
            | response_code::PULL_RETRY_IMMEDIATELY
            | response_code::PULL_OFFSET_MOVED => Err(no_message(&queue, place, &answer, addr)),
            _ => Err(ReadError::Broker(refused(addr, code, answer))),
        }
    }

    /// The message with a broker's id (code 33). The id names the broker's address itself.
    pub async fn message_by_id(
        &self,
        id: &str,
        topic: Option<&TopicName>,
    ) -> Result<Message, ReadError> {
        let parsed = OffsetId::parse(id.trim()).map_err(|source| ReadError::Id {
            id: id.to_owned(),
            source,
        })?;
        let addr = parsed.host.to_string();
        let header = ViewMessage {
            topic: topic.map(|topic| topic.as_str().into()),
            offset: parsed.offset,
        };
        let code = request_code::VIEW_MESSAGE_BY_ID;
        let answer = self.ask(&addr, request(code, &header)).await?;
        let found = self.decode(&addr, code, &answer.body)?.into_iter().next();
        found
            .filter(|message| message.commit_log_offset == parsed.offset)
            .ok_or_else(|| ReadError::NoMessage {
                place: format!("commit log offset {} of {addr}", parsed.offset),
                why: "the broker returned no message".to_owned(),
            })
    }

    /// The newest messages of a topic with a key, at most 64 from each broker (codes 105 and 12).
    pub async fn messages_by_key(
        &self,
        topic: &TopicName,
        key: &str,
        kind: KeyKind,
    ) -> Result<Answers<Vec<Message>>, ReadError> {
        let route = self.route(topic).await?;
        let mut query = query_all(topic.as_str(), key);
        if kind == KeyKind::UniqueId {
            query = query.with_ext("_UNIQUE_KEY_QUERY", "true");
        }
        let (query, bytes_max) = (&query, self.options.inflated_bytes_max);
        let answers = ask_all(route.masters(), |addr| async move {
            let mut found = self.query(&addr, query.clone(), bytes_max).await?;
            found.retain(|message| message.topic == topic.as_str() && has_key(message, key, kind));
            Ok(found)
        });
        Ok(answers.await)
    }

    /// The newest messages with a key or unique ID in a topic that may have no route.
    pub(crate) async fn indexed(
        &self,
        addr: &str,
        topic: &str,
        key: &str,
    ) -> Result<Vec<Message>, AskError> {
        let query = query_all(topic, key);
        let mut found = self.query(addr, query, INDEXED_INFLATED_BYTES_MAX).await?;
        found.retain(|message| message.topic == topic && has_key(message, key, KeyKind::Key));
        Ok(found)
    }

    async fn query(
        &self,
        addr: &str,
        query: Command,
        inflated_bytes_max: usize,
    ) -> Result<Vec<Message>, AskError> {
        let code = query.code;
        let answer = self.exchange(addr, query).await?;
        match answer.code {
            response_code::SUCCESS => decode(addr, code, &answer.body, inflated_bytes_max),
            response_code::QUERY_NOT_FOUND => Ok(Vec::new()),
            _ => Err(refused(addr, code, answer)),
        }
    }

    /// The messages of a pull of `topic`, which may be a light queue, with their places in it.
    pub(crate) fn pulled(
        &self,
        addr: &str,
        topic: &TopicName,
        bytes: &Bytes,
    ) -> Result<Vec<Message>, AskError> {
        let mut messages = self.decode(addr, request_code::PULL_MESSAGE, bytes)?;
        for message in &mut messages {
            message.move_to(topic.as_str());
        }
        Ok(messages)
    }

    pub(crate) fn decode(
        &self,
        addr: &str,
        request: i32,
        bytes: &Bytes,
    ) -> Result<Vec<Message>, AskError> {
        decode(addr, request, bytes, self.options.inflated_bytes_max)
    }
}

fn decode(
    addr: &str,
    request: i32,
    bytes: &Bytes,
    inflated_bytes_max: usize,
) -> Result<Vec<Message>, AskError> {
    Message::decode_all(bytes, inflated_bytes_max).map_err(|source| AskError::Record {
        addr: addr.to_owned(),
        request,
        source,
    })
}

/// Asks the key index for its newest entries of any time.
fn query_all(topic: &str, key: &str) -> Command {
    let header = QueryMessage {
        topic: topic.into(),
        key: key.into(),
        max_num: limits::QUERY_MESSAGES_MAX as i32,
        begin_timestamp: 0,
        end_timestamp: i64::MAX,
    };
    request(request_code::QUERY_MESSAGE, &header)
}

/// Brokers find by a hash of the key, so others come along.
fn has_key(message: &Message, key: &str, kind: KeyKind) -> bool {
    match kind {
        KeyKind::Key => {
            let keys = message.keys().unwrap_or_default();
            keys.split(' ').any(|word| word == key)
                || message.property(names::UNIQ_KEY) == Some(key)
        }
        KeyKind::UniqueId => message.unique_id() == Some(key),
    }
}

/// A pull of everything from one queue, without waiting.
pub(crate) fn pull_header<'a>(
    group: &'a str,
    topic: &'a TopicName,
    queue: u32,
    offset: QueueOffset,
    count: i32,
) -> PullMessage<'a> {
    PullMessage::of_all(group, topic.as_str(), queue as i32, wire(offset), count)
}

fn find_queue(route: &TopicRoute, place: &MessagePlace) -> Result<Queue, ReadError> {
    let all = route.read_queues();
    let (broker, id) = (place.broker.as_deref(), Some(place.queue));
    let fits = |queue: &&Queue| queue.is_at(broker, id);
    let mut found: Vec<_> = all.iter().filter(fits).cloned().collect();
    // The queue of that number on a missing group may be the one that is meant.
    let mut gaps = route.gaps().into_iter();
    if let Some(gap) = gaps.find(|gap| broker.is_none_or(|only| only == gap.broker)) {
        return Err(AskError::NoMaster { broker: gap.broker }.into());
    }
    match found.len() {
        0 => Err(ReadError::NoQueue {
            topic: place.topic.clone(),
            wanted: Queue::describe("readable", broker, id),
            have: summary(&all),
        }),
        1 => Ok(found.remove(0)),
        _ => Err(ReadError::SeveralBrokers {
            topic: place.topic.clone(),
            queue: place.queue,
            brokers: found.into_iter().map(|queue| queue.broker).collect(),
        }),
    }
}

fn no_message(queue: &Queue, place: &MessagePlace, answer: &Command, addr: &str) -> ReadError {
    let code = request_code::PULL_MESSAGE;
    let why = match fields::<PullMessageResponse>(addr, code, &answer.ext) {
        Ok(bounds) if bounds.min_offset >= bounds.max_offset => "the queue is empty".to_owned(),
        Ok(bounds) => {
            let last = bounds.max_offset.saturating_sub(1);
            format!("the queue holds offsets {} to {last}", bounds.min_offset)
        }
        Err(error) => error.to_string(),
    };
    ReadError::NoMessage {
        place: format!(
            "offset {} of queue {queue} of topic {}",
            place.offset, place.topic
        ),
        why,
    }
}
