//! The settings of topics and consumer groups for which their objects have no field.
//!
//! **Invariant:** an attribute is reported unless it is known to be carried, so that a new one is not dropped silently.

use std::collections::{BTreeMap, BTreeSet};

use itertools::Itertools as _;
use rmq_admin::{GroupPatience, Inventory};
use rmq_protocol::{
    body::{SubscriptionGroupConfig, TopicConfig, TopicFilterType},
    lite::{self, Binding},
    order, retention,
};
use rmq_types::system;

use crate::migrate::check::user_topics;

const OF_BINDING: [&str; 6] = [
    lite::BIND_TOPIC,
    lite::SUB_MODEL,
    lite::RESET_OFFSET_EXCLUSIVE,
    lite::RESET_OFFSET_UNSUBSCRIBE,
    lite::CLIENT_QUOTA,
    lite::WILDCARD,
];

/// One note for each topic and consumer group that has such settings on any broker group.
pub(super) fn notes(inventory: &Inventory) -> Vec<String> {
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (group, master) in inventory.masters() {
        for (name, topic) in user_topics(inventory, group, master) {
            let settings = all.entry(format!("topic {name}")).or_default();
            settings.extend(of_topic(topic));
        }
        for (name, config) in &master.groups {
            if !system::is_system_group(name) {
                let settings = all.entry(format!("consumer group {name}")).or_default();
                settings.extend(of_group(config));
            }
        }
    }
    all.retain(|_, settings| !settings.is_empty());
    let notes = all.iter().map(|(subject, settings)| {
        let settings = settings.iter().join(", ");
        format!("the object of {subject} has no field for these settings, so they are not exported: {settings}")
    });
    notes.collect()
}

fn of_topic(topic: &TopicConfig) -> Vec<String> {
    let mut left = other_attributes(&topic.attributes, |name| match name {
        "message.type" | retention::ATTRIBUTE | order::ATTRIBUTE => true,
        lite::EXPIRATION => lite::is_parent(&topic.attributes),
        _ => false,
    });
    left.extend(unless(false, "ordered", topic.order));
    left.extend(unless(0, "topicSysFlag", topic.topic_sys_flag));
    if topic.topic_filter_type == TopicFilterType::MultiTag {
        left.push("topicFilterType=MULTI_TAG".to_owned());
    }
    left
}

fn of_group(group: &SubscriptionGroupConfig) -> Vec<String> {
    let is_bound = Binding::of(&group.attributes).is_some();
    let mut left = other_attributes(&group.attributes, |name| {
        [SubscriptionGroupConfig::MODE, GroupPatience::ATTRIBUTE].contains(&name)
            || (is_bound && OF_BINDING.contains(&name))
    });
    let usual = SubscriptionGroupConfig::default();
    let fields = [
        unless(usual.broker_id, "brokerId", group.broker_id),
        unless(
            usual.consume_timeout_minute,
            "consumeTimeoutMinute",
            group.consume_timeout_minute,
        ),
        unless(usual.group_sys_flag, "groupSysFlag", group.group_sys_flag),
        unless(
            usual.notify_consumer_ids_changed_enable,
            "notifyConsumerIdsChangedEnable",
            group.notify_consumer_ids_changed_enable,
        ),
        unless(
            usual.which_broker_when_consume_slowly,
            "whichBrokerWhenConsumeSlowly",
            group.which_broker_when_consume_slowly,
        ),
    ];
    left.extend(fields.into_iter().flatten());
    if group.subscription_data_set.iter().any(|it| !it.is_empty()) {
        left.push("subscriptionDataSet".to_owned());
    }
    left
}

fn other_attributes(
    attributes: &BTreeMap<String, String>,
    is_carried: impl Fn(&str) -> bool,
) -> Vec<String> {
    let others = attributes.iter().filter(|(name, _)| !is_carried(name));
    others
        .map(|(name, value)| format!("{name}={value}"))
        .collect()
}

fn unless<T: Copy + PartialEq + std::fmt::Display>(
    usual: T,
    name: &str,
    value: T,
) -> Option<String> {
    (value != usual).then(|| format!("{name}={value}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_settings_of_a_consumer_group_that_its_object_lacks_are_named() {
        let mut group = SubscriptionGroupConfig::named("g");
        let attributes = [
            (SubscriptionGroupConfig::MODE, "POP"),
            (lite::BIND_TOPIC, "t"),
            (lite::CLIENT_MAX_EVENTS, "50"),
        ];
        group.attributes = attributes.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        group.consume_timeout_minute = 5;
        assert_eq!(
            of_group(&group),
            ["lite.sub.client.max.event.cnt=50", "consumeTimeoutMinute=5"]
        );
    }
}
