//! A topic comes to the broker groups that it is meant for, and leaves the others.
//!
//! **Invariant:** no group is closed before one that is meant takes sends, and none takes them before the
//! topic's consumer groups have a place at its beginning there. Every step is read off the brokers, so that an
//! operator may end between any two.

use super::departure::{Remains, longest_delay};
use super::{Details, Looked, wanted};
use crate::run::cluster::objects::Parts;
use crate::run::observe::backlog::sum;
use crate::run::resources::broker_object::{self, Master, Outcome};
use crate::run::resources::lite::{self, ExpiryWish};
use crate::run::resources::quota::{QuotaTables, QuotaWish};
use crate::run::resources::retention::{self, Applied, RetentionWish};
use crate::run::runtime::context::Context;
use crate::status::{rounded, time, timestamp};
use rmq_admin::{AdminClient, AskError, Groups};
use rmq_operator_api::{
    LeavingGroup, ManagedMode, ObjectDeletionPolicy, RocketMQCluster, StoredStatus, Topic,
    TopicType,
};
use rmq_protocol::body::{PERM_WRITE, TopicConfig};
use rmq_protocol::lite::Binding;
use rmq_types::pop::PopTopic;
use rmq_types::{Clock as _, GroupName, QueueOffset, SystemClock, Timestamp, TopicName, system};
use std::time::Duration;

/// One topic, and who asks its brokers.
#[derive(Clone, Copy)]
pub(super) struct Placement<'a> {
    pub(super) topic: &'a Topic,
    pub(super) name: &'a TopicName,
    pub(super) admin: &'a AdminClient,
    pub(super) quota: Option<&'a QuotaWish>,
    pub(super) retention: Option<RetentionWish>,
    pub(super) expiry: Option<ExpiryWish>,
    /// The cluster's `scaleIn.quietPeriod`.
    pub(super) quiet_period: Duration,
}

/// A broker group, and what its master has of the topic; the error is why nobody knows.
struct Place {
    broker: String,
    found: Result<Found, String>,
}

struct Found {
    address: String,
    config: Option<TopicConfig>,
}

/// The consumer groups that read the topic anywhere.
#[derive(Default)]
struct Readers {
    groups: Groups,
    /// Why there may be more.
    doubt: Option<String>,
}

