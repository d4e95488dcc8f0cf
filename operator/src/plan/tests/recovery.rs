//! Groups that lose every object but their volumes, or get older objects back, at any step.
//!
//! **Invariant:** no last copy is deleted, no zone is lost, and the cluster comes to rest.

mod addresses;
mod leavers;
mod life;

use super::*;
use crate::model::{Stuck, StuckReason, VolumeMark, VolumePhase};
use life::{Life, Manifest};
use proptest::prelude::*;
use rmq_protocol::body::{LogTrust, MemberLog};

fn manifest(replicas: i32) -> Manifest {
    Manifest {
        replicas,
        learners: 0,
        class: "slow",
        gibibytes: 20,
        policy: "Delete",
    }
}

/// The states after each step of a move, and the one before it.
fn stages(replicas: i32) -> Vec<Life> {
    let mut life = Life::new(manifest(replicas), 3);
    let mut all = vec![life.clone()];
    life.manifest.class = "fast";
    while !life.pass(1).is_idle() {
        all.push(life.clone());
        assert!(all.len() < 200);
    }
    all
}

#[test]
fn a_cluster_may_be_deleted_and_applied_again_after_any_step_of_a_move() {
    for mut life in (0..3).flat_map(stages) {
        life.lose_objects();
        life.comes_to_rest();
    }
}

#[test]
fn the_objects_of_any_earlier_step_of_a_move_may_return() {
    for stages in (0..2).map(stages) {
        let pairs = (0..stages.len()).flat_map(|now| (0..=now).map(move |then| (then, now)));
        for (then, now) in pairs.step_by(rmq_testing::effort(11, 1)) {
            let mut life = stages[now].clone();
            life.restore(&stages[then]);
            life.comes_to_rest();
        }
    }
}

#[test]
fn a_restored_master_whose_address_is_dead_restarts_although_no_replica_is_in_sync() {
    let mut life = Life::new(manifest(1), 3);
    life.restore(&life.clone());
    life.comes_to_rest();
}

#[test]
fn a_move_keeps_the_zones() {
    for (replicas, zones) in [(1, 2), (1, 3), (2, 2), (2, 3)] {
        let mut life = Life::new(manifest(replicas), zones);
        life.manifest.class = "fast";
        life.comes_to_rest();
        assert!(life.zones.are_promised);
    }
}

#[test]
fn a_replaced_member_that_shares_its_zone_goes_to_a_free_one() {
    for (replicas, zones) in [(1, 1), (2, 2)] {
        let mut life = Life::new(manifest(replicas), zones);
        life.zones.count += 1;
        life.group().pods.last_mut().unwrap().replace_asked = true;
        life.comes_to_rest();
        assert!(life.zones.are_promised);
    }
}

#[test]
fn a_learner_may_become_a_replica_or_the_reverse_at_any_step_of_a_move() {
    for (from, to) in [(0, 1), (1, 0)] {
        let mut life = Life::new(
            Manifest {
                learners: 1,
                ..manifest(to)
            },
            3,
        );
        let backup = life.clone();
        life.manifest.replicas = from;
        life.comes_to_rest();
        life.manifest.class = "fast";
        assert!((0..200).any(|_| {
            let mut edited = life.clone();
            edited.manifest.replicas = to;
            edited.comes_to_rest();
            let mut restored = life.clone();
            restored.restore(&backup);
            restored.comes_to_rest();
            life.pass(usize::MAX).is_idle()
        }));
    }
}

#[test]
fn a_claim_that_waits_for_its_snapshot_is_not_taken_for_an_empty_one() {
    let mut life = Life::new(manifest(0), 3);
    life.manifest.class = "fast";
    life.pass(usize::MAX);
    life.lose_objects();
    life.world.no_room.insert("a-broker-0-0".to_owned());
    let volume = life.group().volumes.get_mut(&0).unwrap();
    volume.phase = VolumePhase::Pending;
    volume.has_source = true;
    for _ in 0..20 {
        life.pass(usize::MAX);
    }
    life.group().volumes.get_mut(&0).unwrap().phase = VolumePhase::Bound;
    life.world.no_room.clear();
    life.comes_to_rest();
}

/// A pair that has just been told to do without member 1, after an election that may have passed over it.
fn leaver_in_doubt() -> (World, Desired) {
    let spec = |replicas| {
        format!(
            "controller: {{replicas: 1}}, brokers: {{groups: 1, replicasPerGroup: {replicas}, \
             storage: {{retainPolicy: Delete}}}}"
        )
    };
    let (mut world, _) = running(&spec(1));
    let desired = desired(&spec(0));
    world.settle(&desired, 0);
    let group = world.observed.groups.get_mut(&0).unwrap();
    let sync = group.sync.as_mut().unwrap();
    sync.in_sync.remove(&2);
    sync.lossy_epoch = Some(sync.epoch);
    (world, desired)
}

