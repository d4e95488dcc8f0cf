//! Quotas of users, topics and consumer groups, and how much of them is used.
//!
//! Every figure holds for one broker group: its master and its replicas together.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::json_body;

/// What a quota applies to.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum QuotaKind {
    /// Each user separately, for the limits that its own quota leaves out. The name is empty.
    DefaultUser,
    /// One user.
    #[default]
    User,
    /// One topic, whoever sends or reads.
    Topic,
    /// One consumer group, whichever topics it reads.
    ConsumerGroup,
}

impl QuotaKind {
    /// Its name in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::DefaultUser => "default_user",
            Self::User => "user",
            Self::Topic => "topic",
            Self::ConsumerGroup => "consumer_group",
        }
    }

    /// The limits that a quota of this kind can have.
    #[must_use]
    pub fn limits(self) -> &'static [QuotaLimit] {
        match self {
            Self::DefaultUser | Self::User => &QuotaLimit::ALL,
            Self::Topic => &QuotaLimit::ALL[..4],
            Self::ConsumerGroup => &QuotaLimit::ALL[2..4],
        }
    }
}

impl fmt::Display for QuotaKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DefaultUser => "default for users",
            Self::User => "user",
            Self::Topic => "topic",
            Self::ConsumerGroup => "consumer group",
        })
    }
}

/// One field of a [`Quota`].
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "camelCase")]
pub enum QuotaLimit {
    /// Messages sent; a batch counts each of its messages.
    #[default]
    SendMessagesPerSecond,
    /// Bytes of the bodies and properties that are sent.
    SendBytesPerSecond,
    /// Messages pulled or popped.
    ReadMessagesPerSecond,
    /// Bytes of the stored records that are pulled or popped.
    ReadBytesPerSecond,
    /// Connections on which a user sends or reads messages.
    Connections,
    /// Existing topics that a user has created.
    Topics,
    /// Existing consumer groups that a user has created.
    ConsumerGroups,
}

impl QuotaLimit {
    /// The rates, then the counts.
    pub const ALL: [Self; 7] = [
        Self::SendMessagesPerSecond,
        Self::SendBytesPerSecond,
        Self::ReadMessagesPerSecond,
        Self::ReadBytesPerSecond,
        Self::Connections,
        Self::Topics,
        Self::ConsumerGroups,
    ];

    /// The name of the field.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::SendMessagesPerSecond => "sendMessagesPerSecond",
            Self::SendBytesPerSecond => "sendBytesPerSecond",
            Self::ReadMessagesPerSecond => "readMessagesPerSecond",
            Self::ReadBytesPerSecond => "readBytesPerSecond",
            Self::Connections => "connections",
            Self::Topics => "topics",
            Self::ConsumerGroups => "consumerGroups",
        }
    }

    /// Whether it limits an amount per second.
    #[must_use]
    pub const fn is_rate(self) -> bool {
        !matches!(
            self,
            Self::Connections | Self::Topics | Self::ConsumerGroups
        )
    }

    /// The lowest value. Only creation can be forbidden by a quota; permissions forbid the rest.
    #[must_use]
    pub const fn least(self) -> u64 {
        match self {
            Self::Topics | Self::ConsumerGroups => 0,
            _ => 1,
        }
    }
}

impl fmt::Display for QuotaLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The limits of one user, topic or consumer group. What is absent is not limited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Quota {
    /// See [`QuotaLimit::Connections`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<u64>,
    /// See [`QuotaLimit::ConsumerGroups`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer_groups: Option<u64>,
    /// See [`QuotaLimit::ReadBytesPerSecond`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_bytes_per_second: Option<u64>,
    /// See [`QuotaLimit::ReadMessagesPerSecond`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_messages_per_second: Option<u64>,
    /// See [`QuotaLimit::SendBytesPerSecond`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_bytes_per_second: Option<u64>,
    /// See [`QuotaLimit::SendMessagesPerSecond`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_messages_per_second: Option<u64>,
    /// See [`QuotaLimit::Topics`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topics: Option<u64>,
}

impl Quota {
    /// The highest value of any limit.
    pub const VALUE_MAX: u64 = 1_000_000_000_000;

    fn field(&mut self, limit: QuotaLimit) -> &mut Option<u64> {
        match limit {
            QuotaLimit::SendMessagesPerSecond => &mut self.send_messages_per_second,
            QuotaLimit::SendBytesPerSecond => &mut self.send_bytes_per_second,
            QuotaLimit::ReadMessagesPerSecond => &mut self.read_messages_per_second,
            QuotaLimit::ReadBytesPerSecond => &mut self.read_bytes_per_second,
            QuotaLimit::Connections => &mut self.connections,
            QuotaLimit::Topics => &mut self.topics,
            QuotaLimit::ConsumerGroups => &mut self.consumer_groups,
        }
    }

    /// The value of one limit.
    #[must_use]
    pub fn get(mut self, limit: QuotaLimit) -> Option<u64> {
        *self.field(limit)
    }

    /// The same quota with one limit set or removed.
    #[must_use]
    pub fn with(mut self, limit: QuotaLimit, value: Option<u64>) -> Self {
        *self.field(limit) = value;
        self
    }

    /// The limits that are set, in the order of [`QuotaLimit::ALL`].
    pub fn values(self) -> impl Iterator<Item = (QuotaLimit, u64)> {
        let all = QuotaLimit::ALL.into_iter();
        all.filter_map(move |limit| Some((limit, self.get(limit)?)))
    }

