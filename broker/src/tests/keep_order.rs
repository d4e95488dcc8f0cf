//! Topics that keep their order, on two broker groups with a NameServer.

mod crashes;
mod finished;
pub(super) mod remedy;
mod transactions;

use std::time::Duration;

use rmq_namesrv::NameServer;
use rmq_net::IoThreads;
use rmq_protocol::{
    body::TopicConfig,
    header::AckMessage,
    order::{
        CHANGE_ORDER, CHANGING, GET_ORDER, OrderChange, OrderPhase, OrderPlan, OrderStatus, STAMP,
        SYNC_ORDER,
    },
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;
use tempfile::TempDir;

use super::{
    TestBroker,
    name_server::name_server,
    ok,
    pop_client::{ASK, Ask},
    refused, send_header,
};
use crate::shared::Capability;

const KEEP: &str = "+keep.order=true";

fn topic(read_queue_nums: i32, write_queue_nums: i32) -> TopicConfig {
    TopicConfig {
        read_queue_nums,
        write_queue_nums,
        ..TopicConfig::named("T")
    }
}

impl TestBroker {
    fn plan(&self) -> OrderPlan {
        let topic = self.shared().tables.topic("T").unwrap();
        topic.kept_order.clone().unwrap().plan
    }

    async fn order_when(&self, holds: impl Fn(&OrderStatus) -> bool) -> OrderStatus {
        eventually("the state of the list", async || {
            let response = self.ask_with(GET_ORDER, &[("topic", "T")]).await;
            OrderStatus::from_json(&response.body).ok().filter(&holds)
        })
        .await
    }

    async fn order_in(&self, phase: OrderPhase, version: u64) -> OrderStatus {
        self.order_when(|it| (it.phase, it.version) == (phase, version))
            .await
    }

    /// Asks for a list of one queue on a group, or gives a blocker up.
    async fn change_order(&self, only: Option<&str>, give_up: Option<&str>) -> Command {
        let change = OrderChange {
            wanted: only.map(|group| [(group.to_owned(), 1)].into()),
            give_up: give_up.map(str::to_owned),
        };
        let request = Command::request(CHANGE_ORDER).with_ext("topic", "T");
        self.call(request.with_body(change.to_json())).await
    }

    async fn send_stamped(&self, version: &str, body: &'static str) -> Command {
        let request = Command::request(code::SEND_MESSAGE_V2).with_header(&send_header(("T", 0)));
        self.call(request.with_ext(STAMP, version).with_body(body))
            .await
    }

    async fn shown_to(&self, group: &str) -> Vec<String> {
        self.pull(group, ("T", 0), 0).await.bodies
    }

    async fn until_shown(&self, group: &str, bodies: &[&str]) {
        eventually("the messages", async || {
            self.shown_to(group).await == bodies
        })
        .await;
    }
}

/// `T` has one queue on each group, and only that of `a` is listed.
struct Pair {
    a: TestBroker,
    b: TestBroker,
    _names: (NameServer, IoThreads, TempDir),
}

impl Pair {
    async fn start(attributes: &str) -> Self {
        Self::start_with(attributes, "").await
    }

    async fn start_with(attributes: &str, settings: &str) -> Self {
        let (folder, io) = (
            TempDir::new().unwrap(),
            IoThreads::start(1, "names").unwrap(),
        );
        let names = name_server(&io, folder.path(), 0);
        let start = async |name: &str, writable| {
            let lines = format!(
                "namesrvAddr={}\nbrokerName={name}\n{settings}",
                names.local_addr()
            );
            let broker = TestBroker::start_with(&lines).await;
            ok(broker.put_topic(topic(1, writable), Some(attributes)).await);
            broker.group("G").await;
            broker.group("H").await;
            broker
        };
        let (a, b) = (start("a", 1).await, start("b", 0).await);
        a.order_in(OrderPhase::Stable, 1).await;
        Self {
            a,
            b,
            _names: (names, io, folder),
        }
    }

    /// The list has moved to `b`. `G` and `H` have read neither "old" on `a` nor "new" on `b`.
    async fn draining() -> Self {
        Self::draining_with("").await
    }

    async fn draining_with(settings: &str) -> Self {
        let pair = Self::start_with(KEEP, settings).await;
        pair.a.send("T", "old").await;
        for group in ["G", "H"] {
            pair.a.commit(group, ("T", 0), 0).await;
        }
        ok(pair.a.change_order(Some("b"), None).await);
        pair.b.order_in(OrderPhase::Draining, 2).await;
        ok(pair.b.send_stamped("2", "new").await);
        pair
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_group_passes_the_barrier_when_it_has_finished_the_old_part_even_after_a_kill() {
    let Pair { a, b, .. } = &mut Pair::draining().await;
    b.kill();
    b.start_again().await;
    let ordered = Ask { order: true, ..ASK };
    assert!(b.shown_to("H").await.is_empty());
    a.commit("H", ("T", 0), 1).await;
    b.until_shown("H", &["new"]).await;
    let old = a.pop(&ordered).await;
    let blockers = b.order_in(OrderPhase::Draining, 2).await.blockers;
    assert_eq!(
        (blockers.len(), &*blockers[0].group, blockers[0].messages),
        (1, "G", 1)
    );
    assert!(b.pop(&ordered).await.messages.is_empty());
    // The test client writes the name `b` into every handle.
    let own = |it: &mut AckMessage<'_>| it.extra_info = it.extra_info.replace(" b ", " a ").into();
    let ack = async { drop(ok(a.ack_as(&old.messages[0], own).await)) };
    let (new, ()) = tokio::join!(b.pop_waiting(&ordered), ack);
    assert_eq!(new.bodies(), ["new"]);
    b.order_in(OrderPhase::Stable, 2).await;
    assert!(
        b.metrics()
            .lines()
            .any(|it| it.starts_with("rocketmq_order_list_version") && it.ends_with(" 2"))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sends_by_an_old_list_are_refused_and_those_without_a_stamp_pause() {
    let Pair { a, b, .. } = &Pair::draining().await;
    refused(&a.send_stamped("1", "late").await, 14, CHANGING);
    refused(&b.send_stamped("1", "late").await, 14, CHANGING);
    refused(&b.send_to(("T", 0), "early", &[]).await, 14, "pause");
    assert!(
        b.order_when(|it| it.pause_millis_left > 0)
            .await
            .has_remoting_producers
    );
    for broker in [a, b] {
        broker.let_pass(Duration::from_secs(33));
    }
    b.send("T", "in time").await;
    refused(&a.send_to(("T", 0), "late", &[]).await, 14, "outdated");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_or_reset_group_is_gated_again_and_a_cleared_one_outlasts_an_outage() {
    let Pair { a, b, .. } = &mut Pair::draining().await;
    for group in ["G", "H"] {
        a.commit(group, ("T", 0), 1).await;
        b.until_shown(group, &["new"]).await;
    }
    b.group("late").await;
    assert!(b.shown_to("late").await.is_empty());
    b.broadcast("client", "radio", &["T"]).await;
    assert_eq!(b.shown_to("radio").await, ["new"]);
    let fields = [
        ("topic", "T"),
        ("group", "G"),
        ("timestamp", "0"),
        ("isForce", "true"),
    ];
    for broker in [&*a, &*b] {
        ok(broker
            .ask_with(code::INVOKE_BROKER_TO_RESET_OFFSET, &fields)
            .await);
    }
    assert!(b.pop(&ASK).await.messages.is_empty());
    a.stop().await;
    b.restart().await;
    b.order_when(|it| it.waits_for == ["broker group a has no master that responds"])
        .await;
    assert_eq!(b.shown_to("H").await, ["new"]);
    assert!(b.pop(&ASK).await.messages.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_change_waits_until_the_last_blocker_is_given_up_and_then_cuts_a_read() {
    let Pair { a, b, .. } = &Pair::draining().await;
    ok(b.change_order(Some("a"), None).await);
    refused(&b.change_order(None, Some("typo")).await, 29, "given up");
    refused(
        &b.change_order(None, Some("a")).await,
        29,
        "does not respond",
    );
    ok(b.change_order(None, Some("G")).await);
    b.until_shown("G", &["new"]).await;
    b.order_in(OrderPhase::Draining, 2).await;
    ok(b.change_order(None, Some("H")).await);
    a.order_in(OrderPhase::Draining, 3).await;
    ok(a.send_stamped("3", "newest").await);
    let pulled = a.pull("G", ("T", 0), 0).await;
    assert_eq!((pulled.bodies, pulled.next), (vec!["old".to_owned()], 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_waits_for_a_group_without_the_feature_and_can_be_cancelled() {
    let Pair { a, b, .. } = &Pair::start(KEEP).await;
    (b.shared().role.capabilities()).set_missing([Capability::Native].into_iter());
    refused(
        &b.put_topic(TopicConfig::named("U"), Some(KEEP)).await,
        14,
        "keepOrder",
    );
    refused(
        &a.change_order(Some("nobody"), None).await,
        29,
        "of this cluster",
    );
    ok(a.change_order(Some("b"), None).await);
    assert!(a.order_in(OrderPhase::Waiting, 1).await.waits_for[0].contains("is a Java broker"));
    a.send("T", "goes on").await;
    ok(a.change_order(Some("a"), None).await);
    a.order_in(OrderPhase::Stable, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_a_cancelled_change_would_have_added_hears_of_that() {
    let Pair { a, b, .. } = &Pair::start(KEEP).await;
    ok(b.put_topic(topic(0, 0), None).await);
    for (group, is_wanted) in [("b", true), ("a", false)] {
        ok(a.change_order(Some(group), None).await);
        eventually("the plan", async || b.plan().wanted.is_some() == is_wanted).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_old_list_opens_again_while_a_group_that_died_during_the_closing_is_away() {
    let Pair { a, b, .. } = &mut Pair::start(KEEP).await;
    b.kill();
    ok(a.change_order(Some("b"), None).await);
    let closed = OrderPlan {
        is_closed: true,
        ..a.plan()
    };
    let request = Command::request(SYNC_ORDER).with_ext("topic", "T");
    ok(a.call(request.with_body(closed.to_json())).await);
    refused(&a.send_stamped("1", "held").await, 14, CHANGING);
    eventually("a send", async || {
        a.let_pass(Duration::from_secs(10));
        a.send_stamped("1", "again").await.code == 0
    })
    .await;
    b.start_again().await;
    a.order_in(OrderPhase::Stable, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_of_reads_lifts_no_barrier() {
    let Pair { a, b, .. } = &Pair::draining().await;
    ok(a.put_topic(
        TopicConfig {
            perm: 2,
            ..topic(1, 0)
        },
        None,
    )
    .await);
    assert_eq!(b.order_when(|_| true).await.blockers.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_group_filters_out_or_began_behind_needs_no_commit() {
    let Pair { a, b, .. } = &Pair::draining().await;
    let mut beat = super::fixture::heartbeat("client", "G", &["T"]);
    beat.consumer_data_set[0].subscription_data_set[0].sub_string = "red".into();
    ok(a.ask_body(code::HEART_BEAT, beat.to_json()).await);
    b.until_shown("G", &["new"]).await;
    a.beat("client", "late", &["T"]).await;
    b.group("late").await;
    a.pull("late", ("T", 0), 1).await;
    b.until_shown("late", &["new"]).await;
    assert!(b.shown_to("H").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_master_that_has_just_started_does_not_rule_remoting_producers_out() {
    let Pair { a, .. } = &mut Pair::start(KEEP).await;
    a.order_when(|it| !it.has_remoting_producers).await;
    a.restart().await;
    assert!(a.order_when(|_| true).await.has_remoting_producers);
    a.let_pass(Duration::from_secs(33));
    a.order_when(|it| !it.has_remoting_producers).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn update_topic_changes_everything_but_the_list() {
    let Pair { a, .. } = &Pair::start(KEEP).await;
    for (read, write) in [(8, 8), (0, 1)] {
        refused(
            &a.put_topic(topic(read, write), None).await,
            29,
            "keeps its order",
        );
    }
    ok(a.put_topic(topic(2, 1), Some("+message.type=FIFO")).await);
    refused(&a.send_to(("T", 1), "unlisted", &[]).await, 14, "outdated");
    ok(a.put_topic(topic(8, 8), Some("-keep.order")).await);
    ok(a.send_to(("T", 7), "plain", &[]).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_that_is_restored_to_an_earlier_list_completes_the_change_before_it_serves() {
    let Pair { a, b, .. } = &mut Pair::start(KEEP).await;
    let earlier = a
        .shared()
        .tables
        .topic("T")
        .unwrap()
        .kept_order
        .clone()
        .unwrap();
    ok(a.change_order(Some("b"), None).await);
    b.order_in(OrderPhase::Stable, 2).await;
    eventually("the last plan", async || a.plan().floor == 2).await;
    b.stop().await;
    a.shared().edit_order("T", |it| *it = *earlier).unwrap();
    a.features().orders.mark_restored().unwrap();
    a.restart().await;
    a.order_when(|it| !it.waits_for.is_empty()).await;
    refused(&a.send_stamped("1", "late").await, 14, "confirmed");
    b.start_again().await;
    a.order_in(OrderPhase::Stable, 2).await;
    refused(&a.send_stamped("1", "late").await, 14, "outdated");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_parent_of_lite_topics_changes_only_when_none_has_unread_messages() {
    let Pair { a, .. } = &Pair::start("+keep.order=true,+message.type=LITE").await;
    ok(a.send_to(("T", 0), "unread", &[("__LITE_TOPIC", "chat")])
        .await);
    ok(a.change_order(Some("b"), None).await);
    assert_eq!(
        a.order_in(OrderPhase::Waiting, 1).await.blockers[0].group,
        "%LMQ%"
    );
    ok(a.change_order(None, Some("%LMQ%")).await);
    a.order_in(OrderPhase::Stable, 2).await;
}
