//! Groups with replicas: grown, rolled, shrunk, switched over, repaired; and random lives of them.

use super::*;
use crate::model::{Answer, GroupSeen, SwitchReason, VolumePhase, VolumeSeen};
use proptest::prelude::*;

const THREE: &str = "nameServer: {replicas: 1}, brokers: {groups: 1, replicasPerGroup: 2}, \
                     updateStrategy: {canary: {soak: 10s}}";

fn group(world: &World) -> &GroupSeen {
    &world.observed.groups[&0]
}

#[test]
fn a_new_group_starts_all_its_members_before_it_has_a_master() {
    let desired = desired(THREE);
    let mut world = World::new();
    let mut sizes = Vec::new();
    for _ in 0..40 {
        world.settle(&desired, 5_000);
        let steps = plan(&world.observed, &desired, world.now).steps;
        if let Some(set) = world.observed.groups.get(&0).and_then(|g| g.set.as_ref()) {
            sizes.push((set.replicas, world.replication[&0].master.is_some()));
        }
        for step in &steps {
            world.apply(step, &desired);
        }
    }
    assert_eq!(sizes.first(), Some(&(3, false)));
    assert_eq!(sizes.last(), Some(&(3, true)));
    let seen = group(&world);
    assert_eq!(seen.master(), Some(0));
    assert!(seen.known_brokers().all(|(_, broker)| broker.takes_sends()));
    let roles: Vec<_> = seen.pods.iter().map(|p| p.labels.role.as_deref()).collect();
    assert_eq!(roles, [Some("master"), Some("replica"), Some("replica")]);
    assert!(plan(&world.observed, &desired, world.now).is_idle());
}

#[test]
fn running_brokers_learn_the_size_of_their_group_unless_their_release_lacks_the_key() {
    let (mut world, desired) = running(THREE);
    let brokers = &mut world.observed.groups.get_mut(&0).unwrap().brokers;
    for (ordinal, believed) in [(0, "2"), (1, "3")] {
        if let Some(Answer::Known(broker)) = brokers.get_mut(&ordinal) {
            let config = &mut broker.config;
            config.insert("expectedMembers".to_owned(), believed.to_owned());
        }
    }
    let push = Step::PushBrokerConfig {
        group: 0,
        ordinal: 0,
        keys: [("expectedMembers".to_owned(), "3".to_owned())].into(),
    };
    assert_eq!(plan(&world.observed, &desired, world.now).steps, [push]);
}

#[test]
fn no_broker_is_made_before_a_controller_leads() {
    let (mut world, desired) = running(THREE);
    world.observed.groups.clear();
    world.observed.controllers.views.clear();
    let steps = plan(&world.observed, &desired, world.now);
    let component = Component::Group(0);
    assert!(!steps.steps.contains(&Step::Apply { component }));
    let waits = steps.waits.iter().map(|wait| wait.reason.as_str());
    assert!(
        waits
            .into_iter()
            .any(|why| why.contains("the controllers have no leader"))
    );
}

#[test]
fn a_roll_takes_replicas_first_and_the_master_after_another_has_its_place() {
    let (mut world, desired) = running(THREE);
    world.template = "t2".to_owned();
    let steps = run(&mut world, &desired);
    let told: Vec<String> = steps
        .iter()
        .filter(|step| matches!(step, Step::RestartPod { .. } | Step::SwitchOver { .. }))
        .map(ToString::to_string)
        .collect();
    let restart = |pod: &str| format!("restart pod {pod}: its template is outdated");
    assert_eq!(
        told,
        [
            restart("a-namesrv-0"),
            restart("a-controller-2"),
            restart("a-controller-1"),
            restart("a-controller-0"),
            restart("a-broker-0-2"),
            restart("a-broker-0-1"),
            "make a-broker-0-1 master: the master is about to be restarted".to_owned(),
            restart("a-broker-0-0"),
        ]
    );
}

