//! Registration (103) as a NameServer sees it: at once again after a lost connection, topics in part,
//! the whole table marked as such.

use std::{collections::BTreeSet, sync::Arc};

use rmq_protocol::{
    body::{RegisterBrokerBody, TopicConfig, TopicConfigWrapper},
    remoting::{Command, request_code as code, response_code},
};
use rmq_testing::{eventually, soon};
use tokio::{sync::mpsc, task::JoinSet};

use super::{Peer, TestBroker, ok, own_port, refused};

/// A registration: is it the whole table, and its topics.
struct Seen {
    complete: bool,
    wrapper: TopicConfigWrapper,
}

impl Seen {
    fn names(&self, topic: &str) -> bool {
        self.wrapper.topic_config_table.contains_key(topic)
    }
}

/// A NameServer that takes every registration and hands it to the test.
fn name_server() -> (
    impl Fn(&Command) -> Command + Clone + Send + Sync + 'static,
    mpsc::Receiver<Seen>,
) {
    let (seen, registrations) = mpsc::channel(64);
    let answer = move |request: &Command| {
        if request.code == code::REGISTER_BROKER {
            let body = RegisterBrokerBody::decode(&request.body, false, 0, request.version);
            let _ = seen.try_send(Seen {
                complete: request.ext.is_true("topicTableComplete"),
                wrapper: body.unwrap().topic_config_serialize_wrapper,
            });
        }
        Command::response(0, response_code::SUCCESS)
    };
    (answer, registrations)
}

