//! A lite group behind its lock, with its offsets and its waiting pops.
//!
//! **Invariant:** every change goes through [`Lite::with`], which keeps the broker's count of subscriptions and the
//! thread's alarm up to date. Under the lock, only the offset table and the ends of queues are used.

use std::{
    ops::Range,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use rmq_net::Connection;
use rmq_pop::lite::{Offsets, Waiters};
use rmq_protocol::lite::Binding;
use rmq_types::Moment;
use tokio::sync::Notify;

use super::Lite;
use crate::{
    metrics::{Counter, Stat},
    shared::{
        Failure, Shared,
        ledger::{Account, ENTRY_BYTES, Kept, Visit, key, light_bytes},
    },
};

pub(super) type Group = rmq_pop::lite::Group<Line>;

/// How a client is reached.
#[derive(Debug, Default)]
pub(super) struct Line {
    /// What its pops wait for.
    pub(super) ready: Arc<Notify>,
    /// The connection of its latest request.
    pub(super) conn: Weak<Connection>,
    /// The namespace that was added to its names.
    pub(super) namespace: Option<Box<str>>,
}

impl Line {
    pub(super) fn connect(&mut self, conn: &Arc<Connection>, namespace: Option<&str>) {
        if self.conn.as_ptr() != Arc::as_ptr(conn) {
            self.conn = Arc::downgrade(conn);
            self.namespace = namespace.map(Into::into);
        }
    }
}

impl Waiters for Line {
    fn wake_one(&self) {
        self.ready.notify_one();
    }

    fn wake_all(&self) {
        self.ready.notify_waiters();
    }
}

#[derive(Debug)]
struct State {
    group: Group,
    /// The thread wakes at this time at the latest.
    alarm: Option<Moment>,
    /// The cell has left the table, and keeps nothing that a late request puts into it.
    is_closed: bool,
}

/// One group.
#[derive(Debug)]
pub(super) struct Cell {
    pub(super) group: Box<str>,
    pub(super) parent: Box<str>,
    pub(super) is_wildcard: bool,
    /// A wildcard group has to find the lite topics that it is behind in.
    pub(super) needs_scan: AtomicBool,
    pub(super) acks: Arc<Counter>,
    /// Changes of subscriptions that a quota has refused.
    pub(super) refused: AtomicU64,
    /// The user of the newest client, who pays for the offsets that deliveries make.
    payer: Mutex<Arc<Account>>,
    /// A lite topic was left out, because the payer had no room for its offset.
    is_starved: AtomicBool,
    state: Mutex<State>,
}

impl Cell {
    pub(super) fn new(shared: &Shared, group: &str, binding: Binding<'_>) -> Self {
        let key = format!("{}@{group}", binding.parent);
        Self {
            group: group.into(),
            parent: binding.parent.into(),
            is_wildcard: binding.wildcard,
            needs_scan: AtomicBool::new(false),
            acks: shared.stats.counter(Stat::GroupAckNums, &key),
            refused: AtomicU64::new(0),
            payer: Mutex::new(Arc::clone(&shared.access.ledger.common)),
            is_starved: AtomicBool::new(false),
            state: Mutex::new(State {
                group: Group::new(binding.wildcard),
                alarm: None,
                is_closed: false,
            }),
        }
    }

    pub(super) fn fits(&self, binding: Binding<'_>) -> bool {
        *self.parent == *binding.parent && self.is_wildcard == binding.wildcard
    }

    pub(super) fn view<T>(&self, view: impl FnOnce(&Group) -> T) -> T {
        view(&self.state.lock().group)
    }

    /// The thread has woken, so the next change sets its alarm again.
    pub(super) fn disarm(&self) {
        self.state.lock().alarm = None;
    }
}

/// The offsets of one group.
#[derive(Debug)]
pub(super) struct GroupOffsets<'a> {
    shared: &'a Shared,
    group: &'a str,
    cell: &'a Cell,
}

/// Deliveries may exceed the limits, so that a user who has filled its share with lite topics can still read them.
const DELIVERY_PERCENT: i64 = 150;

impl GroupOffsets<'_> {
    /// Charges for a client that is new to the group.
    pub(super) fn admit(
        &self,
        group: &Group,
        id: &str,
        payer: &Arc<Account>,
    ) -> Result<(), Failure> {
        if group.client(id, 0).is_none() {
            let client = (key(&[self.group, id, ""]), 2 * ENTRY_BYTES + id.len());
            self.shared.enter(payer, Kept::Client, [client], (0, 100))?;
            *self.cell.payer.lock() = Arc::clone(payer);
        }
        Ok(())
    }
}

