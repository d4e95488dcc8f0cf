//! The mode of a consumer group: where it applies, and the ways between pull and pop.

use std::time::Duration;

use rmq_net::IoThreads;
use rmq_protocol::{
    body::{
        MessageRequestMode::{self, Pop, Pull},
        QueryAssignmentResponse,
    },
    header::POP_INIT_MAX,
    message::properties::names,
    remoting::{Command, request_code as code, response_code},
};
use rmq_testing::eventually;
use serde_json::json;
use tempfile::TempDir;

use super::{
    TestBroker,
    name_server::name_server,
    ok,
    pop_client::{ASK, Ask},
    refused,
};
use crate::shared::Capability;

impl TestBroker {
    /// Sets the mode of the group `G`, or removes it.
    async fn set_group_mode(&self, mode: Option<MessageRequestMode>) -> Command {
        let change = mode.map_or(
            json!({"-consume.mode": ""}),
            |it| json!({"+consume.mode": it}),
        );
        let body = json!({"groupName": "G", "attributes": change});
        self.ask_body(code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, body.to_string())
            .await
    }

    pub(super) async fn set_topic_mode(&self, mode: MessageRequestMode) -> Command {
        let body = json!({"topic": "T", "consumerGroup": "G", "mode": mode});
        self.ask_body(code::SET_MESSAGE_REQUEST_MODE, body.to_string())
            .await
    }

    /// What a member of `G` is told to do, unless it is told to keep what it has.
    async fn assigned_mode(&self, topic: &str) -> Option<MessageRequestMode> {
        self.beat("a", "G", &[topic]).await;
        let body =
            json!({"clientId": "a", "consumerGroup": "G", "topic": topic, "strategyName": "AVG"});
        let response = ok(self
            .ask_body(code::QUERY_ASSIGNMENT, body.to_string())
            .await);
        let body = QueryAssignmentResponse::from_json(&response.body).unwrap();
        Some(body.message_queue_assignments?[0].mode)
    }

    /// Waits for a mode that depends on what other broker groups report.
    async fn await_mode(&self, topic: &str, mode: MessageRequestMode) {
        self.let_pass(Duration::from_secs(5));
        eventually("the mode is assigned", async || {
            self.assigned_mode(topic).await == Some(mode)
        })
        .await;
    }

