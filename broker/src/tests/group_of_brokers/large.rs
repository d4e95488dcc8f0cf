//! What a change of master does not wait for, however large or old the group is.

use futures::future::join_all;
use rmq_protocol::{
    header::{FENCE_WRITES, FenceWrites},
    remoting::{Command, request_code as code, response_code},
};
use rmq_testing::eventually;
use rmq_types::pop::revive_topic;

use super::{
    super::{
        TestBroker, ok,
        pop_client::{ASK, Ask, GROUP, Message, TOPIC},
        refused, summary,
    },
    Group,
    forwarding::fence,
    pop_handover::switch_over,
};
use crate::{
    pop::{
        RELEASE_MAX,
        handler::respond_without_messages,
        recovery::{SLICE, resume},
    },
    shared::{Subsystem as _, change_log},
};

const LINES: &str = "forwardHoldMillis=60000\npopCkStayBufferTime=100\n";

/// Two members, of which the first is master.
async fn pair() -> Group {
    let mut group = Group::start(1, LINES, &[]).await;
    group.in_sync(0).await;
    group.join(LINES).await;
    assert_eq!(group.in_sync(1).await, 0);
    group
}

/// More pops than a promotion recovers before it takes sends.
async fn pop_many(master: &TestBroker) -> Vec<Message> {
    master.topic(TOPIC, 1).await;
    master.group(GROUP).await;
    for response in join_all((0..=SLICE).map(|_| master.send(TOPIC, "old"))).await {
        ok(response);
    }
    let mut popped = Vec::new();
    while popped.len() <= SLICE {
        popped.extend(master.pop_waiting(&Ask { max: 1, ..ASK }).await.messages);
    }
    popped
}

fn revive_records(broker: &TestBroker) -> usize {
    let ends = broker.shared().store.next_queue_offsets(&revive_topic("c"));
    ends.iter().sum::<i64>() as usize
}

/// The second member has become master, and its recovery advances only in [`finish_recovery`].
async fn recovering() -> (Group, Vec<Message>) {
    let group = pair().await;
    let popped = pop_many(&group.brokers[0]).await;
    let has_all = async || revive_records(&group.brokers[1]) == popped.len();
    eventually("the replica has a record of each pop", has_all).await;
    group.brokers[1].features().pops.stop();
    assert_eq!(switch_over(&group, 0).await, 1);
    assert!(group.brokers[1].features().pops.recovery.is_running());
    (group, popped)
}

async fn finish_recovery(master: &TestBroker) {
    let pops = &master.features().pops;
    eventually("the pops are recovered", async || {
        resume(pops);
        !pops.recovery.is_running()
    })
    .await;
}

