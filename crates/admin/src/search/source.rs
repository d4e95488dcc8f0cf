//! Reads one queue, or one broker's key index, in the order of a search.
//!
//! **Invariant:** the position never passes a message that has not been taken, so the buffer can be
//! dropped at any time.

use std::collections::VecDeque;

use bytes::Bytes;
use rmq_protocol::{
    header::{PullMessageResponse, QueryMessage},
    message::{Record, properties},
    remoting::{request_code, response_code},
};
use rmq_types::{QueueOffset, Timestamp, limits};

use super::{Search, cursor::Position};
use crate::{
    AdminClient, AskError, Message, TOOLS_GROUP, TopicRoute,
    client::{fields, refused, request},
    message::light_places,
    read::pull_header,
};

/// Brokers return at most this many messages for a pull by default.
const PULL_MESSAGES: u64 = 32;
/// Java's key index rounds store times down by up to this many milliseconds.
const INDEX_PRECISION: i64 = 1000;

/// What the sources of one page share.
pub(super) struct Context {
    pub(super) admin: AdminClient,
    pub(super) search: Search,
    pub(super) route: TopicRoute,
}

/// A record that is not yet decompressed.
struct Stored {
    time: i64,
    log_offset: i64,
    queue_offset: u64,
    bytes: Bytes,
}

pub(super) struct Source {
    pub(super) broker: String,
    /// `None` once the source is exhausted.
    pub(super) position: Option<Position>,
    /// The index has more entries for one instant than a query returns, so some were skipped.
    pub(super) overflowed: bool,
    /// The index begins at this time, and the archive may hold older messages.
    pub(super) keys_since: Option<Timestamp>,
    buffer: VecDeque<Stored>,
    /// The size of the response that `buffer` keeps in memory.
    pub(super) buffered_bytes: usize,
    /// How many messages to go back for the next backward pull.
    step: u64,
}

impl Source {
    pub(super) fn new(broker: String, position: Position) -> Self {
        Self {
            broker,
            position: Some(position),
            overflowed: false,
            keys_since: None,
            buffer: VecDeque::new(),
            buffered_bytes: 0,
            step: PULL_MESSAGES,
        }
    }

    pub(super) fn drop_buffer(&mut self) {
        self.buffer.clear();
        self.buffered_bytes = 0;
    }

    /// The store time and log offset of the next message.
    pub(super) async fn peek(&mut self, context: &Context) -> Result<Option<[i64; 2]>, AskError> {
        while self.buffer.is_empty() {
            self.buffered_bytes = 0;
            self.position = match self.position {
                None => break,
                Some(Position::Unopened { id }) => Some(self.open(context, id).await?),
                Some(Position::Queue { start, end, .. }) if start >= end => None,
                Some(Position::Queue { id, start, end }) => {
                    Some(self.read_queue(context, id, start, end).await?)
                }
                Some(Position::Index { time, log_offset }) => {
                    self.read_index(context, time, log_offset).await?
                }
            };
        }
        Ok(self.buffer.front().map(|next| [next.time, next.log_offset]))
    }

    pub(super) async fn take(&mut self, context: &Context) -> Result<Option<Message>, AskError> {
        self.peek(context).await?;
        let Some(next) = self.buffer.pop_front() else {
            return Ok(None);
        };
        // A copy, so that a small result does not keep a whole response in memory.
        let bytes = Bytes::copy_from_slice(&next.bytes);
        let (addr, topic) = (self.addr(context)?, &context.search.topic);
        let mut decoded = context.admin.pulled(addr, topic, &bytes)?;
        match &mut self.position {
            Some(Position::Queue { end, .. }) if context.search.newest_first => {
                *end = next.queue_offset;
            }
            Some(Position::Queue { start, .. }) => *start = next.queue_offset + 1,
            position => {
                *position = Some(Position::Index {
                    time: next.time,
                    log_offset: next.log_offset,
                });
            }
        }
        Ok(decoded.pop())
    }

