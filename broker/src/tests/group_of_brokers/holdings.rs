//! The list of holdings and the starts of new queues through a failover.

use rmq_protocol::header::GET_HOLDINGS;

use super::Group;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn only_a_master_lists_its_holdings_and_its_heir_knows_where_readers_begin_new_queues() {
    let mut group = Group::start(2, "allAckInSyncStateSet=true\n", &[]).await;
    let master = group.in_sync(1).await;
    let replica = 1 - master;
    group.brokers[master].topic("T", 1).await;
    group.brokers[master].group("G").await;
    group.brokers[master].commit("G", ("T", 0), 0).await;
    group.brokers[master].topic("T", 2).await;
    group.send("T", "plain").await;
    assert_ne!(group.brokers[replica].ask(GET_HOLDINGS).await.code, 0);
    group.brokers[master].kill();
    assert_eq!(group.master().await, replica);
    group.send("T", "plain").await;
    let heir = &group.brokers[replica];
    assert_eq!(
        heir.shared().tables.offsets().committed("T", "G", 1),
        Some(0)
    );
    assert_eq!(heir.held(&[("topic", "T")]).await, ["2 Unread T@G"]);
}
