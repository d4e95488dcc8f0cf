//! The attributes that make a topic a parent of lite topics and bind a group to it.
//!
//! **Invariant:** a value that is absent or cannot be read counts as Java's default. Brokers refuse such
//! values when they are set.

use std::collections::BTreeMap;

/// The value of the topic attribute `message.type` for a parent topic.
pub const MESSAGE_TYPE: &str = "LITE";
/// Topic attribute: minutes after its last message until a lite topic is deleted; −1 means never.
pub const EXPIRATION: &str = "lite.topic.expiration";
/// The longest [`EXPIRATION`]: 30 days.
pub const EXPIRATION_MINUTES_MAX: u32 = 43_200;

/// Group attribute: the parent topic. It makes the group a lite group.
pub const BIND_TOPIC: &str = "lite.bind.topic";
/// Group attribute: [`SHARED`] or [`EXCLUSIVE`].
pub const SUB_MODEL: &str = "lite.sub.model";
/// Subscribers of a lite topic take turns.
pub const SHARED: &str = "Shared";
/// A new subscriber of a lite topic displaces the old one.
pub const EXCLUSIVE: &str = "Exclusive";
/// Group attribute: whether a subscriber that displaces another begins at the first message.
pub const RESET_OFFSET_EXCLUSIVE: &str = "lite.sub.reset.offset.exclusive";
/// Group attribute: whether unsubscribing resets the offset.
pub const RESET_OFFSET_UNSUBSCRIBE: &str = "lite.sub.reset.offset.unsubscribe";
/// Group attribute: the most lite topics that one client may subscribe to.
pub const CLIENT_QUOTA: &str = "lite.sub.client.quota";
/// The default of [`CLIENT_QUOTA`].
pub const CLIENT_QUOTA_DEFAULT: i32 = 2000;
/// Group attribute: the length of a client's event queue in Java.
pub const CLIENT_MAX_EVENTS: &str = "lite.sub.client.max.event.cnt";
/// Group attribute: if present, clients receive from every lite topic of the parent.
pub const WILDCARD: &str = "lite.sub.wildcard";

/// Whether a topic with these attributes is a parent of lite topics.
#[must_use]
pub fn is_parent(attributes: &BTreeMap<String, String>) -> bool {
    (attributes.get("message.type")).is_some_and(|kind| kind == MESSAGE_TYPE)
}

/// The [`EXPIRATION`] among a topic's attributes; `None` if its lite topics never expire.
#[must_use]
pub fn expiration_minutes(attributes: &BTreeMap<String, String>) -> Option<u32> {
    let minutes = attributes.get(EXPIRATION)?.parse().ok();
    minutes.filter(|minutes| *minutes > 0)
}

/// How a lite group consumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent attributes")]
pub struct Binding<'a> {
    /// [`BIND_TOPIC`].
    pub parent: &'a str,
    /// [`SUB_MODEL`].
    pub exclusive: bool,
    /// [`RESET_OFFSET_EXCLUSIVE`].
    pub reset_on_takeover: bool,
    /// [`RESET_OFFSET_UNSUBSCRIBE`].
    pub reset_on_unsubscribe: bool,
    /// [`CLIENT_QUOTA`]; it may be −1.
    pub client_quota: i32,
    /// [`WILDCARD`].
    pub wildcard: bool,
}

impl<'a> Binding<'a> {
    /// Reads a group's attributes; `None` if it is no lite group.
    #[must_use]
    pub fn of(attributes: &'a BTreeMap<String, String>) -> Option<Self> {
        let get = |key: &str| attributes.get(key).map(String::as_str);
        let is_on = |key| get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let quota = get(CLIENT_QUOTA).and_then(|value| value.parse().ok());
        Some(Self {
            parent: get(BIND_TOPIC).filter(|parent| !parent.is_empty())?,
            exclusive: get(SUB_MODEL) == Some(EXCLUSIVE),
            reset_on_takeover: is_on(RESET_OFFSET_EXCLUSIVE),
            reset_on_unsubscribe: is_on(RESET_OFFSET_UNSUBSCRIBE),
            client_quota: quota.unwrap_or(CLIENT_QUOTA_DEFAULT),
            wildcard: get(WILDCARD).is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_group_with_a_parent_is_bound_and_it_has_javas_defaults() {
        let mut attributes = BTreeMap::from([(SUB_MODEL.into(), EXCLUSIVE.into())]);
        assert_eq!(Binding::of(&attributes), None);
        attributes.insert(BIND_TOPIC.into(), "T".into());
        let bound = Binding::of(&attributes).unwrap();
        assert_eq!((bound.parent, bound.client_quota), ("T", 2000));
        assert!(bound.exclusive && !bound.reset_on_takeover && !bound.wildcard);
    }
}
