//! The sums that a grant limits, and what each kind of object adds to them.

use crate::resources::quota::user_quota;
use rmq_operator_api::TeamGrant;
use rmq_protocol::body::{Quota, QuotaLimit};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// A sum over everything under a team's prefix. Ceilings sort by name, as `status.teams` lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ceiling {
    /// The queues of its topics.
    Queues,
    /// Its users.
    Users,
    /// Its topics, its consumer groups, or one limit of its users' quotas.
    Quota(QuotaLimit),
}

impl Ceiling {
    /// The name of its field in a grant.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Queues => "maxQueues",
            Self::Users => "maxUsers",
            Self::Quota(limit) => limit.name(),
        }
    }
}

impl Ord for Ceiling {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for Ceiling {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// An amount for each ceiling that applies.
pub type Usage = BTreeMap<Ceiling, u64>;

/// The most that a grant allows.
pub fn ceilings(grant: &TeamGrant) -> Usage {
    let mut ceilings = limits(&user_quota(&grant.quota));
    ceilings.insert(Ceiling::Users, count(grant.max_users));
    if let Some(queues) = grant.max_queues {
        ceilings.insert(Ceiling::Queues, count(queues));
    }
    ceilings
}

pub(super) fn of_topic(queues: i32) -> Usage {
    Usage::from([
        (Ceiling::Quota(QuotaLimit::Topics), 1),
        (Ceiling::Queues, count(queues)),
    ])
}

pub(super) fn of_group() -> Usage {
    Usage::from([(Ceiling::Quota(QuotaLimit::ConsumerGroups), 1)])
}

/// Topics and groups count when they exist, not when a user is allowed to create them.
pub(super) fn of_user(quota: Quota) -> Usage {
    let mut usage = limits(&Quota {
        topics: None,
        consumer_groups: None,
        ..quota
    });
    usage.insert(Ceiling::Users, 1);
    usage
}

fn limits(quota: &Quota) -> Usage {
    quota
        .values()
        .map(|(limit, amount)| (Ceiling::Quota(limit), amount))
        .collect()
}

pub(super) fn count(value: i32) -> u64 {
    u64::try_from(value).unwrap_or(0)
}
