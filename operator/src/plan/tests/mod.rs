//! Plans of whole lives of clusters, and of single situations.

mod confirmations;
mod day2;
mod displaced;
mod drivers;
pub(crate) mod durability;
mod emergencies;
mod ends;
mod fallback;
mod fence;
mod held;
pub(crate) mod impaired;
mod learners;
mod lives;
mod master_zone;
pub(crate) mod migrations;
mod moves;
mod own_volumes;
mod recovery;
mod repairs;
mod replicas;
pub(crate) mod replication;
pub(crate) mod restores;
pub(crate) mod world;
mod world_volumes;

use super::*;
use crate::model::{PodSeen, RestartReason, SwitchReason};
use world::{World, desired};

/// A linear congruential generator, so that a seed names a run. It is not `rmq_testing::Chance` because the runs that
/// once failed are known only by their seeds in this sequence.
struct Dice(u64);

impl Dice {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        choices[(self.0 >> 33) as usize % choices.len()]
    }
}

/// Passes until nothing is left to do; panics when that does not come.
fn run(world: &mut World, desired: &Desired) -> Vec<Step> {
    let mut all = Vec::new();
    for _ in 0..400 {
        world.settle(desired, 5_000);
        let plan = plan(&world.observed, desired, world.now);
        if plan.is_idle() {
            return all;
        }
        for step in &plan.steps {
            world.apply(step, desired);
        }
        all.extend(plan.steps);
    }
    let plan = plan(&world.observed, desired, world.now);
    unreachable!("no end: {plan:?}");
}

/// A cluster that came to rest, and its manifest.
fn running(spec: &str) -> (World, Desired) {
    let desired = desired(spec);
    let mut world = World::new();
    run(&mut world, &desired);
    (world, desired)
}

/// Some passes; what was done, and the last plan.
fn pass(world: &mut World, desired: &Desired, passes: usize) -> (Vec<Step>, Plan) {
    let mut all = Vec::new();
    let mut last = Plan::default();
    for _ in 0..passes {
        world.settle(desired, 5_000);
        last = plan(&world.observed, desired, world.now);
        for step in &last.steps {
            world.apply(step, desired);
        }
        all.extend(last.steps.clone());
    }
    (all, last)
}

/// A pod of the first group.
fn member(world: &mut World, ordinal: i32) -> &mut PodSeen {
    let pods = &mut world.observed.groups.get_mut(&0).unwrap().pods;
    pods.iter_mut().find(|pod| pod.ordinal == ordinal).unwrap()
}

/// What was done, but for labels and marks.
fn texts(steps: &[Step]) -> Vec<String> {
    let told = |step: &&Step| !matches!(step, Step::LabelPod { .. } | Step::MarkVolume { .. });
    steps.iter().filter(told).map(ToString::to_string).collect()
}

fn restarts(steps: &[Step]) -> Vec<&str> {
    steps
        .iter()
        .filter_map(|step| match step {
            Step::RestartPod { pod, .. } => Some(pod.as_str()),
            _ => None,
        })
        .collect()
}

/// The backlog of a group with so many unread messages.
pub(crate) fn unread(count: i64) -> crate::model::Backlog {
    use rmq_protocol::body::{Holding, HoldingKind, Holdings};
    let item = Holding::counted(HoldingKind::Unread, "orders", None, count.unsigned_abs());
    let holdings = Holdings {
        items: vec![item],
        newest_at: None,
    };
    crate::model::Backlog::of(&holdings, &[])
}