#[test]
fn a_former_master_is_restarted_only_when_its_clients_have_moved() {
    let (mut world, desired) = running(THREE);
    world.template = "t2".to_owned();
    let is_last =
        |step: &Step| matches!(step, Step::RestartPod { pod, .. } if pod == "a-broker-0-0");
    for _ in 0..200 {
        world.settle(&desired, 5_000);
        let steps = plan(&world.observed, &desired, world.now).steps;
        if steps.iter().any(is_last) {
            break;
        }
        for step in &steps {
            world.apply(step, &desired);
        }
    }
    let mut observed = world.observed.clone();
    assert!(
        plan(&observed, &desired, world.now)
            .steps
            .iter()
            .any(is_last)
    );
    let brokers = &mut observed.groups.get_mut(&0).unwrap().brokers;
    if let Some(Answer::Known(broker)) = brokers.get_mut(&0) {
        broker.serves_old_routes = true;
    }
    let held = plan(&observed, &desired, world.now);
    assert!(!held.steps.iter().any(is_last));
    assert!(
        held.waits
            .iter()
            .any(|wait| wait.reason.contains("refreshed their routes"))
    );
}

#[test]
fn a_former_master_leaves_its_group_only_when_its_clients_have_moved() {
    let (mut world, _) = running(THREE);
    let two = desired(&THREE.replace("replicasPerGroup: 2", "replicasPerGroup: 1"));
    world.settle(&two, 0);
    for serves_old_routes in [true, false] {
        let brokers = &mut world.observed.groups.get_mut(&0).unwrap().brokers;
        let Some(Answer::Known(leaver)) = brokers.get_mut(&2) else {
            panic!("member 2 does not run");
        };
        leaver.serves_old_routes = serves_old_routes;
        let planned = plan(&world.observed, &two, world.now);
        let mut steps = planned.steps.iter();
        let is_released = steps.any(|step| matches!(step, Step::MarkVolume { .. }));
        assert_eq!(is_released, !serves_old_routes, "{planned:?}");
    }
}

#[test]
fn a_master_restarts_as_it_is_when_the_manifest_says_so() {
    let spec = THREE.replace("{canary", "{masterUpdate: InPlace, canary");
    let (mut world, desired) = running(&spec);
    world.template = "t2".to_owned();
    let steps = run(&mut world, &desired);
    assert!(!steps.iter().any(|s| matches!(s, Step::SwitchOver { .. })));
    assert_eq!(restarts(&steps).last(), Some(&"a-broker-0-0"));
}

#[test]
fn a_replica_that_has_not_caught_up_holds_the_roll() {
    let (mut world, desired) = running(THREE);
    world.settle(&desired, 0);
    let ids: Vec<i64> = group(&world)
        .known_brokers()
        .map(|(_, b)| b.broker_id)
        .collect();
    let seen = world.observed.groups.get_mut(&0).unwrap();
    for pod in &mut seen.pods {
        pod.revision = Some(if pod.ordinal == 2 { "t2" } else { "t1" }.to_owned());
    }
    seen.set.as_mut().unwrap().update_revision = Some("t2".to_owned());
    seen.sync.as_mut().unwrap().in_sync.remove(&ids[2]);
    let plan = plan(&world.observed, &desired, world.now.plus_millis(600_000));
    assert!(restarts(&plan.steps).is_empty());
    let waits = plan.waits.iter().map(|wait| wait.reason.as_str());
    let said: Vec<_> = waits.collect();
    assert!(
        said.contains(&"pod a-broker-0-2 has not caught up with its master"),
        "{said:?}"
    );
}

#[test]
fn a_master_among_those_that_go_hands_over_first_and_its_disk_stays() {
    let (mut world, _) = running(THREE);
    let seen = world.observed.groups[&0].clone();
    let last = world.replication[&0].id(&seen, 2);
    let now = world.now;
    world
        .replication
        .get_mut(&0)
        .unwrap()
        .elect(Some(last), now);
    let two = desired(&THREE.replace("replicasPerGroup: 2", "replicasPerGroup: 1"));
    let steps = run(&mut world, &two);
    let told = texts(&steps);
    assert_eq!(
        told,
        [
            "make a-broker-0-0 master: the master is about to be removed from the group",
            "apply objects of group 0",
        ]
    );
    assert_eq!(group(&world).pods.len(), 2);
    assert_eq!(group(&world).volumes.len(), 3);
}

