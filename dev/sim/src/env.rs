//! What surrounds every process: time, chance, the network and the queue of events.
//!
//! **Invariant:** events happen in order of their time and then of their making.

use rmq_testing::Chance;
use std::{cmp::Reverse, collections::BinaryHeap, fmt};

use rmq_types::{BrokerName, ClusterName, Moment, Timestamp};

use crate::{
    Bug, Plan, Setup,
    checker::Seen,
    impair::Condition,
    message::Event,
    net::{CONTROLLERS, NODES, Net, Node},
    timers::TimerWorld,
    transactions::TransactionWorld,
};

/// An event on its way.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub(crate) from: Node,
    pub(crate) to: Node,
    pub(crate) event: Event,
}

#[derive(Debug)]
pub(crate) struct Env {
    pub(crate) now: u64,
    pub(crate) rng: Chance,
    pub(crate) net: Net,
    pub(crate) setup: Setup,
    pub(crate) bug: Option<Bug>,
    /// See [`Plan::timed_role_writes`].
    pub(crate) timed_role_writes: bool,
    pub(crate) cluster: ClusterName,
    pub(crate) group: BrokerName,
    /// What the checker has not looked at yet.
    pub(crate) seen: Vec<Seen>,
    /// The next broker that truncates its log is killed so many milliseconds later.
    pub(crate) kill_after_cut: Option<u64>,
    /// Entries of the controllers' log that some controller has applied.
    pub(crate) decided: usize,
    /// How far each controller's wall clock is ahead.
    pub(crate) wall_clocks: [u64; CONTROLLERS],
    pub(crate) conditions: [Condition; NODES],
    pub(crate) story: Option<String>,
    pub(crate) timers: Option<TimerWorld>,
    pub(crate) transactions: Option<TransactionWorld>,
    clocks: [u64; NODES],
    last_number: u64,
    /// Time, order of making, and index in `slots`.
    queue: BinaryHeap<Reverse<(u64, u32, u32)>>,
    slots: Vec<Option<Delivery>>,
    free: Vec<u32>,
    made: u32,
}

impl Env {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut rng = Chance::spread(plan.seed);
        let net = Net::new(&mut rng);
        let mut clocks = [0; NODES];
        clocks[..CONTROLLERS + plan.setup.hosts()].fill_with(|| rng.between(0, 1_000_000));
        Self {
            now: 0,
            net,
            clocks,
            wall_clocks: [(); CONTROLLERS].map(|()| rng.between(1_000_000, 1_000_100)),
            rng,
            setup: plan.setup,
            bug: plan.bug,
            timed_role_writes: plan.timed_role_writes,
            cluster: ClusterName::parse("c").expect("a valid name"),
            group: BrokerName::parse("g").expect("a valid name"),
            seen: Vec::new(),
            kill_after_cut: None,
            decided: 0,
            conditions: [Condition::default(); NODES],
            story: plan.narrate.then(String::new),
            timers: plan.timers.then(TimerWorld::default),
            transactions: plan.transactions.then(TransactionWorld::default),
            last_number: 0,
            queue: BinaryHeap::new(),
            slots: Vec::new(),
            free: Vec::new(),
            made: 0,
        }
    }

    pub(crate) fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// What a node's monotonic clock shows: no two of them began together.
    pub(crate) fn moment(&self, node: Node) -> Moment {
        Moment::from_millis(self.now + self.clocks[node])
    }

    pub(crate) fn wall(&self, controller: Node) -> Timestamp {
        Timestamp::from_millis((self.now + self.wall_clocks[controller]) as i64)
    }

    /// A number that this run has not used.
    pub(crate) fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(crate) fn deliver_at(&mut self, at: u64, delivery: Delivery) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as u32 - 1
        });
        self.slots[slot as usize] = Some(delivery);
        self.made += 1;
        self.queue.push(Reverse((at, self.made, slot)));
    }

    /// Something happens on `node` in so many milliseconds.
    pub(crate) fn after(&mut self, millis: u64, node: Node, event: Event) {
        let (from, to) = (node, node);
        self.deliver_at(self.now + millis, Delivery { from, to, event });
    }

    /// Sends a message that may be lost.
    pub(crate) fn send(&mut self, from: Node, to: Node, event: Event) {
        if let Some(delay) = self.net.delay(from, to, &mut self.rng) {
            self.deliver_at(self.now + delay, Delivery { from, to, event });
        }
    }

    /// A new quorum of controllers takes nothing from the one before it.
    pub(crate) fn drop_consensus_messages(&mut self) {
        for delivery in self.slots.iter_mut().flatten() {
            if matches!(delivery.event, Event::Quorum(_)) {
                delivery.event = Event::Dropped;
            }
        }
    }

    /// Moves the time on to the next event before `until`, or else to `until`.
    pub(crate) fn next_before(&mut self, until: u64) -> Option<Delivery> {
        let Reverse((at, _, slot)) = *self.queue.peek()?;
        self.now = at.min(until);
        if at >= until {
            return None;
        }
        self.queue.pop();
        self.free.push(slot);
        self.slots[slot as usize].take()
    }

    pub(crate) fn narrate(&mut self, what: fmt::Arguments<'_>) {
        if let Some(story) = &mut self.story {
            // Writing to a string cannot fail.
            let _ = fmt::write(story, format_args!("{:>7} {what}\n", self.now));
        }
    }
}
