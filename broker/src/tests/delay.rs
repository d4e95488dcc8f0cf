//! Delay levels: a message rests in the schedule topic, then comes to its own; retries with delay.

use std::time::Duration;

use rmq_protocol::{
    body::{BrokerStatsData, DelayOffsets, QueryConsumeQueueResponse},
    remoting::request_code as code,
};
use rmq_testing::eventually;
use rmq_types::limits::PROPERTIES_BYTES_MAX;

use super::{TestBroker, ok};

const SCHEDULE: &str = "SCHEDULE_TOPIC_XXXX";
/// Longest wait for a message that is due soon.
const SOON: i64 = 25_000;

impl TestBroker {
    /// Waits until a level reports this progress, and makes its deliveries readable under `SYNC_FLUSH` too.
    pub(super) async fn delivers_level(&self, level: u32, progress: &str) {
        let key = format!("scheduleMessageOffset_{level}");
        self.reports(&key, progress).await;
        self.shared().store.flush().unwrap();
    }
}

async fn count(broker: &TestBroker, name: &str, key: &str) -> i64 {
    let fields = [("statsName", name), ("statsKey", key)];
    let answer = broker.ask_with(code::VIEW_BROKER_STATS_DATA, &fields).await;
    if answer.code != 0 {
        return 0;
    }
    BrokerStatsData::from_json(&answer.body)
        .unwrap()
        .stats_minute
        .sum
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delayed_message_comes_to_its_topic_after_its_level_and_not_before() {
    let broker = TestBroker::start_with("messageDelayLevel=1s 2s").await;
    broker.topic("T", 2).await;
    broker.group("G").await;
    broker.send("T", "before").await;
    let before = broker.pull("G", ("T", 0), 0).await.stored_at[0];
    let pairs = [("DELAY", "1"), ("TAGS", "a"), ("k", "v")];
    ok(broker.send_to(("T", 1), "later", &pairs).await);
    let rests = broker.pull("G", (SCHEDULE, 0), 0).await;
    assert_eq!(rests.bodies, ["later"]);
    assert_eq!(rests.property(0, "REAL_TOPIC"), Some("T"));
    assert_eq!(rests.property(0, "REAL_QID"), Some("1"));
    let came = broker.pull_for("G", ("T", 1), 0, SOON).await;
    assert_eq!(came.bodies, ["later"]);
    // By the broker's own times, whatever the test's computer does meanwhile.
    assert!(came.stored_at[0] - before >= 1_000);
    assert_eq!(came.property(0, "DELAY"), Some("1"));
    assert_eq!(came.property(0, "TAGS"), Some("a"));
    assert_eq!(came.property(0, "k"), Some("v"));
    // Counted where it was stored, as in Java; the scheduler counts once it has delivered.
    for (name, key, sum) in [
        ("TOPIC_PUT_NUMS", SCHEDULE, 1),
        ("TOPIC_PUT_NUMS", "T", 2),
        ("GROUP_GET_NUMS", "SCHEDULE_TOPIC_XXXX@SCHEDULE_CONSUMER", 1),
        ("BROKER_PUT_NUMS", "c", 3),
    ] {
        eventually("the count is reached", async || {
            count(&broker, name, key).await == sum
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_that_wait_are_told_before_the_first_of_their_level_was_delivered() {
    let broker = TestBroker::start_with("messageDelayLevel=1d 2d").await;
    broker.topic("T", 1).await;
    ok(broker.send_to(("T", 0), "later", &[("DELAY", "2")]).await);
    let runtime = ok(broker.ask_with(code::GET_BROKER_RUNTIME_INFO, &[]).await);
    let told = String::from_utf8_lossy(&runtime.body).into_owned();
    assert!(
        told.contains(r#""scheduleMessageOffset_2":"0,1""#),
        "{told}"
    );
    assert!(!told.contains("scheduleMessageOffset_1"), "{told}");
}

/// A due time that counts from when the send was read is too early by what the send waited for.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_is_due_its_level_after_the_store_time_in_its_record_also_after_a_rebuild() {
    let mut broker = TestBroker::start_with("messageDelayLevel=1d 2d").await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    broker.send("T", "sent back").await;
    let offset = broker.pull("G", ("T", 0), 0).await.offsets[0].to_string();
    for _ in 0..2 {
        ok(broker.send_to(("T", 0), "later", &[("DELAY", "2")]).await);
    }
    ok(broker.send_back("G", &offset, "2").await);
    let rests = broker.pull("G", (SCHEDULE, 1), 0).await;
    assert_eq!(rests.bodies, ["later", "later", "sent back"]);
    let wanted: Vec<i64> = rests
        .stored_at
        .iter()
        .map(|at| at + 2 * 86_400_000)
        .collect();
    let entries = [
        ("topic", SCHEDULE),
        ("queueId", "1"),
        ("index", "0"),
        ("count", "9"),
    ];
    for rebuilt in [false, true] {
        let answer = ok(broker.ask_with(code::QUERY_CONSUME_QUEUE, &entries).await);
        let shown = QueryConsumeQueueResponse::from_json(&answer.body).unwrap();
        let due: Vec<i64> = shown
            .queue_data
            .unwrap()
            .iter()
            .map(|entry| entry.tags_code)
            .collect();
        assert_eq!(due, wanted, "rebuilt: {rebuilt}");
        if !rebuilt {
            broker.stop().await;
            std::fs::remove_dir_all(broker.folder().join("consumequeue")).unwrap();
            broker.start_again().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_level_beyond_the_last_is_the_last_and_level_0_is_none() {
    let broker = TestBroker::start_with("messageDelayLevel=1s").await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    ok(broker.send_to(("T", 0), "now", &[("DELAY", "0")]).await);
    assert_eq!(broker.pull("G", ("T", 0), 0).await.bodies, ["now"]);
    ok(broker.send_to(("T", 0), "later", &[("DELAY", "99")]).await);
    assert_eq!(
        broker.pull_for("G", ("T", 0), 1, SOON).await.bodies,
        ["later"]
    );
}

/// A retry of a long delay has never come due, and shortened levels have not counted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_of_a_high_level_is_due_and_shorter_levels_count_after_a_restart() {
    let mut broker = TestBroker::start_with("messageDelayLevel=1d 1d 1d").await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    broker.send("T", "bad").await;
    let offset = broker.pull("G", ("T", 0), 0).await.offsets[0].to_string();
    ok(broker.send_back("G", &offset, "18").await);
    assert_eq!(broker.pull("G", (SCHEDULE, 2), 0).await.bodies, ["bad"]);
    broker.restart_with("messageDelayLevel=1s 1s 1s").await;
    let came = broker.pull_for("G", ("%RETRY%G", 0), 0, SOON).await;
    assert_eq!(came.bodies, ["bad"]);
}

/// The first id has been lost over several retries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_id_and_topic_of_a_message_stay_with_it_over_retries_and_in_the_dead_letter() {
    let broker = TestBroker::start_with("messageDelayLevel=1s").await;
    broker.topic("T", 1).await;
    let group = r#"{"groupName":"G","retryQueueNums":1}"#;
    ok(broker
        .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, group)
        .await);
    let first = broker
        .send("T", "bad")
        .await
        .ext
        .get("msgId")
        .unwrap()
        .to_owned();
    let mut last = broker.pull("G", ("T", 0), 0).await;
    for (level, topic, offset) in [
        ("1", "%RETRY%G", 0),
        ("1", "%RETRY%G", 1),
        ("-1", "%DLQ%G", 0),
    ] {
        let at = last.offsets[0].to_string();
        ok(broker.send_back("G", &at, level).await);
        last = broker.pull_for("G", (topic, 0), offset, SOON).await;
        assert_eq!(last.bodies, ["bad"]);
        assert_eq!(last.property(0, "ORIGIN_MESSAGE_ID"), Some(first.as_str()));
        assert_eq!(last.property(0, "RETRY_TOPIC"), Some("T"));
    }
    assert_eq!(count(&broker, "SNDBCK_PUT_NUMS", "T@G").await, 3);
    assert_eq!(count(&broker, "DLQ_PUT_NUMS", "T@G").await, 1);
}

/// A deleted topic has held up what was due after it, and lost offsets have sent all of it again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_delivered_does_not_come_again_and_a_deleted_target_holds_nothing_up() {
    let mut broker = TestBroker::start_with("messageDelayLevel=1s").await;
    broker.topic("T", 1).await;
    broker.topic("gone", 1).await;
    broker.group("G").await;
    ok(broker.send_to(("T", 0), "first", &[("DELAY", "1")]).await);
    assert_eq!(
        broker.pull_for("G", ("T", 0), 0, SOON).await.bodies,
        ["first"]
    );
    broker.restart().await;
    ok(broker.send_to(("gone", 0), "lost", &[("DELAY", "1")]).await);
    ok(broker.send_to(("T", 0), "second", &[("DELAY", "1")]).await);
    ok(broker
        .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", "gone")])
        .await);
    // Of one level in order: a repeated or stuck message would come before this one.
    assert_eq!(
        broker.pull_for("G", ("T", 0), 1, SOON).await.bodies,
        ["second"]
    );
    assert_eq!(broker.pull("G", ("gone", 0), 0).await.answer.code, 17);
}

/// A power cut took what had been read of the log: new messages in its place were passed over.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn where_a_crash_took_the_end_of_the_log_new_messages_lie_behind_nobody() {
    let mut broker = TestBroker::start_with("messageDelayLevel=1s").await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    ok(broker.send_to(("T", 0), "lost", &[("DELAY", "1")]).await);
    let came = broker.pull_for("G", ("T", 0), 0, SOON).await;
    assert_eq!(came.bodies, ["lost"]);
    broker.commit("G", ("T", 0), 1).await;
    broker.stop().await;
    broker.lose_log();
    broker.start_again().await;
    let fields = [
        ("consumerGroup", "G"),
        ("topic", "T"),
        ("queueId", "0"),
        ("setZeroIfNotFound", "false"),
    ];
    let answer = ok(broker.ask_with(code::QUERY_CONSUMER_OFFSET, &fields).await);
    assert_eq!(answer.ext.get("offset"), Some("0"));
    ok(broker.send_to(("T", 0), "new", &[("DELAY", "1")]).await);
    let came = broker.pull_for("G", ("T", 0), 0, SOON).await;
    assert_eq!(came.bodies, ["new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_with_full_properties_is_handed_back_until_it_is_a_dead_letter() {
    let long = "T".repeat(100);
    // The long name has no room among them.
    let retried = [("%RETRY%G", 0), ("%RETRY%G", 1), ("%DLQ%G", 0)];
    for (topic, way) in [("T", &retried[..]), (&long, &retried[2..])] {
        let broker = TestBroker::start().await;
        broker.topic(topic, 1).await;
        let group = r#"{"groupName":"G","retryQueueNums":1,"retryMaxTimes":2}"#;
        ok(broker
            .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, group)
            .await);
        let mut value = "x".repeat(PROPERTIES_BYTES_MAX);
        while broker.send_to((topic, 0), "a", &[("k", &value)]).await.code != 0 {
            value.pop().unwrap();
        }
        let mut last = broker.pull("G", (topic, 0), 0).await;
        for &(next, offset) in way {
            let at = last.offsets[0].to_string();
            let fields = [("group", "G"), ("offset", &at), ("delayLevel", "0")];
            ok(broker.ask_with(code::CONSUMER_SEND_MSG_BACK, &fields).await);
            last = broker.pull_for("G", (next, 0), offset, SOON).await;
            assert_eq!(last.bodies, ["a"], "{next}");
            assert_eq!(last.property(0, "k"), Some(&*value));
            assert!(next == "%DLQ%G" || last.property(0, "RETRY_TOPIC") == Some(topic));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delayed_message_comes_although_messages_as_long_are_not_taken_any_more() {
    let broker = TestBroker::start_with("messageDelayLevel=2s").await;
    broker.topic("T", 1).await;
    broker.group("G").await;
    let long = "x".repeat(3000);
    ok(broker.send_to(("T", 0), &long, &[("DELAY", "1")]).await);
    let lower = broker.ask_body(code::UPDATE_BROKER_CONFIG, "maxMessageSize=2048");
    ok(lower.await);
    assert_ne!(broker.send_to(("T", 0), &long, &[]).await.code, 0);
    assert_eq!(broker.pull_for("G", ("T", 0), 0, SOON).await.bodies, [long]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_retry_queues_still_gets_the_dead_letter_that_it_asks_for() {
    let broker = TestBroker::with_backlog().await;
    let group = r#"{"groupName":"G","retryQueueNums":0}"#;
    ok(broker
        .ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, group)
        .await);
    let offsets = broker.pull("G", ("T", 0), 0).await.offsets;
    for (at, level) in offsets.iter().zip(["0", "-1"]) {
        ok(broker.send_back("G", &at.to_string(), level).await);
    }
    let dead = broker.pull_for("G", ("%DLQ%G", 0), 0, SOON).await;
    assert_eq!(dead.bodies, ["2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backlog_of_several_reads_is_delivered_up_to_the_first_message_that_is_not_due() {
    let mut broker = TestBroker::start_with("messageDelayLevel=3h 1s").await;
    broker.topic("T", 1).await;
    let send = async |body: &str| ok(broker.send_to(("T", 0), body, &[("DELAY", "1")]).await);
    for number in 0..300 {
        send(&number.to_string()).await;
    }
    broker.let_pass(Duration::from_hours(2));
    send("not due").await;
    broker.let_pass(Duration::from_hours(2));
    // Levels are served in order, so this one follows all that is due in the first.
    ok(broker.send_to(("T", 0), "last", &[("DELAY", "2")]).await);
    broker.delivers_level(2, "1,1").await;
    broker.restart().await;
    assert_eq!(broker.runtime("scheduleMessageOffset_1").await, "300,301");
    assert_eq!(
        broker.pull("G", ("T", 0), 299).await.bodies,
        ["299", "last"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delayed_message_whose_queue_was_removed_goes_to_a_remaining_queue() {
    let broker = TestBroker::start_with("messageDelayLevel=1h").await;
    broker.topic("T", 4).await;
    ok(broker.send_to(("T", 3), "later", &[("DELAY", "1")]).await);
    broker.topic("T", 2).await;
    broker.let_pass(Duration::from_hours(2));
    broker.delivers_level(1, "1,1").await;
    assert_eq!(broker.pull("G", ("T", 1), 0).await.bodies, ["later"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn progress_beyond_the_end_of_a_level_skips_neither_waiting_nor_new_messages() {
    let mut broker = TestBroker::start_with("messageDelayLevel=1h").await;
    broker.topic("T", 1).await;
    ok(broker.send_to(("T", 0), "first", &[("DELAY", "1")]).await);
    broker.let_pass(Duration::from_hours(2));
    broker.delivers_level(1, "1,1").await;
    ok(broker.send_to(("T", 0), "waiting", &[("DELAY", "1")]).await);
    broker.stop().await;
    let path = broker.folder().join("config/delayOffset.json");
    let mut file = DelayOffsets::from_json(&std::fs::read(&path).unwrap()).unwrap();
    file.offset_table.insert(1, 900);
    std::fs::write(&path, file.to_json()).unwrap();
    broker.start_again().await;
    ok(broker.send_to(("T", 0), "new", &[("DELAY", "1")]).await);
    assert_eq!(broker.runtime("scheduleMessageOffset_1").await, "1,3");
    broker.let_pass(Duration::from_hours(2));
    broker.delivers_level(1, "3,3").await;
    let pulled = broker.pull("G", ("T", 0), 0).await;
    assert_eq!(pulled.bodies, ["first", "waiting", "new"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_later_messages_nor_a_changed_queue_entry_move_the_time_of_a_delivery() {
    let mut broker = TestBroker::start_with("messageDelayLevel=3h 1h").await;
    broker.topic("T", 1).await;
    for _ in 0..2 {
        for _ in 0..7 {
            ok(broker.send_to(("T", 0), "x", &[("DELAY", "1")]).await);
        }
        broker.let_pass(Duration::from_hours(1));
    }
    // Levels are served in order, so this one follows all that is due in the first.
    ok(broker.send_to(("T", 0), "last", &[("DELAY", "2")]).await);
    broker.stop().await;
    let queue = "consumequeue/SCHEDULE_TOPIC_XXXX/0/00000000000000000000";
    let mut entries = std::fs::read(broker.folder().join(queue)).unwrap();
    entries[7 * 20 + 13] ^= 1;
    std::fs::write(broker.folder().join(queue), entries).unwrap();
    broker.let_pass(Duration::from_mins(90));
    broker.start_again().await;
    broker.delivers_level(2, "1,1").await;
    assert_eq!(broker.runtime("scheduleMessageOffset_1").await, "7,14");
    assert_eq!(broker.pull("G", ("T", 0), 7).await.bodies, ["last"]);
}
