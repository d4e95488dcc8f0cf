//! The features that an old cluster uses, and whether each of them carries over.
//!
//! **Invariant:** a feature that the support matrix excludes blocks, as soon as a key or a topic shows it.

use std::collections::BTreeSet;

use rmq_admin::{Inventory, OldGroup, OldMaster, is_own_topic};
use rmq_protocol::body::{MessageModel, TopicConfig};
use rmq_types::{TopicName, system};

use super::{Findings, groups::Topology, names_of};
use crate::migrate::keys::left_behind;

/// Attributes of topics that are not supported.
const TOPIC_KINDS: [(&str, &str, &str); 2] = [
    ("cleanup.policy", "COMPACTION", "compacted topics"),
    ("queue.type", "BatchCQ", "topics with batch consume queues"),
];

/// Keys under which the log and the tables are not all of a group's data, or cannot be copied.
const OBSTACLES: [(&str, &str); 5] = [
    ("timerRocksDBEnable", "its timers are in RocksDB"),
    ("transRocksDBEnable", "its transactions are in RocksDB"),
    (
        "popConsumerKVServiceEnable",
        "its popped messages are in RocksDB",
    ),
    ("duplicationEnable", "it has no replication port"),
    ("isInBrokerContainer", "it runs in a broker container"),
];

/// The topics that users made on a group.
pub(in crate::migrate) fn user_topics<'a>(
    inventory: &'a Inventory,
    group: &'a OldGroup,
    master: &'a OldMaster,
) -> impl Iterator<Item = (&'a String, &'a TopicConfig)> {
    let topics = master.topics.iter();
    topics.filter(|(name, _)| !is_own_topic(name, &inventory.cluster, &group.name))
}

fn has_attribute(topic: &TopicConfig, name: &str, value: &str) -> bool {
    topic
        .attributes
        .get(name)
        .is_some_and(|it| it.eq_ignore_ascii_case(value))
}

/// Why this group can only be drained.
pub(super) fn obstacles(master: &OldMaster, topology: Topology) -> Vec<String> {
    let set = OBSTACLES.iter().filter(|(key, _)| master.is_on(key));
    let mut found: Vec<_> = set.map(|(key, why)| format!("{why} ({key})")).collect();
    if !master.value("messageStorePlugIn").is_empty() {
        found.push(
            "a plug-in, such as tiered storage, holds messages (messageStorePlugIn)".to_owned(),
        );
    }
    let file_bytes = master.value("mappedFileSizeCommitLog").parse::<u64>();
    if topology != Topology::DLedger && file_bytes.is_ok_and(|it| !it.is_multiple_of(4096)) {
        found.push("mappedFileSizeCommitLog is not a multiple of 4096".to_owned());
    }
    if topology == Topology::DLedger && has_rocksdb_tables(master) {
        found.push("its queues and tables are in RocksDB (storeType)".to_owned());
    }
    found
}

pub(super) fn of_master(master: &OldMaster, names: (&str, &str), found: &mut Findings) {
    unsupported(master, names, found);
    settings(master, found);
    let pop = master
        .used_topics
        .iter()
        .any(|it| it.starts_with(system::REVIVE_TOPIC_PREFIX));
    let consumers = || master.consumers.values().map(|it| &it.connection);
    let mut subscriptions = consumers().flat_map(|it| it.subscription_table.values());
    for (id, is_used, what) in [
        (
            "delays",
            !master.runtime.delayed.is_empty(),
            "delay levels and retries",
        ),
        (
            "timers",
            master.used_topics.contains(system::TIMER_TOPIC),
            "timer messages",
        ),
        (
            "transactions",
            master.used_topics.contains(system::TRANS_HALF_TOPIC),
            "transactions",
        ),
        ("pop", pop, "pop consumers"),
        (
            "sql-filters",
            subscriptions.any(|it| it.expression_type == "SQL92"),
            "SQL92 filters",
        ),
        (
            "broadcast",
            consumers().any(|it| it.message_model == MessageModel::Broadcasting),
            "broadcast consumers",
        ),
        ("trace", master.is_on("traceTopicEnable"), "message traces"),
    ] {
        if is_used {
            found.fine(id, &format!("{what} are in use, and are supported"));
        }
    }
    if master.is_on("aclEnable") {
        found.step(
            "acl-1",
            "the cluster uses ACL 1.0, whose address white lists do not carry over",
            "give plain_acl.yml to `rocketmq migrate manifests --plain-acl`, and credentials to every client",
        );
    }
    if master.has_users() {
        found.step(
            "acl-2",
            "the cluster has users, which are not copied with the log",
            "apply the User objects of `rocketmq migrate manifests`, with a Secret for their passwords",
        );
    }
    if master.is_on("fetchNamesrvAddrByAddressServer") {
        found.step(
            "address-server",
            "the brokers get their NameServers from an address server, which is not supported",
            "name every NameServer that it lists in --namesrv",
        );
    }
}

