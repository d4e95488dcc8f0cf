//! A whole cluster in one thread: three controllers, one group of brokers, and a network and volumes that
//! fail, driven by the pure cores of the product and by one seed.
//!
//! [`run`] gives the same [`Report`] for the same [`Plan`], so a plan that fails can be run again with
//! [`Plan::narrate`]. Development only.
//!
//! **Invariant:** nothing here decides what a machine must decide; the code between machines is what
//! a real shell does, and faults come from the seed alone. The store is a model (`volume`, `tables`): its
//! own code is tested in its crate.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod archive;
mod broker;
mod bug;
mod checker;
mod compound;
mod consumer;
mod controller;
mod env;
mod faults;
mod format1;
mod impair;
mod inject;
mod message;
mod net;
mod quorum;
mod room;
mod runbook;
mod tables;
mod timers;
mod transactions;
mod volume;
mod world;

pub use bug::Bug;
pub use checker::{Counts, Violation};
pub use faults::{Fault, Part, Target};
pub use impair::Partial;
use rmq_controller_fsm::AckPolicy;
pub use rmq_replica::RoleFault;
use rmq_testing::Chance;

/// Far below the default, so that short faults change the set.
const LAG_MILLIS: u64 = 2500;

/// How the group is configured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// Brokers of the group: 2 to 5.
    pub members: usize,
    /// How the group acknowledges.
    pub ack: AckPolicy,
    /// A smaller SyncStateSet refuses writes.
    pub min_in_sync: usize,
    /// A record counts only once it is on the disk.
    pub sync_flush: bool,
    /// A replica that lags for longer leaves the set (`maxLagTime`).
    pub lag_millis: u64,
}

impl Setup {
    /// A group with asynchronous flush that takes writes with one member.
    #[must_use]
    pub const fn new(members: usize, ack: AckPolicy) -> Self {
        Self {
            members,
            ack,
            min_in_sync: 1,
            sync_flush: false,
            lag_millis: LAG_MILLIS,
        }
    }

    /// The hosts for brokers. A pair has a spare one for [`Fault::AddMember`].
    pub(crate) fn hosts(self) -> usize {
        self.members.max(3)
    }
}

/// What a run is made of.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Decides everything that is not said here.
    pub seed: u64,
    /// The group.
    pub setup: Setup,
    /// Faults, each with its time in milliseconds. Some time after the last one everything is mended, and
    /// the group must recover.
    pub faults: Vec<(u64, Fault)>,
    /// A bug to plant.
    pub bug: Option<Bug>,
    /// Fill [`Report::story`].
    pub narrate: bool,
    /// Clients also send and recall timer messages.
    pub timers: bool,
    /// Clients also begin and end transactions.
    pub transactions: bool,
    /// Each write of a change of role takes as long as a flush of its volume, so that faults and heartbeats come
    /// between the steps. Otherwise such a write takes no time unless the volume hangs.
    pub timed_role_writes: bool,
}

impl Plan {
    /// Setup and faults from the seed.
    #[must_use]
    pub fn seeded(seed: u64, ack: AckPolicy) -> Self {
        let mut rng = Chance::spread(!seed);
        let setup = Setup {
            members: rng.between(2, 3) as usize,
            ack,
            min_in_sync: rng.between(1, 2) as usize,
            sync_flush: rng.one_in(3),
            lag_millis: LAG_MILLIS,
        };
        // The seeds that tests name draw their faults from the number after this one.
        rng.number();
        Self::scripted(seed, setup, faults::seeded(&mut rng, setup))
    }

    /// Like [`Plan::seeded`], with partial faults: first some by themselves, and then among the others.
    #[must_use]
    pub fn with_partial_faults(seed: u64, ack: AckPolicy) -> Self {
        let plan = Self::seeded(seed, ack);
        let mut rng = Chance::spread(seed.rotate_left(32));
        Self {
            faults: impair::mix(&mut rng, plan.setup, plan.faults),
            ..plan
        }
    }

    /// Groups of up to five that first meet a split, or a second fault before the first has healed, and then
    /// all other faults. A quorum is the majority of the group.
    #[must_use]
    pub fn with_compound_faults(seed: u64, ack: AckPolicy) -> Self {
        let mut rng = Chance::spread(seed.rotate_left(16) ^ u64::MAX);
        let setup = compound::setup(&mut rng, ack);
        Self::scripted(seed, setup, compound::faults(&mut rng, setup))
    }

    /// These faults; the seed decides the timing of messages.
    #[must_use]
    pub fn scripted(seed: u64, setup: Setup, faults: Vec<(u64, Fault)>) -> Self {
        Self {
            seed,
            setup,
            faults,
            bug: None,
            narrate: false,
            timers: false,
            transactions: false,
            timed_role_writes: false,
        }
    }
}

/// What came of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The first broken promise; the run ends with it.
    pub violation: Option<Violation>,
    /// What happened, and how often.
    pub counts: Counts,
    /// Faults, elections and changes of role in order, and how things stand at the end.
    pub story: String,
    /// A digest of everything that happened, in order.
    pub trace: u64,
}

/// Runs a plan.
#[must_use]
pub fn run(plan: &Plan) -> Report {
    world::World::new(plan).run(plan.faults.clone())
}
