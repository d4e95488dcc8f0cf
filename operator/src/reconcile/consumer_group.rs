//! `ConsumerGroup`: made and kept as it is written on every broker group, with its lag and its diagnosis.
//!
//! **Invariant:** offsets are never touched; they go only with `deletionPolicy: Delete`. Lag is
//! rounded and told at a pace, so that the status of a group that consumes is not written all the time. What its
//! consumers do never affects `Ready`.

use super::broker_object;
use super::lifecycle::{BrokerResource, Report, Target};
use crate::model::Consent;
use crate::model::consent::Progress;
use crate::model::units::rounded;
use crate::resources::brokers::Brokers as _;
use crate::resources::consumer_group::{self, Placed, dead_letters};
use crate::resources::outcome::{NotApplied, Outcome, invalid};
use crate::resources::retention;
use crate::runtime::context::{Context, ReconcileError};
use crate::status::Truth;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use rmq_admin::{AdminClient, BrokerProgress, Diagnosis, GroupState, NotChecked, Scope};
use rmq_operator_api::{
    ConsumerGroup, ConsumerGroupStatus, ManagedMode, ManagedSetting, StoredStatus, TopicLag,
    TopicLoss,
};
use rmq_types::{ClusterName, GroupName};
use std::collections::{BTreeMap, BTreeSet};

/// Most topics that a status names.
const TOPICS_MAX: usize = 10;
/// The condition that holds the diagnosis. Helm, Flux and Argo CD do not read it.
const CONSUMING: &str = "Consuming";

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
    /// `None` if no broker was asked.
    diagnosis: Option<Diagnosis>,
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

    fn open_dead_letters(&self) -> Option<i64> {
        Some(self.diagnosis.as_ref()?.dead_letters?.open)
    }

    /// `None` if the list could be too short, so that a loss does not leave the status during a failover.
    fn losses(&self) -> Option<Vec<TopicLoss>> {
        let diagnosis = self.diagnosis.as_ref()?;
        let mut unchecked = diagnosis.unchecked.iter();
        let is_partial = unchecked.any(|it| it.why == NotChecked::Unreachable);
        (!is_partial).then(|| super::losses::by_topic(&diagnosis.lost))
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
        let placed = Box::pin(consumer_group::apply(self, target)).await;
        let Placed { outcome, holders } = placed.map_err(invalid)?;
        let mut seen = Use::default();
        for address in &holders {
            look(&target.admin, address, name, &mut seen).await;
        }
        if let Ok(Some((topic, _))) = dead_letters(self)
            && self.spec.dead_letter_retention.is_some()
            && outcome.failed.is_empty()
        {
            seen.dead_letters = retention::stored(&target.admin, &holders, &topic).await;
        }
        seen.partial |= !outcome.failed.is_empty();
        seen.diagnosis = Some(Box::pin(diagnose(target, name)).await);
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
        let progress = Progress::finished_if(report.outcome.is_applied());
        let mut conditions = broker_object::conditions(report.ready);
        // A diagnosis can change with the traffic, so it is written at the pace of the figures.
        let mut with_old_diagnosis = conditions.clone();
        with_old_diagnosis.extend(
            old.conditions
                .iter()
                .find(|it| it.type_ == CONSUMING)
                .cloned(),
        );
        if let Some(diagnosis) = &seen.diagnosis {
            conditions.push(consuming(&old.conditions, self, diagnosis));
        }
        let status = ConsumerGroupStatus {
            confirmation_round: Consent::of_group(self).next_round(progress),
            managed_settings: report.outcome.managed(&old.managed_settings, &set),
            dead_letters: seen.dead_letters.clone(),
            open_dead_letters: seen.open_dead_letters().map(rounded),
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
            losses: seen.losses().unwrap_or_else(|| old.losses.clone()),
            summary: report.outcome.summary(),
            applied: report.outcome.applied,
            pending_confirmations: report.outcome.confirmations,
            conditions,
        };
        let besides_figures = ConsumerGroupStatus {
            conditions: with_old_diagnosis,
            members: old.members,
            lag: old.lag,
            open_dead_letters: old.open_dead_letters,
            topics: old.topics.clone(),
            losses: old.losses.clone(),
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

/// Asks all masters at once, so that the timeouts of silent ones do not add up.
async fn diagnose(target: &Target<'_>, name: &GroupName) -> Diagnosis {
    let masters = target
        .masters()
        .into_iter()
        .chain(target.draining_masters());
    let requests = masters.map(|master| async move {
        let reported = match &master.address {
            Ok(address) => target.admin.group_facts_at(address, name).await,
            Err(_) => Err(NotChecked::Unreachable),
        };
        (master.broker, reported)
    });
    Diagnosis::of(
        &futures::future::join_all(requests)
            .await
            .into_iter()
            .collect(),
    )
}

/// The reason is the most serious cause. The message has all of them, with their remedies.
fn consuming(old: &[Condition], group: &ConsumerGroup, diagnosis: &Diagnosis) -> Condition {
    let generation = group.metadata.generation;
    let lines = super::remedies::text(group, diagnosis);
    let condition = |truth, reason, message| {
        broker_object::condition(old, generation, CONSUMING, truth, reason, message)
    };
    match diagnosis.findings.first() {
        Some(worst) => condition(Truth::False, worst.reason.name(), lines),
        None if diagnosis.state() == GroupState::Lagging => {
            let message = format!("{}\n{lines}", GroupState::LAGGING_ADVICE);
            condition(Truth::True, "Lagging", message.trim_end().to_owned())
        }
        None if diagnosis.unchecked.is_empty() => condition(
            Truth::True,
            "Healthy",
            "nothing holds the group back".to_owned(),
        ),
        None => condition(Truth::Unknown, "NotChecked", lines),
    }
}

/// Lag and members; what cannot be had is left out.
async fn look(admin: &AdminClient, address: &str, name: &GroupName, seen: &mut Use) {
    match admin.progress_at(address, name, None).await {
        Ok(progress) => seen.add(&progress),
        Err(_) => seen.partial = true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_admin::QueueProgress;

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
}
