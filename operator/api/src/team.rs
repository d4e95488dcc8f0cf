//! `spec.teams` and `status.teams`: what a cluster's owner grants to other namespaces.
//!
//! **Invariant:** a name lies under at most one prefix, and a namespace has at most one grant.

use crate::{Field, LongDurationText, Problem, Reason, RocketMQCluster, TopicQuota};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The CEL rule of `clusterNamespace`.
pub(crate) const SAME_HOME: &str = "has(self.clusterNamespace) == has(oldSelf.clusterNamespace) && \
    (!has(self.clusterNamespace) || self.clusterNamespace == oldSelf.clusterNamespace)";

/// What one team may declare. An omitted ceiling does not limit it.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TeamGrant {
    /// The team's Kubernetes namespaces.
    #[schemars(
        length(min = 1, max = 32),
        inner(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))
    )]
    pub namespaces: Vec<String>,
    /// The team owns all topics, consumer groups and users whose names begin with this, such as `orders-`.
    #[schemars(length(max = 64), regex(pattern = r"^[a-zA-Z0-9-]+[-%]$"))]
    pub prefix: String,
    /// Maximum number of topics.
    #[schemars(range(min = 0))]
    pub max_topics: Option<i32>,
    /// Maximum sum of the topics' `readQueues`, and of each consumer group's `retryQueues` after the first.
    #[schemars(range(min = 0))]
    pub max_queues: Option<i32>,
    /// Maximum number of consumer groups. If it is set, consumers cannot create their own.
    #[schemars(range(min = 0))]
    pub max_consumer_groups: Option<i32>,
    /// Maximum number of users.
    #[serde(default = "max_users")]
    #[schemars(range(min = 0))]
    pub max_users: i32,
    /// Longest `retention` or `deadLetterRetention` that an object may ask for.
    pub max_retention: Option<LongDurationText>,
    /// Maximum sum of the users' `quota.connections`, which is shared like `quota`.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub max_connections: Option<i32>,
    /// Maximum sums of the users' quotas. A user that omits one of these limits gets it divided by `maxUsers`.
    pub quota: Option<TopicQuota>,
}

fn max_users() -> i32 {
    10
}

/// A grant that the operator has accepted.
#[serde_with::skip_serializing_none]
#[derive(JsonSchema, Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TeamStatus {
    /// The team's prefix.
    pub prefix: String,
    /// The team's namespaces.
    pub namespaces: Vec<String>,
    /// What the brokers hold under the prefix, by the name of its ceiling.
    pub used: BTreeMap<String, i64>,
    /// Whether the grant is withdrawn and its users are still to be disabled.
    pub withdrawn: bool,
    /// What the operator cannot see or reach.
    pub message: Option<String>,
}

/// What is wrong with `spec.teams`.
#[must_use]
pub fn team_problems(cluster: &RocketMQCluster) -> Vec<Problem> {
    let (teams, brokers) = (&cluster.spec.teams, &cluster.spec.brokers);
    // Brokers keep topics that are named after them and their cluster, and the console has a user.
    let mut reserved = brokers.names.clone();
    reserved.extend([
        format!("{}-0", brokers.name_prefix),
        cluster.cluster_name().to_owned(),
        format!(
            "{}-console",
            cluster.metadata.name.as_deref().unwrap_or_default()
        ),
    ]);
    let mut taken: BTreeSet<_> = cluster.metadata.namespace.iter().collect();
    let mut problems = Vec::new();
    for (
        index,
        TeamGrant {
            prefix, namespaces, ..
        },
    ) in teams.iter().enumerate()
    {
        let overlaps =
            |it: &&TeamGrant| it.prefix.starts_with(prefix) || prefix.starts_with(&it.prefix);
        // With `_`, a prefix could cover system topics, or another group's retry topic `%RETRY%group_topic`.
        let stem = prefix.strip_suffix(['-', '%']).unwrap_or_default();
        let says = if stem.is_empty()
            || !stem.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        {
            "the prefix must consist of letters, digits and '-', and end with '-' or '%'".to_owned()
        } else if let Some(other) = teams[..index].iter().find(overlaps) {
            format!(
                "the prefix {prefix} overlaps {}: choose another",
                other.prefix
            )
        } else if let Some(name) = reserved.iter().find(|name| name.starts_with(prefix)) {
            format!("the prefix {prefix} covers {name}, which the cluster uses: choose another")
        } else if let Some(name) = namespaces.iter().find(|name| !taken.insert(*name)) {
            format!("the namespace {name} is listed twice, or is the cluster's own: remove it")
        } else {
            continue;
        };
        let (field, reason) = (
            Field::Spec(format!("teams[{index}]")),
            Reason::Program { says },
        );
        problems.push(Problem { field, reason });
    }
    problems
}
