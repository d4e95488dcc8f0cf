//! `AclPolicy`: one part of a user's ACL on every broker group.
//!
//! **Invariant:** brokers hold one ACL per user, so applying or deleting any part writes the sum of all parts.

use super::lifecycle::{BrokerResource, Report, Target};
use crate::live::acls::{TEAM_ENTRIES_MAX, acl_of, ensure_access_control, fits};
use crate::live::masters::on_every_master;
use crate::live::objects::ClusterHandle;
use crate::live::teams;
use crate::resources::outcome::{NotApplied, Outcome};
use crate::resources::user::unless_unsupported;
use crate::runtime::context::{Context, ReconcileError};
use crate::teams::{AdmissionError, Declared as _, grants, stem};
use rmq_operator_api::{AclPolicy, AclPolicyStatus, User};
use rmq_protocol::body::PolicyEntryInfo;
use rmq_types::ClusterName;

impl BrokerResource for AclPolicy {
    const NOUN: &'static str = "policy";
    type Name = ();
    type Details = ();

    fn deletes(&self) -> bool {
        true
    }

    fn parse_name(_: &str) -> Result<(), String> {
        Ok(())
    }

    async fn apply(&self, (): &(), target: &Target<'_>) -> Result<(Outcome, ()), NotApplied> {
        ensure_access_control(target.handle())?;
        if self.needs_grant() || refused_team(&self.spec.user, target.handle()).is_some() {
            return Ok((Box::pin(replace_part(self, target)).await?, ()));
        }
        let acl = &acl_of(&self.spec.user, target.handle())?;
        let replace = |master: String| async move {
            target
                .admin
                .replace_acl_at(&master, &self.spec.user, acl)
                .await
        };
        Ok((on_every_master(target.handle(), replace).await, ()))
    }

    async fn delete(
        &self,
        (): &(),
        _: ClusterName,
        target: &Target<'_>,
    ) -> Result<Vec<String>, String> {
        if self.needs_grant() || refused_team(&self.spec.user, target.handle()).is_some() {
            let outcome = Box::pin(replace_part(self, target)).await;
            return outcome.map_err(|(_, why)| why)?.into_complete();
        }
        let (user, admin) = (&self.spec.user, &target.admin);
        let rest = &acl_of(user, target.handle()).map_err(|(_, why)| why)?;
        let replace = |master: String| async move {
            if rmq_auth::check_username(user).is_ok()
                && unless_unsupported(admin.user_at(&master, user).await)?.is_some()
            {
                admin.replace_acl_at(&master, user, rest).await?;
            }
            Ok(())
        };
        on_every_master(target.handle(), replace)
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
            pending_confirmations: report.outcome.confirmations,
            conditions: vec![report.ready],
        };
        context
            .write_status(self, self.status.as_ref(), &status)
            .await?;
        Ok(())
    }
}

/// The prefix of the team whose `User` of this name is outside its grant.
fn refused_team<'a>(username: &str, handle: ClusterHandle<'a>) -> Option<&'a str> {
    let user = teams::manager_of::<User>(handle, username)?;
    let grant = grants::in_force(handle.cluster, user.own_namespace()).ok()?;
    user.confined(grant)
        .is_err()
        .then_some(grant.prefix.as_str())
}

fn is_under(entry: &PolicyEntryInfo, prefix: &str) -> bool {
    let resource = entry.resource.split_once(':');
    resource.is_some_and(|(_, name)| stem(name).starts_with(prefix))
}

/// Whether the team with this prefix may give the entry to its own users.
fn is_grantable(entry: &PolicyEntryInfo, prefix: &str) -> bool {
    let is_harmless = |action: &String| matches!(action.as_str(), "Pub" | "Sub" | "Get" | "List");
    is_under(entry, prefix) && (entry.decision == "Deny" || entry.actions.iter().all(is_harmless))
}

/// A team replaces only the entries under its prefix, because the user may be anybody's. A refused `User` keeps
/// those that it can have given itself, and no others.
async fn replace_part(policy: &AclPolicy, target: &Target<'_>) -> Result<Outcome, NotApplied> {
    let handle = target.handle();
    let admin = &target.admin;
    let user = &policy.spec.user;
    let is_deleted = policy.metadata.deletion_timestamp.is_some();
    if policy.needs_grant() && !is_deleted && !fits(policy, handle) {
        let limit = TEAM_ENTRIES_MAX;
        return Err(AdmissionError::TooManyEntries { limit }.into());
    }
    let grant = grants::in_force(handle.cluster, policy.own_namespace()).ok();
    let is_ours =
        |entry: &PolicyEntryInfo| grant.is_none_or(|grant| is_under(entry, &grant.prefix));
    let refused = refused_team(user, handle);
    let stays = &|entry: &PolicyEntryInfo| {
        !is_ours(entry) || refused.is_some_and(|prefix| is_grantable(entry, prefix))
    };
    let lock = teams::inventory(handle).await.acl_lock();
    let _editing = lock.lock().await;
    let mut part = acl_of(user, handle)?.pop().unwrap_or_default();
    part.entries.retain(is_ours);
    let part = &part;
    let replace = |master: String| async move {
        if is_deleted && unless_unsupported(admin.user_at(&master, user).await)?.is_none() {
            return Ok(());
        }
        let mut acl = admin.acl_at(&master, user).await?;
        for stored in &mut acl {
            stored.entries.retain(stays);
        }
        acl.push(part.clone());
        acl.retain(|stored| !stored.entries.is_empty());
        admin.replace_acl_at(&master, user, &acl).await
    };
    Ok(on_every_master(handle, replace).await)
}
