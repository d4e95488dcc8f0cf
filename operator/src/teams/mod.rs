//! Admission of objects that name a cluster in another namespace. It is pure: the operator, `rocketmq up` and
//! `kubectl rmq` share it.
//!
//! **Invariant:** an admitted object names only what lies under its team's prefix, and gives no right with which
//! a client could get around the ceilings that the [`Ledger`] keeps.

pub(crate) mod inventory;
pub(crate) mod ledger;
#[cfg(test)]
mod tests;

pub use ledger::{Ledger, ceilings};

use crate::resources::quota::{QuotaWish, user_quota};
use crate::security::accounts::acl;
use ledger::Amounts;
use rmq_auth::Acl;
use rmq_operator_api::PermissionAction::{Get, List, Pub, Sub};
use rmq_operator_api::{
    AccessControl, AclPolicy, ConsumerGroup, LongDurationText, ObjectDeletionPolicy::Retain,
    Permission, PermissionDecision::Allow, RocketMQCluster, TeamGrant, Topic, User, UserType,
};
use rmq_protocol::body::{PolicyInfo, QuotaLimit};
use rmq_types::system::{DLQ_PREFIX, LMQ_PREFIX, RETRY_PREFIX};
use std::slice::from_ref;

/// A kind that a team may declare.
pub trait Declared: kube::Resource<DynamicType = ()> + Clone {
    /// `spec.cluster` and `spec.clusterNamespace`.
    fn cluster_ref(&self) -> (&str, Option<&str>);

    /// The name on the brokers. A policy is stored under that of its user.
    fn stored_name(&self) -> &str;

    /// The object as it is applied under `grant`, and what it takes of the ceilings. The error names the remedy.
    fn confined(&self, grant: &TeamGrant) -> Result<(Self, Amounts), String>;

    /// Its own namespace.
    fn origin(&self) -> &str {
        self.meta().namespace.as_deref().unwrap_or_default()
    }

    /// Its cluster's namespace.
    fn home(&self) -> &str {
        self.cluster_ref().1.unwrap_or(self.origin())
    }

    /// Whether it needs a grant.
    fn is_guest(&self) -> bool {
        self.home() != self.origin()
    }
}

macro_rules! declared {
    ($kind:ty, $name:expr, $confine:ident) => {
        impl Declared for $kind {
            fn cluster_ref(&self) -> (&str, Option<&str>) {
                (&self.spec.cluster, self.spec.cluster_namespace.as_deref())
            }
            fn stored_name(&self) -> &str {
                $name(self)
            }
            fn confined(&self, grant: &TeamGrant) -> Result<(Self, Amounts), String> {
                let mut object = self.clone();
                $confine(&mut object, grant).map(|amounts| (object, amounts))
            }
        }
    };
}
declared!(Topic, Topic::topic_name, topic);
declared!(ConsumerGroup, ConsumerGroup::group_name, group);
declared!(User, User::username, user);
declared!(AclPolicy, policy_name, policy);

fn policy_name(it: &AclPolicy) -> &str {
    &it.spec.user
}

/// Returns the formatted refusal unless the condition holds.
macro_rules! require {
    ($holds:expr, $refusal:literal) => {
        $holds.then_some(()).ok_or_else(|| format!($refusal))?
    };
}

fn topic(it: &mut Topic, grant: &TeamGrant) -> Result<Amounts, String> {
    check_name(grant, it.topic_name())?;
    check_retention(grant, it.spec.retention.as_ref())?;
    Ok(ledger::of_topic(it.spec.read_queues, it.spec.write_queues))
}

fn group(it: &mut ConsumerGroup, grant: &TeamGrant) -> Result<Amounts, String> {
    check_name(grant, it.group_name())?;
    (it.spec.lite.iter()).try_for_each(|lite| check_name(grant, &lite.topic))?;
    check_retention(grant, it.spec.dead_letter_retention.as_ref())?;
    let fits = it.spec.retry_queues == 1 || grant.max_queues.is_none();
    require!(fits, "the grant limits queues: remove retryQueues");
    Ok(ledger::of_group())
}

