//! Pop consumption: the shell around `rmq-pop`. It keeps the queues, carries out what they ask for,
//! holds pops that wait, and brings everything back at a start.
//!
//! | file | what it owns |
//! |---|---|
//! | `cell` | a queue behind its lock, and the table of all |
//! | `step` | an event, and carrying out what follows from it |
//! | `revive` | records of the revive topic, and up to where they are done with |
//! | `copies` | redelivered messages and dead letters |
//! | `take` | one pop over several queues |
//! | `archived` | pops and copies whose messages are being fetched from the archive |
//! | `waits` | pops that wait |
//! | `alarms` | the thread that does what is due |
//! | `marks` | what a killed process had in flight |
//! | `group_marks` | what a lost master had in flight |
//! | `orders` | `consumerOrderInfo.json` |
//! | `role` | what a master writes at a fence, and forgets when it is none any more |
//! | `recovery`, `replay` | when and how a new master reads the revive topic |
//! | `start` | the cells that result from it, and the last writes of a stop |
//! | `priority` | when a pop starts at the highest priority |
//! | `wheel` | what a Java broker's timer still held |
//!
//! This module looks up the queue's state, the machine in `broker/pop` says what to read and what to give, the shell
//! reads the store and carries the machine's actions out: records of the revive topic, copies into retry and
//! dead-letter topics, the group's offset. A pop that finds nothing waits like a pull. One thread sleeps until the next
//! invisible time ends.
//!
//! **Invariant:** no lock of a queue is held while another queue, a waiting pop or the log is
//! touched; under it only leaves are taken (offset table, marks, alarms). `handler` has
//! the requests and responses.

mod alarms;
mod archived;
mod cell;
mod copies;
mod figures;
pub(crate) mod fuzz;
mod group_marks;
pub(crate) mod handler;
mod marks;
mod metrics;
mod orders;
mod priority;
pub(crate) mod recovery;
mod replay;
mod revive;
mod role;
mod start;
mod step;
mod subsystem;
mod take;
mod waits;
mod wheel;

use std::{
    io,
    path::Path,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering},
    },
    time::Instant,
};

use rmq_pop::{Now, Options, polls::PollLimits};
use rmq_store::Arrival;
use rmq_types::{GroupName, Moment, QueueOffset, pop::PopTopic, system::RETRY_PREFIX};

use crate::{
    metadata::OffsetTable,
    shared::{NewMessages, Shared},
};
use alarms::Alarms;
use cell::Cells;
use group_marks::GroupMarks;
use marks::Marks;
use recovery::Recovery;
use revive::Revive;
use step::wake as wake_cell;
use waits::Waits;

pub(crate) use cell::{Cell, Place};
pub(crate) use figures::{Counters, GroupFigures, note_acks};
pub(crate) use revive::durable;
pub(crate) use role::{forget_all, forget_former, save_all};
pub(crate) use start::{close, save_inherited};
pub(crate) use step::{Carried, step, step_on};
pub(crate) use take::{OnDisk, Taken, TakenBatch, Wish, WishKind, is_ready, peek, take};
pub(crate) use waits::{Held, RELEASE_MAX};

/// All that pop consumption keeps.
#[derive(Debug)]
pub(crate) struct Pops {
    shared: Arc<Shared>,
    /// For work that is left to another thread.
    this: Weak<Self>,
    options: Options,
    since: Instant,
    cells: Cells,
    revive: Revive,
    marks: Marks,
    /// Marks that go from a master to the next one.
    pub(crate) group_marks: GroupMarks,
    pub(crate) recovery: Recovery,
    /// Pops that wait.
    pub(crate) waits: Waits,
    /// What is due when.
    pub(crate) alarms: Alarms,
    /// For the page.
    pub(crate) counters: Counters,
    turn: AtomicU32,
    orders_changed: AtomicBool,
    orders_path: std::path::PathBuf,
}

impl Pops {
    /// Opens what lies in `folder`; a promotion brings the queues back.
    pub(crate) fn open(
        shared: Arc<Shared>,
        folder: &Path,
        waiting: Arc<AtomicUsize>,
    ) -> io::Result<Arc<Self>> {
        let settings = shared.settings.get();
        let defaults = Options::default();
        let options = Options {
            stay_millis: settings.pop_ck_stay_buffer_time.get() as u64,
            buffered_max: settings.pop_ck_max_buffer_size.get() as usize,
            ..defaults
        };
        let limits = PollLimits {
            of_key: settings.pop_polling_size.get() as usize,
            total: settings.max_pop_polling_size.get() as usize,
        };
        let (marks, since) = (Marks::open(folder)?, Instant::now());
        Ok(Arc::new_cyclic(|this| Self {
            this: Weak::clone(this),
            options,
            since,
            cells: Cells::default(),
            revive: Revive::new(&shared.identity.cluster),
            marks,
            group_marks: GroupMarks::default(),
            recovery: Recovery::default(),
            waits: Waits::new(limits, waiting),
            alarms: Alarms::new(since),
            counters: Counters::default(),
            turn: AtomicU32::new(0),
            orders_changed: AtomicBool::new(false),
            orders_path: folder.join(orders::FILE),
            shared,
        }))
    }

    /// The time on both clocks.
    pub(crate) fn now(&self) -> Now {
        let millis = self.since.elapsed().as_millis();
        Now {
            wall: self.shared.now(),
            steady: Moment::from_millis(millis as u64),
        }
    }

