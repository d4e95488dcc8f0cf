//! Offsets in light queues through deletions, crashes, restores and Java's files.

use std::fs;

use rmq_protocol::{body::ConsumerOffsets, remoting::request_code as code};
use rmq_testing::eventually;
use tempfile::TempDir;

use super::{A, DEVICE, QUEUE, with_parent};
use crate::tests::{
    ok,
    rebuild::{archive_in, base_of, delete_topic, moment_of, rebuilt},
};

const SMALL_FILES: &str = "mappedFileSizeCommitLog=65536\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_go_with_their_queue_their_parent_and_their_lite_group() {
    let broker = with_parent("").await;
    let group = r#"{"groupName":"L","attributes":{"+lite.bind.topic":"T"}}"#;
    ok(broker
        .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, group)
        .await);
    broker.dispatch(&format!("{A},{QUEUE}"), &["1"]).await;
    for (group, queue) in [("L", A), ("G", A), (DEVICE, QUEUE)] {
        broker.commit(group, (queue, 0), 1).await;
    }
    let (store, offsets) = (&broker.shared().store, broker.shared().tables.offsets());
    let counts = || (store.light_queue_count(), offsets.light().len());
    ok(broker
        .ask_with(code::DELETE_SUBSCRIPTIONGROUP, &[("groupName", "L")])
        .await);
    assert_eq!(counts(), (2, 2));
    delete_topic(&broker, "T").await;
    assert_eq!(counts(), (1, 1));
    delete_topic(&broker, QUEUE).await;
    assert_eq!(counts(), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_that_a_kill_brings_back_skips_nothing_of_a_queue_that_was_created_again() {
    let mut broker = with_parent("flushConsumerOffsetInterval=86400000\n").await;
    broker
        .dispatch(&format!("{A},{QUEUE}"), &["old", "old"])
        .await;
    broker.commit("G", (A, 0), 2).await;
    broker.commit("G", (QUEUE, 0), 2).await;
    broker.features().checkpoint();
    broker
        .shared()
        .store
        .delete_light_queues(&[(A, 2)], |_| {})
        .unwrap();
    broker.dispatch(A, &["1", "2", "3"]).await;
    broker.kill();
    broker.start_again().await;
    assert_eq!(broker.light_offset("G", A).await, Some(0));
    assert_eq!(broker.light_offset("G", QUEUE).await, Some(2));
    assert_eq!(broker.light_bodies(A).await, ["1", "2", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_skips_nothing_after_the_log_has_lost_its_messages() {
    let mut broker = with_parent("").await;
    broker.dispatch(A, &["lost", "lost"]).await;
    broker.commit("G", (A, 0), 2).await;
    broker.stop().await;
    broker.lose_log();
    broker.start_again().await;
    broker.dispatch(A, &["1", "2", "3"]).await;
    assert_eq!(broker.light_offset("G", A).await, Some(0));
    assert_eq!(broker.light_bodies(A).await, ["1", "2", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_has_the_messages_offsets_deletions_and_ends_of_light_queues() {
    let archive = TempDir::new().unwrap();
    let source = with_parent(&(archive_in(&archive) + SMALL_FILES)).await;
    source.dispatch(QUEUE, &["expired", "expired"]).await;
    source.commit(DEVICE, (QUEUE, 0), 2).await;
    let stored_at = source
        .shared()
        .store
        .light_queue(QUEUE)
        .unwrap()
        .last_stored_at;
    for _ in 0..5 {
        source.send("T", &"x".repeat(30_000)).await;
    }
    source.let_pass(std::time::Duration::from_hours(100));
    eventually("one log file is left", async || {
        source.clean().await;
        source.shared().store.state().log_files <= 1
    })
    .await;
    source
        .dispatch(&format!("{A},%LMQ%gone"), &["1", "2"])
        .await;
    let base = base_of(&source);
    source.commit("G", (A, 0), 1).await;
    delete_topic(&source, "%LMQ%gone").await;
    let moment = moment_of(&source);
    source.commit("G", (A, 0), 2).await;

    let (mut broker, _) = rebuilt(&source, (&base, moment), SMALL_FILES).await;
    broker.start_again().await;
    assert_eq!(broker.light_bodies(A).await, ["1", "2"]);
    assert_eq!(broker.light_offset("G", A).await, Some(1));
    assert_eq!(broker.light_end("%LMQ%gone").await, 0);
    // The expiry of a lite topic counts from this time.
    assert_eq!(
        broker
            .shared()
            .store
            .light_queue(QUEUE)
            .unwrap()
            .last_stored_at,
        stored_at
    );
    broker.dispatch(QUEUE, &["3"]).await;
    assert_eq!(broker.light_offset(DEVICE, QUEUE).await, Some(2));
    assert_eq!(broker.pull(DEVICE, (QUEUE, 0), 2).await.bodies, ["3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offsets_come_from_javas_file_once_and_are_written_back_at_a_stop() {
    let mut broker = with_parent("").await;
    broker
        .dispatch(&format!("{A},{QUEUE}"), &["1", "2", "3"])
        .await;
    broker.commit("G", ("T", 0), 1).await;
    broker.stop().await;
    let path = broker.folder().join("config/lmqConsumerOffset.json");
    let javas = format!(
        r#"{{"dataVersion":{{"counter":1,"stateVersion":0,"timestamp":{}}},
        "lmqOffsetTable":{{"{QUEUE}@{DEVICE}":2}},"offsetTable":{{"T@G":{{0:3}},"{A}@G":{{0:1}}}}}}"#,
        broker.now() + 1000
    );
    fs::write(&path, javas).unwrap();
    broker.start_again().await;
    broker.commit("G", (A, 0), 2).await;
    broker.features().checkpoint();
    broker.kill();
    broker.start_again().await;
    for (group, topic, offset) in [("G", "T", 3), ("G", A, 2), (DEVICE, QUEUE, 2)] {
        assert_eq!(
            broker.light_offset(group, topic).await,
            Some(offset),
            "{topic}"
        );
    }
    broker.stop().await;
    let written = ConsumerOffsets::from_json(&fs::read(&path).unwrap()).unwrap();
    assert_eq!(
        written.lmq_offset_table,
        [(format!("{QUEUE}@{DEVICE}"), 2)].into()
    );
    assert_eq!(written.offset_table["T@G"][&0], 3);
    assert_eq!(written.offset_table[&format!("{A}@G")][&0], 2);
}
