//! Quotas of topics and groups on one broker.
//!
//! A rate of one message a second and one large batch make a debt that outlasts a test, and a change of the quota
//! ends the waits. So no test depends on how fast time passes.

use std::{sync::Arc, time::Duration};

use rmq_net::{Client, ClientOptions, Connection};
use rmq_protocol::{
    body::{
        LimitUsage, Quota, QuotaEntry,
        QuotaKind::{self, ConsumerGroup, Topic},
        QuotaLimit::{
            self, ReadBytesPerSecond, ReadMessagesPerSecond, SendBytesPerSecond,
            SendMessagesPerSecond,
        },
        QuotaList, QuotaUsageList,
    },
    header::{
        GET_QUOTA_USAGE, LIST_QUOTAS, PULL_COMMIT_OFFSET, PULL_SUSPEND, SET_QUOTAS, SendMessageV1,
    },
    message::batch::{self, BatchItem},
    remoting::{Command, FLAG_ONEWAY, request_code as code},
};
use rmq_testing::{eventually, soon};
use tempfile::TempDir;

use super::{
    TestBroker,
    fixture::Pulled,
    ok,
    pop_client::{self, ASK, Ask},
    pull_header,
    rebuild::{archive_in, base_of, delete_topic, moment_of, rebuilt},
    refused, send_header,
};

pub(super) const HOLDS_LONG: &str = "quotaHoldMillis=60000\n";
/// So many messages at one a second make the next send wait, but not too long for [`HOLDS_LONG`].
pub(super) const LONG_DEBT: usize = 55;

pub(super) fn entry(kind: QuotaKind, name: &str, limits: &[(QuotaLimit, u64)]) -> QuotaEntry {
    let set = |quota: Quota, (limit, value): &(QuotaLimit, u64)| quota.with(*limit, Some(*value));
    QuotaEntry {
        kind,
        name: name.to_owned(),
        quota: limits.iter().fold(Quota::default(), set),
    }
}

fn set_request(quotas: Vec<QuotaEntry>) -> Command {
    Command::request(SET_QUOTAS).with_body(QuotaList { quotas }.to_json())
}

pub(super) fn send(topic: &str, body: &str) -> Command {
    Command::request(code::SEND_MESSAGE_V2)
        .with_header(&send_header((topic, 0)))
        .with_body(body.to_owned())
}

pub(super) fn batch_of(topic: &str, count: usize) -> Command {
    let mut body = Vec::new();
    let item = BatchItem {
        flag: 0,
        body: b"batch",
        properties: b"",
    };
    for _ in 0..count {
        assert!(batch::push(&mut body, &item));
    }
    Command::request(code::SEND_BATCH_MESSAGE)
        .with_header(&send_header((topic, 0)))
        .with_body(body)
}

/// Queues a request behind the earlier ones of its connection.
pub(super) fn start(
    conn: &Arc<Connection>,
    request: Command,
) -> impl Future<Output = Command> + use<> {
    let call = conn.start_call(request, Duration::from_mins(2)).unwrap();
    async { call.await.unwrap() }
}

impl TestBroker {
    pub(super) async fn quota(&self, kind: QuotaKind, name: &str, limits: &[(QuotaLimit, u64)]) {
        let request = set_request(vec![entry(kind, name, limits)]);
        ok(self.call(request).await);
    }

    pub(super) async fn quotas(&self) -> Vec<QuotaEntry> {
        let response = ok(self.ask(LIST_QUOTAS).await);
        QuotaList::from_json(&response.body).unwrap().quotas
    }

    pub(super) async fn usage(&self) -> QuotaUsageList {
        QuotaUsageList::from_json(&ok(self.ask(GET_QUOTA_USAGE).await).body).unwrap()
    }

    pub(super) async fn usage_of(&self, name: &str, limit: QuotaLimit) -> LimitUsage {
        let all = self.usage().await.usage.into_iter();
        let mut limits = all.filter(|it| it.name == name).flat_map(|it| it.limits);
        limits.find(|it| it.limit == limit).unwrap()
    }

    /// Waits until a quota holds a request.
    pub(super) async fn holds(&self) {
        eventually("a send is held", async || {
            self.usage().await.held_bytes != 0
        })
        .await;
    }

    pub(super) async fn connection(&self) -> Arc<Connection> {
        self.client().connection(self.address()).await.unwrap()
    }

    /// The bodies in `T` from an offset on, read without a group's quota.
    pub(super) async fn bodies_from(&self, offset: usize) -> Vec<String> {
        self.pull("H", ("T", 0), offset as i64).await.bodies
    }
}

/// A broker with the topics `T` and `U` and the groups `G` and `H`.
async fn running(lines: &str) -> TestBroker {
    let broker = TestBroker::to_pop(1, lines).await;
    broker.topic("U", 1).await;
    broker.group("H").await;
    broker
}

