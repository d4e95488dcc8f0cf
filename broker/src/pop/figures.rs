//! Figures of pop consumption: for statistics, for the metrics page, for how far groups are behind.
//!
//! **Invariant:** reading them takes the lock of one queue at a time.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use rmq_protocol::body::HoldingKind;
use rmq_types::light::is_light;
use rustc_hash::FxHashMap;

use super::{Cell, Place, Pops, Taken, Wish, metrics::ReviveLatency};
use crate::{
    metrics::Stat,
    shared::{Shared, Tally},
};

/// A number that grows.
#[derive(Debug, Default)]
pub(crate) struct Total(AtomicU64);

impl Total {
    /// Adds.
    pub(crate) fn add(&self, value: u64) {
        self.0.fetch_add(value, Ordering::Relaxed);
    }

    /// All so far.
    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// What happened since the start.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Checkpoints that went to the revive topic.
    pub(crate) checkpoints_written: Total,
    /// Acks that did.
    pub(crate) acks_written: Total,
    /// How late messages were put into retry topics.
    pub(crate) revive_latency: ReviveLatency,
    /// Messages put into retry topics, by popped topic and group.
    retries: RwLock<FxHashMap<Box<str>, Total>>,
}

impl Counters {
    /// A message was put into a retry topic, so many milliseconds after its invisible time.
    pub(super) fn redelivered(&self, place: &Place, late_millis: i64) {
        self.revive_latency.record(late_millis);
        let key = place.counter_key();
        if let Some(total) = self.retries.read().get(&*key) {
            total.add(1);
            return;
        }
        let mut retries = self.retries.write();
        retries.entry(key.into()).or_default().add(1);
    }

    /// Messages put into retry topics, by `topic@group`.
    pub(crate) fn retries(&self) -> Vec<(Box<str>, u64)> {
        let retries = self.retries.read();
        let mut list: Vec<_> = retries
            .iter()
            .map(|(key, total)| (key.clone(), total.get()))
            .collect();
        drop(retries);
        list.sort();
        list
    }

    pub(super) fn forget(&self, name: &str) {
        self.retries
            .write()
            .retain(|key, _| key.split('@').all(|part| part != name));
    }
}

/// How one queue stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupFigures {
    /// The queue.
    pub(crate) queue: u32,
    /// Given out and neither acked nor sent on.
    pub(crate) in_flight: i64,
    /// The next offset to give out.
    pub(crate) position: i64,
    /// Messages before it that are to be given out too.
    pub(crate) again: i64,
}

impl GroupFigures {
    /// Messages to be given out, when the queue ends at `end`; a pull client of the same group may
    /// have gone further.
    pub(crate) fn ready(&self, committed: Option<i64>, end: i64) -> i64 {
        let position = self.position.max(committed.unwrap_or(0));
        (end - position).max(0) + self.again
    }

    /// For ages: what a pop was given counts as given, although its record may have let the
    /// committed offset pass.
    pub(crate) fn given(&self, committed: i64, end: i64) -> i64 {
        self.position.clamp(committed, end.max(committed))
    }
}

impl Pops {
    /// How a group stands in the queues of a stored topic that it popped.
    pub(crate) fn of_group(&self, stored: &str, group: &str) -> Vec<GroupFigures> {
        let cells = self.cells.of_group(stored, group);
        let figures = cells.iter().filter_map(|cell| {
            let state = cell.lock();
            state.queue.committed()?;
            let figures = state.queue.figures();
            Some(GroupFigures {
                queue: cell.place.queue,
                in_flight: figures.in_flight as i64,
                position: figures.position.get() as i64,
                again: figures.again as i64,
            })
        });
        figures.collect()
    }

    /// Reads the state of one queue, if the group has popped it.
    pub(crate) fn inspect<T>(
        &self,
        stored: &str,
        group: &str,
        queue: u32,
        view: impl FnOnce(&rmq_pop::Queue) -> T,
    ) -> Option<T> {
        let cells = self.cells.of_group(stored, group);
        let cell = cells.iter().find(|cell| cell.place.queue == queue)?;
        Some(view(&cell.lock().queue))
    }

    /// Adds what is in flight in light queues, whose committed offsets may have passed it.
    pub(crate) fn add_light_holdings(&self, tally: &mut Tally<'_>) {
        for cell in self.cells.all() {
            let (stored, group, _) = cell.place.key();
            if is_light(stored) {
                let count = cell.lock().queue.figures().in_flight as i64;
                let listed = tally.listed_as(stored);
                tally.add(HoldingKind::InFlight, listed, Some(group), count);
            }
        }
    }

    /// What a group has in flight in light queues, and what its lag there differs by from that of its offsets.
    pub(crate) fn in_light_queues(&self, group: &str) -> (i64, i64) {
        let (mut in_flight, mut correction) = (0, 0);
        for cell in self.cells.all() {
            let (stored, owner, _) = cell.place.key();
            if owner == group && is_light(stored) {
                let one = cell.lock().queue.figures();
                let committed = self.offsets().committed(stored, group, 0);
                let passed = committed.map_or(0, |it| one.position.get() as i64 - it);
                in_flight += one.in_flight as i64;
                correction += one.in_flight as i64 + one.again as i64 - passed.max(0);
            }
        }
        (in_flight, correction)
    }

    /// Messages in flight, checkpoints in memory only, bytes of state: of all queues.
    pub(crate) fn totals(&self) -> (usize, usize, usize) {
        let cells = self.cells.all();
        cells.iter().fold((0, 0, 0), |sum, cell| {
            let one = cell.lock().queue.figures();
            (
                sum.0 + one.in_flight,
                sum.1 + one.buffered,
                sum.2 + one.bytes,
            )
        })
    }

    /// Records that are not done with, by revive queue.
    pub(crate) fn revive_lags(&self) -> Vec<(u8, usize)> {
        self.revive.lags().collect()
    }
}

/// Counts what was given out.
pub(super) fn note_taken(shared: &Shared, wish: &Wish, taken: &Taken) {
    let (count, bytes) = (taken.count as u64, taken.bytes as u64);
    let stats = &shared.stats;
    let (topic, group) = (&wish.topic.topic_name, &wish.group.group_name);
    let key = stats.delivered(topic, group, count, bytes);
    if !wish.order {
        let checkpoints = taken.batches.len() as u64;
        stats.add(Stat::GroupCkNums, &key, checkpoints);
        let cluster = shared.identity.cluster.as_str();
        stats.add(Stat::BrokerCkNums, cluster, checkpoints);
    }
}

/// Counts acks.
pub(crate) fn note_acks(shared: &Shared, cell: &Cell, count: u64) {
    if count > 0 {
        cell.ack_counter(&shared.stats).add(count, 1);
        let cluster = shared.identity.cluster.as_str();
        shared.stats.add(Stat::BrokerAckNums, cluster, count);
    }
}
