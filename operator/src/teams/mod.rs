//! Admission of objects that name a cluster in another namespace. It is pure: the operator, `rocketmq up` and
//! `kubectl rmq` share it.
//!
//! **Invariant:** an admitted object names only what lies under its team's prefix, and gives no right with which
//! a client could get around the ceilings that the [`Ledger`] keeps.

mod ledger;
#[cfg(test)]
mod tests;

pub use ledger::{Claim, Ledger, MEASURES, ceilings};

use crate::run::{QuotaWish, user_quota};
use crate::security::accounts::acl;
use rmq_auth::Acl;
use rmq_operator_api::PermissionAction::{Get, List, Pub, Sub};
use rmq_operator_api::{
    AclPolicy, ConsumerGroup, LongDurationText, ObjectDeletionPolicy, Permission, PermissionAction,
    PermissionDecision, TeamGrant, Topic, User, UserType,
};
use rmq_types::system::{DLQ_PREFIX, LMQ_PREFIX, RETRY_PREFIX};
use std::slice::from_ref;

/// With any other, a client could change queues and retention behind the operator's back.
const ACTIONS: [PermissionAction; 4] = [Pub, Sub, Get, List];

/// A kind that a team may declare.
pub trait Declared: kube::Resource<DynamicType = ()> + Clone {
    /// `spec.cluster` and `spec.clusterNamespace`.
    fn cluster_ref(&self) -> (&str, Option<&str>);

    /// The object as it is applied under `grant`. The error says what to change, or what to ask the owner for.
    fn confined(&self, grant: &TeamGrant) -> Result<Self, String>;

    /// What it takes of the ceilings.
    fn claim(&self) -> Option<Claim>;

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

impl Declared for Topic {
    fn cluster_ref(&self) -> (&str, Option<&str>) {
        (&self.spec.cluster, self.spec.cluster_namespace.as_deref())
    }

    fn confined(&self, grant: &TeamGrant) -> Result<Self, String> {
        check_name(grant, self.topic_name())?;
        check_retention(grant, self.spec.retention.as_ref())?;
        Ok(self.clone())
    }

    fn claim(&self) -> Option<Claim> {
        Some(Claim::topic(
            self.topic_name(),
            self.spec.read_queues.max(self.spec.write_queues),
        ))
    }
}

impl Declared for ConsumerGroup {
    fn cluster_ref(&self) -> (&str, Option<&str>) {
        (&self.spec.cluster, self.spec.cluster_namespace.as_deref())
    }

    fn confined(&self, grant: &TeamGrant) -> Result<Self, String> {
        check_name(grant, self.group_name())?;
        if let Some(lite) = &self.spec.lite {
            check_name(grant, &lite.topic)?;
        }
        check_retention(grant, self.spec.dead_letter_retention.as_ref())?;
        Ok(self.clone())
    }

    fn claim(&self) -> Option<Claim> {
        Some(Claim::group(self.group_name(), self.spec.retry_queues))
    }
}

impl Declared for User {
    fn cluster_ref(&self) -> (&str, Option<&str>) {
        (&self.spec.cluster, self.spec.cluster_namespace.as_deref())
    }

    fn confined(&self, grant: &TeamGrant) -> Result<Self, String> {
        check_name(grant, self.username())?;
        if self.spec.kind == UserType::Super {
            return Err("only the cluster's owner can declare a Super user".to_owned());
        }
        if self.spec.deletion_policy == ObjectDeletionPolicy::Retain {
            return Err(
                "a team's user cannot outlive its object: remove deletionPolicy".to_owned(),
            );
        }
        check_permissions(grant, &self.spec.permissions)?;
        // If brokers refused the ACL or the quota, an adopted account would keep those that it had.
        check_acl(self.username(), from_ref(self), &[])?;
        let mut user = self.clone();
        ledger::share_out(grant, user.spec.quota.get_or_insert_default());
        QuotaWish::of_user(&user)?;
        Ok(user)
    }

    fn claim(&self) -> Option<Claim> {
        Some(Claim::user(
            self.username(),
            self.spec.quota.as_ref().map(user_quota).as_ref(),
        ))
    }
}

impl Declared for AclPolicy {
    fn cluster_ref(&self) -> (&str, Option<&str>) {
        (&self.spec.cluster, self.spec.cluster_namespace.as_deref())
    }

