//! The retention of a topic, or of a consumer group's dead letters, on one master.
//!
//! **Invariant:** a topic that holds messages gets a shorter retention only with a confirmation.
//! The attribute is removed only if the status records that the operator set it.

use crate::model::units::{rounded, time};
use crate::model::{Change, Consent};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use rmq_admin::{AdminClient, AskError, RetentionSummary, TopicChange, needs_confirmation};
use rmq_operator_api::keys::ANNOTATION_ALLOW_RETENTION;
use rmq_operator_api::{
    ConsumerGroup, LongDurationText, ManagedMode, ManagedSetting, PendingConfirmation,
    StoredStatus, Topic,
};
use rmq_protocol::body::TopicConfig;
use rmq_protocol::retention::{ATTRIBUTE, Retention, RetentionError};
use rmq_types::TopicName;

/// The annotation's value that confirms the removal of a retention.
const DEFAULT: &str = "default";

/// What a master should have.
#[derive(Clone, Debug)]
pub(crate) struct RetentionWish {
    /// None removes the attribute.
    retention: Option<Retention>,
    /// Whether `rocketmq.rs/allow-retention` repeats the value.
    is_confirmed: bool,
    consent: Consent,
    mode: ManagedMode,
}

/// Whether a master has what the spec says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Applied {
    /// It has.
    Yes,
    /// It has something else, which is left alone.
    Differs,
    /// These changes need a confirmation.
    Held(Vec<Hold>),
}

/// A change that one master does not get without a confirmation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    /// For the `Ready` condition, and for `up`, which has no tokens.
    pub(crate) message: String,
    pub(crate) request: PendingConfirmation,
}

impl Applied {
    /// The result of two settings together.
    pub(crate) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Held(first), Self::Held(second)) => Self::Held([first, second].concat()),
            (Self::Yes, one) | (one, _) => one,
        }
    }
}

impl From<bool> for Applied {
    fn from(is_same: bool) -> Self {
        if is_same { Self::Yes } else { Self::Differs }
    }
}

impl RetentionWish {
    /// None if the brokers are to be left alone. The error says what is wrong with the text.
    fn new(
        metadata: &ObjectMeta,
        consent: Consent,
        text: Option<&LongDurationText>,
        managed: Option<&Vec<ManagedSetting>>,
        mode: ManagedMode,
    ) -> Result<Option<Self>, String> {
        let retention = text.map(parse).transpose().map_err(|it| it.to_string())?;
        let was_applied = managed.is_some_and(|all| all.contains(&ManagedSetting::Retention));
        let wish = Self {
            retention,
            is_confirmed: is_confirmed(metadata, retention),
            consent,
            mode,
        };
        Ok((retention.is_some() || (was_applied && mode == ManagedMode::Full)).then_some(wish))
    }

    pub(crate) fn of_topic(topic: &Topic) -> Result<Option<Self>, String> {
        let managed = topic.status.as_ref().map(|it| &it.managed_settings);
        let text = topic.spec.retention.as_ref();
        Self::new(
            &topic.metadata,
            Consent::of_topic(topic),
            text,
            managed,
            topic.spec.managed,
        )
    }

    pub(crate) fn of_dead_letters(group: &ConsumerGroup) -> Result<Option<Self>, String> {
        let managed = group.status.as_ref().map(|it| &it.managed_settings);
        let text = group.spec.dead_letter_retention.as_ref();
        Self::new(
            &group.metadata,
            Consent::of_group(group),
            text,
            managed,
            group.spec.managed,
        )
    }

    fn unconfirmed(&self, topic: &str) -> Option<Change> {
        let change = Change::ShortenRetention {
            topic: topic.to_owned(),
            to: spelled(self.retention),
        };
        (!self.is_confirmed && !self.consent.approves(&change)).then_some(change)
    }

    /// The confirmation that masters may need if they have the retention `before`. A default counts as unknown.
    pub(crate) fn foresee(
        &self,
        topic: &str,
        before: Option<&LongDurationText>,
    ) -> Option<PendingConfirmation> {
        let may_shorten = match (before.and_then(|text| parse(text).ok()), self.retention) {
            (Some(before), Some(next)) => next.millis() < before.millis(),
            (before, next) => before != next,
        };
        let change = self.unconfirmed(topic)?;
        (may_shorten && self.mode == ManagedMode::Full)
            .then(|| self.consent.request(&change, &loss(None)))
    }

