//! Deletions that are meant for the whole cluster reach a group that was away, and no others do.

use std::{sync::Arc, time::Duration};

use rmq_namesrv::{NameServer, NamesrvOptions};
use rmq_net::IoThreads;
use rmq_protocol::{
    header::DELETED_EVERYWHERE_AT,
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;
use rmq_types::SystemClock;
use tempfile::TempDir;

use super::{
    TestBroker,
    archive::rig::{FILE, TestArchive, flush},
    ok, refused,
    restore::rig::{Origin, Volume, numbers},
};

/// A NameServer, and the group `a` that stays.
pub(super) struct Cluster {
    pub(super) lines: String,
    stays: TestBroker,
    server: NameServer,
    folder: TempDir,
    _io: IoThreads,
}

impl Cluster {
    pub(super) async fn start() -> Self {
        let (folder, io) = (
            TempDir::new().unwrap(),
            IoThreads::start(1, "names").unwrap(),
        );
        let mut options = NamesrvOptions::new(folder.path());
        (options.bind_address, options.listen_port) = ([127, 0, 0, 1].into(), 0);
        let server = NameServer::start(&io, options, Arc::new(SystemClock)).unwrap();
        let lines = format!("namesrvAddr={}", server.local_addr());
        let stays = TestBroker::start_with(&format!("{lines}\nbrokerName=a")).await;
        Self {
            lines,
            stays,
            server,
            folder,
            _io: io,
        }
    }

    /// The stopped group `b`, with a message in `T` and in `U`, and offsets of `G`.
    async fn absent_group(&self) -> TestBroker {
        self.absent_group_with("").await
    }

    async fn absent_group_with(&self, lines: &str) -> TestBroker {
        let mut broker = TestBroker::start_with(&format!("{lines}{}", self.lines)).await;
        broker.group("G").await;
        for topic in ["T", "U"] {
            broker.topic(topic, 1).await;
            broker.send(topic, "1").await;
            broker.commit("G", (topic, 0), 1).await;
        }
        broker.stop().await;
        broker
    }

    pub(super) async fn delete(&self, topic: &str) {
        let fields = [("topic", topic), (DELETED_EVERYWHERE_AT, "1")];
        ok(self
            .stays
            .ask_with(code::DELETE_TOPIC_IN_BROKER, &fields)
            .await);
    }

    /// Asks the NameServer about the record of `T`, and returns whether that succeeded.
    async fn record(&self, code: i32) -> bool {
        let request = Command::request(code)
            .with_ext("namespace", "DELETED_IN_c")
            .with_ext("key", "topic:T");
        let (client, address) = (self.stays.client(), self.server.local_addr().to_string());
        client
            .call(&address, request, Duration::from_secs(30))
            .await
            .unwrap()
            .code
            == 0
    }
}

pub(super) fn has(broker: &TestBroker, topic: &str) -> bool {
    broker.shared().tables.topics().contains(topic)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_returns_repeats_the_recorded_deletions_once_and_no_others() {
    let cluster = Cluster::start().await;
    let mut away = cluster.absent_group().await;
    cluster.delete("T").await;
    let stays = &cluster.stays;
    stays.topic("T", 1).await;
    ok(stays
        .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", "U")])
        .await);
    let fields = [
        ("groupName", "G"),
        ("cleanOffset", "true"),
        (DELETED_EVERYWHERE_AT, "1"),
    ];
    ok(stays
        .ask_with(code::DELETE_SUBSCRIPTIONGROUP, &fields)
        .await);
    let malformed = [("topic", "T"), (DELETED_EVERYWHERE_AT, "soon")];
    refused(
        &stays
            .ask_with(code::DELETE_TOPIC_IN_BROKER, &malformed)
            .await,
        29,
        "clocks",
    );

    away.start_again().await;
    let tables = &away.shared().tables;
    assert!(!has(&away, "T") && !tables.groups().contains("G"));
    assert_eq!(tables.offsets().committed("U", "G", 0), None);
    away.topic("T", 1).await;
    away.group("G").await;
    away.restart().await;
    assert!(has(&away, "T") && has(stays, "T"));
    assert!(numbers(&away, "T").await.is_empty());
    assert_eq!(numbers(&away, "U").await, [1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_record_is_published_again_and_spares_a_topic_with_later_messages() {
    let mut cluster = Cluster::start().await;
    let mut away = cluster.absent_group().await;
    cluster.delete("T").await;
    cluster.stays.stop().await;
    assert!(cluster.record(code::DELETE_KV_CONFIG).await);
    away.start_again().await;
    away.let_pass(Duration::from_secs(1));
    away.send("T", "2").await;
    cluster.stays.start_again().await;
    eventually("the deletion is recorded", async || {
        cluster.record(code::GET_KV_CONFIG).await
    })
    .await;
    away.restart().await;
    assert_eq!(numbers(&away, "T").await, [1, 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_with_a_key_takes_only_the_records_of_its_holders() {
    let mut cluster = Cluster::start().await;
    let file = cluster.folder.path().join("keys");
    std::fs::write(&file, "0123456789abcdef".repeat(4)).unwrap();
    let key = format!("{}\nauthKeyFile={}", cluster.lines, file.display());
    let mut away = cluster.absent_group().await;
    cluster.delete("T").await;
    away.start_again_with(&key).await;
    assert!(has(&away, "T"));
    away.stop().await;
    cluster
        .stays
        .restart_with(&format!("{key}\nbrokerName=a"))
        .await;
    cluster.delete("U").await;
    away.start_again().await;
    assert!(!has(&away, "U"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_does_not_undo_a_restore_to_before_its_deletion() {
    let (cluster, mut origin) = (Cluster::start().await, Origin::start(0).await);
    origin.send("T", 0..3).await;
    origin.upload().await;
    cluster.delete("T").await;
    let volume = Volume::empty();
    let mut restored = volume.serve(&origin.keys(&cluster.lines)).await;
    restored.restart().await;
    assert_eq!(numbers(&restored, "T").await, [0, 1, 2]);
    restored.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_record_spares_a_topic_whose_later_messages_are_only_in_the_archive() {
    let (mut cluster, archive) = (Cluster::start().await, TestArchive::new());
    let mut away = TestBroker::start_with(&format!("{}{}", archive.lines(), cluster.lines)).await;
    away.stop().await;
    cluster.delete("T").await;
    cluster.stays.stop().await;
    assert!(cluster.record(code::DELETE_KV_CONFIG).await);
    away.start_again().await;
    away.let_pass(Duration::from_secs(1));
    ok(away.retain("T", "+retention=30d").await);
    away.send("T", "2").await;
    away.topic("U", 1).await;
    while away.shared().store.max_offset().get() < 2 * FILE {
        away.send("U", &"x".repeat(4000)).await;
    }
    flush(&away).await;
    away.empty_volume().await;
    assert!(away.shared().is_archived("T", 0, 0));
    cluster.stays.start_again().await;
    eventually("the deletion is recorded", async || {
        cluster.record(code::GET_KV_CONFIG).await
    })
    .await;
    away.restart().await;
    assert!(has(&away, "T") && away.shared().is_archived("T", 0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_record_spares_the_topics_whose_later_messages_wait_for_a_time_or_a_commit() {
    let mut cluster = Cluster::start().await;
    let mut away = cluster.absent_group().await;
    let (delay, timer) = ([("DELAY", "18")], [("TIMER_DELAY_SEC", "3600")]);
    away.start_again_with("namesrvAddr=").await;
    ok(away.send_to(("U", 0), "earlier", &delay).await);
    let topics = ["T", "Delayed", "Timer", "U"];
    for topic in topics {
        cluster.delete(topic).await;
        away.topic(topic, 1).await;
    }
    cluster.stays.stop().await;
    away.let_pass(Duration::from_secs(1));
    super::transaction::begin(&away, "later", &[]).await;
    ok(away.send_to(("Delayed", 0), "later", &delay).await);
    ok(away.send_to(("Timer", 0), "later", &timer).await);
    away.restart_with(&cluster.lines).await;
    assert_eq!(topics.map(|it| has(&away, it)), [true, true, true, false]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_of_a_removed_group_repeats_the_deletions_up_to_its_moment() {
    let (mut cluster, archive) = (Cluster::start().await, TestArchive::new());
    let mut removed = cluster.absent_group_with(&archive.lines()).await;
    removed.start_again().await;
    flush(&removed).await;
    removed.stop().await;
    let lines = format!("{}{}\nbrokerName=a", archive.lines(), cluster.lines);
    cluster.stays = TestBroker::start_with(&lines).await;
    cluster.delete("T").await;
    let moment = cluster.stays.now();
    eventually("a later time", async || cluster.stays.now() > moment).await;
    cluster.delete("U").await;
    flush(&cluster.stays).await;
    let earlier = format!("restoreTime={}", rmq_archive::format_time(moment));
    for (time, kept) in [(earlier.as_str(), [false, true]), ("", [false, false])] {
        let keys = format!("{}\nrestoreUrl={}\n{time}", cluster.lines, archive.url());
        let volume = Volume::empty();
        let mut restored = volume.serve(&keys).await;
        assert_eq!(["T", "U"].map(|it| has(&restored, it)), kept, "{time}");
        restored.stop().await;
    }
}
