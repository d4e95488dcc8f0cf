//! A single broker that follows a static master, and is promoted.

use std::time::Duration;

use rmq_protocol::{
    body::LockBatchResponse,
    remoting::{request_code as code, response_code},
};
use rmq_testing::eventually;
use serde_json::json;

use super::source::{OldMaster, follower, progress};
use crate::{
    config::Settings,
    migrate::follow::{Progress, Stage, begin},
    tests::{TestBroker, ok, refused},
};

async fn copied_all(broker: &TestBroker, old: &OldMaster) {
    progress(broker, |it| {
        it.keeps_up && it.copied_offset == old.end() && it.problem.is_none()
    })
    .await;
}

async fn problem(broker: &TestBroker, reason: &str) -> String {
    let has_it = |it: &Progress| it.problem.as_ref().is_some_and(|it| it.reason == reason);
    progress(broker, has_it).await.problem.unwrap().message
}

async fn promote(broker: &TestBroker) {
    let end = eventually("it has caught up", async || {
        follower(broker).catch_up().await.ok()
    })
    .await;
    follower(broker)
        .promote(end, Duration::from_hours(1))
        .await
        .unwrap();
}

async fn queue_offset_of_next(broker: &TestBroker, topic: &str) -> String {
    let sent = broker.send(topic, "new").await;
    sent.ext.get("queueOffset").unwrap().to_owned()
}

