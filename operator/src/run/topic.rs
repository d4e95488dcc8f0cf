//! `Topic`: made and kept as it is written on every broker group of its cluster, or on those it names.
//!
//! **Invariant:** queues are never taken away behind a user's back: a topic that exists is changed
//! only with `managed: Full`, and its messages go only with `deletionPolicy: Delete`.

mod departure;
mod placement;

use super::broker_object::{self, AT_REST, BUSY, Outcome};
use super::context::{Context, ReconcileError, key};
use super::control::Reconcile;
use crate::build::{Kind, Names};
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use rmq_operator_api::{
    ConditionReason, LeavingGroup, ObjectDeletionPolicy, RocketMQCluster, Topic, TopicStatus,
};
use rmq_protocol::body::TopicConfig;
use rmq_types::{ClusterName, TopicName};
use std::collections::BTreeSet;

/// Attribute of a topic that says what its messages are.
const MESSAGE_TYPE: &str = "message.type";

impl Reconcile for Topic {
    async fn reconcile(&self, context: &Context) -> Result<Action, ReconcileError> {
        let cluster = broker_object::cluster_of(context, self, &self.spec.cluster);
        let deletes = self.spec.deletion_policy == ObjectDeletionPolicy::Delete;
        let namesakes = namesakes(self, context);
        if self.metadata.deletion_timestamp.is_some() {
            let told = self.status.iter().flat_map(|status| &status.conditions);
            let deletes = deletes && broker_object::is_sole_owner(told, &namesakes);
            return remove(self, context, cluster.as_ref(), deletes).await;
        }
        broker_object::hold(context, Kind::Topic, self, deletes).await?;
        let outcome = match &cluster {
            None => {
                let text = format!("RocketMQCluster {} does not exist", self.spec.cluster);
                return finish(self, context, Err((ConditionReason::ClusterNotFound, text))).await;
            }
            Some(_) if let Some(other) = broker_object::rival(self, &namesakes) => {
                let text = format!("the older Topic {other} already manages the same topic");
                return finish(self, context, Err((ConditionReason::NameConflict, text))).await;
            }
            Some(cluster) => everywhere(self, context, cluster).await,
        };
        finish(self, context, outcome).await
    }
}

/// Topics of a cluster that are meant for some groups only: no group gets them because another has them.
pub(super) fn placed(context: &Context, cluster: &RocketMQCluster) -> BTreeSet<String> {
    of_placed(context, cluster, |topic| {
        Some(topic.topic_name().to_owned())
    })
}

/// A `Topic` that would be on no group once group `index` has gone.
pub(super) fn homeless(context: &Context, cluster: &RocketMQCluster, index: i32) -> Option<String> {
    let goes = |group: &i32| *group >= cluster.spec.brokers.groups;
    if !goes(&index) {
        return None;
    }
    let mut names = of_placed(context, cluster, |topic| {
        let groups = &topic.spec.groups;
        (groups.contains(&index) && groups.iter().all(goes)).then(|| topic.name_any())
    });
    names.pop_first()
}

fn of_placed(
    context: &Context,
    cluster: &RocketMQCluster,
    name: impl Fn(&Topic) -> Option<String>,
) -> BTreeSet<String> {
    let all = context.stores.topics.state();
    let all = all.iter().filter_map(|topic| topic.0.as_ref().ok());
    all.filter(|topic| !topic.spec.groups.is_empty())
        .filter(|topic| topic.metadata.namespace == cluster.metadata.namespace)
        .filter(|topic| cluster.metadata.name.as_ref() == Some(&topic.spec.cluster))
        .filter_map(name)
        .collect()
}

/// What came of a look, and the groups that the topic is leaving.
type Looked = (Outcome, Vec<LeavingGroup>);

/// The other objects of the same namespace that mean the same topic of the same cluster.
fn namesakes(topic: &Topic, context: &Context) -> Vec<Topic> {
    let all = context.stores.topics.state();
    let others = all.iter().filter_map(|other| other.0.as_ref().ok());
    others
        .filter(|other| {
            other.namespace() == topic.namespace()
                && other.spec.cluster == topic.spec.cluster
                && other.topic_name() == topic.topic_name()
                && other.uid() != topic.uid()
        })
        .cloned()
        .collect()
}