    /// Whether it limits nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// This quota, completed by `fallback`.
    #[must_use]
    pub fn or(self, fallback: Self) -> Self {
        let set = |quota: Self, (limit, value)| quota.with(limit, Some(value));
        self.values().fold(fallback, set)
    }
}

/// A quota with what it applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QuotaEntry {
    /// What it applies to.
    pub kind: QuotaKind,
    /// The full name, with its namespace. It need not exist yet.
    pub name: String,
    /// The limits.
    pub quota: Quota,
}

impl QuotaEntry {
    /// Checks the limits, and whether there is a name. The error is a sentence for the user.
    pub fn check(&self) -> Result<(), String> {
        let kind = self.kind;
        match (kind == QuotaKind::DefaultUser, self.name.is_empty()) {
            (true, false) => return Err("the default for users takes no name".to_owned()),
            (false, true) => return Err(format!("the quota of a {kind} needs a name")),
            _ => {}
        }
        for (limit, value) in self.quota.values() {
            if !kind.limits().contains(&limit) {
                return Err(format!("a {kind} cannot have the limit {limit}; remove it"));
            }
            let (least, most) = (limit.least(), Quota::VALUE_MAX);
            if !(least..=most).contains(&value) {
                return Err(format!(
                    "{limit} must be between {least} and {most}; leave it out for no limit"
                ));
            }
        }
        Ok(())
    }
}

/// The body of `SET_QUOTAS`, and the response to `LIST_QUOTAS`, which is sorted by kind and name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QuotaList {
    /// The entries.
    pub quotas: Vec<QuotaEntry>,
}

/// Response to `GET_QUOTA_USAGE`, sorted by kind and name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QuotaUsageList {
    /// Bytes of the requests that this broker holds now because of quotas.
    pub held_bytes: u64,
    /// Entries that did not fit into the response. The least used ones are left out.
    pub omitted: u64,
    /// Addresses of the replicas that did not report their reads, which are therefore missing.
    pub unreached: Vec<String>,
    /// One entry for each quota, and for each user that has used the default. None is of the kind `DefaultUser`.
    pub usage: Vec<QuotaUsage>,
}

/// What one user, topic or consumer group uses.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QuotaUsage {
    /// What it is.
    pub kind: QuotaKind,
    /// Each limit that is set, and each rate that has been used without one.
    pub limits: Vec<LimitUsage>,
    /// Its name.
    pub name: String,
}

impl QuotaUsage {
    /// The limit that is slowing or refusing it now.
    #[must_use]
    pub fn reason(&self) -> Option<&LimitUsage> {
        let throttling = self.limits.iter().filter(|one| one.is_throttling);
        throttling.max_by_key(|one| one.last_throttled_at)
    }
}

/// The use of one limit. Totals count from the start of the broker, or from when the quota was set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LimitUsage {
    /// The value in force; `None` if this is only measured.
    pub allowed: Option<u64>,
    /// Whether that value comes from the default for users.
    pub is_default: bool,
    /// Whether it has delayed or refused a request within the last ten seconds.
    pub is_throttling: bool,
    /// When it last did so, in milliseconds since 1970.
    pub last_throttled_at: Option<i64>,
    /// Which limit this is.
    pub limit: QuotaLimit,
    /// Requests that it has refused.
    pub refused: u64,
    /// The time during which it has held at least one request.
    pub throttled_millis: u64,
    /// For a rate, the amount per second over the last few seconds; otherwise the present count.
    pub used: f64,
}

json_body!(QuotaList, QuotaUsageList);

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(kind: QuotaKind, name: &str, limit: QuotaLimit, value: u64) -> QuotaEntry {
        QuotaEntry {
            kind,
            name: name.to_owned(),
            quota: Quota::default().with(limit, Some(value)),
        }
    }

    #[test]
    fn each_limit_is_written_under_its_own_name() {
        for limit in QuotaLimit::ALL {
            let quotas = vec![entry(QuotaKind::User, "app", limit, 5)];
            let text = String::from_utf8(QuotaList { quotas }.to_json()).unwrap();
            let quota = format!(r#""quota":{{"{limit}":5}}"#);
            assert!(text.contains(&quota), "{text}");
            assert_eq!(serde_json::to_value(limit).unwrap(), limit.name());
        }
    }

    #[test]
    fn a_users_own_limits_replace_the_default_one_by_one() {
        let own = Quota::default().with(QuotaLimit::Topics, Some(9));
        let default = own
            .with(QuotaLimit::Topics, Some(1))
            .with(QuotaLimit::Connections, Some(2));
        let values: Vec<_> = own.or(default).values().collect();
        assert_eq!(
            values,
            [(QuotaLimit::Connections, 2), (QuotaLimit::Topics, 9)]
        );
    }

    #[test]
    fn a_quota_that_cannot_be_enforced_is_refused() {
        use QuotaKind::{ConsumerGroup, DefaultUser, Topic, User};
        use QuotaLimit::{Connections, SendBytesPerSecond, Topics};
        for (entry, is_valid) in [
            (entry(User, "app", Topics, 0), true),
            (entry(DefaultUser, "", Connections, 1), true),
            (entry(DefaultUser, "app", Connections, 1), false),
            (entry(Topic, "", SendBytesPerSecond, 1), false),
            (entry(Topic, "t", SendBytesPerSecond, 0), false),
            (entry(Topic, "t", SendBytesPerSecond, u64::MAX), false),
            (entry(Topic, "t", Connections, 1), false),
            (entry(ConsumerGroup, "g", SendBytesPerSecond, 1), false),
        ] {
            assert_eq!(entry.check().is_ok(), is_valid, "{entry:?}");
        }
    }
}
