//! Marks for the next master: what each queue has in flight without a record goes into the log with the
//! offsets, and every member keeps the newest. A pop or an ack only notes that its queue has moved. The
//! exception is an ordered batch that replicas already know of: see [`GroupMarks::report_batch`].
//!
//! **Invariant:** a mark is taken before the offsets that follow it in the log, so a queue that is said to
//! have none has its offset there too. Marks count only for the master right after the one that made them,
//! and only if its log has all that they rest on. One that is missing brings messages twice and loses none.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use rmq_pop::{InFlightMark, Queue, Unfinished};
use rmq_protocol::pop::OrderInfo;
use rmq_types::{CommitLogOffset, MasterEpoch, QueueOffset, Timestamp};
use serde::{Deserialize, Serialize};

use super::{
    Cell, Pops,
    cell::State,
    marks::{BLOCKS_MAX, Former, Kept},
    orders::{self, Saved},
};
use crate::shared::{ReplicatedTable as _, Shared, Tables, change_log};

/// Stored topic, group, queue.
pub(super) type Key = (String, String, u32);

/// The mark of one queue, its list of unfinished messages, and its ordered batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct InFlight {
    next: u64,
    until: i64,
    span: u32,
    listed: u64,
    blocks: Vec<(u64, u32)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    order: Option<OrderInfo>,
    /// The mark is of an ordered pop, also where a crash left no batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    ordered: bool,
}

impl InFlight {
    fn of(queue: &Queue, blocks_max: usize) -> Option<Self> {
        let mark = queue.mark()?;
        let list = queue.unfinished(blocks_max);
        Some(Self {
            next: mark.next.get(),
            until: mark.until.millis(),
            span: mark.span_millis,
            listed: list.until.get(),
            blocks: list.blocks,
            order: queue.order_state().as_ref().map(orders::info_of),
            ordered: queue.is_ordered(),
        })
    }

    /// The pop time of its ordered batch.
    fn batch(&self) -> Option<i64> {
        self.order.as_ref().map(|it| it.pop_time)
    }

    fn into_former(self, (stored, group, queue): Key) -> Former {
        let mark = InFlightMark {
            next: QueueOffset::new(self.next),
            until: Timestamp::from_millis(self.until),
            span_millis: self.span,
        };
        Former {
            stored,
            group,
            queue,
            kept: Kept {
                committed: None,
                mark: Some(mark),
                ordered: self.ordered || self.order.is_some(),
            },
            unfinished: Some(Unfinished {
                until: QueueOffset::new(self.listed),
                blocks: self.blocks,
            }),
        }
    }
}

/// One change in the log; `None`: the queue has no mark any more.
#[derive(Debug, Serialize, Deserialize)]
struct News {
    epoch: i32,
    queues: Vec<(Key, Option<InFlight>)>,
}

/// What the master of one epoch has said: at most one entry for each of its cells.
#[derive(Debug, Default)]
struct Table {
    epoch: MasterEpoch,
    /// It calls messages finished whose records and copies lie before here.
    rests_on: CommitLogOffset,
    queues: BTreeMap<Key, InFlight>,
}

impl Table {
    fn begin(&mut self, epoch: MasterEpoch) {
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            self.queues.clear();
        }
    }

    /// Says whether that is news.
    fn set(&mut self, key: &Key, now: Option<&InFlight>) -> bool {
        let differs = self.queues.get(key) != now;
        if differs {
            match now {
                Some(now) => self.queues.insert(key.clone(), now.clone()),
                None => self.queues.remove(key),
            };
        }
        differs
    }
}

/// How a cell stands with the replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Told {
    /// They know of no mark.
    #[default]
    Nothing,
    /// They know its mark.
    Mark,
    /// It is among those that have moved.
    Soon,
}

/// The marks of the group.
#[derive(Debug, Default)]
pub(crate) struct GroupMarks {
    /// Each cell once at most.
    moved: Mutex<Vec<Arc<Cell>>>,
    table: Mutex<Table>,
}

impl GroupMarks {
    /// A queue had an event; under its lock.
    pub(super) fn note(&self, cell: &Arc<Cell>, state: &mut State) {
        let is_news = match state.told {
            Told::Nothing => state.queue.mark().is_some(),
            Told::Mark => true,
            Told::Soon => false,
        };
        if is_news {
            state.told = Told::Soon;
            self.moved.lock().push(Arc::clone(cell));
        }
    }

