//! What is due when: queues that have something to do, pops whose wait is over. One thread, which
//! sleeps until the next of them.
//!
//! **Invariant:** at rest there is no alarm and the thread sleeps without end. An alarm looks at its
//! queue; one too many costs a look.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rmq_pop::Queue;
use rmq_types::Moment;

use super::{Cell, Pops, handler, recovery, step};
use crate::shared::Scheduler;

/// How often a sealed broker checks whether its alarms may ring again.
const SEALED_PAUSE: Duration = Duration::from_secs(1);
/// How often waiting pops move past the messages that their filters reject, which count as lag until then.
const CATCH_UP_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct State {
    /// By their time, and then in the order in which they were set.
    alarms: BTreeMap<(u64, u64), Arc<Cell>>,
    last: u64,
}

/// The alarms. Their times are milliseconds after `since`.
#[derive(Debug)]
pub(crate) struct Alarms {
    since: Instant,
    state: Mutex<State>,
    pub(super) scheduler: Scheduler,
}

impl Alarms {
    pub(super) fn new(since: Instant) -> Self {
        Self {
            since,
            state: Mutex::default(),
            scheduler: Scheduler::default(),
        }
    }

    /// Looks at a queue at `at`.
    pub(super) fn set(&self, cell: &Arc<Cell>, at: u64) {
        let mut state = self.state.lock();
        state.last += 1;
        let number = state.last;
        state.alarms.insert((at, number), Arc::clone(cell));
        drop(state);
        self.note_deadline(Moment::from_millis(at));
    }

    /// Wakes the thread at `deadline` at the latest.
    pub(crate) fn note_deadline(&self, deadline: Moment) {
        if let Some(at) = self
            .since
            .checked_add(Duration::from_millis(deadline.millis()))
        {
            self.scheduler.wake_at(at);
        }
    }

    /// Takes the queues that are due, and schedules the next alarm.
    fn take_due(&self, now: Moment) -> Vec<Arc<Cell>> {
        let mut state = self.state.lock();
        let mut due = Vec::new();
        while let Some(first) = state.alarms.first_entry() {
            let (at, _) = *first.key();
            if at > now.millis() {
                self.note_deadline(Moment::from_millis(at));
                break;
            }
            due.push(first.remove());
        }
        due
    }
}

/// Sets an alarm if a waiting pop has rejected a message.
pub(super) fn catch_up_soon(pops: &Pops) {
    if pops.waits.has_behind() {
        pops.alarms.scheduler.wake_in(CATCH_UP_EVERY);
    }
}

/// The thread.
pub(super) fn run(pops: &Pops) {
    let mut caught_up_at = Instant::now();
    while pops.alarms.scheduler.wait() {
        recovery::go_on(pops);
        if pops.shared.role.is_sealed() {
            // The log would refuse what a revival writes.
            pops.alarms.scheduler.wake_in(SEALED_PAUSE);
        } else {
            for cell in pops.alarms.take_due(pops.now().steady) {
                cell.disarm();
                step(pops, &cell, Queue::tick);
            }
        }
        for held in pops.waits.expire(pops.now().steady) {
            handler::answer_now(pops, held);
        }
        if pops.waits.has_behind() && caught_up_at.elapsed() >= CATCH_UP_EVERY {
            caught_up_at = Instant::now();
            handler::serve_woken(pops, pops.waits.take_behind());
        }
        catch_up_soon(pops);
        if let Some(deadline) = pops.waits.next_deadline() {
            pops.alarms.note_deadline(deadline);
        }
    }
}
