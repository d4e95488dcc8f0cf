//! The retention of topics while the master changes.

use std::time::Duration;

use rmq_protocol::header::GET_ARCHIVE_STATUS;

use super::{Group, durability::PAIR, repair::SHORT_WAIT};
use crate::tests::{
    archive::rig::{TestArchive, fill, flush},
    ok,
    retention::compaction::compacted,
};
use crate::{replication::FOR_REPLICA_FIELD, shared::ReplicatedTable as _};
use rmq_testing::eventually;

/// Broker 0 is master, and broker 1 is in sync.
pub(super) async fn pair(lines: &str) -> Group {
    let first = format!("syncBrokerMetadataPeriod=200\nslaveReadEnable=true\n{lines}");
    let mut group = Group::start(1, &first, &SHORT_WAIT).await;
    group.in_sync(0).await;
    group.join(&format!("{PAIR}{first}")).await;
    assert_eq!(group.in_sync(1).await, 0);
    group.send("T", "old").await;
    group
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_hides_what_its_master_hides_and_still_does_as_master() {
    let mut group = pair("").await;
    for broker in &group.brokers {
        broker.let_pass(Duration::from_hours(2));
    }
    group.send("T", "new").await;
    ok(group.brokers[0].retain("T", "+retention=1h").await);
    let hides = async || {
        group.brokers[1]
            .shared()
            .reads
            .starts
            .retained_start("T", 0)
            == 1
    };
    eventually("the expired message is hidden", hides).await;
    assert!(
        group.brokers[1]
            .pull("G", ("T", 0), 0)
            .await
            .bodies
            .is_empty()
    );

    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    assert_eq!(group.brokers[1].retained("T").await, ["new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_successor_continues_the_compaction_and_loses_no_retained_message() {
    let archive = TestArchive::new();
    let mut group = pair(&archive.lines()).await;
    let master = &group.brokers[0];
    ok(master.retain("Audit", "+retention=30d").await);
    master.send_audit(0..20).await;
    fill(master, 1).await;
    flush(master).await;
    master.empty_volume().await;
    let before = compacted(master, &archive).await.compacted_bytes;
    master.send_audit(20..40).await;
    fill(master, 1).await;
    flush(master).await;
    master.empty_volume().await;

    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    let successor = &group.brokers[1];
    successor.send_audit(40..60).await;
    fill(successor, 1).await;
    flush(successor).await;
    successor.empty_volume().await;
    let status = compacted(successor, &archive).await;
    assert!(status.compacted_bytes > before && status.gaps.is_empty());
    successor.serves_audit(0..60).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn compaction_begins_while_a_member_is_absent() {
    let archive = TestArchive::new();
    let mut group = pair(&archive.lines()).await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    ok(group.brokers[0].retain("Audit", "+retention=30d").await);
    fill(&group.brokers[0], 1).await;
    flush(&group.brokers[0]).await;
    let has_changed = async || archive.head().await.version() == 2;
    eventually("the head has version 2", has_changed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_successor_knows_a_retention_that_was_set_and_shortened_in_an_outage() {
    let archive = TestArchive::new();
    let mut group = pair(&archive.lines()).await;
    let master = &group.brokers[0];
    master.begin_outage(&archive).await;
    ok(master.retain("Audit", "+retention=30d").await);
    ok(master.retain("Audit", "+retention=1h").await);
    group.send("T", "after the changes").await;

    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    group.brokers[1].assert_shortening_is_undone(&archive).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_whole_table_carries_a_shortened_retention_to_a_member_that_missed_its_record() {
    let archive = TestArchive::new();
    let mut group = Group::start(1, &archive.lines(), &[]).await;
    let master = &group.brokers[group.master().await];
    ok(master.retain("Audit", "+retention=30d").await);
    ok(master.retain("Audit", "+retention=1h").await);
    let for_replica = [(FOR_REPLICA_FIELD, "true")];
    let whole = ok(master.ask_with(GET_ARCHIVE_STATUS, &for_replica).await);

    // Without a controller it gets nothing of the log.
    group.stop_controller().await;
    group.join(&archive.lines()).await;
    let member = &mut group.brokers[1];
    member.features().archive.restore(&whole.body).unwrap();
    member.stop().await;
    let saved = std::fs::read_to_string(member.folder().join("config/archive.json")).unwrap();
    assert!(saved.contains(r#""Audit":[[2592000000,"#), "{saved}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_shortened_retention_is_logged_without_the_earlier_ones() {
    let archive = TestArchive::new();
    let lines = archive.lines() + "\nmappedFileSizeCommitLog=4194304";
    let group = Group::start(1, &lines, &[]).await;
    let master = &group.brokers[group.master().await];
    let store = &master.shared().store;
    let mut logged_bytes = Vec::new();
    for number in 0..30 {
        let topic = format!("{number:0>100}");
        ok(master.retain(&topic, "+retention=30d").await);
        let before = store.max_offset().get();
        ok(master.retain(&topic, "+retention=1h").await);
        logged_bytes.push(store.max_offset().get() - before);
    }
    // The least of ten, because the master may log something else meanwhile.
    let early = logged_bytes[..10].iter().min().unwrap();
    let late = logged_bytes[20..].iter().min().unwrap();
    assert!(*late < early + 100, "{logged_bytes:?}");
}
