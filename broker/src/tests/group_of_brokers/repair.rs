//! Damaged records in a group: repaired from another member, waited for, or given up.

mod stuck;
pub(super) mod whole_log;

use rmq_protocol::{
    header::FETCH_LOG_RANGE,
    remoting::{request_code as code, response_code},
};
use rmq_testing::eventually;

use super::{
    super::{
        damage::{bodies, find, flip, metric, pull_all, verify},
        ok,
        pop_client::ASK,
        refused,
    },
    Group,
};

/// A master that restarts alone is not kept waiting for the replica that the test has stopped.
pub(super) const SHORT_WAIT: [(&str, &str); 1] = [("restartWaitMillis", "1000")];
const LINES: &str = "slaveReadEnable=true\n";

/// Broker 0 is master; both have five messages and know that they are confirmed.
async fn pair() -> Group {
    let mut group = Group::start(1, LINES, &SHORT_WAIT).await;
    group.in_sync(0).await;
    group.join(LINES).await;
    group.in_sync(1).await;
    assert_eq!(group.master().await, 0);
    group.brokers[0].group("G").await;
    for body in bodies(0..5) {
        group.send("T", &body).await;
    }
    until_it_serves(&group, 1, &bodies(0..5)).await;
    group
}

async fn until_it_serves(group: &Group, broker: usize, wanted: &[String]) {
    let serves = async || pull_all(&group.brokers[broker]).await.0 == wanted;
    eventually("all messages are served", serves).await;
}

/// Starts broker 0 again, and waits until it is master and has its lease.
pub(super) async fn return_alone(group: &mut Group) {
    group.brokers[0].start_again().await;
    let master = &group.brokers[0];
    let writable = async || master.runtime("replicationWritable").await == "true";
    eventually("the group is writable", writable).await;
}

/// Restarts the master alone with a damaged third message, which it has not noticed yet.
async fn damage_lone_master(group: &mut Group) {
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.brokers[0].stop().await;
    flip(group.brokers[0].folder(), "message-2");
    return_alone(group).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn verification_repairs_a_master_from_its_replica_and_a_replica_from_its_master() {
    let group = pair().await;
    for (broker, body) in [(0, "message-1"), (1, "message-3")] {
        let broker = &group.brokers[broker];
        flip(broker.folder(), body);
        let report = verify(broker, false).await;
        assert_eq!((report.repaired, report.damaged_ranges), (1, 0), "{body}");
        assert!(find(broker.folder(), body).is_some());
        assert_eq!(pull_all(broker).await.0, bodies(0..5));
        assert_eq!(metric(broker, "rocketmq_store_damage_repaired_total"), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn readers_wait_in_front_of_damage_until_the_member_with_the_good_copy_is_back() {
    let mut group = pair().await;
    damage_lone_master(&mut group).await;
    let master = &group.brokers[0];
    let unavailable = response_code::SERVICE_NOT_AVAILABLE;
    assert_eq!(pull_all(master).await, (bodies(0..2), unavailable));
    refused(
        &master.pull("G", ("T", 0), 2).await.answer,
        unavailable,
        "waiting for a repair",
    );
    assert_eq!(master.pop(&ASK).await.bodies(), ["message-0", "message-1"]);
    assert!(master.pop(&ASK).await.messages.is_empty());
    // Nothing is given up while a member may still have it.
    let report = verify(master, true).await;
    assert!(report.discarded == 0 && report.damaged[0].repairable);
    group.brokers[1].start_again().await;
    until_it_serves(&group, 0, &bodies(0..5)).await;
    let master = &group.brokers[0];
    assert_eq!(
        master.pop(&ASK).await.bodies(),
        ["message-2", "message-3", "message-4"]
    );
    assert_eq!(master.runtime("damagedRecordsSkipped").await, "0");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_administrator_can_let_readers_pass_damage_while_a_member_is_away() {
    let mut group = pair().await;
    damage_lone_master(&mut group).await;
    let master = &group.brokers[0];
    ok(master
        .ask_body(code::UPDATE_BROKER_CONFIG, "skipDamagedRecords=true")
        .await);
    assert_eq!(pull_all(master).await.0, bodies([0, 1, 3, 4]));
    assert_eq!(master.runtime("damagedRecordsSkipped").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_replica_gets_past_a_flipped_byte_on_the_master() {
    let mut group = pair().await;
    damage_lone_master(&mut group).await;
    group.brokers[1].start_again().await;
    group.in_sync(1).await;
    group.join(LINES).await;
    group.in_sync(2).await;
    until_it_serves(&group, 2, &bodies(0..5)).await;
    assert_eq!(group.brokers[0].runtime("damageRepaired").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn readers_move_on_when_no_member_has_a_good_copy_and_a_new_replica_once_it_is_discarded() {
    let mut group = pair().await;
    for broker in &group.brokers {
        flip(broker.folder(), "message-2");
    }
    let report = verify(&group.brokers[0], false).await;
    assert!(report.repaired == 0 && !report.damaged[0].repairable);
    let good = bodies([0, 1, 3, 4]);
    assert_eq!(pull_all(&group.brokers[0]).await.0, good);
    assert_eq!(group.brokers[0].runtime("damagedRecordsSkipped").await, "1");
    group.join(LINES).await;
    for broker in 0..2 {
        let clean = async || verify(&group.brokers[broker], true).await.damaged_ranges == 0;
        eventually("the damage is repaired", clean).await;
    }
    group.in_sync(2).await;
    until_it_serves(&group, 2, &good).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn damage_is_not_given_up_while_an_expected_member_is_not_registered() {
    let group = Group::start(1, "", &SHORT_WAIT).await;
    for body in bodies(0..3) {
        group.send("T", &body).await;
    }
    let master = &group.brokers[0];
    ok(master
        .ask_body(code::UPDATE_BROKER_CONFIG, "expectedMembers=2")
        .await);
    flip(master.folder(), "message-1");
    assert!(verify(master, false).await.damaged[0].repairable);
    assert_eq!(pull_all(master).await.0, bodies([0]));
    ok(master
        .ask_body(code::UPDATE_BROKER_CONFIG, "expectedMembers=1")
        .await);
    until_it_serves(&group, 0, &bodies([0, 2])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_member_supplies_a_range_only_to_one_that_has_it_in_the_same_epoch_and_history() {
    let group = pair().await;
    let master = &group.brokers[0];
    let offsets = master.pull("G", ("T", 0), 0).await.offsets;
    let (start, end) = (offsets[0].to_string(), offsets[1].to_string());
    let epoch: i32 = master.runtime("masterEpoch").await.parse().unwrap();
    let fetch = async |epoch: i32, history: Option<&str>| {
        let epoch = epoch.to_string();
        let mut fields = vec![
            ("clusterName", "c"),
            ("brokerName", "b"),
            ("epoch", &epoch),
            ("start", &start),
            ("end", &end),
        ];
        fields.extend(history.map(|history| ("rmqOwnHistory", history)));
        master.ask_with(FETCH_LOG_RANGE, &fields).await
    };
    assert_eq!(
        ok(fetch(epoch, None).await).body.len() as i64,
        offsets[1] - offsets[0]
    );
    refused(
        &fetch(epoch + 1, None).await,
        response_code::QUERY_NOT_FOUND,
        "different epoch",
    );
    refused(
        &fetch(epoch, Some("1")).await,
        response_code::QUERY_NOT_FOUND,
        "different history",
    );
}
