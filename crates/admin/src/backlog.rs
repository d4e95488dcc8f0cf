//! One group's backlog, queue by queue: its size and age, who holds it, and what a reset would do.
//!
//! **Invariant:** expired messages are not counted, and nothing here moves an offset.

use rmq_protocol::{
    body::{ConsumeTimeSpan, ConsumerRunningInfo, MessageQueue, OffsetWrapper},
    header::{GetConsumerRunningInfo, QueryConsumeTimeSpan},
    remoting::{request_code, response_code},
};
use rmq_types::{GroupName, TopicName, system};

use crate::{
    AdminClient, Answers, AskError, LetterCounts, Members, NameServerError, Queue, QueueProgress,
    ResetTo, Scope, TargetError, answers::ask_all, client::request, offset::wire,
};

/// A group on one broker.
#[derive(Debug)]
pub struct GroupBacklog {
    /// Its queues, those of retry topics included.
    pub queues: Vec<QueueBacklog>,
    /// Its dead letters.
    pub dead: Result<LetterCounts, AskError>,
    /// Messages delivered per second.
    pub rate: f64,
    /// Its clients.
    pub members: Members,
}

/// What a group has yet to consume of one queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueBacklog {
    /// The topic.
    pub topic: String,
    /// The queue.
    pub queue: Queue,
    /// The offset that the queue's next message gets.
    pub end: i64,
    /// Messages that no client has received.
    pub ready: i64,
    /// Messages that were received and not acknowledged.
    pub in_flight: i64,
    /// The age of the oldest of all these, if the broker reports it.
    pub oldest_millis: Option<i64>,
}

/// How a reset would move a group in one queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetMove {
    /// The queue.
    pub queue: Queue,
    /// The offset that the group consumes next.
    pub from: i64,
    /// That offset after the reset.
    pub to: i64,
}

impl AdminClient {
    /// A group's backlog on each master (codes 208, 203, 202 and 303).
    pub async fn backlog(
        &self,
        group: &GroupName,
        scope: &Scope,
    ) -> Result<Answers<GroupBacklog>, TargetError> {
        let work = |addr: String| async move { self.backlog_at(&addr, group).await };
        self.ask_scope(scope, work).await
    }

    async fn backlog_at(&self, addr: &str, group: &GroupName) -> Result<GroupBacklog, AskError> {
        let mut progress = self.progress_at(addr, group, None).await?;
        progress.queues.sort_by(|a, b| a.topic.cmp(&b.topic));
        let topics: Vec<_> = progress
            .queues
            .chunk_by(|a, b| a.topic == b.topic)
            .collect();
        let mut queues = Vec::new();
        for topic in topics {
            queues.extend(self.topic_backlog(addr, group, topic).await?);
        }
        Ok(GroupBacklog {
            queues,
            dead: self.dead_letters_at(addr, group).await,
            rate: progress.tps,
            members: progress.members,
        })
    }

    async fn topic_backlog(
        &self,
        addr: &str,
        group: &GroupName,
        queues: &[QueueProgress],
    ) -> Result<Vec<QueueBacklog>, AskError> {
        let (mut bounds, mut spans) = (Vec::new(), ConsumeTimeSpan::default());
        if let Some(lagging) = queues.iter().find(|queue| queue.lag() > 0)
            && let Ok(topic) = TopicName::parse(&lagging.topic)
        {
            let header = QueryConsumeTimeSpan {
                topic: topic.as_str().into(),
                group: group.as_str().into(),
            };
            let request = request(request_code::QUERY_CONSUME_TIME_SPAN, &header);
            bounds = empty_if_refused(self.topic_status_at(addr, &topic).await)?;
            spans = empty_if_refused(self.fetch(addr, request, ConsumeTimeSpan::from_json).await)?;
        }
        let backlogs = queues.iter().map(|progress| {
            let id = progress.queue.id;
            let first = bounds
                .iter()
                .find(|bounds| bounds.queue.id == id)
                .map_or(0, |bounds| bounds.min);
            let span = spans
                .consume_time_span_set
                .iter()
                .find(|span| span.message_queue.queue_id == id as i32);
            let offsets = OffsetWrapper {
                broker_offset: progress.end,
                consumer_offset: progress.committed,
                pull_offset: progress.pulled,
                last_timestamp: 0,
            };
            let (ready, in_flight) = offsets.ready_and_in_flight(first);
            QueueBacklog {
                topic: progress.topic.clone(),
                queue: progress.queue.clone(),
                end: progress.end,
                ready,
                in_flight,
                oldest_millis: span
                    .map(|span| span.delay_time)
                    .filter(|age| *age > 0 && ready + in_flight > 0),
            }
        });
        Ok(backlogs.collect())
    }