    fn confined(&self, grant: &TeamGrant) -> Result<Self, String> {
        let (user, permissions) = (&self.spec.user, &self.spec.permissions);
        check_permissions(grant, permissions)?;
        let shares =
            |it: &Permission| it.groups.is_empty() && it.decision == PermissionDecision::Allow;
        if !user.starts_with(&grant.prefix) && !permissions.iter().all(shares) {
            return Err("a policy for a user outside the team can only allow topics: remove groups and Deny".to_owned());
        }
        check_acl(user, &[], from_ref(self))?;
        Ok(self.clone())
    }

    fn claim(&self) -> Option<Claim> {
        None
    }
}

/// The grant of a namespace.
pub fn grant_of<'a>(teams: &'a [TeamGrant], namespace: &str) -> Result<&'a TeamGrant, String> {
    let found = teams
        .iter()
        .find(|it| it.namespaces.iter().any(|name| name == namespace));
    found.ok_or_else(|| format!("the namespace {namespace:?} has no grant: ask the cluster's owner to add it to spec.teams"))
}

/// Whether a topic, or all that a pattern matches, belongs to the team.
pub(crate) fn owns_topic(grant: &TeamGrant, name: &str) -> bool {
    let derived = [RETRY_PREFIX, DLQ_PREFIX, LMQ_PREFIX]
        .iter()
        .find_map(|it| name.strip_prefix(it));
    derived.unwrap_or(name).starts_with(&grant.prefix)
}

/// Drops the permissions that the grant does not cover. A refused edit of a user must not keep others from
/// revoking what they gave it.
pub(crate) fn trim(grant: &TeamGrant, user: &mut User) {
    user.spec.permissions.retain_mut(|it| {
        it.cluster = false;
        it.topics.retain(|name| owns_topic(grant, name));
        it.groups.retain(|name| name.starts_with(&grant.prefix));
        it.actions
            .retain(|action| it.decision == PermissionDecision::Deny || ACTIONS.contains(action));
        !it.actions.is_empty() && it.topics.len() + it.groups.len() > 0
    });
    if check_acl(user.username(), from_ref(&*user), &[]).is_err() {
        user.spec.permissions.clear();
    }
}

fn check_name(TeamGrant { prefix, .. }: &TeamGrant, name: &str) -> Result<(), String> {
    if name.starts_with(prefix) {
        return Ok(());
    }
    Err(format!(
        "{name:?} does not begin with {prefix}: rename it, or ask the cluster's owner to declare it"
    ))
}

fn check_retention(grant: &TeamGrant, wanted: Option<&LongDurationText>) -> Result<(), String> {
    match (wanted, &grant.max_retention) {
        (Some(wanted), Some(most)) if wanted.get() > most.get() => Err(format!(
            "the retention exceeds {}: ask the cluster's owner to raise maxRetention",
            String::from(most.clone())
        )),
        _ => Ok(()),
    }
}

fn check_permissions(grant: &TeamGrant, permissions: &[Permission]) -> Result<(), String> {
    let prefix = &grant.prefix;
    for it in permissions {
        let mut topics = it.topics.iter().filter(|name| !owns_topic(grant, name));
        if let Some(name) = topics
            .next()
            .or(it.groups.iter().find(|name| !name.starts_with(prefix)))
        {
            return Err(format!(
                "{name:?} does not begin with {prefix}: ask its owner for an AclPolicy"
            ));
        }
        let administers = it.actions.iter().any(|action| !ACTIONS.contains(action));
        if it.cluster || (administers && it.decision == PermissionDecision::Allow) {
            return Err("a team can allow only Pub, Sub, Get and List on topics and groups: for more, ask the \
                        cluster's owner for an AclPolicy".to_owned());
        }
    }
    Ok(())
}

fn check_acl(name: &str, users: &[User], policies: &[AclPolicy]) -> Result<(), String> {
    rmq_auth::check_username(name).map_err(|error| error.to_string())?;
    let checked =
        Acl::new(&acl(name, users, policies)?).and_then(|it| it.check_effective(&Acl::default()));
    checked.map_err(|error| error.to_string())
}
