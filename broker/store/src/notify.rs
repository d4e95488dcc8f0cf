//! Calls to the listener for events that happen under a lock of the store.
//!
//! Such an event is queued here. Its thread delivers it after releasing its locks. A round of queue writes holds its
//! lock for seconds, so it wakes the flusher for that. The arrivals of an ordinary append do not pass through here.
//!
//! **Invariant:** the listener is never called under a lock of the store, so it may append, flush and move the bound on
//! reads. Once a truncation has returned, the listener hears of no offset from before it.

use std::{
    sync::atomic::{AtomicBool, Ordering, fence},
    thread::{self, ThreadId},
};

use rmq_locks::{Condvar, Mutex};
use rmq_types::CommitLogOffset;

use crate::{
    core::Core,
    held::{self, Arrived},
};

/// Events that the listener has not heard of. Offsets are read at delivery, so that none outlives a truncation here.
#[derive(Debug, Default)]
pub(crate) struct Events {
    pub(crate) has_appended: bool,
    pub(crate) has_flushed: bool,
    pub(crate) arrived: Arrived,
    pub(crate) deleted_light_queues: Vec<Box<str>>,
    pub(crate) poison: Option<String>,
}

/// The queued events, and the deliveries that are running.
#[derive(Debug, Default)]
pub(crate) struct Notifications {
    has_events: AtomicBool,
    state: Mutex<State>,
    delivered: Condvar,
}

#[derive(Debug, Default)]
struct State {
    events: Events,
    /// The number of deliveries that have begun.
    begun: u64,
    /// The running deliveries, each with its number.
    running: Vec<(u64, ThreadId)>,
}

impl Notifications {
    pub(crate) fn has_events(&self) -> bool {
        self.has_events.load(Ordering::Acquire)
    }

    /// Queues an event. Some thread must call [`deliver`] soon.
    pub(crate) fn queue(&self, add: impl FnOnce(&mut Events)) {
        let mut state = self.state.lock();
        add(&mut state.events);
        self.has_events.store(true, Ordering::Release);
    }
}

/// Delivers the queued events, which costs one load if there are none. The caller must hold no lock of the store.
pub(crate) fn deliver(core: &Core) {
    if core.notifications.has_events() {
        Delivery::begin(&core.notifications).run(core);
    }
}

/// Like [`deliver`], and also waits for the deliveries that other threads have begun, unless the listener is the caller.
pub(crate) fn deliver_and_wait(core: &Core) {
    deliver(core);
    let notifications = &core.notifications;
    let mut state = notifications.state.lock();
    let begun = state.begun;
    let this_thread = thread::current().id();
    if state
        .running
        .iter()
        .any(|(_, thread)| *thread == this_thread)
    {
        return;
    }
    while state.running.iter().any(|(number, _)| *number <= begun) {
        notifications.delivered.wait(&mut state);
    }
}

/// Events on their way to the listener. It counts as running until it is dropped.
struct Delivery<'a> {
    notifications: &'a Notifications,
    number: u64,
    events: Events,
}

impl<'a> Delivery<'a> {
    fn begin(notifications: &'a Notifications) -> Self {
        let mut state = notifications.state.lock();
        notifications.has_events.store(false, Ordering::Release);
        state.begun += 1;
        let number = state.begun;
        state.running.push((number, thread::current().id()));
        Self {
            notifications,
            number,
            events: std::mem::take(&mut state.events),
        }
    }

    fn run(self, core: &Core) {
        let events = &self.events;
        let durable = CommitLogOffset::new(core.durable.load(Ordering::Acquire));
        for name in &events.deleted_light_queues {
            core.listener().light_queue_deleted(name);
        }
        if events.has_appended {
            core.listener().appended(CommitLogOffset::new(core.end()));
        }
        held::tell(core, &events.arrived);
        if events.has_appended || events.has_flushed {
            // Pairs with the fence of a thread that moves the bound.
            fence(Ordering::SeqCst);
            held::release(core);
        }
        if events.has_flushed {
            core.listener().durable(durable);
        }
        if let Some(reason) = &events.poison {
            core.listener().poisoned(reason);
        }
    }
}

impl Drop for Delivery<'_> {
    fn drop(&mut self) {
        let mut arrived = std::mem::take(&mut self.events.arrived);
        arrived.clear();
        let mut state = self.notifications.state.lock();
        state.running.retain(|(number, _)| *number != self.number);
        // The next flush reuses the buffer.
        if state.events.arrived.capacity() == 0 {
            state.events.arrived = arrived;
        }
        drop(state);
        self.notifications.delivered.notify_all();
    }
}
