//! `AclPolicy`: one part of a user's ACL on every broker group.
//!
//! **Invariant:** brokers hold one ACL per user, so applying or deleting any part writes the sum of all parts.

use super::lifecycle::{BrokerResource, Report, Target};
use crate::live::acls::{TEAM_ENTRIES_MAX, edit_acl_at, ensure_access_control, fits, rights_of};
use crate::live::masters::on_every_master;
use crate::live::objects::ClusterHandle;
use crate::live::teams;
use crate::resources::outcome::{NotApplied, Outcome};
use crate::runtime::context::{Context, ReconcileError};
use crate::teams::{AdmissionError, Declared};
use rmq_operator_api::{AclPolicy, AclPolicyStatus};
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
        let handle = target.handle();
        ensure_access_control(handle)?;
        if self.needs_grant() && !fits(self, handle) {
            self.when_refused(handle).await;
            let limit = TEAM_ENTRIES_MAX;
            return Err(AdmissionError::TooManyEntries { limit }.into());
        }
        Ok((Box::pin(write_rights(self, handle)).await?, ()))
    }

    /// Its earlier rights end. The reconcile is repeated, and so is this.
    async fn when_refused(&self, handle: ClusterHandle<'_>) {
        let _ = Box::pin(write_rights(self, handle)).await;
    }

    async fn delete(
        &self,
        (): &(),
        _: ClusterName,
        target: &Target<'_>,
    ) -> Result<Vec<String>, String> {
        let outcome = Box::pin(write_rights(self, target.handle())).await;
        outcome.map_err(|(_, why)| why)?.into_complete()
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
            conditions: super::broker_object::conditions(report.ready),
        };
        context
            .write_status(self, self.status.as_ref(), &status)
            .await?;
        Ok(())
    }
}

/// Gives the user that an object names the rights of all objects that count now.
pub(super) async fn write_rights(
    object: &impl Declared,
    handle: ClusterHandle<'_>,
) -> Result<Outcome, NotApplied> {
    let user = object.stored_name();
    let is_deleted = object.meta().deletion_timestamp.is_some();
    let admin = &handle.identified_admin().await;
    // Otherwise a slower reconcile could write back a share whose policy is gone.
    let _editing = if object.needs_grant() {
        let lock = teams::inventory(handle).await.acl_lock(user);
        Some(lock.lock_owned().await)
    } else {
        None
    };
    let rights = &rights_of(user, handle)?;
    let write = |master: String| async move {
        if is_deleted
            && (rmq_auth::check_username(user).is_err()
                || admin.user_at(&master, user).await?.is_none())
        {
            return Ok(());
        }
        edit_acl_at(admin, &master, user, |acl| acl.give(rights)).await
    };
    Ok(on_every_master(handle, write).await)
}
