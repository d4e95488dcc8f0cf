//! Counts the messages that a reset would skip or repeat, of those that the group subscribes to.
//!
//! **Invariant:** the work is bounded. A range that is too long to examine is sampled evenly, and the
//! result then says that it is an estimate.

use std::{ops::Range, time::Duration};

use rmq_protocol::{
    body::{Expression, QueryConsumeQueueResponse},
    header::QueryConsumeQueue,
    remoting::{request_code, response_code},
};
use rmq_types::{GroupName, QueueOffset, TopicName, java_hash};
use tokio::time::Instant;

use crate::{
    AdminClient, Answers, AskError, MessageFilter, OffsetMove, ResetTo, TOOLS_GROUP, TagFilter,
    client::{refused, request},
    offset::wire,
    read::pull_header,
};

/// For all queues together; each gets at least one.
const REQUESTS_MAX: usize = 512;
/// After this time, each queue that is left gets one request.
const TIME_MAX: Duration = Duration::from_secs(10);
/// Tags are compared in the consume queue, whose entries are small.
const ENTRIES_AT_ONCE: i64 = 1024;
const MESSAGES_AT_ONCE: i64 = 32;

/// What a reset means for a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct ResetCounts {
    /// Messages that it will not receive.
    pub skipped: i64,
    /// Messages that it will receive again.
    pub repeated: i64,
    /// The filter that the counts take into account.
    pub filter: Option<String>,
    /// Whether the counts rest on samples.
    pub estimated: bool,
    /// Whether its clients keep their own offsets, so that the counts say nothing about them.
    pub broadcasting: bool,
}

impl OffsetMove {
    /// Fails, as the reset would, if `to` is an offset that the queue does not have.
    pub fn check(&self, to: ResetTo) -> Result<(), String> {
        match to {
            ResetTo::Offset(offset) if u64::try_from(self.to) != Ok(offset.get()) => Err(format!(
                "offset {offset} is outside queue {}; the nearest valid offset is {}",
                self.queue, self.to
            )),
            _ => Ok(()),
        }
    }
}

struct Counter<'a> {
    admin: &'a AdminClient,
    addr: &'a str,
    topic: &'a TopicName,
    filter: MessageFilter,
    requests: i64,
    deadline: Instant,
}

impl AdminClient {
    /// Counts what the moves of [`Self::preview_reset`] mean, in the queues that `selects` accepts.
    pub async fn count_reset(
        &self,
        (group, topic): (&GroupName, &TopicName),
        brokers: &Answers<Vec<OffsetMove>>,
        selects: impl Fn(&OffsetMove) -> bool,
    ) -> Result<ResetCounts, AskError> {
        let (mut asked, mut queues) = (Vec::new(), 0);
        for (target, moves) in brokers.successes() {
            let moving = moves.iter().filter(|it| selects(it) && it.from != it.to);
            let moving: Vec<_> = moving.collect();
            queues += moving.len();
            asked.push((target.addr.as_deref().unwrap_or_default(), moving));
        }
        let requests = (REQUESTS_MAX / usize::max(queues, 1)).max(1) as i64;
        let (mut counts, deadline) = (ResetCounts::default(), Instant::now() + TIME_MAX);
        for (addr, moves) in asked {
            let mut subscriptions = self.subscriptions_at(addr, group).await?;
            counts.broadcasting |= subscriptions.broadcasting;
            let expression = subscriptions.topics.remove(topic.as_str());
            let expression = expression.filter(|it| !it.selects_all());
            let counter = expression.as_ref().map(|expression| Counter {
                admin: self,
                addr,
                topic,
                filter: MessageFilter::of(expression),
                requests,
                deadline,
            });
            for one in moves {
                let range = one.from.min(one.to)..one.from.max(one.to);
                let (count, is_exact) = match &counter {
                    Some(counter) => counter.count(one.queue.id, range).await?,
                    None => (range.end - range.start, true),
                };
                counts.estimated |= !is_exact;
                let total = if one.from < one.to {
                    &mut counts.skipped
                } else {
                    &mut counts.repeated
                };
                *total = total.saturating_add(count);
            }
            counts.filter = counts.filter.take().or(expression.map(|it| it.text));
        }
        Ok(counts)
    }
}