impl Placement<'_> {
    /// One look.
    pub(super) async fn look(self, context: &Context, cluster: &RocketMQCluster) -> Looked {
        let (meant, count) = (&self.topic.spec.groups, cluster.spec.brokers.groups);
        let mut outcome = Outcome::default();
        for index in meant.iter().filter(|index| **index >= count) {
            let text = format!("the cluster has no group {index}");
            outcome.failed.push(text);
        }
        let (mut homes, mut others, mut takes_sends) = (Vec::new(), Vec::new(), false);
        for (index, master) in (0..).zip(broker_object::masters(context, cluster)) {
            if meant.is_empty() || meant.contains(&index) {
                let group = Parts { context, cluster }.group(index);
                takes_sends |= group.is_some_and(|it| it.status.is_some_and(|it| it.writable));
                homes.push(self.place(master).await);
            } else {
                others.push(self.place(master).await);
            }
        }
        let mut readers = Readers::default();
        if found(&homes).any(|home| self.is_new(home))
            || found(&others).any(|other| other.config.is_some())
        {
            for place in homes.iter().chain(&others) {
                self.add_readers(place, &mut readers).await;
            }
            for master in broker_object::masters_that_go(context, cluster) {
                let place = self.place(master).await;
                self.add_readers(&place, &mut readers).await;
            }
        }
        for home in &homes {
            Box::pin(self.arrive(home, &readers, &context.quota_tables, &mut outcome)).await;
        }
        let holders = holders(&homes, &others);
        let stored = Box::pin(self.stored(cluster, holders.as_deref())).await;
        let lite_topics = match holders.filter(|_| self.topic.spec.kind == TopicType::Lite) {
            Some(holders) => Box::pin(lite::count(self.admin, &holders, self.name)).await,
            None => None,
        };
        let may_close = takes_sends && outcome.verdict().0;
        let mut leaving = Vec::new();
        for Place { broker, found } in others {
            // It stays as it is told through a look that fails: its time is not counted anew.
            let mut told = self.told(&broker).cloned();
            let left = match found {
                Ok(found) => {
                    let left = self.leave((&broker, found), may_close, &readers, &mut told);
                    left.await.unwrap_or_else(|error| Some(error.to_string()))
                }
                Err(reason) => Some(reason),
            };
            let left = left.map(|why| format!("the topic is leaving {broker}: {why}"));
            outcome.pending.extend(left);
            leaving.extend(told);
        }
        self.steady(context, &mut leaving);
        let details = Details {
            leaving,
            stored,
            lite_topics,
        };
        (outcome, details)
    }

    /// Only for those who use retention: an older CRD refuses a status with this field.
    async fn stored(
        self,
        cluster: &RocketMQCluster,
        holders: Option<&[String]>,
    ) -> Option<StoredStatus> {
        let default = (cluster.spec.archive.as_ref()).and_then(|it| it.retention.as_ref());
        self.topic.spec.retention.as_ref().or(default)?;
        retention::stored(self.admin, holders?, self.name).await
    }

    async fn place(self, Master { broker, address }: Master) -> Place {
        let found = match address {
            Ok(address) => match self.admin.topic_config(&address, self.name).await {
                Ok(config) => Ok(Found { address, config }),
                Err(error) => Err(error.to_string()),
            },
            Err(reason) => Err(reason),
        };
        Place { broker, found }
    }

    async fn add_readers(self, place: &Place, readers: &mut Readers) {
        let asked = match &place.found {
            Ok(Found { config: None, .. }) => return,
            Ok(found) => self.readers_at(&found.address).await.ok(),
            Err(_) => None,
        };
        match asked {
            Some(groups) => readers.groups.extend(groups),
            None => {
                readers.doubt = Some(format!(
                    "cannot list the topic's consumer groups on {}",
                    place.broker
                ));
            }
        }
    }

    async fn readers_at(self, at: &str) -> Result<Groups, AskError> {
        let mut names = self.admin.readers_at(at, self.name).await?;
        names.retain(|name| !system::is_system_group(name));
        if names.is_empty() {
            return Ok(Groups::new());
        }
        let mut groups = self.admin.groups_at(at).await?;
        groups.retain(|name, _| names.contains(name));
        Ok(groups)
    }

    /// Whether it is not there, or closed and to be changed: on its way in, or on its way back.
    fn is_new(self, home: &Found) -> bool {
        let closed = |has: &TopicConfig| {
            let changes = self.topic.spec.managed == ManagedMode::Full;
            changes && has.perm & PERM_WRITE == 0 && *has != wanted(self.topic, Some(has))
        };
        home.config.as_ref().is_none_or(closed)
    }

    async fn arrive(
        self,
        Place { broker, found }: &Place,
        readers: &Readers,
        quotas: &QuotaTables,
        outcome: &mut Outcome,
    ) {
        // A topic of all groups does not wait for one that is down.
        let doubt = (readers.doubt.as_ref()).filter(|_| !self.topic.spec.groups.is_empty());
        let same = match (found, doubt) {
            (Err(why), _) => return outcome.failed.push(format!("{broker}: {why}")),
            (Ok(home), Some(why)) if self.is_new(home) => {
                return outcome.failed.push(format!("{broker}: {why}"));
            }
            (Ok(home), _) => self.apply(home, &readers.groups, quotas).await,
        };
        outcome.record(broker.clone(), same);
    }

    /// The retention and the expiry come last, so that a wait for a confirmation holds up nothing else.
    async fn apply(
        self,
        home: &Found,
        readers: &Groups,
        quotas: &QuotaTables,
    ) -> Result<Applied, AskError> {
        let mut is_same = self.make(home, readers).await?;
        if let Some(quota) = self.quota {
            is_same &= quota.apply(self.admin, &home.address, quotas).await?;
        }
        if !is_same {
            return Ok(Applied::Differs);
        }
        let mut applied = Applied::Yes;
        if let Some(wish) = self.retention {
            applied = wish.apply(self.admin, &home.address, self.name).await?;
        }
        if let Some(wish) = self.expiry {
            applied = applied.and(wish.apply(self.admin, &home.address, self.name).await?);
        }
        Ok(applied)
    }

    /// Whether the broker has the topic as it is written, afterwards.
    async fn make(self, home: &Found, readers: &Groups) -> Result<bool, AskError> {
        let (admin, at) = (self.admin, &home.address);
        let wanted = wanted(self.topic, home.config.as_ref());
        let changes = self.topic.spec.managed == ManagedMode::Full;
        match &home.config {
            Some(has) if *has == wanted => return Ok(true),
            Some(_) if !changes => return Ok(false),
            _ => {}
        }
        if changes && self.is_new(home) && !readers.is_empty() {
            let mut closed = wanted.clone();
            closed.perm &= !PERM_WRITE;
            admin.put_topic_config(at, &closed).await?;
            self.seat(at, readers, closed.read_queue_nums).await?;
        }
        admin.put_topic_config(at, &wanted).await?;
        Ok(admin.topic_config(at, self.name).await?.as_ref() == Some(&wanted))
    }

    /// A consumer without an offset may begin at the end of a queue, and miss what was sent before it came.
    async fn seat(self, at: &str, readers: &Groups, queues: i32) -> Result<(), AskError> {
        let (admin, topic) = (self.admin, self.name);
        let known = admin.groups_at(at).await?;
        for (name, config) in readers {
            if !known.contains_key(name) {
                admin.put_group_config(at, config).await?;
            }
            // Lite consumers never read the parent's own queues, so an offset there would lag for ever.
            let (Ok(group), None) = (GroupName::parse(name), Binding::of(&config.attributes))
            else {
                continue;
            };
            for queue in 0..queues.unsigned_abs() {
                if admin.committed(at, &group, topic, queue).await?.is_none() {
                    let first = QueueOffset::default();
                    admin.commit(at, &group, topic, queue, first).await?;
                }
            }
        }
        Ok(())
    }

    /// The next step away from a broker; says what is still waited for, and keeps what is `told` of it true.
    async fn leave(
        self,
        (broker, Found { address, config }): (&str, Found),
        may_close: bool,
        readers: &Readers,
        told: &mut Option<LeavingGroup>,
    ) -> Result<Option<String>, AskError> {
        let waits = |why: &str| Ok(Some(why.to_owned()));
        let Some(mut config) = config else {
            *told = None;
            return Ok(None);
        };
        if config.perm & PERM_WRITE != 0 {
            *told = None;
        }
        if self.topic.spec.managed == ManagedMode::AdoptOnly {
            return waits("the group still has the topic (managed: AdoptOnly)");
        }
        if !may_close {
            return waits("the target groups do not accept sends yet");
        }
        let closed = self.topic.spec.permission.bits() & !PERM_WRITE;
        if config.perm != closed {
            config.perm = closed;
            self.admin.put_topic_config(&address, &config).await?;
        }
        let now = SystemClock.now();
        let group = told.get_or_insert_with(|| LeavingGroup {
            broker: broker.to_owned(),
            closed_at: time(now),
            remaining_messages: 0,
        });
        if let Some(doubt) = &readers.doubt {
            return waits(doubt);
        }
        let times = (timestamp(&group.closed_at), now);
        let remains = self.remains(&address, &readers.groups, times).await?;
        group.remaining_messages = rounded(remains.messages());
        let wait = remains.wait(self.quiet_period);
        if wait.is_none() && self.topic.spec.deletion_policy == ObjectDeletionPolicy::Delete {
            self.admin.delete_topic_of(&address, self.name).await?;
            tracing::info!(
                topic = self.name.as_str(),
                broker,
                "deleted the topic from a group that it has left"
            );
            *told = None;
        }
        Ok(wait.map(|wait| wait.to_string()))
    }

    /// Asked in the order in which a message moves: from its delay to its queue, and from there to retries.
    async fn remains(
        self,
        at: &str,
        readers: &Groups,
        (closed_at, now): (Timestamp, Timestamp),
    ) -> Result<Remains, AskError> {
        let admin = self.admin;
        let (config, runtime) = tokio::try_join!(admin.broker_config(at), admin.runtime(at))?;
        let levels = config.get("messageDelayLevel").map_or("", String::as_str);
        let mut remains = Remains {
            longest_delay: longest_delay(levels, &runtime),
            undelivered: runtime.undelivered(Some(self.name)),
            ..Remains::default()
        };
        for group in readers.keys().filter_map(|it| GroupName::parse(it).ok()) {
            let mut unread = Vec::new();
            for form in [PopTopic::Normal, PopTopic::RetryV1, PopTopic::RetryV2] {
                let stored = form.stored_topic(self.name.as_str(), group.as_str());
                if let Ok(stored) = TopicName::parse(&stored) {
                    unread.push(admin.unread_at(at, &group, &stored).await?);
                }
            }
            let group = group.as_str().to_owned();
            remains.unread.insert(group, sum(unread.into_iter()));
        }
        // Last: whatever was sent meanwhile shows here.
        let queues = admin.topic_status_at(at, self.name).await?;
        let newest = queues.iter().filter_map(|queue| queue.last_stored_at).max();
        let quiet = now.since(newest.map_or(closed_at, |newest| newest.max(closed_at)));
        remains.quiet_for = Duration::from_millis(u64::try_from(quiet).unwrap_or_default());
        remains.stored = sum(queues.iter().map(|it| it.max.saturating_sub(it.min)));
        Ok(remains)
    }

    /// What the status says of a broker.
    fn told(&self, broker: &str) -> Option<&LeavingGroup> {
        let leaving = &self.topic.status.as_ref()?.leaving;
        leaving.iter().find(|group| group.broker == broker)
    }

    /// Keeps the figures that the status has until new ones are due.
    fn steady(self, context: &Context, leaving: &mut [LeavingGroup]) {
        let told = |group: &LeavingGroup| {
            let told = self.told(&group.broker);
            told.map_or(group.remaining_messages, |told| told.remaining_messages)
        };
        let moved = leaving.iter().any(|it| it.remaining_messages != told(it));
        if moved && !context.figures.are_due(self.topic) {
            for group in leaving {
                group.remaining_messages = told(group);
            }
        }
    }
}

fn found(places: &[Place]) -> impl Iterator<Item = &Found> {
    places.iter().filter_map(|place| place.found.as_ref().ok())
}

/// The addresses of the masters that have the topic; none if one of them is unknown.
fn holders(homes: &[Place], others: &[Place]) -> Option<Vec<String>> {
    if homes.iter().chain(others).any(|it| it.found.is_err()) {
        return None;
    }
    let holders = found(homes).chain(found(others).filter(|it| it.config.is_some()));
    Some(holders.map(|it| it.address.clone()).collect())
}
