//! Judgements of inventories.

use rmq_admin::OldConsumerGroup;
use rmq_protocol::body::{Connection, SubscriptionData};

use super::*;
use crate::migrate::fixture::{add_topic, cluster, master, set};

fn blocking(report: &Report) -> Vec<&'static str> {
    let findings = report.findings.iter();
    findings
        .filter(|it| it.level == Level::Blocks)
        .map(|it| it.id)
        .collect()
}

#[test]
fn sends_pause_only_where_no_other_group_takes_the_topic() {
    let pauses = |inventory: &Inventory| {
        let groups = judge(inventory).groups;
        groups
            .iter()
            .map(|it| it.pause_seconds.unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(pauses(&cluster(&["a"])), [35]);
    let mut two = cluster(&["a", "b"]);
    assert_eq!(pauses(&two), [0, 0]);
    add_topic(master(&mut two, 1), "local");
    assert_eq!(pauses(&two), [0, 35]);
    set(master(&mut two, 1), "brokerPermission=4");
    assert_eq!(pauses(&two), [35, 0]);
    let text = text::of(&judge(&two));
    assert!(
        text.contains("a: sends to orders fail for up to 35 s"),
        "{text}"
    );
    assert!(
        text.ends_with("then cut over; only ordered sends pause, for up to 35 s"),
        "{text}"
    );
}

#[test]
fn each_topology_gets_its_route_and_whatever_blocks_has_a_way_forward() {
    for (line, route, blocks) in [
        ("brokerRole=SYNC_MASTER", Route::Follow, None),
        ("aclEnable=true", Route::Follow, None),
        ("enableDLegerCommitLog=true", Route::Convert, None),
        ("enableControllerMode=true", Route::Switchover, None),
        ("timerRocksDBEnable=true", Route::Drain, Some("drain-only")),
        (
            "messageStorePlugIn=tiered",
            Route::Drain,
            Some("drain-only"),
        ),
        (
            "mappedFileSizeCommitLog=5000",
            Route::Drain,
            Some("drain-only"),
        ),
        ("enableLmq=true", Route::Follow, None),
        ("configBlackList=x;brokerRole", Route::Follow, Some("fence")),
        (
            "enableSlaveActingMaster=true",
            Route::Follow,
            Some("acting-master"),
        ),
    ] {
        let mut inventory = cluster(&["a"]);
        set(master(&mut inventory, 0), line);
        let report = judge(&inventory);
        assert_eq!(report.groups[0].route, route, "{line}");
        assert_eq!(blocking(&report), Vec::from_iter(blocks), "{line}");
        assert_eq!(report.blocked, blocks.is_some());
        assert!(
            report
                .findings
                .iter()
                .all(|it| it.action.is_some() != (it.level == Level::Fine))
        );
    }
    for version in [None, Some((4, 4, 0)), Some((5, 6, 0))] {
        let mut inventory = cluster(&["a"]);
        master(&mut inventory, 0).version = version;
        assert_eq!(judge(&inventory).groups[0].route, Route::Drain);
    }
}

#[test]
fn unsupported_topics_block_by_name_once_for_all_groups() {
    let mut inventory = cluster(&["a", "b"]);
    for index in 0..2 {
        let topic = add_topic(master(&mut inventory, index), "latest");
        topic
            .attributes
            .insert("cleanup.policy".into(), "COMPACTION".into());
    }
    master(&mut inventory, 1).static_topics.push("fixed".into());
    let text = text::of(&judge(&inventory));
    assert!(
        text.contains("BLOCKS  a, b: compacted topics are not supported: latest"),
        "{text}"
    );
    assert!(
        text.contains("BLOCKS  b: static topics are not supported: fixed"),
        "{text}"
    );
}

#[test]
fn what_cannot_be_read_blocks_or_is_listed() {
    let mut inventory = cluster(&["a", "b", "c"]);
    inventory.groups[0].master =
        Err("rejected request 28 with SYSTEM_ERROR (1): AclException".into());
    inventory.groups[1].master = Err("timed out".into());
    master(&mut inventory, 2)
        .unseen
        .push("producers: too old".into());
    set(master(&mut inventory, 2), "namesrvAddr=x:1;y:1");
    inventory.name_servers[0]
        .groups
        .as_mut()
        .unwrap()
        .remove("c");
    let report = judge(&inventory);
    assert_eq!(
        blocking(&report),
        ["nameserver-incomplete", "denied", "master-unreachable"]
    );
    assert_eq!(report.groups[0].route, Route::None);
    assert_eq!(report.unseen[0], "c: producers: too old");
    assert!(
        report
            .findings
            .iter()
            .any(|it| it.id == "nameserver-missing")
    );
}

#[test]
fn ordered_topics_show_in_settings_and_consumers_and_a_client_counts_once() {
    let mut inventory = cluster(&["a", "b"]);
    let mut consumers = OldConsumerGroup {
        is_orderly: Some(true),
        ..OldConsumerGroup::default()
    };
    consumers.connection.connection_set.push(Connection {
        client_id: "host@1".into(),
        language: "JAVA".into(),
        version: 407,
        ..Connection::default()
    });
    for topic in ["orders", "%RETRY%billing"] {
        consumers
            .connection
            .subscription_table
            .insert(topic.into(), SubscriptionData::default());
    }
    for index in 0..2 {
        master(&mut inventory, index)
            .consumers
            .insert("billing".into(), consumers.clone());
    }
    add_topic(master(&mut inventory, 0), "flagged").order = true;
    add_topic(master(&mut inventory, 0), "listed");
    inventory.name_servers[0]
        .order
        .insert("listed".into(), "a:4".into());
    let report = judge(&inventory);
    assert_eq!(
        Vec::from_iter(&report.ordered_topics),
        ["flagged", "listed", "orders"]
    );
    assert_eq!(report.groups[0].pause_seconds, Some(0));
    let clients = &report.clients[0];
    assert_eq!((clients.version.as_str(), clients.count), ("4.9.7", 1));
}

fn finding(inventory: &Inventory, id: &str) -> Option<String> {
    let mut findings = judge(inventory).findings.into_iter();
    findings.find(|it| it.id == id).map(|it| it.message)
}

#[test]
fn a_changed_key_is_carried_harmless_or_reported_without_its_value() {
    for (line, is_reported) in [
        ("fileReservedTime=1", false),
        ("reviveQueueNum=16", false),
        ("sendMessageThreadPoolNums=64", false),
        ("haTransferBatchSize=32768", false),
        ("maxPopPollingSize=100000", false),
        ("metricsOtelCardinalityLimit=50000", false),
        ("pullThreadPoolQueueCapacity=100000", false),
        ("pullThreadPoolQueueCapacity=500000", true),
        ("timerPrecisionMs=1000", false),
        ("timerPrecisionMs=100", true),
        ("brokerPermission=4", true),
        ("enableConsumeQueueExt=true", true),
        ("transactionCheckMax=many", true),
        ("vendorPassword=secret", true),
    ] {
        let mut inventory = cluster(&["a"]);
        set(master(&mut inventory, 0), line);
        let message = finding(&inventory, "settings").unwrap_or_default();
        let (key, value) = line.split_once('=').unwrap();
        assert_eq!(message.contains(key), is_reported, "{line}");
        assert!(!message.contains(value), "{message}");
    }
}

#[test]
fn an_untested_release_and_rocksdb_are_named_and_a_dotted_broker_name_does_not_block() {
    let mut inventory = cluster(&["mq1.shop.test"]);
    assert_eq!(finding(&inventory, "untested-release"), None);
    let old = master(&mut inventory, 0);
    old.version = Some((5, 2, 0));
    set(old, "storeType=defaultRocksDB");
    add_topic(old, "rmq_sys_SYNC_BROKER_MEMBER_mq1.shop.test");
    assert!(
        finding(&inventory, "untested-release")
            .unwrap()
            .contains("5.2.0 was never tested")
    );
    assert!(finding(&inventory, "rocksdb").is_some());
    assert!(!judge(&inventory).blocked);
    add_topic(master(&mut inventory, 0), "orders.eu");
    assert_eq!(blocking(&judge(&inventory)), ["unsupported-topics"]);
}

#[test]
fn users_are_awaited_before_the_cut_over_and_access_control_stays_on() {
    let mut inventory = cluster(&["a"]);
    set(master(&mut inventory, 0), "authenticationEnabled=true");
    let text = text::of(&judge(&inventory));
    assert!(
        text.contains("while it follows") && !text.contains("Audit"),
        "{text}"
    );
}
