//! `ConsumerGroup`: made and kept as it is written on every broker group, with its lag.
//!
//! **Invariant:** offsets are never touched; they go only with `deletionPolicy: Delete`. Lag is
//! rounded and told at a pace, so that the status of a group that consumes is not written all the time.

use super::broker_object::{self, AT_REST, BUSY, Master, Outcome};
use super::context::{Context, ReconcileError, key};
use super::control::Reconcile;
use crate::build::{Kind, Names};
use crate::status::rounded;
use kube::ResourceExt as _;
use kube::runtime::controller::Action;
use rmq_admin::{AdminClient, AskError, BrokerProgress, Scope};
use rmq_operator_api::{
    ConditionReason, ConsumerGroup, ConsumerGroupStatus, ManagedMode, ObjectDeletionPolicy,
    RocketMQCluster, TopicLag,
};
use rmq_protocol::body::SubscriptionGroupConfig;
use rmq_types::{ClusterName, GroupName};
use std::collections::{BTreeMap, BTreeSet};

/// Most topics that a status names.
const TOPICS_MAX: usize = 10;

/// What was seen of a group beside its settings.
#[derive(Debug, Default)]
struct Use {
    /// Messages left, by topic.
    lags: BTreeMap<String, i64>,
    members: BTreeSet<String>,
    known: bool,
}

impl Use {
    fn add(&mut self, progress: &BrokerProgress) {
        self.known = true;
        for queue in &progress.queues {
            let lag = self.lags.entry(queue.topic.clone()).or_default();
            *lag = lag.saturating_add(queue.lag());
        }
        let members = progress.members.connections.iter();
        self.members
            .extend(members.map(|one| one.client_id.clone()));
    }

    fn lag(&self) -> i64 {
        self.lags
            .values()
            .fold(0, |sum, lag| sum.saturating_add(*lag))
    }

    /// The topics with the most left.
    fn topics(&self) -> Vec<TopicLag> {
        let mut topics: Vec<TopicLag> = self
            .lags
            .iter()
            .filter(|(_, lag)| **lag > 0)
            .map(|(topic, lag)| TopicLag {
                topic: topic.clone(),
                lag: rounded(*lag),
            })
            .collect();
        topics.sort_by(|a, b| (b.lag, &a.topic).cmp(&(a.lag, &b.topic)));
        topics.truncate(TOPICS_MAX);
        topics
    }
}

impl Reconcile for ConsumerGroup {
    async fn reconcile(&self, context: &Context) -> Result<Action, ReconcileError> {
        let cluster = broker_object::cluster_of(context, self, &self.spec.cluster);
        let deletes = self.spec.deletion_policy == ObjectDeletionPolicy::Delete;
        let namesakes = namesakes(self, context);
        if self.metadata.deletion_timestamp.is_some() {
            let told = self.status.iter().flat_map(|status| &status.conditions);
            let deletes = deletes && broker_object::is_sole_owner(told, &namesakes);
            return remove(self, context, cluster.as_ref(), deletes).await;
        }
        broker_object::hold(context, Kind::ConsumerGroup, self, deletes).await?;
        let Some(cluster) = cluster else {
            let text = format!("RocketMQCluster {} does not exist", self.spec.cluster);
            let verdict = Err((ConditionReason::ClusterNotFound, text));
            return finish(self, context, verdict, &Use::default()).await;
        };
        if let Some(other) = broker_object::rival(self, &namesakes) {
            let text = format!("the older ConsumerGroup {other} already manages the same group");
            let verdict = Err((ConditionReason::NameConflict, text));
            return finish(self, context, verdict, &Use::default()).await;
        }
        let mut seen = Use::default();
        let outcome = everywhere(self, context, &cluster, &mut seen).await;
        finish(self, context, outcome, &seen).await
    }
}

/// The other objects of the same namespace that mean the same group of the same cluster.
fn namesakes(group: &ConsumerGroup, context: &Context) -> Vec<ConsumerGroup> {
    let all = context.stores.consumer_groups.state();
    let others = all.iter().filter_map(|other| other.0.as_ref().ok());
    others
        .filter(|other| {
            other.namespace() == group.namespace()
                && other.spec.cluster == group.spec.cluster
                && other.group_name() == group.group_name()
                && other.uid() != group.uid()
        })
        .cloned()
        .collect()
}

