//! Partial faults: a broker runs, and works badly. The group must stay live through one of them.
//!
//! **Invariant:** a condition belongs to a host, so it outlasts a restart of the process.

use crate::{
    Fault, Violation,
    faults::{broker, millis},
    net::{CONTROLLERS, NODES},
    rng::Rng,
    world::World,
};
use rmq_controller_fsm::AckPolicy;

/// Sends succeed again within this time.
const LIVENESS_MILLIS: u64 = 15_000;
/// A starved process runs for the first tenth of each such period.
const STARVED_PERIOD_MILLIS: u64 = 1000;
/// Enough for a group to count as healthy after it was mended.
const CALM_MILLIS: u64 = 12_000;

/// What goes wrong with a running broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partial {
    /// No write reaches its volume.
    HungVolume,
    /// Each flush takes so many milliseconds.
    SlowVolume(u64),
    /// It runs a tenth of the time.
    Starved,
    /// It reaches the controllers, and no other broker.
    CutFromBrokers,
    /// It reaches no NameServer.
    CutFromNameServers,
}

/// The partial faults of one host.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Condition {
    pub(crate) is_hung: bool,
    pub(crate) flush_millis: u64,
    pub(crate) is_unregistered: bool,
    is_starved: bool,
}

impl Condition {
    /// When the process next gets a processor.
    pub(crate) fn runs_at(self, now: u64) -> u64 {
        let waits = now % STARVED_PERIOD_MILLIS >= STARVED_PERIOD_MILLIS / 10;
        if self.is_starved && waits {
            now.next_multiple_of(STARVED_PERIOD_MILLIS)
        } else {
            now
        }
    }
}

fn draw(rng: &mut Rng) -> Fault {
    let partial = match rng.between(0, 7) {
        0 | 1 => Partial::HungVolume,
        2 | 3 => Partial::SlowVolume(rng.between(100, 5000)),
        4 | 5 => Partial::CutFromBrokers,
        6 => Partial::Starved,
        _ => Partial::CutFromNameServers,
    };
    Fault::Impair(broker(rng), partial)
}

/// One partial fault by itself, and then more of them among the `others`.
pub(crate) fn mix(rng: &mut Rng, others: Vec<(u64, Fault)>) -> Vec<(u64, Fault)> {
    let mended_at = CALM_MILLIS + rng.between(LIVENESS_MILLIS, 4 * LIVENESS_MILLIS);
    let mut faults = vec![(CALM_MILLIS, draw(rng)), (mended_at, Fault::MendAll)];
    for (at, fault) in others {
        faults.push((mended_at + at, fault));
        if rng.one_in(5) {
            faults.push((mended_at + at - millis(rng, 8000), draw(rng)));
        }
    }
    faults
}

impl World {
    /// Does what a fault means for the conditions of the hosts. Comes before its other effects.
    pub(crate) fn impair(&mut self, fault: Fault) {
        self.must_serve = false;
        if fault == Fault::MendAll {
            self.env.conditions = [Condition::default(); NODES];
        }
        let Fault::Impair(target, partial) = fault else {
            return;
        };
        let node = self.node(target);
        // A master that acknowledges alone, and reaches nobody, has the only copy of its last messages.
        let has_only_copy =
            self.env.setup.ack == AckPolicy::Async && partial == Partial::CutFromBrokers;
        self.must_serve = self.checker.steady
            && self.has_ids
            && self.controllers.iter().all(|one| one.up)
            && self.brokers.iter().all(|one| self.is_healthy(one))
            && self.brokers.len() > self.env.setup.min_in_sync
            && !has_only_copy;
        let condition = &mut self.env.conditions[node];
        match partial {
            Partial::HungVolume => condition.is_hung = true,
            Partial::SlowVolume(millis) => condition.flush_millis = millis,
            Partial::Starved => condition.is_starved = true,
            Partial::CutFromNameServers => condition.is_unregistered = true,
            Partial::CutFromBrokers => {
                for other in (CONTROLLERS..NODES).filter(|other| *other != node) {
                    self.env.net.cut_both(node, other);
                }
            }
        }
    }

    pub(crate) fn check_liveness(&mut self) {
        if self.must_serve && self.env.now > self.checker.last_acknowledged_at + LIVENESS_MILLIS {
            self.checker.fail(Violation::NotLive);
        }
    }
}
