//! How long topics keep their messages, what they hold, and what another retention would remove.
//!
//! **Invariant:** nothing here changes a broker. A retention is a topic attribute, which [`TopicChange`] sets.

use std::collections::BTreeMap;

use rmq_protocol::{
    body::{RetentionPreview, RetentionReport, RetentionSource},
    header::{GET_RETENTION, GetRetention, PREVIEW_RETENTION, PreviewRetention},
    retention::{ATTRIBUTE, JAVA_ATTRIBUTE, Retention},
};
use rmq_types::{Timestamp, TopicName};

use crate::{AdminClient, Answers, AskError, Scope, TargetError, TopicChange, client::request};

/// A topic on all the broker groups that reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionSummary {
    /// The shortest retention of any group.
    pub retention_millis: i64,
    /// The setting that decides that one.
    pub source: RetentionSource,
    /// Whether another group has a longer one.
    pub differs: bool,
    /// The topic's share of the archives; `None` unless every group reports one.
    pub archived_bytes: Option<u64>,
    /// When the oldest readable message was stored.
    pub oldest_message_at: Option<Timestamp>,
}

impl RetentionSummary {
    /// Sums the reports of several groups, by topic.
    pub fn by_topic<'a>(
        reports: impl IntoIterator<Item = &'a RetentionReport>,
    ) -> BTreeMap<String, Self> {
        let mut all = BTreeMap::<String, Self>::new();
        for topic in reports.into_iter().flat_map(|report| &report.topics) {
            let one = Self {
                retention_millis: topic.retention_millis,
                source: topic.source,
                differs: false,
                archived_bytes: topic.archived_bytes,
                oldest_message_at: topic.oldest_message_at.map(Timestamp::from_millis),
            };
            let entry = all.entry(topic.topic.clone());
            entry.and_modify(|sum| sum.add(one)).or_insert(one);
        }
        all
    }

    fn add(&mut self, other: Self) {
        self.differs |= other.retention_millis != self.retention_millis;
        if other.retention_millis < self.retention_millis {
            (self.retention_millis, self.source) = (other.retention_millis, other.source);
        }
        let bytes = self.archived_bytes.zip(other.archived_bytes);
        self.archived_bytes = bytes.map(|(a, b)| a.saturating_add(b));
        let times = [self.oldest_message_at, other.oldest_message_at];
        self.oldest_message_at = times.into_iter().flatten().min();
    }
}

/// Whether a person must confirm a change of retention: it is shorter, and there are messages to lose.
#[must_use]
pub const fn needs_confirmation(preview: &RetentionPreview) -> bool {
    preview.shortens() && (preview.removed_messages > 0 || preview.kept_messages > 0)
}

impl TopicChange {
    /// Also sets the topic's own retention, or removes it.
    #[must_use]
    pub fn with_retention(mut self, retention: Option<Retention>) -> Self {
        if let Some(retention) = retention {
            self.set.insert(ATTRIBUTE.to_owned(), retention.to_string());
        } else {
            self.remove.insert(ATTRIBUTE.to_owned());
        }
        self
    }

    /// Whether it names an attribute that decides the retention.
    #[must_use]
    pub fn touches_retention(&self) -> bool {
        self.names(ATTRIBUTE) || self.names(JAVA_ATTRIBUTE)
    }

    pub(crate) fn names(&self, attribute: &str) -> bool {
        self.set.contains_key(attribute) || self.remove.contains(attribute)
    }
}

impl AdminClient {
    /// The retention of one topic or of all, from the masters of `scope`.
    pub async fn retention(
        &self,
        topic: Option<&TopicName>,
        scope: &Scope,
    ) -> Result<Answers<RetentionReport>, TargetError> {
        let work = |addr: String| async move { self.retention_at(&addr, topic).await };
        self.ask_scope(scope, work).await
    }

