//! What the manual promises of each message: whether it must be readable, and who must still get it.
//!
//! **Invariant:** pure, and written from the manual. A promise ends only when the message expires, when it was
//! consumed before its queue left, or when the administrator has confirmed its loss.

use super::shape::{Retention, Shape};
use super::step::{Change, Consumer, Event, Topic};
use crate::client::Receipt;
use crate::suite::fixtures::delivery::{Cause, Workers};
use std::collections::{BTreeMap, BTreeSet};

/// A set of queues that clients read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Topic(Topic),
    /// The lite topics: one for each queue of their parent.
    Lite,
    Retries,
    DeadLetters,
    /// Copies of a topic's unfinished pops. The model follows only their originals.
    PopRetries(Topic),
}

impl Source {
    pub(super) const ALL: [Self; 6] = [
        Self::Topic(Topic::Orders),
        Self::Topic(Topic::Audit),
        Self::Topic(Topic::Sessions),
        Self::Lite,
        Self::Retries,
        Self::DeadLetters,
    ];

    /// The topic whose settings apply.
    pub(super) fn topic(self) -> Option<Topic> {
        match self {
            Self::Topic(topic) => Some(topic),
            Self::Lite => Some(Topic::Sessions),
            Self::Retries | Self::DeadLetters | Self::PopRetries(_) => None,
        }
    }

    pub(super) fn is_read_by(self, consumer: Consumer) -> bool {
        match self {
            Self::Topic(Topic::Sessions) | Self::DeadLetters => false,
            Self::Topic(_) => consumer != Consumer::Agents,
            Self::Lite => consumer == Consumer::Agents,
            Self::Retries => consumer == Consumer::Pullers,
            Self::PopRetries(_) => consumer == Consumer::Poppers,
        }
    }

    fn retention(self, shape: &Shape) -> Retention {
        let topic = self.topic().and_then(|topic| shape.topic(topic));
        topic.map_or(Retention::Inherited, |topic| topic.retention)
    }

    /// Whether its messages are read from the bucket once they have left the volumes.
    fn outlives_the_log(self, shape: &Shape) -> bool {
        self != Self::Lite
            && match self.retention(shape) {
                Retention::Long => true,
                Retention::Inherited => shape.retains_by_default,
                Retention::Brief | Retention::AsTheLog => false,
            }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Queue {
    pub(super) source: Source,
    pub(super) group: u8,
    pub(super) id: u8,
}

impl Queue {
    /// Whether its broker group is meant to serve it, if that group runs.
    fn is_declared(self, shape: &Shape) -> bool {
        self.source.topic().is_none_or(|topic| {
            shape.topic(topic).is_some_and(|topic| {
                topic.group.is_none_or(|only| only == self.group)
                    && (self.source == Source::Lite || self.id < topic.queues)
            })
        })
    }
}

/// How far a message has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// An open transaction, which nobody may see.
    Open(Receipt),
    /// It reaches its queue by itself.
    Due,
    /// In its queue, at an offset that is not known yet.
    Stored,
    At(i64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    OnVolume,
    OnlyInBucket,
    /// Expired or given up: it may be readable or not.
    Released,
    /// It must never be readable again.
    Deleted,
}

/// What one consumer group has of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Owed,
    /// Popped and not acknowledged, so it must come again.
    InFlight,
    Consumed,
    /// It may come or not.
    Unsure,
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) number: u64,
    pub(super) queue: Queue,
    pub(super) stage: Stage,
    pub(super) fate: Fate,
    /// Stored by its send, and so behind those that were sent before it.
    pub(super) is_ordered: bool,
    /// Stored by a scheduler, which a crash can make repeat it.
    pub(super) is_scheduled: bool,
    pub(super) may_repeat: bool,
    /// Its group was removed, and has kept its volumes.
    pub(super) is_away: bool,
    pub(super) progress: BTreeMap<Consumer, Progress>,
    /// The groups that must finish it, unless a broker reports it as lost to them.
    pub(super) subscribers: BTreeSet<Consumer>,
    pub(super) finished_by: BTreeSet<Consumer>,
    pub(super) was_in_flight: bool,
    /// A cause of loss has met it.
    pub(super) is_exposed: bool,
}

