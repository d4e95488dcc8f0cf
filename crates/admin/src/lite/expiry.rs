//! How long idle lite topics live, and what a change of that time would delete.
//!
//! **Invariant:** nothing here changes a broker. An expiry is a topic attribute, which [`TopicChange`] sets.

use std::{collections::BTreeMap, fmt, str::FromStr};

use rmq_protocol::{
    lite::{self, EXPIRATION},
    retention::Retention,
};
use rmq_types::TopicName;
use serde::{Serialize, Serializer};

use crate::{AdminClient, Answers, AskError, Scope, TargetError, TopicChange};

const NEVER: &str = "never";
const MINUTE_MILLIS: i64 = 60_000;
const MINUTES_MAX: i64 = lite::EXPIRATION_MINUTES_MAX as i64;

/// How long after its last message a lite topic is deleted. A shorter time compares as less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LiteExpiry {
    /// After this many minutes.
    Minutes(i64),
    /// It is not deleted for being idle.
    Never,
}

/// A text that is not a [`LiteExpiry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the expiry of lite topics must be whole minutes from 1m to 30d, such as 90m or 12h")]
pub struct LiteExpiryError;

impl LiteExpiry {
    /// From the number that brokers store and report.
    #[must_use]
    pub const fn from_minutes(minutes: i64) -> Self {
        if minutes > 0 {
            Self::Minutes(minutes)
        } else {
            Self::Never
        }
    }

    /// From the attributes of a parent topic.
    #[must_use]
    pub fn of(attributes: &BTreeMap<String, String>) -> Self {
        lite::expiration_minutes(attributes).map_or(Self::Never, |it| Self::Minutes(it.into()))
    }

    /// The topic attribute that says this.
    #[must_use]
    pub fn attribute(self) -> (String, String) {
        let minutes = match self {
            Self::Minutes(minutes) => minutes,
            Self::Never => -1,
        };
        (EXPIRATION.to_owned(), minutes.to_string())
    }
}

impl FromStr for LiteExpiry {
    type Err = LiteExpiryError;

    fn from_str(text: &str) -> Result<Self, LiteExpiryError> {
        if text == NEVER {
            return Ok(Self::Never);
        }
        match text.parse().map(Retention::millis) {
            Ok(millis) if millis % MINUTE_MILLIS == 0 && millis / MINUTE_MILLIS <= MINUTES_MAX => {
                Ok(Self::Minutes(millis / MINUTE_MILLIS))
            }
            _ => Err(LiteExpiryError),
        }
    }
}

impl fmt::Display for LiteExpiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let length = match self {
            Self::Minutes(minutes) => Retention::from_millis(minutes.saturating_mul(MINUTE_MILLIS)),
            Self::Never => None,
        };
        match length {
            Some(length) => length.fmt(f),
            None => f.write_str(NEVER),
        }
    }
}

impl Serialize for LiteExpiry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A change of the expiry on one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExpiryPreview {
    /// The expiry in force.
    pub current: LiteExpiry,
    /// The expiry after the change.
    pub next: LiteExpiry,
    /// The lite topics to which it applies.
    pub lite_topics: i64,
}

impl ExpiryPreview {
    /// Whether a person must confirm the change: it is shorter, and there are lite topics to lose.
    #[must_use]
    pub fn needs_confirmation(&self) -> bool {
        self.next < self.current && self.lite_topics > 0
    }
}

impl TopicChange {
    /// Also sets the expiry of the topic's lite topics.
    #[must_use]
    pub fn with_lite_expiry(mut self, expiry: LiteExpiry) -> Self {
        self.set.extend([expiry.attribute()]);
        self
    }

    /// Whether it names the attribute that holds that expiry.
    #[must_use]
    pub fn touches_lite_expiry(&self) -> bool {
        self.names(EXPIRATION)
    }
}

impl AdminClient {
    /// What `change` would do to the lite topics of `parent` on each master of `scope`. `None` where the topic is
    /// absent or its expiry stays.
    pub async fn preview_lite_expiry(
        &self,
        parent: &TopicName,
        change: &TopicChange,
        scope: &Scope,
    ) -> Result<Answers<Option<ExpiryPreview>>, TargetError> {
        let work =
            |addr: String| async move { self.preview_lite_expiry_at(&addr, parent, change).await };
        self.ask_scope(scope, work).await
    }

    /// The same on the master at `addr`.
    pub async fn preview_lite_expiry_at(
        &self,
        addr: &str,
        parent: &TopicName,
        change: &TopicChange,
    ) -> Result<Option<ExpiryPreview>, AskError> {
        let Some(before) = self.topic_config(addr, parent).await? else {
            return Ok(None);
        };
        let current = LiteExpiry::of(&before.attributes);
        let next = LiteExpiry::of(&change.apply(&before).attributes);
        if next == current {
            return Ok(None);
        }
        Ok(Some(ExpiryPreview {
            current,
            next,
            lite_topics: self.lite_parent_at(addr, parent).await?.lite_topics,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expiry_is_whole_minutes_up_to_thirty_days_and_survives_its_attribute() {
        for (text, shown) in [
            ("1m", "1m"),
            ("1.5h", "90m"),
            ("720h", "30d"),
            (NEVER, NEVER),
        ] {
            let expiry: LiteExpiry = text.parse().unwrap();
            assert_eq!(expiry.to_string(), shown);
            assert_eq!(LiteExpiry::of(&[expiry.attribute()].into()), expiry);
        }
        for text in ["", "0m", "30s", "90s", "30d1m", "-1", "12"] {
            assert_eq!(text.parse::<LiteExpiry>(), Err(LiteExpiryError), "{text}");
        }
    }

    #[test]
    fn only_a_shorter_expiry_over_existing_lite_topics_needs_a_confirmation() {
        for (current, next, lite_topics, needs) in [
            (-1, 60, 1, true),
            (61, 60, 1, true),
            (61, 60, 0, false),
            (60, 61, 1, false),
            (60, -1, 1, false),
        ] {
            let preview = ExpiryPreview {
                current: LiteExpiry::from_minutes(current),
                next: LiteExpiry::from_minutes(next),
                lite_topics,
            };
            assert_eq!(preview.needs_confirmation(), needs, "{preview:?}");
        }
    }
}
