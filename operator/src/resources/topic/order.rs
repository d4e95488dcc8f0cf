//! A `Topic` with a fixed list of queues, for the operator and for `up`.
//!
//! **Invariant:** the brokers carry a change out. This only asks for a list and reads how far they are, so it may end
//! at any point, and asking for the current list again cancels a change that has not begun.

use crate::model::{Change, Consent};
use crate::resources::brokers::Host;
use kube::ResourceExt as _;
use rmq_admin::{AdminClient, OrderError, OrderPhase, OrderStatus, QueueCounts, TopicChange};
use rmq_operator_api::keys::ANNOTATION_ALLOW_PAUSE;
use rmq_operator_api::{
    ManagedMode, PendingConfirmation, Topic, TopicOrderStatus, TopicSpec, TopicType,
};
use rmq_protocol::order::{ATTRIBUTE, is_kept};
use rmq_types::TopicName;

/// Pure: the spec's groups that stay. If it names none, those of `list` that stay, or else all that stay.
fn wanted_list(hosts: &[Host], spec: &TopicSpec, list: &QueueCounts) -> QueueCounts {
    let staying = || hosts.iter().filter(|it| !it.leaves);
    let is_listed = |host: &Host| list.contains_key(&host.broker);
    let is_meant = |host: &&Host| match spec.groups[..] {
        [] => is_listed(host) || !staying().any(is_listed),
        _ => spec.groups.contains(&host.index),
    };
    let entry = |host: &Host| (host.broker.clone(), spec.write_queues.unsigned_abs());
    staying().filter(is_meant).map(entry).collect()
}

/// A topic, and the cluster that it is in.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) admin: &'a AdminClient,
    pub(crate) name: &'a TopicName,
    pub(crate) topic: &'a Topic,
    pub(crate) hosts: &'a [Host],
    pub(crate) cluster_generation: i64,
}

/// Where a topic with a fixed list stands.
#[derive(Debug, Default)]
pub struct Order {
    /// The groups that get the rest of its spec.
    pub homes: QueueCounts,
    /// What the brokers report; none for a topic that they do not have yet.
    pub status: Option<OrderStatus>,
    /// Why the list is not yet as the spec says. No queue is taken away meanwhile.
    pub wait: Option<String>,
    /// Whether a failed request is the cause of that wait.
    pub has_failed: bool,
    /// The confirmation that would end that wait.
    pub(crate) request: Option<PendingConfirmation>,
}

impl Order {
    /// Applies `keepOrder`, `groups` and `writeQueues`. Returns nothing for a topic without a fixed list.
    pub(crate) async fn align(subject: Subject<'_>) -> Option<Self> {
        let mut order = Self::default();
        let wait = match order.switch(subject).await {
            Ok(false) => return None,
            Ok(true) => order.ask(subject).await,
            Err(error) => Err(error),
        };
        order.has_failed = matches!(wait, Err(OrderError::Ask(_) | OrderError::NameServer(_)));
        order.wait = wait.unwrap_or_else(|error| Some(format!("keepOrder: {error}")));
        Some(order)
    }

    /// Turns the attribute on or off wherever the topic is. Returns whether it has, or is to get, a fixed list.
    async fn switch(&mut self, subject: Subject<'_>) -> Result<bool, OrderError> {
        let Subject {
            admin,
            name,
            topic,
            hosts,
            ..
        } = subject;
        let spec = &topic.spec;
        let mut copies = Vec::new();
        let mut silent = None;
        for host in hosts {
            if let Some(at) = &host.address
                && let Ok(config) = admin.topic_config(at, name).await
            {
                copies.extend(config.map(|it| (host, at, is_kept(&it.attributes))));
            } else {
                silent = Some(format!("{} is not ready", host.broker));
            }
        }
        let is_on = copies.iter().any(|(.., is_on)| *is_on);
        let may_be_on = is_on || (silent.is_some() && reported(topic).is_some());
        let keeps = spec.keep_order.unwrap_or(may_be_on);
        if let Some(why) = silent.filter(|_| keeps && !is_on) {
            // The first list would lack that group.
            return Err(OrderError::Waits(why));
        }
        let mut change = TopicChange::default();
        if keeps {
            change.set.insert(ATTRIBUTE.to_owned(), "true".to_owned());
        } else {
            change.remove.insert(ATTRIBUTE.to_owned());
        }
        for (_, at, is_on) in &copies {
            if spec.keep_order == Some(!is_on) && spec.managed == ManagedMode::Full {
                admin.alter_topic_at(at, name, &change).await?;
            }
        }
        let mut homes = wanted_list(hosts, spec, &QueueCounts::new());
        if keeps && !copies.is_empty() {
            // To spread the topic now would move keys.
            homes.retain(|broker, _| copies.iter().any(|it| it.0.broker == *broker));
            let status = admin.order_status(name).await?;
            self.status = Some(status.ok_or_else(|| OrderError::NotKept(name.clone()))?);
        }
        self.homes = homes;
        Ok(keeps)
    }

