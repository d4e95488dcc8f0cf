//! Messages that outlive the volume: their compaction, their expiry, and their copy into a restored cluster.

use std::{
    fs,
    ops::Range,
    time::{Duration, SystemTime},
};

use rmq_protocol::{body::ArchiveStatus, remoting::request_code as code};
use rmq_testing::eventually;

use crate::tests::{
    TestBroker,
    archive::rig::{TestArchive, fill, flush, status_when},
    ok,
    restore::rig::{Volume, numbers},
};

pub(in crate::tests) const COUNT: u32 = 40;

impl TestBroker {
    /// Sends numbered messages of 5 kB to `Audit`, and as much to `T`.
    pub(in crate::tests) async fn send_audit(&self, numbers: Range<u32>) {
        for number in numbers {
            for topic in ["Audit", "T"] {
                ok(self.send(topic, &format!("{number:5000}")).await);
            }
        }
    }

    /// Deletes every log file but the last, without moving the clock. They must be archived.
    pub(in crate::tests) async fn empty_volume(&self) {
        let (store, long_ago) = (&self.shared().store, Duration::from_hours(100));
        let last = store.max_offset().get() / super::FILE * super::FILE;
        eventually("the old files are deleted", async || {
            for file in fs::read_dir(self.folder().join("commitlog")).unwrap() {
                if let Ok(file) = fs::File::open(file.unwrap().path()) {
                    file.set_modified(SystemTime::now() - long_ago).unwrap();
                }
            }
            self.features().checkpoint();
            self.clean().await >= last
        })
        .await;
    }

    /// Waits until a consumer gets exactly these messages of `Audit`.
    pub(in crate::tests) async fn serves_audit(&self, all: Range<u32>) {
        let all: Vec<_> = all.collect();
        eventually("all messages are readable", async || {
            numbers(self, "Audit").await == all
        })
        .await;
    }

    pub(in crate::tests) async fn set(&self, lines: &'static str) {
        ok(self.ask_body(code::UPDATE_BROKER_CONFIG, lines).await);
    }
}

/// Waits until all that has left the broker's volume is compacted.
pub(in crate::tests) async fn compacted(
    broker: &TestBroker,
    archive: &TestArchive,
) -> ArchiveStatus {
    let start = broker.shared().store.min_offset().get();
    eventually("the archive is compacted", async || {
        archive
            .head()
            .await
            .line
            .compacted
            .filter(|it| it.to >= start)
    })
    .await;
    flush(broker).await
}

