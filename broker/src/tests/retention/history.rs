//! Retained history while the archive is turned off, moved or added, and under a new incarnation.

use rmq_protocol::remoting::request_code as code;

use rmq_testing::eventually;

use super::compaction::{COUNT, compacted, has_base, is_released, with_history};
use crate::tests::{
    TestBroker,
    archive::rig::{TestArchive, fill, flush, status_when},
    ok,
    restore::rig::numbers,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_follows_the_archive_to_another_url_and_readers_wait_while_the_old_one_is_away() {
    let (old, new) = (TestArchive::new(), TestArchive::new());
    let mut broker = with_history(&old, "").await;
    broker.stop().await;
    old.take_away();
    broker.start_again_with(&new.lines()).await;
    flush(&broker).await;
    let problem = status_when(&broker, |it| it.problem.is_some())
        .await
        .problem;
    assert!(
        problem
            .unwrap()
            .message
            .ends_with(&format!("archiveGiveUp={}", old.url()))
    );
    assert!(new.head().await.line.origin().is_some());
    old.bring_back();
    broker.serves_audit(0..COUNT).await;
    status_when(&broker, |it| it.source.is_none() && it.gaps.is_empty()).await;
    drop(old);
    broker.restart().await;
    broker.serves_audit(0..COUNT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_former_archive_that_is_given_up_leaves_a_gap() {
    let (old, new) = (TestArchive::new(), TestArchive::new());
    let mut broker = with_history(&old, "").await;
    broker
        .restart_with(&format!("{}archiveGiveUp={}/", new.lines(), old.url()))
        .await;
    status_when(&broker, |it| it.gaps.len() == 1 && it.problem.is_none()).await;
    assert_eq!(numbers(&broker, "Audit").await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_without_the_archive_must_be_confirmed_and_its_deletions_last() {
    let archive = TestArchive::new();
    let mut broker = with_history(&archive, "").await;
    compacted(&broker, &archive).await;
    broker.stop().await;
    let confirmation = format!("archiveGiveUp={}", archive.url());
    let error = broker
        .refuses_to_start_with("archiveUrl=\narchiveGiveUp=s3://other")
        .await;
    assert!(
        error.contains("Audit") && error.contains(&confirmation),
        "{error}"
    );

    broker
        .start_again_with(&format!("archiveUrl=\n{confirmation}"))
        .await;
    ok(broker
        .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", "Audit")])
        .await);
    broker.send_audit(100..110).await;
    fill(&broker, 1).await;
    broker.empty_volume().await;
    broker.restart_with(&archive.lines()).await;
    ok(broker.retain("Audit", "+retention=30d").await);
    broker.send_audit(110..112).await;
    flush(&broker).await;
    broker.serves_audit(110..112).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_volume_that_loses_its_archive_keeps_what_topics_retain() {
    let archive = TestArchive::new();
    let mut broker = TestBroker::start_with(&archive.lines()).await;
    ok(broker.retain("Audit", "+retention=30d").await);
    broker.send_audit(0..COUNT).await;
    broker.restart_with("archiveUrl=").await;
    broker.let_pass(std::time::Duration::from_hours(100));
    assert_eq!(broker.clean().await, 0);
    let confirmation = format!("archiveGiveUp={}", archive.url());
    ok(broker
        .ask_body(code::UPDATE_BROKER_CONFIG, confirmation)
        .await);
    broker.empty_volume().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_is_needed_until_an_archive_that_was_added_later_has_copied_its_history() {
    let (source, own) = (TestArchive::new(), TestArchive::new());
    let default = "archiveRetentionMillis=2592000000";
    let mut first = with_history(&source, default).await;
    ok(first.retain("Audit", "-retention").await);
    compacted(&first, &source).await;
    has_base(&first, &source).await;
    first.send_audit(COUNT..COUNT + 10).await;
    first.stop().await;

    let lines = format!(
        "{}archiveUrl=\narchiveIncarnation=second\nrestoreUrl={}",
        own.lines(),
        source.url()
    );
    let mut broker = Box::pin(TestBroker::start_with(&lines)).await;
    assert!(has_unknown_history(&broker, "Audit").await);
    fill(&broker, 1).await;
    broker.empty_volume().await;
    broker
        .restart_with(&format!("archiveUrl={}", own.url()))
        .await;
    let status = status_when(&broker, |it| it.problem.is_some()).await;
    assert!(!is_released(&status));
    assert_eq!(status.problem.unwrap().reason, "RetentionMissing");
    broker.restart_with(default).await;
    status_when(&broker, is_released).await;
    drop(source);
    broker.serves_audit(0..COUNT + 10).await;
}

async fn has_unknown_history(broker: &TestBroker, topic: &str) -> bool {
    let held = broker.held(&[("topic", topic)]).await;
    held.iter().any(|it| it.starts_with("? History"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_history_of_a_catalogue_that_was_not_found_is_listed_as_unknown() {
    let archive = TestArchive::new();
    let mut broker = with_history(&archive, "").await;
    broker.stop().await;
    std::fs::remove_dir_all(archive.url().replace("file://", "")).unwrap();
    let confirmation = format!("archiveGiveUp={}", archive.url());
    broker.start_again_with(&confirmation).await;
    // Stored heads mark such a gap with these words.
    let reason = "the earlier catalogue was not found, so the retained messages are missing";
    status_when(&broker, |it| it.gaps.iter().any(|gap| gap.reason == reason)).await;
    assert!(has_unknown_history(&broker, "Audit").await);
    assert!(!has_unknown_history(&broker, "T").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_is_served_and_copied_once_the_old_url_is_back() {
    let (old, new) = (TestArchive::new(), TestArchive::new());
    let mut broker = with_history(&old, "").await;
    broker.stop().await;
    old.take_away();
    broker.start_again_with(&new.lines()).await;
    old.bring_back();
    broker.serves_audit(0..COUNT).await;
    status_when(&broker, |it| it.source.is_none() && it.problem.is_none()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_names_the_old_url_of_a_removed_group_until_that_group_has_moved_too() {
    let (old, new) = (TestArchive::new(), TestArchive::new());
    let mut removed = with_history(&old, "").await;
    removed.stop().await;
    let mut stays = with_history(&old, "brokerName=a").await;
    stays.restart_with(&new.lines()).await;
    status_when(&stays, |it| it.source.is_none() && it.window.is_some()).await;
    stays.restart().await;
    let notes = flush(&stays).await.notes;
    let names_it = |it: &String| it.starts_with("b ") && it.contains(&old.url());
    assert!(matches!(&notes[..], [only] if names_it(only)), "{notes:?}");
    removed.start_again_with(&new.lines()).await;
    status_when(&stays, |it| it.notes.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_that_returns_withdraws_only_the_losses_that_it_can_serve() {
    let archive = TestArchive::new();
    let mut broker = with_history(&archive, "").await;
    compacted(&broker, &archive).await;
    let archived = i64::from(COUNT);
    broker.group("G").await;
    broker.commit("G", ("Audit", 0), archived).await;
    broker.group("Behind").await;
    broker.commit("Behind", ("Audit", 0), 1).await;
    let without = format!("archiveUrl=\narchiveGiveUp={}", archive.url());
    broker.restart_with(&without).await;
    assert_eq!(broker.losses_of("Behind").await[0].0, 1..archived);
    broker.restart_with(&archive.lines()).await;
    eventually("the archived messages are no longer lost", async || {
        broker.losses_of("Behind").await.is_empty()
    })
    .await;

    broker.restart_with(&without).await;
    broker.send_audit(COUNT..COUNT + 10).await;
    fill(&broker, 1).await;
    broker.empty_volume().await;
    let never_archived = broker.losses_of("G").await;
    assert_eq!(never_archived[0].0, archived..archived + 10);
    broker.restart_with(&archive.lines()).await;
    flush(&broker).await;
    broker.serves_audit(0..COUNT).await;
    assert_eq!(broker.losses_of("G").await, never_archived);
}