#[test]
fn a_member_whose_disk_went_by_policy_is_forgotten_by_the_controllers() {
    let delete = |replicas: i32| {
        desired(&format!(
            "brokers: {{groups: 1, replicasPerGroup: {replicas}, storage: {{retainPolicy: Delete}}}}"
        ))
    };
    let mut world = World::new();
    run(&mut world, &delete(2));
    let steps = run(&mut world, &delete(1));
    assert_eq!(
        texts(&steps),
        [
            "apply objects of group 0",
            "delete volume data-a-broker-0-2",
            "remove broker 3 of group 0 from the controllers' records",
        ]
    );
}

#[test]
fn a_replica_with_a_lost_disk_gets_an_empty_one_and_a_new_id() {
    let (mut world, desired) = running(THREE);
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.volumes.get_mut(&1).unwrap().phase = VolumePhase::Lost;
    let steps = run(&mut world, &desired);
    let told = texts(&steps);
    assert_eq!(
        told[0],
        "replace the volume of member 1 of group 0 with an empty one"
    );
    assert!(told.contains(&"remove broker 2 of group 0 from the controllers' records".to_owned()));
    assert_eq!(group(&world).broker(1).unwrap().broker_id, 4);
    assert!(group(&world).in_sync(1));
}

#[test]
fn a_master_with_a_lost_disk_hands_over_before_it_gets_another() {
    let (mut world, desired) = running(THREE);
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.volumes.get_mut(&0).unwrap().phase = VolumePhase::Lost;
    let steps = run(&mut world, &desired);
    let at = |wanted: fn(&Step) -> bool| steps.iter().position(wanted).unwrap();
    let switched =
        at(|step| matches!(step, Step::SwitchOver { why, .. } if *why == SwitchReason::DiskGoes));
    assert!(switched < at(|step| matches!(step, Step::ReplaceVolume { .. })));
    assert_eq!(world.replication[&0].epoch, 2);
}

#[test]
fn two_members_whose_disks_go_do_not_hand_mastership_back_and_forth() {
    let pair = "brokers: {groups: 1, replicasPerGroup: 1, replication: {minInSync: 2}}";
    let (mut world, desired) = running(pair);
    for volume in world
        .observed
        .groups
        .get_mut(&0)
        .unwrap()
        .volumes
        .values_mut()
    {
        volume.phase = VolumePhase::Lost;
    }
    let (steps, last) = pass(&mut world, &desired, 4);
    assert_eq!(texts(&steps), Vec::<String>::new());
    let follows = |wait: &Wait| wait.kind == WaitKind::Succession;
    assert!(last.waits.iter().any(follows), "{last:?}");
}

#[test]
fn a_master_leaves_a_full_disk_for_one_with_room_and_not_for_another_full_one() {
    let (mut world, desired) = running(THREE);
    let mut steps = |used: [u32; 3]| {
        let brokers = &mut world.observed.groups.get_mut(&0).unwrap().brokers;
        for (ordinal, used) in (0..).zip(used) {
            let Some(Answer::Known(broker)) = brokers.get_mut(&ordinal) else {
                panic!("no broker {ordinal}");
            };
            broker.disk_used_permille = used;
        }
        texts(&plan(&world.observed, &desired, world.now).steps)
    };
    assert!(steps([899, 100, 100]).is_empty());
    assert!(steps([950, 930, 851]).is_empty());
    assert_eq!(
        steps([950, 930, 850]),
        ["make a-broker-0-2 master: the master's volume is full, and this member has free space"]
    );
}

#[test]
fn a_master_leaves_a_node_that_is_drained_and_stays_where_it_went() {
    let (mut world, desired) = running(THREE);
    member(&mut world, 0).node_closed = true;
    member(&mut world, 1).node_closed = true;
    let steps = run(&mut world, &desired);
    assert_eq!(
        texts(&steps),
        ["make a-broker-0-2 master: the master's node is unschedulable"]
    );
    assert_eq!(group(&world).master(), Some(2));
}