/// `Audit` is kept for 30 days, and its messages are only in the archive.
pub(in crate::tests) async fn with_history(archive: &TestArchive, lines: &str) -> TestBroker {
    let broker = TestBroker::start_with(&format!("{}{lines}", archive.lines())).await;
    broker.topic("T", 1).await;
    ok(broker.retain("Audit", "+retention=30d").await);
    broker.send_audit(0..COUNT).await;
    fill(&broker, 1).await;
    flush(&broker).await;
    broker.empty_volume().await;
    broker
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_in_which_no_topic_has_a_retention_keeps_its_format() {
    let archive = TestArchive::new();
    let broker = TestBroker::start_with(&archive.lines()).await;
    broker.topic("T", 1).await;
    fill(&broker, 2).await;
    flush(&broker).await;
    broker.empty_volume().await;
    assert_eq!(flush(&broker).await.source, None);
    assert_eq!(archive.head().await.version(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_retained_topics_are_compacted_and_a_shorter_retention_frees_their_objects() {
    let archive = TestArchive::new();
    let broker = with_history(
        &archive,
        "archiveGraceMillis=0\narchiveRecoveryWindowMillis=1000",
    )
    .await;
    let status = compacted(&broker, &archive).await;
    assert!(status.compacted_bytes > 0 && status.stored_bytes > status.compacted_bytes);
    // The broker reads the sizes of topics with a request of its own, after it has written the head.
    let audit = eventually("the compacted topics are measured", async || {
        Some(broker.retention_of("Audit").await).filter(|it| it.archived_bytes > Some(0))
    })
    .await;
    assert!(audit.oldest_message_at.is_some());
    assert_eq!(broker.retention_of("T").await.archived_bytes, Some(0));
    assert!(broker.metrics().contains("\nrocketmq_archive_topic_bytes{"));
    broker.serves_audit(0..COUNT).await;

    broker.age(Duration::from_hours(48));
    let fields = [("topic", "Audit"), ("retention", "1d")];
    let preview = broker.preview(&fields).await;
    assert_eq!(preview.removed_messages, u64::from(COUNT));
    assert!(preview.frees_space && archive.count("seg") > 0);
    ok(broker.retain("Audit", "+retention=1d").await);
    broker.serves_audit(0..0).await;
    assert_eq!(broker.retention_of("Audit").await.oldest_message_at, None);
    let is_freed = async || {
        broker.let_pass(Duration::from_millis(200));
        archive.count("seg") == 0
    };
    eventually("the segments are deleted", is_freed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_loses_its_retention_keeps_its_history_for_the_recovery_window() {
    let archive = TestArchive::new();
    let broker = with_history(&archive, "").await;
    compacted(&broker, &archive).await;
    ok(broker.retain("Audit", "-retention").await);
    broker.serves_audit(0..0).await;
    fill(&broker, 2).await;
    flush(&broker).await;
    broker.empty_volume().await;
    compacted(&broker, &archive).await;
    ok(broker.retain("Audit", "+retention=30d").await);
    broker.serves_audit(0..COUNT).await;

    ok(broker.retain("Audit", "-retention").await);
    let is_removed = async || {
        broker.let_pass(Duration::from_hours(24));
        flush(&broker).await.compacted_bytes == 0
    };
    eventually("the compacted data is removed", is_removed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rate_limit_holds_up_the_compaction_but_neither_uploads_nor_reads() {
    let archive = TestArchive::new();
    let broker = with_history(&archive, "archiveCompactionBytesPerSecond=1").await;
    for _ in 0..3 {
        fill(&broker, 1).await;
        assert_eq!(flush(&broker).await.compacted_bytes, 0);
    }
    broker.serves_audit(0..COUNT).await;
    broker.set("archiveCompactionBytesPerSecond=0").await;
    assert!(compacted(&broker, &archive).await.compacted_bytes > 0);
}

/// A restore begins where the volume began at its snapshot.
pub(super) async fn has_base(broker: &TestBroker, source: &TestArchive) {
    let start = broker.shared().store.min_offset().get();
    let has_base = async || {
        let line = source.head().await.line;
        let last = line.bases_until(line.end).next_back().copied();
        last.filter(|base| base.log_start == start)
    };
    eventually("a base starts with the log", has_base).await;
}

/// A broker that was restored from `source` into `own`, and has read no more than one object of the history.
async fn restored(source: &TestArchive, own: &TestArchive, volume: &Volume) -> TestBroker {
    let mut broker = with_history(source, "").await;
    compacted(&broker, source).await;
    has_base(&broker, source).await;
    broker.stop().await;
    let lines = format!(
        "{}archiveIncarnation=second\narchiveCompactionBytesPerSecond=1\nrestoreUrl={}",
        own.lines(),
        source.url()
    );
    let restored = volume.serve(&lines).await;
    let source = flush(&restored).await.source.unwrap();
    assert!(source.incarnation == "first" && !source.may_be_deleted);
    restored
}

pub(in crate::tests) fn is_released(status: &ArchiveStatus) -> bool {
    status.source.as_ref().is_some_and(|it| it.may_be_deleted)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_broker_needs_its_source_only_until_it_has_copied_what_it_retains() {
    let (source, own, volume) = (TestArchive::new(), TestArchive::new(), Volume::empty());
    let mut broker = restored(&source, &own, &volume).await;
    broker.serves_audit(0..COUNT).await;
    broker.restart_with("restoreMode=Completed").await;
    broker.set("archiveCompactionBytesPerSecond=0").await;
    assert!(status_when(&broker, is_released).await.gaps.is_empty());

    drop(source);
    broker.restart().await;
    broker.serves_audit(0..COUNT).await;
    assert_eq!(status_when(&broker, is_released).await.problem, None);
    broker.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_that_was_deleted_too_early_is_a_problem_until_the_gap_is_accepted() {
    let (source, own, volume) = (TestArchive::new(), TestArchive::new(), Volume::empty());
    let mut broker = restored(&source, &own, &volume).await;
    broker.stop().await;
    broker.start_again_with("restoreUrl=").await;
    let status = status_when(&broker, |it| it.problem.is_some()).await;
    assert!(!is_released(&status));
    assert!(
        status
            .problem
            .unwrap()
            .message
            .contains("restoreAcceptGaps")
    );
    fill(&broker, 1).await;
    flush(&broker).await;

    broker.restart_with("restoreAcceptGaps=true").await;
    assert_eq!(status_when(&broker, is_released).await.gaps.len(), 1);
    broker.stop().await;
}