fn user(it: &mut User, grant: &TeamGrant) -> Result<Amounts, String> {
    check_name(grant, it.username())?;
    let is_plain = it.spec.kind == UserType::Normal && it.spec.deletion_policy != Retain;
    require!(is_plain, "ask the cluster's owner for Super or Retain");
    check_permissions(grant, &it.spec.permissions)?;
    // If brokers refused the ACL or the quota, an adopted account would keep those that it had.
    check_acl(&acl(it.username(), from_ref(&*it), &[])?)?;
    let (team, users) = (user_quota(&grant.quota), ledger::count(grant.max_users));
    let mut quota = it.spec.quota.as_ref().map(user_quota).unwrap_or_default();
    // Clients must not create what the ledger has not admitted.
    quota.topics = Some(0);
    quota.consumer_groups = team.consumer_groups.and(Some(0)).or(quota.consumer_groups);
    for limit in QuotaLimit::ALL {
        let share = team.get(limit).map(|most| (most / users.max(1)).max(1));
        quota = quota.with(limit, quota.get(limit).or(share));
    }
    it.spec.quota = serde_json::from_value(serde_json::json!(quota)).map_err(|e| e.to_string())?;
    QuotaWish::of_user(it).map(|_| ledger::of_user(quota))
}

fn policy(it: &mut AclPolicy, grant: &TeamGrant) -> Result<Amounts, String> {
    let (user, permissions) = (&it.spec.user, &it.spec.permissions);
    rmq_auth::check_username(user).map_err(|error| error.to_string())?;
    check_permissions(grant, permissions)?;
    let shares = |it: &Permission| it.groups.is_empty() && it.decision == Allow;
    let fits = user.starts_with(&grant.prefix) || permissions.iter().all(shares);
    require!(fits, "{user} is not in the team: remove groups and Deny");
    check_acl(&acl(user, &[], from_ref(&*it))?).map(|()| Amounts::new())
}

/// Why the brokers do not keep a cluster's teams apart.
pub fn warning(cluster: &RocketMQCluster) -> Option<String> {
    let mut security = cluster.spec.security.iter();
    let holds = security.any(|it| it.authorization && it.access_control == AccessControl::Enforced);
    let text = "only accessControl: Enforced, with authorization, keeps teams' clients apart";
    (!holds && !cluster.spec.teams.is_empty()).then(|| text.to_owned())
}

/// The grant of a namespace.
pub fn grant_of<'a>(teams: &'a [TeamGrant], namespace: &str) -> Result<&'a TeamGrant, String> {
    let found = (teams.iter()).find(|it| it.namespaces.iter().any(|name| name == namespace));
    found.ok_or_else(|| format!("ask the cluster's owner to add {namespace:?} to spec.teams"))
}

/// The part of a topic's name, or of a pattern, that says whose it is.
pub(crate) fn stem(name: &str) -> &str {
    let mut marks = [RETRY_PREFIX, DLQ_PREFIX, LMQ_PREFIX].into_iter();
    marks.find_map(|it| name.strip_prefix(it)).unwrap_or(name)
}

fn check_name(TeamGrant { prefix, .. }: &TeamGrant, name: &str) -> Result<(), String> {
    let why = || format!("{name:?} lacks the prefix {prefix}: rename it, or ask its owner for it");
    name.starts_with(prefix).then_some(()).ok_or_else(why)
}

fn check_retention(grant: &TeamGrant, wanted: Option<&LongDurationText>) -> Result<(), String> {
    if let Some((wanted, most)) = wanted.zip(grant.max_retention.clone()) {
        let (fits, most) = (wanted.get() <= most.get(), String::from(most));
        require!(fits, "ask the cluster's owner to raise maxRetention {most}");
    }
    Ok(())
}

fn check_permissions(grant: &TeamGrant, permissions: &[Permission]) -> Result<(), String> {
    for it in permissions {
        (it.topics.iter()).try_for_each(|name| check_name(grant, stem(name)))?;
        (it.groups.iter()).try_for_each(|name| check_name(grant, name))?;
        require!(!it.cluster, "ask the cluster's owner for cluster rights");
        for action in &it.actions {
            // With any other, a client could change queues and retention behind the operator's back.
            let fits = it.decision != Allow || matches!(action, Pub | Sub | Get | List);
            require!(fits, "ask the cluster's owner to allow {action}");
        }
    }
    Ok(())
}

fn check_acl(policies: &[PolicyInfo]) -> Result<(), String> {
    let checked = Acl::new(policies).and_then(|it| it.check_effective(&Acl::default()));
    checked.map_err(|error| error.to_string())
}