fn in_flight(master: &TestBroker) -> usize {
    let pops = &master.features().pops;
    pops.inspect(TOPIC, GROUP, 0, |queue| queue.figures().in_flight)
        .unwrap_or(0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_second_fence_does_not_close_the_log_while_the_first_is_writing_pops() {
    let group = Group::start(1, "popCkStayBufferTime=600000\n", &[]).await;
    let master = &group.brokers[group.in_sync(0).await];
    let popped = pop_many(master).await;
    tokio::join!(fence(master, 10_000), fence(master, 10_000));
    assert_eq!(revive_records(master), popped.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_master_takes_sends_before_its_pops_are_recovered_and_holds_pops_and_acks() {
    let (group, popped) = recovering().await;
    let master = &group.brokers[1];
    let send_and_finish = async {
        ok(master.send(TOPIC, "new").await);
        assert_eq!(in_flight(master), 0);
        finish_recovery(master).await;
    };
    let (ack, next, ()) = tokio::join!(
        master.ack_of(&popped[0]),
        master.pop_waiting(&ASK),
        send_and_finish
    );
    ok(ack);
    assert_eq!(next.bodies(), ["new"]);
    assert_eq!(in_flight(master), popped.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_pop_and_a_summary_are_refused_by_name_if_the_recovery_outlasts_the_hold() {
    let (group, _) = recovering().await;
    let master = &group.brokers[1];
    let change = master.ask_body(code::UPDATE_BROKER_CONFIG, "forwardHoldMillis=1");
    ok(change.await);
    let response = master.pop(&ASK).await.command;
    refused(&response, response_code::SYSTEM_BUSY, "still restoring");
    let response = master.call(summary::request("groups")).await;
    refused(&response, response_code::SYSTEM_BUSY, "still restoring");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn requests_that_wait_for_a_recovery_take_no_slots_of_the_workers() {
    const ACKS: usize = 8;
    let (group, popped) = recovering().await;
    let master = &group.brokers[1];
    let two_slots = "adminBrokerThreadPoolQueueCapacity=2";
    ok(master.ask_body(code::UPDATE_BROKER_CONFIG, two_slots).await);
    let acks = join_all(popped[..ACKS].iter().map(|it| master.ack_of(it)));
    let send_and_finish = async {
        ok(master.send(TOPIC, "behind the acks").await);
        finish_recovery(master).await;
    };
    let (responses, ()) = tokio::join!(acks, send_and_finish);
    for response in responses {
        ok(response);
    }
    assert_eq!(in_flight(master), popped.len() - ACKS);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_switchover_does_not_begin_before_the_master_has_recovered_its_pops() {
    let (group, _) = recovering().await;
    let master = &group.brokers[1];
    let change = master.ask_body(code::UPDATE_BROKER_CONFIG, "forwardHoldMillis=1");
    ok(change.await);
    let fence = Command::request(FENCE_WRITES).with_header(&FenceWrites {
        operation: "test".into(),
        master_epoch: master.shared().role.member().unwrap().epoch().get(),
        millis: 10_000,
    });
    let response = master.call(fence.clone()).await;
    refused(&response, response_code::SYSTEM_BUSY, "still restoring");
    finish_recovery(master).await;
    ok(master.call(fence).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn waiting_pops_are_all_released_but_in_slices() {
    const QUEUES: i32 = 3;
    const POPS: usize = 2 * RELEASE_MAX + 1;
    let master = TestBroker::start().await;
    master.topic(TOPIC, QUEUES).await;
    master.group(GROUP).await;
    let ask = |queue| Ask {
        queue,
        poll: 300_000,
        born: master.now(),
        ..ASK
    };
    let asks: Vec<Ask> = (0..QUEUES).cycle().take(POPS).map(ask).collect();
    let pops = &master.features().pops;
    let release = async {
        eventually("all pops wait", async || pops.waits.count() == POPS).await;
        pops.waits.outdate();
        let slice = pops.waits.take_outdated();
        assert!(slice.len() <= RELEASE_MAX, "{}", slice.len());
        for held in &slice {
            respond_without_messages(master.shared(), held);
        }
    };
    let calls = join_all(asks.iter().map(|ask| master.pop(ask)));
    let (responses, ()) = tokio::join!(calls, release);
    for response in responses {
        assert_eq!(response.command.code, response_code::POLLING_TIMEOUT);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_master_that_is_replaced_during_its_recovery_leaves_every_pop_to_the_next() {
    let (group, popped) = recovering().await;
    group.in_sync(1).await;
    resume(&group.brokers[1].features().pops);
    let master = &group.brokers[switch_over(&group, 1).await];
    ok(master.ack_of(&popped[0]).await);
    assert_eq!(in_flight(master), popped.len() - 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_topic_that_is_made_again_during_a_recovery_inherits_no_pop() {
    let (group, _) = recovering().await;
    let master = &group.brokers[1];
    let topic = [("topic", TOPIC)];
    ok(master.ask_with(code::DELETE_TOPIC_IN_BROKER, &topic).await);
    master.topic(TOPIC, 1).await;
    ok(master.send(TOPIC, "new").await);
    finish_recovery(master).await;
    assert_eq!(in_flight(master), 0);
    assert_eq!(master.pop_waiting(&ASK).await.bodies(), ["new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_member_has_applied_the_old_offset_changes_when_it_is_in_sync() {
    const CHANGES: i64 = 200;
    let lines = "flushDiskType=ASYNC_FLUSH\n";
    let mut group = Group::start(1, lines, &[]).await;
    group.in_sync(0).await;
    let master = group.brokers[0].shared();
    for offset in 0..CHANGES {
        for reader in 0..100 {
            let name = format!("{reader:0>200}");
            master.tables.offsets().commit(TOPIC, &name, 0, offset);
        }
        change_log::replicate_progress(master);
    }
    group.join(lines).await;
    let late = group.brokers[1].shared();
    let master = group.brokers[0].shared().role.member().unwrap();
    let has_joined = async || master.with_master(|it, _| it.set().len()) == Some(2);
    eventually("the member is in the set", has_joined).await;
    let applied = late.tables.offsets().committed(TOPIC, &"0".repeat(200), 0);
    assert!(applied >= Some(CHANGES - 20), "{applied:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_late_member_copies_tables_of_many_pages_and_has_begun_its_queues_before_it_leads() {
    let lines = "syncFromLastFile=true\n";
    let mut group = Group::start(1, lines, &[]).await;
    group.in_sync(0).await;
    let names: Vec<_> = (0..20).map(|number| format!("N{number}")).collect();
    for name in &names {
        group.send(name, "old").await;
        group.brokers[0].group(name).await;
        group.brokers[0].commit(name, (name, 0), 1).await;
    }
    for _ in 0..5 {
        group.send(TOPIC, &"x".repeat(1 << 20)).await;
    }
    group.join(lines).await;
    group.in_sync(1).await;
    let late = group.brokers[1].shared();
    assert!(late.store.min_offset().get() > 0);
    assert!(
        late.role
            .member()
            .unwrap()
            .change_log()
            .taking
            .lock()
            .had_whole
    );
    for name in &names {
        assert!(late.tables.topics().contains(name) && late.tables.groups().contains(name));
        assert_eq!(late.tables.offsets().committed(name, name, 0), Some(1));
        assert_eq!(late.store.next_queue_offset(name, 0), Some(1));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_new_master_writes_no_snapshot_while_that_of_the_last_one_is_recent() {
    let group = pair().await;
    for _ in 0..5 {
        group.send(TOPIC, &"x".repeat(1 << 20)).await;
    }
    let snapshot = || {
        let member = group.brokers[1].shared().role.member().unwrap();
        *member.change_log().snapshot.lock()
    };
    let applied = eventually("the replica applies a snapshot", async || snapshot()).await;
    switch_over(&group, 0).await;
    assert_eq!(snapshot(), Some(applied));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_change_of_master_begins_a_head_start_on_every_member_and_the_first_election_does_not() {
    let group = pair().await;
    let has_begun = |broker: &TestBroker| {
        let member = broker.shared().role.member().unwrap();
        member.master_changed_at().is_some()
    };
    assert!(!group.brokers.iter().any(has_begun));
    switch_over(&group, 0).await;
    let all_know = async || group.brokers.iter().all(has_begun);
    eventually("every member notes the change", all_know).await;
}