    async fn ask(&mut self, subject: Subject<'_>) -> Result<Option<String>, OrderError> {
        let Subject {
            admin,
            name,
            topic,
            hosts,
            cluster_generation,
        } = subject;
        let Some(status) = &self.status else {
            return Ok(Some("the list of queues is Fixing".to_owned()));
        };
        if status.phase != OrderPhase::Fixing {
            self.homes.clone_from(&status.queues);
        }
        let wanted = wanted_list(hosts, &topic.spec, &status.queues);
        let is_closed = |it: &&Host| it.address.is_none() && wanted.contains_key(&it.broker);
        let is_gone = |name: &&String| hosts.iter().all(|it| it.broker != **name);
        // Asking again gives the topic back to a wanted group that has lost it.
        let is_stalled = status.wanted.is_some() && !status.waits_for.is_empty();
        if status.phase == OrderPhase::Fixing || (*status.target() == wanted && !is_stalled) {
            return Ok(rmq_admin::order_wait(status));
        } else if let Some(gone) = status.queues.keys().find(is_gone) {
            return Ok(Some(format!(
                "the keys of {gone} cannot be sent: raise brokers.groups until it has left the list, or turn \
                 keepOrder off and on again, which moves keys"
            )));
        } else if topic.spec.managed == ManagedMode::AdoptOnly {
            return Ok(Some("the list differs (managed: AdoptOnly)".to_owned()));
        } else if let Some(host) = hosts.iter().find(is_closed) {
            return Ok(Some(format!("{} is not ready", host.broker)));
        }
        let version = status.version;
        let request = pause_request(topic, hosts, cluster_generation, version, &wanted);
        match admin.change_order(name, &wanted, request.is_none()).await {
            Err(pause @ OrderError::NeedsPause) => {
                self.request = request;
                Ok(Some(format!(
                    "{pause}: set spec.allowPause, or the annotation {ANNOTATION_ALLOW_PAUSE}={version}"
                )))
            }
            other => other.map(|now| Some(rmq_admin::order_text(&now))),
        }
    }

    /// For the status, which stays as it is while the brokers cannot be asked.
    pub(crate) fn report(self, topic: &Topic) -> Option<TopicOrderStatus> {
        let now = self.status.map(|it| TopicOrderStatus {
            phase: it.phase.to_string(),
            version: it.version.cast_signed(),
            brokers: it.queues.into_keys().collect(),
            blocked_by: it.blockers.into_iter().map(|it| it.group).collect(),
            remoting_producers: it.has_remoting_producers,
        });
        now.or_else(|| reported(topic).cloned())
    }
}

/// The confirmation that a change from this version of the list to `wanted` lacks, if it pauses producers.
fn pause_request(
    topic: &Topic,
    hosts: &[Host],
    cluster_generation: i64,
    version: u64,
    wanted: &QueueCounts,
) -> Option<PendingConfirmation> {
    let consent = Consent::of_topic(topic);
    let change = Change::PauseProducers {
        topic: topic.topic_name().to_owned(),
        cluster_generation,
        version,
        queues: wanted.clone(),
        drains: hosts
            .iter()
            .filter_map(|it| Some(it.cordoned_since?.millis()))
            .collect(),
    };
    let may_pause = topic.spec.allow_pause == Some(true)
        || topic.annotations().get(ANNOTATION_ALLOW_PAUSE) == Some(&version.to_string())
        || consent.approves(&change);
    let loss = "the sends of remoting producers are refused for up to 35 s";
    (!may_pause).then(|| consent.request(&change, loss))
}

/// Pure: the confirmation that the list would need on these `hosts`, after an edit from `before` to `topic`.
pub(crate) fn foresee(
    topic: &Topic,
    before: &Topic,
    hosts: &[Host],
    cluster_generation: i64,
) -> Option<PendingConfirmation> {
    let order = reported(before).filter(|order| order.remoting_producers)?;
    let count = before.spec.write_queues.unsigned_abs();
    let list = order
        .brokers
        .iter()
        .map(|broker| (broker.clone(), count))
        .collect();
    let wanted = wanted_list(hosts, &topic.spec, &list);
    let is_managed =
        topic.spec.managed == ManagedMode::Full && topic.spec.keep_order != Some(false);
    pause_request(
        topic,
        hosts,
        cluster_generation,
        order.version.cast_unsigned(),
        &wanted,
    )
    .filter(|_| is_managed && wanted != list)
}

pub(super) fn reported(topic: &Topic) -> Option<&TopicOrderStatus> {
    topic.status.as_ref()?.order.as_ref()
}

