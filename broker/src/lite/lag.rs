//! The lag of a lite group: in the lite topics for which it has an offset, or in all of them if it is a wildcard group.
//! The lag of any group in light queues without a parent is summed up in the same way, under the name `%LMQ%`.
//!
//! Finding the age of a message takes a read. So ages are found only for the lite topics with the largest lag, and for
//! those that have gone longest without a new message.
//!
//! **Invariant:** a scan holds no lock that sends need, and remembers a bounded number of lite topics.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use rmq_locks::Mutex;
use rmq_protocol::{body::LiteLag, lite::Binding};
use rmq_store::LightQueue;
use rmq_types::{Timestamp, light, system::LMQ_PREFIX};

use super::{Lite, group::Group, short_name, sums};
use crate::shared::Shared;

/// A scan reads the ages of at least this many lite topics with the largest lag, and of as many of the quietest.
const AGES_MIN: usize = 64;
/// The most light queues without a parent that one scan checks for expired messages, which takes reading records.
const EXAMINED_MAX: usize = 1024;
/// A scan that took longer is repeated in the background, and callers get its last result.
const QUICK_SCAN_MAX: Duration = Duration::from_millis(50);
/// A slow scan is repeated after this many times its duration, which bounds its share of one core.
const SLOW_SCAN_SHARE: u32 = 50;

/// The lag of a group in all its lite topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lag {
    /// Messages that are not acknowledged.
    pub(crate) messages: i64,
    /// How many of those messages are in flight.
    pub(crate) in_flight: i64,
    /// The age of the oldest of those messages.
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
    /// When the oldest unacknowledged message was stored.
    pub(super) fn oldest(&self) -> Option<i64> {
        self.worst
            .first()
            .map(|it| it.earliest_unconsumed_timestamp)
    }
}

/// The totals of a scan.
#[derive(Clone, Copy, Debug)]
struct Totals {
    messages: i64,
    /// When the oldest unacknowledged message was stored.
    oldest: Option<i64>,
}

/// The lite topics of one parent, as one group reads them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ScanKey {
    parent: String,
    group: String,
}

#[derive(Clone, Copy, Debug)]
struct SlowScan {
    totals: Totals,
    /// When the next scan is due. `None` while it runs.
    next_at: Option<Instant>,
}

/// The last results of the groups whose scans are slow.
#[derive(Debug, Default)]
pub(super) struct Lags(Mutex<HashMap<ScanKey, SlowScan>>);

impl Lags {
    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

/// The unacknowledged messages of one lite topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Unread {
    /// The offset of the first one.
    from: i64,
    count: i64,
}

/// A lite topic in a [`Top`]. The derived order compares `rank` first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ranked {
    rank: i64,
    queue: String,
    unread: Unread,
}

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

    fn offer(&mut self, rank: i64, queue: &str, unread: Unread) {
        if self.heap.len() < self.max {
            let queue = queue.to_owned();
            self.heap.push(Reverse(Ranked {
                rank,
                queue,
                unread,
            }));
        } else if let Some(mut least) = self.heap.peek_mut().filter(|it| it.0.rank < rank) {
            let Reverse(entry) = &mut *least;
            entry.rank = rank;
            entry.unread = unread;
            queue.clone_into(&mut entry.queue);
        }
    }
}

/// Scans a group's lite topics, and returns at least the `top` that lag most. May wait for the disk.
pub(super) fn scan(shared: &Shared, parent: &str, group: &str, top: usize) -> Scan {
    let mut longest = Top::new(top.max(AGES_MIN));
    let mut quietest = Top::new(top.max(AGES_MIN));
    let mut messages = 0;
    let mut examined = 0;
    let mut note = |name: &str, queue: LightQueue, committed: i64| {
        let mut from = committed.max(queue.bounds.min);
        if from < queue.bounds.max && (parent != LMQ_PREFIX || examined < EXAMINED_MAX) {
            from = shared.shown_from(name, from);
            examined += 1;
        }
        let lag = queue.bounds.max - from;
        if lag > 0 {
            messages += lag;
            let unread = Unread { from, count: lag };
            longest.offer(lag, name, unread);
            quietest.offer(queue.last_stored_at.millis().saturating_neg(), name, unread);
        }
    };
    let offsets = shared.tables.offsets();
    let prefix = light::lite_prefix(parent);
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
    let found: BTreeMap<_, _> = found.map(|Reverse(it)| (it.queue, it.unread)).collect();
    let dated = found.into_iter().map(|(name, unread)| LiteLag {
        earliest_unconsumed_timestamp: stored_at(shared, &name, unread.from),
        lag_count: unread.count,
        lite_topic: short_name(&name).to_owned(),
    });
    let mut worst: Vec<_> = dated.collect();
    worst.sort_by_key(|it| it.earliest_unconsumed_timestamp);
    Scan { messages, worst }
}

