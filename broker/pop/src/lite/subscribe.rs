//! The clients of a group, and the lite topics that each subscribes to.
//!
//! **Invariant:** a refused change changes nothing, and one that adds nothing is never refused. A batch outlives the
//! subscription of its client, so the next subscriber does not overtake a message that is being processed.

use std::sync::Arc;

use rmq_types::{Moment, Timestamp};
use rustc_hash::FxHashSet;

use super::{Client, Group, Inbox, Name, Offsets, Subscriber, Turn, Waiters};
use crate::Now;

/// Clients without subscriptions count against no quota.
const CLIENTS_MAX: usize = 100_000;

/// What the group's attributes and the broker's limit say about a change.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// A lite topic has one subscriber.
    pub is_exclusive: bool,
    /// A subscriber that displaces another begins at the first message.
    pub resets_on_takeover: bool,
    /// The most lite topics of one client.
    pub client_quota: usize,
    /// How many more subscriptions the broker takes.
    pub room: usize,
}

/// Why a client or its subscriptions were refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// See [`Rules::client_quota`].
    #[error(
        "a client of this group may subscribe to at most {0} lite topics: unsubscribe from some, or raise the \
         group's lite.sub.client.quota"
    )]
    ClientQuota(usize),
    /// See [`Rules::room`].
    #[error("this broker takes no more lite subscriptions: raise maxLiteSubscriptionCount")]
    BrokerQuota,
    /// The group has too many clients.
    #[error("a lite group may have at most {CLIENTS_MAX} clients: stop some, or use another group")]
    Clients,
}

/// A client of an exclusive group that must be told to drop a lite topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Displaced {
    /// Its id.
    pub client: Name,
    /// The lite topic.
    pub topic: Name,
}

/// What tools are told about a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientView {
    /// The number of its lite topics.
    pub count: usize,
    /// Some of them.
    pub topics: Vec<Name>,
    /// It has sent its whole set.
    pub is_complete: bool,
    /// The time of its last request.
    pub accessed: Timestamp,
    /// When it last got a message.
    pub consumed: Option<Timestamp>,
}

impl<W: Waiters> Group<W> {
    /// Notes a request of a client, which may be new. Returns whether the client has sent its whole set.
    pub fn admit(&mut self, now: Now, id: &str) -> Result<bool, Refusal> {
        if let Some(client) = self.clients.get_mut(id) {
            (client.seen, client.accessed) = (now.steady, now.wall);
            return Ok(client.is_complete);
        }
        if self.clients.len() >= CLIENTS_MAX {
            return Err(Refusal::Clients);
        }
        let client = Client {
            topics: FxHashSet::default(),
            inbox: Inbox::default(),
            is_complete: false,
            seen: now.steady,
            accessed: now.wall,
            consumed: None,
        };
        self.clients.insert(id.into(), client);
        Ok(false)
    }

    /// Adds lite topics to the set of an admitted client. In an exclusive group, it displaces their subscribers.
    pub fn subscribe(
        &mut self,
        id: &str,
        topics: &FxHashSet<Name>,
        rules: Rules,
        offsets: &mut impl Offsets,
    ) -> Result<Vec<Displaced>, Refusal> {
        let mut displaced = Vec::new();
        if rules.is_exclusive {
            for topic in topics {
                displaced.extend(self.rivals(id, topic).map(|client| Displaced {
                    client: Arc::clone(client),
                    topic: Arc::clone(topic),
                }));
            }
        }
        let added = topics.iter().filter(|it| !self.has(id, it)).count();
        self.check(id, rules, (added, 0), displaced.len())?;
        for topic in topics {
            self.link(id, topic);
        }
        for Displaced { client, topic } in &displaced {
            self.unlink(client, topic);
            if rules.resets_on_takeover {
                self.void(topic);
                offsets.commit(topic, 0);
            }
        }
        for topic in topics {
            self.offer(topic, Turn::Last, offsets);
        }
        Ok(displaced)
    }

    /// Replaces the set of an admitted client. Clients repeat their sets, so this displaces nobody: the client is
    /// itself told to drop what another one holds, because it has missed that notice.
    pub fn replace(
        &mut self,
        id: &str,
        mut topics: FxHashSet<Name>,
        rules: Rules,
        offsets: &mut impl Offsets,
    ) -> Result<Vec<Displaced>, Refusal> {
        let is_taken = |topic: &Name| rules.is_exclusive && self.rivals(id, topic).next().is_some();
        let displaced = topics.extract_if(is_taken).map(|topic| Displaced {
            client: id.into(),
            topic,
        });
        let displaced: Vec<_> = displaced.collect();
        let own = self.clients.get(id).into_iter().flat_map(|it| &it.topics);
        let dropped: Vec<Name> = own.filter(|it| !topics.contains(*it)).cloned().collect();
        topics.retain(|it| !self.has(id, it));
        self.check(id, rules, (topics.len(), dropped.len()), 0)?;
        for topic in &dropped {
            self.unlink(id, topic);
            self.offer(topic, Turn::Last, offsets);
        }
        for topic in &topics {
            self.link(id, topic);
            self.offer(topic, Turn::Last, offsets);
        }
        if let Some(client) = self.clients.get_mut(id) {
            client.is_complete = true;
        }
        Ok(displaced)
    }

