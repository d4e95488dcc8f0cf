//! Pops that no record holds yet when the master changes.

use std::cell::Cell;

use rmq_protocol::{
    body::BrokerReplicasInfo,
    header::{FENCE_WRITES, FenceWrites},
    remoting::{Command, request_code as code},
};
use rmq_testing::{eventually, soon};

use super::{
    super::{
        TestBroker, ok,
        pop_client::{ASK, Ask, GROUP, Message, TOPIC},
    },
    Group,
    popping::buffers_none,
};

const ONE: Ask = Ask { max: 1, ..ASK };
const ORDERED: Ask = Ask { order: true, ..ASK };

/// Two brokers in whose memory checkpoints stay, however slow the computer; also gives the master.
async fn with_messages(count: u32) -> (Group, usize) {
    let group = Group::start(2, "popCkStayBufferTime=600000\n", &[]).await;
    let master = group.in_sync(1).await;
    group.brokers[master].group(GROUP).await;
    group.send_all(TOPIC, 0..count).await;
    (group, master)
}

/// Pops `count` messages one by one and acks those with an odd number; gives the others.
async fn pop_and_ack_odd(broker: &TestBroker, count: u32) -> Vec<Message> {
    let mut open = Vec::new();
    for number in 0..count {
        let popped = broker.pop(&ONE).await;
        assert_eq!(popped.bodies(), [number.to_string()]);
        if number % 2 == 1 {
            broker.ack_all(&popped).await;
        } else {
            open.extend(popped.messages);
        }
    }
    open
}

/// Makes the other broker master, which the controller has the first one fence for.
pub(super) async fn switch_over(group: &Group, first: usize) -> usize {
    let ask = Command::request(code::CONTROLLER_GET_SYNC_STATE_DATA).with_body("[\"b\"]");
    let told = BrokerReplicasInfo::from_json(&group.control(ask).await.body).unwrap();
    let told = &told.replicas_info_table["b"];
    let mut members = told.in_sync_replicas.iter().map(|one| one.broker_id);
    let other = members.find(|id| Some(*id) != told.master_broker_id);
    let elect = Group::switchover(other.unwrap(), Some(told.master_epoch));
    group.control(elect).await;
    let moved = async || Some(group.master().await).filter(|now| *now != first);
    eventually("another broker leads", moved).await
}

/// Returns when the replica has the master's progress: a deletion is answered only then.
async fn replicate_progress(master: &TestBroker) {
    master.group("Other").await;
    let other = [("groupName", "Other")];
    ok(master
        .ask_with(code::DELETE_SUBSCRIPTIONGROUP, &other)
        .await);
}

pub(super) async fn fail_over(group: &mut Group, first: usize) -> usize {
    replicate_progress(&group.brokers[first]).await;
    group.brokers[first].kill();
    group.master().await
}

