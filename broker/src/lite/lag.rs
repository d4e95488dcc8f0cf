//! How far a lite group is behind: in the lite topics that it has an offset for, or in all if it is a wildcard group.
//! Any group's other light queues are summed in the same way, with `%LMQ%` in place of a parent.
//!
//! **Invariant:** a scan holds no lock that sends need and keeps a bounded number of lite topics. Ages
//! need a read each, so they are of the lite topics with the most messages and of those that have been quiet longest.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rmq_protocol::{body::LiteLag, lite::Binding};
use rmq_store::LightQueue;
use rmq_types::{Timestamp, light, system::LMQ_PREFIX};

use super::{Lite, cell::Group, short_name, sums};
use crate::shared::Shared;

/// Lite topics of each kind whose age is read, at least.
const AGES_MIN: usize = 64;
/// Light queues without a parent in which one scan looks for expired messages, which only their records reveal.
const EXAMINED_MAX: usize = 1024;
/// A scan that took longer is repeated in the background, and callers get its last result.
const QUICK_SCAN_MAX: Duration = Duration::from_millis(50);
/// Such a scan then takes at most this fraction of one core.
const SLOW_SCAN_SHARE: u32 = 50;

/// The lag of a group in all its lite topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lag {
    /// Messages that are not acknowledged.
    pub(crate) messages: i64,
    /// Those of them that are in flight.
    pub(crate) in_flight: i64,
    /// The age of the oldest.
    pub(crate) millis: i64,
}

/// The result of a scan.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) messages: i64,
    /// The lite topics that lag most, oldest message first.
    pub(super) worst: Vec<LiteLag>,
}

impl Scan {
    pub(super) fn oldest(&self) -> Option<i64> {
        self.worst
            .first()
            .map(|it| it.earliest_unconsumed_timestamp)
    }
}

#[derive(Clone, Copy, Debug)]
struct SlowScan {
    messages: i64,
    oldest: Option<i64>,
    /// `None` while the next one runs.
    next_at: Option<Instant>,
}

/// The last results of the groups whose scans are slow, by parent and group.
#[derive(Debug, Default)]
pub(super) struct Lags(Mutex<HashMap<(String, String), SlowScan>>);

impl Lags {
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

/// The rank and the name of a lite topic, with its first unacknowledged offset and its lag.
type Ranked = (i64, String, (i64, i64));

/// The `max` lite topics with the highest rank.
struct Top {
    max: usize,
    heap: BinaryHeap<Reverse<Ranked>>,
}

impl Top {
    fn new(max: usize) -> Self {
        let heap = BinaryHeap::new();
        Self { max, heap }
    }

    fn offer(&mut self, rank: i64, queue: &str, place: (i64, i64)) {
        if self.heap.len() < self.max {
            self.heap.push(Reverse((rank, queue.to_owned(), place)));
        } else if let Some(mut least) = self.heap.peek_mut().filter(|it| it.0.0 < rank) {
            let Reverse(entry) = &mut *least;
            (entry.0, entry.2) = (rank, place);
            queue.clone_into(&mut entry.1);
        }
    }
}

/// Scans a group's lite topics, and keeps at least the `top` worst. Waits for the disk.
pub(super) fn scan(shared: &Shared, parent: &str, group: &str, top: usize) -> Scan {
    let (mut longest, mut quietest) = (Top::new(top.max(AGES_MIN)), Top::new(top.max(AGES_MIN)));
    let (mut messages, mut examined) = (0, 0);
    let mut note = |name: &str, queue: LightQueue, committed: i64| {
        let mut from = committed.max(queue.bounds.min);
        if from < queue.bounds.max && (parent != LMQ_PREFIX || examined < EXAMINED_MAX) {
            (from, examined) = (shared.shown_from(name, from), examined + 1);
        }
        let lag = queue.bounds.max - from;
        if lag > 0 {
            messages += lag;
            longest.offer(lag, name, (from, lag));
            quietest.offer(
                queue.last_stored_at.millis().saturating_neg(),
                name,
                (from, lag),
            );
        }
    };
    let (offsets, prefix) = (shared.tables.offsets(), light::lite_prefix(parent));
    let config = shared.tables.groups().get(group);
    let binding = config.as_ref().and_then(|it| Binding::of(&it.attributes));
    if binding.is_some_and(|it| it.wildcard && it.parent == parent) {
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            cursor = shared.store.light_queues(&prefix, at, |name, queue| {
                note(name, queue, offsets.committed(name, group, 0).unwrap_or(0));
            });
        }
    } else {
        (offsets.light()).each_behind(parent, group, |name, committed| {
            if let Some(queue) = shared.store.light_queue(name) {
                note(name, queue, committed);
            }
        });
    }
    let found = longest.heap.into_iter().chain(quietest.heap);
    let found: BTreeMap<_, _> = found
        .map(|Reverse((_, name, place))| (name, place))
        .collect();
    let dated = found.into_iter().map(|(name, (from, lag_count))| LiteLag {
        earliest_unconsumed_timestamp: stored_at(shared, &name, from),
        lag_count,
        lite_topic: short_name(&name).to_owned(),
    });
    let mut worst: Vec<_> = dated.collect();
    worst.sort_by_key(|it| it.earliest_unconsumed_timestamp);
    Scan { messages, worst }
}

