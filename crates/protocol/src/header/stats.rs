//! Statistics and what they answer with.

use std::borrow::Cow;

use super::field::headers;

/// Any user to broker: which topics and groups that user may see. Java brokers do not support it.
pub const GET_VISIBLE_NAMES: i32 = 10_961;
/// Any user to broker: figures and facts of the topics and groups that the user may see. Java brokers do not support it.
pub const GET_SUMMARY: i32 = 10_975;

headers! {
    /// `GET_SUMMARY`. The flags choose the parts of the response. `ages` adds those of the groups' oldest messages,
    /// which takes a read for each queue that lags. `topic` leaves only that topic and its groups, and `key` only the
    /// topics that have a message with that key.
    pub struct GetSummary<'a> {
        topics: bool = "topics",
        groups: bool = "groups",
        facts: bool = "facts",
        ages: Option<bool> = "ages",
        topic: Option<Cow<'a, str>> = "topic",
        key: Option<Cow<'a, str>> = "key",
    }

    /// `GET_CONSUME_STATS` (208).
    pub struct GetConsumeStats<'a> {
        consumer_group: Cow<'a, str> = "consumerGroup",
        topic: Option<Cow<'a, str>> = "topic",
        topic_list: Option<Cow<'a, str>> = "topicList",
    }

    /// `GET_BROKER_CONSUME_STATS` (317).
    pub struct GetBrokerConsumeStats {
        is_order: bool = "isOrder",
    }

    /// `VIEW_BROKER_STATS_DATA` (315).
    pub struct ViewBrokerStats<'a> {
        stats_name: Cow<'a, str> = "statsName",
        stats_key: Cow<'a, str> = "statsKey",
    }

    /// `QUERY_CONSUME_TIME_SPAN` (303).
    pub struct QueryConsumeTimeSpan<'a> {
        topic: Cow<'a, str> = "topic",
        group: Cow<'a, str> = "group",
    }

    /// `QUERY_SUBSCRIPTION_BY_CONSUMER` (345).
    pub struct QuerySubscription<'a> {
        group: Cow<'a, str> = "group",
        topic: Option<Cow<'a, str>> = "topic",
    }
}
