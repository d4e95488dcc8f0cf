//! The pop state of one consumer group in one queue, and the table of all such states.
//!
//! **Invariant:** a stored topic, a consumer group and a queue ID have one state at a time. When the topic or the group
//! is deleted, that state is marked as gone and writes nothing more. Only pops of existing topics and groups create
//! states, which bounds their number. The states of light queues are dropped when they are idle.

mod signs;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
};

use rmq_locks::{Mutex, MutexGuard, RwLock, rank};
use rmq_pop::{Options, Queue};
use rmq_types::{GroupName, QueueOffset, TopicName, light, pop::PopTopic};
use rustc_hash::FxHashMap;

use super::{
    group_marks::Reported,
    marks::{Marks, Slot, SlotHeader},
};
use crate::{
    metrics::{Counter, Stat, Stats, reader_key},
    shared::ledger::{Account, Charge, Kept::InFlight},
};
use signs::Signs;

pub(crate) use signs::PoppedQueue;

/// The memory of an idle queue state, with its names and its mark.
pub(super) const QUEUE_STATE_BYTES: usize = 2048;
/// No alarm is set.
const NEVER: u64 = u64::MAX;

/// Identifies one queue as one consumer group pops it.
#[derive(Clone, Debug)]
pub(crate) struct QueueKey {
    /// The topic that the client subscribes to.
    pub(crate) topic: TopicName,
    pub(crate) group: GroupName,
    /// Whether the queue belongs to that topic or to one of its retry topics.
    pub(crate) kind: PopTopic,
    /// The topic that stores the messages: `topic` itself, or its retry topic.
    pub(crate) stored: TopicName,
    pub(crate) queue: u32,
}

impl QueueKey {
    /// Returns `None` if a name is invalid or too long.
    pub(super) fn parse(topic: &str, kind: PopTopic, group: &str, queue: u32) -> Option<Self> {
        let stored = super::stored_topic(kind, topic, group);
        Some(Self {
            topic: TopicName::parse_for_reader(topic).ok()?,
            group: GroupName::parse(group).ok()?,
            kind,
            stored: TopicName::parse_for_reader(&stored).ok()?,
            queue,
        })
    }

    /// The key of the group's offset in this queue.
    pub(crate) fn offset_key(&self) -> (&str, &str, i32) {
        (self.stored.as_str(), self.group.as_str(), self.queue as i32)
    }

    /// The key of its statistics.
    pub(super) fn counter_key(&self) -> String {
        reader_key(self.topic.as_str(), self.group.as_str())
    }

    /// Derives the key from the name of the stored topic, which may be a retry topic.
    pub(super) fn of_stored(stored: &str, group: &str, queue: u32) -> Option<Self> {
        let topic = rmq_types::pop::popped_topic(stored, group);
        if topic == stored {
            return Self::parse(topic, PopTopic::Normal, group, queue);
        }
        Self::parse(
            &rmq_types::pop::unescaped(topic),
            PopTopic::of(stored),
            group,
            queue,
        )
    }
}

/// The part of a queue's state that its lock protects.
#[derive(Debug)]
pub(super) struct State {
    pub(super) queue: Queue,
    /// Its slot in the file of marks. It is under the lock so that no event writes to it after it was freed.
    pub(super) slot: Option<Slot>,
    /// What was last written to this queue's slot in the file of marks.
    pub(super) saved: SlotHeader,
    /// When `saved` was written, in milliseconds of the steady clock.
    pub(super) written_at: u64,
    /// The slot's list of unfinished messages covers the offsets below this one.
    pub(super) listed_until: QueueOffset,
    /// When that list was written.
    pub(super) listed_at: u64,
    /// What the replicas know of the queue's mark.
    pub(super) reported: Reported,
    /// The pop time of the ordered batch that replicas know of, and for which a new master would wait.
    pub(super) reported_batch: Option<i64>,
    /// The topic or the consumer group was deleted, or this broker is no longer master.
    pub(super) gone: bool,
    /// The memory of this state, charged to the user who popped last.
    pub(super) charge: Option<Charge>,
    pub(super) signs: Signs,
}

