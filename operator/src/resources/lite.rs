//! Lite topics: their expiry on a `Topic`, and the binding of a `ConsumerGroup` to their parent.
//!
//! **Invariant:** a topic that has lite topics gets a shorter expiry only with a confirmation.
//! An expiry or a binding is removed only if the status records that the operator set it.

use super::retention::{Applied, Hold};
use crate::model::units::rounded;
use crate::model::{Change, Consent};
use rmq_admin::{AdminClient, AskError, LiteChange, LiteExpiry, TopicChange};
use rmq_operator_api::keys::ANNOTATION_ALLOW_LITE_TOPIC_EXPIRY;
use rmq_operator_api::rules::{EXPIRY_NEEDS_LITE, TAKEOVER_NEEDS_EXCLUSIVE};
use rmq_operator_api::{
    ConsumerGroup, LiteMode, ManagedMode, ManagedSetting, PendingConfirmation, Topic, TopicType,
};
use rmq_protocol::body::SubscriptionGroupConfig;
use rmq_types::TopicName;

/// The expiry that a master should have.
#[derive(Clone, Debug)]
pub(crate) struct ExpiryWish {
    expiry: LiteExpiry,
    /// Whether `rocketmq.rs/allow-lite-topic-expiry` repeats the value.
    is_confirmed: bool,
    consent: Consent,
    mode: ManagedMode,
}

/// The expiry in a topic's spec. The error says what is wrong with it.
pub fn lite_topic_expiry(topic: &Topic) -> Result<Option<LiteExpiry>, String> {
    let Some(text) = &topic.spec.lite_topic_expiry else {
        return Ok(None);
    };
    if topic.spec.kind != TopicType::Lite {
        return Err(EXPIRY_NEEDS_LITE.to_owned());
    }
    match String::from(text.clone()).parse() {
        Ok(expiry) => Ok(Some(expiry)),
        Err(error) => Err(format!("liteTopicExpiry: {error}")),
    }
}

impl ExpiryWish {
    /// None if the brokers are to be left alone.
    pub(crate) fn of(topic: &Topic) -> Result<Option<Self>, String> {
        let managed = topic.status.as_ref().map(|it| &it.managed_settings);
        let removal = is_removed(managed, topic.spec.managed).then_some(LiteExpiry::Never);
        let confirmed = (topic.metadata.annotations.as_ref())
            .and_then(|all| all.get(ANNOTATION_ALLOW_LITE_TOPIC_EXPIRY)?.parse().ok());
        Ok(lite_topic_expiry(topic)?.or(removal).map(|expiry| Self {
            expiry,
            is_confirmed: confirmed == Some(expiry),
            consent: Consent::of_topic(topic),
            mode: topic.spec.managed,
        }))
    }

    fn unconfirmed(&self, topic: &str) -> Option<Change> {
        let change = Change::ShortenLiteExpiry {
            topic: topic.to_owned(),
            to: self.expiry.to_string(),
        };
        (!self.is_confirmed && !self.consent.approves(&change)).then_some(change)
    }

    /// The confirmation that masters may need if they have the expiry of `before`.
    pub(crate) fn foresee(&self, before: &Topic) -> Option<PendingConfirmation> {
        let current = lite_topic_expiry(before).ok()?.unwrap_or(LiteExpiry::Never);
        let change = self.unconfirmed(before.topic_name())?;
        let loss = "lite topics that have been idle for longer are deleted";
        (self.expiry < current && self.mode == ManagedMode::Full)
            .then(|| self.consent.request(&change, loss))
    }

    /// Gives the master at `address` the expiry, if it may.
    pub(crate) async fn apply(
        &self,
        admin: &AdminClient,
        address: &str,
        topic: &TopicName,
    ) -> Result<Applied, AskError> {
        let change = TopicChange::default().with_lite_expiry(self.expiry);
        let preview = admin.preview_lite_expiry_at(address, topic, &change);
        let Some(preview) = preview.await? else {
            return Ok(Applied::Yes);
        };
        if self.mode == ManagedMode::AdoptOnly {
            return Ok(Applied::Differs);
        }
        if preview.needs_confirmation()
            && let Some(shortening) = self.unconfirmed(topic.as_str())
        {
            let expiry = self.expiry;
            let count = rounded(preview.lite_topics);
            let loss = format!(
                "the shorter expiry would delete those of about {count} lite topics that have been idle for {expiry}"
            );
            let message = format!(
                "{loss}; to confirm it, set the annotation {ANNOTATION_ALLOW_LITE_TOPIC_EXPIRY}={expiry}"
            );
            let request = self.consent.request(&shortening, &loss);
            return Ok(Applied::Held(vec![Hold { message, request }]));
        }
        admin.alter_topic_at(address, topic, &change).await?;
        Ok(Applied::Yes)
    }
}