/// The next send to `T` is held.
async fn in_debt(lines: &str) -> TestBroker {
    let broker = running(&format!("{HOLDS_LONG}{lines}")).await;
    broker
        .quota(Topic, "T", &[(SendMessagesPerSecond, 1)])
        .await;
    ok(broker.call(batch_of("T", LONG_DEBT)).await);
    broker
}

/// `T` has two messages, and `G` has read the first, for which it would have to wait for minutes.
async fn in_read_debt(lines: &str, (kind, name): (QuotaKind, &str)) -> TestBroker {
    let broker = running(lines).await;
    broker.send("T", &"x".repeat(1000)).await;
    broker.send("T", "second").await;
    broker.quota(kind, name, &[(ReadBytesPerSecond, 1)]).await;
    assert_eq!(broker.pull("G", ("T", 0), 0).await.bodies.len(), 1);
    broker
}

fn long_pull(offset: i64, millis: i64) -> Command {
    let mut header = pull_header("G", ("T", 0), offset);
    header.sys_flag |= PULL_SUSPEND | PULL_COMMIT_OFFSET;
    (header.suspend_timeout_millis, header.commit_offset) = (millis, offset);
    Command::request(code::PULL_MESSAGE).with_header(&header)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_are_checked_as_a_whole_survive_a_kill_and_go_with_their_topic_or_group() {
    let mut broker = running("").await;
    let valid = vec![
        entry(QuotaKind::DefaultUser, "", &[(QuotaLimit::Topics, 0)]),
        entry(Topic, "T", &[(SendBytesPerSecond, 1)]),
        entry(ConsumerGroup, "G", &[(ReadMessagesPerSecond, 5)]),
    ];
    for (wrong, word) in [
        (entry(Topic, "U", &[(SendBytesPerSecond, 0)]), "between 1"),
        (
            entry(ConsumerGroup, "H", &[(SendBytesPerSecond, 1)]),
            "cannot have",
        ),
        (entry(Topic, "../U", &[(SendBytesPerSecond, 1)]), "U"),
    ] {
        let request = set_request([valid.clone(), vec![wrong]].concat());
        refused(&broker.call(request).await, 29, word);
    }
    assert_eq!(broker.quotas().await, []);
    ok(broker.call(set_request(valid.clone())).await);
    broker.kill();
    broker.start_again().await;
    assert_eq!(broker.quotas().await, valid);
    broker.send("T", &"x".repeat(1000)).await;
    refused(
        &broker.call(send("T", "x")).await,
        215,
        "sendBytesPerSecond=1",
    );

    delete_topic(&broker, "T").await;
    let group = [("groupName", "G")];
    ok(broker
        .ask_with(code::DELETE_SUBSCRIPTIONGROUP, &group)
        .await);
    assert_eq!(broker.quotas().await, valid[..1]);
    broker.send("T", "a new topic").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_log_brings_its_quotas_back() {
    let bucket = TempDir::new().unwrap();
    let source = running(&archive_in(&bucket)).await;
    source.quota(Topic, "T", &[(SendBytesPerSecond, 7)]).await;
    source.quota(Topic, "U", &[(SendBytesPerSecond, 8)]).await;
    let base = base_of(&source);
    source.quota(Topic, "U", &[]).await;
    source
        .quota(ConsumerGroup, "G", &[(ReadBytesPerSecond, 9)])
        .await;
    let (mut restored, _) = rebuilt(&source, (&base, moment_of(&source)), "").await;
    restored.start_again().await;
    assert_eq!(restored.quotas().await.len(), 2);
    assert_eq!(restored.quotas().await, source.quotas().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producers_that_exceed_a_quota_are_slowed_and_see_no_failure() {
    let broker = running(HOLDS_LONG).await;
    broker
        .quota(Topic, "T", &[(SendMessagesPerSecond, 100)])
        .await;
    let conn = broker.connection().await;
    let calls: Vec<_> = (0..150)
        .map(|number| start(&conn, send("T", &number.to_string())))
        .collect();
    for (number, call) in calls.into_iter().enumerate() {
        let stored = ok(call.await);
        assert_eq!(stored.ext.get("queueOffset"), Some(&*number.to_string()));
    }
    assert_eq!(broker.usage_of("T", SendMessagesPerSecond).await.refused, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_send_of_any_kind_that_would_wait_too_long_is_refused_with_the_name_of_the_quota() {
    let broker = running("").await;
    broker.topic("N%T", 1).await;
    broker
        .quota(Topic, "N%T", &[(SendMessagesPerSecond, 1)])
        .await;
    ok(broker.call(batch_of("N%T", 1000)).await);
    let long_names = SendMessageV1 {
        producer_group: "p".into(),
        topic: "N%T".into(),
        default_topic: "TBW102".into(),
        default_topic_queue_nums: 4,
        queue_id: 0,
        sys_flag: 0,
        born_timestamp: 1,
        flag: 0,
        properties: None,
        reconsume_times: None,
        unit_mode: false,
        max_reconsume_times: None,
        batch: false,
        broker_name: None,
    };
    let with = |properties: &str| send("N%T", "x").with_ext("i", properties);
    for request in [
        send("N%T", "x"),
        batch_of("N%T", 2),
        Command::request(code::SEND_MESSAGE)
            .with_header(&long_names)
            .with_body("x"),
        send("T", "x").with_ext("nsd", "true").with_ext("ns", "N"),
        with("DELAY\u{1}1"),
        with("TIMER_DELAY_SEC\u{1}1"),
        with("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p"),
    ] {
        let quota = "the topic N%T has reached its quota sendMessagesPerSecond=1";
        refused(&broker.call(request).await, 215, quota);
    }
    broker.send("T", "another topic").await;
    let usage = broker.usage().await.usage;
    let reason = usage[0].reason().unwrap();
    assert_eq!((reason.limit, reason.refused), (SendMessagesPerSecond, 7));
    let metrics = broker.metrics();
    let mut series = metrics
        .lines()
        .filter(|it| it.starts_with("rocketmq_quota_refused_total"));
    assert!(series.any(|it| it.contains(r#"name="N%T""#) && it.ends_with(" 7")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_sends_keep_their_producers_order_and_nothing_else_waits_behind_them() {
    let broker = in_debt("").await;
    let conn = broker.connection().await;
    let first = start(&conn, send("T", "first"));
    let mut one_way = send("T", "one-way");
    one_way.flag |= FLAG_ONEWAY;
    conn.send(&one_way).unwrap();
    let unlimited = start(&conn, send("U", "behind"));
    let last = start(&conn, send("T", "last"));

    // All of these use the same connection.
    ok(broker
        .call(send("U", "another producer").with_ext("a", "q"))
        .await);
    broker.beat("client", "G", &["T"]).await;
    broker.commit("H", ("T", 0), 1).await;
    let popped = broker.pop(&ASK).await;
    ok(broker
        .call(pop_client::ack_request(&popped.messages[0], |_| {}))
        .await);
    let offset = broker.pull("H", ("T", 0), 0).await.offsets[0];
    ok(broker.send_back("H", &offset.to_string(), "1").await);
    ok(broker
        .call(send("%RETRY%G", "sent back").with_ext("i", "RETRY_TOPIC\u{1}T"))
        .await);
    assert_eq!(broker.bodies_from(LONG_DEBT).await, [""; 0]);
    assert_eq!(
        broker.pull("H", ("U", 0), 0).await.bodies,
        ["another producer"]
    );
    assert!(
        broker
            .usage_of("T", SendMessagesPerSecond)
            .await
            .throttled_millis
            > 0
    );

    broker.quota(Topic, "T", &[]).await;
    for call in [first, unlimited, last] {
        ok(call.await);
    }
    assert_eq!(
        broker.bodies_from(LONG_DEBT).await,
        ["first", "one-way", "last"]
    );
    eventually("no send is held", async || {
        broker.usage().await.held_bytes == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_quota_holds_at_most_a_quarter_of_the_bytes_that_all_may_hold() {
    let broker = in_debt("quotaHeldBytesMax=40000").await;
    broker
        .quota(Topic, "U", &[(SendMessagesPerSecond, 1)])
        .await;
    ok(broker.call(batch_of("U", LONG_DEBT)).await);
    let (conn, large) = (broker.connection().await, "x".repeat(10_000));
    let held = start(&conn, send("T", &large));
    refused(&broker.call(send("T", "x")).await, 215, "quotaHeldBytesMax");
    let other = |body: &str| send("U", body).with_ext("a", "q");
    refused(
        &broker.call(other(&large.repeat(3))).await,
        215,
        "quotaHeldBytesMax",
    );
    let neighbour = start(&conn, other(&large));
    assert!((20_000..=40_000).contains(&broker.usage().await.held_bytes));
    broker.quota(Topic, "T", &[]).await;
    ok(held.await);
    ok(neighbour.await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_held_one_way_send_outlives_its_connection_and_a_stop_while_an_abandoned_one_does_not() {
    let mut broker = in_debt("").await;
    let client = Client::new(ClientOptions::default());
    let conn = client.connection(broker.address()).await.unwrap();
    conn.send(&send("T", "abandoned")).unwrap();
    client
        .notify(broker.address(), send("T", "one-way"))
        .await
        .unwrap();
    let beat = super::fixture::heartbeat("gone", "G", &["T"]).to_json();
    ok(start(&conn, Command::request(code::HEART_BEAT).with_body(beat)).await);
    conn.close();
    let group = [("consumerGroup", "G")];
    eventually("the group is empty", async || {
        broker
            .ask_with(code::GET_CONSUMER_LIST_BY_GROUP, &group)
            .await
            .code
            != 0
    })
    .await;
    broker.restart().await;
    assert_eq!(broker.bodies_from(LONG_DEBT).await, ["one-way"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pull_over_a_quota_commits_at_once_and_waits_until_the_quota_allows_it() {
    for subject in [(ConsumerGroup, "G"), (Topic, "T")] {
        let broker = in_read_debt("", subject).await;
        let pull = start(&broker.connection().await, long_pull(1, 100_000));
        broker.holds().await;
        let committed = || broker.shared().tables.offsets().committed("T", "G", 0);
        assert_eq!(committed(), Some(1));
        broker.commit("G", ("T", 0), 2).await;
        broker.quota(subject.0, subject.1, &[]).await;
        assert_eq!(Pulled::from(pull.await).bodies, ["second"]);
        assert_eq!(committed(), Some(2));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_whose_turn_does_not_come_is_empty_if_it_polls_and_refused_otherwise() {
    let broker = in_read_debt("quotaHoldMillis=10", (ConsumerGroup, "G")).await;
    let missed = Pulled::from(broker.call(long_pull(1, 10)).await);
    assert_eq!((missed.answer.code, missed.next), (20, 1));
    assert_eq!(
        broker.pop(&Ask { poll: 200, ..ASK }).await.command.code,
        210
    );
    let quota = "the consumer group G has reached its quota readBytesPerSecond=1";
    refused(&broker.pull("G", ("T", 0), 1).await.answer, 215, quota);
    refused(&broker.pop(&ASK).await.command, 215, quota);
    assert_eq!(broker.pull("G", ("T", 0), 2).await.answer.code, 19);
    assert_eq!(broker.bodies_from(1).await, ["second"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_polls_that_a_message_wakes_wait_for_the_quota_too() {
    let broker = in_read_debt("", (ConsumerGroup, "G")).await;
    let conn = broker.connection().await;
    let pull = start(&conn, long_pull(2, 100_000));
    let ask = Ask {
        topic: "U",
        poll: 100_000,
        ..ASK
    };
    let pop = start(&conn, pop_client::request(&ask));
    assert_eq!(broker.usage().await.held_bytes, 0);
    broker.send("T", "pulled").await;
    broker.holds().await;
    let one = broker.usage().await.held_bytes;
    broker.send("U", "popped").await;
    eventually("another send is held", async || {
        broker.usage().await.held_bytes != one
    })
    .await;
    broker
        .quota(ConsumerGroup, "G", &[(ReadBytesPerSecond, 1 << 20)])
        .await;
    assert_eq!(Pulled::from(pull.await).bodies, ["pulled"]);
    assert_eq!(pop_client::read(pop.await).bodies(), ["popped"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_get_every_message_in_reads_that_are_shortened_to_the_quota() {
    let broker = running(HOLDS_LONG).await;
    ok(broker.call(batch_of("T", 40)).await);
    for group in ["G", "H"] {
        broker
            .quota(ConsumerGroup, group, &[(ReadMessagesPerSecond, 40)])
            .await;
    }
    let (mut pulled, mut popped) = (0, 0);
    soon(async {
        while pulled < 40 {
            let count = broker.bodies_from(pulled).await.len();
            assert!((1..=20).contains(&count), "{count}");
            pulled += count;
        }
        while popped < 40 {
            let count = broker.pop(&ASK).await.messages.len();
            assert!((1..=20).contains(&count), "{count}");
            popped += count;
        }
    })
    .await;
    assert_eq!((pulled, popped), (40, 40));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_show_a_bounded_number_of_quotas_and_among_them_those_that_throttle() {
    let broker = running("").await;
    let limit = [(SendMessagesPerSecond, 1)];
    let idle = (0..300).map(|number| entry(Topic, &format!("A{number}"), &limit));
    let quotas = idle.chain([entry(Topic, "T", &limit)]).collect();
    ok(broker.call(set_request(quotas)).await);
    ok(broker.call(batch_of("T", 1000)).await);
    refused(&broker.call(send("T", "x")).await, 215, "quota");
    let metrics = broker.metrics();
    let of = |name| {
        metrics
            .lines()
            .filter(move |it: &&str| it.split('{').next() == Some(name))
    };
    assert_eq!(of("rocketmq_quota_limit").count(), 200);
    assert!(of("rocketmq_quota_limit").any(|it| it.contains(r#"name="T""#)));
    assert!(of("rocketmq_quota_omitted").any(|it| it.ends_with(" 101")));
    assert_eq!(broker.usage().await.usage.len(), 301);
}
