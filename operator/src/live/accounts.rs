//! The Secrets that access control needs, and whether the declared users are in place.
//!
//! **Invariant:** the key that encrypts stored passwords is never replaced, and lasts as long as the volumes.

use super::declared::{Stored, in_force};
use super::objects::ClusterHandle;
use super::secret::{self, SecretError, SecretUpdate, StoredSecret};
use crate::security::certificates::Files;
use crate::security::files::{ADMINS, USERS_KEY};
use crate::security::passwords::{Passwords, is_admin};
use crate::security::random_key;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource as _, ResourceExt as _};
use rmq_operator_api::{AclPolicy, RetainPolicy, User};

/// The write that the key for stored passwords needs.
pub(crate) async fn users_key_update(
    handle: ClusterHandle<'_>,
    is_in_use: bool,
) -> Result<Option<SecretUpdate<'_>>, SecretError> {
    let secret = StoredSecret::read(handle, handle.build().names().users_key_secret()).await?;
    let mut files = secret.files();
    if !files.contains_key(USERS_KEY) {
        if is_in_use {
            return Err(SecretError::LostKey {
                name: secret.name().to_owned(),
                key: USERS_KEY,
            });
        }
        files.insert(USERS_KEY.to_owned(), random_key());
    } else if secret.is_foreign() {
        // The user has provided or restored it.
        return Ok(None);
    }
    let deletes_volumes = handle.cluster.spec.deletion_policy.pvc == RetainPolicy::Delete;
    let owner = handle
        .cluster
        .controller_owner_ref(&())
        .filter(|_| deletes_volumes);
    secret.into_update(files, owner)
}

/// The write that gives the super users to the NameServers and controllers, which cannot read the brokers' table.
pub(crate) async fn admins_update(
    handle: ClusterHandle<'_>,
) -> Result<Option<SecretUpdate<'_>>, SecretError> {
    let names = handle.build().names();
    // Read first, so that the write fails if another reconcile has published newer passwords meanwhile.
    let secret = StoredSecret::read(handle, names.admins_secret()).await?;
    let mut admins = Vec::new();
    for user in in_force(handle, is_admin) {
        if let Some(passwords) = passwords_of(&user, handle).await? {
            admins.extend(passwords.admin_entries(&user, secret::now()));
        }
    }
    let files = Files::from([(ADMINS.to_owned(), serde_json::json!(admins).to_string())]);
    let update = secret.into_update(files, handle.cluster.controller_owner_ref(&()))?;
    Ok(update.map(|update| SecretUpdate {
        refreshes_pods: true,
        ..update
    }))
}

/// What the user's own reconcile has stored, if it has come that far.
pub(crate) async fn passwords_of(
    user: &User,
    handle: ClusterHandle<'_>,
) -> Result<Option<Passwords>, SecretError> {
    let secret = StoredSecret::read(handle, user.secret_name()).await?;
    Ok(Passwords::read(&secret.files()).filter(|_| !secret.is_foreign()))
}

/// A User or AclPolicy that the brokers do not have yet. Its clients would be locked out.
pub(crate) fn first_unready(handle: ClusterHandle<'_>) -> Option<String> {
    unready::<User>(handle).or_else(|| unready::<AclPolicy>(handle))
}

fn unready<K: Stored>(handle: ClusterHandle<'_>) -> Option<String> {
    let found = in_force::<K>(handle, |_| true).into_iter().find(|object| {
        let holds = |ready: &Condition| {
            ready.type_ == "Ready"
                && ready.status == "True"
                && ready.observed_generation == object.meta().generation
        };
        !object.conditions().iter().any(holds)
    })?;
    Some(format!("{} {}", K::KIND, found.name_any()))
}
