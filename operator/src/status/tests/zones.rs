//! The condition `ZoneRedundant` for several placements.

use super::*;
use crate::model::PodSeen;

/// Each letter is the zone of one pod.
fn place(pods: &mut [PodSeen], zones: &str) {
    for pod in pods {
        pod.zone = zones.chars().nth(pod.ordinal as usize).map(String::from);
    }
}

#[test]
fn a_zone_that_holds_too_many_members_or_controllers_is_named_with_one_warning() {
    for (members, replication, controllers, weakness) in [
        ("abc", "minInSync: 2", "abc", None),
        ("ab", "minInSync: 1", "abc", None),
        ("abb", "ack: AllInSync, minInSync: 1", "abc", None),
        (
            "abb",
            "ack: Quorum, minInSync: 1",
            "abc",
            Some("zone b would leave 1 of 3 members"),
        ),
        (
            "aa",
            "minInSync: 1",
            "abc",
            Some("zone a would leave 0 of 2 members"),
        ),
        (
            "ab",
            "minInSync: 1",
            "aba",
            Some("zone a would leave 1 of 3 controllers"),
        ),
    ] {
        let desired = desired(&format!(
            "nameServer: {{replicas: 2}}, brokers: {{groups: 1, replicasPerGroup: {}, \
             replication: {{{replication}}}}}",
            members.len() - 1
        ));
        let mut world = World::new();
        let before = run(&mut world, &desired, None, 40);
        assert!(says(&before, T::ZoneRedundant, "Unknown", R::ZonesUnknown));
        place(
            &mut world.observed.groups.get_mut(&0).unwrap().pods,
            members,
        );
        place(&mut world.observed.controllers.pods, controllers);
        place(&mut world.observed.name_servers.pods, "ab");
        let after = pass(&mut world, &desired, Some(&before));
        let found = condition(&after, T::ZoneRedundant);
        assert_eq!(found.status == "True", weakness.is_none(), "{found:?}");
        assert!(
            found.message.contains(weakness.unwrap_or("any one zone")),
            "{found:?}"
        );
        let notes = of_change(Some(&before), &after);
        let warned = notes
            .iter()
            .any(|note| note.reason == EventReason::ZoneLossStopsGroup);
        assert_eq!(warned, weakness.is_some());
        assert_eq!(after.phase, Some(Phase::Ready));
    }
}

#[test]
fn a_master_outside_its_preferred_zone_is_reported_and_leaves_the_cluster_ready() {
    let desired = desired("brokers: {groups: 1, replicasPerGroup: 1, placement: {masterZone: a}}");
    let mut world = World::new();
    let before = run(&mut world, &desired, None, 40);
    for (zones, truth, reason) in [
        ("ab", "True", R::AllInZone),
        ("bc", "False", R::MasterElsewhere),
        ("ba", "False", R::MasterElsewhere),
    ] {
        let pods = &mut world.observed.groups.get_mut(&0).unwrap().pods;
        place(pods, zones);
        pods[1].ready_since = Some(world.now);
        let after = pass(&mut world, &desired, Some(&before));
        assert!(says(&after, T::MastersInZone, truth, reason), "{zones}");
        assert_eq!(after.phase, Some(Phase::Ready));
    }
}
