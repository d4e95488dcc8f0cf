//! A group with replicas that returns after a deletion.

use super::{
    super::deletions::{Cluster, has},
    Group,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn no_member_serves_a_topic_that_was_deleted_meanwhile_and_a_successor_keeps_the_new_one() {
    let cluster = Cluster::start().await;
    let lines = format!("allAckInSyncStateSet=true\n{}", cluster.lines);
    let mut group = Group::start(2, &lines, &[]).await;
    let first = group.in_sync(1).await;
    group.brokers[first].ready().await;
    group.brokers[first].topic("T", 1).await;
    group.send("T", "deleted").await;
    for member in [1 - first, first] {
        group.brokers[member].stop().await;
    }
    cluster.delete("T").await;
    for member in [first, 1 - first] {
        group.brokers[member].start_again().await;
        assert!(group.brokers[member].shared().tables.topic("T").is_err());
    }

    let master = group.in_sync(1).await;
    group.brokers[master].ready().await;
    assert!(!has(&group.brokers[master], "T"));
    group.brokers[master].topic("T", 1).await;
    group.brokers[master].stop().await;
    group.send("T", "new").await;
    assert_eq!(group.read(1 - master, "T").await, ["new"]);
}
