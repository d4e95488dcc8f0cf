//! `Topic`: made and kept as it is written on every broker group of its cluster, or on those it names.
//!
//! **Invariant:** queues are never taken away behind a user's back: a topic that exists is changed
//! only with `managed: Full`, and its messages go only with `deletionPolicy: Delete`.

mod departure;

use super::broker_object;
use super::lifecycle::{BrokerResource, Report, Target};
use crate::model::Consent;
use crate::model::consent::Progress;
use crate::resources::outcome::{NotApplied, Outcome, invalid};
use crate::resources::topic::{self, Placed, order};
use crate::resources::{lite, retention};
use crate::runtime::context::{Context, ReconcileError};
use departure::Departure;
use rmq_operator_api::{
    LeavingGroup, ManagedMode, ManagedSetting, StoredStatus, Topic, TopicOrderStatus, TopicStatus,
    TopicType,
};
use rmq_types::{ClusterName, TopicName};
use std::sync::LazyLock;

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

    async fn apply(
        &self,
        name: &TopicName,
        target: &Target<'_>,
    ) -> Result<(Outcome, Details), NotApplied> {
        let placed = topic::apply(self, name, target).await.map_err(invalid)?;
        let mut details = match placed.holders() {
            Some(holders) => Box::pin(contents(self, name, target, &holders)).await,
            None => Details::default(),
        };
        let Placed {
            homes,
            mut outcome,
            order,
            others,
            readers,
        } = placed;
        let count = target.cluster.spec.brokers.groups;
        let absent = self.spec.groups.iter().filter(|index| **index >= count);
        let absent = absent.map(|index| format!("the cluster has no group {index}"));
        outcome.failed.splice(0..0, absent);

        if let Some(why) = order.as_ref().and_then(|order| order.wait.clone()) {
            outcome.pending.push(why);
            let request = order.as_ref().and_then(|order| order.request.clone());
            outcome.confirmations.extend(request);
            details.waits_for_order = true;
        } else {
            let is_due = LazyLock::new(|| target.context.figures.are_due(self));
            let departure = Departure {
                topic: self,
                name,
                admin: &target.admin,
                scale_in: &target.cluster.spec.scale_in,
                are_figures_due: &|| *is_due,
            };
            // Producers need somewhere to send before a group is closed.
            let has_open_home = homes
                .iter()
                .filter_map(|home| target.handle().group(home.index)?.status)
                .any(|status| status.writable);
            let may_close = has_open_home && outcome.verdict().0;
            details.shrinking =
                Box::pin(departure.shrink_all(&homes, &readers, &mut outcome)).await;
            details.leaving =
                Box::pin(departure.leave_all(others, may_close, &readers, &mut outcome)).await;
        }
        details.order = order.and_then(|order| order.report(self));
        Ok((outcome, details))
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
            waits_for_order: false,
        });
        let mut ready = report.ready;
        if let Some(advice) = order::advice(self, &[]) {
            ready.message = format!("{}; {advice}", ready.message);
        }
        let progress = details.progress(&old, &report.outcome);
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
            pending_confirmations: report.outcome.confirmations,
            confirmation_round: Consent::of_topic(self).next_round(progress),
            conditions: broker_object::conditions(ready),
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
#[derive(Default)]
pub(crate) struct Details {
    leaving: Vec<LeavingGroup>,
    shrinking: Vec<LeavingGroup>,
    order: Option<TopicOrderStatus>,
    stored: Option<StoredStatus>,
    lite_topics: Option<i64>,
    /// Whether the fixed list of queues is not yet as the spec says.
    waits_for_order: bool,
}

impl Details {
    /// A round of confirmations stays open while a group lacks a setting, which may need its token there.
    fn progress(&self, old: &TopicStatus, outcome: &Outcome) -> Progress {
        let mut lists = old.order.iter().zip(&self.order);
        if !outcome.is_applied() {
            Progress::Unfinished
        } else if lists.any(|(before, now)| before.version != now.version) {
            Progress::QueuesChanged
        } else {
            Progress::finished_if(!self.waits_for_order)
        }
    }
}

/// What the masters at `holders` store of the topic.
async fn contents(
    topic: &Topic,
    name: &TopicName,
    target: &Target<'_>,
    holders: &[String],
) -> Details {
    let mut details = Details::default();
    let archive = target.cluster.spec.archive.as_ref();
    // This costs a request to each broker group, so it is only for those who use retention.
    if topic.spec.retention.is_some() || archive.is_some_and(|spec| spec.retention.is_some()) {
        details.stored = retention::stored(&target.admin, holders, name).await;
    }
    if topic.spec.kind == TopicType::Lite {
        details.lite_topics = lite::count(&target.admin, holders, name).await;
    }
    details
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn a_new_list_of_queues_ends_no_round_while_a_group_lacks_the_other_settings() {
        let old = from_value(json!({"order": {"version": 1}})).unwrap();
        let details = Details {
            order: from_value(json!({"version": 2})).unwrap(),
            ..Details::default()
        };
        let mut outcome = Outcome::default();
        outcome.applied.push("broker-0".to_owned());
        assert_eq!(details.progress(&old, &outcome), Progress::QueuesChanged);
        outcome.failed.push("broker-1: no response".to_owned());
        assert_eq!(details.progress(&old, &outcome), Progress::Unfinished);
    }
}