#[test]
fn a_master_that_nobody_can_follow_is_told_of() {
    let (mut world, desired) = running(THREE);
    world.settle(&desired, 0);
    for ordinal in 0..3 {
        member(&mut world, ordinal).node_closed = true;
    }
    let plan = plan(&world.observed, &desired, world.now);
    assert!(plan.steps.is_empty());
    assert_eq!(plan.waits[0].kind, WaitKind::Succession);
}

#[test]
fn a_pod_is_made_master_in_the_epoch_in_which_it_was_asked_and_never_later() {
    let (mut world, desired) = running(THREE);
    member(&mut world, 2).promote_asked = Some(1);
    let steps = run(&mut world, &desired);
    assert_eq!(
        texts(&steps),
        ["make a-broker-0-2 master: a user requested it"]
    );
    // Mastership moves on by itself: the word counts no more, though it still stands there.
    let seen = world.observed.groups[&0].clone();
    let first = world.replication[&0].id(&seen, 0);
    let now = world.now;
    world
        .replication
        .get_mut(&0)
        .unwrap()
        .elect(Some(first), now);
    assert_eq!(texts(&run(&mut world, &desired)), Vec::<String>::new());
    assert_eq!(group(&world).master(), Some(0));
}

#[test]
fn a_loss_is_taken_only_where_somebody_named_the_epoch_and_nobody_has_everything() {
    let (mut world, desired) = running(THREE);
    world.settle(&desired, 0);
    member(&mut world, 1).force_asked = Some(1);
    assert!(plan(&world.observed, &desired, world.now).steps.is_empty());
    let sync = world.observed.groups.get_mut(&0).unwrap().sync.as_mut();
    let sync = sync.unwrap();
    sync.master = None;
    let refused = plan(&world.observed, &desired, world.now);
    assert!(texts(&refused.steps).is_empty(), "{refused:?}");
    let sync = world.observed.groups.get_mut(&0).unwrap().sync.as_mut();
    let sync = sync.unwrap();
    sync.in_sync = [1].into();
    sync.members.get_mut(&1).unwrap().alive = false;
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert_eq!(
        texts(&steps),
        ["make a-broker-0-1 master although messages may be lost"]
    );
    sync_epoch(&mut world, 2);
    let later = plan(&world.observed, &desired, world.now).steps;
    assert!(texts(&later).is_empty(), "{later:?}");
}

fn sync_epoch(world: &mut World, epoch: i64) {
    let seen = world.observed.groups.get_mut(&0).unwrap();
    seen.sync.as_mut().unwrap().epoch = epoch;
}

#[test]
fn while_controllers_have_no_majority_nothing_is_disturbed_and_no_label_changes() {
    let (mut world, desired) = running(THREE);
    world.template = "t2".to_owned();
    world.bad_template = Some("t2".to_owned());
    for pod in &mut world.observed.controllers.pods {
        pod.ready = false;
        pod.revision = Some("t2".to_owned());
    }
    let uids = |world: &World| -> Vec<String> {
        group(world)
            .pods
            .iter()
            .map(|pod| pod.uid.clone())
            .collect()
    };
    let before = uids(&world);
    let (steps, _) = pass(&mut world, &desired, 20);
    assert_eq!(uids(&world), before);
    assert!(!steps.iter().any(|s| matches!(s, Step::LabelPod { .. })));
    assert!(group(&world).is_writable());
}

#[test]
fn an_existing_group_without_replicas_gets_them_under_its_own_master() {
    let (mut world, _) = running("brokers: {groups: 1}");
    world.metadata.insert(0, [7].into());
    let uid = group(&world).volumes[&0].uid.clone();
    world.template = "t2".to_owned();
    let three = desired("brokers: {groups: 1, replicasPerGroup: 2}");
    run(&mut world, &three);
    assert_eq!(group(&world).pods.len(), 3);
    assert_eq!(group(&world).volumes[&0].uid, uid);
    // The member that has the messages was the first master; the roll may have chosen another since.
    let first = world.replication[&0].id(group(&world), 0);
    let elections = &group(&world).sync.as_ref().unwrap().elections;
    assert_eq!(elections[0].master, Some(first));
}

