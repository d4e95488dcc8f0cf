//! Lite topics: the shell around [`rmq_pop::lite`].
//!
//! | file | job |
//! |---|---|
//! | `cell` | a group behind its lock, with its offsets and its waiting pops |
//! | `subscribe` | changes of subscriptions (200071), and notices to displaced clients (200073) |
//! | `poll`, `take` | pops (200070) and notifications (200054): waiting, and reading |
//! | `ack` | acks (200051) and changes of invisible time (200053) |
//! | `upkeep` | the thread: invisible times, silent clients, the backlog of wildcard groups |
//! | `expiry` | deleting idle lite topics |
//! | `handover` | the batches in flight at a switchover |
//! | `lag`, `holdings` | how far a group is behind; what is unread in all light queues |
//! | `inspect` | the requests of tools (200074 to 200079) |
//! | `subsystem`, `metrics` | changes of role; metrics |
//!
//! A lite topic is the light queue `%LMQ%$parent$name`. The master keeps one machine (`broker/pop/src/lite`) for each
//! lite group, behind one lock. An arrival puts the lite topic into the inboxes of its subscribers. A pop claims
//! batches from its inbox, reads them without the lock, and gives back what it could not read. A pop that finds nothing
//! continues in a task of its I/O thread. The proxy makes the dead letters.
//!
//! Only offsets are durable, and a group without one begins at the first message. A master that lacks a client's set
//! says so in response to its next pop, and the proxy sends the set again. A fence writes the batches in flight to the
//! log for the next master; after a crash they are delivered again. A thread deletes idle lite topics, unless one has
//! grown meanwhile or has a batch in flight.
//!
//! **Invariant:** only a master has groups here, and they hold nothing that a consumer could lose: clients send their
//! sets again, and delivery resumes at the replicated offsets. Nothing is read from the log or appended to it under a
//! group's lock, which sends need.

pub(crate) mod ack;
mod cell;
mod expiry;
mod handover;
mod holdings;
pub(crate) mod inspect;
mod lag;
mod metrics;
pub(crate) mod poll;
pub(crate) mod subscribe;
mod subsystem;
mod take;
mod upkeep;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize},
    },
    time::{Duration, Instant},
};

use parking_lot::RwLock;
use rmq_pop::{MessageState, Now};
use rmq_protocol::{
    body::{SubscriptionGroupConfig, TopicConfig},
    lite::{Binding, is_parent},
};
use rmq_types::{Moment, light, system::LMQ_PREFIX};
use rustc_hash::FxHashMap;

use crate::shared::{Failure, Scheduler, Shared, Tables};
use cell::Cell;

pub(crate) use lag::Lag;

/// Official clients send less than a hundred bytes.
const CLIENT_ID_BYTES_MAX: usize = 1024;

#[derive(Debug, Default)]
struct Cells {
    by_group: FxHashMap<Box<str>, Arc<Cell>>,
    by_parent: FxHashMap<Box<str>, Arc<[Arc<Cell>]>>,
}

impl Cells {
    fn index(&mut self, parent: &str) {
        let bound = self.by_group.values().filter(|it| *it.parent == *parent);
        let bound: Arc<[_]> = bound.cloned().collect();
        if bound.is_empty() {
            self.by_parent.remove(parent);
        } else {
            self.by_parent.insert(parent.into(), bound);
        }
    }
}

/// The lite groups of a master.
#[derive(Debug)]
pub(crate) struct Lite {
    shared: Arc<Shared>,
    since: Instant,
    cells: RwLock<Cells>,
    /// Of all groups.
    subscriptions: AtomicUsize,
    /// Pops that wait for a message.
    waiting: AtomicUsize,
    /// Counts the events after which waiting pops get an empty response.
    wakes: AtomicU64,
    scheduler: Scheduler,
    expiry: expiry::Expiry,
    handover: handover::Handover,
    lags: lag::Lags,
}

