//! Moves of broker groups, with a fault or a revert at each pass. Every pass counts the whole copies.

mod crossings;

use super::*;
use crate::model::consent::tests::consent;
use crate::model::{Answer, BrokerSeen, GroupSeen, VolumePhase};

const OLD: &str = "size: 20Gi";
const FAST: &str = "class: fast, size: 20Gi";
const PAIR: &str = "replicasPerGroup: 1";
const SHAPES: [&str; 5] = [
    "replicasPerGroup: 0",
    PAIR,
    "replicasPerGroup: 1, replication: {minInSync: 2}",
    "replicasPerGroup: 1, learnersPerGroup: 1",
    "replicasPerGroup: 2",
];

#[derive(Clone)]
struct Run {
    world: World,
    desired: Desired,
    shape: &'static str,
    /// The fewest whole copies that there may be.
    least: usize,
    /// Changes what a member reports.
    reports: fn(i32, &mut BrokerSeen),
    steps: Vec<Step>,
}

fn spec(shape: &str, storage: &str) -> String {
    format!("controller: {{replicas: 3}}, brokers: {{groups: 1, {shape}, storage: {{{storage}}}}}")
}

impl Run {
    fn of(shape: &'static str) -> Self {
        let (mut world, desired) = running(&spec(shape, OLD));
        world.replication.get_mut(&0).unwrap().copy_passes = 3;
        let least = desired.groups[&0].members as usize;
        Self {
            world,
            desired,
            shape,
            least,
            reports: |_, _| {},
            steps: Vec::new(),
        }
    }

    fn edit(mut self, storage: &str) -> Self {
        self.desired = desired(&spec(self.shape, storage));
        self
    }

    fn without_room(mut self, ordinal: i32) -> Self {
        self.world.no_room.insert(format!("a-broker-0-{ordinal}"));
        self
    }

    fn group(&mut self) -> &mut GroupSeen {
        self.world.observed.groups.get_mut(&0).unwrap()
    }

    fn volumes(&mut self) -> Vec<String> {
        self.group()
            .volumes
            .values()
            .map(|it| it.uid.clone())
            .collect()
    }

    /// One reconcile, of an operator that dies after `steps_max` steps.
    fn pass(&mut self, steps_max: usize) -> Plan {
        self.world.settle(&self.desired, 5_000);
        let (ruled, seen) = (
            &self.world.replication[&0],
            self.world.observed.groups.get_mut(&0).unwrap(),
        );
        let ids: Vec<_> = seen.volumes.keys().map(|at| ruled.id(seen, *at)).collect();
        for (volume, id) in seen.volumes.values_mut().zip(&ids) {
            volume.phase = if *id > 0 {
                VolumePhase::Bound
            } else {
                VolumePhase::Pending
            };
        }
        let whole = ids
            .iter()
            .filter(|id| **id > 0 && !ruled.copying.contains_key(id));
        assert!(whole.count() >= self.least, "{:#?}", texts(&self.steps));
        for (at, answer) in &mut seen.brokers {
            if let Answer::Known(broker) = answer {
                broker.max_offset = if ruled.copying.contains_key(&broker.broker_id) {
                    1 << 30
                } else {
                    4 << 30
                };
                broker.store.end = Some(broker.max_offset);
                broker
                    .config
                    .entry("haCopyBytesPerSecond".to_owned())
                    .or_insert("0".to_owned());
                (self.reports)(*at, broker);
            }
        }
        let plan = plan(&self.world.observed, &self.desired, self.world.now);
        for step in plan.steps.iter().take(steps_max) {
            self.world.apply(step, &self.desired);
            self.steps.push(step.clone());
        }
        plan
    }

