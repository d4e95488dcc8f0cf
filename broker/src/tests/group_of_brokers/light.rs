//! Light queues in a group.

use super::{
    super::light::{A, DEVICE, QUEUE},
    Group,
};
use rmq_testing::eventually;

/// Waits until a member's own table has this offset.
async fn has_offset(group: &Group, member: usize, (reader, queue): (&str, &str), offset: i64) {
    let offsets = group.brokers[member].shared().tables.offsets();
    let has_it = async || offsets.committed(queue, reader, 0) == Some(offset);
    eventually("the replica has the offset", has_it).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_forwards_sends_and_commits_and_takes_over_with_queues_and_offsets() {
    let lines = "forwardToMaster=true\nforwardHoldMillis=20000\nallAckInSyncStateSet=true\n";
    let mut group = Group::start(2, lines, &[]).await;
    let master = group.in_sync(1).await;
    let replica = 1 - master;
    group.brokers[master].add_parent().await;
    group.send("T", "plain").await;
    let both = format!("{A},{QUEUE}");
    group.brokers[replica].dispatch(&both, &["1", "2"]).await;
    group.brokers[replica].commit("G", (A, 0), 1).await;
    group.brokers[master].commit(DEVICE, (QUEUE, 0), 2).await;
    has_offset(&group, replica, ("G", A), 1).await;
    has_offset(&group, replica, (DEVICE, QUEUE), 2).await;

    group.brokers[master].kill();
    assert_eq!(group.master().await, replica);
    group.send("T", "plain").await;
    let heir = &group.brokers[replica];
    heir.dispatch(A, &["3"]).await;
    assert_eq!(heir.light_offset("G", A).await, Some(1));
    assert_eq!(heir.light_offset(DEVICE, QUEUE).await, Some(2));
    assert_eq!(heir.light_bodies(A).await, ["1", "2", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_whose_log_begins_late_gets_every_offset_and_the_ends_of_older_queues() {
    let lines = "syncFromLastFile=true\n";
    let mut group = Group::start(1, lines, &[]).await;
    assert_eq!(group.master().await, 0);
    group.brokers[0].add_parent().await;
    group.brokers[0].dispatch(QUEUE, &["1", "2"]).await;
    // More than a page of offsets, and more than a file of the log.
    let offsets = group.brokers[0].shared().tables.offsets();
    for device in 0..5000 {
        offsets.commit(QUEUE, &format!("%LMQ%{device}"), 0, 2);
    }
    crate::tests::rebuild::moment_of(&group.brokers[0]);
    for _ in 0..5 {
        group.send("Other", &"x".repeat(1 << 20)).await;
    }
    group.join(lines).await;
    group.in_sync(1).await;
    has_offset(&group, 1, ("%LMQ%7", QUEUE), 2).await;

    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    group.send("T", "plain").await;
    let heir = &group.brokers[1];
    assert_eq!(heir.shared().tables.offsets().light().len(), 5000);
    heir.dispatch(QUEUE, &["3"]).await;
    assert_eq!(heir.pull("%LMQ%7", (QUEUE, 0), 2).await.bodies, ["3"]);
}
