//! `ConsumerGroup`: made and kept as it is written on every broker group, with its lag.
//!
//! **Invariant:** offsets are never touched; they go only with `deletionPolicy: Delete`. Lag is
//! rounded and told at a pace, so that the status of a group that consumes is not written all the time.

use super::broker_object;
use super::lifecycle::{BrokerResource, Report, Target};
use crate::live::masters::{self, Master};
use crate::model::units::rounded;
use crate::resources::outcome::{NotApplied, Outcome, invalid};
use crate::resources::quota::QuotaWish;
use crate::resources::retention::{self, Applied, RetentionWish};
use crate::resources::{copied, lite};
use crate::runtime::context::{Context, ReconcileError};
use rmq_admin::{AdminClient, AskError, BrokerProgress, Scope};
use rmq_operator_api::{
    ConsumerGroup, ConsumerGroupStatus, ManagedMode, ManagedSetting, StoredStatus, TopicLag,
};
use rmq_protocol::body::SubscriptionGroupConfig;
use rmq_types::{ClusterName, GroupName, TopicName, system};
use std::collections::{BTreeMap, BTreeSet};

/// Most topics that a status names.
const TOPICS_MAX: usize = 10;

/// What was seen of a group beside its settings.
#[derive(Debug, Default)]
pub(crate) struct Use {
    /// Messages left, by topic.
    lags: BTreeMap<String, i64>,
    members: BTreeSet<String>,
    known: bool,
    /// Whether a broker group did not report, so that any sum would be too small.
    partial: bool,
    dead_letters: Option<StoredStatus>,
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

impl BrokerResource for ConsumerGroup {
    const NOUN: &'static str = "group";
    type Name = GroupName;
    type Details = Use;

    fn deletes(&self) -> bool {
        self.spec.deletion_policy == rmq_operator_api::ObjectDeletionPolicy::Delete
    }

    fn parse_name(name: &str) -> Result<GroupName, String> {
        GroupName::parse(name).map_err(|error| error.to_string())
    }

    async fn apply(
        &self,
        name: &GroupName,
        target: &Target<'_>,
    ) -> Result<(Outcome, Use), NotApplied> {
        let quota = QuotaWish::of_group(self).map_err(invalid)?;
        let dead_letters = dead_letters(self).map_err(invalid)?;
        lite::check_binding(self).map_err(invalid)?;
        let (mut outcome, mut seen) = (Outcome::default(), Use::default());
        let (admin, mut addresses) = (&target.admin, Vec::new());
        for Master { broker, address } in masters::masters(target.context, target.cluster) {
            let address = match address {
                Ok(address) => address,
                Err(reason) => {
                    outcome.failed.push(format!("{broker}: {reason}"));
                    continue;
                }
            };
            if copied::wins(self, self.spec.managed, &broker) {
                let has = target
                    .context
                    .group_tables
                    .recent_group(admin, &address, name.as_str());
                let why = match Box::pin(has).await {
                    Ok(has) => has.is_none().then(|| copied::DELETED.to_owned()),
                    Err(error) => Some(error.to_string()),
                };
                if let Some(why) = why {
                    outcome.failed.push(format!("{broker}: {why}"));
                    continue;
                }
            }
            let applied = async {
                let mut is_same = at_broker(self, target.context, admin, &address).await?;
                if let Some(quota) = &quota {
                    is_same &= quota
                        .apply(admin, &address, &target.context.quota_tables)
                        .await?;
                }
                match &dead_letters {
                    Some((topic, wish)) if is_same => wish.apply(admin, &address, topic).await,
                    _ => Ok(Applied::from(is_same)),
                }
            };
            let applied = Box::pin(applied).await;
            if applied.is_ok() {
                look(admin, &address, name, &mut seen).await;
            }
            outcome.record(broker, applied);
            addresses.push(address);
        }
        if let Some((topic, _)) = &dead_letters
            && self.spec.dead_letter_retention.is_some()
            && outcome.failed.is_empty()
        {
            seen.dead_letters = retention::stored(admin, &addresses, topic).await;
        }
        seen.partial |= !outcome.failed.is_empty();
        Ok((outcome, seen))
    }

