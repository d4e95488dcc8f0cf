//! A single broker that archives its log to a folder.

mod checks;
pub(super) mod reads;
pub(super) mod rig;
mod seal;

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
    time::Duration,
};

use rmq_protocol::{
    header::{FLUSH_ARCHIVE, GET_ARCHIVE_STATUS, PUT_ARCHIVE_MANIFEST, SEAL_ARCHIVE},
    remoting::{request_code as code, response_code},
};
use rmq_store::{DiskAction, FaultHook};

use super::{TestBroker, damage, ok, refused};
use rig::{FILE, TestArchive, ask, fill, flush, status_when};

/// A disk that is as full as the test says.
#[derive(Default)]
struct FillingDisk(AtomicU8);

impl FaultHook for FillingDisk {
    fn before(&self, _action: DiskAction) -> std::io::Result<()> {
        Ok(())
    }

    fn used_percent(&self, _folder: &Path) -> Option<u8> {
        Some(self.0.load(Ordering::SeqCst))
    }
}

async fn start() -> (TestArchive, TestBroker) {
    let archive = TestArchive::new();
    let broker = TestBroker::start_with(&archive.lines()).await;
    broker.topic("T", 1).await;
    (archive, broker)
}

async fn set(broker: &TestBroker, lines: &'static str) {
    ok(broker.ask_body(code::UPDATE_BROKER_CONFIG, lines).await);
}

