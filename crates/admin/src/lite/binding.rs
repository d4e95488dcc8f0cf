//! Binds a consumer group to a parent of lite topics.
//!
//! **Invariant:** an attribute is written only if its value in force changes, so a group that has the wanted
//! settings by default stays byte for byte as it is.

use rmq_protocol::{
    body::SubscriptionGroupConfig,
    lite::{self, Binding},
};
use rmq_types::TopicName;

/// What every attribute of a lite group begins with.
const PREFIX: &str = "lite.";

/// Lite settings to give a group; what is `None` keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiteChange {
    /// Removes the binding with all its settings; the other fields are ignored.
    pub unbind: bool,
    /// The parent topic. The other settings apply only to a group that has one.
    pub parent: Option<String>,
    /// Whether a new subscriber of a lite topic displaces the previous one.
    pub exclusive: Option<bool>,
    /// Whether that subscriber starts at the first message.
    pub reset_on_takeover: Option<bool>,
    /// Whether unsubscribing moves the group back to the first message.
    pub reset_on_unsubscribe: Option<bool>,
    /// The most lite topics that one client subscribes to.
    pub max_subscriptions: Option<i32>,
    /// Whether its clients receive every lite topic of the parent.
    pub wildcard: Option<bool>,
}

impl LiteChange {
    /// What a person writes in place of a parent to remove the binding.
    pub const NO_PARENT: &str = "none";

    /// Also binds the group to `parent`, or unbinds it if that is [`Self::NO_PARENT`].
    #[must_use]
    pub fn with_parent(mut self, parent: Option<&TopicName>) -> Self {
        self.unbind = parent.is_some_and(|it| it.as_str() == Self::NO_PARENT);
        self.parent = parent.filter(|_| !self.unbind).map(ToString::to_string);
        self
    }

    /// Changes the attributes of a group.
    pub fn apply(&self, config: &mut SubscriptionGroupConfig) {
        let attributes = &mut config.attributes;
        if self.unbind {
            attributes.retain(|name, _| !name.starts_with(PREFIX));
            return;
        }
        if let Some(parent) = &self.parent {
            attributes.insert(lite::BIND_TOPIC.to_owned(), parent.clone());
        }
        let Some(now) = Binding::of(attributes) else {
            return;
        };
        let model = (self.exclusive.filter(|it| *it != now.exclusive))
            .map(|it| if it { lite::EXCLUSIVE } else { lite::SHARED }.to_owned());
        let changes = [
            (lite::SUB_MODEL, model),
            (
                lite::RESET_OFFSET_EXCLUSIVE,
                changed(self.reset_on_takeover, now.reset_on_takeover),
            ),
            (
                lite::RESET_OFFSET_UNSUBSCRIBE,
                changed(self.reset_on_unsubscribe, now.reset_on_unsubscribe),
            ),
            (
                lite::CLIENT_QUOTA,
                changed(self.max_subscriptions, now.client_quota),
            ),
        ];
        // The attribute counts by its presence.
        match self.wildcard.filter(|it| *it != now.wildcard) {
            Some(true) => _ = attributes.insert(lite::WILDCARD.to_owned(), "true".to_owned()),
            Some(false) => _ = attributes.remove(lite::WILDCARD),
            None => {}
        }
        let changes = changes.into_iter();
        attributes.extend(changes.filter_map(|(name, value)| Some((name.to_owned(), value?))));
    }
}

fn changed<T: Copy + PartialEq + ToString>(wanted: Option<T>, now: T) -> Option<String> {
    wanted.filter(|it| *it != now).map(|it| it.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_differs_is_written_and_unbinding_keeps_other_attributes() {
        let mut config = SubscriptionGroupConfig::named("g");
        (config.attributes).insert("priority.factor".to_owned(), "5".to_owned());
        let before = config.clone();
        let mut change = LiteChange {
            exclusive: Some(true),
            reset_on_takeover: Some(false),
            max_subscriptions: Some(lite::CLIENT_QUOTA_DEFAULT),
            ..LiteChange::default()
        };
        change.apply(&mut config);
        assert_eq!(config, before, "a group without a parent has no settings");
        change.parent = Some("t".to_owned());
        change.apply(&mut config);
        let names: Vec<_> = config.attributes.keys().collect();
        assert_eq!(
            names,
            [lite::BIND_TOPIC, lite::SUB_MODEL, "priority.factor"]
        );
        change.unbind = true;
        change.apply(&mut config);
        assert_eq!(config, before);
    }
}
