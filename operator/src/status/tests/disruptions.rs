//! Evictions, lost nodes and broken rolls: what is planned and what is reported.

use super::lacks::told;
use super::*;
use crate::model::{Component, GroupSeen, LostNode, Step};

const THREE: &str = "brokers: {groups: 1, replicasPerGroup: 2}";
const REPLACING: &str = "brokers: {groups: 1, replicasPerGroup: 2, replaceOnLostNodeAfter: 10m}";

fn silence<T>() -> Answer<T> {
    Answer::Unknown("timed out".to_owned())
}

fn seen(world: &mut World) -> &mut GroupSeen {
    world.observed.groups.get_mut(&0).unwrap()
}

/// The master stops responding, and the controllers elect the second member.
fn fail_over(world: &mut World) {
    let now = world.now;
    assert_eq!(seen(world).master(), Some(0));
    let [old, new] = [0, 1].map(|ordinal| seen(world).broker(ordinal).unwrap().broker_id);
    let replication = world.replication.get_mut(&0).unwrap();
    let mut others = replication.in_sync.clone();
    others.remove(&old);
    replication.elect(Some(new), now);
    let mut sync = replication.seen(true);
    sync.in_sync = others;
    sync.elections.last_mut().unwrap().planned = false;
    seen(world).sync = Some(sync);
    seen(world).brokers.insert(0, silence());
}

fn lose_the_masters_node(world: &mut World, minutes_ago: i64) {
    fail_over(world);
    let node = LostNode {
        name: "n1".to_owned(),
        since: Some(world.now.plus_millis(-60_000 * minutes_ago)),
    };
    seen(world).pods[0].lose_node(node.clone());
    world.observed.controllers.pods[2].lose_node(node);
}

fn replacements(world: &World, desired: &Desired) -> usize {
    let steps = plan(&world.observed, desired, world.now).steps;
    steps
        .iter()
        .filter(|step| matches!(step, Step::ReplaceVolume { .. }))
        .count()
}

#[test]
fn a_lost_node_is_named_once_with_its_pods_and_the_next_step() {
    let (mut world, desired, before) = running(THREE);
    lose_the_masters_node(&mut world, 600);
    let after = told(&world, &desired, &before);
    assert!(says(&after, T::Degraded, "True", R::NodeLost));
    let message = &condition(&after, T::NodesHealthy).message;
    assert!(message.starts_with("node n1 is lost, with a-controller-2, a-broker-0-0."));
    assert!(
        message.ends_with("replace a --pod a-broker-0-0`"),
        "{message}"
    );
    let notes = of_change(Some(&before), &after);
    assert!(
        notes
            .iter()
            .any(|note| note.reason == EventReason::NodeLost && note.text == *message)
    );
    assert_eq!(of_change(Some(&after), &told(&world, &desired, &after)), []);
    assert_eq!(
        one_group(&world, &desired, 0, None).summary.step,
        "NodeLost"
    );
    assert_eq!(replacements(&world, &desired), 0);
}

#[test]
fn a_member_that_cannot_terminate_is_replaced_on_request_or_after_the_delay() {
    for (minutes, asked, expected) in [(9, false, 0), (9, true, 1), (10, false, 1)] {
        let (mut world, desired, _) = running(REPLACING);
        lose_the_masters_node(&mut world, minutes);
        let pod = &mut seen(&mut world).pods[0];
        (pod.deleting, pod.replace_asked) = (true, asked);
        assert_eq!(
            replacements(&world, &desired),
            expected,
            "{minutes} {asked}"
        );
    }
}

#[test]
fn a_member_on_a_lost_node_stays_while_the_others_may_lack_something() {
    let (mut world, mut desired, _) = running(REPLACING);
    let healthy = seen(&mut world).clone();
    lose_the_masters_node(&mut world, 60);
    assert_eq!(replacements(&world, &desired), 1);
    let stays = |change: &dyn Fn(&mut GroupSeen)| {
        let mut world = world.clone();
        change(seen(&mut world));
        replacements(&world, &desired) == 0
    };
    assert!(stays(&|group| group.brokers = healthy.brokers.clone()));
    assert!(stays(&|group| group.brokers.extend([(2, silence())])));
    assert!(stays(&|group| group.diverged.extend([0])));
    assert!(stays(&|group| group.sync.as_mut().unwrap().quorum = false));
    assert!(stays(
        &|group| group.sync.as_mut().unwrap().lossy_epoch = Some(2)
    ));
    let lost_id = healthy.broker(0).unwrap().broker_id;
    assert!(stays(&|group| group
        .sync
        .as_mut()
        .unwrap()
        .in_sync
        .extend([lost_id])));
    desired.groups.get_mut(&0).unwrap().acks_alone = true;
    assert_eq!(replacements(&world, &desired), 0);
}

#[test]
fn an_evicted_master_gives_up_its_label_and_counts_as_no_failover() {
    let (mut world, desired, _) = running(THREE);
    let calm = one_group(&world, &desired, 0, None);
    let pod = &mut seen(&mut world).pods[0];
    (pod.deleting, pod.evicted) = (true, true);
    let evicted = one_group(&world, &desired, 0, Some(&calm));
    fail_over(&mut world);
    let steps = plan(&world.observed, &desired, world.now).steps;
    assert!(
        steps
            .iter()
            .any(|step| step.to_string() == "label pod a-broker-0-1 as master")
    );
    assert!(one_group(&world, &desired, 0, Some(&calm)).history[0].planned);
    seen(&mut world).pods.remove(0);
    assert_eq!(
        one_group(&world, &desired, 0, Some(&evicted)).failover_count,
        0
    );
    assert_eq!(
        one_group(&world, &desired, 0, Some(&calm)).failover_count,
        1
    );
}

#[test]
fn a_broken_image_stops_the_roll_at_the_first_name_server() {
    for (servers, available) in [(1, "False"), (3, "True")] {
        let spec = format!("nameServer: {{replicas: {servers}}}, proxy: {{replicas: 1}}, {THREE}");
        let (mut world, desired, status) = running(&spec);
        world.template = "t2".to_owned();
        world.bad_template = Some("t2".to_owned());
        let status = run(&mut world, &desired, Some(status), 30);
        assert_eq!(status.rollout.as_ref().unwrap().updated, 1);
        assert_eq!(status.phase, Some(Phase::Halted));
        assert_eq!(condition(&status, T::Available).status, available);
        let waits = plan(&world.observed, &desired, world.now).waits;
        assert!(
            waits
                .iter()
                .any(|wait| wait.component == Component::Proxies)
        );
        world.template = "t3".to_owned();
        assert_eq!(
            run(&mut world, &desired, Some(status), 150).phase,
            Some(Phase::Ready)
        );
    }
}

#[test]
fn a_frozen_controller_in_a_ready_pod_does_not_count() {
    let (mut world, desired, before) = running(THREE);
    world.observed.controllers.views.insert(2, silence());
    let after = told(&world, &desired, &before);
    assert!(says(&after, T::QuorumHealthy, "False", R::MinorityLagging));
    assert_eq!(
        condition(&after, T::Ready).message,
        "pod a-controller-2 does not respond"
    );
}

#[test]
fn a_group_without_a_running_pod_has_no_member_in_sync() {
    let (mut world, desired, _) = running(THREE);
    let group = seen(&mut world);
    group.pods.clear();
    group.brokers.clear();
    group.sync.as_mut().unwrap().quorum = false;
    assert_eq!(one_group(&world, &desired, 0, None).summary.in_sync, "0/3");
}
