//! `AclPolicy`: one part of a user's ACL on every broker group.
//!
//! **Invariant:** brokers hold one ACL per user, so applying or deleting any part writes the sum of all parts.

use super::broker_object::{Outcome, on_every_master};
use super::lifecycle::{BrokerResource, Common, NotApplied, Report, Target, in_force, rank};
use super::teams;
use super::user::unless_unsupported;
use crate::build::Kind;
use crate::run::cluster::objects::Parts;
use crate::run::runtime::context::{Context, ReconcileError};
use crate::run::runtime::scope::{Guarded, Stores};
use crate::run::runtime::store::Store;
use crate::security::accounts::acl;
use crate::teams::{Declared as _, owns_topic, trim};
use rmq_operator_api::{
    AccessControl, AclPolicy, AclPolicyStatus, ConditionReason, ObjectDeletionPolicy, User,
};
use rmq_protocol::body::{PolicyEntryInfo, PolicyInfo};
use rmq_types::ClusterName;
use std::collections::BTreeMap;

/// Keeps one team from filling the ACL of another's user.
const TEAM_ENTRIES_MAX: usize = 500;

impl BrokerResource for AclPolicy {
    const KIND: Kind = Kind::AclPolicy;
    const NOUN: &'static str = "policy";
    type Name = ();
    type Details = ();

    fn store(stores: &Stores) -> &Store<Guarded<Self>> {
        &stores.acl_policies
    }

    fn common(&self) -> Common<'_> {
        Common {
            name: self.metadata.name.as_deref().unwrap_or_default(),
            deletion_policy: ObjectDeletionPolicy::Delete,
            conditions: self
                .status
                .as_ref()
                .map_or(&[], |status| &status.conditions),
        }
    }

    fn parse_name(_: &str) -> Result<(), String> {
        Ok(())
    }

    async fn apply(&self, (): &(), target: &Target<'_>) -> Result<(Outcome, ()), NotApplied> {
        ensure_access_control(target.parts())?;
        if self.is_guest() {
            return Ok((Box::pin(replace_part(self, target)).await?, ()));
        }
        let acl = &acl_of(&self.spec.user, target.parts())?;
        let replace = |master: String| async move {
            target
                .admin
                .replace_acl_at(&master, &self.spec.user, acl)
                .await
        };
        Ok((on_every_master(target.parts(), replace).await, ()))
    }

    async fn delete(
        &self,
        (): &(),
        _: ClusterName,
        target: &Target<'_>,
    ) -> Result<Vec<String>, String> {
        if self.is_guest() {
            return Box::pin(replace_part(self, target))
                .await
                .map_err(|(_, why)| why)?
                .into_complete();
        }
        let (user, admin) = (&self.spec.user, &target.admin);
        let rest = &acl_of(user, target.parts()).map_err(|(_, why)| why)?;
        let replace = |master: String| async move {
            if rmq_auth::check_username(user).is_ok()
                && unless_unsupported(admin.user_at(&master, user).await)?.is_some()
            {
                admin.replace_acl_at(&master, user, rest).await?;
            }
            Ok(())
        };
        on_every_master(target.parts(), replace)
            .await
            .into_complete()
    }

    async fn write_status(
        &self,
        context: &Context,
        report: Report<()>,
    ) -> Result<(), ReconcileError> {
        let status = AclPolicyStatus {
            observed_generation: self.metadata.generation,
            summary: report.outcome.summary(),
            conditions: vec![report.ready],
        };
        context
            .write_status(self, self.status.as_ref(), &status)
            .await?;
        Ok(())
    }
}

/// The whole ACL of a user, without the objects that are being deleted.
pub(super) fn acl_of(username: &str, parts: Parts<'_>) -> Result<Vec<PolicyInfo>, NotApplied> {
    let mut users = in_force(parts, |user: &User| user.username() == username);
    if users.is_empty()
        && let Some(mut user) = teams::named::<User>(parts, username)
            .into_iter()
            .min_by_key(rank)
    {
        trim(teams::grant(parts.cluster, user.origin())?, &mut user);
        users.push(user);
    }
    let mut policies = in_force(parts, |policy: &AclPolicy| policy.spec.user == username);
    policies.extend(of_teams(username, parts).0);
    acl(username, &users, &policies).map_err(|why| (ConditionReason::InvalidSpec, why))
}

/// The teams' policies for a user: those that count, and those past [`TEAM_ENTRIES_MAX`].
fn of_teams(username: &str, parts: Parts<'_>) -> (Vec<AclPolicy>, Vec<AclPolicy>) {
    let mut all = teams::guests(parts, |it: &AclPolicy| it.spec.user == username);
    all.sort_by_cached_key(rank);
    let mut entries = BTreeMap::<_, usize>::new();
    all.into_iter().partition(|policy| {
        let team = teams::grant(parts.cluster, policy.origin())
            .ok()
            .map(|it| &it.prefix);
        let sum = entries.entry(team).or_default();
        *sum += policy
            .spec
            .permissions
            .iter()
            .map(|it| it.topics.len() + it.groups.len())
            .sum::<usize>();
        *sum <= TEAM_ENTRIES_MAX
    })
}

/// Replaces only the entries under the team's prefix, because the user may be anybody's.
async fn replace_part(policy: &AclPolicy, target: &Target<'_>) -> Result<Outcome, NotApplied> {
    let (parts, admin, user) = (target.parts(), &target.admin, &policy.spec.user);
    if of_teams(user, parts)
        .1
        .iter()
        .any(|it| it.metadata.uid == policy.metadata.uid)
    {
        let why =
            format!("a team's policies may give one user {TEAM_ENTRIES_MAX} names: use a final *");
        return Err(teams::not_granted(why));
    }
    let (grant, books) = (
        teams::grant(parts.cluster, policy.origin())?,
        teams::Books::of(parts),
    );
    let is_ours = &|entry: &PolicyEntryInfo| match entry.resource.split_once(':') {
        Some(("Topic", name)) => owns_topic(grant, name),
        Some(("Group", name)) => name.starts_with(&grant.prefix),
        _ => false,
    };
    let _alone = books.acl_edit.lock().await;
    let mut part = acl_of(user, parts)?.pop().unwrap_or_default();
    part.entries.retain(is_ours);
    let (part, is_deleted) = (&part, policy.metadata.deletion_timestamp.is_some());
    let replace = |master: String| async move {
        if is_deleted && unless_unsupported(admin.user_at(&master, user).await)?.is_none() {
            return Ok(());
        }
        let mut acl = admin.acl_at(&master, user).await?;
        for it in &mut acl {
            it.entries.retain(|entry| !is_ours(entry));
        }
        acl.push(part.clone());
        acl.retain(|it| !it.entries.is_empty());
        admin.replace_acl_at(&master, user, &acl).await
    };
    Ok(on_every_master(parts, replace).await)
}

/// Without access control, brokers have no key to store passwords with.
pub(super) fn ensure_access_control(parts: Parts<'_>) -> Result<(), NotApplied> {
    if parts.build().stage().access_control == AccessControl::Disabled {
        let why = "it is applied once the cluster runs with spec.security.accessControl Audit or Enforced";
        return Err((ConditionReason::AccessControlDisabled, why.to_owned()));
    }
    Ok(())
}
