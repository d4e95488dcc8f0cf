//! Sealing a single broker.

use std::time::Duration;

use rmq_protocol::{
    body::SealState,
    header::{SEAL_ARCHIVE, UNSEAL_ARCHIVE},
    remoting::{
        request_code as code,
        response_code::{SERVICE_NOT_AVAILABLE, SYSTEM_ERROR},
    },
};

use super::{
    rig::{TestArchive, ask, flush, status_when},
    start,
};
use crate::tests::{TestBroker, ok, refused};

async fn seal(broker: &TestBroker) {
    ask(broker, SEAL_ARCHIVE).await;
    status_when(broker, |it| it.seal == SealState::Sealed).await;
}

async fn assert_refuses_writes(broker: &TestBroker) {
    let sent = broker.send_to(("T", 0), "refused", &[]).await;
    refused(&sent, SERVICE_NOT_AVAILABLE, "sealed");
    for request in [code::UPDATE_CONSUMER_OFFSET, code::UPDATE_AND_CREATE_TOPIC] {
        refused(&broker.ask(request).await, SERVICE_NOT_AVAILABLE, "sealed");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seal_stops_writes_and_deliveries_through_a_restart_until_it_is_lifted() {
    let (archive, mut broker) = start().await;
    broker.group("G").await;
    broker.send("T", "the last one").await;
    ok(broker.send_to(("T", 0), "delay", &[("DELAY", "17")]).await);
    let in_an_hour = [("TIMER_DELAY_SEC", "3600")];
    ok(broker.send_to(("T", 0), "timer", &in_an_hour).await);
    broker.commit("G", ("T", 0), 1).await;
    seal(&broker).await;
    assert!(archive.head().await.is_sealed);
    assert!(archive.contains("the last one").await && archive.contains("T@G").await);
    assert_refuses_writes(&broker).await;

    broker.let_pass(Duration::from_hours(2));
    broker.kill();
    broker.start_again().await;
    assert_refuses_writes(&broker).await;
    status_when(&broker, |it| it.seal == SealState::Sealed).await;
    assert_eq!(broker.pull("G", ("T", 0), 0).await.bodies, ["the last one"]);
    assert_eq!(broker.shared().storage_fault(), None);

    ask(&broker, UNSEAL_ARCHIVE).await;
    status_when(&broker, |it| it.seal == SealState::Open).await;
    assert!(!archive.head().await.is_sealed);
    assert!(
        !broker
            .pull_for("G", ("T", 0), 2, 20_000)
            .await
            .bodies
            .is_empty()
    );
    broker.restart().await;
    broker.send("T", "open again").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_do_not_resume_while_the_bucket_may_hold_the_mark() {
    let (archive, mut broker) = start().await;
    seal(&broker).await;
    broker.stop().await;
    archive.take_away();
    broker.start_again().await;
    ask(&broker, UNSEAL_ARCHIVE).await;
    let status = status_when(&broker, |it| it.problem.is_some()).await;
    assert_ne!(status.seal, SealState::Open);
    assert_refuses_writes(&broker).await;
    archive.bring_back();
    status_when(&broker, |it| it.seal == SealState::Open).await;
    assert!(!archive.head().await.is_sealed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seal_that_never_reached_the_bucket_is_lifted_without_it() {
    let (archive, mut broker) = start().await;
    flush(&broker).await;
    broker.stop().await;
    archive.take_away();
    broker.start_again().await;
    assert_eq!(ask(&broker, SEAL_ARCHIVE).await.seal, SealState::Sealing);
    assert_refuses_writes(&broker).await;
    assert_eq!(ask(&broker, UNSEAL_ARCHIVE).await.seal, SealState::Open);
    broker.send("T", "open again").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_seal_outlasts_a_start_without_the_archive_and_a_new_incarnation() {
    let (archive, mut broker) = start().await;
    seal(&broker).await;
    broker.stop().await;
    assert!(
        broker
            .refuses_to_start_with("archiveUrl=")
            .await
            .contains("sealed")
    );
    broker.start_again_with("archiveIncarnation=second").await;
    assert_refuses_writes(&broker).await;
    ask(&broker, UNSEAL_ARCHIVE).await;
    status_when(&broker, |it| it.seal == SealState::Open).await;
    broker.send("T", "a new cluster").await;
    assert!(archive.head().await.is_sealed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_promoted_standby_has_everything_before_the_seal_and_takes_writes() {
    let (source, broker) = start().await;
    broker.group("G").await;
    broker.send("T", "consumed").await;
    flush(&broker).await;
    broker.send("T", "pending").await;
    broker.commit("G", ("T", 0), 1).await;
    seal(&broker).await;

    let own = TestArchive::new();
    let lines = format!(
        "{}archiveIncarnation=second\nrestoreUrl={}\nrestoreMode=Promote",
        own.lines(),
        source.url()
    );
    let promoted = Box::pin(TestBroker::start_with(&lines)).await;
    promoted.send("T", "later").await;
    assert_eq!(
        promoted.pull("G", ("T", 0), 1).await.bodies,
        ["pending", "later"]
    );
    let queue = [("consumerGroup", "G"), ("topic", "T"), ("queueId", "0")];
    let offset = ok(promoted.ask_with(code::QUERY_CONSUMER_OFFSET, &queue).await);
    assert_eq!(offset.ext.get("offset"), Some("1"));
    assert_eq!(flush(&promoted).await.seal, SealState::Open);
    let head = own.head_of("second").await;
    assert_eq!(head.restored_from.as_deref(), Some("first"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_force_lifts_a_seal_once_the_archive_holds_a_successor() {
    let (archive, broker) = start().await;
    seal(&broker).await;
    archive.add_successor("second").await;
    for _ in 0..2 {
        let mut answer = broker.ask(UNSEAL_ARCHIVE).await;
        // A slow survey refuses the next request.
        if answer.code != SYSTEM_ERROR {
            answer = broker.ask(UNSEAL_ARCHIVE).await;
        }
        refused(&answer, SYSTEM_ERROR, "\"second\"");
    }
    assert_refuses_writes(&broker).await;
    assert!(archive.head().await.is_sealed);
    ok(broker.ask_body(UNSEAL_ARCHIVE, r#"{"force":true}"#).await);
    status_when(&broker, |it| it.seal == SealState::Open).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sealed_broker_moves_to_another_archive_only_if_the_old_one_is_given_up() {
    let (old, mut broker) = start().await;
    seal(&broker).await;
    broker.stop().await;
    let new = TestArchive::new();
    let confirmation = format!("archiveGiveUp={}", old.url());
    let error = broker.refuses_to_start_with(&new.lines()).await;
    assert!(
        error.contains("unseal") && error.contains(&confirmation),
        "{error}"
    );
    broker
        .start_again_with(&format!("{}{confirmation}", new.lines()))
        .await;
    assert_refuses_writes(&broker).await;
}
