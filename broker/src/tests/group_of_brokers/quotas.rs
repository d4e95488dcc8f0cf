//! Quotas hold for a whole group, whichever member is asked and whichever is master.

use rmq_protocol::body::{
    QuotaKind::{ConsumerGroup, Topic},
    QuotaLimit::{ReadBytesPerSecond, SendMessagesPerSecond},
};
use rmq_testing::eventually;

use super::{
    super::{
        ok,
        quota::{HOLDS_LONG, LONG_DEBT, batch_of, send, start},
        refused,
    },
    Group,
    pop_handover::switch_over,
};

/// A group with the topic `T` and the consumer groups `G` and `H`, and the index of its master.
async fn running(members: usize, lines: &str) -> (Group, usize) {
    let lines = format!(
        "allAckInSyncStateSet=true\nforwardToMaster=true\nforwardHoldMillis=60000\n{lines}"
    );
    let group = Group::start(members, &lines, &[]).await;
    let master = group.in_sync(members as i32 - 1).await;
    let broker = &group.brokers[master];
    broker.ready().await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    broker.group("H").await;
    (group, master)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_quota_counts_forwarded_sends_and_holds_after_a_failover() {
    let (mut group, first) = running(2, "").await;
    let (master, replica) = (&group.brokers[first], &group.brokers[1 - first]);
    master
        .quota(Topic, "T", &[(SendMessagesPerSecond, 1)])
        .await;
    ok(replica.call(batch_of("T", 1000)).await);
    for broker in [master, replica] {
        refused(&broker.call(send("T", "x")).await, 215, "the topic T");
    }
    group.brokers[first].kill();
    assert_eq!(group.master().await, 1 - first);
    let master = &group.brokers[1 - first];
    ok(master.call(batch_of("T", 1000)).await);
    refused(&master.call(send("T", "x")).await, 215, "the topic T");

    master.quota(Topic, "T", &[]).await;
    master
        .quota(Topic, "U", &[(SendMessagesPerSecond, 2)])
        .await;
    let quotas = master.quotas().await;
    group.brokers[first].start_again().await;
    let returned = &group.brokers[first];
    returned.ready().await;
    eventually("the quotas are copied", async || {
        returned.quotas().await == quotas
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn sends_that_are_held_at_a_switchover_reach_the_new_master_in_order() {
    let (group, first) = running(2, HOLDS_LONG).await;
    let old = &group.brokers[first];
    old.quota(Topic, "T", &[(SendMessagesPerSecond, 1)]).await;
    ok(old.call(batch_of("T", LONG_DEBT)).await);
    let conn = old.connection().await;
    let mut calls = vec![start(&conn, send("T", "1")), start(&conn, send("T", "2"))];
    old.holds().await;
    let new = switch_over(&group, first).await;
    calls.push(start(&conn, send("T", "3")));
    for call in calls {
        ok(call.await);
    }
    let stored = group.brokers[new].bodies_from(LONG_DEBT).await;
    assert_eq!(stored, ["1", "2", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn reads_from_one_replica_use_up_the_quota_on_every_member() {
    let (mut group, first) = running(3, "slaveReadEnable=true\nquotaHoldMillis=10").await;
    let [master, reader, other] = [0, 1, 2].map(|step| &group.brokers[(first + step) % 3]);
    master.send("T", &"x".repeat(100_000)).await;
    // Reads of `H` cost nothing, and show when the master has begun to hear from this replica.
    master
        .quota(ConsumerGroup, "H", &[(ReadBytesPerSecond, 1 << 39)])
        .await;
    master
        .quota(ConsumerGroup, "G", &[(ReadBytesPerSecond, 1)])
        .await;
    for replica in [reader, other] {
        eventually("the quotas are copied", async || {
            replica.quotas().await.len() == 2
        })
        .await;
        let is_current = async || replica.shared().role.member().unwrap().has_caught_up();
        eventually("the quotas are copied", is_current).await;
    }
    let is_used = async |broker: &super::super::TestBroker, name| {
        let usage = broker.usage_of(name, ReadBytesPerSecond).await;
        (usage.used > 0.0).then_some(())
    };
    eventually("the usage is shared", async || {
        reader.pull("H", ("T", 0), 0).await;
        is_used(other, "H").await
    })
    .await;
    assert_eq!(reader.pull("G", ("T", 0), 0).await.bodies.len(), 1);
    for broker in [master, other, reader] {
        eventually("the usage is shared", async || is_used(broker, "G").await).await;
        let pulled = broker.pull("G", ("T", 0), 0).await;
        refused(&pulled.answer, 215, "the consumer group G");
    }
    let refusals = async || master.usage_of("G", ReadBytesPerSecond).await.refused;
    eventually("three refusals are counted", async || refusals().await == 3).await;

    let gone = other.address().to_owned();
    group.brokers[(first + 2) % 3].kill();
    let unreached = async || group.brokers[first].usage().await.unreached;
    eventually("the lost member is named", async || {
        unreached().await.contains(&gone)
    })
    .await;
}