/// A message that has just left the log is at least as old as the log.
fn stored_at(shared: &Shared, queue: &str, offset: i64) -> i64 {
    let time = shared.stored_by(queue, 0, offset);
    let time = time.or_else(|| shared.store.earliest_time());
    time.unwrap_or_else(|| shared.now()).millis()
}

impl Lite {
    /// The lag of a group, if `topic` is one of its [`sums`]. Not on an I/O thread.
    pub(crate) fn lag(self: &Arc<Self>, topic: &str, group: &str) -> Option<Lag> {
        let config = self.shared.tables.groups().get(group)?;
        sums(&self.shared.tables, &config).find(|it| *it == topic)?;
        let key = (topic.to_owned(), group.to_owned());
        let (messages, oldest) = self.last_scan(&key).unwrap_or_else(|| self.rescan(key));
        let cell = self.cell(group).filter(|it| *it.parent == *topic);
        let in_flight = cell.map_or(0, |it| it.view(Group::messages_in_flight));
        let age = |at| self.shared.now().since(Timestamp::from_millis(at)).max(0);
        Some(Lag {
            messages,
            in_flight: messages.min(in_flight as i64),
            millis: oldest.map_or(0, age),
        })
    }

    /// The result of a slow scan, whose successor is started if it is due.
    fn last_scan(self: &Arc<Self>, key: &(String, String)) -> Option<(i64, Option<i64>)> {
        let mut slow = self.lags.0.lock();
        let last = slow.get_mut(key)?;
        if last.next_at.is_some_and(|at| at <= Instant::now()) {
            let (lite, key) = (Arc::clone(self), key.clone());
            let capacity = self.shared.settings.get().admin_queue_capacity.get() as usize;
            let begun = self.shared.process.workers.run(capacity, move || {
                lite.rescan(key);
            });
            last.next_at = last.next_at.filter(|_| begun.is_err());
        }
        Some((last.messages, last.oldest))
    }

    fn rescan(&self, key: (String, String)) -> (i64, Option<i64>) {
        let began = Instant::now();
        let scan = scan(&self.shared, &key.0, &key.1, 0);
        let (messages, oldest, took) = (scan.messages, scan.oldest(), began.elapsed());
        let is_slow = took > QUICK_SCAN_MAX && self.shared.store.light_queue_count() > AGES_MIN;
        let mut slow = self.lags.0.lock();
        if is_slow {
            let last = SlowScan {
                messages,
                oldest,
                next_at: Some(began + (took * SLOW_SCAN_SHARE).min(Duration::from_mins(1))),
            };
            slow.insert(key, last);
        } else {
            slow.remove(&key);
        }
        (messages, oldest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_top_keeps_the_highest_ranks_with_their_own_names() {
        let mut top = Top::new(2);
        for rank in [3, 1, 9, 2, 7, 4] {
            top.offer(rank, &rank.to_string(), (0, rank));
        }
        let kept = top.heap.into_sorted_vec().into_iter().map(|it| it.0);
        let kept: Vec<_> = kept.collect();
        assert_eq!(kept, [(9, "9".into(), (0, 9)), (7, "7".into(), (0, 7))]);
    }
}