    fn finish(&mut self) {
        let ends = (0..200).any(|_| self.pass(usize::MAX).is_idle());
        let shape = self.shape.to_owned();
        assert!(
            ends,
            "{}: {:?} {:#?}",
            shape,
            self.pass(0),
            texts(&self.steps)
        );
        let (wanted, seen) = (&self.desired.groups[&0], &self.world.observed.groups[&0]);
        let counts = [
            seen.pods.len(),
            seen.volumes.len(),
            seen.sync.as_ref().unwrap().members.len(),
        ];
        assert_eq!(counts, [wanted.members as usize; 3]);
        assert!(seen.is_writable() && seen.temporary.is_none());
        for (at, volume) in &seen.volumes {
            assert_eq!(
                (&volume.class, volume.requested),
                (&wanted.storage.class, wanted.storage.bytes)
            );
            assert_eq!(
                seen.broker(*at).unwrap().config["haCopyBytesPerSecond"],
                "0"
            );
        }
    }

    /// Asserts what the move waits for after so many passes, of five seconds each.
    fn waits_for(&mut self, passes: usize, words: &str) {
        let plans: Vec<_> = (0..passes).map(|_| self.pass(usize::MAX)).collect();
        let last = plans.last().unwrap();
        assert!(last.waits[0].reason.contains(words), "{last:?}");
        assert!(self.group().is_writable());
    }
}

/// Each kind of move, about to begin.
fn moves_of(shape: &'static str) -> [Run; 4] {
    let run = Run::of(shape);
    let (mut placed, mut asked) = (run.clone(), run.clone());
    placed
        .group()
        .pods
        .iter_mut()
        .for_each(|pod| pod.stranded = true);
    placed.world.template = "t2".to_owned();
    placed.desired.update.soak_millis = 0;
    member(&mut asked.world, 0).replace_asked = true;
    [
        run.clone().edit(FAST),
        run.edit("size: 10Gi"),
        placed,
        asked,
    ]
}

#[test]
fn a_pair_moves_its_replica_and_then_its_master_beside_a_temporary_member() {
    let mut run = Run::of(PAIR).edit(FAST);
    run.finish();
    run.steps
        .retain(|it| it.is_disruptive() && !matches!(it, Step::ForgetMember { .. }));
    assert_eq!(
        texts(&run.steps),
        [
            "recreate the StatefulSet of group 0 for other volumes",
            "add a temporary member",
            "replace the volume of member 1 of group 0 with an empty one",
            "make a-broker-0-1 master: the group is moving to new volumes",
            "replace the volume of member 0 of group 0 with an empty one",
            "remove the temporary member",
            "delete volume data-a-broker-0-2",
            "end the move",
        ]
    );
}

#[test]
fn every_move_ends_with_its_copies_whoever_is_killed_after_whichever_step() {
    // Every third of the twenty still includes each shape and each kind of move.
    let moves = SHAPES.into_iter().flat_map(moves_of);
    for mut run in moves.step_by(rmq_testing::effort(3, 1)) {
        let old = run.volumes().remove(0);
        let ends = (0..200).any(|_| {
            for at in 0..run.group().pods.len() {
                let mut hit = run.clone();
                let pod = &mut hit.group().pods[at];
                pod.ready = false;
                let name = pod.name.clone();
                // A member that is down is replaced on request without a copy.
                let is_given_up = pod.replace_asked;
                hit.least -= usize::from(is_given_up && hit.least > 1);
                hit.world.no_room.insert(name);
                hit.pass(usize::MAX);
                hit.world.no_room.clear();
                hit.finish();
                assert!(!hit.volumes().contains(&old));
            }
            run.pass(1).is_idle()
        });
        assert!(ends);
        assert!(
            restarts(&run.steps)
                .iter()
                .all(|pod| !pod.contains("broker"))
        );
    }
}

#[test]
fn an_edit_can_be_reverted_at_any_moment_and_replaces_nothing_that_has_not_moved() {
    for shape in SHAPES {
        let mut run = Run::of(shape).edit(FAST);
        let old = run.volumes();
        let ends = (0..200).any(|_| {
            let mut back = run.clone().edit(OLD);
            back.finish();
            let kept = |run: &mut Run| run.volumes().iter().filter(|it| old.contains(it)).count();
            assert_eq!(kept(&mut back), kept(&mut run));
            run.pass(1).is_idle()
        });
        assert!(ends);
    }
}

