//! Summaries of brokers that do not know the request, as Java's.

use crate::common::Cluster;
use rmq_admin::{GroupState, NotChecked, Scope, Summary, SummaryParts};
use rmq_protocol::{
    body::{Activity, GroupActivity, GroupFacts, TopicActivity, TopicConfig, TopicConfigWrapper},
    header::GET_SUMMARY,
    remoting::{request_code, response_code::REQUEST_CODE_NOT_SUPPORTED},
};

#[tokio::test]
async fn a_java_broker_adds_its_topics_and_is_named_for_what_it_lacks() {
    let cluster = Cluster::start(&["ours", "java"]);
    let activity = Activity {
        topics: vec![TopicActivity {
            name: "orders".into(),
            queues: 2,
            bytes: Some(300),
            ..TopicActivity::default()
        }],
        groups: vec![GroupActivity {
            name: "billing".into(),
            ..GroupActivity::default()
        }],
        facts: Some([("billing".to_owned(), GroupFacts::default())].into()),
    };
    let orders = TopicConfig {
        read_queue_nums: 3,
        ..TopicConfig::named("orders")
    };
    let topics = TopicConfigWrapper {
        topic_config_table: [("orders".to_owned(), orders)].into(),
        ..TopicConfigWrapper::default()
    };
    let java = cluster.broker(1);
    java.refuse(GET_SUMMARY, REQUEST_CODE_NOT_SUPPORTED, "unknown");
    java.give(request_code::GET_ALL_TOPIC_CONFIG, topics.to_json());
    java.give(request_code::GET_BROKER_CONSUME_STATS, b"{}".to_vec());
    java.give(
        request_code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG,
        b"{}".to_vec(),
    );
    cluster.broker(0).give(GET_SUMMARY, activity.to_json());

    let admin = cluster.client();
    let read =
        async |parts| Summary::of(&admin.summaries(parts, &Scope::AllClusters).await.unwrap());
    let unchecked = read(SummaryParts::Facts).await.diagnoses.unchecked();
    assert_eq!(unchecked.len(), 1);
    assert_eq!(unchecked[0].broker, "java");
    assert_eq!(unchecked[0].why, NotChecked::Unsupported);
    assert_eq!(cluster.asked(1), [GET_SUMMARY]);

    let all = read(SummaryParts::All).await;
    assert_eq!(all.gaps, []);
    assert_eq!(all.topics["orders"].activity.queues, 5);
    assert_eq!(all.topics["orders"].activity.bytes, None);
    assert_eq!(all.diagnoses.of("billing").state(), GroupState::NotChecked);
}