    /// Gives the master at `address` the retention, if it may. A topic that is absent is created as a dead-letter
    /// topic, which brokers would create only with the first dead letter.
    pub(crate) async fn apply(
        &self,
        admin: &AdminClient,
        address: &str,
        topic: &TopicName,
    ) -> Result<Applied, AskError> {
        let change = TopicChange::default().with_retention(self.retention);
        let Some(has) = admin.topic_config(address, topic).await? else {
            if self.retention.is_some() {
                let config = TopicConfig {
                    read_queue_nums: 1,
                    write_queue_nums: 1,
                    attributes: change.set,
                    ..TopicConfig::named(topic.as_str())
                };
                admin.put_topic_config(address, &config).await?;
            }
            return Ok(Applied::Yes);
        };
        let own = has.attributes.get(ATTRIBUTE);
        let is_same = own.and_then(|text| text.parse::<Retention>().ok()) == self.retention;
        if is_same || self.mode == ManagedMode::AdoptOnly {
            return Ok(is_same.into());
        }
        if let Some(shortening) = self.unconfirmed(topic.as_str()) {
            let preview = admin.preview_topic_change_at(address, topic, &change);
            if let Some(preview) = preview.await?.filter(needs_confirmation) {
                let removed = Some(preview.removed_messages);
                let hold = Hold {
                    message: warning(self.retention, removed),
                    request: self.consent.request(&shortening, &loss(removed)),
                };
                return Ok(Applied::Held(vec![hold]));
            }
        }
        admin.alter_topic_at(address, topic, &change).await?;
        Ok(Applied::Yes)
    }
}

pub(crate) fn parse(text: &LongDurationText) -> Result<Retention, RetentionError> {
    String::from(text.clone()).parse()
}

/// Whether an object's annotation repeats this retention, in any spelling.
pub(crate) fn is_confirmed(metadata: &ObjectMeta, retention: Option<Retention>) -> bool {
    let all = metadata.annotations.as_ref();
    let text = all.and_then(|all| all.get(ANNOTATION_ALLOW_RETENTION));
    text.is_some_and(|text| match retention {
        Some(retention) => text.parse::<Retention>() == Ok(retention),
        None => text == DEFAULT,
    })
}

/// A retention, or its removal, in its one canonical spelling.
pub(crate) fn spelled(retention: Option<Retention>) -> String {
    retention.map_or_else(|| DEFAULT.to_owned(), |retention| retention.to_string())
}

/// What a shorter retention removes. The number is rounded, so that a status settles.
pub(crate) fn loss(removed: Option<u64>) -> String {
    let number = match removed {
        Some(count) => format!("about {}", rounded(whole(count))),
        None => "an unknown number of".to_owned(),
    };
    format!("the shorter retention would remove {number} messages now")
}

/// The [`loss`], with the annotation that confirms it both on Kubernetes and under `up`.
pub(crate) fn warning(retention: Option<Retention>, removed: Option<u64>) -> String {
    format!(
        "{}; to confirm it, set the annotation {ANNOTATION_ALLOW_RETENTION}={}",
        loss(removed),
        spelled(retention)
    )
}

/// What these masters hold of a topic. None if one does not report, because a sum would be too small.
pub(crate) async fn stored(
    admin: &AdminClient,
    addresses: &[String],
    topic: &TopicName,
) -> Option<StoredStatus> {
    let mut reports = Vec::new();
    for address in addresses {
        let read = Box::pin(admin.retention_at(address, Some(topic)));
        reports.push(admin.asker().check(address, read).await.ok()?);
    }
    let sum = RetentionSummary::by_topic(&reports).remove(topic.as_str())?;
    Some(StoredStatus {
        retention: Retention::from_millis(sum.retention_millis)?.to_string(),
        archived_bytes: sum.archived_bytes.map(|bytes| rounded(whole(bytes))),
        oldest_message_at: sum.oldest_message_at.map(time),
    })
}

/// `now` with the figures of `before`, if they are all that may have changed.
pub(crate) fn besides_figures(
    now: Option<&StoredStatus>,
    before: Option<&StoredStatus>,
) -> Option<StoredStatus> {
    let same = before.filter(|before| now.is_some_and(|now| now.retention == before.retention));
    same.or(now).cloned()
}

fn whole(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
