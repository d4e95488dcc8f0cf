//! Groups that get their data from an archive.

use super::*;
use crate::build::config::PERMISSION_NEW;
use crate::model::Answer;
use crate::model::observed::KEY_PERMISSION;
use rmq_operator_api::{ClusterRestoreStatus, GroupRestoreStatus, Promotion};
use std::collections::BTreeMap;

/// A cluster whose brokers have started and only restore.
pub(crate) fn restoring(spec: &str, standby: bool) -> (World, Desired) {
    let (mut world, mut desired) = running(spec);
    let mut record = ClusterRestoreStatus {
        standby,
        ..ClusterRestoreStatus::default()
    };
    for group in world.observed.groups.values_mut() {
        (group.opened, group.sync) = (false, None);
        for pod in &mut group.pods {
            pod.ready = false;
            let silence = Answer::Unknown("it does not listen".to_owned());
            group.brokers.insert(pod.ordinal, silence);
        }
        record.groups.push(GroupRestoreStatus {
            name: group.broker_name.clone(),
            ..GroupRestoreStatus::default()
        });
    }
    desired.restore = Some(Box::new(record));
    (world, desired)
}

#[test]
fn a_standby_is_at_rest_and_a_restore_is_waited_for() {
    let (world, mut desired) = restoring("brokers: {replicasPerGroup: 2}", true);
    assert_eq!(plan(&world.observed, &desired, world.now), Plan::default());
    desired.restore.as_mut().unwrap().promotion = Some(Promotion::Planned);
    let next = plan(&world.observed, &desired, world.now);
    let kinds: Vec<_> = next.waits.iter().map(|wait| wait.kind).collect();
    assert_eq!((next.steps, kinds), (vec![], vec![WaitKind::Restore; 2]));
}

#[test]
fn a_new_template_reaches_every_restoring_group_at_once_under_any_strategy() {
    for strategy in ["RoleAware", "Supervised", "OnDelete"] {
        let spec =
            format!("brokers: {{replicasPerGroup: 2}}, updateStrategy: {{type: {strategy}}}");
        let (mut world, mut desired) = restoring(&spec, false);
        for group in world.observed.groups.values_mut() {
            group.set.as_mut().unwrap().update_revision = Some("t2".to_owned());
        }
        let steps = plan(&world.observed, &desired, world.now).steps;
        assert_eq!(restarts(&steps), ["a-broker-0-0", "a-broker-1-0"]);
        desired.restore = None;
        assert!(guard::check(&world.observed, &desired, &steps[0], &[]).is_err());
    }
}

#[test]
fn a_restored_group_opens_only_once_that_is_recorded_and_keeps_its_own_topics() {
    let (mut world, _) = running("brokers: {groups: 2}");
    let (_, mut desired) = restoring("brokers: {groups: 2}", false);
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
    let open = Step::OpenGroup {
        group: 1,
        ordinal: 0,
    };
    let steps = |desired: &Desired| plan(&world.observed, desired, world.now).steps;
    assert_eq!(steps(&desired), []);
    assert!(guard::check(&world.observed, &desired, &open, &[]).is_err());
    for group in &mut desired.restore.as_mut().unwrap().groups {
        group.completed_at = Some(crate::model::units::time(world.now));
    }
    assert_eq!(steps(&desired), [open]);
    // A group that was added later gets the topics of the others.
    desired.restore.as_mut().unwrap().groups.pop();
    assert_eq!(steps(&desired), [Step::CopyMetadata { from: 0, to: 1 }]);
}