async fn gets_lock(broker: &TestBroker) -> bool {
    let body = r#"{"clientId":"c","consumerGroup":"G","mqSet":[{"brokerName":"b","topic":"T","queueId":0}]}"#;
    let response = ok(broker.ask_body(code::LOCK_BATCH_MQ, body).await);
    let granted = LockBatchResponse::from_json(&response.body).unwrap();
    !granted.lock_ok_mq_set.is_empty()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_serves_nobody_and_after_its_promotion_goes_on_where_the_old_master_was() {
    let mut old = OldMaster::start("").await;
    old.broker.topic("T", 1).await;
    old.broker.group("G").await;
    old.broker.send("T", "first").await;
    old.fill_a_file().await;
    let mut new = TestBroker::start_with(&old.key()).await;
    copied_all(&new, &old).await;
    old.broker.send("T", "second").await;
    ok(old
        .broker
        .send_to(("T", 0), "late", &[("DELAY", "17")])
        .await);
    old.broker.commit("G", ("T", 0), 1).await;
    copied_all(&new, &old).await;

    let unavailable = response_code::SERVICE_NOT_AVAILABLE;
    refused(
        &new.send_to(("T", 0), "x", &[]).await,
        unavailable,
        "cutover",
    );
    refused(
        &new.pull("G", ("T", 0), 0).await.answer,
        unavailable,
        "cutover",
    );
    assert_eq!(new.probe().ready(), Ok(()));
    assert_eq!(old.route().await, [old.broker.address()]);
    assert_eq!(old.reports(), [[1].into()]);

    let end = follower(&new).catch_up().await.unwrap();
    old.broker.send("T", "third").await;
    copied_all(&new, &old).await;
    let early = follower(&new).promote(end, Duration::ZERO).await;
    assert_eq!(early.unwrap_err().reason, "NotCaughtUp");
    promote(&new).await;
    let before = old.broker.pull("G", ("T", 0), 0).await;
    assert_eq!(new.pull("G", ("T", 0), 0).await.offsets, before.offsets);
    let committed = new.shared().tables.offsets().committed("T", "G", 0);
    assert_eq!(committed, Some(1));
    assert_eq!(queue_offset_of_next(&new, "T").await, "3");
    new.topic("Later", 1).await;
    old.stop().await;

    new.kill();
    new.start_again().await;
    assert_eq!(follower(&new).stage(), Stage::Promoted);
    eventually("the new broker is routed", async || {
        old.route().await == [new.address()]
    })
    .await;
    assert!(!gets_lock(&new).await);
    new.let_pass(Duration::from_hours(2));
    assert!(gets_lock(&new).await);
    eventually("the message arrives", async || {
        new.pull("G", ("T", 0), 4).await.bodies == ["late"]
    })
    .await;
    ok(new
        .ask_body(code::UPDATE_BROKER_CONFIG, "migrateNamesrvAddr=")
        .await);
    eventually("the route is empty", async || old.route().await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_resumes_after_either_side_restarts_and_never_serves_without_its_key() {
    let mut old = OldMaster::start("").await;
    let limited = format!("{}migrateMaxBytesPerSecond=1", old.key());
    let mut new = TestBroker::start_with(&limited).await;
    copied_all(&new, &old).await;
    old.fill_a_file().await;
    old.fill_a_file().await;
    let behind = progress(&new, |it| it.source_offset == old.end() && !it.keeps_up).await;
    assert_eq!(behind.copied_offset, 0);
    assert_eq!(follower(&new).catch_up().await, Ok(old.end()));
    follower(&new).save_note(json!({"step": 1})).await.unwrap();

    new.restart_with("migrateMaxBytesPerSecond=0\nmigrateNamesrvAddr=")
        .await;
    problem(&new, "NotConfigured").await;
    assert!(new.probe().ready().is_err());
    assert_ne!(new.send_to(("Filler", 0), "x", &[]).await.code, 0);
    new.kill();
    new.start_again_with(&old.key()).await;
    assert_eq!(follower(&new).note(), json!({"step": 1}));
    copied_all(&new, &old).await;

    old.stop().await;
    problem(&new, "Unreachable").await;
    old.start_again().await;
    old.broker.send("Filler", "more").await;
    copied_all(&new, &old).await;
    assert_eq!(follower(&new).progress().source, old.broker.address());
    assert!(old.reports().iter().all(|offsets| offsets.len() == 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_that_lost_its_log_or_has_another_is_a_problem_and_the_copy_stays() {
    let mut old = OldMaster::start("").await;
    old.broker.topic("T", 1).await;
    old.broker.send("T", "one").await;
    let new = TestBroker::start_with(&old.key()).await;
    copied_all(&new, &old).await;
    let end = old.end();
    old.stop().await;
    old.broker.lose_log();
    old.start_again().await;
    problem(&new, "SourceLostTail").await;
    for _ in 0..3 {
        old.broker.send("T", "two").await;
    }
    assert!(
        problem(&new, "OtherLog")
            .await
            .contains("Nothing was deleted")
    );
    assert!(follower(&new).catch_up().await.is_err());
    assert_eq!(follower(&new).progress().copied_offset, end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_expired_before_it_was_copied_is_a_problem_but_a_new_copy_keeps_its_offsets() {
    let mut old = OldMaster::start("").await;
    old.broker.topic("Old", 1).await;
    for _ in 0..3 {
        old.broker.send("Old", "x").await;
    }
    let mut early = TestBroker::start_with(&old.key()).await;
    copied_all(&early, &old).await;
    early.stop().await;
    old.fill_a_file().await;
    old.expire().await;
    early.start_again().await;
    problem(&early, "SourceExpired").await;

    let mut new = TestBroker::start_with(&old.key()).await;
    copied_all(&new, &old).await;
    promote(&new).await;
    new.kill();
    new.start_again().await;
    assert_eq!(queue_offset_of_next(&new, "Old").await, "3");
    assert_eq!(queue_offset_of_next(&new, "Filler").await, "5");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_settings_and_missing_credentials_are_problems_with_a_remedy() {
    let old = OldMaster::start("messageDelayLevel=1s 2s").await;
    let folder = tempfile::tempdir().unwrap();
    let lines = format!(
        "{}migrateCredentialsDir={}",
        old.key(),
        folder.path().display()
    );
    let new = TestBroker::start_with(&lines).await;
    assert!(problem(&new, "BadCredentials").await.contains("accessKey"));
    for name in ["accessKey", "secretKey"] {
        std::fs::write(folder.path().join(name), "administrator\n").unwrap();
    }
    let message = problem(&new, "SettingsDiffer").await;
    assert!(message.contains("messageDelayLevel=1s 2s"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_with_a_log_of_its_own_does_not_begin_a_migration() {
    let broker = TestBroker::with_backlog().await;
    let shared = broker.shared();
    let mut settings = Settings::clone(&shared.settings.get());
    settings.migrate_namesrv_addr = broker.address().to_owned();
    let begun = begin(shared.role.migration(), &settings, &shared.store);
    assert!(
        begun
            .unwrap_err()
            .to_string()
            .contains("needs an empty store")
    );
    assert_eq!(follower(&broker).stage(), Stage::None);
}
