//! Offsets: the bounds of a queue, a group's committed offset, and moving it.
//!
//! **Invariant:** an offset that goes out is not negative; one that comes in negative means "none".

use itertools::Itertools as _;
use rmq_protocol::{
    body::ResetOffsetBody,
    header::{
        GetMaxOffset, OffsetResponse, QueryConsumerOffset, QueueHeader, ResetOffset, SearchOffset,
        UpdateConsumerOffset,
    },
    remoting::{Command, request_code, response_code},
};
use rmq_types::{GroupName, QueueOffset, Timestamp, TopicName};

use crate::{
    AdminClient, Answers, AskError, OffsetError, Queue, Stepwise,
    answers::{Steps, ask_all},
    client::{body, fields, refused, request},
};

/// Where a group is to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetTo {
    /// At the oldest message.
    First,
    /// After the newest message.
    Last,
    /// At the first message stored at this time or later.
    Timestamp(Timestamp),
    /// At this offset; of one queue only.
    Offset(QueueOffset),
    /// So many messages before the end of each queue.
    BeforeEnd(u64),
}

impl ResetTo {
    /// The offset that lies `count` messages before `end`, but not before `first`.
    pub(crate) fn before_end(count: u64, first: i64, end: i64) -> i64 {
        end.saturating_sub_unsigned(count).max(first)
    }
}

/// The new offsets on one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResetOutcome(
    /// By queue, in order.
    pub Vec<(Queue, i64)>,
);

impl AdminClient {
    /// The offset the next message of a queue gets (code 30).
    pub async fn max_offset(
        &self,
        addr: &str,
        topic: &TopicName,
        queue: u32,
    ) -> Result<QueueOffset, AskError> {
        let header = GetMaxOffset {
            topic: topic.as_str().into(),
            queue_id: queue as i32,
            committed: true,
        };
        self.ask_offset(addr, request(request_code::GET_MAX_OFFSET, &header))
            .await
    }

    /// The first offset of a queue (code 31).
    pub async fn min_offset(
        &self,
        addr: &str,
        topic: &TopicName,
        queue: u32,
    ) -> Result<QueueOffset, AskError> {
        let header = QueueHeader {
            topic: topic.as_str().into(),
            queue_id: queue as i32,
        };
        self.ask_offset(addr, request(request_code::GET_MIN_OFFSET, &header))
            .await
    }

    /// The first offset stored at `time` or later (code 29).
    pub async fn offset_at(
        &self,
        addr: &str,
        topic: &TopicName,
        queue: u32,
        time: Timestamp,
    ) -> Result<QueueOffset, AskError> {
        let header = SearchOffset {
            topic: topic.as_str().into(),
            queue_id: queue as i32,
            timestamp: time.millis(),
            boundary_type: None,
            lite_topic: None,
        };
        self.ask_offset(
            addr,
            request(request_code::SEARCH_OFFSET_BY_TIMESTAMP, &header),
        )
        .await
    }

    pub(crate) async fn ask_offset(
        &self,
        addr: &str,
        cmd: Command,
    ) -> Result<QueueOffset, AskError> {
        let code = cmd.code;
        let answer = self.ask(addr, cmd).await?;
        let found: OffsetResponse = fields(addr, code, &answer.ext)?;
        Ok(offset(found.offset).unwrap_or_default())
    }

    /// What a group has committed on a queue (code 14); `None` if nothing.
    pub async fn committed(
        &self,
        addr: &str,
        group: &GroupName,
        topic: &TopicName,
        queue: u32,
    ) -> Result<Option<QueueOffset>, AskError> {
        let code = request_code::QUERY_CONSUMER_OFFSET;
        let header = QueryConsumerOffset {
            consumer_group: group.as_str().into(),
            topic: topic.as_str().into(),
            queue_id: queue as i32,
            set_zero_if_not_found: Some(false),
        };
        let answer = self.exchange(addr, request(code, &header)).await?;
        match answer.code {
            response_code::SUCCESS => {
                let found: OffsetResponse = fields(addr, code, &answer.ext)?;
                Ok(offset(found.offset))
            }
            response_code::QUERY_NOT_FOUND => Ok(None),
            _ => Err(refused(addr, code, answer)),
        }
    }

    /// Commits a group's offset on a queue (code 15) and waits until the broker has it.
    pub async fn commit(
        &self,
        addr: &str,
        group: &GroupName,
        topic: &TopicName,
        queue: u32,
        offset: QueueOffset,
    ) -> Result<(), AskError> {
        let header = UpdateConsumerOffset {
            consumer_group: group.as_str().into(),
            topic: topic.as_str().into(),
            queue_id: queue as i32,
            commit_offset: wire(offset),
        };
        self.tell(addr, request(request_code::UPDATE_CONSUMER_OFFSET, &header))
            .await
    }

    /// Moves a group to another place of a topic, on one queue or on all (code 222). Brokers apply
    /// it when the group's members pull next.
    pub async fn reset_offsets(
        &self,
        group: &GroupName,
        topic: &TopicName,
        queue: Option<&Queue>,
        to: ResetTo,
    ) -> Result<Answers<ResetOutcome>, OffsetError> {
        Ok(self.reset_stepwise(group, topic, queue, to).await?.answers)
    }

