//! What the status says when objects vanish from the bucket.

use std::{fs, time::Duration};

use rmq_protocol::header::FLUSH_ARCHIVE;

use super::{
    reads::{list, move_to_archive, pull_from, retain, send_numbers},
    rig::{TestArchive, ask, fill, flush, status_when},
    start,
};
use crate::tests::{TestBroker, retention::compaction::compacted};

fn alerts(broker: &TestBroker) -> bool {
    let page = broker.metrics();
    page.lines()
        .any(|it| it.starts_with("rocketmq_archive_check_failing") && it.ends_with(" 1"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_that_a_lifecycle_rule_deletes_go_up_again_and_raise_the_alert() {
    let (archive, broker) = start().await;
    fill(&broker, 2).await;
    flush(&broker).await;
    status_when(&broker, |it| it.checked_at.is_some()).await;
    assert!(!alerts(&broker));
    for file in archive.files("log") {
        fs::remove_file(file).unwrap();
    }
    broker.let_pass(Duration::from_mins(30));
    status_when(&broker, |it| {
        it.repaired_at.is_some() && it.check_problem.is_none()
    })
    .await;
    archive.assert_equals_log_of(&broker).await;
    assert!(alerts(&broker));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_loss_beyond_the_volume_shortens_the_window_until_the_object_is_put_back() {
    let (archive, mut broker) = start().await;
    let from = flush(&broker).await.window.unwrap().from;
    fill(&broker, 2).await;
    flush(&broker).await;
    broker.empty_volume().await;
    let file = archive.oldest_object().await;
    let bytes = fs::read(&file).unwrap();
    fs::remove_file(&file).unwrap();
    broker.restart().await;
    let status = status_when(&broker, |it| {
        it.check_problem.is_some() && it.window.is_some()
    })
    .await;
    let name = file.file_name().unwrap().to_str().unwrap();
    assert!(status.check_problem.unwrap().message.contains(name));
    assert!(status.window.unwrap().from > from && alerts(&broker));

    fs::write(&file, bytes).unwrap();
    ask(&broker, FLUSH_ARCHIVE).await;
    status_when(&broker, |it| {
        it.check_problem.is_none() && it.window.unwrap().from == from
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pull_that_fails_on_a_missing_segment_is_in_the_status_and_starts_a_check() {
    let archive = TestArchive::new();
    let broker = TestBroker::start_with(&archive.lines()).await;
    retain(&broker).await;
    send_numbers(&broker, 0..50).await;
    move_to_archive(&broker).await;
    compacted(&broker, &archive).await;
    let files = archive.files("seg");
    for file in &files {
        fs::rename(file, file.with_extension("away")).unwrap();
    }
    let repair = async {
        let status = status_when(&broker, |it| {
            it.read_problem.is_some() && it.check_problem.is_some()
        })
        .await;
        assert!(
            status
                .read_problem
                .unwrap()
                .message
                .contains(".seg is missing")
        );
        for file in &files {
            fs::rename(file.with_extension("away"), file).unwrap();
        }
    };
    assert_eq!(tokio::join!(pull_from(&broker, 0), repair).0, list(0..50));
    assert_eq!(flush(&broker).await.read_problem, None);
    status_when(&broker, |it| it.check_problem.is_none()).await;
}