async fn everywhere(
    group: &ConsumerGroup,
    context: &Context,
    cluster: &RocketMQCluster,
    seen: &mut Use,
) -> Result<Outcome, (ConditionReason, String)> {
    let name = GroupName::parse(group.group_name())
        .map_err(|error| (ConditionReason::InvalidSpec, error.to_string()))?;
    if let Some(why) = broker_object::paused(cluster) {
        return Err(why);
    }
    let addresses = Names::of(cluster).name_server_addresses();
    let admin = context.admin.of(&key(cluster), &addresses);
    let mut outcome = Outcome::default();
    for Master { broker, address } in broker_object::masters(context, cluster) {
        let address = match address {
            Ok(address) => address,
            Err(reason) => {
                outcome.failed.push(format!("{broker}: {reason}"));
                continue;
            }
        };
        match at_broker(group, context, &admin, &address).await {
            Ok(true) => outcome.applied.push(broker),
            Ok(false) => outcome.differs.push(broker),
            Err(error) => {
                outcome.refused |= error.code().is_some();
                outcome.failed.push(format!("{broker}: {error}"));
                continue;
            }
        }
        look(&admin, &address, &name, seen).await;
    }
    Ok(outcome)
}

/// Whether the broker has the group as it is written, afterwards.
async fn at_broker(
    group: &ConsumerGroup,
    context: &Context,
    admin: &AdminClient,
    address: &str,
) -> Result<bool, AskError> {
    let (tables, name) = (&context.group_tables, group.group_name());
    let recent = tables.recent(address, admin.groups_at(address)).await?;
    if let Some(same) = settled(group, recent.get(name)) {
        return Ok(same);
    }
    // What was so a moment ago is too little to change anything.
    let has = tables.anew(address, admin.groups_at(address)).await?;
    if let Some(same) = settled(group, has.get(name)) {
        return Ok(same);
    }
    let wanted = wanted(group, has.get(name));
    admin.put_group_config(address, &wanted).await?;
    let now = tables.anew(address, admin.groups_at(address)).await?;
    Ok(now.get(name) == Some(&wanted))
}

/// Whether a broker has the group as it is written; none when it is to be sent there.
fn settled(group: &ConsumerGroup, has: Option<&SubscriptionGroupConfig>) -> Option<bool> {
    let same = *has? == wanted(group, has);
    (same || group.spec.managed == ManagedMode::AdoptOnly).then_some(same)
}

/// Lag and members; what cannot be had is left out.
async fn look(admin: &AdminClient, address: &str, name: &GroupName, seen: &mut Use) {
    if let Ok(progress) = admin.progress_at(address, name, None).await {
        seen.add(&progress);
    }
}

/// Pure: the group as it is written, over what a broker has.
pub(crate) fn wanted(
    group: &ConsumerGroup,
    has: Option<&SubscriptionGroupConfig>,
) -> SubscriptionGroupConfig {
    let spec = &group.spec;
    let mut wanted = has
        .cloned()
        .unwrap_or_else(|| SubscriptionGroupConfig::named(group.group_name()));
    wanted.consume_enable = spec.enabled;
    wanted.consume_broadcast_enable = spec.broadcast;
    wanted.consume_message_orderly = spec.orderly;
    if spec.retry_max_times >= 0 {
        wanted.retry_max_times = spec.retry_max_times;
    }
    wanted.retry_queue_nums = spec.retry_queues;
    wanted
}