impl State {
    /// Ends this state's writes, and returns the slot that it no longer uses.
    pub(super) fn retire(&mut self) -> Option<Slot> {
        self.gone = true;
        self.slot.take()
    }

    pub(super) fn bytes(&self) -> usize {
        QUEUE_STATE_BYTES + self.queue.figures().bytes
    }

    pub(super) fn charge_to(&mut self, payer: &Arc<Account>) {
        if !matches!(&self.charge, Some(it) if Arc::ptr_eq(&it.payer, payer)) {
            self.charge = Some(payer.take(InFlight, 1, self.bytes()));
        }
    }
}

/// One consumer group's pop state in one queue.
#[derive(Debug)]
pub(crate) struct QueueState {
    pub(crate) key: QueueKey,

    state: Mutex<State, rank::File>,
    /// When its next alarm rings, in milliseconds of the steady clock.
    armed: AtomicU64,
    /// A pop skipped the queue because another was reading it. That other pop wakes a waiting one when it is done.
    missed: AtomicBool,
    /// Its next message is being fetched from the archive. A waiting pop is woken when it arrives.
    pub(super) is_fetching: AtomicBool,
    /// The consumer group is known to have an offset in this many queues, counting from this one.
    pub(super) started_queues: AtomicU32,
    /// The counter of its acks, cached to save a lookup for each ack.
    acks: OnceLock<Arc<Counter>>,
}

