//! `Topic`: made and kept as it is written on every broker group of its cluster, or on those it names.
//!
//! **Invariant:** queues are never taken away behind a user's back: a topic that exists is changed
//! only with `managed: Full`, and its messages go only with `deletionPolicy: Delete`.

mod departure;
pub(crate) mod order;
mod placement;

use super::broker_object;
use super::lifecycle::{BrokerResource, Report, Target};
use crate::resources::lite::{self, ExpiryWish};
use crate::resources::outcome::{NotApplied, Outcome, invalid};
use crate::resources::quota::QuotaWish;
use crate::resources::retention::{self, RetentionWish};
use crate::runtime::context::{Context, ReconcileError};
use rmq_operator_api::{
    LeavingGroup, ManagedMode, ManagedSetting, StoredStatus, Topic, TopicOrderStatus, TopicStatus,
};
use rmq_protocol::body::TopicConfig;
use rmq_protocol::order::{ATTRIBUTE as KEEP_ORDER, is_kept};
use rmq_protocol::retention::ATTRIBUTE;
use rmq_types::{ClusterName, TopicName};
use std::sync::LazyLock;

/// Attribute of a topic that says what its messages are.
const MESSAGE_TYPE: &str = "message.type";

impl BrokerResource for Topic {
    const NOUN: &'static str = "topic";
    type Name = TopicName;
    type Details = Details;

    fn deletes(&self) -> bool {
        self.spec.deletion_policy == rmq_operator_api::ObjectDeletionPolicy::Delete
    }

    fn parse_name(name: &str) -> Result<TopicName, String> {
        TopicName::parse(name).map_err(|error| error.to_string())
    }

    async fn apply(&self, name: &TopicName, target: &Target<'_>) -> Result<Looked, NotApplied> {
        let quota = QuotaWish::of_topic(self).map_err(invalid)?;
        let is_due = LazyLock::new(|| target.context.figures.are_due(self));
        let placement = placement::Placement {
            quota: quota.as_ref(),
            retention: RetentionWish::of_topic(self).map_err(invalid)?,
            expiry: ExpiryWish::of(self).map_err(invalid)?,
            topic: self,
            name,
            admin: &target.admin,
            scale_in: &target.cluster.spec.scale_in,
            are_figures_due: &|| *is_due,
        };
        Ok(Box::pin(placement.look(target.context, target.cluster)).await)
    }

