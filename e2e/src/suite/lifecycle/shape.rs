//! What the manifests say at one time, and which steps are possible then.
//!
//! **Invariant:** pure. Every change ends as applied, if need be with a confirmation, so the shapes of a life are
//! known before it is played.

use super::step::{Change, Consumer, Event, Kind, Step, Topic};
use rmq_admin::GroupMode;
use rmq_protocol::body::MessageRequestMode;
use serde_json::{Value, json};

/// The most broker groups, members of a group, queues of a topic on a group, and buckets.
pub(super) const MOST: u8 = 3;
/// Messages a second under [`Change::Quota`].
pub(super) const QUOTA: u32 = 2000;

/// What the servers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Binary {
    LastRelease,
    Tested,
}

/// A topic's own retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Retention {
    Inherited,
    /// So short that any message may have expired.
    Brief,
    AsTheLog,
    Long,
}

impl Retention {
    pub(crate) fn text(self) -> Option<&'static str> {
        [None, Some("1s"), Some("72h"), Some("400d")][self as usize]
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TopicShape {
    pub(crate) queues: u8,
    /// The only broker group that has it, if not all have.
    pub(crate) group: Option<u8>,
    pub(crate) retention: Retention,
}

impl TopicShape {
    const NEW: Self = Self {
        queues: 2,
        group: None,
        retention: Retention::Inherited,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape {
    pub(crate) groups: u8,
    pub(crate) replicas: u8,
    /// Controllers come with the first replica, and stay.
    pub(crate) has_controllers: bool,
    /// The number of the bucket.
    pub(crate) archive: Option<u8>,
    pub(crate) retains_by_default: bool,
    pub(crate) has_quotas: bool,
    pub(super) keeps_order: bool,
    pub(crate) is_tuned: bool,
    pub(crate) is_secured: bool,
    pub(super) is_bounded: bool,
    /// The mode that is set for the poppers.
    pub(super) mode: Option<MessageRequestMode>,
    pub(super) binary: Binary,
    topics: [Option<TopicShape>; 3],
    consumers: [bool; 3],
}

impl Shape {
    pub(crate) fn topic(&self, topic: Topic) -> Option<TopicShape> {
        self.topics[topic as usize]
    }

    pub(crate) fn has(&self, consumer: Consumer) -> bool {
        self.consumers[consumer as usize]
    }

    pub(super) fn pops(&self, consumer: Consumer) -> bool {
        consumer == Consumer::Poppers
            && self.has(consumer)
            && self.mode != Some(MessageRequestMode::Pull)
    }

    fn other_mode(&self) -> Option<MessageRequestMode> {
        let other = if self.pops(Consumer::Poppers) {
            MessageRequestMode::Pull
        } else {
            MessageRequestMode::Pop
        };
        self.has(Consumer::Poppers).then_some(other)
    }

    pub(super) fn consumers(self) -> impl Iterator<Item = Consumer> {
        Consumer::ALL.into_iter().filter(move |it| self.has(*it))
    }

    /// The broker groups that take sends to a topic.
    pub(super) fn groups_of(self, topic: Topic) -> impl Iterator<Item = u8> {
        let topic = self.topic(topic);
        (0..self.groups).filter(move |group| {
            topic.is_some_and(|topic| topic.group.is_none_or(|only| only == *group))
        })
    }

    /// Each of those groups with its number of queues.
    pub(super) fn list_of(self, topic: Topic) -> Vec<(u8, u8)> {
        let queues = self.topic(topic).map_or(0, |it| it.queues);
        self.groups_of(topic).map(|group| (group, queues)).collect()
    }

    /// Whether a topic has a retention here, and none in `other`.
    pub(super) fn retains_more_topics_than(&self, other: &Self) -> bool {
        let has_own = |shape: &Self, topic| {
            shape
                .topic(topic)
                .is_some_and(|it| it.retention != Retention::Inherited)
        };
        let loses_own = |topic| has_own(self, topic) && !has_own(other, topic);
        !other.retains_by_default
            && (self.retains_by_default || Topic::ALL.into_iter().any(loses_own))
    }

    /// Its `Topic` and `ConsumerGroup` objects.
    pub(crate) fn objects(&self, cluster: &str) -> Vec<Value> {
        let common = |rate: &str| {
            let mut spec = json!({"cluster": cluster, "deletionPolicy": "Delete"});
            if self.has_quotas {
                spec["quota"][rate] = QUOTA.into();
            }
            spec
        };
        let topics = Topic::ALL.into_iter().filter_map(|topic| {
            let (shape, mut spec) = (self.topic(topic)?, common("sendMessagesPerSecond"));
            spec["readQueues"] = shape.queues.into();
            spec["writeQueues"] = shape.queues.into();
            if let Some(group) = shape.group {
                spec["groups"] = json!([group]);
            }
            if self.keeps_order {
                spec["keepOrder"] = true.into();
                spec["allowPause"] = true.into();
                spec["groups"] = self.groups_of(topic).collect();
            }
            if let Some(retention) = shape.retention.text() {
                spec["retention"] = retention.into();
            }
            if topic == Topic::Sessions {
                spec["type"] = "Lite".into();
            } else if topic == Topic::Orders && self.is_tuned {
                spec["type"] = "Fifo".into();
            }
            Some(object("Topic", topic.name(), &spec))
        });
        let consumers = self.consumers().map(|consumer| {
            let mut spec = common("readMessagesPerSecond");
            if consumer == Consumer::Agents {
                spec["lite"]["topic"] = Topic::Sessions.name().into();
            } else if self.is_tuned {
                spec["retryQueues"] = 2.into();
            }
            if let (Consumer::Poppers, Some(mode)) = (consumer, self.mode) {
                spec["mode"] = json!(GroupMode::from(mode));
            }
            object("ConsumerGroup", consumer.name(), &spec)
        });
        topics.chain(consumers).collect()
    }

    fn takes(&self, kind: Kind, topic: Topic) -> bool {
        self.topic(topic).is_some_and(|shape| {
            let lasts = shape.retention != Retention::Brief;
            (kind == Kind::Lite) == (topic == Topic::Sessions)
                && match kind {
                    Kind::Retried | Kind::Dead => lasts && self.has(Consumer::Pullers),
                    Kind::InFlight => lasts && self.pops(Consumer::Poppers),
                    _ => true,
                }
        })
    }

    fn after(mut self, change: Change) -> Option<Self> {
        let (before, is_archived) = (self, self.archive.is_some());
        let topics = &mut self.topics;
        match change {
            Change::AddReplica => (self.replicas, self.has_controllers) = (self.replicas + 1, true),
            Change::RemoveReplica => self.replicas = self.replicas.checked_sub(1)?,
            Change::AddGroup => self.groups += 1,
            Change::RemoveGroup => self.groups -= 1,
            Change::AddQueues(topic) => topics[topic as usize].as_mut()?.queues += 1,
            Change::RemoveQueues(topic) => topics[topic as usize].as_mut()?.queues -= 1,
            Change::MoveTopic(_) if self.groups == 1 => return None,
            Change::MoveTopic(topic) => {
                let group = &mut topics[topic as usize].as_mut()?.group;
                *group = Some(group.map_or(0, |group| (group + 1) % before.groups));
            }
            Change::DeleteTopic(topic) => topics[topic as usize] = None,
            Change::CreateTopic(topic) => {
                topics[topic as usize].get_or_insert(TopicShape::NEW);
            }
            Change::DeleteConsumer(consumer) => self.consumers[consumer as usize] = false,
            Change::CreateConsumer(consumer) => self.consumers[consumer as usize] = true,
            Change::LengthenRetention(topic) => {
                let retention = &mut topics[topic as usize].as_mut()?.retention;
                // Brokers refuse a parent of lite topics more than the log keeps.
                if is_archived && topic != Topic::Sessions {
                    *retention = Retention::Long;
                } else if *retention == Retention::Brief {
                    *retention = Retention::AsTheLog;
                }
            }
            Change::ShortenRetention(topic) => {
                topics[topic as usize].as_mut()?.retention = Retention::Brief;
            }
            Change::RetainByDefault => self.retains_by_default = is_archived,
            Change::Quota => self.has_quotas = !self.has_quotas,
            Change::KeepOrder => self.keeps_order = true,
            Change::Bound => self.is_bounded = !self.is_bounded,
            Change::SwitchMode => self.mode = Some(before.other_mode()?),
            Change::Tune => self.is_tuned = !self.is_tuned,
            Change::ArchiveOn => self.archive = self.archive.or(Some(0)),
            Change::ArchiveOff => {
                (self.archive, self.retains_by_default) = (None, false);
                for topic in topics.iter_mut().flatten() {
                    topic.retention = topic.retention.min(Retention::AsTheLog);
                }
            }
            Change::MoveArchive | Change::Promote => {
                self.archive = Some((self.archive? + 1) % MOST);
            }
            Change::SecurityOn => self.is_secured = true,
            Change::Upgrade => self.binary = Binary::Tested,
            Change::Reapply => return Some(self),
            Change::Restore => return is_archived.then_some(self),
        }
        (self != before && self.is_valid() && before.lists_can_become(self)).then_some(self)
    }

    /// Whether a topic has a fixed list of queues here, and another one in `to`.
    pub(super) fn changes_list(self, to: Self, topic: Topic) -> bool {
        let stays = self.topic(topic).is_some() && to.topic(topic).is_some();
        self.keeps_order && stays && self.list_of(topic) != to.list_of(topic)
    }

    /// A group must leave the lists before it is removed, and a parent's list waits for readers of its lite topics.
    fn lists_can_become(self, to: Self) -> bool {
        let mut changed = Topic::ALL
            .into_iter()
            .filter(|it| self.changes_list(to, *it));
        changed.all(|topic| {
            to.groups >= self.groups && (topic != Topic::Sessions || self.has(Consumer::Agents))
        })
    }

    fn is_valid(&self) -> bool {
        let fits = |topic: &TopicShape| {
            (1..=MOST).contains(&topic.queues) && topic.group.is_none_or(|it| it < self.groups)
        };
        (1..=MOST).contains(&self.groups)
            && self.replicas < MOST
            && self.topics.iter().flatten().all(fits)
    }
}

pub(super) fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "rocketmq.rs/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// A shape, with as much of its past as decides what can follow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Course {
    pub(super) shape: Shape,
    /// The shape before the last change, while a restore can return to it.
    pub(super) undo: Option<Shape>,
    has_started: bool,
}

impl Course {
    /// One broker without an archive, which has not started yet.
    pub(super) fn new(binary: Binary) -> Self {
        Self::before(Shape {
            groups: 1,
            replicas: 0,
            has_controllers: false,
            archive: None,
            retains_by_default: false,
            has_quotas: false,
            is_tuned: false,
            keeps_order: false,
            is_secured: false,
            is_bounded: false,
            mode: None,
            binary,
            topics: [Some(TopicShape::NEW); 3],
            consumers: [true; 3],
        })
    }