    async fn dead_letters_at(
        &self,
        addr: &str,
        group: &GroupName,
    ) -> Result<LetterCounts, AskError> {
        let Ok(topic) = TopicName::parse(&system::dlq_topic(group.as_str())) else {
            return Ok(LetterCounts::default());
        };
        match self.topic_status_at(addr, &topic).await {
            Err(error) if error.code() == Some(response_code::TOPIC_NOT_EXIST) => {
                Ok(LetterCounts::default())
            }
            queues => self.count_letters_at(addr, group, &queues?).await,
        }
    }

    /// The queues that a client says it holds, asked through the broker at `addr` (code 307).
    /// A client that pops holds none.
    pub async fn queues_held(
        &self,
        addr: &str,
        group: &GroupName,
        client_id: &str,
    ) -> Result<Vec<MessageQueue>, AskError> {
        let header = GetConsumerRunningInfo {
            consumer_group: group.as_str().into(),
            client_id: client_id.into(),
            jstack_enable: false,
        };
        let request = request(request_code::GET_CONSUMER_RUNNING_INFO, &header);
        let info = self
            .fetch(addr, request, ConsumerRunningInfo::from_json)
            .await?;
        Ok(info
            .mq_table
            .into_iter()
            .filter(|(_, state)| !state.droped)
            .map(|(queue, _)| queue)
            .collect())
    }

    /// What [`Self::reset_offsets`] would do to each queue of a topic.
    pub async fn preview_reset(
        &self,
        group: &GroupName,
        topic: &TopicName,
        to: ResetTo,
    ) -> Result<Answers<Vec<OffsetMove>>, NameServerError> {
        let masters = self.route(topic).await?.masters();
        let work =
            |addr: String| async move { self.preview_reset_at(&addr, group, topic, to).await };
        Ok(ask_all(masters, work).await)
    }

    async fn preview_reset_at(
        &self,
        addr: &str,
        group: &GroupName,
        topic: &TopicName,
        to: ResetTo,
    ) -> Result<Vec<OffsetMove>, AskError> {
        let progress = self.progress_at(addr, group, Some(topic)).await?;
        let mut moves = Vec::new();
        for bounds in self.topic_status_at(addr, topic).await? {
            let id = bounds.queue.id;
            let from = match progress
                .queues
                .iter()
                .find(|progress| progress.queue.id == id)
            {
                Some(progress) => progress.committed,
                // Brokers leave out a topic that the connected clients no longer subscribe to.
                None => self
                    .committed(addr, group, topic, id)
                    .await?
                    .map_or(0, wire),
            };
            let to = match to {
                ResetTo::First => bounds.min,
                ResetTo::Last => bounds.max,
                ResetTo::Timestamp(time) => wire(self.offset_at(addr, topic, id, time).await?),
                ResetTo::Offset(offset) => wire(offset),
                ResetTo::BeforeEnd(count) => ResetTo::before_end(count, bounds.min, bounds.max),
            };
            let [from, to] = [from, to].map(|offset| offset.max(bounds.min).min(bounds.max).max(0));
            moves.push(OffsetMove {
                queue: bounds.queue,
                from,
                to,
            });
        }
        Ok(moves)
    }
}

/// A user may be allowed to read about a group, but not about its topics.
fn empty_if_refused<T: Default>(outcome: Result<T, AskError>) -> Result<T, AskError> {
    match outcome {
        Err(AskError::Refused { .. }) => Ok(T::default()),
        outcome => outcome,
    }
}
