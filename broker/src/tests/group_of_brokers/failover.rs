//! A master that ends: nothing acknowledged is lost, and another one takes over.

use rmq_protocol::{
    body::{DelayOffsets, EpochEntryCache, TopicConfig},
    remoting::{Command, request_code as code},
};
use rmq_testing::eventually;

use super::{
    super::{TestBroker, ok, pull_header, send_header},
    Group,
};

const READABLE: &str = "slaveReadEnable=true\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn acknowledged_messages_survive_the_end_of_their_master() {
    let mut group = Group::start(3, "", &[]).await;
    let first = group.in_sync(2).await;
    group.send_all("T", 0..100).await;
    group.brokers[first].kill();
    let second = group.master().await;
    assert_ne!(first, second);
    group.send_all("T", 100..150).await;
    group.has_all(second, "T", 0..150).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_former_master_comes_back_as_a_replica_with_the_same_log() {
    let mut group = Group::start(2, READABLE, &[]).await;
    let first = group.in_sync(1).await;
    group.brokers[first].group("G").await;
    group.send_all("T", 0..20).await;
    group.brokers[first].kill();
    let second = group.master().await;
    group.send_all("T", 20..40).await;
    group.brokers[first].start_again().await;
    assert_eq!(group.in_sync(1).await, second);
    group.send_all("T", 40..50).await;
    group.has_all(first, "T", 0..50).await;
    assert_eq!(group.read(first, "T").await, group.read(second, "T").await);
    let epochs = async |broker: usize| {
        let ask = Command::request(code::GET_BROKER_EPOCH_CACHE);
        let answer = ok(group.ask(broker, ask).await.unwrap());
        let cache = EpochEntryCache::from_json(&answer.body).unwrap();
        let starts = cache.epoch_list.iter();
        let starts = starts.map(|entry| (entry.epoch, entry.start_offset));
        (starts.collect::<Vec<_>>(), cache.max_offset)
    };
    eventually("the epochs agree", async || {
        epochs(first).await == epochs(second).await
    })
    .await;
    group.stop().await;
}

