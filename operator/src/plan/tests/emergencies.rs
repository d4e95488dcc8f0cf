//! Edits of several fields at once, also during an outage, with brokers that are as ready as real ones.
//!
//! **Invariant:** no valid edit makes a writable group refuse sends, but for the restart of a member that its minimum
//! cannot spare. In every outage, following the advice of the status or the manual ends it.

mod cases;
mod run;
mod servers;

use super::Dice;
use crate::model::StuckReason;
use itertools::Itertools as _;
use rmq_operator_api::AckPolicy;
use run::{BAD_IMAGE, Manifest, Planted, Run, Verdict, Violation};

const PRODUCTION: Manifest = Manifest {
    replicas: 2,
    learners: 0,
    min_in_sync: 2,
    ack: AckPolicy::Quorum,
    image: "new-1",
};
/// Long enough for a pod that runs to be called stuck.
const LONG_MILLIS: i64 = 11 * 60_000;
/// Passes within which an outage that needs no person ends.
const PATIENCE: usize = 40;
/// The runs from this seed on lose NameServers too, which makes working brokers unready.
const FIRST_SEED_WITH_NAME_SERVERS: u64 = 1_000_000;

impl Dice {
    /// Changes each field with some chance, and keeps the manifest valid.
    fn manifest(&mut self, old: Manifest) -> Manifest {
        let replicas = self.pick(&[old.replicas, old.replicas, old.replicas, 0, 1, 2, 4]);
        let minimum = self.pick(&[old.min_in_sync, old.min_in_sync, 1, 1, 2, 3]);
        let ack = self.pick(&[AckPolicy::Quorum, AckPolicy::AllInSync, AckPolicy::Async]);
        let image = self.pick(&["new-1", "new-2", "new-3", "new-4", BAD_IMAGE]);
        Manifest {
            replicas,
            learners: self.pick(&[old.learners, old.learners, old.learners, old.learners, 0, 1]),
            min_in_sync: minimum.min(replicas + 1),
            ack: self.pick(&[old.ack, old.ack, old.ack, ack]),
            image: self.pick(&[old.image, old.image, image]),
        }
    }
}

impl Run {
    /// Runs until the group accepts sends, for at most so many passes.
    fn until_writable(&mut self, passes: usize) -> Result<bool, Violation> {
        for _ in 0..passes {
            self.passes(1)?;
            if self.is_writable {
                break;
            }
        }
        Ok(self.is_writable)
    }

    fn correct_image(&mut self) {
        if self.manifest.image == BAD_IMAGE {
            let image = "new-2";
            self.edit(Manifest {
                image,
                ..self.manifest
            });
        }
    }

    /// Does for one pod what the manual says for its reason. False if no pod is down.
    fn restore_a_member(&mut self) -> bool {
        let mut pods = self.group().pods.iter();
        let Some((name, reason)) =
            pods.find_map(|pod| Some((pod.name.clone(), pod.stuck.as_ref()?.reason)))
        else {
            return false;
        };
        self.story.push(format!("{name} is restored"));
        if reason == StuckReason::Unschedulable {
            return self.world.no_room.remove(&name);
        }
        let was_bad = self.manifest.image == BAD_IMAGE;
        self.correct_image();
        was_bad
    }

    /// Accepts the loss of messages, as the runbook offers for a group that waits. False if no member could lead.
    fn force_election(&mut self) -> bool {
        let epoch = self.world.replication[&0].epoch;
        let pods = &mut self.world.observed.groups.get_mut(&0).unwrap().pods;
        let pod = pods
            .iter_mut()
            .find(|pod| pod.ready && !super::world::is_learner(pod));
        pod.map(|pod| pod.force_asked = Some(epoch)).is_some()
    }

    /// The second invariant.
    fn follow_advice(&mut self, dice: &mut Dice) -> Verdict {
        for _ in 0..12 {
            if self.until_writable(PATIENCE)? {
                return Ok(());
            }
            let advice = self.advice();
            self.story.push(advice.clone());
            let lowered = advice.split_once("lower replication.minInSync to ");
            let lowered = lowered.and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
            let takes_risk = dice.pick(&[false, true, true]);
            if let Some(min_in_sync) = lowered.filter(|_| takes_risk) {
                return self.lower_to(min_in_sync);
            }
            if advice.contains("it has no master") && takes_risk && self.force_election() {
                self.story.push("an election is forced".to_owned());
            } else if !self.restore_a_member() {
                break;
            }
        }
        Err(Violation::AdviceFailed)
    }

