//! `User`: its Secret, and its account and permissions on every broker group.
//!
//! **Invariant:** the Secret is the source of the password. It exists before access control is on, so that
//! applications can be given their credentials first.

use super::acl_policy::write_rights;
use super::handover;
use super::lifecycle::{BrokerResource, Report, Target};
use crate::execute::security::write_secret;
use crate::live::accounts::admins_update;
use crate::live::acls::{acl_of, ensure_access_control};
use crate::live::masters::on_every_master;
use crate::live::objects::ClusterHandle;
use crate::live::secret::{SecretError, StoredSecret, now, time};
use crate::live::teams;
use crate::model::MarkKind;
use crate::resources::outcome::{NotApplied, Outcome, invalid};
use crate::resources::quota::QuotaWish;
use crate::resources::user::Account;
use crate::runtime::context::{Context, ReconcileError};
use crate::security::accounts::user_info;
use crate::security::certificates::Files;
use crate::security::files::CA_CERT;
use crate::security::passwords::{Passwords, is_admin};
use crate::teams::acl::UserAcl;
use crate::teams::{Declared as _, grants};
use kube::{Resource as _, ResourceExt as _};
use parking_lot::Mutex;
use rmq_operator_api::keys::ANNOTATION_ROTATE_PASSWORD;
use rmq_operator_api::{
    ConditionReason, EventReason, ManagedSetting, ObjectDeletionPolicy, User, UserStatus,
};
use rmq_protocol::body::PolicyInfo;
use rmq_types::ClusterName;

impl BrokerResource for User {
    const NOUN: &'static str = "user";
    type Name = String;
    /// When the previous password expires.
    type Details = Option<i64>;

    fn deletes(&self) -> bool {
        // A team's user is refused with `Retain`.
        self.needs_grant() || self.spec.deletion_policy == ObjectDeletionPolicy::Delete
    }

    fn parse_name(name: &str) -> Result<String, String> {
        rmq_auth::check_username(name).map_err(|error| error.to_string())?;
        Ok(name.to_owned())
    }

    async fn apply(
        &self,
        _: &String,
        target: &Target<'_>,
    ) -> Result<(Outcome, Option<i64>), NotApplied> {
        let handle = target.handle();
        let admin = &target.admin;
        let now = now();
        let mut credentials = Box::pin(Credentials::provide(self, handle)).await?;
        ensure_access_control(handle)?;
        // A mistake in the permissions or a lost password Secret must not keep a user from being disabled.
        let info = &user_info(self, &credentials.passwords, now);
        let acl = marked_acl(self, handle);
        let quota = QuotaWish::of_user(self).map_err(invalid);
        let valid_acl = acl.as_deref().ok();
        let handover_ends = &Mutex::new(None);
        let is_granted = move || is_still_granted(self, handle.context);
        let valid_quota = quota.as_ref().ok().and_then(Option::as_ref);
        let outcome = on_every_master(handle, |master| async move {
            let mut info = info.clone();
            if info.previous_password.is_none()
                && let Some(overlap) = handover::overlap_at(self, target, &master, now).await?
            {
                info.previous_password_expires_at =
                    overlap.is_new.then(|| overlap.until.saturating_mul(1000));
                *handover_ends.lock() = Some(overlap.until);
            }
            let account = Account {
                info: &info,
                acl: valid_acl,
            };
            account.apply_if_granted(admin, &master, is_granted).await?;
            if let Some(quota) = valid_quota.filter(|_| is_granted()) {
                quota
                    .apply(admin, &master, &handle.context.quota_tables)
                    .await?;
            }
            Ok(())
        })
        .await;
        if is_admin(self)
            && let Some(update) = Box::pin(admins_update(handle)).await?
        {
            Box::pin(write_secret(handle, update)).await?;
        }
        if outcome.failed.is_empty() {
            credentials.confirm(self, handle.context, now).await?;
        }
        acl?;
        quota?;
        if let Some(error) = credentials.unreadable {
            return Err(error.into());
        }
        let rotation = credentials.passwords.overlap(self, now);
        let until = rotation.map(|it| it.until).or(*handover_ends.lock());
        let until = until.filter(|_| outcome.failed.is_empty());
        Ok((outcome, until))
    }

