//! Controllers and a group of fakes: who leads is found, and a master moves or stays.

use std::collections::BTreeSet;

use crate::common::group::{GROUP, group, rig};
use rmq_admin::{ControllerError, Elect, switchover::Outcome};

#[tokio::test]
async fn the_leader_is_found_among_dead_and_following_controllers() {
    let rig = rig();
    let groups = rig.controllers.groups(&[group()]).await.unwrap();
    assert_eq!(groups[GROUP].master_epoch, 3);
    let leaders = rig.controllers.look().await;
    let leads = leaders
        .iter()
        .map(|sight| sight.belief.as_ref().ok().map(|belief| belief.leads));
    assert_eq!(leads.collect::<Vec<_>>(), [None, Some(false), Some(true)]);
    let nobody = crate::common::client_within(&[], std::time::Duration::from_millis(100));
    let alone = nobody.controllers_at(&rig.controllers.addresses()[..2]);
    let refused = alone.config().await.unwrap_err();
    assert!(
        matches!(refused, ControllerError::NoLeader { .. }),
        "{refused}"
    );
}

#[tokio::test]
async fn a_switchover_moves_the_master_once_and_tells_the_pause() {
    let rig = rig();
    let report = rig
        .admin
        .switch_over(&rig.controllers, &group(), None)
        .await;
    assert_eq!(report.outcome, Outcome::Completed, "{report:?}");
    assert_eq!((report.epoch, report.fenced_offset), (4, Some(100)));
    assert!(report.pause_millis.is_some());
    let world = rig.world.lock().unwrap();
    assert_eq!((world.master, world.elections), (2, 1));
}

#[tokio::test]
async fn a_java_master_gives_way_with_a_message_in_its_epoch() {
    for (before, after) in [(0, 1), (7, 7)] {
        let rig = rig();
        {
            let mut world = rig.world.lock().unwrap();
            (world.java, world.written) = (Some(1), before);
        }
        let report = rig
            .admin
            .switch_over(&rig.controllers, &group(), None)
            .await;
        assert_eq!(report.outcome, Outcome::Completed, "{report:?}");
        assert_eq!(report.fenced_offset, Some(100 + after));
    }
}

/// Whether a switchover from broker 1 to broker 2 waits until the latter has copied this change of the topics.
async fn waits_for_change(
    java: Option<i64>,
    before: &'static [&'static str],
    after: &'static [&'static str],
) -> bool {
    let rig = rig();
    {
        let mut world = rig.world.lock().unwrap();
        world.java = java;
        world.earlier_topics = before;
        world.topics = after;
        world.topic_lag = 3;
    }
    let report = rig
        .admin
        .switch_over(&rig.controllers, &group(), None)
        .await;
    assert_eq!(report.outcome, Outcome::Completed, "{report:?}");
    rig.world.lock().unwrap().topic_lag == 0
}

#[tokio::test]
async fn a_switchover_from_or_to_a_java_broker_waits_for_the_last_change_of_the_topics() {
    for java in [Some(1), Some(2)] {
        for created in [&["young"], &["%DLQ%billing"], &["%RETRY%billing"]] {
            assert!(
                waits_for_change(java, &[], created).await,
                "{java:?}: {created:?}"
            );
        }
        assert!(waits_for_change(java, &["deleted"], &[]).await, "{java:?}");
    }
}

#[tokio::test]
async fn a_switchover_between_brokers_that_log_their_tables_does_not_compare_them() {
    assert!(!waits_for_change(None, &[], &["young"]).await);
}

#[tokio::test]
async fn a_refused_election_gives_the_old_master_its_writes_back() {
    let rig = rig();
    rig.world.lock().unwrap().stubborn = true;
    let report = rig
        .admin
        .switch_over(&rig.controllers, &group(), Some(2))
        .await;
    let Outcome::RolledBack { step, why } = report.outcome else {
        panic!("{report:?}");
    };
    assert_eq!(step, "electing");
    assert!(why.contains("nobody fits"), "{why}");
    let world = rig.world.lock().unwrap();
    assert_eq!((world.master, world.fenced), (1, false));
}

#[tokio::test]
async fn an_election_names_the_wanted_broker_and_its_conditions() {
    let rig = rig();
    let wanted = Elect {
        id: Some(2),
        expected_epoch: Some(3),
        acknowledge_data_loss: false,
    };
    let elected = rig.controllers.elect(&group(), &wanted).await.unwrap();
    assert_eq!((elected.id, elected.epoch), (2, 4));
    let known: BTreeSet<String> = rig.world.lock().unwrap().brokers.iter().cloned().collect();
    assert!(known.contains(&elected.addr));
}

#[tokio::test]
async fn a_hung_master_is_replaced_without_its_help_and_without_consent_to_a_loss() {
    for is_known in [true, false] {
        let rig = rig();
        rig.world.lock().unwrap().hung = Some(1);
        rig.world.lock().unwrap().is_hang_known = is_known;
        let report = rig
            .admin
            .switch_over(&rig.controllers, &group(), None)
            .await;
        assert_eq!(
            (report.outcome, report.fenced_offset),
            (Outcome::Completed, None)
        );
        let world = rig.world.lock().unwrap();
        assert_eq!((world.master, world.elections), (2, 1));
        assert_eq!(world.consent, "false");
    }
}

#[tokio::test]
async fn a_switchover_that_a_failover_overtakes_reports_the_new_master() {
    let rig = rig();
    rig.world.lock().unwrap().hung = Some(1);
    rig.world.lock().unwrap().fails_over = true;
    let report = rig
        .admin
        .switch_over(&rig.controllers, &group(), None)
        .await;
    assert_eq!(report.outcome, Outcome::AlreadyMaster);
    assert_eq!((report.to.unwrap().id, report.epoch), (2, 4));
}