#[test]
fn without_room_an_edit_waits_until_it_is_reverted_or_one_copy_fewer_is_allowed() {
    let mut run = Run::of(PAIR).edit(FAST).without_room(2);
    let old = run.volumes();
    run.waits_for(10, "0/2 nodes are available");
    run.waits_for(50, "rocketmq.rs/move-in-place=true");
    let mut back = run.clone().edit(OLD);
    back.finish();
    assert_eq!(back.volumes(), old);
    run.desired.groups.get_mut(&0).unwrap().moves_in_place = true;
    run.least = 1;
    run.finish();
}

#[test]
fn without_room_a_requested_replacement_waits_for_a_node_or_for_consent() {
    let mut run = Run::of("replicasPerGroup: 2").without_room(3);
    let old = run.volumes();
    member(&mut run.world, 0).replace_asked = true;
    run.world.observed.cluster.consent = consent(1, "");
    run.waits_for(120, "member 3 cannot run");
    let mut scaled_up = run.clone();
    scaled_up.world.no_room.clear();
    scaled_up.finish();
    let token = run.pass(0).confirmations.remove(0).token;
    run.world.observed.cluster.consent = consent(1, &token);
    run.least = 2;
    let mut lagging = run.clone();
    lagging
        .world
        .replication
        .get_mut(&0)
        .unwrap()
        .copying
        .insert(3, 1000);
    lagging.waits_for(30, "a-broker-0-2 has copied");
    assert_eq!(lagging.volumes(), old);
    run.finish();
    assert_ne!(run.volumes()[0], old[0]);
    assert_eq!(run.volumes()[1..], old[1..]);
}

#[test]
fn a_size_that_is_too_small_and_a_missing_class_change_nothing() {
    let mut classless = Run::of(PAIR).edit(FAST);
    classless.group().set.as_mut().unwrap().class_problem = Some("no such class".to_owned());
    classless.waits_for(1, "no such class");
    let mut small = Run::of(PAIR).edit("size: 5Gi");
    small.waits_for(10, "at least 5900Mi");
    assert!(
        !small
            .steps
            .iter()
            .chain(&classless.steps)
            .any(Step::is_disruptive)
    );
    small.edit("size: 5900Mi").finish();
}

#[test]
fn a_group_without_controllers_names_them_as_the_remedy() {
    let (mut world, _) = running("brokers: {groups: 1}");
    let (steps, last) = pass(
        &mut world,
        &desired("brokers: {groups: 1, storage: {class: fast}}"),
        5,
    );
    assert!(!steps.iter().any(Step::is_disruptive));
    assert!(last.waits[0].reason.contains("spec.controller.replicas"));
    let ruled = desired(&spec("replicasPerGroup: 0", FAST));
    let waits = plan(&world.observed, &ruled, world.now).waits;
    assert!(
        waits
            .iter()
            .any(|it| it.reason.contains("to join the controllers"))
    );
}

#[test]
fn zones_are_sent_in_the_order_in_which_a_broker_reports_them() {
    let mut run = Run::of(PAIR).edit(FAST);
    run.finish();
    member(&mut run.world, 0).zone = Some("east".to_owned());
    member(&mut run.world, 1).zone = Some("west".to_owned());
    let mut broker = BrokerSeen::default();
    broker
        .config
        .insert("memberZones".to_owned(), String::new());
    let (_, zones) = placement::changed_keys(run.group(), 0, &broker)
        .next()
        .unwrap();
    assert_eq!(zones, "4=west;5=east");
}