impl Lite {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            since: Instant::now(),
            cells: RwLock::default(),
            subscriptions: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            wakes: AtomicU64::new(0),
            scheduler: Scheduler::default(),
            expiry: expiry::Expiry::default(),
            handover: handover::Handover::default(),
            lags: lag::Lags::default(),
        }
    }

    /// Messages of a light queue have become readable.
    pub(crate) fn arrived(&self, queue: &str) {
        let cells = light::split(queue).and_then(|(parent, _)| self.cells_of(parent));
        for cell in cells.iter().flat_map(|it| it.iter()) {
            self.with(cell, |group, offsets| group.arrived(queue, offsets));
        }
    }

    /// The state of a message of a lite topic, if it is in a batch in flight.
    pub(crate) fn state_of(&self, queue: &str, group: &str, offset: i64) -> Option<MessageState> {
        let (cell, offset) = (self.cell(group)?, u64::try_from(offset).ok()?);
        cell.view(|it| it.state_of(self.now(), queue, offset))
    }

    fn now(&self) -> Now {
        Now {
            wall: self.shared.now(),
            steady: Moment::from_millis(self.since.elapsed().as_millis() as u64),
        }
    }

    fn instant(&self, moment: Moment) -> Instant {
        self.since + Duration::from_millis(moment.millis())
    }

    fn cell(&self, group: &str) -> Option<Arc<Cell>> {
        self.cells.read().by_group.get(group).cloned()
    }

    fn cells_of(&self, parent: &str) -> Option<Arc<[Arc<Cell>]>> {
        self.cells.read().by_parent.get(parent).cloned()
    }

    fn all_cells(&self) -> Vec<Arc<Cell>> {
        self.cells.read().by_group.values().cloned().collect()
    }

    /// The cell of a group. One that was made for another binding is replaced, and its clients subscribe again.
    fn cell_for(&self, group: &str, binding: Binding<'_>) -> Arc<Cell> {
        match self.cell(group) {
            Some(cell) if cell.fits(binding) => return cell,
            Some(_) => self.retire(|it| *it.group == *group && !it.fits(binding)),
            None => {}
        }
        let mut cells = self.cells.write();
        let entry = cells.by_group.entry(group.into());
        let made = || Arc::new(Cell::new(&self.shared, group, binding));
        let cell = Arc::clone(entry.or_insert_with(made));
        cells.index(&cell.parent);
        cell
    }

    /// Forgets the clients and batches of some groups.
    fn retire(&self, is_gone: impl Fn(&Cell) -> bool) {
        let mut cells = self.cells.write();
        let gone: Vec<_> = cells.by_group.extract_if(|_, it| is_gone(it)).collect();
        for (_, cell) in &gone {
            cells.index(&cell.parent);
        }
        drop(cells);
        for (_, cell) in gone {
            self.close_cell(&cell);
        }
    }
}

/// The parent topic that a group is bound to.
pub(crate) fn parent_of(tables: &Tables, group: &str) -> Option<String> {
    let config = tables.groups().get(group)?;
    Binding::of(&config.attributes).map(|it| it.parent.to_owned())
}

/// Every lite group whose parent exists, as the parent and the group.
pub(crate) fn bindings(tables: &Tables) -> Vec<(String, String)> {
    let (_, groups) = tables.groups().snapshot();
    let bound = groups.iter().filter_map(|config| {
        let parent = Binding::of(&config.attributes)?.parent;
        let exists = tables.topics().contains(parent);
        exists.then(|| (parent.to_owned(), config.group_name.clone()))
    });
    bound.collect()
}

/// The names under which a group's lag in light queues is summed: its parent, and `%LMQ%` for all without one.
pub(crate) fn sums<'g>(
    tables: &Tables,
    group: &'g SubscriptionGroupConfig,
) -> impl Iterator<Item = &'g str> {
    let parent = Binding::of(&group.attributes).map(|it| it.parent);
    let offsets = tables.offsets().light();
    let plain = offsets.reads_plain(&group.group_name).then_some(LMQ_PREFIX);
    parent.into_iter().chain(plain)
}

/// A topic that must be a parent.
fn parent(tables: &Tables, topic: &str) -> Result<Arc<TopicConfig>, Failure> {
    let config = tables.topic(topic)?;
    if !is_parent(&config.attributes) {
        return Err(Failure::parameter(format!(
            "topic {topic} has no lite topics: its message.type is not LITE"
        )));
    }
    Ok(config)
}

/// The binding of a group, which must be to `parent` if that is given.
fn binding<'g>(
    group: &'g SubscriptionGroupConfig,
    parent: Option<&str>,
) -> Result<Binding<'g>, Failure> {
    let name = &group.group_name;
    match (Binding::of(&group.attributes), parent) {
        (None, _) => Err(Failure::parameter(format!(
            "group {name} is not a lite group: set its attribute lite.bind.topic"
        ))),
        (Some(binding), Some(parent)) if binding.parent != parent => {
            Err(Failure::parameter(format!(
                "group {name} is bound to topic {} by lite.bind.topic, not to {parent:?}",
                binding.parent
            )))
        }
        (Some(binding), _) => Ok(binding),
    }
}

/// The light queue of a lite topic.
fn queue_of(parent: &str, lite_topic: &str) -> Result<String, Failure> {
    // A proxy may be set to allow longer names than usual.
    let queue = light::lite_queue(parent, lite_topic);
    light::check_lite(lite_topic, usize::MAX)
        .and_then(|()| light::check(&queue))
        .map_err(|error| Failure::parameter(error.to_string()).about(lite_topic))?;
    Ok(queue)
}

/// The name of a lite topic without its parent.
fn short_name(queue: &str) -> &str {
    light::split(queue).map_or(queue, |(_, name)| name)
}

fn check_client_id(id: &str) -> Result<(), Failure> {
    if id.trim().is_empty() || id.len() > CLIENT_ID_BYTES_MAX {
        let remark = format!("clientId must have between 1 and {CLIENT_ID_BYTES_MAX} bytes");
        return Err(Failure::parameter(remark));
    }
    Ok(())
}
