//! Listings in pages, which have eight rows in these tests.

use rmq_protocol::{
    body::{
        Activity, ConsumeStats, ConsumeStatsList, HoldingKind, Holdings, RetentionReport,
        SubscriptionGroupWrapper, TopicConfigWrapper,
    },
    header::{
        FIRST_PAGE, GET_HOLDINGS, GET_RETENTION, GET_SUMMARY, NAMES_FIELD, NEXT_PAGE_FIELD,
        PAGE_FIELD, TABLE_VERSION_FIELD,
    },
    remoting::{Command, request_code as code, response_code},
};

use super::{TestBroker, ok, refused};

type Rows = fn(&[u8]) -> Vec<String>;

impl TestBroker {
    async fn page(&self, request: &Command, page: &str) -> Command {
        ok(self.call(request.clone().with_ext(PAGE_FIELD, page)).await)
    }

    /// `first` and the pages that follow it.
    async fn pages_from(&self, request: &Command, first: Command) -> Vec<Command> {
        let mut pages = vec![first];
        while let Some(next) = pages.last().unwrap().ext.get(NEXT_PAGE_FIELD) {
            let page = self.page(request, next).await;
            pages.push(page);
        }
        pages
    }

    pub(super) async fn pages(&self, request: &Command) -> Vec<Command> {
        self.pages_from(request, self.page(request, FIRST_PAGE).await)
            .await
    }
}

/// Ten topics with one message, each read by a group of its own and by `G`.
async fn busy() -> TestBroker {
    let broker = TestBroker::start().await;
    broker.group("G").await;
    for number in 0..10 {
        let topic = format!("T{number}");
        let group = format!("G{number}");
        broker.topic(&topic, 2).await;
        broker.group(&group).await;
        ok(broker.send_to((&topic, number % 2), "m", &[]).await);
        broker.commit("G", (&topic, 0), 0).await;
        broker.commit(&group, (&topic, 0), 0).await;
    }
    broker
}

fn topics(body: &[u8]) -> Vec<String> {
    TopicConfigWrapper::from_json(body)
        .unwrap()
        .topic_config_table
        .into_keys()
        .collect()
}

fn groups(body: &[u8]) -> Vec<String> {
    SubscriptionGroupWrapper::from_json(body)
        .unwrap()
        .subscription_group_table
        .into_keys()
        .collect()
}

fn lags(body: &[u8]) -> Vec<String> {
    let list = ConsumeStatsList::from_json(body)
        .unwrap()
        .consume_stats_list;
    let mut rows = Vec::new();
    for (group, topics) in list.into_iter().flatten() {
        for queues in topics.into_iter().map(|it| it.offset_table) {
            let topic = &queues.keys().next().unwrap().topic;
            let lag: i64 = queues
                .values()
                .map(|it| it.broker_offset - it.consumer_offset)
                .sum();
            rows.push(format!("{topic}@{group} {lag}"));
        }
    }
    rows
}

fn activity(body: &[u8]) -> Vec<String> {
    let all = Activity::from_json(body).unwrap();
    let mut rows: Vec<_> = all.topics.into_iter().map(|it| it.name).collect();
    for group in &all.groups {
        rows.extend(
            group
                .topics
                .iter()
                .map(|it| format!("{}@{} {}", it.topic, group.name, it.ready)),
        );
    }
    rows
}

fn progress(body: &[u8]) -> Vec<String> {
    let queues = ConsumeStats::from_json(body).unwrap().offset_table;
    let mut queues = Vec::from_iter(queues);
    queues.sort_by_key(|(queue, _)| queue.topic.clone());
    queues.iter().map(|it| format!("{it:?}")).collect()
}

fn holdings(body: &[u8]) -> Vec<String> {
    let items = Holdings::from_json(body).unwrap().items;
    items.iter().map(|it| format!("{it:?}")).collect()
}

fn retentions(body: &[u8]) -> Vec<String> {
    let topics = RetentionReport::from_json(body).unwrap().topics;
    topics.into_iter().map(|it| it.topic).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_pages_of_every_listing_are_short_and_add_up_to_the_whole() {
    let broker = busy().await;
    let listings: [(i32, Rows); 7] = [
        (code::GET_ALL_TOPIC_CONFIG, topics),
        (code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG, groups),
        (code::GET_BROKER_CONSUME_STATS, lags),
        (code::GET_CONSUME_STATS, progress),
        (GET_SUMMARY, activity),
        (GET_HOLDINGS, holdings),
        (GET_RETENTION, retentions),
    ];
    for (code, rows) in listings {
        let request = Command::request(code)
            .with_ext("consumerGroup", "G")
            .with_ext("isOrder", "false")
            .with_ext("topics", "true")
            .with_ext("groups", "true")
            .with_ext("facts", "false");
        let whole = rows(&ok(broker.call(request.clone()).await).body);
        let pages = broker.pages(&request).await;
        let pages: Vec<_> = pages.iter().map(|it| rows(&it.body)).collect();
        assert!(whole.len() >= 10, "{code}: {whole:?}");
        assert!(pages.iter().all(|it| it.len() <= 8), "{code}: {pages:?}");
        assert_eq!(pages.concat(), whole, "{code}");
        let response = broker.call(request.with_ext(PAGE_FIELD, "{")).await;
        refused(&response, response_code::INVALID_PARAMETER, PAGE_FIELD);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_is_sent_again_only_after_a_change_which_does_not_disturb_its_pages() {
    let broker = busy().await;
    let request = Command::request(code::GET_ALL_TOPIC_CONFIG);
    let whole = topics(&broker.call(request.clone()).await.body);
    let first = broker.page(&request, FIRST_PAGE).await;
    let version = first.ext.get(TABLE_VERSION_FIELD).unwrap();
    let again = request.clone().with_ext(TABLE_VERSION_FIELD, version);
    assert!(topics(&broker.page(&again, FIRST_PAGE).await.body).is_empty());
    broker.topic("A", 1).await;
    assert_eq!(topics(&broker.page(&again, FIRST_PAGE).await.body)[0], "A");
    let pages = broker.pages_from(&request, first).await;
    let paged: Vec<_> = pages.iter().flat_map(|it| topics(&it.body)).collect();
    assert_eq!(paged, whole);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_leaves_its_delay_between_two_pages_is_still_held() {
    let broker = busy().await;
    ok(broker.send_to(("T0", 0), "late", &[("DELAY", "1")]).await);
    let request = Command::request(GET_HOLDINGS);
    let first = broker.page(&request, FIRST_PAGE).await;
    rmq_testing::eventually("the delay ends", async || {
        !broker.held(&[]).await.concat().contains("Delayed")
    })
    .await;
    let pages = broker.pages_from(&request, first).await;
    let held: u64 = pages
        .iter()
        .flat_map(|it| Holdings::from_json(&it.body).unwrap().items)
        .filter(|it| it.kind == HoldingKind::Delayed || it.group.as_deref() == Some("G0"))
        .filter_map(|it| it.messages)
        .sum();
    assert!(held >= 2, "{held}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_are_listed_by_name_without_being_created() {
    let broker = TestBroker::with_backlog().await;
    let request = |names: &str| {
        Command::request(code::GET_ALL_SUBSCRIPTIONGROUP_CONFIG)
            .with_ext(PAGE_FIELD, FIRST_PAGE)
            .with_ext(NAMES_FIELD, names)
    };
    assert_eq!(groups(&broker.call(request("absent,G")).await.body), ["G"]);
    let response = broker.call(request(&"G,".repeat(100))).await;
    refused(&response, response_code::INVALID_PARAMETER, NAMES_FIELD);
}