/// Whether a setting that the spec lacks is to be taken off the brokers.
fn is_removed(managed: Option<&Vec<ManagedSetting>>, mode: ManagedMode) -> bool {
    mode == ManagedMode::Full && managed.is_some_and(|all| all.contains(&ManagedSetting::Lite))
}

/// The lite topics on these masters, rounded. None if one does not report, because a sum would be too small.
pub(crate) async fn count(
    admin: &AdminClient,
    addresses: &[String],
    topic: &TopicName,
) -> Option<i64> {
    let mut sum = 0_i64;
    for address in addresses {
        let read = Box::pin(admin.lite_parent_at(address, topic));
        let parent = admin.asker().check(address, read).await.ok()?;
        sum = sum.saturating_add(parent.lite_topics);
    }
    Some(rounded(sum))
}

/// Says what is wrong with a group's `lite`, also where no API server has checked it.
pub fn check_binding(group: &ConsumerGroup) -> Result<(), String> {
    let Some(lite) = &group.spec.lite else {
        return Ok(());
    };
    TopicName::parse_for_client(&lite.topic).map_err(|error| format!("lite.topic: {error}"))?;
    if lite.reset_offset_on_takeover && lite.mode != LiteMode::Exclusive {
        return Err(TAKEOVER_NEEDS_EXCLUSIVE.to_owned());
    }
    if lite.max_subscriptions_per_client < 1 {
        return Err("lite.maxSubscriptionsPerClient must be at least 1".to_owned());
    }
    Ok(())
}

/// Pure: gives `config` the binding of the spec.
pub(crate) fn bind(group: &ConsumerGroup, config: &mut SubscriptionGroupConfig) {
    let managed = group.status.as_ref().map(|it| &it.managed_settings);
    let change = match &group.spec.lite {
        Some(lite) => LiteChange {
            unbind: false,
            parent: Some(lite.topic.clone()),
            exclusive: Some(lite.mode == LiteMode::Exclusive),
            reset_on_takeover: Some(lite.reset_offset_on_takeover),
            reset_on_unsubscribe: Some(lite.reset_offset_on_unsubscribe),
            max_subscriptions: Some(lite.max_subscriptions_per_client),
            wildcard: lite.wildcard,
        },
        None => LiteChange {
            unbind: is_removed(managed, group.spec.managed),
            ..LiteChange::default()
        },
    };
    change.apply(config);
}

#[cfg(test)]
mod tests {
    use super::*;
    use rmq_operator_api::ConsumerGroupStatus;
    use serde_json::{Value, json};

    fn group(lite: &Value) -> ConsumerGroup {
        let spec = json!({"cluster": "c", "lite": lite});
        ConsumerGroup::new("g", serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn a_binding_is_put_back_and_removed_only_once_the_object_has_had_one() {
        let mut config = SubscriptionGroupConfig::named("g");
        bind(
            &group(&json!({"topic": "t", "mode": "Exclusive"})),
            &mut config,
        );
        assert_eq!(config.attributes["lite.sub.model"], "Exclusive");
        bind(&group(&json!({"topic": "t"})), &mut config);
        assert_eq!(config.attributes["lite.sub.model"], "Shared");

        let mut unbound = group(&Value::Null);
        bind(&unbound, &mut config);
        assert_eq!(config.attributes["lite.bind.topic"], "t");
        unbound.status = Some(ConsumerGroupStatus {
            managed_settings: vec![ManagedSetting::Lite],
            ..ConsumerGroupStatus::default()
        });
        bind(&unbound, &mut config);
        assert_eq!(config, SubscriptionGroupConfig::named("g"));
    }

    #[test]
    fn a_faulty_binding_is_refused_with_the_name_of_its_field() {
        for (lite, field) in [
            (json!({"topic": "a b"}), "lite.topic"),
            (
                json!({"topic": "t", "resetOffsetOnTakeover": true}),
                "lite.mode",
            ),
            (
                json!({"topic": "t", "maxSubscriptionsPerClient": 0}),
                "lite.max",
            ),
        ] {
            let error = check_binding(&group(&lite)).unwrap_err();
            assert!(error.contains(field), "{error}");
        }
    }
}
