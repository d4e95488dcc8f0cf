//! The summary of all topics and groups.

use rmq_protocol::body::GroupActivity;

use super::{
    TestBroker, ok,
    pop_client::{ASK, Ask, TOPIC},
    summary::figures,
};

async fn group(broker: &TestBroker) -> GroupActivity {
    figures(broker)
        .await
        .groups
        .into_iter()
        .find(|group| group.name == "G")
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_summary_counts_stored_messages_clients_and_the_lag_of_a_pull_group() {
    let broker = TestBroker::with_backlog().await;
    broker.beat("me", "G", &["T"]).await;
    let topics = figures(&broker).await.topics;
    let topic = topics.iter().find(|topic| topic.name == "T").unwrap();
    assert_eq!((topic.queues, topic.messages), (2, Some(3)));
    let group = group(&broker).await;
    assert_eq!(
        (group.clients, group.pops, group.topics[0].ready),
        (Some(1), false, 2)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn popped_messages_are_in_flight_until_they_are_acknowledged() {
    let broker = TestBroker::to_pop(1, "").await;
    for body in ["0", "1", "2", "3"] {
        broker.send(TOPIC, body).await;
    }
    let popped = broker.pop(&Ask { max: 3, ..ASK }).await;
    ok(broker.ack_of(&popped.messages[1]).await);
    let group = group(&broker).await;
    let backlog = group
        .topics
        .iter()
        .find(|backlog| backlog.topic == TOPIC)
        .unwrap();
    assert_eq!((group.pops, backlog.ready, backlog.in_flight), (true, 1, 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_is_also_connected_through_its_former_master_counts_once() {
    let broker = TestBroker::with_backlog().await;
    broker.beat("me", "G", &["T"]).await;
    let _again = broker.consumer("me", ("G", &["T"]), Clone::clone).await;
    assert_eq!(group(&broker).await.clients, Some(1));
}