    /// The same from the master at `addr` (code 10990).
    pub async fn retention_at(
        &self,
        addr: &str,
        topic: Option<&TopicName>,
    ) -> Result<RetentionReport, AskError> {
        let header = GetRetention {
            topic: topic.map(|topic| topic.as_str().into()),
        };
        let request = request(GET_RETENTION, &header);
        let join =
            |all: &mut RetentionReport, page: RetentionReport| all.topics.extend(page.topics);
        self.fetch_pages(addr, request, RetentionReport::from_json, join)
            .await
    }

    /// What `change` would do to the messages of a topic on each master of `scope`. `None` where the topic is
    /// absent or its retention stays.
    pub async fn preview_topic_change(
        &self,
        topic: &TopicName,
        change: &TopicChange,
        scope: &Scope,
    ) -> Result<Answers<Option<RetentionPreview>>, TargetError> {
        let work =
            |addr: String| async move { self.preview_topic_change_at(&addr, topic, change).await };
        self.ask_scope(scope, work).await
    }

    /// The same on the master at `addr`.
    pub async fn preview_topic_change_at(
        &self,
        addr: &str,
        topic: &TopicName,
        change: &TopicChange,
    ) -> Result<Option<RetentionPreview>, AskError> {
        let Some(before) = self.topic_config(addr, topic).await? else {
            return Ok(None);
        };
        let next = Retention::of(&change.apply(&before).attributes);
        if next == Retention::of(&before.attributes) {
            return Ok(None);
        }
        match self.preview_retention_at(addr, Some(topic), next).await {
            // Java's attribute can be set on Java's brokers, which have no preview.
            Err(error) if error.is_unsupported() && !change.names(ATTRIBUTE) => Ok(None),
            other => other.map(Some),
        }
    }

    /// What a retention, or its removal, would do on the master at `addr` (code 10991). Without a topic, it is the
    /// default for topics that have none of their own.
    pub async fn preview_retention_at(
        &self,
        addr: &str,
        topic: Option<&TopicName>,
        retention: Option<Retention>,
    ) -> Result<RetentionPreview, AskError> {
        let header = PreviewRetention {
            topic: topic.map(|topic| topic.as_str().into()),
            retention: retention.map(|it| it.to_string().into()),
        };
        let request = request(PREVIEW_RETENTION, &header);
        self.fetch(addr, request, RetentionPreview::from_json).await
    }
}

#[cfg(test)]
mod tests {
    use rmq_protocol::body::TopicRetention;

    use super::*;

    fn report(retention_millis: i64, bytes: Option<u64>, oldest: Option<i64>) -> RetentionReport {
        RetentionReport {
            topics: vec![TopicRetention {
                lite_millis: None,
                archived_bytes: bytes,
                oldest_message_at: oldest,
                retention_millis,
                source: RetentionSource::Topic,
                topic: "T".to_owned(),
            }],
            ..RetentionReport::default()
        }
    }

    #[test]
    fn a_summary_has_the_shortest_retention_the_oldest_message_and_no_partial_sum() {
        let (a, b) = (report(9, Some(5), None), report(7, Some(6), Some(100)));
        let sum = RetentionSummary::by_topic([&a, &b])["T"];
        assert_eq!((sum.retention_millis, sum.differs), (7, true));
        assert_eq!(sum.archived_bytes, Some(11));
        assert_eq!(sum.oldest_message_at, Some(Timestamp::from_millis(100)));
        let sum = RetentionSummary::by_topic([&b, &report(7, None, Some(50))])["T"];
        assert_eq!((sum.differs, sum.archived_bytes), (false, None));
        assert_eq!(sum.oldest_message_at, Some(Timestamp::from_millis(50)));
    }

    #[test]
    fn only_a_shorter_retention_of_a_topic_with_messages_needs_confirmation() {
        for (next_millis, kept_messages, removed_messages, expected) in [
            (5, 0, 1, true),
            (5, 1, 0, true),
            (5, 0, 0, false),
            (20, 1, 0, false),
        ] {
            let preview = RetentionPreview {
                current_millis: 10,
                next_millis,
                kept_messages,
                removed_messages,
                frees_space: false,
            };
            assert_eq!(needs_confirmation(&preview), expected, "{preview:?}");
        }
    }
}