    /// That alone must end the outage, at once.
    fn lower_to(&mut self, min_in_sync: i32) -> Verdict {
        self.edit(Manifest {
            min_in_sync,
            ..self.manifest
        });
        let has_ended = self.until_writable(2)?;
        has_ended.then_some(()).ok_or(Violation::AdviceFailed)
    }

    fn live(&mut self, seed: u64) -> Verdict {
        let dice = &mut Dice(seed);
        for _ in 0..4 {
            if seed >= FIRST_SEED_WITH_NAME_SERVERS && dice.pick(&[false, true]) {
                self.lose_name_server(dice.pick(&[0, 1]));
            }
            for _ in 0..dice.pick(&[0, 0, 1, 2]) {
                self.lose(
                    dice.pick(&[0, 1, 1, 2, 2, 3]),
                    dice.pick(&[false, true, true]),
                );
            }
            if dice.pick(&[false, true, true]) {
                self.edit(dice.manifest(self.manifest));
            }
            for _ in 0..dice.pick(&[1, 3, 8, 30]) {
                let millis = dice.pick(&[5_000, 5_000, 5_000, 5_000, LONG_MILLIS]);
                self.pass(millis, dice.pick(&[1, usize::MAX, usize::MAX]))?;
            }
            if dice.pick(&[false, true]) {
                self.follow_advice(dice)?;
            }
        }
        self.follow_advice(dice)?;
        self.story.push("everything is restored".to_owned());
        self.world.no_room.clear();
        self.correct_image();
        self.rest()
    }

    fn tell(&self) -> String {
        let story = self.story.iter().dedup().join("\n");
        format!("{story}\n{:#?}", self.plan.waits)
    }
}

/// The seeds that break an invariant, each with its run.
fn violations(
    seeds: impl Iterator<Item = u64>,
    planted: Option<Planted>,
) -> impl Iterator<Item = (u64, Violation, Run)> {
    let shapes = [(1, 1), (1, 2), (2, 1), (2, 2), (2, 3), (4, 3)];
    let starts = shapes.into_iter().cartesian_product(["new-1", "new-3"]);
    let starts = starts.map(|((replicas, min_in_sync), image)| {
        Run::at_rest(Manifest {
            replicas,
            min_in_sync,
            image,
            ..PRODUCTION
        })
    });
    let starts = starts.collect_vec();
    seeds.filter_map(move |seed| {
        let mut run = starts[seed as usize % starts.len()].clone();
        run.planted = planted;
        let violation = run.live(seed).err()?;
        Some((seed, violation, run))
    })
}

#[test]
fn no_edit_stops_sends_and_the_advice_ends_every_outage() {
    assert_sound(0..rmq_testing::effort(200, 10_000));
}

#[test]
fn lost_name_servers_break_neither_invariant() {
    let runs = rmq_testing::effort(100, 3_000);
    assert_sound(FIRST_SEED_WITH_NAME_SERVERS..FIRST_SEED_WITH_NAME_SERVERS + runs);
}

#[test]
fn the_runs_that_once_failed_pass() {
    assert_sound([2255, 2577, 2601, 4864, 4911, 5999, 6279, 9573].into_iter());
}

fn assert_sound(seeds: impl Iterator<Item = u64>) {
    let failed = violations(seeds, None).take(12);
    let told =
        failed.map(|(seed, violation, run)| format!("seed {seed}: {violation:?}\n{}", run.tell()));
    let told = told.collect_vec();
    assert!(told.is_empty(), "{}", told.join("\n\n"));
}

#[test]
fn the_simulation_catches_a_minimum_that_needs_a_restart() {
    let mut found = violations(0..200, Some(Planted::NeedsRestart));
    assert!(found.any(|(_, violation, run)| {
        let mut edits = run.story.iter().rev().filter(|line| !line.starts_with(' '));
        violation == Violation::AdviceFailed
            && edits
                .nth(1)
                .unwrap()
                .contains("lower replication.minInSync")
    }));
}

#[test]
fn the_simulation_catches_a_guard_that_judges_by_the_manifest() {
    let mut found = violations(0..200, Some(Planted::JudgesByManifest));
    assert!(found.any(|(_, violation, _)| violation == Violation::EditStoppedSends));
}