fn has_rocksdb_tables(master: &OldMaster) -> bool {
    master
        .value("storeType")
        .to_ascii_lowercase()
        .contains("rocksdb")
        || master.value("configManagerVersion") == "v2"
}

fn settings(master: &OldMaster, found: &mut Findings) {
    if has_rocksdb_tables(master) {
        found.step(
            "rocksdb",
            "topics, groups and offsets are in RocksDB, so the store folder cannot be reused",
            "take the route that this report names, while the old broker runs",
        );
    }
    let left = left_behind(master);
    if !left.is_empty() {
        found.step(
            "settings",
            &format!("these settings are changed or unknown, and do not carry over: {}", left.join(", ")),
            "find each in the reference of configuration keys; add those that you need to spec.brokers.config, and \
             check that no application relies on one that has no effect here",
        );
    }
}

fn unsupported(master: &OldMaster, (cluster, broker): (&str, &str), found: &mut Findings) {
    let of_kind = TOPIC_KINDS.map(|(name, value, what)| {
        let topics = master.topics.iter();
        let topics = topics.filter(|(_, topic)| has_attribute(topic, name, value));
        (what, names_of(topics.map(|(name, _)| name)))
    });
    let invalid = master
        .topics
        .keys()
        .filter(|name| TopicName::parse(name).is_err())
        // Topics that are named after the broker or its cluster may have dots.
        .filter(|name| name.starts_with('%') || !is_own_topic(name, cluster, broker));
    let others = [
        ("static topics", names_of(&master.static_topics)),
        ("topics with such names", names_of(invalid)),
    ];
    for (what, topics) in of_kind.into_iter().chain(others) {
        if !topics.is_empty() {
            found.blocks(
                "unsupported-topics",
                &format!("{what} are not supported: {topics}"),
                "move their applications to ordinary topics and delete these, or keep this group on Java",
            );
        }
    }
    if master.is_on("enableLmq") {
        found.step(
            "lmq",
            "light queues and lite topics are copied with their offsets, but one whose messages have all \
             expired starts again at offset 0, and the old master must fit all offsets into a response of 16 MiB",
            "with more than about 100,000 offsets, stop the old master and reuse its store folder instead of \
             following it",
        );
    }
    if !["", "0"].contains(&master.value("filterServerNums")) {
        found.blocks(
            "filter-servers",
            "class filters are not supported",
            "move their consumers to SQL92 filters, and set filterServerNums=0",
        );
    }
}

/// The topics that look ordered, by their settings or by their consumers.
pub(super) fn ordered_topics(inventory: &Inventory) -> BTreeSet<String> {
    let configured = inventory.name_servers.iter().flat_map(|it| it.order.keys());
    let mut signs: BTreeSet<&String> = configured.collect();
    for (_, master) in inventory.masters() {
        for (name, group) in &master.consumers {
            let is_set = master
                .groups
                .get(name)
                .is_some_and(|it| it.consume_message_orderly);
            if is_set || group.is_orderly == Some(true) {
                signs.extend(group.connection.subscription_table.keys());
            }
        }
    }
    let topics = inventory
        .masters()
        .flat_map(|(group, it)| user_topics(inventory, group, it));
    let ordered = topics.filter(|(name, topic)| {
        let is_of_type = |kind| has_attribute(topic, "message.type", kind);
        topic.order || is_of_type("FIFO") || is_of_type("LITE") || signs.contains(name)
    });
    ordered.map(|(name, _)| name.clone()).collect()
}

/// Whether a topic such as `dev%orders` exists beside `orders`.
pub(in crate::migrate) fn has_namespace_conflict(inventory: &Inventory) -> bool {
    let topics = inventory
        .masters()
        .flat_map(|(group, it)| user_topics(inventory, group, it));
    let names: BTreeSet<&str> = topics.map(|(name, _)| name.as_str()).collect();
    let mut prefixed = names.iter().filter_map(|name| name.split_once('%'));
    prefixed.any(|(_, bare)| names.contains(bare))
}

pub(super) fn of_cluster(inventory: &Inventory, ordered: &BTreeSet<String>, found: &mut Findings) {
    if !ordered.is_empty() {
        found.step(
            "ordered-topics",
            &format!(
                "these topics look ordered: {}. In a cut-over they keep their queues, so their sends fail for up \
                 to 35 s, and their consumers pause for up to two minutes",
                names_of(ordered)
            ),
            "confirm the list, add what it lacks, and name them as the ordered topics of each cut-over; pause \
             their producers for a conversion or a drain",
        );
    }
    if has_namespace_conflict(inventory) {
        found.step(
            "namespaces",
            "a topic such as dev%orders exists beside orders, and clients with a 5.x namespace would change topics",
            "set namespaceMode=IGNORE, as `rocketmq migrate manifests` does",
        );
    }
}
