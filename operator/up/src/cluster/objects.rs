//! The topics, consumer groups and quotas of a manifest, applied once to the masters of a cluster on this host.
//!
//! **Invariant:** the operator's code applies them. `up` does not wait for a drain, so it removes only queues that are
//! drained already, and takes no topic off a group.

use super::{LocalCluster, holdings};
use kube::Resource;
use rmq_admin::{AdminClient, OrderPhase, TargetError};
use rmq_operator::resources::brokers::{Brokers, Host, Master};
use rmq_operator::resources::outcome::Outcome;
use rmq_operator::resources::quota::{QuotaTables, QuotaWish};
use rmq_operator::resources::topic::{self, Placed};
use rmq_operator::resources::{consumer_group, copied};
use rmq_operator_api::{ConsumerGroup, ManagedMode, Topic, User, UserQuota};
use rmq_types::TopicName;
use std::time::{Duration, Instant};

/// How many seconds the brokers get to fix the first list of queues of a topic with `keepOrder`.
const FIXING_SECONDS_MAX: usize = 10;
/// How long failed requests about such lists are repeated, for all topics together. A master that has just started
/// refuses them until it knows whether another member has older log files.
const RETRY_FOR: Duration = Duration::from_secs(10);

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
        let brokers = self.local_brokers().await?;
        for (name, topic) in topics {
            failures.extend(Box::pin(brokers.apply_topic(name, topic)).await);
        }
        failures.extend(brokers.skipped("topics and consumer groups"));
        for group in consumer_groups {
            failures.extend(Box::pin(brokers.apply_group(group)).await);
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
        let default = QuotaWish::of_default(default, false);
        let mut quotas = vec![("defaultUserQuota".to_owned(), default)];
        for user in users {
            let title = format!("the quota of User {}", user.username());
            quotas.push((title, QuotaWish::of_user(user)));
        }
        if quotas.iter().all(|(_, quota)| matches!(quota, Ok(None))) {
            return Ok(Vec::new());
        }
        let brokers = self.local_brokers().await?;
        let mut failures = brokers.skipped("quotas");
        for (title, quota) in quotas {
            match quota {
                Ok(Some(quota)) => failures.extend(brokers.apply_quota(&title, &quota).await),
                Ok(None) => {}
                Err(why) => failures.push(format!("cannot apply {title}: {why}")),
            }
        }
        Ok(failures)
    }

    async fn local_brokers(&self) -> Result<LocalBrokers, TargetError> {
        let views = self.views().await?;
        let host = |(index, broker): (i32, String)| {
            let status = views.statuses.get(&broker);
            let master = status.and_then(|status| status.current_master.as_ref());
            Host {
                index,
                broker,
                address: master.map(|master| master.address.clone()),
                leaves: false,
                cordoned_since: None,
            }
        };
        Ok(LocalBrokers {
            admin: self.admin(),
            hosts: (0..).zip(self.plan.groups()).map(host).collect(),
            quota_tables: QuotaTables::default(),
            retry_until: Instant::now() + RETRY_FOR,
        })
    }
}

/// The broker groups on this host. Its methods return one line for each failure.
struct LocalBrokers {
    admin: AdminClient,
    hosts: Vec<Host>,
    quota_tables: QuotaTables,
    retry_until: Instant,
}

impl Brokers for LocalBrokers {
    fn admin(&self) -> &AdminClient {
        &self.admin
    }

    /// A group without a master is reported once, by [`Self::skipped`], and not for each object.
    fn masters(&self) -> Vec<Master> {
        let master = |host: &Host| {
            Some(Master {
                index: host.index,
                broker: host.broker.clone(),
                address: Ok(host.address.clone()?),
            })
        };
        self.hosts.iter().filter_map(master).collect()
    }

    fn draining_masters(&self) -> Vec<Master> {
        Vec::new()
    }

    fn hosts(&self) -> Vec<Host> {
        self.hosts.clone()
    }