/// Something that happens to a cluster with replicas.
#[derive(Clone, Copy, Debug)]
enum Turn {
    Replicas(i32),
    Template(u8),
    /// The pod dies; its set makes another.
    Kill(i32),
    CloseNode(i32, bool),
    LoseDisk(i32),
    Promote(i32),
    Silence(bool),
    /// The operator dies after so many writes of a pass.
    Crash(usize),
    Stale,
    Passes(usize),
}

fn turn() -> impl Strategy<Value = Turn> {
    prop_oneof![
        (0..4_i32).prop_map(Turn::Replicas),
        (0..3_u8).prop_map(Turn::Template),
        (0..4_i32).prop_map(Turn::Kill),
        (0..4_i32, any::<bool>()).prop_map(|(pod, closed)| Turn::CloseNode(pod, closed)),
        (1..4_i32).prop_map(Turn::LoseDisk),
        (0..4_i32).prop_map(Turn::Promote),
        any::<bool>().prop_map(Turn::Silence),
        (0..4_usize).prop_map(Turn::Crash),
        Just(Turn::Stale),
        (1..12_usize).prop_map(Turn::Passes),
        (1..12_usize).prop_map(Turn::Passes),
    ]
}

struct Life {
    world: World,
    replicas: i32,
    learners: i32,
    old_plan: Vec<Step>,
}

impl Life {
    fn desired(&self) -> Desired {
        desired(&format!(
            "nameServer: {{replicas: 1}}, controller: {{replicas: 3}}, brokers: {{groups: 2, \
             replicasPerGroup: {}, learnersPerGroup: {}}}, updateStrategy: {{canary: {{soak: 5s}}}}",
            self.replicas, self.learners
        ))
    }

    fn pass(&mut self, most: usize) {
        let desired = self.desired();
        self.world.settle(&desired, 5_000);
        let steps = plan(&self.world.observed, &desired, self.world.now).steps;
        for step in steps.iter().take(most) {
            self.judge(step, &desired);
            self.world.apply(step, &desired);
        }
        self.old_plan = steps;
    }

    /// An older plan is taken by a second operator, each step judged by the guard once more.
    fn stale(&mut self) {
        let desired = self.desired();
        self.world.settle(&desired, 0);
        let mut taken = Vec::new();
        for step in std::mem::take(&mut self.old_plan) {
            if guard::check(&self.world.observed, &desired, &step, &taken).is_ok() {
                self.judge(&step, &desired);
                self.world.apply(&step, &desired);
                taken.push(step);
            }
        }
    }

    /// What must hold of a step that is taken now, from what the controllers really hold.
    fn judge(&self, step: &Step, desired: &Desired) {
        let Component::Group(index) = step.component() else {
            return;
        };
        let (Some(seen), Some(truth)) = (
            self.world.observed.groups.get(&index),
            self.world.replication.get(&index),
        ) else {
            return;
        };
        let whole = |ordinal: i32| truth.in_sync.contains(&truth.id(seen, ordinal));
        match step {
            Step::RestartPod { ordinal, pod, .. } => {
                let healthy = seen.pods.iter().any(|p| p.name == *pod && p.is_healthy());
                let others = seen
                    .pods
                    .iter()
                    .filter(|p| p.ordinal != *ordinal && whole(p.ordinal));
                let counts = |at: i32| self.learners == 0 || at <= self.replicas || whole(at);
                let several = seen.pods.iter().filter(|p| counts(p.ordinal)).count() > 1;
                assert!(!healthy || !several || others.count() > 0, "I2: {step}");
                assert!(
                    !healthy || !several || seen.master() != Some(*ordinal),
                    "the master restarts under its clients: {step}"
                );
            }
            Step::ReplaceVolume { ordinal, .. } => {
                let volume = seen.volumes.get(ordinal);
                let lost = volume.is_none_or(|volume| volume.phase == VolumePhase::Lost);
                assert!(lost, "I9: {step}");
            }
            Step::DeleteVolume { .. } => unreachable!("nobody asked for {step}"),
            Step::Apply { .. } => {
                let next = desired.groups.get(&index).and(seen.members_next);
                let master = truth.master_ordinal(seen);
                if let (Some(next), Some(master)) = (next, master) {
                    assert!(master < next, "the master goes: {step}");
                }
            }
            _ => {}
        }
    }