async fn remove(
    group: &ConsumerGroup,
    context: &Context,
    cluster: Option<&RocketMQCluster>,
    deletes: bool,
) -> Result<Action, ReconcileError> {
    if let (true, Some(cluster)) = (deletes && !broker_object::skips_cleanup(group), cluster)
        && cluster.metadata.deletion_timestamp.is_none()
        && let (Ok(name), Ok(cluster_name)) = (
            GroupName::parse(group.group_name()),
            ClusterName::parse(cluster.cluster_name()),
        )
    {
        if let Some(why) = broker_object::paused(cluster) {
            return finish(group, context, Err(why), &Use::default()).await;
        }
        let addresses = Names::of(cluster).name_server_addresses();
        let admin = context.admin.of(&key(cluster), &addresses);
        let gone = admin
            .delete_group(&name, true, true, &Scope::Cluster(cluster_name))
            .await;
        let left = match gone {
            Ok(gone) if gone.is_complete() => {
                broker_object::passed_over(context, cluster, &gone.brokers)
            }
            Ok(_) => Some("some brokers did not respond".to_owned()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(why) = left {
            let verdict = Err(broker_object::not_deleted(&why));
            return finish(group, context, verdict, &Use::default()).await;
        }
        // Another object may mean the same group a moment later.
        context.group_tables.forget();
        tracing::info!(group = group.group_name(), "deleted");
    }
    broker_object::hold(context, Kind::ConsumerGroup, group, false).await?;
    Ok(context.succeeded(group, None))
}

async fn finish(
    group: &ConsumerGroup,
    context: &Context,
    outcome: Result<Outcome, (ConditionReason, String)>,
    seen: &Use,
) -> Result<Action, ReconcileError> {
    let old = group.status.clone().unwrap_or_default();
    let (verdict, outcome) = match outcome {
        Ok(outcome) => (outcome.verdict(), outcome),
        Err((reason, text)) => ((false, reason, text), Outcome::default()),
    };
    let done = verdict.0;
    let generation = group.metadata.generation;
    let status = ConsumerGroupStatus {
        observed_generation: generation,
        group: Some(group.group_name().to_owned()),
        members: seen
            .known
            .then(|| i32::try_from(seen.members.len()).unwrap_or(i32::MAX)),
        lag: seen.known.then(|| rounded(seen.lag())),
        topics: seen.topics(),
        summary: outcome.summary(),
        applied: outcome.applied,
        conditions: vec![broker_object::ready(&old.conditions, generation, verdict)],
    };
    let besides_figures = ConsumerGroupStatus {
        members: old.members,
        lag: old.lag,
        topics: old.topics.clone(),
        ..status.clone()
    };
    if besides_figures != old || (status != old && context.figures.are_due(group)) {
        context
            .write_status(group, group.status.as_ref(), &status)
            .await?;
    }
    Ok(context.succeeded(group, Some(if done { AT_REST } else { BUSY })))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_admin::QueueProgress;
    use rmq_operator_api::ConsumerGroupSpec;
    use serde_json::json;

    #[test]
    fn the_topics_with_the_most_left_are_told_and_those_without_any_are_not() {
        let queue = |topic: &str, end: i64| QueueProgress {
            topic: topic.to_owned(),
            queue: rmq_admin::Queue {
                broker: "b".to_owned(),
                id: 0,
            },
            end,
            committed: 0,
            pulled: 0,
            consumed_at: None,
        };
        let mut seen = Use::default();
        let queues = vec![queue("a", 5), queue("b", 101), queue("c", 0)];
        let progress = BrokerProgress {
            queues,
            ..BrokerProgress::default()
        };
        seen.add(&progress);
        seen.add(&progress);
        let told: Vec<_> = seen
            .topics()
            .into_iter()
            .map(|t| (t.topic, t.lag))
            .collect();
        assert_eq!(told, [("b".to_owned(), 210), ("a".to_owned(), 10)]);
        assert_eq!(seen.lag(), 212);
    }

    #[test]
    fn a_group_is_sent_where_it_is_missing_or_differs_unless_it_is_only_adopted() {
        let of = |managed: &str| {
            let spec = json!({"cluster": "c", "managed": managed});
            let spec: ConsumerGroupSpec = serde_json::from_value(spec).unwrap();
            ConsumerGroup::new("g", spec)
        };
        let (ours, theirs) = (of("Full"), of("AdoptOnly"));
        let same = wanted(&ours, None);
        let mut other = same.clone();
        other.consume_enable = !same.consume_enable;
        assert_eq!(settled(&ours, Some(&same)), Some(true));
        assert_eq!(settled(&ours, Some(&other)), None);
        assert_eq!(settled(&theirs, Some(&other)), Some(false));
        assert_eq!((settled(&ours, None), settled(&theirs, None)), (None, None));
    }

    #[test]
    fn what_the_object_does_not_say_keeps_its_value() {
        let spec: ConsumerGroupSpec =
            serde_json::from_value(json!({"cluster": "c", "orderly": true, "retryMaxTimes": -1}))
                .unwrap();
        let group = ConsumerGroup::new("g", spec);
        let mut has = SubscriptionGroupConfig::named("g");
        has.retry_max_times = 3;
        has.consume_timeout_minute = 1;
        let wanted = wanted(&group, Some(&has));
        assert!(wanted.consume_message_orderly);
        assert_eq!(
            (wanted.retry_max_times, wanted.consume_timeout_minute),
            (3, 1)
        );
    }
}