/// When a message was stored. One that has just been deleted is at least as old as the log's first record.
fn stored_at(shared: &Shared, queue: &str, offset: i64) -> i64 {
    let time = shared.stored_by(queue, 0, offset);
    let time = time.or_else(|| shared.store.earliest_time());
    time.unwrap_or_else(|| shared.now()).millis()
}

impl Lite {
    /// The lag of a group, if `topic` is one of its [`sums`]. May wait for the disk, so no I/O thread calls it.
    pub(crate) fn lag(self: &Arc<Self>, topic: &str, group: &str) -> Option<Lag> {
        let config = self.shared.tables.groups().get(group)?;
        sums(&self.shared.tables, &config).find(|it| *it == topic)?;
        let key = ScanKey {
            parent: topic.to_owned(),
            group: group.to_owned(),
        };
        let Totals { messages, oldest } = self.last_scan(&key).unwrap_or_else(|| self.rescan(key));
        let state = self.group_state(group).filter(|it| *it.parent == *topic);
        let in_flight = state.map_or(0, |it| it.view(Group::messages_in_flight));
        let age = |at| self.shared.now().since(Timestamp::from_millis(at)).max(0);
        Some(Lag {
            messages,
            in_flight: messages.min(in_flight as i64),
            millis: oldest.map_or(0, age),
        })
    }

    /// The last result of a group whose scans are slow. Starts the next scan in the background if it is due.
    fn last_scan(self: &Arc<Self>, key: &ScanKey) -> Option<Totals> {
        let mut slow = self.lags.0.lock();
        let last = slow.get_mut(key)?;
        let totals = last.totals;
        let due_at = last.next_at.take_if(|at| *at <= Instant::now());
        // The settings and the workers have locks of their own.
        drop(slow);
        if due_at.is_some() && !self.start_rescan(key.clone()) {
            // The next caller tries again.
            if let Some(last) = self.lags.0.lock().get_mut(key) {
                last.next_at = last.next_at.or(due_at);
            }
        }
        Some(totals)
    }

    /// Returns whether the workers had room for the scan.
    fn start_rescan(self: &Arc<Self>, key: ScanKey) -> bool {
        let lite = Arc::clone(self);
        let capacity = self.shared.settings.get().admin_queue_capacity.get() as usize;
        let begun = self.shared.process.workers.run(capacity, move || {
            lite.rescan(key);
        });
        begun.is_ok()
    }

    /// Scans now, and remembers the result if the scan was slow.
    fn rescan(&self, key: ScanKey) -> Totals {
        let began = Instant::now();
        let scan = scan(&self.shared, &key.parent, &key.group, 0);
        let totals = Totals {
            messages: scan.messages,
            oldest: scan.oldest(),
        };
        let took = began.elapsed();
        let is_slow = took > QUICK_SCAN_MAX && self.shared.store.light_queue_count() > AGES_MIN;
        let mut slow = self.lags.0.lock();
        if is_slow {
            let last = SlowScan {
                totals,
                next_at: Some(began + (took * SLOW_SCAN_SHARE).min(Duration::from_mins(1))),
            };
            slow.insert(key, last);
        } else {
            slow.remove(&key);
        }
        totals
    }

    /// Acts as if a slow scan had found so many messages, and the next one were due. No test can make a scan slow.
    #[cfg(test)]
    pub(crate) fn assume_slow_scan(&self, parent: &str, group: &str, messages: i64) {
        let key = ScanKey {
            parent: parent.to_owned(),
            group: group.to_owned(),
        };
        let last = SlowScan {
            totals: Totals {
                messages,
                oldest: None,
            },
            next_at: Some(Instant::now()),
        };
        self.lags.0.lock().insert(key, last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_top_keeps_the_highest_ranks_with_their_own_names() {
        let mut top = Top::new(2);
        for rank in [3, 1, 9, 2, 7, 4] {
            top.offer(
                rank,
                &rank.to_string(),
                Unread {
                    from: 0,
                    count: rank,
                },
            );
        }
        let kept = top.heap.into_sorted_vec().into_iter().map(|it| it.0);
        let kept = kept.map(|it| (it.rank, it.queue, (it.unread.from, it.unread.count)));
        let kept: Vec<_> = kept.collect();
        assert_eq!(kept, [(9, "9".into(), (0, 9)), (7, "7".into(), (0, 7))]);
    }
}