    fn cluster_generation(&self) -> i64 {
        0
    }

    fn quota_tables(&self) -> &QuotaTables {
        &self.quota_tables
    }
}

impl LocalBrokers {
    fn skipped(&self, what: &str) -> Vec<String> {
        let skipped = self.hosts.iter().filter(|host| host.address.is_none());
        skipped
            .map(|host| &host.broker)
            .map(|group| format!("{group} has no master, so {what} were not applied to it"))
            .collect()
    }

    async fn apply_topic(&self, name: &TopicName, topic: &Topic) -> Vec<String> {
        let title = format!("topic {name}");
        let placed = match self.place_topic(name, topic).await {
            Ok(placed) => placed,
            Err(why) => return vec![format!("cannot apply {title}: {why}")],
        };
        let mut failures = Vec::new();
        let waits_for_order = placed.order.as_ref().is_some_and(|it| it.wait.is_some());
        if let Some(order) = placed.order {
            let is_new = order.status.is_none() && !order.homes.is_empty();
            let wait = order.wait.filter(|_| !is_new);
            failures.extend(wait.map(|why| format!("{title}: {why}")));
        }
        failures.extend(failures_of(
            &title,
            topic,
            topic.spec.managed,
            placed.outcome,
        ));
        if waits_for_order {
            // The old list may still need the queues that the spec removes.
            return failures;
        }
        for home in placed.homes {
            if let Ok(found) = home.found
                && topic::shrinks(topic, found.config.as_ref())
                && let Err(error) = holdings::shrink(&self.admin, &found.address, name, topic).await
            {
                failures.push(format!("cannot apply {title} to {}: {error}", home.broker));
            }
        }
        failures
    }

    /// Repeats while the brokers fix the topic's first list or cannot report it, as the operator's next reconciles would.
    async fn place_topic(&self, name: &TopicName, topic: &Topic) -> Result<Placed, String> {
        for _ in 0..FIXING_SECONDS_MAX {
            let placed = topic::apply(topic, name, self).await?;
            let Some(order) = &placed.order else {
                return Ok(placed);
            };
            let phase = order.status.as_ref().map(|list| list.phase);
            let retries = order.has_failed && Instant::now() < self.retry_until;
            if phase != Some(OrderPhase::Fixing) && !retries {
                return Ok(placed);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        topic::apply(topic, name, self).await
    }

    async fn apply_group(&self, group: &ConsumerGroup) -> Vec<String> {
        let title = format!("consumer group {}", group.group_name());
        match consumer_group::apply(group, self).await {
            Ok(placed) => failures_of(&title, group, group.spec.managed, placed.outcome),
            Err(why) => vec![format!("cannot apply {title}: {why}")],
        }
    }

    async fn apply_quota(&self, title: &str, quota: &QuotaWish) -> Vec<String> {
        let mut failures = Vec::new();
        for host in &self.hosts {
            if let Some(master) = &host.address
                && let Err(error) = quota.apply(&self.admin, master, &self.quota_tables).await
            {
                failures.push(format!("cannot apply {title} to {}: {error}", host.broker));
            }
        }
        failures
    }
}

/// An adopted object may differ from its spec, unless the spec was printed from that very object for a migration.
fn failures_of(
    title: &str,
    object: &impl Resource,
    mode: ManagedMode,
    outcome: Outcome,
) -> Vec<String> {
    let mut causes = [outcome.failed, outcome.held].concat();
    for broker in outcome.differs {
        if copied::wins(object, mode, &broker) {
            causes.push(format!(
                "{broker}: it keeps the different settings that were copied from the old cluster; correct the \
                 object, or set managed: Full"
            ));
        } else if mode == ManagedMode::Full {
            causes.push(format!(
                "{broker}: it reports other settings than it was sent; start again to retry"
            ));
        }
    }
    causes
        .iter()
        .map(|cause| format!("cannot apply {title} to {cause}"))
        .collect()
}