    fn addr<'a>(&self, context: &'a Context) -> Result<&'a str, AskError> {
        context
            .route
            .reader(&self.broker)
            .ok_or_else(|| AskError::no_master(&self.broker))
    }

    async fn open(&self, context: &Context, id: u32) -> Result<Position, AskError> {
        let Context { admin, search, .. } = context;
        let (addr, topic) = (self.addr(context)?, &search.topic);
        let start = match search.from {
            Some(from) => admin.offset_at(addr, topic, id, from).await?,
            None => admin.min_offset(addr, topic, id).await?,
        };
        let mut end = admin.max_offset(addr, topic, id).await?;
        if let Some(to) = search.to {
            // One more, because 4.x brokers return the nearest message, which may be in the range.
            let after = admin.offset_at(addr, topic, id, to.plus_millis(1)).await?;
            end = end.min(after.advance(1));
        }
        Ok(Position::Queue {
            id,
            start: start.get(),
            end: end.get(),
        })
    }

    /// Pulls once. Either the buffer is filled, or the range or the step becomes smaller.
    async fn read_queue(
        &mut self,
        context: &Context,
        id: u32,
        mut start: u64,
        mut end: u64,
    ) -> Result<Position, AskError> {
        let Context { admin, search, .. } = context;
        let (addr, code) = (self.addr(context)?, request_code::PULL_MESSAGE);
        let count = self.step.min(end - start);
        let from = if search.newest_first {
            end - count
        } else {
            start
        };
        let header = pull_header(
            TOOLS_GROUP,
            &search.topic,
            id,
            QueueOffset::new(from),
            count as i32,
        );
        let response = admin.pull(addr, &header, admin.options.timeout).await?;
        if !matches!(
            response.code,
            response_code::SUCCESS
                | response_code::PULL_RETRY_IMMEDIATELY
                | response_code::PULL_OFFSET_MOVED
        ) {
            return Err(refused(addr, code, response));
        }
        let offsets: PullMessageResponse = fields(addr, code, &response.ext)?;
        let next = u64::try_from(offsets.next_begin_offset).unwrap_or(0);
        if next <= from {
            return Err(refused(addr, code, response));
        }
        let mut records = split(addr, code, search.topic.as_str(), &response.body)?;
        records.retain(|record| (from..end).contains(&record.queue_offset));
        if response.code == response_code::PULL_OFFSET_MOVED || !search.newest_first {
            start = records.first().map_or(next, |first| first.queue_offset);
        } else if next < end {
            // The messages are large, and the response ended before the newest one.
            self.step = next - from;
            records.clear();
        } else {
            records.reverse();
            end = records
                .first()
                .map_or(from, |newest| newest.queue_offset + 1);
            self.step = PULL_MESSAGES.min(self.step + 1);
        }
        self.buffer = records.into();
        self.buffered_bytes = response.body.len();
        Ok(Position::Queue { id, start, end })
    }

    /// Queries once. The index returns only the newest entries of a time range, so older ones are
    /// reached by moving the end of the range.
    async fn read_index(
        &mut self,
        context: &Context,
        time: i64,
        log_offset: i64,
    ) -> Result<Option<Position>, AskError> {
        let Context { admin, search, .. } = context;
        let (addr, code) = (self.addr(context)?, request_code::QUERY_MESSAGE);
        let key = search.key.as_deref().unwrap_or_default();
        let earliest = search.from.map_or(0, Timestamp::millis).max(0);
        if time < earliest {
            return Ok(None);
        }
        let header = QueryMessage {
            topic: search.topic.as_str().into(),
            key: key.into(),
            max_num: limits::QUERY_MESSAGES_MAX as i32,
            begin_timestamp: (earliest - INDEX_PRECISION).max(0),
            end_timestamp: time,
        };
        let response = admin.exchange(addr, request(code, &header)).await?;
        let since = response.ext.get("searchedSinceTimestamp");
        self.keys_since = since
            .and_then(|it| it.parse().ok())
            .map(Timestamp::from_millis);
        let mut records = match response.code {
            response_code::SUCCESS => split(addr, code, search.topic.as_str(), &response.body)?,
            response_code::QUERY_NOT_FOUND => return Ok(None),
            _ => return Err(refused(addr, code, response)),
        };
        let is_full = records.len() >= limits::QUERY_MESSAGES_MAX
            || response.body.len() > limits::FRAME_BYTES_MAX / 2;
        let oldest = records
            .iter()
            .map(|record| record.time)
            .min()
            .unwrap_or(time);
        records.retain(|record| {
            (record.time, record.log_offset) < (time, log_offset) && record.has_key(&header)
        });
        records.sort_by_key(|record| std::cmp::Reverse((record.time, record.log_offset)));
        records.dedup_by_key(|record| record.log_offset);
        if !records.is_empty() {
            self.buffer = records.into();
            self.buffered_bytes = response.body.len();
            return Ok(self.position);
        }
        // A broker that ignores the end of the range would be asked for ever.
        let can_step = oldest.saturating_sub(time) < 2 * INDEX_PRECISION;
        let step = if oldest > time { INDEX_PRECISION } else { 1 };
        self.overflowed |= is_full;
        Ok((is_full && can_step).then(|| Position::Index {
            time: oldest.min(time).saturating_sub(step),
            log_offset: i64::MAX,
        }))
    }
}

impl Stored {
    /// Java's index compares only hashes, so it also returns messages with other keys.
    fn has_key(&self, query: &QueryMessage<'_>) -> bool {
        Record::decode(&self.bytes).is_ok_and(|(record, _)| {
            record.topic == query.topic
                && properties::keys(record.properties).any(|key| key == query.key.as_bytes())
        })
    }
}

fn split(addr: &str, request: i32, topic: &str, body: &Bytes) -> Result<Vec<Stored>, AskError> {
    let mut records = Vec::new();
    let mut at = 0;
    while at < body.len() {
        let (record, length) = Record::decode(&body[at..]).map_err(|source| AskError::Record {
            addr: addr.to_owned(),
            request,
            source,
        })?;
        let mut places = light_places(|name| properties::get_str(record.properties, name));
        let light = places.find(|it| it.0 == topic);
        records.push(Stored {
            time: record.stored_at,
            log_offset: record.physical_offset,
            queue_offset: light.map_or(record.queue_offset as u64, |it| it.1),
            bytes: body.slice(at..at + length),
        });
        at += length;
    }
    Ok(records)
}