#[test]
fn a_member_stays_while_the_copy_lacks_the_start_of_the_log_or_clients_still_address_it() {
    let mut run = Run::of(PAIR).edit(FAST);
    let old = run.volumes();
    run.reports = |at, broker| broker.store.start = (at == 2).then_some(1 << 30);
    run.waits_for(30, "lacks older parts");
    assert_eq!(run.volumes()[..2], old);
    let seen = &run.world.observed.groups[&0];
    let step = volumes::replace(0, seen, &seen.pods[1]);
    let refusal = guard::check(&run.world.observed, &run.desired, &step, &[]).unwrap_err();
    assert!(refusal.why.contains("fewer whole copies"));
    run.reports = |at, broker| broker.serves_old_routes = at == 0;
    run.waits_for(30, "member 0 was master");
    assert_eq!(run.volumes()[0], old[0]);
}

#[test]
fn a_copy_is_limited_and_reports_its_progress() {
    let mut run = Run::of(PAIR).edit(FAST);
    run.world.replication.get_mut(&0).unwrap().copy_passes = 20;
    // 11 GiB are left, at 32 MiB a second.
    run.waits_for(
        9,
        "a-broker-0-2 has copied 25% of 4Gi; copies left: 3, about 6 min",
    );
}

#[test]
fn each_copy_waits_for_a_maintenance_window() {
    let closed =
        desired("operation: {maintenanceWindows: [{days: [Wed], start: '12:00', duration: 1h}]}");
    for passes in [0, 5] {
        let mut run = Run::of(PAIR).edit(FAST);
        let old = run.volumes();
        for _ in 0..passes {
            run.pass(usize::MAX);
        }
        run.desired.update = closed.update.clone();
        run.waits_for(30, "maintenance window");
        assert_eq!(run.volumes()[..2], old);
        assert_eq!(run.group().temporary_ordinal().is_some(), passes > 0);
        run.edit(FAST).finish();
    }
}

#[test]
fn a_volume_that_differs_without_an_edit_stays() {
    let mut run = Run::of(PAIR);
    let volume = run.group().volumes.get_mut(&0).unwrap();
    (volume.requested, volume.class) = (50 << 30, Some("fast".to_owned()));
    assert!(run.pass(0).is_idle());
}

#[test]
fn a_volume_that_a_scale_in_has_left_is_not_used_for_the_copy() {
    let mut run = Run::of("replicasPerGroup: 2");
    (run.shape, run.least) = (PAIR, 2);
    run.edit(FAST).finish();
}

#[test]
fn groups_move_one_after_the_other() {
    let spec = |storage| spec(PAIR, storage).replace("groups: 1", "groups: 2");
    let (mut world, _) = running(&spec(OLD));
    let mut steps = run(&mut world, &desired(&spec(FAST)));
    steps.retain(|it| matches!(it, Step::SetTemporary { .. }));
    let groups: Vec<_> = steps.iter().map(Step::component).collect();
    assert_eq!(groups, [0, 0, 0, 1, 1, 1].map(Component::Group));
}

#[test]
fn the_volume_of_a_replica_that_is_removed_during_a_move_does_not_count_as_temporary() {
    let mut run = Run::of("replicasPerGroup: 2").edit(FAST);
    run.waits_for(7, "moving");
    let uids = run.volumes();
    assert!(run.group().is_scratch(&uids[3]));
    (run.shape, run.least) = (PAIR, 2);
    let mut run = run.edit(FAST);
    run.pass(0);
    assert_eq!(run.group().temporary_ordinal(), Some(2));
    assert!(!run.group().is_scratch(&uids[2]));
}

#[test]
fn without_room_a_token_allows_one_copy_fewer_for_that_move_only() {
    let mut run = Run::of(PAIR).edit(FAST).without_room(2);
    run.world.observed.cluster.consent = consent(1, "");
    run.waits_for(10, "member 2 cannot run");
    let token = run.pass(0).confirmations.remove(0).token;
    run.world.observed.cluster.consent = consent(1, &token);
    run.least = 1;
    run.finish();
    let moved = run.volumes();
    member(&mut run.world, 1).replace_asked = true;
    run.waits_for(10, "member 2 cannot run");
    assert_eq!(run.volumes()[..moved.len()], moved);
}

