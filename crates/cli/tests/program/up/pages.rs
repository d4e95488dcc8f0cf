//! The admin client against a broker whose listings take several pages.

use super::{admin, runtime, text, up};
use rmq_admin::{AdminClient, Extract, MetadataHashes, Outgoing, Part, SendTo, SummaryParts};
use rmq_net::{Client, ClientOptions};
use rmq_protocol::body::{GroupConfigList, OtherReaders, SubscriptionGroupConfig, TopicConfig};
use rmq_protocol::remoting::{Command, request_code, response_code};
use rmq_types::{GroupName, QueueOffset, TopicName};
use std::cell::Cell;
use std::collections::BTreeSet;
use tempfile::TempDir;

const GROUPS: usize = 2100;
const TOPICS: usize = 9;
const QUEUES: usize = 1000;

/// Every topic has one message, which `reader` has yet to consume.
async fn fill(admin: &AdminClient, at: &str, reader: &GroupName) {
    let groups = (0..GROUPS).map(|number| SubscriptionGroupConfig::named(format!("g{number}")));
    let list = GroupConfigList {
        group_config_list: groups.collect(),
    };
    let request = Command::request(request_code::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST)
        .with_body(list.to_json());
    let client = Client::new(ClientOptions::default());
    let response = client
        .call(at, request, rmq_testing::limit())
        .await
        .unwrap();
    assert_eq!(response.code, response_code::SUCCESS, "{response:?}");
    for number in 0..TOPICS {
        let topic = TopicName::parse(&format!("t{number}")).unwrap();
        let config = TopicConfig {
            read_queue_nums: QUEUES as i32,
            write_queue_nums: QUEUES as i32,
            ..TopicConfig::named(topic.as_str())
        };
        admin.put_topic_config(at, &config).await.unwrap();
        admin
            .commit(at, reader, &topic, 0, QueueOffset::default())
            .await
            .unwrap();
        rmq_testing::eventually("the topic has a route", async || {
            admin.route(&topic).await.is_ok()
        })
        .await;
        let mut sender = admin.sender(&topic, &SendTo::default()).await.unwrap();
        let message = Outgoing {
            body: "m".into(),
            ..Outgoing::default()
        };
        sender.send(&message).await.unwrap();
    }
}

async fn assert_only_changed_tables_are_read(admin: &AdminClient, at: &str) {
    let rows_read = Cell::new(0);
    let pick = |name: String, _| {
        rows_read.set(rows_read.get() + 1);
        name.starts_with('g').then_some(name)
    };
    let mut groups = Extract::<String>::default();
    admin.refresh_groups(at, &mut groups, pick).await.unwrap();
    rows_read.set(0);
    admin.refresh_groups(at, &mut groups, pick).await.unwrap();
    assert_eq!((rows_read.get(), groups.rows().len()), (0, GROUPS));

    let hashes = |known| admin.metadata_hashes(at, "c", "broker-0", known);
    let shared = |of: &MetadataHashes, placed: &BTreeSet<String>| {
        of.by_name(placed).values().flatten().count()
    };
    let known = hashes(MetadataHashes::default()).await.unwrap();
    let before = shared(&known, &BTreeSet::new());
    assert_eq!(shared(&known, &["t0".to_owned()].into()), before - 1);
    admin
        .put_group_config(at, &SubscriptionGroupConfig::named("new"))
        .await
        .unwrap();
    assert_eq!(
        shared(&hashes(known).await.unwrap(), &BTreeSet::new()),
        before + 1
    );
}

#[test]
fn listings_of_several_pages_are_read_whole() {
    let dir = TempDir::new().unwrap();
    let mut up = up(&dir);
    let report = up.json();
    let admin = admin(&report);
    let at = text(&report, "/groups/broker-0/currentMaster/address");
    let reader = GroupName::parse("g0").unwrap();
    runtime().block_on(async {
        fill(&admin, at, &reader).await;
        let lag = admin.group_lags_at(at).await.unwrap()["g0"];
        assert_eq!((lag.topics, lag.lag), (TOPICS, TOPICS as i64));
        let mut groups = admin
            .summary_at(at, SummaryParts::All)
            .await
            .unwrap()
            .groups;
        groups.retain(|it| it.name.starts_with('g'));
        assert_eq!((groups.len(), groups[0].topics.len()), (GROUPS, TOPICS));
        let progress = admin.progress_at(at, &reader, None).await.unwrap();
        assert_eq!(progress.queues.len(), TOPICS * QUEUES);
        assert_eq!(admin.groups_including(at, &["g7"]).await.unwrap().len(), 1);

        // More topics than one request may name.
        let readers = (0..50_001).map(|number| (format!("t{number}"), ["far".to_owned()].into()));
        let others = OtherReaders {
            readers: readers.collect(),
        };
        let held = admin.holdings_at(at, Part::Broker, &others).await.unwrap();
        for group in ["g0", "far"] {
            let items = held
                .items
                .iter()
                .filter(|it| it.group.as_deref() == Some(group));
            assert_eq!(items.count(), TOPICS, "{held:?}");
        }
        assert_only_changed_tables_are_read(&admin, at).await;
    });
}
