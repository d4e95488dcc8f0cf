//! The world: nodes that run, stand still or are down, and the course of a run.
//!
//! **Invariant:** a node that stands still gets what came meanwhile when it goes on; a node that is down gets
//! nothing. Every run ends with everything mended, and the group must then recover.

use rmq_controller_fsm::BrokerGroup;
use rmq_types::member::HistoryId;

use crate::{
    Fault, Plan, Report, Violation,
    broker::{Broker, Role},
    checker::Checker,
    consumer::Consumer,
    controller::Controller,
    env::{Delivery, Env},
    message::{Event, Frame, Peer, Port},
    net::{CONTROLLERS, NODES, Node},
    quorum::Log,
    volume::Volume,
};

/// How often the checker looks at the whole group.
const CHECK_MILLIS: u64 = 500;
/// Between the last fault and the mending of everything.
const LAST_FAULT_MILLIS: u64 = 5000;
/// After this long without a fault, every timeout that a fault started has passed.
const QUIET_MILLIS: u64 = 8000;
/// A healthy group acknowledges at least this often.
const STALL_MILLIS: u64 = 3000;
/// The group has this long to recover, from the mending and again from each step of a person.
const RECOVERY_MILLIS: u64 = 30_000;
/// Enough for a group of five: a forced election, four emptied volumes, a discarded record, and the wait after that.
const INTERVENTIONS_MAX: usize = 7;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Host {
    pub(crate) powered: bool,
    pub(crate) paused_until: u64,
    /// Outlasts the mending of a starved host, or new frames of a link would overtake the postponed ones.
    starved_until: u64,
}

pub(crate) struct World {
    pub(crate) env: Env,
    pub(crate) hosts: [Host; NODES],
    pub(crate) controllers: Vec<Controller>,
    pub(crate) brokers: Vec<Broker>,
    /// By broker: its snapshot, and its own volume while it has a foreign one.
    pub(crate) snapshots: Vec<Option<Volume>>,
    pub(crate) detached: Vec<Option<Volume>>,
    /// The controllers' log when it was backed up, with the history that it gave the group.
    pub(crate) backup: Option<(Log, Option<HistoryId>)>,
    pub(crate) checker: Checker,
    pub(crate) consumer: Consumer,
    /// Since everything was last mended there were only faults that must not disturb the group.
    pub(crate) mended: bool,
    pub(crate) disturbed_at: u64,
    /// Every record of the group's history id was destroyed, so a snapshot may carry a former one.
    pub(crate) lost_history: bool,
    /// One partial fault has hit a healthy group that can do without its victim.
    pub(crate) must_serve: bool,
    /// That fault has slowed this replica, so the group must also survive the loss of its master.
    pub(crate) slow_replica: Option<Node>,
    check_at: u64,
    trace: u64,
}

impl World {
    pub(crate) fn new(plan: &Plan) -> Self {
        let mut env = Env::new(plan);
        let members = plan.setup.members;
        let nodes = CONTROLLERS + members;
        for node in 0..nodes {
            env.after(1, node, Event::Tick);
        }
        let broker = |node| Broker::new(node, &mut env, Volume::default());
        let mut world = Self {
            brokers: (CONTROLLERS..nodes).map(broker).collect(),
            controllers: (0..CONTROLLERS)
                .map(|node| Controller::new(node, &env))
                .collect(),
            env,
            hosts: [Host::default(); NODES],
            snapshots: vec![None; members],
            detached: vec![None; members],
            backup: None,
            checker: Checker::default(),
            consumer: Consumer::default(),
            mended: true,
            disturbed_at: 0,
            lost_history: false,
            must_serve: false,
            slow_replica: None,
            check_at: 0,
            trace: 0,
        };
        world.inject(Fault::MendAll);
        world
    }

    pub(crate) fn run(mut self, mut faults: Vec<(u64, Fault)>) -> Report {
        faults.sort_by_key(|(at, _)| *at);
        let last = faults.last().map_or(0, |(at, _)| *at);
        faults.push((last + LAST_FAULT_MILLIS, Fault::MendAll));
        for (at, fault) in faults {
            if self.run_until(at) {
                self.inject(fault);
            }
        }
        self.recover();
        self.check_timers();
        self.checker.counts.commits = self.env.transactions.as_ref().map_or(0, |it| it.commits);
        self.narrate_standing();
        self.checker.counts.millis = self.env.now;
        Report {
            violation: self.checker.violation,
            counts: self.checker.counts,
            story: self.env.story.unwrap_or_default(),
            trace: self.trace,
        }
    }

    /// Returns whether every promise was kept so far.
    fn run_until(&mut self, until: u64) -> bool {
        while self.checker.violation.is_none() && self.env.now < until {
            if let Some(delivery) = self.env.next_before(until.min(self.check_at)) {
                let is_tick = matches!(delivery.event, Event::Tick);
                let is_masters_tick = is_tick && delivery.to == self.checker.master;
                self.deliver(delivery);
                self.check_seen();
                // The consumer's long poll is completed as soon as the master runs and has a message for it.
                if is_masters_tick {
                    self.consume();
                }
            } else if self.env.now >= self.check_at {
                self.check_at = self.env.now + CHECK_MILLIS;
                self.make_room();
                self.check_service();
                self.check_liveness();
            }
        }
        self.checker.violation.is_none()
    }

