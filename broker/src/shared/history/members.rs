//! What each member of a group subscribes to.
//!
//! The broker filters by one subscription for the whole group, and clients share the queues as if all of them
//! read the same topics. Members that disagree therefore lose messages or leave queues unread.

use std::collections::{BTreeMap, HashMap};

use rmq_protocol::body::{Expression, MessageModel, Subscribers, SubscriptionData, Subscriptions};
use rmq_types::system;

use super::History;
use crate::shared::session::Sessions;

/// The members of one group, by client ID. Some of them may have left.
#[derive(Debug, Default)]
pub(super) struct Members {
    by_client: HashMap<String, Subscriptions>,
    /// A member was added since those that had left were last removed.
    has_grown: bool,
}

impl Members {
    fn conflicts(&self, connected: Vec<String>) -> Vec<Subscribers> {
        let mut alike: BTreeMap<&Subscriptions, Vec<String>> = BTreeMap::new();
        for client in connected {
            if let Some(subscriptions) = self.by_client.get(&client) {
                alike.entry(subscriptions).or_default().push(client);
            }
        }
        if alike.len() < 2 {
            return Vec::new();
        }
        let subscribers = alike
            .into_iter()
            .map(|(subscriptions, clients)| Subscribers {
                clients,
                subscriptions: subscriptions.clone(),
            });
        subscribers.collect()
    }
}

impl History {
    /// Takes the subscriptions of a member's heartbeat, and warns if they begin to conflict with another's.
    pub(crate) fn note_subscriptions(
        &self,
        sessions: &Sessions,
        (group, client): (&str, &str),
        model: MessageModel,
        list: &[SubscriptionData],
        pay: impl Fn(usize) -> bool,
    ) {
        let topics = list
            .iter()
            .filter(|one| !one.topic.starts_with(system::RETRY_PREFIX))
            .map(|one| (one.topic.clone(), Expression::of(one)));
        let new = Subscriptions {
            broadcasting: model == MessageModel::Broadcasting,
            topics: topics.collect(),
        };
        // A pull consumer that assigns its own queues subscribes to nothing.
        if new.topics.is_empty() {
            return;
        }
        self.subscribed(group, &new, pay);
        let mut groups = self.members.lock();
        let members = groups.entry(group.to_owned()).or_default();
        if members.by_client.get(client) == Some(&new) {
            return;
        }
        members.by_client.insert(client.to_owned(), new.clone());
        members.has_grown = true;
        if members.by_client.values().all(|other| *other == new) {
            return;
        }
        let conflicts = members.conflicts(sessions.consumers().client_ids(group));
        drop(groups);
        // Only the first member that subscribes in a new way is logged.
        if conflicts.iter().any(|one| one.clients == [client])
            && let Some(other) = conflicts.iter().find(|one| one.subscriptions != new)
        {
            tracing::warn!(
                group,
                client,
                subscriptions = new.to_string().as_str(),
                other_client = other.clients.first().map(String::as_str),
                other_subscriptions = other.subscriptions.to_string().as_str(),
                "members of a consumer group subscribe differently, so it may miss messages; give all \
                 members the same subscriptions, or use one group for each"
            );
        }
    }

    /// The different ways in which the connected members of a group subscribe; empty if they agree.
    pub(crate) fn conflicts(&self, sessions: &Sessions, group: &str) -> Vec<Subscribers> {
        let connected = sessions.consumers().client_ids(group);
        let groups = self.members.lock();
        groups
            .get(group)
            .map(|members| members.conflicts(connected))
            .unwrap_or_default()
    }

    pub(super) fn forget_departed_members(&self, sessions: &Sessions) {
        self.members.lock().retain(|group, members| {
            if std::mem::take(&mut members.has_grown) {
                let connected = sessions.consumers().client_ids(group);
                members
                    .by_client
                    .retain(|client, _| connected.binary_search(client).is_ok());
            }
            sessions.consumers().model(group).is_some()
        });
    }
}