    /// This broker is not master any more.
    pub(super) fn forget_moved(&self) {
        self.moved.lock().clear();
    }

    /// What replicas have not heard yet from the master of `epoch`, as the text of a change.
    pub(crate) fn take_news(&self, pops: &Pops, epoch: MasterEpoch) -> Option<Vec<u8>> {
        let moved = std::mem::take(&mut *self.moved.lock());
        // The last word before another master is whole: the machine bounds what only memory holds.
        let goes_on = pops.shared.role.is_in_office();
        let blocks_max = if goes_on { BLOCKS_MAX } else { usize::MAX };
        let looked = moved.iter().map(|cell| look(pops, cell, blocks_max));
        self.news(pops, epoch, looked.collect(), goes_on)
    }

    fn news(
        &self,
        pops: &Pops,
        epoch: MasterEpoch,
        mut queues: Vec<(Key, Option<InFlight>)>,
        goes_on: bool,
    ) -> Option<Vec<u8>> {
        let rests_on = pops.shared.store.max_offset();
        let mut table = self.table.lock();
        table.begin(epoch);
        // It repeats what has not changed, too: a replica may have been started since it was said.
        queues.retain(|(key, now)| table.set(key, now.as_ref()) || (!goes_on && now.is_some()));
        if queues.is_empty() {
            return None;
        }
        table.rests_on = rests_on;
        let epoch = epoch.get();
        serde_json::to_vec(&News { epoch, queues }).ok()
    }

    /// Writes the state of an ordered queue to the log at once if replicas know of its batch, and returns the
    /// offset that must be kept before the client is answered. A client does not repeat an ack that succeeded, so a
    /// new master that missed it would block the queue for the rest of the invisible time.
    pub(super) fn report_batch(&self, pops: &Pops, cell: &Cell) -> Option<CommitLogOffset> {
        let shared = &pops.shared;
        let offsets = shared.tables.offsets();
        let replication = shared.role.member()?;
        cell.lock().told_batch?;
        let epoch = replication.with_master(|master, _| master.epoch())?;
        let noting = replication.metadata.noting.lock();
        let mut state = cell.lock();
        // The next batch is left to the periodic report. Reported here, every ack under load would cost a record.
        let now = InFlight::of(&state.queue, BLOCKS_MAX)
            .filter(|it| it.batch().is_some() && it.batch() == state.told_batch);
        state.told_batch = now.as_ref().and_then(InFlight::batch);
        drop(state);
        let is_finished = now.is_none();
        if let Some(news) = self.news(pops, epoch, vec![(key_of(cell), now)], true) {
            replication.metadata.changes.push(pops.name(), news);
        }
        if is_finished {
            offsets.queue_changes(&replication.metadata.changes);
        }
        drop(noting);
        change_log::replicate(shared);
        Some(shared.store.max_offset())
    }

    /// Every mark that was reported, as the text of a change.
    pub(super) fn whole(&self) -> Option<Vec<u8>> {
        let table = self.table.lock();
        let each = table.queues.iter();
        let news = News {
            epoch: table.epoch.get(),
            queues: each
                .map(|(key, it)| (key.clone(), Some(it.clone())))
                .collect(),
        };
        let text = serde_json::to_vec(&news).ok();
        text.filter(|_| !news.queues.is_empty())
    }

    /// Takes over what [`GroupMarks::take_news`] gave at a master, and stands at `at` of the log.
    pub(crate) fn follow(&self, text: &[u8], at: CommitLogOffset) -> serde_json::Result<()> {
        let news: News = serde_json::from_slice(text).inspect_err(|_| self.forget())?;
        let mut table = self.table.lock();
        table.begin(MasterEpoch::new(news.epoch));
        table.rests_on = at;
        for (key, now) in &news.queues {
            table.set(key, now.as_ref());
        }
        Ok(())
    }

    /// Changes were missed: any mark may be an old one.
    pub(crate) fn forget(&self) {
        self.table.lock().queues.clear();
    }

    /// This broker becomes master of a log that ends at `end`, in the epoch `last`.
    pub(crate) fn inherit(&self, last: Option<MasterEpoch>, end: CommitLogOffset) {
        let mut table = self.table.lock();
        if last != Some(table.epoch) || table.rests_on > end {
            table.queues.clear();
        }
    }