impl Message {
    pub(super) fn is_promised(&self, shape: &Shape) -> bool {
        self.fate < Fate::Released && !self.is_away && !self.has_lapsed(shape)
    }

    pub(super) fn is_owed_to(&self, consumer: Consumer) -> bool {
        matches!(
            self.progress.get(&consumer),
            Some(Progress::Owed | Progress::InFlight)
        )
    }

    /// Whether its queue may have left, although it must still be delivered: it comes again through a retry topic.
    pub(super) fn is_only_a_retry(&self, shape: &Shape) -> bool {
        let mut otherwise = self.clone();
        otherwise.doubt(Progress::InFlight);
        !self.queue.is_declared(shape) && otherwise.is_drained(shape)
    }

    /// Hidden by a retention, which can still be lengthened.
    fn has_lapsed(&self, shape: &Shape) -> bool {
        self.queue.source.retention(shape) == Retention::Brief
    }

    /// Whether its queue may leave without a confirmation.
    fn is_drained(&self, shape: &Shape) -> bool {
        // A parent's messages are consumed through its lite topics.
        let has_reader =
            !self.progress.is_empty() || self.queue.source == Source::Topic(Topic::Sessions);
        let is_consumed = has_reader && !Consumer::ALL.iter().any(|it| self.is_owed_to(*it));
        self.fate >= Fate::Released
            || self.has_lapsed(shape)
            || (is_consumed && !self.queue.source.outlives_the_log(shape))
    }

    fn release(&mut self) {
        self.fate = self.fate.max(Fate::Released);
    }

    fn leave_volume(&mut self, shape: &Shape) {
        if self.queue.source.outlives_the_log(shape) {
            self.fate = self.fate.max(Fate::OnlyInBucket);
        } else if self.fate == Fate::OnVolume {
            self.release();
        }
    }

    /// The administrator has accepted its loss.
    fn give_up(&mut self) {
        self.release();
        self.subscribers.clear();
    }

    fn doubt(&mut self, doubted: Progress) {
        for progress in self.progress.values_mut().filter(|it| **it == doubted) {
            *progress = Progress::Unsure;
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) shape: Shape,
    /// In the order of their sends. A lite message, a retry and a dead letter have the number of their original.
    pub(super) messages: Vec<Message>,
    /// The number of messages at each change of a topic's fixed list of queues.
    barriers: Vec<(Topic, usize)>,
    /// From their first step on.
    pub(super) workers: Option<Workers>,
    /// The causes of loss that have occurred.
    pub(super) causes: BTreeSet<Cause>,
    /// Whether an archive was ever turned off.
    has_left_archive: bool,
}

impl Model {
    pub(super) fn new(shape: Shape) -> Self {
        Self {
            shape,
            messages: Vec::new(),
            barriers: Vec::new(),
            workers: None,
            causes: BTreeSet::new(),
            has_left_archive: false,
        }
    }

    pub(super) fn promised(&self) -> impl Iterator<Item = &Message> {
        self.messages
            .iter()
            .filter(|it| it.is_promised(&self.shape))
    }

    pub(super) fn has_open_transactions(&self, topic: Topic) -> bool {
        self.messages.iter().any(|message| {
            message.queue.source.topic() == Some(topic) && matches!(message.stage, Stage::Open(_))
        })
    }

    /// Whether a topic's fixed list may wait for consumers: of its lite topics, or of what precedes its last change.
    pub(super) fn holds_list(&self, topic: Topic) -> bool {
        let last_barrier = self.barriers.iter().rfind(|it| it.0 == topic);
        let old = last_barrier.map_or(0, |it| it.1);
        self.messages.iter().enumerate().any(|(index, message)| {
            message.queue.source.topic() == Some(topic)
                && (index < old || message.queue.source == Source::Lite)
                && message.fate < Fate::Released
                && message
                    .progress
                    .values()
                    .any(|it| *it != Progress::Consumed)
        })
    }

