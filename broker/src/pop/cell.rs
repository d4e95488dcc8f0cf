//! One queue of the machine behind its lock, and the table of all of them.
//!
//! **Invariant:** a (stored topic, group, queue) has one cell at a time. One whose topic or group
//! was deleted is marked and writes nothing any more. Cells are made by pops of topics and groups
//! that exist, so their number is bounded by those. Those of light queues go when they are idle.

mod signs;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, MutexGuard, RwLock};
use rmq_pop::{Options, Queue};
use rmq_types::{GroupName, QueueOffset, TopicName, light, pop::PopTopic};
use rustc_hash::FxHashMap;

use super::{
    group_marks::Told,
    marks::{Kept, Marks, Slot},
};
use crate::{
    metrics::{Counter, Stat, Stats, reader_key},
    shared::ledger::{Account, Charge, Kept::InFlight},
};
use signs::Signs;

pub(crate) use signs::PoppedQueue;

/// The memory of an idle cell, with its names and its mark.
pub(super) const CELL_BYTES: usize = 2048;
/// No alarm is set.
const NEVER: u64 = u64::MAX;

/// What a cell is of.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    /// The topic that is popped.
    pub(crate) topic: TopicName,
    /// The group.
    pub(crate) group: GroupName,
    /// Which of the topics of a pop it is.
    pub(crate) kind: PopTopic,
    /// The topic that the messages lie in.
    pub(crate) stored: TopicName,
    /// The queue.
    pub(crate) queue: u32,
}

impl Place {
    /// `None`: a name is none, or too long.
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
    pub(crate) fn key(&self) -> (&str, &str, i32) {
        (self.stored.as_str(), self.group.as_str(), self.queue as i32)
    }

    /// The key of its statistics.
    pub(super) fn counter_key(&self) -> String {
        reader_key(self.topic.as_str(), self.group.as_str())
    }

    /// Of a stored topic.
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

/// What is behind the lock.
#[derive(Debug)]
pub(super) struct State {
    pub(super) queue: Queue,
    /// What the file of marks has.
    pub(super) kept: Kept,
    /// When it was written, in millis of the steady clock.
    pub(super) written_at: u64,
    /// The list of unfinished messages there speaks of those before this offset.
    pub(super) listed_until: QueueOffset,
    /// When that list was written.
    pub(super) listed_at: u64,
    /// What replicas know of its mark.
    pub(super) told: Told,
    /// The pop time of the ordered batch that replicas know of, and for which a new master would wait.
    pub(super) told_batch: Option<i64>,
    /// Its topic or group was deleted.
    pub(super) gone: bool,
    /// Whoever popped last pays for it.
    pub(super) charge: Option<Charge>,
    pub(super) signs: Signs,
}

impl State {
    pub(super) fn bytes(&self) -> usize {
        CELL_BYTES + self.queue.figures().bytes
    }

