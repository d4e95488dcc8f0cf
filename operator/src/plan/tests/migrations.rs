//! Groups that take over from Java masters.

use super::*;
use crate::build::config::PERMISSION_NEW;
use crate::model::observed::KEY_PERMISSION;
use crate::model::{Answer, GroupMigrationSeen};
use rmq_admin::Report;
use rmq_protocol::body::{MigrationPhase, MigrationStatus};
use std::collections::BTreeMap;

/// Has a group report a phase, and returns its status for further changes.
pub(crate) fn enter(world: &mut World, index: i32, phase: MigrationPhase) -> &mut MigrationStatus {
    let status = MigrationStatus {
        phase,
        promoted_at: (phase >= MigrationPhase::Promoting).then_some(1000),
        ..MigrationStatus::default()
    };
    let group = world.observed.groups.get_mut(&index).unwrap();
    let seen = group.migration.insert(GroupMigrationSeen {
        report: Report::Given(status),
        was_promoted: false,
    });
    let Report::Given(status) = &mut seen.report else {
        panic!("it was just given");
    };
    status
}

/// A cluster whose groups all follow, and are in no route.
pub(crate) fn following(spec: &str) -> (World, Desired) {
    let (mut world, desired) = running(spec);
    for index in desired.groups.keys() {
        enter(&mut world, *index, MigrationPhase::Following);
    }
    for view in world.observed.name_servers.views.values_mut() {
        if let Answer::Known(view) = view {
            view.brokers.clear();
        }
    }
    (world, desired)
}

fn next_steps(world: &World, desired: &Desired) -> Vec<Step> {
    let mut steps = plan(&world.observed, desired, world.now).steps;
    steps.retain(|step| !matches!(step, Step::LabelPod { .. }));
    steps
}

#[test]
fn a_follower_is_opened_once_it_copies_and_keeps_its_own_topics() {
    let (mut world, desired) = following("brokers: {groups: 2}");
    for (index, group) in &mut world.observed.groups {
        let Some(Answer::Known(broker)) = group.brokers.get_mut(&0) else {
            panic!("it runs");
        };
        broker.metadata = Some(BTreeMap::from([(7, Some(*index as u64))]));
        if *index == 1 {
            group.opened = false;
            (broker.config).insert(KEY_PERMISSION.to_owned(), PERMISSION_NEW.to_string());
        }
    }
    enter(&mut world, 1, MigrationPhase::Copying);
    assert_eq!(next_steps(&world, &desired), []);
    enter(&mut world, 1, MigrationPhase::Copying).copied_offset = 1;
    let (group, ordinal) = (1, 0);
    assert_eq!(
        next_steps(&world, &desired),
        [Step::OpenGroup { group, ordinal }]
    );
    // A group that does not migrate gets the topics of one that has cut over.
    world.observed.groups.get_mut(&1).unwrap().migration = None;
    assert_eq!(next_steps(&world, &desired), []);
    enter(&mut world, 0, MigrationPhase::Completed);
    assert_eq!(
        next_steps(&world, &desired),
        [Step::CopyMetadata { from: 0, to: 1 }]
    );
}

#[test]
fn a_following_master_restarts_in_place_and_nothing_restarts_during_a_cut_over() {
    let (mut world, desired) = following("brokers: {groups: 1, replicasPerGroup: 2}");
    world.now = world.now.plus_millis(3_600_000);
    let master = world.observed.groups[&0].master().unwrap();
    member(&mut world, master).revision = Some("earlier".to_owned());
    let steps = next_steps(&world, &desired);
    assert_eq!(restarts(&steps), [format!("a-broker-0-{master}")]);
    for phase in [MigrationPhase::Draining, MigrationPhase::Merging] {
        enter(&mut world, 0, phase);
        assert_eq!(next_steps(&world, &desired), [], "{phase:?}");
    }
    enter(&mut world, 0, MigrationPhase::Completed);
    assert!(matches!(
        next_steps(&world, &desired)[..],
        [Step::SwitchOver { .. }]
    ));
}