    pub(super) fn acknowledge(&mut self, number: u64, queue: Queue, stage: Stage) {
        let consumers = self.shape.consumers();
        let readers: BTreeSet<_> = consumers
            .filter(|it| queue.source.is_read_by(*it))
            .collect();
        self.messages.push(Message {
            number,
            queue,
            stage,
            fate: Fate::OnVolume,
            is_ordered: matches!(stage, Stage::Stored | Stage::At(_)),
            is_scheduled: stage == Stage::Due,
            may_repeat: false,
            is_away: false,
            progress: readers.iter().map(|it| (*it, Progress::Owed)).collect(),
            subscribers: readers,
            finished_by: BTreeSet::new(),
            was_in_flight: false,
            is_exposed: false,
        });
        self.expose_lapsed();
    }

    /// A brief retention is a cause of loss for as long as it is set.
    fn expose_lapsed(&mut self) {
        for message in &mut self.messages {
            if message.has_lapsed(&self.shape) {
                message.is_exposed = true;
                self.causes.insert(Cause::Expired);
                // Brokers do not report what a retention hides in a lite topic.
                if message.queue.source == Source::Lite {
                    message.subscribers.clear();
                }
            }
        }
    }

    fn expose_all(&mut self, cause: Cause) {
        self.causes.insert(cause);
        if self.has_left_archive && self.shape.archive.is_none() {
            // If that archive is turned on again, it lacks these messages between others that it has.
            self.causes.insert(Cause::Damaged);
        }
        let is_read = |it: &&Message| {
            it.fate != Fate::Deleted && it.progress.values().any(|it| *it == Progress::Consumed)
        };
        let read = self.messages.iter().filter(is_read);
        let read: BTreeSet<_> = read.map(|it| it.queue).collect();
        for message in self.messages.iter_mut().filter(|it| !it.is_away) {
            message.is_exposed = true;
            // Brokers know that a group subscribes to a lite topic only by its offset there, which a crash can lose.
            let is_unknown = message.queue.source == Source::Lite && !read.contains(&message.queue);
            if is_unknown {
                message.subscribers.clear();
            }
        }
        if let Some(workers) = &mut self.workers {
            workers.expose();
        }
    }

    /// A consumer group has received a message.
    pub(super) fn deliver(
        &mut self,
        consumer: Consumer,
        (source, number): (Source, u64),
        progress: Progress,
    ) -> Result<(), String> {
        for (_, count) in self
            .barriers
            .iter()
            .filter(|it| source == Source::Topic(it.0))
        {
            let (before, behind) = self.messages.split_at(*count);
            let is_overtaken = |it: &&Message| {
                it.queue.source == source
                    && it.is_ordered
                    && it.is_promised(&self.shape)
                    && it.progress.get(&consumer) == Some(&Progress::Owed)
            };
            if behind.iter().any(|it| it.number == number && it.is_ordered)
                && let Some(old) = before.iter().find(is_overtaken)
            {
                return Err(format!("{consumer:?} got message {number} before {old:?}"));
            }
        }
        let mut all = self.messages.iter_mut();
        match all.find(|it| it.number == number && it.queue.source == source) {
            Some(message) if message.fate != Fate::Deleted => {
                message.progress.insert(consumer, progress);
                message.was_in_flight |= progress == Progress::InFlight;
                if progress == Progress::Consumed {
                    message.finished_by.insert(consumer);
                }
                Ok(())
            }
            _ => Err(format!(
                "{consumer:?} got the deleted message {number} of {source:?}"
            )),
        }
    }

    /// The consumers have caught up, and skipped what had expired.
    pub(super) fn catch_up(&mut self) {
        for message in &mut self.messages {
            if message.has_lapsed(&self.shape) && !message.is_away {
                message.doubt(Progress::Owed);
            }
        }
        self.release_drained();
    }

