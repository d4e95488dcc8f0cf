//! A topic comes to the broker groups that it is meant for, and leaves the others.
//!
//! **Invariant:** no group is closed before one that is meant takes sends, and none takes them before the
//! topic's consumer groups have a place at its beginning there. Every step is read off the brokers, so that an
//! operator may end between any two.

use super::order::{self, Order};
use super::{Details, Looked};
use crate::live::masters::{self, Master};
use crate::live::objects::Parts;
use crate::resources::copied;
use crate::resources::lite::{self, ExpiryWish};
use crate::resources::outcome::Outcome;
use crate::resources::quota::{QuotaTables, QuotaWish};
use crate::resources::retention::{self, Applied, RetentionWish};
use crate::runtime::context::Context;
use futures::future::join_all;
use rmq_admin::{AdminClient, AskError, Groups};
use rmq_operator_api::{
    LeavingGroup, ManagedMode, RocketMQCluster, ScaleInSpec, StoredStatus, Topic, TopicType,
};
use rmq_protocol::body::{PERM_WRITE, TopicConfig};
use rmq_protocol::lite::Binding;
use rmq_protocol::order::is_kept;
use rmq_types::{GroupName, QueueOffset, TopicName, system};

/// One topic, and who asks its brokers.
#[derive(Clone, Copy)]
pub(super) struct Placement<'a> {
    pub(super) topic: &'a Topic,
    pub(super) name: &'a TopicName,
    pub(super) admin: &'a AdminClient,
    pub(super) quota: Option<&'a QuotaWish>,
    pub(super) retention: Option<RetentionWish>,
    pub(super) expiry: Option<ExpiryWish>,
    pub(super) scale_in: &'a ScaleInSpec,
    /// Whether the status may change for new figures alone; the same throughout one reconcile.
    pub(super) are_figures_due: &'a (dyn Fn() -> bool + Sync),
}

/// A broker group, and what its master has of the topic; the error is why nobody knows.
struct Place {
    broker: String,
    found: Result<Found, String>,
}

pub(super) struct Found {
    pub(super) address: String,
    pub(super) config: Option<TopicConfig>,
}

/// The consumer groups that read the topic anywhere.
#[derive(Default)]
pub(super) struct Readers {
    pub(super) groups: Groups,
    /// Why there may be more.
    pub(super) doubt: Option<String>,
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
        let parts = Parts { context, cluster };
        let (places, order) = Box::pin(self.places(parts)).await;
        let (mut homes, mut others, mut takes_sends) = (Vec::new(), Vec::new(), false);
        for (index, place) in (0..).zip(places) {
            let is_listed = order
                .as_ref()
                .map(|it| it.homes.contains_key(&place.broker));
            if is_listed.unwrap_or(meant.is_empty() || meant.contains(&index)) {
                let group = parts.group(index);
                takes_sends |= group.is_some_and(|it| it.status.is_some_and(|it| it.writable));
                homes.push(place);
            } else {
                others.push(place);
            }
        }
        let readers = Box::pin(self.readers(parts, &homes, &others)).await;
        for home in &homes {
            Box::pin(self.arrive(home, &readers, &context.quota_tables, &mut outcome)).await;
        }
        let holders = holders(&homes, &others);
        let stored = Box::pin(self.stored(cluster, holders.as_deref())).await;
        let lite_topics = match holders.filter(|_| self.topic.spec.kind == TopicType::Lite) {
            Some(holders) => Box::pin(lite::count(self.admin, &holders, self.name)).await,
            None => None,
        };
        if let Some(why) = order.as_ref().and_then(|it| it.wait.clone()) {
            outcome.pending.push(why);
            (homes, others) = (Vec::new(), Vec::new());
        }
        let may_close = takes_sends && outcome.verdict().0;
        let shrinking = Box::pin(self.shrink_all(&homes, &readers, &mut outcome)).await;
        let mut leaving = Vec::new();
        for Place { broker, found } in others {
            // It stays as it is told through a look that fails: its time is not counted anew.
            let mut told = told(self.topic.status.as_ref().map(|it| &it.leaving), &broker);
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
        let details = Details {
            leaving,
            shrinking,
            order: order.and_then(|it| it.report(self.topic)),
            stored,
            lite_topics,
        };
        (outcome, details)
    }

