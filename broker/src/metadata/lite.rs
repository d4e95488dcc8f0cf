//! What the attributes of a topic or a group say about lite topics.
//!
//! **Invariant:** a value that cannot be parsed counts as the default, because tables also come from Java.

use std::str::FromStr;

use rmq_protocol::body::{SubscriptionGroupConfig, TopicConfig};

pub(super) const EXPIRATION: &str = "lite.topic.expiration";
pub(super) const EXPIRATION_MINUTES_MAX: i32 = 43_200;
pub(super) const BIND_TOPIC: &str = "lite.bind.topic";
pub(super) const MODEL: &str = "lite.sub.model";
pub(super) const RESET_ON_EXCLUSIVE: &str = "lite.sub.reset.offset.exclusive";
pub(super) const RESET_ON_UNSUBSCRIBE: &str = "lite.sub.reset.offset.unsubscribe";
pub(super) const CLIENT_QUOTA: &str = "lite.sub.client.quota";
pub(super) const MAX_EVENTS: &str = "lite.sub.client.max.event.cnt";
pub(super) const WILDCARD: &str = "lite.sub.wildcard";

/// Whether the topic holds lite topics.
pub(crate) fn is_parent(topic: &TopicConfig) -> bool {
    (topic.attributes.get("message.type")).is_some_and(|kind| kind == "LITE")
}

/// The attribute as it was given; -1 without one.
pub(crate) fn expiration_minutes(topic: &TopicConfig) -> i32 {
    parsed(topic.attributes.get(EXPIRATION)).unwrap_or(-1)
}

/// How long a lite topic stays after its last message. `None`: for ever.
pub(crate) fn expiration_millis(topic: &TopicConfig) -> Option<i64> {
    let minutes = expiration_minutes(topic);
    (minutes > 0).then(|| i64::from(minutes) * 60_000)
}

/// Whether lite topics that a topic has would expire sooner after a change of its settings.
pub(crate) fn shortens_expiration(before: &TopicConfig, after: &TopicConfig) -> bool {
    let millis = |topic| expiration_millis(topic).filter(|_| is_parent(topic));
    millis(after).unwrap_or(i64::MAX) < millis(before).unwrap_or(i64::MAX)
}

/// The settings of a group that is bound to a parent topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LiteGroup<'a> {
    pub(crate) parent: &'a str,
    /// A new subscriber of a lite topic displaces the old one.
    pub(crate) is_exclusive: bool,
    pub(crate) resets_on_exclusive: bool,
    pub(crate) resets_on_unsubscribe: bool,
    /// Its clients receive every lite topic of the parent.
    pub(crate) is_wildcard: bool,
    /// Subscriptions of one client; -1 for any number.
    pub(crate) client_quota: i32,
    pub(crate) max_events: u32,
}

impl<'a> LiteGroup<'a> {
    /// `None` for an ordinary group.
    pub(crate) fn of(group: &'a SubscriptionGroupConfig) -> Option<Self> {
        let get = |key: &str| group.attributes.get(key);
        let is_on = |key| get(key).is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let number = |key, default: i64| parsed(get(key)).unwrap_or(default);
        Some(Self {
            parent: get(BIND_TOPIC).filter(|it| !it.is_empty())?,
            is_exclusive: get(MODEL).is_some_and(|it| it == "Exclusive"),
            resets_on_exclusive: is_on(RESET_ON_EXCLUSIVE),
            resets_on_unsubscribe: is_on(RESET_ON_UNSUBSCRIBE),
            is_wildcard: get(WILDCARD).is_some(),
            client_quota: i32::try_from(number(CLIENT_QUOTA, 2000)).unwrap_or(i32::MAX),
            max_events: u32::try_from(number(MAX_EVENTS, 400)).unwrap_or(u32::MAX),
        })
    }
}

fn parsed<T: FromStr>(value: Option<&String>) -> Option<T> {
    value?.parse().ok()
}
