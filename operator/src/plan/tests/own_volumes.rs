//! Controllers and NameServers with other volumes, and on lost nodes.

use super::*;
use crate::model::{Answer, LostNode, VolumePhase, VolumeSeen};

fn spec(replicas: i32, storage: &str) -> String {
    let servers = format!("{{replicas: {replicas}, storage: {{{storage}}}}}");
    format!("controller: {servers}, nameServer: {servers}")
}

/// Gives each pod its volume, and asserts that at most one server of a kind is away.
fn settle(world: &mut World, desired: &Desired) {
    world.settle(desired, 5_000);
    let seen = &mut world.observed;
    for (set, pods) in [
        (&seen.controllers.set, &seen.controllers.pods),
        (&seen.name_servers.set, &seen.name_servers.pods),
    ] {
        assert!(pods.iter().filter(|pod| !pod.ready).count() <= 1);
        for pod in pods {
            let name = format!("data-{}", pod.name);
            if !seen.cluster.volumes.iter().any(|it| it.name == name) {
                let storage = set.as_ref().unwrap().storage.clone();
                seen.cluster.volumes.push(VolumeSeen {
                    name,
                    uid: pod.uid.clone(),
                    phase: VolumePhase::Bound,
                    requested: storage.bytes,
                    class: storage.class,
                    ..VolumeSeen::default()
                });
            }
        }
    }
}

fn replaced(steps: &[Step]) -> Vec<&str> {
    let pods = steps.iter().filter_map(|step| match step {
        Step::ReplaceServer { pod, .. } => Some(pod.name.as_str()),
        _ => None,
    });
    pods.collect()
}

#[test]
fn volumes_grow_in_place_and_move_one_at_a_time_unless_a_server_is_alone() {
    for (replicas, storage, moved) in [
        (3, "size: 4Gi", 0),
        (3, "size: 1Gi", 6),
        (3, "class: fast", 6),
        (1, "class: fast", 0),
    ] {
        let (mut world, _) = running(&spec(replicas, "size: 2Gi"));
        let (desired, mut steps) = (desired(&spec(replicas, storage)), Vec::new());
        for _ in 0..40 {
            settle(&mut world, &desired);
            for step in plan(&world.observed, &desired, world.now).steps {
                world.apply(&step, &desired);
                steps.push(step);
            }
        }
        assert_eq!(replaced(&steps).len(), moved, "{storage}");
        assert_eq!(steps.contains(&Step::RefillNameServers), moved > 0);
        let last = plan(&world.observed, &desired, world.now);
        if replicas == 1 {
            assert!(last.waits[1].reason.contains("run three controllers"));
            continue;
        }
        assert!(last.is_idle(), "{last:?}");
        let wanted = &desired.controllers.storage;
        for volume in &world.observed.cluster.volumes {
            assert_eq!(
                (&volume.class, volume.requested),
                (&wanted.class, wanted.bytes)
            );
        }
    }
}

#[test]
fn servers_on_a_lost_node_are_replaced_after_the_brokers_delay_and_never_without_a_majority() {
    let after = ", brokers: {replaceOnLostNodeAfter: 1m}";
    for (policy, seconds, lost, is_silent, expected) in [
        ("", 3600, 1, true, &[][..]),
        (after, 59, 1, true, &[]),
        (after, 60, 1, true, &["a-namesrv-2", "a-controller-2"]),
        (after, 60, 1, false, &["a-namesrv-2"]),
        (after, 60, 2, true, &["a-namesrv-1"]),
    ] {
        let (mut world, desired) = running(&(spec(3, "size: 1Gi") + policy));
        settle(&mut world, &desired);
        let seen = &mut world.observed;
        for at in 3 - lost..3_usize {
            for pods in [&mut seen.controllers.pods, &mut seen.name_servers.pods] {
                pods[at].lose_node(LostNode {
                    name: "n1".to_owned(),
                    since: Some(world.now),
                });
            }
            if is_silent {
                seen.controllers
                    .views
                    .insert(at as i32, Answer::Unknown(String::new()));
            }
        }
        let steps = plan(seen, &desired, world.now.plus_millis(seconds * 1000)).steps;
        assert_eq!(replaced(&steps), expected);
    }
}
