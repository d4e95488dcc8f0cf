//! Waits of the plan that a token ends.

use super::*;
use crate::model::consent::tests::consent;

#[test]
fn the_guard_stops_an_undrained_group_only_with_a_current_token() {
    let (mut world, _) = running("brokers: {groups: 2}");
    world.observed.cluster.consent = consent(1, "");
    world.backlog.insert(1, 1000);
    let one = desired("brokers: {groups: 1}");
    let (_, waiting) = pass(&mut world, &one, 5);
    let uid = world.observed.groups[&1].set.as_ref().unwrap().uid.clone();
    let stop = Step::StopGroup { group: 1, uid };
    for (generation, is_allowed) in [(1, true), (2, false)] {
        world.observed.cluster.consent = consent(generation, &waiting.confirmations[0].token);
        assert_eq!(
            guard::check(&world.observed, &one, &stop, &[]).is_ok(),
            is_allowed
        );
    }
}

#[test]
fn a_confirmed_rollout_halts_again_at_the_next_pod_that_fails() {
    let mut desired = desired("nameServer: {externalRef: ['ns:9876']}, brokers: {groups: 3}");
    desired.name_servers.addresses = vec!["ns:9876".to_owned()];
    let mut world = World::new();
    run(&mut world, &desired);
    world.observed.cluster.consent = consent(1, "");
    world.template = "bad".to_owned();
    world.bad_template = Some("bad".to_owned());
    let (_, halted) = pass(&mut world, &desired, 60);
    world.observed.cluster.consent = consent(1, &halted.confirmations[0].token);
    let resumed = plan(&world.observed, &desired, world.now);
    assert!(
        resumed
            .waits
            .iter()
            .all(|wait| wait.kind != WaitKind::RolloutHalted)
    );

    let broken = member(&mut world, 0).clone();
    let name = "a-broker-1-0".to_owned();
    world.observed.groups.get_mut(&1).unwrap().pods = vec![PodSeen { name, ..broken }];
    let again = plan(&world.observed, &desired, world.now);
    assert!(again.confirmations[0].change.contains("a-broker-1-0"));
}