#[test]
fn a_volume_is_released_only_when_its_member_shows_the_masters_history() {
    for trust in [LogTrust::Restarted, LogTrust::Foreign, LogTrust::Trusted] {
        let (mut world, desired) = leaver_in_doubt();
        let group = world.observed.groups.get_mut(&0).unwrap();
        let known = group.sync.as_mut().unwrap().members.get_mut(&2).unwrap();
        known.log = Some(MemberLog {
            trust,
            ..MemberLog::default()
        });
        let release = Step::MarkVolume {
            group: 0,
            claim: (&group.volumes[&1]).into(),
            mark: None,
        };
        let is_planned = plan(&world.observed, &desired, world.now)
            .steps
            .contains(&release);
        let is_allowed = guard::check(&world.observed, &desired, &release, &[]).is_ok();
        assert_eq!(
            [is_planned, is_allowed],
            [trust == LogTrust::Trusted; 2],
            "{trust:?}"
        );
    }
}

#[test]
fn a_member_that_cannot_run_leaves_and_its_volume_outlasts_the_objects() {
    let (mut world, desired) = leaver_in_doubt();
    world.no_room.insert("a-broker-0-1".to_owned());
    let pod = member(&mut world, 1);
    pod.ready = false;
    pod.stuck = Some(Stuck {
        reason: StuckReason::Unschedulable,
        message: String::new(),
    });
    run(&mut world, &desired);
    world.lose_objects();
    run(&mut world, &desired);
    let group = &world.observed.groups[&0];
    assert_eq!(group.pods.len(), 1);
    let delete = Step::DeleteVolume {
        group: 0,
        claim: group.volumes[&1].name.clone(),
        uid: group.volumes[&1].uid.clone(),
    };
    assert!(guard::check(&world.observed, &desired, &delete, &[]).is_err());
}

#[test]
fn an_unmarked_volume_that_the_election_waits_for_gets_its_member_back() {
    for mut life in stages(0) {
        for volume in life.group().volumes.values_mut() {
            volume.mark = None;
        }
        life.lose_objects();
        life.comes_to_rest();
    }
}

/// Something that happens between reconciles.
#[derive(Clone, Debug)]
enum Turn {
    Class(&'static str),
    Size(u8),
    Replicas(i32),
    Template(u8),
    Kill(i32),
    LoseObjects,
    Backup,
    Restore,
}

fn turn() -> impl Strategy<Value = Turn> {
    prop_oneof![
        4 => prop::sample::select(&["slow", "fast", "other"][..]).prop_map(Turn::Class),
        2 => (1..4_u8).prop_map(|tens| Turn::Size(tens * 10)),
        1 => (0..3_i32).prop_map(Turn::Replicas),
        1 => (0..3_u8).prop_map(Turn::Template),
        2 => (0..4_i32).prop_map(Turn::Kill),
        2 => Just(Turn::LoseObjects),
        2 => Just(Turn::Backup),
        2 => Just(Turn::Restore),
    ]
}

fn happen(turn: &Turn, life: &mut Life, backup: &mut Life) {
    match *turn {
        Turn::Class(class) => life.manifest.class = class,
        Turn::Size(size) => life.manifest.gibibytes = size,
        Turn::Replicas(replicas) => life.manifest.replicas = replicas,
        Turn::Template(number) => life.world.template = format!("t{number}"),
        Turn::Kill(ordinal) => life.group().pods.retain(|pod| pod.ordinal != ordinal),
        Turn::LoseObjects => life.lose_objects(),
        Turn::Backup => backup.clone_from(life),
        Turn::Restore => life.restore(backup),
    }
}

proptest! {
    // `PROPTEST_CASES` overrides the number.
    #![proptest_config(ProptestConfig::with_cases(rmq_testing::effort(32, 256)))]

    #[test]
    fn whatever_happens_to_the_objects_the_volumes_bring_the_group_back(
        replicas in 0..3_i32,
        has_learner in prop::bool::weighted(0.2),
        policy in prop::sample::select(&["Delete", "Retain"][..]),
        zones in 2..4_usize,
        turns in prop::collection::vec((turn(), 0..24_usize, 1..5_usize), 1..12),
    ) {
        let learners = has_learner.into();
        let mut life = Life::new(Manifest { learners, policy, ..manifest(replicas) }, zones);
        let mut backup = life.clone();
        for (turn, passes, steps_max) in turns {
            happen(&turn, &mut life, &mut backup);
            for _ in 0..passes {
                life.pass(steps_max);
            }
        }
        life.comes_to_rest();
    }
}
