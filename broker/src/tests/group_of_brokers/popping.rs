//! Messages in flight when their master is lost.

use std::collections::BTreeSet;

use rmq_protocol::remoting::response_code;
use rmq_testing::{eventually, soon};

use super::{
    super::{
        TestBroker, ok,
        pop_client::{ASK, Ask, GROUP, TOPIC},
    },
    Group,
};

const SHORT: Ask = Ask {
    invisible: 5_000,
    ..ASK
};

/// Whether no checkpoint is in the broker's memory alone.
pub(super) fn buffers_none(broker: &TestBroker) -> bool {
    let page = broker.metrics();
    let mut lines = page.lines();
    let buffered = lines.find(|line| line.starts_with("rocketmq_pop_checkpoint_buffer_size"));
    buffered.is_some_and(|line| line.ends_with(" 0"))
}

/// Waits until every checkpoint is in the log.
async fn all_recorded(group: &Group, broker: usize) {
    let recorded = async || buffers_none(&group.brokers[broker]);
    eventually("the pops are recorded", recorded).await;
}

/// Two brokers with these settings and `count` messages, all popped for 5 s and every other one acked; also
/// gives the master.
async fn half_acked(lines: &str, count: u32) -> (Group, usize) {
    let group = Group::start(2, lines, &[]).await;
    let first = group.in_sync(1).await;
    group.brokers[first].group(GROUP).await;
    group.send_all(TOPIC, 0..count).await;
    let popped = group.brokers[first].pop(&SHORT).await;
    assert_eq!(popped.messages.len(), count as usize);
    for message in popped.messages.iter().step_by(2) {
        ok(group.brokers[first].ack_of(message).await);
    }
    (group, first)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn messages_in_flight_come_again_at_the_next_master_and_those_acked_do_not() {
    let (mut group, first) = half_acked("popCkStayBufferTime=10\n", 10).await;
    // The records are in the log, and what is acknowledged behind them is so with them.
    all_recorded(&group, first).await;
    group.send(TOPIC, "last").await;
    group.brokers[first].kill();
    let second = group.master().await;
    let wanted = BTreeSet::from(["1", "3", "5", "7", "9", "last"].map(str::to_owned));
    let mut seen = BTreeSet::new();
    while !wanted.is_subset(&seen) {
        let popped = group.brokers[second].pop_waiting(&SHORT).await;
        group.brokers[second].ack_all(&popped).await;
        seen.extend(popped.messages.into_iter().map(|one| one.body));
    }
    assert_eq!(seen, wanted);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_changed_invisible_time_holds_at_the_next_master() {
    let mut group = Group::start(2, "popCkStayBufferTime=10\n", &[]).await;
    let first = group.in_sync(1).await;
    group.brokers[first].group(GROUP).await;
    group.send_all(TOPIC, 0..1).await;
    let popped = group.brokers[first].pop(&ASK).await;
    all_recorded(&group, first).await;
    // Longer than before: a record of its own has to speak for it.
    let message = &popped.messages[0];
    let (answer, changed) = group.brokers[first].change(message, 700_000).await;
    ok(answer);
    group.brokers[first].kill();
    let second = group.master().await;
    let (old, _) = group.brokers[second].change(message, 0).await;
    assert_eq!(old.code, response_code::NO_MESSAGE);
    let (answer, _) = group.brokers[second].change(&changed, 0).await;
    ok(answer);
    let again = group.brokers[second].pop_waiting(&ASK).await;
    assert_eq!(again.bodies(), ["0"]);
}

/// What waited for the replica is written by the thread that hears that there is none: each record lets
/// go the next one.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_that_lost_its_replica_goes_on_with_what_was_acked_meanwhile() {
    const MESSAGES: u32 = 40;
    let mut group = Group::start(2, "popCkStayBufferTime=10\n", &[]).await;
    let master = group.in_sync(1).await;
    group.brokers[master].group(GROUP).await;
    group.send_all(TOPIC, 0..MESSAGES).await;
    group.brokers[1 - master].kill();
    let mut popped = Vec::new();
    for _ in 0..MESSAGES {
        let one = Ask { max: 1, ..ASK };
        popped.extend(group.brokers[master].pop(&one).await.messages);
    }
    let figures = |name: &str| {
        let page = group.brokers[master].metrics();
        let lines = page.lines().filter(|line| line.starts_with(name));
        let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u32>().ok());
        values.sum::<u32>()
    };
    let written = "rocketmq_pop_revive_in_message_total{";
    let all = async || figures(written) >= MESSAGES;
    eventually("all records are written", all).await;
    for message in &popped {
        ok(group.brokers[master].ack_of(message).await);
    }
    assert_eq!(group.in_sync(0).await, master);
    group.send(TOPIC, "last").await;
    let none = async || figures("rocketmq_pop_revive_lag{") == 0;
    eventually("nothing is left to revive", none).await;
    assert_eq!(
        group.brokers[master].pop_waiting(&ASK).await.bodies(),
        ["last"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn messages_whose_time_ended_while_the_whole_group_was_down_come_again() {
    let mut group = Group::start(2, "popCkStayBufferTime=10\n", &[]).await;
    let first = group.in_sync(1).await;
    group.brokers[first].group(GROUP).await;
    group.send_all(TOPIC, 0..10).await;
    let ask = Ask {
        invisible: 1_000,
        ..ASK
    };
    assert_eq!(group.brokers[first].pop(&ask).await.messages.len(), 10);
    all_recorded(&group, first).await;
    for broker in &mut group.brokers {
        broker.kill();
    }
    // The next master has to send them again before it knows what the other one holds.
    for broker in &mut group.brokers {
        broker.start_again().await;
    }
    let master = group.master().await;
    let mut seen = BTreeSet::new();
    while seen.len() < 10 {
        let popped = group.brokers[master].pop_waiting(&ASK).await;
        group.brokers[master].ack_all(&popped).await;
        seen.extend(popped.messages.into_iter().map(|one| one.body));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn messages_whose_checkpoint_was_in_the_lost_masters_memory_alone_are_not_lost() {
    let (mut group, first) = half_acked("popCkStayBufferTime=600000\n", 6).await;
    group.brokers[first].kill();
    let second = group.master().await;
    let mut missing = BTreeSet::from(["1", "3", "5"]);
    while !missing.is_empty() {
        let popped = soon(group.brokers[second].pop_waiting(&ASK)).await;
        missing.retain(|body| !popped.bodies().contains(body));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_killed_master_that_follows_another_one_keeps_no_marks_of_its_own_time() {
    let mut group = Group::start(2, "", &[]).await;
    let first = group.in_sync(1).await;
    group.brokers[first].group(GROUP).await;
    group.send_all(TOPIC, 0..1).await;
    assert_eq!(group.brokers[first].pop(&ASK).await.messages.len(), 1);
    let marks = group.brokers[first].folder().join("config/popInFlight");
    let bytes = || std::fs::metadata(&marks).unwrap().len();
    assert!(bytes() > 0);
    group.brokers[first].kill();
    group.master().await;
    group.brokers[first].start_again().await;
    group.in_sync(1).await;
    assert_eq!(bytes(), 0);
}
