//! Transactions that are forwarded to the master, and taken over by the next one.

use super::{
    super::{
        ok, refused,
        transaction::{COMMIT, Producer, ROLLBACK, begin},
    },
    rig::Group,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_master_checks_what_is_open_and_repeats_no_commit() {
    let mut group = Group::start(
        2,
        "allAckInSyncStateSet=true\nforwardToMaster=true\ntransactionTimeOut=0",
        &[],
    )
    .await;
    let master = group.in_sync(1).await;
    group.brokers[master].topic("T", 1).await;
    let replica = &group.brokers[1 - master];
    let committed = begin(replica, "committed", &[]).await;
    let dropped = begin(replica, "dropped", &[]).await;
    let open = begin(replica, "open", &[]).await;
    ok(replica.call(committed.end(COMMIT)).await);
    ok(replica.call(dropped.end(ROLLBACK)).await);

    group.brokers[master].kill();
    let next = &group.brokers[group.master().await];
    assert_eq!(Producer::join(next).await.asked().await, (open.clone(), 1));
    for ended in [committed, dropped] {
        refused(&next.call(ended.end(COMMIT)).await, 604, "already ended");
    }
    ok(next.call(open.end(COMMIT)).await);
    assert_eq!(group.read(1 - master, "T").await, ["committed", "open"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_master_knows_a_transaction_by_the_offset_id_that_its_predecessor_gave() {
    let mut group = Group::start(2, "allAckInSyncStateSet=true", &[]).await;
    let master = group.in_sync(1).await;
    group.brokers[master].topic("T", 1).await;
    let open = begin(&group.brokers[master], "open", &[]).await;
    let named = open.named_by_offset_id(group.brokers[master].address());
    group.brokers[master].kill();
    let next = &group.brokers[group.master().await];
    ok(next.call(named.end(COMMIT)).await);
    assert_eq!(group.read(1 - master, "T").await, ["open"]);
}
