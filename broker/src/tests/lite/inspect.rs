//! What tools and metrics show of lite topics.

use std::time::Duration;

use rmq_protocol::body::{
    BrokerLiteInfo, ConsumeStats, LiteClientInfo, LiteGroupInfo, LiteLag, LiteTopicInfo,
    ParentTopicInfo,
};

use super::*;

/// `a0` is in flight and a minute older than the three messages of `b`. Nobody subscribes to `c`.
async fn lagging() -> TestBroker {
    let broker = TestBroker::for_lite("", "").await;
    broker.beat("x", "L", &["P"]).await;
    broker.subscribe("x", "a b").await;
    broker.send_lite("a0 c0").await;
    assert_eq!(shown(&broker.pop_lite("x").await), "a0");
    broker.let_pass(Duration::from_mins(1));
    broker.send_lite("b0 b1 b2").await;
    broker
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lag_of_a_lite_group_shows_where_that_of_other_groups_does() {
    let broker = lagging().await;
    assert_eq!(broker.lite_metric("rocketmq_consumer_lag_messages"), "4");
    let stats = broker.ask_with(code::GET_CONSUME_STATS, &[("consumerGroup", "L")]);
    let stats = ConsumeStats::from_json(&ok(stats.await).body).unwrap();
    let rows = stats.offset_table.values();
    let rows: Vec<_> = rows.map(|it| it.ready_and_in_flight(0)).collect();
    assert_eq!(rows, [(3, 1)]);
    let activity = crate::tests::summary::figures(&broker).await;
    let group = activity.groups.iter().find(|it| it.name == "L").unwrap();
    let backlog = &group.topics[0];
    assert_eq!((backlog.ready, backlog.in_flight), (3, 1));
    assert!(backlog.oldest_millis >= Some(60_000));
    assert_eq!(group.clients, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_slow_scan_the_last_lag_is_shown_while_the_next_scan_runs() {
    let broker = lagging().await;
    let lite = &broker.features().lite;
    lite.assume_slow_scan("P", "L", 99);
    assert_eq!(lite.lag("P", "L").unwrap().messages, 99);
    broker
        .lite_metric_reaches("rocketmq_consumer_lag_messages", "4")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tools_see_parents_lite_topics_clients_and_the_worst_lag() {
    let broker = lagging().await;
    let ask =
        async |code, fields: &[(&'static str, &str)]| ok(broker.ask_with(code, fields).await).body;

    let all = BrokerLiteInfo::from_json(&ask(code::GET_BROKER_LITE_INFO, &[]).await).unwrap();
    let counts = (all.lite_subscription_count, all.order_info_count);
    assert_eq!((all.current_lmq_num, counts), (3, (2, 1)));
    assert_eq!((all.topic_meta["P"], all.group_meta["P"].len()), (60, 1));

    let parent = ask(code::GET_PARENT_TOPIC_INFO, &[("topic", "P")]).await;
    let parent = ParentTopicInfo::from_json(&parent).unwrap();
    assert_eq!((parent.lite_topic_count, parent.groups.len()), (3, 1));

    let fields = [("parentTopic", "P"), ("liteTopic", "b")];
    let one = LiteTopicInfo::from_json(&ask(code::GET_LITE_TOPIC_INFO, &fields).await).unwrap();
    assert_eq!(one.topic_offset.max_offset, 3);
    assert_eq!(one.subscriber[0].client_id, "x");

    for (id, count) in [("x", 2), ("y", -1)] {
        let fields = [("parentTopic", "P"), ("group", "L"), ("clientId", id)];
        let client = ask(code::GET_LITE_CLIENT_INFO, &fields).await;
        let client = LiteClientInfo::from_json(&client).unwrap();
        assert_eq!(client.lite_topic_count, count);
        assert_eq!(client.lite_topic_set.contains("%LMQ%$P$a"), count > 0);
    }

    let top = ask(code::GET_LITE_GROUP_INFO, &[("group", "L"), ("topK", "1")]).await;
    let top = LiteGroupInfo::from_json(&top).unwrap();
    let names = |list: &[LiteLag]| {
        list.iter()
            .map(|it| it.lite_topic.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(top.total_lag_count, 4);
    assert_eq!(names(&top.lag_count_top_k), ["b"]);
    assert_eq!(names(&top.lag_timestamp_top_k), ["a"]);
    for (name, lag, offset) in [("b", 3, Some(0)), ("c", 1, Some(-1)), ("d", -1, None)] {
        let one = ask(
            code::GET_LITE_GROUP_INFO,
            &[("group", "L"), ("liteTopic", name)],
        )
        .await;
        let one = LiteGroupInfo::from_json(&one).unwrap();
        let committed = one.lite_topic_offset_wrapper.map(|it| it.consumer_offset);
        assert_eq!((one.total_lag_count, committed), (lag, offset), "{name}");
    }
    ask(code::TRIGGER_LITE_DISPATCH, &[("group", "L")]).await;
    assert_eq!(shown(&broker.pop_lite("x").await), "b0 b1 b2");
}