    /// Before the start of a cluster of this shape.
    pub(super) fn before(shape: Shape) -> Self {
        Self {
            shape,
            undo: None,
            has_started: false,
        }
    }

    /// `None` if the step is not possible.
    pub(super) fn after(mut self, step: Step) -> Option<Self> {
        let shape = self.shape;
        match step {
            Step::Start if self.has_started => return None,
            Step::Start => (self.has_started, self.undo) = (true, None),
            Step::Change(Change::Reapply | Change::Restore | Change::Promote | Change::Upgrade)
            | Step::Send(..)
            | Step::Read
            | Step::Jobs
            | Step::Workers(_)
            | Step::Event(_)
                if !self.has_started =>
            {
                return None;
            }
            Step::Change(change) => {
                self.shape = match self.undo.filter(|_| change == Change::Restore) {
                    Some(undo) => Shape {
                        binary: shape.binary,
                        ..undo
                    },
                    None => shape.after(change)?,
                };
                self.undo = shape.archive.and(Some(shape));
            }
            Step::Send(kind, topic) => return shape.takes(kind, topic).then_some(self),
            Step::Read
            | Step::Jobs
            | Step::Workers(_)
            | Step::Event(
                Event::Expire | Event::Fill | Event::Restart | Event::Kill | Event::Squeeze,
            ) => {}
            Step::Event(event) => {
                shape.archive?;
                self.undo = self.undo.filter(|_| event != Event::PassWindow);
            }
        }
        Some(self)
    }
}
