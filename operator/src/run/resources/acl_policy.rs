//! `AclPolicy`: one part of a user's ACL on every broker group.
//!
//! **Invariant:** brokers hold one ACL per user, so applying or deleting any part writes the sum of all parts.

use super::broker_object::{Outcome, on_every_master};
use super::lifecycle::{BrokerResource, Condition, NotApplied, Report, Target, objects, rank};
use super::teams;
use super::user::unless_unsupported;
use crate::build::Kind;
use crate::run::cluster::objects::Parts;
use crate::run::runtime::context::{Context, ReconcileError};
use crate::run::runtime::scope::{Guarded, Stores};
use crate::run::runtime::store::Store;
use crate::security::accounts::acl;
use crate::teams::{Declared as _, stem};
use rmq_operator_api::{AccessControl, AclPolicy, AclPolicyStatus, ConditionReason, User};
use rmq_protocol::body::{PolicyEntryInfo, PolicyInfo};
use rmq_types::ClusterName;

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

    fn deletes(&self) -> bool {
        true
    }

    fn conditions(&self) -> &[Condition] {
        self.status.as_ref().map_or(&[], |it| &it.conditions)
    }

    fn parse_name(_: &str) -> Result<(), String> {
        Ok(())
    }

    async fn apply(&self, (): &(), target: &Target<'_>) -> Result<(Outcome, ()), NotApplied> {
        ensure_access_control(target.parts())?;
        if self.is_guest() || refused_team(&self.spec.user, target.parts()).is_some() {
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
        if self.is_guest() || refused_team(&self.spec.user, target.parts()).is_some() {
            let outcome = Box::pin(replace_part(self, target)).await;
            return outcome.map_err(|(_, why)| why)?.into_complete();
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
    let mut users = teams::named::<User>(parts, username);
    users.truncate(1);
    users.retain(|it| it.metadata.deletion_timestamp.is_none());
    users.retain(|it| !it.is_guest() || teams::is_granted(it, parts.cluster));
    let policies = objects(parts, Some(username), |it: &AclPolicy| {
        it.metadata.deletion_timestamp.is_none()
            && (!it.is_guest() || (teams::is_granted(it, parts.cluster) && fits(it, parts)))
    });
    acl(username, &users, &policies).map_err(|why| (ConditionReason::InvalidSpec, why))
}

/// Whether a policy and the older ones of its namespace for the same user keep to [`TEAM_ENTRIES_MAX`].
fn fits(policy: &AclPolicy, parts: Parts<'_>) -> bool {
    let counts = |it: &AclPolicy| it.origin() == policy.origin() && rank(it) <= rank(policy);
    let all = objects(parts, Some(policy.stored_name()), counts);
    let all = all.iter().flat_map(|it| &it.spec.permissions);
    let entries: usize = all.map(|it| it.topics.len() + it.groups.len()).sum();
    entries <= TEAM_ENTRIES_MAX
}

/// The prefix of the team whose `User` of this name is outside its grant.
fn refused_team<'a>(username: &str, parts: Parts<'a>) -> Option<&'a String> {
    let users = teams::named::<User>(parts, username);
    let grant = teams::grant(parts.cluster, users.first()?.origin()).ok()?;
    users[0].confined(grant).is_err().then_some(&grant.prefix)
}

/// A team replaces only the entries under its prefix, because the user may be anybody's. A refused `User` keeps
/// those that it can have given itself, and no others.
async fn replace_part(policy: &AclPolicy, target: &Target<'_>) -> Result<Outcome, NotApplied> {
    let (parts, admin, user) = (target.parts(), &target.admin, &policy.spec.user);
    let is_deleted = policy.metadata.deletion_timestamp.is_some();
    if policy.is_guest() && !is_deleted && !fits(policy, parts) {
        let why = format!("policies may give one user {TEAM_ENTRIES_MAX} names: use a final *");
        return Err((ConditionReason::NotGranted, why));
    }
    let is_under = |entry: &PolicyEntryInfo, prefix: &String| {
        (entry.resource.split_once(':')).is_some_and(|(_, name)| stem(name).starts_with(prefix))
    };
    let team = teams::grant(parts.cluster, policy.origin()).ok();
    let is_ours = |entry: &PolicyEntryInfo| team.is_none_or(|it| is_under(entry, &it.prefix));
    let refused = refused_team(user, parts);
    let stays = &|entry: &PolicyEntryInfo| {
        let is_plain = |it: &String| matches!(it.as_str(), "Pub" | "Sub" | "Get" | "List");
        let is_plain = entry.decision == "Deny" || entry.actions.iter().all(is_plain);
        !is_ours(entry) || (is_plain && refused.is_some_and(|it| is_under(entry, it)))
    };
    let edit = Box::pin(teams::books(parts)).await.acl_edit.clone();
    let _alone = edit.lock().await;
    let mut part = acl_of(user, parts)?.pop().unwrap_or_default();
    part.entries.retain(is_ours);
    let part = &part;
    let replace = |master: String| async move {
        if is_deleted && unless_unsupported(admin.user_at(&master, user).await)?.is_none() {
            return Ok(());
        }
        let mut acl = admin.acl_at(&master, user).await?;
        for it in &mut acl {
            it.entries.retain(stays);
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
