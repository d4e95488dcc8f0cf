//! `minInSyncReplicas` changes while a group runs.

use rmq_protocol::remoting::request_code as code;
use rmq_testing::eventually;

use super::{
    super::{TestBroker, ok, refused},
    Group,
};

async fn until_refused(group: &Group, master: usize) {
    eventually("the master refuses sends", async || {
        let ready = group.brokers[master].shared().role.member()?.ready();
        ready.err().filter(|why| why.contains("not enough"))
    })
    .await;
    let sent = group.brokers[master].send_to(("T", 0), "x", &[]).await;
    refused(&sent, 1, "not enough");
}

async fn set(broker: &TestBroker, minimum: u8) {
    let line = format!("minInSyncReplicas={minimum}");
    ok(broker.ask_body(code::UPDATE_BROKER_CONFIG, line).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_without_replicas_takes_sends_after_its_minimum_is_lowered_and_until_it_is_raised()
{
    let lines = "inSyncReplicas=2\nminInSyncReplicas=2\n";
    let mut group = Group::start(3, lines, &[("replicationAck", "Quorum:2")]).await;
    let master = group.in_sync(2).await;
    group.send("T", "on two").await;
    for replica in (0..3).filter(|member| *member != master) {
        group.brokers[replica].kill();
    }
    until_refused(&group, master).await;
    let epoch = |group: &Group| {
        group.brokers[master]
            .shared()
            .role
            .member()
            .unwrap()
            .epoch()
    };
    let before = epoch(&group);
    set(&group.brokers[master], 1).await;
    group.send("T", "on one").await;
    assert_eq!(epoch(&group), before);
    set(&group.brokers[master], 2).await;
    until_refused(&group, master).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_leads_by_the_minimum_that_it_was_given_while_it_followed() {
    let mut group = Group::start(2, "minInSyncReplicas=2\n", &[]).await;
    let master = group.in_sync(1).await;
    set(&group.brokers[1 - master], 1).await;
    group.brokers[master].kill();
    assert_eq!(group.master().await, 1 - master);
}

#[tokio::test]
async fn a_broker_without_controllers_refuses_a_minimum_that_it_could_not_start_with() {
    let broker = TestBroker::start().await;
    let line = "minInSyncReplicas=2";
    let answer = broker.ask_body(code::UPDATE_BROKER_CONFIG, line).await;
    refused(&answer, 1, "enableControllerMode=true");
}
