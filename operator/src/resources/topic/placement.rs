//! Brings a topic to the broker groups that it is meant for.
//!
//! **Invariant:** no group accepts sends before the topic's consumer groups have an offset at its beginning there.
//! Every step follows from what the brokers report, so the caller may stop between any two.

use super::order::{self, Order};
use super::{harmless, shrinks};
use crate::resources::brokers::{Brokers, Master};
use crate::resources::copied;
use crate::resources::lite::ExpiryWish;
use crate::resources::outcome::Outcome;
use crate::resources::quota::QuotaWish;
use crate::resources::retention::{Applied, RetentionWish};
use futures::future::join_all;
use rmq_admin::{AdminClient, AskError, Groups};
use rmq_operator_api::{ManagedMode, Topic};
use rmq_protocol::body::{PERM_WRITE, TopicConfig};
use rmq_protocol::lite::Binding;
use rmq_protocol::order::is_kept;
use rmq_types::{GroupName, QueueOffset, TopicName, system};

/// Where a topic is after [`apply`].
#[derive(Debug)]
pub struct Placed {
    /// The groups that it is meant for.
    pub homes: Vec<Place>,
    /// The result on each of those.
    pub outcome: Outcome,
    /// Its fixed list of queues, if it has one.
    pub order: Option<Order>,
    /// The remaining groups, which may still have it.
    pub(crate) others: Vec<Place>,
    pub(crate) readers: Readers,
}

impl Placed {
    /// The addresses of the masters that have the topic; none if one of them is unknown.
    pub(crate) fn holders(&self) -> Option<Vec<String>> {
        let mut places = self.homes.iter().chain(&self.others);
        if places.any(|place| place.found.is_err()) {
            return None;
        }
        let former = found(&self.others).filter(|other| other.config.is_some());
        let holders = found(&self.homes).chain(former);
        Some(holders.map(|holder| holder.address.clone()).collect())
    }
}

/// A broker group, and what it had of the topic before [`apply`].
#[derive(Debug)]
pub struct Place {
    pub(crate) index: i32,
    /// The group's name in routes.
    pub broker: String,
    /// What its master reported, or why it did not.
    pub found: Result<Found, String>,
}

/// A master that responded.
#[derive(Debug)]
pub struct Found {
    /// Where it listens.
    pub address: String,
    /// Its settings of the topic, if it has the topic.
    pub config: Option<TopicConfig>,
}

/// The consumer groups that read the topic anywhere.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    pub(crate) groups: Groups,
    /// Why there may be more.
    pub(crate) doubt: Option<String>,
}

/// Creates or updates a topic on the groups that it is meant for. The error says what is wrong with its spec.
pub async fn apply(
    topic: &Topic,
    name: &TopicName,
    brokers: &dyn Brokers,
) -> Result<Placed, String> {
    let quota = QuotaWish::of_topic(topic)?;
    let retention = RetentionWish::of_topic(topic)?;
    let expiry = ExpiryWish::of(topic)?;
    let placement = Placement {
        topic,
        name,
        brokers,
        admin: brokers.admin(),
        quota: quota.as_ref(),
        retention: retention.as_ref(),
        expiry: expiry.as_ref(),
    };
    Ok(Box::pin(placement.place_all()).await)
}

/// One topic with its checked settings, and its brokers.
#[derive(Clone, Copy)]
struct Placement<'a> {
    topic: &'a Topic,
    name: &'a TopicName,
    brokers: &'a dyn Brokers,
    admin: &'a AdminClient,
    quota: Option<&'a QuotaWish>,
    retention: Option<&'a RetentionWish>,
    expiry: Option<&'a ExpiryWish>,
}

impl Placement<'_> {
    async fn place_all(self) -> Placed {
        let (places, order) = Box::pin(self.places()).await;
        let chosen = &self.topic.spec.groups;
        let is_home = |place: &Place| match &order {
            Some(order) => order.homes.contains_key(&place.broker),
            None => chosen.is_empty() || chosen.contains(&place.index),
        };
        let (homes, others): (Vec<_>, Vec<_>) = places.into_iter().partition(is_home);
        let readers = Box::pin(self.readers(&homes, &others)).await;
        let mut outcome = Outcome::default();
        for home in &homes {
            Box::pin(self.arrive(home, &readers, &mut outcome)).await;
        }
        Placed {
            homes,
            outcome,
            order,
            others,
            readers,
        }
    }

    /// What each group has of the topic, after its fixed list was seen to.
    async fn places(self) -> (Vec<Place>, Option<Order>) {
        let masters = || self.brokers.masters().into_iter();
        let places = join_all(masters().map(|it| self.place(it))).await;
        let keeps = |it: &Found| it.config.iter().any(|it| is_kept(&it.attributes));
        let is_on = order::reported(self.topic).is_some() || found(&places).any(keeps);
        if !is_on && self.topic.spec.keep_order != Some(true) {
            return (places, None);
        }
        let subject = order::Subject {
            admin: self.admin,
            name: self.name,
            topic: self.topic,
            hosts: &self.brokers.hosts(),
            cluster_generation: self.brokers.cluster_generation(),
        };
        let order = Order::align(subject).await;
        (join_all(masters().map(|it| self.place(it))).await, order)
    }

    async fn readers(self, homes: &[Place], others: &[Place]) -> Readers {
        let mut readers = Readers::default();
        if found(homes).any(|home| self.is_new(home) || shrinks(self.topic, home.config.as_ref()))
            || found(others).any(|other| other.config.is_some())
        {
            for place in homes.iter().chain(others) {
                self.add_readers(place, &mut readers).await;
            }
            for master in self.brokers.draining_masters() {
                let place = self.place(master).await;
                self.add_readers(&place, &mut readers).await;
            }
        }
        readers
    }

    async fn place(self, master: Master) -> Place {
        let Master {
            index,
            broker,
            address,
        } = master;
        let found = match address {
            Ok(address) => match self.admin.topic_config(&address, self.name).await {
                Ok(config) => Ok(Found { address, config }),
                Err(error) => Err(error.to_string()),
            },
            Err(reason) => Err(reason),
        };
        Place {
            index,
            broker,
            found,
        }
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
            changes && has.perm & PERM_WRITE == 0 && *has != harmless(self.topic, Some(has))
        };
        home.config.as_ref().is_none_or(closed)
    }

    async fn arrive(
        self,
        Place { broker, found, .. }: &Place,
        readers: &Readers,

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
            (Ok(home), _) => self.apply(home, &readers.groups).await,
        };
        outcome.record(broker.clone(), same);
    }

    /// The retention and the expiry come last, so that a wait for a confirmation holds up nothing else.
    async fn apply(self, home: &Found, readers: &Groups) -> Result<Applied, AskError> {
        let mut is_same = self.make(home, readers).await?;
        if let Some(quota) = self.quota {
            let quotas = self.brokers.quota_tables();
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

    /// Whether the broker has the topic as [`harmless`] gives it, afterwards.
    async fn make(self, home: &Found, readers: &Groups) -> Result<bool, AskError> {
        let (admin, at) = (self.admin, &home.address);
        let wanted = harmless(self.topic, home.config.as_ref());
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
        Ok(now.is_some_and(|now| harmless(self.topic, Some(&now)) == now))
    }

    /// Gives the broker each reader's settings and its first offsets, before the new queues take a send.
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

fn found(places: &[Place]) -> impl Iterator<Item = &Found> {
    places.iter().filter_map(|place| place.found.as_ref().ok())
}
