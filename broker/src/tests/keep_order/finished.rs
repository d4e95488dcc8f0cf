//! The time after a change of the list, while the old part is retained.

use rmq_protocol::{
    body::ConsumeStatsList,
    header::POP_INIT_MAX,
    order::{CHANGE_ORDER, OrderChange, OrderPhase},
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;

use super::{ASK, Ask, KEEP, Pair, ok, topic};

/// As [`Pair::draining`], after both consumer groups have read "old".
async fn finished() -> Pair {
    let pair = Pair::draining().await;
    for group in ["G", "H"] {
        pair.a.commit(group, ("T", 0), 1).await;
    }
    pair.a.order_in(OrderPhase::Stable, 2).await;
    pair
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_began_at_the_end_without_a_commit_outlasts_a_restart_of_a_former_broker() {
    let Pair { a, b, .. } = &mut finished().await;
    for broker in [&*a, &*b] {
        broker.beat("client", "late", &["T"]).await;
    }
    a.pull("late", ("T", 0), 1).await;
    b.until_shown("late", &["new"]).await;
    a.kill();
    a.start_again().await;
    let status = b.order_when(|it| it.waits_for.is_empty()).await;
    assert_eq!(status.blockers, []);
    assert_eq!(b.shown_to("late").await, ["new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_skips_its_backlog_reads_on_while_a_broker_group_is_away() {
    let Pair { a, b, .. } = &mut finished().await;
    a.stop().await;
    for time in [-1, b.now() + 1000] {
        let time = time.to_string();
        let fields = [
            ("topic", "T"),
            ("group", "G"),
            ("timestamp", &time),
            ("isForce", "true"),
        ];
        ok(b.ask_with(code::INVOKE_BROKER_TO_RESET_OFFSET, &fields)
            .await);
        ok(b.send_stamped("2", "later").await);
        assert_eq!(b.pop(&ASK).await.bodies(), ["later"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_reopens_where_it_closed_for_a_group_that_began_meanwhile() {
    let Pair { a, .. } = &Pair::start(KEEP).await;
    let change_to = async |queues: u32, version| {
        let change = OrderChange {
            wanted: Some([("a".to_owned(), queues)].into()),
            give_up: None,
        };
        let request = Command::request(CHANGE_ORDER).with_ext("topic", "T");
        ok(a.call(request.with_body(change.to_json())).await);
        a.order_in(OrderPhase::Stable, version).await;
    };
    ok(a.put_topic(topic(2, 1), None).await);
    change_to(2, 2).await;
    a.let_pass(std::time::Duration::from_secs(33));
    ok(a.send_to(("T", 1), "old", &[]).await);
    change_to(1, 3).await;
    a.commit("H", ("T", 1), 0).await;
    ok(a.put_topic(topic(1, 1), None).await);
    a.commit("G", ("T", 0), 0).await;
    ok(a.put_topic(topic(2, 1), None).await);
    let offsets = a.shared().tables.offsets();
    assert_eq!(offsets.committed("T", "G", 1), Some(1));
    assert_eq!(offsets.committed("T", "H", 1), Some(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_group_reopens_where_it_closed_for_the_readers_of_the_others() {
    let Pair { a, b, .. } = &finished().await;
    ok(a.put_topic(topic(0, 0), None).await);
    b.group("late").await;
    b.commit("late", ("T", 0), 1).await;
    ok(a.put_topic(topic(1, 0), None).await);
    let start = async || a.shared().tables.offsets().committed("T", "late", 0);
    assert_eq!(eventually("the group has an offset", start).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unread_messages_in_queues_that_take_no_sends_count_as_lag() {
    let Pair { a, .. } = &Pair::draining().await;
    let response = ok(a
        .ask_with(code::GET_BROKER_CONSUME_STATS, &[("isOrder", "false")])
        .await);
    assert_eq!(
        ConsumeStatsList::from_json(&response.body)
            .unwrap()
            .total_diff,
        2
    );
}

/// The list has grown to both groups. `a` leads it and holds "old" in a queue that is not young; `b` holds "new".
async fn grown() -> Pair {
    let pair = Pair::start_with(KEEP, "accessMessageInMemoryMaxRatio=0").await;
    pair.a.send("T", "old").await;
    let change = OrderChange {
        wanted: Some([("a".to_owned(), 1), ("b".to_owned(), 1)].into()),
        give_up: None,
    };
    let request = Command::request(CHANGE_ORDER).with_ext("topic", "T");
    ok(pair.a.call(request.with_body(change.to_json())).await);
    pair.b.order_in(OrderPhase::Stable, 2).await;
    ok(pair.b.send_stamped("2", "new").await);
    // A round takes the request when it begins, so the first is over when the second begins.
    let shared = pair.b.shared();
    for _ in 0..2 {
        shared.note_held_back("T");
        crate::shared::Subsystem::wake(&*pair.b.features().orders);
        eventually("a round", async || {
            shared.reads.ordered.awaited.lock().is_empty()
        })
        .await;
    }
    pair
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_the_leader_is_away_a_new_group_reads_from_the_end_and_one_from_the_start_waits() {
    let Pair { a, b, .. } = &mut grown().await;
    a.kill();
    b.commit("H", ("T", 0), 0).await;
    b.commit("G", ("T", 0), 1).await;
    ok(b.send_stamped("2", "newer").await);
    eventually("the message", async || {
        b.pull("G", ("T", 0), 1).await.bodies == ["newer"]
    })
    .await;
    assert!(b.shown_to("H").await.is_empty());
    a.start_again().await;
    for (group, start) in [("G", 1), ("H", 0)] {
        let offset = async || a.shared().tables.offsets().committed("T", group, 0);
        assert_eq!(eventually("an offset", offset).await, start, "{group}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_group_does_not_wait_for_a_broker_group_without_old_messages() {
    let Pair { a, b, .. } = &mut grown().await;
    b.kill();
    ok(a.send_stamped("2", "newer").await);
    assert_eq!(a.shown_to("G").await, ["old"]);
    a.commit("G", ("T", 0), 1).await;
    a.until_shown("G", &["old", "newer"]).await;
    let fields = [("topic", "T"), ("group", "G"), ("timestamp", "0")];
    ok(a.ask_with(code::INVOKE_BROKER_TO_RESET_OFFSET, &fields)
        .await);
    assert_eq!(a.pop(&ASK).await.bodies(), ["old"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pop_from_the_end_gets_no_message_from_before_a_finished_change() {
    let Pair { a, .. } = &grown().await;
    let latest = Ask {
        init: POP_INIT_MAX,
        ..ASK
    };
    assert!(a.pop(&latest).await.messages.is_empty());
    ok(a.send_stamped("2", "newer").await);
    eventually("the message", async || {
        a.pop(&latest).await.bodies() == ["newer"]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_commits_an_offset_in_the_old_part_is_gated_again() {
    let Pair { a, b, .. } = &finished().await;
    b.until_shown("G", &["new"]).await;
    a.commit("G", ("T", 0), 0).await;
    b.until_shown("G", &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_reopens_where_it_closed_while_its_readers_are_unknown() {
    let Pair { a, b, .. } = &mut finished().await;
    ok(a.put_topic(topic(0, 0), None).await);
    eventually("a is not needed", async || b.plan().former.is_empty()).await;
    b.kill();
    ok(a.put_topic(topic(1, 0), None).await);
    a.group("late").await;
    let fields = [("topic", "T"), ("consumerGroup", "late"), ("queueId", "0")];
    let response = ok(a.ask_with(code::QUERY_CONSUMER_OFFSET, &fields).await);
    assert_eq!(response.ext.get("offset"), Some("1"));
    let late = Ask {
        group: "late",
        ..ASK
    };
    assert!(a.pop(&late).await.messages.is_empty());
}