#[test]
fn a_group_without_replicas_is_not_offered_a_move_in_place() {
    let mut run = Run::of("replicasPerGroup: 0").edit(FAST).without_room(1);
    run.waits_for(
        10,
        "member 1 cannot run with StorageClass fast. Make room, or revert",
    );
    assert_eq!(run.pass(0).confirmations, []);
}

/// Reconciles under a quota of two claims of the new class, and returns the last plan.
fn under_quota(run: &mut Run) -> Plan {
    let mut last = Plan::default();
    for _ in 0..60 {
        let before = run.volumes();
        let pods = run.group().pods.clone();
        run.world.settle(&run.desired, 5_000);
        let group = run.group();
        let is_exceeded = group
            .volumes
            .values()
            .filter(|it| it.class.is_some())
            .count()
            > 2;
        group
            .volumes
            .retain(|_, it| !is_exceeded || before.contains(&it.uid));
        group
            .pods
            .retain(|pod| group.volumes.contains_key(&pod.ordinal));
        if let Some(set) = &mut group.set {
            set.refused = is_exceeded.then(|| "exceeded quota".to_owned());
            // A StatefulSet that cannot create a pod does not get as far as deleting one.
            let surplus = pods.into_iter().filter(|pod| pod.ordinal >= set.replicas);
            group
                .pods
                .extend(surplus.filter(|pod| is_exceeded && !pod.deleting));
        }
        last = plan(&run.world.observed, &run.desired, run.world.now);
        for step in &last.steps {
            run.world.apply(step, &run.desired);
        }
    }
    last
}

#[test]
fn a_quota_with_room_for_only_the_end_state_is_overcome_as_the_status_advises() {
    let mut run = Run::of(PAIR).edit(FAST);
    run.world.observed.cluster.consent = consent(1, "");
    let stopped = under_quota(&mut run);
    assert!(
        stopped.waits[0].reason.contains("member 0 cannot run"),
        "{stopped:?}"
    );
    assert!(under_quota(&mut run.clone().edit(OLD)).is_idle());
    run.world.observed.cluster.consent = consent(1, &stopped.confirmations[0].token);
    assert!(under_quota(&mut run).is_idle());
    run.finish();
}

/// A pair in zone `a`, whose replica is being replaced while its temporary member runs in zone `b`.
fn replacing_towards_a_free_zone(spare_zones: &[&str]) -> Run {
    let mut run = Run::of(PAIR);
    run.world.observed.cluster.consent = consent(1, "");
    let replica = member(&mut run.world, 1);
    replica.replace_asked = true;
    replica.spare_zones = Some(spare_zones.iter().map(ToString::to_string).collect());
    assert!((0..10).any(|_| {
        run.pass(usize::MAX);
        run.group().pods.len() == 3
    }));
    for (pod, zone) in run.group().pods.iter_mut().zip(["a", "a", "b"]) {
        pod.zone = Some(zone.to_owned());
    }
    run
}

#[test]
fn a_replacement_does_not_return_to_a_shared_zone_while_its_temporary_member_holds_the_free_one() {
    let mut run = replacing_towards_a_free_zone(&["a"]);
    let old = run.volumes();
    run.waits_for(30, "the only free node of zone b");
    assert_eq!(run.volumes(), old);
    let token = run.pass(0).confirmations.remove(0).token;
    run.world.observed.cluster.consent = consent(1, &token);
    run.least = 1;
    run.finish();
    let position = |words: &str| texts(&run.steps).iter().position(|it| it.contains(words));
    assert!(position("end the move").unwrap() < position("replace the volume").unwrap());
}

#[test]
fn a_replacement_keeps_its_copies_if_a_free_zone_has_another_node() {
    for zone in ["b", "c"] {
        replacing_towards_a_free_zone(&[zone]).finish();
    }
}