    fn comes_to_rest(&mut self) {
        self.world.silent.clear();
        let groups = self.world.observed.groups.values_mut();
        for pod in groups.flat_map(|group| &mut group.pods) {
            pod.node_closed = false;
            // That a learner shall be master is refused for as long as somebody asks.
            if self.learners > 0 && pod.ordinal > self.replicas {
                pod.promote_asked = None;
            }
        }
        let desired = self.desired();
        let mut idle = 0;
        for _ in 0..400 {
            self.pass(usize::MAX);
            let plan = plan(&self.world.observed, &desired, self.world.now);
            idle = if self.old_plan.is_empty() && plan.is_idle() {
                idle + 1
            } else {
                0
            };
            if idle == 3 {
                break;
            }
        }
        let last = plan(&self.world.observed, &desired, self.world.now);
        assert_eq!(idle, 3, "no rest: {last:?}");
        for group in self.world.observed.groups.values() {
            assert_eq!(group.pods.len() as i32, self.replicas + self.learners + 1);
            assert!(group.is_writable());
            for pod in &group.pods {
                assert_eq!(group.in_sync(pod.ordinal), pod.ordinal <= self.replicas);
                assert_eq!(world::is_learner(pod), pod.ordinal > self.replicas);
            }
            let open = |answer: &Answer<_>| {
                answer
                    .known()
                    .is_some_and(crate::model::BrokerSeen::takes_sends)
            };
            assert!(group.brokers.values().all(open));
        }
    }

    fn happen(&mut self, turn: Turn) {
        let groups = &mut self.world.observed.groups;
        let mut pods = groups.values_mut().next().map(|group| &mut group.pods);
        let mut of = |ordinal: i32| {
            let pods = pods.take()?;
            pods.iter_mut().find(|pod| pod.ordinal == ordinal)
        };
        match turn {
            Turn::Replicas(replicas) => self.replicas = replicas,
            Turn::Template(t) => self.world.template = format!("t{t}"),
            Turn::Kill(ordinal) => {
                if let Some(pod) = of(ordinal) {
                    pod.deleting = true;
                    pod.ready = false;
                }
            }
            Turn::CloseNode(ordinal, closed) => {
                if let Some(pod) = of(ordinal) {
                    pod.node_closed = closed;
                }
            }
            Turn::LoseDisk(ordinal) => {
                // One at a time: two lost disks of three are a loss that nobody can repair.
                let group = groups.values_mut().next();
                if let Some(group) = group.filter(|group| {
                    group
                        .pods
                        .iter()
                        .filter(|pod| !world::is_learner(pod))
                        .count()
                        > 2
                        && group.unready() == 0
                        && group
                            .volumes
                            .values()
                            .all(|v| v.phase == VolumePhase::Bound)
                }) && let Some(volume) = group.volumes.get_mut(&ordinal)
                    && group.pods.iter().any(|pod| pod.ordinal == ordinal)
                {
                    volume.phase = VolumePhase::Lost;
                }
            }
            Turn::Promote(ordinal) => {
                let epoch = self.world.replication.get(&0).map(|truth| truth.epoch);
                if let Some(pod) = of(ordinal) {
                    pod.promote_asked = epoch;
                }
            }
            Turn::Silence(silent) => {
                self.world.silent.clear();
                self.world.silent.extend(silent.then_some(1));
            }
            Turn::Crash(writes) => self.pass(writes),
            Turn::Stale => self.stale(),
            Turn::Passes(passes) => (0..passes).for_each(|_| self.pass(usize::MAX)),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rmq_testing::effort(32, 128)))]

    #[test]
    fn whatever_happens_to_replicas_in_the_end_every_member_has_everything(
        turns in prop::collection::vec(turn(), 1..24),
    ) {
        let mut life = Life { world: World::new(), replicas: 2, learners: 0, old_plan: Vec::new() };
        for turn in turns {
            life.happen(turn);
        }
        life.comes_to_rest();
    }

    #[test]
    fn whatever_happens_beside_learners_in_the_end_they_are_the_last_members_and_none_leads(
        turns in prop::collection::vec((turn(), prop::option::weighted(0.2, 0..3_i32)), 1..24),
    ) {
        let mut life = Life { world: World::new(), replicas: 2, learners: 1, old_plan: Vec::new() };
        life.happen(Turn::Passes(12));
        for (turn, learners) in turns {
            life.learners = learners.unwrap_or(life.learners);
            life.happen(turn);
        }
        life.comes_to_rest();
    }
}