    /// `is_confirmed`: the administrator has accepted the loss of what this very change takes away.
    pub(super) fn change(&mut self, change: Change, to: Shape, is_confirmed: bool) {
        let from = std::mem::replace(&mut self.shape, to);
        self.has_left_archive |= from.archive.is_some() && to.archive.is_none();
        for topic in Topic::ALL {
            if from.changes_list(to, topic) {
                self.barriers.push((topic, self.messages.len()));
            }
        }
        for message in &mut self.messages {
            let Queue { source, group, .. } = message.queue;
            let (is_history, has_lapsed) =
                (message.fate == Fate::OnlyInBucket, message.has_lapsed(&to));
            match change {
                Change::AddGroup if group < to.groups => message.is_away = false,
                Change::RemoveGroup if group == to.groups => {
                    message.is_away = is_confirmed || message.is_drained(&from);
                }
                // It is committed into a queue that stays.
                Change::RemoveQueues(_) if matches!(message.stage, Stage::Open(_)) => {}
                Change::RemoveQueues(topic) | Change::MoveTopic(topic)
                    if is_confirmed
                        && source.topic() == Some(topic)
                        && !message.queue.is_declared(&to) =>
                {
                    message.give_up();
                }
                Change::DeleteTopic(topic) if source.topic() == Some(topic) => {
                    message.fate = Fate::Deleted;
                }
                Change::DeleteConsumer(Consumer::Pullers) if source.topic().is_none() => {
                    message.fate = Fate::Deleted;
                }
                Change::DeleteConsumer(consumer) => {
                    message.progress.remove(&consumer);
                    message.subscribers.remove(&consumer);
                    message.finished_by.remove(&consumer);
                }
                Change::CreateConsumer(consumer) if source.is_read_by(consumer) => {
                    // It begins at the first message that it can see.
                    let sees = message.is_promised(&to);
                    if sees {
                        message.subscribers.insert(consumer);
                    }
                    message.progress.insert(
                        consumer,
                        if sees {
                            Progress::Owed
                        } else {
                            Progress::Unsure
                        },
                    );
                }
                Change::ShortenRetention(_) if has_lapsed => message.doubt(Progress::InFlight),
                Change::ArchiveOff | Change::MoveArchive
                    if is_history && (is_confirmed || has_lapsed || message.is_away) =>
                {
                    message.give_up();
                }
                // The new cluster has the groups of its moment, and copies what they retain.
                Change::Restore | Change::Promote if message.is_away => {
                    message.fate = Fate::Deleted;
                }
                Change::Restore | Change::Promote if is_history && has_lapsed => message.release(),
                Change::Restore => message.may_repeat = message.is_scheduled,
                _ => {}
            }
        }
        self.expose_lapsed();
        self.release_drained();
    }

    fn release_drained(&mut self) {
        for message in &mut self.messages {
            let has_left =
                !message.queue.is_declared(&self.shape) && !matches!(message.stage, Stage::Open(_));
            if has_left && message.is_drained(&self.shape) {
                message.give_up();
                message.doubt(Progress::Consumed);
            }
        }
    }

    /// A fill has also deleted a file in which the messages that were due may have arrived. Each must still be
    /// finished, or be reported as lost.
    pub(super) fn delete_open_file(&mut self) {
        for message in &mut self.messages {
            if message.stage == Stage::Due && !message.is_away {
                message.leave_volume(&self.shape);
            }
        }
    }

    pub(super) fn undergo(&mut self, event: Event) {
        match event {
            Event::Expire => {
                self.expose_all(Cause::Expired);
                // A master that has restarted judges the cause by store times, which a test cannot set back.
                self.causes.insert(Cause::DeletedEarly);
            }
            Event::Fill => self.expose_all(Cause::DeletedEarly),
            _ => {}
        }
        let shape = &self.shape;
        for message in self.messages.iter_mut().filter(|it| !it.is_away) {
            match event {
                // What still waits is copied forward, and may then come twice.
                Event::Fill if message.stage == Stage::Due => message.may_repeat = true,
                // So is an open transaction.
                Event::Expire | Event::Fill if !matches!(message.stage, Stage::Open(_)) => {
                    // The copy that comes again has the retention of a retry topic.
                    message.doubt(Progress::InFlight);
                    message.leave_volume(shape);
                }
                Event::PassWindow
                    if message.fate == Fate::OnlyInBucket && message.has_lapsed(shape) =>
                {
                    message.release();
                }
                // A crash can lose the last commits, and repeat what was being delivered.
                Event::Kill => {
                    message.doubt(Progress::Consumed);
                    message.may_repeat = message.is_scheduled;
                }
                _ => {}
            }
        }
    }
}
