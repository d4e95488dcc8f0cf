//! `spec.teams` and `status.teams`: what a cluster's owner grants to other namespaces.
//!
//! **Invariant:** a name lies under at most one prefix, and a namespace has at most one grant.

use crate::{Field, LongDurationText, Problem, Reason, RocketMQCluster, UserQuota};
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
    #[schemars(inner(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")))]
    pub namespaces: Vec<String>,
    /// The team owns all topics, consumer groups and users whose names begin with this, such as `orders-`.
    #[schemars(length(max = 64), regex(pattern = r"^[a-zA-Z0-9-]+[-%]$"))]
    pub prefix: String,
    /// Maximum sum of the topics' `readQueues`.
    pub max_queues: Option<i32>,
    /// Maximum number of users.
    #[serde(default = "max_users")]
    pub max_users: i32,
    /// Longest `retention` or `deadLetterRetention` that an object may ask for.
    pub max_retention: Option<LongDurationText>,
    /// Limits of the whole team, as if it were one user. `topics` and `consumerGroups` count all under the prefix. The
    /// others cap the sums of the users' quotas; a user that omits one gets it divided by `maxUsers`.
    #[serde(default)]
    pub quota: UserQuota,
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
    /// What the operator cannot see or reach.
    pub message: Option<String>,
}

/// What is wrong with `spec.teams`.
pub fn team_problems(cluster: &RocketMQCluster) -> Vec<Problem> {
    let (teams, brokers) = (&cluster.spec.teams, &cluster.spec.brokers);
    // Brokers keep topics that are named after them and their cluster, and the console has a user.
    let mut reserved = brokers.names.clone();
    reserved.push(format!("{}-0", brokers.name_prefix));
    reserved.push(cluster.cluster_name().to_owned());
    reserved.push(format!("{}-console", kube::ResourceExt::name_any(cluster)));
    let mut taken: BTreeSet<_> = cluster.metadata.namespace.iter().collect();
    let mut problems = Vec::new();
    for (index, team) in teams.iter().enumerate() {
        let (prefix, mut earlier) = (&team.prefix, teams[..index].iter().map(|it| &it.prefix));
        // With `_`, a prefix could cover system topics, or another group's retry topic `%RETRY%group_topic`.
        let is_odd = |c: char| !c.is_ascii_alphanumeric() && c != '-';
        let stem = prefix.strip_suffix(['-', '%']).unwrap_or_default();
        let overlap = earlier.find(|it| it.starts_with(prefix) || prefix.starts_with(*it));
        let says = if stem.is_empty() || stem.contains(is_odd) {
            "the prefix must consist of letters, digits and '-', and end with '-' or '%'".to_owned()
        } else if let Some(name) = overlap.or(reserved.iter().find(|it| it.starts_with(prefix))) {
            format!("the prefix {prefix} overlaps {name}, which is in use: choose another")
        } else if let Some(name) = team.namespaces.iter().find(|name| !taken.insert(*name)) {
            format!("the namespace {name} is listed twice, or is the cluster's own: remove it")
        } else {
            continue;
        };
        let field = Field::Spec(format!("teams[{index}]"));
        let reason = Reason::Program { says };
        problems.push(Problem { field, reason });
    }
    problems
}
