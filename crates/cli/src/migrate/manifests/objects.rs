//! The `Topic` and `ConsumerGroup` objects of an old cluster.
//!
//! **Invariant:** applying an object changes nothing that was copied from the old cluster. One that cannot say
//! exactly what the brokers have is `AdoptOnly`. So are all of a cluster that follows, because the old one can change
//! until the cut-over.

use std::collections::{BTreeMap, BTreeSet};

use rmq_admin::{GroupMode, GroupPatience, Inventory, LiteExpiry, RetryDelays};
use rmq_operator_api::{
    LiteMode, LiteSpec, TopicPermission, TopicType, keys::ANNOTATION_COPIED_ON,
};
use rmq_protocol::body::{MessageRequestMode, SubscriptionGroupConfig, TopicConfig};
use rmq_protocol::{lite::Binding, order::is_kept, retention::Retention};
use rmq_types::system;
use serde_json::{Value, json};

use super::{Draft, object_name};
use crate::migrate::check::{names_of, user_topics};

const QUEUES_MAX: i32 = 1024;
const TYPES: [TopicType; 6] = [
    TopicType::Normal,
    TopicType::Fifo,
    TopicType::Delay,
    TopicType::Transaction,
    TopicType::Priority,
    TopicType::Lite,
];
const PERMISSIONS: [TopicPermission; 3] = [
    TopicPermission::ReadWrite,
    TopicPermission::ReadOnly,
    TopicPermission::WriteOnly,
];

/// A spec, and whether it says exactly what one broker has.
type Spec = (Value, bool);

pub(super) fn add_topics(draft: &mut Draft<'_>) {
    let inventory = draft.inventory;
    let mut all: BTreeMap<&str, (Vec<usize>, Vec<Spec>)> = BTreeMap::new();
    for (index, (group, master)) in inventory.masters().enumerate() {
        for (name, topic) in user_topics(inventory, group, master) {
            let (groups, specs) = all.entry(name).or_default();
            groups.push(index);
            specs.push(topic_spec(name, topic));
        }
    }
    let all = all.into_iter().map(|(name, (groups, mut specs))| {
        if groups.len() < inventory.groups.len() {
            for (spec, _) in &mut specs {
                spec["groups"] = json!(groups);
            }
        }
        (name, specs)
    });
    add_all(draft, "Topic", 127, all);
}

fn topic_spec(name: &str, topic: &TopicConfig) -> Spec {
    let stated = topic
        .attributes
        .get("message.type")
        .map_or("NORMAL", String::as_str);
    let kind = TYPES.into_iter().find(|kind| kind.attribute() == stated);
    let permission = PERMISSIONS.into_iter().find(|it| it.bits() == topic.perm);
    let write = topic.write_queue_nums.clamp(1, QUEUES_MAX);
    let read = topic.read_queue_nums.clamp(write, QUEUES_MAX);
    let mut spec = json!({"topic": name, "writeQueues": write, "readQueues": read});
    if let Some(kind) = kind.filter(|it| *it != TopicType::default()) {
        spec["type"] = json!(kind);
    }
    if let Some(permission) = permission.filter(|it| *it != TopicPermission::default()) {
        spec["permission"] = json!(permission);
    }
    let expiry = LiteExpiry::of(&topic.attributes);
    if kind == Some(TopicType::Lite) && expiry != LiteExpiry::Never {
        spec["liteTopicExpiry"] = json!(expiry);
    }
    if let Some(retention) = Retention::of(&topic.attributes) {
        spec["retention"] = json!(retention.to_string());
    }
    if is_kept(&topic.attributes) {
        spec["keepOrder"] = json!(true);
    }
    let has_queues = (write, read) == (topic.write_queue_nums, topic.read_queue_nums);
    (spec, has_queues && kind.is_some() && permission.is_some())
}