/// After a power cut of the whole group, a replica that had not written it delivered all of them again.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_replica_writes_down_which_delayed_messages_were_delivered() {
    let group = Group::start(2, "messageDelayLevel=1s\n", &[]).await;
    let master = group.in_sync(1).await;
    group.send("T", "made").await;
    let delayed = group.brokers[master].send_to(("T", 0), "late", &[("DELAY", "1")]);
    ok(delayed.await);
    let folder = group.brokers[1 - master].folder();
    let file = folder.join("config/delayOffset.json");
    eventually("the delay offset is saved", async || {
        let kept = DelayOffsets::from_json(&std::fs::read(&file).ok()?).ok()?;
        (kept.offset_table.get(&1) == Some(&1)).then_some(())
    })
    .await;
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_that_stops_while_delayed_messages_fall_due_delivers_each_once() {
    let mut group = Group::start(2, "messageDelayLevel=1s\n", &[]).await;
    let master = group.in_sync(1).await;
    group.brokers[master].topic("T", 1).await;
    group.brokers[master].group("G").await;
    let delay = async |broker: &TestBroker, sent: &mut Vec<String>| {
        let body = sent.len().to_string();
        ok(broker.send_to(("T", 0), &body, &[("DELAY", "1")]).await);
        sent.push(body);
    };
    let mut sent = Vec::new();
    eventually("the first messages fall due", async || {
        delay(&group.brokers[master], &mut sent).await;
        !group.read(master, "T").await.is_empty()
    })
    .await;
    // The master then waits for its replica, while more messages fall due.
    group.brokers[1 - master].stop().await;
    group.brokers[master].stop().await;
    group.brokers[master].start_again().await;
    group.brokers[1 - master].start_again().await;
    let master = group.in_sync(1).await;
    delay(&group.brokers[master], &mut sent).await;
    let read = eventually("the last message arrives", async || {
        Some(group.read(master, "T").await).filter(|read| read.last() == sent.last())
    })
    .await;
    assert_eq!(read, sent);
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn what_a_group_committed_is_there_after_a_failover() {
    let mut group = Group::start(2, "", &[]).await;
    let first = group.in_sync(1).await;
    group.send_all("T", 0..10).await;
    group.brokers[first].group("G").await;
    group.brokers[first].commit("G", ("T", 0), 7).await;
    let other = 1 - first;
    let stored = async |broker: usize| {
        let fields = [
            ("consumerGroup", "G"),
            ("topic", "T"),
            ("queueId", "0"),
            ("setZeroIfNotFound", "false"),
        ];
        let ask = fields.iter().fold(
            Command::request(code::QUERY_CONSUMER_OFFSET),
            |ask, (name, value)| ask.with_ext(name, *value),
        );
        let answer = group.ask(broker, ask).await?;
        answer.ext.get("offset").map(str::to_owned)
    };
    eventually("the offset is saved", async || {
        stored(other).await.filter(|offset| offset == "7")
    })
    .await;
    group.brokers[first].kill();
    assert_eq!(group.master().await, other);
    assert_eq!(stored_at(&group, other).await, "7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn topics_that_were_just_made_outlive_their_master_with_their_attributes() {
    let mut group = Group::start(3, "", &[]).await;
    let first = group.in_sync(2).await;
    for number in 0..50 {
        let topic = TopicConfig::named(format!("T{number}"));
        let made = group.brokers[first].put_topic(topic, Some("+message.type=FIFO"));
        ok(made.await);
    }
    group.brokers[first].kill();
    let second = group.master().await;
    for number in 0..50 {
        let name = format!("T{number}");
        let asked = [("topic", name.as_str())];
        let shown = group.brokers[second].ask_with(code::GET_TOPIC_CONFIG, &asked);
        let shown = ok(shown.await);
        assert!(shown.body.windows(4).any(|part| part == b"FIFO"), "{name}");
    }
}

async fn stored_at(group: &Group, broker: usize) -> String {
    let fields = [("consumerGroup", "G"), ("topic", "T"), ("queueId", "0")];
    let answer = group.brokers[broker]
        .ask_with(code::QUERY_CONSUMER_OFFSET, &fields)
        .await;
    ok(answer).ext.get("offset").unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_that_was_stopped_starts_in_any_order_with_all_it_had() {
    let mut group = Group::start(3, "", &[]).await;
    group.in_sync(2).await;
    group.send_all("T", 0..30).await;
    for broker in &mut group.brokers {
        broker.stop().await;
    }
    for broker in group.brokers.iter_mut().rev() {
        broker.start_again().await;
    }
    group.send_all("T", 30..40).await;
    let master = group.master().await;
    group.has_all(master, "T", 0..40).await;
}

/// The offset that the answer to a send names.
pub(super) async fn placed(group: &Group, broker: usize, topic: &str) -> i64 {
    let command = Command::request(code::SEND_MESSAGE_V2)
        .with_header(&send_header((topic, 0)))
        .with_body("x");
    let answer = eventually("the request succeeds", async || {
        let answer = group.ask(broker, command.clone()).await?;
        (answer.code == 0).then_some(answer)
    });
    answer
        .await
        .ext
        .get("queueOffset")
        .unwrap()
        .parse()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_queue_whose_messages_a_new_replica_never_got_goes_on_where_its_readers_are() {
    let lines = "syncFromLastFile=true\n";
    let mut group = Group::start(1, lines, &[]).await;
    assert_eq!(group.master().await, 0);
    for place in 0..5 {
        assert_eq!(placed(&group, 0, "Old").await, place);
    }
    group.brokers[0].group("G").await;
    group.brokers[0].commit("G", ("Old", 0), 5).await;
    // More than a file of the log.
    let large = "x".repeat(1 << 20);
    for _ in 0..5 {
        group.send("New", &large).await;
    }
    group.join(lines).await;
    group.in_sync(1).await;
    let committed = async || {
        let fields = [("consumerGroup", "G"), ("topic", "Old"), ("queueId", "0")];
        let ask = fields.iter().fold(
            Command::request(code::QUERY_CONSUMER_OFFSET),
            |ask, (name, value)| ask.with_ext(name, *value),
        );
        let answer = group.ask(1, ask).await?;
        (answer.ext.get("offset")? == "5").then_some(())
    };
    eventually("the replica has the offset", committed).await;
    group.brokers[0].kill();
    assert_eq!(group.master().await, 1);
    assert_eq!(placed(&group, 1, "Old").await, 5);
    let header = pull_header("G", ("Old", 0), 5);
    assert_eq!(group.brokers[1].pull_as(&header).await.bodies, ["x"]);
}