async fn everywhere(
    topic: &Topic,
    context: &Context,
    cluster: &RocketMQCluster,
) -> Result<Looked, (ConditionReason, String)> {
    let name = TopicName::parse(topic.topic_name())
        .map_err(|error| (ConditionReason::InvalidSpec, error.to_string()))?;
    if let Some(why) = broker_object::paused(cluster) {
        return Err(why);
    }
    let addresses = Names::of(cluster).name_server_addresses();
    let admin = context.admin.of(&key(cluster), &addresses);
    let placement = placement::Placement {
        topic,
        name: &name,
        admin: &admin,
        quiet_period: cluster.spec.scale_in.quiet_period.get(),
    };
    Ok(Box::pin(placement.look(context, cluster)).await)
}

/// Pure: the topic as it is written, over what a broker has.
pub(crate) fn wanted(topic: &Topic, has: Option<&TopicConfig>) -> TopicConfig {
    let mut wanted = has
        .cloned()
        .unwrap_or_else(|| TopicConfig::named(topic.topic_name()));
    wanted.read_queue_nums = topic.spec.read_queues;
    wanted.write_queue_nums = topic.spec.write_queues;
    wanted.perm = topic.spec.permission.bits();
    let kind = topic.spec.kind.attribute();
    // Java writes nothing for plain messages; both mean the same.
    if has.is_none() || wanted.attributes.contains_key(MESSAGE_TYPE) || kind != "NORMAL" {
        wanted
            .attributes
            .insert(MESSAGE_TYPE.to_owned(), kind.to_owned());
    }
    wanted
}

async fn remove(
    topic: &Topic,
    context: &Context,
    cluster: Option<&RocketMQCluster>,
    deletes: bool,
) -> Result<Action, ReconcileError> {
    if let (true, Some(cluster)) = (deletes && !broker_object::skips_cleanup(topic), cluster)
        && cluster.metadata.deletion_timestamp.is_none()
        && let (Ok(name), Ok(cluster_name)) = (
            TopicName::parse(topic.topic_name()),
            ClusterName::parse(cluster.cluster_name()),
        )
    {
        if let Some(why) = broker_object::paused(cluster) {
            return finish(topic, context, Err(why)).await;
        }
        let addresses = Names::of(cluster).name_server_addresses();
        let admin = context.admin.of(&key(cluster), &addresses);
        let gone = admin.delete_topic(&name, Some(&cluster_name)).await;
        let left = match gone {
            Ok(gone) if gone.is_complete() => {
                broker_object::passed_over(context, cluster, &gone.brokers)
            }
            Ok(_) => Some("some brokers did not respond".to_owned()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(why) = left {
            return finish(topic, context, Err(broker_object::not_deleted(&why))).await;
        }
        tracing::info!(topic = topic.topic_name(), "deleted");
    }
    broker_object::hold(context, Kind::Topic, topic, false).await?;
    Ok(context.succeeded(topic, None))
}

async fn finish(
    topic: &Topic,
    context: &Context,
    outcome: Result<Looked, (ConditionReason, String)>,
) -> Result<Action, ReconcileError> {
    let old = topic.status.clone().unwrap_or_default();
    let (verdict, (outcome, leaving)) = match outcome {
        Ok(looked) => (looked.0.verdict(), looked),
        Err((reason, text)) => ((false, reason, text), (Outcome::default(), old.leaving)),
    };
    let done = verdict.0;
    let generation = topic.metadata.generation;
    let status = TopicStatus {
        observed_generation: generation,
        topic: Some(topic.topic_name().to_owned()),
        summary: outcome.summary(),
        applied: outcome.applied,
        leaving,
        conditions: vec![broker_object::ready(&old.conditions, generation, verdict)],
    };
    context
        .write_status(topic, topic.status.as_ref(), &status)
        .await?;
    Ok(context.succeeded(topic, Some(if done { AT_REST } else { BUSY })))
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