pub(super) fn add_consumer_groups(draft: &mut Draft<'_>) {
    let inventory = draft.inventory;
    let mut all: BTreeMap<&str, Vec<Spec>> = BTreeMap::new();
    for (name, group) in inventory.masters().flat_map(|(_, master)| &master.groups) {
        if !system::is_system_group(name) {
            all.entry(name).or_default().push(group_spec(name, group));
        }
    }
    for (name, specs) in &mut all {
        if let Some(retention) = dead_letter_retention(inventory, name) {
            for (spec, _) in specs {
                spec["deadLetterRetention"] = json!(retention.to_string());
            }
        }
    }
    let mut carried = Vec::new();
    let mut mixed = Vec::new();
    for (name, modes) in modes_by_topic(inventory) {
        let specs = all.get_mut(name);
        let Some(specs) = specs.filter(|it| it.iter().all(|(spec, _)| spec.get("mode").is_none()))
        else {
            continue;
        };
        match Vec::from_iter(modes)[..] {
            [mode] => {
                for (spec, _) in specs {
                    spec["mode"] = json!(GroupMode::from(mode));
                }
                carried.push(name);
            }
            _ => mixed.push(name),
        }
    }
    add_all(draft, "ConsumerGroup", 120, all);
    if !carried.is_empty() {
        draft.notes.push(format!(
            "the mode that `mqadmin setConsumeMode` gave these consumer groups will cover all their topics: {}",
            names_of(carried)
        ));
    }
    if !mixed.is_empty() {
        draft.notes.push(format!(
            "these consumer groups both pull and pop, so their objects set no mode; unless the store is copied, \
             repeat `mqadmin setConsumeMode` for them: {}",
            names_of(mixed)
        ));
    }
}

/// The longest of any broker group. Those on which the consumer group has no dead letters may lack the topic.
fn dead_letter_retention(inventory: &Inventory, group: &str) -> Option<Retention> {
    let name = system::dlq_topic(group);
    let topics = inventory
        .masters()
        .filter_map(|(_, master)| master.topics.get(&name));
    topics.filter_map(|it| Retention::of(&it.attributes)).max()
}

/// For each group that has a mode for some topic, the modes of all the topics that it is known to read.
fn modes_by_topic(inventory: &Inventory) -> BTreeMap<&str, BTreeSet<MessageRequestMode>> {
    let mut all: BTreeMap<&str, BTreeSet<_>> = BTreeMap::new();
    let mut stated = BTreeSet::new();
    for (_, master) in inventory.masters() {
        for (topic, groups) in &master.modes.message_request_mode_map {
            for (group, entry) in groups {
                all.entry(group).or_default().insert(entry.mode);
                stated.insert((group, topic));
            }
        }
    }
    for (_, master) in inventory.masters() {
        let default = MessageRequestMode::from_text(master.value("defaultMessageRequestMode"));
        for (group, online) in &master.consumers {
            let mut topics = online.connection.subscription_table.keys();
            if topics
                .any(|it| !it.starts_with(system::RETRY_PREFIX) && !stated.contains(&(group, it)))
                && let Some(modes) = all.get_mut(group.as_str())
            {
                modes.insert(default.unwrap_or_default());
            }
        }
    }
    all
}

fn group_spec(name: &str, group: &SubscriptionGroupConfig) -> Spec {
    let retries = group.retry_max_times.clamp(0, 1000);
    let queues = group.retry_queue_nums.clamp(1, QUEUES_MAX);
    // Java allows broadcasts by default, also in an ordered group; the object does not.
    let is_both = group.consume_broadcast_enable && group.consume_message_orderly;
    let mut spec = json!({
        "group": name,
        "enabled": group.consume_enable,
        "broadcast": group.consume_broadcast_enable && !is_both,
        "orderly": group.consume_message_orderly,
        "retryMaxTimes": retries,
        "retryQueues": queues,
    });
    let mut is_exact =
        !is_both && (retries, queues) == (group.retry_max_times, group.retry_queue_nums);
    if group.mode().is_some() {
        spec["mode"] = json!(GroupMode::of(group));
    }
    if GroupPatience::of(group).millis().is_some() {
        spec["patience"] = json!(GroupPatience::of(group));
    }
    match RetryDelays::of(group).checked() {
        Ok(delays) if delays.is_default() => {}
        Ok(delays) => spec["retryDelays"] = json!(delays),
        Err(_) => is_exact = false,
    }
    if let Some(binding) = Binding::of(&group.attributes) {
        let lite = lite_spec(&binding);
        is_exact &= lite.reset_offset_on_takeover == binding.reset_on_takeover
            && lite.max_subscriptions_per_client == binding.client_quota;
        spec["lite"] = json!(lite);
    }
    (spec, is_exact)
}