    async fn delete(
        &self,
        name: &TopicName,
        cluster: ClusterName,
        target: &Target<'_>,
    ) -> Result<Vec<String>, String> {
        let gone = target.admin.delete_topic(name, Some(&cluster)).await;
        match gone {
            Ok(gone) if gone.is_complete() => Ok(broker_object::names(&gone.brokers)),
            Ok(_) => Err("some brokers did not respond".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    async fn write_status(
        &self,
        context: &Context,
        report: Report<Self::Details>,
    ) -> Result<(), ReconcileError> {
        let old = self.status.clone().unwrap_or_default();
        let manages = self.spec.managed == ManagedMode::Full;
        let set = [
            (ManagedSetting::Quota, manages && self.spec.quota.is_some()),
            (
                ManagedSetting::Retention,
                manages && self.spec.retention.is_some(),
            ),
            (
                ManagedSetting::Lite,
                manages && self.spec.lite_topic_expiry.is_some(),
            ),
        ];
        let details = report.details.unwrap_or_else(|| Details {
            leaving: old.leaving.clone(),
            shrinking: old.shrinking.clone(),
            order: old.order.clone(),
            stored: None,
            lite_topics: None,
        });
        let mut ready = report.ready;
        if let Some(advice) = order::advice(self, &[]) {
            ready.message = format!("{}; {advice}", ready.message);
        }
        let status = TopicStatus {
            managed_settings: report.outcome.managed(&old.managed_settings, &set),
            observed_generation: self.metadata.generation,
            topic: Some(self.topic_name().to_owned()),
            summary: report.outcome.summary(),
            applied: report.outcome.applied,
            leaving: details.leaving,
            shrinking: details.shrinking,
            order: details.order,
            stored: details.stored,
            lite_topics: details.lite_topics,
            conditions: vec![ready],
        };
        let besides_figures = TopicStatus {
            stored: retention::besides_figures(status.stored.as_ref(), old.stored.as_ref()),
            lite_topics: old.lite_topics,
            ..status.clone()
        };
        if besides_figures != old || (status != old && context.figures.are_due(self)) {
            context
                .write_status(self, self.status.as_ref(), &status)
                .await?;
        }
        Ok(())
    }
}

/// What the status shows besides the [`Outcome`].
pub(crate) struct Details {
    leaving: Vec<LeavingGroup>,
    shrinking: Vec<LeavingGroup>,
    order: Option<TopicOrderStatus>,
    stored: Option<StoredStatus>,
    lite_topics: Option<i64>,
}

type Looked = (Outcome, Details);

/// Pure: the topic as it is written, over what a broker has. Only a new topic gets its retention and the expiry
/// of its lite topics here: a change of either is guarded.
pub(crate) fn wanted(topic: &Topic, has: Option<&TopicConfig>) -> TopicConfig {
    let mut wanted = has
        .cloned()
        .unwrap_or_else(|| TopicConfig::named(topic.topic_name()));
    wanted.read_queue_nums = topic.spec.read_queues;
    if is_kept(&wanted.attributes) {
        // The brokers set the write queues from the list.
        wanted.read_queue_nums = wanted.read_queue_nums.max(wanted.write_queue_nums);
    } else {
        wanted.write_queue_nums = topic.spec.write_queues;
    }
    if topic.spec.keep_order == Some(true) {
        wanted
            .attributes
            .insert(KEEP_ORDER.to_owned(), "true".to_owned());
    }
    wanted.perm = topic.spec.permission.bits();
    let kind = topic.spec.kind.attribute();
    // Java writes nothing for plain messages; both mean the same.
    if has.is_none() || wanted.attributes.contains_key(MESSAGE_TYPE) || kind != "NORMAL" {
        wanted
            .attributes
            .insert(MESSAGE_TYPE.to_owned(), kind.to_owned());
    }
    let retention = topic.spec.retention.as_ref().filter(|_| has.is_none());
    if let Some(Ok(retention)) = retention.map(retention::parse) {
        let text = retention.to_string();
        wanted.attributes.insert(ATTRIBUTE.to_owned(), text);
    }
    if let (None, Ok(Some(expiry))) = (has, lite::lite_topic_expiry(topic)) {
        wanted.attributes.extend([expiry.attribute()]);
    }
    wanted
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::TopicSpec;
    use serde_json::json;

    fn topic(spec: serde_json::Value) -> Topic {
        let spec: TopicSpec = serde_json::from_value(spec).unwrap();
        Topic::new("orders", spec)
    }

    #[test]
    fn what_the_object_does_not_say_keeps_its_value() {
        let topic = topic(json!({"cluster": "c", "writeQueues": 4, "readQueues": 8}));
        let mut has = TopicConfig::named("orders");
        has.topic_sys_flag = 3;
        has.attributes.insert("x".to_owned(), "y".to_owned());
        let wanted = wanted(&topic, Some(&has));
        assert_eq!((wanted.write_queue_nums, wanted.read_queue_nums), (4, 8));
        assert_eq!(wanted.topic_sys_flag, 3);
        assert_eq!(wanted.attributes, has.attributes);
    }

    #[test]
    fn a_new_topic_says_what_its_messages_are() {
        let topic = topic(json!({"cluster": "c", "type": "Fifo", "permission": "ReadOnly"}));
        let wanted = wanted(&topic, None);
        assert_eq!(wanted.topic_name, "orders");
        assert_eq!(wanted.attributes[MESSAGE_TYPE], "FIFO");
        assert_eq!(wanted.perm, 4);
    }
}