    /// Removes a lite topic from a client's set. With `resets`, its next subscriber begins at the first message.
    pub fn unsubscribe(&mut self, id: &str, topic: &str, resets: bool, offsets: &mut impl Offsets) {
        if self.unlink(id, topic) {
            if resets {
                self.void(topic);
                offsets.commit(topic, 0);
            }
            self.offer(topic, Turn::Last, offsets);
        }
    }

    /// Forgets a client.
    pub fn remove(&mut self, id: &str, offsets: &mut impl Offsets) {
        let Some(client) = self.clients.get(id) else {
            return;
        };
        for topic in client.topics.clone() {
            self.unsubscribe(id, &topic, false, offsets);
        }
        if let Some(client) = self.clients.remove(id) {
            client.inbox.waiters.wake_all();
        }
        if let (Some(common), true) = (&mut self.common, self.clients.is_empty()) {
            common.waiters.wake_all();
            common.ready.clear();
            self.topics.retain(|_, topic| {
                topic.ticket = None;
                topic.is_held()
            });
        }
        self.shrink();
    }

    /// Forgets the clients whose last request came before `before`, and returns their number.
    pub fn remove_silent(&mut self, before: Moment, offsets: &mut impl Offsets) -> usize {
        let silent = self.clients.iter().filter(|(_, it)| it.seen < before);
        let silent: Vec<Name> = silent.map(|(id, _)| Arc::clone(id)).collect();
        for id in &silent {
            self.remove(id, offsets);
        }
        self.shrink();
        silent.len()
    }

    /// The subscribers of a lite topic.
    pub fn subscribers(&self, topic: &str) -> impl Iterator<Item = &Name> {
        let topic = self.topics.get(topic).into_iter();
        topic.flat_map(|it| &it.subscribers).map(|it| &it.client)
    }

    /// The ids of all clients.
    pub fn clients(&self) -> impl Iterator<Item = &Name> {
        self.clients.keys()
    }

    /// A client, with at most `max` of its lite topics.
    #[must_use]
    pub fn client(&self, id: &str, max: usize) -> Option<ClientView> {
        let client = self.clients.get(id)?;
        Some(ClientView {
            count: client.topics.len(),
            topics: client.topics.iter().take(max).cloned().collect(),
            is_complete: client.is_complete,
            accessed: client.accessed,
            consumed: client.consumed,
        })
    }

    pub(super) fn is_subscribed(&self, id: &str, topic: &str) -> bool {
        self.is_wildcard() || self.has(id, topic)
    }

    fn has(&self, id: &str, topic: &str) -> bool {
        (self.clients.get(id)).is_some_and(|it| it.topics.contains(topic))
    }

    fn rivals(&self, id: &str, topic: &str) -> impl Iterator<Item = &Name> {
        self.subscribers(topic).filter(move |it| ***it != *id)
    }

    fn check(
        &self,
        id: &str,
        rules: Rules,
        (added, dropped): (usize, usize),
        displaced: usize,
    ) -> Result<(), Refusal> {
        let own = self.clients.get(id).map_or(0, |it| it.topics.len());
        if added > dropped && own + added - dropped > rules.client_quota {
            return Err(Refusal::ClientQuota(rules.client_quota));
        }
        if added.saturating_sub(dropped + displaced) > rules.room {
            return Err(Refusal::BrokerQuota);
        }
        Ok(())
    }

    fn link(&mut self, id: &str, topic: &Name) {
        let Some(id) = self.clients.get_key_value(id).map(|(id, _)| Arc::clone(id)) else {
            return;
        };
        // All subscribers share one copy of the name.
        let known = self.topics.get_key_value(topic);
        let name = Arc::clone(known.map_or(topic, |(name, _)| name));
        if (self.clients.get_mut(&id)).is_some_and(|it| it.topics.insert(Arc::clone(&name))) {
            let subscribers = &mut self.topics.entry(name).or_default().subscribers;
            subscribers.push(Subscriber {
                client: id,
                ticket: None,
            });
            self.subscriptions += 1;
        }
    }

    /// Says whether the client was subscribed.
    fn unlink(&mut self, id: &str, name: &str) -> bool {
        let (Some(client), Some(topic)) = (self.clients.get_mut(id), self.topics.get_mut(name))
        else {
            return false;
        };
        let Some(index) = topic.subscribers.iter().position(|it| *it.client == *id) else {
            return false;
        };
        if let Some(ticket) = topic.subscribers.swap_remove(index).ticket {
            client.inbox.ready.remove(&ticket);
        }
        client.topics.remove(name);
        self.subscriptions -= 1;
        true
    }
}