/// Nothing comes that was popped before, and an old handle still gives its message back.
async fn goes_on(group: &Group, master: usize, open: &[Message]) {
    let broker = &group.brokers[master];
    group.send(TOPIC, "new").await;
    assert_eq!(soon(broker.pop_waiting(&ASK)).await.bodies(), ["new"]);
    ok(broker.change(&open[1], 0).await.0);
    assert_eq!(soon(broker.pop_waiting(&ASK)).await.bodies(), ["2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn after_a_switchover_young_pops_have_records_and_what_was_acked_stays_away() {
    let (group, first) = with_messages(6).await;
    let open = pop_and_ack_odd(&group.brokers[first], 6).await;
    let second = switch_over(&group, first).await;
    assert!(buffers_none(&group.brokers[second]));
    goes_on(&group, second, &open).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn after_a_failover_young_pops_stay_invisible_also_through_a_switchover_back() {
    let (mut group, first) = with_messages(6).await;
    let open = pop_and_ack_odd(&group.brokers[first], 6).await;
    let second = fail_over(&mut group, first).await;
    group.brokers[first].start_again().await;
    assert_eq!(group.in_sync(1).await, second);
    goes_on(&group, switch_over(&group, second).await, &open).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn the_batch_of_an_ordered_group_holds_its_queue_at_the_next_master_until_it_is_acked() {
    for planned in [true, false] {
        let (mut group, first) = with_messages(3).await;
        let two = Ask { max: 2, ..ORDERED };
        let batch = group.brokers[first].pop(&two).await;
        assert_eq!(batch.bodies(), ["0", "1"]);
        let second = if planned {
            switch_over(&group, first).await
        } else {
            fail_over(&mut group, first).await
        };
        let broker = &group.brokers[second];
        assert!(broker.pop(&ORDERED).await.messages.is_empty());
        broker.ack_all(&batch).await;
        assert_eq!(soon(broker.pop_waiting(&ORDERED)).await.bodies(), ["2"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_ordered_batch_whose_time_was_cut_short_comes_again_at_the_next_master() {
    let (group, first) = with_messages(1).await;
    let long = Ask {
        invisible: 3_600_000,
        ..ORDERED
    };
    let batch = group.brokers[first].pop(&long).await;
    let changed = group.brokers[first].change(&batch.messages[0], 1_000).await;
    ok(changed.0);
    let broker = &group.brokers[switch_over(&group, first).await];
    assert_eq!(soon(broker.pop_waiting(&ORDERED)).await.bodies(), ["0"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_that_was_started_after_an_ordered_pop_is_told_of_its_batch_at_the_fence() {
    let (mut group, first) = with_messages(1).await;
    let long = Ask {
        invisible: 3_600_000,
        ..ORDERED
    };
    assert_eq!(group.brokers[first].pop(&long).await.bodies(), ["0"]);
    replicate_progress(&group.brokers[first]).await;
    // Changes that its file has not passed it would take over again at its start.
    let changes = [("topic", "rmq_sys_SYNC_BROKER_MEMBER_b"), ("queueId", "0")];
    let file = (group.brokers[1 - first].folder()).join("config/replicatedChanges.json");
    let passed = async || {
        let end = group.brokers[first].ask_with(code::GET_MAX_OFFSET, &changes);
        let (end, mark) = (ok(end.await), std::fs::read_to_string(&file).ok()?);
        (end.ext.get("offset") == Some(&mark)).then_some(())
    };
    eventually("the mark reaches the end", passed).await;
    group.brokers[1 - first].restart().await;
    assert_eq!(group.in_sync(1).await, first);
    replicate_progress(&group.brokers[first]).await;
    let broker = &group.brokers[switch_over(&group, first).await];
    assert!(broker.pop(&ORDERED).await.messages.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn what_was_acked_before_a_reset_comes_again_at_the_next_master() {
    let (mut group, first) = with_messages(6).await;
    pop_and_ack_odd(&group.brokers[first], 6).await;
    let second = fail_over(&mut group, first).await;
    group.brokers[first].start_again().await;
    group.in_sync(1).await;
    let reset = [
        ("topic", TOPIC),
        ("group", GROUP),
        ("timestamp", "0"),
        ("isForce", "true"),
    ];
    let broker = &group.brokers[second];
    let answer = broker.ask_with(code::INVOKE_BROKER_TO_RESET_OFFSET, &reset);
    ok(answer.await);
    let first_again = broker.pop(&ONE).await;
    assert_eq!(first_again.bodies(), ["0"]);
    broker.ack_all(&first_again).await;
    let third = switch_over(&group, second).await;
    let rest = soon(group.brokers[third].pop_waiting(&ASK)).await;
    assert_eq!(rest.bodies(), ["1", "2", "3", "4", "5"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_pop_that_waited_since_before_a_fence_gets_nothing_behind_it() {
    let (group, master) = with_messages(1).await;
    let broker = &group.brokers[master];
    // An ordered batch comes again without a write.
    let short = Ask {
        invisible: 2_000,
        poll: 20_000,
        ..ORDERED
    };
    assert_eq!(broker.pop(&short).await.bodies(), ["0"]);
    let fenced_at = Cell::new(i64::MAX);
    let fencing = async {
        let fields = [
            ("consumerGroup", GROUP),
            ("topic", TOPIC),
            ("queueId", "-1"),
        ];
        let waits = async || {
            let answer = broker.ask_with(code::POLLING_INFO, &fields).await;
            answer.ext.get("pollingNum") == Some("1")
        };
        eventually("the pop waits", waits).await;
        let fence = FenceWrites {
            operation: "test".into(),
            master_epoch: 1,
            millis: 10_000,
        };
        let fence = Command::request(FENCE_WRITES).with_header(&fence);
        ok(broker.call(fence).await);
        fenced_at.set(broker.now());
        std::future::pending().await
    };
    let popped = tokio::select! {
        popped = broker.pop(&short) => popped,
        never = fencing => never,
    };
    // On a slow computer it may have come before the fence.
    assert!(popped.messages.is_empty() || popped.header().pop_time <= fenced_at.get());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_ordered_batch_that_was_finished_just_before_a_failover_does_not_hold_its_queue() {
    for is_acked in [true, false] {
        let mut group = Group::start(2, "allAckInSyncStateSet=true\n", &[]).await;
        let first = group.in_sync(1).await;
        group.brokers[first].group(GROUP).await;
        group.send_all(TOPIC, 0..3).await;
        let broker = &group.brokers[first];
        let batch = broker.pop(&Ask { max: 2, ..ORDERED }).await;
        replicate_progress(broker).await;
        ok(broker.ack_of(&batch.messages[0]).await);
        if is_acked {
            ok(broker.ack_of(&batch.messages[1]).await);
        } else {
            ok(broker.change(&batch.messages[1], 0).await.0);
        }
        group.brokers[first].kill();
        let broker = &group.brokers[group.master().await];
        let next = soon(broker.pop_waiting(&ORDERED)).await;
        assert_eq!(next.bodies(), [if is_acked { "2" } else { "1" }]);
    }
}