    /// What each group has of the topic, after its fixed list was seen to.
    async fn places(self, parts: Parts<'_>) -> (Vec<Place>, Option<Order>) {
        let masters = || masters::masters(parts.context, parts.cluster).into_iter();
        let places = join_all(masters().map(|it| self.place(it))).await;
        let keeps = |it: &Found| it.config.iter().any(|it| is_kept(&it.attributes));
        let is_on = order::reported(self.topic).is_some() || found(&places).any(keeps);
        if !is_on && self.topic.spec.keep_order != Some(true) {
            return (places, None);
        }
        let order = Order::align((self.admin, self.name, self.topic, &order::hosts(parts))).await;
        (join_all(masters().map(|it| self.place(it))).await, order)
    }

    async fn readers(self, parts: Parts<'_>, homes: &[Place], others: &[Place]) -> Readers {
        let mut readers = Readers::default();
        if found(homes).any(|home| self.is_new(home) || self.shrinks(home))
            || found(others).any(|other| other.config.is_some())
        {
            for place in homes.iter().chain(others) {
                self.add_readers(place, &mut readers).await;
            }
            for master in masters::masters_that_go(parts.context, parts.cluster) {
                let place = self.place(master).await;
                self.add_readers(&place, &mut readers).await;
            }
        }
        readers
    }

    async fn shrink_all(
        self,
        homes: &[Place],
        readers: &Readers,
        outcome: &mut Outcome,
    ) -> Vec<LeavingGroup> {
        let mut shrinking = Vec::new();
        for Place { broker, found } in homes {
            let mut told = told(self.topic.status.as_ref().map(|it| &it.shrinking), broker);
            if let Ok(home) = found {
                if !self.shrinks(home) {
                    continue;
                }
                // Queues that were open until now get a quiet period of their own.
                let writes = home.config.as_ref().map(|it| it.write_queue_nums);
                told.take_if(|_| writes > Some(self.topic.spec.write_queues));
                if outcome.applied.contains(broker) {
                    let wait = self.shrink((broker, home), readers, &mut told).await;
                    let wait = wait.unwrap_or_else(|error| Some(error.to_string()));
                    outcome.pending.extend(wait.map(|why| {
                        format!("{broker} keeps serving the queues that the spec removes: {why}")
                    }));
                }
            }
            shrinking.extend(told);
        }
        shrinking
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
        let wanted: Vec<_> = names.iter().map(String::as_str).collect();
        let mut groups = self.admin.groups_including(at, &wanted).await?;
        groups.retain(|name, _| names.contains(name));
        Ok(groups)
    }

    /// Whether it is not there, or closed and to be changed: on its way in, or on its way back.
    fn is_new(self, home: &Found) -> bool {
        let closed = |has: &TopicConfig| {
            let changes = self.topic.spec.managed == ManagedMode::Full;
            changes && has.perm & PERM_WRITE == 0 && *has != self.harmless(Some(has))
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
            (Ok(Found { config: None, .. }), _)
                if copied::wins(self.topic, self.topic.spec.managed, broker) =>
            {
                return outcome
                    .failed
                    .push(format!("{broker}: {}", copied::DELETED));
            }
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

    /// Whether the broker has the topic as [`Self::harmless`] gives it, afterwards.
    async fn make(self, home: &Found, readers: &Groups) -> Result<bool, AskError> {
        let (admin, at) = (self.admin, &home.address);
        let wanted = self.harmless(home.config.as_ref());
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
        let now = admin.topic_config(at, self.name).await?;
        Ok(now.is_some_and(|now| self.harmless(Some(&now)) == now))
    }

    /// Brings the readers along. Brokers before 0.3.0 would let one without an offset begin at the end of a queue.
    async fn seat(self, at: &str, readers: &Groups, queues: i32) -> Result<(), AskError> {
        let (admin, topic) = (self.admin, self.name);
        let names: Vec<_> = readers.keys().map(String::as_str).collect();
        let known = admin.groups_including(at, &names).await?;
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
}

/// What a list in the status says of a broker.
fn told(groups: Option<&Vec<LeavingGroup>>, broker: &str) -> Option<LeavingGroup> {
    groups?.iter().find(|group| group.broker == broker).cloned()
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
