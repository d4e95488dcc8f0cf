//! A group that archives its log while its master changes.

use std::time::Duration;

use rmq_protocol::{
    body::SealState,
    header::{GET_ARCHIVE_STATUS, SEAL_ARCHIVE, UNSEAL_ARCHIVE},
    remoting::{request_code as code, response_code::SERVICE_NOT_AVAILABLE},
};
use rmq_testing::eventually;

use super::{Group, durability::PAIR, repair::whole_log::force};
use crate::tests::{
    archive::rig::{FILE, TestArchive, ask, fill, flush, status_when},
    ok, refused,
    restore::rig::copy_tree,
};

/// Broker 0 is master, and broker 1 is in sync.
async fn pair(archive: &TestArchive, second: &str) -> Group {
    let first = format!("syncBrokerMetadataPeriod=200\n{}", archive.lines());
    let mut group = Group::start(1, &first, &[]).await;
    group.in_sync(0).await;
    group.join(&format!("{PAIR}{first}{second}")).await;
    assert_eq!(group.in_sync(1).await, 0);
    group.send("T", "common").await;
    group
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_successor_moves_the_archive_back_to_the_fork() {
    let archive = TestArchive::new();
    let mut group = pair(&archive, "").await;
    flush(&group.brokers[0]).await;
    group.brokers[1].stop().await;
    group.in_sync(0).await;
    group.send("T", "beyond the fork").await;
    fill(&group.brokers[0], 2).await;
    let before = flush(&group.brokers[0]).await.archived_offset;
    assert!(archive.contains("beyond the fork").await);
    group.brokers[0].stop().await;
    group.brokers[1].start_again().await;
    force(&group, 2).await;
    assert_eq!(group.in_sync(0).await, 1);
    group.send("T", "of the successor").await;

    archive.assert_equals_log_of(&group.brokers[1]).await;
    assert!(!archive.contains("beyond the fork").await);
    assert!(archive.contains("common").await && archive.contains("of the successor").await);
    let head = archive.head().await;
    assert!(head.line.end < before && head.earlier[0].end >= before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_return_of_all_volumes_to_a_snapshot_keeps_the_archived_log_beside_the_new_one() {
    let archive = TestArchive::new();
    let mut group = Group::start(1, &archive.lines(), &[]).await;
    group.send("T", "common").await;
    flush(&group.brokers[0]).await;
    let volumes = [group.brokers[0].folder(), &group.options.store_path];
    let volumes = volumes.map(|it| (it.to_owned(), tempfile::tempdir().unwrap()));
    group.brokers[0].stop().await;
    group.stop_controller().await;
    for (volume, snapshot) in &volumes {
        copy_tree(volume, snapshot.path());
    }
    let mut ends = Vec::new();
    for body in ["before the return", "after the return"] {
        for (volume, snapshot) in &volumes {
            std::fs::remove_dir_all(volume).unwrap();
            copy_tree(snapshot.path(), volume);
        }
        group.start_controller().await;
        group.brokers[0].start_again().await;
        group.send("T", body).await;
        archive.assert_equals_log_of(&group.brokers[0]).await;
        group.brokers[0].stop().await;
        group.stop_controller().await;
        ends.push(archive.head().await.line.end);
    }
    let head = archive.head().await;
    let kept: Vec<_> = head.earlier.iter().map(|it| it.end).collect();
    assert_eq!(kept, ends[..1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_deletes_only_the_files_that_its_master_has_archived() {
    let archive = TestArchive::new();
    let group = pair(&archive, "").await;
    let (master, replica) = (&group.brokers[0], &group.brokers[1]);
    fill(master, 2).await;
    let archived = flush(master).await.archived_offset / FILE * FILE;
    archive.take_away();
    fill(master, 3).await;
    replica.let_pass(Duration::from_hours(100));
    let start = async || {
        ok(replica.ask(code::DELETE_EXPIRED_COMMITLOG).await);
        replica.shared().store.min_offset().get()
    };
    eventually("the archived files are deleted", async || {
        start().await >= archived
    })
    .await;
    assert_eq!(start().await, archived);
    assert!(!ask(replica, GET_ARCHIVE_STATUS).await.is_uploading);

    archive.bring_back();
    flush(master).await;
    eventually("the archived files are deleted", async || {
        start().await >= archived + 3 * FILE
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_seal_survives_a_failover_and_so_does_its_lifting() {
    let archive = TestArchive::new();
    let mut group = pair(&archive, "").await;
    ask(&group.brokers[0], SEAL_ARCHIVE).await;
    status_when(&group.brokers[0], |it| it.seal == SealState::Sealed).await;
    group.brokers[0].kill();
    status_when(&group.brokers[1], |it| it.seal == SealState::Sealed).await;
    let sent = group.brokers[1].send_to(("T", 0), "refused", &[]).await;
    refused(&sent, SERVICE_NOT_AVAILABLE, "sealed");

    ask(&group.brokers[1], UNSEAL_ARCHIVE).await;
    group.send("T", "open again").await;
    assert!(!archive.head().await.is_sealed);
    group.brokers[0].start_again().await;
    assert_eq!(group.in_sync(1).await, 1);
    group.send("T", "on both").await;
    group.brokers[1].kill();
    assert_eq!(group.master().await, 0);
    archive.assert_equals_log_of(&group.brokers[0]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_is_not_sealed_while_a_member_would_ignore_it() {
    let archive = TestArchive::new();
    let group = pair(&archive, "archiveUrl=").await;
    let role = &group.brokers[0].shared().role;
    let lacks_it = async || {
        role.capabilities()
            .is_missing(crate::shared::Capability::Archive)
    };
    eventually("the group cannot archive", lacks_it).await;
    let response = group.brokers[0].ask(SEAL_ARCHIVE).await;
    refused(&response, SERVICE_NOT_AVAILABLE, "finish the rollout");
    group.send("T", "still open").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn objects_that_no_moment_of_the_window_needs_are_deleted() {
    let archive = TestArchive::new();
    let group = pair(&archive, "").await;
    let master = &group.brokers[0];
    let short = "archiveRecoveryWindowMillis=1000\narchiveGraceMillis=0";
    ok(master.ask_body(code::UPDATE_BROKER_CONFIG, short).await);
    fill(master, 2).await;
    flush(master).await;
    let first = archive.oldest_object().await;
    // Two steps, because an object that reaches into the kept log stays, and with it its folder.
    for _ in 0..2 {
        master.let_pass(Duration::from_hours(100));
        fill(master, 2).await;
        flush(master).await;
        ok(master.ask(code::DELETE_EXPIRED_COMMITLOG).await);
    }
    let is_deleted = async || {
        master.let_pass(Duration::from_secs(2));
        flush(master).await;
        !first.exists()
    };
    eventually("the first file is deleted", is_deleted).await;
    let line = archive.head().await.line;
    assert!(line.start > 0 && line.gaps.is_empty());
    assert_eq!(archive.pieces().await[0].0, line.start);
}
