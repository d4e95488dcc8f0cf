//! The summary of the topics and groups that a user may see.

use std::time::Duration;

use rmq_admin::Reason;
use rmq_protocol::{body::Activity, header::GET_SUMMARY, remoting::Command};

use super::{TestBroker, ok, stuck::scene::Scene};

/// Asks for the parts that `parts` names.
pub(super) fn request(parts: &str) -> Command {
    let mut request = Command::request(GET_SUMMARY);
    for part in ["topics", "groups", "facts"] {
        request.ext.set(part, parts.contains(part).to_string());
    }
    request
}

pub(super) async fn summary(broker: &TestBroker, request: Command) -> Activity {
    Activity::from_json(&ok(broker.call(request).await).body).unwrap()
}

/// The figures of all topics and groups, with the ages of their backlogs.
pub(super) async fn figures(broker: &TestBroker) -> Activity {
    summary(broker, request("topics groups").with_ext("ages", "true")).await
}

pub(super) fn topics(summary: &Activity) -> Vec<&str> {
    summary.topics.iter().map(|it| it.name.as_str()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_size_of_a_topic_is_that_of_its_records() {
    let broker = TestBroker::start().await;
    broker.topic("T", 2).await;
    let of_topic = || request("topics").with_ext("topic", "T");
    assert_eq!(summary(&broker, of_topic()).await.topics[0].bytes, Some(0));
    let before = broker.shared().store.max_offset().get();
    for queue in [0, 1, 1] {
        ok(broker.send_to(("T", queue), &"x".repeat(1000), &[]).await);
    }
    let stored = broker.shared().store.max_offset().get() - before;
    let summary = summary(&broker, of_topic()).await;
    assert_eq!(topics(&summary), ["T"]);
    assert_eq!(summary.topics[0].bytes, Some(stored as i64));
    assert!(summary.groups.is_empty() && summary.facts.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_members_has_one_queue_of_each_topic_in_a_list() {
    let broker = TestBroker::to_pop(4, "").await;
    for queue in 0..4 {
        ok(broker.send_to(("T", queue), "m", &[]).await);
        broker.commit("G", ("T", queue), 0).await;
    }
    let scene = Scene::on(&[&broker]);
    scene.run(2, &[]).await;
    let facts = summary(&broker, request("facts")).await.facts.unwrap();
    assert_eq!(facts["G"].queues.len(), 1);
    assert_eq!(
        scene.listed().await.findings,
        scene.diagnosis().await.findings
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_master_lists_the_backlog_of_a_group_before_its_first_sample() {
    let broker = TestBroker::to_pop(1, "").await;
    ok(broker.send_to(("T", 0), "m", &[]).await);
    broker.commit("G", ("T", 0), 0).await;
    let facts = summary(&broker, request("facts")).await.facts.unwrap();
    assert!(facts["G"].has_backlog);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_summary_of_one_topic_has_only_its_groups_and_ages_only_on_request() {
    let broker = TestBroker::to_pop(1, "").await;
    broker.group("Other").await;
    ok(broker.send_to(("T", 0), "m", &[]).await);
    broker.commit("G", ("T", 0), 0).await;
    broker.let_pass(Duration::from_secs(5));
    for ages in [false, true] {
        let of_topic = request("topics groups facts").with_ext("topic", "T");
        let summary = summary(&broker, of_topic.with_ext("ages", ages.to_string())).await;
        assert_eq!(topics(&summary), ["T"]);
        let [group] = &summary.groups[..] else {
            panic!("{:?}", summary.groups);
        };
        assert_eq!(group.topics[0].oldest_millis.is_some(), ages);
        assert!(summary.facts.unwrap().keys().eq(["G"]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_examines_no_further_topic_of_a_group_that_is_stuck_without_members() {
    let broker = TestBroker::to_pop(1, "").await;
    broker.topic("U", 1).await;
    for topic in ["T", "U"] {
        ok(broker.send_to((topic, 0), "m", &[]).await);
        broker.commit("G", (topic, 0), 0).await;
    }
    let scene = Scene::on(&[&broker]);
    scene.run(2, &[]).await;
    let facts = summary(&broker, request("facts")).await.facts.unwrap();
    assert_eq!(facts["G"].queues.len(), 1);
    assert_eq!(scene.listed().await.reason(), Some(Reason::NoMembers));
}