impl MessageFilter {
    pub(crate) fn of(expression: &Expression) -> Self {
        let mut filter = Self::default();
        if expression.sql {
            filter.sql = expression.text.parse().ok();
        } else {
            filter.tags = TagFilter::tags(&expression.text);
        }
        filter
    }
}

impl Counter<'_> {
    /// How many messages of a range match, and whether all were examined.
    async fn count(&self, queue: u32, range: Range<i64>) -> Result<(i64, bool), AskError> {
        let (mut next, mut examined, mut matched) = (range.start, 0, 0);
        for left in (0..self.requests).rev() {
            let (matches, size) = match &self.filter.tags {
                TagFilter::Tags(tags) => {
                    let codes = self.tag_codes(queue, next..range.end).await?;
                    let wanted: Vec<_> = tags.iter().map(|tag| i64::from(java_hash(tag))).collect();
                    (
                        codes.iter().map(|code| wanted.contains(code)).collect(),
                        ENTRIES_AT_ONCE,
                    )
                }
                TagFilter::All | TagFilter::Sql(_) => (
                    self.matches(queue, next..range.end).await?,
                    MESSAGES_AT_ONCE,
                ),
            };
            examined += matches.len() as i64;
            matched += matches.iter().filter(|it| **it).count() as i64;
            next += matches.len() as i64;
            if matches.is_empty() || next >= range.end || Instant::now() >= self.deadline {
                break;
            }
            next += stride(range.end - next, left, size);
        }
        let length = range.end - range.start;
        Ok((scale(matched, examined, length), examined == length))
    }

    async fn tag_codes(&self, queue: u32, range: Range<i64>) -> Result<Vec<i64>, AskError> {
        let header = QueryConsumeQueue {
            topic: self.topic.as_str().into(),
            queue_id: queue as i32,
            index: range.start,
            count: (range.end - range.start).min(ENTRIES_AT_ONCE) as i32,
            consumer_group: None,
        };
        let request = request(request_code::QUERY_CONSUME_QUEUE, &header);
        let response = self
            .admin
            .fetch(self.addr, request, QueryConsumeQueueResponse::from_json);
        let entries = response.await?.queue_data.unwrap_or_default();
        Ok(entries.iter().map(|entry| entry.tags_code).collect())
    }

    async fn matches(&self, queue: u32, range: Range<i64>) -> Result<Vec<bool>, AskError> {
        let (admin, code) = (self.admin, request_code::PULL_MESSAGE);
        let start = QueueOffset::new(range.start as u64);
        let count = (range.end - range.start).min(MESSAGES_AT_ONCE) as i32;
        let header = pull_header(TOOLS_GROUP, self.topic, queue, start, count);
        let response = admin
            .pull(self.addr, &header, admin.options.timeout)
            .await?;
        let messages = match response.code {
            response_code::SUCCESS => admin.pulled(self.addr, self.topic, &response.body)?,
            response_code::PULL_NOT_FOUND
            | response_code::PULL_RETRY_IMMEDIATELY
            | response_code::PULL_OFFSET_MOVED => Vec::new(),
            _ => return Err(refused(self.addr, code, response)),
        };
        let in_range = messages
            .iter()
            .filter(|it| range.contains(&wire(it.queue_offset)));
        Ok(in_range
            .map(|message| self.filter.matches(message))
            .collect())
    }
}

/// How many messages to leave out, so that `requests` of `size` messages spread over the `rest`.
fn stride(rest: i64, requests: i64, size: i64) -> i64 {
    (rest - requests * size).max(0) / requests.max(1)
}

/// With nothing examined, every message may match.
fn scale(matched: i64, examined: i64, length: i64) -> i64 {
    let scaled = (i128::from(matched) * i128::from(length)).checked_div(examined.into());
    scaled.map_or(length, |count| count as i64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_range_is_read_whole_and_a_long_one_is_sampled_to_its_end() {
        assert_eq!(stride(3000, 3, 1024), 0);
        let mut next = 1024;
        for left in (1..4).rev() {
            next += stride(1_000_000 - next, left, 1024) + 1024;
        }
        assert_eq!(next, 1_000_000);
        assert_eq!(
            [scale(3, 10, 10), scale(3, 10, 1000), scale(0, 0, 7)],
            [3, 300, 7]
        );
    }
}