    fn offsets(&self) -> &OffsetTable {
        self.shared.tables.offsets()
    }

    /// A number that spreads pops over queues; chance is not needed, only evenness.
    fn random(&self) -> u32 {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        // The finishing mix of a well-known hash: neighbours come out far apart.
        let mut mixed = turn.wrapping_mul(0x9e37_79b9);
        mixed = (mixed ^ (mixed >> 16)).wrapping_mul(0x85eb_ca6b);
        mixed = (mixed ^ (mixed >> 13)).wrapping_mul(0xc2b2_ae35);
        mixed ^ (mixed >> 16)
    }

    /// The queue, if a pop made it or a start brought it back.
    pub(crate) fn cell(&self, stored: &str, group: &str, queue: u32) -> Option<Arc<Cell>> {
        self.cells.get(stored, group, queue)
    }

    /// The queue; made when needed. `None` if a name is too long to be one.
    fn cell_or_made(
        &self,
        (topic, kind): (&str, PopTopic),
        group: &str,
        queue: u32,
    ) -> Option<Arc<Cell>> {
        let stored = stored_topic(kind, topic, group);
        if let Some(found) = self.cells.get(&stored, group, queue) {
            return Some(found);
        }
        let place = Place::parse(topic, kind, group, queue)?;
        Some(self.cells.get_or_make(place, self.options, &self.marks))
    }

    /// Notes that the file of ordered groups is old.
    pub(crate) fn note_order(&self) {
        self.orders_changed.store(true, Ordering::Release);
    }
}

/// The stored topic of a kind; the usual one costs no memory.
pub(crate) fn stored_topic<'t>(
    kind: PopTopic,
    topic: &'t str,
    group: &str,
) -> std::borrow::Cow<'t, str> {
    match kind {
        PopTopic::Normal => topic.into(),
        PopTopic::RetryV1 | PopTopic::RetryV2 => kind.stored_topic(topic, group).into(),
    }
}

/// The number of groups with a pop that waits for this topic.
pub(crate) fn waiting_groups(pops: &Pops, topic: &str) -> usize {
    // Nobody pops the revive topic.
    if pops.waits.count() == 0 || topic == pops.revive.topic() {
        return 0;
    }
    pops.waits.groups(topic)
}

/// Messages came: those that wait for them look again.
pub(crate) fn arrived(pops: &Pops, topic: &str, queue: u32, arrivals: &[Arrival]) {
    handler::serve_woken(pops, pops.waits.arrived(topic, queue, arrivals));
    alarms::catch_up_soon(pops);
}

/// The same for at most `limit` groups after `last_group`, which it advances. Returns whether more may be left.
pub(crate) fn wake_slice(
    pops: &Pops,
    topic: &str,
    queue: u32,
    messages: &NewMessages,
    last_group: &mut Option<GroupName>,
    limit: usize,
) -> bool {
    let mut work = 0;
    while work < limit {
        let Some(group) = pops.waits.group_after(topic, last_group.as_ref()) else {
            return false;
        };
        let woken = pops
            .waits
            .arrived_for(last_group.insert(group), topic, queue, messages);
        work += woken.len().max(1);
        handler::serve_woken(pops, woken);
        alarms::catch_up_soon(pops);
    }
    true
}

/// If `topic` is a retry topic, wakes a pop of its group for each of `count` new messages.
pub(crate) fn retries_arrived(pops: &Pops, topic: &str, count: usize) {
    if pops.waits.count() == 0 || !topic.starts_with(RETRY_PREFIX) {
        return;
    }
    let mut woken = Vec::new();
    for (popped, group) in pops.cells.readers(topic) {
        for _ in 0..count {
            woken.extend(pops.waits.wake(popped.as_str(), group.as_str(), None));
        }
    }
    handler::serve_woken(pops, woken);
}

/// A topic was deleted: what is in flight of it is void, and who waits for it is answered.
pub(crate) fn topic_deleted(pops: &Pops, topic: &str) {
    pops.recovery.edit(|replay| {
        replay.deleted_topics.insert(topic.to_owned());
    });
    for cell in pops.cells.take_topic(topic) {
        step::void(pops, &cell);
    }
    pops.counters.forget(topic);
    answer_waiting(pops, topic);
}

/// Completes the long polls of a topic.
pub(crate) fn answer_waiting(pops: &Pops, topic: &str) {
    for held in pops.waits.take_topic(topic) {
        handler::answer_now(pops, held);
    }
}

/// A group was deleted: what it had in flight is void.
pub(crate) fn group_deleted(pops: &Pops, group: &str) {
    pops.recovery.edit(|replay| {
        replay.deleted_groups.insert(group.to_owned());
    });
    for cell in pops.cells.take_group(group) {
        step::void(pops, &cell);
    }
    pops.counters.forget(group);
}

/// A group's queue has a pending reset: what is in flight is void now, and whoever waits looks again.
/// The reset stays pending, since the group's next request may be a pull.
pub(crate) fn reset(pops: &Pops, topic: &str, group: &str, queue: u32) {
    if let Some(cell) = pops.cell(topic, group, queue) {
        step(pops, &cell, |machine, _, out| {
            // Under the lock: a pop may have taken it meanwhile.
            if let (true, Some(to)) = pops.offsets().reset_pending(topic, group, queue as i32) {
                machine.reset(QueueOffset::new(to.max(0) as u64), out);
            }
        });
    }
    let woken = pops.waits.wake(topic, group, Some(queue));
    handler::serve_woken(pops, woken);
}