/// Pure: what a topic's owner should know before the cluster is scaled and these groups are `removed`.
pub(crate) fn advice(topic: &Topic, removed: &[String]) -> Option<&'static str> {
    let Some(order) = reported(topic) else {
        let is_ordered = matches!(topic.spec.kind, TopicType::Fifo | TopicType::Lite);
        return (is_ordered && topic.spec.keep_order.is_none())
            .then_some("set spec.keepOrder, or scaling and outages can reorder its messages");
    };
    let moves = order.brokers.iter().any(|it| removed.contains(it));
    moves.then_some(if order.remoting_producers {
        "its keys move in order; remoting producers pause for up to 35 s, if its Topic allows that"
    } else {
        "its keys move in order; it has no remoting producers that would pause"
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn topic(spec: Value) -> Topic {
        Topic::new("orders", serde_json::from_value(spec).unwrap())
    }

    fn list(groups: &[i32]) -> QueueCounts {
        groups
            .iter()
            .map(|at| (format!("broker-{at}"), 8))
            .collect()
    }

    #[test]
    fn a_list_grows_only_by_choice_and_loses_the_groups_that_leave() {
        let wanted = |leaving: &[i32], chosen: &[i32]| {
            let hosts = [0, 1, 2].map(|index| Host {
                index,
                broker: format!("broker-{index}"),
                address: None,
                leaves: leaving.contains(&index),
                cordoned_since: None,
            });
            let spec = topic(json!({"cluster": "c", "groups": chosen})).spec;
            wanted_list(&hosts, &spec, &list(&[0, 1]))
        };
        assert_eq!(wanted(&[], &[]), list(&[0, 1]));
        assert_eq!(wanted(&[], &[1, 2]), list(&[1, 2]));
        assert_eq!(wanted(&[0], &[]), list(&[1]));
        assert_eq!(wanted(&[0, 1], &[]), list(&[2]));
        assert_eq!(wanted(&[0, 1], &[0, 1]), list(&[]));
    }

    #[test]
    fn the_foreseen_token_allows_the_pause_of_one_change_of_the_list() {
        let mut topic = topic(json!({"cluster": "c"}));
        topic.metadata.uid = Some("uid".to_owned());
        let order =
            json!({"version": 3, "brokers": ["broker-0", "broker-1"], "remotingProducers": true});
        topic.status = serde_json::from_value(json!({"order": order})).unwrap();
        let mut hosts = [0, 1].map(|index| Host {
            index,
            broker: format!("broker-{index}"),
            address: None,
            leaves: false,
            cordoned_since: None,
        });
        assert_eq!(foresee(&topic, &topic, &hosts, 5), None);
        hosts[1].leaves = true;
        let token = foresee(&topic, &topic, &hosts, 6).unwrap().token;
        topic
            .annotations_mut()
            .insert("rocketmq.rs/confirm".to_owned(), token);
        assert_eq!(pause_request(&topic, &hosts, 6, 3, &list(&[0])), None);
        assert!(pause_request(&topic, &hosts, 6, 4, &list(&[0])).is_some());
        assert!(pause_request(&topic, &hosts, 6, 3, &list(&[1])).is_some());
        // The cluster's edit was reverted, and is made again.
        assert!(pause_request(&topic, &hosts, 8, 3, &list(&[0])).is_some());
    }

    #[test]
    fn a_token_that_is_added_after_its_drain_was_called_off_approves_no_other_drain() {
        let mut topic = topic(json!({"cluster": "c"}));
        topic.metadata.uid = Some("uid".to_owned());
        let request = |topic: &Topic, since| {
            let drained = Host {
                index: 1,
                broker: "broker-1".to_owned(),
                address: None,
                leaves: true,
                cordoned_since: Some(rmq_types::Timestamp::from_millis(since)),
            };
            pause_request(topic, &[drained], 1, 3, &list(&[0]))
        };
        let token = request(&topic, 1_000).unwrap().token;
        topic
            .annotations_mut()
            .insert("rocketmq.rs/confirm".to_owned(), token);
        assert_eq!(request(&topic, 1_000), None);
        assert!(request(&topic, 60_000).is_some());
    }

    #[test]
    fn a_preview_recommends_a_fixed_list_and_says_whether_producers_pause() {
        assert_eq!(advice(&topic(json!({"cluster": "c"})), &[]), None);
        let mut fifo = topic(json!({"cluster": "c", "type": "Fifo"}));
        assert!(advice(&fifo, &[]).unwrap().contains("set spec.keepOrder"));
        for (is_remoting, words) in [(true, "up to 35 s"), (false, "no remoting producers")] {
            let order = json!({"brokers": ["a", "b"], "remotingProducers": is_remoting});
            fifo.status = serde_json::from_value(json!({"order": order})).unwrap();
            assert_eq!(advice(&fifo, &["c".to_owned()]), None);
            assert!(advice(&fifo, &["b".to_owned()]).unwrap().contains(words));
        }
    }
}