    /// As [`Self::reset_offsets`], with the queues that a broker had moved before it failed. Only
    /// [`ResetTo::BeforeEnd`] takes several requests.
    pub async fn reset_stepwise(
        &self,
        group: &GroupName,
        topic: &TopicName,
        queue: Option<&Queue>,
        to: ResetTo,
    ) -> Result<Stepwise<ResetOutcome>, OffsetError> {
        if matches!(to, ResetTo::Offset(_)) && queue.is_none() {
            return Err(OffsetError::QueueNeeded);
        }
        let mut masters = self.route(topic).await?.masters();
        if let Some(queue) = queue {
            let have = masters
                .iter()
                .map(|master| master.label().to_owned())
                .collect();
            masters.retain(|master| master.broker.as_deref() == Some(&queue.broker));
            if masters.is_empty() {
                let broker = queue.broker.clone();
                return Err(OffsetError::NotThere {
                    topic: topic.clone(),
                    broker,
                    have,
                });
            }
        }
        let id = queue.map(|queue| queue.id);
        let work =
            |addr: String| async move { Ok(self.reset_at(&addr, group, topic, id, to).await) };
        Ok(Stepwise::of(ask_all(masters, work).await))
    }

    /// As [`Self::reset_offsets`], on the broker at `addr` alone and on all queues that it has.
    pub async fn reset_offsets_at(
        &self,
        addr: &str,
        group: &GroupName,
        topic: &TopicName,
        to: ResetTo,
    ) -> Result<ResetOutcome, AskError> {
        let Steps { made, outcome } = self.reset_at(addr, group, topic, None, to).await;
        outcome.map(|()| made)
    }

    /// Resets one queue of a broker, or all. In the request, time −1 means the end and 0 the beginning.
    pub(crate) async fn reset_at(
        &self,
        addr: &str,
        group: &GroupName,
        topic: &TopicName,
        queue: Option<u32>,
        to: ResetTo,
    ) -> Steps<ResetOutcome> {
        let mut made = ResetOutcome::default();
        let mut header = ResetOffset {
            group: group.as_str().into(),
            topic: topic.as_str().into(),
            queue_id: queue.map_or(-1, |queue| queue as i32),
            offset: None,
            timestamp: 0,
            is_force: true,
        };
        match to {
            ResetTo::First => {}
            ResetTo::Last => header.timestamp = -1,
            ResetTo::Timestamp(time) => header.timestamp = time.millis().max(0),
            ResetTo::Offset(offset) => header.offset = Some(wire(offset)),
            ResetTo::BeforeEnd(count) => {
                let outcome = self
                    .reset_before_end(addr, topic, header, count, &mut made)
                    .await;
                return Steps { made, outcome };
            }
        }
        let outcome = self.send_reset(addr, &header).await.map(|all| made = all);
        Steps { made, outcome }
    }

    /// Brokers know no such position, so each queue is reset to an offset of its own.
    async fn reset_before_end(
        &self,
        addr: &str,
        topic: &TopicName,
        mut header: ResetOffset<'_>,
        count: u64,
        made: &mut ResetOutcome,
    ) -> Result<(), AskError> {
        let queues = match u32::try_from(header.queue_id) {
            Ok(id) => id..=id,
            Err(_) => match self.topic_config(addr, topic).await? {
                Some(config) if config.read_queue_nums > 0 => 0..=config.read_queue_nums as u32 - 1,
                _ => return Ok(()),
            },
        };
        for id in queues {
            let first = wire(self.min_offset(addr, topic, id).await?);
            let end = wire(self.max_offset(addr, topic, id).await?);
            header.queue_id = id as i32;
            header.offset = Some(ResetTo::before_end(count, first, end));
            made.0.extend(self.send_reset(addr, &header).await?.0);
        }
        Ok(())
    }

    async fn send_reset(
        &self,
        addr: &str,
        header: &ResetOffset<'_>,
    ) -> Result<ResetOutcome, AskError> {
        let code = request_code::INVOKE_BROKER_TO_RESET_OFFSET;
        let answer = self.ask(addr, request(code, header)).await?;
        if answer.body.is_empty() {
            return Ok(ResetOutcome::default());
        }
        let set = body(addr, code, &answer, ResetOffsetBody::from_json)?;

        let offsets = set.offset_table.into_iter();
        let offsets = offsets.map(|(key, offset)| (Queue::from(key), offset));
        Ok(ResetOutcome(offsets.sorted().collect()))
    }
}

/// An offset from the wire.
pub(crate) fn offset(raw: i64) -> Option<QueueOffset> {
    u64::try_from(raw).ok().map(QueueOffset::new)
}

/// An offset for the wire.
pub(crate) fn wire(offset: QueueOffset) -> i64 {
    i64::try_from(offset.get()).unwrap_or(i64::MAX)
}
