//! A group that forms from a restore.

use rmq_protocol::body::RestorePhase;
use rmq_testing::eventually;

use super::{
    super::{
        TestBroker,
        restore::rig::{FILE_BYTES, Origin, Volume, log_of},
    },
    Group,
    failover::placed,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_member_that_restores_is_the_first_master_and_the_others_copy_its_whole_log() {
    let mut origin = Origin::start(0).await;
    origin.broker.topic("Old", 1).await;
    origin.send("Old", 0..5).await;
    origin.send("T", 0..50).await;
    origin.log_start = FILE_BYTES;
    origin.upload().await;

    let mut group = Group::start(0, "", &[]).await;
    let keys = |mode: &str| {
        origin.keys(&format!(
            "enableControllerMode=true\ncontrollerAddr={}\nexpectedMembers=3\nforwardToMaster=false\n\
             slaveTimeout=20000\nslaveReadEnable=true\nrestoreMode={mode}",
            group.controller_address
        ))
    };
    let (restore, wait) = (keys("Restore"), keys("Wait"));
    let volume = Volume::empty();
    let early = volume.begin(&wait);
    early.until(|it| it.phase == RestorePhase::Waiting).await;
    early.kill().await;
    let start = |lines| Box::pin(TestBroker::start_with(lines));
    let (second, third, first) = tokio::join!(start(&wait), start(&wait), start(&restore));
    group.brokers = vec![first, second, third];
    assert_eq!(group.in_sync(2).await, 0);
    assert_eq!(placed(&group, 0, "T").await, 50);
    for broker in &group.brokers {
        assert_eq!(log_of(broker.folder()).0, FILE_BYTES);
    }

    // A member with the keys of a restore and a new volume copies, and does not go back in time.
    group.brokers[0].stop().await;
    let master = group.master().await;
    group.brokers[0] = TestBroker::start_with(&restore).await;
    group.in_sync(2).await;
    let marker = std::fs::read_to_string(group.brokers[0].folder().join("restore.json"));
    assert!(marker.unwrap().contains("restoreUrl was ignored"));
    assert_eq!(placed(&group, master, "Old").await, 5);
    group.send("Old", "6").await;
    let has_new = async || {
        let bodies = group.brokers[0].pull("G", ("Old", 0), 6).await.bodies;
        bodies == ["6"]
    };
    eventually("the message arrives", has_new).await;
    let restored = group.brokers[master].pull("G", ("T", 0), 49).await;
    assert_eq!(restored.bodies[0].trim(), "49");
    group.stop().await;
}