    async fn delete(
        &self,
        name: &GroupName,
        cluster: ClusterName,
        target: &Target<'_>,
    ) -> Result<Vec<String>, String> {
        let scope = Scope::Cluster(cluster);
        let gone = target.admin.delete_group(name, true, true, &scope).await;
        // Another object may name the same group a moment later.
        target.context.group_tables.forget();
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
        let seen = report.details.unwrap_or_default();
        let manages = self.spec.managed == ManagedMode::Full;
        let set = [
            (ManagedSetting::Quota, manages && self.spec.quota.is_some()),
            (
                ManagedSetting::Retention,
                manages && self.spec.dead_letter_retention.is_some(),
            ),
            (ManagedSetting::Lite, manages && self.spec.lite.is_some()),
        ];
        let status = ConsumerGroupStatus {
            managed_settings: report.outcome.managed(&old.managed_settings, &set),
            dead_letters: seen.dead_letters.clone(),
            observed_generation: self.metadata.generation,
            group: Some(self.group_name().to_owned()),
            members: seen
                .known
                .then(|| i32::try_from(seen.members.len()).unwrap_or(i32::MAX)),
            lag: (seen.known && !seen.partial).then(|| rounded(seen.lag())),
            topics: if seen.partial {
                Vec::new()
            } else {
                seen.topics()
            },
            summary: report.outcome.summary(),
            applied: report.outcome.applied,
            conditions: vec![report.ready],
        };
        let besides_figures = ConsumerGroupStatus {
            members: old.members,
            lag: old.lag,
            topics: old.topics.clone(),
            dead_letters: retention::besides_figures(
                status.dead_letters.as_ref(),
                old.dead_letters.as_ref(),
            ),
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

/// The group's dead-letter topic and its retention, if the operator looks after that.
pub(crate) fn dead_letters(
    group: &ConsumerGroup,
) -> Result<Option<(TopicName, RetentionWish)>, String> {
    let Some(wish) = RetentionWish::of_dead_letters(group)? else {
        return Ok(None);
    };
    let topic = TopicName::parse(&system::dlq_topic(group.group_name()));
    Ok(Some((topic.map_err(|error| error.to_string())?, wish)))
}

/// Whether the broker has the group as it is written, afterwards.
async fn at_broker(
    group: &ConsumerGroup,
    context: &Context,
    admin: &AdminClient,
    address: &str,
) -> Result<bool, AskError> {
    let (tables, name) = (&context.group_tables, group.group_name());
    let recent = tables.recent_group(admin, address, name).await?;
    if let Some(same) = settled(group, recent.as_ref()) {
        return Ok(same);
    }
    if recent.is_none() && group.spec.managed == ManagedMode::Full {
        let new = wanted(group, None);
        admin.change_group_config(address, None, &new).await?;
        tables.note(address, name.to_owned(), new);
        return Ok(true);
    }
    // What was so a moment ago is too little to change anything.
    let has = tables.current_group(admin, address, name).await?;
    if let Some(same) = settled(group, has.as_ref()) {
        return Ok(same);
    }
    let wanted = wanted(group, has.as_ref());
    admin
        .change_group_config(address, has.as_ref(), &wanted)
        .await?;
    let now = tables.current_group(admin, address, name).await?;
    Ok(now == Some(wanted))
}

/// Whether a broker has the group as it is written; none when it is to be sent there.
fn settled(group: &ConsumerGroup, has: Option<&SubscriptionGroupConfig>) -> Option<bool> {
    let same = *has? == wanted(group, has);
    (same || group.spec.managed == ManagedMode::AdoptOnly).then_some(same)
}

/// Lag and members; what cannot be had is left out.
async fn look(admin: &AdminClient, address: &str, name: &GroupName, seen: &mut Use) {
    match admin.progress_at(address, name, None).await {
        Ok(progress) => seen.add(&progress),
        Err(_) => seen.partial = true,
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
    lite::bind(group, &mut wanted);
    wanted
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
