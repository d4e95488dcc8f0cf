//! A group that serves messages from its archive, on every member.

use std::time::Duration;

use rmq_protocol::remoting::request_code as code;
use rmq_testing::eventually;

use super::{Group, durability::PAIR, popping::buffers_none};
use crate::tests::{
    archive::{
        reads::{ask, list, move_to_archive, number, numbers, pull_from, retain, send_numbers},
        rig::{TestArchive, flush, status_when},
    },
    ok,
    pop_client::{ASK, Ask},
    retention::compaction::{COUNT, is_released, with_history},
};

/// Broker 1 has joined after messages 0 to 99 of `T` left the volume of broker 0, the master.
async fn late_pair(archive: &TestArchive) -> Group {
    let lines = format!(
        "popCkStayBufferTime=10\nsyncBrokerMetadataPeriod=200\nslaveReadEnable=true\nslaveReadPreferred=true\n{}",
        archive.lines()
    );
    let mut group = Group::start(1, &lines, &[]).await;
    assert_eq!(group.master().await, 0);
    retain(&group.brokers[0]).await;
    send_numbers(&group.brokers[0], 0..100).await;
    move_to_archive(&group.brokers[0]).await;
    group.join(&format!("{PAIR}{lines}")).await;
    group.brokers[1].let_pass(Duration::from_hours(100));
    assert_eq!(group.in_sync(1).await, 0);
    let knows_end = async || {
        let max = ask(&group.brokers[1], code::GET_MAX_OFFSET, &[]).await;
        number(&max, "offset") == 100
    };
    eventually("the replica knows the queue's end", knows_end).await;
    group
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_member_serves_a_queue_of_which_it_has_copied_nothing() {
    let archive = TestArchive::new();
    let group = late_pair(&archive).await;
    let (master, replica) = (&group.brokers[0], &group.brokers[1]);
    assert_eq!(
        replica.shared().store.min_offset(),
        master.shared().store.min_offset()
    );
    let on_volume = replica.shared().store.queue_bounds("T", 0).unwrap();
    assert_eq!((on_volume.min, on_volume.next), (100, 100));
    assert_eq!(pull_from(replica, 0).await, list(0..100));
    assert_eq!(
        number(&ask(replica, code::GET_MIN_OFFSET, &[]).await, "offset"),
        0
    );
    let is_named = async || {
        let answer = master.pull("G", ("T", 0), 0).await.answer;
        answer.code == 0 && number(&answer, "suggestWhichBrokerId") != 0
    };
    eventually("the master suggests a replica", is_named).await;

    group.send("T", "100").await;
    group.has_all(1, "T", 100..101).await;
    assert_eq!(pull_from(replica, 90).await, list(90..101));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_successor_continues_pops_from_the_archive_and_brings_back_what_was_in_flight() {
    let archive = TestArchive::new();
    let mut group = late_pair(&archive).await;
    let first = group.brokers[0].pop_waiting(&Ask { max: 1, ..ASK }).await;
    let is_recorded = async || buffers_none(&group.brokers[0]);
    eventually("the pops are recorded", is_recorded).await;
    let (response, in_flight) = group.brokers[0].change(&first.messages[0], 700_000).await;
    ok(response);
    group
        .send("Marker", "the checkpoint is on both members")
        .await;
    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);

    let successor = &group.brokers[1];
    ok(successor.change(&in_flight, 0).await.0);
    send_numbers(successor, 100..110).await;
    let mut all = std::collections::BTreeSet::new();
    while all.len() < 110 {
        let popped = successor.pop_waiting(&ASK).await;
        all.extend(numbers(&popped.bodies()));
        successor.ack_all(&popped).await;
    }
    assert_eq!(pull_from(successor, 0).await, Vec::from_iter(all));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn history_outlasts_new_replicas_a_failover_a_new_incarnation_and_the_loss_of_the_replicas() {
    let archive = TestArchive::new();
    let mut first = with_history(&archive, "").await;
    first.group("G").await;
    let mut group = Group::start(0, "", &[]).await;
    let lines = format!(
        "syncBrokerMetadataPeriod=200\nslaveReadEnable=true\n{}",
        archive.lines()
    );
    let controller = &group.controller_address;
    first
        .restart_with(&format!(
            "{lines}enableControllerMode=true\ncontrollerAddr={controller}"
        ))
        .await;
    group.brokers.push(first);
    assert_eq!(group.master().await, 0);
    flush(&group.brokers[0]).await;
    assert_eq!(archive.head().await.earlier, []);
    group.join(&format!("{PAIR}{lines}")).await;
    group.in_sync(1).await;
    group.brokers[1].serves_audit(0..COUNT).await;
    group.brokers[0].stop().await;
    assert_eq!(group.master().await, 1);

    let last = &mut group.brokers[1];
    flush(last).await;
    last.serves_audit(0..COUNT).await;
    last.restart_with("archiveIncarnation=second\nenableControllerMode=false")
        .await;
    last.send_audit(COUNT..COUNT + 1).await;
    last.serves_audit(0..COUNT + 1).await;
    assert_eq!(status_when(last, is_released).await.gaps, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_reports_that_its_replica_cannot_read_the_bucket() {
    let archive = TestArchive::new();
    let group = late_pair(&archive).await;
    let (master, replica) = (&group.brokers[0], &group.brokers[1]);
    flush(master).await;
    archive.take_away();
    assert!(replica.pull("G", ("T", 0), 0).await.bodies.is_empty());
    let status = status_when(master, |it| it.read_problem.is_some()).await;
    let message = status.read_problem.unwrap().message;
    assert!(message.contains(replica.address()), "{message}");
    archive.bring_back();
    assert_eq!(pull_from(replica, 0).await, list(0..100));
    status_when(master, |it| it.read_problem.is_none()).await;
}
