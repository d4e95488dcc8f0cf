//! Lite topics between gRPC and remoting: changes of subscriptions, and the handles of popped messages.
//!
//! **Invariant:** a change that passes here has legal names and is within its group's quota. The handle of a lite
//! message names its lite topic, because not every client repeats that in its acks.

use rmq_protocol::body::{LiteAction, LiteSubscription, OffsetOption, OffsetOptionType};
use rmq_protocol::header::PopLiteMessageResponse;
use rmq_protocol::message::Record;
use rmq_protocol::message::properties::{self, names};
use rmq_protocol::pop::ReceiptHandle;
use rmq_types::pop::PopTopic;
use rmq_types::{Moment, light};

use crate::proto::v2::offset_option::OffsetType;
use crate::proto::v2::{Code, LiteSubscriptionAction, SyncLiteSubscriptionRequest};
use crate::rules::refusal::Refusal;
use crate::rules::{handle, validate};

/// What a lite group's attributes mean to the proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiteTerms {
    pub(crate) parent: String,
    /// The most lite topics of one client.
    pub(crate) quota: i32,
    /// Clients receive from all lite topics, and their sets stay empty.
    pub(crate) wildcard: bool,
}

impl LiteTerms {
    /// Refuses a set that no broker would take.
    pub(crate) fn check_quota(&self, change: &LiteSubscription) -> Result<(), Refusal> {
        let adds = matches!(
            change.action,
            LiteAction::PartialAdd | LiteAction::CompleteAdd
        );
        if adds && change.lite_topic_set.len() > self.quota.unsigned_abs() as usize {
            let text = format!(
                "a client of group {} may subscribe to at most {} lite topics: unsubscribe from some, or raise \
                 the group's lite.sub.client.quota",
                change.group, self.quota
            );
            return Err(Refusal::new(Code::LiteSubscriptionQuotaExceeded, text));
        }
        Ok(())
    }
}

/// A client's request as brokers take it.
pub(crate) fn change(
    client: String,
    request: SyncLiteSubscriptionRequest,
    name_bytes_max: usize,
) -> Result<LiteSubscription, Refusal> {
    let topic = validate::topic(request.topic.as_ref())?;
    let group = validate::group(request.group.as_ref())?;
    let action = match LiteSubscriptionAction::try_from(request.action) {
        Ok(LiteSubscriptionAction::PartialAdd) => LiteAction::PartialAdd,
        Ok(LiteSubscriptionAction::PartialRemove) => LiteAction::PartialRemove,
        Ok(LiteSubscriptionAction::CompleteAdd) => LiteAction::CompleteAdd,
        Ok(LiteSubscriptionAction::CompleteRemove) => LiteAction::CompleteRemove,
        Err(_) => {
            let text = format!("the subscription action {} is not known", request.action);
            return Err(Refusal::new(Code::BadRequest, text));
        }
    };
    for name in &request.lite_topic_set {
        validate::lite_topic(name, name_bytes_max)?;
    }
    let option = request.offset_option.and_then(|it| it.offset_type);
    let option = option.filter(|_| action == LiteAction::PartialAdd);
    Ok(LiteSubscription {
        action,
        client_id: client,
        group,
        offset_option: option.map(offset_option),
        version: request.version.unwrap_or(0),
        lite_topic_set: request.lite_topic_set.into_iter().collect(),
        topic,
    })
}

fn offset_option(option: OffsetType) -> OffsetOption {
    let (kind, value) = match option {
        // Both protocols number their policies alike.
        OffsetType::Policy(policy) => (OffsetOptionType::Policy, policy.into()),
        OffsetType::Offset(offset) => (OffsetOptionType::Offset, offset),
        OffsetType::TailN(count) => (OffsetOptionType::TailN, count),
        OffsetType::Timestamp(millis) => (OffsetOptionType::Timestamp, millis),
    };
    OffsetOption { kind, value }
}

/// Gives a record of a lite pop its offset in the lite topic, and returns its handle.
pub(crate) fn locate(
    record: &mut Record<'_>,
    answer: &PopLiteMessageResponse<'_>,
    broker: &str,
) -> Result<String, Refusal> {
    let text = record.properties;
    let list = |name| {
        let value = properties::get_str(text, name).unwrap_or_default();
        value.split(light::SEPARATOR)
    };
    let named = properties::get_str(text, names::LITE_TOPIC);
    let (lite_topic, offset) = list(names::INNER_MULTI_DISPATCH)
        .zip(list(names::INNER_MULTI_QUEUE_OFFSET))
        .find_map(|(queue, offset)| {
            let (parent, name) = light::split(queue)?;
            let is_own = parent == record.topic && named.is_none_or(|named| named == name);
            Some((name, offset.parse::<i64>().ok()?)).filter(|_| is_own)
        })
        .ok_or_else(|| Refusal::internal("the broker returned a message of no lite topic"))?;
    record.queue_offset = offset;
    let receipt = ReceiptHandle {
        start_offset: 0,
        pop_time: answer.pop_time,
        invisible_time: answer.invisible_time,
        revive_queue_id: answer.revive_qid,
        topic: PopTopic::of(record.topic),
        broker_name: broker.into(),
        queue_id: 0,
        queue_offset: Some(offset),
        commit_log_offset: Some(record.physical_offset),
    };
    Ok(handle::in_lite_topic(receipt.to_string(), Some(lite_topic)))
}

/// How often each message of a lite pop was consumed before. Java may put other fields before a count.
pub(crate) fn counts<'a>(answer: &'a PopLiteMessageResponse<'_>) -> impl Iterator<Item = i32> + 'a {
    let entries = answer
        .order_count_info
        .as_deref()
        .unwrap_or_default()
        .split(';');
    entries.map(|entry| {
        let count = entry.rsplit(' ').next().and_then(|it| it.parse().ok());
        count.unwrap_or(0)
    })
}

/// Counts new subscriptions within the current second.
#[derive(Debug, Default)]
pub(crate) struct Rate {
    second: u64,
    count: usize,
}

impl Rate {
    pub(crate) fn admit(&mut self, now: Moment, max: usize) -> Result<(), Refusal> {
        let second = now.millis() / 1_000;
        if second != self.second {
            *self = Self { second, count: 0 };
        }
        if self.count >= max {
            let text = format!(
                "the proxy takes at most {max} lite subscriptions a second (maxSyncLiteSubscriptionRate); try \
                 again later"
            );
            return Err(Refusal::new(Code::TooManyRequests, text));
        }
        self.count += 1;
        Ok(())
    }
}
