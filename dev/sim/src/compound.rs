//! Plans that begin with a split of the group, or with a second fault before the first has healed.
//!
//! **Invariant:** the opening hits a healthy group, so the checker demands that producers and consumers go on.

use rmq_controller_fsm::AckPolicy;
use rmq_testing::Chance;

use crate::{
    Fault, Partial, Setup,
    Target::{Master, Replica},
    faults::{self, broker, millis},
    impair::{self, CALM_MILLIS, KEEPS_UP_MILLIS, LIVENESS_MILLIS, PATIENT_LAG_MILLIS},
};

/// By this time, the controllers have named a slow replica to its master.
const NAMED_MILLIS: u64 = 40_000;

pub(crate) fn setup(rng: &mut Chance, ack: AckPolicy) -> Setup {
    let members = [2, 3, 5, 5][rng.between(0, 3) as usize];
    let majority = members / 2 + 1;
    let ack = match ack {
        AckPolicy::Quorum(_) => AckPolicy::Quorum(majority as u32),
        AckPolicy::Async | AckPolicy::AllInSync => ack,
    };
    let is_strict = members > 2 && !rng.one_in(3);
    Setup {
        min_in_sync: if is_strict { majority } else { 1 },
        sync_flush: rng.one_in(2),
        lag_millis: PATIENT_LAG_MILLIS,
        ..Setup::new(members, ack)
    }
}

pub(crate) fn faults(rng: &mut Chance, setup: Setup) -> Vec<(u64, Fault)> {
    let mut faults = opening(rng, setup);
    let last = faults.last().map_or(0, |(at, _)| *at);
    let mended_at = last + rng.between(LIVENESS_MILLIS + 1000, 2 * LIVENESS_MILLIS);
    faults.push((mended_at, Fault::MendAll));
    for (at, fault) in faults::seeded(rng, setup) {
        faults.push((mended_at + at, fault));
        if rng.one_in(6) {
            let partial = if rng.one_in(2) {
                impair::draw(rng, setup)
            } else {
                recurring_or_split(rng, setup)
            };
            faults.push((mended_at + at - millis(rng, 8000), partial));
        }
    }
    faults
}

fn opening(rng: &mut Chance, setup: Setup) -> Vec<(u64, Fault)> {
    if setup.members == 5 && rng.one_in(2) {
        let split = Fault::Impair(broker(rng, setup), Partial::Split);
        return vec![(CALM_MILLIS, split)];
    }
    if rng.one_in(3) {
        return vec![(CALM_MILLIS, recurring_or_split(rng, setup))];
    }
    let slowness = if rng.one_in(2) {
        Partial::Starved
    } else {
        Partial::SlowVolume(rng.between(200, KEEPS_UP_MILLIS))
    };
    let second = match rng.between(0, 3) {
        0 => Fault::Kill(Master),
        1 => Fault::Stop(Master),
        2 => Fault::PowerCut(Master),
        _ => Fault::Impair(Master, Partial::HungVolume),
    };
    vec![
        (CALM_MILLIS, Fault::Impair(Replica(0), slowness)),
        (CALM_MILLIS + rng.between(0, NAMED_MILLIS), second),
    ]
}

fn recurring_or_split(rng: &mut Chance, setup: Setup) -> Fault {
    let partial = match rng.between(0, 2) {
        0 => Partial::Pauses(rng.between(500, 4000)),
        1 => Partial::Spikes(rng.between(500, 4500)),
        _ => Partial::Split,
    };
    Fault::Impair(broker(rng, setup), partial)
}