    /// A mistake must not keep a user from being disabled, or from losing a share, or its clients from trusting a new
    /// CA. The reconcile is repeated, and so is this.
    async fn when_refused(&self, handle: ClusterHandle<'_>) {
        let is_first = teams::manager_of::<Self>(handle, self.username()).as_ref() == Some(self);
        if !self.spec.enabled && is_first {
            let _ = teams::disable_users(handle, &|name| name == self.username()).await;
        }
        let _ = Box::pin(write_rights(self, handle)).await;
        let secret = StoredSecret::read_in(handle, self.own_namespace(), self.secret_name()).await;
        if let Some(mut secret) = secret.ok().filter(StoredSecret::exists)
            && let Ok(connection) = Box::pin(connection(self, handle)).await
        {
            let files = secret.files().into_iter().chain(connection).collect();
            let _ = secret.write(files, self.controller_owner_ref(&())).await;
        }
    }

    /// Also while access control is off: the account would otherwise return when it is turned on again.
    async fn delete(
        &self,
        name: &String,
        _: ClusterName,
        target: &Target<'_>,
    ) -> Result<Vec<String>, String> {
        let delete = |master: String| async move {
            if self.needs_grant() && teams::inventory(target.handle()).await.is_super_user(name) {
                return Ok(());
            }
            target.admin.delete_user_at(&master, name).await
        };
        on_every_master(target.handle(), delete)
            .await
            .into_complete()
    }

