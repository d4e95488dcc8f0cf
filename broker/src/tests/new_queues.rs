//! Where the readers of a topic begin in queues that are new to them.

use rmq_namesrv::NameServer;
use rmq_net::IoThreads;
use rmq_protocol::{header::POP_INIT_MAX, remoting::request_code as code};
use rmq_testing::soon;
use tempfile::TempDir;

use super::{
    TestBroker,
    name_server::name_server,
    ok,
    pop_client::{ASK, Ask},
};

/// Every message counts as far back, so that a group without an offset begins at the end.
const NO_WINDOW: &str = "accessMessageInMemoryMaxRatio=0";

async fn fill(broker: &TestBroker, queue: i32) {
    for body in ["1", "2", "3"] {
        ok(broker.send_to(("T", queue), body, &[]).await);
    }
}

async fn pulls_from_0(broker: &TestBroker, group: &str, queue: &str) -> bool {
    let fields = [("consumerGroup", group), ("topic", "T"), ("queueId", queue)];
    let response = broker.ask_with(code::QUERY_CONSUMER_OFFSET, &fields).await;
    response.ext.get("offset") == Some("0")
}

async fn popped(broker: &TestBroker, group: &'static str) -> usize {
    broker.group(group).await;
    let ask = Ask {
        group,
        init: POP_INIT_MAX,
        ..ASK
    };
    broker.pop(&ask).await.bodies().len()
}

/// Two broker groups, of which `old` has the topic `T`.
struct Pair {
    old: TestBroker,
    new: TestBroker,
    _names: (NameServer, IoThreads, TempDir),
}

impl Pair {
    async fn start() -> Self {
        let (folder, io) = (
            TempDir::new().unwrap(),
            IoThreads::start(1, "names").unwrap(),
        );
        let names = name_server(&io, folder.path(), 0);
        let lines = format!("{NO_WINDOW}\nnamesrvAddr={}", names.local_addr());
        Self {
            old: TestBroker::to_pop(1, &format!("{lines}\nbrokerName=old")).await,
            new: TestBroker::start_with(&format!("{lines}\nbrokerName=new")).await,
            _names: (names, io, folder),
        }
    }

    async fn until_a_new_group_begins_at_the_end(&self) {
        soon(async { while pulls_from_0(&self.new, "stranger", "0").await {} }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_begins_an_added_queue_at_its_first_message_even_after_a_kill() {
    let mut broker = TestBroker::to_pop(1, NO_WINDOW).await;
    broker.commit("G", ("T", 0), 0).await;
    broker.broadcast("client", "radio", &["T"]).await;
    broker.topic("T", 2).await;
    broker.kill();
    broker.start_again().await;
    fill(&broker, 1).await;
    assert!(pulls_from_0(&broker, "G", "1").await);
    assert!(!pulls_from_0(&broker, "radio", "1").await);
    assert_eq!(popped(&broker, "G").await, 3);
    assert_eq!(popped(&broker, "stranger").await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_offset_of_a_group_outlasts_a_kill_whether_it_commits_or_pops() {
    let lines = format!("{NO_WINDOW}\nflushConsumerOffsetInterval=86400000");
    let mut broker = TestBroker::to_pop(1, &lines).await;
    assert_eq!(popped(&broker, "poppers").await, 0);
    let file = broker.folder().join("config/consumerOffset.json");
    rmq_testing::eventually("the offset of the pop in the file", async || {
        std::fs::read_to_string(&file).is_ok_and(|text| text.contains("T@poppers"))
    })
    .await;
    broker.commit("G", ("T", 0), 0).await;
    broker.kill();
    broker.start_again().await;
    fill(&broker, 0).await;
    assert!(pulls_from_0(&broker, "G", "0").await);
    assert_eq!(popped(&broker, "poppers").await, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_on_another_broker_group_begins_a_new_topic_at_its_first_message() {
    let pair = Pair::start().await;
    pair.old.commit("G", ("T", 0), 0).await;
    pair.new.topic("T", 1).await;
    fill(&pair.new, 0).await;
    pair.until_a_new_group_begins_at_the_end().await;
    assert!(pulls_from_0(&pair.new, "G", "0").await);
    assert_eq!(popped(&pair.new, "G").await, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_a_broker_group_cannot_name_its_readers_every_group_begins_at_the_first_message() {
    let mut pair = Pair::start().await;
    pair.old.commit("G", ("T", 0), 0).await;
    pair.old.stop().await;
    pair.new.topic("T", 1).await;
    fill(&pair.new, 0).await;
    pair.new.restart().await;
    assert!(pulls_from_0(&pair.new, "G", "0").await);
    assert_eq!(popped(&pair.new, "anybody").await, 3);
    pair.old.start_again().await;
    pair.until_a_new_group_begins_at_the_end().await;
    assert!(pulls_from_0(&pair.new, "G", "0").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_began_while_a_broker_group_was_away_skips_nothing_there() {
    let mut pair = Pair::start().await;
    pair.new.topic("T", 1).await;
    fill(&pair.new, 0).await;
    pair.until_a_new_group_begins_at_the_end().await;
    pair.new.stop().await;
    pair.old.commit("G", ("T", 0), 0).await;
    pair.new.start_again().await;
    soon(async { while !pulls_from_0(&pair.new, "G", "0").await {} }).await;
    assert!(!pulls_from_0(&pair.new, "stranger", "0").await);
}