/// Passes with this many controllers asked for, as the shell makes them: those that run still run until
/// they were let go.
fn with_controllers(world: &mut World, count: i32) -> Vec<Step> {
    let spec =
        format!("brokers: {{groups: 1, replicasPerGroup: 1}}, controller: {{replicas: {count}}}");
    let mut all = Vec::new();
    for _ in 0..60 {
        let mut desired = desired(&spec);
        let running = world
            .observed
            .controllers
            .set
            .as_ref()
            .map_or(0, |set| set.replicas);
        desired.controllers.replicas = running.max(count);
        world.settle(&desired, 5_000);
        let plan = plan(&world.observed, &desired, world.now);
        if plan.is_idle() {
            return all;
        }
        for step in &plan.steps {
            assert!(
                world.observed.groups.is_empty() || controllers_decide(world),
                "{step}"
            );
            world.apply(step, &desired);
        }
        all.extend(plan.steps);
    }
    unreachable!("no end: {all:?}");
}

/// Whether a majority of those that belong to the group runs.
fn controllers_decide(world: &World) -> bool {
    let pods = &world.observed.controllers.pods;
    let up = |id: &&i32| {
        pods.iter()
            .any(|pod| pod.ordinal == **id && pod.is_healthy())
    };
    world.controllers.iter().filter(up).count() * 2 > world.controllers.len()
}

#[test]
fn controllers_come_and_go_one_at_a_time_while_the_others_decide() {
    let mut world = World::new();
    with_controllers(&mut world, 1);
    let steps = with_controllers(&mut world, 5);
    let added = steps
        .iter()
        .filter(|s| matches!(s, Step::AddController { .. }));
    assert_eq!((added.count(), world.controllers.len()), (4, 5));
    assert!(restarts(&steps).is_empty());
    world.observed.cluster.volumes = [2, 3, 4]
        .map(|ordinal| VolumeSeen {
            name: format!("data-a-controller-{ordinal}"),
            uid: format!("c{ordinal}"),
            ..VolumeSeen::default()
        })
        .into();
    let steps = with_controllers(&mut world, 3);
    let changes: Vec<_> = steps
        .iter()
        .map(|step| match step {
            Step::RemoveController { ordinal } => format!("remove {ordinal}"),
            Step::ShrinkControllers { replicas } => format!("shrink to {replicas}"),
            Step::DeleteOwnVolume { claim, .. } => format!("delete {claim}"),
            other => other.to_string(),
        })
        .collect();
    assert_eq!(
        changes,
        [
            "remove 4",
            "remove 3",
            "shrink to 3",
            "delete data-a-controller-3",
            "delete data-a-controller-4"
        ]
    );
    assert_eq!(world.observed.controllers.pods.len(), 3);
}

#[test]
fn no_controller_goes_while_those_that_stay_are_too_few() {
    let mut world = World::new();
    with_controllers(&mut world, 3);
    let mut one = desired("brokers: {groups: 1, replicasPerGroup: 1}, controller: {replicas: 1}");
    one.controllers.replicas = 3;
    world.settle(&one, 0);
    world.observed.controllers.pods[0].ready = false;
    let plan = plan(&world.observed, &one, world.now);
    let goes = |step: &Step| matches!(step, Step::RemoveController { .. });
    assert!(!plan.steps.iter().any(goes), "{plan:?}");
    assert!(
        plan.waits
            .iter()
            .any(|wait| wait.reason.contains("1 of the 2 remaining controllers"))
    );
}
