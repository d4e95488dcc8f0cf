//! Lite topics: the settings of parents and groups, one lite topic, and those that lag most.
//!
//! **Invariant:** no request or result grows with the number of lite topics. Every master of a parent is asked,
//! because a lite topic has messages on several once the parent's queues have changed.

mod binding;
mod expiry;
mod group;
mod topic;

use std::{collections::BTreeSet, fmt, str::FromStr};

use rmq_protocol::{body::ParentTopicInfo, header::TopicHeader, remoting::request_code};
use rmq_types::{
    TopicName,
    light::{self, LightNameError},
    limits,
};
use serde::Serialize;

pub use binding::LiteChange;
pub use expiry::{ExpiryPreview, LiteExpiry, LiteExpiryError};
pub use group::{LaggingLiteTopic, LiteClient, LiteLags, LiteMove, LiteOffsetError};
pub use topic::{LiteMessage, LiteProgress, LiteTopic};

use crate::{AdminClient, Answers, AskError, Scope, TargetError, client::request};

/// The name of a lite topic within its parent. Its length is the brokers' to limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiteName(String);

impl LiteName {
    /// The name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for LiteName {
    type Err = LightNameError;

    fn from_str(text: &str) -> Result<Self, LightNameError> {
        light::check_lite(text, limits::TOPIC_BYTES_HARD_MAX)?;
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for LiteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A parent topic on one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LiteParent {
    /// How many lite topics it has there.
    pub lite_topics: i64,
    /// When they are deleted.
    pub expiry: LiteExpiry,
    /// The consumer groups that are bound to it.
    pub groups: BTreeSet<String>,
}

/// What one broker reported, with the broker's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OnBroker<T> {
    /// The broker group.
    pub broker: String,
    /// The report.
    #[serde(flatten)]
    pub report: T,
}

impl<T> OnBroker<T> {
    /// The part that `select` takes from each response; a broker for which it returns `None` is left out.
    pub fn all<'a, A>(answers: &'a Answers<A>, select: impl Fn(&'a A) -> Option<T>) -> Vec<Self> {
        let named = answers.successes().filter_map(|(target, answer)| {
            Some(Self {
                broker: target.label().to_owned(),
                report: select(answer)?,
            })
        });
        named.collect()
    }
}

impl AdminClient {
    /// A parent topic on each of its masters (code 200075).
    pub async fn lite_parent(
        &self,
        parent: &TopicName,
    ) -> Result<Answers<LiteParent>, TargetError> {
        let work = |addr: String| async move { self.lite_parent_at(&addr, parent).await };
        self.ask_scope(&Scope::Having(parent.clone()), work).await
    }

    /// The same on the master at `addr`.
    pub async fn lite_parent_at(
        &self,
        addr: &str,
        parent: &TopicName,
    ) -> Result<LiteParent, AskError> {
        let header = TopicHeader {
            topic: parent.as_str().into(),
        };
        let request = request(request_code::GET_PARENT_TOPIC_INFO, &header);
        let info = self
            .fetch(addr, request, ParentTopicInfo::from_json)
            .await?;
        Ok(LiteParent {
            lite_topics: info.lite_topic_count.into(),
            expiry: LiteExpiry::from_minutes(info.ttl.into()),
            groups: info.groups,
        })
    }
}

/// Brokers report 0 or −1 for a time that they do not have.
fn known_time(millis: i64) -> Option<i64> {
    (millis > 0).then_some(millis)
}
