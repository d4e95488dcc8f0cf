//! Lite topics: changes of a client's subscriptions, and what brokers report to the admin tools.
//!
//! Lite topics are named without their parent here, except where a field says otherwise.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{OffsetWrapper, TopicOffset, json_body};
use crate::json::de::java_enum;

java_enum! {
    /// What a [`LiteSubscription`] does to a client's set of lite topics.
    pub enum LiteAction {
        /// Adds to the set.
        #[default]
        PartialAdd = "PARTIAL_ADD",
        /// Removes from the set.
        PartialRemove = "PARTIAL_REMOVE",
        /// Replaces the set.
        CompleteAdd = "COMPLETE_ADD",
        /// Forgets the client.
        CompleteRemove = "COMPLETE_REMOVE",
    }
}

java_enum! {
    /// What the value of an [`OffsetOption`] means.
    pub enum OffsetOptionType {
        /// One of the `POLICY_` constants.
        #[default]
        Policy = "POLICY",
        /// An offset in the lite topic.
        Offset = "OFFSET",
        /// This many messages before the end.
        TailN = "TAIL_N",
        /// A store time, in milliseconds.
        Timestamp = "TIMESTAMP",
    }
}

/// Where a new subscription begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OffsetOption {
    /// What `value` means.
    #[serde(rename = "type")]
    pub kind: OffsetOptionType,
    /// A policy, an offset, a count or a time.
    pub value: i64,
}

impl OffsetOption {
    /// At the group's committed offset.
    pub const POLICY_LAST: i64 = 0;
    /// At the first message.
    pub const POLICY_MIN: i64 = 1;
    /// At the end.
    pub const POLICY_MAX: i64 = 2;
}

/// `LiteSubscriptionDTO`: one change of one client's subscriptions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LiteSubscription {
    /// The change.
    pub action: LiteAction,
    /// The client.
    pub client_id: String,
    /// Its group.
    pub group: String,
    /// The lite topics.
    pub lite_topic_set: BTreeSet<String>,
    /// Where to begin; only for [`LiteAction::PartialAdd`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset_option: Option<OffsetOption>,
    /// The parent topic.
    pub topic: String,
    /// The client's count of its changes, which brokers ignore.
    pub version: i64,
}

/// `LiteSubscriptionCtlRequestBody`, body of code 200071.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LiteSubscriptionCtl {
    /// The changes.
    pub subscription_set: Vec<LiteSubscription>,
}

/// `GetBrokerLiteInfoResponseBody`, response to code 200074.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BrokerLiteInfo {
    /// Queues of any kind in the store.
    pub cq_table_size: i32,
    /// Light queues, lite topics included.
    pub current_lmq_num: i32,
    /// Clients with lite topics that are ready for them.
    pub event_map_size: i32,
    /// The groups that are bound to each parent topic.
    pub group_meta: BTreeMap<String, BTreeSet<String>>,
    /// Subscriptions of all clients.
    pub lite_subscription_count: i32,
    /// The limit on light queues.
    pub max_lmq_num: i32,
    /// Committed offsets.
    pub offset_table_size: i32,
    /// Batches in flight.
    pub order_info_count: i32,
    /// The kind of store.
    pub store_type: String,
    /// The expiration of each parent topic, in minutes; −1 means never.
    pub topic_meta: BTreeMap<String, i32>,
}

/// `GetParentTopicInfoResponseBody`, response to code 200075.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ParentTopicInfo {
    /// The groups that are bound to it.
    pub groups: BTreeSet<String>,
    /// Its lite topics on this broker.
    pub lite_topic_count: i32,
    /// All light queues on this broker.
    pub lmq_num: i32,
    /// The parent topic.
    pub topic: String,
    /// The expiration, in minutes; −1 means never.
    pub ttl: i32,
}

/// `ClientGroup`: a subscriber.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClientGroup {
    /// The client.
    pub client_id: String,
    /// Its group.
    pub group: String,
}

/// `GetLiteTopicInfoResponseBody`, response to code 200076.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LiteTopicInfo {
    /// The lite topic.
    pub lite_topic: String,
    /// Its parent.
    pub parent_topic: String,
    /// Whether new messages go to this broker.
    pub sharding_to_broker: bool,
    /// Its subscribers.
    pub subscriber: Vec<ClientGroup>,
    /// Its bounds.
    pub topic_offset: TopicOffset,
}

/// `GetLiteClientInfoResponseBody`, response to code 200077.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LiteClientInfo {
    /// The client.
    pub client_id: String,
    /// Its group.
    pub group: String,
    /// When it last popped, in milliseconds.
    pub last_access_time: i64,
    /// When it last received a message, in milliseconds.
    pub last_consume_time: i64,
    /// How many lite topics it subscribes to; −1 if the broker does not know the client.
    pub lite_topic_count: i32,
    /// At most `maxCount` of them, by the names of their light queues.
    pub lite_topic_set: BTreeSet<String>,
    /// The parent topic.
    pub parent_topic: String,
}

/// `LiteLagInfo`: a group's lag in one lite topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LiteLag {
    /// Store time of the oldest message that is not consumed, in milliseconds; −1 if unknown.
    pub earliest_unconsumed_timestamp: i64,
    /// Messages that are not consumed.
    pub lag_count: i64,
    /// The lite topic.
    pub lite_topic: String,
}

/// `GetLiteGroupInfoResponseBody`, response to code 200078.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LiteGroupInfo {
    /// Store time of the oldest message that is not consumed, in milliseconds; −1 if there is none.
    pub earliest_unconsumed_timestamp: i64,
    /// The group.
    pub group: String,
    /// The lite topics with the most messages that are not consumed.
    pub lag_count_top_k: Vec<LiteLag>,
    /// The lite topics with the oldest messages that are not consumed.
    pub lag_timestamp_top_k: Vec<LiteLag>,
    /// The lite topic, if the request named one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lite_topic: Option<String>,
    /// The group's progress in that lite topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lite_topic_offset_wrapper: Option<OffsetWrapper>,
    /// The parent topic.
    pub parent_topic: String,
    /// Messages that are not consumed.
    pub total_lag_count: i64,
}

json_body!(
    LiteSubscriptionCtl: BATCH_ENTRIES_MAX,
    BrokerLiteInfo,
    ParentTopicInfo,
    LiteTopicInfo,
    LiteClientInfo,
    LiteGroupInfo,
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_is_read_and_written_in_javas_form() {
        let java = br#"{"subscriptionSet":[{"action":"PARTIAL_ADD","clientId":"c","group":"G","liteTopicSet":["a"],"offsetOption":{"type":"TAIL_N","value":3},"topic":"T","version":0}]}"#;
        let body = LiteSubscriptionCtl::from_json(java).unwrap();
        let option = body.subscription_set[0].offset_option.unwrap();
        assert_eq!((option.kind, option.value), (OffsetOptionType::TailN, 3));
        assert_eq!(body.to_json(), java);
    }

    #[test]
    fn the_lists_of_a_group_have_javas_names() {
        let java = br#"{"lagCountTopK":[{"lagCount":2,"liteTopic":"a"}],"lagTimestampTopK":[{}],"liteTopic":null}"#;
        let info = LiteGroupInfo::from_json(java).unwrap();
        assert_eq!(info.lag_count_top_k[0].lag_count, 2);
        assert_eq!((info.lag_timestamp_top_k.len(), info.lite_topic), (1, None));
    }
}