impl QueueState {
    fn new(key: QueueKey, options: Options) -> Self {
        Self {
            key,
            state: Mutex::new(State {
                queue: Queue::new(options),
                slot: None,
                saved: SlotHeader::default(),
                written_at: 0,
                listed_until: QueueOffset::default(),
                listed_at: 0,
                reported: Reported::Nothing,
                reported_batch: None,
                gone: false,
                charge: None,
                signs: Signs::default(),
            }),
            armed: AtomicU64::new(NEVER),
            missed: AtomicBool::new(false),
            is_fetching: AtomicBool::new(false),
            started_queues: AtomicU32::new(0),
            acks: OnceLock::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The counter of its acks.
    pub(super) fn ack_counter(&self, stats: &Stats) -> &Counter {
        self.acks.get_or_init(|| {
            let key = self.key.counter_key();
            stats.counter(Stat::GroupAckNums, &key)
        })
    }

    /// Moves the queue's alarm forward to `at`. Returns `false` if the alarm already rings by then.
    pub(super) fn arms(&self, at: u64) -> bool {
        at < self.armed.load(Ordering::Acquire) && {
            self.armed.store(at, Ordering::Release);
            true
        }
    }

    /// Notes that the alarm has rung.
    pub(super) fn disarm(&self) {
        self.armed.store(NEVER, Ordering::Release);
    }

    pub(super) fn note_missed(&self) {
        self.missed.store(true, Ordering::Release);
    }

    pub(super) fn take_missed(&self) -> bool {
        self.missed.load(Ordering::Acquire) && self.missed.swap(false, Ordering::AcqRel)
    }
}

type Queues = BTreeMap<u32, Arc<QueueState>>;
type Groups = FxHashMap<Box<str>, Queues>;

/// All queue states, by stored topic, consumer group and queue ID.
#[derive(Debug, Default)]
pub(super) struct QueueStates {
    topics: RwLock<FxHashMap<Box<str>, Groups>>,
}

impl QueueStates {
    pub(super) fn get(&self, stored: &str, group: &str, queue: u32) -> Option<Arc<QueueState>> {
        let topics = self.topics.read();
        topics.get(stored)?.get(group)?.get(&queue).cloned()
    }

    pub(super) fn get_or_create(
        &self,
        key: QueueKey,
        options: Options,
        marks: &Marks,
    ) -> Arc<QueueState> {
        let new = Arc::new(QueueState::new(key, options));
        let key = &new.key;
        // Locked before the table has it, so that no event finds it without its slot.
        let mut state = new.lock();
        let in_table = {
            let mut topics = self.topics.write();
            let groups = topics.entry(key.stored.as_str().into()).or_default();
            let queues = groups.entry(key.group.as_str().into()).or_default();
            Arc::clone(queues.entry(key.queue).or_insert_with(|| Arc::clone(&new)))
        };
        if Arc::ptr_eq(&in_table, &new) {
            // This writes a file, so the table, which every pop reads, is unlocked first.
            state.slot = marks.take_slot(key);
        }
        in_table
    }

    /// Removes and returns the states of a stored topic.
    pub(super) fn take_topic(&self, stored: &str) -> Vec<Arc<QueueState>> {
        let groups = self.topics.write().remove(stored).unwrap_or_default();
        groups.into_values().flat_map(Queues::into_values).collect()
    }

    /// Drops the states of light queues that hold only the group's offset, which the offset table has too.
    pub(super) fn drop_idle_light(&self, marks: &Marks) {
        let names: Vec<_> = self
            .topics
            .read()
            .keys()
            .filter(|name| light::is_light(name))
            .cloned()
            .collect();
        for name in names {
            let mut topics = self.topics.write();
            let Some(groups) = topics.get_mut(&name) else {
                continue;
            };
            // No thread can get a state while the table is locked, so one without other references stays idle.
            let is_idle = |queue_state: &mut Arc<QueueState>| {
                Arc::get_mut(queue_state).is_some_and(|queue_state| {
                    let queue = &queue_state.state.get_mut().queue;
                    queue.is_idle() && queue.mark().is_none()
                })
            };
            let idle = groups.extract_if(|_, queues| queues.values_mut().all(is_idle));
            let idle: Vec<_> = idle.flat_map(|(_, queues)| queues.into_values()).collect();
            if groups.is_empty() {
                topics.remove(&name);
            }
            drop(topics);
            for slot in idle.iter().filter_map(|it| it.lock().slot.take()) {
                marks.free(slot);
            }
        }
    }

    /// Removes and returns all states.
    pub(super) fn take_all(&self) -> Vec<Arc<QueueState>> {
        let topics = std::mem::take(&mut *self.topics.write());
        let groups = topics.into_values().flat_map(FxHashMap::into_values);
        groups.flat_map(Queues::into_values).collect()
    }

    /// Removes and returns the states of a consumer group.
    pub(super) fn take_group(&self, group: &str) -> Vec<Arc<QueueState>> {
        let mut topics = self.topics.write();
        let taken: Vec<_> = topics
            .values_mut()
            .filter_map(|groups| groups.remove(group))
            .flat_map(Queues::into_values)
            .collect();
        topics.retain(|_, groups| !groups.is_empty());
        taken
    }

    pub(super) fn all(&self) -> Vec<Arc<QueueState>> {
        let topics = self.topics.read();
        let queues = topics.values().flat_map(FxHashMap::values);
        queues.flat_map(Queues::values).cloned().collect()
    }

    /// The states of one consumer group in a stored topic.
    pub(super) fn of_group(&self, stored: &str, group: &str) -> Vec<Arc<QueueState>> {
        let topics = self.topics.read();
        let queues = topics.get(stored).and_then(|groups| groups.get(group));
        queues.map_or_else(Vec::new, |queues| queues.values().cloned().collect())
    }

    /// The consumer groups that pop a stored topic, each with the topic that it subscribes to.
    pub(super) fn readers(&self, stored: &str) -> Vec<(TopicName, GroupName)> {
        let topics = self.topics.read();
        let groups = topics.get(stored).into_iter().flat_map(FxHashMap::values);
        let states = groups.filter_map(|queues| queues.values().next());
        states
            .map(|queue_state| (queue_state.key.topic.clone(), queue_state.key.group.clone()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every pop reads the table, so a debug build aborts if the file of marks is written under its lock.
    #[test]
    fn a_new_state_gets_one_slot_which_is_written_outside_the_lock_of_the_table() {
        let folder = tempfile::tempdir().unwrap();
        let marks = Marks::open(folder.path()).unwrap();
        let states = QueueStates::default();
        let key = QueueKey::parse("t", PopTopic::Normal, "g", 0).unwrap();
        let first = states.get_or_create(key.clone(), Options::default(), &marks);
        let second = states.get_or_create(key, Options::default(), &marks);
        assert!(Arc::ptr_eq(&first, &second) && first.lock().slot.is_some());
        marks.adopt().unwrap();
        assert_eq!(Marks::open(folder.path()).unwrap().take_former().len(), 1);
    }
}
