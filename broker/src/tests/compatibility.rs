//! Responses that Java's clients and tools depend on, and features of Java that are refused by name.

use rmq_protocol::{
    body::{ConsumeStats, GroupList, HaRuntimeInfo, LockBatchResponse, TopicConfig},
    remoting::request_code as code,
};

use super::{
    TestBroker,
    fixture::heartbeat,
    ok,
    pop_client::{ASK, Ask},
    refused,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_heartbeat_learns_that_another_client_changed_the_subscriptions() {
    let broker = TestBroker::start().await;
    let must_resend = async |fingerprint: i32, topics: &[&str]| {
        let mut data = heartbeat(&format!("client-{fingerprint}"), "G", topics);
        data.heartbeat_fingerprint = fingerprint;
        data.without_sub = topics.is_empty();
        let response = ok(broker.ask_body(code::HEART_BEAT, data.to_json()).await);
        response.ext.is_true("IS_SUB_CHANGE")
    };
    must_resend(1, &["A"]).await;
    assert!(!must_resend(1, &[]).await);
    must_resend(2, &["B"]).await;
    assert!(must_resend(1, &[]).await);
    assert!(!must_resend(2, &[]).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_cannot_create_a_group_whose_name_tools_would_refuse() {
    let broker = TestBroker::to_pop(1, "").await;
    for (bytes, response) in [(120, 0), (121, 26)] {
        let group = "g".repeat(bytes);
        broker.beat("c", &group, &["T"]).await;
        let shown = broker
            .ask_with(code::GET_SUBSCRIPTIONGROUP_CONFIG, &[("group", &group)])
            .await;
        assert_eq!(shown.code, response);
    }
    refused(
        &broker.pull(&"g".repeat(121), ("T", 0), 0).await.answer,
        26,
        "120 bytes",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pop_reports_what_is_left_in_all_queues() {
    let broker = TestBroker::to_pop(8, "").await;
    for number in 0..100 {
        ok(broker.send_to(("T", number % 8), "x", &[]).await);
    }
    for rest in [90, 80] {
        assert_eq!(
            broker.pop(&Ask { max: 10, ..ASK }).await.header().rest_num,
            rest
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_queues_that_exist_or_hold_messages_are_locked() {
    let broker = TestBroker::start().await;
    broker.topic("T", 8).await;
    ok(broker.send_to(("T", 6), "x", &[]).await);
    broker.topic("T", 4).await;
    let queues = [("T", -1), ("T", 3), ("T", 4), ("T", 6), ("T", 99), ("U", 0)]
        .map(|(topic, id)| format!(r#"{{"topic":"{topic}","brokerName":"b","queueId":{id}}}"#))
        .join(",");
    let body = format!(r#"{{"clientId":"c","consumerGroup":"G","mqSet":[{queues}]}}"#);
    let response = ok(broker.ask_body(code::LOCK_BATCH_MQ, body).await);
    let granted = LockBatchResponse::from_json(&response.body).unwrap();
    let ids: Vec<_> = granted
        .lock_ok_mq_set
        .iter()
        .map(|it| it.queue_id)
        .collect();
    assert_eq!(ids, [3, 6]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_on_a_queue_of_another_broker_does_not_block_the_local_one() {
    let broker = TestBroker::to_pop(1, "").await;
    for (name, granted) in [("other", 0), ("b", 1)] {
        let queue = format!(r#"{{"topic":"T","brokerName":"{name}","queueId":0}}"#);
        let body = format!(r#"{{"clientId":"{name}","consumerGroup":"G","mqSet":[{queue}]}}"#);
        let response = ok(broker.ask_body(code::LOCK_BATCH_MQ, body).await);
        assert_eq!(
            LockBatchResponse::from_json(&response.body)
                .unwrap()
                .lock_ok_mq_set
                .len(),
            granted
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_has_no_lag_before_it_commits_or_when_it_commits_beyond_the_end() {
    let broker = TestBroker::to_pop(1, "").await;
    broker.send("T", "x").await;
    let lags = async || {
        let response = ok(broker
            .ask_with(code::GET_CONSUME_STATS, &[("consumerGroup", "G")])
            .await);
        let queues = ConsumeStats::from_json(&response.body)
            .unwrap()
            .offset_table;
        queues
            .values()
            .map(|queue| queue.broker_offset - queue.consumer_offset)
            .collect::<Vec<_>>()
    };
    assert_eq!(broker.pull("G", ("T", 0), 0).await.bodies, ["x"]);
    let readers = ok(broker
        .ask_with(code::QUERY_TOPIC_CONSUME_BY_WHO, &[("topic", "T")])
        .await);
    assert_eq!(
        GroupList::from_json(&readers.body).unwrap(),
        GroupList::default()
    );
    assert_eq!(lags().await.len(), 0);
    broker.commit("G", ("T", 0), 100).await;
    assert_eq!(lags().await, [0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_without_replicas_reports_itself_as_master() {
    let broker = TestBroker::to_pop(1, "").await;
    broker.send("T", "x").await;
    let status =
        HaRuntimeInfo::from_json(&ok(broker.ask(code::GET_BROKER_HA_STATUS).await).body).unwrap();
    assert!(status.master && status.master_commit_log_max_offset > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_java_tuning_key_is_accepted_and_a_huge_key_is_not_echoed() {
    let broker = TestBroker::start().await;
    let update = |key: &str| broker.ask_body(code::UPDATE_BROKER_CONFIG, format!("{key}=1"));
    ok(update("sendMessageThreadPoolNums").await);
    refused(&update("coldCtrStrategyEnable").await, 16, "coldCtr");
    assert!(update(&"k".repeat(3 << 20)).await.remark.unwrap().len() <= 4096);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_deletes_every_name_or_none_if_one_is_illegal() {
    let broker = TestBroker::start().await;
    for name in ["A", "B", "C"] {
        broker.topic(name, 1).await;
        broker.group(name).await;
    }
    for (delete, list, show, field) in [
        (
            code::DELETE_TOPIC_IN_BROKER_LIST,
            "topicList",
            code::GET_TOPIC_CONFIG,
            "topic",
        ),
        (
            code::DELETE_SUBSCRIPTION_GROUP_LIST,
            "groupNameList",
            code::GET_SUBSCRIPTIONGROUP_CONFIG,
            "group",
        ),
    ] {
        let delete = |names: &[&str]| broker.ask_body(delete, format!(r#"{{"{list}":{names:?}}}"#));
        refused(&delete(&[]).await, 29, "empty");
        refused(&delete(&["C", "x/y"]).await, 29, "x/y");
        ok(delete(&["A", "B", "missing"]).await);
        for (name, exists) in [("A", false), ("B", false), ("C", true)] {
            assert_eq!(
                broker.ask_with(show, &[(field, name)]).await.code == 0,
                exists,
                "{field} {name}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_features_are_refused_by_name() {
    let broker = TestBroker::to_pop(1, "").await;
    for (request, feature) in [(5001, "RocksDB store"), (513, "static topics")] {
        refused(&broker.ask(request).await, 3, feature);
    }
    for (attribute, feature) in [
        ("+cleanup.policy=COMPACTION", "compacted topics"),
        ("+queue.type=BatchCQ", "batch consume queues"),
    ] {
        refused(
            &broker
                .put_topic(TopicConfig::named("U"), Some(attribute))
                .await,
            29,
            feature,
        );
    }
}