const SLOW: &str = "registerNameServerPeriod=60000\nnamesrvAddr=";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_server_that_comes_back_gets_the_whole_table_long_before_the_next_period() {
    let (answer, mut seen) = name_server();
    let port = own_port();
    let peer = Peer::start_at(port.addr(), answer.clone());
    let broker = TestBroker::start_with(&format!("{SLOW}{}", peer.address())).await;
    assert!(soon(seen.recv()).await.unwrap().complete);
    broker.topic("kept", 1).await;
    broker.topic("gone", 1).await;
    for topic in ["kept", "gone"] {
        let part = soon(seen.recv()).await.unwrap();
        assert!(!part.complete && part.names(topic));
    }
    peer.stop().await;
    ok(broker
        .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", "gone")])
        .await);
    let _again = Peer::start_at(port.addr(), answer);
    let whole = soon(seen.recv()).await.unwrap();
    assert!(whole.complete && whole.names("kept") && !whole.names("gone"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_is_made_at_once_while_a_name_server_is_away_and_the_other_hears_of_it() {
    let (answer, mut seen) = name_server();
    let port = own_port();
    let here = Peer::start(answer.clone());
    let away = Peer::start_at(port.addr(), answer.clone());
    let list = format!("{};{}", here.address(), away.address());
    let broker = TestBroker::start_with(&format!("{SLOW}{list}")).await;
    for _ in 0..2 {
        soon(seen.recv()).await.unwrap();
    }
    away.stop().await;
    broker.topic("T", 1).await;
    assert!(soon(seen.recv()).await.unwrap().names("T"));
    let _again = Peer::start_at(port.addr(), answer);
    while !soon(seen.recv()).await.unwrap().complete {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_is_ready_while_one_of_two_name_servers_has_it() {
    let (answer, _seen) = name_server();
    let ports = [own_port(), own_port()];
    let first = Peer::start_at(ports[0].addr(), answer.clone());
    let second = Peer::start_at(ports[1].addr(), answer);
    let list = format!("{};{}", first.address(), second.address());
    let broker = TestBroker::start_with(&format!("{SLOW}{list}")).await;
    let reaches = async |count| {
        let registrar = &broker.shared().peers.registrar;
        eventually("the broker knows who has it", async || {
            registrar.reach() == (count, 2)
        })
        .await;
    };
    reaches(2).await;
    first.stop().await;
    reaches(1).await;
    assert_eq!(broker.probe().ready(), Ok(()));
    second.stop().await;
    reaches(0).await;
    assert!(broker.probe().ready().unwrap_err().contains("0 of 2"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_is_told_with_the_whole_table_at_once() {
    let (answer, mut seen) = name_server();
    let peer = Peer::start(answer);
    let broker = TestBroker::start_with(&format!("{SLOW}{}", peer.address())).await;
    assert!(soon(seen.recv()).await.unwrap().complete);
    broker.topic("T", 1).await;
    assert!(soon(seen.recv()).await.unwrap().names("T"));
    ok(broker
        .ask_with(code::DELETE_TOPIC_IN_BROKER, &[("topic", "T")])
        .await);
    let whole = soon(seen.recv()).await.unwrap();
    assert!(whole.complete && !whole.names("T"));
}

/// A list of NameServers changed at run time has had no effect in other brokers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_changed_list_of_name_servers_is_followed_at_once_and_the_dropped_one_is_left() {
    let (left, mut leaves) = mpsc::channel(4);
    let old = Peer::start(move |request| {
        if request.code == code::UNREGISTER_BROKER {
            left.try_send(()).unwrap();
        }
        Command::response(0, response_code::SUCCESS)
    });
    let (answer, mut seen) = name_server();
    let new = Peer::start(answer);
    let broker = TestBroker::start_with(&format!("{SLOW}{}", old.address())).await;
    broker.topic("T", 1).await;
    let text = format!("namesrvAddr={}", new.address());
    ok(broker.ask_body(code::UPDATE_BROKER_CONFIG, text).await);
    let whole = soon(seen.recv()).await.unwrap();
    assert!(whole.complete && whole.names("T"));
    soon(leaves.recv()).await.unwrap();
}

/// A NameServer skips the topics it knows in a registration whose version it has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn topics_that_change_at_the_same_time_are_never_told_under_a_version_that_was_told_before() {
    let (answer, mut seen) = name_server();
    let peer = Peer::start(answer);
    let broker = Arc::new(TestBroker::start_with(&format!("{SLOW}{}", peer.address())).await);
    let mut last = soon(seen.recv()).await.unwrap().wrapper.data_version;
    for queues in 1..=8 {
        let mut untold: BTreeSet<_> = (0..16).map(|number| format!("T{number}")).collect();
        let mut changes = JoinSet::new();
        for name in untold.clone() {
            let broker = Arc::clone(&broker);
            changes.spawn(async move { broker.topic(&name, queues).await });
        }
        changes.join_all().await;
        while !untold.is_empty() {
            let Seen { complete, wrapper } = soon(seen.recv()).await.unwrap();
            if !complete {
                assert!(wrapper.data_version.compare(&last).is_gt(), "{last:?}");
                last = wrapper.data_version;
            }
            untold.retain(|name| !wrapper.topic_config_table.contains_key(name));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_beyond_a_frame_is_registered_in_pages_and_takes_no_new_topic() {
    let (answer, mut seen) = name_server();
    let peer = Peer::start(answer);
    let lines = format!(
        "flushConsumerOffsetInterval=600000\n{SLOW}{}",
        peer.address()
    );
    let mut broker = TestBroker::start_with(&lines).await;
    assert!(soon(seen.recv()).await.unwrap().complete);
    let shared = broker.shared();
    let table = shared.tables.topics();
    // Topics that exist may grow, which is the cheapest way past the bound.
    for bytes in [0, 57_000] {
        let topics = (0..300).map(|number| TopicConfig {
            attributes: [("a".to_owned(), "x".repeat(bytes))].into(),
            ..TopicConfig::named(format!("T{number}"))
        });
        table.put(topics.collect(), shared.now()).unwrap();
    }
    shared.peers.registrar.refresh();
    let first = soon(seen.recv()).await.unwrap();
    let last = soon(seen.recv()).await.unwrap();
    assert!(!first.complete && !last.complete);
    assert_ne!(first.wrapper.data_version, table.version());
    assert_eq!(last.wrapper.data_version, table.version());
    for topic in table.snapshot().1 {
        assert_ne!(
            first.names(&topic.topic_name),
            last.names(&topic.topic_name)
        );
    }
    let new = broker.put_topic(TopicConfig::named("new"), None).await;
    refused(&new, response_code::SYSTEM_ERROR, "may take 15 MiB");
    broker.send("T0", "x").await;
    broker.kill();
}