/// Runs the clean-up, and returns where the log begins afterwards.
async fn clean(broker: &TestBroker) -> u64 {
    ok(broker.ask(code::DELETE_EXPIRED_COMMITLOG).await);
    broker.shared().store.min_offset().get()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_archive_equals_the_log_and_names_its_deleted_topics_and_manifest() {
    let (archive, broker) = start().await;
    set(&broker, "archiveIntervalMillis=100").await;
    broker.send("Gone", "deleted").await;
    let topic = [("topic", "Gone")];
    ok(broker.ask_with(code::DELETE_TOPIC_IN_BROKER, &topic).await);
    fill(&broker, 3).await;
    status_when(&broker, |it| it.behind_bytes == 0 && it.window.is_some()).await;
    archive.assert_equals_log_of(&broker).await;

    ok(broker.ask_body(PUT_ARCHIVE_MANIFEST, "kind: X").await);
    let checksum = Some(crc32fast::hash(b"kind: X"));
    status_when(&broker, |it| it.manifest_checksum == checksum).await;
    let head = archive.head().await;
    assert_eq!(head.manifest.as_deref(), Some("kind: X"));
    assert_eq!(head.line.deleted_topics[0].topic, "Gone");
    let bad = broker.ask_body(PUT_ARCHIVE_MANIFEST, vec![0xff]).await;
    refused(&bad, response_code::INVALID_PARAMETER, "UTF-8");
    assert!(broker.metrics().contains("rocketmq_archive_window_end"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_broker_writes_a_later_head_and_no_object() {
    let (archive, broker) = start().await;
    set(&broker, "archiveIntervalMillis=100").await;
    let before = flush(&broker).await;
    broker.let_pass(Duration::from_mins(11));
    let later = before.window.unwrap().to + 600_000;
    let after = status_when(&broker, |it| it.window.unwrap().to > later).await;
    assert_eq!(after.stored_bytes, before.stored_bytes);
    assert_eq!(archive.head().await.line.end, before.archived_offset);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stop_uploads_its_end_and_a_restart_continues_the_same_log() {
    let (archive, mut broker) = start().await;
    flush(&broker).await;
    broker.send("T", "before the stop").await;
    broker.stop().await;
    assert!(archive.contains("before the stop").await);
    broker.start_again().await;
    fill(&broker, 1).await;
    broker.kill();
    broker.start_again().await;
    archive.assert_equals_log_of(&broker).await;
    let head = archive.head().await;
    assert_eq!((head.line.lineage.0.len(), head.earlier.len()), (3, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_that_lost_its_log_does_not_overwrite_the_archived_one() {
    let (archive, mut broker) = start().await;
    broker.send("T", "first life").await;
    let before = flush(&broker).await.archived_offset;
    broker.stop().await;
    broker.lose_log();
    broker.start_again().await;
    fill(&broker, 1).await;
    archive.assert_equals_log_of(&broker).await;
    assert!(archive.head().await.earlier[0].end >= before);
    assert!(!archive.contains("first life").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_that_is_not_archived_stays_until_the_volume_is_full_and_then_leaves_a_gap() {
    let (archive, disk) = (TestArchive::new(), Arc::new(FillingDisk::default()));
    let lines = format!("{}diskSpaceCleanForciblyRatio=85", archive.lines());
    let mut broker = TestBroker::start_on(Some(disk.clone()), &lines).await;
    fill(&broker, 1).await;
    let archived = flush(&broker).await.archived_offset;
    broker.stop().await;
    archive.take_away();
    broker.start_again().await;
    fill(&broker, 3).await;
    broker.let_pass(Duration::from_hours(100));
    assert_eq!(clean(&broker).await, archived / FILE * FILE);
    let behind = status_when(&broker, |it| it.problem.is_some() && it.behind_millis > 0).await;
    assert!(behind.behind_bytes >= 3 * FILE && behind.gaps.is_empty());

    set(&broker, "archiveWhenFull=RefuseSends").await;
    disk.0.store(100, Ordering::SeqCst);
    set(&broker, "archiveWhenFull=RefuseSends").await;
    assert_eq!(clean(&broker).await, archived / FILE * FILE);
    let sent = broker.send_to(("T", 0), "no room", &[]).await;
    refused(
        &sent,
        response_code::SERVICE_NOT_AVAILABLE,
        "the archive holds",
    );

    set(&broker, "archiveWhenFull=Gap").await;
    assert!(clean(&broker).await > archived + 2 * FILE);
    assert_eq!(ask(&broker, GET_ARCHIVE_STATUS).await.gaps.len(), 1);
    disk.0.store(0, Ordering::SeqCst);
    set(&broker, "archiveWhenFull=Gap").await;
    broker.send("T", "after the gap").await;
    archive.bring_back();
    assert_eq!(flush(&broker).await.problem, None);
    let gaps = archive.head().await.line.gaps;
    assert!(matches!(&gaps[..], [gap] if gap.from >= archived && gap.to % FILE == 0));
    assert!(archive.contains("after the gap").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_record_that_nobody_can_repair_becomes_a_gap() {
    let archive = TestArchive::new();
    let lines = format!("{}mappedFileSizeCommitLog=4194304", archive.lines());
    let broker = TestBroker::start_with(&lines).await;
    flush(&broker).await;
    for body in damage::bodies(0..3) {
        broker.send("T", &body).await;
    }
    damage::flip(broker.folder(), "message-1");
    assert_eq!(flush(&broker).await.gaps.len(), 1);
    assert!(archive.contains("message-0").await && archive.contains("message-2").await);
    assert!(!archive.contains("essage-1").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rate_limit_holds_uploads_back_and_a_record_may_be_longer_than_an_object() {
    let archive = TestArchive::new();
    let lines = format!("{}mappedFileSizeCommitLog=4194304", archive.lines());
    let broker = TestBroker::start_with(&lines).await;
    flush(&broker).await;
    for _ in 0..3 {
        broker.send("T", &"long".repeat(100_000)).await;
    }
    set(&broker, "archiveMaxBytesPerSecond=1").await;
    assert!(ask(&broker, FLUSH_ARCHIVE).await.behind_bytes > 800_000);
    let small_objects = "archiveMaxBytesPerSecond=390000\narchiveIntervalMillis=100";
    set(&broker, small_objects).await;
    archive.assert_equals_log_of(&broker).await;
    assert!(archive.pieces().await.len() >= 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_names_bad_credentials_and_then_a_store_that_hangs() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let keys = tempfile::tempdir().unwrap();
    let write = |name: &str, value: &str| std::fs::write(keys.path().join(name), value).unwrap();
    write("AWS_ACCESS_KEY_ID", "tester");
    write("AWS_SECRET_ACCESS_KEY", "hunter2 hunter2");
    let mut broker = TestBroker::start_with(&format!(
        "archiveUrl=s3://backups\narchiveIncarnation=first\narchiveEndpoint=http://{}\n\
         archiveCredentialsDir={}",
        silent.local_addr().unwrap(),
        keys.path().display()
    ))
    .await;
    let status = status_when(&broker, |it| it.problem.is_some()).await;
    assert!(!format!("{status:?}").contains("hunter2"));
    assert_eq!(status.problem.unwrap().reason, "BadCredentials");
    assert!(broker.metrics().contains(r#"reason="BadCredentials""#));

    write("next", "hunter2");
    let secret = keys.path().join("AWS_SECRET_ACCESS_KEY");
    std::fs::rename(keys.path().join("next"), secret).unwrap();
    let _connection = silent.accept().await.unwrap();
    broker.let_pass(Duration::from_secs(30));
    let problem = ask(&broker, GET_ARCHIVE_STATUS).await.problem;
    assert_eq!(problem.unwrap().reason, "Unreachable");
    broker.send("T", "still served").await;
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_without_an_archive_says_so() {
    let broker = TestBroker::start().await;
    assert_eq!(ask(&broker, GET_ARCHIVE_STATUS).await.url, "");
    for request in [FLUSH_ARCHIVE, SEAL_ARCHIVE] {
        let response = broker.ask(request).await;
        refused(&response, response_code::SYSTEM_ERROR, "archiveUrl");
    }
    assert!(!broker.metrics().contains("rocketmq_archive"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_rotation_is_named_although_nothing_is_sent() {
    let (archive, keys) = (TestArchive::new(), tempfile::tempdir().unwrap());
    let folder = keys.path().display();
    let lines = format!("{}archiveCredentialsDir={folder}", archive.lines());
    let broker = TestBroker::start_with(&lines).await;
    assert_eq!(flush(&broker).await.problem, None);
    let secret = keys.path().join("AWS_SECRET_ACCESS_KEY");
    std::fs::write(&secret, "two words").unwrap();
    let status = status_when(&broker, |it| it.problem.is_some()).await;
    assert_eq!(status.problem.unwrap().reason, "BadCredentials");
    std::fs::write(&secret, "one").unwrap();
    status_when(&broker, |it| it.problem.is_none()).await;
}