    async fn write_status(
        &self,
        context: &Context,
        report: Report<Self::Details>,
    ) -> Result<(), ReconcileError> {
        let before = self
            .status
            .as_ref()
            .map_or(&[][..], |it| &it.managed_settings);
        let set = [(ManagedSetting::Quota, self.spec.quota.is_some())];
        let status = UserStatus {
            managed_settings: report.outcome.managed(before, &set),
            observed_generation: self.metadata.generation,
            secret: Some(self.secret_name()),
            previous_password_expires_at: report.details.flatten().map(time),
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

/// The user's whole ACL, with the mark of its team.
fn marked_acl(user: &User, handle: ClusterHandle<'_>) -> Result<Vec<PolicyInfo>, NotApplied> {
    let mut acl = UserAcl::new(acl_of(user.username(), handle)?);
    acl.marks.extend(grants::mark(
        handle.cluster,
        user.own_namespace(),
        MarkKind::Declared,
    ));
    Ok(acl.policies())
}

/// Reads the cluster again, because a withdrawal may have overtaken this reconcile.
fn is_still_granted(user: &User, context: &Context) -> bool {
    let clusters = &context.stores.clusters;
    let latest = clusters.named(user.cluster_namespace(), &user.spec.cluster);
    let latest = latest.as_ref().and_then(|cached| cached.0.as_ref().ok());
    !user.needs_grant() || latest.is_none_or(|cluster| grants::is_granted(user, cluster))
}

/// A user's Secret and its contents.
struct Credentials<'a> {
    secret: StoredSecret<'a>,
    passwords: Passwords,
    connection: Files,
    /// Why `passwordSecretRef` could not be followed. The stored password stays in force.
    unreadable: Option<SecretError>,
}

impl<'a> Credentials<'a> {
    async fn provide(user: &User, handle: ClusterHandle<'a>) -> Result<Self, SecretError> {
        let secret =
            StoredSecret::read_in(handle, user.own_namespace(), user.secret_name()).await?;
        let rotation = user.annotations().get(ANNOTATION_ROTATE_PASSWORD);
        let (passwords, unreadable) = match (
            given_password(user, handle).await,
            Passwords::read(&secret.files()),
        ) {
            (Ok(given), stored) => (Passwords::requested(stored, given, rotation), None),
            (Err(error), Some(stored)) => (stored, Some(error)),
            (Err(error), None) => return Err(error),
        };
        let is_lost = Passwords::read(&secret.files()).is_none() && had_generated_password(user);
        let mut credentials = Self {
            secret,
            passwords,
            connection: Box::pin(connection(user, handle)).await?,
            unreadable,
        };
        credentials.store(user).await?;
        if is_lost {
            let note = format!(
                "Secret {} had lost the password, and has a new one: applications must load it",
                user.secret_name()
            );
            let about = user.object_ref(&());
            let events = &handle.context.events;
            events.tell(&about, EventReason::SecretLost, &note).await;
        }
        Ok(credentials)
    }

    /// Shows applications the password that every broker group now has.
    async fn confirm(
        &mut self,
        user: &User,
        context: &Context,
        now: i64,
    ) -> Result<(), SecretError> {
        let is_rotated = self.passwords.confirm(user, now);
        self.store(user).await?;
        if is_rotated {
            let about = user.object_ref(&());
            let note = "the Secret has a new password";
            context
                .events
                .tell(&about, EventReason::PasswordRotated, note)
                .await;
        }
        Ok(())
    }

    async fn store(&mut self, user: &User) -> Result<(), SecretError> {
        let owner = user.controller_owner_ref(&()).filter(|_| user.deletes());
        let mut files = self.passwords.files(user);
        files.extend(self.connection.clone());
        self.secret.write(files, owner).await.map(drop)
    }
}

/// Whether the brokers have accepted a password that only the user's Secret held.
fn had_generated_password(user: &User) -> bool {
    let mut conditions = user.status.iter().flat_map(|status| &status.conditions);
    user.spec.password_secret_ref.is_none()
        && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}

/// The endpoints and the CA, which pods in another namespace cannot read where the cluster keeps them.
async fn connection(user: &User, handle: ClusterHandle<'_>) -> Result<Files, SecretError> {
    if user.spec.cluster_namespace.is_none() {
        return Ok(Files::new());
    }
    let build = handle.build();
    let cluster = handle.cluster;
    let of_proxy = || cluster.spec.proxy.clone()?.tls?.secret_ref;
    let custom = [build.security().tls.secret_ref, of_proxy()];
    let mut secrets = vec![build.names().ca_cert_secret()];
    secrets.extend(custom.into_iter().flatten().map(|it| it.name));
    let mut files = Files::from([("nameServer".into(), build.names().name_server_list())]);
    let host = format!("{}.{}.svc", build.names().name_server(), handle.namespace());
    files.insert("tlsServerName".into(), host);
    for name in secrets {
        if let Some(ca) = StoredSecret::read(handle, name).await?.files().get(CA_CERT) {
            (files.entry(CA_CERT.into()).or_default()).extend([ca.trim_end(), "\n"]);
        }
    }
    if let Some(at) = cluster.status.as_ref().and_then(|it| it.endpoints.clone()) {
        files.extend(at.proxy_grpc.map(|it| ("proxyGrpc".into(), it)));
        files.extend(at.proxy_remoting.map(|it| ("proxyRemoting".into(), it)));
    }
    Ok(files)
}

async fn given_password(
    user: &User,
    handle: ClusterHandle<'_>,
) -> Result<Option<String>, SecretError> {
    let Some(reference) = &user.spec.password_secret_ref else {
        return Ok(None);
    };
    let (secret, key) = (
        StoredSecret::read_in(handle, user.own_namespace(), reference.name.clone()).await?,
        &reference.key,
    );
    let text = secret.files().remove(key);
    let text = text.ok_or_else(|| {
        secret.unusable(format!(
            "it does not exist, or has no text under the key {key}"
        ))
    })?;
    // `kubectl create secret --from-file` keeps the line break that an editor adds.
    let password = text.trim_end_matches(['\r', '\n']);
    rmq_auth::check_password(password).map_err(|error| secret.unusable(error))?;
    Ok(Some(password.to_owned()))
}

impl From<SecretError> for NotApplied {
    fn from(error: SecretError) -> Self {
        (ConditionReason::SecretUnavailable, error.to_string())
    }
}
