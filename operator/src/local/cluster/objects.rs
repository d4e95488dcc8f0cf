//! The topics, consumer groups and quotas of a manifest, applied once to the masters of a cluster on this host.
//!
//! **Invariant:** brokers get the settings that the operator would give them. Nothing is deleted or hidden, and with
//! `managed: AdoptOnly` nothing that exists is changed.

use super::{LocalCluster, holdings};
use crate::reconcile::consumer_group::{dead_letters, wanted as wanted_group};
use crate::reconcile::topic::order::{Host, Order};
use crate::reconcile::topic::wanted as wanted_topic;
use crate::resources::copied;
use crate::resources::lite::ExpiryWish;
use crate::resources::quota::{QuotaTables, QuotaWish};
use crate::resources::retention::{Applied, RetentionWish};
use rmq_admin::{AdminClient, TargetError};
use rmq_operator_api::{ConsumerGroup, ManagedMode, Topic, User, UserQuota};
use rmq_types::TopicName;
use std::error::Error;

type Failure = Box<dyn Error + Send + Sync>;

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
        let master = |group: &String| views.statuses.get(group)?.current_master.clone();
        let host = |(index, broker): (i32, String)| Host {
            index,
            address: master(&broker).map(|it| it.address),
            broker,
            leaves: false,
        };
        let hosts: Vec<Host> = (0..).zip(self.plan.groups()).map(host).collect();
        for (name, topic) in topics {
            let mut list = None;
            if let Some(order) = Box::pin(Order::align_once((&admin, name, topic, &hosts))).await {
                let is_new = order.status.is_none() && !order.homes.is_empty();
                let wait = order.wait.filter(|_| !is_new);
                failures.extend(wait.map(|why| format!("topic {name}: {why}")));
                list = Some(order.homes);
            }
            // On all groups before the next topic, because brokers fix its list as soon as its queues stay the same.
            for Host {
                index,
                broker,
                address,
                ..
            } in &hosts
            {
                let is_meant = match &list {
                    Some(list) => list.contains_key(broker),
                    None => topic.spec.groups.is_empty() || topic.spec.groups.contains(index),
                };
                if let Some(at) = address.as_deref().filter(|_| is_meant)
                    && let Err(error) = Box::pin(put_topic(&admin, (broker, at), name, topic)).await
                {
                    failures.push(format!("cannot apply topic {name} to {broker}: {error}"));
                }
            }
        }
        for group in self.plan.groups() {
            let Some(master) = master(&group) else {
                failures.push(format!(
                    "{group} has no master, so topics and consumer groups were not applied to it"
                ));
                continue;
            };
            for wanted in consumer_groups {
                if let Err(error) =
                    Box::pin(put_group(&admin, (&group, &master.address), wanted)).await
                {
                    let name = wanted.group_name();
                    failures.push(format!(
                        "cannot apply consumer group {name} to {group}: {error}"
                    ));
                }
            }
        }
        Ok(failures)
    }

    /// Gives every group the default quota of users, and their own. Returns one line for each that a group did
    /// not take.
    pub async fn apply_user_quotas(
        &self,
        default: Option<&UserQuota>,
        users: &[User],
    ) -> Result<Vec<String>, TargetError> {
        let mut wishes = vec![(
            "defaultUserQuota".to_owned(),
            QuotaWish::of_default(default, false),
        )];
        let of_user = |user: &User| {
            (
                format!("the quota of User {}", user.username()),
                QuotaWish::of_user(user),
            )
        };
        wishes.extend(users.iter().map(of_user));
        wishes.retain(|(_, wish)| !matches!(wish, Ok(None)));
        let mut failures = Vec::new();
        if wishes.is_empty() {
            return Ok(failures);
        }
        let (admin, views) = (self.admin(), self.views().await?);
        for group in self.plan.groups() {
            let status = views.statuses.get(&group);
            let Some(master) = status.and_then(|status| status.current_master.as_ref()) else {
                failures.push(format!(
                    "{group} has no master, so quotas were not applied to it"
                ));
                continue;
            };
            for (title, wish) in &wishes {
                if let Err(error) = put_quota(&admin, &master.address, wish.clone()).await {
                    failures.push(format!("cannot apply {title} to {group}: {error}"));
                }
            }
        }
        Ok(failures)
    }
}

async fn put_topic(
    admin: &AdminClient,
    (broker, at): (&str, &str),
    name: &TopicName,
    topic: &Topic,
) -> Result<(), Failure> {
    let (retention, expiry) = (RetentionWish::of_topic(topic)?, ExpiryWish::of(topic)?);
    let has = admin.topic_config(at, name).await?;
    let mut wanted = wanted_topic(topic, has.as_ref());
    let spared = match &has {
        Some(has) if *has != wanted && topic.spec.managed == ManagedMode::Full => {
            holdings::spare(admin, (at, name), has, &mut wanted).await?
        }
        _ => None,
    };
    if copied::wins(topic, topic.spec.managed, broker) {
        copied::check(has.as_ref(), &wanted)?;
    }
    if has.is_none_or(|has| has != wanted && topic.spec.managed == ManagedMode::Full) {
        admin.put_topic_config(at, &wanted).await?;
    }
    put_quota(admin, at, QuotaWish::of_topic(topic)).await?;
    let mut applied = spared.map_or(Applied::Yes, Applied::Held);
    if let Some(wish) = retention {
        applied = applied.and(wish.apply(admin, at, name).await?);
    }
    if let Some(wish) = expiry {
        applied = applied.and(wish.apply(admin, at, name).await?);
    }
    confirmed(applied)
}

async fn put_group(
    admin: &AdminClient,
    (broker, at): (&str, &str),
    group: &ConsumerGroup,
) -> Result<(), Failure> {
    let retention = dead_letters(group)?;
    let name = group.group_name();
    let has = admin.groups_including(at, &[name]).await?.remove(name);
    let wanted = wanted_group(group, has.as_ref());
    let has = has.as_ref();
    if copied::wins(group, group.spec.managed, broker) {
        copied::check(has, &wanted)?;
    }
    if has.is_none_or(|has| *has != wanted && group.spec.managed == ManagedMode::Full) {
        admin.change_group_config(at, has, &wanted).await?;
    }
    put_quota(admin, at, QuotaWish::of_group(group)).await?;
    match retention {
        Some((topic, wish)) => confirmed(wish.apply(admin, at, &topic).await?),
        None => Ok(()),
    }
}

async fn put_quota(
    admin: &AdminClient,
    at: &str,
    wish: Result<Option<QuotaWish>, String>,
) -> Result<(), Failure> {
    if let Some(wish) = wish? {
        wish.apply(admin, at, &QuotaTables::default()).await?;
    }
    Ok(())
}

fn confirmed(applied: Applied) -> Result<(), Failure> {
    match applied {
        Applied::Held(why) => Err(why.into()),
        Applied::Yes | Applied::Differs => Ok(()),
    }
}
