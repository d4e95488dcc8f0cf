//! The groups that a NameServer expects after they have left its routes.

use rmq_protocol::{
    body::Roster,
    header::{GET_ROSTER, ROSTER_NAMESPACE},
    remoting::{Command, request_code as code},
};

use crate::rig::{Rig, broker, registration, registration_of};

async fn roster(rig: &Rig, topic: &str) -> Roster {
    let request = Command::request(GET_ROSTER).with_ext("topic", topic);
    Roster::from_json(&rig.done(request).await.body).unwrap()
}

fn forget(group: &str) -> Command {
    Command::request(code::DELETE_KV_CONFIG)
        .with_ext("namespace", ROSTER_NAMESPACE)
        .with_ext("key", group)
}

#[tokio::test]
async fn a_group_that_left_stays_expected_through_a_restart_until_it_is_forgotten() {
    let rig = Rig::start();
    rig.done(registration("a", 0)).await;
    rig.done(broker(code::UNREGISTER_BROKER, "a", 0)).await;
    assert!(rig.clusters().await.broker_addr_table.is_empty());
    let group = &roster(&rig, "T").await.groups["a"];
    assert_eq!((group.registered, group.has_topic), (false, Some(true)));
    assert_eq!(roster(&rig, "V").await.groups["a"].has_topic, Some(false));

    let rig = rig.restart().await;
    let group = &roster(&rig, "T").await.groups["a"];
    assert_eq!((group.registered, group.has_topic), (false, None));
    assert_eq!(group.entry.cluster, "c");
    assert_eq!(group.entry.members[&0], "a-0:10911");

    rig.done(forget("a")).await;
    assert!(roster(&rig, "T").await.groups.is_empty());
    assert!(roster(&rig.restart().await, "T").await.groups.is_empty());
}

#[tokio::test]
async fn forgetting_a_running_group_drops_only_the_members_that_left() {
    let rig = Rig::start();
    rig.done(registration("a", 0)).await;
    rig.done(registration("a", 1)).await;
    rig.done(broker(code::UNREGISTER_BROKER, "a", 1)).await;
    // The housekeeper takes its jobs in order, so this one waits for the stores before it.
    rig.done(forget("other")).await;
    assert_eq!(roster(&rig, "T").await.groups["a"].entry.members.len(), 2);
    rig.done(forget("a")).await;
    assert_eq!(roster(&rig, "T").await.groups["a"].entry.members.len(), 1);
}

#[tokio::test]
async fn the_topics_of_a_group_are_unknown_while_only_a_replica_has_registered() {
    let rig = Rig::start();
    rig.done(registration("a", 1)).await;
    assert_eq!(roster(&rig, "T").await.groups["a"].has_topic, None);
    rig.done(registration_of("a", 0, 1, &["U", "V"])).await;
    assert_eq!(roster(&rig, "T").await.groups["a"].has_topic, Some(false));
}