    fn recover(&mut self) {
        for _ in 0..INTERVENTIONS_MAX {
            let until = self.env.now + RECOVERY_MILLIS;
            while !self.checker.steady && self.env.now < until {
                if !self.run_until(self.env.now + CHECK_MILLIS) {
                    return;
                }
                // An orderly shutdown may have outlasted the mending.
                for broker in &mut self.brokers {
                    broker.start(&mut self.env);
                }
            }
            if self.checker.steady || !self.intervene() {
                break;
            }
            self.disturbed_at = self.env.now;
        }
        for broker in &self.brokers {
            self.checker.check_volume(broker);
        }
        if self.env.now > self.checker.last_acknowledged_at + STALL_MILLIS {
            self.checker.fail(Violation::NotWritable);
        } else if let Some(broker) = self.brokers.iter().find(|one| !self.is_healthy(one)) {
            self.checker
                .fail(Violation::NotRecovered { host: broker.node });
        } else if self.env.now > self.consumer.served_at + STALL_MILLIS {
            self.checker.fail(Violation::NotConsumed);
        }
    }

    /// Gives the group the time to deliver what became due while it was down.
    fn check_timers(&mut self) {
        if self.env.timers.is_some()
            && self.run_until(self.env.now + QUIET_MILLIS)
            && let Some(timers) = &self.env.timers
        {
            let master = &self.brokers[self.checker.master - CONTROLLERS];
            match timers.check(&master.volume.log, self.env.now) {
                Ok(deliveries) => self.checker.counts.timers = deliveries,
                Err(violation) => self.checker.fail(violation),
            }
        }
    }

    /// The group as the controllers have decided it.
    pub(crate) fn group(&self) -> Option<&BrokerGroup> {
        let newest = self
            .controllers
            .iter()
            .max_by_key(|one| one.quorum.committed)?;
        newest.state.group(&self.env.group)
    }

    /// Whether a broker is in the set, has its role in the present epoch, and has no damage.
    pub(crate) fn is_healthy(&self, broker: &Broker) -> bool {
        let (Some(group), Some(id)) = (self.group(), broker.member.id()) else {
            return false;
        };
        let serves = match broker.member.role() {
            Role::Master(_) => group.master() == Some(id),
            Role::Replica(replica) => replica.is_streaming() && replica.holds_everything(),
            Role::Nobody => false,
        };
        broker.up
            && serves
            && broker.member.epoch() == group.epoch()
            && group.set().contains(&id)
            && !broker.volume.log.iter().any(|entry| entry.damaged)
    }

    fn check_service(&mut self) {
        let now = self.env.now;
        // The configuration follows once an added member has begun to copy the log.
        if self
            .brokers
            .last()
            .is_some_and(|one| !one.volume.log.is_empty())
        {
            self.env.setup.members = self.brokers.len();
        }
        let serves = now <= self.checker.last_acknowledged_at + STALL_MILLIS;
        if self.checker.steady && !serves {
            self.checker.fail(Violation::Stalled);
        }
        let paused_until = self.hosts.iter().map(|host| host.paused_until).max();
        let quiet = now >= self.disturbed_at.max(paused_until.unwrap_or(0)) + QUIET_MILLIS;
        let calm = self.mended && quiet && serves && !self.checker.controllers_away;
        if calm && !self.checker.steady {
            let stays = |broker: &Broker| self.is_healthy(broker) && !broker.is_stopping();
            self.checker.steady = self.brokers.iter().all(stays);
        }
    }

    pub(crate) fn check_seen(&mut self) {
        if self.env.seen.is_empty() {
            return;
        }
        let mut seen = std::mem::take(&mut self.env.seen);
        for one in seen.drain(..) {
            self.checker.see(&self.env, &self.brokers, one);
        }
        self.env.seen = seen;
    }

    fn deliver(&mut self, delivery: Delivery) {
        let env = &mut self.env;
        let host = &mut self.hosts[delivery.to];
        let runs_at = env.conditions[delivery.to].runs_at(env.now);
        host.starved_until = host.starved_until.max(runs_at);
        let resumes_at = host.paused_until.max(host.starved_until);
        let is_tick = matches!(delivery.event, Event::Tick);
        if is_tick {
            let millis = env.rng.between(50, 150);
            env.after(millis, delivery.to, Event::Tick);
        }
        if resumes_at > env.now {
            if !is_tick {
                env.deliver_at(resumes_at, delivery);
            }
            return;
        }
        let Delivery { from, to, event } = delivery;
        let mixed = (env.now << 3) ^ to as u64 ^ self.checker.counts.acknowledged;
        self.trace = (self.trace ^ mixed)
            .wrapping_mul(0x0100_0000_01B3)
            .rotate_left(7);
        let Some(member) = to.checked_sub(CONTROLLERS) else {
            if self.controllers[to].up {
                self.controllers[to].handle(env, from, event);
            }
            return;
        };
        // The kernel of a host without the process refuses connections.
        match event {
            _ if self.brokers[member].up => self.brokers[member].handle(env, from, event),
            _ if !host.powered => {}
            Event::Peer(Peer::AskPort(link)) => {
                env.send(to, from, Event::Peer(Peer::Port(link, Port::Refused)));
            }
            Event::Link(link, Frame::Hello(..)) => {
                env.send(to, from, Event::Link(link, Frame::Closed));
            }
            _ => {}
        }
    }

    fn narrate_standing(&mut self) {
        if self.env.story.is_none() {
            return;
        }
        let waiting = self.controllers.iter().enumerate().find_map(|(node, one)| {
            one.detector()?
                .waiting(self.env.moment(node), &one.state, &self.env.group)
        });
        let group = self.group().map(|one| {
            let (master, epoch) = (one.master(), one.epoch());
            format!(
                "master {master:?} in epoch {epoch}, set {:?}, {:?}, {:?}, {:?}",
                one.set(),
                one.unsettled(),
                one.log(),
                one.replicas()
            )
        });
        self.env.narrate(format_args!(
            "END {:?}; {waiting:?}; {}",
            self.checker.violation,
            group.unwrap_or_default()
        ));
        for broker in &self.brokers {
            self.env.narrate(format_args!("{}", broker.standing()));
        }
    }
}