    /// Pops the only message of `T`, returns to pull, and lets it come again in `retry_topic`.
    async fn abandon_pop(&self, retry_topic: &str) {
        let popped = self.pop(&ASK).await;
        ok(self.set_group_mode(Some(Pull)).await);
        ok(self.change(&popped.messages[0], 0).await.0);
        eventually("the message is in the retry topic", async || {
            self.pull("G", (retry_topic, 0), 0).await.bodies.len() == 1
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_groups_mode_covers_later_topics_and_counts_over_a_topics_until_it_is_removed() {
    let mut broker = TestBroker::to_pop(1, "").await;
    ok(broker.set_topic_mode(Pop).await);
    ok(broker.set_group_mode(Some(Pull)).await);
    assert_eq!(broker.assigned_mode("T").await, Some(Pull));
    refused(
        &broker.set_topic_mode(Pop).await,
        response_code::INVALID_PARAMETER,
        "--mode default",
    );

    ok(broker.set_group_mode(Some(Pop)).await);
    // As `mqadmin updateSubGroup` does, which knows nothing of the mode.
    broker.group("G").await;
    broker.restart().await;
    broker.topic("later", 1).await;
    broker.topic("%RETRY%G", 1).await;
    assert_eq!(broker.assigned_mode("later").await, Some(Pop));
    assert_eq!(broker.assigned_mode("%RETRY%G").await, Some(Pull));

    ok(broker.set_group_mode(None).await);
    broker.await_mode("later", Pull).await;
    assert_eq!(broker.assigned_mode("T").await, Some(Pop));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mode_is_not_changed_while_a_member_would_ignore_it() {
    let broker = TestBroker::to_pop(1, "").await;
    ok(broker.set_group_mode(Some(Pop)).await);
    let capabilities = broker.shared().role.capabilities();
    capabilities.set_missing([Capability::Native].into_iter());
    let response = broker.set_group_mode(Some(Pull)).await;
    refused(
        &response,
        response_code::SERVICE_NOT_AVAILABLE,
        "is a Java broker",
    );
    ok(broker.set_group_mode(Some(Pop)).await);
    ok(broker.set_group_mode(None).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_that_joins_assigns_as_the_others_do() {
    let folder = TempDir::new().unwrap();
    let io = IoThreads::start(1, "names").unwrap();
    let names = name_server(&io, folder.path(), 0);
    let lines = |name| format!("namesrvAddr={}\nbrokerName={name}", names.local_addr());
    let mut old = TestBroker::to_pop(1, &lines("old")).await;
    // A mode that was set earlier would be copied with the consumer group.
    let mut new = TestBroker::to_pop(1, &lines("new")).await;
    ok(old.set_group_mode(Some(Pop)).await);
    new.await_mode("T", Pop).await;

    ok(old.set_group_mode(None).await);
    new.await_mode("T", Pull).await;

    for mode in [Pop, Pull, Pop] {
        ok(old.set_topic_mode(mode).await);
        new.await_mode("T", mode).await;
    }
    old.stop().await;
    new.restart().await;
    new.await_mode("T", Pop).await;

    let newest = TestBroker::to_pop(1, &lines("newest")).await;
    newest.await_mode("T", Pop).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copied_mode_never_replaces_one_that_was_set_on_the_broker() {
    let folder = TempDir::new().unwrap();
    let io = IoThreads::start(1, "names").unwrap();
    let names = name_server(&io, folder.path(), 0);
    let lines = |name| format!("namesrvAddr={}\nbrokerName={name}", names.local_addr());
    let old = TestBroker::to_pop(1, &lines("old")).await;
    ok(old.set_topic_mode(Pop).await);
    let new = TestBroker::to_pop(1, &lines("new")).await;
    new.await_mode("T", Pop).await;
    ok(new.set_topic_mode(Pull).await);
    new.let_pass(Duration::from_secs(5));
    assert_eq!(new.assigned_mode("T").await, Some(Pull));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pops_begin_where_a_member_began_to_pull_although_it_never_committed() {
    let broker = TestBroker::to_pop(1, "accessMessageInMemoryMaxRatio=0").await;
    eventually("the queue is no longer new", async || {
        !broker.shared().tables.is_new_queue("T", "G", 0)
    })
    .await;
    for body in ["before", "a", "b", "c"] {
        broker.send("T", body).await;
    }
    broker.pull("G", ("T", 0), 1).await;
    let from_the_end = Ask {
        init: POP_INIT_MAX,
        ..ASK
    };
    assert_eq!(broker.pop(&from_the_end).await.bodies(), ["a", "b", "c"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_member_to_change_its_mode_does_not_take_the_groups_offset_back() {
    let broker = TestBroker::to_pop(1, "").await;
    broker.send("T", "a").await;
    broker.ack_all(&broker.pop(&ASK).await).await;
    broker.commit("G", ("T", 0), 0).await;
    assert!(broker.pop(&ASK).await.messages.is_empty());
    assert_eq!(broker.committed("G", "T").await, "1");

    broker.send("T", "b").await;
    let in_flight = broker.pop(&ASK).await;
    broker.send("T", "c").await;
    broker.commit("G", ("T", 0), 3).await;
    broker.ack_all(&in_flight).await;
    assert_eq!(broker.committed("G", "T").await, "3");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unfinished_pop_comes_again_where_java_pulls_it_and_keeps_its_topic() {
    let broker = TestBroker::to_pop(1, "enableRetryTopicV2=true").await;
    ok(broker.set_group_mode(Some(Pop)).await);
    broker.send("T", "a").await;
    broker.abandon_pop("%RETRY%G_T").await;
    assert_eq!(broker.committed("G", "%RETRY%G_T").await, "0");
    let again = broker.pull("G", ("%RETRY%G_T", 0), 0).await;
    ok(broker
        .send_back("G", &again.offsets[0].to_string(), "-1")
        .await);
    let dead = broker.pull("G", ("%DLQ%G", 0), 0).await;
    assert_eq!(dead.property(0, names::RETRY_TOPIC), Some("T"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mode_never_puts_retries_into_the_topic_of_another_group() {
    let broker = TestBroker::to_pop(1, "enableRetryTopicV2=true").await;
    broker.group("G_T").await;
    ok(broker.set_group_mode(Some(Pop)).await);
    broker.send("T", "a").await;
    broker.abandon_pop("%RETRY%G+T").await;
    assert!(!broker.shared().tables.topics().contains("%RETRY%G_T"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_pop_a_message_is_a_dead_letter_before_javas_client_would_drop_it() {
    let by_group = TestBroker::to_pop(1, "").await;
    ok(by_group.set_group_mode(Some(Pop)).await);
    let by_topic = TestBroker::to_pop(1, "").await;
    ok(by_topic.set_topic_mode(Pop).await);
    let by_default = TestBroker::to_pop(1, "defaultMessageRequestMode=POP").await;
    for broker in [by_group, by_topic, by_default] {
        fifteenth_retry_is_the_last(&broker).await;
    }
}

async fn fifteenth_retry_is_the_last(broker: &TestBroker) {
    let mut header = super::fixture::send_header(("T", 0));
    header.reconsume_times = 14.into();
    ok(broker.send_as(&header, "poison").await);
    for retries in [14, 15] {
        let popped = broker.pop_waiting(&ASK).await;
        assert_eq!(popped.messages[0].reconsume_times, retries);
        ok(broker.change(&popped.messages[0], 0).await.0);
    }
    eventually("it is a dead letter", async || {
        broker.pull("G", ("%DLQ%G", 0), 0).await.bodies == ["poison"]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ordered_batch_is_no_longer_in_flight_once_a_member_has_pulled_past_it() {
    let broker = TestBroker::to_pop(1, "").await;
    broker.send("T", "a").await;
    assert_eq!(
        broker.pop(&Ask { order: true, ..ASK }).await.bodies(),
        ["a"]
    );
    let in_flight = || broker.features().pops.of_group("T", "G")[0].in_flight;
    broker.features().checkpoint();
    assert_eq!(in_flight(), 1);
    broker.commit("G", ("T", 0), 1).await;
    broker.features().checkpoint();
    assert_eq!(in_flight(), 0);
}