    /// What the master before left: marks and ordered batches.
    pub(super) fn take_inherited(&self) -> (Vec<Former>, Vec<Saved>) {
        let (mut marks, mut batches) = (Vec::new(), Vec::new());
        for (key, one) in std::mem::take(&mut self.table.lock().queues) {
            match one.order.as_ref().and_then(orders::state_of) {
                // Without its mark, which has the longest time that it ever had and would outdate it.
                Some(batch) => batches.push((key.0, key.1, key.2, batch)),
                None => marks.push(one.into_former(key)),
            }
        }
        (marks, batches)
    }
}

/// The epoch of the master that last wrote the tables. A single broker stays in the one that it found.
pub(super) fn epoch_of_tables(tables: &Tables) -> MasterEpoch {
    let state = tables.topics().version().state_version;
    MasterEpoch::new(i32::try_from(state).unwrap_or(0))
}

/// The epoch under which this broker writes marks to its log; `None` on a replica.
pub(super) fn epoch_to_report(shared: &Shared) -> Option<MasterEpoch> {
    match shared.role.member() {
        Some(replication) => replication.with_master(|master, _| master.epoch()),
        None => Some(epoch_of_tables(&shared.tables)),
    }
}

fn key_of(cell: &Cell) -> Key {
    let place = &cell.place;
    (
        place.stored.to_string(),
        place.group.to_string(),
        place.queue,
    )
}

/// What is in flight in the place of a cell, which may have been deleted and made again.
fn look(pops: &Pops, moved: &Cell, blocks_max: usize) -> (Key, Option<InFlight>) {
    let key = key_of(moved);
    let now = pops.cell(&key.0, &key.1, key.2).and_then(|cell| {
        let mut state = cell.lock();
        let now = InFlight::of(&state.queue, blocks_max);
        state.told_batch = now.as_ref().and_then(InFlight::batch);
        state.told = now.as_ref().map_or(Told::Nothing, |_| Told::Mark);
        now
    });
    (key, now)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: CommitLogOffset = CommitLogOffset::new(500);

    fn news(epoch: i32, queue: u32, mark: &str) -> Vec<u8> {
        format!(r#"{{"epoch":{epoch},"queues":[[["t","g",{queue}],{mark}]]}}"#).into_bytes()
    }

    fn marked(epoch: i32, queue: u32) -> Vec<u8> {
        let mark = r#"{"next":9,"until":77,"span":5,"listed":9,"blocks":[[0,4]]}"#;
        news(epoch, queue, mark)
    }

    /// The queues with a mark at a master that follows epoch 2 with a log up to `end`.
    fn inherited(changes: &[Vec<u8>], end: u64) -> Vec<u32> {
        let marks = GroupMarks::default();
        for text in changes {
            let _ = marks.follow(text, AT);
        }
        marks.inherit(Some(MasterEpoch::new(2)), CommitLogOffset::new(end));
        let (former, _) = marks.take_inherited();
        former.iter().map(|one| one.queue).collect()
    }

    #[test]
    fn a_new_master_has_the_newest_marks_of_the_one_right_before_it() {
        let changes = [marked(1, 0), marked(2, 1), marked(2, 2), news(2, 1, "null")];
        assert_eq!(inherited(&changes, 600), [2]);
        assert!(inherited(&changes[..1], 600).is_empty());
    }

    #[test]
    fn the_mark_of_an_ordered_pop_whose_batch_was_lost_stays_ordered_for_the_next_master() {
        let mut queue = Queue::new(rmq_pop::Options::default());
        let now = rmq_pop::Now {
            wall: Timestamp::from_millis(75),
            steady: rmq_types::Moment::default(),
        };
        let with = rmq_pop::Recovery {
            committed: Some(QueueOffset::new(0)),
            mark: Some(InFlightMark {
                next: QueueOffset::new(2),
                until: Timestamp::from_millis(77),
                span_millis: 5,
            }),
            unfinished: None,
            ordered: true,
        };
        queue.recovered(now, &with, &mut Vec::new());
        let mark = serde_json::to_string(&InFlight::of(&queue, BLOCKS_MAX)).unwrap();
        let marks = GroupMarks::default();
        marks.follow(&news(2, 0, &mark), AT).unwrap();
        let kept = marks.take_inherited().0[0].kept;
        assert_eq!((kept.mark, kept.ordered), (with.mark, true));
    }

    #[test]
    fn marks_of_a_log_that_was_cut_or_before_a_torn_change_do_not_count() {
        assert!(inherited(&[marked(2, 0)], 499).is_empty());
        let torn = [marked(2, 0), b"{".to_vec(), marked(2, 1)];
        assert_eq!(inherited(&torn, 600), [1]);
    }
}