fn lite_spec(binding: &Binding<'_>) -> LiteSpec {
    LiteSpec {
        topic: binding.parent.to_owned(),
        mode: if binding.exclusive {
            LiteMode::Exclusive
        } else {
            LiteMode::Shared
        },
        reset_offset_on_takeover: binding.reset_on_takeover && binding.exclusive,
        reset_offset_on_unsubscribe: binding.reset_on_unsubscribe,
        wildcard: binding.wildcard.then_some(true),
        max_subscriptions_per_client: match binding.client_quota {
            ..0 => i32::MAX,
            limit => limit.max(1),
        },
    }
}

fn add_all<'a>(
    draft: &mut Draft<'_>,
    kind: &str,
    name_bytes_max: usize,
    all: impl IntoIterator<Item = (&'a str, Vec<Spec>)>,
) {
    let (mut adopted, mut skipped) = (Vec::new(), Vec::new());
    let follows = draft
        .objects
        .iter()
        .any(|it| it["spec"].get("migrateFrom").is_some());
    for (name, specs) in all {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte);
        let is_valid = (1..=name_bytes_max).contains(&name.len()) && name.bytes().all(is_allowed);
        let Some((first, _)) = specs.first().filter(|_| is_valid) else {
            skipped.push(name);
            continue;
        };
        let mut spec = first.clone();
        if !specs
            .iter()
            .all(|(other, is_exact)| *is_exact && other == first)
        {
            spec["managed"] = json!("AdoptOnly");
            adopted.push(name);
        }
        spec["cluster"] = json!(draft.wishes.name);
        draft.add(kind, &object_name(name), spec);
        if let Some(object) = draft.objects.last_mut().filter(|_| follows) {
            let holders = draft.inventory.masters().filter(|(_, master)| match kind {
                "Topic" => master.topics.contains_key(name),
                _ => master.groups.contains_key(name),
            });
            let holders: Vec<&str> = holders.map(|(group, _)| group.name.as_str()).collect();
            object["metadata"]["annotations"][ANNOTATION_COPIED_ON] = json!(holders.join(","));
            object["spec"]["managed"] = json!("AdoptOnly");
        }
    }
    if follows {
        draft.notes.push(format!(
            "{kind} objects only report differences, so that they undo no later change of the old cluster; after the \
             cut-over, set managed: Full on those that are Ready"
        ));
    }
    if !adopted.is_empty() {
        draft.notes.push(format!(
            "these {kind} objects should stay AdoptOnly, because the groups differ or the object cannot express \
             their settings: {}",
            names_of(adopted)
        ));
    }
    if !skipped.is_empty() {
        let names = names_of(skipped);
        draft.notes.push(format!(
            "a {kind} object cannot have these names, so they have none: {names}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_objects_of_a_lite_topic_and_its_group_repeat_their_attributes() {
        let mut topic = TopicConfig::named("t");
        let attributes = [("message.type", "LITE"), ("lite.topic.expiration", "720")];
        topic.attributes = attributes.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let (spec, is_exact) = topic_spec("t", &topic);
        assert!(is_exact && spec["type"] == "Lite" && spec["liteTopicExpiry"] == "12h");

        let mut group = SubscriptionGroupConfig::named("g");
        let attributes = [("lite.bind.topic", "t"), ("lite.sub.model", "Exclusive")];
        group.attributes = attributes.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let (spec, is_exact) = group_spec("g", &group);
        assert!(is_exact && spec["lite"]["topic"] == "t" && spec["lite"]["mode"] == "Exclusive");
        (group.attributes).insert("lite.sub.client.quota".to_owned(), "-1".to_owned());
        assert!(!group_spec("g", &group).1);
    }
}
