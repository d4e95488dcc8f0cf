//! Partial faults: a broker runs, and works badly. The group must stay live through one of them.
//!
//! **Invariant:** a condition belongs to a host, so it outlasts a restart of the process.

use crate::{
    Fault, Setup, Violation,
    faults::{broker, millis},
    net::{CONTROLLERS, NODES, Node},
    world::World,
};
use rmq_controller_fsm::AckPolicy;
use rmq_testing::Chance;

/// Sends succeed again, and consumers get new messages, within this time.
pub(crate) const LIVENESS_MILLIS: u64 = 15_000;
/// A starved process runs for the first tenth of each such period.
const STARVED_PERIOD_MILLIS: u64 = 1000;
/// Enough for a group to count as healthy after it was mended.
pub(crate) const CALM_MILLIS: u64 = 12_000;
/// Pauses and spikes come at the end of each such period.
const CYCLE_MILLIS: u64 = 5000;
/// A replica that flushes within this time can seem to lag by several flushes, but never by [`PATIENT_LAG_MILLIS`].
pub(crate) const KEEPS_UP_MILLIS: u64 = 700;
/// With this limit on its lag, a replica that is merely slow stays in the set.
pub(crate) const PATIENT_LAG_MILLIS: u64 = 5000;

/// What goes wrong with a running broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partial {
    /// No write reaches its volume.
    HungVolume,
    /// Each flush takes so many milliseconds.
    SlowVolume(u64),
    /// It runs a tenth of the time.
    Starved,
    /// It stands still for so many milliseconds of every 5 s.
    Pauses(u64),
    /// Its volume hangs for so many milliseconds of every 5 s.
    Spikes(u64),
    /// It reaches the controllers, and no other broker.
    CutFromBrokers,
    /// It and the broker on the next host reach the controllers and each other, and no other broker.
    Split,
    /// It reaches no NameServer.
    CutFromNameServers,
}

/// The partial faults of one host.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Condition {
    pub(crate) flush_millis: u64,
    pub(crate) is_unregistered: bool,
    pauses: Cycle,
    hangs: Cycle,
}

/// Something stands still for the last `millis` of each `period`.
#[derive(Clone, Copy, Debug, Default)]
struct Cycle {
    millis: u64,
    period: u64,
}

impl Cycle {
    fn of(millis: u64) -> Self {
        let period = CYCLE_MILLIS;
        Self { millis, period }
    }

    fn stands_at(self, now: u64) -> bool {
        self.millis > 0 && now % self.period >= self.period - self.millis
    }
}

impl Condition {
    /// When the process next gets a processor.
    pub(crate) fn runs_at(self, now: u64) -> u64 {
        if self.pauses.stands_at(now) {
            now.next_multiple_of(self.pauses.period)
        } else {
            now
        }
    }

    pub(crate) fn is_hung(self, now: u64) -> bool {
        self.hangs.stands_at(now)
    }
}

pub(crate) fn draw(rng: &mut Chance, setup: Setup) -> Fault {
    let partial = match rng.between(0, 7) {
        0 | 1 => Partial::HungVolume,
        2 | 3 => Partial::SlowVolume(rng.between(100, 5000)),
        4 | 5 => Partial::CutFromBrokers,
        6 => Partial::Starved,
        _ => Partial::CutFromNameServers,
    };
    Fault::Impair(broker(rng, setup), partial)
}

/// One partial fault by itself, and then more of them among the `others`.
pub(crate) fn mix(rng: &mut Chance, setup: Setup, others: Vec<(u64, Fault)>) -> Vec<(u64, Fault)> {
    let mended_at = CALM_MILLIS + rng.between(LIVENESS_MILLIS, 4 * LIVENESS_MILLIS);
    let mut faults = vec![(CALM_MILLIS, draw(rng, setup)), (mended_at, Fault::MendAll)];
    for (at, fault) in others {
        faults.push((mended_at + at, fault));
        if rng.one_in(5) {
            faults.push((mended_at + at - millis(rng, 8000), draw(rng, setup)));
        }
    }
    faults
}

impl World {
    /// Does what a fault means for the conditions of the hosts. Comes before its other effects.
    pub(crate) fn impair(&mut self, fault: Fault) {
        let slow_replica = self.slow_replica.take();
        self.must_serve = slow_replica.is_some_and(|slow| self.ends_master(fault, slow));
        if fault == Fault::MendAll {
            self.env.conditions = [Condition::default(); NODES];
        }
        let Fault::Impair(target, partial) = fault else {
            return;
        };
        let node = self.node(target);
        if self.can_do_without_victims(partial) {
            self.must_serve = true;
            let keeps_up = matches!(
                partial,
                Partial::Starved | Partial::SlowVolume(..=KEEPS_UP_MILLIS)
            );
            let stays = keeps_up && self.env.setup.lag_millis >= PATIENT_LAG_MILLIS;
            self.slow_replica = (stays && node != self.checker.master).then_some(node);
        }
        let next = CONTROLLERS + (node + 1 - CONTROLLERS) % self.brokers.len();
        let condition = &mut self.env.conditions[node];
        match partial {
            Partial::HungVolume => condition.hangs = Cycle::of(CYCLE_MILLIS),
            Partial::Spikes(millis) => condition.hangs = Cycle::of(millis),
            Partial::SlowVolume(millis) => condition.flush_millis = millis,
            Partial::Starved => {
                condition.pauses = Cycle {
                    millis: STARVED_PERIOD_MILLIS / 10 * 9,
                    period: STARVED_PERIOD_MILLIS,
                };
            }
            Partial::Pauses(millis) => condition.pauses = Cycle::of(millis),
            Partial::CutFromNameServers => condition.is_unregistered = true,
            Partial::CutFromBrokers => self.cut_from_other_brokers(&[node]),
            Partial::Split => self.cut_from_other_brokers(&[node, next]),
        }
    }

    /// Whether the group is healthy, and is large enough to serve through this fault.
    fn can_do_without_victims(&self, partial: Partial) -> bool {
        // A master that acknowledges alone, and reaches nobody, has the only copy of its last messages.
        let has_only_copy = self.env.setup.ack == AckPolicy::Async
            && matches!(partial, Partial::CutFromBrokers | Partial::Split);
        let victims = if partial == Partial::Split { 2 } else { 1 };
        self.checker.steady
            && self.controllers.iter().all(|one| one.up)
            && self.brokers.iter().all(|one| self.is_healthy(one))
            && self.brokers.len() >= self.env.setup.min_in_sync + victims
            && !has_only_copy
    }

    /// Whether this fault takes the master away from a group whose only other trouble is a `slow` replica.
    fn ends_master(&self, fault: Fault, slow: Node) -> bool {
        let (Fault::Kill(target)
        | Fault::Stop(target)
        | Fault::PowerCut(target)
        | Fault::Impair(target, Partial::HungVolume)) = fault
        else {
            return false;
        };
        self.node(target) == self.checker.master && slow != self.checker.master
    }

    fn cut_from_other_brokers(&mut self, side: &[Node]) {
        for other in (CONTROLLERS..NODES).filter(|other| !side.contains(other)) {
            for node in side {
                self.env.net.cut_both(*node, other);
            }
        }
    }

    pub(crate) fn check_liveness(&mut self) {
        if !self.must_serve {
            return;
        }
        if self.env.now > self.checker.last_acknowledged_at + LIVENESS_MILLIS {
            self.checker.fail(Violation::NotLive);
        } else if self.env.now > self.consumer.served_at + LIVENESS_MILLIS {
            self.checker.fail(Violation::NotConsumed);
        }
    }
}
