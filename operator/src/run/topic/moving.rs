//! A topic that is meant for some broker groups: it comes to those, and leaves the others.
//!
//! **Invariant:** no group is closed before one that is meant takes sends, and none takes them before its
//! consumer groups have a place at the topic's beginning there. Every step is read off the brokers, so that an
//! operator may end between any two.

use super::departure::{Remains, longest_delay};
use super::{Looked, at_broker, note, wanted};
use crate::run::backlog::sum;
use crate::run::broker_object::{Master, Outcome};
use crate::run::context::Context;
use crate::run::objects::Parts;
use crate::status::{rounded, time, timestamp};
use rmq_admin::{AdminClient, AskError, Groups, QueueProgress};
use rmq_operator_api::{LeavingGroup, ManagedMode, ObjectDeletionPolicy, RocketMQCluster, Topic};
use rmq_protocol::body::TopicConfig;
use rmq_types::pop::PopTopic;
use rmq_types::{Clock as _, GroupName, QueueOffset, SystemClock, Timestamp, TopicName};
use std::time::Duration;

/// The bit of a topic's permission that tells producers to send.
const WRITE: i32 = 2;

/// One topic, and who asks its brokers.
#[derive(Clone, Copy)]
pub(super) struct Moving<'a> {
    pub(super) topic: &'a Topic,
    pub(super) name: &'a TopicName,
    pub(super) admin: &'a AdminClient,
}

impl Moving<'_> {
    /// One look; `masters` are those of all groups, in their order.
    pub(super) async fn look(
        self,
        context: &Context,
        cluster: &RocketMQCluster,
        masters: Vec<Master>,
    ) -> Looked {
        let (mut outcome, mut leaving) = (Outcome::default(), Vec::new());
        let meant = &self.topic.spec.groups;
        for index in meant
            .iter()
            .filter(|at| **at >= cluster.spec.brokers.groups)
        {
            let text = format!("the cluster has no group {index}");
            outcome.failed.push(text);
        }
        let (readers, all_answered) = self.readers(&masters).await;
        let (homes, others): (Vec<_>, Vec<_>) =
            (0..).zip(masters).partition(|(at, _)| meant.contains(at));
        let mut takes_sends = false;
        for (index, Master { broker, address }) in homes {
            let group = Parts { context, cluster }.group(index);
            takes_sends |= group.is_some_and(|it| it.status.is_some_and(|it| it.writable));
            match address {
                Ok(at) => note(&mut outcome, broker, self.arrive(&at, &readers).await),
                Err(reason) => outcome.failed.push(format!("{broker}: {reason}")),
            }
        }
        let may_close = takes_sends && outcome.verdict().0;
        for (_, Master { broker, address }) in others {
            let left = match address {
                Ok(at) => {
                    let readers = all_answered.then_some(&readers);
                    let left = self.leave((&broker, &at), may_close, readers, &mut leaving);
                    left.await.unwrap_or_else(|error| Some(error.to_string()))
                }
                Err(reason) => Some(reason),
            };
            let left = left.map(|why| format!("{broker} is to be left: {why}"));
            outcome.pending.extend(left);
        }
        self.steady(context, &mut leaving);
        (outcome, leaving)
    }

    /// The consumer groups that read it anywhere, and whether every master has said so.
    async fn readers(self, masters: &[Master]) -> (Groups, bool) {
        let (mut readers, mut all_answered) = (Groups::new(), true);
        for master in masters {
            let found = match &master.address {
                Ok(at) => self.readers_at(at).await.ok(),
                Err(_) => None,
            };
            all_answered &= found.is_some();
            readers.extend(found.unwrap_or_default());
        }
        (readers, all_answered)
    }

    async fn readers_at(self, at: &str) -> Result<Groups, AskError> {
        let (lags, mut groups) =
            tokio::try_join!(self.admin.topic_lags_at(at), self.admin.groups_at(at))?;
        let topic = self.name.as_str();
        groups.retain(|name, _| lags.get(name).is_some_and(|of| of.contains_key(topic)));
        Ok(groups)
    }

    /// Whether the broker has the topic as it is written, afterwards.
    async fn arrive(self, at: &str, readers: &Groups) -> Result<bool, AskError> {
        let has = self.admin.topic_config(at, self.name).await?;
        let wanted = wanted(self.topic, has.as_ref());
        let is_new = has.is_none_or(|has| has.perm & WRITE == 0 && has != wanted);
        if is_new && !readers.is_empty() && self.topic.spec.managed == ManagedMode::Full {
            let closed = closed(wanted);
            self.admin.put_topic_config(at, &closed).await?;
            self.seat(at, readers, closed.read_queue_nums).await?;
        }
        at_broker(self.topic, self.admin, at, self.name).await
    }

    /// A consumer without an offset may begin at the end of a queue, and miss what was sent before it came.
    async fn seat(self, at: &str, readers: &Groups, queues: i32) -> Result<(), AskError> {
        let (admin, topic) = (self.admin, self.name);
        let known = admin.groups_at(at).await?;
        for (name, config) in readers {
            if !known.contains_key(name) {
                admin.put_group_config(at, config).await?;
            }
            let Ok(group) = GroupName::parse(name) else {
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

    /// The next step away from a broker; says what is still waited for. Without `readers` nobody knows them all.
    async fn leave(
        self,
        (broker, at): (&str, &str),
        may_close: bool,
        readers: Option<&Groups>,
        leaving: &mut Vec<LeavingGroup>,
    ) -> Result<Option<String>, AskError> {
        let waits = |why: &str| Ok(Some(why.to_owned()));
        let Some(has) = self.admin.topic_config(at, self.name).await? else {
            return Ok(None);
        };
        if self.topic.spec.managed == ManagedMode::AdoptOnly {
            return waits("it has the topic (managed: AdoptOnly)");
        }
        if !may_close {
            return waits("the groups that are meant take no sends yet");
        }
        let now = SystemClock.now();
        let mut closed_at = self.told(broker).map_or(now, |it| timestamp(&it.closed_at));
        if has.perm & WRITE != 0 {
            self.admin.put_topic_config(at, &closed(has)).await?;
            closed_at = now;
        }
        let Some(readers) = readers else {
            return waits("not every group says who reads it");
        };
        let remains = self.remains(at, readers, (closed_at, now)).await?;
        let wait = remains.wait();
        if wait.is_none() && self.topic.spec.deletion_policy == ObjectDeletionPolicy::Delete {
            self.admin.delete_topic_of(at, self.name).await?;
            tracing::info!(topic = self.name.as_str(), broker, "has left");
        } else {
            leaving.push(LeavingGroup {
                broker: broker.to_owned(),
                closed_at: time(closed_at),
                remaining_messages: rounded(remains.messages()),
            });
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
            longest_delay: longest_delay(levels, &runtime.0.table),
            ..Remains::default()
        };
        for group in readers.keys().filter_map(|it| GroupName::parse(it).ok()) {
            let mut unread = Vec::new();
            for form in [PopTopic::Normal, PopTopic::RetryV1, PopTopic::RetryV2] {
                let stored = form.stored_topic(self.name.as_str(), group.as_str());
                if let Ok(stored) = TopicName::parse(&stored) {
                    let progress = admin.progress_at(at, &group, Some(&stored)).await?;
                    unread.extend(progress.queues.iter().map(QueueProgress::lag));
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

/// The topic as one to which producers do not send.
fn closed(mut topic: TopicConfig) -> TopicConfig {
    topic.perm &= !WRITE;
    topic
}
