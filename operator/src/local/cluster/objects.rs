//! The topics and consumer groups of a manifest, applied once to the masters of a cluster on this host.
//!
//! **Invariant:** brokers get the settings that the operator would give them. Nothing is deleted, and with
//! `managed: AdoptOnly` nothing that exists is changed.

use super::LocalCluster;
use crate::run::{wanted_group, wanted_topic};
use rmq_admin::{AdminClient, AskError, TargetError};
use rmq_operator_api::{ConsumerGroup, ManagedMode, Topic};
use rmq_types::TopicName;

impl LocalCluster {
    /// Applies the objects to every group that they are meant for. Returns one line for each that a group
    /// did not take.
    pub async fn apply_objects(
        &self,
        topics: &[(TopicName, Topic)],
        consumer_groups: &[ConsumerGroup],
    ) -> Result<Vec<String>, TargetError> {
        let mut failures = Vec::new();
        if topics.is_empty() && consumer_groups.is_empty() {
            return Ok(failures);
        }
        let (admin, views) = (self.admin(), self.views().await?);
        for (index, group) in (0..).zip(self.plan.groups()) {
            let status = views.statuses.get(&group);
            let Some(master) = status.and_then(|status| status.current_master.as_ref()) else {
                failures.push(format!(
                    "{group} has no master, so topics and consumer groups were not applied to it"
                ));
                continue;
            };
            let is_meant =
                |topic: &Topic| topic.spec.groups.is_empty() || topic.spec.groups.contains(&index);
            for (name, topic) in topics.iter().filter(|(_, topic)| is_meant(topic)) {
                if let Err(error) = put_topic(&admin, &master.address, name, topic).await {
                    failures.push(format!("cannot apply topic {name} to {group}: {error}"));
                }
            }
            for wanted in consumer_groups {
                if let Err(error) = put_group(&admin, &master.address, wanted).await {
                    let name = wanted.group_name();
                    failures.push(format!(
                        "cannot apply consumer group {name} to {group}: {error}"
                    ));
                }
            }
        }
        Ok(failures)
    }
}

async fn put_topic(
    admin: &AdminClient,
    at: &str,
    name: &TopicName,
    topic: &Topic,
) -> Result<(), AskError> {
    let has = admin.topic_config(at, name).await?;
    let wanted = wanted_topic(topic, has.as_ref());
    if has.is_some_and(|has| has == wanted || topic.spec.managed == ManagedMode::AdoptOnly) {
        return Ok(());
    }
    admin.put_topic_config(at, &wanted).await
}

async fn put_group(admin: &AdminClient, at: &str, group: &ConsumerGroup) -> Result<(), AskError> {
    let has = admin.groups_at(at).await?.remove(group.group_name());
    let wanted = wanted_group(group, has.as_ref());
    if has.is_some_and(|has| has == wanted || group.spec.managed == ManagedMode::AdoptOnly) {
        return Ok(());
    }
    admin.put_group_config(at, &wanted).await
}