    pub(super) fn charge_to(&mut self, payer: &Arc<Account>) {
        if !matches!(&self.charge, Some(it) if Arc::ptr_eq(&it.payer, payer)) {
            self.charge = Some(payer.take(InFlight, 1, self.bytes()));
        }
    }
}

/// One queue.
#[derive(Debug)]
pub(crate) struct Cell {
    /// What it is of.
    pub(crate) place: Place,
    pub(super) slot: Option<Slot>,
    state: Mutex<State>,
    /// Millis of the steady clock at which an alarm looks at it.
    armed: AtomicU64,
    /// A pop found it locked: whoever unlocks it wakes somebody.
    missed: AtomicBool,
    /// Its next message is being fetched from the archive, after which somebody is woken.
    pub(super) is_fetching: AtomicBool,
    /// The group is known to have an offset in so many queues, from this one on.
    pub(super) placed: AtomicU32,
    /// Where its acks are counted; looked up once.
    acks: OnceLock<Arc<Counter>>,
}

impl Cell {
    fn new(place: Place, options: Options, marks: &Marks) -> Self {
        let slot = marks.take_slot(&place);
        Self {
            place,
            slot,
            state: Mutex::new(State {
                queue: Queue::new(options),
                kept: Kept::default(),
                written_at: 0,
                listed_until: QueueOffset::default(),
                listed_at: 0,
                told: Told::Nothing,
                told_batch: None,
                gone: false,
                charge: None,
                signs: Signs::default(),
            }),
            armed: AtomicU64::new(NEVER),
            missed: AtomicBool::new(false),
            is_fetching: AtomicBool::new(false),
            placed: AtomicU32::new(0),
            acks: OnceLock::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The counter of its acks.
    pub(super) fn ack_counter(&self, stats: &Stats) -> &Counter {
        self.acks.get_or_init(|| {
            let key = self.place.counter_key();
            stats.counter(Stat::GroupAckNums, &key)
        })
    }

    /// Whether an alarm at `at` is earlier than the one that is set; then that one is set.
    pub(super) fn arms(&self, at: u64) -> bool {
        at < self.armed.load(Ordering::Acquire) && {
            self.armed.store(at, Ordering::Release);
            true
        }
    }

    /// The alarm went off.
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

type Queues = BTreeMap<u32, Arc<Cell>>;
type Groups = FxHashMap<Box<str>, Queues>;

/// All cells: by stored topic, then group, then queue.
#[derive(Debug, Default)]
pub(super) struct Cells {
    topics: RwLock<FxHashMap<Box<str>, Groups>>,
}

impl Cells {
    pub(super) fn get(&self, stored: &str, group: &str, queue: u32) -> Option<Arc<Cell>> {
        let topics = self.topics.read();
        topics.get(stored)?.get(group)?.get(&queue).cloned()
    }

    pub(super) fn get_or_make(&self, place: Place, options: Options, marks: &Marks) -> Arc<Cell> {
        let mut topics = self.topics.write();
        let groups = topics.entry(place.stored.as_str().into()).or_default();
        let queues = groups.entry(place.group.as_str().into()).or_default();
        let made = queues
            .entry(place.queue)
            .or_insert_with(|| Arc::new(Cell::new(place, options, marks)));
        Arc::clone(made)
    }

    /// Takes out what is of a stored topic.
    pub(super) fn take_topic(&self, stored: &str) -> Vec<Arc<Cell>> {
        let groups = self.topics.write().remove(stored).unwrap_or_default();
        groups.into_values().flat_map(Queues::into_values).collect()
    }

    /// Drops the cells of light queues that hold nothing but the group's offset, which the table has too.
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
            // Nobody can get a cell while the table is locked, so one that nobody holds stays idle.
            let is_idle = |cell: &mut Arc<Cell>| {
                Arc::get_mut(cell).is_some_and(|cell| {
                    let queue = &cell.state.get_mut().queue;
                    queue.is_idle() && queue.mark().is_none()
                })
            };
            let idle = groups.extract_if(|_, queues| queues.values_mut().all(is_idle));
            let cells = idle.flat_map(|(_, queues)| queues.into_values());
            let slots: Vec<_> = cells.filter_map(|cell| cell.slot).collect();
            if groups.is_empty() {
                topics.remove(&name);
            }
            drop(topics);
            for slot in slots {
                marks.free(slot);
            }
        }
    }

    /// Takes everything out.
    pub(super) fn take_all(&self) -> Vec<Arc<Cell>> {
        let topics = std::mem::take(&mut *self.topics.write());
        let groups = topics.into_values().flat_map(FxHashMap::into_values);
        groups.flat_map(Queues::into_values).collect()
    }

    /// Takes out what is of a group.
    pub(super) fn take_group(&self, group: &str) -> Vec<Arc<Cell>> {
        let mut topics = self.topics.write();
        let taken: Vec<_> = topics
            .values_mut()
            .filter_map(|groups| groups.remove(group))
            .flat_map(Queues::into_values)
            .collect();
        topics.retain(|_, groups| !groups.is_empty());
        taken
    }

    /// All of them.
    pub(super) fn all(&self) -> Vec<Arc<Cell>> {
        let topics = self.topics.read();
        let queues = topics.values().flat_map(FxHashMap::values);
        queues.flat_map(Queues::values).cloned().collect()
    }

    /// Those of one group in a stored topic.
    pub(super) fn of_group(&self, stored: &str, group: &str) -> Vec<Arc<Cell>> {
        let topics = self.topics.read();
        let queues = topics.get(stored).and_then(|groups| groups.get(group));
        queues.map_or_else(Vec::new, |queues| queues.values().cloned().collect())
    }

    /// Popped topics and groups that read a stored topic.
    pub(super) fn readers(&self, stored: &str) -> Vec<(TopicName, GroupName)> {
        let topics = self.topics.read();
        let groups = topics.get(stored).into_iter().flat_map(FxHashMap::values);
        let places = groups.filter_map(|queues| queues.values().next());
        places
            .map(|cell| (cell.place.topic.clone(), cell.place.group.clone()))
            .collect()
    }
}
