//! The quotas of users, topics and consumer groups.
//!
//! **Invariant:** each kind has only the limits that brokers enforce for it. Every limit holds for one broker group.

use crate::quantity::{self, ByteQuantity, QuantityError};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::borrow::Cow;

/// Limits of a user on each broker group, its master and replicas together.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UserQuota {
    /// Messages that the user may send per second.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub send_messages_per_second: Option<i32>,
    /// Bytes that the user may send per second, such as `10Mi`.
    pub send_bytes_per_second: Option<ByteRate>,
    /// Messages that the user may read per second.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub read_messages_per_second: Option<i32>,
    /// Bytes that the user may read per second, such as `10Mi`.
    pub read_bytes_per_second: Option<ByteRate>,
    /// Connections on which the user may send or read.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub connections: Option<i32>,
    /// Topics that the user may have created.
    #[schemars(range(min = 0, max = 1_000_000_000))]
    pub topics: Option<i32>,
    /// Consumer groups that the user may have created.
    #[schemars(range(min = 0, max = 1_000_000_000))]
    pub consumer_groups: Option<i32>,
}

/// Limits of a topic on each broker group, its master and replicas together.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TopicQuota {
    /// Messages that all producers may send per second.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub send_messages_per_second: Option<i32>,
    /// Bytes that all producers may send per second, such as `10Mi`.
    pub send_bytes_per_second: Option<ByteRate>,
    /// Messages that all consumers may read per second.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub read_messages_per_second: Option<i32>,
    /// Bytes that all consumers may read per second, such as `10Mi`.
    pub read_bytes_per_second: Option<ByteRate>,
}

/// Limits of a consumer group on each broker group, its master and replicas together.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConsumerGroupQuota {
    /// Messages that the group's consumers may read per second.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub read_messages_per_second: Option<i32>,
    /// Bytes that the group's consumers may read per second, such as `10Mi`.
    pub read_bytes_per_second: Option<ByteRate>,
}

/// How far the default quota of users is applied.
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DefaultUserQuotaStatus {
    /// Number of up-to-date broker groups out of all, such as `2/2`.
    pub summary: String,
    /// Why the other groups are not up to date.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Bytes per second, as a plain number or as a size such as `10Mi`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "Value")]
pub struct ByteRate(ByteQuantity);

impl ByteRate {
    /// The value.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.0.bytes()
    }
}

impl TryFrom<Value> for ByteRate {
    type Error = QuantityError;
    fn try_from(value: Value) -> Result<Self, QuantityError> {
        match value {
            Value::String(text) => ByteQuantity::parse(&text).map(Self),
            other => ByteQuantity::parse(&other.to_string()).map(Self),
        }
    }
}

impl JsonSchema for ByteRate {
    fn schema_name() -> Cow<'static, str> {
        "ByteRate".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "x-kubernetes-int-or-string": true,
            "pattern": quantity::PATTERN,
            "maxLength": 24,
            "minimum": 1,
        })
    }

    fn inline_schema() -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::read_manifest;

    #[test]
    fn a_rate_of_bytes_is_a_number_or_a_size_and_a_consumer_group_has_no_send_limit() {
        let rate = |quota: &str| {
            let text = format!(
                "apiVersion: rocketmq.rs/v1alpha1\nkind: RocketMQCluster\nmetadata: {{name: a}}\n\
                 spec: {{version: 0.1.0}}\n---\napiVersion: rocketmq.rs/v1alpha1\nkind: ConsumerGroup\n\
                 metadata: {{name: g}}\nspec: {{cluster: a, quota: {{{quota}}}}}\n"
            );
            let group = read_manifest(text.as_bytes()).ok()?.consumer_groups.pop()?;
            Some(group.spec.quota?.read_bytes_per_second?.bytes())
        };
        assert_eq!(rate("readBytesPerSecond: 4096"), Some(4096));
        assert_eq!(rate("readBytesPerSecond: 1.5Mi"), Some(3 << 19));
        assert_eq!(rate("readBytesPerSecond: -1"), None);
        assert_eq!(rate("readBytesPerSecond: 1, sendBytesPerSecond: 1"), None);
    }
}