impl Offsets for GroupOffsets<'_> {
    /// A group without an offset begins at the first message, so a subscription that comes late, or comes again after
    /// a failover, misses nothing.
    fn backlog(&mut self, queue: &str) -> Range<u64> {
        let Some(end) = self.shared.store.max_queue_offset(queue, 0) else {
            return 0..0;
        };
        let offsets = self.shared.tables.offsets();
        let (_, committed) = offsets.place_for_pop(queue, self.group, 0);
        if committed.is_none() && self.shared.role.keeps_progress() {
            let (names, payer) = ([queue, self.group], self.cell.payer.lock());
            let (offset, terms) = ([(key(&names), light_bytes(&names))], (0, DELIVERY_PERCENT));
            if self
                .shared
                .enter(&payer, Kept::LightOffset, offset, terms)
                .is_err()
            {
                self.cell.is_starved.store(true, Ordering::Relaxed);
                return 0..0;
            }
            // From now on the lite topic counts in the group's lag.
            self.commit(queue, 0);
        }
        committed.unwrap_or(0).max(0) as u64..end.max(0) as u64
    }

    fn commit(&mut self, queue: &str, offset: u64) {
        // Offsets go when their lite topic expires, so one for a name without messages would stay for ever.
        if offset == 0 && self.shared.store.light_queue(queue).is_none() {
            return;
        }
        let offsets = self.shared.tables.offsets();
        offsets.commit(queue, self.group, 0, offset as i64);
    }
}

impl Lite {
    /// Changes a group under its lock.
    pub(super) fn with<T>(
        &self,
        cell: &Cell,
        change: impl FnOnce(&mut Group, &mut GroupOffsets<'_>) -> T,
    ) -> T {
        let mut offsets = GroupOffsets {
            shared: &self.shared,
            group: &cell.group,
            cell,
        };
        let mut state = cell.state.lock();
        let (before, had_clients) = (state.group.subscriptions(), state.group.client_count() > 0);
        let outcome = change(&mut state.group, &mut offsets);
        if state.is_closed {
            state.group.wake_all();
            state.group = Group::new(cell.is_wildcard);
        }
        let after = state.group.subscriptions();
        if after != before {
            // A wrapping addition also subtracts.
            (self.subscriptions).fetch_add(after.wrapping_sub(before), Ordering::Relaxed);
        }
        if cell.is_wildcard && !had_clients && state.group.client_count() > 0 {
            self.scan_soon(cell);
        }
        if let Some(due) = state.group.next_due()
            && state.alarm.is_none_or(|alarm| due < alarm)
        {
            state.alarm = Some(due);
            self.scheduler.wake_at(self.instant(due));
        }
        outcome
    }

    /// Offers the lite topics that were left out, or says why there is still no room.
    pub(super) fn resume(&self, cell: &Cell, payer: &Arc<Account>) -> Result<(), Failure> {
        if cell.is_starved.load(Ordering::Relaxed) {
            let (settings, more) = (self.shared.settings.get(), (1, 4 * ENTRY_BYTES));
            payer.check(&settings, Kept::LightOffset, more, DELIVERY_PERCENT)?;
            *cell.payer.lock() = Arc::clone(payer);
            cell.is_starved.store(false, Ordering::Relaxed);
            self.scan_soon(cell);
        }
        Ok(())
    }

    /// Visits the clients, or else their subscriptions.
    pub(crate) fn count(&self, kind: Kept, visit: Visit<'_>) {
        for cell in self.all_cells() {
            for id in cell.view(|group| group.clients().cloned().collect::<Vec<_>>()) {
                if kind == Kept::Client {
                    visit(&[&cell.group, &id, ""], 0);
                } else if let Some(client) = cell.view(|group| group.client(&id, usize::MAX)) {
                    for queue in client.topics {
                        visit(&[&cell.group, &id, &queue], ENTRY_BYTES);
                    }
                }
            }
        }
    }

    pub(super) fn scan_soon(&self, cell: &Cell) {
        cell.needs_scan.store(true, Ordering::Release);
        self.scheduler.wake();
    }

    pub(super) fn close_cell(&self, cell: &Cell) {
        cell.state.lock().is_closed = true;
        self.with(cell, |_, _| ());
    }
}
